//! What the recorded keys and patterns tell. The counts of ranges can't say as much: all hashes, tables and queues of a cluster are in
//! one range.
//!
//! This file chooses the subjects: single keys, learned patterns, and all keys that begin with the same text. Several of them can be
//! about the same traffic, and `correlate` keeps the one that says most.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    ops::Range,
    sync::Arc,
};

use super::{
    baseline::{Pair, level},
    earlier::{Earlier, Source, Wanted},
    episode::MIN_WINDOWS,
    found::{Found, Line, Work},
    grid::Grid,
    keys::{Keys, Written, stable_length},
    kind::AnyKind as Kind,
    leaders::Groups,
    numbers::{count, size},
    rules::{HOT_SHARE, Rule, few_requests, rules_for},
    timeline::Timeline,
    watch::{LEAST_SHARE, Seen, Watch},
};
use crate::{
    config::Limit,
    elastickv::{self, PATTERN_ROW},
    matrix::Series,
    patterns::matches,
    signals::{Measure, Subject, SubjectKind},
};

/// Keys without a sign that divides their names must have so much in common.
const MIN_PREFIX: usize = 3;
/// How unlikely it must be that the keys of a group are in the lists only by chance, as a natural logarithm. A full list has only
/// eight strings, so several of them can be of the same group. A day has some 10,000 windows with 40 groups each.
const MAX_CHANCE: f32 = -16.0;
/// How many keys of a group the windows before it may have missed.
const MISSED: f32 = 2.0;
/// From so many digits on, a number in a key can be a date or a time.
const DATE_DIGITS: usize = 8;

/// The recorded keys, and the writes of the same time.
pub(super) struct OfKeys<'a> {
    grid: &'a Grid<'a>,
    groups: &'a Groups<'a>,
    keys: &'a Keys<'a>,
    /// All requests in each window.
    totals: Vec<f32>,
    earlier: &'a Earlier,
    is_past: bool,
}

/// One table of keys or patterns, ready to be searched.
struct Searched<'a> {
    keys: &'a Keys<'a>,
    totals: Vec<f32>,
    timeline: Timeline<'a>,
    measure: Measure,
}

impl<'a> OfKeys<'a> {
    pub(super) fn new(
        grid: &'a Grid<'a>,
        groups: &'a Groups<'a>,
        keys: &'a Keys<'a>,
        earlier: &'a Earlier,
        is_past: bool,
    ) -> Self {
        Self { grid, groups, keys, totals: totals(keys, grid), earlier, is_past }
    }

    /// The findings of the keys' requests.
    pub(super) fn find(&self) -> Vec<Found> {
        self.find_in(&self.searched(self.keys))
    }

    /// The same by what nodes have to do. A script that changes one field writes the whole hash, and a write that loses against
    /// another one is repeated. The findings tell the requests all the same.
    pub(super) fn find_repeated(&self, writes: &Keys<'_>) -> Vec<Found> {
        self.find_in(&Searched { measure: Measure::StoredWrites, ..self.searched(writes) })
    }

