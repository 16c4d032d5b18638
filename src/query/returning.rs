//! Finds out what comes at the same time each day or each week, such as a job that runs every night.
//!
//! Findings usually look at one day, which does not tell. To look at a month would take too long to do it every minute. So
//! only the same time on some days before is read, and only if there is a finding.

use std::{
    cell::RefCell,
    collections::{BTreeSet, HashMap},
};

use jiff::{Timestamp, ToSpan, tz::TimeZone};

use crate::{
    elastickv::{Requests, unwrapped},
    findings::{AnyKind as Kind, EARLY_OR_LATE_MS, Every, Found, Returns, Severity, count, typical},
    history::{Counted, History, Rows, Wanted, is_key},
    matrix::{MAX_ROWS, RowMeta, Table},
    signals::Subject,
    text,
    times::{DAY_MS, MINUTE_MS},
};

/// How many days or weeks before say whether it is a habit. If it paused for so many of them, it is the same habit: many jobs
/// don't run at the weekend.
const HABITS: [(Every, i64, i64); 2] = [(Every::Day, 6, 6), (Every::Week, 4, 1)];
/// With fewer of them, an incident that came twice would look like a habit.
const MIN_KNOWN: usize = 2;
/// Columns that are older than a week are so wide.
const OLD_STEP_MS: i64 = 10 * MINUTE_MS;
/// The time before it says what is usual.
const BEFORE_MS: i64 = 60 * MINUTE_MS;
/// On the other days, the change must be at least this part of today's. So a job that is twice as large as usual is a warning.
const SIMILAR: f64 = 0.6;
/// Keys with a shorter common beginning have nothing to do with each other.
const MIN_PREFIX: usize = 3;
/// When clocks change in Europe, in North America, and in Australia. A job that runs at 02:00 local time comes an hour earlier or
/// later in UTC after that.
const CLOCKS: [&str; 4] =
    ["UTC0", "CET-1CEST,M3.5.0,M10.5.0/3", "EST5EDT,M3.2.0,M11.1.0", "AEST-10AEDT,M10.1.0,M4.1.0/3"];

/// How often a finding comes, and whether it did not miss a day (or a week) lately. `None` if it is not a habit.
pub(super) fn returns(history: &History, found: &Found, now_ms: i64) -> Option<(Returns, bool)> {
    Past::new(history, found, now_ms)?.returns()
}

/// The same time on other days.
struct Past<'a> {
    history: &'a History,
    found: &'a Found,
    now_ms: i64,
    length_ms: i64,
    /// By how much the traffic changed this time.
    change: f64,
    /// The changes that were read, by the number of days before.
    known: RefCell<HashMap<i64, Option<f64>>>,
}

impl<'a> Past<'a> {
    /// `None` if this can't be a habit, or if the history does not have it.
    fn new(history: &'a History, found: &'a Found, now_ms: i64) -> Option<Self> {
        let finding = found;
        let kinds = [Kind::HotKey, Kind::HotRange, Kind::Moving, Kind::Surge, Kind::Drop, Kind::HotReads];
        if !kinds.contains(&finding.kind) || finding.severity != Severity::Warning || finding.evidence.limit.is_some() {
            return None;
        }
        let length_ms = finding.until_unix_ms.unwrap_or(now_ms) - finding.since_unix_ms;
        let past = Self { history, found, now_ms, length_ms, change: 0.0, known: RefCell::default() };
        let change = past.change_at(finding.since_unix_ms).filter(|change| *change > 0.0)?;
        Some(Self { change, ..past })
    }

    /// How often this comes, and whether it did not miss a day (or a week) lately. `None` if it is not a habit.
    fn returns(&self) -> Option<(Returns, bool)> {
        HABITS.into_iter().find_map(|(every, count, pause)| {
            // On its first days, nobody could know that it would come again. Later, the days after it tell.
            let before: Vec<i64> = (1..=count).collect();
            let after = before.iter().map(|nth| -nth).collect();
            let around = (1..=count / 2).flat_map(|nth| [nth, -nth]).collect();
            let is_earlier = self.change_before(-every.days()).is_some();
            let tried = if is_earlier { 3 } else { 1 };
            [before, after, around].iter().take(tried).find_map(|others| self.returns_on(every, others, pause))
        })
    }

