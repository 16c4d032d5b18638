//! A key whose value in use is not the configured one.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

/// What is used in the place of a configured value, and why. Values are written as in the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Adjusted {
    pub(crate) key: Cow<'static, str>,
    /// The value in the file, or the default.
    pub(crate) configured: Json,
    /// Null if the key has no effect.
    pub(crate) in_use: Json,
    /// False if the configured value leaves the choice to the daemon, as `"auto"` and port 0 do.
    pub(crate) overruled: bool,
    pub(crate) why: String,
}

impl Adjusted {
    /// The daemon does not do what `configured` says.
    pub(crate) fn overruled(
        key: &'static str,
        configured: impl Into<Json>,
        in_use: impl Into<Json>,
        why: impl Into<String>,
    ) -> Self {
        Self { key: key.into(), configured: configured.into(), in_use: in_use.into(), overruled: true, why: why.into() }
    }

    /// `configured` leaves the choice to the daemon.
    pub(crate) fn chosen(key: &'static str, configured: impl Into<Json>, in_use: impl Into<Json>, why: &str) -> Self {
        Self { overruled: false, ..Self::overruled(key, configured, in_use, why) }
    }
}
