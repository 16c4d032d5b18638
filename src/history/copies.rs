//! Copies what another daemon has recorded and this one has missed, because its disk is new, or because it was away and nodes have
//! forgotten their windows since then.
//!
//! A copied column replaces the own one. Two columns are never added up, because both can have the same windows.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    slice,
    sync::Arc,
};

use rusqlite::params;
use serde::{Deserialize, Serialize};

use super::{
    TIMES,
    codec::{self, Packed, Run, Unreadable},
    file::{Counted, HistoryError, Store, Stored, Writer},
    nodes::{Event, Leader, Recorded, RecordedNode},
    notes::Notes,
    upkeep::Group,
};
use crate::{
    matrix::{RowMeta, Table},
    node_metrics::MAX_PAUSE,
    nodes::{Clock, Node},
};

/// What a daemon has recorded, without the counts.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Inventory {
    nodes: Recorded,
    leaders: Vec<Leader>,
    events: Vec<Event>,
    notes: Notes,
    groups: Vec<(Group, Vec<Run>)>,
}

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
}

impl Members {
    fn find(&self, known: &RecordedNode) -> Option<&Arc<Node>> {
        let is_it =
            |node: &&Arc<Node>| node.id().map_or_else(|| node.is_at(&known.address), |id| Some(id) == known.node_id);
        self.nodes.iter().find(is_it)
    }
}

impl Inventory {
    /// The groups with columns for which `theirs` has more nodes, the newest first. Those that began before `oldest` are left out.
    /// Whether such a column can be taken over, only [`Store::take_over`] knows.
    pub(crate) fn missed(&self, theirs: &Self, oldest: i64) -> Vec<Group> {
        let own: BTreeMap<Group, &[Run]> = self.groups.iter().map(|(group, runs)| (*group, &runs[..])).collect();
        let (own_ids, their_ids) = (self.ids(), theirs.ids());
        let mut newest: HashMap<Counted, i64> = HashMap::new();
        for (group, runs) in &self.groups {
            let newest = newest.entry(group.counted).or_default();
            *newest = codec::ends(runs, group.step_ms).fold(*newest, i64::max);
        }
        let is_missed = |(group, runs): &&(Group, Vec<Run>)| {
            // Old columns become wider, but not on both daemons at the same moment.
            let is_apart = |other: &Group| {
                let is_same_time = other.from_ms < group.end_ms() && group.from_ms < other.end_ms();
                other.counted == group.counted && other.step_ms != group.step_ms && is_same_time
            };
            let known = own.get(group).copied().unwrap_or_default();
            let is_possible = group.is_possible() && runs.iter().all(|(first, ..)| TIMES.contains(first));
            if !is_possible || group.from_ms < oldest || lengths(known).eq(lengths(runs)) || own.keys().any(is_apart) {
                return false;
            }
            // The newest columns are about to be recorded here, too.
            let latest = newest.get(&group.counted).map_or(i64::MAX, |newest| newest - 2 * group.step_ms);
            let known = complete(known, *group, &own_ids);
            let mut theirs = complete(runs, *group, &their_ids).into_iter();
            theirs.any(|(end, nodes)| end <= latest && is_better(known.get(&end), &nodes))
        };
        let mut missed: Vec<_> = theirs.groups.iter().filter(is_missed).map(|(group, _)| *group).collect();
        missed.sort_by_key(|group| Reverse(group.from_ms));
        missed
    }

    fn ids(&self) -> HashMap<u32, &str> {
        self.nodes.0.iter().filter_map(|node| Some((node.number, node.node_id.as_deref()?))).collect()
    }
}

/// Where the number of nodes changes. If that is the same on both sides, no column has more.
fn lengths(runs: &[Run]) -> impl Iterator<Item = (i64, usize, usize)> {
    runs.iter().map(|(first, count, nodes)| (*first, *count, nodes.len()))
}

