//! Forwards a client's requests to the leader, unless the client has [given up](crate::abandonment) on them.
//!
//! Writing a request to the socket does not deliver it. During an outage the follower's kernel keeps the bytes, and
//! delivers them when the link is back, however late that is. Only a reset discards them. So the follower keeps
//! checking after the client's end of input, until the leader has closed the session.

use std::convert::Infallible;
use std::io;
use std::time::{Duration, Instant};

use ovsdb_net::stream::Stream;

use super::copy::{CopyEnd, Pipe, ReadState};
use crate::abandonment::AbandonmentCheck;
use crate::host_check::is_retransmitting;

/// Interval between checks while the leader is not reading, and after the client's end of input.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The direction from the client to the leader.
pub(crate) struct Requests<'a> {
    pub(crate) leader: &'a Stream,
    pub(crate) check: AbandonmentCheck,
    /// Last time at which the client's connection had nothing to read.
    pub(crate) drained_at: Instant,
}

impl Requests<'_> {
    /// Copies the requests, and shuts down the sending side after the client's end of input.
    ///
    /// # Errors
    /// If a connection fails, or the client has given up.
    pub(crate) async fn pass_on(&mut self, mut pipe: Pipe<'_>) -> io::Result<Infallible> {
        while pipe
            .run(Some(CHECK_INTERVAL), |it, _| self.before_write(it))
            .await?
            == CopyEnd::Stalled
        {
            fail_if(self.is_abandoned())?;
        }
        self.leader.shut_down();
        loop {
            fail_if(self.is_abandoned())?;
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Returns whether the requests that have not reached the leader must be discarded.
    pub(crate) fn is_abandoned(&self) -> bool {
        // The kernel notices an outage long before the election timer does, even one that affects only this connection.
        let is_stuck = self.leader.tcp().is_some_and(is_retransmitting);
        is_stuck && self.check.mailbox.has_client_closed()
            || self.check.is_abandoned(Instant::now())
    }

    /// Fails if the client has abandoned the bytes about to be written. This member may have buffered them for a long time,
    /// for example while it was paused.
    fn before_write(&mut self, state: ReadState) -> io::Result<()> {
        let now = Instant::now();
        if state != ReadState::Buffered {
            self.check.sent_after = self.drained_at;
        }
        if state == ReadState::Drained {
            self.drained_at = now;
        }
        fail_if(self.check.is_abandoned(now))
    }
}

fn fail_if(is_abandoned: bool) -> io::Result<()> {
    if is_abandoned {
        Err(io::ErrorKind::ConnectionReset.into())
    } else {
        Ok(())
    }
}
