//! Event loop of a member: connection events, timers, and a new [`RaftInstance`] each time the file is opened.

use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::async_runtime::WatchReceiver;
use ovsdb_net::address::Address;
use ovsdb_util::blocking::spawn_blocking_work;
use ovsdb_util::ticks;

use super::core::MemberCore;
use super::foreign_members::ForeignMember;
use super::health_issues::without_port;
use super::raft_instance::RaftInstance;
use super::removed_offline::is_no_member;
use super::{Events, OpenedStore, RunningMember, jitter};
use crate::file::ClusterFile;
use crate::raft::error_text;
use crate::wire::Body;
use crate::wire::transport::{CloseReason, ConnectionEvent, PeerRejection};

/// Interval for attempts to reopen a failed file, and for repeating requests to other servers.
pub(super) const RETRY: Duration = Duration::from_secs(1);
/// Interval at which the member polls its own state.
const TICK_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum election timer in milliseconds. A longer one in the log is reduced to this value.
pub(super) const MAX_ELECTION_TIMER_MS: u64 = 24 * 3600 * 1000;

/// The reason why a `RaftInstance` exited.
#[derive(Debug)]
pub(super) enum ExitReason {
    Stopped,
    /// The file has failed, or its data is invalid.
    Failed(String),
    /// The server is no longer a member.
    Left,
}

/// Runs the member until the server stops.
pub(super) async fn run(member: Arc<RunningMember>, opened: OpenedStore, mut events: Events) {
    let mut next = Some(opened);
    loop {
        let Some(opened) = next.take() else {
            next = reopen(&member, &mut events).await;
            if next.is_none() {
                return;
            }
            member.report.lock().failure = None;
            continue;
        };
        match run_instance(&member, opened, &mut events).await {
            ExitReason::Stopped => return,
            ExitReason::Left => {
                tracing::info!(db = member.db(), "finished leaving cluster");
                member.core.lock().removal.has_left = true;
                member.report_disconnected();
                member.left.cancel();
                member.stop.cancelled().await;
                return;
            }
            ExitReason::Failed(why) => {
                member.log_file_failure(&why);
                member.counters.file_failures.increment();
                member.report.lock().failure = Some(why);
                member.report_disconnected();
            }
        }
    }
}

