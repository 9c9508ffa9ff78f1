//! A real `ovn-ic` that restarts while its cluster lacks a switch.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::cluster::{Cluster, Options, run};
use test_harness::fixtures::zones::view;
use test_harness::wait::eventually;
use test_harness::world::Side;
use test_harness::world::ctl::Ctl;
use test_harness::world::zone::Zone;

const NORTHBOUND: Side = Side::Northbound;

#[test]
fn restarted_ovn_ic_keeps_its_port_on_a_lost_switch() -> Result<()> {
    restarted_ovn_ic_is_held_by_the_leader(&Options::steady(), &[0, 1])
}

/// Loses the northbound files, and restarts the zone's `ovn-ic` while each of `leaders` leads.
pub fn restarted_ovn_ic_is_held_by_the_leader(options: &Options, leaders: &[usize]) -> Result<()> {
    run(options, |cluster| {
        let directory = tempfile::tempdir()?;
        let nbctl = Ctl::new("ovn-ic-nbctl", "ovn-common", &cluster.remotes(NORTHBOUND))?;
        nbctl.run("--may-exist ts-add blue")?;
        let mut zone = Zone::start(1, directory.path(), &|side| cluster.remotes(side))?;
        zone.wait_switch("blue", true)?;
        zone.nbctl.run("lsp-add blue blue-lr1 -- lsp-set-type blue-lr1 router -- lsp-set-options blue-lr1 router-port=lr1-ts")?;
        eventually(|| {
            ensure!(
                cluster
                    .node(0)
                    .list("sb", "Port_Binding", "logical_port")?
                    .contains("blue-lr1")
            );
            Ok(())
        })?;
        zone.kill_ovn_ic();
        lose_northbound_files(cluster)?;
        for &leader in leaders {
            cluster.make_leader(leader)?;
            zone.restart_ovn_ic(&[])?;
            cluster
                .node_mut(leader)
                .wait_for_log("nb", "its zone may have a transit switch")?;
            eventually(|| {
                ensure!(
                    view(cluster.node(leader))?["findings"]
                        .to_string()
                        .contains("has restarted")
                );
                Ok(())
            })?;
            zone.kill_ovn_ic();
        }
        zone.restart_ovn_ic(&[])?;
        nbctl.run("--may-exist ts-add blue -- --may-exist ts-add later")?;
        zone.wait_switch("later", true)?;
        let ports = zone
            .nb
            .select("Logical_Switch_Port", json!([["name", "==", "blue-lr1"]]))?;
        ensure!(ports.len() == 1, "the zone has lost its port");
        // The advice for zones that cannot show their switches.
        let [listing, _] = ic_observer::hold::issue::listing_lines("ovn-nbctl");
        let line = listing.replace('\'', "");
        let words = Vec::from_iter(line.split(' ').skip(1).take_while(|it| !it.is_empty()));
        let listed = zone.nbctl.run(&words.join(" "))?;
        ensure!(
            listed.contains("blue") && !listed.contains("ls1"),
            "{listed}"
        );
        Ok(())
    })
}

fn lose_northbound_files(cluster: &mut Cluster) -> Result<()> {
    for node in 0..cluster.size() {
        cluster.node_mut(node).stop()?;
    }
    for node in 0..cluster.size() {
        fs::remove_file(cluster.node(node).file(NORTHBOUND))?;
        cluster.node_mut(node).launch()?;
    }
    cluster.wait_until_whole()
}
