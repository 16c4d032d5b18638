//! The pipeline: gives each series to the rules, lets `correlate` say what explains what, and adds the texts.

use std::collections::BTreeMap;

use super::{
    Background, Cluster, Input, Presence, Traffic, advice,
    correlate::{self, Context},
    effects::{Election, elections},
    found::Found,
    grid::Grid,
    keys::Keys,
    kind::AnyKind,
    leaders::{self, Groups},
    leaders_apart,
    of_keys::OfKeys,
    of_metrics::{Beginning, Metrics},
    of_ranges::Ranges,
    quiet::{Quiet, comparable},
    returning::{Habit, Returns, returning},
    summary::add_texts,
    timeline::Timeline,
};
use crate::{elastickv::may_be_redis, matrix::Series};

/// A daemon notices a new leader within this time: it asks once per window, which is usually a minute. Milliseconds.
const NOTICED_MS: i64 = 65_000;

/// The newest baseline of each row, per second: by series or `patterns`, and by bucket id.
pub(crate) type Baselines = BTreeMap<String, BTreeMap<String, f32>>;

/// What was found so far. Each series needs much memory, so they are searched one after the other.
#[derive(Default)]
pub(crate) struct Search {
    background: Background,
    found: Vec<Found>,
    metrics: Option<Metrics>,
    beginning: Option<Beginning>,
    elections: Vec<Election>,
    step_ms: i64,
    /// How many of the newest windows can be compared.
    windows: usize,
    knows_keys: bool,
    /// The end of the newest window, Unix milliseconds.
    newest: Option<i64>,
    pub(crate) baselines: Baselines,
}

impl Search {
    pub(crate) fn new(background: Background) -> Self {
        let elections = background.leads_since_unix_ms.values().map(|since| since - NOTICED_MS..=*since).collect();
        Self { background, elections, ..Self::default() }
    }

    /// Searches the series of the matrix.
    pub(crate) fn add(&mut self, input: &Input<'_>) {
        for traffic in &input.series {
            let timeline = Timeline::new(traffic, input.cluster.nodes);
            (self.step_ms, self.windows) =
                (self.step_ms.max(timeline.step_ms), self.windows.max(comparable(&timeline)));
            self.newest = self.newest.max(timeline.ends.last().copied());
            self.elections.extend(elections(traffic));
            if traffic.series == Series::Reads {
                self.found.extend(leaders_apart::find(traffic, input, &self.background));
            }
            if timeline.len() > 0 && !traffic.rows.is_empty() {
                self.add_series(traffic, input, &timeline);
            }
        }
    }

    fn add_series(&mut self, traffic: &Traffic<'_>, input: &Input<'_>, timeline: &Timeline<'_>) {
        let (Background { earlier, limits, key_writes, patterns, .. }, is_past) = (&self.background, input.is_past);
        let Some(rule) = Grid::rule(traffic.series) else { return };
        let keys = input.hot_keys.as_ref().map(|keys| Keys::new(keys, timeline));
        let keys = keys.as_ref();
        let grid = &Grid::new((traffic, rule), timeline.clone(), keys, |row| !row.bookkeeping);
        let groups = &Groups::new(traffic, timeline, &input.cluster);
        let (found, baselines) = Ranges { grid, groups, keys, earlier, is_past }.find();
        self.found.extend(found);
        self.baselines.insert(traffic.series.to_string(), baselines.into_iter().collect());
        // Reads of bookkeeping are only checks before writes.
        if grid.rows.len() < traffic.rows.len() && traffic.series != Series::Reads {
            let grid = &Grid::new((traffic, rule), timeline.clone(), keys, |_| true);
            let (found, _) = Ranges { grid, groups, keys, earlier, is_past }.find();
            self.found.extend(found.into_iter().filter(|found| found.evidence.is_bookkeeping));
        }
        if traffic.series != Series::Writes {
            return;
        }
        // Redis writes fail if the Raft groups have different leaders. So one leader for all is right.
        if !traffic.rows.iter().any(|row| may_be_redis(row.meta.label.as_deref())) {
            self.found.extend(leaders::find_overloaded(groups, grid, is_past));
        }
        let Some(keys) = keys else { return };
        self.knows_keys = true;
        let of_keys = OfKeys::new(grid, groups, keys, earlier, is_past);
        let [key_writes, patterns] =
            [key_writes, patterns].map(|table| Some(Keys::new(&table.as_ref()?.into(), timeline)));
        self.found.extend(of_keys.find());
        if let Some((found, baselines)) = patterns.as_ref().map(|patterns| of_keys.find_patterns(patterns)) {
            self.found.extend(found);
            // Their ids have user keys.
            self.baselines.extend(
                (!self.background.hides_keys).then(|| ("patterns".to_owned(), baselines.into_iter().collect())),
            );
        }
        self.found.extend(key_writes.iter().flat_map(|writes| of_keys.find_repeated(writes)));
        self.found.extend(of_keys.find_limits(limits, patterns.as_ref()));
    }

