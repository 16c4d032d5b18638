//! What the commands of clients tell besides the matrix: reads, errors and latency. Nodes count most reads only there.
//!
//! **Hot reads**: one command, or one DynamoDB table, is read at three times its usual rate or more, and has at least 20% of all
//! reads. Nodes don't count which keys are read, so this is the most that can be said. If the checks that some reads make
//! show where the keys are, the range is named, too.
//!
//! **Errors**: a command fails at three times its usual rate or more, and at least 5% of its requests fail. For Redis, wrong
//! requests of clients count, too, because nodes don't tell them apart.
//!
//! **Slow**: a command takes five times its usual time or more, at least 20 ms, and no warning about hot keys or ranges
//! explains it.
//!
//! They also tell the effect of other findings: what clients have waited for since they began.
//!
//! **If only some nodes tell their requests**, each sentence says which ones it is about, and names the others. A node that becomes
//! the leader gets the requests of all clients, so more reads or more errors on it are no finding if they began with an election.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Range, RangeInclusive},
    slice,
};

use super::curve::during;
use super::summary::{MAX_NAME, advice, change, cut, end, number, per_second, percent, time};
use super::surge::Level;
use super::{Finding, Grid, Kind, MIN_WINDOWS, Severity, Traffic, count, median, raft_group, seconds, size};
use crate::{
    elastickv::{Command, Outcome, Protocol, Scope, is_read, is_request},
    matrix::Series,
    node_metrics::{Commands, Latency, Partial},
    text::{escape, listed},
};

/// How many windows before an incident say what is usual.
pub(super) const BEFORE: usize = 30;

/// The least share of all reads that hot reads have.
const MIN_READS: f64 = 0.2;
/// Fewer reads than this are no load, requests per second. A small cluster answers thousands.
const MIN_MORE_READS: f64 = 20.0;
/// The least part of a command's requests that fail.
const MIN_FAILED: f64 = 0.05;
/// So many times more errors than before are the effect of another finding.
const MORE_ERRORS: f64 = 3.0;

/// By what factor the median time must rise to be a finding of its own.
const MIN_FACTOR: f64 = 5.0;
/// Nobody is paged for less, milliseconds.
const MIN_MS: f64 = 20.0;
/// By what factor, and how many milliseconds, the median must rise to be mentioned as the effect of another finding. On a
/// busy machine with two cores, the median of a quiet cluster varied by up to half.
const EFFECT_FACTOR: f64 = 2.0;
const EFFECT_MS: f64 = 5.0;
/// If no command rose by more than this, clients notice nothing. Between the two, nothing is said.
const SAME_FACTOR: f64 = 1.3;
const SAME_MS: f64 = 1.0;
/// A command that is used less does not show what clients wait for.
const MIN_USED: f64 = 0.05;

/// Adds what the commands of clients tell. The findings must be joined, and again after this. `returning` are those that are no
/// warnings because they come each day or week. `None` if the writes could not be searched: then nobody knows why commands are slow.
/// `elections` are the times in which a Raft group may have got another leader.
pub(crate) fn add_commands(
    findings: &mut Vec<Finding>,
    returning: Option<&[Finding]>,
    commands: &Commands,
    elections: &[Election],
    is_past: bool,
) {
    findings.extend(hot_reads(commands, findings, elections, is_past));
    findings.extend(errors(commands, findings, elections, is_past));
    if let Some(returning) = returning {
        let known = [findings, returning].concat();
        findings.extend(slow(commands, &known, is_past));
    }
}

/// Says what clients have waited for since each incident began. `findings` must be joined.
pub(crate) fn add_effects(findings: &mut [Finding], commands: &Commands) {
    for finding in findings {
        let is_known = !matches!(finding.kind, Kind::LeadersApart | Kind::Drop | Kind::Errors | Kind::Slow);
        if finding.severity == Severity::Warning && finding.part_of.is_none() && is_known {
            let effect = effect(commands, finding).map(|effect| format!(" {effect}"));
            finding.summary.extend(effect);
        }
    }
}

