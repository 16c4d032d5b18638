//! Puts the segments of each TCP connection in order: without repetitions, and with the length of what is lost.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap, HashSet},
    net::SocketAddr,
    time::Duration,
};

use super::{
    conversation::{Conversation, Side, begins_like_a_request},
    ledger::Ledger,
    packets::{Control, Segment},
};

/// Memory for all connections together, enough for 30,000 ordinary ones. Beyond it, the largest and the oldest are forgotten, and
/// then read like connections that were open before the capture.
const MEMORY: usize = 24 << 20;

/// So many bytes may wait behind a missing segment. The sender repeats it within one window, and Linux allows 6 MiB for that.
const MAX_EARLY: usize = 6 << 20;

/// An acknowledgment that is further ahead than this belongs to another connection with the same ports.
const MAX_GAP: i64 = 1 << 26;

/// Linux gives clients the ports from here on, and other systems higher ones.
const FIRST_CLIENT_PORT: u16 = 32768;

/// Most servers that are remembered. A cluster has four for each node.
const MAX_SERVERS: usize = 4096;

/// The client and the server.
type Ends = (SocketAddr, SocketAddr);

pub(super) struct Connections {
    /// Closed ones stay, so that a segment that is repeated late does not count again.
    all: HashMap<Ends, Box<Connection>>,
    memory: usize,
    servers: HashSet<SocketAddr>,
    are_servers_given: bool,
}

impl Connections {
    pub(super) fn new(servers: &[SocketAddr]) -> Self {
        let are_servers_given = !servers.is_empty();
        Self { all: HashMap::new(), memory: 0, servers: servers.iter().copied().collect(), are_servers_given }
    }

    pub(super) fn add(&mut self, segment: &Segment<'_>, ledger: &mut Ledger) {
        let Some(side) = self.sender(segment) else { return };
        let ends = if side == Side::Client { (segment.from, segment.to) } else { (segment.to, segment.from) };
        let mut before = None;
        let connection = self.all.entry(ends).and_modify(|known| before = Some(known.memory()));
        let connection = connection.or_insert_with(|| {
            let have_like_ports = (ends.0.port() < FIRST_CLIENT_PORT) == (ends.1.port() < FIRST_CLIENT_PORT);
            Box::new(Connection::new(ends, have_like_ports && !self.servers.contains(&ends.1)))
        });
        if side == Side::Client && segment.control == Control::Syn && connection.syn != Some(segment.sequence) {
            connection.close(segment.time, ledger);
            **connection = Connection::opened(ends, segment.sequence);
        }
        connection.add(side, segment, ledger);
        self.memory = self.memory + connection.memory() - before.unwrap_or_default();
        if self.memory > MEMORY {
            self.forget_until(MEMORY * 3 / 4, segment.time, ledger);
        }
    }

    pub(super) fn close_all(&mut self, time: Duration, ledger: &mut Ledger) {
        self.forget_until(0, time, ledger);
    }

    /// `None` if the segment is to be ignored.
    fn sender(&mut self, segment: &Segment<'_>) -> Option<Side> {
        let Segment { from, to, .. } = *segment;
        let side_by = |is_server: &dyn Fn(SocketAddr) -> bool| match (is_server(from), is_server(to)) {
            (false, true) => Some(Side::Client),
            (true, false) => Some(Side::Server),
            _ => None,
        };
        if self.are_servers_given {
            return side_by(&|end| self.servers.contains(&end));
        }
        if segment.control == Control::Syn {
            let (side, server) = if segment.acknowledged.is_some() { (Side::Server, from) } else { (Side::Client, to) };
            self.servers.extend((self.servers.len() < MAX_SERVERS).then_some(server));
            return Some(side);
        }
        // The bytes come last, because a list in a reply can look like a request.
        side_by(&|end| self.all.contains_key(&(if end == to { from } else { to }, end)))
            .or_else(|| side_by(&|end| self.servers.contains(&end)))
            .or_else(|| side_by(&|end| end.port() < FIRST_CLIENT_PORT))
            .or_else(|| begins_like_a_request(segment.data).then_some(Side::Client))
    }

