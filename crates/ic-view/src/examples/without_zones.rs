//! Servers at which no zone is registered.

use super::build::{finding, member, view};
use super::healthy::healthy;
use crate::view::{Database, FindingKind, Member, Role, ServerAddresses, Severity, Subject, View};

/// Returns a new cluster whose members have a cloud's host names. One of them does not answer.
pub fn cloud_members() -> View {
    let host = |number| format!("ip-192-0-2-{number}.eu-central-1.compute.internal");
    let what = format!("[{}] does not answer", host(43));
    let gone = finding(
        Severity::Warning,
        FindingKind::MemberGone,
        &format!("member-{}", host(43)),
        "18T14:06:53",
        [
            &format!("Member {what}"),
            "Start ovn-ic-db on that node, or remove the node from the cluster.",
            "",
            "Last connection attempt: connection refused.",
        ],
        &[&format!("{}$ ovn-ic-db-node start", host(43))],
        vec![Subject::Member(host(43))],
    );
    let members = [
        (41, Role::Leader, ""),
        (42, Role::Follower, ""),
        (43, Role::Unknown, "connection refused"),
    ];
    let members = members.map(|(number, role, note)| Member {
        host: host(number),
        note: note.to_owned(),
        ..member(number, role, 40)
    });
    let verdict = format!("No zone is registered yet, but member {what}.");
    let databases = healthy().databases.into_iter();
    View {
        server: host(41),
        server_addresses: Some(ServerAddresses {
            hosts: [41, 42, 43].map(host).into(),
            ports: [6645, 6646],
            has_plaintext: true,
            ..ServerAddresses::default()
        }),
        databases: databases
            .map(|it| Database { connected: 2, ..it })
            .collect(),
        members: members.into(),
        ..view(&verdict, Vec::new(), vec![gone])
    }
}

/// Returns a cluster that has lost all data, and holds its former zones back.
pub fn held() -> View {
    let what = "northbound database was created empty or from old data, so ovn-ic at [192.0.2.31] and \
                [2001:db8:85a3:1a00:1319:8a2e:370:7348] is held back";
    let held = finding(
        Severity::Critical,
        FindingKind::EmptyDatabase,
        "empty-database",
        "18T14:06:58",
        [
            &format!("The {what}"),
            "Restore a backup from before the loss, or, if no missing switch is needed, run `ovn-ic-db zone release`.",
            "The zones keep their ports, but get no updates.",
            "These clients are trying to resume from a transaction that is unknown to this database.",
        ],
        &["$ ovn-ic-db restore BACKUP-DIRECTORY"],
        Vec::new(),
    );
    let verdict = format!("No zone is registered yet, but the {what}.");
    let healthy = healthy();
    View {
        databases: healthy.databases,
        members: healthy.members,
        switches: Vec::new(),
        awaits_zones: true,
        ..view(&verdict, Vec::new(), vec![held])
    }
}

/// Returns a node that has yet to join its cluster.
pub fn joining() -> View {
    let databases = healthy().databases.into_iter().map(|it| Database {
        name: it.name,
        clustered: true,
        ..Database::default()
    });
    let verdict = "This node is waiting to join its cluster: waiting for [192.168.65.4].";
    let mut view = view(verdict, Vec::new(), Vec::new());
    view.verdict.severity = Some(Severity::Critical);
    View {
        databases: databases.collect(),
        members: vec![member(3, Role::Joining, 38)],
        switches: Vec::new(),
        ..view
    }
}
