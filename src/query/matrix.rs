//! Matrices with a history: nodes are asked only for the windows that are not recorded yet.

use std::{mem, ops::RangeInclusive, sync::Arc};

use bytes::Bytes;
use jiff::Timestamp;
use serde_json::json;

use super::coverage::{Coverage, Made};
use crate::{
    config::Step,
    history::{self, BYTES_PER_CELL, Counted, History, HistoryError, Live, MAX_STEP_MS, Recorded, Rows, TIMES, Wanted},
    matrix::{Extras, Frame, MAX_ROWS, MatrixQuery},
    merge::{self, Merge, MergeInput},
    nodes::{Answers, Context, Deadline, Failure, FanoutBlock, Memory, Node},
    questions::{
        NoMatrix,
        matrix::{add_all_findings, options},
        node_matrix::{
            EachMatrix, NodeMatrix, correct_times, expected_step_ms, leave_out_recorded, start_of_new, take_inputs,
        },
    },
    times::DAY_MS,
};

/// Why there is no answer.
pub(crate) enum NoRecorded {
    /// Neither the history nor the nodes have an answer.
    NoMatrix(NoMatrix),
    /// The history can't be read.
    History(HistoryError),
}

/// The windows that the nodes have, but the history does not.
struct NewWindows<'a> {
    context: &'a Context,
    query: MatrixQuery,
    answers: Answers<NodeMatrix>,
    inputs: Vec<NodeMatrix>,
    older: OlderWindows,
}

/// What nodes still have from before the history. A small history has less than a day, and nodes keep a day.
#[derive(Default)]
struct OlderWindows {
    inputs: Vec<NodeMatrix>,
    nodes: Vec<Arc<Node>>,
    /// The end of the last column that is not in the history, Unix milliseconds.
    last: i64,
}

/// Which nodes are asked besides the history.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Asked {
    /// All, if the answer has the newest windows. So it tells which ones are down.
    All,
    /// Only those that may have windows which are not recorded yet.
    WithNew,
}

/// Nodes keep windows for so long by default, milliseconds.
const NODES_KEEP_MS: i64 = DAY_MS;

/// The answer to `query` as JSON.
pub(crate) async fn recorded_matrix(
    context: &Context,
    history: &Arc<History>,
    query: MatrixQuery,
) -> Result<(Vec<Bytes>, FanoutBlock), NoRecorded> {
    let (answer, block, memory) = recorded_answer(context, history, query, Asked::All).await?;
    let snapshot = Arc::clone(&context.snapshot);
    let encoded = context.compute(move || {
        let coverage = Coverage::new(&answer, Made::WithNodes, &snapshot, &block, query.to_unix_ms);
        (encode(&answer, &query, &block, &coverage), block)
    });
    let (json, block) = encoded.await;
    Ok((memory.hold(vec![json.into()]), block))
}

