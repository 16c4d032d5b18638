//! A node, and what we know about it.

use std::{
    collections::BTreeSet,
    fmt,
    net::SocketAddr,
    sync::{Arc, Mutex, PoisonError, Weak},
    time::{Duration, Instant},
};

use async_std::task;
use async_trait::async_trait;
use jiff::Timestamp;
use url::Url;

use super::{
    Nodes,
    caller::Caller,
    clock::Clock,
    failure::{Failure, Reach, Reason},
    limits::Deadline,
    membership::{FoundIn, Peer},
};
use crate::{config::host_and_port, lookup, words::words};

/// A node: how to reach it, and what we know about it.
#[derive(Debug)]
pub struct Node {
    /// Its name in answers: the entry of `fanout.peers` as written, or `local.name`.
    pub name: String,
    /// How it is asked.
    pub access: Access,
    /// Where we know it from.
    pub from: FoundIn,
    /// The id that Raft lists for it. The node itself may have another one.
    pub listed_id: Option<String>,
    /// What we know about it. It is kept when a reload keeps the node.
    pub state: NodeState,
}

/// How a node is asked.
pub enum Access {
    /// Over HTTP.
    Http(Endpoint),
    /// By a call in this process.
    InProcess(Arc<dyn InProcess>),
}

/// The admin address of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Scheme, host and port.
    pub url: Url,
    /// The name in the node's certificate. `None`: the host of `url`.
    pub certificate_name: Option<String>,
}

impl From<Url> for Endpoint {
    fn from(url: Url) -> Self {
        Self { url, certificate_name: None }
    }
}

/// A node in this process. It answers what its HTTP interface would answer.
#[async_trait]
pub trait InProcess: Send + Sync + 'static {
    /// The node's name in answers.
    fn name(&self) -> &str;

    /// The body of the 200 to a GET of `path`.
    async fn get(&self, path: &str, query: &str, caller: &Caller, deadline: Deadline) -> Result<Vec<u8>, Failure>;
}

impl Node {
    /// The node on this host, at `local.url`. `name` is `local.name`, which may be empty.
    pub(super) fn local(url: Url, name: &str) -> Self {
        let name = if name.is_empty() { host_and_port(&url) } else { name.to_owned() };
        Peer { name, endpoint: url.into(), from: FoundIn::File, node_id: None }.into()
    }

    /// Its id in the cluster: what it says itself, or else what Raft lists.
    pub(crate) fn id(&self) -> Option<String> {
        let own = self.state.update(|known| known.identity.node_id().map(str::to_owned));
        own.or_else(|| self.listed_id.clone())
    }

    /// What people call it.
    pub(crate) fn id_or_name(&self) -> String {
        self.id().unwrap_or_else(|| self.name.clone())
    }

    /// Whether it has not answered lately.
    pub(crate) fn is_failing(&self) -> bool {
        self.state.get().failing.is_some()
    }

    /// Whether it has this address: its name, or what its name stands for.
    pub(crate) fn is_at(&self, address: &str) -> bool {
        self.name == address || address.parse().is_ok_and(|address| self.state.get().addresses.contains(&address))
    }

