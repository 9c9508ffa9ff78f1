//! `ovn-ic-db cluster recover`: creates a new cluster from the files of one server of a lost cluster.

mod recovery_plan;

use std::io::{BufRead, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context, bail};
use ic_client::exit;
use ic_files::backup_name;
use ic_files::inspection::{Recovered, recover};
use ic_settings::directories::Directories;
use ic_settings::{Environment, SettingError, Settings};
use ovsdb_daemon::program;
use ovsdb_file::{Disk, FileSystem, Lock, sync_parent_dir};
use ovsdb_raft::file::ClusterFile;

use crate::command_line::{DatabaseFilter, RecoverFlags};
use crate::progress::Progress;
use recovery_plan::RecoveryPlan;

/// The part of a saved file's name that says why the file was saved: `FILE.old-cluster-DATE`.
const BACKUP_REASON: &str = "old-cluster";

/// Runs the command. Returns its exit status.
pub fn main(flags: &RecoverFlags) -> Result<ExitCode, ExitCode> {
    if !flags.yes && !std::io::stdin().is_terminal() {
        let message = "--yes: required if the standard input is not a terminal";
        return Err(exit::invalid(message));
    }
    create_clusters(flags).map_err(exit::failure)?;
    Ok(ExitCode::SUCCESS)
}

/// Replaces each file by the first file of a new cluster. Reads and locks all files before it changes the first one.
fn create_clusters(flags: &RecoverFlags) -> anyhow::Result<()> {
    let files = files(flags)?;
    if flags.local_address.is_some() && files.len() != 1 {
        bail!(
            "--local-address: only valid for a single file; select one with --only=nb or --only=sb"
        );
    }
    let now = SystemTime::now();
    let mut prepared = Vec::new();
    for path in &files {
        if path.is_dir() {
            bail!("{}: is a directory; name it with --db-dir", path.display());
        }
        let (lock, recovered) = lock_and_read(path)?;
        let plan = RecoveryPlan::new(&recovered, flags.local_address.as_deref(), now)
            .with_context(|| path.display().to_string())?;
        program::print(&format!("{}: {}\n", path.display(), plan.description));
        prepared.push((lock, plan));
    }
    if !flags.yes && !is_confirmed()? {
        bail!("nothing was changed");
    }
    for (lock, plan) in prepared {
        replace(lock, &plan, now)?;
    }
    Ok(())
}

/// Returns the files that the flags select.
fn files(flags: &RecoverFlags) -> Result<Vec<PathBuf>, SettingError> {
    if !flags.files.is_empty() {
        return Ok(flags.files.clone());
    }
    let environment = Environment::of_process();
    let db_dir = Settings::database_folder(&flags.db_dir, &environment)?;
    let directory = Directories::look_for_databases(db_dir, &environment);
    program::warn_of(&environment);
    let databases = DatabaseFilter::databases(flags.only).into_iter();
    let files = databases.map(|database| directory.join(Directories::database_name(database)));
    Ok(files.collect())
}

/// Locks and reads a file. Fails if a server uses it. No server can use it until the lock is released.
fn lock_and_read(path: &Path) -> anyhow::Result<(Lock, Recovered)> {
    let context = || format!("{}: cannot be accessed", path.display());
    let size = std::fs::metadata(path).with_context(context)?.len();
    let lock = Lock::acquire(path)?;
    let progress = Progress::bytes(path.display().to_string(), size);
    let recovered = recover(lock.file(), &|bytes| progress.set_bytes(bytes));
    progress.clear();
    let recovered = recovered.map_err(|problem| {
        anyhow::anyhow!(
            "{}: nothing can be recovered: {problem}; use the file of another server, or a backup",
            path.display()
        )
    })?;
    Ok((lock, recovered))
}

fn is_confirmed() -> anyhow::Result<bool> {
    print!("Type \"yes\" to replace the old cluster permanently: ");
    std::io::stdout().flush()?;
    let mut line = String::new();
    std::io::stdin().lock().read_line(&mut line)?;
    Ok(line.trim() == "yes")
}

/// Saves the old file under a new name, and replaces it by the file of the new cluster.
fn replace(lock: Lock, plan: &RecoveryPlan, now: SystemTime) -> anyhow::Result<()> {
    let disk: Arc<dyn FileSystem> = Arc::new(Disk);
    let path = lock.file().to_owned();
    let saved = backup_name::keep(&Disk, &path, BACKUP_REASON, now)
        .with_context(|| format!("{}: the old file cannot be saved", path.display()))?;
    let file = ClusterFile::replace(Arc::clone(&disk), lock, &plan.file)?;
    sync_parent_dir(&path)
        .with_context(|| format!("{}: its directory cannot be synced", path.display()))?;
    let identity = &file.replayed().header.identity;
    program::print(&format!(
        "{}: {} is now a new cluster {} with server {} at {} as its only member; the old file was saved as {}\n",
        path.display(),
        identity.name,
        identity.cluster_id.unwrap_or_default(),
        identity.server_id,
        identity.local_address,
        saved.display()
    ));
    Ok(())
}
