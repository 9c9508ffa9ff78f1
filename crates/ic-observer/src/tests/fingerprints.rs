//! Checks that stored acceptances keep covering their findings, however those are reworded.
//!
//! A line of `testdata/fingerprints.txt` is such an acceptance: a set-up, and the kind, key and fingerprint of one of its
//! findings. Nothing rewrites that file. For a new kind, add the line that the failure prints.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::Arc;

use ic_guard::rules::Rules;
use ic_paths::analysis::Analysis;
use ic_rows::row::Row;
use ic_rows::testing::rows::changes;
use ic_tunnels::pairs::{Hearing, Pairs, PeerReport};
use ic_tunnels::publication::{PathResult, Publication};
use ic_view::acceptance::StoredAcceptance;
use ic_view::view::{Finding, FindingKind, PathState, Refusal, RefusalKind, Role};
use ic_zones::interconnection::Interconnection;

use crate::observer::Observer;
use crate::reports::guard::{GuardClient, GuardReport};
use crate::reports::member::*;

const ROWS: &str = "
    switch ts 169.254.100.0/24
    datapath ts 1
    join az1 41 10.16.0.1/16
    join az2 41 10.17.0.1/16
    gateway az2 w 192.168.71.41
    zone az3
    zone az4
    gateway az4 w4 192.168.71.44
    port az5 ts 169.254.100.45
    switch ts1
    datapath ts1 1
    switch ts2";

fn read(file: &Path) -> String {
    fs::read_to_string(file).expect("test data")
}

/// Runs a script of rows, and returns the findings at each `findings` line and at its end.
fn of_rows(script: &str) -> Vec<Finding> {
    let (mut contents, mut findings) = (Analysis::default(), Vec::new());
    for line in script.lines().chain(["findings"]) {
        match line.split(' ').next() {
            Some("" | "#" | "trace") => {}
            Some("new") => {
                contents = Analysis::default();
                contents.apply(changes("switch ts 169.254.100.0/24\ndatapath ts 1"));
            }
            Some("findings") => {
                findings.extend(
                    contents
                        .issues()
                        .iter()
                        .map(|it| it.clone().into_finding(0)),
                );
            }
            _ => contents.apply(changes(line)),
        }
    }
    findings
}

/// Returns the findings of the server `a` after a minute of the same reports.
fn of_reports(mut observer: Observer, reports: &[MemberReport]) -> Vec<Finding> {
    for time in (0..=60_000).step_by(5_000) {
        for report in reports {
            observer.report(
                time,
                MemberReport {
                    time,
                    ..report.clone()
                },
            );
        }
        observer.tick(time);
    }
    observer.view(60_000).findings
}

/// Returns the findings for the leader `a` and its follower `b`, after applying `change` to each report.
fn of_members(change: fn(&mut MemberReport, &mut RaftReport)) -> Vec<Finding> {
    let member = |host: &str| RaftMember {
        host: host.to_owned(),
        votes: true,
        last_message: Some(0),
        ..RaftMember::default()
    };
    let report = |(host, role): (&str, Role)| {
        let mut raft = RaftReport {
            role,
            members: vec![member("a"), member("b")],
            ..RaftReport::default()
        };
        let mut report = MemberReport {
            host: host.to_owned(),
            databases: vec![DatabaseReport::default()],
            ..MemberReport::default()
        };
        change(&mut report, &mut raft);
        report.databases[0].raft = Some(raft);
        report
    };
    let reports = [("a", Role::Leader), ("b", Role::Follower)].map(report);
    of_reports(Observer::new("a".to_owned()), &reports)
}

fn of_guard() -> Vec<Finding> {
    let rules = [
        ("guard.mode", "enforce"),
        ("guard.zone.az1", "from=10.0.1.0/24 prefixes=10.16.0.0/16"),
        ("guard.zone.az2", "from=x"),
    ];
    let mut observer = Observer::new("a".to_owned());
    observer.set_rules(0, [Arc::default(), Arc::new(Rules::parse(rules))]);
    let mut rows = changes("zone az1\nroute az1 ts 10.99.0.0/16 169.254.100.41");
    rows[1].1 = rows[1].1.take().map(|route| Row::Withheld(Box::new(route)));
    let (time, origin) = (0, None);
    observer.commit(Commit { time, origin, rows });
    let refusal = |(kind, host): (RefusalKind, &str)| Refusal {
        kind,
        host: host.to_owned(),
        enforced: true,
        count: 2,
        ..Refusal::default()
    };
    let refusals = [
        (RefusalKind::Connection, "10.0.7.3"),
        (RefusalKind::Write, "10.0.7.4"),
    ];
    let report = MemberReport {
        host: "a".to_owned(),
        guard: GuardReport {
            refusals: refusals.map(refusal).into(),
            unguarded_members: vec!["b".to_owned()],
            ..GuardReport::default()
        },
        ..MemberReport::default()
    };
    of_reports(observer, &[report])
}

