//! Merges the lists of all nodes. No I/O, no clock.

use std::{borrow::Cow, cmp::Reverse, collections::HashMap};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{super::HotKeysQuery, NodeKeys, StoredKey};
use crate::{
    counts::{add_to, sum},
    elastickv::{self, Kind, Load, Requested},
    findings::Shape,
    matrix::{RowMeta, Series, base64_key},
    nodes::FanoutBlock,
    text,
};

/// The hot keys of one row in the whole cluster. The first fields are the same as in the answer of a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HotKeys {
    /// The route.
    pub route_id: u64,
    /// The protocol of the keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The number of the sub-range in the route.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sub_bucket: Option<u32>,
    /// What was counted: always writes.
    pub series: Series,
    /// The hottest stored keys, the hottest first.
    pub keys: Vec<StoredKey>,
    /// Always true: nodes count only a sample.
    pub approximate: bool,
    /// One in so many writes was counted. If nodes differ, the largest number.
    pub sample_rate: u64,
    /// How many writes were counted.
    pub sampled_n: u64,
    /// How many writes were not counted because the node was too busy.
    pub dropped_samples: u64,
    /// How many writes were not counted because the key was too long.
    pub skipped_long_keys: u64,
    /// Whether a node did not count all that it should.
    pub degraded: bool,
    /// How much too high a count can be.
    pub error_bound: u64,
    /// The end of the newest window.
    pub snapshot_at: Timestamp,
    /// The hottest user keys, the hottest first.
    pub users: Vec<UserKey>,
    /// All counts together, also of keys that are not in the lists.
    pub total: u64,
    /// How many requests of clients these are, estimated. `None` if a daemon of an earlier version answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total_requests: Option<u64>,
    /// How the writes are spread over the user keys.
    pub shape: Shape,
    /// When the route was split, Unix milliseconds. Since then, nodes don't count its keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub split_unix_ms: Option<i64>,
    /// What happened with each node.
    pub fanout: FanoutBlock,
}

/// A key as the user knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserKey {
    /// As text, or in hexadecimal if it can't be printed.
    #[serde(rename = "key")]
    pub text: String,
    /// The key itself.
    #[serde(rename = "key_b64", with = "base64_key")]
    pub key: Vec<u8>,
    /// Writes of all its stored keys.
    pub count: u64,
    /// How many stored keys belong to it.
    pub stored_keys: u64,
    /// What people call it, for example `user:42 (hash)` or `queue mail`.
    #[serde(default)]
    pub name: String,
    /// How often clients wrote it, estimated. One request writes up to twelve stored keys.
    #[serde(default)]
    pub requests: u64,
}

/// The counts of one stored key on all nodes.
#[derive(Default)]
pub(crate) struct Counts {
    /// As the nodes report them.
    pub(crate) reported: u64,
    /// Without the part that is only noise.
    pub(crate) certain: u64,
}

/// Merges the lists. If there is a `range`, keys outside of it are left out.
pub(super) fn merge(
    query: &HotKeysQuery,
    range: Option<&RowMeta>,
    split_unix_ms: Option<i64>,
    lists: &[NodeKeys],
    fanout: FanoutBlock,
) -> HotKeys {
    let stored = add_up(lists, |key| range.is_none_or(|range| is_counted(key, range, query.row.sub_bucket)));
    let total = sum(stored.values().map(|counts| counts.reported));
    let sample_rate = lists.iter().map(|list| list.sample_rate).max().unwrap_or_default();
    let (users, total_requests) = users(&by_owner(&stored), sample_rate);
    let mut keys: Vec<_> = stored.into_iter().map(|(key, counts)| (Reverse(counts.reported), key)).collect();
    keys.sort_unstable();
    let keys = keys.into_iter().take(query.top);
    let all = |field: fn(&NodeKeys) -> u64| sum(lists.iter().map(field));
    HotKeys {
        keys: keys.map(|(Reverse(count), key)| StoredKey { key: key.to_vec(), count }).collect(),
        sample_rate,
        sampled_n: all(|list| list.sampled_n),
        dropped_samples: all(|list| list.dropped_samples),
        skipped_long_keys: all(|list| list.skipped_long_keys),
        degraded: lists.iter().any(|list| list.degraded),
        error_bound: all(|list| list.error_bound),
        snapshot_at: lists.iter().map(|list| list.snapshot_at).max().unwrap_or_default(),
        total,
        split_unix_ms,
        ..HotKeys::new(query, users, total_requests, fanout)
    }
}

impl HotKeys {
    /// `users` are all keys, the hottest first. `total` are the requests of clients.
    pub(crate) fn new(query: &HotKeysQuery, mut users: Vec<UserKey>, total: u64, fanout: FanoutBlock) -> Self {
        let have_half = |first: usize| {
            let count = sum(users.iter().take(first).map(|user| user.requests));
            count > 0 && count >= total.div_ceil(2)
        };
        let shape = match (have_half(1), have_half(10)) {
            (true, _) => Shape::OneKey,
            (_, true) => Shape::FewKeys,
            _ => Shape::ManyKeys,
        };
        users.truncate(query.top);
        Self {
            route_id: query.row.route_id,
            label: query.row.label.clone(),
            sub_bucket: query.row.sub_bucket,
            series: Series::Writes,
            keys: users.iter().map(|user| StoredKey { key: user.key.clone(), count: user.count }).collect(),
            approximate: true,
            sample_rate: 0,
            sampled_n: 0,
            dropped_samples: 0,
            skipped_long_keys: 0,
            degraded: false,
            error_bound: 0,
            snapshot_at: Timestamp::default(),
            users,
            total,
            total_requests: Some(total),
            shape,
            split_unix_ms: None,
            fanout,
        }
    }
}

