//! The locks of one server (RFC 7047 sections 4.1.8 to 4.1.10): their owners and queues. The caller sends
//! replies and the notifications `locked` and `stolen`.
//!
//! As with `ovsdb-server`, the `stolen` of the previous owner and the `locked` of a new owner are sent before
//! the reply to the request that caused them.

use std::collections::{BTreeMap, VecDeque};

use rustc_hash::FxHashMap;

/// Maximum number of locks that a session may hold or wait for. Requests for more get an error.
pub const MAX_LOCKS: usize = 1000;

/// ID of a session, unique within its server.
pub type SessionId = u64;

/// ID for jobs that no session of this server has requested.
pub const NO_SESSION: SessionId = SessionId::MAX;

/// The outcome of `lock`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Locking {
    /// The session owns the lock: `{"locked":true}`.
    Locked,
    /// Another session owns the lock: `{"locked":false}`, and a `locked` notification later.
    Queued,
}

/// The reason for rejecting a lock request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LockError {
    /// `lock` or `steal` of a lock that the session has already requested.
    #[error("must issue \"unlock\" before new \"{method}\"")]
    AlreadyRequested {
        /// The method: `lock` or `steal`.
        method: &'static str,
    },
    /// `unlock` of a lock that the session has not requested.
    #[error("unlock: \"unlock\" without \"lock\" or \"steal\"")]
    NotRequested,
    /// The session has reached [`MAX_LOCKS`].
    #[error("a session may have at most {MAX_LOCKS} locks")]
    TooMany,
}

impl LockError {
    /// Returns the `error` member of the OVSDB error object. The `Display` text is its `details`.
    pub fn name(&self) -> &'static str {
        match self {
            LockError::TooMany => "resources exhausted",
            _ => "syntax error",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Lock,
    Steal,
}

/// The locks of a session for status reports, sorted by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LockStatus {
    /// Locks that the session owns.
    pub held: Vec<String>,
    pub waiting: Vec<String>,
    /// Locks that the session acquired with `steal`, and that were then stolen from it.
    pub lost: Vec<String>,
}

/// All locks of a server.
#[derive(Debug, Default)]
pub struct LockTable {
    /// Owner of each lock, followed by the waiting sessions. Never empty.
    queues: FxHashMap<String, VecDeque<SessionId>>,
    /// Locks that each session has requested and not unlocked.
    requests: FxHashMap<SessionId, BTreeMap<String, Mode>>,
}

impl LockTable {
    /// Requests a lock, and queues the session if the lock has an owner.
    pub fn lock(&mut self, session: SessionId, name: &str) -> Result<Locking, LockError> {
        self.request(session, name, Mode::Lock)?;
        let queue = self.queues.entry(name.to_owned()).or_default();
        debug_assert!(
            !queue.contains(&session),
            "a session has one place in a queue"
        );
        queue.push_back(session);
        Ok(if queue.len() == 1 {
            Locking::Locked
        } else {
            Locking::Queued
        })
    }

    /// Steals a lock. Returns the previous owner, if any, which must get a `stolen` notification. If that
    /// session used `lock`, it is next in the queue. If it used `steal`, it has lost the lock.
    pub fn steal(
        &mut self,
        session: SessionId,
        name: &str,
    ) -> Result<Option<SessionId>, LockError> {
        self.request(session, name, Mode::Steal)?;
        let queue = self.queues.entry(name.to_owned()).or_default();
        debug_assert!(
            !queue.contains(&session),
            "a session has one place in a queue"
        );
        let victim = queue.front().copied();
        if let Some(victim) = victim
            && self.requests.get(&victim).and_then(|names| names.get(name)) == Some(&Mode::Steal)
        {
            queue.pop_front();
        }
        queue.push_front(session);
        Ok(victim)
    }

    /// Releases a lock, or cancels the request for it. Returns the owner that must get a `locked` notification,
    /// if the lock still has one. As with `ovsdb-server`, that includes an owner that is notified again because
    /// a waiting session has left the queue.
    pub fn unlock(
        &mut self,
        session: SessionId,
        name: &str,
    ) -> Result<Option<SessionId>, LockError> {
        let names = self
            .requests
            .get_mut(&session)
            .ok_or(LockError::NotRequested)?;
        names.remove(name).ok_or(LockError::NotRequested)?;
        if names.is_empty() {
            self.requests.remove(&session);
        }
        Ok(self.leave(session, name))
    }

    /// Removes a session. Returns the locks whose owners must get a `locked` notification, with these owners,
    /// as [`LockTable::unlock`] does.
    pub fn close(&mut self, session: SessionId) -> Vec<(String, SessionId)> {
        let names = self.requests.remove(&session).unwrap_or_default();
        let mut changed = Vec::new();
        for name in names.into_keys() {
            if let Some(owner) = self.leave(session, &name) {
                changed.push((name, owner));
            }
        }
        changed
    }

    /// Moves the owner of a lock to the end of its queue. Returns the new owner, or `None` if no session waits.
    pub fn pass_on(&mut self, name: &str) -> Option<SessionId> {
        let queue = self.queues.get_mut(name).filter(|queue| queue.len() > 1)?;
        queue.rotate_left(1);
        queue.front().copied()
    }

    pub fn owns(&self, session: SessionId, name: &str) -> bool {
        self.owner(name) == Some(session)
    }

    pub fn owner(&self, name: &str) -> Option<SessionId> {
        self.queues.get(name)?.front().copied()
    }

