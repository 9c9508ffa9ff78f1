//! Routes whose next hop leads to no port.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv6Addr;

use ic_rows::contents::zone_rows::uuid;
use ic_rows::routes::{Entrance, HopFault};
use ic_rows::row::RowId;
use ic_view::finding::{Issue, column_argument};
use ic_view::hashes::fnv;
use ic_view::text::{Span, Text, text};
use ic_view::view::{Command, FindingKind, IC_SBCTL};
use ipnet::{IpNet, Ipv6Net};
use ovsdb_util::text::shell_word;

use super::named_zones::NamedZone;
use super::remedies::{self, FreeAddresses, MAX_FIXES};
use super::{CONFLICT_GRACE, MISSING_GRACE, list};
use crate::analysis::Analysis;
use crate::selection::Scope;
use crate::topology::TransitPort;

/// Returns an issue for each zone with such routes.
pub fn unknown_next_hops(
    analysis: &Analysis,
    free: &mut FreeAddresses,
    scope: Scope,
) -> Vec<Issue> {
    let present = analysis
        .zones
        .keys()
        .flat_map(|id| analysis.entrances(*id).map(|it| (*id, it)));
    let deleted = analysis
        .fleeting
        .iter()
        .map(|(zone, it)| (*zone, it.as_ref()));
    let mut zones: BTreeMap<RowId, BTreeSet<(HopFault, &Entrance)>> = BTreeMap::new();
    for (zone, entrance) in present.chain(deleted) {
        let topology = &analysis.topology;
        if scope.has(&entrance.switch)
            && !topology.is_abandoned(zone, &entrance.switch)
            && let Err(fault) = topology.next_hop(zone, entrance)
        {
            zones.entry(zone).or_default().insert((fault, entrance));
        }
    }
    let mut added = AddedAddresses {
        free,
        commands: BTreeMap::new(),
    };
    let named = NamedZone::sorted(analysis, zones.keys().copied());
    let issues = named.iter().filter_map(|zone| {
        let faults = zones.get(&zone.id)?;
        let link_local = faults
            .iter()
            .filter(|(fault, _)| *fault == HopFault::LinkLocal);
        let switches: BTreeSet<&str> = link_local.map(|(_, it)| it.switch.as_str()).collect();
        let mut issue = if switches.is_empty() {
            unknown(analysis, zone, faults.iter().map(|(_, entrance)| *entrance))
        } else {
            without_ipv6(analysis, zone, &switches, &mut added)
        };
        issue.set_switches(faults.iter().map(|(_, entrance)| entrance.switch.as_str()));
        Some(issue)
    });
    issues.collect()
}

fn unknown<'a>(
    analysis: &Analysis,
    zone: &NamedZone,
    entrances: impl Iterator<Item = &'a Entrance> + Clone,
) -> Issue {
    // OVN 23.03 leaves the routes on a switch when the zone's port there is deleted, and other zones keep using them.
    let switches = entrances.clone().map(|entrance| entrance.switch.as_str());
    let left = switches.filter(|switch| analysis.topology.routed_on(zone.id, switch).is_empty());
    let left: BTreeSet<&str> = left.collect();
    let addresses: BTreeSet<_> = entrances.map(|entrance| &entrance.next_hop).collect();
    let addresses = addresses
        .into_iter()
        .map(|it| Span::Address(it.to_string()));
    let what = text!("Routes of {:name} point to ", zone.name);
    let what = text!(
        "{} instead of the zone's own transit switch port",
        list(what, addresses, "addresses")
    );
    let remedy = text!(
        "Check that the zone's `ovn-ic` is running, because it normally replaces such routes."
    );
    let mut issue = zone.critical(FindingKind::UnknownNextHop, "next-hop", what, remedy);
    issue.evidence =
        "A next hop must be an address of the zone's own port on the same transit switch.".into();
    issue.effect = "Traffic to these subnets is lost.".into();
    issue.commands = zone.platform.ovn_ic_log(&zone.name);
    if !left.is_empty() {
        let names = left.iter().map(|name| Span::Name((*name).to_owned()));
        let remedy = list(
            Text::from("Remove the zone's routes on "),
            names,
            "switches",
        );
        issue.remedy = text!("{}, where it no longer has a port.", remedy);
        let remove = |switch: &&str| {
            let (zone, switch) = (uuid(zone.id), column_argument("transit_switch", switch));
            let find = format!(
                "{IC_SBCTL} --bare --columns=_uuid find Route availability_zone={zone} {switch}"
            );
            Command::new("", format!("{find} | xargs -r {IC_SBCTL} destroy Route"))
        };
        issue.commands = left.iter().take(MAX_FIXES).map(remove).collect();
    }
    issue.grace = MISSING_GRACE;
    issue
}

