//! Summarizes the replies of all servers of a database.

mod facts;
mod load;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use ic_schemas::IcDatabase;
use ovsdb::Uuid;
use ovsdb_raft::status::{MemberState, MemberStatus, Role, ServerStatus, short_id};
use ovsdb_server::report::{DatabaseReport, ProblemReport, SessionReport};

use super::reply::{ReplyContent, ServerReply, ServerRow};
pub use facts::by_usefulness;
use facts::{
    count_standalone, distinct, is_on_host, knows_leader, leader_of, member_of, newest_committed,
};
pub use load::{Load, Rates};

/// The status of a database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Summary {
    /// The database's name.
    pub database: String,
    /// Whether clients can use the database: a server is the leader, knows the leader, or is standalone, and all
    /// servers belong to the same cluster.
    pub served: bool,
    /// The cluster's ID. `None` for a standalone database.
    pub cluster: Option<Uuid>,
    /// The leader's address, or its short ID if it was not queried. `None` if there is no leader.
    pub leader: Option<String>,
    /// The schema's version. `None` if no server has data.
    pub schema_version: Option<String>,
    /// The number of rows in each table.
    pub rows: BTreeMap<String, u64>,
    /// The load of all servers. `None` if no server reports it.
    pub load: Option<Load>,
    /// The last warning or error in the log of each server, with the server's address.
    pub problems: Vec<(String, ProblemReport)>,
    /// The servers that were queried, in that order, followed by other cluster members.
    pub servers: Vec<ServerLine>,
    /// The clients, each with the address of its server.
    pub clients: Vec<(String, SessionReport)>,
    /// The number of further clients that the servers do not list.
    pub other_clients: u64,
    /// Issues that need attention.
    pub issues: Vec<String>,
}

/// The status of a server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServerLine {
    /// The address that was queried, or the Raft address of a member that was not.
    pub remote: String,
    /// Other queried addresses of the same server.
    pub aliases: Vec<String>,
    /// The server's ID in the cluster. `None` if it is not known or the server is standalone.
    pub id: Option<Uuid>,
    /// `leader`, `candidate`, `follower`, `standalone` or `relay`. Empty if it is not known, as the server did not
    /// reply.
    pub role: String,
    /// The server's state, or why it did not reply.
    pub state: String,
    /// Whether clients can use the server without restrictions.
    pub healthy: bool,
    /// The decision that a person has to make before the server can be healthy. `None` if there is none.
    pub decision: Option<String>,
    /// Whether the server itself works. It may still wait for other servers or for its data.
    pub usable: bool,
    /// The server's term.
    pub term: Option<u64>,
    /// The first and the last index of the server's log.
    pub log: Option<(u64, u64)>,
    /// The number of committed entries that the server has not applied yet.
    pub lag: Option<u64>,
    /// The time since the leader received the last message from the server, in milliseconds.
    pub last_message: Option<u64>,
    /// The number of clients.
    pub clients: Option<u64>,
    /// The size of the database's file, in bytes.
    pub file: Option<u64>,
    /// The time since the last compaction, in milliseconds. `None` if there was none since the server's start.
    pub compacted: Option<u64>,
    /// The memory of the server's process, in bytes.
    pub memory: Option<u64>,
    /// The server's program and version.
    pub program: String,
}

impl Summary {
    /// Summarizes the replies about the northbound and the southbound database.
    pub fn of_both([northbound, southbound]: &[Vec<ServerReply>; 2]) -> [Summary; 2] {
        [
            Summary::of(IcDatabase::Northbound.database(), northbound),
            Summary::of(IcDatabase::Southbound.database(), southbound),
        ]
    }

