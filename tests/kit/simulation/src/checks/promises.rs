//! Checks each promise to another member or to a client, such as a vote or an acknowledgment, when a member sends it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ovsdb::jsonrpc::Framer;
use ovsdb_file::testing::SimulatedDisk;
use ovsdb_raft::entry::{Index, ServerId, Term};
use ovsdb_raft::wire::extension::HAND_OVER_FEATURES;
use ovsdb_raft::wire::message::{AppendReply, AppendResult, VoteReply};
use ovsdb_raft::wire::{Body, Message};
use parking_lot::{Mutex, MutexGuard};

use super::history::History;
use super::openings::Openings;
use super::repeats::SentData;
use super::synced_log::{RowLocations, SyncedLog, add_row_location, row_of, rows_in};
use crate::legacy::LegacyRaft;
use crate::network::Observer;
use crate::trace::Trace;

/// Maximum length of a message in the trace. The rest is left out.
const MAX_TRACED_CHARS: usize = 4096;

/// Checks all messages between members, and all acknowledgments to clients.
pub struct Promises {
    trace: Trace,
    election_timer: Duration,
    state: Mutex<State>,
    history: Mutex<History>,
}

#[derive(Default)]
struct State {
    /// The incomplete message of each direction of a connection.
    streams: BTreeMap<u64, Framer>,
    logs: BTreeMap<usize, SyncedLog>,
    /// Members that run `ovsdb-server`.
    legacy: BTreeMap<usize, Arc<Mutex<LegacyRaft>>>,
    /// DelayedLogScheduler on disks that were lost. They count as copies of entries that were acknowledged before.
    lost: Vec<SyncedLog>,
    numbers: RowLocations,
    leaders: BTreeMap<Term, ServerId>,
    /// The candidate that each server has reported as its vote in a term.
    votes: BTreeMap<(ServerId, Term), ServerId>,
    /// The data that leaders have sent, or `None` if they may repeat it.
    sent: Option<SentData>,
    openings: Openings,
}

impl Promises {
    /// Creates the checker, which adds violated promises to the trace.
    pub fn new(trace: Trace, election_timer: Duration) -> Promises {
        Promises {
            trace,
            election_timer,
            state: Mutex::default(),
            history: Mutex::default(),
        }
    }

