//! Models of `ovn-ic`.
//!
//! Each keeps a copy of the northbound rows, and the ID of their last transaction. The active one of a zone writes the
//! zone's rows from that copy. An opaque one does so only while it has a northbound session.

use std::time::Duration;

use fastrand::Rng;
use ic_observer::hold::admission::Reason;
use ic_observer::reports::clients::{Session, Side, Visit};
use ic_observer::reports::member::Origin;
use ic_view::view::Timestamp;
use ovsdb::Uuid;
use ovsdb_server::resume_check::{Admission, SharedResumePoints};

use super::checks::Violation;
use super::controllers::Controller;
use super::data::{Port, Switches};
use super::world::{SECOND, World};
use crate::hold::state::Attempt;

/// Time after which both ends close a connection that carries nothing.
pub(super) const PROBE_TIME: u64 = 10 * SECOND;
/// The switch that only the other interconnection has.
const FOREIGN_SWITCH: usize = 99;

pub(super) struct Zone {
    pub(super) is_opaque: bool,
    /// The switches on which it has a port.
    pub(super) ports: Switches,
    /// Since when it has reached no server.
    pub(super) cut_since: Option<Timestamp>,
    /// The instance that holds the zone's lock.
    pub(super) active: usize,
    /// When it last became reachable.
    pub(super) reconnected: Timestamp,
    /// Whether a firewall blocks its southbound port.
    pub(super) lacks_southbound: bool,
    /// `None` unless it is a zone of Kube-OVN.
    pub(super) controller: Option<Controller>,
}

pub(super) enum Link {
    /// The next attempt is at this time.
    Down(Timestamp),
    /// The server has not answered the monitor request.
    Waiting,
    Up {
        session: u64,
        since: Timestamp,
    },
}

pub(super) struct Instance {
    pub(super) zone: usize,
    pub(super) host: String,
    pub(super) northbound: Link,
    southbound: Link,
    /// `None` until it has got the northbound rows.
    pub(super) copy: Option<Switches>,
    pub(super) last_id: Option<Uuid>,
    /// Whether its last request named an ID.
    pub(super) has_resumed: bool,
    /// Number of the northbound commits that its session has passed.
    sent: usize,
    /// What the server records of that session.
    points: Option<SharedResumePoints>,
    /// The highest Raft index that it has seen of each database. It rejects a cluster with a lower one.
    pub(super) northbound_index: u64,
    southbound_index: u64,
    pub(super) held: Option<HeldAttempts>,
    /// The last time between two held attempts at which it would have been served.
    pub(super) last_chance: Timestamp,
}

/// Consecutive attempts that were held.
#[derive(Clone, Copy)]
pub(super) struct HeldAttempts {
    pub(super) first: Timestamp,
    pub(super) last: Timestamp,
    /// Why the last one was held.
    pub(super) reason: Reason,
}

/// Returns the zones and their instances. The last zone is cut off, and belongs to another interconnection.
pub(super) fn choose(rng: &mut Rng) -> (Vec<Zone>, Vec<Instance>) {
    let (mut zones, mut instances) = (Vec::new(), Vec::new());
    let (opaque_share, has_nat) = (rng.u8(..3), rng.u8(..8) == 0);
    let kube_ovn_share = [0, 0, 1, 3][rng.usize(..4)];
    let own = rng.usize(1..=3);
    for zone in 0..=own {
        let is_opaque = rng.u8(..2) < opaque_share;
        let has_controller = zone < own && rng.u8(..3) < kube_ovn_share;
        zones.push(Zone {
            is_opaque,
            reconnected: 0,
            lacks_southbound: false,
            controller: has_controller.then(|| Controller::new(is_opaque)),
            ports: Switches::new(),
            cut_since: (zone == own).then_some(0),
            active: instances.len(),
        });
        let site = if has_nat && zone == 1 && zone < own {
            0
        } else {
            zone
        };
        instances.push(Instance::started(zone, format!("10.0.{site}.1")));
        if zone < own && !has_controller && rng.u8(..3) == 0 {
            instances.push(Instance::started(zone, format!("10.0.{zone}.2")));
        }
    }
    (zones, instances)
}

/// Returns the time of the next attempt. `ovn-ic` backs off for up to 8 s.
fn retry(now: Timestamp, rng: &mut Rng) -> Link {
    Link::Down(now + rng.u64(1..=8) * SECOND)
}

impl Link {
    fn is_due(&self, now: Timestamp) -> bool {
        match self {
            Link::Down(time) => *time <= now,
            Link::Waiting => true,
            Link::Up { .. } => false,
        }
    }

    pub(super) fn is_up(&self) -> bool {
        matches!(self, Link::Up { .. })
    }
}

impl Instance {
    pub(super) fn started(zone: usize, host: String) -> Instance {
        Instance {
            zone,
            host,
            northbound: Link::Down(0),
            southbound: Link::Down(0),
            copy: None,
            last_id: None,
            has_resumed: false,
            sent: 0,
            points: None,
            northbound_index: 0,
            southbound_index: 0,
            held: None,
            last_chance: 0,
        }
    }

