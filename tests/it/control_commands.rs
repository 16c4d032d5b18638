//! The commands `reload` and `status`, with a stub of the daemon's control socket.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    os::unix::{fs::MetadataExt, net::UnixListener},
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    thread,
};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::left_out;

/// The control socket of an installed package. If it exists, tests without a daemon are left out.
const PACKAGE_SOCKET: &str = "/run/keyviz-fanout/control.sock";

struct CommandOutput {
    code: Option<i32>,
    out: String,
    err: String,
}

fn run(arguments: &[&str]) -> CommandOutput {
    let mut command = Command::new(env!("CARGO_BIN_EXE_keyviz-fanout"));
    command.args(arguments).env_clear().env("HOME", "/nonexistent").stdin(Stdio::null());
    let Output { status, stdout, stderr } = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    CommandOutput { code: status.code(), out: text(stdout), err: text(stderr) }
}

/// A control socket that answers once with `answer`. The thread returns the command that it received.
fn daemon(answer: &Value) -> (TempDir, PathBuf, thread::JoinHandle<Value>) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("control.sock");
    let listener = UnixListener::bind(&path).unwrap();
    let answer = answer.to_string();
    let asked = thread::spawn(move || {
        let (mut client, _) = listener.accept().unwrap();
        let mut line = String::new();
        BufReader::new(&client).read_line(&mut line).unwrap();
        client.write_all(answer.as_bytes()).unwrap();
        serde_json::from_str(&line).unwrap()
    });
    (folder, path, asked)
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn result_of_reload(result: &str) -> Value {
    json!({
        "result": result, "generation": 4, "path": "/etc/x.toml", "changes": ["fanout.timeout \"2s\" → \"3s\""],
        "pending_restart": [], "errors": [{"line": 7, "column": 11, "key": "fanout.timeout", "message": "too short"}],
    })
}

fn status() -> Value {
    json!({
        "version": "0.1.0", "pid": 4711, "instance": "6a1f", "started_at": "2026-11-23T09:00:00Z", "uptime_s": 90,
        "listen": "127.0.0.1:8090", "draining": false, "unlisted": [], "membership": [], "generation": 1, "source": null,
        "loaded_at": "2026-11-23T09:00:00Z", "watch": null, "pending_restart": [], "peers": [],
        "last_attempt": {"at": "2026-11-23T09:00:00Z", "trigger": "start", "ok": true, "errors": []},
        "counts": {"applied": 1, "rejected": 0, "unchanged": 0},
    })
}

#[test]
fn reload_exits_with_1_if_the_edit_is_refused() {
    for (result, code, message) in [
        ("applied", 0, "applied, generation 4\n  fanout.timeout \"2s\" → \"3s\"\n"),
        ("unchanged", 0, "unchanged: /etc/x.toml is already in use, generation 4\n"),
        ("rejected", 1, "/etc/x.toml:7:11: fanout.timeout: too short\nrefused; generation 4 still runs\n"),
    ] {
        let (_folder, path, asked) = daemon(&result_of_reload(result));
        let output = run(&["reload", "--socket", text(&path)]);
        let (message, silent) =
            if code == 0 { ((&output.out, message), &output.err) } else { ((&output.err, message), &output.out) };
        assert_eq!(output.code, Some(code), "{result}: {}", output.err);
        assert_eq!((message.0.as_str(), silent.as_str()), (message.1, ""), "{result}");
        assert_eq!(asked.join().unwrap(), json!({"command": "reload"}));
    }
}

#[test]
fn in_the_journal_each_line_of_an_error_has_the_priority_error() {
    let journal = tempfile::NamedTempFile::new().unwrap();
    let journal_of = |arguments: &[&str], is_inherited: bool| {
        journal.as_file().set_len(0).unwrap();
        let file = journal.as_file().metadata().unwrap();
        let number = if is_inherited { file.ino() + 1 } else { file.ino() };
        let mut command = Command::new(env!("CARGO_BIN_EXE_keyviz-fanout"));
        command.args(arguments).env_clear().env("JOURNAL_STREAM", format!("{}:{number}", file.dev()));
        let written = fs::File::options().append(true).open(journal.path()).unwrap();
        assert!(!command.stdin(Stdio::null()).stderr(written).status().unwrap().success());
        fs::read_to_string(journal.path()).unwrap()
    };
    let (_folder, path, _asked) = daemon(&result_of_reload("rejected"));
    let refused = journal_of(&["reload", "--socket", text(&path)], false);
    assert_eq!(refused, "<3>/etc/x.toml:7:11: fanout.timeout: too short\n<3>refused; generation 4 still runs\n");

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("config.toml");
    fs::write(&file, "fanout.peers = 7\n").unwrap();
    let run = ["run", "--config", text(&file)];
    let bad = journal_of(&run, false);
    assert!(bad.starts_with(&format!("<3>{} is not valid\n<3>{}:1:16: ", text(&file), text(&file))), "{bad}");
    let elsewhere = journal_of(&run, true);
    assert!(elsewhere.starts_with(&format!("keyviz-fanout: {} is not valid\n{}:1:16: ", text(&file), text(&file))));
}

#[test]
fn json_prints_the_answer_unchanged_with_the_same_exit_code() {
    for (command, answer, code) in [
        ("reload", result_of_reload("rejected"), 1),
        ("reload", result_of_reload("applied"), 0),
        ("status", status(), 0),
    ] {
        let (_folder, path, _asked) = daemon(&answer);
        let output = run(&[command, "--json", "--socket", text(&path)]);
        assert_eq!(output.code, Some(code), "{}", output.err);
        assert_eq!(serde_json::from_str::<Value>(&output.out).unwrap(), answer);
    }
}

