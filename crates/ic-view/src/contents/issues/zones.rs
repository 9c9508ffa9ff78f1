//! Zones that lack something, and rows that do not belong together.

use std::collections::{BTreeMap, BTreeSet};

use super::named_zones::{NamedZone, names, zones_key};
use super::{MISSING_GRACE, list};
use crate::contents::next_hops::SwitchAddress;
use crate::contents::zone_rows::ZoneRows;
use crate::contents::{Contents, uuid};
use crate::finding::Issue;
use crate::input::{Row, RowId};
use crate::text::{Span, Text};
use crate::view::{Command, FindingKind, Severity};

/// Maximum number of zones that have an issue of their own if all lack the same. More have one together.
const MAX_ALIKE: usize = 10;

/// Returns an issue for each zone without a gateway.
pub fn no_gateway(contents: &Contents) -> Vec<Issue> {
    let zones = find(contents, |zone| zone.gateways.is_empty());
    together_if_many(&zones, |zones| {
        let mut remedy = Text::from("Name one of its nodes in ")
            .code("gw-nodes")
            .plain(", in its ConfigMap ")
            .code("ovn-ic-config")
            .plain(".");
        if zones.iter().all(|zone| zone.is_plain_ovn) {
            remedy = Text::from("Set ")
                .code("ovn-is-interconn=true")
                .plain(" on one of its chassis.");
        }
        let has = if zones.len() == 1 { " has" } else { " have" };
        let mut issue = Issue::new(
            FindingKind::NoGateway,
            Severity::Critical,
            zones_key("no-gateway", zones, "several"),
            names(Text::new(), zones).plain(format!("{has} no gateway")),
            remedy,
        );
        if let [zone] = zones {
            let (switches, subnets) = ports_and_subnets(contents, zone);
            issue.effect = Text::from("No zone reaches ").name(&zone.name);
            issue.effect = issue.effect.plain(match subnets {
                0 => ".",
                1 => ", though all learn its subnet.",
                _ => ", though all learn its subnets.",
            });
            issue.evidence = match switches.len() {
                0 => Text::from("It is registered, and has neither a gateway nor a port."),
                1 => list(Text::from("Its port on "), switches.into_iter(), "switches")
                    .plain(" is bound to no gateway, so there is no tunnel to it."),
                _ => list(
                    Text::from("Its ports on "),
                    switches.into_iter(),
                    "switches",
                )
                .plain(" are bound to no gateway, so there is no tunnel to them."),
            };
        } else {
            issue.effect = "No zone reaches them.".into();
        }
        issue.commands = first_command(zones, |zone| {
            if zone.is_plain_ovn {
                let option = "external_ids:ovn-is-interconn=true";
                return zone.command(format!("ovs-vsctl set Open_vSwitch . {option}"));
            }
            zone.edit_config("gw-nodes")
        });
        issue
    })
}

/// Returns an issue for each zone that has a gateway, but no port.
pub fn no_port(contents: &Contents) -> Vec<Issue> {
    let zones = find(contents, |zone| {
        !zone.gateways.is_empty() && zone.ports.is_empty()
    });
    together_if_many(&zones, |zones| {
        let (has, it) = if zones.len() == 1 {
            ("has", "it")
        } else {
            ("have", "them")
        };
        let mut issue = Issue::new(
            FindingKind::NoPort,
            Severity::Critical,
            zones_key("no-port", zones, "several"),
            names(Text::new(), zones).plain(format!(" {has} no port on any transit switch")),
            Text::from(
                "Connect a router to a transit switch there. Kube-OVN does it by itself, or logs why not.",
            ),
        );
        issue.effect = format!("No zone reaches {it}.").as_str().into();
        issue.evidence = format!("No row of Port_Binding belongs to {it}.")
            .as_str()
            .into();
        issue.commands = first_command(zones, |zone| {
            zone.command("kubectl -n kube-system logs deployment/ovn-ic-controller")
        });
        issue
    })
}

