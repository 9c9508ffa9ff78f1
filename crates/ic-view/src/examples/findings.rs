//! Six zones, of which five have problems.

use super::build::{
    ZoneFacts, at, checks, databases, events, finding, gateway, load, member, view,
};
use super::healthy::three_zones;
use crate::view::{
    Connection, Finding, FindingKind, Member, Port, Role, Severity, Subject, View, Writer, Zone,
};

/// Returns a view of six zones with five critical findings and a warning.
pub fn findings() -> View {
    let mut databases = databases(3, [0.0, 140.0]);
    if let Some(southbound) = databases.last_mut() {
        southbound.connected = 2;
    }
    let full = Member {
        lag: Some(53_200),
        last_message: Some(380_000),
        note: "disk full".to_owned(),
        ..member(5, Role::Follower, 0)
    };
    View {
        databases,
        members: vec![
            member(3, Role::Leader, 38),
            member(4, Role::Follower, 41),
            full,
        ],
        checks: checks()
            .into_iter()
            .filter(|check| !check.to_string().starts_with("Free disk"))
            .collect(),
        events: events(&[
            ("18T13:38:32", "az4", "connected from [192.168.74.10]"),
            (
                "18T13:38:35",
                "az4",
                "advertises [10.16.128.0/17] and [10.24.0.0/24] over {ts}",
            ),
            (
                "18T13:51:27",
                "az2",
                "a second cluster registers, from [192.168.75.10]",
            ),
            ("18T13:56:12", "az3", "disconnected; no answer to probes"),
            ("18T13:59:20", "az6", "connected from [192.168.77.10]"),
            ("18T13:59:32", "az6", "advertises [10.26.0.0/16] over {ts}"),
            (
                "18T14:01:12",
                "192.168.65.5",
                "no space left on its disk; stops replicating",
            ),
        ]),
        load: load(
            16,
            [(140.0, 152.0), (141.0, 153.0), (24.0, 31.0), (6.2, 8.8)],
        ),
        ..view(
            "5 of 6 zones have problems: {az1}, {az2}, {az3}, {az4} and {az6}.",
            zones(),
            critical().into_iter().chain([disk_full()]).collect(),
        )
    }
}

fn zones() -> Vec<Zone> {
    let [az1, az2, mut az3] = three_zones();
    az3.connection = Connection::Gone {
        since: at("18T13:56:12"),
    };
    az3.writers
        .iter_mut()
        .for_each(|writer| writer.connected = false);
    let az4 = ZoneFacts {
        name: "az4",
        network: 74,
        port: 41,
        gateways: 1,
        switches: 1,
        subnets: "10.16.128.0/17 10.24.0.0/24",
        since: at("18T13:38:32"),
        changed: at("18T13:38:35"),
    };
    let az5 = ZoneFacts {
        name: "az5",
        network: 76,
        port: 45,
        switches: 2,
        subnets: "10.19.0.0/16",
        since: at("15T08:07:32"),
        changed: at("17T12:07:32"),
        ..az4
    };
    let az6 = ZoneFacts {
        name: "az6",
        network: 77,
        port: 46,
        gateways: 0,
        subnets: "10.26.0.0/16",
        since: at("18T13:59:20"),
        changed: at("18T13:59:32"),
        ..az4
    };
    let [az4, az5, az6] = [az4, az5, az6].map(|facts| facts.zone());
    vec![az1, two_clusters(az2), az3, az4, az5, az6]
}

/// Adds a second cluster that is registered under the zone's name.
fn two_clusters(mut zone: Zone) -> Zone {
    zone.changed = Some(at("18T14:07:32"));
    for writer in &mut zone.writers {
        writer.gateways = zone.gateways.clone();
        writer.ports = zone.ports.clone();
        writer.subnets = zone
            .subnets
            .iter()
            .map(|subnet| subnet.network.clone())
            .collect();
    }
    zone.writers.push(Writer {
        host: "192.168.75.10".to_owned(),
        via: None,
        members: Default::default(),
        since: Some(at("18T13:51:27")),
        connected: true,
        gateways: vec![gateway("lab-worker1", 75, 1)],
        ports: vec![Port {
            switch: "ts".to_owned(),
            name: "ts-az2".to_owned(),
            addresses: vec!["169.254.100.55".to_owned()],
            gateway: Some("lab-worker1".to_owned()),
        }],
        subnets: vec!["10.25.0.0/16".to_owned()],
    });
    zone
}

