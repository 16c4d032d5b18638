//! Metrics that only some daemons can read, and what `status` says about sources that lack or fail.

use std::{fs, net::TcpListener, time::Duration};

use async_std::task;
use keyviz_fanout::questions::{HOT_KEYS_PATH, MATRIX_PATH};
use serde_json::json;

use super::{
    Node, add_seconds,
    commands::{COMMANDS_PATH, metrics_at},
    start,
};
use crate::{
    mint::{session, write_key},
    running::{DaemonProcess, get},
    stub::{Stub, response},
    support::eventually,
};

const COUNTERS_PATH: &str = "/admin/api/v1/keyviz/counters";

/// The nodes n1 and n2 on two hosts, with some windows. Each test has its own `network`, so that the same port is free on both.
fn nodes(network: u8) -> [Node; 2] {
    [1, 2].map(|host| {
        let node = Node::on(TcpListener::bind(format!("127.46.{network}.{host}:0")).unwrap(), &format!("n{host}"));
        add_seconds(&node, start(), 0..20, |_| 5);
        node
    })
}

/// A daemon on the host of `own`, with the cluster's key. `metrics` is `node_metrics.url`.
fn daemon(own: &Node, nodes: &[Node], port: u16, metrics: &str, token: Option<&str>) -> DaemonProcess {
    let folder = tempfile::tempdir().unwrap();
    write_key(&folder.path().join("key"), 1);
    fs::write(folder.path().join("token"), token.unwrap_or_default()).unwrap();
    let peers: Vec<_> = nodes.iter().map(Node::name).collect();
    let text = format!(
        "server.listen = '{}:{port}'\nserver.control_socket = 'control.sock'\nauth.mode = 'none'\nauth.signing_key_file = 'key'\n\
         local.source = 'http'\nlocal.url = 'http://{}'\nfanout.peers = {peers:?}\nhistory.dir = 'history'\n\
         node_metrics.url = '{metrics}'\n{}",
        own.stub.address.ip(),
        own.name(),
        token.map_or("", |_| "node_metrics.token_file = 'token'\n"),
    );
    let file = folder.path().join("config.toml");
    fs::write(&file, text).unwrap();
    DaemonProcess::with_file(folder, &file)
}

fn url(metrics: &Stub) -> String {
    format!("http://{}/metrics", metrics.address)
}

/// Waits until the newest commands lack exactly these nodes.
fn wait_for_commands(daemon: &DaemonProcess, missing: &[&str]) {
    task::block_on(eventually(&format!("commands without {missing:?}"), async || {
        let answer = daemon.get(COMMANDS_PATH);
        (answer.status == 200 && answer.json()["missing_nodes"] == json!(missing)).then_some(())
    }));
}

/// Waits until `status` prints `text`, however it is wrapped. Returns the exit code and everything that it prints.
fn wait_for_status(daemon: &DaemonProcess, text: &str) -> (i32, String) {
    task::block_on(eventually(&format!("status to say {text:?}"), async || {
        let output = daemon.command(&["status"]);
        let printed = String::from_utf8_lossy(&output.stdout).split_whitespace().collect::<Vec<_>>().join(" ");
        if !printed.contains(text) {
            // Each `status` makes the daemon look for findings, which takes the processor from other tests.
            task::sleep(Duration::from_millis(300)).await;
            return None;
        }
        Some((output.status.code().unwrap(), printed))
    }))
}

fn assert_failing(daemon: &DaemonProcess, source: &str, node: &str, value: u8) {
    let (metrics, line) = (daemon.get("/metrics").body, format!("{{source=\"{source}\",node=\"{node}\"}} {value}\n"));
    assert!(metrics.contains(&format!("keyviz_fanout_source_failing{line}")), "{metrics}");
}