    /// Why its answer was left out, if that was for lack of its id or that of its twin among `others`, and this still lasts.
    pub(crate) fn left_out<'a>(&self, mut others: impl Iterator<Item = &'a Arc<Self>>) -> Option<Failure> {
        let known = self.state.get();
        let error = known.last_error.filter(|error| error.reason == Reason::Aggregate && known.failing.is_none())?;
        let has_no_id = self.id().is_none();
        let has_twin = others.any(|other| other.is_also(&self.name) && (has_no_id || other.id().is_none()));
        (has_twin || has_no_id && Some(error.at) >= known.last_success)
            .then(|| Failure::new(error.reason, error.message))
    }

    /// Whether an entry with this name seems to lead to the same node.
    pub(crate) fn is_also(&self, name: &str) -> bool {
        self.state.update(|known| known.other_names.iter().any(|other| other == name))
    }

    /// Notes that these entries lead to other nodes.
    pub(crate) fn forget_names(&self, others: &[&str]) {
        self.state.update(|known| known.other_names.retain(|name| !others.contains(&&**name)));
    }

    /// Notes that `other` seems to lead to the same node.
    pub(super) fn add_name_of(&self, other: &Self) {
        if !self.is_also(&other.name) {
            self.state.update(|known| known.other_names.push(other.name.clone()));
        }
    }

    /// Where it is asked, unless it is in this process.
    pub fn endpoint(&self) -> Option<&Endpoint> {
        match &self.access {
            Access::Http(endpoint) => Some(endpoint),
            Access::InProcess(_) => None,
        }
    }

    /// The URL of its admin address, unless it is in this process.
    pub fn url(&self) -> Option<&Url> {
        self.endpoint().map(|endpoint| &endpoint.url)
    }

    /// Looks up its addresses. If this fails, the known ones stay.
    pub(super) async fn look_up(&self, within: Duration) {
        let Some(url) = self.url() else { return };
        if let Ok(found) = lookup::look_up(url, within).await {
            let addresses = found.iter().map(|at| SocketAddr::new(at.ip().to_canonical(), at.port()));
            // In order, so that the role of an entry always has the same reason.
            let addresses: BTreeSet<_> = addresses.collect();
            self.state.update(|known| known.addresses = addresses.into_iter().collect());
        }
    }

    /// `new` nodes. Those that `before` has too, exactly as they are now, are taken from there.
    pub(super) fn kept<'a>(
        new: impl IntoIterator<Item = Self>,
        before: impl Iterator<Item = &'a Arc<Self>>,
    ) -> Vec<Arc<Self>> {
        let mut before: Vec<_> = before.collect();
        let keep = |node: Self| {
            let is_same = |known: &&Arc<Self>| {
                (&known.name, known.endpoint(), known.from, &known.listed_id)
                    == (&node.name, node.endpoint(), node.from, &node.listed_id)
            };
            let same = before.iter().position(is_same);
            same.map_or_else(|| Arc::new(node), |place| Arc::clone(before.remove(place)))
        };
        new.into_iter().map(keep).collect()
    }
}

impl From<Peer> for Node {
    fn from(Peer { name, endpoint, from, node_id }: Peer) -> Self {
        let addresses = lookup::literal(&endpoint.url).into_iter().collect();
        let state = NodeState(Mutex::new(Known { addresses, ..Known::default() }));
        Self { name, access: Access::Http(endpoint), from, listed_id: node_id, state }
    }
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Http(endpoint) => write!(f, "Http({})", endpoint.url),
            Self::InProcess(_) => f.write_str("InProcess"),
        }
    }
}

/// What we know about a node. It outlives requests, and reloads that keep the node.
#[derive(Debug, Default)]
pub struct NodeState(Mutex<Known>);

/// What we know about a node at one moment.
#[derive(Clone, Debug, Default)]
pub struct Known {
    /// Whether calls go through.
    pub breaker: Breaker,
    /// Who the node says it is.
    pub identity: Identity,
    /// Ids of the members of its Raft groups.
    pub(crate) members: BTreeSet<String>,
    /// When it was asked for these.
    pub(crate) members_at: Option<Instant>,
    /// When the request began that asked for its id. Ids from the same request belong together.
    pub(crate) identified: Option<Instant>,
    /// When it was last asked for its id, with whatever outcome. `None`: the next request asks.
    pub(crate) asked_at: Option<Instant>,
    /// Since when it has not told its id, although it was asked.
    pub(crate) without_id_since: Option<Instant>,
    /// Another entry gave the same answer, but their ids were different at that moment.
    pub(crate) has_equal: bool,
    /// The other entries that seem to lead to this node. The history may know it by one of these names.
    pub(crate) other_names: Vec<String>,
    /// The end of its newest window as last seen, by its own clock. Unix milliseconds.
    pub(crate) newest_window: Option<i64>,
    /// What its host name resolved to.
    pub addresses: Vec<SocketAddr>,
    /// The gap between its columns as last seen, milliseconds.
    pub own_step_ms: Option<i64>,
    /// The node's own clock, as its last matrix told it.
    pub(crate) clock: Option<Clock>,
    /// How its clock would go on if nobody had set it. Some windows still have its time.
    pub(crate) clock_before: Option<Clock>,
    /// Whether anything answered the last [check](super::Snapshot::is_local_up).
    pub(crate) is_up: Option<bool>,
    /// When it last gave a good answer.
    pub last_success: Option<Timestamp>,
    /// Its last failure.
    pub last_error: Option<LastError>,
    /// Why it fails now. The log only reports changes.
    pub(crate) failing: Option<Reason>,
}

