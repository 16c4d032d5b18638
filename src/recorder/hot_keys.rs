//! Hot keys over time. Nodes know only those of their newest window, so the history stores them once per step.

use std::{
    borrow::Cow,
    cmp::Reverse,
    collections::{BTreeMap, HashMap},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    ops::Range,
    sync::Arc,
};

use base64::{Engine, prelude::BASE64_STANDARD};
use futures_util::future::join_all;

use super::{
    patterns::{Learning, Window},
    readings::Readings,
    sources::Sources,
};
use crate::{
    counts::add_to,
    elastickv::{self, Estimate, Load, Totals},
    history::{Counted, History, HistoryError, Rows, Store, Wanted, measured_window, other_keys},
    matrix::{HotKeysQuery, MAX_ROWS, RowMeta, RowName, Table},
    nodes::{Caller, Context, Node, NodeReport, Snapshot, TOLERANCE_MS},
    patterns::Sampled,
    questions::hot_keys::{NodeKeys, add_up, lists},
};

/// How many rows are asked for their keys. With labels, the hashes, tables, objects and queues of a cluster are in four
/// rows, and each range of strings and lists in one more.
const ROWS: usize = 8;

/// How many keys are stored in each window. In normal traffic, each of them has one or two percent.
const KEYS: usize = 64;

/// To choose the rows, so many columns are looked at.
const COLUMNS: i64 = 3;

/// Asks for the hot keys of the hottest rows, and stores them in one column. Returns why nothing was stored, if a node said
/// so.
pub(super) async fn record_hot_keys(
    context: &Context,
    caller: &Arc<Caller>,
    history: &Arc<History>,
    sources: &Sources,
    (learning, readings): (&Arc<Learning>, &Readings),
) -> Result<Option<String>, HistoryError> {
    let Some(step_ms) = history.run(|store| store.step_ms(Counted::Writes)).await? else { return Ok(None) };
    let now_ms = context.snapshot.clock().now_ms();
    let nodes = context.snapshot.each_once().len();
    let rows = history.run(move |store| hottest(store, step_ms, now_ms, nodes)).await?;
    let asked = rows.into_iter().map(async |row| {
        let query = HotKeysQuery { row, top: KEYS, times: None };
        (lists(context, caller, &query).await, query.row)
    });
    let (mut found, mut error, mut reports) = (Vec::new(), None, Vec::new());
    for (answer, row) in join_all(asked).await {
        match answer {
            Ok((lists, block)) => {
                reports.extend(block.nodes);
                found.push((row, lists));
            }
            Err(none) => {
                reports.extend(none.block.nodes);
                error = none.error.map(|failure| failure.said.unwrap_or(failure.message)).or(error);
            }
        }
    }
    let nodes = answered(&context.snapshot, &reports, sources);
    let snapshots = found.iter().flat_map(|(_, lists)| lists).map(|list| list.snapshot_at.as_millisecond());
    // A clock can be far off.
    let snapshots = snapshots.map(|at| if at.abs_diff(now_ms) > TOLERANCE_MS.unsigned_abs() { now_ms } else { at });
    let Some(newest) = snapshots.max() else { return Ok(error) };
    let end = (newest + step_ms / 2).div_euclid(step_ms) * step_ms;
    let totals = totals(&found, readings, newest - step_ms..newest);
    let (learning, given) = (Arc::clone(learning), context.snapshot.additions.patterns.clone());
    history
        .run(move |store| {
            let times =
                Wanted { from_unix_ms: Some(end), to_unix_ms: Some(end + 1), ..Wanted::all(Counted::Keys, now_ms) };
            if !store.answer(&times, Rows::All, &mut ())?.table.rows.is_empty() {
                // The nodes have no new window yet.
                return Ok(());
            }
            let nodes = store.recorded(Counted::Keys)?.numbers(&nodes);
            let owners = owners(&found);
            let sample_rate = found.iter().flat_map(|(_, lists)| lists).map(|list| list.sample_rate).max();
            let loads = owners.iter().map(|(key, owner)| (&**key, &owner.load)).collect();
            let estimate = elastickv::estimate(&loads, sample_rate.unwrap_or(1), totals.as_ref());
            let [requests, repeated] = tables(end, &nodes, &estimate, &owners);
            store.add(Counted::Keys, step_ms, &requests, &[])?;
            store.add(Counted::Measured, step_ms, &measured_window(end, nodes.clone(), totals.is_some()), &[])?;
            if !repeated.rows.is_empty() {
                store.add(Counted::Repeated, step_ms, &repeated, &[])?;
            }
            let keys =
                estimate.keys.iter().map(|one| Sampled { key: &one.key, kind: one.kind, requests: one.requests });
            learning.record(store, Window { end, step_ms, nodes, keys: keys.collect(), rest: estimate.rest }, &given)
        })
        .await?;
    Ok(None)
}

