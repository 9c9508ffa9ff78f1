//! Log replication of the model: entries, snapshots, and transactions that followers forward.

use std::time::Duration;

use ovsdb::Uuid;
use ovsdb_raft::entry::{Entry, Index, Payload, ServerId};
use ovsdb_raft::wire::Body;
use ovsdb_raft::wire::message::{
    AppendReply, AppendRequest, AppendResult, CommandStatus, EntryBatch, ExecuteCommandReply,
    ExecuteCommandRequest, InstallSnapshotReply, InstallSnapshotRequest,
};

use super::raft::{LegacyRaft, Peer, Role};

impl LegacyRaft {
    pub(super) fn become_leader(&mut self, now: Duration) {
        self.role = Role::Leader;
        self.leader = Some(self.disk.server);
        let peer = Peer {
            next_index: self.disk.end(),
            ..Peer::default()
        };
        self.peers = self.others().into_iter().map(|id| (id, peer)).collect();
        self.reset_election_timer(now);
        // Entries of earlier terms can only be committed together with an entry of this term.
        self.propose(Payload::Empty);
    }

    fn propose(&mut self, payload: Payload) -> Index {
        let index = self.disk.end();
        self.disk.log.push(Entry {
            term: self.disk.term,
            index,
            payload,
        });
        let up_to_date = self
            .peers
            .iter_mut()
            .filter(|(_, it)| it.next_index == index);
        let up_to_date: Vec<ServerId> = up_to_date.map(|(id, _)| *id).collect();
        for peer in up_to_date {
            self.send_entries(peer, 1);
        }
        self.commit();
        index
    }

    pub(super) fn send_heartbeats(&mut self) {
        for peer in self.others() {
            self.peers.entry(peer).or_insert(Peer {
                next_index: self.disk.end(),
                ..Peer::default()
            });
            self.send_entries(peer, 0);
        }
        let pending: Vec<_> = self.commands.iter().map(|(eid, it)| (*eid, it.0)).collect();
        for (eid, follower) in pending {
            self.command_reply(follower, eid, CommandStatus::Incomplete, 0);
        }
    }

    /// Sends up to `count` entries, or a snapshot if the log does not contain the next entry.
    fn send_entries(&mut self, to: ServerId, count: usize) {
        let Some(next) = self.peers.get(&to).map(|peer| peer.next_index) else {
            return;
        };
        let previous = next.saturating_sub(1);
        let entries = self.disk.entries_from(next);
        let Some((entries, prev_log_term)) = entries.zip(self.disk.term_at(previous)) else {
            return self.send_snapshot(to);
        };
        let log: Vec<Entry> = entries.iter().take(count).cloned().collect();
        if let Some(peer) = self.peers.get_mut(&to) {
            peer.next_index += log.len() as u64;
        }
        let request = AppendRequest {
            term: self.disk.term,
            prev_log_index: previous,
            prev_log_term,
            leader_commit: self.commit_index,
            log: EntryBatch::new(log),
        };
        self.send(to, Body::AppendRequest(request));
    }

    fn send_snapshot(&mut self, to: ServerId) {
        let snapshot = self.disk.snapshot.clone();
        let request = InstallSnapshotRequest {
            term: self.disk.term,
            last_index: snapshot.index,
            last_term: snapshot.term,
            last_servers: snapshot.servers,
            last_eid: snapshot.eid,
            election_timer: snapshot.election_timer,
            data: snapshot.data,
        };
        self.send(to, Body::InstallSnapshotRequest(request));
    }

    pub(super) fn append_request(
        &mut self,
        now: Duration,
        from: ServerId,
        request: &AppendRequest,
    ) {
        let result = if self.accept_leader(now, from, request.term) {
            self.append(request)
        } else {
            AppendResult::Inconsistency
        };
        let reply = AppendReply {
            term: self.disk.term,
            log_end: self.disk.end(),
            prev_log_index: request.prev_log_index,
            prev_log_term: request.prev_log_term,
            n_entries: request.log.len() as u64,
            result,
        };
        self.send(from, Body::AppendReply(reply));
    }

    /// Returns whether the sender is the leader of this server's term.
    fn accept_leader(&mut self, now: Duration, from: ServerId, term: u64) -> bool {
        if !self.accept_term(term) || self.role == Role::Leader {
            return false;
        }
        if self.role != Role::Follower || self.leader != Some(from) {
            self.become_follower(Some(from));
        }
        self.reset_election_timer(now);
        true
    }

