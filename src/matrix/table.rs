//! The traffic of the whole cluster: rows × columns of one series, with what is known of each cell.
//!
//! This one type is used by everything that comes after a merge: the history, saved incidents and commands. Tables have one
//! operation: [`Sum`] adds them up. So late reports join the columns that are stored already, new windows join the
//! history, and many narrow columns become a wide one. No window of a node is ever in two tables, so a sum is always right.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap, HashSet},
    mem,
    ops::Range,
    sync::Arc,
};

use super::RowMeta;
use crate::counts::sum;

/// Columns of one series. Each cell is at `row * columns + column`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Table {
    /// The end of each column, Unix milliseconds, ascending.
    pub(crate) ends: Vec<i64>,
    /// The nodes that have complete data in each column, ascending. These are numbers that the history gave them.
    pub(crate) nodes: Vec<Vec<u32>>,
    /// The description of each row.
    pub(crate) rows: Vec<Arc<RowMeta>>,
    /// The counts.
    pub(crate) values: Vec<u64>,
    /// For each cell, its place in `notes`.
    pub(crate) marks: Vec<u32>,
    /// The first one is for cells without a count.
    pub(crate) notes: Vec<Note>,
}

/// What is known about a cell besides its count. The order matters to a merge: of two equal counts, the one with the higher
/// term wins, then the one with the higher group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Note {
    /// The leader's term, 0 if it is not known.
    pub(crate) term: u64,
    /// Raft group, 0 if it is not known.
    pub(crate) group: u64,
    /// Whether nodes have different counts for the same writes.
    pub(crate) conflict: bool,
}

/// One row, of a table or of a merge that is under way.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cells<'a> {
    pub(crate) meta: &'a RowMeta,
    pub(crate) values: &'a [u64],
    pub(crate) marks: &'a [u32],
    pub(crate) notes: &'a [Note],
}

impl Table {
    /// A table with one column, in which no Raft groups are known.
    pub(crate) fn column(end: i64, nodes: Vec<u32>, rows: impl IntoIterator<Item = (RowMeta, u64)>) -> Self {
        let (rows, values): (Vec<_>, Vec<_>) = rows.into_iter().map(|(meta, count)| (Arc::new(meta), count)).unzip();
        let marks = vec![0; rows.len()];
        Self { ends: vec![end], nodes: vec![nodes], rows, values, marks, notes: vec![Note::default()] }
    }

    fn range(&self, row: usize) -> Range<usize> {
        row * self.ends.len()..(row + 1) * self.ends.len()
    }

    /// The counts of a row.
    pub(crate) fn counts(&self, row: usize) -> &[u64] {
        &self.values[self.range(row)]
    }

