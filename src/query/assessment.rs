//! The answer to the question what is unusual: as the daemon has it, and as the library has it.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{self, DeserializeOwned},
};
use serde_json::Value;

use crate::{
    findings::{self, AnyKind, Baselines, Finding, Found, Habit, Quiet, Returning, Severity, converted, released},
    history::{Event, NodeEventKind},
    matrix::Series,
    signals::Subject,
    times::HOUR_MS,
};

/// Restarts are news for this time. Milliseconds.
const NEWS_MS: i64 = HOUR_MS;

/// The answer as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Findings {
    /// When the answer was made.
    pub generated_at: Timestamp,
    /// Width of the columns that were looked at, milliseconds.
    pub step_ms: Option<i64>,
    /// Whether all nodes responded.
    pub complete: bool,
    /// The most important one first. Kinds that only a newer daemon knows are left out.
    #[serde(deserialize_with = "known_findings")]
    pub findings: Vec<Finding>,
    /// The hottest range of each series, for the metrics.
    #[serde(default)]
    pub hottest: Vec<Hottest>,
}

/// The findings with what else the library tells. Programs that use this crate construct [`Findings`] with all its fields, so what was added since is
/// here.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FindingsAnswer {
    /// What is unusual.
    #[serde(flatten)]
    pub unusual: Findings,
    /// What comes at the same time each day or each week. Earlier daemons don't tell.
    #[serde(default, deserialize_with = "understood")]
    pub returning: Vec<Returning>,
    /// Who did not answer: the ids of the nodes, or their names if the ids are not known.
    #[serde(default)]
    pub missing_nodes: BTreeSet<String>,
    /// Which nodes restarted in this time, or in the last hour. `None` if none did. It may have been planned, so it is no finding.
    /// But if clients had errors, this is probably why.
    #[serde(default)]
    pub restarts: Option<Restarts>,
}

/// Nodes that forgot their windows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restarts {
    /// Their ids, ascending.
    pub nodes: Vec<String>,
    /// When the last one began to count again, Unix milliseconds.
    pub since_unix_ms: i64,
    /// For example `n1, n2 restarted, the last one at 13:59 UTC`.
    pub summary: String,
}

impl Restarts {
    /// From what happened to nodes, the oldest first.
    pub(super) fn new(
        events: &[Event],
        from_unix_ms: Option<i64>,
        to_unix_ms: Option<i64>,
        now_ms: i64,
    ) -> Option<Self> {
        /// So many are named.
        const MOST: usize = 3;
        let to = to_unix_ms.unwrap_or(i64::MAX);
        let from = from_unix_ms.unwrap_or_else(|| to.min(now_ms).saturating_sub(NEWS_MS));
        let is_wanted = |event: &&Event| event.what == NodeEventKind::Restarted && (from..to).contains(&event.unix_ms);
        let since_unix_ms = events.iter().rfind(is_wanted)?.unix_ms;
        let nodes: BTreeSet<_> = events.iter().filter(is_wanted).map(|event| event.node.clone()).collect();
        let nodes: Vec<_> = nodes.into_iter().collect();
        let who = if nodes.len() > MOST { format!("{} nodes", nodes.len()) } else { nodes.join(", ") };
        let last = if nodes.len() > 1 { ", the last one" } else { "" };
        let summary = format!("{who} restarted{last} at {}", findings::time(since_unix_ms, now_ms));
        Some(Self { nodes, since_unix_ms, summary })
    }
}

/// What the daemon knows and tells. The released types are views of this. `openapi.json` describes the fields.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Assessment {
    pub(crate) generated_at: Timestamp,
    pub(crate) step_ms: Option<i64>,
    pub(crate) complete: bool,
    #[serde(deserialize_with = "known_found")]
    pub(crate) findings: Vec<Found>,
    #[serde(default)]
    pub(crate) hottest: Vec<Hottest>,
    #[serde(default, deserialize_with = "understood")]
    pub(crate) returning: Vec<Habit>,
    #[serde(default)]
    pub(crate) missing_nodes: BTreeSet<String>,
    #[serde(default)]
    pub(crate) no_node_answers: bool,
    #[serde(default)]
    pub(crate) restarts: Option<Restarts>,
    /// Earlier daemons don't tell.
    #[serde(default)]
    pub(crate) quiet: Option<Quiet>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) baselines: Option<Baselines>,
}

impl Assessment {
    /// The most important finding of each incident.
    pub(crate) fn incidents(&self) -> impl Iterator<Item = &Found> {
        self.findings.iter().filter(|finding| finding.part_of.is_none())
    }

