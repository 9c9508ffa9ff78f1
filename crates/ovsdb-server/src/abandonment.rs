//! Decides whether a client may have given up on a request, so that a member must not act on it any more.
//!
//! A client that gets no reply closes its connection and repeats the request at another member. By the time this member
//! reaches a leader again, the client may have undone the change through the other member. But a client that closes
//! only its sending side still waits for its replies, and both look the same. So a request is abandoned only if its
//! client has closed *and* contact with the leader was interrupted after the earliest time at which the client can have
//! sent the request.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ovsdb::Uuid;
use ovsdb_raft::replica::Leadership;
use parking_lot::Mutex;

use crate::mailbox::Mailbox;

/// Minimum gap between two ticks that counts as a pause of the process.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// Time after a pause during which new connections and their input may still date from the pause.
const BACKLOG_TIME: Duration = Duration::from_secs(1);

/// Tracks when a member's contact with a leader was last interrupted.
#[derive(Debug)]
pub struct Interruptions {
    /// The term, and the leader unless it is this server. `None` while transactions wait for a leader.
    leader: Option<(u64, Option<Uuid>)>,
    /// Whether that leader was silent or not connected at the last tick.
    is_leader_missing: bool,
    /// End of the last interruption.
    last_end: Instant,
    last_tick: Instant,
}

pub type SharedInterruptions = Arc<Mutex<Interruptions>>;

impl Interruptions {
    /// Creates the state of a member that has no leader yet.
    pub(crate) fn new(now: Instant) -> Interruptions {
        Interruptions {
            leader: None,
            is_leader_missing: false,
            last_end: now,
            last_tick: now,
        }
    }

    pub(crate) fn set_leadership(&mut self, leadership: &Leadership, now: Instant) {
        let follows = leadership.leader.is_some() && !leadership.is_leader_gone;
        let has_leader = leadership.connected && (follows || leadership.leading.is_some());
        let leader = has_leader.then_some((leadership.term, leadership.leader));
        if std::mem::replace(&mut self.leader, leader) != leader {
            self.is_leader_missing = false;
            self.interrupt(now);
        }
    }

    fn interrupt(&mut self, end: Instant) {
        self.last_end = self.last_end.max(end);
    }

    /// Records that the process is running. Must be called several times per [`MIN_PAUSE`].
    ///
    /// A process that resumes after a pause reads client requests before it can know whether the leader has changed.
    pub(crate) fn tick(&mut self, is_leader_missing: bool, now: Instant) {
        if std::mem::replace(&mut self.is_leader_missing, is_leader_missing) {
            self.interrupt(now);
        }
        if now - self.last_tick >= MIN_PAUSE {
            self.interrupt(now + BACKLOG_TIME);
        }
        self.last_tick = now;
    }

    fn has_any_since(&self, since: Instant, now: Instant) -> bool {
        self.leader.is_none()
            || self.is_leader_missing
            || since <= self.last_end
            || now - self.last_tick >= MIN_PAUSE
    }
}

/// Checks whether one request is abandoned. An abandoned request stays abandoned.
#[derive(Debug)]
pub struct AbandonmentCheck {
    pub(crate) mailbox: Arc<Mailbox>,
    pub(crate) interruptions: SharedInterruptions,
    /// Last time before the request at which the connection had nothing to read.
    pub(crate) sent_after: Instant,
}

impl AbandonmentCheck {
    pub(crate) fn is_abandoned(&self, now: Instant) -> bool {
        // Check for an interruption first, because the second check needs a system call.
        let is_interrupted = self
            .interruptions
            .lock()
            .has_any_since(self.sent_after, now);
        is_interrupted && self.mailbox.has_client_closed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays events, 100 ms apart: `leads TERM`, `follows TERM`, `no-quorum`, `silent`, `pause` of 2 s, and `-` for
    /// nothing. Returns whether a request that was `sent` among them is interrupted at the end.
    fn is_interrupted(events: &str) -> bool {
        let mut now = Instant::now();
        let (mut state, mut sent) = (Interruptions::new(now), now);
        let mut leadership = Leadership::default();
        for event in events.split(", ") {
            now += Duration::from_millis(100);
            state.tick(event == "silent", now);
            let (name, term) = event.split_once(' ').unwrap_or((event, "0"));
            let term = term.parse().expect("a term");
            match name {
                "leads" | "follows" => {
                    leadership = Leadership {
                        leading: (name == "leads").then_some(term),
                        leader: (name == "follows").then_some(Uuid::max()),
                        is_leader_gone: false,
                        term,
                        connected: true,
                    }
                }
                "no-quorum" => leadership.connected = false,
                "pause" => now += Duration::from_secs(2),
                "sent" => sent = now,
                _ => {}
            }
            state.set_leadership(&leadership, now);
        }
        state.has_any_since(sent, now)
    }

    #[test]
    fn request_is_interrupted_only_by_what_follows_it() {
        for (events, expected) in [
            ("leads 1, sent, -", false),
            ("leads 1, follows 2, sent, follows 2", false),
            ("sent", true),
            ("sent, leads 1", true),
            ("leads 1, sent, leads 2", true),
            ("leads 1, sent, follows 2", true),
            ("leads 1, no-quorum, sent", true),
            ("leads 1, sent, no-quorum, leads 1", true),
            ("follows 1, sent, silent", true),
            ("follows 1, silent, -, sent", false),
            ("follows 1, sent, silent, -", true),
            ("follows 1, sent, pause", true),
            ("follows 1, sent, pause, -", true),
            // The connection may have waited to be accepted.
            ("follows 1, pause, -, sent", true),
            (
                "follows 1, pause, -, -, -, -, -, -, -, -, -, -, -, sent",
                false,
            ),
        ] {
            assert_eq!(is_interrupted(events), expected, "{events}");
        }
    }
}
