//! `keyviz-fanout export --format parquet`: a file for each day and series, for programs that analyse months.
//!
//! The daemon is asked for one hour at a time, so a day of any size needs little memory, here and there. Each hour becomes a
//! row group. A day with gaps is written again if the history gets more of it, for example from another daemon.

mod signals;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fs::{self, File, TryLockError},
    io::{self, Write},
    path::Path,
    sync::Arc,
    time::Duration,
};

use jiff::Timestamp;
use log::Level;
use parquet::{
    basic::Compression,
    column::reader::ColumnReader,
    data_type::{BoolType, ByteArray, ByteArrayType, DataType, DoubleType, Int64Type},
    errors::ParquetError,
    file::{
        metadata::KeyValue,
        properties::WriterProperties,
        reader::{FileReader, SerializedFileReader},
        writer::{SerializedFileWriter, SerializedRowGroupWriter},
    },
    schema::parser::parse_message_type,
};
use rustix::fs::{Access, access};
use serde_json::Value;
use surf::StatusCode;

use super::{
    Result,
    args::ExportArgs,
    client::Client,
    draft::{Draft, not_written},
    failed, print_message, time,
    view::{Answer, Row, text::date},
};
use crate::{
    matrix::{MATRIX_PATH, Series},
    query::Coverage,
    text::plural,
    times::{DAY_MS, HOUR_MS},
};

/// Programs find columns by their names, so new ones can be added. `docs/analysis.md` describes them.
const SCHEMA: &str = "message traffic {
    required int64 time (TIMESTAMP(MILLIS, true));
    required double seconds;
    required binary bucket_id (STRING);
    optional binary label (STRING);
    required binary name (STRING);
    optional binary first_key;
    optional binary end_key;
    required int64 count;
    optional int64 raft_group;
    optional binary leader (STRING);
    required boolean complete;
}";

/// The places of `time` and `count` in the schema.
const TIME_AND_COUNT: [usize; 2] = [0, 7];

/// A file says under this key whether all nodes are in all windows of its day.
const COMPLETE: &str = "keyviz.complete";

/// A file without counts has [`Day::hours`] under this key, as JSON.
const HOURS: &str = "keyviz.hours";

/// The `bucket_id` of the row for a window in which all nodes have counted nothing. Without it, an average would skip such windows.
const IDLE: &str = "idle";

/// What is in the file of a day.
#[derive(Default)]
struct Day {
    /// The sum of the counts in each hour that has rows, by its start.
    hours: BTreeMap<i64, u128>,
    /// The start of each window that has rows.
    windows: BTreeSet<i64>,
    is_complete: bool,
}

/// What became of the file of one day and series.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Saved { is_complete: bool },
    Unchanged { is_complete: bool },
    NotReported,
    NotRecorded,
}

/// Writes each day that is over and has no complete file yet.
pub(super) fn export(args: &ExportArgs, client: &Client) -> Result {
    let (folder, now) = (&args.file, Timestamp::now());
    let (from, to) = time::range(args.from, args.to, now)?;
    for series in Series::ALL {
        let folder = folder.join(series.as_str());
        fs::create_dir_all(&folder).map_err(not_written(&folder))?;
    }
    // Two commands would do the same work. The lock ends with the process.
    let lock = File::open(folder).map_err(not_written(folder))?;
    if let Err(TryLockError::WouldBlock) = lock.try_lock() {
        return Err(failed(format!("another export is writing to {}", folder.display())));
    }
    // The first window ends at `oldest`, so it may belong to the day before.
    let oldest = oldest(client)?;
    let first = from.unwrap_or(0).max(oldest - 1).div_euclid(DAY_MS);
    let today = now.as_millisecond().div_euclid(DAY_MS);
    let end = to.map_or(today, |to| (to - 1).div_euclid(DAY_MS) + 1).min(today);
    let (mut is_up_to_date, mut incomplete) = (true, 0);
    for day in (first..end).map(|day| day * DAY_MS) {
        let outcomes = export_day(client, folder, day, oldest)?;
        let why = match outcomes.last() {
            Some(Outcome::NotReported) => Some("is left out: not all nodes have reported this day yet"),
            _ if outcomes.iter().all(|outcome| *outcome == Outcome::NotRecorded) => {
                Some("is left out: nothing is recorded of this day")
            }
            // A history begins in the middle of a day.
            _ if day < oldest => None,
            _ => outcomes.contains(&Outcome::Saved { is_complete: false }).then_some("has gaps, or lacks a node"),
        };
        if let Some(why) = why {
            print_message(Level::Warn, &format!("{} {why}; the next export tries again", date(day)));
        }
        is_up_to_date &= outcomes.iter().all(|outcome| matches!(outcome, Outcome::Unchanged { .. }));
        if !matches!(outcomes.last(), Some(Outcome::NotReported)) {
            is_up_to_date &= !signals::export_day(client, folder, day)?;
        }
        incomplete += u64::from(day >= oldest && outcomes.contains(&Outcome::Unchanged { is_complete: false }));
    }
    if is_up_to_date {
        let gaps =
            (incomplete > 0).then(|| format!(", {} with gaps that the history can't fill", plural(incomplete, "day")));
        writeln!(
            io::stdout(),
            "nothing to do: {} has all days that are over{}",
            folder.display(),
            gaps.unwrap_or_default()
        )?;
    }
    Ok(0)
}

