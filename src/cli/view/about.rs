//! What is known about a matrix besides its [`Answer`], which was released with fewer fields: its unit, and the nodes in it.

use std::ops::Range;

use serde::Deserialize;

use super::{
    Answer,
    answer::warnings_with,
    text::{instant, thousands},
};
use crate::{
    matrix::{Series, Unit},
    nodes::FanoutBlock,
    query::Coverage,
    text::escape,
};

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct About {
    pub(in crate::cli) coverage: Coverage,
    /// Whether the rows are keys or patterns, and not ranges.
    #[serde(rename = "approximate")]
    pub(in crate::cli) has_keys: bool,
    column_measured: Vec<bool>,
    stored_writes_until_unix_ms: Option<i64>,
    /// What the command has to say about its choice of rows.
    #[serde(skip)]
    pub(in crate::cli) note: Option<String>,
}

impl About {
    /// What an earlier daemon does not tell is empty.
    pub(in crate::cli) fn read(json: &[u8]) -> Self {
        serde_json::from_slice(json).unwrap_or_default()
    }

    pub(in crate::cli) fn with_note(self, note: Option<String>) -> Self {
        Self { note, ..self }
    }

    /// The unit in these columns. `None` for a series that this version does not know.
    pub(super) fn unit(&self, answer: &Answer, columns: Range<usize>) -> Option<Unit> {
        let last = columns.end.checked_sub(1).and_then(|last| answer.column_unix_ms.get(last)).copied();
        Some(match answer.series.parse().ok()? {
            series if !self.has_keys => Unit::of_ranges(series),
            _ if last.is_some() && last <= self.stored_writes_until_unix_ms => Unit::StoredWrites,
            _ => Unit::of_keys(self.column_measured.get(columns).unwrap_or_default()),
        })
    }

    /// The same in words.
    pub(super) fn counted(&self, answer: &Answer, columns: Range<usize>) -> &'static str {
        self.unit(answer, columns).map_or("counts", Unit::as_str)
    }

    /// What the unit means, in a line of 80 columns.
    pub(super) fn meaning(&self, answer: &Answer, columns: Range<usize>) -> Option<&'static str> {
        Some(match self.unit(answer, columns)? {
            Unit::StoredWrites => "stored writes are not requests: one SET has up to 12",
            Unit::StoredReads => "stored reads: only GET, LRANGE, GetItem, Query, and 2 for each SET, INCR, HSET",
            Unit::Bytes if answer.series == Series::WriteBytes.as_str() => {
                "bytes written: the lengths of stored keys and their values"
            }
            Unit::Bytes => "bytes read: the lengths of the keys, not of the values",
            Unit::Requests => "requests that write: measured by the nodes' metrics, and divided by samples",
            Unit::EstimatedRequests => "estimated requests: only from samples, so a script counts for each of its keys",
        })
    }

    pub(in crate::cli) fn notes(&self) -> impl Iterator<Item = String> {
        let earlier =
            |until| format!("until {}, an earlier version recorded stored writes, not requests", instant(until));
        self.stored_writes_until_unix_ms.map(earlier).into_iter().chain(self.note.clone())
    }
}

/// Marks a row that is only estimated, among measured ones.
pub(super) const ESTIMATE: (char, &str) = ('~', "only an estimate: nodes have no metrics for S3, SQS and raw keys");

impl Answer {
    /// The lines above a view: what is shown, and what is missing or wrong.
    pub(super) fn summary(&self, about: &About) -> Vec<String> {
        let coverage = &about.coverage;
        let view = match (&self.fanout, coverage.count()) {
            // Nobody is asked about times that are recorded completely.
            (Some(FanoutBlock { expected: 0, .. }), None) => "cluster view, from the history".to_owned(),
            (Some(FanoutBlock { expected: 0, .. }), Some(count)) => format!("cluster view ({count}, from the history)"),
            (Some(_), Some(count)) => format!("cluster view ({count})"),
            (Some(FanoutBlock { responded, expected, .. }), None) => {
                format!("cluster view ({responded} of {expected} nodes)")
            }
            (None, _) => "one node's own view".to_owned(),
        };
        let (rows, columns, max) = (self.rows.len(), self.column_unix_ms.len(), thousands(&self.max()));
        let series = escape(&self.series);
        let headline = format!("{rows} rows × {columns} columns · series {series} · max = {max} · {view}");
        let meaning = about.meaning(self, 0..columns).map(str::to_owned);
        let lines = [headline].into_iter().chain(meaning).chain(warnings_with(self, coverage));
        lines.chain(about.notes()).chain(self.shared_prefix().legend()).collect()
    }
}
