//! Builds the initial reply to a monitor request: all rows, or the changes since the client's last transaction.

use std::sync::Arc;

use ovsdb::{Error, Uuid};
use ovsdb_engine::Changes;
use ovsdb_util::blocking::block_if_many_rows;

use crate::database::Committed;
use crate::memory::{Account, SharedBuffer};
use crate::monitors::{SharedMonitor, Viewer};
use crate::service::ServedDatabase;

/// Typical size of a row in an update, in bytes. It is used only to estimate whether a reply must wait for memory.
const TYPICAL_ROW_SIZE: usize = 400;

/// Data for the reply to a monitor request.
pub(super) struct InitialReply {
    /// Commit up to which the client has all data after this reply.
    pub(super) seen: Arc<Committed>,
    /// Whether the client's last transaction ID is in the history. If so, `updates` has only the changes since.
    pub(super) found: bool,
    /// Initial rows or changes, as `<table-updates>`.
    pub(super) updates: SharedBuffer,
}

/// Returns the initial rows, or only the changes since a transaction that the history still contains. Returns `None` if
/// the schema has changed. Fails if `account` is denied the memory.
pub(super) async fn initial_reply(
    served: &ServedDatabase,
    shared: &SharedMonitor,
    mut viewer: Option<&mut Viewer>,
    since: Option<Uuid>,
    account: &Arc<Account>,
) -> Result<Option<InitialReply>, Error> {
    if let Some(since) = since {
        let mut sight_at = |commit: &Committed| {
            let viewer = viewer
                .as_mut()
                .filter(|_| shared.fits(commit.version.schema()));
            viewer.map(|viewer| viewer.start_at(&commit.version))
        };
        let sight = sight_at(&served.database.committed());
        let since = sight.as_ref().map_or(since, |sight| sight.translate(since));
        let size = served.database.with_history(|history| {
            let commits = history.after_id(since).into_iter().flatten();
            commits.map(|past| past.changes.row_count()).sum::<usize>() * TYPICAL_ROW_SIZE
        });
        let _turn = account.memory().wait_for_turn(size).await;
        if let Some((seen, changes)) = changes_after(served, since)
            && shared.fits(seen.version.schema())
            && sight_at(&seen) == sight
        {
            let updates =
                changes.map(|changes| shared.encode_for(account, sight.as_deref(), &changes));
            let none = || SharedBuffer::new(b"{}".to_vec(), &served.monitors.account);
            return Ok(Some(InitialReply {
                seen,
                found: true,
                updates: updates.transpose()?.flatten().unwrap_or_else(none),
            }));
        }
    }
    let Some((seen, mut updates)) = shared.initial(&served.database, account).await? else {
        return Ok(None);
    };
    if let Some(viewer) = viewer {
        let sight = viewer.start_at(&seen.version);
        if sight.includes_any(seen.private_owners(viewer.public())) {
            drop(updates);
            updates = shared.own_initial(&sight, &seen.version, account).await?;
        }
    }
    Ok(Some(InitialReply {
        seen,
        found: false,
        updates,
    }))
}

/// Returns the newest commit and the changes since a transaction, or `None` if the history does not contain it.
/// The changes are `None` if that transaction is the newest one.
fn changes_after(
    served: &ServedDatabase,
    since: Uuid,
) -> Option<(Arc<Committed>, Option<Changes>)> {
    if since.is_nil() {
        return None;
    }
    let (now, commits) = served.database.with_history(|history| {
        let now = served.database.committed();
        if now.version.id() == since {
            return Some((now, None));
        }
        let until = now.version.sequence();
        let commits = history.after_id(since)?;
        let commits = commits.take_while(|past| past.sequence <= until);
        let commits: Vec<_> = commits.map(|past| past.changes.clone()).collect();
        Some((now, Some(commits)))
    })?;
    let merge = |commits: Vec<Arc<Changes>>| {
        let rows = commits.iter().map(|changes| changes.row_count()).sum();
        let schema = now.version.schema().clone();
        block_if_many_rows(rows, || {
            Changes::merge(schema, commits.iter().map(|changes| &**changes))
        })
    };
    let changes = commits.map(merge);
    Some((now, changes))
}
