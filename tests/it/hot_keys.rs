//! The hot keys of a row: what the daemon asks its nodes, and what it answers if some of them don't tell.

mod access;
mod command;
mod kinds;
mod merging;

use base64::{Engine, prelude::BASE64_STANDARD};
use keyviz_fanout::questions::{HOT_KEYS_PATH, MATRIX_PATH};
use serde_json::{Value, json};

use crate::{
    daemon::{Answer, Daemon, config},
    merge_support::{node, row, with_start},
    network::{A, B, C, Network, NodeAnswer},
};

/// A node's list for `route:2:redis`. It is not full, so its counts are exact.
fn list(keys: &[(&[u8], u64)]) -> Value {
    let keys = keys.iter().map(|(key, count)| json!({ "key_b64": BASE64_STANDARD.encode(key), "count": count }));
    json!({
        "route_id": 2, "label": "redis", "series": "writes", "keys": keys.collect::<Vec<_>>(), "approximate": true,
        "sample_rate": 1, "sampled_n": 10, "dropped_samples": 0, "skipped_long_keys": 0, "degraded": false,
        "error_bound": 0, "snapshot_at": "2026-11-23T09:10:00Z"
    })
}

fn ok(list: &Value) -> NodeAnswer {
    NodeAnswer::new(200, list.to_string())
}

/// An answer of a real node.
fn recorded(name: &str) -> Vec<u8> {
    std::fs::read(format!("tests/fixtures/hotkeys/{name}.json")).unwrap()
}

/// A daemon with a local node at A and peers at B and C. Each gives one of these answers.
fn daemon(answers: [NodeAnswer; 3]) -> (Network, Daemon) {
    let network = Network::of(&[A, B, C]);
    for (address, answer) in [A, B, C].into_iter().zip(answers) {
        network.set_answer(address, HOT_KEYS_PATH, answer);
    }
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[B, C], "fanout.timeout = \"10s\"\n"));
    (network, daemon)
}

fn ask(daemon: &Daemon, query: &str) -> Answer {
    daemon.ask(&format!("{HOT_KEYS_PATH}?{query}"))
}

/// The keys of the users, each with its count.
fn users(answer: &Answer) -> Vec<(String, u64)> {
    let users = answer.json()["users"].as_array().cloned().unwrap_or_default();
    users.iter().map(|user| (user["key"].as_str().unwrap().to_owned(), user["count"].as_u64().unwrap())).collect()
}

#[test]
fn a_list_counts_once_if_no_id_shows_that_it_is_of_two_nodes() {
    let same = ok(&list(&[(b"!redis|str|a", 3)]));
    let (network, daemon) = daemon([same.clone(), ok(&list(&[(b"!redis|str|b", 1)])), same]);
    network.set_answer(C, keyviz_fanout::questions::CLUSTER_PATH, NodeAnswer::new(404, "no route yet"));
    let answer = ask(&daemon, "bucket_id=route:2:redis");
    assert_eq!(users(&answer), [("a".into(), 3), ("b".into(), 1)]);
    assert_eq!(
        (&answer.report(C)["may_be_duplicate"], &answer.json()["fanout"]["complete"]),
        (&json!(true), &json!(false))
    );
}

#[test]
fn nodes_are_asked_for_the_whole_route_and_the_answer_names_the_row() {
    let same = ok(&list(&[(b"!redis|str|a", 3), (b"!redis|ttl|a", 2), (b"\xff\0", 1)]));
    let (network, daemon) = daemon([same.clone(), same.clone(), same]);
    let answer = ask(&daemon, "bucket_id=route:2:redis%237&top=2");
    assert_eq!(answer.status, 200, "{}", answer.text());
    for address in [A, B, C] {
        let calls = network.calls(address, HOT_KEYS_PATH);
        assert_eq!((calls.len(), &*calls[0].query), (1, "route_id=2&label=redis&series=writes&top=256"));
        assert_eq!(calls[0].guard.as_deref(), Some("1"));
    }
    let answer_json = answer.json();
    let row = ["route_id", "label", "sub_bucket"].map(|name| answer_json[name].clone());
    assert_eq!(row, [json!(2), json!("redis"), json!(7)]);
    assert_eq!(answer_json["keys"].as_array().unwrap().len(), 2);
    // The second key is not text.
    assert_eq!(users(&answer), [("a".into(), 15), ("0xff00".into(), 3)]);
    assert_eq!((&answer_json["users"][0]["stored_keys"], &answer_json["shape"]), (&json!(2), &json!("one_key")));
    assert_eq!((&answer_json["total"], &answer_json["sampled_n"]), (&json!(18), &json!(30)));
}

