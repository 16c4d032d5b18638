//! The daemons that record. With one on each of a hundred hosts, nodes would otherwise answer each question a hundred times.
//!
//! Two record: those beside the nodes with the lowest ids, as far as they can. Each daemon finds out for itself whether it is one
//! of them, by asking the others in this order. So there is no vote, and nothing to store. If two daemons disagree for a moment,
//! one more records. This does no harm, because each has a history of its own.

use std::{
    cmp::Reverse,
    collections::HashSet,
    future::ready,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use async_std::future::timeout;
use futures_util::{AsyncReadExt, StreamExt, stream};
use surf::http::{Method, Response};

use crate::{
    config::host_and_port,
    nodes::{AskedFor, Caller, Endpoint, INSTANCE_HEADER, Node, Own, Snapshot},
    session::Role,
};

/// How many daemons record.
const ENOUGH: usize = 2;

/// No cluster has more daemons.
const MOST: usize = 1000;

/// This path tells whether a daemon can record. It needs no session, and costs nothing. The query has the addresses of the node beside
/// the daemon: one that does not know the node belongs to another cluster. It also has what else must be recorded.
pub(crate) const READY_PATH: &str = "/admin/readyz";

/// The path of the notes.
pub(crate) const NOTES_PATH: &str = "/admin/api/v1/keyviz/notes";

/// How much time the history of a daemon covers, milliseconds. Only daemons that can record send this header.
pub(crate) const RECORDED_HEADER: &str = "X-Keyviz-Recorded-Ms";

/// A daemon that records itself asks another one only if that one's history is longer by this. Milliseconds.
const MARGIN_MS: i64 = 3_600_000;

/// Another daemon may take so many times as long as a node: it asks nodes for one series after the other.
const PATIENCE: u32 = 10;

/// Most bytes that are read of what another daemon has recorded.
const LARGEST: u64 = 64 << 20;

/// Another daemon that records.
#[derive(Debug)]
pub(crate) struct Other {
    /// The node on its host.
    node: Arc<Node>,
    name: String,
    recorded_ms: i64,
    /// It did not answer in time. The next search finds out whether it still runs.
    hangs: AtomicBool,
}

/// Daemons that can record, in the order of their nodes' ids. The first two do so. `None` is this one.
#[derive(Debug, Default)]
pub(crate) struct Recorders(Vec<Option<Other>>);

/// What is recorded besides the counts of key ranges.
pub(crate) fn extras(snapshot: &Snapshot) -> impl Iterator<Item = &'static str> {
    let hot_keys = snapshot.config.history.hot_keys.then_some("hot_keys");
    hot_keys.into_iter().chain(snapshot.additions.node_metrics_url.is_some().then_some("commands"))
}

impl Recorders {
    /// Finds the daemons that record. `can_record`: this one can.
    pub(crate) async fn find(snapshot: &Snapshot, can_record: bool) -> Self {
        // What only this daemon records must not get lost.
        let extras = extras(snapshot).filter(|_| can_record).map(|extra| format!("with={extra}")).collect();
        Self::find_first(ENOUGH, snapshot, can_record, extras).await
    }

    /// Finds all daemons that could record, for a daemon that does so.
    pub(crate) async fn find_all(snapshot: &Snapshot) -> Self {
        Self::find_first(MOST, snapshot, true, Vec::new()).await
    }

    /// Finds the first `count` daemons that can record, and asks as many at once.
    async fn find_first(count: usize, snapshot: &Snapshot, can_record: bool, extras: Vec<String>) -> Self {
        let mut nodes = snapshot.each_once();
        nodes.sort_by_cached_key(|node| node.id().map_or_else(|| (true, node.name.clone()), |id| (false, id)));
        let is_local = |node: &Arc<Node>| snapshot.local.as_ref().is_some_and(|local| Arc::ptr_eq(local, node));
        let mut known = HashSet::new();
        let daemons = nodes.into_iter().filter_map(|node| match snapshot.daemon_beside(&node) {
            _ if is_local(&node) => can_record.then_some(None),
            // A host can have several nodes.
            daemon => daemon.filter(|daemon| known.insert(daemon.url.clone())).map(|daemon| Some((node, daemon))),
        });
        let ask = async |daemon: Option<(Arc<Node>, Endpoint)>| {
            let Some((node, endpoint)) = daemon else { return Some(None) };
            let asked = (&Caller::default(), AskedFor::Daemon);
            let addresses = node.state.get().addresses.into_iter().map(|at| at.to_string()).chain([node.name.clone()]);
            let query: Vec<_> = addresses.map(|at| format!("node={at}")).chain(extras.iter().cloned()).collect();
            let target = (READY_PATH, &*query.join("&"));
            let answer = snapshot.ask_daemon(&endpoint, target, asked, snapshot.timeout()).await?;
            let header = |name| answer.header(name).map(|values| values.last().as_str());
            let recorded_ms = header(RECORDED_HEADER)?.parse().ok()?;
            if header(INSTANCE_HEADER) == Some(snapshot.instance()) {
                // Without a local node, the one on this host is a peer like the others.
                return (can_record && snapshot.local.is_none()).then_some(None);
            }
            let name = host_and_port(&endpoint.url);
            Some(Some(Other { node, name, recorded_ms, hangs: AtomicBool::default() }))
        };
        let daemons: Vec<_> = daemons.collect();
        Self(stream::iter(daemons).map(ask).buffered(count).filter_map(ready).take(count).collect().await)
    }

    /// Whether this daemon has nobody to ask.
    pub(crate) fn is_empty(&self) -> bool {
        self.others().next().is_none()
    }

