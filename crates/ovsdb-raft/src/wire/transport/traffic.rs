//! Logging of all messages at debug level, in the format of `ovsdb-server`.

use tracing::Level;

use crate::wire::Body;
use crate::wire::frame::Frame;

/// Maximum number of bytes of a message that are logged. The rest is cut off.
const MAX_LOGGED_BYTES: usize = 8 << 10;

/// Returns whether debug logging is enabled. Check this first, as formatting a message is expensive.
pub(super) fn is_enabled() -> bool {
    tracing::enabled!(Level::DEBUG)
}

/// Logs a message that is sent to a peer.
pub(super) fn log_sent(db: &str, address: &str, body: &Body, frame: &Frame) {
    let method = body.method();
    let mut text = Vec::new();
    for chunk in frame.chunks() {
        let remaining = MAX_LOGGED_BYTES.saturating_sub(text.len());
        text.extend_from_slice(&chunk[..chunk.len().min(remaining)]);
    }
    let text = String::from_utf8_lossy(&text);
    let (_, params) = text.split_once("\"params\":").unwrap_or(("", &text));
    let params = if text.len() < frame.len() {
        params
    } else {
        params.strip_suffix('}').unwrap_or(params)
    };
    tracing::debug!(
        db,
        "jsonrpc: {address}: send notification, method=\"{method}\", params={params}"
    );
}

/// Logs a message that was received from a peer.
pub(super) fn log_received(db: &str, address: &str, method: &str, params: &[u8]) {
    let params = String::from_utf8_lossy(&params[..params.len().min(MAX_LOGGED_BYTES)]);
    tracing::debug!(
        db,
        "jsonrpc: {address}: received notification, method=\"{method}\", params={params}"
    );
}