#[test]
fn a_node_that_does_not_tell_is_named_and_the_others_count() {
    let good = ok(&list(&[(b"a", 3)]));
    let mut merged = list(&[]);
    merged["fanout"] = json!({ "expected": 3 });
    let mut other_route = list(&[(b"a", 3)]);
    other_route["route_id"] = json!(3);
    let too_many = list(&[(b"a", 1)]).to_string().replace("\"count\":1", "\"count\":18446744073709551616");
    let no_base64 = list(&[(b"a", 1)]).to_string().replace("YQ==", "?");
    let bad = [
        (NodeAnswer::new(400, recorded("error.invalid.400")), "status"),
        (NodeAnswer::new(403, recorded("error.forbidden.403")), "auth"),
        (NodeAnswer::error(503, "keyviz_disabled"), "status"),
        (NodeAnswer::error(503, "hotkeys_disabled"), "status"),
        (NodeAnswer::new(404, "404 page not found"), "status"),
        (ok(&merged), "aggregate"),
        (ok(&other_route), "decode"),
        (NodeAnswer::new(200, too_many), "decode"),
        (NodeAnswer::new(200, no_base64), "decode"),
        (NodeAnswer::new(200, vec![b' '; 3 << 20]), "too_large"),
    ];
    for (bad, reason) in bad {
        let (_, daemon) = daemon([good.clone(), bad, good.clone()]);
        let answer = ask(&daemon, "route_id=2&label=redis");
        assert_eq!((answer.status, users(&answer)), (200, vec![("a".into(), 6)]), "{reason}");
        assert_eq!(answer.failure(B).0, reason);
        assert_eq!(answer.json()["fanout"]["responded"], 2);
    }
    let (_, daemon) = daemon([good.clone(), NodeAnswer::new(404, recorded("error.no_snapshot.404")), good]);
    let answer = ask(&daemon, "route_id=2&label=redis");
    assert_eq!((users(&answer), &answer.json()["fanout"]["complete"]), (vec![("a".into(), 6)], &json!(true)));
}

#[test]
fn an_error_that_all_nodes_give_is_passed_on() {
    for (status, code, message) in [
        (404, "no_snapshot", "a sentence"),
        (503, "hotkeys_disabled", "--keyvizHotKeysEnabled"),
        (400, "invalid_query", "a sentence"),
    ] {
        let error = NodeAnswer::error(status, code);
        let (_, daemon) = daemon([error.clone(), error.clone(), error]);
        let answer = ask(&daemon, "route_id=2");
        assert_eq!((answer.status, answer.code()), (status, code.into()));
        assert!(answer.text().contains(message), "{}", answer.text());
        // The nodes are well. They only have no hot keys.
        let peers = daemon.ask("/admin/api/v1/keyviz/config").json()["peers"].clone();
        assert_eq!(peers[0]["last_error"], Value::Null);
    }
    let [no_traffic, disabled] = [(404, "no_snapshot"), (503, "hotkeys_disabled")];
    let error = |(status, code)| NodeAnswer::error(status, code);
    let failing = || NodeAnswer::error(500, "internal");
    for (answers, code) in [
        ([error(no_traffic), failing(), error(no_traffic)], "no_node_answered"),
        ([error(no_traffic), failing(), error(disabled)], "hotkeys_disabled"),
    ] {
        let answer = ask(&daemon(answers).1, "route_id=2");
        assert_eq!((answer.status, answer.code(), answer.nodes().len()), (503, code.into(), 3));
    }
}

#[test]
fn invalid_queries_and_rows_of_several_routes_don_t_reach_the_nodes() {
    let (network, daemon) = daemon([(); 3].map(|()| ok(&list(&[]))));
    for (query, status, code) in [
        ("", 400, "invalid_query"),
        ("route_id=2&series=reads", 400, "invalid_query"),
        ("bucket_id=virtual:7", 404, "no_snapshot"),
    ] {
        let answer = ask(&daemon, query);
        assert_eq!((answer.status, answer.code()), (status, code.into()));
    }
    assert_eq!(network.all_calls(), []);
}

/// Nodes don't say which raw keys belong to a sub-range, so the daemon compares them with the row's range.
#[test]
fn a_row_of_raw_keys_has_only_the_keys_in_its_range() {
    let mut raw = list(&[(b"a", 9), (b"m", 3), (b"z", 2)]);
    raw["label"] = json!("rawkv");
    let (network, daemon) = daemon([(); 3].map(|()| ok(&raw)));
    let mut middle = with_start(b"b", row("route:2:rawkv#1", &[1]));
    middle.meta.end = Some(b"z".to_vec());
    network.set_answer(C, MATRIX_PATH, NodeAnswer::matrix(&node(&[1000], [middle])));
    let answer = ask(&daemon, "bucket_id=route:2:rawkv%231");
    assert_eq!((users(&answer), &answer.json()["total"]), (vec![("m".into(), 9)], &json!(9)));
    assert_eq!(ask(&daemon, "bucket_id=route:2:rawkv").json()["total"], 42, "the whole route");
    let unknown = ask(&daemon, "bucket_id=route:2:rawkv%239");
    assert_eq!((unknown.status, unknown.code()), (404, "no_snapshot".into()));
}
