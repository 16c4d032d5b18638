//! Who led each Raft group in each term.
//!
//! A term has one leader, but a cluster that is set up again at the same addresses counts its terms from 1 again. No term outlasts
//! a restart of its leader. So a restart retires what is known of that node: it becomes an event `led:GROUP:TERM`, which holds only
//! for the time before it. The event is also the tombstone that keeps other daemons from bringing the old leader back, so
//! it stays beyond the retention, like the leaders themselves.

use std::collections::{BTreeMap, HashSet};

use rusqlite::{OptionalExtension, params};
use serde::{Deserialize, Serialize};

use super::file::{HistoryError, Store, Writer};
use crate::matrix::Table;

/// Who led a Raft group in a term.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Leader {
    pub(crate) raft_group_id: u64,
    #[serde(rename = "leader_term")]
    pub(crate) term: u64,
    /// The id of the node.
    pub(crate) node: String,
}

/// A leader, and when its term was over at the latest. Unix milliseconds.
pub(super) type Retired = (Leader, i64);

impl Store {
    /// Who leads this Raft group in this term, as far as no restart has ended that.
    pub(crate) fn leader(&self, raft_group_id: u64, term: u64) -> Result<Option<Leader>, HistoryError> {
        let mut select =
            self.db.prepare_cached("SELECT node FROM leader WHERE raft_group_id = ?1 AND leader_term = ?2")?;
        let node = select.query_row([raft_group_id.cast_signed(), term.cast_signed()], |row| row.get(0)).optional()?;
        Ok(node.map(|node| Leader { raft_group_id, term, node }))
    }

    /// All that are not retired.
    pub(super) fn leaders(&self) -> Result<Vec<Leader>, HistoryError> {
        let mut select = self.db.prepare_cached("SELECT raft_group_id, leader_term, node FROM leader")?;
        let leaders = select.query_map([], |row| {
            let (group, term): (i64, i64) = (row.get(0)?, row.get(1)?);
            Ok(Leader { raft_group_id: group.cast_unsigned(), term: term.cast_unsigned(), node: row.get(2)? })
        })?;
        Ok(leaders.collect::<Result<_, _>>()?)
    }

    /// Those that were retired after this time, the oldest first.
    pub(super) fn retired_after(&self, unix_ms: i64) -> Result<Vec<Retired>, HistoryError> {
        let select =
            "SELECT unix_ms, node, event FROM event WHERE unix_ms > ?1 AND event GLOB 'led:*' ORDER BY unix_ms, node";
        let mut select = self.db.prepare_cached(select)?;
        let events = select.query_map([unix_ms], |row| Ok((row.get(0)?, row.get(1)?, row.get(2)?)))?;
        let retired = |(until, node, event): (i64, String, String)| {
            let (group, term) = event.strip_prefix("led:")?.split_once(':')?;
            Some((Leader { raft_group_id: group.parse().ok()?, term: term.parse().ok()?, node }, until))
        };
        Ok(events.filter_map(|event| event.map(retired).transpose()).collect::<Result<_, _>>()?)
    }

    /// The leaders of the terms in `table`. A term that two clusters have used in this time has none, because one name would be
    /// wrong for a part of it.
    pub(super) fn leaders_in(&self, table: &Table, step_ms: i64) -> Result<Vec<Leader>, HistoryError> {
        let (Some(&first), Some(&last)) = (table.ends.first(), table.ends.last()) else { return Ok(Vec::new()) };
        let retired = self.retired_after(first - step_ms)?;
        // To look at each cell takes time, and matters only after a restart.
        let terms = if retired.first().is_some_and(|(_, until)| *until <= last - step_ms) {
            times_of_terms(table)
        } else {
            table.notes.iter().skip(1).map(|note| ((note.group, note.term), [first, last])).collect()
        };
        let mut leaders = Vec::new();
        for ((group, term), ends) in terms {
            let current = self.leader(group, term)?;
            let at = |end: i64| {
                let is_it = |(leader, until): &&Retired| {
                    (leader.raft_group_id, leader.term) == (group, term) && *until > end - step_ms
                };
                retired.iter().find(is_it).map(|(leader, _)| leader).or(current.as_ref())
            };
            leaders.extend(at(ends[0]).filter(|leader| Some(*leader) == at(ends[1])).cloned());
        }
        Ok(leaders)
    }

    /// The newest term of each Raft group in `table`, if its leader is not known.
    pub(crate) fn unknown_terms(&self, table: &Table) -> Result<BTreeMap<u64, u64>, HistoryError> {
        let mut newest: BTreeMap<u64, u64> = BTreeMap::new();
        for note in table.notes.iter().filter(|note| note.group != 0 && note.term != 0) {
            let term = newest.entry(note.group).or_default();
            *term = note.term.max(*term);
        }
        let mut unknown = BTreeMap::new();
        for (group, term) in newest {
            if self.leader(group, term)?.is_none() {
                unknown.insert(group, term);
            }
        }
        Ok(unknown)
    }

    /// Notes that each of these nodes has forgotten everything before a time.
    pub(crate) fn retire(&mut self, nodes: &[(String, i64)]) -> Result<(), HistoryError> {
        self.change(|writer| nodes.iter().try_for_each(|(node, unix_ms)| writer.retire(node, *unix_ms)))
    }