    fn forget_until(&mut self, memory: usize, time: Duration, ledger: &mut Ledger) {
        let rank = |(ends, one): (&Ends, &Connection)| (!one.is_closed, Reverse(one.memory() >> 16), one.last, *ends);
        let mut ranks: Vec<_> = self.all.iter().map(|(ends, one)| rank((ends, one))).collect();
        ranks.sort_unstable();
        for (.., ends) in ranks {
            if self.memory > memory
                && let Some(mut connection) = self.all.remove(&ends)
            {
                self.memory -= connection.memory();
                connection.close(time, ledger);
            }
        }
    }
}

struct Connection {
    /// The sequence number of the client's SYN.
    syn: Option<u32>,
    /// By [`Side`].
    streams: [Stream; 2],
    conversation: Conversation,
    /// The time of the last segment with data.
    last: Duration,
    is_closed: bool,
}

/// One direction of a connection.
#[derive(Default)]
struct Stream {
    /// The position of the next byte: its sequence number, but without the wrap at 4 GiB. `None` before the first segment.
    next: Option<i64>,
    /// The position after the last byte, once that is known.
    end: Option<i64>,
    /// The segments that have come before an earlier one, by position.
    early: BTreeMap<i64, Piece<Vec<u8>>>,
    early_bytes: usize,
    /// What the last piece that was passed on has acknowledged.
    acknowledged: Option<u32>,
}

/// What a stream needs of a [`Segment`].
struct Piece<T> {
    time: Duration,
    acknowledged: Option<u32>,
    data: T,
    cut: u32,
}

impl<T: AsRef<[u8]>> Piece<T> {
    fn length(&self) -> i64 {
        i64::try_from(self.data.as_ref().len()).unwrap_or_default() + i64::from(self.cut)
    }

    fn memory(&self) -> usize {
        self.data.as_ref().len() + 2 * size_of::<Self>()
    }
}

impl Stream {
    /// The position with this sequence number that is nearest to the next byte.
    fn position(&self, sequence: u32) -> i64 {
        let next = self.next.unwrap_or_default();
        let low = u32::try_from(next.rem_euclid(1 << 32)).unwrap_or_default();
        next + i64::from(sequence.wrapping_sub(low).cast_signed())
    }
}

impl Connection {
    fn new((client, server): Ends, may_be_reversed: bool) -> Self {
        let conversation = Conversation::joined(client.ip(), server, may_be_reversed);
        Self { syn: None, streams: Default::default(), conversation, last: Duration::ZERO, is_closed: false }
    }

    fn opened((client, server): Ends, syn: u32) -> Self {
        Self {
            syn: Some(syn),
            conversation: Conversation::opened(client.ip(), server),
            ..Self::new((client, server), false)
        }
    }

    fn memory(&self) -> usize {
        let [requests, replies] = &self.streams;
        size_of::<Self>()
            + 2 * size_of::<Ends>()
            + requests.early_bytes
            + replies.early_bytes
            + self.conversation.memory()
    }

    fn add(&mut self, side: Side, segment: &Segment<'_>, ledger: &mut Ledger) {
        let &Segment { time, acknowledged, data, cut, control, .. } = segment;
        if self.is_closed || control == Control::Reset {
            return self.close(time, ledger);
        }
        self.conversation.sees(side);
        let (piece, stream) = (Piece { time, acknowledged, data, cut }, &mut self.streams[side as usize]);
        let position = stream.position(segment.sequence) + i64::from(control == Control::Syn);
        // Bare acknowledgments tell nothing that the next data does not, and a keep-alive has the number of an earlier byte.
        if piece.length() == 0 && control == Control::None {
            return;
        }
        stream.next.get_or_insert(position);
        if control == Control::Fin {
            stream.end = Some(position + piece.length());
        }
        if let Some(acknowledged) = acknowledged {
            self.catch_up(side.other(), acknowledged, ledger);
        }
        // Only now, because a lost reply is noticed when the client goes on, and that can be much later than the reply.
        self.last = time;
        self.put(side, position, &piece, ledger);
        match (control, side) {
            (Control::Fin, Side::Client) => self.conversation.client_leaves(time),
            (_, Side::Server) if self.streams[side as usize].end.is_some_and(|end| self.next(side) >= end) => {
                self.close(time, ledger);
            }
            _ => {}
        }
    }

