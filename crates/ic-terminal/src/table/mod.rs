//! Tables with columns that are as wide as their content.

mod uncut;

use std::fmt::Write;
use std::ops::Range;

use anstyle::Style;
use ic_view::format::{cut, cut_name, more};
use unicode_width::UnicodeWidthStr;

use crate::names::isolate_lines;
use crate::style::{DIM, PLAIN, paint};
use crate::wrap::wrap;
use crate::{WIDTH, width as screen_width};

/// Spaces between columns.
const GAP: usize = 2;
/// What stands between the items of a list.
const SEPARATOR: &str = ", ";
/// The last column is wrapped if it does not fit, but not below this width.
const LEAST_LAST: usize = 15;
/// Indentation of the columns that continue a row on another line.
const FOLD_INDENT: usize = 2;

/// A cell: a text, or a list that can be shortened.
#[derive(Debug, Clone)]
pub struct Cell {
    items: Vec<String>,
    /// How many items the list has beyond `items`.
    hidden: usize,
    style: Style,
    /// Whether the text is a name, which keeps its end when it is cut.
    is_name: bool,
}

impl Cell {
    /// Returns a cell with a text in one line, which contains no escape sequences.
    pub fn new(text: impl Into<String>) -> Cell {
        Cell::styled(text, PLAIN)
    }

    /// Returns a cell with a coloured text.
    pub fn styled(text: impl Into<String>, style: Style) -> Cell {
        Cell {
            items: vec![text.into()],
            hidden: 0,
            style,
            is_name: false,
        }
    }

    /// Returns a cell with a name as [`crate::names::name`] shows it.
    pub fn name(name: &str) -> Cell {
        Cell {
            is_name: true,
            ..Cell::new(crate::names::name(name))
        }
    }

    /// Returns a cell with a text of another program, which may contain anything.
    pub fn escaped(text: &str) -> Cell {
        Cell::new(ovsdb_util::text::line(text))
    }

    pub fn with_style(self, style: Style) -> Cell {
        Cell { style, ..self }
    }

    /// Returns a cell with a list, followed by the number of items that are left out. An empty list is a dash.
    pub fn list(items: Vec<String>, hidden: usize) -> Cell {
        if items.is_empty() {
            Cell::new("-")
        } else {
            Cell {
                items,
                hidden,
                style: PLAIN,
                is_name: false,
            }
        }
    }

    /// Returns the text in at most `columns`. A list loses its last items, and a text its end.
    fn text(&self, columns: usize) -> String {
        let (mut count, mut used) = (0, 0);
        let mut rest = String::new();
        for (index, item) in self.items.iter().enumerate() {
            let hidden = more(self.hidden + self.items.len() - index - 1);
            used += item.width() + if index > 0 { SEPARATOR.len() } else { 0 };
            // Without its last item, a list also has no sign that something is left out.
            if count == 0 || used + hidden.width() <= columns {
                (count, rest) = (index + 1, hidden);
            }
        }
        let text = self.items.get(..count).unwrap_or_default().join(SEPARATOR);
        let cut = if self.is_name { cut_name } else { cut };
        let mut text = [cut(&text, columns.saturating_sub(rest.width()))];
        isolate_lines(&mut text);
        text.concat() + &rest
    }

    fn is_blank(&self) -> bool {
        self.items.iter().all(String::is_empty)
    }
}

/// A table. Columns without any content are left out.
#[derive(Debug, Default)]
pub struct Table {
    headings: Vec<String>,
    rows: Vec<Vec<Cell>>,
    /// Columns that can be cut if the table is too wide, and their least width. The first one is cut first.
    flexible: Vec<(usize, usize)>,
}

impl Table {
    /// Creates a table. If all headings are empty, it has no line for them.
    pub fn new(headings: &[&str]) -> Table {
        Table {
            headings: headings
                .iter()
                .map(|heading| (*heading).to_owned())
                .collect(),
            ..Table::default()
        }
    }

    /// Creates a table with its rows.
    pub fn of(headings: &[&str], rows: impl Iterator<Item = Vec<Cell>>) -> Table {
        Table {
            rows: rows.collect(),
            ..Table::new(headings)
        }
    }

