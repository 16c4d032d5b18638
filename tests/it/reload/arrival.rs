//! An edit or a renewed file arrives, or the operator is told why not.

use std::{
    fs,
    path::Path,
    process::{Command, Output, Stdio},
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Duration,
};

use serde_json::{Value, json};

use super::write_methods::write_and_rename;
use crate::{
    running::{DaemonProcess, HEAD, config_text, get},
    support::{left_out, side_by_side},
};

const PEERS: &str = "fanout.peers = ['127.0.0.1:1']\n";

fn text(output: &Output) -> String {
    let both = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned();
    both.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// A daemon that names two token files, and its configuration.
fn with_tokens() -> (DaemonProcess, String) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("config.toml");
    let text = format!("{HEAD}{PEERS}server.metrics_token_file = 'token'\nnode_metrics.token_file = 'for-nodes'\n");
    for (name, content) in [("config.toml", &*text), ("token", "first"), ("for-nodes", "other")] {
        fs::write(folder.path().join(name), content).unwrap();
    }
    (DaemonProcess::with_file(folder, &file), text)
}

fn accepts(daemon: &DaemonProcess, token: &str) -> bool {
    let headers = format!("Authorization: Bearer {token}\r\nX-Forwarded-For: 127.0.0.9\r\n");
    get(daemon.address, "/metrics", &headers).unwrap().status == 200
}

#[test]
fn a_mistake_in_the_file_does_not_hold_back_a_renewed_token() {
    let (daemon, valid) = with_tokens();
    fs::write(&daemon.file, valid.replace(":0'", ":7'")).unwrap();
    assert_eq!(daemon.ask_socket("reload")["pending_restart"][0]["key"], "server.listen");
    fs::write(&daemon.file, format!("{valid}fanout.timeuot = '3s'\n")).unwrap();
    fs::write(daemon.file.with_file_name("token"), "second").unwrap();
    assert_eq!(daemon.command(&["reload"]).status.code(), Some(1));
    assert_eq!((accepts(&daemon, "first"), accepts(&daemon, "second")), (false, true));
    let status = daemon.ask_socket("status");
    assert_eq!(status["last_attempt"]["errors"][0]["key"], "fanout.timeuot", "the edit stays refused");
    assert_eq!((&status["generation"], &status["pending_restart"][0]["key"]), (&json!(3), &json!("server.listen")));

    fs::write(daemon.file.with_file_name("token"), "two words").unwrap();
    let reload = text(&daemon.command(&["reload"]));
    assert!(reload.contains("fanout.timeuot") && reload.contains("server.metrics_token_file: "), "{reload}");
    assert!(accepts(&daemon, "second"));
}

#[test]
fn a_missing_file_does_not_hold_back_a_renewed_token() {
    let (daemon, _) = with_tokens();
    for (missing, token) in [("for-nodes", "second"), ("config.toml", "third")] {
        fs::remove_file(daemon.file.with_file_name(missing)).unwrap();
        fs::write(daemon.file.with_file_name("token"), token).unwrap();
        assert_eq!(daemon.ask_socket("reload")["result"], "rejected");
        assert!(accepts(&daemon, token), "without {missing}");
    }
}

/// Calls `write` with a new number again and again, while `meanwhile` runs.
fn while_writing<T>(write: impl Fn(u64) + Sync, meanwhile: impl FnOnce() -> T) -> T {
    let is_done = AtomicBool::new(false);
    write(0);
    thread::scope(|scope| {
        scope.spawn(|| {
            // The end is for a test that has failed.
            for number in (1..3000).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                write(number);
                thread::sleep(Duration::from_millis(20));
            }
        });
        let result = meanwhile();
        is_done.store(true, Ordering::Relaxed);
        result
    })
}

#[test]
fn a_job_that_keeps_rewriting_a_comment_does_not_hold_back_an_edit() {
    let daemon = DaemonProcess::start(PEERS);
    let write =
        |number| write_and_rename(&daemon.file, &config_text(&format!("{PEERS}fanout.timeout = '3s' # {number}")));
    while_writing(write, || daemon.wait_for_fanout_timeout("3s"));
}

#[test]
fn reload_answers_while_the_values_keep_changing_and_the_last_ones_arrive() {
    let daemon = DaemonProcess::start(PEERS);
    let write =
        |number| write_and_rename(&daemon.file, &config_text(&format!("{PEERS}fanout.breaker_failures = {number}")));
    let report = while_writing(write, || daemon.ask_socket("reload"));
    // On a busy machine, the writer can pause for long enough.
    let is_explained =
        report["errors"][0]["message"].as_str().is_some_and(|message| message.contains("keeps changing"));
    assert!(is_explained || report["result"] == "applied", "{report}");
    let last = fs::read_to_string(&daemon.file).unwrap();
    let is_last =
        |config: &Value| last.ends_with(&format!("= {}\n", config["effective"]["fanout"]["breaker_failures"]));
    daemon.wait_for_config("the last value", |config| is_last(config) && config["last_attempt"]["ok"] == true);
}

/// Starts a daemon in a mount namespace of its own, in which `source`, a path below `host`, is mounted.
fn with_mounted(host: &Path, source: &str) -> DaemonProcess {
    let folder = tempfile::tempdir().unwrap();
    let text = config_text(PEERS).replace("control.sock", folder.path().join("control.sock").to_str().unwrap());
    for root in [host, folder.path()] {
        fs::create_dir(root.join("etc")).unwrap();
        fs::write(root.join("etc/config.toml"), &text).unwrap();
    }
    let file = folder.path().join("etc/config.toml");
    let mut command = Command::new("unshare");
    command.args(["-Urm", "sh", "-c", r#"mount -n --bind "$1" "$2" && exec "$0" run --config "$3""#]);
    command.arg(env!("CARGO_BIN_EXE_keyviz-fanout")).args([&host.join(source), &folder.path().join(source), &file]);
    command.env_remove("RUST_LOG").stdin(Stdio::null());
    DaemonProcess::with_command(folder, &file, command)
}

#[test]
fn a_mount_that_was_replaced_on_the_host_needs_attention() {
    if !Command::new("unshare").args(["-Urm", "true"]).status().is_ok_and(|status| status.success()) {
        return left_out("it mounts a file, which needs user namespaces");
    }
    let replace: fn(&Path) = |path| write_and_rename(path, "");
    let keep_as_backup: fn(&Path) = |path| fs::rename(path, path.with_extension("old")).unwrap();
    let cases = [("etc/config.toml", replace), ("etc/config.toml", keep_as_backup), ("etc", keep_as_backup)];
    side_by_side(cases, |(source, edit)| {
        let host = tempfile::tempdir().unwrap();
        let daemon = with_mounted(host.path(), source);
        assert!(daemon.command(&["reload"]).status.success());
        assert_eq!(text(&daemon.command(&["status"])).contains("is mounted alone"), source != "etc");

        edit(&host.path().join(source));
        let (reload, status) = (daemon.command(&["reload"]), text(&daemon.command(&["status"])));
        assert_eq!(reload.status.code(), Some(1), "{source}");
        for shown in [text(&reload), status.clone(), daemon.log()] {
            assert!(shown.contains(&format!("/{source} is a mount of something that was replaced")), "{shown}");
        }
        assert!(status.starts_with("ATTENTION: edits of ") && !status.contains("within 2 s"), "{status}");
        assert!(daemon.get("/metrics").body.contains("keyviz_fanout_config_lost_mounts 1\n"));
    });
}
