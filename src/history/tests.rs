//! Records simulated nodes piece by piece, and compares the result with a merge of everything at once.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use proptest::prelude::*;
use tempfile::TempDir;

use super::{Answer, Counted, History, Rows, Wanted};
use crate::{
    config::{self, Dedupe, PeerEntry, Step},
    matrix::{Identities, Matrix, Note, Row, RowMeta, Series, Sum, Table},
    merge::{Merge, Options, first_new},
    nodes::{Identity, Node, Peer},
};

const START: i64 = 1_795_392_000_000;
const DAY_MS: i64 = 24 * 3_600_000;
/// The width of a node's window.
const OWN: i64 = 10_000;
const WINDOWS: i64 = 40;

fn history() -> (TempDir, History) {
    let folder = tempfile::tempdir().unwrap();
    let history = History::open(folder.path(), None).unwrap();
    (folder, history)
}

fn read(history: &History, from: Option<i64>, to: Option<i64>) -> Answer {
    let wanted = Wanted { from_unix_ms: from, to_unix_ms: to, ..Wanted::all(Counted::Writes, START + 30 * DAY_MS) };
    history.store().answer(&wanted, Rows::All, &mut ()).unwrap()
}

fn limits(keep: Duration, max_size: u64) -> config::History {
    config::History { keep, max_size, ..config::Config::default().history }
}

fn everything() -> config::History {
    limits(Duration::from_hours(30 * 24), 1 << 30)
}

/// What a cell has: its count, Raft group and term, and whether it is a conflict.
type Cells = BTreeMap<(String, i64), (u64, Note)>;

fn cells(table: &Table) -> Cells {
    let mut cells = Cells::new();
    for (place, cell) in each_cell(table) {
        assert!(cells.insert(place, cell).is_none());
    }
    cells
}

fn each_cell(table: &Table) -> impl Iterator<Item = ((String, i64), (u64, Note))> {
    let places = table.rows.iter().flat_map(|meta| table.ends.iter().map(|end| (meta.bucket_id.clone(), *end)));
    places
        .enumerate()
        .filter(|(cell, _)| !table.is_empty(*cell))
        .map(|(cell, place)| (place, (table.values[cell], table.notes[table.marks[cell] as usize])))
}

/// A simulated node.
#[derive(Clone, Debug)]
struct Simulated {
    /// When its windows end, after a multiple of [`OWN`].
    phase: i64,
    /// From this window on, it has another phase. The windows just before are missing.
    restart: i64,
    /// In which rounds it can't be reached.
    away: u32,
}

#[derive(Clone, Debug)]
struct Cluster {
    nodes: Vec<Simulated>,
    /// The first two nodes always end their windows at the same time.
    in_step: bool,
    seed: u64,
    /// The windows after which everything is recorded that there is.
    rounds: Vec<i64>,
    step_ms: i64,
}

fn cluster() -> impl Strategy<Value = Cluster> {
    let node = (prop_oneof![3 => -3500..3500_i64, 1 => -5000..5000_i64], 2..2 * WINDOWS, any::<u32>())
        .prop_map(|(phase, restart, away)| Simulated { phase, restart, away });
    // With only a few windows of a node, nobody knows how wide they are.
    let rounds = prop::collection::btree_set(10..WINDOWS, 0..20).prop_map(|rounds| rounds.into_iter().collect());
    let step_ms = prop_oneof![3 => Just(OWN), 1 => Just(3 * OWN), 1 => Just(7000)];
    (prop::collection::vec(node, 1..4), any::<bool>(), any::<u64>(), rounds, step_ms)
        .prop_map(|(nodes, in_step, seed, rounds, step_ms)| Cluster { nodes, in_step, seed, rounds, step_ms })
}

impl Cluster {
    fn random(&self, parts: [u64; 3]) -> u64 {
        parts.iter().fold(self.seed, |hash, part| {
            let mixed = (hash ^ part).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            mixed ^ (mixed >> 29)
        })
    }

