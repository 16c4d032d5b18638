//! What the counts of key ranges tell: hot spots, and changes of the whole series.
//!
//! A hot spot is a **hot range** if it stays where it is, and has at most 5% of all ranges. It is **moving** if it goes through five
//! ranges or more in one direction, and a **scan** if it goes quickly through half of all ranges.
//!
//! A **surge** is in all parts of the key space. A rise that comes from a few ranges is a hot spot, or nothing.

use std::{ops::Range, sync::Arc};

use super::{
    Severity, Shape,
    baseline::{Baseline, MIN_MEMORY, Pair, level, typical},
    earlier::{Earlier, Source, Wanted},
    episode::{End, Episode, MIN_WINDOWS},
    found::{Found, Line},
    grid::Grid,
    keys::Keys,
    kind::AnyKind as Kind,
    leaders::Groups,
    numbers::{median, size},
    rules::{Rule, rules_for},
    spots::{self, Track, Usual},
    watch::{Seen, Watch},
    words::place_of,
};
use crate::{
    matrix::Series,
    signals::{Measure, Subject, SubjectKind},
};

/// How far it must move: from the middle of the first range to the middle of the fifth one, with some tolerance.
const MIN_DISTANCE: f32 = 3.5;
/// How long a range is hot in a scan, in windows.
const MAX_STAY: f32 = 4.0;
/// From this number of ranges on, it is unusual that one has half of the traffic.
const MIN_RANGES: usize = 8;

/// One series, and what else is known about its time.
pub(super) struct Ranges<'a> {
    pub(super) grid: &'a Grid<'a>,
    pub(super) groups: &'a Groups<'a>,
    pub(super) keys: Option<&'a Keys<'a>>,
    pub(super) earlier: &'a Earlier,
    pub(super) is_past: bool,
}

