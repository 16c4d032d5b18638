//! Bodies and header fields between hyper and `http_types`, which tide and surf speak.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use futures_util::{AsyncBufRead, TryStreamExt};
use http_body_util::BodyExt;
use hyper::{
    body::{Body, Frame, SizeHint},
    header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue},
};
use percent_encoding::{AsciiSet, percent_encode};
use tide::http::{self, Headers, headers as types};

/// Most bytes given to hyper at once. Larger frames need fewer system calls, but each client that does not read holds
/// one.
const FRAME: usize = 256 * 1024;

/// An `http_types` body as hyper sends it. hyper breaks the connection off if the body is shorter than its length.
#[derive(Debug)]
pub(super) struct Outgoing<G = ()> {
    pub(super) body: http::Body,
    /// Dropped with the body.
    pub(super) _guard: G,
}

impl<G: Unpin> Body for Outgoing<G> {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let mut body = Pin::new(&mut self.body);
        let buffered = ready!(body.as_mut().poll_fill_buf(cx))?;
        let bytes = Bytes::copy_from_slice(&buffered[..buffered.len().min(FRAME)]);
        body.consume(bytes.len());
        Poll::Ready((!bytes.is_empty()).then(|| Ok(Frame::data(bytes))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_empty() == Some(true)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.len().map_or_else(SizeHint::default, |length| SizeHint::with_exact(length as u64))
    }
}

/// A body from the wire as `http_types` reads it, with its length if the sender declared one.
pub(super) fn incoming<B>(body: B) -> http::Body
where
    B: Body<Data = Bytes, Error = io::Error> + Send + Sync + Unpin + 'static,
{
    let length = body.size_hint().exact().and_then(|length| usize::try_from(length).ok());
    http::Body::from_reader(body.into_data_stream().into_async_read(), length)
}

/// Replaces the fields of `to` by those of `from`, and removes the `Content-Type` that `http_types` guessed from the
/// body.
///
/// `http_types` takes only ASCII. Every other byte is percent-encoded, so that another application's cookie does not
/// cost us our own in the same field.
pub(super) fn copy_in(from: &HeaderMap, to: &mut Headers) {
    to.remove(CONTENT_TYPE.as_str());
    for (name, value) in from {
        let ascii = percent_encode(value.as_bytes(), &AsciiSet::EMPTY).to_string();
        let value = types::HeaderValue::from_bytes(ascii.into_bytes());
        if let (Ok(name), Ok(value)) = (name.as_str().parse::<types::HeaderName>(), value) {
            to.append(name, value);
        }
    }
}

/// The fields of `from`. One that can't be sent is left out, and its name is logged.
pub(super) fn copy_out(from: &Headers) -> HeaderMap {
    let mut to = HeaderMap::new();
    for (name, values) in from {
        for value in values {
            match (HeaderName::try_from(name.as_str()), HeaderValue::try_from(value.as_str())) {
                (Ok(name), Ok(value)) => _ = to.append(name, value),
                _ => log::warn!("header {:?} is not sent: it holds what a header can't", name.as_str()),
            }
        }
    }
    to
}

/// An `Authorization` header with other characters than ASCII, in the extensions of a request.
pub(super) struct WideAuthorization(pub(super) HeaderValue);

/// Sets the `Authorization` header. A node's token may have any characters, but `http_types` takes only ASCII.
pub(crate) fn authorize(request: &mut http::Request, value: String) {
    if value.is_ascii() {
        request.insert_header(types::AUTHORIZATION, value);
    } else if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
        request.ext_mut().insert(WideAuthorization(value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bytes_beyond_ascii_are_percent_encoded() {
        let mut from = HeaderMap::new();
        from.append("cookie", HeaderValue::from_bytes(b"other=\xc3\xa9; admin_session=abc%20").unwrap());
        let mut request = tide::http::Request::get("http://localhost/");
        copy_in(&from, request.as_mut());
        assert_eq!(request.header("cookie").unwrap().as_str(), "other=%C3%A9; admin_session=abc%20");
    }

    #[test]
    fn a_token_is_sent_byte_for_byte() {
        for value in ["Bearer plain", "Bearer pässwort"] {
            let mut request = tide::http::Request::get("http://localhost/");
            authorize(&mut request, value.to_owned());
            let sent = crate::http::client::to_hyper(&mut request).unwrap();
            assert_eq!(sent.headers()["authorization"].as_bytes(), value.as_bytes());
        }
    }

    #[test]
    fn repeated_headers_are_kept_in_both_directions() {
        let mut from = HeaderMap::new();
        from.append("via", HeaderValue::from_static("a"));
        from.append("via", HeaderValue::from_static("b"));
        let mut response = tide::http::Response::new(200);
        copy_in(&from, response.as_mut());
        assert_eq!(copy_out(response.as_ref()), from);
    }

    #[test]
    fn a_value_with_a_line_break_is_left_out() {
        let mut response = tide::http::Response::new(200);
        response.insert_header("x-good", "1");
        response.insert_header("x-bad", "1\r\nset-cookie: a=b");
        let sent = copy_out(response.as_ref());
        assert_eq!(sent.keys().map(HeaderName::as_str).collect::<Vec<_>>(), ["x-good"]);
    }
}
