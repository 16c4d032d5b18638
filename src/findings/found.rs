//! A finding, as the daemon knows it and as JSON has it. The library's `Finding` is a view of this.

use std::{ops::Range, sync::Arc};

use serde::{Deserialize, Serialize};

use super::{
    Advice, Severity, Shape,
    baseline::{peak, typical},
    curve::Curve,
    episode::End,
    kind::AnyKind,
    numbers::{median, size},
    timeline::Timeline,
    watch::Seen,
};
use crate::{
    elastickv,
    matrix::{Series, base64_key},
    node_metrics::Partial,
    signals::{Measure, Subject},
    text::escape,
};

/// Something unusual. `openapi.json` describes the fields. Those with a default are not in the answers of earlier daemons.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Found {
    pub(crate) kind: AnyKind,
    pub(crate) severity: Severity,
    pub(crate) series: Series,
    pub(crate) since_unix_ms: i64,
    pub(crate) until_unix_ms: Option<i64>,
    /// Nothing is known about the time after its end.
    #[serde(default)]
    pub(crate) may_still_last: bool,
    #[serde(default)]
    pub(crate) subject: Option<Subject>,
    #[serde(with = "base64_key")]
    pub(crate) start: Vec<u8>,
    #[serde(with = "base64_key")]
    pub(crate) end: Vec<u8>,
    pub(crate) bucket_ids: Vec<String>,
    pub(crate) share: f64,
    pub(crate) rate: f64,
    pub(crate) usual_rate: f64,
    #[serde(default)]
    pub(crate) unit: String,
    pub(crate) raft_group_id: Option<u64>,
    pub(crate) leader: Option<String>,
    pub(crate) shape: Option<Shape>,
    pub(crate) top_keys: Vec<String>,
    #[serde(default)]
    pub(crate) top_names: Vec<String>,
    #[serde(default)]
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) part_of: Option<String>,
    #[serde(default)]
    pub(crate) headline: Option<Headline>,
    pub(crate) summary: String,
    #[serde(default)]
    pub(crate) effect: Option<String>,
    #[serde(default)]
    pub(crate) first_step: Option<String>,
    pub(crate) advice: Vec<Advice>,
    /// Only the daemon that has found it knows this.
    #[serde(skip)]
    pub(crate) evidence: Evidence,
}

/// The answer in large letters: `before`, `subject` and `after` are one sentence.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Headline {
    /// What kind of incident it is, in two or three words.
    pub(crate) title: String,
    pub(crate) before: String,
    pub(crate) subject: String,
    pub(crate) after: String,
}

/// What a finding rests on.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "these facts don't depend on each other")]
pub(crate) struct Evidence {
    pub(crate) measure: Option<Measure>,
    pub(crate) curve: Arc<Curve>,
    /// The level of the curve during the finding, and its baseline.
    pub(crate) value: f64,
    pub(crate) baseline: f64,
    pub(super) peak: f32,
    pub(super) is_in_bursts: bool,
    /// The end of the newest window that was searched.
    pub(super) newest_unix_ms: i64,
    /// Whether the node that was down has just answered. Its finding lasts for some more windows, because it may crash again.
    pub(super) answers_again: bool,
    /// Whether it was as high or as low on earlier days.
    pub(crate) is_done_before: bool,
    /// The limit that the configuration gives it, requests per second.
    pub(crate) limit: Option<f32>,
    /// The hottest keys, also if the caller may not see them.
    pub(crate) hot_keys: Vec<String>,
    /// What they are.
    pub(super) key_kind: Option<elastickv::Kind>,
    /// All ranges that count them.
    pub(super) rows: Vec<String>,
    /// What nodes had to do for them, if that is how they were found.
    pub(super) work: Option<Work>,
    /// Whether its ranges have only bookkeeping.
    pub(super) is_bookkeeping: bool,
    /// The Raft groups of a leader that leads too much, and whether it has led them before.
    pub(super) groups: Vec<u64>,
    pub(super) has_led_before: bool,
    /// The followers that get scripts.
    pub(super) nodes: Vec<String>,
    /// Whose metrics tell it, if not all do.
    pub(crate) partial: Option<Partial>,
    /// Whether keys were searched, and clients send no more than usual at the same time.
    pub(super) is_no_key_hot: bool,
}

/// How often nodes write some keys per second, with what scripts and retries add.
#[derive(Clone, Copy, Debug)]
pub(super) struct Work {
    pub(super) rate: f64,
    pub(super) baseline: f64,
}

impl Found {
    /// A warning without numbers and texts.
    pub(super) fn new(kind: AnyKind, series: Series, subject: Subject, since: i64, until: Option<i64>) -> Self {
        Self {
            kind,
            severity: Severity::Warning,
            series,
            since_unix_ms: since,
            until_unix_ms: until,
            may_still_last: false,
            subject: Some(subject),
            start: Vec::new(),
            end: Vec::new(),
            bucket_ids: Vec::new(),
            share: 0.0,
            rate: 0.0,
            usual_rate: 0.0,
            unit: String::new(),
            raft_group_id: None,
            leader: None,
            shape: None,
            top_keys: Vec::new(),
            top_names: Vec::new(),
            name: String::new(),
            part_of: None,
            headline: None,
            summary: String::new(),
            effect: None,
            first_step: None,
            advice: Vec::new(),
            evidence: Evidence::default(),
        }
    }

