//! Identifies the `ovn-ic` sessions among all client sessions, and the clients that disconnected right away.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ic_guard::judge::SHARED_WORK_LOCK;
use ic_guard::rules::Mode;
use ic_observer::reports::clients::{HostFailure, Rejection, Session, Side, Visit};
use ic_schemas::IcDatabase;
use ic_view::view::Timestamp;
use ovsdb_net::failed_hosts;
use ovsdb_net::peer::LOCAL_SOCKET;
use ovsdb_server::report::behavior::Behavior;
use ovsdb_server::server_database;
use ovsdb_server::service::ClientSession;

use super::follow::session_number;
use super::host_aliases::HostAliases;
use super::milliseconds;
use super::moving_sessions::{MATCH_TIME, count_moves_once};
use crate::observed_server::ObservedServer;

/// The tables that each release of `ovn-ic` monitors.
const NORTHBOUND_TABLES: &[&str] = &["Transit_Switch"];
const SOUTHBOUND_TABLES: &[&str] = &["Availability_Zone", "Gateway", "Port_Binding", "Route"];

/// A southbound table that came with OVN 26.09, the first release whose `ovn-ic` has two southbound sessions.
const TABLE_OF_TWO_SESSIONS: &str = "Address_Set";

/// Errors of a transaction that has only lost a race.
const RACES: &[&str] = &["timed out", "aborted", "not owner"];

/// Maximum duration of a session that only checks the server's role. A longer session counts as having stayed.
const MAX_ROLE_CHECK_TIME: Duration = Duration::from_secs(6);

/// Minimum duration of a session whose client is taken to have waited for a reply. An `ovn-ic` answers the first replies
/// at once, and by default waits for 10 s.
const MIN_WAIT_FOR_REPLY: Duration = Duration::from_secs(8);

/// Reads the sessions of both databases.
pub struct SessionReader {
    /// Each database's server, and the end of the last session that was read.
    servers: Vec<(IcDatabase, Arc<ObservedServer>, Instant)>,
}

impl SessionReader {
    pub fn new(servers: &[(IcDatabase, Arc<ObservedServer>)]) -> SessionReader {
        let (servers, now) = (servers.iter(), Instant::now());
        let servers = servers.map(|(database, it)| (*database, Arc::clone(it), now));
        SessionReader {
            servers: servers.collect(),
        }
    }

    /// Returns the open sessions of `ovn-ic`, and those that are moving to another member.
    pub fn open(&self, now: Timestamp) -> Vec<Session> {
        let mut sessions = Vec::new();
        for (database, server, _) in &self.servers {
            let mut open = server.service.open_sessions();
            server.tls_check.note_sessions(now, &open);
            open.retain(|session| is_ovn_ic(*database, &session.behavior));
            let instant = Instant::now();
            let recently = instant.checked_sub(MATCH_TIME).unwrap_or(instant);
            let ended = server.service.sessions_ended_after(recently).into_iter();
            let open = count_moves_once(open, ended.map(|(_, it)| it), instant);
            // Only an enforced rule is evidence of a session's zone. Until then the rule may be wrong, which
            // `guard enforce` must be able to detect.
            let is_enforced = server.guard.rules().mode() == Mode::Enforce;
            sessions.extend(open.into_iter().map(|session| {
                let caller = is_enforced.then(|| server.guard.identity_of(session.id));
                let zones = caller.flatten().map(|caller| caller.zones);
                let locks = || server.service.lock_status(session.id).held;
                Session {
                    owns_lock: session.behavior.has_requested_lock
                        && locks().iter().any(|it| it == SHARED_WORK_LOCK),
                    ..describe(now, *database, session, zones.unwrap_or_default())
                }
            }));
        }
        sessions
    }

    /// Returns the visits that have ended since the last call. Records a host failure for each session that missed a
    /// reply.
    pub fn visits(&mut self, now: Timestamp) -> Vec<Visit> {
        let mut visits = Vec::new();
        for (database, server, read) in &mut self.servers {
            for (end, session) in server.service.sessions_ended_after(*read) {
                *read = end.max(*read);
                if has_missed_reply(*database, &session) {
                    let host = session.host.clone();
                    failed_hosts::Caller { host, port: 0 }.failed(HostFailure::UNREAD_REPLY);
                }
                visits.extend(visit(*database, session, time_of(now, end)));
            }
        }
        visits
    }
}

/// Returns whether a client disconnected long after the server answered its first monitor request, without a further
/// request. A client that has read the reply either monitors the database or disconnects at once. A client that is
/// still waiting sends only a probe.
fn has_missed_reply(database: IcDatabase, session: &ClientSession) -> bool {
    let behavior: &Behavior = &session.behavior;
    behavior.has_accepted_role.is_some()
        && behavior.monitor(server_database::NAME).is_some()
        && behavior.monitor(database.database()).is_none()
        && session.age >= MIN_WAIT_FOR_REPLY
        && session.host != LOCAL_SOCKET
}

/// Returns whether an ended session's client accepted or rejected this server, or `None` if the session does not tell.
fn visit(database: IcDatabase, session: ClientSession, time: Timestamp) -> Option<Visit> {
    let behavior = &session.behavior;
    let is_other_client = behavior.monitor(server_database::NAME).is_none();
    let has_stayed = match is_other_client {
        true => behavior.has_accepted_role? || session.age > MAX_ROLE_CHECK_TIME,
        false if behavior.monitor(database.database()).is_some() => true,
        false if behavior.has_accepted_role == Some(false) => false,
        // The client gave up waiting for a reply, or the server has closed the session.
        false => return None,
    };
    // A tool on this node, such as a probe, cannot be given the address of the leader.
    (session.host != LOCAL_SOCKET).then_some(Visit {
        side: side(database),
        has_stayed,
        is_other_client,
        is_handed_over: behavior.via.is_some(),
        duration: session.age,
        host: session.host,
        time,
    })
}

