//! What the numbers of a matrix count. Ranges count stored keys, of which one request can write twelve. Keys and patterns count
//! requests, but these are known only where the nodes' metrics have measured them.

use super::Series;
use crate::{elastickv, words::words};

words! {
    /// What people read after a count.
    pub(crate) enum Unit {
        /// Writes of stored keys.
        StoredWrites = "stored writes",
        /// Reads of stored keys.
        StoredReads = "stored reads",
        /// The size of either.
        Bytes = "bytes",
        /// The total is from the nodes' metrics, and samples have only divided it.
        Requests = "requests",
        /// Only from samples. Repeated attempts count, and a script counts for each key that it writes.
        EstimatedRequests = "estimated requests",
    }
}

/// One of so many columns may lack the metrics. The first window after a restart always does, and so do those of an election.
const EXCEPTIONS: usize = 20;

impl Unit {
    pub(crate) fn of_ranges(series: Series) -> Self {
        match series {
            Series::Writes => Self::StoredWrites,
            Series::Reads => Self::StoredReads,
            Series::WriteBytes | Series::ReadBytes => Self::Bytes,
        }
    }

    /// For keys and patterns in some columns, by whether each was `measured`.
    pub(crate) fn of_keys(measured: &[bool]) -> Self {
        let others = measured.iter().filter(|is_measured| !**is_measured).count();
        Self::of_requests(!measured.is_empty() && others * EXCEPTIONS <= measured.len())
    }

    pub(crate) fn of_requests(is_measured: bool) -> Self {
        if is_measured { Self::Requests } else { Self::EstimatedRequests }
    }

    /// The same for one row with this label. Nodes have no metrics for S3, SQS and raw keys.
    pub(crate) fn of_row(self, label: Option<&str>) -> Self {
        let has_metrics =
            label.map(elastickv::protocol).is_none_or(|name| [elastickv::REDIS, "dynamo"].contains(&name));
        if self == Self::Requests { Self::of_requests(has_metrics) } else { self }
    }
}
