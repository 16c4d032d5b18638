//! Decides for which client a request counts, and that it counts once.
//!
//! A follower passes requests on to the leader, and a capture can have one way or both. If a node sends a request while it owes
//! a client the reply for the same key, it is that client's request again. This also works for Redis, which has no mark for it.

use std::{
    collections::{BTreeSet, HashMap, hash_map},
    hash::{BuildHasher, RandomState},
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};

use smallvec::SmallVec;

use super::{
    Options, Report, Unread,
    aws::OTHER_HTTP,
    call::{Expects, IsOfS3, Protocol, Reply, ReplyKind, Request},
    commands::is_command,
    report::Counts,
    tally::{Entry, Key, Tally},
    wanted::Wanted,
};
use crate::{counts::add_to, elastickv};

/// Most addresses of nodes that are learned from a capture.
const MAX_NODES: usize = 1024;

/// A request, from its last byte until it is counted.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) request: Request,
    /// See `conversation`.
    pub(super) is_on_trial: bool,
    pub(super) began: Duration,
    /// `None` if it is not known how long the client has waited.
    pub(super) ended: Option<Duration>,
    pub(super) reply: Option<Reply>,
    /// The other end of the connection.
    pub(super) peer: IpAddr,
    /// Where it is in [`Ledger::owed`]. `None` if it is the second way of a request.
    pub(super) debt: Option<Debt>,
}

/// A hash of the key, and the server that owes the reply.
pub(super) type Debt = (u64, SocketAddr);

impl Call {
    /// Returns whether this was the last reply.
    pub(super) fn receive(&mut self, reply: Reply, time: Duration) -> bool {
        let mut is_last = true;
        if let Expects::AmongMessages(left) = &mut self.request.expects {
            if reply.kind == ReplyKind::LikeMessage {
                return false;
            }
            *left -= 1;
            is_last = *left == 0 || reply.kind == ReplyKind::Error;
        }
        self.reply = Some(Reply { bytes: reply.bytes + self.reply.map_or(0, |earlier| earlier.bytes), ..reply });
        self.ended = Some(time);
        is_last
    }

    /// Moves `part` of the reply to `exec` to this command of the transaction. Without parts, the whole transaction may have failed.
    pub(super) fn take_result(&mut self, exec: &mut Self, part: Option<Reply>) {
        let (Some(own), Some(whole)) = (&mut self.reply, &mut exec.reply) else { return };
        let has_failed = matches!(whole.kind, ReplyKind::Error | ReplyKind::NoList);
        let kind = if has_failed { ReplyKind::Error } else { ReplyKind::Data };
        let part = part.unwrap_or(Reply { kind, ..Reply::default() });
        *own = Reply { bytes: own.bytes + part.bytes, ..part };
        whole.bytes = whole.bytes.saturating_sub(part.bytes);
        (self.began, self.ended) = (exec.began, exec.ended);
    }

    fn counts(&self) -> Counts {
        // In a pipeline, `MULTI` is answered together with `EXEC`. That time belongs to the commands between them.
        let ended = self.ended.filter(|_| self.request.command != "MULTI");
        let time = ended.unwrap_or(self.began).saturating_sub(self.began);
        let (wait, blocked) = if self.request.blocks { (Duration::ZERO, time) } else { (time, Duration::ZERO) };
        let kind = self.reply.map(|reply| reply.kind);
        Counts {
            requests: 1,
            request_bytes: self.request.bytes,
            reply_bytes: self.reply.map_or(0, |reply| reply.bytes),
            wait_seconds: wait.as_secs_f64(),
            blocked_seconds: blocked.as_secs_f64(),
            errors: (kind == Some(ReplyKind::Error)).into(),
            unanswered: kind.is_none().into(),
        }
    }
}

/// The replies that one server owes for one key.
struct Owed {
    server: SocketAddr,
    open: u32,
    /// How many of these requests were seen again.
    passed_on: u32,
}

pub(super) struct Ledger {
    wanted: Option<Wanted>,
    /// Those that were given, and the servers in the capture.
    nodes: BTreeSet<IpAddr>,
    /// The addresses that have sent HTTP requests for others.
    forwarders: BTreeSet<IpAddr>,
    /// The ports that were given, and those that have shown that they serve S3.
    s3_servers: BTreeSet<SocketAddr>,
    owed: HashMap<u64, SmallVec<[Owed; 1]>>,
    hasher: RandomState,
    tally: Tally,
    requests: u64,
    /// What clients have sent, without the requests that were read.
    unread_bytes: u64,
    missing_bytes: u64,
}

impl Ledger {
    pub(super) fn new(options: &Options) -> Self {
        Self {
            wanted: options.wanted.as_deref().map(Wanted::new),
            nodes: options.nodes.keys().copied().collect(),
            s3_servers: options.servers.iter().copied().collect(),
            forwarders: BTreeSet::new(),
            owed: HashMap::new(),
            hasher: RandomState::new(),
            tally: Tally::default(),
            requests: 0,
            unread_bytes: 0,
            missing_bytes: 0,
        }
    }

    pub(super) fn wanted(&self) -> Option<&Wanted> {
        self.wanted.as_ref()
    }

    pub(super) fn client_has_sent(&mut self, bytes: u64) {
        add_to(&mut self.unread_bytes, bytes);
    }

    pub(super) fn is_missing(&mut self, bytes: u64) {
        add_to(&mut self.missing_bytes, bytes);
    }

