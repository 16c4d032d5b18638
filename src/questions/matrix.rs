//! The matrix of the whole cluster: asks all nodes, and merges their answers.
//!
//! Decoding, merging and encoding need much CPU time. So `limits.core()` limits how many of them run at the same time.
//! Answers are decoded while they arrive. Merging and encoding run on other threads.

use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};

use async_std::task;
use bytes::Bytes;
use futures_util::future::join_all;
use jiff::Timestamp;

use super::{
    MatrixQuery,
    node_matrix::{EachMatrix, NodeMatrix, ROWS_PER_NODE, expected_step_ms, take_inputs},
};
use crate::{
    config::Step,
    merge::{self, Findings, Merge, MergeInput},
    nodes::{
        Answers, Context, Deadline, Failure, FanoutBlock, LATEST_MS, Memory, NodeAnswer, Reason, Redactor, Warning,
        WarningCode,
    },
};

/// The merged matrix of the cluster, and what happened with each node.
pub struct ClusterMatrix {
    /// The prepared merge. Its cells are merged when it is encoded.
    pub merge: Merge<NodeMatrix>,
    /// What happened with each node.
    pub block: FanoutBlock,
}

/// Why there is no matrix.
pub struct NoMatrix {
    /// The HTTP status if the nodes refused the caller, 401 or 403. `None` if no node gave a valid answer.
    pub refused: Option<u16>,
    /// What happened with each node.
    pub block: FanoutBlock,
    /// Why the local node gave no answer, if no other node is known.
    pub failure: Option<Failure>,
}

/// Asks all nodes for their matrix and merges the answers.
pub async fn cluster_matrix(context: &Context, query: MatrixQuery) -> Result<ClusterMatrix, NoMatrix> {
    cluster_matrix_at(context.snapshot.config.merge.step, context, query).await
}

/// Like [`cluster_matrix`], with this width of the columns instead of `merge.step`.
pub(crate) async fn cluster_matrix_at(
    step: Step,
    context: &Context,
    query: MatrixQuery,
) -> Result<ClusterMatrix, NoMatrix> {
    let answers = context.ask(EachMatrix::new(&query, step, &context.snapshot)).await;
    if answers.refused.is_some() || answers.nodes.iter().all(|node| node.answer.is_none()) {
        return Err(answers.into());
    }
    let _core = context.snapshot.limits.core().await;
    let context = context.clone();
    let merged = task::spawn_blocking(move || combine(&context, query, step, answers)).await;
    if merged.block.responded > 0 {
        return Ok(merged);
    }
    Err(NoMatrix { refused: None, block: merged.block, failure: None })
}

/// For any question that no node has answered.
impl<A> From<Answers<A>> for NoMatrix {
    fn from(answers: Answers<A>) -> Self {
        let (refused, failure) = (answers.refused, answers.failure_of_local_alone().cloned());
        Self { refused, block: answers.into_block(), failure }
    }
}

/// Merges the answers, and adds what the merge found to the report of each node.
fn combine(context: &Context, query: MatrixQuery, step: Step, mut answers: Answers<NodeMatrix>) -> ClusterMatrix {
    let inputs = take_inputs(context, &mut answers);
    let query = MatrixQuery { to_unix_ms: query.to_unix_ms.or_else(|| end(context, &query, &inputs)), ..query };
    let merge = Merge::new(query.series, inputs, &options(context, &query, step));
    add_all_findings(context, &mut answers, &merge);
    ClusterMatrix { merge, block: answers.into_block() }
}

/// The end of an answer that has none. If a clock was ahead, there are later columns, which must not hide the others.
fn end(context: &Context, query: &MatrixQuery, inputs: &[NodeMatrix]) -> Option<i64> {
    let step_ms = expected_step_ms(context.snapshot.config.merge.step, &context.snapshot).unwrap_or(LATEST_MS);
    let end = context.snapshot.clock().now_ms().saturating_add(LATEST_MS.max(step_ms.saturating_mul(2)));
    let has_earlier = |input: &NodeMatrix| input.matrix().column_unix_ms.iter().any(|&window| window < end);
    Some(end).filter(|_| query.from_unix_ms < Some(end) && inputs.iter().any(has_earlier))
}

/// How to merge the answers to `query`.
pub(crate) fn options(context: &Context, query: &MatrixQuery, step: Step) -> merge::Options {
    merge::Options {
        step,
        dedupe: context.snapshot.config.merge.dedupe,
        from_unix_ms: query.from_unix_ms,
        to_unix_ms: query.to_unix_ms,
        rows: query.rows,
        max_cells: context.snapshot.limits.max_cells(),
    }
}

/// Smaller answers are encoded on one core, because starting a second thread would take longer than it saves. With 1,024 rows × 60
/// columns, two cores make a request 8% faster.
const MIN_CELLS_FOR_TWO_CORES: usize = 1 << 15;

/// Bytes reserved for a merged cell, also in JSON. If an answer needs more, the reservation is corrected after encoding.
const RESERVED_PER_CELL: u64 = 16;

impl ClusterMatrix {
    /// Reserves memory for the merged cells.
    pub(crate) async fn reserve(&self, context: &Context) -> Result<Memory, Failure> {
        let mut memory = context.permit.memory();
        // A node that hangs may have used up the request's deadline. The other answers must be sent all the same.
        let deadline = Deadline::within(context.snapshot.timeout());
        memory.need(self.merge.cells() as u64 * RESERVED_PER_CELL, deadline).await?;
        Ok(memory)
    }

