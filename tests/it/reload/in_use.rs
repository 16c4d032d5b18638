//! Introspection and `status` tell the values that are in use, and whether other hosts have the same.

use std::{fs, net::TcpListener};

use keyviz_fanout::{Config, Service, config::AuthMode};
use serde_json::{Value, json};

use super::load::CONFIG_PATH;
use crate::{
    daemon::{Daemon, sample},
    running::{DaemonProcess, config_text, keyviz},
    stub::{Stub, ok_json},
};

/// The configured value, the one in use, and the one in `effective`.
#[track_caller]
fn values(config: &Value, key: &str) -> Value {
    let adjusted = config["adjusted"].as_array().unwrap().iter().find(|adjusted| adjusted["key"] == key);
    let adjusted = adjusted.unwrap_or_else(|| panic!("{key} is not in {}", config["adjusted"]));
    assert_ne!(adjusted["why"], "");
    let (table, name) = key.split_once('.').unwrap();
    json!([adjusted["configured"], adjusted["in_use"], config["effective"][table][name]])
}

#[test]
fn a_value_that_the_daemon_adjusts_is_shown_with_the_one_in_use() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("config.toml");
    let text = "local = { source = 'http', url = 'http://127.0.0.1:1' }\nlog.level = 'warn'\nhistory.dir = 'history'\n\
                fanout = { timeout = '100ms', body_cap = '1MiB', memory_budget = '2MiB' }";
    fs::write(&file, config_text(text)).unwrap();
    let mut command = keyviz(&["run", "--config", file.to_str().unwrap()]);
    command.env("RUST_LOG", "info");
    let daemon = DaemonProcess::with_command(folder, &file, command);
    let config = daemon.config();
    assert_eq!(values(&config, "fanout.memory_budget"), json!(["2MiB", "32MiB", "32MiB"]));
    assert_eq!(values(&config, "log.level"), json!(["warn", "info", "info"]));
    assert_eq!(values(&config, "fanout.connect_timeout"), json!(["500ms", "100ms", "100ms"]));
    assert_eq!(values(&config, "server.listen"), json!(["127.0.0.1:0", daemon.address, "127.0.0.1:0"]));
    assert_eq!(values(&config, "local.name"), json!(["", "127.0.0.1:1", ""]));
    assert_eq!(values(&config, "history.dir"), json!(["history", file.with_file_name("history"), "history"]));
    let status = String::from_utf8(daemon.command(&["status"]).stdout).unwrap();
    assert!(status.contains(r#"fanout.memory_budget is "32MiB", not "2MiB": this is the smallest budget"#), "{status}");
}

#[test]
fn a_file_that_a_service_runs_without_is_not_shown_as_in_use() {
    let mut config = Config::default();
    config.auth.mode = AuthMode::None;
    config.server.metrics_token_file = Some("7c1e9b04d2a85f3361be".into());
    let config = Daemon { service: Service::builder(config).build() }.ask(CONFIG_PATH).json();
    assert_eq!(values(&config, "server.metrics_token_file"), json!(["[redacted]", "", ""]));
}

#[test]
fn status_names_the_host_and_the_key_that_differ() {
    // Both daemons need the same port. On 127.0.0.1, a connection of another test may have it.
    let nodes = [1, 2].map(|host| {
        let matrix = ok_json(keyviz_fanout::matrix::encode(&sample(host)));
        Stub::on_listener(TcpListener::bind(format!("127.0.61.{host}:0")).unwrap(), &format!("n{host}"), matrix)
    });
    let [a, b] = nodes.each_ref().map(Stub::name);
    let start = |listen: &str, text: &str| {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("config.toml");
        fs::write(&file, config_text(text).replace("127.0.0.1:0", listen)).unwrap();
        DaemonProcess::with_file(folder, &file)
    };
    let other = start("127.0.61.2:0", &format!("fanout.peers = ['http://{b}', '{a}']\nfanout.timeout = '20000ms'"));
    let listen = format!("127.0.61.1:{}", other.address.port());
    let text = format!("fanout.peers = ['{a}', '{b}']\nfanout.timeout = '20s'");
    let own = start(&listen, &text);
    let hash = |daemon: &DaemonProcess| {
        let hash = u64::from_str_radix(daemon.config()["shared_hash"].as_str().unwrap(), 16).unwrap();
        assert!(daemon.get("/metrics").body.contains(&format!("keyviz_fanout_config_shared_hash {hash}\n")));
        hash
    };
    assert_eq!(hash(&own), hash(&other));
    assert_eq!(own.ask_socket("status")["other_hosts"], json!([{ "daemon": other.address, "differs_in": [] }]));

    fs::write(&own.file, config_text(&text.replace("20s", "30s")).replace("127.0.0.1:0", &listen)).unwrap();
    own.wait_for_fanout_timeout("30s");
    assert_ne!(hash(&own), hash(&other));
    let status = own.command(&["status"]);
    let shown = String::from_utf8(status.stdout).unwrap();
    assert!(shown.contains(&format!("fanout.timeout on {}", other.address)) && status.status.success(), "{shown}");
    assert_eq!(other.get("/admin/readyz?node=192.0.2.1:1").header("X-Keyviz-Shared-Settings"), None);
}
