//! What a daemon has recorded, and which of two copies of a column is the better one. No I/O.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    hash::{DefaultHasher, Hash, Hasher},
};

use serde::{Deserialize, Deserializer, Serialize};

use super::{
    TIMES,
    codec::Run,
    leaders::{Leader, Retired},
    nodes::{Event, Recorded},
    note_set::Notes,
    upkeep::Group,
};

/// What a daemon has recorded, without the counts.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Inventory {
    pub(super) nodes: Recorded,
    pub(super) leaders: Vec<Leader>,
    #[serde(default)]
    pub(super) retired: Vec<Retired>,
    pub(super) events: Vec<Event>,
    /// Only for daemons of 0.1.0. The others ask for the notes.
    pub(super) notes: Notes,
    #[serde(deserialize_with = "known")]
    pub(super) groups: Vec<(Group, Vec<Run>)>,
    /// The sum of each group's counts. Daemons of 0.1.0 don't tell.
    #[serde(default, deserialize_with = "known")]
    pub(super) totals: Vec<(Group, u64)>,
}

/// Without the series that only a newer daemon knows.
fn known<'de, D: Deserializer<'de>, T: for<'a> Deserialize<'a>>(deserializer: D) -> Result<Vec<T>, D::Error> {
    let all = Vec::<serde_json::Value>::deserialize(deserializer)?;
    Ok(all.into_iter().filter_map(|one| T::deserialize(one).ok()).collect())
}

/// Stands for what one daemon has of a group. It changes when that daemon records or copies something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Fingerprint(u64);

impl Inventory {
    /// The groups of which `theirs` has another copy, the newest first. Columns only get better, so a copy that was `merged` once
    /// has nothing to offer again.
    pub(crate) fn differences(&self, theirs: &Self, merged: &HashSet<Fingerprint>) -> Vec<(Group, Fingerprint)> {
        let own = self.fingerprints(!theirs.totals.is_empty());
        let is_new = |(group, print): &(Group, Fingerprint)| own.get(group) != Some(print) && !merged.contains(print);
        let mut all: Vec<_> = theirs.fingerprints(true).into_iter().filter(is_new).collect();
        all.sort_by_key(|(group, _)| Reverse(group.from_ms));
        all
    }

    fn fingerprints(&self, with_totals: bool) -> BTreeMap<Group, Fingerprint> {
        let (ids, totals) = (self.nodes.ids(), self.totals.iter().copied().collect::<HashMap<_, _>>());
        let is_possible = |(group, runs): &&(Group, Vec<Run>)| {
            group.is_possible() && runs.iter().all(|(first, ..)| TIMES.contains(first))
        };
        let fingerprint = |(group, runs): &(Group, Vec<Run>)| {
            let mut hasher = DefaultHasher::new();
            (group, totals.get(group).filter(|_| with_totals)).hash(&mut hasher);
            for (first, count, nodes) in runs {
                // Each daemon has its own numbers for the nodes.
                (first, count, nodes.iter().map(|node| ids.get(node)).collect::<BTreeSet<_>>()).hash(&mut hasher);
            }
            (*group, Fingerprint(hasher.finish()))
        };
        self.groups.iter().filter(is_possible).map(fingerprint).collect()
    }
}

/// Of two copies of a column, the greater one wins: the one with more complete nodes, then the one with more counts, because it
/// lacks less of its time. The ids only make the order total, so that all daemons choose the same copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Quality {
    nodes: usize,
    total: u128,
    ids: BTreeSet<String>,
}

impl Quality {
    /// `ids` are those of the nodes that are complete in the column.
    pub(crate) fn new(ids: BTreeSet<String>, total: u128) -> Self {
        Self { nodes: ids.len(), total, ids }
    }
}

/// Up to where each node is recorded by another daemon and by this one, Unix milliseconds.
#[derive(Debug, Default)]
pub(crate) struct Progress(Vec<(i64, i64)>);

impl Progress {
    /// Adds a node. Returns whether this daemon relies on the other one for it: if the node comes back, it must be asked only for
    /// what is after `theirs`. `answers`: it is a member, and this daemon reaches it.
    pub(crate) fn add(&mut self, theirs: i64, own: Option<i64>, answers: bool) -> bool {
        let relies = own.is_none_or(|own| own < theirs && !answers);
        self.0.push((theirs, own.filter(|_| !relies).unwrap_or(theirs)));
        relies
    }

    /// Whether this daemon will not record anything that the other one has from before `end`. It would count twice.
    pub(crate) fn is_settled(&self, end: i64) -> bool {
        self.0.iter().all(|&(theirs, own)| own >= theirs.min(end))
    }
}

/// The ends of the columns from `oldest` on of which `theirs` has the better copy.
pub(crate) fn better_columns(own: &BTreeMap<i64, Quality>, theirs: &BTreeMap<i64, Quality>, oldest: i64) -> Vec<i64> {
    let better = theirs.range(oldest..).filter(|(end, quality)| own.get(end) < Some(quality));
    better.map(|(end, _)| *end).collect()
}

#[cfg(test)]
impl Inventory {
    /// For a history of writes that is not in a file. Each column has an end, its complete nodes, and a total.
    pub(crate) fn of_columns(step_ms: i64, columns: impl Iterator<Item = (i64, Vec<u32>, u64)>) -> Self {
        let mut groups: BTreeMap<Group, (Vec<Run>, u64)> = BTreeMap::new();
        for (end, nodes, total) in columns {
            let group = groups.entry(Group::of(super::Counted::Writes, end, step_ms)).or_default();
            group.0.push((end, 1, nodes));
            group.1 += total;
        }
        let totals = groups.iter().map(|(group, (_, total))| (*group, *total)).collect();
        Self { groups: groups.into_iter().map(|(group, (runs, _))| (group, runs)).collect(), totals, ..Self::default() }
    }
}