    /// Summarizes the replies of all servers.
    pub fn of(database: &str, replies: &[ServerReply]) -> Summary {
        let mut summary = Summary {
            database: database.to_owned(),
            ..Summary::default()
        };
        let (replies, aliases): (Vec<ServerReply>, Vec<Vec<String>>) =
            distinct(replies).into_iter().unzip();
        let newest = replies.iter().filter_map(newest_committed).max();
        let mut clusters = BTreeSet::new();
        for (reply, aliases) in replies.iter().zip(aliases) {
            let line = match &reply.content {
                ReplyContent::Report(report) => {
                    clusters.extend(report.member.as_ref().and_then(|m| m.cluster_id));
                    summary.add_report(&reply.remote, report, newest)
                }
                ReplyContent::Server(row) => {
                    clusters.extend(row.cluster_id);
                    summary.add_row(row, newest)
                }
                ReplyContent::Error(why) => ServerLine {
                    state: why.clone(),
                    ..ServerLine::default()
                },
            };
            summary.servers.push(ServerLine {
                remote: reply.remote.clone(),
                aliases,
                ..line
            });
        }
        summary.add_members(&replies);
        summary.cluster = clusters.first().copied();
        summary.set_availability(&replies, &clusters);
        summary
    }

    /// Adds the report of an ovn-ic-db server. Returns the server's status. `newest` is the highest committed log index
    /// of all servers.
    fn add_report(
        &mut self,
        remote: &str,
        report: &DatabaseReport,
        newest: Option<u64>,
    ) -> ServerLine {
        for session in &report.sessions {
            self.clients.push((remote.to_owned(), session.clone()));
        }
        self.other_clients += report.sessions_left_out;
        self.load = self.load.unwrap_or_default().and(report).or(self.load);
        let problem = report.problem.clone();
        self.problems
            .extend(problem.map(|problem| (remote.to_owned(), problem)));
        if let Some(contents) = &report.contents {
            self.add_data(Some(&contents.schema_version), &contents.rows);
        }
        let sessions = u64::try_from(report.sessions.len()).unwrap_or(u64::MAX);
        let mut line = ServerLine {
            role: "standalone".to_owned(),
            state: "serves".to_owned(),
            healthy: true,
            usable: true,
            clients: Some(sessions.saturating_add(report.sessions_left_out)),
            file: report.file.as_ref().map(|file| file.size),
            compacted: report.file.as_ref().and_then(|file| file.compacted),
            memory: report.process.memory,
            program: report.process.program.clone(),
            ..ServerLine::default()
        };
        if let Some(member) = &report.member {
            self.issues.extend(
                member
                    .troubles
                    .iter()
                    .map(|issue| format!("{remote}: {issue}")),
            );
            line.id = Some(member.server_id);
            line.role = member.role.to_string();
            line.state = member.state.to_string();
            line.healthy = member.state == MemberState::Member && member.leader.is_some();
            line.decision.clone_from(&member.decision);
            line.usable = !matches!(member.state, MemberState::Left | MemberState::Failed);
            line.term = Some(member.term);
            line.log = Some((member.log.first, member.log.end.saturating_sub(1)));
            line.lag = newest.map(|newest| newest.saturating_sub(member.log.applied));
        }
        if let Some(file) = &report.file {
            if let Some(failure) = &file.failure {
                line.healthy = false;
                line.usable = false;
                line.state = "cannot write its file".to_owned();
                self.issues.push(format!("{remote}: {failure}"));
            }
            if file.unwritten > 0 {
                let count = file.unwritten;
                self.issues.push(format!(
                    "{remote}: {count} acknowledged transactions are not in the file yet"
                ));
            }
        }
        line
    }

    /// Adds the reply of another OVSDB server. Returns the server's status.
    fn add_row(&mut self, row: &ServerRow, newest: Option<u64>) -> ServerLine {
        self.add_data(row.schema_version.as_ref(), &row.rows);
        let clustered = row.model == "clustered";
        let role = match (clustered, row.leader) {
            (false, _) => &row.model,
            (true, true) => "leader",
            (true, false) => "follower",
        };
        ServerLine {
            id: row.server_id,
            role: role.to_owned(),
            state: match (row.connected, clustered) {
                (true, true) => "connected".to_owned(),
                (true, false) => "serves".to_owned(),
                (false, _) => "not connected".to_owned(),
            },
            healthy: row.connected,
            usable: true,
            lag: newest
                .zip(row.index)
                .map(|(newest, own)| newest.saturating_sub(own)),
            program: "OVSDB".to_owned(),
            ..ServerLine::default()
        }
    }

