//! **Leaders apart**: a Raft group with user keys has another leader than the home group. The home group is the one whose range
//! has the key `!`, because most stored keys of Redis begin with it.
//!
//! For `SET`, `HSET`, `INCR` and `MULTI`/`EXEC`, the leader of the key's group must also lead the home group. Otherwise, these
//! commands fail through every node, until one node leads both groups. Nothing in the cluster mends this.
//!
//! It is a warning if clients use these commands on the affected keys. These are the only ones that count as reads in the home
//! range *and* in that of another group. Otherwise, it is `info`.
//!
//! This is *not* a finding:
//! - an election, during which the leaders differ for a moment,
//! - a group without ranges,
//! - a group whose leader is not known, for example because a node is down.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use super::{
    Advice, Background, Input, Severity, Traffic,
    curve::Curve,
    episode::{End, Episode, MIN_WINDOWS, State, Tracker},
    found::Found,
    input::raft_group,
    kind::AnyKind,
    leaders::Groups,
    numbers::count,
    timeline::Timeline,
    words::{place_of, time},
};
use crate::{
    elastickv::{HOME, may_be_redis},
    matrix::{Series, contains},
    merge::MergedRow,
    nodes::Routes,
    signals::Subject,
    text::{escape, shell_word},
};

/// The first key after all those that begin with [`HOME`].
const AFTER_HOME: &[u8] = b"\"";
/// In so many windows, clients must have used the commands.
const MIN_USED: usize = 2;

/// The keys from the first to before the last belong to a Raft group. An empty key means no limit.
type GroupRange<'a> = (Range<&'a [u8]>, u64);

/// A Raft group and its leader.
#[derive(Clone, Copy)]
struct Led<'a> {
    group: u64,
    leader: &'a str,
}

/// A time in which the groups had different leaders.
struct Period<'a> {
    columns: Range<usize>,
    since_unix_ms: i64,
    /// Whether the groups were together before.
    is_start_known: bool,
    lasts: bool,
    /// Whether the current leaders are known for so long that this is no election.
    is_settled: bool,
    home: Led<'a>,
    /// The groups whose keys are affected.
    others: Vec<Led<'a>>,
}

/// Everything that tells who led the groups when.
struct Search<'a> {
    reads: &'a Traffic<'a>,
    input: &'a Input<'a>,
    background: &'a Background,
    timeline: Timeline<'a>,
    ranges: Vec<GroupRange<'a>>,
    home: u64,
    /// The other groups that have user keys.
    others: BTreeSet<u64>,
}

/// `reads` must be the reads, because failed writes are counted as such.
pub(super) fn find(reads: &Traffic<'_>, input: &Input<'_>, background: &Background) -> Vec<Found> {
    let ranges = ranges(reads.rows, &background.routes);
    let has_home = |(keys, _): &&GroupRange<'_>| contains(keys.start, keys.end, HOME);
    let Some(home) = ranges.iter().find(has_home).map(|range| range.1) else { return Vec::new() };
    let others = ranges.iter().filter(|(keys, group)| *group != home && has_user_keys(keys));
    let others: BTreeSet<u64> = others.map(|range| range.1).collect();
    if others.is_empty() {
        return Vec::new();
    }
    let timeline = Timeline::new(reads, input.cluster.nodes);
    let search = Search { reads, input, background, timeline, ranges, home, others };
    search.periods().iter().filter_map(|period| search.describe(period)).collect()
}

