//! Reads HTTP/1 as it arrives. `aws` says what a request means.

use std::mem;

use super::{
    aws::Operation,
    call::{Invalid, IsOfS3, Loss, MAX_KEY, Reply, ReplyKind, Request, Step},
    scan::{self, header},
    wanted::Wanted,
};

/// The longest head. A signed one has about 700 bytes, and a session token adds up to 4,000.
const MAX_HEAD: usize = 32 << 10;
const MAX_HEADERS: usize = 128;

/// So much is kept of the line before a chunk, which can go on with a signature.
const MAX_CHUNK_LINE: usize = 16;

const METHODS: [&str; 7] = ["GET", "PUT", "POST", "HEAD", "DELETE", "OPTIONS", "PATCH"];

/// How each reply begins.
const VERSION: &[u8] = b"HTTP/1.";

/// Whether this line is meant as the first one of a request. `GET` is a command of Redis, too, so this also holds for a line that
/// we can't read: of another version, or so long that we have not kept its end.
pub(super) fn is_request_line(line: &[u8]) -> bool {
    let mut words = line.split(u8::is_ascii_whitespace);
    let is_version = |word: &[u8]| word.get(..5).is_some_and(|start| start.eq_ignore_ascii_case(b"HTTP/"));
    words.next().is_some_and(|method| METHODS.iter().any(|known| known.as_bytes() == method))
        && (line.len() > MAX_KEY || words.skip(1).any(is_version))
}

/// elastickv sends no header of S3's own. But its entity tag is the MD5 of the object, and unlike web servers it has no `Server`.
fn is_of_s3(status: u16, headers: &[httparse::Header<'_>]) -> IsOfS3 {
    let tag = header(headers, "etag");
    let is_md5 = |tag: &[u8]| matches!(tag.split_at_checked(33), Some(([b'"', digits @ ..], [b'"' | b'-', ..])) if digits.iter().all(u8::is_ascii_hexdigit));
    let is_xml = header(headers, "content-type").is_some_and(|kind| kind.starts_with(b"application/xml"));
    if header(headers, "x-amz-request-id").is_some() || tag.is_some_and(is_md5) && header(headers, "server").is_none() {
        IsOfS3::Yes
    } else if is_xml || status == 204 || tag.is_some() {
        IsOfS3::Perhaps
    } else {
        IsOfS3::No
    }
}

/// Finds the ends of the messages in one direction.
#[derive(Debug, Default)]
struct Framing {
    state: State,
    /// The head so far, or the line.
    text: Vec<u8>,
    bytes: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Head,
    /// So many bytes are left.
    Body(u64),
    ChunkLine,
    /// So many bytes are left, with the line end.
    Chunk(u64),
    Trailers,
    End,
}

enum Part<'a> {
    Head(Vec<u8>),
    Body(&'a [u8]),
}

impl Framing {
    /// Reads a part of a message. After a head, the caller must set the state.
    fn advance<'a>(&mut self, input: &mut &'a [u8]) -> Step<Part<'a>> {
        let before = input.len();
        let part = match self.state {
            State::Head => self.read_head(input)?.then(|| Part::Head(mem::take(&mut self.text))),
            State::Body(mut left) => {
                let part = scan::take(input, &mut left);
                self.leave(left);
                Some(Part::Body(part))
            }
            State::Chunk(mut left) => {
                let part = scan::take_value(input, &mut left)?;
                self.leave(left);
                Some(Part::Body(part))
            }
            State::ChunkLine | State::Trailers if scan::line(input, &mut self.text, MAX_CHUNK_LINE) => {
                self.end_line()?;
                None
            }
            State::ChunkLine | State::Trailers | State::End => None,
        };
        self.bytes += (before - input.len()) as u64;
        Ok(part)
    }

    /// Returns whether the head is complete.
    fn read_head(&mut self, input: &mut &[u8]) -> Result<bool, Invalid> {
        let (line, rest) = input.split_at(memchr::memchr(b'\n', input).map_or(input.len(), |end| end + 1));
        if self.text.len() + line.len() > MAX_HEAD {
            return Err(Invalid);
        }
        self.text.extend_from_slice(line);
        *input = rest;
        Ok(self.text.ends_with(b"\n\r\n") || self.text.ends_with(b"\n\n"))
    }

    /// Sets how many bytes are left of the body or the chunk.
    fn leave(&mut self, left: u64) {
        self.state = match (self.state, left) {
            (State::Chunk(_), 0) => State::ChunkLine,
            (State::Chunk(_), _) => State::Chunk(left),
            (_, 0) => State::End,
            _ => State::Body(left),
        };
    }

    fn end_line(&mut self) -> Result<(), Invalid> {
        if self.state == State::ChunkLine {
            let digits = self.text.split(|byte| b"; ".contains(byte)).next().unwrap_or_default();
            let size =
                str::from_utf8(digits).ok().and_then(|digits| u32::from_str_radix(digits, 16).ok()).ok_or(Invalid)?;
            self.state = if size == 0 { State::Trailers } else { State::Chunk(u64::from(size) + 2) };
        } else if self.text.is_empty() {
            self.state = State::End;
        }
        self.text.clear();
        Ok(())
    }

    /// Goes on after a head with these headers. Without a length in them, the body has the length `otherwise`.
    fn begin_body(&mut self, headers: &[httparse::Header<'_>], otherwise: u64) -> Result<(), Invalid> {
        if header(headers, "transfer-encoding").is_some_and(|value| value.to_ascii_lowercase().ends_with(b"chunked")) {
            self.state = State::ChunkLine;
            return Ok(());
        }
        let parse = |value| str::from_utf8(value).ok()?.trim().parse().ok();
        self.leave(header(headers, "content-length").map_or(Some(otherwise), parse).ok_or(Invalid)?);
        Ok(())
    }

    /// Returns whether all lost bytes were in the body.
    fn skip(&mut self, lost: u64) -> bool {
        self.bytes += lost;
        match self.state {
            State::Body(left) | State::Chunk(left) if lost <= left => {
                self.leave(left - lost);
                true
            }
            _ => false,
        }
    }

    /// The size of the message, if it has ended.
    fn end(&mut self) -> Option<u64> {
        (self.state == State::End).then(|| mem::take(self).bytes)
    }
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    framing: Framing,
    operation: Option<Box<Operation>>,
}

