//! All that the recorder knows and decides: whether it records or stands by, from whom it copies, and when it tries again. No I/O and
//! no clock, so `simulation` can run it through crashes and partitions.
//!
//! A round begins with [`State::begin`], and ends with [`State::recorded`] or [`State::stood_by`].

use std::{
    collections::HashSet,
    mem,
    sync::Arc,
    time::{Duration, Instant},
};

use jiff::Timestamp;

use super::{commands::Counting, recording::Recording};
use crate::{
    history::Fingerprint,
    query::Assessment,
    replication::{Copying, Obstacle, Other, Recorders},
};

/// The shortest pause between two rounds.
pub(crate) const MIN_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause between two rounds. A bit longer than the usual window.
pub(super) const MAX_PAUSE: Duration = Duration::from_secs(65);
/// The pause after an error.
pub(super) const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(10);
/// While others record, a daemon whose session the nodes refuse tries it again after this time. Nodes log each refusal, and only an
/// edit can help.
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_mins(5);
/// If a node is late, all are asked again after this part of a window.
const PART_OF_WINDOW: u32 = 4;
/// The shortest pause between two looks for findings. Each reads a whole day: with 3 nodes and 1,024 busy rows, this
/// takes 0.4 seconds of a core. So the daemon stays near 1% of a core. With windows of a minute, there can be one look
/// per window, also if one window is noticed late and the next one early.
const FINDINGS_PAUSE: Duration = Duration::from_secs(40);
/// A daemon that records looks at the histories of all others once in so many windows.
const WINDOWS_BETWEEN_SURVEYS: u32 = 10;

#[derive(Default)]
pub(super) struct State {
    pub(super) shown: Recording,
    /// How much time the history covers, milliseconds. `None` if it is not open.
    covered_ms: Option<i64>,
    /// The daemons that record. Empty with `history.record = "always"`.
    pub(super) recorders: Arc<Recorders>,
    /// The configuration with which this daemon has tried to record the last time, and when.
    tried: Option<(u64, Instant)>,
    /// The newest window of the whole cluster that we have seen, and when.
    seen: Option<(i64, Instant)>,
    survey: Survey,
    /// The requests that nodes have counted since they were asked before.
    pub(super) growth: Counting,
    /// What is unusual now, for the metrics.
    pub(super) findings: Option<Arc<Assessment>>,
    /// There is a new window, and we have not looked for findings since.
    findings_due: bool,
    /// Another daemon had no findings the last time, so this one searches itself if that is still so.
    has_waited: bool,
}

/// The other daemons with a history.
#[derive(Default)]
struct Survey {
    /// When they were looked for. `None` if that is due, because there may be much to copy.
    at: Option<Instant>,
    first_two: Recorders,
    /// Those that are still to be copied from, and whether that is more than a routine check.
    queue: Vec<(Arc<Other>, bool)>,
    merged: Arc<HashSet<Fingerprint>>,
}

/// What a round is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Duty {
    Record,
    /// Other daemons record. This one only deletes what is too old, and gets their notes and findings.
    StandBy,
}

/// Why a round has recorded nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Failed {
    /// The nodes want a session.
    Refused(String),
    Error(String),
}

/// Where findings come from in this round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FindingsFrom {
    Other,
    Search,
}

impl State {
    /// A history was opened, or closed. What was known of the one before does not hold.
    pub(super) fn opened(&mut self, shown: Recording, covered_ms: Option<i64>) {
        // An error from before stays until something is recorded.
        let error = shown.error.clone().or_else(|| self.shown.error.clone().filter(|_| covered_ms.is_some()));
        let Recording { others, stands_by, error: before, .. } = mem::take(&mut self.shown);
        let shown = Recording { others, stands_by, error: before, ..shown };
        *self = Self { shown, covered_ms, recorders: Arc::clone(&self.recorders), seen: self.seen, ..Self::default() };
        self.set_error(error);
    }

