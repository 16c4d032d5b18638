//! The story of a finding as Markdown, for people who were not there and read it a month later. So all times have a date, the
//! report says where its numbers are from, and what was not recorded is never told as if there had been nothing.

use std::collections::BTreeMap;

use super::{
    markup::{self, block, sentences, text},
    picture::Picture,
};
use crate::{
    findings::{
        AnyKind as Kind, Curve, Effects, Found, MAX_NAME, Severity, cut, nouns, per_second, percent, preposition, utc,
    },
    history::{Event, Leader, NodeEventKind, UserNote},
    merge::Merged,
    node_metrics::{Commands, Partial},
    query::Coverage,
    signals::Measure,
    text::{date, escape, listed, plural, shell_word},
};

/// How many windows tell a rate: one alone can be chance.
const WINDOWS: usize = 3;

/// Everything that is known about the time of a finding.
pub(crate) struct Story {
    pub(crate) finding: Found,
    /// All findings of this time.
    pub(crate) others: Vec<Found>,
    /// What comes at this time each day or each week.
    pub(crate) returning: Vec<Found>,
    /// The series of the finding, from some time before it until some time after it.
    pub(crate) traffic: Merged,
    /// Who led the Raft groups.
    pub(crate) leaders: Vec<Leader>,
    /// What happened to nodes.
    pub(crate) events: Vec<Event>,
    /// Which nodes are in `traffic`.
    pub(crate) coverage: Coverage,
    /// What people noted. `None` if that is not known.
    pub(crate) notes: Option<Vec<UserNote>>,
    /// What clients asked for. `None` if that is not known.
    pub(crate) commands: Option<Commands>,
    /// The picture of the key patterns. `None` if they are not recorded, or if the reader may not see them.
    pub(crate) by_pattern: Option<String>,
    /// When the report is made, Unix milliseconds.
    pub(crate) now_ms: i64,
}

/// Something that happened, and when.
type Entry = (i64, String);

impl Story {
    /// The report.
    pub(crate) fn markdown(&self) -> String {
        let (finding, curve) = (&self.finding, self.curve());
        let mut blocks = vec![
            format!("# {}, {}", upper(&title(finding, &code(&finding.name))), date(finding.since_unix_ms)),
            format!("{} {}", self.what(&curve), self.when(&curve)),
            block("text", &self.picture(&curve).to_string()),
            format!("**What clients noticed:** {}", self.noticed()),
            "## What happened".to_owned(),
            self.timeline(&curve),
        ];
        if let Some(picture) = &self.by_pattern {
            blocks.extend(["## What applications wrote".to_owned(), block("text", picture)]);
        }
        let comes_back =
            if finding.until_unix_ms.is_some() && !finding.may_still_last { " if it comes back" } else { "" };
        blocks.extend((!finding.advice.is_empty()).then(|| format!("## What helps{comes_back}")));
        for advice in &finding.advice {
            blocks.push(sentences(&advice.text));
            blocks.extend(advice.command.as_ref().map(|command| block("sh", &escape(command))));
        }
        blocks.extend(["## Where the numbers are from".to_owned(), self.sources(&curve)]);
        blocks.join("\n\n") + "\n"
    }

    /// The picture of the report as SVG.
    pub(crate) fn svg(&self) -> String {
        self.picture(&self.curve()).to_svg()
    }

    /// The signal of the finding, in the time of the report.
    fn curve(&self) -> Curve {
        let (mut curve, ends) = (Curve::clone(&self.finding.evidence.curve), &self.traffic.column_unix_ms);
        if let Some((first, last)) = ends.first().zip(ends.last()) {
            curve.points.retain(|point| (first..=last).contains(&&point.end));
        }
        curve
    }

