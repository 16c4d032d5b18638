//! One connection of a server: hyper parses and frames, the app answers.

use std::{
    convert::Infallible,
    io::{self, IoSlice},
    net::{Shutdown, SocketAddr},
    panic::AssertUnwindSafe,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use async_std::{future::timeout, net::TcpStream, task};
use futures_rustls::TlsAcceptor;
use futures_util::{
    AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, FutureExt,
    future::{BoxFuture, Either, Shared, select},
};
use http_body_util::BodyExt;
use hyper::{
    body::{Body, Incoming},
    header::{HOST, HeaderMap, HeaderValue},
    http::uri::{Authority, Uri},
    server::conn::http1,
    service::service_fn,
};
use prometheus_client::metrics::counter::Counter;
use smol_hyper::rt::{FuturesIo, SmolTimer};
use socket2::SockRef;
use tide::http::{Method, Request, Response, StatusCode, Url, Version};

use super::{
    BoxStream,
    convert::{Outgoing, copy_in, copy_out, incoming},
    options::{Connections, ServeOptions},
    slots::{Answering, Slot},
    tls::broken_handshake,
};

/// The first byte of a TLS connection: the type of a handshake record.
const HANDSHAKE: u8 = 0x16;
/// Maximum size of a request's head, bytes. A longer one is answered 431.
const MAX_HEAD: usize = 64 * 1024;
/// Maximum number of unsent bytes that the kernel holds. Otherwise it would hold megabytes for each client. It would also
/// report progress only once in a megabyte, which is too rare for the write timeout on a slow line.
const MAX_UNSENT: u32 = 512 * 1024;
/// Time for the head of a request over the limit.
const REFUSED_HEADER_TIMEOUT: Duration = Duration::from_millis(200);
/// How long a client may take to read a last answer and to close.
const LINGER: Duration = Duration::from_millis(500);
/// Most bytes read from a client whose request is not wanted.
const MAX_UNWANTED: u64 = 1024 * 1024;

/// Resolves once shutdown began.
type Stop = Shared<BoxFuture<'static, ()>>;
type App = Box<dyn Fn(Request) -> BoxFuture<'static, tide::http::Result<Response>> + Send + Sync>;

/// What all connections share.
pub(super) struct Handler {
    pub(super) app: App,
    pub(super) options: Box<dyn Fn() -> ServeOptions + Send + Sync>,
    pub(super) metrics: Connections,
}

/// What a connection may do.
#[derive(Clone)]
pub(super) struct Terms {
    /// Ends the connection after the current answer.
    pub(super) stop: Stop,
    /// Without it, the connection gets one answer.
    pub(super) keep_alive: bool,
    /// The answer is 503, except on paths that are always answered.
    pub(super) over_limit: bool,
}

/// Serves one connection to its end.
pub(super) async fn run(handler: Arc<Handler>, socket: TcpStream, slot: Arc<Slot>, terms: Terms) {
    // If this fails, the client is gone.
    let (Ok(peer), Ok(local)) = (socket.peer_addr(), socket.local_addr()) else { return };
    // Answers are written in large pieces, so there is no reason to wait for more data before sending. If an option can't
    // be set, the connection is slower or takes more memory.
    let _ = socket.set_nodelay(true);
    let _ = SockRef::from(&socket).set_tcp_notsent_lowat(MAX_UNSENT);
    let mut options = (handler.options)();
    if terms.over_limit {
        options.header_timeout = REFUSED_HEADER_TIMEOUT;
    }
    let opened = select(open(&socket, &options).boxed(), terms.stop.clone()).await;
    let Either::Left((Some(stream), _)) = opened else { return };
    let (timeout, stalled) = (options.write_timeout, handler.metrics.stalled.clone());
    let wire = Wire { inner: stream, slot: Arc::clone(&slot), timeout, timer: None, stalled };
    let service = service_fn(|request| {
        let (handler, answering) = (Arc::clone(&handler), slot.begin());
        let request = convert(request, peer, local);
        async move { Ok::<_, Infallible>(handler.answer(request, terms.over_limit, answering).await) }.boxed()
    });
    let mut connection = http1::Builder::new()
        .timer(SmolTimer::new())
        .header_read_timeout(options.header_timeout)
        .max_buf_size(MAX_HEAD)
        .max_header_size(MAX_HEAD)
        .writev(true)
        .keep_alive(terms.keep_alive)
        .serve_connection(FuturesIo::new(wire), service);
    let result = match select(&mut connection, terms.stop).await {
        Either::Left((result, _)) => result,
        Either::Right(((), connection)) => {
            Pin::new(&mut *connection).graceful_shutdown();
            connection.await
        }
    };
    let last_answer = match result {
        Ok(()) => String::new(),
        Err(error) => {
            log::debug!("a connection ended: {error}");
            let refusal = Refusal::of_head(&error, terms.over_limit).filter(|_| slot.is_idle());
            // Otherwise, the client can't read an answer.
            let Some(refusal) = refusal else { return };
            refusal.into_text(&(handler.options)())
        }
    };
    close(connection.into_parts().io.into_inner().inner, &socket, &last_answer).await;
}

/// The stream for requests: TLS if there is a certificate. `None` if the client made no valid handshake in time.
async fn open(socket: &TcpStream, options: &ServeOptions) -> Option<BoxStream> {
    let Some(tls) = &options.tls else { return Some(Box::new(socket.clone())) };
    let handshake = async {
        let mut first = [0];
        if socket.peek(&mut first).await? == 1 && first != [HANDSHAKE] {
            return Ok(None);
        }
        TlsAcceptor::from(tls.clone()).accept(socket.clone()).await.map(Some)
    };
    let answer = match timeout(options.header_timeout, handshake).await {
        Ok(Ok(Some(stream))) => return Some(Box::new(stream)),
        Ok(Ok(None)) => {
            Refusal::bad_request("this port speaks HTTPS, and the request came as plain HTTP; use https://")
                .into_text(options)
        }
        Ok(Err(error)) => {
            log::debug!("no TLS with {:?}: {}", socket.peer_addr(), broken_handshake(&error));
            String::new()
        }
        Err(_) => return None,
    };
    // After a failed handshake, the client has to read the TLS alert that says why.
    close(Box::new(socket.clone()), socket, &answer).await;
    None
}

/// Writes a last answer, if there is one, and closes the connection.
///
/// It reads on until the client closes too. A socket that is closed with unread bytes is reset, and the client may then
/// lose the answer.
async fn close(mut stream: BoxStream, socket: &TcpStream, answer: &str) {
    let closing = async {
        stream.write_all(answer.as_bytes()).await?;
        // This ends TLS. It leaves a TCP stream open.
        stream.close().await?;
        socket.shutdown(Shutdown::Write)?;
        futures_util::io::copy(socket.take(MAX_UNWANTED), &mut futures_util::io::sink()).await
    };
    // A client that is gone, or does not read, has no use for more.
    let _ = timeout(LINGER, closing).await;
}

impl Handler {
    async fn answer(
        &self,
        request: Result<Request, Refusal>,
        over_limit: bool,
        answering: Answering,
    ) -> hyper::Response<Outgoing<Answering>> {
        let response = match request {
            Ok(request) if over_limit && !self.always_answers(&request) => Err(Refusal::over_limit()),
            Ok(request) => self.ask(request).await,
            Err(refusal) => Err(refusal),
        };
        let mut response = response.unwrap_or_else(|refusal| refusal.into_response(&(self.options)()));
        let mut converted = hyper::Response::new(Outgoing { body: response.take_body(), _guard: answering });
        *converted.status_mut() =
            hyper::StatusCode::from_u16(response.status().into()).unwrap_or(hyper::StatusCode::INTERNAL_SERVER_ERROR);
        *converted.headers_mut() = copy_out(response.as_ref());
        converted
    }

    fn always_answers(&self, request: &Request) -> bool {
        matches!(request.method(), Method::Get | Method::Head)
            && (self.options)().always_answered.contains(&request.url().path())
    }

    /// The app's answer. A handler that panics fails its own request only.
    async fn ask(&self, request: Request) -> Result<Response, Refusal> {
        let what = format!("{} {}", request.method(), request.url().path());
        let error = match AssertUnwindSafe((self.app)(request)).catch_unwind().await {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(error)) => error.to_string(),
            // The panic itself is on stderr.
            Err(_) => "the handler panicked".to_owned(),
        };
        log::error!("{what}: {error}");
        let message = "the request could not be answered; the log says why";
        Err(Refusal { status: StatusCode::InternalServerError, code: "internal", message: message.into() })
    }
}