    fn searched<'t>(&'t self, keys: &'t Keys<'t>) -> Searched<'t> {
        let totals = totals(keys, self.grid);
        let timeline = self.grid.timeline.clone().waking(&totals, few_requests(self.grid.timeline.seconds()));
        Searched { keys, totals, timeline, measure: Measure::WriteRequests }
    }

    fn find_in(&self, table: &Searched<'_>) -> Vec<Found> {
        let (keys, work, mut all) = (table.keys, table.measure == Measure::StoredWrites, Vec::new());
        let (singles, prefixes) = table.candidates();
        for (lineage, members) in table.lineages(&singles) {
            let has = |key: &[u8]| lineage_of(key) == lineage;
            // Only requests are known of earlier days.
            let wanted = (!work).then(|| {
                if members.len() == 1 && lineage == keys.key(members[0]) {
                    Wanted::Row(Source::Keys, &lineage)
                } else {
                    Wanted::Rows(Source::Keys, &has)
                }
            });
            let rates =
                keys.each_window(|window| hottest_of(keys.written(window), &members).map_or(0.0, |key| key.rate));
            for seen in self.watch(table, SubjectKind::Key, &rates, wanted) {
                let hottest =
                    seen.episode.columns.clone().rev().filter_map(|at| hottest_of(keys.written(at), &members));
                let Some(key) = hottest.take(MIN_WINDOWS).max_by(|a, b| a.rate.total_cmp(&b.rate)) else { continue };
                all.extend(self.of_key(keys.key(key.key), &seen, work.then_some(&rates)));
            }
        }
        // Scripts write whole structures. A part of a name, such as the first digit of all new jobs, is none.
        for prefix in prefixes.into_iter().filter(|prefix| !work || stable_length(prefix) == prefix.len()) {
            let group = keys.with_prefix(prefix);
            let rates = keys.rates(&group);
            for seen in self.watch(table, SubjectKind::Pattern, &rates, None) {
                let Some((kind, prefix)) = table.group(&group, &rates, &seen) else { continue };
                let told = self.keys.rates(&self.keys.with_prefix(prefix));
                let subject =
                    Subject::Pattern { pattern: elastickv::group_pattern(prefix), name: elastickv::group_name(prefix) };
                all.push(self.found(kind, &subject, (&told, &self.totals), &seen, work.then_some(&rates)));
            }
        }
        all
    }

    /// The findings of the recorded patterns, and the newest baseline of each. They have all keys, also those that are too rare to be
    /// recorded one by one.
    pub(super) fn find_patterns(&self, patterns: &Keys<'_>) -> (Vec<Found>, Vec<(String, f32)>) {
        let (table, mut all) = (self.searched(patterns), Vec::new());
        let (singles, prefixes) = table.candidates();
        let learned = singles.into_iter().filter_map(|row| {
            let pattern = patterns.meta(row).bucket_id.strip_prefix(PATTERN_ROW).filter(|text| text.contains('*'))?;
            Some((row..row + 1, pattern.to_owned(), patterns.meta(row).place().text()))
        });
        // Patterns end where a part of the name ends.
        let prefixes =
            prefixes.into_iter().filter(|prefix| stable_length(prefix) == prefix.len() && !prefix.contains(&b'*'));
        let wider =
            prefixes.map(|it| (patterns.with_prefix(it), elastickv::group_pattern(it), elastickv::group_name(it)));
        for (rows, pattern, name) in learned.chain(wider) {
            let (rates, has) = (patterns.rates(&rows), |row: &[u8]| matches(&pattern, row));
            for seen in self.watch(&table, SubjectKind::Pattern, &rates, Some(Wanted::Rows(Source::Patterns, &has))) {
                let subject = Subject::Pattern { pattern: pattern.clone(), name: name.clone() };
                all.push(self.found(Kind::HotRange, &subject, (&rates, &table.totals), &seen, None));
            }
        }
        let baseline = |row: usize| {
            Some((patterns.meta(row).bucket_id.clone(), table.baseline(&patterns.rates(&(row..row + 1)))?))
        };
        (all, (0..patterns.len()).filter_map(baseline).collect())
    }

    /// The patterns that are above their own limits.
    pub(super) fn find_limits(&self, limits: &[Limit], patterns: Option<&Keys<'_>>) -> Vec<Found> {
        let (timeline, mut all) = (&self.grid.timeline, Vec::new());
        for Limit { pattern, rate } in limits {
            let sums = |keys: &Keys<'_>| {
                let has: Vec<_> =
                    (0..keys.len()).map(|key| matches(pattern, &elastickv::unwrapped(keys.key(key)))).collect();
                keys.each_window(|at| {
                    keys.written(at).iter().filter(|key| has[key.key]).map(|key| key.rate).sum::<f32>().abs()
                })
            };
            // Each table can only lack something: the one rare keys, the other a pattern that nobody has given it.
            let mut rates = sums(self.keys);
            rates
                .iter_mut()
                .zip(patterns.map(sums).unwrap_or_default())
                .for_each(|(rate, other)| *rate = rate.max(other));
            let (kind, subject) = if pattern.contains('*') {
                (Kind::HotRange, Subject::Pattern { pattern: pattern.clone(), name: elastickv::pattern_name(pattern) })
            } else {
                (
                    Kind::HotKey,
                    Subject::Key { key: pattern.clone().into(), name: elastickv::name(pattern.as_bytes(), None) },
                )
            };
            let limit = count(*rate);
            for seen in Watch::new(Rule::limit(kind, limit), timeline, &rates, &[]).over(&rates, None) {
                let mut found = self.found(kind, &subject, (&rates, &self.totals), &seen, None);
                (found.evidence.limit, found.evidence.is_done_before) = (Some(limit), false);
                all.push(found);
            }
        }
        all
    }

    fn watch(&self, table: &Searched<'_>, of: SubjectKind, rates: &[f32], earlier: Option<Wanted<'_>>) -> Vec<Seen> {
        let hours = earlier.map(|wanted| self.earlier.hours(wanted, table.timeline.ends[0])).unwrap_or_default();
        let watch = |rule| Watch::new(rule, &table.timeline, rates, &hours).over(rates, Some(&table.totals));
        rules_for(of, table.measure).flat_map(watch).collect()
    }

    fn of_key(&self, key: &[u8], seen: &Seen, work: Option<&Vec<f32>>) -> Option<Found> {
        let row =
            Some(self.keys.with_prefix(key)).filter(|rows| !rows.is_empty() && self.keys.key(rows.start) == key)?.start;
        let rates = self.keys.rates(&(row..row + 1));
        Some(self.found(Kind::HotKey, &self.keys.subject(row), (&rates, &self.totals), seen, work))
    }

    /// `rates` and `whole` are requests. `work` is what was watched, if that was something else.
    fn found(
        &self,
        kind: Kind,
        subject: &Subject,
        (rates, whole): (&[f32], &[f32]),
        seen: &Seen,
        work: Option<&Vec<f32>>,
    ) -> Found {
        let (keys, timeline, columns) = (self.keys, &self.grid.timeline, &seen.episode.columns);
        let line = Line {
            subject,
            measure: Measure::WriteRequests,
            timeline,
            values: rates,
            whole: Some(whole),
            is_past: self.is_past,
        };
        let work =
            work.map(|work| Work { rate: level(&work[columns.clone()]).into(), baseline: seen.baseline.value.into() });
        let baseline = work.map_or(seen.baseline.value, |_| level(&rates[timeline.before(columns.start)]));
        let seen = Seen { baseline: Pair { value: baseline, ..seen.baseline }, ..seen.clone() };
        let has = |key: &[u8]| match subject {
            Subject::Pattern { pattern, .. } => matches(pattern, elastickv::shown(key).as_bytes()),
            Subject::Key { key: own, .. } => own == key || **own == *elastickv::unwrapped(key),
            _ => false,
        };
        let is_same = |key: &[u8]| {
            if let Subject::Key { key: own, .. } = subject { lineage_of(own) == lineage_of(key) } else { has(key) }
        };
        let source = if kind == Kind::HotKey { Source::Keys } else { Source::Patterns };
        let extremes = self.earlier.extremes(Wanted::Rows(source, &is_same), seen.since(timeline));
        let mut found = Found::of(kind, Series::Writes, &line, &seen).compared_with(extremes);
        subject.name().unwrap_or_default().clone_into(&mut found.name);
        found.evidence.work = work;
        let Some(hottest) = keys.describe(&mut found, |key| has(keys.key(key)), columns) else { return found };
        let rows = keys.places(hottest, &self.grid.traffic, columns.start + columns.len() / 2);
        found.evidence.rows = rows.iter().map(|row| row.meta.bucket_id.clone()).collect();
        if let Some(row) = rows.first() {
            (found.start, found.end) = (row.meta.start_bytes().to_vec(), row.meta.end_bytes().to_vec());
            found.bucket_ids.push(row.meta.bucket_id.clone());
            self.groups.add_leader(&mut found, [*row].into_iter(), columns);
        }
        if kind == Kind::Moving {
            let hottest = |at: usize| {
                keys.written(at).iter().filter(|key| has(keys.key(key.key))).max_by(|a, b| a.rate.total_cmp(&b.rate))
            };
            let places = hottest(columns.start).zip(hottest(columns.end - 1)).filter(|(from, to)| from.key != to.key);
            Arc::make_mut(&mut found.evidence.curve).moved =
                places.map(|(from, to)| [from, to].map(|key| keys.name(key.key)));
        }
        found
    }
}

