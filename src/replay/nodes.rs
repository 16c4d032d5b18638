//! Nodes in memory that answer what the recorded ones had at some time.

use std::{
    collections::HashMap,
    fmt::Write,
    ops::Range,
    sync::{
        Arc, Mutex,
        atomic::{AtomicI64, Ordering},
    },
};

use base64::{Engine, prelude::BASE64_STANDARD};
use jiff::Timestamp;
use serde_json::{Value, json};
use surf::{
    HttpClient,
    http::{Error, Request, Response, StatusCode},
};

use super::recording::{Node, Recording, Row};
use crate::questions::{CLUSTER_PATH, HOT_KEYS_PATH, MATRIX_PATH};

type Query = HashMap<String, String>;

#[derive(Clone, Debug)]
pub(super) struct Nodes {
    recording: &'static Recording,
    /// Earlier windows are left out. Unix milliseconds.
    from: i64,
    now: Arc<AtomicI64>,
    without_metrics: Arc<Mutex<Vec<String>>>,
    stopped: Arc<Mutex<Vec<String>>>,
}

impl Nodes {
    pub(super) fn new(recording: &'static Recording, from: i64) -> Self {
        Self { recording, from, now: Arc::new(from.into()), without_metrics: Arc::default(), stopped: Arc::default() }
    }

    /// Addresses for documentation (RFC 5737), so none of them is this host.
    pub(super) fn addresses(&self) -> Vec<String> {
        (1..=self.recording.nodes.len()).map(|number| format!("192.0.2.{number}:8080")).collect()
    }

    pub(super) fn now(&self) -> i64 {
        self.now.load(Ordering::SeqCst)
    }

    pub(super) fn set_time(&self, unix_ms: i64) {
        self.now.store(unix_ms, Ordering::SeqCst);
    }

    pub(super) fn hide_metrics(&self, node: &str) {
        self.without_metrics.lock().unwrap().push(node.to_owned());
    }

    pub(super) fn stop(&self, node: &str) {
        self.stopped.lock().unwrap().push(node.to_owned());
    }

    /// The windows that a node has now. `None` if it is down. After a gap, it has restarted and forgotten those before.
    fn windows(&self, node: &Node) -> Option<Range<usize>> {
        let gap = self.recording.step_ms() * 3 / 2;
        let [first, end] = [self.from, self.now()].map(|time| node.ends.partition_point(|end| *end <= time));
        let restart = (first + 1..end).rfind(|window| node.ends[*window] - node.ends[window - 1] > gap);
        let is_stopped = self.stopped.lock().unwrap().contains(&node.id);
        (!is_stopped && self.now() - node.ends[end.checked_sub(1)?] <= gap).then(|| restart.unwrap_or(first)..end)
    }

    /// The status and the body. `None` if nothing listens there.
    fn answer(&self, request: &Request) -> Option<(u16, String)> {
        let url = request.url();
        let number: usize = url.host_str()?.strip_prefix("192.0.2.")?.parse().ok()?;
        let node = self.recording.nodes.get(number - 1).filter(|_| matches!(url.port(), Some(8080 | 9090)))?;
        let (windows, query): (_, Query) = (self.windows(node)?, url.query_pairs().into_owned().collect());
        let newest = windows.end - 1;
        let body = match url.path() {
            MATRIX_PATH => Some(matrix(node, windows, &query, self.now())),
            HOT_KEYS_PATH => hot_keys(node, newest, &query),
            CLUSTER_PATH => {
                let groups = Some(node.groups[newest].get()).filter(|groups| *groups != "null");
                Some(format!(r#"{{"node_id":"{}","groups":{}}}"#, node.id, groups.unwrap_or("[]")))
            }
            "/metrics" if self.without_metrics.lock().unwrap().contains(&node.id) => return None,
            "/metrics" => Some(metrics(node, newest)),
            _ => return Some((404, "404 page not found".to_owned())),
        };
        Some(body.map_or_else(|| (404, r#"{"error":"no_snapshot","message":"none"}"#.to_owned()), |body| (200, body)))
    }
}

#[async_trait::async_trait]
impl HttpClient for Nodes {
    async fn send(&self, request: Request) -> Result<Response, Error> {
        let refused = || Error::from_str(StatusCode::BadGateway, "connection refused");
        let (status, body) = self.answer(&request).ok_or_else(refused)?;
        let mut response = Response::new(status);
        response.set_body(body);
        Ok(response)
    }
}

fn time(unix_ms: i64) -> String {
    Timestamp::from_millisecond(unix_ms).unwrap().to_string()
}

fn matrix(node: &Node, windows: Range<usize>, query: &Query, now: i64) -> String {
    let bound = |name: &str, otherwise: usize| {
        let window = |time: &String| node.ends.partition_point(|end| *end < time.parse().unwrap());
        query.get(name).map_or(otherwise, window).clamp(windows.start, windows.end)
    };
    let first = bound("from_unix_ms", 0);
    let wanted = first..bound("to_unix_ms", usize::MAX).max(first);
    let row = |Row { values, raft_group_ids, leader_terms, meta }: &Row| {
        let [values, groups, terms] = [values, raft_group_ids, leader_terms].map(|list| &list[wanted.clone()]);
        let meta = serde_json::to_string(meta).unwrap();
        format!(r#"{{"values":{values:?},"raft_group_ids":{groups:?},"leader_terms":{terms:?},{}"#, &meta[1..])
    };
    let (series, limit) = (&query["series"], query.get("rows").map_or(usize::MAX, |rows| rows.parse().unwrap()));
    let rows = node.series[series].iter().filter(|row| row.values[wanted.clone()].iter().any(|count| *count > 0));
    let rows = rows.take(limit).map(row).collect::<Vec<_>>().join(",");
    let (ends, now) = (&node.ends[wanted.clone()], time(now));
    format!(r#"{{"column_unix_ms":{ends:?},"rows":[{rows}],"series":"{series}","generated_at":"{now}"}}"#)
}

fn hot_keys(node: &Node, window: usize, query: &Query) -> Option<String> {
    let label = query.get("label").map_or("", String::as_str);
    let route = format!(r#""route_id":{},"#, query["route_id"]);
    let lists = node.hot_keys[window].iter().filter(|list| list.get().contains(&route));
    let mut lists = lists.map(|list| serde_json::from_str::<Value>(list.get()).unwrap());
    let mut list = lists.find(|list| list["label"].as_str().unwrap_or_default() == label)?;
    let [keys, counts] = ["keys", "counts"].map(|name| list.as_object_mut().unwrap().remove(name).unwrap());
    let key = |(key, count): (&Value, &Value)| {
        let bytes: Vec<_> = key.as_str().unwrap().chars().map(|byte| u8::try_from(byte).unwrap()).collect();
        json!({"key_b64": BASE64_STANDARD.encode(bytes), "count": count})
    };
    list["keys"] = keys.as_array()?.iter().zip(counts.as_array()?).map(key).collect();
    list["snapshot_at"] = time(node.ends[window]).into();
    Some(list.to_string())
}

fn metrics(node: &Node, window: usize) -> String {
    let mut text = String::new();
    for family in &node.metrics {
        writeln!(text, "{}", family.family).unwrap();
        for (name, value) in family.lines.iter().filter_map(|line| Some((&line.name, line.value(window)?))) {
            writeln!(text, "{name} {value}").unwrap();
        }
    }
    text
}
