//! The servers and zones of one seed, and the passing of time.

use std::collections::BTreeSet;

use fastrand::Rng;
use ic_files::hold_mark;
use ic_observer::reports::member::{
    Commit, DatabaseReport, MemberReport, Origin, RaftMember, RaftReport,
};
use ic_schemas::IcDatabase;
use ic_view::view::{Role, Timestamp};
use ovsdb::Uuid;

use super::checks::{Knowledge, Violation};
use super::data::{Data, Northbound, RowKey, Southbound, changes};
use super::node::{Node, Process};
use super::steps::Step;
use super::zones::{Instance, Zone};
use crate::hold::state::MarkChange;
use crate::hold::take_shared_ids;

pub(super) const SECOND: u64 = 1_000;
/// Time between two passes of a follower during a pause. It must be less than the age at which its report is ignored.
pub(super) const FOLLOWER_INTERVAL: u64 = 5 * SECOND;
const START: Timestamp = 1_800_000_000_000;

pub(super) struct World {
    pub(super) rng: Rng,
    pub(super) now: Timestamp,
    /// All members that run have the same rows.
    pub(super) data: Data,
    /// The rows that the observers have got.
    published: BTreeSet<RowKey>,
    /// The data of the stopped members, while the first node runs a second cluster.
    pub(super) stopped_cluster: Option<Data>,
    pub(super) backup: Option<Data>,
    pub(super) snapshot: Option<super::steps::Snapshot>,
    pub(super) is_standalone: bool,
    pub(super) nodes: Vec<Node>,
    /// The node that serves the zones. `None` without a quorum.
    pub(super) leader: Option<usize>,
    /// The last one belongs to another interconnection.
    pub(super) zones: Vec<Zone>,
    pub(super) instances: Vec<Instance>,
    /// Since when an `ovn-ic-nbctl` from before OVN 23.03 has been waiting for its rows.
    pub(super) old_tool: Option<Timestamp>,
    /// Whether the steps of this seed can lose data.
    pub(super) has_losses: bool,
    pub(super) last_switch: usize,
    pub(super) knowledge: Knowledge,
    pub(super) trace: Vec<String>,
}

impl World {
    pub(super) fn new(seed: u64) -> World {
        let mut rng = Rng::with_seed(seed);
        let (zones, instances) = super::zones::choose(&mut rng);
        let is_earlier = rng.u8(..4) == 0;
        let nodes = (1..=3).map(move |number| Node {
            host: format!("192.0.2.{number}"),
            is_member: false,
            is_earlier,
            has_broken_detector: false,
            saved: None,
            process: None,
        });
        World {
            now: START,
            data: Data {
                northbound: Northbound::created(Uuid::nil(), hold_mark::renewed),
                southbound: Southbound::default(),
            },
            published: BTreeSet::new(),
            stopped_cluster: None,
            backup: None,
            snapshot: None,
            is_standalone: rng.bool(),
            nodes: nodes.collect(),
            leader: None,
            zones,
            instances,
            old_tool: None,
            has_losses: rng.u8(..5) > 1,
            last_switch: 0,
            knowledge: Knowledge::default(),
            trace: Vec::new(),
            rng,
        }
    }

    pub(super) fn new_id(&mut self) -> Uuid {
        Uuid::from_u128(self.rng.u128(1..))
    }

    pub(super) fn log(&mut self, text: impl std::fmt::Display) {
        let seconds = (self.now - START) / SECOND;
        self.trace.push(format!("{seconds:5} {text}"));
    }

    pub(super) fn members(&self) -> usize {
        self.nodes.iter().filter(|it| it.is_member).count()
    }

    pub(super) fn leading(&self) -> Option<&Process> {
        self.nodes[self.leader?].process.as_ref()
    }

    /// Takes a step, lets time pass, and checks the result.
    pub(super) fn take(&mut self, step: Step, seconds: u64) -> Result<(), Violation> {
        self.log(format_args!("{step:?}"));
        self.apply(step)?;
        self.elect();
        self.publish(None);
        self.send_updates()?;
        let (start, end) = (self.now, self.now + seconds * SECOND);
        while self.now < end {
            // A pass of the observer is the main cost of a seed, so there are fewer while little happens.
            let pause = if self.now - start < 2 * SECOND {
                1
            } else if self.is_anyone_waiting() {
                2
            } else if self.is_anyone_connecting() {
                4
            } else {
                10
            };
            self.now = end.min(self.now + pause * SECOND);
            self.run_zones()?;
            self.run_servers(self.now == end)?;
            self.check_delays()?;
        }
        self.check_finding()
    }

    fn elect(&mut self) {
        let running = self.nodes.iter().filter(|it| it.process.is_some()).count();
        if running * 2 <= self.members() {
            self.set_leader(None);
        } else if self.leading().is_none() {
            self.set_leader(self.nodes.iter().position(|it| it.process.is_some()));
        }
    }

    /// Ends all sessions, as they are the leader's.
    pub(super) fn set_leader(&mut self, leader: Option<usize>) {
        self.leader = leader;
        self.knowledge.led_since = self.now;
        for (index, node) in self.nodes.iter_mut().enumerate() {
            if let Some(process) = &mut node.process {
                process.is_leader = leader == Some(index);
            }
        }
        for controller in self.zones.iter_mut().flat_map(|it| &mut it.controller) {
            controller.disconnect(self.now, &mut self.rng);
        }
        self.old_tool = None;
        self.knowledge.restart_held_since = None;
        for instance in &mut self.instances {
            instance.disconnect(self.now, &mut self.rng);
        }
    }

