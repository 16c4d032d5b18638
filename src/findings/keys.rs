//! The recorded hot keys or key patterns, in the same windows as the traffic.

use std::{cmp::Reverse, ops::Range};

use super::{
    Shape, Traffic,
    found::Found,
    numbers::{count, size, sum},
    timeline::Timeline,
};
use crate::{
    elastickv::{self, Kind},
    history::is_key,
    matrix::{RowMeta, RowName, Series},
    merge::MergedRow,
    signals::Subject,
    text,
};

/// How many keys a finding names.
const NAMED: usize = 10;

/// How often each user key was written, per second. The keys are sorted, so all keys that begin with the same text are neighbours.
pub(super) struct Keys<'a> {
    rows: Vec<&'a MergedRow>,
    /// What was recorded in each window of the traffic. `None` if nothing was.
    windows: Vec<Option<Window>>,
    /// All requests in each window. NaN if nothing was recorded, or only the keys and not the others.
    pub(super) totals: Vec<f32>,
}

struct Window {
    /// Ascending.
    written: Vec<Written>,
    /// What was counted for all other keys together.
    others: f32,
}

/// A key in one window.
pub(super) struct Written {
    /// Its number.
    pub(super) key: usize,
    pub(super) rate: f32,
    /// What other keys add to its count if a group is counted. See [`add_unrecorded`].
    others: f32,
}

