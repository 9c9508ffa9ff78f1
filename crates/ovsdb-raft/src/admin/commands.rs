//! Execution of the commands, independent of the control socket.

use super::checks::{self, KickAction};
use super::{AdminError, MemberAdmin};
use crate::failure_test::FailureTest;

/// Reply to a command. Some successful commands have an empty reply.
pub type AdminResult = Result<String, AdminError>;

/// Executes `cluster/status`.
pub fn status(member: &dyn MemberAdmin) -> AdminResult {
    Ok(member.status().to_string())
}

/// Executes `cluster/cid`.
///
/// # Errors
/// If the cluster ID is not known yet.
pub fn cluster_id(member: &dyn MemberAdmin) -> AdminResult {
    match member.status().cluster_id {
        Some(id) => Ok(id.to_string()),
        None => Err(AdminError::new("cluster id not yet known")),
    }
}

/// Executes `cluster/sid`.
pub fn server_id(member: &dyn MemberAdmin) -> AdminResult {
    Ok(member.status().server_id.to_string())
}

/// Executes `cluster/leave`.
///
/// # Errors
/// If the member cannot leave.
pub fn leave(member: &dyn MemberAdmin) -> AdminResult {
    checks::leave(&member.status())?;
    member.leave()?;
    Ok(String::new())
}

/// Executes `cluster/kick` for `server`, an address or an ID prefix.
///
/// # Errors
/// If there is no such server, or it cannot be removed.
pub fn kick(member: &dyn MemberAdmin, server: &str) -> AdminResult {
    Ok(match checks::kick(&member.status(), server)? {
        KickAction::Leave => {
            member.leave()?;
            String::new()
        }
        KickAction::Remove(server) => {
            member.remove(server)?;
            "started removal".to_owned()
        }
        KickAction::AskLeader(server) => {
            if !member.ask_to_remove(server) {
                return Err(AdminError::new("failed to send removal request"));
            }
            "sent removal request to leader".to_owned()
        }
    })
}

/// Transfers leadership to `server` (an address or an ID prefix), or by default to the most up-to-date member.
///
/// # Errors
/// If there is no such member, or if `server` is `None` and this server is not the leader.
pub fn transfer_leadership(member: &dyn MemberAdmin, server: Option<&str>) -> AdminResult {
    let status = member.status();
    if server.is_none() || status.leader.is_none() {
        checks::leads(&status)?;
    }
    let to = server.map(|server| checks::successor(&status, server));
    member.transfer_leadership(to.transpose()?)?;
    Ok("started transfer".to_owned())
}

/// Executes `cluster/change-election-timer`.
///
/// # Errors
/// If this server is not the leader, another change is pending, or the value is not allowed.
pub fn change_election_timer(member: &dyn MemberAdmin, milliseconds: &str) -> AdminResult {
    Ok(
        match checks::election_timer(&member.status(), milliseconds)? {
            None => "change election timer to current value.".to_owned(),
            Some(milliseconds) => {
                member.change_election_timer(milliseconds)?;
                "change of election timer initiated.".to_owned()
            }
        },
    )
}

/// Executes `cluster/set-backlog-threshold`.
///
/// # Errors
/// If the arguments are not valid limits.
pub fn set_backlog_threshold(member: &dyn MemberAdmin, messages: &str, bytes: &str) -> AdminResult {
    let (messages, bytes) = checks::backlog_threshold(messages, bytes)?;
    member.set_backlog_threshold(messages, bytes)?;
    Ok(String::new())
}

/// Executes `cluster/failure-test` for all members in the process.
///
/// # Errors
/// If there is no failure with this name.
pub fn failure_test<'a>(
    members: impl Iterator<Item = &'a dyn MemberAdmin>,
    name: &str,
) -> AdminResult {
    let test = FailureTest::from_name(name);
    if test.is_none() && name != "clear" {
        return Err(AdminError::new("unknown test scenario"));
    }
    for member in members {
        member.test_failure(test)?;
    }
    Ok(match test {
        Some(_) => "test engaged".to_owned(),
        None => "test dismissed".to_owned(),
    })
}
