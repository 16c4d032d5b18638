//! Findings as the library has them. These types are released, so they can't get new kinds or fields: they are views of `Found`.

use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{
    correlate::{self, Context},
    found::Found,
    kind::AnyKind,
};
use crate::{
    matrix::{Series, base64_key},
    words::words,
};

words! {
    /// How the writes are spread over the user keys.
    pub enum Shape {
        /// One key has at least half of them.
        OneKey = "one_key",
        /// The first ten keys have at least half of them.
        FewKeys = "few_keys",
        /// Ten keys have less than half of them.
        ManyKeys = "many_keys",
    }
}

words! {
    /// What happened.
    pub enum Kind {
        /// One user key has much of the traffic.
        HotKey = "hot_key",
        /// A few adjacent ranges have much of the traffic.
        HotRange = "hot_range",
        /// Like a hot range, but it moves through the key space in one direction.
        Moving = "moving",
        /// One pass over at least half of all ranges.
        Scan = "scan",
        /// The whole series is unusually high.
        Surge = "surge",
        /// The whole series is unusually low.
        Drop = "drop",
        /// One node leads the groups that have most of the writes.
        LeaderSkew = "leader_skew",
        /// Raft groups have different leaders, so Redis writes to some keys fail.
        LeadersApart = "leaders_apart",
        /// One command or one table has many more reads than usual.
        HotReads = "hot_reads",
        /// Many requests fail.
        Errors = "errors",
        /// Clients wait longer than usual, and nothing else explains it.
        Slow = "slow",
    }
}

words! {
    /// How serious it is.
    pub enum Severity {
        /// Somebody should look at it.
        Warning = "warning",
        /// It may be normal: it has always been so, or it was so before and hurts nobody.
        Info = "info",
    }
}

/// Something unusual in one series.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    /// What happened.
    pub kind: Kind,
    /// How serious it is. It stays the same when the finding has ended.
    pub severity: Severity,
    /// What was counted.
    pub series: Series,
    /// The start of the first unusual window.
    pub since_unix_ms: i64,
    /// The end of the last unusual window. `None` while it lasts.
    pub until_unix_ms: Option<i64>,
    /// The first affected key. Empty means no limit, or that the whole series is affected.
    #[serde(with = "base64_key")]
    pub start: Vec<u8>,
    /// The first key after the affected ranges. Empty as for `start`.
    #[serde(with = "base64_key")]
    pub end: Vec<u8>,
    /// The affected ranges. Empty if the whole series is affected.
    pub bucket_ids: Vec<String>,
    /// Their share of the series, from 0 to 1.
    pub share: f64,
    /// Their usual rate during the finding, per second.
    pub rate: f64,
    /// Their usual rate before, per second.
    pub usual_rate: f64,
    /// The Raft group with most of this traffic. `None` if it is not known.
    pub raft_group_id: Option<u64>,
    /// The node that leads this group. `None` if it is not known.
    pub leader: Option<String>,
    /// How the writes are spread over the user keys. `None` if it is not known.
    pub shape: Option<Shape>,
    /// The hottest user keys as text, the hottest first. Empty if they are not known.
    pub top_keys: Vec<String>,
    /// The same keys as people call them, such as `user:42 (hash)` or `queue mail`.
    #[serde(default)]
    pub top_names: Vec<String>,
    /// What is affected, as people call it: `user:42 (hash)`, `table orders`, or the ends of a key range.
    #[serde(default)]
    pub name: String,
    /// The [`id`](Self::id) of a more important finding about the same incident, such as the same range in another series.
    #[serde(default)]
    pub part_of: Option<String>,
    /// What happened, in a sentence or two.
    pub summary: String,
    /// What helps.
    pub advice: Vec<Advice>,
}

impl Finding {
    /// How links name it, for example `hot_range:writes:1797486432000:route:10`.
    pub fn id(&self) -> String {
        let id = format!("{}:{}:{}", self.kind, self.series, self.since_unix_ms);
        self.bucket_ids.first().map_or(id.clone(), |bucket| format!("{id}:{bucket}"))
    }