/// Returns an issue for each zone that has gateways and ports, but no route, while others have some.
pub fn no_subnet(contents: &Contents) -> Vec<Issue> {
    // Without any route, routes are not exchanged here, but set by hand.
    if contents.routes.is_empty() {
        return Vec::new();
    }
    let zones = find(contents, |zone| {
        !zone.gateways.is_empty() && !zone.ports.is_empty() && zone.routes.is_empty()
    });
    together_if_many(&zones, |zones| {
        let is_plain = zones.iter().all(|zone| zone.is_plain_ovn);
        let (advertise, it) = if zones.len() == 1 {
            ("advertises", "it")
        } else {
            ("advertise", "them")
        };
        let remedy = if is_plain {
            Text::from("Set ")
                .code("ic-route-adv=true")
                .plain(" there.")
        } else {
            Text::from("Set ")
                .code("auto-route: \"true\"")
                .plain(" in its ConfigMap ")
                .code("ovn-ic-config")
                .plain(".")
        };
        let mut issue = Issue::new(
            FindingKind::NoSubnet,
            Severity::Warning,
            zones_key("no-subnet", zones, "several"),
            names(Text::new(), zones).plain(format!(" {advertise} no subnet")),
            remedy,
        );
        issue.effect =
            format!("No zone learns a route to {it}; routes that were set by hand still work.")
                .as_str()
                .into();
        issue.evidence = "Other zones have routes. An ovn-ic before OVN 22.12 may be unable to write its own with a newer schema."
            .into();
        issue.commands = first_command(zones, |zone| {
            if zone.is_plain_ovn {
                return zone.command("ovn-nbctl set NB_Global . options:ic-route-adv=true");
            }
            zone.edit_config("auto-route: \"true\"")
        });
        issue
    })
}

/// Returns an issue for each zone whose routes do not name their router, while those of another zone do.
pub fn old_routes(contents: &Contents) -> Vec<Issue> {
    let is_newer = |zone: &ZoneRows| zone.routes_with_router > 0 && zone.routes_without_router == 0;
    if !contents.zones.values().any(is_newer) {
        return Vec::new();
    }
    let zones = find(contents, |zone| zone.routes_without_router > 0);
    together_if_many(&zones, |zones| {
        let mut issue = Issue::new(
            FindingKind::OvnIcTooOld,
            Severity::Warning,
            zones_key("old-routes", zones, "several"),
            names(Text::from("The ovn-ic of "), zones).plain(" may be too old for other zones"),
            Text::from("Upgrade it, or add ")
                .code("external_ids:lr-id")
                .plain(" to its routes."),
        );
        issue.effect = "Zones with OVN 25.03.0 do not learn its subnets.".into();
        issue.evidence = "Its routes do not name their router, and those of other zones do.".into();
        issue.commands = first_command(zones, |zone| zone.command("ovn-ic --version"));
        issue
    })
}

/// Returns an issue for each zone with routes to next hops that no port has.
pub fn unknown_next_hops(contents: &Contents) -> Vec<Issue> {
    let mut zones: BTreeMap<RowId, Vec<(&SwitchAddress, usize)>> = BTreeMap::new();
    for (address, zone, routes) in contents.next_hops.unknown() {
        zones.entry(zone).or_default().push((address, routes));
    }
    let ids = zones.keys().copied();
    let named = NamedZone::sorted(contents, ids);
    let issues = named.iter().filter_map(|zone| {
        let next_hops = zones.get(&zone.id)?;
        let routes: usize = next_hops.iter().map(|(_, routes)| routes).sum();
        let addresses = next_hops
            .iter()
            .map(|(hop, _)| Span::Address(hop.1.to_string()));
        let one = std::slice::from_ref(zone);
        let mut issue = Issue::new(
            FindingKind::UnknownNextHop,
            Severity::Critical,
            zones_key("next-hop", one, ""),
            Text::from("Routes of ")
                .name(&zone.name)
                .plain(" lead to an address that no port has"),
            Text::from("See whether its ")
                .code("ovn-ic")
                .plain(" runs: it replaces such routes."),
        );
        let lead = if routes == 1 {
            "1 route leads to ".to_owned()
        } else {
            format!("{routes} routes lead to ")
        };
        issue.evidence = list(Text::new().plain(lead), addresses, "addresses")
            .plain(", which no port on the same transit switch has.");
        issue.effect = "Traffic to these subnets is lost.".into();
        issue.commands = vec![if zone.is_plain_ovn {
            zone.command("ovn-appctl -t ovn-ic status")
        } else {
            zone.command("kubectl -n kube-system logs deployment/ovn-ic-controller")
        }];
        issue.subjects = vec![zone.subject()];
        issue.grace = MISSING_GRACE;
        Some(issue)
    });
    issues.collect()
}

