//! The signal of one finding over time: for its report, and to see whether another finding explains it.

use std::ops::Range;

use super::timeline::Timeline;

/// The value in each known window.
#[derive(Clone, Debug, Default)]
pub(crate) struct Curve {
    pub(crate) step_ms: i64,
    pub(crate) points: Vec<Point>,
    /// Where most of it was in the first window of the finding, and in the last one. `None` if it stayed in one place.
    pub(crate) moved: Option<[String; 2]>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Point {
    /// The end of the window, Unix milliseconds.
    pub(crate) end: i64,
    /// What the finding is about.
    pub(crate) affected: f64,
    /// Everything else that is counted in the same way.
    pub(crate) others: f64,
}

impl Curve {
    /// NaN: not known.
    pub(super) fn new(timeline: &Timeline<'_>, values: &[f32], whole: Option<&[f32]>) -> Self {
        let point = |(column, (&end, &value)): (usize, (&i64, &f32))| {
            let others = whole.map_or(0.0, |whole| (whole[column] - value).max(0.0));
            (!value.is_nan()).then(|| Point { end, affected: value.into(), others: others.into() })
        };
        let points = timeline.ends.iter().zip(values).enumerate().filter_map(point).collect();
        Self { step_ms: timeline.step_ms, points, moved: None }
    }

    /// What was before this time, during it, and afterwards.
    pub(crate) fn parts(&self, times: &Range<i64>) -> (&[Point], &[Point], &[Point]) {
        let during = self.places(times);
        (&self.points[..during.start], &self.points[during.clone()], &self.points[during.end..])
    }

    /// The windows that end in this time, Unix milliseconds, without its start.
    pub(super) fn between(&self, times: &Range<i64>) -> &[Point] {
        &self.points[self.places(times)]
    }

    fn places(&self, times: &Range<i64>) -> Range<usize> {
        let [first, end] = [times.start, times.end].map(|time| self.points.partition_point(|point| point.end <= time));
        first..end.max(first)
    }

    pub(crate) fn median(points: &[Point]) -> f64 {
        let mut rates: Vec<f64> = points.iter().map(|point| point.affected).collect();
        rates.sort_by(f64::total_cmp);
        rates.get(rates.len().saturating_sub(1) / 2).copied().unwrap_or_default()
    }
}
