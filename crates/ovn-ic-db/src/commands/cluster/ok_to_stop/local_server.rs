//! Tells a script whether the question applies to this node. The exit status cannot: a stopped server shares it with one
//! that hangs, and a standalone server with a member that has lost its quorum.

use ic_schemas::IcDatabase;
use ic_settings::Environment;
use ovsdb_net::peer::client_host;
use ovsdb_raft::status::MemberStatus;
use serde::Serialize;

use crate::commands::cluster::local_members::{LocalMembers, NoServer, Standalone, canonical};
use crate::commands::cluster::quorum::has_connected;

/// What runs on this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ServerState {
    Stopped,
    Standalone,
    Clustered,
}

/// Returns what serves both databases on this node, or `None` if that is unknown or differs.
pub async fn state(local: &LocalMembers) -> Option<ServerState> {
    let [northbound, southbound] = IcDatabase::BOTH.map(|it| state_of(local, it));
    let (northbound, southbound) = tokio::join!(northbound, southbound);
    northbound.filter(|_| northbound == southbound)
}

async fn state_of(local: &LocalMembers, database: IcDatabase) -> Option<ServerState> {
    let Err(error) = local.status(database).await else {
        return Some(ServerState::Clustered);
    };
    if error.is::<Standalone>() {
        return Some(ServerState::Standalone);
    }
    let is_absent = error.downcast_ref::<NoServer>()?.is_certain;
    (is_absent && !is_connected_to_others(local, database).await).then_some(ServerState::Stopped)
}

/// Returns whether another member has a connection from this node, whose sockets are then merely in another directory.
async fn is_connected_to_others(local: &LocalMembers, database: IcDatabase) -> bool {
    let Some(own) = Environment::of_process().get("LOCAL_IP") else {
        return false;
    };
    let own = canonical(&own.to_string_lossy());
    let sees_this_node = |status: &MemberStatus| {
        let mut servers = status.servers.iter();
        servers
            .any(|it| canonical(&client_host(&it.address)) == own && has_connected(status, it.id))
    };
    let is_seen = |statuses: &[MemberStatus]| statuses.iter().any(sees_this_node);
    is_seen(&local.others(database, is_seen).await)
}
