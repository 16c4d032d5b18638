//! The daemon's answer for the matrix, as the commands read it, and what is missing in it.

use std::{cmp::Reverse, collections::BTreeMap, ops::Range};

use base64::{Engine, engine::general_purpose::STANDARD};
use serde::{Deserialize, Deserializer, de};
use serde_json::Value;

use super::text::{clock, instant, plural, unlisted};
use crate::{
    counts::sum,
    elastickv::{PATTERN_ROW, Place, REST_ROW},
    matrix::Unit,
    nodes::{FanoutBlock, Reason, Role, Warning},
    patterns::SharedPrefix,
    query::Coverage,
    text::escape,
};

/// A matrix: key ranges (rows) × time windows (columns).
#[derive(Clone, Debug, Deserialize)]
pub struct Answer {
    /// The end of each time window, in Unix milliseconds.
    pub column_unix_ms: Vec<i64>,
    /// How many nodes are complete in each column. Empty if the answer is of a single node.
    #[serde(default)]
    pub column_nodes: Vec<usize>,
    /// The key ranges, sorted by key.
    #[serde(default, deserialize_with = "null_is_default")]
    pub rows: Vec<Row>,
    /// What the cells count.
    pub series: String,
    /// When the answer was made, RFC 3339.
    pub generated_at: Option<String>,
    /// The width of a column in milliseconds. `None` if columns have no common width.
    pub step_ms: Option<i64>,
    /// How many colder rows were left out.
    #[serde(default)]
    pub rows_dropped: u64,
    /// What the daemon has recorded. `None` if it records nothing.
    #[serde(default)]
    pub history: Option<Recorded>,
    /// What happened with each node. `None` if the answer is of a single node.
    pub fanout: Option<FanoutBlock>,
}

/// What the daemon knows from its history.
#[derive(Clone, Debug, Deserialize)]
pub struct Recorded {
    /// Who led the Raft groups.
    #[serde(default)]
    pub leaders: Vec<RecordedLeader>,
}

/// The leader of a Raft group in one term.
#[derive(Clone, Debug, Deserialize)]
pub struct RecordedLeader {
    /// The group.
    pub raft_group_id: u64,
    /// The term.
    pub leader_term: u64,
    /// The node's id in the cluster.
    pub node: String,
}

/// One key range. Each list has one entry for each column, or is empty.
#[derive(Clone, Debug, Deserialize)]
pub struct Row {
    /// The row's identity.
    pub bucket_id: String,
    /// The protocol that these keys belong to, such as `redis`.
    pub label: Option<String>,
    /// The first key. Empty means no lower limit.
    #[serde(default, deserialize_with = "base64_bytes")]
    pub start: Vec<u8>,
    /// The first key after the range. Empty means no upper limit.
    #[serde(default, deserialize_with = "base64_bytes")]
    pub end: Vec<u8>,
    /// The counts.
    pub values: Vec<u64>,
    /// The Raft group of each cell. 0 means unknown.
    #[serde(default, deserialize_with = "null_is_default")]
    pub raft_group_ids: Vec<u64>,
    /// The Raft term of each cell. 0 means unknown.
    #[serde(default, deserialize_with = "null_is_default")]
    pub leader_terms: Vec<u64>,
    /// Whether a cell of this row has a conflict.
    #[serde(default)]
    pub conflict: bool,
    /// When the row's route was split, Unix milliseconds. Nodes don't count its keys from then on.
    pub split_unix_ms: Option<i64>,
    /// Whether the row has the collections of Redis, and also bookkeeping of all strings.
    #[serde(default)]
    pub bookkeeping: bool,
    /// Which cells have a conflict.
    #[serde(default, deserialize_with = "null_is_default")]
    pub conflicts: Vec<bool>,
}

/// Why an answer can't be used.
#[derive(Debug, thiserror::Error)]
pub enum InvalidAnswer {
    /// It is not the expected JSON.
    #[error("not a matrix: {0}")]
    Json(#[from] serde_json::Error),
    /// A list has the wrong length.
    #[error("row {row:?}: {field} has {found} cells for {columns} columns")]
    Length {
        /// The bucket id of the row. Empty if the list belongs to no row.
        row: String,
        /// The name of the list.
        field: &'static str,
        /// Its length.
        found: usize,
        /// The expected length.
        columns: usize,
    },
}

impl Answer {
    /// Reads the body of a successful answer.
    pub fn parse(body: &[u8]) -> Result<Self, InvalidAnswer> {
        let answer: Self = serde_json::from_slice(body)?;
        let columns = answer.column_unix_ms.len();
        let check = |row: &str, field, found| match found {
            0 if field != "values" => Ok(()),
            _ if found == columns => Ok(()),
            _ => Err(InvalidAnswer::Length { row: row.to_owned(), field, found, columns }),
        };
        check("", "column_nodes", answer.column_nodes.len())?;
        for row in &answer.rows {
            check(&row.bucket_id, "values", row.values.len())?;
            check(&row.bucket_id, "raft_group_ids", row.raft_group_ids.len())?;
            check(&row.bucket_id, "leader_terms", row.leader_terms.len())?;
            check(&row.bucket_id, "conflicts", row.conflicts.len())?;
        }
        Ok(answer)
    }

