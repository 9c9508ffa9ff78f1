//! Requests to the source that have no reply yet.

use std::collections::VecDeque;

use ovsdb::json::write;
use rustc_hash::FxHashMap;

use crate::replication::upstream::{Outgoing, Requests};
use ovsdb_server::commit_log::CommitCallback;
use ovsdb_server::job::{Job, JobKey};
use ovsdb_server::locks::SessionId;

/// Number of unsent bytes at which no more requests are added to the connection.
const HIGH_WATER: usize = 256 << 10;

pub(super) enum SourceRequest {
    Transaction(Box<Job>),
    /// A conversion to the schema with this JSON text.
    Conversion(Vec<u8>, CommitCallback),
}

/// The requests, in the order in which they are sent.
#[derive(Default)]
pub(super) struct SourceRequests {
    unsent: VecDeque<SourceRequest>,
    /// The requests that wait for a reply, by their IDs.
    sent: FxHashMap<u64, SourceRequest>,
    /// Number of transactions of each session. Sessions without any are not listed.
    session_counts: FxHashMap<SessionId, usize>,
    /// Whether new requests are rejected.
    closed: bool,
}

impl SourceRequests {
    /// Adds a transaction, or returns it if the relay has stopped. Without a connection to the source, the transaction
    /// is marked as blocked: it does not delay its session's other requests, and ends with its session.
    pub(super) fn push(&mut self, job: Job, is_syncing: impl FnOnce() -> bool) -> Option<Job> {
        if self.closed {
            return Some(job);
        }
        if !is_syncing() {
            job.answer.blocked(None);
        }
        *self.session_counts.entry(job.key.session).or_default() += 1;
        self.unsent
            .push_back(SourceRequest::Transaction(Box::new(job)));
        None
    }

    /// Adds a conversion, or returns `done` if the relay has stopped.
    pub(super) fn push_conversion(
        &mut self,
        schema: Vec<u8>,
        done: CommitCallback,
    ) -> Option<CommitCallback> {
        if self.closed {
            return Some(done);
        }
        self.unsent
            .push_back(SourceRequest::Conversion(schema, done));
        None
    }

    pub(super) fn has_session(&self, session: SessionId) -> bool {
        self.session_counts.contains_key(&session)
    }

    pub(super) fn len(&self) -> usize {
        self.unsent.len() + self.sent.len()
    }

    /// Sends queued requests until [`HIGH_WATER`] is reached.
    pub(super) fn send(&mut self, database: &str, requests: &mut Requests, out: &mut Outgoing) {
        while out.len() < HIGH_WATER
            && let Some(mut request) = self.unsent.pop_front()
        {
            let id = match &mut request {
                // The text is not kept: sending it again could execute the transaction twice.
                SourceRequest::Transaction(job) => {
                    requests.send(out, "transact", &std::mem::take(&mut job.text))
                }
                SourceRequest::Conversion(schema, _) => {
                    let mut params = vec![b'['];
                    write::string(&mut params, database);
                    params.push(b',');
                    params.append(schema);
                    params.push(b']');
                    requests.send(out, "convert", &params)
                }
            };
            self.sent.insert(id, request);
        }
    }

    /// Removes and returns the request with this ID.
    pub(super) fn take_sent(&mut self, id: u64) -> Option<SourceRequest> {
        let request = self.sent.remove(&id)?;
        self.uncount(&request);
        Some(request)
    }

    /// Removes and returns all requests that were sent. After a disconnection, their results are unknown.
    pub(super) fn take_all_sent(&mut self) -> Vec<SourceRequest> {
        let mut sent: Vec<_> = std::mem::take(&mut self.sent).into_iter().collect();
        sent.sort_unstable_by_key(|(id, _)| *id);
        let sent: Vec<_> = sent.into_iter().map(|(_, request)| request).collect();
        for request in &sent {
            self.uncount(request);
        }
        sent
    }

    /// Marks unsent transactions as blocked, as [`push`](SourceRequests::push) does without a connection.
    pub(super) fn block_unsent(&self) {
        for request in &self.unsent {
            if let SourceRequest::Transaction(job) = request {
                job.answer.blocked(None);
            }
        }
    }

    /// Removes the unsent transactions that `is_removed` selects. Returns whether there were any.
    pub(super) fn remove_unsent(&mut self, is_removed: &mut dyn FnMut(JobKey) -> bool) -> bool {
        let before = self.unsent.len();
        let (removed, kept): (VecDeque<_>, VecDeque<_>) = std::mem::take(&mut self.unsent)
            .into_iter()
            .partition(|request| match request {
                SourceRequest::Transaction(job) => is_removed(job.key),
                SourceRequest::Conversion(..) => false,
            });
        self.unsent = kept;
        removed.iter().for_each(|request| self.uncount(request));
        self.unsent.len() < before
    }

    /// Removes the transactions of a session that has ended. Replies to those that were sent are ignored.
    pub(super) fn remove_session(&mut self, session: SessionId) {
        if self.session_counts.remove(&session).is_none() {
            return;
        }
        let is_kept = |request: &SourceRequest| match request {
            SourceRequest::Transaction(job) => job.key.session != session,
            SourceRequest::Conversion(..) => true,
        };
        self.unsent.retain(|request| is_kept(request));
        self.sent.retain(|_, request| is_kept(request));
    }

    /// Rejects new requests from now on. Removes and returns all transactions.
    pub(super) fn close(&mut self) -> Vec<Job> {
        self.closed = true;
        self.session_counts.clear();
        let mut all = self.take_all_sent();
        all.extend(std::mem::take(&mut self.unsent));
        let job = |request| match request {
            SourceRequest::Transaction(job) => Some(*job),
            // Dropped without a reply, as its session ends with the server.
            SourceRequest::Conversion(..) => None,
        };
        all.into_iter().filter_map(job).collect()
    }

    /// Subtracts a removed request from its session's count.
    fn uncount(&mut self, request: &SourceRequest) {
        let SourceRequest::Transaction(job) = request else {
            return;
        };
        if let Some(count) = self.session_counts.get_mut(&job.key.session) {
            *count = count.saturating_sub(1);
            if *count == 0 {
                self.session_counts.remove(&job.key.session);
            }
        }
    }
}