/// Which node answers at an address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Identity {
    /// Not asked yet, or the answer was no help. The next request asks and waits for a moment.
    #[default]
    Unasked,
    /// It did not answer in time. Each request asks again without waiting.
    Unanswered,
    /// It answers without an id, at least for now.
    Anonymous,
    /// Its `node_id`.
    Known(String),
    /// Its answers carry this process's own instance id.
    Ourselves,
}

impl Identity {
    /// The `node_id`, where there is one.
    pub fn node_id(&self) -> Option<&str> {
        match self {
            Self::Known(id) => Some(id),
            _ => None,
        }
    }

    /// Whether it has answered, so that not every request needs to ask it.
    pub fn is_settled(&self) -> bool {
        !matches!(self, Self::Unasked | Self::Unanswered)
    }
}

/// A failure as operators see it, without credentials.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct LastError {
    /// When.
    pub at: Timestamp,
    /// In a word.
    pub reason: Reason,
    /// A sentence.
    pub message: String,
}

impl LastError {
    pub(crate) fn now(failure: &Failure) -> Self {
        Self { at: Timestamp::now(), reason: failure.reason, message: failure.message.clone() }
    }
}

impl NodeState {
    /// A copy of everything.
    pub fn get(&self) -> Known {
        self.update(|known| known.clone())
    }

