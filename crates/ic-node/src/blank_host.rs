//! Turns clients away from an empty standalone server that runs where a cluster expects a member.
//!
//! This happens when a replacement host starts before it has the cluster's settings. All zones know its address, and
//! the [hold](crate::hold) cannot protect a zone whose `ovn-ic` restarts. The members call [`EXPECTED`] when they
//! notice such a server. From then on it reports itself as a member that has not joined yet, so OVN's clients move on
//! to their next address.
//!
//! Only a member with a quorum counts. Without one, it may be a leftover of a cluster that this server has succeeded.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use ic_bootstrap::ClusterData;
use ic_files::empty_mark;
use ic_protocol::methods::EXPECTED;
use ic_schemas::IcDatabase;
use ic_settings::switches::DesiredSwitches;
use ovsdb_engine::Version;
use ovsdb_server::database_handles::DatabaseHandle;
use ovsdb_server::program_methods::MethodHandler;
use ovsdb_server::server_database::{Model, Status};
use serde_json::Value;
use tokio::sync::Semaphore;

use crate::member::own_contents::cluster_data;
use crate::observed_server::ObservedServer;
use crate::view::peers::is_connected_member;

pub(crate) type Servers = [(IcDatabase, Arc<ObservedServer>)];

/// The parameters of [`EXPECTED`] with which a member states that it [has a quorum](has_quorum).
pub(crate) const WITH_QUORUM: &str = r#"[{"quorum":true}]"#;
/// Maximum number of callers that are asked for their quorum at a time. Further calls are ignored; members repeat them.
const MAX_QUERIES: usize = 8;

/// Returns whether this node serves both databases as a member with a quorum.
pub(crate) fn has_quorum(servers: &Servers) -> bool {
    servers.iter().all(|(database, server)| {
        let Some(DatabaseHandle::Member(member)) = server.databases.get(database.database()) else {
            return false;
        };
        // A member notices a lost quorum only after an election timer, but a closed connection at once.
        let is_connected = member.leadership().borrow().connected;
        is_connected
            && member.node().is_some_and(|node| {
                node.connected_members().unwrap_or_default().len() * 2 > node.members().len()
            })
    })
}

/// Returns a handler that answers [`EXPECTED`], and passes other calls on.
pub(crate) fn answer_before(
    servers: &Servers,
    switches: DesiredSwitches,
    client_ports: [u16; 2],
    others: MethodHandler,
) -> MethodHandler {
    let host = Arc::new(LocalHost {
        servers: servers.into(),
        switches,
    });
    let queries = Arc::new(Semaphore::new(MAX_QUERIES));
    Arc::new(move |call| {
        if call.method != EXPECTED {
            return others(call);
        }
        if !call.may_write {
            return Err("not allowed: the client may only read".to_owned());
        }
        let params: Value = serde_json::from_str(&call.params).unwrap_or_default();
        if params[0]["quorum"] == true {
            host.fence(&call.host);
        } else if host.may_be_fenced()
            && call.host.parse::<IpAddr>().is_ok()
            && let Ok(permit) = Arc::clone(&queries).try_acquire_owned()
        {
            // Version 0.4.0 calls with or without a quorum, so the caller has to be asked.
            let (host, member) = (Arc::clone(&host), call.host.clone());
            tokio::spawn(async move {
                if is_connected_member(&member, client_ports).await {
                    host.fence(&member);
                }
                drop(permit);
            });
        }
        Ok(Bytes::from_static(b"{}"))
    })
}

struct LocalHost {
    servers: Box<Servers>,
    switches: DesiredSwitches,
}

impl LocalHost {
    /// Returns whether this host is blank, and still serves zones.
    fn may_be_fenced(&self) -> bool {
        self.servers.iter().all(|(database, server)| {
            server.expected_by.get().is_none() && is_blank(*database, server, &self.switches)
        })
    }

    /// Turns zones away from now on, if this host is blank.
    fn fence(&self, member: &str) {
        if self.may_be_fenced() {
            for (database, server) in &self.servers {
                stand_back(*database, server, member);
            }
        }
    }
}

/// Returns whether a database is standalone and has nothing of value. Southbound rows do not count, as even a zone that is
/// held back writes them.
fn is_blank(database: IcDatabase, server: &ObservedServer, switches: &DesiredSwitches) -> bool {
    let name = database.database();
    let is_new = |version: &Version| {
        empty_mark::value(version).is_some()
            && !empty_mark::is_of_backup(version)
            && cluster_data(version, switches) == ClusterData::GeneratedSwitches
    };
    server.members.get(name).is_none()
        && server
            .service
            .database(name)
            .is_some_and(|it| database == IcDatabase::Southbound || is_new(&it.committed().version))
}

fn stand_back(database: IcDatabase, server: &ObservedServer, member: &str) {
    if server.expected_by.set(member.to_owned()).is_err() {
        return;
    }
    let db = database.short();
    tracing::error!(
        db,
        "serving no zones: this server is empty and standalone, but the cluster of {member} expects a member here; \
         restart it with that cluster's NODE_IPS and its own LOCAL_IP"
    );
    let status: Status = Status {
        model: Model::Clustered,
        connected: false,
        leader: false,
        schema: None,
        cluster: None,
        server: None,
        index: None,
    };
    if let Err(error) = server.service.set_status(database.database(), &status) {
        tracing::error!(db, "cannot update the database's row in _Server: {error}");
    }
}
