//! Handles traces that may depend on manually configured routes, which the rows do not show.
//!
//! An address that no zone advertises as its own may belong to any *unadvertised* zone: one that advertises nothing on
//! a switch that it shares, or nothing at all. So a trace reports that there is no path only if the path to every such
//! zone has a missing link.

use ic_rows::row::RowId;
use ic_view::finding::Issue;
use ic_view::text::text;
use ic_view::view::{Answer, Severity, Trace};
use ipnet::IpNet;

use super::endpoint::Endpoint;
use super::ends::End;
use super::journey::Direction;
use crate::analysis::Analysis;
use crate::walk::Step;

/// Maximum number of pairs of zones that are traced for one address. With more, the answer is unknown.
const MAX_PAIRS: usize = 16;

impl Analysis {
    /// With a selected switch, only what its tenant has of the zone counts.
    fn is_unadvertised(&self, zone: RowId, selected: Option<&str>) -> bool {
        self.count_examined(self.topology.ports(zone).len());
        let joined = &self.topology.joined;
        let switches = self.topology.ports(zone).iter().map(|port| &port.switch);
        let mut switches = switches.filter(|switch| {
            selected.is_none_or(|own| joined.tenant(own) == joined.tenant(switch))
        });
        (selected.is_none() && self.entrances(zone).next().is_none())
            || switches.any(|it| self.topology.is_shared(it) && !self.advertises_on(zone, it))
    }

    /// Returns whether a step to the port of a zone may be that of a route that was set by hand. A router that
    /// advertises its routes on the switch would show it among them, as a static one.
    pub(crate) fn may_be_routed_by_hand(&self, step: &Step, to: &End) -> bool {
        let (zone, switch) = (step.from.zone, &step.entrance.switch);
        let ids = self.zones.get(&zone).into_iter().flat_map(|it| &it.routes);
        let routes = ids.filter_map(|id| self.routes.get(id));
        let statics = routes.filter(|route| route.origin.is_static());
        let mut prefixes = statics.filter_map(|route| route.offered_prefix());
        step.fault.is_none()
            && !self.advertises_on(step.zone, switch)
            && (!self.advertises_on(zone, switch)
                || prefixes.any(|prefix| to.assumed.is_none_or(|it| prefix.contains(&it))))
    }

    /// Returns whether a direction without a route may lead through a hub or a transit router with routes of its own.
    pub(crate) fn may_have_detour(&self, direction: &Direction, to: &End) -> bool {
        let zones = || to.owners.iter().copied().chain([direction.start.zone]);
        zones().all(|zone| self.topology.has_neighbor(zone))
            && zones().any(|zone| self.is_unadvertised(zone, to.switch))
    }

    /// Returns the address of an end that no zone advertises as its own.
    fn unowned(&self, end: &End) -> Option<IpNet> {
        let Endpoint::Network(network) = end.endpoint else {
            return None;
        };
        let is_unadvertised = end.owners.is_empty() && self.routes.within(network).next().is_none();
        (is_unadvertised || end.is_only_static()).then_some(network)
    }

    /// Returns the end itself, or else the unadvertised zones that it may lie in.
    fn places<'a>(&'a self, end: &End<'a>, unadvertised: &[RowId]) -> Vec<End<'a>> {
        let Some(network) = self.unowned(end) else {
            return vec![end.clone()];
        };
        let place = |zone: &RowId| {
            let mut place = self.source(Endpoint::Zone(*zone), end.switch);
            place.assumed = Some(network);
            place
        };
        unadvertised.iter().take(MAX_PAIRS + 2).map(place).collect()
    }

    /// Corrects a trace by the offered routes, if one of its ends may lie in an unadvertised zone.
    pub(crate) fn allow_for_routes_by_hand(
        &self,
        mut trace: Trace,
        from: &End,
        to: &End,
        issues: &[Issue],
    ) -> Trace {
        let unowned = [to, from].into_iter().find(|it| self.unowned(it).is_some());
        // A route that is offered takes the packets, wherever the end lies.
        let Some(end) = unowned.filter(|_| trace.has_path || trace.ways.is_empty()) else {
            return trace;
        };
        let zones = self.zone_names.iter().map(|(_, id)| *id);
        let unadvertised: Vec<RowId> = zones
            .filter(|zone| self.is_unadvertised(*zone, to.switch))
            .collect();
        let (sources, goals) = (
            self.places(from, &unadvertised),
            self.places(to, &unadvertised),
        );
        let pairs = sources
            .iter()
            .flat_map(|a| goals.iter().map(move |b| (a, b)));
        let pairs = pairs
            .filter(|(a, b)| a.owners != b.owners)
            .take(MAX_PAIRS + 1);
        let traces: Vec<Trace> = pairs.map(|(a, b)| self.trace_ends(a, b, issues)).collect();
        let open = traces.iter().find(|it| it.answer != Answer::NoPath);
        let Some(shown) = open.or(traces.first()) else {
            return trace;
        };
        let end = self.end_text(end);
        if trace.ways.is_empty() {
            let (from, to) = (trace.from, trace.to);
            trace = Trace {
                from,
                to,
                ..shown.clone()
            };
            if open.is_none() && traces.len() <= MAX_PAIRS {
                trace.text = text!(
                    "{} The trace assumes that {} is in a zone that advertises no routes, \
                     because no other zone claims it.",
                    trace.text,
                    end
                );
                return trace;
            }
            // Of several zones, the rows do not tell which one the way leads to.
            if unadvertised.len() > 2 {
                trace.ways.clear();
            }
        }
        trace.finding = None;
        trace.conclude_unknown(&text!(
            "no zone advertises {} as its own, so it may be in a zone that advertises no routes",
            end
        ));
        let unadvertised = unadvertised
            .iter()
            .take(MAX_PAIRS)
            .map(|it| self.zone_name(*it));
        let unadvertised: Vec<String> = unadvertised.collect();
        let issue = issues.iter().find(|issue| {
            let mut zones = issue.subjects.iter().filter_map(|it| it.zone());
            issue.severity == Severity::Critical
                && zones.any(|zone| unadvertised.iter().any(|it| it == zone))
        });
        if let Some(issue) = issue {
            trace.remedy = text!(
                "This finding may affect the path: {}. {}",
                issue.what,
                issue.remedy
            );
            trace.commands = ic_view::finding::printable(issue.commands.clone());
        }
        trace
    }
}
