//! Hot spots: adjacent ranges that have much more traffic than usual in one window. Each is followed from window to window.
//!
//! Each range gets points: its count, minus the count from which on it would be hot. The adjacent ranges with the most
//! points together are a hot spot. So a quiet range between two hot ones does not divide a spot.
//!
//! Counts vary. So a spot can be a bit below the limits that are described for users. A finding needs several windows
//! that are above.

use std::ops::Range;

use super::{
    baseline::{Baseline, Pair},
    episode::{Episode, PATIENCE, State, Tracker},
    grid::{Grid, births},
    numbers::{median, size, sum, whole},
    rules::{HOT_RISE, HOT_SHARE, SHARE_RISE},
    watch::Watch,
};

/// Spots are noticed from this part of the limits on.
const NOTICED: f32 = 0.8;
/// The smallest share of the traffic that a spot has. Scans are findings even if they are small.
const MIN_SPOT_SHARE: f32 = 0.1;
/// A range belongs to a spot only if it has at least this part of what the average range has.
const MIN_PART: f32 = 0.25;

/// A spot can have gaps of one quiet range, or of this part of the widest hot range.
const GAPS: usize = 4;

/// How many busy ranges can be between two parts.
const MAX_GAP: f32 = 5.0;
/// How many windows can be between them.
const MAX_WAIT: f32 = 20.0;
/// A movement that was seen only in such jumps must have so many of them.
const MIN_JUMPS: usize = 3;
/// How far a part must move by itself to show that it moves.
const MIN_DISTANCE: f32 = 1.5;

/// It turns if it goes back by so many ranges, and by more than its own width. Smaller changes are chance.
const MIN_BACK: f32 = 5.0;

/// A hot spot in one window.
#[derive(Clone, Debug)]
pub(super) struct Spot {
    pub(super) column: usize,
    pub(super) rows: Range<usize>,
    /// The middle of its traffic.
    pub(super) centre: f32,
    pub(super) count: f32,
    /// Whether it has the share and the rise of a hot range.
    pub(super) is_hot: bool,
    /// Whether a hot range is in it: few ranges have this share and this rise.
    pub(super) is_hot_range: bool,
}

/// One hot spot over time.
pub(super) struct Track {
    /// At most one for each window, ascending.
    pub(super) spots: Vec<Spot>,
    /// The baselines of all ranges when it began.
    usual: Vec<f32>,
}

/// The baselines of all ranges, and of their sum.
pub(super) struct Usual {
    baselines: Vec<Baseline>,
    all: Baseline,
    /// Their values, as they were last known.
    pub(super) counts: Vec<f32>,
    total: f32,
}

impl Usual {
    pub(super) fn new(baselines: Vec<Baseline>, all: Baseline) -> Self {
        let mut usual = Self { counts: vec![0.0; baselines.len()], baselines, all, total: 0.0 };
        usual.update();
        usual
    }

    pub(super) fn is_known(&self) -> bool {
        self.all.level().is_some()
    }

    fn restart(&mut self) {
        self.baselines.iter_mut().chain([&mut self.all]).for_each(Baseline::restart);
    }

    fn learn(&mut self, counts: &[f32]) {
        let before = self.all.level();
        self.baselines.iter_mut().zip(counts).for_each(|(baseline, count)| baseline.learn(*count));
        self.all.learn(sum(counts));
        // All baselines are calculated again at the same moments.
        if self.all.is_new() || before.is_none() {
            self.update();
        }
    }

    fn update(&mut self) {
        let Some((level, long)) = self.all.level().zip(self.all.long()) else { return };
        let growth = if long > 0.0 { level / long } else { 1.0 };
        self.total = level;
        for (count, baseline) in self.counts.iter_mut().zip(&self.baselines) {
            *count = baseline.before_ramp(growth).unwrap_or_default();
            self.total -= baseline.level().unwrap_or_default() - *count;
        }
    }
}

