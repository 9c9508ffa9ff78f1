//! Natural sort order for names, in which `az2` precedes `az10`.

use std::cmp::Ordering;

/// Compares names. Numbers in them are compared as numbers.
pub fn compare_names(a: &str, b: &str) -> Ordering {
    let (mut rest_a, mut rest_b) = (a.as_bytes(), b.as_bytes());
    while let ([first_a, after_a @ ..], [first_b, after_b @ ..]) = (rest_a, rest_b) {
        let order = if first_a.is_ascii_digit() && first_b.is_ascii_digit() {
            let number_a = take_number(&mut rest_a);
            let number_b = take_number(&mut rest_b);
            let by_length = number_a.len().cmp(&number_b.len());
            by_length.then_with(|| number_a.cmp(number_b))
        } else {
            (rest_a, rest_b) = (after_a, after_b);
            // A number precedes other characters: `az10` comes before `az-new`.
            (!first_a.is_ascii_digit(), first_a).cmp(&(!first_b.is_ascii_digit(), first_b))
        };
        if order.is_ne() {
            return order;
        }
    }
    let by_rest = rest_a.len().cmp(&rest_b.len());
    // `az1` and `az01` are different names.
    by_rest.then_with(|| a.cmp(b))
}

/// Takes the digits from the beginning of a text, and returns them without leading zeros.
fn take_number<'a>(text: &mut &'a [u8]) -> &'a [u8] {
    let end = text.iter().position(|byte| !byte.is_ascii_digit());
    let (number, rest) = text.split_at(end.unwrap_or(text.len()));
    *text = rest;
    let zeros = number.iter().take_while(|byte| **byte == b'0').count();
    &number[zeros..]
}

/// A name that is ordered by [`compare_names`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OrderedName(pub String);

impl Ord for OrderedName {
    fn cmp(&self, other: &OrderedName) -> Ordering {
        compare_names(&self.0, &other.0)
    }
}

impl PartialOrd for OrderedName {
    fn partial_cmp(&self, other: &OrderedName) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_in_names_are_compared_as_numbers() {
        let expected = [
            "", "1", "az", "az01", "az1", "az1b", "az2", "az10", "az10-2", "az10-10", "b", "ü1",
            "ü2",
        ];
        let mut names = expected;
        names.reverse();
        names.sort_by(|a, b| compare_names(a, b));
        assert_eq!(names, expected);
    }
}
