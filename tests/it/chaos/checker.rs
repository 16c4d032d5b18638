//! Checks each answer. An answer must be correct whatever the nodes and the configuration file did in the meantime.

use std::{
    collections::{BTreeSet, HashMap},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use keyviz_fanout::{matrix::Matrix, nodes::Reason};

use super::{
    answer::{Block, ErrorAnswer, Listed, Served},
    call_log::{CallLog, Mark, Sent},
    question::Question,
    settings::Settings,
    traced::{Traced, describe, warnings},
};
use crate::{oracle, running::Answer};

/// How much later than its deadline an answer may come, because the machine is busy.
pub(super) const LATE: Duration = Duration::from_secs(3);

/// Without an end, an answer ends now, unless all windows are later. Here, none ends near to now.
fn end(from: Option<i64>, inputs: &[&Matrix]) -> Option<i64> {
    let now = jiff::Timestamp::now().as_millisecond();
    let has_earlier = inputs.iter().any(|matrix| matrix.column_unix_ms.iter().any(|&end| end < now));
    Some(now).filter(|_| from < Some(now) && has_earlier)
}

/// An answer, and what the test knows about it.
pub(super) struct Case<'a> {
    pub(super) question: &'a Question,
    pub(super) answer: &'a Answer,
    pub(super) settings: &'a Settings,
    pub(super) asked_at: Instant,
    pub(super) took: Duration,
}

impl Case<'_> {
    /// Calls for this question were made after this moment.
    fn since(&self) -> Instant {
        self.asked_at.checked_sub(self.settings.timeout + LATE).unwrap_or(self.asked_at)
    }
}

/// The message of a failed check.
pub(super) type Violation = String;

/// Checks all answers. Remembers in which fan-out each node's matrix was used.
pub(super) struct Checker {
    call_log: Arc<CallLog>,
    /// By the number of the matrix.
    used: Mutex<HashMap<u64, String>>,
}

impl Checker {
    pub(super) fn new(call_log: Arc<CallLog>) -> Self {
        Self { call_log, used: Mutex::default() }
    }

    /// Checks one answer, and returns its fanout block if it has one.
    pub(super) fn check(&self, case: &Case<'_>) -> Result<Option<Block>, Violation> {
        let Case { question, answer, settings, took, .. } = case;
        if *took > settings.timeout + LATE {
            return Err(format!("the answer took {took:?}; the deadline was {:?}", settings.timeout));
        }
        match answer.status {
            200 => self.merged(case).map(Some),
            503 => self.refusal(case).map(Some),
            status @ (401 | 403) if settings.forwards => self.verdict(case, status).map(|()| None),
            status => Err(format!("status {status} to {question}")),
        }
    }

    fn merged(&self, case: &Case<'_>) -> Result<Block, Violation> {
        let Case { question, answer, settings, .. } = case;
        let served: Served = serde_json::from_str(&answer.body).map_err(|error| format!("{error}: {}", answer.body))?;
        let traced = self.block(case, &served.fanout)?;
        if served.fanout.responded == 0 || (question.require_all && !served.fanout.complete) {
            return Err(format!("200 with {:?}, require_all={}", served.fanout, question.require_all));
        }
        let sent: Vec<&Traced<'_>> = traced.iter().filter(|traced| traced.sent.is_some()).collect();
        let inputs: Vec<&Matrix> = sent.iter().filter_map(|traced| Some(&traced.sent.as_ref()?.matrix)).collect();
        let options = settings.merge(question.from, question.to.or_else(|| end(question.from, &inputs)), question.rows);
        let merged = oracle::merge(question.series, &inputs, &options);
        for ((traced, findings), matrix) in sent.iter().zip(&merged.findings).zip(&inputs) {
            if traced.listed.ok == findings.over_max_cells.is_some() {
                return Err(format!("{:?}, but the oracle says {findings:?}", traced.listed));
            }
            if traced.listed.ok {
                warnings(traced, findings, matrix, merged.step_ms)?;
            }
        }
        match served.first_difference(&merged, question.identity) {
            Some(difference) => Err(describe(&difference, &sent, &merged)),
            None => Ok(served.fanout),
        }
    }