    /// The largest count. 0 if there are no cells.
    pub fn max(&self) -> u64 {
        self.rows.iter().flat_map(|row| &row.values).copied().max().unwrap_or_default()
    }

    /// The rows with traffic in these columns, the hottest first. Those that have mostly bookkeeping come last, and so does the
    /// rest of the patterns.
    pub(super) fn hottest(&self, columns: &Range<usize>) -> Vec<&Row> {
        let mut rows: Vec<_> = self.rows.iter().filter(|row| row.sum_of(columns) > 0).collect();
        rows.sort_by_cached_key(|row| {
            (self.is_bookkeeping(row, columns) || row.bucket_id == REST_ROW, Reverse(row.sum_of(columns)))
        });
        rows
    }

    /// Whether most of what a row has in these columns is bookkeeping. For each `SET`, the row of the collections gets three
    /// writes, and that of the key eight. With as many `DEL`s, it is six to ten. If there are more, its collections are busy.
    pub(super) fn is_bookkeeping(&self, row: &Row, columns: &Range<usize>) -> bool {
        let others = self.rows.iter().filter(|other| !other.bookkeeping && other.label == row.label);
        row.bookkeeping && row.sum_of(columns) <= (sum(others.map(|row| row.sum_of(columns))) / 5).saturating_mul(3)
    }

    /// Whether `column` has the data of all nodes that responded.
    pub fn is_complete(&self, column: usize) -> bool {
        let responded = self.fanout.as_ref().map_or(0, |fanout| fanout.responded);
        self.column_nodes.get(column).is_none_or(|nodes| *nodes >= responded)
    }

    /// How many of the newest columns are incomplete.
    pub fn newest_incomplete(&self) -> usize {
        (0..self.column_unix_ms.len()).rev().take_while(|column| !self.is_complete(*column)).count()
    }

    /// The newest complete column. If no column is complete, the newest one.
    pub fn last_complete(&self) -> Option<usize> {
        let columns = self.column_unix_ms.len();
        (0..columns).rev().find(|column| self.is_complete(*column)).or(columns.checked_sub(1))
    }

    /// Whether the rows are keys or patterns. Unlike ranges, neighbours then have nothing to do with each other.
    pub(super) fn has_named_rows(&self) -> bool {
        self.rows.iter().any(|row| [PATTERN_ROW, "key:", REST_ROW].iter().any(|start| row.bucket_id.starts_with(start)))
    }

    pub(super) fn shared_prefix(&self) -> SharedPrefix {
        SharedPrefix::of(self.rows.iter().map(Row::place))
    }

    /// The names of some rows, without what all of them begin with.
    pub(super) fn names(&self, rows: &[&Row]) -> Vec<String> {
        let prefix = self.shared_prefix();
        rows.iter().map(|row| prefix.name(row.place())).collect()
    }
}

impl Row {
    /// What is counted there, as people call it.
    pub(in crate::cli) fn place(&self) -> Place<'_> {
        Place {
            bucket_id: &self.bucket_id,
            label: self.label.as_deref(),
            start: &self.start,
            end: &self.end,
            bookkeeping: self.bookkeeping,
        }
    }

    /// Whether it is only estimated, although others have this `unit`.
    pub(super) fn is_estimate(&self, unit: Option<Unit>) -> bool {
        unit.is_some_and(|unit| unit.of_row(self.label.as_deref()) != unit)
    }

    /// The sum of all cells, at most `u64::MAX`.
    pub fn sum(&self) -> u64 {
        sum(self.values.iter().copied())
    }

    fn sum_of(&self, columns: &Range<usize>) -> u64 {
        sum(self.values[columns.clone()].iter().copied())
    }

    /// Whether the cell in `column` has a conflict.
    pub fn conflicts_at(&self, column: usize) -> bool {
        self.conflicts.get(column).copied().unwrap_or_default()
    }

