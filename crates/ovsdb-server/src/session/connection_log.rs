//! Log lines about connecting and disconnecting clients.

use ovsdb::Uuid;

use super::Session;

impl Session {
    /// Logs a new client after its first message. Clients on Unix sockets are local tools and probes that
    /// connect often, so that they are logged at debug level.
    pub(super) fn log_connected(&mut self) {
        self.has_received = true;
        let (peer, span) = (&self.peer, &self.service.span);
        let via = self
            .registration
            .via()
            .map(|host| format!(" through {host}"));
        let via = via.unwrap_or_default();
        if self.is_local {
            tracing::debug!(parent: span, "{peer}: connected{via}");
            return;
        }
        match self.service.connect_log_limit.allow(peer) {
            None => return,
            Some(0) => tracing::info!(parent: span, "{peer}: connected{via}"),
            Some(more) => tracing::info!(
                parent: span,
                "{peer}: connected{via}; {more} more connections from this host not logged"
            ),
        }
        self.is_connect_logged = true;
    }

    pub(super) fn log_handed_over(&self, leader: Uuid) {
        if self.is_connect_logged {
            let (peer, span) = (&self.peer, &self.service.span);
            tracing::info!(parent: span, "{peer}: handed over to leader {leader}");
        }
    }

    pub(super) fn log_moved(&self) {
        if self.is_connect_logged {
            let (peer, span) = (&self.peer, &self.service.span);
            tracing::info!(parent: span, "{peer}: asked to try its next address, to reach the leader directly");
        }
    }

    pub(super) fn log_disconnected(&self) {
        if self.is_connect_logged {
            let (peer, span) = (&self.peer, &self.service.span);
            let duration = self.registration.age().as_secs_f64();
            tracing::info!(parent: span, "{peer}: disconnected after {duration:.1} s");
        }
    }

    pub(super) fn log_dropped(&self, why: &str) {
        let (peer, span) = (&self.peer, &self.service.span);
        match self.service.drop_log_limit.allow() {
            Some(0) => tracing::warn!(parent: span, "{peer}: connection dropped ({why})"),
            Some(more) => tracing::warn!(
                parent: span,
                "{peer}: connection dropped ({why}); {more} similar messages suppressed"
            ),
            None => {}
        }
    }
}
