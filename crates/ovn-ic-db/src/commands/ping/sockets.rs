//! The sockets of `ping`. Open vSwitch owns the tunnels' UDP ports, so answers are read from a packet socket.

use std::collections::HashMap;
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd;

use ic_ping::marked::{MAGIC, MAGIC_OFFSETS};
use ic_ping::packet::{ChecksumStatus, token_offsets};
use ic_ping::search::FLOWS;
use nix::sys::socket::{ControlMessageOwned, LinkAddr, MsgFlags, recvmsg, setsockopt};
use nix::{cmsg_space, libc, setsockopt_impl, sockopt_impl};
use rustix::net::sockopt::{self, Ipv4PathMtuDiscovery, Ipv6PathMtuDiscovery};
use socket2::{Domain, Protocol, SockFilter, Socket, Type};
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// Number of bytes that are read of a packet: enough for all headers and the mark.
pub const SNAP_LENGTH: usize = 256;
/// `ETH_P_ALL`. A socket for IP alone gets no packets of a device that belongs to a bridge.
const ALL_PROTOCOLS: u16 = 3;
/// Requested size of the receive buffer in bytes. The kernel may grant less.
const RECEIVE_BUFFER: usize = 4 << 20;
/// Maximum number of UDP sockets that are open at one time: those of all flows from two source addresses.
const MAX_SENDERS: usize = 2 * FLOWS;
/// Instructions of classic BPF: load a word at an offset, jump if equal, return.
const LOAD: u16 = 0x20;
const JUMP_IF_EQUAL: u16 = 0x15;
const RETURN: u16 = 0x06;

sockopt_impl!(
    /// Keeps the kernel from copying each packet that it sends, which it does before it asks the filter.
    IgnoreOutgoing, SetOnly, libc::SOL_PACKET, libc::PACKET_IGNORE_OUTGOING, bool
);
sockopt_impl!(
    /// Adds a control message to each packet, which has the status of its checksum.
    AuxiliaryData, SetOnly, libc::SOL_PACKET, libc::PACKET_AUXDATA, bool
);

/// Checks that this process may open the listener, without opening it.
pub fn check_permission() -> io::Result<()> {
    Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::ICMPV4)).map(drop)
}

/// A packet that the listener has read.
#[derive(Debug, Clone, Copy)]
pub struct Arrival {
    pub length: usize,
    /// The index of its device.
    pub device: u32,
    pub checksum: ChecksumStatus,
}

/// Receives the incoming packets of all devices that have a token or are marked. They may arrive on any of them: a member
/// of a bond, a port of a bridge, or with IPsec only the tunnel's own device.
pub struct Listener(UdpSocket);

impl Listener {
    pub fn open([a, b, c, d, ..]: [u8; 8]) -> io::Result<Listener> {
        let protocol = Protocol::from(i32::from(ALL_PROTOCOLS.to_be()));
        let socket = Socket::new(Domain::PACKET, Type::DGRAM.nonblocking(), Some(protocol))?;
        // Linux before 4.20 lacks the option, and only works a little harder.
        let _ = setsockopt(&socket, IgnoreOutgoing, &true);
        setsockopt(&socket, AuxiliaryData, &true)?;
        // Without a filter, the traffic of a busy gateway would push the answers out of the buffer.
        let tokens = token_offsets().into_iter().map(|it| (it, [a, b, c, d]));
        let mut words = Vec::from_iter(tokens.chain(MAGIC_OFFSETS.map(|it| (it, MAGIC))));
        // A load beyond the end of a packet ends the filter.
        words.sort_unstable();
        let tests = words.into_iter().flat_map(|(offset, word)| {
            [
                SockFilter::new(LOAD, 0, 0, offset),
                SockFilter::new(JUMP_IF_EQUAL, 0, 1, u32::from_be_bytes(word)),
                SockFilter::new(RETURN, 0, 0, SNAP_LENGTH as u32),
            ]
        });
        socket.attach_filter(
            &tests
                .chain([SockFilter::new(RETURN, 0, 0, 0)])
                .collect::<Vec<_>>(),
        )?;
        socket.set_recv_buffer_size(RECEIVE_BUFFER)?;
        // tokio has no type for a packet socket, and waiting is the same for all datagram sockets.
        UdpSocket::from_std(socket.into()).map(Listener)
    }

    /// Waits for a packet, and reads what follows its Ethernet header.
    pub async fn receive(&self, buffer: &mut [u8]) -> io::Result<Arrival> {
        self.0
            .async_io(Interest::READABLE, || self.receive_queued(buffer))
            .await
    }

