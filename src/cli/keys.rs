//! `keyviz-fanout keys`: shows the hot keys of one row, or of the row with a certain key. People write both as they see them in
//! findings and tables.

use std::{
    cmp::Reverse,
    collections::BTreeSet,
    io::{self, Write},
    iter,
    path::Path,
};

use jiff::{Timestamp, ToSpan};
use serde::Deserialize;
use url::form_urlencoded;

use super::{
    Result,
    args::KeysArgs,
    client::Client,
    failed,
    terminal::width,
    time,
    view::{
        Answer, Row,
        keys::{EMPTY, List, MAX_WIDTH, name},
        text::{moment, rate, span, wrap},
    },
};
use crate::{
    counts::sum,
    elastickv,
    findings::place_of,
    matrix::Series,
    patterns,
    query::AboutKeys,
    questions::{HOT_KEYS_PATH, HotKeys, MATRIX_PATH, MAX_ROWS, NodeQuery, RowName, UserKey},
    session::Role,
    text::{self, escape},
};

/// How many keys are shown.
const SHOWN: usize = 20;
/// How many are searched for a key: all that nodes count.
const SEARCHED: usize = 256;

pub(super) fn keys(args: &KeysArgs, config: Option<&Path>) -> Result {
    let now = Timestamp::now();
    let times = time::range(args.from, args.to, now)?;
    let client = Client::new(&args.daemon, Role::Full, config)?;
    let lists = Lists { client: &client, times };
    let name = &*args.row_or_key;
    let is_virtual = name.strip_prefix("virtual:").is_some_and(|number| number.parse::<u64>().is_ok());
    if is_virtual || name.parse::<RowName>().is_ok() {
        return show(lists.of_row(name, SHOWN)?, None);
    }
    let rows = lists.rows(now)?;
    if let Some(row) = row_with_name(&rows, name) {
        return show(lists.of_row(&row.bucket_id, SHOWN)?, None);
    }
    // What a finding names may have ended a moment ago. Without a history, nobody knows.
    let hour = Lists { client: &client, times: (Some((now - 1.hour()).as_millisecond()), None) };
    let hour = Some(&hour).filter(|_| times == (None, None));
    let wanted = Wanted::new(name);
    // `user:7` can also be the start of `user:70`. But the key itself comes first, even if it was written some time ago.
    for all in [vec![wanted.clone()], wanted.others()] {
        for lists in iter::once(&lists).chain(hour) {
            let search = |wanted: &Wanted| wanted.hottest(lists.of_rows(&wanted.rows(&rows)).ok()?);
            if let Some((list, name, requests)) = all.iter().find_map(search) {
                return show_found(list, &name, requests, &rows, all.iter().any(|wanted| wanted.pattern.is_some()));
            }
        }
    }
    let Some(list) = lists.of_rows(&wanted.rows(&rows))?.into_iter().next() else {
        let (when, query) = match times {
            (None, None) => ("in the last 15 minutes", "`keyviz-fanout query --from 15m`"),
            _ => ("in this time", "`keyviz-fanout query` with the same times"),
        };
        return Err(failed(format!("no range with {name} was written to {when}; {query} shows the rows that were")));
    };
    let headline = format!(
        "{} is not one of the hottest keys in {}, and none of them begins like this. These are the hottest in {}:",
        escape(name),
        list.times,
        place(&list, &rows)
    );
    let has_keys = list.hot_keys.total > 0;
    show(list, has_keys.then_some(&headline))
}

fn show_found(list: List, name: &str, requests: u64, rows: &[Row], is_pattern: bool) -> Result {
    let count = match list.ms {
        Some(_) => format!("{} {}/s", rate(requests, list.ms), list.unit()),
        None => format!("{} {} in {}", rate(requests, None), list.unit(), list.times),
    };
    let (share, counted, place) = (list.share(requests), list.counted(), place(&list, rows));
    let more =
        if is_pattern { ". Only its hottest keys count here; `keyviz-fanout query --by pattern` has all." } else { "" };
    show(list, Some(&format!("{name}: {count}, {share} of the {counted} in {place}{more}")))
}

fn show(mut list: List, headline: Option<&str>) -> Result {
    list.hot_keys.users.truncate(SHOWN);
    let width = width(MAX_WIDTH).into();
    let mut lines: Vec<_> = headline.into_iter().flat_map(|line| wrap(line, width)).collect();
    lines.extend(list.lines(width));
    writeln!(io::stdout(), "{}", lines.join("\n"))?;
    Ok(0)
}

/// The row of a list, and what is counted there.
fn place(list: &List, rows: &[Row]) -> String {
    let place = rows.iter().find(|row| whole(row) == list.row).map(|row| format!(" ({})", row.place().text()));
    escape(&format!("{}{}", list.row, place.unwrap_or_default())).into_owned()
}