fn of_unconfined_zones() -> Vec<Finding> {
    let rules = [
        ("guard.mode", "enforce"),
        ("guard.zone.az1", "from=10.0.1.1"),
        ("guard.zone.az2", "from=10.0.1.1"),
    ];
    let (mut observer, rules) = (Observer::new("a".to_owned()), Arc::new(Rules::parse(rules)));
    observer.set_rules(0, [Arc::clone(&rules), rules]);
    let port = |zone: u128| Row::Port {
        zone: Some(zone),
        name: format!("ts-az{zone}"),
        switch: "ts".to_owned(),
        kind: None,
        gateway: None,
        address: "169.254.100.1/24".to_owned(),
        key: 1,
        router: String::new(),
    };
    let zones = ["az1", "az2"].map(|name| Row::Zone { name: name.into() });
    let rows = zones
        .into_iter()
        .chain([port(1), Row::Withheld(Box::new(port(2)))]);
    let (time, origin, rows) = (0, None, (1..).zip(rows.map(Some)).collect());
    observer.commit(Commit { time, origin, rows });
    let client = GuardClient {
        host: "10.0.1.1".to_owned(),
        certificate: None,
    };
    let guard = GuardReport {
        clients: vec![client],
        ..GuardReport::default()
    };
    of_reports(
        observer,
        &[MemberReport {
            host: "a".to_owned(),
            guard,
            ..MemberReport::default()
        }],
    )
}

/// Returns the findings of a minute in which the gateway of az1 publishes this about az2.
fn of_tunnel(state: PathState, has_answered: bool) -> Vec<Finding> {
    let mut observer = Observer::new("a".to_owned());
    let rows =
        changes("switch ts\ndatapath ts 1\njoin az1 41 10.16.0.1/16\njoin az2 42 10.17.0.1/16");
    let (time, origin) = (0, None);
    observer.commit(Commit { time, origin, rows });
    observer.tick(0);
    let zones = observer.view(0).zones;
    let chassis = |zone: usize| zones[zone].gateways[0].chassis.clone();
    let path = PathResult {
        from: "ts-az1".to_owned(),
        to: "ts-az2".to_owned(),
        gateway: chassis(1),
        state,
        has_answered,
        ..PathResult::default()
    };
    let publication = Publication::new("az1".to_owned(), chassis(0), vec![path], 2);
    for time in (0..=60_000).step_by(5_000) {
        observer
            .publish(time, publication.clone())
            .expect("a gateway");
        observer.tick(time);
    }
    observer.view(60_000).findings
}

fn of_cut_off_gateway() -> Vec<Finding> {
    let mut observer = Observer::new("a".to_owned());
    let rows = changes(
        "switch ts\ndatapath ts 1\njoin az1 41 10.16.0.1/16\njoin az2 42 10.17.0.1/16\ngateway az2 spare 192.168.71.43",
    );
    let all = Interconnection::new(&rows);
    let pairs = Pairs::new(&all);
    let (time, origin) = (0, None);
    observer.commit(Commit { time, origin, rows });
    for time in (0..=60_000).step_by(5_000) {
        observer.tick(time);
        for (place, gateway) in all.gateways.iter().enumerate() {
            let peers = pairs.peers(place);
            let hearings = peers.places.iter().map(|_| Hearing::Unheard);
            let publication = Publication {
                zone: gateway.zone.clone(),
                gateway: gateway.chassis.clone(),
                peers: Some(PeerReport::new(peers.digest, hearings)),
                ..Publication::default()
            };
            observer.publish(time, publication).expect("a gateway");
        }
    }
    observer.view(60_000).findings
}

fn of_silent_publisher() -> Vec<Finding> {
    let mut cluster = super::tunnels::Cluster::new();
    cluster.publishing.pop();
    cluster.pass(130);
    cluster.view(0).findings
}

