//! The names of rows that stand below each other, with little room. A prefix that nearly all of them share is said once, and a
//! shortened name keeps what tells it from the others.

use std::{cmp::Reverse, collections::BTreeMap, ops::Range};

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use crate::elastickv::{self, PATTERN_ROW, Place};

/// Stands for what is left out. At the start of a name, that is always the shared prefix.
const GAP: char = '…';

/// A shorter prefix, or one of fewer names, saves less than its explanation costs.
const SHORTEST_PREFIX: usize = 4;
const FEWEST_NAMES: usize = 3;

/// Most characters that are kept of a word on each side of a difference. Longer words are usually hashes.
const AROUND: usize = 12;

/// What the keys and patterns of an answer begin with. Empty if they have nothing in common.
#[derive(Debug, Default)]
pub(crate) struct SharedPrefix(String);

impl SharedPrefix {
    /// The longest one of four in five Redis keys and patterns. Tables, buckets and queues are named in another way.
    pub(crate) fn of<'a>(rows: impl IntoIterator<Item = Place<'a>>) -> Self {
        let names: Vec<_> = rows.into_iter().filter(is_named_by_key).map(|place| place.text()).collect();
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for name in &names {
            let fixed = name.split(['*', ' ']).next().unwrap_or_default();
            let ends = fixed.match_indices(|c: char| !c.is_alphanumeric()).map(|(at, sign)| at + sign.len());
            ends.filter(|end| *end < name.len()).for_each(|end| *counts.entry(&name[..end]).or_default() += 1);
        }
        counts.retain(|prefix, count| {
            prefix.len() >= SHORTEST_PREFIX && *count >= FEWEST_NAMES && *count * 5 >= names.len() * 4
        });
        Self(counts.into_keys().max_by_key(|prefix| prefix.len()).unwrap_or_default().to_owned())
    }

    /// The name of a row, without the prefix.
    pub(crate) fn name(&self, row: Place<'_>) -> String {
        let name = row.text();
        let rest = name.strip_prefix(&self.0).filter(|rest| !self.0.is_empty() && !rest.is_empty());
        rest.filter(|_| is_named_by_key(&row)).map(|rest| format!("{GAP}{rest}")).unwrap_or(name)
    }

    /// The line that says it once.
    pub(crate) fn legend(&self) -> Option<String> {
        (!self.0.is_empty()).then(|| format!("{GAP} before a name stands for {}", self.0))
    }
}

fn is_named_by_key(row: &Place<'_>) -> bool {
    (row.bucket_id.starts_with(PATTERN_ROW) || row.bucket_id.starts_with("key:"))
        && elastickv::container(row.start).is_none()
}

/// The same names, each in at most `width` terminal columns.
pub(crate) fn shortened(names: &[String], width: usize) -> Vec<String> {
    let shorten = |name: &String| {
        if name.width() <= width {
            return name.clone();
        }
        let chars: Vec<char> = name.chars().collect();
        let shared = |other: &String| other.chars().zip(&chars).take_while(|(a, b)| a == *b).count();
        let others = names.iter().filter(|other| *other != name);
        let mut differences: Vec<_> = others.map(|other| shared(other).min(chars.len() - 1)).collect();
        // The last one tells it from its nearest neighbour.
        differences.sort_unstable_by_key(|at| Reverse(*at));
        differences.dedup();
        Shortening { kept: vec![false; chars.len()], chars, width }.choose(&differences)
    };
    names.iter().map(shorten).collect()
}

/// A name, and which of its characters are shown.
struct Shortening {
    chars: Vec<char>,
    kept: Vec<bool>,
    width: usize,
}

impl Shortening {
    /// Takes what fits, the most important first. `differences` are the places where other names branch off.
    fn choose(mut self, differences: &[usize]) -> String {
        let length = self.chars.len();
        // After the shared prefix, a second gap would look like a part of it.
        self.keep(0..if self.chars[0] == GAP { 2 } else { 1 });
        for &at in differences {
            self.keep(at..at + 1);
        }
        for word in differences.iter().map(|at| self.word(*at)).collect::<Vec<_>>() {
            // With the signs that end a name, such as `:*`.
            let signs = self.chars[word.end..].iter().all(|c| !c.is_alphanumeric());
            let _whole = signs && self.keep(word.start..length) || self.keep(word);
        }
        for &at in differences {
            (at..self.word(at).end).all(|at| self.keep(at..at + 1));
        }
        (0..length).all(|at| self.keep(at..at + 1));
        self.shown().collect()
    }

