//! The daemons of other hosts. Each runs next to a node, at the port at which this daemon listens.

use std::{collections::HashSet, sync::Arc, time::Duration};

use async_std::future::timeout;
use surf::http::{Method, Response, headers::CONTENT_TYPE};

use super::{
    caller::{Caller, GUARD_HEADER},
    node::{Endpoint, Node},
    snapshot::Snapshot,
};
use crate::{
    http::{accept_compressed, unpacked},
    lookup::literal,
    words::words,
};

/// Marks requests between daemons. The daemon that gets one answers for the whole cluster, and never asks another daemon.
pub(crate) const ASKED_FOR_HEADER: &str = "X-Keyviz-Asked-For";

/// This path tells what a daemon can record, and its settings. It needs no session, and costs nothing.
pub(crate) const READY_PATH: &str = "/admin/readyz";

words! {
    /// For whom another daemon asks.
    pub(crate) enum AskedFor {
        /// One of its callers.
        Caller = "caller",
        /// One of its callers who may not see user keys, whatever `auth.mode` of this daemon allows.
        Reader = "reader",
        /// Itself: it stands by, or copies what this daemon has recorded.
        Daemon = "daemon",
    }
}

impl Snapshot {
    /// The address of the daemon on the host of `node`. `None` if that is this daemon, or if this one listens on loopback: then
    /// the others most likely do so, too, and no session may leave this host in plain text.
    pub(crate) fn daemon_beside(&self, node: &Node) -> Option<Endpoint> {
        let listen = self.listen.unwrap_or(self.config.server.listen);
        let Endpoint { mut url, certificate_name } = node.endpoint()?.clone();
        let scheme = if self.config.server.tls_cert_file.is_some() { "https" } else { "http" };
        // What goes to the node only with TLS must not go to the daemon without it.
        if url.scheme() == "https" && scheme == "http" {
            return None;
        }
        url.set_scheme(scheme).and_then(|()| url.set_port(Some(listen.port()))).ok()?;
        let at = literal(&url);
        let is_reached = !listen.ip().is_loopback() || at.is_some_and(|at| at.ip().is_loopback());
        (is_reached && at != Some(listen)).then_some(Endpoint { url, certificate_name })
    }

    /// The daemon beside each other node. A host can have several nodes, and then its daemon comes with the lowest id.
    pub(crate) fn other_daemons(&self) -> Vec<(Arc<Node>, Endpoint)> {
        let (mut nodes, mut known) = (self.others(), HashSet::new());
        nodes.sort_by_cached_key(|node| (node.id().is_none(), node.id()));
        let daemons = nodes.into_iter().filter_map(|node| Some((Arc::clone(&node), self.daemon_beside(&node)?)));
        daemons.filter(|(_, daemon)| known.insert(daemon.url.clone())).collect()
    }

    /// Asks for [`READY_PATH`], with `more` parameters. The query has the addresses of the `node` beside the daemon: one that does not
    /// know them belongs to another cluster. `None` if there is no answer with status 200 within this time.
    pub(crate) async fn ask_whether_ready(
        &self,
        node: &Node,
        daemon: &Endpoint,
        more: &str,
        within: Duration,
    ) -> Option<Response> {
        let addresses = node.state.get().addresses.into_iter().map(|at| at.to_string()).chain([node.name.clone()]);
        let query = addresses.map(|at| format!("node={at}&")).collect::<String>() + more;
        let (target, asked) = ((READY_PATH, query.trim_end_matches('&')), (&Caller::default(), AskedFor::Daemon));
        let answer = self.send_to_daemon(daemon, (Method::Get, Vec::new()), target, asked, within).await?;
        (answer.status() == 200).then_some(answer)
    }

    /// Sends any request to another daemon, with a body of JSON. `None` if there is no answer within this time.
    pub(crate) async fn send_to_daemon(
        &self,
        daemon: &Endpoint,
        (method, body): (Method, Vec<u8>),
        target: (&str, &str),
        (caller, asked_for): (&Caller, AskedFor),
        within: Duration,
    ) -> Option<Response> {
        let _turn = self.limits.calls.turn().await;
        let mut request = self.client.request(method, daemon, target, caller);
        if !body.is_empty() {
            request.set_body(body);
            request.insert_header(CONTENT_TYPE, "application/json");
        }
        // With this header, it would answer for its own node alone.
        request.remove_header(GUARD_HEADER);
        request.insert_header(ASKED_FOR_HEADER, asked_for.as_str());
        accept_compressed(&mut request);
        Some(unpacked(timeout(within, self.client.http.send(request)).await.ok()?.ok()?.into()))
    }
}
