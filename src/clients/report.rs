//! The result, as `--format json` prints it. `docs/clients.md` describes the fields.

use std::net::IpAddr;

use serde::{Deserialize, Serialize, Serializer};

use crate::counts::add_to;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    #[serde(serialize_with = "to_microseconds")]
    pub(crate) seconds: f64,
    /// Also those for other keys than the wanted one.
    pub(crate) requests: u64,
    /// The sum of all rows, also of those that are left out.
    pub(crate) matching: Counts,
    pub(crate) unread: Unread,
    pub(crate) rows: Vec<Row>,
    pub(crate) more_rows: usize,
}

/// What could not be read.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Unread {
    /// By the kernel, because tcpdump was too slow. A pcap file does not tell.
    pub(crate) dropped_packets: u64,
    /// Of an unknown link type, fragmented, or cut inside of their headers.
    pub(crate) undecoded_packets: u64,
    /// Sent in either direction, but not in the capture.
    pub(crate) missing_bytes: u64,
    /// Sent by clients, but in no request that was read.
    pub(crate) unrecognized_bytes: u64,
    /// Whether the file could not be read to its end.
    pub(crate) damaged_file: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Row {
    /// `None` for the quietest of very many clients.
    pub(crate) client: Option<IpAddr>,
    pub(crate) command: String,
    pub(crate) key: Option<String>,
    pub(crate) is_pattern: bool,
    #[serde(flatten)]
    pub(crate) counts: Counts,
    /// The node that has passed requests on, and has named the client.
    pub(crate) via: Option<IpAddr>,
    /// If the client is a node, which passes on the requests of others: its id, or else its address.
    pub(crate) node: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Counts {
    pub(crate) requests: u64,
    pub(crate) request_bytes: u64,
    pub(crate) reply_bytes: u64,
    /// From the end of each request to the end of its reply.
    #[serde(serialize_with = "to_microseconds")]
    pub(crate) wait_seconds: f64,
    /// The same for requests that wait until there is something to read.
    #[serde(serialize_with = "to_microseconds")]
    pub(crate) blocked_seconds: f64,
    pub(crate) errors: u64,
    /// Requests whose reply is not in the capture.
    pub(crate) unanswered: u64,
}

/// Further digits come only from adding up.
#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn to_microseconds<S: Serializer>(seconds: &f64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64((seconds * 1e6).round() / 1e6)
}

impl Counts {
    pub(super) fn add(&mut self, other: &Self) {
        self.requests += other.requests;
        add_to(&mut self.request_bytes, other.request_bytes);
        add_to(&mut self.reply_bytes, other.reply_bytes);
        self.wait_seconds += other.wait_seconds;
        self.blocked_seconds += other.blocked_seconds;
        self.errors += other.errors;
        self.unanswered += other.unanswered;
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.request_bytes.saturating_add(self.reply_bytes)
    }

    /// The shares of the requests, of the time waited and of the bytes, from 0 to 1.
    #[expect(clippy::cast_precision_loss, reason = "shares need few digits")]
    pub(crate) fn shares(&self, total: &Self) -> [f64; 3] {
        let amounts = |counts: &Self| [counts.requests as f64, counts.wait_seconds, counts.bytes() as f64];
        let (own, total) = (amounts(self), amounts(total));
        [0, 1, 2].map(|at| if total[at] > 0.0 { own[at] / total[at] } else { 0.0 })
    }

    /// The sum of the three shares.
    pub(super) fn load(&self, total: &Self) -> f64 {
        self.shares(total).iter().sum()
    }
}

/// Everyday traffic is spread over many keys, so a pattern needs more load than one key to come first. With the full weight, the
/// cache of an ordinary application hid one of three hot keys. Tried on 13 incidents with BullMQ, ioredis, redis-py and boto3, where
/// all weights from a quarter to a half put the cause first.
const PATTERN_WEIGHT: f64 = 1.0 / 3.0;

/// Which rows come first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
pub(crate) enum Sort {
    #[default]
    Load,
    Wait,
    Requests,
    Bytes,
    Errors,
}

impl Sort {
    pub(super) fn apply(self, rows: &mut [Row], total: &Counts) {
        rows.sort_by_cached_key(|Row { counts, is_pattern, .. }| {
            // The bits of positive numbers have the order of the numbers.
            let load = (counts.load(total) * if *is_pattern { PATTERN_WEIGHT } else { 1.0 }).to_bits();
            let first = match self {
                Self::Load => load,
                Self::Wait => counts.wait_seconds.to_bits(),
                Self::Requests => counts.requests,
                Self::Bytes => counts.bytes(),
                Self::Errors => counts.errors,
            };
            std::cmp::Reverse((first, load))
        });
    }
}
