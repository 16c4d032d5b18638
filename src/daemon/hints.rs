//! What this installation can't see, and the one step that helps. A hint is no fault, so it leaves the exit code of `status` alone.
//!
//! Many clusters are deployed with elastickv's `scripts/rolling-update.sh`, which takes variables instead of flags. So a step on
//! the nodes names both.

use serde::{Deserialize, Serialize};

use super::{configuration::Active, peer_view::PeerView};
use crate::{
    config::AuthMode,
    nodes::{Reason, Role},
    recorder::{Cause, Recording, SourceKind, SourceState},
    text::listed,
};

/// Reads the command line of the node on this host, and edits the configuration to fit it.
const INIT: &str = "sudo keyviz-fanout init --write";

/// The node's certificate, at the paths of elastickv's manual. It fits, because daemons reach each other under the nodes' names.
const CERTIFICATE: &str = "--tls-cert /etc/elastickv/admin-tls.crt --tls-key /etc/elastickv/admin-tls.key";

/// Something that could be better, and how.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hint {
    /// Whole sentences.
    pub(crate) text: String,
    /// What to run. It is printed in one line, so that it can be copied.
    pub(crate) command: Option<String>,
}

/// What `status` has found out.
pub(super) struct Checked<'a> {
    pub(super) active: &'a Active,
    pub(super) nodes: Vec<&'a PeerView>,
    pub(super) recording: &'a Recording,
    pub(super) sources: &'a [SourceState],
    /// Whether nodes have counted traffic lately, and none of it has a label.
    pub(super) lacks_labels: bool,
}

