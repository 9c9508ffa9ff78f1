//! Builds and reads the marked packets that gateways exchange where no echo would return.
//!
//! Such a packet has the tunnel key 0, which no switch has, so Open vSwitch drops it without a line in its log.

use std::net::IpAddr;

use etherparse::{LaxSlicedPacket, TransportSlice};

use crate::packet::{ChecksumStatus, Encapsulation, addresses, has_wrong_checksum};

/// What the payload of the inner frame begins with. It is no beginning of an IP packet.
pub const MAGIC: [u8; 4] = *b"\x01icg";
/// Where [`MAGIC`] may be in what a packet socket shows, in ascending order: on the kernel's tunnel device, and in a
/// tunnel over IPv4 and over IPv6.
pub const MAGIC_OFFSETS: [u32; 3] = [0, 50, 70];
/// The inner Ethernet header: two local addresses, and the EtherType for experiments.
const FRAME: [u8; 14] = [2, 0, 0, 0, 0x88, 0xb5, 2, 0, 0, 1, 0x88, 0xb5, 0x88, 0xb5];
/// Length of the payload in bytes, the least that an Ethernet frame has.
const PAYLOAD: usize = 46;

/// The contents of a marked packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Marked {
    /// The ids of the two gateways.
    pub(crate) from: u64,
    pub(crate) to: u64,
    /// Tells a further copy of a packet from the next one.
    pub(crate) number: u32,
}

/// Where a marked packet was seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sighting {
    /// In its tunnel, which is before the host's firewall.
    Card {
        source: IpAddr,
        udp_port: u16,
        has_wrong_checksum: bool,
    },
    /// After the kernel has taken it out.
    TunnelDevice,
}

/// Returns the tunnel header for the key 0.
fn header(encapsulation: Encapsulation) -> [u8; 8] {
    match encapsulation {
        Encapsulation::Geneve => [0, 0, 0x65, 0x58, 0, 0, 0, 0],
        Encapsulation::Vxlan => [0x08, 0, 0, 0, 0, 0, 0, 0],
    }
}

/// Returns whether a device is one through which the kernel's datapath takes tunnel packets.
pub fn is_tunnel_device(name: &[u8]) -> bool {
    name.starts_with(b"genev_sys_") || name.starts_with(b"vxlan_sys_")
}

impl Marked {
    /// Returns the UDP payload.
    pub(crate) fn packet(self, encapsulation: Encapsulation) -> Vec<u8> {
        let mut packet = [&header(encapsulation)[..], &FRAME].concat();
        let length = packet.len() + PAYLOAD;
        packet.extend(MAGIC);
        packet.extend(self.from.to_be_bytes());
        packet.extend(self.to.to_be_bytes());
        packet.extend(self.number.to_be_bytes());
        packet.resize(length, 0);
        packet
    }

    /// Reads what follows a device's Ethernet header.
    pub fn read(packet: &[u8], status: ChecksumStatus) -> Option<(Marked, Sighting)> {
        if let Some(marked) = Marked::of_payload(packet) {
            return Some((marked, Sighting::TunnelDevice));
        }
        let packet = LaxSlicedPacket::from_ip(packet).ok()?;
        let TransportSlice::Udp(udp) = packet.transport? else {
            return None;
        };
        let (tunnel, frame) = udp.payload().split_first_chunk()?;
        if !Encapsulation::ALL.map(header).contains(tunnel) {
            return None;
        }
        let addresses = addresses(&packet.net?)?;
        let sighting = Sighting::Card {
            source: addresses.0,
            udp_port: udp.destination_port(),
            has_wrong_checksum: has_wrong_checksum(addresses, &udp, status),
        };
        Some((Marked::of_payload(frame.strip_prefix(&FRAME)?)?, sighting))
    }

    fn of_payload(payload: &[u8]) -> Option<Marked> {
        let (from, rest) = payload.strip_prefix(&MAGIC)?.split_first_chunk()?;
        let (to, rest) = rest.split_first_chunk()?;
        Some(Marked {
            from: u64::from_be_bytes(*from),
            to: u64::from_be_bytes(*to),
            number: u32::from_be_bytes(*rest.first_chunk()?),
        })
    }
}

#[cfg(test)]
mod tests {
    use etherparse::PacketBuilder;

    use super::*;

    #[test]
    fn packet_is_read_in_each_tunnel_and_family_and_on_the_tunnel_device() {
        let marked = Marked {
            from: 1,
            to: u64::MAX,
            number: 70_000,
        };
        let read = |packet: &[u8]| Marked::read(packet, ChecksumStatus::Unchecked);
        for encapsulation in Encapsulation::ALL {
            let payload = marked.packet(encapsulation);
            assert_eq!(read(&payload[22..]), Some((marked, Sighting::TunnelDevice)));
            for (builder, source, offset) in [
                (
                    PacketBuilder::ipv4([1; 4], [2; 4], 64),
                    IpAddr::from([1; 4]),
                    MAGIC_OFFSETS[1],
                ),
                (
                    PacketBuilder::ipv6([1; 16], [2; 16], 64),
                    IpAddr::from([1_u8; 16]),
                    MAGIC_OFFSETS[2],
                ),
            ] {
                let mut packet = Vec::new();
                builder
                    .udp(1, 7000)
                    .write(&mut packet, &payload)
                    .expect("a packet");
                let sighting = Sighting::Card {
                    source,
                    udp_port: 7000,
                    has_wrong_checksum: false,
                };
                assert_eq!(read(&packet), Some((marked, sighting)));
                let offset = offset as usize;
                assert!(packet[offset..].starts_with(&MAGIC));
                assert!((0..offset + 24).all(|end| read(&packet[..end]).is_none()));
                // With another key, it is a tenant's frame.
                packet[offset - 16] = 1;
                assert_eq!(read(&packet), None);
            }
        }
    }
}
