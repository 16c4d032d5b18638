//! When a signal is unusual: one row for each measure and kind of subject. `docs/findings.md` has the same for people.
//!
//! The thresholds were tried on the recordings of real nodes (`make replay`) and on simulated traffic (`make findings-score`).

use super::{
    episode::{MIN_WINDOWS, PATIENCE, Tracker},
    kind::AnyKind as Kind,
};
use crate::signals::{Measure, SubjectKind as Of};

/// Fewer requests per second are worth no warning.
pub(super) const FEW_REQUESTS: f32 = 2.0;
/// Fewer in one window can be chance.
const FEW_IN_WINDOW: f32 = 20.0;
/// Fewer bytes per second are no load, whatever it was before.
const FEW_BYTES: f32 = 100_000.0;

#[derive(Clone, Copy, Debug)]
pub(super) struct Rule {
    pub(super) kind: Kind,
    pub(super) of: Of,
    pub(super) measure: Measure,
    pub(super) test: Test,
    /// The least change that matters, in the unit of the measure. For [`Test::Above`] and [`Test::Below`], the limit itself.
    pub(super) least: f32,
    /// How many unusual windows are needed.
    windows: usize,
    /// A pause of this length does not end it, milliseconds.
    pause_ms: i64,
    /// Its ratio to the rest must double, instead of its share of the whole.
    pub(super) is_against_the_rest: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Test {
    /// A part of a whole rises by a factor, and gets a share of the whole that is at least twice its usual one.
    Part {
        rise: f32,
        share: f32,
        of: Whole,
    },
    /// An amount that follows the daily rhythm rises by a factor, and has a share of the cluster's.
    Rises {
        rise: f32,
        share: f32,
    },
    /// Such an amount falls by a factor.
    Falls {
        fall: f32,
    },
    /// Something that does not depend on the amount of traffic, such as a time, rises by a factor.
    Worsens {
        rise: f32,
    },
    /// This is bad, whatever is usual.
    Above,
    Below,
}

/// What a signal is a part of.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Whole {
    /// The same measure of the cluster.
    Cluster,
    /// Another measure of the same subject.
    Own(Measure),
}

/// A part that only grows with all others is no finding.
pub(super) const SHARE_RISE: f32 = 2.0;
/// What a hot key or range needs. Sampling alone tripled the rate of a key for some windows.
pub(super) const HOT_RISE: f32 = 5.0;
pub(super) const HOT_SHARE: f32 = 0.2;
const HOT: Test = Test::Part { rise: HOT_RISE, share: HOT_SHARE, of: Whole::Cluster };
/// Four lies between a quiet job queue, which stayed below three, and a flooded one on nodes that could do no more, which had five.
const BUSIER: Test = Test::Part { rise: 4.0, share: HOT_SHARE, of: Whole::Cluster };
/// Whole clusters varied by up to half within an hour.
const SURGE: Test = Test::Rises { rise: 3.0, share: 0.0 };
const DROP: Test = Test::Falls { fall: 3.0 };
const MANY_READS: Test = Test::Rises { rise: 3.0, share: HOT_SHARE };
/// On a busy machine with two cores, the median of a quiet cluster varied by up to half, and the slowest requests fivefold.
const SLOWER: Test = Test::Worsens { rise: 5.0 };
const MUCH_SLOWER: Test = Test::Worsens { rise: 10.0 };
/// Applications had up to 2% of errors that they handle themselves.
const FAILING: Test = Test::Part { rise: 3.0, share: 0.05, of: Whole::Own(Measure::Requests) };