    /// A row with its cells in these columns.
    pub(crate) fn cells(&self, row: usize, columns: Range<usize>) -> Cells<'_> {
        let marks = &self.marks[self.range(row)][columns.clone()];
        Cells { meta: &self.rows[row], values: &self.counts(row)[columns], marks, notes: &self.notes }
    }

    /// The `limit` hottest rows in these columns, in the order of their keys.
    pub(crate) fn hottest(&self, columns: Range<usize>, limit: usize) -> Vec<usize> {
        let metas: Vec<_> = self.rows.iter().map(|meta| &**meta).collect();
        let counts = |row| self.counts(row)[columns.clone()].iter();
        keep_hottest(&metas, limit, |row| counts(row).map(|&count| u128::from(count)).sum())
    }

    /// How many nodes have complete data in each column.
    pub(crate) fn column_nodes(&self) -> Vec<u32> {
        self.nodes.iter().map(|nodes| u32::try_from(nodes.len()).unwrap_or(u32::MAX)).collect()
    }

    /// Whether nothing is known about a cell. A conflict can come without a count: if a node reports late, and its count
    /// is smaller than the one that is stored.
    pub(crate) fn is_empty(&self, cell: usize) -> bool {
        self.values[cell] == 0 && !self.notes[self.marks[cell] as usize].conflict
    }

    /// Only the rows that `is_wanted`.
    pub(crate) fn with_rows(&self, is_wanted: impl Fn(&RowMeta) -> bool) -> Self {
        let (ends, nodes) = (self.ends.clone(), self.nodes.clone());
        let mut table = TableBuilder::new(ends, nodes);
        let wanted = (0..self.rows.len()).filter(|&row| is_wanted(&self.rows[row]));
        wanted.for_each(|row| table.push(self.cells(row, 0..self.ends.len())));
        table.finish()
    }

    /// The columns that end in `times`. Without rows that have no counts there.
    pub(crate) fn only(&self, times: Range<i64>) -> Self {
        let [start, end] = [times.start, times.end].map(|time| self.ends.partition_point(|&end| end < time));
        let cells = |row: usize| self.range(row).start + start..self.range(row).start + end;
        let rows: Vec<_> = (0..self.rows.len()).filter(|&row| !cells(row).all(|cell| self.is_empty(cell))).collect();
        Self {
            ends: self.ends[start..end].to_vec(),
            nodes: self.nodes[start..end].to_vec(),
            rows: rows.iter().map(|&row| Arc::clone(&self.rows[row])).collect(),
            values: rows.iter().flat_map(|&row| &self.values[cells(row)]).copied().collect(),
            marks: rows.iter().flat_map(|&row| &self.marks[cells(row)]).copied().collect(),
            notes: self.notes.clone(),
        }
    }

    /// The sum of each column.
    pub(crate) fn column_totals(&self) -> Vec<u128> {
        let mut totals = vec![0; self.ends.len()];
        for row in 0..self.rows.len() {
            for (total, &value) in totals.iter_mut().zip(self.counts(row)) {
                *total += u128::from(value);
            }
        }
        totals
    }

    /// The sum of all counts.
    pub(crate) fn total(&self) -> u64 {
        sum(self.values.iter().copied())
    }
}

/// Makes a table row by row.
pub(crate) struct TableBuilder {
    table: Table,
    /// The place of each note.
    place_of: HashMap<Note, u32>,
}

impl TableBuilder {
    pub(crate) fn new(ends: Vec<i64>, nodes: Vec<Vec<u32>>) -> Self {
        let table = Table { ends, nodes, notes: vec![Note::default()], ..Table::default() };
        Self { table, place_of: HashMap::from([(Note::default(), 0)]) }
    }

    pub(crate) fn push(&mut self, row: Cells<'_>) {
        let Self { table, place_of } = self;
        let places: Vec<u32> = row.notes.iter().map(|note| place(*note, &mut table.notes, place_of)).collect();
        table.marks.extend(row.marks.iter().map(|&mark| places[mark as usize]));
        table.values.extend_from_slice(row.values);
        table.rows.push(Arc::new(row.meta.clone()));
    }

    pub(crate) fn finish(self) -> Table {
        self.table
    }
}

/// The place of `note` in `notes`. A new one is added.
fn place(note: Note, notes: &mut Vec<Note>, place_of: &mut HashMap<Note, u32>) -> u32 {
    *place_of.entry(note).or_insert_with(|| {
        notes.push(note);
        u32::try_from(notes.len() - 1).unwrap_or_default()
    })
}

/// Chooses at most `limit` rows. Returns their indexes, ordered by the first key, then by bucket id.
///
/// `sum` returns the sum of the row at an index. This is expensive, because the row must be merged for it. So it is
/// only called if there are more rows than `limit`.
pub(crate) fn keep_hottest(rows: &[&RowMeta], limit: usize, sum: impl FnMut(usize) -> u128) -> Vec<usize> {
    let mut kept: Vec<usize> = (0..rows.len()).collect();
    if rows.len() > limit {
        let sums: Vec<u128> = kept.iter().copied().map(sum).collect();
        kept.select_nth_unstable_by_key(limit, |&index| (Reverse(sums[index]), &rows[index].bucket_id));
        kept.truncate(limit);
    }
    kept.sort_unstable_by_key(|&index| (rows[index].start_bytes(), &rows[index].bucket_id));
    kept
}

