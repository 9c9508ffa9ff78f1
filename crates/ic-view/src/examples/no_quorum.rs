//! Three zones and a cluster that has lost its quorum.

use super::build::{at, events, finding, load, member, view};
use super::healthy::{healthy, three_zones};
use crate::view::{Connection, FindingKind, Member, Role, Severity, Subject, View};

/// Returns a view of three zones by a member that cannot reach the two others.
pub fn no_quorum() -> View {
    let healthy = healthy();
    let mut zones = three_zones();
    for zone in &mut zones {
        zone.connection = Connection::Unknown;
        for writer in &mut zone.writers {
            writer.connected = false;
        }
    }
    let mut databases = healthy.databases;
    for database in &mut databases {
        database.served = false;
        database.connected = 1;
        database.leader = None;
        database.leaderless_since = Some(at("18T13:58:18"));
        database.changes = 0.0;
    }
    let gone = |number, minutes: u64| Member {
        northbound: None,
        southbound: None,
        lag: None,
        last_message: Some(minutes * 60_000),
        disk_free: None,
        note: "connection refused".to_owned(),
        ..member(number, Role::Unknown, 0)
    };
    let subjects = ["192.168.65.4", "192.168.65.5"].map(|host| Subject::Member(host.to_owned()));
    let finding = finding(
        Severity::Critical,
        FindingKind::NoQuorum,
        "quorum",
        "18T13:58:18",
        [
            "2 of 3 members do not answer",
            "Start ovn-ic-db on [192.168.65.4] or [192.168.65.5]; one of them is enough for a quorum.",
            "Zones keep their existing routes, and traffic continues. New subnets, gateways and \
             zones are not propagated until there is a quorum.",
            "Both refuse connections. If both are lost permanently, you can start a new cluster from this member's data.",
        ],
        &["192.168.65.4$ docker start ovn-ic-db"],
        subjects.into(),
    );
    View {
        databases,
        members: vec![member(3, Role::Candidate, 38), gone(4, 31), gone(5, 9)],
        events: events(&[
            ("18T09:03:32", "az3", "connected from [192.168.73.10]"),
            (
                "18T09:47:32",
                "az1",
                "the gateway of {ts} moved from az1-worker2 to az1-worker1",
            ),
            (
                "18T13:36:32",
                "192.168.65.4",
                "disconnected; connection refused",
            ),
            (
                "18T13:58:16",
                "192.168.65.5",
                "disconnected; connection refused",
            ),
            (
                "18T13:58:18",
                "192.168.65.3",
                "quorum lost; stops serving writes and disconnects its clients",
            ),
        ]),
        load: load(9, [(0.0, 0.0), (0.0, 0.0), (0.0, 0.0), (0.0, 0.0)]),
        ..view(
            "No quorum: no changes have been possible since 13:58.",
            zones.into(),
            vec![finding],
        )
    }
}