    /// Whether a warning lasts. If no node answers, one whose end is not known counts, too.
    pub(crate) fn has_warning(&self) -> bool {
        let may_last =
            |found: &Found| self.no_node_answers && found.may_still_last && found.severity == Severity::Warning;
        self.findings.iter().any(|found| found.is_urgent() || may_last(found))
    }

    /// How a link names one of its findings.
    pub(crate) fn link(&self, finding: &Found) -> String {
        finding.link(&self.findings)
    }

    /// They are as large as all the rest, and only the page wants them.
    pub(crate) fn without_baselines(self) -> Self {
        Self { baselines: None, ..self }
    }

    /// What programs that use this crate know of it.
    pub(crate) fn released(&self) -> Findings {
        let Self { generated_at, step_ms, complete, .. } = *self;
        Findings { generated_at, step_ms, complete, findings: released(&self.findings), hottest: self.hottest.clone() }
    }
}

impl From<&Findings> for Assessment {
    fn from(Findings { generated_at, step_ms, complete, findings, hottest }: &Findings) -> Self {
        Self {
            generated_at: *generated_at,
            step_ms: *step_ms,
            complete: *complete,
            findings: findings.iter().filter_map(converted).collect(),
            hottest: hottest.clone(),
            returning: Vec::new(),
            missing_nodes: BTreeSet::new(),
            no_node_answers: false,
            restarts: None,
            quiet: None,
            baselines: None,
        }
    }
}

impl From<&FindingsAnswer> for Assessment {
    fn from(FindingsAnswer { unusual, returning, missing_nodes, restarts }: &FindingsAnswer) -> Self {
        let returning = returning.iter().filter_map(converted).collect();
        Self { returning, missing_nodes: missing_nodes.clone(), restarts: restarts.clone(), ..unusual.into() }
    }
}

/// Those that this version understands.
fn understood<'de, D: Deserializer<'de>, T: DeserializeOwned>(deserializer: D) -> Result<Vec<T>, D::Error> {
    Ok(Vec::<Value>::deserialize(deserializer)?.into_iter().filter_map(|one| T::deserialize(one).ok()).collect())
}

/// Kinds that only a newer daemon knows are left out. Their symptoms then stand for themselves.
fn known_found<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Found>, D::Error> {
    let mut all = Vec::<Value>::deserialize(deserializer)?;
    all.retain(|finding| AnyKind::deserialize(&finding["kind"]).is_ok());
    let found = all.into_iter().map(|mut finding| {
        // It may be of a newer sort, too.
        if let Some(subject) = finding.get_mut("subject").filter(|subject| Subject::deserialize(&**subject).is_err()) {
            subject.take();
        }
        let mut found = Found::deserialize(finding).map_err(de::Error::custom)?;
        found.part_of.take_if(|cause| cause.split(':').next().and_then(AnyKind::parse).is_none());
        Ok(found)
    });
    found.collect()
}

fn known_findings<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Finding>, D::Error> {
    Ok(released(&known_found(deserializer)?))
}

impl Findings {
    /// The most important finding of each incident.
    pub fn incidents(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| finding.part_of.is_none())
    }
}

/// The range with the most traffic in the newest complete column, without bookkeeping.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Hottest {
    /// What was counted.
    pub series: Series,
    /// Its rate per second.
    pub rate: f64,
    /// Its share of the series, from 0 to 1.
    pub share: f64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarts_of_the_last_hour_or_of_the_wanted_time_are_named() {
        const MINUTE: i64 = 60_000;
        let restart = |(minute, node): &(i64, &str)| Event {
            unix_ms: minute * MINUTE,
            node: (*node).to_owned(),
            what: NodeEventKind::Restarted,
        };
        let events: Vec<_> = [(10, "n9"), (100, "n2"), (110, "n1"), (119, "n2")].iter().map(restart).collect();
        let named = |events: &[Event], from: Option<i64>, to: Option<i64>| {
            let [from_unix_ms, to_unix_ms] = [from, to].map(|minute| minute.map(|minute| minute * MINUTE));
            Restarts::new(events, from_unix_ms, to_unix_ms, 120 * MINUTE).map(|restarts| restarts.summary)
        };
        let both = "n1, n2 restarted, the last one at 01:59 UTC";
        assert_eq!(named(&events, None, None).as_deref(), Some(both));
        assert_eq!(named(&events, None, Some(30)).as_deref(), Some("n9 restarted at 00:10 UTC"));
        assert_eq!(named(&events, Some(30), Some(90)), None);
        let all: Vec<_> = (0..5).map(|node| Event { node: format!("n{node}"), ..events[1].clone() }).collect();
        assert_eq!(named(&all, None, None).as_deref(), Some("5 nodes restarted, the last one at 01:40 UTC"));
    }
}
