//! The merge rule: what one cell of the result is.
//!
//! A cell is the sum of its windows. In one window, several nodes can have counts:
//!
//! - **Reads** add up.
//! - **Writes** with different Raft groups or terms add up. If nodes have different counts for the same group and term,
//!   we can't know whether these are the same writes. Then the largest count is used, and the cell is a conflict.
//! - **Writes** where some group or term is not known: only the largest count is used. It is a conflict if the counts
//!   differ.
//!
//! This always works, but it is slow. [`fast`](super::fast) does the same for whole rows, and uses this only for cells that
//! need it.

use std::{borrow::Cow, cmp::Reverse, ops::Range};

use serde::Serialize;

use super::{
    Merge, MergeInput,
    columns::{Plan, Source},
};
use crate::{
    counts::{self, add_to},
    matrix::{Identities, Note, Row, Series},
};

/// A count from one window of one node.
#[derive(Clone, Copy, Debug)]
struct Count {
    /// The index of the node's matrix in the inputs.
    input: usize,
    /// Its place among the sources of the plan: by input, then by time.
    order: usize,
    value: u64,
    note: Note,
}

/// Raft group and term of one cell.
pub(super) fn note_at(row: &Row, index: usize) -> Note {
    let id = |ids: &Option<Identities>| ids.as_ref().and_then(|ids| ids.get(index)).unwrap_or_default();
    Note { term: id(&row.leader_terms), group: id(&row.raft_group_ids), conflict: false }
}

/// Merges the reads in one window: the sum, with the group and term of the last node that counted something.
fn reads(counts: &[Count]) -> (u64, Note) {
    let value = counts::sum(counts.iter().map(|count| count.value));
    let last = counts.iter().filter(|count| count.value > 0).max_by_key(|count| count.order);
    (value, last.map_or_else(Note::default, |count| count.note))
}

/// Merges the writes in one window. Afterwards, `counts` has only those that are part of the result: at most one for each
/// group and term, ordered by them.
fn writes(counts: &mut Vec<Count>) -> (u64, Note) {
    counts.retain(|count| count.value > 0);
    // What one node has counted for the same group and term adds up.
    counts.sort_unstable_by_key(|count| (count.input, count.note, count.order));
    counts.dedup_by(|later, kept| {
        let is_same = (later.input, later.note) == (kept.input, kept.note);
        add_to(&mut kept.value, if is_same { later.value } else { 0 });
        is_same
    });
    if counts.iter().any(|count| count.note.group == 0 || count.note.term == 0) {
        // The others may be the same writes. Of equal counts, the first node's is kept, but the cell has the group and term of
        // the last one.
        let Some(&most) = counts.iter().max_by_key(|count| (count.value, count.order)) else {
            return Default::default();
        };
        let conflict = counts.iter().any(|count| count.value != most.value);
        counts.sort_unstable_by_key(|count| (Reverse(count.value), count.input, count.note, count.order));
        counts.truncate(1);
        return (most.value, Note { conflict, ..most.note });
    }
    counts.sort_unstable_by_key(|count| (count.note, Reverse(count.value), count.order));
    let mut conflict = false;
    counts.dedup_by(|other, largest| {
        let is_same = other.note == largest.note;
        conflict |= is_same && other.value != largest.value;
        is_same
    });
    let value = counts::sum(counts.iter().map(|count| count.value));
    let largest = counts.iter().max_by_key(|count| (count.value, count.note));
    (value, Note { conflict, ..largest.map_or_else(Note::default, |count| count.note) })
}

/// Adds up the windows of a column, ordered by time. The group and the term are those of the largest window; if several are
/// equal, of the latest.
fn sum(windows: impl Iterator<Item = (u64, Note)>) -> (u64, Note) {
    let (mut sum, mut cell, mut largest) = (0_u64, Note::default(), 1);
    for (value, note) in windows {
        add_to(&mut sum, value);
        let conflict = cell.conflict || note.conflict;
        if value >= largest {
            largest = value;
            cell = note;
        }
        cell.conflict = conflict;
    }
    (sum, cell)
}

/// Merges cells of one row.
pub(super) struct CellMerger<'a> {
    series: Series,
    plan: &'a Plan,
    /// The row as each input has it.
    by_input: Vec<Option<&'a Row>>,
    counts: Vec<Count>,
}

