//! Finds ports that the northbound database requests, but that no zone has created.
//!
//! Only the zone that owns a port's chassis creates its binding, and the other zones wait for that. So if the chassis
//! is wrong, no zone logs anything.

use std::collections::{HashMap, HashSet};

use ic_rows::contents::requested_ports::RequestedPort;
use ic_rows::row::{Row, RowId};
use ic_view::finding::{Issue, key, update_command};
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Subject};

use super::MISSING_GRACE;
use super::named_zones::{NamedZone, text_key};
use crate::analysis::Analysis;
use crate::topology::TransitGateway;

/// The beginning of the keys of these issues.
pub const KEY: &str = "requested-port";

/// Returns an issue for each requested port without a binding.
pub fn without_binding(analysis: &Analysis) -> Vec<Issue> {
    if analysis.zone_names.is_empty() || analysis.port_requests.is_empty() {
        return Vec::new();
    }
    let topology = &analysis.topology;
    let bound = topology.switches.values().flat_map(|it| &it.requested);
    let bound: HashSet<&str> = bound.map(|port| port.name.as_str()).collect();
    let gateways = topology.gateways.values();
    let mut hosts: HashMap<&str, Option<&TransitGateway>> = HashMap::new();
    for gateway in gateways {
        // A host name that several zones use does not tell which gateway is meant.
        let known = hosts.entry(&gateway.host).and_modify(|it| *it = None);
        known.or_insert(Some(gateway));
    }
    let issue = |port: RequestedPort| {
        let gateway: Option<&TransitGateway> =
            topology.gateways.get(port.chassis).map(AsRef::as_ref);
        let meant: Option<&TransitGateway> = hosts.get(port.chassis).copied().flatten();
        let router: Option<&String> = match port.router.and_then(|id| analysis.row(id)) {
            Some(Row::Switch { name, .. }) => Some(name),
            _ => None,
        };
        let label: Text = match router {
            Some(router) => text!("{:name} of {:name}", port.name, router),
            None => text!("{:name}", port.name),
        };
        let is_shared = port.router.is_none() && port.chassis.is_empty();
        let mut issue = if gateway.is_some() || is_shared {
            not_created(analysis, port, &label, gateway.map(|it| it.zone))
        } else {
            wrong_chassis(port, &label, meant)
        };
        let zone = gateway
            .or(meant)
            .map(|it| Subject::Zone(analysis.zone_name(it.zone)));
        issue.subjects = Vec::from_iter(zone.or(router.cloned().map(Subject::Switch)));
        issue.set_switches(router.map(String::as_str));
        issue.effect = "No zone has the port, so it carries no traffic.".into();
        issue.evidence = text!(
            "The port has a {} row, but no Port_Binding row.",
            port.table()
        );
        issue.grace = MISSING_GRACE;
        issue
    };
    let ports = analysis.requested_ports();
    ports
        .filter(|it| !bound.contains(it.name))
        .map(issue)
        .collect()
}

/// `meant` is the gateway whose host name stands in the place of its chassis name.
fn wrong_chassis(port: RequestedPort, label: &Text, meant: Option<&TransitGateway>) -> Issue {
    let what: Text = match port.chassis {
        "" => text!("Port {} names no chassis", label),
        chassis => text!(
            "Port {} names the chassis {:name}, which is no zone's gateway",
            label,
            chassis
        ),
    };
    let remedy: Text = match meant {
        Some(gateway) => text!(
            "{:name} is a host name. Set the port's `chassis` to that host's chassis name, {:name}.",
            gateway.host,
            gateway.chassis
        ),
        None if port.chassis.is_empty() => {
            text!(
                "Set the port's `chassis` to the chassis name of a gateway, as `ovn-ic-db status --all` lists it. Only \
                 an `ovn-ic` newer than OVN 26.09 creates a router's port that all zones share."
            )
        }
        None => text!(
            "Set the port's `chassis` to the chassis name of a gateway, as `ovn-ic-db status --all` lists it. If the \
             name is right, check that `ovn-controller` and the zone's `ovn-ic` are running."
        ),
    };
    let mut issue = Issue::critical(
        FindingKind::NoGateway,
        key(KEY, &[text_key(port.name)]),
        what,
        remedy,
    );
    let chassis = meant.map_or("CHASSIS", |it| &it.chassis).to_owned();
    issue.commands = vec![update_command(
        port.table(),
        port.name,
        "chassis",
        &[chassis],
    )];
    issue
}

/// `zone` is the zone with the port's chassis. `None` for a port that all zones share.
fn not_created(
    analysis: &Analysis,
    port: RequestedPort,
    label: &Text,
    zone: Option<RowId>,
) -> Issue {
    let release = match port.router {
        Some(_) => "OVN 26.03 or later",
        None => "OVN 26.09 or later",
    };
    let (what, whose, commands): (Text, &str, Vec<Command>) =
        match zone.map(|id| NamedZone::new(analysis, id)) {
            Some(zone) => (
                text!("{:name} has not created port {}", zone.name, label),
                "the zone's",
                zone.platform.beside_ovn_ic(&zone.name, "ovn-ic --version"),
            ),
            None => (
                text!("No zone has created port {}", label),
                "at least one",
                vec![Command::new("", "ovn-ic-db zone list")],
            ),
        };
    let remedy: Text = text!(
        "Check that {} `ovn-ic` is connected, and is from {}.",
        whose,
        release
    );
    let mut issue = Issue::critical(
        FindingKind::SwitchMismatch,
        key(KEY, &[text_key(port.name)]),
        what,
        remedy,
    );
    issue.commands = commands;
    issue
}
