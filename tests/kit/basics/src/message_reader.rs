//! Receives messages asynchronously, for tests that run the server on their own runtime, which a blocking client would
//! stall.

use ovsdb::jsonrpc::Framer;
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::wait::DEADLINE;

/// Returns each received message as text, with its members in alphabetical order.
#[derive(Debug)]
pub struct MessageReader<S> {
    /// The connection, to which a test may also write.
    pub stream: S,
    input: Framer,
}

impl<S: AsyncRead + Unpin> MessageReader<S> {
    /// Creates a reader at the beginning of a connection.
    pub fn new(stream: S) -> Self {
        let input = Framer::default();
        MessageReader { stream, input }
    }

    /// Returns the next message. Panics if the connection ends, or if none arrives within a minute.
    pub async fn next(&mut self) -> String {
        let message = tokio::time::timeout(DEADLINE, self.next_or_end()).await;
        message.expect("in time").expect("an open connection")
    }

    /// Returns the next message, or `None` at the end of the connection. It has no timeout.
    pub async fn next_or_end(&mut self) -> Option<String> {
        loop {
            if let Some(document) = self.input.take().expect("JSON") {
                return Some(document.root().canonical());
            }
            if let Ok(0) | Err(_) = self.stream.read_buf(&mut self.input.read_buffer()).await {
                return None;
            }
        }
    }
}