#[test]
fn daemons_pass_on_the_metrics_that_only_they_can_read() {
    let nodes = nodes(1);
    let metrics = [metrics_at("127.0.0.1:0", "n1", Some("canary")), metrics_at("127.0.0.1:0", "n2", None)];
    let first = daemon(&nodes[0], &nodes, 0, &url(&metrics[0]), Some("canary"));
    wait_for_commands(&first, &["n2"]);
    let port = first.address.port();
    let (code, printed) = wait_for_status(&first, "known only of n1, from the metrics of 1 of 2 nodes");
    assert_eq!(code, 0, "{printed}");
    assert!(
        printed.contains(&format!("$ sudo keyviz-fanout init --write --listen 0.0.0.0:{port} --tls-cert /")),
        "{printed}"
    );

    let second = daemon(&nodes[1], &nodes, port, &url(&metrics[1]), None);
    for daemon in [&first, &second] {
        wait_for_commands(daemon, &[]);
        let (code, printed) = wait_for_status(daemon, "from the metrics of 2 of 2 nodes");
        assert!(code == 0 && !printed.contains("init --write"), "{printed}");
    }
    // No session goes to a node's metrics, and no token to another host.
    let has = |stub: &Stub, header| stub.requests("/metrics").iter().any(|request| request.header(header).is_some());
    assert!(!has(&metrics[0], "Cookie") && !has(&metrics[1], "Cookie") && !has(&metrics[1], "Authorization"));

    // Everybody may see the matrix of this daemon, but not the counters.
    let ask =
        |fill| get(first.address, COUNTERS_PATH, &format!("Cookie: admin_session={}\r\n", session(fill))).unwrap();
    assert_eq!([first.get(COUNTERS_PATH).status, ask(2).status], [401, 401]);
    assert_eq!(ask(1).json()["node_id"], "n1");

    drop(second);
    assert_eq!(wait_for_status(&first, "ATTENTION: can't read the metrics of n2").0, 1);
    assert_failing(&first, "metrics", "n2", 1);
}