    /// Searches the signals of the nodes' metrics.
    pub(crate) fn add_metrics(&mut self, metrics: Metrics, cluster: &Cluster) {
        let found;
        (found, self.beginning) = metrics.find(cluster, &self.background.earlier);
        self.found.extend(found);
        self.step_ms = self.step_ms.max(metrics.commands.step_ms);
        self.metrics = Some(metrics);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    /// What to say if no warning lasts. `has_data`: some windows are in the wanted time.
    pub(crate) fn quiet(&self, nodes: &Presence, has_data: bool, has_all: bool) -> Quiet {
        let lately = self.newest.map(|newest| newest.saturating_sub(self.step_ms.saturating_mul(4)));
        let metrics = self.metrics.as_ref().filter(|metrics| metrics.commands.ends().last().copied() >= lately);
        let beginning = self.beginning.as_ref().filter(|_| has_data && metrics.is_some());
        Quiet::new(if has_data { self.windows } else { 0 }, metrics, beginning, nodes, has_all)
    }

    /// The wanted findings, the most important one first, and what comes each day or week. `returns` tells whether a finding does, and
    /// whether it has never missed.
    pub(crate) fn finish(
        mut self,
        nodes: &Presence,
        is_wanted: impl Fn(&Found) -> bool,
        returns: impl Fn(&Found) -> Option<(Returns, bool)>,
    ) -> (Vec<Found>, Vec<Habit>) {
        let Background { ignored, limits, hides_keys, .. } = &self.background;
        let ignored: Vec<_> = ignored.iter().chain(limits.iter().map(|limit| &limit.pattern)).cloned().collect();
        let commands = self.metrics.as_ref().map(|metrics| &metrics.commands);
        let context = Context {
            step_ms: self.step_ms,
            knows_keys: self.knows_keys,
            commands,
            elections: &self.elections,
            ignored: &ignored,
        };
        correlate::reduce(&mut self.found, context);
        let (mut findings, mut habits) = (Vec::new(), Vec::new());
        for finding in self.found {
            match is_wanted(&finding).then(|| returns(&finding)).flatten() {
                Some((returns, always)) => habits.push(Habit { finding, returns, always }),
                None => findings.push(finding),
            }
        }
        correlate::link(&mut findings, &habits.iter().map(|habit| &habit.finding).collect::<Vec<_>>(), context);
        findings.retain(is_wanted);
        let ids: Vec<_> = findings.iter().map(Found::id).collect();
        for found in findings.iter_mut().chain(habits.iter_mut().map(|habit| &mut habit.finding)) {
            found.part_of.take_if(|cause| !ids.contains(cause));
            found.evidence.answers_again = found.kind == AnyKind::NodeDown
                && found.until_unix_ms.is_none()
                && nodes.answering.contains(&found.name);
            add_texts(found, commands, *hides_keys);
            advice::add(found, &nodes.missing);
        }
        (findings, returning(habits, self.step_ms))
    }
}
