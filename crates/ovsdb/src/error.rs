//! Errors in OVSDB's replies (RFC 7047 section 3.1, `<error>`).

use crate::json::{Json, write};

/// Maximum length of the details of an error and of the JSON that it quotes, in bytes. The rest is left out, as both can
/// repeat a request of any size, and an error is copied several times.
const MAX_TEXT: usize = 64 << 10;

/// The kind of an error: the short string in its `error` member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tag {
    /// The request is malformed.
    SyntaxError,
    /// A value or the result of the transaction violates the schema.
    ConstraintViolation,
    /// A strong reference would refer to a row that does not exist.
    ReferentialIntegrityViolation,
    /// Two inserts of one transaction have the same `uuid-name`.
    DuplicateUuidName,
    /// The `uuid` of an insert is already in use.
    DuplicateUuid,
    /// The column does not exist.
    UnknownColumn,
    /// The table does not exist; reported for files only.
    UnknownTable,
    /// The function of a condition does not exist.
    UnknownFunction,
    /// The mutator does not exist.
    UnknownMutator,
    /// The database does not exist.
    UnknownDatabase,
    /// The database has no data yet.
    DatabaseNotAvailable,
    /// Division by zero.
    DomainError,
    /// The result of a calculation is out of range.
    RangeError,
    /// The condition of a `wait` did not become true in time.
    TimedOut,
    /// The transaction contains an `abort`.
    Aborted,
    /// An asserted lock is not held.
    NotOwner,
    /// The operation writes, but only reads are allowed.
    NotAllowed,
    /// The request was canceled.
    Canceled,
    /// The parameters do not match the database.
    InvalidParameters,
    /// The client's role does not permit the operation.
    PermissionError,
    /// The log could not be written.
    IoError,
    /// A limit of this server was reached.
    ResourcesExhausted,
    /// Any other error.
    OvsdbError,
}

impl Tag {
    /// All tags, in the order of their declaration.
    pub const ALL: [Tag; 23] = [
        Tag::SyntaxError,
        Tag::ConstraintViolation,
        Tag::ReferentialIntegrityViolation,
        Tag::DuplicateUuidName,
        Tag::DuplicateUuid,
        Tag::UnknownColumn,
        Tag::UnknownTable,
        Tag::UnknownFunction,
        Tag::UnknownMutator,
        Tag::UnknownDatabase,
        Tag::DatabaseNotAvailable,
        Tag::DomainError,
        Tag::RangeError,
        Tag::TimedOut,
        Tag::Aborted,
        Tag::NotOwner,
        Tag::NotAllowed,
        Tag::Canceled,
        Tag::InvalidParameters,
        Tag::PermissionError,
        Tag::IoError,
        Tag::ResourcesExhausted,
        Tag::OvsdbError,
    ];

    /// Returns the string in the `error` member.
    pub const fn name(self) -> &'static str {
        match self {
            Tag::SyntaxError => "syntax error",
            Tag::ConstraintViolation => "constraint violation",
            Tag::ReferentialIntegrityViolation => "referential integrity violation",
            Tag::DuplicateUuidName => "duplicate uuid-name",
            Tag::DuplicateUuid => "duplicate uuid",
            Tag::UnknownColumn => "unknown column",
            Tag::UnknownTable => "unknown table",
            Tag::UnknownFunction => "unknown function",
            Tag::UnknownMutator => "unknown mutator",
            Tag::UnknownDatabase => "unknown database",
            Tag::DatabaseNotAvailable => "database not available",
            Tag::DomainError => "domain error",
            Tag::RangeError => "range error",
            Tag::TimedOut => "timed out",
            Tag::Aborted => "aborted",
            Tag::NotOwner => "not owner",
            Tag::NotAllowed => "not allowed",
            Tag::Canceled => "canceled",
            Tag::InvalidParameters => "invalid parameters",
            Tag::PermissionError => "permission error",
            Tag::IoError => "I/O error",
            Tag::ResourcesExhausted => "resources exhausted",
            Tag::OvsdbError => "ovsdb error",
        }
    }

    /// Returns the tag with a name, or `None` if there is none.
    pub fn from_name(name: &str) -> Option<Tag> {
        Tag::ALL.into_iter().find(|tag| tag.name() == name)
    }
}

