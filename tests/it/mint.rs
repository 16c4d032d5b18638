//! `auth.mode = "mint"`: the daemon checks the clients' sessions itself, and makes its own sessions for the nodes.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use jiff::Timestamp;
use keyviz_fanout::{
    api::{Candidate, Service},
    config::open,
    questions::MATRIX_PATH,
    session::{Keys, Role, SigningKey},
};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    daemon::{Answer, Daemon, get, sample},
    network::{A, B, Network, NodeAnswer},
    running::{self, DaemonProcess, keyviz},
    stub::Stub,
};

/// The text of a key file. The key has 64 bytes, all with the value `fill`.
fn key_text(fill: u8) -> String {
    BASE64_STANDARD.encode([fill; 64])
}

pub(crate) fn keys(fill: u8) -> Keys {
    Keys::new(SigningKey::parse(key_text(fill).as_bytes()).unwrap(), None)
}

/// A session that is valid now, signed with the key of this `fill`.
pub(crate) fn session(fill: u8) -> String {
    keys(fill).mint(Timestamp::now().as_second(), Role::ReadOnly).0
}

pub(crate) fn write_key(path: &Path, fill: u8) {
    fs::write(path, key_text(fill) + "\n").unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}

/// A folder with the key files `key` (fill 1) and `previous` (fill 2), and a configuration file with the text `head`.
fn folder(head: &str) -> (TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    write_key(&folder.path().join("key"), 1);
    write_key(&folder.path().join("previous"), 2);
    let file = folder.path().join("config.toml");
    fs::write(&file, head).unwrap();
    (folder, file)
}

pub(crate) const MINT: &str =
    "auth.mode = 'mint'\nauth.signing_key_file = 'key'\nauth.previous_key_file = 'previous'\n";

/// A daemon with in-memory nodes at A and B, and with these lines in its configuration.
pub(crate) fn daemon(network: &Network, lines: &str) -> Daemon {
    let (_folder, file) = folder(&format!("{lines}fanout.peers = ['{A}', '{B}']\n"));
    let opened = open(Some(&file), &|_| None).unwrap();
    let client = surf::Client::with_http_client(network.clone());
    Daemon { service: Service::builder(Candidate::build(opened).unwrap()).client(client).build() }
}

pub(crate) fn ask(daemon: &Daemon, path: &str, session: &str) -> Answer {
    daemon.send(get(path, &[("Cookie", &format!("admin_session={session}; admin_csrf=csrf-of-the-caller"))]))
}

/// Checks that the nodes got only sessions that the daemon made.
fn assert_own_sessions(network: &Network) {
    let calls = network.all_calls();
    assert!(!calls.is_empty());
    for (_, call) in calls {
        let cookie = call.cookie.expect("a session");
        let shown = cookie.strip_prefix("admin_session=").expect("no other cookie");
        assert_eq!(keys(1).verify(shown, Timestamp::now().as_second()), Ok(Role::ReadOnly), "{cookie}");
        let claims = base64::prelude::BASE64_URL_SAFE_NO_PAD.decode(shown.split('.').nth(1).unwrap()).unwrap();
        let claims: Value = serde_json::from_slice(&claims).unwrap();
        assert_eq!((&claims["role"], &claims["sub"]), (&json!("read_only"), &json!("keyviz-fanout")));
        assert!(claims["exp"].as_i64().unwrap() - claims["iat"].as_i64().unwrap() == 60);
    }
}

#[test]
fn applying_the_running_configuration_again_keeps_the_keys() {
    let network = Network::of(&[A, B]);
    let (_folder, file) = folder(&format!("{MINT}fanout.peers = ['{A}', '{B}']\n"));
    let candidate = Candidate::build(open(Some(&file), &|_| None).unwrap()).unwrap();
    let client = surf::Client::with_http_client(network);
    let daemon = Daemon { service: Service::builder(candidate).client(client).build() };
    let running = (*daemon.service.snapshot().config).clone();
    assert_eq!(daemon.service.apply(running).unwrap().generation, 2);
    ask(&daemon, MATRIX_PATH, &session(1)).assert_responded(2, 2);
    assert_eq!(ask(&daemon, MATRIX_PATH, &session(3)).status, 401);
}

#[test]
fn a_valid_session_may_read_and_nodes_get_another_session() {
    let network = Network::of(&[A, B]);
    let daemon = daemon(&network, MINT);
    for caller in [session(1), session(2)] {
        let answer = ask(&daemon, MATRIX_PATH, &caller);
        answer.assert_merge_of(&[&sample(1), &sample(2)]);
        assert_eq!(ask(&daemon, "/admin/api/v1/keyviz/config", &caller).status, 200);
        assert!(network.all_calls().iter().all(|(_, call)| !call.cookie.as_ref().unwrap().contains(&caller)));
    }
    assert_own_sessions(&network);
}

