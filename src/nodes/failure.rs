//! Why a node gave no usable answer.

use crate::words::words;

words! {
    /// Why a node is not ok.
    pub enum Reason {
        /// Its name could not be looked up.
        Dns = "dns",
        /// It refused the connection.
        Refused = "refused",
        /// No connection for another cause, or not in time.
        Connect = "connect",
        /// The deadline passed.
        Deadline = "deadline",
        /// The TLS handshake failed.
        Tls = "tls",
        /// It answered 401 or 403.
        Auth = "auth",
        /// It answered with another status than 200.
        Status = "status",
        /// Its answer is over a limit, alone or together with the others.
        TooLarge = "too_large",
        /// Its answer is cut short or invalid.
        Decode = "decode",
        /// Its answer would count a node twice: it is a merged one, or it may be that of another entry.
        Aggregate = "aggregate",
        /// Its breaker is open.
        BreakerOpen = "breaker_open",
        /// This daemon was too busy to ask it, or to read its answer, in time.
        Overload = "overload",
        /// The connection broke.
        Io = "io",
    }
}

/// What a failure says about the way to the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// The node answered something.
    Answered,
    /// The node could not be reached. This counts towards its breaker.
    Missed,
    /// We did not really try.
    NotTried,
}

impl Reason {
    pub(crate) const fn reach(self) -> Reach {
        match self {
            Self::Dns | Self::Refused | Self::Connect | Self::Tls | Self::Deadline | Self::Io => Reach::Missed,
            Self::BreakerOpen | Self::Overload => Reach::NotTried,
            Self::Auth | Self::Status | Self::TooLarge | Self::Decode | Self::Aggregate => Reach::Answered,
        }
    }

    /// Whether the node was not reached, this time or the last times.
    pub(crate) fn is_outage(self) -> bool {
        self == Self::BreakerOpen || self.reach() == Reach::Missed
    }
}

/// Why a node gave no usable answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// The reason as one word.
    pub reason: Reason,
    /// The reason as a sentence. It holds no credentials.
    pub message: String,
    /// The HTTP status, if the node answered with another than 200.
    pub status: Option<u16>,
    /// The node's own error code, if its answer had one.
    pub code: Option<String>,
    /// The node's own message, if its answer had one.
    pub said: Option<String>,
    /// Bytes of the body that were read.
    pub bytes: u64,
    /// The answer came from this very process.
    pub ourselves: bool,
}

impl Failure {
    /// A failure without an HTTP answer.
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into(), status: None, code: None, said: None, bytes: 0, ourselves: false }
    }

    /// An answer with `status` and the node's `code`, for nodes in this process: 401 `unauthenticated`, 403
    /// `forbidden`, 503 `keyviz_disabled`.
    pub fn status(status: u16, code: impl Into<String>, message: impl Into<String>) -> Self {
        let reason = if matches!(status, 401 | 403) { Reason::Auth } else { Reason::Status };
        Self { status: Some(status), code: Some(code.into()), ..Self::new(reason, message) }
    }

    /// The status with which the node refused the caller's session, 401 or 403.
    pub fn refusal(&self) -> Option<u16> {
        self.status.filter(|_| self.reason == Reason::Auth)
    }
}
