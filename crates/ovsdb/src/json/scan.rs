//! The incremental scanner, which checks and indexes one JSON text in a stream of bytes.

use super::token::{JsonKind, Token};
use super::{number, string};

/// Maximum nesting depth of arrays and objects, as in `ovsdb-server`. Deeper texts are syntax errors.
pub const MAX_DEPTH: usize = 1000;
/// Initial capacity of the index, which suffices for a small transaction.
const INITIAL_TOKENS: usize = 64;

/// A syntax error in a JSON text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("byte {offset}: {reason}")]
pub struct SyntaxError {
    /// Offset of the offending byte from the beginning of the text.
    pub offset: usize,
    /// Description of the error.
    pub reason: &'static str,
}

/// The position in the grammar, which determines the tokens that may follow.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum State {
    /// Before the first value.
    #[default]
    Start,
    /// After `[`: expects a value or `]`.
    FirstElement,
    /// After `:`, or `,` in an array: expects a value.
    Value,
    /// After `{`: expects a name or `}`.
    FirstName,
    /// After `,` in an object: expects a name.
    Name,
    /// After a name: expects `:`.
    Colon,
    /// After a value in a container: expects `,` or the container's end.
    Next,
    /// The text is complete.
    Done,
}

/// Finds the end of one JSON text that arrives in pieces, checks the text and indexes it.
///
/// The caller limits the length of the text, and thereby memory: there is at most one token per byte, and there
/// are at most [`MAX_DEPTH`] open containers.
#[derive(Debug, Default)]
pub struct Scanner {
    /// Offset of the next token.
    position: usize,
    /// Offset up to which the end of an incomplete token was searched, so that a long one is scanned only once.
    searched: usize,
    /// Whether the current string has escapes.
    escaped: bool,
    state: State,
    /// Number of open containers.
    depth: usize,
    /// Index of the innermost open container. Until it is closed, its `next` is the index of the one around it.
    container: usize,
    tokens: Vec<Token>,
}

/// The offset after a token or text, or `None` if it is incomplete.
type End = Result<Option<usize>, SyntaxError>;

impl Scanner {
    /// Creates a scanner at the beginning of a text.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the size of the index so far in bytes.
    pub fn memory(&self) -> usize {
        self.tokens.len() * size_of::<Token>()
    }

    /// Returns whether the text so far is empty or white space.
    pub fn is_empty(&self) -> bool {
        self.state == State::Start
    }

    /// Continues where the last call stopped. `text` contains everything received since the text's beginning.
    ///
    /// Returns the text's length, or `None` if the text is still incomplete.
    pub fn scan(&mut self, text: &[u8]) -> Result<Option<usize>, SyntaxError> {
        if text.len() > u32::MAX as usize {
            return fail(u32::MAX as usize, "text longer than 4 GiB");
        }
        while self.state != State::Done {
            match self.token(text, self.position)? {
                Some(end) => self.position = end,
                None => return Ok(None),
            }
        }
        Ok(Some(self.position))
    }

    /// Returns the index of the complete text, and resets the scanner for the next one.
    pub(super) fn take_tokens(&mut self) -> Vec<Token> {
        std::mem::take(self).tokens
    }

    fn token(&mut self, text: &[u8], at: usize) -> End {
        use State::{Colon, FirstElement, FirstName, Name, Next, Start, Value};
        let Some(&byte) = text.get(at) else {
            return Ok(None);
        };
        self.state = match (byte, self.state) {
            (b'"', FirstName | Name | FirstElement | Value) => return self.string(text, at + 1),
            (b':', Colon) => Value,
            (b',', Next) if self.tokens[self.container].kind == JsonKind::Object => Name,
            (b',', Next) => Value,
            (b'{' | b'[', Start | FirstElement | Value) => self.open(at, byte == b'{')?,
            (b'}', Next | FirstName) | (b']', Next | FirstElement) => {
                self.close(at, byte == b'}')?
            }
            (b' ' | b'\t' | b'\n' | b'\r', state) => state,
            (_, FirstName | Name) => {
                return fail(at, "syntax error parsing object expecting string");
            }
            (_, Colon) => return fail(at, "syntax error parsing object expecting ':'"),
            (_, Next) => return fail(at, "syntax error expecting ',' or the container's end"),
            (_, Start) => return fail(at, "syntax error at beginning of input"),
            (b'-' | b'0'..=b'9', _) => return self.number(text, at),
            (b'a'..=b'z', _) => return self.keyword(text, at),
            _ => return fail(at, "syntax error expecting value"),
        };
        Ok(Some(at + 1))
    }

    fn open(&mut self, at: usize, is_object: bool) -> Result<State, SyntaxError> {
        match self.depth {
            0 => self.tokens = Vec::with_capacity(INITIAL_TOKENS),
            MAX_DEPTH => return fail(at, "input exceeds maximum nesting depth 1000"),
            _ => {}
        }
        let (kind, state) = if is_object {
            (JsonKind::Object, State::FirstName)
        } else {
            (JsonKind::Array, State::FirstElement)
        };
        let index = self.tokens.len();
        self.push(kind, at, at);
        self.tokens[index].next = std::mem::replace(&mut self.container, index) as u32;
        self.depth += 1;
        Ok(state)
    }

    fn close(&mut self, at: usize, is_object: bool) -> Result<State, SyntaxError> {
        let next = self.tokens.len() as u32;
        let token = &mut self.tokens[self.container];
        if is_object != (token.kind == JsonKind::Object) {
            return fail(at, "syntax error: the wrong kind of bracket closes here");
        }
        token.end = at as u32 + 1;
        self.container = std::mem::replace(&mut token.next, next) as usize;
        self.depth -= 1;
        Ok(if self.depth == 0 {
            State::Done
        } else {
            State::Next
        })
    }

