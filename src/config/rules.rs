//! Rules about several keys together.

use std::{collections::BTreeSet, net::IpAddr};

use url::Host;

use super::{
    Adjusted, AuthMode, Config, Loaded, NodeSource, Problem, RaftAddress, Server, Step,
    address::host_and_port,
    kind::{show_duration, show_size},
};
use crate::elastickv::RAFT_PORT;

/// The keys that a rule is about, and a function that says what is wrong. The first of the keys that is in the file is
/// reported.
type Rule = (&'static [&'static str], fn(&Loaded) -> Option<String>);

const RULES: &[Rule] = &[
    (&["fanout.connect_timeout", "fanout.timeout"], connect_timeout_above_timeout),
    (&["fanout.memory_budget", "fanout.body_cap"], budget_below_body_cap),
    (&["server.tls_cert_file", "server.tls_key_file"], |Loaded { config: Config { server, .. }, .. }| {
        needs("server.tls_key_file", server.tls_cert_file.is_some() && server.tls_key_file.is_none())
    }),
    (&["server.tls_key_file", "server.tls_cert_file"], |Loaded { config: Config { server, .. }, .. }| {
        needs("server.tls_cert_file", server.tls_key_file.is_some() && server.tls_cert_file.is_none())
    }),
    (&["fanout.peers", "local.source", "local.url", "membership.raft"], nobody_to_ask),
    (&["local.source", "local.url"], |Loaded { config, .. }| {
        let message = "\"http\" needs local.url, the node's admin address, such as \"http://127.0.0.1:8080\"";
        (config.local.source == NodeSource::Http && config.local.url.is_none()).then(|| message.into())
    }),
    (&["local.url", "local.source"], url_without_source),
    (&["local.url", "local.source", "server.listen"], node_is_this_daemon),
    (&["membership.raft", "fanout.peers", "local.url"], raft_is_admin),
    (&["auth.mode", "server.listen", "server.allow_insecure"], everybody_beyond_loopback),
    (&["server.listen", "server.allow_insecure", "server.tls_cert_file", "auth.mode"], plain_http_beyond_loopback),
    (&["auth.mode", "auth.signing_key_file"], |Loaded { config, .. }| {
        let is_alone = config.auth.mode == AuthMode::Mint && config.auth.signing_key_file.is_none();
        is_alone.then(|| "\"mint\" needs auth.signing_key_file".into())
    }),
    (&["auth.previous_key_file", "auth.signing_key_file"], |Loaded { config: Config { auth, .. }, .. }| {
        needs("auth.signing_key_file", auth.previous_key_file.is_some() && auth.signing_key_file.is_none())
    }),
    (&["merge.step", "history.dir"], |Loaded { config, .. }| {
        let message =
            "the history needs columns of equal width; remove merge.step = \"off\", or leave history.dir empty";
        (config.history.dir.is_some() && config.merge.step == Step::Off).then(|| message.into())
    }),
];

/// Checks a configuration. Rules about `doubtful` keys, which have a mistake in the file, are not checked.
pub(super) fn check(loaded: &Loaded, doubtful: &BTreeSet<&'static str>) -> Vec<Problem> {
    let rules = RULES.iter().filter(|(keys, _)| keys.iter().all(|key| !doubtful.contains(key)));
    let problem = |(keys, broken): &Rule| {
        let key = keys.iter().find(|key| loaded.places.contains_key(*key)).unwrap_or(&keys[0]);
        Some(loaded.problem(key, broken(loaded)?))
    };
    rules.filter_map(problem).collect()
}

/// If the file sets only `fanout.timeout` or `fanout.body_cap`, adapts the default of the key that depends on it.
pub(super) fn adapt_defaults(Loaded { config: Config { fanout, .. }, places, adjusted, .. }: &mut Loaded) {
    let key = "fanout.connect_timeout";
    if !places.contains_key(key) && fanout.connect_timeout > fanout.timeout {
        let [usual, in_use] = [fanout.connect_timeout, fanout.timeout].map(show_duration);
        adjusted.push(Adjusted::chosen(key, usual, in_use, "the default is at most fanout.timeout"));
        fanout.connect_timeout = fanout.timeout;
    }
    let key = "fanout.memory_budget";
    if !places.contains_key(key) && fanout.memory_budget < fanout.body_cap {
        let [usual, in_use] = [fanout.memory_budget, fanout.body_cap].map(show_size);
        adjusted.push(Adjusted::chosen(key, usual, in_use, "the default is at least fanout.body_cap"));
        fanout.memory_budget = fanout.body_cap;
    }
}

