//! The control socket, from the start of the daemon to its end.

use std::{
    fs,
    os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
    process::Output,
    thread,
    time::Duration,
};

use async_std::task;
use keyviz_fanout::questions::MATRIX_PATH;
use serde_json::{Value, json};

use crate::{
    daemon::sample,
    running::{DaemonProcess, HEAD, config_text, get, keyviz},
    stub::{Action, Script, Stub, ok_json},
    support::eventually,
};

const PEERS: &str = "fanout.peers = ['127.0.0.1:1']\n";

fn socket_of(daemon: &DaemonProcess) -> PathBuf {
    daemon.file.with_file_name("control.sock")
}

/// What a command wrote to standard error.
fn err(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

/// A configuration file in a new folder, with this path of the control socket.
fn file_for(socket: &Path) -> (tempfile::TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("config.toml");
    fs::write(&file, config_text(PEERS).replace("'control.sock'", &format!("'{}'", socket.display()))).unwrap();
    (folder, file)
}

#[test]
fn only_the_daemons_user_and_group_have_access() {
    let daemon = DaemonProcess::start(PEERS);
    let socket = fs::metadata(socket_of(&daemon)).unwrap();
    let process = fs::metadata(format!("/proc/{}", daemon.child.id())).unwrap();
    assert!(socket.file_type().is_socket());
    assert_eq!(format!("{:o}", socket.permissions().mode() & 0o7777), "660");
    assert_eq!((socket.uid(), socket.gid()), (process.uid(), process.gid()));
}

#[test]
fn a_second_daemon_with_the_same_socket_does_not_start() {
    let first = DaemonProcess::start(PEERS);
    let before = fs::metadata(socket_of(&first)).unwrap().ino();
    let (_folder, file) = file_for(&socket_of(&first));
    let second = keyviz(&["run", "--config", file.to_str().unwrap()]).output().unwrap();
    assert_eq!(second.status.code(), Some(1));
    let message = format!(
        "keyviz-fanout: open the control socket {} (server.control_socket): in use: another daemon answers there; stop \
         that one, or choose another path\n",
        socket_of(&first).display()
    );
    assert_eq!(err(&second), message);
    assert_eq!(fs::metadata(socket_of(&first)).unwrap().ino(), before);
    assert_eq!(first.ask_socket("status")["pid"], first.child.id());
}

#[test]
fn the_socket_of_a_killed_daemon_is_replaced() {
    let mut killed = DaemonProcess::start(PEERS);
    killed.child.kill().unwrap();
    killed.child.wait().unwrap();
    assert!(socket_of(&killed).exists(), "the socket file is still there");
    let asked = killed.command(&["status"]);
    assert_eq!(asked.status.code(), Some(1));
    assert!(err(&asked).contains("nobody listens there; the daemon that made it has ended"), "{}", err(&asked));

    let (folder, file) = file_for(&socket_of(&killed));
    let next = DaemonProcess::with_file(folder, &file);
    assert_eq!(killed.ask_socket("status")["pid"], next.child.id());
}

#[test]
fn a_normal_exit_removes_the_socket() {
    for signal in ["-TERM", "-INT"] {
        let mut daemon = DaemonProcess::start(PEERS);
        assert!(socket_of(&daemon).exists());
        daemon.signal(signal);
        assert!(daemon.wait_for_exit().success());
        assert!(!socket_of(&daemon).exists(), "{signal}");
        let asked = daemon.command(&["status"]);
        assert!(err(&asked).contains("there is no such socket"), "{}", err(&asked));
    }
}

#[test]
fn commands_find_the_socket_in_a_file_with_other_mistakes() {
    let daemon = DaemonProcess::start(PEERS);
    for broken in ["fanout.timeuot = 3\n", "fanout.timeout = \n", "[merge\nstep = 'off'\n", "fanout.peers = ['a:1'\n"] {
        fs::write(&daemon.file, format!("{HEAD}{broken}")).unwrap();
        let reload = daemon.command(&["reload"]);
        assert_eq!(reload.status.code(), Some(1), "{broken}");
        assert!(err(&reload).ends_with("refused; generation 1 still runs\n"), "{}", err(&reload));
        let status = daemon.command(&["status", "--json"]);
        assert_eq!(status.status.code(), Some(1), "{broken}: {}", err(&status));
        let status: Value = serde_json::from_slice(&status.stdout).unwrap();
        assert_eq!((&status["pid"], &status["last_attempt"]["ok"]), (&json!(daemon.child.id()), &json!(false)));
    }
}

#[test]
fn a_daemon_that_shuts_down_still_answers_status_and_open_requests() {
    let slow: Script =
        [vec![Action::Pause(Duration::from_secs(8))], ok_json(keyviz_fanout::matrix::encode(&sample(1)))].concat();
    let node = Stub::with_script("n1", slow);
    let text = format!("fanout.peers = ['{}']\nfanout.timeout = '20s'\nserver.shutdown_grace = '20s'", node.name());
    let mut daemon = DaemonProcess::start(&text);
    let address = daemon.address;
    let in_flight = thread::spawn(move || get(address, MATRIX_PATH, ""));
    while node.requests(MATRIX_PATH).is_empty() {
        thread::sleep(Duration::from_millis(5));
    }
    daemon.signal("-TERM");
    // Before that, `status` would wait for the slow node.
    let drains = async || get(address, "/admin/readyz", "").filter(|answer| answer.status == 503).map(drop);
    task::block_on(eventually("the shutdown to begin", drains));
    let draining = daemon.ask_socket("status");
    assert_eq!((&draining["draining"], &draining["generation"]), (&true.into(), &1.into()));
    let status = daemon.command(&["status"]);
    assert_eq!(status.status.code(), Some(1), "{}", err(&status));
    let shown = String::from_utf8(status.stdout).unwrap();
    assert!(shown.contains("ending") || shown.contains("draining"), "{shown}");
    assert_eq!(in_flight.join().unwrap().expect("an answer").status, 200);
    assert!(daemon.wait_for_exit().success());
}
