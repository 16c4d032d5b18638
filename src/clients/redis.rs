//! Reads Redis's protocol (RESP) as it arrives, and skips the values.

use std::mem;

use super::{
    call::{Invalid, Loss, MAX_KEY, Protocol, Reply, ReplyKind, Request, Step, UNKNOWN},
    commands::{Arguments, is_command},
    http, scan,
    wanted::Wanted,
};

/// So much is kept of a line with a length or a status.
const MAX_LINE: usize = 16;

/// So much is kept of a command that is written as one line.
const MAX_INLINE: usize = MAX_KEY + 64;

/// The first byte of each element of a reply is one of these.
const MARKERS: &[u8] = b"+-:$*_,#(=!~>%";

/// Which lines may stand between requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Lines {
    /// The connection is seen from its start.
    #[default]
    Any,
    /// Reading has begun with an inline command, perhaps inside of a text.
    Commands,
    /// Reading has begun with a list. Clients don't change between the two forms, so text means that this was inside of a value.
    Empty,
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    lines: Lines,
    state: State,
    /// The line or the argument so far.
    text: Vec<u8>,
    arguments: Arguments,
    bytes: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Between,
    Inline,
    Count,
    Length,
    /// So many bytes are left, with the line end.
    Argument(u64),
}

impl Requests {
    pub(super) fn new(lines: Lines) -> Self {
        Self { lines, ..Self::default() }
    }

    pub(super) fn has_begun_in_text(&self) -> bool {
        self.lines == Lines::Commands
    }

    pub(super) fn is_between(&self) -> bool {
        self.state == State::Between
    }

    pub(super) fn memory(&self) -> usize {
        self.text.capacity() + self.arguments.request.memory()
    }

    /// Reads up to the end of the next request. If `is_strict`, an empty line is invalid, because a value that only looks like
    /// requests ends with one. So is a list after text.
    pub(super) fn next(&mut self, input: &mut &[u8], is_strict: bool, wanted: Option<&Wanted>) -> Step<Request> {
        while !input.is_empty() {
            let before = input.len();
            let is_complete = self.advance(input, is_strict, wanted)?;
            self.bytes += (before - input.len()) as u64;
            if is_complete {
                return Ok(Some(self.take()));
            }
        }
        Ok(None)
    }

    pub(super) fn lose(&mut self, lost: u64, wanted: Option<&Wanted>) -> Loss<Request> {
        self.bytes += lost;
        match self.state {
            State::Argument(left) if lost <= left && (left <= 2 || self.text.len() >= self.arguments.needed()) => {
                self.state = State::Argument(left - lost);
                Loss::Skipped((lost == left && self.end_argument(wanted)).then(|| self.take()))
            }
            _ => Loss::Lost(self.unfinished()),
        }
    }

    /// The request that was begun, if its command and key are known.
    pub(super) fn unfinished(&mut self) -> Option<Request> {
        self.arguments.tell_enough().then(|| self.take())
    }

    fn take(&mut self) -> Request {
        self.state = State::Between;
        Request { bytes: mem::take(&mut self.bytes), ..mem::take(&mut self.arguments).request }
    }

    /// Returns whether a request is complete.
    fn advance(&mut self, input: &mut &[u8], is_strict: bool, wanted: Option<&Wanted>) -> Result<bool, Invalid> {
        match self.state {
            State::Between => {
                self.text.clear();
                self.state = if input.starts_with(b"*") { State::Count } else { State::Inline };
                if is_strict && self.state == State::Count && self.has_begun_in_text() {
                    return Err(Invalid);
                }
            }
            State::Inline if scan::line(input, &mut self.text, MAX_INLINE) => {
                return self.end_inline(is_strict, wanted);
            }
            State::Count if scan::line(input, &mut self.text, MAX_LINE) => {
                self.arguments = Arguments::new(self.end_number(b"*").filter(|count| *count > 0).ok_or(Invalid)?);
                self.state = State::Length;
            }
            State::Length if scan::line(input, &mut self.text, MAX_LINE) => {
                self.state = State::Argument(u64::from(self.end_number(b"$").ok_or(Invalid)?) + 2);
            }
            State::Argument(mut left) => {
                let part = scan::take_value(input, &mut left)?;
                let room = self.arguments.needed().saturating_sub(self.text.len());
                self.text.extend_from_slice(&part[..part.len().min(room)]);
                self.state = State::Argument(left);
                return Ok(left == 0 && self.end_argument(wanted));
            }
            State::Inline | State::Count | State::Length => {}
        }
        Ok(false)
    }

