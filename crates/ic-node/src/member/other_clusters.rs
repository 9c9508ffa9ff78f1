//! Announces a member's cluster to other nodes, and handles members of other clusters on the configured nodes.
//!
//! [`ConflictDetector`] decides which cluster wins. This module collects its input and executes its decisions.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ic_bootstrap::conflict::{
    ClusterConflict, ClusterSummary, ConflictAction, ConflictDetector, are_majority,
};
use ic_bootstrap::{ClusterData, NodeReport, connected_nodes};
use ovsdb_net::address::{Address, Host, Transport};
use ovsdb_raft::node::Node;
use ovsdb_raft::wire::{Announcement, ClusterId};
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_util::blocking::block_if_many_rows;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::inspection::inspect;
use crate::member::file::BackupReason;
use crate::member::member_list::MemberList;
use crate::member::membership_query::{Membership, query_membership};
use crate::member::own_contents::{cluster_data, describe};
use crate::member::pending_decisions::{Decisions, PendingDecision, RenamedFile};
use crate::settings::ClusterSettings;
use crate::transit_switches::plan::DesiredSwitches;
use ic_schemas::IcDatabase;

/// Interval between two checks for other clusters.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Interval between two queries to nodes that have not announced their cluster.
const QUERY_INTERVAL: Duration = Duration::from_secs(3);
/// Time limit for the reply to a query. A node that does not reply in time is queried again after [`QUERY_INTERVAL`].
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum time that the start of a member waits for replies.
const MAX_START_DELAY: Duration = Duration::from_secs(1);
/// Subject of the issue that `status` reports.
const ISSUE_SUBJECT: &str = "another cluster";

/// Configuration of the conflict check for one member.
pub struct ConflictContext {
    /// The database of the member.
    pub database: IcDatabase,
    /// The database file.
    pub path: PathBuf,
    /// The cluster settings, or `None` if only the database file makes this node a member.
    pub cluster: Option<ClusterSettings>,
    /// The transit switches that this program generates.
    pub switches: DesiredSwitches,
    /// The client port, which is the same on all nodes.
    pub client_port: u16,
    /// Whether TLS is configured, so that servers that only accept TLS can be queried.
    pub tls: bool,
    /// The decisions that wait for an administrator.
    pub decisions: Arc<Decisions>,
    /// The directory of the control socket, for the commands that log lines recommend.
    pub run_directory: PathBuf,
    /// The replies of members of other clusters from before the member was started.
    pub replies: Vec<MembershipReply>,
}

/// The address of a node, and the cluster that its server belongs to.
pub type MembershipReply = (IpAddr, Membership);

/// The state that was last reported to the node, to other members and in the log.
#[derive(Default)]
struct ReportedState {
    announcement: Option<Announcement>,
    /// Whether this member connects to all configured nodes, members or not.
    dials: bool,
    /// The nodes that this member does not connect to.
    avoided: BTreeSet<IpAddr>,
    /// Whether clients are told to use other servers.
    suspended: bool,
    conflict: Option<ClusterConflict>,
}

/// The data in the database file of this member.
struct FileData {
    data: ClusterData,
    description: String,
}

