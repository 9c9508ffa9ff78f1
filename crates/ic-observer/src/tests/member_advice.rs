//! What is said about members whose two databases differ, or that disagree about their cluster.

use ic_view::finding::{Issue, MAX_SENTENCES};
use ic_view::view::{FindingKind, Role};

use crate::members::{Members, issues::issues};
use crate::reports::member::{DatabaseReport, MemberReport, NO_OWN_DATA, RaftMember, RaftReport};

/// Returns the report of one of the nodes `a`, `b` and `c`. The leader of both databases is `a`.
fn report(host: &str, voters: &[&str]) -> MemberReport {
    let members = voters.iter().map(|voter| RaftMember {
        host: (*voter).to_owned(),
        votes: true,
        last_message: Some(100),
        ..RaftMember::default()
    });
    let raft = RaftReport {
        role: if host == "a" {
            Role::Leader
        } else {
            Role::Follower
        },
        leader: Some("a".to_owned()),
        members: members.collect(),
        ..RaftReport::default()
    };
    let databases = ["OVN_IC_Northbound", "OVN_IC_Southbound"].map(|name| DatabaseReport {
        name: name.to_owned(),
        raft: Some(raft.clone()),
        ..DatabaseReport::default()
    });
    MemberReport {
        host: host.to_owned(),
        databases: databases.into(),
        nodes: ["a", "b", "c"].map(str::to_owned).into(),
        ..MemberReport::default()
    }
}

fn members_at_a(reports: Vec<MemberReport>) -> Members {
    let mut members = Members::new("a".to_owned());
    for report in reports {
        members.report(1, report);
    }
    members.tick(1);
    members
}

fn remedy(reports: Vec<MemberReport>, kind: FindingKind) -> String {
    let mut issues = issues(&members_at_a(reports), 1).into_iter();
    let remedy = issues.find(|it| it.kind == kind).expect("an issue").remedy;
    assert!(remedy.sentences() <= MAX_SENTENCES, "too long: {remedy}");
    remedy.to_string()
}

#[test]
fn silence_counts_only_towards_a_leader() {
    for age in [100, 15_000] {
        let mut own = report("a", &["a", "b", "c"]);
        let northbound = own.databases[0].raft.as_mut().expect("a cluster");
        northbound.members[2].last_message = Some(age);
        let southbound = own.databases[1].raft.as_mut().expect("a cluster");
        (southbound.role, southbound.leader) = (Role::Follower, Some("b".to_owned()));
        southbound.members[1].last_message = Some(900);
        southbound.members[2].last_message = Some(20_000);
        let list = members_at_a(vec![own]).members(1);
        assert_eq!(
            [list[1].last_message, list[2].last_message],
            [Some(900), Some(age)]
        );
    }
}

#[test]
fn keep_this_is_offered_only_to_a_node_that_knows_of_two_clusters() {
    for decision in [None, Some("DECISION NEEDED")] {
        let mut outside = report("c", &["a", "b", "c"]);
        outside.databases[0].decision = decision.map(str::to_owned);
        let remedy = remedy(
            vec![report("a", &["a", "b"]), outside],
            FindingKind::MemberMissing,
        );
        assert_eq!(remedy.contains("keep-this"), decision.is_some(), "{remedy}");
        assert_eq!(
            remedy.contains("automatically"),
            decision.is_none(),
            "{remedy}"
        );
    }
}

#[test]
fn remedy_of_a_decision_has_its_way_out() {
    let data = "both lack the majority";
    let empty = &*format!("{NO_OWN_DATA}, {data}");
    for (decisions, expected) in [
        (
            &[empty, empty][..],
            "The cluster of a is empty. Start the missing nodes first",
        ),
        (
            &[data, empty],
            "On a, OVN_IC_Northbound has data, and OVN_IC_Southbound is empty.",
        ),
        (&[empty], "On a, OVN_IC_Northbound is empty."),
        (&[data, data], "Start the missing nodes first"),
        (&["set LEADER_IP"], "The other nodes form several clusters"),
        (
            &["`cluster recover` has replaced"],
            "ovn-ic-db cluster recover has replaced",
        ),
        (
            &["Without NODE_IPS and LOCAL_IP"],
            "This member has data, and the cluster with the majority may be empty",
        ),
    ] {
        let mut own = report("a", &["a"]);
        for (database, decision) in own.databases.iter_mut().zip(decisions) {
            database.decision = Some((*decision).to_owned());
        }
        let remedy = remedy(vec![own], FindingKind::DecisionNeeded);
        assert!(remedy.starts_with(expected), "{remedy}");
        assert_eq!(
            remedy.contains("LOCAL_IP"),
            decisions[0].contains("LOCAL_IP")
        );
    }
}