impl Checked<'_> {
    /// The one that hides most comes first.
    pub(super) fn hints(&self) -> Vec<Hint> {
        let signing_key = self.signing_key();
        // Without the key, nothing is recorded, and its step sets up the metrics, too.
        let metrics = if signing_key.is_some() { [None, None] } else { [self.own_metrics(), self.other_metrics()] };
        let listeners = [self.own_listener(), self.other_listeners()];
        let others = [self.certificates(), self.counting(), signing_key, self.hot_keys()];
        listeners.into_iter().chain(others).chain(metrics).chain([self.labels()]).flatten().collect()
    }

    /// The package's `local.url` is a guess, so nobody should restart a node because of it.
    fn own_listener(&self) -> Option<Hint> {
        self.failing(|node, reason| node.role == Role::Own && has_never_listened(node, reason))?;
        let text = "There is no answer from the node on this host. If it does not run, start it again. If it runs, this takes \
                    its address (local.url) from its command line, or names the flag that it lacks:";
        Some(with_init(text.to_owned()))
    }

    fn other_listeners(&self) -> Option<Hint> {
        let nodes = self.failing(|node, reason| node.role != Role::Own && has_never_listened(node, reason))?;
        // A node refuses to start with this address and no certificate.
        let step = start_with(
            "--adminEnabled --adminListen 0.0.0.0:8080 --adminTLSCertFile FILE --adminTLSKeyFile FILE",
            "ADMIN_ENABLED=true ADMIN_ADDRESS=0.0.0.0:8080 ADMIN_TLS_CERT_FILE=FILE ADMIN_TLS_KEY_FILE=FILE",
        );
        let what = "If a node does not run, start it again. If it runs, its admin port is closed.";
        Some(text(format!("There is no answer from {nodes}. {what} {step}")))
    }

    fn certificates(&self) -> Option<Hint> {
        let nodes = self.failing(|_, reason| reason == Reason::Tls)?;
        let text = format!(
            "Nothing is known of {nodes}, because TLS fails. If the CA of all nodes is not in tls.ca_file, name it:"
        );
        Some(Hint { text, command: Some(format!("{INIT} --ca-file FILE")) })
    }

    fn counting(&self) -> Option<Hint> {
        let nodes = self.failing(|node, _| node.counts_nothing)?;
        Some(text(format!(
            "No traffic is counted on {nodes}. {}",
            start_with("--keyvizEnabled", "KEYVIZ_ENABLED=true")
        )))
    }

    fn signing_key(&self) -> Option<Hint> {
        let is_needed = self.active.snapshot.config.auth.mode == AuthMode::Forward || self.recording.missing.is_some();
        let text = "There is no history, no latency and no finding about a key, because this daemon lacks the cluster's signing \
                    key (auth.signing_key_file). This copies it from the node on this host:";
        (is_needed && self.active.candidate.materials.sessions.is_none()).then(|| with_init(text.to_owned()))
    }

    fn hot_keys(&self) -> Option<Hint> {
        let is_off = |state: &&SourceState| state.cause == Cause::SwitchedOff;
        let nodes = names(self.sources.iter().filter(is_off))?;
        let step = start_with("--keyvizHotKeysEnabled", "KEYVIZ_HOT_KEYS_ENABLED=true");
        Some(text(format!("Single keys are not counted on {nodes}, so findings name only key ranges there. {step}")))
    }

    fn own_metrics(&self) -> Option<Hint> {
        if self.active.snapshot.additions.node_metrics_url.is_none() {
            let text = "Latency, errors and hot reads are not known, because node_metrics.url is not set. The nodes need no flag \
                        for them. This takes the address from the node on this host:";
            return Some(with_init(text.to_owned()));
        }
        let own = self.lacking_metrics().find(|state| state.is_own)?;
        let what = if own.cause == Cause::Token { "token (--metricsToken)" } else { "address (--metricsAddress)" };
        let node = &own.node;
        let text = format!(
            "Latency, errors and hot reads of {node} are not known. This takes the {what} from its command line:"
        );
        // What answered before has the right address.
        (own.cause == Cause::Token || !own.needs_attention).then(|| with_init(text))
    }

    fn other_metrics(&self) -> Option<Hint> {
        let is_open = |state: &&SourceState| !state.is_own && (!state.needs_attention || state.cause == Cause::Token);
        let lacking: Vec<_> = self.lacking_metrics().filter(is_open).collect();
        let lack = format!("Latency, errors and hot reads of {} are not known.", names(lacking.iter().copied())?);
        if lacking.iter().all(|state| state.cause == Cause::DaemonHasNone) {
            return Some(with_init(format!("{lack} Upgrade keyviz-fanout there, and then run there:")));
        }
        let snapshot = &self.active.snapshot;
        let listen = snapshot.listen.unwrap_or(snapshot.config.server.listen);
        // Without an error, this daemon has not even tried: its own listener is not safe for sessions.
        let is_ready = !listen.ip().is_loopback() && lacking.iter().all(|state| state.error.is_some());
        let hosts = if is_ready { "on their hosts" } else { "on each host" };
        let text = format!(
            "{lack} Daemons that reach each other pass them on, so no node needs another flag. Run this {hosts}, with the \
             node's certificate (--adminTLSCertFile, ADMIN_TLS_CERT_FILE) and its key. It opens port {}:",
            listen.port()
        );
        Some(Hint { text, command: Some(format!("{INIT} --listen 0.0.0.0:{} {CERTIFICATE}", listen.port())) })
    }

    fn labels(&self) -> Option<Hint> {
        let step = start_with("--keyvizLabelsEnabled", "KEYVIZ_LABELS_ENABLED=true");
        let lack = "Redis, DynamoDB, S3 and SQS can't be told apart, and the rates of keys can be far off.";
        self.lacks_labels.then(|| text(format!("{lack} {step}")))
    }

    /// A node that does not run has no metrics at any address, so no setting helps there.
    fn lacking_metrics(&self) -> impl Iterator<Item = &SourceState> {
        let lacking = self.sources.iter().filter(|state| state.source == SourceKind::Metrics && !state.ok);
        lacking.filter(|state| !self.nodes.iter().any(|node| node.is_unreached(&state.node)))
    }

    /// The nodes that have just failed in this way. `None` if there are none.
    fn failing(&self, is_wanted: impl Fn(&PeerView, Reason) -> bool) -> Option<String> {
        let has_failed = |node: &&&PeerView| {
            node.answers == Some(false) && node.last_error.as_ref().is_some_and(|error| is_wanted(node, error.reason))
        };
        let entries: Vec<_> = self.nodes.iter().filter(has_failed).map(|node| &node.entry).collect();
        (!entries.is_empty()).then(|| listed(&entries))
    }
}

fn has_never_listened(node: &PeerView, reason: Reason) -> bool {
    reason == Reason::Refused && node.last_success.is_none()
}

/// `None` if there are none.
fn names<'a>(states: impl Iterator<Item = &'a SourceState>) -> Option<String> {
    let mut names: Vec<_> = states.map(|state| &state.node).collect();
    names.sort_unstable();
    (!names.is_empty()).then(|| listed(&names))
}

fn start_with(flags: &str, variables: &str) -> String {
    format!("Start the nodes with {flags}, or run rolling-update.sh with {variables}.")
}

fn text(text: String) -> Hint {
    Hint { text, command: None }
}

fn with_init(text: String) -> Hint {
    Hint { text, command: Some(INIT.to_owned()) }
}