impl ConflictContext {
    /// Runs until the member's file has to be renamed to a backup. Returns the reason. If an administrator has decided
    /// it, also returns the channel that expects the path of the backup.
    pub async fn watch(
        &self,
        member: &Arc<ClusteredDatabase>,
    ) -> (BackupReason, Option<RenamedFile>) {
        let mut ticks = tokio::time::interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut reported = ReportedState {
            // `ClusterMember` has started the node with these addresses avoided.
            avoided: self.replies.iter().map(|(ip, _)| *ip).collect(),
            ..ReportedState::default()
        };
        let mut member_list = MemberList::default();
        let mut last_committed: Option<(u64, ClusterData)> = None;
        // Includes entries that are not known to be committed. It stays valid during a conflict, as a log only loses
        // entries that were never committed.
        let mut file_data: Option<FileData> = None;
        let mut conflicts: Option<ConflictDetector> = None;
        let mut queries = JoinSet::new();
        let mut next_query = Instant::now();
        let (join_other, mut decisions) = mpsc::channel(1);
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                Some(renamed) = decisions.recv() => return (BackupReason::AdminDecision, Some(renamed)),
            }
            let (Some(node), Some(database)) = (member.node(), member.database()) else {
                continue;
            };
            let Some(id) = node.cluster_id() else {
                continue;
            };
            // Without cluster settings, this node is not meant to join the cluster again.
            if node.was_removed_offline() && self.cluster.is_some() {
                return (BackupReason::Left, None);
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
            let own = ClusterSummary {
                id,
                members: ips(members.values()),
                connected: ips(&node.connected_members().unwrap_or_default()),
                data: match &file_data {
                    Some(file_data) if file_data.data == ClusterData::Other => ClusterData::Other,
                    _ => data,
                },
            };
            let now = Instant::now();
            self.announce_cluster(node, member, &own, &mut reported);
            if let Some(cluster) = &self.cluster {
                member_list.check(self.database, node, &cluster.nodes.all, &own.members, now);
            }
            let Some(conflicts) = self.conflicts(&mut conflicts, node) else {
                continue;
            };
            for foreign in node.foreign_members() {
                if let Some(ip) = ip(&foreign.address) {
                    let nodes = foreign.announcement.as_ref().and_then(connected_nodes);
                    conflicts.reported(ip, foreign.cluster, nodes, foreign.at);
                }
            }
            while let Some(reply) = queries.try_join_next() {
                if let Ok(Some((ip, membership))) = reply {
                    let Membership { cluster, connected } = membership;
                    conflicts.replied(ip, cluster, connected, now);
                }
            }
            if self.cluster.is_some() && next_query <= now {
                next_query = now + QUERY_INTERVAL;
                for ip in conflicts.nodes_to_ask(&own, now) {
                    queries.spawn(self.query(ip));
                }
            }
            let action = conflicts.decide(&own, now);
            if let ConflictAction::Discard(_)
            | ConflictAction::AskAdministrator(_)
            | ConflictAction::NoMajority(_) = action
                && file_data.is_none()
            {
                file_data = Some(self.read_file().await);
                // The next check decides with this data.
                continue;
            }
            if action == ConflictAction::Keep {
                file_data = None;
            }
            let foreign = match reported.dials {
                true => BTreeSet::new(),
                false => conflicts.foreign_nodes(),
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
                &join_other,
            );
            if let ConflictAction::Discard(_) = action {
                return (BackupReason::Discarded, None);
            }
        }
    }

    /// Queries all nodes before a member is started, and returns those with members of other clusters. The new member
    /// does not connect to them.
    ///
    /// Returns as soon as a node of this cluster is connected to its quorum, as that one handles conflicts already.
    pub async fn find_foreign_members(&self, own: ClusterId) -> Vec<MembershipReply> {
        let nodes = self.cluster.iter().flat_map(|cluster| {
            let others = cluster
                .nodes
                .all
                .iter()
                .filter(|ip| **ip != cluster.nodes.own);
            others.copied()
        });
        let mut queries: JoinSet<Option<MembershipReply>> =
            nodes.map(|ip| self.query(ip)).collect();
        let mut foreign = Vec::new();
        let deadline = tokio::time::Instant::now() + MAX_START_DELAY;
        while let Ok(Some(reply)) = tokio::time::timeout_at(deadline, queries.join_next()).await {
            match reply {
                Ok(Some(reply)) if reply.1.cluster != own => foreign.push(reply),
                Ok(Some((_, membership))) if membership.connected => break,
                _ => {}
            }
        }
        foreign
    }

    /// Returns the Raft addresses of the members on `nodes`.
    pub fn members_at(&self, nodes: &BTreeSet<IpAddr>) -> BTreeSet<Address> {
        let Some(cluster) = &self.cluster else {
            return BTreeSet::new();
        };
        let addresses = nodes
            .iter()
            .map(|ip| cluster.member_addresses(self.database).of(*ip));
        addresses
            .filter_map(|address| address.parse().ok())
            .collect()
    }

    /// Returns the detector, and creates it first if necessary. Returns `None` if the address of this member is not an
    /// IP address.
    fn conflicts<'a>(
        &self,
        conflicts: &'a mut Option<ConflictDetector>,
        node: &Node,
    ) -> Option<&'a mut ConflictDetector> {
        if conflicts.is_none() {
            let (own, nodes) = match &self.cluster {
                Some(cluster) => {
                    let nodes = cluster.nodes.all.iter().copied().collect();
                    (cluster.nodes.own, Some(nodes))
                }
                None => (ip(&node.identity().local_address)?, None),
            };
            let mut new = ConflictDetector::new(own, nodes);
            for (ip, membership) in &self.replies {
                new.replied(
                    *ip,
                    membership.cluster,
                    membership.connected,
                    Instant::now(),
                );
            }
            *conflicts = Some(new);
        }
        conflicts.as_mut()
    }

    /// Announces this member's cluster to other nodes.
    ///
    /// Only a cluster that has the majority of the nodes connects to non-members. Older versions of this program would
    /// discard their cluster for any other one, even for a smaller one.
    fn announce_cluster(
        &self,
        node: &Node,
        member: &ClusteredDatabase,
        own: &ClusterSummary,
        reported: &mut ReportedState,
    ) {
        let leadership = member.leadership().borrow().clone();
        // A failed leader remains the known leader until the next election.
        let has_leader = !own.connected.is_empty()
            && (leadership.leading.is_some() || leadership.leader.is_some());
        let nodes = self.cluster.as_ref().map(|cluster| &cluster.nodes.all);
        let nodes = nodes.map(|nodes| nodes.iter().copied().collect());
        let has_majority = are_majority(&own.connected, nodes.as_ref().unwrap_or(&own.members));
        let data = match has_majority {
            // Older versions join the cluster that has data, and discard their own for it.
            true => ClusterData::Other,
            false => own.data,
        };
        let report = NodeReport::member(own.id, data, has_leader, own.connected.clone());
        let announcement = report.announce(ClusteredDatabase::announcement());
        if reported.announcement.as_ref() != Some(&announcement) {
            node.announce(announcement.clone());
            reported.announcement = Some(announcement);
        }
        if reported.dials != has_majority {
            reported.dials = has_majority;
            let others = self.cluster.as_ref().filter(|_| has_majority);
            let others = others.map(|cluster| cluster.other_addresses(self.database));
            node.dial_also(others.unwrap_or_default());
        }
    }

    /// Executes the part of `action` that does not stop the member, and reports the conflict if it has changed.
    #[expect(
        clippy::too_many_arguments,
        reason = "all of them are state of one check"
    )]
    fn apply_action(
        &self,
        node: &Node,
        action: ConflictAction,
        own: &ClusterSummary,
        conflicts: &ConflictDetector,
        description: &str,
        reported: &mut ReportedState,
        join_other: &mpsc::Sender<RenamedFile>,
    ) {
        if reported.suspended != action.rejects_clients() {
            reported.suspended = action.rejects_clients();
            node.suspend(reported.suspended);
        }
        let (other, needs_administrator) = match action {
            ConflictAction::Keep => {
                if reported.conflict.take().is_some() {
                    node.clear_issue(ISSUE_SUBJECT);
                    node.set_decision(None);
                    self.decisions.withdraw(self.database);
                    tracing::info!(
                        db = self.database.short(),
                        "cluster {}: conflict resolved, no other cluster on its nodes",
                        own.id
                    );
                }
                return;
            }
            ConflictAction::Suspend(other) | ConflictAction::Discard(other) => (other, false),
            ConflictAction::NoMajority(other) | ConflictAction::AskAdministrator(other) => {
                (other, true)
            }
        };
        let nodes = conflicts.nodes_of(other);
        let reported_conflict = reported.conflict.as_ref();
        // A changed list of nodes alone is not reported again.
        if reported_conflict.is_some_and(|reported_conflict| reported_conflict.action == action) {
            return;
        }
        let commands = self.cluster.as_ref();
        let commands =
            commands.map(|_| self.decisions.commands(self.database, &self.run_directory));
        let conflict = ClusterConflict {
            action,
            own: own.id,
            nodes: nodes.clone(),
            contents: description.to_owned(),
            commands,
        };
        let text = conflict.to_string();
        match action {
            ConflictAction::AskAdministrator(_) => {
                tracing::error!(db = self.database.short(), "{text}")
            }
            _ => tracing::warn!(db = self.database.short(), "{text}"),
        }
        node.set_decision(needs_administrator.then(|| text.clone()));
        node.report_issue(ISSUE_SUBJECT, text);
        reported.conflict = Some(conflict);
        match needs_administrator && self.cluster.is_some() {
            true => self.decisions.offer(
                self.database,
                PendingDecision {
                    file: self.path.clone(),
                    servers: nodes
                        .into_iter()
                        .map(|ip| self.server(ip, self.tls))
                        .collect(),
                    join: join_other.clone(),
                },
            ),
            false => self.decisions.withdraw(self.database),
        }
    }

    /// Reads the database file with all entries of its log, including those that are not known to be committed.
    async fn read_file(&self) -> FileData {
        let (path, switches) = (self.path.clone(), self.switches.clone());
        let read = tokio::task::spawn_blocking(move || {
            let version = inspect(&path, &|_| {}).ok()?.version?;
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

    /// Asks the server on a node which cluster it belongs to. Returns `None` if it does not reply or has no cluster.
    fn query(&self, ip: IpAddr) -> impl Future<Output = Option<MembershipReply>> + Send + 'static {
        let remotes = [Some(false), self.tls.then_some(true)];
        let remotes = remotes.into_iter().flatten();
        let remotes: Vec<Address> = remotes.map(|tls| self.server(ip, tls)).collect();
        let database = self.database.database();
        async move {
            for remote in remotes {
                let query = query_membership(&remote, database);
                if let Ok(Ok(membership)) = tokio::time::timeout(REPLY_TIMEOUT, query).await {
                    return membership.map(|membership| (ip, membership));
                }
            }
            None
        }
    }

    /// Returns the client address of the server on a node.
    pub fn server(&self, ip: IpAddr, tls: bool) -> Address {
        Address::Network {
            transport: match tls {
                true => Transport::Ssl,
                false => Transport::Tcp,
            },
            host: match ip {
                IpAddr::V4(ip) => Host::V4(ip),
                IpAddr::V6(ip) => Host::V6(ip, None),
            },
            port: self.client_port,
        }
    }
}

fn ip(address: &str) -> Option<IpAddr> {
    Some(address.parse::<Address>().ok()?.ip_and_port()?.0)
}

fn ips<'a>(addresses: impl IntoIterator<Item = &'a String>) -> BTreeSet<IpAddr> {
    addresses
        .into_iter()
        .filter_map(|address| ip(address))
        .collect()
}
