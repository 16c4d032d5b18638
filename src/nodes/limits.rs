//! What all requests share: time, memory, and how many of them run at once.

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use async_lock::{Mutex, MutexGuardArc, Semaphore, SemaphoreGuardArc};
use async_std::future::timeout;
use bytes::Bytes;
use bytesize::ByteSize;
use event_listener::Event;
use futures_util::future::{Either, select};

use super::failure::{Failure, Reason};
use crate::{config::Config, process_limits::CALLS};

/// Maximum number of requests that ask all nodes at the same time. Others wait.
const REQUESTS: usize = 128;

/// The smallest budget, in bytes. It is used if `fanout.memory_budget` is smaller.
const LEAST_BUDGET: u64 = 32 << 20;

/// What to do if memory is short.
const HELP: &str =
    "ask for a shorter range, or raise fanout.memory_budget (and the limit of the process, such as MemoryMax=)";

/// How long nodes, their Raft ports and name servers have to answer what the daemon asks for itself: `fanout.timeout`, but at
/// least its default. A shorter one is meant to keep the picture quick, and no picture waits for these calls.
pub(crate) fn own_timeout(config: &Config) -> Duration {
    config.fanout.timeout.max(Duration::from_secs(2))
}

/// The moment by which everything for one request must have happened.
#[derive(Clone, Copy, Debug)]
pub struct Deadline {
    at: Instant,
    span: Duration,
    /// Time that this daemon used up, not the node.
    our_delay: Duration,
}

impl Deadline {
    /// `span` from now.
    pub fn within(span: Duration) -> Self {
        Self { at: Instant::now() + span, span, our_delay: Duration::ZERO }
    }

    /// How long ago its span began.
    pub fn elapsed(&self) -> Duration {
        (Instant::now() + self.span).saturating_duration_since(self.at)
    }

    /// The time that is left.
    pub fn remaining(&self) -> Duration {
        self.at.saturating_duration_since(Instant::now())
    }

    /// The same deadline, after this daemon itself used up `time`.
    pub(crate) fn delayed(self, time: Duration) -> Self {
        Self { our_delay: self.our_delay + time, ..self }
    }

    /// Waits for the node: for example `"reading the body"`. The failure is the node's, unless we left it less than
    /// half of the time.
    pub(crate) async fn limit<T>(&self, doing: &str, work: impl Future<Output = T>) -> Result<T, Failure> {
        // Work that is always ready would never let the timer fire.
        let outcome = if self.remaining().is_zero() { None } else { timeout(self.remaining(), work).await.ok() };
        outcome.ok_or_else(|| {
            if self.our_delay <= self.span / 2 {
                return self.passed(Reason::Deadline, doing);
            }
            self.passed(Reason::Overload, &format!("{doing}; this daemon was busy for most of that time"))
        })
    }

    /// Waits for something of ours that other requests use: for example `"its turn"`. The failure is not the node's.
    pub(crate) async fn wait_for<T>(&self, what: &str, work: impl Future<Output = T>) -> Result<T, Failure> {
        let outcome = timeout(self.remaining(), work).await;
        outcome.map_err(|_| self.passed(Reason::Overload, &format!("waiting for {what}")))
    }

    fn passed(&self, reason: Reason, doing: &str) -> Failure {
        Failure::new(reason, format!("deadline of {} passed while {doing}", humantime::format_duration(self.span)))
    }
}

/// Lets a limited number run at the same time. The others wait for their turn.
#[derive(Debug)]
pub(crate) struct Queue {
    places: Arc<Semaphore>,
    /// Everybody who waits holds a clone of this, and everybody who runs one of the next. So their reference counts tell how
    /// many there are.
    waiting: Arc<()>,
    running: Arc<()>,
}

/// The right to run, until it is dropped.
#[derive(Debug)]
pub(super) struct Turn {
    _running: Arc<()>,
    _place: SemaphoreGuardArc,
}

impl Queue {
    fn new(places: usize) -> Self {
        Self { places: Arc::new(Semaphore::new(places)), waiting: Arc::default(), running: Arc::default() }
    }

    pub(super) async fn turn(&self) -> Turn {
        let _waiting = Arc::clone(&self.waiting);
        let place = self.places.acquire_arc().await;
        Turn { _running: Arc::clone(&self.running), _place: place }
    }

