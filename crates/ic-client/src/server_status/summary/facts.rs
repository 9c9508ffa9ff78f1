//! Extracts facts, such as the leader or the commit index, from a single server's reply.

use ic_view::view;
use ovsdb::Uuid;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_raft::status::{MemberState, MemberStatus, Role};
use ovsdb_server::report::DatabaseStatus;

use super::super::reply::{ReplyContent, ServerReply};

/// Returns the member status in a reply, or `None` unless an ovn-ic-db cluster member replied.
pub fn member_of(reply: &ServerReply) -> Option<&MemberStatus> {
    match &reply.content {
        ReplyContent::Report(report) => report.member.as_ref(),
        _ => None,
    }
}

/// Returns the last committed log index that the server knows. `None` for a standalone server or without a reply.
pub fn newest_committed(reply: &ServerReply) -> Option<u64> {
    match &reply.content {
        ReplyContent::Report(report) => Some(report.member.as_ref()?.log.committed),
        ReplyContent::Server(row) => row.index,
        ReplyContent::Error(_) => None,
    }
}

/// Returns the leader's server ID, or `None` if the server does not know it.
pub fn leader_of(reply: &ServerReply) -> Option<Uuid> {
    match &reply.content {
        ReplyContent::Report(report) => report.member.as_ref()?.leader,
        ReplyContent::Server(row) if row.leader => row.server_id,
        _ => None,
    }
}

/// Whether a standalone server replied.
fn is_standalone(reply: &ServerReply) -> bool {
    match &reply.content {
        ReplyContent::Report(report) => report.member.is_none() && report.contents.is_some(),
        ReplyContent::Server(row) => row.role() == view::Role::Standalone,
        ReplyContent::Error(_) => false,
    }
}

/// Whether clients can use the database on this server: it is the leader, knows the leader, or is standalone.
pub fn knows_leader(reply: &ServerReply) -> bool {
    match &reply.content {
        ReplyContent::Report(report) => match &report.member {
            Some(member) => member.state == MemberState::Member && member.leader.is_some(),
            None => report.contents.is_some(),
        },
        ReplyContent::Server(row) => row.connected,
        ReplyContent::Error(_) => false,
    }
}

/// Returns a key that sorts better sources of rows first, or `None` if the server has not replied.
fn rank(reply: &ServerReply) -> Option<(bool, bool)> {
    let leads = match &reply.content {
        ReplyContent::Report(report) => report
            .member
            .as_ref()
            .is_none_or(|m| m.role == Role::Leader),
        ReplyContent::Server(row) => row.leader,
        ReplyContent::Error(_) => return None,
    };
    Some((!knows_leader(reply), !leads))
}

/// Returns whether no other server can be a better source of rows.
pub fn is_best_source(reply: &ServerReply) -> bool {
    rank(reply) == Some((false, false))
}

/// Returns those of the queried `servers` that replied, the best one first: leaders and standalone servers, then
/// those that know a leader, as their data is newer than that of the others.
pub fn by_usefulness<S: Clone>(replies: &[ServerReply], servers: &[S]) -> Vec<S> {
    let ranked = replies.iter().zip(servers);
    let mut ranked: Vec<_> = ranked
        .filter_map(|(reply, server)| Some((rank(reply)?, server.clone())))
        .collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, server)| server).collect()
}

/// Whether a member's Raft address belongs to the host that was queried.
pub fn is_on_host(reply: &ServerReply, member: &str) -> bool {
    let Some(member) = Host::of_address(member) else {
        return false;
    };
    let has_same_ip = reply
        .addresses
        .iter()
        .any(|at| names::has_address(&member, at.ip()));
    has_same_ip || Host::of_address(&reply.remote) == Some(member)
}

/// Returns the number of standalone servers that replied.
pub fn count_standalone(replies: &[ServerReply]) -> usize {
    replies.iter().filter(|reply| is_standalone(reply)).count()
}

/// Merges the replies of servers that were queried under several addresses. Returns each server's first reply, with its
/// other addresses.
pub fn distinct(replies: &[ServerReply]) -> Vec<(ServerReply, Vec<String>)> {
    let mut servers: Vec<(ServerReply, Vec<String>)> = Vec::new();
    for reply in replies {
        let mut known = servers.iter_mut();
        let same = known.find(|(known, _)| reply.row.is_some() && known.row == reply.row);
        match same {
            Some((known, others)) => {
                known.addresses.extend(&reply.addresses);
                others.push(reply.remote.clone());
            }
            None => servers.push((reply.clone(), Vec::new())),
        }
    }
    servers
}

/// Returns why the last compaction of a server has failed. Returns `None` also if the file cannot be written at all,
/// which is reported instead.
pub fn compaction_failure(status: &DatabaseStatus) -> Option<&str> {
    let file = status.file.as_ref().filter(|file| file.failure.is_none())?;
    file.compaction_failure.as_deref()
}
