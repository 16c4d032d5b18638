//! Hot keys over time, from the history.

use std::{cmp::Reverse, sync::Arc};

use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{
    coverage::{Coverage, Made, who_answers},
    matrix::{NotReserved, encode, read},
};
use crate::{
    counts::{add_to, sum},
    elastickv,
    history::{Counted, History, is_key},
    matrix::{HotKeysQuery, MAX_ROWS, MatrixQuery, RowMeta, RowName, Table, Unit},
    nodes::{Answers, Context},
    questions::{HotKeys, UserKey},
};

/// The matrix of the user keys, as JSON. `None` if nothing is recorded there. `with_others`: it also has the rows for all other
/// keys.
pub(crate) async fn recorded_keys(
    context: &Context,
    history: &Arc<History>,
    query: MatrixQuery,
    with_others: bool,
) -> Result<Option<Vec<Bytes>>, NotReserved> {
    let times = (query.from_unix_ms, query.to_unix_ms);
    // Those rows are for another daemon, which knows itself who answers.
    let block =
        if with_others { Answers::<()>::nobody().into_block() } else { who_answers(context, query.to_unix_ms).await };
    let snapshot = Arc::clone(&context.snapshot);
    let (mut answer, memory) = read(context, history, Counted::Keys, times, (MAX_ROWS, 8)).await?;
    let json = context.compute(move || {
        answer.table = answer.table.with_rows(|meta| with_others || is_key(meta));
        // Times without writes are known, too.
        let is_recorded = !answer.table.ends.is_empty();
        let coverage = Coverage::new(&answer, Made::Keys, &snapshot, &block, query.to_unix_ms);
        is_recorded.then(|| encode(&answer, &query, &block, &coverage))
    });
    Ok(json.await.map(|json| memory.hold(vec![json.into()])))
}

/// What is known about hot keys from the history.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct AboutKeys {
    /// The nodes that have counted them.
    pub(crate) coverage: Coverage,
    /// What `requests` count.
    pub(crate) unit: Option<Unit>,
    /// Up to this time, an earlier version has recorded stored writes. They are left out if the time also has requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) stored_writes_until_unix_ms: Option<i64>,
}

/// The hot keys of a row in a time range, from the history. `None` if nothing is recorded there.
pub(crate) async fn recorded_hot_keys(
    context: &Context,
    history: &Arc<History>,
    query: HotKeysQuery,
) -> Result<Option<(HotKeys, AboutKeys)>, NotReserved> {
    let times = query.times.unwrap_or_default();
    let (answer, _memory) = read(context, history, Counted::Keys, times, (MAX_ROWS, 8)).await?;
    let range = if query.row.counts_its_range() {
        let row = query.row.to_string();
        history.run(move |store| store.newest_range(&row)).await?
    } else {
        None
    };
    let snapshot = Arc::clone(&context.snapshot);
    let found = context.compute(move || {
        let stored_writes_until_unix_ms = answer.stored_writes_until;
        let earlier = stored_writes_until_unix_ms.and_then(|_| hot_keys_of_row(&query, &answer.table, range.as_ref()));
        let coverage = Coverage::new(&answer, Made::Keys, &snapshot, &Answers::<()>::nobody().into_block(), times.1);
        let answer = answer.only_requests();
        let (keys, unit) = match hot_keys_of_row(&query, &answer.table, range.as_ref()) {
            Some(keys) => (keys, Unit::of_keys(&answer.measured).of_row(query.row.label.as_deref())),
            None => (earlier?, Unit::StoredWrites),
        };
        Some((keys, AboutKeys { coverage, unit: Some(unit), stored_writes_until_unix_ms }))
    });
    Ok(found.await)
}

/// `range` is that of the row, if only the keys in it are wanted.
fn hot_keys_of_row(query: &HotKeysQuery, table: &Table, range: Option<&RowMeta>) -> Option<HotKeys> {
    let RowName { route_id, label, .. } = &query.row;
    let of_row = |meta: &RowMeta| {
        let has_label = label.is_none() || meta.label.as_deref().map(elastickv::protocol) == label.as_deref();
        has_label && meta.route_ids.as_ref().is_some_and(|ids| ids.contains(route_id))
    };
    let (mut users, mut total) = (Vec::new(), 0);
    for (row, meta) in table.rows.iter().enumerate().filter(|(_, meta)| of_row(meta)) {
        let requests = sum(table.counts(row).iter().copied());
        if !is_key(meta) {
            add_to(&mut total, requests);
        } else if range.is_none_or(|range| range.contains(meta.start_bytes())) {
            add_to(&mut total, requests);
            users.push(UserKey::recorded(meta, requests));
        }
    }
    let newest = *table.ends.last().filter(|_| total > 0)?;
    users.sort_by_key(|user| Reverse(user.requests));
    let snapshot_at = Timestamp::from_millisecond(newest).unwrap_or_default();
    Some(HotKeys { snapshot_at, ..HotKeys::new(query, users, total, Answers::<()>::nobody().into_block()) })
}

#[cfg(test)]
mod tests {
    use async_std::task;

    use super::*;
    use crate::{
        config::Config,
        http::Trust,
        nodes::{Caller, Nodes},
    };

    #[test]
    fn a_picture_of_keys_uses_the_memory_budget_until_it_was_sent() {
        let folder = tempfile::tempdir().unwrap();
        let history = Arc::new(History::open(folder.path(), None).unwrap());
        let key = RowMeta { bucket_id: "key:YQ==".to_owned(), start: Some(b"a".to_vec()), ..RowMeta::default() };
        let column = Table::column(60_000, vec![1], [(key, 7)]);
        history.store().add(Counted::Keys, 60_000, &column, &[]).unwrap();
        let nodes = Arc::new(Nodes::default());
        let snapshot = Arc::new(nodes.snapshot(1, Arc::new(Config::default()), Trust::default(), None));
        let context = Context::for_single_nodes(&snapshot, Caller::default());
        let query = MatrixQuery { by_key: true, ..MatrixQuery::default() };
        let Ok(Some(answer)) = task::block_on(recorded_keys(&context, &history, query, false)) else {
            panic!("no answer")
        };
        let length: usize = answer.iter().map(Bytes::len).sum();
        assert_eq!(snapshot.limits.usage().memory, length as u64);
        drop(answer);
        assert_eq!(snapshot.limits.usage().memory, 0);
    }
}
