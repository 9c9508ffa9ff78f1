//! Sends the echoes for all targets in rounds, at a bounded rate, and collects the answers.

use std::io;
use std::ops::Range;
use std::time::Duration;

use ic_ping::echoes::{Echoes, Observation, Round};
use ic_ping::marked::{Marked, Sighting, is_tunnel_device};
use ic_ping::packet::{Mark, read_reply};
use ic_ping::peers::PeerTest;
use ic_ping::plan::Plan;
use ic_view::kube_ovn::POD_FOR_PING;
use nix::net::if_::if_indextoname;
use ovsdb_util::text::os_error_text;
use tokio::time::{Instant, timeout_at};

use super::sockets::{Arrival, Listener, SNAP_LENGTH, UdpSenders, send_icmp};

/// Number of packets that are sent without a pause.
const BURST: usize = 10;
/// Pause after a burst, so that at most 2,000 packets are sent a second.
const PAUSE: Duration = Duration::from_millis(5);
/// The lowest source port. The ports of a run are within the range that Open vSwitch uses.
const FIRST_PORT: u16 = 49152;
/// Maximum number of packets that are read after a round's time is up, and of marked ones that wait.
const MAX_QUEUED: usize = 10_000;

/// Pings the targets, and returns what was seen of each.
pub async fn run(plan: &Plan<'_>, size: Option<u16>) -> io::Result<Vec<Observation>> {
    let (mut wire, mut echoes) = (Wire::open(Instant::now())?, Echoes::new(plan, size));
    while let Some((numbers, timeout)) = echoes.next_round() {
        wire.play(&mut echoes, numbers, timeout).await?;
    }
    Ok(echoes.observations)
}

/// Returns the message for a failure of the packet socket.
pub fn explain(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::PermissionDenied => format!(
            "reading the answers needs the capability CAP_NET_RAW: run the command as root; with Kube-OVN, use {POD_FOR_PING}"
        ),
        _ => format!("cannot use a packet socket: {}", os_error_text(error)),
    }
}

/// The packet socket, and the token by which it knows the answers.
pub struct Wire {
    token: [u8; 8],
    start: Instant,
    listener: Listener,
    /// The marked packets that were read while waiting for answers.
    marked: Vec<(Marked, Sighting)>,
}

impl Wire {
    /// Opens the socket. Times count from `start`.
    pub fn open(start: Instant) -> io::Result<Wire> {
        let token = fastrand::u64(..).to_be_bytes();
        Ok(Wire {
            token,
            start,
            listener: Listener::open(token)?,
            marked: Vec::new(),
        })
    }

    /// Sends the echoes of a round, and waits until they are answered or the time is up.
    pub async fn play<R: Round>(
        &mut self,
        round: &mut R,
        numbers: Range<usize>,
        timeout: Duration,
    ) -> io::Result<()> {
        let mut senders = UdpSenders::default();
        for (count, number) in (1_usize..).zip(numbers) {
            let now = self.start.elapsed();
            let error = self.send(&mut senders, round, number).err();
            round.sent(number, now, error.as_ref().map(os_error_text));
            // A near gateway answers before the burst is sent, which must not count as its round trip.
            self.take_queued(round);
            if count.is_multiple_of(BURST) {
                self.receive(round, PAUSE, |_| false).await?;
            }
        }
        drop(senders);
        self.receive(round, timeout, R::is_complete).await?;
        // If this process was stalled, the answers may have come in time.
        self.take_queued(round);
        Ok(())
    }

    /// Sends the marked packets that are due, and hands over those that [`Wire::play`] has read.
    pub fn exchange(&mut self, peers: &mut PeerTest) {
        let now = self.start.elapsed();
        for (marked, sighting) in self.marked.drain(..) {
            peers.received(marked, sighting, now);
        }
        let mut senders = UdpSenders::default();
        for (ends, payload) in peers.begin_round(now) {
            // Each packet has another port, so that one dead link of many does not cut a gateway off.
            let port = FIRST_PORT + fastrand::u16(..8192);
            let _ = senders.send((ends.source, ends.far), ends.udp_port, port, &payload);
        }
    }

    fn send(&self, senders: &mut UdpSenders, round: &impl Round, number: usize) -> io::Result<()> {
        let mark = Mark {
            token: self.token,
            number: number as u32,
        };
        match round.request(number) {
            (tunnel, Some(probe)) => {
                // Each run has other ports, so that repeated runs cover more links.
                let port = FIRST_PORT + 16 * u16::from(self.token[7]) + probe.flow as u16;
                let payload = tunnel
                    .echo(mark, probe.size)
                    .ok_or(io::ErrorKind::InvalidInput)?;
                senders.send(tunnel.outer, tunnel.udp_port, port, &payload)
            }
            (tunnel, None) => send_icmp(tunnel.outer, &mark.plain_echo(tunnel.outer.1.is_ipv4())),
        }
    }

    /// Takes answers for some time, or until `is_done`.
    async fn receive<R: Round>(
        &mut self,
        round: &mut R,
        time: Duration,
        is_done: fn(&R) -> bool,
    ) -> io::Result<()> {
        let (end, mut buffer) = (Instant::now() + time, [0; SNAP_LENGTH]);
        while Instant::now() < end && !is_done(round) {
            let Ok(arrival) = timeout_at(end, self.listener.receive(&mut buffer)).await else {
                break;
            };
            self.take(round, &buffer, arrival?);
        }
        Ok(())
    }

    fn take_queued(&mut self, round: &mut impl Round) {
        let mut buffer = [0; SNAP_LENGTH];
        for _ in 0..MAX_QUEUED {
            let Ok(arrival) = self.listener.receive_queued(&mut buffer) else {
                break;
            };
            self.take(round, &buffer, arrival);
        }
    }

    fn take(&mut self, round: &mut impl Round, buffer: &[u8], arrival: Arrival) {
        let packet = &buffer[..arrival.length];
        let is_of_tunnel =
            || if_indextoname(arrival.device).is_ok_and(|it| is_tunnel_device(it.as_bytes()));
        if let Some((mark, outer)) = read_reply(packet, arrival.checksum) {
            if mark.token == self.token {
                round.received(mark.number as usize, outer, self.start.elapsed());
            }
        } else if let Some((marked, sighting)) = Marked::read(packet, arrival.checksum)
            && self.marked.len() < MAX_QUEUED
            && (sighting != Sighting::TunnelDevice || is_of_tunnel())
        {
            self.marked.push((marked, sighting));
        }
    }
}
