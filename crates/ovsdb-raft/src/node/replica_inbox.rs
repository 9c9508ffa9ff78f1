//! Delivers peers' messages to the replica in order, on a separate task.
//!
//! The replica may be applying a large entry. The event loop must not wait for that, as it handles the heartbeats.

use std::sync::Arc;

use ovsdb_util::blocking::block_if_large;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tracing::Instrument;

use crate::entry::ServerId;
use crate::replica::Replica;
use crate::wire::Body;
use crate::wire::transport::MessageMemory;

/// Capacity of the inbox. When it is full, the event loop takes no further connection events.
const MAX_QUEUED: usize = 4096;

/// A server ID and its message, or `None` if a connection to that server was lost.
type Delivery = (ServerId, Option<(Body, MessageMemory)>);

/// The event loop's end of the inbox.
#[derive(Clone)]
pub(super) struct ReplicaInbox(mpsc::Sender<Delivery>);

impl ReplicaInbox {
    /// Starts the task, which ends with `stop`.
    pub(super) fn start(replica: Arc<dyn Replica>, stop: CancellationToken) -> ReplicaInbox {
        let (sender, mut receiver) = mpsc::channel(MAX_QUEUED);
        let task = async move {
            while let Some((from, message)) = receiver.recv().await {
                match message {
                    Some((Body::Extension(message), memory)) => {
                        block_if_large(message.data.len(), || {
                            replica.received(from, message, memory)
                        })
                    }
                    Some((Body::ExecuteCommandRequest(request), _)) => {
                        replica.command(from, request)
                    }
                    Some((Body::ExecuteCommandReply(reply), _)) => {
                        replica.command_reply(from, reply)
                    }
                    Some(_) => {}
                    None => replica.disconnected(from),
                }
            }
        };
        tokio::spawn(stop.run_until_cancelled_owned(task).in_current_span());
        ReplicaInbox(sender)
    }

    /// Waits until the inbox has room for one delivery. A connection event never causes more than one.
    pub(super) async fn room(&self) {
        // This and the deliveries fail only when the member stops.
        let _ = self.0.reserve().await;
    }

    pub(super) fn received(&self, from: ServerId, body: Body, memory: MessageMemory) {
        self.deliver((from, Some((body, memory))));
    }

    pub(super) fn disconnected(&self, server: ServerId) {
        self.deliver((server, None));
    }

    fn deliver(&self, delivery: Delivery) {
        debug_assert!(self.0.capacity() > 0, "the event loop has waited for room");
        let _ = self.0.try_send(delivery);
    }
}
