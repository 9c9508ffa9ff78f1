//! The load that zones cause: each zone monitors all of `OVN_IC_Southbound` and writes its routes, as `ovn-ic` does.
//!
//! The zones simulate these behaviors of Open vSwitch's client library: the requests after connecting, monitoring
//! `_Server`, leaving a server that is not the leader or has a stale index, a shuffled list of remotes with backoff
//! between attempts, the connection timeout, probes in both directions, resuming from the last transaction, and one
//! transaction in flight that is retried if its connection is lost.
//!
//! They do not simulate the northbound database, the second southbound connection that newer versions of `ovn-ic` use
//! for a lock, the time that a zone needs to parse and apply rows, or network delay and bandwidth.

pub mod backup;
pub mod endurance;
pub mod failover;
mod faults;
mod fleet;
mod guard;
mod redial;
pub mod requests;
mod skim;
mod zone;

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::Run;
use crate::cluster::Cluster;
use crate::contender::Role;
use crate::figure::{self, Measurement};
use crate::process_stat::{Busy, file_pages, peak_resident};
use fleet::Fleet;

const ROUTES_PER_ZONE: usize = 20;

/// Number of zones that get a new route while they have no server. Without these, resuming would have nothing to send.
const ROUTES_IN_OUTAGE: usize = 10;

/// Number of zones that connect at once in a gentle start. `ovsdb-server` lets 64 connections wait to be accepted.
const GENTLE_GROUP: usize = 32;

/// Time between two steps, in which a server finishes the work of the first.
const REST: Duration = Duration::from_millis(500);

/// Time between two new routes. In a real system they find the server idle.
const PAUSE: Duration = Duration::from_millis(5);

/// Maximum time for the zones to reach the leader. The leader of ovn-ic-db moves a zone every 10 s at most.
const SETTLE_TIME: Duration = Duration::from_secs(60);

const LOOPBACK: Option<Ipv4Addr> = Some(Ipv4Addr::LOCALHOST);

const MIB: f64 = (1 << 20) as f64;

pub fn run(run: &mut Run<'_>) -> Result<()> {
    let sizes = run.zones.clone();
    for &zones in &sizes.zones {
        for &nodes in &sizes.nodes {
            let plural = if nodes == 1 { "" } else { "s" };
            let name = format!("{zones} zones, {nodes} node{plural}");
            eprintln!("  {name}");
            measure(run, &name, zones, nodes).context(name)?;
        }
    }
    Ok(())
}

/// Runs the three steps, each on the zones that the one before has left current.
fn measure(run: &mut Run<'_>, name: &str, zones: usize, nodes: usize) -> Result<()> {
    let mut trial = Trial::start(run, zones, nodes)?;
    let cold_start = trial.cold_start()?;
    let mut is_current = cold_start.is_finished();
    // In a gentle start one zone writes the rows of all.
    if !is_current && !trial.is_guarded {
        drop(trial);
        trial = Trial::start(run, zones, nodes)?;
        is_current = trial.gentle_start(ROUTES_PER_ZONE)?;
    }
    let new_route = if is_current {
        trial.settle()?;
        trial.new_routes(run.zones.new_routes)?
    } else {
        Measurement::unfinished().remark("not even a gentle start made all zones current")
    };
    let beside_twin = match run.programs.compares_guard && zones > 1 {
        true if new_route.is_finished() => Some(trial.beside_twin(run.zones.new_routes)?),
        true => Some(Measurement::unfinished()),
        false => None,
    };
    let (recovery, bytes) = if beside_twin.as_ref().unwrap_or(&new_route).is_finished() {
        trial.death()?
    } else {
        (Measurement::unfinished(), Measurement::unfinished())
    };
    trial.note_peaks()?;
    let mut memory = Measurement::new(trial.peaks.iter().sum::<u64>() as f64 / MIB);
    if !cold_start.is_finished() {
        memory = memory.remark("without the cold start; new servers had a gentle start instead");
    } else if !recovery.is_finished() {
        memory = memory.remark("until the unfinished step");
    }
    let death = match nodes {
        1 => "kill and restart",
        _ => "the leader's death",
    };
    run.cost(format!("{name}: cold start"), "s", cold_start);
    run.cost(format!("{name}: new route, p99"), "ms", new_route);
    if let Some(measured) = beside_twin {
        run.cost(
            format!("{name}: new route beside a refused twin, p99"),
            "ms",
            measured,
        );
    }
    run.cost(format!("{name}: current after {death}"), "s", recovery);
    run.cost(format!("{name}: received after {death}"), "MiB", bytes);
    run.cost(format!("{name}: peak memory"), "MiB", memory);
    let shared = Measurement::new(trial.file_pages.iter().sum::<u64>() as f64 / MIB);
    run.cost(format!("{name}: of that, shared pages"), "MiB", shared);
    drop(trial);
    if nodes == 1 && !run.programs.compares_guard {
        let synced = synced_routes(run, zones)?;
        run.cost(format!("{name}: new synced route, p99"), "ms", synced);
    }
    Ok(())
}

