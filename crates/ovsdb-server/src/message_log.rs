//! Logging of received and sent messages (`vlog/set jsonrpc:dbg`).
//!
//! While this is off, a message only costs the check of a flag.

use ovsdb::json::{Document, Json};
use ovsdb::jsonrpc::{Framer, Message};
use tracing::{Level, Span};

use crate::outbox::Outbox;

/// Maximum logged size of each member of a message, in bytes. The rest is cut off.
const MAX_MEMBER_LENGTH: usize = 60 << 10;

/// Returns whether messages are logged.
pub fn is_on() -> bool {
    tracing::enabled!(target: "jsonrpc", Level::DEBUG)
}

pub fn received(span: &Span, peer: &str, message: Json<'_>) {
    if is_on() {
        show(span, peer, "received", message);
    }
}

/// Logs the messages that were appended to an outbox since the last call. Must be called between messages.
pub fn sent(span: &Span, peer: &str, outbox: &mut Outbox) {
    let mut written = Framer::default();
    written.push(&outbox.record_appended(is_on()));
    while let Ok(Some((document, length))) = written.peek() {
        show(span, peer, "send", document.root());
        written.consume(length);
    }
}

/// Logs a sent message.
pub fn sent_text(span: &Span, peer: &str, text: &[u8]) {
    if is_on()
        && let Ok(document) = Document::parse(text)
    {
        show(span, peer, "send", document.root());
    }
}

fn show(span: &Span, peer: &str, what: &str, message: Json<'_>) {
    let (kind, text) = describe(message);
    tracing::debug!(target: "jsonrpc", parent: span, "{peer}: {what} {kind}{text}");
}

fn describe(message: Json<'_>) -> (&'static str, String) {
    let kind = match Message::parse(message) {
        Ok(Message::Request { .. }) => "request",
        Ok(Message::Notification { .. }) => "notification",
        Ok(Message::Reply { error: Some(_), .. }) => "error",
        Ok(Message::Reply { .. }) => "reply",
        Err(_) => "message",
    };
    let mut text = String::new();
    for name in ["method", "params", "result", "error", "id"] {
        let Some(value) = message.member(name) else {
            continue;
        };
        let source = value.source();
        if source == b"null" {
            continue;
        }
        let shown = &source[..source.len().min(MAX_MEMBER_LENGTH)];
        text.push_str(&format!(", {name}={}", String::from_utf8_lossy(shown)));
    }
    (kind, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_logged_like_ovsdb_server_does() {
        for (message, expected) in [
            (
                r#"{"id":0,"method":"echo","params":[1, "x"]}"#,
                r#"request, method="echo", params=[1, "x"], id=0"#,
            ),
            (
                r#"{"id":null,"method":"update","params":[]}"#,
                r#"notification, method="update", params=[]"#,
            ),
            (
                r#"{"id":"a","result":{},"error":null}"#,
                r#"reply, result={}, id="a""#,
            ),
            (
                r#"{"id":1,"result":null,"error":"e"}"#,
                r#"error, error="e", id=1"#,
            ),
        ] {
            let document = Document::parse(message.as_bytes()).expect("JSON");
            let (kind, text) = describe(document.root());
            assert_eq!(format!("{kind}{text}"), expected);
        }
    }

    #[test]
    fn appended_bytes_are_recorded_while_logging_is_on() {
        let mut outbox = Outbox::default();
        outbox.copy(b"ignored");
        assert!(outbox.record_appended(true).is_empty());
        outbox.copy(b"a");
        outbox.write(|out| out.push(b'b'));
        outbox.give(vec![b'c'; 20_000]);
        outbox.share(&vec![b'd'; 20_000].into());
        let recorded = outbox.record_appended(false);
        assert_eq!(recorded.len(), 40_002);
        assert!(recorded.starts_with(b"abcc") && recorded.ends_with(b"dd"));
        outbox.copy(b"ignored");
        assert!(outbox.record_appended(false).is_empty());
    }
}
