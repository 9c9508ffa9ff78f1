//! The leader's check of requests that an outage may have held up in a session that was handed over.
//!
//! A follower discards the requests of a client that has given up. It cannot do so while it is paused, and it may not
//! notice an outage of one direction. So the leader gives the end of the connection time to follow such requests. A client
//! that is still there only waits a little longer.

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

    /// Handles no request until the follower is back. The sessions of one that stays silent are disconnected.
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
