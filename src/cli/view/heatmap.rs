//! The matrix as a picture in the terminal. Rows are key ranges or patterns, columns are time, and the colour scale is logarithmic.
//!
//! If several cells share one place, the largest count is shown. So even a hotspot of a single cell is visible.

use std::{io, ops::Range, ptr, time::Duration};

use super::{
    about::About,
    answer::{Answer, Row},
    text::{clock, date, fit, key, round, shorten, thousands},
};
use crate::{
    counts::to_f64,
    patterns::{SharedPrefix, shortened},
};

/// How to draw.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Terminal columns.
    pub width: u16,
    /// Terminal lines. One of them stays free for the prompt.
    pub height: u16,
    /// Whether to use colours. Otherwise the picture has only ASCII characters.
    pub colour: bool,
}

impl Default for Options {
    /// For output that is not a terminal.
    fn default() -> Self {
        Self { width: 100, height: 30, colour: false }
    }
}

/// Lines below the picture: axis, times, scale, notes, and one for the prompt.
const LINES_BELOW: usize = 5;
/// Most rows that are marked as the hottest.
const MAX_HOTTEST: usize = 5;
/// Fewest lines of the picture.
const MIN_PLOT: usize = 4;
/// Most characters for one column of the matrix. Otherwise a few columns would fill the whole terminal.
const MAX_STRETCH: usize = 8;

/// Writes the summary, the picture and its legend.
pub fn render(answer: &Answer, options: &Options, out: &mut impl io::Write) -> io::Result<()> {
    render_with(answer, &About::default(), *options, out)
}

/// Like [`render`], with all else that is known.
pub(in crate::cli) fn render_with(
    answer: &Answer,
    about: &About,
    options: Options,
    out: &mut impl io::Write,
) -> io::Result<()> {
    let width = usize::from(options.width);
    let mut lines: Vec<_> = answer.summary(about).iter().map(|line| shorten(line, width).into_owned()).collect();
    if answer.max() == 0 {
        lines.push("no traffic in this range".to_owned());
    } else {
        let painter = Painter { colour: options.colour, max: answer.max() };
        lines.extend(plot(answer, &painter, options, lines.len(), |upper, lower, columns| {
            let pixel = |rows: &Range<usize>| Pixel::of(&answer.rows[rows.clone()], columns);
            painter.glyph(pixel(upper), lower.map(pixel).unwrap_or_default())
        }));
        lines.push(painter.legend());
        lines.push(shorten(&notes(answer, about, &painter), width).into_owned());
    }
    lines.iter().try_for_each(|line| writeln!(out, "{line}"))
}

/// The picture and its axis, below so many lines. `glyph` draws one place: it gets its upper and its lower rows, and its columns.
pub(super) fn plot(
    answer: &Answer,
    painter: &Painter,
    options: Options,
    above: usize,
    glyph: impl Fn(&Range<usize>, Option<&Range<usize>>, &Range<usize>) -> Glyph,
) -> Vec<String> {
    let (width, height) = (usize::from(options.width), usize::from(options.height));
    let gutter = if answer.has_named_rows() { (width * 2 / 5).min(44) } else { (width / 3).min(28) };
    let columns = spans(answer.column_unix_ms.len(), width.saturating_sub(gutter + 2).max(8), MAX_STRETCH);
    let room = height.saturating_sub(above + LINES_BELOW).max(MIN_PLOT);
    let mut lines = picture(answer, painter, &columns, (room, gutter), glyph);
    lines.extend(axis(answer, painter, &columns, gutter));
    lines
}

/// Distributes `count` rows or columns over at most `space` places. If there are more places, one takes up to
/// `max_stretch`.
fn spans(count: usize, space: usize, max_stretch: usize) -> Vec<Range<usize>> {
    if count > space {
        return (0..space).map(|place| place * count / space..(place + 1) * count / space).collect();
    }
    let stretch = space.checked_div(count).unwrap_or_default().min(max_stretch);
    (0..count).flat_map(|index| std::iter::repeat_n(index..index + 1, stretch)).collect()
}

