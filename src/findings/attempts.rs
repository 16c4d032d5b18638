//! How often clients really write a key. If several clients write it at the same time, only one of them gets through, and
//! nodes repeat the other writes. They count each attempt.
//!
//! The metrics of nodes have the requests of each command, but not for each key. Without them, the checks before each write tell
//! how many strings and hashes were written.

use std::ops::Range;

use super::commands::{BEFORE, mean_rate, rate};
use super::{Incident, Keys, MIN_WINDOWS, Timeline, Traffic, count, median, seconds, size};
use crate::{
    elastickv::{Kind, Outcome, Requests, Scope, is_batch, is_read, is_request, may_be_redis, writes},
    matrix::RowMeta,
    node_metrics::Commands,
};

/// How often a node checks before a write that succeeds at once.
const CHECKS: f32 = 2.0;
/// Nearly all: the counts of a key vary by so much.
const NEARLY_ALL: f32 = 0.8;
/// The counts are not exact enough to tell smaller parts from each other.
pub(super) const LEAST: f32 = 0.05;
/// If there are fewer checks than attempts, the nodes count in another way.
const MIN_PART: f32 = -0.1;

/// The writes to `kind` that clients requested per second between two times, Unix milliseconds, beyond the usual ones. `None` if
/// the metrics don't tell.
///
/// The cluster is slower while it repeats writes, so clients also write the other keys less often. All other commands show by how
/// much.
pub(super) fn requests(commands: &Commands, kind: Kind, leader: Option<&str>, times: (i64, i64)) -> Option<f64> {
    /// If there are more batches than this, nobody knows what is in them. Per second.
    const FEW: f64 = 1.0;
    /// What is left of the other requests, at least.
    const SLOWEST: f64 = 0.25;
    let during = during(commands, times);
    let start = during.start - 1;
    let before = start.saturating_sub(BEFORE)..start;
    // Only the leader counts all requests. If it is overloaded, it may not tell them.
    let is_known = leader.is_some_and(|leader| commands.knows(leader, &during) && commands.knows(leader, &before));
    if !is_known || writes(kind).is_empty() || during.len() < MIN_WINDOWS - 1 || before.len() < MIN_WINDOWS {
        return None;
    }
    let rates = |is_wanted: &dyn Fn(&str) -> bool| {
        let counts = |outcomes: &[Outcome]| {
            commands.counts(|Requests { scope, command, outcome, .. }| {
                !matches!(scope, Scope::Table(_)) && is_wanted(command) && outcomes.contains(outcome)
            })
        };
        // Clients that get errors try again, perhaps at another node. Of the requests before, such errors must not count.
        // Other incidents can be among these windows, too, so their median is taken. In those of this incident, the mean is more
        // exact.
        let usual = rate(commands, &counts(&[Outcome::Done]), before.clone());
        [usual, mean_rate(commands, &counts(&Outcome::ALL), during.clone())]
    };
    let batches = rates(&is_batch);
    if batches[1] > batches[0] + FEW {
        return None;
    }
    let [others_before, others_now] = rates(&|command| is_request(command) && !writes(kind).contains(&command));
    let slower = if others_before > FEW { (others_now / others_before).clamp(SLOWEST, 1.0) } else { 1.0 };
    // One command at a time: a counter that gets `INCR` does not depend on how much the usual `SET`s vary.
    let more = writes(kind).iter().map(|one| {
        let [before, now] = rates(&|command| command == *one);
        (now - before * slower).max(0.0)
    });
    Some(more.sum())
}

/// The columns between two times, without the first one: the incident began within it.
fn during(commands: &Commands, (since, until): (i64, i64)) -> Range<usize> {
    let [start, end] = [since, until].map(|time| commands.ends().partition_point(|end| *end <= time));
    start + 1..end
}

/// All requests that write, per second, in these `windows`: those of Redis and `DynamoDB` by the metrics, the others by the recorded
/// keys.
pub(super) fn all_requests(
    commands: &Commands,
    keys: &Keys<'_>,
    windows: Range<usize>,
    timeline: &Timeline<'_>,
) -> f64 {
    let is_write = |Requests { scope, command, .. }: &Requests| {
        !matches!(scope, Scope::Table(_)) && is_request(command) && !is_read(command)
    };
    let known = mean_rate(commands, &commands.counts(is_write), during(commands, timeline.times(&windows)));
    let is_other = |key: usize| matches!(keys.kind(key), Some(Kind::Object | Kind::Queue));
    let others = |window| keys.written(window).iter().filter(|key| is_other(key.key)).map(|key| key.count).sum::<f32>();
    known + f64::from(median(windows.map(others)) / seconds(timeline.step_ms))
}

/// The reads of all ranges that may have Redis keys, with their columns.
#[derive(Clone, Debug)]
pub(crate) struct Checks {
    ends: Vec<i64>,
    rows: Vec<(RowMeta, Vec<f32>)>,
}

impl Checks {
    pub(crate) fn new(reads: &Traffic<'_>) -> Self {
        let rows = reads.rows.iter().filter(|row| may_be_redis(row.meta.label.as_deref()));
        let rows = rows.map(|row| (row.meta.clone(), row.values.iter().copied().map(count).collect()));
        Self { ends: reads.column_unix_ms.to_vec(), rows: rows.collect() }
    }
}

/// The part of the attempts that succeed. 1 if that is not known.
///
/// Before `SET`, `INCR` and `HSET`, a node checks twice whether it leads the key's group, and counts the checks as reads. It
/// repeats them at every second attempt. So the checks are as many as the attempts and the successes together.
pub(super) fn success(incident: &Incident, checks: Option<&Checks>, keys: &Keys<'_>, timeline: &Timeline<'_>) -> f32 {
    let (Some(checks), Some(group)) = (checks, incident.keys.as_ref().filter(|keys| keys.len() == 1)) else {
        return 1.0;
    };
    if !matches!(keys.kind(group.start), Some(Kind::String | Kind::Hash)) {
        return 1.0;
    }
    let rows: Vec<_> = checks.rows.iter().filter(|(range, _)| range.contains(keys.key(group.start))).collect();
    let checks = |window: usize| {
        let column = checks.ends.binary_search(&timeline.ends[window]).ok()?;
        Some(rows.iter().map(|(_, counts)| counts[column]).sum::<f32>())
    };
    // The usual reads of all other keys. Usually, hardly any write is repeated.
    let own = CHECKS * keys.usual(group, incident.columns.start).unwrap_or_default();
    let usual = (median(timeline.before(incident.columns.start).filter_map(checks)) - own).max(0.0);
    let known =
        incident.columns.clone().filter_map(|window| Some((checks(window)? - usual, keys.count(group, window)?)));
    let known: Vec<(f32, f32)> = known.filter(|(_, attempts)| *attempts > 0.0).collect();
    let sum = |one: fn(&(f32, f32)) -> f32| known.iter().map(one).sum::<f32>() / size(known.len()).max(1.0);
    let part = sum(|window| window.0) / sum(|window| window.1).max(1.0) - 1.0;
    if (MIN_PART..NEARLY_ALL).contains(&part) { part.max(LEAST) } else { 1.0 }
}
