//! Tests that commands that write the global `external_ids` determine the outcome of a transaction whose connection
//! broke.

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::cli::{fails, says};
use test_harness::node::Node;
use test_harness::relay::{Afterwards, Moment, Relay};

#[test]
fn outcome_is_read_back_after_a_lost_connection() -> Result<()> {
    let node = Node::started()?;
    let key = format!("{}gone-az1", ic_view::acceptance::KEY_PREFIX);
    let row = json!({"external_ids": ["map", [[key, "{}"]]]});
    let insert = json!({"op": "insert", "table": "IC_SB_Global", "row": row});
    node.client("sb")?
        .transact("OVN_IC_Southbound", &[insert])?;
    let stored = || node.list("sb", "IC_SB_Global", "external_ids");
    let nb = format!("tcp:127.0.0.1:{}", node.port("nb")?);
    let sb = ([127, 0, 0, 1], node.port("sb")?).into();
    for command in [
        ["doctor", "revoke", "gone-az1"],
        ["guard", "reader", "--from=192.0.2.1"],
    ] {
        for (moment, is_applied) in [(Moment::InRequest, false), (Moment::BeforeAnswer, true)] {
            let (before, relay) = (
                stored()?,
                Relay::start(sb, "mutations", moment, Afterwards::CutAgain)?,
            );
            let remote = relay.remote();
            let line = [&command[..], &["--nb", &nb, "--sb", &remote]].concat();
            let said = if is_applied { says } else { fails }(&line)?;
            ensure!((stored()? != before) == is_applied, "{said}");
            ensure!(said.contains("every attempt") != is_applied, "{said}");
        }
    }
    Ok(())
}
