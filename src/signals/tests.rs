use std::collections::BTreeMap;

use tempfile::TempDir;

use super::*;
use crate::{
    elastickv::{Metrics, Protocol},
    history::{Counted, History, Rows, Wanted},
    matrix::{RowMeta, Table},
    node_metrics::{Commands, Growth, RequestColumns},
};

const STEP_MS: i64 = 10_000;
const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// Records as the daemon does.
struct Recorder {
    growth: Growth,
    requests: RequestColumns,
    tally: Tally,
    history: History,
    _folder: TempDir,
}

/// A node, when it answered, and its metrics without their prefix.
type Answer<'a> = (&'a str, i64, String);

impl Recorder {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(folder.path(), None).unwrap();
        let (growth, requests, tally) = Default::default();
        Self { growth, requests, tally, history, _folder: folder }
    }

    /// Whether the other nodes are up is `others`.
    fn round(&mut self, now_ms: i64, answers: &[Answer<'_>], others: Option<bool>) {
        let mut readings = NODES.map(|node| Reading { node: node.to_owned(), is_up: others, ..Reading::default() });
        for (node, at_ms, lines) in answers {
            let text: Vec<_> = lines.lines().map(|line| ["elastickv_", line].concat()).collect();
            let metrics = Metrics { node: Some((*node).to_owned()), ..Metrics::read(&text.join("\n")) };
            let reading = readings.iter_mut().find(|reading| reading.node == *node).unwrap();
            (reading.is_up, reading.groups) = (Some(true), metrics.health.as_ref().unwrap().groups.clone());
            self.growth.add(metrics, *at_ms, STEP_MS, |share| {
                self.requests.add(share);
                self.tally.add(share, STEP_MS);
            });
        }
        let table = self.requests.finished(now_ms);
        self.requests.forget(&table.ends);
        self.history.store().add(Counted::Commands, STEP_MS, &table, &[]).unwrap();
        for (column, _) in self.tally.finish(&readings, now_ms, STEP_MS) {
            self.history.store().add(Counted::Health, STEP_MS, &column, &[]).unwrap();
        }
    }

    fn table(&self, counted: Counted, step_ms: i64) -> Table {
        let wanted = Wanted { min_step_ms: step_ms, ..Wanted::all(counted, i64::MAX) };
        self.history.store().answer(&wanted, Rows::All, &mut ()).unwrap().table
    }

    /// In columns of this width.
    fn signals(&self, step_ms: i64) -> Signals {
        let commands = Commands::new(self.table(Counted::Commands, step_ms), step_ms);
        let health = Health::new(self.table(Counted::Health, step_ms), false);
        of_metrics(&health, &commands.in_cluster(NODES.map(String::from).to_vec()), &Selection::of((None, None)))
    }
}

/// Also returns the end of the last column of each scenario.
fn real_nodes() -> (Recorder, BTreeMap<&'static str, i64>) {
    let (mut recorder, mut ends) = (Recorder::new(), BTreeMap::new());
    let mut known: BTreeMap<&str, BTreeMap<&str, &str>> = BTreeMap::new();
    for round in include_str!("../../tests/fixtures/metrics/applications.txt").split("\nround ").skip(1) {
        let mut parts = round.split("\nnode ");
        let (now_ms, scenario) = parts.next().unwrap().split_once(' ').unwrap();
        let now_ms: i64 = now_ms.parse().unwrap();
        let answers = parts.map(|answer| {
            let mut lines = answer.lines();
            let (node, at_ms) = lines.next().unwrap().split_once(' ').unwrap();
            let all = known.entry(node).or_default();
            all.extend(lines.map(|line| (line.rsplit_once(' ').unwrap().0, line)));
            (node, at_ms.parse().unwrap(), all.values().copied().collect::<Vec<_>>().join("\n"))
        });
        if ends.insert(scenario, now_ms / STEP_MS * STEP_MS).is_none() {
            // The time between two scenarios is not in the file.
            (recorder.growth, recorder.tally) = Default::default();
        }
        recorder.round(now_ms, &answers.collect::<Vec<_>>(), Some(false));
    }
    (recorder, ends)
}

fn redis(name: &str) -> Subject {
    Subject::Command(Command { protocol: Protocol::Redis, name: name.to_owned() })
}

fn node(id: &str) -> Subject {
    Subject::Node { id: id.to_owned() }
}

impl Signals {
    fn values(&self, subject: &Subject, measure: Measure) -> &[Option<f64>] {
        &self.find(subject, measure).unwrap().values
    }
}

