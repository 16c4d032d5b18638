//! Notes: who may read and write them, and where they go.

use std::fs;

use async_std::task;
use jiff::Timestamp;
use keyviz_fanout::session::Role;
use serde_json::{Value, json};
use surf::http::Method;

use crate::{
    daemon::{Answer, Daemon, config, get},
    incident::{json_at, open},
    mint::{self, MINT},
    network::{A, B, Network},
    openapi::assert_described,
    running::{DaemonProcess, keyviz},
};

const PATH: &str = "/admin/api/v1/keyviz/notes";

/// A request with a session of this role. The answer must be as documented.
fn ask(
    daemon: &Daemon,
    role: Option<Role>,
    (method, query): (Method, &str),
    headers: &[(&str, &str)],
    body: &str,
) -> Answer {
    let mut request = get(&format!("{PATH}{query}"), headers);
    request.set_method(method);
    request.set_body(body);
    request.insert_header("Content-Type", "application/json");
    if let Some(role) = role {
        let session = mint::keys(1).mint(Timestamp::now().as_second(), role).0;
        request.insert_header("Cookie", format!("admin_session={session}"));
    }
    let answer = daemon.send(request);
    assert_described(PATH, &answer);
    answer
}

fn texts(answer: &Value) -> Vec<&str> {
    answer["notes"].as_array().unwrap().iter().map(|note| note["text"].as_str().unwrap()).collect()
}

#[test]
fn who_may_read_sees_notes_and_the_role_full_writes_them() {
    let folder = tempfile::tempdir().unwrap();
    let history = format!("{MINT}history.dir = '{}'\n", folder.path().display());
    let daemon = mint::daemon(&Network::of(&[A, B]), &history);
    task::block_on(daemon.service.open_history());
    let (reader, writer) = (Some(Role::ReadOnly), Some(Role::Full));
    let add = |role, body: &str| ask(&daemon, role, (Method::Post, ""), &[], body);
    assert_eq!(add(None, r#"{"text":"a"}"#).status, 401);
    assert_eq!(add(reader, r#"{"text":"a"}"#).status, 403);
    let now = Timestamp::now().as_millisecond();
    let first = add(writer, &json!({ "text": " moved group 1\nto n2 ", "unix_ms": now - 60_000 }).to_string());
    assert_eq!((first.status, &first.json()["text"]), (201, &"moved group 1 to n2".into()));
    assert_eq!(add(writer, r#"{"text":"Deployed 4.2"}"#).status, 201);

    let list = |query: &str| ask(&daemon, reader, (Method::Get, query), &[], "").json();
    assert_eq!(texts(&list("")), ["moved group 1 to n2", "Deployed 4.2"]);
    assert_eq!(texts(&list(&format!("?from_unix_ms={}", now - 1000))), ["Deployed 4.2"]);
    assert_eq!(texts(&list(&format!("?to_unix_ms={}", now - 1000))), ["moved group 1 to n2"]);
    assert_eq!(ask(&daemon, None, (Method::Get, ""), &[], "").status, 401);
    let may_write = |role| ask(&daemon, role, (Method::Get, ""), &[], "").json()["may_write"].clone();
    assert_eq!([may_write(reader), may_write(writer)], [false, true]);

    let id = format!("?id={}", first.json()["id"]);
    let delete = |role, query: &str, headers: &[_]| ask(&daemon, role, (Method::Delete, query), headers, "").status;
    assert_eq!(delete(reader, &id, &[]), 403);
    assert_eq!(delete(writer, &id, &[("Origin", "https://other.example")]), 403);
    assert_eq!([delete(writer, &id, &[]), delete(writer, &id, &[]), delete(writer, "", &[])], [204, 404, 400]);
    assert_eq!(texts(&list("")), ["Deployed 4.2"]);
}

#[test]
fn a_wrong_note_is_refused_with_the_reason() {
    let folder = tempfile::tempdir().unwrap();
    let history = format!("auth.mode = 'none'\nhistory.dir = '{}'\n", folder.path().display());
    let daemon = Daemon::with_client(Network::of(&[A]), &config(None, &[A], &history));
    let add = |body: &str| ask(&daemon, None, (Method::Post, ""), &[], body);
    assert_eq!((add(r#"{"text":"a"}"#).status, ask(&daemon, None, (Method::Get, ""), &[], "").status), (404, 404));
    task::block_on(daemon.service.open_history());
    for (body, reason) in [
        ("Deployed 4.2", "the body must be like {\"text\": \"Deployed 4.2\"}"),
        (r#"{"text":" "}"#, "text: a note can't be empty"),
        (r#"{"text":"a","unix_ms":1797495086}"#, "unix_ms: 1797495086 is in the future, or older than history.keep"),
    ] {
        let answer = add(body);
        assert_eq!(answer.status, 400);
        assert!(answer.json()["message"].as_str().unwrap().starts_with(reason), "{}", answer.text());
    }
    assert_eq!(add(&format!(r#"{{"text":"{}"}}"#, "a".repeat(5000))).status, 413);
    assert_eq!(ask(&daemon, None, (Method::Put, ""), &[], "").status, 405);
}

/// A file of a released version gets notes. `open` shows them without a cluster.
#[test]
fn notes_are_written_in_the_terminal_and_saved_with_an_incident() {
    let folder = tempfile::tempdir().unwrap();
    fs::copy("tests/fixtures/released/42c856e/history.db", folder.path().join("history.db")).unwrap();
    let history = format!("history.dir = '{}'\nhistory.keep = '10years'\n", folder.path().display());
    let daemon = DaemonProcess::start(&format!("fanout.peers = ['127.0.0.1:1']\n{history}"));
    let run = |arguments: &[&str]| {
        let output = daemon.command(arguments);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    assert!(run(&["note", "Deployed", "4.2"]).starts_with("noted at 20"));
    let second = run(&["note", "a mistake", "--at", "15m"]);
    let id = second.split_once("--delete ").unwrap().1.split('`').next().unwrap();
    assert!(run(&["note"]).contains("a mistake"));
    run(&["note", "--delete", id]);
    for (words, meant) in [(&["list"][..], "lists all notes"), (&["delete", "7"], "note --delete 7")] {
        let refused = daemon.command(&[&["note"], words].concat());
        assert!(
            refused.status.code() == Some(2) && String::from_utf8_lossy(&refused.stderr).contains(meant),
            "{refused:?}"
        );
    }
    let list = run(&["note"]);
    assert!(list.contains(" UTC  Deployed 4.2") && !list.contains("a mistake"), "{list}");

    let file = folder.path().join("incident.json");
    run(&["export", file.to_str().unwrap()]);
    // A time without data does not replace the file.
    assert_eq!(daemon.command(&["export", "--to", "2001-01-01", file.to_str().unwrap()]).status.code(), Some(1));
    let literal = keyviz(&["note", "--url", &format!("http://{}", daemon.address), "--", "list"]).output().unwrap();
    assert!(literal.stdout.starts_with(b"noted at 20"), "{literal:?}");
    let (_open, address) = open(&file);
    let (status, saved) = json_at(address, PATH);
    assert_eq!((status, texts(&saved)), (200, vec!["Deployed 4.2"]));
    let url = format!("http://{address}");
    let refused = keyviz(&["note", "later", "--url", &url]).output().unwrap();
    assert_eq!(refused.status.code(), Some(1));
}
