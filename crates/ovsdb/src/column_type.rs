//! Column types (RFC 7047 section 3.2, `<type>` and `<base-type>`).

use std::sync::Arc;

use crate::atom::{Atom, AtomicType};
use crate::datum::Datum;
use crate::error::Error;
use crate::ids::TableId;
use crate::json::format_real;

/// The effect of a reference on the row that it refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefType {
    /// The row must exist and cannot be deleted while it is referenced.
    Strong,
    /// The reference is removed when the row is deleted.
    Weak,
}

/// A restriction of a base type beyond its atomic type.
#[derive(Debug, Clone, PartialEq)]
pub enum Constraint {
    /// No restriction: a boolean, or a UUID that is not a reference.
    None,
    /// `minInteger` and `maxInteger`, inclusive.
    Integer {
        /// The minimum value.
        min: i64,
        /// The maximum value.
        max: i64,
    },
    /// `minReal` and `maxReal`, inclusive.
    Real {
        /// The minimum value.
        min: f64,
        /// The maximum value.
        max: f64,
    },
    /// `minLength` and `maxLength`, in characters.
    String {
        /// The minimum length.
        min: u32,
        /// The maximum length.
        max: u32,
    },
    /// `refTable` and `refType`.
    Reference {
        /// The name of the referenced table.
        table: Arc<str>,
        /// The referenced table, set after the whole schema has been parsed.
        id: TableId,
        /// Whether the reference is strong or weak.
        kind: RefType,
    },
}

/// The type of a set's elements or of a map's keys or values.
#[derive(Debug, Clone, PartialEq)]
pub struct BaseType {
    /// The atoms' type.
    pub atomic: AtomicType,
    /// The allowed values (`enum`), sorted; `None` if values are not enumerated.
    pub allowed: Option<Arc<[Atom]>>,
    /// The range, the length or the referenced table.
    pub constraint: Constraint,
}

impl BaseType {
    /// Creates a base type without constraints.
    pub fn plain(atomic: AtomicType) -> Self {
        let constraint = match atomic {
            AtomicType::Integer => Constraint::Integer {
                min: i64::MIN,
                max: i64::MAX,
            },
            AtomicType::Real => Constraint::Real {
                min: -f64::MAX,
                max: f64::MAX,
            },
            AtomicType::String => Constraint::String {
                min: 0,
                max: u32::MAX,
            },
            AtomicType::Boolean | AtomicType::Uuid => Constraint::None,
        };
        BaseType {
            atomic,
            allowed: None,
            constraint,
        }
    }

    /// Returns whether there are no constraints, so that a UUID is not a reference.
    pub fn is_plain(&self) -> bool {
        *self == BaseType::plain(self.atomic)
    }

    /// Returns the referenced table and the type of reference, or `None` if this is not a reference.
    pub fn reference(&self) -> Option<(TableId, RefType)> {
        match &self.constraint {
            Constraint::Reference { id, kind, .. } => Some((*id, *kind)),
            _ => None,
        }
    }

    /// Returns the referenced table, or `None` if this is not a strong reference.
    pub fn strong_reference(&self) -> Option<TableId> {
        match self.reference() {
            Some((table, RefType::Strong)) => Some(table),
            _ => None,
        }
    }

    /// Returns the referenced table, or `None` if this is not a weak reference.
    pub fn weak_reference(&self) -> Option<TableId> {
        match self.reference() {
            Some((table, RefType::Weak)) => Some(table),
            _ => None,
        }
    }

    /// Checks an atom against the constraints. References are checked only when a transaction commits.
    pub fn check(&self, atom: &Atom) -> Result<(), Error> {
        if let Some(allowed) = &self.allowed
            && allowed.binary_search(atom).is_err()
        {
            return Err(not_allowed(atom, allowed));
        }
        match (&self.constraint, atom) {
            (Constraint::Integer { min, max }, Atom::Integer(value)) => {
                let bounds = (*min != i64::MIN, *max != i64::MAX);
                check_range(value >= min && value <= max, bounds, || {
                    [value.to_string(), min.to_string(), max.to_string()]
                })
            }
            (Constraint::Real { min, max }, Atom::Real(value)) => {
                let bounds = (*min != -f64::MAX, *max != f64::MAX);
                check_range(value >= min && value <= max, bounds, || {
                    [format_real(*value), format_real(*min), format_real(*max)]
                })
            }
            (Constraint::String { min, max }, Atom::String(text)) => check_length(text, *min, *max),
            _ => Ok(()),
        }
    }
}

