//! A recording of simulated nodes with one incident of a known kind. Sizes, places and noise are by chance.

use std::array;

use base64::{Engine, prelude::BASE64_STANDARD};
use fastrand::Rng;
use serde_json::{Value, json};

use super::Recording;
use crate::{counts::to_f64, findings::AnyKind as Kind};

const RANGES: usize = 16;
const GROUPS: usize = 3;
const NODES: usize = 3;
pub(super) const STEP_MS: i64 = 60_000;
const FIRST_END: i64 = 1_797_505_260_000;
/// The windows before the incident, and those with it.
const QUIET: u8 = 12;
const INCIDENT: u8 = 12;
pub(super) const SINCE: i64 = FIRST_END + (QUIET as i64 - 1) * STEP_MS;
/// The limits of the nodes' histograms, seconds.
const LIMITS: [f64; 13] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.0, 5.0, 10.0];
/// The node that leads all Raft groups, and the commands in the order of [`Window::requests`].
const LEADER: usize = 1;
const COMMANDS: [&str; 4] = ["GET", "HGETALL", "EVALSHA", "INCR"];
const GET: usize = 0;
const HGETALL: usize = 1;
const EVALSHA: usize = 2;
const INCR: usize = 3;

/// The requests with one command at one node, per second.
#[derive(Clone, Copy, Default)]
struct Requests {
    done: f64,
    failed: f64,
    seconds: f64,
    /// The part of them that takes several seconds.
    stuck: f64,
}

/// What happens in a minute. Rates are per second.
#[derive(Clone, Default)]
struct Window {
    writes: [f64; RANGES],
    /// The range with a hot key, and its part of the range's writes.
    hot_key: (usize, f64),
    requests: [[Requests; COMMANDS.len()]; NODES],
    leaders: [usize; GROUPS],
    terms: [u64; GROUPS],
    conflicts: f64,
    /// These happen to n3.
    is_down: bool,
    behind: f64,
    queue_full: f64,
    debt: f64,
}

fn between(rng: &mut Rng, low: f64, high: f64) -> f64 {
    low + (high - low) * rng.f64()
}

/// `None`: nothing happens.
pub(super) fn simulate(rng: &mut Rng, kind: Option<Kind>) -> Recording {
    let (usual, size, place) = (Window::usual(rng, kind), between(rng, 1.0, 4.0), rng.usize(1..RANGES - 7));
    let window = |nth: u8| {
        let mut window = usual.with_noise(rng);
        if let Some((kind, nth)) = kind.zip(nth.checked_sub(QUIET)) {
            window.add_traffic(kind, (nth, size, place));
            window.add_trouble(kind, nth, size);
        }
        window.requests[LEADER][INCR].done = window.writes.iter().sum();
        window
    };
    let windows: Vec<_> = (0..QUIET + INCIDENT).map(window).collect();
    let label = if kind == Some(Kind::LeaderSkew) { "rawkv" } else { "redis" };
    // With keys, hot spots that move would be named by them.
    let has_keys =
        kind == Some(Kind::HotKey) || rng.bool() && !matches!(kind, Some(Kind::Moving | Kind::Scan | Kind::LeaderSkew));
    let nodes: Vec<_> = (0..NODES).map(|node| recorded(&windows, node, label, has_keys)).collect();
    serde_json::from_str(&json!({"scenarios": [], "nodes": nodes}).to_string()).unwrap()
}

impl Window {
    fn usual(rng: &mut Rng, kind: Option<Kind>) -> Self {
        let scale = between(rng, 3.0, 60.0);
        let mut at_leader = [(40.0, 0.0008), (5.0, 0.0008), (10.0, 0.008), (0.0, 0.004)]
            .map(|(done, seconds)| Requests { done: done * between(rng, 1.0, 3.0), seconds, ..Requests::default() });
        at_leader[EVALSHA].failed = between(rng, 0.0, 0.1);
        let mut at_follower = at_leader.map(|it| Requests { done: it.done / 4.0, failed: 0.0, ..it });
        at_follower[EVALSHA].done = 0.0;
        Self {
            writes: array::from_fn(|_| scale * between(rng, 0.5, 1.5)),
            requests: [at_follower, at_leader, at_follower],
            leaders: if kind == Some(Kind::LeaderSkew) { [0, 1, 2] } else { [LEADER; GROUPS] },
            terms: [1; GROUPS],
            conflicts: between(rng, 0.0, 0.3),
            ..Self::default()
        }
    }

