//! Traces from each router that the source can be behind. Tenants may use the same addresses, so none is guessed.

use std::collections::HashSet;

use ic_view::finding::Issue;
use ic_view::text::{Text, text};
use ic_view::view::{RouterTraces, SourceRouter, Timestamp, Trace};

use super::endpoint::Endpoint;
use super::ends::End;
use super::journey::{Direction, Journey};
use super::subnets::Subnets;
use crate::analysis::Analysis;
use crate::walk::{Outcome, Site};

/// Number of steps after which no further routers are traced, and the answer is unknown. A tenant needs two, unless it
/// shares both its switch and its addresses with others.
const MAX_STEPS: usize = 50_000;

/// Maximum number of routers whose journeys are described. Each stands for all with the same outcome.
const MAX_DESCRIBED: usize = 32;

/// What is to be traced, as the user has typed it.
#[derive(Debug, Default)]
pub struct TraceRequest<'a> {
    pub from: &'a str,
    pub to: &'a str,
    /// The switch that selects the source's router.
    pub switch: Option<&'a str>,
    /// The pairs of ports between which the tunnel is measured as dead. A tenant that uses one stands for no other.
    pub dead_paths: HashSet<(&'a str, &'a str)>,
}

/// The traces of the routers that stand for all.
struct Judgement<'a> {
    /// The source's router is `None` if there was no choice.
    traces: Vec<(Option<Site<'a>>, SourceRouter, Trace)>,
    judged: usize,
    skipped: usize,
}

impl Judgement<'_> {
    fn single(trace: Trace) -> Self {
        Judgement {
            traces: vec![(None, SourceRouter::default(), trace)],
            judged: 1,
            skipped: 0,
        }
    }
}

impl From<Judgement<'_>> for RouterTraces {
    fn from(judgement: Judgement) -> RouterTraces {
        let traces = judgement.traces.into_iter();
        RouterTraces {
            traces: traces.map(|(_, router, trace)| (router, trace)).collect(),
            judged: judgement.judged,
            skipped: judgement.skipped,
        }
    }
}

impl Analysis {
    /// Returns the paths between two addresses, subnets or zones, there and back.
    ///
    /// # Errors
    /// A sentence that says why the two cannot be traced.
    pub fn trace(&mut self, now: Timestamp, from: &str, to: &str) -> Result<Trace, Text> {
        let request = TraceRequest {
            from,
            to,
            ..TraceRequest::default()
        };
        Ok(self.traces(now, &request)?.combined())
    }

    /// Returns the trace of each router, so that the caller can add what it knows before it combines them.
    ///
    /// # Errors
    /// A sentence that says why the request cannot be traced.
    pub fn traces(&mut self, now: Timestamp, request: &TraceRequest) -> Result<RouterTraces, Text> {
        let switch = request
            .switch
            .map(|typed| self.find_switch(typed))
            .transpose()?;
        let endpoints = (self.endpoint(request.from)?, self.endpoint(request.to)?);
        if let (Endpoint::Network(from), Endpoint::Network(to)) = endpoints
            && from.addr().is_ipv6() != to.addr().is_ipv6()
        {
            return Err(
                "One address is IPv4 and the other IPv6: specify two addresses of the same family."
                    .into(),
            );
        }
        let issues = self.issues();
        let (mut from, to) = (
            self.source(endpoints.0, switch),
            self.destination(endpoints.1, switch),
        );
        let mut judgement =
            match switch.and_then(|switch| self.describe_unrouted_switch(&from, &to, switch)) {
                Some(trace) => Judgement::single(trace),
                None => self.judge(&from, &to, &issues, &request.dead_paths),
            };
        for (router, _, trace) in &mut judgement.traces {
            from.router = *router;
            *trace = self.allow_for_routes_by_hand(std::mem::take(trace), &from, &to, &issues);
            trace.time = now;
            trace.select(switch.map(str::to_owned));
        }
        Ok(judgement.into())
    }

    /// Traces between two ends, each of which is taken to lie where its routes lead.
    pub(crate) fn trace_ends(&self, from: &End, to: &End, issues: &[Issue]) -> Trace {
        RouterTraces::from(self.judge(from, to, issues, &HashSet::new())).combined()
    }

