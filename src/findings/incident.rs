//! Something unusual in one series: when and where it happened, and the finding that says so.

use std::{borrow::Cow, collections::BTreeMap, ops::Range};

use super::attempts::{self, LEAST};
use super::summary::{Subject, advice, name_of_range, place_of, summary};
use super::{
    Background, Finding, Grid, Groups, Keys, Kind, MIN_MEMORY, Severity, Shape, Traffic, count, median, raft_group,
    seconds,
};
use crate::{matrix::Series, text};

/// If fewer attempts than this succeed, several clients must be the reason. One client alone was seen with 0.77.
const MANY_RETRIES: f64 = 0.6;
/// One list alone was seen with 1.3.
const MANY_MORE: f64 = 1.5;

/// What happened, when and where.
#[derive(Clone, Debug)]
pub(super) struct Incident {
    pub(super) kind: Kind,
    pub(super) severity: Severity,
    /// The windows.
    pub(super) columns: Range<usize>,
    /// Whether it has not ended.
    pub(super) lasts: bool,
    /// The indexes of the affected rows in the traffic, ascending. Empty if the whole series is affected.
    pub(super) rows: Vec<usize>,
    /// The usual count of all of them in a window.
    pub(super) usual: f32,
    /// The node that leads too much, and its groups. Only for [`Kind::LeaderSkew`].
    pub(super) leader: Option<String>,
    pub(super) groups: Vec<u64>,
    /// The keys, if recorded hot keys tell: their numbers in [`Keys`].
    pub(super) keys: Option<Range<usize>>,
}

impl Incident {
    /// A warning about the whole series that has ended.
    pub(super) fn new(kind: Kind, columns: Range<usize>) -> Self {
        let (severity, rows, groups) = (Severity::Warning, Vec::new(), Vec::new());
        Self { kind, severity, columns, lasts: false, rows, usual: 0.0, leader: None, groups, keys: None }
    }

    /// Whether both happened at the same time.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.columns.start < other.columns.end && other.columns.start < self.columns.end
    }

    /// The count of all affected ranges in a window.
    pub(super) fn count(&self, traffic: &Traffic<'_>, window: usize) -> f32 {
        if self.rows.is_empty() {
            return traffic.rows.iter().map(|row| count(row.values[window])).sum();
        }
        self.rows.iter().map(|row| count(traffic.rows[*row].values[window])).sum()
    }
}

/// A finding, and what the caller may not see of it.
pub(crate) struct Found {
    pub(crate) finding: Finding,
    /// The hottest keys of [`Finding::top_keys`], also if they are hidden there.
    pub(crate) hot_keys: Vec<String>,
    /// Whether the searched traffic has several days, and it happened on most of them.
    pub(crate) is_daily: bool,
}

impl From<Finding> for Found {
    fn from(finding: Finding) -> Self {
        Self { finding, hot_keys: Vec::new(), is_daily: false }
    }
}

/// What is known about the series in which incidents were found.
pub(super) struct Describer<'a> {
    pub(super) grid: &'a Grid<'a>,
    pub(super) groups: &'a Groups<'a>,
    pub(super) keys: Option<&'a Keys<'a>>,
    pub(super) background: &'a Background,
    /// As in [`Input`](super::Input).
    pub(super) is_past: bool,
}

/// How much traffic an incident has.
struct Counts {
    /// In each of its windows.
    now: Vec<f32>,
    usual: f32,
    /// Whether these are requests of clients, by the recorded keys. Otherwise, one request can count several times.
    are_requests: bool,
}

