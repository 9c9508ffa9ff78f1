//! Replication to one follower: finds the end of its log, and sends only the entries after it.
//!
//! `core::follower_log` decides which indexes to probe and which entries to send. `pipeline` decides when to send them.

use std::sync::Arc;

use futures_util::{Stream, StreamExt, stream};
use openraft::base::BoxStream;
use openraft::error::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use parking_lot::Mutex;

use super::append_client::{AppendClient, PendingAppend};
use super::core::follower_log::{AppendStep, FollowerLog};
use super::pipeline::{self, AppendTransport, StreamResponse};
use super::rpc::RpcFailure;
use crate::entry::Index;
use crate::file::Store;
use crate::raft::{TypeConfig, log_id};

type Request = AppendEntriesRequest<TypeConfig>;
type Response = AppendResult<TypeConfig>;

/// A leader's replication to one follower, in one term.
#[derive(Debug)]
pub(super) struct Replication {
    pub(super) client: AppendClient,
    pub(super) store: Arc<Store>,
    follower: Mutex<FollowerLog>,
}

/// Outcome of comparing a request with the follower's log.
enum Comparison {
    /// No entries need to be sent, and this is the request's response.
    Answered(Response),
    /// The follower needs the entries after this index.
    SendAfter(Index),
}

impl Replication {
    pub(super) fn new(client: AppendClient, store: Arc<Store>) -> Replication {
        Replication {
            client,
            store,
            follower: Mutex::default(),
        }
    }

    /// Handles consecutive requests from openraft, and returns their responses in order. The stream ends after the
    /// first response that is not a success.
    pub(super) fn responses<'a, S>(&'a self, requests: S) -> BoxStream<'a, StreamResponse>
    where
        S: Stream<Item = Request> + Send + Unpin + 'a,
    {
        // Compare requests one at a time until one has entries that the follower lacks. That request and all later ones
        // go to the pipeline.
        let parts = stream::unfold(Some(requests), move |requests| async move {
            let mut requests = requests?;
            let mut request = requests.next().await?;
            let response = match self.compare(&request).await {
                Ok(Comparison::SendAfter(index)) => {
                    skip_through(&mut request, index);
                    let rest = stream::iter([request]).chain(requests);
                    let responses = pipeline::responses(self, rest);
                    return Some((responses.map(|it| self.on_response(it)).boxed(), None));
                }
                Ok(Comparison::Answered(response)) => Ok(response),
                Err(failure) => Err(failure.into()),
            };
            let requests = self.note_success(&response).then_some(requests);
            Some((stream::iter([response]).boxed(), requests))
        });
        parts.flatten().boxed()
    }

    /// Probes the follower until it is clear which of a request's entries it needs.
    async fn compare(&self, request: &Request) -> Result<Comparison, RpcFailure> {
        let [prev, last] =
            [request.prev_log_id, request.last_log_id()].map(|id| id.map_or(0, |id| id.index));
        if prev == last {
            let (response, _) = self.ask(request, prev).await?;
            return Ok(Comparison::Answered(response));
        }
        self.follower.lock().begin(prev);
        loop {
            let log_end = self.store.ends().1.index;
            let step = self.follower.lock().next_step(prev, last, log_end);
            let index = match step {
                AppendStep::Ask(index) => index,
                AppendStep::Confirm => return Ok(Comparison::Answered(Ok(request.last_log_id()))),
                AppendStep::SendAfter(index) => {
                    debug_assert!((prev..last).contains(&index));
                    return Ok(Comparison::SendAfter(index));
                }
            };
            debug_assert!(index >= prev);
            match self.ask(request, index).await? {
                (Ok(_), _) => self.follower.lock().on_present(index),
                (conflict @ Err(AppendError::Conflict { .. }), log_end) => {
                    self.follower.lock().on_absent(index, log_end);
                    if index == prev {
                        return Ok(Comparison::Answered(conflict));
                    }
                }
                (other, _) => return Ok(Comparison::Answered(other)),
            }
        }
    }

    /// Probes whether the follower has the entry at `index`, which must not be lower than the request's preceding
    /// entry.
    async fn ask(&self, request: &Request, index: Index) -> Result<(Response, Index), RpcFailure> {
        let prev_log_id = match request.prev_log_id {
            prev if prev.map_or(0, |id| id.index) == index => prev,
            _ => {
                // In a later term, the log may have another leader's entry at the index.
                let is_own = |_: &_| self.store.term() == request.vote.leader_id.term;
                let term = self.store.term_at(index).filter(is_own);
                let gone = || RpcFailure::Failed(format!("entry {index} is not in the log"));
                Some(log_id(term.ok_or_else(gone)?, index))
            }
        };
        let question = Request {
            vote: request.vote,
            prev_log_id,
            entries: Vec::new(),
            leader_commit: request.leader_commit,
        };
        self.client.send(question)?.reply().await
    }

    /// Records a response from the pipeline, and returns the response to pass to openraft.
    fn on_response(&self, response: StreamResponse) -> StreamResponse {
        if let Ok(Err(AppendError::Conflict { log_id: at, .. })) = &response {
            // The follower has dropped a request, or has lost entries. openraft would attribute the conflict to its
            // original request, which may start at an earlier index. So report a failure instead: openraft then repeats
            // the request, and it is compared again.
            *self.follower.lock() = FollowerLog::default();
            let why = format!("the peer lacks entry {}", at.index);
            return Err(RpcFailure::Failed(why).into());
        }
        self.note_success(&response);
        response
    }

    /// Records the entries that a response confirms. Returns whether it is a success.
    fn note_success(&self, response: &StreamResponse) -> bool {
        if let Ok(Ok(Some(last))) = response {
            self.follower.lock().on_reported(last.index);
        }
        matches!(response, Ok(Ok(_)))
    }
}

/// Removes the entries up to an index from a request.
fn skip_through(request: &mut Request, index: Index) {
    let entries = &mut request.entries;
    let known = entries.partition_point(|entry| entry.log_id.index <= index);
    debug_assert!(known < entries.len());
    if let Some(last) = entries.drain(..known).next_back() {
        request.prev_log_id = Some(last.log_id);
    }
}

impl AppendTransport for Replication {
    type Sent = PendingAppend;

    fn send(&self, request: Request) -> Result<PendingAppend, RPCError<TypeConfig>> {
        // openraft does not purge entries that a running stream has yet to send, so a follower that cannot keep up with
        // the writes would keep the whole log in memory. Failing the stream makes openraft send a snapshot instead.
        if request
            .entries
            .first()
            .is_some_and(|first| self.store.is_retired(first.log_id.index))
        {
            return Err(RpcFailure::Failed("the peer is too far behind".to_owned()).into());
        }
        if let Some(last) = request.entries.last() {
            self.follower.lock().on_sent(last.log_id.index);
        }
        Ok(self.client.send(request)?)
    }
}
