use ovsdb_raft::status::MemberState;
use ovsdb_server::report::{LoadReport, ProblemReport, Recent};

use super::super::reply::ServerRow;
use super::*;
use crate::server_status::examples::{id, member, report};

fn reply(n: u8, content: ReplyContent) -> ServerReply {
    ServerReply {
        remote: format!("tcp:10.0.0.{n}:6645"),
        content,
        row: None,
        addresses: Vec::new(),
    }
}

fn clustered(n: u8, applied: u64) -> ServerReply {
    let report = DatabaseStatus {
        member: Some(member(n, applied)),
        ..report(u64::from(n))
    };
    reply(n, ReplyContent::Report(Box::new(report)))
}

fn gone(n: u8) -> ServerReply {
    reply(n, ReplyContent::Error("no reply".to_owned()))
}

fn row(n: u8, leader: bool) -> ServerReply {
    let row = ServerRow {
        model: "clustered".to_owned(),
        connected: true,
        leader,
        cluster_id: Some(id(0xcc)),
        server_id: Some(id(n)),
        index: Some(8),
        schema_version: Some("1.0.0".to_owned()),
        rows: BTreeMap::new(),
    };
    reply(n, ReplyContent::Server(Box::new(row)))
}

#[test]
fn cluster_with_lagging_and_unreachable_followers_is_served() {
    let summary = Summary::of("D", &[clustered(1, 10), clustered(2, 8), gone(3)]);
    assert!(summary.served);
    assert_eq!(summary.leader.as_deref(), Some("tcp:10.0.0.1:6645"));
    assert_eq!(summary.cluster, Some(id(0xcc)));
    assert_eq!(summary.rows.get("T"), Some(&2));
    assert_eq!(summary.issues, [""; 0]);
    let lines = summary.servers.iter().map(|line| {
        let what = (
            line.role.map_or("", Role::name),
            line.state.as_str(),
            line.healthy,
        );
        (line.id, what, line.log(), line.lag, line.last_message)
    });
    assert_eq!(
        lines.collect::<Vec<_>>(),
        [
            (
                Some(id(1)),
                ("leader", "cluster member", true),
                Some((2, 10)),
                Some(0),
                None
            ),
            (
                Some(id(2)),
                ("follower", "cluster member", true),
                Some((2, 8)),
                Some(2),
                Some(200)
            ),
            // The member that the others know on the host without a reply.
            (Some(id(3)), ("", "no reply", false), None, None, Some(300)),
        ]
    );
}

/// Returns the reply of a server that was queried by its host name.
fn named(reply: ServerReply, name: &str, addresses: &[&str]) -> ServerReply {
    let addresses = addresses.iter().map(|at| at.parse().expect("an address"));
    ServerReply {
        remote: format!("tcp:{name}:6645"),
        addresses: addresses.collect(),
        ..reply
    }
}

#[test]
fn host_name_is_matched_to_member_by_address() {
    let at = ["[fd00::3]:6645", "10.0.0.3:6645"];
    let replies = [
        clustered(1, 10),
        clustered(2, 10),
        named(gone(3), "three", &at),
    ];
    let summary = Summary::of("D", &replies);
    let line = &summary.servers[2];
    assert_eq!(summary.servers.len(), 3);
    assert_eq!((line.id, line.last_message), (Some(id(3)), Some(300)));
    assert_eq!(line.remote, "tcp:three:6645");
}

#[test]
fn replies_of_one_server_on_several_addresses_are_merged() {
    let alone = |remote: &str, row: u8| ServerReply {
        remote: remote.to_owned(),
        row: Some(id(row)),
        ..reply(1, ReplyContent::Report(Box::new(report(1))))
    };
    let [v4, v6] = ["tcp:127.0.0.1:6645", "tcp:[::1]:6645"];
    let summary = Summary::of("D", &[alone(v4, 1), alone(v6, 1)]);
    assert!(summary.served && summary.issues.is_empty());
    assert_eq!(summary.servers.len(), 1);
    assert_eq!(summary.servers[0].aliases, [v6]);
    assert_eq!(summary.statuses().count(), 1);
    // Another UUID means another server.
    assert!(!Summary::of("D", &[alone(v4, 1), alone(v6, 2)]).served);
}

#[test]
fn members_that_were_not_queried_are_listed() {
    let summary = Summary::of("D", &[clustered(2, 10)]);
    assert!(summary.served);
    assert_eq!(summary.leader.as_deref(), Some("tcp:10.0.0.1:6647"));
    let lines = summary.servers.iter();
    let lines = lines.map(|line| {
        (
            line.remote.as_str(),
            line.role.map_or("", Role::name),
            line.state.as_str(),
        )
    });
    assert_eq!(
        lines.collect::<Vec<_>>(),
        [
            ("tcp:10.0.0.2:6645", "follower", "cluster member"),
            ("tcp:10.0.0.1:6647", "leader", "not asked"),
            ("tcp:10.0.0.3:6647", "", "not asked"),
        ]
    );
}

