//! Hot keys over time. Nodes know only those of their newest window, so the history stores them once per step.

use std::{
    borrow::Cow,
    cmp::Reverse,
    collections::{BTreeMap, HashMap},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    sync::Arc,
};

use base64::{Engine, prelude::BASE64_STANDARD};
use futures_util::future::join_all;

use super::sources::Sources;
use crate::{
    elastickv::{self, Kind, Load},
    history::{Counted, History, HistoryError, Rows, Store, Wanted, other_keys},
    matrix::{HotKeysQuery, MAX_ROWS, RowMeta, RowName, Table},
    nodes::{Caller, Context, Node, NodeReport, Snapshot, TOLERANCE_MS},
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
    history
        .run(move |store| {
            let times =
                Wanted { from_unix_ms: Some(end), to_unix_ms: Some(end + 1), ..Wanted::all(Counted::Keys, now_ms) };
            if !store.answer(&times, Rows::All, &mut ())?.table.rows.is_empty() {
                // The nodes have no new window yet.
                return Ok(());
            }
            let nodes = store.recorded(Counted::Keys)?.numbers(&nodes);
            store.add(Counted::Keys, step_ms, &table(end, nodes, &found), &[])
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
            store.add(Counted::Keys, step_ms, &Table::column(end, reported.clone(), []), &[])?;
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

/// One column with the keys of all `lists`. Their counts are requests of clients, not writes of stored keys: only these can
/// be compared between protocols.
fn table(end: i64, nodes: Vec<u32>, lists: &[(RowName, Vec<NodeKeys>)]) -> Table {
    let mut owners: HashMap<Cow<'_, [u8]>, Owner> = HashMap::new();
    for (row, lists) in lists {
        for (key, counts) in add_up(lists, |_| true) {
            let stored = elastickv::decode(key);
            let owner = owners.entry(stored.owner.clone()).or_default();
            owner.load.add(&stored, counts.reported, counts.certain);
            match owner.rows.iter_mut().find(|(_, id, label)| (*id, label) == (row.route_id, &row.label)) {
                Some((writes, ..)) => *writes += counts.reported,
                None => owner.rows.push((counts.reported, row.route_id, row.label.clone())),
            }
        }
    }
    // Counts may be noise here: 30 neighbouring strings have 240 stored keys, of which a list has 64. Their sum is right, and a
    // key that is in a list by chance is not there in the next window.
    let only_deleted = only_deleted(owners.values().map(|owner| &owner.load));
    let requests = |load: &Load| match (load.requests_with_noise(), load.strings()) {
        ((requests, Kind::String), (0, _)) => (requests.saturating_mul(only_deleted) / PARTS, Kind::String),
        (requests, _) => requests,
    };
    let mut hottest: Vec<_> = owners.into_iter().map(|(key, owner)| (requests(&owner.load), key, owner)).collect();
    // Many keys are equally hot. Those that are recorded stand for the others, so the order of names must not choose them.
    let chance = |key: &[u8]| BuildHasherDefault::<DefaultHasher>::default().hash_one((key, end));
    hottest.sort_by_cached_key(|(requests, key, _)| (Reverse(requests.0), chance(key)));
    let mut rows = Vec::new();
    let mut others: BTreeMap<(u64, Option<String>), u64> = BTreeMap::new();
    for (place, ((requests, kind), key, mut owner)) in hottest.into_iter().enumerate() {
        owner.rows.sort_by(|a, b| b.cmp(a));
        let Some((_, route_id, label)) = owner.rows.first().cloned() else { continue };
        if place >= KEYS {
            *others.entry((route_id, label)).or_default() += requests;
            continue;
        }
        let after = key.iter().copied().chain([0]).collect();
        let meta = RowMeta {
            bucket_id: format!("key:{}", BASE64_STANDARD.encode(&key)),
            label: Some(kind.to_string()),
            start: Some(key.into_owned()),
            end: Some(after),
            route_ids: Some(owner.rows.iter().map(|(_, id, _)| *id).collect()),
            route_count: owner.rows.len() as u64,
            ..RowMeta::default()
        };
        rows.push((meta, requests));
    }
    let other = |((route_id, label), count)| {
        let meta = RowMeta { label, route_ids: Some(vec![route_id]), route_count: 1, ..RowMeta::default() };
        (other_keys(&meta), count)
    };
    Table::column(end, nodes, rows.into_iter().chain(others.into_iter().map(other)))
}

/// For parts of a number.
const PARTS: u64 = 1000;

/// Each `SET` is counted in the range of its key and in that of the collections. The lists of both have only some of the keys,
/// and seldom the same. So requests of strings that are known only by the collections' range count only as far as the other
/// ranges have fewer. Returns their part in thousandths.
fn only_deleted<'a>(loads: impl Iterator<Item = &'a Load>) -> u64 {
    let (mut by_value, mut by_deleted, mut only) = (0_u64, 0_u64, 0_u64);
    for (value, deleted) in loads.map(Load::strings) {
        by_value = by_value.saturating_add(value);
        by_deleted = by_deleted.saturating_add(deleted);
        only = only.saturating_add(if value == 0 { deleted } else { 0 });
    }
    let missing = by_deleted.saturating_sub(by_value).min(only);
    missing.saturating_mul(PARTS) / only.max(1)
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
