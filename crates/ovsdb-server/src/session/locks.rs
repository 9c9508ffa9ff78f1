//! The methods `lock`, `steal` and `unlock`, and the notifications `locked` and `stolen`.
//!
//! A client knows whether it owns a lock only from the last reply or notification about it. So both reach the client
//! in the order in which the lock table has changed.

use ovsdb::json::{Json, write};
use ovsdb::jsonrpc::envelope;
use ovsdb::members::is_id;
use ovsdb::{Error, Tag};

use super::{Request, Session};
use crate::locks::{LockError, Locking};
use crate::mailbox::SessionEvent;
use crate::policy::Privilege;

/// Error for `lock`, `steal` and `unlock` on a read-only remote.
const READ_ONLY: &str = "lock and unlock methods not allowed, DB server is read only.";
/// Memory of a lock besides its name, in bytes.
const LOCK_SIZE: usize = 192;
const LOCKED: &[u8] = b"{\"locked\":true}";
const QUEUED: &[u8] = b"{\"locked\":false}";

impl Session {
    /// Handles `lock`, `steal` or `unlock`.
    pub(super) fn lock_request(&mut self, request: &Request<'_>) {
        let id = request.id.source();
        if self.is_read_only() {
            return self.error_text(id, READ_ONLY);
        }
        let name = request.params.element(0).and_then(Json::string);
        let Some(name) = name.filter(|name| request.params.len() == 1 && is_id(name)) else {
            let details = format!("{} request params must be <id>", request.method);
            return self.error(id, &Error::syntax(request.params, details));
        };
        self.registration.record(|it| it.has_requested_lock = true);
        let checked = match request.method {
            "lock" => self.check_privilege(Privilege::Lock),
            "steal" => self.check_privilege(Privilege::Steal),
            _ => Ok(()),
        };
        if let Err(error) = checked {
            return self.error(id, &error);
        }
        // The lock table stores the name twice.
        let (before, size) = (self.memory.locks.bytes(), LOCK_SIZE + 2 * name.len());
        let is_unlock = request.method == "unlock";
        if !is_unlock && let Err(error) = self.memory.locks.try_resize(before + size) {
            return self.error(id, &error);
        }
        let (earlier, result) = self.change_lock(request.method, name.into_owned());
        match result {
            Ok(_) if is_unlock => self.memory.locks.resize(before - size),
            Ok(_) => {}
            Err(_) => self.memory.locks.resize(before),
        }
        for event in earlier {
            if let SessionEvent::Lock { method, name } = event {
                self.send_lock_notification(method, &name);
            }
        }
        match result {
            Ok(result) => self.result(id, result),
            Err(error) => {
                let tag = match error {
                    LockError::TooMany => Tag::ResourcesExhausted,
                    _ => Tag::SyntaxError,
                };
                self.error(id, &Error::about(request.params, tag, error.to_string()));
            }
        }
    }

    /// Changes the lock table, and notifies the other session that this affects. Returns this session's notifications
    /// of earlier changes, which must precede the reply, and the result.
    fn change_lock(
        &self,
        method: &str,
        name: String,
    ) -> (Vec<SessionEvent>, Result<&'static [u8], LockError>) {
        let mut locks = self.service.locks.lock();
        let earlier = self.mailbox.take_lock_events();
        let changed = match method {
            "lock" => locks.lock(self.id, &name).map(|locking| match locking {
                Locking::Locked => (LOCKED, None),
                Locking::Queued => (QUEUED, None),
            }),
            "steal" => locks
                .steal(self.id, &name)
                .map(|victim| (LOCKED, victim.zip(Some("stolen")))),
            _ => locks
                .unlock(self.id, &name)
                .map(|owner| (b"{}".as_slice(), owner.zip(Some("locked")))),
        };
        if let Ok((_, Some((session, notification)))) = changed {
            self.service
                .notify_lock(&locks, session, notification, name);
        }
        (earlier, changed.map(|(result, _)| result))
    }

    pub(super) fn send_lock_notification(&mut self, method: &str, name: &str) {
        let mut param = Vec::new();
        write::string(&mut param, name);
        self.flush_monitors();
        envelope::notification(&mut self.outbox, method, |out| out.copy(&param));
    }
}
