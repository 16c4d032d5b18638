//! The matrix of one node: asks for it, refuses what can't be merged, and corrects its times and ranges.

use std::{borrow::Cow, mem, time::SystemTime};

use async_std::task;
use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::join_all;
use jiff::Timestamp;

use super::{MATRIX_PATH, MAX_ROWS, MatrixQuery, NodeQuery};
use crate::{
    config::Step,
    elastickv::{RAW_KEYS, REDIS},
    history::Recorded,
    matrix::{Common, CompactMatrix, Decoder, Matrix, Row, Series},
    merge::{self, MergeInput},
    nodes::{
        Answers, Clock, Context, Failure, GUARD_HEADER, Likeness, Memory, Node, Question, Reason, Reply, Route, Routes,
        Sink, Snapshot, TOLERANCE_MS,
    },
    times::MINUTE_MS,
};

/// Each node is asked for this many rows, even if the caller wants fewer. A row can have few requests on each node, but
/// many in the whole cluster.
pub(super) const ROWS_PER_NODE: usize = MAX_ROWS;

/// So many more windows are fetched from before the new ones. The more there are, the better the new ones are aligned.
pub(crate) const ALIGNING_WINDOWS: i64 = 12;

/// One node's valid answer.
pub struct NodeMatrix {
    /// Its times are those of the cluster, once [`take_inputs`] has returned it.
    compact: CompactMatrix,
    /// The ends of its windows by the node's own clock, if that is far off. The history uses them to recognize windows.
    own_ends: Option<Vec<i64>>,
    /// The question had no end, so the newest window is there.
    has_newest: bool,
    /// When we sent the request, and when the answer began, both on our clock. The node made the answer between them.
    pub(crate) asked: (SystemTime, SystemTime),
    _memory: Memory,
}

impl NodeMatrix {
    /// Its windows that are not in the history yet. `recorded` is the end of the last one that is, by the node's clock.
    pub(crate) fn new_windows(&self, recorded: Option<i64>) -> &[i64] {
        &self.matrix().column_unix_ms[merge::first_new(self.own_ends(), recorded)..]
    }

    /// The end of the last window that is in the history, when this answer is stored, too. By the node's clock.
    pub(crate) fn recorded_then(&self, recorded: Option<i64>) -> Option<i64> {
        self.own_ends()[merge::first_new(self.own_ends(), recorded)..].last().copied().or(recorded)
    }

    /// The same window as `recorded`, by the cluster's time.
    pub(crate) fn recorded_in_cluster(&self, recorded: Option<i64>) -> Option<i64> {
        let Some(own_ends) = &self.own_ends else { return recorded };
        let last = merge::first_new(own_ends, recorded).checked_sub(1)?;
        self.matrix().column_unix_ms.get(last).copied()
    }

    /// The ends of its windows by the node's own clock.
    pub(crate) fn own_ends(&self) -> &[i64] {
        self.own_ends.as_deref().unwrap_or(&self.matrix().column_unix_ms)
    }
}

/// Turns the ends of a node's windows into the cluster's time, if its clock is far off, or was before it was set. `has_newest`
/// says whether its newest window is there. `None` if they are right.
pub(crate) fn in_cluster(own_ends: &[i64], node: &Node, cluster: Clock, has_newest: bool) -> Option<Vec<i64>> {
    let (ahead_ms, before_ms) = (node.ahead_ms(cluster), node.ahead_before_ms(cluster));
    let newest = *own_ends.last().filter(|_| (ahead_ms, before_ms) != (0, 0))?;
    // Right after the clock was set, no window has its time yet.
    let distance = |ahead_ms: i64| newest.saturating_sub(ahead_ms).abs_diff(cluster.now_ms());
    let is_older = has_newest && distance(before_ms) < distance(ahead_ms);
    let mut corrections = [ahead_ms, before_ms].into_iter().skip(usize::from(is_older));
    let pause = TOLERANCE_MS.saturating_add(merge::own_step(own_ends).unwrap_or_default()).unsigned_abs();
    let mut ends = own_ends.to_vec();
    for same_clock in ends.chunk_by_mut(|a, b| a.abs_diff(*b) <= pause).rev() {
        let ahead_ms = corrections.next().unwrap_or_default();
        for end in same_clock {
            *end = end.saturating_sub(ahead_ms);
        }
    }
    Some(ends)
}

