//! Stores in the history what the nodes report.
//!
//! Each node is asked for the windows after the last recorded one. Usually, this is one window. A node that was away, or
//! that is new, may have a whole day of them. These are stored piece by piece, so that no answer is too large.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex, PoisonError},
};

use async_std::task;
use futures_util::future::join_all;

use crate::{
    config::Step,
    history::{Counted, Event, History, HistoryError, Leader, MAX_STEP_MS, NodeEventKind, Recorded},
    matrix::{MatrixQuery, NodeQuery, Series, Table},
    merge::{self, Merge, MergeInput, first_new, own_step},
    nodes::{Answers, Clock, Context, Deadline, Failure, Node, Reason},
    questions::{
        cluster::raft_groups,
        matrix::{add_all_findings, options},
        node_matrix::{
            ALIGNING_WINDOWS, EachMatrix, NodeMatrix, WindowEnds, Windows, correct_times, expected_step_ms, in_cluster,
            leave_out_recorded, start_of_new, take_inputs,
        },
    },
};

/// How many windows of a node are fetched at once.
pub(super) const WINDOWS_AT_ONCE: i64 = 60;

/// So many windows a node keeps, by default.
const KEPT_WINDOWS: i64 = 1440;

/// The ends of windows that nodes have told. Nodes count all series in the same windows, so each node is asked once, and not
/// once for each series.
#[derive(Default)]
pub(super) struct KnownWindows(Mutex<HashMap<Asked, Vec<i64>>>);

/// The name of a node, and where the windows begin that it was asked for.
type Asked = (String, Option<i64>);

impl KnownWindows {
    fn get(&self, node: &Node, from_unix_ms: Option<i64>) -> Option<Vec<i64>> {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.get(&(node.name.clone(), from_unix_ms)).cloned()
    }

    /// The answer also tells what time it is on the node.
    fn add(&self, node: &Node, from_unix_ms: Option<i64>, WindowEnds { ends, clock }: WindowEnds) -> Vec<i64> {
        if let Some(clock) = clock {
            node.state.update(|known| known.set_clock(clock));
        }
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.insert((node.name.clone(), from_unix_ms), ends.clone());
        ends
    }
}

/// Finds the nodes that may have something to record in columns of `step_ms`. For each, the result is the end of its first new
/// window, or earlier. By the cluster's clock, Unix milliseconds.
pub(super) async fn due(
    context: &Context,
    history: &Arc<History>,
    series: Series,
    step_ms: i64,
    windows: &KnownWindows,
) -> Result<Vec<i64>, NotRecorded> {
    // Only the ids tell which nodes are recorded already.
    context.ask_for_ids().await;
    let recorded = history.run(move |store| store.recorded(series.into())).await?;
    let snapshot = &context.snapshot;
    let peers = snapshot.others().into_iter().filter(|peer| !peer.state.get().breaker.is_open());
    let nodes = snapshot.local.iter().cloned().chain(peers).filter(|node| !recorded.may_have(node));
    let cluster = snapshot.clock();
    let found =
        join_all(nodes.map(|node| find_new(context, node, (&recorded, windows), series, step_ms, cluster))).await;
    if found.iter().all(Result::is_err) {
        return Err(found.into_iter().find_map(Result::err).map_or_else(NotRecorded::nobody, NotRecorded::from));
    }
    let (due, forgotten): (Vec<_>, Vec<_>) = found.into_iter().flatten().flatten().unzip();
    let forgotten: Vec<_> = forgotten.into_iter().flatten().collect();
    if !forgotten.is_empty() {
        history.run(move |store| store.add(series.into(), step_ms, &Table::default(), &forgotten)).await?;
    }
    Ok(due)
}