/// Whether a node counts `key` in this sub-range. The first one also gets all keys before the route.
fn is_counted(key: &[u8], range: &RowMeta, sub_bucket: Option<u32>) -> bool {
    range.contains(key) || sub_bucket == Some(0) && key < range.start_bytes()
}

pub(crate) fn add_up<'a>(
    lists: impl IntoIterator<Item = &'a NodeKeys>,
    is_wanted: impl Fn(&[u8]) -> bool,
) -> HashMap<&'a [u8], Counts> {
    let mut stored: HashMap<_, Counts> = HashMap::new();
    for list in lists {
        let noise = list.noise();
        for StoredKey { key, count } in list.keys.iter().filter(|stored| is_wanted(&stored.key)) {
            let counts = stored.entry(&key[..]).or_default();
            add_to(&mut counts.reported, *count);
            add_to(&mut counts.certain, count - noise);
        }
    }
    stored
}

impl NodeKeys {
    /// The part of each count that may belong to other keys. In a full list, a new key takes the place of the coldest one
    /// and also its count.
    fn noise(&self) -> u64 {
        // `error_bound` is the number of writes divided by the limit of the list, rounded down.
        let writes = self.sample_rate.saturating_mul(self.sampled_n);
        let limit = match self.error_bound {
            0 => return 0,
            // Too coarse to know the limit exactly. But then there is little noise.
            bound @ 1..8 => writes / bound,
            bound => writes / bound.saturating_add(1) + 1,
        };
        let is_full = self.keys.len() as u64 >= limit;
        self.keys.iter().map(|stored| stored.count).min().filter(|_| is_full).unwrap_or_default()
    }
}

/// The counts of everything that clients wrote, by its owner.
type Owners<'a> = HashMap<Cow<'a, [u8]>, Load>;

fn by_owner<'a>(stored: &HashMap<&'a [u8], Counts>) -> Owners<'a> {
    let mut owners = Owners::new();
    for (key, counts) in stored {
        let stored = elastickv::decode(key);
        owners.entry(stored.owner.clone()).or_default().add(&stored, counts.reported, counts.certain);
    }
    owners
}

/// The same estimate as in the history, but without the nodes' metrics: they don't tell one row from another.
fn requests(owners: &Owners<'_>, sample_rate: u64) -> HashMap<Vec<u8>, Requested> {
    let estimate = elastickv::estimate(&owners.iter().map(|(key, load)| (&**key, load)).collect(), sample_rate, None);
    estimate.keys.into_iter().map(|one| (one.key.clone(), one)).collect()
}

/// The keys that have more than noise, the hottest first, and the requests of all keys.
fn users(owners: &Owners<'_>, sample_rate: u64) -> (Vec<UserKey>, u64) {
    let certain: Owners<'_> = owners.iter().map(|(key, load)| (key.clone(), load.without_noise())).collect();
    let [with_noise, certain] = [owners, &certain].map(|owners| requests(owners, sample_rate));
    let user = |(key, load): (&Cow<'_, [u8]>, &Load)| {
        // Without the noise, a `SET` can have so few fences left that it looks like twice as many `INCR`.
        let both = certain.get(&**key).zip(with_noise.get(&**key));
        UserKey::new(key, load, both.map(|(certain, most)| (certain.requests.min(most.requests), certain.kind)))
    };
    let mut users: Vec<_> = owners.iter().map(user).filter(|user| user.count > 0).collect();
    users.sort_by(|a, b| (b.requests, b.count, &a.key).cmp(&(a.requests, a.count, &b.key)));
    (users, sum(with_noise.values().map(|one| one.requests)))
}

impl UserKey {
    /// A key of the history, which has only requests.
    pub(crate) fn recorded(meta: &RowMeta, requests: u64) -> Self {
        let key = meta.start_bytes();
        let kind = meta.label.as_deref().and_then(Kind::parse);
        let (text, name) = (text::key(key), elastickv::name(key, kind));
        Self { text, key: key.to_vec(), count: requests, stored_keys: 0, name, requests }
    }

    /// Nothing is `requested` if only stored keys were written that elastickv also writes by itself.
    fn new(owner: &[u8], load: &Load, requested: Option<(u64, Kind)>) -> Self {
        Self {
            text: text::key(owner),
            key: owner.to_vec(),
            count: load.writes(),
            stored_keys: load.stored_keys(),
            name: elastickv::name(owner, requested.map(|(_, kind)| kind)),
            requests: requested.map_or(0, |(requests, _)| requests),
        }
    }
}
