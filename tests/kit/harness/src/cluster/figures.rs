//! Measures how long a fault keeps clients from writing, for one kind of node at a time.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::Kind;
use super::far_sites::{FAR, Lack, catch_up, large_write};
use super::harness::{Cluster, Options, run};
use super::network::Wiring;
use super::session::Aim;
use super::status::announced;
use super::workload::{Plan, Workload};
use crate::wait::wait_for;
use crate::world::interconnect::Side;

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
    /// Gap of the slowest raw writer in the same case. Each waits [`PATIENT`] for a reply.
    FreezeRaw,
    /// Time from the start of a killed node until it follows the leader in both databases and has applied everything
    /// that was committed at its start.
    Restart,
    /// Time from the start of the node that restores the quorum until the first acknowledged write.
    Majority,
    /// Gap of `ovn-ic-nbctl` while a node returns.
    ReturnCtl,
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

/// Timeout of the raw writers for a reply.
pub const PATIENT: Duration = Duration::from_secs(1);

/// Time for which a leader is frozen.
const FREEZE_TIME: Duration = Duration::from_secs(6);

impl Figure {
    /// All figures, in the order of the table.
    pub const ALL: [Self; 14] = [
        Self::KillCtl,
        Self::KillRaw,
        Self::StopCtl,
        Self::StopRaw,
        Self::FreezeCtl,
        Self::FreezeRaw,
        Self::Restart,
        Self::Majority,
        Self::ReturnCtl,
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
            Self::KillCtl | Self::KillRaw => 1000,
            Self::StopCtl | Self::StopRaw | Self::ReturnCtl => 200,
            // A writer leaves the frozen node after [`PATIENT`].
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
    far_elections: Option<u64>,
}

impl Figures {
    fn add(&mut self, figure: Figure, time: Duration) {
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

/// Causes every fault once on a new cluster of one kind, adds the measurements, and checks the history.
///
/// # Errors
/// If the cluster does not recover, or if the checker finds an error.
pub fn measure(kind: Kind, figures: &mut Figures) -> Result<()> {
    run(&Options::three(kind, Wiring::Loopback), |cluster| {
        let plan = Plan {
            writers: vec![Aim::Leader, Aim::Any],
            watchers: vec![Aim::Any],
            patience: PATIENT,
            ..Plan::default()
        };
        let workload = Workload::start(cluster, &plan)?;
        let mut round = Round {
            cluster,
            workload: &workload,
            figures,
        };
        round.kill()?;
        round.stop()?;
        round.freeze()?;
        round.restart()?;
        round.majority()?;
        workload.finish(cluster)?;
        Ok(())
    })
}

/// Measures catching up and a large write over far links, each on a new cluster of one kind.
///
/// # Errors
/// If a member does not catch up, or the write is not acknowledged. The other figures are still measured.
pub fn measure_far(kind: Kind, figures: &mut Figures) -> Result<()> {
    let options = Options::three(kind, Wiring::Namespaces);
    let cases = [
        (Lack::Everything, 4000, Figure::FarJoin, Figure::FarJoinCopy),
        (
            Lack::Entries,
            2000,
            Figure::FarReturn,
            Figure::FarReturnCopy,
        ),
    ];
    let [joined, returned] = cases.map(|(lack, routes, figure, copy)| {
        run(&options, |cluster| {
            cluster.network().links()?.start_slow_links()?;
            let member = catch_up(cluster, lack, routes)?;
            figures.add(figure, member.time);
            let ((leader, far), links) = (member.nodes, cluster.network().links()?);
            links.slow_down_at(far, FAR)?;
            figures.add(copy, links.time_copy(leader, far, member.missed_bytes)?);
            Ok(())
        })
    });
    let written = run(&options, |cluster| {
        cluster.network().links()?.start_slow_links()?;
        let write = large_write(cluster, true, 8000)?;
        *figures.far_elections.get_or_insert(0) += write.elections;
        figures.add(Figure::FarWrite, write.time?);
        Ok(())
    });
    joined.and(returned).and(written)
}

struct Round<'a> {
    cluster: &'a mut Cluster,
    workload: &'a Workload,
    figures: &'a mut Figures,
}

/// Returns the prefix of the names that the clients of a database have in the history.
fn clients(side: Side) -> &'static str {
    match side {
        Side::Northbound => "ctl",
        Side::Southbound => "raw",
    }
}

impl Round<'_> {
    /// Waits until the cluster is complete and every client has an acknowledged write.
    fn settle(&mut self) -> Result<()> {
        self.cluster.wait_until_whole()?;
        let now = self.workload.now();
        for client in ["ctl0", "raw0", "raw1"] {
            let own = |name: &str| name == client;
            self.workload.wait_for_done(now, own).context(client)?;
        }
        Ok(())
    }

