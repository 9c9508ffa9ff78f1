//! Progress of long messages, which shows that a peer works while no other message can get through.
//!
//! A snapshot or a large entry can take minutes on a slow link. The receiver sees its bytes arrive. The sender sees
//! only that its kernel takes them, so the receiver also sends *receipts* meanwhile.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use socket2::SockRef;
use tokio::net::TcpStream;

/// Minimum time between two receipts, and before the first one. A message that arrives faster gets none.
pub const RECEIPT_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of bytes that the kernel holds for a connection without having sent them. Writing waits then.
const MAX_UNSENT_BYTES: u32 = 64 << 10;

/// Result in a receipt. A receipt has the form of the reply to an inactivity probe, so `ovsdb-server` and earlier
/// versions count it as activity and drop it.
pub(super) const RECEIPT_RESULT: &[u8] = b"[\"receiving\"]";

/// Last progress of long messages with a peer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Progress {
    /// Time at which a part of a long message last arrived from the peer. `None` if none did.
    pub received: Option<Instant>,
    /// Time of the peer's last receipt. `None` if there was none.
    pub receipt: Option<Instant>,
    /// Time at which the kernel last took a part of a long message for the peer. `None` if it never did. This is all
    /// that is known of a peer without receipts. It is no proof that the peer runs: the kernel of a stopped process
    /// accepts data until its buffer is full.
    pub by_kernel: Option<Instant>,
}

impl Progress {
    /// Returns the time of the last progress that proves that the peer runs, or `None` if there was none.
    pub fn by_peer(self) -> Option<Instant> {
        self.received.max(self.receipt)
    }

    /// Returns the time of the last progress of any kind, or `None` if there was none.
    pub fn latest(self) -> Option<Instant> {
        self.by_peer().max(self.by_kernel)
    }

    pub(super) fn merge(self, other: Progress) -> Progress {
        Progress {
            received: self.received.max(other.received),
            receipt: self.receipt.max(other.receipt),
            by_kernel: self.by_kernel.max(other.by_kernel),
        }
    }
}

/// Progress on one connection, which its task records.
pub(super) type SharedProgress = std::sync::Arc<Mutex<Progress>>;

/// Decides when the reader of a connection sends a receipt.
#[derive(Debug, Default)]
pub(super) struct ReceiptTimer {
    /// Time of the next receipt, or `None` between messages.
    due: Option<Instant>,
}

impl ReceiptTimer {
    /// Records a read that has left a message incomplete. Returns whether a receipt is due.
    pub(super) fn on_partial_read(&mut self, now: Instant) -> bool {
        let is_due = self.due.is_some_and(|due| now >= due);
        if is_due || self.due.is_none() {
            self.due = Some(now + RECEIPT_INTERVAL);
        }
        is_due
    }

    /// Records a read that has ended with a complete message.
    pub(super) fn on_complete_read(&mut self) {
        self.due = None;
    }
}

/// Keeps the kernel from taking megabytes at once. Their way to the peer could not be observed, and they would delay
/// the end of the connection after this process has exited.
pub(super) fn limit_unsent_bytes(stream: &TcpStream) {
    // A failure only hides the progress towards peers without receipts.
    let _ = SockRef::from(stream).set_tcp_notsent_lowat(MAX_UNSENT_BYTES);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_slow_message_gets_receipts() {
        let (mut timer, start) = (ReceiptTimer::default(), Instant::now());
        let at = |milliseconds| start + Duration::from_millis(milliseconds);
        let due = [0, 99, 100, 150, 900].map(|time| timer.on_partial_read(at(time)));
        assert_eq!(due, [false, false, true, false, true]);
        timer.on_complete_read();
        assert!(!timer.on_partial_read(at(5000)));
    }
}
