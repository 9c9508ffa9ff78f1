//! What happens to the zones and the servers, and what clients and operators do.

use ic_files::hold_mark;
use ic_observer::remembered::SavedState;
use ovsdb_server::database::MAX_TRANSACTION_IDS;

use super::checks::Violation;
use super::data::{Data, GENERATED, Northbound, Southbound, Switches, Transaction, switch_name};
use super::world::World;
use super::zones::Instance;
use crate::hold::keeping::RestoreFacts;

/// The seconds that can pass after a step. They lie on both sides of each timer of the hold.
const PAUSES: [u64; 12] = [0, 1, 1, 2, 5, 10, 10, 20, 35, 55, 80, 130];
/// A pause that outlasts the time of trust after a release.
const LONG_PAUSE: u64 = 620;

#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    Wait,
    /// Starts the first node on an empty disk.
    Install,
    AddSwitch,
    /// A set-up job adds some of the switches that were lost.
    SetUpAgain,
    DeleteSwitch,
    /// A zone adds ports on some of its switches.
    Attach {
        zone: usize,
    },
    /// More commits than the server remembers. A zone may be cut off during them.
    Burst {
        is_monitored: bool,
        cut: Option<usize>,
    },
    RunOldTool,
    Restart {
        instance: usize,
    },
    /// An `ovn-ic` restarts at another address, as a pod does.
    Reschedule {
        instance: usize,
    },
    /// An instance takes the lock of its zone.
    TakeOver {
        instance: usize,
    },
    Cut {
        zone: usize,
    },
    Reconnect {
        zone: usize,
    },
    /// A firewall blocks a zone's southbound port, until the zone reconnects.
    BlockSouthbound {
        zone: usize,
    },
    Stray,
    /// A node restarts with this release, or with 0.12.0.
    ChangeRelease {
        node: usize,
        is_earlier: bool,
    },
    /// All nodes get this release, one after the other.
    Upgrade,
    /// A standalone server restarts, and one of its detectors panics from then on.
    BreakDetector,
    /// All nodes take over from `ovsdb-server`. The first migration finds no zones files.
    Migrate {
        is_first: bool,
    },
    ReplaceByStandaloneCopy,
    PutBackFile {
        is_foreign: bool,
        keeps_southbound: bool,
    },
    Stop {
        node: usize,
        is_crash: bool,
    },
    RestartServer {
        node: usize,
        is_crash: bool,
    },
    /// Starts all three nodes. A second cluster gives way.
    StartAll,
    TransferLeadership {
        node: usize,
    },
    /// A standalone server becomes the first member of a cluster.
    Grow,
    /// Removes all members but the first.
    Shrink,
    /// All nodes stop, and the first returns alone with an empty disk.
    WipeFirstNode,
    Backup,
    Restore,
    TakeSnapshot,
    ReturnToSnapshot,
    Lose {
        northbound: bool,
        southbound: bool,
    },
    /// All disks are lost, and a server starts from the backup.
    StartFromBackup {
        is_standalone: bool,
    },
    Release,
    /// Runs the `ts-add` commands of the finding, or else its `zone release`.
    FollowAdvice,
    /// Starts all nodes, reconnects all zones, and takes the stray one away.
    Mend,
}

/// The disks of all nodes.
#[derive(Clone)]
pub(super) struct Snapshot {
    data: Data,
    is_standalone: bool,
    /// The zones files of the members.
    files: Vec<Option<SavedState>>,
}