/// Ends with the first series that nodes may still report.
fn export_day(client: &Client, folder: &Path, day: i64, oldest: i64) -> Result<Vec<Outcome>> {
    let mut outcomes = Vec::new();
    for series in Series::ALL {
        let path = folder.join(series.as_str()).join(format!("{}.parquet", date(day)));
        // Version 0.1.0 left this behind when it was killed.
        let _removed = fs::remove_file(path.with_extension("new"));
        let before = Day::at(&path);
        if before.as_ref().is_some_and(|before| before.is_complete) {
            outcomes.push(Outcome::Unchanged { is_complete: true });
            continue;
        }
        let draft = Draft::for_user(&path).map_err(not_written(&path))?;
        let outcome = match (write_day(client, series, (day, oldest), (&draft.file, &path))?, before) {
            (Some(new), Some(before)) if !new.improves(&before) => Outcome::Unchanged { is_complete: new.is_complete },
            (None, _) => Outcome::NotReported,
            (Some(new), None) if new.hours.is_empty() => Outcome::NotRecorded,
            (Some(Day { is_complete, .. }), _) => {
                draft.finish().map_err(not_written(&path))?;
                writeln!(io::stdout(), "saved {}", path.display())?;
                Outcome::Saved { is_complete }
            }
        };
        outcomes.push(outcome);
        if outcome == Outcome::NotReported {
            break;
        }
    }
    Ok(outcomes)
}

impl Day {
    /// `None` if there is no file. One that can't be read may be somebody else's, and one that can't be written is meant to stay. Both
    /// count as complete.
    fn at(path: &Path) -> Option<Self> {
        let (file, stays) = (path.metadata().ok()?, Self { is_complete: true, ..Self::default() });
        if file.permissions().readonly() || access(path, Access::WRITE_OK).is_err() {
            return Some(stays);
        }
        let warn = |error: &ParquetError| {
            print_message(
                Level::Warn,
                &format!("can't read {}: {error}; delete it to get this day again", path.display()),
            );
        };
        Some(Self::read(path).inspect_err(warn).unwrap_or(stays))
    }

    /// Also reads the files of version 0.1.0, which don't say whether they are complete.
    fn read(path: &Path) -> Result<Self, ParquetError> {
        let reader = SerializedFileReader::new(File::open(path)?)?;
        let entries = reader.metadata().file_metadata().key_value_metadata();
        let about = |key: &str| entries?.iter().find(|entry| entry.key == key)?.value.as_deref();
        let is_complete = about(COMPLETE) == Some("true");
        if let Some(hours) = about(HOURS) {
            return Ok(Self { hours: serde_json::from_str(hours).unwrap_or_default(), is_complete, ..Self::default() });
        }
        let mut day = Self { is_complete, ..Self::default() };
        for group in (0..reader.num_row_groups()).filter(|_| !is_complete) {
            let (group, mut numbers) = (reader.get_row_group(group)?, [Vec::new(), Vec::new()]);
            for (column, numbers) in
                TIME_AND_COUNT.into_iter().zip(&mut numbers).filter(|(column, _)| *column < group.num_columns())
            {
                if let ColumnReader::Int64ColumnReader(mut column) = group.get_column_reader(column)? {
                    while column.read_records(1 << 16, Some(&mut Vec::new()), None, numbers)?.0 > 0 {}
                }
            }
            for (time, count) in numbers[0].iter().zip(&numbers[1]) {
                day.add(*time, count.unsigned_abs());
                day.windows.insert(*time);
            }
        }
        Ok(day)
    }

