//! Recorded traffic of each kind of data: does the daemon name what was written, and how often? Do nodes count it as
//! `docs/what-nodes-count.md` says?
//!
//! The nodes were real ones, and clients wrote one thing at a steady rate:
//!
//! - `labels` and `no-labels`: a cluster with 53 routes, nodes with and without `--keyvizLabelsEnabled`, no other traffic
//! - `one-route`: a single list of 64 keys for everything, with other traffic of all kinds beside it
//! - `one-route-labels`: the same, but with a list for each protocol
//! - `readme-flags`: the same with the flags of the README, so only one of 16 writes was looked at, in windows of a minute

use std::fs;

use keyviz_fanout::questions::{HOT_KEYS_PATH, MATRIX_PATH};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{ask, list, ok};
use crate::{
    daemon::{Daemon, config},
    network::{A, Network, NodeAnswer},
};

#[derive(Deserialize)]
struct Recording {
    /// What people call the thing. `None` if clients wrote many, or only read.
    name: Option<String>,
    /// How often clients wrote it in the window of the hot keys.
    requests: f64,
    /// The lists of the node that led all Raft groups, one for each row.
    hot_keys: Vec<Value>,
}

/// All writes and reads that nodes counted.
#[derive(Deserialize)]
struct Counted {
    command: String,
    operations: f64,
    writes: Value,
    reads: Value,
}

fn recordings<T: for<'a> Deserialize<'a>>(file: &str) -> Vec<T> {
    serde_json::from_slice(&fs::read(format!("tests/fixtures/hotkeys/{file}.json")).unwrap()).unwrap()
}

fn one_node() -> (Network, Daemon) {
    let network = Network::of(&[A]);
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[], "fanout.timeout = \"10s\"\n"));
    (network, daemon)
}

#[test]
fn everything_that_clients_write_has_its_name_and_its_rate() {
    /// How wrong a rate may be.
    const TOLERANCE: f64 = 0.25;
    /// A hash with many fields, for example, has no stored key that stands out. If it shares a full list with everything else,
    /// the rate is only a guess.
    const TOLERANCE_IF_SPREAD: f64 = 0.75;
    let (network, daemon) = one_node();
    for file in ["labels", "no-labels", "one-route", "one-route-labels", "readme-flags"] {
        for Recording { name, requests, hot_keys } in recordings(file) {
            let Some(name) = name else { continue };
            // People look at the row with the most writes.
            let list = hot_keys.iter().max_by_key(|list| list["sampled_n"].as_u64()).unwrap();
            network.set_answer(A, HOT_KEYS_PATH, NodeAnswer::new(200, list.to_string()));
            let label = list["label"].as_str().map(|label| format!("&label={label}")).unwrap_or_default();
            let answer = ask(&daemon, &format!("route_id={}{label}", list["route_id"])).json();
            let hottest = &answer["users"][0];
            assert_eq!(hottest["name"], *name, "{file}: {:.400}", answer["users"]);
            let estimated = hottest["requests"].as_f64().unwrap();
            let is_spread = ["one-route", "readme-flags"].contains(&file)
                && list["keys"][0]["count"].as_f64().unwrap() < requests / 2.0;
            let tolerance = if is_spread { TOLERANCE_IF_SPREAD } else { TOLERANCE };
            let is_right = (estimated - requests).abs() <= tolerance * requests;
            assert!(is_right, "{file}, {name}: {requests} requests, but {estimated} were estimated");
        }
    }
}

/// The members in a full list are those that were written last, and each has the count of others that were there before.
#[test]
fn the_members_in_a_full_list_don_t_make_a_set_look_hotter() {
    let (network, daemon) = one_node();
    let members: Vec<_> = (10..73).map(|member| format!("!st|mem|\0\0\0\x06online{member}")).collect();
    for noise in [6, 17] {
        let mut keys = vec![(&b"!redis|txn-wide-set|online"[..], 200)];
        keys.extend(members.iter().map(|member| (member.as_bytes(), noise)));
        let mut full = list(&keys);
        (full["sampled_n"], full["error_bound"]) = (json!(200 + 63 * noise), json!((200 + 63 * noise) / 64));
        network.set_answer(A, HOT_KEYS_PATH, ok(&full));
        let hottest = &ask(&daemon, "route_id=2&label=redis").json()["users"][0];
        assert_eq!(hottest["name"], "online (set)");
        assert!((200 - noise..=200).contains(&hottest["requests"].as_u64().unwrap()), "{hottest}");
    }
}