    /// Raft group and term: the newest ones known up to `column`.
    pub(super) fn identity(&self, column: usize) -> Option<(u64, u64)> {
        let known = self.raft_group_ids.iter().zip(&self.leader_terms).take(column + 1);
        known.rev().find(|identity| *identity != (&0, &0)).map(|(group, term)| (*group, *term))
    }
}

fn null_is_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(deserializer: D) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

fn base64_bytes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    let text: String = null_is_default(deserializer)?;
    STANDARD.decode(text).map_err(de::Error::custom)
}

/// The id of the node that leads each Raft group, by the group's id.
#[derive(Clone, Debug, Default)]
pub struct Leaders(pub(super) BTreeMap<u64, String>);

impl Leaders {
    /// Reads the daemon's answer for the cluster. If `cluster` is not such an answer, only the recorded leaders of `answer` are
    /// known.
    pub fn read(cluster: &[u8], answer: &Answer) -> Self {
        let mut recorded: Vec<_> = answer.history.iter().flat_map(|history| &history.leaders).collect();
        recorded.sort_by_key(|leader| leader.leader_term);
        let recorded = recorded.into_iter().map(|leader| (leader.raft_group_id, leader.node.clone()));
        let cluster: Value = serde_json::from_slice(cluster).unwrap_or_default();
        let now = cluster["groups"].as_array().into_iter().flatten();
        let now = now.filter_map(|group| Some((group["group_id"].as_u64()?, group["leader_id"].as_str()?.to_owned())));
        // The last one wins.
        Self(recorded.chain(now.filter(|(_, leader)| !leader.is_empty())).collect())
    }
}

/// Up to this many of the newest columns can be incomplete only because nodes report them at different times. If there
/// are more, a node has no data for them.
const MAX_LATE_COLUMNS: usize = 4;

/// What the numbers alone don't show: missing nodes, warnings, and data that was left out.
pub fn warnings(answer: &Answer) -> Vec<String> {
    warnings_with(answer, &Coverage::default())
}

/// The same, with the times at which nodes are missing in the history.
pub(in crate::cli) fn warnings_with(answer: &Answer, coverage: &Coverage) -> Vec<String> {
    let mut lines: Vec<_> = answer.fanout.iter().flat_map(|fanout| node_problems(fanout, coverage)).collect();
    if answer.rows_dropped > 0 {
        let are = if answer.rows_dropped == 1 { "is" } else { "are" };
        lines.push(format!("{} {are} not shown", plural(answer.rows_dropped, "colder row")));
    }
    let incomplete = answer.newest_incomplete();
    if incomplete > 0 {
        let since = clock(answer.column_unix_ms[answer.column_unix_ms.len() - incomplete]);
        let columns = format!("the newest {incomplete} columns (from {since}) are incomplete");
        lines.push(match incomplete {
            1 => format!("the newest column ({since}) is incomplete: not all nodes have reported it yet"),
            2..=MAX_LATE_COLUMNS => format!("{columns}: not all nodes have reported them yet"),
            _ => format!("{columns}: at least one node answers, but has no data for them"),
        });
    }
    lines
}

/// Which nodes are missing, and what is odd about the others.
pub(super) fn node_problems(fanout: &FanoutBlock, coverage: &Coverage) -> Vec<String> {
    let mut lines = missing_nodes(fanout);
    // About a recorded time, only the nodes are asked that lack in it. How many of them answer says nothing about the cluster.
    let count = coverage.count().filter(|_| fanout.expected + fanout.unlisted.len() < coverage.members());
    if let Some((first, count)) = lines.first_mut().zip(count) {
        *first = format!("Cluster view degraded — {count} are in it");
    }
    lines.extend(coverage.missing(instant));
    lines.extend(unlisted(&fanout.unlisted));
    for node in &fanout.nodes {
        let name = escape(&node.node);
        let line = |warning: &Warning| format!("warning: {name}: {}: {}", warning.code, escape(&warning.message));
        lines.extend(node.warnings.iter().map(line));
    }
    lines
}

/// Which nodes did not respond, and why.
pub(super) fn missing_nodes(FanoutBlock { nodes, responded, expected, .. }: &FanoutBlock) -> Vec<String> {
    if responded >= expected {
        return Vec::new();
    }
    let mut lines = vec![format!("Cluster view degraded — {responded} of {expected} nodes responded")];
    for node in nodes.iter().filter(|node| !node.ok && node.role != Role::Duplicate) {
        let reason = node.reason.map_or("unknown", Reason::as_str);
        let error = escape(node.error.as_deref().unwrap_or("no error given"));
        lines.push(format!("  {}: {reason}: {error}", escape(&node.node)));
    }
    lines
}
