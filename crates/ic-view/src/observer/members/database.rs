//! A database on all its servers.

use std::time::Duration;

use super::{MAX_SILENCE, Members, raft_member};
use crate::input::{DatabaseReport, RaftReport};
use crate::view::{Database, Role, Timestamp};

impl Members {
    /// Returns a database of this server, with what its cluster knows of it.
    pub(super) fn database(&self, now: Timestamp, own: &DatabaseReport) -> Database {
        let mut database = Database {
            name: own.name.clone(),
            served: true,
            clustered: false,
            removed: false,
            voters: 1,
            connected: 1,
            leader: None,
            leaderless_since: None,
            changes: own.changes,
            schema_version: own.schema_version.clone(),
        };
        let Some(raft) = &own.raft else {
            return database;
        };
        database.clustered = true;
        // The others still report a leader, but it does not lead this server.
        if raft.has_left {
            return Database {
                served: false,
                removed: true,
                voters: 0,
                connected: 0,
                ..database
            };
        }
        let (leader, seen) = self.leader_of(now, &own.name, raft);
        let voters = seen.members.iter().filter(|member| member.votes);
        let (mut all, mut connected) = (0, 0);
        for voter in voters {
            all += 1;
            let is_apart = leader.is_none() && self.is_apart(now, &own.name, &voter.host);
            let is_useless = is_apart || self.takes_no_entries(now, &own.name, &voter.host);
            connected +=
                u32::from(!is_useless && self.is_connected(now, leader, seen, &voter.host));
        }
        database.voters = all;
        database.connected = connected;
        // The leader of a cluster that this server has not joined may report, but it does not lead this server.
        database.served = leader.is_some() && connected * 2 > all && own.waiting.is_none();
        database.leader = leader.map(str::to_owned).filter(|_| database.served);
        if !database.served {
            let since = self.unserved_since.get(&own.name);
            database.leaderless_since = Some(since.copied().unwrap_or(now));
        }
        database
    }

    /// Returns the leader of a database and its report. A leader that does not report, such as an `ovsdb-server`, is
    /// known from `own`, the report of this member, which is returned then.
    pub(super) fn leader_of<'a>(
        &'a self,
        now: Timestamp,
        name: &str,
        own: &'a RaftReport,
    ) -> (Option<&'a str>, &'a RaftReport) {
        if let Some((leader, raft)) = self.leader_report(now, name) {
            return (Some(leader), raft);
        }
        let leader = own.leader.as_deref().filter(|&host| {
            let seen = raft_member(own, host).and_then(|member| member.last_message);
            host != self.own && seen.is_none_or(|age| Duration::from_millis(age) <= MAX_SILENCE)
        });
        (leader, own)
    }

    /// Returns whether a server answers, but is of no use for a quorum with this one: its file is damaged, or it has
    /// begun to remove this member.
    fn is_apart(&self, now: Timestamp, name: &str, host: &str) -> bool {
        let mut databases = self
            .fresh(now, host)
            .into_iter()
            .flat_map(|report| &report.databases);
        databases
            .find(|database| database.name == name)
            .is_some_and(|database| {
                let own = database
                    .raft
                    .as_ref()
                    .and_then(|raft| raft_member(raft, &self.own));
                database.damage.is_some() || (host != self.own && own.is_some_and(|own| !own.votes))
            })
    }

    /// Returns whether a voter is connected: the leader hears of it. Without a leader, or if only a follower reports,
    /// those are connected that report or are not known to have failed.
    fn is_connected(
        &self,
        now: Timestamp,
        leader: Option<&str>,
        seen: &RaftReport,
        host: &str,
    ) -> bool {
        if leader == Some(host) || (leader.is_none() && host == self.own) {
            return true;
        }
        // A process that has ended needs no timeout: both its Raft port and its client port are closed.
        let has_failed = self.servers.get(host).is_some_and(|s| s.failure.is_some());
        if has_failed && raft_member(seen, host).is_some_and(|member| member.disconnected) {
            return false;
        }
        let heard = raft_member(seen, host).and_then(|member| member.last_message);
        if seen.role == Role::Leader {
            return heard.is_some_and(|age| Duration::from_millis(age) <= MAX_SILENCE);
        }
        self.fresh(now, host).is_some()
            || heard.is_some_and(|age| Duration::from_millis(age) <= MAX_SILENCE)
            || (leader.is_some() && !has_failed)
    }
}
