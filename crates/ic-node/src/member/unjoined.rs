//! The status of a server that has not joined a cluster yet.

use std::sync::{Arc, Mutex, PoisonError};

use ic_bootstrap::Decision;
use ovsdb_daemon::control::server_commands::ServerContext;
use ovsdb_raft::admin::{AdminError, MemberAdmin};
use ovsdb_raft::entry::ServerId;
use ovsdb_raft::failure_test::FailureTest;
use ovsdb_raft::status::{FileDamage, MemberStatus};
use ovsdb_server::server_database::{Model, Status};

use crate::settings::ClusterSettings;
use ic_schemas::IcDatabase;

/// Stands in for the Raft member until there is one.
#[derive(Debug)]
pub struct UnjoinedMember {
    status: Mutex<MemberStatus>,
    database: IcDatabase,
    server: ServerId,
}

impl UnjoinedMember {
    /// Creates the status of a server that starts to look for its cluster.
    pub fn new(
        database: IcDatabase,
        server: ServerId,
        cluster: &ClusterSettings,
        damage: Option<FileDamage>,
    ) -> UnjoinedMember {
        let status = MemberStatus {
            damage,
            remotes: cluster.other_addresses(database),
            election_timer: u64::try_from(cluster.election_timer.as_millis()).unwrap_or(u64::MAX),
            ..MemberStatus::joining(database.database(), server, cluster.local_address(database))
        };
        UnjoinedMember {
            status: Mutex::new(status),
            database,
            server,
        }
    }

    /// Registers this server for the `cluster/…` commands and in `_Server`. The member that follows replaces it.
    pub fn register(self: &Arc<Self>, context: &ServerContext) {
        let name = self.database.database();
        context.members.add(name, self.clone());
        let status = Status {
            model: Model::Clustered,
            connected: false,
            leader: false,
            schema: None,
            cluster: None,
            server: Some(self.server),
            index: None,
        };
        if let Err(error) = context.service.set_status(name, &status) {
            tracing::error!(
                db = name,
                "{name}: cannot update its row in _Server: {error}"
            );
        }
    }

    /// Sets what `cluster/status` reports as the reason for waiting.
    pub fn set_decision(&self, decision: &Decision) {
        let mut status = self.status.lock().unwrap_or_else(PoisonError::into_inner);
        let text = decision.to_string();
        status.decision = decision.needs_person().then(|| text.clone());
        let damage = status.damage.iter().map(|damage| match &damage.command {
            Some(command) => format!("{}; without a quorum, run `{command}`", damage.error),
            None => damage.error.clone(),
        });
        status.troubles = [text].into_iter().chain(damage).collect();
    }
}

fn not_joined() -> AdminError {
    AdminError("the server has not joined a cluster yet".to_owned())
}

impl MemberAdmin for UnjoinedMember {
    fn status(&self) -> MemberStatus {
        let status = self.status.lock().unwrap_or_else(PoisonError::into_inner);
        status.clone()
    }

    fn remove(&self, _: ServerId) -> Result<(), AdminError> {
        Err(not_joined())
    }

    fn ask_to_remove(&self, _: ServerId) -> bool {
        false
    }

    fn leave(&self) -> Result<(), AdminError> {
        Err(not_joined())
    }

    fn change_election_timer(&self, _: u64) -> Result<(), AdminError> {
        Err(not_joined())
    }

    fn set_backlog_threshold(&self, _: usize, _: usize) -> Result<(), AdminError> {
        Err(not_joined())
    }

    fn test_failure(&self, _: Option<FailureTest>) -> Result<(), AdminError> {
        Err(not_joined())
    }
}
