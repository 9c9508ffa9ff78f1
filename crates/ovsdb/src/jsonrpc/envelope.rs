//! Writing the members that surround the parameters, the result or the error of a message.
//!
//! A closure appends the payload, so that a send queue can share a large buffer instead of copying it. An `id` is JSON
//! text. A `method` is written verbatim, so it must not need escaping.

/// The `id` of inactivity probes, as in Open vSwitch.
pub const PROBE_ID: &[u8] = b"\"echo\"";

/// A buffer or send queue that messages are appended to.
pub trait Output {
    /// Appends a copy of the bytes.
    fn put(&mut self, bytes: &[u8]);
}

impl Output for Vec<u8> {
    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

/// Appends a request. `params` is a JSON array.
pub fn request(out: &mut impl Output, id: &[u8], method: &str, params: &[u8]) {
    out.put(b"{\"id\":");
    out.put(id);
    out.put(b",\"method\":\"");
    out.put(method.as_bytes());
    out.put(b"\",\"params\":");
    out.put(params);
    out.put(b"}");
}

/// Appends the `echo` request of an inactivity probe.
pub fn probe(out: &mut impl Output) {
    request(out, PROBE_ID, "echo", b"[]");
}

/// Appends a notification. `params` appends the parameters, without the brackets of their array.
pub fn notification<O: Output>(out: &mut O, method: &str, params: impl FnOnce(&mut O)) {
    out.put(b"{\"id\":null,\"method\":\"");
    out.put(method.as_bytes());
    out.put(b"\",\"params\":[");
    params(out);
    out.put(b"]}");
}

/// Appends the reply to a request that has succeeded.
pub fn reply<O: Output>(out: &mut O, id: &[u8], result: impl FnOnce(&mut O)) {
    out.put(b"{\"id\":");
    out.put(id);
    out.put(b",\"result\":");
    result(out);
    out.put(b",\"error\":null}");
}

/// Appends the reply to a request that has failed.
pub fn error_reply<O: Output>(out: &mut O, id: &[u8], error: impl FnOnce(&mut O)) {
    out.put(b"{\"id\":");
    out.put(id);
    out.put(b",\"result\":null,\"error\":");
    error(out);
    out.put(b"}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_message_has_its_members() {
        let mut out = Vec::new();
        probe(&mut out);
        notification(&mut out, "locked", |out| out.put(b"\"a\""));
        reply(&mut out, b"1", |out| out.put(b"{}"));
        error_reply(&mut out, b"[2]", |out| out.put(b"\"canceled\""));
        let expected = concat!(
            r#"{"id":"echo","method":"echo","params":[]}"#,
            r#"{"id":null,"method":"locked","params":["a"]}"#,
            r#"{"id":1,"result":{},"error":null}"#,
            r#"{"id":[2],"result":null,"error":"canceled"}"#,
        );
        assert_eq!(String::from_utf8_lossy(&out), expected);
    }
}
