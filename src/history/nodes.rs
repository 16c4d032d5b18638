//! Which nodes' windows are stored, and up to where.
//!
//! Nodes end their windows one after the other, so one time for each node and series is enough. A node that was away is
//! asked for everything after this time. So nothing is missing, and nothing is counted twice.

use std::{collections::HashMap, ops::RangeInclusive, sync::Arc};

use rusqlite::params;
use serde::{Deserialize, Serialize};

use super::{
    file::{Counted, HistoryError, Store, Writer},
    leaders::Leader,
};
use crate::{nodes::Node, words::words};

words! {
    /// What happened to a node.
    pub(crate) enum NodeEventKind {
        /// It became a member of the cluster.
        Joined = "joined",
        /// It is no longer a member.
        Left = "left",
        /// It forgot its windows.
        Restarted = "restarted",
    }
}

/// Something that happened to a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Event {
    pub(crate) unix_ms: i64,
    /// Its id.
    pub(crate) node: String,
    #[serde(rename = "event")]
    pub(crate) what: NodeEventKind,
}

/// So long after its start, a daemon knows all nodes. Milliseconds.
const BEGINNING_MS: i64 = 600_000;

/// What is stored of each node, for one series.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Recorded(pub(super) Vec<RecordedNode>);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct RecordedNode {
    /// Its number in the file.
    pub(super) number: u32,
    pub(super) node_id: Option<String>,
    pub(super) address: String,
    /// The end of its last stored window, by its own clock. Unix milliseconds.
    pub(super) until_ms: Option<i64>,
}

impl Recorded {
    /// The id of each node that has one, by its number.
    pub(super) fn ids(&self) -> HashMap<u32, &str> {
        self.0.iter().filter_map(|node| Some((node.number, node.node_id.as_deref()?))).collect()
    }

    /// The id that `node` had when it was recorded.
    pub(crate) fn id(&self, node: &Node) -> Option<String> {
        self.find(node)?.node_id.clone()
    }

    /// The end of the last stored window of `node` by its own clock, Unix milliseconds. `None` if nothing is stored.
    pub(crate) fn until(&self, node: &Node) -> Option<i64> {
        self.find(node)?.until_ms
    }

    /// Whether `node` may be one of the stored nodes under a new address. Only its id can tell, and it has not told it yet.
    /// Until then, nothing of it may be added: it would count twice.
    pub(crate) fn may_have(&self, node: &Node) -> bool {
        !has_told_id(node) && self.find(node).is_none() && self.0.iter().any(|known| known.node_id.is_some())
    }

    /// Whether a node that is not in the file has the last stored window of another one, while an id is missing that would tell
    /// them apart. `has_window` says whether it may have a window with this end. The nodes in `compared` are known to be others.
    pub(crate) fn may_have_windows(
        &self,
        node: &Node,
        has_window: impl Fn(i64) -> bool,
        compared: &[Arc<Node>],
    ) -> bool {
        if self.find(node).is_some() {
            return false;
        }
        let has_id = node.id().is_some();
        let is_compared =
            |number| compared.iter().filter_map(|other| self.find(other)).any(|known| known.number == number);
        let mut unclear = self.0.iter().filter(|known| !has_id || known.node_id.is_none());
        unclear.any(|known| known.until_ms.is_some_and(&has_window) && !is_compared(known.number))
    }

    /// The number of a node. A node that is not in the file gets the next free number.
    pub(crate) fn number(&mut self, node: &Node) -> u32 {
        if let Some(known) = self.find(node) {
            return known.number;
        }
        let number = self.0.iter().map(|known| known.number + 1).max().unwrap_or(1);
        self.0.push(RecordedNode { number, node_id: node.id(), address: node.name.clone(), until_ms: None });
        number
    }

    /// The numbers of these nodes, ascending.
    pub(crate) fn numbers<'a>(&mut self, nodes: impl IntoIterator<Item = &'a Arc<Node>>) -> Vec<u32> {
        let mut numbers: Vec<_> = nodes.into_iter().map(|node| self.number(node)).collect();
        numbers.sort_unstable();
        numbers
    }

    /// Looks for the id first. If the id of one side is not known, the address must be the same, or be that of
    /// another entry for the node.
    fn find(&self, node: &Node) -> Option<&RecordedNode> {
        let node_id = node.id();
        let has_id = |known: &&RecordedNode| node_id.is_some() && known.node_id == node_id;
        let unclear = || self.0.iter().rev().filter(|known| node_id.is_none() || known.node_id.is_none());
        let found = self.0.iter().find(has_id).or_else(|| unclear().find(|known| node.is_at(&known.address)));
        found.or_else(|| unclear().find(|known| node.is_also(&known.address)))
    }
}

