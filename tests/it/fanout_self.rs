//! Which entries are the local node (self) or the same node as another entry (duplicate). No node is counted twice.

#![expect(clippy::unwrap_used, reason = "a panic in a test helper fails the test")]

use std::time::Duration;

use async_std::task;
use keyviz_fanout::{
    config::load,
    nodes::INSTANCE_HEADER,
    questions::{CLUSTER_PATH, MATRIX_PATH},
};

use crate::{
    daemon::{Answer, Daemon, SLACK, config, get, sample},
    network::{A, B, C, D, Network, NodeAnswer},
    support::eventually,
};

/// The nodes of an answer as name and role.
fn roles(answer: &Answer) -> Vec<(String, String)> {
    let text = |value: &serde_json::Value| value.as_str().unwrap().to_owned();
    answer.nodes().iter().map(|node| (text(&node["node"]), text(&node["role"]))).collect()
}

fn assert_roles(answer: &Answer, expected: &[(&str, &str)]) {
    let found = roles(answer);
    let found: Vec<_> = found.iter().map(|(node, role)| (&**node, &**role)).collect();
    assert_eq!(found, expected);
}

#[test]
fn a_peer_with_the_id_of_the_local_node_is_self_and_not_called() {
    let network = Network::of(&[A, B]);
    network.node(C, "n1", &sample(1));
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[B, C], ""));
    for _ in 0..2 {
        let answer = daemon.matrix("");
        assert_roles(&answer, &[(A, "self"), (B, "peer")]);
        answer.assert_responded(2, 2);
        answer.assert_merge_of(&[&sample(1), &sample(2)]);
    }
    assert_eq!(network.calls(C, MATRIX_PATH), []);
}

#[test]
fn a_peer_with_the_address_of_the_local_node_is_self() {
    let network = Network::of(&[A, B]);
    network.set_answer(A, CLUSTER_PATH, NodeAnswer::error(404, "not_found"));
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[B, A], ""));
    let answer = daemon.matrix("");
    assert_roles(&answer, &[(A, "self"), (B, "peer")]);
    assert_eq!(network.calls(A, MATRIX_PATH).len(), 1);
}

#[test]
fn nodes_with_different_ids_on_one_host_are_different() {
    let [first, second] = ["192.0.2.1:8081", "192.0.2.1:8082"];
    let network = Network::of(&[A, first, second]);
    let daemon = Daemon::with_client(network, &config(Some(A), &[A, first, second], ""));
    let answer = daemon.matrix("");
    assert_roles(&answer, &[(A, "self"), (first, "peer"), (second, "peer")]);
    answer.assert_merge_of(&[&sample(1), &sample(2), &sample(3)]);
}

#[test]
fn the_same_address_written_in_two_ways_is_one_node() {
    let network = Network::of(&[A, B]);
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &["192.0.2.1:8080", B], ""));
    daemon.matrix("").assert_responded(2, 2);
    let moved = Network::of(&[A, B]);
    moved.node(A, "n1", &sample(1));
    // The same address, once with and once without `http://`.
    let daemon = Daemon::with_client(moved, &config(Some(A), &["http://192.0.2.1:8080", B], ""));
    assert_roles(&daemon.matrix(""), &[(A, "self"), (B, "peer")]);
}

#[test]
fn a_node_with_a_new_id_is_not_counted_twice() {
    let network = Network::of(&[A, B]);
    let daemon = Daemon::with_client(network.clone(), &config(None, &[A, B], ""));
    daemon.matrix("").assert_responded(2, 2);
    network.node(A, "n9", &sample(1));
    let new = load(&config(Some(A), &[A, B], ""), None).unwrap();
    daemon.service.apply(new).unwrap();
    let answer = daemon.matrix("");
    assert_roles(&answer, &[(A, "self"), (B, "peer")]);
    answer.assert_merge_of(&[&sample(1), &sample(2)]);
}

