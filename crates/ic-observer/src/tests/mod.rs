//! Runs the scripts in `testdata/scripts/`. Unindented lines are the input; indented lines are the servers' expected
//! output. With `UPDATE_EXPECT=1`, the files are written instead of compared.

mod awkward_names;
mod client_script;
mod fingerprints;
mod joining;
mod member_advice;
mod operator;
mod outages;
mod scene;
mod script;
mod selection;
mod shut_out;
mod trace;
mod tunnels;

use std::fs;
use std::path::{Path, PathBuf};

use ic_rows::row::Row;
use ic_view::text::Text;
use ic_view::view::{FindingKind, Role};
use serde_json::json;

use crate::clock_step::ClockStep;
use crate::events::history::History;
use crate::members;
use crate::observer::Observer;
use crate::peers::Peers;
use crate::remembered::SavedState;
use crate::reports::member::{
    Commit, DatabaseReport, MemberReport, RaftMember, RaftReport, Sighting,
};
use crate::time::Time;

#[test]
fn scripts_have_the_expected_events_and_views() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/scripts");
    let files = fs::read_dir(&directory).expect("the scripts");
    let mut files: Vec<PathBuf> = files.map(|file| file.expect("a file").path()).collect();
    files.sort();
    assert!(!files.is_empty());
    for file in files {
        let expected = fs::read_to_string(&file).expect("a script");
        let (actual, _) = script::run(&expected);
        println!("{}", file.display());
        expect_test::expect_file![file].assert_eq(&actual);
    }
}

#[test]
fn remembered_zones_are_read_from_later_versions_of_the_program() {
    let json = r#"{"version": 1, "zones": [{"name": "az1", "host": "h", "new": 1}], "more": {}}"#;
    let remembered: SavedState = serde_json::from_str(json).expect("what was remembered");
    let mut observer = Observer::new("s".to_owned());
    observer.restore_state(0, remembered);
    let [zone] = observer.remembered().zones.try_into().expect("a zone");
    assert_eq!((zone.name.as_str(), zone.host.as_str()), ("az1", "h"));

    let mut observer = Observer::new("s".to_owned());
    let json = r#"{"version": 2, "zones": [{"name": "az1", "host": "h"}]}"#;
    observer.restore_state(0, serde_json::from_str(json).expect("what was remembered"));
    assert_eq!(observer.remembered().zones, []);
}

#[test]
fn member_that_waits_for_a_decision_is_a_finding() {
    let mut observer = Observer::new("a".to_owned());
    let database = DatabaseReport {
        decision: Some("two clusters have data".to_owned()),
        ..DatabaseReport::default()
    };
    let report = MemberReport {
        host: "a".to_owned(),
        databases: vec![database],
        ..MemberReport::default()
    };
    observer.report(1, report);
    observer.tick(1);
    let findings = observer.view(1).findings;
    let finding = findings
        .iter()
        .find(|it| it.kind == FindingKind::DecisionNeeded);
    let finding = finding.expect("a finding");
    assert_eq!(
        finding.what.to_string(),
        "Member a is waiting for a decision"
    );
    assert_eq!(finding.evidence.to_string(), "two clusters have data");
}

#[test]
fn reports_with_extreme_times_are_harmless() {
    let mut observer = Observer::new("a".to_owned());
    let sighting = |zone: &str, time| Sighting {
        zone: zone.to_owned(),
        host: "h".to_owned(),
        connected_since: Some(time),
        disconnected: Some(time),
        zone_since: Some(time),
        last_write: time,
        busy_seconds: u64::MAX,
        ..Sighting::default()
    };
    for now in [0, 1, u64::MAX / 2, u64::MAX] {
        for time in [0, u64::MAX] {
            let report = MemberReport {
                host: "b".to_owned(),
                time,
                disk_free: Some(u64::MAX),
                open_files: Some((u64::MAX, 0)),
                certificate_end: Some(time),
                sightings: vec![
                    sighting("az1", time),
                    sighting("", time),
                    sighting("az1", 7),
                ],
                ..MemberReport::default()
            };
            observer.report(now, report);
            let name = "az1".to_owned();
            let rows = vec![(1, Some(Row::Zone { name }))];
            observer.commit(Commit {
                time,
                origin: None,
                rows,
            });
            observer.tick(now);
            observer.member_lost(now, "b", "why");
            observer.tick(now);
            assert_eq!(observer.view(now).zones.len(), 1);
        }
    }
}