#[test]
fn the_cost_of_real_incidents_shows_in_the_right_subject() {
    let (recorder, ends) = real_nodes();
    let signals = recorder.signals(STEP_MS);
    let offers = Subject::Table { table: "offers".to_owned() };
    for (subject, measure, incident, during, otherwise) in [
        // Each of the three nodes has counted 9 conflicts per second.
        (Subject::Cluster, Measure::WriteConflicts, "lock", 6.0..12.0, 0.0..1.0),
        (offers, Measure::ScannedItems, "scan", 3000.0..4500.0, 1.0..20.0),
        (Subject::Cluster, Measure::ScannedItems, "scan", 3000.0..4500.0, 1.0..30.0),
        (redis("HGETALL"), Measure::TimeSpent, "big-hash", 150.0..300.0, 1.0..15.0),
        (redis("HGETALL"), Measure::P99, "big-hash", 40.0..100.0, 0.5..25.0),
        (redis("PUBLISH"), Measure::Requests, "pubsub", 80.0..125.0, 0.5..5.0),
    ] {
        for (scenario, end) in ends.iter().filter(|(scenario, _)| **scenario != "kill") {
            let point = signals.find(&subject, measure).unwrap().at(*end).unwrap();
            let expected = if *scenario == incident { &during } else { &otherwise };
            assert!(expected.contains(&point.value) && !point.is_partial, "{measure} in {scenario}: {point:?}");
        }
    }
    // A worker waits for jobs nearly all the time.
    assert!(signals.values(&redis("BZPOPMIN"), Measure::Requests).iter().any(|rate| *rate > Some(0.5)));
    for measure in [Measure::TimeSpent, Measure::Median, Measure::P99] {
        assert!(signals.find(&redis("BZPOPMIN"), measure).is_none());
    }
    let spent = signals.find(&Subject::Cluster, Measure::TimeSpent).unwrap().at(ends["lock"]);
    assert!(spent.unwrap().value < 15.0);
}

#[test]
fn a_killed_leader_is_down_and_another_one_is_elected() {
    let signals = real_nodes().0.signals(STEP_MS);
    let last = |subject: &Subject, measure| {
        let values = signals.values(subject, measure);
        values[values.len() - 8..].iter().map(|value| value.map_or("-".into(), |it| it.to_string())).collect::<String>()
    };
    assert_eq!(last(&node("n2"), Measure::Up), "11100000");
    assert_eq!(last(&node("n2"), Measure::Leads), "111-----");
    assert_eq!(last(&node("n3"), Measure::Leads), "00011111");
    assert_eq!(last(&Subject::Cluster, Measure::Elections), "00010000");
    assert_eq!(last(&node("n2"), Measure::RaftQueueFull), "-00-----");
    // Their indexes differ by dozens of entries, because each node refreshes them at its own moment.
    for id in NODES {
        assert!(signals.values(&node(id), Measure::Behind).iter().flatten().all(|behind| *behind == 0.0));
    }
    // Nobody knows what n2 has counted before its end. After that, it has no clients.
    let requests = signals.find(&redis("LPUSH"), Measure::Requests).unwrap();
    assert_eq!(requests.partial[requests.partial.len() - 6..], [false, true, true, false, false, false]);
}

/// The metrics of a node with one Raft group.
fn metrics(leads: bool, term: u64, index: u64, sets: u64) -> String {
    let set = r#"command="SET",outcome="success""#;
    format!(
        "raft_local_state{{group=\"1\",state=\"leader\"}} {}\nraft_term{{group=\"1\"}} {term}\n\
         raft_commit_index{{group=\"1\"}} {index}\nraft_applied_index{{group=\"1\"}} {index}\n\
         pebble_compact_estimated_debt_bytes{{group=\"1\"}} 5000\n\
         redis_request_duration_seconds_bucket{{{set},le=\"0.005\"}} {sets}\n\
         redis_request_duration_seconds_sum{{{set}}} {}",
        u8::from(leads),
        to_f64(sets) / 250.0
    )
}

