//! Keeps track of the echoes of a run.

use std::ops::Range;
use std::time::Duration;

use ic_tunnels::causes::Cause;

use crate::packet::{MIN_SIZE, OuterHeaders, Tunnel};
use crate::path::Path;
use crate::plan::{Plan, Target};
use crate::replies::{EchoState, ReplyCheck};
use crate::search::{Probe, Search};

/// The echoes of the present round, which the caller sends. Times count from any one moment.
pub trait Round {
    /// Returns what to send for a number of the round. Without a probe, it is a plain ping to the gateway's host.
    fn request(&self, number: usize) -> (&Tunnel, Option<Probe>);
    /// Notes that an echo was sent, or why it was not.
    fn sent(&mut self, number: usize, now: Duration, error: Option<String>);
    /// Notes a reply. `number` may be any value.
    fn received(&mut self, number: usize, outer: Option<OuterHeaders>, now: Duration);
    /// Returns whether no echo waits for a reply.
    fn is_complete(&self) -> bool;
}

/// What has happened to the echoes for one target.
#[derive(Debug, Clone, Default)]
pub struct Observation {
    /// The place among the target's paths of the one that is being tried, or was tried last.
    pub(crate) attempt: usize,
    pub(crate) search: Search,
    /// The echoes to the router, which are sent if an address behind it does not answer.
    pub(crate) router: Search,
    /// Whether the gateway's host has answered a ping outside of the tunnel.
    pub(crate) host_answers: bool,
    /// What was wrong with a reply that did not count.
    pub(crate) mismatch: Option<Cause>,
    /// Why the kernel has not sent the last small packet.
    pub(crate) send_error: Option<String>,
}

impl Observation {
    pub(crate) fn has_answer(&self) -> bool {
        self.search.time.or(self.router.time).is_some()
    }

    /// Returns the path that has answered, or else the most likely one. `None` if nothing was sent.
    pub(crate) fn path<'a>(&self, target: &'a Target) -> Option<&'a Path> {
        let place = if self.has_answer() { self.attempt } else { 0 };
        target.paths().nth(place)
    }
}

#[derive(Debug, Clone, Copy)]
enum Destination {
    Target(Probe),
    Router(Probe),
    Host,
}

struct Echo<'a> {
    target: usize,
    tunnel: &'a Tunnel,
    destination: Destination,
    sent_at: Duration,
    state: EchoState,
}

/// The echoes of a run, by their number. Times count from its start.
pub struct Echoes<'a> {
    plan: &'a Plan<'a>,
    size: Option<u16>,
    check: ReplyCheck,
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
        Echoes {
            plan,
            size,
            check: ReplyCheck::new(plan),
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
            let paths = || self.plan.targets[target].paths();
            if seen.search.has_given_up()
                && !seen.has_answer()
                && let Some(next) = paths().nth(seen.attempt + 1)
            {
                seen.attempt += 1;
                seen.search = Search::new(&next.tunnel, self.size);
                seen.router = seen.search.clone();
            }
            let Some(path) = paths().nth(seen.attempt) else {
                continue;
            };
            let mut add = |tunnel, destination, search: &Search| {
                timeout = timeout.max(Some(search.timeout()));
                self.echoes.push(Echo {
                    target,
                    tunnel,
                    destination,
                    sent_at: Duration::ZERO,
                    state: EchoState::Unsent,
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
}

impl Round for Echoes<'_> {
    fn request(&self, number: usize) -> (&Tunnel, Option<Probe>) {
        let echo = &self.echoes[number];
        match echo.destination {
            Destination::Target(probe) | Destination::Router(probe) => (echo.tunnel, Some(probe)),
            Destination::Host => (echo.tunnel, None),
        }
    }

    fn sent(&mut self, number: usize, now: Duration, error: Option<String>) {
        let echo = &mut self.echoes[number];
        if error.is_none() {
            (echo.sent_at, echo.state) = (now, EchoState::Waiting);
        }
        // A larger packet may just exceed the MTU of the device.
        let is_small =
            matches!(echo.destination, Destination::Target(probe) if probe.size == MIN_SIZE);
        // A further address without a route says nothing about the first one.
        let seen = &mut self.observations[echo.target];
        if is_small && (seen.attempt == 0 || error.is_none()) {
            seen.send_error = error;
        }
    }

    fn received(&mut self, number: usize, outer: Option<OuterHeaders>, now: Duration) {
        let Some(echo) = self.echoes.get_mut(number) else {
            return;
        };
        let Some(outcome) = self.check.take(&mut echo.state, echo.tunnel, outer) else {
            return;
        };
        let seen = &mut self.observations[echo.target];
        let time = now.saturating_sub(echo.sent_at);
        // The kernel's tunnel device shows only replies whose checksum it has accepted.
        if outer.is_none() && !matches!(echo.destination, Destination::Host) {
            seen.mismatch.take_if(|it| *it == Cause::WrongChecksum);
        }
        match (echo.destination, outcome) {
            (Destination::Host, _) => seen.host_answers = true,
            (_, Err(mismatch)) => seen.mismatch = Some(mismatch),
            (Destination::Target(probe), _) => seen.search.answered(probe, time),
            (Destination::Router(probe), _) => seen.router.answered(probe, time),
        }
    }

    fn is_complete(&self) -> bool {
        let mut round = self.echoes[self.first..].iter().rev();
        round.all(|it| it.state != EchoState::Waiting)
    }
}
