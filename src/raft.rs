//! Asks a node's Raft port who the members of the cluster are, and which Raft group has which keys.
//!
//! The port speaks gRPC: HTTP/2 with protobuf messages.

#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use async_std::{future::timeout, task};
use bytes::Bytes;
use bytesize::ByteSize;
use futures_util::{
    FutureExt,
    future::{BoxFuture, Either, select, try_join},
};
use h2::client::SendRequest;
use hyper::{
    HeaderMap, Request,
    header::{CONTENT_TYPE, TE},
};
use percent_encoding::percent_decode;
use prost::Message;
use tokio_util::compat::FuturesAsyncReadCompatExt;
use url::Url;

use crate::{
    config::{PeerEntry, quote},
    http::{self, BoxStream, Trust, WireError},
    text::escape,
};

/// gRPC puts five bytes before each message: 0 (not compressed), and the message's length.
const PREFIX: usize = 5;
/// An empty message. All our requests are empty.
const EMPTY: Bytes = Bytes::from_static(&[0; PREFIX]);
/// HTTP/2 begins each frame with this many bytes.
const FRAME_HEAD: usize = 9;
/// How much a node may send before we read it. With h2's default of 64 KiB, a distant node needs seconds for all its
/// routes.
const WINDOW: u32 = 1 << 20;
/// Most bytes of an answer's headers.
const MAX_HEADERS: u32 = 64 << 10;
/// Most characters that an error shows of a node's message.
const MAX_SHOWN: usize = 300;
/// The gRPC status UNIMPLEMENTED.
const UNIMPLEMENTED: u32 = 12;
/// Real groups have fewer than ten members.
const MAX_MEMBERS: usize = 1000;
/// An empty route has 2 bytes in the answer, but about 80 in memory.
const MAX_ROUTES: usize = 500_000;

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The node's id. It is not empty, but may contain any character.
    pub id: String,
    /// `host:port` of its Raft port.
    pub address: String,
}

/// Which Raft group has the keys from `start` to before `end`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The id that a row's `bucket_id` contains.
    pub id: u64,
    /// The first key.
    pub start: Vec<u8>,
    /// The key after the last one. None: no limit.
    pub end: Option<Vec<u8>>,
    /// The Raft group.
    pub group: u64,
    /// False while the route is moved or split.
    pub is_active: bool,
    /// The route that was split to get this one. 0: none.
    pub parent: u64,
    /// When it was split, Unix milliseconds. 0: never.
    pub split_unix_ms: i64,
}

/// A Raft group, as one of its members knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Group {
    /// The id of the node that leads it. Empty during an election.
    pub(crate) leader: String,
    /// All members, and whether each is a learner. A learner has no vote, and can't lead.
    pub(crate) members: Vec<(Member, bool)>,
}

/// Why a node's Raft port gave no usable answer. The message is short, and safe to print.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RaftError {
    /// The address to ask, in quotes, is not `host:port`.
    #[error("{0} is not host:port")]
    Address(String),
    /// There is no connection: refused, the name was not found, or not in time.
    #[error(transparent)]
    Connect(#[from] WireError),
    /// The answer was not complete in this time.
    #[error("no answer within {}", humantime::format_duration(*.0))]
    Timeout(Duration),
    /// It speaks HTTP/1.1, TLS or something else.
    #[error("it does not speak gRPC; is it the Raft port?")]
    NotGrpc,
    /// The connection or the call ended before the answer did.
    #[error("the connection broke: {0}")]
    Broken(String),
    /// It speaks gRPC, but does not know this method.
    #[error("it does not know {0}; is it the Raft port of an elastickv node?")]
    UnknownMethod(&'static str),
    /// Any other gRPC status than OK.
    #[error("gRPC status {code}: {message}")]
    Status {
        /// The gRPC status.
        code: u32,
        /// What the node says about it.
        message: String,
    },
    /// The answer is larger than this number of bytes.
    #[error("the answer is over {}", ByteSize(*.0 as u64))]
    TooLarge(usize),
    /// The answer is complete, but not usable.
    #[error("the answer is invalid: {0}")]
    Invalid(String),
}

impl From<h2::Error> for RaftError {
    fn from(error: h2::Error) -> Self {
        match error.reason() {
            // h2 found something that is not HTTP/2.
            Some(_) if error.is_library() => Self::NotGrpc,
            // The error's own text may repeat kilobytes that the other side sent.
            Some(reason) => Self::Broken(format!("{reason:?}")),
            None => Self::Broken(error.to_string()),
        }
    }
}

impl From<prost::DecodeError> for RaftError {
    fn from(error: prost::DecodeError) -> Self {
        Self::Invalid(error.to_string())
    }
}

/// Asks the node at `address` (`host:port`) for the members of its Raft group, and waits at most `within`.
///
/// An answer without members, or with a member whose id or address is missing, is an error. Some nodes do not know all
/// members yet. Another node may know them, and a member that is silently left out would not be missed.
pub async fn members(address: &str, within: Duration) -> Result<Vec<Member>, RaftError> {
    let members = ask(address, within, &CONFIGURATION, read_members).await?;
    Ok(members.into_iter().map(|(member, _)| member).collect())
}

/// Asks the node at `address` (`host:port`) about the Raft group that has this port, and waits at most `within`.
pub(crate) async fn group(address: &str, within: Duration) -> Result<Group, RaftError> {
    let leader = ask(address, within, &STATUS, |message| Ok(Status::decode(message)?.leader_id));
    let (leader, members) = try_join(leader, ask(address, within, &CONFIGURATION, read_members)).await?;
    Ok(Group { leader, members })
}

/// Asks the node at `address` (`host:port`) for all routes, and waits at most `within`.
pub async fn routes(address: &str, within: Duration) -> Result<Vec<Route>, RaftError> {
    ask(address, within, &LIST_ROUTES, read_routes).await
}

/// A gRPC method without parameters.
struct Method {
    /// Service and name.
    path: &'static str,
    /// Most bytes of its answer.
    max_answer: usize,
}

const STATUS: Method = Method { path: "RaftAdmin/Status", max_answer: 64 << 10 };
const CONFIGURATION: Method = Method { path: "RaftAdmin/Configuration", max_answer: 1 << 20 };
const LIST_ROUTES: Method = Method { path: "Distribution/ListRoutes", max_answer: 16 << 20 };

#[derive(prost::Message)]
struct Status {
    #[prost(string, tag = "2")]
    leader_id: String,
}

#[derive(prost::Message)]
struct Configuration {
    #[prost(message, repeated, tag = "1")]
    servers: Vec<Server>,
}

#[derive(prost::Message)]
struct Server {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(string, tag = "2")]
    address: String,
    #[prost(string, tag = "3")]
    suffrage: String,
}

