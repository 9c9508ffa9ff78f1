//! Tests the discovery between nodes on loopback addresses. The tests with `ovsdb-server` are in
//! `tests/system/ovn/raft`.

use anyhow::{Result, bail};
use ic_bootstrap::Decision;
use ovsdb_fixtures::discovery::{Nodes, wait_for_decision, waits_for_bootstrap_node};

#[tokio::test]
async fn node_keeps_reporting_after_decision_to_create_cluster() -> Result<()> {
    let nodes = Nodes::new()?;
    let mut first = nodes.start(1, None)?;
    wait_for_decision(&mut first, |decision| *decision == Decision::CreateCluster).await?;
    let mut third = nodes.start(3, Some(1))?;
    tokio::select! {
        found = wait_for_decision(&mut third, waits_for_bootstrap_node) => found,
        _ = first.next() => bail!("the final decision changed"),
    }
}