    /// How many wait now.
    pub(crate) fn waiting(&self) -> u64 {
        Arc::strong_count(&self.waiting) as u64 - 1
    }

    /// How many run now.
    pub(crate) fn running(&self) -> u64 {
        Arc::strong_count(&self.running) as u64 - 1
    }
}

/// The limits for all requests together.
///
/// Memory is reserved before it is used. Up to half of the budget, everybody gets what they ask for. The second half is
/// for one answer of one request at a time. So there is always somebody who can finish and give memory back.
#[derive(Debug)]
pub struct Limits {
    /// Requests that ask all nodes.
    pub(crate) requests: Queue,
    /// Calls to nodes, of all requests.
    pub(crate) calls: Queue,
    /// The limit for all memory together, bytes.
    budget: AtomicU64,
    /// Reserved bytes.
    memory: AtomicU64,
    /// Notified when memory is given back.
    freed: Event,
    second_half: Arc<Semaphore>,
    cores: Arc<Semaphore>,
}

/// What is in use now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Requests that ask all nodes, or whose answer is still being sent.
    pub requests: u64,
    /// Bytes that all requests have reserved, also those that ask single nodes.
    pub memory: u64,
}

impl Default for Limits {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, Into::into);
        Self {
            requests: Queue::new(REQUESTS),
            calls: Queue::new(CALLS),
            budget: LEAST_BUDGET.into(),
            memory: AtomicU64::default(),
            freed: Event::new(),
            second_half: Arc::new(Semaphore::new(1)),
            cores: Arc::new(Semaphore::new(cores)),
        }
    }
}

impl Limits {
    /// Sets the limit for all memory together, `fanout.memory_budget` in bytes.
    pub(super) fn set_budget(&self, budget: u64) {
        self.budget.store(budget.max(LEAST_BUDGET), Ordering::Relaxed);
    }

    /// The limit for all memory together, bytes.
    pub(crate) fn budget(&self) -> u64 {
        self.budget.load(Ordering::Relaxed)
    }

    /// Maximum number of cells in one merged matrix. Its JSON must fit into the budget, with 16 bytes per cell.
    pub(crate) fn max_cells(&self) -> u64 {
        self.budget() / 16
    }

    /// How much memory each of so many answers may need, so that one request never needs more than half of the budget. Bytes.
    pub(crate) fn share(&self, answers: usize) -> u64 {
        self.budget() / 2 / (answers as u64).max(1)
    }

    /// Waits until one more request may run.
    pub(super) async fn admit(self: &Arc<Self>, deadline: Deadline) -> Result<Arc<Permit>, Failure> {
        let turn = deadline.wait_for("its turn: too many requests run already", self.requests.turn()).await?;
        Ok(Arc::new(Permit { limits: Arc::clone(self), second_half: Arc::default(), _turn: Some(turn) }))
    }

    /// A permit for work that is not limited in number. Its memory still counts.
    pub(crate) fn unlimited(self: &Arc<Self>) -> Arc<Permit> {
        Arc::new(Permit { limits: Arc::clone(self), second_half: Arc::default(), _turn: None })
    }

    /// So many bytes, if they are free now. For work that can be left out, and so must not wait.
    pub(crate) fn spare(self: &Arc<Self>, bytes: u64) -> Option<Memory> {
        let mut memory = self.unlimited().memory();
        memory.resize(bytes, self.budget()).then_some(memory)
    }

    /// A core for a long computation. More computations than cores gain nothing and need more memory.
    pub(crate) async fn core(&self) -> SemaphoreGuardArc {
        self.cores.acquire_arc().await
    }

    /// Another core, if one is free now.
    pub(crate) fn free_core(&self) -> Option<SemaphoreGuardArc> {
        self.cores.try_acquire_arc()
    }

    /// What is in use now.
    pub(crate) fn usage(&self) -> Usage {
        Usage { requests: self.requests.running(), memory: self.memory.load(Ordering::Relaxed) }
    }
}

/// The right of one request to run. It lasts until the last byte of the answer was sent.
#[derive(Debug)]
pub struct Permit {
    pub(super) limits: Arc<Limits>,
    /// Set while this request may use the second half. The lock is held by the answer that uses it.
    second_half: Arc<Mutex<Option<SemaphoreGuardArc>>>,
    _turn: Option<Turn>,
}

