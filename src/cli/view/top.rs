//! What `top` shows: what is unusual now, then the hottest ranges or patterns.

use jiff::Timestamp;

use super::{
    Answer, Leaders, Row,
    about::{About, ESTIMATE},
    answer::missing_nodes,
    findings::{ended_word, restarted},
    text::{ago, clock, fit, rate, shorten, span, wrap},
};
use crate::{
    counts::{sum, to_f64},
    findings::Advice,
    patterns::shortened,
    query::{Assessment, Findings},
    text::{escape, listed},
};

/// Everything that one picture needs.
pub struct Look {
    /// What is unusual.
    pub findings: Findings,
    /// The newest columns of one series.
    pub matrix: Answer,
    /// Who leads the Raft groups.
    pub leaders: Leaders,
}

/// How a line stands out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Not at all.
    Plain,
    /// The head of the picture, or of the table.
    Title,
    /// Something is wrong.
    Warning,
    /// Less important than the others.
    Hint,
}

/// How many time windows the trend has.
const TREND: usize = 12;
/// Terminal columns of the share and the trend, and of the leader, with spaces.
const OTHERS: usize = 7 + 2 + TREND;
const LEADER: usize = 2 + 8;
/// Characters for the trend, the lowest first.
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// The lines of a picture for a terminal of this size. None is longer than `width`. `problem` says why there is no newer
/// data.
pub fn lines(look: &Look, problem: Option<&str>, width: usize, height: usize, now: Timestamp) -> Vec<(Style, String)> {
    lines_with(look, &Extras::default(), problem, (width, height), now)
}

/// What else is shown if it is known.
#[derive(Default)]
pub(crate) struct Extras {
    /// How long clients wait for each command, in milliseconds.
    pub(crate) times: Vec<(String, f64)>,
    /// The nodes on which these times were measured. `None`: on all.
    pub(crate) times_of: Option<Vec<String>>,
    /// All that the daemon has found. [`Look`] has only the released kinds.
    pub(crate) assessment: Option<Assessment>,
    pub(crate) about: About,
}

/// The same as [`lines`], with more.
pub(crate) fn lines_with(
    look: &Look,
    Extras { times, times_of, assessment, about }: &Extras,
    problem: Option<&str>,
    (width, height): (usize, usize),
    now: Timestamp,
) -> Vec<(Style, String)> {
    let mut lines = vec![(Style::Title, fit(&headline(&look.matrix, about), width))];
    if !times.is_empty() {
        let times: Vec<_> = times.iter().map(|(command, ms)| format!("{} {ms:.1} ms", escape(command))).collect();
        let whose =
            times_of.as_ref().map_or_else(String::new, |nodes| format!(" of {} (others not known)", listed(nodes)));
        lines.push((Style::Hint, format!("Clients{whose} wait: {}", times.join(" · "))));
    }
    lines.extend(problem.into_iter().flat_map(str::lines).map(|line| (Style::Warning, escape(line).into_owned())));
    let missing = look.matrix.fanout.iter().flat_map(missing_nodes);
    lines.extend(missing.map(|line| (Style::Warning, line)));
    let answer = assessment.clone().unwrap_or_else(|| (&look.findings).into());
    lines.extend(findings(&answer, width, now));
    let lasting = answer
        .returning
        .iter()
        .map(|one| &one.finding)
        .filter(|one| one.until_unix_ms.is_none() && one.part_of.is_none());
    lines.extend(lasting.flat_map(|one| wrapped(Style::Plain, &one.summary, "·", width)));
    // The hottest rows must stay visible. Two lines below them are usual, and patterns need more.
    let hints = hints(&look.matrix, about);
    lines.truncate((height * 2 / 3).saturating_sub(hints.len().saturating_sub(2)));
    lines.push((Style::Plain, String::new()));
    lines.extend(ranges(look, about, width, height.saturating_sub(lines.len() + 1 + hints.len())));
    lines.truncate(height.saturating_sub(hints.len()));
    lines.extend(hints.into_iter().map(|hint| (Style::Hint, hint)));
    lines.into_iter().map(|(style, line)| (style, shorten(&line, width).into_owned())).collect()
}

/// The lines below the table.
fn hints(answer: &Answer, about: &About) -> Vec<String> {
    let now = answer.last_complete().map_or(0..0, |last| last..last + 1);
    let has_estimates = answer.hottest(&now).iter().any(|row| row.is_estimate(about.unit(answer, now.clone())));
    let estimates = has_estimates.then(|| format!("{} {}", ESTIMATE.0, ESTIMATE.1));
    let meaning = about.meaning(answer, now).map(str::to_owned);
    let other = if about.has_keys { "ranges" } else { "patterns" };
    let hints = [answer.shared_prefix().legend(), meaning, estimates, about.note.clone()];
    hints.into_iter().flatten().chain([format!("q: quit   s: next series   r: {other}")]).collect()
}