impl<'a> Search<'a> {
    /// All times in which the leaders were different.
    fn periods(&self) -> Vec<Period<'a>> {
        let groups = Groups::new(self.reads, &self.timeline, &self.input.cluster);
        let leaders = |group: u64| (group, self.leaders(group, groups.terms(group)));
        let leaders: BTreeMap<u64, Vec<Option<&str>>> =
            self.others.iter().copied().chain([self.home]).map(leaders).collect();
        let apart_in = |column: usize| self.apart(|group| leaders[&group][column]);
        let known: Vec<_> = (0..self.timeline.len()).map(apart_in).collect();
        let are_together = |column: usize| known[column].as_ref().is_some_and(|(_, others)| others.is_empty());
        let state = |column: usize| match &known[column] {
            None => (column, State::Unknown),
            Some(_) if are_together(column) => (column, State::Usual),
            Some(_) => (column, State::Hot),
        };
        // Who leads is a fact and no sample, so one window is enough to begin and to end.
        let episodes = Tracker::new(1, 0).episodes((0..known.len()).map(state), known.len());
        let period = |Episode { columns, end, .. }| {
            let (home, others) = known[columns.end - 1].clone()?;
            let (since_unix_ms, is_start_known) =
                (self.timeline.times(&columns).0, (0..columns.start).any(are_together));
            let lasts = end != End::Ended && known[columns.end..].iter().all(Option::is_none);
            Some(Period { columns, since_unix_ms, is_start_known, lasts, is_settled: false, home, others })
        };
        let mut periods: Vec<_> = episodes.into_iter().filter_map(period).collect();
        if !self.input.is_past {
            let newest = self.timeline.len().checked_sub(1);
            self.look_at_now(&mut periods, newest.is_some_and(|newest| apart_in(newest).is_some()));
        }
        periods.retain(|period| period.is_settled || period.columns.len() >= MIN_WINDOWS);
        periods
    }

    /// The current leaders tell what lasts. `is_start_known`: whether those of the newest window are known.
    fn look_at_now(&self, periods: &mut Vec<Period<'a>>, is_start_known: bool) {
        let leader = |group: u64| self.input.cluster.groups.get(&group)?.leader.as_deref();
        let since = |group: u64| self.background.leads_since_unix_ms.get(&group).copied();
        let settled = self.apart(|group| leader(group).filter(|_| since(group).is_some()));
        let last = periods.last_mut().filter(|period| period.lasts);
        match (settled.filter(|(_, others)| !others.is_empty()), last) {
            (Some((home, others)), Some(last)) => (last.is_settled, last.home, last.others) = (true, home, others),
            (Some((home, others)), None) => {
                let others_since = others.iter().filter_map(|other| since(other.group)).min();
                let since_unix_ms = others_since.max(since(home.group)).unwrap_or_default();
                let columns = self.timeline.len().saturating_sub(1)..self.timeline.len();
                let (lasts, is_settled) = (true, true);
                periods.push(Period { columns, since_unix_ms, is_start_known, lasts, is_settled, home, others });
            }
            (None, Some(last)) => last.lasts = self.apart(leader).is_none_or(|(_, others)| !others.is_empty()),
            (None, None) => {}
        }
    }

    /// The node that led a group in each window. `None` if it is not known for sure.
    fn leaders(&self, group: u64, terms: &[u64]) -> Vec<Option<&'a str>> {
        let (known, timeline) = (self.input.cluster.groups.get(&group), &self.timeline);
        // From this window on, the current leader was seen to lead. So it has led since its term began.
        let seen = self.background.leads_since_unix_ms.get(&group).map_or(timeline.len(), |since| {
            timeline.ends.partition_point(|end| end.saturating_sub(timeline.step_ms) < *since)
        });
        let current_term = terms.iter().skip(seen).max().copied().unwrap_or_default();
        let leader = |column: usize| {
            let term = terms.get(column).copied().filter(|term| *term != 0);
            let is_current = column >= seen || term == Some(current_term);
            let current = known?.leader.as_ref().filter(|_| is_current);
            current.or_else(|| known?.leaders.get(&term?)).map(String::as_str)
        };
        (0..timeline.len()).map(leader).collect()
    }

    /// The home group, and the groups that have another leader. `None` if that is not known.
    fn apart(&self, leader: impl Fn(u64) -> Option<&'a str>) -> Option<(Led<'a>, Vec<Led<'a>>)> {
        let home = Led { group: self.home, leader: leader(self.home)? };
        let known = self.others.iter().filter_map(|&group| Some(Led { group, leader: leader(group)? }));
        let mut others: Vec<_> = known.collect();
        let are_all_known = others.len() == self.others.len();
        others.retain(|other| other.leader != home.leader);
        (are_all_known || !others.is_empty()).then_some((home, others))
    }

    /// `None` if nothing has happened, and nothing can happen any more.
    fn describe(&self, period: &Period<'_>) -> Option<Found> {
        let is_affected = |group: u64| period.others.iter().any(|other| other.group == group);
        let is_affected_row = |row: &&MergedRow| {
            let keys = row.meta.start_bytes()..row.meta.end_bytes();
            may_be_redis(row.meta.label.as_deref()) && has_user_keys(&keys) && raft_group(row).is_some_and(is_affected)
        };
        let rows: Vec<&MergedRow> = self.reads.rows.iter().filter(is_affected_row).collect();
        let is_used = self.is_used(&rows, &period.columns);
        let until_unix_ms = (!period.lasts || self.input.is_past).then(|| self.timeline.times(&period.columns).1);
        if !is_used && until_unix_ms.is_some() {
            return None;
        }
        let keys = joined(self.ranges.iter().filter(|(keys, group)| is_affected(*group) && has_user_keys(keys)));
        let first = period.others.first();
        let mut finding = Found {
            severity: if is_used { Severity::Warning } else { Severity::Info },
            start: keys.first().map(|keys| keys.start.to_vec()).unwrap_or_default(),
            end: keys.last().map(|keys| keys.end.to_vec()).unwrap_or_default(),
            bucket_ids: rows.iter().map(|row| row.meta.bucket_id.clone()).collect(),
            raft_group_id: first.map(|led| led.group),
            leader: first.map(|led| led.leader.to_owned()),
            name: name(&keys, &period.others),
            may_still_last: period.lasts && until_unix_ms.is_some(),
            ..Found::new(AnyKind::LeadersApart, Series::Writes, Subject::Cluster, period.since_unix_ms, until_unix_ms)
        };
        let sums =
            |column: usize| rows.iter().map(|row| count(row.values[column])).sum::<f32>() / self.timeline.seconds();
        let reads: Vec<_> = (0..self.timeline.len()).map(sums).collect();
        finding.evidence.curve = Curve::new(&self.timeline, &reads, None).into();
        finding.summary = summary(period, &finding, self.timeline.ends.last().copied());
        finding.advice = if until_unix_ms.is_some() {
            Vec::new()
        } else {
            let others = period.others.iter().enumerate();
            others.map(|(nth, from)| self.transfer(from, period.home.leader, nth == 0)).collect()
        };
        Some(finding)
    }

    /// Whether clients use the commands on these rows, or did so shortly before: they may have given up.
    fn is_used(&self, affected: &[&MergedRow], period: &Range<usize>) -> bool {
        let is_home = |row: &&MergedRow| raft_group(row) == Some(self.home) && is_home_row(row);
        let home: Vec<_> = self.reads.rows.iter().filter(is_home).collect();
        let has_reads = |rows: &[&MergedRow], column: usize| rows.iter().any(|row| row.values[column] > 0);
        let columns = self.timeline.before(period.start).start..period.end;
        columns.filter(|column| has_reads(&home, *column) && has_reads(affected, *column)).count() >= MIN_USED
    }

    /// How to bring the groups together again: gives one to `to`, the leader of the home group.
    fn transfer(&self, from: &Led<'_>, to: &str, is_first: bool) -> Advice {
        let (group, name) = (from.group, escape(to));
        let raft_port =
            |node: &str| self.background.raft_ports.iter().find(|port| port.group == group && port.node == node);
        if raft_port(to).is_some_and(|port| port.is_learner) {
            let text = format!(
                "{name} has no vote in Raft group {group}, so it can't lead it. Choose a node that has a vote in all groups, and \
                 give it the leadership of each group with raftadmin's command leadership_transfer_to_server."
            );
            return Advice { text, command: None };
        }
        let mut text = if is_first {
            format!(
                "Let {name} lead these keys, too (Raft group {group}). This moves no data. Until about a second after it, clients can get \
                 errors. It worked if the command prints \"ok: true\", and if this warning ends within a minute. If it comes back \
                 within seconds, the nodes run with --leaderBalance, which moves the groups apart again: switch it off first."
            )
        } else {
            format!("Let {name} also lead Raft group {group}.")
        };
        // As far as the address is known and can be part of a command.
        let address = |node: &str| {
            let mut members = self.input.cluster.groups.get(&group).into_iter().flat_map(|group| &group.members);
            let host = members.find(|member| member.node == node).and_then(|member| member.host.as_deref());
            match (raft_port(node).filter(|port| is_plain(&port.address)), host.filter(|host| is_plain(host))) {
                (Some(port), _) => port.address.clone(),
                (None, Some(host)) => format!("{host}:{PORT}"),
                (None, None) => format!("HOST_OF_{}:{PORT}", if is_plain(node) { node } else { "NODE" }),
            }
        };
        let [leader, target] = [from.leader, to].map(address);
        if leader.ends_with(PORT) || target.ends_with(PORT) {
            text = format!(
                "{text} Replace {PORT} by the port of group {group}: the nodes' option --raftGroups has it, as \
                 {group}=HOST:{PORT}."
            );
        }
        // The name of a node could contain commands for the shell.
        let command = is_plain(to).then(|| {
            // raftadmin wants this for all addresses except loopback.
            let is_loopback = ["localhost:", "127.", "[::1]:"].iter().any(|start| leader.starts_with(start));
            let allow = if is_loopback { "" } else { "RAFTADMIN_ALLOW_INSECURE=true " };
            let [leader, to, target] = [&leader, to, &target].map(shell_word);
            format!("{allow}raftadmin {leader} leadership_transfer_to_server {to} {target}")
        });
        Advice { text, command }
    }
}

