//! Why this server has not joined its cluster, for its report.

use ic_observer::reports::member::JoinWait;
use ic_view::format::sentence_list;
use ovsdb_net::peer::client_host;
use ovsdb_raft::status::{JoinObstacle, MemberState, MemberStatus};

/// Returns whether a server is still reading a member's file. Its status says that it joins, as it knows no members yet.
pub fn is_loading(member: &MemberStatus) -> bool {
    member.state == MemberState::Joining
        && member.cluster_id.is_some()
        && member.servers.is_empty()
        && member.remotes.is_empty()
}

/// Returns what a server is waiting for, or `None` if it has joined. A damaged file has its own finding.
pub fn join_wait(member: &MemberStatus) -> Option<JoinWait> {
    if member.state != MemberState::Joining || member.damage.is_some() {
        return None;
    }
    let with = |wanted| {
        let hosts = member.obstacles.iter().filter(|(_, it)| *it == wanted);
        hosts.map(|(host, _)| host.clone()).collect::<Vec<_>>()
    };
    // A server started from a file made by `ovsdb-tool join-cluster` reports connections instead of obstacles.
    let lost = member.connections.iter().filter(|link| !link.connected);
    let mut unreachable = with(JoinObstacle::Unreachable);
    unreachable.extend(lost.map(|link| client_host(&link.address)));
    let remotes: Vec<_> = member.remotes.iter().map(|it| client_host(it)).collect();
    let reason = match (member.troubles.is_empty(), remotes.is_empty()) {
        // Its troubles are then only messages that were meant for the node's former ID.
        _ if !member.servers.is_empty() => {
            "it has a copy of the data, but only a leader with a quorum can add it".to_owned()
        }
        (false, _) => member.troubles.join("; "),
        (true, true) => "waiting for the leader to add it".to_owned(),
        (true, false) => format!(
            "waiting for the cluster of {} to add it",
            sentence_list(&remotes)
        ),
    };
    Some(JoinWait {
        reason,
        lacks_address: member.server_id.is_nil(),
        // A server that waits for its address or examines its file knows no remotes yet. One that knows the members
        // has got a snapshot from a leader, which has not added it.
        has_no_file: (member.cluster_id.is_none() && !member.remotes.is_empty())
            || !member.servers.is_empty(),
        unreachable,
        unresolved: with(JoinObstacle::Unresolved),
        closing: with(JoinObstacle::Closing),
        untrusted: with(JoinObstacle::Tls),
        standalone: with(JoinObstacle::Standalone),
        unlisted: with(JoinObstacle::Unlisted).pop(),
    })
}

#[cfg(test)]
mod tests {
    use ovsdb_raft::entry::ServerId;

    use super::*;

    #[test]
    fn server_that_reads_the_file_of_a_member_does_not_wait_to_join() {
        let id = ServerId::from_u128(1);
        let mut member = MemberStatus::joining("D", id, "tcp:10.0.0.1:6647".to_owned());
        assert!(!is_loading(&member));
        member.cluster_id = Some(id);
        assert!(is_loading(&member));
        member.remotes = vec!["tcp:10.0.0.2:6647".to_owned()];
        assert!(!is_loading(&member));
    }
}
