//! The Raft groups: how much traffic each has, and which node led it when. And the finding that one node leads too much.
//!
//! **Overloaded leader**: one node leads two or more Raft groups that together have at least 80% of the writes, although
//! three or more nodes could lead. At least two of these groups have 10% of the writes or more.
//!
//! This is *not* an overloaded leader:
//! - a single group with most of the writes, because another leader would have the same load,
//! - a hot range that makes one of the node's groups busy. That range is the finding.
//!
//! If it has been so for as long as there is data, or if the share was nearly as large before, it is `info`.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use super::{
    Cluster, Severity, Traffic,
    baseline::{Pair, typical},
    episode::{MIN_WINDOWS, State, Tracker},
    found::{Found, Line},
    grid::Grid,
    input::raft_group,
    kind::AnyKind,
    numbers::{count, median},
    timeline::Timeline,
    watch::Seen,
};
use crate::{matrix::Series, merge::MergedRow, signals::Subject};

const MIN_NODES: usize = 3;
/// The share of the writes that the node leads.
const MIN_SHARE: f32 = 0.8;
/// Once it is too large, the share must fall below this one to end it.
const END_SHARE: f32 = 0.75;
/// If the node had this share before, it is only a bit more than usual.
const USUAL_SHARE: f32 = 0.65;
/// The share of the writes that a single group needs to count.
const MIN_GROUP_SHARE: f32 = 0.1;

/// The traffic and the leaders of all groups.
pub(super) struct Groups<'a> {
    by_id: BTreeMap<u64, Group>,
    cluster: &'a Cluster,
}

/// One Raft group, window by window.
#[derive(Default)]
struct Group {
    counts: Vec<f32>,
    /// 0: not known, because there was no traffic.
    terms: Vec<u64>,
}

impl<'a> Groups<'a> {
    pub(super) fn new(traffic: &Traffic<'_>, timeline: &Timeline<'_>, cluster: &'a Cluster) -> Self {
        let (windows, per_second) = (timeline.len(), timeline.seconds().recip());
        let mut by_id: BTreeMap<u64, Group> = BTreeMap::new();
        for row in traffic.rows {
            let Some(id) = raft_group(row) else { continue };
            let group = by_id.entry(id).or_default();
            group.counts.resize(windows, 0.0);
            group.terms.resize(windows, 0);
            group.counts.iter_mut().zip(&row.values).for_each(|(sum, value)| *sum += count(*value) * per_second);
            for (columns, term) in row.leader_terms.runs().filter(|(_, term)| *term != 0) {
                for known in group.terms.iter_mut().take(columns.end).skip(columns.start) {
                    *known = term.max(*known);
                }
            }
        }
        Self { by_id, cluster }
    }

    /// The Raft term of a group in each window. 0: not known, because there was no traffic.
    pub(super) fn terms(&self, group: u64) -> &[u64] {
        self.by_id.get(&group).map_or(&[], |group| &group.terms)
    }

