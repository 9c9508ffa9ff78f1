//! Builds echo requests, bare and in OVN's tunnels, and reads their replies.

use std::net::IpAddr;

use etherparse::checksum::Sum16BitWords;
use etherparse::{
    IpHeaders, IpNumber, Ipv4Header, Ipv6Header, LaxNetSlice, LaxSlicedPacket, PacketBuilder,
    TransportSlice, UdpSlice,
};
use ic_addresses::Mac;

/// Length of an ICMP echo's header, and of a UDP, VXLAN or basic Geneve header, in bytes.
const HEADER: usize = 8;
const ETHERNET: usize = 14;
/// OVN's Geneve option without its data: class 0x0102, critical type 0x80, one word.
const OVN_OPTION: [u8; 4] = [0x01, 0x02, 0x80, 0x01];
const TTL: u8 = 64;
/// Length of a [`Mark`] in bytes.
const MARK: usize = 14;
/// Size of the smallest echo in bytes. It has room for the headers of IPv6 and the mark.
pub const MIN_SIZE: u16 = 64;

/// A type of tunnel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Encapsulation {
    Geneve,
    Vxlan,
}

impl Encapsulation {
    /// All of them, in the order in which OVN prefers them.
    pub const ALL: [Encapsulation; 2] = [Encapsulation::Geneve, Encapsulation::Vxlan];

    /// Returns the value of `Encap.type`.
    pub fn name(self) -> &'static str {
        match self {
            Encapsulation::Geneve => "geneve",
            Encapsulation::Vxlan => "vxlan",
        }
    }

    /// Returns the UDP port of a tunnel without `dst_port`.
    pub fn default_port(self) -> u16 {
        match self {
            Encapsulation::Geneve => 6081,
            Encapsulation::Vxlan => 4789,
        }
    }

    /// Returns the bytes between the outer and the inner IP header.
    fn overhead(self) -> usize {
        let option = if self == Encapsulation::Geneve { 8 } else { 0 };
        2 * HEADER + option + ETHERNET
    }
}

/// What the payload of an echo begins with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    /// Random bytes of this run.
    pub token: [u8; 8],
    /// The number of the echo in this run.
    pub number: u32,
}

impl Mark {
    fn payload(self, length: usize) -> Vec<u8> {
        let mut payload = [&self.token[..], &self.number.to_be_bytes()].concat();
        payload.resize(length.max(MARK), 0);
        payload
    }

    fn id(self) -> u16 {
        u16::from_be_bytes([self.token[0], self.token[1]])
    }

    /// Returns an ICMP echo request for a raw socket. The kernel adds the checksum of ICMPv6.
    pub fn plain_echo(self, is_ipv4: bool) -> Vec<u8> {
        let echo = etherparse::IcmpEchoHeader {
            id: self.id(),
            seq: self.number as u16,
        };
        let payload = self.payload(MARK);
        let header = if is_ipv4 {
            etherparse::Icmpv4Header::with_checksum(
                etherparse::Icmpv4Type::EchoRequest(echo),
                &payload,
            )
            .to_bytes()
            .to_vec()
        } else {
            etherparse::Icmpv6Header::new(etherparse::Icmpv6Type::EchoRequest(echo))
                .to_bytes()
                .to_vec()
        };
        [header, payload].concat()
    }
}

/// All that a packet from one port of a transit switch to another needs. Each pair is the source and the destination.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tunnel {
    pub encapsulation: Encapsulation,
    pub outer: (IpAddr, IpAddr),
    /// The outer destination port.
    pub udp_port: u16,
    pub switch_key: u32,
    pub port_keys: (u16, u16),
    pub macs: (Mac, Mac),
    pub inner: (IpAddr, IpAddr),
}

impl Tunnel {
    /// Returns the size of the largest inner packet on a link with this MTU.
    pub fn largest_within(&self, mtu: u16) -> u16 {
        mtu.saturating_sub((ip_header(self.outer.0) + self.encapsulation.overhead()) as u16)
    }

