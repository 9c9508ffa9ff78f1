//! Finds incomplete zones, such as those without a gateway or a subnet, and inconsistent rows.

use std::collections::BTreeSet;

use ic_rows::contents::zone_rows::{ZoneRows, uuid};
use ic_rows::row::{Row, RowId};
use ic_view::finding::{Issue, column_argument, key, tool_argument};
use ic_view::text::{Span, Text, text};
use ic_view::view::{Command, FindingKind, IC_SBCTL, MARK_GATEWAY, Platform};
use ic_view::{kube_ovn, ovn_bugs};

use super::named_zones::{NamedZone, names, text_key, zones_key};
use super::remedies::{MAX_FIXES, create_switch, mark_gateway};
use super::{MISSING_GRACE, list};
use crate::analysis::Analysis;
use crate::selection::Scope;

/// Maximum number of zones that have an issue of their own if all lack the same. More have one together.
const MAX_ALIKE: usize = 10;

/// The subnet that Kube-OVN gives its first switch.
const DEFAULT_SUBNET: &str = "169.254.100.0/24";

/// Returns an issue for each zone without a gateway.
pub fn no_gateway(analysis: &Analysis) -> Vec<Issue> {
    let zones = find(analysis, |_, zone| zone.gateways.is_empty());
    together_if_many(&zones, |zones| {
        let remedy = platform(zones).remedy(
            text!("In the zone's ConfigMap `ovn-ic-config`, the `gw-nodes` setting must include \
                a node that runs `ovn-controller`. If you change the setting, restart \
                `ovn-ic-controller`."),
            text!("Check that the chassis hosting the zone's router port has `ovn-is-interconn=true` and runs `ovn-controller`."),
        );
        let has = if zones.len() == 1 { " has" } else { " have" };
        let mut issue = Issue::critical(
            FindingKind::NoGateway,
            zones_key("no-gateway", zones, "several"),
            text!("{}{} no gateway", names(Text::new(), zones), has),
            remedy,
        );
        if let [zone] = zones {
            let (switches, subnets) = ports_and_subnets(analysis, zone);
            issue.effect = match subnets {
                0 => text!("No zone can reach {:name}.", zone.name),
                1 => text!(
                    "No zone can reach {:name}, although all zones learn its subnet.",
                    zone.name
                ),
                _ => text!(
                    "No zone can reach {:name}, although all zones learn its subnets.",
                    zone.name
                ),
            };
            issue.evidence = match switches.len() {
                0 => Text::from("The zone is registered, but has neither a gateway nor a port."),
                1 => text!(
                    "{} is not bound to a gateway, so there is no tunnel to it.",
                    list(Text::from("Its port on "), switches.into_iter(), "switches")
                ),
                _ => text!(
                    "{} are not bound to a gateway, so there is no tunnel to them.",
                    list(
                        Text::from("Its ports on "),
                        switches.into_iter(),
                        "switches",
                    )
                ),
            };
        } else {
            issue.effect = "No zone can reach them.".into();
        }
        let zone = &zones[0];
        // Without a row in Gateway, the host's name is not known.
        let mut chassis = analysis
            .topology
            .routed(zone.id)
            .filter_map(|port| port.chassis.as_ref());
        let line = match chassis.next() {
            Some(chassis) => mark_gateway(chassis),
            None => MARK_GATEWAY.to_owned(),
        };
        let start = zone.command("systemctl start ovn-controller  # there, if it does not run");
        issue.commands = zone.platform.commands(
            kube_ovn::correct_gateways(&zone.name),
            [zone.command(line), start],
        );
        if analysis.has_no_switch() && zone.platform.may_be_kube_ovn() {
            issue.remedy = text!(
                "First create a transit switch: without one, Kube-OVN does not mark any node as a gateway."
            );
            issue.commands = vec![create_switch("ts", DEFAULT_SUBNET, true)];
        }
        issue
    })
}

/// Returns an issue for each zone that has gateways and ports, but no route on a switch that it shares, while
/// others have some there.
/// Where none has any, routes are not exchanged, but set by hand.
pub fn no_subnet(analysis: &Analysis) -> Vec<Issue> {
    let with_routes = switches_with_routes(analysis);
    let zones = find(analysis, |id, zone| {
        let mut ports = analysis.topology.routed(id);
        !zone.gateways.is_empty()
            && !analysis
                .entrances(id)
                .any(|it| analysis.topology.is_shared(&it.switch))
            && ports.any(|port| {
                analysis.topology.is_shared(&port.switch) && with_routes.contains(&port.switch)
            })
    });
    together_if_many(&zones, |zones| {
        let (advertise, it) = if zones.len() == 1 {
            ("advertises", "it")
        } else {
            ("advertise", "them")
        };
        let zone = &zones[0];
        let mut remedy = platform(zones).remedy(
            text!(
                "Check whether `auto-route` is off or the subnets have `disableInterConnection` \
                 set, and after fixing that, remove them from `ic-route-blacklist` unless they \
                 overlap another zone's subnets."
            ),
            text!(
                "Check whether `ic-route-adv` is off, a deny list or filter excludes the subnets, or the zone's router has no subnets."
            ),
        );
        if analysis
            .topology
            .routed(zone.id)
            .any(|port| port.networks(true).next().is_some())
        {
            remedy = text!("{} {}", remedy, ovn_bugs::IPV6_DENY_LIST);
        }
        let mut issue = Issue::critical(
            FindingKind::NoSubnet,
            zones_key("no-subnet", zones, "several"),
            text!("{} {} no subnet", names(Text::new(), zones), advertise),
            remedy,
        );
        issue.effect = text!(
            "Other zones cannot learn routes to {}. Static routes still work.",
            it
        );
        issue.evidence = "The other zones do advertise routes.".into();
        let turn_on = "ovn-nbctl set NB_Global . options:ic-route-adv=true options:ic-route-learn=true  # if they are off";
        let edit = kube_ovn::edit(&zone.name, "auto-route: \"true\"");
        let kube_ovn =
            kube_ovn::while_stopped(&zone.name, [edit, kube_ovn::allow_unknown(&zone.name)]);
        issue.commands = zone.nbctl(|nbctl| format!("{nbctl} get NB_Global . options"));
        issue
            .commands
            .extend(zone.platform.commands(kube_ovn, [zone.command(turn_on)]));
        issue
    })
}