impl MergeInput for NodeMatrix {
    fn matrix(&self) -> &Matrix {
        &self.compact.matrix
    }

    fn row(&self, index: usize) -> Option<Cow<'_, Row>> {
        self.compact.row(index)
    }
}

/// Asks each node for its matrix.
pub(crate) struct EachMatrix {
    query: NodeQuery,
    step: Step,
    /// From [`expected_step_ms`].
    merge_step_ms: Option<i64>,
    /// What need not be asked for again.
    recorded: Option<Recorded>,
    /// Recorded windows from here on are fetched, too, Unix milliseconds. Other nodes may report the same writes late.
    since: Option<i64>,
    /// All times above are by this clock.
    cluster: Clock,
}

impl EachMatrix {
    pub(crate) fn new(query: &MatrixQuery, step: Step, snapshot: &Snapshot) -> Self {
        let query = NodeQuery { rows: ROWS_PER_NODE, ..query.as_asked() };
        let (merge_step_ms, cluster) = (expected_step_ms(step, snapshot), snapshot.clock());
        Self { query, step, merge_step_ms, recorded: None, since: None, cluster }
    }

    /// Asks each node only for what is not recorded.
    pub(crate) fn after(self, recorded: Recorded) -> Self {
        Self { recorded: Some(recorded), ..self }
    }

    /// Also asks for recorded windows from `since` on.
    pub(crate) fn since(self, since: i64) -> Self {
        Self { since: Some(since), ..self }
    }
}

/// The node's clock. Its answer began to arrive at `head_at`.
pub(super) fn clock_of(matrix: &Matrix, head_at: SystemTime) -> Option<Clock> {
    /// If a window ends later than this after now, the clock was set back since. Milliseconds.
    const SET_BACK_MS: i64 = 600_000;
    let unix_ms = matrix.generated_at.as_deref()?.parse::<Timestamp>().ok()?.as_millisecond();
    // No window ends later than now, so the newest one also tells the time.
    let newest = matrix.column_unix_ms.last().filter(|&&end| end.saturating_sub(unix_ms) <= SET_BACK_MS);
    let unix_ms = newest.map_or(unix_ms, |&newest| newest.max(unix_ms));
    Some(Clock::read(unix_ms, head_at.elapsed().unwrap_or_default()))
}

/// Where a node's new windows begin at the earliest. `recorded` is the end of the last one that is in the history. Both are by
/// the node's clock, Unix milliseconds.
pub(crate) fn start_of_new(node: &Node, recorded: i64) -> i64 {
    let known = node.state.get();
    let set_back = known.clock.map(Clock::now_ms).filter(|&clock| {
        // A few windows are fetched twice anyway.
        recorded.saturating_sub(clock) > known.own_step_ms.unwrap_or_default().saturating_mul(ALIGNING_WINDOWS)
    });
    // Its new windows end before those that it had already.
    set_back.map_or(recorded.saturating_add(1), |clock| clock.saturating_sub(TOLERANCE_MS))
}

/// The width of the merged columns, milliseconds. If `merge.step` is `auto`, it is a guess from earlier answers.
pub(crate) fn expected_step_ms(step: Step, snapshot: &Snapshot) -> Option<i64> {
    match step {
        Step::Off => None,
        Step::Millis(step) => Some(step),
        Step::Auto => {
            let mut steps: Vec<_> = snapshot.all().filter_map(|node| node.state.get().own_step_ms).collect();
            steps.sort_unstable();
            steps.get(steps.len() / 2).copied()
        }
    }
}

#[async_trait]
impl Question for EachMatrix {
    type Answer = NodeMatrix;