/// The answer to `query` from the history and from the nodes. `context` has the nodes that may know more than the
/// history. Also returns the memory that is reserved for the answer and its JSON.
pub(super) async fn recorded_answer(
    context: &Context,
    history: &Arc<History>,
    query: MatrixQuery,
    asked: Asked,
) -> Result<(history::Answer, FanoutBlock, Memory), NoRecorded> {
    let counted = query.series.into();
    let known = history.run(move |store| Ok((store.recorded(counted)?, store.complete_since(counted)?)));
    let (recorded, first) = known.await.map_err(NoRecorded::History)?;
    let step = context.snapshot.config.merge.step;
    // Whoever exports all rows of a day should not wait for a node that is gone for good. What is missing in the history then, the
    // nodes have usually forgotten, too.
    let is_past = query.rows > MAX_ROWS
        && query.to_unix_ms.is_some_and(|to| first.is_some_and(|first| first < to) && to <= forgotten(context));
    let mut answers = match nodes_to_ask(context, &recorded, query.to_unix_ms, asked).filter(|_| !is_past) {
        Some(context) => context.ask(EachMatrix::new(&query, step, &context.snapshot).after(recorded.clone())).await,
        None => Answers::nobody(),
    };
    if answers.refused.is_some() {
        return Err(NoRecorded::NoMatrix(answers.into()));
    }
    correct_times(context, &mut answers);
    leave_out_recorded(&mut answers, &recorded, |_| None);
    let older = older_windows(context, history, query).await.map_err(NoRecorded::History)?;
    let now_ms = context.snapshot.clock().now_ms();
    let wanted =
        Wanted { from_unix_ms: query.from_unix_ms, to_unix_ms: query.to_unix_ms, ..Wanted::all(counted, now_ms) };
    let live = answers.nodes.iter().filter_map(|node| node.answer.as_ref()).chain(&older.inputs);
    let live = live.map(|input| (input.matrix().column_unix_ms.len(), input.matrix().rows.len()));
    let live = live.fold((0, 0), |most, size| (size.0.max(most.0), size.1.max(most.1)));
    let (memory, rows) = match reserve(context, history, wanted, live, query.rows, 8).await {
        Ok(reserved) => reserved,
        Err(NotReserved::History(error)) => return Err(NoRecorded::History(error)),
        Err(NotReserved::Overload(failure)) => {
            let block = answers.into_block().without_answers(&failure);
            return Err(NoRecorded::NoMatrix(NoMatrix { refused: None, block, failure: None }));
        }
    };
    let _core = context.snapshot.limits.core().await;
    let context = context.clone();
    let answered = history.run(move |store| {
        let mut live = NewWindows::new(&context, query, answers, older);
        let answer = store.answer(&wanted, Rows::Hottest(rows), &mut live)?;
        let answers = live.answers;
        if answer.table.ends.is_empty() && !answers.nodes.is_empty() && answers.answered().is_empty() {
            return Ok(Err(answers.into()));
        }
        Ok(Ok((answer, answers.into_block())))
    });
    let (answer, block) = answered.await.map_err(NoRecorded::History)?.map_err(NoRecorded::NoMatrix)?;
    Ok((answer, block, memory))
}

/// Why no memory was reserved.
pub(crate) enum NotReserved {
    /// The history can't be read.
    History(HistoryError),
    /// Other requests need too much.
    Overload(Failure),
}

impl From<HistoryError> for NotReserved {
    fn from(error: HistoryError) -> Self {
        Self::History(error)
    }
}

/// Reserves memory for an answer from the history, at most so many `sixteenths` of the budget. `live` is how many columns and
/// rows the nodes add. Also returns how many rows fit, at most `limit`: the answer must have only the hottest ones.
///
/// A request may hold half of the budget at most, all its reservations together. Others can hold the other half while they wait.
pub(crate) async fn reserve(
    context: &Context,
    history: &Arc<History>,
    wanted: Wanted,
    live: (usize, usize),
    limit: usize,
    sixteenths: u64,
) -> Result<(Memory, usize), NotReserved> {
    let (columns, rows) = history.run(move |store| store.size(&wanted, limit)).await?;
    let bytes_per_row = (columns + live.0 as u64).max(1) * BYTES_PER_CELL;
    let fit = context.snapshot.limits.budget() / 16 * sixteenths / bytes_per_row;
    let rows = rows.max(live.1.min(limit)).min(usize::try_from(fit).unwrap_or(usize::MAX)).max(1);
    let mut memory = context.permit.memory();
    // A node that hangs may have used up the request's deadline.
    let deadline = Deadline::within(context.snapshot.timeout());
    memory.need(rows as u64 * bytes_per_row, deadline).await.map_err(NotReserved::Overload)?;
    Ok((memory, rows))
}

/// Reads only the history, from one time to another: the hottest rows, at most `limit`, and as many as fit into so many
/// `sixteenths` of the budget.
pub(crate) async fn read(
    context: &Context,
    history: &Arc<History>,
    counted: Counted,
    (from_unix_ms, to_unix_ms): (Option<i64>, Option<i64>),
    limits: (usize, u64),
) -> Result<(history::Answer, Memory), NotReserved> {
    let wanted = Wanted { from_unix_ms, to_unix_ms, ..Wanted::all(counted, context.snapshot.clock().now_ms()) };
    read_wanted(context, history, wanted, limits).await
}

