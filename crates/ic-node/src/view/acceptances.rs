//! Writes the changes of acceptances that the observer asks for, such as the removal of those that have ended.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ic_observer::AcceptanceChange;
use ic_schemas::IcDatabase;
use ic_view::acceptance::KEY_PREFIX;
use ovsdb_server::own_transaction;
use ovsdb_util::panics;
use serde_json::{Value, json};

use crate::observed_server::ObservedServer;

/// Pause between two writes, and the timeout of each. The next pass repeats what a write has not changed.
const INTERVAL: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct AcceptanceWriter {
    last: Option<Instant>,
}

impl AcceptanceWriter {
    /// Starts a write if this server is the southbound leader. Must be called in a runtime.
    pub fn write(&mut self, server: &Arc<ObservedServer>, changes: &[AcceptanceChange]) {
        let name = IcDatabase::Southbound.database();
        if changes.is_empty()
            || self.last.is_some_and(|it| it.elapsed() < INTERVAL)
            || !server.databases.get(name).is_some_and(|it| it.leads())
        {
            return;
        }
        let Some(database) = server.service.database(name) else {
            return;
        };
        self.last = Some(Instant::now());
        let comment = json!({"op": "comment", "comment": "ovn-ic-db: update acceptances"});
        let params = [json!(name), comment].into_iter();
        let params = Value::from_iter(params.chain(changes.iter().map(operation)));
        tokio::spawn(panics::contain(async move {
            let version = database.committed().version.clone();
            let execute = own_transaction::execute(&database, &version, params.to_string());
            let _ = tokio::time::timeout(INTERVAL, execute).await;
        }));
    }
}

/// Returns an operation that has no effect if an operator has accepted the finding again meanwhile.
fn operation(change: &AcceptanceChange) -> Value {
    let pair = |value: &String| json!(["map", [[format!("{KEY_PREFIX}{}", change.key), value]]]);
    let mut mutations = vec![json!(["external_ids", "delete", pair(&change.old)])];
    if let Some(new) = &change.new {
        mutations.push(json!(["external_ids", "insert", pair(new)]));
    }
    json!({
        "op": "mutate",
        "table": "IC_SB_Global",
        "where": [["external_ids", "includes", pair(&change.old)]],
        "mutations": mutations,
    })
}
