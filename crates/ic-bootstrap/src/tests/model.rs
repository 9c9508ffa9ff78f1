//! The [`Bootstrap`] state machines of several nodes, with a network and a clock.
//!
//! A modelled member only reports its cluster and adds nodes. The simulator's `two-clusters` mixture tests how the real
//! member code handles a second cluster.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use uuid::Uuid;

use ovsdb_net::address::Host;

use crate::{
    Bootstrap, BootstrapEvent, ClusterData, ClusterNodes, Decision, LocalFileState, NodeReport,
    StandaloneData,
};

/// Milliseconds since the start.
pub(super) type Time = u64;

/// Maximum time between two connection attempts of a node without a cluster, in milliseconds.
const MAX_CONNECT_INTERVAL: Time = 500;

/// The database file on a node's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Disk {
    Empty,
    Joining,
    /// The file of a member. Clusters are numbered in the order of their creation.
    Member(usize),
}

enum Process {
    None,
    Bootstrap(Box<Bootstrap>),
    Member(usize),
}

pub(super) struct Node {
    settings: ClusterNodes,
    pub(super) disk: Disk,
    process: Process,
    /// The number of processes so far. Messages to an earlier one are lost.
    start_number: u64,
}

#[derive(Debug, Clone)]
pub(super) enum Step {
    Start(usize),
    Stop(usize),
    /// A connection attempt, which is repeated if it fails.
    Connect(usize, u64, usize),
    Deliver {
        to: usize,
        process: u64,
        event: Box<BootstrapEvent>,
    },
    Timeout(usize, u64),
    /// The new cluster's file has been written.
    Create(usize, u64),
    /// A leader adds the node.
    AddServer(usize, u64),
}

pub(super) struct Model {
    pub(super) nodes: Vec<Node>,
    /// Whether each cluster has a quorum, without which it adds no server.
    pub(super) quorums: Vec<bool>,
    pub(super) partitioned: BTreeSet<(usize, usize)>,
    start: Instant,
    now: Time,
    steps: BinaryHeap<Reverse<(Time, u64, usize)>>,
    planned: Vec<Option<Step>>,
    /// When the last message between two nodes arrives. Later ones arrive after it.
    arrivals: BTreeMap<(usize, usize), Time>,
    random: fastrand::Rng,
    /// The nodes that created clusters, with the times.
    pub(super) creators: Vec<(usize, Time)>,
}

fn address(node: usize) -> Host {
    Host::V4(Ipv4Addr::new(10, 0, 0, node as u8 + 1))
}

fn cluster_id(cluster: usize) -> Uuid {
    Uuid::from_u128(cluster as u128 + 1)
}

impl Model {
    /// Creates nodes that are not started. `leaders` contains the `LEADER_IP` of each.
    pub(super) fn new(leaders: &[Option<usize>], seed: u64) -> Model {
        let node = |(own, leader): (usize, &Option<usize>)| Node {
            settings: ClusterNodes {
                own: address(own),
                all: (0..leaders.len()).map(address).collect(),
                leader: leader.map(address),
            },
            disk: Disk::Empty,
            process: Process::None,
            start_number: 0,
        };
        Model {
            nodes: leaders.iter().enumerate().map(node).collect(),
            quorums: Vec::new(),
            partitioned: BTreeSet::new(),
            start: Instant::now(),
            now: 0,
            steps: BinaryHeap::new(),
            planned: Vec::new(),
            arrivals: BTreeMap::new(),
            random: fastrand::Rng::with_seed(seed),
            creators: Vec::new(),
        }
    }

    pub(super) fn are_connected(&self, a: usize, b: usize) -> bool {
        !self.partitioned.contains(&(a.min(b), a.max(b)))
    }

    pub(super) fn plan(&mut self, at: Time, step: Step) {
        let index = self.planned.len();
        self.steps.push(Reverse((at, index as u64, index)));
        self.planned.push(Some(step));
    }

    /// Plans a step after a random delay of at most `max_delay` milliseconds.
    fn soon(&mut self, max_delay: u64, step: Step) {
        let at = self.now + self.random.u64(1..=max_delay);
        self.plan(at, step);
    }

