//! The file of a day in the folder `signals`: what the metrics of the nodes have told. It has no user keys.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::Path,
    sync::Arc,
    time::Duration,
};

use parquet::{
    basic::Compression,
    data_type::{BoolType, ByteArray, ByteArrayType, DoubleType, Int64Type},
    errors::ParquetError,
    file::{metadata::KeyValue, properties::WriterProperties, writer::SerializedFileWriter},
    schema::parser::parse_message_type,
};
use surf::StatusCode;

use super::{COMPLETE, Cell, Day, HOURS, write};
use crate::{
    cli::{
        Result,
        client::Client,
        draft::{Draft, not_written},
        failed,
        view::text::date,
    },
    query::SIGNALS_PATH,
    signals::{Certainty, Measure, Point, Signal, Signals, Subject},
    times::{DAY_MS, HOUR_MS},
};

/// `docs/analysis.md` describes the columns.
const SCHEMA: &str = "message signals {
    required int64 time (TIMESTAMP(MILLIS, true));
    required double seconds;
    required binary subject (STRING);
    optional binary name (STRING);
    optional binary protocol (STRING);
    required binary measure (STRING);
    required binary unit (STRING);
    optional double value;
    required boolean estimated;
    required boolean complete;
}";

/// Writes the file unless it has all that the history has. Returns whether it did.
pub(super) fn export_day(client: &Client, folder: &Path, day: i64) -> Result<bool> {
    let path = folder.join("signals").join(format!("{}.parquet", date(day)));
    let before = Day::at(&path).unwrap_or_default();
    // Without `node_metrics.url`, there is not even a folder.
    if before.is_complete || ask(client, (day, DAY_MS), "subject=cluster&measure=requests")?.is_empty() {
        return Ok(false);
    }
    fs::create_dir_all(folder.join("signals")).map_err(not_written(&path))?;
    let draft = Draft::for_user(&path).map_err(not_written(&path))?;
    if !write_day(client, day, (&draft.file, &path))?.improves(&before) {
        return Ok(false);
    }
    draft.finish().map_err(not_written(&path))?;
    writeln!(io::stdout(), "saved {}", path.display())?;
    Ok(true)
}

/// The signals of the windows that began in this time. An older daemon has none.
fn ask(client: &Client, (from_ms, length_ms): (i64, i64), which: &str) -> Result<Vec<Signal>> {
    let query = format!("{which}&rows=all&from_unix_ms={}&to_unix_ms={}", from_ms + 1, from_ms + length_ms + 1);
    match client.get(SIGNALS_PATH, &query)? {
        (StatusCode::Ok, body) => Ok(serde_json::from_slice::<Signals>(&body).map_err(failed)?.signals),
        (StatusCode::NotFound, _) => Ok(Vec::new()),
        (status, body) => Err(client.refused(status, &body)),
    }
}

/// In the result, an hour has the time for which the signals of the cluster and its nodes are known. Where a signal is complete, that
/// counts twice.
fn write_day(client: &Client, day: i64, (file, path): (&File, &Path)) -> Result<Day> {
    let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
    let schema = parse_message_type(SCHEMA).map_err(failed)?;
    let mut writer =
        SerializedFileWriter::new(file, Arc::new(schema), Arc::new(properties)).map_err(not_written(path))?;
    let measures: Vec<_> = Measure::ALL.into_iter().filter(|it| it.is_of_metrics()).map(Measure::as_str).collect();
    let (which, mut written, mut complete_ms) = (format!("measure={}", measures.join(",")), Day::default(), 0);
    for hour in (0..24).map(|hour| day + hour * HOUR_MS) {
        let signals = ask(client, (hour, HOUR_MS), &which)?;
        for signal in signals.iter().filter(|signal| matches!(signal.subject, Subject::Cluster | Subject::Node { .. }))
        {
            for Point { is_partial, .. } in signal.points().filter_map(|(_, point)| point) {
                written.add(hour, signal.step_ms.unsigned_abs() * if is_partial { 1 } else { 2 });
                complete_ms += if signal.measure == Measure::TimeSpent && !is_partial { signal.step_ms } else { 0 };
            }
        }
        if !signals.is_empty() {
            write_hour(&signals, &mut writer).map_err(not_written(path))?;
        }
    }
    writer.append_key_value_metadata(KeyValue::new(COMPLETE.to_owned(), (complete_ms >= DAY_MS).to_string()));
    writer.append_key_value_metadata(KeyValue::new(HOURS.to_owned(), serde_json::to_string(&written.hours).ok()));
    writer.close().map_err(not_written(path))?;
    Ok(written)
}

fn write_hour(signals: &[Signal], writer: &mut SerializedFileWriter<&File>) -> Result<(), ParquetError> {
    let points: Vec<Vec<_>> = signals.iter().map(|signal| signal.points().collect()).collect();
    let columns = |row: usize| (0..points[row].len()).map(move |column| (row, column));
    let cells: Vec<Cell> = (0..signals.len()).flat_map(columns).collect();
    let point = |(row, column): Cell| points[row][column].1;
    let texts: [fn(&Signal) -> Option<&str>; 5] = [
        |signal| Some(signal.subject.kind().as_str()),
        |signal| signal.subject.name(),
        |signal| if let Subject::Command(command) = &signal.subject { Some(command.protocol.as_str()) } else { None },
        |signal| Some(signal.measure.as_str()),
        |signal| Some(&signal.unit),
    ];
    // In the order of the schema.
    let mut group_writer = writer.next_row_group()?;
    let out = &mut group_writer;
    write::<Int64Type>(out, &cells, |(row, column)| Some(points[row][column].0 - signals[row].step_ms))?;
    let seconds = |(row, _): Cell| Some(Duration::from_millis(signals[row].step_ms.unsigned_abs()).as_secs_f64());
    write::<DoubleType>(out, &cells, seconds)?;
    for text in texts {
        let texts: Vec<_> = signals.iter().map(|signal| text(signal).map(ByteArray::from)).collect();
        write::<ByteArrayType>(out, &cells, |(row, _)| texts[row].clone())?;
    }
    write::<DoubleType>(out, &cells, |cell| point(cell).map(|point| point.value))?;
    write::<BoolType>(out, &cells, |(row, _)| Some(signals[row].certainty == Certainty::Estimated))?;
    write::<BoolType>(out, &cells, |cell| Some(point(cell).is_some_and(|point| !point.is_partial)))?;
    group_writer.close().map(drop)
}
