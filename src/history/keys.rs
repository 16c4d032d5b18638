//! User keys in the history. Only the hottest have rows of their own. Each range has one more row for all its other keys,
//! so that sums stay right.

use std::{
    cmp::Reverse,
    collections::{HashMap, HashSet},
    sync::Arc,
};

use super::{Counted, HistoryError, Rows, Store, Wanted};
use crate::{
    elastickv::Kind,
    matrix::{RowMeta, Table},
};

/// The bucket id of the row for all other keys of a range begins with this.
const OTHER_KEYS: &str = "other:";

/// Whether a row stands for a single key.
pub(crate) fn is_key(meta: &RowMeta) -> bool {
    !meta.bucket_id.starts_with(OTHER_KEYS)
}

/// The row for all other keys in the range of `key`.
pub(crate) fn other_keys(key: &RowMeta) -> RowMeta {
    let RowMeta { label, route_ids, route_count, .. } = key;
    let route = route_ids.iter().flatten().next().copied().unwrap_or_default();
    let bucket_id = format!("{OTHER_KEYS}{route}:{}", label.as_deref().unwrap_or_default());
    RowMeta {
        bucket_id,
        label: label.clone(),
        route_ids: route_ids.clone(),
        route_count: *route_count,
        ..RowMeta::default()
    }
}

/// The end of the last column with keys that a version before `83463ee` has recorded. It counted stored writes, and gave a key the
/// label of its range instead of its type.
pub(super) fn counts_stored_writes(table: &Table) -> Option<i64> {
    let is_earlier = |meta: &RowMeta| is_key(meta) && meta.label.as_deref().and_then(Kind::parse).is_none();
    let rows = table.rows.iter().enumerate().filter(|(_, meta)| is_earlier(meta));
    rows.filter_map(|(row, _)| table.counts(row).iter().rposition(|count| *count > 0))
        .max()
        .map(|last| table.ends[last])
}

/// The rows of [`Counted::Measured`].
const MEASURED: &str = "windows:measured";
const ESTIMATED: &str = "windows:estimated";

/// A column of [`Counted::Measured`], for one window of the keys.
pub(crate) fn measured_window(end: i64, nodes: Vec<u32>, is_measured: bool) -> Table {
    let bucket_id = if is_measured { MEASURED } else { ESTIMATED }.to_owned();
    Table::column(end, nodes, [(RowMeta { bucket_id, ..RowMeta::default() }, 1)])
}

impl Store {
    /// For each column of keys or patterns, whether the nodes' metrics have measured the requests of all its windows. Earlier versions
    /// never used them. A column without writes needs none.
    pub(super) fn measured(&mut self, keys: &Table, step_ms: i64) -> Result<Vec<bool>, HistoryError> {
        let (Some(&first), Some(&last)) = (keys.ends.first(), keys.ends.last()) else { return Ok(Vec::new()) };
        let (from_unix_ms, to_unix_ms) = (Some(first - step_ms + 1), Some(last + 1));
        let wanted = Wanted { from_unix_ms, to_unix_ms, min_step_ms: step_ms, ..Wanted::all(Counted::Measured, last) };
        let windows = self.answer(&wanted, Rows::All, &mut ())?.table;
        let has = |name: &str, end: &i64| {
            let row = windows.rows.iter().position(|meta| meta.bucket_id == name);
            row.zip(windows.ends.binary_search(end).ok()).is_some_and(|(row, column)| windows.counts(row)[column] > 0)
        };
        let columns = keys.ends.iter().zip(keys.column_totals());
        Ok(columns.map(|(end, total)| total == 0 || has(MEASURED, end) && !has(ESTIMATED, end)).collect())
    }
}

/// How hot each key was at its hottest time: its part of all requests in a column, in millionths. A key that is hot for some
/// minutes at night has fewer requests in a day than many others.
#[derive(Default)]
pub(super) struct KeyCounts(HashMap<Arc<RowMeta>, u128>);

impl KeyCounts {
    pub(super) fn add(&mut self, table: &Table) {
        let totals = table.column_totals();
        for (row, meta) in table.rows.iter().enumerate().filter(|(_, meta)| is_key(meta)) {
            let parts = table.counts(row).iter().zip(&totals);
            let most = parts.map(|(&value, total)| u128::from(value) * 1_000_000 / total.max(&1)).max();
            let known = self.0.entry(Arc::clone(meta)).or_default();
            *known = most.unwrap_or_default().max(*known);
        }
    }

    /// The bucket ids of the `limit` hottest keys.
    pub(super) fn hottest(self, limit: usize) -> HashSet<String> {
        let mut keys: Vec<_> = self.0.into_iter().collect();
        keys.sort_by_key(|(_, count)| Reverse(*count));
        keys.into_iter().take(limit).map(|(meta, _)| meta.bucket_id.clone()).collect()
    }
}

impl Table {
    /// The bucket ids of the `limit` hottest keys of each column.
    pub(super) fn hottest_in_each_column(&self, limit: usize) -> HashSet<String> {
        let hottest = |column: usize| {
            let keys = self.rows.iter().enumerate().filter(|(_, meta)| is_key(meta));
            let mut keys: Vec<_> = keys.map(|(row, meta)| (self.counts(row)[column], meta)).collect();
            keys.retain(|(count, _)| *count > 0);
            keys.sort_by_key(|(count, _)| Reverse(*count));
            keys.into_iter().take(limit).map(|(_, meta)| meta.bucket_id.clone())
        };
        (0..self.ends.len()).flat_map(hottest).collect()
    }

    /// Turns all keys that are not `hot` into rows for the other keys of their range. There can be several such rows for a
    /// range, which [`Sum`](crate::matrix::Sum) adds up.
    pub(super) fn fold_cold_keys(&mut self, hot: &HashSet<String>) {
        for meta in self.rows.iter_mut().filter(|meta| is_key(meta) && !hot.contains(&meta.bucket_id)) {
            *meta = Arc::new(other_keys(meta));
        }
    }
}
