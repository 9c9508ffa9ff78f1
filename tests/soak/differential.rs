//! More fixed seeds of the differential test.

use anyhow::Result;
use test_harness::programs::{Program, executable, newer_ovsdb_server};

use crate::ovn::cluster::old_follower;
use crate::ovn::differential::{SCHEMAS, STEPS, compare_seeds, setting};

#[test]
#[ignore = "slow: make soak"]
fn servers_reply_alike_with_more_schemas() -> Result<()> {
    compare_seeds(Program::OvnIcDb, SCHEMAS + 1..61, STEPS)
}

#[test]
#[ignore = "slow: make soak"]
fn ovsdb_server_reads_what_it_forwards_with_more_schemas() -> Result<()> {
    let first = setting("DIFFERENTIAL_SEED", 2 * old_follower::SCHEMAS);
    for program in [executable(Program::OvsdbServer)?, newer_ovsdb_server()?] {
        old_follower::check_seeds(&program, None, first..first + 36)?;
    }
    Ok(())
}
