//! Watches all targets of a publisher in rounds of about a second, and makes its publication.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use ic_tunnels::causes::Cause;
use ic_tunnels::port_mtus::PortMtus;
use ic_tunnels::publication::{PathResult, Publication};
use ic_view::view::{MIN_PACKET, PathState};

use crate::addresses::Addresses;
use crate::echoes::Round;
use crate::packet::{OuterHeaders, Tunnel};
use crate::path::Obstacle;
use crate::plan::Plan;
use crate::replies::{EchoState, ReplyCheck};
use crate::search::{Probe, TIMEOUT};
use crate::sharing::{self, Placed};
use crate::vswitch::Setup;
use crate::watch::{Purpose, Watch};

/// Minimum length of a round.
pub const ROUND: Duration = Duration::from_secs(1);
/// Number of targets that have their turn in one round. As many more can retry after a loss.
const TURNS: usize = 200;
/// Maximum number of searches for the largest packet at one time.
const SEARCHES: usize = 20;
/// Maximum time to wait for the answers of a distant target.
const MAX_TIMEOUT: Duration = Duration::from_secs(4);

/// A path, by the names of its ports and of the far chassis.
#[derive(Debug)]
struct Target {
    from: String,
    to: String,
    gateway: String,
    /// Whether the port has answered through an earlier tunnel.
    has_answered: bool,
    /// Without a watch, the fault on this gateway, if that is why nothing is sent.
    watch: Result<Watch, Option<Cause>>,
}

#[derive(Debug)]
struct Echo {
    target: usize,
    tunnel: Tunnel,
    purpose: Purpose,
    sent_at: Duration,
    state: EchoState,
}

/// The state of a publisher.
#[derive(Debug, Default)]
pub struct Watcher {
    zone: String,
    gateway: String,
    zones: usize,
    /// As Open vSwitch was last read, so that its restart changes no result. `None` if it never was.
    setup: Option<Setup>,
    far_mtus: PortMtus,
    check: ReplyCheck,
    targets: Vec<Target>,
    /// The target whose turn is next.
    cursor: usize,
    /// The targets that have their turn in this round.
    playing: Vec<usize>,
    /// The echoes of the last round, whose answers may be late, and from `current` on those of this one.
    echoes: Vec<Echo>,
    current: usize,
    /// The number of the first of them.
    first: usize,
}

impl Watcher {
    /// Takes new targets, between two rounds. What is known of a tunnel that has not changed stays.
    pub fn follow(&mut self, plan: &Plan) {
        let former = std::mem::take(&mut self.targets).into_iter();
        let mut former: HashMap<_, _> = former
            .map(|it| ((it.from.clone(), it.to.clone()), it))
            .collect();
        for (place, target) in plan.targets.iter().enumerate() {
            let (from, to) = (target.own.name.clone(), target.port.name.clone());
            let former = former.remove(&(from.clone(), to.clone()));
            let has_answered = former.as_ref().is_some_and(Target::has_answered);
            let watch = match &target.path {
                Ok(path) => {
                    let addresses = Addresses::new(path, &target.other_paths);
                    let former = former.and_then(|it| it.watch.ok());
                    let kept =
                        former.and_then(|mut it| it.addresses.update(&addresses).then_some(it));
                    Ok(kept.unwrap_or_else(|| Watch::new(addresses, place)))
                }
                Err(Obstacle::Local(cause)) => Err(Some(*cause)),
                Err(_) => Err(None),
            };
            let gateway = plan.all.gateway(target.port).map(|it| it.chassis.clone());
            self.targets.push(Target {
                from,
                to,
                gateway: gateway.unwrap_or_default(),
                has_answered,
                watch,
            });
        }
        (self.zone, self.gateway) = (plan.gateway.zone.clone(), plan.gateway.chassis.clone());
        self.zones = plan.all.zones.len();
        self.setup = plan.setup.or(self.setup);
        self.check = ReplyCheck::new(plan);
        self.forget_echoes(self.echoes.len());
        let gateways =
            HashSet::<&String>::from_iter(plan.all.gateways.iter().map(|it| &it.chassis));
        self.far_mtus.0.retain(|it, _| gateways.contains(it));
        self.set_needed_sizes();
    }

    /// Takes the MTUs that a server knows. Those that it lacks stay, as it may just have started.
    pub fn learn(&mut self, far_mtus: PortMtus) {
        self.far_mtus.0.extend(far_mtus.0);
        self.set_needed_sizes();
    }

    fn port_mtu(&self) -> u16 {
        self.setup.map_or(MIN_PACKET, |it| it.port_mtu)
    }

    fn set_needed_sizes(&mut self) {
        let own = self.port_mtu();
        for target in &mut self.targets {
            if let Ok(watch) = &mut target.watch {
                watch.needed = self.far_mtus.needed(own, &target.gateway);
            }
        }
    }

