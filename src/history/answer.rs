//! Answers questions about a time range: reads it from the file, and adds what only the nodes know yet.
//!
//! A day can have many more rows than anybody looks at: because other ranges are busy each hour, or because there are many
//! nodes. All their cells would need gigabytes. So the parts are read twice. The first time, only the counts of each row are
//! added up. The second time, the rows with the largest sums are unpacked.

use std::{
    collections::{HashMap, HashSet},
    ops::{Range, RangeInclusive},
    sync::{Arc, mpsc},
    thread,
};

use rusqlite::params;

use super::{
    COLUMNS_PER_PART, MAX_STEP_MS, TIMES,
    codec::{self, Packed},
    file::{Counted, HistoryError, Store, Stored, Writer},
    keys::{KeyCounts, counts_stored_writes},
    leaders::Leader,
    nodes::{Event, Recorded, Roster},
};
use crate::{
    counts::add_to,
    matrix::{MAX_ROWS, Matrix, RowMeta, Sum, Table},
    merge::{Merge, MergeInput},
    nodes::LATEST_MS,
    patterns::Picture,
    times::DAY_MS,
};

/// Most columns of an answer. For a longer time, the columns are wider.
const MAX_COLUMNS: i64 = 4320;

/// Without a start, an answer covers this time before its newest column. Milliseconds.
const DEFAULT_RANGE_MS: i64 = DAY_MS;

/// How many columns become one in a long range. All are divisors of [`COLUMNS_PER_PART`], so that a wide column never
/// needs two parts.
const FACTORS: [i64; 11] = [1, 2, 3, 4, 5, 6, 10, 12, 15, 20, 30];

/// What to read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted {
    pub(crate) counted: Counted,
    /// First column, Unix milliseconds, inclusive.
    pub(crate) from_unix_ms: Option<i64>,
    /// Last column, Unix milliseconds, exclusive.
    pub(crate) to_unix_ms: Option<i64>,
    /// The columns are at least this wide, milliseconds.
    pub(crate) min_step_ms: i64,
    /// The cluster's time, Unix milliseconds.
    pub(crate) now_ms: i64,
}

impl Wanted {
    /// Everything from the last day. `now_ms` is the cluster's time.
    pub(crate) fn all(counted: Counted, now_ms: i64) -> Self {
        Self { counted, from_unix_ms: None, to_unix_ms: None, min_step_ms: 1, now_ms }
    }

    /// Without impossible times, so that nothing overflows.
    fn possible(self) -> Self {
        let within = |time: i64| time.clamp(TIMES.start, TIMES.end);
        Self {
            from_unix_ms: self.from_unix_ms.map(within),
            to_unix_ms: self.to_unix_ms.map(within),
            min_step_ms: self.min_step_ms.min(MAX_STEP_MS),
            now_ms: within(self.now_ms),
            ..self
        }
    }
}

/// Which rows an answer has.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rows<'a> {
    /// All of them. Only for short times: many nodes together have 100,000 rows.
    All,
    /// So many, those with the largest sums. Of equal sums, the smaller `bucket_id` stays.
    Hottest(usize),
    /// Only those with these bucket ids.
    Only(&'a [String]),
}

/// What only the nodes know.
pub(crate) trait Live {
    type Input: MergeInput;

    /// The width of the nodes' columns, milliseconds. `None` if there are none.
    fn step_ms(&self) -> Option<i64>;

    /// The end of the oldest and of the newest window after the recorded ones. `None` if there are none.
    fn times(&self, recorded: &Recorded) -> Option<(i64, i64)>;

    /// These windows in columns of `step_ms`, each merge with the numbers of its nodes. `columns` are the ends of the first and
    /// the last one. The result is the sum of all merges.
    fn merge(&mut self, recorded: Recorded, step_ms: i64, columns: RangeInclusive<i64>) -> Vec<Numbered<Self::Input>>;
}

/// A merge, and the number of each input's node.
type Numbered<M> = (Merge<M>, Vec<u32>);

