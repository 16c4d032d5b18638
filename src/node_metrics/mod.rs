//! What clients ask the nodes for, how long that takes, and how often it fails. Nodes count this for Prometheus.
//!
//! 1. `growth` turns counts that only grow into what each node has counted in each column.
//! 2. `columns` has the requests as the history stores them.
//! 3. `report` reads these columns, and answers questions about them.
//!
//! `counters` is what daemons tell each other of their nodes.

mod columns;
mod counters;
mod growth;
mod report;

pub(crate) use columns::RequestColumns;
pub(crate) use counters::Counters;
pub(crate) use growth::{Growth, MAX_PAUSE, Share};
pub(crate) use report::{Commands, Latency, Partial};
