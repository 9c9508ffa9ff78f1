//! A checked JSON text and cursors into it.

use std::borrow::Cow;

use super::number::{self, Number};
use super::scan::{Scanner, SyntaxError};
use super::string;
use super::token::{JsonKind, Token};

/// A checked and indexed JSON text. `T` holds the bytes: a slice, a vector or shared bytes.
#[derive(Debug, Clone)]
pub struct Document<T> {
    text: T,
    tokens: Vec<Token>,
}

impl<T: AsRef<[u8]>> Document<T> {
    /// Creates a document from a text whose end `scanner` has found, and resets the scanner for the next text.
    pub(crate) fn from_scanned(scanner: &mut Scanner, text: T) -> Self {
        debug_assert_eq!(scanner.scan(text.as_ref()), Ok(Some(text.as_ref().len())));
        Document {
            tokens: scanner.take_tokens(),
            text,
        }
    }

    /// Parses a text that consists of one array or object and white space.
    pub fn parse(text: T) -> Result<Self, SyntaxError> {
        let mut scanner = Scanner::new();
        let bytes = text.as_ref();
        let Some(length) = scanner.scan(bytes)? else {
            return Err(SyntaxError {
                offset: bytes.len(),
                reason: "unexpected end of input",
            });
        };
        if let Some(garbage) = bytes[length..]
            .iter()
            .position(|b| !b.is_ascii_whitespace())
        {
            return Err(SyntaxError {
                offset: length + garbage,
                reason: "trailing garbage at end of input",
            });
        }
        Ok(Document {
            tokens: scanner.take_tokens(),
            text,
        })
    }

    /// Returns the whole text, with any white space around the value.
    pub fn text(&self) -> &T {
        &self.text
    }

    /// Returns the outermost value.
    pub fn root(&self) -> Json<'_> {
        Json {
            text: self.text.as_ref(),
            tokens: &self.tokens,
            index: 0,
        }
    }

    /// Returns the approximate memory use in bytes.
    pub fn memory(&self) -> usize {
        self.text.as_ref().len() + self.tokens.len() * size_of::<Token>()
    }
}

/// A value in a [`Document`].
#[derive(Clone, Copy)]
pub struct Json<'a> {
    text: &'a [u8],
    tokens: &'a [Token],
    index: u32,
}

impl std::fmt::Debug for Json<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.canonical())
    }
}

impl<'a> Json<'a> {
    #[inline]
    fn token(self) -> Token {
        self.tokens[self.index as usize]
    }

    #[inline]
    fn raw(self) -> &'a [u8] {
        let token = self.token();
        &self.text[token.start as usize..token.end as usize]
    }

    #[inline]
    pub fn kind(self) -> JsonKind {
        self.token().kind
    }

    /// Returns the value's bytes in the text, including quotes.
    pub fn source(self) -> &'a [u8] {
        let token = self.token();
        let quote = u32::from(token.kind == JsonKind::String);
        &self.text[(token.start - quote) as usize..(token.end + quote) as usize]
    }

    /// Returns the text of a string, or `None` for other kinds.
    ///
    /// U+FFFD replaces invalid UTF-8, so that such a string never equals a name in a schema.
    #[inline]
    pub fn string(self) -> Option<Cow<'a, str>> {
        self.plain_string().map(Cow::Borrowed).or_else(|| {
            let text = String::from_utf8(self.string_bytes()?.into_owned());
            let lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
            Some(text.unwrap_or_else(|error| lossy(error.as_bytes())).into())
        })
    }

    /// Returns the text of a string that is UTF-8 and has no escapes.
    #[inline]
    fn plain_string(self) -> Option<&'a str> {
        let is_plain = self.kind() == JsonKind::String && !self.token().escaped;
        is_plain.then(|| str::from_utf8(self.raw()).ok())?
    }

    /// Returns the text of a string, or `None` for other kinds. Fails if the string is not UTF-8, which is an error
    /// in the value of a column.
    #[inline]
    pub fn utf8(self) -> Option<Result<Cow<'a, str>, String>> {
        if let Some(text) = self.plain_string() {
            return Some(Ok(text.into()));
        }
        let text = String::from_utf8(self.string_bytes()?.into_owned()).map(Cow::Owned);
        Some(text.map_err(|error| string::not_utf8(error.as_bytes(), error.utf8_error())))
    }

    /// Returns the unescaped bytes of a string, or `None` for other kinds.
    #[inline]
    pub(crate) fn string_bytes(self) -> Option<Cow<'a, [u8]>> {
        (self.kind() == JsonKind::String).then(|| {
            if self.token().escaped {
                Cow::Owned(string::unescape(self.raw()))
            } else {
                Cow::Borrowed(self.raw())
            }
        })
    }

    /// Returns whether the value is the string `expected`.
    #[inline]
    pub fn is_string(self, expected: &str) -> bool {
        self.string_bytes().as_deref() == Some(expected.as_bytes())
    }

    /// Returns the number, or `None` for other kinds.
    pub fn number(self) -> Option<Number> {
        match self.kind() {
            JsonKind::Integer | JsonKind::Real => number::parse(self.raw()).ok(),
            _ => None,
        }
    }

    /// Returns the integer, or `None` for other kinds.
    pub fn integer(self) -> Option<i64> {
        match self.number()? {
            Number::Integer(integer) => Some(integer),
            Number::Real(_) => None,
        }
    }

    /// Returns the boolean, or `None` for other kinds.
    pub fn boolean(self) -> Option<bool> {
        match self.kind() {
            JsonKind::True => Some(true),
            JsonKind::False => Some(false),
            _ => None,
        }
    }

    /// Returns the number of elements or members, including duplicate members.
    #[inline]
    pub fn len(self) -> usize {
        self.token().count as usize
    }

    /// Returns the number of values and names in the value at any depth, including the value itself.
    pub fn value_count(self) -> usize {
        (self.token().next - self.index) as usize
    }

    /// Returns the memory that the value's text and index use, in bytes.
    pub fn memory(self) -> usize {
        self.source().len() + self.value_count() * size_of::<Token>()
    }

    /// Returns whether there are no elements or members.
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// Returns the elements of an array; none for other kinds.
    #[inline]
    pub fn elements(self) -> ArrayElements<'a> {
        let remaining = match self.kind() {
            JsonKind::Array => self.len(),
            _ => 0,
        };
        ArrayElements {
            next: self.at(self.index + 1),
            remaining,
        }
    }

    /// Returns an array's element at `position`.
    #[inline]
    pub fn element(self, position: usize) -> Option<Json<'a>> {
        self.elements().nth(position)
    }

    /// Returns the members of an object in the order of the text, including duplicates; none for other kinds.
    #[inline]
    pub fn members(self) -> ObjectMembers<'a> {
        let remaining = match self.kind() {
            JsonKind::Object => self.len(),
            _ => 0,
        };
        ObjectMembers {
            next: self.at(self.index + 1),
            remaining,
        }
    }

    /// Returns the value of the member `name`. If there are duplicates, the last one counts.
    pub fn member(self, name: &str) -> Option<Json<'a>> {
        let mut found = None;
        for (key, value) in self.members() {
            if key.is_string(name) {
                found = Some(value);
            }
        }
        found
    }

    fn at(self, index: u32) -> Json<'a> {
        Json { index, ..self }
    }
}