    /// Returns the history of the clients' transactions.
    pub fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock()
    }

    /// Makes it a fault from now on if a leader sends data twice.
    pub fn forbid_repeats(&self) {
        self.state.lock().sent = Some(SentData::default());
    }

    /// Makes it a fault if a member sends or gets a role request with an opening.
    pub fn expect_plain_hand_over(&self, member: usize) {
        self.state.lock().openings.add_plain(member);
    }

    /// Adds a member's disk, which replaces an earlier one.
    pub fn watch(&self, member: usize, disk: SimulatedDisk, path: PathBuf) {
        let log = SyncedLog::new(disk, path);
        let mut state = self.state.lock();
        let earlier = state.logs.insert(member, log);
        state.lost.extend(earlier);
    }

    /// Adds a member that runs `ovsdb-server`.
    pub fn watch_legacy(&self, member: usize, raft: Arc<Mutex<LegacyRaft>>) {
        self.state.lock().legacy.insert(member, raft);
    }

    /// Checks that an acknowledged transaction is on the disks of a majority.
    pub fn acknowledged(&self, member: usize, number: i64) {
        let mut state = self.state.lock();
        let State {
            logs,
            lost,
            numbers,
            legacy,
            ..
        } = &mut *state;
        logs.values_mut()
            .chain(&mut *lost)
            .for_each(|log| log.update(numbers));
        let have = |(term, index): &(Term, Index)| {
            let all = logs.values().chain(&*lost);
            let have = all.filter(|log| log.has(*index, *term)).count();
            let legacy = legacy.values();
            let legacy = legacy.filter(|raft| raft.lock().disk.has(*index, *term));
            (have + legacy.count(), *index)
        };
        let best = numbers
            .get(&number)
            .and_then(|at| at.iter().map(have).max());
        let Some((have, index)) = best else {
            let text = format!("row {number} is acknowledged, but on no disk");
            return self.trace.fault(text);
        };
        let members = logs.get(&member).and_then(|log| {
            let state = log.state()?;
            let named = state.entries.servers_at(index);
            let first = || state.snapshot().map(|snapshot| &snapshot.servers);
            Some(named.or_else(first)?.len())
        });
        // A server that is being removed does not count, but its removal can be logged after the row. So half is
        // enough.
        if members.is_some_and(|members| have * 2 < members) {
            let text = format!("row {number} is acknowledged, but only on {have} disks");
            self.trace.fault(text);
        }
    }

    /// Returns the log index of the last entry with a row, or `None` if there is none.
    pub fn index_of(&self, number: i64) -> Option<Index> {
        let state = self.state.lock();
        let last = state.numbers.get(&number).and_then(BTreeSet::last);
        last.map(|(_, index)| *index)
    }

    /// Checks that the committed entries of all members are the same.
    pub fn compare_logs(&self) {
        let mut state = self.state.lock();
        let State {
            logs,
            numbers,
            legacy,
            ..
        } = &mut *state;
        logs.values_mut().for_each(|log| log.update(numbers));
        let mut terms: BTreeMap<Index, (usize, Term)> = BTreeMap::new();
        let own = logs.iter().filter_map(|(member, log)| {
            let log = log.state()?;
            let indexes = log.entries.preceding().index + 1..=log.commit_index;
            let terms = indexes.filter_map(|index| Some((index, log.entries.term_at(index)?)));
            Some((*member, terms.collect::<Vec<_>>()))
        });
        let legacy = legacy.iter();
        let legacy = legacy.map(|(member, raft)| (*member, raft.lock().committed().collect()));
        for (member, committed) in own.chain(legacy) {
            for (index, term) in committed {
                let (other, expected) = *terms.entry(index).or_insert((member, term));
                if expected != term {
                    let text = format!(
                        "entry {index} has term {expected} at member {other}, but {term} at member {member}"
                    );
                    return self.trace.fault(text);
                }
            }
        }
    }

    fn check_message(&self, state: &mut State, member: usize, message: &Message) {
        let from = message.head.from;
        match &message.body {
            Body::AppendRequest(request) => {
                for entry in request.log.iter() {
                    add_row_location(entry, &mut state.numbers);
                }
                self.check_leader(state, from, request.term);
            }
            Body::InstallSnapshotRequest(request) => self.check_leader(state, from, request.term),
            Body::VoteRequest(request) if !request.is_prevote => {
                self.check_vote(state, from, request.term, from);
            }
            Body::VoteReply(reply) if !reply.is_prevote => {
                self.check_vote_synced(state, member, reply);
                self.check_vote(state, from, reply.term, reply.vote);
            }
            Body::AppendReply(reply) => self.check_entries_synced(state, member, reply),
            _ => {}
        }
    }

    /// Adds the transactions that a member forwards or proposes with a message to the history.
    fn record_transactions(&self, member: usize, message: &Message, text: &str) {
        let mut history = self.history();
        match &message.body {
            Body::AppendRequest(request) => {
                let own = request.log.iter().filter(|it| it.term == request.term);
                for row in own.filter_map(row_of) {
                    history.proposed(row, member, request.term);
                }
            }
            Body::Extension(_) | Body::ExecuteCommandRequest(_) => {
                rows_in(text).for_each(|row| history.forwarded(row, member));
            }
            _ => {}
        }
    }

    fn check_repeats(&self, state: &mut State, connection: u64, to: usize, message: &Message) {
        let Some(sent) = &mut state.sent else {
            return;
        };
        if let Some(log) = state.logs.get_mut(&to) {
            log.update(&mut state.numbers);
        }
        if let Some(text) = sent.check(connection, message, state.logs.get(&to)) {
            self.trace.fault(text);
        }
    }

    fn check_leader(&self, state: &mut State, server: ServerId, term: Term) {
        let leader = *state.leaders.entry(term).or_insert(server);
        if leader != server {
            let text = format!("term {term} has two leaders, {leader} and {server}");
            self.trace.fault(text);
        }
    }

    fn check_vote(&self, state: &mut State, server: ServerId, term: Term, vote: ServerId) {
        let before = *state.votes.entry((server, term)).or_insert(vote);
        if before != vote {
            let text = format!("server {server} votes for both {before} and {vote} in term {term}");
            self.trace.fault(text);
        }
    }

    fn check_vote_synced(&self, state: &mut State, member: usize, reply: &VoteReply) {
        let Some(log) = state.logs.get_mut(&member) else {
            return;
        };
        log.update(&mut state.numbers);
        if log.vote(reply.term) != Some(reply.vote) {
            let text = format!(
                "member {member} sends its vote of term {} before it is on the disk",
                reply.term
            );
            self.trace.fault(text);
        }
    }

    fn check_entries_synced(&self, state: &mut State, member: usize, reply: &AppendReply) {
        if reply.result != AppendResult::Ok {
            return;
        }
        let Some(log) = state.logs.get_mut(&member) else {
            return;
        };
        log.update(&mut state.numbers);
        if log.term() < reply.term {
            let text = format!(
                "member {member} replies in term {} before the term is on the disk",
                reply.term
            );
            self.trace.fault(text);
        }
        let last = reply.prev_log_index + reply.n_entries;
        let end = log.state().map_or(0, |state| state.entries.last().index);
        if end < last {
            let text =
                format!("member {member} confirms entry {last}, but its disk ends with {end}");
            self.trace.fault(text);
        }
    }
}

impl Observer for Promises {
    fn arrives_late(&self, bytes: &[u8], held: Duration) {
        // Members cannot tell a shorter outage from a slow link.
        if held <= self.election_timer {
            return;
        }
        let text = String::from_utf8_lossy(bytes);
        if text.contains("\"transact\"") {
            self.trace
                .count("handed-over writes that arrive after an outage");
            rows_in(&text).for_each(|row| self.history().arrived_after_outage(row));
        }
    }

    fn sent(&self, connection: u64, from: usize, to: usize, bytes: &[u8]) {
        let mut state = self.state.lock();
        let mut framer = state.streams.remove(&connection).unwrap_or_default();
        framer.tidy();
        framer.push(bytes);
        while let Ok(Some(document)) = framer.take() {
            let message = document.text();
            let readable = String::from_utf8_lossy(message);
            self.trace
                .note(format_args!("{from} > {to} {readable:.MAX_TRACED_CHARS$}"));
            match Message::parse(message) {
                Ok(message) => {
                    self.check_message(&mut state, from, &message);
                    self.record_transactions(from, &message, &readable);
                    self.check_repeats(&mut state, connection, to, &message);
                    if let Body::Extension(opening) = &message.body
                        && HAND_OVER_FEATURES.contains(&&*opening.kind)
                    {
                        state.openings.check(from, to, opening, &self.trace);
                    }
                }
                // The other messages are inactivity probes, or those of a session that a follower hands over.
                Err(_) if readable.contains("\"accepted\"") => {
                    self.trace.count("sessions handed over")
                }
                Err(_) if readable.contains("\"transact\"") => {
                    rows_in(&readable).for_each(|row| self.history().forwarded(row, from));
                }
                Err(_) => {}
            }
        }
        state.streams.insert(connection, framer);
    }
}
