//! The faults of the scenario `failover`, and how the time that each costs the zones is measured.

use std::net::Ipv4Addr;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use test_harness::cluster::network::Namespaces;

use super::{REST, ROUTES_IN_OUTAGE, Trial};
use crate::cluster::Cluster;
use crate::figure::Measurement;

/// The /16 network of the zones' addresses.
pub const ZONE_NETWORK: Ipv4Addr = Ipv4Addr::new(10, 78, 0, 0);
/// Time between the return of a host and the next fault.
const RECOVERY_TIME: Duration = Duration::from_secs(4);
/// Time between two new routes during a lasting fault.
const ROUTE_INTERVAL: Duration = Duration::from_millis(200);
/// Duration of a lasting fault, and of the time after it that is watched.
const FAULT_TIME: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    LeaderPowerLoss,
    FourLeaderPowerLosses,
    LeaderFreeze,
    LeaderFirewall,
    LeaderPartition,
    FollowerPowerLoss,
    FollowerPartition,
    FollowerPacketLoss,
    /// Of five members, one is down, and the leader reaches only one other.
    PartialPartition,
    /// A follower is cut off and returns. The other members run `ovsdb-server`.
    ReturnDuringMigration,
    RollingRestart,
}

impl Fault {
    /// Returns the members that run the measured program. Any before them run `ovsdb-server`.
    pub fn measured_members(self) -> Range<usize> {
        match self {
            Self::PartialPartition => 0..5,
            Self::ReturnDuringMigration => 2..3,
            _ => 0..3,
        }
    }

    pub(super) fn measure(self, trial: &mut Trial, links: &Namespaces) -> Result<Measurement> {
        let (members, leader) = (self.measured_members().end, trial.cluster.leader()?);
        let follower = |step: usize| (leader + step) % members;
        match self {
            Self::LeaderPowerLoss => trial.power_loss(links, leader),
            Self::FourLeaderPowerLosses => trial.repeated_power_losses(links),
            Self::LeaderFreeze => trial.outage(|cluster| cluster.freeze(leader)),
            Self::LeaderFirewall => trial.outage(|cluster| {
                let [northbound, southbound] = cluster.raft_ports();
                let packets = format!("tcp dport {{ {northbound}, {southbound} }}");
                drop_packets(links, leader, &packets)
            }),
            Self::LeaderPartition => trial.outage(|_| links.cut_between(leader, 0..members)),
            Self::FollowerPowerLoss => trial.power_loss(links, follower(1)),
            Self::FollowerPartition => trial.outage(|_| links.cut_between(follower(1), 0..members)),
            Self::FollowerPacketLoss => trial.slowest_route(|_| {
                drop_packets(links, follower(1), "numgen random mod 100 < 30")?;
                std::thread::sleep(FAULT_TIME);
                Ok(())
            }),
            Self::PartialPartition => trial.outage(|cluster| {
                cluster.kill(follower(4))?;
                links.cut_between(leader, (2..4).map(follower))
            }),
            Self::ReturnDuringMigration => trial.slowest_route(|_| {
                ensure!(leader != members - 1, "the migrated member leads");
                unplug(links, members - 1)?;
                std::thread::sleep(FAULT_TIME);
                plug_in(links, members - 1)?;
                std::thread::sleep(FAULT_TIME);
                Ok(())
            }),
            // The followers go first, several times, as a leader's resignation gives the clients new immediate retries.
            Self::RollingRestart => trial.slowest_route(|cluster| {
                for step in [1, 2, 1, 2, 1, 2, 0, 1, 2] {
                    cluster.restart_gracefully(follower(step))?;
                    std::thread::sleep(REST * 2);
                }
                Ok(())
            }),
        }
    }
}

/// Cuts a member off from the other members and from the zones.
fn unplug(links: &Namespaces, member: usize) -> Result<()> {
    links.router().ip(&zone_rules("add", member))?;
    links.isolate(member)
}

fn plug_in(links: &Namespaces, member: usize) -> Result<()> {
    links.router().ip(&zone_rules("del", member))?;
    links.mend_all()
}