    fn next(&self, side: Side) -> i64 {
        self.streams[side as usize].next.unwrap_or_default()
    }

    /// What the other side has received will not be sent again. If the capture lacks it, it is lost.
    fn catch_up(&mut self, side: Side, acknowledged: u32, ledger: &mut Ledger) {
        let stream = &self.streams[side as usize];
        // A FIN takes a sequence number, but is no byte.
        let received = stream.position(acknowledged).min(stream.end.unwrap_or(i64::MAX));
        if stream.next.is_some_and(|next| (1..MAX_GAP).contains(&(received - next))) {
            self.pass_early(side, received, ledger);
        }
    }

    fn put(&mut self, side: Side, position: i64, piece: &Piece<&[u8]>, ledger: &mut Ledger) {
        if position <= self.next(side) {
            self.pass(side, position, piece, ledger);
            return self.pass_early(side, i64::MIN, ledger);
        }
        let stream = &mut self.streams[side as usize];
        if stream.early.get(&position).map_or(0, Piece::length) < piece.length() {
            let &Piece { time, acknowledged, data, cut } = piece;
            let piece = Piece { time, acknowledged, data: data.to_vec(), cut };
            stream.early_bytes += piece.memory();
            stream.early_bytes -= stream.early.insert(position, piece).map_or(0, |shorter| shorter.memory());
        }
        while self.streams[side as usize].early_bytes > MAX_EARLY {
            self.give_up_first_gap(side, ledger);
        }
    }

    fn give_up_first_gap(&mut self, side: Side, ledger: &mut Ledger) {
        if let Some((&position, _)) = self.streams[side as usize].early.first_key_value() {
            self.pass_early(side, position, ledger);
        }
    }

    /// Passes on the early pieces whose turn it is. What is missing before the position `lost_until` is lost.
    fn pass_early(&mut self, side: Side, lost_until: i64, ledger: &mut Ledger) {
        loop {
            let (next, stream) = (self.next(side), &mut self.streams[side as usize]);
            let first = stream.early.first_key_value().map_or(i64::MAX, |(position, _)| *position);
            if first <= next
                && let Some(piece) = stream.early.remove(&first)
            {
                stream.early_bytes -= piece.memory();
                self.pass(side, first, &piece, ledger);
            } else if next < lost_until {
                let end = first.min(lost_until);
                stream.next = Some(end);
                self.conversation.lose(side, end.abs_diff(next), self.last, ledger);
            } else {
                return;
            }
        }
    }

    /// Passes on what is new of a piece that does not begin after the next byte.
    fn pass(&mut self, side: Side, position: i64, piece: &Piece<impl AsRef<[u8]>>, ledger: &mut Ledger) {
        let (next, end) = (self.next(side), position + piece.length());
        if end <= next {
            return;
        }
        let stream = &mut self.streams[side as usize];
        stream.next = Some(end);
        let before = std::mem::replace(&mut stream.acknowledged, piece.acknowledged);
        if side == Side::Client && before.is_some() && before != piece.acknowledged {
            self.conversation.client_has_read(ledger);
        }
        let known = usize::try_from(next - position).unwrap_or(usize::MAX);
        let data = piece.data.as_ref().get(known..).unwrap_or_default();
        if !data.is_empty() {
            self.conversation.read(side, data, piece.time, ledger);
        }
        if piece.cut > 0 {
            self.conversation.lose(side, end.abs_diff(next) - data.len() as u64, piece.time, ledger);
        }
    }

    fn close(&mut self, time: Duration, ledger: &mut Ledger) {
        if std::mem::replace(&mut self.is_closed, true) {
            return;
        }
        for side in [Side::Client, Side::Server] {
            while !self.streams[side as usize].early.is_empty() {
                self.give_up_first_gap(side, ledger);
            }
        }
        self.conversation.end(time, ledger);
    }
}