/// Which group has which keys, ordered by key. Without routes, this is known as far as there is traffic.
fn ranges<'a>(rows: &'a [MergedRow], routes: &'a Routes) -> Vec<GroupRange<'a>> {
    let routes = routes.with_groups().into_iter();
    let ranges: Vec<GroupRange<'_>> =
        routes.map(|(route, group)| (&route.start[..]..route.end.as_deref().unwrap_or_default(), group)).collect();
    if !ranges.is_empty() {
        return ranges;
    }
    rows.iter().filter_map(|row| Some((row.meta.start_bytes()..row.meta.end_bytes(), raft_group(row)?))).collect()
}

/// Joins ranges that follow each other.
fn joined<'a>(ranges: impl Iterator<Item = &'a GroupRange<'a>>) -> Vec<Range<&'a [u8]>> {
    let mut joined: Vec<Range<&[u8]>> = Vec::new();
    for (keys, _) in ranges {
        match joined.last_mut() {
            Some(last) if last.end.is_empty() || keys.start <= last.end => {
                if keys.end.is_empty() || (!last.end.is_empty() && keys.end > last.end) {
                    last.end = keys.end;
                }
            }
            _ => joined.push(keys.clone()),
        }
    }
    joined
}

/// Whether there can be keys that do not begin with `!`.
fn has_user_keys(keys: &Range<&[u8]>) -> bool {
    keys.start < HOME || keys.start >= AFTER_HOME || keys.end.is_empty() || keys.end > AFTER_HOME
}

