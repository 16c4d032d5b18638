//! The daemon never shows secrets, not even if somebody writes them into the wrong place.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::Path,
    process::Output,
};

use keyviz_fanout::questions::{CLUSTER_PATH, MATRIX_PATH};

use super::fake_systemd::FakeSystemd;
use crate::{
    daemon::sample,
    fanout_redaction::assert_hidden,
    running::{DaemonProcess, get, keyviz},
    stub::{Script, Stub, ok_json, response, with_header},
    support::{TIMEOUT, side_by_side},
};

/// Secrets for the tests. No other text contains a part of them.
const CANARY: &str = "qz7vkx2mwp9ltr4s";
const OTHER: &str = "j5hnw8bgxc3yfd6k";

const BASE: &str = "server.listen = '127.0.0.1:0'\nserver.control_socket = 'control.sock'\nlog.level = 'trace'\n";
const PEERS: &str = "fanout.peers = ['127.0.0.1:1']\n";

/// A daemon that logs as much as possible and reports to systemd.
struct VerboseDaemon {
    daemon: DaemonProcess,
    systemd: FakeSystemd,
}

impl VerboseDaemon {
    fn start(text: &str, prepare: impl FnOnce(&Path)) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("config.toml");
        fs::write(&file, format!("{BASE}{text}")).unwrap();
        prepare(folder.path());
        let systemd = FakeSystemd::in_folder(folder.path());
        let mut command = keyviz(&["run", "--config", file.to_str().unwrap()]);
        systemd.attach(&mut command);
        Self { daemon: DaemonProcess::with_command(folder, &file, command), systemd }
    }

    /// The output and the exit codes of all commands, and the answers of all paths.
    fn everything(&self, headers: &str) -> Vec<(String, Option<i32>, String)> {
        let file = self.daemon.file.to_str().unwrap();
        let socket = self.daemon.file.with_file_name("control.sock");
        let socket = socket.to_str().unwrap();
        let commands = [
            vec!["check", file],
            vec!["check", file, "--json"],
            vec!["check", file, "--print"],
            vec!["reload", "--socket", socket],
            vec!["reload", "--socket", socket, "--json"],
            vec!["status", "--socket", socket],
            vec!["status", "--socket", socket, "--json"],
        ];
        let commands = commands.map(|arguments| {
            let output = keyviz(&arguments).output().unwrap();
            (arguments.join(" "), output.status.code(), both(&output))
        });
        let paths = ["/admin/api/v1/keyviz/config", MATRIX_PATH, CLUSTER_PATH, "/metrics", "/nowhere"];
        let answers = paths.map(|path| {
            let answer = get(self.daemon.address, path, headers).unwrap();
            (path.to_owned(), None, format!("{}\n{}", answer.head, answer.body))
        });
        commands.into_iter().chain(answers).collect()
    }

    fn assert_hides(&self, what: &str, headers: &str, secrets: &[&str]) {
        for (asked, _, shown) in self.everything(headers) {
            // This answer of the local node is passed on unchanged.
            if asked == CLUSTER_PATH && shown.starts_with("HTTP/1.1 200 ") {
                continue;
            }
            for secret in secrets {
                assert_hidden(&format!("{what}: {asked}"), &shown, secret);
            }
        }
        self.assert_nothing_leaked(secrets);
    }

    /// Checks the log and the messages to systemd.
    fn assert_nothing_leaked(&self, secrets: &[&str]) {
        let log = self.daemon.log();
        assert!(log.contains(" TRACE "), "the log level is trace:\n{log}");
        for secret in secrets {
            assert_hidden("the log", &log, secret);
            assert_hidden("systemd's status", &self.systemd.messages().concat(), secret);
        }
    }
}

fn both(output: &Output) -> String {
    let text = |bytes| String::from_utf8_lossy(bytes);
    format!("{}{}", text(&output.stdout), text(&output.stderr))
}