    /// Sets the schema version and the numbers of rows. The servers' data differs only by their lag, so the reply with
    /// the most rows is used.
    fn add_data(&mut self, version: Option<&String>, rows: &BTreeMap<String, u64>) {
        self.schema_version = self.schema_version.take().or_else(|| version.cloned());
        let total = |rows: &BTreeMap<String, u64>| rows.values().sum::<u64>();
        if self.rows.is_empty() || total(rows) > total(&self.rows) {
            self.rows.clone_from(rows);
        }
    }

    /// Adds members that were not queried or did not reply, as seen by those that did.
    fn add_members(&mut self, replies: &[ServerReply]) {
        // The leader has the best information, followed by the member with the highest term.
        let mut members: Vec<&MemberStatus> = replies.iter().filter_map(member_of).collect();
        members.sort_by_key(|member| (member.role != Role::Leader, std::cmp::Reverse(member.term)));
        for seen_by in members {
            for server in &seen_by.servers {
                self.add_member(replies, seen_by, server);
            }
        }
    }

    fn add_member(
        &mut self,
        replies: &[ServerReply],
        seen_by: &MemberStatus,
        server: &ServerStatus,
    ) {
        let last_message = match seen_by.role {
            Role::Leader => server.last_message,
            _ => None,
        };
        let known = self
            .servers
            .iter()
            .position(|line| line.id == Some(server.id));
        // A server without a reply has no ID, but its host may be that of the member's address.
        let known = known.or_else(|| {
            let mut queried = self.servers.iter().zip(replies);
            queried
                .position(|(line, reply)| line.id.is_none() && is_on_host(reply, &server.address))
        });
        let position = known.unwrap_or_else(|| {
            self.servers.push(ServerLine {
                remote: server.address.clone(),
                state: "not asked".to_owned(),
                // No issue is known.
                healthy: true,
                ..ServerLine::default()
            });
            self.servers.len() - 1
        });
        let Some(line) = self.servers.get_mut(position) else {
            return;
        };
        line.id = Some(server.id);
        line.last_message = line.last_message.or(last_message);
        if line.role.is_empty() && seen_by.leader == Some(server.id) && line.state == "not asked" {
            line.role = "leader".to_owned();
        }
    }

    /// Sets the leader, and whether the database is served. Adds an issue if it is not.
    fn set_availability(&mut self, replies: &[ServerReply], clusters: &BTreeSet<Uuid>) {
        let leaders: Vec<Uuid> = replies.iter().filter_map(leader_of).collect();
        let is_leader = |line: &&ServerLine| line.id.is_some_and(|id| leaders.contains(&id));
        self.leader = match self.servers.iter().find(is_leader) {
            Some(line) => Some(line.remote.clone()),
            None => leaders.first().map(|id| short_id(*id)),
        };
        let standalone = count_standalone(replies);
        let usable = replies.iter().any(knows_leader);
        if clusters.len() > 1 {
            let names: Vec<String> = clusters.iter().map(|id| short_id(*id)).collect();
            self.issues.push(format!(
                "servers of {} different clusters: {}",
                clusters.len(),
                names.join(", ")
            ));
        } else if standalone > 0 && replies.len() > 1 && (standalone > 1 || !clusters.is_empty()) {
            self.issues
                .push("not one cluster: at least one server is standalone".to_owned());
        } else {
            self.served = usable;
        }
        if !usable {
            let why = match self.servers.iter().any(|line| !line.role.is_empty()) {
                true => "no leader",
                false => "no server responds",
            };
            self.issues.push(why.to_owned());
        }
    }
}
