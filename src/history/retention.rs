//! How long data is kept: `history.keep`, and the grace period after it was lowered.
//!
//! `3m` means three minutes, not months, and a file that is still being written can lack its last line. So what a lowered limit
//! cuts off is hidden at once, but stays on the disk for a day.

use std::{ops::RangeInclusive, path::Path, time::Duration};

use rusqlite::{Connection, OptionalExtension, params};
use serde::{Deserialize, Serialize};

use super::{
    COLUMNS_PER_PART, TIMES,
    file::{self, HistoryError, Store},
    notes,
    space::is_disk_full,
};
use crate::{
    text::{moment, plural},
    times::DAY_MS,
};

/// Long enough for the person on call to sleep, and for the next one to notice.
const GRACE_MS: i64 = DAY_MS;

/// The limit in use, and the longer ones whose grace period is not over. It is stored, so that it outlasts a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Limits {
    keep_ms: i64,
    earlier: Vec<Earlier>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Earlier {
    keep_ms: i64,
    until_unix_ms: i64,
}

/// What an open history knows about its retention.
#[derive(Debug, Default)]
pub(super) struct Retention {
    /// `None` until a limit is applied.
    limits: Option<Limits>,
    /// The configuration that it is from.
    generation: u64,
    /// Notes and events before this time are hidden. Unix milliseconds.
    from_ms: i64,
    /// The same by the clock alone, also if nothing confirms it.
    copied_from_ms: i64,
    /// Parts are hidden if their last column ends at this time or before.
    hidden_until_ms: Option<i64>,
    /// How long this daemon has run without a jump of the clock.
    running: Option<RangeInclusive<i64>>,
}

/// What a lowered `history.keep` hides, and is going to delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CutOff {
    /// The ends of the first and of the last column, Unix milliseconds. `None` if there are only notes.
    columns_unix_ms: Option<(i64, i64)>,
    notes: usize,
    deleted_at_unix_ms: i64,
}

impl CutOff {
    /// For example `the history from … to … and 1 note`.
    pub(crate) fn what(&self) -> String {
        let columns =
            self.columns_unix_ms.map(|(from, to)| format!("the history from {} to {}", moment(from), moment(to)));
        let notes = (self.notes > 0).then(|| plural(self.notes as u64, "note"));
        columns.into_iter().chain(notes).collect::<Vec<_>>().join(" and ")
    }

    /// What is deleted, when, and how to prevent it.
    pub(crate) fn sentences(&self) -> String {
        let what = self.what();
        format!(
            "history.keep cuts off {what}. This is hidden, and will be deleted at {}. To get it back, raise history.keep before \
             then.",
            moment(self.deleted_at_unix_ms)
        )
    }
}

impl Limits {
    fn read(db: &Connection) -> Result<Option<Self>, HistoryError> {
        let mut select = db.prepare_cached("SELECT node FROM event WHERE unix_ms = ?1 AND event = 'retention'")?;
        let json: Option<String> = select.query_row([TIMES.end], |row| row.get(0)).optional()?;
        Ok(json.and_then(|json| serde_json::from_str(&json).ok()))
    }

    /// Earlier versions did not store their limit. It was at least the age of what they have left.
    fn guess(db: &Connection, keep_ms: i64, confirmed_ms: i64) -> Result<Self, HistoryError> {
        let cut = cut_off(db, confirmed_ms.saturating_sub(keep_ms), 0)?;
        Ok(Self { keep_ms: if cut.is_some() { TIMES.end } else { keep_ms }, earlier: Vec::new() })
    }

    /// It is an event at the end of all times, so that no version deletes it as too old.
    fn write(&self, db: &Connection) -> Result<(), HistoryError> {
        db.execute("DELETE FROM event WHERE unix_ms = ?1 AND event = 'retention'", [TIMES.end])?;
        let json = serde_json::to_string(self).unwrap_or_default();
        db.execute("INSERT INTO event (unix_ms, node, event) VALUES (?1, ?2, 'retention')", params![TIMES.end, json])?;
        Ok(())
    }

    fn change_to(mut self, keep_ms: i64, now_ms: i64, confirmed_ms: i64) -> Self {
        self.earlier.push(Earlier { keep_ms: self.keep_ms, until_unix_ms: now_ms.saturating_add(GRACE_MS) });
        self.earlier.retain(|earlier| earlier.keep_ms > keep_ms && earlier.until_unix_ms > confirmed_ms);
        Self { keep_ms, ..self }
    }

    fn cut_off(&self, db: &Connection, from_ms: i64) -> Result<Option<CutOff>, HistoryError> {
        // The first deadline that deletes anything.
        for (place, Earlier { until_unix_ms, .. }) in self.earlier.iter().enumerate() {
            let rest = self.earlier[place + 1..].iter().map(|later| later.keep_ms).fold(self.keep_ms, i64::max);
            if cut_off(db, from_ms.saturating_sub(rest - self.keep_ms), 0)?.is_some() {
                return cut_off(db, from_ms, *until_unix_ms);
            }
        }
        Ok(None)
    }
}

