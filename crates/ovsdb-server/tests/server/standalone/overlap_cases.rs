//! Particular orders in which a conversion overlaps with other operations.

use std::path::Path;

use ovsdb_file::SyncPolicy;
use ovsdb_file::testing::{Faults, SimulatedDisk, Writeback};
use ovsdb_fixtures::standalone::schema;
use ovsdb_server::standalone::{DatabaseFile, TransactionIds};

use super::overlap::{self, Outcome};
use super::resume_steps::Action::{
    Compact, Convert, RollBack, RunLog, SetFaults, SubmitConversion, Write, WriteSnapshot,
};
use super::resume_steps::{Action, Stop};

/// Runs the actions on a new database, with all checks of its file.
fn run(actions: &[Action]) -> Outcome {
    let (disk, path) = (
        SimulatedDisk::new(0, Writeback::InOrder),
        Path::new("/a.db"),
    );
    DatabaseFile::create_with(disk.mount(), path, schema(), TransactionIds::Derived).unwrap();
    let file = disk.read(path).unwrap();
    overlap::run(&file, SyncPolicy::Always, actions, Stop::CutPower)
}

fn failing_writes() -> Action {
    SetFaults(Faults::new([100, 0, 0, 0, 0], None))
}

#[test]
fn compaction_during_a_conversion_shares_its_result() {
    let conversion = [Write, Convert(2), SubmitConversion, RunLog, WriteSnapshot];
    for position in 2..=conversion.len() {
        let (before, after) = conversion.split_at(position);
        let outcome = run(&[before, &[Compact, Compact], after].concat());
        assert_eq!(outcome.conversions, [true]);
        assert_eq!(outcome.compactions, [true, true]);
    }
    let start = [Convert(2), SubmitConversion, RunLog, Compact];
    let outcome = run(&[&start[..], &[failing_writes(), WriteSnapshot]].concat());
    assert_eq!(outcome.conversions, [false]);
    assert_eq!(outcome.compactions, [false]);
}

#[test]
fn conversion_waits_for_a_compaction_even_if_it_keeps_the_schema() {
    for number in [1, 2] {
        let outcome = run(&[Write, Compact, RunLog, Convert(number), SubmitConversion]);
        assert_eq!(outcome.compactions, [true]);
        assert_eq!(outcome.conversions, [true]);
    }
}

#[test]
fn conversion_does_not_store_a_write_that_fails_meanwhile() {
    let failure = [failing_writes(), RunLog, SetFaults(Faults::default())];
    let outcome = run(&[&[Write, Convert(2)], &failure[..], &[RollBack]].concat());
    assert_eq!(outcome.writes, [false]);
    assert_eq!(outcome.conversions, [false]);
}

#[test]
fn failed_conversion_rolls_back_before_the_next_operation() {
    let failure = [Write, Convert(2), failing_writes(), RunLog, RollBack];
    let again = [SetFaults(Faults::default()), SubmitConversion, Convert(2)];
    let outcome = run(&[&failure[..], &again].concat());
    assert_eq!(outcome.conversions, [false, true]);
}
