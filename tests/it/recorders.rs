//! Which daemons record if there is one on each host, and what the others answer.

mod hosts;

use std::{env, fs, sync::Arc, time::Duration};

use async_std::task;
use jiff::Timestamp;
use keyviz_fanout::{config, questions::MATRIX_PATH};
use serde_json::Value;
use tempfile::TempDir;

use crate::{
    daemon::{Daemon, config as text, get},
    network::{A, B, Network, NodeAnswer},
    support::eventually,
};
use hosts::Hosts;

const SECOND: Duration = Duration::from_secs(1);

/// Hosts with windows of a second. All daemons run.
fn start(count: usize, record: &'static str) -> (TempDir, Arc<Hosts>) {
    let folder = tempfile::tempdir().unwrap();
    let hosts = Hosts::start(count, SECOND, 20, folder.path().to_owned(), record);
    (1..=count).for_each(|host| hosts.start_daemon(host));
    (folder, hosts)
}

/// The daemons that record now.
async fn recorders(hosts: &Arc<Hosts>, count: usize) -> Vec<usize> {
    let mut found = Vec::new();
    for host in 1..=count {
        let ready = hosts.ask(host, "/admin/readyz").await;
        if ready.is_ok_and(|ready| ready.header("X-Keyviz-Recorded-Ms").is_some()) {
            found.push(host);
        }
    }
    found
}

async fn wait_for_recorders(hosts: &Arc<Hosts>, count: usize, expected: &[usize]) {
    let what = format!("{expected:?} to record");
    eventually(&what, async || (recorders(hosts, count).await == expected).then_some(())).await;
}

/// Waits until the daemon of a host shows every window until now, each with the counts of all nodes.
async fn wait_for_all(hosts: &Hosts, host: usize) {
    wait_for_windows(hosts, host, false).await;
}

/// The same. If `itself`, it must not ask another daemon for them.
async fn wait_for_windows(hosts: &Hosts, host: usize, itself: bool) {
    let now = Timestamp::now().as_millisecond();
    let mut mistakes = Vec::new();
    for _ in 0..200 {
        mistakes = match hosts.matrix(host, itself).await {
            Some(matrix) => hosts.mistakes(&matrix, now),
            None => vec!["no matrix".to_owned()],
        };
        if mistakes.is_empty() {
            return;
        }
        task::sleep(SECOND / 4).await;
    }
    panic!("host {host}: {mistakes:#?}");
}

#[test]
fn two_daemons_record_and_no_window_is_lost_when_they_and_nodes_die() {
    const HOSTS: usize = 6;
    task::block_on(async {
        let (_folder, hosts) = start(HOSTS, "auto");
        wait_for_recorders(&hosts, HOSTS, &[1, 2]).await;
        for host in 1..=HOSTS {
            wait_for_all(&hosts, host).await;
        }
        assert!(hosts.passed_on_to(1) + hosts.passed_on_to(2) > 0);

        hosts.stop_daemon(1).await;
        hosts.set_node(5, false);
        wait_for_recorders(&hosts, HOSTS, &[2, 3]).await;
        hosts.stop_daemon(2).await;
        hosts.set_node(5, true);
        wait_for_recorders(&hosts, HOSTS, &[3, 4]).await;
        hosts.set_node(3, false);
        for host in [4, 6] {
            hosts.set_node(3, true);
            wait_for_all(&hosts, host).await;
        }

        // They come back, and the others stand by again.
        hosts.start_daemon(1);
        hosts.start_daemon(2);
        wait_for_recorders(&hosts, HOSTS, &[1, 2]).await;
        for host in 1..=HOSTS {
            wait_for_all(&hosts, host).await;
        }
    });
}

#[test]
fn what_nodes_have_forgotten_a_daemon_copies_from_the_other_one() {
    task::block_on(async {
        let (folder, hosts) = start(3, "auto");
        wait_for_recorders(&hosts, 3, &[1, 2]).await;
        wait_for_windows(&hosts, 2, true).await;
        // It was away while a node has restarted, and later it has a new disk.
        for disk_is_new in [false, true] {
            hosts.stop_daemon(1).await;
            task::sleep(3 * SECOND).await;
            hosts.restart_node(3, hosts.recorded_until(2).await.unwrap());
            if disk_is_new {
                fs::remove_dir_all(folder.path().join("1")).unwrap();
            }
            hosts.start_daemon(1);
            wait_for_windows(&hosts, 1, true).await;
        }
    });
}