fn without_ipv6(
    analysis: &Analysis,
    zone: &NamedZone,
    switches: &BTreeSet<&str>,
    added: &mut AddedAddresses,
) -> Issue {
    let names = switches.iter().map(|name| Span::Name((*name).to_owned()));
    let what = text!(
        "{:name} has IPv6 subnets, but no IPv6 address on ",
        zone.name
    );
    let remedy = text!(
        "Assign an IPv6 address to each router port on that switch, all from the same network."
    );
    let what = list(what, names, "switches");
    let mut issue = zone.critical(FindingKind::UnknownNextHop, "next-hop", what, remedy);
    issue.evidence =
        "These routes have a link-local next hop, so no ovn-ic learns them. The zone's own ovn-ic \
        keeps deleting and reinserting them."
            .into();
    issue.effect = "No zone has a route to these subnets.".into();
    let mut sets_subnets = false;
    for switch in switches.iter().take(MAX_FIXES) {
        let declared = analysis.switches.networks(switch);
        let used = analysis.survey.networks.get(*switch).into_iter().flatten();
        let known = used.clone().chain(&declared).find(|it| it.addr().is_ipv6());
        let network = known.copied().unwrap_or_else(|| private_network(switch));
        if !declared.contains(&network) && zone.platform.may_be_kube_ovn() {
            let ipv4 = declared.iter().chain(used).find(|it| it.addr().is_ipv4());
            let all: Vec<_> = ipv4.copied().into_iter().chain([network]).collect();
            issue.commands.push(remedies::set_subnets(switch, &all));
            sets_subnets = true;
        }
        // If the switch has no IPv6 network yet, the others need an address too.
        let others = analysis
            .topology
            .zones_on(switch)
            .filter(|it| *it != zone.id);
        let zones = std::iter::once(zone.id).chain(others);
        let ports = zones.flat_map(|id| analysis.topology.routed_on(id, switch));
        let ports = ports.filter(|port| port.networks(true).next().is_none());
        let ports = ports.take(MAX_FIXES);
        issue
            .commands
            .extend(ports.flat_map(|port| added.commands(analysis, port, network)));
    }
    if sets_subnets {
        issue.remedy = text!(
            "{} Add that network to the switch's `subnet` only for Kube-OVN v1.12 or later, because older zones can \
             then no longer join.",
            issue.remedy
        );
    }
    issue.grace = CONFLICT_GRACE;
    issue
}

/// The commands that add an IPv6 address to ports. The issues of several zones have the same one for a port.
struct AddedAddresses<'a, 'b> {
    free: &'a mut FreeAddresses<'b>,
    commands: BTreeMap<RowId, Option<Vec<Command>>>,
}

impl AddedAddresses<'_, '_> {
    fn commands(
        &mut self,
        analysis: &Analysis,
        port: &TransitPort,
        network: IpNet,
    ) -> Vec<Command> {
        let commands = self.commands.entry(port.id).or_insert_with(|| {
            let address = shell_word(remedies::quoted(&self.free.draw(&port.switch, network)?));
            Some(NamedZone::new(analysis, port.zone).nbctl(|nbctl| {
                let name = remedies::router_port(nbctl, port);
                format!("{nbctl} add Logical_Router_Port {name} networks {address}")
            }))
        });
        commands.clone().unwrap_or_default()
    }
}

/// Returns a unique local network that depends on the name of a switch alone.
fn private_network(switch: &str) -> IpNet {
    let address = 0xfd1c << 112 | u128::from(fnv(switch.bytes())) << 80;
    Ipv6Net::new_assert(Ipv6Addr::from_bits(address), 64).into()
}