/// The time in which an election took place, Unix milliseconds.
pub(crate) type Election = RangeInclusive<i64>;

/// The elections that the Raft terms in `traffic` show. Without traffic, no term is known, so such a time can be long.
pub(crate) fn elections(traffic: &Traffic<'_>) -> Vec<Election> {
    let mut terms: BTreeMap<(u64, u64), Range<usize>> = BTreeMap::new();
    for (row, group) in traffic.rows.iter().filter_map(|row| Some((row, raft_group(row)?))) {
        for (columns, term) in row.leader_terms.runs().filter(|(_, term)| *term != 0) {
            let known = terms.entry((group, term)).or_insert(columns.clone());
            *known = known.start.min(columns.start)..known.end.max(columns.end);
        }
    }
    let pairs = terms.iter().zip(terms.iter().skip(1)).filter(|(((group, _), _), ((same, _), _))| group == same);
    let between = |((_, old), (_, new)): ((_, &Range<usize>), (_, &Range<usize>))| {
        let [last, first] = [old.end - 1, new.start].map(|column| traffic.column_unix_ms[column]);
        last.min(first)..=last.max(first)
    };
    pairs.map(between).collect()
}

/// Whether a rise may only mean that requests have moved here from a node that does not tell them.
fn may_have_moved(commands: &Commands, finding: &Finding, elections: &[Election]) -> bool {
    // A window for the matrix and one for the metrics, which are read at other times.
    let margin = 2 * commands.step_ms;
    let is_near =
        |election: &Election| (election.start() - margin..=election.end() + margin).contains(&finding.since_unix_ms);
    partial_during(commands, finding).is_some() && elections.iter().any(is_near)
}

/// Whose requests are known while a finding lasts. `None` if those of all nodes are.
pub(crate) fn partial_during(commands: &Commands, finding: &Finding) -> Option<Partial> {
    commands.partial(slice::from_ref(&during(finding, commands.ends())))
}

/// At most one for each time: the command or the table that rose most.
fn hot_reads(commands: &Commands, known: &[Finding], elections: &[Election], is_past: bool) -> Vec<Finding> {
    let all = commands.counts(|requests| requests.are_reads() && !matches!(requests.scope, Scope::Table(_)));
    let redis = commands.all().into_iter().filter(|command| command.protocol == Protocol::Redis);
    let tables: BTreeSet<&str> = commands.tables().collect();
    let tables = tables.into_iter().map(|table| format!("table {table}"));
    let mut found: Vec<Finding> = Vec::new();
    for name in redis.map(|command| command.name).chain(tables) {
        let counts = commands.counts(|requests| requests.are_reads_of(&name));
        for (finding, columns) in rises(commands, Kind::HotReads, &counts, &counts, is_past) {
            let share = finding.rate / rate(commands, &all, columns).max(f64::MIN_POSITIVE);
            let is_much = share >= MIN_READS && finding.rate - finding.usual_rate >= MIN_MORE_READS;
            if is_much && !may_have_moved(commands, &finding, elections) {
                found.push(Finding { name: name.clone(), share: share.min(1.0), ..finding });
            }
        }
    }
    found.sort_by(|a, b| (b.rate - b.usual_rate).total_cmp(&(a.rate - a.usual_rate)));
    let newest = commands.ends().last().copied().unwrap_or_default();
    one_for_each_time(found, |finding| {
        let name = cut(&finding.name, MAX_NAME);
        let is_place =
            |other: &&Finding| other.series == Series::Reads && other.kind == Kind::HotRange && other.overlaps(finding);
        let place = known.iter().find(is_place).map(|place| format!(" Most are in {}.", cut(&place.name, MAX_NAME)));
        let (what, place) = if name.starts_with("table ") { ("Reads of", None) } else { ("Reads with", place) };
        let partial = partial_during(commands, finding);
        format!(
            "{}: {} of all reads{}.{}{}{}",
            change(finding, &format!("{what} {name}"), newest),
            percent(finding.share),
            Partial::on(partial.as_ref()),
            place.unwrap_or_default(),
            end(finding, "ended", newest),
            Partial::note(partial.as_ref())
        )
    })
}

