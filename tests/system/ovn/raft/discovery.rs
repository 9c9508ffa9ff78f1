//! The discovery of a cluster whose other node runs `ovsdb-server`.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Result, ensure};
use ic_bootstrap::{Decision, DiscoveryStep, WaitReason};
use ovsdb::{Schema, Uuid};
use ovsdb_engine::Version;
use ovsdb_file::{Disk, Lock};
use ovsdb_fixtures::discovery::{DATABASE, Nodes, wait_for_decision, waits_for_bootstrap_node};
use ovsdb_raft::file::{ClusterFile, NewClusterSpec, NewLogFile, Position};
use test_harness::server::join_cluster;
use test_harness::wait::DEADLINE;

use super::ovs_cluster::{LONG_TIMER, serve};

/// Creates the file of a cluster whose only member has this address, and returns the cluster's id.
fn create_cluster(local_address: String, path: &Path) -> Result<Uuid> {
    let cluster_id = Uuid::new_v4();
    let spec = NewClusterSpec {
        start_after: Position::default(),
        server_id: Uuid::new_v4(),
        cluster_id,
        eid: Uuid::new_v4(),
        local_address,
        election_timer: Some(LONG_TIMER),
        date: 0,
        comment: None,
    };
    let schema = format!(
        r#"{{"name":"{DATABASE}","version":"1.0.0","tables":{{"T":{{"columns":{{"n":{{"type":"integer"}}}}}}}}}}"#
    );
    let schema = Schema::from_text(schema.as_bytes())?;
    let contents = NewLogFile::new_cluster(spec, &Version::empty(Arc::new(schema)))?;
    ClusterFile::create(Arc::new(Disk), Lock::acquire(path)?, &contents)?;
    Ok(cluster_id)
}

#[tokio::test]
async fn first_node_creates_the_cluster_and_the_others_are_added() -> Result<()> {
    let nodes = Nodes::new()?;
    let mut first = nodes.start(1, None)?;
    let mut second = nodes.start(2, None)?;
    let mut third = nodes.start(3, None)?;
    let (a, b, c) = tokio::join!(
        wait_for_decision(&mut first, |decision| *decision == Decision::CreateCluster),
        wait_for_decision(&mut second, waits_for_bootstrap_node),
        wait_for_decision(&mut third, waits_for_bootstrap_node),
    );
    a.and(b).and(c)?;

    // An ovsdb-server replaces the first node: its leader sends the fewest messages to a server that it adds.
    let stopped = first.run_until(|_| {}, std::future::ready(())).await;
    ensure!(stopped.is_err(), "the first node still listens");
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("first.db");
    let id = create_cluster(nodes.address(1), &path)?;
    let _server = serve(&path);
    let joins = |decision: &Decision| matches!(decision, Decision::Join { cluster, .. } if *cluster == Some(id));
    for discovery in [&mut second, &mut third] {
        wait_for_decision(discovery, joins).await?;
    }
    for discovery in [&mut second, &mut third] {
        let added = async {
            loop {
                if let DiscoveryStep::Added { cluster, .. } = discovery.next().await {
                    return cluster;
                }
            }
        };
        let cluster = tokio::time::timeout(DEADLINE, added).await?;
        ensure!(cluster == id, "another cluster");
    }
    Ok(())
}

#[tokio::test]
async fn request_of_joining_ovsdb_server_makes_node_create_cluster() -> Result<()> {
    let nodes = Nodes::new()?;
    let mut second = nodes.start(2, None)?;
    let waits =
        |decision: &Decision| matches!(decision, Decision::Wait(WaitReason::Expected { .. }));
    wait_for_decision(&mut second, waits).await?;

    let directory = tempfile::tempdir()?;
    let path = directory.path().join("joining.db");
    join_cluster(&path, DATABASE, &nodes.address(3), &[nodes.address(2)])?;
    let _server = serve(&path);
    wait_for_decision(&mut second, |decision| *decision == Decision::CreateCluster).await
}
