//! Encoded messages.
//!
//! A message consists of chunks that it can share with others, so a snapshot or a batch of entries that is sent
//! to every peer is in memory only once.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, Bytes};
use ovsdb::jsonrpc::envelope::Output;

/// Minimum length of a shared chunk in bytes. Shorter ones are copied, which is cheaper than writing them one by one.
const MIN_SHARED_BYTES: usize = 4 << 10;

/// Encoded bytes of one or more messages. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Frame {
    chunks: Vec<Bytes>,
    length: usize,
}

impl Frame {
    /// Returns the length in bytes.
    pub fn len(&self) -> usize {
        self.length
    }

    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    pub fn chunks(&self) -> &[Bytes] {
        &self.chunks
    }

    /// Returns a copy of all bytes.
    pub fn to_vec(&self) -> Vec<u8> {
        self.chunks.concat()
    }
}

/// Builder of a [`Frame`].
#[derive(Debug, Default)]
pub struct FrameWriter {
    frame: Frame,
    /// Bytes after the last chunk.
    tail: Vec<u8>,
}

impl FrameWriter {
    /// Appends bytes without copying them, unless they are short.
    pub fn share(&mut self, bytes: &Bytes) {
        if bytes.len() < MIN_SHARED_BYTES {
            self.tail.extend_from_slice(bytes);
        } else {
            self.push_tail();
            self.push(bytes.clone());
        }
    }

    /// Appends another frame, whose chunks are shared.
    pub fn share_frame(&mut self, frame: &Frame) {
        for chunk in &frame.chunks {
            self.share(chunk);
        }
    }

    pub fn finish(mut self) -> Frame {
        self.push_tail();
        self.frame
    }

    fn push_tail(&mut self) {
        if !self.tail.is_empty() {
            let tail = std::mem::take(&mut self.tail);
            self.push(Bytes::from(tail));
        }
    }

    fn push(&mut self, chunk: Bytes) {
        self.frame.length += chunk.len();
        self.frame.chunks.push(chunk);
    }
}

impl AsMut<Vec<u8>> for FrameWriter {
    fn as_mut(&mut self) -> &mut Vec<u8> {
        &mut self.tail
    }
}

impl Output for FrameWriter {
    fn put(&mut self, bytes: &[u8]) {
        self.tail.extend_from_slice(bytes);
    }
}

/// Bytes to be written to a socket.
#[derive(Debug, Default)]
pub struct SendBuffer {
    chunks: VecDeque<Bytes>,
    length: usize,
}

impl SendBuffer {
    pub fn push(&mut self, frame: Frame) {
        self.length += frame.length;
        self.chunks.extend(frame.chunks);
    }
}

impl Buf for SendBuffer {
    fn remaining(&self) -> usize {
        self.length
    }

    fn chunk(&self) -> &[u8] {
        self.chunks.front().map_or(&[], |chunk| chunk)
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let chunks = self.chunks.iter().zip(slices.iter_mut());
        chunks
            .map(|(chunk, slice)| *slice = IoSlice::new(chunk))
            .count()
    }

    fn advance(&mut self, count: usize) {
        let mut count = count.min(self.length);
        self.length -= count;
        while let Some(front) = self.chunks.front_mut() {
            if count < front.len() {
                front.advance(count);
                return;
            }
            count -= front.len();
            self.chunks.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_bytes_are_shared() {
        let large = Bytes::from(vec![b'x'; MIN_SHARED_BYTES]);
        let mut writer = FrameWriter::default();
        writer.as_mut().push(b'[');
        writer.share(&Bytes::from_static(b"small,"));
        writer.share(&large);
        writer.as_mut().push(b']');
        let frame = writer.finish();
        assert_eq!(frame.len(), MIN_SHARED_BYTES + 8);
        assert_eq!(frame.chunks().len(), 3);
        assert_eq!(frame.chunks()[0].as_ref(), b"[small,");
        assert_eq!(frame.chunks()[1].as_ptr(), large.as_ptr());
        assert_eq!(frame.to_vec().len(), frame.len());
    }

    #[test]
    fn partial_writes_preserve_order() {
        let mut writer = FrameWriter::default();
        let large: Vec<u8> = (0..MIN_SHARED_BYTES * 2).map(|i| i as u8).collect();
        writer.as_mut().extend_from_slice(b"head");
        writer.share(&Bytes::from(large));
        writer.as_mut().extend_from_slice(b"tail");
        let frame = writer.finish();
        let mut buffer = SendBuffer::default();
        buffer.push(frame.clone());
        buffer.push(frame.clone());
        assert_eq!(buffer.remaining(), 2 * frame.len());
        let mut written = Vec::new();
        while buffer.has_remaining() {
            let mut slices = [IoSlice::new(&[]); 2];
            let count = buffer.chunks_vectored(&mut slices);
            let all: Vec<u8> = slices[..count].iter().flat_map(|s| s.to_vec()).collect();
            let now = all.len().min(1 + written.len() % 1500);
            written.extend_from_slice(&all[..now]);
            buffer.advance(now);
        }
        assert_eq!(written, [frame.to_vec(), frame.to_vec()].concat());
    }
}