/// All requests in each window. Where they are not recorded, the stored writes stand for them.
fn totals(keys: &Keys<'_>, grid: &Grid<'_>) -> Vec<f32> {
    keys.each_window(|at| if keys.totals[at].is_nan() { grid.totals[at] } else { keys.totals[at] })
}

/// `members` are ascending.
fn hottest_of<'w>(written: &'w [Written], members: &[usize]) -> Option<&'w Written> {
    let (first, last) = members.first().zip(members.last())?;
    let near = written[written.partition_point(|key| key.key < *first)..].iter().take_while(|key| key.key <= *last);
    near.filter(|key| members.binary_search(&key.key).is_ok()).max_by(|a, b| a.rate.total_cmp(&b.rate))
}

/// The key without most of its dates and times. A key that gets the next date is the same subject as before.
fn lineage_of(key: &[u8]) -> Vec<u8> {
    /// So many digits stay, because other long numbers are ids.
    const KEPT: usize = 3;
    let is_part = |byte: &u8| byte.is_ascii_digit() || b"-_./T".contains(byte);
    let parts = key.chunk_by(|a, b| is_part(a) == is_part(b)).map(|part| {
        let digits: Vec<_> = (0..part.len()).filter(|at| part[*at].is_ascii_digit()).collect();
        if digits.len() >= DATE_DIGITS { &part[..digits[KEPT]] } else { part }
    });
    parts.flatten().copied().collect()
}

