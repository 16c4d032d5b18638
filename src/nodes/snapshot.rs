//! What one request works with: a configuration and its nodes.

use std::{collections::BTreeSet, net::SocketAddr, sync::Arc, time::Duration};

use async_std::future::timeout;

use super::{
    Nodes,
    call::Client,
    caller::Credentials,
    identify::MAX_AGE,
    limits::Limits,
    membership::{FoundIn, MemberSource},
    node::{Identity, Known, Node},
    roles::{Anchor, Assignment, Facts, Role, assign},
    routes::{Leaders, Routes},
};
use crate::{
    config::{Additions, Config},
    lookup::interface_addresses,
};

/// Everything that one request works with. A request takes it once and keeps it to its end, so a reload never changes a
/// request in flight.
#[derive(Clone)]
pub struct Snapshot {
    /// Counts the applied configurations, 1 at start.
    pub generation: u64,
    /// The configuration.
    pub config: Arc<Config>,
    /// The values that [`Config`] has no field for.
    pub(crate) additions: Additions,
    /// The credentials for the metrics of the nodes.
    pub(crate) for_metrics: Credentials,
    /// The entries of the peer list. They may include this node, and one node twice.
    pub peers: Vec<Arc<Node>>,
    /// The node on this host, or in this process.
    pub local: Option<Arc<Node>>,
    /// Where this process listens, once it does.
    pub listen: Option<SocketAddr>,
    pub(crate) client: Client,
    pub(crate) limits: Arc<Limits>,
    pub(super) nodes: Arc<Nodes>,
    /// The snapshot with all nodes, if this one has only some.
    pub(super) whole: Option<Arc<Self>>,
}

impl Snapshot {
    /// `fanout.timeout`.
    pub fn timeout(&self) -> Duration {
        self.config.fanout.timeout
    }

    /// The routes of the cluster, as far as known.
    pub(crate) fn routes(&self) -> Arc<Routes> {
        self.nodes.routes()
    }

    /// Who leads the Raft groups, as far as nodes have said.
    pub(crate) fn leaders(&self) -> &Leaders {
        &self.nodes.leaders
    }

    /// Where members were looked for, and what was found.
    pub fn member_sources(&self) -> Vec<MemberSource> {
        self.nodes.member_sources(&self.config)
    }

    /// Whether anything answers at `local.url` within `fanout.timeout`. If that is still open after `patience`, the check goes
    /// on, and this is the result of the one before. `None` if there is none, or no local node that is asked over HTTP.
    pub(crate) async fn is_local_up(&self, patience: Duration) -> Option<bool> {
        let local = self.local.as_ref()?;
        let (node, endpoint) = (Arc::clone(local), local.endpoint()?.clone());
        let (client, within) = (self.client.clone(), self.timeout());
        let check = self.nodes.checks.join(Arc::as_ptr(local).addr(), || async move {
            let is_up = client.is_reachable(&endpoint, within).await;
            node.state.update(|known| known.is_up = Some(is_up));
        });
        let _ = timeout(patience, check).await;
        local.state.update(|known| known.is_up)
    }

