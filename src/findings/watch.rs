//! Applies one rule to one signal: compares each window with the baseline, and gives the result to the tracker. While an episode
//! lasts, the baseline stays as it was before.

use super::{
    baseline::{Baseline, MIN_MEMORY, Pair, Season, typical},
    earlier::Hours,
    episode::{End, Episode, MIN_WINDOWS, State, TOLERANCE, Tracker},
    numbers::size,
    rules::{Rule, SHARE_RISE, Test},
    timeline::Timeline,
};
use crate::{signals::SubjectKind, times::HOUR_MS};

/// On Sundays, traffic can be far from the daily rhythm all the time. So it must also change by this factor.
const CHANGE: f32 = 1.5;
/// After a long surge or drop, the usual level may be another one. So it has also ended when the traffic goes back by this factor.
const RETURN: f32 = 2.0;
/// With so much of the traffic, a key is hot also if the cluster was idle before.
const WAKING_SHARE: f32 = 0.5;
/// With several hot keys, each has a small share. So its share of the usual traffic counts, if it has this much of all.
pub(super) const LEAST_SHARE: f32 = 0.05;

/// An episode of a signal.
#[derive(Clone, Debug)]
pub(super) struct Seen {
    pub(super) episode: Episode,
    pub(super) baseline: Pair,
    /// When it began, if that was before the first window.
    pub(super) since_unix_ms: Option<i64>,
}

impl Seen {
    /// When it began, Unix milliseconds.
    pub(super) fn since(&self, timeline: &Timeline<'_>) -> i64 {
        self.since_unix_ms.unwrap_or_else(|| timeline.times(&self.episode.columns).0)
    }
}

pub(super) struct Watch<'a> {
    rule: Rule,
    timeline: &'a Timeline<'a>,
    /// The least change that matters.
    pub(super) least: f32,
    season: Season,
    value: Baseline,
    whole: Baseline,
    tracker: Tracker,
    /// The baseline of what is open, and its windows. Both are without the daily rhythm.
    frozen: Option<Pair>,
    held: Vec<Pair>,
    /// Since when it was unusual in the hours before the first window.
    since_unix_ms: Option<i64>,
    /// For how many windows a pattern has had much more, although the whole has not.
    renamed: usize,
    /// The whole in the last usual windows. Its baseline can have other incidents in it.
    whole_lately: f32,
    newest: State,
    seen: Vec<Seen>,
}

impl<'a> Watch<'a> {
    /// `values` are those of all windows. They tell the daily rhythm.
    pub(super) fn new(rule: Rule, timeline: &'a Timeline<'a>, values: &[f32], earlier: &Hours) -> Self {
        let season = if rule.follows_season() {
            let hours = earlier.iter().map(|(end, hour)| (end - HOUR_MS / 2, hour.value));
            Season::of(hours.chain(values.iter().enumerate().map(|(column, value)| (timeline.middle(column), *value))))
        } else {
            Season::default()
        };
        let mut watch = Self {
            rule,
            timeline,
            least: rule.least_in(timeline.seconds()),
            season,
            value: Baseline::new(timeline.memory),
            whole: Baseline::new(timeline.memory),
            tracker: rule.tracker(timeline.step_ms),
            frozen: None,
            held: Vec::new(),
            since_unix_ms: None,
            renamed: 0,
            whole_lately: f32::NAN,
            newest: State::Unknown,
            seen: Vec::new(),
        };
        // Without the daily rhythm, each morning would be a surge in columns of an hour.
        if watch.season.is_known() || !rule.follows_season() {
            watch.warm_up(earlier);
        }
        watch
    }

    /// Goes through the hours before the first window, so that an incident of days keeps its baseline and its start.
    fn warm_up(&mut self, earlier: &Hours) {
        let mut tracker = Tracker::default();
        for (nth, (end, hour)) in earlier.iter().enumerate() {
            let factor = self.season.at(end - HOUR_MS / 2);
            let (state, baseline) = (self.state(*hour, factor, factor), self.baseline());
            tracker.step(nth, state);
            self.frozen = tracker.open().and(baseline);
            if tracker.open().is_none() && state != State::Unknown {
                self.value.learn_hour(hour.value / factor);
                self.whole.learn_hour(hour.whole / factor);
            }
        }
        self.frozen = None;
        let open = tracker.open().filter(|open| open.end == earlier.len());
        self.since_unix_ms = open.map(|open| earlier[open.start].0 - HOUR_MS);
    }

    /// The baseline of the signal, and since when it was unusual before the first window.
    pub(super) fn into_baseline(self) -> (Baseline, Option<i64>) {
        (self.value, self.since_unix_ms)
    }

