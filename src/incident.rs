//! A saved incident: the matrix of the whole cluster for a time range, in one file.
//!
//! `/admin/api/v1/keyviz/export` writes the file, and `keyviz-fanout open` shows it without a cluster. The file is JSON.
//! It has the daemon's own answers, one matrix for each series, so other programs can read it, too:
//!
//! ```json
//! {"incident": 1, "cluster": {"node_id": "n1"}, "findings": {"findings": []}, "commands": null, "notes": null, "keys": null, "matrices": [{"series": "reads"}]}
//! ```

use std::{collections::HashSet, mem};

use serde::Deserialize;
use serde_json::{Value, value::RawValue};

use crate::matrix::{Cells, Extras, Frame, MatrixQuery, RowMeta, Series, Table, TableBuilder, to_notes};

/// The version of the format. A change that this version can't read gets another number.
const VERSION: u32 = 1;

/// The start of a file. The matrix of the hot keys follows, or `null`. Then [`MATRICES`], the matrices with commas between them, and
/// [`END`].
pub(crate) fn start(cluster: &Value, findings: &Value, commands: &Value, notes: &Value) -> String {
    format!(
        "{{\"incident\":{VERSION},\"cluster\":{cluster},\"findings\":{findings},\"commands\":{commands},\"notes\":{notes},\"keys\":"
    )
}

/// What is between the hot keys and the matrices of the key ranges.
pub(crate) const MATRICES: &str = ",\"matrices\":[";

/// The end of a file.
pub(crate) const END: &str = "]}";

/// A file that was read. It answers like a daemon.
#[derive(Deserialize)]
pub(crate) struct Incident {
    /// The answer about the cluster. `None` if the file has none.
    pub(crate) cluster: Option<Box<RawValue>>,
    /// What was unusual. `None` if the file does not say it.
    pub(crate) findings: Option<Box<RawValue>>,
    /// How clients used the commands. `None` if the file does not say it.
    pub(crate) commands: Option<Box<RawValue>>,
    /// What people noted. `None` if the file does not say it.
    pub(crate) notes: Option<Box<RawValue>>,
    /// The hot keys. `None` if who saved the file could not see them, or if they were not recorded.
    #[serde(skip)]
    keys: Option<Saved>,
    #[serde(skip)]
    matrices: Vec<Saved>,
}

/// Why a file can't be shown.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidIncident {
    #[error("not a saved incident: {0}")]
    Json(#[from] serde_json::Error),
    #[error("made by a newer version of keyviz-fanout (format {0}, this version reads {VERSION})")]
    Newer(u32),
    #[error("damaged: the matrix of {0}: {1}")]
    Damaged(Series, String),
}

/// Another version can have other fields, so this is read first.
#[derive(Deserialize)]
struct Version {
    incident: u32,
}

/// What is checked after it was read.
#[derive(Deserialize)]
struct Matrices<'a> {
    #[serde(borrow)]
    keys: Option<&'a RawValue>,
    #[serde(borrow)]
    matrices: Vec<&'a RawValue>,
}

/// The saved matrix of one series.
struct Saved {
    answer: Answer,
    table: Table,
}

/// The daemon's answer.
#[derive(Deserialize)]
struct Answer {
    series: Series,
    generated_at: String,
    step_ms: Option<i64>,
    column_unix_ms: Vec<i64>,
    column_nodes: Vec<u32>,
    rows: Vec<Row>,
    rows_dropped: usize,
    fanout: Box<RawValue>,
    /// `None` if the daemon had no history, or was older.
    coverage: Option<Box<RawValue>>,
}

#[derive(Deserialize)]
struct Row {
    #[serde(flatten)]
    meta: RowMeta,
    values: Vec<u64>,
    raft_group_ids: Option<Vec<u64>>,
    leader_terms: Option<Vec<u64>>,
    conflicts: Option<Vec<bool>>,
}

