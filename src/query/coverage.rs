//! Which nodes are in an answer from the history, and when each one is missing.
//!
//! The `fanout` block only says who was asked a moment ago. For a time that is recorded, that is nobody, or only a node that is down.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{
    history,
    matrix::NodeQuery,
    nodes::{Answers, Context, FanoutBlock, Node, Role, Snapshot},
    questions::node_matrix::Windows,
    text::escape,
    times::MINUTE_MS,
};

/// Nodes end their windows at different times. So a node can lack in so many of the newest columns, and of the oldest ones of the
/// history, without anything being wrong.
const LATE: usize = 2;

/// The first of these columns has ended at most so many windows ago: the newest one is itself up to three windows old.
const LATE_WINDOWS: i64 = 4;

/// The nodes' default window. Nodes with shorter ones may be as late, because they can be recorded in columns of this width.
const DEFAULT_WINDOW_MS: i64 = MINUTE_MS;

/// Most gaps of a node in an answer. A node that comes and goes all day would have hundreds.
const MAX_GAPS: usize = 16;

/// The nodes that were members of the cluster in the time of an answer, in the order of their names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Coverage(Vec<NodeCoverage>);

/// How much of one node is in an answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct NodeCoverage {
    /// Its id, or its address if that is not known.
    node: String,
    /// Its name in the `fanout` block. `None` if this daemon does not ask it.
    entry: Option<String>,
    /// Whether it is a member at the end of this time. One that has left is only listed for its gaps.
    is_member: bool,
    /// Whether its counts are there at the end of this time.
    included: bool,
    /// When its counts are missing, the oldest first.
    gaps: Vec<Gap>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Gap {
    from_unix_ms: i64,
    to_unix_ms: i64,
}

/// What an answer is made of.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Made {
    /// The history, and what the nodes in the `fanout` block have besides.
    WithNodes,
    /// The history alone.
    Recorded,
    /// The recorded hot keys. Each column is recorded at once, so no node is late.
    Keys,
}

/// Whether a time range that ends then includes the present.
pub(crate) fn is_until_now(snapshot: &Snapshot, to_unix_ms: Option<i64>) -> bool {
    to_unix_ms.is_none_or(|to| to > snapshot.clock().now_ms())
}

/// Which nodes answer now, for an answer that has only recorded counts. Without this, a picture that looks live would not tell that a
/// node has just stopped. Nobody is asked about the past.
pub(crate) async fn who_answers(context: &Context, to_unix_ms: Option<i64>) -> FanoutBlock {
    if is_until_now(&context.snapshot, to_unix_ms) {
        let answers = context.with_new_deadline().ask(Windows(NodeQuery::SMALL)).await;
        if answers.refused.is_none() {
            return answers.into_block();
        }
    }
    Answers::<()>::nobody().into_block()
}

impl Coverage {
    /// For an answer that ends at `to_unix_ms`. `block` has the nodes that were asked for it.
    pub(crate) fn new(
        answer: &history::Answer,
        made: Made,
        snapshot: &Snapshot,
        block: &FanoutBlock,
        to_unix_ms: Option<i64>,
    ) -> Self {
        let columns = Columns::new(answer, made, snapshot, to_unix_ms);
        let (roster, is_now) = (&answer.roster, is_until_now(snapshot, to_unix_ms));
        let current: Vec<_> = snapshot.each_once().into_iter().map(|node| (roster.number_of(&node), node)).collect();
        let mut nodes = Vec::new();
        for (number, node) in &current {
            let report = block.nodes.iter().find(|report| report.node == node.name && report.role != Role::Duplicate);
            let mut own = columns.of_current(*number, node);
            own.is_member |= is_now;
            own.included = match report {
                Some(report) if is_now && made == Made::WithNodes => report.ok,
                report => own.included && report.is_none_or(|report| report.ok),
            };
            nodes.push(own);
        }
        let unlisted = snapshot.unlisted();
        for (number, name) in
            roster.nodes().filter(|(number, _)| current.iter().all(|(known, _)| *known != Some(*number)))
        {
            let own = columns.of_recorded(number, name, false);
            nodes.push(NodeCoverage { is_member: own.is_member && !is_now, ..own });
        }
        for id in unlisted {
            nodes.retain(|known| known.node != id || known.is_member);
            if nodes.iter().all(|known| known.node != id) {
                nodes.push(NodeCoverage { node: id, is_member: true, ..NodeCoverage::default() });
            }
        }
        // Without any column, nothing is known of anybody.
        nodes.retain(|node| (node.is_member || !node.gaps.is_empty()) && (is_now || columns.count > 0));
        nodes.sort_by(|a, b| a.node.cmp(&b.node));
        Self(nodes)
    }

