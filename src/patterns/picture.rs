//! The few rows of an answer. A recorded row that is not among them is added to the most specific one that has its keys, or to the
//! rest. So the rows add up to the total.
//!
//! Only the sums of the rows decide, which downsampling does not change.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use super::{
    glob::{covers, most_specific},
    rows::Row,
};
use crate::{
    counts::add_to,
    elastickv::unwrapped,
    matrix::{RowMeta, Table},
};

/// The row of the answer for each recorded row.
pub(crate) struct Picture {
    rows: HashMap<Arc<RowMeta>, Arc<RowMeta>>,
    rest: Arc<RowMeta>,
}

/// A key or a pattern that may get a row.
#[derive(Clone, Copy, Default)]
struct Candidate<'a> {
    is_given: bool,
    requests: u64,
    label: Option<&'a str>,
}

impl Picture {
    /// Chooses at most `limit` rows for these recorded ones, each with its sum.
    pub(crate) fn new(recorded: &[(Arc<RowMeta>, u64)], limit: usize) -> Self {
        let (mut keys, mut patterns) = (BTreeMap::<_, Candidate<'_>>::new(), BTreeMap::<_, Candidate<'_>>::new());
        for (meta, requests) in recorded {
            match Row::of(meta) {
                Row::Hot { key, pattern } => {
                    keys.entry(key).or_default().add(meta, *requests);
                    patterns.extend(
                        pattern.filter(|text| !patterns.contains_key(text)).map(|text| (text, Candidate::default())),
                    );
                }
                Row::Learned(text) | Row::Given(text) => patterns.entry(text).or_default().add(meta, *requests),
                Row::Rest => {}
            }
        }
        let room = limit.saturating_sub(1);
        let for_keys = rows_for_keys(keys.values(), patterns.values(), room);
        let keys = busiest(keys, for_keys, |key| Row::Hot { key, pattern: None });
        for (meta, requests) in recorded {
            if let Row::Hot { key, pattern: Some(text) } = Row::of(meta)
                && !keys.contains_key(key)
            {
                patterns.entry(text).or_default().add(meta, *requests);
            }
        }
        // A single key can have been learned before its pattern, or before it became hot.
        let by_text: HashMap<_, _> = keys.iter().map(|(key, row)| (unwrapped(key), row)).collect();
        let wide: Vec<_> = patterns
            .iter()
            .filter(|(text, one)| text.contains('*') && one.requests > 0)
            .map(|(text, _)| *text)
            .collect();
        patterns.retain(|text, one| {
            let is_covered = || !one.is_given && !text.contains('*') && wide.iter().any(|wide| covers(wide, text));
            !by_text.contains_key(text.as_bytes()) && !is_covered()
        });
        let patterns = busiest(patterns, room - keys.len(), Row::Learned);
        let covering = |text: &[u8]| patterns.get(most_specific(patterns.keys().copied(), text)?);
        let shown = |meta: &RowMeta| match Row::of(meta) {
            Row::Hot { key, pattern } => {
                keys.get(key).or_else(|| patterns.get(pattern?)).or_else(|| covering(&unwrapped(key)))
            }
            Row::Learned(text) | Row::Given(text) => by_text
                .get(text.as_bytes())
                .copied()
                .or_else(|| patterns.get(text))
                .or_else(|| covering(text.as_bytes())),
            Row::Rest => None,
        };
        let rows = recorded.iter().filter_map(|(meta, _)| Some((Arc::clone(meta), Arc::clone(shown(meta)?))));
        Self { rows: rows.collect(), rest: Arc::new(Row::Rest.shown(None)) }
    }

    /// Gives each row of `table` the description of its row in the answer. [`Sum`](crate::matrix::Sum) then adds them up.
    pub(crate) fn rename(&self, table: &mut Table) {
        for meta in &mut table.rows {
            *meta = Arc::clone(self.row_of(meta));
        }
    }

    pub(crate) fn row_of(&self, recorded: &RowMeta) -> &Arc<RowMeta> {
        self.rows.get(recorded).unwrap_or(&self.rest)
    }
}

impl<'a> Candidate<'a> {
    fn add(&mut self, meta: &'a RowMeta, requests: u64) {
        self.is_given |= matches!(Row::of(meta), Row::Given(_));
        add_to(&mut self.requests, requests);
        self.label = self.label.max(meta.label.as_deref());
    }
}

/// How many of `room` rows hot keys may have. A key that was hot for minutes has a small sum in a day, so a quarter is always theirs.
/// Up to half, they take a row only from a pattern with fewer requests: when they always got half, a day with another hot key each hour
/// left 10 of 24 busier patterns without a row.
fn rows_for_keys<'a>(
    keys: impl Iterator<Item = &'a Candidate<'a>>,
    patterns: impl Iterator<Item = &'a Candidate<'a>>,
    room: usize,
) -> usize {
    let rank = |one: &Candidate<'_>| Reverse((one.is_given, one.requests));
    let (mut keys, mut patterns): (Vec<_>, Vec<_>) = (keys.map(rank).collect(), patterns.map(rank).collect());
    keys.sort_unstable();
    patterns.sort_unstable();
    let sure = room.saturating_sub(patterns.len()).max(room.div_ceil(4));
    let is_busier =
        |nth: &usize| keys.get(*nth).zip(patterns.get(room - 1 - nth)).is_some_and(|(key, pattern)| key < pattern);
    sure + (sure..room.div_ceil(2)).take_while(is_busier).count()
}

/// The rows of the first `limit` candidates: the given patterns, then those with the most requests.
fn busiest<'a, T: Ord + Copy>(
    candidates: BTreeMap<T, Candidate<'a>>,
    limit: usize,
    row: impl Fn(T) -> Row<'a>,
) -> BTreeMap<T, Arc<RowMeta>> {
    let mut candidates: Vec<_> = candidates.into_iter().filter(|(_, one)| one.requests > 0).collect();
    candidates.sort_by_key(|(_, one)| Reverse((one.is_given, one.requests)));
    candidates.into_iter().take(limit).map(|(name, one)| (name, Arc::new(row(name).shown(one.label)))).collect()
}