    fn with_noise(&self, rng: &mut Rng) -> Self {
        let (mut window, all) = (self.clone(), between(rng, 0.85, 1.15));
        window.writes.iter_mut().for_each(|rate| *rate *= all * between(rng, 0.75, 1.25));
        for requests in window.requests.iter_mut().flatten() {
            requests.done *= all * between(rng, 0.9, 1.1);
            requests.seconds *= between(rng, 0.7, 1.5);
        }
        (window.behind, window.debt) = (between(rng, 0.0, 30.0), between(rng, 0.0, 2e8));
        window
    }

    /// What clients do in the `nth` window of an incident. `size` is from 1 to 4.
    fn add_traffic(&mut self, kind: Kind, (nth, size, place): (u8, f64, usize)) {
        let (extra, nth) = (self.writes.iter().sum::<f64>() * size * 0.7, usize::from(nth));
        let [_, leader, follower] = &mut self.requests;
        match kind {
            Kind::HotKey => {
                self.writes[place] += extra;
                self.hot_key = (place, extra / self.writes[place]);
            }
            Kind::HotRange => self.writes[place] += extra,
            Kind::Moving => self.writes[place + nth / 2] += extra,
            Kind::Scan => self.writes[2 + nth] += extra,
            Kind::Surge => self.writes = self.writes.map(|rate| rate * (3.0 + size * 1.5)),
            Kind::Drop => self.writes = self.writes.map(|rate| rate * (size - 1.0) / 15.0),
            Kind::HotReads => leader[GET].done *= 3.0 + size * 2.0,
            Kind::Conflicts => self.conflicts += 5.0 * size,
            Kind::Errors => leader[GET].failed = leader[GET].done * 0.12 * size,
            Kind::SlowTail => leader[EVALSHA].stuck = 0.03 * size,
            Kind::ScriptsOnFollower => follower[EVALSHA].failed = 5.0 * size,
            Kind::Costly => {
                // Beside many writes, reads must be larger to take much of the time. Otherwise, they are only slow.
                let factor = extra * leader[INCR].seconds / (leader[HGETALL].done * leader[HGETALL].seconds);
                self.requests.iter_mut().for_each(|node| node[HGETALL].seconds *= factor.max(100.0 * size));
            }
            _ => {}
        }
    }

    /// The same for what happens to the nodes.
    fn add_trouble(&mut self, kind: Kind, nth: u8, size: f64) {
        match kind {
            Kind::Slow => self.requests[LEADER][INCR].seconds *= 12.0 * size,
            Kind::NodeSlow => self.requests[2].iter_mut().for_each(|requests| requests.seconds += 0.08 * size),
            Kind::NodeDown => self.is_down = true,
            Kind::NodeBehind => self.behind = 1000.0 * size * f64::from(nth + 1),
            Kind::RaftQueue => self.queue_full = 2.0 * size,
            Kind::CompactionDebt => self.debt = 1.5e9 * size,
            Kind::Elections => self.terms[0] = 2 + u64::from(if size < 2.0 { nth / 2 } else { nth }),
            Kind::LeadersApart => (self.leaders[2], self.terms[2]) = (2, 2),
            Kind::LeaderSkew => (self.leaders, self.terms) = ([LEADER; GROUPS], [2, 1, 2]),
            _ => {}
        }
    }

    /// The lines of a node's metrics, each with whether it counts. Then its value is what is added in this window.
    fn metrics(&self, node: usize) -> Vec<(String, f64, bool)> {
        let mut lines = Vec::new();
        let mut add = |name: &str, labels: &str, value: f64, counts: bool| {
            lines.push((format!("elastickv_{name}{{node_id=\"n{}\",{labels}}}", node + 1), value, counts));
        };
        for (command, it) in COMMANDS.iter().zip(self.requests[node]) {
            for (outcome, rate, stuck) in [("success", it.done, it.stuck), ("error", it.failed, 0.0)] {
                let (labels, all) = (format!("command=\"{command}\",outcome=\"{outcome}\""), (rate * 60.0).round());
                let stuck = (all * stuck).round();
                for limit in LIMITS {
                    let below = [(it.seconds, all - stuck), (4.0, stuck)].into_iter().filter(|part| part.0 <= limit);
                    let count = below.fold(0.0, |sum, part| sum + part.1);
                    add("redis_request_duration_seconds_bucket", &format!("{labels},le=\"{limit}\""), count, true);
                }
                add("redis_request_duration_seconds_bucket", &format!("{labels},le=\"+Inf\""), all, true);
                add("redis_request_duration_seconds_sum", &labels, it.seconds * (all - stuck) + 4.0 * stuck, true);
            }
        }
        let of_n3 = |value: f64| if node == 2 { value.round() } else { 0.0 };
        for (group, (leader, term)) in (1..).zip(self.leaders.into_iter().zip(self.terms)) {
            let (labels, first) = (format!("group=\"{group}\""), if group == 1 { 1.0 } else { 0.0 });
            add("raft_local_state", &format!("{labels},state=\"leader\""), f64::from(u8::from(leader == node)), false);
            add("raft_term", &labels, to_f64(term), false);
            add("raft_commit_index", &labels, 1e6, false);
            add("raft_applied_index", &labels, 1e6 - first * of_n3(self.behind), false);
            add("raft_step_queue_full_total", &labels, first * of_n3(self.queue_full * 60.0), true);
            add("pebble_compact_estimated_debt_bytes", &labels, first * of_n3(self.debt), false);
            add("store_write_conflict_total", &labels, first * (self.conflicts * 60.0).round(), true);
        }
        lines
    }

