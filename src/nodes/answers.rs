//! The answers of all nodes, each node once, and how it went with each.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{
    failure::{Failure, Reach, Reason},
    membership::FoundIn,
    node::{Known, LastError, Node},
    roles::{Assignment, Role},
    snapshot::Snapshot,
};
use crate::{config::AuthMode, words::words};

/// What all nodes answered to one question.
pub struct Answers<A> {
    /// The local node first, then the other entries in their order, each exactly once.
    pub nodes: Vec<NodeAnswer<A>>,
    /// The status with which the nodes refuse the caller, 401 or 403. Nothing of the answers may be shown then.
    pub refused: Option<u16>,
    /// Ids of members of the cluster that were not asked.
    pub(super) unlisted: Vec<String>,
}

/// What one node answered.
pub struct NodeAnswer<A> {
    /// How it went.
    pub report: NodeReport,
    /// The answer, if there is one.
    pub answer: Option<A>,
    /// The node, if it was asked.
    pub(crate) node: Option<Arc<Node>>,
    pub(super) failure: Option<Failure>,
    /// For a duplicate: where the first entry of the same node is in the list.
    original: Option<usize>,
}

impl<A> Answers<A> {
    /// Lists each node once. `peers` has one answer for each entry of the peer list, or `None` if it was not called because
    /// of its role at that time. Some duplicates are found only now, because nodes told their ids during the calls.
    pub(super) fn of(
        snapshot: &Snapshot,
        local: Option<NodeAnswer<A>>,
        roles_before: &[Assignment],
        peers: Vec<Option<NodeAnswer<A>>>,
    ) -> Self {
        let roles = snapshot.roles();
        let own = || {
            let entry = roles.iter().position(|is| is.role == Role::Own)?;
            Some(NodeAnswer::listed(&snapshot.peers[entry].name, Role::Own))
        };
        let mut nodes: Vec<_> = local.or_else(own).into_iter().collect();
        let mut places = vec![None; roles.len()];
        for (entry, ((answer, now), before)) in peers.into_iter().zip(&roles).zip(roles_before).enumerate() {
            let peer = &snapshot.peers[entry];
            if let Some(original) = snapshot.original(now) {
                original.add_name_of(peer);
                peer.state.update(Known::miss_windows);
            }
            // If the breaker of the original has just opened, its id is forgotten. That doesn't make this entry another
            // node.
            let forgotten = answer.is_none()
                && before.original.is_some_and(|entry| snapshot.peers[entry].state.get().identity.node_id().is_none());
            let node = match if forgotten { before } else { now } {
                Assignment { role: Role::Own, .. } => continue,
                // Raft found this node again. It is not in the file twice, so don't list it.
                Assignment { role: Role::Duplicate, .. } if peer.from == FoundIn::Raft => continue,
                Assignment { original: Some(original), .. } => {
                    NodeAnswer { original: places[*original], ..NodeAnswer::listed(&peer.name, Role::Duplicate) }
                }
                _ => answer.unwrap_or_else(|| {
                    let failure = Failure::new(Reason::Deadline, "its node_id came too late to ask it this time");
                    NodeAnswer { node: None, ..NodeAnswer::of(peer, Role::Peer, Err(failure)) }
                }),
            };
            places[entry] = Some(nodes.len());
            nodes.push(node);
        }
        for node in &mut nodes {
            node.report.node_id = node.node.as_ref().and_then(|node| node.id());
        }
        let refused = refused_by_all(snapshot, &nodes);
        Self { nodes, refused, unlisted: snapshot.unlisted() }
    }

    /// If no node had to be asked.
    pub(crate) fn nobody() -> Self {
        Self { nodes: Vec::new(), refused: None, unlisted: Vec::new() }
    }

    /// For a request that could not run: no node was asked because of `failure`.
    pub(crate) fn not_tried(snapshot: &Snapshot, failure: &Failure) -> Self {
        let failed = |node, role| NodeAnswer::of(node, role, Err(failure.clone()));
        let (local, roles) = (snapshot.local.as_ref().map(|local| failed(local, Role::Own)), snapshot.roles());
        let peers = snapshot.peers.iter().zip(&roles);
        let peers = peers.map(|(peer, is)| (is.role == Role::Peer).then(|| failed(peer, Role::Peer))).collect();
        Self::of(snapshot, local, &roles, peers)
    }

