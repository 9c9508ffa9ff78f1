//! Cluster members for databases with any schema.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use ovsdb_file::{Disk, Lock, LogError, Magic, Reader};
use ovsdb_raft::file::{Address, ClusterFile, FileMembership, LogStart, Replayed};
use ovsdb_raft::node;
use ovsdb_raft::wire::transport::{self, ListenAddress};
use ovsdb_server::clustered::ClusteredDatabase;
use tracing::Instrument as _;

use ovsdb_daemon::control::server_commands::ServerContext;

/// Maximum time to wait for the leadership of a cluster's only member, so that its first clients find a leader.
const LEADERSHIP_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns whether a file is that of a cluster member. Blocks.
///
/// # Errors
/// If it cannot be read, or is not a database file.
pub fn is_clustered(path: &Path) -> Result<bool, LogError> {
    let reader = Reader::open(&Disk, path, None)?;
    Ok(reader.magic() == Magic::Cluster)
}

/// Locks and reads the file of a member without changes to it. Blocks.
fn load(path: &Path) -> anyhow::Result<ClusterFile> {
    let lock = Lock::acquire(path)?;
    let file = ClusterFile::open(Arc::new(Disk), lock)?;
    if file.replayed().membership() == FileMembership::Left {
        bail!(
            "{}: the server has left the cluster; it cannot be added back (use \"ovsdb-tool join-cluster\" to add a new server)",
            path.display()
        );
    }
    Ok(file)
}

/// Starts the member of a file, and serves its database.
async fn start(
    file: ClusterFile,
    context: &Arc<ServerContext>,
    transport: transport::TransportConfig,
) -> anyhow::Result<Arc<ClusteredDatabase>> {
    let replayed = file.replayed();
    let identity = &replayed.header.identity;
    let name = identity.name.clone();
    if context.databases.get(&name).is_some() || context.service.database(&name).is_some() {
        bail!("{name}: duplicate database name");
    }
    let address = &identity.local_address;
    let listen = listen_addresses(address, &transport)
        .await
        .with_context(|| format!("{address}: members cannot be listened for"))?;
    let is_only_member = is_only_member(replayed);
    let settings = node::NodeConfig {
        db: name,
        listen,
        wire: transport,
        log: ovsdb_file::Options::default(),
        announcement: ClusteredDatabase::announcement(),
    };
    let identity = identity.clone();
    let path = file.path().to_owned();
    let member = context.add_member(file, settings, None).await?;
    if is_only_member {
        let mut leadership = member.leadership();
        let leads = leadership.wait_for(|leadership| leadership.leading.is_some());
        // A slow disk can delay it. The server starts nevertheless.
        let _ = tokio::time::timeout(LEADERSHIP_TIMEOUT, leads).await;
    }
    let leaving = remove_when_left(member.clone(), identity.name.clone(), context.clone());
    tokio::spawn(leaving.in_current_span());
    let cluster = match identity.cluster_id {
        Some(cluster) => format!("cluster {cluster}"),
        None => "a cluster that it is yet to join".to_owned(),
    };
    tracing::info!(
        db = identity.name,
        "{}: {}, server {} at {} of {cluster}",
        identity.name,
        path.display(),
        identity.server_id,
        identity.local_address,
    );
    Ok(member)
}

/// Opens the file of a cluster member, starts the member, and serves its database. The database is empty until the
/// server has joined its cluster. `transport` has the directory of relative `unix:` addresses and the keys for `ssl:`
/// addresses.
///
/// # Errors
/// If the file is in use or damaged, its server has left the cluster, a database of that name is served already, or the
/// member cannot listen on its address.
pub async fn open(
    path: &Path,
    context: &Arc<ServerContext>,
    transport: transport::TransportConfig,
) -> anyhow::Result<Arc<ClusteredDatabase>> {
    let path = path.to_owned();
    let file = tokio::task::spawn_blocking(move || load(&path)).await??;
    start(file, context, transport).await
}

/// Stops a member and stops serving its database. The member transfers its leadership and unlocks its file, but remains
/// in the configuration of the cluster.
pub async fn remove(name: &str, member: &ClusteredDatabase, context: &ServerContext) {
    context.remove_member(name, member).await;
}

/// Waits until the server has left its cluster, and stops serving the database.
async fn remove_when_left(
    member: Arc<ClusteredDatabase>,
    name: String,
    context: Arc<ServerContext>,
) {
    let Some(node) = member.node() else { return };
    if node.left().await {
        tracing::info!(
            db = name,
            "{name}: removing database because storage disconnected permanently"
        );
        remove(&name, &member, &context).await;
    }
}

/// Returns the addresses that a member listens on: all that the host name in its own address resolves to.
async fn listen_addresses(
    address: &str,
    transport: &transport::TransportConfig,
) -> io::Result<Vec<ListenAddress>> {
    let address: Address = address
        .parse()
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    match address {
        Address::Unix(path) => Ok(vec![ListenAddress::Unix(transport.base_dir.join(path))]),
        Address::Network { host, port, .. } => {
            let host = host.to_resolve();
            let found = tokio::net::lookup_host((host.as_str(), port)).await?;
            let mut found: Vec<SocketAddr> = found.collect();
            found.sort();
            found.dedup();
            Ok(found.into_iter().map(ListenAddress::Tcp).collect())
        }
    }
}

/// Returns whether the server is the only member of its cluster.
fn is_only_member(replayed: &Replayed) -> bool {
    let LogStart::Snapshot(snapshot) = &replayed.header.origin else {
        return false;
    };
    let last = replayed.entries.last().index;
    let newest = replayed.entries.servers_at(last);
    let members = newest.unwrap_or(&snapshot.meta.servers);
    members.len() == 1 && members.contains_key(&replayed.header.identity.server_id)
}
