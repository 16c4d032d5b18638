//! Messages to systemd at the start, after an edit and at the end (`sd_notify(3)`), and a SIGHUP during the start.

use std::{
    fs,
    mem::MaybeUninit,
    process::Child,
    thread,
    time::{Duration, Instant},
};

use async_std::task;
use rustix::{
    fs::inotify::{self, CreateFlags, WatchFlags},
    process::{Pid, Signal, kill_process},
};
use sd_notify::NotifyState;

use super::fake_systemd::FakeSystemd;
use crate::{
    daemon::sample,
    running::{DaemonProcess, config_text, keyviz},
    stub::Stub,
    support::{TIMEOUT, eventually},
};

const PEERS: &str = "fanout.peers = ['127.0.0.1:1', '127.0.0.1:2']\n";

/// Starts a daemon as systemd does, with the [`config_text`] of `text`.
fn start(text: &str, watchdog_usec: Option<u32>) -> (DaemonProcess, FakeSystemd) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("config.toml");
    fs::write(&file, config_text(text)).unwrap();
    let systemd = FakeSystemd::in_folder(folder.path());
    let mut command = keyviz(&["run", "--config", file.to_str().unwrap()]);
    systemd.attach(&mut command);
    if let Some(usec) = watchdog_usec {
        command.env("WATCHDOG_USEC", usec.to_string());
    }
    (DaemonProcess::with_command(folder, &file, command), systemd)
}

fn is_ready(message: &str) -> bool {
    message.lines().any(|line| line == "READY=1")
}

#[test]
fn readiness_is_reported_once_with_generation_and_peers() {
    let (daemon, systemd) = start(PEERS, None);
    // When the daemon answers commands, its start is over.
    daemon.ask_socket("status");
    daemon.signal("-TERM");
    let is_stopping = |message: &String| message.contains("STOPPING=1");
    let mut messages = systemd.wait_for_messages("the shutdown", |messages| messages.iter().any(is_stopping));
    messages.truncate(messages.iter().position(is_stopping).unwrap());
    assert_eq!(messages, ["READY=1\nSTATUS=generation 1, 2 peers, none asked yet\n"]);
}

#[test]
fn without_peers_the_status_names_the_key_to_edit() {
    let local = Stub::node("n1", &sample(1));
    let (daemon, systemd) = start(&format!("local.source = 'http'\nlocal.url = 'http://{}'", local.name()), None);
    systemd.wait_for_messages("readiness", |messages| messages.iter().any(|message| is_ready(message)));
    let mend = format!("generation 1, no peers yet: name them in fanout.peers of {}", daemon.file.display());
    assert_eq!(systemd.status(), mend);
}

#[test]
fn a_local_node_that_is_down_is_reported_even_if_it_is_no_peer() {
    let peer = Stub::node("n2", &sample(1));
    let down = "local.source = 'http'\nlocal.url = 'http://127.0.0.1:1'\n";
    let (daemon, systemd) = start(&format!("{down}fanout.peers = ['{}']\n", peer.name()), None);
    assert_eq!(daemon.ask_socket("status")["local"]["last_error"]["reason"], "refused");
    daemon.matrix();
    let status = daemon.ask_socket("status");
    assert_eq!(status["local"]["entry"], "127.0.0.1:1");
    assert_eq!(status["peers"][0]["role"], "peer");
    assert_eq!(status["local"]["last_error"]["reason"], "refused");
    let expected = "generation 1, 1 of 1 peer ok; the node on this host fails (refused)";
    systemd.wait_for_messages("the reason of the failure", |_| systemd.status() == expected);

    daemon.edit(&format!("{down}fanout.peers = ['127.0.0.1:1', '{}']\n", peer.name()));
    assert_ne!(daemon.ask_socket("reload")["result"], "rejected", "the daemon may already have applied it");
    let status = daemon.ask_socket("status");
    assert!(status["local"].is_null());
    assert_eq!(status["peers"][0]["role"], "self");
    assert_eq!(status["peers"][0]["last_error"]["reason"], "refused");
}

#[test]
fn after_all_peers_have_answered_status_says_that_none_is_the_local_node() {
    let (local, peer) = (Stub::node("n1", &sample(1)), Stub::node("n2", &sample(1)));
    let by_name = |stub: &Stub| stub.name().replace("127.0.0.1", "localhost");
    let here = format!("local.source = 'http'\nlocal.url = 'http://{}'\n", local.name());
    let daemon = DaemonProcess::start(&format!("{here}fanout.peers = ['{}']\n", by_name(&peer)));
    let why = || daemon.ask_socket("status")["local"]["why"].clone();
    assert_eq!(why(), "no entry of fanout.peers is known to be it yet");
    daemon.matrix();
    assert_eq!(why(), "no entry of fanout.peers is it");

    daemon.edit(&format!("{here}fanout.peers = ['{}', '{}']\n", by_name(&peer), by_name(&local)));
    daemon.ask_socket("reload");
    assert_eq!(why(), "no entry of fanout.peers is known to be it yet");
    daemon.matrix();
    let status = daemon.ask_socket("status");
    assert!(status["local"].is_null(), "{status}");
    assert_eq!(status["peers"][1]["role"], "self");
}

