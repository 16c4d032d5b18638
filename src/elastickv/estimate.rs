//! How many requests each key had in one window, from the sampled writes of stored keys and the totals in the nodes' metrics.
//!
//! Most keys are in a list with one or two of their stored keys, which says little: a `SET` writes the fences of all types. So
//! these keys are pooled with their siblings, the attempts of each pool are estimated from its stored keys, `fit` makes the pools
//! agree with the totals, and each pool's requests are divided among its keys.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    fit::{Guess, fit},
    load::Load,
    name::Kind,
    stored::Part,
    totals::{Target, Totals},
};
use crate::counts::to_f64;

/// A key with so many samples is judged by itself. With 8, a `SET` shows most of its stored keys.
const OWN_SAMPLES: f64 = 8.0;
/// Two counts that should be equal are taken as such up to this factor. In windows of 5 s, each has only a few samples.
const SIMILAR: f64 = 2.5;
/// Siblings of so many types are taken as one structure that scripts write together, such as a job queue. Two types are common
/// without scripts.
const MANY_KINDS: usize = 3;
/// How far a hot key's attempts may be above its requests, as a relative variance. One client was seen with up to 1.3 times as
/// many, and four clients with 4 times.
const REPEATS: f64 = 0.12;
/// The same for each type of such a structure. With 0.12, a flooded job queue was 26% too high, and with 0.6, a quiet one 21% too low.
const SHARED_SCRIPTS: f64 = 0.4;

/// The writes of one window.
#[derive(Debug, Default)]
pub(crate) struct Estimate {
    /// Each key that was sampled.
    pub(crate) keys: Vec<Requested>,
    /// Requests that the metrics have and no key stands for: they wrote nothing, or their range was not asked for its keys.
    pub(crate) rest: u64,
}

/// One key in one window.
#[derive(Debug)]
pub(crate) struct Requested {
    /// As in [`Stored::owner`](super::stored::Stored::owner).
    pub(crate) key: Vec<u8>,
    pub(crate) kind: Kind,
    /// A script that writes several keys is divided among them, so this can be 0.
    pub(crate) requests: u64,
    /// How many more writes than requests the key had: because writes to a hot key collided, or because it is one of several
    /// keys that a script writes. 0 unless that is clear.
    pub(crate) repeated: u64,
}

/// Keys that are estimated together: a key with many samples, or its siblings of one type that have few.
struct Pool<'a> {
    siblings: &'a [u8],
    kind: Kind,
    is_hot: bool,
    keys: Vec<(&'a [u8], f64)>,
    load: Load,
}

/// Nodes have sampled one of `sample_rate` writes. `totals` are those of the same nodes and the same time, if they are known.
/// Without them, the requests of a key are its attempts, and a script counts for each key that it writes.
pub(crate) fn estimate(loads: &BTreeMap<&[u8], &Load>, sample_rate: u64, totals: Option<&Totals>) -> Estimate {
    let sample_rate = to_f64(sample_rate.max(1));
    let pools = pools(loads, sample_rate);
    let mut guesses: Vec<_> = pools.iter().map(|pool| pool.guess(sample_rate)).collect();
    count_sets_once(&pools, &mut guesses);
    let attempts: Vec<_> = guesses.iter().map(|guess| guess.count).collect();
    let structures = soften(&pools, &mut guesses);
    let rest = totals.map_or(0.0, |totals| fit(&mut guesses, totals, sample_rate));
    let (all, mut keys, mut sum) = (attempts.iter().sum::<f64>(), Vec::new(), 0.0);
    for ((pool, guess), attempts) in pools.iter().zip(&guesses).zip(attempts) {
        let extra = attempts - guess.count;
        let is_clear = pool.collides(attempts, all) && extra > 2.0 * guess.variance.sqrt();
        let extra = if is_clear || structures.contains(pool.siblings) { extra } else { 0.0 };
        for (key, writes) in &pool.keys {
            let repeated = whole(extra * writes / pool.load.telling());
            // Subtracting rounded sums loses no request.
            let before = whole(sum);
            sum += guess.count * writes / pool.load.telling();
            keys.push(Requested { key: key.to_vec(), kind: pool.kind, requests: whole(sum) - before, repeated });
        }
    }
    Estimate { keys, rest: whole(rest) }
}

