//! The sentence that says what happened, and what helps, like a careful colleague would say it: what it changes, and how to see
//! that it worked.
//!
//! Each advice was tried on a real cluster. These things did *not* help, or did harm, so they are not advised:
//! - **Splitting a hot range**: both halves stay in the same Raft group. The throughput stayed the same, and the nodes
//!   stopped counting the halves until they restarted.
//! - **Giving a Raft group to another leader**, to relieve the first one: Redis writes then fail, see `leaders_apart`.
//! - **Looking for large keys** with `SCAN`, `KEYS` or `redis-cli --bigkeys`: this ends the node that answers.

use jiff::{Timestamp, Zoned, tz::TimeZone};

use super::{Advice, Finding, Kind, Severity, Shape, permille};
use crate::{
    elastickv,
    matrix::{RowName, Series},
    text,
};

/// Longer keys are cut.
const MAX_KEY: usize = 40;
/// Longer names are cut. A range has two keys.
pub(crate) const MAX_NAME: usize = 2 * MAX_KEY + 10;

const ONE_KEY: &str = "Find the client that writes this key (see the next command), and slow it down or stop it: undo \
    its last release, or pause its job. So that it does not come back, let it collect changes and write them \
    together. A counter can be spread over several keys, which are added up when they are read. Splitting the key \
    range does not help, because one key can't be divided. It worked if its rate here falls.";
const QUEUE: &str = "Slow down the senders: with SetQueueAttributes, set ThrottleSendCapacity to 10 and \
    ThrottleSendRefillPerSecond to 5, and both to 0 to end it. So that it does not come back, send and delete \
    messages in batches of ten: the cluster then handles several times as many. All queues of a cluster are in one \
    key range, so splitting it does not help. It worked if the rate here falls.";
const TABLE: &str = "Find the client that writes this key (see the next command), and slow it down or stop it: undo its \
    last release, or pause its job. All items of a table are in one key range, so other keys or splitting the range \
    do not help. It worked if the rate here falls.";
const OBJECT: &str = "Find the client that writes this object (see the next command), and slow it down or stop it. So \
    that it does not come back, give each version its own name. Writers of one object at the same time get errors. \
    It worked if the rate here falls.";
const MANY_KEYS: &str = "Find the client that writes these keys (see the next command), and slow it down or stop it. It \
    can be a batch job, an import, or a new release. Splitting the key range does not help: both halves stay in the \
    same Raft group, with the same leader.";
const IN_ORDER: &str = "If the store is slow, find the client that writes these keys (see the next command), and slow \
    it down. Otherwise, do nothing: clients that write logs or events do this. So that it does not come back, let \
    the keys begin with a part that differs, such as the id of a user: new keys follow each other, so they are all \
    written in one place. Splitting the key range does not help, because the next keys are again in one place.";
const READ_ALL: &str = "If the store is slow, find the client that does this (see the next command), and slow it down. \
    Otherwise, let it finish. It can be a backup, an export, or a search through a whole table.";
const WRITE_ALL: &str = "If the store is slow, find the client that does this (see the next command), and slow it down. \
    Otherwise, let it finish. It can be an import, or a job that changes all keys.";
const CLIENTS: &str = "Find the clients that send so much (see the next command), and slow them down. It can be a new \
    release, a batch job, or retries after errors. Splitting key ranges or another leader does not help.";
const OUTAGE: &str = "Read the clients' logs: do they run, get errors, or wait? If they wait, check the CPU and the \
    disk of the nodes. All nodes have reported, so no data is missing here.";
const READS: &str = "Find the client that reads so much (see the next command), and slow it down or stop it. So that it \
    does not come back, let it keep the answers for some seconds. Only the leader answers reads, so more nodes do \
    not help.";
const SKEW: &str = "If the store is slow, check the CPU and the disk of this node: all these writes go through it. If both have \
    room, read the clients' logs: the reason is elsewhere. Otherwise, give the node a faster machine. Don't give one of its Raft groups to another node: reads of DynamoDB tables can fail then.";