    /// Encodes the matrix as JSON. If it is large and a second core is free, two cores share the work.
    /// The answer is all returned parts, one after the other. They keep their memory reserved until they are sent.
    pub(crate) async fn encode(self, context: &Context, identity: bool) -> Result<Vec<Bytes>, Failure> {
        let (limits, cells) = (&context.snapshot.limits, self.merge.cells());
        let memory = self.reserve(context).await?;
        let mut cores = vec![limits.core().await];
        cores.extend(limits.free_core().filter(|_| cells >= MIN_CELLS_FOR_TWO_CORES));
        let parts = cores.len();
        let (matrix, generated_at) = (Arc::new(self), Timestamp::now().to_string());
        let encode = |(part, core)| {
            let (matrix, generated_at) = (Arc::clone(&matrix), generated_at.clone());
            task::spawn_blocking(move || {
                let _core = core;
                let fanout = serde_json::to_vec(&matrix.block).unwrap_or_default();
                let extras = merge::Extras {
                    generated_at: &generated_at,
                    identity,
                    fanout: &fanout,
                    ..merge::Extras::default()
                };
                Bytes::from(matrix.merge.encode_part(&extras, part, parts))
            })
        };
        let encoded = join_all(cores.into_iter().enumerate().map(encode)).await;
        Ok(memory.hold(encoded))
    }
}

/// Adds what the merge found to the report of each node.
pub(crate) fn add_all_findings(context: &Context, answers: &mut Answers<NodeMatrix>, merge: &Merge<NodeMatrix>) {
    let redactor = context.caller.credentials.redactor();
    let answered = answers.nodes.iter_mut().filter(|node| node.report.counts && node.report.ok);
    for ((node, input), findings) in answered.zip(merge.inputs()).zip(merge.findings()) {
        add_findings(node, input, findings, merge.step_ms(), &redactor);
    }
}

/// Adds what the merge found about a node to its report. Remembers the node's step for the next request.
fn add_findings(
    node: &mut NodeAnswer<NodeMatrix>,
    input: &NodeMatrix,
    findings: &Findings,
    merge_step_ms: Option<i64>,
    redactor: &Redactor,
) {
    let matrix = input.matrix();
    node.report.rows = Some(matrix.rows.len());
    node.report.columns = Some(matrix.column_unix_ms.len());
    node.report.generated_at = matrix.generated_at.as_deref().and_then(|at| at.parse().ok());
    if let Some(state) = node.node.as_ref().map(|node| &node.state) {
        state.update(|known| known.own_step_ms = findings.own_step_ms.or(known.own_step_ms));
    }
    if let Some(cells) = findings.over_max_cells {
        let message = format!(
            "with this node, the result would have {cells} cells, too many for fanout.memory_budget; ask for a shorter \
             range, or raise the budget"
        );
        log::warn!("{}: {}: {message}", node.report.node, Reason::TooLarge);
        return node.fail(&Failure::new(Reason::TooLarge, message));
    }
    // If no step is known, take the default of the nodes: a minute.
    let step = merge_step_ms.or(findings.own_step_ms).unwrap_or(60_000);
    let warnings = warnings(input, node.report.generated_at, findings, step);
    let clean = |(code, message): (_, String)| Warning { code, message: redactor.clean(&message) };
    node.report.warnings.extend(warnings.into_iter().map(clean));
}

fn warnings(
    input: &NodeMatrix,
    generated_at: Option<Timestamp>,
    findings: &Findings,
    step_ms: i64,
) -> Vec<(WarningCode, String)> {
    let mut warnings = Vec::new();
    let rows = input.matrix().rows.len();
    if let Some(divergence) = &findings.divergence {
        // A faulty node can send an id of many megabytes.
        let first: String = divergence.first_bucket_id.chars().take(80).collect();
        let message = format!(
            "{} rows have another start, end or aggregate than on a node before it; the first is {first}",
            divergence.rows
        );
        warnings.push((WarningCode::CatalogDivergence, message));
    }
    if let Some(skew) = generated_at.and_then(|at| skew(input.asked, at.into(), step_ms)) {
        warnings.push((WarningCode::ClockSkew, skew));
    }
    if rows >= ROWS_PER_NODE {
        let message = format!("it returned {rows} rows, the maximum, so it may have more");
        warnings.push((WarningCode::RowLimitReached, message));
    }
    if let (true, Some(own)) = (findings.step_mismatch, findings.own_step_ms) {
        let message = format!("its columns are {own} ms wide, those of the result {step_ms} ms");
        warnings.push((WarningCode::StepMismatch, message));
    }
    if findings.identity_missing {
        let message = "it sent writes without raft_group_ids or leader_terms".to_owned();
        warnings.push((WarningCode::IdentityMissing, message));
    }
    if findings.columns_unordered {
        let message = "its columns were out of order or repeated, so its clock was set back".to_owned();
        warnings.push((WarningCode::ColumnsUnordered, message));
    }
    warnings
}

/// A message if the node's clock differs from ours by more than half a step.
fn skew((sent_at, head_at): (SystemTime, SystemTime), at: SystemTime, step_ms: i64) -> Option<String> {
    let (difference, word) = match (sent_at.duration_since(at), at.duration_since(head_at)) {
        (Ok(behind), _) => (behind, "behind"),
        (_, Ok(ahead)) => (ahead, "ahead"),
        _ => return None,
    };
    let allowed = Duration::from_millis(u64::try_from(step_ms).unwrap_or(0)) / 2;
    (difference > allowed).then(|| format!("its clock is {:.1} s {word}", difference.as_secs_f64()))
}