fn pools<'a>(loads: &BTreeMap<&'a [u8], &Load>, sample_rate: f64) -> Vec<Pool<'a>> {
    let loads = || loads.iter().filter(|(_, load)| load.telling() > 0.0);
    let is_hot = |load: &Load| load.samples(sample_rate) >= OWN_SAMPLES;
    let mut cool: BTreeMap<&[u8], Load> = BTreeMap::new();
    for (key, load) in loads().filter(|(_, load)| !is_hot(load)) {
        cool.entry(siblings(key)).or_default().join(load);
    }
    let mut pools = BTreeMap::new();
    for (&key, &load) in loads() {
        let (siblings, is_hot) = (siblings(key), is_hot(load));
        let around = cool.get(siblings).filter(|_| !is_hot).unwrap_or(load);
        let kind =
            load.kind_of_data().or_else(|| around.kind_of_data()).unwrap_or_else(|| around.kind_of_fences(sample_rate));
        let new = || Pool { siblings, kind, is_hot, keys: Vec::new(), load: Load::default() };
        let pool = pools.entry((siblings, kind as u8, is_hot.then_some(key))).or_insert_with(new);
        pool.keys.push((key, load.telling()));
        pool.load.join(load);
    }
    pools.into_values().collect()
}

/// What a key has in common with its siblings: all before the first part that begins with a digit, or else before the last part.
/// For an item, that is its table. Unlike a key pattern, this needs no memory of earlier windows.
fn siblings(key: &[u8]) -> &[u8] {
    let is_sign = |byte: &u8| !byte.is_ascii_alphanumeric();
    let table = key.strip_prefix(TABLES).and_then(|rest| rest.iter().position(|byte| *byte == b'/'));
    let before_number = || key.windows(2).position(|pair| is_sign(&pair[0]) && pair[1].is_ascii_digit());
    let end = table.map(|end| TABLES.len() + end).or_else(before_number).or_else(|| key.iter().rposition(is_sign));
    &key[..end.unwrap_or_default()]
}

const TABLES: &[u8] = b"dynamodb://";

impl Pool<'_> {
    /// How often nodes tried to write these keys. Only sums and means are used: with few samples, a median would be 0.
    fn guess(&self, sample_rate: f64) -> Guess {
        let (count, rewrites) = (|part| self.load.count(part), self.load.rewrites(self.kind));
        let members = |fence, members| match (count(fence), count(members)) {
            (fence, members) if are_similar(fence, members) => (fence.midpoint(members), members),
            // The fence is in the range of the key, which may not have been asked.
            (fence, members) => (if fence > 0.0 { fence } else { members }, members),
        };
        let (attempts, at_most) = match self.kind {
            Kind::String => return self.strings(sample_rate),
            // A script deletes and writes all fields.
            Kind::Hash if rewrites > 0.0 => (rewrites, count(Part::Field)),
            Kind::Hash => (count(Part::Field).max(count(Part::HashFence)), 0.0),
            // `LTRIM` writes all items.
            Kind::List => (count(Part::ListFence), count(Part::ListItem)),
            Kind::Set => members(Part::SetFence, Part::SetMember),
            Kind::SortedSet => members(Part::SortedSetFence, Part::SortedSetMember),
            Kind::Stream => (count(Part::StreamHead), count(Part::StreamEntry)),
            Kind::Item => (count(Part::Row), 0.0),
            Kind::Object => (count(Part::Object), 0.0),
            Kind::Queue => (count(Part::Message), 0.0),
            Kind::Raw => (count(Part::Raw), 0.0),
        };
        let target = match self.kind {
            Kind::Item => self.siblings.strip_prefix(TABLES).map(|name| Target::Table(name.to_vec())),
            kind => Target::redis(kind),
        };
        Guess { at_most, is_scripted: rewrites > 0.0, ..self.with_noise(target, attempts, sample_rate) }
    }

    /// A `SET` writes the fences and the heads of all types, a script only the fences, `DEL` only the heads, and `INCR` neither.
    fn strings(&self, sample_rate: f64) -> Guess {
        /// With more writes of the value than this for each `SET`, most requests are `INCR`. A `SET` writes it once or twice.
        const COUNTER: f64 = 4.0;
        let (fences, heads) = (self.load.rewrites(Kind::String), self.load.heads());
        let (value, list_head) = (self.load.count(Part::Value), self.load.count(Part::ListHead));
        let is_set = are_similar(fences, heads);
        let attempts = match is_set {
            true => (4.0 * fences + 3.0 * heads + list_head) / 8.0,
            false if self.load.has_only_heads() => heads,
            false => fences.max(heads.min(list_head)),
        };
        if value > COUNTER * attempts.max(heads) {
            return self.with_noise(Some(Target::Counter), value - attempts, sample_rate);
        }
        // A key that is set again and again, but never overwritten, is deleted in between.
        let is_created = value <= 1.5 * attempts + (attempts * sample_rate).sqrt();
        let is_lock = self.is_hot && is_set && is_created && attempts > 2.0 * sample_rate;
        let is_scripted = fences > 0.0 && heads == 0.0;
        Guess { is_scripted, is_lock, ..self.with_noise(Target::redis(Kind::String), attempts, sample_rate) }
    }

    fn with_noise(&self, target: Option<Target>, count: f64, sample_rate: f64) -> Guess {
        let variance = self.load.variance(sample_rate) * (count / self.load.telling()).powi(2);
        let is_rewritten = self.load.rewrites(self.kind) > 0.0;
        Guess { target, count, variance, is_rewritten, ..Guess::default() }
    }

    /// Whether more attempts than requests mean that writes collide, and that matters among `all` attempts.
    fn collides(&self, attempts: f64, all: f64) -> bool {
        /// Half of what makes a hot key.
        const SHARE: f64 = 0.1;
        // One `HSET` can write many fields.
        let has_fields = self.kind == Kind::Hash && self.load.stored_keys_of(Part::Field) > 1;
        self.is_hot && !has_fields && attempts >= SHARE * all
    }
}

