//! How often clients wrote something, estimated from the counts of its stored keys.
//!
//! What nodes count for one request was measured on a real cluster, for each command (`docs/what-nodes-count.md` has the
//! table). It is between 1 (`INCR`) and 12 (`SET` with a time to live). So there is one stored key, or one sum of them,
//! for each type that grows by one with each request.

use super::{
    name::Kind,
    stored::{Part, Stored},
};
use crate::counts::{sum, to_f64};

/// From this number of stored keys on, parts of a collection are added up even if each may be noise. In a full list of 64
/// keys, the keys that are there by chance belong to many different collections: one `SET` leaves at most eight.
const ENOUGH_PARTS: u64 = 9;

/// The counts of all stored keys that belong to one thing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Load {
    parts: [Counts; Part::Other as usize + 1],
}

/// The counts of the stored keys that are for the same.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    /// As nodes report them. All counts of a node's list together are right, but each can be too high.
    reported: u64,
    /// Without the part that may belong to other keys.
    certain: u64,
    stored_keys: u64,
    /// The sum of the squares of what may belong to other keys.
    noise: f64,
}

impl Load {
    /// Adds the counts of one stored key.
    pub(crate) fn add(&mut self, stored: &Stored<'_>, reported: u64, certain: u64) {
        let counts = &mut self.parts[stored.part as usize];
        counts.reported = counts.reported.saturating_add(reported);
        counts.certain = counts.certain.saturating_add(certain);
        counts.stored_keys += 1;
        counts.noise += to_f64(reported.saturating_sub(certain)).powi(2);
    }

    /// How often its stored keys were written. Counts that may be only noise are left out.
    pub(crate) fn writes(&self) -> u64 {
        sum(self.parts.iter().map(Counts::of_many))
    }

    /// How many stored keys it has.
    pub(crate) fn stored_keys(&self) -> u64 {
        self.parts.iter().map(|counts| counts.stored_keys).sum()
    }

    /// How often clients wrote this, and what it is. Counts that may be only noise are left out.
    pub(crate) fn requests(&self) -> (u64, Kind) {
        self.estimate(|counts| counts.certain, Counts::of_many)
    }

    /// The same with all noise. It is too high or too low for a single thing, but right for the sum of all.
    pub(crate) fn requests_with_noise(&self) -> (u64, Kind) {
        self.estimate(|counts| counts.reported, |parts| parts.reported)
    }

    /// `SET` writes all of these once. Other commands write one or two of them, which the median ignores.
    fn sets(one: impl Fn(Part) -> u64) -> u64 {
        median([Part::HashFence, Part::ListFence, Part::SetFence, Part::SortedSetFence, Part::ListHead].map(one))
    }

    fn strings_by(one: impl Fn(Part) -> u64) -> (u64, u64) {
        let sets = Self::sets(&one);
        // `SET` on an existing string deletes the value and writes it.
        let value = sets + one(Part::Value).saturating_sub(2 * sets);
        (value, median([Part::HashHead, Part::SetHead, Part::SortedSetHead].map(one)))
    }

    /// `one` reads the count of a stored key that is written by each request, and `many` the sum of parts of which each
    /// request writes one.
    fn estimate(&self, one: impl Fn(&Counts) -> u64, many: impl Fn(&Counts) -> u64) -> (u64, Kind) {
        let one = |part: Part| one(&self.parts[part as usize]);
        let many = |part: Part| many(&self.parts[part as usize]);
        let sets = Self::sets(one);
        // The range of the value may not have been asked for its keys.
        let (value, deleted) = Self::strings_by(one);
        let only = |fence: Part| one(fence).saturating_sub(sets);
        // Each change of a set writes its fence. If this is in a list, its true count is between the certain and the reported
        // one. The sum of the members can be far off: a full list has only those that were written last.
        let changes = |fence: Part, members: Part| {
            let Counts { reported, stored_keys, .. } = self.parts[fence as usize];
            let (least, most) = (only(fence), reported.saturating_sub(sets));
            if stored_keys == 0 { many(members) } else { many(members).clamp(least, most.max(least)) }
        };
        [
            (value.max(deleted), Kind::String),
            // The fence is written with new fields only. It is in the range of the user's key, the fields are not.
            (many(Part::Field).max(only(Part::HashFence)), Kind::Hash),
            (only(Part::ListFence).max(many(Part::ListItem) / 2), Kind::List),
            (changes(Part::SetFence, Part::SetMember), Kind::Set),
            (changes(Part::SortedSetFence, Part::SortedSetMember), Kind::SortedSet),
            (one(Part::StreamHead), Kind::Stream),
            (many(Part::Row), Kind::Item),
            (one(Part::Object), Kind::Object),
            (many(Part::Message), Kind::Queue),
            (one(Part::Raw), Kind::Raw),
        ]
        .into_iter()
        .reduce(|most, other| if other.0 > most.0 { other } else { most })
        .unwrap_or((0, Kind::Raw))
    }
}

