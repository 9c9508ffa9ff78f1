//! Interconnections with IPv6 and long names, in each form of the page's picture.

use std::sync::Arc;

use super::build::{ZoneFacts, at, finding, text, view};
use super::healthy::healthy;
use crate::view::{Connection, Finding, FindingKind, Port, Severity, Subject, Switch, View, Zone};

const REGIONS: [&str; 4] = [
    "prod-eu-central-1",
    "prod-eu-west-2",
    "prod-us-east-1",
    "staging",
];

/// Returns a healthy view in which all zones are on all switches, with the subnets of a dual-stack Kube-OVN.
fn interconnection(names: impl IntoIterator<Item = String>, switches: usize) -> View {
    let switches = (0..switches).map(|index| Switch {
        name: format!("ts{}", index + 1),
        kind: "switch".to_owned(),
        subnets: vec![
            format!("169.254.{}.0/22", 100 + 4 * index),
            format!("fe80:a9fe:{}::/112", 64 + index),
        ],
        protected: Some(true),
    });
    let switches: Vec<Switch> = switches.collect();
    let zones = names.into_iter().enumerate();
    let zones = zones.map(|(index, name)| Arc::new(zone(&name, index, &switches)));
    let zones: Vec<Arc<Zone>> = zones.collect();
    let mut view = healthy();
    view.verdict.text = text(&format!("All {} zones are connected.", zones.len()));
    View {
        zones,
        switches,
        ..view
    }
}

fn zone(name: &str, index: usize, switches: &[Switch]) -> Zone {
    let (subnet, host) = (16 + index % 200, 101 + index % 150);
    let mut zone = ZoneFacts {
        name,
        network: 71 + index % 150,
        port: host,
        gateways: 1,
        switches: 0,
        subnets: &format!("10.{subnet}.0.0/16 fd00:10:{subnet}::/112"),
        since: at("06T10:07:32"),
        changed: at("18T09:47:32"),
    }
    .zone();
    for gateway in &mut zone.gateways {
        gateway.host = format!("ip-10-0-{subnet}-117.eu-central-1.compute.internal");
    }
    for (place, switch) in switches.iter().enumerate() {
        zone.ports.push(Port {
            switch: switch.name.clone(),
            name: format!("{}-{name}", switch.name),
            addresses: vec![
                format!("169.254.{}.{host}", 100 + 4 * place),
                format!("fe80:a9fe:{}::{host:x}", 64 + place),
            ],
            gateway: zone.gateways.first().map(|it| it.host.clone()),
        });
        for subnet in &mut zone.subnets {
            subnet.switches.push(switch.name.clone());
        }
    }
    zone
}

fn numbered(zones: usize, switches: usize) -> View {
    interconnection((1..=zones).map(|it| format!("cluster-{it}")), switches)
}

/// Returns the view with these findings, and with the first one as its verdict.
fn with_findings(base: View, findings: Vec<Finding>) -> View {
    let verdict = findings.first().map(|it| format!("{}.", it.what));
    let View {
        verdict, findings, ..
    } = view(&verdict.unwrap_or_default(), Vec::new(), findings);
    View {
        verdict,
        findings,
        ..base
    }
}

/// Disconnects a zone, and returns the finding about that.
fn disconnect(zone: &mut Arc<Zone>) -> Finding {
    let since = "18T13:56:12";
    Arc::make_mut(zone).connection = Connection::Gone { since: at(since) };
    finding(
        Severity::Critical,
        FindingKind::ZoneGone,
        &format!("gone-{}", zone.name),
        since,
        [
            &format!("{{{}}} has not been connected for 11 min", zone.name),
            "Check why its `ovn-ic` is not connecting.",
            "The other zones keep their routes to this zone.",
            "It last connected from [2001:db8:85a3:1a00:1319:8a2e:370:7348].",
        ],
        &[],
        vec![Subject::Zone(zone.name.clone())],
    )
}

/// Returns four healthy zones.
pub fn four_zones() -> View {
    interconnection(REGIONS.map(str::to_owned), 1)
}

/// Returns four zones, of which the last has no IPv6 address on its port, and so exchanges only IPv4 subnets.
pub fn partly_ipv4() -> View {
    let mut view = four_zones();
    let last = view.zones.last_mut().map(Arc::make_mut);
    for port in last.into_iter().flat_map(|zone| &mut zone.ports) {
        port.addresses.truncate(1);
    }
    view
}

/// Returns four zones with long IPv6 subnets, of which a small one lies within a large one.
pub fn small_overlap() -> View {
    let mut view = interconnection(REGIONS.map(str::to_owned), 2);
    let networks = ["1a00::/64", "1a10::/64", "1a20::/64", "1a00:8000::/80"];
    let mut subjects = Vec::new();
    for (zone, end) in view.zones.iter_mut().map(Arc::make_mut).zip(networks) {
        let network = format!("2001:db8:85a3:{end}");
        if let Some(subnet) = zone.subnets.last_mut() {
            subnet.network.clone_from(&network);
        }
        let zone = zone.name.clone();
        subjects.extend(
            end.starts_with("1a00")
                .then_some(Subject::Subnet { zone, network }),
        );
    }
    let overlap = finding(
        Severity::Critical,
        FindingKind::SubnetOverlap,
        "overlap-prod-eu-central-1--staging",
        "18T14:07:05",
        [
            "Subnets of {prod-eu-central-1} and {staging} overlap",
            "Give {staging} another subnet instead of [2001:db8:85a3:1a00:8000::/80].",
            "Traffic to [2001:db8:85a3:1a00:8000::/80] is sent to {staging}.",
            "It lies within [2001:db8:85a3:1a00::/64] (from {prod-eu-central-1}), and the longer prefix wins.",
        ],
        &["staging$ kubectl get subnet | grep -wF -e 2001:db8:85a3:1a00:8000::/80"],
        subjects,
    );
    with_findings(view, vec![overlap])
}

/// Returns zones that are all on all switches. The first is disconnected, and the last two share their addresses.
pub fn crowded(zones: usize, switches: usize) -> View {
    let mut view = numbered(zones, switches);
    let mut findings = Vec::from_iter(view.zones.first_mut().map(disconnect));
    let twins = view.zones.iter().rev().take(2);
    let ports = twins.flat_map(|zone| {
        zone.ports.iter().map(|port| Subject::Port {
            zone: zone.name.clone(),
            switch: port.switch.clone(),
        })
    });
    findings.push(finding(
        Severity::Critical,
        FindingKind::AddressTwice,
        "address-twice",
        "18T14:06:05",
        [
            "Two zones use the same address on each switch",
            "Give one of the router ports another address.",
            "The two zones cannot reach each other.",
            "Both have [169.254.100.105] and [fe80:a9fe:64::69].",
        ],
        &[],
        ports.collect(),
    ));
    with_findings(view, findings)
}

/// Returns 102 zones that are all disconnected, so that the numbers of findings have three digits.
pub fn hundred_findings() -> View {
    let mut view = numbered(102, 1);
    let findings = view.zones.iter_mut().map(disconnect).collect();
    with_findings(view, findings)
}

/// Returns 500 healthy zones.
pub fn five_hundred() -> View {
    numbered(500, 1)
}
