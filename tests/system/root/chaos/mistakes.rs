//! Actions in which an operator makes a mistake during a recovery. No zone may lose a port as a result.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::cluster::status::announced;
use test_harness::fixtures::zones::view;
use test_harness::packets::Ovn;
use test_harness::wait::eventually;
use test_harness::world::Side;

use super::action::Action;
use super::hosts::{NODES, ZONES, address};
use super::plan::Step;
use super::run::ChaosRun;
use super::steps::{BACKUP, dropped_packets};

/// A transit switch that is newer than the backup, and the port that only one zone has on it.
const SWITCH: &str = "recent";
const PORT: &str = "recent-port";
const ROUTER_PORT: &str = "to-recent";
const LATE_ZONE: usize = 2;
/// Time that the nodes skip, in milliseconds. It is longer than any timer of the hold.
const LONG_TIME: &str = "70000";

impl ChaosRun {
    /// Recovers the cluster on one node. The other two return with their files, and so with the old quorum.
    pub fn return_old_files(&mut self, survivor: usize) -> Result<()> {
        let others = [1, 2].map(|offset| (survivor + offset) % 3);
        others.into_iter().try_for_each(|node| self.kill(node))?;
        self.recover_alone(survivor)?;
        // keepalived would not leave the address at a node that fails its health check.
        if self.hosts.address_holder.is_some_and(|it| it != survivor) {
            self.hosts.move_address(survivor)?;
        }
        self.launch_the_others()?;
        self.wait_until_replaced(others)?;
        self.restart_ovn_ic(0)
    }

    /// Runs `cluster recover` on a stopped node, while the other two serve.
    pub fn try_needless_recovery(&mut self, node: usize) -> Result<()> {
        self.nodes.all[node].stop()?;
        self.nodes.run((node + 1) % 3, "health")?;
        let cli = self.nodes.all[node].container_cli();
        cli.expect("cluster recover --yes", 1, "still serves with a quorum")
            .map(drop)
    }

    /// Recovers a node that is cut off, which stops the other two when the partition ends. Then discards that node's
    /// files, and brings the old cluster back with all its writes.
    pub fn recover_in_partition_and_undo(&mut self, owner: usize, target: usize) -> Result<()> {
        let action = Action::Partition;
        let packets = dropped_packets(Step { action, target }, true);
        self.hosts.set_dropped(owner, &packets, true)?;
        self.nodes.all[target].stop()?;
        let cli = self.nodes.all[target].container_cli();
        cli.expect("cluster recover --yes", 0, "could not be asked")?;
        self.launch(target)?;
        self.hosts.set_dropped(owner, &packets, false)?;
        let others = [1, 2].map(|offset| (target + offset) % 3);
        self.wait_until_replaced(others)?;
        if self.hosts.address_holder.is_some_and(|it| it != target) {
            self.hosts.move_address(target)?;
        }
        self.wait_for_new_subnets()?;

        self.wipe(target)?;
        self.nodes.try_run(others[0], "cluster keep-this")?;
        // The zones have seen the recovered cluster's higher index, so the command asks for this.
        (0..3).try_for_each(|zone| self.restart_ovn_ic(zone))
    }

    fn wait_until_replaced(&self, nodes: [usize; 2]) -> Result<()> {
        nodes.into_iter().try_for_each(|node| {
            let cli = self.nodes.all[node].container_cli();
            eventually(|| {
                let said = cli.expect("health", 1, "")?;
                ensure!(said.matches("has replaced cluster").count() >= 2, "{said}");
                Ok(())
            })?;
            self.wait_until_zones_are_turned_away(node)
        })
    }

    pub fn set_old_files_aside(&mut self, survivor: usize) -> Result<()> {
        for offset in [1, 2] {
            self.wipe((survivor + offset) % 3)?;
        }
        self.launch_the_others()
    }

    /// Starts a member's host without its files and its settings.
    pub fn start_blank_host(&mut self, owner: usize, node: usize) -> Result<()> {
        self.wipe(node)?;
        // Until the members have noticed it, the server is one like any other.
        let zones = ZONES.map(|zone| format!("from {} to {}", address(zone), address(node)));
        self.hosts.set_dropped(owner, &zones, true)?;
        if self.hosts.address_holder == Some(node) {
            self.hosts.move_address((node + 1) % 3)?;
        }
        for name in ["NODE_IPS", "LOCAL_IP"] {
            self.nodes.all[node].set_variable(name, "");
        }
        self.nodes.launch_as_set(node)?;
        self.wait_until_zones_are_turned_away(node)?;
        self.hosts.set_dropped(owner, &zones, false)?;
        (0..3).try_for_each(|zone| self.restart_ovn_ic(zone))
    }

    /// Starts a single server empty. The only zone that uses the newest switch is cut off until long afterwards.
    pub fn return_zone_late(&mut self, owner: usize) -> Result<()> {
        self.back_up_and_add_switch()?;
        let zone = address(ZONES[LATE_ZONE]);
        let packets = [format!("from {zone}"), format!("to {zone}")];
        self.hosts.set_dropped(owner, &packets, true)?;
        self.lose_data()?;
        self.launch(0)?;
        self.check_switch_is_awaited()?;
        self.fill_empty_files()?;
        self.check_switch_is_awaited()?;
        self.hosts.set_dropped(owner, &packets, false)
    }