    /// Returns whether the session has requested the lock and not unlocked it, whether it holds, awaits or has
    /// lost it.
    pub fn has_waiter(&self, session: SessionId, name: &str) -> bool {
        self.requests
            .get(&session)
            .is_some_and(|names| names.contains_key(name))
    }

    /// Returns the locks of a session for status reports.
    pub fn status(&self, session: SessionId) -> LockStatus {
        let mut status = LockStatus::default();
        for (name, mode) in self.requests.get(&session).into_iter().flatten() {
            debug_assert!(
                *mode == Mode::Steal || self.queues.contains_key(name),
                "only a thief loses its place"
            );
            let list = match mode {
                _ if self.owns(session, name) => &mut status.held,
                Mode::Lock => &mut status.waiting,
                Mode::Steal => &mut status.lost,
            };
            list.push(name.clone());
        }
        status
    }

    fn request(&mut self, session: SessionId, name: &str, mode: Mode) -> Result<(), LockError> {
        if self.has_waiter(session, name) {
            let method = match mode {
                Mode::Lock => "lock",
                Mode::Steal => "steal",
            };
            return Err(LockError::AlreadyRequested { method });
        }
        let names = self.requests.entry(session).or_default();
        if names.len() >= MAX_LOCKS {
            return Err(LockError::TooMany);
        }
        names.insert(name.to_owned(), mode);
        Ok(())
    }

    /// Removes the session from a queue. Returns the lock's owner afterwards, or `None` if there is none or the
    /// session was not in the queue.
    fn leave(&mut self, session: SessionId, name: &str) -> Option<SessionId> {
        let queue = self.queues.get_mut(name)?;
        let position = queue.iter().position(|other| *other == session)?;
        queue.remove(position);
        let Some(&owner) = queue.front() else {
            self.queues.remove(name);
            return None;
        };
        debug_assert_ne!(
            owner, session,
            "a session that unlocks does not remain the owner"
        );
        debug_assert!(
            self.has_waiter(owner, name),
            "the owner has requested the lock"
        );
        Some(owner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locks_are_granted_in_request_order() {
        let mut table = LockTable::default();
        assert_eq!(table.lock(1, "a"), Ok(Locking::Locked));
        assert_eq!(table.lock(2, "a"), Ok(Locking::Queued));
        assert_eq!(table.lock(3, "a"), Ok(Locking::Queued));
        assert!(table.owns(1, "a") && !table.owns(2, "a") && table.has_waiter(2, "a"));
        assert_eq!(
            table.unlock(2, "a"),
            Ok(Some(1)),
            "the owner is notified again"
        );
        assert_eq!(table.unlock(1, "a"), Ok(Some(3)));
        assert_eq!(table.unlock(3, "a"), Ok(None));
        assert!(table.queues.is_empty() && table.requests.is_empty());
    }

    #[test]
    fn stolen_lock_returns_to_owner_that_used_lock() {
        let mut table = LockTable::default();
        assert_eq!(table.lock(1, "a"), Ok(Locking::Locked));
        assert_eq!(table.lock(2, "a"), Ok(Locking::Queued));
        assert_eq!(table.steal(3, "a"), Ok(Some(1)));
        assert_eq!(table.status(1).waiting, ["a"]);
        assert_eq!(table.unlock(3, "a"), Ok(Some(1)));
        assert!(table.owns(1, "a"));
    }

    #[test]
    fn lock_stolen_twice_is_lost_until_unlocked() {
        let mut table = LockTable::default();
        assert_eq!(table.steal(1, "a"), Ok(None));
        assert_eq!(table.steal(2, "a"), Ok(Some(1)));
        assert_eq!(table.status(1).lost, ["a"]);
        assert_eq!(table.status(2).held, ["a"]);
        let again = LockError::AlreadyRequested { method: "steal" };
        assert_eq!(table.steal(1, "a"), Err(again));
        assert_eq!(
            table.unlock(2, "a"),
            Ok(None),
            "a lost lock does not return"
        );
        assert_eq!(table.unlock(1, "a"), Ok(None));
        assert_eq!(table.steal(1, "a"), Ok(None));
    }

    #[test]
    fn closed_session_releases_all_locks() {
        let mut table = LockTable::default();
        for name in ["a", "b", "c"] {
            assert_eq!(table.lock(1, name), Ok(Locking::Locked));
        }
        assert_eq!(table.lock(2, "c"), Ok(Locking::Queued));
        assert_eq!(table.lock(3, "a"), Ok(Locking::Queued));
        assert_eq!(table.close(1), [("a".to_owned(), 3), ("c".to_owned(), 2)]);
        assert_eq!(table.close(1), []);
        assert_eq!(table.lock(9, "b"), Ok(Locking::Locked));
    }

    #[test]
    fn errors_match_ovsdb_server() {
        let mut table = LockTable::default();
        let error = table.unlock(1, "a").expect_err("not locked");
        assert_eq!(
            error.to_string(),
            "unlock: \"unlock\" without \"lock\" or \"steal\""
        );
        assert_eq!(error.name(), "syntax error");
        assert_eq!(table.lock(1, "a"), Ok(Locking::Locked));
        let error = table.lock(1, "a").expect_err("locked");
        assert_eq!(
            error.to_string(),
            "must issue \"unlock\" before new \"lock\""
        );
    }

    #[test]
    fn locks_per_session_are_limited() {
        let mut table = LockTable::default();
        for i in 0..MAX_LOCKS {
            assert!(table.lock(1, &format!("l{i}")).is_ok());
        }
        assert_eq!(table.lock(1, "more"), Err(LockError::TooMany));
        assert_eq!(table.lock(2, "more"), Ok(Locking::Locked));
    }
}
