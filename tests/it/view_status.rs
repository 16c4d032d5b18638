//! The output of the command `status`.

#![expect(clippy::unwrap_used, reason = "a panic in a test helper fails the test")]

use insta::assert_snapshot;
use jiff::{Timestamp, ToSpan};
use keyviz_fanout::cli::view::{
    Status,
    status::{self, Options},
};
use proptest::prelude::*;
use serde_json::{Value, json};

const NOW: &str = "2026-11-23T09:10:00Z";

fn now() -> Timestamp {
    NOW.parse().unwrap()
}

/// The time `seconds` ago, as in the daemon's answer.
fn ago(seconds: i64) -> String {
    (now() - seconds.seconds()).to_string()
}

/// A peer that answers.
fn peer(entry: &str) -> Value {
    json!({
        "entry": entry, "url": format!("http://{entry}"), "from": "file", "role": "peer", "why": "no address of this host",
        "addresses": ["10.0.0.2"], "breaker": "closed", "consecutive_failures": 0, "last_success": ago(2),
        "last_error": null, "answers": true,
    })
}

/// A peer whose last call failed. `failures` calls in a row could not reach it. From three on, its breaker is open.
fn down(entry: &str, failures: u32, reason: &str, message: &str) -> Value {
    let mut peer = peer(entry);
    peer["answers"] = json!(false);
    peer["breaker"] = json!(if failures < 3 { "closed" } else { "open" });
    peer["consecutive_failures"] = json!(failures);
    peer["last_success"] = json!(ago(7500));
    peer["last_error"] = json!({"at": ago(12), "reason": reason, "message": message});
    peer
}

/// The local node.
fn own(entry: &str) -> Value {
    let mut own = peer(entry);
    own["role"] = json!("self");
    own
}

fn healthy() -> Value {
    json!({
        "version": "0.1.0", "pid": 4711, "instance": "6a1f", "started_at": ago(273_600), "uptime_s": 273_600,
        "listen": "127.0.0.1:8090", "draining": false, "unlisted": [], "generation": 3,
        "source": {"path": "/etc/keyviz-fanout/config.toml", "found_by": "etc",
                   "searched": ["/etc/keyviz-fanout/config.toml"],
                   "sha256": "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"},
        "loaded_at": ago(7200),
        "last_attempt": {"at": ago(7200), "trigger": "watch", "ok": true, "sha256": "9f86", "errors": []},
        "counts": {"applied": 3, "rejected": 0, "unchanged": 9},
        "effective": {}, "origins": {}, "pending_restart": [],
        "watch": {"mode": "inotify", "paths": ["/etc/keyviz-fanout"]},
        "peers": [own("10.0.0.1:8080"), peer("10.0.0.2:8080"), peer("10.0.0.3:8080")],
        "membership": [source("raft 10.0.0.1:50051")],
    })
}

/// A source that lists two members.
fn source(name: &str) -> Value {
    let member = |id: &str, at: &str| json!({"node_id": id, "address": at, "url": null});
    let members = [member("n1", "10.0.0.1:50051"), member("n2", "10.0.0.2:50051")];
    json!({"source": name, "ok": true, "at": ago(5), "error": null, "members": members})
}

