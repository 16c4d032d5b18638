//! The commands of the binary: output, exit codes and signals.

use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    path::Path,
    process::{Child, ChildStdout, Command, Output, Stdio},
};

use async_std::task;
use keyviz_fanout::demo::{Cluster, Options};
use serde_json::Value;
use tempfile::TempDir;

use crate::{
    running::{get, keyviz},
    support::{LONG_TIMEOUT, TIMEOUT, eventually},
};

/// The exit code, standard output and standard error of a command.
struct CommandOutput {
    code: Option<i32>,
    out: String,
    err: String,
}

fn output_of(mut command: Command) -> CommandOutput {
    let Output { status, stdout, stderr } = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    CommandOutput { code: status.code(), out: text(stdout), err: text(stderr) }
}

fn run(arguments: &[&str]) -> CommandOutput {
    output_of(keyviz(arguments))
}

/// A new folder with this `config.toml`, and the path of the file. The folder is deleted when dropped.
fn config(text: &str) -> (TempDir, String) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("config.toml");
    fs::write(&path, text).unwrap();
    let path = path.to_str().unwrap().to_owned();
    (folder, path)
}

/// A configuration with these peers.
fn peers(addresses: &[SocketAddr]) -> String {
    let quoted: Vec<_> = addresses.iter().map(|address| format!("\"{address}\"")).collect();
    format!("auth.mode = 'none'\n{LONG_TIMEOUT}fanout.peers = [{}]\n", quoted.join(", "))
}

/// An address with a closed port.
fn closed_port() -> SocketAddr {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap()
}

/// A command that runs until it is stopped. Dropping it kills the process.
pub(crate) struct RunningCommand {
    child: Child,
    pub(crate) out: BufReader<ChildStdout>,
}

impl RunningCommand {
    pub(crate) fn start(mut command: Command) -> Self {
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let out = BufReader::new(child.stdout.take().unwrap());
        Self { child, out }
    }

    fn signal(&self, signal: &str) {
        assert!(Command::new("kill").args([signal, &self.child.id().to_string()]).status().unwrap().success());
    }

    /// Waits until the process has exited, and returns the exit code.
    fn wait_for_exit(&mut self) -> Option<i32> {
        task::block_on(eventually("the end of the process", async || self.child.try_wait().unwrap())).code()
    }
}

