//! Brings a cluster into a state, or waits for one.

use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use super::Cluster;
use super::status::{announced, error_in};
use crate::wait::{eventually, wait_for};
use crate::world::interconnect::Side;

/// Maximum number of leader restarts until the wanted node is the leader.
const MAX_ATTEMPTS: usize = 30;

impl Cluster {
    /// Makes a node the leader of the southbound database. Any other leader is made to transfer the leadership
    /// while the third node is down and cannot take it.
    ///
    /// # Errors
    /// If other nodes win all elections.
    pub fn make_leader(&mut self, node: usize) -> Result<()> {
        for _ in 0..MAX_ATTEMPTS {
            let leader = self.wait_for_leader(Side::Southbound, |_| true)?;
            if leader == node {
                return Ok(());
            }
            let mut others = (0..self.size()).filter(|other| ![node, leader].contains(other));
            let third = others.next().context("a third node")?;
            self.node_mut(third).stop()?;
            let leader = self.wait_for_leader(Side::Southbound, |_| true)?;
            if leader != node && self.node(leader).kind().is_ovsdb_server() {
                // If it were stopped, it would exit before it has voted for its successor.
                let transfer = ["cluster/failure-test", "transfer-leadership"];
                self.node(leader).control(Side::Southbound, &transfer)?;
            } else if leader != node {
                self.node_mut(leader).stop()?;
                self.start(leader)?;
            }
            self.start(third)?;
            self.wait_until_whole()?;
        }
        bail!("node {node} does not become the leader")
    }

    /// Inserts rows at the leader, each in its own transaction and all at once. If an election interrupts that, inserts
    /// them again, so the table needs a unique index that rejects the second copy.
    ///
    /// # Errors
    /// If the rows cannot be written.
    pub fn insert_unique(&self, side: Side, table: &str, rows: &[Value]) -> Result<()> {
        let mut attempts = 0;
        eventually(|| {
            attempts += 1;
            let mut client = self.client(self.wait_for_leader(side, |_| true)?, side)?;
            let requests = rows.iter().map(|row| {
                let insert = json!({"op": "insert", "table": table, "row": row});
                client.request("transact", json!([side.database(), insert]))
            });
            for id in requests.collect::<Result<Vec<_>, _>>()? {
                let reply = client.reply(&id)?;
                let results = reply["result"].as_array().context("results")?;
                let is_copy = attempts > 1 && reply["result"][1]["error"] == "constraint violation";
                ensure!(error_in(results).is_none() || is_copy, "{reply}");
            }
            Ok(())
        })
    }

    /// Sets the election timer of a database in milliseconds, and waits until all working members have it.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn set_election_timer(&self, side: Side, timer: u32) -> Result<()> {
        eventually(|| {
            let leader = self.wait_for_leader(side, |_| true)?;
            let current = self.status(leader, side)?.election_timer;
            if current != timer {
                // One command can at most double the timer.
                let next = timer.min(current * 2).to_string();
                self.nodes[leader].control(
                    side,
                    &["cluster/change-election-timer", side.database(), &next],
                )?;
            }
            for number in self.working() {
                let status = self.status(number, side)?;
                ensure!(status.election_timer == timer, "node {number}: {status:?}");
            }
            Ok(())
        })
    }

    /// Returns the working node that reports itself as the leader, or `None`. Of two such nodes, returns the one with
    /// the higher term.
    #[must_use]
    pub fn leader(&self, side: Side) -> Option<usize> {
        let leading = self.working().into_iter().filter_map(|number| {
            let status = self.status(number, side).ok()?;
            (status.role == "leader").then_some((status.term, number))
        });
        leading.max().map(|(_, number)| number)
    }

    /// Waits until a working node that `fits` is the leader, and returns it.
    ///
    /// # Errors
    /// If there is no such leader in time.
    pub fn wait_for_leader(&self, side: Side, fits: impl Fn(usize) -> bool) -> Result<usize> {
        let what = format!("a leader of {}", side.database());
        wait_for(&what, || {
            Ok(self.leader(side).filter(|number| fits(*number)))
        })
    }

    /// Waits until every working node is a connected member and follows the same leader, for both databases.
    ///
    /// # Errors
    /// If that takes too long. The error names the missing condition.
    pub fn wait_until_whole(&mut self) -> Result<()> {
        let mut last = String::new();
        let start = Instant::now();
        wait_for("a complete cluster", || {
            for node in &mut self.nodes {
                node.check_alive()?;
            }
            match Side::BOTH
                .iter()
                .try_for_each(|side| self.check_complete(*side))
            {
                Ok(()) => Ok(Some(())),
                Err(error) => {
                    last = format!("after {:?}: {error:#}", start.elapsed());
                    Ok(None)
                }
            }
        })
        .with_context(|| last.clone())
    }

    fn check_complete(&self, side: Side) -> Result<()> {
        let mut leaders = Vec::new();
        let mut terms = Vec::new();
        let working = self.working();
        for number in &working {
            let status = self.status(*number, side)?;
            let row = announced(&self.nodes[*number].socket(side), side)?;
            ensure!(
                status.status == "cluster member" && row.connected && status.leader != "unknown",
                "{} at node {number}: {row:?} {status:?}",
                side.database()
            );
            ensure!(
                status.servers.len() >= working.len(),
                "node {number} knows {} servers",
                status.servers.len()
            );
            if status.role == "leader" {
                leaders.push(*number);
            }
            terms.push(status.term);
        }
        terms.dedup();
        ensure!(
            leaders.len() == 1 && terms.len() == 1,
            "{}: leaders {leaders:?}, terms {terms:?}",
            side.database()
        );
        Ok(())
    }

    /// Waits until every working node has applied the entries that the leaders have applied now.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn wait_until_even(&self) -> Result<()> {
        for side in Side::BOTH {
            let index = |number: usize| {
                let row = announced(&self.nodes[number].socket(side), side);
                row.ok().and_then(|row| row.index)
            };
            let leader = self.wait_for_leader(side, |_| true)?;
            let goal = wait_for("the leader's index", || Ok(index(leader)))?;
            for number in self.working() {
                wait_for("a follower's index", || {
                    Ok((index(number) >= Some(goal)).then_some(()))
                })?;
            }
        }
        Ok(())
    }

    /// Waits until every working node has exactly `count` servers in its configuration, for both databases.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn wait_for_servers(&self, count: usize) -> Result<()> {
        let mut working = self.working().into_iter();
        working.try_for_each(|number| self.wait_for_servers_at(number, count))
    }

    /// Waits until one node has exactly `count` servers in its configuration, for both databases.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn wait_for_servers_at(&self, number: usize, count: usize) -> Result<()> {
        let what = format!("{count} servers in the configuration of node {number}");
        wait_for(&what, || {
            let right = Side::BOTH.iter().all(|side| {
                let status = self.status(number, *side);
                status.is_ok_and(|status| status.servers.len() == count)
            });
            Ok(right.then_some(()))
        })
    }
}
