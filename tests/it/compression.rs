//! Compressed answers: who gets them, what they share, and that they have the same content.

use std::{fs, io::Read, sync::Arc, time::Duration};

use async_compression::futures::bufread::ZstdDecoder;
use async_std::task;
use flate2::{Compression, bufread::GzEncoder, read::GzDecoder};
use futures_util::{
    AsyncReadExt, FutureExt,
    future::{join, join_all},
};
use jiff::Timestamp;
use keyviz_fanout::{api, matrix::Matrix, questions::MATRIX_PATH, session::Role};
use serde_json::{Value, json};
use surf::http::{Request, Response};
use tempfile::TempDir;

use crate::{
    daemon::{Answer, Daemon, config, get},
    merge_support::{node, row},
    mint,
    network::{A, B, Network, NodeAnswer},
    running::keyviz,
    stub::{Stub, with_header},
    support::eventually,
};

const API: &str = "/admin/api/v1/keyviz";

/// An hour of the released history.
const HOUR: &str = "from_unix_ms=1797958800000&to_unix_ms=1797962400000";

/// An hour of 40 ranges.
fn hour() -> Matrix {
    let columns: Vec<i64> = (1..=60).map(|minute| 1_700_000_040_000 + minute * 60_000).collect();
    node(&columns, (1..=40).map(|route| row(&format!("route:{route}"), &[route * 7; 60])))
}

fn network() -> Network {
    let network = Network::of(&[A, B]);
    network.set_answer(A, MATRIX_PATH, NodeAnswer::matrix(&hour()));
    network
}

fn with_history(lines: &str) -> (TempDir, Daemon) {
    let folder = tempfile::tempdir().unwrap();
    fs::copy("tests/fixtures/released/42c856e/history.db", folder.path().join("history.db")).unwrap();
    let history = format!("history.dir = '{}'\nhistory.keep = '10years'\n", folder.path().display());
    let daemon = mint::daemon(&network(), &format!("{lines}{history}"));
    task::block_on(daemon.service.open_history());
    (folder, daemon)
}

fn request(target: &str, session: &str, accepted: &str) -> Request {
    get(target, &[("Cookie", &format!("admin_session={session}")), ("Accept-Encoding", accepted)])
}

fn plain(answer: &Answer) -> Vec<u8> {
    let mut plain = Vec::new();
    match answer.header("Content-Encoding") {
        Some("gzip") => GzDecoder::new(&answer.body[..]).read_to_end(&mut plain).unwrap(),
        Some("zstd") => task::block_on(ZstdDecoder::new(&answer.body[..]).read_to_end(&mut plain)).unwrap(),
        other => panic!("the encoding is {other:?}"),
    };
    plain
}

#[test]
fn a_large_answer_is_compressed_on_request_and_has_the_same_content() {
    let (_folder, daemon) = with_history("auth.mode = 'none'\n");
    for (path, rows) in [("matrix", "/rows"), ("compare", "/rows"), ("export", "/matrices/0/rows")] {
        let ask = |accepted| daemon.send(request(&format!("{API}/{path}?{HOUR}"), "one", accepted));
        let expected = ask("identity");
        assert_eq!((expected.header("Content-Encoding"), expected.header("Vary")), (None, Some("Accept-Encoding")));
        for encoding in ["gzip", "zstd"] {
            let answer = ask(encoding);
            assert_eq!((answer.status, answer.header("Content-Encoding")), (200, Some(encoding)), "{path}");
            for name in ["Vary", "Content-Type", "Cache-Control"] {
                assert_eq!(answer.header(name), expected.header(name), "{path}: {name}");
            }
            assert_eq!(answer.header("X-Keyviz-Responded").is_some(), path == "matrix");
            let json: Value = serde_json::from_slice(&plain(&answer)).unwrap();
            assert_eq!(json.pointer(rows).unwrap(), expected.json().pointer(rows).unwrap(), "{path}");
            assert!(answer.body.len() * 2 < expected.body.len(), "{path}: {} bytes", answer.body.len());
        }
    }
}

