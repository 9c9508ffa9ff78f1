//! Finds ports that no tunnel leads to, because they are not bound to a gateway.

use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

use ic_rows::row::RowId;
use ic_view::finding::{Issue, tool_argument};
use ic_view::kube_ovn;
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Platform};

use super::MISSING_GRACE;
use super::named_zones::NamedZone;
use super::remedies::{self, MAX_FIXES};
use crate::analysis::Analysis;
use crate::links::GatewayFault;
use crate::selection::Scope;
use crate::topology::TransitPort;

/// How long a port may be bound to a chassis that is no gateway. Its `ovn-ic` has seen the chassis
/// already, so only the mark can still be on its way.
const UNKNOWN_GATEWAY_GRACE: Duration = Duration::from_secs(20);

/// The highest priority of a gateway chassis, so that it wins against the chassis that is no gateway.
const TOP_PRIORITY: u16 = 32767;

/// Returns an issue for each zone with such a port. A zone without any gateway has an issue of its own.
pub fn ports_without_gateway(analysis: &Analysis, scope: Scope) -> Vec<Issue> {
    let issues = analysis.zone_names.iter().filter_map(|(_, id)| {
        let gateway = analysis.zones.get(id)?.gateways.iter();
        let mut ports = lacking_ports(analysis, *id);
        ports.retain(|port| scope.has(&port.switch));
        let first = ports
            .iter()
            .find(|port| port.chassis.is_some())
            .or(ports.first())?;
        let gateway = gateway.filter_map(|id| analysis.gateway(*id)).min()?;
        let zone = NamedZone::new(analysis, *id);
        let mut issue = issue(&zone, first, &gateway.host);
        issue.set_switches(ports.iter().map(|port| port.switch.as_str()));
        let (chosen, others): (Vec<&TransitPort>, Vec<&TransitPort>) = ports
            .iter()
            .partition(|port| is_on_chosen_chassis(analysis, &zone, port));
        if let Some(port) = chosen.first() {
            issue.remedy = marking_remedy(port, &gateway.host);
        }
        let chassis = BTreeSet::from_iter(chosen.iter().flat_map(|port| &port.chassis));
        let marks = chassis
            .into_iter()
            .map(|it| zone.command(remedies::mark_gateway(it)));
        let routed = others.iter().filter(|port| port.is_routed);
        let binds = routed
            .take(MAX_FIXES)
            .flat_map(|port| bind(&zone, port, &gateway.chassis));
        issue.commands = marks.take(MAX_FIXES).chain(binds).collect();
        Some(issue)
    });
    issues.collect()
}

/// Returns whether a port should stay on its chassis, which only lacks the mark of a gateway.
///
/// A chassis has the port because the zone put it there, and because its `ovn-controller` runs. The zone's gateway may
/// be the dead one that it replaces, as rows outlive their host. But Kube-OVN marks its gateways itself, and the name
/// of another zone's gateway cannot be registered again.
fn is_on_chosen_chassis(analysis: &Analysis, zone: &NamedZone, port: &TransitPort) -> bool {
    port.chassis.as_ref().is_some_and(|chassis| {
        let is_taken = analysis.topology.gateways.contains_key(chassis);
        // The northbound row decides where a requested port is, so the zone cannot bind it elsewhere.
        port.is_requested || !is_taken && zone.platform != Platform::KubeOvn
    })
}

fn marking_remedy(port: &TransitPort, gateway: &str) -> Text {
    let mark = text!("Make that chassis a gateway with `ovn-is-interconn=true`");
    if port.is_requested {
        return text!(
            "{}, or change the port's `chassis` in the northbound database.",
            mark
        );
    }
    text!(
        "{}. If the port is there by mistake, bind it to the gateway {:name} instead, after you have checked that \
         `ovn-controller` is running there.",
        mark,
        gateway
    )
}