    /// The nodes whose answer can be used, in their order.
    pub(crate) fn answered(&self) -> Vec<Arc<Node>> {
        let answered = self.nodes.iter().filter(|node| node.report.counts && node.report.ok);
        answered.filter_map(|node| node.node.clone()).collect()
    }

    /// Why the local node failed, if it is the only one.
    pub(crate) fn failure_of_local_alone(&self) -> Option<&Failure> {
        match &self.nodes[..] {
            [only] if only.report.role == Role::Own => only.failure.as_ref(),
            _ => None,
        }
    }

    /// The block that says how it went.
    pub fn into_block(self) -> FanoutBlock {
        let originals: Vec<_> = self.nodes.iter().map(|node| node.original).collect();
        let mut reports: Vec<_> = self.nodes.into_iter().map(|node| node.report).collect();
        for (duplicate, original) in originals.into_iter().enumerate() {
            if let Some(original) = original {
                // Both entries are the same node, so both are ok or neither is.
                let NodeReport { ok, error, reason, node_id, .. } = reports[original].clone();
                reports[duplicate] = NodeReport { node_id, ok, error, reason, ..reports[duplicate].clone() };
            }
        }
        FanoutBlock::new(reports, self.unlisted)
    }
}

impl<A> NodeAnswer<A> {
    /// A node that was asked, or should have been.
    pub(super) fn of(node: &Arc<Node>, role: Role, outcome: Result<A, Failure>) -> Self {
        let (answer, failure) = match outcome {
            Ok(answer) => (Some(answer), None),
            Err(failure) => (None, Some(failure)),
        };
        let mut report = NodeReport { node: node.name.clone(), role, ok: true, counts: true, ..NodeReport::default() };
        if let Some(failure) = &failure {
            report.fail(failure);
        }
        Self { report, answer, node: Some(Arc::clone(node)), failure, original: None }
    }

    /// An entry that is only listed.
    fn listed(name: &str, role: Role) -> Self {
        let report = NodeReport { node: name.to_owned(), role, ok: true, ..NodeReport::default() };
        Self { report, answer: None, node: None, failure: None, original: None }
    }

    /// Drops the answer, because it would count a node twice.
    pub(crate) fn leave_out(&mut self, failure: &Failure) {
        self.answer = None;
        self.report.may_be_duplicate = true;
        self.fail(failure);
    }

    /// Marks the node as not ok, for a reason that was found after its answer was read. The node itself is well.
    pub(crate) fn fail(&mut self, failure: &Failure) {
        self.report.fail(failure);
        if let Some(node) = &self.node {
            node.state.update(|known| known.last_error = Some(LastError::now(failure)));
        }
    }
}

/// If the local node has not decided who may read, the peers do. Returns a status if all that answered refuse.
fn refused_by_all<A>(snapshot: &Snapshot, nodes: &[NodeAnswer<A>]) -> Option<u16> {
    if snapshot.config.auth.mode != AuthMode::Forward || nodes.iter().any(|node| node.answer.is_some()) {
        return None;
    }
    let peers = nodes.iter().filter(|node| node.report.role == Role::Peer);
    let mut answered = peers
        .filter_map(|node| node.failure.as_ref())
        // A 503 decides nothing: the node's sampler is off, or the node is still starting.
        .filter(|failure| failure.reason.reach() == Reach::Answered && failure.status != Some(503))
        .map(Failure::refusal);
    let first = answered.next()??;
    answered.all(|refusal| refusal.is_some()).then_some(first)
}

/// The `fanout` block of an answer: how it went with each node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FanoutBlock {
    /// The local node first, then the other entries in their order, each exactly once.
    pub nodes: Vec<NodeReport>,
    /// Nodes whose answer was used.
    pub responded: usize,
    /// Nodes that were asked. Duplicates are in neither number.
    pub expected: usize,
    /// Ids of cluster members that match none of our nodes. Empty while the id of any node is unknown.
    #[serde(default)]
    pub unlisted: Vec<String>,
    /// Whether all of them responded, no member is unlisted, and none may be a duplicate.
    pub complete: bool,
}

