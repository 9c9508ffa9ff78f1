//! Metrics of a database's file.

use std::time::{SystemTime, UNIX_EPOCH};

use ovsdb_server::database_handles::DatabaseHandle;

use super::catalogue::{
    COMPACTION_DURATION, COMPACTION_FAILURES, DISK_FAILURES, FILE_APPENDED, FILE_COMPACT_SIZE,
    FILE_SIZE, FILE_WRITABLE, FSYNC_DURATION, LAST_COMPACTION,
};
use super::exposition::Exposition;

/// Adds the metrics of a standalone or clustered database's file.
pub fn add(exposition: &mut Exposition, name: &str, handle: &DatabaseHandle) {
    let (status, failures, last_compaction) = match handle {
        DatabaseHandle::Standalone(database) => {
            let file = &database.log;
            (Some(file.status()), 0, file.last_compaction())
        }
        DatabaseHandle::Member(member) => {
            let Some(node) = member.node() else { return };
            let failures = node.counters().file_failures.get();
            (node.file_status(), failures, node.last_compaction())
        }
    };
    // `None` while the file cannot be opened.
    if let Some(status) = &status {
        exposition.number(&FILE_SIZE, &[name], status.size);
        exposition.number(&FILE_COMPACT_SIZE, &[name], status.base);
    }
    if let Some((_, counters)) = handle.file() {
        exposition.number(&FILE_APPENDED, &[name], counters.appended.get());
        exposition.histogram(&FSYNC_DURATION, &[name], &counters.syncs);
        let failures = counters.failures.get() + failures;
        exposition.number(&DISK_FAILURES, &[name], failures);
        exposition.histogram(&COMPACTION_DURATION, &[name], &counters.rewritings);
        let failed = counters.failed_rewritings.get();
        exposition.number(&COMPACTION_FAILURES, &[name], failed);
    }
    let writable = status.is_some_and(|status| status.failed.is_none());
    exposition.flag(&FILE_WRITABLE, &[name], writable);
    let at = last_compaction.and_then(|ago| SystemTime::now().checked_sub(ago));
    if let Some(at) = at.and_then(|at| at.duration_since(UNIX_EPOCH).ok()) {
        exposition.add(&LAST_COMPACTION, &[name], at.as_secs_f64());
    }
}