impl Ranges<'_> {
    /// The findings, and the newest baseline of each row.
    pub(super) fn find(&self) -> (Vec<Found>, Vec<(String, f32)>) {
        let (grid, total) = (self.grid, self.hours(Wanted::Total(self.source())));
        let rules: Vec<Rule> = rules_for(SubjectKind::Cluster, grid.rule.measure).collect();
        let watch = |rule: &Rule| {
            let mut watch = Watch::new(*rule, &grid.timeline, &grid.totals, &total);
            watch.least = grid.least;
            watch
        };
        let mut levels: Vec<_> = rules.iter().map(watch).collect();
        let (baselines, since): (Vec<_>, Vec<_>) = (0..grid.rows.len()).map(|row| self.warmed_up(row)).unzip();
        let mut all = Baseline::new(grid.timeline.memory);
        let first_hot = since.iter().flatten().min().copied().unwrap_or(i64::MAX);
        total.iter().filter(|(end, _)| *end <= first_hot).for_each(|(_, hour)| all.learn_hour(hour.value));
        let mut usual = Usual::new(baselines, all);
        let tracks = spots::follow(grid, &mut usual, &mut levels);
        let mut found: Vec<_> = tracks.into_iter().filter_map(|track| self.of_track(track, &since)).collect();
        found.extend(self.always());
        for (rule, level) in rules.iter().zip(levels) {
            found.extend(level.finish().iter().filter_map(|seen| self.of_level(rule.kind, seen)));
        }
        let ids = (0..grid.rows.len()).filter(|_| usual.is_known()).map(|row| grid.row(row).meta.bucket_id.clone());
        (found, ids.zip(usual.counts.iter().copied()).collect())
    }

    fn source(&self) -> Source {
        Source::Ranges(self.grid.traffic.series)
    }

    fn hours(&self, wanted: Wanted<'_>) -> Vec<(i64, Pair)> {
        self.earlier.hours(wanted, self.grid.timeline.ends[0])
    }

    /// The baseline of a row before the first window, and since when the row was hot then.
    fn warmed_up(&self, row: usize) -> (Baseline, Option<i64>) {
        let hours = self.hours(Wanted::Row(self.source(), self.grid.row(row).meta.bucket_id.as_bytes()));
        Watch::new(self.grid.rule, &self.grid.timeline, &[], &hours).into_baseline()
    }

    fn of_track(&self, mut track: Track, since: &[Option<i64>]) -> Option<Found> {
        let grid = self.grid;
        let whole = track.episode(grid, |_| true)?;
        track.begin_at(whole.columns.start);
        let (ranges, path, distance) = (grid.rows.len(), track.path(), track.distance_moved().unwrap_or_default());
        let is_brief = size(whole.columns.len()) < MAX_STAY * size(path.len());
        let moves = distance >= MIN_DISTANCE && track.episode(grid, |spot| spot.is_hot).is_some();
        let (kind, rows) = match (path.len() * 2 >= ranges && is_brief, moves) {
            (true, _) if distance >= MIN_DISTANCE.max(size(ranges) / 4.0) && whole.is_steady => (Kind::Scan, path),
            // Other counts follow from writes.
            (_, true) => Some((Kind::Moving, path)).filter(|_| grid.traffic.series == Series::Writes)?,
            _ => track.episode(grid, |spot| spot.is_hot_range).map(|_| (Kind::HotRange, track.place()))?,
        };
        let since_unix_ms = since[rows.clone()].iter().flatten().min().copied();
        let seen = Seen {
            since_unix_ms: since_unix_ms.filter(|_| whole.columns.start < MIN_WINDOWS),
            baseline: Pair { value: track.usual(rows.clone()), whole: 0.0 },
            episode: whole,
        };
        let found = self.found(kind, &rows, &seen)?;
        // While a range is hot, its baseline can get out of date. And bursts must also matter on average.
        let least = if found.evidence.is_in_bursts { grid.least.into() } else { 0.0 };
        Some(found)
            .filter(|found| kind != Kind::HotRange || found.rate - found.usual_rate >= found.usual_rate.max(least))
    }

    /// A range that has had more than half of the traffic all the time. Nobody knows whether that is usual.
    fn always(&self) -> Option<Found> {
        let grid = self.grid;
        let windows = || (0..grid.timeline.len()).filter(|&column| grid.totals[column] >= grid.least);
        if grid.rows.len() < MIN_RANGES || windows().count() < MIN_MEMORY {
            return None;
        }
        let (row, _) = grid.window(windows().next()?).iter().enumerate().max_by(|a, b| a.1.total_cmp(b.1))?;
        let has_half = |pair: Pair| 2.0 * pair.value > pair.whole;
        let hours = self.hours(Wanted::Row(self.source(), grid.row(row).meta.bucket_id.as_bytes()));
        let pairs = windows().map(|column| Pair { value: grid.window(column)[row], whole: grid.totals[column] });
        if !pairs.chain(hours.into_iter().map(|(_, pair)| pair)).all(has_half) {
            return None;
        }
        let episode = Episode { columns: 0..grid.timeline.len(), end: End::Lasts, is_steady: true };
        let found = self.found(
            Kind::HotRange,
            &(row..row + 1),
            &Seen { episode, baseline: Pair::default(), since_unix_ms: None },
        )?;
        Some(Found { severity: Severity::Info, usual_rate: found.rate, ..found })
    }

    /// A surge or a drop. It is told in requests if the recorded keys know them.
    fn of_level(&self, kind: Kind, seen: &Seen) -> Option<Found> {
        let (grid, columns) = (self.grid, &seen.episode.columns);
        if kind == Kind::Surge && !self.is_everywhere(columns) || !self.is_certain(&(0..grid.rows.len()), seen) {
            return None;
        }
        let line = self.line(&Subject::Cluster, &grid.totals, None);
        let extremes = self.earlier.extremes(Wanted::Total(self.source()), seen.since(&grid.timeline));
        let mut found = Found::of(kind, grid.traffic.series, &line, seen).compared_with(extremes);
        found.name = place_of(&[], &[]);
        self.add_keys(&mut found, &[], columns);
        let Some(keys) = self.keys.filter(|_| grid.traffic.series == Series::Writes) else { return Some(found) };
        let before = &keys.totals[grid.timeline.before(columns.start)];
        if before.iter().filter(|total| !total.is_nan()).count() >= MIN_MEMORY
            && keys.totals[columns.clone()].iter().all(|total| !total.is_nan())
        {
            let line = Line { measure: Measure::WriteRequests, values: &keys.totals, ..line };
            let seen = Seen { baseline: Pair { value: level(before), whole: 0.0 }, ..seen.clone() };
            let Found { rate, usual_rate, unit, evidence, .. } = Found::of(kind, Series::Writes, &line, &seen);
            (found.evidence.measure, found.evidence.curve) = (evidence.measure, evidence.curve);
            (found.evidence.value, found.evidence.baseline) = (rate, usual_rate);
            return Some(Found { rate, usual_rate, unit, ..found });
        }
        Some(found)
    }

    fn line<'a>(&'a self, subject: &'a Subject, values: &'a [f32], whole: Option<&'a [f32]>) -> Line<'a> {
        let (measure, timeline) = (self.grid.rule.measure, &self.grid.timeline);
        Line { subject, measure, timeline, values, whole, is_past: self.is_past }
    }

    fn is_certain(&self, rows: &Range<usize>, seen: &Seen) -> bool {
        let are_checks_removed = self.grid.traffic.series == Series::Reads && self.keys.is_some();
        !are_checks_removed || self.grid.is_certain(rows, &seen.episode.columns, seen.baseline.value)
    }

    fn found(&self, kind: Kind, rows: &Range<usize>, seen: &Seen) -> Option<Found> {
        let (grid, columns) = (self.grid, &seen.episode.columns);
        let metas: Vec<_> = rows.clone().map(|row| &grid.row(row).meta).collect();
        let (first, last) = metas.first().zip(metas.last()).filter(|_| self.is_certain(rows, seen))?;
        let (start, end) = (first.start_bytes().to_vec(), last.end_bytes().to_vec());
        let name = first.place().name().filter(|_| metas.len() == 1).map_or_else(|| place_of(&start, &end), Into::into);
        let subject = Subject::Ranges {
            bucket_id: first.bucket_id.clone(),
            start: start.clone(),
            end: end.clone(),
            name: name.clone(),
        };
        let is_affected = |id: &[u8]| metas.iter().any(|meta| meta.bucket_id.as_bytes() == id);
        let extremes = self.earlier.extremes(Wanted::Rows(self.source(), &is_affected), seen.since(&grid.timeline));
        let values = grid.sums(rows);
        let found = Found::of(kind, grid.traffic.series, &self.line(&subject, &values, Some(&grid.totals)), seen);
        let bucket_ids = metas.iter().map(|meta| meta.bucket_id.clone()).collect();
        let mut found = Found { start, end, bucket_ids, name, ..found.compared_with(extremes) };
        found.evidence.is_bookkeeping = metas.iter().all(|meta| meta.bookkeeping);
        if kind != Kind::Scan {
            self.groups.add_leader(&mut found, rows.clone().map(|row| grid.row(row)), columns);
        }
        if kind != Kind::HotRange {
            let hottest = |column: usize| rows.clone().map(|row| grid.row(row)).max_by_key(|row| row.values[column]);
            let places =
                [columns.start, columns.end - 1].map(|column| hottest(column).map(|row| row.meta.place().text()));
            let [from, to] = places.map(Option::unwrap_or_default);
            Arc::make_mut(&mut found.evidence.curve).moved = (from != to).then_some([from, to]);
        }
        self.add_keys(&mut found, &grid.rows[rows.clone()], columns);
        Some(found)
    }

    /// Names the hottest keys of these rows of the traffic, or of all rows.
    fn add_keys(&self, found: &mut Found, rows: &[usize], columns: &Range<usize>) {
        let (Some(keys), traffic) = (self.keys.filter(|_| found.series.is_write()), &self.grid.traffic) else { return };
        let is_there = |key: usize| rows.is_empty() || rows.iter().any(|row| keys.is_in(key, &traffic.rows[*row].meta));
        let hottest = keys.describe(found, is_there, columns);
        // Without earlier records of keys, only the range can tell that one has risen.
        let is_new = !self.grid.timeline.before(columns.start).any(|column| keys.is_recorded(column));
        let is_one_key = found.shape == Some(Shape::OneKey) && found.kind == Kind::HotRange;
        if let Some(key) =
            hottest.filter(|_| is_new && is_one_key && found.severity == Severity::Warning && columns.start > 0)
        {
            (found.kind, found.name, found.subject) = (Kind::HotKey, keys.name(key), Some(keys.subject(key)));
        }
    }

    /// Whether most parts of the key space have more traffic than usual, in most windows. The parts usually have the same traffic.
    fn is_everywhere(&self, columns: &Range<usize>) -> bool {
        /// How many parts of the key space are compared.
        const PARTS: usize = 12;
        /// By what factor the middle part must rise. This is less than for the whole series, because traffic also varies by range.
        const MIN_RISE: f32 = 2.2;
        /// Or it must rise nearly as much as the whole series. At some times of the day, a surge starts from less than usual.
        const SAME_RISE: f32 = 0.6;
        let (grid, before) = (self.grid, self.grid.timeline.before(columns.start));
        let usual =
            (0..grid.rows.len()).map(|row| typical(&before.clone().map(|at| grid.window(at)[row]).collect::<Vec<_>>()));
        let usual: Vec<f32> = usual.collect();
        let all = usual.iter().sum::<f32>();
        let is_same = |column: &usize| {
            let middle = median(rises(grid.window(*column), &usual, all / size(PARTS)));
            middle >= MIN_RISE || middle * all >= SAME_RISE * grid.totals[*column]
        };
        let columns = columns.clone().take(grid.timeline.memory.div_ceil(2).max(MIN_MEMORY));
        before.len() < MIN_MEMORY || columns.clone().filter(is_same).count() * 2 > columns.len()
    }
}

/// By what factor each part has risen. A part ends when it has `part_size` of the usual traffic.
fn rises(counts: &[f32], usual: &[f32], part_size: f32) -> Vec<f32> {
    let (mut rises, mut count_sum, mut usual_sum) = (Vec::new(), 0.0, 0.0);
    for (count, usual) in counts.iter().zip(usual) {
        count_sum += count;
        usual_sum += usual;
        if usual_sum >= part_size && usual_sum > 0.0 {
            rises.push(count_sum / usual_sum);
            (count_sum, usual_sum) = (0.0, 0.0);
        }
    }
    if usual_sum > 0.0 {
        rises.push(count_sum / usual_sum);
    }
    rises
}
