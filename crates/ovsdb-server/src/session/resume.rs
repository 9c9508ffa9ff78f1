//! Applies the service's [resume check](crate::resume_check) to a monitor request.

use ovsdb::Uuid;
use ovsdb::json::Json;
use ovsdb_net::peer::client_host;

use super::Session;
use crate::database::Database;
use crate::report::behavior::LibraryMonitor;
use crate::resume_check::ResumeRequest;

impl Session {
    /// Returns whether a valid monitor request may be answered.
    pub(super) fn may_resume(&self, database: &Database, params: Json<'_>, since: Uuid) -> bool {
        let check = self.service.resume_check.get().filter(|_| !since.is_nil());
        check.is_none_or(|check| {
            LibraryMonitor::parse(params).is_none_or(|monitor| {
                check(ResumeRequest {
                    database,
                    host: client_host(&self.peer),
                    monitor,
                    since,
                })
            })
        })
    }
}
