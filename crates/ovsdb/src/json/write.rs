//! Functions that append JSON to a buffer, formatted like the output of `ovsdb-server`.

use uuid::Uuid;

use super::number;
use super::string::plain_length;

/// Length from which on room is made for what follows a string, in bytes.
const LARGE_STRING: usize = 1 << 20;

pub fn integer(out: &mut Vec<u8>, value: i64) {
    out.extend_from_slice(itoa::Buffer::new().format(value).as_bytes());
}

/// Appends a real with 15 significant digits, as OVSDB sends it to clients.
pub fn real(out: &mut Vec<u8>, value: f64) {
    out.extend_from_slice(number::format_real(value).as_bytes());
}

/// Appends a real so that parsing returns the same value, as in files.
pub fn real_exactly(out: &mut Vec<u8>, value: f64) {
    out.extend_from_slice(number::format_real_exactly(value).as_bytes());
}

/// Appends `true` or `false`.
pub fn boolean(out: &mut Vec<u8>, value: bool) {
    out.extend_from_slice(if value { b"true" } else { b"false" });
}

/// Appends a quoted string.
pub fn string(out: &mut Vec<u8>, value: &str) {
    string_bytes(out, value.as_bytes());
}

/// Returns the length that [`string`] appends, in bytes.
pub fn string_length(value: &str) -> usize {
    let mut bytes = value.as_bytes();
    let mut length = bytes.len() + 2;
    while let [byte, rest @ ..] = &bytes[plain_length(bytes)..] {
        length += match byte {
            b'"' | b'\\' | 0x08 | b'\t' | b'\n' | 0x0c | b'\r' => 1,
            _ => 5,
        };
        bytes = rest;
    }
    length
}

/// Appends a quoted string of bytes that need not be UTF-8.
pub(super) fn string_bytes(out: &mut Vec<u8>, mut bytes: &[u8]) {
    if bytes.len() >= LARGE_STRING {
        // Otherwise the buffer would end with the string, and the next byte would have all of it copied.
        out.reserve(bytes.len() + LARGE_STRING);
    }
    out.push(b'"');
    while let (plain, [byte, rest @ ..]) = bytes.split_at(plain_length(bytes)) {
        out.extend_from_slice(plain);
        bytes = rest;
        match byte {
            b'"' => out.extend_from_slice(b"\\\""),
            b'\\' => out.extend_from_slice(b"\\\\"),
            0x08 => out.extend_from_slice(b"\\b"),
            b'\t' => out.extend_from_slice(b"\\t"),
            b'\n' => out.extend_from_slice(b"\\n"),
            0x0c => out.extend_from_slice(b"\\f"),
            b'\r' => out.extend_from_slice(b"\\r"),
            _ => out.extend_from_slice(format!("\\u{byte:04x}").as_bytes()),
        }
    }
    out.extend_from_slice(bytes);
    out.push(b'"');
}

/// Appends a UUID as a quoted string.
pub fn uuid(out: &mut Vec<u8>, value: &Uuid) {
    let mut buffer = [0; uuid::fmt::Hyphenated::LENGTH];
    out.push(b'"');
    out.extend_from_slice(value.hyphenated().encode_lower(&mut buffer).as_bytes());
    out.push(b'"');
}

/// Appends an array. `write_item` appends one element.
pub fn array<T>(
    out: &mut Vec<u8>,
    items: impl IntoIterator<Item = T>,
    mut write_item: impl FnMut(&mut Vec<u8>, T),
) {
    out.push(b'[');
    for (position, item) in items.into_iter().enumerate() {
        if position > 0 {
            out.push(b',');
        }
        write_item(out, item);
    }
    out.push(b']');
}

/// A writer that appends a JSON object member by member, to a vector or to something that ends with one.
pub struct ObjectWriter<'a, O = Vec<u8>> {
    out: &'a mut O,
    is_empty: bool,
}

impl<'a, O: AsMut<Vec<u8>>> ObjectWriter<'a, O> {
    /// Begins the object.
    pub fn open(out: &'a mut O) -> Self {
        out.as_mut().push(b'{');
        let is_empty = true;
        ObjectWriter { out, is_empty }
    }

    /// Begins a member. The caller appends its value to the returned buffer.
    #[inline]
    pub fn member(&mut self, name: &str) -> &mut O {
        let out = self.out.as_mut();
        if !std::mem::replace(&mut self.is_empty, false) {
            out.push(b',');
        }
        string(out, name);
        out.push(b':');
        self.out
    }

    /// Appends a member with an unsigned integer. OVSDB's JSON integers are signed, so values from 2^63 on are written
    /// as negative ones.
    pub fn unsigned(&mut self, name: &str, value: u64) {
        integer(self.member(name).as_mut(), value.cast_signed());
    }

    /// Appends a member with `true` or `false`.
    pub fn boolean(&mut self, name: &str, value: bool) {
        boolean(self.member(name).as_mut(), value);
    }

    /// Appends a member with a quoted string.
    pub fn string(&mut self, name: &str, value: &str) {
        string(self.member(name).as_mut(), value);
    }

    /// Appends a member with a UUID as a plain string, not as `["uuid", ...]`.
    pub fn uuid(&mut self, name: &str, value: &Uuid) {
        uuid(self.member(name).as_mut(), value);
    }

    /// Ends the object.
    pub fn close(self) {
        self.out.as_mut().push(b'}');
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::Document;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn written_string_parses_to_same_value(value in "[^\u{0}]{0,40}") {
            let mut out = b"[".to_vec();
            string(&mut out, &value);
            out.push(b']');
            let document = Document::parse(out).expect("JSON");
            let back = document.root().element(0).and_then(|v| v.string().map(|s| s.into_owned()));
            prop_assert_eq!(back, Some(value));
        }
    }
}
