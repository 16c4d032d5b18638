//! surf over hyper.

use std::{
    error::Error,
    io,
    iter::successors,
    pin::{Pin, pin},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll},
    time::{Duration, Instant},
};

use async_std::{future::timeout, net::TcpStream};
use bytes::Bytes;
use futures_rustls::{TlsConnector, pki_types::ServerName};
use futures_util::{AsyncRead, AsyncWrite, future::poll_fn};
use humantime::format_duration;
use hyper::{
    Request, Response,
    body::{Body, Frame, Incoming, SizeHint},
    client::conn::http1::{self, Connection},
    header::{ACCEPT_ENCODING, CONNECTION, HOST, HeaderValue},
};
use rustix::io::Errno;
use smol_hyper::rt::FuturesIo;
use surf::{
    HttpClient,
    http::{self, StatusCode},
};
use url::{Position, Url};

use super::{
    BoxStream,
    convert::{Outgoing, WideAuthorization, copy_in, copy_out, incoming},
    tls::{self, Trust, broken_handshake, has_unknown_root},
};
use crate::lookup::look_up;

/// Most bytes read at once. The buffer grows to this size while reads fill it.
const READ_BUFFER: usize = 128 * 1024;
/// Most bytes of a response's head.
const MAX_HEAD: usize = 64 * 1024;
/// Most bytes until the end of that head, with all interim answers before it.
const MAX_HEADS: usize = 2 * MAX_HEAD;
/// How many bytes are read before a pause. Ten thousands of the smallest HTTP/2 frames fit, and take some milliseconds.
const PACE: usize = 256 * 1024;

/// How long name lookup, connect and the TLS handshake may take together. It belongs into a request's extensions. The
/// default is 5 s.
#[derive(Clone, Copy, Debug)]
pub struct ConnectTimeout(pub Duration);

impl Default for ConnectTimeout {
    fn default() -> Self {
        Self(Duration::from_secs(5))
    }
}

/// The name that must be in the server's certificate, in a request's extensions. The default is the host of the URL.
#[derive(Clone, Debug)]
pub struct CertificateName(pub String);

/// The status as it was sent, in a response's extensions. `http_types` does not know all of them, and a 299 is not a
/// 200.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SentStatus(pub u16);

impl SentStatus {
    /// The status of a response. If another client made it, this is the status that `http_types` has.
    pub fn of(response: &http::Response) -> u16 {
        response.ext().get::<Self>().map_or_else(|| response.status().into(), |sent| sent.0)
    }
}

/// An HTTP/1.1 client for surf: one connection for each request, no redirects, no proxies, no decompression. For
/// `https`, a [`Trust`] in the request's extensions says which certificates are valid.
///
/// [`ConnectTimeout`] is the only timeout. To end a call, drop its future, or the response with its body: this closes
/// the connection at once. [`WireError::of_call`] and [`WireError::of_read`] tell why a call failed.
#[derive(Clone, Copy, Debug, Default)]
pub struct HyperClient;

#[async_trait::async_trait]
impl HttpClient for HyperClient {
    async fn send(&self, request: http::Request) -> Result<http::Response, http::Error> {
        call(request).await.map_err(|error| http::Error::new(StatusCode::BadGateway, error))
    }
}

async fn call(mut request: http::Request) -> Result<http::Response, WireError> {
    let ConnectTimeout(within) = request.ext().get().copied().unwrap_or_default();
    let trust = request.ext().get::<Trust>().cloned().unwrap_or_default();
    let name = request.ext().get().map(|CertificateName(name)| name.as_str());
    let stream = open(request.url(), name, within, &trust).await?;
    let (head, body) = Exchange::send(stream, to_hyper(&mut request)?).await?.into_parts();
    let status = head.status.as_u16();
    // A status that `http_types` does not know becomes the first one of its class.
    let known = StatusCode::try_from(status).or_else(|_| StatusCode::try_from(status / 100 * 100));
    let mut response = http::Response::new(known.unwrap_or(StatusCode::InternalServerError));
    response.ext_mut().insert(SentStatus(status));
    response.set_body(incoming(body));
    copy_in(&head.headers, response.as_mut());
    Ok(response)
}

