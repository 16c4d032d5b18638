//! A daemon that records takes from the history of another one: it may have been away while a node still had its windows, or have a
//! new disk.

use std::{collections::HashSet, sync::Arc, time::Instant};

use super::{
    notes::{ALL, NotShared, share_notes},
    other::{GET, NotTold, Other},
};
use crate::{
    history::{
        BYTES_PER_CELL, Copied, Counted, Fingerprint, Group, History, HistoryError, Inventory, Members, Store, Taken,
        Wanted,
    },
    matrix::first,
    nodes::{Context, Deadline, Own},
};

/// Only other daemons ask for this path.
pub(crate) const HISTORY_PATH: &str = "/admin/api/v1/keyviz/history";

/// A group needs so many times the memory of its JSON, in which counts are compressed.
const UNPACKED: u64 = 4;

/// Daemons with the same `history.keep` delete a group at most so long after each other: in their next round. Milliseconds.
const DELETED_WITHIN_MS: i64 = 600_000;

/// How copying from one daemon went.
#[derive(Debug, Default)]
pub(crate) struct Copying {
    /// How many columns were better than the own ones.
    pub(crate) columns: usize,
    /// The copies that have nothing more to offer.
    pub(crate) merged: Vec<Fingerprint>,
    /// Whether it must go on in the next window.
    pub(crate) is_unfinished: bool,
    pub(crate) obstacle: Option<Obstacle>,
}

/// Why something that another daemon has is not here.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Obstacle {
    #[error(transparent)]
    NotTold(#[from] NotTold),
    #[error("{0}")]
    History(String),
    #[error("the disk has little free space, and that is left to new windows")]
    Space,
    #[error("other requests use fanout.memory_budget")]
    Memory,
    #[error("its older data does not fit into history.max_size")]
    MaxSize,
    #[error("its older data is outside history.keep of this host")]
    Keep,
    #[error("some of its columns are of nodes that tell no id")]
    NoIds,
}

impl From<HistoryError> for Obstacle {
    fn from(error: HistoryError) -> Self {
        Self::History(error.to_string())
    }
}

impl From<NotShared> for Obstacle {
    fn from(error: NotShared) -> Self {
        match error {
            NotShared::NotTold(error) => error.into(),
            NotShared::History(error) => error.into(),
        }
    }
}

/// The answer to another daemon: what is recorded, or the counts of the group that `query` names. `None` if there are none.
pub(crate) async fn copy_for_daemon(
    context: &Context,
    history: &Arc<History>,
    query: &str,
) -> Result<Option<Vec<u8>>, HistoryError> {
    let Some(group) = first(query, "group") else {
        let inventory = if first(query, ALL).is_some() { Store::inventory } else { Store::inventory_for_earlier };
        return Ok(serde_json::to_vec(&history.run(move |store| inventory(store)).await?).ok());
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

/// Takes everything from `other` that is new or better, until `end`. Copies that were `merged` before are not fetched again.
pub(crate) async fn copy_from(
    own: &Own,
    history: &Arc<History>,
    (other, merged): (&Other, &HashSet<Fingerprint>),
    end: Instant,
) -> Copying {
    let mut copying = Copying::default();
    if let Err(obstacle) = copying.run(own, history, (other, merged), end).await {
        (copying.obstacle, copying.is_unfinished) = (Some(obstacle), true);
    }
    copying
}

impl Copying {
    async fn run(
        &mut self,
        own: &Own,
        history: &Arc<History>,
        (other, merged): (&Other, &HashSet<Fingerprint>),
        end: Instant,
    ) -> Result<(), Obstacle> {
        let theirs: Inventory = other.get(own, (HISTORY_PATH, &format!("{ALL}=1"))).await?;
        // A daemon with a full disk takes no notes, and its columns are needed all the more.
        self.obstacle = share_notes(own, history, other, false).await.err().map(Obstacle::from);
        let groups = history.run(|store| store.inventory()).await?.differences(&theirs, merged);
        let oldest = history.run(move |store| store.copy_facts(&theirs).map(|()| store.copied_from_ms())).await?;
        let limits = &own.snapshot.config.history;
        let has_keys = |group: &Group| Counted::OF_KEYS.contains(&group.counted);
        for (group, fingerprint) in groups.into_iter().filter(|(group, _)| limits.hot_keys || !has_keys(group)) {
            if group.end_ms() < oldest {
                self.obstacle =
                    self.obstacle.take().or((group.end_ms() < oldest - DELETED_WITHIN_MS).then_some(Obstacle::Keep));
                continue;
            }
            let (size, times, _) = history.run(|store| store.facts()).await?;
            // It would soon be deleted again.
            if size > limits.max_size / 4 * 3 && times.is_some_and(|(first, _)| group.end_ms() < first) {
                self.obstacle = Some(Obstacle::MaxSize);
                continue;
            }
            if !history.has_space() {
                return Err(Obstacle::Space);
            }
            if Instant::now() > end {
                self.is_unfinished = true;
                break;
            }
            let taken = take_over(own, history, other, group).await?;
            self.columns += taken.columns;
            self.is_unfinished |= taken.is_behind;
            self.obstacle = self.obstacle.take().or(taken.lacks_ids.then_some(Obstacle::NoIds));
            self.merged.extend((!taken.has_more && !taken.lacks_ids).then_some(fingerprint));
        }
        Ok(())
    }
}

/// Copies the newest hot keys and patterns, which only one daemon asks the nodes for.
pub(crate) async fn copy_hot_keys(own: &Own, history: &Arc<History>, first: &Other) -> Result<(), Obstacle> {
    let Some(step_ms) = history.run(|store| store.step_ms(Counted::Writes)).await? else { return Ok(()) };
    let now_ms = own.snapshot.clock().now_ms();
    // The last window of a group is copied when the next one has begun.
    let newest = |counted| [now_ms - 2 * step_ms, now_ms].map(|end| Group::of(counted, end, step_ms));
    let mut groups = Counted::OF_KEYS.map(newest).concat();
    groups.dedup();
    for group in groups {
        take_over(own, history, first, group).await?;
    }
    Ok(())
}

async fn take_over(own: &Own, history: &Arc<History>, other: &Other, group: Group) -> Result<Taken, Obstacle> {
    let snapshot = &own.snapshot;
    let json = match other.exchange(own, GET, (HISTORY_PATH, &format!("group={group}"))).await {
        // It has not begun this group yet, or has downsampled it meanwhile.
        Err(NotTold::Status(404)) => return Ok(Taken::default()),
        json => json?,
    };
    let mut memory = snapshot.limits.unlimited().memory();
    memory
        .need(UNPACKED * json.len() as u64, Deadline::within(snapshot.timeout()))
        .await
        .map_err(|_| Obstacle::Memory)?;
    let copied: Copied = serde_json::from_slice(&json).map_err(|_| NotTold::Unreadable)?;
    let members = Members {
        nodes: snapshot.each_once(),
        clock: snapshot.clock(),
        tell_metrics: snapshot.additions.node_metrics_url.is_some(),
    };
    Ok(history.run(move |store| store.take_over(group, copied, &members)).await?)
}
