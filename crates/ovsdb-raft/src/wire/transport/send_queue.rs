//! Queue of messages to be written to one connection.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::config::TransportConfig;
use crate::wire::Body;
use crate::wire::frame::{Frame, SendBuffer};

/// Number of bytes after which a batch is complete. The last message of a batch can exceed it.
const BATCH_BYTES: usize = 256 << 10;

/// Handling of a message when the queue is full.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OverflowPolicy {
    /// A queued heartbeat is dropped to make room for other messages, as the next one replaces it.
    Heartbeat,
    /// Only the newest snapshot is queued. It does not count towards the limit in bytes, because it shares its memory.
    Snapshot,
    /// The new message is rejected.
    Other,
}

impl OverflowPolicy {
    pub(super) fn of(body: &Body) -> OverflowPolicy {
        match body {
            Body::InstallSnapshotRequest(_) => OverflowPolicy::Snapshot,
            body if body.is_heartbeat() => OverflowPolicy::Heartbeat,
            _ => OverflowPolicy::Other,
        }
    }
}

/// Limits of each send queue, which an operator can change at any time.
#[derive(Debug)]
pub(super) struct QueueLimits {
    messages: AtomicUsize,
    bytes: AtomicUsize,
}

impl QueueLimits {
    pub(super) fn new(config: &TransportConfig) -> Self {
        QueueLimits {
            messages: AtomicUsize::new(config.max_queued_messages),
            bytes: AtomicUsize::new(config.max_queued_bytes),
        }
    }

    pub(super) fn set(&self, messages: usize, bytes: usize) {
        self.messages.store(messages, Ordering::Relaxed);
        self.bytes.store(bytes, Ordering::Relaxed);
    }
}

/// Bounded queue. A sender never waits: if the queue is full, its message is rejected.
#[derive(Debug)]
pub(super) struct SendQueue {
    queue: Mutex<Queue>,
    /// Wakes the connection's task when a message is queued or the queue is closed.
    changed: Notify,
    limits: Arc<QueueLimits>,
}

#[derive(Debug, Default)]
struct Queue {
    frames: VecDeque<(OverflowPolicy, Frame)>,
    /// Length of all queued messages except snapshots.
    bytes: usize,
    closed: bool,
}

impl SendQueue {
    pub(super) fn new(limits: Arc<QueueLimits>) -> Self {
        SendQueue {
            queue: Mutex::default(),
            changed: Notify::new(),
            limits,
        }
    }

    /// Queues a message. Returns false if the queue is full or closed.
    pub(super) fn push(&self, policy: OverflowPolicy, frame: Frame) -> bool {
        let mut queue = self.queue.lock();
        if queue.closed || !queue.make_room(policy, frame.len(), &self.limits) {
            return false;
        }
        queue.bytes += counted_bytes(policy, &frame);
        queue.frames.push_back((policy, frame));
        drop(queue);
        self.changed.notify_one();
        true
    }

    /// Waits for messages and moves some of them into `batch`. Returns false once the queue is closed and empty.
    pub(super) async fn next_batch(&self, batch: &mut SendBuffer) -> bool {
        loop {
            if let Some(has_messages) = self.try_next_batch(batch) {
                return has_messages;
            }
            self.changed.notified().await;
        }
    }

    /// Like [`SendQueue::next_batch`], but returns `None` instead of waiting.
    fn try_next_batch(&self, batch: &mut SendBuffer) -> Option<bool> {
        let mut queue = self.queue.lock();
        let mut taken = 0;
        while taken < BATCH_BYTES
            && let Some((policy, frame)) = queue.frames.pop_front()
        {
            queue.bytes -= counted_bytes(policy, &frame);
            taken += frame.len();
            batch.push(frame);
        }
        match taken {
            0 if queue.closed => Some(false),
            0 => None,
            _ => Some(true),
        }
    }

    /// Rejects further messages. Those in the queue are still written.
    pub(super) fn close(&self) {
        self.queue.lock().closed = true;
        self.changed.notify_one();
    }

    /// Returns the number of queued messages, and their size in bytes excluding snapshots.
    pub(super) fn queued(&self) -> (usize, usize) {
        let queue = self.queue.lock();
        (queue.frames.len(), queue.bytes)
    }
}

/// Returns the number of bytes that count towards the limit.
fn counted_bytes(policy: OverflowPolicy, frame: &Frame) -> usize {
    match policy {
        OverflowPolicy::Snapshot => 0,
        _ => frame.len(),
    }
}