const APART: &str = "Let one node lead all Raft groups again: while it lasts, there is a command for it here. After a restart, \
    each group chooses its leader by itself. The nodes' option --leaderBalance moves the groups apart on purpose, so leave it off.";
const ERRORS: &str = "Read the errors in the clients' logs. If they say that a request is wrong, undo the client's last \
    release. If they say NOTLEADER or a timeout, read the nodes' logs: a node or the network between them has a \
    problem.";
const SLOW: &str = "Check the CPU and the disk of each node, first of the leader: another program may use them, \
    or the disk may be full. Then check the network between the nodes. Each write waits for the disks of most nodes. \
    Splitting key ranges does not help.";
/// Follows the name of the node.
const SLOW_NODE: &str = "only its clients wait longer. Another program may use them, or the disk may be full. Until it is \
    well again, let clients use the other nodes.";

/// What recorded keys tell about what happened.
#[derive(Clone, Copy, Debug)]
pub(super) struct Subject {
    /// What the key is. `None` if that is not known, and for several keys that begin with the same text.
    pub(super) kind: Option<elastickv::Kind>,
    /// How often nodes try to write it, per second, if many attempts fail.
    pub(super) attempts: Option<f64>,
    /// Whether the rate is known to be that of the clients' requests. Otherwise, repeated writes may be in it.
    pub(super) is_exact: bool,
}

/// What helps against a finding.
pub(super) fn advice(finding: &Finding, subject: Option<Subject>) -> Vec<Advice> {
    let is_one_key = finding.kind == Kind::HotKey || finding.shape == Some(Shape::OneKey);
    let is_local = matches!(finding.kind, Kind::HotKey | Kind::HotRange);
    let said = match (finding.kind, subject.and_then(|subject| subject.kind).filter(|_| is_local)) {
        (_, Some(elastickv::Kind::Queue)) => QUEUE,
        (_, Some(elastickv::Kind::Item)) => TABLE,
        (_, Some(elastickv::Kind::Object)) => OBJECT,
        (Kind::HotKey | Kind::HotRange, _) if !finding.series.is_write() => READS,
        (Kind::HotKey | Kind::HotRange, _) if is_one_key => ONE_KEY,
        (Kind::HotKey | Kind::HotRange, _) => MANY_KEYS,
        (Kind::Moving, _) => IN_ORDER,
        (Kind::Scan, _) if finding.series.is_write() => WRITE_ALL,
        (Kind::Scan, _) => READ_ALL,
        (Kind::Surge, _) => CLIENTS,
        (Kind::Drop, _) => OUTAGE,
        (Kind::LeaderSkew, _) => SKEW,
        (Kind::LeadersApart, _) => APART,
        (Kind::HotReads, _) => READS,
        (Kind::Errors, _) => ERRORS,
        (Kind::Slow, _) => SLOW,
    };
    let text = match &finding.leader {
        Some(node) if finding.kind == Kind::Slow => {
            format!("Check the CPU, the disk and the network of {}: {SLOW_NODE}", text::escape(node))
        }
        _ => said.to_owned(),
    };
    let client = text.contains("see the next command").then(|| find_client(finding, subject));
    [Advice { text, command: None }].into_iter().chain(client).collect()
}