/// Measures new routes at a single server that syncs each: ovn-ic-db by default, and `ovsdb-server` on request.
fn synced_routes(run: &Run<'_>, zones: usize) -> Result<Measurement> {
    let cluster = Cluster::start(run.programs, run.role, &run.dir, 1, 1, run.unix)?;
    let mut trial = Trial::new(cluster, zones, run.zones.deadline, LOOPBACK)?;
    trial.fleet.asks_for_sync = run.programs.ovn_ic_db(run.role).is_none();
    if trial.gentle_start(ROUTES_PER_ZONE)? {
        trial.new_routes(run.zones.new_routes)
    } else {
        Ok(Measurement::unfinished())
    }
}

struct Trial {
    cluster: Cluster,
    fleet: Fleet,
    zones: usize,
    deadline: Duration,
    /// Whether the guard is enforcing.
    is_guarded: bool,
    /// The member that was killed and not restarted.
    dead: Option<usize>,
    /// The most resident memory of each member, in bytes.
    peaks: Vec<u64>,
    /// The part of that which is pages of the program and its libraries.
    file_pages: Vec<u64>,
}

impl Trial {
    fn start(run: &Run<'_>, zones: usize, nodes: usize) -> Result<Self> {
        // The one row is the datapath of the transit switch.
        let cluster = Cluster::start(run.programs, run.role, &run.dir, nodes, 1, run.unix)?;
        let is_guarded = run.programs.compares_guard && run.role != Role::OvsdbServer;
        if is_guarded {
            let first = (0..zones * ROUTES_PER_ZONE).map(|route| route / ROUTES_PER_ZONE);
            let count = run.zones.new_routes;
            let new = (0..2 * count).map(|route| route % count * zones / count);
            let in_outage = 0..zones.min(ROUTES_IN_OUTAGE);
            guard::enforce(&cluster, zones, first.chain(new).chain(in_outage))?;
        }
        let trial = Self::new(cluster, zones, run.zones.deadline, LOOPBACK)?;
        Ok(Self {
            is_guarded,
            ..trial
        })
    }

    fn new(
        cluster: Cluster,
        zones: usize,
        deadline: Duration,
        network: Option<Ipv4Addr>,
    ) -> Result<Self> {
        let nodes = cluster.pids().len();
        let endpoints = (0..nodes).map(|member| cluster.endpoint(member));
        Ok(Self {
            fleet: Fleet::new(endpoints.collect(), network)?,
            is_guarded: false,
            cluster,
            zones,
            deadline,
            dead: None,
            peaks: vec![0; nodes],
            file_pages: vec![0; nodes],
        })
    }

    /// All zones start at once, at servers that have no zone yet.
    fn cold_start(&mut self) -> Result<Measurement> {
        let is_cluster = !self.cluster.is_standalone();
        let first_term = is_cluster.then(|| self.cluster.term()).transpose()?;
        self.fleet.grow_to(self.zones);
        for zone in 0..self.zones {
            self.fleet.register(zone, zone, ROUTES_PER_ZONE)?;
        }
        let measured = self.until_current()?.lost(self.fleet.lost);
        let mut facts = Vec::from_iter(measured.remark.clone());
        facts.extend(first_term.map(|first| match self.cluster.term() {
            Ok(term) => format!("{} elections", term - first),
            Err(error) => format!("elections unknown ({})", error.to_string().trim()),
        }));
        facts.push(format!(
            "zones gave up {} silent connections and received {:.0} MiB, the load generator used {:.0} % of a CPU",
            self.fleet.given_up,
            self.fleet.received as f64 / MIB,
            measured.generator * 100.0
        ));
        Ok(measured.remark(facts.join(", ")))
    }

