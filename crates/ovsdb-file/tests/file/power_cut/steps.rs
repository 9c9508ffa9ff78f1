//! The random steps of the test.

use ovsdb_file::testing::Faults;
use proptest::array::uniform5;
use proptest::prelude::*;

#[derive(Clone, Debug)]
pub enum Step {
    Submit {
        durable: bool,
        records: u32,
        size: usize,
    },
    /// Waits for the results of all submitted batches.
    Settle,
    Compact,
    Faults(Faults),
    Pause(u64),
    Cut,
    Kill,
    Close,
}

pub fn step() -> impl Strategy<Value = Step> {
    let percent = prop_oneof![3 => Just(0_u8), 1 => 1..60_u8];
    let faults = (uniform5(percent), any::<bool>()).prop_map(|(percent, limited)| {
        Step::Faults(Faults::new(percent, limited.then_some(20_000)))
    });
    prop_oneof![
        20 => (any::<bool>(), 1..4_u32, 0..3000_usize)
            .prop_map(|(durable, records, size)| Step::Submit { durable, records, size }),
        4 => Just(Step::Settle),
        3 => Just(Step::Compact),
        2 => faults,
        3 => Just(Step::Faults(Faults::default())),
        2 => (0..3000_u64).prop_map(Step::Pause),
        3 => Just(Step::Cut),
        1 => Just(Step::Kill),
        1 => Just(Step::Close),
    ]
}
