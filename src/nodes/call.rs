//! One call of a node over HTTP: the request, its answer, and all that can go wrong.

use std::{
    fmt,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use async_std::{future::timeout, task};
use bytesize::ByteSize;
use futures_util::{AsyncBufReadExt, AsyncReadExt};
use surf::http::{
    Body, Method, Request, Response,
    headers::{self, HeaderValue},
};

use super::{
    ask::Context,
    caller::{Caller, GUARD_HEADER, Redactor},
    failure::{Failure, Reason},
    limits::{Deadline, Limits, Memory, Turn},
    node::Endpoint,
};
use crate::http::{CertificateName, ConnectTimeout, SentStatus, Trust, WireError, WireErrorKind, authorize};

/// The header with the random id of the process that answers.
pub const INSTANCE_HEADER: &str = "X-Keyviz-Instance";

/// All paths of a node's admin port begin with this, and so do those of a daemon.
const ADMIN_PATHS: &str = "/admin/";

/// What we can read at other paths: metrics in the text format of Prometheus.
const TEXT: &str = "text/plain; version=0.0.4, text/plain; q=0.5";

/// What a call waits for at first.
const TURN: &str = "its turn: this daemon has too many calls to nodes open";

/// Most bytes of the answer to a POST.
const MAX_POSTED: u64 = 16 << 10;

/// Bytes that an error message shows of a body.
const SHOWN_OF_A_BODY: usize = 512;

/// The body of an error is awaited for this part of the timeout, 250 ms by default. The status is known already and must not get
/// lost if the body stalls.
const PART_FOR_AN_ERROR: u32 = 8;

/// If an answer can't be larger than this, it is read without a reservation. So it never waits for memory. Bytes.
const UNCOUNTED: u64 = 1 << 20;

/// Largest piece, bytes. The answer of a node in this process would otherwise be one piece.
const MAX_PIECE: usize = 256 << 10;

/// How nodes are reached under one configuration.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    pub(super) http: surf::Client,
    pub(super) trust: Trust,
    pub(super) connect_timeout: Duration,
    /// See [`own_timeout`](super::own_timeout).
    pub(super) own_timeout: Duration,
    pub(super) limits: Arc<Limits>,
}

impl Client {
    /// Whether anything that speaks HTTP answers at this address within `time`. No credentials are sent.
    pub(crate) async fn is_reachable(&self, node: &Endpoint, time: Duration) -> bool {
        let _turn = self.limits.calls.turn().await;
        let request = self.request(Method::Get, node, ("/admin/healthz", ""), &Caller::default());
        matches!(timeout(time, self.http.send(request)).await, Ok(Ok(_)))
    }

    pub(super) fn request(
        &self,
        method: Method,
        node: &Endpoint,
        (path, query): (&str, &str),
        caller: &Caller,
    ) -> Request {
        let mut url = node.url.clone();
        url.set_path(path);
        url.set_query(Some(query).filter(|query| !query.is_empty()));
        let mut request = Request::new(method, url);
        request.insert_header(GUARD_HEADER, caller.next_guard().to_string());
        request.insert_header(headers::ACCEPT, if path.starts_with(ADMIN_PATHS) { "application/json" } else { TEXT });
        request.insert_header(headers::ACCEPT_ENCODING, "identity");
        // A cache on the way would repeat an old matrix, or the 404 of a node that was starting.
        request.insert_header(headers::CACHE_CONTROL, "no-cache, no-transform");
        if let Some(cookies) = caller.credentials.cookie_header() {
            request.insert_header(headers::COOKIE, cookies);
        }
        if let Some(token) = caller.credentials.authorization_header() {
            authorize(&mut request, token);
        }
        request.ext_mut().insert(ConnectTimeout(self.connect_timeout));
        request.ext_mut().insert(self.trust.clone());
        if let Some(name) = &node.certificate_name {
            request.ext_mut().insert(CertificateName(name.clone()));
        }
        request
    }
}

