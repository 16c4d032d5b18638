//! Who sends which requests: one sentence, a table, and what was not read.

use std::{collections::BTreeSet, net::SocketAddr};

use bytesize::ByteSize;
use unicode_width::UnicodeWidthStr;

use super::text::{fit, plural, round, shorten, some_of, thousands, wrap};
use crate::{
    clients::{Report, Row, Unread},
    counts::to_f64,
    elastickv,
    text::{escape, listed},
};

/// Sentences are hard to read in longer lines.
const TEXT_WIDTH: usize = 120;

const HEADER: [&str; 9] = ["CLIENT", "COMMAND", "KEY", "REQ/S", "SENT/S", "GOT/S", "WAITED", "EACH", "ERRORS"];
const KEY: usize = 2;
/// Columns that are left out if keys would be too short, the first one first: the time of each request, and the bytes sent.
const OPTIONAL: [usize; 2] = [7, 4];
const MIN_KEY_WIDTH: usize = 28;

pub(in crate::cli) struct View<'a> {
    pub(in crate::cli) report: &'a Report,
    pub(in crate::cli) wanted: Option<&'a str>,
    /// `None` for a file.
    pub(in crate::cli) watched: Option<&'a [SocketAddr]>,
    pub(in crate::cli) width: usize,
}

impl View<'_> {
    pub(in crate::cli) fn lines(&self) -> Vec<String> {
        let wrapped = |text: String| wrap(&escape(&text), self.width.min(TEXT_WIDTH));
        let mut lines = wrapped(self.report.rows.first().map_or_else(|| self.nothing(), |first| self.sentence(first)));
        if !self.report.rows.is_empty() {
            lines.push(String::new());
            lines.extend(self.table());
        }
        let notes: Vec<_> = self.notes().into_iter().chain(self.unread()).flat_map(wrapped).collect();
        lines.extend((!notes.is_empty()).then(String::new));
        lines.extend(notes);
        lines
    }

    fn time(&self) -> String {
        seconds(self.report.seconds)
    }

    fn per_second(&self, count: u64) -> Option<f64> {
        (self.report.seconds > 0.0).then(|| to_f64(count) / self.report.seconds)
    }

    fn nothing(&self) -> String {
        let (time, all) = (self.time(), plural(self.report.requests, "request"));
        match (self.wanted.filter(|_| self.report.requests > 0), self.watched) {
            (Some(wanted), _) => format!(
                "None of the {all} in {time} was for {wanted}. Without a key, this command shows what clients ask for instead. \
                 Only the leader gets the requests of all clients."
            ),
            (None, Some(servers)) => format!(
                "No request reached {} in {time}. Clients may use other nodes: try the leader, or watch longer with --for. If the \
                 node has other addresses, name them with --address.",
                some_of(&servers.iter().map(ToString::to_string).collect::<Vec<_>>())
            ),
            (None, None) => {
                "The capture has no request of Redis, DynamoDB, S3 or SQS. It must have the node's client ports, \
                             without TLS."
                    .to_owned()
            }
        }
    }

    fn sentence(&self, row: &Row) -> String {
        let who = match (&row.node, row.client) {
            (Some(node), _) => format!("Node {node}, or an application on its host, sends"),
            (None, Some(client)) => format!("{client} sends"),
            (None, None) => "Many clients send".to_owned(),
        };
        let what = match row.key.as_deref() {
            None => row.command.clone(),
            Some("*") => format!("{} for many keys", row.command),
            Some(key) if key.starts_with("dynamodb://") || key.starts_with("sqs://") => {
                format!("{} for {}", row.command, elastickv::name(key.trim_end_matches("/*").as_bytes(), None))
            }
            Some(key) => format!("{} for {}", row.command, shorten(key, TEXT_WIDTH)),
        };
        let how_often = match self.per_second(row.counts.requests).filter(|rate| *rate >= 2.0) {
            Some(rate) => format!("{} times a second", number(rate)),
            None => plural(row.counts.requests, "time"),
        };
        let all = &self.report.matching;
        let [requests, wait, bytes] = row.counts.shares(all).map(percent);
        let wait = if all.wait_seconds > 0.0 { format!(", {wait} of the time waited") } else { String::new() };
        let of = if self.wanted.is_some() {
            plural(all.requests, "matching request")
        } else {
            plural(all.requests, "request")
        };
        format!("{who} {what}, {how_often}: {requests} of the {of} in {}{wait} and {bytes} of the bytes.", self.time())
    }

    fn table(&self) -> Vec<String> {
        let mut lines = vec![HEADER.map(str::to_owned)];
        lines.extend(self.report.rows.iter().map(|row| self.cells(row).map(|cell| escape(&cell).into_owned())));
        let mut widths: [usize; HEADER.len()] =
            std::array::from_fn(|column| lines.iter().map(|line| line[column].width()).max().unwrap_or_default());
        let room = |widths: &[usize]| {
            let all: usize = widths.iter().filter(|width| **width > 0).map(|width| width + 2).sum();
            (self.width + widths[KEY] + 2).saturating_sub(all)
        };
        for column in OPTIONAL {
            if room(&widths) < widths[KEY].min(MIN_KEY_WIDTH) {
                widths[column] = 0;
            }
        }
        widths[KEY] = widths[KEY].min(room(&widths).max(MIN_KEY_WIDTH / 2));
        let cell = |(column, text): (usize, &String)| match (column, widths[column]) {
            (_, 0) => None,
            (KEY, width) => Some(fit(&without_middle(text, width), width)),
            (..KEY, width) => Some(fit(text, width)),
            (_, width) => Some(format!("{text:>width$}")),
        };
        lines.iter().map(|line| line.iter().enumerate().filter_map(cell).collect::<Vec<_>>().join("  ")).collect()
    }

    fn cells(&self, row: &Row) -> [String; HEADER.len()] {
        let counts = &row.counts;
        let client = row.client.map_or_else(|| "others".to_owned(), |client| client.to_string());
        let rate = |count, show: fn(f64) -> String| self.per_second(count).map_or_else(|| "-".to_owned(), show);
        let size = |rate| ByteSize(round(rate)).display().si().to_string();
        let is_unanswered = counts.unanswered == counts.requests;
        let (waited, each) = match counts.wait_seconds {
            0.0 if counts.blocked_seconds > 0.0 => ("idle".to_owned(), "-".to_owned()),
            0.0 => ("-".to_owned(), "-".to_owned()),
            wait => (seconds(wait), seconds(wait / to_f64(counts.requests))),
        };
        [
            if row.node.is_some() { format!("{client} (node)") } else { client },
            row.command.clone(),
            row.key.clone().unwrap_or_else(|| "-".to_owned()),
            rate(counts.requests, number),
            rate(counts.request_bytes, size),
            if is_unanswered { "-".to_owned() } else { rate(counts.reply_bytes, size) },
            waited,
            each,
            if is_unanswered { "-".to_owned() } else { thousands(&counts.errors) },
        ]
    }

    fn notes(&self) -> Vec<String> {
        let Report { rows, more_rows, matching, .. } = self.report;
        let mut notes = Vec::new();
        if *more_rows > 0 {
            notes.push(format!("{} not shown; --rows shows more.", plural(*more_rows as u64, "quieter row")));
        }
        let name = |row: &Row| {
            let (node, address) = (row.node.as_ref()?, row.client?.to_string());
            Some(if *node == address { address } else { format!("{node} ({address})") })
        };
        let followers: Vec<_> = rows.iter().filter_map(name).collect::<BTreeSet<_>>().into_iter().collect();
        if !followers.is_empty() {
            notes.push(format!(
                "(node): a follower passes on the Redis requests of its clients without naming them. To see them, run this \
                 command on {}.",
                listed(&followers)
            ));
        }
        if rows.iter().any(|row| row.counts.blocked_seconds > 0.0 && row.counts.wait_seconds == 0.0) {
            notes.push(
                "idle: these requests wait until there is something to read, which is no sign of a slow node.".into(),
            );
        }
        // A few are always on their way at the end.
        if matching.unanswered * 20 > matching.requests {
            let unanswered = plural(matching.unanswered, "request");
            notes.push(format!(
                "No reply was seen for {unanswered}: the node is slow, or the capture lacks its packets."
            ));
        }
        notes
    }

    fn unread(&self) -> Option<String> {
        let Unread { dropped_packets, undecoded_packets, missing_bytes, unrecognized_bytes, damaged_file } =
            self.report.unread;
        let size = |bytes| ByteSize(bytes).display().si();
        let parts = [
            (damaged_file, "the end of the file, which is cut off or damaged".to_owned()),
            (dropped_packets > 0, format!("{} that the kernel dropped", plural(dropped_packets, "packet"))),
            (undecoded_packets > 0, format!("{} that could not be decoded", plural(undecoded_packets, "packet"))),
            (missing_bytes > 0, format!("{} in packets that were lost or cut short", size(missing_bytes))),
            (
                unrecognized_bytes > 0,
                format!(
                    "{} that clients sent in another protocol, or in requests that were seen only in part",
                    size(unrecognized_bytes)
                ),
            ),
        ];
        let parts: Vec<_> = parts.into_iter().filter(|(is_there, _)| *is_there).map(|(_, part)| part).collect();
        // A capture of a busy node always begins and ends inside of a few requests.
        let is_little = missing_bytes.saturating_add(unrecognized_bytes) < self.report.matching.bytes() / 100
            && (damaged_file, dropped_packets, undecoded_packets) == (false, 0, 0);
        let effect = if is_little { "That is less than 1% of the bytes." } else { "The counts can be too low." };
        (!parts.is_empty()).then(|| format!("Not read: {}. {effect}", parts.join("; ")))
    }
}

/// Keys differ at their ends more often than in the middle.
fn without_middle(key: &str, width: usize) -> String {
    if key.width() <= width {
        return key.to_owned();
    }
    let backwards: String = key.chars().rev().collect();
    let end: String = shorten(&backwards, width / 2 + 1).chars().rev().skip(1).collect();
    format!("{}{end}", shorten(key, width - end.width()))
}

fn number(rate: f64) -> String {
    match rate {
        ..0.05 => "<0.1".to_owned(),
        ..9.95 => format!("{rate:.1}"),
        _ => thousands(&round(rate)),
    }
}

fn seconds(time: f64) -> String {
    if time < 0.9995 { format!("{} ms", number(time * 1000.0)) } else { format!("{} s", number(time)) }
}

fn percent(share: f64) -> String {
    if share > 0.0 && share < 0.005 { "less than 1%".to_owned() } else { format!("{:.0}%", share * 100.0) }
}
