//! Turns clients away from an empty standalone server that runs where a cluster expects a member.
//!
//! This happens when a replacement host starts before it has the cluster's settings. All zones know its address, and
//! the [hold](crate::hold) cannot protect a zone whose `ovn-ic` restarts. The members call [`EXPECTED`] when they
//! notice such a server. From then on it reports itself as a member that has not joined yet, so OVN's clients move on
//! to their next address.
//!
//! Only a member with a quorum counts. Without one, it may be a leftover of a cluster that this server has succeeded.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use ic_bootstrap::ClusterData;
use ic_files::hold_mark;
use ic_observer::reports::member::MemberReport;
use ic_protocol::methods::EXPECTED;
use ic_schemas::IcDatabase;
use ic_settings::switches::DesiredSwitches;
use ovsdb_engine::Version;
use ovsdb_server::database_handles::DatabaseHandle;
use ovsdb_server::program_methods::MethodHandler;
use ovsdb_server::server_database::{Model, Status};
use serde_json::Value;

use crate::member::own_contents::cluster_data;
use crate::observed_server::ObservedServer;

type Servers = [(IcDatabase, Arc<ObservedServer>)];

/// The parameters of [`EXPECTED`] with which a member states that it has a quorum.
pub(crate) const WITH_QUORUM: &str = r#"[{"quorum":true}]"#;

/// Returns whether this node serves both databases as a member with a quorum.
fn has_quorum(servers: &Servers) -> bool {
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

/// Returns the hosts that must not run an empty standalone server. `others` are all other nodes, members or not.
pub(crate) fn expected_hosts<'a>(
    members: &'a BTreeSet<String>,
    others: &'a BTreeSet<String>,
    has_zones: bool,
) -> &'a BTreeSet<String> {
    // Zones also use the addresses of nodes that have not joined yet. But a cluster without zones may itself be the
    // stray one, so it expects only its own members.
    if has_zones && !members.is_empty() {
        others
    } else {
        members
    }
}

/// Both sides of the fence: a member decides whom to call, and a blank host obeys the call.
pub(crate) struct Fence {
    servers: Box<Servers>,
    /// The transit switches that this server generates.
    switches: DesiredSwitches,
}

impl Fence {
    pub(crate) fn new(servers: &Servers, switches: DesiredSwitches) -> Arc<Fence> {
        Arc::new(Fence {
            servers: servers.into(),
            switches,
        })
    }

    /// Returns whether this node calls [`EXPECTED`] at an expected host that has sent this report.
    pub(crate) fn should_call(&self, report: &MemberReport) -> bool {
        report.is_standalone() && has_quorum(&self.servers)
    }

    /// Returns a handler that answers [`EXPECTED`], and passes other calls on.
    pub(crate) fn answer_before(self: &Arc<Self>, others: MethodHandler) -> MethodHandler {
        let fence = Arc::clone(self);
        Arc::new(move |call| {
            if call.method != EXPECTED {
                return others(call);
            }
            if !call.may_write {
                return Err("not allowed: the client may only read".to_owned());
            }
            let params: Value = serde_json::from_str(&call.params).unwrap_or_default();
            if params[0]["quorum"] == true {
                fence.raise(&call.host);
            }
            Ok(Bytes::from_static(b"{}"))
        })
    }

    /// Returns whether this host is blank, and still serves zones.
    fn may_be_fenced(&self) -> bool {
        self.servers.iter().all(|(database, server)| {
            server.expected_by.get().is_none() && is_blank(*database, server, &self.switches)
        })
    }

    /// Turns zones away from now on, if this host is blank.
    fn raise(&self, member: &str) {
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
        hold_mark::was_created_empty(version)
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