impl Drop for RunningCommand {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Starts the demo. Returns its URL and the addresses of its nodes.
fn demo() -> (RunningCommand, String, Vec<SocketAddr>) {
    let mut demo = RunningCommand::start(keyviz(&["demo", "--nodes", "2", "--listen", "127.0.0.1:0"]));
    let mut lines = demo.out.by_ref().lines().map(Result::unwrap);
    let first = lines.next().unwrap();
    let nodes = first.strip_prefix("A simulated cluster of 2 nodes: ").unwrap();
    let nodes = nodes.split(' ').map(|node| node.parse().unwrap()).collect();
    let open = lines.find(|line| line.starts_with("Open")).unwrap();
    let url = open.split_whitespace().nth(1).unwrap().strip_suffix("/admin/keyviz/").unwrap().to_owned();
    drop(lines);
    (demo, url, nodes)
}

/// Starts a daemon with this peer. Returns its address.
fn daemon(peer: SocketAddr) -> (RunningCommand, SocketAddr, TempDir) {
    let text = format!("server.listen = '127.0.0.1:0'\n{}", peers(&[peer]));
    let (folder, path) = config(&text);
    let log = folder.path().join("log");
    let mut command = keyviz(&["run", "--config", &path]);
    command.stderr(fs::File::create(&log).unwrap());
    let daemon = RunningCommand::start(command);
    let address = task::block_on(eventually("the daemon's address in its log", async || {
        let log = fs::read_to_string(&log).unwrap();
        let (_, rest) = log.split_once("listening on http://")?;
        Some(rest.split_once(',')?.0.parse().unwrap())
    }));
    (daemon, address, folder)
}

#[test]
fn version_and_help_exit_with_0() {
    let version = run(&["--version"]);
    assert_eq!(
        (version.code, version.out.as_str()),
        (Some(0), concat!("keyviz-fanout ", env!("CARGO_PKG_VERSION"), "\n"))
    );
    let help = run(&["--help"]);
    assert_eq!(help.code, Some(0));
    for command in
        ["run", "check", "demo", "login", "query", "keys", "findings", "export", "open", "peers", "reload", "status"]
    {
        assert!(help.out.contains(&format!("\n  {command} ")), "{}", help.out);
        assert_eq!(run(&[command, "--help"]).code, Some(0));
    }
}

#[test]
fn wrong_usage_exits_with_2_and_a_message() {
    for (arguments, message) in [
        (&["serve"][..], "unrecognized subcommand 'serve'"),
        (&["query", "--rows", "0"], "0 is not in 1..=1024"),
        (&["query", "--series", "hits"], "series must be one of"),
        (&["query", "--from", "soon"], "is not a time"),
        (&["query", "--from", "2999-01-01", "--url", "http://127.0.0.1:1"], "--from is in the future"),
        (&["findings", "--from", "2999-01-01", "--url", "http://127.0.0.1:1"], "--from is in the future"),
        (&["status", "--url", "http://a:1"], "`keyviz-fanout peers --url http://a:1`"),
        (&["query", "--url", "localhost:8090"], "write http://host:port"),
        (&["demo", "--nodes", "0"], "0 is not in 1..=64"),
        (&["demo", "--config", "x.toml"], "the demo reads no file"),
        (&["check", "--config", "x.toml", "y.toml"], "check takes one file"),
        (&["query", "--session", "value"], "--session needs @FILE"),
        (&["query", "--session", "@/nonexistent/session"], "read the session from /nonexistent/session"),
    ] {
        let output = run(arguments);
        assert_eq!(output.code, Some(2), "{arguments:?}: {}", output.err);
        assert!(output.err.contains(message), "{arguments:?}: {}", output.err);
    }
}

#[test]
fn check_has_different_exit_codes_for_invalid_and_missing_files() {
    let (_folder, good) = config("fanout.peers = ['a:1']");
    assert_eq!(run(&["check", &good]).code, Some(0));
    let (_folder, bad) = config("fanout.peers = ['a:1']\nfanout.timeout = 3\n");
    let output = run(&["check", &bad]);
    assert_eq!(output.code, Some(1));
    assert!(output.out.starts_with(&format!("{bad}:2:18: fanout.timeout: ")), "{}", output.out);
    assert_eq!(run(&["check", "/nonexistent/config.toml"]).code, Some(2));
}

#[test]
fn run_with_an_invalid_configuration_exits_with_78() {
    let (_folder, path) = config("fanout.peers = ['a:1']\nfanout.timeuot = '3s'\n");
    for arguments in [&["--config", &path][..], &["run", "--config", &path]] {
        let output = run(arguments);
        assert_eq!(output.code, Some(78));
        assert!(output.err.contains(&format!("{path}:2:8: fanout.timeuot: ")), "{}", output.err);
        assert!(output.err.contains("fanout.timeout"), "{}", output.err);
    }
}

#[test]
fn a_missing_configuration_file_is_an_error_with_all_searched_paths() {
    let named = run(&["--config", "/nonexistent/one.toml"]);
    assert_eq!(named.code, Some(2));
    assert!(named.err.contains("/nonexistent/one.toml"), "{}", named.err);

    for command in ["run", "query", "peers"] {
        let mut by_variable = keyviz(&[command]);
        by_variable.env("KEYVIZ_FANOUT_CONFIG", "/nonexistent/two.toml");
        let by_variable = output_of(by_variable);
        assert_eq!(by_variable.code, Some(2), "{command}");
        assert!(by_variable.err.contains("/nonexistent/two.toml"), "{command}: {}", by_variable.err);
    }

    if !Path::new("/etc/keyviz-fanout/config.toml").exists() {
        let none = run(&[]);
        assert_eq!(none.code, Some(2));
        for place in ["/nonexistent/.config/keyviz-fanout/config.toml", "/etc/keyviz-fanout/config.toml"] {
            assert!(none.err.contains(place), "{}", none.err);
        }
    }
}

#[test]
fn a_port_in_use_exits_with_1_and_names_the_key() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap();
    let (_folder, path) = config(&format!("server.listen = '{address}'\nfanout.peers = ['a:1']\n"));
    let output = run(&["run", "--config", &path]);
    assert_eq!(output.code, Some(1));
    assert!(output.err.contains(&format!("listen on {address} (server.listen): ")), "{}", output.err);
}

/// The status of `/admin/readyz`. `None` if the connection fails, which can happen at the moment of the signal.
fn ready(address: SocketAddr) -> Option<u16> {
    get(address, "/admin/readyz", "").map(|answer| answer.status)
}