    /// Sets which columns can be cut if the table is too wide, and their least width. The first one is cut first.
    pub fn flexible(mut self, columns: &[(usize, usize)]) -> Table {
        self.flexible = columns.to_vec();
        self
    }

    pub fn row(&mut self, cells: Vec<Cell>) {
        self.rows.push(cells);
    }

    /// Returns the width that the table has if nothing is cut.
    pub fn width(&self) -> usize {
        total(&self.full_widths())
    }

    /// Appends the table to a text. In a narrow terminal, the columns that do not fit continue each row below it.
    pub fn write(&self, out: &mut String) {
        out.extend(self.folded_rows(0));
    }

    /// Appends the table like [`Table::write`], with the lines of a note below each row.
    pub fn write_with_notes(&self, out: &mut String, notes: impl Iterator<Item = String>) {
        let notes = std::iter::once(String::new()).chain(notes);
        let rows = self.folded_rows(0).into_iter().zip(notes);
        out.extend(rows.map(|(row, note)| row + &note));
    }

    /// Returns the lines of the headings, and those of each row.
    fn folded_rows(&self, indent: usize) -> Vec<String> {
        let room = screen_width() - indent;
        let columns = self.headings.len();
        let fits = total(&self.cut_widths(room)) <= room;
        // Without headings, nothing would say what the second line of a row is.
        if screen_width() == WIDTH || !self.has_headings() || columns < 2 || fits {
            let mut widths = self.cut_widths(room);
            // What is too wide in the first column gets a line of its own.
            let excess = total(&widths).saturating_sub(room);
            if let Some(first) = widths.first_mut() {
                *first = first.saturating_sub(excess);
            }
            return self.row_texts(&widths, indent);
        }
        let mut splits = (2..columns).rev();
        let split = splits.find(|split| self.columns(0..*split).width() <= room);
        let split = split.unwrap_or(1);
        let first = self.columns(0..split).folded_rows(indent);
        let rest = self.columns(split..columns).folded_rows(FOLD_INDENT);
        let rows = first.into_iter().zip(rest);
        rows.map(|(first, rest)| first + &rest).collect()
    }

    /// Returns a table with some of the columns.
    fn columns(&self, range: Range<usize>) -> Table {
        fn part<T: Clone>(all: &[T], range: &Range<usize>) -> Vec<T> {
            let first = all.iter().take(range.end);
            first.skip(range.start).cloned().collect()
        }
        let flexible = self.flexible.iter().filter(|(it, _)| range.contains(it));
        Table {
            headings: part(&self.headings, &range),
            rows: self.rows.iter().map(|row| part(row, &range)).collect(),
            flexible: flexible
                .map(|(column, least)| (column - range.start, *least))
                .collect(),
        }
    }

    /// Returns the widths of the columns after the flexible ones and the last one have given way for `room`.
    fn cut_widths(&self, room: usize) -> Vec<usize> {
        let mut widths = self.full_widths();
        for (column, least) in &self.flexible {
            let excess = total(&widths).saturating_sub(room);
            if excess > 0
                && let Some(width) = widths.get(*column).copied()
            {
                let most = width.saturating_sub(excess).max(*least);
                widths[*column] = self.column_width(*column, most);
            }
        }
        let excess = total(&widths).saturating_sub(room);
        if let Some(last) = widths.last_mut() {
            *last = last.saturating_sub(excess).max(LEAST_LAST.min(*last));
        }
        widths
    }

    fn has_headings(&self) -> bool {
        self.headings.iter().any(|heading| !heading.is_empty())
    }

    /// Returns the lines of the headings, and those of each row. A row without any text has none.
    fn row_texts(&self, widths: &[usize], indent: usize) -> Vec<String> {
        let headings = self.headings.iter().map(|text| Cell::styled(text, DIM));
        let mut texts = vec![row_text(&Vec::from_iter(headings), widths, indent, true)];
        let can_cut_first = self.flexible.iter().any(|(column, _)| *column == 0);
        let rows = self.rows.iter();
        texts.extend(rows.map(|row| row_text(row, widths, indent, can_cut_first)));
        texts
    }

    /// Returns the width of each column, or 0 for those that are left out.
    fn full_widths(&self) -> Vec<usize> {
        let columns = 0..self.headings.len();
        columns
            .map(|column| self.column_width(column, usize::MAX))
            .collect()
    }

