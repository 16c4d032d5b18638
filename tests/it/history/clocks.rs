//! Nodes with wrong clocks.

use serde_json::Value;

use super::{Node, add_seconds, columns, config, count, matrix, start, total, wait_for, wait_for_round};
use crate::{running::DaemonProcess, support::side_by_side};

/// Waits until all windows are recorded once, and checks that this stays so.
fn assert_recorded_once(daemon: &DaemonProcess, windows: u64) {
    // Without an end, later times are left out.
    let all = "from_unix_ms=1&to_unix_ms=9999999999999";
    let what = format!("{windows} recorded windows");
    wait_for(daemon, all, &what, |matrix| total(matrix) == windows && matrix["history"]["columns"] == columns(matrix));
    for _ in 0..3 {
        wait_for_round(daemon);
        assert_eq!(total(&matrix(daemon, all)), windows);
    }
}

#[test]
fn windows_count_once_when_a_nodes_clock_is_set_back() {
    side_by_side(
        [(5000, false), (3_600_000, false), (3_600_000, true), (1_000_000_000, false)],
        |(ahead, restarts)| {
            let (folder, start, node) = (tempfile::tempdir().unwrap(), start(), Node::start("n1"));
            let daemon = DaemonProcess::start(&config(folder.path(), &[&node], ""));
            node.set_clock_ahead(ahead);
            add_seconds(&node, start + ahead, 1..6, |_| 1);
            assert_recorded_once(&daemon, 5);
            let node = if restarts { node.restart("n1") } else { node };
            node.set_clock_ahead(0);
            add_seconds(&node, start + 100, 4..10, |_| 1);
            assert_recorded_once(&daemon, 11);
            add_seconds(&node, start + 100, 10..13, |_| 1);
            assert_recorded_once(&daemon, 14);
            // Without a time range, the answer has the last day, not the wrong one.
            assert!(total(&matrix(&daemon, "")) >= 9);
        },
    );
}

#[test]
fn a_node_with_impossible_times_does_not_stop_the_recorder() {
    let (folder, start) = (tempfile::tempdir().unwrap(), start());
    let nodes = [Node::start("n1"), Node::start("n2"), Node::start("n3")];
    add_seconds(&nodes[0], start, 1..6, |_| 1);
    add_seconds(&nodes[1], start + 10, 1..6, |_| 1);
    for end in [i64::MIN, i64::MIN + 1, -1, 0, 1, start + 3020, i64::MAX - 1, i64::MAX] {
        nodes[2].add(end, &[count("a", 100)]);
    }
    let daemon = DaemonProcess::start(&config(folder.path(), &[&nodes[0], &nodes[1], &nodes[2]], ""));
    let recent = format!("from_unix_ms={start}&to_unix_ms={}", start + 60_000);
    let is_recorded = |matrix: &Value| matrix["history"]["columns"].as_u64() >= Some(5) && total(matrix) >= 10;
    wait_for(&daemon, &recent, "the windows of the other nodes", is_recorded);
    for query in [
        format!("from_unix_ms={}", i64::MIN),
        format!("to_unix_ms={}", i64::MIN),
        format!("from_unix_ms={}&to_unix_ms={}", i64::MIN, i64::MAX),
        format!("from_unix_ms={}", i64::MAX),
    ] {
        matrix(&daemon, &query);
    }
    add_seconds(&nodes[0], start, 6..8, |_| 1);
    wait_for(&daemon, &recent, "newer windows", |matrix| matrix["history"]["columns"].as_u64() >= Some(7));
}

#[test]
fn a_node_with_a_wrong_clock_counts_at_the_right_time() {
    const YEAR_MS: i64 = 365 * 24 * 3_600_000;
    side_by_side([YEAR_MS, -YEAR_MS, 5 * 3_600_000], |wrong| {
        let (folder, start) = (tempfile::tempdir().unwrap(), start());
        let nodes = [Node::start("n1"), Node::start("n2"), Node::start("n3")];
        let add = |seconds: std::ops::Range<i64>, ahead: i64| {
            nodes[2].set_clock_ahead(ahead);
            add_seconds(&nodes[0], start, seconds.clone(), |_| 1);
            add_seconds(&nodes[1], start + 100, seconds.clone(), |_| 1);
            add_seconds(&nodes[2], start + 200 + ahead, seconds, |_| 1);
        };
        // An answer can take a while, so the windows of the wrong clock may be a column too late.
        let is_recorded = |seconds: u64| {
            move |matrix: &Value| {
                total(matrix) == 3 * seconds
                    && (seconds..seconds + 3).contains(&(columns(matrix) as u64))
                    && matrix["history"]["columns"] == columns(matrix)
                    && matrix["step_ms"] == 1000
            }
        };
        add(1..6, 0);
        let daemon = DaemonProcess::start(&config(folder.path(), &[&nodes[0], &nodes[1], &nodes[2]], ""));
        wait_for(&daemon, "", "windows with the right time", is_recorded(5));
        add(6..11, wrong);
        wait_for(&daemon, "", "windows with a wrong time", is_recorded(10));
        add(11..14, 0);
        wait_for(&daemon, "", "windows after the clock was set", is_recorded(13));
        let lately = format!("from_unix_ms={}", start - 1000);
        wait_for(&daemon, &lately, "the same without an end", is_recorded(13));
    });
}

#[test]
fn a_clock_can_be_set_while_the_daemon_is_down() {
    side_by_side([5 * 3_600_000, -5 * 3_600_000], |wrong| {
        let (folder, start) = (tempfile::tempdir().unwrap(), start());
        let nodes = [Node::start("n1"), Node::start("n2"), Node::start("n3")];
        let add = |seconds: std::ops::Range<i64>, ahead: i64| {
            nodes[2].set_clock_ahead(ahead);
            for (node, ahead) in nodes.iter().zip([0, 100, 200 + ahead]) {
                add_seconds(node, start + ahead, seconds.clone(), |_| 1);
            }
        };
        let config = config(folder.path(), &[&nodes[0], &nodes[1], &nodes[2]], "");
        add(1..6, 0);
        assert_recorded_once(&DaemonProcess::start(&config), 15);
        add(6..11, wrong);
        let daemon = DaemonProcess::start(&config);
        wait_for(&daemon, "", "all windows", |matrix| total(matrix) == 30 && columns(matrix) <= 12);
        assert_recorded_once(&daemon, 30);
    });
}

#[test]
fn without_a_history_later_columns_do_not_hide_the_others() {
    let (start, nodes) = (start(), [Node::start("n1"), Node::start("n2")]);
    add_seconds(&nodes[0], start, 1..6, |_| 1);
    add_seconds(&nodes[1], start + 1_000_000_000, 1..6, |_| 1);
    add_seconds(&nodes[1], start + 100, 1..6, |_| 1);
    let peers: Vec<_> = nodes.iter().map(Node::name).collect();
    let daemon = DaemonProcess::start(&format!("fanout.peers = {peers:?}"));
    assert_eq!((columns(&matrix(&daemon, "")), total(&matrix(&daemon, ""))), (5, 10));
    // Whoever asks for that time gets it.
    assert_eq!(total(&matrix(&daemon, &format!("from_unix_ms={}", start + 999_000_000))), 5);
}