/// The nodes that are complete in each column of a group.
fn complete<'a>(runs: &[Run], group: Group, ids: &HashMap<u32, &'a str>) -> BTreeMap<i64, BTreeSet<&'a str>> {
    let mut columns: BTreeMap<i64, BTreeSet<&str>> = BTreeMap::new();
    for run in runs {
        for end in codec::ends(slice::from_ref(run), group.step_ms).take_while(|end| *end <= group.end_ms()) {
            columns.entry(end).or_default().extend(run.2.iter().filter_map(|node| ids.get(node)));
        }
    }
    columns
}

/// Whether a column with the counts of the nodes `theirs` is better than the `own` one, if there is one. It must have all its nodes:
/// perhaps nobody else has their counts.
fn is_better<N: Ord>(own: Option<&BTreeSet<N>>, theirs: &BTreeSet<N>) -> bool {
    own.is_none_or(|own| own.len() < theirs.len() && own.is_subset(theirs))
}

impl Store {
    /// What is recorded.
    pub(crate) fn inventory(&self) -> Result<Inventory, HistoryError> {
        let select = "SELECT series, first_ms, step_ms, columns FROM part ORDER BY series, first_ms, id";
        let (mut select, mut groups) = (self.db.prepare_cached(select)?, BTreeMap::<Group, Vec<Run>>::new());
        let mut parts = select.query([])?;
        while let Some(part) = parts.next()? {
            let (series, first_ms, step_ms, runs): (String, i64, i64, String) =
                (part.get(0)?, part.get(1)?, part.get(2)?, part.get(3)?);
            let Some(counted) = Counted::parse(&series) else { continue };
            let runs: Vec<Run> = serde_json::from_str(&runs).map_err(Unreadable::from)?;
            groups.entry(Group::of(counted, first_ms, step_ms)).or_default().extend(runs);
        }
        let leaders = self
            .db
            .prepare("SELECT raft_group_id, leader_term, node FROM leader")?
            .query_map([], |row| {
                let (group, term): (i64, i64) = (row.get(0)?, row.get(1)?);
                Ok(Leader { raft_group_id: group.cast_unsigned(), term: term.cast_unsigned(), node: row.get(2)? })
            })?
            .collect::<Result<_, _>>()?;
        Ok(Inventory {
            nodes: self.recorded(Counted::Writes)?,
            leaders,
            events: self.events(0..=i64::MAX)?,
            notes: Notes { notes: self.notes(&TIMES)?, deleted: self.deleted_notes()?, may_write: false },
            groups: groups.into_iter().collect(),
        })
    }

    /// The counts of a group, for another daemon. `None` if there are none.
    pub(crate) fn copy(&mut self, group: Group) -> Result<Option<Copied>, HistoryError> {
        let parts = self.parts_of_group(group)?;
        if parts.is_empty() {
            return Ok(None);
        }
        let table = Writer { db: &self.db, ranges: &mut self.ranges }.sum(group, &parts)?;
        // The other daemon has other ids for its ranges.
        let places: Vec<u32> = (0..).take(table.rows.len()).collect();
        let packed = Packed::new(&table, group.step_ms, &places)?;
        Ok(Some(Copied { nodes: self.recorded(group.counted)?, rows: table.rows, packed }))
    }

    fn parts_of_group(&self, group: Group) -> Result<Vec<Stored>, HistoryError> {
        let mut parts = self.parts(group.counted, group.from_ms.saturating_add(1), group.end_ms().saturating_add(1))?;
        parts.retain(|part| part.step_ms == group.step_ms);
        Ok(parts)
    }