/// Whether keys that begin like this belong together. Otherwise, they are of different applications, tables or buckets.
fn is_name(prefix: &[u8]) -> bool {
    let is_name = match prefix.windows(3).position(|part| part == b"://") {
        Some(scheme) => prefix[scheme + 3..].contains(&b'/'),
        None => stable_length(prefix) > 0 || prefix.len() >= MIN_PREFIX,
    };
    is_name && elastickv::is_group(prefix)
}

impl<'a> Searched<'a> {
    /// The keys and the beginnings of keys that have much of the traffic in several windows. Only these are worth watching.
    fn candidates(&self) -> (BTreeSet<usize>, BTreeSet<&'a [u8]>) {
        let mut seen: HashMap<(Option<usize>, &[u8]), Vec<usize>> = HashMap::new();
        let least = few_requests(self.timeline.seconds());
        for (window, total) in self.totals.iter().enumerate().filter(|(_, total)| **total >= least) {
            let written = self.keys.written(window);
            let singles = written.iter().filter(|key| key.rate >= least.max(LEAST_SHARE * total));
            let mut prefixes = BTreeSet::new();
            self.add_prefixes(written, window, least.max(HOT_SHARE * total), &mut prefixes);
            let all =
                singles.map(|key| (Some(key.key), &[][..])).chain(prefixes.into_iter().map(|prefix| (None, prefix)));
            all.for_each(|candidate| seen.entry(candidate).or_default().push(window));
        }
        let is_often = |windows: &[usize]| {
            windows.windows(MIN_WINDOWS).any(|some| some[MIN_WINDOWS - 1] - some[0] < self.timeline.memory)
        };
        seen.retain(|_, windows| is_often(windows));
        let prefixes = seen.keys().map(|(_, prefix)| *prefix).filter(|prefix| is_name(prefix));
        (
            seen.keys().filter_map(|(key, _)| *key).collect(),
            prefixes.filter(|it| self.keys.with_prefix(it).len() > 1).collect(),
        )
    }

    /// Adds the beginnings of these keys that have at least this rate, from the most general to the most specific.
    fn add_prefixes(&self, written: &[Written], window: usize, least: f32, prefixes: &mut BTreeSet<&'a [u8]>) {
        let Some(group) = written.first().zip(written.last()).map(|(first, last)| first.key..last.key + 1) else {
            return;
        };
        if self.keys.counts(&group, window).sum::<f32>() < least {
            return;
        }
        let prefix = self.keys.common_prefix(&group);
        let ends = (1..=prefix.len()).filter(|end| !prefix[end - 1].is_ascii_alphanumeric());
        prefixes.extend(ends.map(|end| &prefix[..end]));
        if written.len() > 1 {
            prefixes.insert(prefix);
            let next = |key: &Written| self.keys.key(key.key).get(prefix.len());
            let parts = written.chunk_by(|a, b| next(a) == next(b)).filter(|part| part.len() < written.len());
            parts.for_each(|part| self.add_prefixes(part, window, least, prefixes));
        }
    }