/// Goes through all windows, from the first to the last, and returns the hot spots. The `levels` get all traffic without them.
pub(super) fn follow(grid: &Grid<'_>, usual: &mut Usual, levels: &mut [Watch<'_>]) -> Vec<Track> {
    let (mut active, mut ended): (Vec<Track>, Vec<Track>) = (Vec::new(), Vec::new());
    let (timeline, mut births) = (&grid.timeline, births(grid).into_iter().peekable());
    for column in 0..timeline.len() {
        if timeline.breaks[column] || timeline.wakes[column] {
            usual.restart();
        }
        while let Some(birth) = births.next_if(|birth| birth.column == column) {
            usual.baselines[birth.row].assume(birth.usual);
            usual.counts[birth.row] = birth.usual;
        }
        let mut normal = grid.window(column).to_vec();
        for spot in find_spots(grid, column, usual) {
            let rows = spot.rows.clone();
            if !continue_nearest(&mut active, &spot) {
                if !usual.is_known() {
                    continue;
                }
                active.push(Track { spots: vec![spot], usual: usual.counts.clone() });
            }
            normal[rows.clone()].copy_from_slice(&usual.counts[rows]);
        }
        let (total, was_unusual) = (sum(&normal), levels.iter().any(Watch::is_open));
        for level in &mut *levels {
            // A surge is not what is usual for the next drop, and the other way round.
            let value = if was_unusual && !level.is_open() { f32::NAN } else { total };
            level.step(column, Pair { value, whole: grid.totals[column] });
        }
        match levels.iter().any(Watch::is_open) {
            // After a long surge or drop, the baselines are too old.
            false if was_unusual && levels.iter().any(|level| level.baseline().is_none()) => {
                usual.restart();
                levels.iter_mut().for_each(Watch::restart);
            }
            false if !timeline.partial[column] => usual.learn(&normal),
            // A surge can last for long. Meanwhile, the distribution of the traffic can change as it always does. Without the
            // surge, a range would have its part of the usual traffic, or as much as it has if the surge is elsewhere.
            true if total > usual.total => {
                let scale = usual.total / total;
                normal
                    .iter_mut()
                    .zip(&usual.counts)
                    .for_each(|(count, usual)| *count = usual.min(*count).max(*count * scale));
                usual.learn(&normal);
            }
            _ => {}
        }
        ended.extend(active.extract_if(.., |track| track.last().column + PATIENCE < column));
    }
    ended.append(&mut active);
    ended.sort_by_key(|track| track.spots[0].column);
    join_parts(ended).into_iter().flat_map(divide_at_turns).map(|track| track.traced(grid)).collect()
}

/// Adds the spot to the nearest track, if one is near enough.
fn continue_nearest(active: &mut [Track], spot: &Spot) -> bool {
    let near = active.iter_mut().filter_map(|track| Some((track.distance(spot)?, track)));
    let nearest = near.min_by(|a, b| a.0.total_cmp(&b.0));
    nearest.map(|(_, track)| track.spots.push(spot.clone())).is_some()
}

/// Joins tracks if they are one movement in one direction. While a hot spot moves through a busy range, it does not stand out
/// there, so it seems to end, and to begin again on the other side. `tracks` are ordered by their start.
fn join_parts(mut tracks: Vec<Track>) -> Vec<Track> {
    let mut joined = Vec::new();
    while !tracks.is_empty() {
        // The positions of the parts.
        let mut parts = vec![0];
        while let Some(next) = (parts[parts.len() - 1] + 1..tracks.len()).find(|next| continues(&tracks, &parts, *next))
        {
            parts.push(next);
        }
        let moves = |part: &usize| tracks[*part].distance_moved().is_some_and(|distance| distance >= MIN_DISTANCE);
        if parts.len() <= MIN_JUMPS && !parts.iter().any(moves) {
            parts.truncate(1);
        }
        let mut parts: Vec<Track> = parts.iter().rev().map(|part| tracks.remove(*part)).collect();
        if let Some(mut track) = parts.pop() {
            parts.into_iter().rev().for_each(|part| track.spots.extend(part.spots));
            joined.push(track);
        }
    }
    joined
}

