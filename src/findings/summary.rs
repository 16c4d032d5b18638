//! What a finding says: its headline, its sentences, and a few words for lists. Programs read its fields, and never these texts.

use super::{
    Severity, Shape,
    effects::effect,
    found::{Found, Headline},
    kind::AnyKind as Kind,
    words::{MAX_KEY, MAX_NAME, cut, duration, nouns, number, per_second, percent, place_of, preposition, time},
};
use crate::{
    elastickv,
    matrix::{RowName, Series},
    node_metrics::{Commands, Partial},
    signals::{Measure, Subject},
    text::{escape, listed},
};

/// Adds the headline and the sentences to a finding. With `hides_keys`, it says only in which range its keys are.
pub(super) fn add_texts(found: &mut Found, commands: Option<&Commands>, hides_keys: bool) {
    if hides_keys {
        hide_keys(found);
    }
    let has_effect = found.kind.is_load() || matches!(found.kind, Kind::Conflicts | Kind::NodeDown | Kind::Elections);
    let commands = commands.filter(|_| has_effect && found.part_of.is_none() && found.severity == Severity::Warning);
    let effect = commands.and_then(|commands| effect(commands, found));
    if found.summary.is_empty() {
        let sentences =
            [what(found), notes(found, hides_keys), effect.as_ref().map_or_else(String::new, |it| format!(" {it}"))];
        found.summary = sentences.concat();
    }
    found.effect = effect.or_else(|| own_effect(found));
    found.headline = Some(headline(found));
}

fn hide_keys(found: &mut Found) {
    if found.is_of_keys() {
        found.name = name_of_range(found);
        let (bucket_id, name) = (found.bucket_ids.first().cloned().unwrap_or_default(), found.name.clone());
        found.subject = Some(Subject::Ranges { bucket_id, start: found.start.clone(), end: found.end.clone(), name });
        std::sync::Arc::make_mut(&mut found.evidence.curve).moved = None;
    }
    (found.top_keys, found.top_names) = Default::default();
}

/// What everybody may know who may see the heat map: the range, but no key in it.
pub(crate) fn name_of_range(found: &Found) -> String {
    // The nodes' own metrics have the names of commands, tables and nodes, too.
    if !found.kind.is_local()
        && !matches!(found.kind, Kind::Scan | Kind::Surge | Kind::Drop | Kind::LeaderSkew | Kind::LeadersApart)
    {
        return found.name.clone();
    }
    let label = match &found.bucket_ids[..] {
        [row] => row.parse::<RowName>().ok().and_then(|row| row.label),
        _ => None,
    };
    let is_range = !found.bucket_ids.is_empty();
    let what = elastickv::range_name(label.as_deref(), &found.start, &found.end).filter(|_| is_range);
    let range = what.map_or_else(|| place_of(&found.start, &found.end), str::to_owned);
    if found.kind == Kind::HotKey { format!("one key in {range}") } else { range }
}

impl Found {
    /// The first word while it lasts, and the second one afterwards.
    fn tense<'a>(&self, now: &'a str, past: &'a str) -> &'a str {
        if self.until_unix_ms.is_none() { now } else { past }
    }

    fn at(&self, unix_ms: i64) -> String {
        time(unix_ms, self.evidence.newest_unix_ms)
    }

    /// "since 11:52 UTC", or "from 11:52 UTC on".
    fn since(&self) -> String {
        format!("{} {}{}", self.tense("since", "from"), self.at(self.since_unix_ms), self.tense("", " on"))
    }

    fn short_name(&self) -> String {
        cut(&escape(&self.name), MAX_NAME)
    }

    /// What is counted, in the middle and at the start of a sentence. One request can make many stored writes.
    fn counted(&self) -> (&'static str, &'static str) {
        match self.evidence.measure {
            Some(Measure::StoredWrites) => ("stored writes", "Stored writes"),
            Some(Measure::WriteRequests) => ("write requests", "Writes"),
            _ => nouns(self.series),
        }
    }

    /// A value of its curve, with its unit.
    pub(crate) fn amount(&self, value: f64) -> String {
        match self.evidence.measure {
            Some(Measure::Median | Measure::P90 | Measure::P99) => duration(value),
            Some(Measure::CompactionDebt) => format!("{} MB", number(value / 1e6)),
            Some(Measure::Up) => percent(value),
            Some(measure @ (Measure::TimeSpent | Measure::ScannedItems | Measure::Behind | Measure::Elections)) => {
                format!("{} {}", number(value), measure.unit())
            }
            _ => per_second(value, self.series),
        }
    }