    /// For each of these keys, all that differ from it only in a date.
    fn lineages(&self, keys: &BTreeSet<usize>) -> BTreeMap<Vec<u8>, Vec<usize>> {
        let mut all: BTreeMap<_, _> = keys.iter().map(|key| (lineage_of(self.keys.key(*key)), Vec::new())).collect();
        for key in 0..self.keys.len() {
            all.entry(lineage_of(self.keys.key(key))).and_modify(|members| members.push(key));
        }
        all
    }

    /// The baseline after the last window.
    fn baseline(&self, rates: &[f32]) -> Option<f32> {
        let watch = Watch::new(rules_for(SubjectKind::Key, Measure::WriteRequests).next()?, &self.timeline, rates, &[]);
        Some(watch.after(rates, Some(&self.totals)).baseline()?.value)
    }

    /// What kind of finding a hot group is, and how its keys begin. `None` if it only seems to be hot.
    fn group(&self, group: &Range<usize>, rates: &[f32], seen: &Seen) -> Option<(Kind, &'a [u8])> {
        let (columns, prefix) = (&seen.episode.columns, self.keys.common_prefix(group));
        let (before, stable) = (self.timeline.before(columns.start), &prefix[..stable_length(prefix)]);
        let family = Some(self.keys.with_prefix(stable)).filter(|family| !stable.is_empty() && family != group);
        let is_moving = self.is_in_order(group, columns);
        // Keys that begin with the time always have another beginning after a while. Only all of them tell whether there are more.
        let is_new_traffic = family.is_none_or(|family| {
            let more = |rates: &[f32]| level(&rates[columns.clone()]) - level(&rates[before.clone()]);
            !is_moving && 2.0 * more(&self.keys.rates(&family)) >= more(rates)
        });
        // All numbers with leading zeros begin like this: it says nothing.
        let is_padding = prefix[stable.len()..].iter().all(|byte| *byte == b'0');
        let named = if (is_moving || is_padding) && !stable.is_empty() && self.keys.with_prefix(stable) == *group {
            stable
        } else {
            prefix
        };
        let kind = if is_moving { Kind::Moving } else { Kind::HotRange };
        (is_new_traffic && self.chance(group, seen) <= MAX_CHANCE).then_some((kind, named))
    }

    /// How likely it is that these keys have no more requests than usual, as a natural logarithm. Most keys of a list are a sample of
    /// all that were written, and each stands for the requests of many others.
    fn chance(&self, group: &Range<usize>, seen: &Seen) -> f32 {
        let time = &seen.episode.columns;
        let rates = time.clone().flat_map(|window| self.keys.counts(group, window));
        let (sum, squares) =
            rates.fold((f32::EPSILON, 0.0), |(sum, squares), rate| (sum + rate, squares + rate * rate));
        // So many keys with equal counts would be as certain.
        let samples = sum * sum / f32::max(squares, f32::EPSILON);
        // The baseline is only known from a sample, too. Perhaps it has missed some keys.
        let missed = MISSED * squares / sum / size(self.timeline.before(time.start).len().max(1));
        let rise = (sum / ((seen.baseline.value + missed) * size(time.len())).max(f32::EPSILON)).max(1.0);
        // Chernoff's bound for a Poisson distribution.
        -samples * (rise.ln() - 1.0 + 1.0 / rise)
    }

    /// Whether the keys of each window follow those of the window before.
    fn is_in_order(&self, group: &Range<usize>, columns: &Range<usize>) -> bool {
        /// Several clients write at the same time, and a node's list has some older keys. So a quarter at each end is ignored.
        const PART: usize = 4;
        /// So many steps must be in order.
        const MOSTLY: f32 = 0.8;
        let middle = |window: usize| {
            let written = self.keys.written_of(group, window);
            let cut = written.len() / PART;
            Some((written.get(cut)?.key, written.get(written.len() - 1 - cut)?.key))
        };
        let middles: Vec<(usize, usize)> = columns.clone().filter_map(middle).collect();
        let steps = || middles.windows(2);
        let up = size(steps().filter(|step| step[0].1 < step[1].0).count());
        let down = size(steps().filter(|step| step[0].0 > step[1].1).count());
        middles.len() >= MIN_WINDOWS && up.max(down) >= MOSTLY * size(steps().len())
    }
}
