//! Formats operating system errors in the same words as Open vSwitch.

use std::io;

/// Returns the text of a system error as the C library has it, without the error number that Rust
/// appends.
pub fn os_error_text(error: &io::Error) -> String {
    let text = error.to_string();
    match text.split_once(" (os error ") {
        Some((text, _)) => text.to_owned(),
        None => text,
    }
}
