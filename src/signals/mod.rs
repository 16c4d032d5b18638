//! Everything that is recorded, in one form: a [`Signal`] is one measure of one subject over time. Who reads signals need not
//! know which node counts what, or how the history stores it. No I/O, no clock.
//!
//! 1. `tally` turns what each node counts and tells into columns about the cluster, and `rows` names their rows.
//! 2. `of_metrics` makes signals of these columns, and `of_traffic` of those about ranges and keys.
//! 3. `selection` has what a caller wants.

mod of_metrics;
mod of_traffic;
mod rows;
mod selection;
mod tally;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

pub(crate) use of_metrics::{Health, of_metrics};
pub(crate) use of_traffic::Traffic;
pub(crate) use selection::Selection;
pub(crate) use tally::{Reading, Tally};

use crate::{
    counts::to_f64,
    elastickv::{Command, Requests, Scope},
    matrix::base64_key,
    words::words,
};

/// What a signal is about. A `name` is for people.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(crate) enum Subject {
    Cluster,
    Node {
        /// Its address if the id is not known.
        id: String,
    },
    Command(Command),
    /// A DynamoDB table.
    Table {
        table: String,
    },
    /// The key ranges in one row of the matrix. An empty key means no limit.
    Ranges {
        bucket_id: String,
        #[serde(with = "base64_key")]
        start: Vec<u8>,
        #[serde(with = "base64_key")]
        end: Vec<u8>,
        name: String,
    },
    /// A Redis key, the items with one partition key, an object or a queue.
    Key {
        #[serde(with = "base64_key")]
        key: Vec<u8>,
        name: String,
    },
    /// The user keys that match a pattern, without those that are hot.
    Pattern {
        pattern: String,
        name: String,
    },
}

words! {
    /// The variants of [`Subject`].
    pub(crate) enum SubjectKind {
        /// All nodes together.
        Cluster = "cluster",
        /// A member of the cluster.
        Node = "node",
        /// A Redis command or a DynamoDB operation.
        Command = "command",
        /// A DynamoDB table.
        Table = "table",
        /// A row of the matrix.
        Ranges = "ranges",
        /// A user key.
        Key = "key",
        /// A key pattern.
        Pattern = "pattern",
    }
}

impl Subject {
    pub(crate) fn kind(&self) -> SubjectKind {
        match self {
            Self::Cluster => SubjectKind::Cluster,
            Self::Node { .. } => SubjectKind::Node,
            Self::Command(_) => SubjectKind::Command,
            Self::Table { .. } => SubjectKind::Table,
            Self::Ranges { .. } => SubjectKind::Ranges,
            Self::Key { .. } => SubjectKind::Key,
            Self::Pattern { .. } => SubjectKind::Pattern,
        }
    }

    /// Whether these requests count for it.
    pub(crate) fn has(&self, requests: &Requests) -> bool {
        match (self, &requests.scope) {
            (Self::Table { table }, Scope::Table(other)) => table == other,
            (Self::Command(command), _) => command.includes(requests),
            (Self::Cluster, _) => requests.protocol().is_some(),
            _ => false,
        }
    }

    /// What people call it among those of its kind. `None` for the cluster.
    pub(crate) fn name(&self) -> Option<&str> {
        match self {
            Self::Cluster => None,
            Self::Node { id: name }
            | Self::Command(Command { name, .. })
            | Self::Table { table: name }
            | Self::Ranges { name, .. }
            | Self::Key { name, .. }
            | Self::Pattern { name, .. } => Some(name),
        }
    }
}

impl SubjectKind {
    /// Whether only the role `full` may see such subjects.
    pub(crate) fn has_user_keys(self) -> bool {
        matches!(self, Self::Key | Self::Pattern)
    }
}

words! {
    /// What a signal measures.
    #[derive(PartialOrd, Ord)]
    pub(crate) enum Measure {
        /// Requests of clients, also those that failed.
        Requests = "requests",
        /// Requests that failed.
        Failed = "failed",
        /// Requests with a command that nodes don't have.
        Unsupported = "unsupported",
        /// The time that requests took together.
        TimeSpent = "time_spent",
        /// How long half of the successful requests took at most.
        Median = "median",
        /// The same for 99 of 100 requests.
        P99 = "p99",
        /// How long nine of ten requests at a node took at most.
        P90 = "p90",
        /// Requests that read, and have succeeded.
        ReadRequests = "read_requests",
        /// DynamoDB items that were looked at.
        ScannedItems = "scanned_items",
        /// Writes that lost against another one.
        WriteConflicts = "write_conflicts",
        /// Requests that write.
        WriteRequests = "write_requests",
        /// Writes of stored keys. One request can make many.
        StoredWrites = "stored_writes",
        /// Reads of stored keys. Most requests that read are not among them.
        StoredReads = "stored_reads",
        /// The size of the stored writes.
        WriteBytes = "write_bytes",
        /// The size of the stored reads.
        ReadBytes = "read_bytes",
        /// Whether a node answers.
        Up = "up",
        /// How many Raft groups a node leads.
        Leads = "leads",
        /// How many committed entries a node has not applied, at least.
        Behind = "behind",
        /// New terms of Raft groups.
        Elections = "elections",
        /// Entries that wait to be applied.
        RaftQueue = "raft_queue",
        /// Raft messages that found their queue full.
        RaftQueueFull = "raft_queue_full",
        /// What a node's stores still have to compact.
        CompactionDebt = "compaction_debt",
    }
}