/// The rows with their first keys. Those with the most traffic have a `>`.
fn picture(
    answer: &Answer,
    painter: &Painter,
    columns: &[Range<usize>],
    (room, gutter): (usize, usize),
    glyph: impl Fn(&Range<usize>, Option<&Range<usize>>, &Range<usize>) -> Glyph,
) -> Vec<String> {
    // With colours, one character shows two rows: the upper and the lower half of a block.
    let (rows_per_line, edge) = if painter.colour { (2, '│') } else { (1, '|') };
    // Two patterns in one line would be a row that does not exist. So each gets a line, even if the picture then scrolls.
    let room = if answer.has_named_rows() { answer.rows.len() } else { room };
    let rows = spans(answer.rows.len(), room * rows_per_line, rows_per_line);
    let lines = rows.chunks(rows_per_line).enumerate();
    let labelled = if answer.rows.len() > lines.len() { 2 } else { 1 };
    let mut hottest = answer.hottest(&(0..answer.column_unix_ms.len()));
    hottest.truncate((answer.rows.len() / 8).clamp(1, MAX_HOTTEST));
    let prefix = answer.shared_prefix();
    let label = |(line, rows): (usize, &[Range<usize>])| {
        let shown = &answer.rows[rows[0].start..rows[rows.len() - 1].end];
        match hottest.iter().find(|hot| shown.iter().any(|row| ptr::eq(row, **hot))) {
            Some(hot) => (true, first_key(hot, &prefix)),
            None if line.is_multiple_of(labelled) => (false, first_key(&shown[0], &prefix)),
            None => (false, String::new()),
        }
    };
    let (is_hot, names): (Vec<_>, Vec<_>) = lines.clone().map(label).unzip();
    let [short, shorter] = [gutter, gutter.saturating_sub(2)].map(|width| shortened(&names, width));
    let line = |(line, rows): (usize, &[Range<usize>])| {
        let label = if is_hot[line] { format!("> {}", shorter[line]) } else { short[line].clone() };
        let glyphs = columns.iter().map(|columns| glyph(&rows[0], rows.get(1), columns));
        let line = format!("{} {edge}{}", fit(&label, gutter), paint(glyphs));
        if painter.colour { line } else { line.trim_end().to_owned() }
    };
    lines.map(line).collect()
}

fn first_key(row: &Row, prefix: &SharedPrefix) -> String {
    let place = row.place();
    if row.start.is_empty() || place.name().is_some() { prefix.name(place) } else { key(&row.start) }
}

/// One place of the picture.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Pixel {
    value: u64,
    conflict: bool,
}

impl Pixel {
    fn of(rows: &[Row], columns: &Range<usize>) -> Self {
        let cells = rows.iter().flat_map(|row| columns.clone().map(move |column| (row, column)));
        cells.fold(Self::default(), |pixel, (row, column)| {
            pixel.max(Self { value: row.values[column], conflict: row.conflicts_at(column) })
        })
    }

    fn max(self, other: Self) -> Self {
        Self { value: self.value.max(other.value), conflict: self.conflict || other.conflict }
    }
}

/// The colours of the scale, from low to high, as numbers in the terminal's palette of 256. This is Viridis, which
/// colour-blind people can read too.
const PALETTE: [u8; 13] = [53, 54, 61, 25, 31, 37, 36, 35, 77, 113, 149, 184, 226];
const BLACK: u8 = 16;
const WHITE: u8 = 231;

/// The characters of the scale, from low to high, for output without colour.
const SHADES: [char; 9] = ['.', ':', '-', '=', '+', '*', '#', '%', '@'];

/// A character with its foreground and background colour. `None` is the default colour of the terminal.
pub(super) type Glyph = (Option<u8>, Option<u8>, char);

/// Turns counts into colours or characters.
pub(super) struct Painter {
    pub(super) colour: bool,
    pub(super) max: u64,
}

impl Painter {
    fn conflict_mark(&self) -> char {
        if self.colour { '×' } else { '!' }
    }

    /// How the axis looks below a column that not all nodes have reported.
    fn incomplete_mark(&self) -> char {
        if self.colour { '╌' } else { '~' }
    }

    /// The character for two pixels, one above the other. Without colours, there is only the upper one.
    fn glyph(&self, upper: Pixel, lower: Pixel) -> Glyph {
        let colour = |pixel: Pixel| (pixel.value > 0).then(|| PALETTE[self.level(pixel.value, PALETTE.len())]);
        let both = upper.max(lower);
        match (colour(upper), colour(lower)) {
            _ if both.conflict && self.colour => {
                // The upper half of the palette is light.
                let is_light = self.level(both.value, PALETTE.len()) >= PALETTE.len() / 2;
                (Some(if is_light { BLACK } else { WHITE }), colour(both), self.conflict_mark())
            }
            _ if both.conflict => (None, None, self.conflict_mark()),
            (Some(_), _) if !self.colour => (None, None, SHADES[self.level(upper.value, SHADES.len())]),
            (upper, lower) => halves(upper, lower),
        }
    }

    /// The position of a count on a logarithmic scale with `levels` steps, from 0.
    pub(super) fn level(&self, value: u64, levels: usize) -> usize {
        let top = levels - 1;
        let part = if self.max <= 1 { 1.0 } else { to_f64(value).ln() / to_f64(self.max).ln() };
        usize::try_from(round(part * to_f64(top as u64))).unwrap_or(top).min(top)
    }

    /// The scale in four parts, each followed by its largest count.
    fn legend(&self) -> String {
        let mut parts = vec!["0".to_owned()];
        let mut shown = 0;
        for quarter in 0..4_u8 {
            let part = |length: usize| usize::from(quarter) * length..usize::from(quarter + 1) * length;
            let colours = part(6).map(|place| (Some(PALETTE[place * PALETTE.len() / 24]), None, '█'));
            let shades = part(3).map(|place| (None, None, SHADES[place * SHADES.len() / 12]));
            parts.push(if self.colour { paint(colours) } else { paint(shades) });
            let share = f64::from(quarter + 1) / 4.0;
            let value = if quarter == 3 { self.max } else { round(to_f64(self.max).powf(share)) };
            if value > shown {
                parts.push(thousands(&value));
            }
            shown = value;
        }
        parts.join(" ")
    }
}

