//! Quoted strings: escapes and UTF-8.

/// Returns the number of bytes before the first quote, backslash or control character. Tests eight bytes at once.
#[inline]
pub(super) fn plain_length(bytes: &[u8]) -> usize {
    let each = |byte: u8| u64::from_le_bytes([byte; 8]);
    // The lowest bit of the result is in the first byte that is below the limit.
    let below = |word: u64, limit| word.wrapping_sub(each(limit)) & !word & each(0x80);
    let (words, rest) = bytes.as_chunks();
    for (index, word) in words.iter().copied().map(u64::from_le_bytes).enumerate() {
        let found = below(word ^ each(b'"'), 1) | below(word ^ each(b'\\'), 1) | below(word, b' ');
        if found != 0 {
            return index * 8 + found.trailing_zeros() as usize / 8;
        }
    }
    let is_plain = |byte: &&u8| !matches!(byte, b'"' | b'\\' | ..b' ');
    words.len() * 8 + rest.iter().take_while(is_plain).count()
}

/// Checks the escapes in a string's raw text, without the quotes.
pub(super) fn check_escapes(raw: &[u8]) -> Result<(), &'static str> {
    decode(raw, |_| {})
}

/// Decodes a raw text whose escapes are correct.
pub(super) fn unescape(raw: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(raw.len());
    // This cannot fail, as the scanner has checked the escapes.
    let _ = decode(raw, |bytes| out.extend_from_slice(bytes));
    out
}

/// Describes invalid UTF-8 in the words of `ovsdb-server`.
///
/// They quote the sequence up to the first byte that cannot belong to it. At the end of the text, that byte is the NUL
/// of a C string.
pub(super) fn not_utf8(bytes: &[u8], error: std::str::Utf8Error) -> String {
    let sequence = &bytes[error.valid_up_to()..];
    let may_begin = matches!(sequence.first(), Some(0xc2..=0xf4));
    let shown = match error.error_len() {
        Some(length) => sequence.iter().take(length + usize::from(may_begin)),
        None => sequence.iter().take(sequence.len()),
    };
    let at_end = error.error_len().is_none().then_some(&0);
    let shown: Vec<_> = shown.chain(at_end).map(|b| format!("0x{b:02x}")).collect();
    format!("invalid UTF-8 sequence {}", shown.join(" "))
}

fn decode(raw: &[u8], mut out: impl FnMut(&[u8])) -> Result<(), &'static str> {
    let mut rest = raw;
    while let Some(backslash) = memchr::memchr(b'\\', rest) {
        out(&rest[..backslash]);
        rest = &rest[backslash + 1..];
        let Some(&escape) = rest.first() else {
            return Err("quoted string may not end with backslash");
        };
        let character = match escape {
            b'"' | b'\\' | b'/' => escape as char,
            b'b' => '\u{8}',
            b'f' => '\u{c}',
            b'n' => '\n',
            b'r' => '\r',
            b't' => '\t',
            b'u' => {
                let (character, length) = unicode(&rest[1..])?;
                out(character.encode_utf8(&mut [0; 4]).as_bytes());
                rest = &rest[1 + length..];
                continue;
            }
            _ => return Err("bad escape"),
        };
        out(character.encode_utf8(&mut [0; 4]).as_bytes());
        rest = &rest[1..];
    }
    out(rest);
    Ok(())
}

/// Decodes the text after `\u`. Returns the character and the number of bytes read.
fn unicode(rest: &[u8]) -> Result<(char, usize), &'static str> {
    let first = four_hex(rest)?;
    if !(0xd800..0xdc00).contains(&first) {
        return match char::from_u32(first) {
            Some(character) => Ok((character, 4)),
            None => Err("unpaired surrogate in \\u escape"),
        };
    }
    if rest.get(4..6) != Some(b"\\u") {
        return Err("malformed escaped surrogate pair");
    }
    let second = four_hex(&rest[6..])?;
    if !(0xdc00..0xe000).contains(&second) {
        return Err("second half of escaped surrogate pair is not trailing surrogate");
    }
    let code = 0x10000 + ((first - 0xd800) << 10) + (second - 0xdc00);
    char::from_u32(code)
        .map(|character| (character, 10))
        .ok_or("malformed escaped surrogate pair")
}

fn four_hex(rest: &[u8]) -> Result<u32, &'static str> {
    let digits = rest
        .get(..4)
        .ok_or("quoted string ends within \\u escape")?;
    let mut value = 0;
    for &digit in digits {
        let digit = (digit as char).to_digit(16).ok_or("malformed \\u escape")?;
        value = value * 16 + digit;
    }
    if value == 0 {
        return Err("null bytes not supported in quoted strings");
    }
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_length_ends_at_each_special_byte_in_each_position() {
        for filler in [b' ', b'!', b'#', b']', 0x7f, 0x80, 0xa2, 0xff] {
            for (byte, position) in (0..=u8::MAX).flat_map(|byte| (0..19).map(move |at| (byte, at)))
            {
                let mut bytes = [filler; 19];
                bytes[position] = byte;
                let is_special = byte == b'"' || byte == b'\\' || byte < 0x20;
                assert_eq!(
                    plain_length(&bytes),
                    if is_special { position } else { 19 },
                    "{bytes:?}"
                );
            }
        }
    }

    #[test]
    fn escapes_are_decoded() {
        let raw = br#"a\"\\\/\b\f\n\r\t\u00e9\ud83d\ude00z"#;
        assert_eq!(check_escapes(raw), Ok(()));
        let decoded = "a\"\\/\u{8}\u{c}\n\r\t\u{e9}\u{1f600}z";
        assert_eq!(*unescape(raw), *decoded.as_bytes());
    }

    #[test]
    fn utf8_error_quotes_bytes_up_to_first_invalid_one() {
        for (bytes, shown) in [
            (&b"Z\xfcrich"[..], "0xfc"),
            (b"\x80", "0x80"),
            (b"\xc0\xaf", "0xc0"),
            (b"\xc3\xa9\xc3", "0xc3 0x00"),
            (b"\xc3\x28", "0xc3 0x28"),
            (b"\xed\xa0\x80", "0xed 0xa0"),
            (b"\xe2\x82z", "0xe2 0x82 0x7a"),
            (b"\xf0\x9f\x98", "0xf0 0x9f 0x98 0x00"),
            (b"\xf0\x90\x28\xbc", "0xf0 0x90 0x28"),
            (b"\xf4\x90\x80\x80", "0xf4 0x90"),
            (b"\xf5\x80\x80\x80", "0xf5"),
        ] {
            let error = std::str::from_utf8(bytes).expect_err("not UTF-8");
            let text = format!("invalid UTF-8 sequence {shown}");
            assert_eq!(not_utf8(bytes, error), text);
        }
    }

    #[test]
    fn invalid_escape_is_rejected() {
        for raw in [
            r"\x",
            r"\u12",
            r"\u12g4",
            r"\u0000",
            r"\ud83d",
            r"\ud83dab\u1234",
            r"\ud83d\u0041",
            r"\ude00",
        ] {
            assert!(check_escapes(raw.as_bytes()).is_err(), "{raw}");
        }
    }
}
