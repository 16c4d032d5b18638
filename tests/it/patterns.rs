//! Key patterns and units in the terminal.

use std::{fs, path::Path};

use base64::{Engine, prelude::BASE64_STANDARD};
use insta::assert_snapshot;
use keyviz_fanout::questions::{HOT_KEYS_PATH, MATRIX_PATH};
use serde_json::{Value, json};

use crate::{
    openapi::assert_is,
    running::{DaemonProcess, keyviz},
    stub::{Stub, ok_json, response},
};

/// 2026-11-23T09:10:00Z, and the two minutes after it.
const COLUMNS: [i64; 3] = [1_795_425_000_000, 1_795_425_060_000, 1_795_425_120_000];

fn ranges(routes: u64) -> Value {
    let row = |route| json!({"bucket_id": format!("route:{route}:redis"), "label": "redis", "values": [600, 600, 600]});
    json!({"series": "writes", "step_ms": 60_000, "column_unix_ms": COLUMNS, "rows": (1..=routes).map(row).collect::<Vec<_>>()})
}

fn patterns(is_measured: bool) -> Value {
    let row = |(pattern, label, count): (&str, &str, u64)| {
        let start = BASE64_STANDARD.encode(pattern);
        json!({"bucket_id": format!("pattern:{pattern}"), "start": start, "label": label, "values": [count, count, count]})
    };
    let rows = [
        ("shop:prod:cart:*", "redis", 6000),
        ("shop:prod:notifications:outgoing:waiting-for-delivery:email:*", "redis", 1200),
        ("shop:prod:notifications:outgoing:waiting-for-delivery:push:*", "redis", 600),
        ("sqs://mail", "sqs", 300),
    ];
    let rest = json!({"bucket_id": "other:keys", "values": [900, 900, 900]});
    let rows: Vec<_> = [rest].into_iter().chain(rows.map(row)).collect();
    json!({
        "series": "writes", "step_ms": 60_000, "column_unix_ms": COLUMNS, "rows": rows, "approximate": true,
        "column_measured": [is_measured, true, true],
    })
}

/// A daemon with so many routes. Without `patterns`, it refuses them.
fn daemon(routes: u64, patterns: Option<Value>) -> Stub {
    let daemon = Stub::with_script("n1", Vec::new());
    daemon.answer_with(MATRIX_PATH, move |request| match (request.query.contains("by=pattern"), &patterns) {
        (false, _) => ok_json(ranges(routes).to_string()),
        (true, Some(patterns)) => ok_json(patterns.to_string()),
        (true, None) => response("403 Forbidden", r#"{"error":"forbidden","message":"needs the role full"}"#),
    });
    daemon
}

fn run(daemon: &Stub, arguments: &[&str]) -> String {
    let output = keyviz(&[arguments, &["--url", &format!("http://{}", daemon.name())]].concat()).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn with_one_route_people_get_patterns_and_programs_get_ranges() {
    let daemon = daemon(1, Some(patterns(true)));
    assert_snapshot!(run(&daemon, &["query"]) + &run(&daemon, &["query", "--format", "heatmap"]));
    for more in [&["--format", "json"][..], &["--format", "csv"], &["--by", "range"], &["--node", "n1"]] {
        let shown = run(&daemon, &[&["query"], more].concat());
        assert!(shown.contains("route:1:redis") && !shown.contains("cart"), "{more:?}: {shown}");
    }
    assert!(run(&daemon, &["query", "--format", "csv", "--by", "pattern"]).contains(",shop:prod:cart:*\n"));
    assert!(run(&daemon, &["query", "--by", "pattern", "--node", "n1"]).contains("--node needs --by range"));
}

#[test]
fn ranges_are_shown_if_they_tell_something_or_patterns_may_not_be_seen() {
    let shown = run(&daemon(4, Some(patterns(true))), &["query"]);
    assert!(shown.contains("route:4:redis") && shown.contains("stored writes"), "{shown}");
    let shown = run(&daemon(1, None), &["query"]);
    assert!(shown.contains("route:1:redis") && shown.contains("with a session of the role full"), "{shown}");
}

#[test]
fn requests_without_metrics_are_called_estimates_and_a_shorter_time_is_named() {
    let shown = run(&daemon(1, Some(patterns(false))), &["query"]);
    assert!(shown.contains("\nestimated requests: ") && !shown.contains("measured"), "{shown}");
    let mut later = patterns(true);
    later["column_unix_ms"] = json!(COLUMNS.map(|end| end + 600_000));
    let shown = run(&daemon(1, Some(later)), &["query"]);
    assert!(shown.contains("patterns are known from 2026-11-23 09:20:00 UTC to "), "{shown}");
}

fn with_history(folder: &Path, version: &str) -> DaemonProcess {
    fs::copy(format!("tests/fixtures/released/{version}/history.db"), folder.join("history.db")).unwrap();
    DaemonProcess::start(&format!(
        "fanout.peers = ['127.0.0.1:1']\nhistory.dir = '{}'\nhistory.keep = '10years'\n",
        folder.display()
    ))
}

#[test]
fn keys_says_what_earlier_versions_have_counted() {
    for (version, title, has_note) in [("42c856e", "STORED WRITES", true), ("2082c16", "ESTIMATED REQUESTS", false)] {
        let folder = tempfile::tempdir().unwrap();
        let daemon = with_history(folder.path(), version);
        let keys = daemon.get(&format!("{MATRIX_PATH}?by=key&rows=1&from_unix_ms=1")).json();
        let row = format!("route:{}", keys["rows"][0]["route_ids"][0]);
        assert_is("HotKeys", &daemon.get(&format!("{HOT_KEYS_PATH}?bucket_id={row}&from_unix_ms=1")).json());
        let output = daemon.command(&["keys", &row, "--from", "2020-01-01 00:00"]);
        let shown = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(shown.contains(title), "{shown}");
        assert_eq!(shown.contains("an earlier version recorded stored writes, not requests"), has_note, "{shown}");
    }
}