    /// Adds what another daemon knows.
    pub(super) fn copy_leaders(&mut self, leaders: &[Leader], retired: &[Retired]) -> Result<(), HistoryError> {
        let known: HashSet<Retired> = self.retired_after(i64::MIN)?.into_iter().collect();
        // If the other daemon has a tombstone and the leader, that node has led the same term again.
        let is_unknown_there = |(leader, _): &&Retired| retired.iter().all(|(theirs, _)| theirs != leader);
        let tombstones: HashSet<&Leader> = known.iter().filter(is_unknown_there).map(|(leader, _)| leader).collect();
        self.change(|writer| {
            let mut new = retired.iter().filter(|retired| !known.contains(retired));
            new.try_for_each(|retired| writer.add_retired(retired))?;
            leaders
                .iter()
                .filter(|leader| !tombstones.contains(leader))
                .try_for_each(|leader| writer.add_leader(leader))
        })
    }
}

/// The ends of the first and of the last column in which each group and term has counts.
fn times_of_terms(table: &Table) -> BTreeMap<(u64, u64), [i64; 2]> {
    let mut times = vec![[i64::MAX, i64::MIN]; table.notes.len()];
    for row in table.marks.chunks(table.ends.len()) {
        for (&mark, &end) in row.iter().zip(&table.ends) {
            let [first, last] = &mut times[mark as usize];
            (*first, *last) = (end.min(*first), end.max(*last));
        }
    }
    let mut terms: BTreeMap<_, [i64; 2]> = BTreeMap::new();
    for (note, [first, last]) in table.notes.iter().zip(times).skip(1).filter(|(_, [first, last])| first <= last) {
        let known = terms.entry((note.group, note.term)).or_insert([first, last]);
        *known = [first.min(known[0]), last.max(known[1])];
    }
    terms
}

impl Writer<'_> {
    /// The first leader that was seen in a term stays: a term has only one.
    pub(super) fn add_leader(&self, Leader { raft_group_id, term, node }: &Leader) -> Result<(), HistoryError> {
        let mut insert = self.db.prepare_cached("INSERT OR IGNORE INTO leader VALUES (?1, ?2, ?3)")?;
        insert.execute(params![raft_group_id.cast_signed(), term.cast_signed(), node])?;
        Ok(())
    }

    pub(super) fn retire(&self, node: &str, unix_ms: i64) -> Result<(), HistoryError> {
        let events = "INSERT INTO event (unix_ms, node, event)
                      SELECT ?2, node, printf('led:%llu:%llu', raft_group_id, leader_term) FROM leader WHERE node = ?1";
        self.db.execute(events, params![node, unix_ms])?;
        self.db.execute("DELETE FROM leader WHERE node = ?1", [node])?;
        Ok(())
    }

    fn add_retired(&self, (Leader { raft_group_id, term, node }, unix_ms): &Retired) -> Result<(), HistoryError> {
        let event = format!("led:{raft_group_id}:{term}");
        self.db
            .execute("INSERT INTO event (unix_ms, node, event) VALUES (?1, ?2, ?3)", params![unix_ms, node, event])?;
        let delete = "DELETE FROM leader WHERE raft_group_id = ?1 AND leader_term = ?2 AND node = ?3";
        self.db.execute(delete, params![raft_group_id.cast_signed(), term.cast_signed(), node])?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::{Counted, History, Rows, Wanted},
        matrix::{Note, RowMeta},
    };

    const MINUTE: i64 = 60_000;

    #[test]
    fn a_cluster_that_is_set_up_again_does_not_get_the_leaders_of_the_old_one() {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(folder.path(), None).unwrap();
        let mut store = history.store();
        for (minute, term) in [(1, 2), (2, 3), (11, 2), (12, 2)] {
            let row = RowMeta { bucket_id: "route:1".to_owned(), ..RowMeta::default() };
            let notes = vec![Note::default(), Note { term, group: 1, conflict: false }];
            let column = Table { marks: vec![1], notes, ..Table::column(minute * MINUTE, vec![1], [(row, 5)]) };
            store.add(Counted::Writes, MINUTE, &column, &[]).unwrap();
        }
        let leader = |term, node: &str| Leader { raft_group_id: 1, term, node: node.to_owned() };
        let old = [leader(2, "n1"), leader(3, "n1")];
        store.add_facts(&[], &old).unwrap();
        store.retire(&[("n1".to_owned(), 10 * MINUTE)]).unwrap();
        // Another daemon has missed the restart.
        store.copy_leaders(&old, &[]).unwrap();
        store.add_facts(&[], &[leader(2, "n2")]).unwrap();
        let mut named = |from: i64, to: i64| {
            let (from_unix_ms, to_unix_ms) = (Some(from * MINUTE), Some(to * MINUTE));
            let wanted = Wanted { from_unix_ms, to_unix_ms, ..Wanted::all(Counted::Writes, 20 * MINUTE) };
            store.answer(&wanted, Rows::All, &mut ()).unwrap().leaders
        };
        assert_eq!(named(0, 5), old);
        assert_eq!(named(5, 15), [leader(2, "n2")]);
        assert_eq!(named(0, 15), [leader(3, "n1")]);
    }
}
