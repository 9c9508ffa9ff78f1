//! The guard's part of this server's report, and its replies to the `guard` commands.

use std::collections::BTreeSet;
use std::sync::Arc;

use ic_guard::rules::Rules;
use ic_observer::guard::revision;
use ic_observer::reports::guard::{GuardClient, GuardClients, GuardReport};
use ic_observer::reports::member::MemberReport;
use ic_protocol::methods::GUARD;
use ic_schemas::IcDatabase;
use ic_view::view::{Refusal, RefusalKind};
use ovsdb_net::peer::client_host;
use ovsdb_server::program_methods::MethodHandler;

use super::{InterconnectionHandle, json};
use crate::clock::{timestamp, timestamp_of};
use crate::guard;
use crate::observed_server::ObservedServer;

/// A table that each `ovn-ic` monitors.
const ZONE_TABLE: &str = "Availability_Zone";

/// The guards of this server's databases.
#[derive(Clone)]
pub struct Guards(pub Vec<(IcDatabase, Arc<ObservedServer>)>);

impl Guards {
    fn server(&self, database: IcDatabase) -> Option<&ObservedServer> {
        let mut servers = self.0.iter();
        servers.find_map(|(other, server)| (*other == database).then_some(&**server))
    }

    /// Returns the committed rules of a database.
    pub fn rules(&self, database: IcDatabase) -> Arc<Rules> {
        self.server(database)
            .map(|server| server.guard.rules())
            .unwrap_or_default()
    }

    /// Returns the clients that monitor the zones' rows.
    fn clients(&self) -> BTreeSet<GuardClient> {
        let database = IcDatabase::Southbound;
        let Some(server) = self.server(database) else {
            return BTreeSet::new();
        };
        let mut sessions = server.service.open_sessions();
        sessions.retain(|session| {
            let monitor = session.behavior.monitor(database.database());
            monitor.is_some_and(|it| it.tables.iter().any(|table| table == ZONE_TABLE))
        });
        let clients = sessions.into_iter().filter_map(|session| {
            Some(GuardClient {
                certificate: server.guard.identity_of(session.id)?.certificate,
                host: session.host,
            })
        });
        clients.collect()
    }

    /// Returns a handler that answers [`GUARD`], and passes other calls on.
    pub fn answer_before(
        &self,
        others: MethodHandler,
        view: InterconnectionHandle,
    ) -> MethodHandler {
        let guards = self.clone();
        Arc::new(move |call| {
            if call.method != GUARD {
                return others(call);
            }
            let mut clients = guards.clients();
            clients.extend(view.observer().clients_of_other_members(timestamp()));
            let mut publishers = view.publishers().list(timestamp());
            publishers.extend(view.observer().publishers_of_other_members(timestamp()));
            json(&GuardClients {
                publishers: publishers.into_iter().collect(),
                revision: revision(&guards.rules(IcDatabase::Southbound)),
                clients: clients.into_iter().collect(),
            })
        })
    }

    /// Returns the guard's part of this server's report. The other parts of `report` must be complete.
    pub fn report(&self, report: &MemberReport) -> GuardReport {
        let mut unguarded = BTreeSet::new();
        for ((_, server), database) in self.0.iter().zip(&report.databases) {
            // Skip disconnected members, because it is unknown which program they run.
            let members = database.raft.iter().flat_map(|raft| &raft.members);
            let connected = members.filter(|member| !member.disconnected);
            let without_guard = server.guard.members_without_guard();
            let without_guard: Vec<String> =
                without_guard.iter().map(|it| client_host(it)).collect();
            let hosts = connected.map(|member| member.host.clone());
            unguarded.extend(hosts.filter(|host| without_guard.contains(host)));
        }
        let refusals = self
            .0
            .iter()
            .flat_map(|(_, server)| server.guard.refusals());
        GuardReport {
            has_guard: true,
            refusals: refusals.map(shown_refusal).collect(),
            clients: self.clients().into_iter().collect(),
            publishers: Vec::new(),
            unguarded_members: unguarded.into_iter().collect(),
        }
    }
}

fn shown_refusal(refusal: guard::Refusal) -> Refusal {
    Refusal {
        kind: match refusal.kind {
            guard::RefusalKind::Connection => RefusalKind::Connection,
            guard::RefusalKind::Write => RefusalKind::Write,
            guard::RefusalKind::Raft => RefusalKind::Raft,
        },
        host: refusal.address.to_string(),
        certificate: refusal.certificate,
        zones: refusal.zones,
        owner: refusal.owner,
        what: refusal.what,
        enforced: refusal.is_enforced,
        count: refusal.count,
        first: timestamp_of(refusal.first),
        last: timestamp_of(refusal.last),
    }
}
