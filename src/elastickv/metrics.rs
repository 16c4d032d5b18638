//! What the Prometheus metrics of a node tell: how many requests it got, how long they took, and where the members of its
//! Raft groups are.

use std::{collections::HashMap, fmt, str::FromStr};

use super::{
    commands::{Command, Protocol, reads_data},
    exposition::{self, Lines, Sample},
    health::Health,
};
use crate::{counts::add_to, words::words};

/// How long the requests took, by command or operation.
pub(crate) const REDIS_DURATIONS: &str = "elastickv_redis_request_duration_seconds";
const DYNAMODB_DURATIONS: &str = "elastickv_dynamodb_request_duration_seconds";
/// The requests to each DynamoDB table.
const TABLES: &str = "elastickv_dynamodb_table_requests_total";
/// The members of all Raft groups.
const MEMBER: &str = "elastickv_raft_member_present";

/// What is used of a node's metrics.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Metrics {
    /// Its id in the cluster. `None` if these are the metrics of another program.
    pub(crate) node: Option<String>,
    /// How many requests there were since the node has started.
    pub(crate) requests: HashMap<Requests, u64>,
    /// Where the members of the Raft groups can be reached.
    pub(crate) members: Vec<RaftPort>,
    /// `None` if the node tells nothing of it, or if an older daemon has passed the metrics on.
    pub(crate) health: Option<Health>,
}

/// Requests that a node counts together.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Requests {
    pub(crate) scope: Scope,
    /// A Redis command such as `SET`, or a DynamoDB operation such as `GetItem`.
    pub(crate) command: String,
    pub(crate) outcome: Outcome,
}

impl Requests {
    /// `None` if these are the requests to a table, which are counted a second time there.
    pub(crate) fn protocol(&self) -> Option<Protocol> {
        match self.scope {
            Scope::Redis(_) => Some(Protocol::Redis),
            Scope::DynamoDb(_) => Some(Protocol::DynamoDb),
            Scope::Table(_) => None,
        }
    }

    /// Whether these are successful reads. Clients that get an error try again, so failed ones are not more reads.
    pub(crate) fn are_reads(&self) -> bool {
        reads_data(&self.command) && self.outcome == Outcome::Done
    }
}

impl Command {
    /// Whether these requests used this command. Those that are counted by table are the same requests once more.
    pub(crate) fn includes(&self, requests: &Requests) -> bool {
        requests.protocol() == Some(self.protocol) && requests.command == self.name
    }
}

/// What else the requests have in common.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Scope {
    /// Redis requests that took at most so many microseconds, but longer than the next lower limit.
    Redis(u32),
    /// The same for DynamoDB.
    DynamoDb(u32),
    /// All requests to this DynamoDB table.
    Table(String),
}

words! {
    /// How a request ended.
    pub(crate) enum Outcome {
        /// It did what the client wanted.
        Done = "done",
        /// The condition of the client was not met, or its request was wrong. The cluster works, but nothing was written.
        Refused = "refused",
        /// The client got an error.
        Failed = "failed",
    }
}

/// Where a member of a Raft group can be reached. A node has a port of its own for each group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RaftPort {
    /// The Raft group.
    pub(crate) group: u64,
    /// The id of the member.
    pub(crate) node: String,
    /// `host:port`.
    pub(crate) address: String,
    /// It has no vote, so it can't lead the group.
    pub(crate) is_learner: bool,
}

/// Reads the metrics of a node as they arrive.
#[derive(Default)]
pub(crate) struct MetricsReader {
    lines: Lines,
    read: Read,
}

#[derive(Default)]
struct Read {
    metrics: Metrics,
    /// The limits in seconds and the counts of each histogram. Its scope has no limit yet.
    histograms: HashMap<(Requests, String), Vec<(f64, u64)>>,
}

impl MetricsReader {
    pub(crate) fn push(&mut self, piece: &[u8]) {
        self.lines.push(piece, |line| self.read.add(line).unwrap_or_default());
    }

