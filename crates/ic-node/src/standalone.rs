//! Opens or creates the file of a standalone database, and converts its schema.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use ic_files::backup::{copied, restored};
use ic_files::conversion::selected_schema;
use ic_files::hold_mark;
use ic_files::local_file::check_name;
use ic_schemas::IcDatabase;
use ovsdb_engine::Version;
use ovsdb_file::{Disk, FileSystem};
use ovsdb_server::standalone::{BadRecordPolicy, DatabaseFile, TransactionIds};

use crate::schemas::Schemas;
use crate::schemas::standalone::convert_if_selected;

/// Without transaction IDs, a zone would fetch all rows on every reconnection.
const IDS: TransactionIds = TransactionIds::Derived;

/// Opens and locks the file of `database` if it exists. Blocks.
///
/// # Errors
/// If the file is in use or cannot be read, or if it contains another database.
fn open_existing(database: IcDatabase, path: &Path) -> anyhow::Result<Option<DatabaseFile>> {
    let exists = path
        .try_exists()
        .with_context(|| format!("{}: cannot be accessed", path.display()))?;
    if !exists {
        return Ok(None);
    }
    let file = DatabaseFile::open_with(Arc::new(Disk), path, BadRecordPolicy::None, IDS)?;
    check_name(database, file.path(), &file.version().schema().name)?;
    Ok(Some(file))
}

/// Opens or creates the file. Converts an existing database to the schema that a setting selects. Blocks.
///
/// If the conversion is impossible, the database keeps its schema and the reason is logged.
pub fn prepare(
    database: IcDatabase,
    path: &Path,
    schemas: &Schemas,
    protects_zones: bool,
) -> anyhow::Result<DatabaseFile> {
    let found = open_existing(database, path)?;
    let db = database.short();
    let policy = schemas.policy();
    let schema = selected_schema(policy, database)?;
    let Some(mut file) = found else {
        let version = hold_mark::new_database(Arc::clone(&schema), protects_zones)?;
        let file = match version.row_count() {
            0 => DatabaseFile::create_with(Arc::new(Disk), path, schema, IDS)?,
            _ => DatabaseFile::create_from(path, version.with_sequence(0))?,
        };
        tracing::info!(db, "{}: new database", file.path().display());
        return Ok(file);
    };
    if let Some(dropped) = file.save_torn() {
        tracing::warn!(db, "{dropped}");
    }
    if protects_zones
        && let Some(marked) = marked_if_backup(database, &Disk, &file)?
        && let Err(error) = file.rewrite(marked)
    {
        // A server whose disk is full can still serve reads.
        tracing::error!(db, "zones are not protected from this backup: {error}");
    }
    convert_if_selected(database, &mut file, &schema, schemas);
    Ok(file)
}

/// Returns the northbound data with the hold's mark, if the file is a copied backup. Blocks.
pub(crate) fn marked_if_backup(
    database: IcDatabase,
    fs: &dyn FileSystem,
    file: &DatabaseFile,
) -> anyhow::Result<Option<Version>> {
    if database != IcDatabase::Northbound {
        return Ok(None);
    }
    let Some(backup) = copied::read(fs, file.path())? else {
        return Ok(None);
    };
    tracing::info!(
        db = database.short(),
        "{}: is a backup; zones are held back until it has their transit switches",
        file.path().display()
    );
    restored::with_transaction(hold_mark::renewed(file.version())?, backup.transaction).map(Some)
}