#[test]
fn outdated_list_of_nodes_offers_the_removal_of_a_member() {
    let remedy = remedy(
        vec![report("a", &["a", "b", "c", "d"])],
        FindingKind::NodeListOutdated,
    );
    assert!(remedy.contains("cluster remove"), "{remedy}");
}

#[test]
fn overwritten_file_calls_for_a_backup() {
    let mut own = report("a", &["a"]);
    own.disk_failure = Some("a.db: overwritten by another program, and left alone".to_owned());
    let remedy = remedy(vec![own], FindingKind::DiskFull);
    assert!(remedy.starts_with("Run ovn-ic-db backup"), "{remedy}");
}

#[test]
fn deleted_file_calls_for_a_backup_unless_other_members_have_the_data() {
    const DELETED: &str = "a.db: is missing: a.db.restoring: No space left on device";
    for (voters, failure, needs_backup) in [
        (&[][..], DELETED, true),
        (&["a"], DELETED, true),
        (&["a", "b", "c"], DELETED, false),
        (&[], "a.db: cannot write: No space left on device", false),
    ] {
        let mut own = report("a", voters);
        if voters.is_empty() {
            own.databases.iter_mut().for_each(|it| it.raft = None);
        }
        own.disk_failure = Some(failure.to_owned());
        let mut all = issues(&members_at_a(vec![own]), 1).into_iter();
        let issue = all
            .find(|it| it.kind == FindingKind::DiskFull)
            .expect("an issue");
        let (remedy, command) = (issue.remedy.to_string(), &issue.commands[0].line);
        assert_eq!(
            remedy.starts_with("Run ovn-ic-db backup"),
            needs_backup,
            "{remedy}"
        );
        assert_eq!(
            command.starts_with("ovn-ic-db backup"),
            needs_backup,
            "{command}"
        );
    }
}

#[test]
fn former_id_with_another_name_is_counted_and_removed_by_that_name() {
    for (lost_files, command) in [
        (2, "ovn-ic-db cluster remove c.old"),
        (1, "ovn-ic-db cluster remove --only nb c.old"),
    ] {
        let mut own = report("a", &["a", "b", "c"]);
        for database in &mut own.databases[..lost_files] {
            let rebuilt = &mut database.raft.as_mut().expect("a cluster").members[2];
            rebuilt.former_ids = vec!["tcp:c.old:6647".to_owned()];
        }
        let members = members_at_a(vec![own]);
        let database = &members.databases(1)[0];
        assert_eq!((database.connected, database.voters), (3, 4));
        let [issue] = &issues(&members, 1)[..] else {
            panic!("not one issue");
        };
        assert!(issue.what.to_string().ends_with("have votes, as c.old"));
        let lines = Vec::from_iter(issue.commands.iter().map(|it| &it.line));
        assert_eq!(lines, [command]);
    }
}

#[test]
fn node_that_an_earlier_version_lists_twice_counts_once() {
    let mut leader = report("a", &["a", "b", "c", "c"]);
    let northbound = leader.databases[0].raft.as_mut().expect("a cluster");
    northbound.members[3].disconnected = true;
    let database = &members_at_a(vec![leader]).databases(1)[0];
    assert_eq!((database.connected, database.voters), (3, 4));
}

#[test]
fn returned_host_does_not_take_the_recovered_cluster_for_its_own() {
    for decision in [None, Some("`cluster recover` has replaced")] {
        let mut survivor = report("a", &["a", "d", "e"]);
        survivor.nodes = ["a", "d", "e"].map(str::to_owned).into();
        let mut own = report("b", &["a", "b", "c"]);
        for database in &mut own.databases {
            database.decision = decision.map(str::to_owned);
            database.raft.as_mut().expect("a cluster").leader = None;
        }
        let mut members = Members::new("b".to_owned());
        members.report(1, own);
        members.report(1, survivor);
        members.tick(1);
        assert!(members.databases(1).iter().all(|it| !it.served));
        let kinds = Vec::from_iter(issues(&members, 1).into_iter().map(|it| it.kind));
        let expected = decision.map_or(FindingKind::NoQuorum, |_| FindingKind::DecisionNeeded);
        assert_eq!(kinds, [expected]);
        assert_eq!(members.waiting_verdict().is_some(), decision.is_some());
    }
}

