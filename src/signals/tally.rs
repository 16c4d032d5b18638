//! From what each node counts and tells to columns about the cluster.
//!
//! Several nodes count the same request, and all count the same conflict. Whose count is right changes with the leader, so this is
//! decided while recording: in a wide column, it is too late. A column is made once, and nothing is added to it afterwards.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    mem,
};

use super::{Measure, Subject, rows::Row};
use crate::{
    counts::{add_to, sum},
    elastickv::{Command, Counter, Groups, Outcome, Protocol, RaftGroup, Scope},
    matrix::{Note, RowMeta, Table},
    node_metrics::{MAX_PAUSE, Share},
};

/// Nodes refresh their Raft metrics every five seconds, each at its own moment. A second is added for a busy machine.
const REFRESH_MS: i64 = 6000;

/// A reading stands for at most so many columns before it. When a node stops, the recorder waits for it for more than one.
const MAX_COLUMNS: i64 = 3;

/// What each node's requests tell, and what its other counters tell.
const OF_REQUESTS: [Measure; 2] = [Measure::Requests, Measure::Failed];
const OF_COUNTERS: [Measure; 3] = [Measure::TimeSpent, Measure::ScannedItems, Measure::Unsupported];

/// How a member of the cluster is doing at one moment.
#[derive(Debug, Default)]
pub(crate) struct Reading {
    pub(crate) node: String,
    /// `None`: not known.
    pub(crate) is_up: Option<bool>,
    /// Empty if they are not known.
    pub(crate) groups: Groups,
}

/// A number for each Raft group.
type ByGroup = BTreeMap<u64, u64>;

/// What is needed for the next columns.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    /// The columns that are not over yet, by their ends.
    open: BTreeMap<i64, Column>,
    /// The end of the last column that was made.
    until: Option<i64>,
    /// When each node that is down was first seen so, Unix milliseconds.
    down_since: HashMap<String, i64>,
    /// The highest term of each Raft group, and when it was read.
    terms: HashMap<u64, (u64, i64)>,
    /// The highest commit indexes in the last readings, and when they were read. The oldest first.
    commits: VecDeque<(i64, ByGroup)>,
}

#[derive(Debug, Default)]
struct Column {
    rows: BTreeMap<Row, u64>,
    /// The nodes whose requests are in it, and those whose other counters are.
    with_requests: BTreeSet<String>,
    with_counters: BTreeSet<String>,
    /// What each member of a Raft group has counted.
    conflicts: BTreeMap<u64, Vec<u64>>,
}

impl Tally {
    /// Adds what a node has counted in a column of this width.
    pub(crate) fn add(&mut self, share: &Share<'_>, step_ms: i64) {
        let column = self.open.entry(share.end).or_default();
        let mut own = requests_of(share);
        column.with_requests.insert(share.node.to_owned());
        column.with_counters.extend(share.counts.as_ref().map(|_| share.node.to_owned()));
        for &(counter, count) in share.counts.iter().flatten() {
            let command = |protocol, name: &str| Subject::Command(Command { protocol, name: name.to_owned() });
            let key = match counter {
                Counter::Time(command) => (Measure::TimeSpent, Subject::Command(command.clone())),
                Counter::ScannedBy(name) => (Measure::ScannedItems, command(Protocol::DynamoDb, name)),
                Counter::ScannedIn(table) => (Measure::ScannedItems, Subject::Table { table: table.clone() }),
                Counter::Unsupported(name) => (Measure::Unsupported, command(Protocol::Redis, name)),
                Counter::QueueFull => {
                    column.set(Measure::RaftQueueFull, node(share.node), count, step_ms);
                    continue;
                }
                Counter::Conflicts(group) => {
                    column.conflicts.entry(*group).or_default().push(count);
                    continue;
                }
                Counter::WrittenIn(_) | Counter::Messages => continue,
            };
            own.insert(key, count);
        }
        for ((measure, subject), count) in own {
            let is_passed_on =
                measure != Measure::Unsupported && matches!(&subject, Subject::Command(it) if it.is_passed_on());
            let all = column.rows.entry(Row::Sum(measure, subject)).or_default();
            *all = if is_passed_on { count.max(*all) } else { count.saturating_add(*all) };
        }
    }

