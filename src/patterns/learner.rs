//! Learns patterns from the sampled keys of each window, and adds up the window's requests by them.
//!
//! A pattern stays as long as it has keys, whatever is seen later. Otherwise, its row would end and another one begin without any
//! change of the traffic.

use std::collections::{BTreeMap, HashMap};

use super::{
    glob::{covers, matches, most_specific},
    rows::Row,
    shape::shape,
    tree,
};
use crate::{
    counts::{add_to, sum},
    elastickv::{self, Kind},
    matrix::{RowMeta, Table},
    times::MINUTE_MS,
};

/// Most patterns that are learned. An answer has 30 rows, and this leaves room for those that are busy at other times of the day.
pub(super) const MAX_PATTERNS: usize = 256;

/// If there is no room for a new pattern, it replaces one that has had no keys for so long. Milliseconds.
const IDLE_MS: i64 = 10 * MINUTE_MS;

/// Above so many sightings, all are halved. So old keys are forgotten, and the shapes need a few megabytes at most.
const MAX_SIGHTINGS: usize = 16_384;

/// A key is hot with 5% of the requests in this many windows in a row, or with 10% in one.
const WARM_WINDOWS: u32 = 3;

/// And it needs so many requests in these windows: five samples of a default node. Fewer are often chance.
const HOT_REQUESTS: u64 = 80;

/// A key keeps its row for so many windows after it was hot, so that people see it cool down.
const COOLING_WINDOWS: u32 = 30;

/// One key of a window.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sampled<'a> {
    /// As in `Stored::owner`.
    pub(crate) key: &'a [u8],
    pub(crate) kind: Kind,
    /// Can be 0: the key was seen all the same.
    pub(crate) requests: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Learner {
    /// The end of the last window in which each pattern had a key, Unix milliseconds.
    patterns: BTreeMap<String, i64>,
    /// The sightings of each shape: one for each key and window.
    shapes: BTreeMap<String, usize>,
    /// The keys with 5% of the last window: for how many windows in a row, and their requests in these.
    warm: HashMap<Vec<u8>, (u32, u64)>,
    /// For how many more windows each hot key has its row.
    hot: HashMap<Vec<u8>, u32>,
}