/// Whether the track `next` begins where and when the last part would be after its gap.
fn continues(tracks: &[Track], parts: &[usize], next: usize) -> bool {
    let (first, last, next) = (&tracks[parts[0]], &tracks[parts[parts.len() - 1]], &tracks[next]);
    let (begin, end, here) = (&first.spots[0], last.last(), &next.spots[0]);
    if here.column <= end.column {
        return false;
    }
    let gap = here.centre - end.centre;
    let so_far = end.centre - begin.centre;
    let is_forward = so_far.abs() < 0.5 || so_far * gap > 0.0;
    // How long it stayed in each range.
    let stay = size(end.column + 1 - begin.column) / (so_far.abs() + 1.0);
    let wait = size(here.column - end.column);
    is_forward
        && gap.abs() >= 0.5
        && gap.abs() <= MAX_GAP
        && wait <= (2.0 * stay * gap.abs()).min(MAX_WAIT) + size(PATIENCE)
}

/// Divides the track of a hot spot that goes back and forth, so that each part has one direction.
fn divide_at_turns(mut track: Track) -> Vec<Track> {
    let mut parts = Vec::new();
    while let Some(turn) = first_turn(&track) {
        let rest = Track { spots: track.spots.split_off(turn), usual: track.usual.clone() };
        parts.push(track);
        track = rest;
    }
    parts.push(track);
    parts
}

/// The position of the spot where the track turns for the first time.
fn first_turn(track: &Track) -> Option<usize> {
    // The positions of the spots that are farthest down and up so far.
    let (mut low, mut high) = (0, 0);
    for (index, spot) in track.spots.iter().enumerate() {
        let centre = |index: usize| track.spots[index].centre;
        let enough = MIN_BACK.max(size(spot.rows.len()));
        // It went up and came back, or it went down and came back.
        if low < high && centre(high) - centre(low) >= enough && centre(high) - spot.centre >= enough {
            return Some(high);
        }
        if high < low && centre(high) - centre(low) >= enough && spot.centre - centre(low) >= enough {
            return Some(low);
        }
        if spot.centre < centre(low) {
            low = index;
        }
        if spot.centre > centre(high) {
            high = index;
        }
    }
    None
}

impl Track {
    /// The newest spot.
    fn last(&self) -> &Spot {
        &self.spots[self.spots.len() - 1]
    }

    /// How far the spot is from where we expect it. `None` if it is too far, or in the same window.
    fn distance(&self, spot: &Spot) -> Option<f32> {
        let last = self.last();
        if last.column == spot.column {
            return None;
        }
        let gap = spot.rows.start.saturating_sub(last.rows.end).max(last.rows.start.saturating_sub(spot.rows.end));
        // It can move by its own width in each window.
        let windows = spot.column - last.column;
        let reach = windows * last.rows.len().max(spot.rows.len());
        let expected = last.centre + self.speed() * size(windows);
        (gap <= reach).then(|| (spot.centre - expected).abs())
    }

    /// How many ranges it moves in a window.
    fn speed(&self) -> f32 {
        /// Single spots vary.
        const LATELY: usize = 4;
        let last = self.last();
        let earlier = &self.spots[self.spots.len().saturating_sub(LATELY)];
        (last.centre - earlier.centre) / size(last.column - earlier.column).max(1.0)
    }