/// Finds out whether a node may have new windows. A node that is further behind than can be fetched at once is asked what it
/// has: it may have nothing for a long time, and then new windows.
///
/// Also returns whether nothing that the node has now is recorded, as it is stored in the history.
async fn find_new(
    context: &Context,
    node: Arc<Node>,
    (recorded, windows): (&Recorded, &KnownWindows),
    series: Series,
    step_ms: i64,
    cluster: Clock,
) -> Result<Option<(i64, Option<(u32, Arc<Node>, i64)>)>, Failure> {
    let until = recorded.until(&node);
    let from_unix_ms = until.map(|until| start_of_new(&node, until));
    let due = |own_ms: i64| own_ms.saturating_sub(node.ahead_ms(cluster));
    if let Some(from_ms) = from_unix_ms.filter(|_| from_unix_ms > until)
        && due(from_ms).abs_diff(cluster.now_ms()) < (WINDOWS_AT_ONCE * step_ms).unsigned_abs()
    {
        return Ok(Some((due(from_ms), None)));
    }
    let ends = if let Some(ends) = windows.get(&node, from_unix_ms) {
        ends
    } else {
        let query = NodeQuery { series, from_unix_ms, ..NodeQuery::ONE_ROW };
        windows.add(&node, from_unix_ms, context.ask_one(&node, &Windows(query)).await?)
    };
    // After a restart with a clock that was set back, windows look old, but all are new.
    if let Some(until) = until
        && from_unix_ms < Some(until)
        && !ends.contains(&until)
    {
        let number = recorded.clone().number(&node);
        let first = ends.iter().min().map(|&from_ms| due(from_ms));
        return Ok(first.map(|first| (first, Some((number, node, 0)))));
    }
    if until.is_none() {
        // With those that answer, it is compared when they are all asked.
        let mut answering = context.snapshot.each_once();
        answering.retain(|other| !other.is_failing());
        if recorded.may_have_windows(&node, |end| ends.contains(&end), &answering) {
            return Ok(None);
        }
    }
    let first_new = first_new(&ends, until);
    let ends = in_cluster(&ends, &node, cluster, true).unwrap_or(ends);
    Ok(ends[first_new..].iter().min().map(|&from_ms| (from_ms, None)))
}

/// Why nothing was recorded.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotRecorded {
    #[error(transparent)]
    History(#[from] HistoryError),
    #[error("the nodes want a session; name the cluster's key in auth.signing_key_file")]
    Refused,
    #[error("no node answers; the last error: {0}")]
    NoAnswer(String),
}

/// Asks all nodes for the windows after the recorded ones, and stores them in columns of `step_ms`. Fetches some windows at
/// a time, beginning at about `from_ms`. Also notes which nodes restarted, and who leads the Raft groups. Returns where to
/// go on.
pub(super) async fn record(
    context: &Context,
    history: &Arc<History>,
    series: Series,
    (step_ms, from_ms): (i64, i64),
    windows: &KnownWindows,
) -> Result<Vec<i64>, NotRecorded> {
    let to_ms = from_ms.saturating_add(WINDOWS_AT_ONCE * step_ms);
    let recorded = history.run(move |store| store.recorded(series.into())).await?;
    let everything = MatrixQuery { series, rows: usize::MAX, ..MatrixQuery::default() };
    // The newest windows have no end: a clock can be a little ahead.
    let to_unix_ms = Some(to_ms).filter(|&to| to < context.snapshot.clock().now_ms());
    let query = MatrixQuery { to_unix_ms, ..everything };
    let question = EachMatrix::new(&query, Step::Millis(step_ms), &context.snapshot);
    let question = question.after(recorded.clone()).since(from_ms);
    let mut answers = context.ask(question).await;
    if answers.answered().is_empty() {
        return Err(NotRecorded::why(answers));
    }
    // A node that is just back may have older windows. They must be compared with those of the other nodes, so they are
    // recorded the next time.
    let compared = from_ms.saturating_sub(ALIGNING_WINDOWS * step_ms);
    correct_times(context, &mut answers);
    drop_replaced(context, &mut answers, &recorded).await;
    leave_out_recorded(&mut answers, &recorded, |node| windows.get(node, None));
    answers.nodes.retain(|answer| {
        let Some((input, node)) = answer.answer.as_ref().zip(answer.node.as_ref()) else { return true };
        input.new_windows(recorded.until(node)).iter().all(|&end| end >= compared)
    });
    let inputs = take_inputs(context, &mut answers);
    // What is stored can be as large as the answers. If there is no memory for it soon, it is recorded all the same:
    // otherwise, the nodes could forget it.
    let mut memory = context.permit.memory();
    let needed = inputs.iter().map(|input| input.matrix().memory()).sum();
    let _ = memory.need(needed, Deadline::within(context.snapshot.timeout())).await;
    let core = context.snapshot.limits.core().await;
    let merging = context.clone();
    let merged = move || New::merged(&merging, step_ms, &everything, (answers, inputs), recorded);
    let New { table, nodes, restarts, forgotten, newest } = task::spawn_blocking(merged).await;
    let stored = history.run(move |store| {
        store.add(series.into(), step_ms, &table, &nodes)?;
        store.add_facts(&restarts, &[])?;
        store.retire(&forgotten)?;
        store.unknown_terms(&table)
    });
    let unknown_terms = stored.await?;
    drop((core, memory));
    let more: Vec<_> = newest.into_iter().filter(|&newest| to_unix_ms.is_some() && newest >= to_ms).collect();
    // The terms of older windows may be over.
    if more.is_empty() && !unknown_terms.is_empty() {
        let leaders = leaders(context, &unknown_terms).await;
        history.run(move |store| store.add_facts(&[], &leaders)).await?;
    }
    Ok(more.into_iter().map(|newest| newest.saturating_add(1)).collect())
}

