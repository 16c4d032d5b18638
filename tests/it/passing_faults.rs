//! Faults that pass must leave nothing behind, and must never make a node count twice.

use std::{
    thread,
    time::{Duration, Instant},
};

use fastrand::Rng;
use keyviz_fanout::{
    config::load,
    matrix::{Matrix, Series},
    questions::{CLUSTER_PATH, MATRIX_PATH},
};
use serde_json::{Value, json};

use crate::{
    daemon::{Answer, Daemon, config},
    merge_support::{node, row},
    network::{A, B, C, D, Network, NodeAnswer},
    stub::HEALTH_PATH,
};

const NODES: usize = 4;
/// The first one is `local.url`. There are more addresses than nodes, so some nodes have several.
const ADDRESSES: [&str; 6] = [A, B, C, D, "192.0.2.5:8080", "192.0.2.6:8080"];
const TIMEOUT: Duration = Duration::from_millis(200);
/// Less than the 30 seconds after which every id is asked for anyway. The daemon needs about five.
const SOON: Duration = Duration::from_secs(25);

#[derive(Clone, Copy, Debug)]
enum Fault {
    NotFound,
    Html,
    Slow(Duration),
    Down,
}

/// Simulated nodes behind proxies. Each node counts 1 in each window, in a row of its own.
struct Cluster {
    network: Network,
    /// The node that each address leads to.
    nodes: [usize; ADDRESSES.len()],
    /// For each address, what is wrong with the question for the id, and with that for the matrix.
    faults: [[Option<Fault>; 2]; ADDRESSES.len()],
    restarts: [i64; NODES],
}

impl Cluster {
    fn new(nodes: [usize; ADDRESSES.len()]) -> Self {
        let cluster = Self { network: Network::default(), nodes, faults: Default::default(), restarts: [0; NODES] };
        cluster.publish();
        cluster
    }

    fn daemon(&self, timeout: Duration) -> Daemon {
        Daemon::with_client(self.network.clone(), &text(timeout))
    }

    /// Each node ends its windows at a moment of its own, and at another one after a restart.
    fn matrix(&self, number: usize) -> Matrix {
        let phase = 1000 * i64::try_from(number).unwrap() + self.restarts[number];
        let ends: Vec<_> = (1..=3).map(|minute| 1_700_000_040_000 + minute * 60_000 + phase).collect();
        Matrix { series: Series::Reads, ..node(&ends, [row(&format!("route:{number}"), &[1; 3])]) }
    }

    fn publish(&self) {
        let members: Vec<_> = (0..NODES).map(|number| format!("n{number}")).collect();
        for ((address, number), faults) in ADDRESSES.into_iter().zip(self.nodes).zip(self.faults) {
            self.network.remove(address);
            let id = json!({"node_id": members[number], "groups": [{"members": members}]}).to_string();
            for (path, answer, fault) in [
                (CLUSTER_PATH, NodeAnswer::new(200, id), faults[0]),
                (MATRIX_PATH, NodeAnswer::matrix(&self.matrix(number)), faults[1]),
                (HEALTH_PATH, NodeAnswer::new(200, "ok"), faults[1]),
            ] {
                let answer = match fault {
                    None => answer,
                    Some(Fault::NotFound) => NodeAnswer::new(404, "no route yet"),
                    Some(Fault::Html) => NodeAnswer::new(200, "<html>starting</html>"),
                    Some(Fault::Slow(delay)) => answer.after(delay),
                    Some(Fault::Down) => continue,
                };
                self.network.set_answer(address, path, answer);
            }
        }
    }

    /// Some faults pass, and a new one begins.
    fn disturb(&mut self, rng: &mut Rng) {
        self.faults.iter_mut().filter(|_| rng.u8(..3) == 0).for_each(|faults| *faults = [None; 2]);
        let (address, number) = (rng.usize(..ADDRESSES.len()), rng.usize(..NODES));
        let slow = Fault::Slow(TIMEOUT.mul_f64(rng.f64() * 2.0));
        let fault = rng.choice([Fault::NotFound, Fault::Html, slow]);
        match rng.u8(..7) {
            0 | 1 => self.faults[address] = [fault, None],
            2 => self.faults[address] = [None, fault],
            3 => self.faults[address] = [fault; 2],
            4 => self.restart(number, rng.bool()),
            5 => self.nodes[address] = number,
            _ => self.nodes.swap(address, rng.usize(..ADDRESSES.len())),
        }
        self.publish();
    }

    /// A quick restart is over before anybody asks.
    fn restart(&mut self, number: usize, is_quick: bool) {
        self.restarts[number] += 1;
        for (faults, _) in self.faults.iter_mut().zip(self.nodes).filter(|(_, node)| *node == number && !is_quick) {
            *faults = [Some(Fault::Down); 2];
        }
    }

    fn heal(&mut self) {
        self.faults = Default::default();
        self.publish();
    }
}

fn text(timeout: Duration) -> String {
    // A request waits for ids at most as long as for a connection, and a busy machine can miss the default.
    let (ms, connect_ms) = (timeout.as_millis(), timeout.as_millis() / 4);
    config(Some(A), &ADDRESSES[1..], &format!("fanout.timeout = '{ms}ms'\nfanout.connect_timeout = '{connect_ms}ms'\n"))
}

