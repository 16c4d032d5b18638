//! What comes at the same time each day or each week, such as a job that runs every night. It is expected, so it is no warning.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use super::{
    Finding, Severity,
    correlate::{self, Context},
    found::Found,
    kind::AnyKind as Kind,
    words::{MAX_NAME, cut, nouns, per_second, percent, preposition, utc},
};
use crate::{
    text::plural,
    times::{DAY_MS, MINUTE_MS},
    words::words,
};

/// A job does not begin at the same second every day. Milliseconds.
pub(crate) const EARLY_OR_LATE_MS: i64 = 15 * MINUTE_MS;

words! {
    /// How often something returns.
    pub enum Every {
        /// Each day at the same time.
        Day = "day",
        /// Each week on the same day, at the same time.
        Week = "week",
    }
}

impl Every {
    pub(crate) const fn days(self) -> i64 {
        match self {
            Self::Day => 1,
            Self::Week => 7,
        }
    }
}

/// Since when something returns, and how often.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Returns {
    /// How often.
    pub every: Every,
    /// When it began for the first time that is known, Unix milliseconds.
    pub first_unix_ms: i64,
}

/// Something that would be a warning if it did not come at the same time each day or each week.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Returning {
    /// What happened the latest time.
    #[serde(flatten)]
    pub finding: Finding,
    /// How often it comes.
    pub returns: Returns,
}

/// Something that the history knows as a habit.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Habit {
    #[serde(flatten)]
    pub(crate) finding: Found,
    pub(crate) returns: Returns,
    /// Whether it did not miss a day (or a week) lately.
    #[serde(skip)]
    pub(crate) always: bool,
}

impl Habit {
    /// Whether both happen to the same keys, at any time.
    fn is_like(&self, other: &Self) -> bool {
        let (a, b) = (&self.finding, &other.finding);
        let is_same_place = a.name == b.name
            || a.kind != Kind::HotKey && a.bucket_ids.iter().any(|bucket| b.bucket_ids.contains(bucket));
        (a.kind, a.series, self.returns.every) == (b.kind, b.series, other.returns.every) && is_same_place
    }
}

/// Lists what happens to the same keys once, with its latest time: a job can run each hour. Sorted like findings: what lasts comes
/// first, then the newest.
pub(crate) fn returning(mut habits: Vec<Habit>, step_ms: i64) -> Vec<Habit> {
    habits.sort_by_key(|habit| Reverse(habit.finding.since_unix_ms));
    // The latest one, and the times of the day.
    let mut listed: Vec<(Habit, Vec<i64>)> = Vec::new();
    for habit in habits {
        let time = habit.finding.since_unix_ms.rem_euclid(DAY_MS);
        let is_near = |other: &i64| (time - other + EARLY_OR_LATE_MS).rem_euclid(DAY_MS) <= 2 * EARLY_OR_LATE_MS;
        match listed.iter_mut().find(|(latest, _)| latest.is_like(&habit)) {
            Some((_, times)) if times.iter().any(is_near) => {}
            Some((_, times)) => times.push(time),
            None => listed.push((habit, vec![time])),
        }
    }
    let mut findings: Vec<Found> = listed.iter().map(|(habit, _)| habit.finding.clone()).collect();
    correlate::link(&mut findings, &[], Context { step_ms, ..Context::default() });
    let returning = findings.into_iter().filter_map(|finding| {
        let is_it = |(habit, _): &&(Habit, _)| habit.finding.is(&finding);
        let (habit, times) = listed.iter().find(is_it)?;
        let (summary, advice) = (summary(habit, times), Vec::new());
        Some(Habit {
            finding: Found { severity: Severity::Info, summary, advice, first_step: None, ..finding },
            ..*habit
        })
    });
    returning.collect()
}

