//! Writes matrices as JSON: that of one node, and that of the cluster. Arrays of numbers are most of an answer, so they have
//! fast code of their own. `serde_json` writes the rest.

use std::ops::Range;

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use serde::Serialize;

use super::{
    Identities, Matrix, Row, RowMeta, Series, decimal,
    table::{Cells, Note, Table},
};
use crate::elastickv::protocol;

/// Encodes a matrix as a node does: without white space and without fields that are `None`.
/// [`decode()`](super::decode()) gives the same matrix back.
pub fn encode(matrix: &Matrix) -> Vec<u8> {
    // An estimate: a row has some text, and a cell has three short numbers.
    let mut json = Json::with_capacity(256 + matrix.rows.len() * (256 + matrix.column_unix_ms.len() * 8));
    json.raw("{\"column_unix_ms\":");
    json.value(&matrix.column_unix_ms);
    json.raw(",\"rows\":[");
    for (index, Row { meta, values, raft_group_ids, leader_terms }) in matrix.rows.iter().enumerate() {
        json.start_row(index, meta, None, values);
        for (field, ids) in [("raft_group_ids", raft_group_ids), ("leader_terms", leader_terms)] {
            if let Some(ids) = ids {
                json.field(field);
                json.identities(ids);
            }
        }
        json.raw("}");
    }
    json.raw("],\"series\":");
    json.value(&matrix.series);
    if let Some(generated_at) = &matrix.generated_at {
        json.field("generated_at");
        json.value(generated_at);
    }
    if let Some(expected) = matrix.fanout_expected {
        json.raw(format!(",\"fanout\":{{\"expected\":{expected}}}"));
    }
    json.raw("}");
    json.0
}

/// The parts of an answer that do not come from the merge.
#[derive(Clone, Copy, Debug, Default)]
pub struct Extras<'a> {
    /// When the answer was made, RFC 3339 in UTC.
    pub generated_at: &'a str,
    /// Whether rows have `raft_group_ids` and `leader_terms`.
    pub identity: bool,
    /// The `fanout` block as JSON.
    pub fanout: &'a [u8],
    /// More fields at the end, as JSON. Each begins with a comma.
    pub more: &'a str,
}

/// Writes the cluster's matrix row by row, so that it need not be in memory as a whole. The fields are what is around the rows.
pub(crate) struct Frame<'a> {
    pub(crate) series: Series,
    pub(crate) column_unix_ms: &'a [i64],
    /// How many nodes have complete data in each column.
    pub(crate) column_nodes: Vec<u32>,
    pub(crate) step_ms: Option<i64>,
    pub(crate) rows_dropped: usize,
    pub(crate) extras: Extras<'a>,
}

/// The usual size of a cell in JSON: its count, group and term.
const BYTES_PER_CELL: usize = 14;

impl Frame<'_> {
    /// Begins the answer, or a later part of it. It will have about so many rows.
    pub(crate) fn start(&self, rows: usize, is_first: bool) -> Json {
        let mut json = Json::with_capacity(rows * self.column_unix_ms.len() * BYTES_PER_CELL);
        if is_first {
            json.raw("{\"column_unix_ms\":");
            json.value(&self.column_unix_ms);
            json.raw(",\"rows\":[");
        }
        json
    }

    /// `index` is the number of the row in the whole answer.
    pub(crate) fn row(&self, json: &mut Json, index: usize, row: Cells<'_>) {
        let name = row.meta.place().name();
        match &row.meta.label {
            // Recorded keys have their kind there, such as `hash`, which the name says.
            Some(kind) if row.meta.bucket_id.starts_with("key:") => {
                let label = Some(protocol(kind).to_owned());
                json.start_row(index, &RowMeta { label, ..row.meta.clone() }, name.as_deref(), row.values);
            }
            _ => json.start_row(index, row.meta, name.as_deref(), row.values),
        }
        if self.extras.identity {
            let is_same = row.marks.iter().all(|mark| *mark == row.marks[0]);
            json.field("raft_group_ids");
            json.notes(row, is_same, |note| note.group);
            json.field("leader_terms");
            json.notes(row, is_same, |note| note.term);
        }
        let has_conflict = row.has_conflict();
        json.field("conflict");
        json.value(&has_conflict);
        if has_conflict {
            json.field("conflicts");
            json.conflicts(row);
        }
        json.raw("}");
    }

    pub(crate) fn end(&self, json: &mut Json) {
        json.raw("],\"series\":");
        json.value(&self.series);
        json.field("generated_at");
        json.value(&self.extras.generated_at);
        json.field("fanout");
        json.raw(self.extras.fanout);
        json.field("step_ms");
        json.value(&self.step_ms);
        json.field("column_nodes");
        json.value(&self.column_nodes);
        json.field("rows_dropped");
        json.value(&self.rows_dropped);
        json.raw(self.extras.more);
        json.raw("}");
    }
}

