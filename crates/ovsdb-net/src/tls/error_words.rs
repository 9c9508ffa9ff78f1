//! Translates rustls errors into plain words. rustls describes alerts and peers' protocol violations only by their Rust
//! identifiers.

use std::fmt::Debug;

use rustls::Error;

/// Returns the name of an enum's variant as words: `UnknownCA` becomes `unknown CA`. Its fields are left out.
pub(crate) fn words(variant: &dyn Debug) -> String {
    let debug = format!("{variant:?}");
    // A value without a name is `TYPE(0xNUMBER)`.
    if let Some((_, number)) = debug.split_once("(0x") {
        return format!("0x{}", number.trim_end_matches(')'));
    }
    let name: Vec<char> = debug
        .chars()
        .take_while(char::is_ascii_alphanumeric)
        .collect();
    let mut text = String::new();
    for (at, letter) in name.iter().enumerate() {
        let begins_word = name.get(at + 1).is_some_and(char::is_ascii_lowercase);
        let follows_word = at > 0 && !name[at - 1].is_ascii_uppercase();
        if letter.is_ascii_uppercase() && at > 0 && (begins_word || follows_word) {
            text.push(' ');
        }
        text.push(if begins_word {
            letter.to_ascii_lowercase()
        } else {
            *letter
        });
    }
    text
}

/// Returns the text of an error of a handshake, or `None` if the text of rustls is plain already.
pub(crate) fn describe(error: &Error) -> Option<String> {
    Some(match error {
        Error::PeerIncompatible(why) => {
            format!("its TLS settings are incompatible: {}", words(why))
        }
        Error::PeerMisbehaved(why) => format!("it violates the TLS protocol: {}", words(why)),
        Error::InvalidCertificate(why) => format!("its certificate is invalid: {}", words(why)),
        Error::InappropriateHandshakeMessage { got_type, .. } => {
            format!(
                "it violates the TLS protocol: unexpected {}",
                words(got_type)
            )
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use rustls::{AlertDescription, PeerIncompatible};

    use super::*;

    #[test]
    fn names_become_words() {
        assert_eq!(words(&AlertDescription::UnknownCA), "unknown CA");
        assert_eq!(words(&AlertDescription::Unknown(200)), "0xc8");
        let error = Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon);
        let expected = "its TLS settings are incompatible: no cipher suites in common";
        assert_eq!(describe(&error).as_deref(), Some(expected));
    }
}
