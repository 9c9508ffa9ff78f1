//! The sessions of a service: a list of them, and notifications for all or for those of one remote.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ovsdb_util::ThreadLimit;
use parking_lot::MutexGuard;
use tokio::runtime::Handle;

use super::Service;
use crate::locks::{LockStatus, LockTable, SessionId};
use crate::mailbox::{DISCONNECT, Mailbox, OPTIONS, SHUTDOWN, SessionEvent};
use crate::policy::Peer;
use crate::remote_context::RemoteContext;

/// Maximum time for sessions to send pending replies when the service is closed. Then they are disconnected.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of sessions on the service's own runtime. Further ones use the overflow runtime, if set.
pub(super) const MAX_LOCAL_SESSIONS: usize = 8;

/// Number of threads that sessions may occupy besides the workers, for long work and while they wait for a lock. When all
/// are taken, the other sessions wait too, as they do behind any long request in `ovsdb-server`.
const MAX_BLOCKING_SESSIONS: usize = 8;
/// Maximum number of read-only transactions that scan many rows at the same time. Further ones wait, and so leave
/// threads for short requests.
pub(super) const MAX_LONG_READS: usize = MAX_BLOCKING_SESSIONS / 2;

/// Returns the limit for the sessions of a service in the current runtime.
pub(super) fn thread_limit() -> ThreadLimit {
    ThreadLimit::new(Handle::current().metrics().num_workers() + MAX_BLOCKING_SESSIONS)
}

pub(super) struct SessionHandle {
    mailbox: Arc<Mailbox>,
    remote: Arc<RemoteContext>,
    peer: Option<Arc<Peer>>,
}

impl Service {
    /// Returns the locks that a session owns, waits for or has lost.
    pub fn lock_status(&self, session: SessionId) -> LockStatus {
        self.locks.lock().status(session)
    }

    /// Registers a new session. Returns its ID, and whether it must run on the overflow runtime.
    pub(crate) fn enter(
        &self,
        mailbox: Arc<Mailbox>,
        remote: Arc<RemoteContext>,
        peer: Option<Arc<Peer>>,
    ) -> (SessionId, Option<&Handle>) {
        let id = self.next_session.fetch_add(1, Ordering::Relaxed);
        self.counters.sessions.increment();
        let mut sessions = self.sessions.lock();
        let runs_here = sessions.len() < MAX_LOCAL_SESSIONS;
        sessions.insert(
            id,
            SessionHandle {
                mailbox,
                remote,
                peer,
            },
        );
        let overflow = self.overflow_runtime.get().filter(|_| !runs_here);
        (id, overflow)
    }

    /// Returns the peer of a session, or `None` if the session has ended. It is `Some(None)` for a local client, and for
    /// all clients of a service without a policy.
    pub fn peer_of(&self, session: SessionId) -> Option<Option<Arc<Peer>>> {
        Some(self.sessions.lock().get(&session)?.peer.clone())
    }

    /// Returns the runtime for TLS handshakes and for sessions above `MAX_LOCAL_SESSIONS`, if set.
    pub(crate) fn overflow_runtime(&self) -> Option<&Handle> {
        self.overflow_runtime.get()
    }

    /// Sets the runtime for TLS handshakes and for sessions above `MAX_LOCAL_SESSIONS`. Only the first call
    /// has an effect.
    pub fn set_overflow_runtime(&self, runtime: Handle) {
        let workers = runtime.metrics().num_workers();
        if self.overflow_runtime.set(runtime).is_ok() {
            self.network_threads.raise_by(workers);
            self.local_threads.raise_by(workers);
        }
    }

    /// Returns the limit for a session. Those on Unix sockets have their own, so that a health probe does not queue behind
    /// a crowd of busy zones.
    pub(crate) fn session_threads(&self, is_local: bool) -> &ThreadLimit {
        if is_local {
            &self.local_threads
        } else {
            &self.network_threads
        }
    }

    /// Removes a session that has ended, and passes its locks on to the next owners.
    pub(crate) fn leave(&self, id: SessionId) {
        let mut locks = self.locks.lock();
        for (name, owner) in locks.close(id) {
            self.notify_lock(&locks, owner, "locked", name);
        }
        drop(locks);
        let mut sessions = self.sessions.lock();
        if let Some(session) = sessions.remove(&id) {
            session.mailbox.close();
        }
        if sessions.is_empty() {
            self.emptied.notify_waiters();
        }
    }

    /// Notifies a session of a lock change. The caller must still hold the guard under which it made the change.
    /// Otherwise a later notification could overtake this one, and the client would mistake the older state for the
    /// current one.
    pub(crate) fn notify_lock(
        &self,
        _locks: &MutexGuard<'_, LockTable>,
        session: SessionId,
        method: &'static str,
        name: String,
    ) {
        if let Some(session) = self.sessions.lock().get(&session) {
            session.mailbox.push(SessionEvent::Lock { method, name });
        }
    }

    pub(super) fn raise(&self, flag: u8) {
        for session in self.sessions.lock().values() {
            session.mailbox.raise(flag);
        }
    }

    fn raise_at(&self, remote: &Arc<RemoteContext>, flag: u8) {
        for session in self.sessions.lock().values() {
            if Arc::ptr_eq(&session.remote, remote) {
                session.mailbox.raise(flag);
            }
        }
    }

    /// Notifies a remote's sessions of changed options.
    pub fn options_changed(&self, remote: &Arc<RemoteContext>) {
        self.raise_at(remote, OPTIONS);
    }

    /// Disconnects a remote's sessions.
    pub fn disconnect(&self, remote: &Arc<RemoteContext>) {
        self.raise_at(remote, DISCONNECT);
    }

    /// Disconnects the sessions of all remotes with a name, and returns their number.
    pub(crate) fn disconnect_named(&self, name: &str) -> usize {
        let sessions = self.sessions.lock();
        let named = sessions.values().filter(|it| it.remote.name() == name);
        named.inspect(|it| it.mailbox.raise(DISCONNECT)).count()
    }

    /// Returns the number of a remote's sessions.
    pub fn session_count_of(&self, remote: &Arc<RemoteContext>) -> usize {
        let sessions = self.sessions.lock();
        let all = sessions.values();
        all.filter(|session| Arc::ptr_eq(&session.remote, remote))
            .count()
    }

    pub fn session_count(&self) -> usize {
        self.sessions.lock().len()
    }

    /// Ends all sessions after they have sent their pending replies, at most after `CLOSE_TIMEOUT`.
    pub async fn close(&self) {
        self.raise(SHUTDOWN);
        let all = async {
            loop {
                let emptied = self.emptied.notified();
                tokio::pin!(emptied);
                emptied.as_mut().enable();
                if self.session_count() == 0 {
                    return;
                }
                emptied.await;
            }
        };
        if tokio::time::timeout(CLOSE_TIMEOUT, all).await.is_err() {
            self.disconnect_all();
        }
    }

    /// Disconnects all sessions so that the clients reconnect (`ovsdb-server/reconnect`).
    pub fn disconnect_all(&self) {
        let count = self.session_count();
        if count > 0 {
            tracing::info!(parent: &self.span, "disconnecting {count} clients so that they reconnect");
        }
        self.raise(DISCONNECT);
    }
}
