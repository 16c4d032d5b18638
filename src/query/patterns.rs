//! Key patterns over time, from the history.

use std::sync::Arc;

use bytes::Bytes;

use super::{
    coverage::{Coverage, Made, who_answers},
    matrix::{NotReserved, encode, reserve},
};
use crate::{
    history::{Answer, BYTES_PER_CELL, Counted, History, Rows, Wanted},
    matrix::MatrixQuery,
    nodes::{Context, Memory},
};

/// The matrix of the key patterns, as JSON. `None` if nothing is recorded there.
pub(crate) async fn recorded_patterns(
    context: &Context,
    history: &Arc<History>,
    query: MatrixQuery,
) -> Result<Option<Vec<Bytes>>, NotReserved> {
    let MatrixQuery { from_unix_ms, to_unix_ms, rows, .. } = query;
    let (block, snapshot) = (who_answers(context, to_unix_ms).await, Arc::clone(&context.snapshot));
    let (answer, memory) = read_patterns(context, history, (from_unix_ms, to_unix_ms), rows).await?;
    let json = context.compute(move || {
        let coverage = Coverage::new(&answer, Made::Keys, &snapshot, &block, to_unix_ms);
        (!answer.table.ends.is_empty()).then(|| encode(&answer, &query, &block, &coverage))
    });
    Ok(json.await.map(|json| memory.hold(vec![json.into()])))
}

/// The patterns of a time in at most so many rows, and the memory for them.
pub(crate) async fn read_patterns(
    context: &Context,
    history: &Arc<History>,
    (from_unix_ms, to_unix_ms): (Option<i64>, Option<i64>),
    rows: usize,
) -> Result<(Answer, Memory), NotReserved> {
    let wanted =
        Wanted { from_unix_ms, to_unix_ms, ..Wanted::all(Counted::Patterns, context.snapshot.clock().now_ms()) };
    // The answer can have rows that the file has not, such as the rest. So all wanted rows are reserved.
    let (mut memory, rows) = reserve(context, history, wanted, (0, rows), rows, 8).await?;
    let _core = context.snapshot.limits.core().await;
    let answer = history.run(move |store| store.answer(&wanted, Rows::Hottest(rows), &mut ())).await?;
    memory.shrink(answer.table.values.len() as u64 * BYTES_PER_CELL);
    Ok((answer, memory))
}
