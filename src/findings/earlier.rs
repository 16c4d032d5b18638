//! The days before the searched windows, hour by hour. They tell the baseline of an incident that has lasted for days, the daily
//! rhythm, and what a subject has done before.

use std::{collections::BTreeMap, sync::Arc};

use super::{
    baseline::{Pair, level, peak, typical},
    numbers::{count, seconds},
};
use crate::{
    matrix::{RowMeta, Series, Table},
    signals::{Measure, Signal, Subject},
    times::{DAY_MS, HOUR_MS},
};

const HOURS: usize = 24;
/// So many days are known. With one week, the real curves had twice as many warnings.
pub(crate) const EARLIER_DAYS: i64 = 14;
/// So many of them lead up to the baseline. What lasts for longer than that becomes usual.
const WARM_UP_MS: i64 = 7 * DAY_MS;
/// What comes again within this time is the same trouble, and nothing that a subject "has done before".
pub(crate) const LATELY_MS: i64 = 6 * HOUR_MS;

/// The end of each hour, Unix milliseconds, and its levels. Ascending.
pub(super) type Hours = [(i64, Pair)];

/// Where rows come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Ranges(Series),
    Keys,
    Patterns,
}

/// The levels of one day by UTC.
#[derive(Debug, Default)]
pub(crate) struct Day {
    start_unix_ms: i64,
    matrices: Vec<(Source, Rows)>,
    signals: BTreeMap<(Subject, Measure), Levels>,
}

#[derive(Debug)]
struct Rows {
    /// By bucket id for ranges, otherwise by key or pattern.
    rows: BTreeMap<Vec<u8>, Levels>,
    /// All of them, without bookkeeping.
    total: Levels,
}

#[derive(Clone, Copy, Debug)]
struct Levels {
    /// NaN: not known.
    hours: [f32; HOURS],
    peak: f32,
}

impl Day {
    pub(crate) fn new(start_unix_ms: i64) -> Self {
        Self { start_unix_ms, ..Self::default() }
    }

    /// Adds a matrix from the history. Columns that lack one of the nodes say nothing.
    pub(crate) fn with_matrix(mut self, source: Source, table: &Table, step_ms: i64) -> Self {
        let nodes: Vec<_> = table.nodes.iter().map(|nodes| count(nodes.len() as u64)).collect();
        let usual_nodes = if matches!(source, Source::Ranges(_)) { typical(&nodes) } else { 0.0 };
        let scale = |nodes: &f32| if *nodes < usual_nodes { f32::NAN } else { seconds(step_ms).recip() };
        let scales: Vec<_> = nodes.iter().map(scale).collect();
        let (mut rows, mut total) = (BTreeMap::new(), vec![0.0; table.ends.len()]);
        for (row, meta) in table.rows.iter().enumerate() {
            let rates: Vec<_> =
                table.counts(row).iter().zip(&scales).map(|(value, scale)| count(*value) * scale).collect();
            if !meta.bookkeeping {
                total.iter_mut().zip(&rates).for_each(|(total, rate)| *total += rate);
            }
            rows.insert(source.id(meta).to_vec(), self.levels(&table.ends, &rates, step_ms));
        }
        let total = self.levels(&table.ends, &total, step_ms);
        self.matrices.push((source, Rows { rows, total }));
        self
    }

    /// Adds a signal of the nodes' metrics. NaN in `values`: not known.
    pub(super) fn add_signal(&mut self, signal: &Signal, ends: &[i64], values: &[f32]) {
        self.signals.insert((signal.subject.clone(), signal.measure), self.levels(ends, values, signal.step_ms));
    }

    fn levels(&self, ends: &[i64], values: &[f32], step_ms: i64) -> Levels {
        let mut hours = [f32::NAN; HOURS];
        for (start, hour) in (0..).map(|hour| self.start_unix_ms + hour * HOUR_MS).zip(&mut hours) {
            let [first, end] = [start, start + HOUR_MS].map(|time| ends.partition_point(|end| *end <= time));
            if values[first..end].iter().any(|value| !value.is_nan()) {
                *hour = level(&values[first..end]);
            }
        }
        Levels { hours, peak: peak(values, step_ms) }
    }

