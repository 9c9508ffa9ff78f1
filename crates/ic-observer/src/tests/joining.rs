//! Nodes that wait to join.

use ic_view::view::{FindingKind, Role};

use crate::observer::Observer;
use crate::reports::member::{DatabaseReport, JoinWait, MemberReport, RaftMember, RaftReport};

/// Returns the report of `a`, the only member, or of `b`, which cannot connect to its Raft ports.
fn report(host: &str) -> MemberReport {
    let member = RaftMember {
        host: "a".to_owned(),
        votes: true,
        ..RaftMember::default()
    };
    let waiting = (host == "b").then(|| JoinWait {
        reason: "waiting for a".to_owned(),
        has_no_file: true,
        unreachable: vec!["a".to_owned()],
        ..JoinWait::default()
    });
    let (role, members) = match waiting {
        Some(_) => (Role::Joining, Vec::new()),
        None => (Role::Leader, vec![member]),
    };
    let database = DatabaseReport {
        raft: Some(RaftReport {
            role,
            members,
            ..RaftReport::default()
        }),
        waiting,
        ..DatabaseReport::default()
    };
    MemberReport {
        host: host.to_owned(),
        databases: vec![database],
        ports: vec![6645, 6646, 6647, 6648],
        nodes: vec!["a".to_owned(), "b".to_owned()],
        ..MemberReport::default()
    }
}

#[test]
fn raft_ports_are_blamed_on_both_nodes_only_if_the_client_ports_answer() {
    let firewall = "Open the Raft ports 6647 and 6648 in the firewall";
    for (own, answering, kind, remedy) in [
        ("a", &["a", "b"][..], FindingKind::MemberMissing, firewall),
        ("b", &["a", "b"], FindingKind::MemberJoining, firewall),
        ("a", &["a"], FindingKind::MemberMissing, "Start or restart"),
        (
            "b",
            &["b"],
            FindingKind::MemberJoining,
            "Start ovn-ic-db on a.",
        ),
    ] {
        let mut observer = Observer::new(own.to_owned());
        for now in (1..=40_001).step_by(2_000) {
            for host in answering {
                observer.report(now, report(host));
            }
            observer.tick(now);
        }
        let view = observer.view(40_001);
        let first = &view.findings[0];
        assert_eq!(first.kind, kind);
        assert!(first.remedy.to_string().starts_with(remedy), "{first:?}");
        let mut checks = view.checks.iter().map(ToString::to_string);
        assert_eq!(checks.find(|it| it.starts_with("Ports")), None);
        let waits = "This node is waiting to join its cluster: waiting for a.";
        assert_eq!(view.verdict.text.to_string() == waits, own == "b");
    }
}