#[test]
fn a_long_history_is_copied_to_the_daemons_that_record_and_then_they_are_enough() {
    task::block_on(async {
        let folder = tempfile::tempdir().unwrap();
        // More than an hour, which makes a difference.
        let hosts = Hosts::start(3, 3 * SECOND, 1250, folder.path().to_owned(), "auto");
        hosts.start_daemon(3);
        wait_for_windows(&hosts, 3, true).await;
        let recorded = eventually("everything to be recorded", async || hosts.recorded_until(3).await).await;
        (1..=3).for_each(|node| hosts.restart_node(node, recorded));
        hosts.start_daemon(1);
        hosts.start_daemon(2);
        wait_for_windows(&hosts, 1, true).await;
        wait_for_windows(&hosts, 2, true).await;
        wait_for_recorders(&hosts, 3, &[1, 2]).await;
    });
}

#[test]
fn what_a_stand_in_has_recorded_stays_when_the_others_come_back() {
    task::block_on(async {
        let (_folder, hosts) = start(3, "auto");
        wait_for_recorders(&hosts, 3, &[1, 2]).await;
        wait_for_windows(&hosts, 1, true).await;
        hosts.stop_daemon(1).await;
        hosts.stop_daemon(2).await;
        let later = Timestamp::now().as_millisecond() + 2000;
        let recorded =
            eventually("the stand-in", async || hosts.recorded_until(3).await.filter(|until| *until > later)).await;
        (1..=3).for_each(|node| hosts.restart_node(node, recorded));
        hosts.start_daemon(1);
        hosts.start_daemon(2);
        wait_for_windows(&hosts, 1, true).await;
        wait_for_recorders(&hosts, 3, &[1, 2]).await;
    });
}

#[test]
fn one_daemon_asks_for_hot_keys_and_the_next_one_copies_them() {
    const KEYS: &str = "/admin/api/v1/keyviz/matrix?by=key";
    task::block_on(async {
        let (_folder, hosts) = start(4, "auto");
        wait_for_recorders(&hosts, 4, &[1, 2]).await;
        let keys = async |host, query: &str| -> Option<Value> {
            hosts.ask_itself(host, &format!("{KEYS}{query}")).await.ok()?.body_json().await.ok()
        };
        let columns =
            async || keys(2, "").await.map_or(0, |keys| keys["column_unix_ms"].as_array().map_or(0, Vec::len));
        // On a busy machine, the second one may miss an answer of the first one, and then asks the nodes.
        eventually("windows with hot keys for which only one daemon has asked", async || {
            let asked = || [2, 3, 4].map(|host| hosts.questions_for_hot_keys(host));
            let (before, known) = (asked(), columns().await);
            eventually("more windows with hot keys", async || (columns().await > known + 2).then_some(())).await;
            (asked() == before).then_some(())
        })
        .await;
        let copied = keys(2, "").await.unwrap();
        let end = copied["column_unix_ms"].as_array().unwrap().last().unwrap().as_i64().unwrap();
        let column = format!("&from_unix_ms={end}&to_unix_ms={}", end + 1);
        assert_eq!(keys(1, &column).await.unwrap()["rows"], keys(2, &column).await.unwrap()["rows"]);
    });
}

/// Waits until the daemon of each host has exactly these notes.
async fn wait_for_notes(hosts: &Arc<Hosts>, numbers: &[usize], passed_on: bool, expected: &[&str]) {
    eventually(&format!("the notes {expected:?} on {numbers:?}"), async || {
        for number in numbers {
            if !hosts.notes(*number, passed_on).await.keys().eq(expected) {
                return None;
            }
        }
        Some(())
    })
    .await;
}

