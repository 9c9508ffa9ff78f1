//! Creates the file of a cluster's first member or of a joining server, replacing the node's existing file.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail};
use ic_bootstrap::LocalFileState;
use ic_files::backup::before_conversion;
use ic_files::conversion::{Conversion, selected_schema};
use ic_files::hold_mark;
use ic_files::local_file::LocalFile;
use ic_schemas::IcDatabase;
use ic_settings::ClusterSettings;
use ovsdb::{Schema, Uuid};
use ovsdb_engine::Version;
use ovsdb_file::{FileSystem, Lock};
use ovsdb_raft::entry::ServerId;
use ovsdb_raft::file::replay::DEFAULT_ELECTION_TIMER;
use ovsdb_raft::file::{ClusterFile, Identity, NewClusterSpec, NewLogFile, Position};
use ovsdb_server::standalone::DatabaseFile;

use crate::member::give_way::{BackupReason, replace_with_joining};
use crate::schemas::Schemas;
use crate::standalone::marked_if_backup;

/// The configuration of a new file.
#[derive(Clone)]
pub struct FileBuilder {
    pub fs: Arc<dyn FileSystem>,
    pub database: IcDatabase,
    /// The cluster settings of this node.
    pub cluster: ClusterSettings,
    /// The policy that selects the schema of a new cluster.
    pub schemas: Arc<Schemas>,
    /// The current time, for backup names and record dates.
    pub now: SystemTime,
    /// Whether a new northbound database gets the [`hold_mark`].
    pub protects_zones: bool,
}

/// Creates the file of a new cluster's first member. An existing standalone database is backed up and its rows are
/// kept; otherwise the cluster starts empty. Blocks.
///
/// `server_id` is the ID with which the node has sent join requests. An `ovsdb-server` that received them ignores any
/// other ID from its address.
///
/// # Errors
/// If the file cannot be written. Also if the existing one is damaged or belongs to a cluster, as its data must not be
/// replaced by an empty database.
pub fn create_cluster(
    builder: &FileBuilder,
    local_file: LocalFile,
    server_id: ServerId,
) -> anyhow::Result<ClusterFile> {
    let database = builder.database;
    let schema = selected_schema(builder.schemas.policy(), database)?;
    let (state, fs) = (local_file.state(), builder.fs.clone());
    let file = match local_file {
        LocalFile::Missing(lock) => {
            let contents = builder.new_empty_cluster(schema, server_id)?;
            ClusterFile::create(fs, lock, &contents)?
        }
        LocalFile::Standalone(file) => {
            let (version, lock) = builder.convert_standalone(*file, &schema)?;
            let contents = builder.new_cluster_from(&version, server_id)?;
            ClusterFile::replace(fs, lock, &contents)?
        }
        LocalFile::Clustered(file) if state == LocalFileState::Joining => {
            let contents = builder.new_empty_cluster(schema, server_id)?;
            ClusterFile::replace(fs, file.into_lock(), &contents)?
        }
        LocalFile::Clustered(file) => bail!(
            "{}: belongs to a cluster; not creating another one in its place",
            file.path().display()
        ),
        LocalFile::Removed(lock) => bail!(
            "{}: belongs to a cluster; not creating another one in its place",
            lock.file().display()
        ),
        LocalFile::Damaged(damaged) => return Err(damaged.error),
    };
    let identity = &file.replayed().header.identity;
    tracing::info!(
        db = database.short(),
        "{}: new cluster {}; this is its first member, server {} at {}",
        file.path().display(),
        identity.cluster_id.unwrap_or_default(),
        identity.server_id,
        identity.local_address
    );
    Ok(file)
}

/// Creates the file of a server that joins as `server_id` ([`LocalFile::candidate_id`]). An earlier file is renamed to
/// a backup. Blocks.
pub fn join_cluster(
    builder: &FileBuilder,
    local_file: LocalFile,
    server_id: ServerId,
) -> anyhow::Result<ClusterFile> {
    let state = local_file.state();
    match local_file {
        LocalFile::Missing(lock) => {
            let file = ClusterFile::create(
                builder.fs.clone(),
                lock,
                &builder.new_joining_file(server_id)?,
            )?;
            builder.log_joining(&file);
            Ok(file)
        }
        LocalFile::Standalone(file) => {
            let rows = file.version().row_count();
            let reason = BackupReason::Standalone { rows };
            Ok(replace_with_joining(builder, file.into_lock(), reason, server_id)?.0)
        }
        LocalFile::Clustered(file) if state == LocalFileState::Joining => {
            builder.log_joining(&file);
            Ok(*file)
        }
        LocalFile::Clustered(file) if state == LocalFileState::Left => {
            Ok(replace_with_joining(builder, file.into_lock(), BackupReason::Left, server_id)?.0)
        }
        LocalFile::Removed(lock) => {
            Ok(replace_with_joining(builder, lock, BackupReason::Left, server_id)?.0)
        }
        LocalFile::Clustered(file) => {
            bail!("{}: is a member already", file.path().display())
        }
        LocalFile::Damaged(damaged) => {
            Ok(replace_with_joining(builder, damaged.lock, BackupReason::Damaged, server_id)?.0)
        }
    }
}

