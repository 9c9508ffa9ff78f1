//! Decides which members answer, and whether the cluster keeps its quorum without one of them.

use std::time::Duration;

use anyhow::bail;
use ic_view::view::{Impairment, Member};
use ovsdb_net::peer::client_host;
use ovsdb_raft::entry::ServerId;
use ovsdb_raft::status::{MemberStatus, Role, ServerStatus};

use super::local_members::canonical;

/// Time without a message after which a leader counts a member as absent, in election timers.
const MAX_SILENCE_TIMERS: u64 = 2;

/// Returns the time within which the status of any member shows that another one has stopped answering: a connection is
/// probed after an election timer and a second, and closed after the same time again.
pub fn detection_time(status: &MemberStatus) -> Duration {
    (Duration::from_millis(status.election_timer) + Duration::from_millis(1250)) * 2
}

/// Returns what the view of the interconnection has about a member.
pub fn report_of<'a>(reports: &'a [Member], server: &ServerStatus) -> Option<&'a Member> {
    let host = canonical(&client_host(&server.address));
    reports
        .iter()
        .find(|report| canonical(&report.host) == host)
}

/// Returns whether a member takes part in its cluster, by the status of this machine's member. `reports` has the members
/// in the view of the interconnection, which is empty if there is none.
pub fn is_answering(status: &MemberStatus, reports: &[Member], server: &ServerStatus) -> bool {
    let max_silence = status.election_timer.saturating_mul(MAX_SILENCE_TIMERS);
    let report = report_of(reports, server);
    let impairment = report.and_then(|report| report.impairment);
    if report.is_some_and(Member::takes_no_entries)
        || impairment.is_some_and(Impairment::needs_history)
    {
        return false;
    }
    if server.id == status.server_id {
        return true;
    }
    let is_heard = if status.role == Role::Leader || Some(server.id) == status.leader {
        server.last_message.is_some_and(|age| age < max_silence)
    } else {
        // Followers send each other nothing. The view has the leader's knowledge if it has the member's lag.
        report
            .filter(|report| report.lag.is_some())
            .and_then(|report| report.last_message)
            .is_none_or(|age| age < max_silence)
    };
    has_connected(status, server.id) && is_heard
}

/// Returns whether a member has opened a connection to the one with this status. The other direction proves nothing, as
/// the kernel accepts connections for a stopped process.
pub fn has_connected(status: &MemberStatus, server: ServerId) -> bool {
    let mut connections = status.connections.iter();
    connections.any(|link| link.connected && !link.dialled && link.server == Some(server))
}

/// Checks that most members other than `removed` answer.
///
/// # Errors
/// If they do not.
pub fn check_without(
    status: &MemberStatus,
    reports: &[Member],
    removed: ServerId,
) -> anyhow::Result<()> {
    let remaining = status.servers.iter().filter(|server| server.id != removed);
    let (answering, absent): (Vec<_>, Vec<_>) =
        remaining.partition(|server| is_answering(status, reports, server));
    if answering.len() > absent.len() {
        return Ok(());
    }
    let hosts: Vec<String> = absent
        .iter()
        .map(|server| client_host(&server.address))
        .collect();
    bail!(
        "the cluster would lose its quorum: only {} of the {} remaining members would work, as {} does not answer or \
         does not keep up; start or remove that member first, or pass --force",
        answering.len(),
        answering.len() + absent.len(),
        hosts.join(" and ")
    )
}

#[cfg(test)]
pub mod tests {
    use ovsdb::Uuid;
    use ovsdb_raft::status::ConnectionStatus;

    use super::super::local_members::tests::status;
    use super::*;

    /// Returns the status of the first of three members, which all answer.
    pub fn healthy(leader: u128) -> MemberStatus {
        let mut status = status(Some(leader));
        for server in &mut status.servers[1..] {
            server.last_message = Some(100);
            status.connections.push(ConnectionStatus {
                server: Some(server.id),
                address: server.address.clone(),
                peer_address: None,
                dialled: false,
                connected: true,
                waiting: 0,
            });
        }
        status
    }

    fn removable(status: &MemberStatus, reports: &[Member]) -> Vec<u128> {
        let may_go =
            |number: &u128| check_without(status, reports, Uuid::from_u128(*number)).is_ok();
        (1..=3).filter(may_go).collect()
    }

    #[test]
    fn only_the_absent_one_of_three_members_can_be_removed() {
        let third = Member {
            host: "fd00::3".to_owned(),
            ..Member::default()
        };
        for leader in [1, 2] {
            assert_eq!(removable(&healthy(leader), &[]), [1, 2, 3]);
            let mut stopped = healthy(leader);
            stopped.connections[1].dialled = true;
            assert_eq!(removable(&stopped, &[]), [3]);
            for note in ["disk full", "disk hangs", "takes no entries"] {
                let stalled = Member {
                    note: note.to_owned(),
                    ..third.clone()
                };
                assert_eq!(removable(&healthy(leader), &[stalled]), [3]);
            }
        }
        let behind = Member {
            impairment: Some(Impairment::Behind),
            ..third.clone()
        };
        assert_eq!(removable(&healthy(1), &[behind]), [3]);
        let mut silent = healthy(1);
        silent.servers[2].last_message = Some(2000);
        assert_eq!(removable(&silent, &[]), [3]);
        let cut_off_from_leader = Member {
            lag: Some(0),
            last_message: Some(2000),
            ..third
        };
        assert_eq!(removable(&healthy(2), &[cut_off_from_leader]), [3]);
    }
}
