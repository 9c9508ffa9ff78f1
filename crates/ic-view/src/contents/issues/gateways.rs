//! Ports that are bound to gateways that do not exist.

use std::collections::HashSet;

use super::MISSING_GRACE;
use super::named_zones::{NamedZone, zones_key};
use crate::contents::Contents;
use crate::finding::Issue;
use crate::input::Row;
use crate::text::Text;
use crate::view::{FindingKind, Severity};

/// Returns an issue for each zone with such a port. A zone without any gateway has an issue of its own.
pub fn unknown_gateways(contents: &Contents) -> Vec<Issue> {
    let ids = contents.zones.values().flat_map(|zone| &zone.gateways);
    let gateways = ids.filter_map(|id| match contents.rows.get(id)? {
        Row::Gateway { chassis, .. } => Some(chassis),
        _ => None,
    });
    let gateways: HashSet<&String> = gateways.collect();
    let issues = contents.zone_names.iter().filter_map(|(_, id)| {
        let rows = contents.zones.get(id)?;
        if rows.gateways.is_empty() {
            return None;
        }
        let mut ports = rows.ports.iter().filter_map(|id| contents.rows.get(id));
        ports.find_map(|port| match port {
            Row::Port {
                name,
                gateway: Some(gateway),
                ..
            } if !gateways.contains(gateway) => {
                Some(issue(&NamedZone::new(contents, *id), name, gateway))
            }
            _ => None,
        })
    });
    issues.collect()
}

fn issue(zone: &NamedZone, port: &str, gateway: &str) -> Issue {
    let mut issue = Issue::new(
        FindingKind::NoGateway,
        Severity::Critical,
        zones_key("unknown-gateway", std::slice::from_ref(zone), ""),
        Text::from("A port of ")
            .name(&zone.name)
            .plain(" is bound to a gateway that does not exist"),
        Text::from("Make that chassis a gateway, or bind the port to one of the zone's gateways."),
    );
    issue.effect = "Other zones have no tunnel to this port.".into();
    issue.evidence = Text::from("Port ")
        .name(port)
        .plain(" is bound to ")
        .name(gateway)
        .plain(", which has no row in Gateway.");
    issue.subjects = vec![zone.subject()];
    issue.grace = MISSING_GRACE;
    issue
}
