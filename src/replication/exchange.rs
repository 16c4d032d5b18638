//! What two daemons that record tell each other, so that both have everything: one may have been away while a node still had its
//! windows, or have a new disk.

use std::{sync::Arc, time::Instant};

use crate::{
    config,
    history::{BYTES_PER_CELL, Copied, Counted, Group, History, HistoryError, Inventory, Members, Wanted},
    matrix::first,
    nodes::{Context, Deadline, Snapshot},
};

/// Only other daemons ask for this path.
pub(crate) const HISTORY_PATH: &str = "/admin/api/v1/keyviz/history";

/// A group needs so many times the memory of its JSON, in which counts are compressed.
const UNPACKED: u64 = 4;

/// The answer to another daemon: what is recorded, or the counts of the group that `query` names. `None` if there are none.
pub(crate) async fn copy_for_daemon(
    context: &Context,
    history: &Arc<History>,
    query: &str,
) -> Result<Option<Vec<u8>>, HistoryError> {
    let Some(group) = first(query, "group") else {
        let inventory = history.run(|store| store.inventory()).await?;
        return Ok(serde_json::to_vec(&inventory).ok());
    };
    let Some(group) = Group::parse(&group) else { return Ok(None) };
    let wanted = Wanted {
        from_unix_ms: Some(group.from_ms + 1),
        to_unix_ms: Some(group.end_ms() + 1),
        ..Wanted::all(group.counted, context.snapshot.clock().now_ms())
    };
    let (columns, rows) = history.run(move |store| store.size(&wanted, usize::MAX)).await?;
    // If there is no memory soon, this goes on all the same: the other daemon may need what this one has.
    let mut memory = context.permit.memory();
    let _ = memory.need(columns * rows as u64 * BYTES_PER_CELL, Deadline::within(context.snapshot.timeout())).await;
    let copied = history.run(move |store| store.copy(group)).await?;
    Ok(copied.and_then(|copied| serde_json::to_vec(&copied).ok()))
}

/// Copies columns that another daemon has recorded and this one has missed, until `end`. `ask` sends it a query. Returns how many, and
/// whether there is more. `None` if the other daemon does not answer.
pub(crate) async fn copy_missed<F: Future<Output = Option<Vec<u8>>>>(
    snapshot: &Snapshot,
    history: &Arc<History>,
    ask: impl Fn(String) -> F,
    end: Instant,
) -> Result<Option<(usize, bool)>, HistoryError> {
    let theirs = ask(String::new()).await.and_then(|json| serde_json::from_slice::<Inventory>(&json).ok());
    let Some(theirs) = theirs else { return Ok(None) };
    let oldest = oldest_to_copy(snapshot, history).await?;
    let mut missed = history.run(|store| store.inventory()).await?.missed(&theirs, oldest);
    missed.retain(|group| group.counted != Counted::Keys || snapshot.config.history.hot_keys);
    history.run(move |store| store.copy_facts(&theirs, oldest)).await?;
    let (mut taken, mut has_more) = (0, false);
    for group in missed {
        if Instant::now() > end || !history.has_space() {
            return Ok(Some((taken, true)));
        }
        let columns = take_over(snapshot, history, group, &ask).await?;
        has_more |= columns.is_none();
        taken += columns.unwrap_or_default();
    }
    Ok(Some((taken, has_more)))
}

/// Copies the newest hot keys, which only one daemon asks the nodes for.
pub(crate) async fn copy_hot_keys<F: Future<Output = Option<Vec<u8>>>>(
    snapshot: &Snapshot,
    history: &Arc<History>,
    ask: impl Fn(String) -> F,
) -> Result<(), HistoryError> {
    let Some(step_ms) = history.run(|store| store.step_ms(Counted::Writes)).await? else { return Ok(()) };
    let now_ms = snapshot.clock().now_ms();
    // The last window of a group is copied when the next one has begun.
    let mut groups = [now_ms - 2 * step_ms, now_ms].map(|end| Group::of(Counted::Keys, end, step_ms)).to_vec();
    groups.dedup();
    for group in groups {
        take_over(snapshot, history, group, &ask).await?;
    }
    Ok(())
}

/// Copies one group. Returns how many columns were better than the own ones. `None` if that was not possible.
async fn take_over<F: Future<Output = Option<Vec<u8>>>>(
    snapshot: &Snapshot,
    history: &Arc<History>,
    group: Group,
    ask: impl Fn(String) -> F,
) -> Result<Option<usize>, HistoryError> {
    let Some(json) = ask(format!("group={group}")).await else { return Ok(None) };
    let mut memory = snapshot.limits.unlimited().memory();
    if memory.need(UNPACKED * json.len() as u64, Deadline::within(snapshot.timeout())).await.is_err() {
        return Ok(None);
    }
    let Ok(copied) = serde_json::from_slice::<Copied>(&json) else { return Ok(None) };
    let members = Members { nodes: snapshot.each_once(), clock: snapshot.clock() };
    match history.run(move |store| store.take_over(group, copied, &members)).await {
        // A newer version may have packed it in another way.
        Err(HistoryError::Copied(_)) => Ok(None),
        taken => taken.map(Some),
    }
}

/// What is older would soon be deleted again.
async fn oldest_to_copy(snapshot: &Snapshot, history: &Arc<History>) -> Result<i64, HistoryError> {
    let config::History { keep, max_size, .. } = snapshot.config.history;
    let kept = snapshot.clock().now_ms().saturating_sub(i64::try_from(keep.as_millis()).unwrap_or(i64::MAX));
    let (size, times, _) = history.run(|store| store.facts()).await?;
    let is_full = size > max_size / 4 * 3;
    Ok(times.filter(|_| is_full).map_or(kept, |(oldest, _)| oldest.max(kept)))
}
