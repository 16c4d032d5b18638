//! Many different requests at the same time: each is answered, and their memory is limited.

#![expect(clippy::unwrap_used, reason = "a panic in a test helper fails the test")]

use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    time::Duration,
};

use async_std::task;
use futures_util::future::join_all;
use keyviz_fanout::{
    matrix::{self, Matrix},
    questions::MATRIX_PATH,
};

use crate::{
    daemon::{Answer, Daemon, config as file, fanout_block, get, sample},
    merge_support::{node, row},
    network::{A, B, C, D, Network, NodeAnswer},
    running::DaemonProcess,
    stub::{Stub, ok_json},
    support::{eventually, in_own_process},
};

const ALL: [&str; 4] = [A, B, C, D];

/// Four nodes that answer after this delay.
fn slow_nodes(delay: Duration) -> Network {
    let network = Network::of(&ALL);
    for (address, number) in ALL.into_iter().zip(1..) {
        network.set_answer(address, MATRIX_PATH, NodeAnswer::matrix(&sample(number)).after(delay));
    }
    network
}

/// Sends this many requests at the same time. Each has another session, so that they share no fan-out.
fn ask_at_once(daemon: &Daemon, requests: usize) -> Vec<Answer> {
    let request = |session| get(MATRIX_PATH, &[("Cookie", &format!("admin_session=made-up-{session}"))]);
    task::block_on(join_all((0..requests).map(|session| daemon.respond(request(session)))))
}

/// The value of a metric.
fn metric(daemon: &Daemon, series: &str) -> u64 {
    let text = daemon.ask("/metrics").text();
    let line = text.lines().find_map(|line| line.strip_prefix(&format!("keyviz_fanout_{series} ")).map(str::to_owned));
    line.unwrap_or_else(|| panic!("{series}: {text}")).parse().unwrap()
}

/// Waits until the daemon uses no memory for requests and no fan-out runs.
fn wait_until_idle(daemon: &Daemon) {
    let series = ["memory_in_use_bytes", "fanouts_in_flight"];
    let idle = async || series.iter().all(|series| metric(daemon, series) == 0).then_some(());
    task::block_on(eventually("memory and fan-outs to be free", idle));
}

#[test]
fn many_different_requests_at_once_are_all_answered() {
    in_own_process(|| {
        let network = slow_nodes(Duration::from_millis(2));
        let limits = "fanout.timeout = \"30s\"\nfanout.connect_timeout = \"10s\"\n";
        let daemon = Daemon::with_client(network, &file(None, &ALL, limits));
        for answer in ask_at_once(&daemon, 200) {
            answer.assert_responded(4, 4);
            answer.assert_merge_of(&[&sample(1), &sample(2), &sample(3), &sample(4)]);
        }
        wait_until_idle(&daemon);
    });
}

#[test]
fn requests_that_wait_too_long_are_overload_and_open_no_breaker() {
    in_own_process(|| {
        // A node is blamed if it had half of the time. It needs much less than that, also on a busy machine.
        let network = slow_nodes(Duration::from_millis(2500));
        let limits = "fanout.timeout = \"12s\"\nfanout.breaker_failures = 1\n";
        let daemon = Daemon::with_client(network.clone(), &file(None, &ALL, limits));
        let mut overloaded = 0;
        for answer in ask_at_once(&daemon, 700) {
            for node in answer.nodes().iter().filter(|node| node["ok"] == false) {
                assert_eq!(node["reason"], "overload", "{node}");
                overloaded += 1;
            }
            assert!(answer.status == 200 || answer.code() == "no_node_answered", "{}", answer.text());
        }
        assert!(overloaded > 0, "700 requests are too many to run at the same time");
        wait_until_idle(&daemon);
        daemon.matrix("").assert_responded(4, 4);
        let config = daemon.ask("/admin/api/v1/keyviz/config").json();
        let peers = config["peers"].as_array().unwrap();
        assert!(peers.iter().all(|peer| peer["breaker"] == "closed"), "{config}");
    });
}

#[test]
fn a_refused_session_cancels_the_calls_to_peers() {
    let network = Network::of(&[A]);
    network.set_answer(A, MATRIX_PATH, NodeAnswer::error(401, "unauthenticated"));
    network.set_answer(B, MATRIX_PATH, NodeAnswer::never());
    let limits = "fanout.timeout = \"5m\"\nfanout.connect_timeout = \"10ms\"\n";
    let daemon = Daemon::with_client(network.clone(), &file(Some(A), &[B], limits));
    assert_eq!(daemon.matrix("").status, 401);
    task::block_on(eventually("all calls to end", async || (network.open() == 0).then_some(())));
}

/// A matrix with many cells in few bytes. Decoded, it is several times as large.
fn dense(number: u8, rows: u64, columns: usize) -> Matrix {
    let times: Vec<i64> = (1..).take(columns).map(|minute| 1_700_000_000_000 + minute * 60_000).collect();
    let cells =
        |row: u64| (0..).take(columns).map(|column| (column + row + u64::from(number)) % 10).collect::<Vec<_>>();
    node(&times, (0..rows).map(|number| row(&format!("route:{number}"), &cells(number))))
}

