//! Where the keys of Redis commands are. No other argument is ever kept.
//!
//! This also has commands that elastickv lacks, because a client that keeps sending one is worth finding.

use std::{collections::HashMap, sync::LazyLock};

use super::{
    call::{Expects, MAX_KEY, Request, UNKNOWN},
    scan::number,
    wanted::Wanted,
};

/// The arguments that are keys or channels. The command's name has the position 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Keys {
    #[default]
    None,
    /// From the first position to before the second.
    Between(u32, u32),
    From(u32),
    AllButLast,
    /// Each is followed by its value.
    Pairs,
    /// Their number is at this position, and they follow.
    Counted(u32),
    /// After the word `STREAMS`, which is at this position or later. As many ids follow.
    Streams(u32),
}

const COMMANDS: [(Keys, &str); 12] = [
    (
        Keys::None,
        "ACL ASKING AUTH BGREWRITEAOF BGSAVE CLIENT CLUSTER COMMAND CONFIG DBSIZE DEBUG DISCARD ECHO EXEC FLUSHALL FLUSHDB \
         FLUSHLEGACY FUNCTION HELLO INFO KEYS LASTSAVE LATENCY MIGRATE MODULE MONITOR MULTI PING PUBSUB QUIT RANDOMKEY READONLY \
         READWRITE RESET ROLE SAVE SCAN SCRIPT SELECT SENTINEL SHUTDOWN SLOWLOG SWAPDB TIME UNWATCH WAIT",
    ),
    (
        Keys::Between(1, 2),
        "APPEND BITCOUNT BITFIELD BITPOS DECR DECRBY DUMP EXPIRE EXPIREAT EXPIRETIME GEOADD GEODIST GEOHASH GEOPOS GEORADIUS \
         GEORADIUSBYMEMBER GEOSEARCH GET GETBIT GETDEL GETEX GETRANGE GETSET HDEL HEXISTS HEXPIRE HGET HGETALL HINCRBY \
         HINCRBYFLOAT HKEYS HLEN HMGET HMSET HRANDFIELD HSCAN HSET HSETNX HSTRLEN HTTL HVALS INCR INCRBY INCRBYFLOAT LINDEX \
         LINSERT LLEN LPOP LPOS LPUSH LPUSHX LRANGE LREM LSET LTRIM MOVE PERSIST PEXPIRE PEXPIREAT PEXPIRETIME PFADD PSETEX PTTL \
         PUBLISH RESTORE RPOP RPUSH RPUSHX SADD SCARD SET SETBIT SETEX SETNX SETRANGE SISMEMBER SMEMBERS SMISMEMBER SORT SPOP \
         SPUBLISH SRANDMEMBER SREM SSCAN STRLEN TTL TYPE XACK XADD XAUTOCLAIM XCLAIM XDEL XLEN XPENDING XRANGE XREVRANGE XTRIM \
         ZADD ZCARD ZCOUNT ZDIFFSTORE ZINCRBY ZINTERSTORE ZLEXCOUNT ZMSCORE ZPOPMAX ZPOPMIN ZRANDMEMBER ZRANGE ZRANGEBYLEX \
         ZRANGEBYSCORE ZRANK ZREM ZREMRANGEBYLEX ZREMRANGEBYRANK ZREMRANGEBYSCORE ZREVRANGE ZREVRANGEBYLEX ZREVRANGEBYSCORE \
         ZREVRANK ZSCAN ZSCORE ZUNIONSTORE",
    ),
    (Keys::Between(1, 3), "BLMOVE BRPOPLPUSH COPY LCS LMOVE RENAME RENAMENX RPOPLPUSH SMOVE ZRANGESTORE"),
    (Keys::Between(2, 3), "MEMORY OBJECT XGROUP XINFO"),
    (
        Keys::From(1),
        "DEL EXISTS MGET PFCOUNT PFMERGE PSUBSCRIBE PUNSUBSCRIBE SDIFF SDIFFSTORE SINTER SINTERSTORE SSUBSCRIBE SUBSCRIBE SUNION \
         SUNIONSTORE SUNSUBSCRIBE TOUCH UNLINK UNSUBSCRIBE WATCH",
    ),
    (Keys::From(2), "BITOP"),
    (Keys::AllButLast, "BLPOP BRPOP BZPOPMAX BZPOPMIN"),
    (Keys::Pairs, "MSET MSETNX"),
    (Keys::Counted(1), "LMPOP SINTERCARD ZDIFF ZINTER ZINTERCARD ZMPOP ZUNION"),
    (Keys::Counted(2), "BLMPOP BZMPOP EVAL EVALSHA EVALSHA_RO EVAL_RO FCALL FCALL_RO"),
    (Keys::Streams(1), "XREAD"),
    // The group or the consumer could be called "streams".
    (Keys::Streams(4), "XREADGROUP"),
];