fn with_problems() -> Value {
    let mut answer = healthy();
    answer["unlisted"] = json!(["n7"]);
    answer["membership"][0]["ok"] = json!(false);
    answer["membership"][0]["error"] = json!("10.0.0.1:50051 refused the connection");
    answer["last_attempt"] = json!({
        "at": ago(95), "trigger": "poll", "ok": false, "sha256": "77aa", "errors": [
            {"line": 7, "column": 11, "key": "fanout.timeout",
             "message": "\"2 parsecs\" is not a duration, such as \"500ms\" or \"1m 30s\""},
            {"line": null, "column": null, "key": "", "message": "and 3 more, which `keyviz-fanout check` prints"},
            {"line": 9, "column": 1, "key": "", "message": "invalid key"},
        ],
    });
    answer["counts"] = json!({"applied": 3, "rejected": 1, "unchanged": 9});
    answer["pending_restart"] =
        json!([{"key": "server.listen", "running": "127.0.0.1:8090", "on_disk": "127.0.0.1:8091"}]);
    answer["watch"] = json!({"mode": "poll", "paths": ["/etc/keyviz-fanout", "/etc/ssl/keyviz"]});
    let mut unchecked = peer("10.0.0.5:8080");
    unchecked["answers"] = Value::Null;
    let mut twice = peer("node4:8080");
    twice["role"] = json!("duplicate");
    let mut probed = down("10.0.0.6:8080", 4, "dns", "no address for node6");
    probed["breaker"] = json!("half_open");
    answer["peers"] = json!([
        own("10.0.0.1:8080"),
        down("10.0.0.2:8080", 12, "deadline", "deadline of 2s passed while reading the body"),
        down(
            "10.0.0.3:8080",
            0,
            "auth",
            "status 401: {\"error\":\"unauthenticated\",\"message\":\"missing session cookie\"}"
        ),
        peer("10.0.0.4:8080"),
        unchecked,
        twice,
        probed,
    ]);
    answer
}

fn parse(answer: &Value) -> serde_json::Result<Status> {
    serde_json::from_value(answer.clone())
}

fn shown(answer: &Value, width: u16) -> String {
    let mut out = Vec::new();
    status::render(&parse(answer).unwrap(), Options { width, now: now() }, &mut out).unwrap();
    String::from_utf8(out).unwrap()
}

fn headline(answer: &Value) -> String {
    shown(answer, 80).lines().next().unwrap().to_owned()
}

#[test]
fn a_healthy_daemon() {
    assert_snapshot!(shown(&healthy(), 80));
}

#[test]
fn a_daemon_with_problems() {
    assert_snapshot!(shown(&with_problems(), 80));
}

#[test]
fn the_first_line_says_what_is_wrong() {
    let change = |change: &dyn Fn(&mut Value)| {
        let mut answer = healthy();
        change(&mut answer);
        headline(&answer)
    };
    assert_eq!(change(&|_| {}), "all well: generation 3 runs, 2 of 2 peers ok");
    let traffic = |warnings: usize, has_writes: bool| {
        change(&|answer| answer["traffic"] = json!({"warnings": warnings, "has_writes": has_writes}))
    };
    assert_eq!(traffic(0, true), "all well: generation 3 runs, 2 of 2 peers ok");
    let well = "daemon and nodes are well (generation 3 runs, 2 of 2 peers ok), but";
    assert_eq!(traffic(0, false), format!("{well} nobody writes to the cluster"));
    assert_eq!(traffic(1, false), format!("{well} the traffic is unusual: see `keyviz-fanout findings` (1 warning)"));
    let unwell = change(&|answer| answer["traffic"] = json!({"warnings": 1, "has_writes": true, "names_a_node": true}));
    assert!(unwell.contains("but one is not well: see `keyviz-fanout findings`"), "{unwell}");
    assert_eq!(change(&|answer| answer["peers"] = json!([])), "all well: generation 3 runs, there are no peers");
    let unasked = |answer: &mut Value| answer["peers"][1]["last_success"] = Value::Null;
    assert_eq!(change(&unasked), "all well: generation 3 runs, 2 of 2 peers ok");
    assert_eq!(change(&|answer| answer["draining"] = json!(true)), "ATTENTION: the daemon is ending");
    assert_eq!(
        change(&|answer| answer["last_attempt"]["ok"] = json!(false)),
        "ATTENTION: the last edit was REFUSED, generation 3 still runs"
    );
    assert_eq!(
        change(&|answer| answer["peers"][1] = down("a:1", 1, "refused", "connection refused")),
        "ATTENTION: 1 of 2 peers not ok"
    );
    assert_eq!(
        change(&|answer| answer["peers"][1] = down("a:1", 3, "refused", "connection refused")),
        "ATTENTION: 1 of 2 peers not ok"
    );
    let own_down = |answer: &mut Value| {
        answer["peers"][0] = down("a:1", 3, "refused", "connection refused");
        answer["peers"][0]["role"] = json!("self");
    };
    assert_eq!(change(&own_down), "ATTENTION: the node on this host is not ok");
    let unlisted_down = |answer: &mut Value| {
        own_down(answer);
        answer["local"] = answer["peers"].as_array_mut().unwrap().remove(0);
    };
    assert_eq!(change(&unlisted_down), "ATTENTION: the node on this host is not ok");
    let pending = |keys: &[&str]| {
        let pending: Vec<_> = keys.iter().map(|key| json!({"key": key, "running": "a", "on_disk": "b"})).collect();
        change(&|answer| answer["pending_restart"] = json!(pending))
    };
    assert_eq!(pending(&["server.listen"]), "ATTENTION: server.listen waits for a restart");
    assert_eq!(pending(&["server.listen", "server.control_socket"]), "ATTENTION: 2 keys wait for a restart");
}

