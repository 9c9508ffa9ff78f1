//! Tests the network of the other tests.

use anyhow::{Context, Result, ensure};
use test_harness::cluster::network::Namespaces;
use test_harness::process::{command, output_of};
use test_harness::wait::wait_for;

/// Sends UDP packets to a port without a listener. The receiver counts them nevertheless.
#[test]
fn each_direction_is_cut_and_restored_by_itself() -> Result<()> {
    let network = Namespaces::make(2)?;
    let send = |from: usize, to: usize| {
        let to = Namespaces::address(to);
        let script = format!("echo >/dev/udp/{to}/9");
        output_of(command(&network.at_node(from), "bash").args(["-c", &script]))
    };
    let arrived = |node: usize| -> Result<u64> {
        let text = output_of(command(&network.at_node(node), "cat").arg("/proc/net/snmp"))?;
        let figures = text.lines().filter(|line| line.starts_with("Udp: ")).nth(1);
        let figure = figures.and_then(|line| line.split(' ').nth(2));
        Ok(figure.context("no UDP statistics")?.parse()?)
    };
    let wait = |node: usize, count: u64| {
        wait_for("a packet", || Ok((arrived(node)? >= count).then_some(())))
    };
    send(0, 1)?;
    wait(1, 1)?;
    network.cut(0, 1)?;
    send(0, 1)?;
    send(1, 0)?;
    wait(0, 1)?;
    network.mend_all()?;
    network.isolate(1)?;
    send(1, 0)?;
    network.mend(1, 0)?;
    network.mend(0, 1)?;
    send(1, 0)?;
    wait(0, 2)?;
    send(0, 1)?;
    wait(1, 2)?;
    ensure!(
        (arrived(0)?, arrived(1)?) == (2, 2),
        "a packet passed a cut link"
    );
    Ok(())
}