/// Configurations with a password in a wrong place. `SECRET` is replaced with the password.
const MISTAKES: &[&str] = &[
    "fanout.peers = ['http://user:SECRET@host']",
    "fanout.peers = ['http://user:SECRET@host:8080/path?query']",
    "fanout.peers = ['a:1', 'SECRET@host:8080', 'b:1']",
    "fanout.peers = ['user:SECRET@host:8080']",
    "fanout.peers = ['user:SECRET']",
    "fanout.peers = ['user:SECRET:8080']",
    "fanout.peers = ['user:SECRET/path@host']",
    "fanout.peers = ['user:SECRET/path']",
    "fanout.peers = ['user:SECRET host']",
    "fanout.peers = ['user:SECRET://host']",
    "fanout.peers = [':SECRET']",
    "fanout.peers = ['http//user:SECRET@host:80']",
    "fanout.peers = ['http://user:SECRET%40host:80']",
    "fanout.peers = ['http://user:SECRET@[::1']",
    "fanout.peers = ['http://user:\\u0000SECRET@host']",
    "fanout.peers = [\"http://user:\\u0000SECRET\"]",
    "fanout.peers = 'http://user:SECRET@host'",
    "fanout.peers = 'SECRET@host:8080, SECRET@host:8081'",
    "fanout.peers = [['http://user:SECRET@host']]",
    "fanout.peers = [{ url = 'http://user:SECRET@host' }]",
    "fanout.peers = { 'http://user:SECRET@host' = 1 }",
    "fanout = 'http://user:SECRET@host'",
    "fanout = ['http://user:SECRET@host']",
    "fanout.peers = ['http://user:SECRET@host",
    "fanout.peers = [http://user:SECRET@host]",
    "fanout.peers = [\n  http://user:SECRET@host,\n  SECRET@host:8080\n]",
    "fanout.peers =\n  SECRET@host:8080",
    "fanout.peers = ['a:1']\nhttp://user:SECRET@host",
    "fanout.peers = ['a:1'] SECRET@host",
    "fanout.peers = ['a:1']SECRET@host",
    "fanout.peers = ['http://user:it's SECRET@host']",
    "fanout.peers = ['a:1']\nfanout.peer = ['http://user:SECRET@host']",
    "fanout.peers = ['a:1']\nfanout.password = 'SECRET'",
    "fanout.peers = ['a:1']\nfanout.'http://user:SECRET@host' = 1",
    "fanout.peers = ['a:1']\n'http://user:SECRET@host' = 1",
    "fanout.peers = ['a:1']\n[fanout.'SECRET@host']\ntimeout = '2s'",
    "fanout.peers = ['a:1']\n['SECRET@host:8080']\ntimeout = '2s'",
    "fanout.peers = ['a:1']\n[SECRET@host]",
    "fanout.peers = ['http://user:SECRET@host']\nfanout.peers = ['http://user:SECRET@other']",
    "fanout.peers = ['a:1']\nfanout.'SECRET@host' = 1\nfanout.'SECRET@host' = 2",
    "fanout.peers = ['a:1']\nfanout.timeout = 3 # http://user:SECRET@host",
    "fanout.peers = ['a:1']\nfanout.timeout = # http://user:SECRET@host",
    "fanout.peers = ['a:1'\n# http://user:SECRET@host\nfanout.timeout = '2s'",
    "fanout.peers = ['a:1']\nfanout.timeout = 'http://user:SECRET@host'",
    "fanout.peers = ['a:1']\nmerge.step = 'http://user:SECRET@host'",
    "fanout.peers = ['a:1']\nserver.allowed_hosts = ['http://user:SECRET@host']",
    "local.source = 'http'\nlocal.url = 'http://user:SECRET@host'",
    "local.source = 'http'\nlocal.url = 'SECRET@host'",
    "local.source = 'http'\nlocal.url = 'http://user:SECRET'",
    "local.source = 'http'\nlocal.url = 'user:SECRET'",
    "local.source = 'http'\nlocal.url = ['http://user:SECRET@host']",
    "local.source = 'http'\nlocal.url = http://user:SECRET@host",
    "local.source = 'http'\nlocal.url = \"http://user:\\xSECRET@host\"",
    "local.source = 'http://user:SECRET@host'",
    "SECRET",
    "SECRET@host",
];

#[test]
fn a_password_in_a_wrong_place_is_refused_and_never_shown() {
    side_by_side(MISTAKES.chunks(MISTAKES.len().div_ceil(4)), assert_refused_and_hidden);
}

fn assert_refused_and_hidden(mistakes: &[&str]) {
    let verbose = VerboseDaemon::start(&format!("{PEERS}auth.mode = 'none'"), |_| ());
    for mistake in mistakes {
        let text = mistake.replace("SECRET", CANARY);
        fs::write(&verbose.daemon.file, format!("{BASE}auth.mode = 'none'\n{text}\n")).unwrap();
        for (asked, code, shown) in verbose.everything("") {
            assert_hidden(&format!("{mistake}: {asked}"), &shown, CANARY);
            let refuses = asked.starts_with("check") || asked.starts_with("reload");
            assert!(!refuses || code == Some(1), "{mistake}: {asked}: {shown}");
        }
        let start = keyviz(&["run", "--config", verbose.daemon.file.to_str().unwrap()]).output().unwrap();
        assert_eq!(start.status.code(), Some(78), "{mistake}");
        assert_hidden(&format!("{mistake}: run"), &both(&start), CANARY);
    }
    verbose.assert_nothing_leaked(&[CANARY]);
    assert!(verbose.systemd.messages().concat().contains("REFUSED"), "systemd got a message about the refused edits");
}

