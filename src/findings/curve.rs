//! The traffic of one finding over time, in the unit of its rate. The finding itself only has the usual rates.

use std::ops::Range;

use super::{Finding, Grid, Incident, Keys, Kind, Traffic, count, median, seconds};
use crate::{
    elastickv::{self, Outcome, Requests, Scope},
    matrix::Series,
    node_metrics::Commands,
};

/// How much there was in each recorded window.
#[derive(Debug, Default)]
pub(crate) struct Curve {
    pub(crate) step_ms: i64,
    pub(crate) points: Vec<Point>,
    /// Where most of it was in the first window of the finding, and in the last one. `None` if it stayed in one place.
    pub(crate) moved: Option<[String; 2]>,
    /// The finding is about keys, but they were not recorded all the time. So these are the ranges with these keys.
    pub(crate) is_of_ranges: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Point {
    /// The end of the window, Unix milliseconds.
    pub(crate) end: i64,
    /// What the finding is about.
    pub(crate) affected: f64,
    /// Everything else that is counted in the same way.
    pub(crate) others: f64,
}

impl Curve {
    /// `keys` are the recorded hot keys in the same time.
    pub(crate) fn new(finding: &Finding, traffic: &Traffic<'_>, keys: Option<&Traffic<'_>>) -> Self {
        let grid = Grid::new(traffic, 0, |row| !row.bookkeeping);
        let timeline = &grid.timeline;
        let during = during(finding, timeline.ends);
        let is_of_keys = matches!(finding.kind, Kind::HotKey | Kind::HotRange | Kind::Moving);
        let keys = keys.filter(|_| is_of_keys && finding.series == Series::Writes);
        let keys = keys.map(|keys| Keys::new(keys, timeline));
        let group = keys.as_ref().and_then(|keys| Some((keys, keys.of(finding, traffic, &during)?)));
        let is_about_keys = group.is_some() || finding.kind == Kind::HotKey;
        // The keys of short windows are recorded only now and then.
        let recorded = |keys: &Keys<'_>| (0..timeline.len()).filter(|column| keys.is_recorded(*column)).count();
        let group = group.filter(|(keys, _)| recorded(keys) * 2 > timeline.len());
        let rows: Vec<usize> = match &finding.bucket_ids[..] {
            [] => grid.rows.clone(),
            ids => (0..traffic.rows.len()).filter(|row| ids.contains(&traffic.rows[*row].meta.bucket_id)).collect(),
        };
        let in_rows = |column: usize| rows.iter().map(|row| count(traffic.rows[*row].values[column])).sum::<f32>();
        let counts = |column: usize| match &group {
            Some((keys, group)) => Some((keys.count(group, column)?, keys.total(column).unwrap_or_default())),
            None => Some((in_rows(column), grid.totals[column])),
        };
        let counts: Vec<_> = (0..timeline.len()).map(counts).collect();
        // Ranges count stored keys, and keys count attempts. The rate of the finding is about requests.
        let per_second = 1.0 / f64::from(seconds(timeline.step_ms));
        // During a drop, there may be nothing left to compare.
        let (columns, rate) = if finding.kind == Kind::Drop {
            (0..during.start, finding.usual_rate)
        } else {
            (during.clone(), finding.rate)
        };
        let usual = median(columns.filter_map(|column| Some(counts[column]?.0)));
        let is_about_all = matches!(finding.kind, Kind::LeaderSkew | Kind::LeadersApart);
        let scale = if usual > 0.0 && !is_about_all { rate / f64::from(usual) } else { per_second };
        let point = |(column, counts): (usize, &Option<(f32, f32)>)| {
            let (affected, all) = (*counts)?;
            let is_scaled = group.is_none() || during.contains(&column);
            let affected_scale = if is_scaled { scale } else { per_second };
            let others_scale = if group.is_none() { scale } else { per_second };
            let others = f64::from((all - affected).max(0.0)) * others_scale;
            Some(Point { end: timeline.ends[column], affected: f64::from(affected) * affected_scale, others })
        };
        let hottest = |column: usize| match &group {
            // Who may not see keys gets no names of them.
            Some((keys, group)) if !finding.top_keys.is_empty() => {
                let hottest = keys.written_of(group, column).iter().max_by(|a, b| a.count.total_cmp(&b.count));
                hottest.map(|written| keys.name(written.key))
            }
            Some(_) => None,
            None => {
                let hottest = rows.iter().max_by_key(|row| traffic.rows[**row].values[column]);
                hottest.map(|row| traffic.rows[*row].meta.place().text())
            }
        };
        let can_move = matches!(finding.kind, Kind::Moving | Kind::Scan) && !during.is_empty();
        let ends = can_move.then(|| hottest(during.start).zip(hottest(during.end - 1))).flatten();
        Self {
            step_ms: timeline.step_ms,
            points: counts.iter().enumerate().filter_map(point).collect(),
            moved: ends.filter(|(first, last)| first != last).map(<[String; 2]>::from),
            is_of_ranges: is_about_keys && group.is_none(),
        }
    }

