//! The send queue of a session: small messages share a buffer, large ones are not copied.

use std::collections::VecDeque;
use std::io::{self, IoSlice};

use bytes::Bytes;

use crate::stream::Stream;

/// Size from which on buffers are queued as they are instead of copied, in bytes.
const COPY_BELOW: usize = 16 << 10;
/// Capacity that an empty buffer keeps, in bytes.
const EMPTY_CAPACITY: usize = 4 << 10;
/// Maximum number of buffers in one write.
const MAX_SLICES: usize = 16;
/// Number of bytes after which other sessions get a turn to send.
const TURN_BYTES: usize = 256 << 10;

/// Bytes to be sent to a client, in order.
#[derive(Debug, Default)]
pub struct Outbox {
    segments: VecDeque<Bytes>,
    /// Bytes after the segments.
    tail: Vec<u8>,
    /// Number of bytes that were sent of the first segment, or of the tail if there is none.
    sent: usize,
    len: usize,
    /// Copy of all appended bytes. `None` while messages are not logged.
    recorded: Option<Vec<u8>>,
}

impl Outbox {
    /// Returns the number of queued bytes.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether no bytes are queued.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Appends bytes by copying them.
    pub fn copy(&mut self, bytes: &[u8]) {
        self.record(bytes);
        self.tail.extend_from_slice(bytes);
        self.len += bytes.len();
    }

    /// Appends the bytes that `write` appends to its argument.
    pub fn write(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        let before = self.tail.len();
        write(&mut self.tail);
        self.len += self.tail.len() - before;
        if let Some(recorded) = &mut self.recorded {
            recorded.extend_from_slice(&self.tail[before..]);
        }
    }

    /// Appends a shared buffer. Large ones are not copied.
    pub fn share(&mut self, bytes: &Bytes) {
        if bytes.len() < COPY_BELOW {
            self.copy(bytes);
        } else {
            self.segment(bytes.clone());
        }
    }

    /// Appends an owned buffer. Large ones are not copied.
    pub fn give(&mut self, bytes: Vec<u8>) {
        if bytes.len() < COPY_BELOW {
            self.copy(&bytes);
        } else {
            self.segment(bytes.into());
        }
    }

    /// Returns a copy of the bytes that were appended since the last call, if recording was on. `on` is whether
    /// to record from now on.
    pub fn record_appended(&mut self, on: bool) -> Vec<u8> {
        match on {
            true => self.recorded.replace(Vec::new()).unwrap_or_default(),
            false => self.recorded.take().unwrap_or_default(),
        }
    }

    fn record(&mut self, bytes: &[u8]) {
        if let Some(recorded) = &mut self.recorded {
            recorded.extend_from_slice(bytes);
        }
    }

    fn segment(&mut self, bytes: Bytes) {
        self.record(&bytes);
        if !self.tail.is_empty() {
            self.segments
                .push_back(std::mem::take(&mut self.tail).into());
        }
        self.len += bytes.len();
        self.segments.push_back(bytes);
    }

    /// Sends what the socket accepts, for one turn. Returns whether that was anything.
    pub fn send(&mut self, stream: &Stream) -> io::Result<bool> {
        let before = self.len;
        while self.len > before.saturating_sub(TURN_BYTES) {
            let result = if self.segments.is_empty() {
                stream.try_write(&self.tail[self.sent..])
            } else {
                stream.try_write_vectored(&self.slices())
            };
            match result {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(count) => self.advance(count),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(self.len < before)
    }

    fn slices(&self) -> Vec<IoSlice<'_>> {
        let (mut skip, mut left) = (self.sent, TURN_BYTES);
        let buffers = self.segments.iter().map(|segment| &segment[..]);
        let slices = buffers.chain([&self.tail[..]]).map(|bytes| {
            let bytes = &bytes[std::mem::take(&mut skip)..];
            let length = bytes.len().min(left);
            left -= length;
            IoSlice::new(&bytes[..length])
        });
        slices.take(MAX_SLICES).collect()
    }

    fn advance(&mut self, count: usize) {
        self.len -= count;
        self.sent += count;
        while let Some(first) = self.segments.front() {
            if self.sent < first.len() {
                return;
            }
            self.sent -= first.len();
            self.segments.pop_front();
        }
        if self.sent == self.tail.len() {
            self.sent = 0;
            self.tail.clear();
            self.tail.shrink_to(EMPTY_CAPACITY);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt;
    use tokio::net::UnixStream;

    #[tokio::test]
    async fn everything_arrives_in_order() {
        let (near, mut far) = UnixStream::pair().expect("sockets");
        let near = Stream::Unix(near);
        let mut outbox = Outbox::default();
        let mut expected = Vec::new();
        for (i, size) in [
            1,
            100,
            COPY_BELOW,
            3,
            3 * COPY_BELOW,
            COPY_BELOW - 1,
            900_000,
            7,
        ]
        .into_iter()
        .enumerate()
        {
            let bytes = vec![b'a' + i as u8; size];
            expected.extend_from_slice(&bytes);
            match i % 3 {
                0 => outbox.copy(&bytes),
                1 => outbox.share(&bytes.into()),
                _ => outbox.give(bytes),
            }
        }
        assert_eq!(outbox.len(), expected.len());
        let reader = tokio::spawn(async move {
            let mut received = vec![0; expected.len()];
            far.read_exact(&mut received).await.expect("read");
            (received, expected)
        });
        while !outbox.is_empty() {
            outbox.send(&near).expect("send");
            tokio::task::yield_now().await;
        }
        let (received, expected) = reader.await.expect("reader");
        assert!(received == expected);
        assert!(outbox.tail.capacity() <= EMPTY_CAPACITY && outbox.segments.is_empty());
    }
}
