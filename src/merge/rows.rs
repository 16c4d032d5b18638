//! Which rows the result has: those that several inputs have in common are one. If the result would be too large, whole inputs
//! are left out.

use std::collections::{HashMap, HashSet};

use smallvec::SmallVec;

use super::{
    Divergence, Options,
    columns::{Timeline, column_of, is_within, merge_step},
};
use crate::matrix::{Matrix, RowMeta};

/// The input rows that are merged into one row: the index of each input, and the index of the row in this input.
/// Ordered by input. Those of a cluster of three nodes need no allocation.
pub(super) type RowSources = SmallVec<[(usize, usize); 3]>;

/// All merged rows, in the order in which they first appear in the inputs.
#[derive(Debug, Default)]
pub(super) struct RowTable<'a> {
    pub(super) rows: Vec<RowSources>,
    /// The description of each row, from the first input that has the row.
    pub(super) metas: Vec<&'a RowMeta>,
    by_bucket: HashMap<&'a str, usize>,
}

impl<'a> RowTable<'a> {
    /// Adds the rows of the next input. Returns which of them have another description than in an earlier input.
    pub(super) fn push(&mut self, input: usize, matrix: &'a Matrix) -> Option<Divergence> {
        let mut divergence: Option<Divergence> = None;
        let mut next = 0;
        for (row, meta) in matrix.rows.iter().map(|row| &row.meta).enumerate() {
            let index = self.find_or_reserve(next, &meta.bucket_id);
            next = index + 1;
            if index == self.rows.len() {
                self.rows.push(RowSources::new());
                self.metas.push(meta);
            } else if is_different(self.metas[index], meta) {
                let first = || Divergence { rows: 0, first_bucket_id: meta.bucket_id.clone() };
                divergence.get_or_insert_with(first).rows += 1;
            }
            self.rows[index].push((input, row));
        }
        divergence
    }

    /// The index of the merged row with this bucket id. If there is none yet, it is the index after the last row.
    ///
    /// Most nodes send the same rows in the same order. So the row at `guess` is compared first, which is faster than
    /// hashing the id.
    fn find_or_reserve(&mut self, guess: usize, bucket_id: &'a str) -> usize {
        if self.metas.get(guess).is_some_and(|meta| meta.bucket_id == bucket_id) {
            return guess;
        }
        *self.by_bucket.entry(bucket_id).or_insert(self.rows.len())
    }
}

fn is_different(kept: &RowMeta, other: &RowMeta) -> bool {
    (kept.start_bytes(), kept.end_bytes(), kept.aggregate) != (other.start_bytes(), other.end_bytes(), other.aggregate)
}

/// The number of cells in the result if there are so many rows. Not all of them are in the result.
pub(super) fn cells(rows: usize, columns: usize, options: &Options) -> u64 {
    (rows.min(options.rows) as u64).saturating_mul(columns as u64)
}

/// The inputs that fit into the result together, and the size of their merged matrix.
pub(super) struct Admitted<'a> {
    options: &'a Options,
    timelines: Vec<&'a Timeline>,
    buckets: HashSet<&'a str>,
    columns: MergedColumns,
}

impl<'a> Admitted<'a> {
    pub(super) fn new(options: &'a Options) -> Self {
        Self { options, timelines: Vec::new(), buckets: HashSet::new(), columns: MergedColumns::default() }
    }

    /// Adds the next input. If it does not fit, it is not added. Then the result is the number of cells that there
    /// would be with it.
    pub(super) fn add_if_it_fits(&mut self, matrix: &'a Matrix, timeline: &'a Timeline) -> Option<u64> {
        let step_ms = merge_step(self.options.step, self.timelines.iter().copied().chain([timeline]));
        if self.columns.step_ms != step_ms {
            self.columns = MergedColumns { step_ms, ..MergedColumns::default() };
            for timeline in &self.timelines {
                let new = self.columns.new_times(timeline);
                self.columns.add(new, self.options);
            }
        }
        let times = self.columns.new_times(timeline);
        let columns = self.columns.new_columns(&times, self.options);
        let buckets = matrix.rows.iter().map(|row| row.meta.bucket_id.as_str());
        let new_rows = buckets.clone().filter(|bucket| !self.buckets.contains(bucket)).count();
        let cells = cells(self.buckets.len() + new_rows, self.columns.ends.len() + columns.len(), self.options);
        if cells > self.options.max_cells {
            return Some(cells);
        }
        self.timelines.push(timeline);
        self.buckets.extend(buckets);
        self.columns.add(times, self.options);
        None
    }
}

/// The merged columns of the inputs kept so far. They depend on the step, which can change with each input.
#[derive(Default)]
struct MergedColumns {
    step_ms: Option<i64>,
    /// All timestamps of the inputs.
    times: HashSet<i64>,
    /// The ends of the merged columns that are in the requested time range.
    ends: HashSet<i64>,
}

impl MergedColumns {
    /// The timestamps that no earlier input has, each with its merged column.
    fn new_times(&self, timeline: &Timeline) -> Vec<(i64, i64)> {
        let windows = timeline.windows.iter().zip(timeline.slots(self.step_ms));
        let new = windows.filter(|((unix_ms, _), _)| !self.times.contains(unix_ms));
        new.map(|((unix_ms, _), slot)| (*unix_ms, column_of(slot, self.step_ms))).collect()
    }

    /// The merged columns that these timestamps add.
    fn new_columns(&self, times: &[(i64, i64)], options: &Options) -> HashSet<i64> {
        let columns = times.iter().map(|&(_, column)| column);
        columns.filter(|&column| is_within(column, options) && !self.ends.contains(&column)).collect()
    }

    fn add(&mut self, times: Vec<(i64, i64)>, options: &Options) {
        self.ends.extend(self.new_columns(&times, options));
        self.times.extend(times.into_iter().map(|(unix_ms, _)| unix_ms));
    }
}
