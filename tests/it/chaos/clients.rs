//! Clients of the daemon. Some ask for matrices several times a second, and sometimes disconnect early. One reads the
//! configuration view and the metrics.

#![expect(clippy::unwrap_used, reason = "a panic in a test helper fails the test")]

use std::{
    collections::BTreeMap,
    io::{Read, Write},
    net::TcpStream,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use fastrand::Rng;

use super::{
    answer::Block,
    checker::{Case, Checker, Violation},
    edits::Edits,
    question::{Question, SESSIONS},
};
use crate::{
    fanout_redaction::find_piece,
    running::{Answer, DaemonProcess, get},
};

pub(super) const CONFIG_PATH: &str = "/admin/api/v1/keyviz/config";

/// What clients share: whom they ask, how they check the answers, and the statistics.
pub(super) struct Clients<'a> {
    pub(super) daemon: &'a DaemonProcess,
    pub(super) edits: &'a Edits,
    pub(super) checker: &'a Checker,
    pub(super) over: AtomicBool,
    pub(super) tally: Mutex<Tally>,
}

/// Statistics of all requests so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Tally {
    pub(super) requests: u64,
    pub(super) abandoned: u64,
    pub(super) statuses: BTreeMap<u16, u64>,
    /// Number of answers, by how many nodes responded.
    pub(super) responded: BTreeMap<usize, u64>,
    /// Number of nodes that were not ok, by reason.
    pub(super) reasons: BTreeMap<String, u64>,
    /// The most time that an answer needed beyond its deadline.
    pub(super) latest: Duration,
}

impl Clients<'_> {
    /// Asks random questions until the run is over or a check fails.
    pub(super) fn call(&self, mut rng: Rng) -> Result<(), Violation> {
        while !self.is_over() {
            let question = Question::any(&mut rng);
            if rng.u8(0..10) == 0 {
                self.abandon(&question, &mut rng);
            } else {
                self.ask(&question)?;
            }
            thread::sleep(Duration::from_millis(rng.u64(10..120)));
        }
        Ok(())
    }

    /// Asks one question and checks the answer.
    pub(super) fn ask(&self, question: &Question) -> Result<Option<Block>, Violation> {
        let asked_at = Instant::now();
        let answer = get(self.daemon.address, &question.target(), &question.headers());
        let (took, answer) = (asked_at.elapsed(), answer.ok_or_else(|| format!("no answer to {question}"))?);
        check_hides_sessions(&answer, "an answer")?;
        let generation = answer.generation();
        let settings = self.edits.of_generation(self.daemon, generation)?;
        let block = self.checker.check(&Case { question, answer: &answer, settings: &settings, asked_at, took });
        let block = block.map_err(|violation| {
            format!("{violation}\n{question}\nstatus {} after {took:?} with {settings:?}", answer.status)
        })?;
        let mut tally = self.tally.lock().unwrap();
        tally.requests += 1;
        tally.latest = tally.latest.max(took.saturating_sub(settings.timeout));
        *tally.statuses.entry(answer.status).or_default() += 1;
        if let Some(block) = &block {
            *tally.responded.entry(block.responded).or_default() += 1;
            for reason in block.nodes.iter().filter_map(|listed| listed.reason.as_ref()) {
                *tally.reasons.entry(reason.clone()).or_default() += 1;
            }
        }
        Ok(block)
    }

    /// Asks, and disconnects before or during the answer.
    fn abandon(&self, question: &Question, rng: &mut Rng) {
        self.tally.lock().unwrap().abandoned += 1;
        let Ok(mut client) = TcpStream::connect(self.daemon.address) else { return };
        let request = format!("GET {} HTTP/1.1\r\nHost: localhost\r\n{}\r\n", question.target(), question.headers());
        let _ = client.write_all(request.as_bytes());
        let _ = client.set_read_timeout(Some(Duration::from_millis(rng.u64(1..400))));
        let _ = client.read(&mut [0; 64]);
    }

    /// Reads the configuration view and the metrics until the run is over.
    pub(super) fn look(&self) -> Result<(), Violation> {
        while !self.is_over() {
            self.introspect()?;
            let metrics = get(self.daemon.address, "/metrics", "").ok_or("no metrics")?;
            check_hides_sessions(&metrics, "a metric")?;
            thread::sleep(Duration::from_millis(150));
        }
        Ok(())
    }

    fn introspect(&self) -> Result<(), Violation> {
        let answer = get(self.daemon.address, CONFIG_PATH, &Question::COMMON.headers()).ok_or("no introspection")?;
        check_hides_sessions(&answer, "introspection")?;
        let settings = self.edits.of_generation(self.daemon, answer.generation())?;
        match answer.status {
            200 => {}
            // The daemon asks the nodes whether this session may read. They may refuse or not answer.
            401 | 403 | 503 if settings.forwards => return Ok(()),
            status => return Err(format!("introspection is {status}: {}", answer.body)),
        }
        let config = answer.json();
        let entries: Vec<_> = config["peers"].as_array().unwrap().iter().map(|peer| peer["entry"].clone()).collect();
        let expected: Vec<_> = settings.peers.iter().map(|entry| entry.name.clone()).collect();
        if config["generation"] == answer.generation() && entries == expected {
            return Ok(());
        }
        Err(format!("introspection of generation {} shows {entries:?}, expected {expected:?}", answer.generation()))
    }

    pub(super) fn is_over(&self) -> bool {
        self.over.load(Ordering::Relaxed)
    }
}

/// Fails if the answer contains a part of a session.
fn check_hides_sessions(answer: &Answer, what: &str) -> Result<(), Violation> {
    let text = format!("{}\n{}", answer.head, answer.body);
    match SESSIONS.iter().find_map(|session| find_piece(&text, session)) {
        Some(piece) => Err(format!("{what} contains {piece}, which is part of a session:\n{text}")),
        None => Ok(()),
    }
}