/// A node that lacks its last recorded window was restarted, or another node has its address. In that case, it was asked for the
/// wrong time, and its answer is dropped.
async fn drop_replaced(context: &Context, answers: &mut Answers<NodeMatrix>, recorded: &Recorded) {
    let lacking = answers.nodes.iter().filter_map(|answer| {
        let (ends, node) = (answer.answer.as_ref()?.own_ends(), answer.node.as_ref()?);
        (!ends.is_empty() && !ends.contains(&recorded.until(node)?)).then(|| Arc::clone(node))
    });
    let lacking: Vec<_> = lacking.collect();
    if !lacking.is_empty() {
        context.with_new_deadline().confirm_ids(&lacking).await;
        answers.nodes.retain(|answer| answer.node.as_ref().is_none_or(|node| node.id() == answer.report.node_id));
    }
}

/// Asks who leads these Raft groups now. Each has its current term.
async fn leaders(context: &Context, terms: &BTreeMap<u64, u64>) -> Vec<Leader> {
    let groups = raft_groups(context).await;
    let leaders = groups.iter().filter_map(|group| {
        let (raft_group_id, node) = (group["group_id"].as_u64()?, group["leader_id"].as_str()?.to_owned());
        Some(Leader { raft_group_id, term: *terms.get(&raft_group_id)?, node })
    });
    leaders.filter(|leader| !leader.node.is_empty()).collect()
}

impl From<Failure> for NotRecorded {
    fn from(failure: Failure) -> Self {
        if failure.reason == Reason::Auth { Self::Refused } else { Self::NoAnswer(failure.message) }
    }
}

impl NotRecorded {
    /// There is nobody to ask.
    fn nobody() -> Self {
        Self::NoAnswer("all known nodes have failed several times".to_owned())
    }

    fn why<A>(answers: Answers<A>) -> Self {
        let mut failed = answers.into_block().nodes.into_iter().filter(|node| !node.ok).peekable();
        if failed.peek().is_some_and(|node| node.reason == Some(Reason::Auth)) {
            return Self::Refused;
        }
        Self::NoAnswer(failed.next().and_then(|node| node.error).unwrap_or_else(|| "no node is known".to_owned()))
    }
}

/// What the nodes have told besides what is recorded.
struct New {
    table: Table,
    /// Up to where each node is recorded then, with its number in the history.
    nodes: Vec<(u32, Arc<Node>, i64)>,
    restarts: Vec<Event>,
    /// The ids of the nodes that lack their last recorded window, and when they began to count again.
    forgotten: Vec<(String, i64)>,
    /// The end of the newest window of each node that had new ones.
    newest: Vec<i64>,
}