impl Requests {
    pub(super) fn is_between(&self) -> bool {
        self.framing.bytes == 0
    }

    pub(super) fn memory(&self) -> usize {
        self.framing.text.capacity() + self.operation.as_ref().map_or(0, |operation| operation.memory())
    }

    /// Reads up to the end of the next request.
    pub(super) fn next(&mut self, input: &mut &[u8], wanted: Option<&Wanted>) -> Step<Request> {
        while !input.is_empty() {
            match (self.framing.advance(input)?, &mut self.operation) {
                (Some(Part::Head(head)), _) => self.begin(&head, wanted)?,
                (Some(Part::Body(part)), Some(operation)) => operation.read_body(part, wanted),
                _ => {}
            }
            if let Some(request) = self.end(wanted) {
                return Ok(Some(request));
            }
        }
        Ok(None)
    }

    pub(super) fn lose(&mut self, lost: u64, wanted: Option<&Wanted>) -> Loss<Request> {
        if let Some(operation) = &mut self.operation {
            operation.ignore_rest();
        }
        if self.framing.skip(lost) { Loss::Skipped(self.end(wanted)) } else { Loss::Lost(self.unfinished(wanted)) }
    }

    /// The request whose body is not complete. The rest of the body is still skipped.
    pub(super) fn unfinished(&mut self, wanted: Option<&Wanted>) -> Option<Request> {
        Some(self.operation.take()?.into_request(self.framing.bytes, wanted))
    }

    fn begin(&mut self, head: &[u8], wanted: Option<&Wanted>) -> Result<(), Invalid> {
        let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
        let mut request = httparse::Request::new(&mut headers);
        let is_complete = request.parse(head).is_ok_and(|status| status.is_complete());
        let method = METHODS.into_iter().find(|method| is_complete && request.method == Some(method)).ok_or(Invalid)?;
        self.operation = Some(Box::new(Operation::new(method, request.path.ok_or(Invalid)?, request.headers, wanted)));
        self.framing.begin_body(request.headers, 0)
    }

    fn end(&mut self, wanted: Option<&Wanted>) -> Option<Request> {
        let bytes = self.framing.end()?;
        Some(self.operation.take()?.into_request(bytes, wanted))
    }
}

#[derive(Debug, Default)]
pub(super) struct Replies {
    framing: Framing,
    /// Without its size.
    reply: Reply,
}

impl Replies {
    pub(super) fn memory(&self) -> usize {
        self.framing.text.capacity()
    }

    /// Reads up to the end of the next reply. Interim ones, such as `100 Continue`, are a part of it.
    pub(super) fn next(&mut self, input: &mut &[u8], is_head_only: bool) -> Step<Reply> {
        while !input.is_empty() {
            if let Some(Part::Head(head)) = self.framing.advance(input)? {
                self.begin(&head, is_head_only)?;
            }
            // A reply in another protocol may never have the empty line that ends a head.
            if self.framing.state == State::Head && self.framing.text.iter().zip(VERSION).any(|(a, b)| a != b) {
                return Err(Invalid);
            }
            if let Some(reply) = self.end() {
                return Ok(Some(reply));
            }
        }
        Ok(None)
    }

    pub(super) fn lose(&mut self, lost: u64) -> Loss<Reply> {
        if self.framing.skip(lost) {
            return Loss::Skipped(self.end());
        }
        // If the snap length has cut the head, its first line still tells an error.
        let has_failed = matches!(self.framing.text.get(..10), Some([b'H', .., b' ', b'4' | b'5']));
        let kind = if has_failed { ReplyKind::Error } else { self.reply.kind };
        Loss::Lost(Some(Reply { bytes: self.framing.bytes, kind, ..self.reply }))
    }

    /// The reply whose body is not complete, or ends with the connection.
    pub(super) fn unfinished(&self) -> Option<Reply> {
        (self.framing.state != State::Head).then_some(Reply { bytes: self.framing.bytes, ..self.reply })
    }

    fn begin(&mut self, head: &[u8], is_head_only: bool) -> Result<(), Invalid> {
        let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
        let mut reply = httparse::Response::new(&mut headers);
        let is_complete = reply.parse(head).is_ok_and(|status| status.is_complete());
        let status = reply.code.filter(|_| is_complete).ok_or(Invalid)?;
        self.reply.kind = if status >= 400 { ReplyKind::Error } else { ReplyKind::Data };
        self.reply.is_of_s3 = is_of_s3(status, reply.headers);
        match status {
            ..200 => {}
            _ if is_head_only || [204, 304].contains(&status) => self.framing.leave(0),
            _ => self.framing.begin_body(reply.headers, u64::MAX)?,
        }
        Ok(())
    }

    fn end(&mut self) -> Option<Reply> {
        Some(Reply { bytes: self.framing.end()?, ..mem::take(&mut self.reply) })
    }
}
