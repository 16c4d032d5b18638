//! Takes in what another daemon has recorded. The result is the same in any order and any number of times.
//!
//! Of two copies of a column, the better [`Quality`] wins. They are never added up, because both can have the same windows. Events
//! are a set, and `leaders` says how those are copied.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    sync::Arc,
};

use rusqlite::params;
use serde::{Deserialize, Serialize};

use super::{
    codec::{self, Packed, Run, Unreadable},
    file::{Counted, HistoryError, Store, Stored, Writer},
    inventory::{Inventory, Progress, Quality, better_columns},
    nodes::{Event, Recorded, RecordedNode},
    note_set::Notes,
    upkeep::Group,
};
use crate::{
    counts::add_to,
    matrix::{RowMeta, Table},
    node_metrics::MAX_PAUSE,
    nodes::{Clock, Node},
};

/// The other daemon can be so many columns ahead without anything being missed here.
const AHEAD: i64 = 3;

/// The start and the end of a column, Unix milliseconds.
type Span = (i64, i64);

/// The counts of a group.
#[derive(Serialize, Deserialize)]
pub(crate) struct Copied {
    nodes: Recorded,
    rows: Vec<Arc<RowMeta>>,
    #[serde(flatten)]
    packed: Packed,
}

/// The nodes of the cluster now, and its time.
pub(crate) struct Members {
    pub(crate) nodes: Vec<Arc<Node>>,
    pub(crate) clock: Clock,
    /// Whether this daemon reads their metrics.
    pub(crate) tell_metrics: bool,
}

/// What became of the copy of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Taken {
    /// How many columns were better than the own ones.
    pub(crate) columns: usize,
    /// Some better columns can't be taken yet, because this daemon may still record a part of them, or has another width there.
    pub(crate) has_more: bool,
    /// Some of those are not among the newest: this daemon is behind.
    pub(crate) is_behind: bool,
    /// Some columns are about nodes without an id. Nobody knows which nodes these are here.
    pub(crate) lacks_ids: bool,
}

impl Members {
    fn find(&self, known: &RecordedNode) -> Option<&Arc<Node>> {
        let is_it =
            |node: &&Arc<Node>| node.id().map_or_else(|| node.is_at(&known.address), |id| Some(id) == known.node_id);
        self.nodes.iter().find(is_it)
    }
}

impl Copied {
    /// Errors say nothing about the own file.
    fn unpack(self, group: Group) -> Result<(Recorded, Table), HistoryError> {
        let Self { nodes, rows, packed } = self;
        let table = packed.unpack_copy(group.step_ms, rows.len());
        let table = table.map_err(|error| HistoryError::Copied(error.to_string()))?;
        Ok((nodes, Table { rows, ..table }.only(group.from_ms + 1..group.end_ms() + 1)))
    }
}

impl Store {
    /// What is recorded.
    pub(crate) fn inventory(&self) -> Result<Inventory, HistoryError> {
        let select = "SELECT series, first_ms, step_ms, columns, total FROM part WHERE last_ms > ?1 ORDER BY series, first_ms, id";
        let (mut select, mut groups) = (self.db.prepare_cached(select)?, BTreeMap::<Group, (Vec<Run>, u64)>::new());
        let mut parts = select.query([self.hidden_until_ms()])?;
        while let Some(part) = parts.next()? {
            let (series, first_ms, step_ms, runs): (String, i64, i64, String) =
                (part.get(0)?, part.get(1)?, part.get(2)?, part.get(3)?);
            let Some(counted) = Counted::parse(&series) else { continue };
            let (all, total) = groups.entry(Group::of(counted, first_ms, step_ms)).or_default();
            all.extend(serde_json::from_str::<Vec<Run>>(&runs).map_err(Unreadable::from)?);
            add_to(total, part.get::<_, i64>(4)?.unsigned_abs());
        }
        Ok(Inventory {
            nodes: self.recorded(Counted::Writes)?,
            leaders: self.leaders()?,
            retired: self.retired_after(i64::MIN)?,
            events: self.all_events()?,
            notes: Notes::default(),
            totals: groups.iter().map(|(group, (_, total))| (*group, *total)).collect(),
            groups: groups.into_iter().map(|(group, (runs, _))| (group, runs)).collect(),
        })
    }

    /// The same for a daemon of 0.1.0, which can't read an inventory with a series that it does not know.
    pub(crate) fn inventory_for_earlier(&self) -> Result<Inventory, HistoryError> {
        let mut all = self.inventory()?;
        all.groups.retain(|(group, _)| {
            group.counted.is_matrix() || matches!(group.counted, Counted::Keys | Counted::Commands)
        });
        Ok(Inventory { notes: self.note_set()?.to_earlier(), ..all })
    }

