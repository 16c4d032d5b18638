//! The edges of each rule, with small tables that are easy to calculate.

mod apart;
mod cluster;
mod commands;
mod days;
mod documents;
mod keys;
mod local;
mod nodes;
mod series;
mod text;

use std::ops::Range;

use super::{
    AnyKind, Background, Cluster, Finding, Found, Input, Kind, Metrics, Presence, Search, Severity, find, find_with,
    measures,
};
use crate::{
    matrix::{Identities, RowMeta, Series},
    merge::{Merged, MergedRow},
    node_metrics::Commands,
    signals::{Health, Selection, of_metrics},
};

pub(crate) const MINUTE: i64 = 60_000;
/// 11:00 UTC.
pub(crate) const START: i64 = 1_797_505_200_000;
const ROWS: usize = 40;
const WINDOWS: usize = 100;

/// Writes to 40 ranges in 100 windows of a minute. `count` gets the row and the window. Range 7 begins with `p0070`.
pub(crate) fn writes(count: impl Fn(usize, usize) -> u64) -> Merged {
    let row = |row: usize| {
        let key = |row: usize| Some(format!("p{:04}", row * 10).into_bytes());
        let meta =
            RowMeta { bucket_id: format!("route:{row}"), start: key(row), end: key(row + 1), ..RowMeta::default() };
        merged_row(meta, (0..WINDOWS).map(|window| count(row, window)).collect())
    };
    merged((0..ROWS).map(row).collect())
}

pub(crate) fn merged(rows: Vec<MergedRow>) -> Merged {
    Merged {
        series: Series::Writes,
        column_unix_ms: (1..).take(WINDOWS).map(|window| START + window * MINUTE).collect(),
        column_nodes: vec![3; WINDOWS],
        step_ms: Some(MINUTE),
        rows,
        rows_dropped: 0,
        findings: Vec::new(),
    }
}

pub(crate) fn merged_row(meta: RowMeta, values: Vec<u64>) -> MergedRow {
    let ids = Identities::constant(1, values.len());
    MergedRow { meta, values, raft_group_ids: ids.clone(), leader_terms: ids, conflicts: None }
}

/// Each range usually has a count from 90 to 110.
pub(crate) fn normal(row: usize, window: usize) -> u64 {
    90 + (row * 7 + window * 13) as u64 % 21
}

pub(crate) fn cluster() -> Cluster {
    Cluster::with_leaders(3, [(1, "n2".to_owned())])
}

fn findings(merged: &Merged) -> Vec<Finding> {
    find(&Input { series: vec![merged.into()], cluster: cluster(), ..Input::default() })
}

/// What the requests of clients tell. n2 leads.
pub(crate) fn found_in_metrics(commands: &Commands) -> Vec<Found> {
    found_with_health(commands, &Health::default(), Background::default())
}

fn found_with_health(commands: &Commands, health: &Health, background: Background) -> Vec<Found> {
    searched(commands, health, background).finish(&Presence::default(), |_| true, |_| None).0
}

fn searched(commands: &Commands, health: &Health, background: Background) -> Search {
    let signals = of_metrics(health, commands, &Selection { measures: measures(), ..Selection::of((None, None)) });
    let mut search = Search::new(background);
    search.add_metrics(Metrics { signals, commands: commands.clone(), is_past: false }, &cluster());
    search
}

/// 40 quiet minutes, then 10 others.
fn then(before: u64, after: u64) -> Vec<u64> {
    [vec![before; 40], vec![after; 10]].concat()
}

/// The kinds of the warnings, with a `+` before those that are a part of another one.
fn kinds(all: &[Found]) -> Vec<String> {
    let warnings = all.iter().filter(|found| found.severity == Severity::Warning);
    warnings.map(|found| format!("{}{}", if found.part_of.is_some() { "+" } else { "" }, found.kind)).collect()
}

/// What was found: the kind, the first and the last range, and the windows. The end is `None` while it lasts.
type Told = (Kind, Severity, Range<String>, i64, Option<i64>);

fn found(merged: &Merged) -> Vec<Told> {
    let window = |unix_ms: i64| (unix_ms - START) / MINUTE;
    let key = |key: Vec<u8>| String::from_utf8(key).unwrap();
    let findings = findings(merged).into_iter();
    findings
        .map(|finding| {
            let range = key(finding.start)..key(finding.end);
            (finding.kind, finding.severity, range, window(finding.since_unix_ms), finding.until_unix_ms.map(window))
        })
        .collect()
}

fn warning(kind: Kind, range: Range<&str>, since: i64, until: Option<i64>) -> Told {
    (kind, Severity::Warning, range.start.to_owned()..range.end.to_owned(), since, until)
}
