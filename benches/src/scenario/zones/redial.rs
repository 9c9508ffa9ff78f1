//! Decides when a zone gives up on a server, which remote it tries next, and when. The timings are those of Open
//! vSwitch's client library.

use std::time::{Duration, Instant};

use crate::dataset::scramble;

const SHORTEST: Duration = Duration::from_secs(1);
const LONGEST: Duration = Duration::from_secs(8);
pub const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// How a connection ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// The server did not take the connection, or does not lead.
    Unsuitable,
    /// The server closed the connection or fell silent, after it had sent for this long.
    Closed(Duration),
    /// The server announced that it leads no more, while the zone had its monitor.
    Deposed,
}

#[derive(Debug)]
pub struct Redial {
    /// The remotes in this zone's own order, the current one first.
    remotes: Vec<usize>,
    /// Number of tries that follow without a wait. A successful connection does not renew them, so a zone that found
    /// the leader last waits after the leader's death.
    at_once: usize,
    wait: Duration,
}

impl Redial {
    pub fn new(zone: usize, remotes: usize) -> Self {
        let mut order: Vec<usize> = (0..remotes).collect();
        order.sort_by_key(|remote| scramble((zone * remotes + remote) as u64));
        Self {
            remotes: order,
            at_once: remotes - 1,
            wait: Duration::ZERO,
        }
    }

    pub fn remote(&self) -> usize {
        self.remotes[0]
    }

    /// Moves on to the next remote, and returns the time to wait before trying it.
    pub fn after(&mut self, end: End) -> Duration {
        self.remotes.rotate_left(1);
        if end == End::Deposed {
            self.at_once = self.remotes.len();
        }
        self.wait = match end {
            _ if self.at_once > 0 => {
                self.at_once -= 1;
                Duration::ZERO
            }
            End::Closed(lasted) if lasted >= self.wait => SHORTEST,
            _ => (self.wait * 2).clamp(SHORTEST, LONGEST),
        };
        self.wait
    }

    /// Starts to watch the connection that is dialled now.
    pub fn watch(&self, now: Instant) -> Watch {
        Watch {
            connected: None,
            heard: now,
            due: now + self.wait.max(SHORTEST),
            probed: false,
        }
    }
}

/// Notices that a server is silent. Without it, a connection that overflowed the server's queue would be left to the
/// kernel's retransmissions, which soon are minutes apart.
#[derive(Debug)]
pub struct Watch {
    connected: Option<Instant>,
    heard: Instant,
    due: Instant,
    probed: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Silence {
    Probe,
    GiveUp,
}

impl Watch {
    pub fn is_connected(&self) -> bool {
        self.connected.is_some()
    }

    /// Records the end of the handshake, or received bytes.
    pub fn hear(&mut self, now: Instant, interval: Duration) {
        self.connected.get_or_insert(now);
        (self.heard, self.due, self.probed) = (now, now + interval, false);
    }

    pub fn check(&mut self, now: Instant, interval: Duration) -> Option<Silence> {
        if now < self.due {
            return None;
        }
        if self.probed || !self.is_connected() {
            return Some(Silence::GiveUp);
        }
        (self.due, self.probed) = (now + interval, true);
        Some(Silence::Probe)
    }

    /// Returns the end of a connection that the server has closed or neglected.
    pub fn end(&self) -> End {
        let closed = |connected| End::Closed(self.heard - connected);
        self.connected.map_or(End::Unsuitable, closed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waits<const N: usize>(redial: &mut Redial, ends: [End; N]) -> [u64; N] {
        ends.map(|end| redial.after(end).as_secs())
    }

    #[test]
    fn waits_double_after_each_remote_was_tried() {
        let mut redial = Redial::new(0, 3);
        assert_eq!(
            waits(&mut redial, [End::Unsuitable; 7]),
            [0, 0, 1, 2, 4, 8, 8]
        );
        let [short, long] = [7, 8].map(|seconds| End::Closed(Duration::from_secs(seconds)));
        assert_eq!(waits(&mut redial, [short, long]), [8, 1]);
    }

    #[test]
    fn silent_server_is_probed_and_then_left() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut watch = Redial::new(0, 1).watch(start);
        assert_eq!(
            watch.check(at(1), PROBE_INTERVAL),
            Some(Silence::GiveUp),
            "no handshake"
        );
        watch.hear(at(1), PROBE_INTERVAL);
        assert_eq!(watch.check(at(6), PROBE_INTERVAL), Some(Silence::Probe));
        watch.hear(at(7), PROBE_INTERVAL);
        assert_eq!(
            [11, 12, 16, 17].map(|seconds| watch.check(at(seconds), PROBE_INTERVAL)),
            [None, Some(Silence::Probe), None, Some(Silence::GiveUp)]
        );
        assert_eq!(watch.end(), End::Closed(Duration::from_secs(6)));
    }

    #[test]
    fn deposed_leader_gives_a_try_for_each_remote() {
        let mut redial = Redial::new(0, 3);
        waits(&mut redial, [End::Unsuitable; 4]);
        let first = redial.remote();
        let ends = [End::Deposed, End::Unsuitable, End::Unsuitable];
        assert_eq!(waits(&mut redial, ends), [0, 0, 0]);
        assert_eq!(redial.remote(), first);
        assert_eq!(waits(&mut redial, [End::Unsuitable]), [1]);
    }
}
