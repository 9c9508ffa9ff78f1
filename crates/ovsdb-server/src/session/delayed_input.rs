//! The leader's check for requests in a handed-over session that an outage may have delayed.
//!
//! A follower discards the requests of a client that has given up. But it cannot do so while it is paused, and it may
//! not notice a one-way outage. So before the leader handles such requests, it waits to see whether the connection
//! closes. A client that is still connected only waits a little longer.

use std::time::Duration;

use super::Session;
use super::exit::SessionExit;
use crate::counters::SessionEnd;
use crate::hand_over::FollowerLink;
use crate::mailbox::SessionEvent;

/// Interval at which a waiting session checks its follower.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

impl Session {
    pub(super) fn may_input_be_delayed(&self) -> bool {
        let link = self.link.as_ref();
        self.input.unhandled() > 0
            && !self.is_closing
            && link.is_some_and(FollowerLink::is_interrupted)
    }

    /// Suspends request handling until the follower responds again. If it stays silent, its sessions are disconnected.
    ///
    /// # Errors
    /// If the session ends meanwhile.
    pub(super) async fn wait_for_follower(
        &mut self,
        events: &mut Vec<SessionEvent>,
    ) -> Result<(), SessionExit> {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            self.handle_mailbox(events)?;
            self.send()?;
            if self.stream.has_peer_closed() {
                return Err(SessionExit::Closed(SessionEnd::Client));
            }
            if !self.may_input_be_delayed() {
                return Ok(());
            }
        }
    }
}
