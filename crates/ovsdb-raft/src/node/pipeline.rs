//! Pipelines append requests to one peer.
//!
//! A request does not wait for the replies to earlier ones, so a write takes one round trip however many others are
//! under way. The peer syncs its disk once for all requests that have queued up there.

use std::collections::VecDeque;

use futures_util::{Stream, StreamExt, stream};
use openraft::EntryPayload;
use openraft::error::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendResult};

use crate::raft::{ProposalCommand, TypeConfig};

/// openraft's result of one request.
pub(super) type StreamResponse = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

type Request = AppendEntriesRequest<TypeConfig>;

/// Maximum number of requests without a reply. When it is reached, no further request is taken from openraft. A
/// follower queues twice as many, which leaves room for heartbeats.
const MAX_IN_FLIGHT_APPENDS: usize = 64;
/// No further request is taken from openraft while this many bytes of entries are unacknowledged. This matches Linux's
/// default limit on a TCP connection's data in flight.
const MAX_IN_FLIGHT_BYTES: usize = 4 << 20;
/// Approximate size of an entry in a message without its data, in bytes.
const ENTRY_OVERHEAD_BYTES: usize = 64;

/// Sends append requests to one peer.
pub(super) trait AppendTransport: Sync {
    /// A request that was sent.
    type Sent: AwaitResponse;

    /// Sends a request without waiting for the response.
    fn send(&self, request: Request) -> Result<Self::Sent, RPCError<TypeConfig>>;
}

/// A sent request whose response can be awaited.
pub(super) trait AwaitResponse: Send {
    /// Waits for the response. Cancel safe: if the future is dropped, a later call still returns the response.
    fn response(&mut self) -> impl Future<Output = StreamResponse> + Send;
}

/// A request without a response yet.
struct InFlightAppend<A> {
    sent: A,
    /// Approximate size of the entries in bytes, or 0 if there are none.
    bytes: usize,
}

/// Requests to one peer, in order.
struct Pipeline<'a, T: AppendTransport, S> {
    transport: &'a T,
    requests: S,
    in_flight: VecDeque<InFlightAppend<T::Sent>>,
    requests_ended: bool,
}

/// Sends requests as they arrive, and returns the responses in the same order. The stream ends after the first response
/// that is not a success.
pub(super) fn responses<'a, T, S>(
    transport: &'a T,
    requests: S,
) -> impl Stream<Item = StreamResponse> + Send + 'a
where
    T: AppendTransport,
    S: Stream<Item = Request> + Send + Unpin + 'a,
{
    let pipeline = Pipeline {
        transport,
        requests,
        in_flight: VecDeque::new(),
        requests_ended: false,
    };
    stream::unfold(Some(pipeline), |pipeline| async {
        let mut pipeline = pipeline?;
        let response = pipeline.next().await?;
        let is_success = matches!(response, Ok(Ok(_)));
        Some((response, is_success.then_some(pipeline)))
    })
}

enum PipelineEvent {
    /// Response to the first request in flight.
    Response(StreamResponse),
    /// A new request, or `None` if there are no more.
    Request(Option<Request>),
}

impl<T, S> Pipeline<'_, T, S>
where
    T: AppendTransport,
    S: Stream<Item = Request> + Unpin,
{
    /// Returns the next response, or `None` after the last one.
    async fn next(&mut self) -> Option<StreamResponse> {
        loop {
            if self.requests_ended && self.in_flight.is_empty() {
                return None;
            }
            match self.next_event().await {
                PipelineEvent::Response(response) => {
                    self.in_flight.pop_front();
                    return Some(response);
                }
                PipelineEvent::Request(Some(request)) => {
                    if let Err(error) = self.send(request) {
                        return Some(Err(error));
                    }
                }
                PipelineEvent::Request(None) => self.requests_ended = true,
            }
        }
    }

    async fn next_event(&mut self) -> PipelineEvent {
        let can_send = self.can_send();
        let (requests, first) = (&mut self.requests, self.in_flight.front_mut());
        let response = async {
            match first {
                Some(first) => first.sent.response().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            response = response => PipelineEvent::Response(response),
            request = requests.next(), if can_send => PipelineEvent::Request(request),
        }
    }

    fn can_send(&self) -> bool {
        let sizes = self.in_flight.iter().map(|append| append.bytes);
        !self.requests_ended
            && self.in_flight.len() < MAX_IN_FLIGHT_APPENDS
            && sizes.sum::<usize>() < MAX_IN_FLIGHT_BYTES
    }

    fn send(&mut self, request: Request) -> Result<(), RPCError<TypeConfig>> {
        let bytes = size_of_entries(&request);
        self.in_flight.push_back(InFlightAppend {
            sent: self.transport.send(request)?,
            bytes,
        });
        Ok(())
    }
}

fn size_of_entries(request: &Request) -> usize {
    let data = request.entries.iter().map(|entry| match &entry.payload {
        EntryPayload::Normal(ProposalCommand::Data { data, .. }) => data.len(),
        _ => 0,
    });
    data.map(|bytes| bytes + ENTRY_OVERHEAD_BYTES).sum()
}

#[cfg(test)]
mod tests;
