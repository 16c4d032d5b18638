//! What the metrics of a node tell besides its requests: what they cost, and how its Raft groups are doing.

use std::{
    collections::{BTreeMap, HashMap},
    fmt,
    str::FromStr,
};

use serde::{Deserialize, Serialize};

use super::{
    commands::{Command, Protocol},
    exposition::Sample,
};
use crate::counts::add_to;

/// Nodes tell the first 32 unsupported commands by name, and count all others under this one.
const OTHER_COMMANDS: &str = "other";
const MAX_UNSUPPORTED: usize = 32;

/// The longest names of Redis and its modules, such as `GEORADIUSBYMEMBER_RO`, have 20 letters.
const MAX_COMMAND: usize = 24;

/// The costs and the Raft groups of one node.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Health {
    /// Since the node has started.
    pub(crate) counts: HashMap<Counter, u64>,
    pub(crate) groups: Groups,
}

/// The Raft groups of a node, by their ids.
pub(crate) type Groups = BTreeMap<u64, RaftGroup>;

/// Something that only grows while a node runs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Counter {
    /// Microseconds that the requests with this command took together.
    Time(Command),
    /// Items that this DynamoDB operation has looked at.
    ScannedBy(String),
    /// The same for a table.
    ScannedIn(String),
    /// Items that were written to this table.
    WrittenIn(String),
    /// Requests with a Redis command that nodes don't have.
    Unsupported(String),
    /// Writes to this Raft group that lost against another one. Each member of the group counts the same ones.
    Conflicts(u64),
    /// Raft messages that found their queue full, on their way in or out.
    QueueFull,
    /// Raft messages that were sent. They grow with each heartbeat, so they give away the restart of a node that has no clients.
    Messages,
}

/// A Raft group as one member sees it. Nodes refresh this every five seconds. `None`: the node does not tell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RaftGroup {
    pub(crate) leads: Option<bool>,
    pub(crate) term: Option<u64>,
    pub(crate) commit_index: Option<u64>,
    pub(crate) applied_index: Option<u64>,
    /// Entries that wait to be applied.
    pub(crate) pending: Option<u64>,
    /// What the group's store still has to compact.
    pub(crate) compaction_debt_bytes: Option<u64>,
}

