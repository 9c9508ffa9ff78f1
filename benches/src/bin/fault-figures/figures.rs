//! The figures, their limits and their table.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

/// The measured times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Figure {
    /// Longest gap between acknowledged `ovn-ic-nbctl` commands when the leader's node is killed (kill -9).
    KillCtl,
    /// Longest gap of the slowest raw writer in the same case.
    KillRaw,
    /// Gap of `ovn-ic-nbctl` when the leader's node is stopped gracefully.
    StopCtl,
    /// Gap of the slowest raw writer in the same case.
    StopRaw,
    /// Gap of `ovn-ic-nbctl` when the leader's node is frozen for 6 s. Each command has a timeout of 2 s.
    FreezeCtl,
    /// Gap of the slowest raw writer in the same case. Each waits 1 s for a reply.
    FreezeRaw,
    /// Time from the start of a killed node until it follows the leader in both databases and has applied everything
    /// that was committed at its start.
    Restart,
    /// Time from the start of the node that restores the quorum until the first acknowledged write.
    Majority,
    /// Gap of `ovn-ic-nbctl` while a node returns.
    ReturnCtl,
    /// Time from the loss of two nodes until the third tells its clients that it has no quorum.
    QuorumNotice,
    /// Gap of the slowest raw writer while a node with a new disk receives 100 MB.
    SnapshotRaw,
    /// Time until a node with a new disk has 4,000 routes over a far link, beside small writes.
    FarJoin,
    /// Time of a plain TCP copy of as many bytes over that link.
    FarJoinCopy,
    /// Time until a node that has missed 2,000 routes has them over a far link, beside small writes.
    FarReturn,
    /// Time of a plain TCP copy of as many bytes over that link.
    FarReturnCopy,
    /// Time until a transaction of 8,000 routes is acknowledged, if all links are far.
    FarWrite,
}

impl Figure {
    /// All figures, in the order of the table.
    pub const ALL: [Self; 16] = [
        Self::KillCtl,
        Self::KillRaw,
        Self::StopCtl,
        Self::StopRaw,
        Self::FreezeCtl,
        Self::FreezeRaw,
        Self::Restart,
        Self::Majority,
        Self::ReturnCtl,
        Self::QuorumNotice,
        Self::SnapshotRaw,
        Self::FarJoin,
        Self::FarJoinCopy,
        Self::FarReturn,
        Self::FarReturnCopy,
        Self::FarWrite,
    ];

    /// Returns the name for the table.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::KillCtl => "kill -9 of the leader, ovn-ic-nbctl",
            Self::KillRaw => "kill -9 of the leader, worst raw writer",
            Self::StopCtl => "graceful stop of the leader, ovn-ic-nbctl",
            Self::StopRaw => "graceful stop of the leader, worst raw writer",
            Self::FreezeCtl => "leader frozen for 6 s, ovn-ic-nbctl",
            Self::FreezeRaw => "leader frozen for 6 s, worst raw writer",
            Self::Restart => "killed node is back",
            Self::Majority => "majority is back, first write",
            Self::ReturnCtl => "return of a node, ovn-ic-nbctl",
            Self::QuorumNotice => "lost quorum is reported",
            Self::SnapshotRaw => "snapshot of 100 MB, worst raw writer",
            Self::FarJoin => "far link: a new disk has 4,000 routes",
            Self::FarJoinCopy => "far link: TCP copy of 4,000 routes",
            Self::FarReturn => "far link: a node has 2,000 missed routes",
            Self::FarReturnCopy => "far link: TCP copy of 2,000 routes",
            Self::FarWrite => "far links: a write of 8,000 routes",
        }
    }

    /// Returns the limit for the median of ovn-ic-db, or `None` where only the client's timeout or the link decides.
    fn limit(self, figures: &Figures) -> Option<Duration> {
        let after_copy = |copy| Some(figures.median(copy)? * 3 / 2 + Duration::from_secs(3));
        Some(Duration::from_millis(match self {
            Self::FarJoin => return after_copy(Self::FarJoinCopy),
            Self::FarReturn => return after_copy(Self::FarReturnCopy),
            Self::FarJoinCopy | Self::FarReturnCopy | Self::FarWrite => return None,
            Self::KillCtl | Self::KillRaw | Self::SnapshotRaw => 1000,
            Self::QuorumNotice => 10_000,
            Self::StopCtl | Self::StopRaw | Self::ReturnCtl => 200,
            // A writer leaves the frozen node after 1 s.
            Self::FreezeRaw => 2500,
            Self::FreezeCtl => return None,
            Self::Restart => 500,
            Self::Majority => 2000,
        }))
    }
}

