//! Strict parsing of JSON objects: like `ovsdb-server`, it rejects unknown members.

use std::cell::{Cell, RefCell};
use std::fmt::Display;

use smallvec::SmallVec;

use crate::error::{Error, Tag, shortened};
use crate::json::{Json, JsonKind};

/// Maximum length of an unknown name in an error that does not quote values, in characters.
const MAX_UNQUOTED_NAME: usize = 40;

/// A set of kinds of values that a member may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Kinds(u16);

impl Kinds {
    pub const STRING: Kinds = Kinds(1 << JsonKind::String as u16);
    /// `true` or `false`.
    pub const BOOLEAN: Kinds = Kinds(1 << JsonKind::True as u16 | 1 << JsonKind::False as u16);
    pub const INTEGER: Kinds = Kinds(1 << JsonKind::Integer as u16);
    /// Any number.
    pub const NUMBER: Kinds = Kinds(1 << JsonKind::Integer as u16 | 1 << JsonKind::Real as u16);
    pub const ARRAY: Kinds = Kinds(1 << JsonKind::Array as u16);
    pub const OBJECT: Kinds = Kinds(1 << JsonKind::Object as u16);
    pub const ANY: Kinds = Kinds(0xff);
    /// A string that is an `<id>` of RFC 7047 section 3.1.
    pub const ID: Kinds = Kinds(1 << 8);

    /// Returns the union of two sets.
    pub const fn or(self, other: Kinds) -> Kinds {
        Kinds(self.0 | other.0)
    }

    fn contains(self, json: Json<'_>) -> bool {
        self.0 & 1 << json.kind() as u16 != 0
            || self.0 & Kinds::ID.0 != 0 && json.string().is_some_and(|s| is_id(&s))
    }
}

/// Returns whether `text` is an `<id>`: letters, digits and underscores, with no digit at the beginning.
pub fn is_id(text: &str) -> bool {
    let mut bytes = text.bytes();
    bytes
        .next()
        .is_some_and(|b| b.is_ascii_alphabetic() || b == b'_')
        && bytes.all(|b| b.is_ascii_alphanumeric() || b == b'_')
}

/// A parser for the members of an object.
///
/// It records the first error. [`Members::finish`] returns that error, or an error if the object has members that
/// were not read.
pub struct Members<'a> {
    json: Json<'a>,
    /// The object's name in error texts, or `None` if they must not quote values.
    what: Option<&'a dyn Display>,
    /// Names of the members that were requested, present or not.
    requested: RefCell<SmallVec<[&'static str; 12]>>,
    error: RefCell<Option<Error>>,
    /// Number of requested members that the object has.
    present: Cell<usize>,
}

impl<'a> Members<'a> {
    /// Creates a parser. `what` is the object's name in error texts.
    pub fn new(json: Json<'a>, what: &'a dyn Display) -> Self {
        Members::with(json, Some(what))
    }

    /// Creates a parser whose errors do not quote values, for a peer's message that can hold a whole database. Their
    /// details are a short clause for a log line, such as "type mismatch for member 'term'".
    pub fn without_quoting(json: Json<'a>) -> Self {
        Members::with(json, None)
    }

    fn with(json: Json<'a>, what: Option<&'a dyn Display>) -> Self {
        let members = Members {
            json,
            what,
            requested: RefCell::default(),
            error: RefCell::default(),
            present: Cell::new(0),
        };
        if json.kind() != JsonKind::Object {
            // Like `ovsdb-server`, quote only objects.
            let details = members.details("Object expected.".to_owned());
            *members.error.borrow_mut() = Some(Error::new(Tag::SyntaxError, details));
        }
        members
    }

