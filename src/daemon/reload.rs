//! Keeps the running configuration the same as the files on disk.
//!
//! One task reads the configuration file, and the files it names, about once a second and compares their bytes with
//! what it saw last. It reads at once after a SIGHUP, a request on the control socket, or a hint from inotify. If
//! the bytes are new and stay the same for a moment, it builds everything that can fail, and only then replaces the
//! running configuration. If there is an error, the old configuration stays in use, and still gets the renewed
//! contents of the files that it names.
//!
//! Hints only make a change take effect sooner. Nothing may depend on them: the kernel can run out of inotify watches, and a
//! network file system does not report what other hosts do.

use std::{
    env, mem,
    path::{self, Path},
    sync::Arc,
    time::{Duration, Instant},
};

use async_std::{
    channel::{Receiver, RecvError, Sender, bounded},
    future::timeout,
    task,
};
use futures_util::{FutureExt, select_biased};
use serde::{Deserialize, Serialize};

use super::{
    configuration::{Active, Candidate, Trigger, Verdict},
    service::Service,
    watch::Watch,
};
use crate::{
    config::{self, Access, Found, OpenError, Pending, Problem, Reading, Surroundings, Text},
    history::{CutOff, HistoryError},
    text::escape,
};

/// How often the files are read while nothing happens.
const POLL: Duration = Duration::from_secs(1);
/// The shortest pause between two readings, also used while the files change.
const PAUSE: Duration = Duration::from_millis(100);
/// New contents count once they have stayed the same for this long, because somebody may still be writing.
const STEADY: Duration = Duration::from_millis(500);
/// The same for contents that look half-written.
const STEADY_UNFINISHED: Duration = Duration::from_secs(1);
/// If the files keep changing for this long, it is enough that the values of the configuration stay the same.
const UNSTEADY: Duration = Duration::from_secs(3);
/// After this, the configuration is refused if even its values keep changing.
const UNSTEADY_MAX: Duration = Duration::from_secs(5);
/// How long a request waits for its result. The command `reload` gives up after a minute, and can't say why.
const REQUEST_MAX: Duration = Duration::from_secs(50);
/// Maximum number of requests in the queue. Further callers wait until they can join it.
const MAX_QUEUED: usize = 16;
/// Most problems that are kept of an attempt. `check` prints all of them.
const MAX_PROBLEMS: usize = 100;
/// Most problems in one line of the log.
const MAX_LOGGED: usize = 8;
/// For this long after an edit was applied, `reload` shows that edit if there is nothing new.
const JUST_BEFORE: Duration = Duration::from_mins(1);

/// The result of an attempt, for the log and for the caller.
#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    pub(crate) result: Verdict,
    /// The generation that runs now.
    pub(crate) generation: u64,
    pub(crate) path: String,
    /// One text for each key that changed.
    pub(crate) changes: Vec<String>,
    pub(crate) pending_restart: Vec<Pending>,
    pub(crate) errors: Vec<Problem>,
    /// The daemon often applies an edit before its author runs `reload`. Then this is that edit, to show that it is
    /// live.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) taken: Option<Taken>,
    /// If the file was refused: the keys whose named file was renewed all the same.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) renewed: Vec<String>,
    /// Mounts that no edit reaches.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) lost: Vec<String>,
    /// What a lowered `history.keep` cuts off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cut_off: Option<CutOff>,
    /// Whether that was deleted on request.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_deleted: bool,
}

/// An edit that was applied.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Taken {
    #[serde(skip, default = "Instant::now")]
    at: Instant,
    /// Milliseconds from the edit to this report.
    pub(crate) ago_ms: u64,
    pub(crate) trigger: Trigger,
    pub(crate) changes: Vec<String>,
}

/// The steps that others have to know about.
pub(crate) enum Step {
    /// The first configuration runs.
    Started,
    /// An attempt begins.
    Begins,
    /// Another configuration runs.
    Applied,
    /// The attempt is over, whatever the result.
    Ended,
}

/// Asks the reload task for an attempt.
#[derive(Clone)]
pub(crate) struct Handle(Sender<Request>);

impl Handle {
    /// Makes an attempt and waits for its result. The error says why there is none.
    pub(crate) async fn reload(&self, trigger: Trigger) -> Result<Report, &'static str> {
        let (reply, report) = bounded(1);
        let answer = async {
            self.0.send(Request { trigger, reply: Some(reply) }).await.ok()?;
            report.recv().await.ok()
        };
        let late = "the files are still being read; `keyviz-fanout status` will show the result";
        timeout(REQUEST_MAX, answer).await.map_err(|_| late)?.ok_or("the daemon is stopping")
    }
}

