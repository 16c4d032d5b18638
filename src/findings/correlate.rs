//! What explains what. This is the only place where one finding changes another.
//!
//! 1. [`reduce`] leaves out what is only another view of the same traffic, and what other data contradicts.
//! 2. [`link`] makes symptoms a part of their cause, and puts causes first.

use std::{cmp::Reverse, collections::BTreeMap, ops::Range};

use super::{
    Severity,
    baseline::typical,
    curve::{Curve, Point},
    effects::{Effects, Election, is_costly, is_slower},
    found::Found,
    keys::stable_length,
    kind::AnyKind as Kind,
    numbers::{permille, rough},
    rules::HOT_SHARE,
};
use crate::{
    elastickv::{HOME, shown},
    matrix::{Series, contains},
    node_metrics::Commands,
    patterns::matches,
    signals::{Measure, Subject},
};

/// What begins within so many windows begins at the same time: nodes end their windows at different moments.
const NEAR: i64 = 3;
/// A symptom begins at most so many windows after its cause, unless that grows. Later, it has another one.
const SOON: i64 = 30;
/// A pattern is no better name than its hottest keys if so few of them have half of what is unusual in it.
const FEW_KEYS: usize = 3;
/// A narrower pattern is the better name if it has so much of that.
const MOST: f64 = 0.75;
/// Most of what nodes count as reads are checks before a write: two for each `SET`, `INCR` or `HSET`, and two more if the key is in
/// another Raft group than the collections. With some tolerance.
const READS_PER_WRITE: f64 = 4.5;

/// What is known besides the findings.
#[derive(Clone, Copy, Default)]
pub(super) struct Context<'a> {
    pub(super) step_ms: i64,
    /// Whether recorded keys were searched.
    pub(super) knows_keys: bool,
    pub(super) commands: Option<&'a Commands>,
    pub(super) elections: &'a [Election],
    /// The patterns that the configuration ignores, or gives a limit of their own.
    pub(super) ignored: &'a [String],
}

/// Leaves out what says nothing new.
pub(super) fn reduce(all: &mut Vec<Found>, context: Context<'_>) {
    all.retain(|found| !context.contradicts(found));
    retain(all, |nth, all| !has_better_name(&all[nth], all));
    // Of two equal ones, the first stays.
    all.sort_by_cached_key(|found| (found.kind, found.repeated().is_some(), Reverse(weight(found))));
    // What may be no warning in the end must not stand for something else.
    let stands_for = |first: &Found, other: &Found| {
        let may_go = first.evidence.is_done_before || context.ignores(first);
        is_duplicate(first, other) && (!may_go || first.name == other.name || first.is_of_keys())
    };
    retain(all, |nth, all| !all[..nth].iter().any(|first| stands_for(first, &all[nth])));
    retain(all, |nth, all| !context.is_surge_of_keys(&all[nth], all));
    retain(all, |nth, all| !all.iter().enumerate().any(|(at, cause)| at != nth && context.hides(cause, &all[nth])));
}

fn retain(all: &mut Vec<Found>, is_kept: impl Fn(usize, &[Found]) -> bool) {
    let kept: Vec<bool> = (0..all.len()).map(|nth| is_kept(nth, all)).collect();
    let mut kept = kept.into_iter();
    all.retain(|_| kept.next() == Some(true));
}

/// Leaves out only the reads that are checks before writes. This needs no evidence.
pub(super) fn remove_checks(all: &mut Vec<Found>, context: Context<'_>) {
    retain(all, |nth, all| !all.iter().any(|writes| context.is_checks(&all[nth], writes)));
}

