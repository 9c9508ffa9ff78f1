//! Produces the text of a trace from the journey that was walked.

use ic_rows::routes::Origin;
use ic_rows::row::RowId;
use ic_view::finding::Issue;
use ic_view::format::broken_paths;
use ic_view::text::{Text, text};
use ic_view::view::{Answer, Command, Severity, Trace, Way};
use ipnet::IpNet;

use super::causes::cause;
use super::endpoint::Endpoint;
use super::ends::End;
use super::journey::{Direction, Journey};
use crate::analysis::Analysis;
use crate::walk::{Fault, Outcome, Step};

/// Maximum number of legs that a way shows. Those with a missing link go first.
const MAX_LEGS: usize = 64;

impl Analysis {
    /// Returns a trace without ways.
    fn headline(&self, from: &End, to: &End, answer: Answer, text: Text) -> Trace {
        let (from, to) = (
            self.end_text(from).to_string(),
            self.end_text(to).to_string(),
        );
        let mut trace = Trace {
            from,
            to,
            ..Trace::default()
        };
        trace.conclude(answer, text);
        trace
    }

    pub(crate) fn end_text(&self, end: &End) -> Text {
        match end.endpoint {
            Endpoint::Zone(zone) => self.zone_text(zone),
            Endpoint::Network(network) => network_text(network),
        }
    }

    pub(crate) fn zone_text(&self, zone: RowId) -> Text {
        text!("{:name}", self.zone_name(zone))
    }

    pub(crate) fn describe_local(&self, from: &End, to: &End, zone: RowId) -> Trace {
        let zone = self.zone_text(zone);
        let text = text!(
            "Both endpoints are in {}: packets between them do not leave that zone.",
            zone
        );
        let mut trace = self.headline(from, to, Answer::Path, text);
        for end in [from, to] {
            let is_contested = |prefix| !self.overlaps.conflicts_at(prefix).is_empty();
            if end.is_only_static() {
                let reason = text!(
                    "only a static route of {} covers {}",
                    zone,
                    self.end_text(end)
                );
                trace.conclude_unknown(&reason);
            } else if end.prefixes().any(is_contested) {
                trace.conclude_unknown(&text!("subnets overlap at {}", self.end_text(end)));
            }
        }
        trace
    }

    /// Returns the trace from a switch or router that has ports, but none that routes are exchanged over.
    pub(crate) fn describe_unrouted_switch(
        &self,
        from: &End,
        to: &End,
        switch: &str,
    ) -> Option<Trace> {
        self.topology
            .switches
            .get(switch)
            .filter(|ports| ports.routed.is_empty())?;
        let mut trace = self.headline(from, to, Answer::Unknown, Text::new());
        trace.conclude_unknown(&text!(
            "no routes are exchanged over the ports of {:name}",
            switch
        ));
        Some(trace)
    }

    pub(crate) fn describe_unadvertised(&self, from: &End, to: &End) -> Trace {
        if let Some(switch) = from.switch.filter(|_| !to.owners.is_empty()) {
            let why = match from.endpoint {
                Endpoint::Zone(_) => text!("it has no router on {:name}", switch),
                Endpoint::Network(_) => text!(
                    "no router on {:name} advertises a subnet that contains it",
                    switch
                ),
            };
            let text = text!("There is no path from {}: {}.", self.end_text(from), why);
            return self.headline(from, to, Answer::NoPath, text);
        }
        let (word, end) = if to.owners.is_empty() {
            ("to ", to)
        } else {
            ("from ", from)
        };
        let text = text!("There is no path {}{}", word, self.end_text(end));
        let inner = match end.endpoint {
            Endpoint::Network(network) => self.routes.within(network).next(),
            Endpoint::Zone(_) => None,
        };
        let mut trace = self.headline(
            from,
            to,
            Answer::NoPath,
            text!("{}: no zone advertises a subnet that contains it.", text),
        );
        trace.remedy = match inner {
            Some(inner) => text!("Trace a smaller subnet within that range, such as {:address}.", inner),
            None => "Check that the zone containing this address advertises routes and does not exclude \
                     that subnet. Load balancers and unadvertised static routes are not visible here."
                .into(),
        };
        trace
    }

