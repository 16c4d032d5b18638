//! Every view says how many nodes are in it, and names the missing ones.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{Node, add_seconds, config, matrix, start, wait_for};
use crate::{openapi::assert_is, running::DaemonProcess};

/// Who is in an answer at its end, and the seconds from `start` on in which each node is missing.
fn told(coverage: &Value, start: i64) -> Value {
    assert_is("Coverage", coverage);
    let seconds = |gap: &Value| ["from_unix_ms", "to_unix_ms"].map(|end| (gap[end].as_i64().unwrap() - start) / 1000);
    let told = |node: &Value| {
        let gaps: Vec<_> = node["gaps"].as_array().unwrap().iter().map(seconds).collect();
        json!([node["node"], node["included"], gaps])
    };
    coverage.as_array().unwrap().iter().map(told).collect()
}

#[test]
fn a_node_that_has_stopped_is_missing_only_from_then_on() {
    let (folder, start) = (tempfile::tempdir().unwrap(), start());
    let [n1, n2, n3] = ["n1", "n2", "n3"].map(Node::start);
    for (node, seconds) in [(&n1, 0..20), (&n2, 0..20), (&n3, 0..12)] {
        add_seconds(node, start, seconds, |_| 5);
    }
    let daemon = DaemonProcess::start(&config(folder.path(), &[&n1, &n2, &n3], ""));
    wait_for(&daemon, "", "all nodes to be recorded", |matrix| {
        matrix["history"]["columns"] == 20 && matrix["column_nodes"][11] == 3 && matrix["column_nodes"][19] == 2
    });
    drop(n3);
    let all = json!([["n1", true, []], ["n2", true, []], ["n3", true, []]]);
    let without = |from, to| json!([["n1", true, []], ["n2", true, []], ["n3", false, [[from, to]]]]);
    let until =
        |second: i64| told(&matrix(&daemon, &format!("to_unix_ms={}", start + second * 1000 + 1))["coverage"], start);
    assert_eq!((until(8), until(16)), (all.clone(), without(11, 16)));

    // The earlier time ends before n3 stopped, although a comparison until now reads further.
    let query = format!("from_unix_ms={}&shift_ms=10000", start + 14_000);
    let compared = daemon.get(&format!("/admin/api/v1/keyviz/compare?{query}")).json();
    assert_eq!((told(&compared["coverage"], start), told(&compared["coverage_before"], start)), (without(13, 19), all));
    assert_eq!((&compared["fanout"]["responded"], &compared["fanout"]["expected"]), (&json!(2), &json!(3)));

    let time = |second: i64| Timestamp::from_millisecond(start + second * 1000).unwrap().to_string();
    let address = format!("http://{}", daemon.address);
    let printed = |arguments: &[&str]| {
        let output = daemon.command(&[arguments, &["--url", &address]].concat());
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let (early, late) = (time(8), time(17));
    for (arguments, parts) in [
        (&["query", "--to", &early][..], &["cluster view (3 of 3 nodes, from the history)"][..]),
        (&["query", "--to", &late], &["cluster view (2 of 3 nodes)", "degraded — 2 of 3 nodes", "n3 is missing from"]),
        (&["query", "--from", &time(14), "--compare", "10s"], &["counted on 2 of 3 nodes, earlier on 3 of 3 nodes"]),
        (&["findings", "--to", &late], &["Counted on 2 of 3 nodes. n3 is missing from"]),
    ] {
        let printed = printed(arguments);
        assert!(parts.iter().all(|part| printed.contains(part)), "{arguments:?}: {printed}");
    }
}
