//! Tests of the transaction ID in a backup, by which the hold recognizes the zones that have seen nothing newer.

use anyhow::{Context, Result, ensure};
use test_harness::node::Node;
use test_harness::wait::eventually;

use crate::empty_server::{last_transaction, mark};

/// Checks that the server has the hold's mark, and the ID that goes with it.
fn expect_transaction(node: &Node, transaction: &str) -> Result<()> {
    let value = format!(
        "{transaction} {}",
        eventually(|| mark(node)?.context("no mark"))?
    );
    let ids = node.list("nb", "IC_NB_Global", "external_ids")?;
    ensure!(
        ids.contains(&format!(r#"["ovn-ic-db-restored","{value}"]"#)),
        "{ids}"
    );
    Ok(())
}

#[test]
fn last_transaction_reaches_each_database_that_gets_the_backup() -> Result<()> {
    for mut node in [Node::new()?, Node::new()?.single_member()?] {
        node.start()?;
        node.cli().wait("zone release", 0, "All zones are served")?;
        node.add_switch("blue")?;
        let last = last_transaction(&node)?;
        node.cli().expect("backup saved", 0, "")?;
        node.stop()?;
        node.lose_disk()?;
        node.start()?;
        node.cli().wait("restore saved", 0, "")?;
        expect_transaction(&node, &last)?;

        node.cli().expect("backup later", 0, "")?;
        let text = std::fs::read_to_string(node.path("later/ovn_ic_nb_db.db"))?;
        ensure!(
            !text.contains("ovn-ic-db-restored") && !text.contains(&last),
            "{text}"
        );

        node.stop()?;
        node.lose_disk()?;
        node.cli()
            .expect("restore --to db saved", 0, "zone release")?;
        node.start()?;
        expect_transaction(&node, &last)?;
        node.stop()?;
    }
    Ok(())
}
