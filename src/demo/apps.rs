//! The applications of a cluster with elastickv's defaults: one key range and one Raft group. Its ranges tell nothing, so what
//! matters are the keys that nodes sample, and their metrics.

use std::{collections::BTreeMap, f64::consts::TAU, fmt::Write};

use super::{
    chance::{events, random, seconds},
    incidents::Incident,
};
use crate::{elastickv::REDIS_DURATIONS, questions::StoredKey};

/// The length of a window. With shorter ones, most applications would have no sample in most windows.
pub(super) const STEP: i64 = 5000;
/// Nodes sample one of so many writes, as real ones do by default.
pub(super) const SAMPLE_RATE: u32 = 16;
/// The rows of the only range.
pub(super) const LABELS: [&str; 4] = ["dynamo", "redis", "s3", "sqs"];
/// Each application has so many different keys.
const IDS: u32 = 90_000;

/// How an application writes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Command {
    Set,
    Incr,
    HSet,
    LPush,
    ZAdd,
    PutItem,
    PutObject,
    SendMessage,
}

/// Clients that send one command.
struct App {
    command: Command,
    /// What its keys begin with. For tables and queues, that is their name in base64, as nodes store it.
    prefix: &'static str,
    /// Requests per second. Like this, all stored keys that are sampled in a window fit into a node's list of 64.
    rate: f64,
    /// If it runs only during incidents: whether it has one hot key, or many keys.
    is_one_key: Option<bool>,
}

const fn app(command: Command, prefix: &'static str, rate: f64) -> App {
    App { command, prefix, rate, is_one_key: None }
}

/// The tables are called `orders` and `products`, and the queue is `mail`.
const APPS: [App; 12] = [
    app(Command::Set, "shop.example:cache:product:", 7.0),
    app(Command::HSet, "shop.example:cart:", 14.0),
    app(Command::LPush, "shop.example:feed:user:", 9.0),
    app(Command::Incr, "shop.example:limit:", 26.0),
    app(Command::ZAdd, "shop.example:ranking:", 6.0),
    app(Command::HSet, "shop.example:session:", 34.0),
    app(Command::PutItem, "b3JkZXJz", 18.0),
    app(Command::PutItem, "cHJvZHVjdHM", 7.0),
    app(Command::PutObject, "media", 5.0),
    app(Command::SendMessage, "bWFpbA", 8.0),
    App { is_one_key: Some(true), ..app(Command::Incr, "shop.example:limit:", 210.0) },
    App { is_one_key: Some(false), ..app(Command::Incr, "shop.example:import:row:", 190.0) },
];
/// `GET` requests per second.
const READS: f64 = 240.0;

impl Command {
    /// The row that counts it, as an index into `LABELS`.
    fn row(self) -> usize {
        match self {
            Self::PutItem => 0,
            Self::PutObject => 2,
            Self::SendMessage => 3,
            _ => 1,
        }
    }

    /// Its name in the metrics of Redis.
    fn name(self) -> Option<&'static str> {
        let names = [(Self::Set, "SET"), (Self::Incr, "INCR"), (Self::HSet, "HSET"), (Self::LPush, "LPUSH")];
        names.into_iter().chain([(Self::ZAdd, "ZADD")]).find(|(one, _)| *one == self).map(|(_, name)| name)
    }

    /// What one request writes.
    fn stored_keys(self, prefix: &str, id: u32) -> Vec<Vec<u8>> {
        let key = format!("{prefix}{id}");
        let length = u32::try_from(key.len()).unwrap_or_default().to_be_bytes();
        let sized = |kind: &str| [kind.as_bytes(), &length, key.as_bytes()].concat();
        let plain = |kind: &str| format!("{kind}{key}").into_bytes();
        let fence = |kind: &str| plain(&format!("!redis|txn-wide-{kind}|"));
        match self {
            Self::Set => {
                let heads = ["!hs|meta|", "!st|meta|", "!zs|meta|"].map(sized);
                let others = ["!redis|str|", "!lst|meta|"].map(plain);
                ["hash", "list", "set", "zset"].map(fence).into_iter().chain(heads).chain(others).collect()
            }
            Self::Incr => vec![plain("!redis|str|")],
            Self::HSet => vec![sized("!hs|fld|")],
            Self::LPush => vec![fence("list"), [plain("!lst|itm|"), vec![0; 8]].concat()],
            Self::ZAdd => vec![fence("zset"), sized("!zs|mem|")],
            Self::PutItem => vec![format!("!ddb|item|{prefix}|1|{id}\0\x01").into()],
            Self::PutObject => vec![format!("!s3|obj|head|{prefix}\0\x01\0\0\0\0\0\0\0\x01{id}.jpg\0\x01").into()],
            Self::SendMessage => vec![format!("!sqs|msg|data|p|{prefix}|{id}").into()],
        }
    }
}

