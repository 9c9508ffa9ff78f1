//! The rules that no seed may break, and their exceptions. They rest on what has happened, and not on the hold's state.

use std::collections::{BTreeMap, BTreeSet};

use ic_observer::hold::admission::Reason;
use ic_view::finding::Issue;
use ic_view::view::Timestamp;

use super::data::{Data, Port, Switches, switch_name};
use super::node::Process;
use super::world::{FOLLOWER_INTERVAL, SECOND, World};
use super::zones::{HeldAttempts, Instance, without_id};
use crate::hold::state::Attempt;

/// Maximum time for which a sound zone is held, and for which any zone is held without a finding.
const MAX_DELAY: u64 = 30 * SECOND;
/// Maximum time for which the controller of a sound zone waits. The passes of the model are seconds apart.
const MAX_CONTROLLER_DELAY: u64 = 40 * SECOND;
/// Time within which the hold acts on a new binding.
const NOTICE_TIME: u64 = 2 * SECOND;

pub(super) struct Violation {
    pub(super) rule: &'static str,
    pub(super) details: String,
}

fn violation(rule: &'static str, details: String) -> Result<(), Violation> {
    Err(Violation { rule, details })
}

/// What the rules need to know of the past.
#[derive(Default)]
pub(super) struct Knowledge {
    /// The switches that were deleted or released, or lost in a way against which the manual promises nothing.
    pub(super) given_up: Switches,
    pub(super) has_lost: bool,
    /// Whether a sound zone may have an ID or rows that no server can explain, as it was away during a migration, or its
    /// cluster was replaced by a standalone copy.
    pub(super) has_missed_migration: bool,
    /// Whether the cluster was founded without files or zones, and has had no majority, restore or snapshot since.
    pub(super) lacks_majority: bool,
    /// The hosts that were being served when a foreign zone was last held anew. `None` if none has ever come.
    spared: Option<BTreeSet<String>>,
    /// The last ID for which a foreign zone was held.
    foreign_id: Option<ovsdb::Uuid>,
    /// Whether an opaque zone has been held for data that was lost.
    pub(super) has_opaque_witness: bool,
    /// The hosts that were being served while a zone was held for its ID.
    bystanders: BTreeSet<String>,
    /// The missing switches that have had a datapath since the last loss, and since when.
    datapaths: BTreeMap<usize, Timestamp>,
    /// The hosts of the zones that have been registered since then.
    former_hosts: BTreeSet<String>,
    /// When a node last started, when the leader was elected, and when it last made a pass under a mark.
    pub(super) last_start: Timestamp,
    pub(super) led_since: Timestamp,
    pub(super) last_pass: Timestamp,
    /// Whether all members run this release, and none has stopped since they all started.
    pub(super) is_joined_at_once: bool,
    /// Since when a zone would be held after a restart.
    pub(super) restart_held_since: Option<Timestamp>,
}

impl Knowledge {
    /// Returns whether nothing justifies holding any host.
    pub(super) fn is_untroubled(&self) -> bool {
        !self.has_lost
            && !self.has_missed_migration
            && !self.lacks_majority
            && self.spared.is_none()
    }
}

impl World {
    fn give_up_absent_switches(&mut self) {
        let absent =
            (1..=self.last_switch).filter(|it| !self.data.northbound.switches.contains(it));
        self.knowledge.given_up.extend(absent);
    }

    pub(super) fn note_release(&mut self) {
        self.give_up_absent_switches();
        self.knowledge.has_opaque_witness = false;
        self.knowledge.foreign_id = None;
        self.knowledge.lacks_majority = false;
    }

    /// A foreign zone can write its ports before it is held.
    pub(super) fn note_stray(&mut self) {
        self.knowledge.spared = Some(BTreeSet::new());
    }

    pub(super) fn note_loss(&mut self) {
        self.knowledge.has_lost = true;
        self.knowledge.bystanders.clear();
        self.knowledge.datapaths.clear();
        self.knowledge.former_hosts.clear();
        let mut members = self.nodes.iter().filter(|it| it.is_member);
        self.knowledge.is_joined_at_once = members.all(|it| !it.is_earlier);
        self.knowledge.has_opaque_witness = false;
    }

