//! The hottest rows as a table. It has the sum of each row, its share of all traffic, and its largest and newest count per
//! second. The last columns are its Raft group, term and leader, as last known.

use std::io;

use comfy_table::{ColumnConstraint, LineStyle, Table, TableStyle, Width, presets};

use super::{
    about::{About, ESTIMATE},
    answer::{Answer, Leaders, Row},
    text::{self, clock, rate, thousands},
};
use crate::{
    counts::{sum, to_f64},
    matrix::Unit,
    patterns::shortened,
    text::escape,
};

/// How to draw the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Most rows shown.
    pub rows: usize,
    /// Terminal columns. Longer lines are shortened.
    pub width: u16,
}

/// The longest line in a file or a pipe. Keys can have thousands of characters.
const MAX_WIDTH: u16 = 240;

impl Default for Options {
    fn default() -> Self {
        Self { rows: 20, width: MAX_WIDTH }
    }
}

/// Writes the summary and the table.
pub fn render(answer: &Answer, leaders: &Leaders, options: &Options, out: &mut impl io::Write) -> io::Result<()> {
    render_with(answer, &About::default(), leaders, options, out)
}

/// Like [`render`], with all else that is known.
pub(in crate::cli) fn render_with(
    answer: &Answer,
    about: &About,
    leaders: &Leaders,
    options: &Options,
    out: &mut impl io::Write,
) -> io::Result<()> {
    for line in answer.summary(about) {
        writeln!(out, "{line}")?;
    }
    let hottest = answer.hottest(&(0..answer.column_unix_ms.len()));
    let (Some(first), Some(last)) = (hottest.first(), answer.last_complete()) else {
        return writeln!(out, "no traffic in this range");
    };
    // If rows were dropped, their traffic is not known, and neither is the share of the others.
    let total = (answer.rows_dropped == 0).then(|| sum(hottest.iter().map(|row| row.sum())));
    let shown = &hottest[..hottest.len().min(options.rows)];
    let per = if answer.step_ms.is_some() { "/s" } else { "" };
    let (peak, newest) = (format!("peak{per}"), format!("{}{per}", clock(answer.column_unix_ms[last])));
    let header = ["#", "keys", "bucket", "sum", "share", &peak, &newest, "leader", "group/term", "node", ""];
    let unit = about.unit(answer, 0..answer.column_unix_ms.len());
    let mut lines: Vec<_> = (1..).zip(shown).map(|(rank, row)| line(answer, leaders, row, rank, total, last)).collect();
    for ((line, row), name) in lines.iter_mut().zip(shown).zip(answer.names(shown)) {
        (line[KEYS], line[MARKED]) = (name, marks(row, unit));
    }
    let table = fitted(header, lines, options.width.into(), if about.has_keys { &OF_RANGES } else { &[] });
    writeln!(out, "{}", table.trim_fmt())?;
    for (mark, meaning) in MARKS {
        if shown.iter().any(|row| marks(row, unit).contains(mark)) {
            writeln!(out, "{mark} {meaning}")?;
        }
    }
    if hottest.len() > shown.len() {
        writeln!(out, "{} more rows with traffic", hottest.len() - shown.len())?;
    }
    // Another row may be the hottest in the newest complete column.
    match answer.hottest(&(last..last + 1)).first() {
        Some(row) if row.values[last] > first.values[last] => {
            let (at, keys) = (clock(answer.column_unix_ms[last]), row.place().text());
            let bucket = if about.has_keys { String::new() } else { format!(" ({})", escape(&row.bucket_id)) };
            let unit = unit.map_or("counts", |unit| unit.of_row(row.label.as_deref()).as_str());
            writeln!(out, "hottest at {at}: {keys}{bucket}, {} {unit}{per}", rate(row.values[last], answer.step_ms))
        }
        _ => Ok(()),
    }
}

/// The marks in the last column, and what they mean.
const MARKS: [(char, &str); 4] = [
    ('!', "conflict: nodes reported different counts for the same writes, so the count may be too low"),
    ('b', "also counts bookkeeping: each SET writes three or four stored keys here"),
    ('s', "the route was split, and nodes count its keys again only after a restart: the range may be busy now"),
    ESTIMATE,
];

fn marks(row: &Row, unit: Option<Unit>) -> String {
    let is_marked = [row.conflict, row.bookkeeping, row.split_unix_ms.is_some(), row.is_estimate(unit)];
    MARKS.iter().zip(is_marked).filter(|(_, is_marked)| *is_marked).map(|((mark, _), _)| mark).collect()
}

