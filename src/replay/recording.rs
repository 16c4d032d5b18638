//! The files that `tests/replay/record.py` writes.

use std::{collections::BTreeMap, fs::File, io::Read, ops::Range, sync::LazyLock};

use flate2::read::GzDecoder;
use serde::Deserialize;
use serde_json::{Map, Value, value::RawValue};

/// How long after the end of a window the daemon asks for it. Milliseconds.
const MOMENT_MS: i64 = 100;

/// What the nodes of a real cluster have answered, and what its clients did.
#[derive(Debug, Deserialize)]
pub(crate) struct Recording {
    pub(crate) scenarios: Vec<Scenario>,
    pub(super) nodes: Vec<Node>,
}

/// Something that clients did, or that happened to a node, beside the ordinary traffic.
#[derive(Debug, Deserialize)]
pub(crate) struct Scenario {
    pub(crate) name: String,
    pub(crate) from_unix_ms: i64,
    pub(crate) to_unix_ms: i64,
    /// What a warning must name. Empty if it is harmless, or has no name.
    pub(crate) names: Vec<String>,
    pub(crate) clients: Vec<Clients>,
}

/// How many write requests per second the clients of a scenario have counted, without its first window.
#[derive(Debug, Deserialize)]
pub(crate) struct Clients {
    /// How their keys begin.
    pub(crate) keys: String,
    pub(crate) rate: f64,
}

/// All lists have one entry for each of the `ends`.
#[derive(Debug, Deserialize)]
pub(super) struct Node {
    pub(super) id: String,
    pub(super) ends: Vec<i64>,
    pub(super) series: BTreeMap<String, Vec<Row>>,
    /// Its Raft groups. Null if they were not recorded.
    pub(super) groups: Vec<Box<RawValue>>,
    pub(super) metrics: Vec<Family>,
    /// The lists of a window are decoded only when it is played.
    pub(super) hot_keys: Vec<Vec<Box<RawValue>>>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Row {
    pub(super) values: Vec<u64>,
    pub(super) raft_group_ids: Vec<u64>,
    pub(super) leader_terms: Vec<u64>,
    #[serde(flatten)]
    pub(super) meta: Map<String, Value>,
}

/// The lines of one metric.
#[derive(Debug, Deserialize)]
pub(super) struct Family {
    /// The line with its type.
    pub(super) family: String,
    pub(super) lines: Vec<Line>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Line {
    /// With its labels.
    pub(super) name: String,
    /// The value was multiplied by this.
    scale: f64,
    /// The window of the first change.
    first: usize,
    /// How the value changes from window to window. `None` while the node lacks the line.
    changes: Vec<Option<f64>>,
}

impl Recording {
    /// `BullMQ`, ioredis, redis-py and boto3 on three nodes with one range. Windows of 5 s, one of 16 writes is sampled. n2 leads.
    pub(crate) fn apps() -> &'static Self {
        static APPS: LazyLock<Recording> = LazyLock::new(|| Recording::read("apps"));
        &APPS
    }

    /// One hot thing of each kind after the other, on three nodes with 53 ranges. Windows of 2 s, all writes are sampled. It has no
    /// metrics.
    pub(crate) fn drill() -> &'static Self {
        static DRILL: LazyLock<Recording> = LazyLock::new(|| Recording::read("drill"));
        &DRILL
    }

    /// The file `name.json.gz` among the fixtures. An absolute name is taken as it is.
    pub(super) fn read(name: &str) -> Self {
        let (path, mut json) = (std::path::Path::new("tests/fixtures/replay").join(name), String::new());
        GzDecoder::new(File::open(path.with_extension("json.gz")).unwrap()).read_to_string(&mut json).unwrap();
        serde_json::from_str(&json).unwrap()
    }

    pub(crate) fn scenario(&self, name: &str) -> &Scenario {
        self.scenarios.iter().find(|scenario| scenario.name == name).unwrap()
    }

    /// The ends of the columns that have nothing but this scenario. A column ends up to half a step after its window.
    pub(crate) fn during(&self, scenario: &Scenario) -> Range<i64> {
        scenario.from_unix_ms + self.step_ms()..scenario.to_unix_ms
    }

    pub(crate) fn step_ms(&self) -> i64 {
        let ends = &self.nodes[0].ends;
        (ends[1] - ends[0] + 500) / 1000 * 1000
    }

    pub(super) fn has_metrics(&self) -> bool {
        self.nodes.iter().any(|node| !node.metrics.is_empty())
    }

    /// When the recorder asks next: when the last node has ended its window of the next column.
    pub(super) fn round_after(&self, unix_ms: i64) -> Option<i64> {
        let next = |node: &Node| node.ends.get(node.ends.partition_point(|end| *end <= unix_ms)).copied();
        let (ends, step_ms): (Vec<_>, _) = (self.nodes.iter().filter_map(next).collect(), self.step_ms());
        let column = |end: i64| (end + step_ms / 2) / step_ms;
        let first = column(*ends.iter().min()?);
        ends.into_iter().filter(|end| column(*end) == first).max().map(|end| end + MOMENT_MS)
    }
}

impl Line {
    pub(super) fn value(&self, window: usize) -> Option<f64> {
        let known = &self.changes[..self.changes.len().min(window.checked_sub(self.first)? + 1)];
        let is_missing = known.len() + self.first > window && known[known.len() - 1].is_none();
        (!is_missing).then(|| known.iter().flatten().sum::<f64>() / self.scale)
    }
}
