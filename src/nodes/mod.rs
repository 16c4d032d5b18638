//! Who the nodes are, what we know about each, and one question to all of them within one deadline.
//!
//! [`Nodes`] lives as long as the process. A request takes a [`Snapshot`] from it and asks through a [`Context`]. A
//! [`Question`] says what to ask and how to read an answer; nothing here depends on what the question is. The steps:
//!
//! 1. `identify` asks each node for its id, and again from time to time, so that no node counts twice.
//! 2. `ask` calls all nodes at once. `call` makes one call. `limits` bounds what all calls use together, and ends them in
//!    time.
//! 3. `twins` compares the answers, in case an id is missing or out of date.
//! 4. `answers` lists each node once, with its answer or the reason why there is none.

mod answers;
mod ask;
mod call;
mod caller;
mod clock;
mod daemons;
mod failure;
mod identify;
mod limits;
mod membership;
mod node;
mod own;
pub(crate) mod roles;
mod routes;
mod sent;
mod snapshot;
mod twins;

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex, OnceLock, PoisonError},
};

use event_listener::Event;

pub use crate::lookup::interface_addresses;
use crate::{
    config::{Additions, Config},
    flights::Flights,
    http::{HyperClient, Trust},
    process_limits::largest_budget,
};
pub use answers::{Answers, CallResult, FanoutBlock, NodeAnswer, NodeReport, Warning, WarningCode};
pub use ask::{Context, Question};
use call::Client;
pub(crate) use call::NodeError;
pub use call::{INSTANCE_HEADER, Reply, Sink};
pub use caller::{Caller, Credentials, GUARD_HEADER, Guard, Redactor};
pub(crate) use clock::{Clock, LATEST_MS, TOLERANCE_MS};
pub(crate) use daemons::{ASKED_FOR_HEADER, AskedFor, READY_PATH};
pub(crate) use failure::Reach;
pub use failure::{Failure, Reason};
pub(crate) use identify::locate;
pub use identify::{CLUSTER_PATH, Cluster};
pub(crate) use limits::own_timeout;
pub use limits::{Deadline, Limits, Memory, Permit, Usage};
pub(crate) use membership::raft_addresses;
pub use membership::{Discovery, FoundIn, Member, MemberSource, Membership, Peer};
pub use node::{Access, Breaker, Endpoint, Identity, InProcess, Known, LastError, Node, NodeState, Position};
pub(crate) use own::Own;
pub use roles::{Assignment, Role};
pub use routes::{Route, Routes};
pub use snapshot::Snapshot;
pub use twins::Likeness;

/// What outlives any one configuration.
pub struct Nodes {
    http: surf::Client,
    /// Calls nodes as the newest configuration says. Probes use it, because they outlive a configuration.
    newest: Mutex<Option<Client>>,
    limits: Arc<Limits>,
    membership: Box<dyn Membership>,
    in_process: Option<Arc<Node>>,
    instance: String,
    questions: identify::Questions,
    sent: sent::SentSessions,
    /// Checks whether the local node is up that are under way, by node.
    checks: Arc<Flights<usize, ()>>,
    listen: OnceLock<SocketAddr>,
    leaders: routes::Leaders,
    /// Notified when the list of peers may be out of date.
    pub(crate) members_may_have_changed: Event,
}

impl Default for Nodes {
    /// Calls nodes over sockets. The configuration says who they are.
    fn default() -> Self {
        Self {
            http: surf::Client::with_http_client(HyperClient),
            newest: Mutex::default(),
            limits: Arc::default(),
            membership: Box::new(Discovery::default()),
            in_process: None,
            instance: uuid::Uuid::new_v4().to_string(),
            questions: Arc::default(),
            sent: sent::SentSessions::default(),
            checks: Arc::default(),
            listen: OnceLock::new(),
            leaders: routes::Leaders::default(),
            members_may_have_changed: Event::new(),
        }
    }
}

impl Nodes {
    /// Calls nodes through `client`.
    #[must_use]
    pub fn with_client(self, client: surf::Client) -> Self {
        Self { http: client, ..self }
    }