/// What an answer says, without times. No node may count twice in it.
fn picture(answer: &Answer) -> Value {
    let json = answer.json();
    let counts = json["rows"].as_array().into_iter().flatten().flat_map(|row| row["values"].as_array().unwrap());
    assert!(counts.into_iter().all(|count| count.as_u64() <= Some(1)), "a node counts twice: {json}");
    let entry = |node: &Value| json!([node["node"], node["node_id"], node["role"], node["ok"]]);
    let (fanout, entries): (_, Vec<_>) = (&json["fanout"], answer.nodes().iter().map(entry).collect());
    if fanout["complete"] == true {
        assert_eq!(fanout["responded"], json["rows"].as_array().unwrap().len(), "{json}");
    }
    json!([json["rows"], json["column_nodes"], entries, fanout["unlisted"], fanout["complete"]])
}

fn ask(daemon: &Daemon) -> Answer {
    daemon.matrix("series=reads")
}

fn assert_soon_like_a_fresh_daemon(cluster: &Cluster, daemon: &Daemon) {
    let (fresh, since) = (picture(&ask(&cluster.daemon(SOON))), Instant::now());
    loop {
        let seen = picture(&ask(daemon));
        if seen == fresh {
            return;
        }
        assert!(since.elapsed() < SOON, "the daemon says\n{seen}\nand a fresh one\n{fresh}");
        thread::sleep(Duration::from_millis(250));
    }
}

fn run(seed: u64) {
    let (mut rng, mut cluster) = (Rng::with_seed(seed), Cluster::new([0, 1, 2, 3, 0, 1]));
    let daemon = cluster.daemon(TIMEOUT);
    for _ in 0..12 {
        cluster.disturb(&mut rng);
        for _ in 0..rng.u8(..3) {
            picture(&ask(&daemon));
        }
    }
    cluster.heal();
    assert_soon_like_a_fresh_daemon(&cluster, &daemon);
}

/// `FAULT_SEEDS=1000` tries more.
#[test]
fn soon_after_random_faults_the_answer_is_that_of_a_fresh_daemon() {
    let count = std::env::var("FAULT_SEEDS").map_or(40, |count| count.parse().unwrap());
    // The runs mostly wait.
    for seeds in (0..count).collect::<Vec<u64>>().chunks(100) {
        thread::scope(|runs| {
            for &seed in seeds {
                thread::Builder::new().name(format!("seed {seed}")).spawn_scoped(runs, move || run(seed)).unwrap();
            }
        });
    }
}

#[test]
fn an_entry_without_an_id_is_left_out_only_if_its_answer_is_that_of_another() {
    let mut cluster = Cluster::new([0, 1, 2, 3, 0, 1]);
    cluster.faults[2][0] = Some(Fault::NotFound);
    cluster.faults[4][0] = Some(Fault::Html);
    cluster.publish();
    let daemon = cluster.daemon(SOON);
    let answer = ask(&daemon);
    picture(&answer);
    answer.assert_responded(4, 5);
    let (reason, error) = answer.failure(ADDRESSES[4]);
    assert_eq!((&*reason, &answer.report(ADDRESSES[4])["may_be_duplicate"]), ("aggregate", &true.into()));
    assert!(error.contains(&format!("may be the same node as {A}")), "{error}");
    cluster.heal();
    ask(&daemon).assert_responded(4, 4);
}

#[test]
fn an_address_that_goes_to_another_node_is_noticed_in_the_same_request() {
    let mut cluster = Cluster::new([0, 1, 2, 3, 0, 1]);
    let daemon = cluster.daemon(SOON);
    ask(&daemon).assert_responded(4, 4);
    cluster.nodes[3] = 2;
    cluster.publish();
    let answer = ask(&daemon);
    picture(&answer);
    assert_eq!(
        (&answer.report(D)["role"], &answer.json()["fanout"]["unlisted"]),
        (&json!("duplicate"), &json!(["n3"]))
    );
}

#[test]
fn a_reload_asks_all_entries_for_their_ids() {
    let mut cluster = Cluster::new([0, 1, 2, 2, 0, 1]);
    let daemon = cluster.daemon(SOON);
    assert_eq!(ask(&daemon).report(D)["role"], "duplicate");
    cluster.nodes[3] = 3;
    cluster.publish();
    daemon.service.apply(load(&text(SOON), None).unwrap()).unwrap();
    ask(&daemon).assert_responded(4, 4);
}

#[test]
fn two_nodes_with_equal_answers_both_count_and_prove_it_once() {
    let (network, matrix) = (Network::default(), crate::daemon::sample(1));
    network.node(A, "n1", &matrix);
    network.node(B, "n2", &matrix);
    let daemon = Daemon::with_client(network.clone(), &config(Some(A), &[B], "fanout.timeout = \"20s\"\n"));
    for _ in 0..3 {
        daemon.matrix("").assert_responded(2, 2);
    }
    assert_eq!(network.calls(B, CLUSTER_PATH).len(), 1);
}