    /// Returns the width of a column whose cells have at most `most` columns.
    fn column_width(&self, column: usize, most: usize) -> usize {
        let cells = self.rows.iter().filter_map(|row| row.get(column));
        let cells = cells.filter(|cell| !cell.is_blank());
        let widest = cells.map(|cell| cell.text(most).width()).max();
        let heading = self
            .headings
            .get(column)
            .map_or(0, |heading| heading.width());
        widest.map_or(0, |widest| widest.max(heading))
    }
}

fn total(widths: &[usize]) -> usize {
    let used = widths.iter().filter(|width| **width > 0);
    used.map(|width| width + GAP)
        .sum::<usize>()
        .saturating_sub(GAP)
}

fn row_text(cells: &[Cell], widths: &[usize], indent: usize, can_cut_first: bool) -> String {
    let last = widths.iter().rposition(|width| *width > 0);
    let mut line = Line::default();
    let mut start = indent;
    for (column, (cell, width)) in cells.iter().zip(widths).enumerate() {
        if *width == 0 {
            continue;
        }
        let whole = cell.text(usize::MAX);
        let room = match column {
            0 if !can_cut_first => Some(screen_width() - indent),
            column if last == Some(column) => Some(*width),
            _ => None,
        };
        match room {
            Some(room) if whole.width() > *width => wrap(&whole, room)
                .iter()
                .for_each(|text| line.put(start, text, cell.style)),
            _ => line.put(start, &cell.text(*width), cell.style),
        }
        start += width + GAP;
    }
    line.finish()
}

/// The last line of a text.
#[derive(Default)]
struct Line {
    out: String,
    /// The columns that are in use.
    used: usize,
}

impl Line {
    /// Ends the line, if there is one, and returns the whole text.
    fn finish(mut self) -> String {
        if !self.out.is_empty() {
            self.out.push('\n');
        }
        self.out
    }

    /// Appends a text at a column, on the next line if that column is in use.
    fn put(&mut self, start: usize, text: &str, style: Style) {
        if text.is_empty() {
            return;
        }
        if self.used > 0 && self.used + GAP > start {
            self.out.push('\n');
            self.used = 0;
        }
        self.append(start, text, style);
    }

    /// Appends a text at a column that is not in use.
    fn append(&mut self, start: usize, text: &str, style: Style) {
        // A width in a format string panics beyond 65,535, and a client can choose a longer name.
        let gap = " ".repeat(start - self.used);
        let _ = write!(self.out, "{gap}{}", paint(text, style));
        self.used = start + text.width();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(table: &Table) -> String {
        let mut out = String::new();
        table.write(&mut out);
        anstream::adapter::strip_str(&out).to_string()
    }

    #[test]
    fn lists_lose_items_before_texts_are_cut() {
        let list = |items: &[&str], hidden| {
            Cell::list(
                items.iter().map(|item| (*item).to_owned()).collect(),
                hidden,
            )
        };
        let ports = list(&["ts .41", "ts1 .41", "ts2 .41"], 0);
        let texts = [24, 23, 15, 9, 8].map(|columns| ports.text(columns));
        let expected = [
            "ts .41, ts1 .41, ts2 .41",
            "ts .41, ts1 .41 +1",
            "ts .41 +2",
            "ts .41 +2",
            "ts .… +2",
        ];
        assert_eq!(texts, expected);
        assert_eq!(list(&["a"], 7).text(usize::MAX), "a +7");
        assert_eq!(list(&[], 0).text(usize::MAX), "-");
    }

    #[test]
    fn what_is_too_wide_gets_lines_of_its_own() {
        let mut table = Table::new(&["HOST", "ROLE", "EMPTY", ""]);
        let host = "fd00:1234:5678:9abc:def0:1234:5678:9abc";
        let note = "this text is too long for the rest of the line";
        table.row(vec![
            Cell::new(host),
            Cell::new("r".repeat(30)),
            Cell::new(""),
            Cell::new(note),
        ]);
        table.row(vec![
            Cell::new("a"),
            Cell::new("b"),
            Cell::new(""),
            Cell::new(""),
        ]);
        let shown = write(&table);
        assert!(shown.lines().all(|line| line.width() <= WIDTH), "{shown}");
        assert!(shown.lines().any(|line| line == host), "{shown}");
    }
}