/// Returns the commands that bind a port to a chassis. If the router's port has an HA chassis group, as with Incus,
/// `ovn-northd` ignores its gateway chassis.
fn bind(zone: &NamedZone, port: &TransitPort, chassis: &str) -> Vec<Command> {
    let chassis = format!("{} {TOP_PRIORITY}", tool_argument(chassis));
    zone.nbctl(|nbctl| {
        // `ovn-nbctl` names the new row after this argument. With a UUID, a later command that names the port would
        // add the chassis a second time, and the port would be released.
        let name = remedies::router_port_name(nbctl, port);
        let port = remedies::router_port(nbctl, port);
        let group = format!("\"$({nbctl} get Logical_Router_Port {port} ha_chassis_group)\"");
        let to_group = format!("{nbctl} ha-chassis-group-add-chassis {group} {chassis}");
        let to_port = format!("{nbctl} lrp-set-gateway-chassis {name} {chassis}");
        match zone.platform {
            Platform::Incus => to_group,
            _ if nbctl == kube_ovn::NBCTL => to_port,
            _ => format!("{to_group} 2>/dev/null || {to_port}"),
        }
    })
}

/// Returns the ports of a zone that need a gateway and have none.
fn lacking_ports(analysis: &Analysis, zone: RowId) -> Vec<&TransitPort> {
    let topology = &analysis.topology;
    let hops = analysis.entrances(zone);
    let hops = hops.filter_map(|entrance| topology.next_hop(zone, entrance).ok());
    let hops: HashSet<RowId> = hops.map(|(port, _)| port.id).collect();
    // Without routes, the rows do not show which port is the next hop of those that were set by hand.
    let needs_any = hops.is_empty()
        && topology
            .routed(zone)
            .all(|it| topology.gateway(it).is_err());
    let has_neighbor = topology.has_neighbor(zone);
    let ports = topology.ports(zone).iter().filter(|port| {
        // It has no router port that could be bound, and its own issue says so.
        let mut strays = analysis.survey.strays.iter();
        if port.addresses.ips().next().is_none() && strays.any(|it| it.port.id == port.id) {
            return false;
        }
        let is_needed = port.is_routed
            && (needs_any || hops.contains(&port.id))
            && (topology.is_shared(&port.switch) || !has_neighbor);
        let is_known = |chassis: &String| topology.gateways.contains_key(chassis);
        match topology.gateway(port) {
            Ok(_) => false,
            Err(GatewayFault::Unbound) => is_needed,
            Err(GatewayFault::Unknown) => is_needed || !port.chassis.as_ref().is_some_and(is_known),
        }
    });
    ports.map(AsRef::as_ref).collect()
}

fn issue(zone: &NamedZone, port: &TransitPort, gateway: &str) -> Issue {
    let what = text!("Port {:name} of {:name} is ", port.name, zone.name);
    let (about, what) = match &port.chassis {
        Some(chassis) => (
            "unknown-gateway",
            text!(
                "{}bound to {:name}, which is not one of its gateways",
                what,
                chassis
            ),
        ),
        None => ("unbound", text!("{}not bound to a gateway", what)),
    };
    let mut remedy = text!(
        "Bind the port to its gateway {:name}, and check that `ovn-controller` is running there.",
        gateway
    );
    if port.chassis.is_some() && zone.platform == Platform::KubeOvn {
        remedy = text!(
            "{} If the port's node is meant to replace that gateway, list it in `gw-nodes` instead, which sets \
             `ovn-is-interconn` there.",
            remedy
        );
    }
    let mut issue = zone.critical(FindingKind::NoGateway, about, what, remedy);
    issue.effect = "Other zones have no tunnel to this port.".into();
    issue.evidence = match port.chassis {
        Some(_) => "The zone has no Gateway row for that chassis.".into(),
        None => "The port's Port_Binding row has no gateway. This can happen after a node is \
            reinstalled, because its chassis name changes."
            .into(),
    };
    issue.grace = match port.chassis {
        Some(_) => UNKNOWN_GATEWAY_GRACE,
        None => MISSING_GRACE,
    };
    issue
}