    pub(super) fn note_refusal(&mut self, index: usize, reason: Reason) {
        let instance = &self.instances[index];
        let served = self.instances.iter().filter(|it| it.northbound.is_up());
        let served = BTreeSet::from_iter(served.map(|it| it.host.clone()));
        if reason == Reason::OtherData {
            self.knowledge.bystanders.extend(served.iter().cloned());
        }
        if instance.zone == self.foreign_zone() {
            if self.knowledge.foreign_id != instance.last_id {
                self.knowledge.spared = Some(served);
                self.knowledge.foreign_id = instance.last_id;
            }
        } else if reason == Reason::OtherData && self.zones[instance.zone].is_opaque {
            self.knowledge.has_opaque_witness = true;
        }
    }

    /// Returns whether nothing justifies holding a host.
    fn is_sound(&self, host: &str) -> bool {
        let known = &self.knowledge;
        !known.has_lost
            && !known.has_missed_migration
            && !known.lacks_majority
            && known.spared.as_ref().is_none_or(|it| it.contains(host))
    }

    /// Checks an instance that is about to get rows without a switch on which its zone has a port.
    pub(super) fn check_lost_port(&self, index: usize, switch: usize) -> Result<(), Violation> {
        let instance = &self.instances[index];
        let zone = instance.zone;
        if zone == self.foreign_zone() || self.knowledge.given_up.contains(&switch) {
            return Ok(());
        }
        let details = format!(
            "az{zone} at {} loses {}",
            instance.host,
            switch_name(switch)
        );
        if self.stopped_cluster.is_some() {
            return violation("a second cluster costs a port", details);
        }
        if self.is_unprotected(instance, switch) {
            Ok(())
        } else {
            violation("a zone loses a port", details)
        }
    }

    /// Checks a controller of v1.17 that gets a list without a switch on which its zone has a port.
    pub(super) fn check_shorter_list(&self, index: usize, switch: usize) -> Result<(), Violation> {
        let (instance, leader) = (&self.instances[index], self.leader.expect("a leader"));
        if self.knowledge.given_up.contains(&switch) || self.nodes[leader].is_earlier {
            return Ok(());
        }
        let is_stale =
            !self.is_standalone && self.data.northbound.index() < instance.northbound_index;
        let loaded = self.leading().expect("a leader").loaded;
        let shows_id = instance.last_id.is_some()
            && instance.copy.iter().any(|it| it.contains(&switch))
            && !is_stale
            && self.are_ids_checked()
            && self.zones[instance.zone].reconnected <= loaded
            && self.knowledge.led_since <= loaded;
        if !shows_id && self.is_unprotected_without_id(instance, switch) {
            return Ok(());
        }
        let details = format!("az{} loses {}", instance.zone, switch_name(switch));
        violation("a controller deletes a port", details)
    }

    /// Returns whether the leader can tell an unknown ID.
    fn are_ids_checked(&self) -> bool {
        let mut members = self.nodes.iter().filter(|it| it.is_member);
        self.is_standalone
            || self.data.northbound.is_marked()
            || members.all(|it| it.process.is_some() && !it.is_earlier)
                && self.now > self.knowledge.last_start + FOLLOWER_INTERVAL + NOTICE_TIME
            || self.knowledge.is_joined_at_once
    }

    /// Returns whether the manual lists the loss of this switch at this instance.
    fn is_unprotected(&self, instance: &Instance, switch: usize) -> bool {
        if instance.copy.iter().any(|it| !it.contains(&switch)) {
            // It is a standby that has missed the switch.
            return true;
        }
        if instance.has_resumed && self.are_ids_checked() {
            return false;
        }
        self.is_unprotected_without_id(instance, switch)
    }

