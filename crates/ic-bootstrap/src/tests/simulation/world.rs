//! Simulated nodes, with their network and clock.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use uuid::Uuid;

use super::cluster::{Cluster, Server};
use super::member::Member;
use crate::{Bootstrap, BootstrapEvent, ClusterNodes, Decision, LocalFileState, NodeReport};

/// Milliseconds since the start.
pub(super) type Time = u64;

/// Maximum time between two connection attempts of a node without a cluster, in milliseconds.
const MAX_CONNECT_INTERVAL: Time = 500;

/// The database file on a node's disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Disk {
    Empty,
    Joining,
    Member(Server),
}

pub(super) enum Process {
    None,
    Bootstrap(Box<Bootstrap>),
    Member(Box<Member>),
}

pub(super) struct Node {
    pub(super) settings: ClusterNodes,
    pub(super) disk: Disk,
    pub(super) process: Process,
    /// The number of processes so far. Messages to an earlier one are lost.
    pub(super) start_number: u64,
    /// Whether it runs an old version, which reports no connected members and may discard its file for a smaller
    /// cluster.
    pub(super) old: bool,
    /// Whether it is started again after the last fault.
    pub(super) returns: bool,
}

#[derive(Debug, Clone)]
pub(super) enum Step {
    Start(usize),
    Stop(usize),
    /// The disk is lost, unless `keeps_majorities` is set and the cluster needs the disk for its quorum.
    Wipe(usize),
    /// An administrator installs the node again. The disk is lost in any case.
    Reinstall(usize),
    /// Disconnects these pairs, and connects all others. The lower number comes first.
    Partition(BTreeSet<(usize, usize)>),
    /// Sets `NODE_IPS` and `LEADER_IP` for the next start.
    Configure(usize, Vec<usize>, Option<usize>),
    /// A client writes to this node.
    Write(usize),
    /// An administrator removes a node's server from its cluster.
    Kick(usize),
    /// A connection attempt, which is repeated if it fails.
    Connect(usize, u64, usize),
    Deliver {
        to: usize,
        process: u64,
        event: BootstrapEvent,
    },
    /// A message for a member.
    DeliverToMember {
        to: usize,
        process: u64,
        message: MemberMessage,
    },
    /// A node detects that a connection is broken.
    DetectDisconnect(usize, usize),
    Timeout(usize, u64),
    /// The new cluster's file has been written.
    Create(usize, u64),
    /// A leader adds the node.
    AddServer(usize, u64),
    /// A member checks for other clusters.
    Tick(usize, u64),
}

/// A message to a member.
#[derive(Debug, Clone)]
pub(super) enum MemberMessage {
    /// The hello of another member: its node, cluster and report.
    Hello(usize, Uuid, NodeReport),
    /// The reply to a query: the node, its cluster, and whether it is connected to a quorum.
    Reply(usize, Uuid, bool),
}

pub(super) struct World {
    pub(super) nodes: Vec<Node>,
    pub(super) clusters: BTreeMap<Uuid, Cluster>,
    pub(super) partitioned: BTreeSet<(usize, usize)>,
    /// Descriptions of violated rules.
    pub(super) violations: Vec<String>,
    /// All events, for the message of a failing test.
    pub(super) trace: Vec<String>,
    start: Instant,
    pub(super) now: Time,
    steps: BinaryHeap<Reverse<(Time, u64, usize)>>,
    planned: Vec<Option<Step>>,
    /// When the last message between two nodes arrives. Later ones arrive after it.
    arrivals: BTreeMap<(usize, usize), Time>,
    random: u64,
    /// Percentage of lost messages.
    pub(super) losses: u64,
    /// The number of changes of nodes and network, and the time of the last one.
    pub(super) changes: (u64, Time),
    /// Whether [`Step::Wipe`] leaves every cluster a majority of its disks.
    pub(super) keeps_majorities: bool,
    /// The nodes that created clusters, with the times.
    pub(super) creators: Vec<(usize, Time)>,
}

pub(super) fn address(node: usize) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, node as u8 + 1).into()
}

