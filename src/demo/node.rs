//! One simulated node and its HTTP API. It needs no session.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    fmt::{self, Write},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicI64, Ordering},
    },
};

use async_std::task;
use jiff::Timestamp;
use serde_json::{Value, json};
use tide::{Request, Response, StatusCode};

use super::{
    HISTORY, STEP, apps,
    incidents::Incident,
    traffic::{MORE, Traffic, WRITES_PER_READ, Window},
};
use crate::{
    elastickv::REDIS_DURATIONS,
    matrix::{self, Identities, Matrix, Row, Series},
    questions::{CLUSTER_PATH, HOT_KEYS_PATH, HotKeysQuery, MATRIX_PATH, MatrixQuery, NO_SNAPSHOT, RowName, StoredKey},
};

/// A real node has its metrics on another port.
pub(crate) const METRICS_PATH: &str = "/metrics";

pub(super) struct Node {
    index: usize,
    traffic: Arc<Traffic>,
    /// The start of the cluster.
    epoch_unix_ms: i64,
    /// Its clock stands at this time, while the past is recorded.
    stands_at: AtomicI64,
    /// The windows that were asked for, by their ends. So each request computes only what is new.
    windows: Mutex<BTreeMap<i64, Arc<Window>>>,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.id())
    }
}

/// The routes of one node.
pub(super) fn app(node: Arc<Node>) -> tide::Server<Arc<Node>> {
    let mut app = tide::with_state(node);
    app.at(MATRIX_PATH).get(|request| answer(request, Node::matrix_answer));
    app.at(HOT_KEYS_PATH).get(|request| answer(request, Node::hot_keys_answer));
    app.at(CLUSTER_PATH).get(|request| answer(request, |node, _| Ok(node.cluster().to_string().into())));
    app.at(METRICS_PATH).get(|request| answer(request, |node, _| Ok(node.metrics().into())));
    app.at("/admin/healthz").get(async |_| Ok("ok\n"));
    app
}