    /// The list of each range that a node leads: eight counters, and the hot key.
    fn hot_keys(&self, node: usize) -> Vec<Value> {
        let list = |range: usize| {
            let (all, name) = (self.writes[range] * 60.0, start(range));
            let hot = if self.hot_key.0 == range { self.hot_key.1 * all } else { 0.0 };
            let keys: Vec<_> = (0..9).map(|key| format!("!redis|str|{name}:{key}")).collect();
            let counts: Vec<_> =
                (0..9).map(|key| count(if key == 0 { hot + 1.0 } else { (all - hot) / 8.0 })).collect();
            json!({
                "route_id": range + 1, "label": "redis", "series": "writes", "approximate": true, "sample_rate": 1, "sampled_n": counts.iter().sum::<u64>(),
                "dropped_samples": 0, "skipped_long_keys": 0, "degraded": false, "error_bound": 0, "keys": keys, "counts": counts,
            })
        };
        (0..RANGES).filter(|range| self.leaders[group(*range)] == node).map(list).collect()
    }
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "counts are small and positive")]
fn count(value: f64) -> u64 {
    value.round() as u64
}

fn group(range: usize) -> usize {
    range * GROUPS / RANGES
}

fn start(range: usize) -> String {
    format!("k{range:02}")
}

/// What one node has answered.
fn recorded(windows: &[Window], node: usize, label: &str, has_keys: bool) -> Value {
    let windows: Vec<_> = windows.iter().take_while(|window| node != 2 || !window.is_down).collect();
    let row = |range: usize, scale: f64| {
        let led = |value: &dyn Fn(&Window) -> u64| -> Vec<_> {
            windows.iter().map(|window| if window.leaders[group(range)] == node { value(window) } else { 0 }).collect()
        };
        let bound = |range: usize| (1..RANGES).contains(&range).then(|| BASE64_STANDARD.encode(start(range)));
        json!({
            "bucket_id": format!("route:{}:{label}", range + 1), "label": label, "start": bound(range), "end": bound(range + 1),
            "aggregate": false, "route_count": 1, "values": led(&|window| count(window.writes[range] * 60.0 * scale)),
            "raft_group_ids": led(&|_| group(range) as u64 + 1), "leader_terms": led(&|window| window.terms[group(range)]),
        })
    };
    let rows = |scale: f64| (0..RANGES).map(|range| row(range, scale)).collect::<Vec<_>>();
    let groups = |window: &&Window| -> Vec<_> {
        let group = |(id, leader): (u8, usize)| json!({"group_id": id, "leader_id": format!("n{}", leader + 1), "members": ["n1", "n2", "n3"], "is_leader": leader == node});
        (1..).zip(window.leaders).map(group).collect()
    };
    let metrics: Vec<_> = windows.iter().map(|window| window.metrics(node)).collect();
    let line = |(nth, (name, _, counts)): (usize, &(String, f64, bool))| {
        let before = |window: usize| if *counts || window == 0 { 0.0 } else { metrics[window - 1][nth].1 };
        let changes: Vec<_> = (0..metrics.len()).map(|window| metrics[window][nth].1 - before(window)).collect();
        json!({"name": name, "scale": 1, "first": 0, "changes": changes})
    };
    let lists = |window: &&Window| if has_keys { window.hot_keys(node) } else { Vec::new() };
    json!({
        "id": format!("n{}", node + 1),
        "ends": (0..).take(windows.len()).map(|nth| FIRST_END + nth * STEP_MS).collect::<Vec<_>>(),
        // Nodes check twice before each write, and count that as reads.
        "series": {"writes": rows(1.0), "reads": rows(2.0), "write_bytes": rows(50.0), "read_bytes": rows(20.0)},
        "groups": windows.iter().map(groups).collect::<Vec<_>>(),
        "metrics": [{
            "family": "# TYPE elastickv_redis_request_duration_seconds histogram",
            "lines": metrics[0].iter().enumerate().map(line).collect::<Vec<_>>(),
        }],
        "hot_keys": windows.iter().map(lists).collect::<Vec<_>>(),
    })
}