    /// Returns a member, or `None` if it is missing. Records an error if it is of another kind.
    pub fn optional(&self, name: &'static str, kinds: Kinds) -> Option<Json<'a>> {
        self.requested.borrow_mut().push(name);
        let value = self.json.member(name)?;
        self.present.set(self.present.get() + 1);
        if kinds.contains(value) {
            return Some(value);
        }
        self.fail(format!("Type mismatch for member '{name}'."));
        None
    }

    /// Returns a member. Records an error if it is missing or of another kind.
    pub fn required(&self, name: &'static str, kinds: Kinds) -> Option<Json<'a>> {
        let value = self.optional(name, kinds);
        if value.is_none() && self.json.kind() == JsonKind::Object {
            self.fail(format!("Required '{name}' member is missing."));
        }
        value
    }

    /// Records an error unless there is one already.
    pub fn fail(&self, message: String) {
        let mut error = self.error.borrow_mut();
        if error.is_none() {
            *error = Some(self.error_in(self.json, self.details(message)));
        }
    }

    fn details(&self, mut message: String) -> String {
        if let Some(what) = self.what {
            return format!("Parsing {what} failed: {}", shortened(message));
        }
        if let Some(first) = message.get_mut(..1) {
            first.make_ascii_lowercase();
        }
        message.trim_end_matches('.').to_owned()
    }

    /// Returns false for a parser of [`Members::without_quoting`].
    pub fn quotes_values(&self) -> bool {
        self.what.is_some()
    }

    /// Returns a syntax error about the object or a value in it, without recording it.
    pub fn error_in(&self, json: Json<'_>, details: impl Into<String>) -> Error {
        if self.quotes_values() {
            Error::syntax(json, details)
        } else {
            Error::new(Tag::SyntaxError, details)
        }
    }

    /// Returns the recorded error, if any.
    pub fn check(&self) -> Result<(), Error> {
        match &*self.error.borrow() {
            Some(error) => Err(error.clone()),
            None => Ok(()),
        }
    }

    /// Returns the object.
    pub fn json(&self) -> Json<'a> {
        self.json
    }

    /// Returns the recorded error, if any, or an error if the object has members that were not requested.
    pub fn finish(self) -> Result<(), Error> {
        self.check()?;
        if self.present.get() == self.json.len() {
            return Ok(());
        }
        let requested = self.requested.borrow();
        let mut unknown: Vec<_> = self
            .json
            .members()
            .filter_map(|(name, _)| name.string())
            .filter(|name| !requested.iter().any(|a| a == name))
            .collect();
        unknown.sort();
        unknown.dedup();
        match unknown.as_slice() {
            [] => {}
            [name, ..] if !self.quotes_values() => {
                let name: String = name.chars().take(MAX_UNQUOTED_NAME).collect();
                let name = name.escape_debug();
                self.fail(format!("Member '{name}' is present but not allowed here."));
            }
            [name] => self.fail(format!("Member '{name}' is present but not allowed here.")),
            [name, others @ ..] => self.fail(format!(
                "Member '{name}' and {} other member{} are present but not allowed here.",
                others.len(),
                if others.len() > 1 { "s" } else { "" },
            )),
        }
        drop(requested);
        self.check()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::Document;

    fn read(text: &str) -> Result<(), String> {
        let document = Document::parse(text).expect("JSON");
        let members = Members::new(document.root(), &"test");
        members.required("a", Kinds::INTEGER);
        members.optional("b", Kinds::ID.or(Kinds::ARRAY));
        members.finish().map_err(|e| e.details.unwrap_or_default())
    }

    #[test]
    fn error_without_quoting_has_no_values_and_short_names() {
        let text = format!(r#"{{"\n{}":"secret"}}"#, "x".repeat(100));
        let document = Document::parse(text).expect("JSON");
        let details = format!(
            "member '\\n{}' is present but not allowed here",
            "x".repeat(MAX_UNQUOTED_NAME - 1)
        );
        assert_eq!(
            Members::without_quoting(document.root()).finish(),
            Err(Error::new(Tag::SyntaxError, details))
        );
    }

    #[test]
    fn invalid_missing_and_unknown_members_are_errors() {
        assert_eq!(read(r#"{"a":1}"#), Ok(()));
        assert_eq!(read(r#"{"a":1,"b":"x_1"}"#), Ok(()));
        for (text, details) in [
            ("[]", "Object expected."),
            ("{}", "Required 'a' member is missing."),
            (r#"{"a":"x"}"#, "Type mismatch for member 'a'."),
            (r#"{"a":1,"b":"1x"}"#, "Type mismatch for member 'b'."),
            (
                r#"{"a":1,"c":1}"#,
                "Member 'c' is present but not allowed here.",
            ),
            (
                r#"{"a":1,"c":1,"d":1}"#,
                "Member 'c' and 1 other member are present but not allowed here.",
            ),
            (
                r#"{"a":1,"c":1,"d":1,"e":1}"#,
                "Member 'c' and 2 other members are present but not allowed here.",
            ),
        ] {
            assert_eq!(read(text), Err(format!("Parsing test failed: {details}")));
        }
    }
}