fn read_members(message: &[u8]) -> Result<Vec<(Member, bool)>, RaftError> {
    let servers = Configuration::decode(message)?.servers;
    if servers.is_empty() {
        return Err(RaftError::Invalid("it has no members; the node may not have joined the cluster yet".into()));
    }
    if servers.len() > MAX_MEMBERS {
        return Err(RaftError::Invalid(format!("it has more than {MAX_MEMBERS} members")));
    }
    let member = |Server { id, address, suffrage }| {
        if id.is_empty() {
            return Err(RaftError::Invalid(format!("the member at {} has no id", quote(&address))));
        }
        if url_of(&address).is_none() {
            let message = format!("the address of member {} is {}, not host:port", quote(&id), quote(&address));
            return Err(RaftError::Invalid(message));
        }
        Ok((Member { id, address }, suffrage == "learner"))
    };
    servers.into_iter().map(member).collect()
}

#[derive(prost::Message)]
struct RouteList {
    #[prost(message, repeated, tag = "2")]
    routes: Vec<RouteDescriptor>,
}

/// Counts the routes of a [`RouteList`]. This needs no memory, because `()` has no size.
#[derive(prost::Message)]
struct RouteCount {
    #[prost(message, repeated, tag = "2")]
    routes: Vec<()>,
}

#[derive(prost::Message)]
struct RouteDescriptor {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(bytes = "vec", tag = "2")]
    start: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    end: Vec<u8>,
    #[prost(uint64, tag = "4")]
    group: u64,
    /// 1: active.
    #[prost(int32, tag = "5")]
    state: i32,
    #[prost(uint64, tag = "6")]
    parent: u64,
    /// A timestamp whose upper 48 bits are Unix milliseconds.
    #[prost(uint64, tag = "7")]
    split_at: u64,
}

fn read_routes(message: &[u8]) -> Result<Vec<Route>, RaftError> {
    if RouteCount::decode(message)?.routes.len() > MAX_ROUTES {
        return Err(RaftError::Invalid(format!("it has more than {MAX_ROUTES} routes")));
    }
    let route = |RouteDescriptor { id, start, end, group, state, parent, split_at }| {
        let end = Some(end).filter(|end| !end.is_empty());
        Route { id, start, end, group, is_active: state == 1, parent, split_unix_ms: (split_at >> 16).cast_signed() }
    };
    Ok(RouteList::decode(message)?.routes.into_iter().map(route).collect())
}

/// Calls `method` at `address`. `read` reads the answer on another thread, because this takes long for a large one.
///
/// The future is boxed because it has about 7 KB. Otherwise, the futures of all callers would grow by that much.
fn ask<'a, T: Send + 'static>(
    address: &'a str,
    within: Duration,
    method: &'a Method,
    read: fn(&[u8]) -> Result<T, RaftError>,
) -> BoxFuture<'a, Result<T, RaftError>> {
    async move {
        let end = Instant::now() + within;
        let url = url_of(address).ok_or_else(|| RaftError::Address(quote(address)))?;
        let stream = http::open(&url, None, within, &Trust::default()).await?;
        let answer = async {
            let body = exchange(stream, &url, method).await?;
            task::spawn_blocking(move || read(message(&body)?)).await
        };
        let left = end.saturating_duration_since(Instant::now());
        timeout(left, answer).await.unwrap_or(Err(RaftError::Timeout(within)))
    }
    .boxed()
}

