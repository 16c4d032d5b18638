//! The last few readings of each node's metrics. They tell how many write requests there were in the window of a list of hot keys,
//! which ends at another moment than the columns of the commands.

use std::{collections::HashMap, ops::Range};

use crate::{
    counts::to_f64,
    elastickv::{Metrics, Totals},
    times::DAY_MS,
};

/// The newest window of a node lies within the two pauses between three readings.
const KEPT: usize = 3;
/// Between readings that are more windows apart, nobody knows when the requests were made.
const MAX_PAUSE: i64 = 3;
/// A node that has not answered for this time is forgotten. Milliseconds.
const FORGET_MS: i64 = DAY_MS;

/// By the id of the node: when it answered by the cluster's clock, and its requests since its start. The newest one is last.
#[derive(Clone, Debug, Default)]
pub(super) struct Readings(HashMap<String, Vec<(i64, Totals)>>);

impl Readings {
    pub(super) fn add(&mut self, metrics: &Metrics, at_ms: i64) {
        let Some(node) = &metrics.node else { return };
        self.0.retain(|_, readings| readings.last().is_some_and(|(last, _)| at_ms.saturating_sub(*last) < FORGET_MS));
        let readings = self.0.entry(node.clone()).or_default();
        readings.push((at_ms, Totals::of(metrics)));
        readings.drain(..readings.len().saturating_sub(KEPT));
    }

    /// The requests of a node in a `window`, Unix milliseconds. `None` unless its readings cover more than half of it.
    pub(super) fn during(&self, node: &str, window: &Range<i64>) -> Option<Totals> {
        let (length, mut parts) = (window.end - window.start, Vec::new());
        for pair in self.0.get(node)?.windows(2) {
            let [(from, before), (to, after)] = pair else { continue };
            let overlap = window.end.min(*to).saturating_sub(window.start.max(*from));
            if overlap > 0 && to - from <= MAX_PAUSE.saturating_mul(length) {
                parts.extend(after.since(before).map(|new| (new, overlap, to - from)));
            }
        }
        let covered: i64 = parts.iter().map(|(_, overlap, _)| overlap).sum();
        let ratio = |a: i64, b: i64| to_f64(a.unsigned_abs()) / to_f64(b.unsigned_abs());
        let mut totals = Totals::default();
        for (new, overlap, pause) in &parts {
            totals.add(new, ratio(*overlap, *pause) * ratio(length, covered));
        }
        (covered * 2 > length).then_some(totals)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn metrics(sets: u64) -> Metrics {
        let requests = HashMap::from([("redis:SET:done:5000".parse().unwrap(), sets)]);
        Metrics { node: Some("n1".into()), requests, ..Metrics::default() }
    }

    fn during(counts: &[(i64, u64)], window: Range<i64>) -> Option<Totals> {
        let mut readings = Readings::default();
        for (at_ms, sets) in counts {
            readings.add(&metrics(*sets), *at_ms);
        }
        readings.during("n1", &window)
    }

    #[test]
    fn a_window_has_its_part_of_each_pause_between_two_readings() {
        let counts = [(0, 1000), (1000, 1100), (2000, 1500)];
        assert_eq!(during(&counts, 750..1750), Some(Totals::of(&metrics(325))));
        assert_eq!(during(&counts[..2], 0..1000), Some(Totals::of(&metrics(100))));
    }

    #[test]
    fn requests_are_not_known_after_a_start_a_restart_a_failure_or_a_long_pause() {
        assert_eq!(during(&[(1000, 5)], 0..1000), None);
        assert_eq!(during(&[(0, 900), (1000, 5)], 0..1000), None);
        assert_eq!(during(&[(0, 5), (1000, 9)], 900..1900), None);
        assert_eq!(during(&[(0, 5), (9000, 9)], 8000..9000), None);
    }
}