/// A line under the header, and nothing else.
const STYLE: TableStyle = presets::NOTHING.header_separator(LineStyle::none().fill('─'));
const KEYS: usize = 1;
const BUCKET: usize = 2;
const MARKED: usize = 10;
/// Columns that keys and patterns don't have: bucket, leader, group and term, node.
const OF_RANGES: [usize; 4] = [BUCKET, 7, 8, 9];
/// Rank, sum, share, peak and newest rate.
const NUMBERS: [usize; 5] = [0, 3, 4, 5, 6];
/// Columns that are left out if the terminal is too narrow, the first one first: node, group and term, peak, sum.
const OPTIONAL: [usize; 4] = [9, 8, 5, 3];
/// Fewest terminal columns for keys, and for the names of buckets, with a space on both sides.
const MIN_WIDTH: usize = 20;

/// The name and the marks depend on the other rows, so they are left empty.
fn line(answer: &Answer, leaders: &Leaders, row: &Row, rank: usize, total: Option<u64>, last: usize) -> [String; 11] {
    let bucket = match &row.label {
        Some(label) if !row.bucket_id.contains(label.as_str()) => format!("{} {label}", row.bucket_id),
        _ => row.bucket_id.clone(),
    };
    let peak = row.values.iter().copied().max().unwrap_or_default();
    let identity = row.identity(last);
    let leader = identity.and_then(|(group, _)| leaders.0.get(&group));
    let mut nodes = answer.fanout.iter().flat_map(|fanout| &fanout.nodes);
    let node = leader.and_then(|leader| nodes.find(|node| node.node_id.as_ref() == Some(leader)));
    let or_dash = |text: Option<&String>| text.map_or_else(|| "-".to_owned(), |text| escape(text).into_owned());
    [
        rank.to_string(),
        String::new(),
        escape(&bucket).into_owned(),
        thousands(&row.sum()),
        total.map_or_else(|| "-".to_owned(), |total| format!("{:.1}%", to_f64(row.sum()) / to_f64(total) * 100.0)),
        rate(peak, answer.step_ms),
        rate(row.values[last], answer.step_ms),
        or_dash(leader),
        identity.map_or_else(|| "-".to_owned(), |(group, term)| format!("{group}/{term}")),
        or_dash(node.map(|node| &node.node)),
        String::new(),
    ]
}

/// Leaves out columns and shortens keys, so that the table fits into `width`. Numbers are never shortened, and neither are
/// buckets of elastickv: `keyviz-fanout keys` needs their complete names.
fn fitted(header: [&str; 11], mut lines: Vec<[String; 11]>, width: usize, hidden: &[usize]) -> Table {
    let widths = text::table(header, lines.iter().cloned(), &NUMBERS).column_max_content_widths();
    let mut widths: Vec<usize> = widths.iter().map(|width| usize::from(*width) + 2).collect();
    let room = |widths: &[usize]| (width + widths[KEYS]).saturating_sub(widths.iter().sum());
    let mut constraints = vec![ColumnConstraint::ContentWidth; widths.len()];
    for &column in hidden.iter().chain(&OPTIONAL) {
        if hidden.contains(&column) || room(&widths) < widths[KEYS].min(MIN_WIDTH) {
            (constraints[column], widths[column]) = (ColumnConstraint::Hidden, 0);
        }
    }
    let too_wide = MIN_WIDTH.saturating_sub(room(&widths));
    let bucket = widths[BUCKET].min(widths[BUCKET].saturating_sub(too_wide).max(MIN_WIDTH));
    widths[BUCKET] = bucket;
    let keys = widths[KEYS].min(room(&widths).max(10));
    for (column, width) in [(BUCKET, bucket), (KEYS, keys)].into_iter().filter(|(column, _)| !hidden.contains(column)) {
        constraints[column] = ColumnConstraint::Absolute(Width::Fixed(u16::try_from(width).unwrap_or(u16::MAX)));
    }
    let names: Vec<_> = lines.iter().map(|line| line[KEYS].clone()).collect();
    lines.iter_mut().zip(shortened(&names, keys - 2)).for_each(|(line, name)| line[KEYS] = name);
    let mut table = text::table(header, lines.into_iter(), &NUMBERS);
    // Cut the text anywhere, not only at spaces.
    table.load_style(STYLE).set_delimiter('\n').set_constraints(constraints);
    for row in table.row_iter_mut() {
        row.max_height(1);
    }
    table
}
