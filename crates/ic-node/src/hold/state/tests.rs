use std::sync::Arc;

use ic_observer::hold::admission::Reason;
use ic_schemas::IcDatabase;
use ovsdb::Schema;
use ovsdb::json::Document;
use ovsdb_engine::record::{Strictness, replay};
use serde_json::json;

use super::*;
use crate::transit_switches::plan::generated_uuid;

const FOREIGN: Option<Uuid> = Some(Uuid::from_u128(7));

fn empty() -> Version {
    let schema = Schema::from_text(IcDatabase::Northbound.schema().as_bytes());
    Version::empty(Arc::new(schema.expect("a schema")))
}

fn marked() -> HoldState {
    HoldState::new(
        0,
        KnownTransactions {
            mark: "a".to_owned(),
            ..KnownTransactions::default()
        },
    )
}

fn attempt(host: &str, since: Option<Uuid>) -> Attempt<'_> {
    Attempt {
        host,
        since,
        is_daemon: true,
        is_opaque: true,
    }
}

fn standalone() -> HoldState {
    HoldState {
        is_standalone: true,
        ..HoldState::default()
    }
}

fn catch_up(state: &mut HoldState, now: Timestamp, version: &Version) {
    let committed = Committed {
        version,
        history: &History::default(),
        new_ids: VecDeque::new(),
        is_standalone: true,
        is_leader: true,
        is_newly_loaded: false,
    };
    state.catch_up(now, committed);
}

fn follow(state: &mut HoldState, version: &Version) {
    let committed = Committed {
        version,
        history: &History::default(),
        new_ids: VecDeque::new(),
        is_standalone: false,
        is_leader: false,
        is_newly_loaded: false,
    };
    state.catch_up(1, committed);
    state.set_members(1, BTreeSet::new());
}

fn report(state: &mut HoldState, now: Timestamp, version: &Version) -> HoldReport {
    state.report(now, version, &History::default())
}

#[test]
fn only_switches_of_clients_count_as_additions() {
    let (mut state, mut version) = (marked(), empty());
    let [blue, red] = [1, 2].map(Uuid::from_u128);
    for (now, uuid, row, expected) in [
        (1, generated_uuid("ts"), json!({"name": "ts"}), None),
        (2, blue, json!({"name": "blue"}), Some(2)),
        (3, generated_uuid("ts1"), json!({"name": "ts1"}), Some(2)),
        (4, red, json!({"name": "red"}), Some(4)),
        (5, red, json!(null), Some(4)),
        (6, blue, json!(null), None),
        (7, generated_uuid("red"), json!({"name": "red"}), None),
    ] {
        let record = json!({"Transit_Switch": {uuid.to_string(): row}});
        let record = Document::parse(record.to_string()).expect("JSON");
        let replayed = replay(version, record.root(), Strictness::Exact, &mut Uuid::new_v4);
        version = replayed.expect("a record").0;
        assert_eq!(report(&mut state, now, &version).last_addition, expected);
    }
    let mut restarted = HoldState::new(8, state.known);
    let deleted = report(&mut restarted, 8, &version).deleted_switches;
    assert_eq!(Vec::from_iter(deleted), ["blue"]);
}

#[test]
fn host_is_no_longer_held_when_its_transaction_arrives() {
    let mut state = marked();
    state.admit(1, &attempt("a", FOREIGN));
    let counts = |state: &mut HoldState| {
        let report = report(state, 1, &empty());
        (report.held.len(), report.opaque_hosts.len())
    };
    assert_eq!(counts(&mut state), (1, 1));
    known::learn(&mut state.known, FOREIGN);
    assert_eq!(counts(&mut state), (0, 0));
}

#[test]
fn opaque_zone_outlasts_a_new_mark_and_a_missing_one() -> anyhow::Result<()> {
    let is_held = |state: &HoldState| state.judge(1, &attempt("a", None)) == Some(Reason::Loss);
    // The disk is full, so the mark cannot be written.
    let mut state = standalone();
    state.admit(1, &attempt("a", FOREIGN));
    assert!(state.begin_change(1, MarkChange::Addition));
    state.end_change();
    catch_up(&mut state, 1, &empty());
    assert!(is_held(&state));
    for mark in ["backup-a", "backup-b"] {
        state.known.deleted_switches.insert(mark.to_owned());
        catch_up(&mut state, 1, &hold_mark::added_to(&empty(), mark)?);
        assert!(is_held(&state) && state.known.deleted_switches.contains("backup-a"));
    }
    catch_up(&mut state, 1, &empty());
    assert!(!is_held(&state));
    Ok(())
}

#[test]
fn only_a_release_admits_zones_that_come_later() {
    let checks = |state: &mut HoldState, now| {
        catch_up(state, now, &empty());
        state.judge(now, &attempt("a", FOREIGN)).is_some()
    };
    for own_change in [None, Some(MarkChange::Removal)] {
        let mut state = HoldState {
            own_change,
            ..marked()
        };
        assert_eq!(checks(&mut state, 1), own_change.is_some());
        assert!(checks(&mut state, 1 + milliseconds(TRUST_TIME)));
    }
}

