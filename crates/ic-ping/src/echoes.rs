//! Keeps track of the echoes of a run, and decides which replies count.

use std::collections::HashSet;
use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use crate::packet::{MIN_SIZE, OuterHeaders, Tunnel};
use crate::plan::Plan;
use crate::search::{Probe, Search};

/// The header for which Open vSwitch would drop a reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mismatch {
    Source(IpAddr),
    UdpPort(u16),
    Keys(u32, u16),
}

/// What has happened to the echoes for one target.
#[derive(Debug, Clone, Default)]
pub struct Observation {
    pub(crate) search: Search,
    /// The echoes to the router, which are sent if an address behind it does not answer.
    pub(crate) router: Search,
    /// Whether the gateway's host has answered a ping outside of the tunnel.
    pub(crate) host_answers: bool,
    /// What was wrong with a reply that did not count.
    pub(crate) mismatch: Option<Mismatch>,
    /// Why the kernel has not sent the last small packet.
    pub(crate) send_error: Option<String>,
}

#[derive(Debug, Clone, Copy)]
enum Destination {
    Target(Probe),
    Router(Probe),
    Host,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Unsent,
    Waiting,
    Rejected,
    Answered,
}

struct Echo<'a> {
    target: usize,
    tunnel: &'a Tunnel,
    destination: Destination,
    sent_at: Duration,
    state: State,
}

/// The echoes of a run, by their number. Times count from its start.
pub struct Echoes<'a> {
    plan: &'a Plan<'a>,
    /// The addresses of all gateways.
    sources: HashSet<IpAddr>,
    /// The keys of the switch and of the port, for each port of this zone.
    keys: HashSet<(i64, i64)>,
    echoes: Vec<Echo<'a>>,
    /// The number of the present round's first echo.
    first: usize,
    /// What was seen of each target of the plan.
    pub observations: Vec<Observation>,
}

impl<'a> Echoes<'a> {
    /// Starts a run that tries one size, or with `None` finds the largest one.
    pub fn new(plan: &'a Plan<'a>, size: Option<u16>) -> Echoes<'a> {
        let observations = plan.targets.iter().map(|target| {
            let search = target
                .path
                .as_ref()
                .map(|it| Search::new(&it.tunnel, size))
                .unwrap_or_default();
            Observation {
                router: search.clone(),
                search,
                ..Observation::default()
            }
        });
        let tunnels = plan.all.gateways.iter().flat_map(|it| &it.tunnels);
        let ports = plan.all.ports_of(&plan.gateway.zone);
        let keys = ports.filter_map(|it| Some((*plan.all.switch_keys.get(&it.switch)?, it.key)));
        Echoes {
            plan,
            sources: tunnels.map(|it| it.1).collect(),
            keys: keys.collect(),
            echoes: Vec::new(),
            first: 0,
            observations: observations.collect(),
        }
    }

    /// Returns the numbers of the next echoes, and how long to wait for their answers. `None` ends the run.
    pub fn next_round(&mut self) -> Option<(Range<usize>, Duration)> {
        self.first = self.echoes.len();
        let mut timeout = None;
        for (target, seen) in self.observations.iter_mut().enumerate() {
            let Ok(path) = &self.plan.targets[target].path else {
                continue;
            };
            let mut add = |tunnel, destination, search: &Search| {
                timeout = timeout.max(Some(search.timeout()));
                self.echoes.push(Echo {
                    target,
                    tunnel,
                    destination,
                    sent_at: Duration::ZERO,
                    state: State::Unsent,
                });
            };
            let is_silent = self.first > 0 && seen.search.time.is_none();
            let probes = seen.search.next_round();
            if is_silent && !probes.is_empty() && !seen.host_answers {
                add(&path.tunnel, Destination::Host, &seen.search);
            }
            for probe in probes {
                add(&path.tunnel, Destination::Target(probe), &seen.search);
            }
            if is_silent && let Some(tunnel) = &path.to_router {
                for probe in seen.router.next_round() {
                    add(tunnel, Destination::Router(probe), &seen.router);
                }
            }
        }
        Some((self.first..self.echoes.len(), timeout?))
    }

    /// Returns what to send for a number of the round. Without a probe, it is a plain ping to the gateway's host.
    pub fn request(&self, number: usize) -> (&'a Tunnel, Option<Probe>) {
        let echo = &self.echoes[number];
        match echo.destination {
            Destination::Target(probe) | Destination::Router(probe) => (echo.tunnel, Some(probe)),
            Destination::Host => (echo.tunnel, None),
        }
    }

    /// Notes that an echo was sent, or why it was not.
    pub fn sent(&mut self, number: usize, now: Duration, error: Option<String>) {
        let echo = &mut self.echoes[number];
        if error.is_none() {
            (echo.sent_at, echo.state) = (now, State::Waiting);
        }
        // A larger packet may just exceed the MTU of the device.
        if matches!(echo.destination, Destination::Target(probe) if probe.size == MIN_SIZE) {
            self.observations[echo.target].send_error = error;
        }
    }

    /// Notes a reply. It is seen once for each device that it passes, and `number` may be any value.
    pub fn received(&mut self, number: usize, outer: Option<OuterHeaders>, now: Duration) {
        let Some(echo) = self.echoes.get(number) else {
            return;
        };
        let mismatch = match (echo.state, outer) {
            // The kernel's tunnel device shows a rejected reply again without its outer headers, before it is dropped.
            (State::Unsent | State::Answered, _) | (State::Rejected, None) => return,
            (_, outer) => outer.and_then(|it| self.mismatch(echo.tunnel, it)),
        };
        let echo = &mut self.echoes[number];
        let seen = &mut self.observations[echo.target];
        let time = now.saturating_sub(echo.sent_at);
        echo.state = State::Answered;
        match echo.destination {
            Destination::Host => seen.host_answers = true,
            _ if mismatch.is_some() => (echo.state, seen.mismatch) = (State::Rejected, mismatch),
            Destination::Target(probe) => seen.search.answered(probe, time),
            Destination::Router(probe) => seen.router.answered(probe, time),
        }
    }

    /// Checks the headers of a reply. It may return from another gateway, and by another switch.
    fn mismatch(&self, tunnel: &Tunnel, outer: OuterHeaders) -> Option<Mismatch> {
        let (switch, port) = outer.keys;
        if !self.sources.contains(&outer.source) {
            Some(Mismatch::Source(outer.source))
        } else if outer.udp_port != tunnel.udp_port {
            Some(Mismatch::UdpPort(outer.udp_port))
        } else if !self.keys.contains(&(switch.into(), port.into())) {
            Some(Mismatch::Keys(switch, port))
        } else {
            None
        }
    }

    /// Returns whether no echo of the present round waits for a reply.
    pub fn is_round_complete(&self) -> bool {
        self.echoes[self.first..]
            .iter()
            .rev()
            .all(|it| it.state != State::Waiting)
    }
}
