//! The inactivity probe of one connection, as a state machine without a clock.
//!
//! A peer that is silent for an interval gets an `echo` request. If it is silent for another interval, the
//! connection is closed (ovsdb-server(1), `inactivity_probe`).

use std::time::{Duration, Instant};

/// Default probe interval of TCP connections. Unix sockets are not probed.
pub const DEFAULT_INTERVAL: Duration = Duration::from_secs(5);

/// The action at a deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Send the request of [`ovsdb::jsonrpc::envelope::probe`].
    SendEcho,
    /// Close the connection because the peer has not replied.
    Disconnect,
    /// Do nothing because the deadline has moved.
    Nothing,
}

/// The probe state of one connection.
#[derive(Debug, Clone)]
pub struct Probe {
    interval: Option<Duration>,
    /// Time of the last received byte or sent probe.
    since: Instant,
    probing: bool,
}

impl Probe {
    /// Creates a probe for a connection made at `now`. An interval of zero turns it off.
    pub fn new(interval: Duration, now: Instant) -> Probe {
        Probe {
            interval: (!interval.is_zero()).then_some(interval),
            since: now,
            probing: false,
        }
    }

    /// Resets the probe because bytes were received. Incomplete messages count, as a large one may take long.
    pub fn received(&mut self, now: Instant) {
        self.since = now;
        self.probing = false;
    }

    /// Resets the probe because the peer reads: queued bytes were sent that the socket had not accepted before.
    pub fn drained(&mut self, now: Instant) {
        self.received(now);
    }

    /// Sets the interval. Zero turns the probe off.
    pub fn set_interval(&mut self, interval: Duration) {
        self.interval = (!interval.is_zero()).then_some(interval);
    }

    /// Returns when to call [`Probe::on_deadline`], or `None` if the probe is off.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.since.checked_add(self.interval?)
    }

    /// Returns the action for now. The caller must first read all data in the socket, as it may contain a
    /// reply.
    pub fn on_deadline(&mut self, now: Instant) -> Action {
        match self.next_deadline() {
            Some(deadline) if now >= deadline => {}
            _ => return Action::Nothing,
        }
        if self.probing {
            return Action::Disconnect;
        }
        self.since = now;
        self.probing = true;
        Action::SendEcho
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn silent_peer_is_probed_then_disconnected() {
        let start = Instant::now();
        let mut probe = Probe::new(DEFAULT_INTERVAL, start);
        assert_eq!(probe.next_deadline(), Some(start + 5 * SECOND));
        assert_eq!(probe.on_deadline(start + 4 * SECOND), Action::Nothing);
        assert_eq!(probe.on_deadline(start + 5 * SECOND), Action::SendEcho);
        assert_eq!(probe.on_deadline(start + 9 * SECOND), Action::Nothing);
        assert_eq!(probe.on_deadline(start + 10 * SECOND), Action::Disconnect);
    }

    #[test]
    fn any_received_byte_resets_probe() {
        let start = Instant::now();
        let mut probe = Probe::new(DEFAULT_INTERVAL, start);
        assert_eq!(probe.on_deadline(start + 5 * SECOND), Action::SendEcho);
        probe.received(start + 9 * SECOND);
        assert_eq!(probe.next_deadline(), Some(start + 14 * SECOND));
        assert_eq!(probe.on_deadline(start + 14 * SECOND), Action::SendEcho);
    }

    #[test]
    fn zero_interval_disables_probe() {
        let start = Instant::now();
        let mut probe = Probe::new(Duration::ZERO, start);
        assert_eq!(probe.next_deadline(), None);
        assert_eq!(probe.on_deadline(start + 100 * SECOND), Action::Nothing);
        probe.set_interval(SECOND);
        assert_eq!(probe.on_deadline(start + 100 * SECOND), Action::SendEcho);
    }
}
