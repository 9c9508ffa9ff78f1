//! How long zones are out of date when a member fails silently or restarts.
//!
//! Each member has a network namespace, and all zones share another one. A router between them drops the packets of a
//! failed link. This needs root.

use std::fs::File;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use nix::sched::{CloneFlags, setns};
use test_harness::cluster::far_sites::FAR;
use test_harness::cluster::network::Namespaces;
use test_harness::cluster::network::slow::Pace;
use test_harness::packets::in_parallel;

use super::faults::{Fault, ZONE_NETWORK};
use super::redial::PROBE_INTERVAL;
use super::{REST, Trial};
use crate::cluster::Cluster;
use crate::figure::Measurement;
use crate::scenario::Run;

/// Number of routes of all zones at the start. With 20 for each of 1000 zones, the router would have to pass 12 GB.
const ROUTES: usize = 2000;
/// The lowest `ic_probe_interval` that `ovn-ic` accepts.
const SHORT_PROBE: Duration = Duration::from_secs(1);
/// Time between the starts of two clusters. They mostly wait, so they run side by side.
const START_INTERVAL: Duration = Duration::from_secs(2);

/// The faults with their names, and the zones' probe intervals. The longest come first.
#[rustfmt::skip]
const CASES: [(Fault, &str, Duration); 12] = [
    (Fault::FourLeaderPowerLosses, "worst of four leaders", SHORT_PROBE),
    (Fault::ReturnDuringMigration, "follower of ovsdb-server returns", PROBE_INTERVAL),
    (Fault::RollingRestart, "rolling restart", PROBE_INTERVAL),
    (Fault::PartialPartition, "leader reaches one of four", PROBE_INTERVAL),
    (Fault::FollowerPacketLoss, "follower loses 30 % of its packets", PROBE_INTERVAL),
    (Fault::LeaderPowerLoss, "leader loses power", PROBE_INTERVAL),
    (Fault::LeaderPowerLoss, "leader loses power", SHORT_PROBE),
    (Fault::LeaderFreeze, "leader is frozen", PROBE_INTERVAL),
    (Fault::LeaderFirewall, "leader's Raft ports are closed", PROBE_INTERVAL),
    (Fault::LeaderPartition, "leader is cut off from the members", PROBE_INTERVAL),
    (Fault::FollowerPowerLoss, "follower loses power", PROBE_INTERVAL),
    (Fault::FollowerPartition, "follower is cut off from the members", PROBE_INTERVAL),
];

pub fn run(run: &mut Run<'_>) -> Result<()> {
    let zones = run.zones.zones[0];
    let cases: Vec<_> = (0..).zip(CASES).collect();
    let times = in_parallel(&cases, |&(number, (fault, name, probe))| {
        std::thread::sleep(START_INTERVAL * number);
        with_zones(
            run,
            fault.measured_members(),
            (zones, Some(ZONE_NETWORK)),
            probe,
            |trial, links| fault.measure(trial, links),
        )
        .context(name)
    })?;
    for ((_, name, probe), time) in CASES.into_iter().zip(times) {
        run.cost(format!("{zones} zones: {name}, probe {probe:?}"), "s", time);
    }
    Ok(())
}

/// Counts the connections that zones need while nothing fails, but all links are far. One for each zone is the minimum.
pub fn short_probes(run: &mut Run<'_>) -> Result<()> {
    let zones = *run.zones.zones.last().context("no zones")?;
    for probe in [SHORT_PROBE, SHORT_PROBE * 2, SHORT_PROBE * 3] {
        // Only the address of their namespace has slow links, so the zones share it.
        let connections = with_zones(run, 0..3, (zones, None), probe, |trial, links| {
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

/// Takes a measurement on a new cluster whose zones are current and have settled.
fn with_zones(
    run: &Run<'_>,
    members: Range<usize>,
    (zones, network): (usize, Option<Ipv4Addr>),
    probe: Duration,
    measure: impl FnOnce(&mut Trial, &Namespaces) -> Result<Measurement>,
) -> Result<Measurement> {
    let links = Namespaces::make(members.end + 1)?;
    if let Some(network) = network {
        let (site, address) = (links.node(members.end), Namespaces::address(members.end));
        site.ip(&format!("route add local {network}/16 dev lo\n"))?;
        links
            .router()
            .ip(&format!("route add {network}/16 via {address}\n"))?;
    }
    let home = File::open("/proc/thread-self/ns/net")?;
    let site = File::open(format!("/proc/{}/ns/net", links.node(members.end).pid()))?;
    setns(site, CloneFlags::CLONE_NEWNET).context("entering a network namespace needs root")?;
    let measured =
        Cluster::start_in(&links, run.programs, run.role, &run.dir, members).and_then(|cluster| {
            let mut trial = Trial::new(cluster, zones, run.zones.deadline, network)?;
            if !trial.gentle_start(ROUTES.div_ceil(zones))? {
                return Ok(Measurement::unfinished().remark("the zones never became current"));
            }
            trial.settle()?;
            trial.fleet.set_probe_interval(probe);
            trial.fleet.run_for(REST)?;
            measure(&mut trial, &links)
        });
    setns(home, CloneFlags::CLONE_NEWNET)?;
    measured
}
