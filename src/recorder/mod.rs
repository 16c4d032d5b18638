//! Records what the nodes report, as long as the daemon runs, and looks for findings.
//!
//! Each node ends its windows at its own time. We ask all of them when the last one has ended its window. Then we record the hot
//! keys and look for findings: an alert that wakes somebody depends on it.
//!
//! `state` decides what is to do, and this file does it.

mod commands;
mod hot_keys;
mod newest;
mod patterns;
mod ranges;
mod readings;
mod recording;
#[cfg(test)]
mod simulation;
mod sources;
mod state;
mod warnings;

use std::{
    mem,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use arc_swap::ArcSwapOption;
use async_std::task;
use futures_util::future::join_all;
use jiff::Timestamp;

use self::{
    commands::record_commands,
    hot_keys::record_hot_keys,
    newest::{Newest, newest_window},
    patterns::Learning,
    ranges::{KnownWindows, NotRecorded, WINDOWS_AT_ONCE, due, record, step_to_record},
    sources::Sources,
    state::{Duty, Failed, FindingsFrom, MAX_PAUSE, PAUSE_AFTER_ERROR, State, pause_until_next},
    warnings::Warnings,
};
pub(crate) use self::{
    recording::{NodeMetrics, Recording},
    sources::{Cause, SourceKind, SourceState},
    state::MIN_PAUSE,
};
use crate::{
    config::{AuthMode, Record},
    history::{BYTES_PER_CELL, CutOff, History, HistoryError, Store},
    matrix::Series,
    nodes::{AskedFor, Context, Deadline, Node, Own, Snapshot},
    query::{Assessment, EarlierDays, FINDINGS_PATH, FindingsQuery, cluster_findings},
    replication::{Recorders, copy_from, copy_hot_keys, share_notes},
    session::Role,
    text::listed,
};

/// How long old data is packed and deleted before the next recording.
const TIDY_TIME: Duration = Duration::from_secs(2);
/// How long columns are copied from other daemons before the next recording. The rest waits for the next time.
const COPY_TIME: Duration = Duration::from_secs(10);
/// To look for other daemons takes at most this part of the time. It can take long if a firewall drops the requests.
const PART_FOR_SEARCH: u32 = 5;

/// The open history, and how recording goes.
#[derive(Default)]
pub(crate) struct Recorder {
    history: ArcSwapOption<History>,
    state: Mutex<State>,
    /// Which nodes tell their metrics and their hot keys.
    pub(crate) sources: Sources,
    learning: Arc<Learning>,
    pub(crate) earlier: EarlierDays,
    logged: Mutex<Warnings>,
}

impl Recorder {
    /// The history, if it is open. Callers get it only from [`Access`](super::Access).
    pub(crate) fn history(&self) -> Option<Arc<History>> {
        self.history.load_full()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn recording(&self) -> Recording {
        self.state().shown.clone()
    }

    /// The daemons that record.
    pub(crate) fn recorders(&self) -> Arc<Recorders> {
        Arc::clone(&self.state().recorders)
    }

    /// What was unusual a minute ago. `None` if nothing is recorded.
    pub(crate) fn findings(&self) -> Option<Arc<Assessment>> {
        self.state().findings.clone()
    }

    /// The same, but not if it is older than a few windows.
    pub(crate) fn recent_findings(&self) -> Option<Arc<Assessment>> {
        self.state().recent_findings(Timestamp::now())
    }

    /// How much time the history covers, milliseconds. `None` if this daemon does not record.
    pub(crate) fn recorded_ms(&self) -> Option<i64> {
        self.state().recorded_ms()
    }

    /// The same, also if this daemon only stands by. `None` if it can't record.
    pub(crate) fn covered_ms(&self) -> Option<i64> {
        self.state().covered_ms()
    }

    /// Opens the history in `folder`, and closes the one before.
    pub(crate) async fn open(&self, folder: Option<PathBuf>, snapshot: &Snapshot) {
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
        self.learning.forget();
        self.earlier.forget().await;
        let shown = Recording { dir: folder.clone(), ..Recording::default() };
        let Some(folder) = folder else { return self.state().opened(shown, None) };
        let opened = async {
            let history = Arc::new(task::spawn_blocking(move || History::open(&folder, damage)).await?);
            // An error here may be damage, which the check finds.
            let _ = apply_keep(&history, snapshot).await;
            Ok::<_, HistoryError>((history.run(|store| store.covered_ms()).await?, history))
        };
        match opened.await {
            Ok((covered_ms, history)) => {
                self.state().opened(shown, Some(covered_ms));
                self.show_file(&history, snapshot).await;
                let unchecked = Arc::downgrade(&history);
                // Nobody waits for the check: systemd would end a start that takes minutes.
                drop(task::spawn_blocking(move || History::check(&unchecked)));
                self.history.store(Some(history));
            }
            Err(error) => self.state().opened(Recording { error: Some(error.to_string()), ..shown }, None),
        }
    }

    /// Looks for the daemons that record. Returns when to do it again.
    pub(crate) async fn find_others(&self, own: &Own) -> Instant {
        let (started, mut recorders) = (Instant::now(), Recorders::default());
        if own.snapshot.additions.record == Record::Auto {
            ask_for_missing_ids(own).await;
            recorders = Recorders::find(&own.snapshot, self.covered_ms().is_some()).await;
        }
        let mut state = self.state();
        state.found(recorders);
        // If one of them is lost, another daemon takes over within two windows.
        Instant::now() + (state.window() / 2).clamp(MIN_PAUSE, MAX_PAUSE).max(started.elapsed() * PART_FOR_SEARCH)
    }

    /// Records everything that is new, unless other daemons do so. Returns when there may be more.
    pub(crate) async fn record(&self, own: &Own) -> Instant {
        let (history, mut covered_ms) = (self.history(), None);
        if let Some(history) = &history {
            // Before nodes are asked, which can take long. An error comes again when old data is deleted.
            let _ = self.obey_keep(&own.snapshot, false).await;
            covered_ms = history.run(|store| store.covered_ms()).await.ok();
        }
        let duty = self.state().begin(covered_ms, own.snapshot.generation, Instant::now());
        self.state().shown.node_metrics.is_set = own.snapshot.additions.node_metrics_url.is_some() && history.is_some();
        match (history, duty) {
            (Some(history), Duty::StandBy) => self.stand_by(own, &history).await,
            (Some(history), Duty::Record) => self.record_in(own, &history).await,
            (None, _) => Instant::now() + if self.recording().dir.is_none() { PAUSE_AFTER_ERROR } else { MIN_PAUSE },
        }
    }

    /// Makes answers obey `history.keep`. Returns what is cut off. With `deletes_now`, that is deleted before this returns.
    pub(crate) async fn obey_keep(
        &self,
        snapshot: &Snapshot,
        deletes_now: bool,
    ) -> Result<Option<CutOff>, HistoryError> {
        let Some(history) = self.history() else { return Ok(None) };
        apply_keep(&history, snapshot).await?;
        let end = move |store: &mut Store| {
            let cut_off = store.cut_off()?;
            if deletes_now {
                store.end_grace();
            }
            Ok(cut_off)
        };
        let cut_off = history.run(end).await?;
        while deletes_now && tidy(&history, snapshot).await? {}
        self.show_file(&history, snapshot).await;
        Ok(cut_off)
    }

    /// Updates what `status` says about the file.
    async fn show_file(&self, history: &Arc<History>, snapshot: &Snapshot) {
        let max_size = snapshot.config.history.max_size;
        let facts = history.run(move |store| Ok((store.facts()?, store.cut_off()?, store.is_limited_by(max_size))));
        let Ok(((size, times, _), cut_off, is_limited)) = facts.await else { return };
        let shown = &mut self.state().shown;
        if let Some(cut_off) = cut_off.filter(|_| shown.cut_off.is_none()) {
            log::warn!("{}", cut_off.sentences());
        }
        (shown.size, shown.from_unix_ms) = (size, times.map(|(oldest, _)| oldest));
        (shown.cut_off, shown.is_limited_by_size) = (cut_off, is_limited);
    }

    async fn stand_by(&self, own: &Own, history: &Arc<History>) -> Instant {
        let error = tidy(history, &own.snapshot).await.err().map(|error| error.to_string());
        if !self.state().has_new_findings(Timestamp::now()) {
            self.copy_findings(own).await;
            self.share_notes(own).await;
        }
        self.show_file(history, &own.snapshot).await;
        Instant::now() + self.state().stood_by(error, Timestamp::now())
    }

    async fn record_in(&self, own: &Own, history: &Arc<History>) -> Instant {
        let (started, size_before) = (Instant::now(), self.recording().size);
        if matches!(history.run(|store| store.times()).await, Ok(None)) && self.covered_ms().is_some() {
            // Other daemons can have more than nodes remember.
            self.copy(own, history, Duration::ZERO).await;
        }
        let (recorded, Newest { step, next, .. }, is_new) = self.record_nodes(own, history).await;
        // By now, the nodes have told their time.
        let tidied = tidy(history, &own.snapshot).await;
        let is_busy = matches!(tidied, Ok(true));
        let recorded = recorded.and(tidied.map(drop).map_err(NotRecorded::History));
        self.refresh_findings(own, history).await;
        // Other daemons can answer although no node does.
        if is_new && matches!(recorded, Ok(()) | Err(NotRecorded::NoAnswer(_))) {
            self.share_notes(own).await;
            if !is_busy {
                self.copy(own, history, step.max(MIN_PAUSE)).await;
            }
        }
        self.show_file(history, &own.snapshot).await;
        let pause = match &recorded {
            _ if is_busy || history.is_stale() => MIN_PAUSE,
            // The disk was full, and now it has space.
            Err(_) if self.recording().size < size_before => MIN_PAUSE,
            Err(_) => PAUSE_AFTER_ERROR,
            Ok(()) => pause_until_next(if next > Instant::now() { next - started } else { Duration::ZERO }, step),
        };
        let failed = |error: NotRecorded| match error {
            NotRecorded::Refused => Failed::Refused(error.to_string()),
            _ => Failed::Error(error.to_string()),
        };
        self.state().recorded(recorded.map(|()| Timestamp::now()).map_err(failed), is_busy);
        started + pause.clamp(MIN_PAUSE, MAX_PAUSE)
    }

    /// Records what the nodes have. Also returns whether there is a new window.
    async fn record_nodes(&self, own: &Own, history: &Arc<History>) -> (Result<(), NotRecorded>, Newest, bool) {
        // In a large cluster, a long time is recorded piece by piece, one in each window, so that nodes have little to do.
        let (is_urgent, windows) = (self.recorders().is_empty(), KnownWindows::default());
        let mut recorded = record_writes(own, history, is_urgent, &windows).await;
        let newest = newest_window(history, &own.snapshot).await;
        let is_new = self.state().is_new(newest.window, newest.step, Instant::now());
        for series in Series::ALL.into_iter().filter(|series| is_new && *series != Series::Writes) {
            if recorded.is_ok() {
                recorded = record_series(own, history, series, is_urgent, &windows).await;
            }
        }
        // The requests of the keys are divided by these totals.
        if is_new {
            let error = self.record_commands(own, history).await;
            self.state().shown.node_metrics.error = error;
        }
        let has_keys = recorded.is_ok() && own.snapshot.config.history.hot_keys;
        if is_new || !has_keys {
            let error = if has_keys { self.record_keys(own, history).await } else { None };
            self.state().shown.hot_keys_error = error;
        }
        (recorded, newest, is_new)
    }

    /// Looks for findings if there is something new, but not too often.
    async fn refresh_findings(&self, own: &Own, history: &Arc<History>) {
        let Some(from) = self.state().findings_from(Timestamp::now()) else { return };
        if from == FindingsFrom::Other && !self.copy_findings(own).await {
            return;
        }
        let Ok(context) = asking(own).await else { return };
        let found = self.search(&context, history).await;
        self.state().searched(found);
        self.log_warnings(own);
    }

    async fn search(&self, context: &Context, history: &Arc<History>) -> Option<Assessment> {
        let found = cluster_findings(context, (Some(history), &self.earlier), FindingsQuery::default(), true);
        Box::pin(found).await.ok()
    }

    fn log_warnings(&self, own: &Own) {
        let Some(findings) = self.findings() else { return };
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        for (level, line) in logged.update(&findings, own.snapshot.additions.metrics_user_keys) {
            log::log!(level, "{line}");
        }
    }

    /// Takes the findings of another daemon, to spare the nodes. Returns whether this one must search itself.
    async fn copy_findings(&self, own: &Own) -> bool {
        let found = self.recorders().ask_for_own(own, None, FINDINGS_PATH, AskedFor::Daemon).await;
        let searches = self.state().copied_findings(found, Timestamp::now());
        self.log_warnings(own);
        searches
    }

    /// What is unusual at this moment, for people. The other findings can be from the window before. `None` if nothing is recorded.
    pub(crate) async fn findings_now(&self, own: &Own) -> Option<Arc<Assessment>> {
        let (history, recorders, own_ms) = (self.history()?, self.recorders(), self.recorded_ms());
        let found = if recorders.have_longer(own_ms) {
            recorders.ask_for_own(own, own_ms, FINDINGS_PATH, AskedFor::Caller).await
        } else if let Ok(context) = asking(own).await {
            self.search(&context, &history).await
        } else {
            None
        };
        found.map(Arc::new).or_else(|| self.findings())
    }

    /// Exchanges notes with the daemons that record. If one fails, the next survey says why.
    pub(crate) async fn share_notes(&self, own: &Own) {
        let (Some(history), partners) = (self.history(), self.state().partners()) else { return };
        join_all(partners.iter().map(|(other, is_first)| share_notes(own, &history, other, *is_first))).await;
    }

    /// Takes from other daemons what they have recorded. `step` is the length of a window.
    async fn copy(&self, own: &Own, history: &Arc<History>, step: Duration) {
        if self.state().is_survey_due(step, Instant::now()) {
            let all = Recorders::find_all(&own.snapshot).await;
            self.state().surveyed(&all, Instant::now());
        }
        let (others, end) = (self.state().to_copy(), Instant::now() + COPY_TIME);
        for other in others.into_iter().take_while(|_| Instant::now() < end) {
            let merged = self.state().merged();
            let copying = copy_from(own, history, (&other, &merged), end).await;
            drop(merged);
            // Each daemon reads the nodes' metrics at its own moments, so a few columns are better in each survey.
            log::debug!("history: {} columns are copied from {}", copying.columns, other.name);
            self.state().copied(&other, copying);
        }
    }

    /// Records the hot keys. Returns why this is not possible. Nodes write each question for hot keys to their audit log.
    /// Therefore only one daemon asks them, and the next one copies what that one has recorded.
    async fn record_keys(&self, own: &Own, history: &Arc<History>) -> Option<String> {
        if let Some(first) = self.recorders().first() {
            let copied = copy_hot_keys(own, history, first).await;
            return copied.err().map(|why| format!("can't copy them from {}: {why}", first.name));
        }
        let context = asking(own).await.ok()?;
        let caller = Arc::new(own.caller(Role::Full));
        let totals = self.state().growth.totals.clone();
        record_hot_keys(&context, &caller, history, &self.sources, (&self.learning, &totals))
            .await
            .unwrap_or_else(|error| Some(error.to_string()))
    }

    /// Records how often clients used each command, if nodes tell. Returns why a node did not answer.
    async fn record_commands(&self, own: &Own, history: &Arc<History>) -> Option<String> {
        own.snapshot.additions.node_metrics_url.as_ref()?;
        let context = match asking(own).await {
            Ok(context) => context,
            Err(error) => return Some(error.to_string()),
        };
        // With many tables, this takes long, and nobody should wait for the state meanwhile.
        let mut growth = mem::take(&mut self.state().growth);
        let recorded = record_commands(&context, history, &self.sources, &mut growth).await;
        self.state().growth = growth;
        recorded.err().map(|error| error.to_string()).or_else(|| self.why_metrics_lack(&own.snapshot))
    }

    fn why_metrics_lack(&self, snapshot: &Snapshot) -> Option<String> {
        let mut lacking = self.sources.states(snapshot);
        lacking.retain(|state| state.source == SourceKind::Metrics && !state.ok);
        let names: Vec<_> = lacking.iter().map(|state| &state.node).collect();
        let unasked = (!names.is_empty()).then(|| format!("this host can't reach the metrics of {}", listed(&names)));
        lacking.into_iter().find_map(|state| state.error).or(unasked)
    }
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

/// Returns `false` if `snapshot` is out of date.
async fn apply_keep(history: &Arc<History>, snapshot: &Snapshot) -> Result<bool, HistoryError> {
    let (keep, generation, now_ms) = (snapshot.config.history.keep, snapshot.generation, snapshot.clock().now_ms());
    history.run(move |store| store.apply_keep(keep, generation, now_ms)).await
}

/// Packs and deletes what is due. If there is much to do, such as after `history.max_size` was lowered, the rest waits for the
/// next recording. Returns whether there is a rest.
async fn tidy(history: &Arc<History>, snapshot: &Snapshot) -> Result<bool, HistoryError> {
    if !apply_keep(history, snapshot).await? {
        return Ok(false);
    }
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
