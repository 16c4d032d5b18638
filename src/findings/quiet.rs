//! What to say if no warning lasts. Without enough data, that is no all-clear.

use std::slice;

use serde::{Deserialize, Serialize};

use super::{
    baseline::MIN_MEMORY,
    episode::MIN_WINDOWS,
    input::Presence,
    kind::AnyKind,
    of_metrics::{Beginning, Metrics},
    timeline::Timeline,
};
use crate::{
    node_metrics::{Commands, Partial},
    text::{escape, listed},
};

/// The windows for a baseline, and those for an episode.
const NEEDED: usize = MIN_MEMORY + MIN_WINDOWS;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Quiet {
    /// Whether there is enough data to say that nothing is unusual.
    pub(crate) known: bool,
    pub(crate) text: String,
}

/// How many of the newest windows can be compared with each other.
pub(super) fn comparable(timeline: &Timeline<'_>) -> usize {
    timeline.breaks.iter().rev().take_while(|is_break| !**is_break).count()
}

impl Quiet {
    /// `windows` can be compared with each other. Without `has_all`, a series is missing.
    pub(super) fn new(
        windows: usize,
        metrics: Option<&Metrics>,
        beginning: Option<&Beginning>,
        nodes: &Presence,
        has_all: bool,
    ) -> Self {
        if let Some(beginning) = beginning {
            return Self { known: false, text: too_new(beginning) };
        }
        let missing: Vec<_> = nodes.missing.iter().map(|node| escape(node)).collect();
        let unknown = match windows {
            0 => Some("There is no data, so nobody knows whether something is unusual.".to_owned()),
            1..NEEDED => Some(format!(
                "It is too early to tell: a finding needs {NEEDED} windows, and only {windows} can be compared."
            )),
            _ if nodes.no_node_answers => {
                Some("No node answers, so nothing is known about the time after the history.".to_owned())
            }
            _ if !missing.is_empty() => {
                Some(format!("The traffic of {} is not known. The rest is as usual.", listed(&missing)))
            }
            _ if !has_all => Some("Only a part of the traffic was searched. That part is as usual.".to_owned()),
            _ => None,
        };
        unknown.map_or_else(|| Self { known: true, text: usual(metrics) }, |text| Self { known: false, text })
    }
}

fn too_new(Beginning { kind, command }: &Beginning) -> String {
    let what = if *kind == AnyKind::Errors { "fails much more often" } else { "takes much longer" };
    format!(
        "In the newest window, {} {what} than usual. It is too early to tell: a finding needs {MIN_WINDOWS} such windows.",
        escape(command)
    )
}

/// What was looked at, and what was not.
fn usual(metrics: Option<&Metrics>) -> String {
    let newest = |commands: &Commands| commands.ends().len().saturating_sub(NEEDED)..commands.ends().len();
    let commands = metrics.map(|metrics| &metrics.commands).filter(|commands| {
        newest(commands).len() == NEEDED && commands.nodes().any(|node| commands.knows(node, &newest(commands)))
    });
    let Some(commands) = commands else {
        return "Reads, writes and bytes are as usual. Response times and errors are not known.".to_owned();
    };
    let partial = commands.partial(slice::from_ref(&newest(commands)));
    let (on, note) = (Partial::on(partial.as_ref()), Partial::note(partial.as_ref()));
    format!("Reads, writes and bytes are as usual, and so are response times and errors{on}.{note}")
}