fn needs(name: &str, is_missing: bool) -> Option<String> {
    is_missing.then(|| format!("needs {name} too"))
}

fn connect_timeout_above_timeout(Loaded { config, .. }: &Loaded) -> Option<String> {
    let (connect, timeout) = (config.fanout.connect_timeout, config.fanout.timeout);
    let [longer, limit] = [connect, timeout].map(show_duration);
    let message = format!("{longer} is longer than fanout.timeout ({limit}), which includes the time to connect");
    (connect > timeout).then_some(message)
}

fn budget_below_body_cap(Loaded { config, .. }: &Loaded) -> Option<String> {
    let (budget, cap) = (config.fanout.memory_budget, config.fanout.body_cap);
    let [lower, limit] = [budget, cap].map(show_size);
    let message = format!("{lower} is below fanout.body_cap, {limit}; no answer of that size could be read");
    (budget < cap).then_some(message)
}

fn nobody_to_ask(loaded: &Loaded) -> Option<String> {
    let Config { local, fanout, membership, .. } = &loaded.config;
    let is_empty = local.source == NodeSource::None && fanout.peers.is_empty() && membership.raft.is_empty();
    let message = "nobody to ask: name nodes in fanout.peers, or set local.source = \"http\" and local.url for a node on \
                   this host, or let membership.raft find them";
    (is_empty && !loaded.has_nodes && url_without_source(loaded).is_none()).then(|| message.into())
}

fn url_without_source(loaded: &Loaded) -> Option<String> {
    // If the file sets local.source to "none", the operator may keep the URL for later.
    let is_unused = loaded.config.local.url.is_some() && !loaded.places.contains_key("local.source");
    let message = "has no effect, because local.source is \"none\" by default; set local.source = \"http\" or remove this \
                   line";
    is_unused.then(|| message.into())
}

fn node_is_this_daemon(Loaded { config, .. }: &Loaded) -> Option<String> {
    let (url, listen) = (config.local.node()?, config.server.listen);
    let own = listen.ip().to_canonical();
    let node = match url.host()? {
        Host::Domain("localhost") if own.is_loopback() => own,
        Host::Domain("localhost") => IpAddr::from([127, 0, 0, 1]),
        Host::Domain(_) => return None,
        Host::Ipv4(address) => address.into(),
        Host::Ipv6(address) => address.to_canonical(),
    };
    let covers = |any: IpAddr, other: IpAddr| any.is_unspecified() && other.is_loopback();
    let is_same = node == own || covers(own, node) || covers(node, own);
    let message = format!(
        "is the address of this daemon (server.listen is \"{listen}\"), which would ask itself; write the admin address of \
         the node, such as \"http://127.0.0.1:8080\""
    );
    (is_same && url.port_or_known_default() == Some(listen.port())).then_some(message)
}

/// `membership.raft` names an admin address, which does not speak Raft.
fn raft_is_admin(Loaded { config, .. }: &Loaded) -> Option<String> {
    let admin = config.fanout.peers.iter().map(|peer| &peer.url).chain(config.local.node());
    let admin: BTreeSet<String> = admin.map(host_and_port).collect();
    let wrong = config.membership.raft.iter().map(RaftAddress::as_str).find(|raft| admin.contains(*raft))?;
    let host = wrong.rsplit_once(':').map_or(wrong, |(host, _)| host);
    Some(format!(
        "{wrong} is the admin address of a node; write its Raft address (the node's flag --address), such as \
         \"{host}:{RAFT_PORT}\", or \"auto\" for the node on this host"
    ))
}

/// Whether other hosts can reach the daemon, and the file does not allow everything there.
fn needs_protection(server: &Server) -> bool {
    !server.allow_insecure && !server.listen.ip().to_canonical().is_loopback()
}

fn everybody_beyond_loopback(Loaded { config, .. }: &Loaded) -> Option<String> {
    let message = format!(
        "with \"none\" anyone who reaches {} can read; listen on 127.0.0.1, choose another auth.mode, or set \
         server.allow_insecure = true",
        config.server.listen
    );
    (needs_protection(&config.server) && config.auth.mode == AuthMode::None).then_some(message)
}

fn plain_http_beyond_loopback(Loaded { config: Config { server, auth, .. }, .. }: &Loaded) -> Option<String> {
    let message = format!(
        "{} can be reached from other hosts, and plain HTTP does not encrypt session cookies; name a certificate in \
         server.tls_cert_file, listen on 127.0.0.1 behind a TLS proxy, or set server.allow_insecure = true",
        server.listen
    );
    let is_plain = server.tls_cert_file.is_none() && auth.mode != AuthMode::None;
    (needs_protection(server) && is_plain).then_some(message)
}
