//! The database file that a cluster node finds at startup.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, bail};
use ic_bootstrap::LocalFileState;
use ic_schemas::IcDatabase;
use ic_settings::ClusterSettings;
use ovsdb::Uuid;
use ovsdb_file::{Disk, FileSystem, Lock, LogError, Magic, Reader};
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_net::peer::client_host;
use ovsdb_raft::entry::ServerId;
use ovsdb_raft::file::{Address, ClusterFile, FileMembership, Identity, LogStart, Replayed};
use ovsdb_server::standalone::{DatabaseFile, OpenError};
use ovsdb_util::text::shell_word;

/// The file of one database. It is locked, and has not been changed.
#[derive(Debug)]
pub enum LocalFile {
    /// There is no file.
    Missing(Lock),
    /// A standalone database.
    Standalone(Box<DatabaseFile>),
    /// The file of a clustered database, whose server is a member, has yet to join, or has left.
    Clustered(Box<ClusterFile>),
    /// The file of a member whose cluster has gone on without it. It stays as it is until the node can join again.
    Removed(Lock),
    /// A file that cannot be read.
    Damaged(DamagedFile),
}

/// A file that cannot be read.
#[derive(Debug)]
pub struct DamagedFile {
    /// The lock of the file.
    pub lock: Lock,
    /// The error, with the name of the file and the offset.
    pub error: anyhow::Error,
}

/// Opens and locks the file of `database`. `cluster` is `None` on a node without cluster settings. Blocks.
///
/// # Errors
/// If the file is in use, contains another database, or cannot be read. With cluster settings, also if it belongs to a
/// member at another address.
pub fn open(
    fs: Arc<dyn FileSystem>,
    database: IcDatabase,
    path: &Path,
    cluster: Option<&ClusterSettings>,
) -> anyhow::Result<LocalFile> {
    let lock = fs.lock(path)?;
    let exists = fs
        .exists(lock.file())
        .with_context(|| format!("{}: cannot be accessed", lock.file().display()))?;
    if !exists {
        return Ok(LocalFile::Missing(lock));
    }
    let read = match Reader::open(&*fs, lock.file(), None).map(|reader| reader.magic()) {
        Err(error) => return check_damage(lock, error.into(), cluster),
        // Both functions release the lock when they fail.
        Ok(Magic::Json) => {
            drop(lock);
            DatabaseFile::open_on(fs.clone(), path)
                .map(|file| LocalFile::Standalone(Box::new(file)))
        }
        Ok(Magic::Cluster) => ClusterFile::open(fs.clone(), lock)
            .map(|file| LocalFile::Clustered(Box::new(file)))
            .map_err(OpenError::from),
    };
    match read {
        Ok(found) => {
            found.check(database, cluster)?;
            Ok(found)
        }
        Err(error) => check_damage(fs.lock(path)?, error, cluster),
    }
}

/// Returns whether the first line of a file is that of a clustered database. The rest may be damaged. Blocks.
pub fn is_clustered(path: &Path) -> bool {
    Reader::open(&Disk, path, Some(Magic::Cluster)).is_ok()
}

/// Distinguishes a damaged file from errors of the system and from files that are in use.
///
/// # Errors
/// Returns `error` if the file is not damaged, or if there are no other nodes from which the data could come.
fn check_damage(
    lock: Lock,
    error: OpenError,
    cluster: Option<&ClusterSettings>,
) -> anyhow::Result<LocalFile> {
    match error {
        _ if cluster.is_some_and(|cluster| cluster.nodes.others().is_empty()) => Err(error.into()),
        OpenError::Record { .. }
        | OpenError::Log(
            LogError::Damaged { .. } | LogError::Empty { .. } | LogError::NotOvsdb { .. },
        ) => Ok(LocalFile::Damaged(DamagedFile {
            lock,
            error: error.into(),
        })),
        OpenError::Log(_) => Err(error.into()),
    }
}

impl LocalFile {
    /// Returns the state that decides whether the node may create or join a cluster.
    pub fn state(&self) -> LocalFileState {
        match self {
            LocalFile::Missing(_) => LocalFileState::Missing,
            LocalFile::Standalone(_) => LocalFileState::Standalone,
            LocalFile::Damaged(_) => LocalFileState::Damaged,
            LocalFile::Removed(_) => LocalFileState::Left,
            LocalFile::Clustered(file) => match file.replayed().membership() {
                FileMembership::Joining => LocalFileState::Joining,
                FileMembership::Member | FileMembership::NotAMember => LocalFileState::Member,
                FileMembership::Left => LocalFileState::Left,
            },
        }
    }

    /// Returns the server ID for joining or creating a cluster: that of the file if it has yet to join, or else a new
    /// one.
    ///
    /// A former member never reuses its ID with an empty log, as it could vote twice in the same term.
    pub fn candidate_id(&self) -> ServerId {
        match self {
            LocalFile::Clustered(file) if self.state() == LocalFileState::Joining => {
                file.replayed().header.identity.server_id
            }
            _ => Uuid::new_v4(),
        }
    }

