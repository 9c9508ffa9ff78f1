//! The slow-disk figures, their limits and their table.

use std::collections::BTreeMap;

/// The measured counts and times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SlowFigure {
    WritesDone,
    WritesFailed,
    WritesTerms,
    CreationTime,
    KillTime,
    KillTerms,
    StallsFailed,
    StallsTerms,
    StallsReconnections,
}

use SlowFigure::*;

/// The figures with their names, in the order of the table.
const ROWS: [(SlowFigure, &str); 9] = [
    (WritesDone, "syncs of 650 ms: acknowledged writes"),
    (WritesFailed, "syncs of 650 ms: failed writes"),
    (WritesTerms, "syncs of 650 ms: new terms"),
    (
        CreationTime,
        "syncs of 800 ms, new cluster: seconds until three members",
    ),
    (
        KillTime,
        "syncs of 2.2 s, leader killed: seconds until the first write",
    ),
    (KillTerms, "syncs of 2.2 s, leader killed: new terms"),
    (StallsFailed, "three stalls of 2.5 s: failed writes"),
    (StallsTerms, "three stalls of 2.5 s: new terms"),
    (
        StallsReconnections,
        "three stalls of 2.5 s: reconnections of ovn-ic",
    ),
];

/// The figures whose median must be 0 for ovn-ic-db, as a slow disk may only make writes slow.
const HARMS: [SlowFigure; 5] = [
    WritesFailed,
    WritesTerms,
    StallsFailed,
    StallsTerms,
    StallsReconnections,
];

/// The measurements of one kind of node.
#[derive(Debug, Default)]
pub struct SlowFigures {
    /// The values of each figure, in ascending order.
    values: BTreeMap<SlowFigure, Vec<f64>>,
    /// Number of cases that have failed or timed out, and so have no values.
    pub failures: usize,
}

impl SlowFigures {
    pub fn add(&mut self, measurements: impl IntoIterator<Item = (SlowFigure, f64)>) {
        for (figure, value) in measurements {
            let values = self.values.entry(figure).or_default();
            values.push(value);
            values.sort_by(f64::total_cmp);
        }
    }

    /// Returns the median, the least and the greatest value of a figure, or `None` if it was not measured.
    fn summary(&self, figure: SlowFigure) -> Option<[f64; 3]> {
        let values = self.values.get(&figure)?;
        let last = values.len() - 1;
        let median = (values[last / 2] + values[values.len() / 2]) / 2.0;
        Some([median, values[0], values[last]])
    }

    /// Returns the table's cells with the median and the range of a figure.
    fn cells(&self, figure: SlowFigure) -> String {
        let Some(summary) = self.summary(figure) else {
            return "- | -".to_owned();
        };
        let [median, least, greatest] = summary.map(|value| (value * 10.0).round() / 10.0);
        format!("{median} | {least} to {greatest}")
    }

    /// Returns a line for each figure that exceeds its limit.
    #[must_use]
    pub fn beyond_limits(&self) -> Vec<String> {
        let harms = ROWS.iter().filter(|(figure, _)| HARMS.contains(figure));
        let beyond = harms.filter_map(|(figure, name)| {
            let [median, ..] = self.summary(*figure)?;
            (median > 0.0).then(|| format!("{name}: {median}, limit 0"))
        });
        let failures = (self.failures > 0).then(|| "a case with slow disks has failed".to_owned());
        beyond.chain(failures).collect()
    }
}

/// Returns the table of both kinds of node. `name` is that of the second kind.
#[must_use]
pub fn slow_table([reference, second]: &[SlowFigures; 2], name: &str) -> String {
    let rows = ROWS.map(|(figure, row)| {
        format!(
            "| {row} | {} | {} |\n",
            reference.cells(figure),
            second.cells(figure)
        )
    });
    format!(
        "| slow disks | ovsdb-server, median | least to greatest | {name}, median | least to greatest |\n\
         |---|--:|--:|--:|--:|\n\
         {}| cases that have failed or timed out | {} | | {} | |\n",
        rows.concat(),
        reference.failures,
        second.failures
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_has_medians_and_ranges() {
        let mut figures = <[SlowFigures; 2]>::default();
        figures[0].add([33.0, 14.04, 20.26].map(|seconds| (KillTime, seconds)));
        let text = slow_table(&figures, "ovn-ic-db");
        assert!(
            text.contains("first write | 20.3 | 14 to 33 | - | - |"),
            "{text}"
        );
    }

    #[test]
    fn only_harm_is_beyond_the_limits() {
        let mut figures = SlowFigures::default();
        figures.add([(WritesFailed, 0.0), (WritesTerms, 2.0), (KillTerms, 1.0)]);
        assert_eq!(
            figures.beyond_limits(),
            ["syncs of 650 ms: new terms: 2, limit 0"]
        );
    }
}
