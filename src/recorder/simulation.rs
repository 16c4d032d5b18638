//! Daemons with mixed settings crash and are cut off, nodes restart, and people write notes. When all is well again, each daemon that
//! records must have every confirmed note, and for each time the best column that any daemon had.
//!
//! The decisions and the merges are the real ones. The file and the network are maps, so that a history takes a few milliseconds.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};

use fastrand::Rng;
use jiff::Timestamp;

use super::{
    recording::Recording,
    state::{Duty, Failed, State},
};
use crate::{
    history::{Inventory, NoteSet, Progress, Quality, TIMES, UserNote, better_columns},
    replication::{Copying, ENOUGH, Needs, Other, Recorders},
};

const STEP: Duration = Duration::from_mins(1);
const STEP_MS: i64 = 60_000;
const HOSTS: usize = 4;
/// Windows with faults, and then without. The second phase is longer than the time between two surveys.
const TROUBLE: i64 = 16;
const CALM: i64 = 13;

/// What outlasts a crash.
#[derive(Clone, Default)]
struct Disk {
    /// The nodes in each column, one bit for each.
    columns: BTreeMap<i64, u8>,
    until: [Option<i64>; HOSTS],
    notes: NoteSet,
}

struct Host {
    needs: Needs,
    always: bool,
    /// `None` while the daemon is down.
    state: Option<State>,
    disk: Disk,
    is_full: bool,
    /// Hosts reach each other if this is the same.
    side: bool,
    /// The end of the first window that its node remembers.
    node_since: i64,
}

struct World {
    hosts: Vec<Host>,
    random: Rng,
    start: Instant,
    now_ms: i64,
    best: BTreeMap<i64, u8>,
    /// The time and text of each note that was confirmed, and the numbers of its entries that nobody has deleted.
    confirmed: BTreeMap<(i64, String), BTreeSet<i64>>,
    /// The ids that each host has told to those who wrote a note.
    printed: [Vec<UserNote>; HOSTS],
}

fn nodes(column: u8) -> impl Iterator<Item = usize> {
    (0..HOSTS).filter(move |node| column & 1 << node != 0)
}

fn quality(column: u8) -> Quality {
    Quality::new(nodes(column).map(|node| node.to_string()).collect(), column.into())
}

impl Disk {
    fn inventory(&self) -> Inventory {
        let column = |(end, column): (&i64, &u8)| {
            (*end, vec![0; nodes(*column).count()], u64::from(*column).pow(2) * end.unsigned_abs())
        };
        Inventory::of_columns(STEP_MS, self.columns.iter().map(column))
    }

    /// Without the columns that `other` has too, which saves most of the time.
    fn qualities(&self, other: &Self) -> BTreeMap<i64, Quality> {
        let different = self.columns.iter().filter(|(end, column)| other.columns.get(end) != Some(column));
        different.map(|(end, column)| (*end, quality(*column))).collect()
    }
}

impl World {
    fn new(seed: u64) -> Self {
        let mut random = Rng::with_seed(seed);
        let mut host = || {
            let keep_s = if random.u8(..4) == 0 { 300 } else { 86_400 };
            let needs = Needs { keep_s, hot_keys: random.u8(..4) > 0, ..Needs::default() };
            let always = random.u8(..8) == 0;
            Host { needs, always, state: None, disk: Disk::default(), is_full: false, side: false, node_since: 0 }
        };
        let hosts = (0..HOSTS).map(|_| host()).collect();
        let (best, confirmed, printed) = Default::default();
        let mut world = Self { hosts, random, start: Instant::now(), now_ms: 0, best, confirmed, printed };
        // Version 0.1.0 has given the same number on each host.
        for host in (0..HOSTS).filter(|host| world.hosts[*host].needs.keep_s > 300).collect::<Vec<_>>() {
            world.write_note(host, 1, (1, format!("of host {host}")));
        }
        world
    }

    fn run(&mut self) {
        for window in 1..=TROUBLE + CALM {
            self.now_ms = window * STEP_MS;
            for host in 0..HOSTS {
                if window <= TROUBLE {
                    self.disturb(host);
                    self.use_notes(host);
                } else {
                    self.start_daemon(host);
                    (self.hosts[host].side, self.hosts[host].is_full) = (false, false);
                }
            }
            let mut order: Vec<_> = (0..HOSTS).collect();
            self.random.shuffle(&mut order);
            for host in order {
                self.round(host);
            }
        }
    }

    fn start_daemon(&mut self, host: usize) {
        self.hosts[host].state.get_or_insert_with(|| {
            let mut state = State::default();
            state.opened(Recording::default(), Some(0));
            state
        });
    }

