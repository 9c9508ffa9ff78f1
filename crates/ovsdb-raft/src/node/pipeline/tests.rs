use std::sync::Arc;

use futures_util::FutureExt;
use openraft::error::NetworkError;
use openraft::raft::AppendError;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use uuid::Uuid;

use super::*;
use crate::entry::{Entry, Payload};
use crate::raft::{LogId, Vote, to_raft};

/// A peer whose responses the test controls.
#[derive(Default)]
struct MockPeer {
    unanswered: Mutex<Vec<(Request, oneshot::Sender<AppendResult<TypeConfig>>)>>,
}

impl MockPeer {
    fn unanswered(&self) -> usize {
        self.unanswered.lock().len()
    }

    /// Confirms the oldest request without a response.
    fn confirm(&self) {
        self.respond(|request| Ok(request.last_log_id()));
    }

    fn respond(&self, response: impl FnOnce(&Request) -> AppendResult<TypeConfig>) {
        let (request, sender) = self.unanswered.lock().remove(0);
        let sent = sender.send(response(&request));
        assert!(sent.is_ok(), "the pipeline does not wait for the response");
    }

    fn disconnect(&self) {
        self.unanswered.lock().clear();
    }
}

impl AppendTransport for Arc<MockPeer> {
    type Sent = oneshot::Receiver<AppendResult<TypeConfig>>;

    fn send(&self, request: Request) -> Result<Self::Sent, RPCError<TypeConfig>> {
        let (sender, receiver) = oneshot::channel();
        self.unanswered.lock().push((request, sender));
        Ok(receiver)
    }
}

impl AwaitResponse for oneshot::Receiver<AppendResult<TypeConfig>> {
    async fn response(&mut self) -> StreamResponse {
        let lost = |error| RPCError::Network(NetworkError::new(&error));
        self.await.map_err(lost)
    }
}

/// A pipeline to a mock peer, with openraft's end of it.
struct TestPipeline {
    peer: Arc<MockPeer>,
    requests: mpsc::UnboundedSender<Request>,
    responses: mpsc::UnboundedReceiver<StreamResponse>,
}

impl TestPipeline {
    fn start() -> TestPipeline {
        let peer = Arc::new(MockPeer::default());
        let (requests, mut request_receiver) = mpsc::unbounded_channel();
        let (response_sender, responses) = mpsc::unbounded_channel();
        let transport = peer.clone();
        tokio::spawn(async move {
            let requests = stream::poll_fn(move |context| request_receiver.poll_recv(context));
            let mut responses = Box::pin(super::responses(&transport, requests));
            while let Some(response) = responses.next().await {
                let _ = response_sender.send(response);
            }
        });
        TestPipeline {
            peer,
            requests,
            responses,
        }
    }

    /// Queues a request with `entries` entries after the index `prev`.
    fn request(&self, prev: u64, entries: u64) {
        let entry = |index| {
            to_raft(Entry {
                term: 1,
                index,
                payload: Payload::Empty,
            })
        };
        let entries = (prev + 1..=prev + entries).map(entry);
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(1, Uuid::from_u128(1)),
            prev_log_id: Some(LogId::new(1, prev)),
            entries: entries.collect::<Result<_, _>>().expect("entries"),
            leader_commit: None,
        };
        self.requests.send(request).expect("a running pipeline");
    }

    /// Waits for the next response, and returns the last index that it confirms.
    async fn confirmed_index(&mut self) -> u64 {
        let response = self.responses.recv().await.expect("a response");
        let last = response.expect("no error").expect("success");
        last.expect("a log ID").index
    }
}

async fn run_other_tasks() {
    for _ in 0..20 {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn requests_do_not_wait_for_earlier_replies() {
    let mut pipeline = TestPipeline::start();
    for (prev, entries) in [(5, 0), (5, 0), (5, 2), (7, 1)] {
        pipeline.request(prev, entries);
    }
    run_other_tasks().await;
    assert_eq!(pipeline.peer.unanswered(), 4);
    pipeline.peer.confirm();
    pipeline.peer.confirm();
    run_other_tasks().await;
    assert_eq!(pipeline.confirmed_index().await, 5);
    assert_eq!(pipeline.confirmed_index().await, 5);
    assert!(pipeline.responses.recv().now_or_never().is_none());
    pipeline.peer.confirm();
    pipeline.peer.confirm();
    assert_eq!(pipeline.confirmed_index().await, 7);
    assert_eq!(pipeline.confirmed_index().await, 8);
    drop(pipeline.requests);
    assert!(
        pipeline.responses.recv().await.is_none(),
        "the responses end with the requests"
    );
}

#[tokio::test]
async fn conflict_and_lost_connection_end_responses() {
    let mut pipeline = TestPipeline::start();
    pipeline.request(5, 0);
    pipeline.request(5, 1);
    run_other_tasks().await;
    pipeline.peer.respond(|_| {
        Err(AppendError::Conflict {
            log_id: LogId::new(1, 5),
            hint: None,
        })
    });
    let response = pipeline.responses.recv().await.expect("a response");
    assert!(response.is_ok_and(|result| result.is_err()));
    assert!(pipeline.responses.recv().await.is_none());

    let mut pipeline = TestPipeline::start();
    pipeline.request(5, 0);
    pipeline.request(5, 1);
    run_other_tasks().await;
    pipeline.peer.disconnect();
    let response = pipeline.responses.recv().await.expect("a response");
    assert!(response.is_err());
    assert!(pipeline.responses.recv().await.is_none());
}

#[tokio::test]
async fn requests_in_flight_are_limited() {
    let pipeline = TestPipeline::start();
    for prev in 1..=2 * MAX_IN_FLIGHT_APPENDS as u64 {
        pipeline.request(prev, 1);
    }
    run_other_tasks().await;
    assert_eq!(pipeline.peer.unanswered(), MAX_IN_FLIGHT_APPENDS);
}

#[tokio::test]
async fn large_requests_follow_each_other_up_to_the_limit_in_bytes() {
    let pipeline = TestPipeline::start();
    let entries = (MAX_IN_FLIGHT_BYTES / ENTRY_OVERHEAD_BYTES / 4) as u64;
    for number in 0..6 {
        pipeline.request(1 + number * entries, entries);
    }
    run_other_tasks().await;
    assert_eq!(pipeline.peer.unanswered(), 4);
    pipeline.peer.confirm();
    run_other_tasks().await;
    assert_eq!(pipeline.peer.unanswered(), 4);
}