    /// The counts of a group, for another daemon. `None` if there are none.
    pub(crate) fn copy(&mut self, group: Group) -> Result<Option<Copied>, HistoryError> {
        let mut parts = self.shown_parts(group.counted, group.from_ms + 1, group.end_ms() + 1)?;
        parts.retain(|part| part.step_ms == group.step_ms);
        if parts.is_empty() {
            return Ok(None);
        }
        let table = Writer { db: &self.db, ranges: &mut self.ranges }.sum(group, &parts)?;
        // The other daemon has other ids for its ranges.
        let places: Vec<u32> = (0..).take(table.rows.len()).collect();
        let packed = Packed::new(&table, group.step_ms, &places)?;
        Ok(Some(Copied { nodes: self.recorded(group.counted)?, rows: table.rows, packed }))
    }

    /// Replaces the columns of a group by better copies, as far as they are within the retention.
    pub(crate) fn take_over(&mut self, group: Group, copied: Copied, members: &Members) -> Result<Taken, HistoryError> {
        let (nodes, mut theirs) = copied.unpack(group)?;
        let (own, other_widths) = self.parts_of_group(group)?;
        let (recorded, oldest) = (self.recorded(group.counted)?, self.copied_from_ms());
        let newest = self.newest(group.counted)?.filter(|_| group.counted == Counted::Commands && members.tell_metrics);
        let taken = self.change(|writer| {
            let (known, both) = (writer.sum(group, &own)?, Both::of(writer, &recorded, &nodes, members)?);
            let (own_columns, their_columns) = (qualities(&known, &recorded), qualities(&theirs, &nodes));
            let numbers: Vec<_> = theirs.nodes.iter().map(|nodes| both.own_numbers(nodes)).collect();
            let mut better = better_columns(&own_columns, &their_columns, oldest);
            let all = better.len();
            better.retain(|end| !other_widths.iter().any(|(from, to)| end - group.step_ms < *to && from < end));
            let has_other_width = better.len() < all;
            let has_ids = |end: &i64| theirs.ends.binary_search(end).is_ok_and(|column| numbers[column].is_some());
            let lacks_ids = !better.iter().all(|end| has_ids(end) || own_columns.contains_key(end));
            let is_settled = |end: &i64| both.progress.is_settled(end.saturating_add(group.step_ms));
            // If a node does not tell its requests by command for a while, they are spread over that time later.
            let may_grow = |end: &i64| {
                let columns = if own_columns.contains_key(end) { MAX_PAUSE } else { 0 };
                newest.is_some_and(|newest| newest - columns * group.step_ms < *end)
            };
            let (ends, later): (BTreeSet<_>, BTreeSet<_>) =
                better.into_iter().filter(has_ids).partition(|end| is_settled(end) && !may_grow(end));
            let lately = members.clock.now_ms() - AHEAD * group.step_ms;
            let is_behind = later.range(..lately).any(|end| !is_settled(end));
            if !ends.is_empty() {
                theirs.nodes = numbers.into_iter().map(Option::unwrap_or_default).collect();
                writer.replace(group, &own, mixed(group, &known, &theirs, &ends))?;
                both.relied_on
                    .into_iter()
                    .try_for_each(|(node, until)| writer.set_until(group.counted, node, until))?;
            }
            Ok(Taken { columns: ends.len(), has_more: has_other_width || !later.is_empty(), is_behind, lacks_ids })
        })?;
        self.has_unused_ranges |= taken.columns > 0;
        Ok(taken)
    }

    /// The own parts of a group, and the start and end of the columns that have another width in its time. Daemons downsample at
    /// different moments, and can have different values of `merge.step`. Such columns stay, because a copy would add to them.
    fn parts_of_group(&self, group: Group) -> Result<(Vec<Stored>, Vec<Span>), HistoryError> {
        let parts = self.parts(group.counted, group.from_ms + 1, i64::MAX)?.into_iter();
        let (mut own, others): (Vec<_>, Vec<_>) = parts
            .filter(|part| part.first_ms - part.step_ms < group.end_ms())
            .partition(|part| part.step_ms == group.step_ms);
        own.retain(|part| part.first_ms <= group.end_ms());
        let mut times = Vec::new();
        for part in others {
            let runs: String =
                self.db.query_row("SELECT columns FROM part WHERE id = ?1", [part.id], |row| row.get(0))?;
            let runs: Vec<Run> = serde_json::from_str(&runs).map_err(Unreadable::from)?;
            times.extend(codec::ends(&runs, part.step_ms).map(|end| (end - part.step_ms, end)));
        }
        Ok((own, times))
    }

