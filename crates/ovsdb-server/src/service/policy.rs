//! The policy of a service, and the peers of its sessions.

use std::sync::Arc;

use super::Service;
use crate::database::Committed;
use crate::locks::SessionId;
use crate::mailbox::ACCESS;
use crate::policy::{Peer, Policy};

impl Service {
    /// Sets the policy. Must be called once, before its database is added and before clients are accepted.
    pub fn set_policy(&self, policy: Arc<dyn Policy>) {
        debug_assert!(self.served(policy.database()).is_none());
        let _ = self.policy.set(policy);
    }

    pub fn policy(&self) -> Option<&Arc<dyn Policy>> {
        self.policy.get()
    }

    /// Returns the policy and the data with its rules. `None` if there is no policy, or its database has no data yet.
    pub(crate) fn policy_and_rules(&self) -> Option<(&dyn Policy, Arc<Committed>)> {
        let policy = &**self.policy()?;
        Some((policy, self.database(policy.database())?.committed()))
    }

    /// Makes all sessions ask the policy again, and close if their access has changed. Transactions and monitors do not
    /// depend on this call: they go by the rules in their version.
    pub fn policy_changed(&self) {
        self.raise(ACCESS);
    }

    /// Returns whether a session of a peer owns a lock.
    pub(crate) fn is_lock_at(&self, name: &str, peer: &Peer) -> bool {
        let owner: Option<SessionId> = self.locks.lock().owner(name);
        let owner = owner.and_then(|owner| self.peer_of(owner).flatten());
        owner.is_some_and(|owner| *owner == *peer)
    }
}