/// The nodes that have answered for at least one row. `sources` learns how it went with each.
fn answered(snapshot: &Snapshot, reports: &[NodeReport], sources: &Sources) -> Vec<Arc<Node>> {
    let mut nodes = snapshot.each_once();
    nodes.retain(|node| {
        let best = reports.iter().filter(|report| report.node == node.name).max_by_key(|report| report.ok);
        let Some(NodeReport { ok, reason, error, .. }) = best else { return false };
        sources.note_hot_keys(snapshot, node, reason.zip(error.as_deref()));
        *ok
    });
    nodes
}

/// The rows with the most writes lately, without their sub-ranges. Windows in which all `nodes` have no writes are stored now:
/// there are no keys to ask for, but they are not unknown either.
fn hottest(store: &mut Store, step_ms: i64, now_ms: i64, nodes: usize) -> Result<Vec<RowName>, HistoryError> {
    let Some((_, newest)) = store.times()? else { return Ok(Vec::new()) };
    // A node's clock may have been ahead.
    let newest = newest.min(now_ms);
    let lately = Wanted { from_unix_ms: Some(newest - COLUMNS * step_ms), ..Wanted::all(Counted::Writes, now_ms) };
    let table = store.answer(&lately, Rows::Hottest(MAX_ROWS), &mut ())?.table;
    for (&end, reported) in table.ends.iter().zip(&table.nodes) {
        if reported.len() >= nodes && table.only(end..end + 1).rows.is_empty() {
            for counted in [Counted::Keys, Counted::Patterns] {
                store.add(counted, step_ms, &Table::column(end, reported.clone(), []), &[])?;
            }
        }
    }
    let mut rows: Vec<(u64, RowName)> = Vec::new();
    for (row, meta) in table.rows.iter().enumerate() {
        let Ok(name) = meta.bucket_id.parse::<RowName>() else { continue };
        let (name, writes) = (RowName { sub_bucket: None, ..name }, table.counts(row).iter().sum::<u64>());
        match rows.iter_mut().find(|(_, known)| *known == name) {
            Some((sum, _)) => *sum += writes,
            None => rows.push((writes, name)),
        }
    }
    rows.retain(|(writes, _)| *writes > 0);
    rows.sort_by(|(a, _), (b, _)| b.cmp(a));
    Ok(rows.into_iter().take(ROWS).map(|(_, name)| name).collect())
}

/// One thing that clients wrote, with the counts of its stored keys in all rows.
#[derive(Default)]
struct Owner {
    load: Load,
    /// The route and label of each row that has some of its stored keys, and their writes.
    rows: Vec<(u64, u64, Option<String>)>,
}

/// The requests in this `window` of the node that has sampled the keys. `None` if its metrics are not known, or if several nodes lead
/// Raft groups: a Redis command is counted by each node that it passes.
fn totals(lists: &[(RowName, Vec<NodeKeys>)], readings: &Readings, window: Range<i64>) -> Option<Totals> {
    let mut nodes = lists.iter().flat_map(|(_, lists)| lists).map(|list| list.node_id.as_deref());
    let first = nodes.next()??;
    nodes.all(|node| node == Some(first)).then(|| readings.during(first, &window))?
}