/// Sets severities and `part_of`, and sorts by importance. `habits` come each day or week, so the waiting that they cause is expected.
pub(super) fn link(all: &mut Vec<Found>, habits: &[&Found], context: Context<'_>) {
    let is_expected = |found: &Found| matches!(found.kind, Kind::Slow | Kind::NodeSlow | Kind::Conflicts);
    all.retain(|found| !habits.iter().any(|habit| is_expected(found) && context.causes(habit, found)));
    let (ignored, others): (Vec<_>, Vec<_>) = all.drain(..).partition(|found| context.ignores(found));
    all.extend(
        others.into_iter().filter(|found| {
            !ignored.iter().any(|cause| context.is_same(cause, found) && found.evidence.limit.is_none())
        }),
    );
    for nth in 0..all.len() {
        if all[nth].evidence.is_done_before && !context.hurts(&all[nth], all) {
            all[nth].severity = Severity::Info;
        }
    }
    // A node is not slow by itself if clients overload it.
    retain(all, |nth, all| {
        all[nth].kind != Kind::NodeSlow
            || !all.iter().chain(&ignored).any(|it| it.kind.is_load() && context.causes(it, &all[nth]))
    });
    all.sort_by_cached_key(cause_first);
    for nth in 0..all.len() {
        let (before, rest) = all.split_at_mut(nth);
        let explains = |cause: &&Found| context.is_same(cause, &rest[0]) || context.causes(cause, &rest[0]);
        let cause = before
            .iter()
            .filter(|cause| cause.severity == Severity::Warning || rest[0].severity == Severity::Info)
            .find(explains);
        let mut loads = before.iter().chain(&ignored).chain(habits.iter().copied()).filter(|it| it.kind.is_load());
        rest[0].evidence.is_no_key_hot = context.knows_keys && !loads.any(|load| overlap(load, &rest[0]));
        rest[0].part_of = cause.map(|cause| cause.part_of.clone().unwrap_or_else(|| cause.id()));
    }
    context.sort(all);
}

/// Each finding comes after all that can explain it. Writes are counted best, so the other series follow them.
fn cause_first(found: &Found) -> impl Ord + use<> {
    let is_of_matrix = found.kind.is_local() || matches!(found.kind, Kind::Surge | Kind::Drop);
    let series = [Series::Writes, Series::Reads, Series::WriteBytes].iter().position(|series| *series == found.series);
    let is_late = is_of_matrix && found.series != Series::Writes;
    let rank = if is_late { found.kind.max(Kind::Surge) } else { found.kind };
    (rank, is_late, series, found.kind, Reverse(permille(found.share)), Reverse(found.since_unix_ms))
}

/// Of several findings of one kind at one time, the one with the highest weight is told.
fn weight(found: &Found) -> (bool, u64) {
    let is_preferred = match found.kind {
        // The table says more than the command, and the cluster more than one node's clients.
        Kind::Costly => matches!(found.subject, Some(Subject::Table { .. })),
        Kind::Slow => found.leader.is_none(),
        _ => found.evidence.limit.is_some(),
    };
    let change = if found.is_of_keys() { 0.0 } else { (found.evidence.value - found.evidence.baseline).abs() };
    // The bits of numbers that are not negative have their order.
    (is_preferred, change.to_bits())
}

fn overlap(a: &Found, b: &Found) -> bool {
    a.since_unix_ms < b.times().end && b.since_unix_ms < a.times().end
}

/// Whether `a` can stand for `b`. What has ended says nothing about what still lasts.
fn covers(a: &Found, b: &Found) -> bool {
    overlap(a, b) && (a.until_unix_ms.is_none() || b.until_unix_ms.is_some())
}

/// The same thing was found twice, or one command is enough to tell it.
fn is_duplicate(first: &Found, other: &Found) -> bool {
    let is_one_for_each_time =
        matches!(other.kind, Kind::HotReads | Kind::Costly | Kind::ScriptsOnFollower) || other.kind.is_harm();
    let is_same_subject = match (text_of(first), text_of(other)) {
        (Some(first_text), Some(text)) => {
            first_text == text && first.evidence.limit.is_some() == other.evidence.limit.is_some()
        }
        _ => first.kind == Kind::NodeSlow && other.kind == Kind::NodeSlow && first.subject == other.subject,
    };
    covers(first, other) && (is_same_subject || is_one_for_each_time && first.kind == other.kind)
}

/// The key or the pattern.
fn text_of(found: &Found) -> Option<String> {
    match found.subject.as_ref()? {
        Subject::Key { key, .. } => Some(shown(key)),
        Subject::Pattern { pattern, .. } => Some(pattern.clone()),
        _ => None,
    }
}

/// Whether `wide` is a pattern that has all keys of `narrow`, and more.
fn is_within(narrow: &Found, wide: &Found) -> bool {
    let Some(Subject::Pattern { pattern, .. }) = &wide.subject else { return false };
    let is_own = narrow.evidence.limit.is_some() || wide.evidence.limit.is_some();
    !is_own
        && overlap(narrow, wide)
        && text_of(narrow).is_some_and(|text| text != *pattern && matches(pattern, text.as_bytes()))
}

/// How much more than its baseline a finding had in this time.
fn excess(found: &Found, times: &Range<i64>) -> f64 {
    found.evidence.curve.between(times).iter().map(|point| point.affected - found.evidence.baseline).sum()
}