#[test]
fn it_says_which_daemons_record() {
    let recorded_by = |others: &[&str], stands_by: bool| {
        let mut answer = healthy();
        answer["history"] = json!({
            "dir": "/h", "size": 1, "from_unix_ms": null, "last_write": ago(1), "error": null, "hot_keys_error": null,
            "others": others, "stands_by": stands_by,
        });
        let shown = shown(&answer, 300);
        shown.lines().find_map(|line| line.strip_prefix("recorded by ")).unwrap().to_owned()
    };
    assert_eq!(
        recorded_by(&[], false),
        "this daemon for itself; two can record for all if server.listen of each lets the others reach it"
    );
    assert_eq!(recorded_by(&["b:8090"], false), "this daemon and b:8090");
    assert_eq!(recorded_by(&["a:8090", "b:8090"], true), "a:8090 and b:8090, which this daemon asks");
}

#[test]
fn a_local_node_that_is_no_peer_is_listed_first() {
    let mut answer = healthy();
    answer["local"] = own("127.0.0.1:8080");
    answer["peers"] = json!([]);
    let alone = shown(&answer, 80);
    assert!(alone.contains("\nno peers: the local node is shown alone\nENTRY"), "{alone}");
    assert!(alone.contains("\n127.0.0.1:8080  self  ok "), "{alone}");
    answer["peers"] = json!([peer("10.0.0.2:8080")]);
    answer["local"]["why"] = json!("no entry of fanout.peers is it");
    let both = shown(&answer, 80);
    let why = "\nthe first entry below is the node on this host: no entry of fanout.peers is it\nENTRY";
    assert!(both.contains(why), "{both}");
    assert!(both.contains("\n127.0.0.1:8080  self  ok ") && both.contains("\n10.0.0.2:8080   peer  ok "), "{both}");
}

#[test]
fn the_state_of_a_node_depends_on_its_last_answer() {
    let node = |role: &str, answers: Option<bool>, breaker: &str, last_error: Value| {
        let mut node = peer("a:1");
        (node["role"], node["answers"], node["breaker"]) = (json!(role), json!(answers), json!(breaker));
        node["last_error"] = last_error;
        node
    };
    let error = |seconds, reason: &str| json!({"at": ago(seconds), "reason": reason, "message": "why"});
    for (peer, state) in [
        (node("peer", Some(true), "closed", Value::Null), " peer  ok "),
        (node("self", Some(true), "closed", Value::Null), " self  ok "),
        (node("peer", Some(false), "closed", Value::Null), " peer  no answer "),
        (node("peer", None, "closed", Value::Null), " peer  not checked "),
        (node("peer", Some(true), "open", error(1, "refused")), " peer  breaker open "),
        (node("peer", Some(false), "closed", error(1, "refused")), " peer  no answer "),
        (node("peer", Some(false), "closed", error(1, "deadline")), " peer  no answer "),
        (node("peer", Some(false), "closed", error(1, "auth")), " peer  failing "),
        (node("duplicate", None, "open", error(1, "refused")), " duplicate  duplicate "),
    ] {
        let mut answer = healthy();
        answer["peers"] = json!([peer]);
        let shown = shown(&answer, 80);
        assert!(shown.lines().any(|line| line.starts_with("a:1 ") && line.contains(state)), "{state}: {shown}");
    }
}

