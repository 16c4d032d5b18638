//! The signals of commands, tables, nodes and the cluster, from what the nodes' metrics have told.

use std::{
    collections::{BTreeMap, BTreeSet},
    slice,
};

use super::{Measure, Point, Selection, Signal, Signals, Subject, SubjectKind, Timeline, rows::Row};
use crate::{
    counts::{add_to, sum, to_f64},
    elastickv::{Command, Outcome, Requests, reads_data},
    matrix::Table,
    node_metrics::Commands,
};

const OF_NODES: [Measure; 6] =
    [Measure::Up, Measure::Leads, Measure::Behind, Measure::RaftQueue, Measure::RaftQueueFull, Measure::CompactionDebt];

const OF_CLUSTER: [Measure; 8] = [
    Measure::Requests,
    Measure::ReadRequests,
    Measure::Failed,
    Measure::Unsupported,
    Measure::TimeSpent,
    Measure::ScannedItems,
    Measure::WriteConflicts,
    Measure::Elections,
];

/// The series `health`, as it was read from the history.
#[derive(Debug, Default)]
pub(crate) struct Health {
    table: Table,
    /// The place of each row in the table.
    rows: BTreeMap<Row, usize>,
    /// Some rows did not fit into memory, so one that is not there may have had counts.
    lacks_rows: bool,
}

impl Health {
    pub(crate) fn new(table: Table, lacks_rows: bool) -> Self {
        let rows = table.rows.iter().zip(0..).filter_map(|(meta, place)| Some((Row::parse(&meta.bucket_id)?, place)));
        Self { rows: rows.collect(), table, lacks_rows }
    }

    fn counts(&self, row: &Row) -> Option<&[u64]> {
        self.rows.get(row).map(|place| self.table.counts(*place))
    }

    /// The sum of a measure in each column. `None` if it is not known.
    fn sums(&self, subject: &Subject, measure: Measure) -> Option<Vec<u64>> {
        let is_part = |row: &Row| match row {
            Row::Sum(of, Subject::Command(_)) if *subject == Subject::Cluster => *of == measure,
            Row::Sum(of, other) => *of == measure && other == subject,
            _ => false,
        };
        let parts: Vec<_> = self.rows.keys().filter(|row| is_part(row)).filter_map(|row| self.counts(row)).collect();
        let sums = (0..self.table.ends.len()).map(|column| sum(parts.iter().map(|part| part[column])));
        (!parts.is_empty() || !self.lacks_rows).then(|| sums.collect())
    }

    /// Two daemons can count an election in neighbouring columns, and a history can have a column of each. The terms say it once.
    fn new_terms(&self, column: usize, step_ms: i64) -> Option<u64> {
        let before = column.checked_sub(1).filter(|it| self.table.ends[*it] + step_ms == self.table.ends[column])?;
        let groups = self.rows.range(Row::Term(0)..).filter_map(|(_, place)| {
            let cells = self.table.cells(*place, before..column + 1);
            let terms: Vec<_> = cells.notes().map(|note| note.term).collect();
            (!cells.values.contains(&0)).then(|| terms[1].saturating_sub(terms[0]))
        });
        groups.reduce(u64::saturating_add)
    }
}

/// Both series on one timeline.
struct Both<'a> {
    timeline: Timeline,
    health: &'a Health,
    commands: &'a Commands,
    /// The place of each column in the one series and in the other.
    in_health: Vec<Option<usize>>,
    in_commands: Vec<Option<usize>>,
    /// For each column of the commands, whether the requests of a member are missing.
    lacks_a_node: Vec<bool>,
}

/// The wanted signals. The columns of both series must be equally wide.
pub(crate) fn of_metrics(health: &Health, commands: &Commands, wanted: &Selection) -> Signals {
    let timeline = Timeline::of(health.table.ends.iter().chain(commands.ends()), commands.step_ms);
    if timeline.columns == 0 {
        return Signals::default();
    }
    let lacks_a_node = |column: usize| commands.partial(slice::from_ref(&(column..column + 1))).is_some();
    let both = Both {
        timeline,
        health,
        commands,
        in_health: timeline.places(&health.table.ends),
        in_commands: timeline.places(commands.ends()),
        lacks_a_node: (0..commands.ends().len()).map(lacks_a_node).collect(),
    };
    let mut all = both.listed();
    all.retain(|(subject, measure)| wanted.has(subject.kind(), *measure));
    let (listed, tables) = (all.len(), both.busiest_tables(wanted.rows));
    all.retain(|(subject, _)| subject.kind() != SubjectKind::Table || tables.contains(subject));
    let dropped = listed - all.len();
    Signals { signals: all.into_iter().map(|(subject, measure)| both.signal(subject, measure)).collect(), dropped }
}

