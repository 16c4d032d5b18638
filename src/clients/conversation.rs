//! Pairs the requests of one connection with their replies.
//!
//! A capture begins in the middle of connections, and loses packets. Reading then goes on only where a request is likely to begin:
//! with the client's first segment, or with one that follows a reply. Even that can be inside of a value that looks like requests.
//! So such requests are *on trial*: they count once the server has answered exactly them, and are dropped if something else follows.
//! Any text can look like an inline command, so one that is on trial never counts. Its reply only shows where the next one begins.

use std::{
    collections::VecDeque,
    mem,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use super::{
    call::{Expects, Invalid, Loss, Protocol, Reply, ReplyKind, Request, Step},
    commands::is_command,
    http,
    ledger::{Call, Ledger},
    redis,
    wanted::Wanted,
};
use crate::elastickv;

/// The protocol is chosen by the first line, or by so much of it. Signed URLs have up to a few thousand bytes.
const MAX_FIRST_LINE: usize = 16 << 10;

/// A client that always has requests on their way is never answered completely. Its trial ends after so many replies.
const CONVINCING: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Client,
    Server,
}

impl Side {
    pub(super) fn other(self) -> Self {
        if self == Self::Client { Self::Server } else { Self::Client }
    }
}

/// Whether a segment begins with a known command or an HTTP request.
pub(super) fn begins_like_a_request(data: &[u8]) -> bool {
    let mut lines = data[..data.len().min(MAX_FIRST_LINE)].split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii_end);
    match lines.next() {
        Some([b'*', ..]) => lines.nth(1).is_some_and(is_command),
        line => line.and_then(|line| Requests::for_first_line(line, true)).is_some(),
    }
}

enum Requests {
    /// Nobody knows where the next one begins.
    Lost,
    /// The connection began with a binary protocol, whose values could look like requests.
    Foreign,
    /// The start of the first line.
    Undecided(Vec<u8>),
    Redis(redis::Requests),
    Http(http::Requests),
}

impl Requests {
    fn for_first_line(line: &[u8], is_on_trial: bool) -> Option<Self> {
        if http::is_request_line(line) {
            return Some(Self::Http(http::Requests::default()));
        }
        let name = line.split(u8::is_ascii_whitespace).next()?;
        let is_list = line.starts_with(b"*");
        let lines = match (is_on_trial, is_list) {
            (false, _) => redis::Lines::Any,
            (true, false) => redis::Lines::Commands,
            (true, true) => redis::Lines::Empty,
        };
        (is_list || is_command(name)).then(|| Self::Redis(redis::Requests::new(lines)))
    }

    fn next(&mut self, input: &mut &[u8], is_strict: bool, wanted: Option<&Wanted>) -> Step<Request> {
        match self {
            Self::Redis(reader) => reader.next(input, is_strict, wanted),
            Self::Http(reader) => reader.next(input, wanted),
            Self::Lost | Self::Foreign | Self::Undecided(_) => Ok(None),
        }
    }

    fn is_between(&self) -> bool {
        match self {
            Self::Redis(reader) => reader.is_between(),
            Self::Http(reader) => reader.is_between(),
            Self::Lost | Self::Foreign | Self::Undecided(_) => false,
        }
    }
}

enum Replies {
    /// Nobody knows where the next one begins. Reading goes on after the next request.
    Lost,
    Redis(redis::Replies),
    Http(http::Replies),
}

/// What speaks against the requests on trial.
#[derive(Clone, Copy, Debug, Default)]
struct Doubts {
    /// The server has sent something that is no reply to them. From then on, only replies can end a trial well.
    has_wrong_reply: bool,
    /// Only its bytes have told which end is the client, and a list in a reply can look like a request.
    may_be_reversed: bool,
}

pub(super) struct Conversation {
    client: IpAddr,
    server: SocketAddr,
    requests: Requests,
    replies: Replies,
    /// The calls that wait for their reply, the oldest first.
    waiting: VecDeque<Call>,
    /// The commands of a transaction, which wait for the reply to `EXEC`.
    queued: Vec<Call>,
    /// The calls on trial that are over. `None` if it is certain where requests begin.
    trial: Option<Vec<Call>>,
    doubts: Doubts,
    /// The memory of the keys in all these calls.
    key_bytes: usize,
    /// Whether the server has sent something since the client did.
    is_clients_turn: bool,
    /// A capture can have only what clients send.
    sees_server: bool,
    /// When the client has stopped waiting.
    left: Option<Duration>,
}

