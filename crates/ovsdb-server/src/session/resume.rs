//! Applies the service's [resume check](crate::resume_check) to a monitor request.
//!
//! A daemon and a command send the same `monitor_cond_since`, and only the daemon then sends `set_db_change_aware`. So
//! a request that the check refuses first gets an error. The library repeats it as `monitor_cond`, and by then the two
//! differ.

use ovsdb::json::Json;
use ovsdb::{Error, Tag, Uuid};
use ovsdb_net::peer::client_host;

use super::Session;
use crate::database::Database;
use crate::report::behavior::LibraryMonitor;
use crate::resume_check::ResumeRequest;

/// What becomes of a monitor request.
pub(super) enum Resumption {
    Answered,
    /// The client gets this error, and asks again.
    Deferred(Error),
    /// The session is closed.
    Refused,
}

impl Session {
    /// Checks a valid monitor request. `since` is `None` for the methods without a transaction ID.
    pub(super) fn check_resumption(
        &mut self,
        database: &Database,
        params: Json<'_>,
        since: Option<Uuid>,
    ) -> Resumption {
        let deferred = self.deferred_since.take().filter(|_| since.is_none());
        let is_daemon = self.change_aware;
        let check = self.service.resume_check.get();
        let check = check.filter(|_| is_daemon || since.is_some());
        let Some((check, monitor)) =
            check.and_then(|it| Some((it, LibraryMonitor::parse(params)?)))
        else {
            return Resumption::Answered;
        };
        let is_admitted = check(ResumeRequest {
            database,
            host: client_host(&self.peer),
            monitor,
            since: since.or(deferred).filter(|it| !it.is_nil()),
            is_daemon,
        });
        // A daemon that has been admitted since the error must reconnect, or its updates would have no transaction IDs.
        if is_admitted && deferred.is_none() {
            Resumption::Answered
        } else if is_daemon {
            Resumption::Refused
        } else {
            self.deferred_since = since;
            let details = "cannot resume at present; use monitor_cond";
            Resumption::Deferred(Error::new(Tag::NotAllowed, details))
        }
    }
}