impl FanoutBlock {
    pub(crate) fn new(nodes: Vec<NodeReport>, unlisted: Vec<String>) -> Self {
        let expected = nodes.iter().filter(|node| node.counts).count();
        let responded = nodes.iter().filter(|node| node.counts && node.ok).count();
        let complete = responded == expected && unlisted.is_empty() && !nodes.iter().any(|node| node.may_be_duplicate);
        Self { nodes, responded, expected, unlisted, complete }
    }

    /// Whether nodes were asked, and none has responded.
    pub(crate) fn has_no_answer(&self) -> bool {
        self.responded == 0 && self.expected > 0
    }

    /// The same block if none of the answers could be used because of `failure`.
    pub(crate) fn without_answers(&self, failure: &Failure) -> Self {
        let mut nodes = self.nodes.clone();
        nodes.iter_mut().filter(|node| node.ok).for_each(|node| node.fail(failure));
        Self::new(nodes, self.unlisted.clone())
    }

    /// The nodes that were asked, for the metrics.
    pub(crate) fn measured(&self) -> impl Iterator<Item = CallResult<'_>> {
        self.nodes.iter().filter(|node| node.counts).map(|node| CallResult {
            node: &node.node,
            reason: node.reason.map_or("ok", Reason::as_str),
            duration: Duration::from_secs_f64(node.duration_ms / 1000.0),
            bytes: node.bytes,
        })
    }
}

/// How it went with one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct NodeReport {
    /// Its name: the entry as written, or host:port of `local.url`.
    pub node: String,
    /// Its id in the cluster, if known.
    pub node_id: Option<String>,
    /// Whether its answer was used.
    pub ok: bool,
    /// What it is.
    pub role: Role,
    /// It may be a node that is counted already, and no id tells.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_be_duplicate: bool,
    /// Why it is not ok, as a sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Why it is not ok, as one word.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<Reason>,
    /// What is odd about its answer.
    pub warnings: Vec<Warning>,
    /// From the start of the request to the last byte of its answer, milliseconds.
    pub duration_ms: f64,
    /// Bytes of its answer that were read.
    pub bytes: u64,
    /// Rows of its matrix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rows: Option<usize>,
    /// Columns of its matrix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub columns: Option<usize>,
    /// When it made the answer, by its own clock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generated_at: Option<Timestamp>,
    /// Whether it is in `responded` and `expected`.
    #[serde(skip)]
    pub(crate) counts: bool,
}

impl NodeReport {
    /// What people call it.
    pub(crate) fn id_or_name(&self) -> String {
        self.node_id.as_ref().unwrap_or(&self.node).clone()
    }

    /// Marks it as not ok.
    pub(crate) fn fail(&mut self, failure: &Failure) {
        self.ok = false;
        self.error = Some(failure.message.clone());
        self.reason = Some(failure.reason);
        self.bytes = self.bytes.max(failure.bytes);
    }
}

/// Something odd about a node's answer that did not keep it out of the result.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Warning {
    /// As one word.
    pub code: WarningCode,
    /// As a sentence.
    pub message: String,
}

words! {
    /// What is odd about a node's answer.
    pub enum WarningCode {
        /// It describes a key range differently than the node whose description was kept.
        CatalogDivergence = "catalog_divergence",
        /// Its clock is off by more than half a step.
        ClockSkew = "clock_skew",
        /// It sent as many rows as it may, so it may have more.
        RowLimitReached = "row_limit_reached",
        /// Its columns are further apart, or closer, than those of the result.
        StepMismatch = "step_mismatch",
        /// It sent writes without Raft group or term.
        IdentityMissing = "identity_missing",
        /// Its columns were out of order or repeated: its clock was set back.
        ColumnsUnordered = "columns_unordered",
    }
}

/// The result of one call to a node.
#[derive(Clone, Copy, Debug)]
pub struct CallResult<'a> {
    /// The node's name.
    pub node: &'a str,
    /// `ok`, or why the call failed.
    pub reason: &'static str,
    /// How long the call took.
    pub duration: Duration,
    /// How many bytes of the body were read.
    pub bytes: u64,
}