impl<'a> Keys<'a> {
    pub(super) fn new(keys: &Traffic<'a>, timeline: &Timeline<'_>) -> Self {
        let (mut rows, others): (Vec<&MergedRow>, Vec<_>) = keys.rows.iter().partition(|row| is_key(&row.meta));
        rows.sort_by(|a, b| a.meta.start_bytes().cmp(b.meta.start_bytes()));
        let has_kind = |row: &&MergedRow| row.meta.label.as_deref().and_then(Kind::parse).is_some();
        // Version 42c856e recorded writes of stored keys, which can't be compared with requests.
        let stored: Vec<_> = rows.iter().filter(|row| row.meta.route_ids.is_some() && !has_kind(row)).collect();
        let window = |end: &i64| {
            let column = keys.column_unix_ms.partition_point(|at| *at < end.saturating_sub(timeline.step_ms / 2));
            let at = keys.column_unix_ms.get(column)?;
            let is_same = at.abs_diff(*end) * 2 <= timeline.step_ms.unsigned_abs();
            let rate = |row: &MergedRow| count(row.values[column]) / timeline.seconds();
            let is_written = |row: &MergedRow| row.values[column] > 0;
            if !is_same || stored.iter().any(|row| is_written(row)) {
                return None;
            }
            let written = rows.iter().enumerate().filter(|(_, row)| is_written(row));
            let written = written.map(|(key, row)| Written { key, rate: rate(row), others: 0.0 });
            let mut written: Vec<_> = written.collect();
            add_unrecorded(&mut written, &rows, &others, rate);
            let is_recorded = !written.is_empty() || others.iter().any(|row| is_written(row));
            let others = others.iter().map(|row| rate(row)).sum();
            is_recorded.then_some(Window { written, others })
        };
        let windows: Vec<_> = timeline.ends.iter().map(window).collect();
        // If a cluster has only one range, one list has all keys, and there are no others.
        let has_all = rows.iter().any(has_kind) || !others.is_empty();
        let total = |window: &Option<Window>| match window {
            Some(window) if has_all => window.written.iter().map(|key| key.rate).sum::<f32>() + window.others,
            _ => f32::NAN,
        };
        Self { rows, totals: windows.iter().map(total).collect(), windows }
    }

    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(super) fn meta(&self, key: usize) -> &'a RowMeta {
        &self.rows[key].meta
    }

    pub(super) fn subject(&self, key: usize) -> Subject {
        Subject::Key { key: self.key(key).to_vec(), name: self.name(key) }
    }

    /// The key with this number.
    pub(super) fn key(&self, key: usize) -> &'a [u8] {
        self.rows[key].meta.start_bytes()
    }

    /// What the key is. `None` if that is not known.
    pub(super) fn kind(&self, key: usize) -> Option<Kind> {
        self.rows[key].meta.label.as_deref().and_then(Kind::parse)
    }

    /// All keys, each with what it is.
    pub(super) fn all(&self) -> impl Iterator<Item = (&'a [u8], Option<Kind>)> {
        (0..self.rows.len()).map(|key| (self.key(key), self.kind(key)))
    }

    /// What people call it.
    pub(super) fn name(&self, key: usize) -> String {
        elastickv::name(self.key(key), self.kind(key))
    }

    pub(super) fn is_recorded(&self, window: usize) -> bool {
        self.windows[window].is_some()
    }

    /// The keys that were written in a window.
    pub(super) fn written(&self, window: usize) -> &[Written] {
        self.windows[window].as_ref().map_or(&[], |window| &window.written)
    }

    /// Those of some neighbouring keys.
    pub(super) fn written_of(&self, keys: &Range<usize>, window: usize) -> &[Written] {
        let written = self.written(window);
        let [first, end] = [keys.start, keys.end].map(|key| written.partition_point(|written| written.key < key));
        &written[first..end]
    }

    /// The counts of some neighbouring keys, each with those that it stands for.
    pub(super) fn counts(&self, keys: &Range<usize>, window: usize) -> impl Iterator<Item = f32> {
        let is_group = keys.len() > 1;
        let written = self.written_of(keys, window).iter();
        written.map(move |key| if is_group { key.rate + key.others } else { key.rate })
    }

    /// The rate of all of them in each window. NaN if nothing was recorded.
    pub(super) fn rates(&self, keys: &Range<usize>) -> Vec<f32> {
        // The sum of no floats is −0.
        self.each_window(|window| self.counts(keys, window).fold(0.0, |sum, rate| sum + rate))
    }

    /// A value for each window. NaN if nothing was recorded.
    pub(super) fn each_window(&self, value: impl Fn(usize) -> f32) -> Vec<f32> {
        (0..self.windows.len()).map(|window| if self.is_recorded(window) { value(window) } else { f32::NAN }).collect()
    }

    /// How many stored keys one request of a client writes, on average. 1 if that is not known.
    pub(super) fn writes_per_request(&self, stored: &[f32]) -> f32 {
        let sums = stored.iter().zip(&self.totals).filter(|(_, requests)| !requests.is_nan());
        let (writes, requests) = sums.fold((0.0, 0.0), |(a, b), (writes, requests)| (a + writes, b + requests));
        if requests > 0.0 { (writes / requests).max(1.0) } else { 1.0 }
    }

    /// What all keys from the first to the last one begin with.
    pub(super) fn common_prefix(&self, keys: &Range<usize>) -> &'a [u8] {
        let (first, last) = (self.key(keys.start), self.key(keys.end - 1));
        &first[..first.iter().zip(last).take_while(|(a, b)| a == b).count()]
    }

    /// All keys that begin with `prefix`.
    pub(super) fn with_prefix(&self, prefix: &[u8]) -> Range<usize> {
        let first = self.rows.partition_point(|row| row.meta.start_bytes() < prefix);
        let rest = self.rows[first..].partition_point(|row| row.meta.start_bytes().starts_with(prefix));
        first..first + rest
    }

    /// Whether the range counts stored keys of this key.
    pub(super) fn is_in(&self, key: usize, range: &RowMeta) -> bool {
        has(range, self.meta(key))
    }

    /// The rows of the traffic that count this key, the one with most of its stored keys first.
    pub(super) fn places<'t>(&self, key: usize, traffic: &Traffic<'t>, window: usize) -> Vec<&'t MergedRow> {
        let mut rows: Vec<_> = traffic.rows.iter().filter(|row| self.is_in(key, &row.meta)).collect();
        rows.sort_by_cached_key(|row| {
            let route = row.meta.bucket_id.parse().ok().map(|name: RowName| name.route_id);
            let routes = self.meta(key).route_ids.as_deref().unwrap_or_default();
            (routes.iter().position(|id| Some(*id) == route), Reverse(row.values[window]))
        });
        rows
    }

    /// Adds to a finding how its traffic is spread over the affected keys, and the hottest of them. Returns the first one.
    pub(super) fn describe(
        &self,
        found: &mut Found,
        is_affected: impl Fn(usize) -> bool,
        columns: &Range<usize>,
    ) -> Option<usize> {
        let mut sums = vec![0.0; self.rows.len()];
        for written in columns.clone().flat_map(|window| self.written(window)) {
            sums[written.key] += written.rate;
        }
        let sums = sums.into_iter().enumerate();
        let mut sums: Vec<(usize, f32)> = sums.filter(|(key, sum)| *sum > 0.0 && is_affected(*key)).collect();
        sums.sort_by(|a, b| b.1.total_cmp(&a.1));
        let (hottest, rates) = (sums.first()?.0, sums.iter().map(|key| key.1).collect::<Vec<_>>());
        let recorded = columns.clone().filter(|window| self.is_recorded(*window));
        let has_all = found.is_of_keys() || recorded.clone().any(|window| !self.totals[window].is_nan());
        let all = if has_all { sum(&rates).into() } else { found.rate * f64::from(size(recorded.count())) };
        let have_half = |first: usize| f64::from(sum(&rates[..first.min(rates.len())])) * 2.0 >= all;
        let shape = match (have_half(1), have_half(NAMED)) {
            (true, _) => Shape::OneKey,
            (_, true) => Shape::FewKeys,
            _ => Shape::ManyKeys,
        };
        // Keys are counted in writes, not in bytes.
        found.shape = (found.series == Series::Writes).then_some(shape);
        let named = || sums.iter().take(NAMED).map(|(key, _)| *key);
        found.top_keys = named().map(|key| text::key(&elastickv::unwrapped(self.key(key)))).collect();
        found.top_names = named().map(|key| self.name(key)).collect();
        (found.evidence.hot_keys, found.evidence.key_kind) = (found.top_keys.clone(), self.kind(hottest));
        Some(hottest)
    }
}

