//! The beginning and the end of each action. Tasks follow the manual.

use anyhow::Result;
use test_harness::node::Node;
use test_harness::wait::eventually;
use test_harness::world::Side;

use super::action::Action::*;
use super::hosts::{NODES, ZONES, address};
use super::ledger::Expected;
use super::plan::Step;
use super::run::ChaosRun;
use super::setup::Tls;

pub const BACKUP: &str = "backup --overwrite \"$CHAOS_DIR/backup\"";
const RESTORE: &str = "restore \"$CHAOS_DIR/backup\"";

/// Returns the packets that a step drops, as selectors of `ip rule`.
pub fn dropped_packets(Step { action, target }: Step, is_clustered: bool) -> Vec<String> {
    let (node, zone) = (address(target), address(ZONES[target]));
    let others = [1, 2].map(|offset| address((target + offset) % 3));
    let incoming = others.map(|other| format!("from {other} to {node}"));
    let outgoing = others.map(|other| format!("from {node} to {other}"));
    match action {
        // The zones may reach a single node at the virtual address, which cannot move away.
        PowerCut | Isolate if !is_clustered => vec!["from all".to_owned()],
        PowerCut | Isolate => vec![format!("iif node{target}"), format!("to {node}")],
        Partition => [incoming, outgoing].concat(),
        DropIncoming => incoming.to_vec(),
        DropOutgoing => outgoing.to_vec(),
        DropOneLink => outgoing[..1].to_vec(),
        CloseRaftPorts => vec![format!("to {node} ipproto 6 dport 6647-6648")],
        CutZone => vec![format!("from {zone}"), format!("to {zone}")],
        CutZoneNorthbound => vec![format!("from {zone} ipproto 6 dport 6645")],
        _ => Vec::new(),
    }
}

impl ChaosRun {
    /// Begins a step. `owner` is its number in the round.
    pub fn begin(&mut self, owner: usize, step: Step) -> Result<()> {
        let packets = dropped_packets(step, self.nodes.setup.clustered);
        self.hosts.set_dropped(owner, &packets, true)?;
        let (target, sound) = (step.target, self.sound_node(step.target));
        match step.action {
            Isolate | Partition | DropIncoming | DropOutgoing | DropOneLink | CloseRaftPorts
            | CutZone | CutZoneNorthbound => {}
            Crash | PowerCut => self.kill(target)?,
            Stop => self.nodes.all[target].stop()?,
            Freeze => self.nodes.all[target].freeze()?,
            FullDisk => drop(self.nodes.all[target].fill_disk()?),
            SlowDisk => self.nodes.set_slow_disks(&[target])?,
            SlowDisks => self.nodes.set_slow_disks(&NODES)?,
            LoseDisk => {
                self.wipe(target)?;
                self.launch(target)?;
            }
            CrashAll => {
                let working: Vec<_> = self.nodes.working().map(Node::number).collect();
                working.iter().try_for_each(|node| self.kill(*node))?;
                working.iter().try_for_each(|node| self.launch(*node))?;
            }
            StopZone => self.zones.daemons[target] = None,
            TransferLeader => {
                let next = self.nodes.host(self.sound_node(target + 1));
                self.nodes
                    .run(sound, &format!("cluster transfer-leader {next}"))?;
            }
            Compact => self.nodes.run(sound, "compact")?,
            Restore => self.nodes.run(sound, BACKUP)?,
            AddSwitch => {
                self.nodes
                    .ctl(sound, Side::Northbound, &["--may-exist", "ts-add", "spare"])?
            }
            ChangeRules => {
                // While the node starts, the command would turn to another one, whose guard refuses this host.
                self.nodes.run(sound, "health")?;
                self.nodes
                    .run(sound, "guard zone az2 --add-from 10.99.0.0/24")?
            }
            SuspendGuard => self.nodes.run(sound, "guard off")?,
            RenewCertificates => self.hosts.pki("--renew")?,
            MoveAddress => {
                let holder = self.hosts.address_holder.unwrap_or_default();
                self.hosts.move_address(self.sound_node(holder + 1))?;
            }
            ReplaceNode => {
                self.wipe(target)?;
                self.remove_member(sound, target)?;
            }
            RemoveRunningNode => self.remove_member(sound, target)?,
            Recover => self.recover(target)?,
            Rebuild => self.rebuild()?,
            Grow => {
                self.nodes.setup.clustered = true;
                self.restart(0)?;
            }
            StartEmpty => {
                self.back_up_and_lose_all()?;
                self.launch(0)?;
            }
            ReturnOldFiles => self.return_old_files(target)?,
            BlankHost => self.start_blank_host(owner, target)?,
            LateZone => self.return_zone_late(owner)?,
            OutdatedBackup => self.start_from_outdated_backup()?,
            RefusedRecovery => self.try_needless_recovery(target)?,
            UndoneRecovery => self.recover_in_partition_and_undo(owner, target)?,
        }
        Ok(())
    }

