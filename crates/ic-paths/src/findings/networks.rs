//! Ports that are not in the network of the others on their switch.

use std::collections::{BTreeMap, HashSet};

use ic_rows::row::RowId;
use ic_view::finding::{Issue, tool_argument};
use ic_view::text::text;
use ic_view::view::{Command, FindingKind, Severity, Subject};
use ipnet::IpNet;

use super::MISSING_GRACE;
use super::named_zones::NamedZone;
use super::remedies::{self, FreeAddresses, MAX_FIXES};
use crate::analysis::Analysis;
use crate::selection::Scope;
use crate::survey::Stray;
use crate::topology::TransitPort;

/// Returns an issue for each zone with such ports.
pub fn other_networks(analysis: &Analysis, free: &mut FreeAddresses, scope: Scope) -> Vec<Issue> {
    let mut zones: BTreeMap<RowId, Vec<&Stray>> = BTreeMap::new();
    let mut astray: HashSet<(RowId, &str)> = HashSet::new();
    for stray in &analysis.survey.strays {
        if scope.has(&stray.port.switch) {
            zones.entry(stray.port.zone).or_default().push(stray);
        }
        astray.insert((stray.port.zone, &stray.port.switch));
    }
    let named = NamedZone::sorted(analysis, zones.keys().copied());
    let issues = named.iter().filter_map(|zone| {
        let strays = zones.get(&zone.id)?;
        let lost = strays.iter().find(|it| !has_spare(analysis, it, &astray));
        let mut issue = issue(analysis, zone, lost.or(strays.first())?);
        if lost.is_none() {
            issue.severity = Severity::Warning;
            issue.effect =
                "Traffic uses another transit switch, and cannot fail over to this one.".into();
        }
        issue.commands = commands(zone, strays, free);
        issue.subjects = strays
            .iter()
            .map(|stray| Subject::Port {
                zone: zone.name.clone(),
                switch: stray.port.switch.clone(),
            })
            .collect();
        issue.subjects.dedup();
        issue.set_switches(strays.iter().map(|stray| stray.port.switch.as_str()));
        Some(issue)
    });
    issues.collect()
}

/// Returns whether the stray's router has another switch that links it with all zones of this one. Routers do not use
/// a next hop outside their networks, so no packet is lost then.
fn has_spare(analysis: &Analysis, stray: &Stray, astray: &HashSet<(RowId, &str)>) -> bool {
    let (topology, port) = (&analysis.topology, &stray.port);
    // Unless the wrong network is that of the other switch: then routers send to its addresses there.
    if topology.rival(port).is_some() {
        return false;
    }
    let mut spares = topology
        .routed(port.zone)
        .filter(|it| it.router == port.router);
    spares.any(|spare| {
        let is_linked = |zone: RowId| {
            let mut entrances = analysis.entrances_on(zone, &spare.switch);
            let is_ipv6 = stray.network.addr().is_ipv6();
            !astray.contains(&(zone, spare.switch.as_str()))
                && entrances.any(|it| it.next_hop.ip().is_some_and(|hop| hop.is_ipv6() == is_ipv6))
        };
        is_linked(port.zone) && topology.zones_on(&port.switch).all(is_linked)
    })
}

fn issue(analysis: &Analysis, zone: &NamedZone, stray: &Stray) -> Issue {
    let Stray {
        port,
        network,
        other,
    } = stray;
    let (is_ipv6, other_zone) = (network.addr().is_ipv6(), analysis.zone_name(other.zone));
    let address = |port: &TransitPort| {
        let mut all = port.addresses.networks.iter();
        all.find(|it| it.addr().is_ipv6() == is_ipv6)
            .map(IpNet::to_string)
    };
    let what = text!("{:name}", zone.name);
    let what = match address(port) {
        Some(address) => text!(
            "{} has {:address} on {:name}, outside the network of ",
            what,
            address,
            port.switch
        ),
        None => text!(
            "{} has no address on {:name} in the network of ",
            what,
            port.switch
        ),
    };
    let has_address = port.addresses.ips().next().is_some();
    let remedy = if has_address {
        text!(
            "Give the zone's router port an address in {:address}.",
            network
        )
    } else {
        text!(
            "Check that the zone's router is enabled and has the port named in `options:router-port`."
        )
    };
    let mut issue = zone.critical(
        FindingKind::NoPath,
        "network",
        text!("{}{:name}", what, other_zone),
        remedy,
    );
    issue.evidence = text!(
        "Port {:name} has {:address}. A router can only use a next hop that is in the network of \
         one of its own ports.",
        other.name,
        address(other).unwrap_or_else(|| network.to_string())
    );
    issue.effect = text!(
        "{:name} and {:name} cannot reach each other over {:name}.",
        zone.name,
        other_zone,
        port.switch
    );
    issue.grace = MISSING_GRACE;
    issue
}

fn commands(zone: &NamedZone, strays: &[&Stray], free: &mut FreeAddresses) -> Vec<Command> {
    let ports = strays
        .chunk_by(|a, b| a.port.id == b.port.id)
        .take(MAX_FIXES);
    let commands = ports.filter_map(|strays| {
        let port = &strays.first()?.port;
        if port.addresses.ips().next().is_none() {
            return Some(attach_commands(zone, port));
        }
        let addresses = strays.iter().filter_map(|Stray { network, .. }| {
            // With a wrong prefix length, the address itself can stay.
            let own = port.addresses.ips().find(|it| network.contains(it));
            let own = own.and_then(|it| IpNet::new(it, network.prefix_len()).ok());
            own.or_else(|| free.draw(&port.switch, *network))
        });
        let addresses: Vec<IpNet> = addresses.collect();
        (!addresses.is_empty())
            .then(|| zone.nbctl(|it| remedies::set_addresses(it, port, &addresses)))
    });
    commands.flatten().collect()
}

/// Returns the commands for a port without an address: its router is disabled, or lacks the port that it names.
fn attach_commands(zone: &NamedZone, port: &TransitPort) -> Vec<Command> {
    let commands = |nbctl: &str| {
        let (name, router) = (
            tool_argument(&port.name),
            remedies::router(nbctl, Some(port)),
        );
        let lines = [
            format!("lsp-get-options {name}"),
            format!("lrp-list {router}"),
            format!("set Logical_Switch_Port {name} options:router-port=ROUTER-PORT"),
            format!("set Logical_Router {router} enabled=true"),
        ];
        lines.map(|line| zone.command(format!("{nbctl} {line}")))
    };
    zone.platform
        .commands(commands(ic_view::kube_ovn::NBCTL), commands("ovn-nbctl"))
}
