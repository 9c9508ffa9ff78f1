//! Starts the hold after this member has repaired its northbound file.
//!
//! The repair may have discarded acknowledged entries. The zones' own check for stale data is not enough, as it passes
//! once new entries have taken the indexes of the lost ones.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ic_files::hold_mark;
use ic_files::repair::pending_hold;
use ovsdb_daemon::control::server_commands::ServerContext;
use ovsdb_server::database_handles::DatabaseHandle;
use ovsdb_util::blocking::run_blocking;

use super::{Hold, NORTHBOUND, mark_changes};
use crate::clock::timestamp;

/// Pause before the member is looked up again, or a failed transaction is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Returns a task that gives the database a new mark as soon as there is a quorum, if the file at `path` has a
/// [`pending_hold`]. `is_damaged` tells whether the file may still get one.
///
/// No zone may resume from this call until the mark is committed. That does not depend on the marker's removal, which can
/// fail.
pub(crate) fn mark_after_repair(
    hold: Arc<Hold>,
    context: Arc<ServerContext>,
    path: PathBuf,
    is_damaged: bool,
) -> impl Future<Output = ()> {
    let may_need_mark = is_damaged || is_pending(&path);
    if may_need_mark {
        hold.state.lock().suspect_repair(timestamp());
    }
    async move {
        let is_marked = may_need_mark && mark_if_pending(&context, &path).await;
        hold.state.lock().settle_repair(timestamp());
        if is_marked {
            remove_marker(&path);
        }
    }
}

fn is_pending(path: &Path) -> bool {
    run_blocking(|| pending_hold::exists(path))
}

/// Commits the mark once there is a quorum. Returns false if the member has reached one without a repair.
async fn mark_if_pending(context: &ServerContext, path: &Path) -> bool {
    loop {
        if has_quorum(context) {
            if !is_pending(path) {
                return false;
            }
            if add_mark(context).await {
                return true;
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

fn remove_marker(path: &Path) {
    let (db, name) = (NORTHBOUND.short(), path.display());
    tracing::info!(
        db,
        "{name}: was repaired; zones that have seen newer data are held back"
    );
    if let Err(error) = run_blocking(|| pending_hold::remove(path)) {
        tracing::warn!(
            db,
            "{name}: cannot remove the marker of its repair, so the next start holds the zones again: {error}"
        );
    }
}

/// Returns whether the current member is connected to a quorum. The caller polls, because another member takes its place
/// if the node joins another cluster.
fn has_quorum(context: &ServerContext) -> bool {
    match context.databases.get(NORTHBOUND.database()) {
        Some(DatabaseHandle::Member(member)) => member.leadership().borrow().connected,
        _ => false,
    }
}

/// Returns whether the mark was committed.
async fn add_mark(context: &ServerContext) -> bool {
    let Some(database) = context.service.database(NORTHBOUND.database()) else {
        return false;
    };
    mark_changes::commit(&database, hold_mark::operations, "ovn-ic-db repair").await
}
