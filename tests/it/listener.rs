//! The daemon's listener with thousands of connections, and with too few file descriptors.

use std::{
    io::{Read, Write},
    net::TcpStream,
    path::Path,
    process::Command,
    thread,
    time::Duration,
};

use async_std::task;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit, setrlimit};

use crate::{
    daemon::sample,
    running::{DaemonProcess, config_text, get, keyviz, run_with_files},
    stub::Stub,
    support::{TIMEOUT, eventually, left_out},
};

const READY: &str = "/admin/readyz";
/// Open files besides the accepted connections: listener, event loop, configuration, connections that are being
/// refused.
const OTHER_FILES: usize = 128;

/// A daemon with two healthy nodes.
struct Setup {
    _nodes: [Stub; 2],
    daemon: DaemonProcess,
}

impl Setup {
    /// Starts the daemon with these keys. `command` can change the command.
    fn start(keys: &str, command: impl FnOnce(Command, &Path) -> Command) -> Self {
        let nodes = [1, 2].map(|number| Stub::node(&format!("n{number}"), &sample(number)));
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("config.toml");
        std::fs::write(&file, config_text(&with_peers(keys, &nodes))).unwrap();
        let run = keyviz(&["run", "--config", file.to_str().unwrap()]);
        let daemon = DaemonProcess::with_command(folder, &file, command(run, &file));
        Self { _nodes: nodes, daemon }
    }

    /// Starts the daemon with a limit on open files.
    fn with_files(limit: u32) -> Self {
        Self::start("", |_, file| run_with_files(limit, file))
    }

    /// Opens `size` connections.
    fn connect(&self, size: usize) -> Vec<TcpStream> {
        (0..size).map(|_| TcpStream::connect(self.daemon.address).unwrap()).collect()
    }

    /// Waits until the daemon answers with the merged matrix of both nodes.
    fn wait_for_matrix(&self) {
        let asked = async || {
            let answer = get(self.daemon.address, keyviz_fanout::questions::MATRIX_PATH, "")?;
            (answer.status == 200).then(|| assert_eq!(answer.header("X-Keyviz-Responded"), Some("2/2")))
        };
        task::block_on(eventually("a merged matrix", asked));
    }

    /// Waits until the daemon answers with its metrics, and returns the value of `series`.
    fn metric(&self, series: &str) -> u64 {
        let asked = async || {
            let answer = get(self.daemon.address, "/metrics", "").filter(|answer| answer.status == 200)?;
            let value = answer.body.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
            Some(value.unwrap_or_else(|| panic!("no {series} in {}", answer.body)).parse().unwrap())
        };
        task::block_on(eventually("metrics", asked))
    }

    /// Changes the limit on open files of the running daemon.
    fn limit_files(&self, files: u64) {
        let pid = Pid::from_raw(i32::try_from(self.daemon.child.id()).unwrap()).unwrap();
        let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
        prlimit(Some(pid), Resource::Nofile, Rlimit { current: Some(files), maximum }).unwrap();
    }
}

fn with_peers(keys: &str, [one, two]: &[Stub; 2]) -> String {
    format!("{keys}\nfanout.peers = ['{}', '{}']\n", one.name(), two.name())
}

#[test]
fn ten_thousand_half_open_connections_do_not_block_others() {
    const CROWD: usize = 10_000;
    let needed = CROWD as u64 + 2000;
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if maximum.is_some_and(|maximum| maximum < needed) {
        return left_out(&format!("it needs {needed} open files, and the hard limit is lower"));
    }
    if current.is_some_and(|current| current < needed) {
        setrlimit(Resource::Nofile, Rlimit { current: Some(needed), maximum }).unwrap();
    }
    let setup = Setup::start("", |command, _| command);
    let mut held = setup.connect(CROWD / 2);
    for client in held.iter_mut().step_by(2) {
        // The daemon may already have closed this connection.
        let _ = client.write_all(b"GET /admin/healthz HTTP/1.1\r\nHost: local");
    }
    held.extend(setup.connect(CROWD / 2));
    for _ in 0..10 {
        setup.wait_for_matrix();
        assert_eq!(setup.daemon.get(READY).status, 200);
    }
    assert!(setup.daemon.usage().files <= 1024 + OTHER_FILES, "{:?}", setup.daemon.usage());
    assert!(setup.metric("keyviz_fanout_connections") <= 1024);
    let over = setup.metric("keyviz_fanout_connections_refused_total{reason=\"limit\"}");
    let closed = over + setup.metric("keyviz_fanout_connections_evicted_total");
    assert!(closed > 0);
    drop(held);
    setup.wait_for_matrix();
}

#[test]
fn with_few_file_descriptors_the_daemon_warns_and_works() {
    let setup = Setup::with_files(64);
    let log = setup.daemon.log();
    assert!(log.contains("this process may open only 64 files") && log.contains("LimitNOFILE="), "{log}");
    assert_eq!(setup.metric("process_max_fds"), 64);
    let held = setup.connect(100);
    // The daemon closes idle connections to get free descriptors.
    assert!(setup.metric("keyviz_fanout_accept_errors_total") > 0);
    drop(held);
    setup.wait_for_matrix();
}

#[test]
fn without_free_file_descriptors_the_daemon_waits_and_recovers() {
    let setup = Setup::start("", |command, _| command);
    setup.wait_for_matrix();
    // Less than the number of files that are open now.
    setup.limit_files(4);
    let mut waiting = TcpStream::connect(setup.daemon.address).unwrap();
    waiting.write_all(b"GET /admin/readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
    let logged = async || setup.daemon.log().contains("accept a connection: Too many open files").then_some(());
    task::block_on(eventually("an error in the log", logged));
    thread::sleep(Duration::from_secs(3));
    let errors = setup.daemon.log().matches("accept a connection").count();
    assert!(errors <= 5, "at most one log line per second: {errors}");
    setup.limit_files(1000);
    waiting.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut answer = String::new();
    waiting.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    setup.wait_for_matrix();
    let failures = setup.metric("keyviz_fanout_accept_errors_total");
    assert!((1..1000).contains(&failures), "the daemon pauses between two attempts: {failures}");
}

#[test]
fn a_call_without_a_free_descriptor_is_overload_and_opens_no_breaker() {
    let setup = Setup::start("fanout.breaker_failures = 1", |command, _| command);
    setup.wait_for_matrix();
    let ask = || {
        let mut client = TcpStream::connect(setup.daemon.address).unwrap();
        client.set_read_timeout(Some(Duration::from_millis(500))).unwrap();
        let path = keyviz_fanout::questions::MATRIX_PATH;
        write!(client, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
        let mut answer = String::new();
        let _ = client.read_to_string(&mut answer);
        answer
    };
    // With one of these limits, there is a descriptor for the client, but none for a call to a node.
    let open = setup.daemon.usage().files as u64;
    let mut limits = (open - 3..open + 6).cycle();
    let overloaded = async || {
        setup.limit_files(limits.next().unwrap());
        ask().contains(r#""reason":"overload""#).then_some(())
    };
    task::block_on(eventually("a call without a descriptor", overloaded));
    setup.limit_files(1000);
    let answer = ask();
    assert!(!answer.contains("breaker_open"), "{answer}");
    setup.wait_for_matrix();
}
