//! The traffic of the simulated cluster: its key ranges, its outages, and what each node counts. All of it is
//! computed from a seed and the time since the start.

use std::{f64::consts::TAU, time::Duration};

use super::{
    HISTORY, KEEP, Outages, STEP, apps,
    chance::{events, random, seconds},
    incidents::Incident,
};
use crate::{elastickv::RAW_KEYS, matrix::RowMeta, questions::StoredKey};

/// How many Raft groups share the key space.
pub(super) const GROUPS: usize = 4;
/// How many ranges a route has: `route:7:redis#0` to `#7`.
const RANGES_PER_ROUTE: u32 = 8;
/// How many keys of a range have traffic.
const KEYS_PER_RANGE: u32 = 16;
/// Normal writes per read.
pub(super) const WRITES_PER_READ: f64 = 0.35;
/// The share of the writes that clients send directly to the leader. All nodes receive the rest.
const LEADER_SHARE: f64 = 0.8;

/// All keys with the same prefix, for example of one table. What follows are five decimal or four hexadecimal digits, so
/// that the ranges have limits between them.
struct Family {
    prefix: &'static [u8],
    is_hex: bool,
    /// The end of each key, as elastickv stores it.
    suffix: &'static [u8],
    label: Option<&'static str>,
    routes: u32,
    /// Normal reads per second in a range.
    rate: f64,
    /// Mean bytes of a key and its value.
    item_bytes: u64,
}

const PLAIN: Family =
    Family { prefix: b"", is_hex: false, suffix: b"", label: Some(RAW_KEYS), routes: 4, rate: 20.0, item_bytes: 240 };
const ITEMS: Family = Family { suffix: b"\0\x01", label: Some("dynamo"), item_bytes: 610, ..PLAIN };
const OBJECTS: &[u8] = b"!s3|obj|head|media\0\x01\0\0\0\0\0\0\0\x01";

/// Sorted by prefix. The tables are called `events` and `orders`, and the queue is `mail`.
const FAMILIES: [Family; 11] = [
    Family { prefix: b"\0\x01", is_hex: true, label: None, routes: 2, rate: 8.0, item_bytes: 48, ..PLAIN },
    Family { prefix: b"!ddb|item|ZXZlbnRz|1|", ..ITEMS },
    Family { prefix: b"!ddb|item|b3JkZXJz|1|", ..ITEMS },
    Family { prefix: OBJECTS, is_hex: true, label: Some("s3"), routes: 2, rate: 6.0, item_bytes: 96_000, ..ITEMS },
    Family { prefix: b"!sqs|msg|data|p|bWFpbA|", label: Some("sqs"), routes: 1, ..PLAIN },
    Family { prefix: b"cart:", is_hex: true, routes: 2, ..PLAIN },
    Family { prefix: b"order:", rate: 65.0, item_bytes: 330, ..PLAIN },
    Family { prefix: b"product:", routes: 3, rate: 60.0, item_bytes: 900, ..PLAIN },
    Family { prefix: b"session:", is_hex: true, rate: 24.0, item_bytes: 160, ..PLAIN },
    Family { prefix: b"user:", routes: 5, rate: 45.0, item_bytes: 280, ..PLAIN },
    Family { prefix: b"vote:", routes: 1, rate: 12.0, item_bytes: 64, ..PLAIN },
];

/// One key range, a row of the matrix.
#[derive(Default)]
pub(super) struct Range {
    /// The first range has no first key, and the last one no end.
    pub(super) meta: RowMeta,
    /// The Raft group of its route, from 0.
    pub(super) group: usize,
    pub(super) item_bytes: u64,
    first_key: Vec<u8>,
    key_suffix: &'static [u8],
    /// Normal reads per second. They rise and fall a little.
    pub(super) rate: f64,
    /// Seconds.
    period: f64,
    phase: f64,
    /// How many clients use each node.
    clients: Vec<f64>,
}