fn is_home_row(row: &MergedRow) -> bool {
    may_be_redis(row.meta.label.as_deref()) && row.meta.contains(HOME)
}

/// The keys that can't be written: "the keys from u on", or "the keys a–c and the keys from u on".
fn name(keys: &[Range<&[u8]>], groups: &[Led<'_>]) -> String {
    let place = |keys: &Range<&[u8]>| match place_of(keys.start, keys.end) {
        place if place.contains("keys") => place,
        place => format!("the keys {place}"),
    };
    match keys {
        [] => "some keys".to_owned(),
        [one] => place(one),
        [one, two] => format!("{} and {}", place(one), place(two)),
        [first, ..] => {
            let groups: Vec<_> = groups.iter().map(|led| led.group.to_string()).collect();
            format!("the keys of Raft group {}, such as {}", groups.join(" and "), place(first))
        }
    }
}

/// For example: "Redis SET, HSET, INCR and MULTI/EXEC fail on the keys from u on, since 13:05 UTC. Redis needs one leader for all
/// keys, but n2 leads those of Raft group 2, and n1 the others."
fn summary(period: &Period<'_>, finding: &Found, newest: Option<i64>) -> String {
    let newest = newest.unwrap_or(finding.since_unix_ms);
    let since = time(finding.since_unix_ms, newest);
    let since = if period.is_start_known { since } else { format!("{since} or earlier") };
    let (fail, leads, since) = match finding.until_unix_ms {
        Some(until) => {
            // Perhaps nobody looked at the time after it.
            let at_least = if period.lasts { "at least " } else { "" };
            ("failed", "led", format!("from {since} until {at_least}{}", time(until, newest)))
        }
        None if finding.severity == Severity::Info => ("would fail", "leads", format!("since {since}")),
        None => ("fail", "leads", format!("since {since}")),
    };
    let unused = if fail == "would fail" { ", where nobody seems to use them" } else { "" };
    let other = |led: &Led<'_>| format!("{} {leads} those of Raft group {}", escape(led.leader), led.group);
    let others: Vec<_> = period.others.iter().map(other).collect();
    format!(
        "Redis SET, HSET, INCR and MULTI/EXEC {fail} on {}{unused}, {since}. Redis needs one leader for all keys, but {}, and {} \
         the others.",
        finding.name,
        others.join(", "),
        escape(period.home.leader)
    )
}

/// Stands for a port that is not known.
const PORT: &str = "PORT";

/// Whether a shell takes the text as it is, apart from brackets.
fn is_plain(text: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._:-[]".contains(c);
    !text.is_empty() && !text.starts_with('-') && text.chars().all(is_plain)
}
