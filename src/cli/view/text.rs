//! Formats keys, numbers, times and tables as text.

use std::{borrow::Cow, time::Duration};

use comfy_table::{CellAlignment, Table, presets};
use jiff::Timestamp;
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

pub(in crate::cli) use crate::text::date;
pub(in crate::cli) use crate::text::moment;
pub(super) use crate::text::{key, plural, thousands};
use crate::{counts::to_f64, text::escape};

/// Cuts `text` to `width` terminal columns. `…` marks the cut.
pub(super) fn shorten(text: &str, width: usize) -> Cow<'_, str> {
    if text.width() <= width {
        return Cow::Borrowed(text);
    }
    let mut room = width.saturating_sub(1);
    let kept = text.chars().take_while(|c| {
        let needed = c.width().unwrap_or_default();
        let fits = needed <= room;
        room = room.saturating_sub(needed);
        fits
    });
    Cow::Owned(kept.chain(['…']).collect())
}

/// Cuts `text` or adds spaces, so that it takes exactly `width` terminal columns.
pub(super) fn fit(text: &str, width: usize) -> String {
    let short = shorten(text, width);
    let padding = width.saturating_sub(short.width());
    format!("{short}{:padding$}", "")
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates, as it should")]
pub(super) fn round(value: f64) -> u64 {
    value.round() as u64
}

/// A Unix time as `HH:MM:SS` UTC.
pub(in crate::cli) fn clock(unix_ms: i64) -> String {
    Timestamp::from_millisecond(unix_ms)
        .map_or_else(|_| "??:??:??".to_owned(), |time| time.strftime("%H:%M:%S").to_string())
}

/// A Unix time as `HH:MM:SS UTC`, after its date if that is not today.
pub(in crate::cli) fn instant(unix_ms: i64) -> String {
    let day = Some(date(unix_ms)).filter(|day| *day != date(Timestamp::now().as_millisecond()));
    format!("{}{} UTC", day.map_or_else(String::new, |day| day + " "), clock(unix_ms))
}

/// Seconds in the two largest units: `45s`, `2h 5m`, `3d 4h`.
pub(in crate::cli) fn span(seconds: u64) -> String {
    let (minutes, hours, days) = (seconds / 60, seconds / 3600, seconds / 86400);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{seconds}s"),
        (0, 0, _) => format!("{minutes}m {}s", seconds % 60),
        (0, _, _) => format!("{hours}h {}m", minutes % 60),
        _ => format!("{days}d {}h", hours % 24),
    }
}

/// Like [`span`], but below 10 seconds with tenths: `0.1s`.
pub(super) fn brief(time: Duration) -> String {
    if time < Duration::from_secs(10) { format!("{:.1}s", time.as_secs_f64()) } else { span(time.as_secs()) }
}

/// A table without borders. The columns in `right` are aligned to the right.
pub(super) fn table<const N: usize>(
    header: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
    right: &[usize],
) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(header).add_rows(rows);
    for column in right {
        if let Some(column) = table.column_mut(*column) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    table
}

/// The lines of a [`table`], without the spaces around them.
pub(in crate::cli) fn lines<const N: usize>(
    header: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
    right: &[usize],
) -> Vec<String> {
    table(header, rows, right).lines().map(|line| line.trim().to_owned()).collect()
}

/// A count per second. If it is not known how long it took, the count itself.
pub(in crate::cli) fn rate(count: u64, ms: Option<i64>) -> String {
    match ms.filter(|ms| *ms > 0).map(|ms| to_f64(count) * 1000.0 / to_f64(ms.unsigned_abs())) {
        None => thousands(&count),
        Some(rate) if rate < 10.0 => format!("{rate:.1}"),
        Some(rate) => thousands(&round(rate)),
    }
}

/// At most eight of `names`, and how many more there are.
pub(super) fn some_of(names: &[String]) -> String {
    let more = names.len().saturating_sub(8);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    names[..names.len().min(8)].join(", ") + &more
}

