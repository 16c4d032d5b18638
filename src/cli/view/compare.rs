//! What changed between two times: the daemon's list, and the matrix with one colour for more and one for less.

use std::{cmp::Ordering, io, ops::Range};

use serde::Deserialize;

use super::{
    answer::{Answer, InvalidAnswer, node_problems},
    heatmap::{Glyph, Options, Painter, halves, paint, plot},
    text::{instant, lines, moment, span},
};
use crate::{
    compare::{Change, arranged, with_unit},
    matrix::{Series, Unit},
    query::Coverage,
    text::escape,
};

/// How many changes are listed. Below them, there must be space for the picture.
const SHOWN: usize = 12;

/// The daemon's answer.
pub(in crate::cli) struct Comparison {
    pub(in crate::cli) matrix: Answer,
    more: More,
}

/// What a matrix does not have.
#[derive(Deserialize)]
struct More {
    rows: Vec<Before>,
    shift_ms: i64,
    /// Unknown if no column is recorded at both times.
    rate: Option<f64>,
    rate_before: Option<f64>,
    changes: Vec<Change>,
    /// Unknown if patterns are not recorded at both times, or if the session may not see them.
    pattern_changes: Option<Vec<Change>>,
    /// That of the rows. Earlier daemons compare only ranges.
    unit: Option<Unit>,
    /// The nodes at both times. Earlier daemons don't tell.
    #[serde(default)]
    coverage: Coverage,
    #[serde(default)]
    coverage_before: Coverage,
}

/// The counts of a row at the other time. Unknown if that was not recorded.
#[derive(Deserialize)]
struct Before {
    before: Vec<Option<u64>>,
}

impl Comparison {
    pub(in crate::cli) fn parse(body: &[u8]) -> Result<Self, InvalidAnswer> {
        Ok(Self { matrix: Answer::parse(body)?, more: serde_json::from_slice(body)? })
    }

    /// Whether something is known about both times.
    pub(in crate::cli) fn is_known(&self) -> bool {
        self.more.rate.is_some() || !self.changes().is_empty()
    }

    pub(in crate::cli) fn knows_patterns(&self) -> bool {
        self.more.pattern_changes.is_some()
    }

    fn changes(&self) -> Vec<Change> {
        let More { changes, pattern_changes, .. } = &self.more;
        pattern_changes.as_ref().map_or_else(|| changes.clone(), |more| arranged([&changes[..], more].concat()))
    }

    /// What has changed, the most important change first.
    pub(in crate::cli) fn list(&self) -> Vec<String> {
        let (More { shift_ms, rate, rate_before, unit, .. }, changes) = (&self.more, self.changes());
        let series = self.matrix.series.parse::<Series>().unwrap_or_default();
        let unit = unit.unwrap_or(Unit::of_ranges(series));
        let [rate, rate_before] = [rate, rate_before]
            .map(|rate| rate.map_or_else(|| "incomplete".to_owned(), |rate| with_unit(rate, series, unit)));
        let ends = &self.matrix.column_unix_ms;
        let [from, to] = [ends.first(), ends.last()].map(|end| moment(end.copied().unwrap_or_default()));
        let earlier = span(shift_ms.unsigned_abs() / 1000);
        let of = if self.matrix.rows_dropped > 0 { " of the hottest ranges" } else { "" };
        let mut list = vec![format!("{series}{of} from {from} to {to}: {rate}, {earlier} earlier {rate_before}")];
        if changes.is_empty() {
            list.push("nothing has much more or much less traffic than then".to_owned());
            return list;
        }
        let row =
            |change: &Change| [change.kind.to_string(), change.of.to_string(), escape(&change.summary).into_owned()];
        list.extend(lines(["CHANGE", "OF", "WHAT"], changes.iter().take(SHOWN).map(row), &[]));
        if changes.len() > SHOWN {
            list.push(format!("and {} smaller changes; --format json has all", changes.len() - SHOWN));
        }
        list
    }

    /// How many nodes are in the counts of both times, and which are missing. Their traffic would look like a change.
    pub(in crate::cli) fn nodes(&self) -> Vec<String> {
        let More { coverage, coverage_before, .. } = &self.more;
        let counts = coverage.count().zip(coverage_before.count());
        let counts = counts.map(|(now, before)| format!("counted on {now}, earlier on {before}"));
        let missing = self.matrix.fanout.iter().flat_map(|fanout| node_problems(fanout, coverage));
        let missing_before = coverage_before.missing(instant).into_iter().map(|text| format!("earlier, {text}"));
        counts.into_iter().chain(missing).chain(missing_before).collect()
    }