impl World {
    /// Returns the steps to an interconnection in use, each with its pause.
    pub(super) fn set_up(&mut self) -> Vec<(Step, u64)> {
        let mut steps = vec![(Step::Install, 0), (Step::StartAll, 1)];
        if self.rng.u8(..4) == 0 {
            steps.push((Step::RunOldTool, 1));
        }
        steps.push((Step::AddSwitch, 14));
        match self.rng.u8(..4) {
            0 => steps.push((Step::Release, 15)),
            1 => steps.push((Step::Wait, 15)),
            _ => steps.push((Step::Wait, 70)),
        }
        let zones = 0..self.foreign_zone();
        let attach = Vec::from_iter(zones.map(|zone| (Step::Attach { zone }, 0)));
        steps.extend(&attach);
        steps.extend([(Step::Wait, 1), (Step::Backup, 0), (Step::TakeSnapshot, 0)]);
        if self.rng.u8(..4) > 0 {
            steps.push((Step::AddSwitch, 0));
            steps.extend(&attach);
        }
        steps.push((Step::Wait, 1));
        steps
    }

    /// Returns a step that is possible now, and its pause.
    pub(super) fn choose(&mut self) -> (Step, u64) {
        let pause = match self.rng.usize(..60) {
            0 => LONG_PAUSE,
            number => PAUSES[number % PAUSES.len()],
        };
        loop {
            let step = self.any_step();
            if self.is_possible(step) {
                // The commits take time, in which the server makes a pass.
                let pause = pause.max(matches!(step, Step::Burst { .. }).into());
                return (step, pause);
            }
        }
    }

    fn any_step(&mut self) -> Step {
        let zone = self.rng.usize(..self.foreign_zone());
        let instance = self.rng.usize(..self.instances.len() - 1);
        let (node, flag) = (self.rng.usize(..3), self.rng.bool());
        // Most mistakes need several steps of the repair after one loss.
        if self.knowledge.has_lost && self.data.northbound.is_marked() && self.rng.u8(..3) == 0 {
            let restart = Step::Restart { instance };
            let steps = [Step::SetUpAgain, Step::Restore, restart];
            return steps[self.rng.usize(..steps.len())];
        }
        match self.rng.u8(..84) {
            0..2 => Step::Wait,
            2..6 => Step::AddSwitch,
            6..8 => Step::DeleteSwitch,
            8..11 => Step::Attach { zone },
            11 => Step::Burst {
                is_monitored: self.rng.u8(..4) > 0,
                cut: flag.then_some(zone),
            },
            12 => Step::RunOldTool,
            13..19 => Step::Restart { instance },
            19 => Step::Reschedule { instance },
            20..22 => Step::TakeOver { instance },
            22..27 => Step::Cut { zone },
            27..34 => Step::Reconnect { zone },
            34 => Step::Stray,
            35 => Step::Cut {
                zone: self.foreign_zone(),
            },
            36 => Step::Stop {
                node,
                is_crash: flag,
            },
            37..42 => Step::RestartServer {
                node,
                is_crash: flag,
            },
            42..46 => Step::StartAll,
            46 => Step::TransferLeadership { node },
            47 => Step::Grow,
            48 => Step::Shrink,
            49 => Step::WipeFirstNode,
            50 => Step::Backup,
            51..55 => Step::Restore,
            55 => Step::TakeSnapshot,
            56..58 => Step::ReturnToSnapshot,
            58..60 => Step::Lose {
                northbound: true,
                southbound: true,
            },
            60 => Step::Lose {
                northbound: flag,
                southbound: !flag,
            },
            61 => Step::StartFromBackup {
                is_standalone: flag,
            },
            62 => Step::Release,
            63..66 => Step::SetUpAgain,
            66..68 => Step::BlockSouthbound { zone },
            68..70 => Step::ChangeRelease {
                node,
                is_earlier: flag,
            },
            70..73 => Step::Upgrade,
            73 => Step::BreakDetector,
            74..77 => Step::Migrate { is_first: flag },
            77 => Step::ReplaceByStandaloneCopy,
            78..81 => Step::PutBackFile {
                is_foreign: flag,
                keeps_southbound: self.rng.bool(),
            },
            _ => Step::FollowAdvice,
        }
    }

