//! Decides whether a member counts toward the quorum: whether writes would continue if they came to depend on it now.
//!
//! `health`, `status`, `doctor` and `cluster members` all show the result of [`Members::impairment`].

use std::time::Duration;

use ic_view::view::{Impairment, Role, Timestamp};

use super::delay::{Delay, LogSample};
use super::leader_contact::ContactSample;
use super::{FollowerHistories, MAX_MEMBERS, Members, is_superseded, raft_member, raft_of};
use crate::reports::member::{DatabaseReport, RaftMember, RaftReport};

impl Members {
    /// Returns why a member does not count toward the quorum for one of this server's databases. `None` if it does, or
    /// if the database is standalone.
    pub(super) fn impairment(
        &self,
        now: Timestamp,
        database: &DatabaseReport,
        host: &str,
    ) -> Option<Impairment> {
        let name = &database.name;
        let (leader, seen) = self.leader_of(now, name, database.raft.as_ref()?);
        let report = self.fresh(now, host);
        let own = report.and_then(|report| raft_of(report, name));
        if report.is_some_and(|report| report.disk_failure.is_some()) {
            return Some(Impairment::Disk);
        }
        let Some(member) = raft_member(seen, host).filter(|member| member.votes) else {
            return Some(Impairment::Joining);
        };
        let history = leader.and(self.followers.get(&(name.clone(), host.to_owned())));
        let is_lost = history.is_some_and(|it| it.contact.is_lost(now));
        let is_joining = own.is_some_and(|own| own.role == Role::Joining);
        let is_absent = !self.is_connected(now, leader, seen, host)
            || (leader.is_none() && self.is_apart(now, name, host));
        if is_joining && (is_lost || leader.is_none()) {
            Some(match member.is_busy {
                Some(true) => Impairment::CatchingUp,
                _ => Impairment::Joining,
            })
        } else if self.has_stalled(name, host) {
            Some(Impairment::Stalled)
        } else if is_absent && own.is_none() {
            Some(Impairment::Absent)
        } else if is_lost || history.is_some_and(|it| it.contact.is_unsteady(now)) {
            Some(Impairment::LosesLeader)
        } else {
            let delay = history.and_then(|it| it.delay?.impairment());
            delay.or(is_absent.then_some(Impairment::Absent))
        }
    }

    /// Adds the current reports to each follower's history.
    pub(super) fn update_followers(&mut self, now: Timestamp) {
        let mut before = std::mem::take(&mut self.followers);
        let mut followers = FollowerHistories::new();
        for database in self.own_databases() {
            let Some(raft) = &database.raft else { continue };
            let name = &database.name;
            let (leader, seen) = self.leader_of(now, name, raft);
            let voters = seen
                .members
                .iter()
                .take(MAX_MEMBERS)
                .filter(|it| it.votes && !is_superseded(seen, it));
            let voters: Vec<_> = voters.filter(|it| leader != Some(&it.host)).collect();
            let index_of =
                |member: &RaftMember| self.last_index(now, name, (leader?, seen), member);
            let indexes = voters
                .iter()
                .map(|it| index_of(it).map_or(0, |(_, index)| index));
            let committed = committed_index(indexes.collect());
            for member in voters {
                let key = (name.clone(), member.host.clone());
                let mut history = before.remove(&key).unwrap_or_default();
                let own = self
                    .fresh(now, &member.host)
                    .and_then(|it| raft_of(it, name));
                let is_connected = self.is_connected(now, leader, seen, &member.host);
                // Silence alone can be the pause between the heartbeats of a long election timer.
                let is_cut_off = !is_connected && member.disconnected;
                let contact = ContactSample {
                    term: seen.term,
                    has_leader: leader.is_some(),
                    since_campaign: member.last_campaign.map(Duration::from_millis),
                    is_candidate: own.is_some_and(|own| own.role == Role::Candidate),
                    is_outside: own.is_some_and(|own| own.role == Role::Joining || is_cut_off),
                };
                history.contact.update(now, contact);
                if let Some((reported, index)) = index_of(member) {
                    // A follower on a congested link gets no reports, but does get heartbeats.
                    let announced = own.filter(|own| own.missing_entries > 0);
                    let announced =
                        announced.map(|it| it.last_index.saturating_add(it.missing_entries));
                    let sample = LogSample {
                        reported,
                        index,
                        committed: committed.max(announced.unwrap_or(0)),
                        // A member names no leader until it has caught up, and its leader knows no index before a snapshot ends.
                        is_returning: !is_connected
                            || index == 0
                            || own.is_some_and(|own| own.leader.is_none()),
                        disk_delay: self.disk_delay(now, &member.host),
                    };
                    history.delay = Delay::next(history.delay, now, sample);
                }
                followers.insert(key, history);
            }
        }
        self.followers = followers;
    }