/// At most one for each time: the command that fails most. Nothing if `known` findings say why commands fail.
fn errors(commands: &Commands, known: &[Finding], elections: &[Election], is_past: bool) -> Vec<Finding> {
    let mut found: Vec<Finding> = Vec::new();
    for command in commands.all().into_iter().filter(|command| is_request(&command.name)) {
        let all = commands.counts(|requests| command.includes(requests));
        let failed = commands.counts(|requests| command.includes(requests) && requests.outcome == Outcome::Failed);
        for (finding, columns) in rises(commands, Kind::Errors, &failed, &failed, is_past) {
            let all_before = rate(commands, &all, before(columns.start));
            let share = finding.rate / rate(commands, &all, columns).max(f64::MIN_POSITIVE);
            // If more requests come to a node, more of them fail there, but not a larger part.
            let is_larger_part = all_before > 0.0 && share >= MORE_ERRORS * finding.usual_rate / all_before;
            let is_explained = known.iter().any(|other| other.kind == Kind::LeadersApart && other.hides(&finding))
                || !is_larger_part && may_have_moved(commands, &finding, elections);
            if share >= MIN_FAILED && !is_explained {
                let (name, series) = (command.name.clone(), series(&command));
                found.push(Finding { name, series, share: share.min(1.0), ..finding });
            }
        }
    }
    found.sort_by(|a, b| b.rate.total_cmp(&a.rate));
    let newest = commands.ends().last().copied().unwrap_or_default();
    one_for_each_time(found, |finding| {
        let partial = partial_during(commands, finding);
        let (on, note) = (Partial::on(partial.as_ref()), Partial::note(partial.as_ref()));
        let requests = format!("{} of all {} requests{on}", percent(finding.share), finding.name);
        let (at, failed) = (time(finding.since_unix_ms, newest), per_second(finding.rate, finding.series));
        if finding.until_unix_ms.is_none() {
            return format!("Clients get errors: {requests} have failed since {at}, {failed}.{note}");
        }
        format!("Clients got errors: {requests} failed from {at} on, {failed}.{}{note}", end(finding, "ended", newest))
    })
}

/// The first of `found` for each time, so the order decides which one is kept. Each gets its sentence and its advice.
fn one_for_each_time(found: Vec<Finding>, summary: impl Fn(&Finding) -> String) -> Vec<Finding> {
    let mut kept: Vec<Finding> = Vec::new();
    for mut finding in found {
        if !kept.iter().any(|other| other.hides(&finding)) {
            finding.summary = summary(&finding);
            finding.advice = advice(&finding, None);
            kept.push(finding);
        }
    }
    kept
}

/// Reads or writes.
fn series(command: &Command) -> Series {
    if is_read(&command.name) { Series::Reads } else { Series::Writes }
}

/// Times when `values` were far above the usual ones, with the rates of `counts`. Both have one number for each column.
fn rises(
    commands: &Commands,
    kind: Kind,
    values: &[u64],
    counts: &[u64],
    is_past: bool,
) -> Vec<(Finding, Range<usize>)> {
    // If more nodes tell their requests than before, these only seem to become more.
    let nodes = commands.column_nodes();
    let traffic = Traffic {
        series: Series::Reads,
        column_unix_ms: commands.ends(),
        column_nodes: &nodes,
        step_ms: Some(commands.step_ms),
        rows: &[],
    };
    let mut grid = Grid::new(&traffic, 0, |_| true);
    grid.totals = values.iter().take(grid.timeline.len()).copied().map(count).collect();
    let mut level = Level::new(&grid);
    for (column, total) in grid.totals.iter().enumerate() {
        level.look_at(column, *total, grid.timeline.breaks[column]);
    }
    let periods = level.finish().into_iter().filter(|period| period.kind == Kind::Surge);
    let found = periods.map(|period| {
        let (since, until) = grid.timeline.times(&period.columns);
        let finding = Finding::new(kind, Series::Reads, since, (!period.lasts || is_past).then_some(until));
        let usual_rate = rate(commands, counts, before(period.columns.start));
        let rate = rate(commands, counts, period.columns.clone());
        (Finding { rate, usual_rate, ..finding }, period.columns)
    });
    // If the nodes that tell their requests change all the time, nobody can say whose these are.
    let has_node = |finding: &Finding| partial_during(commands, finding).is_none_or(|some| !some.measured.is_empty());
    found.filter(|(finding, _)| has_node(finding)).collect()
}