/// The peer accepts the call and closes it only after the signal. So the request is still open during the shutdown.
#[test]
fn after_a_signal_open_requests_finish_and_the_exit_code_is_0() {
    for signal in ["-TERM", "-INT"] {
        let peer = TcpListener::bind("127.0.0.1:0").unwrap();
        let (mut daemon, address, _folder) = daemon(peer.local_addr().unwrap());
        let mut client = TcpStream::connect(address).unwrap();
        client.set_read_timeout(Some(TIMEOUT)).unwrap();
        client.write_all(b"GET /admin/api/v1/keyviz/matrix HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        let called = peer.accept().unwrap();
        daemon.signal(signal);
        let drains = async || ready(address).filter(|status| *status == 503).map(drop);
        task::block_on(eventually("the shutdown to begin", drains));
        drop((called, peer));
        let mut answer = String::new();
        client.read_to_string(&mut answer).unwrap();
        assert!(answer.starts_with("HTTP/1.1 503"), "{signal}: {answer}");
        assert!(answer.contains("no_node_answered"), "{signal}: {answer}");
        assert_eq!(daemon.wait_for_exit(), Some(0), "{signal}");
    }
}

#[test]
fn query_works_in_every_format() {
    let (mut demo, url, _) = demo();
    let query = |format| {
        // On a busy machine, the demo's nodes may miss their deadline.
        let answered = async || {
            let output = run(&["query", "--url", &url, "--series", "reads", "--rows", "5", "--format", format]);
            (!output.err.contains("deadline")).then_some(output)
        };
        let output = task::block_on(eventually("an answer of the demo", answered));
        assert_eq!(output.code, Some(0), "{format}: {}", output.err);
        output.out
    };
    let answer: Value = serde_json::from_str(&query("json")).unwrap();
    assert_eq!(answer["rows"].as_array().unwrap().len(), 5);
    assert_eq!(answer["fanout"]["expected"], 2);
    assert!(query("table").contains("of 2 nodes)"));
    assert!(query("heatmap").starts_with("5 rows × "));
    let csv = query("csv");
    let columns: Vec<_> = csv.lines().map(|line| line.split(',').count()).collect();
    assert!(columns.len() > 5 && columns.iter().all(|count| *count >= columns[0]), "{csv}");
    demo.signal("-INT");
    assert_eq!(demo.wait_for_exit(), Some(0));
}

/// `--help` is added, so that the command does not need the demo.
#[test]
fn the_command_that_the_demo_prints_is_valid() {
    let (mut demo, ..) = demo();
    let lines = demo.out.by_ref().lines().map(Result::unwrap);
    let try_this = lines.take_while(|line| !line.starts_with("Ctrl-C")).find(|line| line.starts_with("Try")).unwrap();
    let command = format!("{} --help", try_this.trim_start_matches("Try").trim());
    let shell = Command::new("sh").args(["-c", &command]).output().unwrap();
    assert!(shell.status.success(), "{command}: {}", String::from_utf8_lossy(&shell.stderr));
}

#[test]
fn query_names_the_daemon_that_it_can_not_reach() {
    let url = format!("http://{}", closed_port());
    let output = run(&["query", "--url", &url]);
    assert_eq!((output.code, output.out.as_str()), (Some(1), ""));
    assert!(output.err.contains(&format!("the request to {url} failed: ")), "{}", output.err);
}

#[test]
fn peers_lists_all_nodes_and_exits_with_1_if_one_does_not_answer() {
    let cluster = Cluster::start(Options { nodes: 2, outages: None, ..Options::default() }).unwrap();
    let [one, other] = cluster.addresses()[..] else { panic!("two nodes") };
    let (_folder, path) = config(&peers(&[one, other]));
    let all = run(&["peers", "--config", &path]);
    assert_eq!(all.code, Some(0), "{}{}", all.out, all.err);
    assert!(all.out.ends_with("2 of 2 nodes answered\n"), "{}", all.out);

    let dead = closed_port();
    let (_folder, path) = config(&peers(&[one, dead]));
    let some = run(&["peers", "--config", &path]);
    assert_eq!(some.code, Some(1), "{}{}", some.out, some.err);
    let line = some.out.lines().find(|line| line.contains(&dead.to_string())).unwrap();
    assert!(line.contains("refused"), "{line}");
    assert!(some.out.ends_with("1 of 2 nodes answered\n"), "{}", some.out);

    let (_folder, path) = config(&format!("fanout.peers = ['{one}']"));
    let without_session = run(&["peers", "--config", &path]);
    assert_eq!(without_session.code, Some(2));
    assert!(without_session.err.contains("--session @FILE"), "{}", without_session.err);
}
