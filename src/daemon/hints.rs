//! What this installation can't see, and the one step that helps. A hint is no fault, so it leaves the exit code of `status` alone.

use serde::{Deserialize, Serialize};

/// Something that could be better, and how.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hint {
    /// Whole sentences.
    pub(crate) text: String,
    /// What to run. It is printed in one line, so that it can be copied.
    pub(crate) command: Option<String>,
}
