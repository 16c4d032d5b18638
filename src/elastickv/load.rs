//! The counts of the stored keys that belong to one thing that clients wrote. `estimate` makes requests of them.
//!
//! What nodes count for one request was measured on a real cluster, for each command (`docs/what-nodes-count.md` has the
//! table). It is between 1 (`INCR`) and 12 (`SET` with a time to live).

use super::{
    name::Kind,
    stored::{Part, Stored},
};
use crate::counts::{add_to, sum, to_f64};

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
        add_to(&mut counts.reported, reported);
        add_to(&mut counts.certain, certain);
        counts.stored_keys += 1;
        counts.noise += to_f64(reported.saturating_sub(certain)).powi(2);
    }

    /// How often its stored keys were written. Counts that may be only noise are left out.
    pub(crate) fn writes(&self) -> u64 {
        sum(self.parts.iter().map(Counts::without_noise))
    }

    /// How many stored keys it has.
    pub(crate) fn stored_keys(&self) -> u64 {
        self.parts.iter().map(|counts| counts.stored_keys).sum()
    }

    /// The same without the counts that may be only noise. With them, a single key can be too high, but the sum of all is right.
    pub(crate) fn without_noise(&self) -> Self {
        let mut parts = self.parts.map(|counts| Counts { reported: counts.without_noise(), ..counts });
        // Each change of a set writes its fence. A full list has only the members that were written last, with the counts of others.
        for (fence, members) in [(Part::SetFence, Part::SetMember), (Part::SortedSetFence, Part::SortedSetMember)] {
            let (fence, members) = (self.parts[fence as usize], &mut parts[members as usize]);
            if fence.stored_keys > 0 {
                members.reported = members.reported.min(fence.reported);
            }
        }
        Self { parts }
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
            add_to(&mut own.reported, more.reported);
            add_to(&mut own.certain, more.certain);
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
    fn without_noise(&self) -> u64 {
        if self.stored_keys >= ENOUGH_PARTS { self.reported } else { self.certain }
    }
}
