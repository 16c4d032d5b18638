//! How often clients used each command, and how long it took: from the history.

use std::{collections::BTreeSet, slice, sync::Arc};

use serde::{Deserialize, Serialize};

use super::matrix::{NotReserved, read};
use crate::{
    elastickv::Outcome,
    history::{Counted, History, Roster},
    matrix::{MatrixQuery, to_f64},
    node_metrics::{Command, Commands, Protocol},
    nodes::{Context, Memory, Snapshot},
};

/// The path of the commands.
pub const COMMANDS_PATH: &str = "/admin/api/v1/keyviz/commands";

/// So many columns say whose metrics are known at the end of a time. A node that misses one question is not missing yet.
const NEWEST: usize = 3;

/// What is recorded for this time, and the memory for it. `None` if there is nothing. Without a start, it is the last day.
pub(crate) async fn recorded_commands(
    context: &Context,
    history: &Arc<History>,
    (from_unix_ms, to_unix_ms): (Option<i64>, Option<i64>),
    now_ms: i64,
) -> Result<Option<(Commands, Memory)>, NotReserved> {
    const DAY_MS: i64 = 24 * 3_600_000;
    let from_unix_ms = from_unix_ms.or_else(|| Some(to_unix_ms.unwrap_or(now_ms).min(now_ms).saturating_sub(DAY_MS)));
    // With a hundred nodes, there are more than ten thousand rows. If there is little memory, the rare ones are left out.
    let times = (from_unix_ms, to_unix_ms);
    let (answer, mut memory) = read(context, history, Counted::Commands, times, (usize::MAX, 3)).await?;
    memory.shrink((answer.table.values.len() * (size_of::<u64>() + size_of::<u32>())) as u64);
    let step_ms = answer.step_ms.filter(|_| !answer.table.rows.is_empty());
    Ok(step_ms.map(|step_ms| {
        let mut commands = Commands::new(answer.table, step_ms);
        add_members(&mut commands, &answer.roster, &context.snapshot);
        (commands, memory)
    }))
}

/// An old incident is judged by the nodes that were members then. Where that is not recorded, it is those of today.
fn add_members(commands: &mut Commands, roster: &Roster, snapshot: &Snapshot) {
    let asked = snapshot.each_once().into_iter().map(|node| node.id().unwrap_or_else(|| node.name.clone()));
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

/// The answer as JSON.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CommandsAnswer {
    column_unix_ms: Vec<i64>,
    step_ms: i64,
    /// The nodes whose metrics are in it.
    nodes: Vec<String>,
    /// The members of the cluster whose metrics are not in the newest columns. Earlier daemons don't tell.
    #[serde(default)]
    missing_nodes: Vec<String>,
    /// The one with the most requests first.
    commands: Vec<CommandRates>,
}

/// One command over time.
#[derive(Debug, Serialize, Deserialize)]
struct CommandRates {
    protocol: Protocol,
    command: String,
    /// Requests of clients per second, also those that failed.
    rate: Vec<f64>,
    /// Requests per second that failed.
    failed: Vec<f64>,
    /// How long half of the successful requests took at most, milliseconds. `None` if there were too few.
    median_ms: Vec<Option<f64>>,
    /// The same for 99 of 100 requests.
    p99_ms: Vec<Option<f64>>,
}

/// The recorded commands in the time of `query`. `None` if there are none.
pub(crate) async fn commands_answer(
    context: &Context,
    history: &Arc<History>,
    query: &MatrixQuery,
) -> Result<Option<CommandsAnswer>, NotReserved> {
    let (times, now_ms) = ((query.from_unix_ms, query.to_unix_ms), context.snapshot.clock().now_ms());
    let Some((commands, memory)) = recorded_commands(context, history, times, now_ms).await? else { return Ok(None) };
    let answer = context.compute(move || {
        let _memory = memory;
        let mut all: Vec<_> = commands.all().into_iter().map(|command| rates(&commands, &command)).collect();
        all.sort_by(|a, b| b.rate.iter().sum::<f64>().total_cmp(&a.rate.iter().sum()));
        let columns = commands.ends().len();
        let partial = commands.partial(slice::from_ref(&(columns.saturating_sub(NEWEST)..columns)));
        CommandsAnswer {
            missing_nodes: partial.map(|partial| partial.missing).unwrap_or_default(),
            nodes: commands.nodes().map(str::to_owned).collect(),
            commands: all,
            step_ms: commands.step_ms,
            column_unix_ms: commands.ends().to_vec(),
        }
    });
    Ok(Some(answer.await))
}

impl CommandsAnswer {
    /// The nodes that the newest columns are about. `None` if these are all.
    pub(crate) fn only_of(&self) -> Option<Vec<String>> {
        let measured = self.nodes.iter().filter(|node| !self.missing_nodes.contains(node));
        (!self.missing_nodes.is_empty()).then(|| measured.cloned().collect())
    }

    /// The commands that clients use most, with their newest median times in milliseconds. The slowest one comes first.
    pub(crate) fn slowest(&self) -> Vec<(&str, f64)> {
        /// A command with a smaller share of the newest requests is left out.
        const MIN_SHARE: f64 = 0.05;
        let newest = |command: &CommandRates| command.rate.last().copied().unwrap_or_default();
        let least = MIN_SHARE * self.commands.iter().map(newest).sum::<f64>();
        let used = self.commands.iter().filter(|command| newest(command) > 0.0 && newest(command) >= least);
        let mut times: Vec<_> =
            used.filter_map(|command| Some((command.command.as_str(), (*command.median_ms.last()?)?))).collect();
        times.sort_by(|a, b| b.1.total_cmp(&a.1));
        times
    }
}

fn rates(commands: &Commands, command: &Command) -> CommandRates {
    let step_ms = to_f64(commands.step_ms.unsigned_abs());
    let per_second = |counts: Vec<u64>| -> Vec<f64> {
        counts.into_iter().map(|count| rounded(to_f64(count) * 1000.0 / step_ms)).collect()
    };
    let times = commands.times(command, None);
    let took: Vec<_> = (0..commands.ends().len()).map(|column| times.latency(column..column + 1)).collect();
    CommandRates {
        protocol: command.protocol,
        command: command.name.clone(),
        rate: per_second(commands.counts(|requests| command.includes(requests))),
        failed: per_second(
            commands.counts(|requests| command.includes(requests) && requests.outcome == Outcome::Failed),
        ),
        median_ms: took.iter().map(|took| took.map(|took| rounded(took.median_ms))).collect(),
        p99_ms: took.iter().map(|took| took.map(|took| rounded(took.p99_ms))).collect(),
    }
}

/// More digits would be noise.
fn rounded(value: f64) -> f64 {
    (value * 100.0).round() / 100.0
}
