//! Keeps a member out of service while `cluster recover` has replaced its cluster, and brings it back.
//!
//! Each member has its own [`replaced_mark`]. A cluster with a marked leader serves nobody, so `cluster keep-this` must
//! reach all members: the one that got the command announces that, and the others follow it.

use std::time::{Duration, Instant};

use ic_bootstrap::conflict::{CANNOT_JOIN, ClusterSummary, ConflictAction, ConflictDetector};
use ic_bootstrap::lineage::replaces;
use ic_bootstrap::member_nodes;
use ic_files::replaced_mark;
use ovsdb_raft::entry::ServerId;
use ovsdb_raft::wire::{Announcement, ClusterId};
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_util::blocking::spawn_blocking_work;
use tokio::task::JoinSet;

use super::ConflictContext;
use super::reports::ReportedState;
use crate::member::pending_decisions::{ALREADY_UNDONE, CommandReply};

/// The fact in a member's announcement whose value is [`REPLACED`] or [`UNDONE`].
pub(super) const RECOVERY_FACT: &str = "recovery";
const REPLACED: &str = "replaced";
const UNDONE: &str = "undone";

/// Maximum age of a message from a cluster that still runs. Members report at least every 4 s.
const MAX_REPORT_AGE: Duration = Duration::from_secs(5);
/// Number of times that the nodes are asked before their cluster counts as gone. A busy one can miss a query.
const SEARCH_ROUNDS: usize = 3;
const SEARCH_PAUSE: Duration = Duration::from_millis(200);
/// Maximum time for which the reply to `cluster keep-this` waits for the other members to follow.
const MAX_REPLY_DELAY: Duration = Duration::from_secs(3);

/// The state of one member.
pub(super) struct Replacement<'a> {
    context: &'a ConflictContext,
    member: &'a ClusteredDatabase,
    /// The value of [`RECOVERY_FACT`], if any.
    fact: Option<&'static str>,
    /// Whether the mark is on the disk.
    is_marked: bool,
    /// Whether the member was started to join. A replaced cluster admits nobody, so a mark is then left over from an
    /// earlier member on this node.
    is_new: bool,
    /// Whether the last action was [`ConflictAction::Replaced`].
    is_waiting: bool,
    /// Whether another member announced [`UNDONE`] at the last check. It keeps doing so, which must not undo a later
    /// recovery.
    was_undone_elsewhere: bool,
    /// See [`Replacement::take_undone`].
    is_just_undone: bool,
    /// The command that waits for the other members to follow, and its deadline.
    command: Option<(CommandReply, Instant)>,
}

impl<'a> Replacement<'a> {
    /// Reads the mark of a member that has just been started.
    pub(super) async fn load(context: &'a ConflictContext, member: &'a ClusteredDatabase) -> Self {
        let cluster = member.node().and_then(|node| node.identity().cluster_id);
        let (fs, path) = (context.host.file_system(), context.path.clone());
        let exists = spawn_blocking_work(move || replaced_mark::exists(&*fs, &path, cluster?).ok());
        let is_marked = matches!(exists.await, Ok(Some(true)));
        Replacement {
            context,
            member,
            fact: is_marked.then_some(REPLACED),
            is_marked,
            is_new: cluster.is_none(),
            is_waiting: false,
            was_undone_elsewhere: false,
            is_just_undone: false,
            command: None,
        }
    }

    /// Records the detector's decision.
    pub(super) fn set_action(&mut self, action: ConflictAction, conflicts: &ConflictDetector) {
        self.is_waiting = matches!(action, ConflictAction::Replaced(_));
        if conflicts.is_replaced() {
            self.fact = Some(REPLACED);
        }
    }

    /// Suspends a replaced member, and sets what it announces.
    pub(super) fn apply(&self, reported: &mut ReportedState) {
        reported.recovery = self.fact;
        if self.fact == Some(REPLACED)
            && let Some(node) = self.member.node()
            && !std::mem::replace(&mut reported.suspended, true)
        {
            node.suspend(true);
        }
    }

    /// Creates the mark of a replaced member. After a failure, the next check tries again.
    pub(super) async fn store(&mut self, cluster: ClusterId) {
        if self.fact == Some(REPLACED) && !self.is_marked {
            let (fs, path) = (self.context.host.file_system(), self.context.path.clone());
            let create = spawn_blocking_work(move || replaced_mark::create(&*fs, &path, cluster));
            self.is_marked = matches!(create.await, Ok(Ok(())));
        }
    }

    /// Acts on the mark and on the announcements of the other members.
    pub(super) async fn update(&mut self, conflicts: &mut ConflictDetector, own: &ClusterSummary) {
        if std::mem::take(&mut self.is_new) {
            let _ = self.remove_mark(own.id).await;
        }
        if self.is_marked {
            conflicts.set_replaced();
        }
        let others = self.announcements();
        let has_fact = |value| {
            others
                .iter()
                .any(|it| it.fact(RECOVERY_FACT) == Some(value))
        };
        if self.fact != Some(REPLACED)
            && has_fact(REPLACED)
            && let Some(node) = self.member.node()
        {
            // The marked member may have this one's announcement only from before it served.
            node.repeat_announcement();
        }
        let is_told = has_fact(UNDONE) && !self.was_undone_elsewhere;
        // If no other member serves, the nodes were removed after they had replaced the cluster.
        let is_mistaken = conflicts.was_replaced_by_removed_nodes(own)
            && others.iter().any(|it| member_nodes(it).is_some());
        let is_due = conflicts.is_replaced() && (is_told || is_mistaken);
        if !is_due || self.undo(conflicts, own.id).await.is_ok() {
            self.was_undone_elsewhere = has_fact(UNDONE);
        }
        let serves = self.member.leadership().borrow().connected && !has_fact(REPLACED);
        if let Some((reply, _)) = self
            .command
            .take_if(|(_, end)| serves || *end <= Instant::now())
        {
            let state = if serves {
                "serves again"
            } else {
                "serves as soon as it has a quorum and no member waits for a decision"
            };
            let _ = reply.send(Ok(format!(
                "the recovery is undone, and cluster {} {state}",
                own.id
            )));
        }
    }

