//! Subnets of different zones that overlap.

use std::collections::{BTreeMap, BTreeSet};

use ic_rows::network::Network;
use ic_rows::routes::Route;
use ic_rows::row::RowId;
use ic_view::finding::Issue;
use ic_view::text::{Span, Text, text};
use ic_view::view::{Command, FindingKind, Severity, Subject};

use super::intruders::Intruder;
use super::named_zones::{NamedZone, names, zones_key};
use super::remedies::{self, MAX_FIXES};
use super::{CONFLICT_GRACE, by_owners, list};
use crate::analysis::Analysis;
use crate::overlaps::Overlap;
use crate::selection::Scope;

/// Maximum number of subnets that an issue marks. Each zone has at least one.
const MAX_SUBNETS: usize = 1000;

/// Returns an issue for each group of zones whose subnets overlap.
pub fn subnet_overlaps(analysis: &Analysis, scope: Scope) -> Vec<Issue> {
    let overlaps = analysis.overlaps.overlaps().filter(|overlap| {
        scope.is_all()
            || switches(analysis, std::slice::from_ref(overlap))
                .iter()
                .any(|switch| scope.has(switch))
    });
    let groups = by_owners(overlaps.map(|overlap| {
        let zones = overlap.zones.keys().copied().collect();
        (overlap, zones)
    }));
    let mut issues: Vec<(Network, Issue)> = groups
        .into_iter()
        .filter_map(|(zones, overlaps)| {
            let zones = NamedZone::sorted(analysis, zones);
            let first = overlaps.first()?.network.clone();
            let issue = issue(analysis, &zones, &overlaps, &first, scope);
            Some((first, issue))
        })
        .collect();
    issues.sort_by(|a, b| a.0.cmp(&b.0).then_with(|| a.1.key.cmp(&b.1.key)));
    issues.into_iter().map(|(_, issue)| issue).collect()
}

fn issue(
    analysis: &Analysis,
    zones: &[NamedZone],
    overlaps: &[Overlap],
    first: &Network,
    scope: Scope,
) -> Issue {
    let inner = overlaps
        .iter()
        .filter(|overlap| overlap.has_inner)
        .find_map(|overlap| Inner::find(overlap, zones));
    let mut issue = match &inner {
        Some(inner) => inner.issue(analysis, zones, overlaps),
        None => same_subnets(analysis, zones, overlaps),
    };
    // All of this leaves the first sentence as it is: another name in it would void stored acceptances.
    match overlaps.iter().find(|overlap| !overlap.is_between_tags) {
        None => warn_of_tags(&mut issue),
        Some(overlap) if let Some(intruder) = Intruder::find(analysis, overlap) => {
            intruder.explain(analysis, &mut issue)
        }
        Some(_) => {}
    }
    // `doctor` does not print the evidence, so the remedy names the switches.
    let mut switches = switches(analysis, overlaps);
    switches.retain(|switch| scope.has(switch));
    issue.set_switches(switches.iter().copied());
    let switches = switches.into_iter();
    let noun = if switches.len() == 1 {
        "switch"
    } else {
        "switches"
    };
    let switches = list(
        Text::new(),
        switches.map(|it| Span::Name(it.to_owned())),
        "switches",
    );
    issue.remedy = text!(
        "{} The routes conflict on transit {} {}.",
        issue.remedy,
        noun,
        switches
    );
    issue.key = zones_key("overlap", zones, first);
    issue.grace = CONFLICT_GRACE;
    let max_subnets = (MAX_SUBNETS / zones.len().max(1)).max(1);
    issue.subjects = zones
        .iter()
        .flat_map(|zone| {
            let networks = networks_of(zone, overlaps, max_subnets).into_iter();
            networks.map(|network| Subject::Subnet {
                zone: zone.name.clone(),
                network: network.to_string(),
            })
        })
        .collect();
    issue
}

/// Turns the issue of an overlap between different tags into a warning.
fn warn_of_tags(issue: &mut Issue) {
    issue.severity = Severity::Warning;
    issue.remedy = "The routes have different tags, so check whether a router's tag rules admit both. If none does, \
        accept this finding."
        .into();
    issue.effect = "A router that learns both tags sends traffic to the wrong tenant.".into();
    issue.evidence =
        "The routes' tags are in these databases, but the rules for them are only in the zones."
            .into();
    let check = ic_view::unseen::zone_check(&["doctor"]);
    issue.commands = vec![Command::new(check.at, check.line)];
}