/// How to find out which client it is: nodes don't know it, but the network does. `docs/operations.md` explains the command.
fn find_client(finding: &Finding, subject: Option<Subject>) -> Advice {
    use elastickv::Kind::{Hash, List, Set, SortedSet, Stream, String};
    // Other bytes could mean something else in the command. One or two letters are in each request.
    let is_plain =
        |key: &&str| key.len() > 2 && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b":_-".contains(&byte));
    let is_redis = |kind| matches!(kind, Hash | List | Set | SortedSet | Stream | String);
    let key = finding.top_keys.first().filter(|_| finding.kind == Kind::HotKey);
    let key =
        key.filter(|_| subject.and_then(|subject| subject.kind).is_some_and(is_redis)).map(std::string::String::as_str);
    let partition = finding.name.strip_prefix("table ").and_then(|name| Some(name.split_once(", key ")?.1));
    let text = key.or(partition).or_else(|| finding.name.strip_prefix("keys that begin with ")).filter(is_plain);
    let (pattern, sends) = match text {
        Some(text) => (text, format!("sends {text}")),
        None => ("Flags \\[P", "sends something".to_owned()),
    };
    let (port, option) = match &finding.name {
        name if name.contains("table ") || name.contains("DynamoDB") => ("8000", "--dynamoAddress"),
        name if name.starts_with("S3 ") => ("PORT", "--s3Address"),
        name if name.starts_with("SQS ") => ("PORT", "--sqsAddress"),
        _ => ("6379", "--redisAddress"),
    };
    let node =
        finding.leader.as_ref().map_or_else(|| "each node".to_owned(), |leader| text::escape(leader).to_string());
    let text = format!(
        "To see which client it is, run this on {node}. It counts for ten seconds how often each address {sends}. The last \
         number of an address is its port: on that host, `ss -tnp` shows the process. {port} is the port of the nodes' option \
         {option}."
    );
    let command = format!(
        "sudo timeout 10 tcpdump -i any -lnA 'tcp dst port {port}' | awk '/ IP6? .* > / {{ for (i = 1; i < NF; i++) \
         if ($(i + 1) == \">\") from = $i }} /{pattern}/ {{ n[from]++ }} END {{ for (from in n) print n[from], from }}' | sort -rn | head"
    );
    Advice { text, command: Some(command) }
}

/// For example: "Writes to p0000–p0029 rose from 12/s to 2,855/s at 11:52 UTC and are still high. Leader: n2."
/// `groups` are the Raft groups that an overloaded leader leads. `is_cut` means that nobody looked at the time after it, so its end
/// is not known.
pub(super) fn summary(
    finding: &Finding,
    subject: Option<Subject>,
    groups: &[u64],
    newest: i64,
    is_cut: bool,
) -> String {
    let (reads, upper) = nouns(finding.series);
    let [share, now] = [percent(finding.share), per_second(finding.rate, finding.series)];
    let (at, place) = (time(finding.since_unix_ms, newest), cut(&finding.name, MAX_NAME));
    let to = |place: &str| format!("{upper} {} {place}", preposition(finding.series));
    let what = match (finding.kind, subject) {
        (Kind::LeaderSkew, _) => skew(finding, groups, &at),
        _ if finding.severity == Severity::Info => {
            format!(
                "{share} of all {reads} have gone to one range since {at}, as long as there is data: {}.",
                finding.name
            )
        }
        (Kind::HotKey, subject) => {
            let rose = change(finding, &to(&the_key(finding, subject)), newest);
            match subject {
                Some(Subject { attempts: Some(attempts), .. }) => format!(
                    "{rose}. Several clients write it at the same time, so nodes need {} attempts per second: {share} of all \
                     attempts.",
                    number(attempts)
                ),
                Some(Subject { is_exact: true, .. }) => format!("{rose}: {share} of all write requests."),
                _ => format!("{rose}: {share} of all write requests, retries included."),
            }
        }
        // The recorded keys tell what the names have in common.
        (Kind::HotRange | Kind::Moving, Some(_)) => {
            let order = if finding.kind == Kind::Moving { " Each new key follows the one before." } else { "" };
            format!("{}: {share} of all write requests.{order}", change(finding, &to(&place), newest))
        }
        (Kind::Moving, _) => {
            format!("{upper} come in key order: since {at}, a hot spot with {now} has moved through {place}.")
        }
        (Kind::Scan, _) => {
            let verb = if finding.series.is_write() { "writing" } else { "reading" };
            let (has, since) = if finding.until_unix_ms.is_none() { ("has been", "since") } else { ("was", "from") };
            let on = if finding.until_unix_ms.is_none() { "" } else { " on" };
            format!(
                "A client {has} {verb} {place}, one after the other, {since} {at}{on}: {now} in all ranges together."
            )
        }
        (Kind::Surge | Kind::Drop, _) => format!("{}.", change(finding, &format!("All {reads}"), newest)),
        _ => format!("{}.", change(finding, &to(&place), newest)),
    };
    let end = end(finding, if is_cut { "was still so" } else { "ended" }, newest);
    let is_one_key = finding.shape == Some(Shape::OneKey) && finding.kind == Kind::HotRange;
    let key = finding.top_keys.first().filter(|_| is_one_key);
    let key = key.map(|key| if key.is_empty() { elastickv::EMPTY } else { key });
    let key = key.map(|key| format!(" Most of it is one key: {}.", cut(key, MAX_KEY)));
    let leader = finding.leader.as_ref().filter(|_| finding.kind != Kind::LeaderSkew);
    let leader = leader.map(|leader| format!(" Leader: {}.", text::escape(leader)));
    // Only keys that the reader may not see have no name.
    let is_hidden = finding.kind == Kind::HotKey && finding.top_keys.is_empty();
    let hidden = is_hidden.then(|| " To see which key, sign in with an access key that has full access.".to_owned());
    [Some(what), Some(end), key, leader, hidden].into_iter().flatten().collect()
}