impl Conversation {
    /// For a connection that was open before. `may_be_reversed`: it is only a guess which end is the client.
    pub(super) fn joined(client: IpAddr, server: SocketAddr, may_be_reversed: bool) -> Self {
        Self {
            client,
            server,
            requests: Requests::Lost,
            replies: Replies::Lost,
            waiting: VecDeque::new(),
            queued: Vec::new(),
            trial: None,
            doubts: Doubts { may_be_reversed, ..Doubts::default() },
            key_bytes: 0,
            is_clients_turn: true,
            sees_server: false,
            left: None,
        }
    }

    /// For a connection that is seen from its start.
    pub(super) fn opened(client: IpAddr, server: SocketAddr) -> Self {
        Self { requests: Requests::Undecided(Vec::new()), ..Self::joined(client, server, false) }
    }

    pub(super) fn memory(&self) -> usize {
        let requests = match &self.requests {
            Requests::Lost | Requests::Foreign => 0,
            Requests::Undecided(line) => line.capacity(),
            Requests::Redis(reader) => reader.memory(),
            Requests::Http(reader) => reader.memory(),
        };
        let replies = match &self.replies {
            Replies::Lost => 0,
            Replies::Redis(reader) => reader.memory(),
            Replies::Http(reader) => reader.memory(),
        };
        let calls = self.waiting.capacity() + self.queued.capacity() + self.trial.as_ref().map_or(0, Vec::capacity);
        requests + replies + calls * size_of::<Call>() + self.key_bytes
    }

    pub(super) fn sees(&mut self, side: Side) {
        self.sees_server |= side == Side::Server;
    }

    pub(super) fn client_leaves(&mut self, time: Duration) {
        self.left.get_or_insert(time);
    }

    /// The client's next segment acknowledges more than its last one. Without the server's packets, only this tells of replies.
    pub(super) fn client_has_read(&mut self, ledger: &mut Ledger) {
        self.is_clients_turn = true;
        if !self.sees_server {
            self.lose_replies(ledger);
        }
    }

    pub(super) fn read(&mut self, side: Side, data: &[u8], time: Duration, ledger: &mut Ledger) {
        if side == Side::Server {
            self.is_clients_turn = true;
            let may_be_request = self.doubts.may_be_reversed && begins_like_a_request(data);
            if may_be_request || self.read_replies(data, time, ledger).is_err() {
                self.doubts.has_wrong_reply = true;
                // A Redis client can have sent its requests while the server was inside of an earlier reply, so they can still pass.
                if self.trial.is_some() && (may_be_request || matches!(self.requests, Requests::Http(_))) {
                    self.drop_trial(ledger);
                    self.requests = Requests::Lost;
                }
                self.lose_replies(ledger);
            }
            return;
        }
        ledger.client_has_sent(data.len() as u64);
        let may_begin = match self.requests {
            Requests::Lost => true,
            Requests::Undecided(_) => self.trial.is_some(),
            _ => false,
        };
        if mem::take(&mut self.is_clients_turn) && may_begin {
            self.drop_trial(ledger);
            (self.requests, self.trial) = (Requests::Undecided(Vec::new()), Some(Vec::new()));
        }
        if self.read_first_line(data, time, ledger).and_then(|rest| self.read_requests(rest, time, ledger)).is_err() {
            self.drop_trial(ledger);
            self.requests = Requests::Lost;
        }
    }

    /// So many bytes of the stream are not in the capture.
    pub(super) fn lose(&mut self, side: Side, lost: u64, time: Duration, ledger: &mut Ledger) {
        ledger.is_missing(lost);
        if side == Side::Server {
            return self.lose_of_replies(lost, time, ledger);
        }
        let outcome = match &mut self.requests {
            Requests::Foreign => return,
            Requests::Lost | Requests::Undecided(_) => Loss::Lost(None),
            Requests::Redis(reader) => reader.lose(lost, ledger.wanted()),
            Requests::Http(reader) => reader.lose(lost, ledger.wanted()),
        };
        ledger.client_has_sent(lost);
        if matches!(outcome, Loss::Lost(_)) {
            self.requests = Requests::Lost;
        }
        let (Loss::Skipped(request) | Loss::Lost(request)) = outcome;
        if let Some(request) = request {
            self.begin(request, time, ledger);
        }
    }

