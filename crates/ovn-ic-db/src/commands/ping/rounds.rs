//! Sends the echoes for all targets in rounds, at a bounded rate, and collects the answers.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::time::Duration;

use ic_ping::echoes::{Echoes, Observation};
use ic_ping::packet::{Mark, read_reply};
use ic_ping::plan::Plan;
use ovsdb_util::text::os_error_text;
use tokio::time::{Instant, timeout_at};

use super::sockets::{Listener, SNAP_LENGTH, send_icmp, send_udp};

/// Number of packets that are sent without a pause.
const BURST: usize = 10;
/// Pause after a burst, so that at most 2,000 packets are sent a second.
const PAUSE: Duration = Duration::from_millis(5);
/// The lowest source port. The ports of a run are within the range that Open vSwitch uses.
const FIRST_PORT: u16 = 49152;

struct Run<'a> {
    token: [u8; 8],
    start: Instant,
    listener: Listener,
    echoes: Echoes<'a>,
}

/// Pings the targets, and returns what was seen of each.
pub async fn run(plan: &Plan<'_>, size: Option<u16>) -> io::Result<Vec<Observation>> {
    let token = RandomState::new().hash_one(0).to_be_bytes();
    let mut run = Run {
        token,
        start: Instant::now(),
        listener: Listener::open(token)?,
        echoes: Echoes::new(plan, size),
    };
    while let Some((numbers, timeout)) = run.echoes.next_round() {
        for number in numbers {
            let now = run.start.elapsed();
            let error = run.send(number).err();
            run.echoes
                .sent(number, now, error.as_ref().map(os_error_text));
            if (number + 1).is_multiple_of(BURST) {
                run.receive(PAUSE, |_| false).await?;
            }
        }
        run.receive(timeout, Echoes::is_round_complete).await?;
    }
    Ok(run.echoes.observations)
}

impl<'a> Run<'a> {
    fn send(&self, number: usize) -> io::Result<()> {
        let mark = Mark {
            token: self.token,
            number: number as u32,
        };
        match self.echoes.request(number) {
            (tunnel, Some(probe)) => {
                // Each run has other ports, so that repeated runs cover more links.
                let port = FIRST_PORT + 16 * u16::from(self.token[7]) + probe.flow as u16;
                let payload = tunnel
                    .echo(mark, probe.size)
                    .ok_or(io::ErrorKind::InvalidInput)?;
                send_udp(tunnel, port, &payload)
            }
            (tunnel, None) => send_icmp(tunnel.outer, &mark.plain_echo(tunnel.outer.1.is_ipv4())),
        }
    }

    /// Takes answers for some time, or until `is_done`.
    async fn receive(
        &mut self,
        time: Duration,
        is_done: fn(&Echoes<'a>) -> bool,
    ) -> io::Result<()> {
        let (end, mut buffer) = (Instant::now() + time, [0; SNAP_LENGTH]);
        while Instant::now() < end && !is_done(&self.echoes) {
            let Ok(length) = timeout_at(end, self.listener.receive(&mut buffer)).await else {
                break;
            };
            if let Some((mark, outer)) = read_reply(&buffer[..length?])
                && mark.token == self.token
            {
                self.echoes
                    .received(mark.number as usize, outer, self.start.elapsed());
            }
        }
        Ok(())
    }
}