    /// The columns that have ended since the last time, each with the nodes whose counters are in it. `members` were read at
    /// `now_ms`, and stand for all these columns.
    pub(crate) fn finish(&mut self, members: &[Reading], now_ms: i64, step_ms: i64) -> Vec<(Table, BTreeSet<String>)> {
        let newest = now_ms.div_euclid(step_ms);
        // A clock can be set back.
        let last = self.until.map(|until| until.div_euclid(step_ms)).filter(|last| *last <= newest);
        let first = last.map_or(newest, |last| (last + 1).max(newest + 1 - MAX_COLUMNS));
        let down = members.iter().filter(|member| member.is_up == Some(false)).map(|member| &member.node);
        self.down_since = down.map(|id| (id.clone(), self.down_since.get(id).copied().unwrap_or(now_ms))).collect();
        let (committed, terms) = (self.committed(members, now_ms, step_ms), highest(members, |group| group.term));
        let mut made = Vec::new();
        for end in (first..=newest).map(|nth| nth * step_ms) {
            let mut column = self.open.remove(&end).unwrap_or_default();
            // A node that was down all the time has had no clients.
            let may_count = |id: &&String| self.down_since.get(*id).is_none_or(|since| *since > end - step_ms);
            let active: Vec<_> = members.iter().map(|member| &member.node).filter(may_count).collect();
            column.close_counts(&active, step_ms);
            for member in members {
                column.add_gauges(member, &committed, step_ms);
            }
            if let Some(elections) = self.elections(&terms, now_ms, step_ms) {
                column.set(Measure::Elections, Subject::Cluster, elections, step_ms);
            }
            let counted = mem::take(&mut column.with_counters);
            made.push((column.into_table(end, &terms), counted));
        }
        self.until = Some(newest * step_ms);
        self.open.retain(|end, _| (now_ms + 1..now_ms + MAX_PAUSE * step_ms).contains(end));
        made
    }

    /// Up to where each group that has a leader was certainly committed when the metrics in `members` were refreshed. The newest
    /// index of the leader would make a healthy node seem up to five seconds behind.
    fn committed(&mut self, members: &[Reading], now_ms: i64, step_ms: i64) -> ByGroup {
        let is_old = |(at_ms, _): &(i64, ByGroup)| at_ms + REFRESH_MS <= now_ms;
        self.commits.retain(|(at_ms, _)| (now_ms - MAX_PAUSE * step_ms - REFRESH_MS..=now_ms).contains(at_ms));
        while self.commits.get(1).is_some_and(is_old) {
            self.commits.pop_front();
        }
        let before = self.commits.front().filter(|before| is_old(before));
        let mut led = highest(members, |group| group.commit_index.filter(|_| group.leads == Some(true)));
        for (group, index) in &mut led {
            *index = before.and_then(|(_, before)| before.get(group)).map_or(0, |before| *before.min(index));
        }
        self.commits.push_back((now_ms, highest(members, |group| group.commit_index)));
        led
    }

    /// How many terms have begun since they were last read. `None` if none were read lately, or none now.
    fn elections(&mut self, terms: &ByGroup, now_ms: i64, step_ms: i64) -> Option<u64> {
        self.terms.retain(|_, (_, at_ms)| now_ms - *at_ms <= MAX_COLUMNS * step_ms);
        let new = terms.iter().filter_map(|(group, term)| {
            self.terms.insert(*group, (*term, now_ms)).map(|(before, _)| term.saturating_sub(before))
        });
        new.reduce(u64::saturating_add)
    }
}

impl Column {
    fn set(&mut self, measure: Measure, subject: Subject, sum: u64, step_ms: i64) {
        self.rows.insert(Row::Known(measure, subject.clone()), step_ms.unsigned_abs());
        self.rows.insert(Row::Sum(measure, subject), sum);
    }

