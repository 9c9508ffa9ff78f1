//! Why this server has not joined its cluster, for its report.

use ic_observer::reports::member::JoinWait;
use ic_view::format::sentence_list;
use ovsdb_net::peer::client_host;
use ovsdb_raft::status::{JoinObstacle, MemberState, MemberStatus};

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
        // A server that waits for its address or examines its file knows no remotes yet.
        has_no_file: member.cluster_id.is_none() && !member.remotes.is_empty(),
        unreachable,
        unresolved: with(JoinObstacle::Unresolved),
        closing: with(JoinObstacle::Closing),
        untrusted: with(JoinObstacle::Tls),
        standalone: with(JoinObstacle::Standalone),
    })
}
