//! What the rows cannot show, and the commands that do: a zone's options and filters, firewalls, hosts that are down,
//! and the MTU.

use std::net::IpAddr;

use ovsdb_util::text::shell_word;

use crate::view::{Check, Command, Platform, View, Zone};

/// A tunnel, with the host name and the address of each gateway.
#[derive(Debug)]
pub struct TunnelEnds<'a> {
    pub kind: &'a str,
    pub from: (&'a str, IpAddr),
    pub to: (&'a str, IpAddr),
}

/// Returns the commands that show the routes that a zone has learned. `router` is empty if it is not known.
pub fn route_checks(zone: &str, platform: Platform, router: &str) -> Vec<Check> {
    let other = match router {
        "" => "ovn-nbctl list Logical_Router_Static_Route".to_owned(),
        router => format!("ovn-nbctl lr-route-list {}", shell_word(router)),
    };
    let kube_ovn = Command::new(zone, "kubectl ko nbctl lr-route-list ovn-cluster");
    let commands = platform.commands([kube_ovn], [Command::new(zone, other)]);
    commands
        .into_iter()
        .map(|it| check(it, "is the route learned?"))
        .collect()
}

/// Returns the commands that show whether a tunnel carries packets of the usual size.
pub fn tunnel_checks(tunnel: &TunnelEnds) -> [Check; 2] {
    let port = match tunnel.kind {
        "vxlan" => "udp port 4789",
        "stt" => "tcp port 7471",
        _ => "udp port 6081",
    };
    let (host, address) = tunnel.to;
    // What is left of 1,500 bytes after the headers.
    let size = if address.is_ipv6() { 1452 } else { 1472 };
    [
        check(
            Command::new(host, format!("tcpdump -ni any {port}")),
            "do packets arrive?",
        ),
        check(
            Command::new(tunnel.from.0, format!("ping -M do -s {size} {address}")),
            "is the MTU enough?",
        ),
    ]
}

/// Returns the checks for the first two zones that share a switch. Empty if there are none.
pub fn checks(view: &View) -> Vec<Check> {
    fn end<'a>(zone: &'a Zone, switch: &str) -> Option<(&'a str, (&'a str, IpAddr))> {
        let host = zone
            .ports
            .iter()
            .find(|port| port.switch == switch)?
            .gateway
            .as_ref()?;
        let gateway = zone.gateways.iter().find(|gateway| gateway.host == *host)?;
        let address = gateway.addresses.first()?.parse().ok()?;
        Some((
            gateway.tunnel_types.first().map_or("", String::as_str),
            (host, address),
        ))
    }
    let checks = view.switches.iter().find_map(|switch| {
        let mut ends = view
            .zones
            .iter()
            .filter_map(|zone| Some((zone, end(zone, &switch.name)?)));
        let ((zone, (_, from)), (_, (kind, to))) = (ends.next()?, ends.next()?);
        let mut checks = route_checks(&zone.name, zone.platform, "");
        checks.extend(tunnel_checks(&TunnelEnds { kind, from, to }));
        Some(checks)
    });
    checks.unwrap_or_default()
}

fn check(Command { at, line }: Command, question: &str) -> Check {
    let question = question.to_owned();
    Check { at, line, question }
}