impl<'a> CellMerger<'a> {
    /// `rows` are those of the inputs that have the row, each with the index of its input.
    pub(super) fn new(series: Series, plan: &'a Plan, rows: &'a [(usize, Cow<'_, Row>)]) -> Self {
        let mut by_input = vec![None; rows.last().map_or(0, |(input, _)| input + 1)];
        for (input, row) in rows {
            by_input[*input] = Some(&**row);
        }
        Self { series, plan, by_input, counts: Vec::new() }
    }

    /// Merges the row's cell in one merged column.
    pub(super) fn merge(&mut self, column: usize) -> (u64, Note) {
        let windows = self.plan.columns[column].clone();
        sum(windows.map(|window| self.merge_window(window)))
    }

    /// Merges one window. If the history has a part of it already, the result is what must be added.
    fn merge_window(&mut self, window: usize) -> (u64, Note) {
        let sources = self.plan.windows[window].clone();
        let has_recorded = self.plan.sources[sources.clone()].iter().any(|source| source.recorded);
        let recorded = if has_recorded { self.merge_sources(sources.clone(), |source| source.recorded).0 } else { 0 };
        let (value, note) = self.merge_sources(sources, |_| true);
        (value.saturating_sub(recorded), note)
    }

    fn merge_sources(&mut self, sources: Range<usize>, is_merged: impl Fn(&Source) -> bool) -> (u64, Note) {
        self.counts.clear();
        for order in sources.filter(|&order| is_merged(&self.plan.sources[order])) {
            self.counts.extend(self.count(order));
        }
        if self.series.is_write() { writes(&mut self.counts) } else { reads(&self.counts) }
    }

    /// The row's count in one source of the plan. `None` if the input does not have the row.
    fn count(&self, order: usize) -> Option<Count> {
        let Source { input, index, .. } = self.plan.sources[order];
        let row = self.by_input.get(input).copied().flatten()?;
        Some(Count { input, order, value: row.values[index], note: note_at(row, index) })
    }

    /// Whether a count is part of the window that was merged last.
    fn is_used(&self, count: &Count) -> bool {
        let same = self.counts.iter().find(|used| used.note == count.note);
        !self.series.is_write() || same.map_or(count.value == 0, |same| same.input == count.input)
    }
}

/// One cell, and what it is made of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Breakdown {
    /// The sum of all counts that are part of the cell. It stops at 2^64−1.
    pub value: u64,
    /// Whether nodes have different counts for the same writes.
    pub conflict: bool,
    /// The windows of all nodes in this column, ordered by time, then by node.
    pub windows: Vec<CountedWindow>,
}

/// What one node counted in one of its windows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CountedWindow {
    /// The index of the node's matrix in the inputs.
    #[serde(skip)]
    pub input: usize,
    /// The end of the window, Unix milliseconds.
    pub unix_ms: i64,
    /// The count. 0 if the node does not have the row.
    pub value: u64,
    /// Raft group. 0 if it is not known.
    pub raft_group_id: u64,
    /// Leader's term. 0 if it is not known.
    pub leader_term: u64,
    /// Whether the count is part of the cell. If not, another node has the same writes.
    pub counted: bool,
}

impl<M: MergeInput> Merge<M> {
    /// Explains a cell. `None` if the result does not have this row or column.
    pub fn breakdown(&self, bucket_id: &str, column_unix_ms: i64) -> Option<Breakdown> {
        let plan = &self.plan;
        let column = plan.column_unix_ms.binary_search(&column_unix_ms).ok()?;
        let row = self.rows.iter().find(|row| self.meta(row).bucket_id == bucket_id)?;
        let rows = self.resolve(row);
        let mut merger = CellMerger::new(self.series, plan, &rows);
        let mut windows = Vec::new();
        let (value, Note { conflict, .. }) = sum(plan.columns[column].clone().map(|window| {
            let cell = merger.merge_window(window);
            for order in plan.windows[window].clone() {
                let Source { input, index, .. } = plan.sources[order];
                let nothing = Count { input, order, value: 0, note: Note::default() };
                let count = merger.count(order).unwrap_or(nothing);
                windows.push(CountedWindow {
                    input,
                    unix_ms: self.inputs[input].matrix().column_unix_ms[index],
                    value: count.value,
                    raft_group_id: count.note.group,
                    leader_term: count.note.term,
                    counted: merger.is_used(&count),
                });
            }
            cell
        }));
        Some(Breakdown { value, conflict, windows })
    }
}
