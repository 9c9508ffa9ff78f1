//! Waits until the host names that determine a member's own address resolve.
//!
//! It does not wait for other nodes' names: such a node is simply unreachable until its name resolves.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ic_bootstrap::{ClusterNodes, LocalFileState};
use ic_files::local_file::LocalFile;
use ic_schemas::IcDatabase;
use ovsdb_daemon::control::server_commands::ServerContext;
use ovsdb_net::address::Host;
use ovsdb_net::names;

use super::ClusterMember;
use super::unjoined::UnjoinedMember;

/// Timeout for a round of lookups, and also the pause between rounds.
pub const LOOKUP_TIME: Duration = Duration::from_secs(1);

impl ClusterMember {
    /// Returns the hosts in the settings, plus the one recorded in the file.
    fn hosts(&self, file: &LocalFile) -> Vec<Host> {
        let nodes = self.cluster.iter().map(|cluster| &cluster.nodes);
        let listed = nodes.flat_map(|it| it.all.iter().chain(&it.leader).chain([&it.own]));
        listed.cloned().chain(file.host()).collect()
    }

    pub(super) fn has_names(&self, file: &LocalFile) -> bool {
        self.hosts(file).iter().any(Host::is_name)
    }

    /// Waits until this node's names resolve to this machine, and finds the node in `NODE_IPS`.
    ///
    /// # Errors
    /// If the file turns out to be that of another node.
    pub(super) async fn wait_for_names(&mut self, file: &LocalFile) -> anyhow::Result<()> {
        let hosts = self.hosts(file);
        let (recorded, is_member) = (file.host(), file.state() == LocalFileState::Member);
        let mut wait = NameWait::new(self.database, &self.context);
        loop {
            names::resolve_all(hosts.iter().collect(), LOOKUP_TIME).await;
            let nodes = self.cluster.as_ref().map(|cluster| &cluster.nodes);
            let found = (|| {
                let nodes = nodes.map(|it| identify(it, is_member)).transpose()?;
                // A name that resolves to another machine may be a stale record, so keep waiting instead of failing.
                recorded.as_ref().map_or(Ok(()), check_local)?;
                Ok::<_, String>(nodes)
            })();
            match found {
                Ok(nodes) => {
                    if let Some((cluster, nodes)) = self.cluster.as_mut().zip(nodes) {
                        cluster.nodes = nodes;
                    }
                    return file.check(self.database, self.cluster.as_ref());
                }
                Err(reason) => wait.report(&self.own_address(file), reason),
            }
            tokio::time::sleep(LOOKUP_TIME).await;
        }
    }

    fn own_address(&self, file: &LocalFile) -> String {
        match (file, &self.cluster) {
            (LocalFile::Clustered(file), _) => {
                file.replayed().header.identity.local_address.clone()
            }
            (_, Some(cluster)) => cluster.local_address(self.database),
            (_, None) => String::new(),
        }
    }
}

/// Checks that a host name resolves to this machine. An IP address needs no check, because binding to it would fail.
fn check_local(host: &Host) -> Result<(), String> {
    if host.is_name() {
        names::local_addresses(host)
            .map(drop)
            .map_err(|error| error.to_string())
    } else {
        Ok(())
    }
}

/// Returns the address of a name that resolves only to loopback addresses, unless all `nodes` are on this machine.
/// Debian's `/etc/hosts` has such a line for the machine's own name.
pub fn loopback_address(host: &Host, nodes: &[Host]) -> Option<IpAddr> {
    let own = names::addresses(host);
    let mut all = nodes.iter().flat_map(names::addresses);
    let is_hidden =
        host.is_name() && own.iter().all(IpAddr::is_loopback) && all.any(|ip| !ip.is_loopback());
    own.first().copied().filter(|_| is_hidden)
}

/// Returns the nodes with `LOCAL_IP` and `LEADER_IP` spelled as in `NODE_IPS`, or why that is not possible yet.
fn identify(nodes: &ClusterNodes, is_member: bool) -> Result<ClusterNodes, String> {
    let unresolved = |host: &Host| {
        let is_unresolved = names::addresses(host).is_empty();
        is_unresolved.then(|| names::unresolved(host).to_string())
    };
    check_local(&nodes.own)?;
    let Some(own) = names::find_host(&nodes.own, nodes.all.iter()) else {
        let on_loopback = nodes.all.iter().chain([&nodes.own]).find_map(|host| {
            let ip = loopback_address(host, &nodes.all)?;
            Some(format!(
                "{host} resolves to the loopback address {ip}; see /etc/hosts"
            ))
        });
        let cause = on_loopback.or_else(|| nodes.all.iter().find_map(unresolved));
        let cause = cause.map_or_else(String::new, |cause| format!(", and {cause}"));
        return Err(format!("{} is not one of NODE_IPS{cause}", nodes.own));
    };
    // An unresolved `LEADER_IP` may name this node, which would then wait for itself to create the cluster.
    let leader = nodes.leader.as_ref();
    let unlisted = leader.filter(|it| !is_member && !nodes.all.contains(it));
    if let Some(cause) = unlisted.and_then(unresolved) {
        return Err(format!("{cause} (LEADER_IP)"));
    }
    Ok(ClusterNodes {
        own: own.clone(),
        all: nodes.all.clone(),
        leader: leader.map(|leader| nodes.listed(leader)),
    })
}

/// Shows in the log and in the status why a database waits for a name.
pub struct NameWait {
    database: IcDatabase,
    context: Arc<ServerContext>,
    /// The last reason, or `None` if there was none yet.
    reported: Option<String>,
}

impl NameWait {
    pub fn new(database: IcDatabase, context: &Arc<ServerContext>) -> NameWait {
        NameWait {
            database,
            context: Arc::clone(context),
            reported: None,
        }
    }

    /// Reports a reason, unless it is unchanged. `address` is this server's address.
    pub fn report(&mut self, address: &str, reason: String) {
        if self.reported.as_ref() == Some(&reason) {
            return;
        }
        tracing::warn!(db = self.database.short(), "cluster: waiting, as {reason}");
        let member = UnjoinedMember::waiting(self.database, ovsdb::Uuid::nil(), address, &reason);
        Arc::new(member).register(&self.context);
        // The wait can be long, so stop delaying clients, which include `status`.
        self.context.service.set_starting(false);
        self.reported = Some(reason);
    }
}
