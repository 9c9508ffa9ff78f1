//! Operations on sets and maps: inclusion, union, subtraction, differences and order.

use std::cmp::Ordering;

use crate::atom::Atom;
use crate::column_type::ColumnType;
use crate::datum::Datum;

/// An item of two merged lists, by the lists that contain it.
enum Side<'a, T> {
    Left(&'a T),
    Right(&'a T),
    Both(&'a T, &'a T),
}

/// Calls `visit` for each item of two sorted lists, in order. Items that compare as equal are visited together.
fn merge<'a, T>(
    left: &'a [T],
    right: &'a [T],
    compare: impl Fn(&T, &T) -> Ordering,
    mut visit: impl FnMut(Side<'a, T>),
) {
    let (mut i, mut j) = (0, 0);
    while i < left.len() && j < right.len() {
        match compare(&left[i], &right[j]) {
            Ordering::Less => {
                visit(Side::Left(&left[i]));
                i += 1;
            }
            Ordering::Greater => {
                visit(Side::Right(&right[j]));
                j += 1;
            }
            Ordering::Equal => {
                visit(Side::Both(&left[i], &right[j]));
                i += 1;
                j += 1;
            }
        }
    }
    left[i..].iter().for_each(|item| visit(Side::Left(item)));
    right[j..].iter().for_each(|item| visit(Side::Right(item)));
}

fn by_key(a: &(Atom, Atom), b: &(Atom, Atom)) -> Ordering {
    a.0.cmp(&b.0)
}

impl Datum {
    /// Returns whether `self` contains every element (of a map: every pair) of `other`.
    pub fn includes(&self, other: &Datum) -> bool {
        other.len() <= self.len()
            && other.atoms().iter().all(|atom| self.has_atom(atom))
            && other.pairs().iter().all(|(k, v)| self.has_pair(k, v))
    }

    /// Returns whether `self` contains no element (of a map: no pair) of `other`.
    pub fn excludes(&self, other: &Datum) -> bool {
        !other.atoms().iter().any(|atom| self.has_atom(atom))
            && !other.pairs().iter().any(|(k, v)| self.has_pair(k, v))
    }

    fn has_atom(&self, atom: &Atom) -> bool {
        self.atoms().binary_search(atom).is_ok()
    }

    fn has_pair(&self, key: &Atom, value: &Atom) -> bool {
        let found = self.pairs().binary_search_by(|pair| pair.0.cmp(key));
        found.is_ok_and(|index| self.pairs()[index].1 == *value)
    }

    /// Returns the union. If two maps have the same key, the value in `self` is kept.
    pub fn union(&self, other: &Datum) -> Datum {
        if other.is_empty() {
            return self.clone();
        }
        if matches!(self, Datum::Map(_)) || matches!(other, Datum::Map(_)) {
            let mut pairs = Vec::with_capacity(self.len() + other.len());
            merge(self.pairs(), other.pairs(), by_key, |side| match side {
                Side::Left(pair) | Side::Right(pair) | Side::Both(pair, _) => {
                    pairs.push(pair.clone());
                }
            });
            return Datum::from_sorted_pairs(pairs);
        }
        let mut atoms = Vec::with_capacity(self.len() + other.len());
        merge(self.atoms(), other.atoms(), Atom::cmp, |side| match side {
            Side::Left(atom) | Side::Right(atom) | Side::Both(atom, _) => atoms.push(atom.clone()),
        });
        Datum::from_sorted_atoms(atoms)
    }

    /// Returns `self` without the elements of `other`.
    ///
    /// From a map, a set removes the pairs with its keys, and a map removes the pairs that are equal.
    pub fn subtract(&self, other: &Datum) -> Datum {
        if other.is_empty() {
            return self.clone();
        }
        self.retain(|key, value| {
            !other.has_atom(key) && value.is_none_or(|value| !other.has_pair(key, value))
        })
    }

    /// Returns the difference between two values of a column, as monitors and files use it (ovsdb-server(7),
    /// "Update2 Notification").
    ///
    /// The difference contains the elements that were added or removed. For a map, it also contains pairs whose value
    /// changed, with the new value. For a type of at most one element, it is the new value.
    pub fn diff(old: &Datum, new: &Datum, column_type: &ColumnType) -> Datum {
        if !column_type.is_composite() {
            return new.clone();
        }
        if column_type.is_map() {
            let mut pairs = Vec::new();
            merge(old.pairs(), new.pairs(), by_key, |side| match side {
                Side::Left(pair) | Side::Right(pair) => pairs.push(pair.clone()),
                Side::Both(before, after) if before.1 != after.1 => pairs.push(after.clone()),
                Side::Both(..) => {}
            });
            return Datum::from_sorted_pairs(pairs);
        }
        let mut atoms = Vec::new();
        merge(old.atoms(), new.atoms(), Atom::cmp, |side| match side {
            Side::Left(atom) | Side::Right(atom) => atoms.push(atom.clone()),
            Side::Both(..) => {}
        });
        Datum::from_sorted_atoms(atoms)
    }

    /// Returns the value that results from applying a difference to `self`.
    ///
    /// This inverse of [`Datum::diff`] is the same function: it removes the elements that are on both sides, adds
    /// those that are only in `diff`, and replaces values of a map.
    pub fn apply_diff(&self, diff: &Datum, column_type: &ColumnType) -> Datum {
        Datum::diff(self, diff, column_type)
    }

    /// Calls `removed` for each element that is only in `old`, and `added` for each that is only in `new`.
    ///
    /// The arguments are a map's key and value, or a set's element and `None`. A pair whose value changed counts as
    /// removed and added.
    pub fn compare<'a>(
        old: &'a Datum,
        new: &'a Datum,
        mut removed: impl FnMut(&'a Atom, Option<&'a Atom>),
        mut added: impl FnMut(&'a Atom, Option<&'a Atom>),
    ) {
        merge(old.atoms(), new.atoms(), Atom::cmp, |side| match side {
            Side::Left(atom) => removed(atom, None),
            Side::Right(atom) => added(atom, None),
            Side::Both(..) => {}
        });
        let whole = |a: &(Atom, Atom), b: &(Atom, Atom)| a.cmp(b);
        merge(old.pairs(), new.pairs(), whole, |side| match side {
            Side::Left((key, value)) => removed(key, Some(value)),
            Side::Right((key, value)) => added(key, Some(value)),
            Side::Both(..) => {}
        });
    }

    /// Returns the elements (of a map: the pairs) for which `keep` returns true.
    pub fn retain(&self, keep: impl Fn(&Atom, Option<&Atom>) -> bool) -> Datum {
        if let Datum::Map(pairs) = self {
            let kept = pairs.iter().filter(|(key, value)| keep(key, Some(value)));
            return Datum::from_sorted_pairs(kept.cloned().collect());
        }
        let kept = self.atoms().iter().filter(|atom| keep(atom, None));
        Datum::from_sorted_atoms(kept.cloned().collect())
    }

    /// Compares in OVSDB's order: by number of elements, then by keys, then by values.
    pub fn compare_order(&self, other: &Datum) -> Ordering {
        self.len()
            .cmp(&other.len())
            .then_with(|| self.keys().cmp(other.keys()))
            .then_with(|| self.pairs().cmp(other.pairs()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::atom::AtomicType;
    use crate::column_type::BaseType;
    use proptest::prelude::*;

    fn set() -> impl Strategy<Value = Datum> {
        proptest::collection::vec(0i64..8, 0..6)
            .prop_map(|atoms| Datum::set(atoms.into_iter().map(Atom::Integer)))
    }

    fn map() -> impl Strategy<Value = Datum> {
        proptest::collection::vec((0i64..6, 0i64..3), 0..6).prop_map(|pairs| {
            Datum::map(
                pairs
                    .into_iter()
                    .map(|(k, v)| (Atom::Integer(k), Atom::Integer(v))),
            )
        })
    }

    fn unlimited(is_map: bool) -> ColumnType {
        let integer = BaseType::plain(AtomicType::Integer);
        ColumnType {
            key: integer.clone(),
            value: is_map.then_some(integer),
            min: 0,
            max: u32::MAX,
        }
    }

    proptest! {
        #[test]
        fn applied_diff_of_sets_gives_new_value(a in set(), b in set()) {
            let diff = Datum::diff(&a, &b, &unlimited(false));
            prop_assert_eq!(a.apply_diff(&diff, &unlimited(false)), b);
        }

        #[test]
        fn applied_diff_of_maps_gives_new_value(a in map(), b in map()) {
            let diff = Datum::diff(&a, &b, &unlimited(true));
            prop_assert_eq!(a.apply_diff(&diff, &unlimited(true)), b);
        }

        #[test]
        fn union_includes_both_sets_and_difference_excludes_subtrahend(a in set(), b in set()) {
            prop_assert!(a.union(&b).includes(&a) && a.union(&b).includes(&b));
            prop_assert!(a.subtract(&b).excludes(&b) && a.includes(&a.subtract(&b)));
        }

        #[test]
        fn union_of_maps_keeps_values_of_first_map(a in map(), b in map()) {
            prop_assert!(a.union(&b).includes(&a));
            prop_assert!(a.subtract(&b).excludes(&b));
        }
    }
}
