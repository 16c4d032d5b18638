//! The metrics for Prometheus.

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    fmt::{self, Write},
    fs, iter,
    sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::AtomicU64},
    time::Duration,
};

use jiff::Timestamp;
use prometheus_client::{
    encoding::text,
    metrics::{
        counter::Counter,
        family::Family,
        gauge::Gauge,
        histogram::{Histogram, exponential_buckets},
    },
    registry::{Metric, Registry, Unit},
};
use rustix::process::{Resource, getrlimit};

mod findings;

pub(crate) use self::findings::Naming;
pub use crate::{http::Connections, nodes::CallResult};
use crate::{
    nodes::{MemberSource, Usage},
    process_limits::CONNECTIONS,
    query::Assessment,
    recorder::SourceState,
    text::escape,
};

/// The start of every metric's name.
const PREFIX: &str = "keyviz_fanout";

/// All reasons to read the configuration file again, and all results. The process does not start with an invalid file, so the
/// trigger `start` has only the result `applied`.
const TRIGGERS: [&str; 4] = ["watch", "poll", "signal", "control"];
const RESULTS: [&str; 3] = ["applied", "unchanged", "rejected"];

/// How many hexadecimal digits of a hash are used. A metric is a floating-point number and can't hold more exactly.
const HASH_DIGITS: usize = 12;

/// Names and values.
type Labels = Vec<(&'static str, String)>;
/// A gauge for numbers that are never negative.
type Number = Gauge<u64, AtomicU64>;

/// The process's metrics.
pub struct Metrics {
    registry: Registry,
    requests: Family<Labels, Counter>,
    fanouts: Histogram,
    calls: Family<Labels, Histogram, fn() -> Histogram>,
    results: Family<Labels, Counter>,
    bytes: Family<Labels, Counter>,
    /// All nodes with metrics, and the reasons that were counted for each. The lock is held while metrics are added or
    /// removed, so that none is forgotten.
    known: Mutex<BTreeMap<String, BTreeSet<&'static str>>>,
    generation: Number,
    hash: Number,
    reloads: Family<Labels, Counter>,
    reload_ok: Number,
    reload_ok_at: Gauge,
    connections: Connections,
}

/// Values that are read when Prometheus asks.
#[derive(Clone, Debug, Default)]
pub struct Current {
    /// The peers, and whether the breaker of each is open.
    pub breakers: Vec<(String, bool)>,
    /// What requests use now.
    pub usage: Usage,
    /// Where members were looked for.
    pub sources: Vec<MemberSource>,
    /// How many members of the cluster are not asked.
    pub unlisted: usize,
    /// Further metrics: name, description and value.
    pub(crate) numbers: Vec<(&'static str, &'static str, u64)>,
    /// Which nodes tell their metrics and their hot keys.
    pub(crate) node_sources: Vec<SourceState>,
    /// What is unusual.
    pub(crate) findings: Option<Arc<Assessment>>,
    /// How the metrics name it.
    pub(crate) naming: Naming,
}

/// The text format of the metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// `OpenMetrics` 1.0, if the client asks for it.
    OpenMetrics,
    /// The text format 0.0.4 of Prometheus.
    Text,
}

impl Default for Metrics {
    fn default() -> Self {
        let mut registry = Registry::with_prefix(PREFIX);
        let all = &mut registry;
        let (fanouts, calls) = (seconds(), Family::new_with_constructor(seconds as fn() -> _));
        let help = "Time to ask all nodes and merge their answers";
        all.register_with_unit("fanout_duration", help, Unit::Seconds, fanouts.clone());
        all.register_with_unit("peer_duration", "Time that calls to a node took", Unit::Seconds, calls.clone());
        let metrics = Self {
            requests: registered(all, "requests", "HTTP requests answered"),
            fanouts,
            calls,
            results: registered(all, "peer_results", "Calls by node and result: ok, or why the call failed"),
            bytes: registered(all, "peer_body_bytes", "Bytes of answers that were read"),
            known: Mutex::default(),
            generation: registered(all, "config_generation", "Number of the configuration in use"),
            hash: registered(all, "config_hash", "First 48 bits of the SHA-256 of the applied file; 0 without a file"),
            reloads: registered(all, "config_reloads", "Attempts to load the file, by trigger and result"),
            reload_ok: registered(all, "config_last_reload_successful", "1 if the last attempt to reload succeeded"),
            reload_ok_at: registered(
                all,
                "config_last_reload_success_timestamp_seconds",
                "Time of the last successful attempt to reload",
            ),
            connections: connections(all),
            registry,
        };
        // All counters begin with the value 0. Otherwise `rate()` in Prometheus would miss the first event.
        for (trigger, result) in TRIGGERS.into_iter().flat_map(|trigger| RESULTS.map(|result| (trigger, result))) {
            drop(metrics.reloads.get_or_create(&labels([("trigger", trigger), ("result", result)])));
        }
        drop(metrics.reloads.get_or_create(&labels([("trigger", "start"), ("result", "applied")])));
        metrics
    }
}

