//! How often clients use each command, from the metrics of nodes.

use std::{
    fs,
    net::TcpListener,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use async_std::task;
use serde_json::Value;

use super::{Node, add_seconds, config, start, wait_for_columns};
use crate::{
    running::DaemonProcess,
    stub::{Stub, response},
    support::eventually,
};

pub(super) const COMMANDS_PATH: &str = "/admin/api/v1/keyviz/commands";

/// The metrics of a node that gets 50 more `SET`s each time when somebody asks.
fn metrics_of(id: &str) -> Stub {
    metrics_at("127.0.0.1:0", id, Some("canary"))
}

/// The same at this address. It wants this token, if there is one.
pub(super) fn metrics_at(address: &str, id: &str, token: Option<&'static str>) -> Stub {
    let stub = Stub::on_listener(TcpListener::bind(address).unwrap(), id, Vec::new());
    let (id, asked) = (id.to_owned(), Arc::new(AtomicU64::new(0)));
    stub.answer_with("/metrics", move |request| {
        if token.is_some_and(|token| request.header("Authorization") != Some(&format!("Bearer {token}"))) {
            return response("401 Unauthorized", "");
        }
        let count = asked.fetch_add(50, Ordering::SeqCst);
        let name = "elastickv_redis_request_duration_seconds";
        let line =
            format!("{name}_bucket{{command=\"SET\",node_id=\"{id}\",outcome=\"success\",le=\"0.005\"}} {count}");
        response("200 OK", format!("# TYPE {name} histogram\n{line}\n"))
    });
    stub
}

#[test]
fn the_commands_of_clients_are_recorded_and_saved() {
    let (folder, start) = (tempfile::tempdir().unwrap(), start());
    let (node, metrics) = (Node::start("n1"), metrics_of("n1"));
    add_seconds(&node, start, 0..20, |_| 5);
    let token = folder.path().join("token");
    fs::write(&token, "canary\n").unwrap();
    let url = format!("http://{{host}}:{}/metrics", metrics.address.port());
    let more = format!("node_metrics.url = '{url}'\nnode_metrics.token_file = '{}'\n", token.display());
    let daemon = DaemonProcess::start(&config(folder.path(), &[&node], &more));
    wait_for_columns(&daemon, 20);
    let answer = task::block_on(eventually("recorded commands", async || {
        let answer = daemon.get(COMMANDS_PATH);
        // The first window can be without a request.
        (answer.status == 200).then(|| answer.json()).filter(|answer| answer["commands"][0].is_object())
    }));
    assert_eq!(answer["nodes"], Value::from(vec!["n1"]));
    assert_eq!(answer["commands"][0]["command"], "SET");
    assert!(answer["commands"][0]["rate"].as_array().unwrap().iter().any(|rate| rate.as_f64() > Some(0.0)), "{answer}");
    let file = folder.path().join("incident.json");
    assert!(daemon.command(&["export", file.to_str().unwrap()]).status.success());
    let saved: Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
    assert_eq!(saved["commands"]["commands"][0]["command"], "SET");
}

#[test]
fn status_says_why_the_commands_are_not_known() {
    let (folder, start) = (tempfile::tempdir().unwrap(), start());
    let node = Node::start("n1");
    add_seconds(&node, start, 0..20, |_| 5);
    let other = Stub::with_script("n1", Vec::new());
    other.answer("/metrics", response("200 OK", "# TYPE up gauge\nup 1\n"));
    let more = format!("node_metrics.url = 'http://127.0.0.1:{}/metrics'\n", other.address.port());
    let daemon = DaemonProcess::start(&config(folder.path(), &[&node], &more));
    let error = task::block_on(eventually("an error", async || {
        let state = daemon.get("/admin/api/v1/keyviz/config").json();
        state["history"]["node_metrics"]["error"].as_str().map(str::to_owned)
    }));
    assert!(
        error.ends_with("these are not the metrics of a node; write the address in the node's flag --metricsAddress")
    );
    // Also if somebody asks for an impossible time.
    for query in ["", "?to_unix_ms=-9223372036854775807"] {
        let answer = daemon.get(&format!("{COMMANDS_PATH}{query}"));
        assert_eq!((answer.status, &answer.json()["error"]), (404, &Value::from("not_found")), "{}", answer.body);
    }
}
