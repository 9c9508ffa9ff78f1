//! Atoms: the elements of sets and maps (RFC 7047 section 3.1, `<atomic-type>`).

use std::cmp::Ordering;

use smol_str::SmolStr;
use uuid::Uuid;

use crate::json::{self, write};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum AtomicType {
    /// A 64-bit signed integer.
    Integer,
    /// A finite double.
    Real,
    Boolean,
    /// UTF-8 text without NUL.
    String,
    /// A UUID; a reference to a row if the type has a `refTable`.
    Uuid,
}

impl AtomicType {
    /// Returns the type with a name, or `None` if there is none.
    pub fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "integer" => AtomicType::Integer,
            "real" => AtomicType::Real,
            "boolean" => AtomicType::Boolean,
            "string" => AtomicType::String,
            "uuid" => AtomicType::Uuid,
            _ => return None,
        })
    }

    pub fn name(self) -> &'static str {
        match self {
            AtomicType::Integer => "integer",
            AtomicType::Real => "real",
            AtomicType::Boolean => "boolean",
            AtomicType::String => "string",
            AtomicType::Uuid => "uuid",
        }
    }

    #[inline]
    pub fn default_atom(self) -> Atom {
        match self {
            AtomicType::Integer => Atom::Integer(0),
            AtomicType::Real => Atom::Real(0.0),
            AtomicType::Boolean => Atom::Boolean(false),
            AtomicType::String => Atom::String(SmolStr::default()),
            AtomicType::Uuid => Atom::Uuid(Uuid::nil()),
        }
    }
}

#[derive(Debug, Clone)]
pub enum Atom {
    /// A 64-bit signed integer.
    Integer(i64),
    /// A finite double, never a negative zero.
    Real(f64),
    Boolean(bool),
    /// UTF-8 text without NUL. Up to 23 bytes are stored inline; clones share longer text.
    String(SmolStr),
    Uuid(Uuid),
}

impl Atom {
    pub fn atomic_type(&self) -> AtomicType {
        match self {
            Atom::Integer(_) => AtomicType::Integer,
            Atom::Real(_) => AtomicType::Real,
            Atom::Boolean(_) => AtomicType::Boolean,
            Atom::String(_) => AtomicType::String,
            Atom::Uuid(_) => AtomicType::Uuid,
        }
    }

    #[inline]
    pub fn string(text: &str) -> Atom {
        Atom::String(SmolStr::new(text))
    }

    /// Returns the UUID, or `None` for other types.
    pub fn as_uuid(&self) -> Option<Uuid> {
        match self {
            Atom::Uuid(uuid) => Some(*uuid),
            _ => None,
        }
    }

    /// Returns the text of a string, or `None` for other types.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Atom::String(text) => Some(text),
            _ => None,
        }
    }

    /// Appends the atom as JSON. Reals have 15 significant digits, or all digits if `exact_reals` is set.
    pub fn write_json(&self, out: &mut Vec<u8>, exact_reals: bool) {
        match self {
            Atom::Integer(integer) => write::integer(out, *integer),
            Atom::Real(real) if exact_reals => write::real_exactly(out, *real),
            Atom::Real(real) => write::real(out, *real),
            Atom::Boolean(boolean) => write::boolean(out, *boolean),
            Atom::String(text) => write::string(out, text),
            Atom::Uuid(uuid) => {
                out.extend_from_slice(b"[\"uuid\",");
                write::uuid(out, uuid);
                out.push(b']');
            }
        }
    }

    /// Appends the atom as text for error messages and command lines.
    pub fn write_text(&self, out: &mut String) {
        match self {
            Atom::Integer(integer) => out.push_str(&integer.to_string()),
            Atom::Real(real) => out.push_str(&json::format_real(*real)),
            Atom::Boolean(boolean) => out.push_str(if *boolean { "true" } else { "false" }),
            Atom::String(text) if needs_quotes(text) => {
                let mut quoted = Vec::new();
                write::string(&mut quoted, text);
                out.push_str(&String::from_utf8_lossy(&quoted));
            }
            Atom::String(text) => out.push_str(text),
            Atom::Uuid(uuid) => out.push_str(&uuid.to_string()),
        }
    }
}

/// Returns whether a string needs quotes, because it could be mistaken for an atom of another type otherwise.
fn needs_quotes(text: &str) -> bool {
    let mut bytes = text.bytes();
    let starts_like_id = bytes
        .next()
        .is_some_and(|b| b.is_ascii_alphabetic() || b == b'_');
    !starts_like_id
        || !bytes.all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-' | b'.'))
        || matches!(text, "true" | "false")
        || parse_uuid(text).is_some()
}

/// Parses a UUID. OVSDB accepts one notation: 8-4-4-4-12 hexadecimal digits.
pub fn parse_uuid(text: &str) -> Option<Uuid> {
    if text.len() != uuid::fmt::Hyphenated::LENGTH {
        return None;
    }
    Uuid::try_parse(text).ok()
}

impl Ord for Atom {
    /// Compares in OVSDB's order: numbers by value, strings and UUIDs by bytes.
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Atom::Integer(a), Atom::Integer(b)) => a.cmp(b),
            (Atom::Real(a), Atom::Real(b)) => a.total_cmp(b),
            (Atom::Boolean(a), Atom::Boolean(b)) => a.cmp(b),
            (Atom::String(a), Atom::String(b)) => a.cmp(b),
            (Atom::Uuid(a), Atom::Uuid(b)) => a.cmp(b),
            _ => (self.atomic_type() as u8).cmp(&(other.atomic_type() as u8)),
        }
    }
}

impl PartialOrd for Atom {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Atom {
    /// Compares without [`Ord::cmp`], which is slower: a `select` can compare every row of a table.
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Atom::Integer(a), Atom::Integer(b)) => a == b,
            (Atom::Real(a), Atom::Real(b)) => a.to_bits() == b.to_bits(),
            (Atom::Boolean(a), Atom::Boolean(b)) => a == b,
            (Atom::String(a), Atom::String(b)) => a == b,
            (Atom::Uuid(a), Atom::Uuid(b)) => a == b,
            _ => false,
        }
    }
}

impl Eq for Atom {}

impl std::hash::Hash for Atom {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        match self {
            Atom::Integer(integer) => integer.hash(state),
            Atom::Real(real) => real.to_bits().hash(state),
            Atom::Boolean(boolean) => boolean.hash(state),
            Atom::String(text) => text.hash(state),
            Atom::Uuid(uuid) => uuid.hash(state),
        }
    }
}
