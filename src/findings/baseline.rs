//! What is usual for a signal. All rules use this one estimator.
//!
//! The baseline is the median of the preceding windows, without those of incidents. A slow ramp would lift it, so there is a second,
//! longer memory: the baselines of the last day. And if there are three days of data, a [`Season`] tells the daily rhythm.

use std::collections::BTreeMap;

use super::{
    episode::MIN_WINDOWS,
    numbers::{median, seconds, size},
};
use crate::times::{HOUR_MS, MINUTE_MS};

/// Fewer windows than this don't say what is usual.
pub(super) const MIN_MEMORY: usize = 5;
/// How many earlier baselines are kept, one for each time that the windows were replaced. With windows of a minute, that is a day.
const LEVELS: usize = 48;
/// The long memory counts if the baseline has risen above it by this factor. Medians of quiet real clusters varied by less.
const CREEP: f32 = 1.5;

const HOURS: usize = 24;
/// With fewer days, an incident on one of them would look like the rhythm.
const MIN_DAYS: usize = 3;
/// The least part of the day's level that an hour has, so that the first requests after a night without any are no surge.
const LEAST_FACTOR: f32 = 0.02;

/// A signal and the whole that it is a part of, in one window or as their baselines. NaN: not known.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pair {
    pub(super) value: f32,
    pub(super) whole: f32,
}

/// The usual value of some windows. A sampled or rare signal has many zeros, and its median would make each request look unusual.
/// So it gets the mean.
pub(crate) fn typical(values: &[f32]) -> f32 {
    let zeros = values.iter().filter(|value| **value == 0.0).count();
    if zeros * 4 > values.len() {
        values.iter().sum::<f32>() / size(values.len())
    } else {
        median(values.iter().copied())
    }
}

/// The same without the windows that are not known.
pub(super) fn level(values: &[f32]) -> f32 {
    typical(&values.iter().copied().filter(|value| !value.is_nan()).collect::<Vec<_>>())
}

/// The highest level that was held for some minutes. One window alone says nothing about what a cluster can bear.
pub(super) fn peak(values: &[f32], step_ms: i64) -> f32 {
    /// Old columns of the history are so wide.
    const WIDE_MS: i64 = 10 * MINUTE_MS;
    let held = values.windows(if step_ms >= WIDE_MS { 1 } else { MIN_WINDOWS.min(values.len()).max(1) });
    held.map(|some| some.iter().copied().fold(f32::NAN, f32::min)).fold(0.0, f32::max)
}

/// Learns the baseline of one signal, window by window.
#[derive(Clone, Debug)]
pub(super) struct Baseline {
    /// The preceding windows, in a ring.
    recent: Vec<f32>,
    memory: usize,
    learned: usize,
    level: Option<f32>,
    /// Earlier levels, the oldest first, and their median.
    levels: Vec<f32>,
    long: Option<f32>,
}

impl Baseline {
    /// It remembers so many windows.
    pub(super) fn new(memory: usize) -> Self {
        Self { recent: Vec::new(), memory, learned: 0, level: None, levels: Vec::new(), long: None }
    }

    /// `None` until there are enough windows.
    pub(super) fn level(&self) -> Option<f32> {
        self.level
    }

    /// The same without what a slow ramp has added. `growth` is by how much everything else has risen in this time.
    pub(super) fn before_ramp(&self, growth: f32) -> Option<f32> {
        let level = self.level?;
        Some(self.long.map(|long| long * growth.max(1.0)).filter(|long| level > CREEP * long).unwrap_or(level))
    }

    /// The level of the last day.
    pub(super) fn long(&self) -> Option<f32> {
        self.long.or(self.level)
    }

    /// The highest level of the last hours.
    pub(super) fn highest(&self) -> f32 {
        self.levels.iter().rev().take(MIN_MEMORY).copied().chain(self.level).fold(0.0, f32::max)
    }

    /// Whether the level was calculated with the newest window. That takes long, so it is only done now and then.
    pub(super) fn is_new(&self) -> bool {
        let every = if self.learned > self.memory { self.memory.div_ceil(3) } else { MIN_MEMORY };
        self.learned.is_multiple_of(every)
    }

    pub(super) fn learn(&mut self, value: f32) {
        match self.recent.get_mut(self.learned % self.memory) {
            Some(oldest) => *oldest = value,
            None => self.recent.push(value),
        }
        self.learned += 1;
        if self.is_new() {
            self.level = Some(typical(&self.recent));
        }
        if self.learned.is_multiple_of(self.memory) {
            self.remember(self.level.unwrap_or(value));
        }
    }

    /// Learns the level of a whole hour from before the first window.
    pub(super) fn learn_hour(&mut self, level: f32) {
        self.remember(level);
        self.level = self.levels.last_chunk::<MIN_MEMORY>().map(|hours| typical(hours));
    }

    fn remember(&mut self, level: f32) {
        self.levels.drain(..self.levels.len().saturating_sub(LEVELS - 1));
        self.levels.push(level);
        self.long = Some(median(self.levels.iter().copied()));
    }

    /// The next windows can't be compared with the earlier ones.
    pub(super) fn restart(&mut self) {
        *self = Self::new(self.memory);
    }

    /// The signal is new, but this is what to expect.
    pub(super) fn assume(&mut self, level: f32) {
        self.restart();
        (0..self.memory).for_each(|_| self.learn(level));
    }
}

/// The daily rhythm: a factor for each hour of the day, where 1 is the level of the whole day.
#[derive(Clone, Debug, Default)]
pub(super) struct Season(Option<[f32; HOURS]>);

impl Season {
    /// From values and a moment within the time of each, ascending. Each hour is compared with the day around it, so an incident of
    /// days does not change the rhythm.
    pub(super) fn of(values: impl Iterator<Item = (i64, f32)>) -> Self {
        let mut hours: BTreeMap<i64, Vec<f32>> = BTreeMap::new();
        for (unix_ms, value) in values.filter(|(_, value)| !value.is_nan()) {
            hours.entry(unix_ms.div_euclid(HOUR_MS)).or_default().push(value);
        }
        if hours.len() < MIN_DAYS * HOURS {
            return Self(None);
        }
        let levels: Vec<f32> = hours.values().map(|values| typical(values)).collect();
        let mut factors: [Vec<f32>; HOURS] = Default::default();
        for (nth, hour) in hours.keys().enumerate() {
            let day = &levels[nth.saturating_sub(HOURS / 2).min(levels.len() - HOURS)..][..HOURS];
            let level = median(day.iter().copied());
            factors[hour_of_day(*hour)].push(if level > 0.0 { levels[nth] / level } else { 1.0 });
        }
        let has_all = factors.iter().all(|days| !days.is_empty());
        Self(has_all.then(|| factors.map(|days| median(days).max(LEAST_FACTOR))))
    }

    pub(super) fn is_known(&self) -> bool {
        self.0.is_some()
    }

    /// The factor at this moment. 1 if the rhythm is not known.
    pub(super) fn at(&self, unix_ms: i64) -> f32 {
        let Some(factors) = &self.0 else { return 1.0 };
        let since_middle = unix_ms.saturating_sub(HOUR_MS / 2);
        let hour = since_middle.div_euclid(HOUR_MS);
        let part = seconds(since_middle.rem_euclid(HOUR_MS)) / 3600.0;
        factors[hour_of_day(hour)] * (1.0 - part) + factors[hour_of_day(hour + 1)] * part
    }
}

fn hour_of_day(hour: i64) -> usize {
    usize::try_from(hour.rem_euclid(24)).unwrap_or_default()
}