#[test]
fn a_daemon_without_a_file_and_without_a_watch() {
    let mut answer = healthy();
    answer["source"] = Value::Null;
    answer["watch"] = Value::Null;
    let shown = shown(&answer, 80);
    assert!(shown.contains("none: the configuration was made in code"), "{shown}");
    assert!(shown.contains("nothing: there is no file to follow"), "{shown}");
}

#[test]
fn unknown_fields_are_ignored_and_an_answer_to_reload_is_refused() {
    let mut answer = healthy();
    answer["unknown"] = json!("text");
    answer["peers"][0]["unknown"] = json!(3);
    assert!(shown(&answer, 80).starts_with("all well"));
    assert!(parse(&json!({"result": "applied", "generation": 3})).is_err());
}

/// Fields whose words are from a fixed list. With other words, the answer would be invalid.
const FIXED_WORDS: [&str; 7] = ["from", "role", "breaker", "reason", "trigger", "found_by", "mode"];

/// Replaces all strings in `value` except times and [`FIXED_WORDS`].
fn replace_text(value: &mut Value, text: &str) {
    match value {
        Value::String(string) if string.parse::<Timestamp>().is_err() => {
            text.clone_into(string);
        }
        Value::Array(values) => values.iter_mut().for_each(|value| replace_text(value, text)),
        Value::Object(fields) => {
            let free = fields.iter_mut().filter(|(name, _)| !FIXED_WORDS.contains(&name.as_str()));
            free.for_each(|(_, value)| replace_text(value, text));
        }
        _ => {}
    }
}

#[test]
fn control_characters_in_an_answer_are_not_printed() {
    let text = "\u{1b}]0;pwned\u{7}\u{9b}31m\u{202e}\r\n";
    let mut status = with_problems();
    replace_text(&mut status, text);
    for view in [shown(&status, 80), shown(&status, 400)] {
        let command = view.chars().find(|c| (c.is_control() && *c != '\n') || *c == '\u{202e}');
        assert_eq!(command, None, "{}", view.escape_debug());
        assert!(view.contains("pwned"), "{view}");
    }
}

proptest! {
    #[test]
    fn long_errors_are_wrapped_without_losing_words(
        width in 80_u16..200,
        words in prop::collection::vec("[a-z]{1,30}", 1..60),
    ) {
        let message = words.join(" ");
        let mut answer = healthy();
        answer["peers"] = json!([down("10.0.0.2:8080", 3, "status", &message)]);
        let shown = shown(&answer, width);
        let (_, peers) = shown.split_once("ENTRY").unwrap();
        prop_assert!(peers.lines().all(|line| line.chars().count() <= usize::from(width)), "{shown}");
        let printed = peers.split_whitespace().collect::<Vec<_>>().join(" ");
        prop_assert!(printed.ends_with(&message), "{shown}");
    }
}

#[test]
fn hints_come_last_need_no_attention_and_have_their_command_in_one_line() {
    let command = "sudo keyviz-fanout init --write --listen 0.0.0.0:8090 --tls-cert node.crt --tls-key node.key";
    let mut answer = healthy();
    answer["hints"] = json!([{"text": "The latency of n2 is not known.", "command": command}]);
    let text = shown(&answer, 60);
    assert!(text.starts_with("all well"), "{text}");
    assert!(
        text.ends_with(&format!("\nhint        The latency of n2 is not known.\n            $ {command}\n")),
        "{text}"
    );
}