impl Table {
    /// Encodes the hottest rows in these columns, at most `limit`. The other rows count as dropped, too.
    pub(crate) fn encode(&self, columns: Range<usize>, limit: usize, mut frame: Frame<'_>) -> Vec<u8> {
        let rows = self.hottest(columns.clone(), limit);
        frame.rows_dropped = frame.rows_dropped.saturating_add(self.rows.len() - rows.len());
        let mut json = frame.start(rows.len(), true);
        for (index, row) in rows.into_iter().enumerate() {
            frame.row(&mut json, index, self.cells(row, columns.clone()));
        }
        frame.end(&mut json);
        json.0
    }
}

/// Most rows have at most so many notes: none for cells without a count, and one for each term.
const FEW_NOTES: usize = 8;

/// A group or a term below this fits into eight bytes, with its comma.
const SHORT_ID: u64 = 10_000_000;

/// A JSON text. Each method appends to it. The caller is responsible for valid JSON.
pub(crate) struct Json(pub(crate) Vec<u8>);

impl Json {
    fn with_capacity(bytes: usize) -> Self {
        Self(Vec::with_capacity(bytes))
    }

    /// Appends text that is JSON already, such as punctuation.
    fn raw(&mut self, json: impl AsRef<[u8]>) {
        self.0.extend_from_slice(json.as_ref());
    }

    fn value(&mut self, value: &impl Serialize) {
        serde_json::to_writer(&mut self.0, value).unwrap_or_default();
    }

    /// The name of a field that is not the first one.
    #[inline]
    fn field(&mut self, name: &str) {
        self.raw(",\"");
        self.raw(name);
        self.raw("\":");
    }

    /// Begins a row with its description and its counts. The caller adds more fields and the last brace.
    fn start_row(&mut self, index: usize, meta: &RowMeta, name: Option<&str>, values: &[u64]) {
        if index > 0 {
            self.raw(",");
        }
        self.meta(meta);
        if let Some(name) = name {
            self.field("name");
            self.value(&name);
        }
        self.field("values");
        self.u64_array(values);
    }

    /// What `serde_json` writes for `meta`, without the last brace. It would look for escapes in each name and each key.
    fn meta(&mut self, meta: &RowMeta) {
        let RowMeta {
            bucket_id,
            label,
            start,
            end,
            aggregate,
            route_ids,
            route_ids_truncated,
            route_count,
            split_unix_ms,
            bookkeeping,
        } = meta;
        self.raw("{\"bucket_id\":");
        self.value(bucket_id);
        self.optional("label", label.as_ref());
        self.key(",\"start\":", start.as_deref());
        self.key(",\"end\":", end.as_deref());
        self.optional("aggregate", Some(aggregate));
        self.optional("route_ids", route_ids.as_ref());
        self.optional("route_ids_truncated", route_ids_truncated.as_ref());
        self.optional("route_count", Some(route_count));
        self.optional("split_unix_ms", split_unix_ms.as_ref());
        self.optional("bookkeeping", bookkeeping.then_some(&true));
    }

    #[inline]
    fn optional(&mut self, name: &str, value: Option<&impl Serialize>) {
        if let Some(value) = value {
            self.field(name);
            self.value(value);
        }
    }

    /// A key in base64, after the text of its `field`.
    fn key(&mut self, field: &str, key: Option<&[u8]>) {
        self.raw(field);
        let Some(key) = key else { return self.raw("null") };
        let start = self.0.len() + 1;
        // The first and the last byte stay quotes.
        self.0.resize(start + key.len().div_ceil(3) * 4 + 1, b'"');
        let _ = BASE64.encode_slice(key, &mut self.0[start..]);
    }

    fn u64_array(&mut self, numbers: &[u64]) {
        self.0.push(b'[');
        self.numbers(numbers);
        self.close_array();
    }

    /// Adds a list to the row that was written last: these runs of `counts`, and null for each that is unknown.
    pub(crate) fn add_to_row(&mut self, name: &str, runs: &[Option<Range<usize>>], counts: &[u64]) {
        self.0.pop();
        self.field(name);
        self.0.push(b'[');
        for run in runs {
            match run {
                None => self.raw("null,"),
                Some(run) => self.numbers(&counts[run.clone()]),
            }
        }
        self.close_array();
        self.raw("}");
    }

