//! When something unusual begins and ends. All findings use this one tracker.
//!
//! An episode begins with a window above the threshold, and counts once there are enough of them: in a row, or in as many bursts. If
//! the signal is just below the threshold in between, it needs one more. It goes on while the signal stays a bit below the threshold,
//! and over short pauses. So a signal near the threshold is one episode.

use std::ops::Range;

/// How many unusual windows make an episode. Real clusters have peaks of one or two windows all the time.
pub(super) const MIN_WINDOWS: usize = 3;
/// So many usual windows in a row don't end it: counts are sampled, and a busy range can hide a scan.
pub(super) const PATIENCE: usize = 3;
/// An episode goes on down to this part of the thresholds.
pub(super) const TOLERANCE: f32 = 0.75;
/// After so many windows without data, an episode is closed. Its end is not known.
const MAX_UNKNOWN: usize = 30;

/// How unusual a window is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// Beyond the thresholds.
    Hot,
    /// Within the [`TOLERANCE`].
    Warm,
    Usual,
    Unknown,
}

/// How an episode ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Lasts,
    Ended,
    /// Nothing is known about the windows after it.
    Unknown,
}

#[derive(Clone, Debug)]
pub(super) struct Episode {
    pub(super) columns: Range<usize>,
    pub(super) end: End,
    /// Whether it had enough hot windows in a row. Otherwise, it came in bursts.
    pub(super) is_steady: bool,
}

/// Follows one signal from window to window.
#[derive(Clone, Debug)]
pub(super) struct Tracker {
    needed: usize,
    patience: usize,
    /// Each hot window counts by itself, as a burst does.
    are_events: bool,
    /// The newest windows, as far as none of them was usual.
    stretch: Range<usize>,
    open: Option<Open>,
}

#[derive(Clone, Debug, Default)]
struct Open {
    columns: Range<usize>,
    /// The newest hot windows in a row.
    streak: usize,
    /// The hot windows since the last usual one.
    hot: usize,
    bursts: usize,
    is_steady: bool,
    /// The usual windows since its end, and the most that it has outlasted.
    pause: usize,
    longest_pause: usize,
}

impl Default for Tracker {
    fn default() -> Self {
        Self::new(MIN_WINDOWS, PATIENCE)
    }
}

impl Tracker {
    pub(super) fn new(needed: usize, patience: usize) -> Self {
        Self { needed, patience, are_events: false, stretch: 0..0, open: None }
    }

    pub(super) fn of_events(self, are_events: bool) -> Self {
        Self { are_events, ..self }
    }

    /// All episodes in these windows.
    pub(super) fn episodes(mut self, states: impl IntoIterator<Item = (usize, State)>, len: usize) -> Vec<Episode> {
        let mut all: Vec<_> = states.into_iter().filter_map(|(column, state)| self.step(column, state)).collect();
        all.extend(self.finish(len));
        all
    }

    /// The windows of what may become an episode, or is one.
    pub(super) fn open(&self) -> Option<Range<usize>> {
        self.open.as_ref().map(|open| open.columns.clone())
    }

    /// Looks at the next window. Returns the episode that has ended with it.
    pub(super) fn step(&mut self, column: usize, state: State) -> Option<Episode> {
        if matches!(state, State::Usual | State::Unknown) {
            let open = self.open.as_mut()?;
            open.pause += usize::from(state == State::Usual);
            if state == State::Usual {
                (open.streak, open.hot) = (0, 0);
            }
            let is_over = open.pause > self.patience || column >= open.columns.end + self.patience.max(MAX_UNKNOWN);
            let end = if open.pause > 0 { End::Ended } else { End::Unknown };
            return if is_over { self.close(end) } else { None };
        }
        let is_new_stretch = self.stretch.end != column;
        self.stretch = if is_new_stretch { column } else { self.stretch.start }..column + 1;
        if state == State::Hot && self.open.is_none() {
            self.open = Some(Open { columns: self.stretch.clone(), ..Open::default() });
        }
        let open = self.open.as_mut()?;
        open.bursts += usize::from(state == State::Hot && (open.pause > 0 || open.bursts == 0 || self.are_events));
        open.streak = if state == State::Hot { open.streak + 1 } else { 0 };
        open.hot += usize::from(state == State::Hot);
        (open.longest_pause, open.pause, open.columns.end) = (open.longest_pause.max(open.pause), 0, column + 1);
        if (open.streak >= self.needed || open.hot > self.needed) && !open.is_steady {
            open.is_steady = true;
            // A short peak before it does not belong to it.
            if open.bursts < self.needed {
                open.columns.start = open.columns.start.max(self.stretch.start.min(column + 1 - self.needed));
            }
        }
        None
    }

    /// What is still open after so many windows.
    pub(super) fn finish(&mut self, len: usize) -> Option<Episode> {
        let open = self.open.as_ref()?;
        // People wait for a warning to end, so this is less patient. If it goes on after all, it is the same episode.
        let lasts = len - open.columns.end <= open.longest_pause.max(self.patience.saturating_sub(1));
        self.close(match (lasts, open.pause) {
            (true, _) => End::Lasts,
            (false, 0) => End::Unknown,
            (false, _) => End::Ended,
        })
    }

    /// Ends what is open. `None` if that was too short.
    pub(super) fn close(&mut self, end: End) -> Option<Episode> {
        let Open { columns, bursts, is_steady, .. } = self.open.take()?;
        (is_steady || bursts >= self.needed).then_some(Episode { columns, end, is_steady })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `#` is hot, `+` warm, `.` usual, and `?` unknown.
    fn episodes(windows: &str) -> Vec<(Range<usize>, End)> {
        let state = |sign| match sign {
            '#' => State::Hot,
            '+' => State::Warm,
            '.' => State::Usual,
            _ => State::Unknown,
        };
        let all = Tracker::default().episodes(windows.chars().map(state).enumerate(), windows.len());
        all.into_iter().map(|episode| (episode.columns, episode.end)).collect()
    }

    #[test]
    fn short_peaks_are_no_episode_but_three_bursts_are() {
        assert_eq!(episodes("..##....##.##....++++++"), []);
        assert_eq!(episodes("..#...#...#..."), [(2..11, End::Lasts)]);
    }

    #[test]
    fn an_episode_goes_on_near_the_threshold_and_over_pauses() {
        assert_eq!(episodes("#..+###++..#+....###"), [(3..13, End::Ended), (17..20, End::Lasts)]);
    }

    #[test]
    fn a_signal_that_stays_around_the_threshold_is_an_episode() {
        assert_eq!(episodes("..+##+##+##"), [(2..11, End::Lasts)]);
        assert_eq!(episodes("..+##+#++"), []);
    }

    #[test]
    fn missing_data_is_no_end() {
        assert_eq!(episodes("###??????##"), [(0..11, End::Lasts)]);
        assert_eq!(episodes("###??????"), [(0..3, End::Unknown)]);
    }
}