impl Learner {
    /// Goes on from rows that a learner has recorded, the most important first. `end` is the present, Unix milliseconds.
    pub(crate) fn resume<'a>(rows: impl IntoIterator<Item = &'a RowMeta>, end: i64) -> Self {
        let learned = rows.into_iter().filter_map(|meta| match Row::of(meta) {
            Row::Learned(text) => Some((text.to_owned(), end)),
            _ => None,
        });
        Self { patterns: learned.take(MAX_PATTERNS).collect(), ..Self::default() }
    }

    /// Looks at the recorded keys of earlier windows again. Without their sightings, a restart would take the first language that is
    /// seen for a fixed word.
    pub(crate) fn review(&mut self, keys: &Table, is_key: impl Fn(&RowMeta) -> bool) {
        for (column, total) in keys.column_totals().into_iter().enumerate() {
            let rows = keys.rows.iter().enumerate().filter(|(_, meta)| is_key(meta));
            let sampled = rows.map(|(row, meta)| Sampled {
                key: meta.start_bytes(),
                kind: Kind::Raw,
                requests: keys.counts(row)[column],
            });
            let sampled: Vec<_> = sampled.filter(|key| key.requests > 0).collect();
            self.count_sightings(&sampled, &[]);
            self.find_hot_keys(&sampled, total.try_into().unwrap_or(u64::MAX));
        }
    }

    /// Learns from the window that ends at `end`, and returns its rows. `rest` are the requests that no key stands for. A key that
    /// one of the `given` patterns matches belongs to that one.
    pub(crate) fn add_up(
        &mut self,
        end: i64,
        keys: &[Sampled<'_>],
        rest: u64,
        given: &[String],
    ) -> Vec<(RowMeta, u64)> {
        self.count_sightings(keys, given);
        self.find_hot_keys(keys, sum(keys.iter().map(|key| key.requests)).saturating_add(rest));
        let texts: Vec<_> = keys.iter().map(|key| elastickv::unwrapped(key.key)).collect();
        let found =
            tree::patterns(&self.shapes).into_iter().chain(keys.iter().filter_map(|key| elastickv::container(key.key)));
        for pattern in found {
            if !self.patterns.contains_key(&pattern) && texts.iter().any(|text| matches(&pattern, text)) {
                self.adopt(pattern, end);
            }
        }
        let (mut rows, mut used) = (BTreeMap::from([(Row::Rest, (None, rest))]), Vec::new());
        for (sampled, text) in keys.iter().zip(&texts) {
            let given = most_specific(given.iter().map(String::as_str), text);
            let learned = most_specific(self.patterns.keys().map(String::as_str), text);
            used.extend(learned.map(str::to_owned));
            let row = if self.hot.contains_key(sampled.key) {
                Row::Hot { key: sampled.key, pattern: given.or(learned) }
            } else {
                given.map(Row::Given).or(learned.map(Row::Learned)).unwrap_or(Row::Rest)
            };
            let (label, requests) = rows.entry(row).or_default();
            add_to(requests, sampled.requests);
            *label = label.or((sampled.requests > 0).then(|| elastickv::protocol(sampled.kind.as_str())));
        }
        let rows = rows.into_iter().filter(|(_, (_, requests))| *requests > 0);
        let rows = rows.map(|(row, (label, requests))| (row.recorded(label), requests)).collect();
        self.patterns.extend(used.into_iter().map(|pattern| (pattern, end)));
        rows
    }

    fn count_sightings(&mut self, keys: &[Sampled<'_>], given: &[String]) {
        for Sampled { key, requests, .. } in keys {
            let text = elastickv::unwrapped(key);
            let is_internal = *requests == 0 && key.starts_with(b"!");
            if !is_internal && elastickv::container(key).is_none() && !given.iter().any(|given| matches(given, &text)) {
                *self.shapes.entry(shape(&text)).or_default() += 1;
            }
        }
        while self.shapes.values().sum::<usize>() > MAX_SIGHTINGS {
            self.shapes.retain(|_, sightings| {
                *sightings /= 2;
                *sightings > 0
            });
        }
    }

    fn find_hot_keys(&mut self, keys: &[Sampled<'_>], total: u64) {
        self.hot.retain(|_, windows| {
            *windows -= 1;
            *windows > 0
        });
        let mut warm = HashMap::new();
        for &Sampled { key, requests, .. } in keys.iter().filter(|key| key.requests > 0 && key.requests >= total / 20) {
            let (windows, before) = self.warm.get(key).copied().unwrap_or_default();
            let (windows, in_all) = (windows.saturating_add(1), before.saturating_add(requests));
            if windows >= WARM_WINDOWS && in_all >= HOT_REQUESTS || requests >= HOT_REQUESTS.max(total / 10) {
                self.hot.insert(key.to_vec(), COOLING_WINDOWS);
            }
            warm.insert(key.to_vec(), (windows, in_all));
        }
        self.warm = warm;
    }

    fn adopt(&mut self, pattern: String, end: i64) {
        // A single key has a row only if it is hot, or if no other pattern has it.
        let is_single = |pattern: &str| !pattern.contains('*');
        if is_single(&pattern) && self.patterns.keys().any(|known| covers(known, &pattern)) {
            return;
        }
        self.patterns.retain(|known, _| !(is_single(known) && covers(&pattern, known)));
        if self.patterns.len() >= MAX_PATTERNS {
            let idle = self.patterns.iter().filter(|(_, used)| end.saturating_sub(**used) > IDLE_MS);
            let Some(oldest) = idle.min_by_key(|(_, used)| **used).map(|(known, _)| known.clone()) else { return };
            self.patterns.remove(&oldest);
        }
        self.patterns.insert(pattern, end);
    }
}
