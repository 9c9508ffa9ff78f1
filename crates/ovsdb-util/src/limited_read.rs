//! Reads input whose size another program decides.

use std::io::{self, ErrorKind, Read};

/// Reads all of an input, which may have at most `max_size` bytes.
///
/// # Errors
/// That of the input, or [`ErrorKind::FileTooLarge`] with a text that names the limit.
pub fn read_limited(input: impl Read, max_size: u64) -> io::Result<Vec<u8>> {
    const MIB: u64 = 1 << 20;
    let mut bytes = Vec::new();
    let mut input = input.take(max_size.saturating_add(1));
    if input.read_to_end(&mut bytes)? as u64 <= max_size {
        return Ok(bytes);
    }
    let reason = if max_size.is_multiple_of(MIB) {
        format!("it is larger than {} MiB", max_size / MIB)
    } else {
        format!("it is larger than {max_size} bytes")
    };
    Err(io::Error::new(ErrorKind::FileTooLarge, reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_may_reach_the_limit_but_not_exceed_it() {
        assert_eq!(read_limited(&b"abc"[..], 3).unwrap(), b"abc");
        for (limit, named) in [(3, "3 bytes"), (2 << 20, "2 MiB")] {
            let error = read_limited(io::repeat(0), limit).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::FileTooLarge);
            assert_eq!(error.to_string(), format!("it is larger than {named}"));
        }
    }
}
