//! A saved incident: the matrix of the whole cluster for a time range, in one file.
//!
//! `/admin/api/v1/keyviz/export` writes the file, and `keyviz-fanout open` shows it without a cluster. The file is JSON.
//! It has the daemon's own answers, one matrix for each series, so other programs can read it, too:
//!
//! ```json
//! {"incident": 1, "cluster": {"node_id": "n1"}, "findings": {"findings": []}, "commands": null, "notes": null, "signals": null, "keys": null, "patterns": null, "matrices": [{"series": "reads"}]}
//! ```

use std::{
    collections::{HashMap, HashSet},
    fmt,
    fs::File,
    io::{BufReader, Read},
    ops::Range,
    sync::Arc,
};

use bytesize::ByteSize;
use pco::{
    ChunkConfig,
    standalone::{simple_compress, simple_decompress},
};
use serde::{
    Deserialize, Deserializer,
    de::{self, IgnoredAny, MapAccess, Visitor},
};
use serde_json::{Value, value::RawValue};

use crate::{
    counts::{add_to, sum},
    matrix::{
        By, Cells, Extras, Frame, MatrixQuery, Note, RowMeta, Series, Table, TableBuilder, keep_hottest, to_notes,
    },
    patterns::Picture,
    signals::Signals,
};

/// The largest file that is read, bytes. Five matrices of 1,024 rows and 4,320 columns have 1.5 GB if every number has 20 digits.
const MAX_SIZE: u64 = 16 << 30;

/// The version of the format. A change that this version can't read gets another number.
const VERSION: u32 = 1;

/// The start of a file. The signals follow, [`KEYS`] and the matrix of the hot keys, [`PATTERNS`] and theirs; each can be `null`. Then [`MATRICES`], the
/// matrices with commas between them, and [`END`].
pub(crate) fn start(cluster: &Value, findings: &Value, commands: &Value, notes: &Value) -> String {
    format!(
        "{{\"incident\":{VERSION},\"cluster\":{cluster},\"findings\":{findings},\"commands\":{commands},\"notes\":{notes},\"signals\":"
    )
}

/// What is between the signals and the hot keys.
pub(crate) const KEYS: &str = ",\"keys\":";

/// What is before the matrix of the key patterns.
pub(crate) const PATTERNS: &str = ",\"patterns\":";

/// What is before the matrices of the key ranges.
pub(crate) const MATRICES: &str = ",\"matrices\":[";

/// The end of a file.
pub(crate) const END: &str = "]}";

/// A file that was read. It answers like a daemon.
#[derive(Default)]
pub(crate) struct Incident {
    /// The answer about the cluster. `None` if the file has none.
    pub(crate) cluster: Option<Box<RawValue>>,
    /// What was unusual. `None` if the file does not say it.
    pub(crate) findings: Option<Box<RawValue>>,
    /// How clients used the commands. `None` if the file does not say it.
    pub(crate) commands: Option<Box<RawValue>>,
    /// What people noted. `None` if the file does not say it.
    pub(crate) notes: Option<Box<RawValue>>,
    /// `None` if the file has none, or those of a newer version.
    pub(crate) signals: Option<Signals>,
    /// The hot keys. `None` if who saved the file could not see them, or if they were not recorded.
    keys: Option<Saved>,
    /// The same for the key patterns.
    patterns: Option<Saved>,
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
    #[error("larger than {}, the most that a saved incident can have", ByteSize(MAX_SIZE))]
    TooLarge,
}

/// The daemon's answer for one series.
#[derive(Deserialize)]
struct Saved {
    series: Series,
    generated_at: String,
    step_ms: Option<i64>,
    column_unix_ms: Vec<i64>,
    column_nodes: Vec<u32>,
    rows: Vec<PackedRow>,
    rows_dropped: usize,
    fanout: Box<RawValue>,
    /// `None` if the daemon had no history, or was older.
    coverage: Option<Box<RawValue>>,
    stored_writes_until_unix_ms: Option<i64>,
    unit: Option<Box<RawValue>>,
    #[serde(default)]
    column_measured: Vec<bool>,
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

/// A row is compressed as soon as it is read, so a file needs a fraction of its size in memory.
#[derive(Deserialize)]
#[serde(try_from = "Row")]
struct PackedRow {
    meta: RowMeta,
    /// `None` if its lists are not equally long.
    columns: Option<usize>,
    values: Vec<u8>,
    marks: Vec<u8>,
    notes: Vec<Note>,
}

impl TryFrom<Row> for PackedRow {
    type Error = pco::errors::PcoError;