    /// The connection or the capture has ended.
    pub(super) fn end(&mut self, time: Duration, ledger: &mut Ledger) {
        if let Replies::Http(reader) = &self.replies
            && let Some(reply) = reader.unfinished()
        {
            self.answer(reply, time, ledger);
        }
        // A node that hangs answers nothing, and this must not hide its clients.
        self.pass_without_replies(ledger);
        self.begin_unfinished(time, ledger);
        self.drop_trial(ledger);
        let until = self.sees_server.then(|| self.left.unwrap_or(time));
        for call in mem::take(&mut self.queued).into_iter().chain(mem::take(&mut self.waiting)) {
            self.finish(Call { ended: until, ..call }, ledger);
        }
        (self.requests, self.replies) = (Requests::Foreign, Replies::Lost);
    }

    /// Chooses the protocol, if that is still open. Returns the rest of `data`.
    fn read_first_line<'a>(
        &mut self,
        data: &'a [u8],
        time: Duration,
        ledger: &mut Ledger,
    ) -> Result<&'a [u8], Invalid> {
        let Requests::Undecided(line) = &mut self.requests else { return Ok(data) };
        let length = memchr::memchr(b'\n', data).map_or(data.len(), |end| end + 1).min(MAX_FIRST_LINE - line.len());
        line.extend_from_slice(&data[..length]);
        let may_be_request = line.first().is_some_and(|first| first.is_ascii_alphabetic() || *first == b'*');
        if may_be_request && !line.ends_with(b"\n") && line.len() < MAX_FIRST_LINE {
            return Ok(&[]);
        }
        let line = mem::take(line);
        self.requests =
            match Requests::for_first_line(line.trim_ascii_end(), self.trial.is_some()).filter(|_| may_be_request) {
                Some(reader) => reader,
                // Somebody at a terminal can begin with a typo. HTTP/2, which Raft uses, begins with `PRI`.
                None if self.trial.is_some() || may_be_request && !line.starts_with(b"PRI ") => return Err(Invalid),
                None => Requests::Foreign,
            };
        self.read_requests(&line, time, ledger)?;
        Ok(&data[length..])
    }

    fn read_requests(&mut self, mut data: &[u8], time: Duration, ledger: &mut Ledger) -> Result<(), Invalid> {
        match (&self.requests, &self.replies) {
            (Requests::Redis(_), Replies::Lost | Replies::Http(_)) => {
                self.replies = Replies::Redis(redis::Replies::default());
            }
            (Requests::Http(_), Replies::Lost | Replies::Redis(_)) => {
                self.replies = Replies::Http(http::Replies::default());
            }
            _ => {}
        }
        while let Some(request) = self.requests.next(&mut data, self.trial.is_some(), ledger.wanted())? {
            self.begin(request, time, ledger);
        }
        Ok(())
    }

    fn begin(&mut self, request: Request, time: Duration, ledger: &mut Ledger) {
        self.key_bytes += request.memory();
        let call = ledger.begin(request, self.client, self.server, time);
        self.waiting.push_back(Call { is_on_trial: self.trial.is_some(), ..call });
    }

    fn begin_unfinished(&mut self, time: Duration, ledger: &mut Ledger) {
        let request = match &mut self.requests {
            Requests::Redis(reader) => reader.unfinished(),
            Requests::Http(reader) => reader.unfinished(ledger.wanted()),
            Requests::Lost | Requests::Foreign | Requests::Undecided(_) => None,
        };
        if let Some(request) = request {
            self.begin(request, time, ledger);
        }
    }

    fn read_replies(&mut self, mut data: &[u8], time: Duration, ledger: &mut Ledger) -> Result<(), Invalid> {
        loop {
            let expects = self.waiting.front().map(|call| call.request.expects);
            let reply = match &mut self.replies {
                Replies::Lost => None,
                Replies::Redis(reader) => reader.next(&mut data, self.queued.len())?,
                Replies::Http(reader) => reader.next(&mut data, expects == Some(Expects::HeadOnly))?,
            };
            let Some(reply) = reply else { return Ok(()) };
            self.answer(reply, time, ledger);
        }
    }

    fn lose_of_replies(&mut self, lost: u64, time: Duration, ledger: &mut Ledger) {
        self.is_clients_turn = true;
        let outcome = match &mut self.replies {
            Replies::Lost => Loss::Lost(None),
            Replies::Redis(reader) => reader.lose(lost),
            Replies::Http(reader) => reader.lose(lost),
        };
        let (Loss::Skipped(reply) | Loss::Lost(reply)) = outcome;
        if let Some(reply) = reply {
            self.answer(reply, time, ledger);
        }
        if matches!(outcome, Loss::Lost(_)) {
            self.lose_replies(ledger);
        }
    }

    /// Gives up the replies to all requests so far.
    fn lose_replies(&mut self, ledger: &mut Ledger) {
        self.replies = Replies::Lost;
        self.pass_without_replies(ledger);
        for call in mem::take(&mut self.queued).into_iter().chain(mem::take(&mut self.waiting)) {
            self.finish(call, ledger);
        }
    }

    /// Gives a reply to the oldest request. Without one, it is for a request that the capture lacks, or for a subscriber.
    fn answer(&mut self, reply: Reply, time: Duration, ledger: &mut Ledger) {
        if self.waiting.is_empty() && matches!(self.requests, Requests::Http(_)) {
            // A server can refuse a request before it has the body.
            self.begin_unfinished(time, ledger);
        }
        let Some(mut call) = self.waiting.pop_front() else { return };
        let is_impossible =
            call.is_on_trial && reply.kind == ReplyKind::Ok && elastickv::is_read(&call.request.command);
        if !call.receive(reply, time) {
            return self.waiting.push_front(call);
        }
        if reply.kind == ReplyKind::Queued {
            self.queued.push(call);
        } else {
            if call.request.expects == Expects::Results || reply.kind != ReplyKind::Error {
                self.end_transaction(&mut call, ledger);
            }
            self.finish(call, ledger);
        }
        let is_answered =
            self.waiting.is_empty() && (self.requests.is_between() || matches!(self.requests, Requests::Lost));
        if is_answered && is_impossible {
            self.drop_trial(ledger);
            self.requests = Requests::Lost;
        } else if is_answered || self.trial.as_ref().is_some_and(|over| over.len() >= CONVINCING) {
            self.doubts.has_wrong_reply &= self.doubts.may_be_reversed;
            self.pass_trial(ledger);
        }
    }

    /// The commands of a transaction get their parts of the reply to `EXEC`, and its time. `last` can also be `DISCARD`.
    fn end_transaction(&mut self, last: &mut Call, ledger: &mut Ledger) {
        if self.queued.is_empty() {
            return;
        }
        let mut parts = match &mut self.replies {
            Replies::Redis(reader) => reader.take_parts().into_iter(),
            _ => Vec::new().into_iter(),
        };
        for mut call in mem::take(&mut self.queued) {
            if last.request.expects == Expects::Results {
                call.take_result(last, parts.next());
            }
            self.finish(call, ledger);
        }
        last.ended = Some(last.began);
    }

    fn finish(&mut self, call: Call, ledger: &mut Ledger) {
        match &mut self.trial {
            Some(over) if call.is_on_trial => over.push(call),
            _ => {
                self.key_bytes -= call.request.memory();
                ledger.count(call);
            }
        }
    }

    fn pass_trial(&mut self, ledger: &mut Ledger) {
        let Some(over) = self.trial.take() else { return };
        self.waiting.iter_mut().chain(&mut self.queued).for_each(|call| call.is_on_trial = false);
        for call in over {
            if call.request.protocol == Protocol::Inline {
                self.forget(&call, ledger);
            } else {
                self.finish(call, ledger);
            }
        }
    }

    /// Without replies, requests pass if they end where the client has stopped, and nothing speaks against them.
    fn pass_without_replies(&mut self, ledger: &mut Ledger) {
        let is_text = matches!(&self.requests, Requests::Redis(reader) if reader.has_begun_in_text());
        if self.requests.is_between() && !is_text && !self.doubts.has_wrong_reply {
            self.pass_trial(ledger);
        }
    }

    fn drop_trial(&mut self, ledger: &mut Ledger) {
        let Some(mut dropped) = self.trial.take() else { return };
        dropped.extend(self.queued.extract_if(.., |call| call.is_on_trial));
        while let Some(call) = self.waiting.pop_back_if(|call| call.is_on_trial) {
            dropped.push(call);
        }
        for call in dropped {
            self.forget(&call, ledger);
        }
    }

    fn forget(&mut self, call: &Call, ledger: &mut Ledger) {
        self.key_bytes -= call.request.memory();
        ledger.forget(call);
    }
}
