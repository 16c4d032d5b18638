//! What the signals of commands, tables and nodes tell. Each signal gets the rules that the table has for it.
//!
//! Two findings follow from others: which node is slow, and that scripts fail because they are sent to a follower.

use std::{collections::BTreeMap, ops::Range, slice, sync::Arc};

use super::{
    Cluster,
    curve::{Curve, Point},
    earlier::{Day, Earlier, Wanted},
    effects::{Slower, rate},
    found::{Found, Line},
    kind::AnyKind as Kind,
    numbers::{median, rough},
    rules::{Rule, Test, Whole, few_requests, rules_for},
    timeline::Timeline,
    watch::Watch,
};
use crate::{
    elastickv::{Command, Outcome, Protocol, Requests, is_read, is_request, is_script},
    matrix::Series,
    node_metrics::Commands,
    signals::{Measure, Signal, Signals, Subject},
};

/// A node is slow if most of its commands are so many times slower. On a busy machine, they were twice as slow.
const SLOW_NODE: f32 = 3.0;
const WELL: f32 = 2.0;

/// The nodes' metrics in the searched time.
pub(crate) struct Metrics {
    pub(crate) signals: Signals,
    pub(crate) commands: Commands,
    /// As in [`Input`](super::Input).
    pub(crate) is_past: bool,
}

/// A command that is slow or fails in the newest window, but has not for long enough.
pub(super) struct Beginning {
    pub(super) kind: Kind,
    pub(super) command: String,
}

type Id = (Subject, Measure);

/// All signals as numbers. NaN: not known.
struct Lines<'a> {
    metrics: &'a Metrics,
    ends: Vec<i64>,
    /// How many nodes have told their requests in each column.
    nodes: Vec<u32>,
    values: BTreeMap<Id, Vec<f32>>,
}

impl Metrics {
    fn lines(&self) -> Lines<'_> {
        let ends: Vec<i64> = self.signals.signals.iter().take(1).flat_map(Signal::points).map(|(end, _)| end).collect();
        let told = self.commands.column_nodes();
        let nodes: Vec<u32> =
            ends.iter().map(|end| self.commands.ends().binary_search(end).map_or(0, |at| told[at])).collect();
        // Earlier daemons have recorded only the requests.
        let time_spent = self.signals.find(&Subject::Cluster, Measure::TimeSpent);
        let has_health = |column: usize| time_spent.is_some_and(|signal| signal.values[column].is_some());
        let line = |signal: &Signal| {
            // Findings speak of the nodes that tell their counts, and say which these are. So no count of theirs is 0.
            let is_count = signal.measure.is_rate() && !matches!(signal.subject, Subject::Node { .. });
            let is_of_requests = matches!(signal.measure, Measure::Requests | Measure::Failed | Measure::ReadRequests);
            let is_zero = |column: usize| is_count && nodes[column] > 0 && (is_of_requests || has_health(column));
            let none = |column: usize| if is_zero(column) { 0.0 } else { f32::NAN };
            signal.values.iter().enumerate().map(|(column, value)| value.map_or_else(|| none(column), rough)).collect()
        };
        let values = self.signals.signals.iter().map(|signal| ((signal.subject.clone(), signal.measure), line(signal)));
        Lines { metrics: self, values: values.collect(), ends, nodes }
    }

    /// Adds their levels to a day.
    pub(crate) fn add_to(&self, mut day: Day) -> Day {
        let lines = self.lines();
        for signal in &self.signals.signals {
            day.add_signal(signal, &lines.ends, &lines.values[&(signal.subject.clone(), signal.measure)]);
        }
        day
    }

    /// The findings, and what has just begun to harm clients.
    pub(super) fn find(&self, cluster: &Cluster, earlier: &Earlier) -> (Vec<Found>, Option<Beginning>) {
        let lines = self.lines();
        let timeline = Timeline::of_columns(&lines.ends, &lines.nodes, Some(self.commands.step_ms), 0);
        let requests = lines.values.get(&(Subject::Cluster, Measure::Requests)).map_or(&[][..], Vec::as_slice);
        let timeline = timeline.clone().waking(requests, few_requests(timeline.seconds()));
        let (mut all, mut beginning) = (Vec::new(), None);
        for id in lines.values.keys().filter(|_| timeline.len() > 0) {
            for rule in rules_for(id.0.kind(), id.1).filter(|rule| is_for(rule, &id.0)) {
                let (found, begins) = lines.watch(rule, id, &timeline, earlier);
                all.extend(found.into_iter().flat_map(|found| lines.explain(found, cluster)));
                if begins && matches!(rule.kind, Kind::Slow | Kind::Errors) && !self.is_past {
                    beginning = id.0.name().map(|name| Beginning { kind: rule.kind, command: name.to_owned() });
                }
            }
        }
        (all, beginning)
    }
}

