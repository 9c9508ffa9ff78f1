//! Breaks texts into lines.

use std::fmt::Write;

use anstyle::Style;
use ic_view::format::split_at_columns;
use unicode_width::UnicodeWidthStr;

use crate::names::isolate_lines;
use crate::style::{PLAIN, paint};
use crate::width;

/// Returns a text as lines of at most [`width()`] columns, each with a line feed.
pub fn paragraph(text: &str) -> String {
    let mut out = String::new();
    write_paragraph(&mut out, text, PLAIN);
    out
}

/// Appends a text as lines of at most [`width()`] columns.
pub fn write_paragraph(out: &mut String, text: &str, style: Style) {
    for line in wrap(text, width()) {
        let _ = writeln!(out, "{}", paint(&line, style));
    }
}

/// Appends a text after `label`, which begins the first line. The others are indented by as much.
pub fn write_item(out: &mut String, label: &str, text: &str) {
    write_styled_item(out, (label, PLAIN), (text, PLAIN));
}

/// Appends a text after a label like `write_item`, each in its style.
pub fn write_styled_item(
    out: &mut String,
    (label, label_style): (&str, Style),
    (text, style): (&str, Style),
) {
    let indent = label.width();
    let mut start = paint(label, label_style);
    for line in wrap(text, width().saturating_sub(indent)) {
        let _ = writeln!(out, "{start}{}", paint(&line, style));
        start = " ".repeat(indent);
    }
}

/// Breaks a text at its spaces into lines of at most `columns`. Longer words are broken, too. There is always a line.
pub fn wrap(text: &str, columns: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let (mut line, mut used) = (String::new(), 0);
    for mut word in text.split(' ').filter(|word| !word.is_empty()) {
        let mut width = word.width();
        if !line.is_empty() && used + 1 + width > columns {
            lines.push(std::mem::take(&mut line));
            used = 0;
        }
        if width > columns {
            // A very narrow line has no room for any character.
            while let (start, rest) = split_at_columns(word, columns)
                && !start.is_empty()
                && !rest.is_empty()
            {
                lines.push(start.to_owned());
                word = rest;
            }
            width = word.width();
        }
        if !line.is_empty() {
            line.push(' ');
            used += 1;
        }
        line.push_str(word);
        used += width;
    }
    lines.push(line);
    isolate_lines(&mut lines);
    lines
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn lines_are_as_long_as_possible() {
        assert_eq!(wrap("one two  three", 7), ["one two", "three"]);
        assert_eq!(
            wrap("a 可用区可用区 b", 5),
            ["a", "可用", "区可", "用区", "b"]
        );
        assert_eq!(wrap("", 7), [""]);
        assert_eq!(wrap("\u{301} abc", 2), ["\u{301}", "ab", "c"]);
    }

    #[test]
    fn very_long_word_fills_its_lines() {
        let lines = wrap(&("x".repeat(640_001) + " y"), 80);
        assert_eq!((lines.len(), lines[8000].as_str()), (8001, "x y"));
    }

    proptest! {
        #[test]
        fn no_word_is_lost(text in "(\\PC{0,20} ?){0,6}", columns in 2_usize..30) {
            let lines = wrap(&text, columns);
            prop_assert!(lines.iter().all(|line| line.width() <= columns), "{lines:?}");
            let letters = |text: &str| text.replace(' ', "");
            prop_assert_eq!(letters(&lines.concat()), letters(&text));
        }
    }
}
