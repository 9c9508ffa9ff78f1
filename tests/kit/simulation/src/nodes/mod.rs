//! Plays a scenario with whole nodes, among which a second cluster can arise.
//!
//! A node runs [`ic_node::member::ClusterMember`] for the northbound database, as `ovn-ic-db run` does. So it is the
//! real code that creates or joins a cluster, detects a second one, and discards its own.

mod end;
mod host;
mod ledger;
mod majority;
mod node;
mod process;
mod rows;
mod watched_disk;

use std::sync::Arc;
use std::time::Duration;

use ic_schemas::IcDatabase;
use tokio::time::{Instant, sleep_until};

use self::ledger::Ledger;
use self::majority::SteadyMajority;
use self::node::Node;
use self::process::Variables;
use self::watched_disk::CrashAtBackup;
use crate::draws::draws;
use crate::network::{Observer, SimulatedNetwork};
use crate::scenario::{Action, Scenario};
use crate::trace::Trace;

/// The database with transit switches, which the node generates and which do not count as data.
const DATABASE: IcDatabase = IcDatabase::Northbound;
/// Time between two calls of [`Nodes::maintain`].
const TICK_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum delay of a node's first start, in milliseconds.
const MAX_START_DELAY: u64 = 8_000;

struct Nodes {
    nodes: Vec<Node>,
    network: SimulatedNetwork,
    ledger: Arc<Ledger>,
    trace: Trace,
    /// When all faults of the network so far have ended.
    faults_end: Instant,
    majority: Option<SteadyMajority>,
}

/// Plays a scenario, waits until its faults have ended, and checks how it ends.
pub async fn play(scenario: &Scenario, trace: Trace) {
    let mut nodes = Nodes::new(scenario, trace.clone());
    let begun = Instant::now();
    for step in &scenario.steps {
        let at = begun + Duration::from_millis(step.at);
        nodes.maintain_until(at).await;
        if trace.has_fault() {
            return;
        }
        trace.note(format_args!("STEP: {}", step.action));
        nodes.run_action(&step.action);
    }
    let starts = nodes.nodes.iter().filter_map(Node::next_start);
    let faults_end = starts.fold(nodes.faults_end, Instant::max);
    nodes.maintain_until(faults_end).await;
    trace.note("ALL FAULTS HAVE ENDED");
    if let Err(fault) = nodes.check_end().await {
        trace.fault(fault);
    }
}

impl Nodes {
    fn new(scenario: &Scenario, trace: Trace) -> Nodes {
        let network = SimulatedNetwork::new(scenario.seed, Arc::new(trace.clone()));
        network.set_max_delay(scenario.network);
        let ledger = Arc::new(Ledger::new(trace.clone()));
        let node = |number: usize| {
            let variables = Variables {
                nodes: (0..scenario.members).collect(),
                leader: scenario
                    .bootstrap
                    .and_then(|leader_ip| leader_ip.of(number)),
                election_timer: scenario.election_timer,
            };
            let mut node = Node::new(scenario, number, variables, ledger.clone(), trace.clone());
            let delay = draws(scenario.seed, &[number as u64, 1]).below(MAX_START_DELAY);
            node.start_after(Duration::from_millis(delay));
            node
        };
        Nodes {
            nodes: (0..scenario.members).map(node).collect(),
            network,
            ledger,
            trace,
            faults_end: Instant::now(),
            majority: None,
        }
    }

    async fn maintain_until(&mut self, at: Instant) {
        while Instant::now() < at {
            self.maintain();
            sleep_until(at.min(Instant::now() + TICK_INTERVAL)).await;
        }
    }

    /// Starts the processes that are due, and records which cluster has the majority of the nodes.
    fn maintain(&mut self) {
        for node in &mut self.nodes {
            node.maintain(&self.network);
        }
        if let Some(majority) = &mut self.majority
            && let Err(fault) = majority.check(&self.nodes, &self.ledger)
        {
            self.trace.fault(fault);
            self.majority = None;
        }
        for node in &self.nodes {
            if let Some(cluster) = self.majority_for(node) {
                self.ledger.has_majority(node.number, cluster);
            }
            if node.member().is_some() {
                let listed = node.listed_nodes().iter().filter(|it| **it != node.number);
                listed.for_each(|other| self.ledger.is_listed(*other));
            }
            if node.leads_with_old_copy() {
                let number = node.number;
                self.trace
                    .fault(format!("node {number} elects itself with an old file"));
            }
            if node.is_connected_to_majority() {
                self.ledger.is_connected_to_majority(node.number);
            }
        }
    }