#[test]
fn follower_admits_later_zones_only_if_the_leader_reports_a_release() {
    let mut leader = marked();
    catch_up(&mut leader, 1, &empty());
    let mut follower = marked();
    follow(&mut follower, &empty());
    let judge = |state: &HoldState, now| state.judge(now, &attempt("a", FOREIGN));
    assert_eq!(judge(&follower, 1), Some(Reason::OtherData));
    let report = Some(leader.state_to_share(2));
    follower.learn_from_member(2, "leader", report);
    assert_eq!(judge(&follower, 2), None);
    let end = milliseconds(TRUST_TIME);
    follower.apply(end, Event::Tick);
    assert_eq!(judge(&follower, end), Some(Reason::OtherData));
}

#[test]
fn follower_keeps_its_ids_only_under_a_mark_that_continues_them() -> anyhow::Result<()> {
    let version = empty().with_id(Uuid::from_u128(8));
    let continuing = hold_mark::added_to(&version, &hold_mark::continuing_value(&version))?;
    for (marked, is_kept) in [(continuing, true), (hold_mark::renewed(&version)?, false)] {
        let mut state = HoldState::default();
        known::admit(&mut state.known, FOREIGN.map(short_id));
        follow(&mut state, &version);
        follow(&mut state, &marked.with_id(Uuid::from_u128(9)));
        assert_eq!(state.judge(1, &attempt("a", FOREIGN)).is_none(), is_kept);
    }
    Ok(())
}

#[test]
fn restarted_host_stops_counting_as_held_for_its_id() {
    let mut state = marked();
    state.admit(0, &attempt("a", FOREIGN));
    for (now, expected) in [(8_000, 1), (16_000, 0)] {
        assert_eq!(
            state.admit(now, &attempt("a", None)).reason,
            Some(Reason::Loss)
        );
        assert_eq!(state.held.len(), expected);
    }
}

#[test]
fn waiting_controller_is_only_named() {
    let mut state = standalone();
    let before = state.state_to_share(1);
    assert!(!state.admit_controller(1, "a"));
    let report = report(&mut state, 1, &empty());
    assert!(report.controllers.len() == 1 && report.held.is_empty() && report.waiting.is_empty());
    assert!(state.state_to_share(1) == before && !state.needs_mark(1));
    state.serving_since = Some(0);
    assert!(state.admit_controller(26_000, "a"));
    assert!(state.controllers.is_empty() && state.sessions.hosts().is_empty());
}

#[test]
fn id_of_a_standby_admits_no_other_host() {
    for is_writer in [false, true] {
        let mut state = marked();
        let held = Attempt {
            is_opaque: false,
            ..attempt("a", FOREIGN)
        };
        assert!(state.admit(0, &held).reason.is_some());
        let writers = is_writer.then(|| "a".to_owned());
        state.evidence.unaffected_hosts.extend(writers);
        state.evidence.shown_hosts.insert("a".to_owned());
        state.own_change = Some(MarkChange::Removal);
        catch_up(&mut state, 1, &empty());
        assert_eq!(state.judge(1, &held), None);
        assert_eq!(state.judge(1, &attempt("b", FOREIGN)).is_none(), is_writer);
    }
}

#[test]
fn served_host_is_spared_until_it_shows_an_unknown_id() -> anyhow::Result<()> {
    let mut state = standalone();
    let sessions = ["a", "b"].map(|host| state.admit(1, &attempt(host, None)));
    state.admit(1, &attempt("stray", FOREIGN));
    assert!(state.begin_change(1, MarkChange::Addition));
    let version = hold_mark::added_to(&empty(), "backup-a")?;
    catch_up(&mut state, 1, &version);
    state.admit(1, &attempt("b", FOREIGN));
    drop(sessions);
    let mut restarted = HoldState::new(2, state.state_to_save(&version));
    let is_held =
        |state: &HoldState, host| state.judge(2, &attempt(host, None)) == Some(Reason::Loss);
    assert_eq!(
        ["a", "b", "new"].map(|it| is_held(&restarted, it)),
        [false, true, true]
    );
    catch_up(
        &mut restarted,
        2,
        &hold_mark::added_to(&empty(), "backup-b")?,
    );
    assert!(is_held(&restarted, "a"));
    Ok(())
}

#[test]
fn repair_holds_all_zones_and_keeps_the_stored_phase() -> anyhow::Result<()> {
    let mut state = standalone();
    state.suspect_repair(1);
    catch_up(&mut state, 1, &hold_mark::renewed(&empty())?);
    assert_eq!(state.judge(1, &attempt("a", None)), Some(Reason::Repair));
    state.settle_repair(2);
    assert_eq!(
        state.phase,
        Phase::Loading {
            since: 2,
            is_new: true
        }
    );
    Ok(())
}

/// Both releases ignore the members that they do not know, so the names and meanings of these must stay.
#[test]
fn state_of_the_last_release_is_read_and_written_as_it_was() -> anyhow::Result<()> {
    let stored = json!({"mark": "a", "ids": [1, 2], "deleted_switches": ["red"], "admitted": [3], "is_new": true,
        "unknown": [{"id": 7, "host": "10.0.0.1", "is_silent": true}]});
    let mut state = HoldState::new(1, serde_json::from_value(stored.clone())?);
    assert_eq!(
        state.phase,
        Phase::Loading {
            since: 1,
            is_new: true
        }
    );
    assert_eq!(state.judge(1, &attempt("a", None)), Some(Reason::Loss));
    assert_eq!(serde_json::to_value(state.state_to_save(&empty()))?, stored);
    assert_eq!(serde_json::to_value(state.state_to_share(1))?, stored);
    Ok(())
}