    /// Causes a fault at the leader of each database in turn, and measures the gap of that database's clients.
    fn gaps(
        &mut self,
        figures: [(Side, Figure); 2],
        cause: impl Fn(&mut Cluster, usize) -> Result<()>,
        repair: impl Fn(&mut Cluster, usize) -> Result<()>,
    ) -> Result<()> {
        for (side, figure) in figures {
            self.settle()?;
            let leader = self.cluster.wait_for_leader(side, |_| true)?;
            let from = self.workload.now();
            cause(self.cluster, leader)?;
            let fault_end = self.workload.now();
            let writers: &[&str] = match side {
                Side::Northbound => &["ctl0"],
                Side::Southbound => &["raw0", "raw1"],
            };
            let mut worst = Duration::ZERO;
            for writer in writers {
                let own = |name: &str| name == *writer;
                let to = self.workload.wait_for_done(fault_end, own)?;
                worst = worst.max(self.workload.gap(from, to, own));
            }
            self.figures.add(figure, worst);
            repair(self.cluster, leader)?;
        }
        Ok(())
    }

    fn kill(&mut self) -> Result<()> {
        self.gaps(
            [
                (Side::Northbound, Figure::KillCtl),
                (Side::Southbound, Figure::KillRaw),
            ],
            |cluster, leader| {
                cluster.node_mut(leader).kill9();
                Ok(())
            },
            Cluster::start,
        )
    }

    fn stop(&mut self) -> Result<()> {
        self.gaps(
            [
                (Side::Northbound, Figure::StopCtl),
                (Side::Southbound, Figure::StopRaw),
            ],
            |cluster, leader| cluster.node_mut(leader).stop(),
            Cluster::start,
        )
    }

    fn freeze(&mut self) -> Result<()> {
        self.gaps(
            [
                (Side::Northbound, Figure::FreezeCtl),
                (Side::Southbound, Figure::FreezeRaw),
            ],
            |cluster, leader| {
                cluster.node_mut(leader).freeze()?;
                // The test needs this duration, not an event.
                std::thread::sleep(FREEZE_TIME);
                cluster.node_mut(leader).thaw()
            },
            |_, _| Ok(()),
        )
    }

    /// Measures the restart of a node that is not the northbound leader.
    fn restart(&mut self) -> Result<()> {
        self.settle()?;
        let leader = self.cluster.wait_for_leader(Side::Northbound, |_| true)?;
        let victim = (leader + 1) % self.cluster.size();
        self.cluster.node_mut(victim).kill9();
        for side in Side::BOTH {
            self.cluster.wait_for_leader(side, |_| true)?;
        }
        let now = self.workload.now();
        for side in Side::BOTH {
            let own = |name: &str| name.starts_with(clients(side));
            self.workload.wait_for_done(now, own)?;
        }
        let mut goals = Vec::new();
        for side in Side::BOTH {
            let leader = self.cluster.wait_for_leader(side, |_| true)?;
            let row = announced(&self.cluster.node(leader).socket(side), side)?;
            goals.push((side, row.index));
        }
        let from = self.workload.now();
        let start = Instant::now();
        self.cluster.start(victim)?;
        wait_for("the node's return", || {
            let back = goals.iter().all(|(side, target)| {
                let row = announced(&self.cluster.node(victim).socket(*side), *side);
                let status = self.cluster.status(victim, *side);
                row.is_ok_and(|row| row.connected && row.index >= *target)
                    && status.is_ok_and(|status| status.leader != "unknown")
            });
            Ok(back.then_some(()))
        })?;
        self.figures.add(Figure::Restart, start.elapsed());
        self.settle()?;
        let own = |name: &str| name.starts_with("ctl");
        let gap = self.workload.gap(from, self.workload.now(), own);
        self.figures.add(Figure::ReturnCtl, gap);
        Ok(())
    }

    /// Measures the return of the quorum after two of three nodes were killed.
    fn majority(&mut self) -> Result<()> {
        self.settle()?;
        let leader = self.cluster.wait_for_leader(Side::Northbound, |_| true)?;
        let other = (leader + 1) % self.cluster.size();
        let last = (leader + 2) % self.cluster.size();
        self.cluster.node_mut(leader).kill9();
        self.cluster.node_mut(other).kill9();
        wait_for("the report of the lost quorum", || {
            let row = announced(
                &self.cluster.node(last).socket(Side::Northbound),
                Side::Northbound,
            );
            Ok(row.is_ok_and(|row| !row.connected).then_some(()))
        })?;
        let from = self.workload.now();
        self.cluster.start(leader)?;
        let own = |name: &str| name.starts_with("ctl");
        let done = self.workload.wait_for_done(from, own)?;
        self.figures.add(Figure::Majority, done - from);
        self.cluster.start(other)?;
        self.settle()
    }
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