#[test]
fn notes_are_the_same_on_all_hosts_and_outlive_the_first_daemon() {
    task::block_on(async {
        let (_folder, hosts) = start(3, "auto");
        wait_for_recorders(&hosts, 3, &[1, 2]).await;
        let note = async |number, text| {
            eventually("a note", async || {
                hosts.note(number, text).await.is_ok_and(|answer| answer.status() == 201).then_some(())
            })
            .await;
        };
        for (number, text) in [(3, "a"), (2, "b"), (1, "c")] {
            note(number, text).await;
        }
        wait_for_notes(&hosts, &[1, 2, 3], true, &["a", "b", "c"]).await;
        let id = hosts.notes(3, true).await["a"];
        eventually("a note to be deleted", async || {
            hosts.delete_note(3, id).await.is_ok_and(|answer| answer.status() == 204).then_some(())
        })
        .await;
        wait_for_notes(&hosts, &[1, 2], false, &["b", "c"]).await;
        assert_eq!(hosts.notes(1, false).await, hosts.notes(2, false).await);

        // The next one keeps them, and tells the first one what has happened.
        hosts.stop_daemon(1).await;
        wait_for_notes(&hosts, &[2, 3], true, &["b", "c"]).await;
        wait_for_recorders(&hosts, 3, &[2, 3]).await;
        note(3, "d").await;
        eventually("another note to be deleted", async || {
            let id = *hosts.notes(2, false).await.get("b")?;
            hosts.delete_note(2, id).await.is_ok_and(|answer| answer.status() == 204).then_some(())
        })
        .await;
        hosts.start_daemon(1);
        wait_for_notes(&hosts, &[1, 2, 3], true, &["c", "d"]).await;
        wait_for_notes(&hosts, &[1, 2], false, &["c", "d"]).await;
    });
}

#[test]
fn a_daemon_tells_only_those_of_its_cluster_that_it_records() {
    task::block_on(async {
        let (_folder, hosts) = start(2, "auto");
        wait_for_recorders(&hosts, 2, &[1, 2]).await;
        // Another cluster can have nodes on the same hosts, and they can have the same ids.
        for (node, is_told) in [("10.0.0.1:8080", true), ("10.0.0.2:8080", true), ("10.0.0.1:9080", false)] {
            let ready = hosts.ask(1, &format!("/admin/readyz?node={node}")).await.unwrap();
            assert_eq!((ready.status().into(), ready.header("X-Keyviz-Recorded-Ms").is_some()), (200, is_told));
        }
    });
}

#[test]
fn a_daemon_that_records_more_than_the_others_goes_on() {
    task::block_on(async {
        let folder = tempfile::tempdir().unwrap();
        let hosts = Hosts::start(5, SECOND, 20, folder.path().to_owned(), "auto");
        for (number, hot_keys, days) in [(1, false, 7), (2, false, 7), (3, true, 7), (4, false, 1), (5, false, 30)] {
            hosts.start_daemon_with(number, &format!("history.hot_keys = {hot_keys}\nhistory.keep = '{days}days'"));
        }
        wait_for_recorders(&hosts, 5, &[1, 2, 3, 5]).await;
    });
}

#[test]
fn a_daemon_that_always_records_does_so_although_two_others_do() {
    task::block_on(async {
        let (_folder, hosts) = start(3, "always");
        wait_for_recorders(&hosts, 3, &[1, 2, 3]).await;
    });
}

/// The daemon beside the node at [`B`]. It has recorded an hour.
const RECORDER: &str = "192.0.2.2:8090";

/// A daemon beside the node at [`A`] that has no history. [`RECORDER`] answers requests for the matrix with `answer`.
fn beside_recorder(more: &str, answer: NodeAnswer) -> (Network, Daemon) {
    let network = Network::of(&[A, B]);
    let ready = NodeAnswer::new(200, "ok\n").with_header("X-Keyviz-Recorded-Ms", "3600000");
    network.set_answer(RECORDER, "/admin/readyz", ready);
    network.set_answer(RECORDER, MATRIX_PATH, answer);
    let daemon = Daemon::with_client(network.clone(), &text(Some(A), &[B], more));
    task::spawn(Arc::clone(&daemon.service).keep_history());
    (network, daemon)
}

const OPEN: &str = "server.listen = '0.0.0.0:8090'\nserver.allow_insecure = true\n";

