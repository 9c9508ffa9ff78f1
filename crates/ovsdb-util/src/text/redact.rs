//! Replaces the content of key and certificate files by a placeholder.
//!
//! Messages of this program contain file names and causes, never file contents. But a user can pass
//! the content of a file in place of its name, and servers of other versions may quote it in their
//! errors.

use std::borrow::Cow;
use std::path::Path;

/// The beginning of a PEM section's first line.
const BEGIN: &str = "-----BEGIN ";
/// The beginning of a PEM section's last line.
const END: &str = "-----END ";
/// [`BEGIN`] in base64, as in the manifest of a Kubernetes Secret.
const BEGIN_IN_BASE64: &str = "LS0tLS1CRUdJTi";
/// [`BEGIN`] as a list of bytes, as some libraries print data that they cannot parse.
const BEGIN_AS_BYTES: &str = "[45, 45, 45, 45, 45, ";
/// The placeholder for PEM content.
const PLACEHOLDER: &str = "(PEM text)";
/// The minimum number of base64 characters that are taken for a key. The smallest keys have 64.
const MIN_KEY_LENGTH: usize = 60;

/// Returns a text with [`PLACEHOLDER`] in place of each key and certificate.
pub(crate) fn redact(text: &str) -> Cow<'_, str> {
    let find_section = |text: &str| {
        let starts = [BEGIN, BEGIN_IN_BASE64, BEGIN_AS_BYTES];
        let found = starts.iter().filter_map(|start| text.find(start));
        found.chain(find_base64(text)).min()
    };
    let Some(mut start) = find_section(text) else {
        return Cow::Borrowed(text);
    };
    let mut out = String::new();
    let mut rest = text;
    loop {
        out.push_str(&rest[..start]);
        out.push_str(PLACEHOLDER);
        rest = after_section(&rest[start..]);
        match find_section(rest) {
            Some(next) => start = next,
            None => break,
        }
    }
    out.push_str(rest);
    Cow::Owned(out)
}

/// Returns the text after the section at its beginning. A section without an end extends to the end
/// of the text.
fn after_section(text: &str) -> &str {
    if text.starts_with(BEGIN) {
        // PEM text has no quotation marks. In JSON, the closing mark of the string ends a section
        // that was cut off.
        let limit = text.find('"').unwrap_or(text.len());
        let last = text[..limit].find(END).map(|end| end + END.len());
        let end = last.and_then(|last| Some(last + text[last..limit].find("-----")? + 5));
        return &text[end.unwrap_or(limit)..];
    }
    let is_in_section = |c: char| {
        if text.starts_with(BEGIN_AS_BYTES) {
            c.is_ascii_digit() || "[, ]".contains(c)
        } else {
            is_base64(c) || c == '\n'
        }
    };
    text.trim_start_matches(is_in_section)
}

/// Returns the offset of the first key or certificate in base64 that lacks its `BEGIN` line.
fn find_base64(text: &str) -> Option<usize> {
    let offsets = text.match_indices('M').map(|(offset, _)| offset);
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '+';
    let mut starts = offsets.filter(|offset| !text[..*offset].ends_with(is_word));
    starts.find(|start| starts_with_der(&text[*start..]))
}

/// Returns whether a text begins with the base64 form of a DER sequence (0x30) of at least 32
/// bytes, as keys and certificates do.
fn starts_with_der(text: &str) -> bool {
    let bytes = text.as_bytes();
    bytes.starts_with(b"M")
        && bytes
            .get(1)
            .is_some_and(|length| (b'C'..=b'I').contains(length))
        && text
            .chars()
            .take(MIN_KEY_LENGTH)
            .filter(|c| is_base64(*c))
            .count()
            == MIN_KEY_LENGTH
}

fn is_base64(c: char) -> bool {
    c.is_ascii_alphanumeric() || "+/=-_".contains(c)
}

/// Returns whether a text that should be a file name is the content of a key or certificate file:
/// PEM text, or its base64 body. A relative name may already be joined to its directory.
pub fn is_pem_content(text: &str) -> bool {
    let mut parts = text.match_indices('/').map(|(slash, _)| &text[slash + 1..]);
    has_pem_content(text) || parts.any(has_pem_content)
}

fn has_pem_content(text: &str) -> bool {
    let text = text.trim();
    starts_with_der(text) && text.chars().all(|c| is_base64(c) || c.is_whitespace())
        || text.contains("-----BEGIN")
        || text.starts_with(BEGIN_IN_BASE64)
}

/// Returns a configured value as one line, or a placeholder if it is the content of a key or
/// certificate file.
pub fn value(text: &str) -> String {
    if is_pem_content(text) {
        PLACEHOLDER.to_owned()
    } else {
        crate::text::line(text).into_owned()
    }
}

/// Returns a path as one line, or a placeholder if it is the content of a key or certificate file.
pub fn path(path: &Path) -> String {
    value(&path.to_string_lossy())
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "MC4CAQAwBQYDK2VwBCIEIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

    #[test]
    fn pem_content_is_replaced_in_text() {
        let pem = format!("-----BEGIN PRIVATE KEY-----\n{KEY}\n-----END PRIVATE KEY-----");
        for (text, shown) in [
            (format!("a={pem}: b"), "a=(PEM text): b"),
            (format!("a {pem}\n{pem}"), "a (PEM text)\\n(PEM text)"),
            (pem[..60].to_owned(), "(PEM text)"),
            (
                "x: [45, 45, 45, 45, 45, 66, 69]; y [1]".to_owned(),
                "x: (PEM text); y [1]",
            ),
            (format!("'{KEY}' for"), "'(PEM text)' for"),
            (
                "OVN_X=LS0tLS1CRUdJTiBQUklWQVRF: no".to_owned(),
                "OVN_X=(PEM text): no",
            ),
        ] {
            assert_eq!(crate::text::line(&text), shown);
        }
    }

    #[test]
    fn pem_content_is_not_shown_as_a_path() {
        for name in ["/var/run/tls/key", "key.pem", "My-Certificates/Zone-1.pem"] {
            assert_eq!(path(Path::new(name)), name);
        }
        let nested = format!("/etc/ovn/{KEY}");
        for name in [KEY, &nested, "-----BEGIN PRIVATE KEY-----\nMC4"] {
            assert_eq!(path(Path::new(name)), PLACEHOLDER);
        }
    }
}