/// Returns an issue for each zone that advertises subnets, but none of one router whose neighbors advertise theirs.
/// That router may have none, so it is a warning.
pub fn routers_without_routes(analysis: &Analysis, scope: Scope) -> Vec<Issue> {
    let topology = &analysis.topology;
    let with_routes = switches_with_routes(analysis);
    let ports_without_routes = |zone: RowId| {
        let own: BTreeSet<&String> = analysis.entrances(zone).map(|it| &it.switch).collect();
        let shared = topology
            .routed(zone)
            .filter(|it| topology.is_shared(&it.switch));
        let advertising = shared.clone().filter(|port| own.contains(&port.switch));
        let advertising: BTreeSet<&String> = advertising.map(|port| &port.router).collect();
        let others =
            shared.filter(|port| !advertising.is_empty() && !advertising.contains(&port.router));
        Vec::from_iter(others.filter(|port| {
            !port.router.is_empty() && with_routes.contains(&port.switch) && scope.has(&port.switch)
        }))
    };
    let zones = find(analysis, |id, _| !ports_without_routes(id).is_empty());
    let issues = zones.iter().filter_map(|zone| {
        let ports = ports_without_routes(zone.id);
        let port = ports.first()?;
        let what = text!(
            "{:name} advertises no subnet on {:name}",
            zone.name,
            port.switch
        );
        let remedy =
            "Check that the zone's router on that switch has subnets, and that no filter excludes them.";
        let mut issue = zone.warning(FindingKind::NoSubnet, "silent-router", what, remedy.into());
        issue.set_switches(ports.iter().map(|port| port.switch.as_str()));
        issue.effect = "No zone learns a route to the subnets of that router.".into();
        issue.evidence = "Other zones advertise routes on that switch. This zone advertises routes only \
         from another router, on a different switch."
            .into();
        issue.commands = zone.nbctl(|nbctl| {
            format!(
                "{nbctl} show {} -- get NB_Global . options",
                tool_argument(&port.router)
            )
        });
        issue.grace = MISSING_GRACE;
        Some(issue)
    });
    issues.collect()
}

/// Returns an issue for each zone whose routes do not name their router, while those of another zone do.
pub fn old_routes(analysis: &Analysis) -> Vec<Issue> {
    let is_newer = |zone: &ZoneRows| zone.routes_with_router > 0 && zone.routes_without_router == 0;
    if !analysis.zones.values().any(is_newer) {
        return Vec::new();
    }
    let zones = find(analysis, |_, zone| zone.routes_without_router > 0);
    together_if_many(&zones, |zones| {
        let mut issue = Issue::warning(
            FindingKind::OvnIcTooOld,
            zones_key("old-routes", zones, "several"),
            text!(
                "{} may be too old for other zones",
                names(Text::from("The ovn-ic of "), zones)
            ),
            text!("Upgrade that ovn-ic, or add `external_ids:lr-id` to its routes."),
        );
        issue.effect = "Zones with OVN 23.09.0 to 23.09.6, 24.03.0 to 24.03.6, 24.09.0 to 24.09.3, 25.03.0, 25.03.1 or 25.09.0 do not learn this zone's subnets.".into();
        issue.evidence =
            "This zone's routes lack the router ID that other zones' routes carry.".into();
        issue.commands = zones[0]
            .platform
            .beside_ovn_ic(&zones[0].name, "ovn-ic --version");
        issue.commands.extend(add_router(analysis, &zones[0]));
        issue
    })
}

/// Returns the command that names the router in all routes of a zone. `None` unless it has exactly one.
fn add_router(analysis: &Analysis, zone: &NamedZone) -> Option<Command> {
    let routers: BTreeSet<&String> = analysis
        .topology
        .routed(zone.id)
        .map(|port| &port.router)
        .collect();
    let router = routers
        .first()
        .filter(|it| routers.len() == 1 && !it.is_empty())?;
    let find = format!(
        "{IC_SBCTL} --bare --columns=_uuid find Route availability_zone={}",
        uuid(zone.id)
    );
    let set = format!(
        "{IC_SBCTL} set Route $route {}",
        column_argument("external_ids:lr-id", router)
    );
    Some(Command::new(
        "",
        format!("for route in $({find}); do {set}; done"),
    ))
}