/// Turns lists of groups, terms and conflicts into notes. The result has the place of each cell's note, and the notes.
pub(crate) fn to_notes(groups: &[u64], terms: &[u64], conflicts: Option<&[bool]>) -> (Vec<u32>, Vec<Note>) {
    let mut notes: Vec<Note> = Vec::new();
    let marks = groups.iter().zip(terms).enumerate().map(|(cell, (&group, &term))| {
        let note = Note { term, group, conflict: conflicts.is_some_and(|conflicts| conflicts[cell]) };
        if notes.last() != Some(&note) {
            notes.push(note);
        }
        u32::try_from(notes.len() - 1).unwrap_or_default()
    });
    (marks.collect(), notes)
}

impl<'a> Cells<'a> {
    /// What is known about each cell.
    pub(crate) fn notes(self) -> impl Iterator<Item = Note> + Clone + 'a {
        self.marks.iter().map(move |&mark| self.notes[mark as usize])
    }

    /// Whether nodes have different counts for the same writes somewhere.
    pub(crate) fn has_conflict(self) -> bool {
        self.notes.iter().any(|note| note.conflict) && self.notes().any(|note| note.conflict)
    }

    /// Whether nothing is known about any cell.
    pub(crate) fn is_empty(self) -> bool {
        self.values.iter().all(|&value| value == 0) && !self.has_conflict()
    }
}

/// Adds up tables. The columns of the result are equally wide.
pub(crate) struct Sum {
    step_ms: i64,
    /// All columns of the time range, also those without data.
    table: Table,
    /// The row of each bucket id.
    row_of: HashMap<Arc<str>, usize>,
    /// The place of each note.
    place_of: HashMap<Note, u32>,
    /// Which columns have data.
    has_data: Vec<bool>,
    /// The nodes that are complete in each column that was added, by its end.
    nodes_at: BTreeMap<i64, Vec<u32>>,
    /// The largest count that was added to each cell. The cell has the group and term of this count. `None` as long as no cell
    /// got two counts: then these are the values.
    largest: Option<Vec<u64>>,
}

/// Where the columns of a part go.
struct Target {
    /// For each column of the part. `None` if it is outside the time range.
    columns: Vec<Option<usize>>,
    /// If these columns are neighbours and had no data before, they can be copied, which is much faster.
    fresh: Option<Range<usize>>,
    /// The rows that were copied. A part can have several rows for the other keys of a range, and these must add up.
    copied: HashSet<usize>,
}

impl Sum {
    /// For columns of `step_ms` milliseconds, from the one that ends at `first` to the one that ends at `last`. Both must
    /// be multiples of `step_ms`.
    pub(crate) fn new(step_ms: i64, first: i64, last: i64) -> Self {
        let ends: Vec<i64> = (0..=(last - first).div_euclid(step_ms)).map(|nth| first + nth * step_ms).collect();
        let columns = ends.len();
        let notes = vec![Note::default()];
        Self {
            step_ms,
            table: Table { ends, nodes: vec![Vec::new(); columns], notes, ..Table::default() },
            row_of: HashMap::new(),
            place_of: HashMap::from([(Note::default(), 0)]),
            has_data: vec![false; columns],
            nodes_at: BTreeMap::new(),
            largest: None,
        }
    }

    /// Adds all columns of `part` that are in the time range. Later parts describe a row better than earlier ones.
    pub(crate) fn add(&mut self, part: &Table) {
        let places: Vec<u32> = part.notes.iter().map(|&note| self.place(note)).collect();
        let mut target = self.target(&part.ends, &part.nodes);
        self.reserve(part.rows.len());
        for (row, meta) in part.rows.iter().enumerate() {
            self.add_row(&mut target, meta, part.cells(row, 0..part.ends.len()), &places);
        }
    }

    /// Notes that these columns have data, and says where they go.
    fn target(&mut self, ends: &[i64], nodes: &[Vec<u32>]) -> Target {
        let columns: Vec<Option<usize>> = ends.iter().map(|&end| self.column(end)).collect();
        let first = columns.first().copied().flatten();
        let fresh = first.map(|first| first..first + columns.len()).filter(|fresh| {
            columns.iter().copied().eq(fresh.clone().map(Some)) && !self.has_data[fresh.clone()].contains(&true)
        });
        for ((column, nodes), &end) in columns.iter().zip(nodes).zip(ends) {
            if let &Some(column) = column {
                self.has_data[column] = true;
                add_nodes(self.nodes_at.entry(end).or_default(), nodes);
            }
        }
        Target { columns, fresh, copied: HashSet::new() }
    }

