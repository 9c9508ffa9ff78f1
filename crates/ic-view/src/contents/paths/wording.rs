//! Puts a journey into words.

use ipnet::IpNet;

use super::causes::{cause, unknown_subnets};
use super::endpoint::Endpoint;
use super::trace::{Direction, End, Journey};
use super::walk::{Fault, Outcome, Step};
use crate::contents::Contents;
use crate::contents::routes::Origin;
use crate::finding::Issue;
use crate::input::RowId;
use crate::text::{Text, text};
use crate::view::{Command, Trace, Way};

/// Maximum number of legs that a way shows. Those with a missing link go first.
const MAX_LEGS: usize = 64;

impl Contents {
    /// Returns a trace without ways.
    fn headline(&self, from: &End, to: &End, has_path: bool, text: Text) -> Trace {
        let (from, to) = (
            self.end_text(from).to_string(),
            self.end_text(to).to_string(),
        );
        Trace {
            from,
            to,
            has_path,
            text,
            ..Trace::default()
        }
    }

    fn end_text(&self, end: &End) -> Text {
        match end.endpoint {
            Endpoint::Zone(zone) => self.zone_text(zone),
            Endpoint::Network(network) => network_text(network),
        }
    }

    pub(super) fn zone_text(&self, zone: RowId) -> Text {
        text!("{:name}", self.zone_name(zone))
    }

    pub(super) fn describe_local(&self, from: &End, to: &End, zone: RowId) -> Trace {
        if let Some(end) = [from, to].into_iter().find(|it| it.is_only_static()) {
            let text = text!(
                "The rows lead to {} for both, but no zone advertises {}",
                self.zone_text(zone),
                self.end_text(end)
            );
            return self.headline(from, to, true, text!("{} as its own.", text));
        }
        let text = text!("Both are in {}", self.zone_text(zone));
        self.headline(
            from,
            to,
            true,
            text!("{}: packets between them do not leave that zone.", text),
        )
    }