    pub(crate) fn describe(
        &self,
        from: &End,
        to: &End,
        journey: &Journey,
        issues: &[Issue],
    ) -> Trace {
        let Journey { there, back } = journey;
        let source = there.start.zone;
        let goal = self.goal(there, to);
        let between = text!("from {} to {}", self.zone_text(source), goal);
        let text = text!("There is a path {}, and back.", between);
        let mut trace = self.headline(from, to, Answer::Path, text);
        trace.ways.push(self.way(there, to, goal.to_string()));
        trace.ways.extend(
            back.iter()
                .map(|it| self.way(it, from, self.zone_name(source))),
        );
        let zone_check = ic_view::unseen::zone_check(&["trace", &trace.from, &trace.to]);
        let directions = std::iter::once((there, to)).chain(back.iter().map(|it| (it, from)));
        let open = directions.filter(|(it, _)| it.outcome != Outcome::Arrived);
        // A missing link decides, even if the other direction is unknown.
        let Some((direction, end)) = open.min_by_key(|(it, _)| it.outcome == Outcome::Unknown)
        else {
            let steps = journey.steps();
            trace.checks = ic_view::unseen::distinct(steps.filter_map(|it| self.tunnel_check(it)));
            trace.checks.push(zone_check);
            return trace;
        };
        let (reason, issue) = (
            self.reason(direction, end),
            cause(self, direction, end, issues),
        );
        let is_critical = issue.is_some_and(|it| it.severity == Severity::Critical);
        let is_unknown = match (direction.outcome, direction.walk.fault()) {
            (Outcome::Unknown, _) | (_, Some((_, Fault::Table))) => true,
            (Outcome::Unrouted, None) => !is_critical && self.may_have_detour(direction, end),
            _ => false,
        };
        if is_unknown {
            trace.conclude_unknown(&reason);
            trace.remedy = Text::from(if direction.depends_on_tags() {
                "Read the zones' tag rules, which decide what each router learns."
            } else {
                "Check that the routers have routes to each other."
            });
            trace.commands = vec![Command::new(zone_check.at, zone_check.line)];
            return trace;
        }
        let text = match (there.outcome, is_partial(direction)) {
            (Outcome::Arrived, true) => text!(
                "There is a path {}, but some of the return paths are broken: {}.",
                between,
                reason
            ),
            (Outcome::Arrived, false) => {
                text!(
                    "There is a path {}, but no return path: {}.",
                    between,
                    reason
                )
            }
            (Outcome::Unknown, _) => text!("Traffic {} has no return path: {}.", between, reason),
            (_, true) => text!("Only some of the paths {} work: {}.", between, reason),
            (_, false) => text!("There is no path {}: {}.", between, reason),
        };
        trace.conclude(Answer::NoPath, text);
        if let Some(issue) = issue {
            trace.finding = Some(issue.key.clone());
            let switch = direction.walk.fault().map(|(step, _)| &step.from.switch);
            let own = switch.and_then(|switch| self.part_on(issue, switch));
            let issue = own.as_ref().unwrap_or(issue);
            trace.remedy = issue.remedy.clone();
            trace.commands = ic_view::finding::printable(issue.commands.clone());
        }
        trace
    }

    /// Returns the zones that a direction leads to or is meant to: `az2`, `az2 and az3`.
    fn goal(&self, direction: &Direction, to: &End) -> Text {
        let zones = direction.walk.steps.iter().map(|step| step.zone);
        let mut zones: Vec<RowId> = zones.filter(|zone| to.owners.contains(zone)).collect();
        if zones.is_empty() {
            zones.extend(
                to.owners
                    .iter()
                    .filter(|zone| **zone != direction.start.zone),
            );
        }
        zones.sort_by_cached_key(|zone| ic_view::name_order::OrderedName(self.zone_name(*zone)));
        zones.dedup();
        match zones[..] {
            [] => self.end_text(to),
            [zone] => self.zone_text(zone),
            [a, b] => text!("{} and {}", self.zone_text(a), self.zone_text(b)),
            [first, ..] => text!(
                "{} and {} more zones",
                self.zone_text(first),
                zones.len() - 1
            ),
        }
    }

    /// Returns why a direction has no path, as the second half of a sentence.
    fn reason(&self, direction: &Direction, to: &End) -> Text {
        if direction.depends_on_tags() {
            let mut steps = direction.walk.steps.iter();
            let overlap = steps.find_map(|step| Some((step, Fault::Overlap(step.rivalry?))));
            if let Some((step, fault)) = direction.walk.fault().or(overlap) {
                let what = self.fault_texts(step, fault).0;
                return text!("{}, but the routes have different tags", what);
            }
        }
        match direction
            .walk
            .fault()
            .filter(|_| direction.outcome != Outcome::Unknown)
        {
            Some((step, fault)) => self.fault_texts(step, fault).0,
            None => self.missing_route(direction, to),
        }
    }

