//! Tests of acceptances, of the events of findings, and of nodes that are not members.

use ic_rows::row::Row;
use ic_view::acceptance::StoredAcceptance;
use ic_view::view::{Role, View};

use super::scene::Scene;
use crate::observer::Observer;
use crate::reports::member::{DatabaseReport, MemberReport, RaftMember, RaftReport};

const HOSTS: [&str; 3] = ["a", "b", "c"];
const DAY: u64 = 86_400_000;

/// Advances the time. Returns the first server's events about findings.
fn pass(scene: &mut Scene, seconds: u64) -> Vec<String> {
    let mut texts = Vec::new();
    for _ in 0..seconds {
        scene.now += 1000;
        let events = scene.tick().into_iter();
        texts.extend(events.map(|event| format!("{}: {}", event.subject, event.what)));
    }
    texts.retain(|text| text.contains(": finding "));
    texts
}

fn view(scene: &Scene, server: usize) -> View {
    scene.servers[server].observer.view(scene.now)
}

/// Returns a cluster with one finding: the certificate of `b` expires.
fn with_finding() -> Scene {
    let mut scene = Scene::new(100 * DAY, &HOSTS);
    pass(&mut scene, 4);
    scene.servers[1].certificate_end = Some(110 * DAY);
    let began =
        "b: finding certificate-b began (warning): The certificate of member b expires in 9 d";
    assert_eq!(pass(&mut scene, 4), [began]);
    scene
}

fn store(scene: &mut Scene, pairs: Option<Vec<(String, String)>>) {
    scene.write(
        "tool",
        vec![("global".to_owned(), pairs.map(Row::Acceptances))],
    );
}

#[test]
fn acceptance_holds_at_all_members_for_the_same_finding() {
    let mut scene = with_finding();
    let finding = view(&scene, 0).findings.remove(0);
    let stored = StoredAcceptance {
        reason: "renewed on Monday".to_owned(),
        user: "ann".to_owned(),
        time: scene.now,
        fingerprint: finding.fingerprint,
        ..StoredAcceptance::default()
    };
    store(&mut scene, Some(vec![(finding.key, stored.to_value())]));
    let accepted = "b: finding certificate-b accepted by ann: renewed on Monday";
    assert_eq!(pass(&mut scene, 1), [accepted]);
    let counts = |scene: &Scene, server| {
        let view = view(scene, server);
        let accepted = view.accepted_findings().count();
        (view.findings.len(), accepted, view.accepted.len())
    };
    for server in 0..3 {
        assert_eq!(counts(&scene, server), (0, 1, 1));
    }
    let verdict = view(&scene, 2).verdict;
    assert_eq!(verdict.severity, None);
    let text = "No findings, apart from 1 that is accepted.";
    assert_eq!(verdict.text.to_string(), text);

    // The acceptance still applies when the finding ends and comes back, and across a restart.
    scene.servers[1].certificate_end = None;
    assert_eq!(pass(&mut scene, 20).len(), 1);
    assert_eq!(counts(&scene, 0), (0, 0, 1));
    scene.restart(0);
    scene.servers[1].certificate_end = Some(110 * DAY);
    assert_eq!(pass(&mut scene, 4).len(), 1);
    assert_eq!(counts(&scene, 0), (0, 1, 1));

    // A different certificate has the same finding key, but is not covered.
    scene.servers[1].certificate_end = Some(111 * DAY);
    pass(&mut scene, 4);
    assert_eq!(counts(&scene, 0), (1, 0, 1));

    store(&mut scene, None);
    let revoked = "b: finding certificate-b is no longer accepted";
    assert_eq!(pass(&mut scene, 1), [revoked]);
    assert_eq!(counts(&scene, 0), (1, 0, 0));
}