    /// Replaces columns of a group by those that have the counts of more nodes. Returns how many.
    pub(crate) fn take_over(&mut self, group: Group, copied: Copied, members: &Members) -> Result<usize, HistoryError> {
        let Copied { nodes, rows, packed } = copied;
        let mut theirs = Table::default();
        // This says nothing about the own file.
        let unpacked = packed.unpack(group.step_ms, packed.checksum(), &mut theirs, None);
        unpacked.map_err(|error| HistoryError::Copied(error.to_string()))?;
        if theirs.rows.len() != rows.len() {
            return Err(HistoryError::Copied(Unreadable::Length.to_string()));
        }
        theirs.rows = rows;
        let newest = self.newest(group.counted)?.filter(|_| group.counted == Counted::Commands);
        let (own, recorded) = (self.parts_of_group(group)?, self.recorded(group.counted)?);
        let taken = self.change(|writer| {
            let (known, both) = (writer.sum(group, &own)?, Both::of(writer, &recorded, &nodes, members)?);
            let complete = |nodes: &[u32]| nodes.iter().copied().collect::<BTreeSet<_>>();
            let known_nodes: BTreeMap<_, _> =
                known.ends.iter().zip(&known.nodes).map(|(end, nodes)| (*end, complete(nodes))).collect();
            let totals =
                |table: &Table| table.ends.iter().copied().zip(table.column_totals()).collect::<BTreeMap<_, _>>();
            let (own_totals, their_totals) = (totals(&known), totals(&theirs));
            let their_nodes: Vec<_> = theirs.nodes.iter().map(|nodes| both.own_numbers(nodes)).collect();
            let mut taken = BTreeSet::new();
            for (&end, numbers) in theirs.ends.iter().zip(&their_nodes) {
                let (Some(numbers), own) = (numbers, known_nodes.get(&end)) else { continue };
                // If a node does not tell its requests by command for a while, they are spread over that time later.
                let columns = if own.is_some() { MAX_PAUSE } else { 0 };
                let may_come = newest.is_some_and(|newest| newest - columns * group.step_ms < end);
                let is_settled = !may_come && both.is_settled(end.saturating_add(group.step_ms));
                // A wide column can lack a part of its time, and one of an earlier version does not name its nodes.
                if is_settled && is_better(own, numbers) && their_totals.get(&end) >= own_totals.get(&end) {
                    taken.insert(end);
                }
            }
            if taken.is_empty() {
                return Ok(0);
            }
            theirs.nodes = their_nodes.into_iter().map(|nodes| nodes.into_iter().flatten().collect()).collect();
            let mut sum = group.columns();
            for (table, is_copied) in [(&known, false), (&theirs, true)] {
                let runs = table.ends.chunk_by(|a, b| taken.contains(a) == taken.contains(b));
                for run in runs.filter(|run| taken.contains(&run[0]) == is_copied) {
                    sum.add(&table.only(run[0]..run[run.len() - 1] + 1));
                }
            }
            writer.replace(group, &own, sum.finish())?;
            // If they come back, they are asked only for what is not in the copy.
            both.away.into_iter().try_for_each(|(node, until)| writer.set_until(group.counted, node, until))?;
            Ok(taken.len())
        })?;
        self.has_unused_ranges |= taken > 0;
        Ok(taken)
    }

    /// Adds who led, joined, left and restarted. Without notes of its own, this daemon also takes the notes, with their numbers.
    pub(crate) fn copy_facts(&mut self, theirs: &Inventory, oldest: i64) -> Result<(), HistoryError> {
        let known: HashSet<Event> = self.events(0..=i64::MAX)?.into_iter().collect();
        let is_new = |event: &&Event| event.unix_ms >= oldest && !known.contains(event);
        let new: Vec<_> = theirs.events.iter().filter(is_new).cloned().collect();
        self.add_facts(&new, &theirs.leaders)?;
        if self.notes(&TIMES)?.is_empty() {
            self.copy_notes(&theirs.notes)?;
        }
        // Each daemon notes at its own time that a node has joined or left. The first one is right.
        self.db.execute(
            "DELETE FROM event WHERE rowid IN (SELECT id FROM (
                SELECT rowid AS id, event, lag(event) OVER (PARTITION BY node ORDER BY unix_ms, rowid) AS before
                FROM event WHERE event IN ('joined', 'left')
             ) WHERE event = before)",
            [],
        )?;
        Ok(())
    }
}