    /// The local node, then the peers.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.local.iter().chain(&self.peers)
    }

    /// The peers that are other nodes, each once, by what is known now.
    pub fn others(&self) -> Vec<Arc<Node>> {
        let peers = self.peers.iter().zip(self.roles());
        peers.filter(|(_, assigned)| assigned.role == Role::Peer).map(|(peer, _)| Arc::clone(peer)).collect()
    }

    /// This process's random id.
    pub(crate) fn instance(&self) -> &str {
        self.nodes.instance()
    }

    /// The local node, then the others: the whole cluster, each node once.
    pub(crate) fn each_once(&self) -> Vec<Arc<Node>> {
        self.local.iter().cloned().chain(self.others()).collect()
    }

    /// The entries of [`Snapshot::peers`] that people see, with their roles. This leaves out members that Raft knows and
    /// that are in the list already.
    pub(crate) fn listed(&self) -> impl Iterator<Item = (&Arc<Node>, Assignment)> {
        let all = self.peers.iter().zip(self.roles());
        all.filter(|(peer, assigned)| peer.from != FoundIn::Raft || assigned.role != Role::Duplicate)
    }

    /// Ids of cluster members that match none of our nodes, even if only some are selected. Empty while the id of any node
    /// is unknown.
    pub(crate) fn unlisted(&self) -> Vec<String> {
        let nodes = self.whole().each_once();
        let Some(ids) = nodes.iter().map(|node| node.id()).collect::<Option<BTreeSet<_>>>() else { return Vec::new() };
        // What a node said before it failed may be out of date, and so may what it said long before another one.
        let known: Vec<_> = nodes.iter().map(|node| node.state.get()).filter(|known| known.failing.is_none()).collect();
        let newest = known.iter().filter_map(|known| known.members_at).max();
        let is_recent = |known: &Known| known.members_at.map(|at| at + 4 * MAX_AGE) >= newest;
        let members: BTreeSet<_> = known.into_iter().filter(is_recent).flat_map(|known| known.members).collect();
        members.difference(&ids).cloned().collect()
    }

    /// Whether every node was asked for its id and answered.
    pub(crate) fn is_settled(&self) -> bool {
        self.all().all(|node| node.state.get().identity.is_settled())
    }

    /// The same snapshot with only these nodes. `names` are names or ids. If an entry stands for the same node as another
    /// one, it selects that node.
    pub(crate) fn select(self: &Arc<Self>, names: &[String]) -> Result<Arc<Self>, UnknownNode> {
        // Each entry with the node that it stands for. An entry for this host stands for none if there is no local node.
        let roles = self.roles();
        let peers = self.peers.iter().zip(&roles).filter_map(|(peer, assigned)| {
            let node = match assigned.role {
                Role::Own => self.local.as_ref()?,
                Role::Duplicate => &self.peers[assigned.original?],
                Role::Peer => peer,
            };
            Some((peer, node))
        });
        let entries: Vec<_> = self.local.iter().map(|local| (local, local)).chain(peers).collect();
        let mut selected = Vec::new();
        for name in names {
            let is_named = |entry: &Node| entry.name == *name || entry.id().as_ref() == Some(name);
            let Some((_, node)) = entries.iter().find(|(entry, _)| is_named(entry)) else {
                let nodes = entries.iter().filter(|(entry, node)| Arc::ptr_eq(entry, node)).map(|(_, node)| node);
                let with_id = |node: &&Arc<Node>| {
                    node.id().map_or_else(|| node.name.clone(), |id| format!("{} ({id})", node.name))
                };
                let known = nodes.map(with_id).collect::<Vec<_>>().join(", ");
                return Err(UnknownNode { name: name.clone(), known });
            };
            selected.push(Arc::as_ptr(node));
        }
        let entries = entries.iter().filter(|(_, node)| selected.contains(&Arc::as_ptr(node)));
        Ok(self.with_only(entries.map(|(entry, _)| *entry)))
    }

    /// The same snapshot with only the local node. `None` if there is no local node.
    pub(crate) fn select_local(self: &Arc<Self>) -> Option<Arc<Self>> {
        self.local.as_ref().map(|local| self.with_only([local].into_iter()))
    }

    /// The same snapshot with only the local node and those whose ids are not known.
    pub(crate) fn select_unidentified(self: &Arc<Self>) -> Arc<Self> {
        self.with_only(self.local.iter().chain(self.peers.iter().filter(|peer| peer.id().is_none())))
    }

    fn with_only<'a>(self: &Arc<Self>, entries: impl Iterator<Item = &'a Arc<Node>>) -> Arc<Self> {
        let is_local = |entry: &Arc<Node>| self.local.as_ref().is_some_and(|local| Arc::ptr_eq(local, entry));
        let (mut local, peers): (Vec<_>, _) = entries.cloned().partition(is_local);
        Arc::new(Self { local: local.pop(), peers, whole: Some(Arc::clone(self)), ..(**self).clone() })
    }

    /// The snapshot with all nodes.
    pub(crate) fn whole(&self) -> &Self {
        self.whole.as_deref().unwrap_or(self)
    }

    /// The local node, if it is not selected.
    pub(super) fn unselected_local(&self) -> Option<&Arc<Node>> {
        self.whole().local.as_ref().filter(|_| self.local.is_none())
    }

    /// The role of each entry of [`Snapshot::peers`], by what is known now.
    pub fn roles(&self) -> Vec<Assignment> {
        self.roles_by(|identity| identity.node_id().map(str::to_owned))
    }

    /// The entries that are one node with another entry, although the addresses don't show it.
    pub(super) fn same_by_id_alone(&self) -> Vec<Arc<Node>> {
        let roles = self.roles();
        if roles.iter().all(|assigned| assigned.role == Role::Peer) {
            return Vec::new();
        }
        let by_address = self.roles_by(|_| None);
        let entries = self.peers.iter().zip(roles).zip(by_address).filter(|((peer, by_id), by_address)| {
            let is_ourselves = peer.state.update(|known| known.identity == Identity::Ourselves);
            by_id.role != Role::Peer && (by_address.role == Role::Peer || is_ourselves)
        });
        entries.flat_map(|((peer, by_id), _)| [Some(peer), self.original(&by_id)]).flatten().cloned().collect()
    }

    /// The node that is asked instead of an entry with this role.
    pub(super) fn original(&self, assigned: &Assignment) -> Option<&Arc<Node>> {
        match assigned.role {
            Role::Own => self.local.as_ref(),
            Role::Duplicate => self.peers.get(assigned.original?),
            Role::Peer => None,
        }
    }

    /// Forgets ids from different times that contradict the addresses. A node that came back with another id may still
    /// be known by the old one under its second name. True if there were such ids.
    pub(super) fn forget_contradicting_ids(&self) -> bool {
        let by_address = self.roles_by(|_| None);
        let mut forgotten = false;
        for ((peer, by_id), by_address) in self.peers.iter().zip(self.roles()).zip(by_address) {
            if by_id.role != Role::Peer || by_address.role == Role::Peer {
                continue;
            }
            let identified = |node: &Node| node.state.get().identified;
            if let Some(other) = self.original(&by_address).filter(|other| identified(other) != identified(peer)) {
                forgotten = true;
                for node in [other, peer] {
                    node.state.update(|known| known.identity = Identity::Unasked);
                }
            }
        }
        forgotten
    }

    fn roles_by(&self, node_id: impl Fn(&Identity) -> Option<String>) -> Vec<Assignment> {
        // This is asked often, so it copies only what it needs.
        let facts = |peer: &Arc<Node>| {
            peer.state.update(|known| Facts {
                node_id: node_id(&known.identity),
                listed_id: peer.listed_id.clone(),
                addresses: known.addresses.clone(),
                ourselves: known.identity == Identity::Ourselves,
            })
        };
        let facts: Vec<_> = self.peers.iter().map(facts).collect();
        self.assign(node_id, &facts)
    }

    /// Whether one of our nodes has this address.
    pub(crate) fn has_node_at(&self, address: &str) -> bool {
        let facts = Facts { addresses: address.parse().into_iter().collect(), ..Facts::default() };
        self.all().any(|node| node.is_at(address)) || self.assign(|_| None, &[facts])[0].role == Role::Own
    }

    fn assign(&self, node_id: impl Fn(&Identity) -> Option<String>, facts: &[Facts]) -> Vec<Assignment> {
        let local = self.whole().local.as_ref().map(|local| local.state.get()).unwrap_or_default();
        let whole_host = local.addresses.iter().any(|at| at.ip().is_loopback());
        let listen = self.listen.unwrap_or(self.config.server.listen);
        let anchors = [
            Anchor { key: "local.url", addresses: local.addresses, whole_host },
            Anchor { key: "server.listen", addresses: vec![listen], whole_host: listen.ip().is_unspecified() },
        ];
        assign(node_id(&local.identity).as_deref(), &anchors, interface_addresses, facts)
    }
}

/// A caller selected a node that does not exist.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no node {name:?}; the nodes are: {known}")]
pub(crate) struct UnknownNode {
    name: String,
    known: String,
}