/// Each `SET` is counted in the range of its key and in that of the collections. The lists of both have only some of the keys, and
/// seldom the same. So strings that are known only by the collections' range count only as far as the other ranges have fewer.
fn count_sets_once(pools: &[Pool<'_>], guesses: &mut [Guess]) {
    let strings = pools.iter().zip(guesses).filter(|(_, guess)| guess.target == Target::redis(Kind::String));
    let (only, others): (Vec<_>, Vec<_>) = strings.partition(|(pool, _)| pool.load.has_only_heads());
    let by_heads: f64 = only.iter().map(|(_, guess)| guess.count).sum();
    let twice: f64 = others.iter().map(|(pool, guess)| guess.count - pool.load.heads()).sum();
    let part = (1.0 - twice / by_heads).clamp(0.0, 1.0);
    for (_, guess) in only {
        (guess.count, guess.variance) = (guess.count * part, guess.variance * part);
    }
}

/// Says which guesses give way if there are fewer requests than attempts. Returns the siblings that are one structure.
fn soften<'a>(pools: &[Pool<'a>], guesses: &mut [Guess]) -> BTreeSet<&'a [u8]> {
    let mut all: BTreeMap<&[u8], (BTreeSet<u8>, f64)> = BTreeMap::new();
    for (pool, guess) in pools.iter().zip(&*guesses) {
        let (kinds, attempts) = all.entry(pool.siblings).or_default();
        kinds.insert(pool.kind as u8);
        *attempts += guess.count;
    }
    all.retain(|_, (kinds, _)| kinds.len() >= MANY_KINDS);
    for (pool, guess) in pools.iter().zip(guesses) {
        let structure = all.get(pool.siblings);
        guess.is_scripted |= structure.is_some();
        guess.doubt = match structure {
            Some((kinds, attempts)) => SHARED_SCRIPTS * attempts * to_f64(kinds.len() as u64),
            // Only writes to the same key collide, and only a hash has many counts for one request.
            None if pool.is_hot || pool.kind == Kind::Hash => REPEATS * guess.count,
            None => 0.0,
        };
    }
    all.into_keys().collect()
}

