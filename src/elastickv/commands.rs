//! What the commands of clients do. The names are those in the metrics of nodes.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use super::name::Kind;
use crate::words::words;

words! {
    /// The interface that clients use.
    #[derive(PartialOrd, Ord)]
    pub(crate) enum Protocol {
        /// Redis commands.
        Redis = "redis",
        /// DynamoDB operations.
        DynamoDb = "dynamodb",
    }
}

/// A Redis command or a DynamoDB operation. Their names differ, but nodes count what they don't know as `unknown` in both.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Command {
    pub(crate) protocol: Protocol,
    /// Such as `SET` or `GetItem`.
    #[serde(rename = "command")]
    pub(crate) name: String,
}

impl Command {
    /// Whether a follower and the leader both count it.
    pub(crate) fn is_passed_on(&self) -> bool {
        self.protocol == Protocol::Redis && is_passed_on(&self.name)
    }

    pub(crate) fn waits_for_data(&self) -> bool {
        waits_for_data(&self.name)
    }
}

/// Such as `redis:SET`.
impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.protocol, self.name)
    }
}

impl FromStr for Command {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (protocol, name) = text.split_once(':').ok_or(())?;
        Ok(Self { protocol: Protocol::parse(protocol).ok_or(())?, name: name.to_owned() })
    }
}

/// Redis commands that a follower answers itself. It passes all others on to the leader, also `MULTI` to `EXEC`. Scripts fail there.
const ANSWERED_BY_ANY_NODE: [&str; 16] = [
    "CLIENT",
    "COMMAND",
    "DISCARD",
    "EVAL",
    "EVALSHA",
    "HELLO",
    "INFO",
    "PING",
    "PUBLISH",
    "PUBSUB",
    "QUIT",
    "SCAN",
    "SELECT",
    "SUBSCRIBE",
    "XREAD",
    "unknown",
];

/// Whether a follower passes this Redis command on to the leader.
pub(crate) fn is_passed_on(command: &str) -> bool {
    !ANSWERED_BY_ANY_NODE.contains(&command)
}

/// Whether this command can block until there is something to read. Its time then says how long a worker had nothing to do, and
/// nodes don't tell that apart from work. Nodes have the first two of these, and no metrics for the long polls of SQS.
pub(crate) fn waits_for_data(command: &str) -> bool {
    ["BZPOPMIN", "XREAD", "BZPOPMAX", "BZMPOP", "BLPOP", "BRPOP", "BRPOPLPUSH", "BLMOVE", "BLMPOP", "XREADGROUP"]
        .contains(&command)
}

/// Commands that only read: those of Redis, then those of `DynamoDB`.
const READS: &str = "EXISTS GET HEXISTS HGET HGETALL HLEN HMGET LINDEX LLEN LPOS LRANGE PFCOUNT SCAN SCARD SISMEMBER SMEMBERS \
                     XLEN XRANGE XREVRANGE ZCARD ZCOUNT ZRANGE ZRANGEBYSCORE ZREVRANGE ZREVRANGEBYSCORE ZSCORE \
                     GetItem Query Scan";

/// Commands that write other kinds of data than those in [`writes`].
const OTHER_WRITES: &[&str] = &["DEL", "EXPIRE", "PEXPIRE", "PFADD", "RENAME"];

/// Whether this command only reads.
pub(crate) fn is_read(command: &str) -> bool {
    READS.split(' ').any(|read| read == command)
}

/// The same, also if it can wait for them: a client that polls a stream in a loop is a load.
pub(crate) fn reads_data(command: &str) -> bool {
    is_read(command) || command == "XREAD"
}

/// Whether this command runs a Lua script.
pub(crate) fn is_script(command: &str) -> bool {
    ["EVAL", "EVALSHA"].contains(&command)
}

/// Whether clients wait for this command. Others wait for data (`XREAD`), or only open a connection (`HELLO`).
pub(crate) fn is_request(command: &str) -> bool {
    let is_other = is_read(command) || is_batch(command) || OTHER_WRITES.contains(&command);
    is_other || Kind::ALL.iter().any(|kind| writes(*kind).contains(&command))
}

/// Commands that can have many writes of any kind in them.
pub(crate) fn is_batch(command: &str) -> bool {
    ["EVAL", "EVALSHA", "EXEC", "BatchWriteItem", "TransactWriteItems"].contains(&command)
}

/// The commands that write this kind of data and no other, one thing at a time. Empty if nodes don't count them.
pub(crate) fn writes(kind: Kind) -> &'static [&'static str] {
    match kind {
        Kind::String => &["GETDEL", "INCR", "SET", "SETEX", "SETNX"],
        Kind::Hash => &["HDEL", "HINCRBY", "HMSET", "HSET"],
        Kind::List => &["LPOP", "LPUSH", "LREM", "LSET", "LTRIM", "RPOP", "RPOPLPUSH", "RPUSH"],
        Kind::Set => &["SADD", "SREM"],
        Kind::SortedSet => &["ZADD", "ZINCRBY", "ZPOPMIN", "ZREM", "ZREMRANGEBYRANK", "ZREMRANGEBYSCORE"],
        Kind::Stream => &["XADD", "XTRIM"],
        Kind::Item => &["DeleteItem", "PutItem", "UpdateItem"],
        Kind::Object | Kind::Queue | Kind::Raw => &[],
    }
}