/// The measurements of one kind of node.
#[derive(Clone, Debug, Default)]
pub struct Figures {
    times: BTreeMap<Figure, Vec<Duration>>,
    /// Number of terms that began during all writes over far links, or `None` if there was no such write.
    pub far_elections: Option<u64>,
}

impl Figures {
    pub fn add(&mut self, figure: Figure, time: Duration) {
        self.times.entry(figure).or_default().push(time);
    }

    /// Returns the median of a figure, or `None` if it was not measured.
    #[must_use]
    pub fn median(&self, figure: Figure) -> Option<Duration> {
        let mut times = self.times.get(&figure)?.clone();
        times.sort();
        Some((times[times.len() / 2] + times[(times.len() - 1) / 2]) / 2)
    }

    /// Returns the smallest and the largest measurement of a figure, or `None` if it was not measured.
    #[must_use]
    pub fn range(&self, figure: Figure) -> Option<(Duration, Duration)> {
        let times = self.times.get(&figure)?;
        Some((*times.iter().min()?, *times.iter().max()?))
    }
}

/// Returns a line for each figure that exceeds its limit.
#[must_use]
pub fn beyond_limits(figures: &Figures) -> Vec<String> {
    let beyond = |figure: &Figure| {
        let (median, limit) = (figures.median(*figure)?, figure.limit(figures)?);
        let line = || format!("{}: {median:.2?}, limit {limit:?}", figure.name());
        (median > limit).then(line)
    };
    let elections =
        (figures.far_elections > Some(0)).then(|| "a write has caused elections".to_owned());
    let times = Figure::ALL.iter().filter_map(beyond);
    times.chain(elections).collect()
}

/// Returns the table of both kinds of node, in seconds. The ratio shows how many times faster the second kind is.
#[must_use]
pub fn table(reference: &Figures, second: &Figures, name: &str) -> String {
    let mut text =
        String::from("| fault (longest gap, s) | ovsdb-server, median | least to greatest |");
    let _ = writeln!(text, " {name}, median | least to greatest | ratio |");
    text += "|---|--:|--:|--:|--:|--:|\n";
    for figure in Figure::ALL {
        let mut line = format!("| {}", figure.name());
        for side in [reference, second] {
            match (side.median(figure), side.range(figure)) {
                (Some(median), Some((least, greatest))) => {
                    let [median, least, greatest] =
                        [median, least, greatest].map(|time| time.as_secs_f64());
                    let _ = write!(line, " | {median:.2} | {least:.2} to {greatest:.2}");
                }
                _ => line += " | - | -",
            }
        }
        match (reference.median(figure), second.median(figure)) {
            (Some(left), Some(right)) => {
                let ratio = left.as_secs_f64() / right.as_secs_f64();
                let _ = writeln!(text, "{line} | {ratio:.2} |");
            }
            _ => {
                let _ = writeln!(text, "{line} | - |");
            }
        }
    }
    let [left, right] = [reference, second].map(|side| {
        side.far_elections
            .map_or_else(|| "-".to_owned(), |n| n.to_string())
    });
    text + &format!("| far links: elections in all these writes | {left} | | {right} | | |\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_has_medians_ranges_and_ratios() {
        let (mut left, mut right) = (Figures::default(), Figures::default());
        for millis in [3000, 1000, 1500] {
            left.add(Figure::Restart, Duration::from_millis(millis));
        }
        for millis in [500, 250] {
            right.add(Figure::Restart, Duration::from_millis(millis));
        }
        let text = table(&left, &right, "ovn-ic-db");
        let line = "| killed node is back | 1.50 | 1.00 to 3.00 | 0.38 | 0.25 to 0.50 | 4.00 |";
        assert!(text.contains(line), "{text}");
        assert!(
            text.contains("ovn-ic-nbctl | - | - | - | - | - |"),
            "{text}"
        );
    }
}
