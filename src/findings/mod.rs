//! Says what is unusual in the traffic of a cluster: what is hot, since when, which node carries it, and what helps.
//!
//! [`find`] gets merged matrices and returns a list of [`Finding`]s. There is no I/O and no clock in this module, so the
//! same input always gives the same findings.
//!
//! # How it works
//!
//! 1. `grid` has the counts, window by window, and says which windows can be compared with each other.
//! 2. `usual` knows the usual rate of each range: the median of the preceding windows, without those of incidents.
//! 3. `tracks` finds the ranges that are hot in one window, and follows them from window to window.
//! 4. The files that are named after findings decide what is one, and begin with their rules: `hot_range`, `surge`, `hot_keys`,
//!    `leaders` and `leaders_apart`, and `commands` for everything that only the commands of clients tell.
//! 5. `incident` makes a [`Finding`] of each incident. `summary` has the sentences and the advice. `attempts` tells how many
//!    writes to a key succeed.
//! 6. `returning` describes what comes each day or each week. The daemon's history tells which findings do.
//! 7. `curve` has the traffic of one finding over time, for its report.
//!
//! `docs/findings.md` explains the rules to users, and says how often they are right.
//!
//! # To add a kind
//!
//! Write the rule in a file of its own. It needs only the `grid`; `usual` and `tracks` are for hot spots and surges. Then go through
//! the places that the compiler does not name: `summary::summary` and `summary::brief`, `leaders_apart::explains`,
//! [`mark_same_incident`], `src/api/openapi.json`, the page's `web/src/text/findings.ts`, and `docs/findings.md`.

mod attempts;
mod commands;
mod curve;
mod finding;
mod grid;
mod hot_keys;
mod hot_range;
mod incident;
mod input;
mod keys;
mod leaders;
mod leaders_apart;
mod numbers;
mod returning;
mod summary;
mod surge;
#[cfg(test)]
pub(crate) mod tests;
mod tracks;
mod usual;

/// The earlier name of [`mark_same_incident`].
pub use finding::mark_same_incident as join;
pub use finding::{Advice, Finding, Kind, Severity, Shape, mark_same_incident};
pub use input::{Cluster, Group, Input, Member, Traffic};
pub use returning::{Every, Returning, Returns};

pub(crate) use commands::{Effects, Election, add_commands, add_effects, elections, partial_during};
pub(crate) use curve::{Curve, Point};
pub(crate) use incident::Found;
pub(crate) use input::Background;
pub(crate) use returning::{EARLY_OR_LATE_MS, Habit, returning};
pub(crate) use summary::{
    MAX_NAME, brief, cut, name_of_range, nouns, number, per_second, percent, place_of, preposition, time, utc,
};

// The files of this module take these from here.
use attempts::Checks;
use grid::{Grid, MIN_MEMORY, Timeline, births};
use incident::{Describer, Incident};
use keys::{Keys, stable_length};
use leaders::{Groups, raft_group};
use numbers::{count, median, permille, seconds, size, sum, whole};

use crate::{elastickv::may_be_redis, matrix::Series};

/// For how many consecutive windows a condition must be true.
const MIN_WINDOWS: usize = 3;

/// The same for everything but writes.
const MIN_OTHER_WINDOWS: usize = 5;

/// What rises by less than this is no warning, whatever happened before.
const MIN_RISE: f64 = 2.0;

/// Finds what is unusual, in each series by itself. The most important finding comes first.
pub fn find(input: &Input<'_>) -> Vec<Finding> {
    let found = find_with(input, &mut Background::default()).into_iter().filter(|found| !found.is_daily);
    found.map(|found| found.finding).collect()
}

/// Does the same as [`find`], and also uses what only the daemon knows. What the reads tell about the other series is added to
/// that: so the daemon can search one series after the other, reads first.
pub(crate) fn find_with(input: &Input<'_>, background: &mut Background) -> Vec<Found> {
    let mut new = Vec::new();
    if let Some(reads) = input.series.iter().find(|traffic| traffic.series == Series::Reads) {
        new = leaders_apart::find(reads, input, background);
        background.apart.extend(new.iter().cloned());
        background.checks = Some(Checks::new(reads));
    }
    // Nodes count the lengths of the keys as bytes read, not those of the values. That says nothing.
    let series = input.series.iter().filter(|traffic| traffic.series != Series::ReadBytes);
    let mut all: Vec<_> = series.flat_map(|traffic| find_in(traffic, input, background)).collect();
    all.extend(new.into_iter().map(Found::from));
    all.sort_by_cached_key(|found| found.finding.importance());
    all
}

