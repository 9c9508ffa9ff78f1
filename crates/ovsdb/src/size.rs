//! Estimates the sizes of values, in memory and as JSON. An estimate costs at most one pass over the value.

use crate::atom::Atom;
use crate::condition::{Clause, Condition};
use crate::datum::Datum;
use crate::json::write;

/// Length up to which a string needs no allocation, in bytes.
const INLINE_STRING: usize = 23;
/// Size of the reference counts of a shared allocation, in bytes.
const ARC_HEADER: usize = 16;
/// Length of a UUID as JSON with a comma, in bytes.
const UUID_TEXT: usize = 46;
/// Smallest length that an atom counts for as JSON, in bytes. Its reader needs about as much for the index of the text.
const MIN_ATOM_TEXT: usize = 16;

impl Atom {
    #[inline]
    fn heap_size(&self) -> usize {
        match self {
            Atom::String(text) if text.len() > INLINE_STRING => ARC_HEADER + text.len(),
            _ => 0,
        }
    }

    /// Returns the approximate length as JSON in bytes.
    pub fn text_size(&self) -> usize {
        match self {
            Atom::String(text) => write::string_length(text).max(MIN_ATOM_TEXT),
            Atom::Uuid(_) => UUID_TEXT,
            _ => MIN_ATOM_TEXT,
        }
    }
}

impl Datum {
    /// Returns the size of the value's allocations in bytes, as if no other value shared them.
    #[inline]
    pub fn heap_size(&self) -> usize {
        match self {
            Datum::Empty => 0,
            Datum::One(atom) => atom.heap_size(),
            Datum::Set(_) | Datum::Map(_) => self.heap_size_of_elements(),
        }
    }

    fn heap_size_of_elements(&self) -> usize {
        let (atoms, pairs) = (self.atoms(), self.pairs());
        let of_atoms: usize = match atoms.first() {
            Some(Atom::String(_)) => atoms.iter().map(Atom::heap_size).sum(),
            // A UUID in a set is usually a reference, which has an entry in an index as well.
            Some(Atom::Uuid(_)) => size_of_val(atoms),
            _ => 0,
        };
        let of_pairs = pairs.iter().map(|(k, v)| k.heap_size() + v.heap_size());
        ARC_HEADER + size_of_val(atoms) + size_of_val(pairs) + of_atoms + of_pairs.sum::<usize>()
    }

    /// Returns the approximate length as JSON in bytes.
    pub fn text_size(&self) -> usize {
        let atoms = self.atoms().iter().map(Atom::text_size);
        let pairs = self.pairs().iter();
        let pairs = pairs.map(|(key, value)| key.text_size() + value.text_size());
        atoms.sum::<usize>() + pairs.sum::<usize>()
    }
}

impl Condition {
    /// Returns the size of the condition's allocations in bytes.
    pub fn heap_size(&self) -> usize {
        let values = self.clauses.iter().map(|clause| match clause {
            Clause::Constant(_) => 0,
            Clause::Compare { value, .. } => value.heap_size(),
        });
        self.clauses.capacity() * size_of::<Clause>() + values.sum::<usize>()
    }
}