impl Store {
    /// Makes `keep` the limit. Returns `false` if a newer configuration than `generation` was applied before.
    pub(crate) fn apply_keep(&mut self, keep: Duration, generation: u64, now_ms: i64) -> Result<bool, HistoryError> {
        if generation < self.retention.generation {
            return Ok(false);
        }
        let running = self.retention.running.take().filter(|ran| (*ran.start()..ran.end() + DAY_MS).contains(&now_ms));
        self.retention.running = Some(running.map_or(now_ms, |ran| *ran.start())..=now_ms);
        let (keep_ms, confirmed_ms, stored) = (in_ms(keep), self.confirmed_time(now_ms)?, Limits::read(&self.db)?);
        let before = match self.retention.limits.clone().or_else(|| stored.clone()) {
            Some(before) => before,
            None => Limits::guess(&self.db, keep_ms, confirmed_ms)?,
        };
        let mut limits = before.change_to(keep_ms, now_ms, confirmed_ms);
        // On a full disk, people lower the limit to make space.
        if is_disk_full(&self.path) {
            limits.earlier.clear();
        }
        self.retention.limits = Some(limits.clone());
        self.retention.generation = generation;
        self.retention.from_ms = confirmed_ms.saturating_sub(keep_ms);
        self.retention.copied_from_ms = now_ms.saturating_sub(keep_ms);
        self.retention.hidden_until_ms = columns_before(&self.db, self.retention.from_ms)?.map(|(_, last)| last);
        if stored.as_ref() == Some(&limits) {
            return Ok(true);
        }
        match self.change(|writer| limits.write(writer.db)) {
            Err(error) if !error.is_about_space() => Err(error),
            _ => Ok(true),
        }
    }

    /// Ends the grace period. The next [`Store::tidy`] deletes what is cut off.
    pub(crate) fn end_grace(&mut self) {
        self.retention.limits.iter_mut().for_each(|limits| limits.earlier.clear());
    }

    /// What is hidden and waits for its deletion.
    pub(crate) fn cut_off(&self) -> Result<Option<CutOff>, HistoryError> {
        self.retention.limits.as_ref().map_or(Ok(None), |limits| limits.cut_off(&self.db, self.retention.from_ms))
    }

    /// Notes and events before this time are not shown. Unix milliseconds.
    pub(super) fn kept_from_ms(&self) -> i64 {
        self.retention.from_ms
    }

    /// Nothing before this time is taken from other daemons. Unix milliseconds.
    pub(crate) fn copied_from_ms(&self) -> i64 {
        self.retention.copied_from_ms
    }

    /// Parts are not shown unless their last column ends after this time.
    pub(super) fn hidden_until_ms(&self) -> i64 {
        self.retention.hidden_until_ms.unwrap_or(i64::MIN)
    }

    /// How long data stays on the disk, milliseconds.
    pub(super) fn stays_ms(&self, keep: Duration) -> i64 {
        let earlier = self.retention.limits.iter().flat_map(|limits| &limits.earlier);
        earlier.map(|earlier| earlier.keep_ms).fold(in_ms(keep), i64::max)
    }

    /// Up to when this time is confirmed. 0 if nothing confirms it.
    pub(super) fn confirmed_time(&self, now_ms: i64) -> Result<i64, HistoryError> {
        confirmed_time(&self.db, self.retention.running.as_ref(), now_ms)
    }
}

/// What `keep` would cut off of the history in `folder`. This only reads, also while a daemon runs.
pub(crate) fn preview(folder: &Path, keep: Duration, now_ms: i64) -> Result<Option<CutOff>, HistoryError> {
    let db = file::open_to_read(folder)?;
    let (keep_ms, confirmed_ms) = (in_ms(keep), confirmed_time(&db, None, now_ms)?);
    let before = Limits::read(&db)?.map_or_else(|| Limits::guess(&db, keep_ms, confirmed_ms), Ok)?;
    before.change_to(keep_ms, now_ms, confirmed_ms).cut_off(&db, confirmed_ms.saturating_sub(keep_ms))
}

fn cut_off(db: &Connection, from_ms: i64, deleted_at_unix_ms: i64) -> Result<Option<CutOff>, HistoryError> {
    let (columns_unix_ms, notes) = (columns_before(db, from_ms)?, notes::count_before(db, from_ms)?);
    Ok((columns_unix_ms.is_some() || notes > 0).then_some(CutOff { columns_unix_ms, notes, deleted_at_unix_ms }))
}

/// The first and the last column of the parts whose whole time is before `from_ms`. Data is deleted part by part.
fn columns_before(db: &Connection, from_ms: i64) -> Result<Option<(i64, i64)>, HistoryError> {
    let length = format!("({COLUMNS_PER_PART} * step_ms)");
    let select =
        format!("SELECT min(first_ms), max(last_ms) FROM part WHERE ((last_ms - 1) / {length} + 1) * {length} < ?1");
    Ok(db.prepare_cached(&select)?.query_row([from_ms], |row| Ok(row.get::<_, Option<i64>>(0)?.zip(row.get(1)?)))?)
}

