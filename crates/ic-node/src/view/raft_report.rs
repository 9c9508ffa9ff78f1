//! What this server's member of one cluster reports about itself and the other members.

use ic_observer::reports::member::{NOT_CONNECTED, RaftMember, RaftReport};
use ic_protocol::added_nodes::AddedNodes;
use ic_view::view::Role;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_net::peer::client_host;
use ovsdb_raft::node::Node;
use ovsdb_raft::status::{self as raft, MemberState, MemberStatus, Phase, ServerStatus};

/// Maps a host to the one spelling of its node.
pub type NodeOf<'a> = &'a dyn Fn(&str) -> String;

/// Returns the report of a member. `node` is `None` while it searches for its cluster.
pub fn raft_report(member: &MemberStatus, node: Option<&Node>, node_of: NodeOf<'_>) -> RaftReport {
    let role = match (member.state, member.role) {
        (MemberState::Joining, _) => Role::Joining,
        (_, raft::Role::Leader) => Role::Leader,
        (_, raft::Role::Candidate) => Role::Candidate,
        (_, raft::Role::Follower) => Role::Follower,
    };
    let known = || member.servers.iter().chain(&member.changes);
    let leader = known().find(|server| Some(server.id) == member.leader);
    let last_index = member.log.end.saturating_sub(1);
    let mut members: Vec<(&ServerStatus, RaftMember)> = Vec::new();
    // The first server at a node represents that node, so sort the running one first.
    let mut servers: Vec<&ServerStatus> = known().collect();
    servers.sort_by_key(|it| {
        (
            !has_vote(it),
            !is_running(member, it),
            it.last_message.unwrap_or(u64::MAX),
        )
    });
    for server in servers {
        let host = node_of(&client_host(&server.address));
        let is_busy = node.and_then(|node| node.is_busy(server.id));
        // A node that has lost its disk has two servers while the new one receives the data. Both keep their votes
        // afterwards if the leader is an `ovsdb-server`, or if they have different names.
        if let Some((current, first)) = members.iter_mut().find(|(_, it)| it.host == host) {
            first.is_busy = first.is_busy.max(is_busy);
            let former = has_vote(server).then(|| former_id(server, current));
            first.former_ids.extend(former);
            continue;
        }
        let since_campaign = node.and_then(|node| node.since_campaign(server.id));
        let is_own = server.id == member.server_id;
        let entry = RaftMember {
            host,
            votes: has_vote(server),
            matched: if is_own {
                Some(last_index)
            } else {
                server.progress.map(|progress| progress.matched)
            },
            last_message: server.last_message,
            disconnected: !is_own && !is_connected(member, server),
            is_busy,
            former_ids: Vec::new(),
            last_campaign: since_campaign.and_then(|it| it.as_millis().try_into().ok()),
        };
        members.push((server, entry));
    }
    let mut members = Vec::from_iter(members.into_iter().map(|(_, entry)| entry));
    members.sort_by(|a, b| a.host.cmp(&b.host));
    RaftReport {
        role,
        cluster_id: member.cluster_id.map(|id| id.to_string()),
        has_left: member.state == MemberState::Left,
        uses_tls: Some(member.address.starts_with("ssl:")),
        term: member.term,
        leader: leader.map(|leader| client_host(&leader.address)),
        last_index,
        members,
        missing_entries: node.map_or(0, Node::behind_leader),
        ..RaftReport::default()
    }
}

/// Returns how `cluster/kick` selects a former server: by its address if the node's `current` server has a different
/// host name, and otherwise by its ID.
fn former_id(server: &ServerStatus, current: &ServerStatus) -> String {
    match [server, current].map(|it| Host::of_address(&it.address)) {
        [Some(old), Some(new)] if names::are_different_names(&old, &new) => server.address.clone(),
        _ => server.id.to_string(),
    }
}

/// Returns whether a server has a vote. It gains or loses it as soon as that change is in the log, committed or not.
fn has_vote(server: &ServerStatus) -> bool {
    matches!(server.phase, Phase::Stable | Phase::Committing)
}

/// Returns whether a server is the member itself, or is connected to it.
pub fn is_running(member: &MemberStatus, server: &ServerStatus) -> bool {
    server.id == member.server_id || is_connected(member, server)
}

/// Returns whether a member has a Raft connection with a server.
fn is_connected(member: &MemberStatus, server: &ServerStatus) -> bool {
    let mut links = member.connections.iter();
    links.any(|link| link.connected && link.server == Some(server.id))
}

