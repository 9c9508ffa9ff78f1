//! Extracts complete messages from received bytes, enforcing the length and memory limits.

use bytes::Bytes;
use bytes::buf::Limit;
use ovsdb::json::{Document, SyntaxError};
use ovsdb::jsonrpc::Framer;

use super::budget::{MemoryBudget, MemoryReservation, MessageMemory};
use super::identity::PeerRejection;

/// Number of bytes of an incomplete message on each connection that do not count towards the memory budget.
const UNBUDGETED_BYTES: usize = 1 << 20;

/// Buffer of received bytes, from which complete messages are taken.
#[derive(Debug, Default)]
pub(super) struct MessageReader {
    framer: Framer,
    /// Memory of the incomplete message, or `None` while it is short.
    reservation: Option<MemoryReservation>,
}

/// Limits for a message.
pub(super) struct ReadLimits<'a> {
    /// Maximum length of the text in bytes.
    pub(super) max_length: usize,
    /// Budget for the text and the index of its JSON values.
    pub(super) budget: &'a MemoryBudget,
}

pub(super) struct ReceivedMessage {
    pub(super) document: Document<Bytes>,
    pub(super) reservation: MessageMemory,
}

impl MessageReader {
    pub(super) fn read_buffer(&mut self) -> Limit<&mut Vec<u8>> {
        self.framer.read_buffer()
    }

    /// Returns whether the buffer contains an incomplete message.
    pub(super) fn has_partial_message(&self) -> bool {
        self.framer.has_partial_message()
    }

    /// Returns whether all received bytes were taken.
    pub(super) fn is_empty(&self) -> bool {
        self.framer.unhandled() == 0
    }

    /// Takes the next message. Returns `None` if it is not complete yet.
    pub(super) fn next(
        &mut self,
        limits: &ReadLimits<'_>,
    ) -> Result<Option<ReceivedMessage>, Box<PeerRejection>> {
        let invalid = |error: SyntaxError| PeerRejection::InvalidJson(error.to_string());
        let end = self.framer.scan().map_err(invalid)?;
        let length = end.unwrap_or(self.framer.unhandled());
        if length > limits.max_length {
            return Err(PeerRejection::TooLong(limits.max_length).into());
        }
        let memory = length + self.framer.index_memory();
        let over_limit = || Box::new(PeerRejection::MemoryLimit(limits.budget.limit()));
        if !self.reserve(memory.saturating_sub(UNBUDGETED_BYTES), limits.budget) {
            return Err(over_limit());
        }
        if end.is_none() {
            return Ok(None);
        }
        let mut reservation = MessageMemory::default();
        let partial = self.reservation.take();
        if length >= Framer::MIN_ZERO_COPY_BYTES {
            let mut complete = partial.unwrap_or_else(|| limits.budget.reservation());
            // The index is freed soon, but the parsed message takes about as much memory.
            if !complete.resize(memory) {
                return Err(over_limit());
            }
            reservation = MessageMemory::new(complete);
        }
        let document = self.framer.take().map_err(invalid)?;
        Ok(document.map(|document| ReceivedMessage {
            document,
            reservation,
        }))
    }

    /// Changes the reservation for the incomplete message to `bytes_needed`. Returns false if that exceeds the budget.
    fn reserve(&mut self, bytes_needed: usize, budget: &MemoryBudget) -> bool {
        if bytes_needed == 0 {
            self.reservation = None;
            return true;
        }
        // The budget changes when the first message shows that the peer is a member.
        let current = self
            .reservation
            .take()
            .filter(|current| current.is_from(budget));
        let current = current.unwrap_or_else(|| budget.reservation());
        self.reservation.insert(current).resize(bytes_needed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn push(reader: &mut MessageReader, bytes: &[u8]) {
        reader.framer.push(bytes);
    }

    fn next(
        reader: &mut MessageReader,
        max_length: usize,
        budget: &MemoryBudget,
    ) -> Result<Option<ReceivedMessage>, Box<PeerRejection>> {
        reader.next(&ReadLimits { max_length, budget })
    }

    #[test]
    fn too_long_message_or_invalid_json_is_rejected() {
        let budget = MemoryBudget::new(0);
        let rejected = |bytes: &[u8]| {
            let mut reader = MessageReader::default();
            push(&mut reader, bytes);
            next(&mut reader, 99, &budget)
                .err()
                .map(|rejection| *rejection)
        };
        assert_eq!(rejected(&[b' '; 100]), Some(PeerRejection::TooLong(99)));
        let page = rejected(b"GET / HTTP/1.1\r\n\r\n");
        assert!(matches!(page, Some(PeerRejection::InvalidJson(_))));
    }

    #[test]
    fn connections_share_a_budget() {
        let budget = MemoryBudget::new(UNBUDGETED_BYTES + 100);
        let mut part = vec![b' '; UNBUDGETED_BYTES + 60];
        part[0] = b'[';
        let mut one = MessageReader::default();
        push(&mut one, &part);
        assert!(next(&mut one, usize::MAX, &budget).is_ok());
        let mut two = MessageReader::default();
        push(&mut two, &[&part[..], &part[1..]].concat());
        let rejected = next(&mut two, usize::MAX, &budget);
        assert_eq!(
            rejected.err().map(|r| *r),
            Some(PeerRejection::MemoryLimit(UNBUDGETED_BYTES + 100))
        );
        drop(two);
        push(&mut one, b"]");
        let received = next(&mut one, usize::MAX, &budget).expect("within the limit");
        // The memory counts until the message is dropped.
        assert!(budget.used() > UNBUDGETED_BYTES);
        drop(received);
        assert_eq!(budget.used(), 0);
    }

    #[test]
    fn index_of_json_values_counts_towards_the_budget() {
        let budget = MemoryBudget::new(UNBUDGETED_BYTES);
        let mut reader = MessageReader::default();
        push(&mut reader, b"[");
        let rejected = (0..UNBUDGETED_BYTES / 1000).find(|_| {
            push(&mut reader, &b"1,".repeat(500));
            next(&mut reader, usize::MAX, &budget).is_err()
        });
        assert!(rejected.is_some_and(|thousands| thousands < UNBUDGETED_BYTES / 5000));
    }
}
