//! Tables that never truncate their content, for `status --all`.

use unicode_width::UnicodeWidthStr;

use super::{Cell, FOLD_INDENT, GAP, Line, Table, screen_width, total};
use crate::style::DIM;
use crate::wrap::wrap;

impl Table {
    /// Appends the table without cutting a cell. A row has one line if that fits, so that `grep` finds all of it.
    /// Otherwise the last columns follow below each row, after their headings. Blank cells become dashes. A table without
    /// rows is left out.
    pub fn write_uncut(mut self, out: &mut String, indent: usize) {
        let room = screen_width() - indent;
        let mut widths = self.full_widths();
        while widths.len() > 1 && total(&widths) > room {
            widths.pop();
        }
        let shown = widths.len();
        // A first column that is too wide by itself is wrapped.
        widths.iter_mut().for_each(|it| *it = room.min(*it));
        let rows = self.rows.iter();
        let rests: Vec<_> = rows
            .map(|row| self.rest(row, shown, indent + FOLD_INDENT))
            .collect();
        let cells = self.rows.iter_mut().flatten();
        for cell in cells.filter(|cell| cell.is_blank()) {
            *cell = Cell::new("-");
        }
        let mut texts = self.row_texts(&widths, indent).into_iter();
        out.extend(texts.next());
        out.extend(texts.zip(rests).map(|(first, rest)| first + &rest));
    }

    /// Returns the lines with the cells of a row after the first `shown` ones. Blank cells are left out.
    fn rest(&self, row: &[Cell], shown: usize, indent: usize) -> String {
        let mut line = Line::default();
        let cells = self.headings.iter().zip(row).skip(shown);
        for (heading, cell) in cells.filter(|(_, cell)| !cell.is_blank()) {
            let (text, label) = (cell.text(usize::MAX), heading.width() + 1);
            let next = indent.max(line.used + GAP);
            let start = if next + label + text.width() <= screen_width() {
                next
            } else {
                indent
            };
            line.put(start, heading, DIM);
            // Only one space follows the heading, which is less than the gap that `put` keeps.
            for (index, part) in wrap(&text, screen_width() - start - label)
                .iter()
                .enumerate()
            {
                match index {
                    0 => line.append(start + label, part, cell.style),
                    _ => line.put(start + label, part, cell.style),
                }
            }
        }
        line.finish()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::WIDTH;

    fn written(rows: &[[&str; 4]]) -> String {
        let rows = rows.iter().map(|row| row.map(Cell::escaped).to_vec());
        let mut out = String::new();
        Table::of(&["NAME", "EMPTY", "SOME", "LONG"], rows).write_uncut(&mut out, 2);
        anstream::adapter::strip_str(&out).to_string()
    }

    #[test]
    fn columns_that_do_not_fit_follow_their_row() {
        assert_eq!(written(&[]), "");
        assert_eq!(
            written(&[["a\u{1b}", "", "", "y"], ["b", "", "x", ""]]),
            "  NAME     SOME  LONG\n  a\\u{1b}  -     y\n  b        x     -\n"
        );
        let long = "w".repeat(75);
        assert_eq!(
            written(&[[&long, "", "x", "y"], ["b", "", "", ""]]),
            format!("  NAME\n  {long}\n    SOME x  LONG y\n  b\n")
        );
    }

    #[test]
    fn name_can_be_wider_than_a_format_width() {
        let shown = written(&[[&"x".repeat(70_000), "", "", "end"]]);
        assert_eq!(shown.matches('x').count(), 70_000);
    }

    proptest! {
        #[test]
        fn table_fits_and_loses_nothing(rows in prop::collection::vec(["[x区 ]{0,90}", "x{0,9}", "[x ]{0,40}", "x{0,200}"], 1..4)) {
            let cells = Vec::from_iter(rows.iter().map(|row| row.each_ref().map(String::as_str)));
            let shown = written(&cells);
            prop_assert!(shown.lines().all(|line| line.width() <= WIDTH), "{shown}");
            let count = |text: &str| text.matches(['x', '区']).count();
            prop_assert_eq!(count(&shown), count(&cells.concat().concat()));
        }
    }
}
