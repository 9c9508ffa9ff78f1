//! Measures how long a fault keeps clients from writing, for one kind of node at a time.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use test_harness::cluster::far_sites::{FAR, Lack, catch_up, large_write};
use test_harness::cluster::large_rows::{ROW, fill, inserts};
use test_harness::cluster::status::{announced, error_in};
use test_harness::cluster::{Aim, Cluster, Kind, Options, Plan, Wiring, Workload, run};
use test_harness::wait::Wait;
use test_harness::world::interconnect::Side;

use crate::figures::{Figure, Figures};

/// Pause of the writers, and so the resolution of their gaps.
const REST: Duration = Duration::from_millis(10);

/// Resolution of the measured waits.
const POLL_INTERVAL: Duration = Duration::from_millis(3);

/// Timeout of the raw writers for a reply.
const PATIENT: Duration = Duration::from_secs(1);

/// Time for which a leader is frozen.
const FREEZE_TIME: Duration = Duration::from_secs(6);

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
            rest: REST,
            ctl_rest: REST,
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

/// Measures how long a large snapshot delays clients. Then a follower forwards a transaction of 60 MB.
///
/// # Errors
/// If either causes an election with the default timer.
pub fn measure_large(kind: Kind, figures: &mut Figures) -> Result<()> {
    run(&Options::three(kind, Wiring::Loopback), |cluster| {
        let side = Side::Southbound;
        let leader = cluster.wait_for_leader(side, |_| true)?;
        let (follower, lost) = ((leader + 1) % 3, (leader + 2) % 3);
        cluster.node_mut(lost).kill9();
        cluster.node_mut(lost).lose_disk()?;
        let rows = fill(&mut cluster.client(leader, side)?, 100)?;
        let term = cluster.status(leader, side)?.term;
        let plan = Plan {
            writers: vec![Aim::Member(leader), Aim::Member(follower)],
            ctl_writers: 0,
            watchers: Vec::new(),
            rest: REST,
            ..Plan::patient()
        };
        let workload = Workload::start(cluster, &plan)?;
        let from = workload.now();
        cluster.start(lost)?;
        cluster.wait_until_whole()?;
        cluster.wait_until_even()?;
        let gap = |writer: &str| workload.gap(from, workload.now(), |name| name == writer);
        figures.add(Figure::SnapshotRaw, gap("raw0").max(gap("raw1")));
        drop(workload);

        let large = inserts(rows..rows + (60 << 20) / ROW);
        let results = cluster
            .client(follower, side)?
            .transact(side.database(), &large)?;
        ensure!(error_in(&results).is_none(), "{:?}", results.last());
        cluster.wait_until_even()?;
        ensure!(
            cluster.status(leader, side)?.term == term,
            "a large message has caused an election"
        );
        Ok(())
    })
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
        let wait = Wait::new("the node's return").every(POLL_INTERVAL);
        wait.until(|| {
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
        let start = Instant::now();
        let wait = Wait::new("the report of the lost quorum").every(POLL_INTERVAL);
        wait.until(|| {
            let row = announced(
                &self.cluster.node(last).socket(Side::Northbound),
                Side::Northbound,
            );
            Ok(row.is_ok_and(|row| !row.connected).then_some(()))
        })?;
        self.figures.add(Figure::QuorumNotice, start.elapsed());
        let from = self.workload.now();
        self.cluster.start(leader)?;
        let own = |name: &str| name.starts_with("ctl");
        let done = self.workload.wait_for_done(from, own)?;
        self.figures.add(Figure::Majority, done - from);
        self.cluster.start(other)?;
        self.settle()
    }
}