    /// How much time the history covers, milliseconds. `None` if this daemon can't record.
    pub(super) fn covered_ms(&self) -> Option<i64> {
        self.covered_ms.filter(|_| self.shown.error.is_none() && self.shown.missing.is_none())
    }

    /// The same, but `None` also if it stands by.
    pub(super) fn recorded_ms(&self) -> Option<i64> {
        self.covered_ms().filter(|_| !self.shown.stands_by)
    }

    /// The result of a search for the daemons that record.
    pub(super) fn found(&mut self, recorders: Recorders) {
        if recorders.names() != self.recorders.names() {
            // They can have recorded something else.
            self.survey.at = None;
        }
        self.recorders = Arc::new(recorders);
    }

    /// Begins a round with the configuration `generation`. `covered_ms` is `None` without a history.
    pub(super) fn begin(&mut self, covered_ms: Option<i64>, generation: u64, now: Instant) -> Duty {
        self.covered_ms = covered_ms;
        let pause = if self.shown.missing.is_some() { PAUSE_AFTER_REFUSAL } else { PAUSE_AFTER_ERROR };
        let is_due = self.tried.is_none_or(|(before, at)| before != generation || now >= at + pause);
        let tries_again = self.covered_ms().is_none() && covered_ms.is_some() && is_due;
        // A history that is longer than that of the others goes on until they have copied it.
        let stands_by = self.recorders.are_enough() && !self.recorders.have_shorter(covered_ms) && !tries_again;
        self.shown.others = self.recorders.names();
        if stands_by && !self.shown.stands_by {
            log::info!("history: {} record for this host", self.shown.others.join(" and "));
        } else if self.shown.stands_by && !stands_by && self.covered_ms().is_some() {
            log::info!("history: this daemon records");
        }
        self.shown.stands_by = stands_by;
        if stands_by {
            // Requests since then would be spread over the whole time until this daemon records again, and old errors would look new.
            (self.growth, self.survey) = Default::default();
            self.shown.not_copied.clear();
        } else {
            self.tried = Some((generation, now));
        }
        self.show_copying();
        if stands_by { Duty::StandBy } else { Duty::Record }
    }

    /// Whether there is a new window, or one should have come. `window` is the newest one that all nodes have reported. After its
    /// start, a daemon waits for the next one if others have just recorded this one.
    pub(super) fn is_new(&mut self, window: i64, step: Duration, now: Instant) -> bool {
        // A node that has just stopped does not report. The others may have something to say all the same.
        let is_late = |at: Instant| now > at + step + step / PART_OF_WINDOW;
        let is_new = self.seen.map_or(self.recorders.is_empty(), |(before, at)| before != window || is_late(at));
        if is_new || self.seen.is_none() {
            self.seen = Some((window, now));
        }
        self.findings_due |= is_new;
        is_new
    }

    /// Whether to look for all daemons with a history. `step` is the length of a window.
    pub(super) fn is_survey_due(&self, step: Duration, now: Instant) -> bool {
        self.survey.at.is_none_or(|at| now >= at + step * WINDOWS_BETWEEN_SURVEYS)
    }

    /// `all` daemons with a history were found. Each gets its turn, whatever its role is: it may have been the only one that recorded.
    pub(super) fn surveyed(&mut self, all: &Recorders, now: Instant) {
        let Survey { at, first_two, queue, .. } = &mut self.survey;
        let place = |other: &Other| queue.iter().position(|(known, _)| known.name == other.name);
        let mut next: Vec<_> = all.others().map(|other| (place(other), Arc::clone(other))).collect();
        // Those that are waiting stay in front.
        next.sort_by_key(|(place, _)| place.unwrap_or(usize::MAX));
        let is_urgent = |place: Option<usize>| at.is_none() || place.is_some_and(|place| queue[place].1);
        *queue = next.into_iter().map(|(place, other)| (other, is_urgent(place))).collect();
        (*at, *first_two) = (Some(now), all.first_two());
        let names = all.names();
        self.shown.not_copied.retain(|name, _| names.contains(name));
        self.show_copying();
    }

