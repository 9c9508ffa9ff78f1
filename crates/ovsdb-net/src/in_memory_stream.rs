//! An in-memory connection for simulations.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read};
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use parking_lot::Mutex;
use tokio::io::{Interest, Ready};

/// Default capacity of each direction in bytes.
const CAPACITY: usize = 64 << 10;

/// One end of a connection. Dropping it closes the connection. One task may read from each end, and one may write.
#[derive(Debug)]
pub struct InMemoryStream {
    incoming: Arc<Mutex<Buffer>>,
    outgoing: Arc<Mutex<Buffer>>,
}

/// Bytes in one direction.
#[derive(Debug, Default)]
struct Buffer {
    bytes: VecDeque<u8>,
    /// Capacity in bytes. When it is reached, writes return `WouldBlock`.
    capacity: usize,
    /// Whether one of the ends was dropped, or the writer has shut down. What was written before can still be read.
    closed: bool,
    /// Whether the writer wants its undelivered bytes discarded when it is gone.
    resets_on_close: bool,
    is_writer_dropped: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

/// Shows a simulated network whether an end has reset its connection.
#[derive(Debug)]
pub struct ResetWatch(Arc<Mutex<Buffer>>);

impl ResetWatch {
    /// Returns whether the end has reset the connection. `is_killed` is whether its process is gone.
    pub fn is_reset(&self, is_killed: bool) -> bool {
        let sent = self.0.lock();
        sent.resets_on_close && (sent.is_writer_dropped || is_killed)
    }
}

impl InMemoryStream {
    /// Returns both ends of a new connection.
    pub fn pair() -> (InMemoryStream, InMemoryStream) {
        InMemoryStream::pair_with_capacity(CAPACITY)
    }

    /// Returns both ends of a new connection that holds this number of bytes in each direction.
    pub fn pair_with_capacity(capacity: usize) -> (InMemoryStream, InMemoryStream) {
        let [there, back] = [(); 2].map(|()| {
            Arc::new(Mutex::new(Buffer {
                capacity,
                ..Buffer::default()
            }))
        });
        let near = InMemoryStream {
            incoming: Arc::clone(&back),
            outgoing: Arc::clone(&there),
        };
        let far = InMemoryStream {
            incoming: there,
            outgoing: back,
        };
        (near, far)
    }

    pub(crate) fn reset_on_close(&self) {
        self.outgoing.lock().resets_on_close = true;
    }

    /// Returns a watch of this end, which outlives it.
    pub fn reset_watch(&self) -> ResetWatch {
        ResetWatch(Arc::clone(&self.outgoing))
    }

    /// Closes the sending side.
    pub fn shut_down(&self) {
        close(&self.outgoing);
    }

    /// Returns whether the other end has closed at least its sending side.
    pub fn is_closed(&self) -> bool {
        self.incoming.lock().closed
    }

    /// Waits until the stream is ready for one of `interest`.
    pub async fn ready(&self, interest: Interest) -> Ready {
        std::future::poll_fn(|context| self.poll_ready(interest, context)).await
    }

    fn poll_ready(&self, interest: Interest, context: &Context<'_>) -> Poll<Ready> {
        let mut ready = Ready::EMPTY;
        if interest.is_readable() {
            let mut incoming = self.incoming.lock();
            if incoming.closed || !incoming.bytes.is_empty() {
                ready = Ready::READABLE;
            } else {
                incoming.reader = Some(context.waker().clone());
            }
        }
        if interest.is_writable() {
            let mut outgoing = self.outgoing.lock();
            if outgoing.closed || outgoing.bytes.len() < outgoing.capacity {
                ready |= Ready::WRITABLE;
            } else {
                outgoing.writer = Some(context.waker().clone());
            }
        }
        if ready.is_empty() {
            Poll::Pending
        } else {
            Poll::Ready(ready)
        }
    }

    /// Reads available bytes. Returns 0 at the end, and `WouldBlock` if there are none yet.
    pub fn try_read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut incoming = self.incoming.lock();
        if incoming.bytes.is_empty() && !incoming.closed {
            return Err(ErrorKind::WouldBlock.into());
        }
        let count = incoming.bytes.read(buffer)?;
        if let Some(writer) = incoming.writer.take() {
            writer.wake();
        }
        Ok(count)
    }

    /// Writes as many bytes as fit. Returns `WouldBlock` if none do.
    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        let mut outgoing = self.outgoing.lock();
        if outgoing.closed {
            return Err(ErrorKind::BrokenPipe.into());
        }
        let count = bytes.len().min(outgoing.capacity - outgoing.bytes.len());
        if count == 0 && !bytes.is_empty() {
            return Err(ErrorKind::WouldBlock.into());
        }
        outgoing.bytes.extend(&bytes[..count]);
        if let Some(reader) = outgoing.reader.take() {
            reader.wake();
        }
        Ok(count)
    }

    /// Polls [`InMemoryStream::try_read`] until it does not block.
    pub(crate) fn poll_read(
        &self,
        context: &Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_ready(Interest::READABLE, context));
        Poll::Ready(self.try_read(buffer))
    }

    /// Polls [`InMemoryStream::try_write`] until it does not block.
    pub(crate) fn poll_write(
        &self,
        context: &Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_ready(Interest::WRITABLE, context));
        Poll::Ready(self.try_write(bytes))
    }
}

fn close(buffer: &Mutex<Buffer>) {
    let mut buffer = buffer.lock();
    buffer.closed = true;
    let wakers = [buffer.reader.take(), buffer.writer.take()];
    drop(buffer);
    wakers.into_iter().flatten().for_each(Waker::wake);
}

impl Drop for InMemoryStream {
    fn drop(&mut self) {
        self.outgoing.lock().is_writer_dropped = true;
        close(&self.incoming);
        close(&self.outgoing);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn bytes_arrive_in_order_and_a_full_direction_blocks() {
        let (near, far) = InMemoryStream::pair();
        let sent: Vec<u8> = (0..3 * CAPACITY).map(|number| number as u8).collect();
        let expected = sent.clone();
        let writer = tokio::spawn(async move {
            let mut rest = &sent[..];
            while !rest.is_empty() {
                assert!(near.ready(Interest::WRITABLE).await.is_writable());
                rest = &rest[near.try_write(rest).expect("open")..];
            }
            let blocked = near.try_write(b"x").map_err(|error| error.kind());
            assert!(matches!(blocked, Ok(1) | Err(ErrorKind::WouldBlock)));
        });
        let mut received = Vec::new();
        let mut buffer = [0; 10_000];
        loop {
            assert!(far.ready(Interest::READABLE).await.is_readable());
            match far.try_read(&mut buffer).expect("open") {
                0 => break,
                count => received.extend_from_slice(&buffer[..count]),
            }
        }
        writer.await.expect("a writer");
        assert!(received.starts_with(&expected) && far.is_closed());
        let error = far.try_write(b"x").expect_err("closed");
        assert_eq!(error.kind(), ErrorKind::BrokenPipe);
    }
}