    /// Returns the time of the report that gives a follower's last log index, and that index. The leader's report is
    /// preferred, because it counts only entries that are on the follower's disk.
    fn last_index(
        &self,
        now: Timestamp,
        name: &str,
        (leader, seen): (&str, &RaftReport),
        member: &RaftMember,
    ) -> Option<(Timestamp, u64)> {
        let (source, index) = match member.matched.filter(|_| seen.role == Role::Leader) {
            Some(matched) => (leader, matched),
            None => {
                let own = raft_of(self.fresh(now, &member.host)?, name);
                let own = own.filter(|own| own.term == seen.term)?;
                (member.host.as_str(), own.last_index)
            }
        };
        Some((self.servers.get(source)?.reported, index))
    }

    /// Returns whether a server answers but cannot form a quorum with this one, because its file is damaged or it has
    /// begun to remove this member.
    fn is_apart(&self, now: Timestamp, name: &str, host: &str) -> bool {
        let mut databases = self.fresh_databases(now, host).iter();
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

    /// Returns whether a member counts as connected for a database whose leader sends this server no report, because
    /// this server has a Raft connection with it.
    pub(super) fn is_peer_follower(&self, now: Timestamp, name: &str, host: &str) -> bool {
        let Some(own) = self.own_report().and_then(|it| raft_of(it, name)) else {
            return false;
        };
        let (leader, seen) = self.leader_of(now, name, own);
        leader.is_some()
            && !self.is_replaced(host)
            && seen.role != Role::Leader
            && raft_member(own, host).is_some_and(|it| !it.disconnected)
    }

    /// Returns whether another server answers in the place of a member. That is known sooner than the member's silence.
    pub(super) fn is_replaced(&self, host: &str) -> bool {
        self.other_cluster.contains_key(host) || self.standalone.contains_key(host)
    }

    /// Returns whether a voter is connected, meaning that the leader hears from it. Without the leader's report, a
    /// voter counts as connected if it reports or is heard from, or if there is a leader and the voter is not known to
    /// have exited. Followers send each other no messages, but their Raft connection ends if its probes fail.
    fn is_connected(
        &self,
        now: Timestamp,
        leader: Option<&str>,
        seen: &RaftReport,
        host: &str,
    ) -> bool {
        if self.is_replaced(host) {
            return false;
        }
        if leader == Some(host) || (leader.is_none() && host == self.own) {
            return true;
        }
        // No need to wait for a timeout if the process has exited: both its Raft port and its client port are closed.
        let has_failed = self.servers.get(host).is_some_and(|s| s.failure.is_some());
        if has_failed && raft_member(seen, host).is_some_and(|member| member.disconnected) {
            return false;
        }
        let is_heard = raft_member(seen, host).is_some_and(RaftMember::is_heard);
        if seen.role == Role::Leader {
            return is_heard;
        }
        self.fresh(now, host).is_some() || is_heard || leader.is_some()
    }
}

/// Returns the highest index that a majority has, given those of all followers. The leader has all entries.
fn committed_index(mut followers: Vec<u64>) -> u64 {
    followers.sort_unstable();
    followers.get(followers.len() / 2).copied().unwrap_or(0)
}
