//! Reads the TCP segments of a capture.

use std::{
    collections::BTreeMap,
    io::{self, Read},
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use etherparse::{EtherType, IpNumber, LaxNetSlice, LaxSlicedPacket, LenSource, TransportSlice};
use pcap_file::{
    DataLink,
    pcap::{PcapReader, PcapTsResolution},
    pcapng::{Block, PcapNgReader, blocks::interface_statistics::InterfaceStatisticsOption},
};

use super::Unread;
use crate::counts::sum;

/// Room for the largest packet. Linux joins segments to 512 KiB at most.
const BUFFER: usize = 1 << 20;

const PCAPNG: &[u8] = b"\n\r\r\n";
const GZIP: &[u8] = b"\x1f\x8b";

/// Why nothing of a file can be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoCapture {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("it is empty")]
    Empty,
    #[error("it is compressed; unpack it, or pipe it: zcat FILE | keyviz-fanout clients --read -")]
    Compressed,
    #[error("it is not a capture in the format pcap or pcapng; `tcpdump -w FILE` writes one")]
    Format,
    #[error("its link type is {0:?}, which can't be read; capture with `tcpdump -i any`")]
    Link(DataLink),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Segment<'a> {
    /// Since 1970.
    pub(super) time: Duration,
    pub(super) from: SocketAddr,
    pub(super) to: SocketAddr,
    pub(super) sequence: u32,
    /// The sequence number of the next byte that the sender expects from the other side.
    pub(super) acknowledged: Option<u32>,
    pub(super) control: Control,
    pub(super) data: &'a [u8],
    /// How many bytes after `data` the snap length has cut off.
    pub(super) cut: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Control {
    None,
    Syn,
    Fin,
    Reset,
}

/// Calls `each` with every TCP segment. Damage ends the reading, and the result tells of it.
pub(super) fn read(mut capture: impl Read, each: impl FnMut(&Segment<'_>)) -> Result<Unread, NoCapture> {
    let mut magic = Vec::new();
    capture.by_ref().take(4).read_to_end(&mut magic)?;
    let mut frames = Frames { each, unread: Unread::default() };
    let capture = magic.as_slice().chain(capture);
    let is_whole = match &magic[..] {
        [] => return Err(NoCapture::Empty),
        magic if magic.starts_with(GZIP) => return Err(NoCapture::Compressed),
        PCAPNG => frames.read_pcapng(capture)?,
        _ => frames.read_pcap(capture)?,
    };
    Ok(Unread { damaged_file: !is_whole, ..frames.unread })
}

struct Frames<F> {
    each: F,
    unread: Unread,
}

impl<F: FnMut(&Segment<'_>)> Frames<F> {
    /// Returns whether the file was read to its end.
    fn read_pcap(&mut self, capture: impl Read) -> Result<bool, NoCapture> {
        let mut reader = PcapReader::with_capacity(capture, BUFFER).map_err(|_| NoCapture::Format)?;
        let header = reader.header();
        link_header(header.datalink).ok_or(NoCapture::Link(header.datalink))?;
        let tick_ns = if header.ts_resolution == PcapTsResolution::MicroSecond { 1000 } else { 1 };
        // The checked packets of the library refuse files that were joined or cut by other tools.
        while let Some(packet) = reader.next_raw_packet() {
            let Ok(packet) = packet else { return Ok(false) };
            let nanoseconds = packet.ts_frac.saturating_mul(tick_ns);
            if packet.data.is_empty() || nanoseconds >= 1_000_000_000 {
                return Ok(false);
            }
            self.add(header.datalink, Duration::new(packet.ts_sec.into(), nanoseconds), &packet.data, packet.orig_len);
        }
        Ok(true)
    }

    fn read_pcapng(&mut self, capture: impl Read) -> Result<bool, NoCapture> {
        let mut reader = PcapNgReader::with_capacity(capture, BUFFER).map_err(|_| NoCapture::Format)?;
        // Each block of statistics counts from the start of its interface.
        let mut dropped = BTreeMap::new();
        let is_whole = loop {
            match reader.next_block() {
                None => break true,
                Some(Err(_)) => break false,
                Some(Ok((Block::EnhancedPacket(packet), state))) => {
                    let Some(interface) = state.interfaces().get(packet.interface_id as usize) else { break false };
                    self.add(interface.linktype, packet.timestamp, &packet.data, packet.original_len);
                }
                // Nobody writes these old blocks, and one of them has no time.
                Some(Ok((Block::SimplePacket(_) | Block::Packet(_), _))) => self.unread.undecoded_packets += 1,
                Some(Ok((Block::InterfaceStatistics(block), _))) => {
                    let counts = block.options.iter().filter_map(|option| match option {
                        InterfaceStatisticsOption::IsbIfDrop(count) | InterfaceStatisticsOption::IsbOsDrop(count) => {
                            Some(*count)
                        }
                        _ => None,
                    });
                    dropped.insert(block.interface_id, sum(counts));
                }
                Some(Ok(_)) => {}
            }
        };
        self.unread.dropped_packets = sum(dropped.into_values());
        Ok(is_whole)
    }

    fn add(&mut self, link: DataLink, time: Duration, frame: &[u8], length: u32) {
        let Some(packet) = slice(link, frame) else {
            self.unread.undecoded_packets += 1;
            return;
        };
        let (from, to, payload): (IpAddr, IpAddr, _) = match &packet.net {
            Some(LaxNetSlice::Ipv4(ip)) => {
                (ip.header().source_addr().into(), ip.header().destination_addr().into(), ip.payload())
            }
            Some(LaxNetSlice::Ipv6(ip)) => {
                (ip.header().source_addr().into(), ip.header().destination_addr().into(), ip.payload())
            }
            _ => return,
        };
        let Some(TransportSlice::Tcp(tcp)) = &packet.transport else {
            self.unread.undecoded_packets += u64::from(payload.ip_number == IpNumber::TCP);
            return;
        };
        // Segments that the network card has yet to divide can have the IP length 0.
        let may_be_cut = payload.incomplete || payload.len_source == LenSource::Slice;
        let controls = [(tcp.rst(), Control::Reset), (tcp.syn(), Control::Syn), (tcp.fin(), Control::Fin)];
        (self.each)(&Segment {
            time,
            from: SocketAddr::new(from, tcp.source_port()),
            to: SocketAddr::new(to, tcp.destination_port()),
            sequence: tcp.sequence_number(),
            acknowledged: tcp.ack().then(|| tcp.acknowledgment_number()),
            control: controls.into_iter().find(|(is_set, _)| *is_set).map_or(Control::None, |(_, control)| control),
            data: tcp.payload(),
            cut: if may_be_cut { length.saturating_sub(frame.len().try_into().unwrap_or(u32::MAX)) } else { 0 },
        });
    }
}

/// The length of the header before the IP packet, and where it has the type of what follows, if it has one.
fn link_header(link: DataLink) -> Option<(usize, Option<usize>)> {
    match link {
        DataLink::ETHERNET => Some((14, Some(12))),
        DataLink::LINUX_SLL => Some((16, Some(14))),
        DataLink::LINUX_SLL2 => Some((20, Some(0))),
        DataLink::NULL | DataLink::LOOP => Some((4, None)),
        DataLink::RAW | DataLink::IPV4 | DataLink::IPV6 => Some((0, None)),
        _ => None,
    }
}

fn slice(link: DataLink, frame: &[u8]) -> Option<LaxSlicedPacket<'_>> {
    let (length, type_at) = link_header(link)?;
    let (header, rest) = frame.split_at_checked(length)?;
    match type_at {
        Some(at) => {
            Some(LaxSlicedPacket::from_ether_type(EtherType(u16::from_be_bytes([header[at], header[at + 1]])), rest))
        }
        None => LaxSlicedPacket::from_ip(rest).ok(),
    }
}
