//! Sends requests all the time while files are edited, and records which configuration each answer was made with.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use keyviz_fanout::questions::MATRIX_PATH;
use serde_json::Value;

use crate::running::{Answer, get};

pub(super) const CONFIG_PATH: &str = "/admin/api/v1/keyviz/config";
/// For tests with `auth.mode = "forward"`. Other modes ignore it.
pub(super) const SESSION: &str = "Cookie: admin_session=session-of-the-tests\r\n";

/// Pause between two requests of a thread, so that other tests get processor time, too. At 5 ms, a test takes half of a core.
pub(super) const PAUSE: Duration = Duration::from_millis(25);

/// Some requests have a unique `from_unix_ms`, so that they share no fan-out. The bounds are this far apart, and all
/// are before the nodes' windows.
const APART_MS: u64 = 10_000_000;

/// For each generation: the names of some values, and all contents that answers had for them. If no answer mixes two
/// configurations, each set has one element.
pub(super) type Marks = BTreeMap<u64, BTreeMap<&'static str, BTreeSet<String>>>;

/// Two threads that ask for the matrix and one that asks for introspection. Each request uses a new connection.
///
/// If a request fails or an answer is not complete, the test fails in [`Load::end`].
pub(super) struct Load {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

struct Shared {
    address: SocketAddr,
    over: AtomicBool,
    numbers: AtomicU64,
    recorded: Mutex<Recorded>,
}

#[derive(Default)]
struct Recorded {
    marks: Marks,
    /// The generations of the answers to requests that share no fan-out.
    alone: BTreeSet<u64>,
}

impl Load {
    pub(super) fn on(address: SocketAddr) -> Self {
        let (over, numbers, recorded) = Default::default();
        let shared = Arc::new(Shared { address, over, numbers, recorded });
        let asks: [fn(&Shared); 3] =
            [Shared::ask_for_matrices, Shared::ask_for_matrices, Shared::ask_for_configuration];
        let threads = asks.map(|ask| {
            let shared = Arc::clone(&shared);
            thread::spawn(move || {
                while !shared.over.load(Ordering::SeqCst) {
                    ask(&shared);
                    thread::sleep(PAUSE);
                }
            })
        });
        Self { shared, threads: threads.into() }
    }

    /// Whether this generation has answered requests of each kind. Also true if a request has failed.
    pub(super) fn has_answered(&self, generation: u64) -> bool {
        let failed = self.threads.iter().any(JoinHandle::is_finished);
        let recorded = self.shared.recorded.lock();
        failed || recorded.is_ok_and(|recorded| recorded.has(generation))
    }

    /// Stops the threads and returns what they recorded.
    pub(super) fn end(mut self) -> Marks {
        self.shared.over.store(true, Ordering::SeqCst);
        for thread in self.threads.drain(..) {
            thread.join().expect("a request failed");
        }
        std::mem::take(&mut self.shared.recorded.lock().unwrap().marks)
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.shared.over.store(true, Ordering::SeqCst);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

impl Shared {
    /// One request that can share a fan-out with others, and one that can't.
    fn ask_for_matrices(&self) {
        self.record_matrix(&self.ask(MATRIX_PATH));
        let number = self.numbers.fetch_add(1, Ordering::SeqCst) + 1;
        let from = number * APART_MS + APART_MS / 2;
        let answer = self.ask(&format!("{MATRIX_PATH}?from_unix_ms={from}"));
        self.record_matrix(&answer);
        self.recorded.lock().unwrap().alone.insert(answer.generation());
    }

    fn ask_for_configuration(&self) {
        let answer = self.ask(CONFIG_PATH);
        let config = answer.json();
        assert_eq!(config["generation"], answer.generation(), "{}", answer.body);
        self.record(&answer, "first entry", &config["peers"][0]["entry"]);
        self.record(&answer, "merge.step", &config["effective"]["merge"]["step"]);
        self.record(&answer, "fanout.breaker_failures", &config["effective"]["fanout"]["breaker_failures"]);
    }

    fn ask(&self, target: &str) -> Answer {
        let answer = get(self.address, target, SESSION).expect("an answer");
        assert_eq!(answer.status, 200, "{target}: {}", answer.body);
        answer
    }

    fn record_matrix(&self, answer: &Answer) {
        let matrix = answer.json();
        let fanout = &matrix["fanout"];
        assert!(fanout["complete"] == true && fanout["responded"] == 2, "{fanout}");
        assert_eq!(answer.header("X-Keyviz-Responded"), Some("2/2"));
        self.record(answer, "first node", &fanout["nodes"][0]["node"]);
        self.record(answer, "step_ms", &matrix["step_ms"]);
    }

    fn record(&self, answer: &Answer, mark: &'static str, value: &Value) {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let mut recorded = self.recorded.lock().unwrap();
        recorded.marks.entry(answer.generation()).or_default().entry(mark).or_default().insert(value);
    }
}

impl Recorded {
    fn has(&self, generation: u64) -> bool {
        let introspected =
            self.marks.get(&generation).is_some_and(|marks| marks.contains_key("fanout.breaker_failures"));
        introspected && self.alone.contains(&generation)
    }
}