    /// The daemons to copy from in this round, as far as there is time.
    pub(super) fn to_copy(&self) -> Vec<Arc<Other>> {
        self.survey.queue.iter().map(|(other, _)| Arc::clone(other)).collect()
    }

    /// The copies that have nothing more to offer.
    pub(super) fn merged(&self) -> Arc<HashSet<Fingerprint>> {
        Arc::clone(&self.survey.merged)
    }

    /// This daemon has copied from `other`.
    pub(super) fn copied(&mut self, other: &Arc<Other>, Copying { merged, is_unfinished, obstacle, .. }: Copying) {
        /// Each survey adds a few for the groups that are still growing. To forget them only costs some requests.
        const MOST_MERGED: usize = 1 << 16;
        let known = Arc::make_mut(&mut self.survey.merged);
        if known.len() > MOST_MERGED {
            known.clear();
        }
        known.extend(merged);
        self.survey.queue.retain(|(waiting, _)| waiting.name != other.name);
        self.survey.queue.extend(is_unfinished.then(|| (Arc::clone(other), true)));
        let before = self.shown.not_copied.remove(&other.name);
        if let Some(why) = obstacle.as_ref().map(Obstacle::to_string) {
            if before.as_ref() != Some(&why) {
                log::warn!("history: can't copy everything from {}: {why}", other.name);
            }
            self.shown.not_copied.insert(other.name.clone(), why);
        }
        self.show_copying();
    }

    fn show_copying(&mut self) {
        let is_about_to = self.survey.at.is_none() && !self.recorders.is_empty() && self.recorded_ms().is_some();
        self.shown.is_copying = is_about_to || self.survey.queue.iter().any(|(_, is_urgent)| *is_urgent);
    }

    /// The daemons that get each note at once, and whether each is the first one.
    pub(super) fn partners(&self) -> Vec<(Arc<Other>, bool)> {
        let mut partners: Vec<(Arc<Other>, bool)> = Vec::new();
        for daemons in [&*self.recorders, &self.survey.first_two] {
            for other in daemons.others() {
                if partners.iter().all(|(known, _)| known.name != other.name) {
                    partners.push((Arc::clone(other), daemons.first().is_some_and(|first| first.name == other.name)));
                }
            }
        }
        partners
    }

    /// Ends a round of recording. `is_busy`: there is more to pack or to delete.
    pub(super) fn recorded(&mut self, result: Result<Timestamp, Failed>, is_busy: bool) {
        self.shown.missing = None;
        match result {
            // On a full disk, an error is over when the history is as small as it should be.
            Ok(at) if is_busy => self.shown.last_write = Some(at),
            Ok(at) => {
                self.shown.last_write = Some(at);
                self.set_error(None);
            }
            Err(Failed::Refused(why)) => {
                self.shown.missing = Some(why);
                self.shown.error = None;
            }
            Err(Failed::Error(why)) => self.set_error(Some(why)),
        }
    }

    /// Ends a round of standing by. Returns the pause until the next one.
    pub(super) fn stood_by(&mut self, error: Option<String>, at: Timestamp) -> Duration {
        // What has failed may still do so. Only an attempt tells.
        self.set_error(error.or_else(|| self.shown.error.clone()));
        (self.shown.last_write, self.shown.hot_keys_error, self.shown.node_metrics.error) = (Some(at), None, None);
        (self.window() / PART_OF_WINDOW).clamp(MIN_PAUSE, PAUSE_AFTER_ERROR)
    }

    /// Logs an error when it is new.
    fn set_error(&mut self, error: Option<String>) {
        match (&self.shown.error, &error) {
            (before, Some(error)) if before.as_ref() != Some(error) => log::error!("nothing is recorded: {error}"),
            (Some(_), None) if self.covered_ms.is_some() => log::info!("recording again"),
            _ => {}
        }
        self.shown.error = error;
    }

