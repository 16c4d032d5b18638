//! Rates, cost and the health of nodes: who may see them, and where they are saved.

use std::{
    fs,
    path::Path,
    sync::atomic::{AtomicU64, Ordering},
};

use async_std::task;
use jiff::Timestamp;
use keyviz_fanout::session::Role;
use parquet::record::Field;
use serde_json::{Value, json};

use super::{
    Node, add_seconds, config,
    days::{export, field, files, read},
    start,
};
use crate::{
    incident::{json_at, open},
    mint::{keys, write_key},
    openapi::assert_is,
    running::{DaemonProcess, get},
    stub::{Stub, response},
    support::eventually,
};

const PATH: &str = "/admin/api/v1/keyviz/signals";

/// The metrics of a leader that has more of everything each time when somebody asks.
fn leader() -> Stub {
    let (stub, asked) = (Stub::with_script("n1", Vec::new()), AtomicU64::new(1));
    stub.answer_with("/metrics", move |_| {
        let count = asked.fetch_add(50, Ordering::SeqCst);
        let lines = [
            r#"redis_request_duration_seconds_bucket{command="SET",node_id="n1",outcome="success",le="0.005"}"#,
            r#"redis_request_duration_seconds_sum{command="SET",outcome="success"}"#,
            r#"redis_unsupported_commands_total{command="SCRIPT"}"#,
            r#"store_write_conflict_total{group="1"}"#,
            r#"raft_local_state{group="1",state="leader"}"#,
        ];
        response("200 OK", lines.map(|line| format!("elastickv_{line} {count}\n")).concat())
    });
    stub
}

/// The newest value of the signal with this measure and subject.
fn newest(answer: &Value, measure: &str, subject: &Value) -> Option<f64> {
    let signal =
        answer["signals"].as_array()?.iter().find(|it| it["measure"] == measure && it["subject"] == *subject)?;
    signal["values"].as_array()?.last()?.as_f64()
}

#[test]
fn cost_and_health_are_recorded_and_saved() {
    let (folder, metrics) = (tempfile::tempdir().unwrap(), leader());
    let nodes = [Node::start("n1"), Node::start("n2")];
    for node in &nodes {
        add_seconds(node, start(), 0..20, |_| 5);
    }
    let more = format!("node_metrics.url = 'http://{}/metrics'\n", metrics.address);
    let daemon = DaemonProcess::start(&config(folder.path(), &[&nodes[0], &nodes[1]], &more));
    let [n1, n2] = ["n1", "n2"].map(|id| json!({"kind": "node", "id": id}));
    let wait_for = |what: &str, holds: &dyn Fn(&Value) -> bool| {
        task::block_on(eventually(what, async || Some(daemon.get(PATH).json()).filter(holds)))
    };
    let answer = wait_for("conflicts", &|it| newest(it, "write_conflicts", &json!({"kind": "cluster"})) > Some(0.0));
    assert_is("Signals", &answer);
    // The second node answers, but nobody can read its metrics.
    assert_eq!([&n1, &n2].map(|node| newest(&answer, "up", node)), [Some(1.0); 2]);
    assert_eq!([&n1, &n2].map(|node| newest(&answer, "leads", node)), [Some(1.0), None]);
    let commands = daemon.get("/admin/api/v1/keyviz/commands").json();
    assert_is("Commands", &commands);
    assert_eq!(commands["unsupported"][0]["command"], "SCRIPT");
    assert!(commands["commands"][0]["time_spent"].as_array().unwrap().iter().any(|ms| ms.as_f64() > Some(0.0)));
    // An earlier daemon could not read the inventory.
    let inventory = daemon.get("/admin/api/v1/keyviz/history").json()["groups"].to_string();
    assert!(inventory.contains("commands") && !inventory.contains("health"), "{inventory}");

    let [_first, second] = nodes;
    drop(second);
    wait_for("a node that is down", &|it| newest(it, "up", &n2) == Some(0.0));
    let file = folder.path().join("incident.json");
    assert!(daemon.command(&["export", file.to_str().unwrap()]).status.success());
    let (_open, address) = open(&file);
    let (_, saved) = json_at(address, &format!("{PATH}?subject=node&measure=up"));
    assert_eq!([&n1, &n2].map(|node| newest(&saved, "up", node)), [Some(1.0), Some(0.0)]);
    assert_eq!(saved["signals"].as_array().unwrap().len(), 2);
}

