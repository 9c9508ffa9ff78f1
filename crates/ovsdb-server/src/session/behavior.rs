//! Records a session's behavior in its registry entry. For transactions of ordinary clients, this takes no lock.

use std::time::Instant;

use ovsdb::json::Json;
use ovsdb_engine::Transaction;
use ovsdb_net::failed_hosts::Caller;
use ovsdb_net::peer::{LOCAL_SOCKET, client_host};

use super::Session;
use crate::counters::SessionEnd;
use crate::report::behavior::{LibraryMonitor, bounded};

/// The session's local copy of parts of its recorded behavior, which it can read without a lock.
#[derive(Default)]
pub(super) struct BehaviorFlags {
    /// Whether the client uses Open vSwitch's library.
    uses_library: bool,
    /// Whether a rejection is recorded.
    is_rejected: bool,
    /// The recorded comment as JSON text. Empty if it was too long.
    comment: Vec<u8>,
    /// The most recently recorded commit comment.
    commit_comment: String,
}

impl Session {
    /// Records a valid monitor request.
    pub(super) fn record_monitor(&mut self, params: Json<'_>) {
        if let Some(monitor) = LibraryMonitor::parse(params) {
            self.behavior.uses_library = true;
            self.registration.record(|it| it.add_monitor(monitor));
            self.schedule_move();
        }
    }

    /// Records the comment of a writing transaction. The library makes it the last operation.
    pub(super) fn record_comment(&mut self, params: Json<'_>) {
        if !(self.behavior.uses_library && self.change_aware) {
            return;
        }
        let comment = params.elements().last().and_then(|it| it.member("comment"));
        let Some(comment) = comment.filter(|it| it.source() != self.behavior.comment) else {
            return;
        };
        let text = comment.string().unwrap_or_default();
        let kept = bounded(&text);
        self.behavior.comment.clear();
        if kept.len() == text.len() {
            self.behavior.comment.extend(comment.source());
        }
        self.registration.record(|it| it.comment = kept.to_owned());
    }

    /// Records the comment for the session's commits after version `sequence`, if it differs from the previous one.
    pub(super) fn record_commit_comment(&mut self, transaction: &Transaction, sequence: u64) {
        let comment = bounded(transaction.comments().last().unwrap_or_default());
        if comment == self.behavior.commit_comment {
            return;
        }
        // The next commit may be that of an earlier transaction, which must not get this comment.
        let comment = if self.transactions.count() == 0 {
            comment
        } else {
            ""
        };
        if comment != self.behavior.commit_comment {
            comment.clone_into(&mut self.behavior.commit_comment);
            self.registration
                .record(|it| it.add_comment(sequence, comment));
        }
    }

    /// Records why the session was dropped, if a network client is at fault.
    pub(super) fn record_failure(&self, end: SessionEnd, why: &str) {
        let host = client_host(&self.peer);
        // Clients that exit without ending TLS cause I/O errors.
        if !matches!(end, SessionEnd::IoError | SessionEnd::Server) && host != LOCAL_SOCKET {
            let own = self.stream.tcp().and_then(|it| it.local_addr().ok());
            let port = own.map_or(0, |address| address.port());
            Caller { host, port }.failed(why);
        }
    }

    /// Records the results of a writing transaction.
    pub(super) fn record_results(&mut self, results: &[u8], has_failed: bool) {
        let was_rejected = std::mem::replace(&mut self.behavior.is_rejected, has_failed);
        if has_failed {
            self.registration
                .record(|it| it.add_rejection(Instant::now(), results));
        } else if was_rejected {
            self.registration.record(|it| it.rejection = None);
        }
    }
}
