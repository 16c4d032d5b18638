//! Plays what real nodes have answered through the daemon's own path: the recorder, the history and the HTTP API.
//!
//! The daemon takes the time from its nodes, so a replay does not wait for the next window. `tests/replay/record.py` makes the
//! recordings, and `make replay` prints what the daemon says about each of their scenarios.

mod nodes;
mod recording;
mod score;
mod simulated;
mod tests;

use std::{fs::OpenOptions, io::Write, ops::Range, os::unix::fs::OpenOptionsExt, sync::Arc};

use async_std::task;
use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::Value;
use surf::http::{Method, Request, Response, Url};
use tempfile::TempDir;

use self::nodes::Nodes;
pub(crate) use self::recording::{Recording, Scenario};
use crate::{Service, api, config, session::Role};

/// A daemon with an empty history, and the nodes of a recording.
pub(crate) struct Replay {
    recording: &'static Recording,
    nodes: Nodes,
    service: Arc<Service>,
    _folder: TempDir,
}

impl Replay {
    /// The nodes have no windows that end before `from_unix_ms`. `more` is added to the configuration.
    pub(crate) fn new(recording: &'static Recording, from_unix_ms: i64, more: &str) -> Self {
        let (folder, nodes) = (tempfile::tempdir().unwrap(), Nodes::new(recording, from_unix_ms));
        let key = OpenOptions::new().write(true).create_new(true).mode(0o600).open(folder.path().join("key"));
        key.unwrap().write_all(BASE64_STANDARD.encode([7; 64]).as_bytes()).unwrap();
        let (peers, path) = (nodes.addresses(), folder.path().display());
        let metrics = if recording.has_metrics() { "node_metrics.url = 'http://{host}:9090/metrics'" } else { "" };
        // A breaker would close by the clock of this host.
        let text = format!(
            "fanout.peers = {peers:?}\nfanout.timeout = '60s'\nfanout.breaker_failures = 0\n{metrics}\n\
             history.dir = '{path}'\nauth.signing_key_file = '{path}/key'\n{more}"
        );
        let client = surf::Client::with_http_client(nodes.clone());
        let service = Service::builder(config::load(&text, None).unwrap()).client(client).build();
        task::block_on(service.open_history());
        Self { recording, nodes, service, _folder: folder }
    }

    /// Plays one scenario of a recording, and some windows before it.
    pub(crate) fn of(recording: &'static Recording, scenario: &str, windows_before: i64) -> Self {
        let Scenario { from_unix_ms, to_unix_ms, .. } = recording.scenario(scenario);
        let replay = Self::new(recording, from_unix_ms - windows_before * recording.step_ms(), "");
        replay.play_until(*to_unix_ms);
        replay
    }

    /// Closes the metrics port of the node with this id.
    pub(crate) fn hide_metrics(&self, node: &str) {
        self.nodes.hide_metrics(node);
    }

    /// Closes all ports of the node with this id.
    pub(crate) fn stop(&self, node: &str) {
        self.nodes.stop(node);
    }

    /// Records each window that ends until then.
    pub(crate) fn play_until(&self, unix_ms: i64) {
        while self.next_window(unix_ms).is_some() {}
    }

    /// Records the next window, unless it ends after `until_unix_ms`. Returns the time in the cluster.
    pub(crate) fn next_window(&self, until_unix_ms: i64) -> Option<i64> {
        let now = self.recording.round_after(self.nodes.now()).filter(|now| *now <= until_unix_ms)?;
        self.nodes.set_time(now);
        task::block_on(self.service.record_once());
        Some(now)
    }

    /// Asks with the role `full`. `target` is what follows `/admin/api/v1/keyviz/`.
    pub(crate) fn get(&self, target: &str) -> Value {
        let (status, body) = self.ask(target, Role::Full);
        assert_eq!(status, 200, "{target}: {body}");
        serde_json::from_str(&body).unwrap()
    }

    /// The status and the body of any answer.
    fn ask(&self, target: &str, role: Role) -> (u16, String) {
        let url = Url::parse(&format!("http://localhost/admin/api/v1/keyviz/{target}")).unwrap();
        let session = self.service.active().own().sessions.unwrap().own(role);
        let mut request = Request::new(Method::Get, url);
        request.insert_header("Cookie", format!("admin_session={session}"));
        let mut response: Response = task::block_on(api::app(Arc::clone(&self.service)).respond(request)).unwrap();
        (response.status().into(), task::block_on(response.body_string()).unwrap())
    }

    /// The recorded rate per second of the keys that begin with `keys`, in the columns that end in this time.
    pub(crate) fn rate(&self, keys: &str, times: &Range<i64>) -> f64 {
        let matrix =
            self.get(&format!("matrix?by=key&rows=1024&from_unix_ms={}&to_unix_ms={}", times.start, times.end));
        let is_wanted =
            |row: &&Value| BASE64_STANDARD.decode(row["start"].as_str().unwrap()).unwrap().starts_with(keys.as_bytes());
        let rows = matrix["rows"].as_array().unwrap().iter().filter(is_wanted);
        let counts = rows.flat_map(|row| row["values"].as_array().unwrap()).map(|count| count.as_f64().unwrap());
        let columns = matrix["column_unix_ms"].as_array().unwrap().iter();
        counts.sum::<f64>() / columns.map(|_| matrix["step_ms"].as_f64().unwrap() / 1000.0).sum::<f64>()
    }

    /// The warnings that last, and are no part of another one. The most important one comes first.
    pub(crate) fn warnings(&self) -> Vec<Value> {
        let mut findings = self.get("findings")["findings"].as_array().unwrap().clone();
        findings
            .retain(|one| one["severity"] == "warning" && one["until_unix_ms"].is_null() && one["part_of"].is_null());
        findings
    }
}