    /// The local node is in this process; `local.url` is not used.
    #[must_use]
    pub fn with_in_process(self, node: impl InProcess) -> Self {
        let (name, access) = (node.name().to_owned(), Access::InProcess(Arc::new(node)));
        let node = Node { name, access, from: FoundIn::File, listed_id: None, state: NodeState::default() };
        Self { in_process: Some(Arc::new(node)), ..self }
    }

    /// Asks `membership` who the peers are, instead of the configuration.
    #[must_use]
    pub fn with_membership(self, membership: impl Membership + 'static) -> Self {
        Self { membership: Box::new(membership), ..self }
    }

    /// This process's random id, which is in each of its answers.
    pub fn instance(&self) -> &str {
        &self.instance
    }

    /// Where this process really listens. It tells this process apart from its peers.
    pub fn listens_on(&self, address: SocketAddr) {
        // Only the first listener counts.
        let _ = self.listen.set(address);
    }

    fn newest_client(&self) -> Option<Client> {
        self.newest.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Finds out who the members of the cluster are. The next [`Nodes::snapshot`] has them.
    pub async fn refresh_members(&self, config: &Config) {
        self.membership.refresh(config).await;
    }

    /// The routes of the cluster, as far as known.
    pub fn routes(&self) -> Arc<Routes> {
        self.membership.routes()
    }

    /// Where members were looked for, and what was found.
    pub fn member_sources(&self, config: &Config) -> Vec<MemberSource> {
        self.membership.sources(config)
    }

    /// Everything that requests need under `config`. What we know about a node is kept if `before` has the node too.
    ///
    /// `trust` says which certificates `https://` nodes may have.
    pub fn snapshot(
        self: &Arc<Self>,
        generation: u64,
        config: Arc<Config>,
        trust: Trust,
        before: Option<&Snapshot>,
    ) -> Snapshot {
        self.snapshot_with(generation, config, (Additions::default(), Credentials::default()), trust, before)
    }

    /// The same with values that [`Config`] has no field for, and the credentials for the metrics of the nodes.
    pub(crate) fn snapshot_with(
        self: &Arc<Self>,
        generation: u64,
        config: Arc<Config>,
        (additions, for_metrics): (Additions, Credentials),
        trust: Trust,
        before: Option<&Snapshot>,
    ) -> Snapshot {
        let peers = self.membership.peers(&config).into_iter().map(Node::from);
        let peers = Node::kept(peers, before.iter().flat_map(|before| &before.peers));
        let local = config.local.node().cloned().map(|url| Node::local(url, &additions.local_name));
        let local = Node::kept(local, before.iter().flat_map(|before| &before.local)).pop();
        let local = self.in_process.clone().or(local);
        if before.is_some_and(|before| before.generation != generation) {
            // Whoever reloads expects what a restart would show.
            local.iter().chain(&peers).for_each(|node| node.state.update(Known::ask_again));
        }
        let budget = config.fanout.memory_budget;
        self.limits.set_budget(largest_budget().map_or(budget, |largest| budget.min(largest)));
        let (connect_timeout, limits) = (config.fanout.connect_timeout, Arc::clone(&self.limits));
        // A breaker that opened under the old settings must not keep a node out under the new ones.
        let is_reached_anew = |before: &Snapshot| {
            before.client.trust != trust
                || (before.client.connect_timeout, before.timeout()) != (connect_timeout, config.fanout.timeout)
        };
        if before.is_some_and(is_reached_anew) || config.fanout.breaker_failures == 0 {
            for peer in &peers {
                peer.state.update(|known| known.breaker.close());
            }
        }
        let (http, own_timeout) = (self.http.clone(), own_timeout(&config));
        let client = Client { http, trust, connect_timeout, own_timeout, limits: Arc::clone(&limits) };
        *self.newest.lock().unwrap_or_else(PoisonError::into_inner) = Some(client.clone());
        Snapshot {
            generation,
            config,
            additions,
            for_metrics,
            peers,
            local,
            listen: self.listen.get().copied(),
            client,
            limits,
            nodes: Arc::clone(self),
            whole: None,
        }
    }
}
