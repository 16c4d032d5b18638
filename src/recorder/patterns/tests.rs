//! Patterns in the history.

use std::{collections::BTreeMap, fs, path::Path, time::Instant};

use super::*;
use crate::{
    config,
    elastickv::Kind,
    history::{History, measured_window},
    matrix::RowMeta,
};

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

/// Lets ten days pass after this minute.
fn downsample(store: &mut Store, minute: i64) {
    for day in 0..10 {
        let now_ms = START + (day * 24 * 60 + minute) * MINUTE_MS;
        store.add(Counted::Writes, MINUTE_MS, &Table::column(now_ms, vec![1], []), &[]).unwrap();
        while store.tidy(&config::History::default(), now_ms).unwrap() {}
    }
}

#[test]
fn a_wide_column_is_measured_only_if_all_its_windows_were() {
    let folder = tempfile::tempdir().unwrap();
    let history = History::open(folder.path(), None).unwrap();
    let (mut store, learning) = (history.store(), Learning::default());
    for minute in 1..=30 {
        record(&learning, &mut store, minute, 2);
        // An earlier version has recorded the first ten.
        let window = measured_window(START + minute * MINUTE_MS, vec![1], minute != 15);
        if minute > 10 {
            store.add(Counted::Measured, MINUTE_MS, &window, &[]).unwrap();
        }
    }
    let measured = |store: &mut Store, counted| {
        store.answer(&Wanted::all(counted, i64::MAX), Rows::Hottest(30), &mut ()).unwrap().measured
    };
    assert_eq!(
        measured(&mut store, Counted::Keys),
        (1..=30).map(|minute| minute > 10 && minute != 15).collect::<Vec<_>>()
    );
    downsample(&mut store, 30);
    assert_eq!(measured(&mut store, Counted::Patterns), [false, false, true]);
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
    downsample(&mut store, 21);
    assert_eq!(sums(&mut store, Counted::Patterns, 30, 0), (10 * MINUTE_MS, before));
}

/// The keys that a node tells in one minute: 70 new ones of 24 patterns, a steady one, and one that is hot for an hour.
fn busy_minute(minute: i64, random: &mut fastrand::Rng) -> Vec<(String, u64)> {
    const SERVICES: [&str; 6] = ["shop", "search", "billing", "mail", "login", "feed"];
    let mut name = |nth: usize| match (SERVICES[nth % 6], nth / 6 % 4) {
        (service, 0) => format!("{service}:cache:user:{}", random.u64(..)),
        (service, 1) => format!("{service}:session:{}", uuid::Uuid::from_u128(random.u128(..))),
        (service, 2) => format!("{service}:job:{}:lock", random.u64(..)),
        (service, _) => format!("{service}.page.{:032x}", random.u128(..)),
    };
    let names: Vec<_> = (0..70).map(&mut name).collect();
    let others = [("queue:default".to_owned(), 160), (format!("shop:cache:user:{}", minute / 60), 2000)];
    others.into_iter().chain(names.into_iter().map(|name| (name, 16 * random.u64(1..=8)))).collect()
}

/// Records a day with or without patterns, and packs each hour when it is over. Returns the size of the file, bytes.
fn record_day(folder: &Path, store: &mut Store, learning: Option<&Learning>) -> u64 {
    let mut random = fastrand::Rng::with_seed(1);
    for minute in 1..=1440 {
        let (end, keys) = (START + minute * MINUTE_MS, busy_minute(minute, &mut random));
        let row = |(name, requests): &(String, u64)| {
            let (bucket_id, label) = (format!("key:{name}"), Some(Kind::String.to_string()));
            (RowMeta { bucket_id, label, start: Some(name.clone().into()), ..RowMeta::default() }, *requests)
        };
        store.add(Counted::Keys, MINUTE_MS, &Table::column(end, vec![1], keys.iter().take(64).map(row)), &[]).unwrap();
        let route = (RowMeta { bucket_id: "route:1".to_owned(), ..RowMeta::default() }, random.u64(60_000..80_000));
        store.add(Counted::Writes, MINUTE_MS, &Table::column(end, vec![1], [route]), &[]).unwrap();
        if let Some(learning) = learning {
            let keys = keys.iter().map(|(name, requests)| Sampled {
                key: name.as_bytes(),
                kind: Kind::String,
                requests: *requests,
            });
            let window = Window { end, step_ms: MINUTE_MS, nodes: vec![1], keys: keys.collect(), rest: 1 };
            learning.record(store, window, &[]).unwrap();
            store.add(Counted::Measured, MINUTE_MS, &measured_window(end, vec![1], true), &[]).unwrap();
        }
        while minute % 60 == 0 && store.tidy(&config::History::default(), end).unwrap() {}
    }
    let db = rusqlite::Connection::open(folder.join("history.db")).unwrap();
    let pragma = |name| db.pragma_query_value(None, name, |row| row.get::<_, u32>(0)).map(u64::from).unwrap();
    (pragma("page_count") - pragma("freelist_count")) * pragma("page_size")
}

/// The most memory that this process has had since the last call, bytes.
fn peak_memory() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let kib =
        status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB")?.trim().parse::<u64>().ok());
    // `make bench` runs other benchmarks in the same process. If the peak can't be reset, it is only too high.
    let _ = fs::write("/proc/self/clear_refs", "5");
    kib.unwrap() << 10
}

#[test]
#[ignore = "a benchmark"]
fn a_day_with_a_hundred_thousand_keys() {
    peak_memory();
    let folders = [0; 2].map(|_| tempfile::tempdir().unwrap());
    let [without, with] = folders.each_ref().map(|folder| History::open(folder.path(), None).unwrap());
    let mut store = with.store();
    let size = record_day(folders[1].path(), &mut store, Some(&Learning::default()));
    let (memory, size_without) = (peak_memory(), record_day(folders[0].path(), &mut without.store(), None));
    println!("a day of 100,800 keys: {memory} bytes of memory; {size} bytes of disk, {size_without} without patterns");
    // On a busy machine, the fastest run says most.
    let [by_pattern, by_key, by_few_keys] =
        [(Counted::Patterns, 30), (Counted::Keys, 1024), (Counted::Keys, 30)].map(|(counted, rows)| {
            let wanted = Wanted::all(counted, i64::MAX);
            let time = |_| {
                let began = Instant::now();
                assert_eq!(store.answer(&wanted, Rows::Hottest(rows), &mut ()).unwrap().table.ends.len(), 1440);
                began.elapsed()
            };
            (0..5).map(time).min().unwrap()
        });
    println!("by=pattern: {by_pattern:?}; by=key: {by_key:?}, with 30 rows: {by_few_keys:?}");
    let (_, before) = sums(&mut store, Counted::Patterns, 30, 0);
    downsample(&mut store, 1440);
    println!("{before:#?}");
    assert_eq!(sums(&mut store, Counted::Patterns, 30, 0), (10 * MINUTE_MS, before));
    assert!(
        memory < config::Config::default().fanout.memory_budget && size <= 2 * size_without && by_pattern <= 2 * by_key
    );
}
