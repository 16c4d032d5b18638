//! From counts that only grow to what each node has counted in each column.

use std::{collections::HashMap, hash::Hash};

use crate::elastickv::{Counter, Metrics, Requests};

/// After a longer pause, nobody knows when the requests were made. So they are not counted. In columns.
pub(crate) const MAX_PAUSE: i64 = 60;

/// What one node has counted in the whole time of one column.
pub(crate) struct Share<'a> {
    pub(crate) node: &'a str,
    /// The end of the column, Unix milliseconds.
    pub(crate) end: i64,
    /// Only those that clients made.
    pub(crate) requests: Vec<(&'a Requests, u64)>,
    /// Also those that have not grown. `None` if the node does not tell them.
    pub(crate) counts: Option<Vec<(&'a Counter, u64)>>,
}

/// The counters of each node, by its id.
#[derive(Debug, Default)]
pub(crate) struct Growth(HashMap<String, Run>);

/// The answers of a node that follow each other without a restart or a long pause.
#[derive(Debug)]
struct Run {
    /// When the first and the last one came, Unix milliseconds.
    began_ms: i64,
    at_ms: i64,
    step_ms: i64,
    requests: Counts<Requests>,
    counts: Option<Counts<Counter>>,
}

#[derive(Debug)]
struct Counts<K>(HashMap<K, Count>);

#[derive(Debug, Default)]
struct Count {
    /// In the last two answers.
    before: u64,
    now: u64,
    /// At the end of the last column that is over.
    at_end: u64,
}

impl Growth {
    /// Adds what a node answered at `at_ms`, and gives each column that has ended since its answer before to `each`. The growth
    /// is spread evenly over the time between the two answers.
    ///
    /// A column of which only a part is known would be too low, so the node has no share in it. That is the one in which this
    /// daemon or the node has started, and the one in which the node has stopped.
    pub(crate) fn add(&mut self, metrics: Metrics, at_ms: i64, step_ms: i64, mut each: impl FnMut(&Share<'_>)) {
        let Metrics { node: Some(node), requests, health, .. } = metrics else { return };
        let counts = health.map(|health| health.counts);
        let goes_on = |run: &Run| {
            let have_grown = match (&run.counts, &counts) {
                (Some(known), Some(new)) => known.have_grown_to(new),
                (known, new) => known.is_none() && new.is_none(),
            };
            let is_recent = run.step_ms == step_ms && (0..=MAX_PAUSE * step_ms).contains(&(at_ms - run.at_ms));
            is_recent && have_grown && run.requests.have_grown_to(&requests)
        };
        let mut run = self.0.remove(&node).filter(goes_on).unwrap_or_else(|| {
            let (requests, counts) = (Counts(HashMap::new()), counts.as_ref().map(|_| Counts(HashMap::new())));
            Run { began_ms: at_ms, at_ms, step_ms, requests, counts }
        });
        let (from_ms, is_first) = (run.at_ms, run.began_ms == at_ms);
        run.at_ms = at_ms;
        run.requests.set(requests, is_first);
        run.counts.iter_mut().zip(counts).for_each(|(known, new)| known.set(new, is_first));
        for end in (from_ms.div_euclid(step_ms) + 1..=at_ms.div_euclid(step_ms)).map(|nth| nth * step_ms) {
            let part = (end - from_ms, at_ms - from_ms);
            let requests = run.requests.take(part).filter(|(_, count)| *count > 0).collect();
            let counts = run.counts.as_mut().map(|counts| counts.take(part).collect());
            if end - step_ms >= run.began_ms {
                each(&Share { node: &node, end, requests, counts });
            }
        }
        self.0.retain(|_, run| at_ms - run.at_ms <= MAX_PAUSE * step_ms);
        self.0.insert(node, run);
    }
}

impl<K: Eq + Hash> Counts<K> {
    /// If a single counter is lower or gone, the node has restarted, also if others have passed their old values since.
    fn have_grown_to(&self, new: &HashMap<K, u64>) -> bool {
        self.0.iter().all(|(key, count)| new.get(key).copied().unwrap_or_default() >= count.now)
    }

    fn set(&mut self, new: HashMap<K, u64>, is_first: bool) {
        for (key, now) in new {
            let count = self.0.entry(key).or_default();
            let (before, at_end) = if is_first { (now, now) } else { (count.now, count.at_end) };
            *count = Count { before, now, at_end };
        }
    }

    /// The growth in a column that ends after `time` of the `pause` between the last two answers.
    fn take(&mut self, (time, pause): (i64, i64)) -> impl Iterator<Item = (&K, u64)> {
        self.0.iter_mut().map(move |(key, count)| {
            // Subtracting rounded sums loses no request.
            let at_start = count.at_end;
            count.at_end = count.before + part(count.now - count.before, time, pause);
            (key, count.at_end - at_start)
        })
    }
}

/// `count * time / of`, rounded down.
fn part(count: u64, time: i64, of: i64) -> u64 {
    let part = u128::from(count) * u128::from(time.unsigned_abs()) / u128::from(of.unsigned_abs().max(1));
    u64::try_from(part).unwrap_or(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The requests in each column if a node answers at these times with so many `SET`s and `GET`s.
    fn columns(answers: &[(i64, [u64; 2])]) -> Vec<(i64, u64)> {
        let (mut growth, mut columns) = (Growth::default(), Vec::new());
        for &(at_ms, counts) in answers {
            let names = ["redis:SET:done:5000", "redis:GET:done:1000"].map(|name| name.parse().unwrap());
            let requests = names.into_iter().zip(counts).filter(|(_, count)| *count > 0).collect();
            let metrics = Metrics { node: Some("n1".into()), requests, ..Metrics::default() };
            growth.add(metrics, at_ms, 1000, |share| {
                columns.push((share.end, share.requests.iter().map(|(_, count)| count).sum()));
            });
        }
        columns
    }

    #[test]
    fn requests_are_spread_over_the_time_between_two_answers() {
        let answers = [(0, [1000, 0]), (2500, [1025, 0]), (3000, [1026, 2]), (4000, [1026, 2])];
        assert_eq!(columns(&answers), [(1000, 10), (2000, 10), (3000, 8), (4000, 0)]);
    }

    #[test]
    fn a_column_that_is_known_in_part_is_left_out() {
        assert_eq!(columns(&[(900, [1000, 0]), (1900, [1010, 0]), (2900, [1020, 0])]), [(2000, 10)]);
    }

    #[test]
    fn nothing_is_known_of_the_time_in_which_a_node_has_restarted() {
        // One counter has passed its old value, and the other one is lower, or gone.
        for gets in [3, 0] {
            let answers = [(0, [5, 90]), (1000, [15, 90]), (3500, [20, gets]), (5000, [35, gets])];
            assert_eq!(columns(&answers), [(1000, 10), (5000, 10)]);
        }
    }

    #[test]
    fn after_a_long_pause_nobody_knows_when_requests_were_made() {
        let answers = [(0, [0, 0]), (3_600_000, [1_000_000, 0]), (3_601_000, [1_000_001, 0])];
        assert_eq!(columns(&answers), [(3_601_000, 1)]);
    }
}
