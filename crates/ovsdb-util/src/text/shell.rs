//! Quoting of names in shell commands that messages suggest.

use std::ffi::OsStr;
use std::fmt::Write as _;
use std::os::unix::ffi::OsStrExt;

use crate::text::is_invisible;

/// Quotes a name or path as one word of a `bash` command line, if it needs quotes.
pub fn shell_word(name: impl AsRef<OsStr>) -> String {
    let bytes = name.as_ref().as_bytes();
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"/._-+:,@%=".contains(byte);
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.is_empty() && bytes.iter().all(is_plain) => text.to_owned(),
        Ok(text) if !text.contains(is_invisible) => {
            format!("'{}'", text.replace('\'', r"'\''"))
        }
        // A terminal cannot show invisible characters and invalid UTF-8, so they are escaped.
        _ => {
            let mut word = String::from("$'");
            for byte in bytes {
                match byte {
                    b'\'' | b'\\' => {
                        let _ = write!(word, "\\{}", char::from(*byte));
                    }
                    b' '..=b'~' => word.push(char::from(*byte)),
                    _ => {
                        let _ = write!(word, "\\x{byte:02x}");
                    }
                }
            }
            word + "'"
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn bash_reads_quoted_paths_unchanged() -> std::io::Result<()> {
        assert_eq!(shell_word("/etc/ovn/a.db"), "/etc/ovn/a.db");
        for name in [
            &b"/etc/ovn/a.db"[..],
            b"/a b/it's $HOME `x`.db",
            "/Datenbänke/ä.db".as_bytes(),
            b"/latin1/\xe4 'a'\\9.db",
            b"/two\nlines",
            "az\u{200b}1".as_bytes(),
            b"",
        ] {
            let word = shell_word(OsStr::from_bytes(name));
            let script = format!("printf %s {}", crate::text::line(&word));
            let output = Command::new("bash").args(["-c", &script]).output()?;
            assert_eq!(output.stdout, name, "{word}");
        }
        Ok(())
    }
}