/// Asks for the lists of hot keys in a time range. Without times, for those of the newest window.
struct Lists<'a> {
    client: &'a Client,
    times: (Option<i64>, Option<i64>),
}

impl Lists<'_> {
    /// The rows with traffic then, or in the last 15 minutes.
    fn rows(&self, now: Timestamp) -> Result<Vec<Row>> {
        let (from, to_unix_ms) = self.times;
        let from_unix_ms = from.or_else(|| to_unix_ms.is_none().then(|| (now - 15.minutes()).as_millisecond()));
        let query = NodeQuery { series: Series::Writes, from_unix_ms, to_unix_ms, rows: MAX_ROWS };
        Ok(Answer::parse(&self.client.get_ok(MATRIX_PATH, &query.to_string())?).map_err(failed)?.rows)
    }

    fn of_row(&self, row: &str, top: usize) -> Result<List> {
        #[derive(Deserialize)]
        struct Body {
            #[serde(flatten)]
            hot_keys: HotKeys,
            step_ms: Option<i64>,
            #[serde(flatten)]
            about: AboutKeys,
        }
        let mut query = form_urlencoded::Serializer::new(time::query(self.times));
        let query = query.append_pair("bucket_id", row).append_pair("top", &top.to_string()).finish();
        let body = serde_json::from_slice(&self.client.get_ok(HOT_KEYS_PATH, &query)?);
        let Body { hot_keys, step_ms, about } =
            body.map_err(|error| failed(format!("not a list of hot keys: {error}")))?;
        let ms = step_ms.filter(|ms| *ms > 0);
        let until = hot_keys.snapshot_at.strftime("%H:%M:%S UTC");
        let times = match (self.times, ms) {
            ((None, None), Some(ms)) => format!("the {} until {until}", span(ms.unsigned_abs().div_ceil(1000))),
            ((None, None), None) => format!("the newest window, until {until}"),
            ((Some(from), None), _) => format!("the time since {}", moment(from)),
            ((None, Some(to)), _) => format!("the time until {}", moment(to)),
            ((Some(from), Some(to)), _) => format!("{} to {}", moment(from), moment(to)),
        };
        Ok(List { about, ..List::new(row, hot_keys, times, ms) })
    }

    /// The lists of all rows that have one. Fails only if none has.
    fn of_rows(&self, rows: &[String]) -> Result<Vec<List>> {
        let (mut lists, mut first_error) = (Vec::new(), None);
        for row in rows {
            match self.of_row(row, SEARCHED) {
                Ok(list) => lists.push(list),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        first_error.filter(|_| lists.is_empty()).map_or(Ok(lists), Err)
    }
}

/// The hottest row with this name: a bucket id that `query` has shortened, or what tables and findings call the range.
fn row_with_name<'a>(rows: &'a [Row], name: &str) -> Option<&'a Row> {
    let start = name.strip_suffix('…').filter(|name| name.starts_with("route:"));
    let is_named = |row: &&Row| match start {
        Some(start) => row.bucket_id.starts_with(start),
        None => row.place().text() == name || place_of(&row.start, &row.end) == name,
    };
    let one = rows.iter().filter(is_named).max_by_key(|row| row.sum());
    one.or_else(|| {
        // A finding can be about several neighbours.
        let first = rows.iter().filter(|row| name.starts_with(&text::key(&row.start)));
        let mut ranges = first.flat_map(|first| rows.iter().map(move |last| (first, last)));
        let (first, last) = ranges.find(|(first, last)| place_of(&first.start, &last.end) == name)?;
        let is_inside = |row: &&Row| first.start <= row.start && row.start <= last.start;
        rows.iter().filter(is_inside).max_by_key(|row| row.sum())
    })
}

/// The name of a row without its sub-range.
fn whole(row: &Row) -> String {
    let name = row.bucket_id.parse::<RowName>();
    name.map_or_else(|_| row.bucket_id.clone(), |name| RowName { sub_bucket: None, ..name }.to_string())
}

/// A key, or all keys that begin with the same text.
#[derive(Clone)]
struct Wanted {
    /// As in [`UserKey::key`]. Without the last part, it stands for a whole table or bucket.
    key: Vec<u8>,
    /// Everything that begins like this is wanted.
    is_group: bool,
    /// Only the keys of the group that match this.
    pattern: Option<String>,
}

/// How many rows are asked for a key. A key of Redis can be in three: with the other keys of its range, with the
/// collections, and with keys that were written without Redis.
const ROWS: usize = 8;

/// How keys of these protocols begin, and the label of their rows.
const SCHEMES: [(&str, &str); 3] = [("dynamodb://", "dynamo"), ("s3://", "s3"), ("sqs://", "sqs")];