/// `http://host:port/`, if `address` is `host:port`.
fn url_of(address: &str) -> Option<Url> {
    let entry = address.parse::<PeerEntry>().ok()?;
    (!address.contains("://")).then_some(entry.url)
}

/// Sends a request and returns the body of the answer.
async fn exchange(stream: BoxStream, url: &Url, method: &Method) -> Result<Vec<u8>, RaftError> {
    let received = Arc::new(AtomicUsize::new(0));
    let answering = async {
        let (sender, connection) = h2::client::Builder::new()
            .enable_push(false)
            .max_header_list_size(MAX_HEADERS)
            .initial_window_size(WINDOW)
            .initial_connection_window_size(WINDOW)
            .handshake(http::Wire::new(stream, Arc::clone(&received)).compat())
            .await?;
        match select(pin!(call(sender, url, method)), connection).await {
            Either::Left((answer, _)) => answer,
            // `select` has dropped the connection. Without this, the call might not notice its end, and wait forever.
            Either::Right((_, answer)) => answer.await,
        }
    };
    let answer = answering.await;
    // A gRPC server sends a frame as soon as we connect. A TLS server closes the connection before that.
    let has_greeted = received.load(Ordering::Relaxed) >= FRAME_HEAD;
    answer.map_err(|error| if has_greeted { error } else { RaftError::NotGrpc })
}

async fn call(sender: SendRequest<Bytes>, url: &Url, method: &Method) -> Result<Vec<u8>, RaftError> {
    let request = Request::post(format!("{url}{}", method.path))
        .header(CONTENT_TYPE, "application/grpc")
        .header(TE, "trailers")
        .header("grpc-accept-encoding", "identity")
        .body(())
        .map_err(|error| RaftError::Address(error.to_string()))?;
    let (answer, mut request) = sender.ready().await?.send_request(request, false)?;
    request.send_data(EMPTY, true)?;
    let (head, mut incoming) = answer.await?.into_parts();
    if !head.headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc")) {
        return Err(RaftError::NotGrpc);
    }
    let mut body = Vec::new();
    while let Some(data) = incoming.data().await {
        let data = data?;
        incoming.flow_control().release_capacity(data.len())?;
        if body.len() + data.len() > PREFIX + method.max_answer {
            return Err(RaftError::TooLarge(method.max_answer));
        }
        body.extend_from_slice(&data);
    }
    // An error without a body has its status in the head.
    check_status(&incoming.trailers().await?.unwrap_or(head.headers), method)?;
    Ok(body)
}

fn check_status(trailers: &HeaderMap, method: &Method) -> Result<(), RaftError> {
    let status = trailers.get("grpc-status").and_then(|status| status.to_str().ok()?.parse().ok());
    match status {
        Some(0) => Ok(()),
        Some(UNIMPLEMENTED) => Err(RaftError::UnknownMethod(method.path)),
        Some(code) => {
            let message = trailers.get("grpc-message").map_or(&b""[..], |message| message.as_bytes());
            let message = percent_decode(message).decode_utf8_lossy();
            Err(RaftError::Status { code, message: escape(&message).chars().take(MAX_SHOWN).collect() })
        }
        None => Err(RaftError::Invalid("it has no gRPC status".into())),
    }
}

/// The message in a body.
fn message(body: &[u8]) -> Result<&[u8], RaftError> {
    match body.split_first_chunk::<PREFIX>() {
        Some(([0, length @ ..], message)) if u32::from_be_bytes(*length) as usize == message.len() => Ok(message),
        _ => Err(RaftError::Invalid("it is not one uncompressed message".into())),
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io,
        pin::Pin,
        task::{Context, Poll},
    };

    use futures_util::{AsyncRead, AsyncWrite, FutureExt};

    use super::*;

    /// Sends nothing, and breaks when this many bytes are written.
    struct Breaks(usize);

    impl AsyncRead for Breaks {
        fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut [u8]) -> Poll<io::Result<usize>> {
            Poll::Pending
        }
    }

    impl AsyncWrite for Breaks {
        fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
            let written = buf.len().min(self.0);
            self.0 -= written;
            Poll::Ready(if written > 0 { Ok(written) } else { Err(io::ErrorKind::ConnectionReset.into()) })
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    #[test]
    fn a_connection_that_breaks_while_we_write_is_noticed_at_once() {
        let url = url_of("192.0.2.1:50051").unwrap();
        let method = Method { path: "Service/Method", max_answer: 0 };
        for written in 0..100 {
            let answer = exchange(Box::new(Breaks(written)), &url, &method).now_or_never();
            assert!(matches!(answer, Some(Err(RaftError::NotGrpc))), "after {written} bytes: {answer:?}");
        }
    }

    #[test]
    fn the_number_of_routes_is_limited() {
        // Field 2 with an empty message.
        let routes = |count| read_routes(&[0x12, 0].repeat(count)).map(|routes| routes.len()).ok();
        assert_eq!([MAX_ROUTES, MAX_ROUTES + 1].map(routes), [Some(MAX_ROUTES), None]);
    }
}
