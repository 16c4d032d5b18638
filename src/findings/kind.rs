//! The kinds of findings.

use crate::words::words;

words! {
    /// What happened. Causes come before their symptoms, and the more exact kinds before the others. The methods below name
    /// stretches of this order.
    #[derive(PartialOrd, Ord)]
    pub(crate) enum AnyKind {
        /// A node does not answer.
        NodeDown = "node_down",
        /// Raft groups have different leaders, so Redis writes to some keys fail.
        LeadersApart = "leaders_apart",
        /// Leaders are elected again and again.
        Elections = "elections",
        /// Clients send scripts to a node that does not lead.
        ScriptsOnFollower = "scripts_on_follower",
        /// One user key has much of the traffic.
        HotKey = "hot_key",
        /// A key pattern or a few adjacent ranges have much of the traffic.
        HotRange = "hot_range",
        /// The same, but it moves through the keys in one direction.
        Moving = "moving",
        /// One pass over at least half of all ranges.
        Scan = "scan",
        /// One command or one table has many more reads.
        HotReads = "hot_reads",
        /// Reads that look at much data take much of the nodes' time.
        Costly = "costly",
        /// The whole series is unusually high.
        Surge = "surge",
        /// A node's store has much to compact.
        CompactionDebt = "compaction_debt",
        /// A node drops Raft messages.
        RaftQueue = "raft_queue",
        /// Requests wait for one node.
        NodeSlow = "node_slow",
        /// A node has not applied what the others have.
        NodeBehind = "node_behind",
        /// Clients write the same keys at the same time.
        Conflicts = "conflicts",
        /// The whole series is unusually low.
        Drop = "drop",
        /// Many requests fail.
        Errors = "errors",
        /// Most requests with a command take much longer.
        Slow = "slow",
        /// Some requests with a command take very long.
        SlowTail = "slow_tail",
        /// One node leads the groups that have most of the writes.
        LeaderSkew = "leader_skew",
    }
}

impl AnyKind {
    /// Whether clients send more than usual.
    pub(crate) fn is_load(self) -> bool {
        (Self::HotKey..=Self::Surge).contains(&self)
    }

    /// Whether they send it to some keys.
    pub(crate) fn is_local(self) -> bool {
        (Self::HotKey..=Self::Moving).contains(&self)
    }

    /// Whether clients wait longer, or get errors.
    pub(super) fn is_harm(self) -> bool {
        (Self::Errors..=Self::SlowTail).contains(&self)
    }
}