    /// Reads it from the field `coverage` of an answer. It is empty if a daemon has no history, or is older.
    pub(crate) fn in_answer(json: &[u8]) -> Self {
        #[derive(Deserialize)]
        struct Answer {
            coverage: Coverage,
        }
        serde_json::from_slice::<Answer>(json).map(|answer| answer.coverage).unwrap_or_default()
    }

    /// The same, or the nodes of `block` if nothing is known here.
    pub(crate) fn or_asked(self, block: &FanoutBlock) -> Self {
        if !self.0.is_empty() {
            return self;
        }
        let asked = block.nodes.iter().filter(|report| report.role != Role::Duplicate).map(|report| NodeCoverage {
            node: report.id_or_name(),
            entry: Some(report.node.clone()),
            is_member: true,
            included: report.ok,
            gaps: Vec::new(),
        });
        let unlisted = |id: &String| NodeCoverage { node: id.clone(), is_member: true, ..NodeCoverage::default() };
        Self(asked.chain(block.unlisted.iter().map(unlisted)).collect())
    }

    /// How many members there are at the end of the time.
    pub(crate) fn members(&self) -> usize {
        self.0.iter().filter(|node| node.is_member).count()
    }

    /// Whether all members are in each column of the answer. `nodes` says how many are complete there.
    pub(crate) fn complete_columns(&self, ends: &[i64], nodes: &[usize]) -> Vec<bool> {
        let gaps = || self.0.iter().flat_map(|node| &node.gaps);
        let is_complete = |(column, end): (usize, &i64)| {
            nodes.get(column) > Some(&0) && gaps().all(|gap| *end <= gap.from_unix_ms || gap.to_unix_ms < *end)
        };
        ends.iter().enumerate().map(is_complete).collect()
    }

    /// Such as `2 of 3 nodes`. `None` if nothing is known.
    pub(crate) fn count(&self) -> Option<String> {
        let (included, all) = (self.0.iter().filter(|node| node.is_member && node.included).count(), self.members());
        (all > 0).then(|| format!("{included} of {all} nodes"))
    }

    /// A sentence without a full stop for each node that is missing at some time. `time` writes Unix milliseconds.
    pub(crate) fn missing(&self, time: impl Fn(i64) -> String) -> Vec<String> {
        /// More would push the numbers out of a terminal.
        const NAMED: usize = 8;
        let sentence = |NodeCoverage { node, included, gaps, .. }: &NodeCoverage| {
            let when = match gaps[..] {
                [] if *included => return None,
                [] => String::new(),
                [first, .., last] => {
                    format!(" several times between {} and {}", time(first.from_unix_ms), time(last.to_unix_ms))
                }
                [only] => format!(" from {} to {}", time(only.from_unix_ms), time(only.to_unix_ms)),
            };
            Some(format!("{} is missing{when}", escape(node)))
        };
        let mut nodes: Vec<_> = self.0.iter().collect();
        nodes.sort_by_key(|node| node.included);
        let mut sentences: Vec<_> = nodes.into_iter().filter_map(sentence).collect();
        if sentences.len() > NAMED {
            let more = sentences.split_off(NAMED - 1).len();
            sentences.push(format!("{more} more nodes are missing at some time"));
        }
        sentences
    }
}

/// The columns of an answer in which all members should be.
struct Columns<'a> {
    answer: &'a history::Answer,
    step_ms: i64,
    /// Without those after the wanted time, and without a last one that is not over.
    count: usize,
    /// Nodes may still report the columns that end at this time or later, Unix milliseconds.
    late_from_ms: i64,
    /// Whether nodes may have begun to count after the first ones.
    is_beginning: bool,
}