    fn instant(&self) -> Instant {
        self.start + Duration::from_millis(self.now)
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
            Step::Connect(node, process, other) => self.connect(node, process, other),
            Step::Deliver { to, process, event } if self.nodes[to].start_number == process => {
                self.handle(to, *event);
            }
            Step::Timeout(node, process) if self.nodes[node].start_number == process => {
                self.handle(node, BootstrapEvent::Tick);
            }
            Step::Create(node, process) if self.nodes[node].start_number == process => {
                let cluster = self.create_member_file(node, true);
                self.creators.push((node, self.now));
                self.become_member(node, cluster);
            }
            Step::AddServer(node, process) if self.nodes[node].start_number == process => {
                self.add_server(node)
            }
            _ => {}
        }
    }

    fn start(&mut self, node: usize) {
        if !matches!(self.nodes[node].process, Process::None) {
            return;
        }
        match self.nodes[node].disk {
            Disk::Member(cluster) => self.become_member(node, cluster),
            Disk::Joining => self.bootstrap(node, LocalFileState::Joining),
            Disk::Empty => self.bootstrap(node, LocalFileState::Missing),
        }
    }

    fn bootstrap(&mut self, node: usize, file: LocalFileState) {
        let now = self.instant();
        let it = &mut self.nodes[node];
        it.start_number += 1;
        it.process = Process::Bootstrap(Box::new(Bootstrap::new(
            &it.settings,
            file,
            StandaloneData::None,
            &[],
            now,
        )));
        self.connect_all(node);
        self.handle(node, BootstrapEvent::Tick);
    }

    fn stop(&mut self, node: usize) {
        self.nodes[node].process = Process::None;
        self.nodes[node].start_number += 1;
        self.disconnect_all(node);
    }

    fn disconnect_all(&mut self, node: usize) {
        for other in 0..self.nodes.len() {
            self.send(node, other, BootstrapEvent::Disconnected(address(node)));
        }
    }

    fn connect_all(&mut self, node: usize) {
        let process = self.nodes[node].start_number;
        for other in (0..self.nodes.len()).filter(|other| *other != node) {
            self.soon(50, Step::Connect(node, process, other));
        }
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
    fn send_report(&mut self, node: usize, other: usize) {
        let report = match &self.nodes[node].process {
            Process::None => return,
            Process::Bootstrap(bootstrap) => bootstrap.report(),
            Process::Member(cluster) => {
                let (id, has_leader) = (cluster_id(*cluster), self.quorums[*cluster]);
                NodeReport::member(
                    id,
                    ClusterData::GeneratedSwitches,
                    has_leader,
                    BTreeSet::new(),
                )
            }
        };
        let event = BootstrapEvent::Reported {
            node: address(node),
            report,
            incoming: true,
        };
        self.send(node, other, event);
    }

    /// Returns when a message arrives that is sent now. Messages stay in order.
    fn arrival(&mut self, from: usize, to: usize) -> Time {
        let delay = self.random.u64(1..=100);
        let last = self.arrivals.get(&(from, to)).map_or(0, |last| last + 1);
        let at = (self.now + delay).max(last);
        self.arrivals.insert((from, to), at);
        at
    }

    fn send(&mut self, from: usize, to: usize, event: BootstrapEvent) {
        let is_bootstrapping = matches!(self.nodes[to].process, Process::Bootstrap(_));
        if from == to || !is_bootstrapping || !self.are_connected(from, to) {
            return;
        }
        let at = self.arrival(from, to);
        let process = self.nodes[to].start_number;
        let event = Box::new(event);
        self.plan(at, Step::Deliver { to, process, event });
    }

    fn handle(&mut self, node: usize, event: BootstrapEvent) {
        let now = self.instant();
        let reconnect = match &event {
            BootstrapEvent::Disconnected(other) => {
                (0..self.nodes.len()).find(|n| address(*n) == *other)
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
        let Decision::Join {
            cluster: wanted, ..
        } = *bootstrap.decision()
        else {
            return;
        };
        let members = self.members().into_iter().enumerate();
        let reachable = members.filter(|(other, _)| self.are_connected(node, *other));
        let adding = reachable
            .filter_map(|(_, cluster)| cluster)
            .find(|cluster| {
                self.quorums[*cluster] && wanted.is_none_or(|wanted| wanted == cluster_id(*cluster))
            });
        match adding {
            Some(cluster) => self.become_member(node, cluster),
            None => {
                let process = self.nodes[node].start_number;
                self.soon(1_000, Step::AddServer(node, process));
            }
        }
    }

    /// Creates a cluster with its only file on a node, and returns its number.
    pub(super) fn create_member_file(&mut self, node: usize, has_quorum: bool) -> usize {
        let cluster = self.quorums.len();
        self.quorums.push(has_quorum);
        self.nodes[node].disk = Disk::Member(cluster);
        cluster
    }

    /// Makes the node a member, with new connections.
    fn become_member(&mut self, node: usize, cluster: usize) {
        let it = &mut self.nodes[node];
        it.process = Process::Member(cluster);
        it.disk = Disk::Member(cluster);
        it.start_number += 1;
        self.disconnect_all(node);
    }

    /// Returns the cluster of each node, or `None` if no member runs there.
    pub(super) fn members(&self) -> Vec<Option<usize>> {
        let cluster = |node: &Node| match node.process {
            Process::Member(cluster) => Some(cluster),
            _ => None,
        };
        self.nodes.iter().map(cluster).collect()
    }
}
