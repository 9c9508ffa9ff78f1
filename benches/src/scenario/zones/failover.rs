//! How long zones are out of date when a member fails silently or restarts.
//!
//! Each member has a network namespace, and all zones share a fourth one. A router between them drops the packets of a
//! failed link. This needs root.

use std::fs::File;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use nix::sched::{CloneFlags, setns};
use test_harness::cluster::far_sites::FAR;
use test_harness::cluster::network::Namespaces;
use test_harness::cluster::network::slow::Pace;

use super::redial::PROBE_INTERVAL;
use super::{REST, ROUTES_IN_OUTAGE, Trial};
use crate::cluster::Cluster;
use crate::figure::Measurement;
use crate::scenario::Run;

const MEMBERS: usize = 3;
/// The number of the zones' namespace.
const ZONES: usize = MEMBERS;
/// Number of routes of all zones at the start. With 20 for each of 1000 zones, the router would have to pass 12 GB.
const ROUTES: usize = 2000;
/// The lowest `ic_probe_interval` that `ovn-ic` accepts.
const SHORT_PROBE: Duration = Duration::from_secs(1);
/// Time between the return of a host and the next fault.
const RECOVERY_TIME: Duration = Duration::from_secs(4);
/// Time between two new routes during a rolling restart.
const ROUTE_INTERVAL: Duration = Duration::from_millis(20);

pub fn run(run: &mut Run<'_>) -> Result<()> {
    let zones = run.zones.zones[0];
    for (role, step) in [("leader", 0), ("follower", 1)] {
        for probe in [PROBE_INTERVAL, SHORT_PROBE] {
            let time = with_zones(run, zones, probe, |trial, links| {
                let member = (trial.cluster.leader()? + step) % MEMBERS;
                trial.power_loss(links, member)
            })?;
            run.cost(
                format!("{zones} zones: {role} loses power, probe {probe:?}"),
                "s",
                time,
            );
        }
        let time = with_zones(run, zones, PROBE_INTERVAL, |trial, links| {
            let member = (trial.cluster.leader()? + step) % MEMBERS;
            trial.outage(|_| links.cut_between(member, 0..MEMBERS))
        })?;
        run.cost(
            format!("{zones} zones: {role} is cut off from the members"),
            "s",
            time,
        );
    }
    let time = with_zones(run, zones, PROBE_INTERVAL, |trial, _| {
        trial.rolling_restart()
    })?;
    run.cost(format!("{zones} zones: rolling restart"), "s", time);
    let time = with_zones(run, zones, SHORT_PROBE, |trial, links| {
        let mut times = Vec::new();
        for _ in 0..4 {
            let leader = trial.cluster.leader()?;
            times.push(trial.power_loss(links, leader)?);
            links.mend_all()?;
            trial.cluster.restart(leader)?;
            trial.fleet.run_for(RECOVERY_TIME)?;
        }
        times
            .into_iter()
            .max_by(|a, b| a.value.total_cmp(&b.value))
            .context("no outage")
    })?;
    run.cost(
        format!("{zones} zones: worst of four leaders, probe {SHORT_PROBE:?}"),
        "s",
        time,
    );
    Ok(())
}

/// Counts the connections that zones need while nothing fails, but all links are far. One for each zone is the minimum.
pub fn short_probes(run: &mut Run<'_>) -> Result<()> {
    let zones = *run.zones.zones.last().context("no zones")?;
    for probe in [SHORT_PROBE, SHORT_PROBE * 2, SHORT_PROBE * 3] {
        let connections = with_zones(run, zones, probe, |trial, links| {
            links.start_slow_links()?;
            // Real zones do not share one link.
            links.slow_down(Pace {
                bandwidth: 0,
                ..FAR
            })?;
            let fleet = &mut trial.fleet;
            let before = fleet.ended;
            // Zones send probes only between changes.
            for turn in 0..6 {
                fleet.advertise(turn % zones)?;
                fleet.run_for(run.zones.calm / 6)?;
            }
            let connections = zones as f64 + (fleet.ended - before) as f64;
            Ok(
                if fleet.run_until_current(Instant::now() + trial.deadline)? {
                    Measurement::new(connections)
                } else {
                    Measurement::unfinished()
                },
            )
        })?;
        run.cost(
            format!("{zones} far zones: probe {probe:?}"),
            "connections",
            connections,
        );
    }
    Ok(())
}

/// Takes a measurement on a new cluster whose zones are current.
fn with_zones(
    run: &Run<'_>,
    zones: usize,
    probe: Duration,
    measure: impl FnOnce(&mut Trial, &Namespaces) -> Result<Measurement>,
) -> Result<Measurement> {
    let links = Namespaces::make(MEMBERS + 1)?;
    let home = File::open("/proc/thread-self/ns/net")?;
    let site = File::open(format!("/proc/{}/ns/net", links.node(ZONES).pid()))?;
    setns(site, CloneFlags::CLONE_NEWNET).context("entering a network namespace needs root")?;
    let measured =
        Cluster::start_in(&links, run.programs, run.role, &run.dir, MEMBERS).and_then(|cluster| {
            let mut trial = Trial::new(cluster, zones, run.zones.deadline, false)?;
            if !trial.gentle_start(ROUTES.div_ceil(zones))? {
                return Ok(Measurement::unfinished().remark("the zones never became current"));
            }
            trial.fleet.set_probe_interval(probe);
            trial.fleet.run_for(REST)?;
            measure(&mut trial, &links)
        });
    setns(home, CloneFlags::CLONE_NEWNET)?;
    measured
}

impl Trial {
    fn power_loss(&mut self, links: &Namespaces, member: usize) -> Result<Measurement> {
        self.outage(|cluster| {
            links.cut_between(member, 0..=ZONES)?;
            cluster.kill(member)
        })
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

    /// Restarts members in turn, and measures the longest time that a new route takes to reach all zones meanwhile.
    /// The followers go first, several times, as a leader's resignation gives the clients new immediate retries.
    fn rolling_restart(&mut self) -> Result<Measurement> {
        let Self {
            cluster,
            fleet,
            zones,
            deadline,
            ..
        } = self;
        fleet.longest_back_off = Duration::ZERO;
        let longest = std::thread::scope(|scope| {
            let restarts = scope.spawn(|| {
                let leader = cluster.leader()?;
                for step in [1, 2, 1, 2, 1, 2, 0, 1, 2] {
                    cluster.restart_gracefully((leader + step) % MEMBERS)?;
                    std::thread::sleep(REST * 2);
                }
                anyhow::Ok(())
            });
            let mut longest = Duration::ZERO;
            for zone in (0..*zones).cycle().take_while(|_| !restarts.is_finished()) {
                let sent = Instant::now();
                fleet.advertise(zone)?;
                if !fleet.run_until_current(sent + *deadline)? {
                    return Ok(None);
                }
                longest = longest.max(sent.elapsed());
                fleet.run_for(ROUTE_INTERVAL)?;
            }
            restarts
                .join()
                .map_err(|_| anyhow!("a restart panicked"))??;
            anyhow::Ok(Some(longest))
        })?;
        Ok(longest.map_or_else(Measurement::unfinished, |it| self.with_back_off(it)))
    }

    fn with_back_off(&self, time: Duration) -> Measurement {
        let (seconds, back_off) = (time.as_secs_f64(), self.fleet.longest_back_off);
        Measurement::new(seconds).remark(format!("{seconds:.2} s, longest back-off {back_off:?}"))
    }
}