    /// Adds a name or a value to the index, and counts a value in its container.
    #[inline(always)]
    fn push(&mut self, kind: JsonKind, start: usize, end: usize) {
        let is_name = matches!(self.state, State::FirstName | State::Name);
        self.state = if is_name { State::Colon } else { State::Next };
        if let Some(container) = self.tokens.get_mut(self.container) {
            container.count += u32::from(!is_name);
        }
        self.tokens.push(Token {
            start: start as u32,
            end: end as u32,
            next: self.tokens.len() as u32 + 1,
            count: 0,
            kind,
            escaped: std::mem::take(&mut self.escaped),
        });
    }

    fn string(&mut self, text: &[u8], start: usize) -> End {
        let mut at = start.max(self.searched);
        loop {
            at += string::plain_length(text.get(at..).unwrap_or_default());
            match text.get(at) {
                Some(b'"') => break,
                Some(b'\\') => (at, self.escaped) = (at + 2, true),
                Some(_) => return fail(at, "control character in quoted string"),
                None => {
                    self.searched = at;
                    return Ok(None);
                }
            }
        }
        // UTF-8 is checked where a string is used, as invalid bytes are an error only in the value of a column.
        if self.escaped {
            string::check_escapes(&text[start..at]).or_else(|reason| fail(start, reason))?;
        }
        self.push(JsonKind::String, start, at);
        Ok(Some(at + 1))
    }

    fn number(&mut self, text: &[u8], start: usize) -> End {
        let is_end =
            |at: &usize| !matches!(text[*at], b'0'..=b'9' | b'.' | b'e' | b'E' | b'-' | b'+');
        let Some(end) = (start.max(self.searched)..text.len()).find(is_end) else {
            self.searched = text.len();
            return Ok(None);
        };
        let kind = match number::parse(&text[start..end]) {
            Ok(number::Number::Integer(_)) => JsonKind::Integer,
            Ok(number::Number::Real(_)) => JsonKind::Real,
            Err(reason) => return fail(start, reason),
        };
        self.push(kind, start, end);
        Ok(Some(end))
    }

    fn keyword(&mut self, text: &[u8], start: usize) -> End {
        let letters = text[start..].iter().take_while(|b| b.is_ascii_alphabetic());
        let end = start + letters.count();
        let kind = match &text[start..end] {
            word if end == text.len() && word.len() <= "false".len() => return Ok(None),
            b"null" => JsonKind::Null,
            b"false" => JsonKind::False,
            b"true" => JsonKind::True,
            _ => return fail(start, "invalid keyword"),
        };
        self.push(kind, start, end);
        Ok(Some(end))
    }
}

fn fail<T>(offset: usize, reason: &'static str) -> Result<T, SyntaxError> {
    Err(SyntaxError { offset, reason })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::Document;
    use proptest::prelude::*;

    fn scan_in_pieces(text: &[u8], piece: usize) -> Result<Option<usize>, SyntaxError> {
        let mut scanner = Scanner::new();
        let mut end = piece.min(text.len());
        loop {
            if let Some(length) = scanner.scan(&text[..end])? {
                return Ok(Some(length));
            }
            if end == text.len() {
                return Ok(None);
            }
            end = (end + piece).min(text.len());
        }
    }

    #[test]
    fn text_ends_at_last_bracket() {
        for piece in 1..20 {
            let text = br#" {"a\"b":[1,-2.5e3,true,null,"x\u0041"]} [next"#;
            assert_eq!(scan_in_pieces(text, piece), Ok(Some(40)), "piece {piece}");
        }
    }

    #[test]
    fn syntax_error_has_offset_of_offending_byte() {
        for (text, offset) in [
            (&b"x"[..], 0),
            (b"[1,]", 3),
            (b"[1}", 2),
            (b"{\"a\" 1}", 5),
            (b"{1:2}", 1),
            (b"[01]", 1),
            (b"[1e999]", 1),
            (b"[\"\x01\"]", 2),
            (b"[\"\\u00\"]", 2),
            (b"[\"\\u0000\"]", 2),
            (b"[\"\\\xff\"]", 2),
            (b"[\"\xff\x01\"]", 3),
            (b"[\xff]", 1),
            (b"\xff[]", 0),
            (b"[nul]", 1),
            (b"\"text\"", 0),
        ] {
            for piece in [1, 2, 100] {
                let error = scan_in_pieces(text, piece).expect_err("not JSON");
                assert_eq!(error.offset, offset, "{:?}", String::from_utf8_lossy(text));
            }
        }
    }

    #[test]
    fn nesting_beyond_limit_is_rejected() {
        let deep = |n: usize| [vec![b'['; n], vec![b']'; n]].concat();
        assert_eq!(scan_in_pieces(&deep(1000), 4096), Ok(Some(2000)));
        assert_eq!(
            scan_in_pieces(&deep(10_000), 4096).map_err(|e| e.offset),
            Err(1000)
        );
    }

    proptest! {
        #[test]
        fn text_in_pieces_scans_like_whole_text(text in r#"[\[\]{}:,"\\ea1.0 -]{0,24}"#, piece in 1usize..5) {
            let text = text.as_bytes();
            prop_assert_eq!(scan_in_pieces(text, piece), scan_in_pieces(text, text.len().max(1)));
        }

        #[test]
        fn random_bytes_never_panic(text in proptest::collection::vec(any::<u8>(), 0..64)) {
            let _ = Document::parse(&text);
        }
    }
}
