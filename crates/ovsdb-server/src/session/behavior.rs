//! Records what a session does in its entry of the registry. Transactions of ordinary clients take no lock for it.

use std::time::Instant;

use ovsdb::json::Json;

use super::Session;
use crate::report::behavior::{LibraryMonitor, bounded};

/// What a session knows of its recorded behavior without a lock.
#[derive(Default)]
pub(super) struct BehaviorFlags {
    /// Whether the client uses Open vSwitch's library.
    uses_library: bool,
    /// Whether a rejection is recorded.
    is_rejected: bool,
    /// The recorded comment as JSON text. Empty if it was too long.
    comment: Vec<u8>,
}

impl Session {
    /// Records a valid monitor request.
    pub(super) fn record_monitor(&mut self, params: Json<'_>) {
        if let Some(monitor) = LibraryMonitor::parse(params) {
            self.behavior.uses_library = true;
            self.registration.record(|it| it.add_monitor(monitor));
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