impl<'a> Columns<'a> {
    fn new(answer: &'a history::Answer, made: Made, snapshot: &Snapshot, to_unix_ms: Option<i64>) -> Self {
        let (table, step_ms) = (&answer.table, answer.step_ms.unwrap_or_default());
        let ends = &table.ends[..table.ends.partition_point(|end| to_unix_ms.is_none_or(|to| *end < to))];
        // A wide column has no nodes until all its windows are recorded.
        let count = ends.len() - usize::from(table.nodes[..ends.len()].last().is_some_and(Vec::is_empty));
        // A column can be an hour wide, but a node is late only by some of its windows.
        let windows = snapshot.all().filter_map(|node| node.state.get().own_step_ms);
        let late_from_ms =
            snapshot.clock().now_ms() - LATE_WINDOWS * windows.fold(DEFAULT_WINDOW_MS, i64::max).min(step_ms);
        let is_beginning =
            table.ends.first().is_some_and(|first| answer.oldest.is_none_or(|oldest| *first < oldest + step_ms));
        let is_matrix = made != Made::Keys;
        let late_from_ms = if is_matrix { late_from_ms } else { i64::MAX };
        Self { answer, step_ms, count, late_from_ms, is_beginning: is_matrix && is_beginning }
    }

    /// A node that this daemon asks. `number` is that in the history.
    fn of_current(&self, number: Option<u32>, node: &Arc<Node>) -> NodeCoverage {
        let roster = &self.answer.roster;
        let recorded = roster.nodes().find(|(known, _)| Some(*known) == number);
        let name = node.id().or_else(|| recorded.map(|(_, name)| name.to_owned())).unwrap_or_else(|| node.name.clone());
        let own = if let Some(number) = number {
            self.of_recorded(number, &name, true)
        } else {
            // The windows of a node that is not recorded yet have a number that is not in the history.
            let answers = node.state.get().is_ok();
            let is_new = |number: &u32| roster.nodes().all(|(known, _)| known != *number);
            self.of(&name, |_| true, |numbers| answers && numbers.iter().any(is_new))
        };
        NodeCoverage { entry: Some(node.name.clone()), ..own }
    }

    /// Of a node without an id, only `is_current` tells whether it is a member.
    fn of_recorded(&self, number: u32, name: &str, is_current: bool) -> NodeCoverage {
        let membership = self.answer.roster.membership(number);
        let is_member = |at| membership.as_ref().map_or(is_current, |is_member| is_member(at));
        self.of(name, is_member, |numbers| numbers.contains(&number))
    }

    fn of(&self, name: &str, is_member: impl Fn(i64) -> bool, is_in: impl Fn(&[u32]) -> bool) -> NodeCoverage {
        let (ends, nodes) = (&self.answer.table.ends[..self.count], &self.answer.table.nodes);
        let lacks: Vec<bool> =
            ends.iter().zip(nodes).map(|(end, numbers)| is_member(end - self.step_ms) && !is_in(numbers)).collect();
        let (mut gaps, mut start, mut included) = (Vec::new(), 0, true);
        for run in lacks.chunk_by(|a, b| a == b) {
            let (first, end) = (start, start + run.len());
            start = end;
            let is_last = end == ends.len();
            // A node that is in none of the columns may have been down for days.
            let is_late = is_last && ends[first] >= self.late_from_ms && (first > 0 || self.is_beginning);
            let is_usual = run.len() <= LATE && (is_late || first == 0 && !is_last && self.is_beginning);
            if run[0] && !is_usual {
                gaps.push(Gap { from_unix_ms: ends[first] - self.step_ms, to_unix_ms: ends[end - 1] });
                included = !is_last;
            }
        }
        if gaps.len() > MAX_GAPS {
            let from_unix_ms = gaps[0].from_unix_ms;
            gaps.drain(..gaps.len() - MAX_GAPS);
            gaps[0].from_unix_ms = from_unix_ms;
        }
        let is_member = ends.last().is_none_or(|end| is_member(*end) || is_in(&nodes[ends.len() - 1]));
        NodeCoverage { node: name.to_owned(), entry: None, is_member, included, gaps }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        config::Config,
        history::{Counted, Event, History, NodeEventKind, Rows, Wanted, tests::member},
        http::Trust,
        matrix::{RowMeta, Table},
        nodes::Nodes,
    };

    const MINUTE: i64 = 60_000;

