//! What nodes know about the cluster: its Raft groups, their leaders and members.

use std::{collections::BTreeMap, mem};

use futures_util::{
    FutureExt,
    future::{join_all, select_ok},
};
use serde_json::Value;

use super::{MetricsSource, Way};
use crate::{
    elastickv::RaftPort,
    findings::Group,
    nodes::{Cluster, Context, own_timeout, raft_addresses},
    raft,
};

/// The Raft groups, as the first node that answers knows them.
pub(crate) async fn raft_groups(context: &Context) -> Vec<Value> {
    for node in context.snapshot.each_once() {
        // A node that hangs must not use up the time of the others.
        if let Ok(mut cluster) = context.with_new_deadline().ask_one(&node, &Cluster).await {
            return cluster["groups"].as_array_mut().map(mem::take).unwrap_or_default();
        }
    }
    Vec::new()
}

/// Most Raft ports that are asked.
const MAX_ASKED: usize = 32;

/// Finds the Raft address of each member in each Raft group, as far as possible. A command that changes who leads a group needs
/// them.
///
/// Each group has a port of its own on each node, and no interface lists them all. There are two ways:
/// - `node_metrics.url`: the metrics of each node have the members of all groups. They come first, because they say for sure
///   which group a port belongs to.
/// - `membership.raft` names a port of the group. The port does not say which group it belongs to. But it says who leads the
///   group, and that is enough if this node leads only one.
pub(crate) async fn raft_ports(context: &Context, groups: &BTreeMap<u64, Group>) -> Vec<RaftPort> {
    let mut ports = from_metrics(context).await;
    let addresses = raft_addresses(&context.snapshot.config.membership.raft);
    let asked =
        addresses.iter().take(MAX_ASKED).map(|address| raft::group(address, own_timeout(&context.snapshot.config)));
    for found in join_all(asked).await.into_iter().flatten() {
        let mut led = groups.iter().filter(|(_, group)| group.leader.as_ref() == Some(&found.leader));
        if let (Some((&group, _)), None) = (led.next(), led.next()) {
            let port = |(raft::Member { id, address }, is_learner)| RaftPort { group, node: id, address, is_learner };
            ports.extend(found.members.into_iter().map(port));
        }
    }
    ports
}

/// The ports in the metrics of the first node that tells them.
async fn from_metrics(context: &Context) -> Vec<RaftPort> {
    let sources = MetricsSource::all(&context.snapshot);
    // Other daemons pass on only the counters.
    let ways = sources.iter().flat_map(|source| source.ways.iter().map(move |way| (source, way)));
    let asked = ways.filter(|(_, way)| matches!(way, Way::Direct(_))).map(|(source, way)| {
        let members = source.ask(context, way).map(|answer| answer.ok().map(|metrics| metrics.members));
        members.map(|members| members.filter(|members| !members.is_empty()).ok_or(())).boxed()
    });
    let asked: Vec<_> = asked.collect();
    if asked.is_empty() {
        Vec::new()
    } else {
        select_ok(asked).await.map_or_else(|()| Vec::new(), |(members, _)| members)
    }
}