    fn picture<'a>(&'a self, curve: &'a Curve) -> Picture<'a> {
        let (finding, (writes, _)) = (&self.finding, nouns(self.finding.series));
        let name = cut(&escape(&finding.name), MAX_NAME);
        let title = format!("{}, {}", upper(&title(finding, &name)), date(finding.since_unix_ms));
        let (affected, others) = match finding.kind {
            Kind::HotKey | Kind::HotRange | Kind::Moving => (name, Some(format!("all other {writes}"))),
            Kind::HotReads => (name, Some("all other reads".to_owned())),
            Kind::Errors => (format!("failed {name} requests"), Some(format!("other {name} requests"))),
            Kind::Slow => (format!("how long half of the {name} requests took at most"), None),
            Kind::LeaderSkew | Kind::Scan => (format!("these {writes}"), Some(format!("all other {writes}"))),
            Kind::Surge | Kind::Drop => (format!("all {writes}"), None),
            Kind::LeadersApart => ("reads and attempts to write these keys".to_owned(), None),
            _ => {
                (finding.evidence.measure.map_or_else(String::new, |measure| measure.as_str().replace('_', " ")), None)
            }
        };
        let notes = self.notes.iter().flatten().map(|note| (note.unix_ms, note.text.as_str())).collect();
        Picture { curve, title, affected, others, notes, rate: Box::new(|rate| self.rate(rate)) }
    }

    fn rate(&self, rate: f64) -> String {
        self.finding.amount(rate)
    }

    /// What was unusual, in a sentence.
    fn what(&self, curve: &Curve) -> String {
        let finding = &self.finding;
        let [before, now] = [finding.usual_rate, finding.rate].map(|rate| per_second(rate, finding.series));
        let ((writes, upper), name, share) = (nouns(finding.series), code(&finding.name), percent(finding.share));
        let leader = finding.leader.as_deref().map_or_else(|| "One node".into(), text);
        let on = text(&Partial::on(finding.evidence.partial.as_ref()));
        if self.returning.iter().any(|one| one.is(finding)) || finding.has_only_more_work() {
            return format!("**{}**", text(finding.summary.trim()));
        }
        match finding.kind {
            Kind::HotKey | Kind::HotRange | Kind::Moving
                if finding.severity == Severity::Info && !finding.evidence.is_done_before =>
            {
                format!("**{name} had {share} of all {writes}**, as long as there is data. So this may be normal.")
            }
            Kind::HotKey | Kind::HotRange | Kind::Moving => {
                let order = if finding.kind == Kind::Moving { " Each new key came after the ones before." } else { "" };
                let to = preposition(finding.series);
                format!("**{upper} {to} {name} rose from {before} to {now}, {share} of all {writes}.**{order}")
            }
            Kind::Scan => {
                let went = if finding.series.is_write() { "wrote" } else { "read" };
                format!("**A client {went} {name}, one after the other**, with {now} in all ranges together.")
            }
            Kind::Surge => format!("**All {writes} together rose from {before} to {now}**, in all ranges alike."),
            Kind::Drop => format!("**All {writes} together fell from {before} to {now}.**"),
            Kind::LeaderSkew => {
                format!("**{leader} led Raft groups with {share} of all writes.** This alone slows nothing down.")
            }
            Kind::LeadersApart => {
                let fail = if finding.severity == Severity::Info { "would have failed" } else { "failed" };
                let commands = "Redis `SET`, `HSET`, `INCR` and `MULTI`/`EXEC`";
                format!("**{commands} {fail} on {name}**, because the Raft groups had different leaders.")
            }
            Kind::HotReads => format!("**Reads: {name} rose from {before} to {now}, {share} of all reads{on}.**"),
            Kind::Errors => format!("**{share} of all {name} requests{on} failed:** {now}, and {before} before."),
            Kind::Slow => {
                let clients = finding.leader.as_ref().map_or(on, |_| format!(" for clients of {leader}"));
                let (before, during, _) = curve.parts(&finding.times());
                let [before, now] = [before, during].map(|points| self.rate(Curve::median(points)));
                format!("**{name} took {now} instead of {before}{clients}.**")
            }
            _ => format!("**{}**", text(finding.summary.trim())),
        }
    }

    fn when(&self, curve: &Curve) -> String {
        let Found { since_unix_ms, until_unix_ms, kind, .. } = self.finding;
        let since = self.moment(since_unix_ms);
        let when = if let Some(until) = until_unix_ms {
            let least = if curve.parts(&self.finding.times()).2.is_empty() { "at least " } else { "" };
            let (length, until) = (span(until - since_unix_ms), self.clock(until));
            format!("This lasted {least}{length}, from {since} to {until} UTC.")
        } else {
            let now = self.clock(self.now_ms);
            format!("This began at {since} UTC, and had not ended at {now}, when this report was made.")
        };
        let leads = self.finding.raft_group_id.zip(self.finding.leader.as_ref());
        let leads = leads.filter(|_| kind != Kind::LeaderSkew);
        let leads = leads.map(|(group, leader)| format!(" {} led its Raft group ({group}).", text(leader)));
        when + &leads.unwrap_or_default()
    }