/// Returns the first networks of a zone that take part.
fn networks_of<'a>(zone: &NamedZone, overlaps: &'a [Overlap], max: usize) -> BTreeSet<&'a Network> {
    let networks = overlaps
        .iter()
        .filter_map(|overlap| overlap.zones.get(&zone.id));
    networks.flatten().take(max).collect()
}

/// A subnet that lies within one of another zone.
struct Inner<'a> {
    network: &'a Network,
    zone: &'a NamedZone,
    outer: &'a Network,
    outer_zone: &'a NamedZone,
}

impl<'a> Inner<'a> {
    /// Returns the first such subnet. `None` if all are the same.
    fn find(overlap: &'a Overlap, zones: &'a [NamedZone]) -> Option<Inner<'a>> {
        zones.iter().find_map(|zone| {
            let networks = overlap.zones.get(&zone.id)?;
            let network = networks.iter().find(|n| **n != overlap.network)?;
            let is_other =
                |other: &&NamedZone| other.id != zone.id && overlap.outer_zones.contains(&other.id);
            Some(Inner {
                network,
                zone,
                outer: &overlap.network,
                outer_zone: zones.iter().find(is_other)?,
            })
        })
    }

    fn issue(&self, analysis: &Analysis, zones: &[NamedZone], overlaps: &[Overlap]) -> Issue {
        let Inner {
            network,
            zone,
            outer,
            outer_zone,
        } = self;
        // One subnet that contains those of several zones is easier to change than these.
        let static_route = static_route(analysis, zone, network);
        let changes_outer = zones.len() > 2 && static_route.is_none();
        let changed = if changes_outer { outer_zone } else { zone };
        let remedy = match static_route {
            Some(_) => text!(
                "In {:name}, remove the static route to {:address}.",
                changed.name,
                network
            ),
            None if changes_outer => text!(
                "Give {:name} a smaller subnet instead of {:address}.",
                changed.name,
                outer
            ),
            None => text!(
                "Give {:name} another subnet instead of {:address}.",
                changed.name,
                network
            ),
        };
        let mut issue = Issue::critical(
            FindingKind::SubnetOverlap,
            String::new(),
            text!("{} overlap", names(Text::from("Subnets of "), zones)),
            remedy,
        );
        issue.evidence = text!(
            "{:address} (from {:name}) lies within {:address} (from {:name}), and the longer \
             prefix wins.",
            network,
            zone.name,
            outer,
            outer_zone.name
        );
        issue.evidence = match zones.len().saturating_sub(2) {
            0 => issue.evidence,
            1 => text!("{} 1 more zone has a subnet in that range.", issue.evidence),
            more => text!(
                "{} {} more zones have subnets in that range.",
                issue.evidence,
                more
            ),
        };
        issue.effect = text!(
            "Traffic to {:address} is sent to {:name}, even from {:name}’s own subnets.",
            network,
            zone.name,
            outer_zone.name
        );
        issue.commands = match static_route {
            Some(route) => remove_route(analysis, changed, route),
            None => commands(changed, overlaps),
        };
        issue
    }
}