impl FileBuilder {
    /// Returns the first file of an empty cluster, whose log starts at index 1.
    ///
    /// Clients of an earlier cluster have seen a higher index and reject this server as stale. This keeps them away
    /// from a node that has lost its disk and cannot reach the others.
    fn new_empty_cluster(
        &self,
        schema: Arc<Schema>,
        server_id: ServerId,
    ) -> anyhow::Result<NewLogFile> {
        let mut version = Version::empty(schema);
        if self.protects_zones {
            version = hold_mark::founded(&version)?;
        }
        self.new_cluster(&version, server_id, "new database", Position::default())
    }

    /// Returns the first file of a cluster with the data of `version`.
    ///
    /// The data may be a backup of an earlier cluster. The log starts after the last index of that one, so that its
    /// clients accept this server.
    fn new_cluster_from(
        &self,
        version: &Version,
        server_id: ServerId,
    ) -> anyhow::Result<NewLogFile> {
        let start = Position::by_clock(self.date());
        self.new_cluster(
            version,
            server_id,
            "converted from a standalone database",
            start,
        )
    }

    fn date(&self) -> u64 {
        let date = self.now.duration_since(UNIX_EPOCH).unwrap_or_default();
        u64::try_from(date.as_millis()).unwrap_or(u64::MAX)
    }

    fn new_cluster(
        &self,
        version: &Version,
        server_id: ServerId,
        comment: &str,
        start: Position,
    ) -> anyhow::Result<NewLogFile> {
        let timer = u64::try_from(self.cluster.election_timer.as_millis()).unwrap_or(u64::MAX);
        let spec = NewClusterSpec {
            server_id,
            cluster_id: Uuid::new_v4(),
            eid: Uuid::new_v4(),
            local_address: self.cluster.local_address(self.database),
            election_timer: (timer != DEFAULT_ELECTION_TIMER).then_some(timer),
            date: self.date(),
            comment: Some(comment.to_owned()),
            start_after: start,
        };
        Ok(NewLogFile::new_cluster(spec, version)?)
    }

    /// Returns the file of a joining server. It has no cluster ID, as the server may still join any cluster.
    pub(in crate::member) fn new_joining_file(
        &self,
        server_id: ServerId,
    ) -> anyhow::Result<NewLogFile> {
        let identity = Identity {
            server_id,
            cluster_id: None,
            name: self.database.database().to_owned(),
            local_address: self.cluster.local_address(self.database),
        };
        let remotes = self.cluster.other_addresses(self.database);
        Ok(NewLogFile::joining(identity, remotes)?)
    }

    /// Returns the data of a standalone database and the lock of its file, after a backup of the file. Converts the
    /// data to `selected` if the policy says so and the conversion is possible.
    fn convert_standalone(
        &self,
        file: DatabaseFile,
        selected: &Arc<Schema>,
    ) -> anyhow::Result<(Version, Lock)> {
        let db = self.database.short();
        if let Some(dropped) = file.save_torn() {
            tracing::warn!(db, "{dropped}");
        }
        let present = Arc::clone(file.version().schema());
        let mut version = file.version().clone();
        if self.protects_zones {
            version = marked_if_backup(self.database, &*self.fs, &file)?.unwrap_or(version);
        }
        if let Some(conversion) = Conversion::of(self.schemas.policy(), &version, selected) {
            let (old, new) = conversion.ids();
            let reason = || self.schemas.reason_for_counters(self.database);
            match conversion.apply_unless(&version, reason) {
                Ok(converted) => version = converted,
                // The leader tries again, and logs the reason.
                Err(_) if conversion.is_optional => {}
                Err(error) => tracing::error!(
                    db,
                    "{}: cannot be converted from schema {old} to {new}; creating the cluster with schema {old}: {error}",
                    file.path().display()
                ),
            }
        }
        let copy = before_conversion::copy_file(file.path(), &present.version, &present.cksum)
            .context("cannot create the backup")?;
        tracing::info!(
            db,
            "{}: the standalone database becomes a cluster of {} rows, schema {}; the old file was saved as {}",
            file.path().display(),
            version.row_count(),
            version.schema().version,
            copy.display()
        );
        Ok((version, file.into_lock()))
    }

    pub(in crate::member) fn log_joining(&self, file: &ClusterFile) {
        let path = file.path();
        tracing::info!(
            db = self.database.short(),
            "{}: joining as server {} at {}",
            path.display(),
            file.replayed().header.identity.server_id,
            file.replayed().header.identity.local_address
        );
    }
}