impl std::fmt::Display for Tag {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

impl std::error::Error for Tag {}

/// An error with the members of its JSON object.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}{tag}{}{}", between("syntax \"", .syntax, "\": "), between(": ", .details, ""), between(" (", .io_error, ")"))]
pub struct Error {
    /// The `error` member.
    pub tag: Tag,
    /// The `details` member.
    pub details: Option<String>,
    /// The `syntax` member: the canonical text of the invalid JSON.
    pub syntax: Option<String>,
    /// The `io-error` member: the operating system's error text.
    pub io_error: Option<String>,
}

/// Returns a text between two others, or nothing without the text.
fn between(before: &str, text: &Option<String>, after: &str) -> String {
    text.iter().flat_map(|text| [before, text, after]).collect()
}

/// Returns the first [`MAX_TEXT`] bytes of a longer text, and any other text as it is.
pub(crate) fn shortened(text: String) -> String {
    if text.len() > MAX_TEXT {
        format!("{}...", &text[..text.floor_char_boundary(MAX_TEXT)])
    } else {
        text
    }
}

impl Error {
    /// Creates an error without a `syntax` member.
    pub fn new(tag: Tag, details: impl Into<String>) -> Self {
        Error {
            tag,
            details: Some(shortened(details.into())),
            syntax: None,
            io_error: None,
        }
    }

    /// Creates an error that quotes the JSON text that caused it.
    pub fn about(json: Json<'_>, tag: Tag, details: impl Into<String>) -> Self {
        let syntax = match json.source().get(..=MAX_TEXT) {
            Some(beginning) => shortened(String::from_utf8_lossy(beginning).into_owned()),
            None => json.canonical(),
        };
        Error {
            syntax: Some(syntax),
            ..Error::new(tag, details)
        }
    }

    /// Creates a syntax error that quotes `json`.
    pub fn syntax(json: Json<'_>, details: impl Into<String>) -> Self {
        Error::about(json, Tag::SyntaxError, details)
    }

    pub fn constraint(details: impl Into<String>) -> Self {
        Error::new(Tag::ConstraintViolation, details)
    }

    /// Returns details and tag for display, without the quoted JSON.
    ///
    /// The JSON can be as long as a file, and can contain data that not every reader of the message may see.
    pub fn summary(&self) -> String {
        match &self.details {
            Some(details) => format!("{details} ({})", self.tag),
            None => self.tag.to_string(),
        }
    }

    /// Appends the error as a JSON object.
    pub fn write_json(&self, out: &mut Vec<u8>) {
        let mut object = write::ObjectWriter::open(out);
        for (name, value) in [
            ("details", self.details.as_deref()),
            ("error", Some(self.tag.name())),
            ("io-error", self.io_error.as_deref()),
            ("syntax", self.syntax.as_deref()),
        ] {
            if let Some(value) = value {
                write::string(object.member(name), value);
            }
        }
        object.close();
    }

    /// Returns the error as the text of a JSON object.
    pub fn to_json(&self) -> String {
        let mut out = Vec::new();
        self.write_json(&mut out);
        String::from_utf8(out).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::Document;

    #[test]
    fn all_tags_are_listed_in_order_with_their_names() {
        for (index, tag) in Tag::ALL.into_iter().enumerate() {
            assert_eq!(tag as usize, index);
            assert_eq!(Tag::from_name(tag.name()), Some(tag));
        }
        assert_eq!(Tag::from_name("no error"), None);
    }

    #[test]
    fn error_is_formatted_as_json_and_as_line() {
        let document = Document::parse("[1, 2]").expect("JSON");
        let error = Error::syntax(document.root(), "no \"good\"");
        assert_eq!(
            error.to_json(),
            r#"{"details":"no \"good\"","error":"syntax error","syntax":"[1,2]"}"#
        );
        assert_eq!(
            error.to_string(),
            r#"syntax "[1,2]": syntax error: no "good""#
        );
    }
}