    fn refusal(&self, case: &Case<'_>) -> Result<Block, Violation> {
        let Case { question, answer, .. } = case;
        let refusal: ErrorAnswer =
            serde_json::from_str(&answer.body).map_err(|error| format!("{error}: {}", answer.body))?;
        self.block(case, &refusal.fanout)?;
        let Block { responded, complete, .. } = refusal.fanout;
        let holds = match refusal.error.as_str() {
            "no_node_answered" => responded == 0,
            "incomplete" => question.require_all && responded > 0 && !complete,
            _ => false,
        };
        if holds { Ok(refusal.fanout) } else { Err(format!("503 without a reason: {}", answer.body)) }
    }

    /// Checks a 401 or 403: at least one node must have refused the session.
    fn verdict(&self, case: &Case<'_>, status: u16) -> Result<(), Violation> {
        let Case { settings, answer, .. } = case;
        let since = case.since();
        let mut nodes = settings.local.iter().chain(&settings.peers).filter_map(|entry| entry.node);
        if nodes.any(|node| self.call_log.may_fail_with(node, "auth", since)) && !answer.body.contains("\"fanout\"") {
            return Ok(());
        }
        Err(format!("status {status}, but no node refused the session: {}", answer.body))
    }

    /// Checks the fanout block, and finds the matrix that each node sent.
    fn block<'a>(&self, case: &Case<'_>, block: &'a Block) -> Result<Vec<Traced<'a>>, Violation> {
        let Case { answer, settings, .. } = case;
        let nodes = by_entry(settings, &block.nodes)?;
        let counted: Vec<&Listed> = block.nodes.iter().filter(|listed| listed.role != "duplicate").collect();
        let responded = counted.iter().filter(|listed| listed.ok).count();
        let complete = responded == counted.len();
        if (block.responded, block.expected, block.complete) != (responded, counted.len(), complete) {
            return Err(format!(
                "{responded} of {} nodes in the list are ok, but the block is {block:?}",
                counted.len()
            ));
        }
        let header = format!("{responded}/{}", counted.len());
        if answer.header("X-Keyviz-Responded") != Some(&header) {
            return Err(format!("X-Keyviz-Responded is not {header}: {}", answer.head));
        }
        let mut counted_once = BTreeSet::new();
        let mut traced = Vec::new();
        for (listed, node) in block.nodes.iter().zip(nodes) {
            let sent = self
                .trace(case, listed, node)
                .map_err(|violation| format!("{}: {violation}\n{listed:?}", listed.node))?;
            if sent.is_some() && !counted_once.insert(node) {
                return Err(format!("{} is counted twice: {block:?}", listed.node));
            }
            traced.push(Traced { listed, sent });
        }
        Ok(traced)
    }

    /// Checks one entry of `fanout.nodes`. Returns the matrix that the node sent, if the daemon could read it.
    fn trace(&self, case: &Case<'_>, listed: &Listed, node: Option<usize>) -> Result<Option<Arc<Sent>>, Violation> {
        let has_failed = listed.error.is_some() && listed.reason.is_some();
        if listed.ok == has_failed || listed.error.is_some() != listed.reason.is_some() || listed.duration_ms < 0.0 {
            return Err("ok, error and reason don't go together".into());
        }
        if let Some(reason) = listed.reason.as_deref() {
            self.reason(case, listed, node, reason)?;
        }
        if listed.role == "duplicate" || (!listed.ok && listed.rows.is_none()) {
            return Ok(None);
        }
        let node = node.ok_or("the entry is ok, but there is no node at this address")?;
        let mark = match &listed.generated_at {
            Some(at) => Mark::Fraction(fraction(at)),
            None => Mark::Length(node, listed.bytes),
        };
        let sent = self.call_log.find(mark).ok_or("no node sent this matrix")?;
        self.fits(case, listed, node, &sent).map_err(|violation| format!("{violation}; the matrix is from {sent}"))?;
        Ok(Some(sent))
    }