    /// Returns the number of paths whose state depends on the MTU at the far gateway.
    pub fn narrow(&self) -> usize {
        let sizes = self
            .watches()
            .filter_map(|it| it.1.figures().largest_packet);
        sizes.filter(|it| *it < self.port_mtu()).count()
    }

    fn forget_echoes(&mut self, count: usize) {
        self.echoes.drain(..count);
        (self.first, self.current) = (self.first + count, self.echoes.len());
    }

    /// Returns whether there is anything to send.
    pub fn is_active(&self) -> bool {
        self.watches().next().is_some()
    }

    /// Returns the number of paths that have stopped answering, or that this gateway's Open vSwitch prevents.
    pub fn broken(&self) -> usize {
        let is_broken = |target: &&Target| match &target.watch {
            Ok(watch) => watch.is_down() && target.has_answered(),
            Err(cause) => cause.is_some(),
        };
        self.targets.iter().filter(is_broken).count()
    }

    fn watches(&self) -> impl Iterator<Item = (usize, &Watch)> {
        let targets = self.targets.iter().enumerate();
        targets.filter_map(|(place, it)| Some((place, it.watch.as_ref().ok()?)))
    }

    /// Returns the numbers of the next echoes, and how long to wait for their answers. The numbers fit 32 bits.
    pub fn begin_round(&mut self, now: Duration) -> (Range<usize>, Duration) {
        self.forget_echoes(self.current);
        if self.first > (u32::MAX / 2) as usize {
            self.forget_echoes(self.echoes.len());
            self.first = 0;
        }
        self.set_leads();
        let (later, earlier): (Vec<_>, Vec<_>) = self.watches().partition(|it| it.0 >= self.cursor);
        let all = [later, earlier].concat();
        let bursts = sharing::bursts(&all);
        let (retrying, regular): (Vec<Placed>, Vec<Placed>) = all
            .iter()
            .partition(|it| it.1.wants_burst && bursts.contains(&it.0));
        let [regular, retrying] =
            [regular, retrying].map(|list| Vec::from_iter(list.iter().map(|it| it.0).take(TURNS)));
        let searching = searches(&all, now);
        let times = all.iter().filter_map(|it| it.1.time());
        let slowest = times.max().unwrap_or_default();

        self.cursor = regular.last().map_or(self.cursor, |it| it + 1);
        self.playing = [regular, retrying].concat();
        for target in self.playing.clone() {
            self.add_echoes(target, |watch| watch.begin_turn(bursts.contains(&target)));
        }
        for target in searching {
            self.add_echoes(target, |watch| {
                if !watch.is_searching() {
                    watch.start_search();
                }
                watch.search_step(now)
            });
        }
        let numbers = self.first + self.current..self.first + self.echoes.len();
        (numbers, (2 * slowest).clamp(TIMEOUT, MAX_TIMEOUT))
    }

    fn set_leads(&mut self) {
        let leads = sharing::leads(self.watches());
        for (place, target) in self.targets.iter_mut().enumerate() {
            if let Ok(watch) = &mut target.watch {
                let lead = leads.get(&watch.far_gateway()).filter(|it| it.0 != place);
                watch.set_lead(lead.map(|it| it.1));
            }
        }
    }

    fn add_echoes(&mut self, target: usize, purposes: impl FnOnce(&mut Watch) -> Vec<Purpose>) {
        if let Ok(watch) = &mut self.targets[target].watch {
            self.echoes
                .extend(purposes(watch).into_iter().map(|purpose| Echo {
                    target,
                    tunnel: watch.tunnel(purpose).clone(),
                    purpose,
                    sent_at: Duration::ZERO,
                    state: EchoState::Unsent,
                }));
        }
    }

    /// Evaluates the round.
    pub fn end_round(&mut self, now: Duration) {
        let playing = std::mem::take(&mut self.playing);
        let watches = playing.iter().flat_map(|it| &self.targets[*it].watch);
        let dead = sharing::dead_tunnels(watches);
        for target in playing {
            if let Ok(watch) = &mut self.targets[target].watch {
                watch.end_turn(now, dead.contains(&watch.far_gateway()));
            }
        }
    }