impl Context {
    /// Sends one GET to the node, and waits for the head of a 200. Its body may have at most `cap` bytes, and
    /// at most `fanout.body_cap`.
    pub(crate) async fn get(&self, node: &Endpoint, path: &str, query: &str, cap: u64) -> Result<Reply, Failure> {
        let client = &self.snapshot.client;
        let turn = self.deadline.wait_for(TURN, client.limits.calls.turn()).await?;
        // The node was not asked until now.
        let deadline = self.deadline.delayed(self.deadline.elapsed());
        let request = client.request(Method::Get, node, (path, query), &self.caller);
        let sent_at = SystemTime::now();
        let answer = deadline.limit("waiting for an answer", client.http.send(request)).await?;
        let mut response: Response = answer.map_err(|error| broken(WireError::of_call(&error), &error))?.into();
        let head_at = SystemTime::now();
        self.check(&mut response, deadline).await?;
        let (body, memory) = (response.take_body(), self.permit.memory());
        let body_cap = self.snapshot.config.fanout.body_cap;
        let (cap, is_body_cap) = (cap.min(body_cap), body_cap <= cap);
        Ok(Reply { sent_at, head_at, memory, body, cap, is_body_cap, read: 0, deadline, _turn: Some(turn) })
    }

    /// Refuses an answer that is not a 200, that has an encoding, or that this process itself gave.
    async fn check(&self, response: &mut Response, deadline: Deadline) -> Result<(), Failure> {
        let instance = self.snapshot.nodes.instance();
        let ourselves = response.header(INSTANCE_HEADER).is_some_and(|id| id.as_str() == instance);
        let mut encodings = response.header(headers::CONTENT_ENCODING).into_iter().flatten().map(HeaderValue::as_str);
        let encoding = encodings.find(|encoding| !encoding.is_empty() && !encoding.eq_ignore_ascii_case("identity"));
        let failure = if SentStatus::of(response) != 200 {
            let patience = (self.snapshot.client.own_timeout / PART_FOR_AN_ERROR).min(deadline.remaining() / 2);
            other_status(response, &self.caller.credentials.redactor(), patience).await
        } else if let Some(encoding) = encoding {
            // We have ruled it out. Otherwise, the error would be about invalid JSON.
            Failure::new(Reason::Decode, format!("content-encoding {encoding:?} was not asked for"))
        } else if ourselves {
            Failure::new(Reason::Aggregate, "this address leads back to this daemon")
        } else {
            return Ok(());
        };
        Err(Failure { ourselves, ..failure })
    }

    /// Sends one POST to the node. Returns its answer and the body of that answer, whatever the status is. The
    /// rest of a long body is cut off.
    pub(crate) async fn post(
        &self,
        node: &Endpoint,
        path: &str,
        (name, value): (&str, &str),
        body: Vec<u8>,
    ) -> Result<(Response, Vec<u8>), Failure> {
        let client = &self.snapshot.client;
        let _turn = self.deadline.wait_for(TURN, client.limits.calls.turn()).await?;
        let mut request = client.request(Method::Post, node, (path, ""), &self.caller);
        request.set_body(body);
        request.insert_header(name, value);
        let exchange = async {
            let answer = client.http.send(request).await;
            let mut response: Response = answer.map_err(|error| broken(WireError::of_call(&error), &error))?.into();
            let mut body = Vec::new();
            let read = response.take_body().take(MAX_POSTED).read_to_end(&mut body).await;
            read.map_err(|error| broken(WireError::of_read(&error), &error))?;
            Ok((response, body))
        };
        self.deadline.limit("waiting for an answer", exchange).await?
    }
}

/// Reads only as much of an error's body as the message shows.
async fn other_status(response: &mut Response, redactor: &Redactor, patience: Duration) -> Failure {
    let status = SentStatus::of(response);
    let wanted = (SHOWN_OF_A_BODY + redactor.lookahead()).max(4 << 10) as u64;
    let (mut reader, mut body) = (response.take_body().take(wanted), Vec::new());
    let reading = reader.read_to_end(&mut body);
    // After a timeout or an error, the message shows what came until then.
    let _ = timeout(patience, reading).await;
    let text = String::from_utf8_lossy(&body);
    let shown = redactor.clean_prefix(text.trim_end(), SHOWN_OF_A_BODY);
    let message = if shown.is_empty() { format!("status {status}") } else { format!("status {status}: {shown}") };
    let NodeError { code, said } = NodeError::of(&body, redactor);
    Failure { bytes: body.len() as u64, code, said, ..Failure::status(status, "", message) }
}

/// A node's own error, as far as it may be passed on.
#[derive(Default)]
pub(crate) struct NodeError {
    /// Its `error`, if that is one plain word.
    pub(crate) code: Option<String>,
    /// Its `message`.
    pub(crate) said: Option<String>,
}

