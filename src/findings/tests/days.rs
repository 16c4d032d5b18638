//! What takes longer than some windows: ramps, bursts, incidents of days, and what was so before.

use std::sync::Arc;

use super::*;
use crate::{
    findings::{Day, Earlier, Source},
    matrix::Table,
    times::DAY_MS,
};

const HOUR: i64 = 60;
const DAY: i64 = 24 * HOUR;
/// Columns of five minutes keep these tests quick.
const STEP: i64 = 5;

/// The findings of the last of five days with ten ranges. `rate` gets the range, and how many minutes ago it was.
fn found(rate: impl Fn(usize, i64) -> i64) -> Vec<Found> {
    let now = (START / DAY_MS + 5) * DAY_MS;
    let day = |nth: i64| {
        let ends: Vec<_> = (1..=DAY / STEP).map(|column| now - nth * DAY_MS + column * STEP * MINUTE).collect();
        let counts = |row| {
            ends.iter().map(|end| (rate(row, (now - end) / MINUTE) * STEP * 60).unsigned_abs()).collect::<Vec<_>>()
        };
        let meta = |row| Arc::new(RowMeta { bucket_id: format!("route:{row}"), ..RowMeta::default() });
        let (rows, values) = ((0..10).map(meta).collect(), (0..10).flat_map(counts).collect::<Vec<_>>());
        Table {
            nodes: vec![vec![1]; ends.len()],
            marks: vec![0; values.len()],
            notes: vec![crate::matrix::Note::default()],
            ends,
            rows,
            values,
        }
    };
    let earlier = (2..=5)
        .rev()
        .map(|nth| Day::new(now - nth * DAY_MS).with_matrix(Source::Ranges(Series::Writes), &day(nth), STEP * MINUTE));
    let background = Background { earlier: Earlier(earlier.map(Arc::new).collect()), ..Background::default() };
    let today = day(1).to_merged(Series::Writes, Some(STEP * MINUTE), usize::MAX);
    let mut all = find_with(&Input { series: vec![(&today).into()], ..Input::default() }, background);
    for found in &mut all {
        found.since_unix_ms = (now - found.since_unix_ms) / MINUTE / HOUR;
    }
    all
}

/// The kind of each, how many hours ago it began, and whether it is a warning that lasts.
fn told(rate: impl Fn(usize, i64) -> i64) -> Vec<(AnyKind, i64, bool)> {
    found(rate).iter().map(|found| (found.kind, found.since_unix_ms, found.is_urgent())).collect()
}

/// Range 7 has this rate, and the others 10.
fn one(rate: impl Fn(i64) -> i64) -> impl Fn(usize, i64) -> i64 {
    move |row, ago| if row == 7 { rate(ago) } else { 10 }
}

#[test]
fn an_incident_of_days_keeps_its_start_and_its_end_is_no_drop() {
    assert_eq!(told(one(|ago| if ago < 30 * HOUR { 500 } else { 10 })), [(AnyKind::HotRange, 30, true)]);
    assert_eq!(
        told(one(|ago| if (HOUR..30 * HOUR).contains(&ago) { 500 } else { 10 })),
        [(AnyKind::HotRange, 30, false)]
    );
    assert_eq!(told(one(|ago| if ago < 60 * HOUR { 500 } else { 10 })), [(AnyKind::HotRange, 60, true)]);
    assert_eq!(told(|_, ago| if ago < 30 * HOUR { 1 } else { 20 }), [(AnyKind::Drop, 30, true)]);
}

#[test]
fn a_ramp_over_hours_is_a_warning() {
    let found = found(one(|ago| 10 + (490 - 490 * ago / (8 * HOUR)).max(0)));
    assert_eq!((kinds(&found), found[0].usual_rate.round()), (vec!["hot_range".to_owned()], 10.0));
}

#[test]
fn bursts_are_one_warning() {
    let found = found(one(|ago| if ago < 2 * HOUR && ago / STEP % 3 == 0 { 900 } else { 10 }));
    assert_eq!(kinds(&found), ["hot_range"]);
    assert!(found[0].is_urgent() && found[0].summary.contains("in bursts"), "{}", found[0].summary);
}

#[test]
fn what_was_as_high_on_an_earlier_day_is_no_warning() {
    let again = |now| {
        found(one(move |ago| {
            if ago < HOUR {
                now
            } else if ago / HOUR == 80 {
                500
            } else {
                10
            }
        }))
        .remove(0)
    };
    assert_eq!([again(450).severity, again(900).severity], [Severity::Info, Severity::Warning]);
}
