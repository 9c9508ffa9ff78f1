//! Writing JSON-RPC 1.0 replies and notifications (RFC 7047 section 4).

use ovsdb::Error;
use ovsdb::json::write;

use crate::outbox::Outbox;

fn begin(outbox: &mut Outbox, id: &[u8]) {
    outbox.copy(b"{\"id\":");
    outbox.copy(id);
}

/// Appends a reply with a result that is already JSON.
pub(super) fn result(outbox: &mut Outbox, id: &[u8], json: &[u8]) {
    begin(outbox, id);
    outbox.copy(b",\"result\":");
    outbox.copy(json);
    outbox.copy(b",\"error\":null}");
}

/// Appends a reply like [`result`], but takes the buffer instead of copying it.
pub(super) fn own_result(outbox: &mut Outbox, id: &[u8], json: Vec<u8>) {
    begin(outbox, id);
    outbox.copy(b",\"result\":");
    outbox.give(json);
    outbox.copy(b",\"error\":null}");
}

/// Appends a reply like [`result`], with a result that `append` puts into the outbox.
pub(super) fn result_with(outbox: &mut Outbox, id: &[u8], append: impl FnOnce(&mut Outbox)) {
    begin(outbox, id);
    outbox.copy(b",\"result\":");
    append(outbox);
    outbox.copy(b",\"error\":null}");
}

/// Appends a reply with an OVSDB error.
pub(super) fn error(outbox: &mut Outbox, id: &[u8], error: &Error) {
    begin(outbox, id);
    outbox.copy(b",\"result\":null,\"error\":");
    outbox.write(|out| error.write_json(out));
    outbox.copy(b"}");
}

/// Appends a reply with an error that is already JSON.
pub(super) fn raw_error(outbox: &mut Outbox, id: &[u8], json: Vec<u8>) {
    begin(outbox, id);
    outbox.copy(b",\"result\":null,\"error\":");
    outbox.give(json);
    outbox.copy(b"}");
}

/// Appends a reply with an error that is only a string.
pub(super) fn error_text(outbox: &mut Outbox, id: &[u8], text: &str) {
    begin(outbox, id);
    outbox.copy(b",\"result\":null,\"error\":");
    outbox.write(|out| write::string(out, text));
    outbox.copy(b"}");
}

/// Appends a notification with one parameter, which is already JSON.
pub(super) fn notification(outbox: &mut Outbox, method: &str, param: &[u8]) {
    outbox.copy(b"{\"id\":null,\"method\":\"");
    outbox.copy(method.as_bytes());
    outbox.copy(b"\",\"params\":[");
    outbox.copy(param);
    outbox.copy(b"]}");
}