/// Nothing but the history.
impl Live for () {
    type Input = Matrix;

    fn step_ms(&self) -> Option<i64> {
        None
    }

    fn times(&self, _: &Recorded) -> Option<(i64, i64)> {
        None
    }

    fn merge(&mut self, _: Recorded, _: i64, _: RangeInclusive<i64>) -> Vec<Numbered<Matrix>> {
        Vec::new()
    }
}

/// An answer from the history.
#[derive(Default)]
pub(crate) struct Answer {
    pub(crate) step_ms: Option<i64>,
    pub(crate) table: Table,
    /// How many rows were left out.
    pub(crate) rows_dropped: usize,
    /// The oldest column in the file, Unix milliseconds.
    pub(crate) oldest: Option<i64>,
    /// How many columns have counts from the file.
    pub(crate) from_file: usize,
    /// What happened in the time of the answer.
    pub(crate) events: Vec<Event>,
    /// The leaders of the answer's Raft groups, as far as they are known.
    pub(crate) leaders: Vec<Leader>,
    /// Which nodes the numbers in the table stand for.
    pub(crate) roster: Roster,
    /// Up to this time, the counts of user keys are stored writes and not requests. Unix milliseconds.
    pub(crate) stored_writes_until: Option<i64>,
    /// For each column of the hottest keys or patterns, whether its total is from the nodes' metrics.
    pub(crate) measured: Vec<bool>,
}

impl Answer {
    /// Leaves out the columns of user keys that are not in requests. They can't be converted: one request has up to twelve writes.
    pub(crate) fn only_requests(mut self) -> Self {
        if let Some(until) = self.stored_writes_until.take() {
            self.table = self.table.only(until + self.step_ms.unwrap_or(1)..i64::MAX);
            self.measured.drain(..self.measured.len().saturating_sub(self.table.ends.len()));
        }
        self
    }
}

/// The rows that were chosen.
#[derive(Default)]
struct Chosen {
    /// Their ids in the file. A row has several if its description has changed.
    ids: HashSet<u32>,
    bucket_ids: HashSet<String>,
    /// How many rows were left out.
    dropped: usize,
}

/// In the series with user keys, rows that are not chosen are added to others, so that the total stays.
enum Folding {
    /// All but these.
    ColdKeys(HashSet<String>),
    Patterns(Picture),
}

impl Store {
    /// Reads from the file, and adds the windows of `live` that are not in the file yet.
    pub(crate) fn answer(
        &mut self,
        wanted: &Wanted,
        rows: Rows<'_>,
        live: &mut impl Live,
    ) -> Result<Answer, HistoryError> {
        let oldest = self.times()?.map(|(oldest, _)| oldest);
        // The other series are recorded together with the writes.
        let is_matrix = wanted.counted.is_matrix();
        let recorded = self.recorded(if is_matrix { wanted.counted } else { Counted::Writes })?;
        let wanted = &self.with_end(wanted.possible(), live, &recorded)?;
        let (parts, roster) = (self.parts_of(wanted)?, self.roster(recorded.clone())?);
        let Some((step_ms, columns)) = columns(wanted, &parts, live, &recorded) else {
            return Ok(Answer { oldest, roster, ..Answer::default() });
        };
        let mut sum = Sum::new(step_ms, *columns.start(), *columns.end());
        // The first column begins one step before its end.
        let parts = self.shown_parts(wanted.counted, columns.start() - step_ms + 1, columns.end() + 1)?;
        let live = live.merge(recorded, step_ms, columns.clone());
        let times = times_of_answer(wanted, step_ms, &columns, &parts, &live);
        let folding = self.folding(wanted.counted, rows, &parts, &times)?;
        let chosen = if folding.is_some() { None } else { self.choose(rows, &parts, &live, &times)? };
        let mut stored_writes_until = None;
        self.each(&parts, chosen.as_ref().map(|chosen| &chosen.ids), |table| {
            match &folding {
                Some(Folding::ColdKeys(hot_keys)) => {
                    stored_writes_until = stored_writes_until.max(counts_stored_writes(table));
                    table.fold_cold_keys(hot_keys);
                }
                Some(Folding::Patterns(picture)) => picture.rename(table),
                None => {}
            }
            sum.add(table);
        })?;
        sum.forget_unfinished_column();
        let from_file = sum.columns_with_data();
        for (merge, numbers) in live {
            let is_wanted = |row: &str| chosen.as_ref().is_none_or(|chosen| chosen.bucket_ids.contains(row));
            sum.add(&merge.to_table(&numbers, is_wanted));
        }
        if wanted.from_unix_ms.is_none() {
            sum.keep_last(DEFAULT_RANGE_MS);
        }
        let from_file = from_file.min(sum.columns_with_data());
        let table = sum.finish();
        let times = table.ends.first().copied().unwrap_or_default()..=table.ends.last().copied().unwrap_or_default();
        Ok(Answer {
            step_ms: Some(step_ms),
            oldest,
            rows_dropped: chosen.map_or(0, |chosen| chosen.dropped),
            from_file,
            events: self.events(times)?,
            leaders: self.leaders_in(&table, step_ms)?,
            stored_writes_until: stored_writes_until
                .filter(|until| table.ends.first().is_some_and(|first| first - step_ms < *until)),
            measured: match (&folding, rows) {
                (Some(_), Rows::Hottest(_)) => self.measured(&table, step_ms)?,
                _ => Vec::new(),
            },
            roster,
            table,
        })
    }