/// A reason to read the files.
struct Request {
    trigger: Trigger,
    /// Where the result goes, if somebody waits for it.
    reply: Option<Sender<Report>>,
}

/// The configuration file that a service follows.
#[derive(Clone)]
pub(crate) struct FollowedFile {
    found: Found,
    surroundings: Surroundings,
}

impl FollowedFile {
    /// Finds the file, unless it is `named`, and builds the first configuration from it. Blocks.
    pub(crate) fn open(named: Option<&Path>, surroundings: Surroundings) -> Result<(Self, Candidate), OpenError> {
        let mut found = config::discover(named, &|name: &str| env::var_os(name))?;
        // Absolute paths are clear in messages, and stay right if the process changes its working folder.
        for path in found.searched.iter_mut().chain([&mut found.path]) {
            *path = path::absolute(&*path).unwrap_or_else(|_| path.clone());
        }
        let file = Self { found, surroundings };
        let first = file.read(None).finish().and_then(Candidate::build)?;
        Ok((file, first))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.found.path
    }

    fn read(&self, before: Option<Arc<Text>>) -> Reading {
        Reading::take(self.found.clone(), &self.surroundings, Access::Again, before)
    }
}

/// The task that reloads the configuration.
pub(super) struct Reloader<F> {
    service: Arc<Service>,
    file: FollowedFile,
    requests: Receiver<Request>,
    tell: F,
    /// Where inotify says that a file may have changed. One hint is enough.
    hints: (Sender<()>, Receiver<()>),
    /// What the last attempt read, whether it was applied or rejected. `None` if the file kept changing.
    seen: Option<u64>,
    /// What the file said the last time.
    text: Option<Arc<Text>>,
    /// The last edit that was applied.
    taken: Option<Taken>,
}

/// Introspection must not say that the file is watched after the task has ended.
impl<F> Drop for Reloader<F> {
    fn drop(&mut self) {
        self.service.change(|active| active.watching = None);
    }
}

impl<F: Fn(Step)> Reloader<F> {
    /// `service` runs with what the `file` contained at the start.
    pub(super) fn new(service: Arc<Service>, file: FollowedFile, tell: F) -> (Self, Handle) {
        let (handle, requests) = bounded(MAX_QUEUED);
        let (seen, hints) = (Some(fingerprint(&service.active())), bounded(1));
        (Self { service, file, requests, tell, hints, seen, text: None, taken: None }, Handle(handle))
    }

    /// Runs until all handles are dropped.
    pub(super) async fn run(mut self) {
        let mut watch = Watch::new(self.hints.0.clone());
        // The files may have changed since the daemon read them at its start.
        let mut request = Request { trigger: Trigger::Poll, reply: None };
        loop {
            let (reading, is_complete) = self.read_steady(&mut request).await;
            let is_new = Some(reading.fingerprint) != self.seen;
            if self.hints.1.try_recv().is_ok() && request.trigger == Trigger::Poll {
                request.trigger = Trigger::Watch;
            }
            watch = self.watch(watch, &reading, is_new).await;
            if is_new || request.reply.is_some() {
                let report = self.attempt(reading, is_complete, request.trigger);
                if let Some(reply) = request.reply {
                    // The caller may be gone. The result stands anyway.
                    let _ = reply.send(report).await;
                }
            } else if request.trigger == Trigger::Watch {
                self.service.change(|active| active.counts.unchanged += 1);
                self.service.metrics.reloaded(Trigger::Watch.as_str(), Verdict::Unchanged.as_str());
            }
            // There may be very many hints, for example if a configured path is a device.
            task::sleep(PAUSE).await;
            let Ok(next) = self.next_request().await else { return };
            request = next;
        }
    }

    /// Waits for a request, for a hint, or until it is time to look at the files again.
    async fn next_request(&self) -> Result<Request, RecvError> {
        let next = async {
            select_biased! {
                request = self.requests.recv().fuse() => request,
                _ = self.hints.1.recv().fuse() => Ok(Request { trigger: Trigger::Watch, reply: None }),
            }
        };
        timeout(POLL, next).await.unwrap_or_else(|_| Ok(Request { trigger: Trigger::Poll, reply: None }))
    }