pub(super) const RULES: &[Rule] = &[
    row(Kind::HotKey, Of::Key, Measure::WriteRequests, HOT, FEW_REQUESTS),
    row(Kind::HotRange, Of::Pattern, Measure::WriteRequests, HOT, FEW_REQUESTS),
    // With what nodes repeat. A quiet job queue had half of that, so its share could not double when it was flooded.
    row(Kind::HotKey, Of::Key, Measure::StoredWrites, HOT, FEW_REQUESTS),
    row(Kind::HotRange, Of::Pattern, Measure::StoredWrites, BUSIER, FEW_REQUESTS).against_the_rest(),
    row(Kind::HotRange, Of::Ranges, Measure::StoredWrites, HOT, FEW_REQUESTS),
    row(Kind::Surge, Of::Cluster, Measure::StoredWrites, SURGE, FEW_REQUESTS),
    row(Kind::Drop, Of::Cluster, Measure::StoredWrites, DROP, FEW_REQUESTS),
    // Most of these counts follow from writes, and their keys may be known a bit later.
    row(Kind::HotRange, Of::Ranges, Measure::StoredReads, HOT, FEW_REQUESTS).needs(5),
    row(Kind::Surge, Of::Cluster, Measure::StoredReads, SURGE, FEW_REQUESTS).needs(5),
    row(Kind::Drop, Of::Cluster, Measure::StoredReads, DROP, FEW_REQUESTS).needs(5),
    row(Kind::HotRange, Of::Ranges, Measure::WriteBytes, HOT, FEW_BYTES).needs(5),
    row(Kind::Surge, Of::Cluster, Measure::WriteBytes, SURGE, FEW_BYTES).needs(5),
    // A small cluster answers thousands of reads per second.
    row(Kind::HotReads, Of::Command, Measure::ReadRequests, MANY_READS, 20.0),
    row(Kind::HotReads, Of::Table, Measure::ReadRequests, MANY_READS, 20.0),
    // Eight HGETALL of 3,000 fields took 230 ms per second, and six scans of a small table looked at 3,900 items.
    row(Kind::Costly, Of::Command, Measure::TimeSpent, HOT, 50.0),
    row(Kind::Costly, Of::Table, Measure::ScannedItems, SLOWER, 1000.0),
    // Twelve clients that want one lock had 6 to 12 per second, and a quiet cluster 0.1.
    row(Kind::Conflicts, Of::Cluster, Measure::WriteConflicts, SLOWER, 3.0),
    row(Kind::Errors, Of::Command, Measure::Failed, FAILING, FEW_REQUESTS),
    // Nobody is paged for less, milliseconds. A leader that got 30% of its time had 140 ms for the slowest tenth.
    row(Kind::Slow, Of::Command, Measure::Median, SLOWER, 15.0),
    row(Kind::SlowTail, Of::Command, Measure::P99, MUCH_SLOWER, 1000.0),
    row(Kind::NodeSlow, Of::Node, Measure::P90, SLOWER, 50.0),
    row(Kind::NodeDown, Of::Node, Measure::Up, Test::Below, 0.5),
    // A healthy node was at most some dozen entries behind.
    row(Kind::NodeBehind, Of::Node, Measure::Behind, Test::Above, 500.0),
    row(Kind::RaftQueue, Of::Node, Measure::RaftQueueFull, Test::Above, 1.0),
    // The death and the return of a leader made three.
    row(Kind::Elections, Of::Cluster, Measure::Elections, Test::Above, 0.5).needs(4).outlasts(60_000),
    // Pebble begins a second compaction at 1 GiB, because one does not keep up. Not reached on real nodes.
    row(Kind::CompactionDebt, Of::Node, Measure::CompactionDebt, Test::Above, 1_073_741_824.0),
];

const fn row(kind: Kind, of: Of, measure: Measure, test: Test, least: f32) -> Rule {
    Rule { kind, of, measure, test, least, windows: MIN_WINDOWS, pause_ms: 0, is_against_the_rest: false }
}

/// The rules for such signals.
pub(super) fn rules_for(of: Of, measure: Measure) -> impl Iterator<Item = Rule> {
    RULES.iter().copied().filter(move |rule| (rule.of, rule.measure) == (of, measure))
}

/// All that the rules need of the nodes' metrics.
pub(crate) fn measures() -> Vec<Measure> {
    let all = RULES.iter().map(|rule| rule.measure).chain([Measure::Requests, Measure::Leads]);
    all.filter(|measure| measure.is_of_metrics()).collect()
}

impl Rule {
    /// The rule of a key or a pattern with a limit of its own, in requests per second.
    pub(super) const fn limit(kind: Kind, limit: f32) -> Self {
        row(kind, Of::Pattern, Measure::WriteRequests, Test::Above, limit)
    }

    const fn needs(self, windows: usize) -> Self {
        Self { windows, ..self }
    }

    const fn outlasts(self, pause_ms: i64) -> Self {
        Self { pause_ms, ..self }
    }

    const fn against_the_rest(self) -> Self {
        Self { is_against_the_rest: true, ..self }
    }

    pub(super) fn windows(&self) -> usize {
        self.windows
    }

    pub(super) fn tracker(&self, step_ms: i64) -> Tracker {
        let patience = PATIENCE.max(usize::try_from(self.pause_ms / step_ms).unwrap_or_default());
        Tracker::new(self.windows, patience).of_events(self.measure == Measure::Elections)
    }

    /// The least change in windows of so many seconds.
    pub(super) fn least_in(&self, seconds: f32) -> f32 {
        match self.test {
            Test::Above | Test::Below => self.least,
            _ if self.measure == Measure::WriteBytes => self.least * few_requests(seconds) / FEW_REQUESTS,
            _ if self.measure.is_rate() => self.least.max(FEW_IN_WINDOW / seconds),
            _ => self.least,
        }
    }
}

/// The least requests per second that matter in windows of so many seconds.
pub(super) fn few_requests(seconds: f32) -> f32 {
    FEW_REQUESTS.max(FEW_IN_WINDOW / seconds)
}