impl Queue {
    /// Returns whether a message can be queued. May drop messages for that, according to their [`OverflowPolicy`].
    fn make_room(&mut self, policy: OverflowPolicy, length: usize, limits: &QueueLimits) -> bool {
        if policy == OverflowPolicy::Snapshot {
            self.frames
                .retain(|(policy, _)| *policy != OverflowPolicy::Snapshot);
            return true;
        }
        if self.has_room(length, limits) {
            return true;
        }
        let mut freed = 0;
        self.frames.retain(|(policy, frame)| {
            let keep = *policy != OverflowPolicy::Heartbeat;
            freed += if keep { 0 } else { frame.len() };
            keep
        });
        self.bytes -= freed;
        self.has_room(length, limits)
    }

    /// Returns whether a message is within the limits. One that exceeds the limit in bytes is allowed in an empty
    /// queue.
    fn has_room(&self, length: usize, limits: &QueueLimits) -> bool {
        let max_bytes = limits.bytes.load(Ordering::Relaxed);
        self.frames.len() < limits.messages.load(Ordering::Relaxed)
            && (self.bytes == 0 || self.bytes + length <= max_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::frame::FrameWriter;
    use bytes::Buf;

    fn frame(text: &str) -> Frame {
        let mut writer = FrameWriter::default();
        writer.as_mut().extend_from_slice(text.as_bytes());
        writer.finish()
    }

    fn new_queue(max_queued_messages: usize, max_queued_bytes: usize) -> SendQueue {
        SendQueue::new(Arc::new(QueueLimits::new(&TransportConfig {
            max_queued_messages,
            max_queued_bytes,
            ..TransportConfig::default()
        })))
    }

    fn drain(queue: &SendQueue) -> String {
        let mut batch = SendBuffer::default();
        while queue.try_next_batch(&mut batch) == Some(true) {}
        let bytes = batch.copy_to_bytes(batch.remaining());
        String::from_utf8(bytes.to_vec()).expect("text")
    }

    #[test]
    fn full_queue_drops_heartbeats_and_rejects_other_messages() {
        let queue = new_queue(100, 6);
        assert!(queue.push(OverflowPolicy::Heartbeat, frame("hh")));
        assert!(queue.push(OverflowPolicy::Other, frame("aa")));
        assert!(queue.push(OverflowPolicy::Heartbeat, frame("hh")));
        assert!(queue.push(OverflowPolicy::Other, frame("bbb")));
        assert!(!queue.push(OverflowPolicy::Other, frame("cc")));
        assert!(!queue.push(OverflowPolicy::Heartbeat, frame("hh")));
        assert_eq!(queue.queued(), (2, 5));
        assert_eq!(drain(&queue), "aabbb");
        assert!(queue.push(OverflowPolicy::Other, frame("larger than the limit")));
        assert!(!queue.push(OverflowPolicy::Other, frame("d")));
    }

    #[test]
    fn number_of_messages_is_limited() {
        let queue = new_queue(2, 1000);
        assert!(queue.push(OverflowPolicy::Other, frame("a")));
        assert!(queue.push(OverflowPolicy::Other, frame("b")));
        assert!(!queue.push(OverflowPolicy::Other, frame("c")));
        assert_eq!(drain(&queue), "ab");
    }

    #[test]
    fn changed_limits_apply_to_queued_messages() {
        let queue = new_queue(100, 100);
        assert!(queue.push(OverflowPolicy::Other, frame("aaaa")));
        queue.limits.set(100, 5);
        assert!(!queue.push(OverflowPolicy::Other, frame("bb")));
        queue.limits.set(1, 100);
        assert!(!queue.push(OverflowPolicy::Other, frame("bb")));
        queue.limits.set(2, 6);
        assert!(queue.push(OverflowPolicy::Other, frame("bb")));
        assert_eq!(drain(&queue), "aaaabb");
    }

    #[test]
    fn only_the_newest_snapshot_is_queued() {
        let queue = new_queue(100, 4);
        assert!(queue.push(OverflowPolicy::Snapshot, frame("first snapshot")));
        assert!(queue.push(OverflowPolicy::Other, frame("aa")));
        assert!(queue.push(OverflowPolicy::Snapshot, frame("second")));
        assert_eq!(queue.queued(), (2, 2));
        assert_eq!(drain(&queue), "aasecond");
    }

    #[test]
    fn queued_messages_are_written_after_close() {
        let queue = new_queue(100, 100);
        assert!(queue.push(OverflowPolicy::Other, frame("last")));
        queue.close();
        assert!(!queue.push(OverflowPolicy::Other, frame("too late")));
        assert_eq!(drain(&queue), "last");
        assert_eq!(
            queue.try_next_batch(&mut SendBuffer::default()),
            Some(false)
        );
    }
}
