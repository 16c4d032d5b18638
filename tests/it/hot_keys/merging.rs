//! Compares the merged hot keys with a slow and simple calculation.

use std::collections::BTreeSet;

use base64::{Engine, prelude::BASE64_STANDARD};
use keyviz_fanout::questions::HOT_KEYS_PATH;
use proptest::{collection::btree_map, prelude::*};
use serde_json::{Value, json};

use super::{ask, daemon, list, ok, recorded};
use crate::{
    daemon::{Daemon, config},
    network::{A, B, C, Network, NodeAnswer},
};

/// Stored keys, and the users' keys in them.
const KEYS: [(&[u8], &str); 9] = [
    (b"!redis|str|a", "a"),
    (b"!redis|ttl|a", "a"),
    (b"!hs|fld|\0\0\0\x01afield", "a"),
    (b"!lst|meta|b", "b"),
    (b"!zs|scr|\0\0\0\x01b12345678member", "b"),
    (b"b", "b"),
    (b"c", "c"),
    (b"\xff", "0xff"),
    (b"!sqs|queue|meta|am9icw", "sqs://jobs"),
];

/// A node's list: which of the [`KEYS`] it has, their counts, and how many keys the node can keep.
type List = (Vec<(usize, u64)>, u64);

fn lists() -> impl Strategy<Value = [List; 3]> {
    let list = || {
        let count = prop_oneof![20 => 1..50_u64, 1 => Just(u64::MAX)];
        (btree_map(0..KEYS.len(), count, 0..9).prop_map(|counts| counts.into_iter().collect()), 1..12_u64)
    };
    [list(), list(), list()]
}

fn answer_of((counts, capacity): &List) -> Value {
    let keys: Vec<_> = counts.iter().map(|(key, count)| (KEYS[*key].0, *count)).collect();
    let mut answer = list(&keys);
    answer["sampled_n"] = json!(10 * capacity);
    answer["error_bound"] = json!(10);
    answer
}

/// The user keys with count and number of stored keys, the total, and the shape.
fn slowly(lists: &[List; 3]) -> (Vec<(String, u64, u64)>, u64) {
    let capped = |sum: u128| u64::try_from(sum).unwrap_or(u64::MAX);
    let total: u128 = lists.iter().flat_map(|(counts, _)| counts).map(|(_, count)| u128::from(*count)).sum();
    let names: BTreeSet<_> = KEYS.iter().map(|(_, user)| *user).collect();
    let mut users = Vec::new();
    for name in names {
        let (mut count, mut stored_keys) = (0, BTreeSet::new());
        for (counts, capacity) in lists {
            let is_full = counts.len() as u64 >= *capacity;
            let noise = if is_full { counts.iter().map(|(_, count)| *count).min().unwrap_or(0) } else { 0 };
            for (key, reported) in counts.iter().filter(|(key, _)| KEYS[*key].1 == name) {
                count += u128::from(reported - noise);
                stored_keys.insert(key);
            }
        }
        if count > 0 {
            users.push((name.to_owned(), capped(count), stored_keys.len() as u64));
        }
    }
    users.sort_by_key(|(name, count, _)| {
        (std::cmp::Reverse(*count), if name == "0xff" { "\u{ffff}" } else { name }.to_owned())
    });
    let total = capped(total);
    (users, total)
}

/// The shape that follows from the requests of each key.
fn shape(answer: &Value) -> &'static str {
    let requests = |user: &Value| user["requests"].as_u64().unwrap();
    let half = |first: usize| {
        let sum: u64 = answer["users"].as_array().unwrap().iter().take(first).map(requests).sum();
        sum > 0 && 2 * u128::from(sum) >= u128::from(answer["total_requests"].as_u64().unwrap())
    };
    if half(1) {
        "one_key"
    } else if half(10) {
        "few_keys"
    } else {
        "many_keys"
    }
}