    fn is_possible(&self, step: Step) -> bool {
        let is_split = self.stopped_cluster.is_some();
        let is_served = self.leader.is_some() && !is_split;
        let runs = |node: usize| self.nodes[node].process.is_some();
        let is_whole_cluster = self.nodes.iter().all(|it| it.process.is_some());
        match step {
            Step::AddSwitch | Step::RunOldTool => self.leader.is_some(),
            Step::SetUpAgain => is_served && !self.lost_switches().is_empty(),
            Step::DeleteSwitch | Step::Burst { .. } | Step::Backup | Step::TakeSnapshot => {
                is_served
            }
            Step::Attach { .. } | Step::Restore | Step::Release | Step::FollowAdvice => is_served,
            Step::Cut { zone } => self.zones[zone].cut_since.is_none(),
            Step::Reconnect { zone } => self.zones[zone].cut_since.is_some(),
            Step::Stray => !is_split && self.zones[self.foreign_zone()].cut_since.is_some(),
            Step::Stop { node, .. } => runs(node),
            Step::RestartServer { node, .. } | Step::ChangeRelease { node, .. } => {
                self.nodes[node].is_member
            }
            Step::Upgrade => !is_split && self.nodes.iter().any(|it| it.is_earlier),
            Step::BreakDetector => self.is_standalone,
            Step::Migrate { .. } => is_served && self.can_leave(),
            Step::ReplaceByStandaloneCopy => is_served && !self.is_standalone && self.can_leave(),
            Step::PutBackFile { .. } => self.has_losses && !is_split,
            Step::StartAll => !runs(0) || !self.is_standalone && !is_whole_cluster,
            Step::TransferLeadership { node } => {
                is_served && runs(node) && self.leader != Some(node)
            }
            Step::Grow => self.is_standalone && !self.nodes[0].has_broken_detector,
            Step::Shrink | Step::WipeFirstNode => is_whole_cluster,
            Step::ReturnToSnapshot | Step::Lose { .. } | Step::StartFromBackup { .. } => {
                self.has_losses && !is_split
            }
            _ => true,
        }
    }

    pub(super) fn apply(&mut self, step: Step) -> Result<(), Violation> {
        match step {
            Step::Wait => {}
            Step::Install => self.lose(true, true),
            Step::AddSwitch => {
                self.last_switch += 1;
                self.add_switch(self.last_switch);
            }
            Step::SetUpAgain => {
                for switch in self.lost_switches() {
                    if self.rng.u8(..4) > 0 {
                        self.add_switch(switch);
                    }
                }
            }
            Step::DeleteSwitch => self.delete_switch(),
            Step::Attach { zone } => self.attach(zone),
            Step::Burst { is_monitored, cut } => self.burst(is_monitored, cut)?,
            Step::RunOldTool => self.old_tool = Some(self.now),
            Step::Restart { instance } => {
                self.restart(instance, self.instances[instance].host.clone())
            }
            Step::Reschedule { instance } => {
                self.restart(instance, format!("10.1.0.{}", self.trace.len() % 250))
            }
            Step::TakeOver { instance } => {
                self.zones[self.instances[instance].zone].active = instance
            }
            Step::Cut { zone } => self.zones[zone].cut_since = Some(self.now),
            Step::Reconnect { zone } => self.reconnect(zone),
            Step::BlockSouthbound { zone } => self.zones[zone].lacks_southbound = true,
            Step::Stray => self.let_stray(),
            Step::ChangeRelease { node, is_earlier } => self.change_release(node, is_earlier),
            Step::Upgrade => {
                for node in 0..3 {
                    if self.nodes[node].is_member {
                        self.take(
                            Step::ChangeRelease {
                                node,
                                is_earlier: false,
                            },
                            2,
                        )?;
                    }
                    self.nodes[node].is_earlier = false;
                }
            }
            Step::BreakDetector => {
                self.change_release(0, false);
                self.nodes[0].has_broken_detector = true;
            }
            Step::Migrate { is_first } => self.migrate(is_first)?,
            Step::ReplaceByStandaloneCopy => self.replace_by_standalone_copy(),
            Step::PutBackFile {
                is_foreign,
                keeps_southbound,
            } => self.put_back_file(is_foreign, keeps_southbound),
            Step::Stop { node, is_crash } => self.stop(node, is_crash),
            Step::RestartServer { node, is_crash } => {
                self.stop(node, is_crash);
                self.start_with_file(node);
            }
            Step::StartAll => self.start_all(),
            Step::TransferLeadership { node } => self.set_leader(Some(node)),
            Step::Grow => self.grow(),
            Step::Shrink => (1..3).for_each(|node| self.wipe(node)),
            Step::WipeFirstNode => self.wipe_first_node(),
            Step::Backup => self.backup = Some(self.data.clone()),
            Step::Restore => self.restore()?,
            Step::TakeSnapshot => self.take_snapshot(),
            Step::ReturnToSnapshot => self.return_to_snapshot(),
            Step::Lose {
                northbound,
                southbound,
            } => {
                self.lose(northbound, southbound);
                self.note_loss();
                // The same outage often reaches a zone.
                let zone = self.rng.usize(..2 * self.foreign_zone());
                if let Some(zone) = self.zones.get_mut(zone) {
                    zone.cut_since.get_or_insert(self.now);
                }
            }
            Step::StartFromBackup { is_standalone } => self.start_from_backup(is_standalone),
            Step::Release => self.release(),
            Step::FollowAdvice => self.follow_advice(),
            Step::Mend => {
                self.nodes[0].has_broken_detector = false;
                self.start_all();
                let foreign = self.foreign_zone();
                (0..foreign).for_each(|zone| self.reconnect(zone));
                self.zones[foreign].cut_since.get_or_insert(self.now);
            }
        }
        Ok(())
    }

