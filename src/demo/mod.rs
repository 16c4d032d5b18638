//! A simulated elastickv cluster in one process. Its nodes answer like real ones, on ports of this host.
//!
//! At the start, one key has been hot for some minutes. Later, there is a hot range. The rest of the traffic is steady.
//! Nodes go down, so that others lead their groups, and come back on the same port. All counts are computed from a seed
//! and the time since the start. So there is a history from the beginning.
//!
//! The cluster has 256 key ranges, or one with the applications of `apps`.

mod apps;
mod chance;
mod incidents;
mod node;
#[cfg(test)]
mod tests;
mod traffic;

use std::{
    io,
    net::{Ipv4Addr, SocketAddr, TcpListener},
    sync::{Arc, Weak},
    time::Duration,
};

use async_std::task::{self, JoinHandle};
use jiff::Timestamp;

pub(crate) use self::node::METRICS_PATH;
use self::{
    node::{Node, app},
    traffic::Traffic,
};
use crate::{
    http::{ServeOptions, serve},
    times::HOUR_MS,
};

/// The length of a time window. All times in this module are milliseconds since the start of the cluster, unless their
/// name says `unix`.
const STEP: i64 = 2000;
/// The length of the history at the start.
const HISTORY: i64 = 600_000;
/// How much of it `play_past` lets a daemon record: four usual minutes, and the first three of the incident.
const PLAYED: i64 = 420_000;
/// How long a node keeps a window.
const KEEP: i64 = HOUR_MS;

/// How often a node checks whether it has to go down or to come back.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The simulated cluster to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// How many nodes. Their ids are `n1`, `n2` and so on.
    pub nodes: usize,
    /// The same seed gives the same traffic.
    pub seed: u64,
    /// When nodes go down. With `None`, they never do.
    pub outages: Option<Outages>,
}

impl Default for Options {
    fn default() -> Self {
        Self { nodes: 3, seed: 1, outages: Some(Outages::default()) }
    }
}

/// When nodes go down. They do so one after another. The first node is always up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outages {
    /// From the start of the cluster to the first outage.
    pub first: Duration,
    /// From the start of one outage to the start of the next.
    pub every: Duration,
    /// How long a node is down. This must be shorter than `every`.
    pub length: Duration,
}

impl Default for Outages {
    fn default() -> Self {
        let seconds = Duration::from_secs;
        Self { first: seconds(120), every: seconds(300), length: seconds(20) }
    }
}

/// A running simulated cluster. Dropping it stops all nodes.
#[derive(Debug)]
pub struct Cluster {
    addresses: Vec<SocketAddr>,
    nodes: Vec<Arc<Node>>,
    tasks: Vec<JoinHandle<()>>,
    /// The nodes run as long as this exists.
    alive: Arc<()>,
}

impl Cluster {
    /// Opens a port for every node and starts all nodes.
    pub fn start(Options { nodes, seed, outages }: Options) -> io::Result<Self> {
        Self::with(Traffic::new(seed, nodes, outages))
    }

    /// The same with elastickv's defaults. The nodes have one port on 127.0.0.1, 127.0.0.2 and so on, so that one URL with
    /// `{host}` leads to the metrics of each.
    pub(crate) fn with_one_range(Options { nodes, seed, outages }: Options) -> io::Result<Self> {
        Self::with(Traffic::new(seed, nodes, outages).with_one_range())
    }

    fn with(traffic: Traffic) -> io::Result<Self> {
        let (traffic, now) = (Arc::new(traffic), Timestamp::now().as_millisecond());
        // Its windows are those of the daemon, so that the metrics and the samples are about the same time.
        let epoch_unix_ms = if traffic.is_one_range { now - now % apps::STEP } else { now };
        let mut cluster = Self { addresses: Vec::new(), nodes: Vec::new(), tasks: Vec::new(), alive: Arc::default() };
        for (index, host) in (0..traffic.nodes).zip(Ipv4Addr::LOCALHOST.to_bits()..) {
            let listener = match cluster.addresses.first().filter(|_| traffic.is_one_range) {
                Some(first) => TcpListener::bind((Ipv4Addr::from_bits(host), first.port()))?,
                None => TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?,
            };
            let address = listener.local_addr()?;
            let node = Arc::new(Node::new(index, &traffic, epoch_unix_ms));
            cluster.addresses.push(address);
            cluster.nodes.push(Arc::clone(&node));
            cluster.tasks.push(task::spawn(run(node, address, listener, Arc::downgrade(&cluster.alive))));
        }
        Ok(cluster)
    }

    /// Lets the time before the start pass quickly, and calls `record` after each window. Nodes tell their keys and metrics only
    /// of the present, so a daemon would otherwise have no patterns, and no usual response time.
    pub(crate) async fn play_past(&self, record: impl AsyncFn()) {
        // By then, all nodes have ended their window.
        let mut at = apps::STEP / 5 - PLAYED;
        while self.nodes.first().is_some_and(|node| node.is_past(at)) {
            self.set_clocks(at);
            record().await;
            at += apps::STEP;
        }
        self.set_clocks(i64::MAX);
    }

    fn set_clocks(&self, at: i64) {
        for node in &self.nodes {
            node.stop_clock_at(at);
        }
    }

    /// The addresses of the nodes. They stay the same when a node goes down and comes back.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.addresses.clone()
    }

    /// Stops all nodes and waits until their ports are closed.
    pub async fn stop(self) {
        drop(self.alive);
        for task in self.tasks {
            task.await;
        }
    }
}

/// Serves one node whenever it is up.
async fn run(node: Arc<Node>, address: SocketAddr, listener: TcpListener, cluster: Weak<()>) {
    let mut listener = Some(listener);
    while cluster.strong_count() > 0 {
        if node.is_up()
            && let Some(listener) = listener.take().or_else(|| TcpListener::bind(address).ok())
        {
            // A node that goes down does not finish its requests.
            let options = || ServeOptions { grace: Duration::ZERO, ..ServeOptions::default() };
            let (up, cluster) = (Arc::clone(&node), cluster.clone());
            let end = async move {
                while up.is_up() && cluster.strong_count() > 0 {
                    task::sleep(CHECK_INTERVAL).await;
                }
            };
            serve(listener.into(), app(Arc::clone(&node)), options, end).await;
            log::info!("{} goes down", node.id());
        }
        task::sleep(CHECK_INTERVAL).await;
    }
}