    /// The counts of several groups in a window.
    pub(super) fn sum<'g>(&self, ids: impl IntoIterator<Item = &'g u64>, column: usize) -> f32 {
        ids.into_iter().filter_map(|id| self.by_id.get(id)).map(|group| group.counts[column]).sum()
    }

    /// The node that led the group in this window. `None` if it is not known.
    pub(super) fn leader(&self, group: u64, column: usize) -> Option<&'a str> {
        /// Windows without traffic have no term. So that of an earlier one counts.
        const EARLIER: usize = 60;
        let (terms, group) = (self.terms(group), self.cluster.groups.get(&group)?);
        let term_until = |end: usize| {
            let known = terms[..end].iter().rev().take(EARLIER).find(|term| **term != 0);
            known.copied().unwrap_or_default()
        };
        let term = term_until(terms.len().min(column + 1));
        // The current leader has led the group since the newest term began.
        let current = group.leader.as_ref().filter(|_| term == term_until(terms.len()));
        group.leaders.get(&term).or(current).map(String::as_str)
    }

    /// Adds to a finding the Raft group with most of the traffic of these rows, and its leader.
    pub(super) fn add_leader<'r>(
        &self,
        found: &mut Found,
        rows: impl Iterator<Item = &'r MergedRow>,
        columns: &Range<usize>,
    ) {
        let mut sums: BTreeMap<u64, f32> = BTreeMap::new();
        for (row, group) in rows.filter_map(|row| Some((row, raft_group(row)?))) {
            *sums.entry(group).or_default() += row.values[columns.clone()].iter().copied().map(count).sum::<f32>();
        }
        found.raft_group_id = sums.into_iter().max_by(|a, b| a.1.total_cmp(&b.1)).map(|(group, _)| group);
        found.leader = found.raft_group_id.and_then(|group| self.leader(group, columns.end - 1)).map(str::to_owned);
    }

    /// The groups that each node led in this window.
    fn led(&self, column: usize) -> BTreeMap<&'a str, Vec<u64>> {
        let mut led: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        for &id in self.by_id.keys() {
            if let Some(leader) = self.leader(id, column) {
                led.entry(leader).or_default().push(id);
            }
        }
        led
    }

    /// Whether a node that leads these groups leads too much in this window.
    fn state(&self, led: &[u64], column: usize, least: f32) -> State {
        let total = self.sum(self.by_id.keys(), column);
        let large = led.iter().filter(|id| self.sum([*id], column) >= MIN_GROUP_SHARE * total).count();
        match self.sum(led, column) / total {
            _ if total < least || large < 2 => State::Usual,
            MIN_SHARE.. => State::Hot,
            END_SHARE.. => State::Warm,
            _ => State::Usual,
        }
    }
}

/// The nodes that lead too much.
pub(super) fn find_overloaded(groups: &Groups<'_>, grid: &Grid<'_>, is_past: bool) -> Vec<Found> {
    let (timeline, mut all) = (&grid.timeline, Vec::new());
    let windows = if groups.cluster.nodes < MIN_NODES { 0 } else { timeline.len() };
    let led: Vec<_> = (0..windows).map(|column| groups.led(column)).collect();
    let whole: Vec<_> = (0..windows).map(|column| groups.sum(groups.by_id.keys(), column)).collect();
    for node in led.iter().flat_map(BTreeMap::keys).collect::<BTreeSet<_>>() {
        let of_node = |column: usize| led[column].get(node).map_or(&[][..], Vec::as_slice);
        let states = (0..windows).map(|column| (column, groups.state(of_node(column), column, grid.least)));
        for episode in Tracker::default().episodes(states, windows).into_iter().filter(|episode| episode.is_steady) {
            let (start, subject) = (episode.columns.start, Subject::Node { id: (*node).to_owned() });
            let (ids, before) = (of_node(start), timeline.before(start));
            let values: Vec<_> = (0..windows).map(|column| groups.sum(ids, column)).collect();
            let line = Line {
                subject: &subject,
                measure: grid.rule.measure,
                timeline,
                values: &values,
                whole: Some(&whole),
                is_past,
            };
            let baseline = Pair { value: typical(&values[before.clone()]), whole: 0.0 };
            let mut found =
                Found::of(AnyKind::LeaderSkew, Series::Writes, &line, &Seen { episode, baseline, since_unix_ms: None });
            let share = |column: usize| groups.sum(of_node(column), column) / whole[column].max(f32::EPSILON);
            if start < MIN_WINDOWS || median(before.map(share)) >= USUAL_SHARE {
                (found.severity, found.usual_rate) = (Severity::Info, found.rate);
            }
            found.raft_group_id =
                ids.iter().copied().max_by(|a, b| groups.sum([a], start).total_cmp(&groups.sum([b], start)));
            (found.leader, found.name) = (Some((*node).to_owned()), "all keys".to_owned());
            found.evidence.groups = ids.to_vec();
            found.evidence.has_led_before =
                ids.iter().all(|id| of_node(start.saturating_sub(MIN_WINDOWS)).contains(id));
            all.push(found);
        }
    }
    all
}
