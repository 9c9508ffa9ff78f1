//! Remembers which Python library clients are leader-only.
//!
//! All Python clients open their sessions in the same way, whether they are leader-only, accept any member, or only
//! watch `_Server` and must see the member itself. Only a leader-only client leaves a healthy follower as soon as it
//! has read the follower's role. It reconnects under the same ID, and is handed over from then on.

use std::collections::VecDeque;

use ovsdb::Uuid;

/// Maximum number of remembered clients. Beyond it the oldest one is forgotten, which costs it one more attempt.
const MAX_CLIENTS: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct LeaderOnlyClients(VecDeque<Uuid>);

impl LeaderOnlyClients {
    pub(crate) fn contains(&self, id: Uuid) -> bool {
        self.0.contains(&id)
    }

    /// Adds a client. Returns whether it is new.
    pub(crate) fn insert(&mut self, id: Uuid) -> bool {
        let is_new = !self.contains(id);
        if is_new {
            self.0.truncate(MAX_CLIENTS - 1);
            self.0.push_front(id);
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_client_is_forgotten_at_the_limit() {
        let (mut clients, id) = (LeaderOnlyClients::default(), Uuid::from_u128);
        assert!((0..=MAX_CLIENTS as u128).all(|it| clients.insert(id(it))));
        assert!(!clients.insert(id(1)) && !clients.contains(id(0)));
    }
}
