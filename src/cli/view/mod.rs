//! What the commands print: a matrix as [`table`], [`csv`], [`heatmap`] or [`json`], the hot keys of a row ([`keys`]), the
//! daemon's state ([`status`]), and the result of a reload ([`verdict`]).
//!
//! Names, keys and errors come from the network. So control characters in them are escaped.

mod about;
mod answer;
pub(super) mod clients;
pub(super) mod compare;
pub mod csv;
pub mod findings;
pub mod heatmap;
pub mod json;
pub mod keys;
pub mod status;
pub mod table;
pub(super) mod text;
pub mod top;
pub mod verdict;

pub(crate) use about::About;
pub(super) use answer::warnings_with;
pub use answer::{Answer, InvalidAnswer, Leaders, Recorded, RecordedLeader, Row, warnings};

pub use crate::daemon::{Report, Status};
pub use crate::earlier::view::*;
