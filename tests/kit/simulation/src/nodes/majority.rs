//! Checks that a connected majority that never lost its quorum keeps accepting writes, whatever the other nodes do.

use std::collections::BTreeSet;
use std::time::Duration;

use ovsdb::Uuid;
use tokio::time::Instant;

use super::ledger::Ledger;
use super::node::Node;

/// Time between two writes at each node.
const WRITE_INTERVAL: Duration = Duration::from_secs(1);
/// Number of writes in a row that may fail at a node. The leader can be one of the other nodes, so this allows for an
/// election.
const MAX_FAILED_WRITES: usize = 8;
/// The first row of these writes.
const FIRST_ROW: i64 = 2_000_000_000;

/// Nodes that no fault hits, and that are most members of their cluster.
pub(super) struct SteadyMajority {
    cluster: Uuid,
    /// Each node, with the rows that it was to write since the last one that it acknowledged.
    unacknowledged: Vec<(usize, Vec<i64>)>,
    next_row: i64,
    next_write: Instant,
}

impl SteadyMajority {
    /// Starts to watch the nodes of `side`. Returns `None` unless all of them serve the same cluster.
    pub(super) fn of(side: &[usize], nodes: &[Node]) -> Option<SteadyMajority> {
        let cluster = nodes[*side.first()?].cluster()?;
        let serves = |node: &Node| node.cluster() == Some(cluster) && node.serves_zones();
        side.iter()
            .all(|it| serves(&nodes[*it]))
            .then(|| SteadyMajority {
                cluster,
                unacknowledged: side.iter().map(|node| (*node, Vec::new())).collect(),
                next_row: FIRST_ROW,
                next_write: Instant::now(),
            })
    }

    /// Returns whether another node is still a member for one of these nodes.
    pub(super) fn has_member_on(&self, other: usize, nodes: &[Node]) -> bool {
        let mut side = self.unacknowledged.iter();
        side.any(|(node, _)| nodes[*node].server_on(other).is_some())
    }

    /// Writes a row at each node when it is time. Like `ovn-ic`, it does not use a node that reports itself as
    /// disconnected.
    pub(super) fn check(&mut self, nodes: &[Node], ledger: &Ledger) -> Result<(), String> {
        if Instant::now() < self.next_write {
            return Ok(());
        }
        self.next_write = Instant::now() + WRITE_INTERVAL;
        let acknowledged: BTreeSet<i64> = ledger.acknowledged_by(self.cluster);
        for (node, rows) in &mut self.unacknowledged {
            if rows.iter().any(|row| acknowledged.contains(row)) {
                rows.clear();
            }
            if rows.len() > MAX_FAILED_WRITES {
                return Err(format!(
                    "node {node} accepts no writes, although it is part of a connected majority"
                ));
            }
            if nodes[*node].serves_zones() {
                nodes[*node].write(self.next_row);
            }
            rows.push(self.next_row);
            self.next_row += 1;
        }
        Ok(())
    }
}
