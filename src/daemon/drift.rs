//! Finds the hosts on which somebody forgot an edit: their daemons have other values for the settings that should be equal.

use std::collections::BTreeMap;

use async_std::future::timeout;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use super::{hints::Hint, service::Service};
use crate::{
    config::{SharedSettings, host_and_port},
    matrix::selected_nodes,
    nodes::{Endpoint, INSTANCE_HEADER, Node, Snapshot, own_timeout},
};

/// The [`SharedSettings`] of a daemon. They are hashes, so the question needs no session, and works without a signing key.
pub(crate) const SETTINGS_HEADER: &str = "X-Keyviz-Shared-Settings";

/// The daemon of another host.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct OtherHost {
    /// Its address.
    daemon: String,
    /// The keys for which it has another value.
    differs_in: Vec<String>,
}

/// The daemons that tell their settings. Nothing is known about those that can't be reached or have an earlier version.
pub(super) async fn compare_with_others(snapshot: &Snapshot) -> Vec<OtherHost> {
    let (own, daemons) = (SharedSettings::of(&snapshot.config), snapshot.other_daemons());
    let answers = daemons
        .iter()
        .map(|(node, daemon)| timeout(own_timeout(&snapshot.config), compare(snapshot, &own, node, daemon)));
    join_all(answers.collect::<Vec<_>>()).await.into_iter().flatten().flatten().collect()
}

/// A hint for each set of keys that differ. It is no more than that, because hosts differ during every rollout.
pub(super) fn hints(hosts: &[OtherHost]) -> Vec<Hint> {
    let mut by_keys: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for OtherHost { daemon, differs_in } in hosts.iter().filter(|host| !host.differs_in.is_empty()) {
        by_keys.entry(differs_in.join(", ")).or_default().push(daemon.as_str());
    }
    let hint = |(keys, daemons): (String, Vec<&str>)| {
        let text = format!(
            "Not the same as on this host: {keys} on {}. Was an edit forgotten, there or here?",
            daemons.join(", ")
        );
        Hint { text, command: None }
    };
    by_keys.into_iter().map(hint).collect()
}

async fn compare(snapshot: &Snapshot, own: &SharedSettings, node: &Node, daemon: &Endpoint) -> Option<OtherHost> {
    let answer = snapshot.ask_whether_ready(node, daemon, "", own_timeout(&snapshot.config)).await?;
    let header = |name| answer.header(name).map(|values| values.last().as_str());
    let theirs = header(SETTINGS_HEADER).filter(|_| header(INSTANCE_HEADER) != Some(snapshot.instance()))?;
    let differs_in = own.differing(theirs)?.into_iter().map(Into::into).collect();
    Some(OtherHost { daemon: host_and_port(&daemon.url), differs_in })
}

impl Service {
    /// The value of [`SETTINGS_HEADER`], if the `query` names one of our nodes. Otherwise, the caller is no daemon of this cluster.
    pub(crate) fn shared_settings(&self, query: &str) -> Option<String> {
        let snapshot = self.snapshot();
        let is_ours = selected_nodes(query).iter().any(|address| snapshot.has_node_at(address));
        is_ours.then(|| SharedSettings::of(&snapshot.config).to_string())
    }
}
