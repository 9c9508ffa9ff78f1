//! Checks that the nodes end up in one cluster, or wait for an administrator in exactly the cases where they are
//! required to.

use std::collections::BTreeSet;
use std::time::Duration;

use ovsdb::Uuid;
use tokio::time::Instant;

use super::Nodes;
use super::node::Node;
use super::rows::rows;

/// Maximum time until the nodes are at rest. A member remembers another cluster for a minute, and rejects clients for
/// up to a minute.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(180);
/// How long a state must last to count as the end. It is longer than a node takes to give way.
const REST_TIME: Duration = Duration::from_secs(10);
/// Maximum time until all members of one cluster have served a client, and have all rows.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The first row that is written after the last fault.
const FIRST_ROW: i64 = 1_000_000_000;

/// A state in which the nodes may stay.
#[derive(Debug, Clone, PartialEq, Eq)]
enum End {
    /// A cluster has the majority. The nodes that are not in it have data, and wait for an administrator.
    Majority { cluster: Uuid, waiting: Vec<usize> },
    /// Several clusters lack the majority, and all nodes report it.
    NoMajority,
    /// Most disks of a cluster are lost, and no other cluster has the majority. Only `cluster recover` helps.
    NoQuorum,
}

impl Nodes {
    pub(super) async fn check_end(&mut self) -> Result<(), String> {
        match self.wait_for_rest(false).await? {
            End::Majority { cluster, waiting } => {
                if waiting.is_empty() {
                    self.trace.count("scenarios that end as one cluster");
                } else {
                    self.trace
                        .count("scenarios that end as one cluster after cluster/join-other");
                    let (end, waiting) = (self.wait_for_rest(true).await?, Vec::new());
                    if end != (End::Majority { cluster, waiting }) {
                        return Err(format!("not one cluster after the decision: {end:?}"));
                    }
                }
                self.check_service(cluster).await?;
            }
            End::NoMajority => self.trace.count("scenarios that end without a majority"),
            End::NoQuorum => self.trace.count("scenarios that end without a quorum"),
        }
        if self.nodes.iter().any(|node| self.is_rightly_out(node)) {
            self.trace.count("removed nodes that stay out");
        }
        self.check_files()
    }

    /// Waits until a permitted state has lasted. With `decides`, an administrator tells waiting nodes to join.
    async fn wait_for_rest(&mut self, decides: bool) -> Result<End, String> {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        let mut last = (Err(String::new()), Instant::now());
        loop {
            self.maintain_until(Instant::now() + CHECK_INTERVAL).await;
            let end = self.judge();
            if let (true, Ok(End::Majority { waiting, .. })) = (decides, &end) {
                waiting.iter().for_each(|it| self.nodes[*it].join_other());
            }
            if end != last.0 {
                self.trace.note(format_args!("the nodes: {end:?}"));
                last = (end, Instant::now());
            } else if end.is_ok() && last.1.elapsed() >= REST_TIME {
                return end;
            }
            if Instant::now() > deadline {
                let (Err(state) | Ok(state)) = last.0.map(|end| format!("{end:?} is not stable"));
                return Err(format!("not at rest after the last fault: {state}"));
            }
        }
    }

    fn in_service(&self) -> impl Iterator<Item = &Node> {
        let nodes = self.nodes.iter().filter(|node| !node.is_retired());
        nodes.filter(|node| !self.is_rightly_out(node))
    }

    /// Returns whether a removed node stays out, and no member has it in `NODE_IPS`.
    fn is_rightly_out(&self, node: &Node) -> bool {
        let mut members = self.nodes.iter().filter(|other| other.member().is_some());
        node.stays_out() && !members.any(|other| other.listed_nodes().contains(&node.number))
    }

    /// Returns the present state, or why the nodes may not stay in it.
    fn judge(&self) -> Result<End, String> {
        // The administrator's recovery overrules the majority.
        if let Some(cluster) = self.ledger.recovered_cluster() {
            return self.judge_majority(cluster);
        }
        let majorities = self.in_service().map(|node| self.majority_for(node));
        let majorities: Vec<_> = majorities.collect::<BTreeSet<_>>().into_iter().collect();
        if let [Some(cluster)] = majorities[..] {
            return if self.has_quorum(cluster) {
                self.judge_majority(cluster)
            } else {
                Ok(End::NoQuorum)
            };
        }
        let clusters: BTreeSet<Uuid> = self.in_service().filter_map(Node::cluster).collect();
        if clusters.iter().any(|cluster| !self.has_quorum(*cluster)) {
            return Ok(End::NoQuorum);
        }
        let is_silent = |node: &&Node| !node.needs_decision() && !node.is_connected_to_majority();
        match self.in_service().find(is_silent) {
            None if clusters.len() > 1 => Ok(End::NoMajority),
            None => Err("nodes wait for a decision without a second cluster".to_owned()),
            Some(node) => Err(format!(
                "no cluster has the majority, and node {} does not report it",
                node.number
            )),
        }
    }

