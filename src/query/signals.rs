//! Signals, from the history.

use std::sync::Arc;

use super::{
    coverage::{Coverage, Made},
    matrix::{NotReserved, read},
    metrics::{RecordedMetrics, last_day},
};
use crate::{
    history::{Answer, BYTES_PER_CELL, Counted, History, is_key},
    matrix::MAX_ROWS,
    nodes::{Answers, Context, Memory, Snapshot},
    signals::{Measure, Selection, Signals, SubjectKind, Traffic},
};

/// The path of the signals.
pub(crate) const SIGNALS_PATH: &str = "/admin/api/v1/keyviz/signals";

const IN_METRICS: [SubjectKind; 4] =
    [SubjectKind::Cluster, SubjectKind::Node, SubjectKind::Command, SubjectKind::Table];
const IN_RANGES: &[SubjectKind] = &[SubjectKind::Cluster, SubjectKind::Ranges];

/// The subjects and the measure of each matrix.
const MATRICES: [(Counted, &[SubjectKind], Measure); 6] = [
    (Counted::Patterns, &[SubjectKind::Pattern], Measure::WriteRequests),
    (Counted::Keys, &[SubjectKind::Key], Measure::WriteRequests),
    (Counted::Writes, IN_RANGES, Measure::StoredWrites),
    (Counted::Reads, IN_RANGES, Measure::StoredReads),
    (Counted::WriteBytes, IN_RANGES, Measure::WriteBytes),
    (Counted::ReadBytes, IN_RANGES, Measure::ReadBytes),
];

/// The wanted signals, and the memory for them. Without a start, they are those of the last day.
pub(crate) async fn recorded_signals(
    context: &Context,
    history: &Arc<History>,
    wanted: &Selection,
) -> Result<(Signals, Vec<Memory>), NotReserved> {
    let times = last_day(wanted.times, context.snapshot.clock().now_ms());
    let has = |kinds: &[SubjectKind], measure| kinds.iter().any(|kind| wanted.has(*kind, measure));
    let (mut all, mut memory) = (Signals::default(), Vec::new());
    if Measure::ALL.into_iter().any(|measure| measure.is_of_metrics() && has(&IN_METRICS, measure)) {
        let (metrics, wanted) = (RecordedMetrics::read(context, history, times).await?, wanted.clone());
        (all, memory) = context.compute(move || (metrics.signals(&wanted), metrics.memory)).await;
        for of_series in &mut memory {
            of_series.shrink(size(&all) / 2);
        }
    }
    for (counted, kinds, measure) in MATRICES.into_iter().filter(|(_, kinds, measure)| has(kinds, *measure)) {
        // A request may hold half of the budget. What does not fit is dropped, and the answer says so.
        let left = 8_u64.saturating_sub(size(&all).div_ceil((context.snapshot.limits.budget() / 16).max(1)));
        let (answer, mut held) =
            read(context, history, counted, times, (wanted.rows.max(MAX_ROWS), left.min(4))).await?;
        let (snapshot, wanted) = (Arc::clone(&context.snapshot), wanted.clone());
        let part = context.compute(move || match kinds {
            [SubjectKind::Key] => {
                traffic(answer.only_requests(), Made::Keys, &snapshot, times.1).of_keys(is_key, &wanted)
            }
            [SubjectKind::Pattern] => traffic(answer, Made::Keys, &snapshot, times.1).of_patterns(&wanted),
            _ => traffic(answer, Made::Recorded, &snapshot, times.1).of_ranges(measure, &wanted),
        });
        let part = part.await;
        held.shrink(size(&part));
        memory.push(held);
        all.signals.extend(part.signals);
        all.dropped += part.dropped;
    }
    Ok((all, memory))
}

/// The memory for these signals and their JSON, bytes.
fn size(all: &Signals) -> u64 {
    all.signals.iter().map(|signal| signal.values.len() as u64 * BYTES_PER_CELL).sum()
}

fn traffic(answer: Answer, made: Made, snapshot: &Snapshot, to_unix_ms: Option<i64>) -> Traffic {
    let coverage = Coverage::new(&answer, made, snapshot, &Answers::<()>::nobody().into_block(), to_unix_ms);
    let nodes: Vec<_> = answer.table.nodes.iter().map(Vec::len).collect();
    let mut complete = coverage.complete_columns(&answer.table.ends, &nodes);
    // A node that is only late is in no gap, but its counts are missing all the same.
    let newest = complete.iter_mut().zip(nodes).rev().take_while(|(_, nodes)| *nodes < coverage.members());
    newest.for_each(|(is_complete, _)| *is_complete = false);
    Traffic { step_ms: answer.step_ms.unwrap_or(1), complete, rows_dropped: answer.rows_dropped, table: answer.table }
}