    /// Gives all `parts` to `work`, one after the other. Another thread reads the next part meanwhile.
    /// If only some rows are `wanted`, the others are left out.
    fn each(
        &mut self,
        parts: &[Stored],
        wanted: Option<&HashSet<u32>>,
        mut work: impl FnMut(&mut Table),
    ) -> Result<(), HistoryError> {
        let (ready, tables) = mpsc::sync_channel(1);
        let (done, used) = mpsc::channel::<Table>();
        thread::scope(|scope| {
            scope.spawn(move || {
                for &part in parts {
                    // New memory is slow.
                    let mut table = used.try_recv().unwrap_or_default();
                    let read = self.read(part, &mut table, wanted).map(|()| table);
                    if ready.send(read).is_err() {
                        break;
                    }
                }
            });
            for table in tables {
                let mut table = table?;
                work(&mut table);
                let _ = done.send(table);
            }
            Ok(())
        })
    }

    /// `None` if rows are left out instead. Of patterns, all rows and single ones are read as they were recorded.
    fn folding(
        &mut self,
        counted: Counted,
        rows: Rows<'_>,
        parts: &[Stored],
        times: &Range<i64>,
    ) -> Result<Option<Folding>, HistoryError> {
        Ok(match (counted, rows) {
            (Counted::Keys, Rows::Hottest(limit)) => Some(Folding::ColdKeys(self.hottest_keys(parts, limit)?)),
            (Counted::Keys, _) => Some(Folding::ColdKeys(self.hottest_keys(parts, MAX_ROWS)?)),
            (Counted::Patterns, Rows::Hottest(limit)) => {
                Some(Folding::Patterns(Picture::new(&self.row_sums(parts, times)?, limit)))
            }
            _ => None,
        })
    }

    /// The rows of a series in the last day that has any, the largest sum first. Their cells are not unpacked.
    pub(crate) fn latest_rows(&mut self, counted: Counted, now_ms: i64) -> Result<Vec<Arc<RowMeta>>, HistoryError> {
        let parts = self.parts_of(&Wanted::all(counted, now_ms))?;
        let mut rows = self.row_sums(&parts, &TIMES)?;
        rows.sort_by(|(a, more), (b, less)| less.cmp(more).then_with(|| a.bucket_id.cmp(&b.bucket_id)));
        Ok(rows.into_iter().map(|(meta, _)| meta).collect())
    }

