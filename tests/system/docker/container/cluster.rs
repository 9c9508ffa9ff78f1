//! Three nodes with their own addresses, configured by the variables of the older guide and of the newest installer.

use anyhow::{Result, ensure};
use test_harness::container::writers::{Writers, wait_for_names};
use test_harness::container::{Nodes, old};
use test_harness::wait::{eventually, wait_for};
use test_harness::world::interconnect::Side;

/// Returns the variables of the newest installer's pods.
fn installer_variables(number: usize, addresses: &[String]) -> Vec<String> {
    vec![
        "ENABLE_SSL=false".to_owned(),
        "TS_NUM=3".to_owned(),
        format!("NODE_IPS={}", addresses.join(",")),
        format!("POD_IP={}", addresses[number]),
        format!("POD_IPS={}", addresses[number]),
        "OVN_LEADER_PROBE_INTERVAL=1".to_owned(),
    ]
}

#[test]
fn cluster_loses_no_writes_during_faults_and_upgrade() -> Result<()> {
    let mut nodes = Nodes::new(old::variables)?;
    let writers = Writers::start(&nodes.places, &nodes.remotes(Side::Northbound))?;
    writers.wait_until_all_write()?;

    nodes.containers[0].kill()?;
    writers.wait_until_all_write()?;
    nodes.containers[0].start()?;
    nodes.wait_until_whole()?;
    writers.wait_until_all_write()?;

    let isolated = &nodes.containers[1];
    nodes.sandbox.cut_off(isolated)?;
    wait_for("a member that reports its lost quorum", || {
        Ok(isolated
            .exec(&["ovn-ic-db", "health", "--timeout=120"])
            .is_err()
            .then_some(()))
    })?;
    isolated.exec(&["ovn-ic-db", "health", "--alive", "--timeout=120"])?;
    writers.wait_until_all_write()?;
    nodes.sandbox.bring_back(isolated, &nodes.addresses[1])?;
    nodes.wait_until_whole()?;

    let second = nodes.sandbox.images.second.clone();
    for number in 0..3 {
        nodes.containers[number].stop()?;
        nodes.containers[number].remove()?;
        nodes.containers[number] = nodes.start(number, &second, "second")?;
        nodes.wait_until_whole()?;
        writers.wait_until_all_write()?;
    }
    let acknowledged = writers.finish(&nodes.places)?;
    println!("all {acknowledged} acknowledged writes were found");
    Ok(())
}

#[test]
fn installer_variables_configure_cluster() -> Result<()> {
    let nodes = Nodes::new(installer_variables)?;
    for place in &nodes.places {
        wait_for_names(place, Side::Northbound, "Transit_Switch", |names| {
            names == ["ts", "ts1", "ts2"]
        })?;
    }
    let socket = "/var/run/ovn/ovn_ic_nb_db.ctl";
    let line = [
        "ovn-appctl",
        "-t",
        socket,
        "cluster/status",
        "OVN_IC_Northbound",
    ];
    eventually(|| {
        let status = nodes.containers[2].exec(&line)?;
        ensure!(status.contains("Status: cluster member"), "{status}");
        Ok(())
    })?;
    // A node in a pod listens only on its own address.
    let remotes =
        nodes.containers[2].exec(&["ovn-appctl", "-t", socket, "ovsdb-server/list-remotes"])?;
    ensure!(remotes.contains(&nodes.addresses[2]), "{remotes}");
    Ok(())
}
