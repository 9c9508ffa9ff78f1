//! Keeps the database's row in `_Server` up to date.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ovsdb::{Error, Uuid};
use ovsdb_util::ticks;

use super::ClusteredDatabase;
use crate::server_database::{Model, Status};

/// Interval at which the index of the last applied entry is sent to clients that have not got it along with data.
const INTERVAL: Duration = Duration::from_millis(100);

/// Updates the row after each change, until the member stops.
pub(super) async fn keep_up_to_date(clustered: Arc<ClusteredDatabase>) {
    let mut leadership = clustered.leadership.subscribe();
    let mut ticks = ticks::every(INTERVAL);
    let stop = clustered.stop.clone();
    let weak = Arc::downgrade(&clustered);
    drop(clustered);
    let mut last = (0, None);
    loop {
        let is_new = tokio::select! {
            _ = leadership.changed() => true,
            _ = ticks.tick() => false,
            () = stop.cancelled() => return,
        };
        let Some(clustered) = weak.upgrade() else {
            return;
        };
        let applied = clustered.applied.load(Ordering::Acquire);
        let row = (applied, clustered.cluster());
        if is_new || last != row {
            last = row;
            clustered.update_row(row.1);
        }
    }
}

impl ClusteredDatabase {
    pub(super) fn update_row(&self, cluster: Option<Uuid>) {
        let mut row_index = self.row_index.lock();
        if self.stop.is_cancelled() {
            return;
        }
        let leadership = self.leadership.borrow().clone();
        let applied = self.applied.load(Ordering::Acquire);
        *row_index = applied;
        let schema = self.database.get().map(|database| {
            let committed = database.committed();
            committed.version.schema().clone()
        });
        let status = Status {
            model: Model::Clustered,
            connected: leadership.connected && schema.is_some(),
            // A leader without a quorum may have been replaced without knowing it, so clients must look elsewhere.
            leader: leadership.leading.is_some() && leadership.connected,
            schema,
            cluster,
            server: Some(self.server),
            index: (applied > 0).then(|| i64::try_from(applied).unwrap_or(i64::MAX)),
        };
        // When a leader exits, its clients arrive here before the election begins. If the future leader told them that
        // it is not the leader, they would try all other servers first, with a growing backoff.
        let follows = leadership.leader.is_some() && !leadership.is_leader_gone;
        let has_leader = leadership.leading.is_some() || follows;
        // A leader that has stepped down for lack of a quorum expects no election soon, so its clients should move on.
        let is_cut_off = self.node.get().is_some_and(|node| node.has_lost_quorum());
        let expects_leader = !has_leader && !is_cut_off;
        // A member that starts learns of a new leader a moment before it can apply that leader's first entry.
        let is_catching_up = self.node.get().is_some_and(|node| node.is_catching_up());
        self.service
            .set_leaderless(&self.name, expects_leader || is_catching_up);
        self.log_row_failure(self.service.set_status(&self.name, &status));
    }

    /// Updates only the index, for a session that is about to send data. Other sessions are woken by the next tick.
    pub(super) fn update_index(&self) {
        let mut row_index = self.row_index.lock();
        let applied = self.applied.load(Ordering::Acquire);
        if applied > *row_index && !self.stop.is_cancelled() {
            *row_index = applied;
            let index = i64::try_from(applied).unwrap_or(i64::MAX);
            self.log_row_failure(self.service.set_index(&self.name, index));
        }
    }

    fn log_row_failure(&self, result: Result<(), Error>) {
        if let Err(error) = result {
            tracing::error!(
                db = &*self.name,
                "{}: cannot update its row in _Server: {error}",
                self.name
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use ovsdb_file::{Disk, Lock};
    use ovsdb_raft::file::{ClusterFile, Identity, NewLogFile};
    use ovsdb_raft::node::NodeConfig;

    use super::*;
    use crate::service::Service;

    /// Returns a database whose member has stopped before it could join, and whose own tasks still run.
    async fn without_member(dir: &std::path::Path) -> Arc<ClusteredDatabase> {
        let address = |name: &str| format!("unix:{}", dir.join(name).display());
        let identity = Identity {
            server_id: Uuid::new_v4(),
            cluster_id: None,
            name: "D".to_owned(),
            local_address: address("own"),
        };
        let joining = NewLogFile::joining(identity, vec![address("absent")]).expect("header");
        let lock = Lock::acquire(&dir.join("d.db")).expect("lock");
        let file = ClusterFile::create(Arc::new(Disk), lock, &joining).expect("file");
        let settings = NodeConfig {
            db: "D".to_owned(),
            listen: Vec::new(),
            wire: Default::default(),
            log: Default::default(),
            announcement: ClusteredDatabase::announcement(),
        };
        let (service, disk) = (Service::new().expect("service"), Arc::new(Disk));
        let start = ClusteredDatabase::start(service, Arc::default(), file, disk, settings, None);
        let clustered = start.await.expect("started");
        clustered.node().expect("member").stop().await;
        clustered
    }

    #[test]
    fn stop_waits_for_update_in_progress_so_removed_row_stays_away() {
        let dir = tempfile::tempdir().expect("directory");
        let runtime = tokio::runtime::Runtime::new().expect("runtime");
        let clustered = runtime.block_on(without_member(dir.path()));
        std::thread::scope(|scope| {
            let _updating = clustered.row_index.lock();
            scope.spawn(|| runtime.block_on(clustered.stop()));
            std::thread::sleep(Duration::from_millis(200));
            assert!(!clustered.stop.is_cancelled());
        });
        clustered.service.remove("D");
        clustered.update_row(None);
        assert_eq!(clustered.service.names(), ["_Server"]);
    }
}