/// Returns an issue about zones that advertise the same subnets.
fn same_subnets(analysis: &Analysis, zones: &[NamedZone], overlaps: &[Overlap]) -> Issue {
    let has_others = analysis.zone_names.len() > zones.len();
    let shown = overlaps
        .iter()
        .map(|it| Span::Address(it.network.to_string()));
    let is_pair = zones.len() == 2;
    let advertise = if is_pair {
        " both advertise "
    } else {
        " advertise "
    };
    let what = list(
        text!("{}{}", names(Text::new(), zones), advertise),
        shown,
        "subnets",
    );
    let remedy = Text::from(if is_pair {
        "Give one of them another subnet."
    } else {
        "Give all but one of them another subnet."
    });
    // The zone with the fewest routes keeps the subnet, as it may have no other.
    let mut changed: Vec<&NamedZone> = zones.iter().collect();
    changed.sort_by_key(|zone| analysis.zones.get(&zone.id).map(|rows| rows.routes.len()));
    let changed = changed.get(1..).unwrap_or_default();
    let mut issue = Issue::critical(FindingKind::SubnetOverlap, String::new(), what, remedy);
    issue.evidence = Text::from(if is_pair {
        "Both routes have the same prefix, so zones that learn both split traffic evenly between them (ECMP)."
    } else {
        "All routes have the same prefix, so zones that learn them split traffic evenly among them (ECMP)."
    });
    issue.effect = match zones {
        [a, b] if has_others => text!(
            "Other zones send half of the connections to {:name} and half to {:name}.",
            a.name,
            b.name
        ),
        _ if has_others => Text::from("Other zones spread connections across these zones."),
        _ => Text::from("The zones cannot reach each other at these addresses."),
    };
    let changed = changed.iter().take(MAX_FIXES);
    issue.commands = changed.flat_map(|zone| commands(zone, overlaps)).collect();
    issue
}

/// Returns the route of a zone to a network, if it is static.
fn static_route<'a>(
    analysis: &'a Analysis,
    zone: &NamedZone,
    network: &Network,
) -> Option<&'a Route> {
    let Network::Prefix(prefix) = network else {
        return None;
    };
    let route = analysis
        .routes
        .at(*prefix)
        .find(|route| route.zone == zone.id);
    route.filter(|route| route.origin.is_static())
}

/// Returns the commands that remove a static route from a zone, or that show where Kube-OVN has it.
pub(super) fn remove_route(analysis: &Analysis, zone: &NamedZone, route: &Route) -> Vec<Command> {
    let topology = &analysis.topology;
    let port = topology
        .next_hop(zone.id, &route.entrance)
        .ok()
        .map(|(port, _)| port);
    let port = port.or(topology.routed_on(zone.id, &route.entrance.switch).first());
    let router = remedies::router("ovn-nbctl", port.map(AsRef::as_ref));
    let table = match route.entrance.table.as_str() {
        "" => String::new(),
        table => format!("--route-table={} ", ovsdb_util::text::shell_word(table)),
    };
    let remove = zone.command(format!(
        "ovn-nbctl {table}lr-route-del {router} {}",
        route.network
    ));
    zone.platform
        .commands([zone.command(ic_view::kube_ovn::SHOW_ROUTES)], [remove])
}

/// Returns the transit switches on which routes of different zones meet. A zone can have the same subnet on another
/// switch, for another tenant, where it meets none.
fn switches<'a>(analysis: &'a Analysis, overlaps: &[Overlap]) -> BTreeSet<&'a str> {
    let mut switches = BTreeSet::new();
    for overlap in overlaps {
        let networks: BTreeSet<&Network> = overlap.zones.values().flatten().collect();
        let mut zones: BTreeMap<(&str, &str), BTreeSet<RowId>> = BTreeMap::new();
        for network in networks {
            let Network::Prefix(prefix) = network else {
                continue;
            };
            let routes = analysis.routes.at(*prefix);
            for route in routes.filter(|it| overlap.zones.contains_key(&it.zone)) {
                let place = (&*route.entrance.table, &*route.entrance.switch);
                zones.entry(place).or_default().insert(route.zone);
            }
        }
        for (&(table, switch), own) in &zones {
            let joined = analysis.topology.joined.with(switch);
            let mut others = joined.filter_map(|it| zones.get(&(table, it))).flatten();
            if others.any(|zone| Some(zone) != own.first()) {
                switches.insert(switch);
            }
        }
    }
    switches
}

/// Returns the commands that show where a zone has its subnets that take part. None changes anything: the deny list,
/// which `disableInterConnection` fills too, holds for all routers of a zone and also stops learning, so it would cut off
/// paths that work.
fn commands(zone: &NamedZone, overlaps: &[Overlap]) -> Vec<Command> {
    let networks = networks_of(zone, overlaps, MAX_FIXES).into_iter();
    let patterns: String = networks.map(|network| format!(" -e {network}")).collect();
    zone.platform.commands(
        [zone.command(format!("kubectl get subnet | grep -wF{patterns}"))],
        [zone.command("ovn-nbctl --columns=name,networks list Logical_Router_Port")],
    )
}