/// A daemon with the history of a version that has recorded keys and commands, but not their cost.
fn with_earlier_history(folder: &Path, more: &str) -> DaemonProcess {
    fs::copy("tests/fixtures/released/2082c16/history.db", folder.join("history.db")).unwrap();
    make_older(&rusqlite::Connection::open(folder.join("history.db")).unwrap());
    let history = format!("history.dir = '{}'\nhistory.keep = '10years'\n", folder.display());
    DaemonProcess::start(&format!("fanout.peers = ['127.0.0.1:1']\n{history}{more}"))
}

#[test]
fn only_the_role_full_sees_keys() {
    let folder = tempfile::tempdir().unwrap();
    write_key(&folder.path().join("key"), 1);
    let daemon =
        with_earlier_history(folder.path(), &format!("auth.signing_key_file = '{}/key'", folder.path().display()));
    let ask = |role, query: &str| {
        let cookie = format!("Cookie: admin_session={}\r\n", keys(1).mint(Timestamp::now().as_second(), role).0);
        get(daemon.address, &format!("{PATH}?from_unix_ms=1&rows=2&{query}"), &cookie).unwrap()
    };
    for (role, has_keys) in [(Role::Full, true), (Role::ReadOnly, false)] {
        let all = ask(role, "");
        assert_is("Signals", &all.json());
        assert!(all.body.contains(r#""kind":"ranges""#) && all.body.contains(r#""kind":"command""#), "{}", all.body);
        assert_eq!(all.body.contains(r#""kind":"key""#), has_keys);
        assert_eq!(ask(role, "measure=write_requests").body.contains(r#""kind":"key""#), has_keys);
        assert_eq!(ask(role, "subject=node,key").status, if has_keys { 200 } else { 403 });
    }
    let wrong = ask(Role::Full, "measure=speed");
    assert!(wrong.status == 400 && wrong.body.contains("measure must be one of: requests, "), "{}", wrong.body);
}

#[test]
fn the_file_of_a_day_has_null_for_what_is_not_known() {
    let folder = tempfile::tempdir().unwrap();
    let (daemon, days) = (with_earlier_history(folder.path(), ""), folder.path().join("days"));
    let first = &daemon.get(&format!("{PATH}?from_unix_ms=1&subject=cluster&measure=requests")).json()["signals"][0];
    let day = Timestamp::from_millisecond(first["first_unix_ms"].as_i64().unwrap()).unwrap();
    let [from, to] = [day, day + jiff::SignedDuration::from_mins(1)].map(|time| time.to_string());
    let (code, text) = export(&daemon, &days, &["--from", &from, "--to", &to]);
    assert_eq!(code, Some(0), "{text}");
    let [file] = &files(&days, "signals")[..] else { panic!("{text}") };
    let rows = read(&days.join("signals").join(file));
    let values = |measure: &str| -> Vec<_> {
        let rows = rows.iter().filter(|row| *field(row, "measure") == Field::Str(measure.to_owned()));
        rows.map(|row| field(row, "value")).collect()
    };
    assert!(values("requests").iter().any(|value| matches!(value, Field::Double(rate) if *rate > 1.0)));
    assert_eq!(values("time_spent").iter().map(|value| **value == Field::Null).min(), Some(true));
    assert!(export(&daemon, &days, &["--from", &from, "--to", &to]).1.starts_with("nothing to do"));
}

/// Moves all columns ten days back. A day is exported only when no node can remember it.
fn make_older(db: &rusqlite::Connection) {
    const SHIFT_MS: i64 = 10 * 24 * 3_600_000;
    let mut parts = db.prepare("SELECT id, columns, CAST(notes AS BLOB), ranges, marks, counts FROM part").unwrap();
    let parts = parts.query_map([], |part| {
        let mut runs: Vec<(i64, usize, Vec<u32>)> = serde_json::from_str(&part.get::<_, String>(1)?).unwrap();
        for run in &mut runs {
            run.0 -= SHIFT_MS;
        }
        let columns = serde_json::to_string(&runs).unwrap();
        let others: Vec<u8> = (2..6).flat_map(|field| part.get::<_, Vec<u8>>(field).unwrap()).collect();
        Ok((part.get::<_, i64>(0)?, crc32fast::hash(&[columns.as_bytes(), &others].concat()), columns))
    });
    for (id, crc, columns) in parts.unwrap().map(Result::unwrap).collect::<Vec<_>>() {
        let update =
            "UPDATE part SET first_ms = first_ms - ?4, last_ms = last_ms - ?4, crc = ?2, columns = ?3 WHERE id = ?1";
        db.execute(update, (id, crc, columns, SHIFT_MS)).unwrap();
    }
}
