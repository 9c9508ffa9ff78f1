//! Hashes that are the same on all members and in all versions, unlike those of the standard library. They are parts of keys
//! and fingerprints, which users store.

use sha2::{Digest, Sha256};

/// Returns the 32-bit FNV-1a hash.
pub fn fnv(bytes: impl IntoIterator<Item = u8>) -> u32 {
    bytes.into_iter().fold(0x811c_9dc5, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    })
}

/// Returns a hash of texts for which no client can find a collision.
pub fn digest<'a>(texts: impl IntoIterator<Item = &'a str>) -> u128 {
    let mut hash = Sha256::new();
    for text in texts {
        hash.update((text.len() as u64).to_be_bytes());
        hash.update(text);
    }
    let bytes = hash.finalize().into_iter().take(16);
    bytes.fold(0, |number, byte| number << 8 | u128::from(byte))
}