    /// For example: "All writes rose from 12/s to 2,855/s at 11:52 UTC and are still high".
    fn change(&self, what: &str) -> String {
        let [before, now] = [self.usual_rate, self.rate].map(|rate| self.amount(rate));
        let (rose, still) =
            if self.kind == Kind::Drop { ("fell", " and are still low") } else { ("rose", " and are still high") };
        let bursts = if self.evidence.is_in_bursts { " on average, in bursts," } else { "" };
        format!(
            "{what} {rose} from {before} to {now}{bursts} at {}{}",
            self.at(self.since_unix_ms),
            self.tense(still, "")
        )
    }

    /// For example: "180 ms instead of 4 ms".
    fn instead(&self) -> String {
        format!("{} instead of {}", self.amount(self.evidence.value), self.amount(self.evidence.baseline))
    }

    /// For example " on n1", if only some nodes tell their requests.
    fn on(&self) -> String {
        Partial::on(self.evidence.partial.as_ref())
    }

    pub(super) fn is_table(&self) -> bool {
        matches!(self.subject, Some(Subject::Table { .. }))
    }

    /// The node of a finding about a node: "n2", or "the leader n2".
    fn node(&self) -> String {
        format!("{}{}", if self.leader.as_ref() == Some(&self.name) { "the leader " } else { "" }, self.short_name())
    }
}

/// What happened, in one or two sentences.
fn what(found: &Found) -> String {
    let (name, since, share, on) = (found.short_name(), found.since(), percent(found.share), found.on());
    let (now, is) = (found.amount(found.evidence.value), |now, past| found.tense(now, past));
    match found.kind {
        Kind::HotKey | Kind::HotRange | Kind::Moving | Kind::Scan | Kind::Surge | Kind::Drop => of_traffic(found),
        Kind::HotReads => {
            let what = if found.is_table() { "Reads of" } else { "Reads with" };
            format!("{}: {share} of all reads{on}.", found.change(&format!("{what} {name}")))
        }
        Kind::Costly if found.is_table() => {
            format!("Large reads: scans of {name}{on} {} at {} {since}.", is("have looked", "looked"), found.instead())
        }
        Kind::Costly => format!(
            "Large reads: {name} {} {share} of the time of all requests{on} {since}, {}.",
            is("has taken", "took"),
            found.instead()
        ),
        Kind::Conflicts => {
            format!("Clients {} the same keys at once. {}.", is("write", "wrote"), found.change("Write conflicts"))
        }
        Kind::Errors => format!(
            "Clients {} errors: {share} of all {name} requests{on} {} {since}, {now}.",
            is("get", "got"),
            is("have failed", "failed")
        ),
        Kind::ScriptsOnFollower => format!(
            "Scripts {} on {}, because only the leader{} runs them: {share} of all {name} requests {} {since}, {now}.",
            is("fail", "failed"),
            escape(&listed(&found.evidence.nodes)),
            found.leader.as_ref().map_or_else(String::new, |leader| format!(" {}", escape(leader))),
            is("have failed", "failed")
        ),
        Kind::Slow => {
            let nodes = found.leader.clone().or_else(|| Some(listed(&found.evidence.partial.as_ref()?.measured)));
            let clients = nodes.map_or_else(String::new, |nodes| format!("For clients of {}, ", escape(&nodes)));
            let cold = if found.evidence.is_no_key_hot { ", and no key is hot" } else { "" };
            format!("{clients}{name} {} {} {since}{cold}.", is("has taken", "took"), found.instead())
        }
        Kind::SlowTail => {
            format!("The slowest 1% of {name} requests{on} {} {} {since}.", is("have taken", "took"), found.instead())
        }
        Kind::LeaderSkew => {
            let groups: Vec<_> = found.evidence.groups.iter().map(u64::to_string).collect();
            let (leader, groups) = (escape(found.leader.as_deref().unwrap_or("One node")), listed(&groups));
            format!(
                "{leader} {} Raft groups {groups}, with {share} of all writes, {since}. {ALONE}",
                is("leads", "led")
            )
        }
        Kind::NodeSlow
        | Kind::NodeDown
        | Kind::NodeBehind
        | Kind::RaftQueue
        | Kind::CompactionDebt
        | Kind::Elections => of_store(found),
        // It has its own sentences.
        Kind::LeadersApart => String::new(),
    }
}

const ALONE: &str = "This alone slows nothing down.";

