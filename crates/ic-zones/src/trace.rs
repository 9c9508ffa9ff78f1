//! Adds what the zones' own databases show to a trace that was made from the interconnection databases.

use std::net::IpAddr;

use ic_view::text::text;
use ic_view::view::{Answer, Trace};
use ipnet::IpNet;

use crate::Evidence;
use crate::doctor::real_ones;
use crate::interconnection::parse_network;
use crate::journey::{Host, Journey, Outcome, any_address};
use crate::ovn_trace::Tracer;

/// Maximum number of pairs of hosts that are tried for the two ends.
const MAX_PAIRS: usize = 9;

/// Follows an echo and its reply between the ends of a trace, and corrects its answer.
pub fn refine_trace<'a>(trace: &mut Trace, evidence: &'a Evidence, tracer: &mut Tracer<'a>) {
    let mut links = trace
        .ways
        .iter()
        .flat_map(|it| &it.legs)
        .flat_map(|it| &it.links);
    let has_missing_link = trace.answer == Answer::NoPath && links.any(|it| it.is_missing);
    if has_missing_link {
        return;
    }
    let (sources, targets) = (evidence.hosts_of(&trace.from), evidence.hosts_of(&trace.to));
    let pairs = sources
        .iter()
        .flat_map(|from| targets.iter().map(move |to| (*from, *to)));
    let pairs = pairs.filter(|(from, to)| {
        from.zone != to.zone && from.address.is_ipv4() == to.address.is_ipv4()
    });
    // Of several hosts that an end may stand for, as in separate VPCs, those with a path are meant.
    let mut best: Option<(Journey, [Host; 2])> = None;
    for (from, to) in pairs.take(MAX_PAIRS) {
        let journey = evidence.journey(tracer, from, to);
        let has_arrived = journey.outcome == Outcome::Arrived;
        if best.is_none() || has_arrived || journey.outcome == Outcome::Unknown {
            best = Some((journey, [from, to]));
        }
        if has_arrived {
            break;
        }
    }
    let Some((journey, ends)) = best else {
        return;
    };
    let between = text!("from {:name} to {:name}", ends[0].zone, ends[1].zone);
    let notes = ends.iter().filter_map(|host| {
        evidence.why_unadvertised(evidence.zone(host.zone)?, host.gateway?.0, host.subnet)
    });
    let notes: Vec<_> = notes.map(|it| text!("{}.", it)).collect();
    match &journey.outcome {
        Outcome::Lost(fault) => {
            trace.conclude(
                Answer::NoPath,
                text!(
                    "There is no path {} and back: in {:name}, {}.",
                    between,
                    fault.zone(),
                    fault.what
                ),
            );
            // A finding of the view has the remedy for the cause, of which this is the effect.
            if trace.finding.is_none() {
                (trace.remedy, trace.commands) = (fault.remedy.clone(), fault.commands());
            }
            trace.ways = journey.ways;
        }
        Outcome::Arrived
            if trace.has_path
                || (journey.is_read
                    && (trace.finding.is_none() || trace.answer == Answer::NoPath)) =>
        {
            trace.conclude(
                Answer::Path,
                text!("There is a path {}, and back.", between),
            );
            (trace.finding, trace.remedy, trace.commands) = Default::default();
            trace.ways = journey.ways;
        }
        _ => {}
    }
    trace.notes.extend(notes);
    if journey.is_traced {
        trace.checks.retain(|it| !it.is_about_zones());
    }
}

impl Evidence {
    /// Returns the hosts that an end of a trace may stand for.
    fn hosts_of<'a>(&'a self, end: &str) -> Vec<Host<'a>> {
        if let Some(zone) = self.zone(end) {
            let routers = self.attachments(zone).map(|(_, router, _)| router);
            return routers
                .flat_map(|it| real_ones(self.samples(zone, it)))
                .collect();
        }
        if let Some(name) = self.interconnection.zones.iter().find(|it| *it == end) {
            return self.assumed_hosts(name);
        }
        let Some(network) = parse_network(end) else {
            return Vec::new();
        };
        let address: IpAddr = any_address(network);
        let mut hosts = Vec::new();
        for zone in &self.zones {
            for router in &zone.routers {
                for (port, subnet) in self
                    .inner_networks(zone, router)
                    .filter(|it| it.1.contains(&network))
                {
                    let found = self.hosts(zone, (router, port), network, 1).into_iter();
                    hosts.extend(found.map(|it| Host { subnet, ..it }));
                }
            }
        }
        let offers = self.interconnection.offers.iter();
        let offers = offers.filter(|it| {
            it.is_connected && it.prefix.contains(&network) && self.zone(&it.zone).is_none()
        });
        hosts.extend(offers.map(|it| Host {
            zone: &it.zone,
            address,
            subnet: it.prefix,
            gateway: None,
            port: None,
        }));
        let longest = hosts.iter().map(|it| IpNet::prefix_len(&it.subnet)).max();
        hosts.retain(|it| Some(it.subnet.prefix_len()) == longest);
        real_ones(hosts)
    }
}