#[test]
fn finding_begins_once_and_ends_once_over_restarts() {
    let mut scene = with_finding();
    let before = view(&scene, 0).events;
    scene.restart(0);
    assert_eq!(pass(&mut scene, 70), [""; 0]);
    let texts = |events: &[ic_view::view::Event]| {
        events
            .iter()
            .map(|it| (it.number, it.what.to_string()))
            .collect::<Vec<_>>()
    };
    assert_eq!(texts(&view(&scene, 0).events), texts(&before));

    // A short gap does not end the finding.
    scene.servers[1].certificate_end = None;
    assert_eq!(pass(&mut scene, 6), [""; 0]);
    scene.servers[1].certificate_end = Some(110 * DAY);
    assert_eq!(pass(&mut scene, 20), [""; 0]);

    // The finding ends while the server is down.
    scene.servers[1].certificate_end = None;
    scene.restart(0);
    assert_eq!(pass(&mut scene, 59), [""; 0]);
    let ended = "b: finding certificate-b ended: The certificate of member b expires in 9 d";
    assert_eq!(pass(&mut scene, 5), [ended]);
    scene.restart(0);
    assert_eq!(pass(&mut scene, 70), [""; 0]);
}

#[test]
fn observer_that_starts_again_keeps_the_events() {
    let mut scene = with_finding();
    let server = &mut scene.servers[0];
    server
        .observer
        .record(scene.now, "x", "not logged".into(), Default::default());
    let mut observer = Observer::new("a".to_owned());
    observer.take_history_of(&mut server.observer);
    server.observer = observer;
    assert_eq!(scene.tick().len(), 1, "the recorded one is new");
    assert_eq!(pass(&mut scene, 70), [""; 0]);
    let change = scene.servers[0].observer.take_history_change();
    assert_eq!((change.events.len(), change.findings.len()), (2, 1));
}

/// Returns the view of `own` after a minute in which `a` leads these members.
fn view_of_cluster(own: &str, members: &[&str], nodes: &[&str]) -> View {
    view_with_lists(own, members, |_| nodes)
}

/// Like `view_of_cluster`, but `nodes` returns each host's `NODE_IPS`.
fn view_with_lists<'a>(own: &str, members: &[&str], nodes: impl Fn(&str) -> &'a [&'a str]) -> View {
    let report = |host: &str| {
        let member = |host: &&str| RaftMember {
            host: (*host).to_owned(),
            votes: true,
            last_message: Some(0),
            ..RaftMember::default()
        };
        let raft = RaftReport {
            role: [Role::Follower, Role::Leader][usize::from(host == "a")],
            has_left: !members.contains(&host),
            members: members.iter().map(member).collect(),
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
            ports: vec![6645],
            nodes: nodes(host).iter().map(|node| (*node).to_owned()).collect(),
            ..MemberReport::default()
        }
    };
    let mut observer = Observer::new(own.to_owned());
    for now in [1, 60_000] {
        for host in members.iter().chain([&own]) {
            observer.report(now, report(host));
        }
        observer.tick(now);
    }
    observer.view(60_000)
}

#[test]
fn node_that_is_not_a_member_is_a_finding() {
    let findings = |view: &View| {
        view.findings
            .iter()
            .map(|it| it.what.to_string())
            .collect::<Vec<_>>()
    };
    let view = view_of_cluster("b", &["a", "b"], &HOSTS);
    let missing = "Node c is not a member: the cluster has 2 of 3 nodes";
    assert_eq!(findings(&view), [missing]);
    assert!(view.is_served());

    let view = view_of_cluster("c", &["a", "b"], &HOSTS);
    assert_eq!(findings(&view), ["Node c was removed from its cluster"]);
    assert_eq!(view.checks, []);
    assert!(!view.is_served() && view.verdict.text.to_string().contains("removed"));

    assert_eq!(view_of_cluster("b", &["a", "b"], &["a", "b"]).findings, []);
}

#[test]
fn outdated_list_of_nodes_is_one_finding_with_the_new_list() {
    // `d`'s list dates from either before or after the removal of `c`.
    for (of_d, outdated) in [
        (&["a", "b", "d"][..], "a and b"),
        (&["a", "b", "c", "d"][..], "a, b and d"),
    ] {
        let nodes = |host: &str| if host == "d" { of_d } else { &HOSTS[..] };
        let view = view_with_lists("b", &["a", "b", "d"], nodes);
        let [finding] = &view.findings[..] else {
            panic!("{:?}", view.findings);
        };
        let what = format!("The list of nodes is outdated on {outdated}");
        assert_eq!(finding.what.to_string(), what);
        assert!(finding.remedy.to_string().contains("NODE_IPS=a,b,d"));
    }
}