    /// Writes the list, if it is wanted, and the picture.
    pub(in crate::cli) fn render(&self, with_list: bool, options: Options, out: &mut impl io::Write) -> io::Result<()> {
        let mut lines = self.list();
        if !with_list {
            lines.truncate(1);
        }
        lines.splice(1..1, self.nodes());
        lines.extend(self.matrix.shared_prefix().legend());
        let columns = 0..self.matrix.column_unix_ms.len();
        let largest = (0..self.matrix.rows.len()).flat_map(|row| columns.clone().map(move |column| (row, column)));
        let largest = largest.filter_map(|(row, column)| Some(self.counts(row, column)?.difference())).max();
        let painter = Painter { colour: options.colour, max: largest.unwrap_or_default() };
        lines.extend(plot(&self.matrix, &painter, options, lines.len(), |upper, lower, columns| {
            let tone = |rows: &Range<usize>| self.tone(&painter, rows, columns);
            glyph(options.colour, tone(upper), lower.map_or(NONE, tone))
        }));
        lines.push(legend(options.colour));
        lines.iter().try_for_each(|line| writeln!(out, "{line}"))
    }

    fn counts(&self, row: usize, column: usize) -> Option<Counts> {
        let before = (*self.more.rows[row].before.get(column)?)?;
        Some(Counts { now: self.matrix.rows[row].values[column], before })
    }

    /// The largest difference among these cells.
    fn tone(&self, painter: &Painter, rows: &Range<usize>, columns: &Range<usize>) -> Tone {
        let cells = rows.clone().flat_map(|row| columns.clone().map(move |column| (row, column)));
        let known = cells.filter_map(|(row, column)| self.counts(row, column));
        let Some(counts) = known.max_by_key(|counts| (counts.difference(), counts.now)) else { return UNKNOWN };
        let level = painter.level(counts.difference(), MORE.len());
        let Counts { now, before } = counts;
        // One request can write twelve stored keys, so one more or less is chance. Patterns are counted in samples of 16 requests,
        // and three standard deviations are chance.
        let is_sampled = matches!(self.more.unit, Some(Unit::Requests | Unit::EstimatedRequests));
        let chance = if is_sampled { 16 * 9 } else { 12 };
        let is_usual = |less: u64, more: u64| more / 3 * 2 <= less || (more - less).saturating_pow(2) / chance <= more;
        match now.cmp(&before) {
            _ if now == 0 && before == 0 => NONE,
            Ordering::Greater if !is_usual(before, now) => MORE[level],
            Ordering::Less if !is_usual(now, before) => LESS[level],
            _ => SAME,
        }
    }
}

#[derive(Clone, Copy)]
struct Counts {
    now: u64,
    before: u64,
}

impl Counts {
    fn difference(self) -> u64 {
        self.now.abs_diff(self.before)
    }
}

/// How the traffic has changed at one place of the picture: a colour of the terminal's palette of 256, and a character for output
/// without colours.
type Tone = (Option<u8>, char);

/// There was no traffic, and there is none.
const NONE: Tone = (None, ' ');
const UNKNOWN: Tone = (None, '?');
const SAME: Tone = (Some(240), '.');
/// From a small difference to a large one. Colour-blind people can tell orange from blue.
const MORE: [Tone; 4] = [(Some(180), '+'), (Some(215), '+'), (Some(208), '#'), (Some(202), '#')];
const LESS: [Tone; 4] = [(Some(110), '-'), (Some(74), '-'), (Some(33), '='), (Some(27), '=')];

/// The character for two places, one above the other. A column is known in all rows or in none.
fn glyph(colour: bool, upper: Tone, lower: Tone) -> Glyph {
    if colour && upper != UNKNOWN { halves(upper.0, lower.0) } else { (None, None, upper.1) }
}

