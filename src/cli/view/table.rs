//! The hottest rows as a table. It has the sum of each row, its share of all traffic, and its largest and newest count per
//! second. The last columns are its Raft group, term and leader, as last known.

use std::io;

use comfy_table::{ColumnConstraint, LineStyle, Table, TableStyle, Width, presets};

use super::{
    answer::{Answer, Leaders, Row},
    text::{self, clock, rate, thousands, to_f64},
};
use crate::{matrix::sum, query::Coverage, text::escape};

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
    render_with(answer, &Coverage::default(), leaders, options, out)
}

/// Like [`render`], with the nodes that are in an answer from the history.
pub(in crate::cli) fn render_with(
    answer: &Answer,
    coverage: &Coverage,
    leaders: &Leaders,
    options: &Options,
    out: &mut impl io::Write,
) -> io::Result<()> {
    for line in answer.summary(coverage) {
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
    let lines = (1..).zip(shown).map(|(rank, row)| line(answer, leaders, row, rank, total, last));
    let mut table = text::table(header, lines, &NUMBERS);
    table.load_style(STYLE);
    shorten(&mut table, options.width.into());
    writeln!(out, "{}", table.trim_fmt())?;
    for (mark, meaning) in MARKS {
        if shown.iter().any(|row| marks(row).contains(mark)) {
            writeln!(out, "{mark} {meaning}")?;
        }
    }
    if hottest.len() > shown.len() {
        writeln!(out, "{} more rows with traffic", hottest.len() - shown.len())?;
    }
    // Another row may be the hottest in the newest complete column.
    match answer.hottest(&(last..last + 1)).first() {
        Some(row) if row.values[last] > first.values[last] => {
            let (at, keys, bucket) = (clock(answer.column_unix_ms[last]), row.place().text(), escape(&row.bucket_id));
            writeln!(out, "hottest at {at}: {keys} ({bucket}), {}{per}", rate(row.values[last], answer.step_ms))
        }
        _ => Ok(()),
    }
}

/// The marks in the last column, and what they mean.
const MARKS: [(char, &str); 3] = [
    ('!', "conflict: nodes reported different counts for the same writes, so the count may be too low"),
    ('b', "also counts bookkeeping: each SET writes three or four stored keys here"),
    ('s', "the route was split, and nodes count its keys again only after a restart: the range may be busy now"),
];

fn marks(row: &Row) -> String {
    let is_marked = [row.conflict, row.bookkeeping, row.split_unix_ms.is_some()];
    MARKS.iter().zip(is_marked).filter(|(_, is_marked)| *is_marked).map(|((mark, _), _)| mark).collect()
}

/// A line under the header, and nothing else.
const STYLE: TableStyle = presets::NOTHING.header_separator(LineStyle::none().fill('─'));
const KEYS: usize = 1;
const BUCKET: usize = 2;
/// Rank, sum, share, peak and newest rate.
const NUMBERS: [usize; 5] = [0, 3, 4, 5, 6];
/// Columns that are left out if the terminal is too narrow, the first one first: node, group and term, peak, sum.
const OPTIONAL: [usize; 4] = [9, 8, 5, 3];
/// Fewest terminal columns for keys, and for the names of buckets, with a space on both sides.
const MIN_WIDTH: usize = 20;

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
        row.place().text(),
        escape(&bucket).into_owned(),
        thousands(&row.sum()),
        total.map_or_else(|| "-".to_owned(), |total| format!("{:.1}%", to_f64(row.sum()) / to_f64(total) * 100.0)),
        rate(peak, answer.step_ms),
        rate(row.values[last], answer.step_ms),
        or_dash(leader),
        identity.map_or_else(|| "-".to_owned(), |(group, term)| format!("{group}/{term}")),
        or_dash(node.map(|node| &node.node)),
        marks(row),
    ]
}

/// Leaves out columns and shortens keys, so that the table fits into `width`. Numbers are never shortened, and neither are
/// buckets of elastickv: `keyviz-fanout keys` needs their complete names.
fn shorten(table: &mut Table, width: usize) {
    let mut widths: Vec<usize> =
        table.column_max_content_widths().iter().map(|width| usize::from(*width) + 2).collect();
    let room = |widths: &[usize]| (width + widths[KEYS]).saturating_sub(widths.iter().sum());
    let mut constraints = vec![ColumnConstraint::ContentWidth; widths.len()];
    for column in OPTIONAL {
        if room(&widths) < widths[KEYS].min(MIN_WIDTH) {
            (constraints[column], widths[column]) = (ColumnConstraint::Hidden, 0);
        }
    }
    let too_wide = MIN_WIDTH.saturating_sub(room(&widths));
    let bucket = widths[BUCKET].min(widths[BUCKET].saturating_sub(too_wide).max(MIN_WIDTH));
    widths[BUCKET] = bucket;
    let keys = widths[KEYS].min(room(&widths).max(10));
    for (column, width) in [(BUCKET, bucket), (KEYS, keys)] {
        constraints[column] = ColumnConstraint::Absolute(Width::Fixed(u16::try_from(width).unwrap_or(u16::MAX)));
    }
    // Cut the text anywhere, not only at spaces.
    table.set_delimiter('\n').set_constraints(constraints);
    for row in table.row_iter_mut() {
        row.max_height(1);
    }
}