fn critical() -> [Finding; 5] {
    let zone = |zone: &str| Subject::Zone(zone.to_owned());
    let subnet = |zone: &str, network: &str| Subject::Subnet {
        zone: zone.to_owned(),
        network: network.to_owned(),
    };
    let port = |zone: &str| Subject::Port {
        zone: zone.to_owned(),
        switch: "ts".to_owned(),
    };
    [
        finding(
            Severity::Critical,
            FindingKind::SubnetOverlap,
            "overlap-az1-az4",
            "18T13:38:32",
            [
                "Subnets of {az1} and {az4} overlap",
                "Give {az4} another subnet instead of [10.16.128.0/17]. The routes conflict on transit switch {ts}.",
                "Traffic to [10.16.128.0/17] is sent to {az4}, even from {az1}'s own subnets.",
                "[10.16.128.0/17] of {az4} lies within [10.16.0.0/16] of {az1}, and the longer prefix wins.",
            ],
            &["az4$ kubectl get subnet | grep -wF -e 10.16.128.0/17"],
            vec![
                subnet("az1", "10.16.0.0/16"),
                subnet("az4", "10.16.128.0/17"),
            ],
        ),
        finding(
            Severity::Critical,
            FindingKind::AddressTwice,
            "address-az1-az4",
            "18T13:38:32",
            [
                "{az1} and {az4} use the same address on {ts}",
                "Make {az4} rejoin with another address: turn `enable-ic` off there, remove {az4} here, then turn it on again.",
                "{az1} and {az4} cannot reach each other; other zones can reach only one of them over {ts}.",
                "Both have [169.254.100.41]. Kube-OVN picks a free address when a zone joins, so \
                 two zones that join at the same time can pick the same address.",
            ],
            &[
                "az4$ kubectl -n kube-system edit cm ovn-ic-config  # enable-ic: \"false\"",
                "$ ovn-ic-db zone remove az4",
                "az4$ kubectl -n kube-system edit cm ovn-ic-config  # enable-ic: \"true\"",
            ],
            vec![port("az1"), port("az4")],
        ),
        finding(
            Severity::Critical,
            FindingKind::ZoneTwice,
            "twins-az2",
            "18T13:51:27",
            [
                "Two clusters are registered as {az2}",
                "In one of them, stop `ovn-ic-controller`, change `az-name`, and only then restart it. A running \
                 controller would delete the rows under the old name, which the other cluster still uses.",
                "Traffic to {az2} alternates between two clusters.",
                "They overwrite each other's rows 140 times a second. One has the gateway az2-worker1 and connects \
                 from [192.168.72.10], the other has lab-worker1 and connects from [192.168.75.10].",
            ],
            &[
                "az2$ kubectl -n kube-system scale deploy/ovn-ic-controller --replicas=0",
                "az2$ kubectl -n kube-system edit cm ovn-ic-config  # az-name",
                "az2$ kubectl -n kube-system scale deploy/ovn-ic-controller --replicas=1",
            ],
            vec![zone("az2")],
        ),
        finding(
            Severity::Critical,
            FindingKind::ZoneGone,
            "gone-az3",
            "18T13:56:12",
            [
                "{az3} has not been connected for 11 min",
                "Check why its `ovn-ic` is not connecting. If {az3} is gone for good, remove it.",
                "{az3} neither advertises nor learns changes. The others keep its routes, so traffic may still flow.",
                "It last connected from [192.168.73.10] and stopped answering probes at 13:56:12.",
            ],
            &[
                "az3$ kubectl -n kube-system logs deployment/ovn-ic-controller",
                "$ ovn-ic-db zone remove az3 --dry-run",
            ],
            vec![zone("az3")],
        ),
        finding(
            Severity::Critical,
            FindingKind::NoGateway,
            "no-gateway-az6",
            "18T13:59:32",
            [
                "{az6} has no gateway",
                "Add one of its nodes to `gw-nodes` in its ConfigMap `ovn-ic-config`.",
                "No zone can reach {az6}, although all zones learn its subnet.",
                "Its port on {ts} is not bound to a gateway, so there is no tunnel to it.",
            ],
            &["az6$ kubectl -n kube-system edit cm ovn-ic-config  # gw-nodes"],
            vec![zone("az6")],
        ),
    ]
}

fn disk_full() -> Finding {
    finding(
        Severity::Warning,
        FindingKind::DiskFull,
        "disk-192.168.65.5",
        "18T14:01:12",
        [
            "The disk of member [192.168.65.5] is full",
            "Free up disk space. The member then catches up automatically.",
            "",
            "It is 53,200 entries behind. Two of three members can still write: if one more fails, there is no quorum.",
        ],
        &["192.168.65.5$ df -h /etc/ovn"],
        vec![Subject::Member("192.168.65.5".to_owned())],
    )
}
