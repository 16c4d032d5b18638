//! Takes any bytes as the history of another daemon, into a history in memory.

#![allow(clippy::unwrap_used, reason = "an error of the own history is a fault that the fuzzer must see")]

use std::{
    collections::HashSet,
    env, fs, process,
    sync::{Arc, LazyLock},
    time::Duration,
};

use base64::{Engine, prelude::BASE64_STANDARD};
use pco::{ChunkConfig, data_types::Number, standalone::simple_compress};
use rusqlite::Connection;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

use super::{
    Answer, Copied, Counted, Group, History, HistoryError, Inventory, Members, NoteSet, Notes, Rows, Store, Wanted,
    ranges::Ranges, retention::Retention,
};
use crate::{
    config::{Config, PeerEntry},
    matrix::{RowMeta, Table},
    nodes::{Clock, Identity, Node, Peer},
};

const STEP_MS: i64 = 60_000;
/// The end of the own column. The seeds are from the same hour.
const OWN_MS: i64 = 1_795_392_060_000;
const NOW_MS: i64 = OWN_MS + 120 * STEP_MS;

/// Only for the rest of a [`Store`]: each input gets a database of its own.
static HISTORY: LazyLock<History> = LazyLock::new(|| {
    let folder = env::temp_dir().join(format!("keyviz-fanout-fuzz-{}", process::id()));
    let history = History::open(&folder, None).unwrap();
    fs::remove_dir_all(folder).unwrap();
    history
});

/// The lines are the inventory, the notes, and the copy of each group that differs. Whatever they say, the own history must stay
/// readable, and keep its column. `show` gets each group afterwards, and the width of its columns.
pub(crate) fn replicate(bytes: &[u8], show: fn(&Table, i64)) -> bool {
    let mut lines = bytes.split(|byte| *byte == b'\n');
    let Some(theirs) = lines.next().and_then(|line| serde_json::from_slice::<Inventory>(line).ok()) else {
        return false;
    };
    let (mut store, mut columns) = (HISTORY.store(), 0);
    let members = begin(&mut store);
    if let Some(notes) = lines.next().and_then(|line| serde_json::from_slice::<Notes>(line).ok()) {
        let merge = if notes.is_set { NoteSet::merge } else { NoteSet::merge_earlier };
        let (notes, oldest) = (NoteSet::from(notes), store.copied_from_ms());
        store.edit_notes(|own| merge(own, &notes, oldest)).unwrap();
    }
    store.copy_facts(&theirs).unwrap();
    for ((group, _), line) in store.inventory().unwrap().differences(&theirs, &HashSet::new()).into_iter().zip(lines) {
        match copy_in(line).map(|copied| store.take_over(group, copied, &members)) {
            None | Some(Err(HistoryError::Copied(_))) => {}
            Some(taken) => columns += taken.unwrap().columns,
        }
        let Answer { table, step_ms, .. } = read(&mut store, group);
        show(&table, step_ms.unwrap_or(STEP_MS));
    }
    while store.tidy(&Config::default().history, NOW_MS).unwrap() {}
    store.inventory_for_earlier().unwrap();
    assert!(read(&mut store, Group::of(Counted::Writes, OWN_MS, STEP_MS)).table.ends.contains(&OWN_MS));
    columns > 0
}

/// Makes a new history with one column of one node.
fn begin(store: &mut Store) -> Members {
    (store.db, store.ranges, store.retention) =
        (Connection::open_in_memory().unwrap(), Ranges::default(), Retention::default());
    store.db.execute_batch(include_str!("schema.sql")).unwrap();
    let node = Arc::new(Node::from(Peer::from("node.invalid:8080".parse::<PeerEntry>().unwrap())));
    node.state.update(|known| known.identity = Identity::Known("n1".to_owned()));
    let table = Table::column(OWN_MS, vec![1], [(RowMeta { bucket_id: "route:1".into(), ..RowMeta::default() }, 7)]);
    store.add(Counted::Writes, STEP_MS, &table, &[(1, Arc::clone(&node), NOW_MS)]).unwrap();
    store.apply_keep(Config::default().history.keep, 1, NOW_MS).unwrap();
    Members { nodes: vec![node], clock: Clock::read(NOW_MS, Duration::ZERO), tell_metrics: true }
}

/// Few changes of compressed numbers leave them readable. So they may also be plain lists, which are compressed here.
fn copy_in(line: &[u8]) -> Option<Copied> {
    fn compress<T: Number + DeserializeOwned>(field: &mut Value) {
        if let Ok(numbers) = Vec::<T>::deserialize(&*field) {
            let quick = ChunkConfig::default().with_compression_level(0);
            *field = BASE64_STANDARD.encode(simple_compress(&numbers, &quick).unwrap()).into();
        }
    }
    let mut copy: Value = serde_json::from_slice(line).ok()?;
    compress::<u32>(copy.get_mut("ranges")?);
    compress::<u32>(copy.get_mut("marks")?);
    compress::<u64>(copy.get_mut("counts")?);
    serde_json::from_value(copy).ok()
}

/// Reads a group as clients and other daemons do.
fn read(store: &mut Store, group: Group) -> Answer {
    store.copy(group).unwrap();
    let (from_unix_ms, to_unix_ms) = (Some(group.from_ms + 1), Some(group.end_ms() + 1));
    let wanted = Wanted { from_unix_ms, to_unix_ms, ..Wanted::all(group.counted, NOW_MS) };
    store.answer(&wanted, Rows::Hottest(1), &mut ()).unwrap();
    store.answer(&wanted, Rows::All, &mut ()).unwrap()
}
