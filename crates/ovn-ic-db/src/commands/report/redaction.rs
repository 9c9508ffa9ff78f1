//! Keeps keys and control characters out of a report.
//!
//! This program's messages contain no keys. But other programs have written to the same logs, and the tail of a log can
//! begin in the middle of a key. So each line is checked independently of the preceding lines.

/// Minimum length of a word in base64 that is taken for a part of a key. Full lines of PEM text have 64 characters.
const MIN_BASE64_LENGTH: usize = 40;
/// The placeholder for such a word.
const PLACEHOLDER: &str = "(base64 text)";

/// Returns lines with escapes, and with placeholders instead of keys.
pub fn safe_lines(lines: &[&str]) -> impl Iterator<Item = String> {
    let is_end = |line: &&str| line.contains("-----END ") && !line.contains("-----BEGIN ");
    lines.iter().enumerate().map(move |(index, line)| {
        // The last line of a key can be too short to be recognized by itself.
        if lines.get(index + 1).is_some_and(is_end) {
            PLACEHOLDER.to_owned()
        } else {
            without_base64(&ovsdb_util::text::line(line))
        }
    })
}

fn without_base64(line: &str) -> String {
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"+/".contains(c);
    let mut out = String::new();
    for part in line.split_inclusive(is_separator) {
        let word = part.trim_end_matches(is_separator);
        // Hashes have one case, and paths have few capitals.
        let count = |is: fn(&u8) -> bool| word.bytes().filter(is).count();
        let is_mixed = count(u8::is_ascii_uppercase).min(count(u8::is_ascii_lowercase)) >= 5;
        if word.len() >= MIN_BASE64_LENGTH && is_mixed {
            out.extend([PLACEHOLDER, &part[word.len()..]])
        } else {
            out.push_str(part)
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rest_of_a_key_is_hidden_and_other_words_stay() {
        let kept = "/var/lib/Containers/storage/overlay/volumes/logs: da39a3ee5e6b4b0d3255bfef95601890afd80709";
        let lines = [
            "1|x9Qm+hRANCAAS7kP2/ZtUw0LbVn3cE8aYfJd1oGi5sHrKe4TqWy6uBzXvNp0MlOg|",
            "2|AbCd==",
            "3|-----END PRIVATE KEY-----",
            kept,
            "a\u{1b}[2J\r -----BEGIN PRIVATE KEY----- AbCd -----END PRIVATE KEY----- b",
        ];
        let expected = [
            "1|(base64 text)|",
            PLACEHOLDER,
            lines[2],
            kept,
            "a\\u{1b}[2J\\r (PEM text) b",
        ];
        assert_eq!(Vec::from_iter(safe_lines(&lines)), expected);
    }
}
