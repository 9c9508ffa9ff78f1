//! Adds what the zones' own databases show to a trace that was made from the interconnection databases.

use std::net::IpAddr;

use ic_view::format::sentence_list;
use ic_view::text::{Text, text};
use ic_view::unseen;
use ic_view::view::{Answer, RouterTraces, Trace};

use crate::Evidence;
use crate::fault::{Fault, Kind, Scope};
use crate::journey::{Host, Journey, Outcome};
use crate::probe::Probe;
use crate::sites::Site;
use crate::tenants::{Pairs, select_sources};
use crate::tracer::{Runs, Tracer, push_new};
use crate::zone::Zone;

/// Maximum number of pairs of routers that are tried for the two ends.
const MAX_ROUTER_PAIRS: usize = 9;
/// Maximum number of tenants that are followed. With more, the answer is unknown.
const MAX_TENANTS: usize = 64;
/// Maximum number of echoes, and of unadvertised subnets, that the notes name.
const MAX_NAMED: usize = 4;

/// Follows echoes and their replies between the ends of a trace, and corrects its answer.
pub fn refine_trace<'t>(trace: &mut Trace, evidence: &Evidence, tracer: &'t mut Tracer<'t>) {
    let mut runs = Runs::new(evidence, tracer);
    let mut links = trace
        .ways
        .iter()
        .flat_map(|it| &it.legs)
        .flat_map(|it| &it.links);
    let has_missing_link = trace.answer == Answer::NoPath && links.any(|it| it.is_missing);
    if !has_missing_link {
        match evidence
            .balancer(&trace.to)
            .or_else(|| evidence.balancer(&trace.from))
        {
            Some(why) => {
                conclude_unknown(trace, &why);
                (trace.finding, trace.commands) = Default::default();
                trace.remedy = "Trace one of the load balancer's backend addresses instead.".into();
            }
            None => evidence.follow(trace, &mut runs),
        }
    }
    let command: [&str; 3] = ["trace", &trace.from, &trace.to];
    trace
        .checks
        .extend(runs.checks_in_zones(evidence, &command));
    trace.notes.extend([runs.notes, runs.failures].concat());
    trace.select(trace.switch.clone());
}

fn conclude_unknown(trace: &mut Trace, why: &Text) {
    let text = text!(
        "It is unknown whether there is a path from {:name} to {:name}: {}.",
        trace.from,
        trace.to,
        why
    );
    trace.conclude(Answer::Unknown, text);
}

/// Concludes that the zones do not show the whole path. The server's advice to look into them no longer applies.
fn conclude_unfollowed(trace: &mut Trace, journey: &Journey, why: &Text) {
    conclude_unknown(trace, why);
    trace.ways.clone_from(&journey.ways);
    (trace.finding, trace.remedy, trace.commands) = Default::default();
}

impl Evidence {
    /// Returns why the address of a load balancer is not followed. `None` for any other end.
    fn balancer(&self, end: &str) -> Option<Text> {
        let address: IpAddr = end.parse().ok()?;
        self.zones.iter().find_map(|zone| {
            let name = zone.balancers.get(&address)?;
            let is_pod = zone.ports.values().any(|it| it.is_up && it.kind.is_empty() && it.addresses.contains(&address));
            (!is_pod).then(|| text!("{:address} belongs to the load balancer {:name} in {:name}, and load balancers are not traced", address, name, zone.name))
        })
    }

    fn follow(&self, trace: &mut Trace, runs: &mut Runs) {
        let (mut sources, targets) = (self.sites_of(&trace.from), self.sites_of(&trace.to));
        if let Some(switch) = &trace.switch {
            select_sources(&mut sources, switch);
        }
        let are_zones = [&trace.from, &trace.to]
            .iter()
            .all(|it| self.interconnection.zones.contains(it));
        let mut tenants = if are_zones {
            vec![self.zone_pairs(&sources, &targets)]
        } else {
            self.tenant_pairs(&sources, &targets)
        };
        // The server has judged more routers than were read, and those that were read cannot speak for the others.
        if tenants.len() < trace.router_count && !trace.has_path {
            let note = "The zones do not show all routers that can be the source. Select one with `--switch`.";
            return trace.notes.push(note.into());
        }
        if let [pairs] = &tenants[..] {
            return self.follow_tenant(trace, runs, pairs, are_zones);
        }
        let skipped = tenants.split_off(tenants.len().min(MAX_TENANTS)).len();
        let by_rows = std::mem::take(&mut trace.routers);
        (trace.router_count, trace.notes) = Default::default();
        let traces = tenants.iter().map(|pairs| {
            let (router, mut own) = (self.source_router(pairs), trace.clone());
            let known = by_rows.iter().find(|it| {
                (&it.zone, &it.switch, &it.tag) == (&router.zone, &router.switch, &router.tag)
            });
            if let Some(known) = known.filter(|known| known.answer != own.answer) {
                own.conclude(known.answer, known.text.clone());
                (own.remedy, own.commands) = Default::default();
            }
            // A missing link stays one, whatever the zones show.
            if known.is_none_or(|known| known.answer != Answer::NoPath) {
                self.follow_tenant(&mut own, runs, pairs, false);
            }
            (router, own)
        });
        let (traces, judged) = (traces.collect(), tenants.len());
        *trace = RouterTraces {
            traces,
            judged,
            skipped,
        }
        .combined();
    }