    /// What changed for clients.
    fn noticed(&self) -> String {
        let Some(commands) = &self.commands else {
            return "not known, because the metrics of the nodes were not recorded then.".to_owned();
        };
        let Some(Effects { failing, slower, are_same, has_times, partial }) =
            Effects::new(commands, &self.finding, usize::MAX)
        else {
            return "not known, because too little is recorded of the time before it or of this time.".to_owned();
        };
        let failing = failing.iter();
        let failing = failing.map(|(command, share)| format!("{} of all {command} requests failed.", percent(*share)));
        let slower = slower.iter().map(|slower| format!("{}.", slower.sentence("took")));
        let all: Vec<_> = failing.chain(slower).take(5).collect();
        let noticed = match &all[..] {
            [] if self.finding.kind == Kind::Drop => "not known, because there were too few requests.".to_owned(),
            // The nodes that are not measured can have all clients, and no node has times for S3 and SQS.
            [] if !has_times => {
                return "not known, because the times of these requests were not measured during the whole incident."
                    .to_owned();
            }
            [] if are_same => "nothing. No command failed more often or took longer than before.".to_owned(),
            [] => "little. No command failed much more often, or took twice as long as before.".to_owned(),
            _ => text(&all.join(" ")),
        };
        let Some(Partial { measured, missing }) = partial else { return noticed };
        format!("on {}, {noticed} Not measured on {}.", text(&listed(&measured)), text(&listed(&missing)))
    }

    /// What happened, in the order of time.
    fn timeline(&self, curve: &Curve) -> String {
        let mut entries = self.course(curve);
        entries.extend(self.elections());
        entries.extend(self.gaps());
        entries.extend(self.events.iter().map(|event| {
            let what = match event.what {
                NodeEventKind::Joined => "joined the cluster",
                NodeEventKind::Left => "left the cluster",
                NodeEventKind::Restarted => "was restarted",
            };
            (event.unix_ms, format!("{} {what}.", text(&event.node)))
        }));
        let notes = self.notes.iter().flatten();
        entries.extend(notes.map(|note| (note.unix_ms, format!("Somebody noted: {}", text(&note.text)))));
        let is_other = |other: &&Found| !other.is(&self.finding);
        let others = self.others.iter().filter(is_other).filter(|other| other.severity == Severity::Warning);
        entries.extend(others.map(|other| {
            let until = other.until_unix_ms.map_or_else(String::new, |until| format!(" until {}", self.clock(until)));
            (other.since_unix_ms, format!("Also unusual from now on{until}: {}.", title(other, &code(&other.name))))
        }));
        let usual = |one: &Found| (one.since_unix_ms, format!("As usual. {}", text(&one.summary)));
        entries.extend(self.returning.iter().filter(is_other).map(usual));
        entries.sort_by_key(|(at, _)| *at);
        let entries = entries.iter().map(|(at, what)| format!("- **{}** {what}", self.clock(*at)));
        let entries: Vec<_> = entries.collect();
        let day = date(self.finding.since_unix_ms);
        format!("Times are in UTC. Those without a date are on {day}.\n\n{}", entries.join("\n"))
    }

    /// How it began, grew, moved and ended.
    fn course(&self, curve: &Curve) -> Vec<Entry> {
        let kind = self.finding.kind;
        let (_, during, after) = curve.parts(&self.finding.times());
        // All writes say little about who leads, and requests little about what scripts do. That a node is down has no rate.
        let is_about_rates = !matches!(kind, Kind::LeaderSkew | Kind::LeadersApart | Kind::NodeDown)
            && !self.finding.has_only_more_work();
        let first = Curve::median(&during[..during.len().min(WINDOWS)]);
        let with = |first| format!(", with {}", self.rate(first));
        let began = Some(first).filter(|_| is_about_rates && !during.is_empty()).map_or_else(String::new, with);
        let mut entries = vec![(self.finding.since_unix_ms, format!("It began{began}."))];
        let most = during.windows(WINDOWS).map(|some| (some[WINDOWS / 2].end, Curve::median(some)));
        // Of equal ones, the first.
        let most = most.rev().max_by(|a, b| a.1.total_cmp(&b.1)).filter(|(_, rate)| *rate >= 1.5 * first);
        if let Some((end, rate)) = most.filter(|_| is_about_rates && kind != Kind::Drop) {
            entries.push((end - curve.step_ms, format!("This was the highest: {}.", self.rate(rate))));
        }
        if let Some(until) = self.finding.until_unix_ms {
            let after = &after[..after.len().min(WINDOWS)];
            let ended = match after {
                [] => "Nothing is known about the time after this.".to_owned(),
                _ if !is_about_rates => "It ended.".to_owned(),
                _ => format!("It ended. Afterwards, it was {}.", self.rate(Curve::median(after))),
            };
            entries.push((until, ended));
        }
        if let (Some([from, to]), Some(last)) = (&curve.moved, during.last()) {
            entries.push((last.end, format!("It had moved from {} to {}.", code(from), code(to))));
        }
        entries
    }

