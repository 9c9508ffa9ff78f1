//! An openraft instance with its log on one open file. It runs until the file fails or the member stops.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::errors::ClientWriteError;
use openraft::{Config, Raft, SnapshotPolicy};
use tokio::sync::mpsc;
use uuid::Uuid;

use super::core::RaftState;
use super::core::install_queue::InstallQueue;
use super::network::NetworkFactory;
use super::rpc::RpcClient;
use crate::database_snapshot::DatabaseSnapshot;
use crate::entry::{ServerId, Servers, Term};
use crate::file::replay::DEFAULT_ELECTION_TIMER;
use crate::file::{SnapshotMeta, Store};
use crate::raft::state_machine::{SharedState, StateMachine};
use crate::raft::{LogStore, ProposalCommand, TypeConfig, Vote};
use crate::replica::Replica;
use crate::wire::Message;
use crate::wire::transport::MessageMemory;

/// openraft with this crate's types.
pub(super) type RaftHandle = Raft<TypeConfig, StateMachine>;

/// Duration of a leader's lease in openraft, long enough to never expire. openraft's own timeouts are not used: OVSDB's
/// election timer can change at any time, so the member's `ElectionTimer` controls elections and votes.
///
/// With an endless lease, a leader that rejects one proposal of a term also rejects all later ones. Transactions that
/// build on each other depend on that.
const LEASE: Duration = Duration::from_secs(365 * 24 * 3600);
/// How long the successor in a leadership transfer waits for its entries to reach the disk before it abandons the
/// transfer.
const TRANSFER_SYNC_TIMEOUT: Duration = ovsdb_file::STALL_TIME;
/// Time that a removed leader gives its successor before it steps down.
const STEP_DOWN_DELAY: Duration = Duration::from_secs(1);
/// Maximum number of entries in an append request. Further entries follow in the next one. The size in bytes is
/// limited, too.
const MAX_ENTRIES_PER_REQUEST: u64 = 2048;
/// Maximum number of entries that stay in memory even though a snapshot covers them. A follower that lags further is
/// sent the snapshot. `compaction.rs` limits their size in bytes.
const MAX_RETAINED_ENTRIES: u64 = 4096;

/// Queues of append requests by sender. Non-members share the queue of `None`.
type Appends = std::collections::HashMap<Option<ServerId>, mpsc::Sender<(Message, MessageMemory)>>;

/// openraft, its log and its state machine.
pub(super) struct RaftInstance {
    /// Log on the open file.
    pub(super) store: Arc<Store>,
    /// openraft's side of that log.
    pub(super) log: LogStore,
    /// Last applied entry, and the cluster's settings as of it.
    pub(super) shared: Arc<SharedState>,
    /// Handle of the openraft task.
    pub(super) raft: RaftHandle,
    /// Append requests that wait for their sender's task.
    pub(super) appends: parking_lot::Mutex<Appends>,
    /// Received snapshots that wait for installation.
    pub(super) installing: parking_lot::Mutex<InstallQueue>,
}

impl RaftInstance {
    /// Starts openraft on a file that starts with `snapshot`, which the replica has installed. `file_snapshot` is the
    /// same snapshot with its data if the replica has applied later entries, and `None` otherwise.
    pub(super) async fn start(
        store: Arc<Store>,
        snapshot: &SnapshotMeta,
        file_snapshot: Option<Arc<DatabaseSnapshot>>,
        replica: Arc<dyn Replica>,
        wire: Arc<RpcClient>,
    ) -> Result<RaftInstance, String> {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let config = Config {
            cluster_name: store.identity().name,
            // openraft's timers are off, so these three settings matter only for the other things that openraft uses
            // them for.
            heartbeat_interval: millis(STEP_DOWN_DELAY),
            election_timeout_min: millis(TRANSFER_SYNC_TIMEOUT),
            election_timeout_max: millis(LEASE),
            max_payload_entries: MAX_ENTRIES_PER_REQUEST,
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: MAX_RETAINED_ENTRIES,
            enable_tick: false,
            enable_heartbeat: false,
            enable_elect: false,
            enable_leader_restore: Some(false),
            enable_pre_vote: Some(true),
            // A peer whose file was truncated may lack entries that it has acknowledged. Send them again.
            allow_log_reversion: Some(true),
            ..Config::default()
        };
        let config = Arc::new(config.validate().map_err(|error| error.to_string())?);
        let shared = Arc::new(SharedState::new(snapshot));
        let machine = StateMachine::new(replica, store.clone(), shared.clone(), file_snapshot);
        let log = LogStore::new(store.clone());
        let own = store.identity().server_id;
        let network = NetworkFactory {
            wire,
            store: store.clone(),
        };
        // openraft's task inherits the current span, so its log lines name the database.
        let raft = Raft::new(own, config, network, log.clone(), machine)
            .await
            .map_err(|error| crate::raft::error_text(&error))?;
        Ok(RaftInstance {
            store,
            log,
            shared,
            raft,
            appends: parking_lot::Mutex::default(),
            installing: parking_lot::Mutex::default(),
        })
    }