/// The request for the app. A refusal does not repeat the Host or the target, because they may hold a password.
fn convert(request: hyper::Request<Incoming>, peer: SocketAddr, local: SocketAddr) -> Result<Request, Refusal> {
    let (mut head, body) = request.into_parts();
    // Methods are case-sensitive, but `http_types` ignores their case. CONNECT is for proxies.
    let method = head.method.as_str().parse::<Method>().ok();
    let method = method.filter(|known| known.as_ref() == head.method.as_str() && *known != Method::Connect);
    let method = method.ok_or_else(|| Refusal {
        status: StatusCode::MethodNotAllowed,
        code: "method_not_allowed",
        message: format!("method {} does not exist here", head.method),
    })?;
    let host = host(&head.headers)?;
    if host.is_none() && head.version > hyper::Version::HTTP_10 {
        return Err(Refusal::bad_request("the request has no Host"));
    }
    // A target with a host of its own overrides the Host header (RFC 9112, section 3.2.2).
    if let Some(value) = head.uri.authority().and_then(|authority| HeaderValue::try_from(authority.as_str()).ok()) {
        head.headers.insert(HOST, value);
    }
    let mut converted = Request::new(method, url(&head.uri, host.as_ref(), local)?);
    if !body.is_end_stream() {
        converted.set_body(incoming(body.map_err(io::Error::other)));
    }
    copy_in(&head.headers, converted.as_mut());
    converted.set_peer_addr(Some(peer));
    converted.set_local_addr(Some(local));
    // Only this version says something about the client: some proxies still use it.
    converted.set_version((head.version == hyper::Version::HTTP_10).then_some(Version::Http1_0));
    Ok(converted)
}