    /// Reaches the end of a cold start the easy way, so that a server that fails there still has the later figures: one
    /// zone writes the rows of all, and then the others connect in small groups. Returns whether all are current.
    fn gentle_start(&mut self, routes_per_zone: usize) -> Result<bool> {
        let deadline = Instant::now() + self.deadline;
        self.fleet.grow_to(1);
        for zone in 0..self.zones {
            self.fleet.register(0, zone, routes_per_zone)?;
        }
        for zones in (1..self.zones).step_by(GENTLE_GROUP).chain([self.zones]) {
            self.fleet.grow_to(zones);
            if !self.fleet.run_until_current(deadline)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Waits until all zones are connected to the leader itself. Any that are not by then are measured where they are.
    fn settle(&mut self) -> Result<()> {
        let end = Instant::now() + SETTLE_TIME;
        while Instant::now() < end && self.fleet.spread()[self.cluster.leader()?] < self.zones {
            self.fleet.run_for(REST)?;
        }
        Ok(())
    }

    /// The zones take turns to write one route, each when the last zone has the one before.
    fn new_routes(&mut self, count: usize) -> Result<Measurement> {
        self.fleet.run_for(REST)?;
        let mut latency = figure::latencies()?;
        let lost = self.fleet.lost;
        let (busy, begun) = (Busy::start(&self.pids())?, Instant::now());
        for route in 0..count {
            let sent = Instant::now();
            self.fleet.advertise(route * self.zones / count)?;
            if !self.fleet.run_until_current(begun + self.deadline)? {
                let deadline = self.deadline;
                let remark = format!("{route} of {count} routes reached all zones in {deadline:?}");
                return Ok(Measurement::unfinished().remark(remark));
            }
            latency.saturating_record(sent.elapsed().as_nanos() as u64);
            self.fleet.run_for(PAUSE)?;
        }
        let used = busy.used()?;
        let p99 = latency.value_at_quantile(0.99) as f64 / 1e6;
        Ok(Measurement::new(p99)
            .latency(&latency)
            .server_time(used.server.as_secs_f64() / count as f64)
            .generator(used.generator_share(begun.elapsed()))
            .lost(self.fleet.lost - lost))
    }

    /// Measures new routes while the guard refuses a twin. Without the guard there is none, as it would delete routes.
    fn beside_twin(&mut self, count: usize) -> Result<Measurement> {
        if !self.is_guarded {
            return self.new_routes(count);
        }
        let twin = guard::Twin::start(&self.cluster.endpoint(self.cluster.leader()?))?;
        let measured = self.new_routes(count)?;
        let refused = twin.stop()?;
        Ok(if measured.is_finished() {
            measured.remark(format!("the twin was refused {refused} times"))
        } else {
            measured
        })
    }

    /// Kills the leader, or kills and restarts the only server. Returns the time from the end of its process until all
    /// zones are current, and what they have received meanwhile. The time includes the zones' waits between tries.
    fn death(&mut self) -> Result<(Measurement, Measurement)> {
        self.fleet.run_for(REST)?;
        self.note_peaks()?;
        let (leader, before) = (self.cluster.leader()?, self.fleet.received);
        let spread = self.fleet.spread();
        self.cluster.kill(leader)?;
        if self.cluster.is_standalone() {
            self.cluster.restart(leader)?;
        } else {
            self.dead = Some(leader);
        }
        for zone in 0..self.zones.min(ROUTES_IN_OUTAGE) {
            self.fleet.advertise(zone)?;
        }
        let mut time = self.until_current()?;
        if time.is_finished() && !self.cluster.is_standalone() {
            let (at_leader, zones) = (spread[leader], self.zones);
            time = time.remark(format!(
                "{at_leader} of {zones} zones were connected to the leader's own port"
            ));
        }
        let bytes = if time.is_finished() {
            Measurement::new((self.fleet.received - before) as f64 / MIB)
        } else {
            Measurement::unfinished()
        };
        Ok((time, bytes))
    }

    /// Measures the seconds until all zones are current.
    fn until_current(&mut self) -> Result<Measurement> {
        let (busy, begun) = (Busy::start(&self.pids())?, Instant::now());
        let finished = self.fleet.run_until_current(begun + self.deadline)?;
        let (elapsed, used) = (begun.elapsed(), busy.used()?);
        let measured = if finished {
            Measurement::new(elapsed.as_secs_f64()).server_time(used.server.as_secs_f64())
        } else {
            let (current, zones, deadline) = (self.fleet.current(), self.zones, self.deadline);
            let remark = format!("{current} of {zones} zones had all routes after {deadline:?}");
            Measurement::unfinished().remark(remark)
        };
        Ok(measured.generator(used.generator_share(elapsed)))
    }

    fn living(&self) -> impl Iterator<Item = (usize, u32)> + use<> {
        let dead = self.dead;
        let members = self.cluster.pids().into_iter().enumerate();
        members.filter(move |(member, _)| Some(*member) != dead)
    }

    fn pids(&self) -> Vec<u32> {
        self.living().map(|(_, pid)| pid).collect()
    }

    fn note_peaks(&mut self) -> Result<()> {
        for (member, pid) in self.living() {
            let peak = peak_resident(pid).with_context(|| format!("member {member} has exited"))?;
            if peak > self.peaks[member] {
                (self.peaks[member], self.file_pages[member]) = (peak, file_pages(pid)?);
            }
        }
        Ok(())
    }
}
