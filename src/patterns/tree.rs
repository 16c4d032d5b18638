//! Finds the patterns in the shapes of sampled keys, from left to right.
//!
//! A shape is read in segments, such as `cache:`, `user:` and `*`. Where a segment has a crowd of siblings, such as user names, slugs or
//! languages, they become one `*`. Everything is decided by sightings: in how many windows each key was sampled. Rates would let one
//! hot key decide.
//!
//! The numbers were tried on 23 kinds of keys of five frameworks, with the sampling of a default node, and on real nodes with
//! BullMQ, ioredis, redis-py and boto3.

use std::collections::BTreeMap;

use super::glob::{covers, push};

/// These end a segment. Other punctuation, such as `-`, `_` and `.`, is also inside of names and slugs.
const SEPARATORS: [char; 9] = [':', '/', '|', '#', '=', '{', '}', ',', ';'];

/// A segment is fixed after so many sightings. With fewer, names of users become patterns before their crowd is seen.
pub(super) const FIXED: usize = 4;

/// So many sightings make a `*` of a crowd. A segment with a code such as `en` waits as long, because its crowd may still come.
const VARYING: usize = 8;

/// Fewer siblings are never a crowd.
const CROWD: usize = 4;

/// What is left to read of a shape, and its sightings.
type Rest<'a> = (&'a str, usize);

/// The shapes that go on with each segment.
type Segments<'a> = BTreeMap<&'a str, Vec<Rest<'a>>>;

/// The patterns of these shapes. A pattern can be without a `*`.
pub(super) fn patterns(shapes: &BTreeMap<String, usize>) -> Vec<String> {
    let shapes: Vec<_> = shapes.iter().map(|(shape, sightings)| (shape.as_str(), *sightings)).collect();
    let mut tree = Tree { total: sightings(&shapes), found: BTreeMap::new() };
    tree.grow("", &shapes);
    // A rare variant of a pattern is chance, such as a token that ends with `-`.
    let is_variant =
        |pattern: &str, own: usize| tree.found.iter().any(|(wider, all)| own * 16 < *all && covers(wider, pattern));
    tree.found.iter().filter(|(pattern, own)| !is_variant(pattern, **own)).map(|(pattern, _)| pattern.clone()).collect()
}

struct Tree {
    /// The sightings of all shapes.
    total: usize,
    found: BTreeMap<String, usize>,
}

