//! The random steps of the tests in `resume`.

use std::sync::Arc;

use ovsdb::Schema;
use ovsdb_file::testing::Faults;
use ovsdb_fixtures::standalone::SCHEMA;
use proptest::prelude::*;

const OPERATIONS: [&str; 7] = [
    r#"{"op":"insert","table":"t","row":{"n":N,"set":["set",["a","N"]]}}"#,
    r#"{"op":"insert","table":"u","row":{"n":N},"uuid-name":"u"},
       {"op":"insert","table":"t","row":{"n":N,"seen":1,"refs":["named-uuid","u"]}}"#,
    r#"{"op":"mutate","table":"t","where":[["n","<",2]],"mutations":[["set","insert","N"]]}"#,
    r#"{"op":"update","table":"t","where":[["n","==",N]],"row":{"map":["map",[["k","N"]]]}}"#,
    r#"{"op":"mutate","table":"t","where":[["n","==",N]],"mutations":[["seen","+=",1]]}"#,
    r#"{"op":"update","table":"t","where":[["n","==",N]],"row":{"n":0}}"#,
    r#"{"op":"delete","table":"t","where":[["n","==",N]]}"#,
];
pub const CLIENTS: usize = 3;

#[derive(Clone, Debug)]
pub enum Step {
    Commit(String),
    /// A commit that fails on the disk, followed by one that succeeds.
    FailedCommit,
    Connect(usize),
    Disconnect(usize),
    /// A compaction, and whether the next step waits for it.
    Compact(bool),
    /// A conversion to the schema with this version, which may be the present one.
    Convert(u8),
    FailedConversion,
    Restart(Stop, Meanwhile),
    SaveFile,
    /// A run of the server in which operations overlap, and its end.
    Overlap(Vec<Action>, Stop),
}

/// The start of an operation, or the next piece of work of one of the server's threads.
#[derive(Clone, Copy, Debug)]
pub enum Action {
    Write,
    Compact,
    /// As [`Step::Convert`]. The rows are converted, but the log does not know of it yet.
    Convert(u8),
    SetFaults(Faults),
    /// The converting thread passes its rows to the log.
    SubmitConversion,
    /// The log's thread writes its queue, and begins or completes a new file.
    RunLog,
    /// The rows of a compaction or conversion are written to the new file.
    WriteSnapshot,
    /// The writer handles a failed write.
    RollBack,
}

impl Action {
    /// The work of all threads.
    pub const WORK: [Action; 4] = [
        Action::SubmitConversion,
        Action::WriteSnapshot,
        Action::RunLog,
        Action::RollBack,
    ];
}

/// Returns the schema with the version `NUMBER.0.0`.
pub fn numbered_schema(number: u8) -> Arc<Schema> {
    let text = SCHEMA.replace("1.0.0", &format!("{number}.0.0"));
    Arc::new(Schema::from_text(text.as_bytes()).unwrap())
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Stop {
    Close,
    Kill,
    CutPower,
}

/// What happens to the file while the server does not run.
#[derive(Clone, Debug)]
pub enum Meanwhile {
    Nothing,
    SavedFileReturns,
    /// A program without transaction IDs commits.
    Appended(String),
    /// Such a program compacts the file.
    Compacted,
}

fn action() -> impl Strategy<Value = Action> {
    // A truncation never fails, as the record of a refused write would then stay until the disk recovers.
    let failing = vec![
        [100, 0, 0, 0, 0],
        [0, 100, 0, 0, 0],
        [0, 0, 0, 100, 0],
        [0, 0, 0, 0, 100],
    ];
    prop_oneof![
        5 => Just(Action::Write),
        2 => Just(Action::Compact),
        3 => (1..4_u8).prop_map(Action::Convert),
        3 => prop::sample::select(failing).prop_map(|it| Action::SetFaults(Faults::new(it, None))),
        2 => Just(Action::SetFaults(Faults::default())),
        3 => Just(Action::SubmitConversion),
        8 => Just(Action::RunLog),
        4 => Just(Action::WriteSnapshot),
        3 => Just(Action::RollBack),
    ]
}

pub fn step() -> impl Strategy<Value = Step> {
    let operations = || {
        (prop::sample::select(OPERATIONS.to_vec()), 0..4_u8)
            .prop_map(|(text, n)| text.replace('N', &n.to_string()))
    };
    let stop = prop::sample::select(vec![Stop::Close, Stop::Kill, Stop::CutPower]);
    let meanwhile = prop_oneof![
        6 => Just(Meanwhile::Nothing),
        2 => Just(Meanwhile::SavedFileReturns),
        2 => operations().prop_map(Meanwhile::Appended),
        1 => Just(Meanwhile::Compacted),
    ];
    prop_oneof![
        20 => operations().prop_map(Step::Commit),
        1 => Just(Step::FailedCommit),
        8 => (0..CLIENTS).prop_map(Step::Connect),
        3 => (0..CLIENTS).prop_map(Step::Disconnect),
        4 => any::<bool>().prop_map(Step::Compact),
        1 => (1..3_u8).prop_map(Step::Convert),
        1 => Just(Step::FailedConversion),
        6 => (stop.clone(), meanwhile).prop_map(|(stop, meanwhile)| Step::Restart(stop, meanwhile)),
        2 => Just(Step::SaveFile),
        4 => (prop::collection::vec(action(), 1..40), stop).prop_map(|(all, stop)| Step::Overlap(all, stop)),
    ]
}
