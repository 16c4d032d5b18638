//! Reads the days before a search for findings. To read two weeks each minute would take too long, so their levels are kept.

use std::{collections::BTreeMap, sync::Arc};

use async_std::sync::Mutex;

use super::{matrix::read, metrics::RecordedMetrics};
use crate::{
    findings::{Day, EARLIER_DAYS, Earlier, LATELY_MS, Source},
    history::{Counted, History, Wanted},
    matrix::{MAX_ROWS, Series},
    nodes::Context,
    times::{DAY_MS, HOUR_MS},
};

/// A day is read again after this time, because copies from other daemons may have filled its gaps. Milliseconds.
const KEPT_MS: i64 = 6 * HOUR_MS;
/// So many days are kept: those of a search through a month, and of the newest one. A day with 1,024 busy rows takes 0.6 MB.
const MAX_DAYS: usize = 48;
/// So many keys and patterns of each day are read. Others had too little of any window to be hot.
pub(super) const KEY_ROWS: usize = 256;

const SOURCES: [(Source, Counted, usize); 5] = [
    (Source::Ranges(Series::Writes), Counted::Writes, MAX_ROWS),
    (Source::Ranges(Series::Reads), Counted::Reads, MAX_ROWS),
    (Source::Ranges(Series::WriteBytes), Counted::WriteBytes, MAX_ROWS),
    (Source::Keys, Counted::Keys, KEY_ROWS),
    (Source::Patterns, Counted::Patterns, KEY_ROWS),
];

/// The days that were read lately, by their start.
#[derive(Default)]
pub(crate) struct EarlierDays(Mutex<BTreeMap<i64, Known>>);

struct Known {
    day: Arc<Day>,
    /// How many columns the history had of it, and when that was.
    columns: u64,
    read_unix_ms: i64,
}

impl EarlierDays {
    /// Another history has other days.
    pub(crate) async fn forget(&self) {
        self.0.lock().await.clear();
    }

    /// All that a search through this time needs. A day that can't be read now is left out.
    pub(super) async fn before(&self, context: &Context, history: &Arc<History>, (from, to): (i64, i64)) -> Earlier {
        let now_ms = context.snapshot.clock().now_ms();
        let Ok(Some((oldest, _))) = history.run(|store| store.times()).await else { return Earlier::default() };
        let first = from.saturating_sub(EARLIER_DAYS * DAY_MS).max(oldest).div_euclid(DAY_MS);
        let last = from.max(to.saturating_sub(DAY_MS + LATELY_MS)).min(now_ms).div_euclid(DAY_MS);
        let (mut known, mut days) = (self.0.lock().await, Vec::new());
        known.retain(|_, day| (0..KEPT_MS).contains(&(now_ms - day.read_unix_ms)));
        // Nothing is before the search if the history begins within it, and in its last day.
        let is_needed = oldest < from || oldest < to.saturating_sub(LATELY_MS);
        for start in (first..=last).filter(|_| is_needed).take(MAX_DAYS).map(|day| day * DAY_MS) {
            let (from_unix_ms, to_unix_ms) = times(start);
            let wanted = Wanted { from_unix_ms, to_unix_ms, ..Wanted::all(Counted::Writes, now_ms) };
            let Ok((columns @ 1.., _)) = history.run(move |store| store.size(&wanted, 1)).await else { continue };
            if known.get(&start).is_none_or(|day| day.columns != columns) {
                let Some(day) = read_day(&context.with_new_deadline(), history, start).await else { continue };
                known.insert(start, Known { day: Arc::new(day), columns, read_unix_ms: now_ms });
            }
            days.push(Arc::clone(&known[&start].day));
        }
        while known.len() > MAX_DAYS {
            known.pop_first();
        }
        Earlier(days)
    }
}

/// The ends of the columns of a day.
fn times(start: i64) -> (Option<i64>, Option<i64>) {
    (Some(start + 1), Some(start + DAY_MS + 1))
}

async fn read_day(context: &Context, history: &Arc<History>, start: i64) -> Option<Day> {
    let mut day = Day::new(start);
    for (source, counted, rows) in SOURCES {
        let (answer, _memory) = read(context, history, counted, times(start), (rows, 4)).await.ok()?;
        let answer = answer.only_requests();
        let Some(step_ms) = answer.step_ms else { continue };
        day = context.compute(move || day.with_matrix(source, &answer.table, step_ms)).await;
    }
    let metrics = RecordedMetrics::read(context, history, times(start)).await.ok()?;
    Some(context.compute(move || metrics.for_findings(true).0.add_to(day)).await)
}