fn configured(own: usize, nodes: &[usize], leader: Option<usize>) -> ClusterNodes {
    ClusterNodes {
        own: address(own),
        all: nodes.iter().copied().map(address).collect(),
        leader: leader.map(address),
    }
}

impl World {
    /// Creates nodes that are not started. `leaders` contains the `LEADER_IP` of each.
    pub(super) fn new(leaders: &[Option<usize>], seed: u64) -> World {
        let all: Vec<usize> = (0..leaders.len()).collect();
        let node = |(own, leader): (usize, &Option<usize>)| Node {
            settings: configured(own, &all, *leader),
            disk: Disk::Empty,
            process: Process::None,
            start_number: 0,
            old: false,
            returns: true,
        };
        World {
            nodes: leaders.iter().enumerate().map(node).collect(),
            clusters: BTreeMap::new(),
            partitioned: BTreeSet::new(),
            violations: Vec::new(),
            trace: Vec::new(),
            start: Instant::now(),
            now: 0,
            steps: BinaryHeap::new(),
            planned: Vec::new(),
            arrivals: BTreeMap::new(),
            random: seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1,
            losses: 0,
            keeps_majorities: false,
            changes: (0, 0),
            creators: Vec::new(),
        }
    }

    pub(super) fn are_connected(&self, a: usize, b: usize) -> bool {
        !self.partitioned.contains(&(a.min(b), a.max(b)))
    }

    /// Draws a number below `end` (xorshift).
    pub(super) fn draw(&mut self, end: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        (self.random >> 11) % end
    }

    pub(super) fn plan(&mut self, at: Time, step: Step) {
        let index = self.planned.len();
        self.steps.push(Reverse((at, index as u64, index)));
        self.planned.push(Some(step));
    }

    /// Plans a step after a random delay of at most `max_delay` milliseconds.
    pub(super) fn soon(&mut self, max_delay: u64, step: Step) {
        let at = self.now + self.draw(max_delay) + 1;
        self.plan(at, step);
    }

    pub(super) fn instant(&self) -> Instant {
        self.start + Duration::from_millis(self.now)
    }

    /// Adds a change to the trace.
    pub(super) fn note(&mut self, what: String) {
        let now = self.now;
        self.changes = (self.changes.0 + 1, now);
        self.trace.push(format!("{now:>7} {what}"));
    }