impl Describer<'_> {
    pub(super) fn describe(&self, incident: &Incident) -> Found {
        let Grid { traffic, timeline, totals, .. } = self.grid;
        let Background { commands, checks, hides_keys, .. } = self.background;
        let (since_unix_ms, end) = timeline.times(&incident.columns);
        let Counts { now, usual, are_requests } = self.counts(incident);
        let total = |window: usize| {
            let requests = self.keys.filter(|_| are_requests).and_then(|keys| keys.total(window));
            requests.unwrap_or(totals[window])
        };
        let shares = now.iter().zip(incident.columns.clone().map(total));
        let share = median(shares.map(|(count, total)| (count / total.max(1.0)).min(1.0)));
        let writes = if are_requests { 1.0 } else { self.writes_per_request(incident) };
        let per_second = |count: f32| f64::from(count / writes / seconds(timeline.step_ms));
        let raft_group_id = self.group(incident);
        let leader = raft_group_id.and_then(|group| self.groups.leader(group, incident.columns.end - 1));
        let attempts = per_second(median(now));
        // By the metrics of the nodes.
        let requests = incident.keys.as_ref().zip(self.keys).and_then(|(group, keys)| {
            let times = timeline.times(&incident.columns);
            let more = attempts::requests(commands.as_ref()?, keys.kind(group.start)?, leader, times)?;
            Some(more + per_second(usual))
        });
        let success = match (requests, self.keys) {
            // The attempts are an estimate, too. If there are many more requests, another key is also hot.
            (Some(requests), _) if requests / attempts < MANY_MORE => (requests / attempts).max(f64::from(LEAST)),
            (None, Some(keys)) => f64::from(attempts::success(incident, checks.as_ref(), keys, timeline)),
            _ => 1.0,
        };
        let rate = attempts * success;
        // The metrics know all requests. The lists of keys have only some.
        let all = requests
            .and(commands.as_ref())
            .zip(self.keys)
            .map(|(commands, keys)| attempts::all_requests(commands, keys, incident.columns.clone(), timeline));
        let share = all.map_or(f64::from(share), |all| (rate / all.max(rate)).min(1.0));
        let (spread, top_keys) = self.top_keys(incident);
        let named = |name: &dyn Fn(&Keys<'_>, usize) -> String| -> Vec<String> {
            self.keys.map_or_else(Vec::new, |keys| top_keys.iter().map(|key| name(keys, *key)).collect())
        };
        let hot_keys = named(&|keys, key| text::key(&crate::elastickv::unwrapped(keys.key(key))));
        let shown = |names: Vec<String>| if *hides_keys { Vec::new() } else { names };
        let meta = |row: &usize| &traffic.rows[*row].meta;
        let until_unix_ms = (!incident.lasts || self.is_past).then_some(end);
        let mut finding = Finding {
            severity: incident.severity,
            start: incident.rows.first().map(|row| meta(row).start_bytes().to_vec()).unwrap_or_default(),
            end: incident.rows.last().map(|row| meta(row).end_bytes().to_vec()).unwrap_or_default(),
            bucket_ids: incident.rows.iter().map(|row| meta(row).bucket_id.clone()).collect(),
            share,
            rate,
            usual_rate: if incident.severity == Severity::Info { rate } else { per_second(usual) },
            raft_group_id,
            leader: incident.leader.clone().or_else(|| leader.map(str::to_owned)),
            shape: spread,
            top_keys: shown(hot_keys.clone()),
            top_names: shown(named(&|keys, key| keys.name(key))),
            ..Finding::new(incident.kind, traffic.series, since_unix_ms, until_unix_ms)
        };
        let name = match (&incident.keys, self.keys, &incident.rows[..]) {
            (Some(_), ..) if *hides_keys => Some(name_of_range(&finding)),
            (Some(group), Some(keys), _) => Some(keys.group_name(group, incident.kind == Kind::Moving)),
            (_, _, [row]) => meta(row).place().name().map(Cow::into_owned),
            _ => None,
        };
        finding.name = name.unwrap_or_else(|| place_of(&finding.start, &finding.end));
        let subject = incident.keys.as_ref().zip(self.keys).map(|(group, keys)| Subject {
            kind: keys.kind(group.start).filter(|_| group.len() == 1),
            attempts: (success < MANY_RETRIES).then_some(attempts),
            is_exact: requests.is_some() || success < 1.0,
        });
        let newest = timeline.ends.last().copied().unwrap_or_default();
        let (shown, is_cut) = (subject.filter(|_| !hides_keys), self.is_past && incident.lasts);
        finding.summary = summary(&finding, shown, &incident.groups, newest, is_cut);
        finding.advice = advice(&finding, subject);
        Found { finding, hot_keys, is_daily: false }
    }

    fn counts(&self, incident: &Incident) -> Counts {
        let Grid { traffic, timeline, totals, .. } = self.grid;
        let (columns, usual) = (incident.columns.clone(), incident.usual);
        if let (Some(group), Some(keys)) = (&incident.keys, self.keys) {
            let now = columns.filter_map(|column| keys.count(group, column)).collect();
            return Counts { now, usual, are_requests: true };
        }
        let is_all = incident.groups.is_empty() && incident.rows.is_empty();
        if let Some(keys) = self.keys.filter(|_| is_all && traffic.series == Series::Writes) {
            // The keys may not have been recorded all the time.
            let now: Option<Vec<f32>> = columns.clone().map(|column| keys.total(column)).collect();
            let before: Vec<f32> = timeline.before(columns.start).filter_map(|column| keys.total(column)).collect();
            if let Some(now) = now.filter(|_| before.len() >= MIN_MEMORY) {
                return Counts { now, usual: median(before), are_requests: true };
            }
        }
        let now = if is_all {
            totals[columns].to_vec()
        } else if incident.rows.is_empty() {
            columns.map(|column| self.groups.sum(&incident.groups, column)).collect()
        } else {
            columns.map(|column| incident.count(traffic, column)).collect()
        };
        Counts { now, usual, are_requests: false }
    }

    /// How many stored keys one request of a client writes, on average. So rates are those that clients know.
    fn writes_per_request(&self, incident: &Incident) -> f32 {
        let Some(keys) = self.keys.filter(|_| self.grid.traffic.series == Series::Writes) else { return 1.0 };
        let known = |windows| keys.writes_per_request(self.grid, windows);
        known(incident.columns.clone()).or_else(|| known(0..self.grid.timeline.len())).unwrap_or(1.0)
    }

    /// How the writes are spread over user keys, and the hottest keys.
    fn top_keys(&self, incident: &Incident) -> (Option<Shape>, Vec<usize>) {
        let Some(keys) = self.keys.filter(|_| self.grid.traffic.series.is_write()) else { return (None, Vec::new()) };
        match &incident.keys {
            Some(key) if key.len() == 1 => (Some(Shape::OneKey), vec![key.start]),
            _ => keys.spread(incident, &self.grid.traffic),
        }
    }

    /// The Raft group with the most affected traffic. There is none if the whole series is affected.
    fn group(&self, incident: &Incident) -> Option<u64> {
        /// Not all windows are needed.
        const NEWEST: usize = 30;
        let newest = incident.columns.clone().rev().take(NEWEST);
        let mut sums: BTreeMap<u64, f32> = BTreeMap::new();
        sums.extend(incident.groups.iter().map(|group| (*group, self.groups.sum([group], incident.columns.end - 1))));
        for row in incident.rows.iter().map(|row| &self.grid.traffic.rows[*row]) {
            if let Some(group) = raft_group(row).filter(|_| incident.kind != Kind::Scan) {
                let sum: f32 = newest.clone().map(|column| count(row.values[column])).sum();
                *sums.entry(group).or_default() += sum;
            }
        }
        sums.into_iter().max_by(|a, b| a.1.total_cmp(&b.1)).map(|(group, _)| group)
    }
}