    /// For findings that only the commands of clients tell.
    pub(crate) fn of_commands(finding: &Finding, commands: &Commands) -> Self {
        let is_table = |requests: &Requests| matches!(requests.scope, Scope::Table(_));
        let is_command = |requests: &Requests| !is_table(requests) && requests.command == finding.name;
        let (affected, all) = match finding.kind {
            Kind::Errors => (
                commands.counts(|requests| is_command(requests) && requests.outcome == Outcome::Failed),
                commands.counts(is_command),
            ),
            _ => (
                commands.counts(|requests| requests.are_reads_of(&finding.name)),
                commands.counts(|requests| requests.are_reads() && !is_table(requests)),
            ),
        };
        let per_second = |count: u64| f64::from(super::count(count) / seconds(commands.step_ms));
        let nodes = commands.column_nodes();
        let columns = (0..nodes.len()).filter(|column| nodes[*column] > 0);
        let point = |column: usize| Point {
            end: commands.ends()[column],
            affected: per_second(affected[column]),
            others: per_second(all[column].saturating_sub(affected[column])),
        };
        Self { step_ms: commands.step_ms, points: columns.map(point).collect(), ..Self::default() }
    }

    /// How long half of the requests with this command took, in milliseconds.
    pub(crate) fn of_times(finding: &Finding, commands: &Commands) -> Self {
        let command = commands.all().into_iter().find(|command| command.name == finding.name);
        let times = command.as_ref().map(|command| commands.times(command, finding.leader.as_deref()));
        let point = |(column, &end): (usize, &i64)| {
            let took = times.as_ref()?.latency(column..column + 1)?;
            Some(Point { end, affected: took.median_ms, others: 0.0 })
        };
        let points = commands.ends().iter().enumerate().filter_map(point).collect();
        Self { step_ms: commands.step_ms, points, ..Self::default() }
    }

    /// What was before the finding, during it, and afterwards.
    pub(crate) fn parts(&self, finding: &Finding) -> (&[Point], &[Point], &[Point]) {
        let ends: Vec<i64> = self.points.iter().map(|point| point.end).collect();
        let during = during(finding, &ends);
        (&self.points[..during.start], &self.points[during.clone()], &self.points[during.end..])
    }

    pub(crate) fn median(points: &[Point]) -> f64 {
        let mut rates: Vec<f64> = points.iter().map(|point| point.affected).collect();
        rates.sort_by(f64::total_cmp);
        rates.get(rates.len().saturating_sub(1) / 2).copied().unwrap_or_default()
    }
}

/// The windows of the finding.
pub(super) fn during(finding: &Finding, ends: &[i64]) -> Range<usize> {
    let first = ends.partition_point(|end| *end <= finding.since_unix_ms);
    let end = finding.until_unix_ms.map_or(ends.len(), |until| ends.partition_point(|end| *end <= until));
    first..end.max(first)
}

impl Keys<'_> {
    /// The keys that a finding is about. `None` if it is about ranges.
    fn of(&self, finding: &Finding, traffic: &Traffic<'_>, during: &Range<usize>) -> Option<Range<usize>> {
        let found = elastickv::parse_group(&finding.name).map_or_else(
            || {
                let key = elastickv::parse_name(&finding.name);
                let same = self.with_prefix(&key);
                // A whole table has items with many keys.
                let is_key = !same.is_empty() && self.key(same.start) == &key[..];
                if is_key { same.start..same.start + 1 } else { self.with_prefix(&[&key[..], b"/"].concat()) }
            },
            |prefix| self.with_prefix(&prefix),
        );
        if !found.is_empty() || finding.kind != Kind::HotKey {
            return Some(found).filter(|found| !found.is_empty());
        }
        // Who may not see keys only knows the range.
        let is_there = |row: &usize| finding.bucket_ids.contains(&traffic.rows[*row].meta.bucket_id);
        let rows = (0..traffic.rows.len()).filter(is_there).collect();
        let range = Incident { rows, ..Incident::new(finding.kind, during.clone()) };
        let hottest = *self.spread(&range, traffic).1.first()?;
        Some(hottest..hottest + 1)
    }
}