/// The requests of each application in the window that ends at `end`.
fn requests(seed: u64, end: i64) -> impl Iterator<Item = (&'static App, u32)> {
    let incident = Incident::at(end - STEP / 2).map(|incident| incident.key_skew > 0.0);
    APPS.iter().zip(0_u32..).map(move |(app, nth)| {
        let wave = 1.0 + 0.25 * (TAU * (seconds(end) / 200.0 + random((seed, nth)).f64())).sin();
        let rate = match app.is_one_key {
            None => app.rate * wave,
            own if own == incident => app.rate,
            Some(_) => 0.0,
        };
        (app, count(rate * seconds(STEP), (seed, nth, end)))
    })
}

fn count(mean: f64, seed: impl std::hash::Hash) -> u32 {
    u32::try_from(events(mean, &mut random(seed))).unwrap_or(u32::MAX)
}

fn reads(seed: u64, end: i64) -> u32 {
    count(READS * seconds(STEP), (seed, "reads", end))
}

/// The reads and the writes of stored keys that the leader counts in each row.
pub(super) fn counts(seed: u64, end: i64) -> Vec<[u64; 2]> {
    let mut counts = vec![[0, 0]; LABELS.len()];
    counts[Command::Set.row()][0] = reads(seed, end).into();
    for (app, requests) in requests(seed, end) {
        counts[app.command.row()][1] += u64::from(requests) * app.command.stored_keys("", 0).len() as u64;
    }
    counts
}

/// The stored keys that the leader has sampled in a row.
pub(super) fn samples(seed: u64, row: usize, end: i64) -> Vec<StoredKey> {
    let (mut rng, mut keys) = (random((seed, row, end, "samples")), BTreeMap::<_, u64>::new());
    for (app, requests) in requests(seed, end).filter(|(app, _)| app.command.row() == row) {
        let writes = requests as usize * app.command.stored_keys("", 0).len();
        for _ in 0..(writes + rng.usize(..SAMPLE_RATE as usize)) / SAMPLE_RATE as usize {
            let id = if app.is_one_key == Some(true) { 48_213 } else { 10_000 + rng.u32(..IDS) };
            let key = rng.choice(app.command.stored_keys(app.prefix, id)).unwrap_or_default();
            *keys.entry(key).or_default() += u64::from(SAMPLE_RATE);
        }
    }
    keys.into_iter().map(|(key, count)| StoredKey { key, count }).collect()
}

/// The limits of a histogram in seconds, as real nodes have them.
const LIMITS: [f64; 8] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, f64::INFINITY];

/// The requests of one command, by the time that they took.
#[derive(Default)]
struct Histogram {
    below: [f64; LIMITS.len()],
    seconds: f64,
}

impl Histogram {
    /// The times follow a log-logistic distribution, which has the long tail of real ones.
    fn add(&mut self, requests: u32, median: f64) {
        for (below, limit) in self.below.iter_mut().zip(LIMITS) {
            *below += (f64::from(requests) / (1.0 + (median / limit).powi(3))).round();
        }
        self.seconds += f64::from(requests) * median * 1.2;
    }
}

/// The metrics of a node that has answered the requests of the windows with these `ends`.
pub(super) fn metrics(seed: u64, node: &str, ends: impl Iterator<Item = i64>) -> String {
    let mut commands = BTreeMap::<_, Histogram>::new();
    for end in ends {
        // All writes wait for the same Raft log.
        let load = if Incident::at(end - STEP / 2).is_some() { 4.0 } else { 1.0 };
        let noise = 0.9 + 0.2 * random((seed, "time", end)).f64();
        commands.entry("GET").or_default().add(reads(seed, end), 0.0007 * noise);
        for (name, requests) in requests(seed, end).filter_map(|(app, count)| Some((app.command.name()?, count))) {
            commands.entry(name).or_default().add(requests, 0.004 * load * noise);
        }
    }
    // The daemon learns from the first labels whose metrics these are, and a follower has no requests.
    let mut text = format!("{REDIS_DURATIONS}_bucket{{command=\"PING\",node_id=\"{node}\",le=\"+Inf\"}} 0\n");
    for (command, Histogram { below, seconds }) in commands {
        let labels = format!("command=\"{command}\",node_id=\"{node}\",outcome=\"success\"");
        for (count, limit) in below.into_iter().zip(LIMITS) {
            let limit = if limit.is_finite() { limit.to_string() } else { "+Inf".to_owned() };
            let _infallible = writeln!(text, "{REDIS_DURATIONS}_bucket{{{labels},le=\"{limit}\"}} {count:.0}");
        }
        let _infallible = writeln!(text, "{REDIS_DURATIONS}_sum{{{labels}}} {seconds:.3}");
    }
    text
}