/// What two daemons know of the same nodes.
struct Both {
    /// The own number of each node, by that of the other daemon.
    numbers: HashMap<u32, u32>,
    /// Up to where each one is recorded there and here. By the cluster's clock, Unix milliseconds.
    recorded: Vec<(i64, i64)>,
    /// Nodes that have left, or that this daemon has not reached: it relies on the other one, which has recorded them up to this time.
    away: Vec<(u32, i64)>,
}

impl Both {
    fn of(writer: &Writer<'_>, own: &Recorded, theirs: &Recorded, members: &Members) -> Result<Self, HistoryError> {
        let mut both = Self { numbers: HashMap::new(), recorded: Vec::new(), away: Vec::new() };
        for node in theirs.0.iter().filter(|node| node.node_id.is_some()) {
            let member = members.find(node);
            let (number, own) = match own.0.iter().find(|own| own.node_id == node.node_id) {
                Some(own) => (own.number, own.until_ms),
                None => (writer.add_node(node, member.is_some())?, None),
            };
            both.numbers.insert(node.number, number);
            let Some(theirs) = node.until_ms else { continue };
            let mut own = own.unwrap_or_default();
            if own < theirs && (own == 0 || member.is_none_or(|node| node.is_failing())) {
                own = theirs;
                both.away.push((number, theirs));
            }
            let ahead_ms = member.map_or(0, |node| node.ahead_ms(members.clock));
            both.recorded.push((theirs.saturating_sub(ahead_ms), own.saturating_sub(ahead_ms)));
        }
        Ok(both)
    }

    /// Whether this daemon will not record anything that the other one has from before `end`. It would count twice.
    fn is_settled(&self, end: i64) -> bool {
        self.recorded.iter().all(|&(theirs, own)| own >= theirs.min(end))
    }

    /// `None` if one of these nodes has no id. Then nobody knows which one it is.
    fn own_numbers(&self, theirs: &[u32]) -> Option<BTreeSet<u32>> {
        theirs.iter().map(|node| self.numbers.get(node).copied()).collect()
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
        history::{History, NodeEventKind, Rows, Wanted, tests::member},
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
        let missed = to.store().inventory().unwrap().missed(&serde_json::from_slice(&json).unwrap(), START);
        let take = |group| {
            let json = serde_json::to_vec(&from.store().copy(group).unwrap()).unwrap();
            let nodes = members.iter().map(|node| member(*node)).collect();
            let members = Members { nodes, clock: Clock::read(end(1000), Duration::ZERO) };
            to.store().take_over(group, serde_json::from_slice(&json).unwrap(), &members).unwrap()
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
                prop_assert!(before.is_subset(copied));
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
    fn a_column_that_lacks_a_part_of_its_time_is_not_taken() {
        let ((_own, own), (_theirs, theirs)) =
            (daemon([1, 2, 3], &[BTreeSet::from([1, 3])]), daemon([1, 2, 3], &[BTreeSet::new()]));
        let row = RowMeta { bucket_id: "route:0".to_owned(), ..RowMeta::default() };
        let column = Table::column(end(0), vec![1, 2, 3], [(row, 7)]);
        theirs.store().add(Counted::Writes, STEP_MS, &column, &[]).unwrap();
        assert_eq!(copy(&theirs, &own, &[]), 0);
        assert_eq!(read(&own, 1), [BTreeSet::from([1, 3])]);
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
            own.store().copy_facts(&inventory, START).unwrap();
            let known = own.store().inventory().unwrap();
            assert_eq!(known.events, [event(1, left), event(20, joined), event(30, restarted)]);
            assert_eq!(known.leaders, leaders);
        }
    }
}