pub(super) fn to_hyper(request: &mut http::Request) -> Result<Request<Outgoing>, WireError> {
    let url = request.url().clone();
    let target = &url[Position::BeforePath..Position::AfterQuery];
    let mut headers = copy_out(request.as_ref());
    headers.insert(CONNECTION, HeaderValue::from_static("close"));
    if let Some(WideAuthorization(value)) = request.ext().get() {
        headers.insert(hyper::header::AUTHORIZATION, value.clone());
    }
    // Without this header, any encoding is allowed (RFC 9110 §12.5.3).
    headers.entry(ACCEPT_ENCODING).or_insert(HeaderValue::from_static("identity"));
    if let Ok(host) = HeaderValue::try_from(&url[Position::BeforeHost..Position::AfterPort]) {
        headers.insert(HOST, host);
    }
    let mut converted = Request::builder()
        .method(request.method().as_ref())
        .uri(target)
        .body(Outgoing { body: request.take_body(), _guard: () })
        .map_err(|error| WireError::new(WireErrorKind::Malformed, format!("request for {target:?}: {error}")))?;
    *converted.headers_mut() = headers;
    Ok(converted)
}

/// Connects to the host of `url`. For `https`, this includes a handshake with a host that `trust` accepts. Its
/// certificate must be for `name`, or else for the host of `url`.
pub(crate) async fn open(
    url: &Url,
    name: Option<&str>,
    within: Duration,
    trust: &Trust,
) -> Result<BoxStream, WireError> {
    let (scheme, host) = (url.scheme(), url.host_str().unwrap_or_default());
    let (true, Some(port)) = (matches!(scheme, "http" | "https"), url.port_or_known_default()) else {
        let message = format!("scheme {scheme:?} is neither http nor https");
        return Err(WireError::new(WireErrorKind::Connect, message));
    };
    let (address, deadline) = (format!("{host}:{port}"), Instant::now() + within);
    let stream = connect(url, &address, within, deadline).await?;
    // A request is written at once. To wait for more gains nothing.
    let _ = stream.set_nodelay(true);
    if scheme == "http" {
        return Ok(Box::new(stream));
    }
    let failed = |why: &str| WireError::new(WireErrorKind::Tls, format!("no TLS with {address}: {why}"));
    let name = ServerName::try_from(name.unwrap_or(host).trim_matches(['[', ']']).to_owned())
        .map_err(|_| failed("a certificate can't contain this name"))?;
    let shaking = async {
        let connector = TlsConnector::from(trust.client().await.map_err(io::Error::other)?);
        connector.connect(name, stream).await
    };
    match timeout(deadline.saturating_duration_since(Instant::now()), shaking).await {
        Ok(Ok(stream)) => Ok(Box::new(stream)),
        Ok(Err(error)) => {
            if has_unknown_root(&error) {
                trust.read_again();
            }
            Err(failed(&broken_handshake(&error)))
        }
        Err(_) => Err(failed(&format!("the handshake was not over within {}", format_duration(within)))),
    }
}

/// Tries one address of the host after the other. Each gets its share of the time that is left, so that one that does not
/// answer leaves time for the next.
async fn connect(url: &Url, to: &str, within: Duration, deadline: Instant) -> Result<TcpStream, WireError> {
    let addresses = look_up(url, within).await.map_err(|error| {
        let message = format!("look up the address of {}: {error}", url.host_str().unwrap_or_default());
        WireError::unopened(WireErrorKind::Dns, message, &error)
    })?;
    let mut failure = WireError::new(WireErrorKind::Refused, format!("{to} refused the connection"));
    for (address, waiting) in addresses.iter().zip((1..=addresses.len()).rev()) {
        let left = deadline.saturating_duration_since(Instant::now());
        let share = left / u32::try_from(waiting).unwrap_or(u32::MAX);
        let error = match timeout(share, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => continue,
            Ok(Err(error)) => {
                WireError::unopened(WireErrorKind::Connect, format!("no connection to {to}: {error}"), &error)
            }
            Err(_) => {
                let message = format!("no connection to {to} within {}", format_duration(within));
                WireError::new(WireErrorKind::Connect, message)
            }
        };
        if failure.kind == WireErrorKind::Refused {
            failure = error;
        }
    }
    Err(failure)
}

/// The body of a response, with its connection.
///
/// Reading the body drives the connection, so a slow reader slows down the sender. Dropping the body closes the socket.
/// No task is left behind.
struct Exchange {
    incoming: Incoming,
    connection: Option<Connection<FuturesIo<Wire<BoxStream>>, Outgoing>>,
}