/// Returns an issue for each zone that is not registered and has rows.
pub fn unregistered_zones(analysis: &Analysis) -> Vec<Issue> {
    let zones = analysis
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
        let zone = NamedZone::new(analysis, *id);
        let mut issue = Issue::warning(
            FindingKind::UnregisteredZone,
            zones_key("unregistered", std::slice::from_ref(&zone), ""),
            match count {
                1 => text!("A row belongs to a zone that is not registered"),
                _ => text!("{} rows belong to a zone that is not registered", count),
            },
            Text::from("Find the rows with these commands, and remove them."),
        );
        if !rows.routes.is_empty() {
            issue.effect = "Other zones may still learn that zone's routes.".into();
        }
        issue.evidence = text!("No Availability_Zone row has the UUID {:code}.", uuid(*id));
        let tables = tables.iter().filter(|(_, count)| *count > 0);
        issue.commands = tables
            .map(|(table, _)| Command {
                at: String::new(),
                line: format!(
                    "{IC_SBCTL} --columns=_uuid find {table} availability_zone={}",
                    uuid(*id)
                ),
            })
            .collect();
        issue.grace = MISSING_GRACE;
        issue
    });
    issues.collect()
}

/// Returns an issue for each zone that is not registered, and has backends that registered zones want checked.
pub fn unknown_check_targets(analysis: &Analysis) -> Vec<Issue> {
    let checks = analysis.health_checks.keys();
    let checks: Vec<(&String, RowId)> = checks
        .filter(|(target, _)| analysis.zone_id(target).is_none())
        .filter_map(|(target, source)| Some((target, analysis.zone_id(source)?)))
        .collect();
    let issues = checks.chunk_by(|a, b| a.0 == b.0).filter_map(|checks| {
        let (target, _) = checks.first()?;
        let sources: Vec<NamedZone> = NamedZone::sorted(analysis, checks.iter().map(|it| it.1));
        let mut issue: Issue = Issue::warning(
            FindingKind::UnregisteredZone,
            key("checked-zone", &[text_key(target)]),
            text!(
                "{} name the zone {:name}, which is not registered",
                names("Health checks of ".into(), &sources),
                target
            ),
            text!("Correct the zone name in the load balancers' `ip_port_mappings`, or remove those backends."),
        );
        issue.effect = "No zone checks the health of those backends.".into();
        let list = |nbctl: &str| format!("{nbctl} --columns=name,ip_port_mappings list Load_Balancer");
        issue.commands = sources.iter().take(MAX_FIXES).flat_map(|it| it.nbctl(list)).collect();
        issue.subjects = sources.iter().map(NamedZone::subject).collect();
        issue.grace = MISSING_GRACE;
        Some(issue)
    });
    issues.collect()
}

/// Returns the registered zones that lack something, by name.
pub fn find(analysis: &Analysis, lacks: impl Fn(RowId, &ZoneRows) -> bool) -> Vec<NamedZone> {
    let names = analysis.zone_names.iter().map(|(_, id)| *id);
    let zones = names.filter(|id| analysis.zones.get(id).is_some_and(|rows| lacks(*id, rows)));
    zones.map(|id| NamedZone::new(analysis, id)).collect()
}

/// Returns an issue for each zone, or one for all if there are many. `issue` gets at least one zone.
pub fn together_if_many(
    zones: &[NamedZone],
    mut issue: impl FnMut(&[NamedZone]) -> Issue,
) -> Vec<Issue> {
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

fn switches_with_routes(analysis: &Analysis) -> BTreeSet<&String> {
    let entrances = analysis.zones.keys().flat_map(|it| analysis.entrances(*it));
    entrances.map(|entrance| &entrance.switch).collect()
}

fn platform(zones: &[NamedZone]) -> Platform {
    Platform::common(zones.iter().map(|zone| zone.platform))
}

/// Returns the transit switches that a zone has ports on, and the number of its subnets.
fn ports_and_subnets(analysis: &Analysis, zone: &NamedZone) -> (Vec<Span>, usize) {
    let Some(rows) = analysis.zones.get(&zone.id) else {
        return (Vec::new(), 0);
    };
    let ports = rows.ports.iter().filter_map(|id| analysis.rows.get(id));
    let mut switches: Vec<&str> = ports
        .filter_map(|port| match port {
            Row::Port { switch, .. } => Some(switch.as_str()),
            _ => None,
        })
        .collect();
    switches.sort_by(|a, b| ic_view::name_order::compare_names(a, b));
    switches.dedup();
    let switches = switches.into_iter().map(|name| Span::Name(name.to_owned()));
    let routes = rows.routes.iter().filter_map(|id| analysis.routes.get(id));
    let subnets: BTreeSet<_> = routes.map(|route| &route.network).collect();
    (switches.collect(), subnets.len())
}