    /// Copies a backup into the directory of the first node. It lacks the newest switch.
    pub fn start_from_outdated_backup(&mut self) -> Result<()> {
        self.back_up_and_add_switch()?;
        self.lose_data()?;
        for side in Side::BOTH {
            let file = self.nodes.all[0].file(side);
            if !file.exists() {
                let name = file.file_name().unwrap_or_default();
                fs::copy(self.directory.join("backup").join(name), file)?;
            }
        }
        self.launch_the_others()?;
        self.check_switch_is_awaited()?;
        self.restart_zones_during_the_hold()
    }

    /// Restarts each `ovn-ic` once all nodes know of the loss. Only the zone that uses the switch has to stay held.
    fn restart_zones_during_the_hold(&mut self) -> Result<()> {
        for node in self.nodes.working() {
            eventually(|| {
                let lost = view(node)?["lost_switches"].take();
                ensure!(lost == json!([SWITCH]), "{lost}");
                Ok(())
            })?;
        }
        (0..3).try_for_each(|zone| self.restart_ovn_ic(zone))?;
        let words = format!("{} has restarted", address(ZONES[LATE_ZONE]));
        eventually(|| {
            let said = self.nodes.all[0]
                .container_cli()
                .expect("doctor", 1, "held back")?;
            let said = Vec::from_iter(said.split_whitespace()).join(" ");
            ensure!(
                said.contains(&words) || !self.do_held_zones_write(),
                "{said}"
            );
            Ok(())
        })
    }

    /// Runs `zone release` if the zones cannot show their switches, as the manual says. Nothing else ends their hold
    /// once they have seen newer data.
    pub fn release_silent_zones(&mut self, node: usize) -> Result<()> {
        if !self.do_held_zones_write() {
            self.nodes.run(node, "zone release")?;
        }
        Ok(())
    }

    fn do_held_zones_write(&self) -> bool {
        matches!(self.nodes.setup.ovn, Ovn::Installed | Ovn::Newer)
    }

    /// Adds the switch again, which must release the zones with their ports.
    pub fn add_missing_switch(&mut self, may_have_forgotten: bool) -> Result<()> {
        self.nodes
            .ctl(0, Side::Northbound, &["--may-exist", "ts-add", SWITCH])?;
        self.release_silent_zones(0)?;
        // The late zone shows that it is served by getting a further switch.
        self.nodes
            .ctl(0, Side::Northbound, &["--may-exist", "ts-add", "spare"])?;
        self.zones.all[LATE_ZONE].wait_switch("spare", true)?;
        let port = json!([["name", "==", PORT]]);
        let ports = self.zones.all[LATE_ZONE]
            .nb
            .select("Logical_Switch_Port", port)?;
        ensure!(ports.len() == 1, "the zone has lost its port on {SWITCH}");
        for name in ["spare", SWITCH] {
            self.nodes
                .ctl(0, Side::Northbound, &["--if-exists", "ts-del", name])?;
        }
        let zone = &self.zones.all[LATE_ZONE];
        zone.nbctl.run(&format!("lrp-del {ROUTER_PORT}"))?;
        if may_have_forgotten {
            self.record_after_empty_start()?;
        }
        Ok(())
    }

    fn back_up_and_add_switch(&mut self) -> Result<()> {
        self.nodes.run(0, BACKUP)?;
        self.nodes
            .ctl(0, Side::Northbound, &["--may-exist", "ts-add", SWITCH])?;
        for zone in &mut self.zones.all {
            zone.wait_switch(SWITCH, true)?;
        }
        let zone = &self.zones.all[LATE_ZONE];
        zone.nbctl.run(&format!(
            "lrp-add lr{} {ROUTER_PORT} 02:00:00:00:09:01 169.254.250.1/24 -- lsp-add {SWITCH} {PORT} \
             -- lsp-set-type {PORT} router -- lsp-set-options {PORT} router-port={ROUTER_PORT}",
            zone.number
        ))?;
        for node in self.nodes.working() {
            eventually(|| {
                let ports = node.list("sb", "Port_Binding", "logical_port")?;
                ensure!(ports.contains(PORT), "{ports}");
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Stops all nodes and deletes their databases. Zones from OVN 26.03 on write nothing while they are held, so with
    /// them the southbound database stays: nothing else would show that a switch is missing.
    fn lose_data(&mut self) -> Result<()> {
        for node in NODES {
            if self.do_held_zones_write() {
                self.wipe(node)?;
            } else if self.nodes.all[node].runs() {
                self.kill(node)?;
                fs::remove_file(self.nodes.all[node].file(Side::Northbound))?;
            }
        }
        self.allow_recent_loss()
    }

    /// Checks that the first node knows of the missing switch, and holds the zones however much time passes.
    fn check_switch_is_awaited(&mut self) -> Result<()> {
        let cli = self.nodes.all[0].container_cli();
        let words = format!("switch {SWITCH} is missing");
        cli.wait("zone release --dry-run", 0, &words)?;
        for node in self.nodes.working() {
            node.control("sb", &["ovn-ic-db/skip-time", LONG_TIME])?;
        }
        cli.wait("zone release --dry-run", 0, &words).map(drop)
    }

    fn wait_until_zones_are_turned_away(&self, node: usize) -> Result<()> {
        Side::BOTH.into_iter().try_for_each(|side| {
            eventually(|| {
                let row = announced(&self.nodes.all[node].socket(side), side)?;
                ensure!(!row.connected, "node {node} serves {side:?}");
                Ok(())
            })
        })
    }

    fn restart_ovn_ic(&mut self, zone: usize) -> Result<()> {
        self.zones.start_ovn_ic(zone, self.nodes.setup, &self.hosts)
    }
}
