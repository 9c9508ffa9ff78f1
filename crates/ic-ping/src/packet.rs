//! Builds echo requests, bare and in OVN's tunnels, and reads their replies.

use std::net::IpAddr;

use etherparse::{
    IpHeaders, IpNumber, Ipv4Header, Ipv6Header, LaxSlicedPacket, PacketBuilder, TransportSlice,
};
use ic_zones::interconnection::Mac;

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
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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

    /// Returns the UDP port.
    pub fn port(self) -> u16 {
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
        let header = match is_ipv4 {
            true => etherparse::Icmpv4Header::with_checksum(
                etherparse::Icmpv4Type::EchoRequest(echo),
                &payload,
            )
            .to_bytes()
            .to_vec(),
            false => etherparse::Icmpv6Header::new(etherparse::Icmpv6Type::EchoRequest(echo))
                .to_bytes()
                .to_vec(),
        };
        [header, payload].concat()
    }
}

/// All that a packet from one port of a transit switch to another needs. Each pair is the source and the destination.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tunnel {
    pub encapsulation: Encapsulation,
    pub outer: (IpAddr, IpAddr),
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

/// Returns the mark of an echo reply in an IP packet, which may be cut short.
///
/// The reply may be in a tunnel or bare: with IPsec it is only visible after the kernel has taken it out.
pub fn read_reply(packet: &[u8]) -> Option<Mark> {
    let mut transport = LaxSlicedPacket::from_ip(packet).ok()?.transport?;
    if let TransportSlice::Udp(udp) = &transport {
        let payload = udp.payload();
        let options = match Encapsulation::ALL
            .into_iter()
            .find(|it| it.port() == udp.destination_port())?
        {
            Encapsulation::Geneve => usize::from(payload.first()? & 0x3f) * 4,
            Encapsulation::Vxlan => 0,
        };
        transport = LaxSlicedPacket::from_ethernet(payload.get(HEADER + options..)?)
            .ok()?
            .transport?;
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
    Some(Mark {
        token: *token,
        number: u32::from_be_bytes(*rest.first_chunk()?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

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
                    switch_key: 7,
                    port_keys: (1, 2),
                    macs: ([2; 6], [4; 6]),
                    inner: (inner, inner),
                };
                let udp = PacketBuilder::ipv4([192, 0, 2, 2], [192, 0, 2, 1], TTL)
                    .udp(1, encapsulation.port());
                let mut packet = Vec::new();
                let echo = tunnel
                    .echo(mark, tunnel.largest_within(1500))
                    .expect("an echo");
                udp.write(&mut packet, &echo).expect("a packet");
                assert_eq!((packet.len(), read_reply(&packet)), (1500, None));
                let icmp = ip_header(outer) + encapsulation.overhead() + ip_header(inner);
                packet[icmp] = reply;
                assert!(token_offsets().contains(&((icmp + HEADER) as u32)));
                assert_eq!(read_reply(&packet[..256]), Some(mark));
                assert!((0..icmp + HEADER + 12).all(|end| read_reply(&packet[..end]).is_none()));
            }
        }
    }
}
