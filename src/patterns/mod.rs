//! Key patterns, as a developer would name them: `cache:user:*`, table orders, queue mail. No I/O, no clock.
//!
//! 1. `shape` replaces what looks like an id, and `tree` finds the patterns in the shapes that were seen. `glob` matches them.
//! 2. The [`Learner`] keeps the patterns, and adds up each window by them. Its `rows` are a series of the history.
//! 3. `picture` chooses the few rows of an answer, and says to which of them each recorded row is added.

mod glob;
mod learner;
mod picture;
mod rows;
mod shape;
#[cfg(test)]
mod tests;
mod tree;

pub(crate) use learner::{Learner, Sampled};
pub(crate) use picture::Picture;
