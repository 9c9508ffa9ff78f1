//! Escapes and redacts untrusted text for terminals, logs and JSON.
//!
//! Much of what this program prints comes from users, peers, files and environment variables.
//! Characters that could move the cursor, reverse the direction of text or be invisible are shown
//! as escapes ([`line()`], [`lines`], [`json`]). The content of key and certificate files is
//! replaced by a placeholder ([`value`], [`path`]). [`to_utf8`] reads files in the encodings that
//! editors save.

#[cfg(test)]
mod awkward;
mod encoding;
mod escape;
mod os_error;
mod redact;
mod shell;
mod shorten;

pub use encoding::to_utf8;
pub use escape::{is_invisible, json, line, lines};
pub use os_error::os_error_text;
pub use redact::{is_pem_content, path, value};
pub use shell::shell_word;
pub use shorten::shortened;
