//! How often each command was used, and how long it took.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

#[cfg(test)]
use std::sync::Arc;

#[cfg(test)]
use crate::matrix::RowMeta;
use crate::{
    counts::to_f64,
    elastickv::{Command, Outcome, Requests, Scope, is_passed_on, is_request},
    matrix::Table,
    text::listed,
};

/// Fewer requests say nothing about their usual time.
const MIN_REQUESTS: f64 = 20.0;

/// The limits of the times that nodes count, microseconds.
const LIMITS: [u32; 15] = [
    1000, 2500, 5000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_000_000, 5_000_000, 10_000_000,
    30_000_000, 60_000_000,
];

/// How long requests took, milliseconds.
#[derive(Clone, Copy, Debug, PartialEq)]
#[expect(clippy::struct_field_names, reason = "each number has its unit")]
pub(crate) struct Latency {
    pub(crate) median_ms: f64,
    pub(crate) p90_ms: f64,
    pub(crate) p99_ms: f64,
}

/// The requests of clients in a time range.
#[derive(Clone, Debug, Default)]
pub(crate) struct Commands {
    pub(crate) step_ms: i64,
    /// From the history.
    table: Table,
    /// What each row of the table has. Some were left out if there are very many.
    rows: Vec<Row>,
    /// For each node, the row of the table with all its requests. There is at least one in each column for which the node has
    /// told them.
    nodes: BTreeMap<String, usize>,
    /// The members of the cluster, whether they tell their requests or not, and in which columns each is one.
    members: Vec<(String, Vec<bool>)>,
}

/// Whose requests are known at some time, if they are not those of all nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Partial {
    pub(crate) measured: Vec<String>,
    pub(crate) missing: Vec<String>,
}

impl Partial {
    /// For example " on n1". Empty if all nodes are known.
    pub(crate) fn on(partial: Option<&Self>) -> String {
        partial.map_or_else(String::new, |partial| format!(" on {}", listed(&partial.measured)))
    }

    /// For example " Not measured on n2 and n3." Empty if all nodes are known.
    pub(crate) fn note(partial: Option<&Self>) -> String {
        partial.map_or_else(String::new, |partial| format!(" Not measured on {}.", listed(&partial.missing)))
    }
}

#[derive(Clone, Debug)]
struct Row {
    /// Its place in the table.
    place: usize,
    node: String,
    requests: Requests,
}

impl Commands {
    /// `table` is from the history.
    pub(crate) fn new(table: Table, step_ms: i64) -> Self {
        let (mut rows, mut nodes) = (Vec::new(), BTreeMap::new());
        for (row, meta) in table.rows.iter().enumerate() {
            let Some((requests, node)) = meta.bucket_id.split_once('@') else { continue };
            if requests.is_empty() {
                nodes.insert(node.to_owned(), row);
            } else if let Ok(requests) = requests.parse() {
                rows.push(Row { place: row, node: node.to_owned(), requests });
            }
        }
        Self { step_ms, table, rows, nodes, members: Vec::new() }
    }

    /// Adds a node of the cluster: its id, or its name if the id is not known. `is_member` gets the end of each column.
    pub(crate) fn add_member(&mut self, node: String, is_member: impl Fn(i64) -> bool) {
        self.members.push((node, self.ends().iter().copied().map(is_member).collect()));
        self.members.sort_by(|a, b| a.0.cmp(&b.0));
    }

    /// The same, in a cluster that always has these nodes.
    #[cfg(test)]
    pub(crate) fn in_cluster(mut self, members: Vec<String>) -> Self {
        self.members.clear();
        for member in members {
            self.add_member(member, |_| true);
        }
        self
    }

    /// Which nodes have told their requests in all of these `times`, and which have not. `None` if all have.
    pub(crate) fn partial(&self, times: &[Range<usize>]) -> Option<Partial> {
        let measured = self.nodes().filter(|node| times.iter().all(|columns| self.knows(node, columns)));
        let measured: Vec<_> = measured.map(str::to_owned).collect();
        let last = times.iter().map(|columns| columns.end).max().unwrap_or_default().saturating_sub(1);
        let members = self.members.iter().filter(|(_, is_member)| is_member.get(last) != Some(&false));
        // A member whose id is not known can be any of them.
        if measured.len() >= members.clone().count() {
            return None;
        }
        let missing = members.map(|(member, _)| member).filter(|member| !measured.contains(member)).cloned().collect();
        Some(Partial { measured, missing })
    }

