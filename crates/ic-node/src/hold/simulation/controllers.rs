//! Models of Kube-OVN's controller. It attaches its zone to every switch. When its list of them changes, it deletes the
//! zone's ports and rows, and restarts `ovn-ic`.

use fastrand::Rng;
use ic_view::view::Timestamp;

use super::checks::Violation;
use super::data::Switches;
use super::world::{SECOND, World};
use super::zones::{Instance, PROBE_TIME};

/// Time for which v1.17 reads a new list before it acts.
const SETTLE_TIME: u64 = 3 * SECOND;

#[derive(Default)]
pub(super) struct Controller {
    /// Whether it is that of v1.17, which keeps a monitor. Earlier ones run a command each second.
    has_monitor: bool,
    /// When it next asks for a monitor. `None` while it has one.
    next_attempt: Option<Timestamp>,
    /// Since when its requests have been left without an answer.
    pub(super) waiting_since: Option<Timestamp>,
    /// Its list of switches, and when that last changed.
    list: Switches,
    changed: Timestamp,
    /// The list for which it has built the zone.
    applied: Switches,
}

impl Controller {
    /// Returns the controller of a release of Kube-OVN. Only that with a monitor has opaque zones.
    pub(super) fn new(has_monitor: bool) -> Controller {
        Controller {
            has_monitor,
            next_attempt: Some(0),
            ..Controller::default()
        }
    }

    /// Ends its session. It often returns before `ovn-ic` does, but not always.
    pub(super) fn disconnect(&mut self, now: Timestamp, rng: &mut Rng) {
        let pause = if rng.bool() { 0 } else { rng.u64(1..=10) };
        self.next_attempt = Some(now + pause * SECOND);
        self.waiting_since = None;
    }

    pub(super) fn is_busy(&self) -> bool {
        self.has_monitor && self.next_attempt.is_some() || self.list != self.applied
    }
}

impl World {
    /// Returns a zone whose controller has no answer, and since when.
    pub(super) fn waiting_controller(&self) -> Option<(usize, Timestamp)> {
        let zones = self.zones.iter().enumerate();
        let waiting = zones
            .filter_map(|(number, zone)| Some((number, zone.controller.as_ref()?.waiting_since?)));
        waiting.min_by_key(|it| it.1)
    }

    pub(super) fn run_controllers(&mut self) -> Result<(), Violation> {
        for zone in 0..self.zones.len() {
            if let Some(mut controller) = self.zones[zone].controller.take() {
                self.run_controller(zone, &mut controller)?;
                self.zones[zone].controller = Some(controller);
            }
        }
        Ok(())
    }

    fn run_controller(
        &mut self,
        zone: usize,
        controller: &mut Controller,
    ) -> Result<(), Violation> {
        let index = self.zones[zone].active;
        if let Some(since) = self.zones[zone].cut_since {
            controller.waiting_since = None;
            if self.now >= since + PROBE_TIME {
                controller.disconnect(self.now, &mut self.rng);
            }
            return Ok(());
        }
        if self.reads_switches(index, controller)
            && controller.list != self.data.northbound.switches
        {
            let list = self.data.northbound.switches.clone();
            // The zone of an earlier controller is not opaque, so it is served after its rebuild.
            for switch in &self.zones[zone].ports - &list {
                if controller.has_monitor {
                    self.check_shorter_list(index, switch)?;
                }
                self.zones[zone].ports.remove(&switch);
            }
            (controller.list, controller.changed) = (list, self.now);
        }
        let is_settled = !controller.has_monitor || self.now >= controller.changed + SETTLE_TIME;
        if controller.list != controller.applied && is_settled {
            if !controller.applied.is_empty() {
                self.rebuild(zone, index);
            }
            controller.applied.clone_from(&controller.list);
        }
        let copy = self.instances[index].copy.iter().flatten();
        let usable =
            copy.filter(|it| controller.applied.contains(it) && controller.list.contains(it));
        self.zones[zone].ports.extend(usable);
        Ok(())
    }

    /// Returns whether the controller beside an `ovn-ic` gets the present switches.
    fn reads_switches(&mut self, index: usize, controller: &mut Controller) -> bool {
        let Some(attempt) = controller.next_attempt.filter(|_| controller.has_monitor) else {
            return true;
        };
        if self.now < attempt {
            return false;
        }
        let host = self.instances[index].host.clone();
        let leader = self.leader.and_then(|it| self.nodes[it].process.as_mut());
        let leader = leader.expect("a leader");
        if !leader.admit_controller(self.now, &self.data.northbound, &host) {
            controller.waiting_since.get_or_insert(self.now);
            return false;
        }
        self.log(format_args!("  the controller at {host} is served"));
        (controller.next_attempt, controller.waiting_since) = (None, None);
        true
    }

    fn rebuild(&mut self, zone: usize, index: usize) {
        self.log(format_args!("  az{zone} is rebuilt"));
        self.zones[zone].ports.clear();
        self.instances[index] = Instance::started(zone, self.instances[index].host.clone());
        let rows = &mut self.data.southbound;
        rows.ports.retain(|port, _| port.zone != zone);
        rows.zones.remove(&zone);
        rows.index += 1;
        self.publish(None);
    }
}