    /// When Raft groups got other leaders.
    fn elections(&self) -> Vec<Entry> {
        let node = |group: u64, term: u64| {
            let leader = self.leaders.iter().find(|leader| (leader.raft_group_id, leader.term) == (group, term));
            leader.map(|leader| text(&leader.node))
        };
        // The first column of each group and term.
        let mut terms: BTreeMap<(u64, u64), usize> = BTreeMap::new();
        for row in &self.traffic.rows {
            let (groups, leaders) = (row.raft_group_ids.cells(), row.leader_terms.cells());
            let mut last = (0, 0);
            for (column, of) in groups.iter().copied().zip(leaders.iter().copied()).enumerate() {
                if of != last && of.0 > 0 && of.1 > 0 {
                    let first = terms.entry(of).or_insert(column);
                    *first = column.min(*first);
                    last = of;
                }
            }
        }
        let terms: Vec<_> = terms.into_iter().collect();
        let entry = |pair: &[((u64, u64), usize)]| {
            let ((group, before), ((same, now), column)) = (pair[0].0, pair[1]);
            let what = match (node(group, before), node(group, now)) {
                _ if group != same => return None,
                (Some(before), Some(now)) if before == now => return None,
                (Some(before), Some(now)) => format!("{now} began to lead Raft group {group}, instead of {before}."),
                (None, Some(now)) => format!("{now} began to lead Raft group {group}."),
                _ => format!("Raft group {group} elected a leader."),
            };
            Some((self.traffic.column_unix_ms[column] - self.traffic.step_ms.unwrap_or_default(), what))
        };
        terms.windows(2).filter_map(entry).collect()
    }

    /// Times without data, and times when nodes are missing in it.
    fn gaps(&self) -> Vec<Entry> {
        let Merged { column_unix_ms: ends, column_nodes: nodes, step_ms, .. } = &self.traffic;
        let step_ms = step_ms.unwrap_or(60_000);
        let gaps = ends.windows(2).filter(|pair| pair[1] - pair[0] > step_ms + step_ms / 2);
        let gap = |pair: &[i64]| (pair[0], format!("Nothing is recorded until {}.", self.clock(pair[1] - step_ms)));
        let mut entries: Vec<Entry> = gaps.map(gap).collect();
        let (all, mut column) = (nodes.iter().max().copied().unwrap_or_default(), 0);
        for run in nodes.chunk_by(|a, b| (*a < all) == (*b < all)) {
            let start = ends[column] - step_ms;
            column += run.len();
            // The newest windows are not complete yet.
            if run[0] < all && run.len() >= WINDOWS && column < nodes.len() {
                let (few, until) = (run.iter().min().copied().unwrap_or_default(), self.clock(ends[column - 1]));
                let what = format!("Only {few} of {all} nodes are in the counts until {until}: rates can be too low.");
                entries.push((start, what));
            }
        }
        entries
    }

    fn sources(&self, curve: &Curve) -> String {
        let rates = match self.finding.evidence.measure {
            Some(measure) if measure.is_of_metrics() => "Rates and times are from the metrics of the nodes.",
            Some(Measure::WriteRequests) => {
                "Rates are requests of clients. They are estimates from the keys that nodes sample."
            }
            _ => "Rates are what the nodes counted. They can count one request several times.",
        };
        let missing = self.coverage.missing(|at| self.clock(at));
        let missing: Vec<_> = missing.iter().map(|sentence| format!(" {}.", text(sentence))).collect();
        let counted =
            self.coverage.count().map(|count| format!("- The counts are from {count}.{}\n", missing.concat()));
        let counted = counted.unwrap_or_default();
        let notes = self.notes.is_none().then_some("- Whether people noted something is not known.\n");
        format!(
            "{counted}- {rates}\n- Times are exact to {}, the width of a recorded column.\n{}- This report is from {} UTC, by \
             keyviz-fanout {}. {} makes it again as long as the history has this time.",
            span(curve.step_ms),
            notes.unwrap_or_default(),
            self.moment(self.now_ms),
            env!("CARGO_PKG_VERSION"),
            markup::code(&format!("keyviz-fanout report {}", shell_word(&self.finding.link(&self.others))))
        )
    }