impl Both<'_> {
    /// Which signals there are.
    fn listed(&self) -> BTreeSet<(Subject, Measure)> {
        let mut all = BTreeSet::from(OF_CLUSTER.map(|measure| (Subject::Cluster, measure)));
        let tables: BTreeSet<_> = self.commands.tables().collect();
        let mut used: Vec<_> = tables.into_iter().map(|table| Subject::Table { table: table.to_owned() }).collect();
        used.extend(self.commands.all().into_iter().map(Subject::Command));
        all.extend(self.commands.nodes().map(|id| (Subject::Node { id: id.to_owned() }, Measure::P90)));
        for row in self.health.rows.keys() {
            match row {
                Row::Member(id) => all.extend(OF_NODES.map(|measure| (Subject::Node { id: id.clone() }, measure))),
                Row::Sum(Measure::Requests, subject) => used.push(subject.clone()),
                Row::Sum(measure, subject) => all.extend([(subject.clone(), *measure)]),
                _ => {}
            }
        }
        for subject in used {
            let times: &[_] = match &subject {
                Subject::Command(it) if !it.waits_for_data() => &[Measure::TimeSpent, Measure::Median, Measure::P99],
                _ => &[],
            };
            let may_read = !matches!(&subject, Subject::Command(it) if !reads_data(&it.name));
            let measures = [Measure::Requests, Measure::Failed]
                .iter()
                .chain(may_read.then_some(&Measure::ReadRequests))
                .chain(times);
            all.extend(measures.map(|measure| (subject.clone(), *measure)));
        }
        all
    }

    /// Those with the most requests and scanned items.
    fn busiest_tables(&self, limit: usize) -> BTreeSet<Subject> {
        let mut load: BTreeMap<&str, u64> = self.commands.tables().map(|table| (table, 0)).collect();
        for (row, place) in &self.health.rows {
            if let Row::Sum(_, Subject::Table { table }) = row {
                add_to(load.entry(table).or_default(), sum(self.health.table.counts(*place).iter().copied()));
            }
        }
        let mut tables: Vec<_> = load.into_iter().collect();
        tables.sort_by_key(|(_, load)| u64::MAX - load);
        tables.into_iter().take(limit).map(|(table, _)| Subject::Table { table: table.to_owned() }).collect()
    }

    fn signal(&self, subject: Subject, measure: Measure) -> Signal {
        let points = match (&subject, measure) {
            (Subject::Command(command), Measure::Median | Measure::P99) => self.times(command, measure),
            (_, Measure::Requests | Measure::Failed) => self.requests(&subject, measure),
            (_, Measure::ReadRequests) => self.counted(&subject, Requests::are_reads),
            (Subject::Node { id }, Measure::P90) => self.times_at(id),
            _ => self.tallied(&subject, measure),
        };
        self.timeline.signal(subject, measure, |column| points[column])
    }

    /// What the series `health` has.
    fn tallied(&self, subject: &Subject, measure: Measure) -> Vec<Option<Point>> {
        let teller = if subject.kind() == SubjectKind::Node { subject.clone() } else { Subject::Cluster };
        let known = self.health.counts(&Row::Known(measure, teller));
        let (sums, lacking) = (self.health.sums(subject, measure), self.health.counts(&Row::Lacking(measure)));
        let step_ms = self.timeline.step_ms;
        let point = |column: usize| {
            let (sum, known_ms) = (sums.as_ref()?[column], Some(known?[column]).filter(|ms| *ms > 0)?);
            let value = match measure {
                Measure::Elections => to_f64(self.health.new_terms(column, step_ms).unwrap_or(sum)),
                // Counts are per second, but microseconds per millisecond are milliseconds per second already.
                Measure::TimeSpent => to_f64(sum) / to_f64(known_ms),
                _ if measure.is_rate() => to_f64(sum) * 1000.0 / to_f64(known_ms),
                _ => to_f64(sum) / to_f64(known_ms),
            };
            let point = Point::counted(value, lacking.is_some_and(|lacking| lacking[column] > 0))?;
            Some(Point { is_partial: point.is_partial || known_ms < step_ms.unsigned_abs(), ..point })
        };
        self.in_health.iter().map(|column| point((*column)?)).collect()
    }

    /// Each series can only be too low: `health` if a node has answered late or an older daemon has recorded, and `commands` in a
    /// wide column with a gap or an election. So the higher one counts.
    fn requests(&self, subject: &Subject, measure: Measure) -> Vec<Option<Point>> {
        let counted =
            self.counted(subject, |requests| measure == Measure::Requests || requests.outcome == Outcome::Failed);
        let both = self.tallied(subject, measure).into_iter().zip(counted);
        both.map(|both| match both {
            (Some(tallied), Some(counted)) => Some(Point { value: tallied.value.max(counted.value), ..tallied }),
            (tallied, counted) => tallied.or(counted),
        })
        .collect()
    }

    /// The wanted requests of a subject, by the series `commands`.
    fn counted(&self, subject: &Subject, is_wanted: impl Fn(&Requests) -> bool) -> Vec<Option<Point>> {
        let counts = self.commands.counts(|requests| subject.has(requests) && is_wanted(requests));
        let counted = |at: usize| Point::counted(self.timeline.per_second(counts[at]), self.lacks_a_node[at]);
        self.in_commands.iter().map(|column| counted((*column)?)).collect()
    }

    fn times_at(&self, node: &str) -> Vec<Option<Point>> {
        let times = self.commands.times_at(node);
        let point = |at: usize| Some(Point { value: times.latency(at..at + 1)?.p90_ms, is_partial: false });
        self.in_commands.iter().map(|column| point((*column)?)).collect()
    }

    fn times(&self, command: &Command, measure: Measure) -> Vec<Option<Point>> {
        let (times, requests) =
            (self.commands.times(command, None), self.requests(&Subject::Command(command.clone()), Measure::Requests));
        let point = |(column, requests): (&Option<usize>, Option<Point>)| {
            let latency = times.latency((*column)?..(*column)? + 1)?;
            Some(Point {
                value: if measure == Measure::Median { latency.median_ms } else { latency.p99_ms },
                ..requests?
            })
        };
        self.in_commands.iter().zip(requests).map(point).collect()
    }
}