    /// The next windows can't be compared with the earlier ones.
    pub(super) fn restart(&mut self) {
        self.value.restart();
        self.whole.restart();
    }

    /// Whether the newest window was unusual.
    pub(super) fn is_open(&self) -> bool {
        self.frozen.is_some()
    }

    /// The baseline for the next window, without the daily rhythm.
    pub(super) fn baseline(&self) -> Option<Pair> {
        self.frozen.or_else(|| match self.rule.test {
            Test::Above | Test::Below => Some(Pair { value: self.value.level().unwrap_or_default(), whole: 0.0 }),
            Test::Part { .. } => {
                let (level, whole) = (self.value.level()?, self.whole.level()?);
                let others_before = self.whole.long()? - self.value.long()?;
                let value =
                    self.value.before_ramp(if others_before > 0.0 { (whole - level) / others_before } else { 1.0 })?;
                Some(Pair { value, whole: whole - level + value })
            }
            Test::Worsens { .. } => Some(Pair { value: self.value.before_ramp(1.0)?, whole: 0.0 }),
            Test::Rises { .. } | Test::Falls { .. } => {
                Some(Pair { value: self.value.level()?, whole: self.whole.level()? })
            }
        })
    }

    /// All episodes in these windows.
    pub(super) fn over(self, values: &[f32], whole: Option<&[f32]>) -> Vec<Seen> {
        self.after(values, whole).finish()
    }

    /// Whether the newest window is beyond the thresholds.
    pub(super) fn is_hot(&self) -> bool {
        self.newest == State::Hot
    }

    /// Goes through these windows.
    pub(super) fn after(mut self, values: &[f32], whole: Option<&[f32]>) -> Self {
        for (column, &value) in values.iter().enumerate().take(self.timeline.len()) {
            self.step(column, Pair { value, whole: whole.map_or(value, |whole| whole[column]) });
        }
        self
    }

    pub(super) fn step(&mut self, column: usize, now: Pair) {
        let (timeline, factor) = (self.timeline, self.season.at(self.timeline.middle(column)));
        let wakes = timeline.wakes[column] && self.rule.is_about_traffic();
        if wakes && self.rule.of == SubjectKind::Key && now.value >= WAKING_SHARE * now.whole {
            self.frozen.get_or_insert_default();
        }
        if timeline.breaks[column] || wakes {
            self.restart();
        }
        let before = self.season.at(timeline.middle(column.saturating_sub(timeline.memory / 2)));
        let steady = Pair { value: now.value / factor, whole: now.whole / factor };
        let state = match self.state(now, factor, before) {
            // A node that does not answer is no drop.
            State::Hot | State::Warm if self.rule.falls() && !timeline.complete[column] => State::Unknown,
            State::Hot | State::Warm if self.has_returned(steady.value) => {
                let episode = self.tracker.close(End::Ended);
                self.close(episode);
                State::Usual
            }
            state => state,
        };
        self.newest = state;
        self.notice_new_name(state, now);
        let (baseline, episode) = (self.baseline(), self.tracker.step(column, state));
        if state != State::Unknown && (!timeline.partial[column] || self.tracker.open().is_some()) {
            self.held.push(steady);
        }
        if self.tracker.open().is_some() {
            self.frozen = baseline;
        } else {
            self.close(episode);
        }
    }

    /// If keys have only got another pattern, its level is usual at once. Otherwise, it would look like a ramp later.
    fn notice_new_name(&mut self, state: State, now: Pair) {
        if state == State::Usual {
            self.whole_lately =
                if self.whole_lately.is_nan() { now.whole } else { self.whole_lately.midpoint(now.whole) };
        }
        let is_refused = state == State::Warm && self.frozen.is_none() && self.rule.of == SubjectKind::Pattern;
        let is_renamed = is_refused && self.baseline().is_some_and(|baseline| self.passes(now, baseline, 1.0));
        self.renamed = if is_renamed { self.renamed + 1 } else { 0 };
        if self.renamed >= MIN_WINDOWS {
            self.value.assume(now.value);
        }
    }

    pub(super) fn finish(mut self) -> Vec<Seen> {
        let episode = self.tracker.finish(self.timeline.len());
        self.close(episode);
        self.seen
    }

    /// What was no episode is a part of what is usual.
    fn close(&mut self, episode: Option<Episode>) {
        let episode = episode.filter(|episode| self.is_sure(episode));
        if let Some((episode, baseline)) = episode.zip(self.frozen) {
            if self.rule.follows_season() && episode.columns.len() > self.timeline.memory {
                // The windows before it are too old.
                self.restart();
            }
            let factor = self.season.at(self.timeline.middle(episode.columns.start));
            let baseline = Pair { value: baseline.value * factor, whole: baseline.whole * factor };
            let since_unix_ms = self.since_unix_ms.filter(|_| episode.columns.start < MIN_WINDOWS);
            self.seen.push(Seen { episode, baseline, since_unix_ms });
            self.held.clear();
        }
        self.frozen = None;
        for held in self.held.drain(..) {
            self.value.learn(held.value);
            self.whole.learn(held.whole);
        }
    }