/// All ranges, sorted by key and without gaps. `seed` determines how much traffic each one has.
fn ranges(seed: u64, nodes: usize) -> Vec<Range> {
    let routes: u32 = FAMILIES.iter().map(|family| family.routes).sum();
    let parts =
        FAMILIES.iter().flat_map(|family| (0..family.routes * RANGES_PER_ROUTE).map(move |part| (family, part)));
    let range = |((family, part), index): ((&Family, u32), u32)| {
        let (route, in_route) = (index / RANGES_PER_ROUTE, index % RANGES_PER_ROUTE);
        let label = family.label.map_or_else(String::new, |label| format!(":{label}"));
        let of = |whole: u32| part * whole / (family.routes * RANGES_PER_ROUTE);
        let digits = if family.is_hex { format!("{:04x}", of(0x1_0000)) } else { format!("{:05}", of(100_000)) };
        let first_key = [family.prefix, digits.as_bytes()].concat();
        let mut rng = random((seed, index));
        // A factor from 1/5 to 5. It is similar for the ranges of a route.
        let factor = 25_f64.powf(f64::midpoint(rng.f64(), random((seed, "route", route)).f64()) - 0.5);
        Range {
            meta: RowMeta {
                bucket_id: format!("route:{}{label}#{in_route}", route + 1),
                label: family.label.map(str::to_owned),
                start: Some(first_key.clone()).filter(|_| index > 0),
                route_count: 1,
                ..RowMeta::default()
            },
            group: route as usize * GROUPS / routes as usize,
            item_bytes: family.item_bytes,
            first_key,
            key_suffix: family.suffix,
            rate: family.rate * factor,
            period: 60.0 + 120.0 * rng.f64(),
            phase: rng.f64(),
            clients: (0..nodes).map(|_| 0.5 + rng.f64()).collect(),
        }
    };
    let mut ranges: Vec<Range> = parts.zip(0..).map(range).collect();
    let ends: Vec<_> = ranges.iter().skip(1).map(|next| next.meta.start.clone()).collect();
    for (range, end) in ranges.iter_mut().zip(ends) {
        range.meta.end = end;
    }
    ranges
}

/// Additional reads and writes per second in an incident. They are about half of all.
pub(super) const MORE: [f64; 2] = [5_400.0, 4_200.0];

/// One time window of a node.
pub(super) struct Window {
    pub(super) end: i64,
    /// The leader of each group, and its term, at the end of the window. Real nodes don't note the term of each write either.
    pub(super) leaders: Vec<(usize, u64)>,
    /// The reads and the writes in each range.
    pub(super) counts: Vec<[u64; 2]>,
}

pub(super) struct Traffic {
    pub(super) seed: u64,
    pub(super) nodes: usize,
    outages: Option<Outages>,
    pub(super) ranges: Vec<Range>,
    /// Whether it has one range and one Raft group, with the traffic of `apps`.
    pub(super) is_one_range: bool,
}

impl Traffic {
    /// A cluster with only one node has no outages.
    pub(super) fn new(seed: u64, nodes: usize, outages: Option<Outages>) -> Self {
        Self { seed, nodes, outages: outages.filter(|_| nodes > 1), ranges: ranges(seed, nodes), is_one_range: false }
    }

    /// The same nodes and outages with elastickv's defaults. The only range has a row for each protocol.
    pub(super) fn with_one_range(self) -> Self {
        let row = |label: &str| Range {
            meta: RowMeta {
                bucket_id: format!("route:1:{label}"),
                label: Some(label.to_owned()),
                route_count: 1,
                ..RowMeta::default()
            },
            item_bytes: PLAIN.item_bytes,
            ..Range::default()
        };
        Self { ranges: apps::LABELS.map(row).into(), is_one_range: true, ..self }
    }

    /// The length of a window.
    pub(super) fn step(&self) -> i64 {
        if self.is_one_range { apps::STEP } else { STEP }
    }

    pub(super) fn groups(&self) -> usize {
        if self.is_one_range { 1 } else { GROUPS }
    }

    /// When the windows end that `node` has at the time `now`. As on a real cluster, no two nodes share a timestamp.
    pub(super) fn ends(&self, node: usize, now: i64) -> impl Iterator<Item = i64> {
        let step = self.step();
        // Real nodes that were started together end their windows a moment after each other.
        let spread = if self.is_one_range { step / 10 } else { step };
        let phase = ((2 * node as u64 + 1) * spread.unsigned_abs() / (2 * self.nodes as u64)).cast_signed();
        let first = (now - KEEP).max(-HISTORY) - phase;
        let ends = (first.div_euclid(step) + 1..=(now - phase).div_euclid(step)).map(move |index| index * step + phase);
        // A node that goes down loses its current window.
        ends.filter(move |end| self.is_up(node, end - step) && self.is_up(node, *end))
    }