    fn append(&mut self, request: &AppendRequest) -> AppendResult {
        let last = request.prev_log_index + request.log.len() as u64;
        if last < self.disk.snapshot.index {
            return AppendResult::Ok;
        }
        let before_snapshot = request.prev_log_index < self.disk.snapshot.index;
        let previous = self.disk.term_at(request.prev_log_index);
        if !before_snapshot && previous != Some(request.prev_log_term) {
            return AppendResult::Inconsistency;
        }
        for entry in request.log.iter() {
            if entry.index <= self.disk.snapshot.index {
                continue;
            }
            if self.disk.term_at(entry.index) != Some(entry.term) {
                self.disk.truncate(entry.index);
                self.disk.log.push(entry.clone());
            }
        }
        self.commit_index = self.commit_index.max(request.leader_commit.min(last));
        AppendResult::Ok
    }

    pub(super) fn append_reply(&mut self, from: ServerId, reply: &AppendReply) {
        if !self.accept_term(reply.term) || self.role != Role::Leader {
            return;
        }
        let end = self.disk.end();
        let Some(peer) = self.peers.get_mut(&from) else {
            return;
        };
        peer.replied = true;
        if reply.result == AppendResult::Ok {
            let last = reply.prev_log_index + reply.n_entries;
            peer.next_index = peer.next_index.max(last + 1);
            peer.match_index = peer.match_index.max(last);
        } else {
            peer.next_index = peer.next_index.saturating_sub(1).min(reply.log_end);
        }
        let lags = peer.next_index < end;
        self.commit();
        if lags {
            self.send_entries(from, 1);
        }
    }

    /// Commits the entries that a majority has, if the last of them is of this term.
    fn commit(&mut self) {
        let mut matches: Vec<Index> = self.peers.values().map(|it| it.match_index).collect();
        matches.push(self.disk.end() - 1);
        matches.sort_unstable_by(|one, other| other.cmp(one));
        let needed = self.disk.servers().len() / 2;
        let Some(index) = matches.get(needed).copied() else {
            return;
        };
        if index <= self.commit_index || self.disk.term_at(index) != Some(self.disk.term) {
            return;
        }
        self.commit_index = index;
        let done = self.commands.extract_if(.., |_, it| it.1 <= index);
        for (eid, (follower, at)) in done.collect::<Vec<_>>() {
            self.command_reply(follower, eid, CommandStatus::Success, at);
        }
    }

    pub(super) fn snapshot_request(
        &mut self,
        now: Duration,
        from: ServerId,
        request: InstallSnapshotRequest,
    ) {
        if !self.accept_leader(now, from, request.term) {
            return;
        }
        let (last_index, last_term) = (request.last_index, request.last_term);
        let is_known = last_index < self.disk.snapshot.index
            || self.disk.term_at(last_index) == Some(last_term);
        if !is_known {
            self.disk.install(request);
            self.commit_index = last_index;
        }
        let reply = InstallSnapshotReply {
            term: self.disk.term,
            last_index,
            last_term,
        };
        self.send(from, Body::InstallSnapshotReply(reply));
    }

    pub(super) fn snapshot_reply(&mut self, from: ServerId, reply: &InstallSnapshotReply) {
        if !self.accept_term(reply.term) || self.role != Role::Leader {
            return;
        }
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.replied = true;
            peer.next_index = reply.last_index + 1;
            peer.match_index = peer.match_index.max(reply.last_index);
        }
        self.send_entries(from, 1);
    }

    pub(super) fn command_request(&mut self, from: ServerId, request: ExecuteCommandRequest) {
        let ExecuteCommandRequest {
            data,
            prereq,
            result,
        } = request;
        if self.role != Role::Leader {
            return self.command_reply(from, result, CommandStatus::NotLeader, 0);
        }
        if prereq != self.disk.last_eid() {
            return self.command_reply(from, result, CommandStatus::BadPrerequisite, 0);
        }
        self.commands.insert(result, (from, self.disk.end()));
        self.propose(Payload::Data { eid: result, data });
    }

    fn command_reply(&mut self, to: ServerId, result: Uuid, status: CommandStatus, at: Index) {
        let reply = ExecuteCommandReply {
            result,
            status,
            commit_index: at,
        };
        self.send(to, Body::ExecuteCommandReply(reply));
    }

    /// Replies to the followers of all pending transactions that the leadership was lost.
    pub(super) fn fail_commands(&mut self) {
        for (eid, (follower, _)) in std::mem::take(&mut self.commands) {
            self.command_reply(follower, eid, CommandStatus::LostLeadership, 0);
        }
    }
}
