//! Ports that the guard withholds, as another zone had their address first.

use ic_rows::network::PortAddresses;
use ic_rows::row::{Row, RowId};
use ic_view::finding::Issue;
use ic_view::text::{Text, text};
use ic_view::view::{FindingKind, Severity};

use super::named_zones::{NamedZone, text_key};
use super::remedies::{self, FreeAddresses};
use crate::analysis::Analysis;
use crate::links::Clash;
use crate::topology::TransitPort;

/// Returns an issue for each withheld port.
pub fn issues(analysis: &Analysis, free: &mut FreeAddresses) -> Vec<Issue> {
    let ports = analysis
        .withheld_ports
        .iter()
        .filter_map(|id| port(analysis, *id));
    ports
        .filter_map(|port| issue(analysis, &port, free))
        .collect()
}

fn port(analysis: &Analysis, id: RowId) -> Option<TransitPort> {
    let Row::Withheld(row) = analysis.rows.get(&id)? else {
        return None;
    };
    let Row::Port {
        zone,
        name,
        switch,
        address,
        key,
        router,
        ..
    } = (**row).clone()
    else {
        return None;
    };
    let (zone, addresses) = (zone?, PortAddresses::new(&address));
    Some(TransitPort {
        id,
        zone,
        name,
        switch,
        router,
        addresses,
        chassis: None,
        key,
        is_routed: true,
    })
}

fn issue(analysis: &Analysis, port: &TransitPort, free: &mut FreeAddresses) -> Option<Issue> {
    let holder = |claim| {
        analysis
            .topology
            .claimants(&port.switch, claim)
            .iter()
            .find(|it| it.zone != port.zone)
    };
    let mac = port.addresses.mac.map(Clash::Mac);
    let mut claims = port.addresses.ips().map(Clash::Address).chain(mac);
    let (claim, other) = claims.find_map(|claim| Some((claim, holder(claim)?)))?;
    let zone = NamedZone::new(analysis, port.zone);
    let what = text!(
        "The guard withholds the port of {:name} on {:name}: ",
        zone.name,
        port.switch
    );
    let what = text!(
        "{}{:name} has {:address}",
        what,
        analysis.zone_name(other.zone),
        claim.to_string()
    );
    let who = text!("{:name}", zone.name);
    let remedy = zone.platform.remedy(
        remedies::rejoin_remedy(who.clone(), "with another address"),
        text!("Give the router port of {} another address.", who),
    );
    let about = format!("withheld-port-{}", text_key(&port.name));
    let mut issue = zone.issue(
        FindingKind::PortWithheld,
        Severity::Critical,
        &about,
        what,
        remedy,
    );
    issue.effect = Text::from(
        "The other zones learn neither the port nor its routes, so they are not affected.",
    );
    let taken = port
        .addresses
        .networks
        .iter()
        .filter(|it| holder(Clash::Address(it.addr())).is_some());
    let new: Vec<_> = taken
        .filter_map(|it| free.draw(&port.switch, it.trunc()))
        .collect();
    let mut plain = Vec::from_iter(
        (!new.is_empty()).then(|| zone.command(remedies::set_addresses("ovn-nbctl", port, &new))),
    );
    if mac.and_then(holder).is_some() {
        let (name, mac) = (
            remedies::router_port("ovn-nbctl", port),
            remedies::mac_for(&port.name),
        );
        plain.push(zone.command(format!(
            "ovn-nbctl set Logical_Router_Port {name} 'mac=\"{mac}\"'"
        )));
    }
    issue.commands = zone
        .platform
        .commands(ic_view::kube_ovn::rejoin(&zone.name), plain);
    Some(issue)
}