    /// The end of each column, Unix milliseconds, ascending.
    pub(crate) fn ends(&self) -> &[i64] {
        &self.table.ends
    }

    fn counts_of(&self, row: usize) -> &[u64] {
        self.table.counts(row)
    }

    /// The commands that clients used, in the order of their names.
    pub(crate) fn all(&self) -> BTreeSet<Command> {
        let command = |row: &Row| {
            let protocol = row.requests.protocol()?;
            Some(Command { protocol, name: row.requests.command.clone() })
        };
        self.rows.iter().filter_map(command).collect()
    }

    /// The nodes that have told their requests at some time.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &str> {
        self.nodes.keys().map(String::as_str)
    }

    /// Whether this node has told its requests in most of these columns.
    pub(crate) fn knows(&self, node: &str, columns: &Range<usize>) -> bool {
        let known = self.nodes.get(node).map(|row| &self.counts_of(*row)[columns.clone()]);
        known.is_some_and(|counts| counts.iter().filter(|count| **count > 0).count() * 2 > columns.len())
    }

    /// How many nodes have told their requests in each column.
    pub(crate) fn column_nodes(&self) -> Vec<u32> {
        let mut known = vec![0; self.ends().len()];
        for row in self.nodes.values() {
            known.iter_mut().zip(self.counts_of(*row)).for_each(|(known, count)| *known += u32::from(*count > 0));
        }
        known
    }

    /// The DynamoDB tables that clients used. Some are there several times.
    pub(crate) fn tables(&self) -> impl Iterator<Item = &str> {
        self.rows.iter().filter_map(|row| match &row.requests.scope {
            Scope::Table(table) => Some(table.as_str()),
            _ => None,
        })
    }

    /// How many of the wanted requests clients made in each column.
    ///
    /// A node passes most Redis commands on to the leader, and both count them. So the leader has counted all. Other requests are
    /// counted by one node.
    pub(crate) fn counts(&self, is_wanted: impl Fn(&Requests) -> bool) -> Vec<u64> {
        let mut redis: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        let mut all = vec![0; self.ends().len()];
        for row in self.rows.iter().filter(|row| is_wanted(&row.requests)) {
            let is_redis = matches!(row.requests.scope, Scope::Redis(_)) && is_passed_on(&row.requests.command);
            let sums = if is_redis { redis.entry(&row.node).or_insert_with(|| vec![0; all.len()]) } else { &mut all };
            sums.iter_mut().zip(self.counts_of(row.place)).for_each(|(sum, count)| *sum += count);
        }
        for (column, sum) in all.iter_mut().enumerate() {
            *sum += redis.values().map(|counts| counts[column]).max().unwrap_or_default();
        }
        all
    }

    /// How many of the wanted requests one node has counted in each column.
    pub(crate) fn counts_at(&self, node: &str, is_wanted: impl Fn(&Requests) -> bool) -> Vec<u64> {
        let mut all = vec![0; self.ends().len()];
        for row in self.rows.iter().filter(|row| row.node == node && is_wanted(&row.requests)) {
            all.iter_mut().zip(self.counts_of(row.place)).for_each(|(sum, count)| *sum += count);
        }
        all
    }

    /// The times of all requests at one node for which clients wait.
    pub(crate) fn times_at(&self, node: &str) -> Times<'_> {
        self.times_of(|row| row.node == node && is_request(&row.requests.command), false)
    }

    /// The times of this command. With a node, only those of the clients that asked it.
    pub(crate) fn times(&self, command: &Command, node: Option<&str>) -> Times<'_> {
        self.times_on(command, |other| node.is_none_or(|node| node == other))
    }

    /// The times of this command on the wanted nodes. One that waits for data has none.
    pub(crate) fn times_on(&self, command: &Command, is_wanted: impl Fn(&str) -> bool) -> Times<'_> {
        let has_times = !command.waits_for_data();
        self.times_of(
            |row| has_times && is_wanted(&row.node) && command.includes(&row.requests),
            command.is_passed_on(),
        )
    }

    fn times_of(&self, is_wanted: impl Fn(&Row) -> bool, passes_on: bool) -> Times<'_> {
        let mut nodes: BTreeMap<&str, Vec<(usize, &[u64])>> = BTreeMap::new();
        for row in self.rows.iter().filter(|row| is_wanted(row)) {
            if let Scope::Redis(limit) | Scope::DynamoDb(limit) = row.requests.scope
                && row.requests.outcome == Outcome::Done
            {
                let limit = LIMITS.partition_point(|known| *known < limit);
                nodes.entry(&row.node).or_default().push((limit, self.counts_of(row.place)));
            }
        }
        Times { nodes: nodes.into_values().collect(), passes_on }
    }
}