#[test]
fn another_daemon_gets_the_callers_session_and_its_answer_is_passed_on() {
    let (network, daemon) = beside_recorder(OPEN, NodeAnswer::new(200, "{}").with_header("X-Keyviz-Responded", "2/2"));
    let answer = task::block_on(eventually("the answer of the other daemon", async || {
        Some(
            daemon
                .respond(get(&format!("{MATRIX_PATH}?rows=5"), &[("Cookie", "other=1; admin_session=of-user")]))
                .await,
        )
        .filter(|answer| answer.header("X-Keyviz-Answered-By").is_some())
    }));
    assert_eq!((answer.status, &*answer.text()), (200, "{}"));
    assert_eq!(
        (answer.header("X-Keyviz-Answered-By"), answer.header("X-Keyviz-Responded")),
        (Some(RECORDER), Some("2/2"))
    );
    let call = network.calls(RECORDER, MATRIX_PATH).pop().unwrap();
    assert_eq!((&*call.query, call.cookie.as_deref(), call.guard), ("rows=5", Some("admin_session=of-user"), None));
    assert!(network.calls(RECORDER, "/admin/readyz").iter().all(|call| call.cookie.is_none()));

    // Without a session, nobody is asked. What another daemon passes on stays here.
    let calls = network.calls(RECORDER, MATRIX_PATH).len();
    assert_eq!(daemon.send(get(MATRIX_PATH, &[])).status, 401);
    let from_another = [("Cookie", "admin_session=of-user"), ("X-Keyviz-Asked-For", "caller")];
    daemon.send(get(MATRIX_PATH, &from_another)).assert_responded(2, 2);
    assert_eq!(daemon.ask(&format!("{MATRIX_PATH}?node=n2")).json()["fanout"]["expected"], 1);
    let from_aggregator = [("Cookie", "admin_session=of-user"), ("X-Admin-Fanout-Peer", "1")];
    assert_eq!(daemon.send(get(MATRIX_PATH, &from_aggregator)).status, 200);
    assert_eq!(network.calls(RECORDER, MATRIX_PATH).len(), calls);
}