    fn follow_tenant(&self, trace: &mut Trace, runs: &mut Runs, pairs: &Pairs, are_zones: bool) {
        let probe = self.probe_routers(runs, pairs, are_zones);
        // The rows of a zone that advertises nothing say too little. Other findings make them unreliable.
        let has_finding = trace.finding.is_some() && !trace.has_path && !is_about_no_subnet(trace);
        let is_reliable =
            trace.answer != Answer::Unknown || !(has_finding || trace.has_dead_tunnel());
        let has_failed = !runs.failures.is_empty();
        match probe.worst().map(|it| (it, &it.outcome)) {
            Some((journey, Outcome::Lost(fault))) => self.conclude_lost(trace, &probe, journey, fault),
            // A finding of the server stands, whatever the failed look would have shown.
            _ if has_failed && has_finding => {}
            _ if has_failed => conclude_unknown(trace, &"a check inside the zones failed".into()),
            Some((journey, Outcome::Arrived)) if trace.has_path || (journey.is_read && is_reliable) => conclude_path(trace, &probe, journey, are_zones),
            // The zones' own routes outweigh the interconnection's, which lack those of transit routers.
            Some((journey, Outcome::Unknown(why))) if trace.has_path || (journey.is_read && is_reliable) => conclude_unfollowed(trace, journey, why),
            None if trace.has_path => trace.notes.push("No packet was traced inside the zones, because the endpoints are not on subnets attached to routers in two different zones.".into()),
            _ => {}
        }
        let mut notes = probe.notes();
        let followed = probe
            .journeys
            .iter()
            .filter(|it| it.outcome.fault().is_none());
        notes.extend(followed.flat_map(|it| it.gaps.iter().cloned()));
        notes.extend(self.side_notes(pairs, &probe));
        for note in notes {
            push_new(&mut trace.notes, note);
        }
    }

    /// Returns the echoes that decide. Between zones, each two routers on a common switch count. Otherwise the pairs
    /// are the ways of one tenant, of which the best counts.
    fn probe_routers<'a>(
        &'a self,
        runs: &mut Runs,
        pairs: &[(&Site<'a>, &Site<'a>)],
        are_zones: bool,
    ) -> Probe<'a> {
        let mut result = Probe::default();
        let rank = |it: &Probe| it.worst().map(|it| it.outcome.rank());
        for (place, (from, to)) in pairs.iter().enumerate() {
            let subnets = self.asked_pairs(from, to);
            if place >= MAX_ROUTER_PAIRS {
                result.skipped += subnets.len();
                continue;
            }
            let probe = self.probe(runs, &subnets);
            if are_zones && from.is_neighbor_of(to) {
                result.extend(probe);
            } else if rank(&probe) > rank(&result) {
                result = probe;
                if rank(&result) == Some(Outcome::Arrived.rank()) {
                    break;
                }
            }
        }
        result
    }

    fn conclude_lost(&self, trace: &mut Trace, probe: &Probe, journey: &Journey, fault: &Fault) {
        let [from, to] = journey.ends;
        let between = text!("from {:name} to {:name} and back", from.zone, to.zone);
        let passing: Vec<_> = probe
            .journeys
            .iter()
            .filter(|it| it.outcome == Outcome::Arrived)
            .collect();
        let verdict =
            if fault.is_partial() || passing.iter().any(|it| family(it) == family(journey)) {
                text!("Only some of the paths {} work", between)
            } else if passing.is_empty() {
                text!("There is no path {}", between)
            } else {
                text!("There is no {} path {}", family(journey), between)
            };
        trace.conclude(
            Answer::NoPath,
            text!("{}: in {:name}, {}.", verdict, fault.zone(), fault.what),
        );
        trace.ways.clone_from(&journey.ways);
        trace.notes.extend(fault.path_count());
        trace.notes.extend(passing_echoes(probe));
        if fault.scope == Scope::Acl {
            trace
                .notes
                .push("Only ICMP was traced. The ACLs may admit other protocols or ports.".into());
        }
        // A finding of the view has the remedy for the cause, unless the zones are routed by hand in spite of it.
        if trace.remedy.is_empty()
            || (is_about_no_subnet(trace) && fault.kind != Kind::NotAdvertised)
        {
            trace.finding = None;
        }
        if trace.finding.is_none() {
            // While `ovn-northd` is behind, the flow that loses the packet may be outdated, and no change takes effect.
            let northd = self.zone(fault.zone()).and_then(Zone::northd_fault);
            let cause = northd
                .as_ref()
                .filter(|_| fault.kind == Kind::PacketLost)
                .unwrap_or(fault);
            (trace.remedy, trace.commands) = (
                cause.remedy.clone(),
                cause.commands(self.platform(cause.zone())),
            );
        }
    }

    /// Returns notes about the ends: unadvertised subnets, and an `ovn-northd` that is behind.
    fn side_notes(&self, pairs: &[(&Site, &Site)], probe: &Probe) -> Vec<Text> {
        let Some(shown) = probe.worst() else {
            return Vec::new();
        };
        // Routers that are on no transit switch are not meant to advertise.
        let pairs = pairs.iter().take(MAX_ROUTER_PAIRS);
        let pairs = pairs.filter(|(from, to)| from.is_on_a_switch() || to.is_on_a_switch());
        let private = pairs.flat_map(|(from, to)| {
            self.private_subnets(to, from)
                .chain(self.private_subnets(from, to))
        });
        let behind = shown
            .ends
            .iter()
            .filter_map(|it| self.zone(it.zone)?.northd_fault());
        let faults = private.take(MAX_NAMED).chain(behind).filter(|it| {
            shown
                .outcome
                .fault()
                .is_none_or(|told| told.what != it.what)
        });
        faults
            .map(|it| text!("In {:name}, {}.", it.zone(), it.what))
            .collect()
    }
}

