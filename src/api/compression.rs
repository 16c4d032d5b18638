//! Compresses large answers for clients that ask for it.
//!
//! An answer that is in memory is compressed as a whole: equal requests can then share it, and a slow client holds only the
//! compressed bytes. One that is still being made, such as an export, is compressed while it is sent.

use std::{
    collections::HashMap,
    io,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use async_lock::OnceCell;
use async_std::task;
use bytes::Bytes;
use futures_util::{AsyncRead, AsyncReadExt, StreamExt, TryStreamExt, stream};
use tide::{
    Body, Next, Request, Response, StatusCode,
    http::{
        Headers,
        headers::{CONTENT_ENCODING, VARY},
    },
};

use super::{EXPORT_PATH, State, access, active};
use crate::{
    compare::COMPARE_PATH,
    daemon::Rights,
    http::Encoding,
    nodes::Limits,
    query::{COMMANDS_PATH, FINDINGS_PATH, SIGNALS_PATH},
    questions::MATRIX_PATH,
    replication::HISTORY_PATH,
};

/// Answers that can be large. Those about sessions and the configuration must never be here, because the size of a compressed answer
/// can give away a secret in it. Errors repeat what a caller has sent, so they stay plain, too.
const ROUTES: &[&str] =
    &[MATRIX_PATH, COMPARE_PATH, EXPORT_PATH, COMMANDS_PATH, SIGNALS_PATH, FINDINGS_PATH, HISTORY_PATH];

/// A smaller answer fits into one packet anyway. Bytes.
const SMALL: usize = 1024;

/// Memory is reserved for this part of the plain size, and corrected afterwards. A matrix shrinks to a sixth.
const EXPECTED_PART: u64 = 4;

/// Bytes of a streamed answer that are compressed before other tasks may run. This takes a few milliseconds.
const PIECE: usize = 256 << 10;

/// The answers that are being made.
#[derive(Default)]
pub(super) struct Compression(Mutex<HashMap<Key, Weak<Shared>>>);

/// Requests with the same key get the same answer.
#[derive(PartialEq, Eq, Hash)]
struct Key {
    /// The address in memory of the configuration. Each waiting request keeps it, so no other one has the same address.
    active: usize,
    path: String,
    query: Option<String>,
    rights: Rights,
    encoding: Encoding,
}

/// The first request makes the answer. If its client disconnects, the next one takes over. `None`: the answer is not in memory, or
/// there is no memory for it, so each request needs its own.
type Shared = OnceCell<Option<Ready>>;

/// A whole answer.
struct Ready {
    status: StatusCode,
    headers: Headers,
    parts: Vec<Bytes>,
}

impl Compression {
    /// Runs the handler of `route`, unless an equal request already does.
    pub(super) async fn answer(&self, route: &str, request: Request<State>, next: Next<'_, State>) -> Response {
        if !ROUTES.contains(&route) {
            return next.run(request).await;
        }
        let mut response = match Encoding::wanted(request.as_ref()) {
            Some(encoding) => self.compressed(encoding, request, next).await,
            None => next.run(request).await,
        };
        response.append_header(VARY, "Accept-Encoding");
        response
    }

    async fn compressed(&self, encoding: Encoding, request: Request<State>, next: Next<'_, State>) -> Response {
        let active = active(&request);
        let (limits, shared) = (&active.snapshot.limits, self.shared(&request, encoding));
        let (mut handler, mut own) = (Some(next.run(request)), None);
        let make = async {
            let response = handler.take()?.await;
            whole(response, encoding, limits).await.map_err(|response| own = Some(*response)).ok()
        };
        if let Some(ready) = shared.get_or_init(|| make).await {
            return ready.response();
        }
        let response = match handler {
            Some(handler) => handler.await,
            None => own.unwrap_or_else(|| StatusCode::InternalServerError.into()),
        };
        streamed(response, encoding, limits)
    }

    /// Where the answer to `request` will be.
    fn shared(&self, request: &Request<State>, encoding: Encoding) -> Arc<Shared> {
        let (url, new) = (request.url(), Arc::default());
        // An export is never in memory as a whole, so nobody should wait for that of another request.
        let Some(access) = access(request).ok().filter(|_| url.path() != EXPORT_PATH) else { return new };
        let (active, query) = (Arc::as_ptr(&access.active).addr(), url.query().map(str::to_owned));
        let key = Key { active, path: url.path().to_owned(), query, rights: access.rights(), encoding };
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, shared| shared.upgrade().is_some_and(|shared| !shared.is_initialized()));
        all.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            all.insert(key, Arc::downgrade(&new));
            new
        })
    }
}

