//! What is unusual, as text.

use std::io::{self, Write};

use jiff::Timestamp;

use super::text::{ago, clock, date, shorten, some_of, wrap};
use crate::{
    elastickv::EMPTY,
    findings::{AnyKind, Found, Habit, Severity, brief},
    query::{Assessment, Findings, FindingsAnswer, Restarts},
    text::{escape, shell_word},
};

/// Indentation below the first line of a finding.
const INDENT: usize = 4;

/// How many of those that have ended are listed. A day can have more than fit into a terminal.
const ENDED: usize = 8;

/// Where the reader looks, and what for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Terminal columns.
    pub width: usize,
    /// The current time, to print times such as `5m ago`.
    pub now: Timestamp,
    /// The most important finding comes last. A terminal shows the end of a long text, just above the prompt.
    pub is_terminal: bool,
    /// What has ended is described completely, because somebody asks about the past.
    pub is_past: bool,
}

/// Each finding as a sentence, then its keys and what helps. The most important one comes first, and those that have ended are
/// a line each.
pub fn render(answer: &Findings, width: usize, now: Timestamp, out: &mut impl Write) -> io::Result<()> {
    render_all(&answer.into(), &Options { width, now, is_terminal: false, is_past: false }, out)
}

/// Like [`render`], in the order and detail that the reader needs, with restarts of nodes, and with what comes each day or week.
pub fn render_with(answer: &FindingsAnswer, options: &Options, out: &mut impl Write) -> io::Result<()> {
    render_all(&answer.into(), options, out)
}

/// The same for all kinds that the daemon knows.
pub(crate) fn render_all(answer: &Assessment, options: &Options, out: &mut impl Write) -> io::Result<()> {
    let Assessment { returning, missing_nodes, restarts, .. } = answer;
    let is_whole = |finding: &&Found| options.is_past || finding.until_unix_ms.is_none();
    let (whole, ended): (Vec<_>, Vec<_>) = answer.incidents().partition(is_whole);
    let mut blocks = Vec::new();
    if !answer.complete {
        let missing: Vec<_> = missing_nodes.iter().cloned().collect();
        blocks.push(match &missing[..] {
            [] => "Not all nodes responded, so something may be missing.".to_owned(),
            [node] => format!("{} does not answer. See `keyviz-fanout peers`.", escape(node)),
            nodes => format!("{} do not answer. See `keyviz-fanout peers`.", escape(&some_of(nodes))),
        });
    }
    blocks.extend(whole.iter().map(|finding| describe(finding, options)));
    let restarted = restarts.as_ref().map(restarted);
    if whole.is_empty() {
        let nothing = nothing(answer, !ended.is_empty(), options);
        blocks.push(restarted.into_iter().chain(nothing).collect::<Vec<_>>().join("\n"));
    } else {
        blocks.extend(restarted);
    }
    let returning: Vec<_> = returning.iter().filter(|one| one.finding.part_of.is_none()).collect();
    blocks.extend((!returning.is_empty()).then(|| expected(&returning, options.width)));
    blocks.extend(ended.first().map(|newest| list(newest, &ended, answer, options)));
    if options.is_terminal {
        blocks.reverse();
    }
    writeln!(out, "{}", blocks.join("\n\n"))
}

/// The lines that say that nothing lasts, or that nobody knows.
fn nothing(answer: &Assessment, has_ended: bool, options: &Options) -> Vec<String> {
    const UNCOUNTED: &str = "Nodes don't count which key is read, and have no times for S3 and SQS. If the store is slow all the same, \
        run `sudo keyviz-fanout clients` on the leader.";
    let what =
        if answer.restarts.is_some() || !answer.missing_nodes.is_empty() { "Nothing else is" } else { "Nothing" };
    let first = format!("{what} unusual{}.", if has_ended { " now" } else { "" });
    let paragraphs = match &answer.quiet {
        None => vec![first],
        Some(quiet) if !quiet.known => vec![quiet.text.clone()],
        Some(_) if options.is_past => vec![first],
        Some(quiet) => vec![first, format!("{} {UNCOUNTED}", quiet.text)],
    };
    paragraphs.iter().flat_map(|text| wrap(&escape(text), options.width)).collect()
}

/// Which nodes restarted, and when.
pub(super) fn restarted(Restarts { nodes, summary, .. }: &Restarts) -> String {
    let logs = if nodes.len() == 1 { "Its log says" } else { "Their logs say" };
    format!("{}. {logs} why.", escape(summary))
}

/// What comes before the time of its end, which is not always known.
pub(super) fn ended_word(finding: &Found) -> &'static str {
    if finding.may_still_last { "Last seen" } else { "Ended" }
}

fn time(unix_ms: i64) -> Timestamp {
    Timestamp::from_millisecond(unix_ms).unwrap_or_default()
}

