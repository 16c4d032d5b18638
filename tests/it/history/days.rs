//! `export --format parquet`: a file for each day and series.

use std::{fs, path::Path, process::Output};

use async_std::task;
use parquet::{
    file::reader::{FileReader, SerializedFileReader},
    record::{Field, Row},
};

use super::{Node, config, count, matrix, wait_for_columns};
use crate::{running::DaemonProcess, support::eventually};

const DAY_MS: i64 = 24 * 3_600_000;

pub(super) fn export(daemon: &DaemonProcess, folder: &Path, more: &[&str]) -> (Option<i32>, String) {
    let arguments = [&["export", "--format", "parquet", folder.to_str().unwrap()], more].concat();
    let Output { status, stdout, stderr } = daemon.command(&arguments);
    (status.code(), String::from_utf8([stdout, stderr].concat()).unwrap())
}

pub(super) fn read(file: &Path) -> Vec<Row> {
    let reader = SerializedFileReader::new(fs::File::open(file).unwrap()).unwrap();
    reader.get_row_iter(None).unwrap().map(Result::unwrap).collect()
}

pub(super) fn field<'a>(row: &'a Row, name: &str) -> &'a Field {
    row.get_column_iter().find(|(column, _)| *column == name).unwrap().1
}

/// All files of a series, by name.
pub(super) fn files(folder: &Path, series: &str) -> Vec<String> {
    let entries = fs::read_dir(folder.join(series)).unwrap().flatten();
    let mut names: Vec<_> = entries.map(|entry| entry.file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn each_recorded_day_is_saved_once() {
    let folder = tempfile::tempdir().unwrap();
    fs::copy("tests/fixtures/released/42c856e/history.db", folder.path().join("history.db")).unwrap();
    let history = format!("history.dir = '{}'\nhistory.keep = '10years'\n", folder.path().display());
    // This node has never answered. But no node remembers these days.
    let daemon = DaemonProcess::start(&format!("fanout.peers = ['127.0.0.1:1']\n{history}"));
    let days = folder.path().join("days");
    let (code, text) = export(&daemon, &days, &["--from", "2026-12-13 07:00", "--to", "2026-12-14"]);
    assert_eq!((code, text.matches("saved ").count()), (Some(0), 4), "{text}");
    assert!(text.contains("2026-12-13 has gaps, or lacks a node"), "{text}");
    assert_eq!(files(&days, "reads"), ["2026-12-13.parquet"]);
    // The rest of a command that was killed.
    fs::write(days.join("writes/2026-12-12.new"), "half a file").unwrap();

    assert_eq!(export(&daemon, &days, &["--to", "2026-12-15"]).0, Some(0));
    let names: Vec<_> = (12..15).map(|day| format!("2026-12-{day}.parquet")).collect();
    for series in ["reads", "writes", "read_bytes", "write_bytes"] {
        assert_eq!(files(&days, series), names);
    }
    let rows: Vec<_> = names.iter().flat_map(|name| read(&days.join("writes").join(name))).collect();
    let total: i64 = rows.iter().map(|row| if let Field::Long(count) = field(row, "count") { *count } else { 0 }).sum();
    assert!(total > 0);
    let matrix = matrix(&daemon, "from_unix_ms=1&to_unix_ms=1797292800001");
    let expected = matrix["rows"].as_array().unwrap().iter().flat_map(|row| row["values"].as_array().unwrap());
    assert_eq!(total, expected.map(|value| value.as_i64().unwrap()).sum::<i64>());

    let first = days.join("writes/2026-12-12.parquet");
    fs::write(&first, "of the user").unwrap();
    fs::remove_file(days.join("writes").join(&names[1])).unwrap();
    let (code, text) = export(&daemon, &days, &["--to", "2026-12-15"]);
    assert_eq!((code, text.matches("saved ").count()), (Some(0), 1), "{text}");
    assert!(text.starts_with(&format!("saved {}/writes/{}\n", days.display(), names[1])), "{text}");
    assert_eq!(fs::read_to_string(&first).unwrap(), "of the user");
    let (code, text) = export(&daemon, &days, &["--to", "2026-12-15"]);
    assert!(code == Some(0) && text.starts_with("nothing to do"), "{text}");

    let (code, text) = export(&daemon, &first, &[]);
    assert!(code == Some(1) && text.contains("2026-12-12.parquet/reads: Not a directory"), "{text}");
    let lock = fs::File::open(&days).unwrap();
    lock.lock().unwrap();
    let (code, text) = export(&daemon, &days, &[]);
    assert!(code == Some(1) && text.contains("another export is writing to"), "{text}");
}

#[test]
fn a_day_is_saved_when_all_nodes_have_reported_it() {
    let folder = tempfile::tempdir().unwrap();
    let midnight = jiff::Timestamp::now().as_millisecond().div_euclid(DAY_MS) * DAY_MS;
    let nodes = [Node::start("n1"), Node::start("n2")];
    let add = |node: &Node, seconds: std::ops::RangeInclusive<i64>| {
        seconds.for_each(|nth| node.add(midnight + nth * 1000, &[count("a", 7)]));
    };
    add(&nodes[0], -9..=10);
    add(&nodes[1], -9..=-5);
    let daemon = DaemonProcess::start(&config(folder.path(), &[&nodes[0], &nodes[1]], ""));
    wait_for_columns(&daemon, 20);
    let days = folder.path().join("days");
    let (code, text) = export(&daemon, &days, &[]);
    assert!(code == Some(0) && text.contains("not all nodes have reported"), "{text}");
    assert_eq!(files(&days, "writes"), [""; 0]);

    add(&nodes[1], -4..=10);
    task::block_on(eventually("the files of a complete day", async || {
        export(&daemon, &days, &[]).1.starts_with("nothing to do").then_some(())
    }));
    let [file] = &files(&days, "writes")[..] else { panic!("one day") };
    let rows = read(&days.join("writes").join(file));
    let first = rows.first().unwrap();
    assert_eq!(field(first, "time"), &Field::TimestampMillis(midnight - 10_000));
    assert_eq!(field(first, "name"), &Field::Str("from a on".to_owned()));
    for (name, value) in [("seconds", Field::Double(1.0)), ("raft_group", Field::Long(1)), ("label", Field::Null)] {
        assert_eq!(field(first, name), &value, "{name}");
    }
    // The last window begins one second before midnight.
    assert_eq!(rows.len(), 10);
}

#[test]
fn without_a_history_there_are_no_days() {
    let (folder, node) = (tempfile::tempdir().unwrap(), Node::start("n1"));
    let daemon = DaemonProcess::start(&format!("fanout.peers = ['{}']\n", node.name()));
    let (code, text) = export(&daemon, &folder.path().join("days"), &[]);
    assert!(code == Some(1) && text.contains("has recorded nothing yet"), "{text}");
}

#[test]
fn a_day_with_a_gap_is_written_again_when_the_history_has_more_and_idle_windows_have_a_row() {
    let folder = tempfile::tempdir().unwrap();
    let noon = (jiff::Timestamp::now().as_millisecond().div_euclid(DAY_MS) - 3) * DAY_MS + DAY_MS / 2;
    let (node, days) = (Node::start("n1"), folder.path().join("days"));
    let add = |seconds: std::ops::Range<i64>, writes| {
        seconds.for_each(|nth| node.add(noon + nth * 1000, &[count("a", writes)]));
    };
    add(1..4, 7);
    add(4..6, 0);
    let daemon = DaemonProcess::start(&config(folder.path(), &[&node], ""));
    let exported = |columns| {
        wait_for_columns(&daemon, columns);
        let (code, text) = export(&daemon, &days, &["--to", "2days"]);
        assert!(code == Some(0) && text.contains("is left out: nothing is recorded of this day"), "{text}");
        let [file] = &files(&days, "writes")[..] else { panic!("one day") };
        let rows = read(&days.join("writes").join(file));
        rows.iter().map(|row| format!("{} {}", field(row, "bucket_id"), field(row, "count"))).collect::<Vec<_>>()
    };
    assert_eq!(exported(5), [r#""a" 7"#, r#""a" 7"#, r#""a" 7"#, r#""idle" 0"#, r#""idle" 0"#]);
    add(6..8, 9);
    assert_eq!(exported(7).iter().filter(|row| *row == r#""a" 9"#).count(), 2);
}