/// For example: "All writes rose from 12/s to 2,855/s at 11:52 UTC and are still high". `newest` is the end of the newest window.
pub(super) fn change(finding: &Finding, what: &str, newest: i64) -> String {
    let [before, now] = [finding.usual_rate, finding.rate].map(|rate| per_second(rate, finding.series));
    let (rose, high) = if finding.kind == Kind::Drop { ("fell", "low") } else { ("rose", "high") };
    let still = if finding.until_unix_ms.is_none() { format!(" and are still {high}") } else { String::new() };
    format!("{what} {rose} from {before} to {now} at {}{still}", time(finding.since_unix_ms, newest))
}

/// For example: " This ended at 12:00 UTC." Nothing while it lasts.
pub(super) fn end(finding: &Finding, ended: &str, newest: i64) -> String {
    finding.until_unix_ms.map_or_else(String::new, |until| format!(" This {ended} at {}.", time(until, newest)))
}

/// What happened, in a few words for a list: "0/s → 42/s  writes to session:9106". The numbers come first, because names can be
/// long.
pub(crate) fn brief(finding: &Finding) -> String {
    let [before, now] = [finding.usual_rate, finding.rate].map(|rate| per_second(rate, finding.series));
    let (what, to) = (nouns(finding.series).0, preposition(finding.series));
    let place = if finding.name.is_empty() { &place_of(&finding.start, &finding.end) } else { &finding.name };
    match finding.kind {
        Kind::HotKey | Kind::HotRange | Kind::Moving => format!("{before} → {now}  {what} {to} {place}"),
        Kind::Surge | Kind::Drop => format!("{before} → {now}  all {what}"),
        Kind::Scan => format!("{now}  one pass through {place}"),
        Kind::LeaderSkew => {
            format!("{} of all {what}  {}", percent(finding.share), finding.leader.as_deref().unwrap_or("one node"))
        }
        Kind::LeadersApart => format!("Redis writes failed on {place}"),
        Kind::HotReads => format!("{before} → {now}  reads: {place}"),
        Kind::Errors => format!("{before} → {now}  errors of {place}"),
        Kind::Slow => format!("{place} was slow"),
    }
}

fn skew(finding: &Finding, groups: &[u64], at: &str) -> String {
    let leader = finding.leader.as_deref().unwrap_or("One node");
    let groups: Vec<String> = groups.iter().map(u64::to_string).collect();
    let (last, others) = groups.split_last().map_or(("", &[][..]), |(last, others)| (last, others));
    let share = percent(finding.share);
    format!(
        "{} leads Raft groups {} and {last}, with {share} of all writes, since {at}. This alone slows nothing down.",
        text::escape(leader),
        others.join(", ")
    )
}