    /// The wanted rows together, and the whole. The peak is that of the highest one. A row that is not there had no traffic.
    fn pair(&self, wanted: &Wanted<'_>) -> Option<(Levels, Levels)> {
        let rows = |source: Source| self.matrices.iter().find(|(known, _)| *known == source).map(|(_, rows)| rows);
        match *wanted {
            Wanted::Total(source) => rows(source).map(|rows| (rows.total, rows.total)),
            Wanted::Row(source, id) => rows(source).map(|rows| (rows.sum(rows.rows.get(id)), rows.total)),
            Wanted::Rows(source, is_wanted) => rows(source).map(|rows| {
                (rows.sum(rows.rows.iter().filter(|(id, _)| is_wanted(id)).map(|(_, levels)| levels)), rows.total)
            }),
            Wanted::Signal(signal, whole) => {
                let levels = self.signals.get(signal);
                let whole = *whole.map_or(levels, |whole| self.signals.get(whole))?;
                Some((levels.copied().unwrap_or_else(|| whole.none()), whole))
            }
        }
    }
}

impl Rows {
    fn sum<'a>(&self, parts: impl IntoIterator<Item = &'a Levels>) -> Levels {
        parts.into_iter().fold(self.total.none(), |mut sum, part| {
            sum.hours.iter_mut().zip(part.hours).for_each(|(sum, level)| *sum += level);
            Levels { peak: sum.peak.max(part.peak), ..sum }
        })
    }
}

impl Levels {
    /// No traffic in the hours that are known here.
    fn none(&self) -> Self {
        Self { hours: self.hours.map(|level| level * 0.0), peak: 0.0 }
    }
}

impl Source {
    pub(super) fn id(self, meta: &RowMeta) -> &[u8] {
        if matches!(self, Self::Ranges(_)) { meta.bucket_id.as_bytes() } else { meta.start_bytes() }
    }
}

/// Whose levels somebody wants.
#[derive(Clone, Copy)]
pub(super) enum Wanted<'a> {
    Total(Source),
    Row(Source, &'a [u8]),
    Rows(Source, &'a dyn Fn(&[u8]) -> bool),
    /// With the signal that is its whole.
    Signal(&'a (Subject, Measure), Option<&'a (Subject, Measure)>),
}

/// The recorded days, ascending.
#[derive(Clone, Debug, Default)]
pub(crate) struct Earlier(pub(crate) Vec<Arc<Day>>);

impl Earlier {
    /// The hours that lead up to this time. None if they are not known until shortly before it.
    pub(super) fn hours(&self, wanted: Wanted<'_>, until_unix_ms: i64) -> Vec<(i64, Pair)> {
        let times = until_unix_ms.saturating_sub(WARM_UP_MS)..=until_unix_ms;
        let days = self.0.iter().filter(|day| times.contains(&day.start_unix_ms));
        let mut hours = Vec::new();
        for (day, (levels, whole)) in days.filter_map(|day| Some((day, day.pair(&wanted)?))) {
            let ends = (1..).map(|hour| day.start_unix_ms + hour * HOUR_MS);
            let pairs = levels.hours.into_iter().zip(whole.hours).map(|(value, whole)| Pair { value, whole });
            hours.extend(ends.zip(pairs).filter(|(end, pair)| times.contains(end) && !pair.value.is_nan()));
        }
        if hours.last().is_some_and(|(end, _)| until_unix_ms - end > 2 * HOUR_MS) { Vec::new() } else { hours }
    }

    /// The highest peak and the second lowest hour on the days that ended well before this time. One low hour can be an outage.
    pub(super) fn extremes(&self, wanted: Wanted<'_>, unix_ms: i64) -> Option<(f32, f32)> {
        let starts = unix_ms.saturating_sub((EARLIER_DAYS + 1) * DAY_MS)..=unix_ms.saturating_sub(DAY_MS + LATELY_MS);
        let days = self.0.iter().filter(|day| starts.contains(&day.start_unix_ms));
        let days: Vec<_> = days.filter_map(|day| Some(day.pair(&wanted)?.0)).collect();
        let mut lows: Vec<_> = days.iter().map(|day| day.hours.into_iter().fold(f32::INFINITY, f32::min)).collect();
        lows.sort_by(f32::total_cmp);
        let peak = days.iter().map(|day| day.peak).reduce(f32::max)?;
        Some((peak, lows.get(1).copied().unwrap_or(f32::INFINITY)))
    }
}
