//! The picture of a report: how much traffic there was over time, and how much of it was unusual. Made of letters, it can be
//! pasted everywhere: into an issue, a wiki, a chat and a terminal. The same picture as SVG is nicer, but has to be a file.

#![expect(
    clippy::cast_possible_truncation,
    clippy::cast_possible_wrap,
    clippy::cast_precision_loss,
    clippy::cast_sign_loss,
    reason = "a picture need not be exact"
)]

use std::{
    fmt::{self, Display, Write},
    slice,
};

use super::markup::xml;
use crate::findings::{Curve, Point, utc};

/// Letters. With the scale, a line must fit into a chat.
const WIDTH: usize = 64;
const HEIGHT: usize = 10;

pub(super) struct Picture<'a> {
    pub(super) curve: &'a Curve,
    pub(super) title: String,
    /// What the finding is about.
    pub(super) affected: String,
    /// What the rest of the traffic is. `None` if there is none.
    pub(super) others: Option<String>,
    /// What people noted, and when.
    pub(super) notes: Vec<(i64, &'a str)>,
    /// Writes a rate.
    pub(super) rate: Box<dyn Fn(f64) -> String + 'a>,
}

impl Picture<'_> {
    /// The start and the end of the time, Unix milliseconds.
    fn times(&self) -> (i64, i64) {
        let points = &self.curve.points;
        let first = points.first().map_or(0, |point| point.end - self.curve.step_ms);
        (first, points.last().map_or(1, |point| point.end).max(first + 1))
    }

    /// How much there is in this time: what the finding is about, and everything. `None` if nothing is recorded.
    fn mean(&self, from: i64, to: i64) -> Option<(f64, f64)> {
        /// The keys of short windows are recorded only now and then. A gap of some seconds needs no sign.
        const SHORT_MS: i64 = 10_000;
        let Curve { points, step_ms, .. } = self.curve;
        let length = SHORT_MS.max(*step_ms);
        let end = points.partition_point(|point| point.end - step_ms < to);
        let first = points.partition_point(|point| point.end <= from);
        let last = points[..end].last().filter(|last| last.end - step_ms + length > from)?;
        let points = if first < end { &points[first..end] } else { slice::from_ref(last) };
        let others = if self.others.is_some() { 1.0 } else { 0.0 };
        let mean = |value: fn(&Point) -> f64| points.iter().map(value).sum::<f64>() / points.len() as f64;
        let affected = mean(|point| point.affected);
        Some((affected, affected + others * mean(|point| point.others)))
    }

    /// How many parts the time has, and each of them: one or more whole windows, or a part of one.
    fn parts(&self) -> Vec<Option<(f64, f64)>> {
        let (from, to) = self.times();
        let windows = usize::try_from((to - from) / self.curve.step_ms.max(1)).unwrap_or_default().max(1);
        let parts =
            if windows > WIDTH { windows.div_ceil(windows.div_ceil(WIDTH)) } else { windows * (WIDTH / windows) };
        let time = |part: usize| from + (to - from) * part as i64 / parts as i64;
        (0..parts).map(|part| self.mean(time(part), time(part + 1))).collect()
    }

    /// A round number that is at least the highest value.
    fn top(parts: &[Option<(f64, f64)>]) -> f64 {
        let most = parts.iter().flatten().map(|(_, all)| *all).fold(f64::MIN_POSITIVE, f64::max);
        let unit = 10_f64.powf(most.log10().floor());
        [1.0, 1.5, 2.0, 3.0, 4.0, 5.0, 6.0, 8.0, 10.0]
            .into_iter()
            .map(|factor| factor * unit)
            .find(|top| *top >= most)
            .unwrap_or(most)
    }

    /// Round times with their places from 0 to 1, at most `count`.
    fn ticks(&self, count: i64) -> Vec<(f64, String)> {
        const MINUTE: i64 = 60_000;
        let steps = [MINUTE / 6, MINUTE / 2, MINUTE, 2 * MINUTE, 5 * MINUTE, 10 * MINUTE, 15 * MINUTE, 30 * MINUTE];
        let hours = [1, 2, 3, 6, 12, 24, 48, 168].map(|hours| hours * 60 * MINUTE);
        let (from, to) = self.times();
        let step = steps.into_iter().chain(hours).find(|step| (to - from) / step < count).unwrap_or(to - from);
        let format = match step {
            ..MINUTE => "%H:%M:%S",
            _ if step < 12 * 60 * MINUTE => "%H:%M",
            _ => "%m-%d %Hh",
        };
        let tick = |at: i64| (self.place(at), utc(at).strftime(format).to_string());
        (from.div_euclid(step) + 1..=to.div_euclid(step)).map(|nth| tick(nth * step)).collect()
    }

    fn place(&self, at: i64) -> f64 {
        let (from, to) = self.times();
        ((at - from) as f64 / (to - from) as f64).clamp(0.0, 1.0)
    }
}

/// The letter of a note.
fn letter(nth: usize) -> char {
    (b'a'..=b'z').map(char::from).nth(nth).unwrap_or('+')
}