#[test]
fn commands_of_operators_are_never_left_out() {
    let mut observer = Observer::new("a".to_owned());
    for time in 1..=100 {
        observer.record(
            time,
            "local socket",
            Text::from("removed a zone"),
            Default::default(),
        );
    }
    assert_eq!(observer.tick(100).len(), 100);
}

#[test]
fn sessions_of_a_member_end_with_its_reports() {
    let mut peers = Peers::default();
    let mut report = MemberReport {
        sightings: vec![Sighting::default()],
        ..MemberReport::default()
    };
    peers.report(0, &mut report);
    peers.expire(0.plus(members::MAX_REPORT_AGE));
    assert_eq!(peers.sightings().count(), 1);
    peers.expire(1.plus(members::MAX_REPORT_AGE));
    assert_eq!(peers.sightings().count(), 0);
}

#[test]
fn damaged_and_removing_members_do_not_count_for_a_quorum() {
    let report = |host: &str, own_votes: bool, damage: Option<&str>| {
        let member = |host: &str| RaftMember {
            host: host.to_owned(),
            votes: own_votes || host != "a",
            ..RaftMember::default()
        };
        let database = DatabaseReport {
            raft: Some(RaftReport {
                members: ["a", "b", "c"].map(member).to_vec(),
                ..RaftReport::default()
            }),
            damage: damage.map(str::to_owned),
            ..DatabaseReport::default()
        };
        MemberReport {
            host: host.to_owned(),
            databases: vec![database],
            ..MemberReport::default()
        }
    };
    for (other, connected) in [
        (report("b", true, None), 2),
        (report("b", false, None), 1),
        (report("b", true, Some("f.db: damaged")), 1),
    ] {
        let mut observer = Observer::new("a".to_owned());
        observer.report(1, report("a", true, None));
        observer.report(1, other);
        observer.tick(1);
        assert_eq!(observer.view(1).databases[0].connected, connected);
    }
}

#[test]
fn step_of_the_clock_moves_the_stored_times_of_this_run_only() {
    let mut former = Observer::new("s".to_owned());
    former.record(
        1_000,
        "s",
        Text::from("before the restart"),
        Default::default(),
    );
    let mut history = History::default();
    history.apply(former.take_history_change());
    let mut observer = Observer::new("s".to_owned());
    observer.restore_history(&history);
    let json = r#"{"version": 1, "zones": [{"name": "az1", "host": "h", "last_write": 9000}]}"#;
    observer.restore_state(
        2_000,
        serde_json::from_str(json).expect("what was remembered"),
    );
    observer.record(
        2_000,
        "s",
        Text::from("before the step"),
        Default::default(),
    );
    history.apply(observer.take_history_change());

    observer.set_clock_step(ClockStep(50_000));
    observer.record(3_000, "s", Text::from("after the step"), Default::default());
    history.apply(observer.take_history_change());
    let times: Vec<_> = history.events.iter().map(|event| event.time).collect();
    assert_eq!(times, [1_000, 52_000, 53_000]);
    assert_eq!(observer.view(4_000).events, Vec::from(history.events));
    // The stored time was in the future at startup, so it was clamped to the start time.
    assert_eq!(observer.remembered().zones[0].last_write, 52_000);
}

#[test]
fn report_with_an_unknown_or_missing_role_is_read() {
    for report in [json!({"role": "witness", "term": 3}), json!({"term": 3})] {
        let report: RaftReport = serde_json::from_value(report).expect("a report");
        assert_eq!((report.role, report.term), (Role::Unknown, 3));
    }
}