#[test]
fn errors_and_the_configuration_are_never_compressed() {
    let daemon = Daemon::with_client(network(), &config(Some(A), &[B], ""));
    let long_error = format!("{MATRIX_PATH}?node={}", "x".repeat(2000));
    for (target, status) in [(&*format!("{API}/config"), 200), (&*long_error, 400)] {
        let answer = daemon.send(request(target, "one", "zstd, gzip"));
        assert_eq!((answer.status, answer.header("Content-Encoding")), (status, None), "{target}");
        assert!(answer.json().is_object());
    }
}

/// Sends all requests at the same time, and counts the different answers. Each has the time at which it was made.
fn different_answers(daemon: &Daemon, requests: impl IntoIterator<Item = Request>) -> usize {
    let app = api::app(Arc::clone(&daemon.service));
    let body = async |request| {
        let mut response: Response = app.respond(request).await.unwrap();
        assert!(response.header("Content-Encoding").is_some(), "status {}", response.status());
        response.body_bytes().await.unwrap()
    };
    let mut bodies = task::block_on(join_all(requests.into_iter().map(body)));
    bodies.sort();
    bodies.dedup();
    bodies.len()
}

#[test]
fn only_callers_with_equal_rights_share_an_answer() {
    let (_folder, daemon) = with_history(mint::MINT);
    let compare = |age: i64, role| {
        let session = mint::keys(1).mint(Timestamp::now().as_second() - age, role).0;
        request(&format!("{API}/compare?{HOUR}"), &session, "gzip")
    };
    assert_eq!(different_answers(&daemon, [compare(0, Role::Full), compare(1, Role::Full)]), 1);
    assert_eq!(different_answers(&daemon, [compare(0, Role::Full), compare(0, Role::ReadOnly)]), 2);

    // Here, only the nodes know what a session may see.
    let daemon = Daemon::with_client(network(), &config(Some(A), &[B], ""));
    assert_eq!(different_answers(&daemon, ["one", "two"].map(|session| request(MATRIX_PATH, session, "gzip"))), 2);
}

#[test]
fn if_the_first_client_disconnects_the_next_one_gets_its_answer() {
    let network = network();
    network.set_answer(A, MATRIX_PATH, NodeAnswer::matrix(&hour()).after(Duration::from_millis(100)));
    let daemon = Daemon::with_client(network, &config(Some(A), &[B], "fanout.timeout = '20s'\n"));
    let app = api::app(Arc::clone(&daemon.service));
    let ask = || Box::pin(app.respond::<_, Response>(request(MATRIX_PATH, "one", "zstd")));
    let mut first = ask();
    assert!((&mut first).now_or_never().is_none());
    let (second, ()) = task::block_on(join(ask(), async { drop(first) }));
    assert_eq!(second.unwrap().header("Content-Encoding").unwrap(), "zstd");
}

#[test]
fn a_client_that_does_not_read_holds_only_the_compressed_bytes() {
    let daemon = Daemon::with_client(network(), &config(Some(A), &[B], "auth.mode = 'none'\n"));
    let app = api::app(Arc::clone(&daemon.service));
    let unread: Response = task::block_on(app.respond(request(MATRIX_PATH, "one", "zstd"))).unwrap();
    let in_use = |bytes: usize| {
        let line = format!("keyviz_fanout_memory_in_use_bytes {bytes}\n");
        task::block_on(eventually(&line, async || {
            daemon.respond(get("/metrics", &[])).await.text().contains(&line).then_some(())
        }));
    };
    in_use(unread.len().unwrap());
    drop(unread);
    in_use(0);
}

#[test]
fn commands_ask_for_compression_and_unpack_the_answer() {
    let (answer, mut packed) = (json!({"column_unix_ms": [], "series": "writes"}).to_string(), Vec::new());
    GzEncoder::new(answer.as_bytes(), Compression::fast()).read_to_end(&mut packed).unwrap();
    let daemon = Stub::with_script("n1", with_header("200 OK", "Content-Encoding: gzip", packed));
    let output =
        keyviz(&["query", "--format", "json", "--url", &format!("http://{}", daemon.name())]).output().unwrap();
    assert_eq!(String::from_utf8(output.stdout).unwrap().trim(), answer);
    assert_eq!(daemon.requests(MATRIX_PATH)[0].header("accept-encoding"), Some("zstd, gzip"));
}