    /// The description and the sum of each row that has counts in `times`.
    fn row_sums(&mut self, parts: &[Stored], times: &Range<i64>) -> Result<Vec<(Arc<RowMeta>, u64)>, HistoryError> {
        let sums = self.sums(parts, times)?.into_iter().filter(|(_, sum)| *sum > 0);
        let mut writer = Writer { db: &self.db, ranges: &mut self.ranges };
        sums.map(|(id, sum)| Ok((writer.range(id)?, sum))).collect()
    }

    /// Over a long time, there can be many thousand keys.
    fn hottest_keys(&mut self, parts: &[Stored], limit: usize) -> Result<HashSet<String>, HistoryError> {
        let mut counts = KeyCounts::default();
        self.each(parts, None, |table| counts.add(table))?;
        Ok(counts.hottest(limit))
    }

    /// Chooses from the rows of `parts` and of `live`. Only counts in columns that end in `times` matter. `None`: all rows
    /// are wanted.
    fn choose(
        &self,
        rows: Rows<'_>,
        parts: &[Stored],
        live: &[Numbered<impl MergeInput>],
        times: &Range<i64>,
    ) -> Result<Option<Chosen>, HistoryError> {
        let limit = match rows {
            Rows::All => return Ok(None),
            Rows::Only(bucket_ids) => {
                let mut select = self.db.prepare_cached("SELECT id FROM range WHERE bucket_id = ?1")?;
                let mut chosen = Chosen { bucket_ids: bucket_ids.iter().cloned().collect(), ..Chosen::default() };
                for bucket_id in bucket_ids {
                    for id in select.query_map([bucket_id], |row| row.get(0))? {
                        chosen.ids.insert(id?);
                    }
                }
                return Ok(Some(chosen));
            }
            Rows::Hottest(limit) => limit,
        };
        if live.iter().all(|(merge, _)| merge.rows() <= limit) && self.count_rows(parts, limit + 1)? <= limit {
            return Ok(None);
        }
        let mut sums: HashMap<String, (u64, Vec<u32>)> = HashMap::new();
        for (merge, _) in live {
            let is_within: Vec<bool> = merge.column_unix_ms().iter().map(|end| times.contains(end)).collect();
            merge.each_row(
                |_| true,
                |row| {
                    if !row.is_empty() {
                        let (sum, _) = sums.entry(row.meta.bucket_id.clone()).or_default();
                        let counts = row.values.iter().zip(&is_within).filter(|(_, is_within)| **is_within);
                        *sum = counts.fold(*sum, |sum, (&count, _)| sum.saturating_add(count));
                    }
                },
            );
        }
        let stored = self.sums(parts, times)?;
        let mut ranges = self.db.prepare_cached("SELECT id, bucket_id FROM range")?;
        let mut ranges = ranges.query([])?;
        while let Some(range) = ranges.next()? {
            let id = range.get(0)?;
            if let Some(count) = stored.get(&id) {
                let (sum, ids) = sums.entry(range.get(1)?).or_default();
                add_to(sum, *count);
                ids.push(id);
            }
        }
        let mut rows: Vec<_> = sums.into_iter().collect();
        let dropped = rows.len().saturating_sub(limit);
        if dropped > 0 {
            rows.select_nth_unstable_by(limit, |(a, (more, _)), (b, (less, _))| less.cmp(more).then_with(|| a.cmp(b)));
            rows.truncate(limit);
        }
        let mut chosen = Chosen { dropped, ..Chosen::default() };
        for (bucket_id, (_, ids)) in rows {
            chosen.bucket_ids.insert(bucket_id);
            chosen.ids.extend(ids);
        }
        Ok(Some(chosen))
    }

    /// How many rows these parts have together, but at most `enough`. If descriptions have changed, it can be too many.
    pub(super) fn count_rows(&self, parts: &[Stored], enough: usize) -> Result<usize, HistoryError> {
        let mut select = self.db.prepare_cached("SELECT ranges FROM part WHERE id = ?1")?;
        let (mut ids, mut last) = (HashSet::new(), Vec::new());
        for part in parts {
            let ranges: Vec<u8> = select.query_row([part.id], |row| row.get(0))?;
            // Most parts have the same rows as the one before.
            if ranges != last {
                ids.extend(codec::range_ids(&ranges)?);
                last = ranges;
            }
            if ids.len() >= enough {
                return Ok(enough);
            }
        }
        Ok(ids.len())
    }