impl Incident {
    /// Reads a file, and checks it completely.
    pub(crate) fn decode(file: &[u8]) -> Result<Self, InvalidIncident> {
        let Version { incident } = serde_json::from_slice(file)?;
        if incident > VERSION {
            return Err(InvalidIncident::Newer(incident));
        }
        let Matrices { keys, matrices } = serde_json::from_slice(file)?;
        let matrices = matrices.into_iter().map(Saved::decode).collect::<Result<_, _>>()?;
        let keys = keys.map(Saved::decode).transpose()?;
        Ok(Self { keys, matrices, ..serde_json::from_slice(file)? })
    }

    /// The end of the first and of the last window, Unix milliseconds. `None` if there are no windows.
    pub(crate) fn times(&self) -> Option<(i64, i64)> {
        let times = || self.matrices.iter().flat_map(|saved| &saved.table.ends).copied();
        times().min().zip(times().max())
    }

    /// The answer to a query for the matrix, as JSON. `None` if the file does not have the series, or no keys.
    pub(crate) fn matrix(&self, query: &MatrixQuery) -> Option<Vec<u8>> {
        if query.by_key {
            return self.keys.as_ref().map(|saved| saved.encode(query));
        }
        self.matrices.iter().find(|saved| saved.answer.series == query.series).map(|saved| saved.encode(query))
    }
}

impl Saved {
    fn decode(json: &RawValue) -> Result<Self, InvalidIncident> {
        let mut answer: Answer = serde_json::from_str(json.get())?;
        let series = answer.series;
        let damaged = |message: String| InvalidIncident::Damaged(series, message);
        let columns = answer.column_unix_ms.len();
        if !answer.column_unix_ms.is_sorted_by(|a, b| a < b) {
            return Err(damaged("column_unix_ms: not ascending".to_owned()));
        }
        let wrong_length = || damaged(format!("a list does not have {columns} entries, one for each column"));
        if answer.column_nodes.len() != columns {
            return Err(wrong_length());
        }
        let mut table = TableBuilder::new(mem::take(&mut answer.column_unix_ms), Vec::new());
        let mut known = HashSet::new();
        for Row { meta, values, raft_group_ids, leader_terms, conflicts } in mem::take(&mut answer.rows) {
            let [groups, terms] = [raft_group_ids, leader_terms].map(|ids| ids.unwrap_or_else(|| vec![0; columns]));
            let lengths = [values.len(), groups.len(), terms.len(), conflicts.as_ref().map_or(columns, Vec::len)];
            if lengths != [columns; 4] {
                return Err(wrong_length());
            }
            if meta.bucket_id.is_empty() || !known.insert(meta.bucket_id.clone()) {
                return Err(damaged(format!("the bucket_id \"{}\" is missing or not unique", meta.bucket_id)));
            }
            let (marks, notes) = to_notes(&groups, &terms, conflicts.as_deref());
            table.push(Cells { meta: &meta, values: &values, marks: &marks, notes: &notes });
        }
        let table = table.finish();
        Ok(Self { answer, table })
    }

    fn encode(&self, query: &MatrixQuery) -> Vec<u8> {
        let Answer { series, generated_at, step_ms, column_nodes, rows_dropped, fanout, coverage, .. } = &self.answer;
        let from = query.from_unix_ms.map_or(0, |from| self.table.ends.partition_point(|end| *end < from));
        let to = query.to_unix_ms.map_or(self.table.ends.len(), |to| self.table.ends.partition_point(|end| *end < to));
        let columns = from..to.max(from);
        let coverage = coverage.as_ref().map_or_else(String::new, |coverage| format!(",\"coverage\":{coverage}"));
        let extras = Extras {
            generated_at,
            identity: query.identity,
            fanout: fanout.get().as_bytes(),
            more: &(coverage + if query.by_key { ",\"approximate\":true" } else { "" }),
        };
        let frame = Frame {
            series: *series,
            column_unix_ms: &self.table.ends[columns.clone()],
            column_nodes: column_nodes[columns.clone()].to_vec(),
            step_ms: *step_ms,
            rows_dropped: *rows_dropped,
            extras,
        };
        self.table.encode(columns, query.rows, frame)
    }
}
