//! Finds prefixes and addresses that cannot be parsed. OVN ignores them, and the consequences are reported as separate
//! issues.

use ic_addresses::parse_subnet;
use ic_rows::contents::zone_rows::uuid;
use ic_view::finding::{Issue, column_argument, key};
use ic_view::text::{Span, text};
use ic_view::view::{Command, FindingKind, IC_NBCTL, IC_SBCTL, Subject};

use super::named_zones::{NamedZone, text_key};
use super::remedies::MAX_FIXES;
use super::{CONFLICT_GRACE, list};
use crate::analysis::Analysis;

/// Returns an issue for each zone with routes whose prefix cannot be read.
pub fn invalid_routes(analysis: &Analysis) -> Vec<Issue> {
    let zones = analysis
        .zones
        .iter()
        .filter(|(_, it)| !it.invalid_routes.is_empty());
    let zones = NamedZone::sorted(analysis, zones.map(|(id, _)| *id));
    let issues = zones.iter().filter_map(|zone| {
        let ids = &analysis.zones.get(&zone.id)?.invalid_routes;
        let prefix = analysis.routes.get(ids.first()?)?.network.to_string();
        let what = text!(
            "{:name} advertises \"{:name}\", which is not a valid prefix",
            zone.name,
            prefix
        );
        let remedy = "Remove the route, and fix the program that wrote it.".into();
        let mut issue = zone.warning(FindingKind::InvalidRow, "invalid", what, remedy);
        let routes = ids.iter().filter_map(|id| analysis.routes.get(id));
        issue.set_switches(routes.map(|route| route.entrance.switch.as_str()));
        issue.effect = "No zone learns the route.".into();
        if ids.len() > 1 {
            issue.evidence = text!("{} of the zone's routes have an invalid prefix.", ids.len());
        }
        let remove = |id: &_| Command::new("", format!("{IC_SBCTL} destroy Route {}", uuid(*id)));
        issue.commands = ids.iter().take(MAX_FIXES).map(remove).collect();
        issue.grace = CONFLICT_GRACE;
        Some(issue)
    });
    issues.collect()
}

/// Returns an issue for each zone with a port or a tunnel whose address cannot be read, and for each such switch.
pub fn invalid_addresses(analysis: &Analysis) -> Vec<Issue> {
    let topology = &analysis.topology;
    let ports = analysis.zones.keys().flat_map(|zone| topology.ports(*zone));
    let ports = ports.filter_map(|port| {
        let show = format!("{IC_SBCTL} list Port_Binding {}", uuid(port.id));
        let value = port.addresses.invalid.clone()?;
        Some((
            port.zone,
            "Port ",
            &port.name,
            value,
            vec![Command::new("", show)],
        ))
    });
    let gateways = topology.gateways.values().filter_map(|gateway| {
        let (_, value) = gateway.tunnels.iter().find(|(_, it)| it.ip().is_none())?;
        let show = NamedZone::new(analysis, gateway.zone).show_tunnel_address(&gateway.host);
        Some((
            gateway.zone,
            "Gateway ",
            &gateway.host,
            value.to_string(),
            show,
        ))
    });
    let mut found: Vec<_> = ports.chain(gateways).collect();
    found.sort_by_key(|(zone, ..)| *zone);
    found.dedup_by_key(|(zone, ..)| *zone);
    let of_zones = found
        .into_iter()
        .map(|(zone, noun, name, value, commands)| {
            let zone = NamedZone::new(analysis, zone);
            let what = text!(
                "{}{:name} of {:name} has \"{:name}\", which is not a valid address",
                noun,
                name,
                zone.name,
                value
            );
            let remedy = "Correct the address in that zone.".into();
            let mut issue = zone.warning(FindingKind::InvalidRow, "invalid-address", what, remedy);
            issue.commands = commands;
            issue.grace = CONFLICT_GRACE;
            issue
        });
    let of_switches = analysis
        .switches
        .wanted()
        .filter_map(|name| invalid_subnets(analysis, name));
    of_zones.chain(of_switches).collect()
}

fn invalid_subnets(analysis: &Analysis, switch: &str) -> Option<Issue> {
    let invalid = analysis
        .switches
        .subnets(switch)
        .filter(|it| parse_subnet(it).is_err());
    let invalid: Vec<Span> = invalid.map(|text| Span::Name(text.to_owned())).collect();
    invalid.first()?;
    let what = text!(
        "The subnet of transit switch {:name} is not valid: ",
        switch
    );
    let mut issue = Issue::warning(
        FindingKind::InvalidRow,
        key("invalid-subnet", &[text_key(switch)]),
        list(what, invalid.into_iter(), "words"),
        text!("Correct its `external_ids:subnet`."),
    );
    issue.effect = "New zones cannot allocate an address from this subnet.".into();
    let line = format!(
        "{IC_NBCTL} find Transit_Switch {}",
        column_argument("name", switch)
    );
    issue.commands = vec![Command::new("", line)];
    issue.subjects = vec![Subject::Switch(switch.to_owned())];
    issue.grace = CONFLICT_GRACE;
    Some(issue)
}
