//! The configuration: one TOML file, which is checked completely before anything uses it.
//!
//! [`open()`] finds and reads the file. [`load()`] turns its text into a [`Loaded`] or a list of all [`Problem`]s: first it
//! checks each key alone, then `rules` checks the keys together. [`KEYS`] lists every key with its type and meaning. The
//! defaults are in the `Default` of each section. The values of new keys belong in `Additions`, which says why.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use serde::{Deserialize, Serialize};
use url::Url;

mod address;
mod adjusted;
mod changes;
mod file;
mod keys;
mod kind;
mod load;
mod named;
mod patterns;
mod problem;
mod read;
mod rules;
mod secret;
mod shared;

pub(crate) use self::{
    address::host_and_port,
    adjusted::Adjusted,
    changes::over_running,
    file::{ETC, Reading, Text, fingerprint, open_alone},
    kind::{SOCKET_PATH_MAX, parse_filter, show_duration, show_size},
    load::{Surroundings, readable_part},
    problem::quote,
    read::{Access, beside, in_time, is_open_to_others, read_config, read_file, read_named},
    secret::REDACTED,
    shared::SharedSettings,
};
pub use self::{
    address::{AdminUrl, NotAnAddress, RaftAddress},
    changes::{Change, Pending, changes},
    file::{Found, FoundBy, NotFound, OpenError, Opened, Source, discover, open},
    keys::{KEYS, Key, Reload, effective, effective_toml},
    load::{Loaded, Origin, load},
    named::NamedFiles,
    problem::Problem,
    read::ReadError,
};

/// The checked configuration. `Config::default()` has the values of an empty file. (An empty file itself is refused,
/// because it names no node to ask.)
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Config {
    /// `[server]`: how this daemon serves the page and the API.
    pub server: Server,
    /// `[local]`: the node on this host.
    pub local: Local,
    /// `[fanout]`: which nodes to ask, and limits for that.
    pub fanout: Fanout,
    /// `[membership]`: how to find nodes that `fanout.peers` does not list.
    pub membership: Membership,
    /// `[merge]`: how to merge the answers.
    pub merge: Merge,
    /// `[history]`: what to record.
    pub history: History,
    /// `[auth]`: who may read.
    pub auth: Auth,
    /// `[tls]`: which certificates of `https://` nodes to trust.
    pub tls: Tls,
    /// `[log]`: what to log.
    pub log: Log,
}

/// The values of keys that were added after [`Config`] was released.
///
/// Programs that use this crate may construct [`Config`] and its sections with all their fields. With one more field, they
/// would not compile any more. A program can set these keys with [`load`].
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub(crate) struct Additions {
    /// `local.name`: the name of the node on this host in answers. Empty: host and port of `local.url`.
    pub(crate) local_name: String,
    /// `server.metrics_user_keys`: whether `/metrics` may name user keys.
    pub(crate) metrics_user_keys: bool,
    /// `server.public_url`: where people reach the web page, for links in alerts. Its path is the prefix of a proxy.
    pub(crate) public_url: Option<Url>,
    /// `node_metrics.url`: where the nodes have their metrics. `None`: they are not read.
    pub(crate) node_metrics_url: Option<AdminUrl>,
    /// `node_metrics.token_file`: the file with the bearer token for them.
    pub(crate) node_metrics_token_file: Option<PathBuf>,
    /// `history.record`: whether this daemon records.
    pub(crate) record: Record,
    /// `history.patterns`: key patterns that are used instead of learned ones.
    pub(crate) patterns: Vec<String>,
    /// `findings.ignore`: key patterns whose traffic is no finding.
    pub(crate) ignored: Vec<String>,
    /// `findings.limits`: key patterns with a threshold of their own.
    pub(crate) limits: Vec<Limit>,
}

/// From which rate on a key pattern is a warning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Limit {
    pub(crate) pattern: String,
    /// Write requests per second.
    pub(crate) rate: u64,
}

/// Whether a daemon records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Record {
    /// In any case.
    Always,
    /// Unless two daemons of other hosts do.
    #[default]
    Auto,
}

/// `[server]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    /// Address to listen on. Port 0 picks a free port.
    pub listen: SocketAddr,
    /// Unix socket for `reload` and `status`.
    pub control_socket: Option<PathBuf>,
    /// PEM certificate chain. With it and `tls_key_file`, the daemon serves HTTPS.
    pub tls_cert_file: Option<PathBuf>,
    /// PEM private key of the certificate.
    pub tls_key_file: Option<PathBuf>,
    /// Allows plain HTTP, and `AuthMode::None`, on addresses other than loopback.
    pub allow_insecure: bool,
    /// File with a bearer token for `/metrics`.
    pub metrics_token_file: Option<PathBuf>,
    /// Names in the `Host` header to accept besides this host's own.
    pub allowed_hosts: Vec<String>,
    /// Time for requests to finish after SIGTERM.
    pub shutdown_grace: Duration,
}

