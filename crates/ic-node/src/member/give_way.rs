//! Abandons a database file in favor of another cluster: renames it to `FILE.gave-way-DATE`, and starts over as a new
//! server.
//!
//! [`other_clusters`](super::other_clusters) decides when. The file of a removed server, a damaged file and a
//! standalone database are replaced in the same way, under other names.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, bail};
use ic_bootstrap::ClusterData;
use ic_files::backup_name;
use ic_files::inspection::inspect_on;
use ic_files::local_file::{self, LocalFile};
use ic_settings::switches::DesiredSwitches;
use ovsdb::Uuid;
use ovsdb_file::{FileSystem, Lock};
use ovsdb_raft::entry::ServerId;
use ovsdb_raft::file::{ClusterFile, FileMembership};
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_util::blocking::spawn_blocking_work;

use super::file::FileBuilder;
use super::own_contents::cluster_data;
use super::pending_decisions::CommandReply;
use super::{ClusterMember, MemberPhase};

/// The reason why a file is renamed to a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupReason {
    /// It is a standalone database, and the other nodes have a cluster.
    Standalone {
        /// The number of rows in the replaced database, for the log.
        rows: usize,
    },
    /// It cannot be read.
    Damaged,
    /// The server has left its cluster, or was removed from it.
    Left,
    /// Its cluster has no data, and is discarded for another one.
    Discarded,
    /// An administrator has chosen to discard its cluster for another one.
    AdminDecision,
}

impl BackupReason {
    /// Returns the word used in the backup's file name.
    fn word(self) -> &'static str {
        match self {
            BackupReason::Standalone { .. } => "standalone",
            BackupReason::Damaged => "damaged",
            BackupReason::Left => "left",
            BackupReason::Discarded | BackupReason::AdminDecision => "gave-way",
        }
    }
}

impl fmt::Display for BackupReason {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BackupReason::Standalone { rows } => write!(
                out,
                "is a standalone database of {rows} rows, replaced by the data of the cluster"
            ),
            BackupReason::Damaged => out.write_str("is damaged"),
            BackupReason::Left => {
                out.write_str("belongs to a server that was removed from its cluster")
            }
            BackupReason::Discarded => {
                out.write_str("discarded for another cluster: only generated transit switches")
            }
            BackupReason::AdminDecision => {
                out.write_str("discarded for another cluster by cluster/join-other")
            }
        }
    }
}

impl ClusterMember {
    /// Stops the member, renames its file to a backup, and starts cluster discovery as a new server. The file of a
    /// removed member is renamed only when the node can join. If the file now contains data that only an administrator
    /// may discard, restarts the member instead.
    pub(super) async fn give_way(
        &self,
        member: &Arc<ClusteredDatabase>,
        reason: BackupReason,
        renamed: Option<CommandReply>,
    ) -> anyhow::Result<MemberPhase> {
        let name = self.database.database();
        // A second decision would discard the new file.
        self.decisions.withdraw(self.database);
        self.context.remove_member(name, member).await;
        let (path, switches) = (self.path.clone(), self.switches.clone());
        let builder = self.file_builder()?;
        if reason == BackupReason::Left {
            let lock: Lock = spawn_blocking_work(move || builder.fs.lock(&path)).await??;
            return self.discovery_phase(LocalFile::Removed(lock));
        }
        let replace = move || -> anyhow::Result<ClusterFile> {
            let local_file = local_file::open(
                builder.fs.clone(),
                builder.database,
                &path,
                Some(&builder.cluster),
            )?;
            let LocalFile::Clustered(file) = local_file else {
                bail!("{}: is no longer the file of a member", path.display());
            };
            // A client may have written data since the decision. Entries that are not known to be committed count, too.
            if matches!(reason, BackupReason::Discarded)
                && !has_only_generated_switches(&*builder.fs, &path, &switches)
            {
                return Ok(*file);
            }
            let (file, backup) =
                replace_with_joining(&builder, file.into_lock(), reason, Uuid::new_v4())?;
            if let Some(renamed) = renamed {
                // The command that waits for the path may have timed out.
                let _ = renamed.send(Ok(backup.display().to_string()));
            }
            Ok(file)
        };
        let file = self.create_file(replace).await?;
        if file.replayed().membership() != FileMembership::Joining {
            return Ok(MemberPhase::Member(self.start_member(file, None).await?));
        }
        self.discovery_phase(LocalFile::Clustered(Box::new(file)))
    }
}

/// Returns whether the file contains no data but generated transit switches, in any entry of its log.
fn has_only_generated_switches(
    fs: &dyn FileSystem,
    path: &Path,
    switches: &DesiredSwitches,
) -> bool {
    let inspected = inspect_on(fs, path, &|_| {}).ok();
    let version = inspected.and_then(|inspected| inspected.version);
    version
        .is_some_and(|version| cluster_data(&version, switches) == ClusterData::GeneratedSwitches)
}

/// Renames a file to a backup and creates the file of a joining server in its place. Returns the new file and the path
/// of the backup. Blocks.
///
/// The backup is durable before the new file atomically takes over the name. A crash therefore leaves the old file
/// under one or both names. It never leaves the node without a file, which could make it create yet another cluster.
pub fn replace_with_joining(
    builder: &FileBuilder,
    lock: Lock,
    reason: BackupReason,
    server_id: ServerId,
) -> anyhow::Result<(ClusterFile, PathBuf)> {
    let contents = builder.new_joining_file(server_id)?;
    let (fs, path) = (&builder.fs, lock.file().to_owned());
    let backup = backup_name::keep(&**fs, &path, reason.word(), builder.now)
        .with_context(|| format!("{}: cannot be renamed to a backup", path.display()))?;
    let original = fs.id(&path);
    let replaced = ClusterFile::replace(fs.clone(), lock, &contents);
    let file = replaced.inspect_err(|_| {
        // Remove the backup, or each failed start would leave another one. Keep it if the original file is gone.
        if original.is_ok_and(|original| fs.id(&path).ok() == Some(original)) {
            let _ = fs.remove(&backup);
        }
    })?;
    tracing::warn!(
        db = builder.database.short(),
        "{}: {reason}; renamed to {}",
        path.display(),
        backup.display()
    );
    builder.log_joining(&file);
    Ok((file, backup))
}