impl Ready {
    fn response(&self) -> Response {
        let mut response = Response::new(self.status);
        response.set_body(in_parts(self.parts.clone()));
        for (name, values) in &self.headers {
            response.insert_header(name, values);
        }
        response
    }
}

/// A body that is sent in these parts.
pub(super) fn in_parts(parts: Vec<Bytes>) -> Body {
    let length = parts.iter().map(Bytes::len).sum();
    Body::from_reader(stream::iter(parts).map(Ok).into_async_read(), Some(length))
}

fn is_worth_it(response: &Response) -> bool {
    response.status() == StatusCode::Ok && response.len().is_none_or(|length| length >= SMALL)
}

/// Reads an answer that is in memory, and compresses it if that is worth it. Gives any other answer back.
async fn whole(mut response: Response, encoding: Encoding, limits: &Arc<Limits>) -> Result<Ready, Box<Response>> {
    // The answer of another daemon may have a length, but it is still arriving.
    let is_here = response.error().is_none() && response.header(super::ANSWERED_BY_HEADER).is_none();
    let Some(length) = response.len().filter(|_| is_here) else { return Err(response.into()) };
    let parts = if is_worth_it(&response) {
        let Some(memory) = limits.spare(Encoding::MEMORY + length as u64 / EXPECTED_PART) else {
            return Err(response.into());
        };
        response.insert_header(CONTENT_ENCODING, encoding.as_str());
        let (core, packed) = (limits.core().await, encoding.pack(response.take_body()));
        let work = task::spawn_blocking(move || {
            let _core = core;
            task::block_on(pieces(packed, ()).try_collect()).map(|parts| memory.hold(parts))
        });
        work.await
    } else {
        response.take_body().into_bytes().await.map(|bytes| vec![bytes.into()]).map_err(io::Error::other)
    };
    let parts = parts.map_err(|error| Box::new(tide::Error::from(error).into()))?;
    let headers: &Headers = response.as_ref();
    Ok(Ready { status: response.status(), headers: headers.clone(), parts })
}

/// Compresses an answer while it is sent. Without memory for that, it is sent as it is.
fn streamed(mut response: Response, encoding: Encoding, limits: &Arc<Limits>) -> Response {
    let reserve = || limits.spare(Encoding::MEMORY + 2 * PIECE as u64);
    let Some(memory) = is_worth_it(&response).then(reserve).flatten() else { return response };
    let plain = pieces(response.take_body(), ()).and_then(async |piece| {
        task::yield_now().await;
        Ok(piece)
    });
    let packed = pieces(encoding.pack(Box::pin(plain).into_async_read()), memory);
    response.set_body(Body::from_reader(Box::pin(packed).into_async_read(), None));
    response.insert_header(CONTENT_ENCODING, encoding.as_str());
    response
}

/// What `reader` has, as soon as it has something. `guard` is dropped with it.
fn pieces<G>(reader: impl AsyncRead + Unpin, guard: G) -> impl stream::Stream<Item = io::Result<Bytes>> {
    stream::try_unfold((reader, vec![0; PIECE], guard), async |(mut reader, mut buffer, guard)| {
        let length = reader.read(&mut buffer).await?;
        Ok((length > 0).then(|| (Bytes::copy_from_slice(&buffer[..length]), (reader, buffer, guard))))
    })
}
