//! Datums: the values of columns (RFC 7047 section 5.1, `<value>`).

use std::sync::Arc;

use crate::atom::Atom;

/// A set or map of atoms. It is small and cheap to clone.
///
/// Each value has exactly one representation, so that equality can be derived: an empty set or map is always
/// [`Datum::Empty`], and a set of one element is always [`Datum::One`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub enum Datum {
    /// An empty set or map.
    #[default]
    Empty,
    /// A scalar, or a set of one element.
    One(Atom),
    /// A set of two or more elements, sorted.
    Set(Arc<[Atom]>),
    /// A map of one or more pairs, sorted by key.
    Map(Arc<[(Atom, Atom)]>),
}

impl Datum {
    /// Returns the number of elements or pairs.
    pub fn len(&self) -> usize {
        match self {
            Datum::Empty => 0,
            Datum::One(_) => 1,
            Datum::Set(atoms) => atoms.len(),
            Datum::Map(pairs) => pairs.len(),
        }
    }

    /// Returns whether there are no elements.
    pub fn is_empty(&self) -> bool {
        matches!(self, Datum::Empty)
    }

    /// Returns the elements of a set; none for a map.
    pub fn atoms(&self) -> &[Atom] {
        match self {
            Datum::Empty | Datum::Map(_) => &[],
            Datum::One(atom) => std::slice::from_ref(atom),
            Datum::Set(atoms) => atoms,
        }
    }

    /// Returns the pairs of a map; none for a set.
    pub fn pairs(&self) -> &[(Atom, Atom)] {
        match self {
            Datum::Map(pairs) => pairs,
            _ => &[],
        }
    }

    /// Returns the keys and values of a map, or the elements of a set, each with `None`.
    pub fn elements(&self) -> impl Iterator<Item = (&Atom, Option<&Atom>)> {
        let pairs = self.pairs().iter().map(|(key, value)| (key, Some(value)));
        self.atoms().iter().map(|atom| (atom, None)).chain(pairs)
    }

    /// Returns the keys of a map, or the elements of a set.
    pub fn keys(&self) -> impl Iterator<Item = &Atom> {
        self.elements().map(|(key, _)| key)
    }

    /// Creates a set from atoms, which must be sorted and distinct.
    pub fn from_sorted_atoms(mut atoms: Vec<Atom>) -> Datum {
        match atoms.len() {
            0 => Datum::Empty,
            1 => atoms.pop().map_or(Datum::Empty, Datum::One),
            _ => Datum::Set(Arc::from(atoms)),
        }
    }

    /// Creates a map from pairs, which must be sorted and have distinct keys.
    pub fn from_sorted_pairs(pairs: Vec<(Atom, Atom)>) -> Datum {
        if pairs.is_empty() {
            return Datum::Empty;
        }
        Datum::Map(Arc::from(pairs))
    }

    /// Creates a set from atoms in any order. Duplicates are dropped.
    pub fn set(atoms: impl IntoIterator<Item = Atom>) -> Datum {
        let mut atoms: Vec<_> = atoms.into_iter().collect();
        atoms.sort_unstable();
        atoms.dedup();
        Datum::from_sorted_atoms(atoms)
    }

    /// Creates a map from pairs in any order. Of pairs with the same key, the first one is kept.
    pub fn map(pairs: impl IntoIterator<Item = (Atom, Atom)>) -> Datum {
        let mut pairs: Vec<_> = pairs.into_iter().collect();
        pairs.sort_by(|a, b| a.0.cmp(&b.0));
        pairs.dedup_by(|later, earlier| later.0 == earlier.0);
        Datum::from_sorted_pairs(pairs)
    }

    /// Creates a scalar string.
    pub fn string(text: &str) -> Datum {
        Datum::One(Atom::string(text))
    }

    /// Returns the value of a key in a map of strings.
    pub fn map_value(&self, key: &str) -> Option<&str> {
        self.pairs()
            .iter()
            .find(|(k, _)| k.as_str() == Some(key))
            .and_then(|(_, value)| value.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Size matters, as a database has one datum per row and column.
    #[test]
    fn atom_and_datum_take_24_bytes() {
        assert_eq!(size_of::<Atom>(), 24);
        assert_eq!(size_of::<Datum>(), 24);
    }
}
