//! How often clients used each command, and how long it took: from the history.

use std::{slice, sync::Arc};

use serde::{Deserialize, Serialize};

use super::{
    matrix::NotReserved,
    metrics::{RecordedMetrics, last_day},
};
use crate::{
    elastickv::{Command, Protocol},
    history::History,
    matrix::MatrixQuery,
    node_metrics::Commands,
    nodes::Context,
    signals::{Measure, Selection, Signals, Subject, SubjectKind},
};

/// The path of the commands.
pub const COMMANDS_PATH: &str = "/admin/api/v1/keyviz/commands";

/// So many columns say whose metrics are known at the end of a time. A node that misses one question is not missing yet.
const NEWEST: usize = 3;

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
    /// The Redis commands that nodes don't have. They are also among the failed requests of the command `unknown`.
    #[serde(default)]
    unsupported: Vec<Unsupported>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Unsupported {
    command: String,
    /// Requests per second. `None`: not known.
    rate: Vec<Option<f64>>,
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
    /// How long half of the successful requests took at most, milliseconds. `None` if there were too few, or if the command
    /// waits for data.
    median_ms: Vec<Option<f64>>,
    /// The same for 99 of 100 requests.
    p99_ms: Vec<Option<f64>>,
    /// Milliseconds per second that the requests took together. `None` if it is not known, or if the command waits for data.
    #[serde(default)]
    time_spent: Vec<Option<f64>>,
}

/// The recorded commands in the time of `query`. `None` if there are none.
pub(crate) async fn commands_answer(
    context: &Context,
    history: &Arc<History>,
    query: &MatrixQuery,
) -> Result<Option<CommandsAnswer>, NotReserved> {
    let times = last_day((query.from_unix_ms, query.to_unix_ms), context.snapshot.clock().now_ms());
    let metrics = RecordedMetrics::read(context, history, times).await?;
    let wanted = Selection { kinds: vec![SubjectKind::Command], ..Selection::of(times) };
    let is_recorded = !metrics.commands.ends().is_empty();
    let answer =
        context.compute(move || is_recorded.then(|| CommandsAnswer::new(&metrics.commands, &metrics.signals(&wanted))));
    Ok(answer.await)
}

impl CommandsAnswer {
    fn new(commands: &Commands, signals: &Signals) -> Self {
        let values = |command: &Command, measure| -> Vec<_> {
            let signal = signals.find(&Subject::Command(command.clone()), measure);
            commands.ends().iter().map(|end| Some(rounded(signal?.at(*end)?.value))).collect()
        };
        // These lists have only numbers. `missing_nodes` tells whose requests are not in them.
        let rate =
            |command: &Command, measure| values(command, measure).into_iter().map(Option::unwrap_or_default).collect();
        let rates = commands.all().into_iter().map(|command| CommandRates {
            rate: rate(&command, Measure::Requests),
            failed: rate(&command, Measure::Failed),
            median_ms: values(&command, Measure::Median),
            p99_ms: values(&command, Measure::P99),
            time_spent: values(&command, Measure::TimeSpent),
            protocol: command.protocol,
            command: command.name,
        });
        let mut all: Vec<_> = rates.collect();
        all.sort_by(|a, b| b.rate.iter().sum::<f64>().total_cmp(&a.rate.iter().sum()));
        let unsupported = signals.signals.iter().filter_map(|signal| match (&signal.subject, signal.measure) {
            (Subject::Command(command), Measure::Unsupported) => {
                Some(Unsupported { command: command.name.clone(), rate: values(command, Measure::Unsupported) })
            }
            _ => None,
        });
        let columns = commands.ends().len();
        let partial = commands.partial(slice::from_ref(&(columns.saturating_sub(NEWEST)..columns)));
        Self {
            missing_nodes: partial.map(|partial| partial.missing).unwrap_or_default(),
            nodes: commands.nodes().map(str::to_owned).collect(),
            commands: all,
            unsupported: unsupported.collect(),
            step_ms: commands.step_ms,
            column_unix_ms: commands.ends().to_vec(),
        }
    }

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

/// More digits would be noise.
fn rounded(value: f64) -> f64 {
    (value * 100.0).round() / 100.0
}
