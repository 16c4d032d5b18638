//! The metrics of each node, as it serves them to Prometheus.

use std::{collections::BTreeSet, sync::Arc};

use async_std::task;
use url::Url;

use crate::{
    elastickv::Metrics,
    nodes::{Caller, Context, Endpoint, Failure, Reason},
};

/// Largest answer of a node that is read, bytes. With 512 DynamoDB tables, the most that a node reports, it has about 3 MB.
const MAX_METRICS: u64 = 8 << 20;

/// Asks each node for its metrics. The answer has the URL, and what the node says, or why it does not answer. Nobody is asked if
/// `node_metrics.url` is not set.
pub(crate) fn ask_for_metrics(
    context: &Context,
) -> Vec<impl Future<Output = (String, Result<Metrics, Failure>)> + use<>> {
    let snapshot = &context.snapshot;
    let Some(url) = snapshot.additions.node_metrics_url.as_ref() else { return Vec::new() };
    let hosts: BTreeSet<String> = if url.is_for_all() {
        let nodes = snapshot.each_once();
        nodes.iter().filter_map(|node| node.url()?.host_str().map(str::to_owned)).collect()
    } else {
        BTreeSet::from([String::new()])
    };
    // Nobody's session belongs there.
    let caller = Caller { credentials: snapshot.for_metrics.clone(), ..Caller::default() };
    // Nodes that hang may have used up the time.
    let context = Context { caller: Arc::new(caller), ..context.with_new_deadline() };
    let ask = |url: Url| {
        let context = context.clone();
        async move {
            let (name, path, node) = (url.to_string(), url.path().to_owned(), Endpoint::from(url));
            let answer = async {
                let mut reply = context.get(&node, &path, "", MAX_METRICS).await?;
                let text = reply.body().await?;
                let metrics = task::spawn_blocking(move || Metrics::read(&String::from_utf8_lossy(&text))).await;
                let message =
                    "these are not the metrics of a node; write the address in the node's flag --metricsAddress";
                if metrics.node.is_some() { Ok(metrics) } else { Err(Failure::new(Reason::Decode, message)) }
            };
            (name, answer.await)
        }
    };
    hosts.iter().filter_map(|host| url.of_node(host)).map(ask).collect()
}
