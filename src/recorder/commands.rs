//! Stores how often clients use each command, and how long it takes: from the metrics of the nodes.

use std::sync::{Arc, Mutex, PoisonError};

use futures_util::future::join_all;

use crate::{
    config::AdminUrl,
    history::{Counted, History, HistoryError},
    node_metrics::Growth,
    nodes::Context,
    questions::ask_for_metrics,
};

/// Only one of several nodes is asked.
const ONE_NODE: &str = "only the node on this host is asked, and findings need all: start the nodes with --metricsAddress \
    0.0.0.0:9090 and --metricsToken, and set node_metrics.url = \"http://{host}:9090/metrics\"";

fn asks_one_of_several(context: &Context) -> bool {
    let snapshot = &context.snapshot;
    let is_for_all = snapshot.additions.node_metrics_url.as_ref().is_none_or(AdminUrl::is_for_all);
    !is_for_all && snapshot.each_once().len() > 1
}

/// Asks all nodes for their metrics, and stores the requests since the last time. Returns why nodes did not answer.
pub(super) async fn record_commands(
    context: &Context,
    history: &Arc<History>,
    growth: &Mutex<Growth>,
) -> Result<Option<String>, HistoryError> {
    let Some(step_ms) = history.run(|store| store.step_ms(Counted::Writes)).await? else { return Ok(None) };
    let answers = join_all(ask_for_metrics(context)).await;
    let now_ms = context.snapshot.clock().now_ms();
    let mut error = None;
    let growth = || growth.lock().unwrap_or_else(PoisonError::into_inner);
    let mut table = {
        let mut growth = growth();
        for (name, answer) in answers {
            match answer {
                Ok(metrics) => growth.add(metrics, now_ms, step_ms),
                Err(failure) => error = error.or(Some(format!("{name}: {}", failure.message))),
            }
        }
        growth.finished(now_ms)
    };
    let (ends, members) = (table.ends.clone(), context.snapshot.each_once());
    let stored = history.run(move |store| {
        let mut recorded = store.recorded(Counted::Commands)?;
        let numbers = Growth::answered(&table)
            .into_iter()
            .map(|ids| recorded.numbers(members.iter().filter(|node| node.id().is_some_and(|id| ids.contains(&&*id)))));
        table.nodes = numbers.collect();
        store.add(Counted::Commands, step_ms, &table, &[])
    });
    stored.await?;
    growth().forget(&ends);
    Ok(error.or_else(|| asks_one_of_several(context).then(|| ONE_NODE.to_owned())))
}