#[test]
fn a_session_gets_no_more_through_another_daemon_than_the_nodes_allow() {
    const NOTES: &str = "/admin/api/v1/keyviz/notes";
    let (network, daemon) = beside_recorder(OPEN, NodeAnswer::new(200, "{}"));
    network.set_answer(RECORDER, NOTES, NodeAnswer::new(200, r#"{"notes":[]}"#));
    task::block_on(eventually("the notes of the other daemon", async || {
        (daemon.respond(get(NOTES, &[("Cookie", "admin_session=of-user")])).await.status == 200).then_some(())
    }));
    network.set_answer(A, "/admin/api/v1/keyviz/hotkeys", NodeAnswer::error(403, "forbidden"));
    assert_eq!(daemon.ask(&format!("{MATRIX_PATH}?by=key")).status, 403);
    network.set_answer(A, MATRIX_PATH, NodeAnswer::error(401, "unauthenticated"));
    assert_eq!(daemon.ask(NOTES).status, 401);
}

#[test]
fn if_the_other_daemon_has_no_answer_the_nodes_are_asked() {
    let (network, daemon) = beside_recorder(OPEN, NodeAnswer::error(503, "internal"));
    task::block_on(eventually("a question to the other daemon", async || {
        daemon.respond(get(MATRIX_PATH, &[("Cookie", "admin_session=of-user")])).await.assert_responded(2, 2);
        (!network.calls(RECORDER, MATRIX_PATH).is_empty()).then_some(())
    }));
}

#[test]
fn if_the_other_daemon_hangs_the_nodes_are_asked_soon() {
    let (network, daemon) = beside_recorder(OPEN, NodeAnswer::never());
    // A request fails after 30 seconds. Long answers may take longer, but only as long as the other daemon answers at all.
    task::block_on(eventually("a question to the other daemon", async || {
        daemon.respond(get(MATRIX_PATH, &[("Cookie", "admin_session=of-user")])).await.assert_responded(2, 2);
        (!network.calls(RECORDER, MATRIX_PATH).is_empty()).then_some(())
    }));
}

#[test]
fn no_session_goes_to_the_daemon_beside_a_node_that_has_left() {
    let (network, daemon) = beside_recorder(OPEN, NodeAnswer::new(200, "{}"));
    let ask = async || daemon.respond(get(MATRIX_PATH, &[("Cookie", "admin_session=of-user")])).await;
    task::block_on(async {
        eventually("the answer of the other daemon", async || {
            ask().await.header("X-Keyviz-Answered-By").is_some().then_some(())
        })
        .await;
        daemon.service.apply(config::load(&text(Some(A), &[], OPEN), None).unwrap()).unwrap();
        let calls = network.calls(RECORDER, MATRIX_PATH).len();
        ask().await.assert_responded(1, 1);
        assert_eq!(network.calls(RECORDER, MATRIX_PATH).len(), calls);
    });
}

#[test]
fn a_node_is_asked_once_for_the_times_of_its_windows_and_not_for_each_series() {
    let (folder, network) = (tempfile::tempdir().unwrap(), Network::of(&[A, B]));
    let record = format!("auth.mode = 'none'\nhistory.dir = '{}'", folder.path().display());
    let daemon = Daemon::with_client(network.clone(), &text(Some(A), &[B], &record));
    task::spawn({
        let service = Arc::clone(&daemon.service);
        async move {
            service.open_history().await;
            service.keep_history().await;
        }
    });
    let queries = || network.calls(B, MATRIX_PATH).into_iter().map(|call| call.query);
    let has_last = || queries().any(|query| query.starts_with("series=write_bytes"));
    task::block_on(eventually("a question for the last series", async || has_last().then_some(())));
    assert_eq!(queries().filter(|query| query.ends_with("&rows=1")).count(), 1, "{:#?}", queries().collect::<Vec<_>>());
}

#[test]
fn a_daemon_that_listens_on_loopback_asks_no_daemon_of_another_host() {
    let folder = tempfile::tempdir().unwrap();
    let record = format!("auth.mode = 'none'\nhistory.dir = '{}'", folder.path().display());
    let (network, daemon) = beside_recorder(&record, NodeAnswer::new(200, "{}"));
    // A daemon looks for the others before it records.
    task::block_on(eventually("the recorder", async || network.calls(B, MATRIX_PATH).pop()));
    daemon.matrix("").assert_responded(2, 2);
    assert!(network.all_calls().iter().all(|(address, _)| address != RECORDER));
}

/// `make bench` runs this. It takes eight minutes, because windows are as long as on real nodes. `HOSTS=20` is for a slow machine.
#[test]
#[ignore = "a benchmark"]
fn a_hundred_hosts() {
    let count: usize = env::var("HOSTS").map_or(100, |hosts| hosts.parse().unwrap());
    task::block_on(async {
        let folder = tempfile::tempdir().unwrap();
        let hosts = Hosts::start(count, Duration::from_mins(1), 60, folder.path().to_owned(), "auto");
        // At the start, they ask for everything that nodes have.
        for host in 1..=count {
            hosts.start_daemon(host);
            while host == 2 && recorders(&hosts, 2).await != [1, 2] {
                task::sleep(SECOND).await;
            }
            task::sleep(SECOND / 10).await;
        }
        // Each measured minute begins in the middle of a window, so it has the requests of one.
        while recorders(&hosts, count).await != [1, 2] || Timestamp::now().as_second() % 60 / 10 != 3 {
            task::sleep(SECOND / 4).await;
        }
        println!(
            "| {count} hosts, each with a node and a daemon | requests to a node, on average | to the busiest node |"
        );
        println!("|---|--:|--:|");
        hosts.take_asked();
        // The next daemons need up to two windows to take over. So the minute with the most requests counts.
        for (what, is_up, minutes) in [
            ("all run", true, 1),
            ("both daemons that record and ten nodes are down", false, 3),
            ("all run again", true, 3),
        ] {
            for host in 1..=2 {
                if !is_up {
                    hosts.stop_daemon(host).await;
                } else if !hosts.is_running(host) {
                    hosts.start_daemon(host);
                }
            }
            (count / 2..count / 2 + 10).for_each(|host| hosts.set_node(host, is_up));
            let (mut average, mut most) = (0, 0);
            for _ in 0..minutes {
                task::sleep(Duration::from_mins(1)).await;
                let asked = hosts.take_asked();
                average = average.max(asked.iter().sum::<usize>() / count);
                most = most.max(*asked.iter().max().unwrap());
            }
            println!("| {what} | {average} | {most} |");
        }
        for host in [1, 2, 3, count / 2] {
            wait_for_all(&hosts, host).await;
        }
    });
}