    /// Adds who led, joined, left and restarted.
    pub(crate) fn copy_facts(&mut self, theirs: &Inventory) -> Result<(), HistoryError> {
        let known: HashSet<Event> = self.all_events()?.into_iter().collect();
        let is_new = |event: &&Event| event.unix_ms >= self.copied_from_ms() && !known.contains(event);
        let new: Vec<_> = theirs.events.iter().filter(is_new).cloned().collect();
        self.add_facts(&new, &[])?;
        self.copy_leaders(&theirs.leaders, &theirs.retired)
    }
}

/// The quality of each column, by its end.
fn qualities(table: &Table, nodes: &Recorded) -> BTreeMap<i64, Quality> {
    let ids = nodes.ids();
    let id = |number: &u32| ids.get(number).map_or_else(|| format!("#{number}"), |id| (*id).to_owned());
    let columns = table.nodes.iter().zip(table.column_totals());
    table
        .ends
        .iter()
        .copied()
        .zip(columns.map(|(nodes, total)| Quality::new(nodes.iter().map(id).collect(), total)))
        .collect()
}

/// The columns of `theirs` that end at `taken`, and the others of `own`.
fn mixed(group: Group, own: &Table, theirs: &Table, taken: &BTreeSet<i64>) -> Table {
    let mut sum = group.columns();
    for (table, is_copied) in [(own, false), (theirs, true)] {
        let runs = table.ends.chunk_by(|a, b| taken.contains(a) == taken.contains(b));
        for run in runs.filter(|run| taken.contains(&run[0]) == is_copied) {
            sum.add(&table.only(run[0]..run[run.len() - 1] + 1));
        }
    }
    sum.finish()
}

/// What two daemons know of the same nodes.
#[derive(Default)]
struct Both {
    /// The own number of each node, by that of the other daemon.
    numbers: HashMap<u32, u32>,
    /// By the cluster's clock.
    progress: Progress,
    /// Nodes that have left, or that this daemon has not reached, and up to when the other one has recorded them.
    relied_on: Vec<(u32, i64)>,
}

impl Both {
    fn of(writer: &Writer<'_>, own: &Recorded, theirs: &Recorded, members: &Members) -> Result<Self, HistoryError> {
        let mut both = Self::default();
        for node in theirs.0.iter().filter(|node| node.node_id.is_some()) {
            let member = members.find(node);
            let (number, own) = match own.0.iter().find(|own| own.node_id == node.node_id) {
                Some(own) => (own.number, own.until_ms.filter(|until| *until > 0)),
                None => (writer.add_node(node, member.is_some())?, None),
            };
            both.numbers.insert(node.number, number);
            let Some(theirs) = node.until_ms else { continue };
            let in_cluster = |ms: i64| ms.saturating_sub(member.map_or(0, |node| node.ahead_ms(members.clock)));
            if both.progress.add(in_cluster(theirs), own.map(in_cluster), member.is_some_and(|node| !node.is_failing()))
            {
                both.relied_on.push((number, theirs));
            }
        }
        Ok(both)
    }

    /// Ascending. `None` if one of these nodes has no id.
    fn own_numbers(&self, theirs: &[u32]) -> Option<Vec<u32>> {
        let numbers: BTreeSet<u32> =
            theirs.iter().map(|node| self.numbers.get(node).copied()).collect::<Option<_>>()?;
        Some(numbers.into_iter().collect())
    }
}

