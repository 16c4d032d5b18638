//! How recording goes, as `status` shows it.

use std::{collections::BTreeMap, path::PathBuf};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::history::CutOff;

/// How recording goes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Recording {
    /// The folder of the history. `None`: nothing is recorded.
    pub(crate) dir: Option<PathBuf>,
    /// Size of the file, bytes.
    pub(crate) size: u64,
    /// The end of the oldest column, Unix milliseconds.
    pub(crate) from_unix_ms: Option<i64>,
    pub(crate) last_write: Option<Timestamp>,
    /// Why the last attempt failed. `None` if it did not.
    pub(crate) error: Option<String>,
    /// What must be configured before anything can be recorded.
    #[serde(default)]
    pub(crate) missing: Option<String>,
    /// Why no hot keys are recorded.
    pub(crate) hot_keys_error: Option<String>,
    #[serde(default)]
    pub(crate) node_metrics: NodeMetrics,
    /// The addresses of other daemons that record.
    #[serde(default)]
    pub(crate) others: Vec<String>,
    /// Whether they record for this daemon, too.
    #[serde(default)]
    pub(crate) stands_by: bool,
    /// Whether this daemon has not copied all that they have.
    #[serde(default)]
    pub(crate) is_copying: bool,
    /// Why something is not copied from a daemon, by its address.
    #[serde(default)]
    pub(crate) not_copied: BTreeMap<String, String>,
    /// What a lowered `history.keep` is going to delete.
    #[serde(default)]
    pub(crate) cut_off: Option<CutOff>,
    /// Whether `history.max_size` deletes data that `history.keep` would keep.
    #[serde(default)]
    pub(crate) is_limited_by_size: bool,
}

/// Whether the daemon can read the metrics of the nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct NodeMetrics {
    /// Whether `node_metrics.url` is set.
    pub(crate) is_set: bool,
    /// Why a node did not answer.
    pub(crate) error: Option<String>,
}
