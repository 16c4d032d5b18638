//! What clients notice of a finding: how the times and errors of their commands compare with the time before it.

use std::{
    collections::BTreeMap,
    ops::{Range, RangeInclusive},
};

use super::{
    Traffic,
    episode::{MIN_WINDOWS, TOLERANCE},
    found::Found,
    input::raft_group,
    numbers::{count, median, rough, seconds},
    rules::{Rule, Test, rules_for},
    words::{duration, percent},
};
use crate::{
    elastickv::{Command, Kind, Outcome, is_request},
    node_metrics::{Commands, Latency, Partial},
    signals::{Measure, Subject, SubjectKind},
    text::listed,
};

/// How many windows before a finding it is compared with.
const BEFORE: usize = 30;
/// So many times more errors than before are the effect of a finding, if at least this part of the requests fails.
const MORE_ERRORS: f64 = 3.0;
const MIN_FAILED: f64 = 0.05;
/// By what factor, and how many milliseconds, the median must rise to be mentioned as the effect of another finding. On a
/// busy machine with two cores, the median of a quiet cluster varied by up to half.
const EFFECT_FACTOR: f64 = 2.0;
const EFFECT_MS: f64 = 5.0;
/// If no command rose by more than this, clients notice nothing. Between the two, nothing is said.
const SAME_FACTOR: f64 = 1.3;
const SAME_MS: f64 = 1.0;
/// A command that is used less does not show what clients wait for.
const MIN_USED: f64 = 0.05;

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

/// The median count in these columns, per second. So the errors of one moment are not those of the whole time.
pub(super) fn rate(commands: &Commands, counts: &[u64], columns: Range<usize>) -> f64 {
    f64::from(median(counts[columns].iter().copied().map(count)) / seconds(commands.step_ms))
}

/// The command of a finding before and during it. `None` if that is not known.
fn compared(commands: &Commands, found: &Found, command: &Command) -> Option<Slower> {
    Slower::new(commands, command, found.leader.as_deref(), &found.before_and_during(commands.ends()))
}

/// Whether a slow command is also slower on the same nodes as before. The metrics of a fast node may only have ended.
pub(super) fn is_slower(commands: &Commands, found: &Found) -> bool {
    let Some(Subject::Command(command)) = &found.subject else { return true };
    compared(commands, found, command).is_none_or(|slower| slower.is_much_slower())
}

/// Whether the requests of a costly command have become much slower than the others. Otherwise, the node is slow.
pub(super) fn is_costly(commands: &Commands, found: &Found) -> bool {
    /// Reads of a hash with 3,000 fields took twenty times as long, and the other commands at most twice.
    const MUCH: f32 = 3.0;
    let Some(Subject::Command(command)) = &found.subject else { return true };
    let others = commands.all().into_iter().filter(|other| other != command && is_request(&other.name));
    let others = median(others.filter_map(|other| Some(compared(commands, found, &other)?.tail_factor())));
    // Large reads are slow at the leader, too. If requests only wait for a slow leader, it answers them quickly.
    let times = found.before_and_during(commands.ends());
    let at = |node| Slower::new(commands, command, Some(node), &times);
    let own = commands.nodes().filter_map(at).map(|own| own.tail_factor()).reduce(f32::min);
    // A command that was not used before has nothing to be compared with. Then it counts if the others are not slow.
    own.map_or(others < MUCH, |own| own >= MUCH * others.max(1.0))
}

impl Found {
    /// The columns that it is compared with and its own, among those with these ends.
    pub(super) fn before_and_during(&self, ends: &[i64]) -> [Range<usize>; 2] {
        let during = self.columns(ends);
        [during.start.saturating_sub(BEFORE)..during.start, during]
    }

    /// Nodes have no times and no errors for the requests of S3 and SQS.
    fn has_measured_clients(&self) -> bool {
        !self.kind.is_local() || !matches!(self.evidence.key_kind, Some(Kind::Object | Kind::Queue | Kind::Raw))
    }
}

/// How long a command takes now, and how long it took before.
pub(crate) struct Slower {
    pub(super) command: Command,
    before: Latency,
    now: Latency,
}

impl Slower {
    /// `None` if there were too few requests. With a node, only those of its clients count. Otherwise, those of all nodes that are
    /// known at both times: a command is not slower because the metrics of a fast node are missing.
    pub(super) fn new(
        commands: &Commands,
        command: &Command,
        node: Option<&str>,
        times: &[Range<usize>; 2],
    ) -> Option<Self> {
        let took = match commands.partial(times).filter(|_| node.is_none()) {
            Some(Partial { measured, .. }) => {
                commands.times_on(command, |node| measured.iter().any(|known| known == node))
            }
            None => commands.times(command, node),
        };
        // Another incident in the time before can have had most of its requests.
        let parts = times[0].clone().step_by(MIN_WINDOWS).map(|first| first..times[0].end.min(first + MIN_WINDOWS));
        let mut parts: Vec<_> = parts.filter_map(|columns| took.latency(columns)).collect();
        parts.sort_by(|a, b| a.median_ms.total_cmp(&b.median_ms));
        let middle = parts.get(parts.len() / 2).copied().filter(|_| parts.len() * MIN_WINDOWS * 2 > times[0].len());
        let (before, now) = (middle.or_else(|| took.latency(times[0].clone()))?, took.latency(times[1].clone())?);
        Some(Self { command: command.clone(), before, now })
    }