impl Tree {
    /// Finds the patterns that begin with `prefix`.
    fn grow(&mut self, prefix: &str, shapes: &[Rest<'_>]) {
        if sightings(shapes) < FIXED {
            return;
        }
        let mut segments = Segments::new();
        for &(rest, sightings) in shapes {
            let segment = rest.split_inclusive(SEPARATORS).next().unwrap_or_default();
            segments.entry(segment).or_default().push((&rest[segment.len()..], sightings));
        }
        for head in self.common_heads(prefix, &segments) {
            let after = |&(rest, sightings)| (head_of(rest) == head).then(|| (&rest[head.len()..], sightings));
            self.grow(&joined(prefix, head), &shapes.iter().filter_map(after).collect::<Vec<_>>());
            segments.retain(|segment, _| head_of(segment) != head);
        }
        for (segment, shapes) in self.without_crowds(prefix, segments) {
            let (pattern, sightings) = (joined(prefix, &segment), sightings(&shapes));
            let may_vary = words(&segment).skip(usize::from(prefix.is_empty())).any(is_code);
            if sightings < if may_vary { VARYING } else { FIXED } {
                continue;
            }
            if segment.ends_with(SEPARATORS) {
                self.grow(&pattern, &shapes);
            } else if pattern.contains(char::is_alphabetic) {
                *self.found.entry(pattern).or_default() += sightings;
            }
        }
    }

    /// The first words that many different segments share, such as `profile_` before the names of users. The first words of slugs
    /// are shared, too, but none by many.
    fn common_heads<'a>(&self, prefix: &str, segments: &Segments<'a>) -> Vec<&'a str> {
        let mut heads: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
        let (mut all, mut settled) = (0, 0);
        for (segment, shapes) in segments {
            let (head, sightings) = (heads.entry(head_of(segment)).or_default(), sightings(shapes));
            *head = (head.0 + 1, head.1 + sightings);
            all += sightings;
            settled += if sightings >= FIXED && (segment.contains('*') || segment.ends_with(SEPARATORS)) {
                sightings
            } else {
                0
            };
        }
        // Where the keys of whole applications part, a head need not have a large share.
        let is_fork = prefix.is_empty() || settled * 2 > all;
        let usual = median(heads.values().map(|(segments, _)| *segments));
        heads.retain(|head, (count, sightings)| {
            !head.is_empty()
                && (*count >= 3 + segments.len() / 8
                    || is_fork && *count >= 3 * usual && *sightings * 100 >= self.total)
        });
        heads.into_keys().collect()
    }

    /// Gives the members of each crowd a common segment with a `*`. Siblings are segments that end with the same separator.
    fn without_crowds<'a>(&self, prefix: &str, segments: Segments<'a>) -> BTreeMap<String, Vec<Rest<'a>>> {
        let mut siblings: BTreeMap<&str, Vec<Rest<'_>>> = BTreeMap::new();
        for (segment, shapes) in &segments {
            let (name, separator) = segment.split_at(segment.trim_end_matches(SEPARATORS).len());
            if name.contains(char::is_alphanumeric) {
                siblings.entry(separator).or_default().push((name, sightings(shapes)));
            }
        }
        let mut replaced = BTreeMap::new();
        for (separator, names) in siblings {
            let crowd = self.crowd(prefix, &names);
            let (is_seen_enough, tails) = (sightings(&crowd) >= VARYING, common_tails(&crowd));
            for (name, _) in crowd {
                let tail = tails_of(name).find(|tail| tails.contains(tail)).unwrap_or_default();
                replaced.insert(format!("{name}{separator}"), is_seen_enough.then(|| format!("*{tail}{separator}")));
            }
        }
        let mut joined: BTreeMap<String, Vec<Rest<'a>>> = BTreeMap::new();
        for (segment, shapes) in segments {
            if let Some(segment) = replaced.remove(segment).unwrap_or_else(|| Some(segment.to_owned())) {
                joined.entry(segment).or_default().extend(shapes);
            }
        }
        joined
    }

    /// Those of the siblings that are values of one variable.
    fn crowd<'a>(&self, prefix: &str, names: &[Rest<'a>]) -> Vec<Rest<'a>> {
        let (count, all) = (names.len(), sightings(names));
        let codes: Vec<_> = names.iter().copied().filter(|(name, _)| words(name).next().is_some_and(is_code)).collect();
        if codes.len() >= 3 && codes.len() * 4 >= count * 3 && !prefix.is_empty() {
            return codes;
        }
        // Too cold for a row each: below 1% on average. The more there are, the higher the limit: 29 are always too many.
        let are_cold = count >= CROWD && all * 800 < self.total * count * count.max(8);
        let are_new = count >= 10 && names.iter().filter(|(_, sightings)| *sightings == 1).count() * 2 >= all;
        // The first segment names the application, so there it is enough to be busy.
        let usual = if prefix.is_empty() { 0 } else { median(names.iter().map(|(_, sightings)| *sightings)) };
        let stands_out = |sightings: usize| sightings >= (FIXED + self.total / 100).max(FIXED + 3 * usual);
        names.iter().copied().filter(|(_, sightings)| (are_cold || are_new) && !stands_out(*sightings)).collect()
    }
}

/// The ends that many of a crowd share, such as `.webp`. The `*` reaches up to there.
fn common_tails<'a>(crowd: &[Rest<'a>]) -> Vec<&'a str> {
    let mut tails: BTreeMap<&str, usize> = BTreeMap::new();
    for tail in crowd.iter().flat_map(|(name, _)| tails_of(name)) {
        *tails.entry(tail).or_default() += 1;
    }
    tails.into_iter().filter(|(_, count)| *count >= FIXED + crowd.len() / 8).map(|(tail, _)| tail).collect()
}

/// The ends of a name that begin with punctuation and have a word, the longest first.
fn tails_of(name: &str) -> impl Iterator<Item = &str> {
    let starts = name.match_indices(|c: char| !c.is_alphanumeric() && c != '*').filter(|(at, _)| *at > 0);
    starts.map(|(at, _)| &name[at..]).filter(|tail| tail.contains(char::is_alphabetic))
}

/// The first word of a segment with the punctuation after it, or the letters before a number. Empty if nothing follows them.
fn head_of(segment: &str) -> &str {
    let word = segment.find(|c: char| !c.is_alphabetic() && c != '*').unwrap_or(segment.len());
    match segment[word..].chars().next() {
        Some(next) if next.is_numeric() => &segment[..word],
        Some(next) if !SEPARATORS.contains(&next) => &segment[..word + next.len_utf8()],
        _ => "",
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

/// Whether a word can be the code of a language or a country.
fn is_code(word: &str) -> bool {
    word.len() == 2 && word.bytes().all(|byte| byte.is_ascii_alphabetic())
}

fn joined(prefix: &str, text: &str) -> String {
    let mut pattern = prefix.to_owned();
    push(&mut pattern, text);
    pattern
}

fn sightings(shapes: &[Rest<'_>]) -> usize {
    shapes.iter().map(|(_, sightings)| sightings).sum()
}

fn median(counts: impl Iterator<Item = usize>) -> usize {
    let mut counts: Vec<_> = counts.collect();
    counts.sort_unstable();
    counts.get(counts.len().saturating_sub(1) / 2).copied().unwrap_or_default()
}