/// Which part of that a finding has within a pattern. The requests of scripts can't be divided among their keys,
/// so what nodes have to do counts where both know it.
fn part_of_excess(narrow: &Found, wide: &Found, times: &Range<i64>) -> f64 {
    let Some((own, all)) = narrow.evidence.work.zip(wide.evidence.work) else {
        return excess(narrow, times) / excess(wide, times).max(f64::MIN_POSITIVE);
    };
    (own.rate - own.baseline) / (all.rate - all.baseline).max(f64::MIN_POSITIVE)
}

/// Whether a few keys or a narrower pattern have most of what is unusual in a pattern.
fn has_better_name(wide: &Found, all: &[Found]) -> bool {
    let times = wide.times();
    let narrow = all.iter().filter(|narrow| is_within(narrow, wide) && covers(narrow, wide));
    let parts = narrow.map(|narrow| (narrow, part_of_excess(narrow, wide, &times)));
    let (keys, patterns): (Vec<_>, Vec<_>) = parts.partition(|(narrow, _)| narrow.kind == Kind::HotKey);
    // A job queue also has a few keys that each of its scripts writes. They are no better name for it.
    let mut few = BTreeMap::new();
    for (key, part) in keys.iter().filter(|(key, _)| key.evidence.work.is_none() || wide.evidence.work.is_none()) {
        let most = few.entry(text_of(key)).or_insert(0.0);
        *most = part.max(*most);
    }
    few.len() <= FEW_KEYS && 2.0 * few.values().sum::<f64>() >= 1.0
        || keys.iter().any(|(_, part)| 2.0 * part >= 1.0)
        || wide.kind != Kind::Moving && patterns.iter().any(|(_, part)| *part >= MOST)
}