/// The same for the nodes and their Raft groups.
fn of_store(found: &Found) -> String {
    let (name, since, now) = (found.short_name(), found.since(), found.amount(found.evidence.value));
    let is = |now, past| found.tense(now, past);
    match found.kind {
        Kind::NodeSlow => format!(
            "{}{} {} slow. The slowest tenth of the requests {} {} {since}.",
            if found.evidence.is_no_key_hot { is("No key is hot: ", "No key was hot: ") } else { "Clients wait: " },
            found.node(),
            is("is", "was"),
            is("has taken", "took"),
            found.instead()
        ),
        Kind::NodeDown if found.evidence.answers_again => {
            format!("{name} was down from {} on, and answers again.", found.at(found.since_unix_ms))
        }
        Kind::NodeDown => {
            format!("{name} {} {since}.", is("is down: it has not answered", "was down: it did not answer"))
        }
        Kind::NodeBehind => format!("{name} {} {now} behind the Raft log {since}.", is("has been", "was")),
        Kind::RaftQueue => {
            format!("The Raft queue of {name} {} full {since}, for {now} of its messages.", is("has been", "was"))
        }
        Kind::CompactionDebt => format!("The store of {name} {} {now} to compact {since}.", is("has had", "had")),
        _ => {
            let elections = found.evidence.curve.between(&found.times()).iter().map(|point| point.affected).sum();
            format!("The leader {} again and again: {} elections {since}.", is("changes", "changed"), number(elections))
        }
    }
}

/// The same for reads and writes of keys.
fn of_traffic(found: &Found) -> String {
    let ((counted, upper), share, name) = (found.counted(), percent(found.share), cut(&found.name, MAX_NAME));
    let (now, at) = (found.amount(found.rate), found.at(found.since_unix_ms));
    // A Redis key looks like any other word, so the sentence says that it is one.
    let is_word = matches!(&found.subject, Some(Subject::Key { key, .. }) if !key.is_empty() && elastickv::container(key).is_none());
    let to = format!("{upper} {} {}{name}", preposition(found.series), if is_word { "the key " } else { "" });
    let is_of_requests = found.evidence.measure == Some(Measure::WriteRequests);
    if let Some(work) = found.evidence.work.filter(|_| found.has_only_more_work()) {
        let [rate, usual] = [work.rate, work.baseline].map(number);
        return format!(
            "Nodes {} {}{name} {rate} times per second instead of {usual} {}, because of scripts or retries. Requests: about {now}.",
            found.tense("have written", "wrote"),
            if is_word { "the key " } else { "" },
            found.since()
        );
    }
    match found.kind {
        Kind::Surge | Kind::Drop => format!("{}.", found.change(&format!("All {counted}"))),
        _ if found.severity == Severity::Info && !found.evidence.is_done_before => {
            format!("{share} of all {counted} have gone to one range since {at}, as long as there is data: {name}.")
        }
        _ if found.evidence.limit.is_some() => {
            let limit = found.amount(found.evidence.limit.unwrap_or_default().into());
            format!(
                "{to} {} above their limit of {limit} {}: about {now}.",
                found.tense("have been", "were"),
                found.since()
            )
        }
        Kind::Scan => {
            let (has, verb) =
                (found.tense("has been", "was"), if found.series.is_write() { "writing" } else { "reading" });
            format!(
                "A client {has} {verb} {name}, one after the other, {}: {now} in all ranges together.",
                found.since()
            )
        }
        Kind::Moving if !is_of_requests => {
            format!("{upper} come in key order: since {at}, a hot spot with {now} has moved through {name}.")
        }
        _ if is_of_requests => format!("{}: about {share} of all {counted}.", found.change(&to)),
        _ => format!("{}.", found.change(&to)),
    }
}