    /// About how much memory is in use, bytes.
    pub(crate) fn memory(&self) -> u64 {
        /// An entry of the map and its two texts, measured with 512 tables.
        const COUNTER: usize = 200;
        let health = self.read.metrics.health.as_ref().map_or(0, |health| health.counts.len() + health.groups.len());
        ((self.read.metrics.requests.len() + health + 2 * self.read.histograms.len()) * COUNTER) as u64
    }

    pub(crate) fn finish(mut self) -> Metrics {
        self.push(b"\n");
        let Read { mut metrics, histograms } = self.read;
        for ((requests, _), mut counts) in histograms {
            counts.sort_by(|a, b| a.0.total_cmp(&b.0));
            let scope = if matches!(requests.scope, Scope::Redis(_)) { Scope::Redis } else { Scope::DynamoDb };
            // Each count includes those of the lower limits.
            let (mut before, mut last) = (0, 0_u32);
            for (limit, count) in counts {
                #[expect(
                    clippy::cast_possible_truncation,
                    clippy::cast_sign_loss,
                    reason = "limits are at most a minute"
                )]
                let micros = (limit * 1e6).round() as u32;
                // The slowest requests have no limit. All that is known is that they took longer than the last one.
                last = if limit.is_finite() { micros } else { last.saturating_add(1) };
                metrics.add(Requests { scope: scope(last), ..requests.clone() }, count.saturating_sub(before));
                before = count;
            }
        }
        metrics
    }
}

impl Read {
    /// Lines that are not used are skipped by their name: that is most of them.
    fn add(&mut self, line: &str) -> Option<()> {
        let name = exposition::name(line);
        if let Some(read) = Health::reader(name) {
            return read(self.metrics.health.get_or_insert_default(), &Sample::parse(line)?);
        }
        let timed = match name.strip_suffix("_bucket") {
            Some(REDIS_DURATIONS) => Some(Scope::Redis(0)),
            Some(DYNAMODB_DURATIONS) => Some(Scope::DynamoDb(0)),
            _ if name == TABLES || name == MEMBER => None,
            _ => return None,
        };
        let sample = Sample::parse(line)?;
        if self.metrics.node.is_none() {
            self.metrics.node = sample.label("node_id").map(str::to_owned);
        }
        match timed {
            Some(scope) => {
                let histogram = (requests(&sample, scope)?, sample.label("outcome").unwrap_or_default().to_owned());
                let bucket = (sample.label("le")?.parse().ok()?, whole(sample.value)?);
                self.histograms.entry(histogram).or_default().push(bucket);
            }
            None if name == TABLES => {
                let table = Scope::Table(sample.label("table")?.to_owned());
                self.metrics.add(requests(&sample, table)?, whole(sample.value)?);
            }
            // A member that has left has the value 0.
            None => self.metrics.members.extend(port(&sample).filter(|_| sample.value > 0.0)),
        }
        Some(())
    }
}

impl Metrics {
    /// Reads a whole answer.
    #[cfg(test)]
    pub(crate) fn read(text: &str) -> Self {
        let mut reader = MetricsReader::default();
        reader.push(text.as_bytes());
        reader.finish()
    }

    fn add(&mut self, requests: Requests, count: u64) {
        if count > 0 {
            add_to(self.requests.entry(requests).or_default(), count);
        }
    }
}

fn requests(sample: &Sample<'_>, scope: Scope) -> Option<Requests> {
    let outcome = match sample.label("outcome") {
        Some("success") => Outcome::Done,
        Some("conditional_check_failed" | "user_error") => Outcome::Refused,
        _ => Outcome::Failed,
    };
    let command = sample.label("command").or_else(|| sample.label("operation"))?;
    Some(Requests { scope, command: command.to_owned(), outcome })
}

fn port(sample: &Sample<'_>) -> Option<RaftPort> {
    let label = |name| sample.label(name).map(str::to_owned);
    Some(RaftPort {
        group: label("group")?.parse().ok()?,
        node: label("member_id")?,
        address: label("member_address")?,
        is_learner: label("suffrage")? == "learner",
    })
}