/// The fence of each type that has one.
const FENCES: [(Kind, Part); 4] = [
    (Kind::Hash, Part::HashFence),
    (Kind::List, Part::ListFence),
    (Kind::Set, Part::SetFence),
    (Kind::SortedSet, Part::SortedSetFence),
];

/// What `estimate` asks. It uses sums and means, because few samples of many keys are put together there.
impl Load {
    pub(super) fn join(&mut self, other: &Self) {
        for (own, more) in self.parts.iter_mut().zip(&other.parts) {
            own.reported = own.reported.saturating_add(more.reported);
            own.certain = own.certain.saturating_add(more.certain);
            own.stored_keys += more.stored_keys;
            own.noise += more.noise;
        }
    }

    pub(super) fn count(&self, part: Part) -> f64 {
        to_f64(self.parts[part as usize].reported)
    }

    pub(super) fn stored_keys_of(&self, part: Part) -> u64 {
        self.parts[part as usize].stored_keys
    }

    /// Without the stored keys that elastickv also writes by itself.
    fn telling_parts(&self) -> &[Counts] {
        &self.parts[..Part::Other as usize]
    }

    /// The writes of the stored keys that say something about requests.
    pub(super) fn telling(&self) -> f64 {
        self.telling_parts().iter().map(|counts| to_f64(counts.reported)).sum()
    }

    /// How many samples are certainly of this. Each stored key in a list had at least one.
    pub(super) fn samples(&self, sample_rate: f64) -> f64 {
        let samples = |counts: &Counts| (to_f64(counts.certain) / sample_rate).max(to_f64(counts.stored_keys));
        self.telling_parts().iter().map(samples).sum()
    }

    /// That of [`Load::telling`]: from the sampling, and from full lists.
    pub(super) fn variance(&self, sample_rate: f64) -> f64 {
        self.telling() * sample_rate + self.telling_parts().iter().map(|counts| counts.noise).sum::<f64>()
    }

    /// How often a key of this type was replaced as a whole. Only that writes the fences of the other types.
    pub(super) fn rewrites(&self, kind: Kind) -> f64 {
        let others = || FENCES.iter().filter(|(other, _)| *other != kind);
        others().map(|(_, fence)| self.count(*fence)).sum::<f64>() / to_f64(others().count() as u64)
    }

    /// How often the heads in the range of the collections were deleted.
    pub(super) fn heads(&self) -> f64 {
        [Part::HashHead, Part::SetHead, Part::SortedSetHead].map(|head| self.count(head)).iter().sum::<f64>() / 3.0
    }

    pub(super) fn has_only_heads(&self) -> bool {
        3.0 * self.heads() + 0.5 > self.telling()
    }

    /// The type by the stored keys that only one type has. `None` if none of them was sampled.
    pub(super) fn kind_of_data(&self) -> Option<Kind> {
        let count = |part: Part| self.parts[part as usize].reported;
        let kinds = [
            (count(Part::Value), Kind::String),
            (count(Part::Field), Kind::Hash),
            (count(Part::ListItem), Kind::List),
            (count(Part::SetMember), Kind::Set),
            (count(Part::SortedSetMember), Kind::SortedSet),
            (count(Part::StreamHead).saturating_add(count(Part::StreamEntry)), Kind::Stream),
            (count(Part::Row), Kind::Item),
            (count(Part::Object), Kind::Object),
            (count(Part::Message), Kind::Queue),
            (count(Part::Raw), Kind::Raw),
        ];
        kinds.into_iter().filter(|(count, _)| *count > 0).max_by_key(|(count, _)| *count).map(|(_, kind)| kind)
    }

    /// A plain `SET` writes the fences of all types, so one or two samples of a fence name none.
    pub(super) fn kind_of_fences(&self, sample_rate: f64) -> Kind {
        const SAMPLES: f64 = 3.0;
        let only = FENCES.iter().find(|(_, fence)| self.count(*fence) >= self.telling());
        only.filter(|_| self.samples(sample_rate) >= SAMPLES).map_or(Kind::String, |(kind, _)| *kind)
    }
}

impl Counts {
    /// The sum of keys of which each may have only a few writes.
    fn of_many(&self) -> u64 {
        if self.stored_keys >= ENOUGH_PARTS { self.reported } else { self.certain }
    }
}

fn median<const N: usize>(mut counts: [u64; N]) -> u64 {
    counts.sort_unstable();
    counts[N / 2]
}