    /// How long the nodes' windows are, as far as known.
    pub(super) fn window(&self) -> Duration {
        let step_ms = self.findings.as_ref().and_then(|findings| u64::try_from(findings.step_ms?).ok());
        step_ms.map_or(PAUSE_AFTER_ERROR, Duration::from_millis)
    }

    /// The findings, unless they are older than a few windows.
    pub(super) fn recent_findings(&self, now: Timestamp) -> Option<Arc<Assessment>> {
        self.findings.clone().filter(|known| age(known, now) < 3 * self.window().max(FINDINGS_PAUSE))
    }

    pub(super) fn has_new_findings(&self, now: Timestamp) -> bool {
        self.findings.as_ref().is_some_and(|known| age(known, now) < FINDINGS_PAUSE)
    }

    /// For a daemon that records. `None` if there is nothing new, or if it has just looked.
    pub(super) fn findings_from(&self, now: Timestamp) -> Option<FindingsFrom> {
        // What is not recorded here yet, the nodes would have to send for each search. So the one with the longer history searches.
        let (recorders, own_ms) = (&self.recorders, self.covered_ms());
        let copies = recorders.have_longer(own_ms) || recorders.first().is_some() && !recorders.have_shorter(own_ms);
        let from = if copies { FindingsFrom::Other } else { FindingsFrom::Search };
        Some(from).filter(|_| self.findings_due && !self.has_new_findings(now))
    }

    /// Another daemon was asked for its findings. Returns whether this one must search itself.
    pub(super) fn copied_findings(&mut self, found: Option<Assessment>, now: Timestamp) -> bool {
        // A daemon that has just begun to record has none before its next window.
        let searches = found.is_none() && self.has_waited;
        self.has_waited = found.is_none();
        self.findings = found.map(Arc::new).or_else(|| self.recent_findings(now));
        searches
    }

    /// If no node has answered, the next round tries it again.
    pub(super) fn searched(&mut self, found: Option<Assessment>) {
        self.findings_due = found.is_none();
        self.findings = found.map(Arc::new);
    }
}

/// The pause after a round that has recorded. `rest` is how long it takes until all nodes should have a new window.
pub(super) fn pause_until_next(rest: Duration, step: Duration) -> Duration {
    if rest.is_zero() { step / PART_OF_WINDOW } else { rest }
}

fn age(findings: &Assessment, now: Timestamp) -> Duration {
    now.duration_since(findings.generated_at).unsigned_abs()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A daemon with an open history, for which two others record.
    fn beside_two() -> State {
        let other = |name: &str| Some(Arc::new(Other::new(name.to_owned(), name.to_owned(), Some(0))));
        let mut state = State::default();
        state.opened(Recording::default(), Some(0));
        state.found(Recorders(vec![other("a"), other("b")]));
        state
    }

    #[test]
    fn a_window_is_looked_at_once() {
        for (mut state, is_alone) in [(State::default(), true), (beside_two(), false)] {
            let seen = [7, 7, 7, 8, 8].map(|window| state.is_new(window, Duration::from_hours(1), Instant::now()));
            assert_eq!(seen, [is_alone, false, false, true, false]);
        }
    }

    #[test]
    fn after_an_error_it_tries_again_in_ten_seconds_although_others_record() {
        let (mut state, start) = (beside_two(), Instant::now());
        state.recorded(Err(Failed::Error("the disk is full".to_owned())), false);
        let duties = [0, 9, 10, 11].map(|second| state.begin(Some(0), 1, start + Duration::from_secs(second)));
        assert_eq!(duties, [Duty::Record, Duty::StandBy, Duty::Record, Duty::StandBy]);
    }

    #[test]
    fn after_a_refusal_it_waits_for_another_configuration() {
        let (mut state, start) = (beside_two(), Instant::now());
        state.recorded(Err(Failed::Refused("no session".to_owned())), false);
        let mut begin = |generation, second| state.begin(Some(0), generation, start + Duration::from_secs(second));
        assert_eq!([begin(1, 0), begin(1, 60), begin(2, 61)], [Duty::Record, Duty::StandBy, Duty::Record]);
    }
}
