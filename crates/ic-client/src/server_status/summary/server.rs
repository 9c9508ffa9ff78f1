//! The summary of one server of a database, derived from its own reply and from those of the other servers.

use ic_view::view::Role;
use ovsdb::Uuid;
use ovsdb_raft::status::{self as raft, MemberState, MemberStatus};
use ovsdb_server::report::DatabaseStatus;

use super::super::reply::{ReplyContent, ServerReply, ServerRow};

/// A server that was queried, or a member that only the others have named.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServerLine {
    /// The address that was queried, or the Raft address of a member that was not.
    pub remote: String,
    /// Other queried addresses of the same server.
    pub aliases: Vec<String>,
    /// What an ovn-ic-db has replied. `None` for other programs, and without a reply.
    pub status: Option<DatabaseStatus>,
    /// The server's ID in the cluster. `None` if it is not known or the server is standalone.
    pub id: Option<Uuid>,
    /// `None` if the server did not reply, unless it was not queried and another member names it as the leader.
    pub role: Option<Role>,
    /// The server's state, or why it did not reply.
    pub state: String,
    /// Whether clients can use the server without restrictions.
    pub healthy: bool,
    /// Whether the server itself works. It may still wait for other servers or for its data.
    pub usable: bool,
    /// The number of committed entries that the server has not applied yet.
    pub lag: Option<u64>,
    /// The time since the leader received the last message from the server, in milliseconds.
    pub last_message: Option<u64>,
}

impl ServerLine {
    /// Evaluates a reply. `newest` is the highest committed log index of all servers.
    pub(super) fn of(reply: &ServerReply, aliases: Vec<String>, newest: Option<u64>) -> ServerLine {
        let line = match &reply.content {
            ReplyContent::Report(status) => ServerLine::of_status(status, newest),
            ReplyContent::Server(row) => ServerLine::of_row(row, newest),
            ReplyContent::Error(why) => ServerLine {
                state: why.clone(),
                ..ServerLine::default()
            },
        };
        ServerLine {
            remote: reply.remote.clone(),
            aliases,
            ..line
        }
    }

    fn of_status(status: &DatabaseStatus, newest: Option<u64>) -> ServerLine {
        let mut line = ServerLine {
            status: Some(status.clone()),
            role: Some(Role::Standalone),
            state: "serves".to_owned(),
            healthy: true,
            usable: true,
            ..ServerLine::default()
        };
        if let Some(member) = &status.member {
            line.id = Some(member.server_id);
            line.role = Some(match member.role {
                raft::Role::Leader => Role::Leader,
                raft::Role::Candidate => Role::Candidate,
                raft::Role::Follower => Role::Follower,
            });
            line.state = member.state.to_string();
            line.healthy = member.state == MemberState::Member && member.leader.is_some();
            line.usable = !matches!(member.state, MemberState::Left | MemberState::Failed);
            line.lag = newest.map(|newest| newest.saturating_sub(member.log.applied));
        }
        if status
            .file
            .as_ref()
            .is_some_and(|file| file.failure.is_some())
        {
            line.healthy = false;
            line.usable = false;
            line.state = "cannot write its file".to_owned();
        }
        line
    }

    fn of_row(row: &ServerRow, newest: Option<u64>) -> ServerLine {
        let role = row.role();
        let state = match role {
            _ if !row.connected => "not connected",
            Role::Leader | Role::Follower => "connected",
            _ => "serves",
        };
        ServerLine {
            id: row.server_id,
            role: Some(role),
            state: state.to_owned(),
            healthy: row.connected,
            usable: true,
            lag: newest
                .zip(row.index)
                .map(|(newest, own)| newest.saturating_sub(own)),
            ..ServerLine::default()
        }
    }

    /// Returns whether the server has replied, or is known to be the leader.
    pub fn is_known(&self) -> bool {
        self.role.is_some()
    }

    /// Returns the status of an ovn-ic-db in its cluster.
    pub fn member(&self) -> Option<&MemberStatus> {
        self.status.as_ref()?.member.as_ref()
    }

    /// Returns the indexes of the first and the last entry of an ovn-ic-db's log.
    pub fn log(&self) -> Option<(u64, u64)> {
        let log = self.member()?.log;
        Some((log.first, log.end.saturating_sub(1)))
    }

    /// Returns the program with its version. Empty if the server has not replied.
    pub fn program(&self) -> &str {
        match &self.status {
            Some(status) => &status.process.program,
            None if self.usable => "OVSDB",
            None => "",
        }
    }
}