/// Returns an issue for each zone that is not registered and has rows.
pub fn unregistered_zones(contents: &Contents) -> Vec<Issue> {
    let zones = contents
        .zones
        .iter()
        .filter(|(_, rows)| rows.name.is_none());
    let issues = zones.map(|(id, rows)| {
        let tables = [
            ("Gateway", rows.gateways.len()),
            ("Port_Binding", rows.ports.len()),
            ("Route", rows.routes.len()),
        ];
        let count: usize = tables.iter().map(|(_, count)| count).sum();
        let zone = NamedZone::new(contents, *id);
        let mut issue = Issue::new(
            FindingKind::UnregisteredZone,
            Severity::Warning,
            zones_key("unregistered", std::slice::from_ref(&zone), ""),
            Text::from(
                if count == 1 {
                    "A row belongs to a zone that is not registered".to_owned()
                } else {
                    format!("{count} rows belong to a zone that is not registered")
                }
                .as_str(),
            ),
            Text::from("Find them with these commands, and remove them."),
        );
        if !rows.routes.is_empty() {
            issue.effect = "Other zones may learn its routes all the same.".into();
        }
        issue.evidence = Text::from("No row of Availability_Zone has the UUID ")
            .code(uuid(*id))
            .plain(".");
        let tables = tables.iter().filter(|(_, count)| *count > 0);
        issue.commands = tables
            .map(|(table, _)| Command {
                at: String::new(),
                line: format!(
                    "ovn-ic-sbctl --columns=_uuid find {table} availability_zone={}",
                    uuid(*id)
                ),
            })
            .collect();
        issue.grace = MISSING_GRACE;
        issue
    });
    issues.collect()
}

/// Returns the registered zones that lack something, by name.
fn find(contents: &Contents, lacks: impl Fn(&ZoneRows) -> bool) -> Vec<NamedZone> {
    let names = contents.zone_names.iter().map(|(_, id)| *id);
    let zones = names.filter(|id| contents.zones.get(id).is_some_and(&lacks));
    zones.map(|id| NamedZone::new(contents, id)).collect()
}

/// Returns an issue for each zone, or one for all if there are many.
fn together_if_many(zones: &[NamedZone], issue: impl Fn(&[NamedZone]) -> Issue) -> Vec<Issue> {
    let size = if zones.len() > MAX_ALIKE {
        zones.len()
    } else {
        1
    };
    let issues = zones.chunks(size).map(|zones| {
        let mut issue = issue(zones);
        issue.subjects = zones.iter().map(NamedZone::subject).collect();
        issue.grace = MISSING_GRACE;
        issue
    });
    issues.collect()
}

/// Returns the command for the first zone.
fn first_command(zones: &[NamedZone], command: impl Fn(&NamedZone) -> Command) -> Vec<Command> {
    zones.first().map(command).into_iter().collect()
}

/// Returns the transit switches that a zone has ports on, and the number of its subnets.
fn ports_and_subnets(contents: &Contents, zone: &NamedZone) -> (Vec<Span>, usize) {
    let Some(rows) = contents.zones.get(&zone.id) else {
        return (Vec::new(), 0);
    };
    let ports = rows.ports.iter().filter_map(|id| contents.rows.get(id));
    let mut switches: Vec<&str> = ports
        .filter_map(|port| match port {
            Row::Port { switch, .. } => Some(switch.as_str()),
            _ => None,
        })
        .collect();
    switches.sort_by(|a, b| crate::contents::compare_names(a, b));
    switches.dedup();
    let switches = switches.into_iter().map(|name| Span::Name(name.to_owned()));
    let routes = rows.routes.iter().filter_map(|id| contents.routes.get(id));
    let subnets: BTreeSet<_> = routes.map(|route| &route.network).collect();
    (switches.collect(), subnets.len())
}