fn are_similar(a: f64, b: f64) -> bool {
    a.min(b) > 0.0 && a.max(b) <= SIMILAR * a.min(b)
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates")]
fn whole(count: f64) -> u64 {
    count.round() as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::elastickv::{Metrics, decode};

    type Writes = Vec<(Vec<u8>, u64)>;

    fn sized(prefix: &str, key: &str, rest: &str) -> Vec<u8> {
        [prefix.as_bytes(), &u32::try_from(key.len()).unwrap().to_be_bytes(), key.as_bytes(), rest.as_bytes()].concat()
    }

    fn fences(key: &str, count: u64) -> Writes {
        ["hash", "list", "set", "zset"].map(|kind| (format!("!redis|txn-wide-{kind}|{key}").into(), count)).into()
    }

    /// `values` is 2 if the key exists.
    fn sets(key: &str, count: u64, values: u64) -> Writes {
        let heads = ["!hs|meta|", "!st|meta|", "!zs|meta|"].map(|prefix| (sized(prefix, key, ""), count));
        let own = [(format!("!lst|meta|{key}").into(), count), (format!("!redis|str|{key}").into(), values * count)];
        [fences(key, count), heads.into(), own.into()].concat()
    }

    fn fields(key: &str, fields: u64, count: u64) -> Writes {
        (0..fields).map(|field| (sized("!hs|fld|", key, &field.to_string()), count)).collect()
    }

    /// The requests and the repeated attempts of the keys that begin with `keys`, and the rest.
    fn estimated(writes: &[Writes], requests: Option<&[(&str, u64)]>, keys: &str) -> (u64, u64, u64) {
        let mut loads: BTreeMap<Vec<u8>, Load> = BTreeMap::new();
        for (key, count) in writes.iter().flatten() {
            let stored = decode(key);
            loads.entry(stored.owner.to_vec()).or_default().add(&stored, *count, *count);
        }
        let totals = requests.map(|requests| {
            let requests = requests.iter().map(|(name, count)| (name.parse().unwrap(), *count)).collect();
            Totals::of(&Metrics { requests, ..Metrics::default() })
        });
        let found = estimate(&loads.iter().map(|(key, load)| (&key[..], load)).collect(), 1, totals.as_ref());
        let wanted = || found.keys.iter().filter(|one| one.key.starts_with(keys.as_bytes()));
        (wanted().map(|one| one.requests).sum(), wanted().map(|one| one.repeated).sum(), found.rest)
    }

    fn users() -> Writes {
        (0..100).flat_map(|user| sets(&format!("user:{user}"), 1, 2)).collect()
    }

    #[test]
    fn a_script_that_rewrites_a_hash_is_one_request_also_without_metrics() {
        let writes = [fields("stats", 20, 100), fences("stats", 50)];
        assert_eq!(estimated(&writes, None, "stats"), (50, 0, 0));
        assert_eq!(estimated(&writes, Some(&[("redis:EVALSHA:done:1000", 50)]), "stats"), (50, 0, 0));
    }

    #[test]
    fn a_request_with_many_fields_counts_once_and_is_no_collision() {
        assert_eq!(estimated(&[fields("cart", 20, 50)], Some(&[("redis:HSET:done:1000", 50)]), "cart"), (50, 0, 0));
    }

    #[test]
    fn repeated_writes_are_taken_from_the_key_whose_writes_collide() {
        let (writes, requests) = ([sets("hot", 400, 2), users()], [("redis:SET:done:1000", 200)]);
        let (hot, repeated, _) = estimated(&writes, Some(&requests), "hot");
        assert!((100..=105).contains(&hot) && hot + repeated == 400, "{hot}, {repeated}");
        assert_eq!(estimated(&writes, Some(&requests), ""), (200, repeated, 0));
        assert_eq!(estimated(&writes, None, "hot"), (400, 0, 0));
    }

    #[test]
    fn failed_requests_count_only_as_far_as_nodes_tried_to_write() {
        let requests = [("redis:SET:done:1000", 100), ("redis:SET:failed:1000", 5000)];
        assert_eq!(estimated(&[sets("hot", 150, 2)], Some(&requests), "hot"), (150, 0, 0));
    }

    #[test]
    fn requests_that_write_nothing_go_to_a_lock_but_to_no_other_key() {
        let requests = [("redis:SET:done:1000", 1200)];
        assert_eq!(estimated(&[sets("lock", 100, 1), users()], Some(&requests), "lock"), (1100, 0, 0));
        assert_eq!(estimated(&[sets("hot", 100, 2), users()], Some(&requests), "hot"), (100, 0, 1000));
        assert_eq!(estimated(&[], Some(&[("redis:SADD:done:1000", 70)]), ""), (0, 0, 70));
    }

    #[test]
    fn scripts_that_only_read_are_no_writes() {
        assert_eq!(estimated(&[fences("limit", 50)], Some(&[("redis:EVAL:done:1000", 5000)]), ""), (50, 0, 0));
    }

    #[test]
    fn each_table_has_its_own_total_without_the_refused_requests() {
        let writes =
            [vec![(b"!ddb|item|b3JkZXJz|7|a\0\x01".to_vec(), 300), (b"!ddb|item|bmV3|7|a\0\x01".to_vec(), 80)]];
        let requests = [("table:PutItem:done:orders", 100), ("table:PutItem:refused:orders", 900)];
        assert_eq!(estimated(&writes, Some(&requests), "dynamodb://orders/"), (100, 200, 0));
        // Nodes name only some tables.
        assert_eq!(estimated(&writes, Some(&requests), "dynamodb://new/"), (80, 0, 0));
    }

    #[test]
    fn the_highest_counts_don_t_overflow() {
        let writes = [sets("a", u64::MAX, 1), fields("b", 3, u64::MAX)];
        assert_eq!(estimated(&writes, None, "").0, u64::MAX);
    }
}
