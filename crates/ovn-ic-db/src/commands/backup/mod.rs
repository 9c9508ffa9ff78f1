//! `ovn-ic-db backup`: saves the databases of running servers to standalone files.

mod container;
mod download;
mod old_backup;
mod write;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use anyhow::{Context, bail};
use ic_client::{
    EarlySearch, Export, LeaderAccess, LeaderRequirement, Purpose, ServerAddresses,
    ServerConnection, exit,
};
use ic_files::backup::write::OverwritePolicy;
use ic_files::hold_mark;
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ovsdb::Uuid;
use ovsdb_daemon::program;
use ovsdb_engine::Version;
use ovsdb_net::address::Address;

use crate::command_line::{BackupFlags, DatabaseFilter};
pub use download::download;
pub use write::write_for_user;

/// The data of one database, and the server that it was fetched from.
struct DatabaseExport {
    database: IcDatabase,
    remote: Address,
    /// Whether the server is standalone or has a leader.
    is_current: bool,
    version: Version,
    /// See [`Export::last_transaction`].
    transaction: Option<Uuid>,
}

impl DatabaseExport {
    /// Keeps the data of an export, and closes its connection. Fails if rows may be missing.
    fn new(database: IcDatabase, export: Export) -> anyhow::Result<DatabaseExport> {
        export.check_unfiltered().context("nothing was written")?;
        Ok(DatabaseExport {
            database,
            remote: export.server.remote,
            is_current: export.server.access != LeaderAccess::None,
            version: export.fetched.version,
            transaction: export.last_transaction,
        })
    }
}

/// Runs the command. Returns exit status 0 if all backups are on disk.
pub fn main(flags: &BackupFlags) -> Result<ExitCode, ExitCode> {
    let remotes = ServerAddresses::from_flags(&flags.servers)?;
    backup(flags, remotes).map_err(exit::failure)?;
    Ok(ExitCode::SUCCESS)
}

fn backup(flags: &BackupFlags, remotes: ServerAddresses) -> anyhow::Result<()> {
    let policy = if flags.overwrite {
        OverwritePolicy::Replace
    } else {
        OverwritePolicy::Keep
    };
    let databases = DatabaseFilter::databases(flags.only);
    create_directory(&flags.directory)?;
    for database in &databases {
        let path = backup_path(&flags.directory, *database);
        let exists = path
            .try_exists()
            .with_context(|| format!("{}: cannot be accessed", path.display()))?;
        if exists && policy == OverwritePolicy::Keep {
            bail!(
                "{}: exists already; --overwrite replaces it",
                path.display()
            );
        }
    }
    let requirement = if flags.without_leader {
        LeaderRequirement::Any
    } else {
        LeaderRequirement::Leader
    };
    let limit = Duration::from_secs(flags.timeout);
    let exports = program::block_on(export_all(&databases, &remotes, requirement, limit))??;
    if policy == OverwritePolicy::Replace {
        keep_old_backup(&flags.directory, &exports).context("nothing was written")?;
    }
    let mut written = WrittenFiles::default();
    for export in exports {
        let path = backup_path(&flags.directory, export.database);
        let source = format!("backup of {}", export.remote);
        let size = write_for_user(&path, &export.version, &source, export.transaction, policy);
        let size = size.with_context(|| written.describe())?;
        written.add(&path);
        let stale = if export.is_current {
            ""
        } else {
            ", which has no leader: the last writes may be missing"
        };
        program::print(&format!(
            "{}: schema {}, {} rows, {size} bytes: {}, from {}{stale}\n",
            export.database.database(),
            export.version.schema().version,
            export.version.row_count(),
            path.display(),
            export.remote
        ));
    }
    if container::is_in_own_file_system(&flags.directory) {
        program::notice(&format!(
            "warning: {} is in the container's own file system, so the backup goes with the container; copy it out, \
             or use a mounted directory",
            flags.directory.display()
        ));
    }
    Ok(())
}

/// Keeps the old files if an empty database would replace one of them. Both are kept, because zones refill the
/// southbound database at once, so that its loss does not show.
fn keep_old_backup(directory: &Path, exports: &[DatabaseExport]) -> anyhow::Result<()> {
    let path = |export: &DatabaseExport| backup_path(directory, export.database);
    let would_be_lost = |it: &DatabaseExport| old_backup::would_be_lost(&path(it), &it.version);
    let Some(cause) = exports.iter().find(|it| would_be_lost(it)) else {
        return Ok(());
    };
    // The mark of a backup lasts while a zone is absent, so the data may be complete. A power cut can leave the same
    // mark, so the cause is unknown.
    let is_of_backup = hold_mark::is_of_backup(&cause.version);
    let reason = if is_of_backup {
        "the server lacks rows of the old backup, and its hold has not ended"
    } else {
        "the server's data is empty or incomplete"
    };
    let now = SystemTime::now();
    for export in exports {
        old_backup::keep(&path(export), reason, now)?;
    }
    if is_of_backup {
        let advice = "warning: the server still holds back zones with newer data, which can last while a zone is absent. \
                      If the rows were deleted on purpose, and no zone needs a missing transit switch, run \
                      `ovn-ic-db zone release`";
        program::notice(advice);
    }
    Ok(())
}

/// Returns the path of a database's backup in `directory`.
pub fn backup_path(directory: &Path, database: IcDatabase) -> PathBuf {
    directory.join(Directories::database_name(database))
}

/// The files that a command has written so far, for the error message if the next one cannot be written.
#[derive(Debug, Default)]
pub struct WrittenFiles(Vec<String>);

impl WrittenFiles {
    /// Adds a file.
    pub fn add(&mut self, path: &Path) {
        self.0.push(path.display().to_string());
    }

    /// Returns which files were written, for an error message.
    pub fn describe(&self) -> String {
        match self.0.as_slice() {
            [] => "nothing was written".to_owned(),
            all => format!("{} was written, but not the other file", all.join(", ")),
        }
    }
}

/// Fetches one database after the other, each from a server that meets the requirement.
async fn export_all(
    databases: &[IcDatabase],
    remotes: &ServerAddresses,
    requirement: LeaderRequirement,
    limit: Duration,
) -> anyhow::Result<Vec<DatabaseExport>> {
    let Some(&first) = databases.first() else {
        return Ok(Vec::new());
    };
    let second = databases.get(1);
    let second = second.map(|&database| (database, EarlySearch::start(remotes, database, limit)));
    let read = async |server| download(server, Purpose::Backup, limit).await;
    let server =
        ServerConnection::find(remotes.of(first), first.database(), requirement, limit).await?;
    let mut exports = vec![DatabaseExport::new(first, read(server).await?)?];
    if let Some((database, search)) = second {
        let export = search.read(requirement, read).await??;
        exports.push(DatabaseExport::new(database, export)?);
    }
    Ok(exports)
}

/// Creates a directory for database files, and its parents. Existing ones are left as they are.
pub fn create_directory(directory: &Path) -> anyhow::Result<()> {
    ovsdb_file::owner::create_directory(directory)
        .with_context(|| format!("{}: cannot create the directory", directory.display()))
}