/// The columns that say what was usual before.
fn before(start: usize) -> Range<usize> {
    start.saturating_sub(BEFORE)..start
}

/// The usual count in these columns, per second.
pub(super) fn rate(commands: &Commands, counts: &[u64], columns: Range<usize>) -> f64 {
    f64::from(median(counts[columns].iter().copied().map(count)) / seconds(commands.step_ms))
}

/// The mean count in these columns, per second.
pub(super) fn mean_rate(commands: &Commands, counts: &[u64], columns: Range<usize>) -> f64 {
    let windows = size(columns.len());
    f64::from(counts[columns].iter().copied().map(count).sum::<f32>() / windows / seconds(commands.step_ms))
}

/// How long a command takes now, and how long it took before.
pub(crate) struct Slower {
    command: String,
    before: Latency,
    now: Latency,
}

impl Slower {
    /// `None` if there were too few requests. With a node, only those of its clients count. Otherwise, those of all nodes that are
    /// known at both times: a command is not slower because the metrics of a fast node are missing.
    fn new(commands: &Commands, command: &Command, node: Option<&str>, times: &[Range<usize>; 2]) -> Option<Self> {
        let took = match commands.partial(times).filter(|_| node.is_none()) {
            Some(Partial { measured, .. }) => {
                commands.times_on(command, |node| measured.iter().any(|known| known == node))
            }
            None => commands.times(command, node),
        };
        let (before, now) = (took.latency(times[0].clone())?, took.latency(times[1].clone())?);
        Some(Self { command: command.name.clone(), before, now })
    }

    fn factor(&self) -> f64 {
        self.now.median_ms / self.before.median_ms.max(f64::MIN_POSITIVE)
    }

    fn rise_ms(&self) -> f64 {
        self.now.median_ms - self.before.median_ms
    }

    /// Whether clients notice nothing.
    fn is_same(&self) -> bool {
        self.factor() <= SAME_FACTOR || self.rise_ms() <= SAME_MS
    }

    /// For example: "SET takes 180 ms instead of 4 ms".
    pub(crate) fn sentence(&self, takes: &str) -> String {
        let [before, now] = [self.before, self.now].map(|latency| match latency.median_ms {
            ms if ms < 1000.0 => format!("{} ms", number(ms)),
            ms => format!("{} s", number(ms / 1000.0)),
        });
        format!("{} {takes} {now} instead of {before}", self.command)
    }
}

/// At most one for each time: the command for which clients wait longest. If only one node is slow, most clients notice
/// nothing, so each node is also looked at alone. `known` are the findings about hot traffic, also those that come each day or week.
fn slow(commands: &Commands, known: &[Finding], is_past: bool) -> Vec<Finding> {
    let is_hot =
        |finding: &Finding| matches!(finding.kind, Kind::HotKey | Kind::HotRange | Kind::Moving | Kind::HotReads);
    let is_cause = |finding: &Finding| {
        let is_busy = is_hot(finding) || matches!(finding.kind, Kind::Scan | Kind::Surge | Kind::LeadersApart);
        is_busy && finding.severity == Severity::Warning
    };
    let newest = commands.ends().last().copied().unwrap_or_default();
    let mut slowest: Vec<Finding> = Vec::new();
    for nodes in [vec![None], commands.nodes().map(Some).collect()] {
        let mut found: Vec<(Finding, Slower, Whose)> = Vec::new();
        for command in commands.all().into_iter().filter(|command| is_request(&command.name)) {
            found.extend(nodes.iter().flat_map(|node| times_of(commands, &command, *node, is_past)));
        }
        found.sort_by(|a, b| b.1.rise_ms().total_cmp(&a.1.rise_ms()));
        for (mut finding, slower, Whose { clients, others }) in found {
            let is_explained = known.iter().any(|other| is_cause(other) && other.hides(&finding));
            if is_explained || slowest.iter().any(|slow| slow.hides(&finding)) {
                continue;
            }
            let is_quiet = !known.iter().any(|other| is_hot(other) && other.overlaps(&finding));
            finding.summary = format!(
                "{clients}{} since {}{}.{others}{}",
                slower.sentence(if finding.until_unix_ms.is_none() { "has taken" } else { "took" }),
                time(finding.since_unix_ms, newest),
                if is_quiet { ", and no key is hot" } else { "" },
                end(&finding, "ended", newest)
            );
            finding.advice = advice(&finding, None);
            slowest.push(finding);
        }
    }
    slowest
}

