//! Splits a line of a rules file into words, and removes the quotes that people put around values.

use super::stored::escape;

/// The double and the single quotes. Editors replace straight ones, so any quote closes another of its kind.
const QUOTES: [[char; 3]; 2] = [['"', '“', '”'], ['\'', '‘', '’']];

/// Returns the words before a comment, in the stored syntax. A quote only opens at the start of a word, a value or an
/// item, so an apostrophe within a name stays.
///
/// # Errors
/// If a quote is not closed.
pub(super) fn split(line: &str) -> Result<Vec<String>, String> {
    let mut words: Vec<String> = Vec::new();
    let mut rest = line.trim_start_matches('\u{feff}').trim_start();
    while !rest.is_empty() && !rest.starts_with('#') {
        let (mut word, mut is_value, mut may_open) = (String::new(), false, true);
        while let Some(next) = rest.chars().next().filter(|it| !it.is_whitespace()) {
            rest = &rest[next.len_utf8()..];
            match QUOTES
                .into_iter()
                .find(|kind| may_open && kind.contains(&next))
            {
                Some(kind) => {
                    let closed = rest.split_once(kind);
                    let (quoted, after) =
                        closed.ok_or_else(|| format!("the quote {next} is not closed"))?;
                    word += &without_spaces(quoted, is_value);
                    rest = after;
                }
                None => word.push(next),
            }
            may_open = next == ',' || (next == '=' && !is_value);
            is_value |= next == '=';
        }
        // People put spaces around the commas of a list. A word with `=` begins the next part, so it is never an item.
        match words.last_mut() {
            Some(list)
                if list.contains('=')
                    && !is_value
                    && (list.ends_with(',') || word.starts_with(',')) =>
            {
                *list += &word;
            }
            _ => words.push(word),
        }
        rest = rest.trim_start();
    }
    Ok(words)
}

/// Escapes the spaces of a quoted text. Those around the items of a value are dropped.
fn without_spaces(quoted: &str, is_value: bool) -> String {
    let items = quoted
        .split(',')
        .map(|it| if is_value { it.trim() } else { it });
    escape(&items.collect::<Vec<_>>().join(","), char::is_whitespace)
}

/// Escapes the quotes that belong to names, so that [`split`] keeps them.
pub(super) fn escape_quotes(text: &str) -> String {
    escape(text, |it| QUOTES.as_flattened().contains(&it))
}
