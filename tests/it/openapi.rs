//! Compares the OpenAPI document with the daemon's answers.

mod document;
mod kinds;
mod mutations;

use std::fs;

use jsonschema::draft202012;
use keyviz_fanout::questions::HOT_KEYS_PATH;
use serde_json::Value;
use surf::http::Method;

use crate::{
    daemon::{Answer, Daemon, SESSION, config, get},
    network::{A, B, Network, NodeAnswer},
    sign_in::{LOGIN, LOGOUT},
};
use document::{Document, PATH};

/// Checks an answer of the daemon against the document.
pub(crate) fn assert_described(path: &str, answer: &Answer) {
    Document::served().assert_described(path, answer);
}

/// Checks a part of an answer against one of the document's schemas.
pub(crate) fn assert_is(schema: &str, value: &Value) {
    Document::served().assert_is(schema, value);
}

#[test]
fn the_document_needs_no_session_and_does_not_depend_on_the_configuration() {
    let text = |toml: &str| Daemon::with_client(Network::default(), toml).send(get(PATH, &[])).text();
    let forward = text(&config(Some(A), &[B], ""));
    assert_eq!(forward, text(&config(None, &[A], "auth.mode = \"none\"\n")));
    let document: Value = serde_json::from_str(&forward).unwrap();
    assert_eq!(
        (&document["openapi"], &document["info"]["version"]),
        (&"3.1.0".into(), &env!("CARGO_PKG_VERSION").into())
    );
}

#[test]
fn every_documented_path_that_changes_nothing_supports_get_and_head_only() {
    let network = Network::of(&[A, B]);
    let hot_keys = fs::read("tests/fixtures/hotkeys/n1.route2.200.json").unwrap();
    network.set_answer(A, HOT_KEYS_PATH, NodeAnswer::new(200, hot_keys));
    let daemon = Daemon::with_client(network, &config(Some(A), &[B], ""));
    let document = Document::served();
    for (path, item) in document.paths().iter().filter(|(_, item)| item.get("post").is_none()) {
        let methods: Vec<_> = item.as_object().unwrap().keys().filter(|name| *name != "parameters").collect();
        assert_eq!(methods, ["get", "head"], "{path}");
        let ask = |method: Method| {
            let target = path.replace("{asset}", "none.js").replace("/hotkeys", "/hotkeys?bucket_id=route:2:redis");
            let mut request = get(&target, &[("Cookie", &format!("admin_session={SESSION}"))]);
            request.set_method(method);
            daemon.send(request)
        };
        let answer = ask(Method::Get);
        // Nothing is recorded.
        let is_absent = path.contains("{asset}")
            || path.ends_with("/commands")
            || path.ends_with("/signals")
            || path.ends_with("/counters")
            || path.ends_with("/compare")
            || path.ends_with("/report")
            || path.ends_with("/history")
            || (path == "/admin/keyviz/" && !cfg!(feature = "page"));
        // These nodes have only one series, but the file needs all.
        let expected = if path.ends_with("/export") { &[503][..] } else { &[200, 302, 400, 401] };
        let fits = if is_absent { answer.status == 404 } else { expected.contains(&answer.status) };
        assert!(fits, "{path}: {}", answer.status);
        document.assert_described(path, &answer);
        assert_eq!(ask(Method::Head).status, answer.status, "{path}");
        let refused = ask(Method::Post);
        assert_eq!(refused.status, 405, "{path}");
        document.assert_described(path, &refused);
        for answer in item["head"]["responses"].as_object().unwrap().values() {
            assert!(document.resolved(answer).get("content").is_none(), "{path}: {answer}");
        }
    }
}

#[test]
fn answers_of_the_paths_for_signing_in_match_the_document() {
    let network = Network::of(&[A]);
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[], ""));
    let document = Document::served();
    let check = |method: Method, path: &str, headers: &[(&str, &str)], body: &str| {
        let mut request = get(path, headers);
        request.set_method(method);
        request.set_body(body);
        request.insert_header("Content-Type", "application/json");
        let answer = daemon.send(request);
        document.assert_described(path, &answer);
        answer.status
    };
    for (path, body) in [(LOGIN, r#"{"role":"full","expires_at":"2026-11-23T15:05:00Z"}"#), (LOGOUT, "")] {
        let status = if path == LOGIN { 200 } else { 204 };
        network.set_answer(
            A,
            path,
            NodeAnswer::new(status, body).with_header("Set-Cookie", "admin_csrf=x; Path=/admin"),
        );
        assert_eq!(check(Method::Post, path, &[], "{}"), status);
        assert_eq!(check(Method::Get, path, &[], ""), 405);
        assert_eq!(check(Method::Post, path, &[("Origin", "https://evil.example")], "{}"), 403);
        assert_eq!(check(Method::Post, path, &[], &" ".repeat(5000)), 413);
        network.set_answer(A, path, NodeAnswer::error(401, "unauthenticated"));
        assert_eq!(check(Method::Post, path, &[], "{}"), 401);
        network.remove(A);
        assert_eq!(check(Method::Post, path, &[], "{}"), 503);
    }
    assert_eq!(check(Method::Post, LOGIN, &[], "{}"), 429);
}

#[test]
fn the_schemas_are_valid_json_schema_2020_12() {
    let document = Document::served();
    for (name, schema) in document.schemas() {
        assert!(draft202012::meta::is_valid(schema), "{name}: {schema}");
        assert!(draft202012::options().build(&with_components(schema, document.json())).is_ok(), "{name}");
    }
}

fn with_components(schema: &Value, document: &Value) -> Value {
    let mut schema = schema.clone();
    schema["components"] = document["components"].clone();
    schema
}

#[test]
fn recorded_answers_of_a_real_cluster_match_the_schemas() {
    let document = Document::served();
    let mut seen = 0;
    for entry in fs::read_dir("tests/fixtures/cluster").unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap().to_owned();
        let recorded: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        match name.as_str() {
            "errors.json" => {
                for answer in recorded.as_object().unwrap().values() {
                    document.assert_is("Error", &serde_json::from_str(answer["body"].as_str().unwrap()).unwrap());
                }
            }
            name if name.contains(".cluster.") => document.assert_is("Cluster", &recorded),
            _ => document.assert_is("NodeMatrix", &recorded),
        }
        seen += 1;
    }
    assert!(seen >= 16, "{seen}");
}
