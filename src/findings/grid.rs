//! The rates of the key ranges in one series, window by window.

use std::{mem, ops::Range};

use super::{
    Traffic,
    baseline::MIN_MEMORY,
    input::raft_group,
    keys::Keys,
    numbers::{count, median, sum},
    rules::{Rule, rules_for},
    timeline::Timeline,
};
use crate::{
    elastickv::{self, HOME},
    matrix::{RowMeta, Series},
    merge::MergedRow,
    signals::{Measure, SubjectKind},
};

/// The rows are ordered by key. A range that was split is at most so many rows before the new ones.
const MAX_DISTANCE: usize = 64;

/// The rates of some rows, per second.
pub(super) struct Grid<'a> {
    pub(super) traffic: Traffic<'a>,
    pub(super) timeline: Timeline<'a>,
    /// The index of each row in the traffic.
    pub(super) rows: Vec<usize>,
    /// Window by window.
    counts: Vec<f32>,
    /// The sum of each window.
    pub(super) totals: Vec<f32>,
    /// The rule for hot ranges.
    pub(super) rule: Rule,
    /// The lowest rate that is worth a warning.
    pub(super) least: f32,
}

impl<'a> Grid<'a> {
    /// The rule for the hot ranges of a series, if there is one.
    pub(super) fn rule(series: Series) -> Option<Rule> {
        rules_for(SubjectKind::Ranges, measure(series)).next()
    }

    pub(super) fn new(
        (traffic, rule): (&Traffic<'a>, Rule),
        timeline: Timeline<'a>,
        keys: Option<&Keys<'_>>,
        is_wanted: impl Fn(&RowMeta) -> bool,
    ) -> Self {
        let rows: Vec<usize> = (0..traffic.rows.len()).filter(|&row| is_wanted(&traffic.rows[row].meta)).collect();
        let counts = by_window(traffic, &rows, &timeline);
        let totals = (0..timeline.len()).map(|column| sum(&counts[column * rows.len()..][..rows.len()])).collect();
        let least = rule.least_in(timeline.seconds());
        let mut grid = Self { traffic: *traffic, timeline, rows, counts, totals, rule, least };
        match (traffic.series, keys) {
            (Series::Reads, Some(keys)) => grid.remove_checks(keys),
            (Series::Writes, Some(keys)) => grid.least *= keys.writes_per_request(&grid.totals),
            _ => {}
        }
        grid.timeline = grid.timeline.waking(&grid.totals, grid.least);
        grid
    }

    /// The rate of these rows together in each window.
    pub(super) fn sums(&self, rows: &Range<usize>) -> Vec<f32> {
        (0..self.timeline.len()).map(|column| sum(&self.window(column)[rows.clone()])).collect()
    }

    /// The counts of all rows in a window.
    pub(super) fn window(&self, column: usize) -> &[f32] {
        &self.counts[column * self.rows.len()..][..self.rows.len()]
    }

    /// How many adjacent ranges can be hot together. More than that is not a hot range any more.
    pub(super) fn few(&self) -> usize {
        (self.rows.len() / 20).max(1)
    }

    pub(super) fn row(&self, row: usize) -> &'a MergedRow {
        &self.traffic.rows[self.rows[row]]
    }

    /// Removes the reads that belong to writes: a node checks twice whether it leads before each `SET`, `INCR` or `HSET`. The
    /// checks are counted in the range of the key, and again in that of the collections if this is another Raft group.
    fn remove_checks(&mut self, keys: &Keys<'_>) {
        const CHECKS: f32 = 2.0;
        let width = self.rows.len();
        let may_have = |row: usize, key: &[u8]| {
            let range = &self.row(row).meta;
            elastickv::may_be_redis(range.label.as_deref()) && range.contains(key)
        };
        // Redis reads are counted there only as such checks.
        let is_only_checks = |row: &usize| {
            let range = &self.row(*row).meta;
            let has_few_keys = !range.end_bytes().is_empty() && range.end_bytes() <= &b"a"[..];
            range.label.as_deref() == Some(elastickv::REDIS) && range.contains(HOME) && has_few_keys
        };
        let only_checks: Vec<usize> = (0..width).filter(is_only_checks).collect();
        let home = (0..width).find(|row| may_have(*row, HOME));
        let places = |(key, kind): (&[u8], _)| {
            if !matches!(kind, None | Some(elastickv::Kind::String | elastickv::Kind::Hash)) {
                // Other commands don't check.
                return Vec::new();
            }
            let of_key = (0..width).rfind(|row| may_have(*row, key));
            let is_apart =
                |home: &usize| of_key.is_some_and(|row| raft_group(self.row(row)) != raft_group(self.row(*home)));
            of_key.into_iter().chain(home.filter(is_apart)).collect()
        };
        let places: Vec<Vec<usize>> = keys.all().map(places).collect();
        for (window, counts) in self.counts.chunks_exact_mut(width.max(1)).enumerate() {
            let total = &mut self.totals[window];
            for row in &only_checks {
                *total -= mem::take(&mut counts[*row]);
            }
            for written in keys.written(window) {
                for row in &places[written.key] {
                    let removed = counts[*row].min(CHECKS * written.rate);
                    counts[*row] -= removed;
                    *total -= removed;
                }
            }
        }
    }

