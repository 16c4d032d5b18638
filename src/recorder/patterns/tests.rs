//! Patterns in the history.

use std::{collections::BTreeMap, time::Instant};

use super::*;
use crate::{config, elastickv::Kind, history::History, matrix::RowMeta};

const MINUTE_MS: i64 = 60_000;
const START: i64 = 1_795_392_000_000;

/// A window with new keys of two kinds. The hottest 64 are also recorded as keys.
fn record(learning: &Learning, store: &mut Store, minute: i64, keys: i64) {
    let end = START + minute * MINUTE_MS;
    let name = |nth: i64| format!("{}:{}", if nth % 2 == 0 { "cache:user" } else { "job" }, minute * keys + nth);
    let names: Vec<_> = (0..keys).map(name).collect();
    let row = |name: &String| {
        let (bucket_id, label) = (format!("key:{name}"), Some(Kind::String.to_string()));
        (RowMeta { bucket_id, label, start: Some(name.clone().into()), ..RowMeta::default() }, 3)
    };
    store.add(Counted::Keys, MINUTE_MS, &Table::column(end, vec![1], names.iter().take(64).map(row)), &[]).unwrap();
    let keys = names.iter().map(|name| Sampled { key: name.as_bytes(), kind: Kind::String, requests: 3 }).collect();
    learning.record(store, Window { end, step_ms: MINUTE_MS, nodes: vec![1], keys, rest: 1 }, &[]).unwrap();
}

/// The width of the columns, and the sum of each row.
fn sums(store: &mut Store, counted: Counted, rows: usize, from_minute: i64) -> (i64, BTreeMap<String, u64>) {
    let wanted = Wanted { from_unix_ms: Some(START + from_minute * MINUTE_MS), ..Wanted::all(counted, i64::MAX) };
    let answer = store.answer(&wanted, Rows::Hottest(rows), &mut ()).unwrap();
    let rows = answer.table.rows.iter().enumerate();
    (
        answer.step_ms.unwrap(),
        rows.map(|(row, meta)| (meta.place().text(), answer.table.counts(row).iter().sum())).collect(),
    )
}

#[test]
fn patterns_outlast_a_restart_and_their_sums_the_downsampling() {
    let folder = tempfile::tempdir().unwrap();
    let history = History::open(folder.path(), None).unwrap();
    let (mut store, learning) = (history.store(), Learning::default());
    (1..=20).for_each(|minute| record(&learning, &mut store, minute, 20));
    // One key is too few to learn from.
    record(&Learning::default(), &mut store, 21, 1);
    let after_restart = [("all other keys".to_owned(), 1), ("cache:user:*".to_owned(), 3)];
    assert_eq!(sums(&mut store, Counted::Patterns, 30, 21).1, after_restart.into());

    let (_, before) = sums(&mut store, Counted::Patterns, 30, 0);
    assert_eq!((before.values().sum::<u64>(), before["job:*"]), (20 * 61 + 4, 600));
    let limits = config::History::default();
    for day in 0..10 {
        let now_ms = START + day * 24 * 60 * MINUTE_MS + 21 * MINUTE_MS;
        store.add(Counted::Writes, MINUTE_MS, &Table::column(now_ms, vec![1], []), &[]).unwrap();
        while store.tidy(&limits, now_ms).unwrap() {}
    }
    assert_eq!(sums(&mut store, Counted::Patterns, 30, 0), (10 * MINUTE_MS, before));
}

#[test]
#[ignore = "a benchmark"]
fn a_day_with_a_hundred_thousand_keys() {
    let folder = tempfile::tempdir().unwrap();
    let history = History::open(folder.path(), None).unwrap();
    let (mut store, learning) = (history.store(), Learning::default());
    for minute in 1..=1440 {
        record(&learning, &mut store, minute, 70);
        while minute % 60 == 0 && store.tidy(&config::History::default(), START + minute * MINUTE_MS).unwrap() {}
    }
    let db = rusqlite::Connection::open(folder.path().join("history.db")).unwrap();
    for (counted, rows) in [(Counted::Keys, 1024), (Counted::Patterns, 30)] {
        let bytes =
            "SELECT sum(length(columns) + length(ranges) + length(marks) + length(counts)) FROM part WHERE series = ?1";
        let (bytes, began): (i64, _) =
            (db.query_row(bytes, [counted.as_str()], |row| row.get(0)).unwrap(), Instant::now());
        let rows = sums(&mut store, counted, rows, 0).1.len();
        println!("a day of {counted}: {bytes} bytes, {rows} rows in {:?}", began.elapsed());
    }
}
