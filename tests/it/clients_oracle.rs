//! Writes captures, and checks that the result does not depend on how TCP has carried the bytes. The fuzz target `clients` uses
//! this, too.

use std::net::{IpAddr, SocketAddr};

use keyviz_fanout::clients_of_capture;
use serde_json::Value;

pub(crate) const SYN: u8 = 0x02;
pub(crate) const ACK: u8 = 0x10;

/// A packet without a link header.
#[derive(Clone, Debug)]
pub(crate) struct Packet {
    pub(crate) ms: u32,
    pub(crate) bytes: Vec<u8>,
}

/// One TCP connection. Index 0 is the client, and 1 the server.
pub(crate) struct Connection {
    ends: [SocketAddr; 2],
    next: [u32; 2],
}

impl Connection {
    pub(crate) fn new(client: SocketAddr, server: SocketAddr) -> Self {
        // The client's numbers wrap around soon.
        Self { ends: [client, server], next: [u32::MAX - 40, 7_000_000] }
    }

    pub(crate) fn handshake(&mut self, ms: u32) -> [Packet; 2] {
        [self.packet(0, ms, SYN, b""), self.packet(1, ms, SYN | ACK, b"")]
    }

    pub(crate) fn packet(&mut self, side: usize, ms: u32, flags: u8, data: &[u8]) -> Packet {
        let (from, to) = (self.ends[side], self.ends[1 - side]);
        let length = u16::try_from(20 + data.len()).unwrap();
        let ip = match (from.ip(), to.ip()) {
            (IpAddr::V4(from), IpAddr::V4(to)) => {
                [&[0x45, 0][..], &(20 + length).to_be_bytes(), &[0, 0, 0, 0, 64, 6, 0, 0], &from.octets(), &to.octets()]
                    .concat()
            }
            (IpAddr::V6(from), IpAddr::V6(to)) => {
                [&[0x60, 0, 0, 0][..], &length.to_be_bytes(), &[6, 64], &from.octets(), &to.octets()].concat()
            }
            _ => panic!("{from} can't reach {to}"),
        };
        let ports = [from.port().to_be_bytes(), to.port().to_be_bytes()].concat();
        let numbers = [self.next[side].to_be_bytes(), self.next[1 - side].to_be_bytes()].concat();
        let bytes = [&ip[..], &ports, &numbers, &[0x50, flags, 0xff, 0xff, 0, 0, 0, 0], data].concat();
        self.next[side] = self.next[side].wrapping_add(u32::from(length - 20) + u32::from(flags & SYN != 0));
        Packet { ms, bytes }
    }
}

/// A file in the format pcap. Each packet gets the `header` of the link type `link`, and is cut after `snap_length` bytes.
pub(crate) fn pcap(packets: &[Packet], link: u32, header: &[u8], snap_length: usize) -> Vec<u8> {
    let mut file = [0xa1b2_c3d4, 0x0004_0002, 0, 0, 262_144, link].map(u32::to_le_bytes).concat();
    for Packet { ms, bytes } in packets {
        let frame = [header, bytes].concat();
        let kept = &frame[..frame.len().min(snap_length)];
        let [kept_length, length] = [kept.len(), frame.len()].map(|length| u32::try_from(length).unwrap());
        file.extend([1_700_000_000 + ms / 1000, ms % 1000 * 1000, kept_length, length].map(u32::to_le_bytes).concat());
        file.extend(kept);
    }
    file
}

/// With the link type "raw IP", and whole packets.
pub(crate) fn plain_pcap(packets: &[Packet]) -> Vec<u8> {
    pcap(packets, 101, b"", usize::MAX)
}

/// Separates what the client says from what the server says, in the inputs of [`compare`].
const TURN: &[u8] = b"\n--\n";

/// Reads `dialogue` as the turns of a client and a server. The result must be the same if each turn is one segment, and if it is
/// cut into pieces by `seed`, of which some are repeated or change places.
pub(crate) fn compare(dialogue: &[u8], seed: u64) -> Value {
    let mut random = seed | 1;
    let mut below = |limit: usize| {
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        usize::try_from(random >> 40).unwrap() % limit
    };
    let whole = carry(dialogue, |_| 60_000, |_| {});
    let longest = [1, 3, 20, 300][below(4)];
    let lengths: Vec<_> = (0..64).map(|_| 1 + below(longest)).collect();
    let shaken = carry(
        dialogue,
        |piece| lengths[piece % lengths.len()],
        |packets| {
            for _ in 0..below(4).min(packets.len()) {
                let (one, other) = (below(packets.len()), below(packets.len()));
                packets.swap(one, other);
                packets.push(packets[one].clone());
            }
        },
    );
    assert_eq!(whole, shaken, "{}", dialogue.escape_ascii());
    whole
}

fn carry(dialogue: &[u8], length_of: impl Fn(usize) -> usize, mut shake: impl FnMut(&mut Vec<Packet>)) -> Value {
    let mut connection = Connection::new(([10, 0, 0, 5], 40_000).into(), ([10, 0, 0, 1], 6379).into());
    let mut packets = connection.handshake(0).to_vec();
    let (mut rest, mut turn) = (Some(dialogue), 0);
    while let Some(text) = rest {
        let end = text.windows(TURN.len()).position(|window| window == TURN);
        let (mut said, mut pieces) = (&text[..end.unwrap_or(text.len())], Vec::new());
        while !said.is_empty() {
            let piece;
            (piece, said) = said.split_at(length_of(packets.len() + pieces.len()).min(said.len()));
            pieces.push(connection.packet(turn as usize % 2, turn, ACK, piece));
        }
        shake(&mut pieces);
        packets.extend(pieces);
        (rest, turn) = (end.map(|end| &text[end + TURN.len()..]), turn + 1);
    }
    clients_of_capture(&plain_pcap(&packets), None).unwrap()
}
