//! The rate of each pattern at two times.
//!
//! The same keys need not be in the same row at both: a key becomes hot, a narrower pattern is learned, or somebody gives one. None
//! of this is a change of the traffic.

use std::collections::BTreeMap;

use super::{
    glob::{covers, most_specific, overlap},
    rows::Row,
};
use crate::{elastickv::unwrapped, matrix::RowMeta};

/// One pattern, with its hot keys.
pub(crate) struct Compared<'a> {
    pub(crate) meta: &'a RowMeta,
    pub(crate) rates: [f64; 2],
    /// The most that its keys can have had, with the rows that may have counted some of them at that time only.
    pub(crate) at_most: [f64; 2],
}

/// `rows` are those of answers for both times, with their rates. `given` is `history.patterns`.
pub(crate) fn at_two_times<'a>(rows: &[(&'a RowMeta, [f64; 2])], given: &[String]) -> Vec<Compared<'a>> {
    let mut patterns: BTreeMap<&str, (&RowMeta, [f64; 2])> = BTreeMap::new();
    for &(meta, rates) in rows {
        if let Row::Learned(text) = Row::of(meta) {
            patterns.insert(text, (meta, rates));
        }
    }
    for (meta, [now, before]) in rows {
        if let Row::Hot { key, .. } = Row::of(meta)
            && let Some(text) = most_specific(patterns.keys().copied(), &unwrapped(key))
            && let Some((_, rates)) = patterns.get_mut(text)
        {
            *rates = [rates[0] + now, rates[1] + before];
        }
    }
    let takes_from = |new: &str, old: &str| covers(old, new) || given.iter().any(|one| one == new) && overlap(new, old);
    let compare = |(&text, &(meta, rates)): (&&str, &(&'a RowMeta, [f64; 2]))| {
        let at_most = [0, 1].map(|side| {
            let may_have_its_keys = |other: &str, of_other: [f64; 2]| {
                rates[side] == 0.0 && takes_from(text, other) || of_other[1 - side] == 0.0 && takes_from(other, text)
            };
            let others =
                patterns.iter().filter(|(other, (_, rates))| **other != text && may_have_its_keys(other, *rates));
            rates[side] + others.map(|(_, (_, rates))| rates[side]).sum::<f64>()
        });
        Compared { meta, rates, at_most }
    };
    patterns.iter().map(compare).collect()
}