/// For example: "Every day at 02:00 UTC, since 3 December: writes to table orders rise to 400/s for 20 minutes, 35% of all writes."
fn summary(Habit { finding, returns, always }: &Habit, times: &[i64]) -> String {
    let [since, first] = [finding.since_unix_ms, returns.first_unix_ms].map(utc);
    let every = match (returns.every, always) {
        (Every::Day, true) => "Every day".to_owned(),
        (Every::Day, false) => "Most days".to_owned(),
        (Every::Week, true) => since.strftime("Every %A").to_string(),
        (Every::Week, false) => since.strftime("Most %As").to_string(),
    };
    let at = match times {
        [] | [_] => format!("at {}", since.strftime("%H:%M")),
        [one, other] => {
            let [first, second] = [one.min(other), one.max(other)].map(|time| utc(*time).strftime("%H:%M").to_string());
            format!("at {first} and {second}")
        }
        _ => format!("{} times, lately at {}", times.len(), since.strftime("%H:%M")),
    };
    let date = if first.year() == since.year() { "%-d %B" } else { "%-d %B %Y" };
    let (counted, name) = (nouns(finding.series).0, cut(&finding.name, MAX_NAME));
    let what = match finding.kind {
        Kind::Surge | Kind::Drop => format!("all {counted}"),
        Kind::HotReads if finding.is_table() => format!("reads of {name}"),
        Kind::HotReads => format!("reads with {name}"),
        _ => format!("{counted} {} {name}", preposition(finding.series)),
    };
    let change = if finding.kind == Kind::Drop { "fall" } else { "rise" };
    let length = finding.until_unix_ms.map(|until| format!(" for {}", length(until - finding.since_unix_ms)));
    let is_part = !matches!(finding.kind, Kind::Surge | Kind::Drop);
    let share = is_part.then(|| format!(", {} of all {counted}", percent(finding.share)));
    format!(
        "{every} {at} UTC, since {}: {what} {change} to {}{}{}.",
        first.strftime(date),
        per_second(finding.rate, finding.series),
        length.unwrap_or_default(),
        share.unwrap_or_default()
    )
}

/// For example: "20 minutes".
fn length(ms: i64) -> String {
    let (unit_ms, unit) = match ms {
        ..120_000 => (1000, "second"),
        120_000..7_200_000 => (MINUTE_MS, "minute"),
        _ => (60 * MINUTE_MS, "hour"),
    };
    plural(((ms + unit_ms / 2) / unit_ms).unsigned_abs(), unit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{matrix::Series, signals::Subject};

    /// 2026-12-24T02:00:00Z, a Thursday.
    const TODAY: i64 = 1_798_077_600_000;

    /// Something that has come since 3 December. It began so many days and minutes before today's time, and lasted 20 minutes.
    fn habit(kind: Kind, name: &str, (days, minutes): (i64, i64)) -> Habit {
        let since = TODAY - days * DAY_MS - minutes * MINUTE_MS;
        let finding = Found::new(kind, Series::Writes, Subject::Cluster, since, Some(since + 20 * MINUTE_MS));
        let finding = Found { name: name.to_owned(), share: 0.35, rate: 400.0, usual_rate: 5.0, ..finding };
        Habit { finding, returns: Returns { every: Every::Day, first_unix_ms: TODAY - 21 * DAY_MS }, always: true }
    }

    /// What is said about these, in the order of the list.
    fn said(habits: Vec<Habit>) -> Vec<String> {
        let listed = returning(habits, MINUTE_MS);
        assert!(listed.iter().all(|one| one.finding.severity == Severity::Info));
        listed.into_iter().map(|one| one.finding.summary).collect()
    }

    #[test]
    fn the_sentence_says_when_what_and_how_much() {
        let night = habit(Kind::HotRange, "table orders", (0, 0));
        let text = "Every day at 02:00 UTC, since 3 December: writes to table orders rise to 400/s for 20 minutes, 35% of all \
                    writes.";
        assert_eq!(said(vec![night.clone()]), [text]);
        let lasting = Found { until_unix_ms: None, kind: Kind::Surge, ..night.finding };
        let returns = Returns { every: Every::Week, first_unix_ms: TODAY - 364 * DAY_MS };
        let text = "Most Thursdays at 02:00 UTC, since 25 December 2025: all writes rise to 400/s.";
        assert_eq!(said(vec![Habit { finding: lasting, returns, always: false }]), [text]);
    }

    #[test]
    fn what_happens_to_the_same_keys_is_listed_once() {
        let orders = |days, minutes| habit(Kind::HotRange, "table orders", (days, minutes));
        let what = "since 3 December: writes to table orders rise to 400/s for 20 minutes, 35% of all writes.";
        // Yesterday, it began ten minutes earlier.
        assert_eq!(said(vec![orders(1, 10), orders(0, 0)]), [format!("Every day at 02:00 UTC, {what}")]);
        let twice = vec![orders(0, 0), orders(0, 480), orders(1, 0)];
        assert_eq!(said(twice), [format!("Every day at 02:00 and 18:00 UTC, {what}")]);
        let each_hour = (0..30).map(|hour| orders(0, hour * 60)).collect();
        assert_eq!(said(each_hour), [format!("Every day 24 times, lately at 02:00 UTC, {what}")]);
        assert_eq!(said(vec![orders(0, 0), habit(Kind::HotRange, "table users", (1, 0))]).len(), 2);
    }
}