impl Exchange {
    /// Sends a request and waits for the head of its answer.
    async fn send(stream: BoxStream, request: Request<Outgoing>) -> Result<Response<Self>, WireError> {
        let received = Arc::new(AtomicUsize::new(0));
        let (mut sender, mut connection) = http1::Builder::new()
            .max_buf_size(READ_BUFFER)
            .max_header_size(MAX_HEAD)
            .handshake(FuturesIo::new(Wire::new(stream, Arc::clone(&received))))
            .await
            .map_err(|error| WireError::new(WireErrorKind::Io, format!("open the connection: {error}")))?;
        let mut answer = pin!(sender.send_request(request));
        let mut running = true;
        let answer = poll_fn(|cx| {
            running = running && connection.poll_without_shutdown(cx).is_pending();
            match answer.as_mut().poll(cx) {
                Poll::Pending if received.load(Ordering::Relaxed) > MAX_HEADS => Poll::Ready(None),
                answer => answer.map(Some),
            }
        })
        .await;
        match answer {
            Some(Ok(response)) => {
                Ok(response.map(|incoming| Self { incoming, connection: running.then_some(connection) }))
            }
            Some(Err(error)) => Err(WireError::in_head(&error, !connection.into_parts().read_buf.is_empty())),
            None => Err(WireError::new(WireErrorKind::Malformed, "interim answers (1xx) came, and no end of them")),
        }
    }
}

impl Body for Exchange {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let mut frame = Pin::new(&mut self.incoming).poll_frame(cx);
        if frame.is_pending()
            && let Some(connection) = &mut self.connection
        {
            if connection.poll_without_shutdown(cx).is_ready() {
                self.connection = None;
            }
            frame = Pin::new(&mut self.incoming).poll_frame(cx);
        }
        if let Poll::Ready(None | Some(Err(_))) = frame {
            self.connection = None;
        }
        frame.map_err(|error| io::Error::other(WireError::in_body(&error)))
    }

    fn is_end_stream(&self) -> bool {
        self.incoming.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.incoming.size_hint()
    }
}

/// A stream as hyper and h2 read from it.
///
/// It gives nothing before the request is written. A busy server may answer 503 before it reads, and hyper would take
/// that for a broken protocol.
///
/// And it lets other work run after every [`PACE`] bytes. Both libraries read as long as there is something to read. A
/// flood of interim answers (1xx) or of small frames would keep them busy, and no timeout could fire.
pub(crate) struct Wire<T> {
    inner: T,
    is_asked: bool,
    until_pause: usize,
    /// All bytes that were read.
    received: Arc<AtomicUsize>,
}

impl<T> Wire<T> {
    pub(crate) fn new(inner: T, received: Arc<AtomicUsize>) -> Self {
        Self { inner, is_asked: false, until_pause: PACE, received }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Wire<T> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        if !self.is_asked {
            return Poll::Pending;
        }
        if self.until_pause == 0 {
            self.until_pause = PACE;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let read = match Pin::new(&mut self.inner).poll_read(cx, buf) {
            // We ask servers to close the connection, and many do so without TLS's `close_notify`. As without TLS, a body that
            // is cut short is noticed only by its declared length, or if it is not valid.
            Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => Poll::Ready(Ok(0)),
            read => read,
        };
        if let Poll::Ready(Ok(bytes)) = read {
            self.until_pause = self.until_pause.saturating_sub(bytes);
            self.received.fetch_add(bytes, Ordering::Relaxed);
        }
        read
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Wire<T> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.inner).poll_write(cx, buf);
        if written.is_ready() && !self.is_asked {
            self.is_asked = true;
            // The same task waits to read.
            cx.waker().wake_by_ref();
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }
}

/// Why a call failed below HTTP. It is inside the `surf::Error` of `send`, and inside the `io::Error` of a body read.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct WireError {
    /// What kind of failure.
    pub kind: WireErrorKind,
    /// A sentence without a full stop.
    pub message: String,
}

/// The kinds of [`WireError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WireErrorKind {
    /// The name could not be looked up, or not in time.
    Dns,
    /// Every address refused the connection.
    Refused,
    /// No connection for another cause, or not in time.
    Connect,
    /// This process has no file descriptor left for a connection. The other side may be well.
    Overload,
    /// The TLS handshake failed, or the other side ended TLS with an alert.
    Tls,
    /// The answer is not HTTP, or its body ended early.
    Malformed,
    /// The connection broke.
    Io,
}

impl WireError {
    /// What went wrong in a call, if it went wrong below HTTP.
    pub fn of_call(error: &surf::Error) -> Option<&Self> {
        error.downcast_ref()
    }

    /// What went wrong while a response's body was read.
    pub fn of_read(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }

    fn new(kind: WireErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }

