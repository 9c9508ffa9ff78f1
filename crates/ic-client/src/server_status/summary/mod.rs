//! Summarizes the replies of all servers of a database.

mod facts;
mod load;
mod server;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use ic_schemas::IcDatabase;
use ic_view::view::Role;
use ovsdb::Uuid;
use ovsdb_raft::status::{self as raft, MemberStatus, ServerStatus, short_id};
use ovsdb_server::report::DatabaseStatus;

use super::reply::{ReplyContent, ServerReply};
pub use facts::{by_usefulness, compaction_failure, is_best_source};
use facts::{
    count_standalone, distinct, is_on_host, knows_leader, leader_of, member_of, newest_committed,
};
pub use load::{Load, Rates};
pub use server::ServerLine;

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
    /// The servers that were queried, in that order, followed by other cluster members.
    pub servers: Vec<ServerLine>,
    /// Issues that need attention.
    pub issues: Vec<String>,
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
            match &reply.content {
                ReplyContent::Report(status) => {
                    clusters.extend(status.member.as_ref().and_then(|m| m.cluster_id));
                    summary.add_status(&reply.remote, status);
                }
                ReplyContent::Server(row) => {
                    clusters.extend(row.cluster_id);
                    summary.add_data(row.schema_version.as_ref(), &row.rows);
                }
                ReplyContent::Error(_) => {}
            }
            summary.servers.push(ServerLine::of(reply, aliases, newest));
        }
        summary.add_members(&replies);
        summary.cluster = clusters.first().copied();
        summary.set_availability(&replies, &clusters);
        summary
    }

    /// Returns the replies of the ovn-ic-db servers, each with its address.
    pub fn statuses(&self) -> impl Iterator<Item = (&str, &DatabaseStatus)> {
        let servers = self.servers.iter();
        servers.filter_map(|line| Some((line.remote.as_str(), line.status.as_ref()?)))
    }

    /// Adds the load, the data and the issues of an ovn-ic-db server.
    fn add_status(&mut self, remote: &str, status: &DatabaseStatus) {
        self.load = self.load.unwrap_or_default().plus(status).or(self.load);
        if let Some(contents) = &status.contents {
            self.add_data(Some(&contents.schema_version), &contents.rows);
        }
        let troubles = status.member.iter().flat_map(|member| &member.troubles);
        let failure = status.file.iter().flat_map(|file| &file.failure);
        for issue in troubles.chain(failure) {
            self.issues.push(format!("{remote}: {issue}"));
        }
        if let Some(error) = compaction_failure(status) {
            self.issues
                .push(format!("{remote}: the last compaction failed: {error}"));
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
        members.sort_by_key(|member| {
            (
                member.role != raft::Role::Leader,
                std::cmp::Reverse(member.term),
            )
        });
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
            raft::Role::Leader => server.last_message,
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
        if position >= replies.len() && seen_by.leader == Some(server.id) {
            line.role = Some(Role::Leader);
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
            let why = if self.servers.iter().any(ServerLine::is_known) {
                "no leader"
            } else {
                "no server responds"
            };
            self.issues.push(why.to_owned());
        }
    }
}
