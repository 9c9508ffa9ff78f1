//! The figures of members at different sites, and their table.

use std::collections::BTreeMap;
use std::time::Duration;

/// The condition of all links between the sites.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Links {
    Distant,
    Lossy,
}

impl Links {
    pub const ALL: [Links; 2] = [Links::Distant, Links::Lossy];

    /// Returns the loads that are measured, in the order of the table. Lossy links get fewer commands, whose
    /// times vary too much there to tell the others apart.
    pub fn loads(self) -> &'static [(Load, &'static str)] {
        match self {
            Links::Distant => &ROWS,
            Links::Lossy => &ROWS[..4],
        }
    }

    fn name(self) -> &'static str {
        match self {
            Links::Distant => "80 ms",
            Links::Lossy => "10 % loss",
        }
    }
}

/// The requests whose time is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Load {
    OneWriter,
    EightWriters,
    Set(Site),
    List(Site),
}

/// Where a command runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Site {
    Leader,
    Follower,
    /// A site without a member.
    Fourth,
}

/// The loads with their names, in the order of the table.
const ROWS: [(Load, &str); 8] = [
    (Load::OneWriter, "commit, one writer"),
    (Load::EightWriters, "commit, eight writers"),
    (Load::Set(Site::Leader), "`set` at the leader's site"),
    (Load::Set(Site::Follower), "`set` at a follower's site"),
    (Load::Set(Site::Fourth), "`set` at a fourth site"),
    (Load::List(Site::Leader), "`ts-list` at the leader's site"),
    (Load::List(Site::Follower), "`ts-list` at a follower's site"),
    (Load::List(Site::Fourth), "`ts-list` at a fourth site"),
];

/// The time of each request, or `None` for one that has failed.
pub type Times = Vec<Option<Duration>>;

/// The measurements of one column, from all rounds.
#[derive(Debug, Default)]
pub struct SiteFigures {
    times: BTreeMap<(Links, Load), Times>,
    /// Number of clusters that have failed or had an election, and so have no measurements.
    pub failures: usize,
}

impl SiteFigures {
    pub fn add(&mut self, links: Links, measurements: impl IntoIterator<Item = (Load, Times)>) {
        for (load, times) in measurements {
            self.times.entry((links, load)).or_default().extend(times);
        }
    }

    /// Returns the median and the mean. The median alone would hide the few requests that wait for a lost packet.
    fn cell(&self, links: Links, load: Load) -> String {
        let all = self
            .times
            .get(&(links, load))
            .map_or(&[][..], Vec::as_slice);
        let mut times: Vec<Duration> = all.iter().flatten().copied().collect();
        times.sort();
        let figures = times.get(times.len() / 2).map_or("-".to_owned(), |median| {
            let mean = times.iter().sum::<Duration>() / times.len() as u32;
            let [median, mean] = [*median, mean].map(|time| time.as_secs_f64() * 1000.0);
            format!("{median:.1} / {mean:.1}")
        });
        match all.len() - times.len() {
            0 => figures,
            failed => format!("{figures}; {failed} of {} failed", all.len()),
        }
    }
}

/// Returns the table of `ovsdb-server`, and of the program `name` with and without the hand-over.
#[must_use]
pub fn sites_table(columns: &[SiteFigures; 3], name: &str) -> String {
    let mut text = format!(
        "| Links | Median / mean, ms | `ovsdb-server` | {name} | without the hand-over |\n|---|---|--:|--:|--:|\n"
    );
    for links in Links::ALL {
        for &(load, row) in links.loads() {
            let cells = columns.each_ref().map(|it| it.cell(links, load));
            text += &format!("| {} | {row} | {} |\n", links.name(), cells.join(" | "));
        }
    }
    if columns.iter().any(|it| it.failures > 0) {
        let cells = columns.each_ref().map(|it| it.failures.to_string());
        text += &format!("| | clusters that have failed | {} |\n", cells.join(" | "));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_combines_rounds_and_counts_failed_requests() {
        let mut columns = <[SiteFigures; 3]>::default();
        for round in [[Some(207), Some(1)], [None, Some(2)]] {
            let times = round.map(|time| time.map(Duration::from_millis));
            columns[1].add(Links::Lossy, [(Load::OneWriter, times.to_vec())]);
        }
        let text = sites_table(&columns, "ovn-ic-db");
        let row = "| 10 % loss | commit, one writer | - | 2.0 / 70.0; 1 of 4 failed | - |";
        assert!(text.contains(row), "{text}");
    }
}
