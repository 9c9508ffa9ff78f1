//! The periodic check of a running member: announces its cluster, takes an administrator's choice, collects the other
//! nodes' statements, and executes the decision.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use ic_bootstrap::ClusterData;
use ic_bootstrap::conflict::{ClusterSummary, ConflictAction, ConflictDetector};
use ic_protocol::added_nodes::AddedNodes;
use ic_protocol::membership_query::Membership;
use ovsdb_engine::Version;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_raft::node::Node;
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_util::blocking::block_if_many_rows;
use ovsdb_util::ticks;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::replacement::ReplacementDriver;
use super::reports::ReportedState;
use super::{ConflictContext, FileData, MembershipReply};
use crate::member::give_way::BackupReason;
use crate::member::member_list::MemberList;
use crate::member::own_contents::cluster_data;
use crate::member::pending_decisions::{Choice, CommandReply};

/// Interval between two checks for other clusters.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Interval between two queries to nodes that have not announced their cluster.
const QUERY_INTERVAL: Duration = Duration::from_secs(3);

/// The result of [`ConflictContext::watch`].
type WatchEnd = (BackupReason, Option<CommandReply>);

/// The state that lasts from one check to the next.
pub(super) struct ConflictWatch<'a> {
    context: &'a ConflictContext,
    member: &'a ClusteredDatabase,
    reported: ReportedState,
    member_list: MemberList,
    /// The sequence number of the last examined version, and its data.
    last_committed: Option<(u64, ClusterData)>,
    /// The file's data, including entries that are not known to be committed, or `None` until a conflict needs it. It
    /// stays valid during the conflict, as a log only loses entries that were never committed.
    file_data: Option<FileData>,
    replacement: ReplacementDriver<'a>,
    queries: JoinSet<Option<MembershipReply>>,
    next_query: Instant,
    choices: mpsc::Sender<(Choice, CommandReply)>,
}

impl<'a> ConflictWatch<'a> {
    /// Repeats the check until the member's file has to be renamed.
    pub(super) async fn run(
        context: &'a ConflictContext,
        member: &'a ClusteredDatabase,
    ) -> WatchEnd {
        let mut ticks = ticks::every(CHECK_INTERVAL);
        let (choices, mut chosen) = mpsc::channel(1);
        let mut watch = ConflictWatch {
            context,
            member,
            reported: ReportedState {
                // `ClusterMember` has started the node with these addresses avoided.
                avoided: context.replies.iter().map(|it| it.0.clone()).collect(),
                ..ReportedState::default()
            },
            member_list: MemberList::default(),
            last_committed: None,
            file_data: None,
            replacement: ReplacementDriver::load(context, member).await,
            queries: JoinSet::new(),
            next_query: Instant::now(),
            choices,
        };
        watch.replacement.apply(&mut watch.reported);
        let mut conflicts: Option<ConflictDetector> = None;
        loop {
            let choice = tokio::select! {
                _ = ticks.tick() => None,
                choice = chosen.recv() => choice,
            };
            if let ControlFlow::Break(end) = watch.check(&mut conflicts, choice).await {
                return end;
            }
        }
    }

    async fn check(
        &mut self,
        conflicts: &mut Option<ConflictDetector>,
        choice: Option<(Choice, CommandReply)>,
    ) -> ControlFlow<WatchEnd> {
        let (context, member) = (self.context, self.member);
        let (Some(node), Some(database)) = (member.node(), member.database()) else {
            return ControlFlow::Continue(());
        };
        let Some(id) = node.cluster_id() else {
            return ControlFlow::Continue(());
        };
        if node.was_removed_offline() {
            if context.cluster.is_some() {
                return ControlFlow::Break((BackupReason::Left, None));
            }
            // Without cluster settings, this node is not meant to join the cluster again.
            member.withdraw();
        }
        let version = &database.committed().version;
        let data = self.own_data(version);
        let members = node.members();
        let connected = node.connected_members().unwrap_or_default();
        let own = ClusterSummary {
            id,
            members: context.nodes_at(members.values()),
            connected: context.nodes_at(&connected),
            data,
        };
        let now = Instant::now();
        let added = AddedNodes::of(version);
        context.announce_cluster(node, member, &own, &connected, &added, &mut self.reported);
        self.check_member_list(node, &own, &added, now);
        let Some(conflicts) = context.conflicts(conflicts, node) else {
            return ControlFlow::Continue(());
        };
        self.follow_choices(node, conflicts, &own, choice).await?;
        self.collect_statements(node, conflicts, &own, now);
        let action = conflicts.decide(&own, now);
        self.execute(node, action, conflicts, &own).await
    }

