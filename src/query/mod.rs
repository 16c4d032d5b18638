//! Answers from the history and the nodes together: what is recorded comes from the file, and nodes are asked for the rest.

mod asked_nodes;
mod assessment;
mod cell;
mod commands;
mod coverage;
mod earlier;
mod findings;
mod hot_keys;
mod matrix;
mod metrics;
mod patterns;
mod returning;
mod signals;

pub(crate) use assessment::Assessment;
pub use assessment::{Findings, FindingsAnswer, Hottest, Restarts};
pub use cell::{CELL_PATH, CellQuery};
pub(crate) use cell::{NoCell, cluster_cell};
pub use commands::COMMANDS_PATH;
pub(crate) use commands::{CommandsAnswer, commands_answer};
pub(crate) use coverage::{Coverage, Made, who_answers};
pub(crate) use earlier::EarlierDays;
pub use findings::{FINDINGS_PATH, FindingsQuery};
pub(crate) use findings::{Looked, cluster_findings, look};
pub(crate) use hot_keys::{AboutKeys, recorded_hot_keys, recorded_keys};
#[cfg(test)]
pub(crate) use matrix::encode;
pub(crate) use matrix::{Asked, NoRecorded, NotReserved, about_history, recorded_matrix, reserve};
pub(crate) use metrics::recorded_commands;
pub(crate) use patterns::{read_patterns, recorded_patterns};
pub(crate) use signals::{SIGNALS_PATH, recorded_signals};