    fn disturb(&mut self, host: usize) {
        match self.random.u8(..20) {
            0..3 => self.hosts[host].state = None,
            3..10 => self.start_daemon(host),
            10..12 => self.hosts[host].side ^= true,
            12..15 => self.hosts[host].node_since = self.now_ms,
            15 => self.hosts[host].is_full ^= true,
            _ => {}
        }
    }

    /// There are few times and texts, so that notes are often written again.
    fn use_notes(&mut self, host: usize) {
        let Host { state: Some(_), is_full: false, needs: Needs { keep_s: 86_400, .. }, disk, .. } =
            &mut self.hosts[host]
        else {
            return;
        };
        match self.random.u8(..8) {
            0 => {
                let note = (self.random.i64(1..3), self.random.choice(["a", "b"]).unwrap().to_owned());
                self.write_note(host, self.now_ms + i64::try_from(host).unwrap(), note);
            }
            1 => {
                let seen = disk.notes.to_copy().notes;
                let Some(note) = self.random.choice(&self.printed[host]).filter(|note| disk.notes.delete(note.id))
                else {
                    return;
                };
                let numbers = self.confirmed.entry((note.unix_ms, note.text.clone())).or_default();
                numbers.retain(|number| seen.iter().all(|seen| (seen.id, &seen.text) != (*number, &note.text)));
            }
            _ => {}
        }
    }

    fn write_note(&mut self, host: usize, number: i64, note: (i64, String)) {
        self.printed[host].push(self.hosts[host].disk.notes.add(number, note.0, note.1.clone()));
        self.confirmed.entry(note).or_default().insert(number);
    }

    fn kept(&self, host: usize) -> Range<i64> {
        self.now_ms - 1000 * i64::try_from(self.hosts[host].needs.keep_s).unwrap()..TIMES.end
    }

    fn reaches(&self, host: usize, other: usize) -> bool {
        self.hosts[host].side == self.hosts[other].side
    }

    /// The daemons with a history that `host` reaches. Those that don't cover the `needs` say that they can't record.
    fn daemons(&self, (host, can_record): (usize, bool), needs: &Needs) -> Recorders {
        let daemon = |other: usize| {
            if other == host {
                return can_record.then_some(None);
            }
            let state = self.hosts[other].state.as_ref().filter(|_| self.reaches(host, other))?;
            let recorded_ms = state.covered_ms().filter(|_| self.hosts[other].needs.covers(needs));
            Some(Some(Arc::new(Other::new(String::new(), other.to_string(), recorded_ms))))
        };
        Recorders((0..HOSTS).filter_map(daemon).collect())
    }

    fn round(&mut self, host: usize) {
        let Some(mut state) = self.hosts[host].state.take() else { return };
        let now = self.start + Duration::from_millis(self.now_ms.unsigned_abs());
        if !self.hosts[host].always {
            let can_record = state.covered_ms().is_some();
            let needs = if can_record { self.hosts[host].needs } else { Needs::default() };
            state.found(self.daemons((host, can_record), &needs).first_two());
        }
        let covered_ms = STEP_MS * i64::try_from(self.hosts[host].disk.columns.len()).unwrap();
        match state.begin(Some(covered_ms), 1, now) {
            Duty::StandBy => drop(state.stood_by(None, Timestamp::UNIX_EPOCH)),
            Duty::Record if self.hosts[host].is_full => state.recorded(Err(Failed::Error("full".to_owned())), false),
            Duty::Record => {
                self.record(host);
                if state.is_new(self.now_ms, STEP, now) {
                    self.copy(host, &mut state, now);
                }
                state.recorded(Ok(Timestamp::UNIX_EPOCH), false);
            }
        }
        for (other, _) in state.partners() {
            let other = other.name.parse().unwrap();
            self.copy_notes(host, other);
        }
        let oldest = self.kept(host).start;
        self.hosts[host].disk.columns.retain(|end, _| *end >= oldest);
        self.hosts[host].state = Some(state);
    }

    fn record(&mut self, host: usize) {
        for node in (0..HOSTS).filter(|node| self.reaches(host, *node)).collect::<Vec<_>>() {
            let (since, keeps_all) = (self.hosts[node].node_since.max(STEP_MS), self.hosts[host].needs.keep_s > 300);
            let disk = &mut self.hosts[host].disk;
            let first = disk.until[node].map_or(since, |until| since.max(until + STEP_MS));
            for end in (first..=self.now_ms).step_by(usize::try_from(STEP_MS).unwrap()) {
                let column = disk.columns.entry(end).or_default();
                assert_eq!(*column & 1 << node, 0, "node {node} counts twice at {end}");
                *column |= 1 << node;
                // With a short retention, a daemon may delete its column before another one can copy it.
                if keeps_all {
                    let best = self.best.entry(end).or_default();
                    *best = std::cmp::max_by_key(*best, *column, |column| (column.count_ones(), *column));
                }
            }
            disk.until[node] = Some(self.now_ms);
        }
    }