/// A new metric that is in `registry`.
fn registered<M: Metric + Clone + Default>(registry: &mut Registry, name: &str, help: &str) -> M {
    let metric = M::default();
    registry.register(name, help, metric.clone());
    metric
}

/// A histogram for durations from 1 ms to 33 s.
fn seconds() -> Histogram {
    Histogram::new(exponential_buckets(0.001, 2.0, 16))
}

fn labels<const N: usize>(labels: [(&'static str, &str); N]) -> Labels {
    labels.map(|(name, value)| (name, value.to_owned())).into()
}

impl Metrics {
    /// Counts an answered request. `path` is a route, not the path that the caller sent.
    pub fn request(&self, path: &'static str, status: u16) {
        self.requests.get_or_create(&labels([("path", path), ("status", &status.to_string())])).inc();
    }

    /// Records a request to all nodes: how long it took, and the result of each call.
    pub fn fanout<'a>(&self, took: Duration, calls: impl IntoIterator<Item = CallResult<'a>>) {
        self.fanouts.observe(took.as_secs_f64());
        let mut known = self.known();
        for CallResult { node, reason, duration, bytes } in calls {
            known.entry(node.to_owned()).or_default().insert(reason);
            let node = ("node", node);
            self.calls.get_or_create(&labels([node])).observe(duration.as_secs_f64());
            self.bytes.get_or_create(&labels([node])).inc_by(bytes);
            self.results.get_or_create(&labels([node, ("reason", reason)])).inc();
        }
    }

    /// Removes the metrics of all nodes that are not in `names`. Call this when the list of peers has changed. If a call
    /// to a removed node is still in flight, its metrics come back until the next reload.
    pub fn keep_nodes<'a>(&self, names: impl Iterator<Item = &'a str>) {
        let names: BTreeSet<&str> = names.collect();
        for (node, reasons) in self.known().extract_if(.., |node, _| !names.contains(node.as_str())) {
            let node = ("node", &*node);
            self.calls.remove(&labels([node]));
            self.bytes.remove(&labels([node]));
            for reason in reasons {
                self.results.remove(&labels([node, ("reason", reason)]));
            }
        }
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<String, BTreeSet<&'static str>>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts an attempt to load the configuration file. `trigger` is `start`, `watch`, `poll`, `signal` or `control`. `result` is
    /// `applied`, `unchanged` or `rejected`.
    pub fn reloaded(&self, trigger: &'static str, result: &'static str) {
        self.reloads.get_or_create(&labels([("trigger", trigger), ("result", result)])).inc();
    }

    /// Sets whether the last attempt to load the file succeeded. An unchanged file is a success too.
    pub fn last_attempt(&self, ok: bool, at_unix_s: i64) {
        self.reload_ok.set(ok.into());
        if ok {
            self.reload_ok_at.set(at_unix_s);
        }
    }

    /// Sets the configuration in use. `sha256` is the hash of its file in hexadecimal, or `None` without a file.
    pub fn configured(&self, generation: u64, sha256: Option<&str>) {
        self.generation.set(generation);
        let digits = sha256.and_then(|hex| hex.get(..HASH_DIGITS));
        self.hash.set(digits.and_then(|digits| u64::from_str_radix(digits, 16).ok()).unwrap_or(0));
    }

    /// The metrics that a server updates for its connections.
    pub fn connections(&self) -> Connections {
        self.connections.clone()
    }

    /// All metrics as text.
    pub fn render(&self, format: Format, current: &Current) -> Result<String, fmt::Error> {
        // These metrics get a new registry for each answer. In a shared one, removed peers would stay, and two answers
        // at the same time would disturb each other.
        let mut now = Registry::with_prefix(PREFIX);
        current.register(&mut now);
        let mut process = Registry::default();
        register_descriptors(&mut process);
        let mut out = String::new();
        for registry in [&self.registry, &now, &process] {
            text::encode_registry(&mut out, registry)?;
        }
        text::encode_eof(&mut out)?;
        match format {
            Format::OpenMetrics => Ok(out),
            Format::Text => to_text(&out),
        }
    }
}

fn connections(registry: &mut Registry) -> Connections {
    // The only reason. Alerts may ask for it.
    let by_reason = registry.sub_registry_with_label(("reason".into(), "limit".into()));
    let refused = registered(by_reason, "connections_refused", "Connections over the limit");
    let max: Number = registered(registry, "connections_max", "Most connections of clients at the same time");
    max.set(CONNECTIONS as u64);
    let stalled = "Connections closed because the client did not read its answer";
    Connections {
        open: registered(registry, "connections", "Open connections of clients"),
        accepted: registered(registry, "connections_accepted", "Connections accepted within the limit"),
        refused,
        evicted: registered(registry, "connections_evicted", "Idle connections closed for a new one at the limit"),
        stalled: registered(registry, "connections_stalled", stalled),
        accept_errors: registered(registry, "accept_errors", "Failed attempts to accept a connection"),
    }
}

impl Current {
    fn register(&self, registry: &mut Registry) {
        let help = "1 if the peer is not asked because it failed too often";
        let open: Family<Labels, Gauge> = registered(registry, "peer_breaker_open", help);
        for (node, is_open) in &self.breakers {
            open.get_or_create(&labels([("node", node)])).set((*is_open).into());
        }
        let Usage { requests, memory } = self.usage;
        let numbers = [
            ("fanouts_in_flight", "Requests that ask all nodes, or whose answer is being sent", requests),
            ("memory_in_use_bytes", "Memory that requests have reserved; fanout.memory_budget is the limit", memory),
            ("unlisted_members", "Members of the cluster whose address is not known", self.unlisted as u64),
        ];
        for (name, help, value) in iter::chain(numbers, self.numbers.iter().copied()) {
            registered::<Number>(registry, name, help).set(value);
        }
        // Memory was once counted by kind.
        let by_kind: Family<Labels, Number> = registered(registry, "memory_bytes", "Old name of memory_in_use_bytes");
        by_kind.get_or_create(&labels([("kind", "all")])).set(memory);
        let members: Family<Labels, Number> =
            registered(registry, "members", "Members of the cluster by the source that lists them");
        let help = "When the source listed its members the last time";
        let read_at: Family<Labels, Gauge> = registered(registry, "members_read_timestamp_seconds", help);
        for MemberSource { source, members: found, at, .. } in &self.sources {
            let label = labels([("source", source)]);
            members.get_or_create(&label).set(found.len() as u64);
            read_at.get_or_create(&label).set(at.map_or(0, Timestamp::as_second));
        }
        let help = "1 if a node's metrics or hot keys have answered before and fail, or if it refuses the token";
        let failing: Family<Labels, Gauge> = registered(registry, "source_failing", help);
        let was_asked = |state: &&SourceState| state.ok || state.error.is_some();
        for SourceState { source, node, needs_attention, .. } in self.node_sources.iter().filter(was_asked) {
            failing
                .get_or_create(&labels([("source", source.as_str()), ("node", &escape(node))]))
                .set((*needs_attention).into());
        }
        if let Some(findings) = &self.findings {
            findings::register(findings, &self.naming, registry);
        }
    }
}

/// Adds the number of open files and its limit, with the usual names of Prometheus clients.
fn register_descriptors(registry: &mut Registry) {
    // One entry is the directory itself, which is open for this.
    let open = fs::read_dir("/proc/self/fd").ok().map(|entries| entries.count().saturating_sub(1) as u64);
    let max = getrlimit(Resource::Nofile).current;
    for (name, help, value) in [
        ("process_open_fds", "Number of open file descriptors", open),
        ("process_max_fds", "Maximum number of open file descriptors", max),
    ] {
        if let Some(value) = value {
            registered::<Number>(registry, name, help).set(value);
        }
    }
}

impl Format {
    /// Chooses the format by the `Accept` header of the request.
    pub fn accepted(accept: &str) -> Self {
        if accept.contains("application/openmetrics-text") { Self::OpenMetrics } else { Self::Text }
    }

    /// The value for `Content-Type`.
    pub fn media_type(self) -> &'static str {
        match self {
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
            Self::Text => "text/plain; version=0.0.4; charset=utf-8",
        }
    }
}

/// In the text format, the description of a counter has the suffix `_total` too. Units and the end mark don't exist.
fn to_text(openmetrics: &str) -> Result<String, fmt::Error> {
    let types = openmetrics.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" counter"));
    let counters: HashSet<&str> = types.collect();
    let mut out = String::with_capacity(openmetrics.len());
    for line in openmetrics.lines().filter(|line| *line != "# EOF" && !line.starts_with("# UNIT ")) {
        match line.splitn(4, ' ').collect::<Vec<_>>()[..] {
            ["#", keyword, name, rest] if counters.contains(name) => {
                writeln!(out, "# {keyword} {name}_total {rest}")?;
            }
            _ => writeln!(out, "{line}")?,
        }
    }
    Ok(out)
}

#[cfg(test)]
mod tests;