fn not_allowed(atom: &Atom, allowed: &Arc<[Atom]>) -> Error {
    let mut actual = String::new();
    atom.write_text(&mut actual);
    let choices = Datum::from_sorted_atoms(allowed.to_vec()).to_text(&ColumnType {
        key: BaseType::plain(atom.atomic_type()),
        value: None,
        min: 1,
        max: u32::MAX,
    });
    Error::constraint(format!(
        "{actual} is not one of the allowed values ({choices})"
    ))
}

fn check_range(
    inside: bool,
    (has_min, has_max): (bool, bool),
    texts: impl FnOnce() -> [String; 3],
) -> Result<(), Error> {
    if inside {
        return Ok(());
    }
    let [value, min, max] = texts();
    Err(Error::constraint(match (has_min, has_max) {
        (true, true) => format!("{value} is not in the valid range {min} to {max} (inclusive)"),
        (true, false) => format!("{value} is less than minimum allowed value {min}"),
        (false, _) => format!("{value} is greater than maximum allowed value {max}"),
    }))
}

fn check_length(text: &str, min: u32, max: u32) -> Result<(), Error> {
    if min == 0 && text.len() <= max as usize {
        return Ok(());
    }
    let length = text.chars().count();
    if length < min as usize {
        return Err(Error::constraint(format!(
            "\"{text}\" length {length} is less than minimum allowed length {min}"
        )));
    }
    if length > max as usize {
        return Err(Error::constraint(format!(
            "\"{text}\" length {length} is greater than maximum allowed length {max}"
        )));
    }
    Ok(())
}

/// The type of a column: a scalar, a set or a map, with limits on the number of elements.
#[derive(Debug, Clone, PartialEq)]
pub struct ColumnType {
    /// The type of elements or keys.
    pub key: BaseType,
    /// The type of a map's values; `None` for scalars and sets.
    pub value: Option<BaseType>,
    /// The minimum number of elements: 0 or 1.
    pub min: u32,
    /// The maximum number of elements; `u32::MAX` means "unlimited".
    pub max: u32,
}

impl ColumnType {
    /// Creates a scalar type without constraints.
    pub fn scalar(atomic: AtomicType) -> Self {
        ColumnType {
            key: BaseType::plain(atomic),
            value: None,
            min: 1,
            max: 1,
        }
    }

    pub fn is_map(&self) -> bool {
        self.value.is_some()
    }

    /// Returns whether values consist of exactly one atom.
    pub fn is_scalar(&self) -> bool {
        self.value.is_none() && self.min == 1 && self.max == 1
    }

    /// Returns whether values are sets of at most one atom.
    pub fn is_optional_scalar(&self) -> bool {
        self.value.is_none() && self.min == 0 && self.max == 1
    }

    /// Returns whether this is neither a scalar nor a map.
    pub fn is_set(&self) -> bool {
        self.value.is_none() && (self.min != 1 || self.max != 1)
    }

    /// Returns whether values can have several elements, so that a difference lists the changed elements.
    pub fn is_composite(&self) -> bool {
        self.max > 1
    }

    /// Returns the types of keys and, for a map, of values.
    pub fn bases(&self) -> impl Iterator<Item = &BaseType> {
        std::iter::once(&self.key).chain(self.value.as_ref())
    }

    /// Returns the value of a column that an insert leaves out.
    #[inline]
    pub fn default_datum(&self) -> Datum {
        if self.min == 0 {
            return Datum::Empty;
        }
        let key = self.key.atomic.default_atom();
        match &self.value {
            None => Datum::One(key),
            Some(value) => Datum::Map(Arc::new([(key, value.atomic.default_atom())])),
        }
    }

    /// Returns a description for error texts.
    pub fn to_english(&self) -> String {
        let key = self.key.atomic.name();
        if self.is_scalar() {
            return key.into();
        }
        let class = if self.is_map() { "map" } else { "set" };
        let count = match (self.min, self.max) {
            (0, u32::MAX) => " of".to_owned(),
            (min, u32::MAX) => format!(" of {min} or more"),
            (0, max) => format!(" of up to {max}"),
            (min, max) => format!(" of {min} to {max}"),
        };
        match &self.value {
            None => format!("{class}{count} {key}s"),
            Some(value) => format!("{class}{count} ({key}, {}) pairs", value.atomic.name()),
        }
    }
}