    fn others(&self) -> impl Iterator<Item = &Other> {
        self.0.iter().flatten()
    }

    /// The addresses of the others.
    pub(crate) fn names(&self) -> Vec<String> {
        self.others().map(|other| other.name.clone()).collect()
    }

    /// Whether this daemon need not record.
    pub(crate) fn are_enough(&self) -> bool {
        self.others().count() == ENOUGH
    }

    /// Those whose history is clearly longer than `own_ms`. `None`: this daemon does not record.
    fn longer(&self, own_ms: Option<i64>) -> impl Iterator<Item = &Other> {
        self.others().filter(move |other| own_ms.is_none_or(|own| other.recorded_ms > own.saturating_add(MARGIN_MS)))
    }

    /// Whether one of the others has a history that is clearly longer than `own_ms`.
    pub(crate) fn have_longer(&self, own_ms: Option<i64>) -> bool {
        self.longer(own_ms).next().is_some()
    }

    /// Whether all others have clearly less than `own_ms`.
    pub(crate) fn have_shorter(&self, own_ms: Option<i64>) -> bool {
        own_ms.is_some_and(|own| self.others().all(|other| other.recorded_ms.saturating_add(MARGIN_MS) < own))
    }

    /// Asks the daemon with the longest history, if that is longer than that of this one. Also
    /// returns the address of who answered.
    pub(crate) async fn ask(
        &self,
        snapshot: &Snapshot,
        own_ms: Option<i64>,
        request: (&str, &str),
        asked: (&Caller, AskedFor),
    ) -> Option<(String, Response)> {
        let mut others: Vec<_> = self.longer(own_ms).collect();
        // If they have about the same, always the same one answers.
        others.sort_by_key(|other| Reverse(other.recorded_ms / MARGIN_MS));
        for other in others {
            if let Some(answer) = other.ask(snapshot, request, asked).await {
                return Some((other.name.clone(), answer));
            }
        }
        None
    }

    /// The first daemon, unless it is this one. Only that one asks nodes for hot keys, and it numbers the notes.
    pub(crate) fn first(&self) -> Option<&Other> {
        self.0.first()?.as_ref()
    }

    /// Whether another daemon is the first one.
    pub(crate) fn have_first(&self) -> bool {
        self.first().is_some()
    }

    /// Sends something about notes to the first daemon.
    pub(crate) async fn send_to_first(
        &self,
        snapshot: &Snapshot,
        request: (Method, Vec<u8>),
        query: &str,
        asked: (&Caller, AskedFor),
    ) -> Option<Response> {
        let daemon = self.first()?.endpoint(snapshot)?;
        snapshot.send_to_daemon(&daemon, request, (NOTES_PATH, query), asked, snapshot.timeout()).await
    }

    /// Those from which a daemon should copy that has recorded `own_ms`: the ones that record, and all with a longer history.
    pub(crate) fn to_copy(&self, own_ms: i64) -> impl Iterator<Item = &Other> {
        let (recording, others) = self.0.split_at(self.0.len().min(ENOUGH));
        let longer = others.iter().flatten().filter(move |other| other.recorded_ms > own_ms);
        recording.iter().flatten().chain(longer)
    }

    /// Asks for something that this daemon itself needs.
    pub(crate) async fn ask_for_own(
        &self,
        own: &Own,
        own_ms: Option<i64>,
        request: (&str, &str),
        asked_for: AskedFor,
    ) -> Option<Vec<u8>> {
        let caller = own.caller(Role::Full);
        let (_, answer) = self.ask(&own.snapshot, own_ms, request, (&caller, asked_for)).await?;
        body(&own.snapshot, answer).await
    }
}

impl Other {
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Asks for something that it has ready.
    pub(crate) async fn ask_for_copy(&self, own: &Own, request: (&str, &str)) -> Option<Vec<u8>> {
        let (snapshot, caller) = (&own.snapshot, own.caller(Role::Full));
        let daemon = self.endpoint(snapshot)?;
        let answer = snapshot.ask_daemon(&daemon, request, (&caller, AskedFor::Daemon), snapshot.timeout()).await?;
        body(snapshot, answer).await
    }

    /// Where it is asked. `None` if its node is not a member of the cluster any more: then no session may go there.
    fn endpoint(&self, snapshot: &Snapshot) -> Option<Endpoint> {
        let is_member = snapshot.whole().peers.iter().any(|peer| Arc::ptr_eq(peer, &self.node));
        snapshot.daemon_beside(&self.node).filter(|_| is_member)
    }

    /// Waits long if the daemon has much to do, but not if it hangs.
    async fn ask(&self, snapshot: &Snapshot, request: (&str, &str), asked: (&Caller, AskedFor)) -> Option<Response> {
        let daemon = self.endpoint(snapshot).filter(|_| !self.hangs.load(Ordering::Relaxed))?;
        let within = snapshot.timeout() / 2;
        let mut answer = pin!(snapshot.ask_daemon(&daemon, request, asked, snapshot.timeout() * PATIENCE));
        loop {
            if let Ok(answer) = timeout(within, answer.as_mut()).await {
                return answer;
            }
            if !snapshot.client.is_reachable(&daemon, within).await {
                self.hangs.store(true, Ordering::Relaxed);
                return None;
            }
        }
    }
}

/// The body of another daemon's answer.
pub(crate) async fn body(snapshot: &Snapshot, mut answer: Response) -> Option<Vec<u8>> {
    let (mut body, mut json) = (answer.take_body().take(LARGEST), Vec::new());
    timeout(snapshot.timeout(), body.read_to_end(&mut json)).await.ok()?.ok()?;
    Some(json)
}
