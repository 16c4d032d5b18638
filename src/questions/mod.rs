//! The requests that this daemon sends to nodes. Each has its own file: the path, how to read one node's answer, and
//! how to combine the answers of all nodes.
//!
//! `matrix` is the main one: it asks all nodes for their matrix and merges the answers.

pub(crate) mod cluster;
pub(crate) mod hot_keys;
mod in_process;
pub(crate) mod matrix;
mod metrics;
pub(crate) mod node_matrix;

pub use crate::findings::Shape;
pub use crate::matrix::{
    HotKeysQuery, InvalidHotKeysQuery, InvalidQuery, MATRIX_PATH, MAX_ROWS, MatrixQuery, NodeQuery, RowName,
    selected_nodes,
};
pub use crate::nodes::{CLUSTER_PATH, Cluster};
// Released paths of what `query` answers. Code in this crate imports them from there.
pub use crate::query::{
    CELL_PATH, COMMANDS_PATH, CellQuery, FINDINGS_PATH, Findings, FindingsAnswer, FindingsQuery, Hottest, Restarts,
};
pub use hot_keys::{HOT_KEYS_PATH, HotKeys, NoHotKeys, StoredKey, UserKey, hot_keys};
pub(crate) use hot_keys::{HOTKEYS_DISABLED, NO_SNAPSHOT, OwnHotKeys};
pub(crate) use in_process::Local;
pub use in_process::LocalSource;
pub use matrix::{ClusterMatrix, NoMatrix, cluster_matrix};
pub(crate) use metrics::{COUNTERS_PATH, MetricsSource, Way};
pub(crate) use node_matrix::{KEYVIZ_DISABLED, OwnMatrix, check_node, lacks_labels};