impl Measure {
    pub(crate) fn unit(self) -> &'static str {
        match self {
            Self::Requests | Self::Failed | Self::Unsupported | Self::ReadRequests | Self::WriteRequests => {
                "requests/s"
            }
            Self::TimeSpent => "ms/s",
            Self::Median | Self::P90 | Self::P99 => "ms",
            Self::ScannedItems => "items/s",
            Self::WriteConflicts => "conflicts/s",
            Self::StoredWrites => "stored writes/s",
            Self::StoredReads => "stored reads/s",
            Self::WriteBytes | Self::ReadBytes => "bytes/s",
            Self::Up => "share of time",
            Self::Leads => "groups",
            Self::Behind | Self::RaftQueue => "entries",
            Self::Elections => "elections",
            Self::RaftQueueFull => "messages/s",
            Self::CompactionDebt => "bytes",
        }
    }

    /// Whether it is a count per second.
    pub(crate) fn is_rate(self) -> bool {
        self.unit().ends_with("/s")
    }

    /// Whether it comes from the metrics of the nodes. The others come from their matrices and hot keys.
    pub(crate) fn is_of_metrics(self) -> bool {
        !matches!(
            self,
            Self::WriteRequests | Self::StoredWrites | Self::StoredReads | Self::WriteBytes | Self::ReadBytes
        )
    }

    /// Keys are sampled, and nodes count times only between limits.
    fn certainty(self) -> Certainty {
        let is_estimated = matches!(self, Self::WriteRequests | Self::Median | Self::P90 | Self::P99);
        if is_estimated { Certainty::Estimated } else { Certainty::Measured }
    }
}

words! {
    /// How sure the values of a signal are.
    pub(crate) enum Certainty {
        /// Nodes have counted or told it.
        Measured = "measured",
        /// It follows from samples, or from a histogram.
        Estimated = "estimated",
    }
}

/// One measure of one subject, in columns without gaps.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Signal {
    pub(crate) subject: Subject,
    pub(crate) measure: Measure,
    pub(crate) unit: String,
    pub(crate) certainty: Certainty,
    /// The end of the first column.
    pub(crate) first_unix_ms: i64,
    pub(crate) step_ms: i64,
    /// `None`: not known.
    pub(crate) values: Vec<Option<f64>>,
    /// Which values lack a node or a part of their time. Empty if none does.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    partial: Vec<bool>,
}

/// The answer as JSON.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Signals {
    pub(crate) signals: Vec<Signal>,
    /// How many were left out because their subjects are not among the busiest.
    pub(crate) dropped: usize,
}

impl Signals {
    /// The end of the last column, Unix milliseconds.
    pub(crate) fn newest_unix_ms(&self) -> Option<i64> {
        self.signals.first()?.points().last().map(|(end, _)| end)
    }

    pub(crate) fn find(&self, subject: &Subject, measure: Measure) -> Option<&Signal> {
        self.signals.iter().find(|signal| signal.subject == *subject && signal.measure == measure)
    }
}

/// What is known of one column.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Point {
    pub(crate) value: f64,
    pub(crate) is_partial: bool,
}

impl Point {
    /// A rate from the counts of some nodes. If they have nothing and another one is missing, that one may have had all.
    fn counted(value: f64, lacks_a_node: bool) -> Option<Self> {
        (value > 0.0 || !lacks_a_node).then_some(Self { value, is_partial: lacks_a_node })
    }
}

/// Columns without gaps.
#[derive(Clone, Copy, Debug)]
struct Timeline {
    first_ms: i64,
    step_ms: i64,
    columns: usize,
}

impl Timeline {
    /// From the first to the last of `ends`.
    fn of<'a>(ends: impl Iterator<Item = &'a i64> + Clone, step_ms: i64) -> Self {
        let (first_ms, last_ms) = ends.clone().min().zip(ends.max()).map_or((step_ms, 0), |(a, b)| (*a, *b));
        Self { first_ms, step_ms, columns: usize::try_from((last_ms - first_ms) / step_ms + 1).unwrap_or_default() }
    }

    /// The place of each column among `ends`.
    fn places(&self, ends: &[i64]) -> Vec<Option<usize>> {
        (0..).take(self.columns).map(|nth| ends.binary_search(&(self.first_ms + nth * self.step_ms)).ok()).collect()
    }

    fn per_second(&self, count: u64) -> f64 {
        to_f64(count) * 1000.0 / to_f64(self.step_ms.unsigned_abs())
    }

    fn signal(&self, subject: Subject, measure: Measure, point: impl FnMut(usize) -> Option<Point>) -> Signal {
        // One request in a column of an hour is still more than 0.
        let rounded = |value: f64| (value * 1e4).round() / 1e4;
        let points = (0..self.columns).map(point);
        let (values, mut partial): (_, Vec<_>) = points
            .map(|point| (point.map(|point| rounded(point.value)), point.is_some_and(|point| point.is_partial)))
            .unzip();
        if !partial.contains(&true) {
            partial = Vec::new();
        }
        let (unit, certainty) = (measure.unit().to_owned(), measure.certainty());
        Signal {
            subject,
            measure,
            unit,
            certainty,
            first_unix_ms: self.first_ms,
            step_ms: self.step_ms,
            values,
            partial,
        }
    }
}

impl Signal {
    /// The end of each column, Unix milliseconds, and what is known of it.
    pub(crate) fn points(&self) -> impl Iterator<Item = (i64, Option<Point>)> {
        let end = |nth: i64| self.first_unix_ms.saturating_add(nth.saturating_mul(self.step_ms));
        (0..).map(end).zip((0..self.values.len()).map(|column| self.point(column)))
    }

    /// What is known of the column that ends then.
    pub(crate) fn at(&self, end: i64) -> Option<Point> {
        self.point(usize::try_from((end - self.first_unix_ms).checked_div(self.step_ms)?).ok()?)
    }

    fn point(&self, column: usize) -> Option<Point> {
        Some(Point { value: (*self.values.get(column)?)?, is_partial: self.partial.get(column) == Some(&true) })
    }
}