impl Permit {
    /// A reservation of nothing yet.
    pub(crate) fn memory(self: &Arc<Self>) -> Memory {
        Memory { permit: Arc::clone(self), bytes: 0, second_half: None }
    }

    /// Waits until one answer of this request may use the second half.
    async fn second_half(&self) -> MutexGuardArc<Option<SemaphoreGuardArc>> {
        let mut second_half = self.second_half.lock_arc().await;
        if second_half.is_none() {
            *second_half = Some(self.limits.second_half.acquire_arc().await);
        }
        second_half
    }
}

/// Memory that a request reserved for one purpose. Dropping it gives the memory back.
#[derive(Debug)]
pub struct Memory {
    pub(super) permit: Arc<Permit>,
    bytes: u64,
    second_half: Option<MutexGuardArc<Option<SemaphoreGuardArc>>>,
}

impl Memory {
    /// Waits until this reservation may be `bytes` in total. Memory that is free is granted even if no time is left.
    pub(crate) async fn need(&mut self, bytes: u64, deadline: Deadline) -> Result<(), Failure> {
        let granted = self.grow(bytes, deadline).await;
        // Otherwise, the next reservation of this request would wait for this one.
        self.second_half = None;
        granted
    }

    /// The same for an answer that is still arriving. Until [`Memory::shrink`], no other answer of the request uses the second half.
    pub(crate) async fn grow(&mut self, bytes: u64, deadline: Deadline) -> Result<(), Failure> {
        let budget = self.permit.limits.budget();
        if bytes <= self.bytes || self.resize(bytes, budget / 2) {
            return Ok(());
        }
        if bytes > budget {
            let (needed, budget) = (ByteSize(bytes), ByteSize(budget));
            let message = format!("it needs {needed} of memory, and fanout.memory_budget is {budget}; {HELP}");
            return Err(Failure::new(Reason::TooLarge, message));
        }
        let permit = Arc::clone(&self.permit);
        let granted = async {
            let mut second_half = pin!(permit.second_half());
            loop {
                let freed = permit.limits.freed.listen();
                let limit = if self.second_half.is_some() { budget } else { budget / 2 };
                if self.resize(bytes, limit) {
                    return;
                }
                if self.second_half.is_some() {
                    freed.await;
                } else if let Either::Right((granted, _)) = select(freed, second_half.as_mut()).await {
                    self.second_half = Some(granted);
                }
            }
        };
        let what =
            format!("memory: the running requests use all of fanout.memory_budget ({}); {HELP}", ByteSize(budget));
        deadline.wait_for(&what, granted).await
    }

    /// Keeps only `bytes` of the memory and gives back the rest. For an answer that was read and is smaller now.
    pub(crate) fn shrink(&mut self, bytes: u64) {
        self.resize(bytes.min(self.bytes), 0);
        self.second_half = None;
    }

    /// The parts of an answer that is ready to be sent. They keep this reservation, and with it the permit, until the
    /// last byte was sent.
    pub(crate) fn hold(mut self, parts: Vec<Bytes>) -> Vec<Bytes> {
        // The estimate may have been too low. The bytes are there now, so they count.
        self.resize(parts.iter().map(|part| part.len() as u64).sum(), u64::MAX);
        self.second_half = None;
        // The request needs no more memory. A slow client must not keep the second half from others.
        if let Some(mut second_half) = self.permit.second_half.try_lock() {
            *second_half = None;
        }
        let memory = Arc::new(self);
        parts.into_iter().map(|bytes| Bytes::from_owner(Held { bytes, _memory: Arc::clone(&memory) })).collect()
    }

    /// Changes it to `bytes`, if all reservations then stay within `limit`. It can always become smaller.
    fn resize(&mut self, bytes: u64, limit: u64) -> bool {
        let (limits, before) = (&self.permit.limits, self.bytes);
        let change = |all: u64| Some(all - before + bytes).filter(|&all| bytes <= before || all <= limit);
        if limits.memory.fetch_update(Ordering::SeqCst, Ordering::SeqCst, change).is_err() {
            return false;
        }
        if bytes < before {
            limits.freed.notify(usize::MAX);
        }
        self.bytes = bytes;
        true
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        self.resize(0, 0);
    }
}

struct Held {
    bytes: Bytes,
    _memory: Arc<Memory>,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests;