/// Takes in one line of a metric.
type Read = fn(&mut Health, &Sample<'_>) -> Option<()>;

impl Health {
    /// How the lines of a metric are read. `None` if it is not used.
    pub(super) fn reader(metric: &str) -> Option<Read> {
        Some(match metric.strip_prefix("elastickv_")? {
            "redis_request_duration_seconds_sum" => |to, line| to.add_time(Protocol::Redis, "command", line),
            "dynamodb_request_duration_seconds_sum" => |to, line| to.add_time(Protocol::DynamoDb, "operation", line),
            "dynamodb_scanned_items_total" => Self::add_scanned,
            "dynamodb_written_items_total" => {
                |to, line| to.add(Counter::WrittenIn(line.label("table")?.to_owned()), line.value)
            }
            "redis_unsupported_commands_total" => Self::add_unsupported,
            "store_write_conflict_total" => |to, line| to.add(Counter::Conflicts(group(line)?), line.value),
            "raft_step_queue_full_total" | "raft_dispatch_dropped_total" => {
                |to, line| to.add(Counter::QueueFull, line.value)
            }
            "raft_send_stream_messages_total" => |to, line| to.add(Counter::Messages, line.value),
            "raft_local_state" => Self::set_state,
            "raft_term" => Self::set_term,
            "raft_commit_index" => |to, line| to.set(line, |group| &mut group.commit_index),
            "raft_applied_index" => |to, line| to.set(line, |group| &mut group.applied_index),
            "raft_fsm_pending" => |to, line| to.set(line, |group| &mut group.pending),
            "pebble_compact_estimated_debt_bytes" => |to, line| to.set(line, |group| &mut group.compaction_debt_bytes),
            _ => return None,
        })
    }

    fn add(&mut self, counter: Counter, value: f64) -> Option<()> {
        let value = whole(value)?;
        add_to(self.counts.entry(counter).or_default(), value);
        Some(())
    }

    fn add_time(&mut self, protocol: Protocol, label: &str, line: &Sample<'_>) -> Option<()> {
        let command = Command { protocol, name: line.label(label)?.to_owned() };
        if command.waits_for_data() { None } else { self.add(Counter::Time(command), line.value * 1e6) }
    }

    fn add_scanned(&mut self, line: &Sample<'_>) -> Option<()> {
        self.add(Counter::ScannedBy(line.label("operation")?.to_owned()), line.value)?;
        self.add(Counter::ScannedIn(line.label("table")?.to_owned()), line.value)
    }

    /// The name is whatever a client has sent, and everybody who may read sees it. So it must look like a command.
    fn add_unsupported(&mut self, line: &Sample<'_>) -> Option<()> {
        let name = line.label("command")?;
        let is_letter = |letter: u8| letter.is_ascii_uppercase() || matches!(letter, b'.' | b'_' | b'-');
        let is_named = (1..=MAX_COMMAND).contains(&name.len())
            && name.bytes().all(is_letter)
            && self.counts.keys().filter(|known| matches!(known, Counter::Unsupported(_))).count() < MAX_UNSUPPORTED;
        self.add(Counter::Unsupported(if is_named { name } else { OTHER_COMMANDS }.to_owned()), line.value)
    }

    fn set_state(&mut self, line: &Sample<'_>) -> Option<()> {
        let group = group(line).filter(|_| line.label("state") == Some("leader"))?;
        self.groups.entry(group).or_default().leads = Some(line.value > 0.0);
        Some(())
    }

    /// A group has no line for its conflicts before the first one.
    fn set_term(&mut self, line: &Sample<'_>) -> Option<()> {
        self.add(Counter::Conflicts(group(line)?), 0.0)?;
        self.set(line, |group| &mut group.term)
    }

    fn set(&mut self, line: &Sample<'_>, field: fn(&mut RaftGroup) -> &mut Option<u64>) -> Option<()> {
        *field(self.groups.entry(group(line)?).or_default()) = whole(line.value);
        Some(())
    }
}

fn group(line: &Sample<'_>) -> Option<u64> {
    line.label("group")?.parse().ok()
}

/// Microseconds get larger than counts of requests.
fn whole(value: f64) -> Option<u64> {
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is checked")]
    (0.0..1e19).contains(&value).then_some(value as u64)
}

/// Such as `time:redis:SET`. Daemons tell each other this.
impl fmt::Display for Counter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Time(command) => write!(f, "time:{command}"),
            Self::ScannedBy(operation) => write!(f, "scanned_by:{operation}"),
            Self::ScannedIn(table) => write!(f, "scanned_in:{table}"),
            Self::WrittenIn(table) => write!(f, "written_in:{table}"),
            Self::Unsupported(command) => write!(f, "unsupported:{command}"),
            Self::Conflicts(group) => write!(f, "conflicts:{group}"),
            Self::QueueFull => f.write_str("raft:queue_full"),
            Self::Messages => f.write_str("raft:messages"),
        }
    }
}

impl FromStr for Counter {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        Ok(match text.split_once(':').ok_or(())? {
            ("time", command) => Self::Time(command.parse()?),
            ("scanned_by", operation) => Self::ScannedBy(operation.to_owned()),
            ("scanned_in", table) => Self::ScannedIn(table.to_owned()),
            ("written_in", table) => Self::WrittenIn(table.to_owned()),
            ("unsupported", command) => Self::Unsupported(command.to_owned()),
            ("conflicts", group) => Self::Conflicts(group.parse().map_err(drop)?),
            ("raft", "queue_full") => Self::QueueFull,
            ("raft", "messages") => Self::Messages,
            _ => return Err(()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::elastickv::Metrics;

    #[test]
    fn only_a_few_unsupported_commands_are_known_by_name() {
        let letters = || ('A'..='Z').flat_map(|first| ['A', 'B'].map(|second| format!("{first}.{second}")));
        let names = ["HUNTER2".to_owned(), "A@B".to_owned(), "X".repeat(64)].into_iter().chain(letters());
        let lines = names.map(|name| format!("elastickv_redis_unsupported_commands_total{{command=\"{name}\"}} 1"));
        let counts = Metrics::read(&lines.collect::<Vec<_>>().join("\n")).health.unwrap().counts;
        assert_eq!(counts.len(), MAX_UNSUPPORTED);
        assert_eq!(counts.values().sum::<u64>(), 55);
        assert_eq!(counts[&Counter::Unsupported("A.A".to_owned())], 1);
        assert_eq!(counts[&Counter::Unsupported(OTHER_COMMANDS.to_owned())], 24);
    }
}
