//! Reports ports that the guard withholds because another zone used their address first.

use ic_addresses::PortAddresses;
use ic_rows::row::{Row, RowId};
use ic_view::finding::Issue;
use ic_view::text::{Text, text};
use ic_view::view::FindingKind;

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
        is_requested: false,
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
    let claims = port.addresses.ips().map(Clash::Address).chain(mac);
    let clashes: Vec<Clash> = claims.filter(|it| holder(*it).is_some()).collect();
    let claim = *clashes.first()?;
    let other = holder(claim)?;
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
    let mut issue = zone.critical(FindingKind::PortWithheld, &about, what, remedy);
    issue.set_switches([port.switch.as_str()]);
    issue.effect = Text::from(
        "The other zones learn neither the port nor its routes, so they are not affected.",
    );
    let lines = remedies::resolve_clashes(port, &clashes, free);
    let plain = lines.into_iter().map(|line| zone.command(line));
    issue.commands = zone
        .platform
        .commands(ic_view::kube_ovn::rejoin(&zone.name), plain);
    Some(issue)
}