#[test]
fn with_memory_for_one_body_requests_run_one_after_the_other() {
    let addresses: Vec<_> = (1..=20).map(|n| format!("192.0.2.{n}:8080")).collect();
    let addresses: Vec<_> = addresses.iter().map(String::as_str).collect();
    let network = Network::default();
    let matrices: Vec<_> = (1..=20).map(|number| dense(number, 4, 500)).collect();
    for ((address, matrix), number) in addresses.iter().zip(&matrices).zip(1..) {
        network.node(address, &format!("n{number}"), matrix);
    }
    let body = matrix::encode(&matrices[0]).len();
    assert!(
        4 * 500 * 8 > body / 3,
        "one decoded matrix must need a large part of the memory budget, and all of them many times as much"
    );
    let cap = body + 1000;
    let limits = format!(
        "fanout.timeout = \"30s\"\nfanout.body_cap = \"{cap}B\"\n\
         fanout.memory_budget = \"{cap}B\"\nmerge.step = \"off\"\n"
    );
    let daemon = Daemon::with_client(network, &file(None, &addresses, &limits));
    for answer in ask_at_once(&daemon, 5) {
        answer.assert_responded(20, 20);
        assert_eq!(answer.status, 200);
    }
    wait_until_idle(&daemon);
}

/// As they are, the answers would need twice the budget.
#[test]
fn answers_of_many_nodes_are_held_in_little_memory() {
    in_own_process(|| {
        let addresses: Vec<_> = (1..=40).map(|n| format!("192.0.2.{n}:8080")).collect();
        let addresses: Vec<_> = addresses.iter().map(String::as_str).collect();
        let network = Network::default();
        let matrices: Vec<_> = (1..=40).map(|number| dense(number, 256, 500)).collect();
        for ((address, matrix), number) in addresses.iter().zip(&matrices).zip(1..) {
            network.node(address, &format!("n{number}"), matrix);
        }
        let limits = "fanout.timeout = \"2m\"\nfanout.body_cap = \"1MiB\"\nfanout.memory_budget = \"32MiB\"\n";
        let daemon = Daemon::with_client(network, &file(None, &addresses, limits));
        let answer = daemon.matrix("");
        answer.assert_responded(40, 40);
        answer.assert_merge_of(&matrices.iter().collect::<Vec<_>>());
        wait_until_idle(&daemon);
    });
}

#[test]
fn too_many_columns_or_rows_are_too_large() {
    in_own_process(|| {
        let columns = vec!["0"; 300_000].join(",");
        let rows: Vec<_> = (0..300_000).map(|id| format!(r#"{{"bucket_id":"{id}","values":[]}}"#)).collect();
        for (columns, rows, what) in [(columns, String::new(), "columns"), (String::new(), rows.join(","), "rows")] {
            let network = Network::of(&[A]);
            let body = format!(r#"{{"column_unix_ms":[{columns}],"rows":[{rows}],"series":"writes"}}"#);
            network.set_answer(B, MATRIX_PATH, NodeAnswer::new(200, body));
            // A busy machine needs some seconds to read this.
            let file = file(None, &[A, B], "fanout.timeout = \"1m\"\n");
            let answer = Daemon::with_client(network, &file).matrix("");
            answer.assert_merge_of(&[&sample(1)]);
            let (reason, error) = answer.failure(B);
            assert_eq!(reason, "too_large");
            assert!(error.contains(&format!("300000 {what}")), "{error}");
        }
    });
}

/// A valid answer that needs much more memory than it has bytes: rows of zeros.
fn zeros(bytes: usize) -> String {
    const COLUMNS: usize = 1000;
    let cells = vec!["0"; COLUMNS].join(",");
    let row = |number: usize| format!(r#"{{"bucket_id":"route:{number}","values":[{cells}]}}"#);
    let rows: Vec<_> = (0..bytes / (2 * COLUMNS)).map(row).collect();
    format!(r#"{{"column_unix_ms":[{cells}],"rows":[{}],"series":"writes"}}"#, rows.join(","))
}

#[test]
fn the_process_stays_within_its_memory_budget() {
    const BUDGET_MIB: usize = 64;
    // Enough to need four times the budget. They wait for each other: 25 s on an idle slow core, and minutes beside other tests.
    const CALLERS: usize = 12;
    // Decoded, an answer needs four times as much memory as it has bytes. All clients ask at the same time.
    let nodes = [1, 2, 3].map(|number| Stub::with_script(&format!("n{number}"), ok_json(zeros(2 << 20))));
    let peers = nodes.each_ref().map(Stub::name);
    let daemon = DaemonProcess::start(&format!(
        "fanout.peers = {peers:?}\nfanout.timeout = '5m'\nfanout.connect_timeout = '1m'\n\
         fanout.memory_budget = '{BUDGET_MIB}MiB'"
    ));
    let asked: Vec<_> = (1..=CALLERS).map(|rows| request(daemon.address, rows)).collect();
    for client in asked {
        let fanout = fanout_block(&read(client));
        assert_eq!(fanout["complete"], true, "{fanout}");
    }
    let status = std::fs::read_to_string(format!("/proc/{}/status", daemon.child.id())).unwrap();
    let most = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    let most: usize = most.trim().strip_suffix(" kB").unwrap().parse().unwrap();
    assert!(most <= (BUDGET_MIB * 13 / 10 + 64) * 1024, "peak memory: {} MiB", most / 1024);
}

/// Sends a request on a new connection.
fn request(address: SocketAddr, rows: usize) -> TcpStream {
    let mut client = TcpStream::connect(address).unwrap();
    client.set_read_timeout(Some(Duration::from_mins(6))).unwrap();
    let head = format!("GET {MATRIX_PATH}?rows={rows} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    client.write_all(head.as_bytes()).unwrap();
    client
}

/// Reads the body of the answer.
fn read(mut client: TcpStream) -> Vec<u8> {
    let mut answer = Vec::new();
    client.read_to_end(&mut answer).unwrap();
    let end = answer.windows(4).position(|four| four == b"\r\n\r\n").unwrap();
    answer.split_off(end + 4)
}