    pub(super) fn start(&mut self, node: usize, file: Option<&Northbound>) {
        self.publish(None);
        self.nodes[node].is_member = true;
        self.knowledge.last_start = self.now;
        self.knowledge.is_joined_at_once &= !self.nodes[node].is_earlier;
        self.nodes[node].start(self.now, &self.data, file, self.is_standalone);
    }

    pub(super) fn kill(&mut self, node: usize) {
        self.nodes[node].process = None;
        self.knowledge.is_joined_at_once = false;
        if self.leader == Some(node) {
            self.set_leader(None);
        }
    }

    /// Gives the changed rows to the observers. Only the leader knows their writer.
    pub(super) fn publish(&mut self, origin: Option<Origin>) {
        let current = self.data.rows();
        let rows = changes(&self.published, &current);
        self.published = current;
        self.note_rows();
        for (index, node) in self.nodes.iter_mut().enumerate() {
            if let Some(process) = node.process.as_mut().filter(|_| !rows.is_empty()) {
                process.observer.commit(Commit {
                    time: self.now,
                    origin: origin.clone().filter(|_| self.leader == Some(index)),
                    rows: rows.clone(),
                });
            }
        }
    }

    /// Makes one pass of the view at the leader, and at the other nodes if theirs is due or the step ends.
    fn run_servers(&mut self, is_last: bool) -> Result<(), Violation> {
        let now = self.now;
        let mut processes = self.nodes.iter().flat_map(|it| &it.process);
        let is_for_all = is_last || processes.any(|it| now >= it.last_pass + FOLLOWER_INTERVAL);
        if is_for_all && self.leader.is_some() && self.data.northbound.is_marked() {
            self.knowledge.last_pass = now;
        }
        let has_peers = is_for_all && self.members() > 1;
        let leader = self.leader;
        let rests = |index| !is_for_all && leader != Some(index);
        let members = self.nodes.iter().enumerate().filter(|it| it.1.is_member);
        let members = Vec::from_iter(members.map(|(index, node)| (index, node.host.clone())));
        let mut reports = Vec::new();
        for index in 0..self.nodes.len() {
            if self.nodes[index].process.is_none() || rests(index) {
                reports.push(None);
                continue;
            }
            let own = self.report_of(index);
            let sessions = if self.leader == Some(index) {
                self.sessions()
            } else {
                Vec::new()
            };
            let process = self.nodes[index].process.as_mut().expect("a process");
            process.observer.sessions(now, sessions);
            process.report_hold(now, &self.data.northbound);
            let others = members.iter().filter(|it| it.0 != index);
            let others = others.map(|it| it.1.clone()).collect();
            process.state.set_members(now, others);
            reports.push(has_peers.then(|| MemberReport {
                transactions_of_hold: process.state_to_share(now),
                ..process.observer.complete_report(now, own.clone())
            }));
            process.observer.report(now, own);
        }
        let id = self.new_id();
        for index in 0..self.nodes.len() {
            let Some(process) = self.nodes[index].process.as_mut().filter(|_| !rests(index)) else {
                continue;
            };
            for (other, host) in members.iter().filter(|it| has_peers && it.0 != index) {
                let Some(mut report) = reports[*other].clone() else {
                    process.state.learn_from_member(now, host, None);
                    process
                        .observer
                        .member_lost(now, host, "connection refused");
                    continue;
                };
                let own = reports[index].as_ref().expect("a report");
                let answer = take_shared_ids(&mut report, own);
                process.state.learn_from_member(now, host, answer);
                process.observer.report(now, report);
            }
            let Some(change) = self.nodes[index].run_pass(now, &mut self.data, id) else {
                continue;
            };
            self.log(format_args!("  mark: {change:?}"));
            match change {
                MarkChange::Addition => self.check_mark()?,
                MarkChange::Removal => self.check_end()?,
            }
        }
        Ok(())
    }

    fn report_of(&self, index: usize) -> MemberReport {
        let members = self.nodes.iter().filter(|it| it.is_member);
        let members = members.map(|node| RaftMember {
            host: node.host.clone(),
            votes: true,
            disconnected: node.process.is_none(),
            matched: Some(1),
            last_message: Some(if node.process.is_some() { 100 } else { 60_000 }),
            ..RaftMember::default()
        });
        let raft = (!self.is_standalone).then(|| RaftReport {
            role: match self.leader {
                Some(leader) if leader == index => Role::Leader,
                Some(_) => Role::Follower,
                None => Role::Candidate,
            },
            term: 1,
            leader: self.leader.map(|it| self.nodes[it].host.clone()),
            last_index: 1,
            members: members.collect(),
            ..RaftReport::default()
        });
        let databases = IcDatabase::BOTH.map(|database| DatabaseReport {
            name: database.database().to_owned(),
            schema_version: "1.0.0".to_owned(),
            raft: raft.clone(),
            ..DatabaseReport::default()
        });
        let nodes = self.nodes.iter().filter(|_| !self.is_standalone);
        MemberReport {
            host: self.nodes[index].host.clone(),
            time: self.now,
            databases: databases.into(),
            nodes: nodes.map(|it| it.host.clone()).collect(),
            ..MemberReport::default()
        }
    }
}