    pub(super) fn lost_switches(&self) -> Switches {
        let all = Switches::from_iter(1..=self.last_switch);
        &(&all - &self.data.northbound.switches) - &self.knowledge.given_up
    }

    pub(super) fn add_switch(&mut self, switch: usize) {
        let id = self.new_id();
        self.data.northbound.set_switch(id, switch, true);
    }

    pub(super) fn delete_switch(&mut self) {
        let switches = self.data.northbound.switches.iter().copied();
        if let Some(switch) = self
            .rng
            .choice(Vec::from_iter(switches.filter(|it| *it != GENERATED)))
        {
            let id = self.new_id();
            self.data.northbound.set_switch(id, switch, false);
            self.knowledge.given_up.insert(switch);
        }
    }

    fn attach(&mut self, zone: usize) {
        let zone = &mut self.zones[zone];
        if zone.controller.is_some() {
            return;
        }
        let copy = self.instances[zone.active].copy.iter().flatten();
        let usable = copy.filter(|it| self.data.northbound.switches.contains(it));
        zone.ports.extend(usable.filter(|_| self.rng.u8(..3) > 0));
    }

    fn burst(&mut self, is_monitored: bool, cut: Option<usize>) -> Result<(), Violation> {
        // So many commits take longer than the first pass of a server that has just started.
        for process in self.nodes.iter_mut().flat_map(|it| &mut it.process) {
            process.catch_up(self.now, &self.data.northbound);
        }
        for count in [self.rng.usize(..40), MAX_TRANSACTION_IDS + 50] {
            let transactions = (0..count).map(|_| Transaction {
                id: self.new_id(),
                is_monitored,
            });
            let transactions = transactions.collect();
            self.data.northbound.append(transactions);
            self.send_updates()?;
            if let Some(zone) = cut {
                self.zones[zone].cut_since.get_or_insert(self.now);
            }
        }
        Ok(())
    }

