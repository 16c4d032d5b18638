//! Merges the cells of one row fast: whole ranges of neighbouring columns instead of single cells.
//!
//! The full rules in [`cell`](super::cell) look at each count, its Raft group and its term. Mostly, all counts of a column have
//! the same ones. Then two simple rules give the same result:
//!
//! 1. Only one input has the window, or the series counts reads: add the counts.
//! 2. Several inputs have the window: take the largest count. If counts above 0 differ, it is a conflict.
//!
//! Both must be fast for any counts: that nodes have different ones is rare, but not in the benchmarks.
//!
//! Which rule applies depends only on the [`Plan`], not on the row. So the ranges for both rules are computed once, and then used
//! for all rows. The full rules are needed only for columns with several groups or terms, and for those where one input repeats
//! a shared window.

use std::{borrow::Cow, iter, ops::Range};

use super::{
    cell::CellMerger,
    columns::{Plan, Source},
};
use crate::{
    counts::add_to,
    matrix::{Cells, Identities, Note, Row, RowMeta, Series},
};

/// Merges one row after the other. All rows use the same memory.
pub(super) struct RowMerger<'a> {
    series: Series,
    plan: &'a Plan,
    spans: Spans,
    values: Vec<u64>,
    /// For each column, the place of its group and term in `notes`. [`SEVERAL`] if its counts have different ones.
    marks: Vec<u32>,
    /// What was found in this row so far. The first one stands for "no count".
    notes: Vec<Note>,
    /// The largest count in each window that several inputs have.
    shared: Vec<u64>,
    shared_conflicts: Vec<bool>,
    conflicts: Vec<bool>,
}

const SEVERAL: u32 = u32::MAX;

/// Only this many notes are searched, to save time. So the same one can be there twice. A column with both is then marked as
/// `SEVERAL`. This is harmless: the full rules are used for the column, and they give the same result.
const MAX_SEARCHED: usize = 16;

impl<'a> RowMerger<'a> {
    pub(super) fn new(series: Series, plan: &'a Plan, inputs: usize) -> Self {
        let spans = Spans::new(series, plan, inputs);
        let (columns, shared) = (plan.columns.len(), spans.shared_windows);
        Self {
            series,
            plan,
            spans,
            values: vec![0; columns],
            marks: vec![0; columns],
            notes: vec![Note::default()],
            shared: vec![0; shared],
            shared_conflicts: vec![false; shared],
            conflicts: vec![false; columns],
        }
    }

