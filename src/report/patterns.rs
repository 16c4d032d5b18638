//! The second picture of a report: what applications wrote, with a line for each key pattern. It shows what else has changed with the
//! finding, and what has not.

use std::{cmp::Reverse, fmt::Write, ops::Range, sync::Arc};

use unicode_width::UnicodeWidthStr;

use crate::{
    counts::{sum, to_f64},
    elastickv::REST_ROW,
    findings::{per_second, utc},
    history::{Answer, History},
    matrix::{Series, Table, Unit},
    nodes::Context,
    patterns::{SharedPrefix, shortened},
    query::read_patterns,
};

/// Most lines. Colder patterns are in the last one.
const ROWS: usize = 12;

/// Letters of the names and of the bars. With the rates, a line must fit into a chat.
const NAMES: usize = 32;
const WIDTH: usize = 28;

const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// The picture of the `shown` time. `None` if no patterns are recorded `during` the finding. Both are Unix milliseconds.
pub(super) async fn of_finding(
    context: &Context,
    history: &Arc<History>,
    shown: Range<i64>,
    during: Range<i64>,
) -> Option<String> {
    let (patterns, _memory) = read_patterns(context, history, (Some(shown.start), Some(shown.end)), ROWS).await.ok()?;
    picture(&patterns, &during)
}

fn picture(patterns: &Answer, during: &Range<i64>) -> Option<String> {
    let (table, step_ms, unit) = (&patterns.table, patterns.step_ms?, Unit::of_keys(&patterns.measured));
    let columns = |from: i64, to: i64| {
        table.ends.partition_point(|end| *end <= from)..table.ends.partition_point(|end| *end <= to)
    };
    let (before, during) = (columns(i64::MIN, during.start), columns(during.start, during.end));
    let rate = |row: usize, columns: Range<usize>| {
        mean(table, row, columns).map(|count| count * 1000.0 / to_f64(step_ms.unsigned_abs()))
    };
    let mut rows: Vec<_> = (0..table.rows.len()).collect();
    rows.sort_by_key(|row| {
        (table.rows[*row].bucket_id == REST_ROW, Reverse(sum(table.counts(*row)[during.clone()].iter().copied())))
    });
    rate(*rows.first()?, during.clone())?;
    let (from, to) = (table.ends.first()? - step_ms, *table.ends.last()?);
    let count = ((to - from) / step_ms).clamp(1, i64::try_from(WIDTH).ok()?);
    let time = |part: i64| from + (to - from) * part / count;
    let parts: Vec<_> = (0..count).map(|part| columns(time(part), time(part + 1))).collect();
    let most = rows.iter().flat_map(|row| parts.iter().filter_map(|part| rate(*row, part.clone()))).fold(0.0, f64::max);
    let prefix = SharedPrefix::of(table.rows.iter().map(|meta| meta.place()));
    let names = shortened(&rows.iter().map(|row| prefix.name(table.rows[*row].place())).collect::<Vec<_>>(), NAMES);
    let gutter = names.iter().map(|name| name.width()).max().unwrap_or_default();
    let [first, last] = [from, to].map(|at| utc(at).strftime("%H:%M").to_string());
    let mut text = format!("{unit} that write, by key pattern, {first} to {last} UTC\n");
    writeln!(text, "{:1$} {2:>9} {3:>9}", "", gutter + 1 + parts.len(), "before", "during").ok()?;
    for (&row, name) in rows.iter().zip(&names) {
        let bars: String = parts.iter().map(|part| bar(rate(row, part.clone()), most)).collect();
        let mark = if unit.of_row(table.rows[row].label.as_deref()) == unit { "" } else { "~" };
        let [before, during] = [&before, &during].map(|columns| {
            rate(row, columns.clone())
                .map_or_else(|| "?".to_owned(), |rate| format!("{mark}{}", per_second(rate, Series::Writes)))
        });
        writeln!(text, "{name}{:1$} {bars} {before:>9} {during:>9}", "", gutter - name.width()).ok()?;
    }
    let has_estimates = table.rows.iter().any(|meta| unit.of_row(meta.label.as_deref()) != unit);
    let has_gaps = before.is_empty() || parts.iter().any(Range::is_empty);
    let signs = [has_estimates.then_some("~ only an estimate"), has_gaps.then_some("? not recorded")];
    Some(
        prefix
            .legend()
            .as_deref()
            .into_iter()
            .chain(signs.into_iter().flatten())
            .fold(text, |text, sign| text + sign + "\n"),
    )
}

/// `None` without columns.
fn mean(table: &Table, row: usize, columns: Range<usize>) -> Option<f64> {
    let counts = table.counts(row).get(columns).filter(|counts| !counts.is_empty())?;
    Some(to_f64(sum(counts.iter().copied())) / to_f64(counts.len() as u64))
}

/// All lines have the same scale, so that the noise of a small one does not look like an incident.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the place is between 0 and 7")]
fn bar(rate: Option<f64>, most: f64) -> char {
    rate.map_or('?', |rate| if rate > 0.0 { BARS[(rate / most * 7.0).round() as usize] } else { ' ' })
}

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;

    use super::*;
    use crate::matrix::{RowMeta, Sum};

    #[test]
    fn each_pattern_has_its_rate_before_and_during_the_finding() {
        let mut all = Sum::new(60_000, 60_000, 600_000);
        for minute in (1..=10).filter(|minute| *minute != 3) {
            let row = |(pattern, label, count): (&str, &str, u64)| {
                (
                    RowMeta {
                        bucket_id: format!("pattern:{pattern}"),
                        label: Some(label.into()),
                        ..RowMeta::default()
                    },
                    count,
                )
            };
            let flags = if (6..=8).contains(&minute) { 4200 } else { 0 };
            let rows = [("cache:*", "redis", 1200), ("flags:*", "redis", flags), ("sqs://mail", "sqs", 90)];
            all.add(&Table::column(minute * 60_000, vec![1], rows.map(row)));
        }
        let patterns =
            Answer { table: all.finish(), step_ms: Some(60_000), measured: vec![true; 9], ..Answer::default() };
        assert_snapshot!(picture(&patterns, &(300_000..480_000)).unwrap(), @"
        requests that write, by key pattern, 00:00 to 00:10 UTC
                                 before    during
        flags:*      ?  ███         0/s      70/s
        cache:*    ▃▃?▃▃▃▃▃▃▃      20/s      20/s
        queue mail ▁▁?▁▁▁▁▁▁▁    ~1.5/s    ~1.5/s
        ~ only an estimate
        ? not recorded
        ");
        assert_eq!(picture(&patterns, &(700_000..800_000)), None);
    }
}