    /// Returns the state that the member's decisions depend on.
    pub(super) fn state(&self, unhandled_bytes: usize) -> RaftState {
        let (members, applied_members) = (self.members(), self.shared.progress().members);
        let (applied, stored_term) = (self.shared.last(), self.store.term());
        let ((_, last), activity) = (self.store.ends(), self.log.activity());
        debug_assert!(
            applied.index <= self.store.commit_index(),
            "only committed entries are applied"
        );
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        RaftState {
            is_leader: metrics.state.is_leader(),
            leader: metrics.current_leader,
            term: metrics.current_term,
            stored_term,
            last_term: last.term,
            last_index: last.index,
            applied_term: applied.term,
            applied_index: applied.index,
            members,
            applied_members,
            unhandled_bytes,
            is_saving_vote: activity.is_saving_vote,
            last_vote: activity.last_vote,
        }
    }

    /// Returns the members as of the last entry of the log, applied or not.
    pub(super) fn members(&self) -> Servers {
        let last = self.store.ends().1.index;
        let newest = self.store.servers_at(last);
        newest.unwrap_or_else(|| self.shared.progress().members)
    }

    /// Waits until the current state of the store is on disk. Returns false if the store has failed. Replies to other
    /// servers may contain that state only afterwards.
    pub(super) async fn synced(&self) -> bool {
        self.log.synced().await.is_ok()
    }

    /// Returns the election timer as of the last applied entry, in milliseconds.
    pub(super) fn election_timer(&self) -> u64 {
        let timer = self.shared.progress().election_timer;
        timer.unwrap_or(DEFAULT_ELECTION_TIMER)
    }

    /// Returns openraft's vote. It is committed if it names the leader of the term.
    pub(super) fn vote(&self) -> Vote {
        self.raft.metrics().borrow_watched().vote
    }

    /// Returns the term in which this server is the leader, or `None` if it is not.
    pub(super) fn leads_in(&self) -> Option<Term> {
        let vote = self.vote();
        let own = self.store.identity().server_id;
        (vote.committed && vote.leader_id.server == own).then_some(vote.leader_id.term)
    }

    /// Proposes a command in a term. `refused` is called if the log rejects it.
    pub(super) async fn propose(
        &self,
        term: u64,
        command: ProposalCommand,
        refused: impl FnOnce() + Send + 'static,
    ) {
        let callback = crate::raft::ProposalResponder::new(
            move |result: openraft::raft::ClientWriteResult<TypeConfig>| {
                // An entry that was discarded here can still be in the log of a future leader. Only entries of a later
                // term show the outcome.
                if let Err(error) = result
                    && !matches!(error, ClientWriteError::LogEntryDiscarded(_))
                {
                    refused();
                }
            },
        );
        // If openraft has stopped, the callback is dropped. The caller learns the outcome from entries of later terms.
        let _ = self
            .raft
            .write(command)
            .with_leader(term)
            .responder(callback)
            .await;
    }

    /// Returns the ID of the last transaction in the log, applied or not. `None` if there is none.
    pub(super) fn last_eid(&self) -> Option<Uuid> {
        self.store.eid_at(self.store.ends().1.index)
    }
}
