//! Sends the echoes for all targets in rounds, at a bounded rate, and collects the answers.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::time::Duration;

use ic_ping::packet::{MIN_SIZE, Mark, Tunnel, read_reply};
use ic_ping::plan::Target;
use ic_ping::report::Observation;
use ic_ping::search::Search;
use tokio::time::{Instant, timeout_at};

use super::sockets::{Listener, SNAP_LENGTH, Senders};

/// Number of packets that are sent without a pause.
const BURST: usize = 10;
/// Pause after a burst, so that at most 2,000 packets are sent a second.
const PAUSE: Duration = Duration::from_millis(5);
/// Time to wait for the answer of a target that has not answered yet.
const FIRST_TIMEOUT: Duration = Duration::from_secs(1);
/// Time to wait for further answers of a target, beyond twice the time of its first one.
const MARGIN: Duration = Duration::from_millis(250);

/// An echo that was sent.
struct Echo {
    target: usize,
    /// `None` for a plain ping to the gateway's host.
    size: Option<u16>,
    time: Instant,
    is_answered: bool,
}

struct Run {
    token: [u8; 8],
    listener: Listener,
    senders: Senders,
    /// The echoes, by their number.
    echoes: Vec<Echo>,
    observations: Vec<Observation>,
}

/// Pings the targets, and returns what was seen of each.
pub async fn run(targets: &[Target], size: Option<u16>) -> io::Result<Vec<Observation>> {
    let token = RandomState::new().hash_one(0).to_be_bytes();
    let observations = targets.iter().map(|target| Observation {
        search: target
            .tunnel
            .as_ref()
            .map(|it| Search::new(it, size))
            .unwrap_or_default(),
        ..Observation::default()
    });
    let mut run = Run {
        token,
        listener: Listener::open(token)?,
        senders: Senders::default(),
        echoes: Vec::new(),
        observations: observations.collect(),
    };
    for round in 0.. {
        let (first, mut patience) = (run.echoes.len(), None);
        for (place, target) in targets.iter().enumerate() {
            let Ok(tunnel) = &target.tunnel else { continue };
            let seen = &mut run.observations[place];
            let sizes = seen.search.next_round();
            if sizes.is_empty() {
                continue;
            }
            patience = patience.max(Some(
                seen.search.time.map_or(FIRST_TIMEOUT, |it| 2 * it + MARGIN),
            ));
            let asks_host = round > 0 && seen.search.largest.is_none() && !seen.host_answers;
            for size in sizes.into_iter().map(Some).chain(asks_host.then_some(None)) {
                run.send(place, tunnel, size);
                if run.echoes.len().is_multiple_of(BURST) {
                    run.receive(PAUSE, None).await?;
                }
            }
        }
        let Some(patience) = patience else { break };
        run.receive(patience, Some(first)).await?;
    }
    Ok(run.observations)
}

impl Run {
    fn send(&mut self, target: usize, tunnel: &Tunnel, size: Option<u16>) {
        let mark = Mark {
            token: self.token,
            number: self.echoes.len() as u32,
        };
        let (port, packet) = match size {
            Some(size) => (Some(tunnel.encapsulation.port()), tunnel.echo(mark, size)),
            None => (None, Some(mark.plain_echo(tunnel.outer.1.is_ipv4()))),
        };
        let Some(packet) = packet else { return };
        let time = Instant::now();
        let error = self.senders.send(tunnel.outer, port, &packet).err();
        // Nobody waits for a packet that was not sent, such as one that is too large for the device.
        self.echoes.push(Echo {
            target,
            size,
            time,
            is_answered: error.is_some(),
        });
        if size == Some(MIN_SIZE) {
            self.observations[target].send_error =
                error.as_ref().map(ovsdb_util::text::os_error_text);
        }
    }

    /// Takes answers for some time, or until all echoes from the number `first` on have one.
    async fn receive(&mut self, time: Duration, first: Option<usize>) -> io::Result<()> {
        let (end, mut buffer) = (Instant::now() + time, [0; SNAP_LENGTH]);
        while Instant::now() < end
            && first.is_none_or(|first| self.echoes[first..].iter().any(|it| !it.is_answered))
        {
            let Ok(length) = timeout_at(end, self.listener.receive(&mut buffer)).await else {
                break;
            };
            let mark = read_reply(&buffer[..length?]).filter(|it| it.token == self.token);
            let Some(echo) = mark.and_then(|it| self.echoes.get_mut(it.number as usize)) else {
                continue;
            };
            echo.is_answered = true;
            let seen = &mut self.observations[echo.target];
            match echo.size {
                Some(size) => seen.search.answered(size, echo.time.elapsed()),
                None => seen.host_answers = true,
            }
        }
        Ok(())
    }
}