    /// `places` are those of the row's notes in the result.
    fn add_row(&mut self, target: &mut Target, meta: &Arc<RowMeta>, cells: Cells<'_>, places: &[u32]) {
        if cells.is_empty() {
            return;
        }
        let row = self.row(meta);
        let start = row * self.table.ends.len();
        if let Some(fresh) = target.fresh.as_ref().filter(|_| target.copied.insert(row)) {
            let to = start + fresh.start..start + fresh.end;
            self.table.values[to.clone()].copy_from_slice(cells.values);
            if let Some(largest) = &mut self.largest {
                largest[to.clone()].copy_from_slice(cells.values);
            }
            for (mark, &from) in self.table.marks[to].iter_mut().zip(cells.marks) {
                *mark = places[from as usize];
            }
            return;
        }
        self.largest.get_or_insert_with(|| self.table.values.clone());
        for ((column, &value), &mark) in target.columns.iter().zip(cells.values).zip(cells.marks) {
            if let &Some(column) = column {
                self.add_cell(start + column, value, places[mark as usize]);
            }
        }
    }

    /// The cell keeps the group and the term of its largest count. It is a conflict if one of its parts is.
    fn add_cell(&mut self, cell: usize, value: u64, mark: u32) {
        let Self { table: Table { values, marks, notes, .. }, largest: Some(largest), .. } = self else { return };
        let conflict = notes[mark as usize].conflict;
        if value == 0 && !conflict {
            return;
        }
        let before = marks[cell];
        if value >= largest[cell] {
            largest[cell] = value;
            marks[cell] = mark;
        }
        values[cell] = values[cell].saturating_add(value);
        let note = Note { conflict: conflict || notes[before as usize].conflict, ..notes[marks[cell] as usize] };
        if note.conflict {
            self.table.marks[cell] = self.place(note);
        }
    }

    /// The column for a window that ends at `end`. `None` if it is outside the time range.
    fn column(&self, end: i64) -> Option<usize> {
        let first = *self.table.ends.first()?;
        let steps = i128::from(end) - i128::from(first);
        let column = usize::try_from(-(-steps).div_euclid(i128::from(self.step_ms))).ok()?;
        (column < self.table.ends.len()).then_some(column)
    }

    fn row(&mut self, meta: &Arc<RowMeta>) -> usize {
        let rows = &mut self.table.rows;
        if let Some(&row) = self.row_of.get(&*meta.bucket_id) {
            rows[row] = Arc::clone(meta);
            return row;
        }
        rows.push(Arc::clone(meta));
        let (row, cells) = (rows.len() - 1, rows.len() * self.table.ends.len());
        self.row_of.insert(meta.bucket_id.as_str().into(), row);
        self.table.values.resize(cells, 0);
        self.table.marks.resize(cells, 0);
        if let Some(largest) = &mut self.largest {
            largest.resize(cells, 0);
        }
        row
    }

    /// Makes room for so many rows at once. To grow row by row is slow.
    fn reserve(&mut self, rows: usize) {
        let missing = (rows * self.table.ends.len()).saturating_sub(self.table.values.len());
        self.table.values.reserve(missing);
        self.table.marks.reserve(missing);
    }

    fn place(&mut self, note: Note) -> u32 {
        place(note, &mut self.table.notes, &mut self.place_of)
    }

    /// If the newest column is wide and its time is not over, no node is complete there yet.
    pub(crate) fn forget_unfinished_column(&mut self) {
        if let Some(newest) = self.has_data.iter().rposition(|&has_data| has_data) {
            self.nodes_at.entry(self.table.ends[newest]).or_default();
        }
    }

    /// Leaves out columns that are older than the newest one by `age_ms` or more.
    pub(crate) fn keep_last(&mut self, age_ms: i64) {
        let Some(newest) = self.has_data.iter().rposition(|&has_data| has_data) else { return };
        let oldest = self.table.ends[newest].saturating_sub(age_ms);
        for (has_data, &end) in self.has_data.iter_mut().zip(&self.table.ends) {
            *has_data &= end > oldest;
        }
    }

