//! The windows of a series, and which of them can be compared with each other.

use std::ops::Range;

use super::{Traffic, baseline::MIN_MEMORY, episode::PATIENCE, numbers::seconds};
use crate::times::HOUR_MS;

/// How many preceding windows make up what is usual. Traffic changes with the time of day, so they must not be older
/// than [`MEMORY_MS`].
const MEMORY: i64 = 30;
const MEMORY_MS: i64 = HOUR_MS;
/// How many of the newest windows can be incomplete because some nodes have not sent theirs yet.
const MAX_LATE: usize = 2;

/// The windows of a series.
#[derive(Clone)]
pub(super) struct Timeline<'a> {
    /// The end of each window, Unix milliseconds. The newest windows are left out if they are incomplete.
    pub(super) ends: &'a [i64],
    /// The length of a window.
    pub(super) step_ms: i64,
    /// How many preceding windows make up what is usual.
    pub(super) memory: usize,
    /// Where counts can rise or fall only because other nodes or ranges are counted than before, or after a pause.
    pub(super) breaks: Vec<bool>,
    /// Where clients start after the cluster was idle. All their traffic is new, so it is no incident.
    pub(super) wakes: Vec<bool>,
    /// Which windows lack a node that has reported shortly before. They don't say what is usual.
    pub(super) partial: Vec<bool>,
    /// Which windows have the data of all nodes.
    pub(super) complete: Vec<bool>,
}

impl<'a> Timeline<'a> {
    pub(super) fn new(traffic: &Traffic<'a>, nodes: usize) -> Self {
        let mut timeline = Self::of_columns(traffic.column_unix_ms, traffic.column_nodes, traffic.step_ms, nodes);
        for split_unix_ms in traffic.rows.iter().filter_map(|row| row.meta.split_unix_ms) {
            if let Some(here) = timeline.breaks.get_mut(timeline.ends.partition_point(|end| *end <= split_unix_ms)) {
                *here = true;
            }
        }
        timeline
    }

    /// `counted` is how many of all `nodes` are in each column.
    pub(super) fn of_columns(ends: &'a [i64], counted: &[u32], step_ms: Option<i64>, nodes: usize) -> Self {
        let late = counted.windows(2).rev().take(MAX_LATE).take_while(|pair| pair[1] < pair[0]).count();
        let counted = &counted[..counted.len() - late];
        let ends = &ends[..counted.len()];
        let step_ms = step_ms.unwrap_or_else(|| usual_distance(ends)).max(1);
        let memory = usize::try_from(MEMORY.min(MEMORY_MS / step_ms)).unwrap_or_default().max(MIN_MEMORY);
        // If there are more nodes than shortly before, one has joined, or it was restarted and has lost its past.
        let compare = |is_wanted: fn(&u32, &u32) -> bool| -> Vec<bool> {
            let before = |column: usize| counted[column.saturating_sub(memory)..column].iter().max();
            (0..).zip(counted).map(|(column, now)| before(column).is_some_and(|most| is_wanted(now, most))).collect()
        };
        let (mut breaks, partial) = (compare(|now, before| now > before), compare(|now, before| now < before));
        for (column, pair) in (1..).zip(ends.windows(2)) {
            // After such a pause, nothing is known about the time before.
            breaks[column] |= (pair[1] - pair[0]) / step_ms > i64::try_from(memory).unwrap_or(i64::MAX);
        }
        // A window is complete if it has as many nodes as earlier ones. If some node never sent anything, no window is.
        let nodes = u32::try_from(nodes).unwrap_or(u32::MAX);
        let have_all_reported = counted.iter().any(|here| *here >= nodes);
        let mut most = 0;
        let is_complete = |here: &u32| {
            most = most.max(*here).min(nodes);
            have_all_reported && *here >= most
        };
        let complete = counted.iter().map(is_complete).collect();
        Self { ends, step_ms, memory, wakes: vec![false; ends.len()], breaks, partial, complete }
    }

    /// How many windows there are.
    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    /// The start of the first of these windows, and the end of the last one.
    pub(super) fn times(&self, columns: &Range<usize>) -> (i64, i64) {
        (self.ends[columns.start].saturating_sub(self.step_ms), self.ends[columns.end - 1])
    }

    /// Whether there is a time without windows after this one that is longer than a usual pause in an episode.
    pub(super) fn has_gap_after(&self, column: usize) -> bool {
        let missing =
            |pair: &[i64]| usize::try_from(pair[1].saturating_sub(pair[0]) / self.step_ms - 1).unwrap_or_default();
        self.ends[column..].windows(2).any(|pair| missing(pair) > PATIENCE)
    }

    /// The windows that say what was usual before `column`.
    pub(super) fn before(&self, column: usize) -> Range<usize> {
        column.saturating_sub(self.memory)..column
    }

    pub(super) fn middle(&self, column: usize) -> i64 {
        self.ends[column].saturating_sub(self.step_ms / 2)
    }

    pub(super) fn seconds(&self) -> f32 {
        seconds(self.step_ms)
    }

    /// Notes where clients start. `totals` is all traffic, and less than `least` is none.
    pub(super) fn waking(mut self, totals: &[f32], least: f32) -> Self {
        for (column, total) in totals.iter().enumerate().take(self.len()) {
            let before = &totals[self.before(column)];
            let idle = before.iter().filter(|total| **total < least).count();
            self.wakes[column] = *total >= least && before.len() >= MIN_MEMORY && idle * 2 > before.len();
        }
        self
    }
}

fn usual_distance(ends: &[i64]) -> i64 {
    let mut distances: Vec<i64> = ends.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).collect();
    distances.sort_unstable();
    distances.get(distances.len() / 2).copied().unwrap_or(60_000)
}
