//! Detects members of other clusters on the configured nodes, and decides when a member must discard its cluster.
//!
//! [`ConflictDetector`] decides which cluster wins. This module collects its input and executes its decisions.

mod queries;
mod replacement;
mod reports;
mod watch;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use ic_bootstrap::conflict::ConflictDetector;
use ic_bootstrap::{ClusterData, connected_nodes, member_nodes};
use ic_schemas::IcDatabase;
use ovsdb_net::address::{Address, Host};
use ovsdb_raft::node::Node;
use ovsdb_raft::wire::Announcement;
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_util::blocking::spawn_blocking_work;

pub use self::queries::{MembershipReply, NoReply, Survey};
use ic_files::inspection::inspect_on;
use ic_settings::ClusterSettings;
use ic_settings::switches::DesiredSwitches;

use self::watch::ConflictWatch;
use crate::member::give_way::BackupReason;
use crate::member::own_contents::{cluster_data, describe};
use crate::member::pending_decisions::{CommandReply, Decisions};
use crate::schemas::Schemas;
use crate::tls_rows::TlsRows;

/// Configuration of the conflict check for one member.
pub struct ConflictContext {
    pub database: IcDatabase,
    pub path: PathBuf,
    /// The cluster settings, or `None` if only the database file makes this node a member.
    pub cluster: Option<ClusterSettings>,
    /// What the member announces, without the facts about its cluster and schemas.
    pub features: Announcement,
    /// The transit switches that this program generates.
    pub switches: DesiredSwitches,
    /// The schema settings, which are part of the announcement.
    pub schemas: Arc<Schemas>,
    /// The client port, which is the same on all nodes.
    pub client_port: u16,
    /// Whether TLS is configured, so that servers that only accept TLS can be queried.
    pub tls: bool,
    /// Whether the settings refuse clients without TLS.
    pub refuses_plaintext: bool,
    /// The rows that can refuse them too, or `None` without a client port.
    pub(crate) tls_rows: Option<Arc<TlsRows>>,
    /// The decisions that wait for an administrator.
    pub decisions: Arc<Decisions>,
    /// The directory of the control socket, for the commands that log lines recommend.
    pub run_directory: PathBuf,
    /// Replies from members of other clusters, received before the member was started.
    pub replies: Vec<MembershipReply>,
    pub host: Arc<dyn super::Host>,
}

/// The data in the database file of this member.
struct FileData {
    data: ClusterData,
    description: String,
}

impl ConflictContext {
    /// Runs until the member's file has to be renamed to a backup, and returns the reason. If an administrator
    /// requested the rename, also returns the channel on which to send the backup's path.
    pub(super) async fn watch(
        &self,
        member: &Arc<ClusteredDatabase>,
    ) -> (BackupReason, Option<CommandReply>) {
        ConflictWatch::run(self, member).await
    }

    /// Returns a host as it is spelled in the settings.
    fn listed(&self, host: &Host) -> Host {
        match &self.cluster {
            Some(cluster) => cluster.nodes.listed(host),
            None => host.clone(),
        }
    }

    /// Maps Raft addresses to nodes.
    fn nodes_at<'a>(&self, addresses: impl IntoIterator<Item = &'a String>) -> BTreeSet<Host> {
        let hosts = addresses.into_iter().filter_map(|it| Host::of_address(it));
        hosts.map(|host| self.listed(&host)).collect()
    }

    /// Returns the Raft addresses of the members on `nodes`.
    pub fn members_at(&self, nodes: &BTreeSet<Host>) -> BTreeSet<Address> {
        let Some(cluster) = &self.cluster else {
            return BTreeSet::new();
        };
        let addresses = nodes
            .iter()
            .map(|host| cluster.member_addresses(self.database).of(host));
        addresses
            .filter_map(|address| address.parse().ok())
            .collect()
    }

    /// Returns the detector, and creates it first if necessary. Returns `None` if the address of this member is a
    /// Unix socket.
    fn conflicts<'a>(
        &self,
        conflicts: &'a mut Option<ConflictDetector>,
        node: &Node,
    ) -> Option<&'a mut ConflictDetector> {
        if conflicts.is_none() {
            let (own, nodes) = match &self.cluster {
                Some(cluster) => {
                    let nodes = cluster.nodes.all.iter().cloned().collect();
                    (cluster.nodes.own.clone(), Some(nodes))
                }
                None => (Host::of_address(&node.identity().local_address)?, None),
            };
            let mut new = ConflictDetector::new(own, nodes);
            for (host, membership) in &self.replies {
                new.replied(
                    host.clone(),
                    membership.cluster,
                    membership.connected,
                    Instant::now(),
                );
            }
            *conflicts = Some(new);
        }
        conflicts.as_mut()
    }

    /// Passes the messages of other clusters' members to the detector.
    fn record_reports(&self, node: &Node, conflicts: &mut ConflictDetector) {
        for foreign in node.foreign_members() {
            if let Some(host) = Host::of_address(&foreign.address) {
                let [connected, members] = [connected_nodes, member_nodes].map(|read| {
                    let nodes = foreign.announcement.as_ref().and_then(read)?;
                    Some(nodes.iter().map(|it| self.listed(it)).collect())
                });
                let host = self.listed(&host);
                conflicts.reported(host, foreign.cluster, connected, members, foreign.at);
            }
        }
    }

    /// Reads the database file with all entries of its log, including those that are not known to be committed.
    async fn read_file(&self) -> FileData {
        let (path, switches) = (self.path.clone(), self.switches.clone());
        let fs = self.host.file_system();
        let read = spawn_blocking_work(move || {
            let version = inspect_on(&*fs, &path, &|_| {}).ok()?.version?;
            Some(FileData {
                data: cluster_data(&version, &switches),
                description: describe(&version),
            })
        });
        let unreadable = || FileData {
            data: ClusterData::Other,
            description: "unreadable data".to_owned(),
        };
        read.await.ok().flatten().unwrap_or_else(unreadable)
    }
}