/// The nodes in the file, and when each was a member of the cluster.
#[derive(Debug, Default)]
pub(crate) struct Roster {
    recorded: Recorded,
    /// The numbers of those that are no members any more.
    former: Vec<u32>,
    /// When nodes joined and left, the oldest first.
    changes: Vec<Event>,
}

impl Roster {
    /// The number and the name of each node: its id, or its address if it has none.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = (u32, &str)> {
        self.recorded.0.iter().map(|node| (node.number, node.node_id.as_deref().unwrap_or(&node.address)))
    }

    /// `None` if nothing was ever stored of `node`.
    pub(crate) fn number_of(&self, node: &Node) -> Option<u32> {
        Some(self.recorded.find(node)?.number)
    }

    /// Tells for any time, Unix milliseconds, whether the node with this number was a member then. `None` if it has no id: then
    /// nobody has noted when it joined or left.
    pub(crate) fn membership(&self, number: u32) -> Option<impl Fn(i64) -> bool> {
        let id = self.recorded.0.iter().find(|node| node.number == number)?.node_id.as_ref()?;
        let changes: Vec<_> = self.changes.iter().filter(|event| event.node == *id).collect();
        let at_first =
            changes.first().map_or(!self.former.contains(&number), |first| first.what == NodeEventKind::Left);
        Some(move |at| {
            changes
                .iter()
                .rfind(|event| event.unix_ms <= at)
                .map_or(at_first, |last| last.what == NodeEventKind::Joined)
        })
    }
}

/// Whether `node` has answered the question for its id, also if it told none.
fn has_told_id(node: &Node) -> bool {
    node.id().is_some() || node.state.get().identity.is_settled()
}

impl Store {
    /// What happened in this time range, the oldest first. Each daemon notes at its own time that a node has joined or left. The
    /// first one is right.
    pub(super) fn events(&self, times: RangeInclusive<i64>) -> Result<Vec<Event>, HistoryError> {
        let (mut events, mut last) = (self.all_events()?, HashMap::new());
        events.retain(|Event { unix_ms, node, what }| {
            let is_new = *what == NodeEventKind::Restarted || last.insert(node.clone(), *what) != Some(*what);
            is_new && times.contains(unix_ms)
        });
        Ok(events)
    }

    /// What any daemon has noted within the retention, the oldest first.
    pub(super) fn all_events(&self) -> Result<Vec<Event>, HistoryError> {
        let mut select = self.db.prepare_cached(
            "SELECT unix_ms, node, event FROM event WHERE unix_ms >= ?1 AND event IN ('joined', 'left', 'restarted')
             ORDER BY unix_ms, rowid",
        )?;
        let events = select.query_map([self.kept_from_ms()], |row| {
            let word: String = row.get(2)?;
            let what = NodeEventKind::parse(&word);
            Ok(what.map(|what| Event {
                unix_ms: row.get(0).unwrap_or_default(),
                node: row.get(1).unwrap_or_default(),
                what,
            }))
        })?;
        Ok(events.filter_map(Result::transpose).collect::<Result<_, _>>()?)
    }

    /// Who was a member when. `recorded` has the nodes.
    pub(super) fn roster(&self, recorded: Recorded) -> Result<Roster, HistoryError> {
        let mut former = self.db.prepare_cached("SELECT id FROM node WHERE NOT is_member")?;
        let former = former.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;
        let mut select = self.db.prepare_cached(
            "SELECT unix_ms, node, event = 'left' FROM event WHERE event IN ('joined', 'left') ORDER BY unix_ms, rowid",
        )?;
        let changes = select.query_map([], |row| {
            let what = if row.get(2)? { NodeEventKind::Left } else { NodeEventKind::Joined };
            Ok(Event { unix_ms: row.get(0)?, node: row.get(1)?, what })
        })?;
        Ok(Roster { recorded, former, changes: changes.collect::<Result<_, _>>()? })
    }

    /// What is stored of each node.
    pub(crate) fn recorded(&self, counted: Counted) -> Result<Recorded, HistoryError> {
        let mut select = self.db.prepare_cached(
            // `find` looks from the end: a former node can have had the address of a member.
            "SELECT id, node_id, address, until_ms FROM node LEFT JOIN recorded ON node = id AND series = ?1
             ORDER BY is_member, id",
        )?;
        let nodes = select.query_map([counted.as_str()], |row| {
            Ok(RecordedNode { number: row.get(0)?, node_id: row.get(1)?, address: row.get(2)?, until_ms: row.get(3)? })
        })?;
        Ok(Recorded(nodes.collect::<Result<_, _>>()?))
    }
}

