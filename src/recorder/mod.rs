//! Records what the nodes report, as long as the daemon runs, and looks for findings.
//!
//! Each node ends its windows at its own time. We ask all of them when the last one has ended its window. Then we record the hot
//! keys and look for findings: an alert that wakes somebody depends on it.

mod commands;
mod hot_keys;
mod ranges;
mod sources;

use std::{
    mem,
    path::PathBuf,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use arc_swap::{ArcSwap, ArcSwapOption};
use async_std::task;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use surf::http::Method;

pub(crate) use self::sources::{Cause, SourceKind, SourceState};
use self::{
    commands::record_commands,
    hot_keys::record_hot_keys,
    ranges::{KnownWindows, NotRecorded, WINDOWS_AT_ONCE, due, record, step_to_record},
    sources::Sources,
};
use crate::{
    config::{AuthMode, Record},
    history::{BYTES_PER_CELL, Counted, History, HistoryError, Notes},
    matrix::Series,
    node_metrics::Growth,
    nodes::{AskedFor, Context, Deadline, Node, Own, Snapshot, TOLERANCE_MS},
    query::{FINDINGS_PATH, FindingsAnswer, FindingsQuery, cluster_findings},
    replication::{HISTORY_PATH, Recorders, body, copy_hot_keys, copy_missed},
    session::Role,
    text::listed,
};

/// The shortest pause between two recordings.
pub(crate) const MIN_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause between two recordings. A bit longer than the usual window.
const MAX_PAUSE: Duration = Duration::from_secs(65);
/// If a node is late, all are asked again after this part of a window.
const PART_OF_WINDOW: u32 = 4;
/// Nodes have a window to answer with a moment after its end: this part of it.
const MOMENT: u32 = 60;
/// The shortest pause between two looks for findings. Each reads a whole day: with 3 nodes and 1,024 busy rows, this
/// takes 0.4 seconds of a core. So the daemon stays near 1% of a core. With windows of a minute, there can be one look
/// per window, also if one window is noticed late and the next one early.
const FINDINGS_PAUSE: Duration = Duration::from_secs(40);
/// How long old data is packed and deleted before the next recording.
const TIDY_TIME: Duration = Duration::from_secs(2);
/// How long columns are copied from other daemons before the next recording. The rest waits for the next time.
const COPY_TIME: Duration = Duration::from_secs(10);
/// Two daemons that record compare their histories once in so many windows.
const WINDOWS_BETWEEN_COMPARISONS: u32 = 10;
/// The pause after an error.
const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(10);
/// A daemon that can't record tries it again after this time, although others record.
const PAUSE_BESIDE_OTHERS: Duration = Duration::from_mins(5);
/// To look for other daemons takes at most this part of the time. It can take long if a firewall drops the requests.
const PART_FOR_SEARCH: u32 = 5;

/// The open history, and how recording goes.
#[derive(Default)]
pub(crate) struct Recorder {
    history: ArcSwapOption<History>,
    state: Mutex<Recording>,
    /// What is unusual now, for the metrics.
    findings: ArcSwapOption<FindingsAnswer>,
    /// The newest window of the whole cluster that we have seen, and when.
    seen: Mutex<Option<(i64, Instant)>>,
    /// When this daemon had everything that other daemons have recorded. `None` as long as it copies.
    compared: Mutex<Option<Instant>>,
    /// The requests that nodes have counted since they were asked before.
    commands: Mutex<Growth>,
    /// Which nodes tell their metrics and their hot keys.
    pub(crate) sources: Sources,
    /// There is a new window, and we have not looked for findings since.
    findings_due: AtomicBool,
    /// Another daemon had no findings the last time, so this one searches itself if that is still so.
    has_waited: AtomicBool,
    /// The daemons that record.
    pub(crate) recorders: ArcSwap<Recorders>,
    /// How much time the history covers, milliseconds. `None` if this daemon can't record.
    covered_ms: Mutex<Option<i64>>,
    /// The configuration with which this daemon has tried to record the last time, and when.
    tried: Mutex<Option<(u64, Instant)>>,
}

/// How recording goes. `status` shows this.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Recording {
    /// The folder of the history. `None`: nothing is recorded.
    pub(crate) dir: Option<PathBuf>,
    /// Size of the file, bytes.
    pub(crate) size: u64,
    /// The end of the oldest column, Unix milliseconds.
    pub(crate) from_unix_ms: Option<i64>,
    pub(crate) last_write: Option<Timestamp>,
    /// Why the last attempt failed. `None` if it did not.
    pub(crate) error: Option<String>,
    /// What must be configured before anything can be recorded.
    #[serde(default)]
    pub(crate) missing: Option<String>,
    /// Why no hot keys are recorded.
    pub(crate) hot_keys_error: Option<String>,
    #[serde(default)]
    pub(crate) node_metrics: NodeMetrics,
    /// The addresses of other daemons that record.
    #[serde(default)]
    pub(crate) others: Vec<String>,
    /// Whether they record for this daemon, too.
    #[serde(default)]
    pub(crate) stands_by: bool,
    /// Whether this daemon has not copied all that they have.
    #[serde(default)]
    pub(crate) is_copying: bool,
}

