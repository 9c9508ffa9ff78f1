//! Copies the bytes of a session in one direction.

use std::cell::RefCell;
use std::io::{self, ErrorKind};
use std::time::Duration;

use ovsdb_net::stream::Stream;
use tokio::io::Interest;

use crate::memory::Reservation;

/// Maximum number of bytes read but not yet written. Reading pauses until they are written, so a slow receiver applies
/// backpressure to the sender.
const BUFFER_SIZE: usize = 64 << 10;

thread_local! {
    static SCRATCH: RefCell<Vec<u8>> = RefCell::new(vec![0; BUFFER_SIZE]);
}

/// One direction of a session. It holds no memory while the receiver keeps up.
pub(crate) struct Pipe<'a> {
    from: &'a Stream,
    to: &'a Stream,
    /// Bytes that the receiver has not taken yet.
    unsent: Vec<u8>,
    memory: Reservation,
}

impl<'a> Pipe<'a> {
    /// Creates a pipe that begins with bytes that were read already.
    pub(crate) fn new(
        from: &'a Stream,
        to: &'a Stream,
        unsent: Vec<u8>,
        memory: Reservation,
    ) -> Self {
        Pipe {
            from,
            to,
            unsent,
            memory,
        }
    }

    /// Copies until the input ends, or the receiver has accepted no bytes for `patience`. `may_send` is called before
    /// each write, with the bytes that it has not seen yet. Cancel safe.
    ///
    /// # Errors
    /// If one of the connections fails, or `may_send` returns an error.
    pub(crate) async fn run(
        &mut self,
        patience: Option<Duration>,
        mut may_send: impl FnMut(ReadState, &[u8]) -> io::Result<()>,
    ) -> io::Result<CopyEnd> {
        loop {
            self.memory.count(self.unsent.capacity());
            let has_ended = if self.unsent.is_empty() {
                self.from.ready(Interest::READABLE).await?;
                SCRATCH.with_borrow_mut(|buffer| self.pass_on(buffer, &mut may_send))
            } else {
                let writable = self.to.ready(Interest::WRITABLE);
                match patience {
                    Some(patience) => match tokio::time::timeout(patience, writable).await {
                        Ok(writable) => writable?,
                        Err(_) => return Ok(CopyEnd::Stalled),
                    },
                    None => writable.await?,
                };
                may_send(ReadState::Buffered, &[])?;
                self.send_rest().map(|()| false)
            };
            match has_ended {
                Ok(true) => return Ok(CopyEnd::EndOfInput),
                Ok(false) => tokio::task::coop::consume_budget().await,
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Reads once and writes what the receiver takes. Returns whether the input has ended.
    fn pass_on(
        &mut self,
        buffer: &mut [u8],
        may_send: &mut impl FnMut(ReadState, &[u8]) -> io::Result<()>,
    ) -> io::Result<bool> {
        let count = self.from.try_read(buffer)?;
        if count == 0 {
            return Ok(true);
        }
        let state = if count < buffer.len() {
            ReadState::Drained
        } else {
            ReadState::Partial
        };
        may_send(state, &buffer[..count])?;
        let sent = match self.to.try_write(&buffer[..count]) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
            sent => sent?,
        };
        self.unsent = buffer[sent..count].to_vec();
        Ok(false)
    }

    /// Returns whether the receiver has taken all bytes that were read.
    pub(crate) fn is_flushed(&self) -> bool {
        self.unsent.is_empty()
    }

    fn send_rest(&mut self) -> io::Result<()> {
        let sent = self.to.try_write(&self.unsent)?;
        self.unsent = self.unsent.split_off(sent);
        Ok(())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CopyEnd {
    EndOfInput,
    /// The receiver has stopped reading.
    Stalled,
}

/// The kind of read that produced the bytes of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadState {
    /// A read that returned all available bytes.
    Drained,
    /// A read that has filled the buffer.
    Partial,
    /// An earlier read.
    Buffered,
}
