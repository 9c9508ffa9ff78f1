//! Lists that name their first items, and count the others.

use crate::format::{count, more};
use crate::text::{Text, text};

/// How a list ends that has more items than it may name.
#[derive(Debug, Clone, Copy)]
pub enum Remainder<'a> {
    /// `a, b +2`. A complete list has only commas, too.
    Plus,
    /// `a, b and 2 more`, with this conjunction.
    More(&'a str),
    /// `a and 3 other zones`, with this plural. The count takes the place of the last name, so that it is never 1.
    Other(&'a str),
}

/// Joins at most `limit` items, and counts the others.
pub fn short_list(
    mut items: impl Iterator<Item = Text>,
    limit: usize,
    remainder: Remainder<'_>,
) -> Text {
    let mut shown: Vec<Text> = items.by_ref().take(limit).collect();
    // Counting would make a text of each hidden item, and there can be thousands.
    let hidden = match items.size_hint() {
        (least, Some(most)) if least == most => most,
        _ => items.count(),
    };
    match remainder {
        Remainder::Plus => {
            let list = shown
                .into_iter()
                .reduce(|list, item| text!("{}, {}", list, item));
            text!("{}{}", list.unwrap_or_default(), more(hidden))
        }
        Remainder::More(conjunction) => {
            if hidden > 0 {
                shown.push(text!("{} more", hidden));
            }
            Text::new().with_list(shown, conjunction)
        }
        Remainder::Other(plural) => {
            if hidden > 0 {
                shown.pop();
                shown.push(text!("{} other {}", count(hidden as u64 + 1), plural));
            }
            Text::new().with_list(shown, "and")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_beyond_the_limit_are_counted() {
        for (items, remainder, expected) in [
            ("", Remainder::Plus, ""),
            ("a b c", Remainder::Plus, "a, b, c"),
            ("a b c d", Remainder::Plus, "a, b, c +1"),
            ("a b c", Remainder::More("or"), "a, b or c"),
            ("a b c d", Remainder::More("or"), "a, b, c or 1 more"),
            ("a b c", Remainder::Other("zones"), "a, b and c"),
            (
                "a b c d",
                Remainder::Other("zones"),
                "a, b and 2 other zones",
            ),
        ] {
            let of_unknown_length = items.split_whitespace().map(Text::from);
            let all: Vec<Text> = of_unknown_length.clone().collect();
            assert_eq!(
                short_list(of_unknown_length, 3, remainder).to_string(),
                expected
            );
            assert_eq!(
                short_list(all.into_iter(), 3, remainder).to_string(),
                expected
            );
        }
    }
}
