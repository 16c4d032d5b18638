//! Adds up requests by client, command and key. Rare keys become patterns, so that the rows are few and the memory is limited.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    mem,
    net::IpAddr,
};

use super::report::{Counts, Row};
use crate::{elastickv, patterns, text};

/// The memory for entries, enough for about 50,000. When it is full, the quietest ones are folded.
const MEMORY: usize = 16 << 20;

/// A key has its own rows with this share of the requests, of the time waited, or of the bytes.
const OWN_ROW: f64 = 0.05;

/// Patterns are learned from at most so many keys at a time. The daemon needs less than ten keys of each.
const SAMPLE: usize = 2048;
const MAX_PATTERNS: usize = 256;

/// A client and a command keep so many rare keys apart that no pattern has. More of them become [`OTHER_KEYS`].
const MAX_STRAYS: usize = 8;
const OTHER_KEYS: &str = "*";
const OTHER_COMMANDS: &str = "other";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    None,
    Exact(Vec<u8>),
    Pattern(String),
}

/// What a row is about. The key comes first, so that all entries of a key are neighbours.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    pub(super) key: Key,
    /// `None` for the quietest of very many clients.
    pub(super) client: Option<IpAddr>,
    pub(super) command: Cow<'static, str>,
}

impl Entry {
    /// The nodes of a B-tree are often half empty.
    fn memory(&self) -> usize {
        let key = match &self.key {
            Key::None => 0,
            Key::Exact(key) => key.len(),
            Key::Pattern(pattern) => pattern.len(),
        };
        2 * size_of::<(Self, Sum)>() + key
    }

    /// The key, if a pattern can stand for it. A whole table, bucket or queue is as wide as a row gets.
    fn foldable(&self) -> Option<&[u8]> {
        let Key::Exact(key) = &self.key else { return None };
        let is_whole = elastickv::container(key).is_some_and(|all| all.trim_end_matches("/*").len() == key.len());
        (!is_whole).then_some(key)
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Sum {
    counts: Counts,
    /// A node that has passed on some of the requests.
    via: Option<IpAddr>,
}

#[derive(Default)]
pub(super) struct Tally {
    entries: BTreeMap<Entry, Sum>,
    memory: usize,
    total: Counts,
    /// They stay once they are learned, because entries have been folded into them.
    patterns: BTreeSet<String>,
}

impl Tally {
    pub(super) fn add(&mut self, entry: Entry, counts: Counts, via: Option<IpAddr>) {
        self.total.add(&counts);
        self.insert(entry, Sum { counts, via });
        if self.memory > MEMORY {
            self.make_room();
        }
    }

    /// The sum of all rows, and the rows.
    pub(super) fn into_rows(mut self) -> (Counts, Vec<Row>) {
        let rare = self.take_rare();
        self.learn(&rare);
        let mut groups: BTreeMap<Entry, Vec<(Entry, Sum)>> = BTreeMap::new();
        for (entry, sum) in rare {
            groups.entry(self.folded(&entry)).or_default().push((entry, sum));
        }
        for (folded, members) in groups {
            // A pattern for one key would only hide it.
            let most_apart = if matches!(&folded.key, Key::Pattern(all) if all == OTHER_KEYS) { MAX_STRAYS } else { 1 };
            let stay_apart = members.len() <= most_apart && !self.entries.contains_key(&folded);
            for (entry, sum) in members {
                self.insert(if stay_apart { entry } else { folded.clone() }, sum);
            }
        }
        (self.total, self.entries.into_iter().map(row).collect())
    }

    fn insert(&mut self, entry: Entry, sum: Sum) {
        let memory = entry.memory();
        let known = self.entries.entry(entry).or_insert_with(|| {
            self.memory += memory;
            Sum::default()
        });
        known.counts.add(&sum.counts);
        known.via = known.via.or(sum.via);
    }

    /// Removes the entries whose key has no rows of its own, and returns them.
    fn take_rare(&mut self) -> Vec<(Entry, Sum)> {
        let all: Vec<_> = mem::take(&mut self.entries).into_iter().collect();
        let mut are_hot = Vec::new();
        for same_key in all.chunk_by(|(one, _), (next, _)| one.key == next.key) {
            let mut counts = Counts::default();
            for (_, sum) in same_key {
                counts.add(&sum.counts);
            }
            let is_hot = counts.shares(&self.total).iter().any(|share| *share >= OWN_ROW);
            are_hot.resize(are_hot.len() + same_key.len(), is_hot);
        }
        let (mut rare, mut are_hot) = (all, are_hot.into_iter());
        self.entries =
            rare.extract_if(.., |(entry, _)| are_hot.next() == Some(true) || entry.foldable().is_none()).collect();
        rare
    }

    /// Keeps the busiest entries as they are, and folds the others: by pattern, or as much more as it takes. A key that gets hot
    /// later has thereby lost a few requests to its pattern.
    fn make_room(&mut self) {
        for step in 0..3 {
            let mut all: Vec<_> = mem::take(&mut self.entries).into_iter().collect();
            // The bits of positive numbers have the order of the numbers.
            all.sort_by_cached_key(|(_, sum)| sum.counts.load(&self.total).to_bits());
            self.memory = 0;
            while let Some((entry, sum)) = all.pop_if(|_| self.memory < MEMORY / 8) {
                self.insert(entry, sum);
            }
            self.learn(&all);
            for (entry, sum) in all {
                let key = if entry.key == Key::None { Key::None } else { Key::Pattern(OTHER_KEYS.into()) };
                let folded = match step {
                    0 => self.folded(&entry),
                    1 => Entry { key, ..entry },
                    _ => Entry { key, client: None, command: OTHER_COMMANDS.into() },
                };
                self.insert(folded, sum);
            }
            if self.memory < MEMORY / 2 {
                return;
            }
        }
    }

    fn learn(&mut self, entries: &[(Entry, Sum)]) {
        let keys = entries.iter().filter_map(|(entry, sum)| Some((entry.foldable()?, sum.counts.requests)));
        let sample = keys.step_by(entries.len() / SAMPLE + 1).filter(|(key, _)| elastickv::container(key).is_none());
        let found = patterns::find(sample).into_iter().filter(|pattern| pattern.contains('*'));
        self.patterns.extend(found.take(MAX_PATTERNS.saturating_sub(self.patterns.len())));
    }

    fn folded(&self, entry: &Entry) -> Entry {
        let learned =
            |key| patterns::most_specific(self.patterns.iter().map(String::as_str), &elastickv::unwrapped(key));
        let pattern = |key| elastickv::container(key).unwrap_or_else(|| learned(key).unwrap_or(OTHER_KEYS).to_owned());
        let key = entry.foldable().map_or_else(|| entry.key.clone(), |key| Key::Pattern(pattern(key)));
        Entry { key, client: entry.client, command: entry.command.clone() }
    }
}

fn row((entry, Sum { counts, via }): (Entry, Sum)) -> Row {
    let (key, is_pattern) = match entry.key {
        Key::None => (None, false),
        Key::Exact(key) => (Some(shown(&key)), false),
        Key::Pattern(pattern) => (Some(text::escape(&pattern).into_owned()), true),
    };
    Row { client: entry.client, command: entry.command.into_owned(), key, is_pattern, counts, via, node: None }
}

/// As findings show it, so that it can be given as an argument.
fn shown(key: &[u8]) -> String {
    if key.is_empty() { elastickv::EMPTY.to_owned() } else { text::key(&elastickv::unwrapped(key)) }
}
