//! Nodes that are far away. If `fanout.timeout` allows for that, no other limit may be shorter.

use std::{
    io,
    net::{SocketAddr, TcpListener, TcpStream},
    thread,
    time::Duration,
};

use async_std::task;
use keyviz_fanout::{matrix, questions::MATRIX_PATH};

use crate::{
    daemon::{Daemon, config, sample},
    raft_stub::RaftStub,
    running::DaemonProcess,
    stub::{Action, HEALTH_PATH, Script, Stub, ok_json, response},
    support::eventually,
};

/// More than the default of `fanout.timeout`.
const DELAY: Duration = Duration::from_millis(2200);
const PATIENT: &str = "fanout.timeout = \"25s\"\n";

fn late(delay: Duration, script: Script) -> Script {
    [vec![Action::Pause(delay)], script].concat()
}

fn slow_node() -> Stub {
    Stub::with_script("n1", late(DELAY, ok_json(matrix::encode(&sample(1)))))
}

#[test]
fn status_calls_a_slow_node_ok() {
    let node = slow_node();
    let daemon = DaemonProcess::start(&config(None, &[&node.name()], PATIENT));
    assert_eq!(daemon.ask_socket("status")["peers"][0]["answers"], true);
}

#[test]
fn a_slow_node_comes_back_after_its_breaker_opened() {
    let node = Stub::with_script("n1", Vec::new());
    let daemon = Daemon::start(&config(None, &[&node.name()], &format!("{PATIENT}fanout.breaker_failures = 1\n")));
    node.answer(HEALTH_PATH, late(DELAY, response("200 OK", "ok")));
    assert_eq!(daemon.matrix("").failure(&node.name()).0, "io");
    node.answer(MATRIX_PATH, ok_json(matrix::encode(&sample(1))));
    task::block_on(eventually("the node to be back", async || (daemon.matrix("").status == 200).then_some(())));
}

#[test]
fn the_metrics_call_a_slow_local_node_up() {
    let node = slow_node();
    // Longer than a scrape waits.
    node.answer(HEALTH_PATH, late(Duration::from_millis(3200), response("200 OK", "ok")));
    let daemon = Daemon::start(&config(Some(&node.name()), &[], PATIENT));
    let gauge = async || {
        let metrics = daemon.ask("/metrics").text();
        metrics.lines().find_map(|line| line.strip_prefix("keyviz_fanout_own_node_up ").map(str::to_owned))
    };
    assert_eq!(task::block_on(eventually("the gauge", gauge)), "1");
}

#[test]
fn a_slow_raft_port_tells_the_members() {
    let raft = task::block_on(RaftStub::start("127.0.0.1:0", &[("n1", "127.0.0.1:50051")]));
    let membership = format!("{PATIENT}membership.raft = ['{}']\n", delay_first_connection(raft.address()));
    let daemon = Daemon::start(&config(None, &[], &membership));
    task::block_on(daemon.service.refresh_members());
    let source = &daemon.service.snapshot().member_sources()[0];
    assert_eq!((&source.error, source.members.len()), (&None, 1));
}

/// An address that passes one connection on to `server`, after [`DELAY`].
fn delay_first_connection(server: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        let (client, _) = listener.accept().unwrap();
        drop(listener);
        thread::sleep(DELAY);
        let server = TcpStream::connect(server).unwrap();
        thread::scope(|copies| {
            copies.spawn(|| io::copy(&mut &client, &mut &server));
            let _ = io::copy(&mut &server, &mut &client);
        });
    });
    address
}