    /// Reads a packet that has already arrived, even if the runtime has not noticed it yet.
    pub fn receive_queued(&self, buffer: &mut [u8]) -> io::Result<Arrival> {
        let mut buffers = [IoSliceMut::new(buffer)];
        let mut control = cmsg_space!(libc::tpacket_auxdata);
        let message = recvmsg::<LinkAddr>(
            self.0.as_raw_fd(),
            &mut buffers,
            Some(&mut control),
            MsgFlags::empty(),
        )?;
        let status = message.cmsgs()?.find_map(packet_status).unwrap_or(0);
        let is_trusted = status & (libc::TP_STATUS_CSUMNOTREADY | libc::TP_STATUS_CSUM_VALID) != 0;
        Ok(Arrival {
            length: message.bytes,
            device: message.address.map_or(0, |it| it.ifindex() as u32),
            checksum: if is_trusted {
                ChecksumStatus::Trusted
            } else {
                ChecksumStatus::Unchecked
            },
        })
    }
}

/// Returns the field `tp_status`, with which a `tpacket_auxdata` begins. `None` for another control message.
fn packet_status(message: ControlMessageOwned) -> Option<u32> {
    let ControlMessageOwned::Unknown(message) = message else {
        return None;
    };
    let header = message.cmsg_header;
    if header.cmsg_level != libc::SOL_PACKET || header.cmsg_type != libc::PACKET_AUXDATA {
        return None;
    }
    Some(u32::from_ne_bytes(*message.data_bytes.first_chunk()?))
}

/// The sockets of one batch of packets, by source address and flow. Opening a socket costs more than sending a packet.
#[derive(Default)]
pub struct UdpSenders(HashMap<(IpAddr, u16), Socket>);

impl UdpSenders {
    /// Sends a UDP payload to a tunnel's port. If the source port is in use, takes one that no other flow has.
    pub fn send(
        &mut self,
        (from, to): (IpAddr, IpAddr),
        udp_port: u16,
        source_port: u16,
        payload: &[u8],
    ) -> io::Result<()> {
        let target = SocketAddr::new(to, udp_port).into();
        let key = (from, source_port);
        if let Some(socket) = self.0.get(&key) {
            match socket.send_to(payload, &target) {
                // Packets for hosts that do not answer ARP have filled its buffer.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.0.remove(&key),
                outcome => return outcome.map(drop),
            };
        }
        if self.0.len() >= MAX_SENDERS {
            self.0.clear();
        }
        let socket = open_flow(from, source_port)?;
        let outcome = socket.send_to(payload, &target);
        self.0.insert(key, socket);
        outcome.map(drop)
    }
}

fn open_flow(source: IpAddr, first_port: u16) -> io::Result<Socket> {
    for port in (first_port..=u16::MAX).step_by(FLOWS) {
        match open(SocketAddr::new(source, port), true) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            socket => return socket,
        }
    }
    Err(io::ErrorKind::AddrInUse.into())
}

/// Sends an ICMP message outside of any tunnel.
pub fn send_icmp((from, to): (IpAddr, IpAddr), message: &[u8]) -> io::Result<()> {
    let socket = open(SocketAddr::new(from, 0), false)?;
    socket
        .send_to(message, &SocketAddr::new(to, 0).into())
        .map(drop)
}

fn open(address: SocketAddr, is_udp: bool) -> io::Result<Socket> {
    let source = address.ip();
    let (kind, protocol) = match (is_udp, source.is_ipv4()) {
        (true, _) => (Type::DGRAM, Protocol::UDP),
        (false, true) => (Type::RAW, Protocol::ICMPV4),
        (false, false) => (Type::RAW, Protocol::ICMPV6),
    };
    let socket = Socket::new(
        Domain::for_address(address),
        kind.nonblocking(),
        Some(protocol),
    )?;
    socket.bind(&address.into())?;
    // No packet is fragmented, and an MTU that the kernel remembers from earlier does not count.
    match source {
        IpAddr::V4(_) => sockopt::set_ip_mtu_discover(&socket, Ipv4PathMtuDiscovery::PROBE)?,
        IpAddr::V6(_) => sockopt::set_ipv6_mtu_discover(&socket, Ipv6PathMtuDiscovery::PROBE)?,
    }
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn flow_keeps_one_socket_beside_a_port_that_is_in_use() -> io::Result<()> {
        let host = IpAddr::from(Ipv4Addr::LOCALHOST);
        let receiver = std::net::UdpSocket::bind((host, 0))?;
        let taken = receiver.local_addr()?.port();
        let mut senders = UdpSenders::default();
        let mut source_port = || {
            senders.send((host, host), taken, taken, b"x")?;
            receiver.recv_from(&mut [0]).map(|(_, from)| from.port())
        };
        let first = source_port()?;
        assert_eq!(source_port()?, first);
        assert!(first > taken && usize::from(first - taken).is_multiple_of(FLOWS));
        Ok(())
    }
}
