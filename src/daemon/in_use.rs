//! The values that are really in use, where they are not the configured ones.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use serde_json::Value as Json;

use super::configuration::Active;
use crate::{
    config::{Adjusted, AdminUrl, Origin, REDACTED, Step, beside, show_duration, show_size},
    questions::node_matrix::expected_step_ms,
};

/// What the program around the service does itself.
#[derive(Clone, Debug, Default)]
pub(super) struct Host {
    pub(super) program: Program,
    /// It gave the service a [`LocalSource`](crate::LocalSource).
    pub(super) has_node: bool,
    /// It gave the service a [`Membership`](crate::Membership).
    pub(super) has_peers: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) enum Program {
    /// One that embeds this crate.
    #[default]
    Other,
    /// The daemon, with its control socket if it has one.
    Daemon(Option<PathBuf>),
}

/// Keys that a program which embeds this crate does not follow, and why.
const OF_THE_DAEMON: [(&[&str], &str); 3] = [
    (&["server.listen", "server.tls_cert_file", "server.tls_key_file", "server.shutdown_grace"], SERVES_ITSELF),
    (&["server.control_socket"], "the program that embeds keyviz-fanout has no control socket"),
    (&["log.level"], "the program that embeds keyviz-fanout has its own logger"),
];
const SERVES_ITSELF: &str = "the program that embeds keyviz-fanout has its own server";
const OWN_NODE: &str = "the program that embeds keyviz-fanout is the node on this host";

/// Every key by table with its value in use, and the keys for which that is not simply the configured value.
pub(super) fn values(active: &Active, host: &Host) -> (Json, Vec<Adjusted>) {
    let loaded = &active.candidate.loaded;
    let mut values = Values { active, effective: loaded.effective(), adjusted: loaded.adjusted.clone() };
    values.limits();
    values.server(&host.program);
    values.nodes(host);
    values.files();
    values.adjusted.sort_by(|a, b| a.key.cmp(&b.key));
    (values.effective, values.adjusted)
}

struct Values<'a> {
    active: &'a Active,
    effective: Json,
    adjusted: Vec<Adjusted>,
}

impl Values<'_> {
    fn limits(&mut self) {
        let snapshot = &self.active.snapshot;
        let (fanout, budget) = (&snapshot.config.fanout, snapshot.limits.budget());
        let why = if budget > fanout.memory_budget {
            "this is the smallest budget"
        } else {
            "the memory limit of this process, such as MemoryMax=, has no room for more"
        };
        self.overrule("fanout.memory_budget", show_size(budget), why);
        let connect_timeout = show_duration(fanout.connect_timeout.min(fanout.timeout));
        self.overrule("fanout.connect_timeout", connect_timeout, "fanout.timeout includes the time to connect");
        if snapshot.config.merge.step == Step::Auto
            && let Some(step_ms) = expected_step_ms(Step::Auto, snapshot)
        {
            let step = show_duration(Duration::from_millis(step_ms.unsigned_abs()));
            self.choose("merge.step", step, "the median of the nodes' own windows");
        }
    }

    fn server(&mut self, program: &Program) {
        let snapshot = &self.active.snapshot;
        let server = &snapshot.config.server;
        match snapshot.listen.map(|listen| listen.to_string()) {
            Some(listen) if server.listen.port() == 0 => {
                self.choose("server.listen", listen, "port 0 picks a free port");
            }
            Some(listen) => self.overrule("server.listen", listen, SERVES_ITSELF),
            None => {}
        }
        match program {
            Program::Daemon(Some(socket)) if server.control_socket.is_none() => {
                self.choose("server.control_socket", socket.to_string_lossy(), "the commands find it by the file");
            }
            Program::Daemon(Some(_)) => self.resolve("server.control_socket", server.control_socket.as_deref()),
            Program::Daemon(None) => {}
            Program::Other => {
                for (keys, why) in OF_THE_DAEMON {
                    let keys = keys.iter().filter(|key| **key != "server.listen" || snapshot.listen.is_none());
                    keys.for_each(|key| self.ignore(key, why));
                }
            }
        }
    }

    fn nodes(&mut self, host: &Host) {
        let snapshot = &self.active.snapshot;
        let config = &snapshot.config;
        if host.has_node {
            self.ignore("local.source", OWN_NODE);
            self.ignore("local.url", OWN_NODE);
        }
        if let Some(name) = snapshot.local.as_ref().map(|local| &*local.name) {
            let why = if host.has_node { OWN_NODE } else { "host and port of local.url" };
            if snapshot.additions.local_name.is_empty() {
                self.choose("local.name", name, why);
            } else {
                self.overrule("local.name", name, why);
            }
        }
        if host.has_peers {
            let peers: Json = snapshot.peers.iter().map(|peer| &*peer.name).collect();
            self.overrule("fanout.peers", peers, "the program that embeds keyviz-fanout has its own list of peers");
        } else if !config.membership.raft.is_empty() && config.membership.admin_url.is_none() {
            let why = if config.local.node().is_some() { "like local.url" } else { "the nodes' default" };
            self.choose("membership.admin_url", AdminUrl::like(config.local.node()).0, why);
        }
    }

    fn files(&mut self) {
        let candidate = &self.active.candidate;
        for (key, written) in candidate.loaded.files() {
            if candidate.files.get(key).is_some() {
                self.resolve(key, Some(written));
            } else {
                // Only a configuration made in code runs without its files. The value may be the secret itself.
                *self.value(key) = REDACTED.into();
                self.overrule(key, "", "one of the named files can't be used, and the log says why");
            }
        }
        self.resolve("history.dir", candidate.loaded.config.history.dir.as_deref());
    }

    fn resolve(&mut self, key: &'static str, written: Option<&Path>) {
        let Some(written) = written.filter(|_| self.adjusted.iter().all(|known| known.key != key)) else { return };
        let path = beside(self.active.candidate.path(), written);
        let why = "a relative path starts at the folder of the file, and ~ is the home folder";
        self.choose(key, path.to_string_lossy(), why);
    }

    /// The configured value leaves the choice to the daemon, so it stays among the effective ones.
    fn choose(&mut self, key: &'static str, in_use: impl Into<Json>, why: &str) {
        let (configured, in_use) = (self.value(key).clone(), in_use.into());
        self.adjusted.extend((configured != in_use).then(|| Adjusted::chosen(key, configured, in_use, why)));
    }

    fn overrule(&mut self, key: &'static str, in_use: impl Into<Json>, why: &str) {
        let in_use = in_use.into();
        let configured = std::mem::replace(self.value(key), in_use.clone());
        if configured != in_use {
            self.adjusted.retain(|earlier| earlier.key != key);
            self.adjusted.push(Adjusted::overruled(key, configured, in_use, why));
        }
    }

    /// The key has no effect. That is worth telling only if somebody has set it.
    fn ignore(&mut self, key: &'static str, why: &str) {
        if self.active.candidate.loaded.origins.get(key).is_some_and(|origin| *origin != Origin::Default) {
            let configured = self.value(key).clone();
            self.adjusted.push(Adjusted::overruled(key, configured, Json::Null, why));
        }
    }

    fn value(&mut self, key: &str) -> &mut Json {
        let (table, name) = key.split_once('.').unwrap_or_default();
        &mut self.effective[table][name]
    }
}