    /// Follows a quick movement beyond both of its ends. In busy ranges, it does not stand out, but it adds as much as elsewhere.
    fn traced(mut self, grid: &Grid<'_>) -> Self {
        let (first, last) = (self.spots[0].clone(), self.last().clone());
        let speed = (last.centre - first.centre) / size(last.column - first.column).max(1.0);
        if speed.abs() < 1.0 || self.distance_moved().is_none() || self.spots.len() < MIN_JUMPS {
            return self;
        }
        let added = |spot: &Spot| spot.count - self.usual(spot.rows.clone());
        let enough = median(self.spots.iter().map(added)) / 2.0;
        let expected = |from: &Spot, column: usize| {
            let centre = from.centre + speed * (size(column) - size(from.column));
            let [start, end] =
                [-0.5, 0.5].map(|side| whole((centre + 0.5 + side * speed.abs()).max(0.0)).min(grid.rows.len()));
            let count = sum(&grid.window(column)[start..end]);
            let spot = Spot { column, rows: start..end, centre, count, is_hot: false, is_hot_range: false };
            Some(spot).filter(|spot| !spot.rows.is_empty() && added(spot) >= enough)
        };
        let before: Vec<_> = (0..first.column).rev().map_while(|column| expected(&first, column)).collect();
        let after: Vec<_> =
            (last.column + 1..grid.timeline.len()).map_while(|column| expected(&last, column)).collect();
        self.spots.splice(..0, before.into_iter().rev());
        self.spots.extend(after);
        self
    }

    /// Its episode, if the spots for which `is_hot` holds make one. It stays the same while the spot is out of sight.
    pub(super) fn episode(&self, grid: &Grid<'_>, is_hot: impl Fn(&Spot) -> bool) -> Option<Episode> {
        let (mut spots, last) = (self.spots.iter().peekable(), self.last().column);
        let state = |column: usize| match spots.next_if(|spot| spot.column == column) {
            Some(spot) if is_hot(spot) => (column, State::Hot),
            Some(_) => (column, State::Warm),
            None => (column, State::Usual),
        };
        let len = grid.timeline.len();
        let states = (self.spots[0].column..len.min(last + PATIENCE + 2)).map(state);
        let all = Tracker::default().episodes(states, len);
        let (first, newest) = (all.iter().find(|episode| episode.is_steady).or(all.first())?, all.last()?);
        let episode = Episode { columns: first.columns.start..last + 1, end: newest.end, is_steady: first.is_steady };
        Some(episode).filter(|episode| episode.columns.len() >= grid.rule.windows())
    }

    /// Leaves out the spots before this window.
    pub(super) fn begin_at(&mut self, column: usize) {
        self.spots.retain(|spot| spot.column >= column);
    }

    /// All ranges that it touched.
    pub(super) fn path(&self) -> Range<usize> {
        let start = self.spots.iter().map(|spot| spot.rows.start).min().unwrap_or_default();
        let end = self.spots.iter().map(|spot| spot.rows.end).max().unwrap_or_default();
        start..end
    }

    /// The ranges that were hot for at least half of the time. If there are none, all that were hot at some time.
    pub(super) fn place(&self) -> Range<usize> {
        let usual = |end: fn(&Spot) -> usize| whole(median(self.spots.iter().map(|spot| size(end(spot)))));
        let place = usual(|spot| spot.rows.start)..usual(|spot| spot.rows.end);
        let was_there = |spot: &&Spot| spot.rows.start < place.end && place.start < spot.rows.end;
        if self.spots.iter().filter(was_there).count() * 2 >= self.spots.len() { place } else { self.path() }
    }

    /// How many ranges it moved, if it went in one direction.
    pub(super) fn distance_moved(&self) -> Option<f32> {
        /// Each part is averaged, because counts vary.
        const PARTS: usize = 8;
        /// The largest part of the way that can be in the other direction.
        const BACK: f32 = 0.15;
        let length = self.spots.len().div_ceil(PARTS);
        let mean = |part: &[Spot]| part.iter().map(|spot| spot.centre).sum::<f32>() / size(part.len());
        let places: Vec<f32> = self.spots.chunks(length).map(mean).collect();
        let steps = places.windows(2).map(|pair| pair[1] - pair[0]);
        let (forth, back) =
            steps.fold((0.0_f32, 0.0_f32), |(forth, back), step| (forth + step.max(0.0), back - step.min(0.0)));
        // The averages are half a part away from both ends.
        let whole = size(self.spots.len() - 1) / size(self.spots.len() - length).max(1.0);
        (forth.min(back) <= BACK * forth.max(back)).then_some((forth - back).abs() * whole)
    }