#[test]
fn status_exits_with_1_after_a_refused_edit() {
    let mut refused = status();
    refused["last_attempt"]["ok"] = json!(false);
    for arguments in [&["status"][..], &["status", "--json"]] {
        let (_folder, path, _asked) = daemon(&refused);
        let output = run(&[arguments, &["--socket", text(&path)]].concat());
        assert_eq!((output.code, output.err.as_str()), (Some(1), ""), "{}", output.out);
    }
}

#[test]
fn status_prints_the_answer_of_the_daemon() {
    let (_folder, path, asked) = daemon(&status());
    let output = run(&["status", "--socket", text(&path)]);
    assert_eq!(output.code, Some(0), "{}", output.err);
    assert!(output.out.starts_with("all well: generation 1 runs"), "{}", output.out);
    assert!(
        output.out.contains("keyviz-fanout 0.1.0, up 1m 30s, pid 4711, listening on 127.0.0.1:8090"),
        "{}",
        output.out
    );
    assert_eq!(asked.join().unwrap(), json!({"command": "status"}));
}

/// After an upgrade, the old daemon runs until it is restarted. Its answer lacks the fields that were added since.
#[test]
fn status_reads_the_answer_of_an_earlier_daemon() {
    let mut old = status();
    for field in ["unlisted", "membership"] {
        old.as_object_mut().unwrap().remove(field);
    }
    let peer = |entry: &str, last_error: Value| {
        json!({
            "entry": entry, "url": format!("http://{entry}"), "role": "peer", "why": "", "addresses": [],
            "breaker": "closed", "consecutive_failures": 0, "last_success": "2026-11-23T09:01:00Z",
            "last_error": last_error,
        })
    };
    let error = |at: &str| json!({ "at": at, "reason": "refused", "message": "Connection refused" });
    old["peers"] = json!([peer("a:1", Value::Null), peer("b:1", error("2026-11-23T09:00:30Z"))]);
    let (_folder, path, _asked) = daemon(&old);
    let output = run(&["status", "--socket", text(&path)]);
    assert!(output.out.starts_with("all well: generation 1 runs, 2 of 2 peers ok"), "{}{}", output.out, output.err);

    old["peers"][1] = peer("b:1", error("2026-11-23T09:02:00Z"));
    let (_folder, path, _asked) = daemon(&old);
    let output = run(&["status", "--socket", text(&path)]);
    assert!(output.out.starts_with("ATTENTION: 1 of 2 peers not ok"), "{}{}", output.out, output.err);
}

#[test]
fn the_socket_is_found_in_a_file_with_other_mistakes() {
    let (folder, path, asked) = daemon(&result_of_reload("rejected"));
    let file = folder.path().join("config.toml");
    fs::write(&file, format!("[server]\ncontrol_socket = '{}'\n[fanout]\ntimeuot = 3\npeers = ['a'\n", text(&path)))
        .unwrap();
    let output = run(&["reload", "--config", text(&file)]);
    assert_eq!(output.code, Some(1), "{}", output.err);
    assert!(output.err.ends_with("refused; generation 4 still runs\n"), "{}", output.err);
    asked.join().unwrap();
}

#[test]
fn without_a_running_daemon_the_exit_code_is_1() {
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("none.sock");
    let file = folder.path().join("config.toml");
    fs::write(&file, format!("server.control_socket = '{}'\n", text(&socket))).unwrap();
    for command in ["reload", "status"] {
        let flagged = run(&[command, "--socket", text(&socket)]);
        assert_eq!(flagged.code, Some(1));
        assert!(flagged.err.contains(&format!("ask the daemon at {}: ", text(&socket))), "{}", flagged.err);
        assert!(!flagged.err.contains("restart"), "{}", flagged.err);

        let from_file = run(&[command, "--config", text(&file)]);
        assert_eq!((from_file.code, from_file.out.as_str()), (Some(1), ""));
        for part in [text(&socket), text(&file), "does not run", "takes a restart"] {
            assert!(from_file.err.contains(part), "{part}: {}", from_file.err);
        }
    }
}

#[test]
fn without_a_control_socket_the_exit_code_is_2() {
    if Path::new(PACKAGE_SOCKET).exists() {
        return left_out("the daemon of the package runs on this host");
    }
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("config.toml");
    fs::write(&file, "fanout.peers = ['a:1']\n").unwrap();
    for command in ["reload", "status"] {
        let output = run(&[command, "--config", text(&file)]);
        assert_eq!(output.code, Some(2));
        for part in ["--socket", "server.control_socket", text(&file)] {
            assert!(output.err.contains(part), "{part}: {}", output.err);
        }
        assert_eq!(run(&[command, "--config", "/nonexistent/x.toml"]).code, Some(2));
    }
}

#[test]
fn an_unexpected_answer_is_an_error() {
    for (command, answer) in
        [("reload", status()), ("status", result_of_reload("applied")), ("status", json!({"error": "no"}))]
    {
        let (_folder, path, _asked) = daemon(&answer);
        let output = run(&[command, "--socket", text(&path)]);
        assert_eq!((output.code, output.out.as_str()), (Some(1), ""));
        assert!(output.err.starts_with("keyviz-fanout: "), "{}", output.err);
    }
}