fn conclude_path(trace: &mut Trace, probe: &Probe, journey: &Journey, are_zones: bool) {
    let [from, to] = journey.ends;
    // Dual-stack zones may exchange the routes of one family only.
    let has_other_family = |host: &Host| {
        let mut networks = host.gateway.iter().flat_map(|(_, port)| &port.networks);
        networks.any(|it| it.addr().is_ipv4() != host.address.is_ipv4())
    };
    let is_one_of_two = are_zones
        && journey.ends.iter().all(has_other_family)
        && probe
            .journeys
            .iter()
            .all(|it| family(it) == family(journey));
    let limit = if is_one_of_two {
        text!(", for {} only", family(journey))
    } else {
        Text::new()
    };
    trace.conclude(
        Answer::Path,
        text!(
            "There is a path from {:name} to {:name}, and back{}.",
            from.zone,
            to.zone,
            limit
        ),
    );
    (trace.finding, trace.remedy, trace.commands) = Default::default();
    trace.ways.clone_from(&journey.ways);
    trace.notes.extend(passing_echoes(probe));
    trace.checks = unseen::distinct(
        probe
            .journeys
            .iter()
            .flat_map(|it| it.pings.iter().cloned()),
    );
    if probe.journeys.iter().any(|it| !it.is_read) {
        trace
            .checks
            .push(unseen::zone_check(&["trace", &trace.from, &trace.to]));
    }
}

/// Returns the sentence that names the echoes which `ovn-trace` has followed there and back. `None` if there are none.
fn passing_echoes(probe: &Probe) -> Option<Text> {
    let passing = probe
        .journeys
        .iter()
        .filter(|it| it.outcome == Outcome::Arrived && it.is_traced);
    let mut echoes: Vec<String> = passing
        .map(|it| format!("from {} to {}", it.ends[0].address, it.ends[1].address))
        .collect();
    if echoes.len() > MAX_NAMED {
        let others = echoes.split_off(MAX_NAMED - 1);
        echoes.push(format!("between {} more pairs", others.len()));
    }
    (!echoes.is_empty()).then(|| {
        text!(
            "A simulated ICMP ping succeeds {}, according to the logical flows. No packet was sent.",
            sentence_list(&echoes)
        )
    })
}

fn family(journey: &Journey) -> &'static str {
    if journey.ends[0].address.is_ipv4() {
        "IPv4"
    } else {
        "IPv6"
    }
}

/// Returns whether the finding of a trace is a `no_subnet`. A trace has only its key.
fn is_about_no_subnet(trace: &Trace) -> bool {
    trace
        .finding
        .as_ref()
        .is_some_and(|key| key.starts_with("no-subnet-") || key.starts_with("silent-router-"))
}