#[test]
fn firewall_is_not_blamed_for_a_rebuilt_node_that_no_quorum_can_add() {
    for (role, is_blamed) in [(Role::Leader, true), (Role::Candidate, false)] {
        let mut reports = ["a", "b"].map(|host| report(host, &["a", "b", "c"]));
        for database in reports.iter_mut().flat_map(|it| &mut it.databases) {
            let raft = database.raft.as_mut().expect("a cluster");
            raft.members[1].former_ids = vec!["tcp:b.old:6647".to_owned()];
            if raft.role == Role::Leader {
                raft.role = role;
            }
        }
        reports[0].unreachable = vec!["b:6647 (not connected)".to_owned()];
        let issues = issues(&members_at_a(reports.into()), 1);
        let has_blame = issues.iter().any(|it| it.key == "unreachable-a");
        assert_eq!(has_blame, is_blamed);
    }
}

/// Returns the issues at `a` if the host of `c` reports a cluster of its own. `voters` are the members at `a`.
fn issues_with_reused_host(voters: &[&str], has_id: bool, has_quorum: bool) -> Vec<Issue> {
    let (mut own, mut reused) = (report("a", voters), report("c", &["c"]));
    reused.nodes = vec!["c".to_owned()];
    own.unreachable = vec!["c:6647 (not connected)".to_owned()];
    for raft in own.databases.iter_mut().flat_map(|it| &mut it.raft) {
        raft.cluster_id = Some("ours".to_owned());
        let is_lost = |host: &str| host == "c" || (host == "b" && !has_quorum);
        for lost in raft.members.iter_mut().filter(|it| is_lost(&it.host)) {
            (lost.disconnected, lost.last_message) = (true, None);
        }
    }
    for raft in reused.databases.iter_mut().flat_map(|it| &mut it.raft) {
        (raft.role, raft.leader) = (Role::Leader, Some("c".to_owned()));
        raft.cluster_id = has_id.then(|| "theirs".to_owned());
    }
    let mut members = members_at_a(vec![own]);
    assert!(members.is_of_other_cluster(&reused));
    members.set_other_cluster(1, "c");
    issues(&members, 1)
}

#[test]
fn host_with_another_server_does_not_count_while_its_last_message_is_recent() {
    for set_other in [Members::set_other_cluster, Members::set_standalone] {
        // The host was a follower, or the leader.
        for (other, has_leader) in [("c", true), ("a", false)] {
            let mut members = Members::new("b".to_owned());
            members.report(1, report("b", &["a", "b", "c"]));
            set_other(&mut members, 1, other);
            for database in members.databases(1) {
                assert_eq!((database.connected, database.voters), (2, 3), "{other}");
                assert_eq!(database.leader.is_some(), has_leader, "{other}");
            }
            let shown = members.members(1).into_iter().find(|it| it.host == other);
            assert_eq!(shown.expect("a member").northbound, None);
        }
    }
}

#[test]
fn reused_host_is_named_instead_of_the_firewall() {
    for (voters, has_id, kind) in [
        (&["a", "b", "c"][..], true, FindingKind::MemberGone),
        (&["a", "b", "c"], false, FindingKind::MemberGone),
        (&["a", "b"], true, FindingKind::MemberMissing),
    ] {
        let issues = issues_with_reused_host(voters, has_id, true);
        let about_c = issues
            .iter()
            .filter(|it| it.kind != FindingKind::NodeListOutdated);
        let about_c = Vec::from_iter(about_c.map(|it| (it.kind, &*it.key)));
        assert_eq!(about_c, [(kind, "other-cluster-c")]);
    }
    let without_quorum = &issues_with_reused_host(&["a", "b", "c"], true, false)[0];
    let remedy = without_quorum.remedy.to_string();
    assert!(remedy.contains("Start ovn-ic-db on b."), "{remedy}");
}

#[test]
fn cluster_that_has_removed_this_node_or_competes_with_it_is_not_unrelated() {
    let with_id = |mut report: MemberReport, id: &str| {
        for raft in report.databases.iter_mut().flat_map(|it| &mut it.raft) {
            raft.cluster_id = Some(id.to_owned());
        }
        report
    };
    let members = members_at_a(vec![with_id(report("a", &["a", "b", "c"]), "ours")]);
    assert!(!members.is_of_other_cluster(&with_id(report("b", &["b", "c"]), "ours")));
    let mut competing = with_id(report("c", &["c"]), "theirs");
    competing.databases[0].decision = Some("DECISION NEEDED".to_owned());
    assert!(!members.is_of_other_cluster(&competing));
    for (id, is_other) in [("ours", false), ("theirs", true)] {
        let ovsdb_server = MemberReport {
            host: "c".to_owned(),
            ovsdb_cluster_id: Some(id.to_owned()),
            ..MemberReport::default()
        };
        assert_eq!(members.is_of_other_cluster(&ovsdb_server), is_other);
    }
}
