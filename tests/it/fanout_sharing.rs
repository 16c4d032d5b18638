//! What simultaneous requests share: fan-outs and memory.

use std::time::Duration;

use async_std::{future::timeout, task};
use futures_util::future::{join, join_all};
use keyviz_fanout::{matrix, questions::MATRIX_PATH};
use surf::http::Request;

use crate::{
    daemon::{Daemon, config, get, sample},
    network::{A, B, Network, NodeAnswer},
    stub::{Action, CHUNKED, Stub, chunks, ok_json},
    support::in_own_process,
};

const DELAY: Duration = Duration::from_millis(400);

/// Two nodes whose ids the daemon already knows. From now on, their matrices come after [`DELAY`].
fn slow_nodes() -> (Network, Daemon) {
    let network = Network::of(&[A, B]);
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[B], "fanout.timeout = \"20s\"\n"));
    daemon.matrix("").assert_responded(2, 2);
    for (address, number) in [(A, 1), (B, 2)] {
        network.set_answer(address, MATRIX_PATH, NodeAnswer::matrix(&sample(number)).after(DELAY));
    }
    (network, daemon)
}

/// A request for the matrix with this session.
fn request(session: &str, query: &str) -> Request {
    get(&format!("{MATRIX_PATH}?{query}"), &[("Cookie", &format!("admin_session={session}"))])
}

/// How often B was asked for its matrix since [`slow_nodes`].
fn calls(network: &Network) -> usize {
    network.calls(B, MATRIX_PATH).len() - 1
}

#[test]
fn equal_requests_at_the_same_time_share_one_fan_out() {
    let (network, daemon) = slow_nodes();
    let all = ["rows=3", "rows=3&unknown=1", "series=writes&rows=3", "rows=3&require=all"];
    let answers = join_all(all.map(|query| daemon.respond(request("one", query))));
    let answers = task::block_on(answers);
    assert!(answers.iter().all(|answer| answer.body == answers[0].body), "all get the same answer");
    assert_eq!(calls(&network), 1);
    daemon.matrix("rows=3").assert_responded(2, 2);
    assert_eq!(calls(&network), 2, "a later request has its own fan-out");
}

#[test]
fn requests_with_other_sessions_or_parameters_have_their_own_fan_out() {
    let (network, daemon) = slow_nodes();
    let requests = [
        ("one", "rows=3"),
        ("two", "rows=3"),
        ("one", "rows=4"),
        ("one", "rows=3&identity=false"),
        ("one", "rows=3&series=writes&to_unix_ms=9"),
    ];
    let answers = join_all(requests.map(|(session, query)| daemon.respond(request(session, query))));
    assert!(task::block_on(answers).iter().all(|answer| answer.status == 200));
    assert_eq!(calls(&network), 5);
    let sessions: Vec<_> = network.calls(B, MATRIX_PATH).into_iter().skip(1).map(|call| call.cookie.unwrap()).collect();
    assert_eq!(sessions.iter().filter(|cookie| *cookie == "admin_session=two").count(), 1);
}

#[test]
fn an_incomplete_shared_answer_is_an_error_only_with_require_all() {
    let (network, daemon) = slow_nodes();
    network.set_answer(B, MATRIX_PATH, NodeAnswer::error(500, "internal").after(DELAY));
    let both = join(daemon.respond(request("one", "require=all")), daemon.respond(request("one", "")));
    let (all, any) = task::block_on(both);
    assert_eq!((all.status, any.status), (503, 200));
    assert_eq!(calls(&network), 1);
}

#[test]
fn if_the_first_client_disconnects_the_others_still_get_the_answer() {
    let (network, daemon) = slow_nodes();
    task::block_on(async {
        let first = timeout(DELAY / 4, daemon.respond(request("one", "")));
        assert!(first.await.is_err(), "the first client disconnects before the answer");
        daemon.respond(request("one", "")).await.assert_merge_of(&[&sample(1), &sample(2)]);
    });
    assert_eq!(calls(&network), 1);
}

#[test]
fn bodies_wait_for_free_memory_and_all_succeed() {
    in_own_process(|| {
        let mut body = matrix::encode(&sample(2));
        body.resize(3 << 20, b' ');
        let wire = [CHUNKED.as_bytes(), &chunks(&body, 50_000), b"0\r\n\r\n"].concat();
        let peers: Vec<_> =
            (1..=5).map(|n| Stub::with_script(&format!("n{n}"), vec![Action::Send(wire.clone())])).collect();
        let names: Vec<_> = peers.iter().map(Stub::name).collect();
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        for budget in ["4MiB", "7MiB"] {
            let limits = format!(
                "fanout.timeout = \"30s\"\nfanout.body_cap = \"4MiB\"\n\
             fanout.memory_budget = \"{budget}\"\nmerge.step = \"off\"\n"
            );
            let answer = Daemon::start(&config(None, &names, &limits)).matrix("");
            answer.assert_responded(5, 5);
        }
    });
}

#[test]
fn a_large_content_length_alone_uses_no_memory() {
    let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", 30 << 20);
    let stalls = |id| Stub::with_script(id, vec![Action::Send(head.clone().into()), Action::Stall]);
    let mut body = matrix::encode(&sample(3));
    body.resize(8 << 20, b' ');
    let peers = [stalls("n1"), stalls("n2"), Stub::with_script("n3", ok_json(body))];
    let limits = "fanout.timeout = \"3s\"\nfanout.body_cap = \"32MiB\"\nfanout.memory_budget = \"32MiB\"\n";
    let names = peers.each_ref().map(Stub::name);
    let answer = Daemon::start(&config(None, &names.each_ref().map(String::as_str), limits)).matrix("");
    assert_eq!([0, 1].map(|node| answer.failure(&names[node]).0), ["deadline", "deadline"]);
    assert_eq!(answer.report(&names[2])["ok"], true);
}