    fn restart(&mut self, index: usize, host: String) {
        self.instances[index] = Instance::started(self.instances[index].zone, host);
        if self.rng.bool() {
            self.instances[index].disconnect(self.now, &mut self.rng);
        }
    }

    fn change_release(&mut self, node: usize, is_earlier: bool) {
        self.stop(node, false);
        self.nodes[node].is_earlier = is_earlier;
        self.start_with_file(node);
    }

    fn reconnect(&mut self, zone: usize) {
        self.zones[zone].lacks_southbound = false;
        if self.zones[zone].cut_since.take().is_some() {
            self.zones[zone].reconnected = self.now;
            if let Some(controller) = &mut self.zones[zone].controller {
                controller.disconnect(self.now, &mut self.rng);
            }
            for instance in self.instances.iter_mut().filter(|it| it.zone == zone) {
                instance.disconnect(self.now, &mut self.rng);
            }
        }
    }

    pub(super) fn stop(&mut self, node: usize, is_crash: bool) {
        if !is_crash {
            self.nodes[node].save(self.now, &self.data.northbound, true);
        }
        self.kill(node);
    }

    pub(super) fn wipe(&mut self, node: usize) {
        self.kill(node);
        self.nodes[node].saved = None;
        self.nodes[node].has_broken_detector = false;
        self.nodes[node].is_member = false;
    }

    pub(super) fn start_with_file(&mut self, node: usize) {
        let file = self.is_standalone.then(|| self.data.northbound.clone());
        self.start(node, file.as_ref());
    }

    pub(super) fn start_all(&mut self) {
        if let Some(data) = self.stopped_cluster.take() {
            self.set_leader(None);
            self.data = data;
            self.publish(None);
            self.nodes[0].load(self.now, &self.data);
            self.knowledge.has_opaque_witness = false;
        }
        for node in 0..if self.is_standalone { 1 } else { 3 } {
            if self.nodes[node].process.is_none() {
                self.start_with_file(node);
            }
        }
        self.knowledge.lacks_majority = false;
    }

    fn grow(&mut self) {
        self.stop(0, false);
        let (file, id) = (self.data.northbound.clone(), self.new_id());
        self.data
            .northbound
            .rewrite(self.now, id, file.version.clone());
        self.data.southbound.index = self.now;
        self.is_standalone = false;
        self.start(0, Some(&file));
    }

    fn wipe_first_node(&mut self) {
        self.stopped_cluster = Some(self.data.clone());
        let files = Vec::from_iter(self.nodes.iter().map(|it| it.saved.clone()));
        self.lose(true, true);
        for (node, file) in self.nodes.iter_mut().zip(files).skip(1) {
            node.saved = file;
        }
    }

    /// Loses the files of one database at all nodes, or their whole disks.
    fn lose(&mut self, northbound: bool, southbound: bool) {
        (0..3).for_each(|node| self.kill(node));
        let identity = self.new_id();
        if northbound {
            let mark = if self.is_standalone {
                hold_mark::renewed
            } else {
                hold_mark::founded
            };
            self.data.northbound = Northbound::created(identity, mark);
        }
        if southbound {
            self.data.southbound = Southbound {
                identity,
                ..Southbound::default()
            };
        }
        if northbound && southbound {
            (0..3).for_each(|node| self.wipe(node));
        }
        if northbound {
            let is_alone = !self.is_standalone && self.members() < 2;
            self.knowledge.lacks_majority = is_alone && self.data.southbound.zones.is_empty();
            self.start(0, None);
        } else {
            self.start_with_file(0);
        }
        for node in 1..self.members() {
            self.start(node, None);
        }
    }

    fn start_from_backup(&mut self, is_standalone: bool) {
        (0..3).for_each(|node| self.wipe(node));
        self.data = self.backup.clone().expect("a backup");
        let (version, id) = (self.data.northbound.copied(), self.new_id());
        self.data.northbound.rewrite(self.now, id, version);
        self.data.southbound.index = self.now;
        self.is_standalone = is_standalone;
        self.knowledge.lacks_majority = false;
        self.start(0, None);
        self.note_loss();
    }

