//! What people call the things that they store.

use std::borrow::Cow;

use crate::text;

crate::words::words! {
    /// What a user's key is.
    pub(crate) enum Kind {
        /// A Redis string, also a counter.
        String = "string",
        /// A Redis hash.
        Hash = "hash",
        /// A Redis list.
        List = "list",
        /// A Redis set.
        Set = "set",
        /// A Redis sorted set.
        SortedSet = "sorted set",
        /// A Redis stream.
        Stream = "stream",
        /// The items of a `DynamoDB` table with one partition key.
        Item = "item",
        /// An S3 object.
        Object = "object",
        /// An SQS queue.
        Queue = "queue",
        /// A key that was written without one of these protocols.
        Raw = "raw",
    }
}

/// The label of rows that Redis wrote.
pub(crate) const REDIS: &str = "redis";
/// The label of rows that no adapter wrote. Their keys have no prefix.
pub(crate) const RAW_KEYS: &str = "rawkv";

/// The label that nodes give to the rows of a kind. Other words stay as they are: the history has labels of both sorts.
pub(crate) fn protocol(kind: &str) -> &str {
    match Kind::parse(kind) {
        Some(Kind::String | Kind::Hash | Kind::List | Kind::Set | Kind::SortedSet | Kind::Stream) => REDIS,
        Some(Kind::Item) => "dynamo",
        Some(Kind::Object) => "s3",
        Some(Kind::Queue) => "sqs",
        Some(Kind::Raw) => RAW_KEYS,
        None => kind,
    }
}

/// Whether a row with this label can have Redis keys. Without labels, each row can.
pub(crate) fn may_be_redis(label: Option<&str>) -> bool {
    label.is_none_or(|label| label == REDIS)
}

/// The name of the Redis key without any letters. Otherwise, a sentence would have a gap instead.
pub(crate) const EMPTY: &str = "the empty key";

/// For example `user:42 (hash)`, `table orders, key c0042`, `queue mail` or `s3://media/live.m3u8`.
///
/// `owner` is as in [`Stored::owner`](super::Stored::owner).
pub(crate) fn name(owner: &[u8], kind: Option<Kind>) -> String {
    let shown = shown(owner);
    if owner.is_empty() {
        return EMPTY.to_owned();
    }
    if let Some((table, key)) = shown.strip_prefix("dynamodb://").map(|rest| rest.split_once('/').unwrap_or((rest, "")))
    {
        let table = match table.split_once('#') {
            Some((table, index)) => format!("index {index} of table {table}"),
            None => format!("table {table}"),
        };
        return if key.is_empty() { table } else { format!("{table}, key {key}") };
    }
    if let Some(queue) = shown.strip_prefix("sqs://") {
        return format!("queue {queue}");
    }
    match kind {
        Some(kind @ (Kind::Hash | Kind::List | Kind::Set | Kind::SortedSet | Kind::Stream)) => {
            format!("{shown} ({kind})")
        }
        _ => shown,
    }
}

/// An owner as text. Of an item or an object with a binary key, the table or the bucket stays readable.
pub(crate) fn shown(owner: &[u8]) -> String {
    let (whole, container) = (text::key(&unwrapped(owner)), container(owner));
    let start = container.as_deref().and_then(|pattern| pattern.strip_suffix('*')).filter(|_| whole.starts_with("0x"));
    let parts = start.and_then(|start| Some((start, owner.strip_prefix(start.as_bytes())?)));
    parts.map_or(whole, |(start, key)| format!("{start}{}", text::key(key)))
}

/// Java's serialization of a string begins with this. Two bytes with the length follow, and then the text.
const JAVA_STRING: &[u8] = b"\xac\xed\x00\x05t";

/// A key without the bytes that a client library has put around its text. A plain prefix before them stays.
pub(crate) fn unwrapped(key: &[u8]) -> Cow<'_, [u8]> {
    without_wrapper(key, |length, text| length == text)
}

