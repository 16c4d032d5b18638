//! Unusual files, unusual paths, and edits at unusual moments.

use std::{
    ffi::OsStr,
    fs,
    io::Write,
    net::TcpListener,
    os::unix::{ffi::OsStrExt, process::ExitStatusExt},
    process::Command,
    thread,
    time::Duration,
};

use async_std::task;
use serde_json::{Value, json};

use crate::{
    running::{DaemonProcess, config_text, get, keyviz},
    support::eventually,
};

const PEERS: &str = "fanout.peers = ['127.0.0.1:1']\n";

/// A shutdown can take long, because the daemon waits for open requests. It must not reload in this time.
#[test]
fn edits_during_the_shutdown_are_ignored() {
    let peer = TcpListener::bind("127.0.0.1:0").unwrap();
    let text = format!("fanout.peers = ['{}']\nfanout.timeout = '1m'", peer.local_addr().unwrap());
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("config.toml");
    fs::write(&file, format!("server.listen = '127.0.0.1:0'\nauth.mode = 'none'\n{text}\n")).unwrap();
    let mut daemon = DaemonProcess::with_file(folder, &file);
    let address = daemon.address;
    // Without the shutdown, the edit would be noticed at once.
    daemon.wait_for_config("the watches", |config| config["watch"]["mode"] == "inotify");
    let in_flight = thread::spawn(move || get(address, "/admin/api/v1/keyviz/matrix", ""));
    let called = peer.accept().unwrap();
    daemon.signal("-TERM");
    let reloads = || {
        let metrics = daemon.get("/metrics").body;
        let counts = metrics.lines().filter(|line| line.contains("config_reloads_total{"));
        counts.map(|line| line.rsplit_once(' ').unwrap().1.parse::<u64>().unwrap()).sum::<u64>()
    };
    let drains = async || get(address, "/admin/readyz", "").filter(|answer| answer.status == 503).map(drop);
    task::block_on(eventually("the shutdown to begin", drains));
    let before = reloads();
    fs::write(&file, config_text("fanout.peers = ['127.0.0.1:2']")).unwrap();
    thread::sleep(Duration::from_secs(1));
    assert_eq!(reloads(), before);
    drop((called, peer));
    assert_eq!(in_flight.join().unwrap().unwrap().generation(), 1);
    assert_eq!(daemon.wait_for_exit().code(), Some(0));
}

/// The first half of the file is also a valid configuration. The daemon must not apply it, not even if somebody asks
/// for a reload during the write.
#[test]
fn a_reload_during_a_write_waits_for_the_complete_file() {
    let daemon = DaemonProcess::start(PEERS);
    let text = config_text(&format!("{PEERS}fanout.timeout = '3s'\nfanout.breaker_failures = 7"));
    let (half, rest) = text.split_at(text.find("fanout.breaker_failures").unwrap());
    let mut file = fs::File::create(&daemon.file).unwrap();
    file.write_all(half.as_bytes()).unwrap();
    daemon.signal("-HUP");
    thread::scope(|scope| {
        let reload = scope.spawn(|| daemon.command(&["reload"]));
        thread::sleep(Duration::from_millis(150));
        file.write_all(rest.as_bytes()).unwrap();
        drop(file);
        assert!(reload.join().unwrap().status.success());
    });
    let config = daemon.wait_for_fanout_timeout("3s");
    assert_eq!((&config["generation"], &config["effective"]["fanout"]["breaker_failures"]), (&json!(2), &json!(7)));
}

#[test]
fn each_reload_lists_the_keys_that_wait_for_a_restart() {
    let daemon = DaemonProcess::start(PEERS);
    fs::write(&daemon.file, config_text(PEERS).replace("127.0.0.1:0", "127.0.0.1:7")).unwrap();
    daemon.wait_for_config("the edit", |config| config["pending_restart"] != json!([]));
    let reload = daemon.command(&["reload", "--json"]);
    let answer: Value = serde_json::from_slice(&reload.stdout).unwrap();
    assert_eq!(
        (&answer["result"], &answer["pending_restart"][0]["key"]),
        (&json!("unchanged"), &json!("server.listen"))
    );
    let reload = String::from_utf8(daemon.command(&["reload"]).stdout).unwrap();
    assert!(reload.contains("127.0.0.1:7"), "{reload}");
}

#[test]
fn a_path_that_is_not_utf8_is_shown_with_replacement_characters() {
    let folder = tempfile::tempdir().unwrap();
    let not_utf8 = folder.path().join(OsStr::from_bytes(b"not_utf8\xff"));
    fs::create_dir(&not_utf8).unwrap();
    let file = not_utf8.join("config.toml");
    fs::write(&file, config_text(PEERS)).unwrap();
    let mut command = keyviz(&["run", "--config"]);
    command.arg(&file);
    let daemon = DaemonProcess::with_command(folder, &file, command);
    let path = file.to_string_lossy().into_owned();
    let config = daemon.wait_for_config("the watched path", |config| config["watch"]["paths"] == json!([path]));
    assert_eq!((&config["source"]["path"], &config["source"]["searched"]), (&json!(path), &json!([path])));
    let mut status = keyviz(&["status", "--config"]);
    let status = status.arg(&file).output().unwrap();
    assert!(String::from_utf8_lossy(&status.stdout).contains(&path), "{status:?}");
}

#[test]
fn a_pipe_is_refused_until_a_file_replaces_it() {
    let daemon = DaemonProcess::start(PEERS);
    let mkfifo = || {
        fs::remove_file(&daemon.file).unwrap();
        assert!(Command::new("mkfifo").arg(&daemon.file).status().unwrap().success());
    };
    mkfifo();
    let start = daemon.command(&["run"]);
    let err = String::from_utf8_lossy(&start.stderr).into_owned();
    assert_eq!((start.status.code(), start.status.signal()), (Some(2), None), "{err}");
    assert!(err.contains("is a pipe"), "{err}");
    daemon.wait_for_config("the refused edit", |config| config["last_attempt"]["ok"] == false);
    fs::remove_file(&daemon.file).unwrap();
    daemon.edit(&format!("{PEERS}fanout.timeout = '3s'"));
    assert_eq!(daemon.wait_for_fanout_timeout("3s")["last_attempt"]["trigger"], "watch");
}

#[test]
fn an_invalid_socket_path_prevents_the_start() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("config.toml");
    for (socket, code) in [("none/control.sock", 78), ("config.toml", 78)] {
        fs::write(&file, config_text(PEERS).replace("control.sock", socket)).unwrap();
        let started = keyviz(&["run", "--config", file.to_str().unwrap()]).output().unwrap();
        let err = String::from_utf8_lossy(&started.stderr);
        assert_eq!(started.status.code(), Some(code), "{socket}: {err}");
        assert!(err.contains("server.control_socket"), "{err}");
    }
}

/// The daemon keeps the problems of the last edit and sends them with each `status`. So it keeps only the first 100.
#[test]
fn only_the_first_100_problems_are_kept() {
    let daemon = DaemonProcess::start(PEERS);
    let many: String = (0..500).map(|i| format!("fanout.unknown_{i} = 1\n")).collect();
    daemon.edit(&format!("{PEERS}{many}"));
    let reload = daemon.command(&["reload", "--json"]);
    let answer: Value = serde_json::from_slice(&reload.stdout).unwrap();
    let errors = answer["errors"].as_array().unwrap();
    assert_eq!(errors.len(), 101);
    assert_eq!(errors[100]["message"], "and 400 more, which `keyviz-fanout check` prints");
    let check = daemon.command(&["check"]);
    assert_eq!(String::from_utf8(check.stdout).unwrap().lines().count(), 500);
}