impl NodeError {
    /// Reads it from the body of an answer. `redactor` removes what is secret.
    pub(crate) fn of(body: &[u8], redactor: &Redactor) -> Self {
        #[derive(serde::Deserialize)]
        struct Envelope {
            error: String,
            message: Option<String>,
        }
        let Ok(Envelope { error, message }) = serde_json::from_slice(body) else { return Self::default() };
        let plain = error.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
        let code = ((1..=64).contains(&error.len()) && plain && redactor.clean(&error) == error).then_some(error);
        Self { code, said: message.map(|message| redactor.clean_prefix(&message, SHOWN_OF_A_BODY)) }
    }
}

/// For a call that broke off below HTTP. Clients other than ours don't tell a `cause`.
fn broken(cause: Option<&WireError>, error: &dyn fmt::Display) -> Failure {
    let Some(WireError { kind, message }) = cause else { return Failure::new(Reason::Io, error.to_string()) };
    let reason = match kind {
        WireErrorKind::Dns => Reason::Dns,
        WireErrorKind::Refused => Reason::Refused,
        WireErrorKind::Connect => Reason::Connect,
        WireErrorKind::Overload => Reason::Overload,
        WireErrorKind::Tls => Reason::Tls,
        WireErrorKind::Malformed => Reason::Decode,
        WireErrorKind::Io => Reason::Io,
    };
    Failure::new(reason, message)
}

/// A node's answer with status 200. Its body is still arriving.
#[derive(Debug)]
pub struct Reply {
    /// When the request was sent.
    pub sent_at: SystemTime,
    /// When the head of the answer was there.
    pub head_at: SystemTime,
    /// The memory of the body, and of what it is decoded to.
    pub(crate) memory: Memory,
    pub(super) body: Body,
    /// The maximum length of the body, bytes.
    pub(super) cap: u64,
    /// Whether that is `fanout.body_cap`, and not a fixed limit of the question.
    pub(super) is_body_cap: bool,
    /// Bytes read so far.
    pub(crate) read: u64,
    pub(super) deadline: Deadline,
    /// The call counts as open until its answer was read.
    pub(super) _turn: Option<Turn>,
}

/// Receives the body of an answer, piece by piece.
pub trait Sink: Send {
    /// The most memory that it needs after it has received `piece` too. Bytes.
    fn memory_with(&self, piece: &[u8]) -> u64;

    /// Adds the next piece.
    fn push(&mut self, piece: &[u8]);
}

/// Collects the whole body.
impl Sink for Vec<u8> {
    fn memory_with(&self, piece: &[u8]) -> u64 {
        (self.len() + piece.len()) as u64
    }

    fn push(&mut self, piece: &[u8]) {
        self.extend_from_slice(piece);
    }
}

impl Reply {
    /// Reads the whole body.
    pub async fn body(&mut self) -> Result<Vec<u8>, Failure> {
        let mut body = Vec::new();
        self.read_into(&mut body).await?;
        Ok(body)
    }

    /// Reads the body into `sink`, as it arrives. Waits before each piece until there is memory for it.
    pub async fn read_into(&mut self, sink: &mut impl Sink) -> Result<(), Failure> {
        let (cap, is_body_cap) = (self.cap, self.is_body_cap);
        let too_large = || {
            let message = if is_body_cap {
                format!(
                    "the body is over fanout.body_cap of {}; ask for a shorter range, or raise the cap",
                    ByteSize(cap)
                )
            } else {
                format!("the body is over {}, which is more than a node sends on this path", ByteSize(cap))
            };
            Failure::new(Reason::TooLarge, message)
        };
        if self.body.len().is_some_and(|declared| declared as u64 > cap) {
            return Err(too_large());
        }
        loop {
            let piece = self.deadline.limit("reading the body", self.body.fill_buf()).await?;
            let piece = piece.map_err(|error| broken(WireError::of_read(&error), &error))?;
            if piece.is_empty() {
                return Ok(());
            }
            let piece = &piece[..piece.len().min(MAX_PIECE)];
            let (length, total) = (piece.len(), self.read + piece.len() as u64);
            self.read = total.min(cap);
            if total > cap {
                return Err(too_large());
            }
            if cap <= UNCOUNTED {
                sink.push(piece);
            } else {
                let waiting_since = Instant::now();
                self.memory.grow(sink.memory_with(piece), self.deadline).await?;
                // Decoding needs much CPU time. So it waits for a free core, as merging and encoding do.
                let _core = self.deadline.wait_for("a free core", self.memory.permit.limits.core()).await?;
                self.deadline = self.deadline.delayed(waiting_since.elapsed());
                sink.push(piece);
            }
            self.body.consume_unpin(length);
            // If the next piece is already there, reading it does not pause. Other tasks must not miss their deadlines.
            task::yield_now().await;
        }
    }
}