/// `fits` compares the length that the wrapper tells with that of the text.
fn without_wrapper(key: &[u8], fits: fn(usize, usize) -> bool) -> Cow<'_, [u8]> {
    let inner = || {
        let at = memchr::memchr(JAVA_STRING[0], key).and_then(|_| memchr::memmem::find(key, JAVA_STRING))?;
        let (length, text) = key[at + JAVA_STRING.len()..].split_first_chunk()?;
        (!text.is_empty() && fits(u16::from_be_bytes(*length).into(), text.len())).then(|| [&key[..at], text].concat())
    };
    inner().map_or(Cow::Borrowed(key), Cow::Owned)
}

/// The pattern of the table, the bucket or the queue that has `owner`. `None` for the keys of Redis, and raw ones.
pub(crate) fn container(owner: &[u8]) -> Option<String> {
    let scheme = SCHEMES.iter().find(|scheme| owner.starts_with(scheme.as_bytes()))?;
    let name = owner[scheme.len()..].split(|byte| *byte == b'/').next()?;
    let name = str::from_utf8(name).ok().filter(|name| !name.contains(text::is_unsafe))?;
    Some(format!("{scheme}{name}{}", if *scheme == "sqs://" { "" } else { "/*" }))
}

/// The bucket id of a pattern's row is this and the pattern.
pub(crate) const PATTERN_ROW: &str = "pattern:";
/// The bucket id of the row for what none of the other rows of patterns has.
pub(crate) const REST_ROW: &str = "other:keys";

/// For example `cache:user:*`, `table orders`, `queue mail` or `s3://media/*`. It names no type: its keys can have several.
pub(crate) fn pattern_name(pattern: &str) -> String {
    let table = pattern
        .strip_suffix("/*")
        .filter(|table| table.strip_prefix("dynamodb://").is_some_and(|name| !name.contains('/')));
    match table {
        Some(table) => name(table.as_bytes(), None),
        None if SCHEMES.iter().any(|scheme| pattern.starts_with(scheme)) => name(pattern.as_bytes(), None),
        // As a key, `0x*` would be shown in hexadecimal.
        None => text::escape(pattern).into_owned(),
    }
}

/// Reads a name as people see it or type it, and returns the owner: `user:42 (hash)`, `table orders, key c0042`,
/// `queue mail`, `s3://media/live.m3u8`, or `0x` and hexadecimal digits.
pub(crate) fn parse_name(name: &str) -> Vec<u8> {
    let table = |name: &str| Some(name.strip_prefix("table ")?.replacen(", key ", "/", 1));
    let index = |name: &str| {
        let (index, rest) = name.strip_prefix("index ")?.split_once(" of table ")?;
        let (table, key) = rest.split_once(", key ").map_or((rest, ""), |(table, key)| (table, key));
        Some(format!("{table}#{index}{}{key}", if key.is_empty() { "" } else { "/" }))
    };
    if let Some(rest) = table(name).or_else(|| index(name)) {
        let binary = rest.split_once('/').and_then(|(table, key)| Some((table, hexadecimal(key)?)));
        // Text that begins with `0x` is a key of its own.
        return match binary.filter(|(_, key)| str::from_utf8(key).map_or(true, |key| key.contains(text::is_unsafe))) {
            Some((table, key)) => [format!("dynamodb://{table}/").as_bytes(), &key].concat(),
            None => format!("dynamodb://{rest}").into(),
        };
    }
    if let Some(queue) = name.strip_prefix("queue ") {
        return format!("sqs://{queue}").into();
    }
    if name == EMPTY {
        return Vec::new();
    }
    let kind = name.strip_suffix(')').and_then(|name| name.rsplit_once(" ("));
    let key = kind.filter(|(_, kind)| Kind::parse(kind).is_some()).map_or(name, |(key, _)| key);
    hexadecimal(key).unwrap_or_else(|| key.into())
}

/// The bytes of `0x` and hexadecimal digits.
fn hexadecimal(key: &str) -> Option<Vec<u8>> {
    let digits = key.strip_prefix("0x").filter(|digits| digits.is_ascii() && digits.len().is_multiple_of(2));
    let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
    digits?.as_bytes().chunks(2).map(byte).collect()
}

/// The keys of other protocols than Redis begin with these.
pub(crate) const SCHEMES: [&str; 3] = ["dynamodb://", "s3://", "sqs://"];

/// Whether keys that begin with `prefix` have something in common. `s` can be the begin of Redis keys, objects and queues.
pub(crate) fn is_group(prefix: &[u8]) -> bool {
    let is_cut = |scheme: &&str| prefix.len() < scheme.len() && scheme.as_bytes().starts_with(prefix);
    !SCHEMES.iter().any(is_cut)
}