/// Longer names are not commands.
const MAX_NAME: usize = 24;

#[derive(Clone, Copy)]
struct Known {
    name: &'static str,
    keys: Keys,
    blocks: bool,
}

static KNOWN: LazyLock<HashMap<&[u8], Known>> = LazyLock::new(|| {
    let names = COMMANDS.iter().flat_map(|(keys, names)| names.split(' ').map(|name| (name, *keys)));
    // Reads of streams block only with the option BLOCK.
    let blocks = |name, keys| crate::elastickv::waits_for_data(name) && !matches!(keys, Keys::Streams(_));
    names.map(|(name, keys)| (name.as_bytes(), Known { name, keys, blocks: blocks(name, keys) })).collect()
});

fn known(name: &[u8]) -> Option<Known> {
    let mut upper = [0; MAX_NAME];
    let upper = upper.get_mut(..name.len())?;
    upper.copy_from_slice(name);
    upper.make_ascii_uppercase();
    KNOWN.get(&*upper).copied()
}

pub(super) fn is_command(name: &[u8]) -> bool {
    known(name).is_some()
}

/// Makes a request of its arguments, which come one by one.
#[derive(Debug, Default)]
pub(super) struct Arguments {
    pub(super) request: Request,
    keys: Keys,
    position: u32,
    count: u32,
}

impl Arguments {
    pub(super) fn new(count: u32) -> Self {
        Self { count, ..Self::default() }
    }

    pub(super) fn are_complete(&self) -> bool {
        self.position >= self.count
    }

    /// Whether the rest can't add anything but bytes and further keys.
    pub(super) fn tell_enough(&self) -> bool {
        self.position > 0 && (self.request.key.is_some() || self.keys == Keys::None)
    }

    /// How many bytes of the next argument are needed. For a value, none.
    pub(super) fn needed(&self) -> usize {
        match self.keys {
            _ if self.is_at_key() => MAX_KEY,
            _ if self.position == 0 => MAX_NAME + 1,
            Keys::Counted(at) if at == self.position => MAX_NAME,
            Keys::Streams(from) if from <= self.position => MAX_NAME,
            _ => 0,
        }
    }

    fn is_at_key(&self) -> bool {
        match self.keys {
            Keys::Between(from, to) => (from..to).contains(&self.position),
            Keys::From(from) => self.position >= from,
            Keys::AllButLast => self.position + 1 < self.count,
            Keys::Pairs => self.position % 2 == 1,
            Keys::None | Keys::Counted(_) | Keys::Streams(_) => false,
        }
    }

    /// Takes the [`needed`](Self::needed) bytes of the next argument.
    pub(super) fn push(&mut self, argument: &[u8], wanted: Option<&Wanted>) {
        let next = self.position + 1;
        match self.keys {
            _ if self.position == 0 => self.name(argument),
            _ if self.is_at_key() => self.request.offer_key(argument, wanted),
            Keys::Counted(at) if at == self.position => {
                // With more keys than arguments, the client has left out the number, and this is something else.
                let count = number(argument).filter(|count| *count <= self.count - next);
                self.keys =
                    count.filter(|count| *count > 0).map_or(Keys::None, |count| Keys::Between(next, next + count));
            }
            Keys::Streams(from) if from <= self.position && argument.eq_ignore_ascii_case(b"STREAMS") => {
                self.keys = Keys::Between(next, next + (self.count - next) / 2);
            }
            Keys::Streams(from) if from <= self.position => {
                self.request.blocks |= argument.eq_ignore_ascii_case(b"BLOCK");
            }
            _ => {}
        }
        self.position = next;
    }

    fn name(&mut self, name: &[u8]) {
        let Some(Known { name, keys, blocks }) = known(name) else {
            // Such as `JSON.GET`. Anything else may be data that a broken client has sent in the wrong place, and a word alone
            // may be a password that somebody has pasted into redis-cli.
            let is_word = self.count > 1
                && (1..=MAX_NAME).contains(&name.len())
                && name.iter().all(|byte| byte.is_ascii_alphabetic() || b"._".contains(byte))
                && !(name.iter().any(u8::is_ascii_lowercase) && name.iter().any(u8::is_ascii_uppercase));
            self.request.command =
                if is_word { String::from_utf8_lossy(name).to_uppercase().into() } else { UNKNOWN.into() };
            return;
        };
        (self.request.command, self.request.blocks, self.keys) = (name.into(), blocks, keys);
        self.request.expects = match name {
            "EXEC" => Expects::Results,
            "PING" | "QUIT" | "RESET" => Expects::AmongMessages(1),
            _ if name.ends_with("SUBSCRIBE") => Expects::AmongMessages(self.count.saturating_sub(1).max(1)),
            _ => Expects::Reply,
        };
    }
}