/// An error as a real node sends it: status, code and message.
type Refusal = (StatusCode, &'static str, String);

/// Answers with what `make` returns for the query.
async fn answer(request: Request<Arc<Node>>, make: fn(&Node, &str) -> Result<Vec<u8>, Refusal>) -> tide::Result {
    let node = Arc::clone(request.state());
    let query = request.url().query().unwrap_or_default().to_owned();
    let (status, body) = match task::spawn_blocking(move || make(&node, &query)).await {
        Ok(body) => (StatusCode::Ok, body),
        Err((status, code, message)) => {
            (status, format!("{}\n", json!({ "error": code, "message": message })).into_bytes())
        }
    };
    let response = Response::builder(status).body(body).content_type("application/json; charset=utf-8");
    Ok(response.header("Cache-Control", "no-store").header("X-Content-Type-Options", "nosniff").build())
}

fn invalid(error: &impl ToString) -> Refusal {
    (StatusCode::BadRequest, "invalid_query", error.to_string())
}

impl Node {
    pub(super) fn new(index: usize, traffic: &Arc<Traffic>, epoch_unix_ms: i64) -> Self {
        Self {
            index,
            traffic: Arc::clone(traffic),
            epoch_unix_ms,
            stands_at: i64::MAX.into(),
            windows: Mutex::default(),
        }
    }

    /// `n1`, `n2`, …
    pub(super) fn id(&self) -> String {
        id(self.index)
    }

    fn now(&self) -> i64 {
        (Timestamp::now().as_millisecond() - self.epoch_unix_ms).min(self.stands_at.load(Ordering::Relaxed))
    }

    fn timestamp(&self) -> Timestamp {
        Timestamp::from_millisecond(self.epoch_unix_ms + self.now()).unwrap_or_default()
    }

    pub(super) fn is_past(&self, at: i64) -> bool {
        self.epoch_unix_ms + at < Timestamp::now().as_millisecond()
    }

    /// With a time in the past, this sets its clock back.
    pub(super) fn stop_clock_at(&self, at: i64) {
        self.stands_at.store(at, Ordering::Relaxed);
    }

    pub(super) fn is_up(&self) -> bool {
        self.traffic.is_up(self.index, self.now())
    }

    /// All windows that the node has at the time `now`.
    fn windows(&self, now: i64) -> Vec<Arc<Window>> {
        let mut known = self.windows.lock().unwrap_or_else(PoisonError::into_inner);
        let window = |end| Arc::new(self.traffic.window(self.index, end));
        let ends = self.traffic.ends(self.index, now);
        let windows: Vec<_> = ends.map(|end| Arc::clone(known.entry(end).or_insert_with(|| window(end)))).collect();
        known.retain(|end, _| windows.first().is_some_and(|oldest| *end >= oldest.end));
        windows
    }

    fn matrix_answer(&self, query: &str) -> Result<Vec<u8>, Refusal> {
        let query = MatrixQuery::parse(query).map_err(|error| invalid(&error))?;
        let generated_at = Some(self.timestamp().to_string());
        Ok(matrix::encode(&Matrix { generated_at, ..self.matrix(&query, self.now()) }))
    }

    /// The matrix at the time `now`.
    pub(super) fn matrix(&self, query: &MatrixQuery, now: i64) -> Matrix {
        let times = query.from_unix_ms.unwrap_or(i64::MIN)..query.to_unix_ms.unwrap_or(i64::MAX);
        let mut windows = self.windows(now);
        windows.retain(|window| times.contains(&(self.epoch_unix_ms + window.end)));
        let mut rows: Vec<_> =
            (0..self.traffic.ranges.len()).filter_map(|row| self.row(row, &windows, query.series)).collect();
        if rows.len() > query.rows {
            rows.sort_by_cached_key(|row| Reverse(row.values.iter().sum::<u64>()));
            rows.truncate(query.rows);
            rows.sort_by(|a, b| a.meta.start_bytes().cmp(b.meta.start_bytes()));
        }
        Matrix {
            series: query.series,
            column_unix_ms: windows.iter().map(|window| self.epoch_unix_ms + window.end).collect(),
            rows,
            generated_at: None,
            fanout_expected: None,
        }
    }

    /// A key range without traffic has no row, as on a real node.
    fn row(&self, row: usize, windows: &[Arc<Window>], series: Series) -> Option<Row> {
        let range = &self.traffic.ranges[row];
        let bytes = if matches!(series, Series::ReadBytes | Series::WriteBytes) { range.item_bytes } else { 1 };
        let values: Vec<u64> =
            windows.iter().map(|window| bytes * window.counts[row][usize::from(series.is_write())]).collect();
        let identity = |id: &dyn Fn(&Window) -> u64| {
            let ids = windows.iter().zip(&values).map(|(window, value)| if *value > 0 { id(window) } else { 0 });
            Some(Identities::from(ids.collect::<Vec<_>>()))
        };
        values.iter().any(|value| *value > 0).then(|| Row {
            meta: range.meta.clone(),
            raft_group_ids: identity(&|_| 1 + range.group as u64),
            leader_terms: identity(&|window| window.leaders[range.group].1),
            values: values.clone(),
        })
    }

    fn hot_keys_answer(&self, query: &str) -> Result<Vec<u8>, Refusal> {
        let HotKeysQuery { row, top, .. } = HotKeysQuery::parse(query).map_err(|error| invalid(&error))?;
        let Some((mut keys, end_unix_ms)) = self.hot_keys(&row, self.now()) else {
            let message = "no hot-keys snapshot is available for this route yet";
            return Err((StatusCode::NotFound, NO_SNAPSHOT, message.to_owned()));
        };
        let writes: u64 = keys.iter().map(|key| key.count).sum();
        let sample_rate = if self.traffic.is_one_range { apps::SAMPLE_RATE } else { 1 };
        keys.truncate(top);
        let mut list = json!({
            "route_id": row.route_id, "label": row.label, "sub_bucket": row.sub_bucket, "series": Series::Writes,
            "keys": keys, "approximate": true, "sample_rate": sample_rate, "dropped_samples": 0,
            "sampled_n": writes / u64::from(sample_rate), "skipped_long_keys": 0, "degraded": false, "error_bound": 0,
            "snapshot_at": Timestamp::from_millisecond(end_unix_ms).unwrap_or_default(),
        });
        // A real node leaves out the parts of the name that were not asked for.
        list.as_object_mut().into_iter().for_each(|list| list.retain(|_, value| !value.is_null()));
        Ok(list.to_string().into())
    }

    /// How often the keys of a row were written in the newest window, the hottest first. Then the end of this window, in
    /// Unix milliseconds. `None` if there is no such row.
    pub(super) fn hot_keys(&self, name: &RowName, now: i64) -> Option<(Vec<StoredKey>, i64)> {
        let newest = self.windows(now).pop()?;
        let id = name.to_string();
        // Without a number, the name stands for all ranges of the route.
        let is_wanted = |other: &str| other == id || other.strip_prefix(&id).is_some_and(|rest| rest.starts_with('#'));
        let ranges = &self.traffic.ranges;
        let rows = (0..ranges.len()).filter(|row| is_wanted(&ranges[*row].meta.bucket_id));
        let mut keys: Vec<_> = rows.flat_map(|row| self.traffic.hot_keys(self.index, row, &newest)).collect();
        keys.sort_by_key(|key| Reverse(key.count));
        (!keys.is_empty()).then_some((keys, self.epoch_unix_ms + newest.end))
    }

    fn cluster(&self) -> Value {
        let members: Vec<_> = (0..self.traffic.nodes).map(id).collect();
        let groups = (0..self.traffic.groups()).map(|group| {
            let (leader, _) = self.traffic.leader(group, self.now());
            let is_leader = leader == self.index;
            json!({ "group_id": group + 1, "is_leader": is_leader, "leader_id": id(leader), "members": members })
        });
        let groups: Vec<_> = groups.collect();
        json!({ "node_id": self.id(), "version": "demo", "timestamp": self.timestamp(), "groups": groups })
    }

    /// How many requests the cluster has answered since its start, and how long they took, for Prometheus.
    fn metrics(&self) -> String {
        if self.traffic.is_one_range {
            let ends = (1 - HISTORY / apps::STEP..=self.now().div_euclid(apps::STEP)).map(|nth| nth * apps::STEP);
            let led = ends.filter(|end| self.traffic.leader(0, *end).0 == self.index);
            return apps::metrics(self.traffic.seed, &self.id(), led) + &self.raft_metrics();
        }
        let usual: f64 = self.traffic.ranges.iter().map(|range| range.rate).sum();
        let (mut reads, mut writes, mut slow_writes) = (0.0, 0.0, 0.0);
        for at in (0..self.now() / STEP).map(|window| window * STEP) {
            let incident = Incident::at(at);
            let [more_reads, more_writes] = if incident.is_some() { MORE } else { [0.0, 0.0] };
            reads += 2.0 * (usual + more_reads);
            // Clients of a hot key get in each other's way.
            let is_slow = incident.is_some_and(|incident| incident.key_skew > 0.0);
            *(if is_slow { &mut slow_writes } else { &mut writes }) += 2.0 * (usual * WRITES_PER_READ + more_writes);
        }
        let name = REDIS_DURATIONS;
        let mut text = format!("# TYPE {name} histogram\n");
        // The limits of the times in seconds, as real nodes have them, and the share of the requests below each.
        for (limit, read, write, slow_write) in [
            ("0.001", 0.9, 0.0, 0.0),
            ("0.0025", 0.99, 0.6, 0.0),
            ("0.005", 1.0, 0.95, 0.02),
            ("0.01", 1.0, 0.99, 0.15),
            ("0.025", 1.0, 1.0, 0.8),
            ("+Inf", 1.0, 1.0, 1.0),
        ] {
            for (command, count) in [("GET", reads * read), ("SET", writes * write + slow_writes * slow_write)] {
                let labels = format!("command=\"{command}\",node_id=\"n1\",outcome=\"success\",le=\"{limit}\"");
                let _infallible = writeln!(text, "{name}_bucket{{{labels}}} {count:.0}");
            }
        }
        // The mean times that fit these shares.
        for (command, seconds) in [("GET", reads * 0.0006), ("SET", writes * 0.0026 + slow_writes * 0.019)] {
            let _infallible = writeln!(text, "{name}_sum{{command=\"{command}\",outcome=\"success\"}} {seconds:.3}");
        }
        text + &self.raft_metrics()
    }

    /// Which groups the node leads, and their terms.
    fn raft_metrics(&self) -> String {
        let mut text = String::new();
        for (group, id) in (0..self.traffic.groups()).zip(1..) {
            let (leader, term) = self.traffic.leader(group, self.now());
            let leads = u8::from(leader == self.index);
            let _infallible = writeln!(text, "elastickv_raft_local_state{{group=\"{id}\",state=\"leader\"}} {leads}");
            let _infallible = writeln!(text, "elastickv_raft_term{{group=\"{id}\"}} {term}");
        }
        text
    }
}

fn id(node: usize) -> String {
    format!("n{}", node + 1)
}