    fn send(&mut self, id: Uuid, arrives: bool) {
        let mut points = self.points.as_ref().expect("a session").lock();
        let is_asked = points.add(id);
        if arrives {
            self.last_id = Some(id);
            if is_asked {
                points.confirm(id);
            }
        }
    }

    pub(super) fn disconnect(&mut self, now: Timestamp, rng: &mut Rng) {
        self.northbound = retry(now, rng);
        self.southbound = retry(now, rng);
        self.points = None;
        self.held = None;
    }
}

impl World {
    pub(super) fn foreign_zone(&self) -> usize {
        self.zones.len() - 1
    }

    /// Leads the running zone of the other interconnection to these servers.
    pub(super) fn let_stray(&mut self) {
        let (zone, id) = (self.foreign_zone(), self.new_id());
        let index = self.zones[zone].active;
        let host = self.instances[index].host.clone();
        self.instances[index] = Instance {
            copy: Some([FOREIGN_SWITCH].into()),
            last_id: Some(id),
            ..Instance::started(zone, host)
        };
        self.instances[index].disconnect(self.now, &mut self.rng);
        self.zones[zone].ports = [FOREIGN_SWITCH].into();
        self.zones[zone].cut_since = None;
        self.note_stray();
    }

    pub(super) fn is_anyone_waiting(&self) -> bool {
        let mut links = self.instances.iter().map(|it| &it.northbound);
        self.old_tool.is_some() || links.any(|it| matches!(it, Link::Waiting))
    }

    pub(super) fn is_anyone_connecting(&self) -> bool {
        let mut reachable = self
            .instances
            .iter()
            .filter(|it| self.zones[it.zone].cut_since.is_none());
        let zones = self.zones.iter().filter(|it| it.cut_since.is_none());
        let mut controllers = zones.flat_map(|it| &it.controller);
        self.leader.is_some()
            && (reachable.any(|it| !it.northbound.is_up() || !it.southbound.is_up())
                || controllers.any(Controller::is_busy))
    }

    /// Returns the open sessions, as the view lists them.
    pub(super) fn sessions(&self) -> Vec<Session> {
        let mut sessions = Vec::new();
        for instance in &self.instances {
            for (side, link) in [
                (Side::Northbound, &instance.northbound),
                (Side::Southbound, &instance.southbound),
            ] {
                if let Link::Up { session, since } = *link {
                    sessions.push(Session {
                        id: session,
                        side,
                        host: instance.host.clone(),
                        since,
                        ..Session::default()
                    });
                }
            }
        }
        sessions
    }

    pub(super) fn run_zones(&mut self) -> Result<(), Violation> {
        if self.leader.is_none() {
            return Ok(());
        }
        self.send_updates()?;
        self.run_controllers()?;
        for index in 0..self.instances.len() {
            let instance = &mut self.instances[index];
            if let Some(since) = self.zones[instance.zone].cut_since {
                instance.held = None;
                let has_session =
                    instance.southbound.is_up() || !matches!(instance.northbound, Link::Down(_));
                if has_session && self.now >= since + PROBE_TIME {
                    instance.disconnect(self.now, &mut self.rng);
                }
                continue;
            }
            if self.zones[instance.zone].lacks_southbound {
                instance.southbound = Link::Down(0);
            } else if instance.southbound.is_due(self.now) {
                let is_stale =
                    !self.is_standalone && self.data.southbound.index < instance.southbound_index;
                instance.southbound = if is_stale {
                    let leader = self.leader.and_then(|it| self.nodes[it].process.as_mut());
                    let visit = departure(self.now, &instance.host);
                    leader.expect("a leader").observer.visits(vec![visit]);
                    retry(self.now, &mut self.rng)
                } else {
                    Link::Up {
                        session: self.rng.u64(..),
                        since: self.now,
                    }
                };
            }
            if instance.northbound.is_due(self.now) {
                self.ask_for_rows(index)?;
            }
            self.write_rows(index);
        }
        self.run_old_tool()
    }

    fn ask_for_rows(&mut self, index: usize) -> Result<(), Violation> {
        let (now, northbound) = (self.now, &self.data.northbound);
        let instance = &mut self.instances[index];
        instance.northbound = retry(now, &mut self.rng);
        if !self.is_standalone && northbound.index() < instance.northbound_index {
            return Ok(());
        }
        let attempt = Attempt {
            host: &instance.host,
            since: instance.last_id,
            is_daemon: true,
            is_opaque: self.zones[instance.zone].is_opaque,
        };
        let leader = self.leader.and_then(|it| self.nodes[it].process.as_mut());
        let verdict = leader.expect("a leader").admit(now, northbound, &attempt);
        let (zone, host, has_id) = (
            instance.zone,
            instance.host.clone(),
            instance.last_id.is_some(),
        );
        instance.has_resumed = has_id;
        match verdict.admission {
            Admission::Served(points) => instance.points = points,
            Admission::Waiting => instance.northbound = Link::Waiting,
            Admission::Refused => {}
        }
        if let Some(reason) = verdict.reason {
            // The end of a founding, or of a loss, starts another wait.
            let continues = |former: &HeldAttempts| {
                former.reason == reason
                    || former.reason != Reason::Founding && reason != Reason::FirstContact
            };
            let first = instance.held.filter(continues).map(|it| it.first);
            instance.held = Some(HeldAttempts {
                first: first.unwrap_or(now),
                last: now,
                reason,
            });
            if first.is_none() {
                self.log(format_args!("  az{zone} at {host} is held: {reason:?}"));
            }
            self.note_refusal(index, reason);
            return Ok(());
        }
        instance.northbound = Link::Up {
            session: self.rng.u64(..),
            since: now,
        };
        instance.sent = northbound.log.len();
        instance.send(northbound.version.id(), true);
        self.log(format_args!(
            "  az{zone} at {host} is served; has an ID: {has_id}"
        ));
        self.receive_rows(index)
    }

