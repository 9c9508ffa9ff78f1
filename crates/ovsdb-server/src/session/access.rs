//! Applies the service's [policy](crate::policy) to a session.

use std::sync::Arc;

use ovsdb::Error;

use super::Session;
use super::exit::SessionExit;
use crate::counters::SessionEnd;
use crate::locks::SessionId;
use crate::policy::{Access, Peer, Privilege, Sender};
use crate::service::Service;

/// A client that is subject to the policy.
pub(super) struct Supervised {
    pub(super) peer: Arc<Peer>,
    /// The access at the last check. It is used only to detect a change; requests are checked against the current
    /// rules.
    access: Access,
    /// Whether the client connected before the rules were available, so that its admission must be checked again.
    is_provisional: bool,
}

impl Supervised {
    /// Checks a new session against the policy. Returns `None` if the policy does not apply to it. `is_paused` is
    /// whether its remote is waiting for up-to-date rows, as on a joining member.
    pub(super) fn admit(
        service: &Service,
        session: SessionId,
        is_paused: bool,
    ) -> Option<Supervised> {
        let peer = service.peer_of(session).flatten()?;
        // A starting member serves its snapshot before it applies the later entries in its file, so its rules may be
        // stale.
        let is_starting = service.is_starting();
        // Skip the check while the remote is paused. The policy records refusals, which would be spurious until the
        // port has current rules and TLS settings.
        let rules = service.policy_and_rules().filter(|_| !is_paused);
        let is_provisional = is_starting || rules.is_none();
        let access = match rules {
            Some((policy, now)) => policy.admit(&now.version, &peer),
            None => Access::Open,
        };
        Some(Supervised {
            peer,
            access,
            is_provisional,
        })
    }

    pub(super) fn is_denied(&self) -> bool {
        self.access == Access::Denied
    }
}

impl Session {
    /// Returns whether the client must not reach the database, as the policy has yet to admit it.
    pub(super) fn is_provisional(&self) -> bool {
        self.supervised.as_ref().is_some_and(|it| it.is_provisional)
    }

    /// Returns whether a method is answered although the session is paused.
    pub(super) fn is_answered_while_paused(&self, method: &str) -> bool {
        let both = self.service.policy().zip(self.supervised.as_ref());
        !self.remote.is_rejected()
            && both
                .is_some_and(|(policy, client)| policy.answers_while_paused(&client.peer, method))
    }

    /// Repeats the admission check for a client that connected before the rules were available. Returns false if its
    /// request must wait, or if it is denied, which ends the session.
    pub(super) fn confirm_admission(&mut self) -> bool {
        if self.is_paused() {
            return false;
        }
        // This is read first, so that the rules are at least as new as the release of the remote.
        let is_too_early = self.is_early || self.remote.is_paused();
        if let Some(client) = self.supervised.as_mut().filter(|it| it.is_provisional)
            && let Some((policy, now)) = self.service.policy_and_rules()
        {
            client.access = policy.admit(&now.version, &client.peer);
            client.is_provisional = is_too_early;
            self.is_closing |= client.is_denied();
            return !client.is_denied();
        }
        true
    }

    fn access(&self) -> Access {
        let access = self.supervised.as_ref().and_then(|client| {
            let (policy, now) = self.service.policy_and_rules()?;
            Some(policy.access(&now.version, &client.peer))
        });
        access.unwrap_or(Access::Open)
    }

    /// Ends the session if the client's access has changed. When enforcement merely begins or ends, the session stays
    /// open unless it breaks the rules, so that well-behaved clients notice nothing.
    pub(super) fn check_access(&mut self) -> Result<(), SessionExit> {
        let now = self.access();
        let Some(client) = &mut self.supervised else {
            return Ok(());
        };
        let before = std::mem::replace(&mut client.access, now.clone());
        let must_end = match now {
            _ if now == before => false,
            Access::Open => false,
            Access::Denied => true,
            _ if before != Access::Open => true,
            _ => self.memory.locks.bytes() > 0 && self.check_privilege(Privilege::Lock).is_err(),
        };
        if !must_end {
            return Ok(());
        }
        // The client may have changed the rules itself, and be waiting for the reply to that transaction.
        self.send_answers();
        self.send()?;
        let why = "the access rules for this client have changed";
        Err(SessionExit::Because(SessionEnd::Server, why.to_owned()))
    }

    pub(super) fn check_privilege(&self, privilege: Privilege) -> Result<(), Error> {
        match (&self.supervised, self.service.policy_and_rules()) {
            (Some(client), Some((policy, now))) => {
                policy.check(&now.version, &client.peer, privilege)
            }
            _ => Ok(()),
        }
    }

    /// Returns the sender of this session's transactions, or `None` if the policy does not apply to it.
    pub(super) fn sender(&self) -> Option<Sender> {
        let peer = Arc::clone(&self.supervised.as_ref()?.peer);
        let lock = self.service.policy()?.lock_name();
        let owns_lock = self.service.is_lock_at(lock, &peer);
        Some(Sender { peer, owns_lock })
    }
}