/// Returns the Raft ports of other members that this one cannot connect to. Raft also works over a connection that the
/// other member has opened, but the hand-over does not.
pub fn unreachable(member: &MemberStatus, node_of: NodeOf<'_>) -> Vec<String> {
    let host_of = |server: &ServerStatus| node_of(&client_host(&server.address));
    let is_reached = |server: &ServerStatus| {
        let mut links = member.connections.iter();
        server.id == member.server_id
            || links.any(|link| link.dialled && link.connected && link.server == Some(server.id))
    };
    // A former ID's address counts as reachable if the node's current server is reachable.
    let lost = member.servers.iter().filter(|server| {
        let host = host_of(server);
        !member
            .servers
            .iter()
            .any(|it| is_reached(it) && host_of(it) == host)
    });
    lost.map(|server| {
        let host = host_of(server);
        let port = server.address.rsplit(':').next().unwrap_or_default();
        format!("{} {NOT_CONNECTED}", super::peers::with_port(&host, port))
    })
    .collect()
}

/// Returns the added nodes that are not members, or none if this server does not know the members.
pub fn not_joined(member: &MemberStatus, added: &AddedNodes) -> Vec<String> {
    let hosts = member
        .servers
        .iter()
        .filter_map(|it| Host::of_address(&it.address));
    match member.state {
        MemberState::Member | MemberState::Disconnected => added.other_than(&Vec::from_iter(hosts)),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use ovsdb_raft::entry::ServerId;
    use ovsdb_raft::status::{ConnectionStatus, PeerLogProgress};

    use super::*;

    fn server(id: u128, phase: Phase, matched: Option<u64>) -> ServerStatus {
        ServerStatus {
            id: ServerId::from_u128(id),
            address: format!("tcp:10.0.0.{id}:6647"),
            phase,
            vote: None,
            progress: matched.map(|matched| PeerLogProgress {
                next: matched + 1,
                matched,
            }),
            last_message: (id != 1).then_some(30),
        }
    }

    #[test]
    fn report_of_leader_has_its_members() {
        let own = ServerId::from_u128(1);
        let mut member = MemberStatus::joining("D", own, "tcp:10.0.0.1:6647".to_owned());
        assert_eq!(
            raft_report(&member, None, &str::to_owned).role,
            Role::Joining
        );
        member.state = MemberState::Member;
        member.role = raft::Role::Leader;
        member.leader = Some(own);
        member.log.end = 10;
        member.servers = vec![
            server(1, Phase::Stable, None),
            server(2, Phase::Stable, Some(7)),
        ];
        member.changes = vec![server(3, Phase::CatchingUp, Some(2))];
        let connection = |id| ConnectionStatus {
            server: Some(ServerId::from_u128(id)),
            address: String::new(),
            peer_address: None,
            dialled: id == 3,
            connected: true,
            waiting: 0,
        };
        member.connections = vec![connection(2), connection(3)];
        let report = raft_report(&member, None, &str::to_owned);
        let leader = (report.role, report.leader.as_deref(), report.last_index);
        assert_eq!(leader, (Role::Leader, Some("10.0.0.1"), 9));
        let members = report.members.iter();
        let members: Vec<_> = members
            .map(|member| (&*member.host, member.votes, member.matched))
            .collect();
        assert_eq!(
            members,
            [
                ("10.0.0.1", true, Some(9)),
                ("10.0.0.2", true, Some(7)),
                ("10.0.0.3", false, Some(2))
            ]
        );
        assert_eq!(
            unreachable(&member, &str::to_owned),
            ["10.0.0.2:6647 (not connected)"]
        );

        let former = ServerStatus {
            id: ServerId::from_u128(9),
            ..server(2, Phase::Stable, None)
        };
        member.servers.insert(0, former);
        let rebuilt = &raft_report(&member, None, &str::to_owned).members[1];
        assert_eq!(rebuilt.matched, Some(7));
        assert_eq!(rebuilt.former_ids, [ServerId::from_u128(9).to_string()]);

        // The node was rebuilt under a new name, and its new server's vote is not committed yet.
        member.servers[0].address = "tcp:db2:6647".to_owned();
        member.servers[2].address = "tcp:db2.test:6647".to_owned();
        member.servers[2].phase = Phase::Committing;
        let node_of = |host: &str| host.trim_end_matches(".test").to_owned();
        let report = raft_report(&member, None, &node_of);
        assert_eq!(report.members.len(), 3);
        let rebuilt = &report.members[2];
        assert_eq!((rebuilt.votes, rebuilt.matched), (true, Some(7)));
        assert_eq!(rebuilt.former_ids, ["tcp:db2:6647"]);
    }
}
