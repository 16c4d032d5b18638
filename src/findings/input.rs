//! What [`find`](super::find) needs to know.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::earlier::Earlier;
use crate::{
    config::Limit,
    elastickv::RaftPort,
    matrix::Series,
    merge::{Merged, MergedRow},
    nodes::Routes,
};

/// Everything that is known about the traffic.
#[derive(Clone, Debug, Default)]
pub struct Input<'a> {
    /// The series to look at, each once. Usual rates come from the windows themselves. So give at least 30 windows more
    /// than you want to know about.
    pub series: Vec<Traffic<'a>>,
    /// The recorded hot keys: how often each user key was written. Each row is one key, and its `start` is the key. The
    /// counts are estimates of requests. Rows whose `bucket_id` begins with `other:` have all other keys. `None` if nothing
    /// is recorded.
    pub hot_keys: Option<Traffic<'a>>,
    /// The nodes and what they lead.
    pub cluster: Cluster,
    /// The traffic ends in the past. So it does not tell what still lasts.
    pub is_past: bool,
}

/// The counts of one series, borrowed from a [`Merged`] matrix or from somewhere else.
#[derive(Clone, Copy, Debug)]
pub struct Traffic<'a> {
    /// What was counted.
    pub series: Series,
    /// End of each window, Unix milliseconds, ascending.
    pub column_unix_ms: &'a [i64],
    /// How many nodes have complete data in each window.
    pub column_nodes: &'a [u32],
    /// Length of a window, milliseconds. `None`: the usual distance between two windows.
    pub step_ms: Option<i64>,
    /// The ranges, ordered by key.
    pub rows: &'a [MergedRow],
}

impl<'a> From<&'a Merged> for Traffic<'a> {
    fn from(merged: &'a Merged) -> Self {
        Self {
            series: merged.series,
            column_unix_ms: &merged.column_unix_ms,
            column_nodes: &merged.column_nodes,
            step_ms: merged.step_ms,
            rows: &merged.rows,
        }
    }
}

/// The nodes of the cluster and the Raft groups that they lead.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cluster {
    /// How many nodes there are.
    pub nodes: usize,
    /// The Raft groups, by id.
    pub groups: BTreeMap<u64, Group>,
}

impl Cluster {
    /// A cluster of which only the current leaders are known: the name of the node for each Raft group.
    pub fn with_leaders(nodes: usize, leaders: impl IntoIterator<Item = (u64, String)>) -> Self {
        let group = |node| Group { leader: Some(node), ..Group::default() };
        Self { nodes, groups: leaders.into_iter().map(|(id, node)| (id, group(node))).collect() }
    }
}

/// One Raft group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    /// The node that leads it now.
    pub leader: Option<String>,
    /// The leader of each Raft term, as far as they are known.
    pub leaders: BTreeMap<u64, String>,
    /// Its members, as far as they are known.
    pub members: Vec<Member>,
}

/// A node that belongs to a Raft group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its name, as in [`Group::leader`].
    pub node: String,
    /// The host of its Raft addresses. `None` if it is not known.
    pub host: Option<String>,
}

/// What the daemon knows besides [`Input`].
///
/// Programs that use this crate construct [`Input`] and the structs in it with all their fields. With one more field, they
/// would not compile any more. Therefore everything that was added since is here.
#[derive(Clone, Debug, Default)]
pub(crate) struct Background {
    /// Which Raft group has which keys. If no route is known, the rows tell, as far as they have traffic.
    pub(crate) routes: Arc<Routes>,
    /// Since when the leader of each group is known to lead it without a break, Unix milliseconds. It has no entry for a
    /// group if that is not long enough to rule out an election that is still going on.
    pub(crate) leads_since_unix_ms: BTreeMap<u64, i64>,
    /// The Raft ports of the members, as far as they are known. The first entry for a member counts.
    pub(crate) raft_ports: Vec<RaftPort>,
    /// How often nodes have written the recorded keys, with what they have repeated. `None` if that is not recorded.
    pub(crate) key_writes: Option<Merged>,
    /// The recorded key patterns.
    pub(crate) patterns: Option<Merged>,
    pub(crate) earlier: Earlier,
    /// `findings.ignore` and `findings.limits`.
    pub(crate) ignored: Vec<String>,
    pub(crate) limits: Vec<Limit>,
    /// Findings about keys say only in which range the keys are. For callers who may not see keys, a cluster with a hot key would
    /// look well without these findings.
    pub(crate) hides_keys: bool,
}

/// Which nodes have answered for this search: their ids, or their names if the ids are not known. One that was not asked is in no list.
#[derive(Default)]
pub(crate) struct Presence {
    pub(crate) answering: BTreeSet<String>,
    pub(crate) missing: BTreeSet<String>,
    pub(crate) no_node_answers: bool,
}

/// The Raft group of a row. It never changes.
pub(super) fn raft_group(row: &MergedRow) -> Option<u64> {
    row.raft_group_ids.runs().map(|(_, group)| group).filter(|group| *group != 0).last()
}