#[test]
fn two_nodes_with_one_address_are_asked_for_their_ids_once() {
    let [first, second] = ["127.0.0.1:9", "localhost:9"];
    let network = Network::of(&[A, first, second]);
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[first, second], ""));
    for _ in 0..5 {
        let answer = daemon.matrix("");
        assert_roles(&answer, &[(A, "self"), (first, "peer"), (second, "peer")]);
    }
    assert_eq!([first, second].map(|node| network.calls(node, CLUSTER_PATH).len()), [1, 1]);
}

#[test]
fn the_second_entry_of_a_node_is_a_duplicate() {
    let network = Network::of(&[A, B, C]);
    network.node(D, "n2", &sample(2));
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[B, C, D], ""));
    let answer = daemon.matrix("");
    assert_roles(&answer, &[(A, "self"), (B, "peer"), (C, "peer"), (D, "duplicate")]);
    answer.assert_responded(3, 3);
    answer.assert_merge_of(&[&sample(1), &sample(2), &sample(3)]);
    assert_eq!(answer.report(D)["ok"], true);
    assert_eq!(network.calls(D, MATRIX_PATH), []);
}

#[test]
fn a_duplicate_has_the_result_of_its_original() {
    let network = Network::of(&[A, B]);
    network.node(D, "n2", &sample(2));
    network.set_answer(B, MATRIX_PATH, NodeAnswer::error(500, "internal"));
    let answer = Daemon::with_client(network, &config(Some(A), &[B, D], "")).matrix("");
    answer.assert_responded(1, 2);
    assert_eq!(answer.failure(D), answer.failure(B));
    assert_eq!(answer.report(D)["role"], "duplicate");
}

#[test]
fn without_ids_nodes_are_identified_by_address() {
    let network = Network::of(&[A, B]);
    for address in [A, B] {
        network.set_answer(address, CLUSTER_PATH, NodeAnswer::error(404, "not_found"));
    }
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[B, "http://192.0.2.2:8080", C], ""));
    let answer = daemon.matrix("");
    assert_roles(&answer, &[(A, "self"), (B, "peer"), ("http://192.0.2.2:8080", "duplicate"), (C, "peer")]);
    assert_eq!(network.calls(B, MATRIX_PATH).len(), 1);
}

#[test]
fn if_only_one_node_has_an_id_addresses_decide() {
    let network = Network::of(&[A, B]);
    network.set_answer(A, CLUSTER_PATH, NodeAnswer::new(200, r#"{"node_id":""}"#));
    let answer = Daemon::with_client(network, &config(Some(A), &[B, A], "")).matrix("");
    assert_roles(&answer, &[(A, "self"), (B, "peer")]);
}

#[test]
fn the_daemon_itself_as_a_peer_is_listed_but_not_counted() {
    let network = Network::of(&[A, B]);
    let daemon = Daemon::with_client(network.clone(), &config(None, &[B, A], ""));
    let instance = daemon.matrix("").header(INSTANCE_HEADER).unwrap().to_owned();
    // Without an id and a known address, only the answer shows that it is the daemon itself.
    network.set_answer(A, CLUSTER_PATH, NodeAnswer::error(404, "not_found"));
    network.set_answer(A, MATRIX_PATH, NodeAnswer::matrix(&sample(1)).with_header(INSTANCE_HEADER, &instance));
    let answer = daemon.matrix("");
    assert_roles(&answer, &[(A, "self"), (B, "peer")]);
    answer.assert_responded(1, 1);
    answer.assert_merge_of(&[&sample(2)]);
    let calls = network.calls(A, MATRIX_PATH).len();
    daemon.matrix("").assert_responded(1, 1);
    assert_eq!(network.calls(A, MATRIX_PATH).len(), calls, "the daemon does not call itself again");
}

#[test]
fn a_peer_whose_answer_shows_that_it_is_this_process_is_left_out() {
    let network = Network::of(&[A, B]);
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[B, C], ""));
    let instance = daemon.ask("/admin/healthz").header(INSTANCE_HEADER).unwrap().to_owned();
    network.set_answer(C, CLUSTER_PATH, NodeAnswer::error(404, "not_found"));
    network.set_answer(C, MATRIX_PATH, NodeAnswer::matrix(&sample(1)).with_header(INSTANCE_HEADER, &instance));
    let answer = daemon.matrix("");
    assert_roles(&answer, &[(A, "self"), (B, "peer")]);
    answer.assert_responded(2, 2);
    answer.assert_merge_of(&[&sample(1), &sample(2)]);
}

