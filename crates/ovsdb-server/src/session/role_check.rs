//! Tracks a session's [check of the server's role](crate::hand_over::role_check), and records its outcome.

use ovsdb::json::Json;

use super::Session;
use crate::counters::SessionEnd;
use crate::hand_over::opening::Library;
use crate::hand_over::role_check::RoleCheck;

impl Session {
    /// Updates the opening and the role check after this server has handled a request.
    pub(super) fn follow_opening(&mut self, method: &str, params: Json<'_>) {
        self.opening = self.opening.after(method, params);
        let before = self.role_check;
        self.role_check = before.after(method, params);
        if before != RoleCheck::Start {
            return;
        }
        self.library = self.opening.library().or(self.library);
        if self.role_check == RoleCheck::Read {
            self.library = self.library.filter(|it| it.reads_role(method, params));
            // A client that left before the reply cannot have left because of it. A script that queries the member on
            // its own host is a health check.
            if self.stream.has_peer_closed() || self.library.is_none() && self.is_on_this_host() {
                self.role_check = RoleCheck::Skipped;
            }
        }
    }

    fn is_on_this_host(&self) -> bool {
        let ends = self
            .stream
            .tcp()
            .and_then(|it| it.local_addr().ok().zip(it.peer_addr().ok()));
        ends.is_some_and(|(own, peer)| own.ip() == peer.ip())
    }

    /// Records at the end of the session whether the client has accepted this server's role.
    pub(super) fn record_role_check(&self, end: SessionEnd) {
        // Clients that close without ending TLS cause I/O errors.
        let has_left = matches!(end, SessionEnd::Client | SessionEnd::IoError);
        let has_accepted = match self.role_check {
            RoleCheck::Accepted => true,
            RoleCheck::Read if has_left => false,
            _ => return,
        };
        if !has_accepted
            && let Some(Library::Python(id)) = self.library
            && let Some(member) = self.service.hand_over.lock().clone()
            && member.is_following()
            && member.leader_only.lock().insert(id)
        {
            // Its next session is handed over, so nothing has gone wrong.
            return;
        }
        self.registration
            .record(|it| it.has_accepted_role = Some(has_accepted));
    }
}