impl Context<'_> {
    fn windows(&self, windows: i64) -> i64 {
        self.step_ms.saturating_mul(windows)
    }

    fn is_near(&self, a: i64, b: i64, windows: i64) -> bool {
        a.abs_diff(b) <= self.windows(windows).unsigned_abs()
    }

    /// The level of a finding's curve in the windows before a time. `None` if it is not known.
    fn level_before(&self, found: &Found, unix_ms: i64) -> Option<f64> {
        let before = found.evidence.curve.between(&(unix_ms - self.windows(SOON)..unix_ms));
        (!before.is_empty()).then(|| Curve::median(before))
    }

    /// Whether other data says that this is not what it seems.
    fn contradicts(&self, found: &Found) -> bool {
        let (evidence, margin) = (&found.evidence, self.windows(2));
        let is_then =
            |election: &Election| (election.start() - margin..=election.end() + margin).contains(&found.since_unix_ms);
        match (found.kind, self.commands) {
            // If the nodes that tell their requests change all the time, nobody can say whose these are.
            _ if evidence.partial.as_ref().is_some_and(|partial| partial.measured.is_empty()) => true,
            // Scripts can write many more or fewer stored keys for the same requests.
            (Kind::Surge | Kind::Drop, _) if evidence.measure == Some(Measure::WriteRequests) => {
                let (low, high) = if found.kind == Kind::Drop {
                    (found.rate, found.usual_rate)
                } else {
                    (found.usual_rate, found.rate)
                };
                high < 2.0 * low
            }
            // A node that becomes the leader gets the requests of all clients, also of those that nobody has measured.
            (Kind::HotReads | Kind::Costly, _) if evidence.partial.is_some() && self.elections.iter().any(is_then) => {
                true
            }
            (Kind::Costly, Some(commands)) => !is_costly(commands, found),
            (Kind::Slow, Some(commands)) => !is_slower(commands, found),
            _ => false,
        }
    }

    /// Whether `other` is only what `cause` looks like in other counts.
    fn hides(&self, cause: &Found, other: &Found) -> bool {
        let is_of_ranges = !other.is_of_keys() && other.severity == Severity::Warning;
        match (cause.kind, other.kind) {
            (Kind::LeadersApart, _) => cause.severity == Severity::Warning && self.is_failed_writes(cause, other),
            _ if self.is_checks(other, cause) => true,
            // Bookkeeping follows user data.
            _ if other.evidence.is_bookkeeping && !cause.evidence.is_bookkeeping && other.series == cause.series => {
                (cause.kind.is_load() || cause.kind == Kind::Drop) && overlap(cause, other)
            }
            (_, Kind::LeaderSkew) => {
                let times =
                    cause.since_unix_ms - self.windows(NEAR)..=cause.times().end.saturating_add(self.windows(NEAR));
                let has_changed_load =
                    cause.series == Series::Writes && (!cause.bucket_ids.is_empty() || cause.kind == Kind::Drop);
                has_changed_load && other.evidence.has_led_before && times.contains(&other.since_unix_ms)
            }
            (_, Kind::Drop) if cause.kind.is_load() && cause.series == other.series => self.is_end(cause, other),
            // In a surge, small keys can seem to stand out.
            (Kind::Surge, Kind::HotKey) if cause.series == Series::Writes && other.evidence.limit.is_none() => {
                other.share < HOT_SHARE.into() && covers(cause, other)
            }
            _ if is_within(other, cause) => {
                covers(cause, other)
                    && (other.kind != Kind::HotKey || 2.0 * part_of_excess(other, cause, &other.times()) < 1.0)
            }
            _ => {
                cause.is_of_keys() && is_of_ranges && other.series == Series::Writes && self.is_counted_as(cause, other)
            }
        }
    }

    /// Whether a drop is only the end of an incident: at least half is left of what there was before it, or besides it.
    fn is_end(&self, incident: &Found, drop: &Found) -> bool {
        // The baseline follows some windows late.
        let is_then =
            |until: &i64| (-self.windows(NEAR)..=self.windows(4 * NEAR)).contains(&(drop.since_unix_ms - until));
        let Some(until) = incident.until_unix_ms.filter(is_then) else { return false };
        let is_comparable = incident.evidence.measure == drop.evidence.measure && incident.kind.is_local();
        let besides =
            incident.evidence.curve.between(&(until - self.windows(NEAR)..until)).iter().map(|point| point.others);
        let besides = besides.filter(|_| is_comparable).reduce(f64::min);
        self.level_before(drop, incident.since_unix_ms)
            .into_iter()
            .chain(besides)
            .any(|level| 2.0 * drop.evidence.value >= level)
    }

    /// Whether a finding about ranges does not outlast these keys or writes. The ranges stay hot a bit longer, while nodes clean up.
    fn ends_with(&self, ranges: &Found, keys: &Found) -> bool {
        overlap(keys, ranges) && ranges.times().end <= keys.times().end.saturating_add(self.windows(3 * NEAR))
    }

    /// Whether hot keys are the reason for a hot spot in the ranges.
    fn is_counted_as(&self, keys: &Found, ranges: &Found) -> bool {
        let is_then = self.is_near(keys.since_unix_ms, ranges.since_unix_ms, NEAR);
        let is_there = |row: &String| keys.evidence.rows.contains(row);
        let is_shadow = ranges.bucket_ids.iter().all(is_there) || is_then && ranges.bucket_ids.iter().any(is_there);
        (ranges.kind.is_local() || ranges.kind == Kind::Scan) && is_shadow && self.ends_with(ranges, keys)
    }

    /// Whether all writes have only risen because of hot keys: the others have less than doubled.
    fn is_surge_of_keys(&self, surge: &Found, all: &[Found]) -> bool {
        let keys: Vec<_> = all.iter().filter(|keys| keys.is_of_keys() && self.ends_with(surge, keys)).collect();
        let Some(first) = keys.first().filter(|_| (surge.kind, surge.series) == (Kind::Surge, Series::Writes)) else {
            return false;
        };
        let whole = |point: &Point| point.affected + point.others;
        let [before, during] = [surge.since_unix_ms - self.windows(SOON)..surge.since_unix_ms, surge.times()];
        let before: Vec<_> = first.evidence.curve.between(&before).iter().map(|point| rough(whole(point))).collect();
        let too_much =
            first.evidence.curve.between(&during).iter().map(|point| whole(point) - 2.0 * f64::from(typical(&before)));
        before.is_empty() || keys.iter().map(|keys| excess(keys, &during)).sum::<f64>() >= too_much.sum()
    }

    /// Whether counted reads are only the checks that nodes make before these writes.
    fn is_checks(&self, reads: &Found, writes: &Found) -> bool {
        let is_of_matrix =
            |found: &Found| found.kind.is_local() || matches!(found.kind, Kind::Scan | Kind::Surge | Kind::Drop);
        if (reads.series, writes.series) != (Series::Reads, Series::Writes)
            || !is_of_matrix(reads)
            || !is_of_matrix(writes)
        {
            return false;
        }
        let is_over = self.ends_with(reads, writes);
        let change = |found: &Found| found.repeated().unwrap_or(found.rate) - found.usual_rate;
        let is_less = change(reads).abs() <= READS_PER_WRITE * change(writes).abs();
        let is_end = writes.until_unix_ms.is_some_and(|until| self.is_near(reads.since_unix_ms, until, NEAR));
        match (reads.kind == Kind::Drop, writes.kind == Kind::Drop) {
            (true, true) => is_over,
            (false, false) => self.is_near(reads.since_unix_ms, writes.since_unix_ms, NEAR) && is_over && is_less,
            // There are as many checks as before the writes.
            _ => is_end && is_less,
        }
    }

    /// Whether this is only what the failed writes of groups with different leaders look like. Each is counted as a read, and clients
    /// try again. When the groups are together again, the writes come back.
    fn is_failed_writes(&self, apart: &Found, other: &Found) -> bool {
        let (since, near) = (other.since_unix_ms, self.windows(NEAR));
        let is_within =
            apart.start <= other.start && (apart.end.is_empty() || !other.end.is_empty() && other.end <= apart.end);
        let is_here = other.bucket_ids.is_empty() || is_within || contains(&other.start, &other.end, HOME);
        let is_then = (apart.since_unix_ms - near..=apart.times().end.saturating_add(near)).contains(&since);
        match other.kind {
            Kind::Errors => covers(apart, other),
            // If nothing is left, the keys of the home group fail, too.
            Kind::Drop => self.is_near(apart.since_unix_ms, since, NEAR) && other.rate > 0.0,
            kind if !kind.is_local() && !matches!(kind, Kind::Scan | Kind::Surge) || !is_then || !is_here => false,
            _ if !other.series.is_write() => true,
            _ => {
                apart.until_unix_ms.is_some_and(|until| until - near <= since)
                    && self
                        .level_before(other, apart.since_unix_ms - near)
                        .is_some_and(|before| other.rate <= 2.0 * before)
            }
        }
    }

    /// Whether the configuration wants no such finding.
    fn ignores(&self, found: &Found) -> bool {
        let texts = match &found.subject {
            _ if found.evidence.limit.is_some() || !found.kind.is_load() => Vec::new(),
            Some(Subject::Table { table }) => vec![format!("dynamodb://{table}/")],
            Some(Subject::Key { .. } | Subject::Pattern { .. }) => text_of(found).into_iter().collect(),
            _ => Vec::new(),
        };
        let is_ignored = |text: &String| self.ignored.iter().any(|pattern| matches(pattern, text.as_bytes()));
        let keys = &found.evidence.hot_keys;
        let has_only_such_keys =
            found.kind.is_local() && found.evidence.limit.is_none() && !keys.is_empty() && keys.iter().all(is_ignored);
        texts.iter().any(is_ignored) || has_only_such_keys
    }

    /// Whether clients are known to wait longer or to get errors meanwhile.
    fn hurts(&self, found: &Found, all: &[Found]) -> bool {
        let effects = self.commands.and_then(|commands| Effects::new(commands, found, usize::MAX));
        effects.is_some_and(|effects| !effects.failing.is_empty() || !effects.slower.is_empty())
            || all.iter().any(|other| other.kind.is_harm() && overlap(found, other))
    }

    /// Whether `b` is the same incident as `a` in another series.
    fn is_same(&self, a: &Found, b: &Found) -> bool {
        if matches!(a.kind, Kind::HotReads | Kind::Costly | Kind::Scan)
            && a.series == Series::Reads
            && b.series == Series::Reads
        {
            let is_other_table = a.kind != Kind::Scan && b.kind == Kind::Costly && a.subject != b.subject;
            let is_then = a.kind != Kind::Scan || self.is_near(a.since_unix_ms, b.since_unix_ms, 2 * NEAR);
            return b.kind.is_load() && a.kind != b.kind && covers(a, b) && !is_other_table && is_then;
        }
        let is_of_writes = a.kind.is_local() && a.series == Series::Writes && b.series == Series::WriteBytes;
        // Large values of one key can raise the bytes of the whole cluster, or be counted in the range of the collections.
        let are_its_bytes =
            is_of_writes && (b.kind == Kind::Surge || b.kind.is_local() && contains(&b.start, &b.end, HOME));
        let is_same_kind =
            a.kind == b.kind && a.series != b.series && !a.kind.is_harm() || a.kind.is_local() && b.kind.is_local();
        let is_same_place = a.bucket_ids.is_empty() && b.bucket_ids.is_empty()
            || a.bucket_ids.iter().chain(&a.evidence.rows).any(|bucket| b.bucket_ids.contains(bucket));
        // Two keys in one range are two incidents, unless one script writes both, as in a job queue.
        let family =
            |found: &Found| text_of(found).map(|text| text.as_bytes()[..stable_length(text.as_bytes())].to_vec());
        let is_one_script = a.repeated().or(b.repeated()).is_some()
            && family(a).is_some_and(|name| !name.is_empty() && Some(name) == family(b));
        let are_two_keys = a.series == b.series
            && (a.kind == Kind::HotKey && b.kind == Kind::HotKey || b.is_of_keys())
            && !is_one_script;
        // Bytes vary more than requests, so it takes longer until they are surely unusual.
        let is_then = self.is_near(a.since_unix_ms, b.since_unix_ms, if is_of_writes { 2 * NEAR } else { NEAR });
        let is_during =
            is_of_writes && (0..=self.windows(SOON)).contains(&(b.since_unix_ms - a.since_unix_ms)) && covers(a, b);
        (are_its_bytes || is_same_kind && is_same_place && !are_two_keys) && (is_then || is_during)
    }

    /// Whether `symptom` follows from `cause`.
    fn causes(&self, cause: &Found, symptom: &Found) -> bool {
        let is_wait = matches!(symptom.kind, Kind::Slow | Kind::SlowTail | Kind::NodeSlow);
        let is_strain =
            matches!(symptom.kind, Kind::CompactionDebt | Kind::RaftQueue | Kind::NodeBehind | Kind::Conflicts);
        let is_outage = matches!(symptom.kind, Kind::Errors | Kind::Drop);
        let is_then = self.is_near(cause.since_unix_ms, symptom.since_unix_ms, 2 * NEAR);
        let can_cause = match cause.kind {
            Kind::NodeDown | Kind::Elections | Kind::NodeSlow => is_wait || is_strain || is_outage,
            Kind::ScriptsOnFollower => {
                symptom.kind == Kind::Drop || symptom.kind == Kind::Errors && symptom.name == cause.name
            }
            Kind::LeadersApart | Kind::CompactionDebt | Kind::RaftQueue => is_wait,
            // Errors that begin at another time have another cause.
            Kind::Conflicts => is_wait || symptom.kind == Kind::Errors && symptom.series == Series::Writes && is_then,
            Kind::Slow => symptom.kind == Kind::SlowTail,
            kind if kind.is_load() && cause.series.is_write() => {
                is_wait || is_strain || symptom.kind == Kind::Errors && is_then
            }
            kind if kind.is_load() => is_wait || is_outage && is_then,
            _ => false,
        };
        let delay = symptom.since_unix_ms - cause.since_unix_ms;
        let has_grown = || {
            let [halfway, now] = [delay / 2, delay].map(|after| self.level_before(cause, cause.since_unix_ms + after));
            halfway.zip(now).is_some_and(|(halfway, now)| MOST * now >= halfway)
        };
        let is_soon = delay >= -self.windows(2 * NEAR) && (delay <= self.windows(SOON) || has_grown());
        can_cause && cause.kind != symptom.kind && covers(cause, symptom) && is_soon
    }

    /// Warnings that last, then those that have ended, the newest first, then the rest. Among those that last, an outage comes first,
    /// and what is new comes before what people have known for long. Symptoms follow their cause.
    fn sort(&self, all: &mut [Found]) {
        let newest = all
            .iter()
            .filter(|found| found.is_urgent() && found.part_of.is_none())
            .map(|found| found.since_unix_ms)
            .max();
        let place = |found: &Found| {
            let is_outage = found.kind <= Kind::ScriptsOnFollower || found.kind == Kind::Drop;
            let is_old = newest.is_some_and(|newest| !self.is_near(newest, found.since_unix_ms, 3 * NEAR));
            (!is_outage, is_old)
        };
        let causes: Vec<_> =
            all.iter().filter(|found| found.part_of.is_none()).map(|found| (found.id(), place(found))).collect();
        all.sort_by_cached_key(|found| {
            let cause = causes.iter().find(|(id, _)| Some(id) == found.part_of.as_ref());
            let place = cause.map_or_else(|| place(found), |cause| cause.1);
            (found.severity != Severity::Warning, found.until_unix_ms.map(Reverse), place, found.part_of.is_some())
        });
    }
}