#[test]
fn old_new_and_invalid_tokens_are_never_shown() {
    let text = format!("{PEERS}auth.mode = 'none'\nserver.metrics_token_file = 'token'");
    let verbose = VerboseDaemon::start(&text, |folder| fs::write(folder.join("token"), CANARY).unwrap());
    let token = verbose.daemon.file.with_file_name("token");
    let bearers = [CANARY, OTHER].map(|bearer| format!("Authorization: Bearer {bearer}\r\n"));
    verbose.assert_hides("the first token", &bearers[0], &[CANARY, OTHER]);
    fs::write(&token, format!("{OTHER}\n")).unwrap();
    verbose.assert_hides("the second token", &bearers[0], &[CANARY, OTHER]);
    assert_eq!(verbose.daemon.config()["generation"], 2, "the new token is in use");

    for contents in [
        format!("{CANARY} {OTHER}"),
        format!("{CANARY}\n{OTHER}\n"),
        format!("{CANARY}\0"),
        CANARY.repeat(1000),
        CANARY.repeat(1 << 17),
    ] {
        fs::write(&token, contents).unwrap();
        assert_eq!(verbose.daemon.ask_socket("reload")["result"], "rejected");
        verbose.assert_hides("an invalid token", &bearers[1], &[CANARY, OTHER]);
    }
    fs::write(&token, [CANARY.as_bytes(), b"\xff"].concat()).unwrap();
    verbose.assert_hides("a token that is not UTF-8", &bearers[1], &[CANARY, OTHER]);
}

/// Answers of nodes that repeat the session.
fn echoes() -> [Script; 6] {
    let node = format!(r#"{{"node_id":"{CANARY}","error":"{CANARY}","message":"{OTHER}"}}"#);
    [
        response("500 Internal Server Error", format!("admin_session={CANARY}; admin_csrf={OTHER}")),
        response("401 Unauthorized", &node),
        with_header("200 OK", &format!("Content-Encoding: {CANARY}"), "{}"),
        with_header("302 Found", &format!("Location: http://{OTHER}@127.0.0.1:1/{CANARY}"), ""),
        ok_json(&node),
        ok_json(format!(
            r#"{{"column_unix_ms":[1],"rows":[{{"bucket_id":"{CANARY}","values":[]}}],"series":"writes"}}"#
        )),
    ]
}

#[test]
fn a_session_is_never_shown_even_if_nodes_repeat_it() {
    let (local, peer) = (Stub::node("n1", &sample(1)), Stub::node("n2", &sample(2)));
    let local_too = format!("local.source = 'http'\nlocal.url = 'http://{}'", local.name());
    let verbose = VerboseDaemon::start(&format!("{local_too}\nfanout.peers = ['{}']", peer.name()), |_| ());
    let cookie = format!("Cookie: admin_session={CANARY}; admin_csrf={OTHER}; other={OTHER}\r\n");
    verbose.assert_hides("healthy nodes", &cookie, &[CANARY, OTHER]);
    assert!(!peer.requests(MATRIX_PATH).is_empty(), "the session reaches the peer");
    for node in [&peer, &local] {
        for script in echoes() {
            node.answer(MATRIX_PATH, script.clone());
            node.answer(CLUSTER_PATH, script);
            verbose.assert_hides("a node that repeats the session", &cookie, &[CANARY, OTHER]);
        }
    }
}

#[test]
fn secrets_in_invalid_requests_are_not_logged() {
    let verbose = VerboseDaemon::start(PEERS, |_| ());
    let last = |head: &str| format!("{head}\r\nConnection: close\r\n\r\n");
    let long = last(&format!("GET / HTTP/1.1\r\nHost: localhost\r\nCookie: admin_session={}", CANARY.repeat(1 << 14)));
    for request in [
        format!("GET / HTTP/1.1\r\nHost: localhost\r\nCookie: admin_session={CANARY}\u{1}\r\n\r\n"),
        format!("GET / HTTP/1.1\r\nHost: localhost\r\nCookie admin_session={CANARY}\r\n\r\n"),
        last(&format!("GET / HTTP/1.1\r\nHost: user:{CANARY}@localhost")),
        last(&format!("GET http://user:{CANARY}@localhost/metrics HTTP/1.1\r\nHost: localhost")),
        last(&format!("GET http://user:{CANARY}@localhost:65536/metrics HTTP/1.1\r\nHost: localhost")),
        last(&format!("GET {MATRIX_PATH} HTTP/1.1\r\nHost: elsewhere\r\nCookie: admin_session={CANARY}")),
        last(&format!("POST {MATRIX_PATH} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {CANARY}")),
        last(&format!("GET /metrics HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic {CANARY}")),
        format!("{CANARY}\r\n\r\n"),
        long,
    ] {
        let mut client = TcpStream::connect(verbose.daemon.address).unwrap();
        client.set_read_timeout(Some(TIMEOUT)).unwrap();
        // The server can close the connection before it has read everything.
        let _ = client.write_all(request.as_bytes());
        let mut answer = Vec::new();
        let _ = client.read_to_end(&mut answer);
        let (asked, answer) = (&request[..60.min(request.len())], String::from_utf8_lossy(&answer));
        // If much of the request is unread, the connection can be reset before the answer arrives.
        assert!(answer.starts_with("HTTP/1.1 ") || request.len() > CANARY.len() << 14, "{asked}: {answer}");
        assert_hidden(asked, &answer, CANARY);
    }
    verbose.assert_nothing_leaked(&[CANARY]);
}
