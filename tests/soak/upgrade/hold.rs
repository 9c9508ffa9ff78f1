//! An upgrade, a rollback and a restart hold no zone, and add no mark.

use anyhow::{Result, ensure};
use test_harness::cluster::{Kind, Options, Wiring, run};
use test_harness::node::Node;
use test_harness::packets::Ovn;
use test_harness::wait::eventually;
use test_harness::world::Side;
use test_harness::world::ctl::Ctl;
use test_harness::world::zone::Zone;

/// A zone of the installed OVN, and one that is silent while it is held.
struct Zones {
    both: [Zone; 2],
    nbctl: Ctl,
    checks: usize,
    _directory: tempfile::TempDir,
}

impl Zones {
    fn start(remotes: &dyn Fn(Side) -> String) -> Result<Zones> {
        let directory = tempfile::tempdir()?;
        let nbctl = Ctl::new("ovn-ic-nbctl", "ovn-common", &remotes(Side::Northbound))?;
        eventually(|| nbctl.run("--may-exist ts-add ts"))?;
        let start =
            |number: u8| Zone::start(number, &directory.path().join(number.to_string()), remotes);
        let mut both = [start(1)?, start(2)?];
        for zone in &mut both {
            zone.wait_switch("ts", true)?;
            zone.attach()?;
        }
        both[1].upgrade(Ovn::V26_03)?;
        Ok(Zones {
            both,
            nbctl,
            checks: 0,
            _directory: directory,
        })
    }

    /// Checks that both zones get a new switch. Each second time, the first one restarts before that.
    fn check(&mut self) -> Result<()> {
        self.checks += 1;
        if self.checks.is_multiple_of(2) {
            self.both[0].restart_ovn_ic(&[])?;
        }
        let name = format!("switch{}", self.checks);
        eventually(|| self.nbctl.run(&format!("--may-exist ts-add {name}")))?;
        for zone in &mut self.both {
            zone.wait_switch(&name, true)?;
        }
        let global = eventually(|| self.nbctl.run("list IC_NB_Global"))?;
        ensure!(!global.contains("created-empty"), "{global}");
        Ok(())
    }
}

fn check_log(log: &str) -> Result<()> {
    ensure!(!log.contains("held back"), "{log}");
    Ok(())
}

#[test]
#[ignore = "needs the program of an earlier version: make upgrade-test"]
fn cluster_holds_no_zone_in_an_upgrade_and_back() -> Result<()> {
    run(
        &Options::three(Kind::EarlierOvnIcDb, Wiring::Loopback),
        |cluster| {
            cluster.wait(0, "zone release", 0, "")?;
            let mut zones = Zones::start(&|side| cluster.remotes(side))?;
            for kind in [
                Kind::OvnIcDb,
                Kind::EarlierOvnIcDb,
                Kind::OvnIcDb,
                Kind::OvnIcDb,
            ] {
                for node in 0..3 {
                    cluster.node_mut(node).stop()?;
                    cluster.start_as(node, kind)?;
                    cluster.wait_until_whole()?;
                    zones.check()?;
                    (0..3).try_for_each(|node| check_log(&cluster.logs(node)))?;
                }
            }
            Ok(())
        },
    )
}

#[test]
#[ignore = "needs the program of an earlier version: make upgrade-test"]
fn standalone_server_holds_no_zone_in_an_upgrade_and_back() -> Result<()> {
    let mut node = Node::new()?;
    node.set_kind(Kind::EarlierOvnIcDb)?;
    node.start()?;
    node.cli().wait("zone release", 0, "")?;
    let mut zones = Zones::start(&|side| format!("unix:{}", node.socket(side).display()))?;
    for kind in [
        Kind::OvnIcDb,
        Kind::EarlierOvnIcDb,
        Kind::OvnIcDb,
        Kind::OvnIcDb,
    ] {
        node.stop()?;
        node.set_kind(kind)?;
        node.start()?;
        zones.check()?;
        check_log(&node.wait_for_log("nb", "OVN_IC_Northbound")?)?;
    }
    Ok(())
}