fn zone_rules(verb: &str, member: usize) -> String {
    let address = Namespaces::address(member);
    format!(
        "rule {verb} from {address} to {ZONE_NETWORK}/16 prio 10 blackhole\n\
         rule {verb} from {ZONE_NETWORK}/16 to {address} prio 10 blackhole\n"
    )
}

/// Makes the router drop the packets to and from a member that an expression of nftables matches.
fn drop_packets(links: &Namespaces, member: usize, packets: &str) -> Result<()> {
    let address = Namespaces::address(member);
    let rules = format!(
        "add table ip faults\n\
         add chain ip faults forward {{ type filter hook forward priority 0; }}\n\
         add rule ip faults forward ip saddr {address} {packets} drop\n\
         add rule ip faults forward ip daddr {address} {packets} drop\n"
    );
    links.router().run(&["nft", "-f", "-"], &rules)
}

impl Trial {
    fn power_loss(&mut self, links: &Namespaces, member: usize) -> Result<Measurement> {
        self.outage(|cluster| {
            unplug(links, member)?;
            cluster.kill(member)
        })
    }

    fn repeated_power_losses(&mut self, links: &Namespaces) -> Result<Measurement> {
        let mut times = Vec::new();
        for _ in 0..4 {
            let leader = self.cluster.leader()?;
            times.push(self.power_loss(links, leader)?);
            plug_in(links, leader)?;
            self.cluster.restart(leader)?;
            self.fleet.run_for(RECOVERY_TIME)?;
        }
        let worst = times.into_iter().max_by(|a, b| a.value.total_cmp(&b.value));
        worst.context("no outage")
    }

    /// Measures the seconds from a fault until all zones have the routes that some have written after it.
    fn outage(&mut self, fault: impl FnOnce(&mut Cluster) -> Result<()>) -> Result<Measurement> {
        // A zone that has just received something takes the longest to notice the silence.
        self.fleet.advertise(0)?;
        ensure!(
            self.until_current()?.is_finished(),
            "zones are stuck before the fault"
        );
        fault(&mut self.cluster)?;
        let begun = Instant::now();
        self.fleet.longest_back_off = Duration::ZERO;
        for zone in 0..self.zones.min(ROUTES_IN_OUTAGE) {
            self.fleet.advertise(zone)?;
        }
        Ok(if self.fleet.run_until_current(begun + self.deadline)? {
            self.with_back_off(begun.elapsed())
        } else {
            Measurement::unfinished()
        })
    }

    /// Measures the longest time that a new route takes to reach all zones while `fault` runs.
    fn slowest_route(
        &mut self,
        fault: impl FnOnce(&mut Cluster) -> Result<()> + Send,
    ) -> Result<Measurement> {
        let Self {
            cluster,
            fleet,
            zones,
            deadline,
            ..
        } = self;
        fleet.longest_back_off = Duration::ZERO;
        let longest = std::thread::scope(|scope| {
            let fault = scope.spawn(|| fault(cluster));
            let mut longest = Duration::ZERO;
            for zone in (0..*zones).cycle().take_while(|_| !fault.is_finished()) {
                let sent = Instant::now();
                fleet.advertise(zone)?;
                if !fleet.run_until_current(sent + *deadline)? {
                    return Ok(None);
                }
                longest = longest.max(sent.elapsed());
                fleet.run_for(ROUTE_INTERVAL)?;
            }
            fault
                .join()
                .map_err(|_| anyhow!("the fault's thread panicked"))??;
            anyhow::Ok(Some(longest))
        })?;
        Ok(longest.map_or_else(Measurement::unfinished, |it| self.with_back_off(it)))
    }

    fn with_back_off(&self, time: Duration) -> Measurement {
        let (seconds, back_off) = (time.as_secs_f64(), self.fleet.longest_back_off);
        Measurement::new(seconds).remark(format!("{seconds:.2} s, longest back-off {back_off:?}"))
    }
}