/// The same, also for columns of a least width.
pub(super) async fn read_wanted(
    context: &Context,
    history: &Arc<History>,
    wanted: Wanted,
    (limit, sixteenths): (usize, u64),
) -> Result<(history::Answer, Memory), NotReserved> {
    let (mut memory, rows) = reserve(context, history, wanted, (0, 0), limit, sixteenths).await?;
    let _core = context.snapshot.limits.core().await;
    let answer = history.run(move |store| store.answer(&wanted, Rows::Hottest(rows), &mut ())).await?;
    memory.shrink(answer.table.values.len() as u64 * BYTES_PER_CELL);
    Ok((answer, memory))
}

/// Asks for the windows from before the history, if nodes can still have some.
async fn older_windows(
    context: &Context,
    history: &Arc<History>,
    query: MatrixQuery,
) -> Result<OlderWindows, HistoryError> {
    let counted = query.series.into();
    let first = history.run(move |store| {
        let first = store.complete_since(counted)?;
        // Nodes have nothing older, so they need not be asked again.
        Ok(first.filter(|first| !store.is_first(counted, *first)))
    });
    let Some(last) = first.await? else { return Ok(OlderWindows::default()) };
    let forgotten = forgotten(context);
    let from = query.from_unix_ms.unwrap_or(forgotten).max(forgotten);
    let to = query.to_unix_ms.unwrap_or(i64::MAX).min(last.saturating_add(1));
    if to <= from {
        return Ok(OlderWindows::default());
    }
    let query = MatrixQuery { from_unix_ms: Some(from), to_unix_ms: Some(to), rows: usize::MAX, ..query };
    let question = EachMatrix::new(&query, context.snapshot.config.merge.step, &context.snapshot);
    // A node that hangs may have used up the request's deadline.
    let context = &context.with_new_deadline();
    let mut answers = context.ask(question).await;
    let older = OlderWindows { inputs: take_inputs(context, &mut answers), nodes: answers.answered(), last };
    if from == forgotten && !older.inputs.is_empty() && older.ends().next().is_none() {
        let set = history.run(move |store| {
            store.set_first(counted, last);
            Ok(())
        });
        set.await?;
    }
    Ok(older)
}

/// Nodes have no windows from before this time, Unix milliseconds.
fn forgotten(context: &Context) -> i64 {
    context.snapshot.clock().now_ms().saturating_sub(NODES_KEEP_MS)
}

/// For asking the nodes that may have windows before `to_unix_ms` that are not recorded. `None` if there are none.
fn nodes_to_ask(context: &Context, recorded: &Recorded, to_unix_ms: Option<i64>, asked: Asked) -> Option<Context> {
    let snapshot = &context.snapshot;
    let cluster = snapshot.clock();
    let step_ms = expected_step_ms(snapshot.config.merge.step, snapshot);
    let latest = match (to_unix_ms, step_ms) {
        // A window can end a little after its column.
        (Some(to), step_ms) => to.saturating_add(step_ms.unwrap_or(60_000) / 2),
        // The next window is not over before this.
        (None, Some(step_ms)) if asked == Asked::WithNew => cluster.now_ms().saturating_sub(step_ms),
        (None, _) => return Some(context.clone()),
    };
    let is_due = |node: &&Arc<Node>| {
        let latest = latest.saturating_add(node.ahead_ms(cluster));
        recorded.until(node).is_none_or(|until| start_of_new(node, until) <= latest)
    };
    let nodes = snapshot.each_once();
    let due: Vec<_> = nodes.iter().filter(is_due).map(|node| node.name.clone()).collect();
    match due.len() {
        0 => None,
        all if all == nodes.len() => Some(context.clone()),
        _ => Some(Context { snapshot: snapshot.select(&due).ok()?, ..context.clone() }),
    }
}

/// What an answer says about the history: its last fields, as JSON.
pub(crate) fn about_history(answer: &history::Answer, coverage: &Coverage) -> String {
    let history = json!({
        "from_unix_ms": answer.oldest,
        "columns": answer.from_file,
        "events": answer.events,
        "leaders": answer.leaders,
    });
    format!(",\"history\":{history},\"coverage\":{}", json!(coverage))
}

