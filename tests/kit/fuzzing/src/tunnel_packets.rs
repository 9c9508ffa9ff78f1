//! The packets that `ping` reads from a gateway's devices.

use ic_ping::marked::{MAGIC, Marked};
use ic_ping::packet::{ChecksumStatus, read_reply};

/// Reads an IP packet. A mark must consist of bytes of the packet.
pub fn run(data: &[u8]) {
    if Marked::read(data, ChecksumStatus::Unchecked).is_some() {
        assert!(data.windows(MAGIC.len()).any(|it| it == MAGIC));
    }
    if let Some((mark, _)) = read_reply(data, ChecksumStatus::Unchecked) {
        let bytes = [&mark.token[..], &mark.number.to_be_bytes()].concat();
        assert!(data.windows(bytes.len()).any(|it| it == bytes));
    }
}