    /// How many columns have data so far.
    pub(crate) fn columns_with_data(&self) -> usize {
        self.has_data.iter().filter(|&&has_data| has_data).count()
    }

    /// The wide columns in which some narrow ones are missing. Their counts are too low.
    fn columns_with_gaps(&self) -> Vec<usize> {
        let ends: Vec<i64> = self.nodes_at.keys().copied().collect();
        let partial = |four: &[i64]| {
            // The columns before and after a gap tell how wide the missing ones are.
            let width = (four[1] - four[0]).max(four[3] - four[2]);
            let is_gap = width < self.step_ms && four[2] - four[1] > width;
            let shared = [(four[1], four[1] + width), (four[2], four[2] - width)].into_iter().filter(move |_| is_gap);
            shared.filter_map(|(known, missing)| {
                self.column(known).filter(|column| self.column(missing) == Some(*column))
            })
        };
        ends.windows(4).flat_map(partial).collect()
    }

    /// The result, without columns that have no data.
    pub(crate) fn finish(mut self) -> Table {
        // A node is complete in a wide column if it is complete in each narrow one.
        let (mut last, partial) = (None, self.columns_with_gaps());
        for (end, nodes) in mem::take(&mut self.nodes_at) {
            let Some(column) = self.column(end) else { continue };
            if last == Some(column) {
                self.table.nodes[column].retain(|node| nodes.contains(node));
            } else {
                self.table.nodes[column] = nodes;
            }
            last = Some(column);
        }
        for column in partial {
            self.table.nodes[column].clear();
        }
        let Self { mut table, has_data, .. } = self;
        keep_columns(&mut table.values, &has_data);
        keep_columns(&mut table.marks, &has_data);
        let mut kept = has_data.iter();
        table.nodes.retain(|_| kept.next() == Some(&true));
        keep_columns(&mut table.ends, &has_data);
        table
    }
}

/// Removes the cells of the other columns from each row.
fn keep_columns<T: Copy>(cells: &mut Vec<T>, is_kept: &[bool]) {
    let mut kept = 0;
    for row in (0..cells.len()).step_by(is_kept.len().max(1)) {
        let mut column = row;
        for run in is_kept.chunk_by(|a, b| a == b) {
            if run[0] {
                cells.copy_within(column..column + run.len(), kept);
                kept += run.len();
            }
            column += run.len();
        }
    }
    cells.truncate(kept);
}

/// Adds nodes to an ascending list.
fn add_nodes(all: &mut Vec<u32>, more: &[u32]) {
    if all != more {
        all.extend_from_slice(more);
        all.sort_unstable();
        all.dedup();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_node_is_complete_in_a_wide_column_that_lacks_a_part_of_its_time() {
        let mut sum = Sum::new(10, 10, 50);
        for end in (1..=50).filter(|end| !(14..=30).contains(end)) {
            sum.add(&Table::column(end, vec![1], []));
        }
        let table = sum.finish();
        assert_eq!((table.column_nodes(), table.ends), (vec![1, 0, 1, 1], vec![10, 20, 40, 50]));
    }

    #[test]
    fn a_cell_has_the_group_and_term_of_its_largest_count() {
        let part = |end: i64, count: u64, term: u64| {
            let meta = RowMeta { bucket_id: "a".to_owned(), ..RowMeta::default() };
            let column = Table::column(end, vec![1], [(meta, count)]);
            Table { marks: vec![1], notes: vec![Note::default(), Note { term, group: 1, conflict: false }], ..column }
        };
        let mut sum = Sum::new(10, 10, 20);
        // The leader changed at the end of the first column. Then a node reports some old writes late.
        for (end, count, term) in [(3, 50, 7), (9, 4, 8), (12, 60, 8), (14, 2, 7)] {
            sum.add(&part(end, count, term));
        }
        let table = sum.finish();
        assert_eq!(table.values, [54, 62]);
        assert_eq!(table.cells(0, 0..2).notes().map(|note| note.term).collect::<Vec<_>>(), [7, 8]);
    }
}