    /// Whether somebody should look at it now.
    pub fn is_urgent(&self) -> bool {
        self.severity == Severity::Warning && self.until_unix_ms.is_none()
    }
}

/// Something that helps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Advice {
    /// What to do, and why.
    pub text: String,
    /// The command that does it, if there is one.
    pub command: Option<String>,
}

/// Removes findings about reads that are only the shadow of writes, sets [`Finding::part_of`], and sorts by importance.
/// [`find`](super::find) does this already.
pub fn mark_same_incident(findings: &mut Vec<Finding>, step_ms: i64) {
    let (mut all, context) =
        (findings.iter().filter_map(converted).collect(), Context { step_ms, ..Context::default() });
    correlate::remove_checks(&mut all, context);
    correlate::link(&mut all, &[], context);
    *findings = released(&all);
}

/// The findings of released kinds. One whose cause is left out stands for itself.
pub(crate) fn released(all: &[Found]) -> Vec<Finding> {
    let mut findings: Vec<Finding> = all.iter().filter_map(converted).collect();
    let left_out: Vec<_> = all.iter().filter(|found| !found.kind.is_released()).map(Found::id).collect();
    for finding in &mut findings {
        finding.part_of.take_if(|cause| left_out.contains(cause));
    }
    findings
}

/// The same as another type. JSON defines which fields the views have in common. `None` if that type does not know its kind.
pub(crate) fn converted<T: DeserializeOwned>(from: &impl Serialize) -> Option<T> {
    serde_json::to_value(from).and_then(serde_json::from_value).ok()
}

impl AnyKind {
    /// Whether earlier daemons and their alert rules know it.
    pub(crate) fn is_released(self) -> bool {
        Kind::parse(self.as_str()).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(kind: Kind, series: Series, since: i64, until: Option<i64>, bucket: &str) -> Finding {
        let json = serde_json::json!({
            "kind": kind, "severity": "warning", "series": series, "since_unix_ms": since, "until_unix_ms": until,
            "start": "", "end": "", "bucket_ids": [bucket], "share": 0.5, "usual_rate": 1.0,
            "rate": if series == Series::Reads { 60.0 } else { 10.0 },
            "raft_group_id": null, "leader": null, "shape": null, "top_keys": [], "summary": "", "advice": [],
        });
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn a_range_that_is_hot_in_several_series_is_one_incident() {
        let mut findings = vec![
            finding(Kind::HotKey, Series::Writes, 1000, None, "a"),
            finding(Kind::HotRange, Series::Reads, 1020, Some(5000), "a"),
            finding(Kind::HotRange, Series::Reads, 1000, Some(6000), "b"),
            finding(Kind::HotRange, Series::WriteBytes, 2000, None, "a"),
        ];
        mark_same_incident(&mut findings, 10);
        let shown: Vec<_> = findings.iter().map(|finding| (finding.id(), finding.part_of.clone())).collect();
        let ids = [
            "hot_range:write_bytes:2000:a",
            "hot_key:writes:1000:a",
            "hot_range:reads:1000:b",
            "hot_range:reads:1020:a",
        ];
        let parts = [None, None, None, Some("hot_key:writes:1000:a")];
        assert_eq!(shown, [0, 1, 2, 3].map(|nth| (ids[nth].to_owned(), parts[nth].map(str::to_owned))));
    }

    #[test]
    fn reads_that_come_with_writes_are_no_finding() {
        let writes = finding(Kind::HotKey, Series::Writes, 1000, None, "a");
        let found = |rate: f64, since: i64| {
            let reads = Finding { rate, ..finding(Kind::HotRange, Series::Reads, since, None, "b") };
            let mut findings = vec![writes.clone(), reads];
            mark_same_incident(&mut findings, 10);
            findings.len()
        };
        assert_eq!([found(30.0, 1010), found(60.0, 1010), found(30.0, 2000)], [1, 2, 2]);
    }
}