    fn path(&self) -> &'static str {
        MATRIX_PATH
    }

    fn query(&self, node: &Node) -> String {
        let own_step_ms = node.state.get().own_step_ms;
        let recorded = self.recorded.as_ref().and_then(|recorded| recorded.until(node));
        let new = recorded.map(|recorded| start_of_new(node, recorded));
        let ahead_ms = node.ahead_ms(self.cluster);
        let own_time = |cluster: i64| cluster.saturating_add(ahead_ms);
        let from = new.map(|new| {
            let from = self.since.map_or(new, |since| own_time(since).min(new));
            from.saturating_sub(own_step_ms.unwrap_or_default().saturating_mul(ALIGNING_WINDOWS))
        });
        // If the node's clock was set back, only the order of its windows tells which are new. So all are needed.
        let has_end = (new > recorded || recorded.is_none()) && !node.has_wrong_times(self.cluster);
        let to_unix_ms = self.query.to_unix_ms.filter(|_| has_end).map(own_time);
        let query =
            NodeQuery { from_unix_ms: from.max(self.query.from_unix_ms.map(own_time)), to_unix_ms, ..self.query };
        let query = match self.step {
            Step::Off => query,
            _ => query.widened(own_step_ms, self.merge_step_ms),
        };
        query.to_string()
    }

    async fn read(&self, reply: &mut Reply, context: &Context) -> Result<NodeMatrix, Failure> {
        let compact = read_matrix(self.query.series, reply, context).await?;
        let kept = compact.matrix.memory() + merge::working_memory(&compact.matrix);
        let mut memory = mem::replace(&mut reply.memory, context.permit.memory());
        memory.need(kept, context.deadline).await?;
        memory.shrink(kept);
        let asked = (reply.sent_at, reply.head_at);
        let has_newest = self.query.to_unix_ms.is_none();
        Ok(NodeMatrix { compact, own_ends: None, has_newest, asked, _memory: memory })
    }

    fn likeness(&self, one: &NodeMatrix, other: &NodeMatrix) -> Likeness {
        match one.compact.common_with(&other.compact) {
            Common::Nothing => Likeness::Different,
            Common::EmptyWindows => Likeness::Alike,
            Common::Counts => Likeness::Equal,
        }
    }
}

/// Finds out whether `node` answers with a valid matrix now.
pub(crate) async fn check_node(context: &Context, node: &Node) -> Result<(), Failure> {
    let question = EachMatrix {
        query: NodeQuery::SMALL,
        ..EachMatrix::new(&MatrixQuery::default(), Step::Off, &context.snapshot)
    };
    context.ask_one(node, &question).await.map(drop)
}

/// The error code of a node that runs without `--keyvizEnabled`.
pub(crate) const KEYVIZ_DISABLED: &str = "keyviz_disabled";

/// Whether nodes have counted traffic lately, and none of it has a label. No interface says whether a node runs with
/// `--keyvizLabelsEnabled`.
pub(crate) async fn lacks_labels(context: &Context) -> bool {
    /// Several windows, so that a pause of the clients does not matter. Milliseconds.
    const LATELY_MS: i64 = 10 * MINUTE_MS;
    /// More than one, because with labels, what nodes write for themselves has a row without one.
    const ROWS: usize = 4;
    let from_unix_ms = Some(context.snapshot.clock().now_ms().saturating_sub(LATELY_MS));
    let question = Labels(NodeQuery { from_unix_ms, rows: ROWS, ..NodeQuery::ONE_ROW });
    let nodes = context.snapshot.each_once();
    let answers = join_all(nodes.iter().map(|node| context.ask_one(node, &question))).await;
    let rows: Vec<bool> = answers.into_iter().flatten().flatten().collect();
    !rows.is_empty() && !rows.contains(&true)
}

/// Asks for a matrix. The answer says for each row whether it has a label.
struct Labels(NodeQuery);

#[async_trait]
impl Question for Labels {
    type Answer = Vec<bool>;

    fn path(&self) -> &'static str {
        MATRIX_PATH
    }

    fn query(&self, _: &Node) -> String {
        self.0.to_string()
    }

    async fn read(&self, reply: &mut Reply, context: &Context) -> Result<Vec<bool>, Failure> {
        let matrix = read_matrix(self.0.series, reply, context).await?.matrix;
        Ok(matrix.rows.iter().map(|row| row.meta.label.as_ref().is_some_and(|label| !label.is_empty())).collect())
    }
}

/// The end of a larger answer is decoded and checked on another thread. Otherwise it could block other requests. Bytes.
const MAX_DECODED_INLINE: u64 = 1 << 20;

