//! The status of a server that has not joined a cluster yet.

use std::sync::Arc;

use ic_bootstrap::{Decision, Discovery, Obstacles, WaitReason};
use ic_schemas::IcDatabase;
use ic_settings::ClusterSettings;
use ovsdb_daemon::control::server_commands::ServerContext;
use ovsdb_raft::admin::{AdminError, MemberAdmin};
use ovsdb_raft::entry::ServerId;
use ovsdb_raft::failure_test::FailureTest;
use ovsdb_raft::status::{FileDamage, JoinObstacle, MemberState, MemberStatus};
use ovsdb_server::server_database::{Model, Status};
use parking_lot::Mutex;
use tokio::sync::watch;

/// Stands in for the Raft member until there is one.
#[derive(Debug)]
pub struct UnjoinedMember {
    status: MemberStatus,
    database: IcDatabase,
    /// The state of the discovery, or `None` if it has not begun.
    search: Option<Search>,
}

#[derive(Debug)]
struct Search {
    decision: Mutex<Decision>,
    obstacles: watch::Receiver<Obstacles>,
    raft_port: u16,
}

impl UnjoinedMember {
    /// Creates the status of a server that starts to look for its cluster.
    pub fn new(
        database: IcDatabase,
        discovery: &Discovery,
        cluster: &ClusterSettings,
        damage: Option<FileDamage>,
    ) -> UnjoinedMember {
        let server = discovery.server();
        let status = MemberStatus {
            damage,
            remotes: cluster.other_addresses(database),
            election_timer: u64::try_from(cluster.election_timer.as_millis()).unwrap_or(u64::MAX),
            ..MemberStatus::joining(database.database(), server, cluster.local_address(database))
        };
        UnjoinedMember {
            status,
            database,
            search: Some(Search {
                decision: Mutex::new(discovery.decision().clone()),
                obstacles: discovery.obstacles(),
                raft_port: cluster.raft_port(database),
            }),
        }
    }

    /// Creates the status of a server that has not started discovery yet. `server` is the nil ID while the server waits
    /// for its host name to resolve.
    pub fn waiting(
        database: IcDatabase,
        server: ServerId,
        address: &str,
        reason: &str,
    ) -> UnjoinedMember {
        let status = MemberStatus {
            troubles: vec![reason.to_owned()],
            ..MemberStatus::joining(database.database(), server, address.to_owned())
        };
        UnjoinedMember {
            status,
            database,
            search: None,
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
            server: Some(self.status.server_id),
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
        if let Some(search) = &self.search {
            *search.decision.lock() = decision.clone();
        }
    }
}

fn not_joined() -> AdminError {
    AdminError("the server has not joined a cluster yet".to_owned())
}

impl MemberAdmin for UnjoinedMember {
    fn status(&self) -> MemberStatus {
        let mut status = self.status.clone();
        let Some(search) = &self.search else {
            return status;
        };
        let (decision, obstacles) = (search.decision.lock(), search.obstacles.borrow());
        if decision.stays_out() {
            status.state = MemberState::Left;
        }
        status.decision = decision.needs_person().then(|| decision.to_string());
        let damage = status.damage.iter().map(|damage| match &damage.command {
            Some(command) => format!("{}; without a quorum, run `{command}`", damage.error),
            None => damage.error.clone(),
        });
        let reason = obstacles.explain(&decision, search.raft_port);
        status.troubles = [reason].into_iter().chain(damage).collect();
        let mut obstacles = obstacles.0.clone();
        if let Decision::Wait(WaitReason::StandaloneServers(nodes)) = &*decision {
            obstacles.extend(
                nodes
                    .iter()
                    .map(|it| (it.clone(), JoinObstacle::Standalone)),
            );
        }
        status.obstacles = obstacles
            .iter()
            .map(|(node, it)| (node.to_string(), *it))
            .collect();
        status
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