    /// The same, if these `others` decide: so many days or weeks before, or after if the number is negative.
    fn returns_on(&self, every: Every, others: &[i64], pause: i64) -> Option<(Returns, bool)> {
        let days = every.days();
        if self.length_ms >= days * DAY_MS - EARLY_OR_LATE_MS {
            return None;
        }
        let (mut came, mut missed, mut first) = (0, 0, 0);
        for &nth in others {
            match self.change_before(nth * days) {
                Some(change) if self.is_similar(change) => (came, first) = (came + 1, first.max(nth)),
                Some(_) => missed += 1,
                None => {}
            }
            // There can't be more days with it than without it.
            if missed * 2 >= others.len() {
                return None;
            }
        }
        if came <= missed || came + missed < MIN_KNOWN {
            return None;
        }
        let has_come = |nth: &i64| self.change_before(nth * days).is_some_and(|change| self.is_similar(change));
        while let Some(earlier) = (first + 1..=first + 1 + pause).rev().find(has_come) {
            first = earlier;
        }
        let first_unix_ms = self.found.since_unix_ms - first * days * DAY_MS;
        Some((Returns { every, first_unix_ms }, missed == 0))
    }

    fn is_similar(&self, change: f64) -> bool {
        change >= SIMILAR * self.change
    }

    /// The change so many days before, at the same time by UTC or by the clocks of people. With a negative number, it is so many
    /// days later. `None` if that is not recorded.
    fn change_before(&self, days: i64) -> Option<f64> {
        *self.known.borrow_mut().entry(days).or_insert_with(|| self.read_change_before(days))
    }

    fn read_change_before(&self, days: i64) -> Option<f64> {
        let since = Timestamp::from_millisecond(self.found.since_unix_ms).ok()?;
        let before = |clock: &&str| since.to_zoned(TimeZone::posix(clock).ok()?).checked_sub(days.days()).ok();
        if since.as_millisecond() - days * DAY_MS >= self.now_ms {
            return None;
        }
        let times: BTreeSet<_> =
            CLOCKS.iter().filter_map(before).map(|time| time.timestamp().as_millisecond()).collect();
        times.into_iter().filter_map(|time| self.change_at(time)).max_by(f64::total_cmp)
    }

    /// By how much the affected traffic rose (or fell, for a drop) at about this time, per millisecond. `None` if that is not
    /// recorded.
    fn change_at(&self, since: i64) -> Option<f64> {
        let finding = self.found;
        // A day of it tells enough.
        let length_ms = self.length_ms.min(DAY_MS);
        let prefix = common_prefix(self.found).filter(|_| finding.series.is_write());
        let is_of_commands = finding.kind == Kind::HotReads;
        let counted = match &prefix {
            _ if is_of_commands => Counted::Commands,
            Some(_) => Counted::Keys,
            None => finding.series.into(),
        };
        let wanted = Wanted {
            from_unix_ms: Some(since - EARLY_OR_LATE_MS - BEFORE_MS),
            to_unix_ms: Some(since + length_ms + EARLY_OR_LATE_MS + 1),
            ..Wanted::all(counted, self.now_ms)
        };
        // Like the search, this looks only at the hottest rows if no row is named.
        let rows =
            if finding.bucket_ids.is_empty() { Rows::Hottest(MAX_ROWS) } else { Rows::Only(&finding.bucket_ids) };
        let answer = self.history.store().answer(&wanted, rows, &mut ());
        let answer = answer.inspect_err(|error| log::error!("{error}")).ok()?.only_requests();
        let step_ms = answer.step_ms?;
        let is_affected = |meta: &RowMeta| match &prefix {
            _ if is_of_commands => is_read_of(finding.subject.as_ref(), meta),
            Some(prefix) => is_key(meta) && text::key(&unwrapped(meta.start_bytes())).starts_with(prefix),
            None => true,
        };
        let counts = sums(&answer.table, is_affected);
        let start = answer.table.ends.partition_point(|end| *end <= since - EARLY_OR_LATE_MS);
        let (before, during) = counts.split_at(start);
        // In wide columns, it can begin in the middle of one, and end in the middle of another.
        let has_parts = step_ms == OLD_STEP_MS && length_ms > step_ms;
        let columns = usize::try_from(length_ms / step_ms).unwrap_or_default().max(1) + usize::from(has_parts);
        if before.is_empty() || during.len() < columns {
            return None;
        }
        let usual = typical(before);
        let sign = if finding.kind == Kind::Drop { -1.0 } else { 1.0 };
        let change = |some: &[f32]| some.iter().map(|count| sign * f64::from(count - usual)).sum::<f64>();
        let most = during.windows(columns).map(change).max_by(f64::total_cmp);
        #[expect(clippy::cast_precision_loss, reason = "a rate need not be exact")]
        most.map(|most| most / length_ms.max(step_ms) as f64)
    }
}