    /// The times of a node's windows, each with its number.
    fn windows(&self, node: usize) -> Vec<(i64, i64)> {
        let same = if self.in_step && node == 1 { 0 } else { node };
        let Simulated { phase, restart, .. } = self.nodes[same];
        let ends = (1..=WINDOWS).filter(|&nth| !(restart - 2..restart).contains(&nth)).map(|nth| {
            let phase = if nth < restart { phase } else { -phase };
            let jitter = (self.random([same as u64, nth.unsigned_abs(), 99]) % 11).cast_signed() - 5;
            // Other nodes never have exactly the same times.
            (nth, START + nth * OWN + (phase / 4 + jitter) * 4 + i64::try_from(same).unwrap())
        });
        ends.collect()
    }

    /// What a node answers. After half of the time, the range `a` is split, and the leader changes.
    fn matrix(&self, node: usize, windows: &[(i64, i64)]) -> Matrix {
        let row = |bucket: u64, bucket_id: &str| {
            let is_split = |nth: i64| nth > WINDOWS / 2;
            let value = |nth: i64| {
                let exists = match bucket {
                    0 => !is_split(nth),
                    1 | 2 => is_split(nth),
                    _ => true,
                };
                let random = self.random([node as u64, nth.unsigned_abs(), bucket]);
                if exists && !random.is_multiple_of(3) { random % 7 } else { 0 }
            };
            let terms: Vec<_> = windows.iter().map(|&(nth, _)| if is_split(nth) { 8 } else { 7 }).collect();
            Row {
                meta: RowMeta { bucket_id: bucket_id.to_owned(), route_count: 1, ..RowMeta::default() },
                values: windows.iter().map(|&(nth, _)| value(nth)).collect(),
                raft_group_ids: Some(Identities::from(vec![1; windows.len()])),
                leader_terms: Some(Identities::from(terms)),
            }
        };
        Matrix {
            series: Series::Writes,
            column_unix_ms: windows.iter().map(|window| window.1).collect(),
            rows: [(0, "a"), (1, "a1"), (2, "a2"), (3, "b")].map(|(bucket, id)| row(bucket, id)).into(),
            generated_at: None,
            fanout_expected: None,
        }
    }

    fn merge(&self, recorded: &[Option<i64>], inputs: Vec<Matrix>) -> Merge<Matrix> {
        let options = Options {
            step: Step::Millis(self.step_ms),
            dedupe: Dedupe::Window,
            from_unix_ms: None,
            to_unix_ms: None,
            rows: usize::MAX,
            max_cells: u64::MAX,
        };
        Merge::after(recorded, Series::Writes, inputs, &options)
    }

    /// Everything at once.
    fn live(&self) -> Table {
        let inputs: Vec<_> = (0..self.nodes.len()).map(|node| self.matrix(node, &self.windows(node))).collect();
        self.merge(&vec![None; inputs.len()], inputs)
            .to_table(&(1..).take(self.nodes.len()).collect::<Vec<_>>(), |_| true)
    }

    /// Whether a node answers in this round. Of two nodes with equal times, the first one always does: otherwise, nobody
    /// knows which writes they have in common.
    fn answers(&self, node: usize, round: usize) -> bool {
        self.nodes[node].away >> round & 1 == 0 || (self.in_step && node == 0)
    }

    fn record(&self, history: &History) {
        let nodes: Vec<_> = (1..=self.nodes.len()).map(|nth| node(&format!("n{nth}:1"))).collect();
        let last = (self.rounds.len(), WINDOWS + 1);
        for (round, until) in self.rounds.iter().copied().enumerate().chain([last]) {
            let mut recorded = history.store().recorded(Counted::Writes).unwrap();
            let there: Vec<_> = (0..nodes.len()).filter(|&node| round == last.0 || self.answers(node, round)).collect();
            let untils: Vec<_> = there.iter().map(|&node| recorded.until(&nodes[node])).collect();
            let oldest = untils.iter().copied().min().flatten().unwrap_or(0);
            let inputs: Vec<_> = there
                .iter()
                .map(|&node| {
                    let mut windows = self.windows(node);
                    windows.retain(|&(_, end)| end > oldest - 15 * OWN && end < START + until * OWN);
                    self.matrix(node, &windows)
                })
                .collect();
            let newest: Vec<_> = there
                .iter()
                .zip(&inputs)
                .zip(&untils)
                .filter_map(|((&node, input), until)| {
                    let new = &input.column_unix_ms[first_new(&input.column_unix_ms, *until)..];
                    Some((recorded.number(&nodes[node]), Arc::clone(&nodes[node]), *new.last()?))
                })
                .collect();
            let numbers: Vec<_> = there.iter().map(|&node| recorded.number(&nodes[node])).collect();
            let table = self.merge(&untils, inputs).to_table(&numbers, |_| true);
            history.store().add(Counted::Writes, self.step_ms, &table, &newest).unwrap();
        }
    }
}

