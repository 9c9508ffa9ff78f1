//! Escapes for invisible characters.

use std::borrow::Cow;
use std::fmt::Write;

use crate::text::redact;

/// Returns whether a character is invisible or changes how others are shown: control characters,
/// line ends of any kind, marks for the direction of text, and characters without width. U+200C and
/// U+200D are not among them, as some scripts need them to join letters.
pub fn is_invisible(c: char) -> bool {
    c.is_control()
        || matches!(
            c,
            '\u{ad}'
                | '\u{61c}'
                | '\u{180e}'
                | '\u{200b}'
                | '\u{200e}'..='\u{200f}'
                | '\u{2028}'..='\u{202e}'
                | '\u{2060}'..='\u{206f}'
                | '\u{feff}'
                | '\u{fff9}'..='\u{fffb}'
                | '\u{e0000}'..='\u{e007f}'
        )
}

/// Returns a text as one line, with escapes and without PEM content.
pub fn line(text: &str) -> Cow<'_, str> {
    escape(redact::redact(text), is_invisible)
}

/// Returns a text with escapes and without PEM content, but with its line feeds and tabs.
pub fn lines(text: &str) -> Cow<'_, str> {
    escape(redact::redact(text), |c| {
        is_invisible(c) && c != '\n' && c != '\t'
    })
}

/// Returns a JSON text without PEM content, in which invisible characters are written as `\uXXXX`.
/// It parses to the same value, except for the strings with such content.
pub fn json(text: String) -> String {
    let text = redact::redact(&text).into_owned();
    // Controls are escaped already. Other invisible characters occur only inside strings, so replacing them is safe.
    let needs_escape = |c: char| c >= '\u{7f}' && is_invisible(c);
    if !text.contains(needs_escape) {
        return text;
    }
    let mut out = String::with_capacity(text.len() + 16);
    for c in text.chars() {
        if !needs_escape(c) {
            out.push(c)
        } else {
            for unit in c.encode_utf16(&mut [0; 2]) {
                // Writing to a String cannot fail.
                let _ = write!(out, "\\u{unit:04x}");
            }
        }
    }
    out
}

fn escape(text: Cow<'_, str>, needs_escape: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(&needs_escape) {
        return text;
    }
    let mut out = String::with_capacity(text.len() + 16);
    for c in text.chars() {
        if needs_escape(c) {
            out.extend(c.escape_default())
        } else {
            out.push(c)
        }
    }
    Cow::Owned(out)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::text::awkward::name;

    #[test]
    fn invisible_characters_are_escaped() {
        for (text, shown) in [
            ("ts-1 é 漢 \"a\" \\n", "ts-1 é 漢 \"a\" \\n"),
            ("ts\n", "ts\\n"),
            ("a\u{1b}[2J\u{9b}2J", "a\\u{1b}[2J\\u{9b}2J"),
            ("\u{202e}gnp.exe\u{2066}", "\\u{202e}gnp.exe\\u{2066}"),
            ("t\u{200b}s\u{feff}", "t\\u{200b}s\\u{feff}"),
        ] {
            assert_eq!(line(text), shown);
        }
        assert_eq!(lines("a\n\tb\r\u{85}"), "a\n\tb\\r\\u{85}");
    }

    #[test]
    fn json_keeps_its_value() {
        let text = "{\"a\":\"\u{9b}\u{e0001}é\"}".to_owned();
        assert_eq!(json(text), "{\"a\":\"\\u009b\\udb40\\udc01é\"}");
    }

    proptest! {
        #[test]
        fn json_keeps_its_structure(names in prop::collection::vec(name(), 1..6)) {
            let text = json(serde_json::to_string_pretty(&names)?);
            let parsed: Vec<String> = serde_json::from_str(&text)?;
            prop_assert_eq!(parsed.len(), names.len());
            for (name, parsed) in names.iter().zip(&parsed) {
                prop_assert!(parsed == name || parsed.contains("(PEM text)"), "{}", text);
            }
        }

        #[test]
        fn no_invisible_character_is_left(text: String) {
            prop_assert!(!line(&text).contains(is_invisible));
            prop_assert!(!json(text.replace(|c: char| c < ' ', "")).contains(is_invisible));
        }
    }
}
