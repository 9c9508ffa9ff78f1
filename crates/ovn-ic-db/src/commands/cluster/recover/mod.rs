//! `ovn-ic-db cluster recover`: creates a new cluster from the files of one server of a lost cluster.

mod old_cluster;
mod recovery_plan;

use std::io::{BufRead, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context, bail};
use futures_util::future::try_join_all;
use ic_client::exit;
use ic_files::inspection::{Recovered, recover};
use ic_files::{backup_name, replaced_members};
use ic_node::hold;
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::{Environment, SettingError, Settings};
use ovsdb::Uuid;
use ovsdb_daemon::program;
use ovsdb_file::{Disk, FileSystem, Lock, sync_parent_dir};
use ovsdb_raft::file::ClusterFile;
use ovsdb_server::standalone::{BadRecordPolicy, DatabaseFile, TransactionIds};

use crate::command_line::{DatabaseFilter, RecoverFlags};
use crate::progress::Progress;
use old_cluster::OldCluster;
use recovery_plan::RecoveryPlan;

/// The part of a saved file's name that says why the file was saved: `FILE.old-cluster-DATE`.
const BACKUP_REASON: &str = "old-cluster";

/// A locked file, and what is to become of it.
struct Recovery<'a> {
    path: &'a Path,
    lock: Lock,
    plan: RecoveryPlan,
    /// `None` if there are no members to ask.
    old: Option<OldCluster>,
}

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
        let last_transaction = last_standalone_transaction(path);
        let (lock, recovered) = lock_and_read(path)?;
        let mut plan = RecoveryPlan::new(&recovered, flags.local_address.as_deref(), now)
            .with_context(|| path.display().to_string())?;
        plan.transactions.extend(last_transaction);
        let old = match OldCluster::of(&recovered.file) {
            // Only the check reads the settings.
            Err(_) if flags.force => None,
            old => old?,
        };
        prepared.push(Recovery {
            path,
            lock,
            plan,
            old,
        });
    }
    for (Recovery { path, plan, .. }, effects) in prepared.iter().zip(check(&prepared, flags)?) {
        program::print(&format!(
            "{}: {}\n{effects}",
            path.display(),
            plan.description
        ));
    }
    if !flags.yes {
        if !is_confirmed()? {
            bail!("nothing was changed");
        }
        // The members may have returned while the prompt waited.
        check(&prepared, flags)?;
    }
    for Recovery {
        path, lock, plan, ..
    } in prepared
    {
        store_transactions(path, &plan);
        replaced_members::add(path, &plan.replaced_members).with_context(|| {
            format!(
                "{}: cannot be written",
                replaced_members::path(path).display()
            )
        })?;
        replace(lock, &plan, now)?;
    }
    Ok(())
}

/// Runs [`OldCluster::check`] for all files at once, so that silent members cost one timeout.
fn check(prepared: &[Recovery<'_>], flags: &RecoverFlags) -> anyhow::Result<Vec<String>> {
    let address = flags.local_address.as_deref();
    let checks = prepared.iter().map(|recovery| async move {
        match &recovery.old {
            Some(old) => old.check(recovery.path, address, flags.force).await,
            None => Ok(String::new()),
        }
    });
    program::block_on(try_join_all(checks))?
}

/// Returns whether a server would use this file as its northbound database. A copy under another name may be in the
/// directory of a running server.
fn is_northbound_file(path: &Path) -> bool {
    path.ends_with(Directories::database_name(IcDatabase::Northbound))
}

/// Returns the last transaction ID of an intact standalone northbound file, which only a server's replay derives.
fn last_standalone_transaction(path: &Path) -> Option<Uuid> {
    if !is_northbound_file(path) || !path.exists() {
        return None;
    }
    let (policy, ids) = (BadRecordPolicy::None, TransactionIds::Derived);
    let file = DatabaseFile::open_with(Arc::new(Disk), path, policy, ids).ok()?;
    Some(file.version().id())
}

/// Exempts the zones that have seen nothing newer from the hold. A failure only delays them.
fn store_transactions(path: &Path, plan: &RecoveryPlan) {
    if let Some(mark) = &plan.mark
        && is_northbound_file(path)
        && let Err(error) = hold::store_known_transactions(path, mark, &plan.transactions)
    {
        let warning = format!(
            "warning: all zones are held back at first, as the transaction IDs cannot be saved: {error:#}"
        );
        program::notice(&warning);
    }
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
    print!("Type \"yes\" to replace the old cluster: ");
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