/// All clocks of a cluster can be wrong together, or that of its only node. Then the present seems to come after a long pause.
/// Nothing may be deleted because of that, so the pause does not count before there is a whole day after it: of recorded data, or
/// of `running`, because a daemon that stands by records nothing.
fn confirmed_time(db: &Connection, running: Option<&RangeInclusive<i64>>, now_ms: i64) -> Result<i64, HistoryError> {
    let newest = "SELECT first_ms, last_ms FROM part WHERE first_ms <= ?1 ORDER BY first_ms DESC";
    let mut select = db.prepare_cached(newest)?;
    let mut parts = select.query([now_ms])?;
    let mut since_pause = running.map(|ran| (*ran.start(), *ran.end()));
    let mut is_confirmed = since_pause.is_some_and(|(start, end)| end - start >= DAY_MS);
    while let Some(part) = parts.next()? {
        let (first, last): (i64, i64) = (part.get(0)?, part.get(1)?);
        let (start, end) = since_pause.unwrap_or((first, last));
        is_confirmed = true;
        if end - start < DAY_MS && start - last > DAY_MS {
            return Ok(last + (end - start));
        }
        since_pause = Some((first.min(start), end.max(last)));
        if end - start >= DAY_MS {
            break;
        }
    }
    Ok(since_pause.filter(|_| is_confirmed).map_or(0, |(_, end)| end.min(now_ms)))
}

fn in_ms(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;
    use crate::{
        config,
        history::{Counted, History, Rows, Wanted},
        matrix::{RowMeta, Table},
    };

    const NOW: i64 = 1_795_392_000_000;
    const HOUR_MS: i64 = 3_600_000;

    /// Five days with one column in each hour, and a note from three days ago.
    fn recorded() -> (TempDir, History) {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(folder.path(), None).unwrap();
        for hour in 0..120 {
            let row = RowMeta { bucket_id: "route:1".to_owned(), ..RowMeta::default() };
            let column = Table::column(NOW - hour * HOUR_MS, vec![1], [(row, 1)]);
            history.store().add(Counted::Writes, 60_000, &column, &[]).unwrap();
        }
        history.store().edit_notes(|notes| notes.add(1, NOW - 3 * DAY_MS, "deployed".to_owned())).unwrap();
        (folder, history)
    }

    /// Applies the limit so many hours after `NOW`. Returns how many columns and notes are shown.
    fn shown(history: &History, keep_hours: u64, hour: i64) -> (u64, usize) {
        let limits = config::History { keep: Duration::from_hours(keep_hours), ..config::History::default() };
        let (mut store, now_ms) = (history.store(), NOW + hour * HOUR_MS);
        assert!(store.apply_keep(limits.keep, 1, now_ms).unwrap());
        while store.tidy(&limits, now_ms).unwrap() {}
        let wanted = Wanted { from_unix_ms: Some(1), ..Wanted::all(Counted::Writes, now_ms) };
        (store.answer(&wanted, Rows::All, &mut ()).unwrap().table.total(), store.notes(&TIMES).unwrap().len())
    }

    #[test]
    fn what_a_lowered_limit_cuts_off_is_hidden_and_comes_back_also_after_a_restart() {
        let (folder, history) = recorded();
        assert_eq!(shown(&history, 720, 0), (120, 1));
        let foreseen = preview(folder.path(), Duration::from_hours(2), NOW).unwrap();
        assert_eq!(shown(&history, 2, 0), (3, 0));
        let cut = history.store().cut_off().unwrap().unwrap();
        assert_eq!((cut.notes, cut.deleted_at_unix_ms, Some(cut)), (1, NOW + DAY_MS, foreseen));
        drop(history);
        assert_eq!(preview(folder.path(), Duration::from_hours(2), NOW + HOUR_MS).unwrap().unwrap().notes, 1);
        let history = History::open(folder.path(), None).unwrap();
        assert_eq!(shown(&history, 2, 23), (0, 0));
        assert_eq!(shown(&history, 720, 23), (120, 1));
        assert_eq!(history.store().cut_off().unwrap(), None);
    }

    #[test]
    fn it_is_deleted_after_a_day_or_on_request() {
        for is_requested in [false, true] {
            let (_folder, history) = recorded();
            // The file is from a version that did not store its limit.
            shown(&history, 48, 0);
            if is_requested {
                history.store().end_grace();
            }
            let hours = if is_requested { &[0][..] } else { &[12, 24] };
            let kept = hours.iter().map(|hour| shown(&history, 48, *hour)).last().unwrap();
            assert_eq!(history.store().cut_off().unwrap(), None);
            assert_eq!((shown(&history, 720, hours[hours.len() - 1]), kept.1), (kept, 0));
        }
    }

    #[test]
    fn data_ages_although_nothing_is_recorded_but_not_because_the_clock_jumps() {
        let (_folder, history) = recorded();
        assert_eq!([0, 9000, 9012].map(|hour| shown(&history, 240, hour)), [(120, 1); 3]);
        assert_eq!(shown(&history, 240, 9024), (0, 0));
    }
}