    /// With seconds if the columns are that narrow.
    fn moment(&self, unix_ms: i64) -> String {
        let is_narrow = self.traffic.step_ms.is_some_and(|step_ms| step_ms % 60_000 != 0);
        utc(unix_ms).strftime(if is_narrow { "%Y-%m-%d %H:%M:%S" } else { "%Y-%m-%d %H:%M" }).to_string()
    }

    /// Without the date, if that is the day on which the finding began.
    fn clock(&self, unix_ms: i64) -> String {
        let (moment, day) = (self.moment(unix_ms), date(self.finding.since_unix_ms) + " ");
        moment.strip_prefix(&day).map_or_else(|| moment.clone(), str::to_owned)
    }
}

/// What was unusual, in a few words.
fn title(finding: &Found, name: &str) -> String {
    let ((writes, _), to) = (nouns(finding.series), preposition(finding.series));
    match finding.kind {
        Kind::HotKey | Kind::HotRange | Kind::Moving => format!("many {writes} {to} {name}"),
        Kind::Scan => format!("one pass through {name}"),
        Kind::Surge => format!("many more {writes} than usual"),
        Kind::Drop => format!("far fewer {writes} than usual"),
        Kind::LeaderSkew => "one node that led most of the writes".to_owned(),
        Kind::LeadersApart => "Raft groups with different leaders".to_owned(),
        Kind::HotReads => format!("many reads: {name}"),
        Kind::Errors => format!("errors of {name}"),
        Kind::Slow => format!("slow {name}"),
        Kind::SlowTail => format!("some very slow {name} requests"),
        Kind::Costly => format!("large reads: {name}"),
        Kind::Conflicts => "many write conflicts".to_owned(),
        Kind::ScriptsOnFollower => "scripts that were sent to a follower".to_owned(),
        Kind::NodeDown => format!("the outage of {name}"),
        Kind::NodeSlow => format!("the slow node {name}"),
        Kind::NodeBehind => format!("the lag of {name}"),
        Kind::RaftQueue => format!("the full Raft queue of {name}"),
        Kind::CompactionDebt => format!("the compaction debt of {name}"),
        Kind::Elections => "repeated elections".to_owned(),
    }
}

fn upper(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}

/// A name for Markdown. What people have chosen is written as code: otherwise `:key:` would be a picture of a key, for example.
fn code(name: &str) -> String {
    const BEFORE_NAMES: [&str; 6] =
        ["one key in ", "keys that begin with ", "S3 objects that begin with ", "S3 bucket ", "table ", "queue "];
    const KNOWN: [&str; 9] = [
        "the keys ",
        "all ",
        "some ",
        "Redis ",
        "keys, with ",
        "collections, ",
        "DynamoDB tables",
        "S3 objects",
        "SQS queues",
    ];
    if let Some((table, key)) = name.strip_prefix("table ").and_then(|name| name.split_once(", key ")) {
        return format!("table {}, key {}", code(table), code(key));
    }
    if let Some(words) = BEFORE_NAMES.iter().find(|words| name.starts_with(**words)) {
        return format!("{words}{}", code(&name[words.len()..]));
    }
    match cut(&escape(name), MAX_NAME) {
        name if KNOWN.iter().any(|known| name.starts_with(known)) => text(&name),
        name => markup::code(&name),
    }
}

/// The two largest units, such as `1 hour 5 minutes`.
fn span(ms: i64) -> String {
    let (mut rest, mut parts) = (ms / 1000, Vec::new());
    for (length, unit) in [(86_400, "day"), (3600, "hour"), (60, "minute"), (1, "second")] {
        let count = rest / length;
        rest %= length;
        if count > 0 {
            parts.push(plural(count.unsigned_abs(), unit));
        }
    }
    parts.truncate(2);
    parts.join(" ")
}