    /// Does the same for a client that names no transaction. `check_end` makes sure that a mark stays while the rows
    /// show a loss.
    fn is_unprotected_without_id(&self, instance: &Instance, switch: usize) -> bool {
        if self.leading().is_none_or(Process::is_unchecked) {
            return true;
        }
        let southbound = &self.data.southbound;
        let has_datapath = self.knowledge.datapaths.get(&switch);
        let has_datapath = has_datapath.is_some_and(|it| self.now >= it + NOTICE_TIME);
        let is_shown_by = |zone| {
            let binding = southbound.ports.get(&Port { zone, switch });
            has_datapath && binding.is_some_and(|it| self.now >= it + NOTICE_TIME)
        };
        if is_shown_by(instance.zone) {
            return false;
        }
        // Such a host runs a standby that has missed the switch, or a second zone.
        if self.knowledge.bystanders.contains(&instance.host) {
            return true;
        }
        if self.knowledge.has_opaque_witness {
            return false;
        }
        // Old rows can make a zone look unaffected by a loss that another has shown.
        let mut at_host = self.instances.iter().filter(|it| it.host == instance.host);
        let is_registered = at_host.any(|it| self.data.southbound.zones.contains(&it.zone));
        // A zone that is held for its ID shows the switch even if it has no port there.
        let is_witness = |it: &Instance| {
            let held = it.held.filter(|it| it.reason == Reason::OtherData);
            held.is_some_and(|it| self.now >= it.first + NOTICE_TIME)
                && !self.knowledge.bystanders.contains(&it.host)
                && !self
                    .instances
                    .iter()
                    .any(|other| other.host == it.host && other.northbound.is_up())
        };
        let is_shown = has_datapath && self.instances.iter().any(is_witness)
            || (0..self.foreign_zone()).any(is_shown_by);
        is_registered || self.knowledge.former_hosts.contains(&instance.host) || !is_shown
    }

    /// Notes the missing switches whose datapaths the leader can see, and the hosts of the registered zones.
    pub(super) fn note_rows(&mut self) {
        let (southbound, known) = (&self.data.southbound, &mut self.knowledge);
        let missing = &southbound.datapaths - &self.data.northbound.switches;
        // Only a mark makes all members remember a datapath that is gone.
        let remembers = self.data.northbound.is_marked();
        known
            .datapaths
            .retain(|it, since| missing.contains(it) || remembers && *since < known.last_pass);
        for switch in missing {
            known.datapaths.entry(switch).or_insert(self.now);
        }
        let registered = self
            .instances
            .iter()
            .filter(|it| southbound.zones.contains(&it.zone));
        known
            .former_hosts
            .extend(registered.map(|it| it.host.clone()));
    }

    /// Checks a mark that a running server has just added.
    pub(super) fn check_mark(&self) -> Result<(), Violation> {
        if self.knowledge.is_untroubled() {
            return violation("a sound database is marked", String::new());
        }
        Ok(())
    }

    /// Checks a hold that has just ended by itself.
    pub(super) fn check_end(&self) -> Result<(), Violation> {
        let rule = "a hold ends despite a loss";
        if self.knowledge.lacks_majority {
            return violation(rule, "the cluster has had no majority".to_owned());
        }
        if self.knowledge.has_opaque_witness {
            return violation(rule, "an opaque zone has seen other data".to_owned());
        }
        let southbound = &self.data.southbound;
        for switch in self.lost_switches() {
            if southbound.is_bound(switch) || southbound.datapaths.contains(&switch) {
                return violation(rule, format!("{} has rows", switch_name(switch)));
            }
        }
        Ok(())
    }

    /// Checks the switches that a restore deletes. It cannot know of a port that a served database has never had.
    pub(super) fn check_restore(&self, backup: &Data, deleted: &Switches) -> Result<(), Violation> {
        let live = &self.data.southbound;
        for (number, zone) in self.zones[..self.foreign_zone()].iter().enumerate() {
            let is_forgotten = live.identity != backup.southbound.identity
                && backup.southbound.zones.contains(&number)
                && !live.zones.contains(&number);
            let is_unknown =
                is_forgotten || self.knowledge.has_lost && self.data.northbound.is_marked();
            if let Some(switch) = zone
                .ports
                .intersection(deleted)
                .next()
                .filter(|_| is_unknown)
            {
                return violation(
                    "a restore deletes a used switch",
                    format!("az{number} uses {}", switch_name(*switch)),
                );
            }
        }
        Ok(())
    }

