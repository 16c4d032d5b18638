//! The metrics of each node: as it serves them to Prometheus, or as the daemon on its host passes them on.

use std::{fmt, sync::Arc};

use async_std::task;
use url::Url;

use crate::{
    config::{AdminUrl, host_and_port},
    elastickv::{Metrics, MetricsReader},
    node_metrics::Counters,
    nodes::{Caller, Context, Endpoint, Failure, Node, Reason, Role, Sink, Snapshot},
    text::escape,
};

/// The path at which a daemon passes on the counters of its own node.
pub(crate) const COUNTERS_PATH: &str = "/admin/api/v1/keyviz/counters";

/// Largest answer that is read, bytes. With 512 DynamoDB tables, the most that a node reports, it has about 3 MB.
const MAX_METRICS: u64 = 8 << 20;

/// One way to get the metrics of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// From the node itself, with the token.
    Direct(Url),
    /// From the daemon on its host, with a session.
    Daemon(Endpoint),
}

/// A node, and all ways that may lead to its metrics.
pub(crate) struct MetricsSource {
    /// `None` for the node on this host if `local.source` is `"none"`.
    pub(crate) node: Option<Arc<Node>>,
    /// Whether it is the node on this host.
    pub(crate) is_own: bool,
    /// The direct ones first. Empty if there is none.
    pub(crate) ways: Vec<Way>,
}

impl MetricsSource {
    /// The node on this host first, then each other one. Empty if `node_metrics.url` is not set.
    pub(crate) fn all(snapshot: &Snapshot) -> Vec<Self> {
        let Some(url) = &snapshot.additions.node_metrics_url else { return Vec::new() };
        let other = |node: Arc<Node>| {
            let direct = direct(url, &node).filter(|_| url.is_for_all());
            let ways = direct.into_iter().chain(snapshot.daemon_beside(&node).map(Way::Daemon)).collect();
            Self { node: Some(node), is_own: false, ways }
        };
        Self::own(snapshot).into_iter().chain(snapshot.others().into_iter().map(other)).collect()
    }

    /// The node on this host. `local.url` often has its loopback address, while its metrics are bound to the address by which the
    /// other nodes know it. So `{host}` stands for each of its addresses.
    pub(crate) fn own(snapshot: &Snapshot) -> Option<Self> {
        let (url, node) = (snapshot.additions.node_metrics_url.as_ref()?, snapshot.local.clone());
        if !url.is_for_all() {
            return Some(Self { node, is_own: true, ways: url.of_node("").map(Way::Direct).into_iter().collect() });
        }
        let (local, mut ways) = (node?, Vec::new());
        let id = local.id();
        let entries = snapshot.peers.iter().zip(snapshot.roles());
        let entries = entries.filter(|(peer, is)| is.role == Role::Own || id.is_some() && peer.id() == id);
        for way in [&local].into_iter().chain(entries.map(|(peer, _)| peer)).filter_map(|node| direct(url, node)) {
            if !ways.contains(&way) {
                ways.push(way);
            }
        }
        Some(Self { node: Some(local), is_own: true, ways })
    }

    /// Asks in one way, with the whole time of a request: nodes that hang may have used it up. Another daemon gets the session of
    /// `context`.
    pub(crate) async fn ask(&self, context: &Context, way: &Way) -> Result<Metrics, Failure> {
        let context = context.with_new_deadline();
        let metrics = match way {
            Way::Direct(url) => ask_node(context, url).await?,
            Way::Daemon(daemon) => ask_daemon(&context, daemon).await?,
        };
        // A host can have several nodes, also of different clusters.
        match (self.node.as_ref().and_then(|node| node.id()), &metrics.node) {
            (Some(wanted), Some(found)) if wanted != *found => {
                let message = format!("these are the metrics of {:.64}, not of {}", escape(found), escape(&wanted));
                Err(Failure::new(Reason::Decode, message))
            }
            _ => Ok(metrics),
        }
    }
}

fn direct(url: &AdminUrl, node: &Node) -> Option<Way> {
    url.of_node(node.url()?.host_str()?).map(Way::Direct)
}

async fn ask_node(context: Context, url: &Url) -> Result<Metrics, Failure> {
    // Nobody's session belongs there.
    let caller = Caller { credentials: context.snapshot.for_metrics.clone(), ..Caller::default() };
    let context = Context { caller: Arc::new(caller), ..context };
    let mut reply = context.get(&Endpoint::from(url.clone()), url.path(), "", MAX_METRICS).await?;
    let mut reader = MetricsReader::default();
    reply.read_into(&mut reader).await?;
    let metrics = reader.finish();
    let message = "these are not the metrics of a node; write the address in the node's flag --metricsAddress";
    if metrics.node.is_some() { Ok(metrics) } else { Err(Failure::new(Reason::Decode, message)) }
}

async fn ask_daemon(context: &Context, daemon: &Endpoint) -> Result<Metrics, Failure> {
    let mut reply = context.get(daemon, COUNTERS_PATH, "", MAX_METRICS).await?;
    let json = reply.body().await?;
    let read = task::spawn_blocking(move || {
        // The parser's own message can quote what was sent.
        let counters: Counters = serde_json::from_slice(&json).map_err(|_| "not the counters of a node".to_owned())?;
        Metrics::try_from(counters).map_err(|error| error.to_string())
    });
    read.await.map_err(|message| Failure::new(Reason::Decode, message))
}

impl Sink for MetricsReader {
    /// A counter needs less than twice the length of its line.
    fn memory_with(&self, piece: &[u8]) -> u64 {
        self.memory() + 2 * piece.len() as u64
    }

    fn push(&mut self, piece: &[u8]) {
        self.push(piece);
    }
}

impl fmt::Display for Way {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Direct(url) => url.fmt(f),
            Self::Daemon(daemon) => write!(f, "the daemon at {}", host_and_port(&daemon.url)),
        }
    }
}
