//! The random steps of the tests in `resume`.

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
        6 => (stop, meanwhile).prop_map(|(stop, meanwhile)| Step::Restart(stop, meanwhile)),
        2 => Just(Step::SaveFile),
    ]
}