/// How many requests took how long, by time. The last count is for those that took longer than the last limit.
type Counts = [f64; LIMITS.len() + 1];

/// How long the successful requests of one command took.
pub(crate) struct Times<'a> {
    /// For each node, the position of a limit, and how many requests it had in each column.
    nodes: Vec<Vec<(usize, &'a [u64])>>,
    /// Whether nodes pass this command on to the leader, and both count it.
    passes_on: bool,
}

impl Times<'_> {
    /// The times in these columns. `None` if there were too few requests.
    pub(crate) fn latency(&self, columns: Range<usize>) -> Option<Latency> {
        let count = |rows: &Vec<(usize, &[u64])>| {
            let mut counts: Counts = Default::default();
            for (limit, row) in rows {
                counts[*limit] += to_f64(row[columns.clone()].iter().sum());
            }
            counts
        };
        let mut nodes: Vec<Counts> = self.nodes.iter().map(count).collect();
        if self.passes_on {
            leave_out_passed_on(&mut nodes);
        }
        let mut all: Counts = Default::default();
        for counts in nodes {
            all.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
        }
        Some(Latency { median_ms: quantile(&all, 0.5)?, p90_ms: quantile(&all, 0.9)?, p99_ms: quantile(&all, 0.99)? })
    }
}

/// The leader also counts the requests that other nodes have passed on to it. Their clients wait for the time that these nodes
/// see, so the leader's counts must become smaller by as many.
fn leave_out_passed_on(nodes: &mut [Counts]) {
    /// If all clients ask one other node, both have counted the same requests, but not at exactly the same moment.
    const NEARLY_AS_MANY: f64 = 0.9;
    let sum = |counts: &Counts| counts.iter().sum::<f64>();
    let (most, total) = (nodes.iter().map(sum).fold(0.0, f64::max), nodes.iter().map(sum).sum::<f64>());
    let leaders = nodes.iter_mut().filter(|counts| most > 0.0 && sum(counts) >= NEARLY_AS_MANY * most);
    // The time at the leader is a part of that at the other node.
    let leader = leaders.min_by(|a, b| place(a).total_cmp(&place(b)));
    if let Some(counts) = leader {
        let left = (2.0 - total / sum(counts)).max(0.0);
        for count in counts {
            *count *= left;
        }
    }
}

/// The average place of the requests among the limits: the later, the slower.
fn place(counts: &Counts) -> f64 {
    let places = (0_u8..).map(f64::from).zip(counts).map(|(place, count)| place * count);
    places.sum::<f64>() / counts.iter().sum::<f64>()
}

/// The time that this part of the requests took at most, milliseconds. Between two limits, the times are taken as evenly
/// distributed.
fn quantile(counts: &Counts, part: f64) -> Option<f64> {
    let total: f64 = counts.iter().sum();
    if total < MIN_REQUESTS {
        return None;
    }
    let (mut below, mut lower) = (0.0, 0.0);
    for (place, count) in counts.iter().enumerate() {
        // There is no limit for the slowest ones.
        let upper = LIMITS.get(place).map_or(lower, |limit| f64::from(*limit) / 1000.0);
        if *count > 0.0 && below + count >= part * total {
            return Some(lower + (upper - lower) * ((part * total - below) / count).clamp(0.0, 1.0));
        }
        (below, lower) = (below + count, upper);
    }
    Some(lower)
}

