//! The networks of transit routers' ports. They are only in the northbound database, and no route advertises them.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;

use ic_addresses::{is_link_local_hop, parse_prefix};
use ic_rows::contents::requested_ports::RequestedPort;
use ic_rows::row::RowId;
use ic_view::finding::{Issue, key, update_command};
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Subject};
use ipnet::IpNet;

use super::CONFLICT_GRACE;
use super::named_zones::text_key;
use crate::analysis::Analysis;
use crate::topology::TransitPort;

/// One network of a port.
#[derive(Clone, Copy)]
struct PortNetwork<'a> {
    port: &'a TransitPort,
    request: RequestedPort<'a>,
    /// The port's address with its prefix length.
    network: IpNet,
    /// The same as it stands in the row.
    word: &'a str,
}

/// Returns an issue for each port that has the address of another port of its router, or a subnet that overlaps one in
/// another zone. Within one zone, several ports may lead to the same network on purpose.
pub fn clashes(analysis: &Analysis) -> Vec<Issue> {
    let mut issues: Vec<Issue> = Vec::new();
    for router in analysis.topology.switches.values() {
        let ports = router.requested.iter();
        let mut all: Vec<PortNetwork> = ports.flat_map(|port| networks(analysis, port)).collect();
        // In this order, each network is directly followed by those within it.
        all.sort_by_cached_key(|it| {
            (
                it.network.trunc(),
                analysis.zone_name(it.port.zone),
                &it.port.name,
            )
        });
        let mut owners: HashMap<IpAddr, PortNetwork> = HashMap::new();
        let mut reported: HashSet<RowId> = HashSet::new();
        let mut outer: Option<PortNetwork> = None;
        for own in all {
            let owner: PortNetwork = *owners.entry(own.network.addr()).or_insert(own);
            outer.take_if(|it| !it.network.contains(&own.network));
            let around: PortNetwork = *outer.get_or_insert(own);
            // All zones have a port without a chassis, whichever of them its binding names.
            let are_shared = around.request.chassis.is_empty() && own.request.chassis.is_empty();
            let are_in_two_zones = around.port.zone != own.port.zone && !are_shared;
            if owner.port.id != own.port.id && reported.insert(own.port.id) {
                issues.push(address_twice(analysis, [owner, own]));
            } else if are_in_two_zones && reported.insert(own.port.id) {
                issues.push(overlap(analysis, [around, own]));
            }
        }
    }
    issues
}

fn networks<'a>(
    analysis: &'a Analysis,
    port: &'a TransitPort,
) -> impl Iterator<Item = PortNetwork<'a>> {
    let request = analysis.requested_port(&port.name).into_iter();
    request.flat_map(move |request| {
        request.networks.split_whitespace().filter_map(move |word| {
            // Every link may have the same link-local addresses.
            let network: IpNet = parse_prefix(word).filter(|it| !is_link_local_hop(it.addr()))?;
            Some(PortNetwork {
                port,
                request,
                network,
                word,
            })
        })
    })
}

fn address_twice(analysis: &Analysis, both: [PortNetwork; 2]) -> Issue {
    let what: Text = text!("the same address {:address}", both[1].network.addr());
    let mut issue = clash(FindingKind::AddressTwice, "router-address", both, &what);
    let subject = |it: PortNetwork| Subject::Port {
        zone: analysis.zone_name(it.port.zone),
        switch: it.port.switch.clone(),
    };
    issue.subjects = both.map(subject).into();
    issue.subjects.dedup();
    issue
}

fn overlap(analysis: &Analysis, both: [PortNetwork; 2]) -> Issue {
    let [outer, inner]: [IpNet; 2] = both.map(|it| it.network.trunc());
    let what: Text = if outer == inner {
        text!("the same subnet {:address}", outer)
    } else {
        text!(
            "the overlapping subnets {:address} and {:address}",
            outer,
            inner
        )
    };
    let mut issue = clash(FindingKind::SubnetOverlap, "router-overlap", both, &what);
    issue.set_switches([both[0].port.switch.as_str()]);
    let subject = |it: PortNetwork| Subject::Subnet {
        zone: analysis.zone_name(it.port.zone),
        network: it.network.trunc().to_string(),
    };
    issue.subjects = both.map(subject).into();
    issue
}

fn clash(
    kind: FindingKind,
    about: &str,
    [first, second]: [PortNetwork; 2],
    shared: &Text,
) -> Issue {
    let mut issue = Issue::critical(
        kind,
        key(about, &[text_key(&second.port.name)]),
        text!(
            "Ports {:name} and {:name} of {:name} have {}",
            first.port.name,
            second.port.name,
            second.port.switch,
            shared
        ),
        text!("Give one of them a subnet that no other port of the router has."),
    );
    issue.effect = "The router can send packets for those addresses to the wrong port.".into();
    issue.commands = vec![replace_network(second.request, second.word)];
    issue.grace = CONFLICT_GRACE;
    issue
}

/// Returns an issue for each port with a network that cannot be read.
pub fn invalid_networks(analysis: &Analysis) -> Vec<Issue> {
    let issues = analysis.requested_ports().filter_map(|port| {
        let mut words = port.networks.split_whitespace();
        let word = words.find(|word| parse_prefix(word).is_none())?;
        let mut issue = Issue::warning(
            FindingKind::InvalidRow,
            key("invalid-network", &[text_key(port.name)]),
            text!(
                "Port {:name} has \"{:name}\", which is not a valid network",
                port.name,
                word
            ),
            text!("Correct the port's `networks`."),
        );
        issue.commands = vec![replace_network(port, word)];
        issue.grace = CONFLICT_GRACE;
        Some(issue)
    });
    issues.collect()
}

/// Returns the command that replaces one network of a port, and keeps the others.
fn replace_network(port: RequestedPort, wrong: &str) -> Command {
    let kept = port.networks.split_whitespace().filter(|it| *it != wrong);
    let networks: Vec<String> = kept.chain(["ADDRESS/LENGTH"]).map(str::to_owned).collect();
    update_command(port.table(), port.name, "networks", &networks)
}
