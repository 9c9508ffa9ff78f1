//! This server's report about itself: its databases, its Raft members, its disk and its certificate.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ic_observer::reports::member::{
    DatabaseReport, Deployment, Election, MemberReport, RaftReport,
};
use ic_observer::reports::syncs::{SyncTotals, SyncWatch};
use ic_protocol::added_nodes::AddedNodes;
use ic_schemas::IcDatabase;
use ic_view::view::Timestamp;
use ovsdb::Tag;
use ovsdb_net::address::Host;
use ovsdb_net::tls::Tls;
use ovsdb_raft::status::{self as raft, ElectionReason, MemberStatus};
use ovsdb_server::admission::Plaintext;
use ovsdb_server::counters::ErrorKind;
use ovsdb_server::database_handles::DatabaseHandle;
use ovsdb_util::text::os_error_text;

use super::InterconnectionConfig;
use super::host_aliases::HostAliases;
use super::join_wait::{is_loading, join_wait};
use super::raft_report::{NodeOf, not_joined, raft_report, unreachable};
use super::recent_durations::RecentDurations;
use crate::observed_server::ObservedServer;
use crate::open_files;
use crate::transit_switches::agreement::SharedBlockedDeletion;

/// Makes the reports of this server.
pub struct OwnReporter {
    /// The server's address in its cluster, or `None` if the settings have none.
    address: Option<String>,
    /// The machine's host name at startup.
    host_name: String,
    /// The parts of the report that never change.
    fixed: MemberReport,
    servers: Vec<(IcDatabase, Arc<ObservedServer>)>,
    directory: PathBuf,
    tls: Option<Arc<Tls>>,
    blocked_deletion: Arc<SharedBlockedDeletion>,
    syncs: RecentDurations,
    sync_watch: SyncWatch,
    latencies: RecentDurations,
}

impl OwnReporter {
    pub fn new(config: &InterconnectionConfig) -> OwnReporter {
        OwnReporter {
            address: config.nodes.as_ref().map(|(own, _)| own.clone()),
            host_name: host_name(),
            fixed: MemberReport {
                program: config.program.to_owned(),
                deployment: deployment(),
                uses_node_script: uses_node_script(),
                settings: config.shared_settings.clone(),
                ..MemberReport::default()
            },
            servers: config.databases.clone(),
            directory: config.directory.clone(),
            tls: config.tls.clone(),
            blocked_deletion: Arc::clone(&config.blocked_deletion),
            syncs: RecentDurations::default(),
            sync_watch: SyncWatch::default(),
            latencies: RecentDurations::default(),
        }
    }

    /// Returns the keys whose expiry is reported, or `None` if no port uses TLS.
    fn keys(&self) -> Option<Arc<Tls>> {
        let of_rows = || crate::observed_server::first_expiring_keys(&self.servers);
        self.tls.clone().or_else(of_rows)
    }

    /// Returns the server's address in its cluster, or the host name of a standalone server.
    pub fn host(&self) -> String {
        // Prefer the spelling in the member's file, which is the one that the other members know.
        let member = self.members().find_map(|it| Host::of_address(&it.address));
        let member = member.map(|host| host.to_string());
        let address = member.or_else(|| self.address.clone());
        address.unwrap_or_else(|| self.host_name.clone())
    }

