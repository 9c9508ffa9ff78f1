//! Set-ups in which `ping` and the publishers need more than an answer to get the result right.

use anyhow::{Result, ensure};
use ic_view::view::Severity;
use test_harness::wait::eventually;

use crate::root::packets::tunnels::{Watched, play};

/// Waits until `ping` on az1 has this exit status, and prints a phrase.
fn wait_ping(watched: &Watched, status: i32, phrase: &str) -> Result<()> {
    eventually(|| {
        let line = "ovn-ic-db ping --nb $OVN_IC_NB_DB --sb $OVN_IC_SB_DB $IC_KEYS --format json";
        let output = watched.world.output("az1", line)?;
        ensure!(
            output.status == Some(status) && output.stdout.contains(phrase),
            "{output}"
        );
        Ok(())
    })
}

fn wrong_checksums(watched: &Watched) -> Result<()> {
    let world = watched.world;
    // The second is the sum of a small answer's pseudo header, which a card sends if it does not complete the checksum.
    for checksum in ["0x1234", "0x847b"] {
        let rule = format!(
            "nft 'table bridge faults {{ chain links {{ type filter hook forward priority 0;
                ip saddr 192.0.2.2 udp dport 6081 @th,48,16 set {checksum}; }}; }}'"
        );
        world.run("internet", &rule)?;
        world.wait_cut_off("pod1", "10.17.0.2")?;
        watched.wait_finding(
            "path-down-az1-az2",
            Severity::Critical,
            &["wrong UDP checksum", "offload"],
        )?;
        wait_ping(watched, 1, "wrong UDP checksum")?;
        world.run("internet", "nft flush ruleset")?;
        watched.wait_all_answer()?;
    }
    Ok(())
}

/// The link carries 1412 bytes, which is too little only once the pods at both ends send more.
fn mtu_of_the_pods(watched: &Watched) -> Result<()> {
    let world = watched.world;
    let raise =
        "ovs-vsctl set Interface pod$NUMBER mtu_request=1440; stop publisher; start_publisher";
    world.run("internet", "ip link set wan2 mtu 1470")?;
    world.run("az1", raise)?;
    wait_ping(watched, 0, "1412")?;
    world.run("az2", raise)?;
    watched.wait_finding("path-mtu-az1-az2", Severity::Warning, &["at most 1412"])?;
    wait_ping(watched, 3, "at most 1412")?;
    world.run("internet", "ip link set wan2 mtu 1500")?;
    watched.wait_all_answer()
}

fn offload(watched: &Watched) -> Result<()> {
    let world = watched.world;
    world.run(
        "az1",
        "ovs-vsctl set Open_vSwitch . other_config:hw-offload=true",
    )?;
    world.run("internet", "drop ip daddr 192.0.2.2 udp dport 6081")?;
    wait_ping(watched, 2, "hardware offload may hide")?;
    world.run_until_ok(
        "db1",
        r#"ovn-ic-db zone show az1 --format json | grep '"state": *"inconclusive"'"#,
    )?;
    world.run("internet", "nft flush ruleset")?;
    watched.wait_all_answer()
}

#[test]
#[ignore = "waits for minutes of real time: make soak"]
fn checksums_sizes_and_offload_are_judged_alike_by_ping_and_publishers() -> Result<()> {
    play(2, 1, &[wrong_checksums, mtu_of_the_pods, offload])
}