/// A Redis key looks like any other word, so the sentence says that it is one.
fn the_key(finding: &Finding, subject: Option<Subject>) -> String {
    let name = cut(&finding.name, MAX_NAME);
    let is_clear = matches!(
        subject.and_then(|subject| subject.kind),
        Some(elastickv::Kind::Item | elastickv::Kind::Object | elastickv::Kind::Queue)
    );
    if is_clear || finding.name.starts_with("the ") || finding.top_keys.is_empty() {
        name
    } else {
        format!("the key {name}")
    }
}

/// What everybody may know who may see the heat map: the range, but no key in it.
pub(crate) fn name_of_range(finding: &Finding) -> String {
    // The nodes' own metrics have these names, too.
    if matches!(finding.kind, Kind::HotReads | Kind::Errors | Kind::Slow) {
        return finding.name.clone();
    }
    let label = match &finding.bucket_ids[..] {
        [row] => row.parse::<RowName>().ok().and_then(|row| row.label),
        _ => None,
    };
    let is_range = !finding.bucket_ids.is_empty();
    let what = elastickv::range_name(label.as_deref(), &finding.start, &finding.end).filter(|_| is_range);
    let range = what.map_or_else(|| place_of(&finding.start, &finding.end), str::to_owned);
    if finding.kind == Kind::HotKey { format!("one key in {range}") } else { range }
}

/// What findings call the range from `start` to before `end`.
pub(crate) fn place_of(start: &[u8], end: &[u8]) -> String {
    let is_open = (start.is_empty(), end.is_empty());
    let [start, end] = [start, end].map(|key| cut(&text::key(key), MAX_KEY));
    match is_open {
        (true, true) => "all keys".to_owned(),
        (true, false) => format!("the keys before {end}"),
        (false, true) => format!("the keys from {start} on"),
        (false, false) => format!("{start}–{end}"),
    }
}

/// The first letters, and `…` if there are more.
pub(crate) fn cut(key: &str, length: usize) -> String {
    match key.char_indices().nth(length) {
        Some((cut, _)) => format!("{}…", &key[..cut]),
        None => key.to_owned(),
    }
}

/// What was counted, in the middle and at the start of a sentence.
pub(crate) fn nouns(series: Series) -> (&'static str, &'static str) {
    match series {
        Series::Reads => ("reads", "Reads"),
        Series::Writes => ("writes", "Writes"),
        Series::ReadBytes => ("bytes read", "Bytes read"),
        Series::WriteBytes => ("bytes written", "Bytes written"),
    }
}

pub(crate) fn preposition(series: Series) -> &'static str {
    if series.is_write() { "to" } else { "from" }
}

pub(crate) fn percent(share: f64) -> String {
    format!("{}%", (permille(share) + 5) / 10)
}

/// `12/s`, `2,855/s`, `0.4/s` or `1.5 MB/s`.
pub(crate) fn per_second(rate: f64, series: Series) -> String {
    if matches!(series, Series::Reads | Series::Writes) {
        return format!("{}/s", number(rate));
    }
    let units = [(1e9, "GB"), (1e6, "MB"), (1e3, "kB"), (1.0, "B")];
    let (size, unit) = units.into_iter().find(|(size, _)| rate >= *size).unwrap_or((1.0, "B"));
    format!("{} {unit}/s", number(rate / size))
}

/// With one decimal below 10, and with commas from 1,000 on.
pub(crate) fn number(value: f64) -> String {
    if value < 9.95 {
        let text = format!("{value:.1}");
        return text.strip_suffix(".0").map_or(text.clone(), str::to_owned);
    }
    text::thousands(&format!("{value:.0}"))
}

/// All texts about findings are in UTC.
pub(crate) fn utc(unix_ms: i64) -> Zoned {
    Timestamp::from_millisecond(unix_ms).unwrap_or_default().to_zoned(TimeZone::UTC)
}

/// Only the time if it is the day of the newest window.
pub(crate) fn time(unix_ms: i64, newest: i64) -> String {
    let [time, newest] = [unix_ms, newest].map(utc);
    let format = if time.date() == newest.date() { "%H:%M UTC" } else { "%H:%M UTC on %Y-%m-%d" };
    time.strftime(format).to_string()
}
