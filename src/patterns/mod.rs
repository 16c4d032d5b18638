//! Key patterns, as a developer would name them: `cache:user:*`, table orders, queue mail. No I/O, no clock.
//!
//! 1. `shape` replaces what looks like an id, and `tree` finds the patterns in the shapes that were seen. `glob` matches them.
//! 2. The [`Learner`] keeps the patterns, and adds up each window by them. Its `rows` are a series of the history.
//! 3. `picture` chooses the few rows of an answer, and says to which of them each recorded row is added.
//! 4. `two_times` has the rates for a comparison, and `names` fits the rows' names into a terminal.

mod glob;
mod learner;
mod names;
mod picture;
mod rows;
mod shape;
#[cfg(test)]
mod tests;
mod tree;
mod two_times;

pub(crate) use glob::{matches, most_specific};
pub(crate) use learner::{Learner, Sampled};
pub(crate) use names::{SharedPrefix, shortened};
pub(crate) use picture::Picture;
pub(crate) use two_times::{Compared, at_two_times};

/// The patterns of keys that were counted exactly, each with its requests. A pattern can be without a `*`.
pub(crate) fn find<'a>(keys: impl IntoIterator<Item = (&'a [u8], u64)>) -> Vec<String> {
    let mut shapes = std::collections::BTreeMap::new();
    for (key, requests) in keys {
        // A key that comes again and again is a fixed word, as if it were sampled in several windows.
        let sightings = usize::try_from(requests).unwrap_or(usize::MAX).min(tree::FIXED);
        *shapes.entry(shape::shape(&crate::elastickv::unwrapped(key))).or_default() += sightings;
    }
    tree::patterns(&shapes)
}
