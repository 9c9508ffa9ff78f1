//! Quoting of names in shell commands that messages suggest.

use std::ffi::OsStr;
use std::fmt::Write as _;
use std::os::unix::ffi::OsStrExt;

use crate::text::{is_invisible, line};

/// Quotes a name or path as one word of a POSIX shell's command line, if it needs quotes.
pub fn shell_word(name: impl AsRef<OsStr>) -> String {
    let bytes = name.as_ref().as_bytes();
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"/._-+:,@%=".contains(byte);
    // A name that looks like a key is printed as a placeholder, which needs quotes.
    let is_word = |text: &str| !text.is_empty() && bytes.iter().all(is_plain) && line(text) == text;
    match std::str::from_utf8(bytes) {
        Ok(text) if is_word(text) => text.to_owned(),
        Ok(text) if !text.contains(is_invisible) => {
            format!("'{}'", text.replace('\'', r"'\''"))
        }
        // A terminal cannot show invisible characters and invalid UTF-8, so they are escaped.
        _ => escaped_word(bytes),
    }
}

/// Returns a word in which `printf` decodes the escapes, as `dash` does not know `$'...'`.
fn escaped_word(bytes: &[u8]) -> String {
    let line_feeds = bytes.iter().rev().take_while(|it| **it == b'\n').count();
    let mut word = String::from("\"$(printf -- '");
    for byte in &bytes[..bytes.len() - line_feeds] {
        match byte {
            b'\n' => word.push_str(r"\n"),
            b' '..=b'~' if !br#"'"\%!"#.contains(byte) => word.push(char::from(*byte)),
            _ => {
                let _ = write!(word, "\\{byte:03o}");
            }
        }
    }
    // A command substitution drops its last line feeds, and `dash` has no other way to write them
    // on one line. It takes these for text.
    word + "')\"" + &r"$'\n'".repeat(line_feeds)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use proptest::prelude::*;

    use super::*;
    use crate::text::awkward::name;

    /// Returns the arguments that a shell finds in the names, once they are quoted and printed.
    fn arguments(shell: &str, names: &[&[u8]]) -> Vec<Vec<u8>> {
        let words = names.iter().map(|it| shell_word(OsStr::from_bytes(it)));
        let script = format!(r"printf '%s\0' {}", Vec::from_iter(words).join(" "));
        let mut command = Command::new(shell);
        let output = command.args(["-c", &line(&script)]).output().expect(shell);
        assert_eq!(String::from_utf8_lossy(&output.stderr), "", "{script}");
        let mut found = Vec::from_iter(output.stdout.split(|it| *it == 0).map(<[u8]>::to_vec));
        assert_eq!(found.pop(), Some(Vec::new()), "{script}");
        found
    }

    #[test]
    fn shells_read_quoted_paths_unchanged() {
        assert_eq!(shell_word("/etc/ovn/a.db"), "/etc/ovn/a.db");
        let names = [
            &b"/etc/ovn/a.db"[..],
            b"/a b/it's $HOME `x`.db",
            "/Datenbänke/ä.db".as_bytes(),
            b"/latin1/\xe4 'a'\\9.db",
            b"/two\nlines",
            "az\u{200b}1".as_bytes(),
            b"",
        ];
        for shell in ["bash", "sh"] {
            assert_eq!(arguments(shell, &names), names, "{shell}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn each_name_is_one_argument(names in prop::collection::vec(name(), 1..12)) {
            let bytes = Vec::from_iter(names.iter().map(String::as_bytes));
            for shell in ["bash", "sh"] {
                let found = arguments(shell, &bytes);
                prop_assert_eq!(found.len(), names.len());
                for (name, found) in names.iter().zip(found) {
                    let word = shell_word(name);
                    if line(&word) == word && (shell == "bash" || !name.ends_with('\n')) {
                        prop_assert_eq!(found, name.as_bytes());
                    }
                }
            }
        }
    }
}