    pub(super) fn check_old_tool(
        &mut self,
        since: Timestamp,
        reason: Reason,
    ) -> Result<(), Violation> {
        let has_failed = self.old_tool.is_none() || self.now - since > MAX_DELAY;
        if has_failed && self.is_sound("local socket") {
            return violation(
                "an old tool fails",
                format!("{reason:?} after {} ms", self.now - since),
            );
        }
        Ok(())
    }

    /// Returns the instances that have been held for longer than [`MAX_DELAY`].
    fn long_held(&self) -> impl Iterator<Item = &Instance> {
        let is_long = |it: HeldAttempts| it.last - it.first > MAX_DELAY;
        self.instances
            .iter()
            .filter(move |it| it.held.is_some_and(is_long))
    }

    /// Checks that no sound zone is held for long, and notes whether a restarted one would be held.
    pub(super) fn check_delays(&mut self) -> Result<(), Violation> {
        let foreign = self.foreign_zone();
        if let Some(instance) = self
            .long_held()
            .find(|it| it.zone != foreign && self.is_sound(&it.host))
        {
            let rule = match self.knowledge.spared {
                Some(_) => "a stray zone stops a served host",
                None => "a sound zone is held",
            };
            return violation(rule, format!("az{} at {}", instance.zone, instance.host));
        }
        if let Some((zone, since)) = self.waiting_controller()
            && self.knowledge.is_untroubled()
            && self.now - since.max(self.knowledge.last_start) > MAX_CONTROLLER_DELAY
        {
            return violation(
                "a sound zone is held",
                format!("the controller of az{zone}"),
            );
        }
        for index in 0..self.instances.len() {
            let instance = &self.instances[index];
            if instance.held.is_some() && self.next_reason(instance).is_none() {
                self.instances[index].last_chance = self.now;
            }
        }
        let attempt = without_id("a new host");
        let reason = self
            .leading()
            .filter(|it| !it.is_unchecked())
            .and_then(|it| it.state.judge(self.now, &attempt));
        if reason.is_some_and(|it| it != Reason::FirstContact) {
            self.knowledge.restart_held_since.get_or_insert(self.now);
        } else {
            self.knowledge.restart_held_since = None;
        }
        Ok(())
    }

    /// Returns why the leader would hold the instance if it tried now.
    fn next_reason(&self, instance: &Instance) -> Option<Reason> {
        let attempt = Attempt {
            since: instance.last_id,
            ..without_id(&instance.host)
        };
        self.leading()?.state.judge(self.now, &attempt)
    }

    /// Returns the leader's finding about the hold.
    pub(super) fn finding(&self) -> Option<&Issue> {
        self.leading()?.finding(self.now)
    }

    pub(super) fn check_finding(&self) -> Result<(), Violation> {
        if self.nodes[0].has_broken_detector {
            return Ok(());
        }
        let since = self.knowledge.restart_held_since;
        // One whose hold has just ended has yet to try again. A new cause may arise before it does.
        let is_still_held = |instance: &&Instance| {
            self.next_reason(instance) == instance.held.map(|it| it.reason)
                && self.now - instance.last_chance > MAX_DELAY
        };
        let held = self.long_held().find(is_still_held);
        let held = held.map(|it| it.host.as_str());
        let held = held.or(since
            .filter(|it| self.now - it > MAX_DELAY)
            .map(|_| "a restarted ovn-ic"));
        match held {
            Some(host) if self.finding().is_none() => {
                violation("a hold has no finding", format!("{host} is held"))
            }
            _ => Ok(()),
        }
    }

    /// Checks the result of the finding's commands.
    pub(super) fn check_that_nobody_is_held(&self) -> Result<(), Violation> {
        let held = self.instances.iter().find(|it| it.held.is_some());
        let held = held.map(|it| it.host.as_str());
        let held = held.or(self.waiting_controller().map(|_| "a controller"));
        match held.or(self
            .knowledge
            .restart_held_since
            .map(|_| "a restarted ovn-ic"))
        {
            Some(host) => violation(
                "the commands do not end the hold",
                format!("{host} is held"),
            ),
            None => Ok(()),
        }
    }
}
