//! Packs a [`Table`] for the file, and reads it back.
//!
//! Long lists of numbers are compressed with `pco`. Short ones are JSON, so that people can read them with `sqlite3`.

use std::{collections::HashSet, iter, ops::Range, sync::Arc};

use pco::{
    ChunkConfig,
    data_types::Number,
    standalone::{DecompressorItem, FileDecompressor, simple_compress, simple_decompress, simple_decompress_into},
};
use rusqlite::Connection;
use serde::{Deserialize, Serialize};

use super::{COLUMNS_PER_PART, TIMES};
use crate::{
    counts::sum,
    matrix::{RowMeta, Table, base64_key},
};

/// The fields of a part in the file.
#[derive(Serialize, Deserialize)]
pub(super) struct Packed {
    /// A list of [`Run`].
    pub(super) columns: String,
    pub(super) notes: String,
    /// The id of each row's range.
    #[serde(with = "base64_key")]
    pub(super) ranges: Vec<u8>,
    #[serde(with = "base64_key")]
    pub(super) marks: Vec<u8>,
    #[serde(with = "base64_key")]
    pub(super) counts: Vec<u8>,
}

/// Why a part can't be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unreadable {
    #[error("its checksum is wrong")]
    Checksum,
    #[error("{0}")]
    Json(#[from] serde_json::Error),
    #[error("{0}")]
    Numbers(#[from] pco::errors::PcoError),
    #[error("its lists have the wrong length")]
    Length,
    #[error("its columns have impossible times")]
    Times,
}

/// Equal columns: the end of the first one, how many, and the nodes that are complete there.
pub(super) type Run = (i64, usize, Vec<u32>);

impl Packed {
    /// `ranges` are the ids of the table's rows.
    pub(super) fn new(table: &Table, step_ms: i64, ranges: &[u32]) -> Result<Self, Unreadable> {
        let mut runs: Vec<Run> = Vec::new();
        for (&end, nodes) in table.ends.iter().zip(&table.nodes) {
            match runs.last_mut() {
                Some((first, count, same)) if same == nodes && *first + step_ms * to_ms(*count) == end => *count += 1,
                _ => runs.push((end, 1, nodes.clone())),
            }
        }
        Ok(Self {
            columns: serde_json::to_string(&runs)?,
            notes: serde_json::to_string(&table.notes)?,
            ranges: compress(ranges)?,
            marks: compress(&filled(table))?,
            counts: compress(&table.values)?,
        })
    }

    /// Reads the fields of a part from the file, and their checksum.
    pub(super) fn read(db: &Connection, part: i64) -> rusqlite::Result<(Self, u32)> {
        let fields = "SELECT columns, notes, ranges, marks, counts, crc FROM part WHERE id = ?1";
        db.prepare_cached(fields)?.query_row([part], |row| {
            let (columns, notes, ranges) = (row.get(0)?, row.get(1)?, row.get(2)?);
            Ok((Self { columns, notes, ranges, marks: row.get(3)?, counts: row.get(4)? }, row.get(5)?))
        })
    }

    /// `pco` does not notice most damage by itself.
    pub(super) fn checksum(&self) -> u32 {
        let mut hasher = crc32fast::Hasher::new();
        for field in [self.columns.as_bytes(), self.notes.as_bytes(), &self.ranges, &self.marks, &self.counts] {
            hasher.update(field);
        }
        hasher.finalize()
    }

    /// Replaces `table`, and returns the id of each row's range. The rows have no description yet. If only some ids are
    /// `wanted`, the other rows are left out.
    pub(super) fn unpack(
        &self,
        step_ms: i64,
        checksum: u32,
        table: &mut Table,
        wanted: Option<&HashSet<u32>>,
    ) -> Result<Vec<u32>, Unreadable> {
        let runs = self.runs(checksum)?;
        let nodes = runs.iter().flat_map(|(_, count, nodes)| iter::repeat_n(nodes.clone(), *count));
        let mut ranges = range_ids(&self.ranges)?;
        table.ends = ends(&runs, step_ms).collect();
        table.nodes = nodes.collect();
        table.notes = serde_json::from_str(&self.notes)?;
        let is_wanted: Vec<bool> = ranges.iter().map(|id| wanted.is_none_or(|wanted| wanted.contains(id))).collect();
        if is_wanted.contains(&false) {
            decompress_rows(&self.counts, table.ends.len(), &is_wanted, &mut table.values)?;
            decompress_rows(&self.marks, table.ends.len(), &is_wanted, &mut table.marks)?;
            let mut is_wanted = is_wanted.into_iter();
            ranges.retain(|_| is_wanted.next() == Some(true));
        } else {
            let cells = table.ends.len() * ranges.len();
            decompress(&self.counts, cells, &mut table.values)?;
            decompress(&self.marks, cells, &mut table.marks)?;
        }
        table.rows = vec![Arc::<RowMeta>::default(); ranges.len()];
        let cells = table.values.len();
        if table.marks.iter().max().is_some_and(|&mark| mark as usize >= table.notes.len()) {
            return Err(Unreadable::Length);
        }
        for cell in 0..cells {
            if table.is_empty(cell) {
                table.marks[cell] = 0;
            }
        }
        Ok(ranges)
    }

    /// Reads what another daemon has sent for so many rows. A few bytes can claim any size, and any time, so the columns are
    /// checked before memory is taken for them. The ids of its ranges mean nothing here.
    pub(super) fn unpack_copy(mut self, step_ms: i64, rows: usize) -> Result<Table, Unreadable> {
        let runs: Vec<Run> = serde_json::from_str(&self.columns)?;
        let columns = runs.iter().fold(0, |columns, (_, count, _)| to_ms(*count).saturating_add(columns));
        let is_an_end = |(first, ..): &Run| TIMES.contains(first) && first % step_ms == 0;
        if columns > COLUMNS_PER_PART || !runs.iter().all(is_an_end) || !ends(&runs, step_ms).is_sorted_by(|a, b| a < b)
        {
            return Err(Unreadable::Times);
        }
        self.ranges = compress(&vec![0_u32; rows])?;
        let mut table = Table::default();
        self.unpack(step_ms, self.checksum(), &mut table, None)?;
        Ok(table)
    }

    /// Gives `add` the id of each row's range, and the sum of its counts in the columns that end in `times`.
    pub(super) fn sums(
        &self,
        step_ms: i64,
        checksum: u32,
        times: &Range<i64>,
        mut add: impl FnMut(u32, u64),
    ) -> Result<(), Unreadable> {
        let runs = self.runs(checksum)?;
        let is_within: Vec<bool> = ends(&runs, step_ms).map(|end| times.contains(&end)).collect();
        let ranges = range_ids(&self.ranges)?;
        each_row(&self.counts, is_within.len(), ranges.len(), |row, counts: &[u64]| {
            let counts = counts.iter().zip(&is_within).filter(|(_, is_within)| **is_within);
            add(ranges[row], sum(counts.map(|(&count, _)| count)));
        })
    }

    fn runs(&self, checksum: u32) -> Result<Vec<Run>, Unreadable> {
        if self.checksum() != checksum {
            return Err(Unreadable::Checksum);
        }
        Ok(serde_json::from_str(&self.columns)?)
    }
}

/// The end of each column.
pub(super) fn ends(runs: &[Run], step_ms: i64) -> impl Iterator<Item = i64> {
    runs.iter().flat_map(move |(first, count, _)| (0..to_ms(*count)).map(move |nth| first + nth * step_ms))
}

/// The marks, but each empty cell has that of a cell before it. So there are fewer changes to store. Marks of conflicts
/// are not repeated: a conflict can come without a count.
fn filled(table: &Table) -> Vec<u32> {
    let mut last = 0;
    let marks = table.marks.iter().enumerate().map(|(cell, &mark)| {
        let mark = if table.is_empty(cell) { last } else { mark };
        if !table.notes[mark as usize].conflict {
            last = mark;
        }
        mark
    });
    marks.collect()
}

fn compress<T: Number>(numbers: &[T]) -> Result<Vec<u8>, Unreadable> {
    Ok(simple_compress(numbers, &ChunkConfig::default())?)
}

/// Reads exactly `count` numbers. `numbers` keeps its memory.
fn decompress<T: Number + Default>(packed: &[u8], count: usize, numbers: &mut Vec<T>) -> Result<(), Unreadable> {
    numbers.resize(count, T::default());
    let progress = simple_decompress_into(packed, numbers)?;
    if progress.finished && progress.n_processed == count { Ok(()) } else { Err(Unreadable::Length) }
}

/// Reads the wanted rows. `numbers` keeps its memory.
fn decompress_rows<T: Number + Default>(
    packed: &[u8],
    columns: usize,
    is_wanted: &[bool],
    numbers: &mut Vec<T>,
) -> Result<(), Unreadable> {
    numbers.clear();
    each_row(packed, columns, is_wanted.len(), |row, cells| {
        if is_wanted[row] {
            numbers.extend_from_slice(cells);
        }
    })
}

/// Gives each row to `work`, with its number. Only some rows are in memory at a time, because a part can have a hundred
/// thousand.
fn each_row<T: Number + Default>(
    packed: &[u8],
    columns: usize,
    rows: usize,
    mut work: impl FnMut(usize, &[T]),
) -> Result<(), Unreadable> {
    let (file, mut rest) = FileDecompressor::new(packed)?;
    let (mut numbers, mut row) = (Vec::new(), 0);
    while let DecompressorItem::Chunk(mut chunk) = file.chunk_decompressor::<T, _>(rest)? {
        let read = numbers.len();
        numbers.resize(read + chunk.n(), T::default());
        chunk.read(&mut numbers[read..])?;
        rest = chunk.into_src();
        let complete = numbers.len() / columns.max(1);
        if row + complete > rows {
            return Err(Unreadable::Length);
        }
        for cells in numbers.chunks_exact(columns.max(1)) {
            work(row, cells);
            row += 1;
        }
        numbers.drain(..complete * columns.max(1));
    }
    if row == rows && numbers.is_empty() { Ok(()) } else { Err(Unreadable::Length) }
}

/// The ids of a part's ranges.
pub(super) fn range_ids(packed: &[u8]) -> Result<Vec<u32>, Unreadable> {
    Ok(simple_decompress(packed)?)
}

fn to_ms(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
