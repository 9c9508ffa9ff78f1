//! Compresses the status page, and the results of methods for callers that send `"gzip": true`.
//!
//! A new TCP connection delivers only about 14 KB in its first round trip, and twice as much in each further one. So
//! between sites, the size of a reply costs round trips, whatever the bandwidth.

use std::io::{self, Read, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;

/// Returns data in the format of gzip.
///
/// # Errors
/// If the library fails.
pub fn gzip(data: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(data)?;
    encoder.finish()
}

/// Returns the JSON string that stands for a JSON text: its gzip in base64.
///
/// # Errors
/// As [`gzip`].
pub fn pack(json: &[u8]) -> io::Result<Vec<u8>> {
    Ok(format!("\"{}\"", STANDARD.encode(gzip(json)?)).into_bytes())
}

/// Undoes [`pack`]. Returns a result that is not a string as it is.
///
/// # Errors
/// If the string is damaged, or stands for more than `limit` bytes.
pub fn unpack(result: Vec<u8>, limit: usize) -> io::Result<Vec<u8>> {
    if !result.starts_with(b"\"") {
        return Ok(result);
    }
    let text: String = serde_json::from_slice(&result)?;
    let compressed = STANDARD.decode(text).map_err(io::Error::other)?;
    let mut json = Vec::new();
    let mut decoder = GzDecoder::new(compressed.as_slice()).take(limit as u64 + 1);
    if decoder.read_to_end(&mut json)? > limit {
        return Err(io::Error::other(format!(
            "message longer than {limit} bytes"
        )));
    }
    Ok(json)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn result_is_unpacked_unless_it_is_damaged_or_too_long() {
        let json = format!("[{}0]", "1,".repeat(5000)).into_bytes();
        let packed = pack(&json).expect("packed");
        assert!(packed.len() < 200, "{}", packed.len());
        for result in [&packed, &json] {
            assert_eq!(unpack(result.clone(), json.len()).expect("unpacked"), json);
        }
        assert!(unpack(packed.clone(), json.len() - 1).is_err());
        let cut = [&packed[..packed.len() - 9], b"\""].concat();
        for damaged in [&cut[..], br#""""#, br#""!""#, br#""AAAA""#] {
            assert!(unpack(damaged.to_vec(), json.len()).is_err());
        }
    }
}
