//! A stub node that counts in windows. Tests add the windows, and the node can forget them.

use std::{
    net::TcpListener,
    sync::{Arc, Mutex},
};

use jiff::Timestamp;
use keyviz_fanout::{
    matrix::{self, Identities, Matrix, Row, RowMeta, Series},
    questions::{MATRIX_PATH, MatrixQuery},
};

use crate::stub::{ReceivedRequest, Stub, ok_json};

/// The count of one key range in one window.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Count {
    pub(super) bucket_id: String,
    pub(super) writes: u64,
    pub(super) group: u64,
    pub(super) term: u64,
}

/// So many writes to a range of Raft group 1, in term 7.
pub(super) fn count(bucket_id: &str, writes: u64) -> Count {
    Count { bucket_id: bucket_id.to_owned(), writes, group: 1, term: 7 }
}

/// The end of a window, Unix milliseconds, and what was counted. In the order in which the windows ended.
type Windows = Vec<(i64, Vec<Count>)>;

#[derive(Default)]
struct Memory {
    windows: Windows,
    /// The node's clock is ahead by so much, milliseconds.
    ahead_ms: i64,
}

/// A node with its windows.
pub(super) struct Node {
    pub(super) stub: Stub,
    memory: Arc<Mutex<Memory>>,
}

impl Node {
    pub(super) fn start(id: &str) -> Self {
        Self::on(TcpListener::bind("127.0.0.1:0").unwrap(), id)
    }

    /// Starts the node again at the same address. It has no windows then.
    pub(super) fn restart(self, id: &str) -> Self {
        let address = self.stub.address;
        drop(self);
        let listener = std::iter::repeat_with(|| TcpListener::bind(address)).find_map(Result::ok);
        Self::on(listener.unwrap(), id)
    }

    pub(super) fn on(listener: TcpListener, id: &str) -> Self {
        let memory = Arc::<Mutex<Memory>>::default();
        let stub = Stub::on_listener(listener, id, Vec::new());
        stub.answer_with(MATRIX_PATH, {
            let memory = Arc::clone(&memory);
            move |request| ok_json(memory.lock().unwrap().answer(request))
        });
        Self { stub, memory }
    }

    pub(super) fn name(&self) -> String {
        self.stub.name()
    }

    /// A window has ended.
    pub(super) fn add(&self, end: i64, counts: &[Count]) {
        self.memory.lock().unwrap().windows.push((end, counts.to_vec()));
    }

    /// The node has only windows that end at `end` or later.
    pub(super) fn forget_before(&self, end: i64) {
        self.memory.lock().unwrap().windows.retain(|window| window.0 >= end);
    }

    pub(super) fn set_clock_ahead(&self, ms: i64) {
        self.memory.lock().unwrap().ahead_ms = ms;
    }
}

impl Memory {
    fn answer(&self, request: &ReceivedRequest) -> Vec<u8> {
        let query = MatrixQuery::parse(&request.query).unwrap();
        let (from, to) = (query.from_unix_ms.unwrap_or(i64::MIN), query.to_unix_ms.unwrap_or(i64::MAX));
        let windows: Windows = self.windows.iter().filter(|(end, _)| (from..to).contains(end)).cloned().collect();
        let now = Timestamp::now().as_millisecond() + self.ahead_ms;
        matrix::encode(&Matrix {
            generated_at: Some(Timestamp::from_millisecond(now).unwrap().to_string()),
            ..matrix_of(query.series, &windows)
        })
    }
}

/// The matrix of a node with these windows. Each write has 10 bytes, and there are three reads and 60 bytes for it.
pub(super) fn matrix_of(series: Series, windows: &Windows) -> Matrix {
    let factor = match series {
        Series::Writes => 1,
        Series::Reads => 3,
        Series::WriteBytes => 10,
        Series::ReadBytes => 60,
    };
    let mut buckets: Vec<&str> = windows.iter().flat_map(|(_, counts)| counts).map(|c| &*c.bucket_id).collect();
    buckets.sort_unstable();
    buckets.dedup();
    let rows = buckets.into_iter().map(|bucket_id| {
        let cells: Vec<_> =
            windows.iter().map(|(_, counts)| counts.iter().find(|count| count.bucket_id == bucket_id)).collect();
        let identities = |get: fn(&Count) -> u64| {
            Some(Identities::from(cells.iter().map(|cell| cell.map_or(0, get)).collect::<Vec<_>>()))
        };
        Row {
            meta: RowMeta {
                bucket_id: bucket_id.to_owned(),
                start: Some(bucket_id.as_bytes().to_vec()),
                route_count: 1,
                ..RowMeta::default()
            },
            values: cells.iter().map(|cell| cell.map_or(0, |count| count.writes * factor)).collect(),
            raft_group_ids: identities(|count| count.group),
            leader_terms: identities(|count| count.term),
        }
    });
    Matrix {
        series,
        column_unix_ms: windows.iter().map(|window| window.0).collect(),
        rows: rows.collect(),
        generated_at: None,
        fanout_expected: None,
    }
}
