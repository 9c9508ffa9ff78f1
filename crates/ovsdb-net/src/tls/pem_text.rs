//! Parses PEM text (RFC 7468), including the variants that Windows editors and templates produce.
//!
//! Byte order marks, indented lines, and sections without a line end between them are accepted:
//! they are unambiguous, and a bundle must not lose an authority silently. Text without any line
//! ends is rejected with an explanation, as other programs that use the same files cannot read it.
//! Errors never quote a file's content.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";
/// The maximum length of a label. `ENCRYPTED PRIVATE KEY` has 21 characters.
const MAX_LABEL_LENGTH: usize = 40;

/// The error for an empty file.
pub(crate) const EMPTY: &str = "it is empty";

/// One PEM section of a file.
pub(crate) struct Section {
    /// `CERTIFICATE`, `PRIVATE KEY` and others.
    pub(crate) label: String,
    /// Whether it is encrypted in the traditional format, which does not change the label.
    pub(crate) encrypted: bool,
    /// The decoded content; empty if it is encrypted.
    pub(crate) der: Vec<u8>,
}

/// Parses all sections of a file.
///
/// # Errors
/// Returns the reason why it is not PEM text.
pub(crate) fn sections(bytes: &[u8]) -> Result<Vec<Section>, &'static str> {
    let decoded = ovsdb_util::text::to_utf8(bytes);
    // Comments around the sections can have any encoding.
    let text = String::from_utf8_lossy(&decoded);
    let mut rest: &str = &text;
    let mut sections = Vec::new();
    while let Some(begin) = rest.find(BEGIN) {
        let (section, after) = section(&rest[begin + BEGIN.len()..])?;
        sections.push(section);
        rest = after;
    }
    if sections.is_empty() {
        Err(describe_format(bytes, &text))
    } else {
        Ok(sections)
    }
}

/// Parses the section with whose label a text begins. Returns it with the text after it.
fn section(text: &str) -> Result<(Section, &str), &'static str> {
    let (label, body) = text
        .split_once(DASHES)
        .filter(|(label, _)| label.len() <= MAX_LABEL_LENGTH && !label.contains(['\n', '\r']))
        .ok_or("its first line is damaged")?;
    let (body, end) = body
        .split_once(END)
        .filter(|(body, _)| !body.contains(BEGIN))
        .ok_or("its last line is missing: the file was cut off")?;
    let after = end
        .strip_prefix(label)
        .and_then(|end| end.strip_prefix(DASHES))
        .ok_or("its first and last line do not belong together")?;
    if body.contains("\\n") {
        return Err(
            "its lines are separated by \\n as two letters; replace them by line ends (`sed -i 's/\\\\n/\\n/g' FILE`)",
        );
    }
    if !body
        .trim_start_matches([' ', '\t', '\u{feff}'])
        .starts_with(['\n', '\r'])
    {
        return Err(
            "all of it stands on one line; put line ends after the first line and before the last one",
        );
    }
    let encrypted = body.contains("Proc-Type:") && body.contains("ENCRYPTED");
    let is_base64 = |c: &char| !c.is_whitespace() && *c != '\u{feff}';
    let der = if encrypted {
        Vec::new()
    } else {
        STANDARD
            .decode(body.chars().filter(is_base64).collect::<String>())
            .map_err(
                |_| "the text between its first and last line is not base64: the file is damaged",
            )?
    };
    let label = label.to_owned();
    let section = Section {
        label,
        encrypted,
        der,
    };
    Ok((section, after))
}

/// Describes the format of a file without PEM text by its first bytes.
fn describe_format(bytes: &[u8], text: &str) -> &'static str {
    match bytes {
        [0x30, 0x80, 2, 1, 3, ..]
        | [0x30, 0x81, _, 2, 1, 3, ..]
        | [0x30, 0x82, _, _, 2, 1, 3, ..] => {
            "it is a PKCS#12 file (.p12, .pfx); convert it with `openssl pkcs12 -nodes -in FILE`"
        }
        [0x30, 0x2e..=0x84, ..] if std::str::from_utf8(bytes).is_err() => {
            "it is in DER form; convert it with `openssl pkey -inform DER -in FILE` or `openssl x509 -inform DER -in FILE`"
        }
        [0xfe, 0xed, 0xfe, 0xed, ..] => "it is a Java key store (.jks)",
        _ if text.trim().is_empty() => EMPTY,
        _ if text.starts_with("OVSDB ") => "it is a database",
        _ if text.trim_start().starts_with("LS0tLS1CRUdJTi") => {
            "it is base64-encoded twice, as in a Secret's manifest; decode it with `base64 -d FILE`"
        }
        _ if ovsdb_util::text::is_pem_content(text) => "its first and last line are missing",
        _ => "there is no PEM text in it",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "-----BEGIN PRIVATE KEY-----\nAQID\nBAUG\n-----END PRIVATE KEY-----\n";

    fn read(bytes: impl AsRef<[u8]>) -> Result<Vec<(String, usize)>, &'static str> {
        let sections = sections(bytes.as_ref())?.into_iter();
        Ok(sections.map(|one| (one.label, one.der.len())).collect())
    }

    #[test]
    fn text_is_parsed_in_any_common_encoding() {
        let one = vec![("PRIVATE KEY".to_owned(), 6)];
        let two = [one.clone(), one.clone()].concat();
        let utf16 = |text: &str| -> Vec<u8> {
            let units = "\u{feff}".encode_utf16().chain(text.encode_utf16());
            units.flat_map(u16::to_le_bytes).collect()
        };
        assert_eq!(read(KEY), Ok(one.clone()));
        assert_eq!(read(KEY.replace('\n', "\r\n")), Ok(one.clone()));
        assert_eq!(read(KEY.replace('\n', "\n    ")), Ok(one.clone()));
        assert_eq!(read(format!("\u{feff}{KEY}")), Ok(one.clone()));
        assert_eq!(read(utf16(KEY)), Ok(one));
        assert_eq!(read(format!("{KEY}\u{feff}{KEY}")), Ok(two.clone()));
        assert_eq!(read(format!("{}{KEY}", KEY.trim_end())), Ok(two.clone()));
        assert_eq!(
            read([b"Name: \xfc\n", KEY.as_bytes(), KEY.as_bytes()].concat()),
            Ok(two)
        );
    }

    #[test]
    fn error_explains_the_cause() {
        let one_line = KEY.replace('\n', "");
        let der = [0x30, 0x82, 1, 2, 0x30, 0x82, 0, 0xff];
        let store = [0x30, 0x82, 9, 9, 2, 1, 3, 0x30, 0x80];
        for (bytes, cause) in [
            (one_line.as_bytes(), "on one line"),
            (KEY.replace('\n', " ").as_bytes(), "on one line"),
            (KEY.replace('\n', "\\n").as_bytes(), "\\n as two letters"),
            (&KEY.as_bytes()[..40], "cut off"),
            (
                KEY.replace("END PRIVATE", "END").as_bytes(),
                "do not belong together",
            ),
            (KEY.replace("AQID", "AQ?D").as_bytes(), "not base64"),
            (&der, "in DER form"),
            (&store, "a PKCS#12 file"),
            (b"\xfe\xed\xfe\xed\x00", "a Java key store"),
            (b" \n", "it is empty"),
            (b"OVSDB JSON 5 aa\n", "it is a database"),
            (
                b"LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0t",
                "base64-encoded twice",
            ),
            (b"secret", "no PEM text"),
        ] {
            let said = read(bytes).expect_err(cause);
            assert!(said.contains(cause), "{cause}: {said}");
        }
    }
}