/// The answer as JSON.
pub(crate) fn encode(
    answer: &history::Answer,
    query: &MatrixQuery,
    block: &FanoutBlock,
    coverage: &Coverage,
) -> Vec<u8> {
    let earlier = answer.stored_writes_until.map(|until| format!(",\"stored_writes_until_unix_ms\":{until}"));
    let measured = query.by_key.then(|| format!(",\"column_measured\":{}", json!(answer.measured)));
    let extras = Extras {
        generated_at: &Timestamp::now().to_string(),
        identity: query.identity,
        fanout: &serde_json::to_vec(block).unwrap_or_default(),
        more: &(about_history(answer, coverage)
            + if query.by_key { ",\"approximate\":true" } else { "" }
            + if query.by_key && earlier.is_none() { ",\"unit\":\"requests\"" } else { "" }
            + &measured.unwrap_or_default()
            + &earlier.unwrap_or_default()),
    };
    let (table, step_ms, rows_dropped) = (&answer.table, answer.step_ms, answer.rows_dropped);
    let (column_unix_ms, column_nodes) = (&table.ends, table.column_nodes());
    let frame = Frame { series: query.series, column_unix_ms, column_nodes, step_ms, rows_dropped, extras };
    table.encode(0..table.ends.len(), query.rows, frame)
}

impl<'a> NewWindows<'a> {
    fn new(context: &'a Context, query: MatrixQuery, mut answers: Answers<NodeMatrix>, older: OlderWindows) -> Self {
        let inputs = take_inputs(context, &mut answers);
        Self { context, query, answers, inputs, older }
    }

    /// The end of the last window of each node that must not be added.
    fn recorded(&self, recorded: &Recorded) -> Vec<Option<i64>> {
        self.answers.answered().iter().map(|node| recorded.until(node)).collect()
    }
}

impl Live for NewWindows<'_> {
    type Input = NodeMatrix;

    fn step_ms(&self) -> Option<i64> {
        let known = expected_step_ms(self.context.snapshot.config.merge.step, &self.context.snapshot);
        // The first answers say how wide the nodes' windows are.
        let own_step = |input: &NodeMatrix| merge::own_step(input.new_windows(None));
        let step_ms = known.or_else(|| self.inputs.iter().find_map(own_step)).filter(|&step_ms| step_ms <= MAX_STEP_MS);
        step_ms.or(Some(60_000).filter(|_| !self.inputs.is_empty()))
    }

    fn times(&self, recorded: &Recorded) -> Option<(i64, i64)> {
        let recorded = self.recorded(recorded);
        let new = self.inputs.iter().zip(&recorded).flat_map(|(input, recorded)| input.new_windows(*recorded));
        new.chain(self.older.ends()).filter(|end| TIMES.contains(end)).fold(None, |times, &end| {
            let (oldest, newest) = times.unwrap_or((end, end));
            Some((oldest.min(end), newest.max(end)))
        })
    }

    fn merge(
        &mut self,
        mut recorded: Recorded,
        step_ms: i64,
        columns: RangeInclusive<i64>,
    ) -> Vec<(Merge<NodeMatrix>, Vec<u32>)> {
        let query = MatrixQuery {
            from_unix_ms: Some(*columns.start()),
            to_unix_ms: Some(columns.end().saturating_add(1)),
            rows: usize::MAX,
            ..self.query
        };
        let known = self.inputs.iter().zip(self.recorded(&recorded));
        let known: Vec<_> = known.map(|(input, recorded)| input.recorded_in_cluster(recorded)).collect();
        let new = (mem::take(&mut self.inputs), self.answers.answered());
        let OlderWindows { inputs, nodes, last } = mem::take(&mut self.older);
        let before = MatrixQuery { to_unix_ms: Some(last.min(*columns.end()).saturating_add(1)), ..query };
        let mut merge = |query: MatrixQuery, known: &[Option<i64>], (inputs, nodes): (Vec<_>, Vec<Arc<Node>>)| {
            let merge =
                Merge::after(known, query.series, inputs, &options(self.context, &query, Step::Millis(step_ms)));
            (merge, nodes.iter().map(|node| recorded.number(node)).collect())
        };
        let new = merge(query, &known, new);
        add_all_findings(self.context, &mut self.answers, &new.0);
        let older = (!inputs.is_empty()).then(|| merge(before, &vec![None; inputs.len()], (inputs, nodes)));
        older.into_iter().chain([new]).collect()
    }
}

impl OlderWindows {
    fn ends(&self) -> impl Iterator<Item = &i64> {
        let ends = self.inputs.iter().flat_map(|input| input.new_windows(None));
        ends.filter(|&&end| end <= self.last)
    }
}