    /// Returns the kind of data that discarding this member's file would lose.
    fn own_data(&mut self, version: &Version) -> ClusterData {
        let (sequence, switches) = (version.sequence(), &self.context.switches);
        let data = match self.last_committed {
            Some((of, data)) if of == sequence => data,
            _ => block_if_many_rows(version.row_count(), || cluster_data(version, switches)),
        };
        let before = self.last_committed.replace((sequence, data));
        if data == ClusterData::Other && before.is_some_and(|(_, it)| it != data) {
            // A cluster that serves during the conflict has got its first data, so the description is outdated.
            self.file_data = None;
        }
        match &self.file_data {
            Some(file_data) if file_data.data == ClusterData::Other => ClusterData::Other,
            _ => data,
        }
    }

    fn check_member_list(
        &mut self,
        node: &Node,
        own: &ClusterSummary,
        added: &AddedNodes,
        now: Instant,
    ) {
        let Some(cluster) = &self.context.cluster else {
            return;
        };
        // A member that an operator has added is not a stale one.
        let is_added = |it: &&Host| added.addresses().any(|ip| names::has_address(it, ip));
        let added = own.members.iter().filter(is_added);
        let nodes: Vec<_> = cluster.nodes.all.iter().chain(added).cloned().collect();
        self.member_list
            .check(self.context.database, node, &nodes, &own.members, now);
    }

    /// Follows what an administrator has chosen, first on another member and then on this one.
    async fn follow_choices(
        &mut self,
        node: &Node,
        conflicts: &mut ConflictDetector,
        own: &ClusterSummary,
        choice: Option<(Choice, CommandReply)>,
    ) -> ControlFlow<WatchEnd> {
        let replacement = &mut self.replacement;
        let was_replaced = replacement.is_replaced();
        replacement.update(node, conflicts, own).await;
        match choice {
            Some((Choice::JoinOther, reply)) => {
                match replacement.check_join(conflicts, own).await {
                    Ok(()) => {
                        return ControlFlow::Break((BackupReason::AdminDecision, Some(reply)));
                    }
                    Err(refusal) => drop(reply.send(Err(refusal.to_owned()))),
                }
            }
            Some((Choice::UndoRecovery, reply)) => {
                replacement.undo_on_request(conflicts, own, reply).await;
            }
            None => {}
        }
        if was_replaced && !replacement.is_replaced() {
            // The replies to pending queries may be from before the successor was stopped.
            self.queries = JoinSet::new();
        }
        ControlFlow::Continue(())
    }

    /// Passes the other nodes' reports and replies to the detector, and sends the queries that are due.
    fn collect_statements(
        &mut self,
        node: &Node,
        conflicts: &mut ConflictDetector,
        own: &ClusterSummary,
        now: Instant,
    ) {
        self.context.record_reports(node, conflicts);
        while let Some(reply) = self.queries.try_join_next() {
            if let Ok(Some((host, Membership { cluster, connected }))) = reply {
                conflicts.replied(host, cluster, connected, now);
            }
        }
        if self.context.cluster.is_some() && self.next_query <= now {
            self.next_query = now + QUERY_INTERVAL;
            for host in conflicts.nodes_to_ask(own, now) {
                self.queries.spawn(self.context.query(host, own.id));
            }
        }
    }

    async fn execute(
        &mut self,
        node: &Node,
        action: ConflictAction,
        conflicts: &ConflictDetector,
        own: &ClusterSummary,
    ) -> ControlFlow<WatchEnd> {
        // The conflict is reported only after the file has been read, and clients must not be served meanwhile.
        self.replacement
            .follow_decision(node, action, conflicts, own, &mut self.reported)
            .await;
        if let ConflictAction::Discard(_)
        | ConflictAction::AskAdministrator(_)
        | ConflictAction::Replaced(_)
        | ConflictAction::NoMajority(_) = action
            && self.file_data.is_none()
        {
            self.file_data = Some(self.context.read_file().await);
            // The next check decides with this data.
            return ControlFlow::Continue(());
        }
        if let ConflictAction::Keep | ConflictAction::Outlive(_) = action {
            self.file_data = None;
        }
        self.avoid_foreign_nodes(node, conflicts);
        let description = self.file_data.as_ref().map_or("", |it| &it.description);
        self.context.apply_action(
            node,
            action,
            own,
            conflicts,
            description,
            &mut self.reported,
            &self.choices,
        );
        match action {
            ConflictAction::Discard(_) => ControlFlow::Break((BackupReason::Discarded, None)),
            _ => ControlFlow::Continue(()),
        }
    }

    fn avoid_foreign_nodes(&mut self, node: &Node, conflicts: &ConflictDetector) {
        let foreign = if self.reported.dials {
            BTreeSet::new()
        } else {
            conflicts.foreign_nodes()
        };
        if self.reported.avoided != foreign {
            node.avoid(self.context.members_at(&foreign));
            self.reported.avoided = foreign;
        }
    }
}
