//! The history, from outside: a daemon that records stub nodes, and its answers when the nodes have forgotten, are
//! away, or are asked by somebody who may not read.

mod access;
mod clocks;
mod commands;
mod coverage;
mod days;
mod faults;
mod files;
mod node;
mod retention;
mod signals;
mod sources;
mod twins;

use std::{fs, ops::Range, path::Path, thread, time::Duration};

use async_std::task;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::{
    running::{DaemonProcess, config_text},
    support::eventually,
};
use node::{Node, count};

/// A recent full second, Unix milliseconds. Windows of the tests begin here.
fn start() -> i64 {
    Timestamp::now().as_second() * 1000 - 30_000
}

/// The configuration of a daemon that records these nodes in `folder`.
fn config(folder: &Path, nodes: &[&Node], more: &str) -> String {
    let peers: Vec<_> = nodes.iter().map(|node| node.name()).collect();
    format!("fanout.peers = {peers:?}\nhistory.dir = '{}'\n{more}", folder.display())
}

/// Adds windows of one second. The nth one has `writes(nth)` writes to the range `a`.
fn add_seconds(node: &Node, start: i64, seconds: Range<i64>, writes: impl Fn(i64) -> u64) {
    for nth in seconds {
        node.add(start + nth * 1000, &[count("a", writes(nth))]);
    }
}

fn matrix(daemon: &DaemonProcess, query: &str) -> Value {
    let answer = daemon.get(&format!("/admin/api/v1/keyviz/matrix?{query}"));
    assert_eq!(answer.status, 200, "{}", answer.body);
    answer.json()
}

fn columns(matrix: &Value) -> usize {
    matrix["column_unix_ms"].as_array().unwrap().len()
}

/// The counts of a row, for each column.
fn row(matrix: &Value, bucket_id: &str) -> Vec<u64> {
    let row = matrix["rows"].as_array().unwrap().iter().find(|row| row["bucket_id"] == bucket_id);
    let values = row.unwrap_or_else(|| panic!("no row {bucket_id}: {matrix}"))["values"].as_array().unwrap();
    values.iter().map(|value| value.as_u64().unwrap()).collect()
}

/// The sum of the row `a` over all times.
fn total(matrix: &Value) -> u64 {
    if columns(matrix) == 0 { 0 } else { row(matrix, "a").iter().sum() }
}

/// Waits until this many columns come from the history, and returns the answer.
fn wait_for_columns(daemon: &DaemonProcess, wanted: usize) -> Value {
    wait_for(daemon, "", &format!("{wanted} recorded columns"), |matrix| matrix["history"]["columns"] == wanted)
}

fn wait_for(daemon: &DaemonProcess, query: &str, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
    task::block_on(eventually(what, async || Some(matrix(daemon, query)).filter(&holds)))
}

/// Waits until the recorder has asked the nodes for all series once more, and has stored what they had. That takes three rounds: the
/// first one may have begun before, and without a new window, only every second one asks for more than the writes.
fn wait_for_recorder(daemon: &DaemonProcess) {
    for _ in 0..3 {
        wait_for_round(daemon);
    }
}

fn wait_for_round(daemon: &DaemonProcess) {
    let before = daemon.config()["history"]["last_write"].take();
    daemon.wait_for_config("a round of the recorder", |config| config["history"]["last_write"] != before);
}

fn assert_responded(matrix: &Value, responded: u64, expected: u64, complete: bool) {
    let fanout = &matrix["fanout"];
    assert_eq!((&fanout["responded"], &fanout["expected"]), (&responded.into(), &expected.into()), "{fanout}");
    assert_eq!(fanout["complete"], complete, "{fanout}");
}