fn describe(finding: &Found, &Options { width, now, .. }: &Options) -> String {
    let mut lines = vec![match (finding.severity, finding.until_unix_ms) {
        (Severity::Warning, None) => format!("WARNING, since {}", ago(time(finding.since_unix_ms), now)),
        (Severity::Info, None) => "For your information".to_owned(),
        (_, Some(until)) => format!("{} {}", ended_word(finding), ago(time(until), now)),
    }];
    // Daemons of version 42c856e send only the keys, and not what people call them.
    let names = if finding.top_names.is_empty() { &finding.top_keys } else { &finding.top_names };
    let names: Vec<_> = names.iter().map(|name| if name.is_empty() { EMPTY } else { name }).collect();
    let keys = (!names.is_empty()).then(|| format!("Keys: {}", names.join(", ")));
    for text in [&finding.summary].into_iter().chain(&keys).chain(finding.advice.iter().map(|advice| &advice.text)) {
        let wrapped = wrap(&escape(text), width.saturating_sub(INDENT));
        lines.extend(wrapped.iter().map(|line| format!("{:INDENT$}{line}", "")));
    }
    // Not wrapped, so that it can be copied.
    let commands = finding.advice.iter().filter_map(|advice| advice.command.as_ref());
    lines.extend(commands.map(|command| format!("{:INDENT$}$ {}", "", escape(command))));
    lines.join("\n")
}

/// What nobody has to look at, in a sentence each.
fn expected(returning: &[&Habit], width: usize) -> String {
    let mut lines = vec!["Comes each day or week:".to_owned()];
    for one in returning {
        let wrapped = wrap(&escape(&one.finding.summary), width.saturating_sub(INDENT));
        lines.extend(wrapped.iter().map(|line| format!("{:INDENT$}{line}", "")));
    }
    lines.join("\n")
}

/// A line for each finding that has ended: when, and what.
fn list(newest: &Found, ended: &[&Found], all: &Assessment, &Options { width, now, .. }: &Options) -> String {
    // Only the time if it is today.
    let minute = |unix_ms: i64| {
        let is_today = date(unix_ms) == date(now.as_millisecond());
        if is_today { format!("{:.5}", clock(unix_ms)) } else { format!("{} {:.5}", date(unix_ms), clock(unix_ms)) }
    };
    let mut lines = vec!["Ended (times are UTC):".to_owned()];
    lines.extend(ended.iter().take(ENDED).map(|finding| {
        let (since, until) = (minute(finding.since_unix_ms), clock(finding.until_unix_ms.unwrap_or_default()));
        // Of findings that began together, the first one stands for all.
        let is_first = ended.iter().find(|other| other.id() == finding.id()).is_some_and(|first| first.is(finding));
        let is_its_errors = |other: &Found| other.kind == AnyKind::Errors && other.part_of == Some(finding.id());
        let errors = if is_first && all.findings.iter().any(is_its_errors) { "with errors: " } else { "" };
        let open = if finding.may_still_last { "or longer: " } else { "" };
        let line = format!("{:INDENT$}{since}–{until:.5}  {open}{errors}{}", "", brief(finding));
        shorten(&escape(&line), width).into_owned()
    }));
    if ended.len() > ENDED {
        lines.push(format!("{:INDENT$}and {} earlier or less important ones", "", ended.len() - ENDED));
    }
    // The end is rounded up, so that the range includes the finding.
    let end = newest.until_unix_ms.unwrap_or_default().saturating_add(59_999);
    let [from, to] = [newest.since_unix_ms, end].map(|at| shell_word(&minute(at)));
    lines.push(format!("More: keyviz-fanout findings --from {from} --to {to}"));
    lines.push("For a post-mortem: keyviz-fanout report".to_owned());
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::findings::{
        Background, Input, find_with,
        tests::{MINUTE, START, cluster, writes},
    };

    #[test]
    fn a_finding_whose_end_is_not_known_is_not_said_to_have_ended() {
        let hot = writes(|row, window| if row == 7 && window >= 52 { 171_300 } else { 720 });
        let input = Input { series: vec![(&hot).into()], cluster: cluster(), is_past: true, ..Input::default() };
        let now = time(START + 105 * MINUTE);
        let none = Findings { generated_at: now, step_ms: None, complete: true, findings: vec![], hottest: vec![] };
        let answer = Assessment { findings: find_with(&input, Background::default()), ..(&none).into() };
        let shown = |is_past| {
            let mut out = Vec::new();
            render_all(&answer, &Options { width: 100, now, is_terminal: false, is_past }, &mut out).unwrap();
            String::from_utf8(out).unwrap()
        };
        assert!(shown(true).starts_with("Last seen 5m 0s ago\n"), "{}", shown(true));
        assert!(shown(false).contains("11:52–12:40  or longer: 12/s"), "{}", shown(false));
    }
}