fn headline(answer: &Answer, about: &About) -> String {
    let series = escape(&answer.series);
    let nodes = answer.fanout.as_ref();
    let nodes = nodes.map_or_else(String::new, |all| format!(" · {} of {} nodes", all.responded, all.expected));
    let Some(last) = answer.last_complete() else { return format!("{series}{nodes}") };
    let total = sum(hottest(answer, last).map(|row| row.values[last]));
    let at = clock(answer.column_unix_ms[last]);
    format!("{series}: {} {}/s at {at} UTC{nodes}", rate(total, answer.step_ms), about.counted(answer, last..last + 1))
}

/// The rows with traffic in this column, without bookkeeping.
fn hottest(answer: &Answer, column: usize) -> impl Iterator<Item = &Row> {
    let columns = column..column + 1;
    answer.hottest(&columns).into_iter().filter(move |row| !answer.is_bookkeeping(row, &columns))
}

fn findings(answer: &Assessment, width: usize, now: Timestamp) -> Vec<(Style, String)> {
    let restarted = answer
        .restarts
        .as_ref()
        .map_or_else(Vec::new, |restarts| wrapped(Style::Title, &restarted(restarts), "↻", width).collect());
    let urgent: Vec<_> = answer.incidents().filter(|finding| finding.is_urgent()).collect();
    if urgent.is_empty() {
        let ended = answer.incidents().find_map(|finding| Some((finding.until_unix_ms?, finding)));
        let ended = ended.map(|(until, finding)| {
            let until = Timestamp::from_millisecond(until).unwrap_or_default();
            (Style::Hint, format!("{} {}: {}", ended_word(finding), ago(until, now), escape(&finding.summary)))
        });
        let nothing = if restarted.is_empty() { "Nothing unusual now." } else { "Nothing else is unusual now." };
        let nothing = answer.quiet.as_ref().filter(|quiet| !quiet.known).map_or(nothing, |quiet| &quiet.text);
        return restarted.into_iter().chain([(Style::Plain, escape(nothing).into_owned())]).chain(ended).collect();
    }
    let mut lines = Vec::new();
    for (nth, finding) in urgent.into_iter().enumerate() {
        lines.extend(wrapped(Style::Warning, &finding.summary, "!", width));
        // Each finding should be visible. So only the first one has its advice.
        for Advice { text, command } in finding.advice.iter().filter(|_| nth == 0) {
            lines.extend(wrapped(Style::Plain, text, "→", width));
            lines.extend(command.iter().flat_map(|command| wrapped(Style::Plain, command, "$", width)));
        }
    }
    lines.extend(restarted);
    lines
}

/// `text` with a mark before its first line.
fn wrapped(style: Style, text: &str, mark: &str, width: usize) -> impl Iterator<Item = (Style, String)> {
    let lines = wrap(&escape(text), width.saturating_sub(2)).into_iter().enumerate();
    lines.map(move |(nth, line)| (style, format!("{} {line}", if nth == 0 { mark } else { " " })))
}

/// The rows with the highest rates in the newest complete column.
fn ranges(Look { matrix, leaders, .. }: &Look, about: &About, width: usize, count: usize) -> Vec<(Style, String)> {
    let Some(last) = matrix.last_complete() else { return vec![(Style::Plain, "No data yet.".to_owned())] };
    let first = (last + 1).saturating_sub(TREND);
    let (unit, rates) = (about.unit(matrix, last..last + 1), format!("{}/s", about.counted(matrix, last..last + 1)));
    let (numbers, of_leader) = ((rates.len() + 1).max(10), if about.has_keys { 0 } else { LEADER });
    let keys = width.saturating_sub(numbers + OTHERS + of_leader).max(12);
    let shown_ms = matrix.step_ms.unwrap_or_default().unsigned_abs().saturating_mul((last + 1 - first) as u64);
    let trend = fit(&format!("last {}", span(shown_ms / 1000)), TREND);
    let leader = if about.has_keys { "" } else { "leader" };
    let title = format!("{}{rates:>numbers$}{:>7}  {trend}  {leader}", fit("keys", keys), "share");
    let total = sum(hottest(matrix, last).map(|row| row.values[last]));
    let shown: Vec<_> = hottest(matrix, last).take(count).collect();
    let rows = shown.iter().zip(shortened(&matrix.names(&shown), keys)).map(|(row, name)| {
        let leader = row.identity(last).and_then(|(group, _)| leaders.0.get(&group));
        let mark = row.is_estimate(unit).then_some(ESTIMATE.0);
        let line = format!(
            "{}{:>numbers$}{:>6.1}%  {}  {}",
            fit(&name, keys),
            mark.into_iter().collect::<String>() + &rate(row.values[last], matrix.step_ms),
            to_f64(row.values[last]) / to_f64(total) * 100.0,
            fit(&bars(&row.values[first..=last]), TREND),
            leader.map_or(if about.has_keys { "" } else { "-" }.into(), |leader| escape(leader)),
        );
        (Style::Plain, line.trim_end().to_owned())
    });
    [(Style::Title, fit(title.trim_end(), width))].into_iter().chain(rows).collect()
}

/// One character for each count.
fn bars(counts: &[u64]) -> String {
    let most = counts.iter().copied().max().unwrap_or_default().max(1);
    let bar = |&count: &u64| BARS[(u128::from(count) * 7 / u128::from(most)) as usize];
    counts.iter().map(bar).collect()
}
