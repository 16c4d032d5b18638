//! The limits of a server, and its counters.

use std::{sync::Arc, time::Duration};

use futures_rustls::rustls::ServerConfig;
use prometheus_client::metrics::{counter::Counter, gauge::Gauge};

use crate::process_limits::CONNECTIONS;

/// Limits and identity of a server. It asks for them at each connection, so they can change while it runs.
#[derive(Clone, Debug)]
pub struct ServeOptions {
    /// Most connections open at once. At the limit, the one that is idle longest, and for at least a second, is closed
    /// for a new one. If none is idle, the new one gets a 503.
    pub max_connections: usize,
    /// Paths that are answered to GET and HEAD even over the limit.
    pub always_answered: &'static [&'static str],
    /// Time for a TLS handshake, and then for the head of each request. It limits how long a connection is idle, too.
    pub header_timeout: Duration,
    /// Time that a client may take nothing of its answer.
    pub write_timeout: Duration,
    /// Time for requests in flight once shutdown began.
    pub grace: Duration,
    /// With it, the server speaks HTTPS only, and answers 400 to plain HTTP.
    pub tls: Option<Arc<ServerConfig>>,
    /// Headers (name and value) of answers that don't come from the app, such as a 503 at the limit.
    pub refusal_headers: Vec<(&'static str, String)>,
    /// Where connections are counted. The server takes it once, when it starts.
    pub metrics: Connections,
}

impl Default for ServeOptions {
    fn default() -> Self {
        Self {
            max_connections: CONNECTIONS,
            always_answered: &[],
            header_timeout: Duration::from_secs(10),
            write_timeout: Duration::from_secs(30),
            grace: Duration::from_secs(10),
            tls: None,
            refusal_headers: Vec::new(),
            metrics: Connections::default(),
        }
    }
}

/// Counts the connections of a server. Clones share their values.
#[derive(Clone, Debug, Default)]
pub struct Connections {
    /// Open now.
    pub open: Gauge,
    /// Accepted within the limit.
    pub accepted: Counter,
    /// Refused, because there were too many.
    pub refused: Counter,
    /// Closed for a new connection while they were idle.
    pub evicted: Counter,
    /// Closed because the client did not read its answer.
    pub stalled: Counter,
    /// Failed attempts to accept a connection.
    pub accept_errors: Counter,
}