impl Display for Picture<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = self.parts();
        let top = Self::top(&parts);
        let label = |line: usize| match line {
            HEIGHT => (self.rate)(top),
            line if line * 2 == HEIGHT => (self.rate)(top / 2.0),
            _ => String::new(),
        };
        let gutter = label(HEIGHT).chars().count().max(label(HEIGHT / 2).chars().count());
        for line in (1..=HEIGHT).rev() {
            let least = (line as f64 - 0.5) / HEIGHT as f64 * top;
            let sign = |part: &Option<(f64, f64)>| match part {
                None if line == 1 => '?',
                Some((affected, _)) if *affected >= least => '█',
                Some((_, all)) if *all >= least => '░',
                // Little is not nothing.
                Some((affected, _)) if line == 1 && *affected > 0.0 => '▁',
                _ => ' ',
            };
            let signs: String = parts.iter().map(sign).collect();
            writeln!(f, "{:>gutter$} │{}", label(line), signs.trim_end())?;
        }
        let column = |place: f64| (place * parts.len() as f64) as usize;
        let (mut axis, mut times) = (vec!['─'; parts.len()], String::new());
        for (place, time) in self.ticks(parts.len() as i64 / 10) {
            let column = column(place);
            if column + time.len() <= parts.len() + 5 && column >= times.len() {
                axis.get_mut(column).into_iter().for_each(|sign| *sign = '┬');
                times = format!("{times:column$}{time} ");
            }
        }
        writeln!(f, "{:>gutter$} └{}\n{:gutter$}  {times}UTC", "0", axis.iter().collect::<String>(), "")?;
        let (from, to) = self.times();
        let notes: Vec<_> = self.notes.iter().filter(|(at, _)| (from..=to).contains(at)).collect();
        let mut marks = vec![' '; parts.len()];
        for (nth, (at, _)) in notes.iter().enumerate() {
            marks[column(self.place(*at)).min(parts.len() - 1)] = letter(nth);
        }
        if !notes.is_empty() {
            writeln!(f, "{:gutter$}  {}", "", marks.iter().collect::<String>().trim_end())?;
        }
        writeln!(f, "\n█ {}", self.affected)?;
        if let Some(others) = &self.others {
            writeln!(f, "░ {others}")?;
        }
        if parts.contains(&None) {
            writeln!(f, "? not recorded")?;
        }
        notes
            .iter()
            .enumerate()
            .try_for_each(|(nth, (_, text))| writeln!(f, "{} {}", letter(nth), crate::text::escape(text)))
    }
}

impl Picture<'_> {
    /// 900 × 300 units, on white, so that it is readable everywhere.
    pub(super) fn to_svg(&self) -> String {
        const LEFT: f64 = 80.0;
        const WIDE: f64 = 800.0;
        const TOP: f64 = 60.0;
        const HIGH: f64 = 190.0;
        let parts = self.parts();
        let top = Self::top(&parts);
        let mut svg = format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 900 300\" font-family=\"sans-serif\" font-size=\"13\">\
             <rect width=\"900\" height=\"300\" fill=\"#fff\"/><text x=\"{LEFT}\" y=\"22\" font-size=\"16\">{}</text>",
            xml(&self.title)
        );
        let mut text = |x: f64, y: f64, colour: &str, text: &str| {
            let _infallible = write!(svg, "<text x=\"{x:.0}\" y=\"{y:.0}\" fill=\"{colour}\">{}</text>", xml(text));
        };
        text(LEFT, 44.0, "#c2410c", &format!("■ {}", self.affected));
        if let Some(others) = &self.others {
            text(LEFT + WIDE / 2.0, 44.0, "#777", &format!("■ {others}"));
        }
        text(4.0, TOP + 10.0, "#333", &(self.rate)(top));
        text(4.0, TOP + HIGH, "#333", "0");
        for (place, time) in self.ticks(10) {
            text(LEFT + place * WIDE, TOP + HIGH + 18.0, "#333", &time);
        }
        text(4.0, TOP + HIGH + 18.0, "#333", "UTC");
        let wide = WIDE / parts.len() as f64;
        for (nth, part) in parts.iter().enumerate() {
            let (affected, all) = part.unwrap_or((0.0, top));
            let mut bar = |value: f64, colour: &str| {
                let (x, high) = (LEFT + nth as f64 * wide, value / top * HIGH);
                let y = TOP + HIGH - high;
                let _infallible = write!(
                    svg,
                    "<rect x=\"{x:.1}\" y=\"{y:.1}\" width=\"{:.1}\" height=\"{high:.1}\" fill=\"{colour}\"/>",
                    wide + 0.1
                );
            };
            bar(all, if part.is_some() { "#bbb" } else { "#eee" });
            bar(affected, "#ea580c");
        }
        for (at, note) in &self.notes {
            let x = LEFT + self.place(*at) * WIDE;
            let _infallible = write!(
                svg,
                "<path d=\"M{x:.0} {TOP}V{}\" stroke=\"#1d4ed8\"/><text x=\"{x:.0}\" y=\"292\" fill=\"#1d4ed8\">{}</text>",
                TOP + HIGH + 26.0,
                xml(note)
            );
        }
        svg + "</svg>\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is drawn if every second window is recorded.
    fn drawn(step_ms: i64) -> String {
        let point = |nth| Point { end: nth * step_ms, affected: 5.0, others: 0.0 };
        let curve = Curve { step_ms, points: (1..=19).step_by(2).map(point).collect(), ..Curve::default() };
        let [title, affected] = ["", "all writes"].map(str::to_owned);
        let rate = Box::new(|rate: f64| format!("{rate}/s"));
        Picture { curve: &curve, title, affected, others: None, notes: Vec::new(), rate }.to_string()
    }

    #[test]
    fn a_gap_of_some_seconds_needs_no_sign() {
        assert!(!drawn(2000).contains('?') && drawn(60_000).contains("█?"), "{}{}", drawn(2000), drawn(60_000));
    }
}
