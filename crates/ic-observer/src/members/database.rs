//! Combines the members' reports into the state of one database.

use std::time::Duration;

use ic_view::view::{Database, Impairment, Timestamp};

use super::{MAX_SILENCE, Members, is_superseded, raft_member, raft_of};
use crate::reports::member::{DatabaseReport, RaftReport};

impl Members {
    /// Returns the state of one of this server's databases, including what the cluster knows about it.
    pub(super) fn database(&self, now: Timestamp, own: &DatabaseReport) -> Database {
        let mut database = Database {
            name: own.name.clone(),
            served: true,
            clustered: false,
            removed: false,
            voters: 1,
            is_size_unknown: false,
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
        let (mut all, mut connected, mut unsteady) = (0, 0, 0);
        for voter in voters {
            all += 1 + u32::try_from(voter.former_ids.len()).unwrap_or(u32::from(u16::MAX));
            if is_superseded(seen, voter) {
                continue;
            }
            match self.impairment(now, own, &voter.host) {
                None => connected += 1,
                Some(Impairment::LosesLeader) => unsteady += 1,
                Some(_) => {}
            }
        }
        // If the leader keeps its quorum only with unsteady members, they must be following it at the moment.
        connected = connected.max((connected + unsteady).min(all / 2 + 1));
        database.voters = all;
        database.connected = connected;
        database.is_size_unknown = raft.ovsdb_has_quorum.is_some();
        // An `ovsdb-server` that follows a leader does not name it.
        let has_leader = leader.is_some() || raft.ovsdb_has_quorum == Some(true);
        // The leader of a cluster that this server has not joined may report, but it does not lead this server.
        database.served = has_leader && connected * 2 > all && own.waiting.is_none();
        database.leader = leader.map(str::to_owned).filter(|_| database.served);
        if !database.served {
            let since = self.unserved_since.get(&own.name);
            database.leaderless_since = Some(since.copied().unwrap_or(now));
        }
        database
    }

    /// Returns a database's leader and its report. If the leader does not report, like an `ovsdb-server`, takes its
    /// name from `own`, this member's report, and returns `own` instead.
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
            let reported = self.fresh(now, host).and_then(|it| raft_of(it, name));
            let has_stepped_down = reported.is_some_and(|it| it.term > own.term);
            host != self.own
                && !has_stepped_down
                && !self.is_replaced(host)
                && seen.is_none_or(|age| Duration::from_millis(age) <= MAX_SILENCE)
        });
        (leader, own)
    }
}