/// What all things have in common whose names begin with `prefix`, for example `keys that begin with user:07`, `table orders`
/// or `S3 bucket media`. A name that is cut off in the middle is not shown to people.
pub(crate) fn group_name(prefix: &[u8]) -> String {
    let shown = shown_prefix(prefix);
    let rest = |scheme: &str| shown.strip_prefix(scheme).map(|rest| rest.split_once('/').unwrap_or(("", rest)));
    let begins = |whole: String, rest: &str| {
        if rest.is_empty() { whole } else { format!("{whole}, keys that begin with {rest}") }
    };
    match (rest("dynamodb://"), rest("s3://")) {
        (Some(("", _)), _) => "DynamoDB tables".to_owned(),
        (Some((table, key)), _) => begins(name(format!("dynamodb://{table}").as_bytes(), None), key),
        (_, Some(("", _))) => "S3 objects".to_owned(),
        (_, Some((bucket, ""))) => format!("S3 bucket {bucket}"),
        (_, Some(_)) => format!("S3 objects that begin with {shown}"),
        _ if shown.starts_with("sqs://") => "SQS queues".to_owned(),
        _ => format!("keys that begin with {shown}"),
    }
}

fn shown_prefix(prefix: &[u8]) -> String {
    let prefix = &*without_wrapper(prefix, |length, text| length >= text);
    // Names can differ in the middle of a letter, or after a space.
    let whole = match std::str::from_utf8(prefix) {
        Err(error) if error.error_len().is_none() => &prefix[..error.valid_up_to()],
        _ => prefix,
    };
    shown(whole.trim_ascii_end())
}

/// All keys that begin with `prefix`, as a pattern.
pub(crate) fn group_pattern(prefix: &[u8]) -> String {
    format!("{}*", shown_prefix(prefix))
}

/// Reads the name of a group as [`group_name`] writes it, and returns the prefix. `None` if it is the name of a single thing.
pub(crate) fn parse_group(name: &str) -> Option<Vec<u8>> {
    let all = [("DynamoDB tables", "dynamodb://"), ("S3 objects", "s3://"), ("SQS queues", "sqs://")];
    if let Some((_, scheme)) = all.iter().find(|(all, _)| *all == name) {
        return Some((*scheme).into());
    }
    if let Some(bucket) = name.strip_prefix("S3 bucket ") {
        return Some(format!("s3://{bucket}/").into());
    }
    let begins = ["keys that begin with ", "S3 objects that begin with "];
    if let Some(prefix) = begins.iter().find_map(|begin| name.strip_prefix(begin)) {
        return Some(parse_name(prefix));
    }
    let (table, key) = name.strip_prefix("table ")?.split_once(", keys that begin with ")?;
    Some(format!("dynamodb://{table}/{key}").into())
}

/// All stored keys of Redis, `DynamoDB`, S3 and SQS begin with this.
const STORED: &[u8] = b"!";
/// The first key that is after all of them.
const AFTER_STORED: &[u8] = b"\"";
/// Keys of people are rarely before this one.
const FIRST_KEY: &[u8] = b"0";

/// What is counted in the range from `start` to before `end`, if that is more than the keys between them: all collections,
/// tables, objects and queues are in the range that has the key `!`.
pub(crate) fn range_name(label: Option<&str>, start: &[u8], end: &[u8]) -> Option<&'static str> {
    if start >= AFTER_STORED || (!end.is_empty() && end <= STORED) {
        return None;
    }
    let is_part = start > STORED || (!end.is_empty() && end < AFTER_STORED);
    Some(match (label, is_part) {
        (Some("sqs"), _) => "SQS queues",
        (Some("dynamo"), false) => "DynamoDB tables",
        (Some("dynamo"), true) => "some DynamoDB tables",
        (Some("s3"), false) => "S3 objects",
        (Some("s3"), true) => "some S3 objects",
        (Some(REDIS), true) => "some Redis hashes, sets, sorted sets and streams",
        (Some(REDIS), false) if end.is_empty() => "all Redis keys",
        (Some(REDIS), false) if end <= FIRST_KEY => "Redis hashes, sets, sorted sets and streams",
        (Some(REDIS), false) => "Redis keys, with all hashes, sets, sorted sets and streams",
        (None, true) => "some collections, tables, objects and queues",
        (None, false) if end.is_empty() => "all keys",
        (None, false) if end <= FIRST_KEY => "collections, tables, objects and queues",
        (None, false) => "keys, with all collections, tables, objects and queues",
        // Keys that were written without one of these protocols are where their names say.
        _ => return None,
    })
}

