//! What clients ask the nodes for, how long that takes, and how often it fails. Nodes count this for Prometheus.
//!
//! 1. `growth` turns counts that only grow into columns, as the history stores them.
//! 2. `report` reads these columns, and answers questions about them.
//!
//! `counters` is what daemons tell each other of their nodes.

mod counters;
mod growth;
mod report;

pub(crate) use counters::Counters;
pub(crate) use growth::{Growth, MAX_PAUSE};
pub(crate) use report::{Command, Commands, Latency, Partial, Protocol};
