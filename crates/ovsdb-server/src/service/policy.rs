//! The policy of a service, and the peers of its sessions.

use std::sync::Arc;

use super::Service;
use crate::database::Committed;
use crate::locks::SessionId;
use crate::mailbox::ACCESS;
use crate::policy::{Peer, Policy};
use crate::resume_check::ResumeCheck;

impl Service {
    /// Sets the policy. Must be called once, before its database is added and before clients are accepted.
    pub fn set_policy(&self, policy: Arc<dyn Policy>) {
        debug_assert!(self.served(policy.database()).is_none());
        let _ = self.policy.set(policy);
    }

    /// Sets the check for daemons that request a monitor. Must be called once, before clients are accepted.
    pub fn set_resume_check(&self, check: ResumeCheck) {
        let _ = self.resume_check.set(check);
    }

    pub fn policy(&self) -> Option<&Arc<dyn Policy>> {
        self.policy.get()
    }

    /// Returns the policy and the data with its rules. `None` if there is no policy, or its database has no data yet.
    pub(crate) fn policy_and_rules(&self) -> Option<(&dyn Policy, Arc<Committed>)> {
        let policy = &**self.policy()?;
        Some((policy, self.database(policy.database())?.committed()))
    }

    /// Makes all sessions query the policy again, and close if their access has changed. Transactions and monitors do
    /// not depend on this call, because they use the rules in their own version.
    pub fn policy_changed(&self) {
        self.raise(ACCESS);
    }

    /// If a session of this peer owns the policy's lock, passes the lock to the next waiting session. The owner does
    /// work on behalf of all clients, which it cannot do while its transactions are refused. The former owner stays in
    /// the queue.
    pub(crate) fn pass_lock_on(&self, peer: &Peer) {
        let Some(name) = self.policy().map(|policy| policy.lock_name()) else {
            return;
        };
        let mut locks = self.locks.lock();
        let is_at_peer = |owner: &SessionId| {
            self.peer_of(*owner)
                .flatten()
                .is_some_and(|it| *it == *peer)
        };
        if let Some(owner) = locks.owner(name).filter(is_at_peer)
            && let Some(next) = locks.pass_on(name)
        {
            self.notify_lock(&locks, owner, "stolen", name.to_owned());
            self.notify_lock(&locks, next, "locked", name.to_owned());
        }
    }

    /// Returns whether a session of a peer owns a lock.
    pub(crate) fn is_lock_at(&self, name: &str, peer: &Peer) -> bool {
        let owner: Option<SessionId> = self.locks.lock().owner(name);
        let owner = owner.and_then(|owner| self.peer_of(owner).flatten());
        owner.is_some_and(|owner| *owner == *peer)
    }
}
