//! The matrix of one node, that of the cluster, and how to read and write both as JSON.
//!
//! A matrix has one row per key range, one column per time window, and one count per cell. Each count can have the Raft
//! group that it belongs to, and the term of the group's leader.
//!
//! [`decode()`] reads a node's answer. It is strict: an answer is used as a whole or refused as a whole, with an error
//! that names the row and the field. Most of an answer are long arrays of numbers, up to tens of megabytes. So `decode`
//! has its own fast parser for them. [`encode()`] writes a matrix as a node does.
//!
//! Everything that comes after a merge is a `Table`: the history, saved incidents, and what clients asked for.
//!
//! There is no I/O and no clock in this module.

mod compact;
mod compare;
mod decimal;
mod decode;
mod encode;
mod identities;
mod memory;
mod query;
mod table;
mod unit;

use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub(crate) use compact::CompactMatrix;
pub(crate) use compare::Common;
pub use decode::{DecodeError, Decoder, decode};
pub(crate) use encode::Frame;
pub use encode::{Extras, encode};
pub use identities::Identities;
pub use identities::IdentitiesBuilder;
pub(crate) use query::{By, all, first, series};
pub use query::{
    HotKeysQuery, InvalidHotKeysQuery, InvalidQuery, MATRIX_PATH, MAX_ROWS, MatrixQuery, NodeQuery, RowName,
    selected_nodes,
};
pub(crate) use table::{Cells, Note, Sum, Table, TableBuilder, keep_hottest, to_notes};
pub(crate) use unit::Unit;

use crate::{elastickv::Place, words::words};

words! {
    /// What a matrix counts.
    #[derive(Default)]
    pub enum Series {
        /// Reads per window.
        Reads = "reads",
        /// Writes per window.
        #[default]
        Writes = "writes",
        /// Bytes read per window.
        ReadBytes = "read_bytes",
        /// Bytes written per window.
        WriteBytes = "write_bytes",
    }
}

impl Series {
    /// Whether it counts writes. Writes and reads are merged by different rules.
    pub const fn is_write(self) -> bool {
        matches!(self, Self::Writes | Self::WriteBytes)
    }
}

/// The text is not one of the four names of a [`Series`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("series must be one of: reads, writes, read_bytes, write_bytes")]
pub struct UnknownSeries;

impl FromStr for Series {
    type Err = UnknownSeries;

    fn from_str(s: &str) -> Result<Self, UnknownSeries> {
        Self::parse(s).ok_or(UnknownSeries)
    }
}

/// One node's answer. Columns are as the node sent them: they can be out of order or repeated, if its clock was set
/// back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Matrix {
    /// What was counted.
    pub series: Series,
    /// End of each column's time window, Unix milliseconds.
    pub column_unix_ms: Vec<i64>,
    /// The key ranges. Each has one cell per column. No two have the same `bucket_id`.
    pub rows: Vec<Row>,
    /// When the node made the answer. This should be RFC 3339, but it is not checked.
    pub generated_at: Option<String>,
    /// The value of `fanout.expected`. Only merged answers have it, not those of a single node.
    pub fanout_expected: Option<u64>,
}

/// One key range with its cells.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The description of the row.
    pub meta: RowMeta,
    /// The counts, one per column.
    pub values: Vec<u64>,
    /// Raft group of each cell, 0 if not known. `None` if the node did not send them.
    pub raft_group_ids: Option<Identities>,
    /// Leader's term of each cell, 0 if not known. `None` if the node did not send them.
    pub leader_terms: Option<Identities>,
}

/// The description of a row: everything except its cells.
#[derive(Clone, Debug, PartialEq, Eq, Default, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct RowMeta {
    /// Identifies the row in the whole cluster. Never empty.
    pub bucket_id: String,
    /// The protocol that the keys belong to, such as `redis`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The first key. `None` and empty both mean no limit.
    #[serde(with = "base64")]
    pub start: Option<Vec<u8>>,
    /// The end of the range: the first key that is not in it. `None` and empty both mean no limit.
    #[serde(with = "base64")]
    pub end: Option<Vec<u8>>,
    /// Whether several routes share this row.
    pub aggregate: bool,
    /// The ids of the row's routes, if the node sent them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub route_ids: Option<Vec<u64>>,
    /// Whether `route_ids` lacks some routes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub route_ids_truncated: Option<bool>,
    /// How many routes the row has.
    pub route_count: u64,
    /// When the row's route was split, Unix milliseconds. Nodes don't count this range from then on. Only merged answers
    /// have it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub split_unix_ms: Option<i64>,
    /// Whether this is the Redis row of the range with the key `!`: it has all hashes, sets, sorted sets and streams, and some
    /// writes of each `SET`. Only merged answers have it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub bookkeeping: bool,
}

impl RowMeta {
    /// The first key. Empty means no limit.
    pub fn start_bytes(&self) -> &[u8] {
        self.start.as_deref().unwrap_or_default()
    }

    /// The end of the range. Empty means no limit.
    pub fn end_bytes(&self) -> &[u8] {
        self.end.as_deref().unwrap_or_default()
    }

    /// Whether `key` is in the range.
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        contains(self.start_bytes(), self.end_bytes(), key)
    }

    /// What is counted there, as far as it is about names.
    pub(crate) fn place(&self) -> Place<'_> {
        Place {
            bucket_id: &self.bucket_id,
            label: self.label.as_deref(),
            start: self.start_bytes(),
            end: self.end_bytes(),
            bookkeeping: self.bookkeeping,
        }
    }
}

/// Whether `key` is in the range from `start` to before `end`. An empty `end` means no limit.
pub(crate) fn contains(start: &[u8], end: &[u8], key: &[u8]) -> bool {
    start <= key && (end.is_empty() || key < end)
}

/// A key in JSON.
pub(crate) mod base64_key {
    use base64::{Engine as _, engine::general_purpose::STANDARD};
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub(crate) fn serialize<S: Serializer>(key: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(key))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
        STANDARD.decode(String::deserialize(deserializer)?).map_err(Error::custom)
    }
}

/// A key in JSON that can be missing.
mod base64 {
    use base64::{Engine as _, engine::general_purpose::STANDARD};
    use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

    #[expect(clippy::ref_option, reason = "serde calls it like this")]
    pub(super) fn serialize<S: Serializer>(bytes: &Option<Vec<u8>>, serializer: S) -> Result<S::Ok, S::Error> {
        bytes.as_ref().map(|bytes| STANDARD.encode(bytes)).serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<u8>>, D::Error> {
        let text = Option::<String>::deserialize(deserializer)?;
        text.map(|text| STANDARD.decode(text).map_err(Error::custom)).transpose()
    }
}
