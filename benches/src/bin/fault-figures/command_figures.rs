//! The figures of an operator's commands between sites, and their table.

use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Row {
    Status,
    Doctor,
    Trace,
    Events,
    Watch,
    Page,
    Backup,
    DryRun,
    OkToStop,
}

/// The units of a command whose round trips are counted.
const COUNTED: &[&str] = &["round trips", "KiB"];

/// The rows with their names and the units of their figures, in the order of the table.
const ROWS: [(Row, &str, &[&str]); 9] = [
    (Row::Status, "`status`, 1,000 zones", COUNTED),
    (Row::Doctor, "`doctor`, 1,000 zones", COUNTED),
    (Row::Trace, "`trace`, 1,000 zones", COUNTED),
    (Row::Events, "`events`, 1,000 zones", COUNTED),
    (Row::Watch, "`status --watch`, 1,000 zones", &["KiB/s"]),
    (Row::Page, "the status page, 1,000 zones", COUNTED),
    (Row::Backup, "`backup`, 10 zones", COUNTED),
    (Row::DryRun, "`restore --dry-run`, 10 zones", COUNTED),
    (Row::OkToStop, "`cluster ok-to-stop` at a follower", &["s"]),
];

/// The measurements of one column from all rounds, by their row and the position of their unit.
#[derive(Debug, Default)]
pub struct CommandFigures(BTreeMap<(Row, usize), Vec<f64>>);

impl CommandFigures {
    /// Adds a figure for each unit of a row.
    pub fn add(&mut self, row: Row, figures: &[f64]) {
        for (position, figure) in figures.iter().enumerate() {
            self.0.entry((row, position)).or_default().push(*figure);
        }
    }

    /// Returns the medians with their units.
    fn cell(&self, row: Row, units: &[&str]) -> String {
        let mut parts = Vec::new();
        for (position, unit) in units.iter().enumerate() {
            let Some(mut figures) = self.0.get(&(row, position)).cloned() else {
                return "-".to_owned();
            };
            figures.sort_by(f64::total_cmp);
            parts.push(format!("{:.1} {unit}", figures[figures.len() / 2]));
        }
        parts.join(", ")
    }
}

/// Returns the table of `ovsdb-server` with its tools, and of the program `name`.
#[must_use]
pub fn commands_table(columns: &[CommandFigures; 2], name: &str) -> String {
    let mut text = format!("| Command | `ovsdb-server` and its tools | {name} |\n|---|--:|--:|\n");
    for (row, command, units) in ROWS {
        let cells = columns.each_ref().map(|column| column.cell(row, units));
        text += &format!("| {command} | {} |\n", cells.join(" | "));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_has_the_median_of_each_unit() {
        let mut columns = <[CommandFigures; 2]>::default();
        for round in [[5.0, 70.0], [9.0, 50.0], [4.0, 60.0]] {
            columns[1].add(Row::Backup, &round);
        }
        let text = commands_table(&columns, "ovn-ic-db");
        let row = "| `backup`, 10 zones | - | 5.0 round trips, 60.0 KiB |";
        assert!(text.contains(row), "{text}");
    }
}
