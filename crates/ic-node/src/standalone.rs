//! Opens or creates the file of a standalone database, and upgrades its schema.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, bail};
use ovsdb::{Schema, Uuid};
use ovsdb_engine::convert::convert;
use ovsdb_server::standalone::DatabaseFile;

use crate::backup::before_conversion;
use ic_schemas::{IcDatabase, SchemaPolicy};

/// The result of [`open_existing`], which does not change the file.
pub enum ExistingFile {
    /// The locked file of the expected database.
    Present(Box<DatabaseFile>),
    /// The file does not exist.
    Missing,
}

/// Opens and locks the file of `database` if it exists. Blocks.
///
/// # Errors
/// If the file is in use or cannot be read, or if it contains another database.
pub fn open_existing(database: IcDatabase, path: &Path) -> anyhow::Result<ExistingFile> {
    let exists = path
        .try_exists()
        .with_context(|| format!("{}: cannot be accessed", path.display()))?;
    if !exists {
        return Ok(ExistingFile::Missing);
    }
    let file = DatabaseFile::open(path)?;
    let name = &file.version().schema().name;
    if **name != *database.database() {
        bail!(
            "{}: holds the database {name}, not {}; replace it by the right file, or set another directory with --db-dir or OVN_DBDIR",
            file.path().display(),
            database.database()
        );
    }
    Ok(ExistingFile::Present(Box::new(file)))
}

/// Creates a missing file. Converts an existing database to the newest schema if `schemas` says so. Blocks.
///
/// If the conversion is impossible, the database keeps its schema and an error is logged.
pub fn prepare(
    database: IcDatabase,
    path: &Path,
    found: ExistingFile,
    schemas: SchemaPolicy,
) -> anyhow::Result<DatabaseFile> {
    let db = database.short();
    let parse = |text: &str| {
        Schema::from_text(text.as_bytes())
            .map(Arc::new)
            .with_context(|| format!("the schema of {}", database.database()))
    };
    let mut file = match found {
        ExistingFile::Missing => {
            let file = DatabaseFile::create(path, parse(schemas.of_new_database(database))?)?;
            tracing::info!(db, "{}: new database", file.path().display());
            return Ok(file);
        }
        ExistingFile::Present(file) => *file,
    };
    if let Some(dropped) = file.save_torn() {
        tracing::warn!(db, "{dropped}");
    }
    let newest = parse(database.schema())?;
    let present = Arc::clone(file.version().schema());
    if !schemas.converts(&present.version, &newest.version) {
        return Ok(file);
    }
    let path = file.path().to_owned();
    let (old, new) = (&present.version, &newest.version);
    match upgrade(&mut file, &present, newest.clone()) {
        Ok(copy) => tracing::info!(
            db,
            "{}: converted from schema {old} to {new}; the old file was saved as {}",
            path.display(),
            copy.display()
        ),
        Err(error) => tracing::error!(
            db,
            "{}: cannot be converted from schema {old} to {new}; serving it with schema {old}: {error:#}",
            path.display()
        ),
    }
    Ok(file)
}

/// Converts in memory first, so that an impossible conversion leaves no backup behind.
fn upgrade(
    file: &mut DatabaseFile,
    present: &Schema,
    newest: Arc<Schema>,
) -> anyhow::Result<PathBuf> {
    let converted = convert(file.version(), newest, &mut Uuid::new_v4)?;
    let copy = before_conversion::copy_file(file.path(), &present.version, &present.cksum)
        .context("cannot create the backup")?;
    file.rewrite(converted)?;
    Ok(copy)
}
