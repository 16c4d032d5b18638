//! Keys that take effect without a restart.

use std::time::Duration;

use serde_json::{Value, json};

use crate::{
    daemon::sample,
    running::{DaemonProcess, get},
    stub::{Action, Stub},
    support::left_out,
};

fn nodes(answer: &Value) -> Vec<(String, bool)> {
    let nodes = answer["fanout"]["nodes"].as_array().unwrap();
    nodes.iter().map(|node| (node["node"].as_str().unwrap().to_owned(), node["ok"] == true)).collect()
}

#[test]
fn peers_that_stay_in_the_list_keep_their_state() {
    let [a, b] = [1, 2].map(|number| Stub::node(&format!("n{number}"), &sample(number)));
    let down = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let with = |peers: &[String]| format!("fanout.peers = {peers:?}\nfanout.breaker_failures = 1\n");
    let daemon = DaemonProcess::start(&with(&[a.name(), down.to_string()]));
    let answer = daemon.matrix().json();
    assert_eq!(nodes(&answer), [(a.name(), true), (down.to_string(), false)]);
    let known = daemon.config();
    assert_eq!(known["peers"][1]["breaker"], "open", "{}", known["peers"][1]);

    daemon.edit(&with(&[b.name(), down.to_string(), a.name()]));
    let after = daemon.wait_for_config("three peers", |config| config["generation"] == 2);
    assert_eq!(after["peers"][1]["consecutive_failures"], known["peers"][1]["consecutive_failures"]);
    assert_ne!(after["peers"][1]["breaker"], "closed");
    assert_eq!(after["peers"][2]["last_success"], known["peers"][0]["last_success"]);
    assert_eq!(after["peers"][0]["last_success"], Value::Null);
    let answer = daemon.matrix().json();
    assert_eq!(nodes(&answer), [(b.name(), true), (down.to_string(), false), (a.name(), true)]);
    assert_eq!(answer["fanout"]["nodes"][1]["reason"], "breaker_open");

    daemon.edit(&with(&[b.name()]));
    daemon.wait_for_config("one peer", |config| config["generation"] == 3);
    let metrics = daemon.get("/metrics").body;
    assert!(metrics.contains(&b.name()) && !metrics.contains(&a.name()), "{metrics}");
}

#[test]
fn a_changed_entry_and_disabled_breakers_start_with_a_closed_breaker() {
    let down = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let daemon = DaemonProcess::start(&format!("fanout.peers = ['{down}']\nfanout.breaker_failures = 1"));
    daemon.matrix();
    assert_ne!(daemon.config()["peers"][0]["breaker"], "closed");
    daemon.edit(&format!("fanout.peers = ['http://{down}']\nfanout.breaker_failures = 1"));
    let config = daemon.wait_for_config("the other entry", |config| config["generation"] == 2);
    assert_eq!((&config["peers"][0]["breaker"], &config["peers"][0]["last_error"]), (&json!("closed"), &Value::Null));

    daemon.matrix();
    daemon.edit(&format!("fanout.peers = ['http://{down}']\nfanout.breaker_failures = 0"));
    let config = daemon.wait_for_config("no breaker", |config| config["generation"] == 3);
    assert_eq!(config["peers"][0]["breaker"], "closed");
}

#[test]
fn a_new_deadline_applies_to_new_requests_only() {
    let slow = Stub::with_script("n1", vec![Action::Stall]);
    let daemon = DaemonProcess::start(&format!("fanout.peers = ['{}']\nfanout.timeout = '2s'", slow.name()));
    let address = daemon.address;
    let in_flight = std::thread::spawn(move || get(address, "/admin/api/v1/keyviz/matrix", "").unwrap());
    while slow.requests(keyviz_fanout::questions::MATRIX_PATH).is_empty() {
        std::thread::sleep(Duration::from_millis(5));
    }
    daemon.edit(&format!("fanout.peers = ['{}']\nfanout.timeout = '100ms'", slow.name()));
    assert!(daemon.command(&["reload"]).status.success());
    let error = |answer: &Value| answer["fanout"]["nodes"][0]["error"].as_str().unwrap().to_owned();
    let next = daemon.matrix();
    assert_eq!(next.generation(), 2);
    assert!(error(&next.json()).contains("100ms"), "{}", next.body);
    let first = in_flight.join().unwrap();
    assert_eq!(first.generation(), 1);
    assert!(error(&first.json()).contains("deadline of 2s"), "{}", first.body);
}

#[test]
fn the_log_level_can_be_raised_and_lowered() {
    let daemon = DaemonProcess::start("fanout.peers = ['127.0.0.1:1']");
    let with = |level: &str, timeout: &str| {
        daemon.edit(&format!("fanout.peers = ['127.0.0.1:1']\nlog.level = '{level}'\nfanout.timeout = '{timeout}'"));
        assert!(daemon.command(&["reload"]).status.success());
        daemon.log()
    };
    assert!(with("info", "3s").contains("\"2s\" → \"3s\""));
    assert!(!with("error", "4s").contains("\"3s\" → \"4s\""));
    assert!(!with("error", "5s").contains("\"4s\" → \"5s\""));
    assert!(with("warn,keyviz_fanout=debug", "6s").contains("\"5s\" → \"6s\""));
}

#[test]
fn a_metrics_token_gives_access_to_metrics_only_and_can_be_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let (file, token) = (folder.path().join("config.toml"), folder.path().join("token"));
    std::fs::write(&token, "first-token\n").unwrap();
    let text = "server.listen = '0.0.0.0:0'\nserver.allow_insecure = true\nserver.control_socket = 'control.sock'\n\
                server.metrics_token_file = 'token'\nfanout.peers = ['127.0.0.1:1']\n";
    std::fs::write(&file, text).unwrap();
    let daemon = DaemonProcess::with_file(folder, &file);
    let Some(beyond) = own_address() else { return left_out("this host has no address but loopback") };
    let at = std::net::SocketAddr::new(beyond, daemon.address.port());
    let status = |header: &str| get(at, "/metrics", header).unwrap().status;
    assert_eq!(status(""), 401);
    assert_eq!(status("Authorization: Bearer first-tokem\r\n"), 401);
    assert_eq!(status("Authorization: Bearer first-token\r\n"), 200);
    assert_eq!(get(at, "/admin/api/v1/keyviz/config", "Authorization: Bearer first-token\r\n").unwrap().status, 401);

    std::fs::write(&token, "second-token\n").unwrap();
    assert!(daemon.command(&["reload"]).status.success());
    assert_eq!(status("Authorization: Bearer first-token\r\n"), 401);
    assert_eq!(status("Authorization: bearer second-token\r\n"), 200);
    assert!(daemon.log().contains("server.metrics_token_file: the content of the file changed"), "{}", daemon.log());

    std::fs::write(&token, "two words\n").unwrap();
    assert_eq!(daemon.command(&["reload"]).status.code(), Some(1));
    assert_eq!(
        status("Authorization: bearer second-token\r\n"),
        200,
        "with an invalid token file, the old token stays valid"
    );
}

/// An address of this host that is not loopback, if it has one.
pub(super) fn own_address() -> Option<std::net::IpAddr> {
    keyviz_fanout::nodes::interface_addresses().into_iter().find(|ip| ip.is_ipv4() && !ip.is_loopback())
}