#[test]
fn all_invalid_sessions_get_the_same_answer_without_calls_to_nodes() {
    let network = Network::of(&[A, B]);
    let daemon = daemon(&network, MINT);
    let now = Timestamp::now().as_second();
    let (late, early, good) =
        (keys(1).mint(now - 61, Role::ReadOnly).0, keys(1).mint(now + 40, Role::ReadOnly).0, session(1));
    let without_signature = good.rsplit_once('.').unwrap().0.to_owned();
    let none = daemon.send(get(MATRIX_PATH, &[]));
    assert_eq!((none.status, none.code()), (401, "unauthenticated".into()));
    for bad in [late, early, session(3), without_signature, good[1..].to_owned(), format!("{good}x"), "x".into()] {
        for path in [MATRIX_PATH, "/admin/api/v1/cluster", "/admin/api/v1/keyviz/config"] {
            let answer = ask(&daemon, path, &bad);
            assert_eq!((answer.status, answer.text()), (401, none.text()), "{path}: {bad}");
        }
    }
    assert_eq!(network.all_calls(), []);
}

/// The nodes reject the session that the daemon made, not the client's.
#[test]
fn if_nodes_reject_the_daemons_session_the_error_names_the_key() {
    let network = Network::of(&[A, B]);
    network.set_answer(B, MATRIX_PATH, NodeAnswer::error(401, "unauthenticated"));
    let daemon = daemon(&network, MINT);
    let answer = ask(&daemon, MATRIX_PATH, &session(1));
    let (reason, error) = answer.failure(B);
    assert_eq!((answer.status, reason.as_str()), (200, "auth"));
    assert!(error.contains("auth.signing_key_file"), "{error}");
}

#[test]
fn with_mode_none_and_a_key_nodes_still_get_a_session() {
    let network = Network::of(&[A, B]);
    let daemon = daemon(&network, "auth.mode = 'none'\nauth.signing_key_file = 'key'\n");
    let answer = daemon.send(get(MATRIX_PATH, &[("Cookie", "admin_session=of-the-caller")]));
    answer.assert_merge_of(&[&sample(1), &sample(2)]);
    assert_own_sessions(&network);
}

#[test]
fn an_invalid_key_file_or_one_that_others_may_read_is_refused() {
    let (folder, file) = folder(&format!("{MINT}fanout.peers = ['a:1']\n"));
    let check = || {
        let check = keyviz(&["check", file.to_str().unwrap()]).output().unwrap();
        (check.status.code(), String::from_utf8(check.stdout).unwrap())
    };
    assert_eq!(check().0, Some(0));
    let key = folder.path().join("key");
    for (mode, valid) in [(0o644, false), (0o660, false), (0o750, false), (0o640, true), (0o400, true)] {
        fs::set_permissions(&key, fs::Permissions::from_mode(mode)).unwrap();
        let (code, message) = check();
        assert_eq!(code, Some(i32::from(!valid)), "{message}");
        let remedy = format!("run `chmod 0640 {}`", key.display());
        assert!(valid || message.contains(":2:25: auth.signing_key_file: ") && message.contains(&remedy), "{message}");
    }
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
    for (text, message) in [("AAAA", "has 3 bytes, not 64"), ("no key", "as base64")] {
        fs::write(&key, text).unwrap();
        let (code, out) = check();
        assert!(code == Some(1) && out.contains(message), "{out}");
    }
}

#[test]
fn new_keys_take_effect_without_a_restart_and_commands_use_them() {
    let node = Stub::node("n1", &sample(1));
    let head = format!("{MINT}{}fanout.peers = ['{}']\n", running::HEAD, node.name());
    let (folder, file) = folder(&head);
    let key = folder.path().join("key");
    let daemon = DaemonProcess::with_file(folder, &file);
    let status = |fill: u8| {
        let cookie = format!("Cookie: admin_session={}\r\n", session(fill));
        running::get(daemon.address, MATRIX_PATH, &cookie).unwrap().status
    };
    assert_eq!([1, 2, 3].map(status), [200, 200, 401]);
    write_key(&key, 3);
    assert!(daemon.command(&["reload"]).status.success());
    assert_eq!([1, 2, 3].map(status), [401, 200, 200]);

    fs::set_permissions(&key, fs::Permissions::from_mode(0o644)).unwrap();
    assert_eq!(daemon.command(&["reload"]).status.code(), Some(1));
    assert_eq!(status(3), 200, "the old keys stay in use");
    fs::set_permissions(&key, fs::Permissions::from_mode(0o640)).unwrap();

    let url = format!("http://{}", daemon.address);
    let query = daemon.command(&["query", "--format", "json", "--url", &url]);
    let answer: Value = serde_json::from_slice(&query.stdout).unwrap();
    assert_eq!(answer["fanout"]["responded"], 1, "{}", String::from_utf8_lossy(&query.stderr));
    let peers = daemon.command(&["peers"]);
    assert!(peers.status.success(), "{}", String::from_utf8_lossy(&peers.stderr));
    let shown: Vec<_> =
        node.requests(MATRIX_PATH).iter().map(|request| request.header("Cookie").unwrap().to_owned()).collect();
    let now = Timestamp::now().as_second();
    let good = |cookie: &&String| keys(3).verify(&cookie["admin_session=".len()..], now).is_ok();
    assert!(shown.iter().filter(good).count() >= 3, "{}", shown.len());
}