    /// The word around a place.
    fn word(&self, at: usize) -> Range<usize> {
        let is_letter = |c: &&char| c.is_alphanumeric();
        let before = self.chars[..at].iter().rev().take(AROUND).take_while(is_letter).count();
        at - before..at + 1 + self.chars[at + 1..].iter().take(AROUND).take_while(is_letter).count()
    }

    /// Shows these characters, too, if they all fit.
    fn keep(&mut self, places: Range<usize>) -> bool {
        let Some(before) = self.kept.get(places.clone()).map(<[bool]>::to_vec) else { return false };
        self.kept[places.clone()].fill(true);
        let fits = self.shown().map(|c| c.width().unwrap_or_default()).sum::<usize>() <= self.width;
        if !fits {
            self.kept[places].copy_from_slice(&before);
        }
        fits
    }

    fn shown(&self) -> impl Iterator<Item = char> {
        let is_kept = |at: usize| self.kept.get(at).copied();
        self.chars.iter().enumerate().filter_map(move |(at, &c)| {
            match (self.kept[at], at.checked_sub(1).and_then(is_kept)) {
                (true, _) => Some(c),
                (false, Some(false)) => None,
                // The gap would be as wide as this character.
                (false, _) if is_kept(at + 1) != Some(false) && c.width() == Some(1) => Some(c),
                (false, _) => Some(GAP),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;
    use crate::patterns::rows::Row;

    fn short(names: &[&str], width: usize) -> Vec<String> {
        shortened(&names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>(), width)
    }

    #[test]
    fn a_shortened_name_keeps_what_tells_it_from_its_neighbours() {
        let names = ["spring:session:sessions:expires:*", "spring:session:sessions:expired:*", "table orders"];
        assert_eq!(short(&names, 20), ["spring:ses…expires:*", "spring:ses…expired:*", "table orders"]);
        assert_eq!(short(&["a-very-long-name-of-its-own:*", "b"], 12), ["a-very-long…", "b"]);
        assert_eq!(short(&["\u{9375}\u{9375}\u{9375}1", "\u{9375}\u{9375}\u{9375}2"], 5), ["\u{9375}…1", "\u{9375}…2"]);
    }

    #[test]
    fn different_names_stay_different_and_fit() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..20 {
            let mut part = |words: &[&'static str]| words[random.usize(..words.len())];
            let mut name = || {
                let (service, kind) =
                    (part(&["billing", "billboard", "search"]), part(&["session", "sessions", "user"]));
                format!("com.example.production.{service}:cache:{kind}:*:{}", part(&["lock", "data", "data:old"]))
            };
            let names: Vec<_> = (0..12).map(|_| name()).collect::<HashSet<_>>().into_iter().collect();
            for width in [1, 16, 30] {
                let short = shortened(&names, width);
                assert!(short.iter().all(|name| name.width() <= width), "{short:?}");
                assert!(width == 1 || short.iter().collect::<HashSet<_>>().len() == names.len(), "{short:?}");
            }
        }
    }

    #[test]
    fn a_prefix_of_nearly_all_names_is_said_once() {
        let shown = |patterns: &[&str]| {
            let rows: Vec<_> = patterns.iter().map(|text| Row::Learned(text).shown(None)).collect();
            let prefix = SharedPrefix::of(rows.iter().map(|row| row.place()));
            rows.iter().map(|row| prefix.name(row.place())).chain(prefix.legend()).collect::<Vec<_>>().join(", ")
        };
        assert_eq!(
            shown(&["shop:eu:cart:*", "shop:eu:*", "shop:eu:user:*", "shop:eu:job:*", "celery", "sqs://mail"]),
            "…cart:*, …*, …user:*, …job:*, celery, queue mail, … before a name stands for shop:eu:"
        );
        assert_eq!(shown(&["shop:a:*", "shop:b:*", "shop:c:*", "job:*"]), "shop:a:*, shop:b:*, shop:c:*, job:*");
    }
}