#[test]
fn a_peer_with_the_daemons_own_address_is_self() {
    let network = Network::of(&[A, B]);
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[B, "127.0.0.1:8090"], ""));
    assert_roles(&daemon.matrix(""), &[(A, "self"), (B, "peer")]);
    assert_eq!(network.calls("127.0.0.1:8090", MATRIX_PATH), []);
}

/// The daemon waits for the id once, because the node could be in the list twice. After that, the addresses decide.
#[test]
fn a_node_that_never_sends_its_id_delays_only_the_first_request() {
    let network = Network::of(&[A, B, C]);
    network.set_answer(B, CLUSTER_PATH, NodeAnswer::never());
    let limits = "fanout.timeout = \"6s\"\nfanout.connect_timeout = \"300ms\"\n";
    let daemon = Daemon::with_client(network, &config(Some(A), &[B, C], limits));
    for turn in 0..4 {
        let answer = daemon.matrix("");
        answer.assert_merge_of(&[&sample(1), &sample(2), &sample(3)]);
        assert!(turn == 0 || answer.took < SLACK, "{turn}: {:?}", answer.took);
    }
}

#[test]
fn a_node_that_never_answers_does_not_make_others_fail() {
    for hangs in [CLUSTER_PATH, MATRIX_PATH] {
        let network = Network::of(&[A, B, C]);
        network.set_answer(B, CLUSTER_PATH, NodeAnswer::never());
        network.set_answer(B, hangs, NodeAnswer::never());
        let limits = "fanout.timeout = \"400ms\"\nfanout.connect_timeout = \"400ms\"\n";
        let answer = Daemon::with_client(network, &config(Some(A), &[B, C], limits)).matrix("");
        assert!(answer.nodes().iter().all(|node| node["ok"] == true || node["node"] == B), "{:?}", answer.nodes());
    }
}