/// Reads and checks the matrix of one node. It is packed if the answers of all nodes would otherwise need too much memory.
pub(super) async fn read_matrix(
    series: Series,
    reply: &mut Reply,
    context: &Context,
) -> Result<CompactMatrix, Failure> {
    let share = context.snapshot.limits.share(context.snapshot.all().count());
    let mut decoder = Decoder::new(series).packing_above(share);
    reply.read_into(&mut decoder).await?;
    let matrix = if reply.read <= MAX_DECODED_INLINE {
        decoder.finish_compact()
    } else {
        let _core = context.deadline.wait_for("a free core", context.snapshot.limits.core()).await?;
        task::spawn_blocking(|| decoder.finish_compact()).await
    };
    let matrix = matrix.map_err(|error| Failure::new(Reason::Decode, error.to_string()))?;
    check(&matrix.matrix)?;
    Ok(matrix)
}

impl Sink for Decoder {
    fn memory_with(&self, piece: &[u8]) -> u64 {
        self.memory_with(piece)
    }

    fn push(&mut self, piece: &[u8]) {
        self.push(piece);
    }
}

/// Refuses the answer of a program that has merged answers of several nodes itself: it would count nodes twice.
pub(super) fn refuse_merged(expected: Option<u64>) -> Result<(), Failure> {
    let Some(expected @ 2..) = expected else { return Ok(()) };
    let message = format!("a merged answer of {expected} nodes; does a proxy remove the header {GUARD_HEADER}?");
    Err(Failure::new(Reason::Aggregate, message))
}

/// Refuses matrices that are valid, but can't be merged.
fn check(matrix: &Matrix) -> Result<(), Failure> {
    let too_many = |sent: usize, what: &str, max: usize| {
        let message = format!("{sent} {what}, the maximum is {max}");
        if sent > max { Err(Failure::new(Reason::TooLarge, message)) } else { Ok(()) }
    };
    refuse_merged(matrix.fanout_expected)?;
    too_many(matrix.column_unix_ms.len(), "columns", merge::MAX_COLUMNS)?;
    too_many(matrix.rows.len(), "rows", merge::MAX_ROWS)
}

/// Asks one node for its matrix, and returns the answer as the node sent it.
pub(crate) struct OwnMatrix(pub(crate) NodeQuery);

#[async_trait]
impl Question for OwnMatrix {
    type Answer = Bytes;

    fn path(&self) -> &'static str {
        MATRIX_PATH
    }

    fn query(&self, _: &Node) -> String {
        self.0.to_string()
    }

    async fn read(&self, reply: &mut Reply, context: &Context) -> Result<Bytes, Failure> {
        let body = reply.body().await?.into();
        let memory = mem::replace(&mut reply.memory, context.permit.memory());
        Ok(memory.hold(vec![body]).remove(0))
    }
}

/// Notes what time it is on each node, and turns the times of all answers into the cluster's.
pub(crate) fn correct_times(context: &Context, answers: &mut Answers<NodeMatrix>) {
    let answered = answers.nodes.iter_mut().filter_map(|node| node.answer.as_mut().zip(node.node.as_ref()));
    let mut answered: Vec<_> = answered.filter(|(input, _)| input.own_ends.is_none()).collect();
    let cluster = context.snapshot.clock();
    // As it was known when the node was asked.
    for (input, node) in &mut answered {
        input.has_newest |= node.has_wrong_times(cluster);
        if input.has_newest {
            node.state.update(|known| known.note_windows(input.own_ends()));
        }
    }
    // These were compared, and none was left out.
    let compared = answered.iter().filter(|(input, _)| !input.own_ends().is_empty()).map(|(_, node)| &*node.name);
    let compared: Vec<_> = compared.collect();
    for (input, node) in &answered {
        if !input.own_ends().is_empty() {
            node.forget_names(&compared);
        }
        if let Some(clock) = clock_of(input.matrix(), input.asked.1) {
            node.state.update(|known| known.set_clock(clock));
        }
    }
    let cluster = context.snapshot.clock();
    for (input, node) in answered {
        if let Some(ends) = in_cluster(&input.matrix().column_unix_ms, node, cluster, input.has_newest) {
            input.own_ends = Some(mem::replace(&mut input.compact.matrix.column_unix_ms, ends));
        }
    }
}