    fn try_from(Row { meta, values, raft_group_ids, leader_terms, conflicts }: Row) -> Result<Self, Self::Error> {
        let length = values.len();
        let [groups, terms] = [raft_group_ids, leader_terms].map(|ids| ids.unwrap_or_else(|| vec![0; length]));
        let is_whole = [groups.len(), terms.len(), conflicts.as_ref().map_or(length, Vec::len)] == [length; 3];
        let (marks, notes) =
            if is_whole { to_notes(&groups, &terms, conflicts.as_deref()) } else { Default::default() };
        // Higher levels take several times as long, and save little.
        let quick = ChunkConfig::default().with_compression_level(2);
        let (values, marks) = (simple_compress(&values, &quick)?, simple_compress(&marks, &quick)?);
        Ok(Self { meta, columns: is_whole.then_some(length), values, marks, notes })
    }
}

/// Reads the fields of a file in any order, because programs such as `jq` can sort them.
struct Fields<'a> {
    version: &'a mut Option<u32>,
}

impl<'de> Visitor<'de> for Fields<'_> {
    type Value = Incident;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a file that begins with {\"incident\":")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Incident, A::Error> {
        let (mut incident, mut matrices, mut is_first) = (Incident::default(), None, true);
        while let Some(field) = map.next_key::<String>()? {
            match &*field {
                "incident" => *self.version = Some(map.next_value()?),
                "cluster" => incident.cluster = map.next_value()?,
                "findings" => incident.findings = map.next_value()?,
                "commands" => incident.commands = map.next_value()?,
                "notes" => incident.notes = map.next_value()?,
                "signals" => incident.signals = serde_json::from_str(map.next_value::<Box<RawValue>>()?.get()).ok(),
                "keys" => incident.keys = map.next_value()?,
                "patterns" => incident.patterns = map.next_value()?,
                "matrices" => matrices = Some(map.next_value()?),
                _ if is_first => break,
                _ => drop(map.next_value::<IgnoredAny>()?),
            }
            // Another version can have other fields.
            if *self.version > Some(VERSION) {
                break;
            }
            is_first = false;
        }
        self.version.ok_or_else(|| de::Error::missing_field("incident"))?;
        Ok(Incident { matrices: matrices.ok_or_else(|| de::Error::missing_field("matrices"))?, ..incident })
    }
}

impl Incident {
    /// Reads a file as a stream, and checks it completely. One of another kind is refused after its first bytes.
    pub(crate) fn read(file: &File) -> Result<Self, InvalidIncident> {
        if file.metadata().is_ok_and(|file| file.len() > MAX_SIZE) {
            return Err(InvalidIncident::TooLarge);
        }
        Self::parse(BufReader::new(file.take(MAX_SIZE)))
    }

    pub(crate) fn parse(json: impl Read) -> Result<Self, InvalidIncident> {
        let (mut json, mut version) = (serde_json::Deserializer::from_reader(json), None);
        let read = json.deserialize_map(Fields { version: &mut version });
        if let Some(newer) = version.filter(|version| *version > VERSION) {
            return Err(InvalidIncident::Newer(newer));
        }
        let incident = read?;
        json.end()?;
        for saved in incident.matrices.iter().chain(&incident.keys).chain(&incident.patterns) {
            saved.check().map_err(|message| InvalidIncident::Damaged(saved.series, message))?;
        }
        Ok(incident)
    }

    /// The end of the first and of the last window, Unix milliseconds. `None` if there are no windows.
    pub(crate) fn times(&self) -> Option<(i64, i64)> {
        let times = || self.matrices.iter().flat_map(|saved| &saved.column_unix_ms).copied();
        times().min().zip(times().max())
    }

    /// The answer to a query for the matrix, as JSON. `None` if the file does not have the series, or no keys.
    pub(crate) fn matrix(&self, query: &MatrixQuery, by: By) -> Option<Vec<u8>> {
        let saved = match by {
            By::Range => self.matrices.iter().find(|saved| saved.series == query.series),
            By::Key => self.keys.as_ref(),
            By::Pattern => self.patterns.as_ref(),
        };
        saved.map(|saved| saved.encode(query, by))
    }
}

impl PackedRow {
    fn values(&self, columns: &Range<usize>) -> Vec<u64> {
        let all = simple_decompress::<u64>(&self.values).unwrap_or_default();
        all.get(columns.clone()).unwrap_or_default().to_vec()
    }
}

