//! `/metrics`: collects the values of all metrics for each request.

mod catalogue;
mod clients;
mod data;
mod exposition;
mod file;
mod guard;
mod interconnection;
mod process;
mod raft;
mod tunnels;

use std::time::{SystemTime, UNIX_EPOCH};

use ic_schemas::IcDatabase;
use ic_view::view::Member;
use ovsdb_net::tls::KeySet;
use ovsdb_server::database_handles::DatabaseHandle;

use self::exposition::{Exposition, float};
use super::{HttpContext, readiness};
use crate::observed_server::ObservedServer;

/// Returns all metrics in Prometheus's text format.
///
/// # Errors
/// If a metric is invalid.
pub fn text(context: &HttpContext) -> prometheus::Result<String> {
    let mut exposition = Exposition::default();
    exposition.number(&catalogue::BUILD_INFO, &[env!("CARGO_PKG_VERSION")], 1);
    let keys_of_rows = || crate::observed_server::first_expiring_keys(&context.databases);
    if let Some(tls) = context.tls.clone().or_else(keys_of_rows) {
        add_certificates(&mut exposition, &tls.current());
    }
    process::add(&mut exposition);
    let backups = context
        .interconnection
        .as_ref()
        .map(|handle| handle.backups());
    if let Some(time) = backups.and_then(|backups| backups.last) {
        exposition.number(&catalogue::LAST_BACKUP, &[], time / 1000);
    }
    let current = context
        .interconnection
        .as_ref()
        .filter(|it| it.check_current().is_ok());
    let view = current.map(|handle| handle.view());
    if let Some(view) = &view {
        interconnection::add(&mut exposition, view);
    }
    let members = view.as_ref().map_or(&[][..], |view| &view.members);
    if let Some((_, server)) = context.databases.first() {
        clients::add_memory(&mut exposition, server.service.memory());
    }
    for (database, server) in &context.databases {
        add_database(&mut exposition, *database, server, members);
    }
    exposition.text()
}

/// Adds the expiry times of the certificates in use.
fn add_certificates(exposition: &mut Exposition, keys: &KeySet) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let now = now.map_or(0, |now| i64::try_from(now.as_secs()).unwrap_or(i64::MAX));
    let authority = keys.next_authority_to_expire(now);
    for (metric, time) in [
        (
            &catalogue::CERTIFICATE_EXPIRY,
            Some(keys.certificate().not_after),
        ),
        (&catalogue::CERTIFICATE_DUE, Some(keys.renewal_due())),
        (
            &catalogue::AUTHORITY_EXPIRY,
            authority.map(|ca| ca.not_after),
        ),
    ] {
        if let Some(time) = time {
            exposition.add(metric, &[], float(u64::try_from(time).unwrap_or(0)));
        }
    }
}

fn add_database(
    exposition: &mut Exposition,
    database: IcDatabase,
    server: &ObservedServer,
    members: &[Member],
) {
    let name = database.database();
    let ready = readiness::check_database(database, server).ready;
    exposition.flag(&catalogue::READY, &[name], ready);
    let handle = server.databases.get(name);
    if let Some(database) = data::add(exposition, name, &server.service) {
        clients::add_transactions(exposition, name, &database);
    }
    clients::add_sessions(exposition, name, &server.service);
    guard::add_refusals(exposition, name, &server.guard);
    if let Some(handle) = &handle {
        file::add(exposition, name, handle);
    }
    if let Some(member) = server.members.get(name) {
        raft::add_status(exposition, name, &member.status(), members);
    }
    if let Some(DatabaseHandle::Member(member)) = &handle
        && let Some(node) = member.node()
    {
        raft::add_counters(exposition, name, node);
    }
}