    /// Bursts and sampled patterns must also be unusual on average. Otherwise, they can be the chance of sampling.
    fn is_sure(&self, episode: &Episode) -> bool {
        let is_enough = episode.is_steady && self.rule.of != SubjectKind::Pattern;
        let most = if episode.is_steady { 2 * self.timeline.memory } else { usize::MAX };
        let held = &self.held[..episode.columns.len().min(self.held.len()).min(most)];
        let mean = |part: fn(&Pair) -> f32| held.iter().map(part).sum::<f32>() / size(held.len());
        let mean = Pair { value: mean(|pair| pair.value), whole: mean(|pair| pair.whole) };
        is_enough
            || matches!(self.rule.test, Test::Above | Test::Below)
            || self.frozen.is_some_and(|baseline| self.passes(mean, baseline, 1.0))
    }

    fn has_returned(&self, value: f32) -> bool {
        let is_long = self.rule.follows_season() && self.held.len() > 2 * self.timeline.memory;
        let Some((lately, baseline)) =
            self.held.last_chunk::<{ 2 * MIN_MEMORY }>().zip(self.frozen).filter(|_| is_long)
        else {
            return false;
        };
        let lately = typical(&lately.map(|pair| pair.value));
        match self.rule.test {
            Test::Falls { fall } => value > RETURN * lately.max(baseline.value / fall / RETURN / RETURN),
            _ => value * RETURN < lately,
        }
    }

    /// `factor` is that of the daily rhythm, and `before` the one at the time of the baseline.
    fn state(&self, now: Pair, factor: f32, before: f32) -> State {
        if now.value.is_nan() || now.whole.is_nan() {
            return State::Unknown;
        }
        let Some(steady) = self.baseline() else { return State::Usual };
        let baseline = Pair { value: steady.value * factor, whole: steady.whole * factor };
        let may_begin = match self.rule.test {
            _ if self.frozen.is_some() => true,
            // Otherwise, it may only be the end of a quiet time.
            Test::Rises { .. } => now.value >= CHANGE * self.value.highest() * before,
            Test::Falls { .. } => now.value * CHANGE <= steady.value * before,
            // Otherwise, the same keys may only have got another name or pattern.
            Test::Part { .. } if self.rule.of == SubjectKind::Pattern => {
                2.0 * (now.whole - baseline.whole.min(self.whole_lately)) >= now.value - baseline.value
            }
            _ => true,
        };
        match (self.passes(now, baseline, 1.0) && may_begin, self.passes(now, baseline, TOLERANCE)) {
            (true, _) => State::Hot,
            (_, true) => State::Warm,
            _ => State::Usual,
        }
    }

    /// Whether it is beyond this `part` of the thresholds.
    fn passes(&self, Pair { value, whole }: Pair, baseline: Pair, part: f32) -> bool {
        let rises = |rise: f32| value >= part * rise * baseline.value && value - baseline.value >= part * self.least;
        match self.rule.test {
            Test::Part { rise, share, .. } => {
                let among_usual = baseline.whole - baseline.value + value;
                let is_one_of_several = self.rule.of == SubjectKind::Key && value >= LEAST_SHARE * whole;
                let among = if is_one_of_several { whole.min(among_usual) } else { whole };
                let (then, now) = if self.rule.is_against_the_rest {
                    (baseline.whole - baseline.value, whole - value)
                } else {
                    (baseline.whole, whole)
                };
                let usual_share = baseline.value / then.max(self.least);
                rises(rise) && value >= part * share * among && value >= part * SHARE_RISE * usual_share * now
            }
            Test::Rises { rise, share } => rises(rise) && value >= part * share * whole,
            // The whole has the hot spots, too: traffic that moves to one of them is no drop.
            Test::Falls { fall } => {
                baseline.value >= self.least && value.max(whole * part) * part * fall <= baseline.value
            }
            Test::Worsens { rise } => rises(rise),
            Test::Above => value >= part * self.least,
            Test::Below => value * part <= self.least,
        }
    }
}

impl Rule {
    fn follows_season(&self) -> bool {
        matches!(self.test, Test::Rises { .. } | Test::Falls { .. })
    }

    fn falls(&self) -> bool {
        matches!(self.test, Test::Falls { .. })
    }

    /// Whether clients that start would look like it.
    fn is_about_traffic(&self) -> bool {
        self.kind.is_load() && self.test != Test::Above
    }
}