    /// Transfers the leadership if no successor is in sight, and a majority is not replaced. This member has then missed
    /// `cluster keep-this`, and as the leader it would keep all others from serving.
    pub(super) async fn yield_to_majority(&self, action: ConflictAction) {
        let leads = self.member.leadership().borrow().leading.is_some();
        let (true, ConflictAction::Replaced(None), Some(node)) =
            (leads, action, self.member.node())
        else {
            return;
        };
        let members = node.members();
        let serves = |id: &ServerId| {
            let announcement = node.announcement(*id).filter(|_| node.is_connected(*id));
            announcement.is_some_and(|it| member_nodes(&it).is_some())
        };
        let serving: Vec<ServerId> = members.keys().copied().filter(serves).collect();
        if serving.len() * 2 > members.len() {
            node.transfer_leadership(serving.first().copied()).await;
        }
    }

    /// Returns whether the replacement was undone since the last call.
    pub(super) fn take_undone(&mut self) -> bool {
        std::mem::take(&mut self.is_just_undone)
    }

    /// Checks that the member may discard its file. Without another cluster, it may have the last copy of the data.
    pub(super) async fn check_join(
        &self,
        conflicts: &ConflictDetector,
        own: &ClusterSummary,
    ) -> Result<(), &'static str> {
        if self.context.cluster.is_none() {
            Err(CANNOT_JOIN)
        } else if self.is_waiting && !self.finds(conflicts, own, |other| other != own.id).await {
            Err(
                "no other cluster answers, so nothing was changed. Start the recovered node, or if its cluster is \
                 gone, undo the recovery with `ovn-ic-db cluster keep-this`",
            )
        } else {
            Ok(())
        }
    }

    /// Executes [`UNDO_RECOVERY`](ic_protocol::control::UNDO_RECOVERY).
    pub(super) async fn undo_on_request(
        &mut self,
        conflicts: &mut ConflictDetector,
        own: &ClusterSummary,
        reply: CommandReply,
    ) {
        let is_successor = |other| replaces(other, own.id);
        let result = if self.is_waiting && !conflicts.is_replaced() {
            Ok(ALREADY_UNDONE.to_owned())
        } else if !self.is_waiting || self.finds(conflicts, own, is_successor).await {
            Ok(String::new())
        } else if let Err(error) = self.undo(conflicts, own.id).await {
            let (file, cluster) = (self.context.path.display(), own.id);
            Err(format!(
                "{file}.replaced-{cluster}: cannot be removed: {error:#}"
            ))
        } else {
            self.fact = Some(UNDONE);
            self.command = Some((reply, Instant::now() + MAX_REPLY_DELAY));
            return;
        };
        // The command may have timed out.
        let _ = reply.send(result);
    }

    async fn undo(
        &mut self,
        conflicts: &mut ConflictDetector,
        cluster: ClusterId,
    ) -> anyhow::Result<()> {
        let context = self.context;
        self.remove_mark(cluster).await?;
        conflicts.undo_replacement(Instant::now());
        (self.fact, self.is_marked, self.is_just_undone) = (None, false, true);
        context.decisions.set_undone(context.database, true);
        tracing::warn!(
            db = context.database.short(),
            "cluster {cluster}: no longer replaced"
        );
        Ok(())
    }

    async fn remove_mark(&self, cluster: ClusterId) -> anyhow::Result<()> {
        let (fs, path) = (self.context.host.file_system(), self.context.path.clone());
        Ok(spawn_blocking_work(move || replaced_mark::remove(&*fs, &path, cluster)).await??)
    }

    /// Returns whether a matching cluster runs now. The detector still remembers one that was stopped a moment ago.
    async fn finds(
        &self,
        conflicts: &ConflictDetector,
        own: &ClusterSummary,
        matches: impl Fn(ClusterId) -> bool,
    ) -> bool {
        for _ in 0..SEARCH_ROUNDS {
            let nodes = conflicts.missed_nodes(own).into_iter();
            let mut queries: JoinSet<_> = nodes.map(|it| self.context.query(it, own.id)).collect();
            while let Some(reply) = queries.join_next().await {
                if matches!(reply, Ok(Some((_, membership))) if matches(membership.cluster)) {
                    return true;
                }
            }
            tokio::time::sleep(SEARCH_PAUSE).await;
        }
        // A firewall between the nodes may leave only the Raft ports open.
        let mut foreign = self
            .member
            .node()
            .into_iter()
            .flat_map(|it| it.foreign_members());
        foreign.any(|it| matches(it.cluster) && it.at.elapsed() < MAX_REPORT_AGE)
    }

    /// Returns the announcements of the connected members.
    fn announcements(&self) -> Vec<Announcement> {
        let Some(node) = self.member.node() else {
            return Vec::new();
        };
        let connected = node
            .members()
            .into_keys()
            .filter(|it| node.is_connected(*it));
        connected.filter_map(|it| node.announcement(it)).collect()
    }
}