    /// For a connection that could not be opened because of `cause`.
    fn unopened(kind: WireErrorKind, message: String, cause: &io::Error) -> Self {
        let is_ours = matches!(Errno::from_io_error(cause), Some(Errno::MFILE | Errno::NFILE));
        Self::new(if is_ours { WireErrorKind::Overload } else { kind }, message)
    }

    /// Before the end of a head. `received` says whether anything came.
    fn in_head(error: &hyper::Error, received: bool) -> Self {
        if let Some(broken) = Self::of_stream(error, "await the answer") {
            return broken;
        }
        let message = if error.is_parse_too_large() {
            "the head of the answer is too large".into()
        } else if received && error.is_incomplete_message() {
            "the connection closed within the head of the answer".into()
        } else if received || error.is_parse() {
            format!("the answer is not HTTP: {error}")
        } else {
            return Self::new(WireErrorKind::Io, "the connection closed before an answer");
        };
        Self::new(WireErrorKind::Malformed, message)
    }

    /// In a body.
    fn in_body(error: &hyper::Error) -> Self {
        if let Some(broken) = Self::of_stream(error, "read the body") {
            return broken;
        }
        let message = match cause(error) {
            Some(cause) if cause.kind() != io::ErrorKind::UnexpectedEof => format!("the body is not HTTP: {cause}"),
            _ => "the body ended early".into(),
        };
        Self::new(WireErrorKind::Malformed, message)
    }

    /// If the stream failed, and not hyper's parser.
    fn of_stream(error: &hyper::Error, doing: &str) -> Option<Self> {
        let cause = cause(error)?;
        if let Some(message) = tls::of_io(cause) {
            return Some(Self::new(WireErrorKind::Tls, message));
        }
        // hyper's decoders report invalid bodies by these kinds.
        let is_decoders = matches!(
            cause.kind(),
            io::ErrorKind::UnexpectedEof | io::ErrorKind::InvalidData | io::ErrorKind::InvalidInput
        );
        (!is_decoders).then(|| Self::new(WireErrorKind::Io, format!("{doing}: {cause}")))
    }
}

/// The `io::Error` behind hyper's.
fn cause(error: &hyper::Error) -> Option<&io::Error> {
    successors(error.source(), |&error| error.source()).find_map(|error| error.downcast_ref())
}

#[cfg(test)]
mod tests {
    use futures_util::{AsyncReadExt, AsyncWriteExt, FutureExt, TryStreamExt, io::Cursor, stream};

    use super::*;

    #[test]
    fn nothing_is_read_before_the_request_is_written() {
        let mut stream = Wire::new(Cursor::new(b"request, answer".to_vec()), Arc::default());
        let mut answer = String::new();
        assert!(stream.read_to_string(&mut answer).now_or_never().is_none());
        stream.write_all(b"request").now_or_never().unwrap().unwrap();
        stream.read_to_string(&mut answer).now_or_never().unwrap().unwrap();
        assert_eq!(answer, ", answer");
    }

    #[test]
    fn reading_pauses_for_other_work() {
        let received = Arc::default();
        let mut stream = Wire::new(Cursor::new(vec![0; 2 * PACE + 1]), Arc::clone(&received));
        stream.write_all(&[0]).now_or_never().unwrap().unwrap();
        let mut half = vec![0; PACE];
        for _ in 0..2 {
            stream.read_exact(&mut half).now_or_never().unwrap().unwrap();
            assert!(stream.read(&mut [0]).now_or_never().is_none());
        }
        assert_eq!(received.load(Ordering::Relaxed), 2 * PACE);
    }

    #[test]
    fn tls_that_ends_without_a_last_message_is_the_end_of_the_stream() {
        let cut_off = stream::iter([Ok(&b"answer"[..]), Err(io::ErrorKind::UnexpectedEof.into())]).into_async_read();
        let mut stream = Wire { is_asked: true, ..Wire::new(cut_off, Arc::default()) };
        let mut answer = String::new();
        stream.read_to_string(&mut answer).now_or_never().unwrap().unwrap();
        assert_eq!(answer, "answer");
    }

    #[test]
    fn too_many_open_files_are_reported_as_overload() {
        let kind = |errno: Errno| WireError::unopened(WireErrorKind::Connect, String::new(), &errno.into()).kind;
        assert_eq!([Errno::MFILE, Errno::NFILE].map(kind), [WireErrorKind::Overload; 2]);
        assert_eq!(kind(Errno::HOSTUNREACH), WireErrorKind::Connect);
    }
}