/// The sentences after the first ones.
fn notes(found: &Found, hides_keys: bool) -> String {
    let evidence = &found.evidence;
    let is_of_requests = evidence.measure == Some(Measure::WriteRequests);
    let order =
        (found.kind == Kind::Moving && is_of_requests).then(|| " Each new key follows the one before.".to_owned());
    let repeated = found.repeated().filter(|_| !found.has_only_more_work()).map(|rate| {
        let write = found.tense("write", "wrote");
        format!(" Nodes {write} {} times per second for it, because of scripts or retries.", number(rate))
    });
    let ended = if found.may_still_last { "was still so" } else { "ended" };
    let end = found.until_unix_ms.map(|until| format!(" This {ended} at {}.", found.at(until)));
    let is_one_key = found.shape == Some(Shape::OneKey) && matches!(found.kind, Kind::HotRange | Kind::Surge);
    let key =
        found.top_keys.first().filter(|_| is_one_key).map(|key| if key.is_empty() { elastickv::EMPTY } else { key });
    let key = key.map(|key| format!(" Most of it is one key: {}.", cut(key, MAX_KEY)));
    let leader =
        found.leader.as_ref().filter(|_| found.kind.is_load()).map(|leader| format!(" Leader: {}.", escape(leader)));
    let is_hidden = hides_keys && found.kind == Kind::HotKey;
    let hidden = is_hidden.then(|| " To see which key, sign in with an access key that has full access.".to_owned());
    let before = evidence.is_done_before.then(|| match found.severity {
        Severity::Info => {
            " It was like this on earlier days, and no slow or failed requests are known, so it is no warning."
                .to_owned()
        }
        Severity::Warning => " It was like this on earlier days, too.".to_owned(),
    });
    let missing = Some(Partial::note(evidence.partial.as_ref()));
    [order, repeated, end, key, leader, hidden, before, missing].into_iter().flatten().collect()
}

/// What clients notice, for findings that tell it themselves.
fn own_effect(found: &Found) -> Option<String> {
    let took = found.tense("takes", "took");
    match found.kind {
        Kind::Slow => Some(format!("{} {took} {}{}.", found.short_name(), found.instead(), found.on())),
        Kind::NodeSlow => Some(format!("The slowest tenth of the requests {took} {}.", found.instead())),
        Kind::ScriptsOnFollower => {
            Some(format!("{} of all {} requests {}.", percent(found.share), found.name, found.tense("fail", "failed")))
        }
        Kind::LeadersApart => {
            Some("Redis needs one leader for all keys. SET, HSET, INCR and MULTI/EXEC don't work there.".to_owned())
        }
        Kind::LeaderSkew => Some(ALONE.to_owned()),
        _ => None,
    }
}

/// The answer in large letters.
fn headline(found: &Found) -> Headline {
    let (name, share, counted, on) = (found.short_name(), percent(found.share), nouns(found.series).0, found.on());
    let (is, text) = (|now, past| found.tense(now, past), str::to_owned);
    let (none, ratio) = (String::new, found.rate / found.usual_rate.max(f64::MIN_POSITIVE));
    let gets = match found.repeated().filter(|_| found.has_only_more_work()) {
        Some(rate) => format!(" {} written {} times per second", is("is", "was"), number(rate)),
        None => format!(" {} {share} of all {counted}", is("gets", "had")),
    };
    let (title, before, subject, after) = match (found.kind, &found.subject) {
        (Kind::HotKey, _) => ("A hot key", none(), name, gets),
        (Kind::HotRange, Some(Subject::Pattern { pattern, .. })) => {
            ("Hot keys", none(), elastickv::pattern_name(pattern), gets)
        }
        (Kind::HotRange, _) => ("One hot place", text("The range "), name, gets),
        (Kind::Moving, Some(Subject::Pattern { pattern, .. })) => {
            ("Many new keys", none(), elastickv::pattern_name(pattern), gets)
        }
        (Kind::Moving, _) => {
            ("Many new keys", format!("Many new keys {} written in ", is("are", "were")), name, none())
        }
        (Kind::Scan, _) if found.series.is_write() => {
            ("An import?", format!("A client {} ", is("writes", "wrote")), name, text(", one after the other"))
        }
        (Kind::Scan, _) => {
            ("A backup?", format!("A client {} ", is("reads", "has read")), name, text(", one after the other"))
        }
        (Kind::Surge, _) if found.usual_rate <= 0.0 => {
            ("Much more traffic", format!("All {counted} rose to "), found.amount(found.rate), none())
        }
        (Kind::Surge, _) => (
            "Much more traffic",
            format!("All {counted} {} ", is("are", "were")),
            format!("{} times", number(ratio)),
            text(" as high as usual"),
        ),
        (Kind::Drop, _) => (
            "Much less traffic",
            format!("All {counted} {} at ", is("are", "were")),
            percent(ratio),
            text(" of their usual rate"),
        ),
        (Kind::HotReads, _) => {
            ("Many more reads", none(), name, format!(" {} {share} of all reads{on}", is("has", "had")))
        }
        (Kind::Costly, _) if found.is_table() => (
            "Large reads",
            format!("Clients {} ", is("scan", "scanned")),
            name,
            format!(": {}", found.amount(found.rate)),
        ),
        (Kind::Costly, _) => {
            ("Large reads", none(), name, format!(" {} {share} of the nodes' time{on}", is("takes", "took")))
        }
        (Kind::Conflicts, _) => (
            "Write conflicts",
            none(),
            format!("{} writes", number(found.rate)),
            format!(" per second {} with others", is("collide", "collided")),
        ),
        (Kind::Errors, _) => {
            ("Clients get errors", none(), share, format!(" of all {name} requests{on} {}", is("fail", "failed")))
        }
        (Kind::ScriptsOnFollower, _) => (
            "Scripts fail",
            format!("Clients {} scripts to ", is("send", "sent")),
            listed(&found.evidence.nodes),
            text(", and not to the leader"),
        ),
        (Kind::Slow, _) => ("Slow", format!("Clients {} longer for ", is("wait", "waited")), name, none()),
        (Kind::SlowTail, _) => (
            "Some are slow",
            text("Some "),
            name,
            format!(" requests {} {}", is("take", "took"), found.amount(found.rate)),
        ),
        (Kind::LeaderSkew, _) => (
            "One busy leader",
            none(),
            found.leader.clone().unwrap_or_default(),
            format!(" {} {share} of all writes", is("handles", "handled")),
        ),
        (Kind::LeadersApart, _) => {
            let fail = if found.severity == Severity::Info {
                is("would fail", "would have failed")
            } else {
                is("fail", "failed")
            };
            ("Wrong leader", format!("Redis writes {fail} on "), name, none())
        }
        (
            Kind::NodeSlow
            | Kind::NodeDown
            | Kind::NodeBehind
            | Kind::RaftQueue
            | Kind::CompactionDebt
            | Kind::Elections,
            _,
        ) => store_headline(found),
    };
    Headline { title: title.to_owned(), before, subject, after }
}