    fn end_number(&mut self, marker: &[u8]) -> Option<u32> {
        let number = self.text.strip_prefix(marker).and_then(scan::number);
        self.text.clear();
        number
    }

    fn end_argument(&mut self, wanted: Option<&Wanted>) -> bool {
        self.arguments.push(&self.text, wanted);
        self.text.clear();
        self.state = State::Length;
        self.arguments.are_complete()
    }

    fn end_inline(&mut self, is_strict: bool, wanted: Option<&Wanted>) -> Result<bool, Invalid> {
        let line = mem::take(&mut self.text);
        let words = words(&line);
        self.state = State::Between;
        let Some(name) = words.first() else { return if is_strict { Err(Invalid) } else { Ok(false) } };
        if self.lines == Lines::Empty || http::is_request_line(&line) {
            return Err(Invalid);
        }
        if is_command(name) {
            self.arguments = Arguments::new(words.len().try_into().map_err(|_| Invalid)?);
            for word in &words {
                self.arguments.push(&word[..word.len().min(self.arguments.needed())], wanted);
            }
        } else if self.lines == Lines::Any {
            // Somebody may have pasted a password.
            self.arguments.request.command = UNKNOWN.into();
        } else {
            return Err(Invalid);
        }
        self.arguments.request.protocol = Protocol::Inline;
        Ok(true)
    }
}

/// The words of an inline command. Quotes keep spaces in a word, so that no part of a script or a value is taken for a key.
pub(super) fn words(line: &[u8]) -> Vec<Vec<u8>> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<Vec<u8>>, None);
    let mut bytes = line.iter().copied();
    while let Some(byte) = bytes.next() {
        match (quote, byte) {
            (None, b' ' | b'\t' | b'\r') => words.extend(word.take()),
            (None, b'"' | b'\'') if word.is_none() => (quote, word) = (Some(byte), Some(Vec::new())),
            (Some(open), _) if open == byte => quote = None,
            (Some(_), b'\\') => word.get_or_insert_default().extend(bytes.next()),
            _ => word.get_or_insert_default().push(byte),
        }
    }
    words.extend(word);
    words
}

#[derive(Debug, Default)]
pub(super) struct Replies {
    /// The line so far, or the start of a value that may say "message".
    text: Vec<u8>,
    /// The bytes that are left of a value, with the line end.
    value_left: u64,
    /// How many elements are still to come, on all levels. 0 between replies.
    elements_left: u64,
    /// How many elements of the outermost list have not begun.
    outer_left: u64,
    /// The complete lines of this reply, without values.
    lines: u64,
    reply: Reply,
    /// The elements of the outermost list, as far as they were asked for.
    parts: Vec<Reply>,
}

impl Replies {
    pub(super) fn memory(&self) -> usize {
        self.parts.capacity() * size_of::<Reply>()
    }

    /// The first elements of the last reply.
    pub(super) fn take_parts(&mut self) -> Vec<Reply> {
        mem::take(&mut self.parts)
    }

    /// Reads up to the end of the next reply. If it is a list, so many `parts` of it are told apart.
    pub(super) fn next(&mut self, input: &mut &[u8], parts: usize) -> Step<Reply> {
        while !input.is_empty() {
            let before = input.len();
            if self.elements_left == 0 {
                (self.elements_left, self.outer_left, self.lines) = (1, 0, 0);
                self.parts.clear();
            }
            if self.value_left > 0 {
                self.read_value(input)?;
            } else {
                self.read_line(input, parts)?;
            }
            if let Some(reply) = self.count((before - input.len()) as u64) {
                return Ok(Some(reply));
            }
        }
        Ok(None)
    }