    fn reason(&self, case: &Case<'_>, listed: &Listed, node: Option<usize>, reason: &str) -> Result<(), Violation> {
        if !Reason::ALL.iter().any(|known| known.as_str() == reason) {
            return Err("unknown reason".into());
        }
        let is_about_an_answer = matches!(reason, "auth" | "status" | "decode" | "aggregate");
        // A node that stops can cut off a valid answer. `too_large` is not in the list above, because a valid answer
        // can be larger than a small `fanout.body_cap`.
        let is_cut = reason == "decode" && ["ended early", "closed within"].iter().any(|cut| says(listed, cut));
        let is_possible = node.is_some_and(|node| self.call_log.may_fail_with(node, reason, case.since()));
        // Simulated nodes can end their windows at the same moments, and then only their ids tell them apart.
        let is_twin = listed.may_be_duplicate == Some(true) && says(listed, "may be the same node");
        if is_about_an_answer && !is_cut && !is_twin && !is_possible {
            return Err(format!("reason {reason}, but the node sent no such answer"));
        }
        Ok(())
    }

    /// Checks that the daemon asked for this matrix because of this question, or of one that shares its fan-out.
    fn fits(&self, case: &Case<'_>, listed: &Listed, node: usize, sent: &Sent) -> Result<(), Violation> {
        let Case { question, settings, asked_at, .. } = case;
        let (asked, answer_at) = (&sent.asked, *asked_at + case.took);
        let cookie = settings.forwards.then(|| question.cookie());
        let is_wide_enough = question.from.is_none_or(|from| asked.from.is_none_or(|asked| asked <= from))
            && question.to.is_none_or(|to| asked.to.is_none_or(|asked| asked >= to));
        let shape = (Some(sent.matrix.rows.len()), Some(sent.matrix.column_unix_ms.len()), sent.bytes);
        let fits = [
            (sent.node == node, "another node sent it"),
            (sent.behaviour.is_valid(), "it is not a valid answer"),
            (asked.series == question.series, "the call was for another series"),
            (asked.rows == 1024, "the call was for another number of rows"),
            (is_wide_enough, "the call was for another time range"),
            (asked.cookie == cookie, "the call had another session"),
            (asked.guard.as_deref() == Some("1"), "the call had no loop guard"),
            (sent.at >= case.since() && sent.at <= answer_at, "the call was made at another time"),
            ((listed.rows, listed.columns, listed.bytes) == shape, "rows, columns or bytes are different"),
            (sent.bytes <= settings.body_cap, "it is larger than fanout.body_cap"),
        ];
        if let Some((_, violation)) = fits.into_iter().find(|(fits, _)| !fits) {
            return Err(violation.into());
        }
        let flight = format!("generation {}, {}", case.answer.generation(), question.shared(settings.forwards));
        #[expect(clippy::unwrap_used, reason = "no code panics while it holds this lock")]
        let first = self.used.lock().unwrap().entry(sent.number).or_insert_with(|| flight.clone()).clone();
        if first == flight { Ok(()) } else { Err(format!("the same matrix was used for {first}")) }
    }
}

/// Finds the node of each entry in `fanout.nodes`. The local node must come first, then the peers in the order of the
/// file. A peer that is the local node may be left out.
fn by_entry(settings: &Settings, listed: &[Listed]) -> Result<Vec<Option<usize>>, Violation> {
    let wrong = || {
        let names: Vec<_> = listed.iter().map(|listed| &listed.node).collect();
        format!("fanout.nodes does not match the configuration: {names:?}\n{settings:?}")
    };
    let local = settings.local.as_ref().and_then(|local| local.node);
    let mut lines = listed.iter().peekable();
    let mut nodes = Vec::new();
    if let Some(local) = &settings.local {
        lines.next_if(|line| line.node == local.name && line.role == "self").ok_or_else(wrong)?;
        nodes.push(local.node);
    }
    for entry in &settings.peers {
        let is_earlier = entry.node.is_some() && nodes.contains(&entry.node);
        let allowed = |line: &Listed| line.role == "peer" || (line.role == "duplicate" && is_earlier);
        match lines.next_if(|line| line.node == entry.name && allowed(line)) {
            Some(_) => nodes.push(entry.node),
            None if local.is_some() && entry.node == local => {}
            None => return Err(wrong()),
        }
    }
    if lines.next().is_none() { Ok(nodes) } else { Err(wrong()) }
}

fn says(listed: &Listed, what: &str) -> bool {
    listed.error.as_ref().is_some_and(|error| error.contains(what))
}

/// The fraction of a second of a timestamp, in nanoseconds.
fn fraction(at: &str) -> u64 {
    let digits = at.split_once('.').map_or("", |(_, digits)| digits.trim_end_matches('Z'));
    format!("{digits:0<9}").parse().unwrap_or(0)
}
