//! Upgrades from the last release, and back. `EARLIER_OVN_IC_DB` names its program.

use anyhow::Result;
use test_harness::cluster::Kind;

use crate::ovn::cluster::takeover::migrate_both_ways;
use crate::ovn::cluster::world::zones_stay_current_in_an_upgrade_from;

#[test]
#[ignore = "needs the program of an earlier version: make upgrade-test"]
fn cluster_of_earlier_version_is_upgraded_and_back() -> Result<()> {
    migrate_both_ways(Kind::EarlierOvnIcDb)
}

#[test]
#[ignore = "needs the program of an earlier version: make upgrade-test"]
fn zones_stay_current_in_an_upgrade_and_back() -> Result<()> {
    zones_stay_current_in_an_upgrade_from(Kind::EarlierOvnIcDb)
}