#[test]
fn cluster_can_contain_other_programs() {
    let summary = Summary::of("D", &[row(1, true), clustered(2, 10)]);
    assert!(summary.served);
    assert_eq!(summary.leader.as_deref(), Some("tcp:10.0.0.1:6645"));
    assert_eq!(summary.servers[0].lag, Some(2));
    assert_eq!(summary.servers[0].role, Some(Role::Leader));
    assert_eq!(summary.servers.len(), 3);
}

#[test]
fn database_without_leader_or_common_cluster_is_not_served() {
    let mut alone = member(2, 10);
    alone.leader = None;
    alone.state = MemberState::Disconnected;
    alone.role = raft::Role::Candidate;
    alone.troubles = vec!["waits for tcp:10.0.0.1:6647".to_owned()];
    let alone = DatabaseStatus {
        member: Some(alone),
        ..report(1)
    };
    let summary = Summary::of(
        "D",
        &[gone(1), reply(2, ReplyContent::Report(Box::new(alone)))],
    );
    assert!(!summary.served);
    assert_eq!(
        summary.issues,
        [
            "tcp:10.0.0.2:6645: waits for tcp:10.0.0.1:6647",
            "no leader"
        ]
    );
    assert!(!summary.servers[1].healthy);

    let summary = Summary::of("D", &[gone(1), gone(2)]);
    assert!(!summary.served);
    assert_eq!(summary.issues, ["no server responds"]);

    let mut other = member(2, 10);
    other.cluster_id = Some(id(0xdd));
    let other = DatabaseStatus {
        member: Some(other),
        ..report(1)
    };
    let two = [
        clustered(1, 10),
        reply(2, ReplyContent::Report(Box::new(other))),
    ];
    let summary = Summary::of("D", &two);
    assert!(!summary.served);
    assert_eq!(
        summary.issues,
        ["servers of 2 different clusters: 00cc, 00dd"]
    );

    let alone = reply(2, ReplyContent::Report(Box::new(report(1))));
    let summary = Summary::of("D", &[clustered(1, 10), alone.clone()]);
    assert!(!summary.served);
    assert!(Summary::of("D", &[alone]).served);
}

#[test]
fn write_failure_is_an_issue() {
    let mut failing = report(1);
    let file = failing.file.as_mut().expect("a file");
    file.failure = Some("no space".to_owned());
    let summary = Summary::of("D", &[reply(1, ReplyContent::Report(Box::new(failing)))]);
    // Clients can still read.
    assert!(summary.served && !summary.servers[0].healthy);
    assert_eq!(summary.issues, ["tcp:10.0.0.1:6645: no space"]);
}

#[test]
fn load_of_all_servers_is_combined() {
    let loaded = |n: u8, transactions: u64| {
        let mut report = report(1);
        report.member = Some(member(n, 1));
        report.process.uptime = 3_600_000;
        let recent = |count: u64| Recent {
            ten_seconds: count,
            minute: 6 * count,
        };
        report.load = Some(LoadReport {
            transactions: recent(transactions),
            changes: recent(5),
        });
        report.problem = Some(ProblemReport {
            level: "warning".to_owned(),
            message: "m".to_owned(),
            age: 9,
        });
        reply(n, ReplyContent::Report(Box::new(report)))
    };
    // The second server does not report its load.
    let summary = Summary::of("D", &[loaded(1, 30), clustered(2, 1), loaded(3, 10)]);
    let steady = |rate: u64| Rates {
        ten_seconds: rate,
        minute: rate,
    };
    let expected = Load {
        transactions: steady(4_000),
        changes: steady(500),
    };
    assert_eq!(summary.load, Some(expected));
    let addresses: Vec<&str> = summary
        .statuses()
        .filter_map(|(at, status)| status.problem.as_ref().map(|_| at))
        .collect();
    assert_eq!(addresses, ["tcp:10.0.0.1:6645", "tcp:10.0.0.3:6645"]);
    assert_eq!(Summary::of("D", &[clustered(2, 1)]).load, None);
}

#[test]
fn leaders_come_first_by_usefulness() {
    let mut lost = member(2, 10);
    lost.leader = None;
    let lost = DatabaseStatus {
        member: Some(lost),
        ..report(1)
    };
    let lost = reply(2, ReplyContent::Report(Box::new(lost)));
    let replies = [gone(1), lost, row(3, false), clustered(1, 10)];
    assert_eq!(by_usefulness(&replies, &[0, 1, 2, 3]), [3, 2, 1]);
}
