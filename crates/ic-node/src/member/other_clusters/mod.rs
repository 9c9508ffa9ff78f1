//! Detects members of other clusters on the configured nodes, and decides when a member must discard its cluster.
//!
//! [`ConflictDetector`] decides which cluster wins. This module collects its input and executes its decisions.

mod queries;
mod replacement;
mod reports;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ic_bootstrap::conflict::{ClusterSummary, ConflictAction, ConflictDetector};
use ic_bootstrap::{ClusterData, connected_nodes, member_nodes};
use ic_schemas::IcDatabase;
use ovsdb_net::address::{Address, Host};
use ovsdb_net::names;
use ovsdb_raft::node::Node;
use ovsdb_raft::wire::Announcement;
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_util::blocking::{block_if_many_rows, spawn_blocking_work};
use ovsdb_util::ticks;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

pub use self::queries::{MembershipReply, NoReply, Survey};
use ic_files::inspection::inspect_on;
use ic_protocol::added_nodes::AddedNodes;
use ic_protocol::membership_query::Membership;
use ic_settings::ClusterSettings;
use ic_settings::switches::DesiredSwitches;

use self::replacement::ReplacementDriver;
use self::reports::ReportedState;
use crate::member::give_way::BackupReason;
use crate::member::member_list::MemberList;
use crate::member::own_contents::{cluster_data, describe};
use crate::member::pending_decisions::{Choice, CommandReply, Decisions};
use crate::schemas::Schemas;
use crate::tls_rows::TlsRows;

/// Interval between two checks for other clusters.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Interval between two queries to nodes that have not announced their cluster.
const QUERY_INTERVAL: Duration = Duration::from_secs(3);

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
        let mut ticks = ticks::every(CHECK_INTERVAL);
        let mut reported = ReportedState {
            // `ClusterMember` has started the node with these addresses avoided.
            avoided: self.replies.iter().map(|(node, _)| node.clone()).collect(),
            ..ReportedState::default()
        };
        let mut member_list = MemberList::default();
        let mut last_committed: Option<(u64, ClusterData)> = None;
        // Includes entries that are not known to be committed. It stays valid during a conflict, as a log only loses
        // entries that were never committed.
        let mut file_data: Option<FileData> = None;
        let mut conflicts: Option<ConflictDetector> = None;
        let mut replacement = ReplacementDriver::load(self, member).await;
        replacement.apply(&mut reported);
        let mut queries = JoinSet::new();
        let mut next_query = Instant::now();
        let (choices, mut chosen) = mpsc::channel(1);
        loop {
            let choice = tokio::select! {
                _ = ticks.tick() => None,
                choice = chosen.recv() => choice,
            };
            let (Some(node), Some(database)) = (member.node(), member.database()) else {
                continue;
            };
            let Some(id) = node.cluster_id() else {
                continue;
            };
            if node.was_removed_offline() {
                if self.cluster.is_some() {
                    return (BackupReason::Left, None);
                }
                // Without cluster settings, this node is not meant to join the cluster again.
                member.withdraw();
            }
            let version = &database.committed().version;
            let sequence = version.sequence();
            let data = match last_committed {
                Some((of, data)) if of == sequence => data,
                _ => block_if_many_rows(version.row_count(), || {
                    cluster_data(version, &self.switches)
                }),
            };
            last_committed = Some((sequence, data));
            let members = node.members();
            let connected = node.connected_members().unwrap_or_default();
            let own = ClusterSummary {
                id,
                members: self.nodes_at(members.values()),
                connected: self.nodes_at(&connected),
                data: match &file_data {
                    Some(file_data) if file_data.data == ClusterData::Other => ClusterData::Other,
                    _ => data,
                },
            };
            let now = Instant::now();
            let added: AddedNodes = AddedNodes::of(version);
            self.announce_cluster(node, member, &own, &connected, &added, &mut reported);
            if let Some(cluster) = &self.cluster {
                // A member that an operator has added is not a stale one.
                let is_added = |it: &&Host| added.addresses().any(|ip| names::has_address(it, ip));
                let added = own.members.iter().filter(is_added);
                let nodes: Vec<_> = cluster.nodes.all.iter().chain(added).cloned().collect();
                member_list.check(self.database, node, &nodes, &own.members, now);
            }
            let Some(conflicts) = self.conflicts(&mut conflicts, node) else {
                continue;
            };
            let was_replaced = replacement.is_replaced();
            replacement.update(node, conflicts, &own).await;
            match choice {
                Some((Choice::JoinOther, reply)) => {
                    match replacement.check_join(conflicts, &own).await {
                        Ok(()) => return (BackupReason::AdminDecision, Some(reply)),
                        Err(refusal) => drop(reply.send(Err(refusal.to_owned()))),
                    }
                }
                Some((Choice::UndoRecovery, reply)) => {
                    replacement.undo_on_request(conflicts, &own, reply).await;
                }
                None => {}
            }
            if was_replaced && !replacement.is_replaced() {
                // Their replies may be from before the successor was stopped.
                queries = JoinSet::new();
            }
            self.record_reports(node, conflicts);
            while let Some(reply) = queries.try_join_next() {
                if let Ok(Some((host, membership))) = reply {
                    let Membership { cluster, connected } = membership;
                    conflicts.replied(host, cluster, connected, now);
                }
            }
            if self.cluster.is_some() && next_query <= now {
                next_query = now + QUERY_INTERVAL;
                for host in conflicts.nodes_to_ask(&own, now) {
                    queries.spawn(self.query(host, id));
                }
            }
            let action = conflicts.decide(&own, now);
            // The conflict is reported only after the file has been read, and clients must not be served meanwhile.
            replacement
                .follow_decision(node, action, conflicts, &own, &mut reported)
                .await;
            if let ConflictAction::Discard(_)
            | ConflictAction::AskAdministrator(_)
            | ConflictAction::Replaced(_)
            | ConflictAction::NoMajority(_) = action
                && file_data.is_none()
            {
                file_data = Some(self.read_file().await);
                // The next check decides with this data.
                continue;
            }
            if let ConflictAction::Keep | ConflictAction::Outlive(_) = action {
                file_data = None;
            }
            let foreign = if reported.dials {
                BTreeSet::new()
            } else {
                conflicts.foreign_nodes()
            };
            if reported.avoided != foreign {
                node.avoid(self.members_at(&foreign));
                reported.avoided = foreign;
            }
            let description = file_data
                .as_ref()
                .map_or("", |file_data| &file_data.description);
            self.apply_action(
                node,
                action,
                &own,
                conflicts,
                description,
                &mut reported,
                &choices,
            );
            if let ConflictAction::Discard(_) = action {
                return (BackupReason::Discarded, None);
            }
        }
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
