//! What a daemon would record. It leaves that only to daemons that record at least as much, so that no setting is without effect.

use std::fmt;

use crate::{
    matrix::{all, first},
    nodes::Snapshot,
};

/// The settings that decide what is in a history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Needs {
    pub(crate) keep_s: u64,
    pub(crate) max_size: u64,
    pub(crate) hot_keys: bool,
    pub(crate) commands: bool,
}

impl Needs {
    pub(crate) fn of(snapshot: &Snapshot) -> Self {
        let history = &snapshot.config.history;
        let commands = snapshot.additions.node_metrics_url.is_some();
        Self { keep_s: history.keep.as_secs(), max_size: history.max_size, hot_keys: history.hot_keys, commands }
    }

    /// Reads what `Display` writes. `None` if a newer daemon needs something that this one does not know.
    pub(crate) fn parse(query: &str) -> Option<Self> {
        let number = |name| first(query, name).and_then(|number| number.parse().ok()).unwrap_or_default();
        let mut needs = Self { keep_s: number("keep_s"), max_size: number("max_size"), ..Self::default() };
        for extra in all(query, "with") {
            match &*extra {
                "hot_keys" => needs.hot_keys = true,
                "commands" => needs.commands = true,
                _ => return None,
            }
        }
        Some(needs)
    }

    /// Whether a daemon with these settings records all that `other` needs.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        self.keep_s >= other.keep_s
            && self.max_size >= other.max_size
            && self.hot_keys >= other.hot_keys
            && self.commands >= other.commands
    }
}

/// As parameters of a URL.
impl fmt::Display for Needs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "keep_s={}&max_size={}", self.keep_s, self.max_size)?;
        let extras = [("hot_keys", self.hot_keys), ("commands", self.commands)];
        extras.iter().filter(|(_, is_needed)| *is_needed).try_for_each(|(extra, _)| write!(f, "&with={extra}"))
    }
}