    /// What `node` counted in the window that ends at `end`.
    pub(super) fn window(&self, node: usize, end: i64) -> Window {
        let up: Vec<usize> = (0..self.nodes).filter(|node| self.is_up(*node, end)).collect();
        let leaders: Vec<_> = (0..self.groups()).map(|group| self.leader(group, end)).collect();
        if self.is_one_range {
            let idle = || vec![[0, 0]; self.ranges.len()];
            let counts =
                if leaders[0].0 == node { apps::counts(self.seed, end - end.rem_euclid(apps::STEP)) } else { idle() };
            return Window { end, leaders, counts };
        }
        // All counts of a window are those of its middle.
        let at = end - STEP / 2;
        let count = |(range, row): (&Range, usize)| {
            let usual = range.rate * (1.0 + 0.4 * (TAU * (seconds(at) / range.period + range.phase)).sin());
            let ranges =
                Incident::in_range(&range.meta, at).map(|incident| incident.starts.iter().map(|_| 1.0).sum::<f64>());
            let [more_reads, more_writes] = ranges.map_or([0.0, 0.0], |ranges| MORE.map(|more| more / ranges));
            let share = range.clients[node] / up.iter().map(|node| range.clients[*node]).sum::<f64>();
            let leader_share = if leaders[range.group].0 == node { LEADER_SHARE } else { 0.0 };
            let reads = (usual + more_reads) * share;
            let writes = (usual * WRITES_PER_READ + more_writes) * (leader_share + (1.0 - LEADER_SHARE) * share);
            let mut random = random((self.seed, node, row, end));
            [reads, writes].map(|rate| events(rate * seconds(STEP), &mut random))
        };
        let counts = self.ranges.iter().zip(0..).map(count).collect();
        Window { end, leaders, counts }
    }

    /// How often `node` counted the writes to each key of a row.
    pub(super) fn hot_keys(&self, node: usize, row: usize, window: &Window) -> Vec<StoredKey> {
        match self.is_one_range {
            false => self.keys_of_range(node, row, window).collect(),
            true if window.counts[row][1] == 0 => Vec::new(),
            true => apps::samples(self.seed, row, window.end - window.end.rem_euclid(apps::STEP)),
        }
    }

    /// Usually, the second key has half as many as the first one,
    /// the third key a third, and so on.
    fn keys_of_range(&self, node: usize, row: usize, window: &Window) -> impl Iterator<Item = StoredKey> {
        let range = &self.ranges[row];
        let skew = Incident::in_range(&range.meta, window.end - STEP / 2).map_or(1.0, |incident| incident.key_skew);
        let weights = (1..=KEYS_PER_RANGE).map(move |rank| f64::from(rank).powf(-skew));
        let writes = u32::try_from(window.counts[row][1]).unwrap_or(u32::MAX);
        let first = f64::from(writes) / weights.clone().sum::<f64>();
        let mut random = random((self.seed, node, row, window.end, "keys"));
        weights.zip(0..).map(move |(weight, rank)| {
            let digits = format!("{:02}", (42 + 37 * rank) % 100);
            let key = [&range.first_key, digits.as_bytes(), range.key_suffix].concat();
            StoredKey { key, count: events(first * weight, &mut random) }
        })
    }

    /// Nodes go down one after another. The first node is always up.
    pub(super) fn is_up(&self, node: usize, at: i64) -> bool {
        let [begun, ended] = self.outages_until(at);
        begun == ended || node as u64 != 1 + (begun - 1) % self.victims()
    }

    /// The leader of `group` at the time `at`, and its term. While its usual leader is down, another node leads, and each of
    /// these two changes starts a new term. The first node leads most groups already, so it gets no more of them.
    pub(super) fn leader(&self, group: usize, at: i64) -> (usize, u64) {
        // The only group has a leader that goes down, and the daemon is beside a follower.
        let usual = (group + usize::from(self.is_one_range)) % self.nodes;
        let leader = [usual].into_iter().chain(1..self.nodes).find(|node| self.is_up(*node, at)).unwrap_or(0);
        // How many of the first outages are those of the usual leader.
        let own = |outages| if usual == 0 { 0 } else { (outages + self.victims() - usual as u64) / self.victims() };
        (leader, 1 + self.outages_until(at).map(own).iter().sum::<u64>())
    }

    /// How many nodes can go down.
    fn victims(&self) -> u64 {
        self.nodes.saturating_sub(1).max(1) as u64
    }

    /// How many outages have begun until `at`, and how many have ended.
    fn outages_until(&self, at: i64) -> [u64; 2] {
        let Some(Outages { first, every, length }) = self.outages else { return [0, 0] };
        let millis = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
        [first, first + length].map(|first| match u64::try_from(at - millis(first)) {
            Ok(since_first) => 1 + since_first / millis(every).unsigned_abs().max(1),
            Err(_) => 0,
        })
    }
}