/// Retries opening the file until it succeeds. Returns `None` if the server stops first.
async fn reopen(member: &Arc<RunningMember>, events: &mut Events) -> Option<OpenedStore> {
    loop {
        let pause = tokio::time::sleep(RETRY);
        tokio::pin!(pause);
        loop {
            tokio::select! {
                () = member.stop.cancelled() => return None,
                () = &mut pause => break,
                // Events are still handled, so that no peer has to wait for this member.
                event = events.recv() => member.on_event_without_log(event?),
            }
        }
        let (fs, path) = (member.fs.clone(), member.path.clone());
        let (span, counters) = (member.span(), member.counters.file.clone());
        let opening = spawn_blocking_work(move || {
            let _span = span.entered();
            let lock = ovsdb_file::reclaim(&*fs, &path, &counters)?;
            ClusterFile::open(fs, lock)
        });
        let reopened = match opening.await {
            Ok(Ok(file)) => member.open(file).await.map_err(|error| error.to_string()),
            Ok(Err(error)) => Err(error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        match reopened {
            Ok(opened) => return Some(opened),
            Err(why) => {
                member.counters.file_failures.increment();
                member.report.lock().failure = Some(why);
            }
        }
    }
}

/// Runs openraft on an open file until the file fails or the server stops or leaves. A joining server first waits for
/// its first snapshot.
async fn run_instance(
    member: &Arc<RunningMember>,
    opened: OpenedStore,
    events: &mut Events,
) -> ExitReason {
    let OpenedStore {
        store,
        file_snapshot,
    } = opened;
    debug_assert!(
        member.instance().is_none(),
        "one instance of openraft at a time"
    );
    if store.left() {
        return ExitReason::Left;
    }
    if store.snapshot().is_none()
        && let Err(reason) = member.join(&store, events).await
    {
        return reason;
    }
    let Some(snapshot) = store.snapshot() else {
        return ExitReason::Failed("the file contains no snapshot".to_owned());
    };
    let Some(replica) = member.replica.upgrade() else {
        return ExitReason::Stopped;
    };
    let started = RaftInstance::start(
        store.clone(),
        &snapshot,
        file_snapshot,
        replica,
        member.wire.clone(),
    );
    let instance = match started.await {
        Ok(instance) => Arc::new(instance),
        Err(why) => return ExitReason::Failed(why),
    };
    if let Some(cluster) = store.cluster_id() {
        member.wire.peers.set_cluster(cluster);
    }
    member.core.lock().removal.was_member = false;
    *member.instance.write() = Some(instance.clone());
    member.on_settings_changed(&instance);
    let reason = handle_events(member, &instance, events).await;
    // The instance stays in `member` during the shutdown, so that its status can still be read.
    if let Err(error) = instance.raft.shutdown().await {
        tracing::error!(db = member.db(), "stopping Raft failed: {error}");
    }
    let closing = instance.store.clone();
    match spawn_blocking_work(move || closing.close()).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::error!(db = member.db(), "{error}"),
        Err(error) => tracing::error!(db = member.db(), "closing the log failed: {error}"),
    }
    if matches!(reason, ExitReason::Failed(_)) {
        *member.instance.write() = None;
    }
    reason
}

/// Handles events and timers until the instance ends. Returns the reason.
async fn handle_events(
    member: &Arc<RunningMember>,
    instance: &Arc<RaftInstance>,
    events: &mut Events,
) -> ExitReason {
    let mut server_metrics = instance.raft.server_metrics();
    let mut metrics = instance.raft.metrics();
    let mut ticks = ticks::every(TICK_INTERVAL);
    let mut last_requests = Instant::now();
    let mut last_role = None;
    loop {
        let is_leader = instance.is_leader();
        let (deadline, is_catching_up) = {
            let core = member.core.lock();
            (core.deadline(is_leader), core.leadership.is_catching_up())
        };
        tokio::select! {
            () = member.stop.cancelled() => return ExitReason::Stopped,
            event = events.recv() => match event {
                Some(event) => on_event(member, instance, event).await,
                None => return ExitReason::Stopped,
            },
            () = instance.shared.settings_changed.notified() => member.on_settings_changed(instance),
            changed = server_metrics.changed() => {
                if changed.is_err() {
                    return ExitReason::Failed(failure(instance));
                }
                // These metrics also change with every message from the leader, so act only if the role has changed.
                let role = {
                    let current = server_metrics.borrow_and_update();
                    Some((current.vote, current.state, current.current_leader, *current.membership_config.log_id()))
                };
                if std::mem::replace(&mut last_role, role) != role {
                    member.core.lock().next_heartbeat = Instant::now();
                    member.update_leadership(instance);
                }
            }
            () = member.wake.notified() => member.update_leadership(instance),
            Ok(()) = metrics.changed(), if is_catching_up => {
                metrics.borrow_and_update();
                member.update_leadership(instance);
            }
            () = tokio::time::sleep_until(deadline.into()) => {
                member.note_progress(instance);
                let action = member.decide(instance, |core, raft, now| core.on_deadline(raft, now, jitter()));
                member.on_timer(instance, action).await;
            }
            _ = ticks.tick() => {
                if let Err(error) = &instance.raft.metrics().borrow_watched().running_state {
                    return ExitReason::Failed(error_text(error));
                }
                // openraft notices only the failures of its own writes. After a failed write of the commit index, it
                // would keep answering heartbeats forever, but not the probe that precedes the leader's next entry.
                if let Some(error) = instance.store.failure() {
                    return ExitReason::Failed(error.to_string());
                }
                if member.decide(instance, MemberCore::check_removal) {
                    return member.note_left(instance).await;
                }
                // Errors can be ignored: the next tick detects a failed log, and retries if the queue was full.
                let _ = instance.store.write_commit();
                member.note_progress(instance);
                member.update_leadership(instance);
                member.step_down_without_quorum(instance);
                member.transfer_if_requested(instance);
                member.compact_if_due(instance);
                if last_requests.elapsed() >= RETRY {
                    last_requests = Instant::now();
                    instance.store.check();
                    member.step_aside_if_stalled(instance);
                    member.repeat_requests(instance);
                    member.clear_rejections();
                    member.log_file_recovery();
                }
            }
        }
    }
}

/// Returns the error that has stopped openraft.
fn failure(instance: &RaftInstance) -> String {
    match &instance.raft.metrics().borrow_watched().running_state {
        Err(error) => error_text(error),
        Ok(()) => "the log has stopped".to_owned(),
    }
}

/// Handles a connection event while openraft runs.
async fn on_event(
    member: &Arc<RunningMember>,
    instance: &Arc<RaftInstance>,
    event: ConnectionEvent,
) {
    match event {
        ConnectionEvent::Received {
            link,
            message,
            reservation,
        } => {
            let from = message.head.from;
            member.core.lock().on_message(from, Instant::now());
            member.on_message(instance, link, message, reservation);
        }
        ConnectionEvent::Connected {
            link,
            server,
            dialled,
            ..
        } => {
            if let Some(server) = server {
                let _ = instance.raft.trigger().reset_backoff([server]).await;
            }
            if dialled && member.is_joining(instance) {
                member.request_join_on(link);
            }
        }
        event => {
            member.on_link_event(&event);
            if let ConnectionEvent::Disconnected {
                server: Some(server),
                why: CloseReason::ByPeer | CloseReason::Failed(_),
                remaining: 0,
                ..
            } = event
                // A process that has restarted may have sent messages already.
                && !member.wire.peers.is_connected(server)
            {
                member.decide(instance, |core, raft, now| {
                    core.on_process_ended(raft, server, now, jitter())
                });
                // That process's clients are already reconnecting to this server.
                member.update_leadership(instance);
            }
        }
    }
}

impl RunningMember {
    /// Handles an event while the file cannot be used. Messages that need no log are processed, because a client may be
    /// waiting for a reply. The connection to the sender of a snapshot is closed, or the sender would wait for minutes.
    /// All other messages are dropped, and their senders repeat them.
    fn on_event_without_log(&self, event: ConnectionEvent) {
        let ConnectionEvent::Received {
            link,
            message,
            reservation,
        } = event
        else {
            return self.on_link_event(&event);
        };
        let from = message.head.from;
        match message.body {
            Body::InstallSnapshotRequest(_) => self.wire.peers.close(link),
            Body::Extension(extension) if is_no_member(&extension) => {}
            Body::Extension(_) | Body::ExecuteCommandReply(_) => {
                self.inbox.received(from, message.body, reservation)
            }
            _ => {}
        }
    }

    /// Handles an event that does not depend on the log: a connection was opened, closed or rejected.
    pub(super) fn on_link_event(&self, event: &ConnectionEvent) {
        match event {
            ConnectionEvent::Disconnected {
                link,
                server: Some(server),
                ..
            } => {
                self.report.lock().disconnections += 1;
                self.wire.replies.forget(*server, *link);
                self.wire.forget_pre_voter(*server);
                self.inbox.disconnected(*server);
            }
            ConnectionEvent::Refused {
                address, refusal, ..
            } => {
                self.counters.refused_peers.increment();
                if let PeerRejection::WrongCluster {
                    theirs,
                    announcement,
                    address: sent,
                    ..
                } = refusal
                {
                    let address = sent.as_ref().unwrap_or(address);
                    // Normalize the address to match the connection target, so that a successful connection to it
                    // clears the issue.
                    let address = &address
                        .parse::<Address>()
                        .map_or_else(|_| address.clone(), |address| address.to_string());
                    // A rejected server at any other address does not affect this member.
                    if self.wire.peers.is_target(address) {
                        self.report_issue(address, format!("{address}: {refusal}"));
                    }
                    return self.report.lock().foreign_members.add(ForeignMember {
                        address: address.clone(),
                        cluster: *theirs,
                        announcement: announcement.clone(),
                        at: Instant::now(),
                    });
                }
                let subject = if self.wire.peers.is_target(address) {
                    address
                } else {
                    without_port(address)
                };
                self.report_issue(subject, format!("{address}: {refusal}"));
            }
            ConnectionEvent::Connected { address, .. } => {
                self.report.lock().troubles.remove(address);
            }
            _ => {}
        }
    }

    /// Clears the issues of addresses whose server is alive now. Issues with incoming connections are stored by host.
    fn clear_rejections(&self) {
        for connection in self.wire.peers.links() {
            if connection
                .server
                .is_some_and(|server| self.is_alive(server))
            {
                let mut report = self.report.lock();
                report.troubles.remove(&connection.address);
                report.troubles.remove(without_port(&connection.address));
            }
        }
    }

    /// Applies the settings in the log: members, addresses and election timer.
    pub(super) fn on_settings_changed(&self, instance: &RaftInstance) {
        self.dial_members(instance);
        let members = instance.members();
        let own = self.identity.server_id;
        self.counters.round_trips().set_members(&members, own);
        let timer = instance.election_timer().clamp(1, MAX_ELECTION_TIMER_MS);
        self.decide(instance, |core, raft, now| {
            core.on_settings_changed(raft, Duration::from_millis(timer), now)
        });
        self.wire.set_election_timer(timer);
        let probe = Duration::from_millis(timer.saturating_add(1000));
        self.wire.peers.set_probe_interval(probe);
        self.update_leadership(instance);
    }

    /// Sets the servers to connect to: the members, the additional addresses, and for a joining server its remotes.
    pub(super) fn dial_members(&self, instance: &RaftInstance) {
        let members = instance.members();
        let is_member = self.core.lock().is_in_configuration(&members);
        let mut others = if is_member {
            Vec::new()
        } else {
            self.report.lock().remotes.clone()
        };
        others.extend(self.additional_addresses.lock().iter().cloned());
        self.wire.peers.set_members(&members, &others);
    }

    /// Returns whether this server has yet to be added to its cluster.
    pub(super) fn is_joining(&self, instance: &RaftInstance) -> bool {
        let members = instance.members();
        let core = self.core.lock();
        !core.is_in_configuration(&members) && !core.removal.is_leaving
    }

    /// Repeats requests that have not succeeded yet: to be added, to be removed, or to remove this server's
    /// predecessor.
    fn repeat_requests(self: &Arc<Self>, instance: &Arc<RaftInstance>) {
        if self.is_joining(instance) {
            self.request_join();
        } else if self.core.lock().removal.is_leaving {
            let (member, instance) = (self.clone(), instance.clone());
            tokio::spawn(async move { member.ask_again_to_leave(&instance).await });
        } else {
            let (member, instance) = (self.clone(), instance.clone());
            tokio::spawn(async move { member.remove_predecessor(&instance).await });
        }
    }

    /// Reports to the replica that this server is disconnected, so that its clients use other servers.
    fn report_disconnected(&self) {
        let mut core = self.core.lock();
        self.report_leadership(core.leadership.disconnect());
    }
}
