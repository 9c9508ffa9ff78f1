//! The sessions whose transactions the leader executes.
//!
//! The database asks for them while it holds its writer lock, so they have a lock of their own.

use parking_lot::Mutex;
use rustc_hash::FxHashMap;

use crate::locks::SessionId;

/// Number of forwarded transactions without an outcome, by session.
#[derive(Debug, Default)]
pub(super) struct ForwardedSessions(Mutex<FxHashMap<SessionId, usize>>);

impl ForwardedSessions {
    pub(super) fn add(&self, session: SessionId) {
        *self.0.lock().entry(session).or_default() += 1;
    }

    pub(super) fn remove(&self, session: SessionId) {
        let mut sessions = self.0.lock();
        if let Some(count) = sessions.get_mut(&session) {
            *count -= 1;
            if *count == 0 {
                sessions.remove(&session);
            }
        }
    }

    pub(super) fn has(&self, session: SessionId) -> bool {
        self.0.lock().contains_key(&session)
    }
}