    fn judge<'a>(
        &'a self,
        from: &End<'a>,
        to: &End<'a>,
        issues: &[Issue],
        dead_paths: &HashSet<(&str, &str)>,
    ) -> Judgement<'a> {
        let sources = self.sources(from, to);
        if to.owners.is_empty() || sources.routers.is_empty() {
            return Judgement::single(self.describe_unadvertised(from, to));
        }
        let (mut locals, mut journeys) = (Vec::new(), Vec::new());
        let (mut subnets, mut steps, mut skipped) = (<[Subnets; 2]>::default(), 0, 0);
        for site in sources.routers {
            if steps > MAX_STEPS {
                skipped += 1;
            } else if self.is_local(site, to) {
                locals.push(site);
            } else {
                let journey = self.journey(site, (from, to), &mut subnets);
                steps += journey.steps().count();
                journeys.push(journey);
            }
        }
        let is_dead = |journey: &Journey| {
            let mut steps = journey.steps();
            !dead_paths.is_empty()
                && steps.any(|step| {
                    step.to
                        .is_some_and(|to| dead_paths.contains(&(&step.from.name, &to.name)))
                })
        };
        if !locals.is_empty() {
            journeys.retain(|journey| journey.outcome() != Outcome::Unrouted);
        }
        let is_offered = |journey: &Journey| !journey.there.walk.steps.is_empty();
        let has_offer = journeys.iter().any(is_offered);
        if let (false, Some(local)) = (has_offer, locals.first()) {
            return Judgement::single(self.describe_local(from, to, local.zone));
        }
        if !has_offer || (from.is_zone() && to.is_zone()) {
            let trace = self.between_zones((from, to), journeys, &subnets, issues, is_dead);
            let skipped = if trace.has_path { skipped } else { 0 };
            let judged = if skipped > 0 {
                sources.count - skipped
            } else {
                1
            };
            return Judgement {
                judged,
                skipped,
                ..Judgement::single(trace)
            };
        }
        journeys.retain(is_offered);
        // Within one tenant, a second router with the source address is an overlap, which the journeys show.
        if !locals.is_empty() {
            let tenants = journeys
                .iter()
                .map(|journey| self.topology.tenant_of(journey.there.start));
            let tenants: HashSet<_> = tenants.collect();
            locals.retain(|site| !tenants.contains(&self.topology.tenant_of(*site)));
        }
        let judged = journeys.len() + locals.len();
        let mut traces = Vec::new();
        for journey in representatives(&journeys, is_dead) {
            let (site, first) = (journey.there.start, journey.there.walk.steps.first());
            let router = self.source_router(site, first.map(|step| &step.from.switch));
            traces.push((Some(site), router, self.describe(from, to, journey, issues)));
        }
        for site in locals.into_iter().take(RouterTraces::MAX_LISTED) {
            let router = self.source_router(site, None);
            traces.push((Some(site), router, self.describe_local(from, to, site.zone)));
        }
        let others = sources.count.saturating_sub(judged + skipped);
        if let Some((.., trace)) = traces
            .first_mut()
            .filter(|_| others > 0 && from.routes.len() > 1)
        {
            trace.notes.push(text!(
                "Routers that have the source address too, but no route to the destination: {}. To trace from one, add `--switch`.",
                others
            ));
        }
        Judgement {
            traces,
            judged,
            skipped,
        }
    }

    /// Describes the journey that stands for all tenants of two zones: a broken one, one in doubt, or else the best.
    fn between_zones(
        &self,
        (from, to): (&End, &End),
        journeys: Vec<Journey>,
        [far, near]: &[Subnets; 2],
        issues: &[Issue],
        is_dead: impl Fn(&Journey) -> bool,
    ) -> Trace {
        let has_several = journeys.len() > 1;
        let shown = journeys.into_iter().min_by_key(|journey| {
            let outcome = journey.outcome();
            let depends_on_tags =
                outcome == Outcome::Unknown && journey.directions().any(Direction::depends_on_tags);
            (
                outcome != Outcome::Broken,
                !depends_on_tags,
                outcome,
                !is_dead(journey),
            )
        });
        let Some(mut shown) = shown else {
            return self.describe_unadvertised(from, to);
        };
        if has_several {
            let back = shown.back.iter_mut().map(|direction| (direction, near));
            for (direction, all) in back.chain([(&mut shown.there, far)]) {
                direction.subnets = direction.subnets.map(|own| all.count().unwrap_or(own));
            }
        }
        self.describe(from, to, &shown, issues)
    }

    /// `exit` is the switch by which packets leave the router.
    fn source_router(&self, site: Site, exit: Option<&String>) -> SourceRouter {
        let switch = exit.or(self.topology.switches_of(site).first());
        let switch = switch.cloned().unwrap_or_default();
        let own = self.entrances_on(site.zone, &switch).find(|entrance| {
            let port = self.topology.next_hop(site.zone, entrance);
            port.is_ok_and(|(port, _)| Site::of(port) == site)
        });
        SourceRouter {
            zone: self.zone_name(site.zone),
            tag: own.map(|entrance| entrance.tag.clone()).unwrap_or_default(),
            switch,
            ..SourceRouter::default()
        }
    }
}

/// Returns the journeys that stand for all: one with each outcome, one between each two zones, and the first others.
fn representatives<'j, 'a>(
    journeys: &'j [Journey<'a>],
    is_dead: impl Fn(&Journey) -> bool,
) -> Vec<&'j Journey<'a>> {
    let (mut kinds, mut places) = (Vec::new(), HashSet::new());
    let (mut chosen, mut in_other_zones, mut others) = (Vec::new(), Vec::new(), Vec::new());
    for journey in journeys {
        let lacks_route = journey.steps().all(|step| step.fault.is_none());
        let kind = (
            journey.there.outcome,
            journey.outcome(),
            lacks_route,
            is_dead(journey),
        );
        let last = journey.there.walk.steps.last().map(|step| step.zone);
        let is_new_place = places.insert((journey.there.start.zone, last));
        if !kinds.contains(&kind) {
            kinds.push(kind);
            chosen.push(journey);
        } else if is_new_place {
            in_other_zones.push(journey);
        } else {
            others.push(journey);
        }
    }
    chosen.extend(
        in_other_zones
            .into_iter()
            .take(MAX_DESCRIBED.saturating_sub(chosen.len())),
    );
    chosen.extend(
        others
            .into_iter()
            .take(RouterTraces::MAX_LISTED.saturating_sub(chosen.len())),
    );
    chosen
}
