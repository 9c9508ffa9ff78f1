//! Starts or continues the hold for a standalone northbound file, before it is converted or served.
//!
//! Damage to the last records looks like an incomplete write, and the file cannot tell which it was. The zones can: none
//! has seen a write that a power cut interrupted before it was acknowledged. So a dropped tail always starts a hold,
//! which serves the zones that resume from one of the remaining transactions.

use std::path::Path;

use ic_files::{hold_mark, repair};
use ovsdb_server::database::MAX_TRANSACTION_IDS;
use ovsdb_server::standalone::DatabaseFile;

use super::known::StartFile;
use super::switch_names;
use super::{Hold, NORTHBOUND};
use crate::clock::timestamp;
use crate::zones_file;

impl Hold {
    /// Replaces an incomplete tail by a new mark, and learns the file's transaction IDs. `path` is the file's
    /// name in the database directory. Blocks.
    ///
    /// # Errors
    /// If the file cannot be read again, or if no rows remain and the mark cannot be written.
    pub(crate) fn prepare_file(
        &self,
        path: &Path,
        file: DatabaseFile,
    ) -> anyhow::Result<DatabaseFile> {
        if !self.is_enabled {
            return Ok(file);
        }
        let file = mark_if_torn(path, file)?;
        let ids = file.transaction_ids(MAX_TRANSACTION_IDS)?;
        let start = StartFile {
            mark: hold_mark::value(file.version()).unwrap_or_default(),
            ids: &ids,
            switches: &switch_names(file.version()),
        };
        let known = self.state.lock().start_with(timestamp(), &start);
        // A conversion to another schema or to a cluster removes the IDs from the file, and this start may still fail
        // before the view has saved them.
        if let Some(known) = known
            && let Err(error) = zones_file::set_transactions(path, known)
        {
            let (db, name) = (NORTHBOUND.short(), path.display());
            tracing::warn!(db, "{name}: cannot save its transaction IDs: {error:#}");
        }
        Ok(file)
    }
}

/// Replaces an incomplete tail by a new mark. That takes one step, because the tail is the only sign that rows may be lost.
fn mark_if_torn(path: &Path, file: DatabaseFile) -> anyhow::Result<DatabaseFile> {
    let Some(torn) = file.torn() else {
        return Ok(file);
    };
    let db = NORTHBOUND.short();
    let (offset, dropped) = (torn.offset, torn.save(file.path()));
    let version = file.version().clone();
    match repair::replace_tail_by_mark(&file.into_lock(), offset, &version) {
        Ok(()) => tracing::warn!(db, "{dropped}"),
        Err(error) if version.row_count() == 0 => return Err(error.into()),
        // A full disk is a common cause of an incomplete write, and the server can still serve reads.
        Err(error) => tracing::error!(
            db,
            "zones are not protected from the loss of the last record: {error}"
        ),
    }
    Ok(DatabaseFile::open(path)?)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::sync::Arc;

    use ovsdb::Schema;

    use super::*;

    #[test]
    fn unwritable_mark_fails_the_start_only_if_no_rows_remain() -> anyhow::Result<()> {
        let schema = Arc::new(Schema::from_text(NORTHBOUND.schema().as_bytes())?);
        for has_rows in [true, false] {
            let directory = tempfile::tempdir()?;
            let path = directory.path().join("db");
            DatabaseFile::create_from(&path, hold_mark::new_database(schema.clone(), has_rows)?)?;
            let torn = fs::read_to_string(&path)? + "OVSDB JS";
            fs::write(&path, &torn)?;
            fs::create_dir(path.with_added_extension("tmp"))?;
            let result = mark_if_torn(&path, DatabaseFile::open(&path)?);
            assert_eq!(result.is_ok(), has_rows);
            assert_eq!(fs::read_to_string(&path)?, torn);
        }
        Ok(())
    }
}
