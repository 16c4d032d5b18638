//! All keys of the file, and a configuration in the form of the file.

use std::{fmt::Write, sync::LazyLock};

use serde_json::Value as Json;
use toml::de::DeValue;

use super::{
    AuthMode, Config, Dedupe, Loaded, NodeSource, Record,
    kind::{
        ADMIN_URL, COUNT, FILE, FILTER, FLAG, HOSTS, LIMITS, LISTEN, METRICS_URL, NAME, NODE_URL, PATTERNS, PEERS,
        PUBLIC_URL, RAFT, SOCKET, STEP, ValueError, choice, duration, size,
    },
};

/// When a changed key takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reload {
    /// From the next request on.
    Live,
    /// After a restart.
    Restart,
}

/// A key of the file. [`KEYS`] has all of them.
#[derive(Debug)]
pub struct Key {
    /// Table and key, `fanout.timeout`.
    pub name: &'static str,
    /// When a change takes effect.
    pub reload: Reload,
    /// What it means, in whole sentences, with code in backticks. All documentation uses this text.
    pub meaning: &'static str,
    kind: &'static str,
    bounds: &'static str,
    /// Reads a value into the configuration.
    pub(super) read: fn(&mut Loaded, &DeValue<'_>) -> Result<(), ValueError>,
    show: fn(&Loaded) -> Json,
    /// Copies the value from the second configuration to the first.
    pub(super) copy: fn(&mut Loaded, &Loaded),
}

impl Key {
    /// Its type in a word or two: `duration`, `"window" or "slot"`.
    pub fn kind(&self) -> String {
        self.kind.into()
    }

    /// The bounds of the value, `10ms…5m`. May be empty.
    pub fn bounds(&self) -> String {
        self.bounds.into()
    }

    /// The default, as it is written in the file.
    pub fn default_value(&self) -> Json {
        static DEFAULTS: LazyLock<Loaded> = LazyLock::new(Loaded::default);
        self.show(&DEFAULTS)
    }

    /// The value, as it is written in the file.
    pub(super) fn show(&self, loaded: &Loaded) -> Json {
        (self.show)(loaded)
    }

