//! Starts the hold after this member has repaired its northbound file.
//!
//! The repair may have discarded acknowledged entries. The zones' own check for stale data is not enough, as it passes
//! once new entries have taken the indexes of the lost ones.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ic_files::empty_mark;
use ic_files::repair::pending_hold;
use ovsdb_daemon::control::server_commands::ServerContext;
use ovsdb_server::database_handles::DatabaseHandle;
use ovsdb_server::own_transaction;
use ovsdb_util::blocking::run_blocking;
use serde_json::{Value, json};

use super::NORTHBOUND;

/// Pause before the member is looked up again, or a failed transaction is repeated. Zones are not held meanwhile.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Gives the database a new mark as soon as there is a quorum, if the file at `path` has a [`pending_hold`].
/// `is_damaged` tells whether the file may still get one.
pub(crate) async fn mark_after_repair(
    context: Arc<ServerContext>,
    path: PathBuf,
    is_damaged: bool,
) {
    let is_pending = || run_blocking(|| pending_hold::exists(&path));
    if !is_damaged && !is_pending() {
        return;
    }
    loop {
        if wait_for_quorum(&context).await {
            if !is_pending() {
                return;
            }
            if add_mark(&context).await {
                break;
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    let (db, name) = (NORTHBOUND.short(), path.display());
    tracing::info!(
        db,
        "{name}: was repaired; zones that have seen newer data are held back"
    );
    if let Err(error) = run_blocking(|| pending_hold::remove(&path)) {
        tracing::warn!(
            db,
            "{name}: cannot remove the marker of its repair, so the next start holds the zones again: {error}"
        );
    }
}

/// Waits until the member is connected to a quorum. Returns false if there is no member, or if it has stopped.
async fn wait_for_quorum(context: &ServerContext) -> bool {
    let mut leadership = match context.databases.get(NORTHBOUND.database()) {
        Some(DatabaseHandle::Member(member)) => member.leadership(),
        _ => return false,
    };
    leadership.wait_for(|it| it.connected).await.is_ok()
}

/// Returns whether the mark was committed.
async fn add_mark(context: &ServerContext) -> bool {
    let Some(database) = context.service.database(NORTHBOUND.database()) else {
        return false;
    };
    let version = database.committed().version.clone();
    let mut params = vec![json!(NORTHBOUND.database())];
    params.extend(empty_mark::operations(&version));
    params.push(json!({"op": "comment", "comment": "ovn-ic-db repair"}));
    let results =
        own_transaction::execute(&database, &version, Value::from(params).to_string()).await;
    matches!(
        results.and_then(|it| own_transaction::first_error(&it)),
        Ok(None)
    )
}