    /// Returns the addresses of the members that the file of a joining server names. Empty for all other files.
    pub fn remotes(&self) -> Vec<Host> {
        let LocalFile::Clustered(file) = self else {
            return Vec::new();
        };
        let LogStart::Joining { remote_addresses } = &file.replayed().header.origin else {
            return Vec::new();
        };
        let addresses = remote_addresses.iter();
        addresses.filter_map(|it| Host::of_address(it)).collect()
    }

    /// Returns the host in the address of the file's server. Returns `None` if the file is not clustered, or its server
    /// has left.
    pub fn host(&self) -> Option<Host> {
        match self {
            LocalFile::Clustered(file) if self.state() != LocalFileState::Left => {
                Host::of_address(&file.replayed().header.identity.local_address)
            }
            _ => None,
        }
    }

    /// Checks that the file belongs to `database` and to the address of this node. A name that has not resolved yet passes,
    /// so the check is repeated when it has.
    pub fn check(
        &self,
        database: IcDatabase,
        cluster: Option<&ClusterSettings>,
    ) -> anyhow::Result<()> {
        let (path, name) = match self {
            LocalFile::Missing(_) | LocalFile::Removed(_) | LocalFile::Damaged(_) => return Ok(()),
            LocalFile::Standalone(file) => (file.path(), &*file.version().schema().name),
            LocalFile::Clustered(file) => (file.path(), &*file.replayed().header.identity.name),
        };
        check_name(database, path, name)?;
        match (self, cluster) {
            // The file of a server that has left its cluster is renamed to a backup, whatever its address is.
            (LocalFile::Clustered(file), Some(cluster)) if self.state() != LocalFileState::Left => {
                check_address(database, path, file.replayed(), cluster)
            }
            _ => Ok(()),
        }
    }
}

/// Checks that `name`, which the file at `path` has, is that of `database`.
pub fn check_name(database: IcDatabase, path: &Path, name: &str) -> anyhow::Result<()> {
    if name != database.database() {
        bail!(
            "{}: holds the database {name}, not {}; replace it by the right file, or set another directory with --db-dir or OVN_DBDIR",
            path.display(),
            database.database()
        );
    }
    Ok(())
}

/// Checks that a member's file has the address of this node.
pub fn check_address(
    database: IcDatabase,
    path: &Path,
    file: &Replayed,
    cluster: &ClusterSettings,
) -> anyhow::Result<()> {
    let recorded = &file.header.identity.local_address;
    let expected = match recorded.parse() {
        Ok(Address::Network { transport, .. }) => {
            cluster.with_transport(transport).local_address(database)
        }
        _ => cluster.local_address(database),
    };
    if !may_be_same(recorded, &expected) {
        let hint = moved_file_hint(database, path, file, &expected);
        bail!(
            "{}: is the file of the member at {recorded}, but this node's address is {expected}; {hint}",
            path.display()
        );
    }
    Ok(())
}

/// Returns whether two addresses lead to the same socket, or have a name that has yet to resolve.
fn may_be_same(a: &str, b: &str) -> bool {
    let (Ok(a), Ok(b)) = (a.parse::<Address>(), b.parse::<Address>()) else {
        return false;
    };
    let mut hosts = [&a, &b].into_iter().filter_map(Address::host);
    hosts.any(|host| names::addresses(host).is_empty()) || names::is_same_socket(&a, &b)
}

/// Returns the hint for a member's file whose address is not that of this host. Either the volume was moved to another
/// host, or the host got another address.
fn moved_file_hint(
    database: IcDatabase,
    path: &Path,
    replayed: &Replayed,
    address: &str,
) -> String {
    let path = shell_word(path);
    let command = format!("`ovn-ic-db cluster recover --local-address={address} {path}`");
    let Identity {
        server_id,
        local_address: old,
        ..
    } = &replayed.header.identity;
    match replayed.servers() {
        None => {
            format!(
                "it has yet to join a cluster and contains no data: run `rm {path}` and start again"
            )
        }
        Some(servers) if servers.keys().all(|server| server == server_id) => {
            format!(
                "by this file, it is the only member of its cluster: unless other nodes have joined since, {command} creates a cluster from its data at the new address"
            )
        }
        Some(_) => format!(
            "check with `ovn-ic-db status` on another node: if other members are running, rename it (`mv {path} {path}.old`) and start again, so that this node joins them as a \
             new server; if no server has the old address any longer, first remove that member on one of them \
             (`ovn-ic-db cluster remove --only={} {}`). If all others are lost permanently, \
             {command} creates a new cluster from the data of this one",
            database.short(),
            client_host(old)
        ),
    }
}