    /// Ends a step, without waiting for its effects to pass.
    pub fn end(&mut self, owner: usize, step: Step) -> Result<()> {
        let packets = dropped_packets(step, self.nodes.setup.clustered);
        self.hosts.set_dropped(owner, &packets, false)?;
        let (target, sound) = (step.target, self.sound_node(step.target + 1));
        match step.action {
            Isolate | Partition | DropIncoming | DropOutgoing | DropOneLink | CloseRaftPorts
            | CutZone | CutZoneNorthbound | LoseDisk | CrashAll | TransferLeader | Compact
            | RenewCertificates | MoveAddress => Ok(()),
            Crash | PowerCut | Stop | RefusedRecovery | UndoneRecovery => self.launch(target),
            Freeze => self.nodes.all[target].thaw(),
            FullDisk => self.nodes.all[target].free_disk(),
            SlowDisk | SlowDisks => self.nodes.set_slow_disks(&[]),
            StopZone => self
                .zones
                .start_ovn_ic(target, self.nodes.setup, &self.hosts),
            Restore => self.restore(sound),
            AddSwitch => {
                self.nodes
                    .ctl(sound, Side::Northbound, &["--if-exists", "ts-del", "spare"])
            }
            ChangeRules => self
                .nodes
                .run(sound, "guard zone az2 --remove-from 10.99.0.0/24"),
            SuspendGuard => self.nodes.run(sound, "guard enforce"),
            ReplaceNode => {
                self.nodes
                    .run(sound, &format!("cluster add {}", self.nodes.host(target)))?;
                self.launch(target)
            }
            RemoveRunningNode => self.restart(target),
            Recover | Rebuild => self.launch_the_others(),
            Grow => {
                self.launch_the_others()?;
                (0..3).try_for_each(|zone| {
                    self.zones.start_ovn_ic(zone, self.nodes.setup, &self.hosts)
                })
            }
            StartEmpty => self.fill_empty_server(),
            ReturnOldFiles => self.set_old_files_aside(target),
            BlankHost => self.restart(target),
            LateZone | OutdatedBackup => self.add_missing_switch(step.action == LateZone),
        }
    }

    /// Starts a node. Outsiders are among its first clients, as it must refuse them even before it has its rows.
    pub fn launch(&mut self, node: usize) -> Result<()> {
        self.nodes.launch(node)?;
        self.send_outsiders(node)
    }

    pub fn launch_the_others(&mut self) -> Result<()> {
        for node in 0..self.nodes.setup.node_count() {
            if !self.nodes.all[node].runs() {
                self.launch(node)?;
            }
        }
        Ok(())
    }

    fn restart(&mut self, node: usize) -> Result<()> {
        self.nodes.all[node].stop()?;
        self.launch(node)
    }

    pub fn kill(&mut self, node: usize) -> Result<()> {
        self.nodes.all[node].check_alive()?;
        self.nodes.all[node].kill9();
        Ok(())
    }

    pub fn wipe(&mut self, node: usize) -> Result<()> {
        self.kill(node)?;
        self.nodes.all[node].lose_disk()
    }

    fn remove_member(&self, at: usize, removed: usize) -> Result<()> {
        let line = format!("cluster remove {}", self.nodes.host(removed));
        // A command that an election has interrupted may still have removed the member.
        eventually(|| {
            let result = self.nodes.try_run(at, &line);
            result.or_else(|error| self.nodes.check_members(at, 2).map_err(|_| error))
        })
    }

    pub fn allow_recent_loss(&mut self) -> Result<()> {
        for writers in &mut self.writers {
            writers.close()?;
            writers.ledger.allow_recent_loss();
        }
        Ok(())
    }

    /// Restores the backup, which must undo a write in each database.
    fn restore(&mut self, node: usize) -> Result<()> {
        for writers in &mut self.writers {
            let key = writers.write(&self.nodes.all[node], &[])?;
            writers.ledger.expect(key, Expected::Absent);
        }
        self.nodes.run(node, RESTORE)?;
        self.allow_recent_loss()
    }

    fn recover(&mut self, survivor: usize) -> Result<()> {
        for offset in [1, 2] {
            self.wipe((survivor + offset) % 3)?;
        }
        self.recover_alone(survivor)
    }

    /// Makes a new cluster of one node, while the others are down.
    pub fn recover_alone(&mut self, survivor: usize) -> Result<()> {
        self.nodes.all[survivor].stop()?;
        self.allow_recent_loss()?;
        self.nodes.try_run(survivor, "cluster recover --yes")?;
        self.launch(survivor)?;
        self.nodes.run(survivor, "health")?;
        self.release_silent_zones(survivor)
    }

    fn back_up_and_lose_all(&mut self) -> Result<()> {
        self.nodes.run(0, BACKUP)?;
        NODES.into_iter().try_for_each(|node| self.wipe(node))?;
        self.allow_recent_loss()
    }

    fn rebuild(&mut self) -> Result<()> {
        self.back_up_and_lose_all()?;
        self.nodes
            .try_run(0, &format!("{RESTORE} --to \"$CHAOS_DIR/0/db\""))?;
        self.launch(0)?;
        self.nodes.run(0, "health")?;
        self.release_silent_zones(0)
    }

    fn fill_empty_server(&mut self) -> Result<()> {
        self.fill_empty_files()?;
        self.release_silent_zones(0)?;
        self.record_after_empty_start()
    }

    pub fn fill_empty_files(&mut self) -> Result<()> {
        self.nodes.run(0, RESTORE)?;
        if self.nodes.setup.tls == Tls::Rows {
            self.restart(0)?;
        }
        Ok(())
    }

    pub fn record_after_empty_start(&mut self) -> Result<()> {
        // A zone that reaches the empty southbound database first forgets the other zones until they are back. Its own
        // port is still checked: nothing would create that again.
        self.wait_for_new_subnets()?;
        eventually(|| self.zones.record_lasting())
    }
}
