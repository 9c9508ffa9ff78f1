//! Forty zones, some of them with names that are long or look like markup.

use super::build::{
    NOW, ZoneFacts, at, checks, databases, events, finding, load, member, text, view,
};
use crate::view::{Connection, Finding, FindingKind, Role, Severity, Subject, View, Zone};

/// Days since each zone has connected, from the first one.
const DAYS: [u64; 40] = [
    47, 12, 12, 47, 9, 47, 31, 9, 5, 31, 9, 12, 9, 31, 12, 5, 5, 47, 31, 12, 9, 47, 2, 12, 12, 12,
    31, 12, 12, 31, 12, 31, 9, 31, 31, 2, 12, 2, 2, 5,
];
/// The zones that are on both transit switches.
const ON_BOTH: [usize; 12] = [1, 2, 3, 5, 8, 9, 13, 14, 21, 22, 30, 34];
const HOUR: u64 = 3_600_000;

/// Returns a view of forty zones, three findings, and names of users of all kinds.
pub fn many() -> View {
    let mut zones: Vec<Zone> = DAYS
        .iter()
        .zip(1..)
        .map(|(days, n)| zone(n, *days))
        .collect();
    // In the order of names: the one that begins with "<" comes first.
    if let Some(first) = zones.iter().position(|zone| zone.name.starts_with('<')) {
        zones[..=first].rotate_right(1);
    }
    let long = long_name();
    View {
        server: "192.168.65.3".to_owned(),
        databases: databases(4, [0.0, 0.4]),
        members: vec![
            member(3, Role::Follower, 37),
            crate::view::Member {
                note: "certificate expires in 12 days".to_owned(),
                ..member(4, Role::Leader, 40)
            },
            member(5, Role::Follower, 39),
        ],
        checks: checks()
            .into_iter()
            .filter(|check| !check.to_string().contains("certificate"))
            .map(|check| {
                if check.to_string().starts_with("Free disk") {
                    text("Free disk: at least 37 GiB.")
                } else {
                    check
                }
            })
            .collect(),
        events: events(&[
            ("16T09:07:32", &long, "connected from [192.168.108.10]"),
            ("17T12:07:28", "az8", "withdraws [10.23.0.0/16]"),
            (
                "17T12:07:32",
                "az8",
                "advertises [10.46.0.0/16] over {ts} and {ts1}",
            ),
            (
                "18T07:26:32",
                "az9",
                "the gateway of {ts1} moved from az9-worker1 to az9-worker2",
            ),
            (
                "18T10:55:32",
                "az17",
                "disconnected; connection closed by the client",
            ),
            (
                "18T13:05:32",
                "az22",
                "advertises [10.122.0.0/24] over {ts} and {ts1}",
            ),
        ]),
        load: load(60, [(0.4, 3.1), (4.2, 7.0), (2.1, 3.6), (1.2, 2.2)]),
        ..view(
            "3 of 40 zones have problems: {az8}, {az17} and {az31}.",
            zones,
            findings(),
        )
    }
}

fn long_name() -> String {
    format!("az{}-end-of-it-00", "-very-long-name".repeat(19))
}

fn zone(number: usize, days: u64) -> Zone {
    let name = match number {
        38 => long_name(),
        39 => "<script>alert(\"az\")</script>".to_owned(),
        40 => "אזור-12".to_owned(),
        _ => format!("az{number}"),
    };
    let first = match number {
        8 => 46,
        _ => 15 + number,
    };
    let mut subnets = format!("10.{first}.0.0/16");
    if !number.is_multiple_of(3) {
        subnets += &format!(" 10.{}.0.0/24", 100 + number);
    }
    if number % 7 == 1 {
        subnets += &format!(" 10.{}.0.0/24", 160 + number);
    }
    let switches = 1 + usize::from(ON_BOTH.contains(&number));
    let hours = number as u64 % 20;
    let mut zone = ZoneFacts {
        name: &name,
        network: 70 + number,
        port: 40 + number,
        gateways: switches,
        switches,
        subnets: &subnets,
        since: NOW - (days * 24 + hours) * HOUR,
        changed: match number {
            8 => at("17T12:07:32"),
            22 => at("18T13:05:32"),
            38 => at("16T09:07:32"),
            _ => NOW - (2 + number as u64 * 17 % 100) * HOUR,
        },
    }
    .zone();
    if number == 17 {
        zone.connection = Connection::Gone {
            since: at("18T10:55:32"),
        };
        zone.writers
            .iter_mut()
            .for_each(|writer| writer.connected = false);
    }
    zone
}

fn findings() -> Vec<Finding> {
    let subnet = |zone: &str| Subject::Subnet {
        zone: zone.to_owned(),
        network: "10.46.0.0/16".to_owned(),
    };
    vec![
        finding(
            Severity::Critical,
            FindingKind::SubnetOverlap,
            "overlap-az8-az31",
            "17T12:07:32",
            [
                "{az8} and {az31} both advertise [10.46.0.0/16]",
                "Give one of them another subnet. The routes conflict on transit switch {ts}.",
                "The other 38 zones send half of the connections to {az8} and half to {az31}.",
                "Both routes have the same prefix, so the other zones split traffic evenly between them (ECMP).",
            ],
            &["az31$ kubectl get subnet | grep -wF -e 10.46.0.0/16"],
            vec![subnet("az8"), subnet("az31")],
        ),
        finding(
            Severity::Critical,
            FindingKind::ZoneGone,
            "gone-az17",
            "18T10:55:32",
            [
                "{az17} has not been connected for 3 h",
                "Check why its `ovn-ic` is not connecting. If {az17} is gone for good, remove it.",
                "{az17} neither advertises nor learns changes. The others keep its routes, so traffic may still flow.",
                "It last connected from [192.168.87.10], which closed the connection at 10:55:32.",
            ],
            &[
                "az17$ kubectl -n kube-system logs deployment/ovn-ic-controller",
                "$ ovn-ic-db zone remove az17 --dry-run",
            ],
            vec![Subject::Zone("az17".to_owned())],
        ),
        finding(
            Severity::Warning,
            FindingKind::CertificateEnds,
            "certificate-192.168.65.4",
            "16T14:07:32",
            [
                "The certificate of member [192.168.65.4] expires in 12 days",
                "Renew the certificate, and copy it to the member. No restart is needed.",
                "",
                "After 30 December 2026, 08:00 UTC, clients and members reject the certificate.",
            ],
            &["192.168.65.4$ ls -l /etc/ovn/tls"],
            vec![Subject::Member("192.168.65.4".to_owned())],
        ),
    ]
}