#[test]
fn an_applied_edit_is_reported_as_a_reload() {
    let (daemon, systemd) = start(PEERS, None);
    let before = monotonic_usec(&NotifyState::monotonic_usec_now().unwrap().to_string());
    daemon.edit(&format!("{PEERS}fanout.timeout = '3s'"));
    daemon.wait_for_fanout_timeout("3s");
    let messages = systemd.wait_for_messages("readiness after the edit", |messages| {
        messages.last().is_some_and(|message| message == "READY=1\nSTATUS=generation 2, 2 peers, none asked yet\n")
    });
    let after = monotonic_usec(&NotifyState::monotonic_usec_now().unwrap().to_string());
    let [_start, reload, _end] = messages.as_slice() else { panic!("{messages:?}") };
    let (reloading, began) = reload.trim_end().split_once('\n').unwrap();
    assert_eq!(reloading, "RELOADING=1");
    assert!((before..=after).contains(&monotonic_usec(began)), "{before}, {began}, {after}");
}

fn monotonic_usec(assignment: &str) -> u64 {
    assignment.strip_prefix("MONOTONIC_USEC=").unwrap().parse().unwrap()
}

#[test]
fn a_refused_edit_stays_in_the_status_until_it_is_corrected() {
    let (daemon, systemd) = start(PEERS, None);
    daemon.edit(&format!("{PEERS}fanout.timeout = 3\nfanout.timeuot = '3s'"));
    assert_eq!(daemon.ask_socket("reload")["result"], "rejected");
    let messages = systemd.wait_for_messages("readiness", |messages| messages.len() >= 3);
    assert!(
        messages[1].starts_with("RELOADING=1\n") && is_ready(&messages[2]),
        "READY=1 follows, because systemd waits for it: {messages:?}"
    );
    let status = systemd.status();
    let refused = format!("; last edit REFUSED: {}:5:18: fanout.timeout: ", daemon.file.display());
    assert!(status.starts_with("generation 1, ") && status.contains(&refused), "{status}");
    assert!(status.ends_with(" (and 1 more)"), "{status}");

    daemon.edit(PEERS);
    assert_ne!(daemon.ask_socket("reload")["result"], "rejected");
    systemd.wait_for_messages("a status without the refused edit", |_| {
        systemd.status() == "generation 1, 2 peers, none asked yet"
    });
}

#[test]
fn the_end_is_reported_before_the_process_exits() {
    let (mut daemon, systemd) = start(PEERS, None);
    daemon.signal("-TERM");
    assert!(daemon.wait_for_exit().success());
    let messages = systemd
        .wait_for_messages("the end", |messages| messages.last().is_some_and(|message| message == "STOPPING=1\n"));
    assert_eq!(messages.len(), 2, "{messages:?}");
}

#[test]
fn watchdog_messages_are_sent_only_if_systemd_wants_them() {
    let pings = |messages: &[String]| messages.iter().filter(|message| *message == "WATCHDOG=1\n").count();
    let (_with_watchdog, systemd) = start(PEERS, Some(1_000_000));
    let (_without_watchdog, other_systemd) = start(PEERS, None);
    let messages = systemd.wait_for_messages("three pings", |messages| pings(messages) >= 3);
    assert!(is_ready(&messages[0]), "READY=1 comes first: {messages:?}");
    assert_eq!(pings(&other_systemd.messages()), 0);
}

fn send_sighup(child: &Child) {
    kill_process(Pid::from_child(child), Signal::HUP).unwrap();
}

/// Checks that the daemon is alive and has handled the signal as a reload.
fn assert_handled(daemon: &mut DaemonProcess) {
    task::block_on(eventually("a reload because of the signal", async || {
        assert_eq!(daemon.child.try_wait().unwrap(), None, "{}", daemon.log());
        daemon.log().contains("] configuration unchanged (signal)").then_some(())
    }));
}

/// The daemon handles signals before it does anything else. The file is long, so that reading it takes some time.
#[test]
fn a_sighup_while_the_file_is_first_read_is_handled_later() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("config.toml");
    fs::write(&file, config_text(PEERS) + &"# a comment\n".repeat(200_000)).unwrap();
    let file_events = inotify::init(CreateFlags::NONBLOCK).unwrap();
    inotify::add_watch(&file_events, &file, WatchFlags::OPEN).unwrap();
    let command = keyviz(&["run", "--config", file.to_str().unwrap()]);
    let mut daemon = DaemonProcess::spawn(folder, &file, command, |child| {
        let mut buffer = [MaybeUninit::uninit(); 1024];
        let mut file_events = inotify::Reader::new(file_events, &mut buffer);
        let begin = Instant::now();
        while file_events.next().is_err() {
            assert!(begin.elapsed() < TIMEOUT, "the daemon did not open the file");
        }
        send_sighup(child);
    });
    assert_handled(&mut daemon);
}

/// Whether the process has a handler for SIGHUP. Before that, the signal ends any process. This is no problem, because
/// systemd sends no SIGHUP before `READY=1`.
fn handles_sighup(child: &Child) -> bool {
    let status = fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap();
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap();
    u64::from_str_radix(caught.trim(), 16).unwrap() & 1 == 1
}

#[test]
fn a_sighup_at_any_moment_of_the_start_is_handled() {
    for delay_us in std::iter::repeat_with(|| fastrand::u64(0..30_000)).take(24) {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("config.toml");
        fs::write(&file, config_text(PEERS)).unwrap();
        let command = keyviz(&["run", "--config", file.to_str().unwrap()]);
        let mut daemon = DaemonProcess::spawn(folder, &file, command, |child| {
            while !handles_sighup(child) {
                thread::yield_now();
            }
            thread::sleep(Duration::from_micros(delay_us));
            send_sighup(child);
        });
        assert_handled(&mut daemon);
    }
}