/// A node with this number, which has told its id.
pub(crate) fn member(number: u32) -> Arc<Node> {
    let node = node(&format!("10.0.0.{number}:8080"));
    node.state.update(|known| known.identity = Identity::Known(format!("n{number}")));
    node
}

fn node(name: &str) -> Arc<Node> {
    Arc::new(Node::from(Peer::from(name.parse::<PeerEntry>().unwrap())))
}

/// Counts and conflicts. Near the change of the leader, a column can have writes of two terms, and one is shown.
fn without_terms(cells: &Cells) -> BTreeMap<&(String, i64), (u64, bool)> {
    cells.iter().map(|(cell, (value, note))| (cell, (*value, note.conflict))).collect()
}

fn total(cells: &Cells) -> u64 {
    cells.values().map(|(value, _)| value).sum()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn pieces_add_up_to_the_live_answer(cluster in cluster()) {
        let (_folder, history) = history();
        cluster.record(&history);
        let live = cluster.live();
        let answer = read(&history, Some(1), None);
        let (expected, recorded) = (cells(&live), cells(&answer.table));
        prop_assert_eq!(total(&recorded), total(&expected));
        // Windows that end half-way between two columns can be in either of them.
        prop_assume!(cluster.nodes.iter().all(|node| node.phase.abs() <= 3500));
        prop_assert_eq!(without_terms(&recorded), without_terms(&expected));
        prop_assert_eq!(&answer.table.ends, &live.ends);
        if cluster.step_ms == OWN {
            let complete = |table: &Table| table.nodes.iter().map(Vec::len).collect::<Vec<_>>();
            prop_assert_eq!(complete(&answer.table), complete(&live));
        }
        let leader_changes = START + WINDOWS / 2 * OWN;
        for (cell, (_, note)) in expected.iter().filter(|(cell, _)| (cell.1 - leader_changes).abs() > 5 * OWN) {
            prop_assert_eq!(recorded[cell].1, *note, "{:?}", cell);
        }

        // Packing changes nothing, whatever our clock says.
        for now in [i64::MIN, 0, START - DAY_MS, START + DAY_MS, START + 10_000 * DAY_MS, i64::MAX] {
            history.store().tidy(&everything(), now).unwrap();
            let packed = cells(&read(&history, Some(1), None).table);
            prop_assert_eq!(without_terms(&packed), without_terms(&expected), "{}", now);
        }

        // Wider columns have the same total.
        for steps in [2, 5, 60] {
            let width = steps * cluster.step_ms;
            let mut sum = Sum::new(width, START.div_euclid(width) * width, (START / width + 1000) * width);
            sum.add(&answer.table);
            prop_assert_eq!(total(&cells(&sum.finish())), total(&expected));
        }
    }

    #[test]
    fn sums_are_what_a_slow_sum_is(parts in prop::collection::vec(part(), 0..6), width in 1..5_i64) {
        let mut sum = Sum::new(width, width, 12 / width * width);
        let mut slow: BTreeMap<(String, i64), (u64, u64, bool)> = BTreeMap::new();
        for part in &parts {
            sum.add(part);
            for ((bucket, end), (value, note)) in each_cell(part) {
                let column = (end + width - 1) / width * width;
                if column <= 12 / width * width {
                    let cell = slow.entry((bucket, column)).or_default();
                    *cell = (cell.0 + value, cell.1.max(value), cell.2 || note.conflict);
                }
            }
        }
        let sum = cells(&sum.finish());
        let fast: BTreeMap<_, _> = sum.iter().map(|(cell, (value, note))| (cell.clone(), (*value, note.conflict))).collect();
        let slow: BTreeMap<_, _> = slow.into_iter().map(|(cell, (value, _, conflict))| (cell, (value, conflict))).collect();
        prop_assert_eq!(fast, slow);
    }
}

