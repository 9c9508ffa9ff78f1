//! The page's style sheet and script, and the `Content-Security-Policy` that allows nothing else.

use std::sync::LazyLock;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};

/// The page's only style sheet.
pub const STYLE: &str = include_str!("style.css");
/// The page's only script.
pub const SCRIPT: &str = concat!(
    include_str!("refresh.js"),
    include_str!("copy.js"),
    include_str!("links.js")
);

static POLICY: LazyLock<String> = LazyLock::new(|| {
    let hash = |text: &str| STANDARD.encode(Sha256::digest(text));
    let (style, script) = (hash(STYLE), hash(SCRIPT));
    format!(
        "default-src 'none'; style-src 'sha256-{style}'; script-src 'sha256-{script}'; connect-src 'self'; \
         img-src data:; base-uri 'none'; form-action 'self'; frame-ancestors 'none'"
    )
});

/// Returns the value of `Content-Security-Policy` for the page.
pub fn content_policy() -> &'static str {
    &POLICY
}

/// Returns the beginning of a text's hash, to tell texts apart.
pub fn short_hash(text: &str) -> String {
    let hash = Sha256::digest(text);
    hash.iter()
        .take(8)
        .map(|byte| format!("{byte:02x}"))
        .collect()
}