impl Writer<'_> {
    /// Returns the node's number in this file.
    fn add_node(&self, node: &RecordedNode, is_member: bool) -> Result<u32, HistoryError> {
        let insert = "INSERT INTO node (node_id, address, is_member) VALUES (?1, ?2, ?3) RETURNING id";
        let new = params![node.node_id, node.address, is_member];
        Ok(self.db.prepare_cached(insert)?.query_row(new, |row| row.get(0))?)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;
    use tempfile::TempDir;

    use super::*;
    use crate::{
        history::{History, Leader, NodeEventKind, Rows, Wanted, tests::member},
        matrix::Sum,
    };

    const STEP_MS: i64 = 60_000;
    const START: i64 = 1_795_392_000_000;

    fn end(column: usize) -> i64 {
        START + STEP_MS * (1 + i64::try_from(column).unwrap())
    }

    /// One column with the counts of these nodes. Node 1 counts 10, node 2 counts 100, and so on. So a sum tells what is in it.
    fn column(column: usize, nodes: &BTreeSet<u32>, number_of: impl Fn(u32) -> u32) -> Table {
        let mut numbers: Vec<_> = nodes.iter().map(|node| number_of(*node)).collect();
        numbers.sort_unstable();
        let row = RowMeta { bucket_id: format!("route:{}", column % 3), ..RowMeta::default() };
        Table::column(end(column), numbers, [(row, nodes.iter().map(|node| 10_u64.pow(*node)).sum())])
    }

    /// A daemon that met the nodes in this order, and has recorded these of them in each column.
    fn daemon(order: [u32; 3], columns: &[BTreeSet<u32>]) -> (TempDir, History) {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(folder.path(), None).unwrap();
        let number_of = |node: u32| (1..).zip(order).find(|(_, known)| *known == node).unwrap().0;
        // Two parts share the time of a group.
        let mut parts = [0, 1].map(|_| Sum::new(STEP_MS, end(0), end(columns.len())));
        for (place, nodes) in columns.iter().enumerate().filter(|(_, nodes)| !nodes.is_empty()) {
            parts[place % 2].add(&column(place, nodes, number_of));
        }
        let until = |node: u32| columns.iter().rposition(|nodes| nodes.contains(&node)).map_or(0, end);
        let recorded: Vec<_> = order.iter().map(|&node| (number_of(node), member(node), until(node))).collect();
        for part in parts {
            history.store().add(Counted::Writes, STEP_MS, &part.finish(), &recorded).unwrap();
        }
        (folder, history)
    }

    /// The nodes that are complete in each column. Panics if one was counted twice, or not at all.
    fn read(history: &History, columns: usize) -> Vec<BTreeSet<u32>> {
        let wanted = Wanted { from_unix_ms: Some(START), ..Wanted::all(Counted::Writes, end(1000)) };
        let table = history.store().answer(&wanted, Rows::All, &mut ()).unwrap().table;
        let ids: HashMap<u32, u32> = history
            .store()
            .inventory()
            .unwrap()
            .nodes
            .0
            .iter()
            .map(|node| (node.number, node.node_id.as_ref().unwrap()[1..].parse().unwrap()))
            .collect();
        let nodes = |place: usize| {
            let Ok(column) = table.ends.binary_search(&end(place)) else { return BTreeSet::new() };
            let nodes: BTreeSet<_> = table.nodes[column].iter().map(|number| ids[number]).collect();
            let sum: u64 = (0..table.rows.len()).map(|row| table.counts(row)[column]).sum();
            assert_eq!(sum, nodes.iter().map(|node| 10_u64.pow(*node)).sum::<u64>(), "column {place}: {nodes:?}");
            nodes
        };
        (0..columns).map(nodes).collect()
    }

    /// Copies as daemons do it. Returns how many columns were taken.
    fn copy(from: &History, to: &History, members: &[u32]) -> usize {
        let json = serde_json::to_vec(&from.store().inventory().unwrap()).unwrap();
        let missed =
            to.store().inventory().unwrap().differences(&serde_json::from_slice(&json).unwrap(), &HashSet::new());
        let take = |(group, _)| {
            let json = serde_json::to_vec(&from.store().copy(group).unwrap()).unwrap();
            let nodes = members.iter().map(|node| member(*node)).collect();
            let members = Members { nodes, clock: Clock::read(end(1000), Duration::ZERO), tell_metrics: false };
            to.store().take_over(group, serde_json::from_slice(&json).unwrap(), &members).unwrap().columns
        };
        missed.into_iter().map(take).sum()
    }

    fn columns() -> impl Strategy<Value = Vec<(BTreeSet<u32>, BTreeSet<u32>)>> {
        let nodes = || prop::collection::btree_set(1..4_u32, 0..4);
        prop::collection::vec((nodes(), nodes()), 1..130)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(60))]

        #[test]
        fn nothing_counts_twice_and_nothing_gets_lost(columns in columns(), members in prop::sample::subsequence(vec![1, 2, 3], 0..4)) {
            let (before, theirs): (Vec<_>, Vec<_>) = columns.into_iter().unzip();
            let ((_own, own), (_theirs, their_history)) = (daemon([1, 2, 3], &before), daemon([3, 1, 2], &theirs));
            copy(&their_history, &own, &members);
            prop_assert_eq!(copy(&their_history, &own, &members), 0);
            let copied = read(&own, before.len());
            for (before, copied) in before.iter().zip(&copied) {
                prop_assert!(before.len() <= copied.len());
            }
            // Then the nodes are asked for what is not recorded yet.
            let recorded = own.store().recorded(Counted::Writes).unwrap();
            for node in members.iter().map(|node| member(*node)) {
                let (number, until) = (recorded.clone().number(&node), recorded.until(&node).unwrap());
                let id: u32 = node.id().unwrap()[1..].parse().unwrap();
                for place in (0..before.len()).filter(|place| end(*place) > until) {
                    let table = column(place, &BTreeSet::from([id]), |_| number);
                    own.store().add(Counted::Writes, STEP_MS, &table, &[(number, Arc::clone(&node), end(place))]).unwrap();
                }
            }
            read(&own, before.len());
        }
    }

    #[test]
    fn a_new_disk_gets_everything_also_of_nodes_that_have_left() {
        let (columns, newest) =
            (vec![BTreeSet::from([1, 2, 3]); 100], [vec![BTreeSet::new(); 99], vec![BTreeSet::from([2, 3])]].concat());
        let ((_own, own), (_theirs, theirs)) = (daemon([3, 2, 1], &newest), daemon([1, 2, 3], &columns));
        assert_eq!(copy(&theirs, &own, &[2, 3]), 100);
        assert_eq!(read(&own, 100), columns);
    }

    #[test]
    fn copies_in_any_order_give_the_columns_with_most_nodes() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut any = || (0..70).map(|_| (1..4).filter(|_| random.bool()).collect()).collect::<Vec<BTreeSet<u32>>>();
        let all = [any(), any(), any()];
        let merged = [[0, 1, 2], [1, 2, 0], [2, 1, 0]].map(|order| {
            let [own, others @ ..] = order.map(|place| daemon([3, 1, 2], &all[place]));
            for (_, other) in others.iter().chain(&others) {
                copy(other, &own.1, &[]);
            }
            read(&own.1, 70)
        });
        assert!(merged.iter().all(|columns| *columns == merged[0]));
        for (place, nodes) in merged[0].iter().enumerate() {
            assert_eq!(Some(nodes.len()), all.iter().map(|columns| columns[place].len()).max());
        }
    }

    #[test]
    fn of_two_copies_with_all_nodes_the_one_that_lacks_a_part_of_its_time_loses() {
        let all = [BTreeSet::from([1, 2, 3])];
        let ((_own, own), (_theirs, theirs)) = (daemon([1, 2, 3], &all), daemon([1, 2, 3], &[BTreeSet::new()]));
        let row = RowMeta { bucket_id: "route:0".to_owned(), ..RowMeta::default() };
        theirs.store().add(Counted::Writes, STEP_MS, &Table::column(end(0), vec![1, 2, 3], [(row, 7)]), &[]).unwrap();
        assert_eq!([copy(&theirs, &own, &[]), copy(&own, &theirs, &[])], [0, 1]);
        assert_eq!(read(&theirs, 1), all);
    }

    #[test]
    fn nothing_is_copied_from_before_the_retention_or_over_columns_of_another_width() {
        let all = vec![BTreeSet::from([1, 2, 3]); 40];
        let ((_own, own), (_theirs, theirs)) = (daemon([1, 2, 3], &[BTreeSet::new()]), daemon([1, 2, 3], &all));
        let wide = Table { ends: vec![end(39)], ..column(0, &all[0], |node| node) };
        own.store().add(Counted::Writes, 10 * STEP_MS, &wide, &[]).unwrap();
        own.store().apply_keep(Duration::from_mins(25), 1, end(39)).unwrap();
        assert_eq!(copy(&theirs, &own, &[]), (14..30).len());
    }

    #[test]
    fn events_are_copied_once() {
        let ((_own, own), (_theirs, theirs)) = (daemon([1, 2, 3], &[]), daemon([1, 2, 3], &[]));
        let event = |minute, what| Event { unix_ms: START + minute * STEP_MS, node: "n1".to_owned(), what };
        let [joined, left, restarted] = [NodeEventKind::Joined, NodeEventKind::Left, NodeEventKind::Restarted];
        let leaders = [Leader { raft_group_id: 1, term: 7, node: "n1".to_owned() }];
        // The other daemon was there when the node left. This one noticed it later.
        theirs.store().add_facts(&[event(1, left), event(20, joined), event(30, restarted)], &leaders).unwrap();
        own.store().add_facts(&[event(9, left), event(21, joined), event(30, restarted)], &[]).unwrap();
        for _ in 0..2 {
            let inventory = theirs.store().inventory().unwrap();
            own.store().copy_facts(&inventory).unwrap();
            let known = own.store().inventory().unwrap();
            let told = own.store().events(0..=i64::MAX).unwrap();
            assert_eq!(told, [event(1, left), event(20, joined), event(30, restarted)]);
            assert_eq!(known.events.len(), 5);
            assert_eq!(known.leaders, leaders);
        }
    }
}