    fn missing_route(&self, direction: &Direction, to: &End) -> Text {
        let Some(target) = direction.target else {
            let has_others = to
                .owners
                .iter()
                .any(|zone| self.entrances(*zone).next().is_some());
            let zone = self.end_text(to);
            return match to.assumed {
                _ if !has_others => text!("{} advertises no subnet", zone),
                None if let Some(switch) = to.switch => {
                    text!("{} advertises no such subnet on {:name}", zone, switch)
                }
                Some(it) => text!("{} does not advertise {}", zone, network_text(it)),
                None => text!("{} advertises no subnet of that address family", zone),
            };
        };
        let (start, walk) = (direction.start.zone, &direction.walk);
        let is_near = |zone: &RowId| self.topology.are_neighbors(start, *zone);
        match (walk.end, walk.steps.last()) {
            (_, None) if !to.owners.iter().any(is_near) => {
                "they share no transit switch, and no hub routes between them".into()
            }
            (_, None) => text!(
                "no route to {} is offered to {}",
                network_text(target),
                self.zone_text(start)
            ),
            (Some(end), Some(step)) if step.origin == Some(Origin::Connected) => {
                text!(
                    "{} is routed to {} instead",
                    network_text(target),
                    self.zone_text(end)
                )
            }
            (Some(end), _) => text!(
                "the known path ends at {}, which is offered no route to {}",
                self.zone_text(end),
                network_text(target)
            ),
            (None, _) => text!("the routes to {} form a loop", network_text(target)),
        }
    }

    fn way(&self, direction: &Direction, to: &End, name: String) -> Way {
        let all = &direction.walk.steps;
        let mut steps: Vec<&Step> = all.iter().collect();
        if steps.len() > MAX_LEGS {
            steps.sort_by_key(|step| step.fault.is_none());
            steps.truncate(MAX_LEGS);
        }
        let mut notes = Vec::new();
        for note in steps.iter().filter_map(|step| self.note(step, to)) {
            if !notes.contains(&note) {
                notes.push(note);
            }
        }
        if let Some((faulty, _)) = direction
            .walk
            .fault()
            .filter(|_| direction.outcome == Outcome::Broken && is_partial(direction))
        {
            let equal = all.iter().filter(|it| it.from.zone == faulty.from.zone);
            let broken = equal.clone().filter(|it| it.fault.is_some()).count();
            let count = equal.count();
            notes.extend((count > 1).then(|| broken_paths(broken, count).into()));
        }
        if all.len() > steps.len() {
            notes.push(text!(
                "{} more paths are not shown.",
                all.len() - steps.len()
            ));
        }
        match direction.subnets {
            Some((arrived, all)) if all > 1 && arrived == all => {
                notes.push(text!(
                    "There is a path to each of the {} subnets. Only the first path is shown.",
                    all
                ));
            }
            Some((arrived, all)) if all > 1 => {
                notes.push(text!("There is a path to {} of {} subnets.", arrived, all));
            }
            _ => {}
        }
        let is_unrouted = direction.outcome != Outcome::Arrived
            && !direction.depends_on_tags()
            && direction.walk.fault().is_none();
        if is_unrouted {
            notes.push("Unadvertised static routes are not visible here.".into());
            notes.extend(self.common_router(direction.start.zone, to));
        }
        Way {
            from: self.zone_name(direction.start.zone),
            to: name,
            legs: steps.into_iter().map(|step| self.leg(step)).collect(),
            missing: is_unrouted.then(|| self.missing_route(direction, to)),
            notes,
        }
    }

    /// Returns what the rows do not show of a step.
    fn note(&self, step: &Step, to: &End) -> Option<Text> {
        if step.fault.is_some() {
            return None;
        }
        let zone = self.zone_text(step.zone);
        let option = |route: &str, option: &str| {
            text!(
                "{} is learned only by zones that enable {:code}.",
                route,
                option
            )
        };
        let end = match (step.origin?, to.owners.contains(&step.zone)) {
            (Origin::Connected, _) => return None,
            (Origin::LoadBalancer, _) => {
                return Some(option(
                    "The address of a load balancer",
                    "ic-route-learn-lb",
                ));
            }
            (_, true) => text!(
                "The known path ends at {}: the databases do not show where that zone forwards the traffic.",
                zone
            ),
            (_, false) => text!(
                "{} is a hub that forwards traffic between zones. The databases show which routes \
                 the hub can learn, but not which next hop it actually uses.",
                zone
            ),
        };
        Some(match step.prefix.prefix_len() {
            0 => text!(
                "{} {}",
                end,
                option("A default route", "ic-route-learn-default")
            ),
            _ => end,
        })
    }

    /// Returns a note on a transit router that both zones are on.
    fn common_router(&self, zone: RowId, to: &End) -> Option<Text> {
        let mut ports = self
            .topology
            .ports(zone)
            .iter()
            .filter(|port| !port.is_routed);
        let port = ports.find(|port| {
            let zones = self.topology.switches.get(&port.switch).map(|it| &it.zones);
            zones.is_some_and(|zones| to.owners.iter().any(|it| *it != zone && zones.contains(it)))
        })?;
        Some(text!(
            "Both zones have ports on {:name}, whose routes are not stored in these databases.",
            port.switch
        ))
    }
}

/// Returns whether some of several equal-cost paths are whole.
fn is_partial(direction: &Direction) -> bool {
    direction.target.is_some() && !direction.walk.arrivals.is_empty()
}

/// Returns a subnet, or an address without its length.
pub fn network_text(network: IpNet) -> Text {
    text!("{:address}", ic_addresses::network_text(&network))
}