/// Who waits for a slow command, in words.
struct Whose {
    /// For example "For clients of n1, ". Empty if all do.
    clients: String,
    /// What is known about the other nodes.
    others: String,
}

/// When this command was slow, and what is known about the other nodes.
fn times_of(
    commands: &Commands,
    command: &Command,
    node: Option<&str>,
    is_past: bool,
) -> Vec<(Finding, Slower, Whose)> {
    let counts = commands.counts(|requests| command.includes(requests));
    let rises = rises(commands, Kind::Slow, &medians(commands, command, node), &counts, is_past);
    let found = rises.into_iter().filter_map(|(finding, columns)| {
        let times = [before(columns.start), columns];
        let slower = Slower::new(commands, command, node, &times)?;
        let others = commands.nodes().filter(|other| node.is_some_and(|node| node != *other));
        let others: Vec<_> = others.map(|other| Slower::new(commands, command, Some(other), &times)).collect();
        let are_others_slow = others.iter().flatten().any(|other| other.factor() >= EFFECT_FACTOR);
        if slower.factor() < MIN_FACTOR || slower.now.median_ms < MIN_MS || are_others_slow {
            return None;
        }
        let are_same = node.is_some() && others.iter().all(|other| other.as_ref().is_some_and(Slower::is_same));
        let partial = commands.partial(&times);
        let others = match &partial {
            None if are_same => " The other nodes are as fast as before.".to_owned(),
            partial => Partial::note(partial.as_ref()),
        };
        let clients = node.map(|node| escape(node).into_owned()).or_else(|| Some(listed(&partial?.measured)));
        let clients = clients.map_or_else(String::new, |nodes| format!("For clients of {nodes}, "));
        let (name, leader) = (command.name.clone(), node.map(str::to_owned));
        Some((Finding { name, series: series(command), leader, ..finding }, slower, Whose { clients, others }))
    });
    found.collect()
}

/// The median time of each column, in microseconds. If there were too few requests, those of the columns before count, too.
fn medians(commands: &Commands, command: &Command, node: Option<&str>) -> Vec<u64> {
    /// How many columns are taken together at most.
    const TOGETHER: usize = 5;
    let (times, mut last) = (commands.times(command, node), 0);
    let median = |column: usize| {
        let latency = (0..TOGETHER).find_map(|back| times.latency(column.saturating_sub(back)..column + 1));
        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "times are at most a minute")]
        let median = latency.map(|latency| (latency.median_ms * 1000.0) as u64);
        last = median.unwrap_or(last);
        last
    };
    (0..commands.ends().len()).map(median).collect()
}