/// A few columns that end between 1 and 12. A row can be there twice.
fn part() -> impl Strategy<Value = Table> {
    let cell = (prop_oneof![Just(0), 1..9_u64], 0..4_u32);
    let ends = prop::collection::btree_set(1..=12_i64, 1..6);
    let rows = prop::sample::select(vec![["a", "b", "c"], ["a", "b", "a"], ["c", "c", "c"]]);
    (ends, prop::collection::vec(cell, 18), rows).prop_map(|(ends, cells, rows)| {
        let ends: Vec<_> = ends.into_iter().collect();
        let note = |group, conflict| Note { group, term: 7, conflict };
        let row = |bucket_id: &str| Arc::new(RowMeta { bucket_id: bucket_id.to_owned(), ..RowMeta::default() });
        let cells = &cells[..3 * ends.len()];
        Table {
            nodes: vec![vec![1]; ends.len()],
            rows: rows.map(row).into(),
            values: cells.iter().map(|cell| cell.0).collect(),
            marks: cells.iter().map(|cell| cell.1).collect(),
            notes: vec![Note::default(), note(1, false), note(2, false), note(1, true)],
            ends,
        }
    })
}

/// Records `hours` of minutes. Each has the next count.
fn add_hours(history: &History, hours: std::ops::Range<i64>) {
    add_rows(history, hours, 1);
}

fn add_rows(history: &History, hours: std::ops::Range<i64>, rows: i64) {
    let meta = |row| Arc::new(RowMeta { bucket_id: format!("a{row}"), route_count: 1, ..RowMeta::default() });
    let metas: Vec<_> = (0..rows).map(meta).collect();
    // More rows are for large files, so their counts can't be compressed well.
    let value = |cell: i64, row: i64| {
        let factor = if row == 0 { 7919 } else { 0x9e37_79b9_7f4a_7c15 };
        cell.unsigned_abs().wrapping_mul(factor) % 100_003 + 1
    };
    for hour in hours {
        let table = Table {
            ends: (1..=60).map(|minute| START + (hour * 60 + minute) * 60_000).collect(),
            nodes: vec![vec![1]; 60],
            rows: metas.clone(),
            values: (0..60 * rows).map(|cell| value(hour * 60 + cell, cell / 60)).collect(),
            marks: vec![0; 60 * metas.len()],
            notes: vec![Note::default()],
        };
        history.store().add(Counted::Writes, 60_000, &table, &[]).unwrap();
    }
}

fn tidy_all(history: &History, limits: &config::History, now: i64) {
    while history.store().tidy(limits, now).unwrap() {}
}

#[test]
fn old_data_gets_wider_columns_and_keeps_its_total() {
    let (_folder, history) = history();
    add_hours(&history, 0..20 * 24);
    let now = START + 20 * DAY_MS;
    let before = read(&history, Some(1), None).table.total();
    tidy_all(&history, &everything(), now);
    let answer = read(&history, Some(1), None);
    assert_eq!((answer.table.total(), answer.step_ms), (before, Some(600_000)));
    let last_day = read(&history, None, None);
    assert_eq!((last_day.table.ends.len(), last_day.step_ms), (1440, Some(60_000)));
    for days in [1, 3, 12, 13, 14, 19] {
        let from = START + days * DAY_MS;
        let answer = read(&history, Some(from + 1), None);
        let expected: u64 = (days * 1440..20 * 1440).map(|minute| minute.unsigned_abs() * 7919 % 100_003 + 1).sum();
        assert_eq!(answer.table.total(), expected, "{days}");
    }
}