/// The Host, or none if the request has none. A second or an invalid one is refused.
fn host(headers: &HeaderMap) -> Result<Option<Authority>, Refusal> {
    let mut all = headers.get_all(HOST).iter();
    let Some(first) = all.next() else { return Ok(None) };
    let valid = Authority::try_from(first.as_bytes()).ok().filter(|host| !host.as_str().contains('@'));
    if valid.is_none() {
        let message = "the Host is invalid: it has to be a name or an address, with a port or without, and no user";
        return Err(Refusal::bad_request(message));
    }
    if all.next().is_some() {
        return Err(Refusal::bad_request("the request has more than one Host"));
    }
    Ok(valid)
}

fn url(target: &Uri, host: Option<&Authority>, local: SocketAddr) -> Result<Url, Refusal> {
    let authority = target.authority().or(host).map_or_else(|| local.to_string(), ToString::to_string);
    // The target of `OPTIONS *` is no path.
    let path = target.path_and_query().map_or("", |path| path.as_str()).trim_start_matches('*');
    Url::parse(&format!("http://{authority}{path}"))
        .map_err(|error| Refusal::bad_request(format!("the request target or its Host is invalid: {error}")))
}

/// An answer that does not come from the app: JSON with a code and a sentence.
#[derive(Debug)]
struct Refusal {
    status: StatusCode,
    code: &'static str,
    message: String,
}

impl Refusal {
    fn bad_request(message: impl Into<String>) -> Self {
        Self { status: StatusCode::BadRequest, code: "invalid_query", message: message.into() }
    }

    fn over_limit() -> Self {
        let message = "too many connections are open; try again later".into();
        Self { status: StatusCode::ServiceUnavailable, code: "internal", message }
    }