    /// Returns the UDP payload with an echo request whose IP packet has `size` bytes. `None` if there is no such packet.
    pub fn echo(&self, mark: Mark, size: u16) -> Option<Vec<u8>> {
        let (from, to) = self.port_keys;
        let mut packet = match self.encapsulation {
            Encapsulation::Geneve => {
                // Two words of options, one of which is critical, and then an Ethernet frame.
                let fixed = [0x02, 0x40, 0x65, 0x58];
                let ports = u32::from(from) << 16 | u32::from(to);
                [
                    fixed,
                    (self.switch_key << 8).to_be_bytes(),
                    OVN_OPTION,
                    ports.to_be_bytes(),
                ]
                .concat()
            }
            // VXLAN has 12 bits each for the destination port and the switch, and none for the source.
            Encapsulation::Vxlan => [
                [0x08, 0, 0, 0],
                ((u32::from(to) << 12 | self.switch_key) << 8).to_be_bytes(),
            ]
            .concat(),
        };
        let payload =
            mark.payload(usize::from(size).checked_sub(ip_header(self.inner.0) + HEADER)?);
        let (frame, sequence) = (
            PacketBuilder::ethernet2(self.macs.0, self.macs.1),
            mark.number as u16,
        );
        match self.inner {
            (IpAddr::V4(from), IpAddr::V4(to)) => {
                let mut header =
                    Ipv4Header::new(0, TTL, IpNumber::ICMP, from.octets(), to.octets()).ok()?;
                header.dont_fragment = true;
                let ip = frame.ip(IpHeaders::Ipv4(header, Default::default()));
                ip.icmpv4_echo_request(mark.id(), sequence)
                    .write(&mut packet, &payload)
                    .ok()?;
            }
            (IpAddr::V6(from), IpAddr::V6(to)) => {
                let ip = frame.ipv6(from.octets(), to.octets(), TTL);
                ip.icmpv6_echo_request(mark.id(), sequence)
                    .write(&mut packet, &payload)
                    .ok()?;
            }
            _ => return None,
        }
        Some(packet)
    }
}

fn ip_header(address: IpAddr) -> usize {
    if address.is_ipv4() {
        Ipv4Header::MIN_LEN
    } else {
        Ipv6Header::LEN
    }
}

/// Returns where the token of a reply may begin in an IP packet, in ascending order.
pub fn token_offsets() -> Vec<u32> {
    let headers = [Ipv4Header::MIN_LEN, Ipv6Header::LEN];
    let tunnels = headers
        .into_iter()
        .flat_map(|outer| Encapsulation::ALL.map(|it| outer + it.overhead()));
    let before = tunnels.chain([0]);
    let mut offsets: Vec<u32> = before
        .flat_map(|it| headers.map(|inner| (it + inner + HEADER) as u32))
        .collect();
    offsets.sort_unstable();
    offsets.dedup();
    offsets
}

/// The outer headers of a reply, by which Open vSwitch accepts or drops it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OuterHeaders {
    pub source: IpAddr,
    pub udp_port: u16,
    /// The tunnel keys of the switch and of the destination port.
    pub keys: (u32, u16),
    /// Whether the UDP checksum is known to be wrong.
    pub has_wrong_checksum: bool,
}

/// Returns the source and the destination of an IP packet.
pub(crate) fn addresses(header: &LaxNetSlice) -> Option<(IpAddr, IpAddr)> {
    match header {
        LaxNetSlice::Ipv4(ip) => Some((
            ip.header().source().into(),
            ip.header().destination().into(),
        )),
        LaxNetSlice::Ipv6(ip) => Some((
            ip.header().source().into(),
            ip.header().destination().into(),
        )),
        LaxNetSlice::Arp(_) => None,
    }
}

/// What the kernel says of the checksum of a packet that has arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChecksumStatus {
    Unchecked,
    /// The card has verified it, or it was never computed, as between virtual cards. Its value then means nothing.
    Trusted,
}

/// Returns whether a UDP checksum is wrong. That is not known of a large packet, of which only the beginning is read.
pub(crate) fn has_wrong_checksum(
    (source, destination): (IpAddr, IpAddr),
    udp: &UdpSlice,
    status: ChecksumStatus,
) -> bool {
    let is_whole = udp.slice().len() == usize::from(udp.length());
    if status == ChecksumStatus::Trusted || udp.checksum() == 0 || !is_whole {
        return false;
    }
    let mut sum = Sum16BitWords::new()
        .add_2bytes([0, IpNumber::UDP.0])
        .add_2bytes(udp.length().to_be_bytes());
    for address in [source, destination] {
        sum = match address {
            IpAddr::V4(it) => sum.add_slice(&it.octets()),
            IpAddr::V6(it) => sum.add_slice(&it.octets()),
        };
    }
    sum.add_slice(udp.slice()).ones_complement() != 0
}

/// Returns the keys of the switch and of the destination port in a UDP payload, and the inner frame.
///
/// The header tells the type of the tunnel, as either type may use any port.
fn read_tunnel(payload: &[u8]) -> Option<((u32, u16), &[u8])> {
    let (header, rest) = payload.split_first_chunk::<HEADER>()?;
    let network = u32::from_be_bytes(*header.last_chunk()?) >> 8;
    match header {
        [words, _, 0x65, 0x58, ..] => {
            let (options, frame) = rest.split_at_checked(usize::from(words & 0x3f) * 4)?;
            let [_, _, high, low] = *options.strip_prefix(&OVN_OPTION)?.first_chunk()?;
            Some(((network, u16::from_be_bytes([high, low])), frame))
        }
        [0x08, ..] => Some(((network & 0xfff, (network >> 12) as u16), rest)),
        _ => None,
    }
}