    fn factor(&self) -> f64 {
        self.now.median_ms / self.before.median_ms.max(f64::MIN_POSITIVE)
    }

    /// The same for the slowest tenth of the requests, which a pause of the node hits first.
    pub(super) fn tail_factor(&self) -> f32 {
        rough(self.now.p90_ms / self.before.p90_ms.max(f64::MIN_POSITIVE))
    }

    /// Whether the rule for slow commands would say so.
    pub(super) fn is_much_slower(&self) -> bool {
        let is_much =
            |rule: Rule| matches!(rule.test, Test::Worsens { rise } if rough(self.factor()) >= TOLERANCE * rise);
        rules_for(SubjectKind::Command, Measure::Median).any(is_much)
    }

    /// Before and now, milliseconds.
    pub(super) fn medians(&self) -> (f64, f64) {
        (self.before.median_ms, self.now.median_ms)
    }

    pub(super) fn rise_ms(&self) -> f64 {
        self.now.median_ms - self.before.median_ms
    }

    /// Whether clients notice nothing.
    fn is_same(&self) -> bool {
        self.factor() <= SAME_FACTOR || self.rise_ms() <= SAME_MS
    }

    /// For example: "SET takes 180 ms instead of 4 ms".
    pub(crate) fn sentence(&self, takes: &str) -> String {
        let [before, now] = [self.before, self.now].map(|latency| duration(latency.median_ms));
        format!("{} {takes} {now} instead of {before}", self.command.name)
    }
}

/// What clients have waited for since the finding began: "Since then, SET takes 180 ms instead of 4 ms." `None` if that is not
/// known.
pub(super) fn effect(commands: &Commands, of: &Found) -> Option<String> {
    // Only the newest windows say what is so now.
    let Effects { failing, slower, are_same, partial, .. } = Effects::new(commands, of, BEFORE)?;
    // A finding about reads has said it already.
    let note = Partial::note(partial.as_ref().filter(|_| partial != of.evidence.partial));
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

/// Whether the nodes that tell their requests in these `times` still do at the end of the finding. What a node told before it died
/// says nothing about the time after that. `partial` is that of these `times`.
fn is_measured_to_the_end(
    commands: &Commands,
    of: &Found,
    times: &[Range<usize>; 2],
    partial: Option<&Partial>,
) -> bool {
    let ([before, during], ends) = (times.clone(), commands.ends());
    let lag_ms = of.until_unix_ms.unwrap_or(of.evidence.newest_unix_ms).saturating_sub(ends[during.end - 1]);
    let newest = during.end - MIN_WINDOWS..during.end;
    // The metrics of a window can be recorded after its traffic.
    usize::try_from(lag_ms / commands.step_ms.max(1)).unwrap_or_default() < MIN_WINDOWS
        && commands.partial(&[before, during, newest]).as_ref() == partial
}

/// What has changed for clients since a finding began.
pub(crate) struct Effects {
    /// The commands that fail much more often, each with the share of its requests. The largest share first.
    pub(crate) failing: Vec<(String, f64)>,
    /// The commands that take much longer. The one for which all clients together wait most comes first.
    pub(crate) slower: Vec<Slower>,
    /// Whether clients notice nothing.
    pub(crate) are_same: bool,
    /// Whether the times of any requests could be compared, up to the end of the finding.
    pub(crate) has_times: bool,
    /// Which nodes all this is about. `None`: all.
    pub(crate) partial: Option<Partial>,
}

impl Effects {
    /// Compares at most so many of the `newest` windows of the finding with the time before it. `None` if there are too few.
    pub(crate) fn new(commands: &Commands, of: &Found, newest: usize) -> Option<Self> {
        let [before, during] = of.before_and_during(commands.ends());
        let times = [before, during.start.max(during.end.saturating_sub(newest))..during.end];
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
        let has_times = compared.iter().any(|(slower, _)| slower.is_some())
            && of.has_measured_clients()
            && is_measured_to_the_end(commands, of, &times, partial.as_ref());
        let are_same = are_same && has_times;
        let slower = compared.into_iter().filter_map(|(slower, rate)| Some((slower?, *rate)));
        let clearly = slower.filter(|(slower, _)| slower.factor() >= EFFECT_FACTOR && slower.rise_ms() >= EFFECT_MS);
        let mut slower: Vec<_> = clearly.collect();
        slower.sort_by(|a, b| (b.0.rise_ms() * b.1).total_cmp(&(a.0.rise_ms() * a.1)));
        Some(Self {
            failing,
            slower: slower.into_iter().map(|(slower, _)| slower).collect(),
            are_same,
            has_times,
            partial,
        })
    }
}