#[test]
fn an_id_that_comes_late_is_still_used() {
    let network = Network::of(&[A, B]);
    network.node(C, "n2", &sample(2));
    network.set_answer(C, CLUSTER_PATH, NodeAnswer::new(200, r#"{"node_id":"n2"}"#).after(Duration::from_millis(900)));
    let limits = "fanout.timeout = \"10s\"\nfanout.connect_timeout = \"100ms\"\n";
    let answer = Daemon::with_client(network, &config(Some(A), &[B, C], limits)).matrix("");
    assert_roles(&answer, &[(A, "self"), (B, "peer"), (C, "duplicate")]);
    answer.assert_merge_of(&[&sample(1), &sample(2)]);
}

#[test]
fn simultaneous_requests_ask_for_an_id_once() {
    let network = Network::of(&[A, B]);
    for address in [A, B] {
        let id = if address == A { "n1" } else { "n2" };
        let cluster = NodeAnswer::new(200, format!(r#"{{"node_id":"{id}"}}"#)).after(Duration::from_millis(200));
        network.set_answer(address, CLUSTER_PATH, cluster);
    }
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[B], ""));
    std::thread::scope(|threads| {
        for rows in 1..5 {
            let daemon = &daemon;
            threads.spawn(move || daemon.matrix(&format!("rows={rows}")));
        }
    });
    assert_eq!(network.calls(B, CLUSTER_PATH).len(), 1);
}

#[test]
fn a_local_node_that_never_sends_its_id_does_not_change_the_matrix() {
    let network = Network::of(&[A, B]);
    network.set_answer(A, CLUSTER_PATH, NodeAnswer::never());
    let daemon = Daemon::with_client(network, &config(Some(A), &[B, A], "fanout.connect_timeout = \"100ms\"\n"));
    for _ in 0..2 {
        let answer = daemon.matrix("");
        assert_roles(&answer, &[(A, "self"), (B, "peer")]);
        answer.assert_merge_of(&[&sample(1), &sample(2)]);
    }
}

/// If the nodes refuse the first session, their ids stay unknown. The next request must ask again.
#[test]
fn after_a_refused_session_the_next_request_asks_for_the_ids_again() {
    let network = Network::of(&[A, B]);
    let delay = Duration::from_millis(150);
    network.node(C, "n1", &sample(1));
    for address in [A, B, C] {
        for path in [CLUSTER_PATH, MATRIX_PATH] {
            network.set_answer(address, path, NodeAnswer::error(401, "unauthenticated"));
        }
    }
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[B, C], ""));
    assert_eq!(daemon.send(get(MATRIX_PATH, &[("Cookie", "admin_session=stale")])).status, 401);
    // Calls to peers may or may not have begun before the local node refused the session.
    let calls_with_the_old_session = network.calls(C, MATRIX_PATH);
    for (address, id, number) in [(A, "n1", 1), (B, "n2", 2), (C, "n1", 1)] {
        network.node(address, id, &sample(number));
        let cluster = NodeAnswer::new(200, format!(r#"{{"node_id":"{id}"}}"#));
        network.set_answer(address, CLUSTER_PATH, cluster.after(delay));
    }
    let answer = daemon.matrix("");
    assert_roles(&answer, &[(A, "self"), (B, "peer")]);
    answer.assert_merge_of(&[&sample(1), &sample(2)]);
    assert_eq!(network.calls(C, MATRIX_PATH), calls_with_the_old_session);
}

/// Two entries for one node that was down at first.
#[test]
fn when_a_node_is_back_its_id_is_asked_for_first() {
    let network = Network::of(&[A]);
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[B, C], ""));
    daemon.matrix("").assert_responded(1, 3);
    for address in [B, C] {
        network.node(address, "n2", &sample(2));
        let cluster = NodeAnswer::new(200, r#"{"node_id":"n2"}"#).after(Duration::from_millis(150));
        network.set_answer(address, CLUSTER_PATH, cluster);
    }
    let answer = daemon.matrix("");
    assert_roles(&answer, &[(A, "self"), (B, "peer"), (C, "duplicate")]);
    answer.assert_responded(2, 2);
    answer.assert_merge_of(&[&sample(1), &sample(2)]);
}

/// When the breaker of the first entry opens, its id is forgotten. From the next request on, the second entry is
/// called.
#[test]
fn when_the_breaker_of_the_original_opens_the_duplicate_is_called_next() {
    let network = Network::of(&[A, B]);
    network.node(D, "n2", &sample(2));
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[B, D], "fanout.breaker_failures = 2\n"));
    daemon.matrix("").assert_responded(2, 2);
    network.remove(B);
    for _ in 0..2 {
        let answer = daemon.matrix("");
        assert_roles(&answer, &[(A, "self"), (B, "peer"), (D, "duplicate")]);
        answer.assert_responded(1, 2);
    }
    let answer = daemon.matrix("");
    assert_roles(&answer, &[(A, "self"), (B, "peer"), (D, "peer")]);
    assert_eq!(answer.failure(B).0, "breaker_open");
    answer.assert_merge_of(&[&sample(1), &sample(2)]);
}

/// The node's matrix arrives before its id, and the local node has already sent the same matrix.
#[test]
fn a_node_that_answers_again_is_not_counted_twice() {
    let network = Network::of(&[A, B, C]);
    for path in [CLUSTER_PATH, MATRIX_PATH] {
        network.set_answer(C, path, NodeAnswer::never());
    }
    let limits = "fanout.timeout = \"3s\"\nfanout.connect_timeout = \"500ms\"\n";
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[B, C], limits));
    daemon.matrix("").assert_responded(2, 3);
    task::block_on(eventually("the question for the id to end", async || (network.open() == 0).then_some(())));
    network.node(C, "n1", &sample(1));
    let cluster = NodeAnswer::new(200, r#"{"node_id":"n1"}"#).after(Duration::from_millis(700));
    network.set_answer(C, CLUSTER_PATH, cluster);
    for _ in 0..2 {
        let answer = daemon.matrix("");
        assert_roles(&answer, &[(A, "self"), (B, "peer")]);
        answer.assert_merge_of(&[&sample(1), &sample(2)]);
    }
}