/// The daemon records the hottest keys of all rows. Most others of a row are as hot as the coolest ones that were recorded, and
/// which of them were recorded is chance. So these stand for the others, too, but only as a group.
fn add_unrecorded(
    written: &mut [Written],
    keys: &[&MergedRow],
    others: &[&MergedRow],
    rate: impl Fn(&MergedRow) -> f32,
) {
    /// The counts of the coolest keys differ by this factor at most.
    const SIMILAR: f32 = 2.0;
    for other in others.iter().filter(|other| rate(other) > 0.0) {
        let is_of_row = |written: &&mut Written| {
            let metas = [&keys[written.key].meta, &other.meta];
            let routes = metas.map(|meta| meta.route_ids.as_ref().and_then(|ids| ids.first()));
            let protocols = metas.map(|meta| meta.label.as_deref().map(elastickv::protocol));
            routes[0] == routes[1] && (protocols[1].is_none() || protocols[0] == protocols[1])
        };
        let mut same: Vec<&mut Written> = written.iter_mut().filter(is_of_row).collect();
        let coolest = same.iter().map(|key| key.rate).fold(f32::INFINITY, f32::min);
        same.retain(|key| key.rate <= SIMILAR * coolest);
        let part = rate(other) / size(same.len());
        for key in same {
            key.others += part;
        }
    }
}

/// The length up to the last sign that divides a name, as in `log:2392:1798031`. What follows may be the time.
pub(super) fn stable_length(prefix: &[u8]) -> usize {
    prefix.iter().rposition(|byte| !byte.is_ascii_alphanumeric()).map_or(0, |last| last + 1)
}

/// Whether the range counts stored keys of this user key.
fn has(range: &RowMeta, key: &RowMeta) -> bool {
    let Some(routes) = key.route_ids.as_ref().filter(|routes| !routes.is_empty()) else {
        return range.contains(key.start_bytes());
    };
    let protocol = key.label.as_deref().map(elastickv::protocol);
    let is_same = |name: RowName| {
        routes.contains(&name.route_id)
            && (name.label.is_none() || protocol.is_none() || name.label.as_deref() == protocol)
    };
    range.bucket_id.parse().is_ok_and(is_same)
}