/// A row of the matrix, as far as it says what is counted there.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Place<'a> {
    pub(crate) bucket_id: &'a str,
    pub(crate) label: Option<&'a str>,
    pub(crate) start: &'a [u8],
    pub(crate) end: &'a [u8],
    /// As in [`RowMeta`](crate::matrix::RowMeta).
    pub(crate) bookkeeping: bool,
}

impl Place<'_> {
    /// What people call it. `None` if that is only its first and its last key.
    pub(crate) fn name(&self) -> Option<Cow<'static, str>> {
        let &Self { bucket_id, label, start, end, bookkeeping } = self;
        if bucket_id.starts_with("key:") {
            return Some(name(start, label.and_then(Kind::parse)).into());
        }
        if let Some(pattern) = bucket_id.strip_prefix(PATTERN_ROW) {
            return Some(pattern_name(pattern).into());
        }
        if bucket_id == REST_ROW {
            return Some("all other keys".into());
        }
        let name = range_name(label, start, end)?;
        // The strings and lists of a route are all counted in the part that has the stored keys, wherever this part ends.
        let is_end_of_route = !bucket_id.contains('#') || bookkeeping;
        Some(match label {
            None | Some(REDIS) if start > STORED || end.is_empty() => name.into(),
            Some("redis") if end > FIRST_KEY => {
                format!("Redis hashes, sets, sorted sets and streams, and keys up to {}", text::key(end)).into()
            }
            Some("redis") if !is_end_of_route => "Redis keys, with all hashes, sets, sorted sets and streams".into(),
            None if !is_end_of_route => "Redis keys, tables, objects and queues".into(),
            None if end > FIRST_KEY => {
                format!("collections, tables, objects and queues, and keys up to {}", text::key(end)).into()
            }
            _ => name.into(),
        })
    }

    /// Its name, or its limits in words.
    pub(crate) fn text(&self) -> String {
        let [start, end] = [self.start, self.end].map(text::key);
        self.name().map_or_else(
            || match (self.start.is_empty(), self.end.is_empty()) {
                (true, true) => "all keys".to_owned(),
                (true, false) => format!("up to {end}"),
                (false, true) => format!("from {start} on"),
                (false, false) => format!("{start} … {end}"),
            },
            Cow::into_owned,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn things_have_the_names_that_people_use() {
        for (owner, kind, expected) in [
            (&b"user:42"[..], Some(Kind::Hash), "user:42 (hash)"),
            (b"user:42", Some(Kind::String), "user:42"),
            (b"user:42", None, "user:42"),
            (b"dynamodb://orders/c0042", Some(Kind::Item), "table orders, key c0042"),
            (b"dynamodb://orders#by_day/today", None, "index by_day of table orders, key today"),
            (b"dynamodb://orders", None, "table orders"),
            (b"s3://media/live.m3u8", Some(Kind::Object), "s3://media/live.m3u8"),
            (b"sqs://mail", Some(Kind::Queue), "queue mail"),
            (b"", None, "the empty key"),
        ] {
            assert_eq!(name(owner, kind), expected);
            assert_eq!(parse_name(expected), owner, "{expected}");
        }
    }

    #[test]
    fn text_in_the_serialization_of_java_is_shown_as_text() {
        assert_eq!(name(b"\xac\xed\0\x05t\0\x06cart:7", Some(Kind::Hash)), "cart:7 (hash)");
        assert_eq!(name(b"carts:\xac\xed\0\x05t\0\x017", None), "carts:7");
        assert_eq!(group_name(b"\xac\xed\0\x05t\0\x06cart:"), "keys that begin with cart:");
        assert_eq!(name(b"\xac\xed\0\x05t\0\x02a", None), "0xaced000574000261", "the length is wrong");
    }

    #[test]
    fn names_are_read_as_they_are_shown() {
        for key in [&b"user:1"[..], b"a\0b", b"\xff", b"0x41", "\u{9375}".as_bytes(), b" ", b"a (b)"] {
            assert_eq!(parse_name(&name(key, None)), key);
            assert_eq!(parse_name(&name(key, Some(Kind::SortedSet))), key);
        }
        assert_eq!(parse_name("0xno"), b"0xno");
        assert_eq!(parse_name("dynamodb://orders/c0042"), b"dynamodb://orders/c0042");
    }

    #[test]
    fn groups_have_the_names_that_people_use() {
        for (prefix, expected) in [
            (&b"user:07"[..], "keys that begin with user:07"),
            (b"dynamodb://ord", "DynamoDB tables"),
            (b"dynamodb://orders/", "table orders"),
            (b"dynamodb://orders/c00", "table orders, keys that begin with c00"),
            (b"s3://media/", "S3 bucket media"),
            (b"s3://media/img-", "S3 objects that begin with s3://media/img-"),
            (b"sqs://ma", "SQS queues"),
            ("город:М".as_bytes(), "keys that begin with город:М"),
            (&"город:М".as_bytes()[..12], "keys that begin with город:"),
            (b"img ", "keys that begin with img"),
        ] {
            assert_eq!(group_name(prefix), expected);
        }
        for prefix in [&b"user:07"[..], b"dynamodb://orders/c00", b"s3://media/", b"s3://media/img-", b"\xff\x01"] {
            assert_eq!(parse_group(&group_name(prefix)).as_deref(), Some(prefix));
        }
        assert_eq!(parse_group("user:07"), None);
    }

    #[test]
    fn rows_say_what_is_counted_there() {
        let hashes = "Redis hashes, sets, sorted sets and streams";
        for (bucket_id, label, start, end, expected) in [
            ("route:1:redis", Some("redis"), "", "0", hashes),
            ("route:1:redis", Some("redis"), "", "", "all Redis keys"),
            ("route:1:redis", Some("redis"), "", "h", "Redis hashes, sets, sorted sets and streams, and keys up to h"),
            // Without the routes of the cluster, only the limits of the part are known.
            ("route:1:redis#5", Some("redis"), " ", "0", "Redis keys, with all hashes, sets, sorted sets and streams"),
            ("route:1:dynamo#5", Some("dynamo"), " ", "0", "DynamoDB tables"),
            ("route:2:dynamo", Some("dynamo"), "!ddb|route|table|b", "a", "some DynamoDB tables"),
            ("route:1:s3", Some("s3"), "", "", "S3 objects"),
            ("route:1:sqs", Some("sqs"), "!ddb", "a", "SQS queues"),
            ("route:1", None, "", "", "all keys"),
            ("route:1", None, "", "0", "collections, tables, objects and queues"),
            ("route:1", None, "", "h", "collections, tables, objects and queues, and keys up to h"),
            ("route:1#5", None, " ", "0", "Redis keys, tables, objects and queues"),
            ("route:1:rawkv", Some("rawkv"), "", "a", "up to a"),
            ("route:2:redis", Some("redis"), "a", "b", "a … b"),
            ("pattern:0x*", Some("redis"), "0x*", "", "0x*"),
            ("pattern:dynamodb://orders/*", Some("dynamo"), "", "", "table orders"),
            ("pattern:dynamodb://orders/eu-*", Some("dynamo"), "", "", "table orders, key eu-*"),
            ("pattern:sqs://mail", Some("sqs"), "", "", "queue mail"),
            ("other:keys", None, "", "", "all other keys"),
            ("route:9", None, "zone", "", "from zone on"),
            ("key:dXNlcjo0Mg==", Some("hash"), "user:42", "user:42\0", "user:42 (hash)"),
        ] {
            let (start, end) = (start.as_bytes(), end.as_bytes());
            let place = Place { bucket_id, label, start, end, bookkeeping: false };
            assert_eq!(place.text(), expected, "{bucket_id}");
        }
        let known =
            Place { bucket_id: "route:1:redis#5", label: Some("redis"), start: b"", end: b"0", bookkeeping: true };
        assert_eq!(known.text(), hashes);
    }
}