    /// The sum of each row, by its id in the file.
    fn sums(&self, parts: &[Stored], times: &Range<i64>) -> Result<HashMap<u32, u64>, HistoryError> {
        let mut sums: HashMap<u32, u64> = HashMap::new();
        for part in parts {
            let (packed, checksum) = Packed::read(&self.db, part.id)?;
            packed.sums(part.step_ms, checksum, times, |id, sum| {
                add_to(sums.entry(id).or_default(), sum);
            })?;
        }
        Ok(sums)
    }

    /// About how many columns and rows the answer has, without the nodes' newest windows. It has at most `limit` rows.
    pub(crate) fn size(&self, wanted: &Wanted, limit: usize) -> Result<(u64, usize), HistoryError> {
        let wanted = &self.with_end(wanted.possible(), &(), &Recorded::default())?;
        let parts = self.parts_of(wanted)?;
        let Some((step_ms, columns)) = columns(wanted, &parts, &(), &Recorded::default()) else { return Ok((0, 0)) };
        let columns = (columns.end() - columns.start()) / step_ms + 1;
        Ok((columns.unsigned_abs(), self.count_rows(&parts, limit)?))
    }

    /// Without an end, an answer ends now. If there are later columns, a clock was ahead for a while. They must not hide the
    /// others, so they are only in an answer if there is nothing else, or if somebody asks for their time.
    fn with_end(&self, wanted: Wanted, live: &impl Live, recorded: &Recorded) -> Result<Wanted, HistoryError> {
        // The last column can end later than its windows.
        let step_ms = self.step_ms(wanted.counted)?.max(live.step_ms()).unwrap_or_default();
        let end = wanted.now_ms.saturating_add(LATEST_MS.max(2 * step_ms));
        let (from, series) = (wanted.from_unix_ms.unwrap_or(TIMES.start), wanted.counted.as_str());
        let mut earlier = self
            .db
            .prepare_cached("SELECT 1 FROM part WHERE series = ?1 AND first_ms < ?3 AND last_ms >= ?2 LIMIT 1")?;
        let is_open = wanted.to_unix_ms.is_none()
            && from < end
            && (live.times(recorded).is_some_and(|(oldest, _)| oldest < end)
                || earlier.exists(params![series, from, end])?);
        Ok(Wanted { to_unix_ms: if is_open { Some(end) } else { wanted.to_unix_ms }, ..wanted })
    }

    /// The parts that are in the wanted time range.
    fn parts_of(&self, wanted: &Wanted) -> Result<Vec<Stored>, HistoryError> {
        let to = wanted.to_unix_ms.unwrap_or(i64::MAX);
        let mut newest = self.db.prepare_cached("SELECT max(last_ms) FROM part WHERE series = ?1 AND first_ms < ?2")?;
        let newest: Option<i64> = newest.query_row(params![wanted.counted.as_str(), to], |row| row.get(0))?;
        let day_before = newest.unwrap_or_default().min(to).saturating_sub(DEFAULT_RANGE_MS);
        self.shown_parts(wanted.counted, wanted.from_unix_ms.unwrap_or(day_before), to)
    }

    /// Those of [`Store::parts`] that `history.keep` does not cut off.
    pub(super) fn shown_parts(&self, counted: Counted, from: i64, to: i64) -> Result<Vec<Stored>, HistoryError> {
        self.parts(counted, from.max(self.hidden_until_ms().saturating_add(1)), to)
    }

