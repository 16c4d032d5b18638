//! Stores how often clients use each command, and how long it takes: from the metrics of the nodes.

use std::sync::Arc;

use super::sources::Sources;
use crate::{
    history::{Counted, History, HistoryError},
    node_metrics::Growth,
    nodes::Context,
};

/// Asks all nodes for their metrics, and stores the requests since the last time.
pub(super) async fn record_commands(
    context: &Context,
    history: &Arc<History>,
    sources: &Sources,
    growth: &mut Growth,
) -> Result<(), HistoryError> {
    let Some(step_ms) = history.run(|store| store.step_ms(Counted::Writes)).await? else { return Ok(()) };
    // Answers come at different times. Only columns that were over before the first one have all of them.
    let asked_ms = context.snapshot.clock().now_ms();
    let answers = sources.metrics(context).await;
    for (metrics, at_ms) in answers {
        growth.add(metrics, at_ms, step_ms);
    }
    let mut table = growth.finished(asked_ms);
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
    growth.forget(&ends);
    Ok(())
}
