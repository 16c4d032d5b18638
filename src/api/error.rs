//! Errors of the HTTP API.

use serde::Serialize;
use tide::{Body, Response, StatusCode};

use crate::{
    daemon::Denied,
    history::HistoryError,
    nodes::{Answers, Failure, FanoutBlock, Snapshot},
    query::NotReserved,
    questions::{InvalidQuery, NoMatrix},
    words::words,
};

words! {
    /// What went wrong, for programs.
    pub(crate) enum ErrorCode {
        /// A query parameter has a wrong value, or the request is not valid HTTP.
        InvalidQuery = "invalid_query",
        /// There is no valid session.
        Unauthenticated = "unauthenticated",
        /// The session may not read this, or the request comes from another website.
        Forbidden = "forbidden",
        /// There is nothing at this path, or the matrix has no such cell.
        NotFound = "not_found",
        /// This path does not allow the method.
        MethodNotAllowed = "method_not_allowed",
        /// The body of the request is too large.
        PayloadTooLarge = "payload_too_large",
        /// The body of the request is not JSON.
        UnsupportedMediaType = "unsupported_media_type",
        /// The client tried to sign in too often.
        RateLimited = "rate_limited",
        /// The `Host` header does not name this host.
        Misdirected = "misdirected",
        /// No node has seen traffic in this row, so there are no hot keys.
        NoSnapshot = "no_snapshot",
        /// No node gave a usable answer.
        NoNodeAnswered = "no_node_answered",
        /// Some nodes did not respond, and the request has `require=all`.
        Incomplete = "incomplete",
        /// The local node did not answer.
        LocalUnavailable = "local_unavailable",
        /// There is no local node, or it does not sample keys.
        KeyvizDisabled = "keyviz_disabled",
        /// The nodes do not count single keys.
        HotkeysDisabled = "hotkeys_disabled",
        /// The request has passed too many keyviz-fanout daemons.
        LoopDetected = "loop_detected",
        /// The daemon could not answer.
        Internal = "internal",
    }
}

/// An error as the caller sees it.
#[derive(Debug, Serialize)]
pub(super) struct ApiError {
    #[serde(skip)]
    status: u16,
    /// An [`ErrorCode`], or the code of the local node, passed on as it is.
    #[serde(rename = "error")]
    code: String,
    /// A sentence for people.
    message: String,
    /// What happened with each node. Only if all nodes were asked.
    #[serde(skip_serializing_if = "Option::is_none")]
    fanout: Option<Box<FanoutBlock>>,
}

impl ApiError {
    pub(super) fn new(status: u16, code: impl ToString + Copy, message: impl Into<String>) -> Self {
        Self { status, code: code.to_string(), message: message.into(), fanout: None }
    }

    pub(super) fn not_found(message: impl Into<String>) -> Self {
        Self::new(404, ErrorCode::NotFound, message)
    }

    /// No node was asked because of `failure`.
    pub(super) fn not_asked(snapshot: &Snapshot, failure: &Failure) -> Self {
        let block = Answers::<()>::not_tried(snapshot, failure).into_block();
        Self::new(503, ErrorCode::NoNodeAnswered, &failure.message).with_fanout(block)
    }

    /// The history has no answer.
    pub(super) fn not_reserved(snapshot: &Snapshot, why: &NotReserved) -> Self {
        match why {
            NotReserved::Overload(failure) => Self::not_asked(snapshot, failure),
            NotReserved::History(error) => Self::new(500, ErrorCode::Internal, error.to_string()),
        }
    }

    /// The local node gave no answer. Its own 401, 403 or 503 is passed on with its code.
    pub(super) fn local(failure: &Failure) -> Self {
        let (status, default) = match failure.status {
            Some(401) => (401, ErrorCode::Unauthenticated),
            Some(403) => (403, ErrorCode::Forbidden),
            _ => (503, ErrorCode::LocalUnavailable),
        };
        let own_code = failure.code.as_ref().filter(|_| matches!(failure.status, Some(401 | 403 | 503)));
        let message = failure.said.as_ref().filter(|_| own_code.is_some()).unwrap_or(&failure.message);
        let code = own_code.map_or(default.as_str(), String::as_str);
        Self::new(status, code, format!("the local node: {message}"))
    }

    /// Adds what the caller can do instead.
    pub(super) fn with_step(self, step: &str) -> Self {
        Self { message: format!("{}. {step}", self.message), ..self }
    }

    pub(super) fn with_fanout(self, block: FanoutBlock) -> Self {
        Self { fanout: Some(Box::new(block)), ..self }
    }

    pub(super) fn into_response(self) -> Response {
        let status = StatusCode::try_from(self.status).unwrap_or(StatusCode::InternalServerError);
        json(status, serde_json::to_vec(&self).unwrap_or_default())
    }
}

impl From<Denied> for ApiError {
    fn from(Denied { status, message }: Denied) -> Self {
        let code = match status {
            401 => ErrorCode::Unauthenticated,
            403 => ErrorCode::Forbidden,
            _ => ErrorCode::NoNodeAnswered,
        };
        Self::new(status, code, message)
    }
}

impl From<InvalidQuery> for ApiError {
    fn from(error: InvalidQuery) -> Self {
        Self::new(400, ErrorCode::InvalidQuery, error.to_string())
    }
}

impl From<HistoryError> for ApiError {
    fn from(error: HistoryError) -> Self {
        Self::new(500, ErrorCode::Internal, error.to_string())
    }
}

impl From<&NoMatrix> for ApiError {
    fn from(NoMatrix { refused, block, failure }: &NoMatrix) -> Self {
        let nobody = |message: &str| Self::new(503, ErrorCode::NoNodeAnswered, message);
        let error = match (refused, failure) {
            (Some(status), _) => return Denied::by_nodes(*status).into(),
            (None, Some(failure)) => Self::local(failure),
            (None, None) if block.expected == 0 => {
                nobody("no node is known yet; `keyviz-fanout status` says why, or name nodes in fanout.peers")
            }
            (None, None) => {
                nobody(&format!("none of {} nodes answered; `keyviz-fanout peers` says why", block.expected))
            }
        };
        error.with_fanout(block.clone())
    }
}

/// A JSON answer. The middleware adds the headers that all answers have.
pub(super) fn json(status: StatusCode, body: impl Into<Body>) -> Response {
    let mut response = Response::new(status);
    response.set_body(body);
    // A text, because tide's own type leaves out the space.
    response.insert_header("Content-Type", "application/json; charset=utf-8");
    response
}