#[cfg(test)]
impl Commands {
    /// Columns of a minute. Each row has a node, what was counted, and the counts. All nodes have told their requests.
    pub(crate) fn of(rows: &[(&str, &str, Vec<u64>)]) -> Self {
        let columns = rows[0].2.len();
        let nodes: BTreeSet<&str> = rows.iter().map(|row| row.0).collect();
        let all = nodes.into_iter().map(|node| (format!("@{node}"), vec![1; columns]));
        let rows = rows.iter().map(|(node, requests, counts)| (format!("{requests}@{node}"), counts.clone()));
        let rows: Vec<_> = rows.chain(all).collect();
        let meta = |(bucket_id, _): &(String, _)| RowMeta { bucket_id: bucket_id.clone(), ..RowMeta::default() };
        let table = Table {
            ends: (1..=i64::try_from(columns).unwrap()).map(|nth| nth * 60_000).collect(),
            rows: rows.iter().map(meta).map(Arc::new).collect(),
            values: rows.into_iter().flat_map(|(_, counts)| counts).collect(),
            ..Table::default()
        };
        Self::new(table, 60_000)
    }

    /// The same if this node has not told its requests in these columns.
    pub(crate) fn without(mut self, node: &str, columns: Range<usize>) -> Self {
        let start = self.nodes[node] * self.ends().len();
        self.table.values[start..][columns].fill(0);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::elastickv::Protocol;

    fn command(name: &str, protocol: Protocol) -> Command {
        Command { protocol, name: name.to_owned() }
    }

    #[test]
    fn redis_requests_that_a_node_passes_on_count_once() {
        // n1 leads. n2 got 40 requests of clients, and passed them on. DynamoDB requests are only counted by the leader.
        let commands = Commands::of(&[
            ("n1", "redis:SET:done:5000", vec![100]),
            ("n2", "redis:SET:done:5000", vec![40]),
            ("n1", "redis:PUBLISH:done:5000", vec![20]),
            ("n2", "redis:PUBLISH:done:5000", vec![5]),
            ("n1", "dynamodb:PutItem:done:5000", vec![7]),
            ("n2", "dynamodb:PutItem:done:5000", vec![3]),
        ]);
        let count = |command: Command| commands.counts(|requests| command.includes(requests));
        assert_eq!(count(command("SET", Protocol::Redis)), [100]);
        assert_eq!(count(command("PUBLISH", Protocol::Redis)), [25]);
        assert_eq!(count(command("PutItem", Protocol::DynamoDb)), [10]);
    }

    #[test]
    fn unknown_commands_of_both_protocols_are_not_added_up() {
        let rows =
            ["redis:unknown:failed:1000", "dynamodb:unknown:failed:1000"].map(|requests| ("n1", requests, vec![1]));
        let commands = Commands::of(&rows);
        let counts = commands.all().into_iter().map(|command| commands.counts(|requests| command.includes(requests)));
        assert_eq!(counts.collect::<Vec<_>>(), [[1], [1]]);
    }

    #[test]
    fn the_time_is_that_of_the_node_that_clients_have_asked() {
        // Clients ask only n2, which waits for n1.
        let commands =
            Commands::of(&[("n1", "redis:SET:done:1000", vec![100]), ("n2", "redis:SET:done:50000", vec![100])]);
        let latency = commands.times(&command("SET", Protocol::Redis), None).latency(0..1).unwrap();
        assert_eq!((latency.median_ms, latency.p99_ms.round()), (37.5, 50.0));
    }

    #[test]
    fn waiting_for_a_job_is_no_latency() {
        let commands = Commands::of(&[("n1", "redis:BZPOPMIN:done:5000000", vec![100])]);
        assert_eq!(commands.times(&command("BZPOPMIN", Protocol::Redis), None).latency(0..1), None);
    }

    #[test]
    fn a_few_requests_do_not_tell_the_usual_time() {
        let commands = Commands::of(&[("n1", "redis:SET:done:1000", vec![19, 20])]);
        let times = commands.times(&command("SET", Protocol::Redis), None);
        assert_eq!(times.latency(0..1), None);
        assert!(times.latency(1..2).is_some());
    }
}