/// Names that begin with the time are new in each window. In the night before, other keys had a larger part of hardly any
/// traffic.
#[test]
fn keys_that_are_hot_one_after_the_other_stay_known() {
    let (_folder, history) = history();
    for column in 0..60 {
        let (name, counts) = if column < 30 { ("user", vec![1; 10]) } else { ("log", vec![100; 16]) };
        let key = |nth: usize| {
            let bucket_id = format!("key:{name}:{column}:{nth}");
            Arc::new(RowMeta { bucket_id, label: Some("string".into()), route_count: 1, ..RowMeta::default() })
        };
        let table = Table {
            ends: vec![START + (column + 1) * 60_000],
            nodes: vec![vec![1]],
            rows: (0..counts.len()).map(key).collect(),
            marks: vec![0; counts.len()],
            values: counts,
            notes: vec![Note::default()],
        };
        history.store().add(Counted::Keys, 60_000, &table, &[]).unwrap();
    }
    tidy_all(&history, &everything(), START + DAY_MS);
    let table = history.store().answer(&Wanted::all(Counted::Keys, i64::MAX), Rows::All, &mut ()).unwrap().table;
    let known = table.rows.iter().filter(|meta| meta.bucket_id.starts_with("key:log:")).count();
    assert_eq!(known, 30 * 16);
}

#[test]
fn a_wrong_clock_deletes_nothing() {
    let (_folder, history) = history();
    add_hours(&history, 0..29 * 24);
    let total = read(&history, Some(1), None).table.total();
    let now = START + 29 * DAY_MS;
    for wrong in [now - DAY_MS, now + DAY_MS, 0, now + 1000 * DAY_MS] {
        tidy_all(&history, &everything(), wrong);
        assert_eq!(read(&history, Some(1), None).table.total(), total, "{wrong}");
    }
}

#[test]
fn clocks_that_are_all_wrong_delete_nothing_for_a_day() {
    let (_folder, history) = history();
    add_hours(&history, 0..29 * 24);
    let before = || read(&history, Some(1), Some(START + 29 * DAY_MS + 1)).table;
    let total = before().total();
    let later = 69 * 24;
    for hour in later..later + 24 {
        add_hours(&history, hour..hour + 1);
        tidy_all(&history, &everything(), START + (hour + 1) * 3_600_000);
        assert_eq!(before().total(), total, "after {} hours", hour - later);
    }
    // Then it was a pause.
    add_hours(&history, later + 24..later + 26);
    tidy_all(&history, &everything(), START + (later + 26) * 3_600_000);
    assert_eq!(before().total(), 0);
}

#[test]
fn the_file_gets_smaller_when_less_is_kept() {
    let (folder, history) = history();
    add_hours(&history, 0..20 * 24);
    let size = || std::fs::metadata(folder.path().join("history.db")).unwrap().len();
    let before = size();
    tidy_all(&history, &limits(Duration::from_hours(1), 1 << 30), START + 20 * DAY_MS);
    // Some pages are needed for empty tables.
    assert!(size() < before / 3, "{before} -> {}", size());
}

#[test]
fn the_oldest_data_is_deleted_first() {
    let (folder, history) = history();
    add_rows(&history, 0..10 * 24, 20);
    let now = START + 10 * DAY_MS;
    tidy_all(&history, &limits(Duration::from_hours(5 * 24), 1 << 30), now);
    let oldest = history.store().facts().unwrap().1.unwrap().0;
    assert!((now - 5 * DAY_MS - 11 * 3_600_000..=now - 5 * DAY_MS).contains(&oldest), "{}", now - oldest);
    let newest = read(&history, Some(now - 3_600_000), None);

    let most = std::fs::metadata(folder.path().join("history.db")).unwrap().len() * 3 / 4;
    tidy_all(&history, &limits(Duration::from_hours(5 * 24), most), now);
    assert!(history.store().facts().unwrap().0 <= most, "{most}: {}", history.store().facts().unwrap().0);
    assert!(history.store().facts().unwrap().1.unwrap().0 > oldest);
    assert_eq!(read(&history, Some(now - 3_600_000), None).table, newest.table);
    drop(history);
    assert!(std::fs::metadata(folder.path().join("history.db")).unwrap().len() <= most);
}