/// Returns the last failure of each host at any port.
pub fn failures(now: Timestamp, aliases: &HostAliases) -> Vec<HostFailure> {
    let failures = failed_hosts::all().into_iter();
    let failures = failures.map(|(host, failure)| HostFailure {
        node_name: aliases.name_of(&host),
        host,
        port: failure.port,
        reason: failure.reason,
        count: failure.count,
        first: time_of(now, failure.first),
        last: time_of(now, failure.last),
    });
    failures.collect()
}

fn side(database: IcDatabase) -> Side {
    match database {
        IcDatabase::Northbound => Side::Northbound,
        IcDatabase::Southbound => Side::Southbound,
    }
}

fn time_of(now: Timestamp, instant: Instant) -> Timestamp {
    now.saturating_sub(milliseconds(instant.elapsed()))
}

/// Returns whether a session belongs to an `ovn-ic`.
///
/// `ovsdb-client` and the libraries for Go and Python choose other monitor IDs, a relay lists no columns, and
/// `ovn-ic-sbctl` is not change-aware.
pub fn is_ovn_ic(database: IcDatabase, behavior: &Behavior) -> bool {
    let needed = match database {
        IcDatabase::Northbound => NORTHBOUND_TABLES,
        IcDatabase::Southbound => SOUTHBOUND_TABLES,
    };
    let has_tables = behavior.monitor(database.database()).is_some_and(|it| {
        let has = |table: &&str| it.tables.iter().any(|other| other == table);
        needed.iter().all(has)
    });
    has_tables && behavior.is_change_aware
}

fn describe(
    now: Timestamp,
    database: IcDatabase,
    session: ClientSession,
    zones: Vec<String>,
) -> Session {
    let behavior = &session.behavior;
    // Every ovn-ic transaction has a comment with an `AZ NAME` line.
    let mut lines = behavior.comment.lines();
    let claimed_zone = lines.find_map(|line| line.strip_prefix("AZ "));
    let rejection = behavior.rejection.as_ref();
    let rejection = rejection.filter(|it| !RACES.contains(&it.error.as_str()));
    let southbound = behavior.monitor(IcDatabase::Southbound.database());
    let mut tables = southbound.iter().flat_map(|monitor| &monitor.tables);
    Session {
        id: session_number(database, session.id),
        side: side(database),
        since: now.saturating_sub(milliseconds(session.age)),
        zones,
        claimed_zone: claimed_zone.map(str::to_owned),
        rejection: rejection.map(|rejection| Rejection {
            error: rejection.error.clone(),
            details: rejection.details.clone(),
            count: rejection.count,
            first: time_of(now, rejection.first),
            last: time_of(now, rejection.last),
        }),
        is_one_of_two: tables.any(|table| table == TABLE_OF_TWO_SESSIONS),
        is_for_lock: behavior.has_requested_lock,
        owns_lock: false,
        knows_roll_call: behavior.monitors.iter().any(|it| it.has_counter),
        via: behavior.via.clone(),
        host: session.host,
    }
}

#[cfg(test)]
mod tests {
    use ovsdb_server::report::behavior::LibraryMonitor;

    use super::*;

    #[test]
    fn only_a_client_that_waits_after_the_role_has_missed_a_reply() {
        let has_missed = |seconds, databases: &[&str], has_accepted_role| {
            let monitor = |database: &&str| LibraryMonitor {
                database: (*database).to_owned(),
                tables: Vec::new(),
                has_counter: false,
            };
            let session = ClientSession {
                id: 1,
                host: "192.0.2.1".to_owned(),
                uses_tls: false,
                age: Duration::from_secs(seconds),
                behavior: Arc::new(Behavior {
                    monitors: databases.iter().map(monitor).collect(),
                    has_accepted_role,
                    ..Behavior::default()
                }),
            };
            has_missed_reply(IcDatabase::Southbound, &session)
        };
        assert!(has_missed(10, &["_Server"], Some(true)));
        assert!(!has_missed(0, &["_Server"], Some(false)), "a refusal");
        assert!(!has_missed(10, &["_Server"], None), "a late reply");
        assert!(!has_missed(
            10,
            &["_Server", "OVN_IC_Southbound"],
            Some(true)
        ));
    }

    #[test]
    fn tools_are_not_counted() {
        let database = IcDatabase::Southbound;
        let daemon = Behavior {
            monitors: vec![LibraryMonitor {
                database: database.database().to_owned(),
                tables: SOUTHBOUND_TABLES.iter().map(|&it| it.to_owned()).collect(),
                has_counter: false,
            }],
            is_change_aware: true,
            ..Behavior::default()
        };
        assert!(is_ovn_ic(database, &daemon));
        assert!(!is_ovn_ic(IcDatabase::Northbound, &daemon));
        let changes: [fn(&mut Behavior); 3] = [
            |ovsdb_client| ovsdb_client.monitors.clear(),
            |relay| relay.monitors[0].tables.clear(),
            |sbctl| sbctl.is_change_aware = false,
        ];
        for change in changes {
            let mut other = daemon.clone();
            change(&mut other);
            assert!(!is_ovn_ic(database, &other), "{other:?}");
        }
    }
}