fn legend(colour: bool) -> String {
    let show = |tones: &[Tone]| paint(tones.iter().map(|tone| glyph(colour, *tone, *tone)));
    let [more, less, same] = [&MORE[..], &LESS, &[SAME]].map(show);
    format!("{more} more · {less} less · {same} about the same · ? not recorded at both times")
}

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;
    use serde_json::json;

    use super::*;

    /// Each row has all changes, one place further than the row above. The last column is only known at one time.
    fn picture(colour: bool) -> String {
        let counts = [20, 1_000, 1_000_000, 1_000_000_000_u64];
        let (more, less) = (counts.map(|count| (0, count)), counts.map(|count| (count, 0)));
        let mut changes = [&more[..], &less[..], &[(0, 0), (100, 100)]].concat();
        let rows = (0..8).map(|nth| {
            changes.rotate_right(1);
            let before: Vec<_> = changes.iter().map(|change| Some(change.0)).chain([None]).collect();
            let now: Vec<_> = changes.iter().map(|change| change.1).chain([100]).collect();
            json!({"bucket_id": format!("route:{nth}"), "before": before, "values": now})
        });
        let answer = json!({
            "column_unix_ms": (1..=11).map(|nth| nth * 60_000).collect::<Vec<_>>(), "series": "writes",
            "rows": rows.collect::<Vec<_>>(), "shift_ms": 60_000, "rate": 4.0, "rate_before": 4.0, "changes": [],
        });
        let mut out = Vec::new();
        let comparison = Comparison::parse(answer.to_string().as_bytes()).unwrap();
        comparison.render(false, Options { width: 25, height: 0, colour }, &mut out).unwrap();
        String::from_utf8(out).unwrap().replace('\u{1b}', "␛")
    }

    #[test]
    fn the_picture_has_a_character_for_each_change() {
        assert_snapshot!(picture(false), @"
        writes from 1970-01-01 00:01 UTC to 1970-01-01 00:11 UTC: 4 stored writes/s, 1m 0s earlier 4 stored writes/s
        > all k… |.++###-===?
                 |==.++###-=?
        all keys |-===.++###?
                 |##-===.++#?
                 ++----------
                  00:01:00
        ++## more · --== less · . about the same · ? not recorded at both times
        ");
    }

    #[test]
    fn the_picture_has_a_colour_for_each_change() {
        assert_snapshot!(picture(true), @"
        writes from 1970-01-01 00:01 UTC to 1970-01-01 00:11 UTC: 4 stored writes/s, 1m 0s earlier 4 stored writes/s
        > all k… │␛[38;5;240;49m▀␛[38;5;180;48;5;240m▀␛[38;5;215;48;5;180m▀␛[38;5;208;48;5;215m▀␛[38;5;202;48;5;208m▀␛[38;5;110;48;5;202m▀␛[38;5;74;48;5;110m▀␛[38;5;33;48;5;74m▀␛[38;5;27;48;5;33m▀␛[38;5;27;49m▄␛[39;49m?
                 │␛[38;5;27;48;5;33m▀␛[38;5;27;49m▄␛[38;5;240;49m▀␛[38;5;180;48;5;240m▀␛[38;5;215;48;5;180m▀␛[38;5;208;48;5;215m▀␛[38;5;202;48;5;208m▀␛[38;5;110;48;5;202m▀␛[38;5;74;48;5;110m▀␛[38;5;33;48;5;74m▀␛[39;49m?
        all keys │␛[38;5;74;48;5;110m▀␛[38;5;33;48;5;74m▀␛[38;5;27;48;5;33m▀␛[38;5;27;49m▄␛[38;5;240;49m▀␛[38;5;180;48;5;240m▀␛[38;5;215;48;5;180m▀␛[38;5;208;48;5;215m▀␛[38;5;202;48;5;208m▀␛[38;5;110;48;5;202m▀␛[39;49m?
                 │␛[38;5;202;48;5;208m▀␛[38;5;110;48;5;202m▀␛[38;5;74;48;5;110m▀␛[38;5;33;48;5;74m▀␛[38;5;27;48;5;33m▀␛[38;5;27;49m▄␛[38;5;240;49m▀␛[38;5;180;48;5;240m▀␛[38;5;215;48;5;180m▀␛[38;5;208;48;5;215m▀␛[39;49m?
                 └┬──────────
                  00:01:00
        ␛[38;5;180;49m█␛[38;5;215;49m█␛[38;5;208;49m█␛[38;5;202;49m█␛[0m more · ␛[38;5;110;49m█␛[38;5;74;49m█␛[38;5;33;49m█␛[38;5;27;49m█␛[0m less · ␛[38;5;240;49m█␛[0m about the same · ? not recorded at both times
        ");
    }
}