#[test]
fn the_404_of_an_older_daemon_means_unknown() {
    let (nodes, metrics) = (nodes(2), metrics_at("127.0.0.1:0", "n1", None));
    let older = Stub::on_listener(TcpListener::bind("127.46.2.2:0").unwrap(), "n2", Vec::new());
    older.answer(COUNTERS_PATH, response("200 OK", r#"{"node_id": "n2", "requests": {}}"#));
    let daemon = daemon(&nodes[0], &nodes, older.address.port(), &url(&metrics), None);
    wait_for_commands(&daemon, &[]);
    // Also after a downgrade.
    older.answer(COUNTERS_PATH, response("404 Not Found", r#"{"error": "not_found", "message": "nothing"}"#));
    wait_for_commands(&daemon, &["n2"]);
    let (code, printed) = wait_for_status(&daemon, "of n2 are not known. Upgrade keyviz-fanout there");
    assert_eq!(code, 0, "{printed}");
    assert_failing(&daemon, "metrics", "n2", 0);
    // A daemon speaks only for its own node.
    older.answer(COUNTERS_PATH, response("200 OK", r#"{"node_id": "n1", "requests": {}}"#));
    wait_for_status(&daemon, "these are the metrics of n1, not of n2");
}

#[test]
fn the_metrics_of_the_own_node_are_found_at_its_address_in_the_cluster() {
    // `local.url` has the first address. The peers know n1 by the second one, and only that has its metrics.
    let [on_loopback, n2] = nodes(3);
    let private = Node::on(TcpListener::bind("127.46.3.11:0").unwrap(), "n1");
    let first = metrics_at("127.46.3.11:0", "n1", Some("canary"));
    let port = first.address.port();
    let _second = metrics_at(&format!("127.46.3.2:{port}"), "n2", Some("canary"));
    let peers = [private, n2];
    let daemon = daemon(&on_loopback, &peers, 0, &format!("http://{{host}}:{port}/metrics"), Some("canary"));
    wait_for_commands(&daemon, &[]);
}

#[test]
fn a_refused_token_and_metrics_that_end_need_attention() {
    let ([node, _], metrics) = (nodes(4), metrics_at("127.0.0.1:0", "n1", Some("canary")));
    let daemon = daemon(&node, &[], 0, &url(&metrics), Some("outdated"));
    let (code, printed) = wait_for_status(&daemon, "ATTENTION: can't read the metrics of n1");
    assert!(code == 1 && printed.contains("refuses the token in node_metrics.token_file"), "{printed}");
    assert_failing(&daemon, "metrics", "n1", 1);

    fs::write(daemon.file.with_file_name("token"), "canary").unwrap();
    assert_eq!(wait_for_status(&daemon, "from the metrics of 1 of 1 nodes").0, 0);
    assert_failing(&daemon, "metrics", "n1", 0);

    drop(metrics);
    assert_eq!(wait_for_status(&daemon, "ATTENTION: can't read the metrics of n1").0, 1);
    let log = daemon.log();
    let counts =
        ["can't read the metrics of", "n1 tells its metrics again", "outdated"].map(|text| log.matches(text).count());
    assert_eq!(counts, [2, 1, 0], "{log}");
}

#[test]
fn a_closed_port_is_a_case_for_init_on_this_host_and_for_flags_on_others() {
    let daemon = DaemonProcess::start(
        "local.source = 'http'\nlocal.url = 'http://127.0.0.1:1'\nfanout.peers = ['127.0.0.2:2']\n",
    );
    wait_for_status(
        &daemon,
        "or names the flag that it lacks: $ sudo keyviz-fanout init --write hint There is no answer from 127.0.0.2:2. If",
    );
    wait_for_status(&daemon, "Start the nodes with --adminEnabled --adminListen");
}

#[test]
fn another_address_for_the_metrics_is_advised_only_while_the_node_answers() {
    let [node, _] = nodes(6);
    let daemon = daemon(&node, &[], 0, "http://127.0.0.1:1/metrics", None);
    wait_for_status(&daemon, "--metricsAddress");
    drop(node);
    task::block_on(eventually("no hint about the metrics", async || {
        (!wait_for_status(&daemon, "generation").1.contains("--metricsAddress")).then_some(())
    }));
}

#[test]
fn what_a_node_never_told_is_a_hint_with_its_flag_and_its_variable() {
    let ([node, _], metrics) = (nodes(5), metrics_at("127.0.0.1:0", "n1", Some("canary")));
    let error = |status, code| response(status, json!({"error": code, "message": "no"}).to_string());
    node.stub.answer(HOT_KEYS_PATH, error("503 Service Unavailable", "hotkeys_disabled"));
    let daemon = daemon(&node, &[], 0, &url(&metrics), None);
    let (code, printed) =
        wait_for_status(&daemon, "--keyvizHotKeysEnabled, or run rolling-update.sh with KEYVIZ_HOT_KEYS_ENABLED=true");
    assert_eq!(code, 0, "{printed}");
    wait_for_status(
        &daemon,
        "takes the token (--metricsToken) from its command line: $ sudo keyviz-fanout init --write",
    );
    wait_for_status(&daemon, "--keyvizLabelsEnabled, or run rolling-update.sh with KEYVIZ_LABELS_ENABLED=true");

    // Somebody switches them on, and the next rollout lacks the variable.
    node.stub.answer(HOT_KEYS_PATH, error("404 Not Found", "no_snapshot"));
    task::block_on(eventually("no hint about hot keys", async || {
        (!wait_for_status(&daemon, "generation").1.contains("KEYVIZ_HOT_KEYS_ENABLED")).then_some(())
    }));
    node.stub.answer(HOT_KEYS_PATH, error("503 Service Unavailable", "hotkeys_disabled"));
    assert_eq!(wait_for_status(&daemon, "ATTENTION: can't read the hot keys of n1").0, 1);
    assert_failing(&daemon, "hot_keys", "n1", 1);

    node.stub.answer(MATRIX_PATH, error("503 Service Unavailable", "keyviz_disabled"));
    wait_for_status(&daemon, "--keyvizEnabled, or run rolling-update.sh with KEYVIZ_ENABLED=true");
}
