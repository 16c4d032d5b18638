//! From counts that only grow to columns.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use crate::{
    elastickv::{Metrics, Requests, Scope},
    matrix::{Note, RowMeta, Table},
};

/// After a longer pause, nobody knows when the requests were made. So they are not counted. In columns.
pub(crate) const MAX_PAUSE: i64 = 60;

/// Requests by the node that counted them. `None` stands for all requests of the node.
type Counts = HashMap<(Arc<str>, Option<Requests>), u64>;

/// What each node has counted since it was asked before.
#[derive(Debug, Default)]
pub(crate) struct Growth {
    /// When each node was asked, Unix milliseconds, and its counts then.
    before: HashMap<Arc<str>, (i64, HashMap<Requests, u64>)>,
    /// The requests in each column that is not stored yet, by its end.
    columns: BTreeMap<i64, Counts>,
}

impl Growth {
    /// Adds what a node answered at `at_ms`. The requests since its answer before are spread evenly over the time between them.
    pub(crate) fn add(&mut self, metrics: Metrics, at_ms: i64, step_ms: i64) {
        let Some(node) = metrics.node.map(Arc::<str>::from) else { return };
        let before = self.before.insert(Arc::clone(&node), (at_ms, metrics.requests));
        let (Some((from_ms, before)), Some((_, now))) = (before, self.before.get(&node)) else { return };
        let pause = at_ms - from_ms;
        if !(1..=MAX_PAUSE * step_ms).contains(&pause) {
            return;
        }
        // A node that has restarted counts from 0 again.
        let new = |(requests, &count): (&Requests, &u64)| {
            let count = before.get(requests).map_or(count, |&old| count.checked_sub(old).unwrap_or(count));
            (count > 0).then(|| (requests.clone(), count))
        };
        let new: Vec<_> = now.iter().filter_map(new).collect();
        let mut start = from_ms;
        while start < at_ms {
            let end = (start.div_euclid(step_ms) + 1) * step_ms;
            let column = self.columns.entry(end).or_default();
            // With no requests, too, so that the column says that the node has answered.
            let mut all = 1;
            for (requests, count) in &new {
                // Subtracting rounded sums loses no request.
                let [until, counted] = [end.min(at_ms), start].map(|time| part(*count, time - from_ms, pause));
                if until > counted {
                    // Only the leader counts requests to tables.
                    let by = if matches!(requests.scope, Scope::Table(_)) { Arc::default() } else { Arc::clone(&node) };
                    *column.entry((by, Some(requests.clone()))).or_default() += until - counted;
                    all += until - counted;
                }
            }
            *column.entry((Arc::clone(&node), None)).or_default() += all;
            start = end;
        }
    }

    /// The columns that are over. A node that answers late adds to them once more, as the history allows.
    pub(crate) fn finished(&self, now_ms: i64) -> Table {
        let columns = self.columns.range(..=now_ms).count();
        let mut rows: BTreeMap<String, (Arc<str>, Vec<u64>)> = BTreeMap::new();
        for (column, counts) in self.columns.values().take(columns).enumerate() {
            for ((node, requests), count) in counts {
                let requests = requests.as_ref().map_or_else(String::new, ToString::to_string);
                let row = rows.entry(format!("{requests}@{node}"));
                row.or_insert_with(|| (Arc::clone(node), vec![0; columns])).1[column] = *count;
            }
        }
        let meta = |(bucket_id, (node, _)): (&String, &(Arc<str>, _))| {
            let (bucket_id, label) = (bucket_id.clone(), Some(node.to_string()));
            Arc::new(RowMeta { bucket_id, label, ..RowMeta::default() })
        };
        Table {
            ends: self.columns.keys().take(columns).copied().collect(),
            nodes: vec![Vec::new(); columns],
            rows: rows.iter().map(meta).collect(),
            marks: vec![0; rows.len() * columns],
            values: rows.into_values().flat_map(|(_, counts)| counts).collect(),
            notes: vec![Note::default()],
        }
    }

    /// The ids of the nodes that have answered for each column of `table`.
    pub(crate) fn answered(table: &Table) -> Vec<Vec<&str>> {
        let all = || table.rows.iter().enumerate().filter(|(_, meta)| meta.bucket_id.starts_with('@'));
        let nodes = |column: usize| {
            all().filter(move |(row, _)| table.counts(*row)[column] > 0).filter_map(|(_, meta)| meta.label.as_deref())
        };
        (0..table.ends.len()).map(|column| nodes(column).collect()).collect()
    }

    /// Forgets columns that are stored.
    pub(crate) fn forget(&mut self, stored: &[i64]) {
        self.columns.retain(|end, _| !stored.contains(end));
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

    fn metrics(count: u64) -> Metrics {
        let requests = HashMap::from([("redis:SET:done:5000".parse().unwrap(), count)]);
        Metrics { node: Some("n1".into()), requests, members: Vec::new() }
    }

    fn columns(growth: &mut Growth, now_ms: i64) -> Vec<(i64, u64)> {
        let table = growth.finished(now_ms);
        growth.forget(&table.ends);
        let sets = table.rows.iter().position(|row| row.bucket_id == "redis:SET:done:5000@n1");
        let counts = sets.map_or_else(|| vec![0; table.ends.len()], |row| table.counts(row).to_vec());
        table.ends.iter().copied().zip(counts).collect()
    }

    #[test]
    fn requests_are_spread_over_the_time_between_two_answers() {
        let mut growth = Growth::default();
        growth.add(metrics(1000), 500, 1000);
        growth.add(metrics(1030), 3500, 1000);
        assert_eq!(columns(&mut growth, 3500), [(1000, 5), (2000, 10), (3000, 10)]);
        growth.add(metrics(1031), 4000, 1000);
        assert_eq!(columns(&mut growth, 4000), [(4000, 6)]);
        assert_eq!(columns(&mut growth, 9000), []);
        // Nobody has asked for anything, but the node has answered.
        growth.add(metrics(1031), 5000, 1000);
        assert_eq!(columns(&mut growth, 9000), [(5000, 0)]);
    }

    #[test]
    fn a_node_that_restarts_counts_from_zero() {
        let mut growth = Growth::default();
        growth.add(metrics(1000), 0, 1000);
        growth.add(metrics(7), 1000, 1000);
        assert_eq!(columns(&mut growth, 1000), [(1000, 7)]);
    }

    #[test]
    fn after_a_long_pause_nobody_knows_when_requests_were_made() {
        let mut growth = Growth::default();
        growth.add(metrics(0), 0, 1000);
        growth.add(metrics(1_000_000), 3_600_000, 1000);
        growth.add(metrics(1_000_001), 3_601_000, 1000);
        assert_eq!(columns(&mut growth, 3_601_000), [(3_601_000, 1)]);
    }
}
