//! Checks whether the server is alive and ready, for `/healthz` and `/readyz`.

use std::sync::atomic::Ordering;

use ic_schemas::IcDatabase;
use ovsdb_raft::status::{MemberState, MemberStatus, Role};

use super::HttpContext;
use crate::observed_server::ObservedServer;

/// The result of checking one database.
#[derive(Debug, PartialEq, Eq)]
pub struct Readiness {
    pub database: &'static str,
    /// Whether the check succeeded.
    pub ready: bool,
    /// The database's state, as text.
    pub state: String,
}

/// Checks whether the server accepts connections on the databases' ports. A database that is loading or waits for its
/// cluster passes this check, as a restart would not help.
pub fn check_liveness(context: &HttpContext) -> Vec<Readiness> {
    let results = context.databases.iter().map(|(database, server)| {
        let lost = server.service.counters().failed_listeners.get();
        Readiness {
            database: database.database(),
            ready: lost == 0,
            state: match lost {
                0 => "accepting connections".to_owned(),
                _ => "a listener has failed".to_owned(),
            },
        }
    });
    results.collect()
}

/// Checks whether clients can use the databases. A clustered database also needs a leader.
pub fn check_readiness(context: &HttpContext) -> Vec<Readiness> {
    let databases = context.databases.iter();
    databases
        .map(|(database, server)| check_database(*database, server))
        .collect()
}

/// Checks whether clients can use one database.
pub fn check_database(database: IcDatabase, server: &ObservedServer) -> Readiness {
    let name = database.database();
    let member = server.members.get(name).map(|member| member.status());
    let served = server.service.database(name).is_some();
    let accepts = server.accepts.load(Ordering::Acquire);
    // Unlike a full disk, a hung disk gives clients no error: they would wait forever.
    let is_stalled = server
        .databases
        .get(name)
        .is_some_and(|it| it.is_disk_stalled());
    let (ready, state) = match is_stalled {
        true => (false, "the disk hangs".to_owned()),
        false if let Some(why) = server.port.as_ref().and_then(|it| it.failure()) => (false, why),
        false if server.expected_by.get().is_some() => (
            false,
            "standalone, where a cluster expects a member".to_owned(),
        ),
        false => describe(served, accepts, member.as_ref()),
    };
    Readiness {
        database: name,
        ready,
        state,
    }
}

/// Returns whether a database is ready, and its state as text. `member` is `None` for a standalone database.
fn describe(served: bool, accepts: bool, member: Option<&MemberStatus>) -> (bool, String) {
    let Some(member) = member else {
        return if served && accepts {
            (true, "serving".to_owned())
        } else {
            (false, "loading".to_owned())
        };
    };
    if member.leader.is_some() && served && accepts {
        let state = match member.role {
            Role::Leader => "serving (leader)",
            _ => "serving (follower)",
        };
        return (true, state.to_owned());
    }
    let mut state = match member.state {
        MemberState::Joining => "waiting to join its cluster",
        MemberState::Left => "has left its cluster",
        MemberState::Failed => "database file cannot be used",
        MemberState::Disconnected => "disconnected from the cluster: no quorum",
        MemberState::Member | MemberState::Leaving if served => "no leader",
        MemberState::Member | MemberState::Leaving => "no data yet",
    }
    .to_owned();
    if !member.troubles.is_empty() {
        state += &format!(" ({})", member.troubles.join("; "));
    }
    (false, state)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ovsdb_raft::entry::ServerId;

    fn member(state: MemberState, leader: Option<u128>) -> MemberStatus {
        MemberStatus {
            state,
            leader: leader.map(ServerId::from_u128),
            ..MemberStatus::joining("D", ServerId::from_u128(1), "tcp:127.0.0.1:6647".to_owned())
        }
    }

    #[test]
    fn standalone_database_is_ready_when_clients_are_accepted() {
        let loading = (false, "loading".to_owned());
        assert_eq!(describe(false, false, None), loading);
        assert_eq!(describe(true, false, None), loading);
        assert_eq!(describe(true, true, None), (true, "serving".to_owned()));
    }

    #[test]
    fn member_is_ready_when_it_has_a_leader() {
        let follower = member(MemberState::Member, Some(2));
        let (ready, state) = describe(true, true, Some(&follower));
        assert!(ready && state == "serving (follower)", "{state}");
        assert!(!describe(false, true, Some(&follower)).0);
        let mut disconnected = member(MemberState::Disconnected, None);
        disconnected.troubles = vec!["10.0.0.2: no answer".to_owned()];
        let (ready, state) = describe(true, true, Some(&disconnected));
        assert!(!ready);
        assert_eq!(
            state,
            "disconnected from the cluster: no quorum (10.0.0.2: no answer)"
        );
        let joining = member(MemberState::Joining, None);
        let (ready, state) = describe(false, true, Some(&joining));
        assert!(!ready && state == "waiting to join its cluster", "{state}");
    }
}
