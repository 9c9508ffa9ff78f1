//! The *extent* of a finding: the zones or gateways that it has reached, if they can be many.
//!
//! An acceptance must keep covering a finding that shrinks, also if it has hundreds of parts. So the parts are not among the
//! fingerprint's other hashes, which are merged above a limit. They are its last element: `+` and eight hexadecimal digits
//! for each. 0.11.0 takes that for a hash that its own findings lack, and ignores it. This is a persistent format.

use std::fmt::Write;

use crate::hashes::fnv;

const MARK: char = '+';
const DIGITS: usize = 8;
/// Maximum number of parts, so that a stored acceptance stays readable. Those with the lowest hashes are kept.
const MAX_PARTS: usize = 1_500;

/// Returns the hash of a part's name.
pub fn part(name: &str) -> u32 {
    fnv(name.bytes())
}

/// Returns the element of a fingerprint, or `None` without parts.
pub fn element(mut parts: Vec<u32>) -> Option<String> {
    parts.sort_unstable();
    parts.dedup();
    parts.truncate(MAX_PARTS);
    let mut element = String::from(MARK);
    for part in &parts {
        // Writing to a String cannot fail.
        let _ = write!(element, "{part:08x}");
    }
    (!parts.is_empty()).then_some(element)
}

/// Returns whether an element of a fingerprint is its extent.
pub fn is_extent(element: &str) -> bool {
    element.starts_with(MARK)
}

/// Returns the sorted parts in a fingerprint, or `None` if it has no extent.
pub fn parts(fingerprint: &[String]) -> Option<Vec<u32>> {
    let digits = fingerprint.iter().find_map(|it| it.strip_prefix(MARK))?;
    let parts = digits.as_bytes().chunks(DIGITS);
    let parts = parts.filter_map(|it| u32::from_str_radix(str::from_utf8(it).ok()?, 16).ok());
    let mut parts = Vec::from_iter(parts);
    parts.sort_unstable();
    Some(parts)
}