/// If the smallest count of the list is taken from each, the value has more than four times as much left as a fence.
#[test]
fn a_string_that_is_just_above_the_noise_is_not_taken_for_a_counter() {
    let (network, daemon) = one_node();
    let mut keys = vec![(b"!redis|str|a".to_vec(), 450), (b"!lst|meta|a".to_vec(), 200)];
    keys.extend(["hash", "list", "set", "zset"].map(|kind| (format!("!redis|txn-wide-{kind}|a").into_bytes(), 200)));
    keys.extend(["hs", "st", "zs"].map(|kind| (format!("!{kind}|meta|\0\0\0\x01a").into_bytes(), 200)));
    keys.extend((0..55).map(|user| (format!("!redis|str|user:{user}").into_bytes(), 150)));
    let (mut full, writes) =
        (list(&keys.iter().map(|(key, count)| (&key[..], *count)).collect::<Vec<_>>()), 2050 + 55 * 150);
    (full["sampled_n"], full["error_bound"]) = (json!(writes), json!(writes / 64));
    network.set_answer(A, HOT_KEYS_PATH, ok(&full));
    let hottest = &ask(&daemon, "route_id=2&label=redis").json()["users"][0];
    assert!(hottest["name"] == "a" && hottest["requests"].as_u64().unwrap() <= 200, "{hottest}");
}

/// One `SET` writes the fences of all types. Of most keys, nodes sample only one stored key.
#[test]
fn keys_that_were_sampled_once_have_no_wrong_type_and_don_t_hide_a_hot_one() {
    let (network, daemon) = one_node();
    let fence = |(user, kind)| format!("!redis|txn-wide-{kind}|user:{user}");
    let fences: Vec<_> = (0..).zip(["hash", "list", "set", "zset"].repeat(4)).map(fence).collect();
    let mut keys = vec![(&b"!redis|str|counter"[..], 160)];
    keys.extend(fences.iter().map(|fence| (fence.as_bytes(), 16)));
    let mut sampled = list(&keys);
    sampled["sample_rate"] = json!(16);
    network.set_answer(A, HOT_KEYS_PATH, ok(&sampled));
    let answer = ask(&daemon, "route_id=2&label=redis").json();
    assert_eq!((&answer["shape"], &answer["users"][0]["requests"]), (&json!("one_key"), &json!(160)));
    for user in &answer["users"].as_array().unwrap()[1..] {
        assert!(user["name"] == user["key"] && user["requests"].as_u64().unwrap() < 8, "{user}");
    }
}

/// The fields of a hash are in another range than its key. There, only new fields leave a trace.
#[test]
fn a_hash_has_its_name_in_the_range_of_its_key_too() {
    let (network, daemon) = one_node();
    network.set_answer(A, HOT_KEYS_PATH, ok(&list(&[(b"!redis|txn-wide-hash|cart:7", 86)])));
    let hottest = &ask(&daemon, "route_id=2&label=redis").json()["users"][0];
    assert_eq!((&hottest["name"], &hottest["requests"]), (&json!("cart:7 (hash)"), &json!(86)));
}

#[test]
fn nodes_count_each_command_as_documented() {
    /// A background job of the node can run at the same time.
    const TOLERANCE: f64 = 0.05;
    let (network, daemon) = one_node();
    for Counted { command, operations, writes, reads } in recordings("labels") {
        for (series, answer) in [("writes", writes), ("reads", reads)] {
            network.set_answer(A, MATRIX_PATH, NodeAnswer::new(200, answer.to_string()));
            let matrix = daemon.matrix(&format!("series={series}")).json();
            let values = matrix["rows"].as_array().unwrap().iter().flat_map(|row| row["values"].as_array().unwrap());
            let counted = values.map(|value| value.as_f64().unwrap()).sum::<f64>() / operations;
            let (least, most) = documented(&command, series);
            let is_right = counted >= least * (1.0 - TOLERANCE) && counted <= most * (1.0 + TOLERANCE);
            assert!(is_right, "{command}: {counted} {series}, but the documentation says {least} to {most}");
        }
    }
}

/// Reads the table of the page, for example "`SET`: 10 to 12 writes, and 2 or 4 reads".
fn documented(command: &str, series: &str) -> (f64, f64) {
    let page = fs::read_to_string("docs/what-nodes-count.md").unwrap();
    let (_, table) = page.split_once("\n|---|").unwrap();
    let (_, cell) =
        table.split_once(&format!("`{command}`")).unwrap_or_else(|| panic!("{command} is not in the table"));
    let (_, counts) = cell.split_once(": ").unwrap();
    let counts = counts.split(['|', '<']).next().unwrap();
    let mut numbers: Vec<f64> = Vec::new();
    for word in counts.split([' ', ',']) {
        if let Ok(number) = word.parse() {
            numbers.push(number);
        } else if ["write", "writes", "read", "reads"].contains(&word) {
            if series.starts_with(word) {
                return (numbers[0], numbers[numbers.len() - 1]);
            }
            numbers.clear();
        }
    }
    (0.0, 0.0)
}