    fn add(&mut self, time: i64, count: u64) {
        *self.hours.entry(time.div_euclid(HOUR_MS)).or_default() += u128::from(count);
    }

    /// Whether it has more than `other`, and lacks nothing of it. With the same counts, it must also have all windows of the other one,
    /// which may be narrower.
    fn improves(&self, other: &Self) -> bool {
        let has_more =
            |one: &Self, than: &Self| one.hours.iter().any(|(hour, count)| count > than.hours.get(hour).unwrap_or(&0));
        let knows_more =
            self.windows.is_superset(&other.windows) && (self.is_complete || self.windows != other.windows);
        !has_more(other, self) && (has_more(self, other) || knows_more)
    }
}

/// The end of the first recorded window, Unix milliseconds.
fn oldest(client: &Client) -> Result<i64> {
    let answer: Value = serde_json::from_slice(&client.get_ok(MATRIX_PATH, "rows=1")?).map_err(failed)?;
    answer["history"]["from_unix_ms"]
        .as_i64()
        .ok_or_else(|| failed(format!("{} has recorded nothing yet; `keyviz-fanout status` says why", client.origin())))
}

/// `None` if nodes may still report a part of the day.
fn write_day(
    client: &Client,
    series: Series,
    (day, oldest): (i64, i64),
    (file, path): (&File, &Path),
) -> Result<Option<Day>> {
    let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
    let schema = parse_message_type(SCHEMA).map_err(failed)?;
    let mut writer =
        SerializedFileWriter::new(file, Arc::new(schema), Arc::new(properties)).map_err(not_written(path))?;
    let (mut written, mut complete_ms, mut rows_dropped) = (Day::default(), 0, 0);
    for hour in (0..24).map(|hour| day + hour * HOUR_MS).filter(|hour| hour + HOUR_MS >= oldest) {
        // A window belongs to the hour in which it began.
        let query = format!("series={series}&rows=all&from_unix_ms={}&to_unix_ms={}", hour + 1, hour + HOUR_MS + 1);
        let body = match client.get(MATRIX_PATH, &query)? {
            (StatusCode::Ok, body) => body,
            // No node answers, or other requests need all memory.
            (StatusCode::ServiceUnavailable, _) => return Ok(None),
            (status, body) => return Err(client.refused(status, &body)),
        };
        let answer = Answer::parse(&body).map_err(failed)?;
        if answer.history.is_none() {
            return Err(failed("the daemon can't read its history; its log says why"));
        }
        // The daemon asks only nodes that may know more than the history.
        if answer.fanout.as_ref().is_none_or(|fanout| fanout.expected > 0) {
            return Ok(None);
        }
        rows_dropped = answer.rows_dropped.max(rows_dropped);
        let complete = Coverage::in_answer(&body).complete_columns(&answer.column_unix_ms, &answer.column_nodes);
        complete_ms += complete
            .iter()
            .filter(|is_complete| **is_complete)
            .map(|_| answer.step_ms.unwrap_or_default())
            .sum::<i64>();
        write_hour(&answer, &complete, &mut writer, &mut written).map_err(not_written(path))?;
    }
    if rows_dropped > 0 {
        let why = "the answer did not fit into fanout.memory_budget";
        print_message(Level::Warn, &format!("{}: {rows_dropped} cold ranges are missing: {why}", path.display()));
    }
    written.is_complete = complete_ms >= DAY_MS && rows_dropped == 0;
    writer.append_key_value_metadata(KeyValue::new(COMPLETE.to_owned(), written.is_complete.to_string()));
    writer.close().map_err(not_written(path))?;
    Ok(Some(written))
}