/// Returns the mark and the outer headers of an echo reply in an IP packet, which may be cut short.
///
/// The reply may be in a tunnel or bare: with IPsec it is only visible after the kernel has taken it out.
pub fn read_reply(packet: &[u8], status: ChecksumStatus) -> Option<(Mark, Option<OuterHeaders>)> {
    let packet = LaxSlicedPacket::from_ip(packet).ok()?;
    let (mut transport, mut outer) = (packet.transport?, None);
    if let TransportSlice::Udp(udp) = &transport {
        let addresses = addresses(&packet.net?)?;
        let (keys, frame) = read_tunnel(udp.payload())?;
        outer = Some(OuterHeaders {
            source: addresses.0,
            udp_port: udp.destination_port(),
            keys,
            has_wrong_checksum: has_wrong_checksum(addresses, udp, status),
        });
        transport = LaxSlicedPacket::from_ethernet(frame).ok()?.transport?;
    }
    let payload = match transport {
        TransportSlice::Icmpv4(icmp) if icmp.type_u8() == etherparse::icmpv4::TYPE_ECHO_REPLY => {
            icmp.payload()
        }
        TransportSlice::Icmpv6(icmp) if icmp.type_u8() == etherparse::icmpv6::TYPE_ECHO_REPLY => {
            icmp.payload()
        }
        _ => return None,
    };
    let (token, rest) = payload.split_first_chunk()?;
    let mark = Mark {
        token: *token,
        number: u32::from_be_bytes(*rest.first_chunk()?),
    };
    Some((mark, outer))
}

#[cfg(test)]
mod tests {
    use super::ChecksumStatus::{Trusted, Unchecked};
    use super::*;

    #[test]
    fn checksum_is_wrong_unless_it_is_right_absent_or_trusted_by_the_kernel() {
        let (one, other) = ([192, 0, 2, 1], [192, 0, 2, 2]);
        // A card that does not complete a checksum sends the sum of the addresses, the protocol and the length.
        for (builder, partial) in [
            (PacketBuilder::ipv4(one, other, TTL), 0x8422),
            (PacketBuilder::ipv6([1; 16], [2; 16], TTL), 0x1836),
        ] {
            let mut packet = Vec::new();
            builder
                .udp(1, 6081)
                .write(&mut packet, b"hello")
                .expect("a packet");
            let place = packet.len() - 7;
            let right = u16::from_be_bytes([packet[place], packet[place + 1]]);
            for (checksum, is_wrong) in [
                (right, false),
                (0, false),
                (partial, true),
                (right ^ 1, true),
                (0x1234, true),
            ] {
                packet[place..place + 2].copy_from_slice(&checksum.to_be_bytes());
                for (length, status, expected) in [
                    (packet.len(), Unchecked, is_wrong),
                    (packet.len(), Trusted, false),
                    (packet.len() - 1, Unchecked, false),
                ] {
                    let read = LaxSlicedPacket::from_ip(&packet[..length]).expect("IP");
                    let (Some(ip), Some(TransportSlice::Udp(udp))) = (read.net, read.transport)
                    else {
                        panic!("no UDP");
                    };
                    let addresses = addresses(&ip).expect("addresses");
                    assert_eq!(
                        has_wrong_checksum(addresses, &udp, status),
                        expected,
                        "{checksum:x}"
                    );
                }
            }
        }
    }

    #[test]
    fn reply_is_read_in_each_tunnel_and_family_but_no_request() {
        let mark = Mark {
            token: *b"12345678",
            number: 70_000,
        };
        for encapsulation in Encapsulation::ALL {
            for (inner, reply) in [("169.254.100.1", 0), ("fd00::1", 129)] {
                let inner: IpAddr = inner.parse().expect("an address");
                let outer = IpAddr::from([192, 0, 2, 1]);
                let tunnel = Tunnel {
                    encapsulation,
                    outer: (outer, outer),
                    udp_port: 7000,
                    switch_key: 7,
                    port_keys: (1, 2),
                    macs: ([2; 6], [4; 6]),
                    inner: (inner, inner),
                };
                let udp = PacketBuilder::ipv4([192, 0, 2, 2], [192, 0, 2, 1], TTL)
                    .udp(1, tunnel.udp_port);
                let mut packet = Vec::new();
                let echo = tunnel
                    .echo(mark, tunnel.largest_within(1500))
                    .expect("an echo");
                udp.write(&mut packet, &echo).expect("a packet");
                let read = |packet: &[u8]| read_reply(packet, Unchecked);
                assert_eq!((packet.len(), read(&packet)), (1500, None));
                let icmp = ip_header(outer) + encapsulation.overhead() + ip_header(inner);
                packet[icmp] = reply;
                assert!(token_offsets().contains(&((icmp + HEADER) as u32)));
                let headers = OuterHeaders {
                    source: [192, 0, 2, 2].into(),
                    udp_port: 7000,
                    keys: (7, 2),
                    has_wrong_checksum: false,
                };
                assert_eq!(read(&packet[..256]), Some((mark, Some(headers))));
                assert!((0..icmp + HEADER + 12).all(|end| read(&packet[..end]).is_none()));
            }
        }
    }
}
