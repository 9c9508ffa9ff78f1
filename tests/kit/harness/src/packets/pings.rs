//! Pings between pods. A busy machine delays replies, so these functions never fail a test because a reply is only
//! late.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail, ensure};

use super::World;
use crate::process::Process;
use crate::wait::{DEADLINE, eventually, wait_for};

impl World {
    /// Returns whether one of three pings from a pod is answered within a second.
    ///
    /// # Errors
    /// If `ping` cannot send.
    pub fn reaches(&self, pod: &str, address: &str) -> Result<bool> {
        // The first packets to a gateway are dropped while its MAC address is resolved.
        let output = self.output(pod, &format!("ping -nq -c3 -i0.05 -W1 {address}"))?;
        ensure!(
            matches!(output.status, Some(0 | 1)),
            "{pod}$ ping {address}: {output}"
        );
        Ok(output.is_success())
    }

    /// Makes the gateways compute their flows anew, which loses no packet.
    ///
    /// A new port gets its tunnel key from the zone first, and then another one from `ovn-ic`. If `ovn-controller` 23.03
    /// has seen the first key, it keeps that in a flow, and packets are lost until something else makes it recompute.
    ///
    /// # Errors
    /// If no process can be started.
    pub fn recompute_flows(&self) -> Result<()> {
        self.run("internet", "recompute").map(drop)
    }

    /// Waits until a pod's pings are answered.
    ///
    /// # Errors
    /// After [`DEADLINE`].
    pub fn wait_reaches(&self, pod: &str, address: &str) -> Result<()> {
        eventually(|| {
            if !self.reaches(pod, address)? {
                self.recompute_flows()?;
                bail!("{pod} does not reach {address}");
            }
            Ok(())
        })
    }

    /// Waits until a pod's pings are not answered.
    ///
    /// # Errors
    /// After [`DEADLINE`].
    pub fn wait_cut_off(&self, pod: &str, address: &str) -> Result<()> {
        eventually(|| {
            ensure!(!self.reaches(pod, address)?, "{pod} reaches {address}");
            Ok(())
        })
    }

    /// Waits until a pod has sent a further ping, and its zone's switch has forwarded or dropped it.
    ///
    /// # Errors
    /// After [`DEADLINE`].
    pub fn wait_ping_handled(&self, pod: &str) -> Result<()> {
        let count = || self.run(pod, "nstat -asz IcmpOutEchos");
        let before = count()?;
        wait_for("a ping", || Ok((count()? != before).then_some(())))?;
        // The switch reads a pod's packets in their order.
        self.wait_reaches(pod, "$(ip route show default | cut -d' ' -f3)")
    }

    /// Starts five pings a second from a pod, and waits for the first reply. Losses count from then on.
    ///
    /// # Errors
    /// If there is no reply within [`DEADLINE`].
    pub fn start_pings(&self, pod: &str, address: &str) -> Result<Pings> {
        self.wait_reaches(pod, address)?;
        let line = format!("ping -nD -i0.2 {address} & read -r _ || kill $!");
        let mut command = self.sandbox.command(pod, &line);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = Process::spawn(command)?;
        let output = BufReader::new(process.child.stdout.take().context("no output")?);
        let (sender, replies) = channel();
        std::thread::spawn(move || {
            let lines = output.lines().map_while(Result::ok);
            let mut replies = lines.filter_map(|line| Reply::parse(&line));
            replies.try_for_each(|reply| sender.send(reply))
        });
        let mut pings = Pings {
            name: format!("pings from {pod} to {address}"),
            process,
            replies,
            answered: BTreeSet::new(),
            first: 0,
        };
        pings.first = pings.next_request()?;
        Ok(pings)
    }
}

/// A line of `ping -D` about a reply.
#[derive(Debug, PartialEq)]
struct Reply {
    sequence: u32,
    /// When the request was sent, in seconds since 1970.
    sent: f64,
}

impl Reply {
    fn parse(line: &str) -> Option<Self> {
        let value = |name| line.split(' ').find_map(|word| word.strip_prefix(name));
        let printed: f64 = value("[")?.strip_suffix(']')?.parse().ok()?;
        let round_trip: f64 = value("time=")?.parse().ok()?;
        Some(Self {
            sequence: value("icmp_seq=")?.parse().ok()?,
            sent: printed - round_trip / 1000.0,
        })
    }
}

/// A running `ping`. Dropping it ends the process.
#[derive(Debug)]
pub struct Pings {
    name: String,
    process: Process,
    replies: Receiver<Reply>,
    answered: BTreeSet<u32>,
    /// The sequence number from which losses count.
    first: u32,
}

impl Pings {
    /// Waits for the reply to a request that is sent from now on, and returns its sequence number.
    fn next_request(&mut self) -> Result<u32> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs_f64();
        let end = Instant::now() + DEADLINE;
        loop {
            let reply = self.receive(end);
            let reply = reply.with_context(|| format!("{} are not answered", self.name))?;
            if reply.sent >= now {
                return Ok(reply.sequence);
            }
        }
    }

    fn receive(&mut self, end: Instant) -> Option<Reply> {
        let left = end.checked_duration_since(Instant::now())?;
        let reply = self.replies.recv_timeout(left).ok()?;
        self.answered.insert(reply.sequence);
        Some(reply)
    }

    /// Returns the sequence numbers of the requests until now that have no reply. It waits for a fresh reply, and then
    /// for ten more, since late replies do not stay behind later ones for long.
    ///
    /// # Errors
    /// If the pings are not answered now.
    pub fn lost(&mut self) -> Result<Vec<u32>> {
        let requests = self.first..self.next_request()?;
        let mut lost: Vec<u32> = requests.collect();
        for _ in 0..10 {
            lost.retain(|sequence| !self.answered.contains(sequence));
            if lost.is_empty() {
                break;
            }
            self.next_request()?;
        }
        Ok(lost)
    }

    /// Checks that each request until now has a reply. The pings continue.
    ///
    /// # Errors
    /// If one was lost.
    pub fn check_none_lost(&mut self) -> Result<()> {
        let lost = self.lost()?;
        ensure!(lost.is_empty(), "{} were lost: {lost:?}", self.name);
        Ok(())
    }
}

impl Drop for Pings {
    fn drop(&mut self) {
        // `wait` closes the standard input first. A drop cannot return an error.
        let _ = self.process.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_echo_replies_count() {
        let reply = "[100.750000] 64 bytes from 10.17.0.2: icmp_seq=7 ttl=62 time=250 ms";
        let expected = Reply {
            sequence: 7,
            sent: 100.5,
        };
        assert_eq!(Reply::parse(reply), Some(expected));
        let error = "[100.750000] From 10.16.0.1 icmp_seq=8 Time to live exceeded";
        assert_eq!(Reply::parse(error), None);
    }
}