    /// Returns the cluster whose servers run on most nodes of a node's `NODE_IPS`, connected or not.
    fn majority_for(&self, node: &Node) -> Option<ovsdb::Uuid> {
        let listed = node.listed_nodes();
        let clusters = || listed.iter().filter_map(|it| self.nodes[*it].cluster());
        clusters().find(|cluster| clusters().filter(|it| it == cluster).count() * 2 > listed.len())
    }

    fn run_action(&mut self, action: &Action) {
        let milliseconds = Duration::from_millis;
        match *action {
            Action::Write { member, number, .. } => self.nodes[member].write(number),
            Action::Crash {
                member,
                power,
                down,
                ..
            } => {
                self.nodes[member].crash(power);
                self.nodes[member].start_after(milliseconds(down));
            }
            Action::CrashAtBackup {
                member,
                power,
                after,
            } => self.nodes[member].plan_crash(CrashAtBackup { power, after }),
            Action::Restart { member, down } => {
                self.nodes[member].stop();
                self.nodes[member].start_after(milliseconds(down));
            }
            Action::Retire { member } => self.nodes[member].retire(),
            Action::Recover { member } => self.recover(member),
            Action::SaveFile { member } => self.nodes[member].save_file(),
            Action::PutBackSavedFile { member } => self.nodes[member].put_back_saved_file(),
            Action::MakeStandalone { member } => self.nodes[member].make_standalone(),
            Action::MustServe { ref side } => {
                self.majority = SteadyMajority::of(side, &self.nodes);
                if self.majority.is_some() {
                    self.trace.count("majorities that must keep serving");
                }
            }
            Action::PutBackFirstFile { member } => self.nodes[member].put_back_first_file(),
            Action::Wipe { member } => self.nodes[member].wipe(),
            Action::Configure {
                member,
                ref nodes,
                leader,
            } => self.nodes[member].configure(nodes.clone(), leader),
            Action::Block { from, to, time } => self.block(from, to, milliseconds(time)),
            Action::Isolate { member, time } => self.partition(&[member], milliseconds(time)),
            Action::Partition { ref side, time } => self.partition(side, milliseconds(time)),
            Action::Reset { member } => self.network.reset(member),
            Action::Compact { member } => self.nodes[member].compact(),
            Action::Kick { member, by } => self.nodes[by].kick(member),
            _ => self.trace.note("skipped"),
        }
    }

    /// A recovery on a member is decisive, so the command refuses it while a majority serves.
    fn recover(&mut self, node: usize) {
        let majority = self.majority.as_ref();
        if majority.is_some_and(|it| it.has_member_on(node, &self.nodes)) {
            return self.trace.note("skipped");
        }
        match (self.nodes[node].recover(), majority) {
            (Some(cluster), None) => {
                self.trace.count("recovered clusters");
                self.ledger.recovered(cluster);
            }
            (Some(_), Some(_)) => self.trace.count("recoveries on removed nodes"),
            (None, _) => {}
        }
    }

    fn partition(&mut self, side: &[usize], time: Duration) {
        for other in (0..self.nodes.len()).filter(|other| !side.contains(other)) {
            for node in side {
                self.block(*node, other, time);
                self.block(other, *node, time);
            }
        }
    }

    fn block(&mut self, from: usize, to: usize, time: Duration) {
        self.faults_end = self.faults_end.max(Instant::now() + time);
        self.network.block(from, to, time);
    }
}

impl Observer for Trace {
    fn sent(&self, _: u64, from: usize, to: usize, bytes: &[u8]) {
        let text = String::from_utf8_lossy(bytes);
        self.note(format_args!("{from} > {to} {text:.500}"));
    }
}