/// Counts are written as decimal numbers.
fn whole(count: f64) -> Option<u64> {
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is checked")]
    (0.0..1e15).contains(&count).then_some(count as u64)
}

/// Such as `redis:SET:done:2500`. The history stores this.
impl fmt::Display for Requests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { scope, command, outcome } = self;
        match scope {
            Scope::Redis(limit) => write!(f, "redis:{command}:{outcome}:{limit}"),
            Scope::DynamoDb(limit) => write!(f, "dynamodb:{command}:{outcome}:{limit}"),
            Scope::Table(table) => write!(f, "table:{command}:{outcome}:{table}"),
        }
    }
}

impl FromStr for Requests {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let mut parts = text.splitn(4, ':');
        let mut next = || parts.next().ok_or(());
        let (scope, command, outcome, rest) = (next()?, next()?.to_owned(), next()?, next()?);
        let limit = || rest.parse().map_err(drop);
        let scope = match scope {
            "redis" => Scope::Redis(limit()?),
            "dynamodb" => Scope::DynamoDb(limit()?),
            "table" => Scope::Table(rest.to_owned()),
            _ => return Err(()),
        };
        let outcome = Outcome::parse(outcome).ok_or(())?;
        Ok(Self { scope, command, outcome })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(metrics: &Metrics, requests: &str) -> Option<u64> {
        metrics.requests.get(&requests.parse().unwrap()).copied()
    }

    #[test]
    fn metrics_tell_what_clients_asked_for_and_how_long_it_took() {
        let labels = r#"command="SET",node_address="127.0.0.1:5110",node_id="n1",outcome="success""#;
        let name = REDIS_DURATIONS;
        let table = r#"node_id="n1",operation="GetItem",outcome="user_error",table="orders""#;
        let text = format!(
            "# TYPE {name} histogram\n{name}_bucket{{{labels},le=\"0.0025\"}} 3\n{name}_bucket{{{labels},le=\"0.005\"}} 10\n\
             {name}_bucket{{{labels},le=\"+Inf\"}} 12\n{name}_sum{{{labels}}} 0.3\n{name}_count{{{labels}}} 12\n\
             # TYPE {TABLES} counter\n{TABLES}{{{table}}} 5\ngo_goroutines 12\n"
        );
        let metrics = Metrics::read(&text);
        assert_eq!(metrics.node.as_deref(), Some("n1"));
        assert_eq!(count(&metrics, "redis:SET:done:2500"), Some(3));
        assert_eq!(count(&metrics, "redis:SET:done:5000"), Some(7));
        assert_eq!(count(&metrics, "redis:SET:done:5001"), Some(2));
        assert_eq!(count(&metrics, "table:GetItem:refused:orders"), Some(5));
        assert_eq!(metrics.requests.len(), 4);
        let written: Vec<_> = metrics.requests.keys().map(|key| key.to_string().parse().unwrap()).collect();
        assert!(metrics.requests.keys().eq(&written));
    }

    #[test]
    fn the_members_of_all_groups_are_in_the_metrics() {
        let members = |labels: &str, value: &str| {
            Metrics::read(&format!("# TYPE {MEMBER} gauge\n{MEMBER}{{{labels}}} {value}\n")).members
        };
        let labels = r#"group="2",member_address="10.0.0.3:50052",member_id="n3",node_id="n1",suffrage="learner""#;
        let found = RaftPort { group: 2, node: "n3".into(), address: "10.0.0.3:50052".into(), is_learner: true };
        assert_eq!(members(labels, "1"), [found]);
        // A member that has left, and lines that are something else.
        assert_eq!(members(labels, "0"), []);
        assert_eq!(members(r#"group="x",member_address="a:1",member_id="n1",suffrage="voter""#, "1"), []);
        assert_eq!(members(r#"group="1",member_id="n"#, "1"), []);
    }

    #[test]
    fn another_program_has_no_id() {
        assert_eq!(Metrics::read("# TYPE up gauge\nup 1\n<html>"), Metrics::default());
    }
}