    /// A request has arrived. The result must be given to [`Self::count`] or [`Self::forget`].
    pub(super) fn begin(&mut self, mut request: Request, peer: IpAddr, server: SocketAddr, time: Duration) -> Call {
        if self.nodes.len() < MAX_NODES {
            self.nodes.insert(server.ip());
        }
        // Nodes that share a host connect from 127.0.0.1, wherever in 127.0.0.0/8 they listen.
        let is_node = self.nodes.contains(&peer) || peer == Ipv4Addr::LOCALHOST;
        request.forwarded_for =
            request.forwarded_for.map(|client| client.to_canonical()).filter(|_| is_node || !peer.is_loopback());
        // HTTP tells whose request it is.
        let is_http = request.protocol.is_http();
        let hash = |client: IpAddr| {
            let subject = request.key.as_deref().unwrap_or(request.command.as_bytes());
            self.hasher.hash_one((subject, is_http.then_some(client)))
        };
        let (own, repeated) = match request.forwarded_for {
            Some(client) => (hash(peer), Some(hash(client))),
            None => {
                (hash(peer), (is_node && !is_http && elastickv::is_passed_on(&request.command)).then(|| hash(peer)))
            }
        };
        let debt = (!repeated.is_some_and(|hash| self.is_passed_on(hash, server))).then(|| self.owe(own, server));
        Call { request, is_on_trial: false, began: time, ended: None, reply: None, peer, debt }
    }

    fn is_passed_on(&mut self, hash: u64, to: SocketAddr) -> bool {
        let mut all = self.owed.get_mut(&hash).into_iter().flatten();
        all.find(|owed| owed.server != to && owed.passed_on < owed.open).map(|owed| owed.passed_on += 1).is_some()
    }

    fn owe(&mut self, hash: u64, server: SocketAddr) -> Debt {
        let all = self.owed.entry(hash).or_default();
        match all.iter_mut().find(|owed| owed.server == server) {
            Some(owed) => owed.open += 1,
            None => all.push(Owed { server, open: 1, passed_on: 0 }),
        }
        (hash, server)
    }

    /// Ends a call without counting it.
    pub(super) fn forget(&mut self, call: &Call) {
        let Some((hash, server)) = call.debt else { return };
        let hash_map::Entry::Occupied(mut all) = self.owed.entry(hash) else { return };
        all.get_mut().retain(|owed| {
            if owed.server == server {
                (owed.open, owed.passed_on) = (owed.open - 1, owed.passed_on.saturating_sub(1));
            }
            owed.open > 0
        });
        if all.get().is_empty() {
            all.remove();
        }
    }

    pub(super) fn count(&mut self, call: Call) {
        self.forget(&call);
        self.unread_bytes = self.unread_bytes.saturating_sub(call.request.bytes);
        let (counts, Call { mut request, peer, debt, reply, .. }) = (call.counts(), call);
        if request.forwarded_for.is_some() && self.forwarders.len() < MAX_NODES {
            self.forwarders.insert(peer);
        }
        let Some((_, server)) = debt else { return };
        self.hide_doubtful_key(&mut request, reply, server);
        self.requests += 1;
        if self.wanted.as_ref().is_none_or(|wanted| request.key.as_ref().is_some_and(|key| wanted.matches(key))) {
            let (key, client) = (request.key.map_or(Key::None, Key::Exact), request.forwarded_for.unwrap_or(peer));
            let via = request.forwarded_for.map(|_| peer);
            self.tally.add(Entry { key, client: Some(client), command: request.command }, counts, via);
        }
    }

    /// Plain text and plain HTTP are everywhere. So a part of them is a key only if the server shows that it is one.
    fn hide_doubtful_key(&mut self, request: &mut Request, reply: Option<Reply>, server: SocketAddr) {
        let is_of_s3 = reply.map_or(IsOfS3::No, |reply| reply.is_of_s3);
        if (request.protocol == Protocol::SignedS3 || is_of_s3 == IsOfS3::Yes) && self.s3_servers.len() < MAX_NODES {
            self.s3_servers.insert(server);
        }
        match request.protocol {
            Protocol::PlainHttp if is_of_s3 == IsOfS3::No || !self.s3_servers.contains(&server) => {
                (request.command, request.key) = (OTHER_HTTP.into(), None);
            }
            Protocol::Inline if reply.is_none_or(|it| matches!(it.kind, ReplyKind::Error | ReplyKind::Unseen)) => {
                request.key = None;
            }
            _ => {}
        }
    }

    pub(super) fn into_report(mut self, time: Duration, unread: Unread, options: &Options) -> Report {
        let (total, mut rows) = std::mem::take(&mut self.tally).into_rows();
        for row in &mut rows {
            // A follower names the clients of HTTP, so what it sends in its own name is from an application on its host.
            let is_redis = is_command(row.command.as_bytes());
            row.node = row.client.filter(|_| is_redis).and_then(|client| self.other_node(client, options));
        }
        options.sort.apply(&mut rows, &total);
        let more_rows = rows.drain(options.rows.unwrap_or(usize::MAX).min(rows.len())..).len();
        let unread = Unread { missing_bytes: self.missing_bytes, unrecognized_bytes: self.unread_bytes, ..unread };
        Report { seconds: time.as_secs_f64(), requests: self.requests, matching: total, unread, rows, more_rows }
    }

    /// The id or the address of the node at this address. A client on the host of the only node in sight is an application.
    fn other_node(&self, address: IpAddr, options: &Options) -> Option<String> {
        let is_server = options.servers.is_empty() && self.nodes.len() > 1 && self.nodes.contains(&address);
        let id = || options.nodes.get(&address).cloned().flatten().unwrap_or_else(|| address.to_string());
        (is_server || options.nodes.contains_key(&address) || self.forwarders.contains(&address)).then(id)
    }
}
