//! The timers of a session: the inactivity probe, the check of the client's host, timeouts of `wait`, a waiting monitor
//! request, and a move.

use std::time::{Duration, Instant};

use ovsdb::jsonrpc::envelope;
use ovsdb_net::probe::Action;

use super::Session;
use super::exit::SessionExit;
use crate::host_check::{self, HostCheck};

/// Time within which the kernel sends written data that does not have to wait for the client.
const SEND_TIME: Duration = Duration::from_millis(100);

impl Session {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let probe = self.probe.next_deadline();
        let waits = self.transactions.next_deadline();
        let host = self.host.as_ref().map(HostCheck::next_deadline);
        let monitor = self.waiting_monitor.as_ref().map(|it| it.due);
        [probe, waits, host, monitor, self.move_deadline()]
            .into_iter()
            .flatten()
            .min()
    }

    pub(super) fn check_host(&mut self, now: Instant) -> Result<(), SessionExit> {
        let (Some(host), Some(stream)) = (&mut self.host, self.stream.tcp()) else {
            return Ok(());
        };
        if now >= host.next_deadline() && host.is_gone(now, host_check::unanswered(stream)) {
            return Err(SessionExit::host_gone());
        }
        Ok(())
    }

    /// Returns whether the client has made room for data that waited in the kernel. The kernel queues megabytes, and
    /// reports free space only after a third of them, so the session itself sees no progress of a slow client.
    fn has_client_read(&self, now: Instant) -> bool {
        let since_sent: Option<Duration> = self.stream.tcp().and_then(host_check::since_new_data);
        since_sent.is_some_and(|it| it + SEND_TIME < now - self.written_at)
    }

    pub(super) fn on_deadline(&mut self) -> Result<(), SessionExit> {
        let now = Instant::now();
        self.transactions.retry_expired(now, self.id);
        self.check_host(now)?;
        let due = self.probe.next_deadline().is_some_and(|at| now >= at);
        if due && self.wants_input() && !self.end_of_input {
            // Unread data in the socket proves that the client is alive, even if this task was too busy to read
            // it.
            self.read()?;
        } else if self.outbox.is_empty() && !self.wants_input() {
            // The client cannot prove that it is alive while this server does not read.
            self.probe.received(now);
        }
        if due && self.has_client_read(now) {
            self.probe.drained(now);
            self.written_at = now;
        }
        match self.probe.on_deadline(now) {
            Action::Nothing => {}
            Action::SendEcho => envelope::probe(&mut self.outbox),
            Action::Disconnect => return Err(SessionExit::probe_timeout()),
        }
        Ok(())
    }
}
