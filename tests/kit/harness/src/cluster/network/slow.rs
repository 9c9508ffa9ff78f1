//! Slow links: a program that delays, drops and paces the IP packets between the nodes.
//!
//! The program (`slow-links`) runs in the network namespace of the router. The router sends it the packets between nodes
//! through a tun device, and forwards those that it writes back. So the kernel needs no netem.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::ffi::OsString;
use std::io::{BufRead, Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::process::Stdio;
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use serde::{Deserialize, Serialize};
use tun_tap::{Iface, Mode};

use crate::process::{self, Process};
use crate::programs::built;

/// Name of the router's tun device.
pub const DEVICE: &str = "slow";
/// TCP port of the program in the mode `sink`.
pub const SINK_PORT: u16 = 9;
/// Maximum time for which a packet waits for a busy link. One that would wait longer is dropped.
const MAX_QUEUE_TIME: Duration = Duration::from_millis(100);

/// The properties of one direction of a link. The default is a perfect link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pace {
    /// Delay of every packet.
    pub delay: Duration,
    /// Maximum of the random delay that is added for each packet. Packets keep their order.
    pub jitter: Duration,
    /// Number of packets of a thousand that are lost.
    pub losses: u32,
    /// Bytes per second, or 0 for no limit.
    pub bandwidth: u32,
}

/// The sending and the receiving node.
pub type Direction = (Ipv4Addr, Ipv4Addr);

/// A process of the program `slow-links`, which is killed when this is dropped.
#[derive(Debug)]
pub struct SlowLinks {
    process: Process,
}

impl SlowLinks {
    /// Starts the program in the namespace that `within` enters, and waits until it is ready. See [`main`] for `mode`.
    ///
    /// # Errors
    /// If the program does not start.
    pub fn start(within: Vec<OsString>, mode: &str) -> Result<Self> {
        let mut command = process::command(&within, built("slow-links")?);
        command.arg(mode);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut started = Self {
            process: Process::spawn(command)?,
        };
        started.wait_for_line().context("slow-links has exited")?;
        Ok(started)
    }

    /// Waits for the program's next line, which is empty.
    ///
    /// # Errors
    /// If the program has exited.
    pub fn wait_for_line(&mut self) -> Result<()> {
        let stdout = self.process.child.stdout.as_mut().context("no output")?;
        Ok(stdout.read_exact(&mut [0])?)
    }

    /// Sets the properties of one direction.
    ///
    /// # Errors
    /// If the program has exited.
    pub fn set(&self, direction: Direction, pace: Pace) -> Result<()> {
        let mut stdin = self.process.child.stdin.as_ref().context("no input")?;
        let line = serde_json::to_string(&(direction, pace))? + "\n";
        Ok(stdin.write_all(line.as_bytes())?)
    }
}

/// One direction of a link.
#[derive(Debug, Default)]
struct Link {
    pace: Pace,
    /// Time at which the link has sent all earlier packets. `None` before the first one.
    free: Option<Instant>,
    /// Time at which the last packet arrives. `None` before the first one.
    last_arrival: Option<Instant>,
}

impl Link {
    /// Returns the time at which a packet arrives, or `None` if it is lost.
    fn send(&mut self, bytes: usize, now: Instant, random: &mut fastrand::Rng) -> Option<Instant> {
        let start = self.free.map_or(now, |free| free.max(now));
        if random.u32(..1000) < self.pace.losses || start - now > MAX_QUEUE_TIME {
            return None;
        }
        let sent = match self.pace.bandwidth {
            0 => start,
            bandwidth => start + Duration::from_secs(bytes as u64) / bandwidth,
        };
        self.free = Some(sent);
        let arrival = sent + self.pace.delay + self.pace.jitter.mul_f64(random.f64());
        self.last_arrival = self.last_arrival.max(Some(arrival));
        self.last_arrival
    }
}

/// Runs the program. `route` forwards packets, and reads the properties of links from standard input until that ends.
/// `sink` reads one TCP connection to its end.
///
/// # Errors
/// If the mode is unknown, or the device or the port cannot be opened.
pub fn main(mode: Option<&str>) -> Result<()> {
    match mode {
        Some("route") => route(),
        Some("sink") => sink(),
        _ => bail!("usage: slow-links route|sink"),
    }
}

fn route() -> Result<()> {
    let device = Iface::without_packet_info(DEVICE, Mode::Tun).context("/dev/net/tun")?;
    let (input, links) = (Arc::new(device), Arc::new(Mutex::new(BTreeMap::new())));
    let (output, settings) = (Arc::clone(&input), Arc::clone(&links));
    let (sender, receiver) = channel();
    std::thread::spawn(move || deliver(&receiver, &output));
    std::thread::spawn(move || {
        let (mut random, mut buffer) = (fastrand::Rng::new(), [0; 2048]);
        while let Ok(length) = input.recv(&mut buffer) {
            let packet = &buffer[..length];
            let Some(direction) = direction_of(packet) else {
                continue;
            };
            let mut links = links.lock().unwrap_or_else(PoisonError::into_inner);
            let link: &mut Link = links.entry(direction).or_default();
            if let Some(arrival) = link.send(length, Instant::now(), &mut random) {
                let _ = sender.send((arrival, packet.to_vec()));
            }
        }
    });
    println!();
    for line in std::io::stdin().lock().lines() {
        let (direction, pace) = serde_json::from_str(&line?)?;
        let mut links = settings.lock().unwrap_or_else(PoisonError::into_inner);
        links.entry(direction).or_default().pace = pace;
    }
    Ok(())
}

/// Returns the addresses of an IPv4 packet, or `None` for any other packet.
fn direction_of(packet: &[u8]) -> Option<Direction> {
    let address = |at: usize| Some(Ipv4Addr::from(*packet.get(at..)?.first_chunk::<4>()?));
    (packet.first()? >> 4 == 4).then_some((address(12)?, address(16)?))
}

/// Writes each packet to the device when it is due.
fn deliver(packets: &Receiver<(Instant, Vec<u8>)>, device: &Iface) {
    // The numbers keep the order of packets that are due at the same time.
    let mut waiting = BinaryHeap::<Reverse<(Instant, u64, Vec<u8>)>>::new();
    for number in 0.. {
        let wait = waiting.peek().map_or(Duration::MAX, |Reverse((due, ..))| {
            due.saturating_duration_since(Instant::now())
        });
        if wait.is_zero() {
            // A packet that the device rejects is lost.
            waiting.pop().map(|Reverse((.., it))| device.send(&it));
        } else if let Ok((due, packet)) = packets.recv_timeout(wait) {
            waiting.push(Reverse((due, number, packet)));
        }
    }
}

/// Prints a line when it listens, and another one when a connection has ended.
fn sink() -> Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, SINK_PORT))?;
    println!();
    std::io::copy(&mut listener.accept()?.0, &mut std::io::sink())?;
    println!();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_are_paced_and_dropped_when_the_queue_is_full() {
        let (now, mut random) = (Instant::now(), fastrand::Rng::with_seed(1));
        let mut link = Link::default();
        link.pace.delay = Duration::from_millis(50);
        link.pace.bandwidth = 25_000;
        let arrivals = [(); 4].map(|()| link.send(1000, now, &mut random));
        let arrivals = arrivals.map(|arrival| arrival.map(|at| (at - now).as_millis()));
        assert_eq!(arrivals, [Some(90), Some(130), Some(170), None]);
        link.pace.losses = 1000;
        let later = now + Duration::from_secs(1);
        assert_eq!(link.send(1000, later, &mut random), None);
    }
}