/// Whether the row has the successful reads of this command or table.
fn is_read_of(subject: Option<&Subject>, row: &RowMeta) -> bool {
    let requests = row.bucket_id.split_once('@').and_then(|(requests, _)| requests.parse::<Requests>().ok());
    requests.zip(subject).is_some_and(|(requests, subject)| subject.has(&requests) && requests.are_reads())
}

/// How the names of the affected keys begin. `None` if they are not known, or have nothing in common.
fn common_prefix(found: &Found) -> Option<String> {
    let (first, others) = found.evidence.hot_keys.split_first()?;
    let is_same =
        |length: usize| others.iter().all(|key| key.as_bytes().get(..length) == first.as_bytes().get(..length));
    let length = (0..=first.len()).rev().find(|&length| first.is_char_boundary(length) && is_same(length))?;
    let prefix = &first[..length];
    // New keys have other times or numbers every day.
    let stable = if found.kind == Kind::Moving { prefix.split(|c: char| c.is_ascii_digit()).next()? } else { prefix };
    (stable.len() >= MIN_PREFIX || others.is_empty()).then(|| stable.to_owned())
}

/// The sum of these rows in each column.
fn sums(table: &Table, is_wanted: impl Fn(&RowMeta) -> bool) -> Vec<f32> {
    let mut sums = vec![0.0; table.ends.len()];
    for (row, _) in table.rows.iter().enumerate().filter(|(_, meta)| is_wanted(meta)) {
        for (sum, value) in sums.iter_mut().zip(table.counts(row)) {
            *sum += count(*value);
        }
    }
    sums
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{
        config,
        findings::{Background, Input, Presence, Search, Traffic},
        matrix::{Note, Series},
    };

    /// A Monday.
    const MONDAY: &str = "2026-11-23T00:00:00Z";

    /// A job that runs for half an hour: the minute of the day, and its writes per minute. It also says on which days it runs.
    type Job = fn(day: i64) -> Option<(i64, u64)>;

    fn unix_ms(time: &str) -> i64 {
        time.parse::<Timestamp>().unwrap().as_millisecond()
    }

    /// The first hours of so many days, as they are in the file after that time. The job writes to the range `a`. On the last day,
    /// somebody else writes as much to `c` at 04:00.
    fn recorded(start: i64, days: i64, hours: i64, job: Job) -> (tempfile::TempDir, History) {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(folder.path(), None).unwrap();
        let row = |name: u8| {
            let (start, end) = (Some(vec![name]), Some(vec![name + 1]));
            Arc::new(RowMeta { bucket_id: char::from(name).to_string(), start, end, ..RowMeta::default() })
        };
        let rows: Vec<_> = (b'a'..=b'j').map(row).collect();
        for (day, hour) in (0..days).flat_map(|day| (0..hours).map(move |hour| (day, hour))) {
            let minutes = hour * 60..(hour + 1) * 60;
            let writes = |row: usize, minute: i64| match (row, job(day)) {
                (0, Some((start, writes))) if (start..start + 30).contains(&minute) => writes,
                (2, _) if day == days - 1 && (240..270).contains(&minute) => 9000,
                _ => 100,
            };
            let table = Table {
                ends: minutes.clone().map(|minute| start + day * DAY_MS + (minute + 1) * MINUTE_MS).collect(),
                nodes: vec![vec![1]; 60],
                values: (0..rows.len())
                    .flat_map(|row| minutes.clone().map(move |minute| writes(row, minute)))
                    .collect(),
                marks: vec![0; 60 * rows.len()],
                rows: rows.clone(),
                notes: vec![Note::default()],
            };
            history.store().add(Counted::Writes, MINUTE_MS, &table, &[]).unwrap();
        }
        let limits = config::Config::default().history;
        while history.store().tidy(&limits, start + days * DAY_MS).unwrap() {}
        (folder, history)
    }

    /// The job on the last of so many days, three minutes after it began.
    fn hot_range(start: i64, days: i64, job: Job) -> (Found, i64) {
        let since = start + (days - 1) * DAY_MS + job(days - 1).unwrap().0 * MINUTE_MS;
        let finding = serde_json::json!({
            "kind": "hot_range", "severity": "warning", "series": Series::Writes.to_string(), "since_unix_ms": since,
            "until_unix_ms": null, "start": "", "end": "", "bucket_ids": ["a"], "share": 0.9, "rate": 150.0,
            "usual_rate": 1.7, "raft_group_id": null, "leader": null, "shape": null, "top_keys": [], "summary": "",
            "advice": [],
        });
        (serde_json::from_value(finding).unwrap(), since + 3 * MINUTE_MS)
    }

    /// How often the job of the last day comes, how many days ago it came first, and whether it never missed.
    fn returns(start: &str, days: i64, job: Job) -> Option<(Every, i64, bool)> {
        let start = unix_ms(start);
        let (_folder, history) = recorded(start, days, 5, job);
        let (found, now_ms) = hot_range(start, days, job);
        let since = found.since_unix_ms;
        let (returns, always) = Past::new(&history, &found, now_ms)?.returns()?;
        Some((returns.every, (since - returns.first_unix_ms) / DAY_MS, always))
    }

    #[test]
    fn a_job_of_every_night_returns_each_day() {
        // It begins a few minutes earlier or later.
        assert_eq!(returns(MONDAY, 5, |day| Some((120 + day % 4, 9000))), Some((Every::Day, 4, true)));
        assert_eq!(returns(MONDAY, 30, |day| Some((120 + day % 4 * 3, 9000))), Some((Every::Day, 29, true)));
        let since_tenth = |day| (day >= 10).then_some((120, 9000));
        assert_eq!(returns(MONDAY, 30, since_tenth), Some((Every::Day, 19, true)));
        let on_working_days = |day| (day % 7 < 5).then_some((120, 9000));
        assert_eq!(returns(MONDAY, 30, on_working_days), Some((Every::Day, 29, false)));
    }

    #[test]
    fn later_days_tell_that_the_first_ones_were_no_incident() {
        let jobs: [(i64, i64, Job); 3] = [
            (0, 5, |_| Some((120, 9000))),
            (0, 3, |_| Some((120, 9000))),
            (10, 15, |day| (day >= 10).then_some((120, 9000))),
        ];
        for (first, days, job) in jobs {
            let start = unix_ms(MONDAY);
            let (_folder, history) = recorded(start, days, 5, job);
            for day in first..days {
                let (mut found, _) = hot_range(start, day + 1, job);
                found.until_unix_ms = Some(found.since_unix_ms + 30 * MINUTE_MS);
                let (returns, _) = Past::new(&history, &found, start + days * DAY_MS).unwrap().returns().unwrap();
                let since = start + first * DAY_MS + 120 * MINUTE_MS;
                assert_eq!((returns.every, returns.first_unix_ms), (Every::Day, since), "day {day} of {days}");
            }
        }
    }

    #[test]
    fn a_job_of_every_monday_returns_each_week() {
        let on_mondays = |day| (day % 7 == 0).then_some((120 + day % 5, 9000));
        assert_eq!(returns(MONDAY, 29, on_mondays), Some((Every::Week, 28, true)));
        assert_eq!(returns(MONDAY, 15, on_mondays), Some((Every::Week, 14, true)));
        // One Monday before does not tell.
        assert_eq!(returns(MONDAY, 8, on_mondays), None);
        // On the other days, there is less to do.
        let more_on_mondays = |day| Some((120, if day % 7 == 0 { 9000 } else { 3000 }));
        assert_eq!(returns(MONDAY, 29, more_on_mondays), Some((Every::Week, 28, true)));
    }

    #[test]
    fn an_incident_does_not_return() {
        assert_eq!(returns(MONDAY, 5, |day| (day == 4).then_some((120, 9000))), None);
        assert_eq!(returns(MONDAY, 5, |day| (day >= 3).then_some((120, 9000))), None);
        // One day before does not tell, and two of six don't, either.
        assert_eq!(returns(MONDAY, 2, |_| Some((120, 9000))), None);
        assert_eq!(returns(MONDAY, 10, |day| (day >= 7).then_some((120, 9000))), None);
        // The job is twice as large as usual.
        assert_eq!(returns(MONDAY, 29, |day| Some((120, if day == 28 { 18_000 } else { 9000 }))), None);
        // The job comes an hour late.
        assert_eq!(returns(MONDAY, 29, |day| Some((if day == 28 { 180 } else { 120 }, 9000))), None);
    }

    /// In Berlin, the clocks change on 25 October 2026 and on 28 March 2027.
    #[test]
    fn a_job_at_two_in_local_time_stays_the_same_when_the_clocks_change() {
        let in_autumn = |day| Some((if day < 8 { 120 } else { 180 }, 9000));
        assert_eq!(returns("2026-10-17T22:00:00Z", 9, in_autumn), Some((Every::Day, 8, true)));
        let in_spring = |day| Some((if day < 8 { 120 } else { 60 }, 9000));
        assert_eq!(returns("2027-03-20T23:00:00Z", 9, in_spring), Some((Every::Day, 8, true)));
    }

    #[test]
    fn a_search_separates_the_job_from_an_incident() {
        let start = unix_ms(MONDAY);
        let (_folder, history) = recorded(start, 8, 24, |_| Some((120, 9000)));
        let now_ms = start + 8 * DAY_MS;
        for days in [1, 8] {
            let wanted = Wanted { from_unix_ms: Some(now_ms - days * DAY_MS), ..Wanted::all(Counted::Writes, now_ms) };
            let answer = history.store().answer(&wanted, Rows::All, &mut ()).unwrap();
            let merged = answer.table.to_merged(Series::Writes, answer.step_ms, usize::MAX);
            let input = Input { series: vec![Traffic::from(&merged)], ..Input::default() };
            let mut search = Search::new(Background::default());
            search.add(&input);
            let (others, returning) =
                search.finish(&Presence::default(), |_| true, |found| super::returns(&history, found, now_ms));
            let others: Vec<_> = others.iter().map(|finding| (finding.kind, &finding.bucket_ids[..])).collect();
            assert_eq!(others, [(Kind::HotRange, &["c".to_owned()][..])], "{days} days");
            let text = "Every day at 02:00 UTC, since 23 November: writes to a–b rise to 150/s for 30 minutes, 91% of all writes.";
            assert_eq!(returning.iter().map(|one| &one.finding.summary[..]).collect::<Vec<_>>(), [text], "{days} days");
            let latest = start + 7 * DAY_MS + 120 * MINUTE_MS;
            assert_eq!(returning[0].finding.since_unix_ms, latest);
            assert_eq!(returning[0].returns, Returns { every: Every::Day, first_unix_ms: start + 120 * MINUTE_MS });
        }
    }

    #[test]
    fn other_ranges_and_the_whole_series_are_looked_at_in_the_same_way() {
        let (start, job): (_, Job) = (unix_ms(MONDAY), |_| Some((120, 9000)));
        let (_folder, history) = recorded(start, 5, 5, job);
        let (found, now_ms) = hot_range(start, 5, job);
        let is_habit = |change: fn(Found) -> Found| {
            let found = change(found.clone());
            Past::new(&history, &found, now_ms).and_then(|past| past.returns()).is_some()
        };
        assert!(is_habit(|finding| Found { kind: Kind::Surge, bucket_ids: Vec::new(), ..finding }));
        // This range has always been quiet.
        assert!(!is_habit(|finding| Found { bucket_ids: vec!["b".to_owned()], ..finding }));
    }
}