    pub(super) fn lose(&mut self, lost: u64) -> Loss<Reply> {
        if lost > self.value_left {
            let kind = if self.elements_left == 0 || self.lines == 0 { ReplyKind::Unseen } else { self.reply.kind };
            return Loss::Lost(Some(Reply { bytes: self.reply.bytes + lost, kind, ..self.reply }));
        }
        self.value_left -= lost;
        self.end_value();
        Loss::Skipped(self.count(lost))
    }

    /// Returns the reply if these bytes were its last.
    fn count(&mut self, bytes: u64) -> Option<Reply> {
        self.reply.bytes += bytes;
        if let Some(part) = self.parts.last_mut() {
            part.bytes += bytes;
        }
        (self.elements_left == 0).then(|| mem::take(&mut self.reply))
    }

    fn read_value(&mut self, input: &mut &[u8]) -> Result<(), Invalid> {
        let part = scan::take_value(input, &mut self.value_left)?;
        // Only the first element of a list can say that it is a message.
        if self.lines == 2 {
            self.text.extend_from_slice(&part[..part.len().min(MAX_LINE.saturating_sub(self.text.len()))]);
        }
        self.end_value();
        Ok(())
    }

    fn end_value(&mut self) {
        if self.value_left > 0 {
            return;
        }
        if self.reply.kind == ReplyKind::Data && matches!(&self.text[..], b"message" | b"pmessage" | b"smessage") {
            self.reply.kind = ReplyKind::LikeMessage;
        }
        self.text.clear();
        self.elements_left -= 1;
    }

    fn read_line(&mut self, input: &mut &[u8], parts: usize) -> Result<(), Invalid> {
        // A reply in another protocol may never end its line.
        if self.text.is_empty() && input.first().is_some_and(|first| !MARKERS.contains(first)) {
            return Err(Invalid);
        }
        if self.text.is_empty() && self.outer_left == self.elements_left {
            self.outer_left -= 1;
            self.parts.extend((self.parts.len() < parts).then(Reply::default));
        }
        if !scan::line(input, &mut self.text, MAX_LINE) {
            return Ok(());
        }
        let (kind, value, elements) = meaning(&self.text).ok_or(Invalid)?;
        self.text.clear();
        if self.lines == 0 {
            (self.reply.kind, self.outer_left) = (kind, elements);
        } else if let (Some(part), ReplyKind::Error) = (self.parts.last_mut(), kind) {
            part.kind = kind;
        }
        self.lines += 1;
        self.value_left = value;
        self.elements_left = self.elements_left.saturating_add(elements) - u64::from(value == 0);
        Ok(())
    }
}

/// What the first line of an element says: its kind, how many bytes follow, and how many elements. elastickv has no RESP3, but
/// its types cost little, and so a capture of Redis itself can be read.
fn meaning(line: &[u8]) -> Option<(ReplyKind, u64, u64)> {
    let (marker, rest) = line.split_first()?;
    let number = || scan::number(rest).map(u64::from);
    Some(match (marker, rest) {
        (b'+', b"OK") => (ReplyKind::Ok, 0, 0),
        (b'+', b"QUEUED") => (ReplyKind::Queued, 0, 0),
        (b'-', _) => (ReplyKind::Error, 0, 0),
        (b'*', b"-1") => (ReplyKind::NoList, 0, 0),
        (b'$', b"-1") | (b'+' | b':' | b'_' | b',' | b'#' | b'(', _) => (ReplyKind::Data, 0, 0),
        (b'$' | b'=', _) => (ReplyKind::Data, number()? + 2, 0),
        (b'!', _) => (ReplyKind::Error, number()? + 2, 0),
        (b'*' | b'~' | b'>', _) => (ReplyKind::Data, 0, number()?),
        (b'%', _) => (ReplyKind::Data, 0, number()? * 2),
        _ => return None,
    })
}
