//! Numbers, times and key ranges as the texts about findings have them.

use jiff::{Timestamp, Zoned, tz::TimeZone};

use super::numbers::permille;
use crate::{matrix::Series, text};

/// Longer keys are cut.
pub(super) const MAX_KEY: usize = 40;
/// Longer names are cut. A range has two keys.
pub(crate) const MAX_NAME: usize = 2 * MAX_KEY + 10;

/// What findings call the range from `start` to before `end`.
pub(crate) fn place_of(start: &[u8], end: &[u8]) -> String {
    let is_open = (start.is_empty(), end.is_empty());
    let [start, end] = [start, end].map(|key| cut(&text::key(key), MAX_KEY));
    match is_open {
        (true, true) => "all keys".to_owned(),
        (true, false) => format!("the keys before {end}"),
        (false, true) => format!("the keys from {start} on"),
        (false, false) => format!("{start}–{end}"),
    }
}

/// The first letters, and `…` if there are more.
pub(crate) fn cut(key: &str, length: usize) -> String {
    match key.char_indices().nth(length) {
        Some((cut, _)) => format!("{}…", &key[..cut]),
        None => key.to_owned(),
    }
}

/// What was counted, in the middle and at the start of a sentence.
pub(crate) fn nouns(series: Series) -> (&'static str, &'static str) {
    match series {
        Series::Reads => ("reads", "Reads"),
        Series::Writes => ("writes", "Writes"),
        Series::ReadBytes => ("bytes read", "Bytes read"),
        Series::WriteBytes => ("bytes written", "Bytes written"),
    }
}

pub(crate) fn preposition(series: Series) -> &'static str {
    if series.is_write() { "to" } else { "from" }
}

pub(crate) fn percent(share: f64) -> String {
    format!("{}%", (permille(share) + 5) / 10)
}

/// `12/s`, `2,855/s`, `0.4/s` or `1.5 MB/s`.
pub(crate) fn per_second(rate: f64, series: Series) -> String {
    if matches!(series, Series::Reads | Series::Writes) {
        return format!("{}/s", number(rate));
    }
    let units = [(1e9, "GB"), (1e6, "MB"), (1e3, "kB"), (1.0, "B")];
    let (size, unit) = units.into_iter().find(|(size, _)| rate >= *size).unwrap_or((1.0, "B"));
    format!("{} {unit}/s", number(rate / size))
}

/// `3.8 ms` or `7 s`.
pub(crate) fn duration(ms: f64) -> String {
    if ms < 1000.0 { format!("{} ms", number(ms)) } else { format!("{} s", number(ms / 1000.0)) }
}

/// With one decimal below 10, and with commas from 1,000 on.
pub(crate) fn number(value: f64) -> String {
    if value < 9.95 {
        let text = format!("{value:.1}");
        return text.strip_suffix(".0").map_or(text.clone(), str::to_owned);
    }
    text::thousands(&format!("{value:.0}"))
}

/// All texts about findings are in UTC.
pub(crate) fn utc(unix_ms: i64) -> Zoned {
    Timestamp::from_millisecond(unix_ms).unwrap_or_default().to_zoned(TimeZone::UTC)
}

/// Only the time if it is the day of the newest window.
pub(crate) fn time(unix_ms: i64, newest: i64) -> String {
    let [time, newest] = [unix_ms, newest].map(utc);
    let format = if time.date() == newest.date() { "%H:%M UTC" } else { "%H:%M UTC on %Y-%m-%d" };
    time.strftime(format).to_string()
}