    /// The parts with columns that end between `from` and `to`, the oldest first. `to` is not included.
    pub(super) fn parts(&self, counted: Counted, from: i64, to: i64) -> Result<Vec<Stored>, HistoryError> {
        let mut select = self.db.prepare_cached(
            "SELECT id, first_ms, last_ms, step_ms FROM part WHERE series = ?1 AND first_ms < ?3 AND last_ms >= ?2
             ORDER BY first_ms, id",
        )?;
        let parts = select.query_map(params![counted.as_str(), from, to], Stored::read)?;
        Ok(parts.collect::<Result<_, _>>()?)
    }
}

/// In which time columns must end to be part of the answer. `columns` has the ends of its first and last column.
fn times_of_answer(
    wanted: &Wanted,
    step_ms: i64,
    columns: &RangeInclusive<i64>,
    parts: &[Stored],
    live: &[Numbered<impl MergeInput>],
) -> Range<i64> {
    let mut first = *columns.start();
    let newest_live = live.iter().filter_map(|(merge, _)| merge.column_unix_ms().last().copied());
    let newest = parts.iter().map(|part| part.last_ms).chain(newest_live).max();
    if let (None, Some(newest)) = (wanted.from_unix_ms, newest) {
        // See `Sum::keep_last`.
        let newest = (-(-newest).div_euclid(step_ms) * step_ms).min(*columns.end());
        first = first.max(((newest - DEFAULT_RANGE_MS).div_euclid(step_ms) + 1) * step_ms);
    }
    first - step_ms + 1..columns.end() + 1
}