fn store_headline(found: &Found) -> (&'static str, String, String, String) {
    let (name, is, none) = (found.short_name(), found.tense("is", "was"), String::new());
    match found.kind {
        Kind::NodeDown if found.evidence.answers_again => ("A node was down", none, name, " answers again".into()),
        Kind::NodeDown => ("A node is down", none, name, format!(" {} answer", found.tense("does not", "did not"))),
        Kind::NodeSlow if found.leader.as_ref() == Some(&found.name) => {
            ("A slow node", "The leader ".into(), name, format!(" {is} slow"))
        }
        Kind::NodeSlow => ("A slow node", none, name, format!(" {is} slow")),
        Kind::NodeBehind => ("A node is behind", none, name, format!(" {is} {} behind", found.amount(found.rate))),
        Kind::RaftQueue => ("A full Raft queue", "The Raft queue of ".into(), name, format!(" {is} full")),
        Kind::CompactionDebt => {
            ("Compaction debt", none, name, format!(" {is} {} behind with compaction", found.amount(found.rate)))
        }
        _ => (
            "Repeated elections",
            none.clone(),
            "The leader".into(),
            format!(" {} again and again", found.tense("changes", "changed")),
        ),
    }
}

/// What happened, in a few words for a list: "0/s → 42/s  writes to session:9106". The numbers come first, because names can be
/// long.
pub(crate) fn brief(found: &Found) -> String {
    let [before, now] = [found.usual_rate, found.rate].map(|rate| per_second(rate, found.series));
    let is_stored = found.series == Series::Writes && found.unit == Measure::StoredWrites.unit();
    let (what, to) = (if is_stored { "stored writes" } else { nouns(found.series).0 }, preposition(found.series));
    let place = if found.name.is_empty() { &place_of(&found.start, &found.end) } else { &found.name };
    match (found.kind, &found.headline) {
        (_, Some(Headline { subject, after, .. })) if found.is_of_keys() && !found.has_more_requests() => {
            format!("{subject}{after}")
        }
        (Kind::HotKey | Kind::HotRange | Kind::Moving, _) => format!("{before} → {now}  {what} {to} {place}"),
        (Kind::Surge | Kind::Drop, _) => format!("{before} → {now}  all {what}"),
        (Kind::Scan, _) => format!("{now}  one pass through {place}"),
        (Kind::LeaderSkew, _) => {
            format!("{} of all {what}  {}", percent(found.share), found.leader.as_deref().unwrap_or("one node"))
        }
        (Kind::LeadersApart, _) => format!("Redis writes failed on {place}"),
        (Kind::HotReads, _) => format!("{before} → {now}  reads: {place}"),
        (Kind::Errors, _) => format!("{before} → {now}  errors of {place}"),
        (Kind::Slow, _) => format!("{place} was slow"),
        (_, Some(Headline { before, subject, after, .. })) => format!("{before}{subject}{after}"),
        (kind, None) => format!("{kind}  {place}"),
    }
}