impl Wanted {
    fn new(name: &str) -> Self {
        let pattern = String::from_utf8_lossy(&elastickv::parse_name(name)).into_owned();
        // Tables leave out a shared prefix, and the middle of long names. In the name of a range, the sign stands alone.
        if pattern.contains('*') || pattern.trim_end_matches('…').contains('…') && !pattern.contains(" … ") {
            let pattern = pattern.replace('…', "*");
            let key = pattern.split('*').next().unwrap_or_default().into();
            return Self { key, is_group: true, pattern: Some(pattern) };
        }
        // Long names are cut.
        let (name, is_cut) = name.strip_suffix('…').map_or((name, false), |name| (name, true));
        let name = if name == EMPTY { elastickv::EMPTY } else { name };
        match elastickv::parse_group(name) {
            Some(key) => Self { key, is_group: true, pattern: None },
            None => Self { key: elastickv::parse_name(name), is_group: is_cut, pattern: None },
        }
    }

    /// The same name in the other protocols, and then everything that begins like it. People also call a table, a bucket or a
    /// queue only by its name.
    fn others(&self) -> Vec<Self> {
        if self.is_group || self.key.is_empty() {
            return Vec::new();
        }
        let schemes = SCHEMES.iter().filter(|_| self.label().is_none());
        let named = schemes.map(|(scheme, _)| Self { key: [scheme.as_bytes(), &self.key].concat(), ..self.clone() });
        named.chain([Self { is_group: true, ..self.clone() }]).collect()
    }

    /// The label of its rows, unless it is a key of Redis, or a raw one.
    fn label(&self) -> Option<&'static str> {
        SCHEMES.iter().find(|(scheme, _)| self.key.starts_with(scheme.as_bytes())).map(|(_, label)| *label)
    }

    /// The rows that may count it, without their sub-ranges. Those with the collections are last, then the coldest.
    fn rows(&self, rows: &[Row]) -> Vec<String> {
        let found: BTreeSet<String> = rows.iter().filter(|row| self.may_be_in(row, rows)).map(whole).collect();
        let place = |name: String| {
            let parts = rows.iter().filter(|row| whole(row) == name);
            let has_collections = parts.clone().any(|row| row.place().name().is_some());
            (has_collections, Reverse(sum(parts.map(Row::sum))), name)
        };
        let mut found: Vec<_> = found.into_iter().map(place).filter(|(_, sum, _)| sum.0 > 0).collect();
        found.sort_unstable();
        found.into_iter().take(ROWS).map(|(.., name)| name).collect()
    }

    /// Hashes, sets, tables and the like are counted in the range with their stored keys, strings and lists in the range
    /// with their own name. A `SET` is counted in both.
    fn may_be_in(&self, row: &Row, rows: &[Row]) -> bool {
        let label = row.label.as_deref();
        let has_stored_keys = elastickv::range_name(label, &row.start, &row.end).is_some();
        if self.label().is_some() {
            return label == self.label() || label.is_none() && has_stored_keys;
        }
        if label.is_some_and(|label| SCHEMES.iter().any(|(_, other)| *other == label)) {
            return false;
        }
        // Nodes choose the sub-range by stored key, so where it ends says nothing about the keys of people.
        let starts = rows.iter().filter(|other| other.label == row.label).map(|other| &other.start);
        let is_nearest = starts.filter(|start| **start <= self.key).max() == Some(&row.start);
        let may_be_after = row.bucket_id.contains('#') || row.end.is_empty() || self.key < row.end;
        let begins_there = self.is_group && row.start.starts_with(&self.key);
        (is_nearest && may_be_after) || begins_there || (has_stored_keys && elastickv::may_be_redis(label))
    }

    fn is(&self, user: &UserKey) -> bool {
        let is_part = |rest: &[u8]| self.label().is_some() && matches!(rest.first(), Some(b'/' | b'#'));
        let text = elastickv::unwrapped(&user.key);
        if let Some(pattern) = &self.pattern {
            return patterns::matches(pattern, &text);
        }
        let rest = user.key.strip_prefix(&self.key[..]).or_else(|| text.strip_prefix(&self.key[..]));
        rest.is_some_and(|rest| rest.is_empty() || is_part(rest) || self.is_group)
    }

    /// The list with most requests for it, its name there, and how many requests. Of a group, the list has only its keys.
    fn hottest(&self, lists: Vec<List>) -> Option<(List, String, u64)> {
        let find = |mut list: List| {
            let users: Vec<_> = list.hot_keys.users.iter().filter(|user| self.is(user)).cloned().collect();
            let requests = sum(users.iter().map(|user| user.requests));
            let name = match &users[..] {
                [] => return None,
                [one] => name(one).into_owned(),
                _ if let Some(pattern) = &self.pattern => pattern.clone(),
                _ if self.is_group => elastickv::group_name(&self.key),
                _ => elastickv::name(&self.key, None),
            };
            if self.is_group && users.len() > 1 {
                list.hot_keys.users = users;
            }
            (requests > 0).then(|| (list, escape(&name).into_owned(), requests))
        };
        lists.into_iter().filter_map(find).max_by_key(|(.., requests)| *requests)
    }
}