#[test]
fn a_wide_column_has_the_mean_of_what_is_known_of_its_time() {
    let mut recorder = Recorder::new();
    // The leader gets 10 SETs per second. After half a minute, it is another one. The daemon is away for the last third.
    for (nth, now_ms) in (0..=4_u64).zip((6..).map(|nth| nth * STEP_MS)) {
        let (term, first) = (if nth < 3 { 1 } else { 3 }, 100 * nth.min(2));
        let own = [
            metrics(nth < 3, term, 9, first),
            metrics(nth >= 3, term, 9, 100 * nth - first),
            metrics(false, term, 9, 0),
        ];
        recorder.round(now_ms, &NODES.into_iter().zip(own).map(|(id, it)| (id, now_ms, it)).collect::<Vec<_>>(), None);
    }
    let wide = recorder.signals(6 * STEP_MS);
    for (subject, measure, value) in [
        (redis("SET"), Measure::Requests, 10.0),
        (redis("SET"), Measure::TimeSpent, 40.0),
        (Subject::Cluster, Measure::Requests, 10.0),
        (Subject::Cluster, Measure::Elections, 2.0),
        (node("n1"), Measure::Up, 1.0),
        (node("n1"), Measure::Leads, 0.5),
        (node("n1"), Measure::CompactionDebt, 5000.0),
    ] {
        assert_eq!(
            wide.find(&subject, measure).unwrap().at(120_000),
            Some(Point { value, is_partial: true }),
            "{measure}"
        );
    }
}

#[test]
fn a_node_is_behind_by_what_was_committed_a_while_ago_and_a_silent_one_is_unknown() {
    let mut recorder = Recorder::new();
    for (nth, now_ms) in (1..=4).zip((1..).map(|nth| nth * STEP_MS)) {
        let answers = [("n1", now_ms, metrics(true, 1, 1000 * nth, nth)), ("n2", now_ms, metrics(false, 1, 1000, 0))];
        recorder.round(now_ms, &answers, None);
    }
    let signals = recorder.signals(STEP_MS);
    assert_eq!(signals.values(&node("n2"), Measure::Behind), [0.0, 0.0, 1000.0, 2000.0].map(Some));
    assert!(signals.signals.iter().filter(|it| it.subject == node("n3")).all(|it| it.values == [None; 4]));
    assert_eq!(signals.values(&node("n3"), Measure::Up), [None; 4]);
    // The clients of n3 may have got errors.
    assert_eq!(signals.values(&Subject::Cluster, Measure::Failed), [None; 4]);
    let requests = signals.find(&Subject::Cluster, Measure::Requests).unwrap();
    assert_eq!(requests.at(2 * STEP_MS), Some(Point { value: 0.1, is_partial: true }));
}

#[test]
fn an_election_counts_once_in_columns_of_different_daemons() {
    // One daemon has read the new term for the second column, and the other one for the third.
    let [early, late] = [2, 3].map(|since| {
        let mut recorder = Recorder::new();
        for nth in 1..=4 {
            let answer = ("n1", nth * STEP_MS, metrics(true, 1 + u64::from(nth >= since), 9, 0));
            recorder.round(nth * STEP_MS, &[answer], None);
        }
        recorder.table(Counted::Health, STEP_MS)
    });
    for (first, second) in [(&early, &late), (&late, &early)] {
        let mixed = Recorder::new();
        for part in [first.only(0..25_000), second.only(25_000..i64::MAX)] {
            mixed.history.store().add(Counted::Health, STEP_MS, &part, &[]).unwrap();
        }
        let signals = mixed.signals(STEP_MS);
        assert_eq!(
            signals.values(&Subject::Cluster, Measure::Elections).iter().flatten().sum::<f64>().to_string(),
            "1"
        );
    }
}

#[test]
fn no_count_is_zero_only_where_all_is_known() {
    let row = |id: &str| RowMeta { bucket_id: id.to_owned(), start: Some(id.into()), ..RowMeta::default() }.into();
    let (ends, values) = (vec![1000, 2000, 3000, 5000], vec![7, 0, 0, 0, 1, 1, 0, 1]);
    let table = Table { ends, rows: vec![row("a"), row("b")], values, ..Table::default() };
    let traffic = Traffic { table, step_ms: 1000, complete: vec![true, true, true, false], rows_dropped: 0 };
    let wanted = Selection::parse("rows=1").unwrap();
    let Signals { signals, dropped } = traffic.of_ranges(Measure::StoredWrites, &wanted);
    assert_eq!(signals[0].values, [Some(8.0), Some(1.0), Some(0.0), None, Some(1.0)]);
    assert_eq!((&signals[1].values[..], dropped), (&[Some(7.0), Some(0.0), Some(0.0), None, None][..], 1));
    // A key that is not among the sampled ones may have been written all the same.
    let keys = traffic.of_keys(|_| true, &wanted);
    assert_eq!(keys.signals[0].values, [Some(7.0), None, Some(0.0), None, None]);
    let later = Selection::parse("from_unix_ms=3000&to_unix_ms=5000").unwrap().apply(&keys);
    assert_eq!((later.signals[0].first_unix_ms, &later.signals[0].values[..]), (3000, &[Some(0.0), None][..]));
}