    pub(super) fn describe_unadvertised(&self, from: &End, to: &End) -> Trace {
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
            false,
            text!("{}: no zone advertises a subnet that contains it.", text),
        );
        trace.remedy = match inner {
            Some(inner) => text!("Trace a part of it, such as {:address}.", inner),
            None => "See whether its zone advertises routes, and whether it excludes that subnet. Routes that were \
                     set by hand are not seen."
                .into(),
        };
        trace
    }

    pub(super) fn describe(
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
        let broken_back = back.iter().find(|it| it.outcome != Outcome::Arrived);
        let (text, broken) = match (there.outcome, broken_back) {
            (Outcome::Arrived, None) => (text!("There is a path {}, and back", between), None),
            (Outcome::Arrived, Some(back)) => {
                let but = if is_partial(back) {
                    ", but a part of the way back is broken: "
                } else {
                    ", but none back: "
                };
                (
                    text!("There is a path {}{}", between, but),
                    Some((back, from)),
                )
            }
            _ if matches!(there.walk.fault(), Some((_, Fault::Table))) => (
                text!(
                    "The rows do not show whether there is a path from {} to {}: ",
                    self.zone_text(source),
                    self.end_text(to)
                ),
                Some((there, to)),
            ),
            _ if is_partial(there) => (
                text!("Only a part of the paths {} works: ", between),
                Some((there, to)),
            ),
            _ => (text!("There is no path {}: ", between), Some((there, to))),
        };
        let reason = broken.map(|(direction, end)| self.reason(direction, end));
        let text = text!("{}{}.", text, reason.unwrap_or_default());
        let mut trace = self.headline(from, to, broken.is_none(), text);
        trace.ways.push(self.way(there, to, goal.to_string()));
        trace.ways.extend(
            back.iter()
                .map(|it| self.way(it, from, self.zone_name(source))),
        );
        match broken {
            None => {
                trace.checks = there
                    .walk
                    .steps
                    .first()
                    .map(|it| self.checks(it))
                    .unwrap_or_default()
            }
            Some((direction, end)) => {
                if let Some(issue) = cause(self, direction, end, issues) {
                    trace.finding = Some(issue.key.clone());
                    trace.remedy = issue.remedy.clone();
                    trace.commands.clone_from(&issue.commands);
                } else if let Some((step, Fault::Table)) = direction.walk.fault() {
                    trace.remedy = "See whether the router has learned one of them.".into();
                    let checks = self.route_checks(step).into_iter();
                    trace.commands = checks.map(|it| Command::new(it.at, it.line)).collect();
                }
            }
        }
        trace
    }

    /// Adds a doubt to a path: an end that only a static route covers may lie in a zone that advertises nothing.
    pub(super) fn add_doubt(&self, trace: &mut Trace, ends: [&End; 2], issues: &[Issue]) {
        let end = ends
            .into_iter()
            .find(|it| trace.has_path && it.is_only_static());
        if let (Some(end), Some(issue)) = (end, unknown_subnets(issues)) {
            trace.remedy = text!(
                "Only a static route covers {}, so it may lie in another zone: {}. {}",
                self.end_text(end),
                issue.what,
                issue.remedy
            );
            trace.commands.clone_from(&issue.commands);
            trace.checks.clear();
        }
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
        zones.sort_by_cached_key(|zone| crate::contents::OrderedName(self.zone_name(*zone)));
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
        match direction.walk.fault() {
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
            let of_family = if has_others { " of that family" } else { "" };
            return text!("{} advertises no subnet{}", self.end_text(to), of_family);
        };
        let (start, walk) = (direction.start.zone, &direction.walk);
        let is_near = |zone: &RowId| self.topology.are_neighbors(start, *zone);
        match (walk.end, walk.steps.last()) {
            (_, None) if !to.owners.iter().any(is_near) => {
                "they share no transit switch, and no hub leads there".into()
            }
            (_, None) => text!(
                "no route to {} is offered to {}",
                network_text(target),
                self.zone_text(start)
            ),
            (Some(end), Some(step)) if step.origin == Some(Origin::Connected) => {
                text!(
                    "{} leads to {} instead",
                    network_text(target),
                    self.zone_text(end)
                )
            }
            (Some(end), _) => text!(
                "the rows end at {}, which is offered no route to {}",
                self.zone_text(end),
                network_text(target)
            ),
            (None, _) => text!("the routes to {} lead in a circle", network_text(target)),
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
        if all.len() > steps.len() {
            notes.push(text!(
                "{} more paths are not shown.",
                all.len() - steps.len()
            ));
        }
        match direction.subnets {
            Some((arrived, all)) if all > 1 && arrived == all => {
                notes.push(text!(
                    "There is a path to each of the {} subnets; this is the first.",
                    all
                ));
            }
            Some((arrived, all)) if all > 1 => {
                notes.push(text!("There is a path to {} of {} subnets.", arrived, all));
            }
            _ => {}
        }
        let is_unrouted = direction.outcome != Outcome::Arrived && direction.walk.fault().is_none();
        if is_unrouted {
            notes.push("Routes that were set by hand are not seen.".into());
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
        let option =
            |route: &str, option: &str| text!("{} is only learned with {:code}.", route, option);
        let end = match (step.origin?, to.owners.contains(&step.zone)) {
            (Origin::Connected, _) => return None,
            (Origin::LoadBalancer, _) => {
                return Some(option(
                    "The address of a load balancer",
                    "ic-route-learn-lb",
                ));
            }
            (_, true) => text!(
                "The rows end at {}: they do not show where its route leads.",
                zone
            ),
            (_, false) => text!(
                "{} is a hub. \
                 The rows show the routes that it is offered, not where its own leads.",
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
            "Both zones have ports on {:name}, whose routes these databases do not hold.",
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
    text!(
        "{:address}",
        match network.prefix_len() == network.max_prefix_len() {
            true => network.addr().to_string(),
            false => network.to_string(),
        }
    )
}
