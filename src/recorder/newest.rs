//! Which window all nodes have reported, and when they should have the next one.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use crate::{
    history::{Counted, History},
    nodes::{Node, Snapshot, TOLERANCE_MS},
};

/// Nodes have a window to answer with a moment after its end: this part of it.
const MOMENT: u32 = 60;

/// What all nodes have reported. Nodes that are more than two windows behind don't count: they are down.
pub(super) struct Newest {
    /// The number of the newest column that has all of them.
    pub(super) window: i64,
    /// The width of the columns.
    pub(super) step: Duration,
    /// When all should have the next one.
    pub(super) next: Instant,
}

pub(super) async fn newest_window(history: &Arc<History>, snapshot: &Snapshot) -> Newest {
    let recorded = history.run(|history| Ok((history.recorded(Counted::Writes)?, history.step_ms(Counted::Writes)?)));
    let Ok((recorded, Some(step_ms))) = recorded.await else {
        return Newest { window: 0, step: Duration::ZERO, next: Instant::now() };
    };
    let cluster = snapshot.clock();
    // Right after a clock was set back, the last window of its node still has a wrong time.
    let latest = cluster.now_ms().saturating_add(TOLERANCE_MS);
    // The end of each node's last window, and how long its next one still takes.
    let until = |node: &Arc<Node>| {
        let (until, clock) = (recorded.until(node)?, node.state.get().clock.unwrap_or(cluster));
        let end = until.saturating_sub(node.ahead_ms(cluster));
        (end <= latest).then(|| (end, until.saturating_add(step_ms).saturating_sub(clock.now_ms())))
    };
    let mut ends: Vec<_> = snapshot.each_once().iter().filter_map(until).collect();
    let newest = ends.iter().map(|(end, _)| *end).max().unwrap_or_default();
    ends.retain(|(end, _)| newest.saturating_sub(*end) <= step_ms.saturating_mul(2));
    // A window belongs to the column whose end is nearest.
    let column = |end: i64| end.saturating_add(step_ms / 2).div_euclid(step_ms.max(1));
    let window = ends.iter().map(|(end, _)| column(*end)).min().unwrap_or_default();
    let missing = ends.iter().filter(|(end, _)| column(*end) == window);
    let (step, longest) = (Duration::from_millis(step_ms.unsigned_abs()), missing.map(|(_, rest)| *rest).max());
    // If much is missing, there is more to record after each window.
    let longest = longest.map(|rest| if rest < -2 * step_ms { step_ms } else { rest });
    let rest = longest.and_then(|rest| u64::try_from(rest).ok()).map(Duration::from_millis);
    Newest { window, step, next: Instant::now() + rest.map_or(Duration::ZERO, |rest| rest.min(step) + step / MOMENT) }
}