impl Store {
    /// Notes who is a member of the cluster now. Those that joined or left since the last time become events.
    pub(crate) fn set_members(&mut self, members: &[Arc<Node>], now_ms: i64) -> Result<(), HistoryError> {
        self.change(|writer| writer.set_members(members, now_ms))
    }

    /// Stores events and leaders.
    pub(crate) fn add_facts(&mut self, events: &[Event], leaders: &[Leader]) -> Result<(), HistoryError> {
        self.change(|writer| {
            events.iter().try_for_each(|event| writer.add_event(event))?;
            leaders.iter().try_for_each(|leader| writer.add_leader(leader))
        })
    }
}

impl Writer<'_> {
    fn set_members(&self, members: &[Arc<Node>], now_ms: i64) -> Result<(), HistoryError> {
        let mut select =
            self.db.prepare_cached("SELECT node_id, address, is_member FROM node WHERE node_id IS NOT NULL")?;
        let known = select.query_map([], |row| Ok((row.get(0)?, row.get(1)?, row.get(2)?)))?;
        let known: Vec<(String, String, bool)> = known.collect::<Result<_, _>>()?;
        let change = |node: String, what, sql: &str| {
            self.db.execute(sql, [&node])?;
            self.add_event(&Event { unix_ms: now_ms, node, what })
        };
        // A node at an unknown address may be any of them, as long as it has not told its id.
        let is_unclear =
            members.iter().any(|node| !has_told_id(node) && !known.iter().any(|(_, address, _)| node.is_at(address)));
        for (node_id, address, was_member) in &known {
            // While a node does not answer, its id may be unknown.
            let has_id = |node: &Arc<Node>| node.id().as_ref() == Some(node_id);
            let is_member = members.iter().any(|node| has_id(node) || node.is_at(address));
            match (was_member, is_member) {
                (false, true) => {
                    change(node_id.clone(), NodeEventKind::Joined, "UPDATE node SET is_member = 1 WHERE node_id = ?1")?;
                }
                (true, false) if !is_unclear => {
                    change(node_id.clone(), NodeEventKind::Left, "UPDATE node SET is_member = 0 WHERE node_id = ?1")?;
                    self.retire(node_id, now_ms)?;
                }
                _ => {}
            }
        }
        // Nobody joined when the history began. At first, a daemon can know only the node on its host.
        let has_begun = match known.len() {
            0 => false,
            1 => {
                let oldest: Option<i64> = self.db.query_row("SELECT min(first_ms) FROM part", [], |row| row.get(0))?;
                oldest.is_some_and(|oldest| now_ms - oldest > BEGINNING_MS)
            }
            _ => true,
        };
        for node in members.iter().filter(|_| has_begun) {
            if let Some(node_id) = node.id().filter(|id| known.iter().all(|(known, ..)| known != id)) {
                self.db.execute("INSERT INTO node (node_id, address) VALUES (?1, ?2)", params![node_id, node.name])?;
                self.add_event(&Event { unix_ms: now_ms, node: node_id, what: NodeEventKind::Joined })?;
            }
        }
        Ok(())
    }

    fn add_event(&self, Event { unix_ms, node, what }: &Event) -> Result<(), HistoryError> {
        let mut insert = self.db.prepare_cached("INSERT INTO event (unix_ms, node, event) VALUES (?1, ?2, ?3)")?;
        insert.execute(params![unix_ms, node, what.as_str()])?;
        Ok(())
    }

    /// Notes that the windows of `node` are stored up to `until_ms`. `number` is from [`Recorded::number`].
    pub(super) fn set_recorded(
        &self,
        counted: Counted,
        number: u32,
        node: &Node,
        until_ms: i64,
    ) -> Result<(), HistoryError> {
        let mut node_row = self.db.prepare_cached(
            "INSERT INTO node (id, node_id, address) VALUES (?1, ?2, ?3)
             ON CONFLICT (id) DO UPDATE SET node_id = coalesce(excluded.node_id, node_id), address = excluded.address",
        )?;
        node_row.execute(params![number, node.id(), node.name])?;
        self.set_until(counted, number, until_ms)
    }

    /// The same, if only the number of the node is known.
    pub(super) fn set_until(&self, counted: Counted, number: u32, until_ms: i64) -> Result<(), HistoryError> {
        let mut until =
            self.db.prepare_cached("INSERT OR REPLACE INTO recorded (node, series, until_ms) VALUES (?1, ?2, ?3)")?;
        until.execute(params![number, counted.as_str(), until_ms])?;
        Ok(())
    }
}
