//! Routers that have one network on two transit switches.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::net::{Ipv4Addr, Ipv6Addr};

use ic_rows::row::RowId;
use ic_view::finding::{Issue, key};
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Platform};
use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use super::CONFLICT_GRACE;
use super::named_zones::{NamedZone, names, text_key};
use super::remedies::{self, FreeAddresses, MAX_FIXES};
use crate::analysis::Analysis;
use crate::topology::{Topology, TransitPort};

/// Maximum number of a switch's zones whose addresses are tried for each port.
const MAX_TRIED: usize = 64;

/// A switch that needs another network.
struct Renumbering<'a> {
    /// The switch that keeps the network.
    other: &'a str,
    network: IpNet,
    /// The zones with a router on both.
    zones: BTreeSet<RowId>,
}

/// Returns an issue for each switch that needs another network: of two, the one with fewer zones.
pub fn networks_twice(analysis: &Analysis, free: &mut FreeAddresses) -> Vec<Issue> {
    let topology = &analysis.topology;
    // A port in the wrong network has an issue of its own.
    let strays: HashSet<RowId> = analysis.survey.strays.iter().map(|it| it.port.id).collect();
    let mut switches: BTreeMap<&str, Renumbering> = BTreeMap::new();
    for port in analysis
        .zones
        .keys()
        .flat_map(|zone| topology.routed(*zone))
    {
        let Some((exit, network)) = wrong_exit(topology, port) else {
            continue;
        };
        if strays.contains(&port.id) || strays.contains(&exit.id) {
            continue;
        }
        let mut both = [port.switch.as_str(), exit.switch.as_str()];
        both.sort_by_key(|it| (std::cmp::Reverse(topology.zone_count(it)), *it));
        let [other, switch] = both;
        let zones = BTreeSet::new();
        let renumbering = switches.entry(switch).or_insert(Renumbering {
            other,
            network,
            zones,
        });
        renumbering.zones.insert(port.zone);
    }
    if switches.is_empty() {
        return Vec::new();
    }
    let mut unused = UnusedNetworks::new(analysis);
    let issues = switches.into_iter().map(|(switch, renumbering)| {
        let mut issue = issue(analysis, switch, &renumbering);
        if let Some(network) = unused.draw(renumbering.network.addr().is_ipv6()) {
            issue.commands = commands(analysis, switch, network, free);
        }
        issue
    });
    issues.collect()
}

/// Returns the port that may take the packets of this one, and its network.
fn wrong_exit<'a>(topology: &'a Topology, port: &TransitPort) -> Option<(&'a TransitPort, IpNet)> {
    topology.rival(port)?;
    let zones = topology
        .zones_on(&port.switch)
        .filter(|it| *it != port.zone);
    let mut others = zones
        .take(MAX_TRIED)
        .flat_map(|it| topology.routed_on(it, &port.switch));
    others.find_map(|other| {
        let hops = [false, true].map(|is_ipv6| other.first_address(is_ipv6));
        let mut hops = hops.into_iter().flatten().filter(|hop| port.accepts(*hop));
        hops.find_map(|hop| {
            let exit = topology.wrong_exit(port, other, hop)?;
            let network = exit.networks(hop.is_ipv6()).find(|it| it.contains(&hop))?;
            Some((exit.as_ref(), network))
        })
    })
}

fn issue(analysis: &Analysis, switch: &str, renumbering: &Renumbering) -> Issue {
    let zones = NamedZone::sorted(analysis, renumbering.zones.iter().copied());
    let what = text!(
        "{}{}{:address} on both {:name} and {:name}",
        names(Text::new(), &zones),
        if zones.len() == 1 { " has " } else { " have " },
        renumbering.network,
        renumbering.other,
        switch
    );
    let remedy = text!(
        "Move the ports on {:name} to a different IP network.",
        switch
    );
    let key = key("network-twice", &[text_key(switch)]);
    let mut issue = Issue::critical(FindingKind::NoPath, key, what, remedy);
    issue.evidence =
        "A router may send a packet through any port whose network contains the next hop.".into();
    issue.effect = "Traffic meant for one switch is sent through the other switch and lost.".into();
    issue.subjects = zones.iter().map(NamedZone::subject).collect();
    issue.set_switches([switch, renumbering.other]);
    issue.grace = CONFLICT_GRACE;
    issue
}

/// Returns the commands that move all ports of a switch to a network. None if they are many, as a part would not help.
fn commands(
    analysis: &Analysis,
    switch: &str,
    network: IpNet,
    free: &mut FreeAddresses,
) -> Vec<Command> {
    let topology = &analysis.topology;
    if topology.zone_count(switch) > MAX_FIXES {
        return Vec::new();
    }
    let zones = NamedZone::sorted(analysis, topology.zones_on(switch));
    let mut commands = Vec::new();
    if Platform::common(zones.iter().map(|zone| zone.platform)).may_be_kube_ovn() {
        let mut subnets = analysis.switches.networks(switch);
        subnets.retain(|it| it.addr().is_ipv6() != network.addr().is_ipv6());
        subnets.push(network);
        subnets.sort();
        commands.push(remedies::set_subnets(switch, &subnets));
    }
    for zone in &zones {
        for port in topology.routed_on(zone.id, switch).iter().take(MAX_FIXES) {
            if let Some(address) = free.draw(switch, network) {
                commands.extend(zone.nbctl(|it| remedies::set_addresses(it, port, &[address])));
            }
        }
    }
    commands
}

/// Networks for transit switches that no port and no switch has. None is drawn twice.
struct UnusedNetworks {
    used: BTreeSet<IpNet>,
    /// The numbers that were not tried yet. Kube-OVN's networks begin at 169.254.100.0/24.
    numbers: std::ops::RangeInclusive<u8>,
}

impl UnusedNetworks {
    fn new(analysis: &Analysis) -> UnusedNetworks {
        let ports = analysis
            .zones
            .keys()
            .flat_map(|zone| analysis.topology.ports(*zone));
        let used = ports.flat_map(|port| port.addresses.networks.iter().map(IpNet::trunc));
        let declared = analysis
            .switches
            .wanted()
            .flat_map(|it| analysis.switches.networks(it));
        UnusedNetworks {
            used: used.chain(declared).collect(),
            numbers: 101..=253,
        }
    }

    fn draw(&mut self, is_ipv6: bool) -> Option<IpNet> {
        let mut networks = self.numbers.by_ref().map(|number| {
            if !is_ipv6 {
                IpNet::from(Ipv4Net::new_assert(Ipv4Addr::new(169, 254, number, 0), 24))
            } else {
                Ipv6Net::new_assert(
                    Ipv6Addr::new(0xfd1c, 0xa9fe, number.into(), 0, 0, 0, 0, 0),
                    64,
                )
                .into()
            }
        });
        networks.find(|new| {
            !self
                .used
                .iter()
                .any(|it| it.contains(new) || new.contains(it))
        })
    }
}