    fn judge_majority(&self, cluster: Uuid) -> Result<End, String> {
        let mut waiting = Vec::new();
        for node in self.in_service() {
            let number = node.number;
            let Some(member) = node.member() else {
                return Err(format!("node {number} has no member"));
            };
            let serves = member.leadership().borrow().connected;
            // The members of a replaced cluster also keep a file without rows.
            let has_data = || {
                self.ledger.recovered_cluster().is_some()
                    || node.database_file().is_some_and(|it| !it.rows.is_empty())
            };
            let problem = match (node.cluster() == Some(cluster), node.needs_decision()) {
                (true, false) if serves => continue,
                (true, false) => "does not serve clients",
                (true, true) => "asks for a decision, but its cluster has the majority",
                (false, _) if serves => "serves clients of a cluster without the majority",
                (false, false) => "neither joins the majority nor asks for a decision",
                (false, true) if !has_data() => "asks for a decision, but has no data",
                (false, true) => {
                    waiting.push(number);
                    continue;
                }
            };
            return Err(format!("node {number} {problem}"));
        }
        Ok(End::Majority { cluster, waiting })
    }

    /// Returns whether most members of a cluster still run, by the log of each of them.
    fn has_quorum(&self, cluster: Uuid) -> bool {
        let running = self.in_service().filter_map(Node::raft);
        let running: Vec<_> = running
            .filter(|raft| raft.cluster_id() == Some(cluster))
            .collect();
        let servers: Vec<Uuid> = running.iter().map(|it| it.identity().server_id).collect();
        // A server that is being added knows no members yet.
        let mut lists = running.iter().map(|raft| raft.members());
        lists.all(|members| {
            let present = members.keys().filter(|server| servers.contains(server));
            members.is_empty() || present.count() * 2 > members.len()
        })
    }

    /// Writes a row at each node, and waits until each has all rows that the cluster has ever acknowledged.
    async fn check_service(&mut self, cluster: Uuid) -> Result<(), String> {
        let deadline = Instant::now() + WRITE_TIMEOUT;
        let mut unserved: Vec<usize> = self.in_service().map(|node| node.number).collect();
        let mut first = FIRST_ROW;
        loop {
            for node in &unserved {
                self.nodes[*node].write(first + *node as i64);
            }
            self.maintain_until(Instant::now() + 2 * CHECK_INTERVAL)
                .await;
            let acknowledged = self.ledger.acknowledged_by(cluster);
            unserved.retain(|node| !acknowledged.contains(&(first + *node as i64)));
            first += self.nodes.len() as i64;
            let lacks_rows = |node: &&Node| {
                let database = node.member().and_then(|it| it.database().cloned());
                database.is_none_or(|it| !rows(&it.committed().version).is_superset(&acknowledged))
            };
            let fault = match (unserved.first(), self.in_service().find(lacks_rows)) {
                (Some(node), _) => format!("node {node} acknowledges no transaction"),
                (None, Some(node)) => format!("node {} lacks acknowledged rows", node.number),
                (None, None) => return Ok(()),
            };
            if Instant::now() > deadline {
                return Err(fault);
            }
        }
    }

    /// Checks that each backup still has its rows, and that only the loss of disks has lost acknowledged rows.
    fn check_files(&self) -> Result<(), String> {
        let files = self.nodes.iter().filter_map(Node::database_file);
        let mut present: BTreeSet<i64> = files.flat_map(|file| file.rows).collect();
        for ((node, path), rows) in self.ledger.backups() {
            let found = self.nodes[node].read(&path).map(|file| file.rows);
            if found.as_ref() != Some(&rows) {
                let path = path.display();
                return Err(format!(
                    "{path} of node {node} had rows {rows:?}, and now has {found:?}"
                ));
            }
            present.extend(rows);
        }
        match self.ledger.vanished_row(&present) {
            Some(row) => Err(format!("row {row} was acknowledged, but is in no file")),
            None => Ok(()),
        }
    }
}
