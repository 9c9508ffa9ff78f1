//! Turns clients away from an empty standalone server that runs where a cluster expects a member.
//!
//! This happens when a replacement host starts before it has the cluster's settings. All zones know its address, and
//! the [hold](crate::hold) cannot protect a zone whose `ovn-ic` restarts. The members call [`EXPECTED`] when they
//! notice such a server. From then on it reports itself as a member that has not joined yet, so OVN's clients move on
//! to their next address.

use std::sync::Arc;

use bytes::Bytes;
use ic_bootstrap::ClusterData;
use ic_files::empty_mark;
use ic_protocol::methods::EXPECTED;
use ic_schemas::IcDatabase;
use ic_settings::switches::DesiredSwitches;
use ovsdb_engine::Version;
use ovsdb_server::program_methods::MethodHandler;
use ovsdb_server::server_database::{Model, Status};

use crate::member::own_contents::cluster_data;
use crate::observed_server::ObservedServer;

type Servers = [(IcDatabase, Arc<ObservedServer>)];

/// Returns a handler that answers [`EXPECTED`], and passes other calls on.
pub(crate) fn answer_before(
    servers: &Servers,
    switches: DesiredSwitches,
    others: MethodHandler,
) -> MethodHandler {
    let servers: Box<Servers> = servers.into();
    Arc::new(move |call| {
        if call.method != EXPECTED {
            return others(call);
        }
        if !call.may_write {
            return Err("not allowed: the client may only read".to_owned());
        }
        if servers
            .iter()
            .all(|(it, server)| is_blank(*it, server, &switches))
        {
            for (database, server) in &servers {
                stand_back(*database, server, &call.host);
            }
        }
        Ok(Bytes::from_static(b"{}"))
    })
}

/// Returns whether a database is standalone and has nothing of value. Southbound rows do not count, as even a zone that is
/// held back writes them.
fn is_blank(database: IcDatabase, server: &ObservedServer, switches: &DesiredSwitches) -> bool {
    let name: &str = database.database();
    let is_new = |version: &Version| {
        empty_mark::value(version).is_some()
            && !empty_mark::is_of_backup(version)
            && cluster_data(version, switches) == ClusterData::GeneratedSwitches
    };
    server.members.get(name).is_none()
        && (server.service.database(name))
            .is_some_and(|it| database == IcDatabase::Southbound || is_new(&it.committed().version))
}

fn stand_back(database: IcDatabase, server: &ObservedServer, member: &str) {
    if server.expected_by.set(member.to_owned()).is_err() {
        return;
    }
    let db: &str = database.short();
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
