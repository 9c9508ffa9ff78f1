//! Clusters with a release that has neither the guard nor the hand-over. `EARLIER_OVN_IC_DB` names its program.

use anyhow::Result;
use test_harness::cluster::Kind;

use crate::ovn::cluster::enforcement::followers_judge_for_a_leader_of;
use crate::ovn::cluster::guard_upgrade::upgrade_and_go_back;
use crate::ovn::cluster::hand_over::{followers_answer_for_themselves, led_by};

#[test]
#[ignore = "needs the program of an earlier version: make upgrade-test"]
fn rules_outlast_a_return_to_the_earlier_version() -> Result<()> {
    upgrade_and_go_back(Kind::EarlierOvnIcDb)
}

#[test]
#[ignore = "needs the program of an earlier version: make upgrade-test"]
fn followers_judge_for_an_earlier_version() -> Result<()> {
    followers_judge_for_a_leader_of(Kind::EarlierOvnIcDb)
}

#[test]
#[ignore = "needs the program of an earlier version: make upgrade-test"]
fn nothing_is_handed_over_to_an_earlier_version() -> Result<()> {
    followers_answer_for_themselves(&led_by(Kind::EarlierOvnIcDb))
}
