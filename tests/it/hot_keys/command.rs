//! `keyviz-fanout keys`

use keyviz_fanout::questions::HOT_KEYS_PATH;
use serde_json::json;

use super::{list, recorded};
use crate::{
    merge_support::{node, row, with_start},
    running::DaemonProcess,
    stub::{Stub, ok_json, response},
};

/// Runs `keys` with this argument. Returns the exit code and all output.
fn keys(daemon: &DaemonProcess, row_or_key: &str) -> (Option<i32>, String) {
    let output = daemon.command(&["keys", row_or_key, "--url", &format!("http://{}", daemon.address)]);
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn keys_shows_the_keys_of_a_row_or_of_the_hottest_row_with_a_key() {
    let mut redis = with_start(b"a", row("route:2:redis", &[9]));
    redis.meta.label = Some("redis".into());
    let cold = with_start(b"a", row("route:2", &[1]));
    // The range of this row says nothing about the keys of Redis, but it begins where the route begins.
    let mut elsewhere = with_start(b"x", row("route:3:redis#0", &[99]));
    elsewhere.meta.label = Some("redis".into());
    let now = jiff::Timestamp::now().as_millisecond();
    let stub = Stub::node("n1", &node(&[now], [cold, redis, elsewhere]));
    stub.answer(HOT_KEYS_PATH, ok_json(recorded("n1.route2.200")));
    let daemon = DaemonProcess::start(&format!("fanout.peers = ['{}']", stub.name()));
    for argument in ["route:2:redis", "a0000", "0x6230"] {
        let (code, out) = keys(&daemon, argument);
        assert_eq!(code, Some(0), "{out}");
        assert!(out.contains("route:2:redis: one key has at least half of the requests"), "{out}");
        assert!(out.contains("\na0000 ") && out.contains("REQUESTS"), "{out}");
        assert_eq!(out.starts_with("a0000: "), argument == "a0000", "{out}");
        assert_eq!(out.contains("0x6230 is not one of the hottest keys"), argument == "0x6230", "{out}");
    }
    let (code, out) = keys(&daemon, "A");
    assert!(code == Some(1) && out.contains("no range with A was written to in the last 15 minutes"), "{out}");

    let nobody = list(&[]).to_string();
    stub.answer(HOT_KEYS_PATH, ok_json(nobody));
    assert!(keys(&daemon, "route:2:redis").1.contains("no keys were written"));
    stub.answer(HOT_KEYS_PATH, response("503 Unavailable", r#"{"error":"hotkeys_disabled","message":"off"}"#));
    let (code, out) = keys(&daemon, "route:2:redis");
    assert!(code == Some(1) && out.contains("start them with --keyvizHotKeysEnabled"), "{out}");
}

#[test]
fn collections_and_queues_are_found_by_every_name_that_people_use() {
    let first = |label: &str| {
        let mut row = row(&format!("route:1:{label}"), &[9]);
        (row.meta.label, row.meta.end) = (Some(label.into()), Some(b"a".to_vec()));
        row
    };
    let mut strings = with_start(b"s", row("route:3:redis", &[99]));
    strings.meta.label = Some("redis".into());
    let now = jiff::Timestamp::now().as_millisecond();
    let stub = Stub::node("n1", &node(&[now], [first("redis"), first("sqs"), strings]));
    let daemon = DaemonProcess::start(&format!("fanout.peers = ['{}']", stub.name()));
    let answer = |label: &str, key: &[u8]| {
        let mut list = list(&[(key, 30)]);
        (list["route_id"], list["label"]) = (json!(1), json!(label));
        stub.answer(HOT_KEYS_PATH, ok_json(list.to_string()));
    };
    answer("redis", b"!hs|fld|\0\0\0\x0bstats:todayfield");
    for name in ["stats:today", "stats:today (hash)"] {
        let (code, out) = keys(&daemon, name);
        let place =
            "100.0% of the requests in route:1:redis (Redis hashes, sets, sorted sets and streams, and keys up to a)";
        assert!(code == Some(0) && out.starts_with("stats:today (hash): ") && out.contains(place), "{out}");
    }
    answer("sqs", b"!sqs|msg|data|bWFpbA\0\0\0\0\0\0\0\x01bXNn");
    for name in ["mail", "queue mail", "sqs://mail"] {
        let (code, out) = keys(&daemon, name);
        assert!(code == Some(0) && out.starts_with("queue mail: ") && out.contains("(SQS queues)"), "{out}");
    }
}

/// Findings name groups of keys and ranges, and people copy these names.
#[test]
fn everything_that_a_finding_names_is_found() {
    let mut redis = row("route:1:redis", &[9]);
    redis.meta.label = Some("redis".into());
    let mut tables = row("route:1:dynamo", &[5]);
    tables.meta.label = Some("dynamo".into());
    let now = jiff::Timestamp::now().as_millisecond();
    let stub = Stub::node("n1", &node(&[now], [redis, tables]));
    let daemon = DaemonProcess::start(&format!("fanout.peers = ['{}']", stub.name()));
    let string = |key: &str| format!("!redis|str|{key}").into_bytes();
    let long = "k".repeat(900);
    let stored = [string("user:330501"), string("user:330502"), string("user:330503"), string(&long), string("")];
    let mut redis = list(&stored.each_ref().map(|key| (&key[..], 30)));
    (redis["route_id"], redis["label"]) = (json!(1), json!("redis"));
    stub.answer(HOT_KEYS_PATH, ok_json(redis.to_string()));
    for name in ["user:3305", "keys that begin with user:3305", "user:3305…"] {
        let (code, out) = keys(&daemon, name);
        assert!(code == Some(0) && out.starts_with("keys that begin with user:3305: "), "{name}: {out}");
        assert!(out.contains("60.0% of the requests") && !out.contains("(empty)"), "{name}: {out}");
    }
    for (name, found) in [("user:*", "user:*: "), ("…3305*", "*3305*: "), ("us…02", "user:330502: ")] {
        let (code, out) = keys(&daemon, name);
        assert!(code == Some(0) && out.starts_with(found) && out.contains(" estimated requests"), "{name}: {out}");
        assert!(out.replace('\n', " ").contains("Only its hottest keys count here"), "{name}: {out}");
    }
    for name in ["all Redis keys", "all keys"] {
        let (code, out) = keys(&daemon, name);
        assert!(
            code == Some(0) && out.starts_with("route:1:redis: ") && out.contains("\nuser:330501 "),
            "{name}: {out}"
        );
        assert!(out.lines().all(|line| line.chars().count() <= 240) && out.contains("\n(empty) "), "{name}: {out}");
    }
    for name in ["", "(empty)", "the empty key"] {
        assert!(keys(&daemon, name).1.starts_with("(empty): "), "{name}");
    }
    let mut tables = list(&[(&b"!ddb|item|orders|"[..], 30)]);
    (tables["route_id"], tables["label"]) = (json!(1), json!("dynamo"));
    stub.answer(HOT_KEYS_PATH, ok_json(tables.to_string()));
    assert!(keys(&daemon, "DynamoDB tables").1.starts_with("route:1:dynamo: "));
}