    /// The finding of an episode, with its numbers.
    pub(super) fn of(kind: AnyKind, series: Series, line: &Line<'_>, seen: &Seen) -> Self {
        let Line { timeline, values, whole, .. } = *line;
        let (episode, (since, end)) = (&seen.episode, timeline.times(&seen.episode.columns));
        let is_known_to_last =
            episode.end == End::Lasts && !line.is_past && !timeline.has_gap_after(episode.columns.end - 1);
        let until = (!is_known_to_last).then_some(end);
        let known: Vec<usize> = episode.columns.clone().filter(|column| !values[*column].is_nan()).collect();
        let during: Vec<f32> = known.iter().map(|column| values[*column]).collect();
        let mean = during.iter().sum::<f32>() / size(during.len().max(1));
        let value = if episode.is_steady { typical(&during) } else { mean };
        let whole_then = whole.map_or(value, |whole| median(known.iter().map(|column| whole[*column])));
        let evidence = Evidence {
            measure: Some(line.measure),
            curve: Arc::new(Curve::new(timeline, values, whole)),
            value: rounded(value),
            baseline: rounded(seen.baseline.value),
            peak: peak(&during, timeline.step_ms).max(value),
            is_in_bursts: !episode.is_steady,
            newest_unix_ms: timeline.ends.last().copied().unwrap_or_default(),
            ..Evidence::default()
        };
        Self {
            may_still_last: until.is_some() && episode.end != End::Ended,
            share: if whole_then > 0.0 { (value / whole_then).min(1.0).into() } else { 1.0 },
            rate: evidence.value,
            usual_rate: evidence.baseline,
            // That a node is down has no rate.
            unit: if line.measure == Measure::Up { String::new() } else { line.measure.unit().to_owned() },
            evidence,
            ..Self::new(kind, series, line.subject.clone(), seen.since_unix_ms.unwrap_or(since), until)
        }
    }

    /// Notes whether it is within the highest peak and the low hours of earlier days.
    pub(super) fn compared_with(mut self, extremes: Option<(f32, f32)>) -> Self {
        /// The peaks of a real curve differ by about this factor from day to day.
        const SAME: f32 = 1.25;
        self.evidence.is_done_before = extremes.is_some_and(|(peak, low)| match self.kind {
            AnyKind::Drop => self.evidence.value > 0.0 && f64::from(low) <= f64::from(SAME) * self.evidence.value,
            kind => kind.is_load() && self.evidence.peak <= SAME * peak,
        });
        self
    }

    /// How `part_of` names it, for example `hot_range:writes:1797486432000:route:10`.
    pub(crate) fn id(&self) -> String {
        let id = format!("{}:{}:{}", self.kind, self.series, self.since_unix_ms);
        self.bucket_ids.first().map_or(id.clone(), |bucket| format!("{id}:{bucket}"))
    }

    /// Whether this is the same finding of one search. Hot keys in one range, or nodes, that begin in one window have one id.
    pub(crate) fn is(&self, other: &Self) -> bool {
        self.name == other.name && self.id() == other.id()
    }

    /// How links name it among `all`: by its id, and by its name if that is needed.
    pub(crate) fn link(&self, all: &[Self]) -> String {
        let id = self.id();
        let is_shared = all.iter().any(|other| other.name != self.name && other.id() == id);
        if is_shared { format!("{id}~{}", escape(&self.name)) } else { id }
    }

    /// Whether somebody should look at it now.
    pub(crate) fn is_urgent(&self) -> bool {
        self.severity == Severity::Warning && self.until_unix_ms.is_none()
    }

    /// Unix milliseconds.
    pub(crate) fn times(&self) -> Range<i64> {
        self.since_unix_ms..self.until_unix_ms.unwrap_or(i64::MAX)
    }

    /// The windows of the finding, among those with these ends.
    pub(super) fn columns(&self, ends: &[i64]) -> Range<usize> {
        let [first, end] = [self.times().start, self.times().end].map(|time| ends.partition_point(|end| *end <= time));
        first..end.max(first)
    }

    /// How often nodes write its keys per second, if that is far more than clients ask for.
    pub(super) fn repeated(&self) -> Option<f64> {
        /// It is worth a word if nodes write a key so many times for each request. One list alone was seen with 1.3.
        const MANY_MORE: f64 = 1.7;
        self.evidence.work.map(|work| work.rate).filter(|rate| *rate >= MANY_MORE * self.rate)
    }

    /// Whether only that has risen. The clients of a node that is overloaded get no more requests through than before.
    pub(crate) fn has_only_more_work(&self) -> bool {
        self.repeated().is_some() && !self.has_more_requests()
    }

    /// The sampled requests of a job queue varied by less than double.
    pub(super) fn has_more_requests(&self) -> bool {
        self.rate >= 2.0 * self.usual_rate
    }

    /// Whether it is about user keys or their pattern.
    pub(crate) fn is_of_keys(&self) -> bool {
        self.subject.as_ref().is_some_and(|subject| subject.kind().has_user_keys())
    }
}

/// More digits would be noise.
fn rounded(value: f32) -> f64 {
    (f64::from(value) * 1000.0).round() / 1000.0
}

/// A signal on the timeline of a search. NaN: not known.
#[derive(Clone, Copy)]
pub(super) struct Line<'a> {
    pub(super) subject: &'a Subject,
    pub(super) measure: Measure,
    pub(super) timeline: &'a Timeline<'a>,
    pub(super) values: &'a [f32],
    /// What it is a part of.
    pub(super) whole: Option<&'a [f32]>,
    /// As in [`Input`](super::Input).
    pub(super) is_past: bool,
}