/// The upper and the lower half of a character in these colours.
pub(super) fn halves(upper: Option<u8>, lower: Option<u8>) -> Glyph {
    match (upper, lower) {
        (None, None) => (None, None, ' '),
        (None, lower) => (lower, None, '▄'),
        (upper, lower) if upper == lower => (upper, None, '█'),
        (upper, lower) => (upper, lower, '▀'),
    }
}

pub(super) fn paint(glyphs: impl Iterator<Item = Glyph>) -> String {
    // Code 38 sets the foreground, 48 the background. 39 and 49 set them to the terminal's default.
    let code = |plane: u8, colour: Option<u8>| match colour {
        Some(colour) => format!("{plane};5;{colour}"),
        None => (plane + 1).to_string(),
    };
    let mut current = (None, None);
    let text: String = glyphs
        .map(|(front, back, shape)| {
            if current == (front, back) {
                return shape.to_string();
            }
            current = (front, back);
            format!("\x1b[{};{}m{shape}", code(38, front), code(48, back))
        })
        .collect();
    if current == (None, None) { text } else { text + "\x1b[0m" }
}

/// Possible distances between two times on the axis, in seconds.
const STEPS_S: [i64; 19] =
    [1, 2, 5, 10, 15, 20, 30, 60, 120, 300, 600, 900, 1_800, 3_600, 7_200, 10_800, 21_600, 43_200, 86_400];
/// The width of a time, `HH:MM:SS`.
const LABEL: usize = 8;
/// The same with the space to the next time.
const LABEL_AND_SPACE: usize = LABEL + 3;

/// The axis, and the times below it.
fn axis(answer: &Answer, painter: &Painter, columns: &[Range<usize>], gutter: usize) -> [String; 2] {
    let ticks = ticks(&answer.column_unix_ms, columns);
    let [corner, complete, tick] = if painter.colour { ['└', '─', '┬'] } else { ['+', '-', '+'] };
    let mark = |(place, span): (usize, &Range<usize>)| match span.clone().all(|column| answer.is_complete(column)) {
        _ if ticks.iter().any(|(ticked, _)| *ticked == place) => tick,
        true => complete,
        false => painter.incomplete_mark(),
    };
    let axis: String = columns.iter().enumerate().map(mark).collect();
    let times =
        ticks.iter().fold(String::new(), |times, (place, unix_ms)| format!("{times:place$}{}", clock(*unix_ms)));
    [format!("{:gutter$} {corner}{axis}", ""), format!("{:gutter$}  {times}", "")]
}

/// The positions and times of the labels.
///
/// There is a label at the first column after each round time, such as each full minute. Labels are as close as possible
/// without touching. The first column gets a label too if there is space.
fn ticks(column_unix_ms: &[i64], columns: &[Range<usize>]) -> Vec<(usize, i64)> {
    let place_of = |column: usize| columns.partition_point(|span| span.end <= column);
    let reached = |step_s: i64| -> Vec<(usize, i64)> {
        let round = |column: usize| column_unix_ms[column].div_euclid(step_s * 1000);
        let first = (1..column_unix_ms.len()).filter(|column| round(*column) > round(column - 1));
        first.map(|column| (place_of(column), column_unix_ms[column])).collect()
    };
    let fits = |ticks: &Vec<(usize, i64)>| ticks.windows(2).all(|pair| pair[0].0 + LABEL_AND_SPACE <= pair[1].0);
    let mut ticks = STEPS_S.into_iter().map(reached).find(fits).unwrap_or_default();
    ticks.retain(|(place, _)| place + LABEL <= columns.len());
    if ticks.first().is_none_or(|(place, _)| *place >= LABEL_AND_SPACE) {
        ticks.extend(column_unix_ms.first().map(|unix_ms| (0, *unix_ms)));
        ticks.rotate_right(1);
    }
    ticks
}

/// What the scale counts, the date, and the meaning of the marks in the picture.
fn notes(answer: &Answer, about: &About, painter: &Painter) -> String {
    let per = match answer.step_ms.and_then(|millis| u64::try_from(millis).ok()) {
        Some(millis) => humantime::format_duration(Duration::from_millis(millis)).to_string(),
        None => "column".to_owned(),
    };
    let day = answer.column_unix_ms.last().copied().map(date).unwrap_or_default();
    let scale = format!("{} per {per}, log scale", about.counted(answer, 0..answer.column_unix_ms.len()));
    let conflict = answer.rows.iter().any(|row| row.conflict).then(|| format!("{} conflict", painter.conflict_mark()));
    let is_complete = (0..answer.column_unix_ms.len()).all(|column| answer.is_complete(column));
    let incomplete = (!is_complete).then(|| format!("{} not all nodes complete", painter.incomplete_mark()));
    let notes = [Some(scale), Some(format!("{day} UTC")), Some("> hottest".to_owned()), conflict, incomplete];
    notes.into_iter().flatten().collect::<Vec<_>>().join(" · ")
}