/// Nodes round the error bound down, so it never says exactly how many keys the list can have.
#[test]
fn evenly_spread_writes_are_many_keys_whatever_the_rounding_is() {
    let (network, daemon) = daemon([(); 3].map(|()| ok(&list(&[]))));
    let names: Vec<_> = (0..64).map(|number| format!("!redis|str|{}", number / 8)).collect();
    for writes in (1920..1984).step_by(9) {
        let counts: Vec<_> = names.iter().map(|name| (name.as_bytes(), writes / 64)).collect();
        let mut full = list(&counts);
        (full["sampled_n"], full["error_bound"]) = (json!(writes), json!(writes / 64));
        network.set_answer(A, HOT_KEYS_PATH, ok(&full));
        assert_eq!(ask(&daemon, "route_id=2&label=redis").json()["shape"], "many_keys", "{writes}");
    }
}

#[test]
fn merged_lists_agree_with_the_slow_calculation() {
    let (network, daemon) = daemon([(); 3].map(|()| ok(&list(&[]))));
    proptest!(|(lists in lists())| {
        for (address, list) in [A, B, C].into_iter().zip(&lists) {
            network.set_answer(address, HOT_KEYS_PATH, ok(&answer_of(list)));
        }
        let answer = ask(&daemon, "route_id=2&label=redis&top=256").json();
        let (users, total) = slowly(&lists);
        let mut users: Vec<_> = users
            .iter()
            .map(|(name, count, stored)| {
                let key = if name == "0xff" { &b"\xff"[..] } else { name.as_bytes() };
                json!({ "key": name, "key_b64": BASE64_STANDARD.encode(key), "count": count, "stored_keys": stored })
            })
            .collect();
        users.sort_by_key(|user| user["key_b64"].to_string());
        let mut found = answer["users"].as_array().unwrap().clone();
        prop_assert!(found.is_sorted_by_key(|user| std::cmp::Reverse(user["requests"].as_u64())));
        for user in &mut found {
            let user = user.as_object_mut().unwrap();
            user.retain(|field, _| !["name", "requests"].contains(&field.as_str()));
        }
        found.sort_by_key(|user| user["key_b64"].to_string());
        prop_assert_eq!(&found, &users);
        prop_assert_eq!((&answer["total"], &answer["shape"]), (&json!(total), &json!(shape(&answer))));
    });
}

/// This list is full. Its smallest count is 6, so each count may be up to 6 too high.
#[test]
fn a_recorded_list_shows_the_one_key_behind_it() {
    let no_traffic = || NodeAnswer::new(404, recorded("error.no_snapshot.404"));
    let (_, daemon) = daemon([NodeAnswer::new(200, recorded("n1.route2.200")), no_traffic(), no_traffic()]);
    let answer = ask(&daemon, "bucket_id=route:2:redis").json();
    let key = json!({
        "key": "a0000", "key_b64": "YTAwMDA=", "count": 280 + 6 * 140 - 7 * 6, "stored_keys": 7,
        "name": "a0000", "requests": 140 - 6,
    });
    assert_eq!((&answer["users"][0], &answer["total"], &answer["shape"]), (&key, &json!(1926), &json!("one_key")));
    assert_eq!(answer["keys"][0], json!({ "key_b64": "IXJlZGlzfHN0cnxhMDAwMA==", "count": 280 }));
    assert_eq!(answer["snapshot_at"], "2026-12-17T06:17:43.525404149Z");
}

#[test]
fn a_hundred_nodes_can_each_send_256_keys_of_4_kib() {
    let names: Vec<_> = (1..=100).map(|node| format!("192.0.2.{node}:8080")).collect();
    let names: Vec<_> = names.iter().map(String::as_str).collect();
    let network = Network::of(&names);
    let keys: Vec<_> = (0..=255).map(|key| vec![key; 4096]).collect();
    let keys: Vec<_> = keys.iter().map(|key| (&key[..], 1 + u64::from(key[0]))).collect();
    let answer = ok(&list(&keys));
    for name in &names {
        network.set_answer(name, HOT_KEYS_PATH, answer.clone());
    }
    let daemon = Daemon::with_client(network, &config(None, &names, "fanout.timeout = \"25s\"\n"));
    let answer = ask(&daemon, "route_id=2&label=redis&top=256");
    assert_eq!(answer.status, 200, "{:.500}", answer.text());
    let answer = answer.json();
    assert_eq!(answer["fanout"]["responded"], 100, "{:.500}", answer["fanout"]);
    assert_eq!((&answer["keys"][0]["count"], answer["users"].as_array().unwrap().len()), (&json!(25_600), 256));
}
