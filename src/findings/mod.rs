//! Says what is unusual in a cluster: what is hot or unwell, since when, which node carries it, and what helps.
//!
//! [`find`] gets merged matrices and returns a list of [`Finding`]s. There is no I/O and no clock in this module, so the
//! same input always gives the same findings.
//!
//! # The pipeline
//!
//! | step | files | what it does |
//! |---|---|---|
//! | signals | `of_ranges`, `of_keys`, `of_metrics`, `leaders`, `leaders_apart` | choose the subjects, and give each a value for each window |
//! | baseline | `baseline`, `earlier` | what is usual, also by the hour of the day |
//! | episode | `episode` | when something begins and ends |
//! | rules | `rules`, `watch` | measure, threshold and kind, in one table |
//! | correlate | `correlate` | what explains what |
//! | render | `summary`, `advice`, `effects`, `quiet` | the texts |
//!
//! `search` runs these steps, and its result is a list of `found`. `docs/findings.md` explains the rules to users.
//!
//! `CONTRIBUTING.md` says how to add a measure or a kind.

mod advice;
mod baseline;
mod correlate;
mod curve;
mod earlier;
mod effects;
mod episode;
mod found;
mod grid;
mod input;
mod keys;
mod kind;
mod leaders;
mod leaders_apart;
mod numbers;
mod of_keys;
mod of_metrics;
mod of_ranges;
mod quiet;
mod released;
mod returning;
mod rules;
mod search;
mod spots;
mod summary;
#[cfg(test)]
pub(crate) mod tests;
mod timeline;
mod watch;
mod words;

pub use input::{Cluster, Group, Input, Member, Traffic};
/// The earlier name of [`mark_same_incident`].
pub use released::mark_same_incident as join;
pub use released::{Advice, Finding, Kind, Severity, Shape, mark_same_incident};
pub use returning::{Every, Returning, Returns};

pub(crate) use baseline::typical;
pub(crate) use curve::{Curve, Point};
pub(crate) use earlier::{Day, EARLIER_DAYS, Earlier, LATELY_MS, Source};
pub(crate) use effects::Effects;
pub(crate) use found::Found;
pub(crate) use input::{Background, Presence};
pub(crate) use kind::AnyKind;
pub(crate) use numbers::count;
pub(crate) use of_metrics::Metrics;
pub(crate) use quiet::Quiet;
pub(crate) use released::{converted, released};
pub(crate) use returning::{EARLY_OR_LATE_MS, Habit};
pub(crate) use rules::measures;
pub(crate) use search::{Baselines, Search};
pub(crate) use summary::{brief, name_of_range};
pub(crate) use words::{MAX_NAME, cut, nouns, per_second, percent, place_of, preposition, time, utc};

/// Finds what is unusual. The most important finding comes first.
pub fn find(input: &Input<'_>) -> Vec<Finding> {
    released(&find_with(input, Background::default()))
}

/// The same with what only the daemon knows.
pub(crate) fn find_with(input: &Input<'_>, background: Background) -> Vec<Found> {
    let mut search = Search::new(background);
    search.add(input);
    search.finish(&Presence::default(), |_| true, |_| None).0
}
