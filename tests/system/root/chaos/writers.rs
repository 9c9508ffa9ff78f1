//! Clients that write to one database at each node, just before and after each step begins.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::{Client, Received};
use test_harness::cluster::status::error_in;
use test_harness::node::Node;
use test_harness::wait::{Wait, eventually};
use test_harness::world::Side;

use super::ledger::{Expected, Ledger};
use super::nodes::Nodes;

const KEY_PREFIX: &str = "write-";

/// Returns the operation that adds one key and deletes others.
pub fn mutation(side: Side, added: usize, deleted: &[usize]) -> Value {
    let name = |key: &usize| format!("{KEY_PREFIX}{key}");
    json!({"op": "mutate", "table": side.global_table(), "where": [], "mutations": [
        ["external_ids", "insert", ["map", [[name(&added), ""]]]],
        ["external_ids", "delete", ["set", Vec::from_iter(deleted.iter().map(name))]]]})
}

fn is_acknowledged(results: &[Value]) -> bool {
    error_in(results).is_none() && results.first().is_some_and(|it| it["count"] == 1)
}

pub struct Writers {
    side: Side,
    pub ledger: Ledger,
    /// The open sessions with their nodes.
    sessions: Vec<(usize, Client)>,
}

impl Writers {
    pub fn new(side: Side) -> Self {
        Self {
            side,
            ledger: Ledger::default(),
            sessions: Vec::new(),
        }
    }

    /// Opens two sessions at each node. A follower forwards the writes of one, and hands the other one over.
    pub fn connect(&mut self, nodes: &Nodes) -> Result<()> {
        for node in nodes.working() {
            let like_ovn = eventually(|| {
                let mut client = node.client(self.side)?;
                client.call("get_schema", json!(["_Server"]))?;
                let tables = json!({"Database": [{"columns": ["leader"]}]});
                client.call(
                    "monitor_cond",
                    json!(["_Server", ["monid", "_Server"], tables]),
                )?;
                Ok(client)
            })?;
            let clients = [like_ovn, node.client(self.side)?];
            self.sessions
                .extend(clients.map(|client| (node.number(), client)));
        }
        Ok(())
    }

    /// Sends a write on each session without waiting. Returns the node and the key of each.
    pub fn send(&mut self) -> Vec<(usize, usize)> {
        let mut sent = Vec::new();
        for (node, client) in &mut self.sessions {
            let key = self.ledger.new_key();
            let params = json!([self.side.database(), mutation(self.side, key, &[])]);
            let request = json!({"method": "transact", "params": params, "id": key});
            if client.send(&request).is_ok() {
                sent.push((*node, key));
            }
        }
        sent
    }

    /// Records the replies that have arrived, and gives up the other writes by closing the sessions.
    pub fn close(&mut self) -> Result<()> {
        for (_, mut client) in self.sessions.drain(..) {
            while let Received::Message(reply) = client.receive_within(Duration::from_millis(5))? {
                if reply["result"]
                    .as_array()
                    .is_some_and(|it| is_acknowledged(it))
                {
                    let key = serde_json::from_value(reply["id"].clone())?;
                    self.ledger.expect(key, Expected::Present);
                }
            }
        }
        Ok(())
    }

    /// Writes new keys at a node until one is acknowledged, and returns that one. The write also deletes old keys.
    pub fn write(&mut self, node: &Node, deleted: &[usize]) -> Result<usize> {
        let key = Wait::new("an acknowledged write").until_ok(|| {
            let key = self.ledger.new_key();
            let operations = [mutation(self.side, key, deleted)];
            let results = node
                .client(self.side)?
                .transact(self.side.database(), &operations)?;
            ensure!(is_acknowledged(&results), "{results:?}");
            Ok(key)
        })?;
        self.ledger.expect(key, Expected::Present);
        for key in deleted {
            self.ledger.expect(*key, Expected::Absent);
        }
        Ok(key)
    }

    /// Returns the keys at a node, once it has applied the write `last`.
    fn read(&self, node: &Node, last: usize) -> Result<BTreeSet<usize>> {
        let select = [json!({"op": "select", "table": self.side.global_table(), "where": []})];
        let key = |pair: &Value| pair[0].as_str()?.strip_prefix(KEY_PREFIX)?.parse().ok();
        eventually(|| {
            let results = node
                .client(self.side)?
                .transact(self.side.database(), &select)?;
            let pairs = results[0]["rows"][0]["external_ids"][1].as_array();
            let keys: BTreeSet<usize> = pairs.into_iter().flatten().filter_map(key).collect();
            ensure!(
                keys.contains(&last),
                "node {} lacks write {last}",
                node.number()
            );
            Ok(keys)
        })
    }

    /// Looks at a node of the majority for writes that were given up. Those that are missing must never appear.
    pub fn confirm_given_up(&mut self, node: &Node, keys: &[usize]) -> Result<()> {
        let last = self.write(node, &[])?;
        let found = self.read(node, last)?;
        for key in keys.iter().filter(|key| !found.contains(key)) {
            self.ledger.give_up(*key);
        }
        Ok(())
    }

    /// Checks that no write is lost at any node, and that none has returned.
    pub fn check(&mut self, nodes: &Nodes) -> Result<()> {
        let last = self.write(&nodes.all[0], &self.ledger.old_keys())?;
        let members: Result<Vec<_>> = nodes.working().map(|node| self.read(node, last)).collect();
        self.ledger.settle(&members?).context(self.side.database())
    }
}