    /// The name of its table and its name there, `fanout` and `timeout`.
    pub fn parts(&self) -> (&'static str, &'static str) {
        self.name.split_once('.').unwrap_or(("", self.name))
    }
}

/// The tables of the file, each with its keys.
pub(super) fn tables() -> impl Iterator<Item = (&'static str, &'static [Key])> {
    KEYS.chunk_by(|a, b| a.parts().0 == b.parts().0).map(|keys| (keys[0].parts().0, keys))
}

/// Every key by table, each value as in the file. As TOML it loads as the same `Config`. Keys that have no field in `Config`
/// have their defaults: [`Loaded::effective`] has their values.
pub fn effective(config: &Config) -> Json {
    Loaded { config: config.clone(), ..Loaded::default() }.effective()
}

impl Loaded {
    /// Every key by table, each value as in the file.
    pub fn effective(&self) -> Json {
        let table = |(name, keys): (_, &'static [Key])| {
            (name, keys.iter().map(|key| (key.parts().1, key.show(self))).collect::<Json>())
        };
        tables().map(table).collect()
    }
}

/// The same as the text of a TOML file, with the origin of each value in a comment.
pub fn effective_toml(loaded: &Loaded) -> String {
    let mut text = String::new();
    for (table, keys) in tables() {
        let separator = if text.is_empty() { "" } else { "\n" };
        let _ = writeln!(text, "{separator}[{table}]");
        for key in keys {
            let value = inline_toml(&key.show(loaded));
            let origin = loaded.origins.get(key.name).map_or_else(String::new, |origin| format!("  # {origin}"));
            let _ = writeln!(text, "{} = {value}{origin}", key.parts().1);
        }
    }
    text
}

/// A value on one line.
pub(super) fn inline_toml(value: &Json) -> String {
    toml::Value::try_from(value).map_or_else(|_| value.to_string(), |value| value.to_string())
}

/// Each line has the name of a key, the field of [`Loaded`] with its value, its kind, and when a change takes effect.
macro_rules! keys {
    ($($name:literal in $part:ident $(.$field:ident)+: $kind:expr, $reload:ident, $meaning:literal;)*) => {
        /// Every key of the file, grouped by table. The loader, introspection and the documentation use this list.
        pub static KEYS: &[Key] = &[$(Key {
            name: $name,
            reload: Reload::$reload,
            meaning: $meaning,
            kind: $kind.word,
            bounds: $kind.bounds,
            read: |loaded, value| {
                loaded.$part$(.$field)+ = $kind.read(value)?;
                Ok(())
            },
            show: |loaded| ($kind.show)(&loaded.$part$(.$field)+),
            copy: |loaded, from| loaded.$part$(.$field)+.clone_from(&from.$part$(.$field)+),
        }),*];
    };
}

keys! {
    "server.listen" in config.server.listen: LISTEN, Restart,
        "Address of the web page and the API. Plain HTTP is allowed on loopback only, because session cookies travel \
         over it: set `server.tls_cert_file` to listen elsewhere. Port 0 picks a free port.";
    "server.control_socket" in config.server.control_socket: SOCKET, Restart,
        "Unix socket for `keyviz-fanout reload` and `keyviz-fanout status`. Only the daemon's user and group can use \
         it. Empty: both commands find the daemon's own one by the configuration file, if the daemon has a folder for \
         it, such as `/run`.";
    "server.tls_cert_file" in config.server.tls_cert_file: FILE, Live,
        "PEM file with the certificate chain, the server's own certificate first. With it and `server.tls_key_file`, \
         the daemon serves only HTTPS. It loads a renewed file without a restart. It still uses an expired \
         certificate, and logs a warning.";
    "server.tls_key_file" in config.server.tls_key_file: FILE, Live,
        "PEM file with the private key of the certificate, not encrypted (PKCS#8, PKCS#1 or SEC1).";
    "server.allow_insecure" in config.server.allow_insecure: FLAG, Live,
        "Allows plain HTTP, and `auth.mode = \"none\"`, on addresses other than loopback. Others on the network can \
         then read session cookies.";
    "server.metrics_token_file" in config.server.metrics_token_file: FILE, Live,
        "File with a bearer token. With this token, Prometheus on another host can read `/metrics` without a session.";
    "server.metrics_user_keys" in additions.metrics_user_keys: FLAG, Live,
        "Lets alerts say which key is hot, such as `session:42`. Everybody who can read `/metrics`, uses Prometheus or \
         gets an alert then sees such keys. Without it, alerts name only the key range.";
    "server.public_url" in additions.public_url: PUBLIC_URL, Live,
        "Where people reach the web page, such as `https://n1.example:8090`, or `https://ops.example/keyviz` behind a \
         proxy that removes this path. Alerts link to it. Its host is also a valid name in `Host` headers.";
    "server.allowed_hosts" in config.server.allowed_hosts: HOSTS, Live,
        "More names for this host that requests may have in their `Host` header, such as the name of a proxy in \
         front. A request with an unknown name gets 421. This protects the API from DNS rebinding.";
    "server.shutdown_grace" in config.server.shutdown_grace: duration("0s…1day"), Live,
        "How long requests in flight may take to finish after SIGTERM.";
    "local.source" in config.local.source: choice::<NodeSource>("\"http\" or \"none\""), Live,
        "`\"http\"`: there is a node on this host, at `local.url`. `\"none\"`: ask only the peers. The file must name \
         a node or a peer.";
    "local.url" in config.local.url: NODE_URL, Live,
        "Admin address of the node on this host, `http://host:port` or `https://host:port`.";
    "local.name" in additions.local_name: NAME, Live,
        "Name of the node on this host in answers. Empty: host and port of `local.url`.";
    "fanout.peers" in config.fanout.peers: PEERS, Live,
        "Nodes of the cluster, as `host:port`, `[v6]:port`, `http://host:port` or `https://host:port`. Every host can \
         have the same list: the daemon recognizes the node on its own host and asks it only once. With \
         `dns+http://name:port` or `dns+https://name:port`, each address of the name is a node.";
    "fanout.timeout" in config.fanout.timeout: duration("10ms…5m"), Live,
        "How long a request may take to ask all nodes, from name lookup to the last byte. All nodes are asked at the \
         same time, so a dead node delays an answer by at most this time.";
    "fanout.connect_timeout" in config.fanout.connect_timeout: duration("1ms…5m"), Live,
        "How long name lookup and connecting may take, as a part of `fanout.timeout`. If not set: 500ms, or \
         `fanout.timeout` if that is shorter.";
    "fanout.body_cap" in config.fanout.body_cap: size("1KiB…4GiB"), Live,
        "Largest answer that is read from a node. A node that sends more is left out.";
    "fanout.memory_budget" in config.fanout.memory_budget: size("1KiB…1TiB"), Live,
        "Memory for all requests together: the nodes' answers, as received, decoded and merged. What does not fit is \
         reported as `overload` or `too_large`. At least `fanout.body_cap`. Values below 32MiB count as 32MiB. A \
         higher budget needs a higher `MemoryMax=` in the systemd unit: 1.3 times the budget plus 64 MiB.";
    "fanout.breaker_failures" in config.fanout.breaker_failures: COUNT, Live,
        "If a peer can't be reached this many times in a row, it is no longer asked. The daemon checks in the \
         background whether it is back. 0: always ask it. The node on this host is always asked.";
    "membership.raft" in config.membership.raft: RAFT, Live,
        "Finds the nodes that `fanout.peers` does not list. These are Raft addresses of nodes (`--address`), as \
         `host:port`. Every 30 seconds, the first node that answers lists all members. `\"auto\"`: port 50051 on each \
         address of this host. `\"auto:50061\"`: another port. If nodes have several Raft groups, name one address for each: advice about who leads them \
         needs it.";
    "membership.admin_url" in config.membership.admin_url: ADMIN_URL, Live,
        "Admin address of the members that were found, such as `\"http://{host}:8080\"`. `{host}` is the host of the \
         member's Raft address. If not set: scheme and port are those of `local.url`.";
    "node_metrics.url" in additions.node_metrics_url: METRICS_URL, Live,
        "Metrics of the nodes (`--metricsAddress`), such as `\"http://{host}:9090/metrics\"`. `{host}` is the host of each \
         node. Without it, this is the node on this host, and the other daemons pass on those of theirs. They tell how long each command takes and how often it fails, \
         what clients read, and the Raft addresses for advice. Empty: they are not read.";
    "node_metrics.token_file" in additions.node_metrics_token_file: FILE, Live,
        "File with the bearer token for the metrics of the nodes (`--metricsToken`). Nodes need one if other hosts can read \
         their metrics.";
    "merge.step" in config.merge.step: STEP, Live,
        "Width of a column. `\"auto\"`: as wide as the nodes' own windows. `\"off\"`: one column for each timestamp. \
         Or a duration.";
    "merge.dedupe" in config.merge.dedupe: choice::<Dedupe>("\"window\" or \"slot\""), Live,
        "When windows of two nodes are the same window. `\"window\"`: if they have the same timestamp. `\"slot\"`: if \
         they are at the same position in each node's own sequence of windows. With today's elastickv, `\"slot\"` \
         counts too few writes.";
    "history.dir" in config.history.dir: FILE, Live,
        "Folder for the history. Empty: nothing is recorded. The package uses `/var/lib/keyviz-fanout`. Recording needs \
         `auth.signing_key_file`, or nodes that answer without a session.";
    "history.keep" in config.history.keep: duration("1s…10years"), Live,
        "How long the history goes back. Columns are at least a minute wide after a day, and ten minutes after a week.";
    "history.max_size" in config.history.max_size: size("64KiB…1TiB"), Live,
        "Largest size of the history on disk. If there is more, the oldest data is deleted first.";
    "history.hot_keys" in config.history.hot_keys: FLAG, Live,
        "Also records the hot keys of the eight hottest ranges. `false`: nodes are asked for hot keys only when a user \
         does. Nodes write each such request to their audit log.";
    "history.patterns" in additions.patterns: PATTERNS, Live,
        "Key patterns of your own, such as `[\"cache:user:*\", \"s3://media/img/*\"]`. `*` stands for any text, and no \
         other character is special. Keys that match one of them are counted there from the next window on. The daemon \
         learns patterns for all other keys.";
    "history.record" in additions.record: choice::<Record>("\"always\" or \"auto\""), Live,
        "`\"auto\"`: if the daemons of a cluster reach each other (`server.listen`), two of them record for all, and the others \
         ask them. `\"always\"`: this daemon records in any case.";
    "findings.ignore" in additions.ignored: PATTERNS, Live,
        "Keys and key patterns whose traffic is never a finding, such as `[\"import:*\", \"dynamodb://events/*\"]`. Slow \
         requests and errors are still reported.";
    "findings.limits" in additions.limits: LIMITS, Live,
        "Keys and key patterns with a limit of their own, in write requests per second, such as `[\"job:*=500\"]`. They are a \
         warning from this rate on, whatever is usual, and never below it.";
    "auth.mode" in config.auth.mode: choice::<AuthMode>("\"forward\", \"mint\" or \"none\""), Live,
        "Who may read. `\"forward\"`: the nodes decide; they get the caller's session. `\"mint\"`: the daemon checks \
         the session itself. For the nodes, it makes its own read-only session, valid for a minute. No user's cookie \
         leaves this host. `\"none\"`: everybody who can reach the port.";
    "auth.signing_key_file" in config.auth.signing_key_file: FILE, Live,
        "File with the cluster's session signing key: base64 of 64 bytes, mode 0640 or stricter. `\"mint\"` needs it, \
         and so does the history if the nodes want a session. With `\"none\"`, the daemon signs in to the nodes with \
         it.";
    "auth.previous_key_file" in config.auth.previous_key_file: FILE, Live,
        "File with the previous signing key. Sessions signed with it stay valid while you change keys.";
    "tls.ca_file" in config.tls.ca_file: FILE, Live,
        "PEM file with extra root certificates for `https://` nodes, or with a node's self-signed certificate. A node \
         needs TLS 1.2 or later, and a certificate for its name or address in `fanout.peers` or `local.url`.";
    "log.level" in config.log.level: FILTER, Live,
        "Log level (`off`, `error`, `warn`, `info`, `debug` or `trace`), or a filter such as \
         `\"warn,keyviz_fanout=debug\"`. The environment variable `RUST_LOG` overrides it.";
}