#[test]
fn recorded_columns_outlive_the_nodes_memory_the_nodes_and_the_daemon() {
    let (folder, start) = (tempfile::tempdir().unwrap(), start());
    let nodes = [Node::start("n1"), Node::start("n2")];
    add_seconds(&nodes[0], start, 1..11, i64::unsigned_abs);
    add_seconds(&nodes[1], start + 100, 1..11, |_| 100);
    let text = config(folder.path(), &[&nodes[0], &nodes[1]], "");
    let daemon = DaemonProcess::start(&text);
    let all: Vec<u64> = (101..111).collect();

    let recorded = wait_for_columns(&daemon, 10);
    assert_eq!(row(&recorded, "a"), all);
    assert_eq!(recorded["history"]["from_unix_ms"], start + 1000);
    assert_eq!(recorded["step_ms"], 1000);
    assert_responded(&recorded, 2, 2, true);
    for series in ["reads", "write_bytes", "read_bytes"] {
        wait_for(&daemon, &format!("series={series}"), series, |matrix| matrix["history"]["columns"] == 10);
    }

    // The nodes forget.
    let [first, second] = nodes.map(|node| {
        node.forget_before(i64::MAX);
        node
    });
    assert_eq!(row(&matrix(&daemon, ""), "a"), all);
    for (series, factor) in [("reads", 3), ("write_bytes", 10), ("read_bytes", 60)] {
        let expected: Vec<_> = all.iter().map(|count| count * factor).collect();
        assert_eq!(row(&matrix(&daemon, &format!("series={series}")), "a"), expected, "{series}");
    }

    // One node is restarted, and counts again. The other one is dead.
    let first = first.restart("n1");
    add_seconds(&first, start, 12..15, |_| 7);
    drop(second);
    let recorded = wait_for_columns(&daemon, 13);
    assert_eq!(row(&recorded, "a"), [&all[..], &[7, 7, 7]].concat());
    assert_responded(&recorded, 1, 2, false);
    // Somebody who was woken by errors must not read only that nothing is unusual.
    let restarts = &daemon.get("/admin/api/v1/keyviz/findings").json()["restarts"];
    assert_eq!(
        (&restarts["nodes"], &restarts["since_unix_ms"]),
        (&json!(["n1"]), &json!(start + 11_000)),
        "{restarts}"
    );

    // All are dead.
    drop(first);
    let alone = matrix(&daemon, "");
    assert_eq!(row(&alone, "a"), row(&recorded, "a"));
    assert_responded(&alone, 0, 2, false);

    // The daemon starts again.
    drop(daemon);
    let daemon = DaemonProcess::start(&text);
    let after = matrix(&daemon, "");
    assert_eq!(after["rows"], alone["rows"]);
    assert_eq!((&after["history"], &after["column_nodes"]), (&alone["history"], &alone["column_nodes"]));
    assert_responded(&after, 0, 2, false);
}

#[test]
fn nobody_is_asked_for_a_recorded_range() {
    let (folder, start) = (tempfile::tempdir().unwrap(), start());
    let node = Node::start("n1");
    add_seconds(&node, start, 1..21, |_| 5);
    let daemon = DaemonProcess::start(&config(folder.path(), &[&node], "fanout.timeout = '1s'"));
    wait_for_columns(&daemon, 20);
    let range = format!("from_unix_ms={}&to_unix_ms={}", start + 3000, start + 8000);
    let recorded = matrix(&daemon, &range);
    assert_eq!(row(&recorded, "a"), [5; 5]);
    assert_responded(&recorded, 0, 0, true);
    assert_eq!(recorded["history"]["columns"], 5);
    assert_eq!(matrix(&daemon, &format!("{range}&require=all"))["rows"], recorded["rows"]);
    drop(node);
    assert_responded(&matrix(&daemon, &range), 0, 0, true);
}

#[test]
fn the_first_answers_are_complete_before_anything_is_recorded() {
    let (folder, start) = (tempfile::tempdir().unwrap(), start());
    let node = Node::start("n1");
    add_seconds(&node, start, 1..21, |_| 5);
    // The recorder can't write, so all answers come from the node.
    fs::write(folder.path().join("file"), "").unwrap();
    let daemon = DaemonProcess::start(&config(&folder.path().join("file"), &[&node], ""));
    assert_eq!(row(&matrix(&daemon, ""), "a"), [5; 20]);
    drop(daemon);
    for _ in 0..3 {
        let folder = tempfile::tempdir().unwrap();
        let daemon = DaemonProcess::start(&config(folder.path(), &[&node], ""));
        assert_eq!(row(&matrix(&daemon, ""), "a"), [5; 20]);
    }
}