    /// Changes what is known.
    pub fn update<T>(&self, change: impl FnOnce(&mut Known) -> T) -> T {
        // Every change is a plain assignment, so a panic elsewhere cannot leave it half made.
        change(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Known {
    /// Whether the last call got a good answer.
    pub(crate) fn is_ok(&self) -> bool {
        self.failing.is_none() && self.last_success.is_some()
    }

    /// Whether no call has come to an end yet.
    pub(crate) fn is_unasked(&self) -> bool {
        self.failing.is_none() && self.last_success.is_none()
    }

    /// Notes a good answer. If the node was failing until now, returns the reason.
    pub(super) fn succeeded(&mut self) -> Option<Reason> {
        self.breaker.close();
        self.last_success = Some(Timestamp::now());
        self.failing.take()
    }

    /// Notes a failure. Returns whether its reason is new, and whether it opened the breaker.
    ///
    /// Then the node's id is forgotten: another node may come back at this address. The addresses are kept, so that a node
    /// with two names still counts once.
    pub(super) fn failed(&mut self, failure: &Failure, breaker_limit: u32) -> (bool, bool) {
        if failure.ourselves {
            self.identity = Identity::Ourselves;
        }
        let mut opened = false;
        match failure.reason.reach() {
            Reach::Answered => self.breaker.close(),
            Reach::Missed => opened = self.breaker.failed(breaker_limit),
            Reach::NotTried => return (false, false),
        }
        if opened {
            self.identity = Identity::Unasked;
        }
        self.last_error = Some(LastError::now(failure));
        (self.failing.replace(failure.reason) != Some(failure.reason), opened)
    }
}

/// A peer's circuit breaker. It opens after several failures in a row to reach the peer. Any HTTP answer closes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Breaker {
    failures: u32,
    position: Position,
    /// How often it has opened. Each time gets a probe of its own.
    openings: u32,
}

words! {
    /// The state of a breaker.
    #[derive(Default)]
    pub enum Position {
        /// Calls go through.
        #[default]
        Closed = "closed",
        /// The peer is not called.
        Open = "open",
        /// The peer is not called, and a probe is under way.
        HalfOpen = "half_open",
    }
}

impl Breaker {
    /// Whether the peer is not called.
    pub fn is_open(&self) -> bool {
        self.position != Position::Closed
    }

    /// Its state.
    pub fn position(&self) -> Position {
        self.position
    }

    /// Failures in a row to reach the peer.
    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// Closes it and forgets the failures.
    pub(crate) fn close(&mut self) {
        *self = Self { openings: self.openings, ..Self::default() };
    }

    /// Counts a failure. True if this one opened it. With a `limit` of 0 it never opens.
    fn failed(&mut self, limit: u32) -> bool {
        self.failures = self.failures.saturating_add(1);
        let opens = !self.is_open() && limit > 0 && self.failures >= limit;
        if opens {
            self.position = Position::Open;
            self.openings = self.openings.wrapping_add(1);
        }
        opens
    }

    /// Marks that a probe is under way. Returns false if none is needed: the breaker closed after `opening`.
    fn start_probe(&mut self, opening: u32) -> bool {
        let wanted = self.is_open() && self.openings == opening;
        if wanted {
            self.position = Position::HalfOpen;
        }
        wanted
    }

    /// Marks that the probe failed.
    fn probe_failed(&mut self) {
        if self.is_open() {
            self.position = Position::Open;
        }
    }
}

const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// With the jitter, 30 s.
const LONGEST_PAUSE: Duration = Duration::from_secs(24);

/// Probes a peer whose breaker is open, after growing pauses, until any HTTP answer closes it.
///
/// It also ends if a reload dropped the peer, or if something else closed the breaker, such as a reload that changes how
/// nodes are reached. If the breaker opens again, it gets another probe.
pub(super) async fn probe(peer: Weak<Node>, nodes: Arc<Nodes>) {
    let Some(opening) = peer.upgrade().map(|peer| peer.state.get().breaker.openings) else { return };
    let mut pause = FIRST_PAUSE;
    loop {
        task::sleep(jittered(pause)).await;
        pause = (pause * 2).min(LONGEST_PAUSE);
        let Some(peer) = peer.upgrade() else { return };
        let Some(endpoint) = peer.endpoint() else { return };
        if !peer.state.update(|known| known.breaker.start_probe(opening)) {
            return;
        }
        let Some(client) = nodes.newest_client() else { return };
        let answered = client.is_reachable(endpoint, client.own_timeout).await;
        peer.state.update(|known| if answered { known.breaker.close() } else { known.breaker.probe_failed() });
        if answered {
            log::info!("{}: breaker closed, it answers again", peer.name);
            return;
        }
    }
}

/// Up to a quarter more than the pause, so that many daemons don't probe at the same moments.
fn jittered(pause: Duration) -> Duration {
    pause.mul_f64(1.0 + 0.25 * fastrand::f64())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::PeerEntry;

    fn nodes(entries: &[&str], before: &[Arc<Node>]) -> Vec<Arc<Node>> {
        let node = |entry: &&str| Peer::from(entry.parse::<PeerEntry>().unwrap()).into();
        Node::kept(entries.iter().map(node), before.iter())
    }

    #[test]
    fn nodes_that_stay_keep_their_state() {
        let before = nodes(&["a:1", "b:1"], &[]);
        before[1].state.update(|known| known.own_step_ms = Some(1000));
        let after = nodes(&["c:1", "b:1"], &before);
        assert!(Arc::ptr_eq(&after[1], &before[1]));
        assert_eq!(after[0].state.get().own_step_ms, None);
    }

    #[test]
    fn entries_that_are_written_twice_keep_their_order() {
        let before = nodes(&["c:1", "a:1", "a:1"], &[]);
        let after = nodes(&["c:1", "a:1", "a:1"], &before);
        assert!(before.iter().zip(&after).all(|(before, after)| Arc::ptr_eq(before, after)));
    }

    #[test]
    fn a_node_whose_certificate_has_another_name_now_is_new() {
        let node = |certificate_name: Option<&str>| {
            let url = Url::parse("https://192.0.2.1:8443").unwrap();
            let endpoint = Endpoint { url, certificate_name: certificate_name.map(str::to_owned) };
            Node::from(Peer { name: "192.0.2.1:8443".into(), endpoint, from: FoundIn::Dns, node_id: None })
        };
        let before = Node::kept([node(None)], [].into_iter());
        let after = Node::kept([node(Some("n1.example"))], before.iter());
        assert!(!Arc::ptr_eq(&before[0], &after[0]));
    }

    #[test]
    fn the_address_of_a_new_node_is_known_at_once_if_it_is_not_a_name() {
        let addresses = nodes(&["[::ffff:192.0.2.1]:8080", "a:1"], &[])
            .iter()
            .map(|node| node.state.get().addresses)
            .collect::<Vec<_>>();
        assert_eq!(addresses, [vec![([192, 0, 2, 1], 8080).into()], vec![]]);
    }

    #[test]
    fn an_entry_that_is_written_twice_gets_two_states() {
        let twice = nodes(&["a:1", "a:1"], &[]);
        let again = nodes(&["a:1", "a:1"], &twice);
        assert!(!Arc::ptr_eq(&again[0], &again[1]));
    }

    #[test]
    fn an_open_breaker_forgets_the_id_and_keeps_the_addresses() {
        let addresses = vec![SocketAddr::from(([192, 0, 2, 1], 8080))];
        let identity = Identity::Known("n1".into());
        let mut known = Known { identity, addresses: addresses.clone(), ..Known::default() };
        assert_eq!(known.failed(&Failure::new(Reason::Refused, "no"), 1), (true, true));
        assert_eq!((known.identity, known.addresses), (Identity::Unasked, addresses));
    }

    #[test]
    fn a_breaker_opens_at_the_limit_and_reports_it_once() {
        let mut breaker = Breaker::default();
        assert_eq!([(); 5].map(|()| breaker.failed(3)), [false, false, true, false, false]);
        assert!(breaker.is_open());
        assert_eq!(breaker.failures(), 5);
    }

    #[test]
    fn an_answer_resets_the_number_of_failures() {
        let mut breaker = Breaker::default();
        breaker.failed(2);
        breaker.close();
        assert!(!breaker.failed(2));
        assert!(!breaker.is_open());
    }

    #[test]
    fn a_limit_of_zero_never_opens() {
        let mut breaker = Breaker::default();
        assert!((0..1000).all(|_| !breaker.failed(0)));
    }

    #[test]
    fn a_breaker_is_half_open_during_a_probe() {
        let mut breaker = Breaker::default();
        breaker.failed(1);
        assert!(breaker.start_probe(breaker.openings));
        assert_eq!(breaker.position(), Position::HalfOpen);
        assert!(breaker.is_open());
        breaker.probe_failed();
        assert_eq!(breaker.position(), Position::Open);
        breaker.close();
        assert_eq!(breaker.position(), Position::Closed);
    }

    #[test]
    fn a_late_probe_does_not_reopen_a_closed_breaker() {
        let mut breaker = Breaker::default();
        breaker.failed(1);
        let opening = breaker.openings;
        assert!(breaker.start_probe(opening));
        breaker.close();
        breaker.probe_failed();
        assert!(!breaker.start_probe(opening));
        assert_eq!(breaker.position(), Position::Closed);
    }

    #[test]
    fn each_opening_has_one_probe() {
        let mut breaker = Breaker::default();
        breaker.failed(1);
        let first = breaker.openings;
        breaker.close();
        breaker.failed(1);
        assert!(!breaker.start_probe(first), "the first opening's probe is over");
        assert!(breaker.start_probe(breaker.openings));
    }

    #[test]
    fn pauses_are_between_1_and_30_seconds() {
        for _ in 0..1000 {
            assert!(jittered(FIRST_PAUSE) >= Duration::from_secs(1));
            assert!(jittered(LONGEST_PAUSE) <= Duration::from_secs(30));
        }
    }
}