/// Names the members that are missing in the list of nodes, and says what to do. `None` if there are none.
pub(in crate::cli) fn unlisted(members: &[String]) -> Option<String> {
    let (verb, names) = (if members.len() == 1 { "is" } else { "are" }, some_of(members));
    let text = format!(
        "{} of the cluster {verb} not asked, because no admin address is known: {}. Add the address to fanout.peers, or \
         check membership.raft and membership.admin_url",
        plural(members.len() as u64, "member"),
        escape(&names)
    );
    (!members.is_empty()).then_some(text)
}

/// How long `at` is before `now`, such as `2h 5m ago`. If the clock was set back and `at` is in the future, `0s ago`.
pub(super) fn ago(at: Timestamp, now: Timestamp) -> String {
    format!("{} ago", span(u64::try_from(now.as_second() - at.as_second()).unwrap_or_default()))
}

/// Breaks `text` at spaces into lines of at most `width` terminal columns. A longer word gets its own line.
pub(in crate::cli) fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.width() + 1 + word.width() <= width => line.extend([" ", word]),
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_text_only_if_it_can_be_printed_and_not_misread() {
        let shown = [&b"user:1"[..], "\u{9375}:1".as_bytes(), b"a\0b", b"\xff", "a\u{202e}b".as_bytes()].map(key);
        assert_eq!(shown, ["user:1", "\u{9375}:1", "0x610062", "0xff", "0x61e280ae62"]);
        let confusing = [&b"0x41"[..], b" ", b"a ", "+\u{221e}".as_bytes()].map(key);
        assert_eq!(confusing, ["0x30783431", "0x20", "0x6120", "0x2be2889e"]);
    }

    #[test]
    fn wide_characters_count_twice() {
        assert_eq!(fit("\u{9375}\u{9375}\u{9375}", 6), "\u{9375}\u{9375}\u{9375}");
        assert_eq!(fit("\u{9375}\u{9375}\u{9375}", 5), "\u{9375}\u{9375}\u{2026}");
        assert_eq!(fit("\u{9375}\u{9375}\u{9375}", 4), "\u{9375}\u{2026} ");
        assert_eq!(fit("ab", 4), "ab  ");
    }

    #[test]
    fn spans_have_two_units() {
        let shown = [0, 59, 60, 3599, 3600, 86399, 86400, 273_600].map(span);
        assert_eq!(shown, ["0s", "59s", "1m 0s", "59m 59s", "1h 0m", "23h 59m", "1d 0h", "3d 4h"]);
        let tenths = [0, 149, 9_940, 10_000, 90_000].map(|ms| brief(Duration::from_millis(ms)));
        assert_eq!(tenths, ["0.0s", "0.1s", "9.9s", "10s", "1m 30s"]);
        let (past, now) = (jiff::Timestamp::UNIX_EPOCH, jiff::Timestamp::from_second(90).unwrap());
        assert_eq!((ago(past, now), ago(now, past)), ("1m 30s ago".into(), "0s ago".into()));
    }

    #[test]
    fn long_lists_are_cut() {
        let names = |count: u32| (1..=count).map(|n| format!("n{n}")).collect::<Vec<_>>();
        assert_eq!((some_of(&names(1)), some_of(&names(8))), ("n1".into(), "n1, n2, n3, n4, n5, n6, n7, n8".into()));
        assert_eq!(some_of(&names(10)), "n1, n2, n3, n4, n5, n6, n7, n8 and 2 more");
    }

    #[test]
    fn wrap_breaks_only_at_spaces() {
        assert_eq!(wrap("a b  c", 3), ["a b", " c"]);
        assert_eq!(wrap("unbreakable a b", 4), ["unbreakable", "a b"]);
        assert_eq!(wrap("\u{9375} \u{9375}", 4), ["\u{9375}", "\u{9375}"]);
        assert_eq!(wrap("", 4), [""]);
    }

    #[test]
    fn times_outside_the_calendar_are_question_marks() {
        assert_eq!((clock(1_795_425_000_000), date(1_795_425_000_000)), ("09:10:00".into(), "2026-11-23".into()));
        assert_eq!((clock(i64::MAX), date(i64::MIN)), ("??:??:??".into(), "????-??-??".into()));
    }
}