/// An iterator over the elements of an array.
#[derive(Debug, Clone)]
pub struct ArrayElements<'a> {
    next: Json<'a>,
    remaining: usize,
}

impl<'a> Iterator for ArrayElements<'a> {
    type Item = Json<'a>;

    #[inline]
    fn next(&mut self) -> Option<Json<'a>> {
        self.remaining = self.remaining.checked_sub(1)?;
        let element = self.next;
        self.next = element.at(element.token().next);
        Some(element)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.remaining, Some(self.remaining))
    }
}

impl ExactSizeIterator for ArrayElements<'_> {}

/// An iterator over the members of an object: names, which are always strings, and values.
#[derive(Debug, Clone)]
pub struct ObjectMembers<'a> {
    next: Json<'a>,
    remaining: usize,
}

impl<'a> Iterator for ObjectMembers<'a> {
    type Item = (Json<'a>, Json<'a>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.remaining = self.remaining.checked_sub(1)?;
        let name = self.next;
        let value = name.at(name.index + 1);
        self.next = value.at(value.token().next);
        Some((name, value))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.remaining, Some(self.remaining))
    }
}

impl ExactSizeIterator for ObjectMembers<'_> {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_in_place() {
        let text = r#"{"a":[1,2.5,"x\n",{"b":null}],"c":true,"a":{"d":[]}}"#;
        let document = Document::parse(text).expect("JSON");
        let root = document.root();
        assert_eq!(root.len(), 3);
        assert_eq!(root.member("c").and_then(Json::boolean), Some(true));
        let last = root.member("a").expect("member");
        assert_eq!(last.kind(), JsonKind::Object);
        let (_, first) = root.members().next().expect("member");
        assert_eq!(first.elements().len(), 4);
        assert_eq!(first.element(0).and_then(Json::integer), Some(1));
        assert_eq!(
            first.element(1).and_then(Json::number),
            Some(Number::Real(2.5))
        );
        assert_eq!(
            first.element(2).and_then(Json::string).as_deref(),
            Some("x\n")
        );
        assert_eq!(first.element(2).map(Json::source), Some(&br#""x\n""#[..]));
        assert_eq!(
            first.element(3).and_then(|v| v.member("b")).map(Json::kind),
            Some(JsonKind::Null)
        );
        assert!(first.element(4).is_none());
    }

    #[test]
    fn invalid_utf8_is_replaced_in_names_and_rejected_in_values() {
        let document = Document::parse(b"[\"Z\xfc\\n\",\"Z\xfe\\n\"]").expect("JSON");
        let name = document.root().element(0).expect("element");
        assert_eq!(name.string().as_deref(), Some("Z\u{fffd}\n"));
        assert_eq!(name.utf8(), Some(Err("invalid UTF-8 sequence 0xfc".into())));
        assert_eq!(name.source(), b"\"Z\xfc\\n\"");
        assert_eq!(name.canonical_bytes(), name.source());
        assert_eq!(
            document.root().canonical(),
            "[\"Z\u{fffd}\\n\",\"Z\u{fffd}\\n\"]"
        );
    }

    #[test]
    fn trailing_text_is_rejected() {
        assert!(Document::parse("[] \n").is_ok());
        assert!(Document::parse("[] x").is_err());
        assert!(Document::parse("[").is_err());
        assert!(Document::parse("").is_err());
    }
}