    /// The nodes of these minutes, as an answer about the minutes until `to` tells them. None of them is a member any more.
    fn told(minutes: &[&[u32]], events: &[(i64, &str, NodeEventKind)], to: i64) -> Vec<String> {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(folder.path(), None).unwrap();
        let mut store = history.store();
        for (minute, nodes) in (1..).zip(minutes) {
            let row = RowMeta { bucket_id: "route:1".to_owned(), ..RowMeta::default() };
            let recorded: Vec<_> = nodes.iter().map(|node| (*node, member(*node), minute * MINUTE)).collect();
            store
                .add(Counted::Writes, MINUTE, &Table::column(minute * MINUTE, nodes.to_vec(), [(row, 1)]), &recorded)
                .unwrap();
        }
        let event =
            |&(minute, node, what): &(i64, &str, _)| Event { unix_ms: minute * MINUTE, node: node.to_owned(), what };
        store.add_facts(&events.iter().map(event).collect::<Vec<_>>(), &[]).unwrap();
        let to_unix_ms = Some(to * MINUTE + 1);
        let wanted = Wanted { from_unix_ms: Some(1), to_unix_ms, ..Wanted::all(Counted::Writes, 100 * MINUTE) };
        let answer = store.answer(&wanted, Rows::All, &mut ()).unwrap();
        let snapshot = Arc::new(Nodes::default()).snapshot(1, Arc::new(Config::default()), Trust::default(), None);
        let coverage =
            Coverage::new(&answer, Made::Recorded, &snapshot, &Answers::<()>::nobody().into_block(), to_unix_ms);
        coverage.count().into_iter().chain(coverage.missing(|time| (time / MINUTE).to_string())).collect()
    }

    #[test]
    fn a_node_counts_if_it_is_there_at_the_end_and_its_gaps_are_named() {
        let minutes: [&[u32]; 7] = [&[1, 2], &[1, 2, 3], &[1, 2], &[1, 2], &[1, 2, 3], &[2, 3], &[1, 2]];
        // That n3 began a minute later than the others is no gap.
        assert_eq!(told(&minutes, &[], 2), ["3 of 3 nodes"]);
        assert_eq!(told(&minutes, &[], 4), ["2 of 3 nodes", "n3 is missing from 2 to 4"]);
        assert_eq!(told(&minutes, &[], 5), ["3 of 3 nodes", "n3 is missing from 2 to 4"]);
        let all = ["2 of 3 nodes", "n3 is missing several times between 2 and 7", "n1 is missing from 5 to 6"];
        assert_eq!(told(&minutes, &[], 7), all);
    }

    #[test]
    fn a_node_may_be_late_by_some_windows_but_not_by_some_hours() {
        let snapshot = Arc::new(Nodes::default()).snapshot(1, Arc::new(Config::default()), Trust::default(), None);
        let is_included = |step_ms: i64, nodes: &[&[u32]]| {
            let (mut answer, now_ms) = (history::Answer::default(), snapshot.clock().now_ms());
            answer.table.ends = (0..).take(nodes.len()).map(|age| now_ms - age * step_ms).collect();
            answer.table.ends.reverse();
            answer.table.nodes = nodes.iter().map(|nodes| nodes.to_vec()).collect();
            (answer.step_ms, answer.oldest) = (Some(step_ms), Some(0));
            Columns::new(&answer, Made::Recorded, &snapshot, None)
                .of("n2", |_| true, |nodes| nodes.contains(&2))
                .included
        };
        assert!(is_included(MINUTE, &[&[1, 2], &[1], &[1]]));
        assert!(!is_included(60 * MINUTE, &[&[1, 2], &[1], &[1]]));
        assert!(!is_included(MINUTE, &[&[1], &[1]]));
    }

    #[test]
    fn a_node_is_not_missing_before_it_joined_or_after_it_left() {
        let minutes: [&[u32]; 8] = [&[1, 2], &[1, 2], &[1, 2], &[1, 2], &[1, 2, 3], &[1, 3], &[1, 3], &[1, 3]];
        let events = [(4, "n3", NodeEventKind::Joined), (6, "n2", NodeEventKind::Left)];
        assert_eq!(told(&minutes, &events, 3), ["2 of 2 nodes"]);
        assert_eq!(told(&minutes, &events, 5), ["3 of 3 nodes"]);
        assert_eq!(told(&minutes, &events, 8), ["2 of 2 nodes", "n2 is missing from 5 to 6"]);
    }
}
