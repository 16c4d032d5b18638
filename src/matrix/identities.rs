//! A compact list of Raft groups or terms.

use std::{borrow::Cow, iter, ops::Range};

use smallvec::{SmallVec, smallvec};

/// A list of Raft groups or terms, one per cell.
///
/// Usually, a few values repeat many times. So the list is stored as runs: each value, and where its run ends. If the
/// runs are so short that this would need more memory, the list is stored as it is. Equal lists are always stored in
/// the same way, so the derived `PartialEq` works.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identities {
    form: Form,
    len: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Form {
    /// Neighbouring runs have different values. The last run ends at `len`.
    /// Mostly, there is one, which needs no memory of its own here.
    Runs(SmallVec<[Run; 1]>),
    Cells(Vec<u64>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Run {
    end: usize,
    value: u64,
}

/// Whether `runs` runs need less memory than `len` cells, or the same. A run needs as much as two cells.
const fn runs_are_smaller(runs: usize, len: usize) -> bool {
    runs <= 1 || runs * 2 <= len
}

impl Identities {
    /// Makes a list of `len` cells with the same value.
    pub fn constant(value: u64, len: usize) -> Self {
        let mut builder = IdentitiesBuilder::default();
        builder.push_run(value, len);
        builder.finish()
    }

    /// How many cells.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there are no cells.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The value of one cell. `None` if there is no such cell.
    pub fn get(&self, index: usize) -> Option<u64> {
        match &self.form {
            Form::Runs(runs) => runs.get(runs.partition_point(|run| run.end <= index)).map(|run| run.value),
            Form::Cells(cells) => cells.get(index).copied(),
        }
    }

    /// The ranges of neighbouring cells with the same value, in order. Each range is as long as possible.
    pub fn runs(&self) -> impl Iterator<Item = (Range<usize>, u64)> {
        let mut start = 0;
        let mut index = 0;
        iter::from_fn(move || {
            let run = match &self.form {
                Form::Runs(runs) => *runs.get(index)?,
                Form::Cells(cells) => first_run(cells, start)?,
            };
            index += 1;
            let range = start..run.end;
            start = run.end;
            Some((range, run.value))
        })
    }

    /// All values, one per cell.
    pub fn cells(&self) -> Cow<'_, [u64]> {
        match &self.form {
            Form::Cells(cells) => Cow::Borrowed(cells),
            Form::Runs(runs) => Cow::Owned(to_cells(runs, self.len)),
        }
    }

    /// The memory that the list needs on the heap, in bytes.
    pub(super) fn heap_bytes(&self) -> usize {
        match &self.form {
            Form::Runs(runs) if runs.spilled() => runs.capacity() * size_of::<Run>(),
            Form::Runs(_) => 0,
            Form::Cells(cells) => cells.capacity() * size_of::<u64>(),
        }
    }

    /// Whether the list is stored as runs, and there are at most `max`.
    pub(crate) fn has_few_runs(&self, max: usize) -> bool {
        matches!(&self.form, Form::Runs(runs) if runs.len() <= max)
    }

    /// The value that all cells have. `None` if they differ, or if there are no cells.
    pub fn uniform(&self) -> Option<u64> {
        match &self.form {
            Form::Runs(runs) if runs.len() == 1 => runs.first().map(|run| run.value),
            _ => None,
        }
    }
}

/// Converts runs to cells.
///
/// For each run, `AT_ONCE` cells are written first, because a fixed number is faster. Then the list is cut or extended
/// to the real end of the run.
fn to_cells(runs: &[Run], len: usize) -> Vec<u64> {
    const AT_ONCE: usize = 16;
    let mut cells = Vec::with_capacity(len + AT_ONCE);
    for run in runs {
        cells.extend_from_slice(&[run.value; AT_ONCE]);
        cells.resize(run.end, run.value);
    }
    cells
}

/// The run that begins at the cell `start`.
fn first_run(cells: &[u64], start: usize) -> Option<Run> {
    let rest = cells.get(start..)?;
    let value = *rest.first()?;
    let length = rest.iter().position(|&cell| cell != value).unwrap_or(rest.len());
    Some(Run { end: start + length, value })
}

/// Converts cells to runs. `count` is the number of runs.
///
/// Each cell is written as the end of the current run. If the next cell has the same value, it overwrites this. So the
/// loop has no branches, which is faster for short runs.
fn to_runs(cells: &[u64], count: usize) -> SmallVec<[Run; 1]> {
    let mut runs: SmallVec<[Run; 1]> =
        smallvec![Run { end: cells.len(), value: cells.last().copied().unwrap_or_default() }; count];
    let mut index = 0;
    for (end, pair) in (1..).zip(cells.array_windows()) {
        let [value, next] = *pair;
        runs[index] = Run { end, value };
        index += usize::from(value != next);
    }
    if let Some(last) = runs.last_mut() {
        last.end = cells.len();
    }
    runs
}

impl Default for Identities {
    fn default() -> Self {
        Self { form: Form::Runs(SmallVec::new()), len: 0 }
    }
}

/// Makes a list from one value per cell.
impl From<Vec<u64>> for Identities {
    fn from(cells: Vec<u64>) -> Self {
        let len = cells.len();
        let changes = cells.windows(2).filter(|pair| pair[0] != pair[1]).count();
        let runs = changes + usize::from(!cells.is_empty());
        let form = if runs_are_smaller(runs, len) { Form::Runs(to_runs(&cells, runs)) } else { Form::Cells(cells) };
        Self { form, len }
    }
}

/// Builds [`Identities`] from the first cell to the last.
#[derive(Clone, Debug, Default)]
pub struct IdentitiesBuilder {
    runs: SmallVec<[Run; 1]>,
    len: usize,
}

impl IdentitiesBuilder {
    /// How many cells so far.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there are no cells yet.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Appends one cell.
    pub fn push(&mut self, value: u64) {
        self.push_run(value, 1);
    }

    /// Appends `count` cells with the same value.
    pub fn push_run(&mut self, value: u64, count: usize) {
        if count == 0 {
            return;
        }
        self.len += count;
        match self.runs.last_mut() {
            Some(run) if run.value == value => run.end = self.len,
            _ => self.runs.push(Run { end: self.len, value }),
        }
    }

    /// Returns the list.
    pub fn finish(self) -> Identities {
        let Self { runs, len } = self;
        let form = if runs_are_smaller(runs.len(), len) { Form::Runs(runs) } else { Form::Cells(to_cells(&runs, len)) };
        Identities { form, len }
    }
}

#[cfg(test)]
mod tests;