/// The width of the answer's columns, and the ends of the first and the last one. `None` if there is nothing.
fn columns(
    wanted: &Wanted,
    parts: &[Stored],
    live: &impl Live,
    recorded: &Recorded,
) -> Option<(i64, RangeInclusive<i64>)> {
    // A guess from the newest windows must not make stored columns wider.
    let step_ms = parts.iter().map(|part| part.step_ms).max().or_else(|| live.step_ms())?.max(wanted.min_step_ms);
    let (oldest_live, newest_live) = live.times(recorded).unzip();
    let oldest = parts.iter().map(|part| part.first_ms).chain(oldest_live).min()?;
    let newest = parts.iter().map(|part| part.last_ms).chain(newest_live).max()?;
    let to = wanted.to_unix_ms.unwrap_or(i64::MAX);
    let start = wanted.from_unix_ms.unwrap_or(newest.min(to).saturating_sub(DEFAULT_RANGE_MS)).max(oldest);
    let span = newest.min(to).saturating_sub(start);
    let factors = FACTORS.into_iter().chain((1..).map(|nth: i64| nth * COLUMNS_PER_PART));
    let step_ms = factors.map(|factor| factor.saturating_mul(step_ms)).find(|step_ms| span / step_ms < MAX_COLUMNS)?;
    let round_up = |time: i64| -(-time).div_euclid(step_ms) * step_ms;
    // A live window can belong to the column before or after it.
    let first = (round_up(start) - step_ms).max(round_up(wanted.from_unix_ms.unwrap_or(i64::MIN / 2)));
    let last = (round_up(newest) + step_ms).min((to - 1).div_euclid(step_ms) * step_ms);
    Some((step_ms, first..=last))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{
        config::{Dedupe, Step},
        history::History,
        matrix::{Note, Row, Series},
        merge::Options,
    };

    const STEP_MS: i64 = 60_000;

    /// What the nodes report besides the history.
    struct Reported(Vec<Table>);

    impl Live for Reported {
        type Input = Matrix;

        fn step_ms(&self) -> Option<i64> {
            Some(STEP_MS)
        }

        fn times(&self, _: &Recorded) -> Option<(i64, i64)> {
            let ends = || self.0.iter().flat_map(|table| &table.ends).copied();
            ends().min().zip(ends().max())
        }

        fn merge(&mut self, _: Recorded, step_ms: i64, _: RangeInclusive<i64>) -> Vec<Numbered<Matrix>> {
            self.0.iter().map(|table| (merge(table, step_ms), vec![1])).collect()
        }
    }

    fn merge(table: &Table, step_ms: i64) -> Merge<Matrix> {
        let row = |(row, meta): (usize, &Arc<RowMeta>)| {
            let (meta, values) = ((**meta).clone(), table.counts(row).to_vec());
            Row { meta, values, raft_group_ids: None, leader_terms: None }
        };
        let matrix = Matrix {
            series: Series::Writes,
            column_unix_ms: table.ends.clone(),
            rows: table.rows.iter().enumerate().map(row).collect(),
            generated_at: None,
            fanout_expected: None,
        };
        let options = Options {
            step: Step::Millis(step_ms),
            dedupe: Dedupe::Window,
            from_unix_ms: None,
            to_unix_ms: None,
            rows: usize::MAX,
            max_cells: u64::MAX,
        };
        Merge::new(Series::Writes, vec![matrix], &options)
    }

    /// Some columns, beginning with the one of this hour and minute. Each row has a name, a description and a count.
    fn table(hour: i64, minute: i64, columns: i64, rows: &[(u8, bool, u64)]) -> Table {
        let ends: Vec<i64> = (1..=columns).map(|nth| ((hour + 8) * 60 + minute + nth) * STEP_MS).collect();
        let mut table = Table { nodes: vec![vec![1]; ends.len()], notes: vec![Note::default()], ..Table::default() };
        for (name, split, count) in rows {
            let bucket_id = format!("route:{name}");
            if table.rows.iter().all(|meta: &Arc<RowMeta>| meta.bucket_id != bucket_id) {
                let split_unix_ms = split.then_some(1);
                table.rows.push(Arc::new(RowMeta { bucket_id, split_unix_ms, ..RowMeta::default() }));
                table.values.extend((0_u64..).take(ends.len()).map(|column| count * (column % 3)));
            }
        }
        Table { marks: vec![0; table.values.len()], ends, ..table }
    }

    fn rows() -> impl Strategy<Value = Vec<(u8, bool, u64)>> {
        prop::collection::vec((0..20_u8, any::<bool>(), 0..4_u64), 0..12)
    }

    proptest! {
        #[test]
        fn the_chosen_rows_are_the_hottest_of_all(
            parts in prop::collection::vec((0..30_i64, 0..50_i64, 1..10_i64, rows()), 0..6),
            (older, newest) in (rows(), rows()),
            limit in 1..8_usize,
            from in prop::option::of(0..40_i64),
        ) {
            let folder = tempfile::tempdir().unwrap();
            let history = History::open(folder.path(), None).unwrap();
            for (hour, minute, columns, rows) in &parts {
                history.store().add(Counted::Writes, STEP_MS, &table(*hour, *minute, *columns, rows), &[]).unwrap();
            }
            let mut live = Reported(vec![table(12, 0, 2, &older), table(30, 0, 2, &newest)]);
            let from_unix_ms = from.map(|hour| hour * 60 * STEP_MS);
            let wanted = Wanted { from_unix_ms, ..Wanted::all(Counted::Writes, i64::MAX) };
            let all = history.store().answer(&wanted, Rows::All, &mut live).unwrap();
            let hottest = history.store().answer(&wanted, Rows::Hottest(limit), &mut live).unwrap();
            let expected = all.table.to_merged(Series::Writes, all.step_ms, limit);
            let mut merged = hottest.table.to_merged(Series::Writes, hottest.step_ms, limit);
            merged.rows_dropped += hottest.rows_dropped;
            prop_assert_eq!(merged, expected);
            for row in &all.table.rows {
                let one = history.store().answer(&wanted, Rows::Only(std::slice::from_ref(&row.bucket_id)), &mut live).unwrap();
                prop_assert_eq!(one.table.rows.len(), 1);
                prop_assert_eq!(one.table.total(), sum_of(&all.table, &row.bucket_id));
            }
        }
    }

    fn sum_of(table: &Table, bucket_id: &str) -> u64 {
        let row = table.rows.iter().position(|meta| meta.bucket_id == bucket_id).unwrap();
        table.counts(row).iter().sum()
    }
}