/// A row and a column of the answer.
type Cell = (usize, usize);

/// `complete` says of each column whether all nodes are in it.
fn write_hour(
    answer: &Answer,
    complete: &[bool],
    writer: &mut SerializedFileWriter<&File>,
    written: &mut Day,
) -> Result<(), ParquetError> {
    let (rows, ends, step_ms) = (&answer.rows, &answer.column_unix_ms, answer.step_ms.unwrap_or_default());
    let columns = |row: usize| (0..ends.len()).filter(move |column| rows[row].values[*column] > 0);
    let mut cells: Vec<Cell> = (0..rows.len()).flat_map(|row| columns(row).map(move |column| (row, column))).collect();
    let is_idle = |column: &usize| complete[*column] && rows.iter().all(|row| row.values[*column] == 0);
    cells.extend((0..ends.len()).filter(is_idle).map(|column| (rows.len(), column)));
    let count = |(row, column): Cell| rows.get(row).map_or(0, |row| row.values[column]);
    for &cell in &cells {
        written.add(ends[cell.1] - step_ms, count(cell));
        written.windows.insert(ends[cell.1] - step_ms);
    }
    if cells.is_empty() {
        return Ok(());
    }
    let leaders = answer.history.iter().flat_map(|history| &history.leaders);
    let leaders: HashMap<_, _> =
        leaders.map(|leader| ((leader.raft_group_id, leader.leader_term), ByteArray::from(&*leader.node))).collect();
    let known = |ids: &[u64], column: usize| ids.get(column).copied().filter(|id| *id > 0);
    let group = |(row, column): Cell| known(&rows.get(row)?.raft_group_ids, column);
    let leader =
        |(row, column)| leaders.get(&(group((row, column))?, known(&rows[row].leader_terms, column)?)).cloned();

    let seconds = Duration::from_millis(step_ms.unsigned_abs()).as_secs_f64();
    // In the order of the schema.
    let mut group_writer = writer.next_row_group()?;
    let out = &mut group_writer;
    write::<Int64Type>(out, &cells, |(_, column)| Some(ends[column] - step_ms))?;
    write::<DoubleType>(out, &cells, |_| Some(seconds))?;
    for texts in texts(rows) {
        write::<ByteArrayType>(out, &cells, |(row, _)| texts[row].clone())?;
    }
    write::<Int64Type>(out, &cells, |cell| i64::try_from(count(cell)).ok().or(Some(i64::MAX)))?;
    write::<Int64Type>(out, &cells, |cell| group(cell).map(u64::cast_signed))?;
    write::<ByteArrayType>(out, &cells, leader)?;
    write::<BoolType>(out, &cells, |(_, column)| Some(complete[column]))?;
    group_writer.close().map(drop)
}

/// What describes each row, in the order of the schema. The row for idle windows comes last.
fn texts(rows: &[Row]) -> [Vec<Option<ByteArray>>; 5] {
    let each = |text: fn(&Row) -> Option<ByteArray>, idle: Option<&str>| {
        rows.iter().map(text).chain([idle.map(ByteArray::from)]).collect()
    };
    [
        each(|row| Some((&*row.bucket_id).into()), Some(IDLE)),
        each(|row| row.label.as_deref().map(ByteArray::from), None),
        each(|row| Some((&*row.place().text()).into()), Some("no traffic")),
        each(|row| (!row.start.is_empty()).then(|| (&*row.start).into()), None),
        each(|row| (!row.end.is_empty()).then(|| (&*row.end).into()), None),
    ]
}

/// Writes the next column.
fn write<T: DataType>(
    out: &mut SerializedRowGroupWriter<'_, &File>,
    cells: &[Cell],
    value: impl Fn(Cell) -> Option<T::T>,
) -> Result<(), ParquetError> {
    let values: Vec<_> = cells.iter().map(|cell| value(*cell)).collect();
    let is_known: Vec<i16> = values.iter().map(|value| value.is_some().into()).collect();
    let values: Vec<_> = values.into_iter().flatten().collect();
    let Some(mut column) = out.next_column()? else { return Ok(()) };
    column.typed::<T>().write_batch(&values, Some(&is_known), None)?;
    column.close()
}
