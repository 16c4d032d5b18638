//! Whether people see key ranges or key patterns. A default cluster has one route, so its ranges tell nothing.

use std::collections::BTreeSet;

use surf::StatusCode;

use super::{
    client::Client,
    view::{About, Answer, text::instant},
};
use crate::{
    elastickv::REST_ROW,
    matrix::{MATRIX_PATH, RowName, Series},
};

/// With fewer routes, one of them has all collections, tables, buckets and queues, and the others most of the remaining keys.
const TELLING_ROUTES: usize = 4;

/// Keys are recorded after their window, and those of short windows only now and then. They can lag so many columns, or a minute.
const LAG: i64 = 3;

/// Whether patterns would say more than these ranges. `times` is their part of the query.
pub(super) fn tell_nothing(client: &Client, ranges: &Answer, times: &str) -> bool {
    let all = || Answer::parse(&client.get_ok(MATRIX_PATH, times).ok()?).ok();
    let is_whole_and_few = |all: Answer| all.rows_dropped == 0 && have_few_routes(&all);
    have_few_routes(ranges) && (ranges.rows_dropped == 0 || all().is_some_and(is_whole_and_few))
}

/// The labels and parts of a route don't count, because they follow its stored keys.
fn have_few_routes(ranges: &Answer) -> bool {
    let busy = ranges.rows.iter().filter(|row| row.sum() > 0);
    // A row with another name has several routes.
    let routes: Option<BTreeSet<_>> = busy.map(|row| Some(row.bucket_id.parse::<RowName>().ok()?.route_id)).collect();
    let has_few = routes.is_some_and(|routes| (1..TELLING_ROUTES).contains(&routes.len()));
    has_few && ranges.series == Series::Writes.as_str()
}

/// The answer to a `query` for patterns, in place of these `ranges`. Otherwise, what the user can do to see them.
pub(super) fn patterns(client: &Client, query: &str, ranges: &Answer) -> Result<(Answer, About), Option<String>> {
    let body = match client.get(MATRIX_PATH, query).map_err(|_| None)? {
        (StatusCode::Ok, body) => body,
        (StatusCode::Unauthorized | StatusCode::Forbidden, _) => {
            return Err(Some("with a session of the role full, the rows would be key patterns".to_owned()));
        }
        (StatusCode::NotFound, _) => {
            return Err(Some("no key patterns are recorded for this time; `query --by pattern` says why".to_owned()));
        }
        _ => return Err(None),
    };
    let (patterns, about) = (rest_last(Answer::parse(&body).map_err(|_| None)?), About::read(&body));
    let ([first, last], [oldest, newest]) = (ends(&patterns).ok_or(None)?, ends(ranges).ok_or(None)?);
    let note = (lags(oldest, first, &patterns) || lags(last, newest, &patterns))
        .then(|| format!("patterns are known from {} to {}; --by range shows more", instant(first), instant(last)));
    Ok((patterns, about.with_note(note)))
}

/// Whether `patterns` can be shown as the present, which is the end of `ranges`.
pub(super) fn are_current(patterns: &Answer, ranges: &Answer) -> bool {
    ends(patterns).zip(ends(ranges)).is_some_and(|([_, last], [_, newest])| !lags(last, newest, patterns))
}

/// The daemon orders rows by their keys, and the rest has none.
pub(super) fn rest_last(mut answer: Answer) -> Answer {
    answer.rows.sort_by_key(|row| row.bucket_id == REST_ROW);
    answer
}

fn ends(answer: &Answer) -> Option<[i64; 2]> {
    Some([*answer.column_unix_ms.first()?, *answer.column_unix_ms.last()?])
}

fn lags(earlier: i64, later: i64, patterns: &Answer) -> bool {
    later.saturating_sub(earlier) > patterns.step_ms.unwrap_or_default().saturating_mul(LAG).max(60_000)
}
