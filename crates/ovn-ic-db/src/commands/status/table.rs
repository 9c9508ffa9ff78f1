//! Formats tables with aligned columns.

use std::fmt::Write;

use anstyle::{AnsiColor, Style};

/// A cell of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cell {
    /// The text, in one line. Empty cells contain a dash.
    pub text: String,
    /// The colour on terminals.
    pub style: Style,
}

/// Style of healthy servers.
pub const GOOD: Style = AnsiColor::Green.on_default();
/// Style of issues that need attention.
pub const WARNING: Style = AnsiColor::Yellow.on_default();
/// Style of servers that do not reply.
pub const BAD: Style = AnsiColor::Red.on_default();
/// Style of headings.
pub const HEADING: Style = Style::new().bold();

impl Cell {
    /// Returns a cell without a style. An empty text becomes a dash.
    pub fn plain(text: impl Into<String>) -> Cell {
        Cell::styled(text, Style::new())
    }

    /// Returns a cell with a style. Control characters are escaped, as most texts come from servers.
    pub fn styled(text: impl Into<String>, style: Style) -> Cell {
        let text = ovsdb_util::text::line(&text.into()).into_owned();
        let text = if text.is_empty() {
            "-".to_owned()
        } else {
            text
        };
        Cell { text, style }
    }
}

/// Appends a table, indented by `indent` spaces. Columns are as wide as their longest cell. Empty columns are omitted,
/// except for the first one.
pub fn write_table(out: &mut String, indent: usize, headings: &[&str], lines: &[Vec<Cell>]) {
    let cell = |line: &Vec<Cell>, column: usize| line.get(column).cloned();
    let is_used = |column: &usize| {
        let mut cells = lines.iter().filter_map(|line| cell(line, *column));
        *column == 0 || cells.any(|cell| cell.text != "-")
    };
    let columns: Vec<usize> = (0..headings.len()).filter(is_used).collect();
    let headings: Vec<Cell> = headings
        .iter()
        .map(|heading| Cell::styled(*heading, HEADING))
        .collect();
    let width = |column: usize| {
        let cells = lines.iter().filter_map(|line| cell(line, column));
        let cells = cells.chain(headings.get(column).cloned());
        cells
            .map(|cell| cell.text.chars().count())
            .max()
            .unwrap_or(0)
    };
    let widths: Vec<usize> = columns.iter().map(|column| width(*column)).collect();
    for line in [&headings].into_iter().chain(lines) {
        let mut text = String::new();
        for (position, (column, width)) in columns.iter().zip(&widths).enumerate() {
            let Some(Cell { text: word, style }) = cell(line, *column) else {
                break;
            };
            let gap = match position + 1 < columns.len() {
                true => width.saturating_sub(word.chars().count()) + 2,
                false => 0,
            };
            let _ = write!(text, "{style}{word}{style:#}{:gap$}", "");
        }
        let _ = writeln!(out, "{:indent$}{}", "", text.trim_end());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_columns_are_omitted_and_control_characters_escaped() {
        let mut out = String::new();
        let lines = [
            vec![
                Cell::plain("tcp:a:1"),
                Cell::plain(""),
                Cell::styled("leader", GOOD),
            ],
            vec![Cell::plain("b\u{1b}[2J"), Cell::plain("-")],
        ];
        write_table(&mut out, 2, &["WHERE", "EMPTY", "ROLE"], &lines);
        let plain = anstream::adapter::strip_str(&out).to_string();
        assert_eq!(
            plain,
            "  WHERE       ROLE\n  tcp:a:1     leader\n  b\\u{1b}[2J\n"
        );
        assert!(out.contains("\u{1b}[32mleader\u{1b}[0m"), "{out:?}");
    }
}
