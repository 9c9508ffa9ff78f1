//! Splitting received bytes into messages without scanning them twice.

use ovsdb::json::{Document, Scanner, SyntaxError};

/// Capacity that an empty buffer keeps, in bytes.
const EMPTY_CAPACITY: usize = 4 << 10;

/// A message and its length in bytes.
pub type Framed<'a> = (Document<&'a [u8]>, usize);

/// Received bytes that were not handled yet.
#[derive(Debug, Default)]
pub struct Input {
    bytes: Vec<u8>,
    /// Offset of the next message.
    start: usize,
    scanner: Scanner,
    /// Whether the next message was returned before and put back.
    was_put_back: bool,
}

impl Input {
    /// Appends received bytes.
    pub fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Returns the number of bytes that were not handled yet.
    pub fn unhandled(&self) -> usize {
        self.bytes.len() - self.start
    }

    /// Returns the memory that an incomplete message uses, including its index, in bytes.
    pub fn memory(&self) -> usize {
        self.unhandled() + self.scanner.memory()
    }

    /// Returns the next message if it is complete.
    pub fn next_message(&mut self) -> Result<Option<Framed<'_>>, SyntaxError> {
        let Some(length) = self.scanner.scan(&self.bytes[self.start..])? else {
            return Ok(None);
        };
        let text = &self.bytes[self.start..self.start + length];
        let document = Document::from_scanned(&mut self.scanner, text);
        Ok(document.map(|document| (document, length)))
    }

    /// Marks the next message, of this length, as handled.
    pub fn consume(&mut self, length: usize) {
        self.was_put_back = false;
        self.start += length;
    }

    /// Puts back the message that was just returned, so that it is returned again.
    pub fn put_back(&mut self) {
        self.scanner = Scanner::new();
        self.was_put_back = true;
    }

    /// Returns whether the next message was not returned before.
    pub fn is_new(&self) -> bool {
        !self.was_put_back
    }

    /// Frees the memory of handled messages.
    pub fn tidy(&mut self) {
        if self.start == 0 {
            return;
        }
        if self.start == self.bytes.len() {
            self.bytes.clear();
        } else {
            self.bytes.drain(..self.start);
        }
        self.bytes.shrink_to(EMPTY_CAPACITY.max(self.bytes.len()));
        self.start = 0;
    }
}
