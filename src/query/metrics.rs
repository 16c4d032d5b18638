//! Reads what was recorded of the nodes' metrics.

use std::{collections::BTreeSet, sync::Arc};

use super::matrix::{NotReserved, read, read_wanted};
use crate::{
    findings::{Metrics, measures},
    history::{Answer, Counted, History, Roster, Wanted},
    node_metrics::Commands,
    nodes::{Context, Memory, Snapshot},
    signals::{Health, Selection, Signals, of_metrics},
    times::DAY_MS,
};

/// The two series that come from the nodes' metrics, in columns of the same width.
pub(super) struct RecordedMetrics {
    pub(super) commands: Commands,
    health: Health,
    pub(super) memory: Vec<Memory>,
}

impl RecordedMetrics {
    pub(super) async fn read(
        context: &Context,
        history: &Arc<History>,
        (from_unix_ms, to_unix_ms): (Option<i64>, Option<i64>),
    ) -> Result<Self, NotReserved> {
        let now_ms = context.snapshot.clock().now_ms();
        let read = async |counted, min_step_ms: Option<i64>| {
            let min_step_ms = min_step_ms.unwrap_or(1);
            let wanted = Wanted { counted, from_unix_ms, to_unix_ms, min_step_ms, now_ms };
            read_wanted(context, history, wanted, (usize::MAX, 3)).await
        };
        let mut commands = read(Counted::Commands, None).await?;
        let (health, memory) = read(Counted::Health, commands.0.step_ms).await?;
        if health.step_ms > commands.0.step_ms {
            drop(commands);
            commands = read(Counted::Commands, health.step_ms).await?;
        }
        let step_ms = commands.0.step_ms.or(health.step_ms).unwrap_or(1);
        let health = if health.step_ms == Some(step_ms) { health } else { Answer::default() };
        Ok(Self {
            commands: commands_of(commands.0, step_ms, &context.snapshot),
            health: Health::new(health.table, health.rows_dropped > 0),
            memory: vec![commands.1, memory],
        })
    }

    /// What the rules of findings need, and the memory for it.
    pub(super) fn for_findings(self, is_past: bool) -> (Metrics, Vec<Memory>) {
        let signals = self.signals(&Selection { measures: measures(), ..Selection::of((None, None)) });
        (Metrics { signals, commands: self.commands, is_past }, self.memory)
    }

    pub(super) fn signals(&self, wanted: &Selection) -> Signals {
        of_metrics(&self.health, &self.commands, wanted)
    }
}

/// What is recorded for this time, and the memory for it. `None` if there is nothing. Without a start, it is the last day.
pub(crate) async fn recorded_commands(
    context: &Context,
    history: &Arc<History>,
    times: (Option<i64>, Option<i64>),
    now_ms: i64,
) -> Result<Option<(Commands, Memory)>, NotReserved> {
    // With a hundred nodes, there are more than ten thousand rows. If there is little memory, the rare ones are left out.
    let times = last_day(times, now_ms);
    let (answer, mut memory) = read(context, history, Counted::Commands, times, (usize::MAX, 3)).await?;
    memory.shrink((answer.table.values.len() * (size_of::<u64>() + size_of::<u32>())) as u64);
    let step_ms = answer.step_ms.filter(|_| !answer.table.rows.is_empty());
    Ok(step_ms.map(|step_ms| (commands_of(answer, step_ms, &context.snapshot), memory)))
}

/// Without a start, a time begins a day before its end.
pub(super) fn last_day(
    (from_unix_ms, to_unix_ms): (Option<i64>, Option<i64>),
    now_ms: i64,
) -> (Option<i64>, Option<i64>) {
    let from_unix_ms = from_unix_ms.or_else(|| Some(to_unix_ms.unwrap_or(now_ms).min(now_ms).saturating_sub(DAY_MS)));
    (from_unix_ms, to_unix_ms)
}

fn commands_of(answer: Answer, step_ms: i64, snapshot: &Snapshot) -> Commands {
    let mut commands = Commands::new(answer.table, step_ms);
    add_members(&mut commands, &answer.roster, snapshot);
    commands
}

/// An old incident is judged by the nodes that were members then. Where that is not recorded, it is those of today.
fn add_members(commands: &mut Commands, roster: &Roster, snapshot: &Snapshot) {
    let asked = snapshot.each_once().into_iter().map(|node| node.id_or_name());
    let mut today: BTreeSet<_> = asked.chain(snapshot.unlisted()).collect();
    for (number, node) in roster.nodes() {
        let Some(was_member) = roster.membership(number) else { continue };
        let is_back = today.remove(node) && !was_member(i64::MAX);
        commands.add_member(node.to_owned(), |end| is_back || was_member(end));
    }
    for node in today {
        commands.add_member(node, |_| true);
    }
}
