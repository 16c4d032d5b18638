//! Stores what the metrics of the nodes tell: how often clients use each command, what that costs, and how the nodes are doing.

use std::{collections::BTreeSet, sync::Arc};

use super::{readings::Readings, sources::Sources};
use crate::{
    elastickv::Groups,
    history::{Counted, History, HistoryError, Recorded, Store, Wanted},
    matrix::Table,
    node_metrics::{Growth, RequestColumns},
    nodes::{Context, Node, Snapshot},
    signals::{Reading, Tally},
};

/// What is kept of the nodes' metrics from one window to the next.
#[derive(Debug, Default)]
pub(super) struct Counting {
    growth: Growth,
    requests: RequestColumns,
    tally: Tally,
    pub(super) totals: Readings,
}

/// Asks all nodes for their metrics, and stores what has happened since the last time.
pub(super) async fn record_commands(
    context: &Context,
    history: &Arc<History>,
    sources: &Sources,
    Counting { growth, requests, tally, totals }: &mut Counting,
) -> Result<(), HistoryError> {
    let known = history.run(|store| Ok((store.step_ms(Counted::Writes)?, store.recorded(Counted::Writes)?)));
    let (Some(step_ms), recorded) = known.await? else { return Ok(()) };
    // Answers come at different times. Only columns that were over before the first one have all of them.
    let (asked_ms, mut readings) = (context.snapshot.clock().now_ms(), Vec::new());
    for (metrics, at_ms) in sources.metrics(context).await {
        let groups = metrics.health.as_ref().map(|health| health.groups.clone()).unwrap_or_default();
        readings.extend(metrics.node.clone().map(|node| Reading { node, is_up: Some(true), groups }));
        totals.add(&metrics, at_ms);
        growth.add(metrics, at_ms, step_ms, |share| {
            requests.add(share);
            tally.add(share, step_ms);
        });
    }
    add_silent_members(&mut readings, &context.snapshot, &recorded);
    let (table, health) = (requests.finished(asked_ms), tally.finish(&readings, asked_ms, step_ms));
    let (ends, members) = (table.ends.clone(), context.snapshot.each_once());
    let stored = history.run(move |store| {
        add_health(store, health, &members, step_ms)?;
        let mut recorded = store.recorded(Counted::Commands)?;
        let answered = RequestColumns::answered(&table).into_iter();
        let nodes = answered.map(|ids| numbers(&mut recorded, &members, |id| ids.contains(&id))).collect();
        store.add(Counted::Commands, step_ms, &Table { nodes, ..table }, &[])
    });
    stored.await?;
    requests.forget(&ends);
    Ok(())
}

/// Adds the members that have not told their metrics. All were asked for their matrix a moment ago, which shows who is up.
fn add_silent_members(readings: &mut Vec<Reading>, snapshot: &Snapshot, recorded: &Recorded) {
    let asked = snapshot.each_once().into_iter().map(|node| {
        let id = node.id().or_else(|| recorded.id(&node));
        (id.is_some(), id.unwrap_or_else(|| node.name.clone()), is_up(&node))
    });
    let members: Vec<_> = asked.chain(snapshot.unlisted().into_iter().map(|id| (true, id, None))).collect();
    // A member without an id may be one of those that have told them.
    let has_strangers = readings.iter().any(|reading| members.iter().all(|(_, id, _)| *id != reading.node));
    for (has_id, node, is_up) in members {
        let may_have_told = !has_id && has_strangers && is_up != Some(false);
        if !may_have_told && readings.iter().all(|reading| reading.node != node) {
            readings.push(Reading { node, is_up, groups: Groups::new() });
        }
    }
}

/// An error says nothing: it can come from a proxy or a daemon in front of the node.
fn is_up(node: &Node) -> Option<bool> {
    let known = node.state.get();
    match known.failing {
        None => known.last_success.map(|_| true),
        Some(reason) => reason.is_outage().then_some(false),
    }
}

/// A column may be there already: as a copy from another daemon, or from before a restart.
fn add_health(
    store: &mut Store,
    columns: Vec<(Table, BTreeSet<String>)>,
    members: &[Arc<Node>],
    step_ms: i64,
) -> Result<(), HistoryError> {
    let mut recorded = store.recorded(Counted::Health)?;
    for (table, ids) in columns {
        let end = table.ends[0];
        let same = Wanted { from_unix_ms: Some(end), to_unix_ms: Some(end + 1), ..Wanted::all(Counted::Health, end) };
        if store.size(&same, 1)?.1 == 0 {
            let nodes = vec![numbers(&mut recorded, members, |id| ids.contains(id))];
            store.add(Counted::Health, step_ms, &Table { nodes, ..table }, &[])?;
        }
    }
    Ok(())
}

fn numbers(recorded: &mut Recorded, members: &[Arc<Node>], has_told: impl Fn(&str) -> bool) -> Vec<u32> {
    recorded.numbers(members.iter().filter(|node| node.id().is_some_and(|id| has_told(&id))))
}
