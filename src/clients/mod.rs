//! Who sends which requests: reads a capture of a node's client ports. The daemon does not use this.
//!
//! 1. `packets` reads the TCP segments of a capture, and `connections` puts them in order.
//! 2. A `conversation` pairs the requests of one connection with their replies. It reads them with `redis` or `http`, which skip
//!    values. `commands` and `aws` know where the keys are, and nothing else of a request is kept.
//! 3. The `ledger` decides for which client a request counts, and that it counts once. The `tally` adds them up in limited memory.
//!
//! All input is foreign. So memory is limited at each step, and no result depends on where a stream is cut into segments.

mod aws;
mod call;
mod commands;
mod connections;
mod conversation;
mod fields;
mod http;
mod ledger;
mod packets;
mod redis;
mod report;
mod scan;
mod tally;
mod wanted;

use std::{
    collections::BTreeMap,
    io::Read,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use serde::{Deserialize, Serialize};

use connections::Connections;
use ledger::Ledger;
pub(crate) use packets::NoCapture;
pub(crate) use report::{Report, Row, Sort, Unread};

/// What to look for in a capture.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Options {
    /// Only requests for this key or pattern get rows. It is written as findings write it.
    pub(crate) wanted: Option<String>,
    /// The client ports. If there are any, connections to other addresses are ignored.
    pub(crate) servers: Vec<SocketAddr>,
    /// The addresses of the other nodes, with their ids if these are known.
    pub(crate) nodes: BTreeMap<IpAddr, Option<String>>,
    /// Later packets are ignored. Time since 1970.
    pub(crate) until: Option<Duration>,
    pub(crate) sort: Sort,
    /// Most rows of the report. Without it, all.
    pub(crate) rows: Option<usize>,
}

/// Reads a capture in the format pcap or pcapng to its end.
pub(crate) fn count(capture: impl Read, options: &Options) -> Result<Report, NoCapture> {
    let mut ledger = Ledger::new(options);
    let mut connections = Connections::new(&options.servers);
    let mut times: Option<(Duration, Duration)> = None;
    let unread = packets::read(capture, |segment| {
        if options.until.is_none_or(|until| segment.time <= until) {
            let (first, last) = times.unwrap_or((segment.time, segment.time));
            times = Some((first.min(segment.time), last.max(segment.time)));
            connections.add(segment, &mut ledger);
        }
    })?;
    let (first, last) = times.unwrap_or_default();
    connections.close_all(last, &mut ledger);
    Ok(ledger.into_report(last.saturating_sub(first), unread, options))
}

/// What `keyviz-fanout clients --read` finds in a capture, as JSON. This is for tests and the fuzz target, and can change.
#[doc(hidden)]
pub fn clients_of_capture(capture: &[u8], wanted: Option<&str>) -> Result<serde_json::Value, String> {
    let options = Options { wanted: wanted.map(str::to_owned), ..Options::default() };
    let report = count(capture, &options).map_err(|error| error.to_string())?;
    serde_json::to_value(report).map_err(|error| error.to_string())
}