    /// Each number has a comma after it.
    fn numbers(&mut self, numbers: &[u64]) {
        const AT_ONCE: usize = 64;
        let mut text = [0; AT_ONCE * (decimal::MAX_DIGITS + 1)];
        for numbers in numbers.chunks(AT_ONCE) {
            let length = if numbers.iter().all(|number| *number < 10) {
                decimal::write_digits(&mut text, numbers)
            } else {
                numbers.iter().fold(0, |at, &number| {
                    let end = decimal::write(&mut text, at, number);
                    text[end] = b',';
                    end + 1
                })
            };
            self.raw(&text[..length]);
        }
    }

    /// For each cell, whether it is a conflict.
    fn conflicts(&mut self, row: Cells<'_>) {
        const AT_ONCE: usize = 64;
        const LONGEST: usize = "false,".len();
        let mut text = [0; AT_ONCE * LONGEST];
        self.0.push(b'[');
        for marks in row.marks.chunks(AT_ONCE) {
            let length = marks.iter().fold(0, |at, &mark| {
                let conflict = row.notes[mark as usize].conflict;
                // Copying six bytes in any case is faster than a copy whose length depends on the value.
                text[at..at + LONGEST].copy_from_slice(if conflict { b"true, " } else { b"false," });
                at + LONGEST - usize::from(conflict)
            });
            self.raw(&text[..length]);
        }
        self.close_array();
    }

    /// If the values are mostly long runs, each is written once and then copied.
    fn identities(&mut self, identities: &Identities) {
        const LONG_RUN: usize = 16;
        if !identities.has_few_runs(identities.len() / LONG_RUN + 1) {
            return self.u64_array(&identities.cells());
        }
        self.0.push(b'[');
        for (range, value) in identities.runs() {
            self.repeat(range.len(), value);
        }
        self.close_array();
    }

    /// The group or the term of each cell. `is_same` says that all cells have the same note.
    fn notes(&mut self, row: Cells<'_>, is_same: bool, id: impl Fn(Note) -> u64) {
        match row.marks {
            [first, ..] if is_same => {
                self.0.push(b'[');
                self.repeat(row.marks.len(), id(row.notes[*first as usize]));
                self.close_array();
            }
            _ if row.notes.len() <= FEW_NOTES && row.notes.iter().all(|note| id(*note) < SHORT_ID) => {
                self.few_notes(row, id);
            }
            _ => self.u64_array(&row.notes().map(id).collect::<Vec<_>>()),
        }
    }

    /// Converts the id of each note once, and copies that text for each of its cells.
    fn few_notes(&mut self, row: Cells<'_>, id: impl Fn(Note) -> u64) {
        const AT_ONCE: usize = 64;
        let mut ids = [([0; 8], 0); FEW_NOTES];
        for ((short, length), note) in ids.iter_mut().zip(row.notes) {
            let mut text = [b','; decimal::MAX_DIGITS];
            let end = decimal::write(&mut text, 0, id(*note));
            text[end] = b',';
            short.copy_from_slice(&text[..8]);
            *length = end + 1;
        }
        let mut text = [0; AT_ONCE * 8];
        self.0.push(b'[');
        for marks in row.marks.chunks(AT_ONCE) {
            let length = marks.iter().fold(0, |at, &mark| {
                let (short, length) = &ids[mark as usize % FEW_NOTES];
                text[at..at + 8].copy_from_slice(short);
                at + length
            });
            self.raw(&text[..length]);
        }
        self.close_array();
    }

    /// Appends the same number `count` times, each with a comma after it.
    fn repeat(&mut self, count: usize, number: u64) {
        let start = self.0.len();
        self.raw(format!("{number},"));
        let mut missing = (self.0.len() - start) * (count - 1);
        while missing > 0 {
            let copied = missing.min(self.0.len() - start);
            self.0.extend_from_within(start..start + copied);
            missing -= copied;
        }
    }

    /// Ends an array whose elements all have a comma after them.
    fn close_array(&mut self) {
        match self.0.last_mut() {
            Some(last @ b',') => *last = b']',
            _ => self.0.push(b']'),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_description_is_written_as_serde_does() {
        let full = RowMeta {
            bucket_id: "route:\"1\"".into(),
            label: Some("redis".into()),
            start: Some(Vec::new()),
            end: Some(b"\xff\x00ab".into()),
            aggregate: true,
            route_ids: Some(vec![1, 2]),
            route_ids_truncated: Some(false),
            route_count: 2,
            split_unix_ms: Some(-1),
            bookkeeping: true,
        };
        for meta in [full, RowMeta::default()] {
            let mut json = Json(Vec::new());
            json.meta(&meta);
            json.raw("}");
            assert_eq!(String::from_utf8(json.0).unwrap(), serde_json::to_string(&meta).unwrap());
        }
    }
}
