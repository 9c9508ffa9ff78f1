//! More fixed seeds of the differential test.

use anyhow::Result;
use test_harness::programs::Program;

use crate::ovn::differential::{SCHEMAS, STEPS, compare_seeds};

#[test]
#[ignore = "slow: make soak"]
fn servers_reply_alike_with_more_schemas() -> Result<()> {
    compare_seeds(Program::OvnIcDb, SCHEMAS + 1..61, STEPS)
}