    /// The baseline of these ranges when it began.
    pub(super) fn usual(&self, rows: Range<usize>) -> f32 {
        self.usual[rows].iter().sum()
    }
}

/// All spots in a window, from the largest to the smallest.
fn find_spots(grid: &Grid<'_>, column: usize, usual: &Usual) -> Vec<Spot> {
    let (counts, total) = (grid.window(column), grid.totals[column]);
    if total < grid.least {
        return Vec::new();
    }
    let share_rise = SHARE_RISE * total / usual.total.max(f32::EPSILON);
    let factor = NOTICED * HOT_RISE.max(share_rise);
    let least = MIN_PART * total / size(grid.rows.len());
    let points = counts.iter().zip(&usual.counts).map(|(count, usual)| count - factor * usual - least);
    let points: Vec<f32> = points.collect();
    let needed = (MIN_SPOT_SHARE * total).max(grid.least) * (1.0 - MIN_PART);
    let mut found = Vec::new();
    divide(&points, 0, 1 + grid.few() / GAPS, &mut found);
    let spots = found.into_iter().map(|rows| Spot::new(grid, column, usual, rows));
    let mut spots: Vec<_> = spots.filter(|spot| spot.count >= needed).collect();
    spots.sort_by(|a, b| b.count.total_cmp(&a.count));
    spots
}

/// Finds the adjacent ranges with the most points, then looks again on both sides of them. `first` is the number of the
/// first range.
fn divide(points: &[f32], first: usize, max_gap: usize, found: &mut Vec<Range<usize>>) {
    let Some(best) = most_points(points, max_gap) else { return };
    divide(&points[..best.start], first, max_gap, found);
    divide(&points[best.end..], first + best.end, max_gap, found);
    found.push(first + best.start..first + best.end);
}

/// There are at most `max_gap` ranges in a row that have no points.
fn most_points(points: &[f32], max_gap: usize) -> Option<Range<usize>> {
    let (mut best, mut most) = (0..0, 0.0);
    let (mut start, mut sum, mut gap) = (0, 0.0, 0);
    for (row, points) in points.iter().enumerate() {
        gap = if *points > 0.0 { 0 } else { gap + 1 };
        if sum <= 0.0 || gap > max_gap {
            (start, sum) = (row, 0.0);
        }
        sum += points;
        if sum > most {
            (best, most) = (start..row + 1, sum);
        }
    }
    (!best.is_empty()).then_some(best)
}

impl Spot {
    fn new(grid: &Grid<'_>, column: usize, usual: &Usual, rows: Range<usize>) -> Self {
        let counts = &grid.window(column)[rows.clone()];
        let count = sum(counts);
        let moment: f32 = (0..).zip(counts).map(|(row, count)| size(row) * count).sum();
        let centre = size(rows.start) + moment / count.max(f32::EPSILON);
        let is_hot = |rows: Range<usize>| {
            let total = grid.totals[column];
            let now = sum(&grid.window(column)[rows.clone()]);
            let before = sum(&usual.counts[rows]);
            now >= HOT_SHARE * total && now >= HOT_RISE * before && now * usual.total >= SHARE_RISE * before * total
        };
        // If the spot is too wide for a hot range, a part of it can still be one.
        let hottest = hottest_part(counts, grid.few());
        let is_hot_range = is_hot(rows.start + hottest.start..rows.start + hottest.end);
        Self { column, centre, count, is_hot: is_hot(rows.clone()), is_hot_range, rows }
    }
}

/// The `width` adjacent ranges with the largest sum.
fn hottest_part(counts: &[f32], width: usize) -> Range<usize> {
    let width = width.min(counts.len());
    let sums = counts.windows(width.max(1)).map(|part| part.iter().sum::<f32>()).enumerate();
    let start = sums.max_by(|a, b| a.1.total_cmp(&b.1)).map_or(0, |(start, _)| start);
    start..start + width
}
