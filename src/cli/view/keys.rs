//! The hot keys of one row, for people.

use std::{borrow::Cow, io};

use super::{
    answer::node_problems,
    text::{self, rate, wrap},
};
use crate::{
    counts::to_f64,
    elastickv,
    matrix::Unit,
    patterns::shortened,
    query::AboutKeys,
    questions::{HotKeys, Shape, UserKey},
    text::escape,
};

/// The Redis key without any letters.
pub(in crate::cli) const EMPTY: &str = "(empty)";
/// The longest line if there is no terminal. Keys can have thousands of characters.
pub(in crate::cli) const MAX_WIDTH: u16 = 240;
/// Terminal columns of the share, and the spaces between all columns.
const NUMBERS: usize = 14;
/// One key with so much of the requests is worth a word, even if many others have the rest.
const MUCH: f64 = 0.2;
/// Fewer requests don't say how they are spread.
const ENOUGH: u64 = 10;

/// Writes what is missing, whether it is one key or many, and the hottest keys with their share of all requests.
pub fn render(row: &str, hot_keys: &HotKeys, out: &mut impl io::Write) -> io::Result<()> {
    let list = List::new(row, hot_keys.clone(), "the newest window".to_owned(), None);
    list.lines(MAX_WIDTH.into()).iter().try_for_each(|line| writeln!(out, "{line}"))
}

/// The hot keys of a row, and when they were written.
pub(in crate::cli) struct List {
    pub(in crate::cli) row: String,
    pub(in crate::cli) hot_keys: HotKeys,
    /// Such as `the 10s until 15:02:10 UTC`.
    pub(in crate::cli) times: String,
    /// How long that is, to show rates. `None` if it is not known.
    pub(in crate::cli) ms: Option<i64>,
    /// Empty unless they are from the history.
    pub(in crate::cli) about: AboutKeys,
}

impl List {
    pub(in crate::cli) fn new(row: &str, mut hot_keys: HotKeys, times: String, ms: Option<i64>) -> Self {
        // An older daemon knows only how often stored keys were written.
        if hot_keys.total_requests.is_none() {
            hot_keys.users.iter_mut().for_each(|user| user.requests = user.count);
        }
        Self { row: row.to_owned(), hot_keys, times, ms, about: AboutKeys::default() }
    }

    /// The keys of the newest window are only from samples.
    pub(in crate::cli) fn unit(&self) -> Unit {
        let of_window =
            if self.hot_keys.total_requests.is_some() { Unit::EstimatedRequests } else { Unit::StoredWrites };
        self.about.unit.unwrap_or(of_window)
    }

    /// What shares are a part of.
    pub(in crate::cli) fn counted(&self) -> &'static str {
        if self.unit() == Unit::StoredWrites { "stored writes" } else { "requests" }
    }

    /// Says so if an earlier version has recorded keys of this time.
    fn other_unit(&self) -> Option<String> {
        let until = text::instant(self.about.stored_writes_until_unix_ms?);
        let left_out = if self.unit() == Unit::StoredWrites { "" } else { ". That time is left out" };
        Some(format!(
            "until {until}, an earlier version recorded stored writes, not requests: one SET has up to 12{left_out}"
        ))
    }

    pub(in crate::cli) fn lines(&self, width: usize) -> Vec<String> {
        let Self { row, hot_keys, times, ms, about: AboutKeys { coverage, .. } } = self;
        let mut lines = node_problems(&hot_keys.fanout, coverage);
        if hot_keys.degraded {
            let why = "a node was too busy to count all keys, or some keys are too long: a hot key may be missing";
            lines.push(why.to_owned());
        }
        lines.extend(self.other_unit());
        lines.push(format!("{}: {}", escape(row), self.verdict()));
        let mut lines: Vec<_> = lines.iter().flat_map(|line| wrap(line, width)).collect();
        let (ms, counted) = (ms.filter(|_| hot_keys.total_requests.is_some()), self.counted());
        let title = self.unit().as_str().to_uppercase() + if ms.is_some() { "/S" } else { "" };
        let users: Vec<_> = hot_keys.users.iter().filter(|user| user.requests > 0).collect();
        if !users.is_empty() {
            let names: Vec<_> = users.iter().map(|user| name(user).into_owned()).collect();
            let names = shortened(&names, width.saturating_sub(title.len() + NUMBERS).max(12));
            let row = |(name, user): (String, &UserKey)| [name, rate(user.requests, ms), self.share(user.requests)];
            lines.extend(text::lines(["KEY", &title, "SHARE"], names.into_iter().zip(users).map(row), &[1, 2]));
            let note = format!("estimates for {times}: each key has at least this share of the {counted}");
            lines.extend(wrap(&note, width));
        }
        lines.extend(coverage.clone().or_asked(&hot_keys.fanout).count().map(|count| format!("counted on {count}")));
        lines
    }

    /// The share of all requests.
    pub(in crate::cli) fn share(&self, requests: u64) -> String {
        format!("{:.1}%", (100.0 * self.part(requests)).min(100.0))
    }

    fn part(&self, requests: u64) -> f64 {
        to_f64(requests) / to_f64(self.total().max(1))
    }

    fn total(&self) -> u64 {
        self.hot_keys.total_requests.unwrap_or(self.hot_keys.total)
    }

    fn verdict(&self) -> String {
        let HotKeys { total, sample_rate, users, shape, .. } = &self.hot_keys;
        let most = users.iter().map(|user| user.requests).max().unwrap_or_default();
        let one_key = format!("one key has {} of the {}", self.share(most), self.counted());
        let is_much = self.part(most) >= MUCH;
        let text = match shape {
            _ if *total == 0 && self.hot_keys.split_unix_ms.is_some() => {
                "not known: the route was split, and nodes count its keys again only after a restart"
            }
            _ if *total == 0 && self.hot_keys.sub_bucket.is_some() && self.hot_keys.sampled_n > 0 => {
                "many keys: none of the hottest keys of the route is in this part of it"
            }
            _ if *total == 0 => {
                "no keys were written in the newest window. `keyviz-fanout query` shows which range is hot now"
            }
            // Of 16 writes, nodes usually look at one.
            _ if (1..ENOUGH.saturating_mul((*sample_rate).max(1))).contains(&self.total()) => {
                "too few requests to say whether it is one key or many. Try again, or look at a longer time with --from 15m"
            }
            Shape::OneKey => "one key has at least half of the requests. Splitting its range does not help",
            Shape::FewKeys if is_much => return format!("{one_key}, and ten or fewer have at least half"),
            Shape::ManyKeys if is_much => return format!("{one_key}, and many others have the rest"),
            Shape::FewKeys => "few keys: ten or fewer have at least half of the requests",
            Shape::ManyKeys => "many keys: no ten keys have half of the requests",
        };
        text.replace("requests", self.counted())
    }
}

/// What people call it. An older daemon sends only the key.
pub(in crate::cli) fn name(user: &UserKey) -> Cow<'_, str> {
    match (&*user.name, &*user.text) {
        ("" | elastickv::EMPTY, "") => EMPTY.into(),
        ("", key) => escape(key),
        (name, _) => escape(name),
    }
}