    /// For a head that hyper could not read, or that did not come in time over the limit. None if the error has another
    /// cause.
    fn of_head(error: &hyper::Error, over_limit: bool) -> Option<Self> {
        if error.is_parse_too_large() {
            let refusal = Self::bad_request("the head of the request is too large");
            return Some(Self { status: StatusCode::RequestHeaderFieldsTooLarge, ..refusal });
        }
        if error.is_parse() {
            return Some(Self::bad_request(format!("the request is not HTTP: {error}")));
        }
        (over_limit && error.is_timeout()).then(Self::over_limit)
    }

    fn into_response(self, options: &ServeOptions) -> Response {
        let mut response = Response::new(self.status);
        response.set_body(self.body());
        response.insert_header("content-type", "application/json; charset=utf-8");
        response.insert_header("cache-control", "no-store");
        response.insert_header("x-content-type-options", "nosniff");
        if self.status == StatusCode::MethodNotAllowed {
            response.insert_header("allow", "GET, HEAD");
        }
        for (name, value) in &options.refusal_headers {
            response.insert_header(*name, value);
        }
        response
    }

    /// The whole answer as text, for a connection on which hyper does not write it.
    fn into_text(self, options: &ServeOptions) -> String {
        let body = self.body();
        let response = self.into_response(options);
        let status = response.status();
        let mut head = format!("HTTP/1.1 {status} {}\r\n", status.canonical_reason());
        for (name, value) in &response {
            head.extend([name.as_str(), ": ", value.as_str(), "\r\n"]);
        }
        head + &format!("connection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len())
    }

    fn body(&self) -> String {
        serde_json::json!({"error": self.code, "message": self.message}).to_string()
    }
}

/// A stream as hyper writes to it.
///
/// It fails if the client takes nothing for too long. And it hides what hyper writes while no request is in progress:
/// that can only be hyper's own answer to an invalid head, which has no body. The connection sends a better one.
struct Wire<T> {
    inner: T,
    slot: Arc<Slot>,
    timeout: Duration,
    /// Runs while the client takes nothing.
    timer: Option<BoxFuture<'static, ()>>,
    /// Counts clients that took nothing for too long.
    stalled: Counter,
}

impl<T> Wire<T> {
    fn limit_wait<R>(&mut self, cx: &mut Context<'_>, progress: Poll<io::Result<R>>) -> Poll<io::Result<R>> {
        if progress.is_ready() {
            self.timer = None;
            return progress;
        }
        let timer = self.timer.get_or_insert_with(|| task::sleep(self.timeout).boxed());
        ready!(timer.poll_unpin(cx));
        self.stalled.inc();
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client does not read its answer")))
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Wire<T> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_read(cx, buf)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Wire<T> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if self.slot.is_idle() {
            return Poll::Ready(Ok(bufs.iter().map(|buf| buf.len()).sum()));
        }
        let written = Pin::new(&mut self.inner).poll_write_vectored(cx, bufs);
        self.limit_wait(cx, written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // TLS buffers what it writes, and waits for the client here.
        let flushed = Pin::new(&mut self.inner).poll_flush(cx);
        if let Poll::Ready(Ok(())) = flushed {
            self.slot.flushed();
        }
        self.limit_wait(cx, flushed)
    }

    /// Does nothing: the connection closes the stream, after a last answer of its own.
    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::AsyncWriteExt;

    use super::*;
    use crate::http::slots::Slots;

    /// Accepts all data, like the buffer of a TLS connection, but never sends it.
    struct NeverSends;

    impl AsyncWrite for NeverSends {
        fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
            Poll::Ready(Ok(buf.len()))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Pending
        }

        fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Pending
        }
    }

    #[test]
    fn a_flush_that_never_ends_is_a_timeout() {
        let slot = Arc::new(Arc::new(Slots::default()).take(1).unwrap());
        let _answering = slot.begin();
        let stalled = Counter::default();
        let mut wire =
            Wire { inner: NeverSends, slot, timeout: Duration::from_millis(10), timer: None, stalled: stalled.clone() };
        task::block_on(async {
            wire.write_all(b"answer").await.unwrap();
            assert_eq!(wire.flush().await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        });
        assert_eq!(stalled.get(), 1);
    }
}