    /// Sends the new commits to each session. Those to a zone that is cut off never arrive.
    pub(super) fn send_updates(&mut self) -> Result<(), Violation> {
        for index in 0..self.instances.len() {
            let (instance, log) = (&mut self.instances[index], &self.data.northbound.log);
            if !instance.northbound.is_up() || instance.sent == log.len() {
                continue;
            }
            let is_reached = self.zones[instance.zone].cut_since.is_none();
            for transaction in log[instance.sent..].iter().filter(|it| it.is_monitored) {
                instance.send(transaction.id, is_reached);
            }
            instance.sent = log.len();
            if is_reached {
                self.receive_rows(index)?;
            }
        }
        Ok(())
    }

    /// Deletes the zone's ports on the switches that the server lacks. A standby would do so as soon as it takes over.
    pub(super) fn receive_rows(&mut self, index: usize) -> Result<(), Violation> {
        let (zone, switches) = (
            self.instances[index].zone,
            self.data.northbound.switches.clone(),
        );
        for switch in &self.zones[zone].ports - &switches {
            self.check_lost_port(index, switch)?;
            self.zones[zone].ports.remove(&switch);
        }
        let instance = &mut self.instances[index];
        instance.copy = Some(switches);
        instance.held = None;
        if !self.is_standalone {
            instance.northbound_index = self.data.northbound.index();
        }
        Ok(())
    }

    fn write_rows(&mut self, index: usize) {
        let instance = &mut self.instances[index];
        let Link::Up { session, .. } = instance.southbound else {
            return;
        };
        if !self.is_standalone {
            instance.southbound_index = self.data.southbound.index;
        }
        let zone = &self.zones[instance.zone];
        let works = zone.active == index && (instance.northbound.is_up() || !zone.is_opaque);
        if works && self.update_rows(index) {
            let host = self.instances[index].host.clone();
            self.publish(Some(Origin { session, host }));
        }
    }

    /// Writes a zone's rows from the copy of its active instance. Returns whether they have changed.
    pub(super) fn update_rows(&mut self, index: usize) -> bool {
        let (instance, rows) = (&self.instances[index], &mut self.data.southbound);
        let (number, zone) = (instance.zone, &self.zones[instance.zone]);
        let Some(copy) = &instance.copy else {
            return false;
        };
        let mut has_changed = rows.zones.insert(number) || rows.datapaths != *copy;
        rows.ports.retain(|port, _| {
            let stays = port.zone != number
                || zone.ports.contains(&port.switch) && copy.contains(&port.switch);
            has_changed |= !stays;
            stays
        });
        for &switch in zone.ports.intersection(copy) {
            rows.ports
                .entry(Port {
                    zone: number,
                    switch,
                })
                .or_insert_with(|| {
                    has_changed = true;
                    self.now
                });
        }
        if has_changed {
            rows.datapaths.clone_from(copy);
            rows.index += 1;
        }
        has_changed
    }

    fn run_old_tool(&mut self) -> Result<(), Violation> {
        let leader = self.leader.and_then(|it| self.nodes[it].process.as_mut());
        let (Some(since), Some(leader)) = (self.old_tool.take(), leader) else {
            return Ok(());
        };
        let attempt = without_id("local socket");
        let verdict = leader.admit(self.now, &self.data.northbound, &attempt);
        let Some(reason) = verdict.reason else {
            return Ok(());
        };
        if matches!(verdict.admission, Admission::Waiting) {
            self.old_tool = Some(since);
        }
        self.check_old_tool(since, reason)
    }
}

/// Returns the session of an `ovn-ic` that has rejected the southbound leader for its index.
fn departure(time: Timestamp, host: &str) -> Visit {
    Visit {
        side: Side::Southbound,
        host: host.to_owned(),
        time,
        duration: Duration::ZERO,
        is_handed_over: false,
        has_stayed: false,
        is_other_client: false,
    }
}

/// Returns the request of an `ovn-ic` that has just started.
pub(super) fn without_id(host: &str) -> Attempt<'_> {
    Attempt {
        host,
        since: None,
        is_daemon: true,
        is_opaque: false,
    }
}