/// What the stored keys in all `lists` belong to. Its busiest row comes first.
fn owners(lists: &[(RowName, Vec<NodeKeys>)]) -> HashMap<Cow<'_, [u8]>, Owner> {
    let mut owners: HashMap<_, Owner> = HashMap::new();
    for (row, lists) in lists {
        for (key, counts) in add_up(lists, |_| true) {
            let stored = elastickv::decode(key);
            let owner = owners.entry(stored.owner.clone()).or_default();
            owner.load.add(&stored, counts.reported, counts.certain);
            match owner.rows.iter_mut().find(|(_, id, label)| (*id, label) == (row.route_id, &row.label)) {
                Some((writes, ..)) => add_to(writes, counts.reported),
                None => owner.rows.push((counts.reported, row.route_id, row.label.clone())),
            }
        }
    }
    for owner in owners.values_mut() {
        owner.rows.sort_by(|a, b| b.cmp(a));
    }
    owners
}

/// One column with the requests of the hottest keys, and one with their repeated attempts. Only requests can be compared between
/// protocols.
fn tables(end: i64, nodes: &[u32], estimate: &Estimate, owners: &HashMap<Cow<'_, [u8]>, Owner>) -> [Table; 2] {
    let mut hottest: Vec<_> = estimate.keys.iter().collect();
    // Many keys are equally hot. Those that are recorded stand for the others, so the order of names must not choose them.
    let chance = |key: &[u8]| BuildHasherDefault::<DefaultHasher>::default().hash_one((key, end));
    hottest.sort_by_cached_key(|one| (Reverse(one.requests), chance(&one.key)));
    let (mut rows, mut repeated) = (Vec::new(), Vec::new());
    let mut others: BTreeMap<(u64, Option<String>), u64> = BTreeMap::new();
    for (place, one) in hottest.into_iter().enumerate() {
        let ranges = owners.get(&one.key[..]).map_or(&[][..], |owner| &owner.rows);
        let Some((_, route_id, label)) = ranges.first().cloned() else { continue };
        if place >= KEYS {
            add_to(others.entry((route_id, label)).or_default(), one.requests);
            continue;
        }
        let meta = RowMeta {
            bucket_id: format!("key:{}", BASE64_STANDARD.encode(&one.key)),
            label: Some(one.kind.to_string()),
            start: Some(one.key.clone()),
            end: Some([&one.key[..], &[0]].concat()),
            route_ids: Some(ranges.iter().map(|(_, id, _)| *id).collect()),
            route_count: ranges.len() as u64,
            ..RowMeta::default()
        };
        repeated.extend((one.repeated > 0).then(|| (meta.clone(), one.repeated)));
        rows.push((meta, one.requests));
    }
    let other = |((route_id, label), count)| {
        let meta = RowMeta { label, route_ids: Some(vec![route_id]), route_count: 1, ..RowMeta::default() };
        (other_keys(&meta), count)
    };
    rows.extend(others.into_iter().map(other));
    [rows, repeated].map(|rows| Table::column(end, nodes.to_vec(), rows))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_minute_without_writes_is_known_to_have_none() {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(folder.path(), None).unwrap();
        let mut store = history.store();
        let row = || RowMeta { bucket_id: "route:1".to_owned(), ..RowMeta::default() };
        // In the last one, the leader has not reported yet.
        for (end, nodes, writes) in [(1, 2, 7), (2, 2, 0), (3, 2, 0), (4, 2, 9), (5, 1, 0)] {
            let (end, rows) = (end * 60_000, Some((row(), writes)).filter(|(_, writes)| *writes > 0));
            store.add(Counted::Writes, 60_000, &Table::column(end, (0..nodes).collect(), rows), &[]).unwrap();
            let rows = hottest(&mut store, 60_000, end, 2).unwrap();
            assert_eq!(rows, [row().bucket_id.parse().unwrap()]);
        }
        let keys = store.answer(&Wanted::all(Counted::Keys, 300_000), Rows::All, &mut ()).unwrap().table;
        assert_eq!((keys.ends, keys.nodes), (vec![120_000, 180_000], vec![vec![0, 1], vec![0, 1]]));
    }
}