    /// Returns the status of this server's cluster members.
    pub fn members(&self) -> impl Iterator<Item = MemberStatus> + '_ {
        let members = self
            .servers
            .iter()
            .filter_map(|(database, server)| server.members.get(database.database()));
        members.map(|member| member.status())
    }

    /// Returns the settings that must match on all members. `allow` differs from an unset `OVN_IC_DB_PLAINTEXT` only
    /// beside `pssl:` rows, and members of 0.12.0 report both as `allow`. So that difference has a name of its own.
    fn shared_settings(&self) -> BTreeMap<String, String> {
        let mut settings = self.fixed.settings.clone();
        let ports = self.servers.iter().filter_map(|(_, it)| it.port.as_ref());
        for plan in ports.map(|port| port.plan()) {
            let value = match plan.plaintext {
                Some(Plaintext::Allow) if plan.rows.has_tls() => "allow",
                None if plan.rows.has_tls() => "unset",
                _ => continue,
            };
            let name = "OVN_IC_DB_PLAINTEXT beside pssl: rows";
            settings.insert(name.to_owned(), value.to_owned());
        }
        settings
    }

    /// Returns the number of southbound transactions that have violated a constraint.
    fn violations(&self) -> u64 {
        let southbound = self
            .servers
            .iter()
            .filter(|(database, _)| *database == IcDatabase::Southbound);
        let kind = ErrorKind::Ovsdb(Tag::ConstraintViolation);
        let counts = southbound.map(|(_, server)| server.service.counters().errors.get(kind));
        counts.sum()
    }

    /// Returns the report, without the free space and the observer's additions. Its list of unreachable ports contains
    /// only Raft ports.
    pub fn report(&mut self, now: Timestamp, aliases: &HostAliases) -> MemberReport {
        let node_of = |host: &str| aliases.canonical(host);
        let handles: Vec<DatabaseHandle> = self
            .servers
            .iter()
            .filter_map(|(database, server)| server.databases.get(database.database()))
            .collect();
        let files = || handles.iter().filter_map(DatabaseHandle::file);
        let syncs = files().map(|(_, file)| file.syncs.values());
        let syncs = self.syncs.percentile_99(now, syncs);
        let totals = files().fold(SyncTotals::default(), |totals, (_, file)| {
            let syncs = file.syncs.values();
            SyncTotals {
                count: totals.count.saturating_add(syncs.count),
                time: totals.time.saturating_add(syncs.sum),
                wait: totals.wait.max(file.disk_wait()),
            }
        });
        let slow_syncs = self.sync_watch.update(now, totals);
        let latencies = self.servers.iter().filter_map(|(database, server)| {
            let database = server.service.database(database.database())?;
            Some(database.counters().latency.values())
        });
        let latency = self.latencies.percentile_99(now, latencies);
        let loads = self
            .servers
            .iter()
            .filter_map(|(database, server)| server.service.load(database.database()));
        let transactions = loads.map(|load| load.transactions.minute).sum();
        let stalled = handles.iter().find(|handle| handle.is_disk_stalled());
        let loss = files().find_map(|(_, file)| Some(file.loss()?.to_string()));
        let failure = || {
            let mut all = stalled.into_iter().chain(&handles);
            all.find_map(|it| it.write_failure())
        };
        let keys = self.keys().map(|tls| tls.current());
        let certificate = keys.as_ref().map(|keys| keys.certificate());
        let timestamp = |seconds: i64| u64::try_from(seconds).ok()?.checked_mul(1000);
        MemberReport {
            host: self.host(),
            time: now,
            databases: self
                .servers
                .iter()
                .map(|(database, server)| database_report(*database, server, &node_of))
                .collect(),
            disk_failure: loss.or_else(failure),
            is_disk_stalled: stalled.is_some(),
            displacement: files()
                .find_map(|(path, file)| Some(file.displacement(path)?.to_string())),
            restorations: files().map(|(_, file)| file.restorations.get()).sum(),
            unsynced_directory: ovsdb_file::unsynced_directory()
                .map(|(directory, error)| (absolute(directory), os_error_text(error))),
            blocked_deletion: self.blocked_deletion.lock().clone(),
            sync: syncs,
            slow_syncs,
            latency,
            transactions: per_second(transactions),
            open_files: open_files::count().zip(open_files::limit()),
            client_files: Some(open_files::of_clients()),
            certificate_begin: certificate.and_then(|own| timestamp(own.not_before)),
            certificate_end: certificate.and_then(|own| timestamp(own.not_after)),
            unreachable: self
                .members()
                .flat_map(|member| unreachable(&member, &node_of))
                .collect(),
            listen_error: self
                .servers
                .iter()
                .find_map(|(_, it)| it.port.as_ref()?.address_error()),
            violations: self.violations(),
            expected_by: self
                .servers
                .iter()
                .find_map(|(_, it)| it.expected_by.get().cloned()),
            directory: absolute(&self.directory),
            certificate_file: self
                .keys()
                .map_or_else(String::new, |tls| absolute(tls.certificate_file())),
            elections: handles.iter().filter_map(|it| election(now, it)).collect(),
            settings: self.shared_settings(),
            ..self.fixed.clone()
        }
    }
}