    fn take_snapshot(&mut self) {
        let members = self.nodes.iter().filter(|it| it.is_member);
        self.snapshot = Some(Snapshot {
            data: self.data.clone(),
            is_standalone: self.is_standalone,
            files: members.map(|it| it.saved.clone()).collect(),
        });
    }

    fn return_to_snapshot(&mut self) {
        (0..3).for_each(|node| self.wipe(node));
        let snapshot = self.snapshot.clone().expect("a snapshot");
        self.data = snapshot.data;
        self.is_standalone = snapshot.is_standalone;
        for (node, file) in snapshot.files.into_iter().enumerate() {
            self.nodes[node].saved = file;
            self.start_with_file(node);
        }
        self.knowledge.lacks_majority = false;
        self.note_loss();
    }

    /// Restores both databases of the running servers, and keeps what the command keeps.
    fn restore(&mut self) -> Result<(), Violation> {
        let (backup, live) = (self.backup.clone().expect("a backup"), &self.data);
        let is_marked = live.northbound.is_marked();
        let facts = RestoreFacts {
            is_marked,
            has_forgotten_zone: live.southbound.identity != backup.southbound.identity
                && !backup.southbound.zones.is_subset(&live.southbound.zones),
        };
        let keeps_all = facts.missing_evidence().is_some();
        let newer = &live.northbound.switches - &backup.northbound.switches;
        let (kept, deleted): (Switches, Switches) = newer
            .into_iter()
            .partition(|it| keeps_all || live.southbound.is_bound(*it));
        self.check_restore(&backup, &deleted)?;

        let mut southbound = backup.southbound.clone();
        southbound.index = live.southbound.index + 1;
        for port in live.southbound.ports.keys() {
            let has_datapath = live.southbound.datapaths.contains(&port.switch);
            let counts =
                live.northbound.switches.contains(&port.switch) || is_marked && has_datapath;
            if counts && !backup.southbound.is_bound(port.switch) {
                southbound.ports.insert(*port, self.now);
                southbound.zones.insert(port.zone);
                southbound
                    .datapaths
                    .extend(has_datapath.then_some(port.switch));
            }
        }
        let version = backup
            .northbound
            .restored(&kept, hold_mark::value(&live.northbound.version));
        let id = self.new_id();
        self.data.southbound = southbound;
        self.data.northbound.commit(id, version);
        self.data.northbound.switches = &backup.northbound.switches | &kept;
        self.knowledge.given_up.extend(deleted);
        // The end of a founding starts another wait.
        if std::mem::take(&mut self.knowledge.lacks_majority) {
            self.instances.iter_mut().for_each(|it| it.held = None);
        }
        self.knowledge.has_opaque_witness = false;
        Ok(())
    }

    fn release(&mut self) {
        if self.data.northbound.is_marked() {
            let version = hold_mark::removed_from(&self.data.northbound.version);
            let id = self.new_id();
            self.data.northbound.commit(id, version.expect("rows"));
            self.note_release();
        }
    }

    fn follow_advice(&mut self) {
        let commands = self
            .finding()
            .map(|it| it.commands.clone())
            .unwrap_or_default();
        let is_offered = |words: &str| {
            commands
                .iter()
                .any(|it| format!("{} ", it.line).contains(words))
        };
        let missing = (1..=self.last_switch).filter(|it| {
            !self.data.northbound.switches.contains(it)
                && is_offered(&format!("ts-add {} ", switch_name(*it)))
        });
        let missing = Vec::from_iter(missing);
        if missing.is_empty() && is_offered("ovn-ic-db zone release") {
            self.log("  zone release");
            self.release();
        }
        for switch in missing {
            self.log(format_args!("  ts-add {}", switch_name(switch)));
            self.add_switch(switch);
        }
    }
}
