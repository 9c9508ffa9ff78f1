//! Three zones without findings.

use super::build::{ZoneFacts, at, checks, databases, events, load, member, view};
use crate::view::{Role, View, Zone};

/// Returns a view of three zones that are all well.
pub fn healthy() -> View {
    View {
        databases: databases(3, [0.0, 0.1]),
        members: vec![
            member(3, Role::Leader, 38),
            member(4, Role::Follower, 41),
            member(5, Role::Follower, 40),
        ],
        checks: checks(),
        events: events(&[
            (
                "16T13:07:32",
                "az2",
                "advertises [10.21.0.0/24] over {ts} and {ts1}",
            ),
            (
                "17T22:40:30",
                "192.168.65.4",
                "stopped; leadership transferred",
            ),
            (
                "17T22:40:32",
                "192.168.65.3",
                "elected leader of both databases, term 7",
            ),
            ("18T09:03:32", "az3", "connected from [192.168.73.10]"),
            ("18T09:03:35", "az3", "advertises [10.18.0.0/16] over {ts}"),
            (
                "18T09:47:32",
                "az1",
                "the gateway of {ts} moved from az1-worker2 to az1-worker1",
            ),
        ]),
        load: load(60, [(0.1, 0.6), (0.4, 1.3), (1.8, 2.9), (1.1, 2.0)]),
        ..view(
            "All 3 zones are connected, and are offered each other's subnets.",
            three_zones().into(),
            Vec::new(),
        )
    }
}

/// Returns the zones az1, az2 and az3.
pub fn three_zones() -> [Zone; 3] {
    let az1 = ZoneFacts {
        name: "az1",
        network: 71,
        port: 41,
        gateways: 2,
        switches: 2,
        subnets: "10.16.0.0/16 10.20.0.0/24",
        since: at("06T10:07:32"),
        changed: at("18T09:47:32"),
    };
    let az2 = ZoneFacts {
        name: "az2",
        network: 72,
        port: 42,
        gateways: 1,
        subnets: "10.17.0.0/16 10.21.0.0/24",
        since: at("06T11:07:32"),
        changed: at("16T13:07:32"),
        ..az1
    };
    let az3 = ZoneFacts {
        name: "az3",
        network: 73,
        port: 43,
        gateways: 1,
        switches: 1,
        subnets: "10.18.0.0/16",
        since: at("18T09:03:32"),
        changed: at("18T09:03:32"),
    };
    [az1, az2, az3].map(|facts| facts.zone())
}
