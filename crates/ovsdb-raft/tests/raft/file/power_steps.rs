//! The random changes and faults of the power-loss test.

use ovsdb_file::testing::Faults;
use proptest::array::uniform5;
use proptest::prelude::*;

#[derive(Clone, Debug)]
pub enum Step {
    Append { count: u64, new_term: bool },
    Truncate(u64),
    Term,
    Vote(u64),
    Leader(u64),
    Commit(u64),
    Compact(u64),
    Install { gap: u64, appends: bool },
    Purge,
    Settle,
    Faults(Faults),
    CutPower,
    Kill,
    Close,
}

pub fn step() -> impl Strategy<Value = Step> {
    let percent = prop_oneof![3 => Just(0_u8), 1 => 1..50_u8];
    let faults = (uniform5(percent), any::<bool>()).prop_map(|(percent, limited)| {
        Step::Faults(Faults::new(percent, limited.then_some(8_000)))
    });
    prop_oneof![
        10 => (1..4_u64, any::<bool>()).prop_map(|(count, new_term)| Step::Append { count, new_term }),
        3 => (0..4_u64).prop_map(Step::Truncate),
        2 => Just(Step::Term),
        3 => (1..4_u64).prop_map(Step::Vote),
        3 => (1..4_u64).prop_map(Step::Leader),
        5 => (0..4_u64).prop_map(Step::Commit),
        3 => (0..4_u64).prop_map(Step::Compact),
        1 => (0..3_u64, any::<bool>()).prop_map(|(gap, appends)| Step::Install { gap, appends }),
        1 => Just(Step::Purge),
        3 => Just(Step::Settle),
        1 => faults,
        3 => Just(Step::Faults(Faults::default())),
        3 => Just(Step::CutPower),
        1 => Just(Step::Kill),
        1 => Just(Step::Close),
    ]
}