fn find_in(traffic: &Traffic<'_>, input: &Input<'_>, background: &Background) -> Vec<Found> {
    let mut grid = Grid::new(traffic, input.cluster.nodes, |row| !row.bookkeeping);
    let windows = grid.timeline.len();
    if windows == 0 || traffic.rows.is_empty() {
        return Vec::new();
    }
    let keys = input.hot_keys.as_ref().map(|keys| Keys::new(keys, &grid.timeline));
    match (traffic.series, &keys) {
        (Series::Reads, Some(keys)) => grid.remove_checks(keys),
        (Series::Writes, Some(keys)) => grid.least *= keys.writes_per_request(&grid, 0..windows).unwrap_or(1.0),
        _ => {}
    }
    let groups = Groups::new(traffic, windows, &input.cluster);
    let (daily, mut incidents) = find_by_range(&grid, keys.is_some());
    // Reads of bookkeeping are only checks before writes.
    if grid.rows.len() < traffic.rows.len() && traffic.series != Series::Reads {
        add_bookkeeping(&mut incidents, traffic, input.cluster.nodes);
    }
    if traffic.series == Series::Writes {
        if let Some(keys) = &keys {
            hot_keys::find(&mut incidents, keys, &grid);
        }
        // Redis writes fail if the Raft groups have different leaders. So one leader for all is right.
        if !traffic.rows.iter().any(|row| may_be_redis(row.meta.label.as_deref())) {
            leaders::find_overloaded(&mut incidents, &groups, &grid);
        }
    }
    incidents.retain(|incident| !background.apart.iter().any(|apart| leaders_apart::explains(apart, incident, &grid)));
    let describer = Describer { grid: &grid, groups: &groups, keys: keys.as_ref(), background, is_past: input.is_past };
    let all = incidents.iter().map(|incident| (incident, describer.describe(incident)));
    // While a range is hot, its usual rate can get out of date.
    let has_risen = |(incident, Found { finding, .. }): &(&Incident, Found)| {
        let must_rise = incident.keys.is_none() && matches!(finding.kind, Kind::HotRange | Kind::Surge);
        finding.severity == Severity::Info || !must_rise || finding.rate >= MIN_RISE * finding.usual_rate
    };
    let daily = daily.iter().map(|incident| Found { is_daily: true, ..describer.describe(incident) });
    all.filter(has_risen).map(|(_, found)| found).chain(daily).collect()
}

/// What the counts of the ranges tell. What happens every day comes first, if there are enough days to tell.
fn find_by_range(grid: &Grid<'_>, has_keys: bool) -> (Vec<Incident>, Vec<Incident>) {
    let (tracks, periods) = tracks::follow(grid);
    let mut incidents = hot_range::find(&tracks, grid);
    incidents.extend(surge::find(grid, &periods));
    if grid.traffic.series != Series::Writes {
        // Most of these counts follow from writes, and their keys may be known a bit later. A hot spot that moves is one of
        // writes, or a scan.
        incidents.retain(|incident| incident.columns.len() >= MIN_OTHER_WINDOWS && incident.kind != Kind::Moving);
    }
    if grid.traffic.series == Series::Reads && has_keys {
        incidents.retain(|incident| grid.is_certain(incident));
    }
    let is_local = |incident: &Incident| matches!(incident.kind, Kind::HotRange | Kind::Moving);
    incidents.into_iter().partition(|incident| is_local(incident) && usual::is_daily(incident, grid))
}

/// Bookkeeping follows user data. So it is only worth a finding if nothing else explains it.
fn add_bookkeeping(incidents: &mut Vec<Incident>, traffic: &Traffic<'_>, nodes: usize) {
    let grid = Grid::new(traffic, nodes, |_| true);
    let mut found = hot_range::find(&tracks::follow(&grid).0, &grid);
    found.retain(|incident| {
        let is_bookkeeping = |row: &usize| traffic.rows[*row].meta.bookkeeping;
        incident.rows.iter().all(is_bookkeeping) && !incidents.iter().any(|other| other.overlaps(incident))
    });
    incidents.extend(found);
}
