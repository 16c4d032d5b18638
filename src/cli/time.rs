//! Times as the user writes them, for `--from` and `--to`.

use std::{str::FromStr, time::Duration};

use jiff::{
    Timestamp,
    civil::{DateTime, Time},
    tz::TimeZone,
};

use super::{Result, misused, view::text::moment};
use crate::times::DAY_MS;

/// Smaller numbers are seconds, as `date +%s` prints them. As milliseconds, they would all be before 1974.
const FIRST_MS: i64 = 100_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Moment {
    Ago(Duration),
    /// A time of day, UTC.
    Clock(Time),
    At(i64),
}

impl Moment {
    /// This time in Unix milliseconds. A time of day is the last one before `now`.
    pub(super) fn unix_ms(self, now: Timestamp) -> i64 {
        let now_ms = now.as_millisecond();
        match self {
            Self::Ago(span) => now_ms.saturating_sub(i64::try_from(span.as_millis()).unwrap_or(i64::MAX)),
            Self::Clock(time) => {
                let today = now.to_zoned(TimeZone::UTC).date().to_datetime(time).to_zoned(TimeZone::UTC);
                let today = today.map_or(now_ms, |today| today.timestamp().as_millisecond());
                if today > now_ms { today - DAY_MS } else { today }
            }
            Self::At(unix_ms) => unix_ms,
        }
    }
}

/// The time range from `--from` to `--to` in Unix milliseconds. Fails if there can't be data in it: an answer would look as if
/// nothing had happened.
pub(super) fn range(from: Option<Moment>, to: Option<Moment>, now: Timestamp) -> Result<(Option<i64>, Option<i64>)> {
    let from_ms = from.map(|from| from.unix_ms(now));
    let to_ms = to.map(|to| match (to, to.unix_ms(now)) {
        // At 15:10, the range from 15:00 to 15:20 has just begun.
        (Moment::Clock(_), at) if from_ms.is_some_and(|from| at < from) => at + DAY_MS,
        (_, at) => at,
    });
    let now_ms = now.as_millisecond();
    match (from_ms, to_ms) {
        (Some(from), _) if from > now_ms => {
            Err(misused(format!("--from is in the future: {}; here it is {}", moment(from), moment(now_ms))))
        }
        (Some(from), Some(to)) if from >= to => {
            Err(misused(format!("--from ({}) must be before --to ({})", moment(from), moment(to))))
        }
        range => Ok(range),
    }
}

/// The range as parameters of a URL.
pub(super) fn query((from, to): (Option<i64>, Option<i64>)) -> String {
    let times = [("from_unix_ms", from), ("to_unix_ms", to)];
    let times = times.into_iter().filter_map(|(name, time)| Some(format!("{name}={}", time?)));
    times.collect::<Vec<_>>().join("&")
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a time; write 15m (ago), 15:02 or \"2026-11-23 03:00\" (UTC), 2026-11-23T04:00+01:00, or a Unix time; names \
     of time zones are not known here"
)]
pub(super) struct InvalidMoment(String);

impl FromStr for Moment {
    type Err = InvalidMoment;

    fn from_str(text: &str) -> Result<Self, InvalidMoment> {
        if let Ok(number) = text.parse::<i64>() {
            // Minutes without a unit, or a time of day, a year or a date without separators. Nobody means a time in 1970 by these.
            if matches!(number, 2..=2400 | 20_000_101..=20_991_231) {
                return Err(InvalidMoment(text.to_owned()));
            }
            return Ok(Self::At(if number < FIRST_MS { number.saturating_mul(1000) } else { number }));
        }
        if let Ok(at) = text.parse::<Timestamp>() {
            return Ok(Self::At(at.as_millisecond()));
        }
        if let Ok(ago) = humantime::parse_duration(text) {
            return Ok(Self::Ago(ago));
        }
        // The last two would ignore the name of a time zone in brackets.
        let has_zone = text.contains('[');
        let at = || text.parse::<DateTime>().ok()?.to_zoned(TimeZone::UTC).ok();
        let time = || text.parse::<Time>().ok().filter(|_| text.contains(':') && text.len() <= "15:02:00".len());
        let at = || at().map(|at| Self::At(at.timestamp().as_millisecond())).or_else(|| time().map(Self::Clock));
        (!has_zone).then(at).flatten().ok_or_else(|| InvalidMoment(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-11-23T09:10:00Z.
    const NOW: i64 = 1_795_425_000_000;
    const MINUTE: i64 = 60_000;

    fn parse(text: &str) -> Moment {
        text.parse().unwrap_or_else(|error| panic!("{error}"))
    }

    fn range_of(from: &str, to: &str) -> Result<(i64, i64), String> {
        let now = Timestamp::from_millisecond(NOW).unwrap();
        let found = range(Some(parse(from)), Some(parse(to)), now).map_err(|error| error.message)?;
        Ok((found.0.unwrap(), found.1.unwrap()))
    }

    #[test]
    fn a_time_can_be_written_in_several_ways() {
        let now = Timestamp::from_millisecond(NOW).unwrap();
        for (text, expected) in [
            ("15m", NOW - 15 * MINUTE),
            ("2026-11-23T09:00:00Z", NOW - 10 * MINUTE),
            ("2026-11-23T10:00+01:00", NOW - 10 * MINUTE),
            ("2026-11-23 10:00:00+01:00[Europe/Berlin]", NOW - 10 * MINUTE),
            ("2026-11-23 09:00", NOW - 10 * MINUTE),
            ("09:00", NOW - 10 * MINUTE),
            ("09:00:30", NOW - 10 * MINUTE + 30_000),
            ("09:30", NOW + 20 * MINUTE - DAY_MS),
            ("1795424400000", NOW - 10 * MINUTE),
            ("1795424400", NOW - 10 * MINUTE),
            ("0", 0),
        ] {
            assert_eq!(parse(text).unix_ms(now), expected, "{text}");
        }
        for text in ["soon", "2026-11-23 10:00[Europe/Berlin]", "10:00[Europe/Berlin]", "25:00"] {
            let error = text.parse::<Moment>().unwrap_err().to_string();
            assert!(error.starts_with(&format!("{text:?} is not a time")), "{error}");
        }
    }

    #[test]
    fn a_range_of_times_of_day_can_include_midnight_and_now() {
        assert_eq!(range_of("23:50", "00:10"), Ok((NOW - 560 * MINUTE, NOW - 540 * MINUTE)));
        assert_eq!(range_of("09:00", "09:20"), Ok((NOW - 10 * MINUTE, NOW + 10 * MINUTE)));
    }

    #[test]
    fn a_range_without_any_data_is_refused() {
        let future = range_of("2026-11-23 09:11", "2026-11-24").unwrap_err();
        assert_eq!(future, "--from is in the future: 2026-11-23 09:11 UTC; here it is 2026-11-23 09:10 UTC");
        let reversed = range_of("1h", "2h").unwrap_err();
        assert_eq!(reversed, "--from (2026-11-23 08:10 UTC) must be before --to (2026-11-23 07:10 UTC)");
    }
}