    fn copy(&mut self, host: usize, state: &mut State, now: Instant) {
        if state.is_survey_due(STEP, now) {
            state.surveyed(&self.daemons((host, true), &Needs::default()), now);
        }
        for other in state.to_copy() {
            let from: usize = other.name.parse().unwrap();
            let mut copying = Copying { is_unfinished: !self.copy_notes(host, from), ..Copying::default() };
            let (own, theirs) = (&self.hosts[host].disk, &self.hosts[from].disk);
            let differences = (!copying.is_unfinished && own.columns != theirs.columns)
                .then(|| own.inventory().differences(&theirs.inventory(), &state.merged()));
            // All columns of a history are in one group.
            if let Some([(_, fingerprint)]) = differences.as_deref() {
                copying.is_unfinished = !self.take_over(host, from);
                copying.merged.extend(Some(*fingerprint).filter(|_| !copying.is_unfinished));
            }
            state.copied(&other, copying);
        }
    }

    /// Returns whether `other` answers.
    fn copy_notes(&mut self, host: usize, other: usize) -> bool {
        let answers = self.hosts[other].state.is_some() && self.reaches(host, other);
        for (to, from) in [(host, other), (other, host)] {
            if answers && !self.hosts[to].is_full && self.hosts[to].disk.notes != self.hosts[from].disk.notes {
                let (theirs, oldest) = (self.hosts[from].disk.notes.clone(), self.kept(to).start);
                self.hosts[to].disk.notes.merge(&theirs, oldest);
            }
        }
        answers
    }

    /// Returns whether all better columns were taken.
    fn take_over(&mut self, host: usize, other: usize) -> bool {
        let (theirs, mut own) = (&self.hosts[other].disk, self.hosts[host].disk.clone());
        let mut progress = Progress::default();
        let mut relies = |node: &usize| {
            theirs.until[*node].is_some_and(|until| progress.add(until, own.until[*node], self.reaches(host, *node)))
        };
        let relied_on: Vec<_> = (0..HOSTS).filter(&mut relies).collect();
        let better = better_columns(&own.qualities(theirs), &theirs.qualities(&own), self.kept(host).start);
        let (taken, later): (Vec<_>, Vec<_>) = better.into_iter().partition(|end| progress.is_settled(end + STEP_MS));
        own.columns.extend(taken.iter().map(|end| (*end, theirs.columns[end])));
        relied_on.into_iter().filter(|_| !taken.is_empty()).for_each(|node| own.until[node] = theirs.until[node]);
        self.hosts[host].disk = own;
        later.is_empty()
    }

    fn check(&self, seed: u64) {
        let records = |host: &usize| self.hosts[*host].state.as_ref().unwrap().recorded_ms().is_some();
        assert!((0..HOSTS).filter(records).count() >= ENOUGH, "seed {seed}");
        for host in 0..HOSTS {
            let serves = |other: &usize| records(other) && self.hosts[*other].needs.covers(&self.hosts[host].needs);
            assert!((0..HOSTS).any(|other| serves(&other)), "seed {seed}: nobody records what host {host} wants");
        }
        for host in (0..HOSTS).filter(records) {
            let (disk, kept) = (&self.hosts[host].disk, self.kept(host));
            for (end, best) in self.best.range(kept.clone()) {
                let column = disk.columns.get(end).copied().unwrap_or_default();
                let is_as_good = column == *best || quality(column) > quality(*best);
                assert!(
                    is_as_good,
                    "seed {seed}: host {host} has {column:04b} at {end}, and another one had {best:04b}"
                );
            }
            let expected =
                self.confirmed.iter().filter(|(note, numbers)| !numbers.is_empty() && kept.contains(&note.0));
            let shown: BTreeSet<_> =
                disk.notes.listed(&kept).into_iter().map(|note| (note.unix_ms, note.text)).collect();
            assert_eq!(
                shown,
                expected.map(|(note, _)| note.clone()).collect(),
                "seed {seed}: the notes of host {host}"
            );
        }
    }
}

#[test]
fn a_thousand_histories_end_with_all_confirmed_notes_and_the_best_columns() {
    for seed in 0..1000 {
        let mut world = World::new(seed);
        world.run();
        world.check(seed);
    }
}
