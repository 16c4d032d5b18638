//! Adds up the sampled keys of each window by pattern. This can't be done later, because the history keeps only the hottest keys.
//!
//! The recorded rows are also the memory of what was learned. So it outlasts a restart, and another daemon that has copied them goes
//! on with the same patterns.

use std::sync::{Mutex, PoisonError};

use crate::{
    history::{Counted, HistoryError, Rows, Store, Wanted, is_key},
    matrix::Table,
    patterns::{Learner, Sampled},
};

/// The keys of so many windows are read again when learning goes on from the history.
const REVIEWED: i64 = 30;

/// The learner, and the end of the last window that it has recorded.
#[derive(Default)]
pub(crate) struct Learning(Mutex<Option<(Learner, i64)>>);

/// All sampled keys of a window.
pub(super) struct Window<'a> {
    /// Unix milliseconds.
    pub(super) end: i64,
    pub(super) step_ms: i64,
    /// The nodes that have answered, by their numbers in the history.
    pub(super) nodes: Vec<u32>,
    pub(super) keys: Vec<Sampled<'a>>,
    /// The requests that no key stands for.
    pub(super) rest: u64,
}

impl Learning {
    /// Another history has other patterns.
    pub(super) fn forget(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// Stores one column. `given` is `history.patterns`.
    pub(super) fn record(&self, store: &mut Store, window: Window<'_>, given: &[String]) -> Result<(), HistoryError> {
        let Window { end, step_ms, nodes, keys, rest } = window;
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut learner = match known.take() {
            Some((learner, last)) if !has_counts_after(store, last, end)? => learner,
            _ => resumed(store, end, step_ms)?,
        };
        let column = Table::column(end, nodes, learner.add_up(end, &keys, rest, given));
        *known = Some((learner, end));
        store.add(Counted::Patterns, step_ms, &column, &[])
    }
}

/// Whether another daemon has recorded patterns between these two windows.
fn has_counts_after(store: &mut Store, last: i64, end: i64) -> Result<bool, HistoryError> {
    let between = Wanted { from_unix_ms: Some(last + 1), to_unix_ms: Some(end), ..Wanted::all(Counted::Patterns, end) };
    Ok(last < end && store.size(&between, 1)?.1 > 0)
}

fn resumed(store: &mut Store, end: i64, step_ms: i64) -> Result<Learner, HistoryError> {
    let rows = store.latest_rows(Counted::Patterns, end)?;
    let mut learner = Learner::resume(rows.iter().map(|meta| &**meta), end);
    let (from_unix_ms, to_unix_ms) = (Some(end - REVIEWED * step_ms), Some(end));
    let lately = Wanted { from_unix_ms, to_unix_ms, ..Wanted::all(Counted::Keys, end) };
    learner.review(&store.answer(&lately, Rows::All, &mut ())?.only_requests().table, is_key);
    Ok(learner)
}

#[cfg(test)]
mod tests;