/// Leaves out each node whose windows may be in the history under another name. `all_ends` gives the ends of all windows of a
/// node, if they are known apart from its answer.
pub(crate) fn leave_out_recorded(
    answers: &mut Answers<NodeMatrix>,
    recorded: &Recorded,
    all_ends: impl Fn(&Node) -> Option<Vec<i64>>,
) {
    let compared = answers.answered();
    for answer in &mut answers.nodes {
        let Some((input, node)) = answer.answer.as_ref().zip(answer.node.as_ref()) else { continue };
        let all_ends = all_ends(node);
        let is_there = |end: i64| {
            let own = input.own_ends();
            let may_follow = || !input.has_newest && own.last().is_some_and(|&last| last < end);
            own.contains(&end) || all_ends.as_ref().map_or_else(may_follow, |all| all.contains(&end))
        };
        if recorded.may_have(node) || recorded.may_have_windows(node, is_there, &compared) {
            let message =
                "left out, because it may be a node that the history has under another address; no node_id tells";
            answer.leave_out(&Failure::new(Reason::Aggregate, message));
        }
    }
}

/// Takes the matrices out of the answers, with the true ranges of their rows, and with the cluster's time.
pub(crate) fn take_inputs(context: &Context, answers: &mut Answers<NodeMatrix>) -> Vec<NodeMatrix> {
    correct_times(context, answers);
    let mut inputs: Vec<_> = answers.nodes.iter_mut().filter_map(|node| node.answer.take()).collect();
    let routes = context.snapshot.routes();
    for input in &mut inputs {
        correct_ranges(&mut input.compact.matrix, &routes);
    }
    inputs
}

/// Asks a node for the ends of its windows. This costs it little.
pub(crate) struct Windows(pub(crate) NodeQuery);

/// The ends of a node's windows, Unix milliseconds, and its clock.
pub(crate) struct WindowEnds {
    pub(crate) ends: Vec<i64>,
    pub(crate) clock: Option<Clock>,
}

#[async_trait]
impl Question for Windows {
    type Answer = WindowEnds;

    fn path(&self) -> &'static str {
        MATRIX_PATH
    }

    fn query(&self, _: &Node) -> String {
        self.0.to_string()
    }

    async fn read(&self, reply: &mut Reply, context: &Context) -> Result<WindowEnds, Failure> {
        let matrix = read_matrix(self.0.series, reply, context).await?.matrix;
        Ok(WindowEnds { clock: clock_of(&matrix, reply.head_at), ends: matrix.column_unix_ms })
    }
}

/// All stored keys of adapters begin with this.
const ADAPTER_PREFIX: &[u8] = b"!";

/// User keys before this one are rare.
const FIRST_USER_KEY: &[u8] = b"a";

/// Replaces ranges that are meaningless by those of the routes, and marks rows of routes that were split.
///
/// Adapters such as Redis store a user's key with a prefix: `cart:17` as `!redis|str|cart:17`. Nodes find the route by the
/// user's key, but the part of the route by the stored key. So all keys of an adapter are in the same part, and the range
/// that nodes report for it is meaningless. `docs/node-protocol.md` says more.
fn correct_ranges(matrix: &mut Matrix, routes: &Routes) {
    for meta in matrix.rows.iter_mut().map(|row| &mut row.meta) {
        let Some(route) = route_id(&meta.bucket_id).and_then(|id| routes.get(id)) else { continue };
        meta.split_unix_ms = route.split_unix_ms;
        if meta.label.as_deref().is_some_and(|label| label != RAW_KEYS) {
            meta.start = Some(route.start.clone()).filter(|key| !key.is_empty());
            meta.end.clone_from(&route.end);
            meta.bookkeeping = meta.label.as_deref() == Some(REDIS) && is_before_user_keys(route);
        }
    }
}

/// Bucket ids are `route:ID`, perhaps with a label and the number of a part: `route:42:redis#3`.
fn route_id(bucket_id: &str) -> Option<u64> {
    bucket_id.strip_prefix("route:")?.split([':', '#']).next()?.parse().ok()
}

/// Whether the route has stored keys, but hardly any user keys of Redis. Some stored keys of Redis are routed by the stored key,
/// not by the user's key.
fn is_before_user_keys(Route { start, end, .. }: &Route) -> bool {
    start.as_slice() <= ADAPTER_PREFIX
        && end.as_deref().is_some_and(|end| end > ADAPTER_PREFIX && end <= FIRST_USER_KEY)
}