impl Default for Server {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 8090)),
            control_socket: None,
            tls_cert_file: None,
            tls_key_file: None,
            allow_insecure: false,
            metrics_token_file: None,
            allowed_hosts: Vec::new(),
            shutdown_grace: Duration::from_secs(10),
        }
    }
}

/// `[local]`.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Local {
    /// Whether there is a node on this host.
    pub source: NodeSource,
    /// Its admin address: scheme, host and port alone. A file may keep it while `source` is "none".
    pub url: Option<Url>,
}

impl Local {
    /// A node on this host with this admin address.
    pub fn at(url: Url) -> Self {
        Self { source: NodeSource::Http, url: Some(url) }
    }

    /// The admin address of the node on this host, if there is one.
    pub fn node(&self) -> Option<&Url> {
        self.url.as_ref().filter(|_| self.source == NodeSource::Http)
    }
}

/// Where the matrix of the node on this host comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeSource {
    /// There is no node on this host.
    #[default]
    None,
    /// The node's admin address.
    Http,
}

/// `[fanout]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fanout {
    /// The nodes to ask, in the order of the file.
    pub peers: Vec<PeerEntry>,
    /// Deadline for everything about a peer.
    pub timeout: Duration,
    /// How much of `timeout` name lookup and connecting may take.
    pub connect_timeout: Duration,
    /// Most bytes of one answer.
    pub body_cap: u64,
    /// Most bytes of memory for all requests together.
    pub memory_budget: u64,
    /// Failures in a row that open a peer's breaker. 0: it never opens.
    pub breaker_failures: u32,
}

impl Default for Fanout {
    fn default() -> Self {
        Self {
            peers: Vec::new(),
            timeout: Duration::from_secs(2),
            connect_timeout: Duration::from_millis(500),
            body_cap: 64 << 20,
            memory_budget: 256 << 20,
            breaker_failures: 3,
        }
    }
}

/// An entry of `fanout.peers`. `"10.0.0.1:8080".parse()` makes one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PeerEntry {
    /// The text in the file.
    pub entry: String,
    /// Scheme, host and port.
    pub url: Url,
    /// Whether each address of the host is a node of its own. In the file, such an entry starts with `dns+`.
    pub each_address: bool,
}

/// `[membership]`.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Membership {
    /// Raft addresses of nodes. The first node that answers lists the members of the cluster.
    pub raft: Vec<RaftAddress>,
    /// The admin address of each member. `None`: the member's host, with scheme and port of `local.url`.
    pub admin_url: Option<AdminUrl>,
}

/// `[merge]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Merge {
    /// Width of a merged column.
    pub step: Step,
    /// What makes windows of two nodes the same window.
    pub dedupe: Dedupe,
}

/// Width of a merged column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Step {
    /// The median of the nodes' own steps.
    #[default]
    Auto,
    /// Columns are the union of the exact timestamps.
    Off,
    /// Milliseconds, from 100 to 3,600,000.
    Millis(i64),
}

/// What makes windows of two nodes the same window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Dedupe {
    /// The exact timestamp.
    #[default]
    Window,
    /// The slot on the node's grid.
    Slot,
}

/// `[history]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    /// Folder for the file. `None`: nothing is recorded.
    pub dir: Option<PathBuf>,
    /// How long columns are kept.
    pub keep: Duration,
    /// Most bytes of the file.
    pub max_size: u64,
    /// Whether hot keys are recorded, too.
    pub hot_keys: bool,
}

impl Default for History {
    fn default() -> Self {
        Self { dir: None, keep: Duration::from_hours(30 * 24), max_size: 1 << 30, hot_keys: true }
    }
}

/// `[auth]`.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Auth {
    /// Who may read, and with which session the nodes are called.
    pub mode: AuthMode,
    /// The cluster's session key.
    pub signing_key_file: Option<PathBuf>,
    /// The previous key, which still verifies sessions.
    pub previous_key_file: Option<PathBuf>,
}

/// Who may read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AuthMode {
    /// The nodes decide. They get the caller's session.
    #[default]
    Forward,
    /// This daemon checks the session, and calls the nodes with a session of its own.
    Mint,
    /// Everybody who can reach the port.
    None,
}

/// `[tls]`.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Tls {
    /// Extra root certificates for `https://` nodes.
    pub ca_file: Option<PathBuf>,
}

/// `[log]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Log {
    /// `env_logger` filter. `RUST_LOG` overrides it.
    pub level: String,
}

impl Default for Log {
    fn default() -> Self {
        Self { level: "info".into() }
    }
}

#[cfg(test)]
mod tests;