impl New {
    fn merged(
        context: &Context,
        step_ms: i64,
        query: &MatrixQuery,
        (mut answers, inputs): (Answers<NodeMatrix>, Vec<NodeMatrix>),
        mut recorded: Recorded,
    ) -> Self {
        let nodes = answers.answered();
        let until: Vec<_> = nodes.iter().map(|node| recorded.until(node)).collect();
        let newest: Vec<_> = inputs.iter().zip(&until).map(|(input, until)| input.recorded_then(*until)).collect();
        let (mut restarts, mut forgotten, cluster) = (Vec::new(), Vec::new(), context.snapshot.clock());
        for ((input, node), until) in inputs.iter().zip(&nodes).zip(&until).filter(|_| query.series == Series::Writes) {
            let until = until.map(|until| until.saturating_sub(node.ahead_ms(cluster)));
            let (Some(id), Some(until), Some(&oldest)) = (node.id(), until, input.new_windows(None).iter().min())
            else {
                continue;
            };
            // It should have some windows from before.
            if until < oldest {
                let unix_ms = oldest.saturating_sub(step_ms);
                forgotten.push((id.clone(), unix_ms));
                // After a longer time, a node has forgotten old windows without a restart.
                let kept_ms = KEPT_WINDOWS.saturating_mul(node.state.get().own_step_ms.unwrap_or(step_ms));
                let is_restart = cluster.now_ms().saturating_sub(kept_ms) < until;
                restarts.extend(is_restart.then_some(Event { unix_ms, node: id, what: NodeEventKind::Restarted }));
            }
        }
        // These are few columns. If a node were left out, its windows would never be stored.
        let options = merge::Options { max_cells: u64::MAX, ..options(context, query, Step::Millis(step_ms)) };
        let fetched = inputs.iter().zip(&until).filter_map(|(input, until)| input.new_windows(*until).last().copied());
        let fetched = fetched.collect();
        let known: Vec<_> = inputs.iter().zip(&until).map(|(input, until)| input.recorded_in_cluster(*until)).collect();
        let merge = Merge::after(&known, query.series, inputs, &options);
        add_all_findings(context, &mut answers, &merge);
        let numbers: Vec<u32> = nodes.iter().map(|node| recorded.number(node)).collect();
        let table = merge.to_table(&numbers, |_| true);
        let newest = numbers.into_iter().zip(nodes).zip(newest);
        let newest: Vec<_> = newest.filter_map(|((number, node), newest)| Some((number, node, newest?))).collect();
        Self { table, nodes: newest, restarts, forgotten, newest: fetched }
    }
}

/// The width of the columns to store, milliseconds. If the nodes seem to have another one than before, all their windows
/// are looked at: a single missing window must not change the width. `None` if no node has two windows yet.
pub(super) async fn step_to_record(
    context: &Context,
    history: &Arc<History>,
    series: Series,
    windows: &KnownWindows,
) -> Result<Option<i64>, NotRecorded> {
    let configured = context.snapshot.config.merge.step;
    if let Step::Millis(step_ms) = configured {
        return Ok(Some(step_ms));
    }
    // Nodes count all series in the same windows.
    let before = history.run(move |store| match store.step_ms(series.into())? {
        None => store.step_ms(Counted::Writes),
        known => Ok(known),
    });
    let before = before.await?;
    if before.is_some() && before == expected_step_ms(configured, &context.snapshot) {
        return Ok(before);
    }
    let answers = context.ask(Windows(NodeQuery { series, ..NodeQuery::ONE_ROW })).await;
    if answers.answered().is_empty() {
        return Err(NotRecorded::why(answers));
    }
    let steps = answers.nodes.into_iter().filter_map(|answer| {
        let (told, node) = (answer.answer?, answer.node?);
        let own_step_ms = own_step(&told.ends);
        windows.add(&node, None, told);
        node.state.update(|known| known.own_step_ms = own_step_ms.or(known.own_step_ms));
        own_step_ms
    });
    let mut steps: Vec<_> = steps.filter(|&step_ms| step_ms <= MAX_STEP_MS).collect();
    steps.sort_unstable();
    Ok(steps.get(steps.len() / 2).copied().or(before))
}