    /// Merges one row. `rows` are those of the inputs that have it, each with the index of its input.
    pub(super) fn merge<'m>(&'m mut self, meta: &'m RowMeta, rows: &[(usize, Cow<'_, Row>)]) -> Cells<'m> {
        self.add_counts(rows);
        self.notes.truncate(1);
        self.marks.fill(0);
        let common = common_note(rows);
        match common {
            Some(common) if common == Note::default() => {}
            Some(common) => {
                self.notes.push(common);
                self.marks.iter_mut().zip(&self.values).for_each(|(mark, count)| *mark = u32::from(*count > 0));
            }
            None => rows.iter().for_each(|(input, row)| self.add_notes(*input, row)),
        }
        // The last mark that got a conflict, and its mark with the conflict. Most rows need only this one.
        let mut last = (SEVERAL, SEVERAL);
        for (mark, _) in self.marks.iter_mut().zip(&self.conflicts).filter(|(_, conflict)| **conflict) {
            if *mark != last.0 {
                let conflicting = self.notes.get(*mark as usize).map(|note| Note { conflict: true, ..*note });
                last = (*mark, conflicting.map_or(SEVERAL, |note| place(&mut self.notes, note)));
            }
            *mark = last.1;
        }
        if common.is_none() || !self.spans.irregular_columns.is_empty() {
            let several = (0..self.marks.len()).filter(|&column| self.marks[column] == SEVERAL);
            let columns: Vec<_> = several.chain(self.spans.irregular_columns.iter().copied()).collect();
            let mut cells = CellMerger::new(self.series, self.plan, rows);
            for column in columns {
                let (value, note) = cells.merge(column);
                self.values[column] = value;
                let note = if value == 0 { Note { conflict: note.conflict, ..Note::default() } } else { note };
                self.marks[column] = if note == Note::default() { 0 } else { place(&mut self.notes, note) };
            }
        }
        Cells { meta, values: &self.values, marks: &self.marks, notes: &self.notes }
    }

    /// Rule 1 for the windows that one input has, and rule 2 for those that several have. Windows of reads are never shared.
    fn add_counts(&mut self, rows: &[(usize, Cow<'_, Row>)]) {
        self.values.fill(0);
        self.conflicts.fill(false);
        self.shared.fill(0);
        self.shared_conflicts.fill(false);
        for (nth, (input, row)) in rows.iter().enumerate() {
            let spans = &self.spans.by_input[*input];
            for span in &spans.unshared {
                span.add(&row.values, &mut self.values);
            }
            for span in &spans.alone {
                span.max(nth, &row.values, &mut self.values, &mut self.conflicts);
            }
            for span in &spans.shared {
                span.max(nth, &row.values, &mut self.shared, &mut self.shared_conflicts);
            }
        }
        for span in &self.spans.shared {
            span.add(&self.shared, &mut self.values);
            let conflicts = &self.shared_conflicts[span.from..][..span.len];
            self.conflicts[span.to..][..span.len].iter_mut().zip(conflicts).for_each(|(all, one)| *all |= one);
        }
    }

    /// Marks the columns in which an input's row has counts.
    fn add_notes(&mut self, input: usize, row: &Row) {
        let mut runs = note_runs(row).peekable();
        for span in &self.spans.by_input[input].columns {
            let mut part = span.from..span.from + span.len;
            while !part.is_empty() {
                while runs.next_if(|(run, _)| run.end <= part.start).is_some() {}
                let Some((run, note)) = runs.peek() else { return };
                let counts = part.start..run.end.min(part.end);
                let new = place(&mut self.notes, *note);
                let marks = &mut self.marks[span.to + (part.start - span.from)..][..counts.len()];
                for (mark, &count) in marks.iter_mut().zip(&row.values[counts.clone()]) {
                    let with = if *mark == 0 || *mark == new { new } else { SEVERAL };
                    *mark = if count == 0 { *mark } else { with };
                }
                part.start = counts.end;
            }
        }
    }
}

/// The place of this note, never the first one.
fn place(notes: &mut Vec<Note>, note: Note) -> u32 {
    let known = notes.iter().take(MAX_SEARCHED).skip(1).position(|known| *known == note);
    let place = known.map_or(notes.len(), |known| known + 1);
    if known.is_none() {
        notes.push(note);
    }
    u32::try_from(place).unwrap_or(SEVERAL)
}

/// The group and the term of all cells of a row, as ranges of cells with the same ones.
fn note_runs(row: &Row) -> impl Iterator<Item = (Range<usize>, Note)> {
    let cells = row.values.len();
    let mut groups = runs(row.raft_group_ids.as_ref(), cells).peekable();
    let mut terms = runs(row.leader_terms.as_ref(), cells).peekable();
    let mut start = 0;
    iter::from_fn(move || {
        let (&(group_end, group), &(term_end, term)) = (groups.peek()?, terms.peek()?);
        let run = start..group_end.min(term_end);
        start = run.end;
        groups.next_if(|&(end, _)| end == run.end);
        terms.next_if(|&(end, _)| end == run.end);
        Some((run, Note { term, group, conflict: false }))
    })
}

/// The end and the value of each run.
fn runs(ids: Option<&Identities>, cells: usize) -> impl Iterator<Item = (usize, u64)> {
    let known = ids.into_iter().flat_map(Identities::runs).map(|(run, value)| (run.end, value));
    known.chain(ids.is_none().then_some((cells, 0)))
}

/// The group and the term that all counts in these rows have. `None` if there are several. Cells without a count may have any;
/// most nodes send 0 there.
fn common_note(rows: &[(usize, Cow<'_, Row>)]) -> Option<Note> {
    let mut common = None;
    for (_, row) in rows {
        for (run, note) in note_runs(row) {
            if common != Some(note) && row.values[run].iter().any(|&count| count > 0) && common.replace(note).is_some()
            {
                return None;
            }
        }
    }
    Some(common.unwrap_or_default())
}

/// The ranges to add up, for all inputs.
///
/// If a merged column has several windows, the counts of shared ones (rule 2) take two steps: from the inputs to a list with one
/// entry per shared window, and from there to the merged columns.
struct Spans {
    by_input: Vec<InputSpans>,
    /// The length of the list of shared windows.
    shared_windows: usize,
    /// From shared windows to merged columns.
    shared: Vec<Span>,
    /// Columns with a shared window that one input has more than once, or that is in the history already. They always
    /// need the full rules.
    irregular_columns: Vec<usize>,
}

/// Where the columns of one input go.
#[derive(Clone, Debug, Default)]
struct InputSpans {
    /// To merged columns, for windows that are not shared.
    unshared: Vec<Span>,
    /// To merged columns, for shared windows that are the only one of their column.
    alone: Vec<Span>,
    /// To the list of the other shared windows.
    shared: Vec<Span>,
    /// To merged columns, for all windows.
    columns: Vec<Span>,
}

/// The columns `from..from + len` go to the places `to..to + len`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Span {
    from: usize,
    to: usize,
    len: usize,
}

impl Spans {
    fn new(series: Series, plan: &Plan, inputs: usize) -> Self {
        let by_input = vec![InputSpans::default(); inputs];
        let mut spans = Self { by_input, shared_windows: 0, shared: Vec::new(), irregular_columns: Vec::new() };
        for (column, windows) in plan.columns.iter().enumerate() {
            for window in windows.clone() {
                spans.push_window(series, &plan.sources[plan.windows[window].clone()], column, windows.len() == 1);
            }
        }
        spans.irregular_columns.dedup();
        for InputSpans { unshared, alone, shared, columns } in &mut spans.by_input {
            [unshared, alone, shared, columns].into_iter().for_each(join);
        }
        join(&mut spans.shared);
        spans
    }

    fn push_window(&mut self, series: Series, sources: &[Source], column: usize, is_alone: bool) {
        let is_shared = series.is_write() && sources.windows(2).any(|pair| pair[0].input != pair[1].input);
        let span = |from, to| Span { from, to, len: 1 };
        for &Source { input, index, .. } in sources {
            let input = &mut self.by_input[input];
            input.columns.push(span(index, column));
            match (is_shared, is_alone) {
                (false, _) => input.unshared.push(span(index, column)),
                (true, true) => input.alone.push(span(index, column)),
                (true, false) => input.shared.push(span(index, self.shared_windows)),
            }
        }
        if is_shared && !is_alone {
            self.shared.push(span(self.shared_windows, column));
            self.shared_windows += 1;
        }
        let is_repeated = is_shared && sources.windows(2).any(|pair| pair[0].input == pair[1].input);
        if is_repeated || sources.iter().any(|source| source.recorded) {
            self.irregular_columns.push(column);
        }
    }
}

/// Joins neighbouring spans into longer ones.
fn join(spans: &mut Vec<Span>) {
    spans.sort_unstable_by_key(|span| span.from);
    spans.dedup_by(|next, span| {
        let continues = (next.from, next.to) == (span.from + span.len, span.to + span.len);
        span.len += if continues { next.len } else { 0 };
        continues
    });
}

/// Both methods read the places `from..` of the first argument and change the places `to..` of the others.
impl Span {
    fn add(self, counts: &[u64], sums: &mut [u64]) {
        let counts = &counts[self.from..][..self.len];
        for (sum, &count) in sums[self.to..][..self.len].iter_mut().zip(counts) {
            add_to(sum, count);
        }
    }

    /// Keeps the larger of two counts, and marks a conflict if they differ. A count of 0 is never a conflict. `nth` is the number
    /// of rows before this one: the counts of the first need no comparison.
    fn max(self, nth: usize, counts: &[u64], maxima: &mut [u64], conflicts: &mut [bool]) {
        let counts = &counts[self.from..][..self.len];
        let maxima = &mut maxima[self.to..][..self.len];
        if nth == 0 {
            return maxima.copy_from_slice(counts);
        }
        let conflicts = &mut conflicts[self.to..][..self.len];
        for ((max, conflict), &count) in maxima.iter_mut().zip(conflicts).zip(counts) {
            let min = count.min(*max);
            *max = count.max(*max);
            *conflict |= min != 0 && min != *max;
        }
    }
}