    pub(super) fn run_until(&mut self, end: Time) {
        while let Some(Reverse((at, _, index))) = self.steps.peek().copied() {
            if at > end {
                break;
            }
            self.steps.pop();
            self.now = at;
            if let Some(step) = self.planned[index].take() {
                self.step(step);
            }
        }
        self.now = end;
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Start(node) => self.start(node),
            Step::Stop(node) => self.stop(node),
            // If a node with an old version creates a cluster, other nodes with that version discard theirs.
            Step::Wipe(node)
                if self.keeps_majorities && (self.nodes[node].old || !self.can_lose(node)) => {}
            Step::Wipe(node) | Step::Reinstall(node) => {
                self.note(format!("{node} loses its disk"));
                self.stop(node);
                self.nodes[node].disk = Disk::Empty;
            }
            Step::Partition(pairs) => self.partition(pairs),
            Step::Configure(node, nodes, leader) => {
                self.note(format!("{node}: NODE_IPS {nodes:?}, LEADER_IP {leader:?}"));
                self.nodes[node].settings = configured(node, &nodes, leader);
            }
            Step::Write(node) => self.write(node),
            Step::Kick(node) => self.kick(node),
            Step::DetectDisconnect(node, other) if !self.are_connected(node, other) => {
                self.handle(node, BootstrapEvent::Disconnected(address(other)));
            }
            Step::Connect(node, process, other) => self.connect(node, process, other),
            Step::Deliver { to, process, event } if self.nodes[to].start_number == process => {
                self.handle(to, event);
            }
            Step::DeliverToMember {
                to,
                process,
                message,
            } if self.nodes[to].start_number == process => {
                self.handle_message(to, message);
            }
            Step::Timeout(node, process) if self.nodes[node].start_number == process => {
                self.handle(node, BootstrapEvent::Tick);
            }
            Step::Create(node, process) if self.nodes[node].start_number == process => {
                let server = self.create_cluster(node);
                self.creators.push((node, self.now));
                self.become_member(node, server);
            }
            Step::AddServer(node, process) if self.nodes[node].start_number == process => {
                self.add_server(node)
            }
            Step::Tick(node, process) if self.nodes[node].start_number == process => {
                self.tick_member(node)
            }
            _ => {}
        }
    }

    fn start(&mut self, node: usize) {
        if !matches!(self.nodes[node].process, Process::None) {
            return;
        }
        self.note(format!("{node} starts"));
        match self.nodes[node].disk.clone() {
            Disk::Member(server) => self.become_member(node, server),
            Disk::Joining => self.bootstrap(node, LocalFileState::Joining),
            Disk::Empty => self.bootstrap(node, LocalFileState::Missing),
        }
    }

    pub(super) fn bootstrap(&mut self, node: usize, file: LocalFileState) {
        let now = self.instant();
        let it = &mut self.nodes[node];
        it.start_number += 1;
        it.process = Process::Bootstrap(Box::new(Bootstrap::new(&it.settings, file, &[], now)));
        self.connect_all(node);
        self.handle(node, BootstrapEvent::Tick);
    }

    fn stop(&mut self, node: usize) {
        if !matches!(self.nodes[node].process, Process::None) {
            self.note(format!("{node} stops"));
        }
        self.nodes[node].process = Process::None;
        self.nodes[node].start_number += 1;
        self.disconnect_all(node);
    }

    fn partition(&mut self, pairs: BTreeSet<(usize, usize)>) {
        self.note(format!("no connection between {pairs:?}"));
        self.partitioned = pairs.clone();
        for (a, b) in pairs {
            for (node, other) in [(a, b), (b, a)] {
                let at = self.now + 2_000 + self.draw(2_000);
                self.plan(at, Step::DetectDisconnect(node, other));
            }
        }
    }

    fn disconnect_all(&mut self, node: usize) {
        for other in 0..self.nodes.len() {
            self.send(node, other, BootstrapEvent::Disconnected(address(node)));
        }
    }

    fn connect_all(&mut self, node: usize) {
        let process = self.nodes[node].start_number;
        for other in self.others(node) {
            self.soon(50, Step::Connect(node, process, other));
        }
    }

    /// Returns the nodes that the settings name.
    pub(super) fn others(&self, node: usize) -> Vec<usize> {
        let named = |other: &usize| {
            let (address, settings) = (address(*other), &self.nodes[node].settings);
            settings.all.contains(&address) || settings.leader == Some(address)
        };
        let all = 0..self.nodes.len();
        all.filter(|other| *other != node && named(other)).collect()
    }

    /// Connects a node without a cluster to another node. Members have no connections in this simulation.
    fn connect(&mut self, node: usize, process: u64, other: usize) {
        if self.nodes[node].start_number != process
            || !matches!(self.nodes[node].process, Process::Bootstrap(_))
        {
            return;
        }
        let is_reachable = self.are_connected(node, other);
        if !is_reachable || matches!(self.nodes[other].process, Process::None) {
            let unreachable = BootstrapEvent::Unreachable {
                node: address(other),
                refused: is_reachable,
            };
            self.handle(node, unreachable);
            return self.soon(MAX_CONNECT_INTERVAL, Step::Connect(node, process, other));
        }
        self.handle(node, BootstrapEvent::Connected(address(other)));
        self.send_report(node, other);
        // A member replies with its hello. A node without a cluster makes a connection of its own.
        self.send_report(other, node);
    }

    /// Sends a node's report to another one.
    pub(super) fn send_report(&mut self, node: usize, other: usize) {
        let report = match &self.nodes[node].process {
            Process::None => return,
            Process::Bootstrap(bootstrap) => bootstrap.report(),
            Process::Member(member) => member.report(),
        };
        let event = BootstrapEvent::Reported {
            node: address(node),
            report,
            incoming: true,
        };
        self.send(node, other, event);
    }

    /// Returns when a message arrives that is sent now. Messages stay in order, and some are late.
    pub(super) fn arrival(&mut self, from: usize, to: usize) -> Time {
        let delay = match self.losses > 0 && self.draw(20) == 0 {
            true => self.draw(3_000) + 1,
            false => self.draw(100) + 1,
        };
        let last = self.arrivals.get(&(from, to)).map_or(0, |last| last + 1);
        let at = (self.now + delay).max(last);
        self.arrivals.insert((from, to), at);
        at
    }

    pub(super) fn is_lost(&mut self) -> bool {
        self.losses > 0 && self.draw(100) < self.losses
    }

    fn send(&mut self, from: usize, to: usize, event: BootstrapEvent) {
        let is_bootstrapping = matches!(self.nodes[to].process, Process::Bootstrap(_));
        if from == to || !is_bootstrapping || !self.are_connected(from, to) {
            return;
        }
        // A message is lost with its connection.
        let event = match self.is_lost() {
            true => BootstrapEvent::Disconnected(address(from)),
            false => event,
        };
        let at = self.arrival(from, to);
        let process = self.nodes[to].start_number;
        self.plan(at, Step::Deliver { to, process, event });
    }

    fn handle(&mut self, node: usize, event: BootstrapEvent) {
        let now = self.instant();
        let reconnect = match event {
            BootstrapEvent::Disconnected(other) => {
                (0..self.nodes.len()).find(|n| address(*n) == other)
            }
            _ => None,
        };
        let it = &mut self.nodes[node];
        let process = it.start_number;
        if let Process::Bootstrap(bootstrap) = &mut it.process {
            let before =
                matches!(event, BootstrapEvent::Tick).then(|| bootstrap.decision().clone());
            let update = bootstrap.handle(event, now);
            let tick = bootstrap.next_tick(now);
            // The first decision is not reported as an update, and has to be carried out, too.
            let decision = update.decision.or(before);
            if let Some(at) = tick {
                let at = at.duration_since(self.start).as_millis() as Time + 1;
                self.plan(at, Step::Timeout(node, process));
            }
            if update.report.is_some() {
                for other in 0..self.nodes.len() {
                    self.send_report(node, other);
                }
            }
            match decision {
                Some(Decision::CreateCluster) => self.soon(50, Step::Create(node, process)),
                Some(Decision::Join { .. }) => self.soon(200, Step::AddServer(node, process)),
                _ => {}
            }
        }
        if let Some(other) = reconnect {
            self.soon(50, Step::Connect(node, process, other));
        }
    }

    fn add_server(&mut self, node: usize) {
        let Process::Bootstrap(bootstrap) = &self.nodes[node].process else {
            return;
        };
        let Decision::Join { cluster, .. } = bootstrap.decision().clone() else {
            return;
        };
        let known = self.clusters.keys().copied().collect::<Vec<_>>();
        let wanted = known
            .into_iter()
            .filter(|id| cluster.is_none_or(|cluster| cluster == *id));
        let server = wanted.filter_map(|id| self.add(node, id)).next();
        match server {
            Some(server) => self.become_member(node, server),
            None => {
                let process = self.nodes[node].start_number;
                self.soon(1_000, Step::AddServer(node, process));
            }
        }
    }

    /// Makes the node a member, with new connections.
    pub(super) fn become_member(&mut self, node: usize, server: Server) {
        self.note(format!(
            "{node} is a member of {}",
            server.cluster.as_u128()
        ));
        let (foreign, now) = (self.foreign_servers(node, server.cluster), self.instant());
        let it = &mut self.nodes[node];
        let mut member = Member::new(&it.settings, &server);
        for (other, cluster, connected) in foreign {
            member.add_reply(other, cluster, connected, now);
        }
        it.process = Process::Member(Box::new(member));
        it.disk = Disk::Member(server);
        it.start_number += 1;
        let process = it.start_number;
        self.disconnect_all(node);
        self.plan(self.now, Step::Tick(node, process));
    }

    /// Returns the cluster of each node, or `None` if it is not a member.
    pub(super) fn members(&self) -> Vec<Option<Uuid>> {
        let cluster = |node: &Node| match (&node.process, &node.disk) {
            (Process::Member(_), Disk::Member(server)) => Some(server.cluster),
            _ => None,
        };
        self.nodes.iter().map(cluster).collect()
    }
}
