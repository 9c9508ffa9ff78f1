//! Tests of how findings and acceptances change the answer of a trace.

use ic_rows::row::{Row, RowChange};
use ic_rows::testing::rows::changes;
use ic_tunnels::publication::Publication;
use ic_view::acceptance::StoredAcceptance;
use ic_view::view::{Answer, FindingKind, Timestamp};

use crate::observer::Observer;
use crate::reports::member::{Commit, DatabaseReport, MemberReport};

/// A time after the delay of all findings about rows.
const LATER: Timestamp = 40_000;

fn commit(observer: &mut Observer, time: Timestamp, rows: Vec<RowChange>) {
    let origin = None;
    observer.commit(Commit { time, origin, rows });
    observer.tick(time);
}

/// Returns an observer that has had az1 and these rows for a moment.
fn observe(rows: &str) -> Observer {
    let mut observer = Observer::new("s".to_owned());
    let rows = format!("switch ts\ndatapath ts 1\njoin az1 41 10.16.0.1/16\n{rows}");
    commit(&mut observer, 1, changes(&rows));
    observer
}

fn answer(observer: &mut Observer) -> (Answer, bool) {
    let trace = observer
        .trace(LATER, "az1", "10.17.0.2", None)
        .expect("a trace");
    (trace.answer, trace.has_path)
}

fn accept(observer: &mut Observer, kind: FindingKind) {
    let mut findings = observer.view(LATER).findings.into_iter();
    let finding = findings.find(|it| it.kind == kind).expect("the finding");
    let stored = StoredAcceptance {
        fingerprint: finding.fingerprint,
        ..StoredAcceptance::default()
    };
    let row = Row::Acceptances(vec![(finding.key, stored.to_value())]);
    commit(observer, LATER, vec![(1, Some(row))]);
}

#[test]
fn critical_finding_on_the_way_takes_the_path_back_while_it_counts() {
    let mut observer = observe("join az2 42 10.17.0.1/16\ngateway az2 spare 192.168.71.41 vxlan");
    assert_eq!(answer(&mut observer), (Answer::Path, true));
    observer.tick(LATER);
    assert_eq!(answer(&mut observer), (Answer::Unknown, false));
    accept(&mut observer, FindingKind::TunnelAddressTwice);
    assert_eq!(answer(&mut observer), (Answer::Path, true));
}

#[test]
fn server_that_is_starting_knows_no_answer_and_no_gateway() {
    let mut observer = Observer::new("s".to_owned());
    assert_eq!(answer(&mut observer), (Answer::Unknown, false));
    let refusal = observer.publish(LATER, Publication::default());
    assert!(refusal.is_err_and(|why| why.starts_with("it is starting")));

    // Only the southbound database is loaded.
    let mut observer = observe("join az2 42");
    let report = MemberReport {
        host: "s".to_owned(),
        databases: vec![DatabaseReport::default()],
        ..MemberReport::default()
    };
    observer.report(LATER, report);
    assert_eq!(answer(&mut observer), (Answer::Unknown, false));
}

#[test]
fn path_to_a_zone_that_advertises_nothing_on_purpose_is_unknown() {
    let mut observer = observe("join az2 42");
    observer.tick(LATER);
    assert_eq!(answer(&mut observer), (Answer::NoPath, false));
    accept(&mut observer, FindingKind::NoSubnet);
    assert_eq!(answer(&mut observer), (Answer::Unknown, false));
}

#[test]
fn gateway_is_called_missing_only_when_the_server_has_served_for_a_while() {
    let mut observer = Observer::new("s".to_owned());
    let database = |name: &str| DatabaseReport {
        name: name.to_owned(),
        schema_version: "1.0.0".to_owned(),
        ..DatabaseReport::default()
    };
    let report = MemberReport {
        host: "s".to_owned(),
        databases: vec![database("OVN_IC_Northbound"), database("OVN_IC_Southbound")],
        ..MemberReport::default()
    };
    for (now, expected) in [
        (LATER, "it is starting"),
        (LATER + 4_000, "it is starting"),
        (LATER + 5_000, "the southbound database does not have"),
    ] {
        observer.report(now, report.clone());
        // A publication can arrive between the report and the tick.
        let early = observer.publish(now, Publication::default());
        assert!(early.is_err_and(|why| why.starts_with("it is starting")));
        observer.tick(now);
        let refusal = observer.publish(now, Publication::default());
        assert!(refusal.is_err_and(|why| why.starts_with(expected)), "{now}");
    }
}
