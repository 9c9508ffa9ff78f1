//! Tracks the progress of large messages, which shows that a peer is alive while no other message can get through.
//!
//! A snapshot or a large entry can take minutes on a slow link. The receiver sees the bytes arrive. The sender only
//! sees its own kernel accept them, so the receiver also sends *receipts* during the transfer.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use socket2::SockRef;
use tokio::net::TcpStream;

/// Minimum time between two receipts, and before the first one. A message that arrives faster gets none.
pub const RECEIPT_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of unsent bytes that the kernel buffers for a connection. At the limit, writes block.
const MAX_UNSENT_BYTES: u32 = 64 << 10;

/// The `result` value of a receipt. A receipt looks like the reply to an inactivity probe, so `ovsdb-server` and
/// earlier ovn-ic-db versions count it as activity and otherwise ignore it.
pub(super) const RECEIPT_RESULT: &[u8] = b"[\"receiving\"]";

/// When large messages to and from a peer last made progress.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Progress {
    /// Time at which a part of a long message last arrived from the peer. `None` if none did.
    pub received: Option<Instant>,
    /// Time of the peer's last receipt. `None` if there was none.
    pub receipt: Option<Instant>,
    /// Time at which the kernel last accepted part of a large message for the peer, or `None` if it never did. For a
    /// peer that sends no receipts, this is the only sign of progress. It does not prove that the peer is running: the
    /// kernel of a stopped process accepts data until its buffer is full.
    pub by_kernel: Option<Instant>,
    /// Time of the peer's last echo request or reply. `None` if there was none. It shows that an idle peer is running,
    /// but does not count as progress.
    pub echo: Option<Instant>,
}

impl Progress {
    /// Returns the time of the last progress that proves that the peer is running, or `None` if there was none.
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
            echo: self.echo.max(other.echo),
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

/// Keeps the kernel from buffering megabytes of unsent data. That would hide the transfer's progress, and would delay
/// the close of the connection after this process has exited.
pub(super) fn limit_unsent_bytes(stream: &TcpStream) {
    // If this fails, the only effect is that progress toward peers that send no receipts is hidden.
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
