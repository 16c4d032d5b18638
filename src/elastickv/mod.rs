//! What we know about elastickv's storage: what a stored key belongs to, how often clients asked for it, and what people
//! call it. `docs/what-nodes-count.md` has the same for people.
//!
//! One `SET` of a Redis client writes up to twelve stored keys, and one `HSET` only one. So the counts of nodes say little
//! until they are added up by what clients know: a key, an item, an object or a queue.

/// The default port of a node's admin address.
pub(crate) const ADMIN_PORT: u16 = 8080;
/// The default port for Raft, the node's flag `--address`.
pub(crate) const RAFT_PORT: u16 = 50051;
/// The stored keys of Redis hashes, sets, sorted sets and streams begin with this, and so does what protects transactions.
pub(crate) const HOME: &[u8] = b"!";

mod commands;
mod estimate;
mod exposition;
mod fit;
mod health;
mod load;
mod metrics;
mod name;
mod stored;
mod totals;

pub(crate) use commands::{
    Command, Protocol, is_passed_on, is_read, is_request, is_script, reads_data, waits_for_data,
};
pub(crate) use estimate::{Estimate, Requested, estimate};
pub(crate) use health::{Counter, Groups, Health, RaftGroup};
pub(crate) use load::Load;
pub(crate) use metrics::{Metrics, MetricsReader, Outcome, REDIS_DURATIONS, RaftPort, Requests, Scope};
pub(crate) use name::{
    EMPTY, Kind, PATTERN_ROW, Place, RAW_KEYS, REDIS, REST_ROW, SCHEMES, container, group_name, group_pattern,
    is_group, may_be_redis, name, parse_group, parse_name, pattern_name, protocol, range_name, shown, unwrapped,
};
pub(crate) use stored::decode;
pub(crate) use totals::Totals;
