//! Checks whether a command is allowed. A rejected command gets the same error as in `ovsdb-server`.

use super::AdminError;
use crate::entry::ServerId;
use crate::status::{MemberState, MemberStatus, Phase, Role, short_id};
use ovsdb_net::address::same_address;

/// Minimum election timer, in milliseconds.
pub const MIN_ELECTION_TIMER: u64 = 100;
/// Maximum election timer, in milliseconds.
pub const MAX_ELECTION_TIMER: u64 = 600_000;
/// Lowest allowed limit on queued messages per connection.
pub const MIN_BACKLOG_MESSAGES: usize = 50;

/// How `cluster/kick` removes a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KickAction {
    /// This server is to be removed, so it leaves.
    Leave,
    /// This server is the leader and removes the member.
    Remove(ServerId),
    /// This server asks the leader to remove the member.
    AskLeader(ServerId),
}

/// Decides how to remove a member. `text` is its address or a prefix of its ID.
///
/// # Errors
/// If there is not exactly one such member, or it cannot be removed at the moment.
pub fn kick(status: &MemberStatus, text: &str) -> Result<KickAction, AdminError> {
    let server = find(status, text).ok_or_else(|| AdminError::new("unknown server"))?;
    if server == status.server_id {
        leave(status)?;
        return Ok(KickAction::Leave);
    }
    if status.role != Role::Leader {
        return Ok(KickAction::AskLeader(server));
    }
    let known = status.servers.iter().find(|known| known.id == server);
    let why = match known.map(|known| known.phase) {
        Some(Phase::Committing) => "committing",
        Some(Phase::Removing) => "in progress",
        _ => return Ok(KickAction::Remove(server)),
    };
    Err(AdminError(format!(
        "request via unixctl to remove {} from cluster {} failed ({why})",
        status.short_name(server),
        short_id(status.cluster_id.unwrap_or_default()),
    )))
}

/// Returns the target of a leadership transfer. `text` is its address or a prefix of its ID.
///
/// # Errors
/// If there is not exactly one such member, or if it is the leader.
pub fn successor(status: &MemberStatus, text: &str) -> Result<ServerId, AdminError> {
    match find(status, text) {
        Some(server) if Some(server) == status.leader => Err(AdminError::new("already the leader")),
        Some(server) => Ok(server),
        None => Err(AdminError::new("unknown server")),
    }
}

/// Checks whether the server is the leader.
///
/// # Errors
/// If it is not.
pub fn leads(status: &MemberStatus) -> Result<(), AdminError> {
    match status.role {
        Role::Leader => Ok(()),
        _ => Err(AdminError::new("not the leader")),
    }
}

/// Returns the member whose address is `text`, or else the only member whose ID starts with `text`.
fn find(status: &MemberStatus, text: &str) -> Option<ServerId> {
    let servers = &status.servers;
    let mut at_address = servers.iter().filter(|s| same_address(&s.address, text));
    if let Some(server) = at_address.next() {
        return Some(server.id);
    }
    if text.is_empty() {
        return None;
    }
    let mut found = servers
        .iter()
        .filter(|server| server.id.to_string().starts_with(text));
    let first = found.next()?;
    found.next().is_none().then_some(first.id)
}

/// Checks whether the server can leave its cluster.
///
/// # Errors
/// If it cannot leave.
pub fn leave(status: &MemberStatus) -> Result<(), AdminError> {
    let why = match status.state {
        MemberState::Leaving => "already in progress leaving cluster",
        MemberState::Joining => "can't leave while join in progress",
        MemberState::Failed => "can't leave after failure",
        MemberState::Left => "already left the cluster",
        // `ovsdb-server` starts to leave in this case, and never finishes.
        MemberState::Member | MemberState::Disconnected if status.servers.len() == 1 => {
            "the only member of a cluster can't leave it"
        }
        MemberState::Member | MemberState::Disconnected => return Ok(()),
    };
    Err(AdminError::new(why))
}

/// Returns the requested election timer in milliseconds, or `None` if it is the current one.
///
/// # Errors
/// If this server is not the leader, another change is pending, or the value is not allowed.
pub fn election_timer(status: &MemberStatus, text: &str) -> Result<Option<u64>, AdminError> {
    if status.role != Role::Leader {
        let why = "election timer must be changed through leader.";
        return Err(AdminError::new(why));
    }
    if status.next_election_timer.is_some() {
        return Err(AdminError::new("election timer change pending."));
    }
    let timer = leading_number(text);
    if timer == status.election_timer {
        return Ok(None);
    }
    if !(MIN_ELECTION_TIMER..=MAX_ELECTION_TIMER).contains(&timer) {
        let why = "election timer must be between 100 and 600000, in msec.";
        return Err(AdminError::new(why));
    }
    // A follower may learn of the new timer later than the leader. It must not time out before that.
    if timer > status.election_timer.saturating_mul(2) {
        let why = "election timer increase should not exceed the current value x 2.";
        return Err(AdminError::new(why));
    }
    Ok(Some(timer))
}

/// Returns the number at the start of `text`, or 0 if there is none. `1500ms` is 1500, as with `atoi()` in C.
fn leading_number(text: &str) -> u64 {
    let text = text.trim_start();
    let text = text.strip_prefix('+').unwrap_or(text);
    let end = text.bytes().position(|byte| !byte.is_ascii_digit());
    let digits = &text[..end.unwrap_or(text.len())];
    match digits {
        "" => 0,
        digits => digits.parse().unwrap_or(u64::MAX),
    }
}

/// Parses the limits on queued messages and bytes per connection.
///
/// # Errors
/// If the arguments are not valid limits.
pub fn backlog_threshold(messages: &str, bytes: &str) -> Result<(usize, usize), AdminError> {
    let number = |text: &str| text.parse::<u64>().ok();
    let (Some(messages), Some(bytes)) = (number(messages), number(bytes)) else {
        return Err(AdminError::new("invalid argument"));
    };
    let out_of_range = || AdminError::new("values out of range");
    let size = |number: u64| usize::try_from(number).map_err(|_| out_of_range());
    let (messages, bytes) = (size(messages)?, size(bytes)?);
    if messages < MIN_BACKLOG_MESSAGES {
        return Err(out_of_range());
    }
    Ok((messages, bytes))
}