#[test]
fn a_node_that_was_away_adds_its_windows_later_and_nothing_counts_twice() {
    let (folder, start) = (tempfile::tempdir().unwrap(), start());
    let nodes = [Node::start("n1"), Node::start("n2"), Node::start("n3")];
    // The first two nodes end their windows at exactly the same time. So equal counts are the same writes.
    add_seconds(&nodes[0], start, 1..11, |_| 10);
    add_seconds(&nodes[1], start, 1..11, |_| 10);
    add_seconds(&nodes[2], start + 200, 1..11, |_| 1000);
    let [first, second, third] = &nodes;
    let text = config(folder.path(), &[first, third], "");
    let daemon = DaemonProcess::start(&text);
    wait_for(&daemon, "series=read_bytes", "the last series", |matrix| matrix["history"]["columns"] == 10);
    let before = wait_for_columns(&daemon, 10);
    assert_eq!(row(&before, "a"), [1010; 10]);

    // The second node joins.
    daemon.edit(&config(folder.path(), &[first, second, third], ""));
    add_seconds(first, start, 11..13, |_| 10);
    let after = wait_for(&daemon, "series=read_bytes", "the second node", |matrix| {
        matrix["column_nodes"][0] == 3 && matrix["history"]["columns"] == 12
    });
    assert_eq!(row(&after, "a")[..10], [1020 * 60; 10]);
    wait_for_recorder(&daemon);
    assert_eq!(row(&matrix(&daemon, "series=reads"), "a")[..10], [1020 * 3; 10]);
    assert_eq!(row(&matrix(&daemon, ""), "a")[..10], [1010; 10], "equal windows of writes count once");

    // Under another address, it is still the same node. The daemon starts again, too.
    drop(daemon);
    let daemon = DaemonProcess::start(&text.replace("127.0.0.1", "localhost"));
    wait_for_recorder(&daemon);
    assert_eq!(row(&matrix(&daemon, "series=reads"), "a")[..10], [1020 * 3; 10]);
}

#[test]
fn single_nodes_have_no_history() {
    let (folder, start) = (tempfile::tempdir().unwrap(), start());
    let nodes = [Node::start("n1"), Node::start("n2")];
    add_seconds(&nodes[0], start, 1..11, |_| 1);
    add_seconds(&nodes[1], start, 1..11, |_| 2);
    let daemon = DaemonProcess::start(&config(folder.path(), &[&nodes[0], &nodes[1]], ""));
    wait_for_columns(&daemon, 10);
    nodes[0].forget_before(start + 6000);
    let alone = matrix(&daemon, "node=n1");
    assert_eq!(row(&alone, "a"), [1; 5]);
    assert!(alone.get("history").is_none(), "{alone}");
    assert_eq!(columns(&matrix(&daemon, "")), 10);
}

#[test]
fn edits_of_the_configuration_lose_nothing() {
    let (folder, start) = (tempfile::tempdir().unwrap(), start());
    let (one, other) = (folder.path().join("one"), folder.path().join("other"));
    let node = Node::start("n1");
    add_seconds(&node, start, 1..11, |_| 1);
    let daemon = DaemonProcess::start(&config(&one, &[&node], ""));
    wait_for_columns(&daemon, 10);
    for nth in 0..6 {
        add_seconds(&node, start, 11 + nth..12 + nth, |_| 1);
        let text = match nth % 3 {
            0 => config(&other, &[&node], ""),
            1 => config(&other, &[&node], "").replace("history.dir", "#"),
            _ => config(&one, &[&node], "merge.step = '1s'"),
        };
        fs::write(&daemon.file, config_text(&text)).unwrap();
        thread::sleep(Duration::from_millis(300 * nth.unsigned_abs()));
        assert_eq!(row(&matrix(&daemon, ""), "a").iter().sum::<u64>(), 11 + nth.unsigned_abs());
    }
    let all = wait_for_columns(&daemon, 16);
    assert_eq!(row(&all, "a"), [1; 16]);
}

#[test]
fn a_step_that_changes_keeps_all_counts() {
    let (folder, start) = (tempfile::tempdir().unwrap(), start() - 30_000);
    let node = Node::start("n1");
    add_seconds(&node, start, 1..11, |_| 1);
    let daemon = DaemonProcess::start(&config(folder.path(), &[&node], ""));
    wait_for_columns(&daemon, 10);
    let node = node.restart("n1");
    for nth in 1..11 {
        node.add(start + 10_000 + nth * 2000, &[count("a", 2)]);
    }
    let is_recorded = |total: u64| {
        move |matrix: &Value| {
            matrix["history"]["columns"] == columns(matrix) && row(matrix, "a").iter().sum::<u64>() == total
        }
    };
    let wide = wait_for(&daemon, "", "the wide columns", is_recorded(30));
    assert_eq!(wide["step_ms"], 2000);
    let node = node.restart("n1");
    add_seconds(&node, start + 30_000, 1..11, |_| 1);
    wait_for(&daemon, "", "all columns", is_recorded(40));
    let narrow = matrix(&daemon, &format!("from_unix_ms={}", start + 33_000));
    assert_eq!((row(&narrow, "a"), &narrow["step_ms"]), (vec![1; 8], &1000.into()));
}