/// Whether the daemon can read the metrics of the nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct NodeMetrics {
    /// Whether `node_metrics.url` is set.
    pub(crate) is_set: bool,
    /// Why a node did not answer.
    pub(crate) error: Option<String>,
}

impl Recorder {
    /// The history, if it is open. Callers get it only from [`Access`](super::Access).
    pub(crate) fn history(&self) -> Option<Arc<History>> {
        self.history.load_full()
    }

    /// What was unusual a minute ago. `None` if nothing is recorded.
    pub(crate) fn findings(&self) -> Option<Arc<FindingsAnswer>> {
        self.findings.load_full()
    }

    /// The same, but not if it is older than a few windows.
    pub(crate) fn recent_findings(&self) -> Option<Arc<FindingsAnswer>> {
        self.findings().filter(|known| age(known) < 3 * window(known).max(FINDINGS_PAUSE))
    }

    /// How much time the history covers, milliseconds. `None` if this daemon does not record.
    pub(crate) fn recorded_ms(&self) -> Option<i64> {
        self.covered_ms().filter(|_| !self.state().stands_by)
    }

    /// The same, also if this daemon only stands by. `None` if it can't record.
    pub(crate) fn covered_ms(&self) -> Option<i64> {
        *self.covered_ms.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set_covered_ms(&self, covered_ms: Option<i64>) {
        *self.covered_ms.lock().unwrap_or_else(PoisonError::into_inner) = covered_ms;
    }

    pub(crate) fn state(&self) -> Recording {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Logs an error when it is new.
    fn note(&self, state: Recording) {
        let mut before = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        match (&before.error, &state.error) {
            (before, Some(error)) if before.as_ref() != Some(error) => log::error!("nothing is recorded: {error}"),
            (Some(_), None) => log::info!("recording again"),
            _ => {}
        }
        let others = mem::take(&mut before.others);
        *before = Recording { others, stands_by: before.stands_by, is_copying: before.is_copying, ..state };
    }

    /// Opens the history in `folder`, and closes the one before.
    pub(crate) async fn open(&self, folder: Option<PathBuf>) {
        let open = self.history();
        let is_wanted = open.as_ref().map(|history| &history.folder) == folder.as_ref();
        if is_wanted && open.as_ref().is_none_or(|history| !history.is_stale()) {
            return;
        }
        let before = open.filter(|_| is_wanted);
        // If the file is damaged, it is renamed when it is opened again.
        let damage = before.as_ref().and_then(|history| history.damage());
        if before.as_ref().is_some_and(|history| !history.is_in_place()) {
            log::warn!("the file of the history was deleted or replaced; it is opened again");
        }
        drop(before);
        self.history.store(None);
        self.findings.store(None);
        // What is copied into a new file may have these requests.
        *self.commands.lock().unwrap_or_else(PoisonError::into_inner) = Growth::default();
        let Some(folder) = folder else { return self.note(Recording::default()) };
        let state = Recording { dir: Some(folder.clone()), ..Recording::default() };
        let opened = task::spawn_blocking(move || {
            History::open(&folder, damage).and_then(|history| {
                let facts = history.store().facts()?;
                let covered_ms = history.store().covered_ms()?;
                Ok((facts, covered_ms, Arc::new(history)))
            })
        });
        self.note(match opened.await {
            Ok(((size, times, _), covered_ms, history)) => {
                self.set_covered_ms(Some(covered_ms));
                let unchecked = Arc::downgrade(&history);
                // Nobody waits for the check: systemd would end a start that takes minutes.
                drop(task::spawn_blocking(move || History::check(&unchecked)));
                self.history.store(Some(history));
                // An error from before stays until something is recorded.
                let error = self.state().error;
                Recording { size, from_unix_ms: times.map(|(oldest, _)| oldest), error, ..state }
            }
            Err(error) => Recording { error: Some(error.to_string()), ..state },
        });
    }

    fn can_record(&self) -> bool {
        let state = self.state();
        self.history().is_some() && state.error.is_none() && state.missing.is_none()
    }

    /// Looks for the daemons that record. Returns when to do it again.
    pub(crate) async fn find_others(&self, own: &Own) -> Instant {
        let started = Instant::now();
        if own.snapshot.additions.record == Record::Auto {
            ask_for_missing_ids(own).await;
            let recorders = Recorders::find(&own.snapshot, self.can_record()).await;
            if recorders.names() != self.recorders.load().names() {
                // They can have recorded something else.
                *self.compared() = None;
            }
            self.recorders.store(Arc::new(recorders));
        } else {
            self.recorders.store(Arc::default());
        }
        // If one of them is lost, another daemon takes over within two windows.
        let pause = self.findings().map_or(PAUSE_AFTER_ERROR, |findings| window(&findings)) / 2;
        Instant::now() + pause.clamp(MIN_PAUSE, MAX_PAUSE).max(started.elapsed() * PART_FOR_SEARCH)
    }

    /// Whether this daemon should try again what has failed before, although others record.
    fn tries_again(&self, generation: u64) -> bool {
        let tried = *self.tried.lock().unwrap_or_else(PoisonError::into_inner);
        !self.can_record()
            && tried.is_none_or(|(before, at)| before != generation || at.elapsed() > PAUSE_BESIDE_OTHERS)
    }

    /// Records everything that is new, unless other daemons do so. Returns when there may be more.
    pub(crate) async fn record(&self, own: &Own) -> Instant {
        let (history, recorders) = (self.history(), self.recorders.load_full());
        // A history that is longer than that of the others must go on.
        let covered_ms = match &history {
            Some(history) => history.run(|store| store.covered_ms()).await.ok(),
            None => None,
        };
        let generation = own.snapshot.generation;
        let stands_by = recorders.are_enough() && !recorders.have_shorter(covered_ms) && !self.tries_again(generation);
        let can_record = self.can_record();
        let is_off = {
            let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
            if stands_by && !state.stands_by {
                log::info!("history: {} record for this host", recorders.names().join(" and "));
            } else if state.stands_by && !stands_by && can_record {
                log::info!("history: this daemon records");
            }
            (state.others, state.stands_by) = (recorders.names(), stands_by);
            state.dir.is_none()
        };
        self.set_covered_ms(covered_ms.filter(|_| can_record));
        match history {
            Some(history) if stands_by => self.stand_by(own, &history).await,
            Some(history) => {
                *self.tried.lock().unwrap_or_else(PoisonError::into_inner) = Some((generation, Instant::now()));
                self.record_in(own, history).await
            }
            None => Instant::now() + if is_off { PAUSE_AFTER_ERROR } else { MIN_PAUSE },
        }
    }

    /// Other daemons record. This one only deletes what is too old, and gets their findings for its metrics.
    async fn stand_by(&self, own: &Own, history: &Arc<History>) -> Instant {
        let error = tidy(history, &own.snapshot).await.err().map(|error| error.to_string());
        // Requests since then would be spread over the whole time until this daemon records again, and old errors would look new.
        *self.commands.lock().unwrap_or_else(PoisonError::into_inner) = Growth::default();
        self.set_copying(false);
        let (recorders, before) = (self.recorders.load_full(), self.state());
        if !self.has_new_findings() {
            self.copy_findings(own, &recorders).await;
            copy_notes(own, history, &recorders).await;
        }
        let (size, times, _) = history.run(|store| store.facts()).await.unwrap_or_default();
        self.note(Recording {
            dir: Some(history.folder.clone()),
            size,
            from_unix_ms: times.map(|(oldest, _)| oldest),
            last_write: Some(Timestamp::now()),
            // What has failed may still do so. Only an attempt tells.
            error: error.or(before.error),
            missing: before.missing,
            node_metrics: NodeMetrics::new(own, None),
            ..Recording::default()
        });
        let window = self.findings().map_or(PAUSE_AFTER_ERROR, |findings| window(&findings));
        Instant::now() + (window / PART_OF_WINDOW).clamp(MIN_PAUSE, PAUSE_AFTER_ERROR)
    }

    async fn record_in(&self, own: &Own, history: Arc<History>) -> Instant {
        let started = Instant::now();
        if matches!(history.run(|store| store.times()).await, Ok(None)) {
            // Other daemons can have more than nodes remember.
            self.copy_missed(own, &history, Duration::ZERO).await;
        }
        // In a large cluster, a long time is recorded piece by piece, one in each window, so that nodes have little to do.
        let is_urgent = self.recorders.load().is_empty();
        let windows = KnownWindows::default();
        let mut recorded = record_writes(own, &history, is_urgent, &windows).await;
        let before = self.state();
        let Newest { window, step, next } = newest_window(&history, &own.snapshot).await;
        let is_new = self.is_new(window, step, is_urgent);
        for series in Series::ALL.into_iter().filter(|series| is_new && *series != Series::Writes) {
            if recorded.is_ok() {
                recorded = record_series(own, &history, series, is_urgent, &windows).await;
            }
        }
        let hot_keys_error = match &recorded {
            Ok(()) if !own.snapshot.config.history.hot_keys => None,
            Ok(()) if is_new => self.record_keys(own, &history).await,
            Ok(()) => before.hot_keys_error,
            Err(_) => None,
        };
        let metrics_error = if is_new { self.record_commands(own, &history).await } else { before.node_metrics.error };
        if is_new {
            copy_notes(own, &history, &self.recorders.load_full()).await;
        }
        // By now, the nodes have told their time.
        let tidied = tidy(&history, &own.snapshot).await;
        let has_more = matches!(tidied, Ok(true));
        let recorded = recorded.and(tidied.map(drop).map_err(NotRecorded::History));
        self.findings_due.fetch_or(is_new, Ordering::Relaxed);
        self.refresh_findings(own, &history).await;
        if is_new && recorded.is_ok() && !has_more {
            self.copy_missed(own, &history, step).await;
        }
        let (size, times, _) = history.run(|store| store.facts()).await.unwrap_or_default();
        let pause = match &recorded {
            _ if has_more || history.is_stale() => MIN_PAUSE,
            // The disk was full, and now it has space.
            Err(_) if size < before.size => MIN_PAUSE,
            Err(_) => PAUSE_AFTER_ERROR,
            Ok(()) => match next.checked_duration_since(started) {
                Some(pause) if next > Instant::now() => pause,
                _ => step / PART_OF_WINDOW,
            },
        };
        let last_write = if recorded.is_ok() { Some(Timestamp::now()) } else { before.last_write };
        let (missing, error) = match recorded {
            Ok(()) => (None, None),
            Err(refused @ NotRecorded::Refused) => (Some(refused.to_string()), None),
            Err(error) => (None, Some(error.to_string())),
        };
        self.note(Recording {
            dir: Some(history.folder.clone()),
            size,
            from_unix_ms: times.map(|(oldest, _)| oldest),
            last_write,
            // On a full disk, an error is over when the history is as small as it should be.
            error: error.or_else(|| before.error.filter(|_| has_more)),
            missing,
            hot_keys_error,
            node_metrics: NodeMetrics::new(own, metrics_error),
            ..Recording::default()
        });
        started + pause.clamp(MIN_PAUSE, MAX_PAUSE)
    }

    /// Whether there is a new window, or one should have come. `window` is the newest one that all nodes have reported. After its
    /// start, a daemon waits for the next one, unless it `is_urgent`: others have just recorded this one.
    fn is_new(&self, window: i64, step: Duration, is_urgent: bool) -> bool {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        // A node that has just stopped does not report. The others may have something to say all the same.
        let is_late = |at: &Instant| at.elapsed() > step + step / PART_OF_WINDOW;
        let is_new = seen.as_ref().map_or(is_urgent, |(before, at)| *before != window || is_late(at));
        if is_new || seen.is_none() {
            *seen = Some((window, Instant::now()));
        }
        is_new
    }

    /// Looks for findings if there is something new, but not too often. If no node answers, the next recording tries it
    /// again.
    async fn refresh_findings(&self, own: &Own, history: &Arc<History>) {
        if self.has_new_findings() || !self.findings_due.load(Ordering::Relaxed) {
            return;
        }
        let recorders = self.recorders.load_full();
        // What is not recorded here yet, the nodes would have to send for each search. So the one with the longer history searches.
        let own_ms = self.covered_ms();
        let copies = recorders.have_longer(own_ms) || recorders.have_first() && !recorders.have_shorter(own_ms);
        if copies {
            let has_some = self.copy_findings(own, &recorders).await;
            // A daemon that has just begun to record has none before its next window.
            if has_some || !self.has_waited.load(Ordering::Relaxed) {
                self.has_waited.store(!has_some, Ordering::Relaxed);
                return;
            }
        }
        let Ok(context) = asking(own).await else { return };
        let findings = cluster_findings(&context, Some(history), FindingsQuery::default(), true).await.ok();
        self.findings_due.store(findings.is_none(), Ordering::Relaxed);
        self.findings.store(findings.map(Arc::new));
    }

    /// Takes the findings of another daemon, to spare the nodes. Returns whether it had any.
    async fn copy_findings(&self, own: &Own, recorders: &Recorders) -> bool {
        let found = recorders.ask_for_own(own, None, (FINDINGS_PATH, ""), AskedFor::Daemon).await;
        let found: Option<FindingsAnswer> = found.and_then(|found| serde_json::from_slice(&found).ok());
        let has_some = found.is_some();
        self.findings.store(found.map(Arc::new).or_else(|| self.recent_findings()));
        has_some
    }

    /// What is unusual at this moment, for people. The other findings can be from the window before. `None` if nothing is recorded.
    pub(crate) async fn findings_now(&self, own: &Own) -> Option<Arc<FindingsAnswer>> {
        let (history, recorders, own_ms) = (self.history()?, self.recorders.load_full(), self.recorded_ms());
        let found = if recorders.have_longer(own_ms) {
            let found = recorders.ask_for_own(own, own_ms, (FINDINGS_PATH, ""), AskedFor::Caller).await;
            found.and_then(|found| serde_json::from_slice(&found).ok())
        } else if let Ok(context) = asking(own).await {
            cluster_findings(&context, Some(&history), FindingsQuery::default(), true).await.ok()
        } else {
            None
        };
        found.map(Arc::new).or_else(|| self.findings())
    }

    fn has_new_findings(&self) -> bool {
        self.findings().is_some_and(|known| age(&known) < FINDINGS_PAUSE)
    }

    /// Copies what other daemons have recorded, and this one has missed. `step` is the length of a window.
    async fn copy_missed(&self, own: &Own, history: &Arc<History>, step: Duration) {
        if self.compared().is_some_and(|at| at.elapsed() < step * WINDOWS_BETWEEN_COMPARISONS) {
            return;
        }
        let all = Recorders::find_all(&own.snapshot).await;
        let (mut has_more, end) = (false, Instant::now() + COPY_TIME);
        for daemon in all.to_copy(self.covered_ms().unwrap_or_default()) {
            self.set_copying(true);
            let ask = |query: String| async move { daemon.ask_for_copy(own, (HISTORY_PATH, &query)).await };
            match copy_missed(&own.snapshot, history, ask, end).await {
                Ok(Some((columns, is_unfinished))) if columns > 0 => {
                    has_more |= is_unfinished;
                    let name = daemon.name();
                    log::info!("history: {columns} columns that this daemon has missed are copied from {name}");
                }
                // An earlier version has nothing to copy.
                Ok(_) => {}
                Err(error) => log::warn!("can't copy from the history of {}: {error}", daemon.name()),
            }
        }
        self.set_copying(has_more);
        *self.compared() = (!has_more).then(Instant::now);
    }

    fn set_copying(&self, is_copying: bool) {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).is_copying = is_copying;
    }

    fn compared(&self) -> MutexGuard<'_, Option<Instant>> {
        self.compared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the hot keys. Returns why this is not possible. Nodes write each question for hot keys to their audit log.
    /// Therefore only one daemon asks them, and the next one copies what that one has recorded.
    async fn record_keys(&self, own: &Own, history: &Arc<History>) -> Option<String> {
        if let Some(first) = self.recorders.load_full().first() {
            let ask = |query: String| async move { first.ask_for_copy(own, (HISTORY_PATH, &query)).await };
            return copy_hot_keys(&own.snapshot, history, ask).await.err().map(|error| error.to_string());
        }
        let context = asking(own).await.ok()?;
        let caller = Arc::new(own.caller(Role::Full));
        record_hot_keys(&context, &caller, history, &self.sources).await.unwrap_or_else(|error| Some(error.to_string()))
    }

    /// Records how often clients used each command, if nodes tell. Returns why a node did not answer.
    async fn record_commands(&self, own: &Own, history: &Arc<History>) -> Option<String> {
        own.snapshot.additions.node_metrics_url.as_ref()?;
        match asking(own).await {
            Ok(context) => {
                let recorded = record_commands(&context, history, &self.sources, &self.commands).await;
                recorded.err().map(|error| error.to_string()).or_else(|| self.why_metrics_lack(&own.snapshot))
            }
            Err(error) => Some(error.to_string()),
        }
    }

    fn why_metrics_lack(&self, snapshot: &Snapshot) -> Option<String> {
        let mut lacking = self.sources.states(snapshot);
        lacking.retain(|state| state.source == SourceKind::Metrics && !state.ok);
        let names: Vec<_> = lacking.iter().map(|state| &state.node).collect();
        let unasked = (!names.is_empty()).then(|| format!("this host can't reach the metrics of {}", listed(&names)));
        lacking.into_iter().find_map(|state| state.error).or(unasked)
    }
}

impl NodeMetrics {
    fn new(own: &Own, error: Option<String>) -> Self {
        Self { is_set: own.snapshot.additions.node_metrics_url.is_some(), error }
    }
}

fn age(findings: &FindingsAnswer) -> Duration {
    Timestamp::now().duration_since(findings.unusual.generated_at).unsigned_abs()
}

/// How long the nodes' windows are, as far as known.
fn window(findings: &FindingsAnswer) -> Duration {
    let step_ms = findings.unusual.step_ms.and_then(|step_ms| u64::try_from(step_ms).ok());
    step_ms.map_or(PAUSE_AFTER_ERROR, Duration::from_millis)
}

/// Takes over the notes of the first daemon, and tells it what it does not know: it was away, or this one had notes of its own before.
/// So they are not lost with one daemon.
async fn copy_notes(own: &Own, history: &Arc<History>, recorders: &Recorders) -> Option<()> {
    let (snapshot, caller) = (&own.snapshot, own.caller(Role::Full));
    let send = async |request: (Method, Vec<u8>), query: &str| {
        recorders.send_to_first(snapshot, request, query, (&caller, AskedFor::Daemon)).await
    };
    let answer = send((Method::Get, Vec::new()), "").await.filter(|answer| answer.status() == 200)?;
    let theirs: Notes = serde_json::from_slice(&body(snapshot, answer).await?).ok()?;
    let (added, deleted) = history.run(move |store| store.copy_notes(&theirs)).await.ok()?;
    for note in added {
        send((Method::Post, serde_json::to_vec(&note).ok()?), "").await?;
    }
    for id in deleted {
        send((Method::Delete, Vec::new()), &format!("id={id}")).await?;
    }
    Some(())
}

/// For asking all nodes.
async fn asking(own: &Own) -> Result<Context, NotRecorded> {
    let context = Context::new(&own.snapshot, own.caller(Role::ReadOnly)).await;
    context.map_err(|failure| NotRecorded::NoAnswer(failure.message))
}

/// The ids of the nodes decide which daemons record.
async fn ask_for_missing_ids(own: &Own) {
    let snapshot = &own.snapshot;
    let has_session = snapshot.config.auth.mode != AuthMode::Forward || own.sessions.is_some();
    let is_missing = |node: &Arc<Node>| node.id().is_none() && snapshot.daemon_beside(node).is_some();
    if has_session && snapshot.others().iter().any(is_missing) {
        Context { snapshot: snapshot.select_unidentified(), ..own.context() }.ask_for_ids().await;
    }
}

/// Records the new windows of all nodes. Only writes decide whether there is something new, so the other series need to be asked for
/// only once per window.
async fn record_writes(
    own: &Own,
    history: &Arc<History>,
    is_urgent: bool,
    windows: &KnownWindows,
) -> Result<(), NotRecorded> {
    let snapshot = &own.snapshot;
    let members = snapshot.each_once();
    let now_ms = snapshot.clock().now_ms();
    history.run(move |history| history.set_members(&members, now_ms)).await?;
    record_series(own, history, Series::Writes, is_urgent, windows).await
}

/// Nodes that were away are asked for some windows at a time, the oldest first. If it is not urgent, the others are left for the
/// next time.
async fn record_series(
    own: &Own,
    history: &Arc<History>,
    series: Series,
    is_urgent: bool,
    windows: &KnownWindows,
) -> Result<(), NotRecorded> {
    let context = asking(own).await?;
    let Some(step_ms) = step_to_record(&context, history, series, windows).await? else { return Ok(()) };
    let mut waiting = due(&context, history, series, step_ms, windows).await?;
    let (mut answered, mut error) = (false, None);
    while let Some(from_ms) = waiting.iter().copied().min() {
        waiting.retain(|due| *due >= from_ms.saturating_add(WINDOWS_AT_ONCE * step_ms));
        // All nodes are asked: some may have recorded the same writes already.
        match record(&asking(own).await?, history, series, (step_ms, from_ms), windows).await {
            Ok(more) => {
                answered = true;
                waiting.extend(more);
            }
            Err(NotRecorded::History(error)) => return Err(error.into()),
            Err(failed) => error = Some(failed),
        }
        if !is_urgent {
            break;
        }
    }
    error.filter(|_| !answered).map_or(Ok(()), Err)
}

/// Packs and deletes what is due. If there is much to do, such as after `history.max_size` was lowered, the rest waits for the
/// next recording. Returns whether there is a rest.
async fn tidy(history: &Arc<History>, snapshot: &Snapshot) -> Result<bool, HistoryError> {
    let (started, now_ms) = (Instant::now(), snapshot.clock().now_ms());
    let mut memory = snapshot.limits.unlimited().memory();
    loop {
        // What can't be read can't be packed either. But old data must still be deleted.
        let cells = history.run(move |history| history.cells_to_pack(now_ms)).await.unwrap_or_default();
        // If there is no memory soon, this goes on all the same: otherwise, the file would grow.
        let _ = memory.need(cells * BYTES_PER_CELL, Deadline::within(snapshot.timeout())).await;
        let limits = snapshot.config.history.clone();
        let has_more = history.run(move |history| history.tidy(&limits, now_ms)).await?;
        if !has_more || started.elapsed() > TIDY_TIME {
            return Ok(has_more);
        }
    }
}

/// What all nodes have reported. Nodes that are more than two windows behind don't count: they are down.
struct Newest {
    /// The number of the newest column that has all of them.
    window: i64,
    /// The width of the columns.
    step: Duration,
    /// When all should have the next one.
    next: Instant,
}

async fn newest_window(history: &Arc<History>, snapshot: &Snapshot) -> Newest {
    let recorded = history.run(|history| Ok((history.recorded(Counted::Writes)?, history.step_ms(Counted::Writes)?)));
    let Ok((recorded, Some(step_ms))) = recorded.await else {
        return Newest { window: 0, step: Duration::ZERO, next: Instant::now() };
    };
    let cluster = snapshot.clock();
    // Right after a clock was set back, the last window of its node still has a wrong time.
    let latest = cluster.now_ms().saturating_add(TOLERANCE_MS);
    // The end of each node's last window, and how long its next one still takes.
    let until = |node: &Arc<Node>| {
        let (until, clock) = (recorded.until(node)?, node.state.get().clock.unwrap_or(cluster));
        let end = until.saturating_sub(node.ahead_ms(cluster));
        (end <= latest).then(|| (end, until.saturating_add(step_ms).saturating_sub(clock.now_ms())))
    };
    let mut ends: Vec<_> = snapshot.each_once().iter().filter_map(until).collect();
    let newest = ends.iter().map(|(end, _)| *end).max().unwrap_or_default();
    ends.retain(|(end, _)| newest.saturating_sub(*end) <= step_ms.saturating_mul(2));
    // A window belongs to the column whose end is nearest.
    let column = |end: i64| end.saturating_add(step_ms / 2).div_euclid(step_ms.max(1));
    let window = ends.iter().map(|(end, _)| column(*end)).min().unwrap_or_default();
    let missing = ends.iter().filter(|(end, _)| column(*end) == window);
    let (step, longest) = (Duration::from_millis(step_ms.unsigned_abs()), missing.map(|(_, rest)| *rest).max());
    // If much is missing, there is more to record after each window.
    let longest = longest.map(|rest| if rest < -2 * step_ms { step_ms } else { rest });
    let rest = longest.and_then(|rest| u64::try_from(rest).ok()).map(Duration::from_millis);
    Newest { window, step, next: Instant::now() + rest.map_or(Duration::ZERO, |rest| rest.min(step) + step / MOMENT) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_is_looked_at_once() {
        for is_urgent in [true, false] {
            let (recorder, step) = (Recorder::default(), Duration::from_hours(1));
            let seen = [7, 7, 7, 8, 8].map(|window| recorder.is_new(window, step, is_urgent));
            assert_eq!(seen, [is_urgent, false, false, true, false]);
        }
    }

    #[test]
    fn what_has_failed_is_tried_again_with_another_configuration() {
        let recorder = Recorder::default();
        assert!(recorder.tries_again(1));
        *recorder.tried.lock().unwrap() = Some((1, Instant::now()));
        assert_eq!([1, 2].map(|generation| recorder.tries_again(generation)), [false, true]);
    }
}
