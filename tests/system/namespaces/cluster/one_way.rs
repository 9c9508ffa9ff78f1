//! A Raft port that a follower cannot connect to, while the connection in the other direction works.

use anyhow::{Result, ensure};
use test_harness::cluster::network::Namespaces;
use test_harness::cluster::{Options, Wiring, run};
use test_harness::process::{command, output_of};
use test_harness::wait::eventually;

use crate::ovn::cluster::enforcement::zones::SIDE;
use crate::ovn::cluster::hand_over::{at_leader, open, roles, unix};

#[test]
fn port_that_is_closed_one_way_is_a_finding_until_it_opens() -> Result<()> {
    let options = Options {
        wiring: Wiring::Namespaces,
        ..Options::steady()
    };
    run(&options, |cluster| {
        let [leader, follower, _] = roles(cluster)?;
        let (address, port) = (Namespaces::address(leader), cluster.raft_port(SIDE));
        let within = cluster.network().at_node(follower);
        let rule = |verb: &str| {
            let line = format!("rule {verb} to {address} dport {port} prohibit");
            output_of(command(&within, "ip").args(line.split(' ')))
        };
        cluster.node_mut(follower).stop()?;
        rule("add")?;
        cluster.start(follower)?;
        let cli = cluster.node(leader).container_cli();
        cli.wait_shown("doctor", &format!("cannot connect to {address}:{port}"))?;
        let said = cli.wait_shown("doctor", "cannot hand sessions over to leader")?;
        ensure!(
            !said.contains("are reachable between all members"),
            "{said}"
        );
        cli.wait("cluster members", 0, "Quorum: 3 of 3")?;
        assert_eq!(open(&mut unix(cluster, follower)?)?["leader"], false);

        rule("del")?;
        eventually(|| at_leader(unix(cluster, follower)?))?;
        cli.wait_shown("doctor", "are reachable between all members")
            .map(drop)
    })
}