/// What clients have waited for since the finding began: "Since then, SET takes 180 ms instead of 4 ms." `None` if that is not
/// known.
fn effect(commands: &Commands, of: &Finding) -> Option<String> {
    // Only the newest windows say what is so now.
    let Effects { failing, slower, are_same, partial } = Effects::new(commands, of, BEFORE)?;
    // A finding about reads has said it already.
    let note = Some(Partial::note(partial.as_ref())).filter(|note| !of.summary.contains(note)).unwrap_or_default();
    let on = Partial::on(partial.as_ref());
    let (when, take, fail, wait) = match of.until_unix_ms {
        None => ("Since then", "takes", "fail", "wait"),
        Some(_) => ("During this time", "took", "failed", "waited"),
    };
    // An error is worse than a slow answer.
    if let Some((command, share)) = failing.first() {
        return Some(format!("{when}, {} of all {command} requests{on} {fail}.{note}", percent(*share)));
    }
    if let Some(slower) = slower.first() {
        return Some(format!("{when}, {}{on}.{note}", slower.sentence(take)));
    }
    let whose = partial.map_or_else(String::new, |partial| format!(" of {}", listed(&partial.measured)));
    are_same.then(|| format!("Clients{whose} {wait} no longer than before.{note}"))
}

/// What has changed for clients since a finding began.
pub(crate) struct Effects {
    /// The commands that fail much more often, each with the share of its requests. The largest share first.
    pub(crate) failing: Vec<(String, f64)>,
    /// The commands that take much longer. The one for which all clients together wait most comes first.
    pub(crate) slower: Vec<Slower>,
    /// Whether clients notice nothing.
    pub(crate) are_same: bool,
    /// Which nodes all this is about. `None`: all.
    pub(crate) partial: Option<Partial>,
}

impl Effects {
    /// Compares at most so many of the `newest` windows of the finding with the time before it. `None` if there are too few.
    pub(crate) fn new(commands: &Commands, of: &Finding, newest: usize) -> Option<Self> {
        let columns = during(of, commands.ends());
        let times = [before(columns.start), columns.start.max(columns.end.saturating_sub(newest))..columns.end];
        let partial = commands.partial(&times);
        let has_no_node = partial.as_ref().is_some_and(|partial| partial.measured.is_empty());
        if has_no_node || times.iter().any(|columns| columns.len() < MIN_WINDOWS) {
            return None;
        }
        let rates = |command: &Command, outcomes: &[Outcome]| {
            let counts = commands.counts(|requests| command.includes(requests) && outcomes.contains(&requests.outcome));
            times.clone().map(|columns| rate(commands, &counts, columns))
        };
        let all = commands.all().into_iter().filter(|command| is_request(&command.name));
        let all: Vec<_> = all.map(|command| (rates(&command, &Outcome::ALL), command)).collect();
        let sums = [0, 1].map(|time| all.iter().map(|(rates, _)| rates[time]).sum::<f64>());
        let is_used = |rates: &[f64; 2]| (0..2).any(|time| rates[time] > 0.0 && rates[time] >= MIN_USED * sums[time]);
        let used: Vec<_> = all.iter().filter(|(rates, _)| is_used(rates)).collect();
        let failing = used.iter().filter_map(|([_, now], command)| {
            let failed = rates(command, &[Outcome::Failed]);
            let share = failed[1] / now.max(f64::MIN_POSITIVE);
            (share >= MIN_FAILED && failed[1] >= MORE_ERRORS * failed[0]).then(|| (command.name.clone(), share))
        });
        let mut failing: Vec<_> = failing.collect();
        failing.sort_by(|a, b| b.1.total_cmp(&a.1));
        let compared = used.iter().map(|([_, now], command)| (Slower::new(commands, command, None, &times), now));
        let compared: Vec<_> = compared.collect();
        // If a command has no time any more, it may hang.
        let are_same = compared.iter().all(|(slower, _)| slower.as_ref().is_some_and(Slower::is_same));
        let are_same = are_same && !compared.is_empty();
        let slower = compared.into_iter().filter_map(|(slower, rate)| Some((slower?, *rate)));
        let clearly = slower.filter(|(slower, _)| slower.factor() >= EFFECT_FACTOR && slower.rise_ms() >= EFFECT_MS);
        let mut slower: Vec<_> = clearly.collect();
        slower.sort_by(|a, b| (b.0.rise_ms() * b.1).total_cmp(&(a.0.rise_ms() * a.1)));
        Some(Self { failing, slower: slower.into_iter().map(|(slower, _)| slower).collect(), are_same, partial })
    }
}
