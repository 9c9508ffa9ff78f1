//! The steps in which servers start with files that another program or an earlier time has left.

use ic_files::hold_mark;

use super::checks::Violation;
use super::data::Switches;
use super::world::World;

impl World {
    /// Returns whether `ovsdb-server` could take over without harm.
    pub(super) fn can_leave(&self) -> bool {
        let mut members = self.nodes.iter().filter(|it| it.is_member);
        !self.data.northbound.is_marked()
            && self.knowledge.is_untroubled()
            && members.all(|it| it.process.is_some())
    }

    /// Lets `ovsdb-server` serve the files for a while, and takes over from it again.
    pub(super) fn migrate(&mut self, is_first: bool) -> Result<(), Violation> {
        let members = self.members();
        for node in 0..members {
            self.stop(node, false);
            self.nodes[node].is_earlier = false;
            if is_first {
                self.nodes[node].saved = None;
            }
        }
        let zones = 0..self.foreign_zone();
        let is_anyone_served = zones.into_iter().any(|it| self.writes_rows(it));
        // Otherwise the rows of the deleted switch stay, and look like those of a lost one.
        if is_anyone_served && self.rng.bool() {
            self.delete_switch();
        }
        self.last_switch += 1;
        self.add_switch(self.last_switch);
        let version = self.data.northbound.version.clone();
        if self.is_standalone {
            let id = self.new_id();
            self.data.northbound.rewrite(self.now, id, version);
        } else {
            self.data.northbound.compact();
        }
        for index in 0..self.instances.len() {
            let instance = &mut self.instances[index];
            let (zone, is_away) = (instance.zone, self.zones[instance.zone].cut_since.is_some());
            if !is_away {
                // A standalone `ovsdb-server` has no transaction IDs.
                instance.last_id = (!self.is_standalone).then(|| self.data.northbound.version.id());
                self.receive_rows(index)?;
                if self.writes_rows(zone) && self.zones[zone].active == index {
                    self.update_rows(index);
                }
            } else if is_first && self.is_standalone {
                instance.last_id = None;
            } else if instance.last_id.is_some() && zone != self.foreign_zone() {
                self.knowledge.has_missed_migration = true;
            }
        }
        // No zone has been there to remove the rows of a deleted switch, or one that was away will write them again.
        let has_deleted = |switches: &Switches| !switches.is_subset(&self.data.northbound.switches);
        let own = self
            .instances
            .iter()
            .filter(|it| it.zone != self.foreign_zone());
        let is_remembered = own.flat_map(|it| &it.copy).any(has_deleted);
        self.knowledge.has_missed_migration |=
            is_remembered || has_deleted(&self.data.southbound.datapaths);
        (0..members).for_each(|node| self.start_with_file(node));
        Ok(())
    }

    fn writes_rows(&self, zone: usize) -> bool {
        self.zones[zone].cut_since.is_none() && !self.zones[zone].lacks_southbound
    }

    /// Serves the result of `ovsdb-tool cluster-to-standalone` on a new host.
    pub(super) fn replace_by_standalone_copy(&mut self) {
        (0..3).for_each(|node| self.wipe(node));
        let (version, id) = (self.data.northbound.version.clone(), self.new_id());
        self.data.northbound.rewrite(self.now, id, version);
        self.is_standalone = true;
        self.nodes[0].is_earlier = false;
        self.knowledge.has_missed_migration = true;
        self.start_with_file(0);
    }

    /// Puts an older northbound file, which has no mark, on the first node. A cluster is founded from it, and the other
    /// nodes join. `is_foreign` stands for `ovsdb-client backup` instead of `cp`.
    pub(super) fn put_back_file(&mut self, is_foreign: bool, keeps_southbound: bool) {
        let backup = self.backup.clone().expect("a backup");
        for node in 0..3 {
            self.stop(node, false);
            self.nodes[node].is_member = false;
            self.nodes[node].is_earlier = false;
            if !keeps_southbound {
                self.wipe(node);
            }
        }
        let mut file = backup.northbound;
        if is_foreign || file.is_marked() {
            let version = hold_mark::removed_from(&file.version).expect("rows");
            file.rewrite(self.now, self.new_id(), version);
        }
        self.data.northbound = file.clone();
        if !keeps_southbound {
            self.data.southbound = backup.southbound;
        }
        if !self.is_standalone {
            let id = self.new_id();
            self.data
                .northbound
                .rewrite(self.now, id, file.version.clone());
            self.data.southbound.index = self.now;
        }
        self.knowledge.lacks_majority = false;
        self.note_loss();
        self.start(0, Some(&file));
        if self.rng.bool() {
            self.start_all();
        }
    }
}