    /// Reads the files. If they are not what was seen last, reads them again until they stay the same for a while. Also returns
    /// whether the configuration file counts as complete. If the files never come to rest, it does if its values have: a
    /// job that keeps rewriting a token or a comment must not hold back an edit.
    ///
    /// If somebody asks for a reload meanwhile, that becomes the `request`, so that the caller hears about this edit.
    async fn read_steady(&mut self, request: &mut Request) -> (Reading, bool) {
        let mut last = self.read().await;
        let started = Instant::now();
        let (mut bytes_since, mut values_since) = (started, started);
        while Some(last.fingerprint) != self.seen {
            task::sleep(PAUSE).await;
            // Before the next reading, which must not be older than the request.
            if request.reply.is_none()
                && let Ok(asked) = self.requests.try_recv()
            {
                *request = asked;
            }
            let begin = Instant::now();
            let next = self.read().await;
            let steady = if next.seems_unfinished { STEADY_UNFINISHED } else { STEADY };
            if next.fingerprint != last.fingerprint {
                bytes_since = Instant::now();
                values_since = if next.has_values_of(&last) { values_since } else { bytes_since };
                let (waited, is_complete) = (begin - started, begin.duration_since(values_since) >= STEADY_UNFINISHED);
                if waited >= if is_complete { UNSTEADY } else { UNSTEADY_MAX } {
                    return (next, is_complete);
                }
            } else if begin.duration_since(bytes_since) >= steady {
                return (next, true);
            }
            last = next;
        }
        (last, true)
    }

    async fn read(&mut self) -> Reading {
        let (file, before, running) = (self.file.clone(), self.text.take(), self.running());
        let reading = task::spawn_blocking(move || match running {
            Some(running) => file.read(before).with_files_of(&running.loaded),
            None => file.read(before),
        });
        let reading = reading.await;
        self.text = reading.text().cloned();
        reading
    }

    /// The configuration in use, unless a program has replaced it by one made in code.
    fn running(&self) -> Option<Arc<Candidate>> {
        Some(Arc::clone(&self.service.active().candidate)).filter(|running| running.path() == self.file.path())
    }

    /// Watches the files that were read, and no others. `/admin/api/v1/keyviz/config` shows which.
    async fn watch(&mut self, mut watch: Watch, reading: &Reading, is_new: bool) -> Watch {
        let files = reading.paths();
        let watch = task::spawn_blocking(move || {
            watch.update(&files, is_new);
            watch
        });
        let watch = watch.await;
        if self.service.active().watching.as_deref() != Some(watch.state()) {
            self.service.change(|active| active.watching = Some(Arc::new(watch.state().clone())));
        }
        watch
    }

    /// Applies what was read, unless it runs already, is wrong, or is not complete.
    fn attempt(&mut self, reading: Reading, is_complete: bool, trigger: Trigger) -> Report {
        (self.tell)(Step::Begins);
        let (found, sha256) = (reading.fingerprint, reading.text().map(|text| text.sha256.clone()));
        // If the writer stops just now, the next reading is the same as this one, and must get its attempt.
        let seen = is_complete.then_some(found);
        let seen_before = mem::replace(&mut self.seen, seen) == seen;
        let report = if found == fingerprint(&self.service.active()) {
            let verdict = (trigger, Verdict::Unchanged);
            self.service.change(|active| active.note(verdict, sha256, Vec::new(), &self.service.metrics));
            let taken = self.taken.as_ref().and_then(|taken| taken.just_before(Instant::now()));
            Report { taken, ..self.report(Verdict::Unchanged) }
        } else {
            self.apply(reading, is_complete, (trigger, sha256))
        };
        report.log(trigger, seen_before);
        (self.tell)(Step::Ended);
        report
    }

    fn apply(&mut self, reading: Reading, is_complete: bool, (trigger, sha256): (Trigger, Option<String>)) -> Report {
        let files_in_use = self.running().map(|running| reading.files_of(&running.loaded));
        let candidate = if is_complete {
            reading.finish().and_then(Candidate::build).map_err(problems)
        } else {
            let path = self.file.path().display();
            let message = format!("{path} keeps changing; it is used when it stays the same for a second");
            Err(vec![Problem::of_file(message)])
        };
        let Ok(applied) = self.service.attempt(trigger, sha256, candidate) else {
            let renewed = files_in_use.map(|(files, unreadable)| self.service.renew(trigger, &files, unreadable));
            let renewed = renewed.into_iter().flatten().map(Into::into).collect();
            let errors = self.service.active().last_attempt.errors.clone();
            return Report { errors, renewed, ..self.report(Verdict::Rejected) };
        };
        (self.tell)(Step::Applied);
        // The reading also had the files that only the configuration before this one names.
        self.seen = Some(fingerprint(&self.service.active()));
        let contents = applied.contents.iter().map(|key| format!("{key}: the content of the file changed"));
        let changes: Vec<_> = applied.changes.iter().map(ToString::to_string).chain(contents).collect();
        self.taken = Some(Taken::now(trigger, changes.clone()));
        Report { changes, ..self.report(Verdict::Applied) }
    }