    /// Notes what is known of the counts. The `active` nodes may have had clients.
    fn close_counts(&mut self, active: &[&String], step_ms: i64) {
        for (measures, nodes) in [(&OF_REQUESTS[..], &self.with_requests), (&OF_COUNTERS, &self.with_counters)] {
            let lacks_a_node = active.iter().any(|id| !nodes.contains(*id));
            for &measure in measures.iter().filter(|_| !nodes.is_empty()) {
                self.rows.insert(Row::Known(measure, Subject::Cluster), step_ms.unsigned_abs());
                self.rows.extend(lacks_a_node.then_some((Row::Lacking(measure), step_ms.unsigned_abs())));
            }
        }
        // A node that catches up counts old conflicts, and one that hangs counts none.
        let median = |counts: &mut Vec<u64>| {
            counts.sort_unstable();
            counts[(counts.len() - 1) / 2]
        };
        if let Some(conflicts) = self.conflicts.values_mut().map(median).reduce(u64::saturating_add) {
            self.set(Measure::WriteConflicts, Subject::Cluster, conflicts, step_ms);
        }
    }

    fn add_gauges(&mut self, member: &Reading, committed: &ByGroup, step_ms: i64) {
        let total = |value: &dyn Fn(u64, &RaftGroup) -> Option<u64>| {
            let values: Option<Vec<_>> = member.groups.iter().map(|(id, group)| value(*id, group)).collect();
            values.filter(|values| !values.is_empty()).map(sum)
        };
        let behind = |id, group: &RaftGroup| {
            Some(group.commit_index?.max(*committed.get(&id)?).saturating_sub(group.applied_index?))
        };
        self.rows.insert(Row::Member(member.node.clone()), step_ms.unsigned_abs());
        for (measure, value) in [
            (Measure::Up, member.is_up.map(u64::from)),
            (Measure::Leads, total(&|_, group| group.leads.map(u64::from))),
            (Measure::Behind, total(&behind)),
            (Measure::RaftQueue, total(&|_, group| group.pending)),
            (Measure::CompactionDebt, total(&|_, group| group.compaction_debt_bytes)),
        ] {
            if let Some(value) = value {
                self.set(measure, node(&member.node), value.saturating_mul(step_ms.unsigned_abs()), step_ms);
            }
        }
    }

    fn into_table(self, end: i64, terms: &ByGroup) -> Table {
        let counts = self.rows.into_iter().filter(|(_, count)| *count > 0);
        let rows = terms.keys().map(|group| (Row::Term(*group), 1)).chain(counts);
        let rows = rows.map(|(row, count)| (RowMeta { bucket_id: row.to_string(), ..RowMeta::default() }, count));
        let mut table = Table::column(end, Vec::new(), rows);
        table.notes.extend(terms.iter().map(|(&group, &term)| Note { term, group, conflict: false }));
        table.marks.iter_mut().zip(1..).take(terms.len()).for_each(|(mark, place)| *mark = place);
        table
    }
}

/// The requests of one node by command and table, whatever time they took.
fn requests_of(share: &Share<'_>) -> HashMap<(Measure, Subject), u64> {
    let mut all = HashMap::new();
    let mut add = |key, count| add_to(all.entry(key).or_default(), count);
    for &(requests, count) in &share.requests {
        let command = |protocol| Subject::Command(Command { protocol, name: requests.command.clone() });
        let subject = match &requests.scope {
            Scope::Redis(_) => command(Protocol::Redis),
            Scope::DynamoDb(_) => command(Protocol::DynamoDb),
            Scope::Table(table) => Subject::Table { table: table.clone() },
        };
        if requests.outcome == Outcome::Failed {
            add((Measure::Failed, subject.clone()), count);
        }
        add((Measure::Requests, subject), count);
    }
    all
}

/// The highest value that any node tells of each group.
fn highest(members: &[Reading], value: impl Fn(&RaftGroup) -> Option<u64>) -> ByGroup {
    let mut all = ByGroup::new();
    for (id, group) in members.iter().flat_map(|member| &member.groups) {
        if let Some(value) = value(group) {
            all.entry(*id).and_modify(|highest| *highest = value.max(*highest)).or_insert(value);
        }
    }
    all
}

fn node(id: &str) -> Subject {
    Subject::Node { id: id.to_owned() }
}