/// Others wait for data, or only open a connection. And only reads can look at much data.
fn is_for(rule: &Rule, subject: &Subject) -> bool {
    let Subject::Command(Command { name, protocol }) = subject else { return true };
    match rule.kind {
        // Reads of DynamoDB are named by their table.
        Kind::HotReads => *protocol == Protocol::Redis,
        Kind::Costly => is_read(name),
        _ => is_request(name),
    }
}

impl Lines<'_> {
    /// Also tells whether the newest window is unusual, but is no finding yet.
    fn watch(&self, rule: Rule, id: &Id, timeline: &Timeline<'_>, earlier: &Earlier) -> (Vec<Found>, bool) {
        let ((subject, measure), values) = (id, &self.values[id][..timeline.len()]);
        let whole = match rule.test {
            Test::Part { of: Whole::Own(measure), .. } => Some((subject.clone(), measure)),
            _ if rule.kind.is_load() => Some((Subject::Cluster, *measure)),
            _ => None,
        };
        let wanted = Wanted::Signal(id, whole.as_ref());
        let whole = whole.as_ref().and_then(|whole| self.values.get(whole)).map(Vec::as_slice);
        let line = Line { subject, measure: *measure, timeline, values, whole, is_past: self.metrics.is_past };
        let (series, name) = match subject {
            Subject::Command(it) if rule.kind == Kind::HotReads || is_read(&it.name) => {
                (Series::Reads, it.name.clone())
            }
            Subject::Table { table } => (Series::Reads, format!("table {table}")),
            other => (Series::Writes, other.name().unwrap_or_default().to_owned()),
        };
        let watch = Watch::new(rule, timeline, values, &earlier.hours(wanted, self.ends[0])).after(values, whole);
        let (is_hot, seen) = (watch.is_hot(), watch.finish());
        let begins = is_hot && seen.last().is_none_or(|seen| seen.episode.columns.end < timeline.len());
        let found = seen.iter().map(|seen| Found::of(rule.kind, series, &line, seen));
        let found = found.map(|found| {
            let extremes = earlier.extremes(wanted, found.since_unix_ms);
            Found { name: name.clone(), ..found.compared_with(extremes) }
        });
        (found.collect(), begins)
    }

    /// The columns of the commands before a finding, and those during it.
    fn before_and_during(&self, found: &Found) -> [Range<usize>; 2] {
        found.before_and_during(self.metrics.commands.ends())
    }

    /// Adds what the requests at each node tell about a finding.
    fn explain(&self, mut found: Found, cluster: &Cluster) -> Vec<Found> {
        let (commands, times) = (&self.metrics.commands, self.before_and_during(&found));
        let compared =
            if matches!(found.kind, Kind::Slow | Kind::SlowTail) { &times[..] } else { slice::from_ref(&times[1]) };
        let compared: Vec<_> = compared.iter().filter(|columns| !columns.is_empty()).cloned().collect();
        if !matches!(found.subject, Some(Subject::Node { .. })) && found.kind != Kind::Elections {
            found.evidence.partial = commands.partial(&compared);
        }
        match (found.kind, found.subject.clone()) {
            (Kind::NodeSlow, Some(Subject::Node { id })) => self.slow_node(found, &id, cluster),
            (Kind::Errors, Some(Subject::Command(command))) if is_script(&command.name) => {
                self.scripts(&found, &command, cluster).into_iter().chain([found]).collect()
            }
            (Kind::Slow, Some(Subject::Command(command))) => vec![self.with_requests(found, &command)],
            _ => vec![found],
        }
    }

    /// The rates of `slow` are those of the command's requests.
    fn with_requests(&self, found: Found, command: &Command) -> Found {
        let commands = &self.metrics.commands;
        let counts = commands.counts(|requests| command.includes(requests));
        let [usual_rate, rate] = self.before_and_during(&found).map(|columns| rate(commands, &counts, columns));
        Found { rate, usual_rate, share: 0.0, unit: Measure::Requests.unit().to_owned(), ..found }
    }

    /// The node that led all Raft groups at the end of a finding.
    fn leader(&self, found: &Found, cluster: &Cluster) -> Option<String> {
        let columns = found.columns(&self.ends);
        let leads = |values: &[f32]| {
            values[columns.clone()].iter().rfind(|groups| !groups.is_nan()).is_some_and(|it| *it > 0.0)
        };
        let recorded = self.values.iter().filter(|((_, measure), values)| *measure == Measure::Leads && leads(values));
        let mut leaders: Vec<_> = recorded.filter_map(|((node, _), _)| node.name()).collect();
        if leaders.is_empty() && found.until_unix_ms.is_none() {
            leaders.extend(cluster.groups.values().filter_map(|group| group.leader.as_deref()));
        }
        leaders.dedup();
        leaders.first().filter(|_| leaders.len() == 1).map(|leader| (*leader).to_owned())
    }

    /// Requests wait at `node`. If they wait nowhere else, that node is slow. If even reads wait at several nodes, it is the leader:
    /// reads need nobody else. Slow writes alone can be any disk, and name no node.
    fn slow_node(&self, mut found: Found, node: &str, cluster: &Cluster) -> Vec<Found> {
        let (commands, times, leader) =
            (&self.metrics.commands, self.before_and_during(&found), self.leader(&found, cluster));
        let slower = |node: &str, is_wanted: fn(&str) -> bool| -> Vec<Slower> {
            let all = commands.all().into_iter().filter(|command| is_wanted(&command.name));
            all.filter_map(|command| Slower::new(commands, &command, Some(node), &times)).collect()
        };
        let factor = |node: &str, is_wanted: fn(&str) -> bool| {
            let all = slower(node, is_wanted);
            (!all.is_empty()).then(|| median(all.iter().map(Slower::tail_factor)))
        };
        // A slow leader still answers reads quickly, once it gets to them.
        let is_write = |command: &str| is_request(command) && !is_read(command);
        let others = commands.nodes().filter(|other| *other != node);
        let others: Vec<_> = others.flat_map(|it| [factor(it, is_read), factor(it, is_write)]).flatten().collect();
        let is_alone = !others.is_empty() && others.iter().all(|factor| *factor < WELL);
        let do_reads_wait = || commands.nodes().any(|node| factor(node, is_read).is_some_and(|it| it >= SLOW_NODE));
        let slow = match &leader {
            // Otherwise, clients only use other commands than before.
            _ if factor(node, is_request).is_none_or(|factor| factor < SLOW_NODE) => return Vec::new(),
            _ if is_alone => node.to_owned(),
            Some(leader) if (leader == node || !others.is_empty()) && do_reads_wait() => leader.clone(),
            _ => return Vec::new(),
        };
        let slowest = slower(node, is_request)
            .into_iter()
            .filter(|_| is_alone)
            .max_by(|a, b| a.rise_ms().total_cmp(&b.rise_ms()));
        // If the other nodes have most clients, no command is slow in the whole cluster.
        let symptom = slowest.filter(Slower::is_much_slower).map(|slowest| {
            let series = if is_read(&slowest.command.name) { Series::Reads } else { Series::Writes };
            let (name, subject) = (slowest.command.name.clone(), Some(Subject::Command(slowest.command.clone())));
            let mut symptom =
                Found { kind: Kind::Slow, series, name, subject, leader: Some(slow.clone()), ..found.clone() };
            let evidence = &mut symptom.evidence;
            (evidence.baseline, evidence.value) = slowest.medians();
            (evidence.measure, evidence.curve) =
                (Some(Measure::Median), Arc::new(self.medians(&slowest.command, node)));
            self.with_requests(symptom, &slowest.command)
        });
        (found.name, found.subject, found.leader) = (slow.clone(), Some(Subject::Node { id: slow }), leader);
        [found].into_iter().chain(symptom).collect()
    }

    /// The median time of a command for the clients of one node.
    fn medians(&self, command: &Command, node: &str) -> Curve {
        let (commands, times) = (&self.metrics.commands, self.metrics.commands.times(command, Some(node)));
        let point = |(at, &end): (usize, &i64)| {
            Some(Point { end, affected: times.latency(at..at + 1)?.median_ms, others: 0.0 })
        };
        Curve {
            step_ms: commands.step_ms,
            points: commands.ends().iter().enumerate().filter_map(point).collect(),
            moved: None,
        }
    }

    /// Followers don't pass scripts on to the leader: they answer with an error.
    fn scripts(&self, errors: &Found, command: &Command, cluster: &Cluster) -> Option<Found> {
        /// In the window of an election, some still succeed.
        const NEARLY_ALL: f64 = 0.8;
        let (commands, [_, during]) = (&self.metrics.commands, self.before_and_during(errors));
        let leader = self.leader(errors, cluster);
        let rate = |node: &str, is_wanted: fn(&Requests) -> bool| {
            let counts = commands.counts_at(node, |requests| command.includes(requests) && is_wanted(requests));
            rate(commands, &counts, during.clone())
        };
        let rates =
            commands.nodes().map(|node| (node, rate(node, |it| it.outcome == Outcome::Failed), rate(node, |_| true)));
        let (followers, others): (Vec<_>, Vec<_>) = rates.partition(|(node, failed, all)| {
            *failed > 0.0 && *failed >= NEARLY_ALL * all && Some(*node) != leader.as_deref()
        });
        let failed = |nodes: &[(&str, f64, f64)]| nodes.iter().map(|node| node.1).sum::<f64>();
        let is_known = leader.is_some() || others.iter().any(|node| node.2 > 0.0);
        let most = followers.iter().max_by(|a, b| a.1.total_cmp(&b.1))?.0;
        (is_known && failed(&followers) >= NEARLY_ALL * (failed(&followers) + failed(&others))).then(|| {
            let mut found = Found {
                kind: Kind::ScriptsOnFollower,
                subject: Some(Subject::Node { id: most.to_owned() }),
                ..errors.clone()
            };
            found.evidence.nodes = followers.iter().map(|node| node.0.to_owned()).collect();
            Found { leader: leader.clone(), ..found }
        })
    }
}
