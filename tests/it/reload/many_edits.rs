//! A thousand edits in a row while clients ask for matrices. At the end, the last valid configuration runs, each edit
//! was logged once, and memory and open files have not grown.

use std::{
    fs,
    ops::RangeInclusive,
    sync::{
        Arc, RwLock,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use async_std::task;
use keyviz_fanout::questions::MATRIX_PATH;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::{fault::Fault, load::PAUSE};
use crate::{
    daemon::sample,
    running::{DaemonProcess, Usage, config_text, get},
    stub::Stub,
    support::eventually,
};

/// Including the last two edits, which the test waits for.
const EDITS: usize = 1000;

/// On an idle machine, a valid edit takes effect within this time. The test also passes if it takes longer.
const NOTICED: Duration = Duration::from_millis(800);

/// How many more open files, threads or watches there may be at the end, for example a connection that is just closing.
const SLACK: usize = 4;

/// How much resident memory may grow from edit 300 to the end, in KiB. The daemon keeps nothing of old edits, but the
/// allocator needs a little.
const GROWTH_KIB: u64 = 4 << 10;

/// A daemon with two nodes. Each edit has a number.
struct Setup {
    daemon: DaemonProcess,
    nodes: [Stub; 2],
}

impl Setup {
    fn start() -> Self {
        let nodes = [1, 2].map(|number| Stub::node(&format!("n{number}"), &sample(number)));
        let text = valid_text(&nodes, 0);
        Self { daemon: DaemonProcess::start(&text), nodes }
    }

    /// The valid configuration of edit `number`. Every fourth one has a new metrics token.
    fn valid(&self, number: usize) -> String {
        let text = valid_text(&self.nodes, number);
        let more = [
            "",
            "server.shutdown_grace = '9s'",
            "fanout.breaker_failures = 512",
            "server.metrics_token_file = 'token'",
        ];
        if number.is_multiple_of(4) {
            fs::write(self.daemon.file.with_file_name("token"), format!("token-{number}\n")).unwrap();
        }
        config_text(&format!("{text}{}", more[3 - number % 4]))
    }

    fn invalid(&self, number: usize) -> String {
        Fault::of(number).apply_to(&config_text(&valid_text(&self.nodes, number)))
    }

    /// The configuration of edit `number`. Every third one is invalid.
    fn text(&self, number: usize) -> String {
        if number.is_multiple_of(3) { self.invalid(number) } else { self.valid(number) }
    }

    /// Writes the file in place, or renames a new file over it.
    fn write(&self, number: usize, text: &str) {
        let file = &self.daemon.file;
        if number.is_multiple_of(2) {
            return fs::write(file, text).unwrap();
        }
        let next = file.with_extension("next");
        fs::write(&next, text).unwrap();
        fs::rename(&next, file).unwrap();
    }

    /// Makes edit `number`. After some edits, the test asks for a reload and waits for its result. After others, it
    /// sends a SIGHUP or pauses. The other edits follow each other so fast that the daemon may skip some.
    fn make(&self, number: usize, has_reload: fn(usize) -> bool) {
        self.write(number, &self.text(number));
        match number % 48 {
            _ if has_reload(number) => self.check_reload(number),
            4 => kill_process(Pid::from_child(&self.daemon.child), Signal::HUP).unwrap(),
            8 | 24 => thread::sleep(NOTICED),
            _ => {}
        }
    }

    fn check_reload(&self, number: usize) {
        let answer = self.daemon.ask_socket("reload");
        let errors = answer["errors"].as_array().unwrap();
        if number.is_multiple_of(3) {
            assert_eq!((&answer["result"], errors.is_empty()), (&"rejected".into(), false), "{number}: {answer}");
        } else {
            // It is unchanged if the daemon had already found the edit by itself.
            let taken = answer["result"] == "applied" || answer["result"] == "unchanged";
            assert!(taken && errors.is_empty(), "{number}: {answer}");
        }
    }
}

/// A valid configuration, different for each number. The timeouts are long, because the machine is busy.
fn valid_text(nodes: &[Stub; 2], number: usize) -> String {
    let mut peers = [nodes[0].name(), nodes[1].name()];
    peers.rotate_left(number / 5 % 2);
    format!("fanout.peers = {peers:?}\nfanout.connect_timeout = '5s'\nfanout.timeout = '{}ms'\n", 20_000 + number)
}

/// Clients that ask for the matrix again and again.
struct Load {
    /// Each client holds this lock during a request.
    gate: Arc<RwLock<()>>,
    over: Arc<AtomicBool>,
    clients: Vec<JoinHandle<Vec<u16>>>,
}

impl Load {
    fn on(daemon: &DaemonProcess) -> Self {
        let (gate, over) = (Arc::<RwLock<()>>::default(), Arc::<AtomicBool>::default());
        let address = daemon.address;
        let client = |_| {
            let (gate, over) = (Arc::clone(&gate), Arc::clone(&over));
            thread::spawn(move || {
                let mut statuses = Vec::new();
                while !over.load(Ordering::Relaxed) {
                    let _open = gate.read().unwrap();
                    statuses.push(get(address, MATRIX_PATH, "").map_or(0, |answer| answer.status));
                    thread::sleep(PAUSE);
                }
                statuses
            })
        };
        let clients = (0..2).map(client).collect();
        Self { gate, over, clients }
    }

    /// Pauses the clients, and returns the resources that the daemon uses then.
    fn idle_usage(&self, daemon: &DaemonProcess) -> Usage {
        let _closed = self.gate.write().unwrap();
        daemon.idle_usage()
    }

    /// Stops the clients. Returns the status of each answer, 0 for a request without an answer.
    fn end(self) -> Vec<u16> {
        self.over.store(true, Ordering::Relaxed);
        self.clients.into_iter().flat_map(|client| client.join().unwrap()).collect()
    }
}

/// How many reloads by these triggers had this `result`, according to the metrics.
fn reloads(metrics: &str, triggers: &[&str], result: &str) -> u64 {
    let count = |trigger: &&str| -> u64 {
        let labels = format!("{{trigger=\"{trigger}\",result=\"{result}\"}} ");
        let lines = metrics.lines().filter(|line| line.starts_with("keyviz_fanout_config_reloads_total"));
        lines.filter_map(|line| line.split_once(&labels)).map(|(_, count)| count.parse::<u64>().unwrap()).sum()
    };
    triggers.iter().map(count).sum()
}

const TRIGGERS: [&str; 5] = ["start", "watch", "poll", "signal", "control"];

fn count(config: &Value, result: &str) -> u64 {
    config["counts"][result].as_u64().unwrap()
}

/// Introspection and the metrics, with the same counts: no reload happened between the two requests.
fn config_and_metrics(daemon: &DaemonProcess) -> (Value, String) {
    task::block_on(eventually("equal counts in introspection and metrics", async || {
        let (config, metrics) = (daemon.config(), daemon.get("/metrics").body);
        let agree = ["applied", "rejected", "unchanged"]
            .iter()
            .all(|result| count(&config, result) == reloads(&metrics, &TRIGGERS, result));
        agree.then_some((config, metrics))
    }))
}

fn assert_logged_once(log: &str, config: &Value, metrics: &str) {
    let logged =
        |what: &str| log.lines().filter(|line| line.contains(&format!("] configuration {what}"))).count() as u64;
    assert_eq!(logged("applied"), count(config, "applied") - 1, "each edit, but not the start");
    assert_eq!(logged("refused"), count(config, "rejected"));
    for trigger in ["signal", "control"] {
        assert_eq!(logged(&format!("unchanged ({trigger})")), reloads(metrics, &[trigger], "unchanged"), "{trigger}");
    }
    assert!(log.lines().all(|line| line.starts_with('[')), "each log record has one line");
}

/// Only every 16th edit waits for its result, because the daemon waits until the file is completely written.
#[test]
fn after_a_thousand_edits_the_last_valid_one_runs_and_nothing_has_leaked() {
    make_all_edits(|number| number.is_multiple_of(16));
}

#[test]
#[ignore = "takes minutes"]
fn the_same_with_a_reload_after_six_of_ten_edits() {
    make_all_edits(|number| number % 10 < 6);
}

fn make_all_edits(has_reload: fn(usize) -> bool) {
    let setup = Setup::start();
    let daemon = &setup.daemon;
    let load = Load::on(daemon);
    let make = |numbers: RangeInclusive<usize>| numbers.for_each(|number| setup.make(number, has_reload));
    make(1..=100);
    let early = load.idle_usage(daemon);
    make(101..=300);
    let warm = load.idle_usage(daemon);
    make(301..=EDITS - 2);

    setup.write(EDITS, &setup.valid(EDITS - 1));
    let last_valid = daemon.wait_for_fanout_timeout("20s 999ms");
    setup.write(EDITS, &setup.invalid(EDITS - 1));
    daemon.wait_for_config("the refusal", |config| config["last_attempt"]["ok"] == false);

    let late = load.idle_usage(daemon);
    let statuses = load.end();
    assert!(statuses.len() > 100 && statuses.iter().all(|&status| status == 200), "{statuses:?}");
    assert_no_more(early, late, warm.resident_kib + GROWTH_KIB);

    let (config, metrics) = config_and_metrics(daemon);
    println!("{early:?}\n{warm:?}\n{late:?}\n{} answers, {}", statuses.len(), config["counts"]);
    for kept in ["generation", "effective", "source"] {
        assert_eq!(config[kept], last_valid[kept], "{kept}");
    }
    assert_eq!(config["generation"], config["counts"]["applied"]);
    let asked_for = (1..=EDITS - 2).filter(|&number| has_reload(number)).count() as u64;
    assert!(count(&config, "applied") + count(&config, "rejected") > asked_for, "{}", config["counts"]);
    assert_logged_once(&daemon.log(), &config, &metrics);
}

fn assert_no_more(early: Usage, late: Usage, resident_kib: u64) {
    for taken in [|usage: Usage| usage.files, |usage: Usage| usage.threads, |usage: Usage| usage.watches] {
        assert!(taken(late) <= taken(early) + SLACK, "{early:?}, {late:?}");
    }
    assert!(late.resident_kib <= resident_kib, "{late:?}, at most {resident_kib} KiB");
}