    /// Whether the reads of these rows have changed by more than what was removed, and all their reads have doubled or halved.
    /// Checks are removed by estimates of the hot keys, so what is left may only be the error of these.
    pub(super) fn is_certain(&self, rows: &Range<usize>, columns: &Range<usize>, baseline: f32) -> bool {
        let counted = |column: usize| {
            rows.clone().map(|row| count(self.row(row).values[column])).sum::<f32>() / self.timeline.seconds()
        };
        let left = median(columns.clone().map(|column| sum(&self.window(column)[rows.clone()])));
        let [all, before] =
            [columns.clone(), self.timeline.before(columns.start)].map(|time| median(time.map(counted)));
        let is_clear = columns.start < MIN_MEMORY || all * 2.0 <= before || all >= before * 2.0;
        is_clear && (left - baseline).abs() > all - left
    }
}

/// What a series of the matrix measures.
pub(super) fn measure(series: Series) -> Measure {
    match series {
        Series::Writes => Measure::StoredWrites,
        Series::Reads => Measure::StoredReads,
        Series::WriteBytes => Measure::WriteBytes,
        Series::ReadBytes => Measure::ReadBytes,
    }
}

/// Copies blocks whose cells fit into the fastest cache.
fn by_window(traffic: &Traffic<'_>, rows: &[usize], timeline: &Timeline<'_>) -> Vec<f32> {
    const BLOCK: usize = 32;
    let (columns, seconds) = (timeline.len(), timeline.seconds());
    let mut counts = vec![0.0; rows.len() * columns];
    for first_row in (0..rows.len()).step_by(BLOCK) {
        for first_column in (0..columns).step_by(BLOCK) {
            for (row, index) in (first_row..).zip(rows[first_row..].iter().take(BLOCK)) {
                let cells = &traffic.rows[*index].values[first_column..columns.min(first_column + BLOCK)];
                for (column, &value) in (first_column..).zip(cells) {
                    counts[column * rows.len() + row] = count(value) / seconds;
                }
            }
        }
    }
    counts
}

/// The first traffic of a range that was made by a split.
pub(super) struct Birth {
    pub(super) column: usize,
    pub(super) row: usize,
    /// The baseline of the range that was split. So the new one is not hot only because it is new.
    pub(super) usual: f32,
}

/// Finds new ranges, ordered by column. Their traffic begins when that of a range around them has ended. Nodes count them
/// only some time after the split.
pub(super) fn births(grid: &Grid<'_>) -> Vec<Birth> {
    let counts = |row: usize| &grid.row(row).values[..grid.timeline.len()];
    let contains = |old: &RowMeta, new: &RowMeta| {
        let (old_end, new_end) = (old.end_bytes(), new.end_bytes());
        let ends_later = old_end.is_empty() || (!new_end.is_empty() && new_end <= old_end);
        old.label == new.label && old.start_bytes() <= new.start_bytes() && ends_later
    };
    let birth = |row: usize| {
        let column = counts(row).iter().position(|count| *count > 0).filter(|column| *column > 0)?;
        let nearby = (row.saturating_sub(MAX_DISTANCE)..grid.rows.len().min(row + 2)).rev();
        let mut around =
            nearby.filter(|old| *old != row && contains(&grid.row(*old).meta, &grid.row(row).meta)).map(counts);
        let usual = around.find_map(|old| {
            let end = old.iter().rposition(|count| *count > 0).filter(|end| *end <= column)?;
            Some(median(old[grid.timeline.before(end)].iter().copied().map(count)) / grid.timeline.seconds())
        })?;
        Some(Birth { column, row, usual })
    };
    let mut births: Vec<_> = (0..grid.rows.len()).filter_map(birth).collect();
    births.sort_by_key(|birth| birth.column);
    births
}
