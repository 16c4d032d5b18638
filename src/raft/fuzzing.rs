//! Plays any bytes as the answer of a Raft port, without a socket.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use async_std::task;
use futures_util::{AsyncRead, AsyncWrite, io::Cursor};
use prost::Message;

use super::{CONFIGURATION, RaftError, Status, exchange, message, read_members, read_routes, url_of};

/// Sends its bytes once the request is written, and then closes the connection.
struct Port {
    answer: Cursor<Vec<u8>>,
    is_asked: bool,
    /// A reader must get its turn between the last byte and the end of the connection.
    has_paused: bool,
}

impl AsyncRead for Port {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        if self.is_asked {
            let read = ready!(Pin::new(&mut self.answer).poll_read(context, buffer))?;
            if read > 0 || self.has_paused {
                return Poll::Ready(Ok(read));
            }
            self.has_paused = true;
        }
        context.waker().wake_by_ref();
        Poll::Pending
    }
}

impl AsyncWrite for Port {
    fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.is_asked |= bytes.ends_with(&super::EMPTY);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// Reads the bytes as HTTP/2. If that fails, they are read as a message, so that a change need not fit the lengths of frames.
pub(crate) fn answer(bytes: &[u8]) -> bool {
    let Some(url) = url_of("node.invalid:50051") else { return false };
    let port = Port { answer: Cursor::new(bytes.to_vec()), is_asked: false, has_paused: false };
    let body = checked(task::block_on(exchange(Box::new(port), &url, &CONFIGURATION)));
    let message = body.as_deref().and_then(|body| checked(message(body))).unwrap_or(bytes);
    let (members, routes) = (checked(read_members(message)), checked(read_routes(message)));
    assert!(members.iter().flatten().all(|(member, _)| !member.id.is_empty() && url_of(&member.address).is_some()));
    let leader = checked(Status::decode(message).map_err(RaftError::from));
    members.is_some() || routes.is_some() || leader.is_some()
}

/// An error must be safe to print.
fn checked<T>(result: Result<T, RaftError>) -> Option<T> {
    result.map_err(|error| assert!(!error.to_string().contains(char::is_control), "{error:?}")).ok()
}