    /// Returns the results.
    pub fn publication(&self) -> Publication {
        let answering = self
            .watches()
            .map(|it| it.1)
            .filter(|it| it.has_answered && !it.is_down());
        let answering: HashSet<IpAddr> = answering.map(|it| it.path().tunnel.outer.1).collect();
        let paths = self.targets.iter().map(|target| {
            let (state, cause) = match &target.watch {
                Ok(watch) => self.judge(watch, &answering),
                Err(Some(cause)) => (PathState::Down, Some(*cause)),
                Err(None) => (PathState::NotTested, None),
            };
            let watch = target
                .watch
                .as_ref()
                .ok()
                .filter(|_| state != PathState::Inconclusive);
            PathResult {
                from: target.from.clone(),
                to: target.to.clone(),
                gateway: target.gateway.clone(),
                state,
                figures: watch.map(Watch::figures).unwrap_or_default(),
                cause,
                has_answered: target.has_answered(),
                is_host_silent: watch.is_some_and(|it| it.is_down() && !it.host_answers()),
                is_lossy: watch.is_some_and(Watch::is_lossy),
                silent_addresses: watch
                    .map(|it| it.addresses.silent(it.is_down()))
                    .unwrap_or_default(),
            }
        });
        let (zone, gateway) = (self.zone.clone(), self.gateway.clone());
        Publication {
            port_mtu: self.setup.map(|it| it.port_mtu),
            bypass: self.setup.and_then(|it| it.bypass),
            ..Publication::new(zone, gateway, paths.collect(), self.zones)
        }
    }

    fn judge(&self, watch: &Watch, answering: &HashSet<IpAddr>) -> (PathState, Option<Cause>) {
        let (path, is_down) = (watch.path(), watch.is_down());
        let bypass = self.setup.and_then(|it| it.bypass);
        match (watch.fault, bypass, path.doubt()) {
            (Some(fault), ..) if is_down => (PathState::Down, Some(fault)),
            // A card can begin to take the answers of any flow at any time.
            (_, Some(by), _) if is_down || watch.is_lossy() => {
                (PathState::Inconclusive, Some(Cause::Hidden { by }))
            }
            _ if is_down && answering.contains(&path.tunnel.outer.1) => {
                (PathState::Down, Some(Cause::SilentPort))
            }
            _ if is_down => (PathState::Down, Some(path.silence(watch.host_answers()))),
            _ if !watch.has_answered => (PathState::NotTested, None),
            _ if watch.is_lossy() => (PathState::Loss, None),
            _ if watch.awaits_burst() => (PathState::NotTested, None),
            _ if watch.is_too_small() => (PathState::SmallPackets, None),
            (.., Some(doubt)) => (PathState::Inconclusive, Some(doubt)),
            _ => (PathState::Up, None),
        }
    }
}

/// Returns the places of the watches that search for their largest packet in this round: those that have begun, and
/// then those that have waited for longest.
fn searches(watches: &[Placed], now: Duration) -> Vec<usize> {
    let mut running = Vec::from_iter(watches.iter().copied().filter(|it| it.1.is_searching()));
    let mut due = Vec::from_iter(watches.iter().filter(|it| it.1.wants_search(now).is_some()));
    due.sort_unstable_by_key(|it| (it.1.wants_search(now), it.0));
    running.extend(due);
    sharing::admit(running).take(SEARCHES).collect()
}

impl Target {
    fn has_answered(&self) -> bool {
        self.has_answered || self.watch.as_ref().is_ok_and(|it| it.has_answered)
    }
}

impl Round for Watcher {
    fn request(&self, number: usize) -> (&Tunnel, Option<Probe>) {
        let echo = &self.echoes[number - self.first];
        match echo.purpose {
            Purpose::Small(probe)
            | Purpose::Search(probe)
            | Purpose::Check(probe)
            | Purpose::Other(_, probe) => (&echo.tunnel, Some(probe)),
            Purpose::Host(_) => (&echo.tunnel, None),
        }
    }

    fn sent(&mut self, number: usize, now: Duration, error: Option<String>) {
        let echo = &mut self.echoes[number - self.first];
        match (error, echo.purpose, &mut self.targets[echo.target].watch) {
            (None, ..) => (echo.sent_at, echo.state) = (now, EchoState::Waiting),
            // A larger packet may just exceed the MTU of the device.
            (_, Purpose::Small(_), Ok(watch)) => watch.note_fault(watch.path().not_sent()),
            _ => {}
        }
    }

    fn received(&mut self, number: usize, outer: Option<OuterHeaders>, now: Duration) {
        let place = number.wrapping_sub(self.first);
        if let Some(echo) = self.echoes.get_mut(place)
            && let Ok(watch) = &mut self.targets[echo.target].watch
        {
            match self.check.take(&mut echo.state, &echo.tunnel, outer) {
                Some(Ok(())) => watch.answered(
                    echo.purpose,
                    now.saturating_sub(echo.sent_at),
                    place < self.current,
                ),
                Some(Err(mismatch)) => watch.note_fault(mismatch),
                None => {}
            }
        }
    }

    fn is_complete(&self) -> bool {
        let mut round = self.echoes[self.current..].iter().rev();
        round.all(|it| it.state != EchoState::Waiting)
    }
}
