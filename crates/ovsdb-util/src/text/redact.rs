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
/// A line feed in JSON and in a format of `printf`.
const ESCAPED_LINE_FEED: &str = "\\n";
/// The placeholder for PEM content.
const PLACEHOLDER: &str = "(PEM text)";
/// The minimum number of base64 characters that are taken for a key. The smallest keys have 64.
const MIN_KEY_LENGTH: usize = 60;

/// Returns a text with [`PLACEHOLDER`] in place of each key and certificate.
///
/// A name can look like one too. So a section contains neither a quotation mark nor a part of an
/// escape, and JSON and shell commands keep their structure.
pub(crate) fn redact(text: &str) -> Cow<'_, str> {
    let mut out = String::new();
    let mut copied = 0;
    for (start, _) in text.match_indices(['-', 'L', '[', 'M']) {
        if start >= copied
            && let Some(rest) = after_section(&text[..start], &text[start..])
        {
            out.push_str(&text[copied..start]);
            out.push_str(PLACEHOLDER);
            copied = text.len() - rest.len();
        }
    }
    if copied == 0 {
        return Cow::Borrowed(text);
    }
    Cow::Owned(out + &text[copied..])
}

/// Returns the rest of a text after the section at its beginning, or `None` if none begins there.
fn after_section<'a>(before: &str, text: &'a str) -> Option<&'a str> {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '+';
    let starts_word = || !before.ends_with(is_word) || before.ends_with(ESCAPED_LINE_FEED);
    if let Some(body) = after_boundary(BEGIN, text) {
        Some(after_body(body))
    } else if text.starts_with(BEGIN_AS_BYTES) {
        Some(text.trim_start_matches(|c: char| c.is_ascii_digit() || "[, ]".contains(c)))
    } else if text.starts_with(BEGIN_IN_BASE64) || (starts_word() && starts_with_der(text)) {
        Some(after_base64(text))
    } else {
        None
    }
}

/// Returns the rest of a text that begins with a line such as `-----BEGIN CERTIFICATE-----`.
fn after_boundary<'a>(boundary: &str, text: &'a str) -> Option<&'a str> {
    let is_in_label = |c: char| c.is_ascii_alphanumeric() || " #._".contains(c);
    let label = text.strip_prefix(boundary)?;
    label.trim_start_matches(is_in_label).strip_prefix("-----")
}

/// Returns the text after the `END` line. A section that was cut off extends to the next quotation
/// mark, which PEM text does not have, or to the end of the text.
fn after_body(body: &str) -> &str {
    let mut chars = body.chars();
    loop {
        let rest = chars.as_str();
        if let Some(after) = after_boundary(END, rest) {
            return after;
        }
        let next = match chars.next() {
            Some('\\') => chars.next(),
            other => other,
        };
        if matches!(next, None | Some('"' | '\'')) {
            return rest;
        }
    }
}

/// Returns the text after the lines of base64 at its beginning.
fn after_base64(mut text: &str) -> &str {
    loop {
        text = text.trim_start_matches(|c: char| is_base64(c) || c == '\n');
        match text.strip_prefix(ESCAPED_LINE_FEED) {
            Some(rest) => text = rest,
            None => return text,
        }
    }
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
    fn key_is_replaced_in_json_and_in_a_command() {
        let body = format!("{KEY}\nsecret");
        let pem = format!("-----BEGIN PRIVATE KEY-----\n{body}\n-----END PRIVATE KEY-----\n");
        for key in [format!("x\n{body}"), body, pem] {
            for quoted in [format!("{key:?}"), crate::text::shell_word(&key)] {
                let shown = redact(&quoted);
                assert!(!shown.contains(KEY) && !shown.contains("secret"), "{shown}");
            }
        }
    }

    #[test]
    fn name_without_a_complete_first_line_is_kept() {
        let name = "-----BEGIN a\"b-----";
        assert_eq!(redact(name), name);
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