    /// What the reports of all attempts have in common.
    fn report(&self, result: Verdict) -> Report {
        let active = self.service.active();
        Report {
            cut_off: None,
            is_deleted: false,
            result,
            generation: active.snapshot.generation,
            path: self.file.path().display().to_string(),
            changes: Vec::new(),
            pending_restart: active.pending.clone(),
            errors: Vec::new(),
            taken: None,
            renewed: Vec::new(),
            lost: active.watching.as_ref().map(|watching| watching.lost.clone()).unwrap_or_default(),
        }
    }
}

/// The fingerprint of the files that the configuration in use was read from.
fn fingerprint(active: &Active) -> u64 {
    config::fingerprint(active.candidate.source.as_ref(), &active.candidate.files)
}

/// The problems of a file that was refused.
fn problems(error: OpenError) -> Vec<Problem> {
    let OpenError::Invalid { mut problems, .. } = error else { return vec![Problem::of_file(error.to_string())] };
    let more = problems.len().saturating_sub(MAX_PROBLEMS);
    problems.truncate(MAX_PROBLEMS);
    if more > 0 {
        problems.push(Problem::of_file(format!("and {more} more, which `keyviz-fanout check` prints")));
    }
    problems
}

impl Taken {
    /// An edit that is applied at this moment.
    fn now(trigger: Trigger, changes: Vec<String>) -> Self {
        Self { at: Instant::now(), ago_ms: 0, trigger, changes }
    }

    /// The edit as `reload` shows it: only if it is recent, and was applied without a request.
    fn just_before(&self, now: Instant) -> Option<Self> {
        let ago = now.duration_since(self.at);
        let is_news = matches!(self.trigger, Trigger::Watch | Trigger::Poll) && ago <= JUST_BEFORE;
        is_news.then(|| Self { ago_ms: u64::try_from(ago.as_millis()).unwrap_or(u64::MAX), ..self.clone() })
    }
}

impl Service {
    /// Adds to the `report` of a reload what `history.keep` cuts off. With `deletes_now`, that is deleted, unless the file was refused.
    pub(crate) async fn with_cut_off(&self, report: Report, deletes_now: bool) -> Result<Report, HistoryError> {
        let is_deleted = deletes_now && !report.is_failure();
        let cut_off = match self.recorder.obey_keep(&self.snapshot(), is_deleted).await {
            Err(error) if is_deleted => return Err(error),
            cut_off => cut_off.unwrap_or_default(),
        };
        Ok(Report { cut_off, is_deleted, ..report })
    }
}

impl Report {
    /// Whether the caller's edit may not be in use.
    pub(crate) fn is_failure(&self) -> bool {
        self.result == Verdict::Rejected || !self.lost.is_empty()
    }

    /// Logs one line, however many changes or problems there are. The problems of a file are not repeated if it was
    /// `seen_before`.
    fn log(&self, trigger: Trigger, seen_before: bool) {
        let Self { result, generation, path, .. } = self;
        if *result == Verdict::Rejected {
            if !self.renewed.is_empty() {
                let keys = self.renewed.join(", ");
                log::info!("configuration applied ({trigger}), generation {generation}: old values, renewed {keys}");
            }
            if seen_before {
                log::info!("configuration refused ({trigger}) as before, generation {generation} still runs");
                return;
            }
            let problems = self.errors.iter().take(MAX_LOGGED).map(|error| error.in_file(path));
            let more = self.errors.len().saturating_sub(MAX_LOGGED);
            let more = (more > 0).then(|| format!("and {more} more"));
            let problems = problems.chain(more).collect::<Vec<_>>().join("; ");
            let problems = escape(&problems);
            log::error!("configuration refused ({trigger}), generation {generation} still runs: {problems}");
            return;
        }
        let mut texts = self.changes.clone();
        if *result == Verdict::Unchanged {
            texts.push(format!("{path} has not changed"));
        }
        texts.extend(self.pending_restart.iter().map(|Pending { key, running, on_disk }| {
            format!("{key} waits for a restart, running {running}, on disk {on_disk}")
        }));
        let texts = if texts.is_empty() { "no value changed".to_owned() } else { texts.join("; ") };
        log::info!("configuration {result} ({trigger}), generation {generation}: {}", escape(&texts));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recent_edit_is_shown_if_the_daemon_applied_it_by_itself() {
        let texts = |trigger, seconds| {
            let taken = Taken::now(trigger, Vec::new());
            taken.just_before(taken.at + Duration::from_secs(seconds)).map(|taken| taken.ago_ms)
        };
        assert_eq!((texts(Trigger::Watch, 59), texts(Trigger::Poll, 60)), (Some(59_000), Some(60_000)));
        assert_eq!((texts(Trigger::Watch, 61), texts(Trigger::Poll, 86_400)), (None, None));
        assert_eq!((texts(Trigger::Control, 1), texts(Trigger::Signal, 1)), (None, None));
    }
}