fn database_report(
    database: IcDatabase,
    server: &ObservedServer,
    node_of: NodeOf<'_>,
) -> DatabaseReport {
    let name = database.database();
    let served = server.service.database(name);
    let added = served
        .as_ref()
        .map(|it| AddedNodes::of(&it.committed().version));
    let version = served.map(|served| served.committed().version.schema().version.clone());
    let changes = server.service.load(name).map(|load| load.changes.minute);
    let member = server.members.get(name).map(|member| member.status());
    if member.as_ref().is_some_and(is_loading) {
        return DatabaseReport {
            name: name.to_owned(),
            ..DatabaseReport::default()
        };
    }
    let damage = member.as_ref().and_then(|member| member.damage.clone());
    let handle = server.databases.get(name);
    let node = match &handle {
        Some(DatabaseHandle::Member(member)) => member.node(),
        _ => None,
    };
    let raft = member.as_ref().map(|member| RaftReport {
        hand_over_failure: server.service.hand_over_failure(),
        not_joined: not_joined(member, &added.unwrap_or_default()),
        ..raft_report(member, node.map(Arc::as_ref), node_of)
    });
    DatabaseReport {
        repair: damage.as_ref().and_then(|damage| damage.command.clone()),
        damage: damage.map(|damage| damage.error),
        name: name.to_owned(),
        tls: server.tls_check.report(&server.service),
        schema_version: version.unwrap_or_default(),
        changes: per_second(changes.unwrap_or(0)),
        raft,
        waiting: member.as_ref().and_then(join_wait),
        decision: member.and_then(|member| member.decision),
    }
}

/// Returns the election that has made this server the leader of a database. `None` if it is not the leader, got the
/// leadership by a transfer, or has known no other leader, as at the first start of a cluster.
fn election(now: Timestamp, handle: &DatabaseHandle) -> Option<Election> {
    let DatabaseHandle::Member(member) = handle else {
        return None;
    };
    let node = member.node()?;
    let status = node.status();
    let election = status.election?;
    let has_replaced_leader = status.role == raft::Role::Leader
        && election.reason == ElectionReason::Timeout
        && node.counters().leader_changes.get() > 1;
    has_replaced_leader.then_some(Election {
        database: status.name,
        term: status.term,
        time: now.saturating_sub(election.won?),
    })
}

/// Makes a path absolute, so that a suggested command works from any directory.
fn absolute(path: &Path) -> String {
    let absolute = std::path::absolute(path);
    ovsdb_util::text::path(absolute.as_deref().unwrap_or(path))
}

/// Guesses from the environment how this server is deployed.
fn deployment() -> Deployment {
    let is_set = |variable| std::env::var_os(variable).is_some();
    let markers = ["/.dockerenv", "/run/.containerenv"];
    if is_set("KUBERNETES_SERVICE_HOST") {
        Deployment::Pod
    } else if is_set("NOTIFY_SOCKET") && is_set("INVOCATION_ID") {
        Deployment::Service
    } else if markers.iter().any(|marker| Path::new(marker).exists()) {
        Deployment::Container
    } else {
        Deployment::Unknown
    }
}

/// Returns whether `ovn-ic-db-node` manages this server: its container and the package's unit name these files.
fn uses_node_script() -> bool {
    std::env::var_os("OVN_IC_DB_CONFIG")
        .is_some_and(|file| file == "/etc/ovn/ovn-ic-db.env" || file == "/etc/default/ovn-ic-db")
}

fn host_name() -> String {
    let system = rustix::system::uname();
    let name = system.nodename().to_string_lossy().into_owned();
    if name.is_empty() {
        "localhost".to_owned()
    } else {
        name
    }
}

/// Converts a count per minute to a rate per second.
fn per_second(in_minute: u64) -> f64 {
    f64::from(u32::try_from(in_minute).unwrap_or(u32::MAX)) / 60.0
}