impl Saved {
    fn check(&self) -> Result<(), String> {
        let columns = self.column_unix_ms.len();
        if !self.column_unix_ms.is_sorted_by(|a, b| a < b) {
            return Err("column_unix_ms: not ascending".to_owned());
        }
        if self.column_nodes.len() != columns || self.rows.iter().any(|row| row.columns != Some(columns)) {
            return Err(format!("a list does not have {columns} entries, one for each column"));
        }
        let mut known = HashSet::new();
        let wrong = self.rows.iter().map(|row| &row.meta.bucket_id).find(|id| id.is_empty() || !known.insert(*id));
        wrong.map_or(Ok(()), |id| Err(format!("the bucket_id \"{id}\" is missing or not unique")))
    }

    /// The hottest rows in these columns.
    fn hottest(&self, columns: &Range<usize>, limit: usize) -> Table {
        let rows = &self.rows;
        let sum = |row: usize| rows[row].values(columns).into_iter().map(u128::from).sum();
        let kept = keep_hottest(&rows.iter().map(|row| &row.meta).collect::<Vec<_>>(), limit, sum);
        let mut table = TableBuilder::new(self.column_unix_ms[columns.clone()].to_vec(), Vec::new());
        for row in kept.iter().map(|row| &rows[*row]) {
            let (values, marks) = (row.values(columns), simple_decompress::<u32>(&row.marks).unwrap_or_default());
            if let Some(marks) = marks.get(columns.clone()).filter(|marks| marks.len() == values.len()) {
                table.push(Cells { meta: &row.meta, values: &values, marks, notes: &row.notes });
            }
        }
        table.finish()
    }

    /// The patterns in these columns, added up to at most `limit` rows.
    fn picture(&self, columns: &Range<usize>, limit: usize) -> Table {
        let sums: Vec<_> = self.rows.iter().map(|row| (Arc::new(row.meta.clone()), sum(row.values(columns)))).collect();
        let (picture, mut shown) = (Picture::new(&sums, limit), HashMap::new());
        for (row, _) in self.rows.iter().zip(&sums).filter(|(_, (_, sum))| *sum > 0) {
            let totals = shown.entry(picture.row_of(&row.meta)).or_insert_with(|| vec![0_u64; columns.len()]);
            totals.iter_mut().zip(row.values(columns)).for_each(|(total, value)| add_to(total, value));
        }
        let (mut table, marks) =
            (TableBuilder::new(self.column_unix_ms[columns.clone()].to_vec(), Vec::new()), vec![0; columns.len()]);
        for (meta, values) in &shown {
            table.push(Cells { meta, values, marks: &marks, notes: &[Note::default()] });
        }
        table.finish()
    }

    fn encode(&self, query: &MatrixQuery, by: By) -> Vec<u8> {
        let Self { series, generated_at, step_ms, column_unix_ms: ends, column_nodes, rows, fanout, coverage, .. } =
            self;
        let from = query.from_unix_ms.map_or(0, |from| ends.partition_point(|end| *end < from));
        let columns = from..query.to_unix_ms.map_or(ends.len(), |to| ends.partition_point(|end| *end < to)).max(from);
        let (table, dropped) = match by {
            By::Pattern => (self.picture(&columns, query.rows), 0),
            By::Range | By::Key => (self.hottest(&columns, query.rows), rows.len().saturating_sub(query.rows)),
        };
        let measured = self.column_measured.get(columns.clone()).filter(|_| query.by_key);
        let more = [
            coverage.as_ref().map(|coverage| format!(",\"coverage\":{coverage}")),
            query.by_key.then(|| ",\"approximate\":true".to_owned()),
            self.unit.as_ref().map(|unit| format!(",\"unit\":{unit}")),
            measured.map(|measured| format!(",\"column_measured\":{}", Value::from(measured))),
            self.stored_writes_until_unix_ms.map(|until| format!(",\"stored_writes_until_unix_ms\":{until}")),
        ];
        let more = &more.into_iter().flatten().collect::<String>();
        let frame = Frame {
            series: *series,
            column_unix_ms: &ends[columns.clone()],
            column_nodes: column_nodes[columns.clone()].to_vec(),
            step_ms: *step_ms,
            rows_dropped: self.rows_dropped.saturating_add(dropped),
            extras: Extras { generated_at, identity: query.identity, fanout: fanout.get().as_bytes(), more },
        };
        table.encode(0..columns.len(), query.rows, frame)
    }
}