/// Returns the findings of the set-ups, by their names. Scripts take long, so only the wanted ones run.
fn all_findings(
    testdata: &Path,
    is_wanted: impl Fn(&str) -> bool,
) -> BTreeMap<String, Vec<Finding>> {
    let rows: Vec<&str> = ROWS.lines().map(str::trim).collect();
    let own = [
        ("rows", of_rows(&rows.join("\n"))),
        (
            "mistakes",
            of_rows(&read(
                &testdata.join("../../ic-paths/testdata/mistakes.txt"),
            )),
        ),
        ("guard", of_guard()),
        ("cut_off", of_cut_off_gateway()),
        ("down", of_tunnel(PathState::Down, true)),
        ("silent", of_tunnel(PathState::Down, false)),
        ("loss", of_tunnel(PathState::Loss, true)),
        ("mtu", of_tunnel(PathState::SmallPackets, true)),
        ("publishers", of_silent_publisher()),
        ("unconfined", of_unconfined_zones()),
        ("removed", of_members(|_, raft| raft.has_left = true)),
        (
            "missing",
            of_members(|it, _| it.nodes = ["a", "b", "c"].map(String::from).into()),
        ),
        (
            "outdated",
            of_members(|it, _| it.nodes = vec!["a".to_owned()]),
        ),
        (
            "decision",
            of_members(|it, _| it.databases[0].decision = Some("choose".to_owned())),
        ),
        (
            "joining",
            of_members(|it, _| it.databases[0].waiting = Some(JoinWait::default())),
        ),
        (
            "settings",
            of_members(|it, _| it.settings = [("TS_NAME".to_owned(), it.host.clone())].into()),
        ),
        (
            "unsynced",
            of_members(|it, _| it.unsynced_directory = Some(Default::default())),
        ),
        (
            "backup",
            of_members(|it, _| it.backup_failure = Some(String::new())),
        ),
        (
            "deletion",
            of_members(|it, _| {
                it.blocked_deletion = Some(BlockedDeletion {
                    members: vec![MemberSwitches::default()],
                    ..BlockedDeletion::default()
                });
            }),
        ),
        (
            "standalone",
            of_members(|it, _| it.is_standalone_ovsdb = it.host == "b"),
        ),
        (
            "schemas",
            of_members(|it, _| {
                it.schemas = Some(SchemaReport {
                    settings: format!("--schema={}", it.host),
                    failures: vec![ConversionFailure::default()],
                });
            }),
        ),
    ];
    let mut all = BTreeMap::from(own.map(|(name, findings)| (name.to_owned(), findings)));
    for file in fs::read_dir(testdata.join("scripts")).expect("the scripts") {
        let file = file.expect("a file").path();
        let name = file.file_stem().expect("a name").to_string_lossy();
        if is_wanted(&name) {
            all.insert(name.into_owned(), super::script::run(&read(&file)).1);
        }
    }
    all
}

#[test]
fn stored_acceptance_of_each_kind_covers_its_finding() {
    let testdata = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata");
    let pinned = read(&testdata.join("fingerprints.txt"));
    let is_pinned = |name: &str| pinned.lines().any(|it| it.split(' ').next() == Some(name));
    let mut all = all_findings(&testdata, is_pinned);
    let mut unpinned = BTreeSet::from(FindingKind::ALL.map(FindingKind::name));
    let mut problems = Vec::new();
    for line in pinned.lines() {
        let words: Vec<&str> = line.split(' ').collect();
        let [set_up, kind, key, hashes @ ..] = words.as_slice() else {
            panic!("invalid line: {line}");
        };
        let acceptance = StoredAcceptance {
            fingerprint: hashes.iter().map(|hash| (*hash).to_owned()).collect(),
            ..StoredAcceptance::default()
        };
        if !all[*set_up]
            .iter()
            .any(|it| it.key == *key && acceptance.covers(it))
        {
            problems.push(format!("covers nothing: {line}"));
        }
        unpinned.remove(*kind);
    }
    if !unpinned.is_empty() {
        all.extend(all_findings(&testdata, |name| !is_pinned(name)));
    }
    for kind in unpinned {
        problems.push(format!(
            "no line for {kind}; add one of these, or a set-up:"
        ));
        for (set_up, findings) in &all {
            let of_kind = findings.iter().filter(|it| it.kind.name() == kind);
            let line =
                |it: &Finding| format!("{set_up} {kind} {} {}", it.key, it.fingerprint.join(" "));
            problems.extend(of_kind.map(line).collect::<BTreeSet<_>>());
        }
    }
    assert!(problems.is_empty(), "\n{}", problems.join("\n"));
}
