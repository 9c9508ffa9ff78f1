//! Reads and changes the acceptances in the southbound database.

use std::time::Duration;

use anyhow::{Context, bail};
use ic_schemas::IcDatabase;
use ic_view::acceptance::KEY_PREFIX;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::client::view_query::ViewQuery;
use crate::client::{LeaderRequirement, ServerConnection, TransactionOutcome, read_results};

const TABLE: &str = "IC_SB_Global";
const COLUMN: &str = "external_ids";
/// Maximum number of attempts. An attempt fails if another client changes the column at the same time.
const MAX_ATTEMPTS: usize = 20;
/// Pause between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The key of a finding, and the value of its acceptance: `None` to remove it.
pub type Change = (String, Option<String>);

/// Makes the change that `decide` returns for the keys of the stored acceptances. Returns the key of the change.
///
/// # Errors
/// If `decide` fails, or if the change cannot be made.
pub async fn change(
    query: &ViewQuery,
    decide: impl Fn(&[&str]) -> anyhow::Result<Change>,
) -> anyhow::Result<String> {
    let database = IcDatabase::Southbound;
    let (servers, requirement) = (query.servers.of(database), LeaderRequirement::Leader);
    let server = ServerConnection::find(servers, database.database(), requirement, query.limit);
    let mut server = server.await.context("nothing was changed")?;
    for _ in 0..MAX_ATTEMPTS {
        let select = json!({"op": "select", "table": TABLE, "where": [], "columns": [COLUMN]});
        let found = server.transact(vec![select], query.limit).await;
        let found = found.context("nothing was changed")?;
        let rows = found.first().map_or(&Value::Null, |result| &result["rows"]);
        let change = decide(&keys(rows))?;
        let results = server.transact(operations(rows, &change), query.limit);
        let unknown = "outcome unknown: run ovn-ic-db doctor to see it";
        match read_results(&results.await.context(unknown)?, 1) {
            TransactionOutcome::Done => return Ok(change.0),
            TransactionOutcome::Changed => sleep(RETRY_INTERVAL).await,
            TransactionOutcome::Rejected(why) => {
                bail!("nothing was changed: {}: {why}", server.remote)
            }
        }
    }
    bail!("nothing was changed: concurrent writes on every attempt")
}

/// Returns the keys of the accepted findings in the selected rows.
fn keys(rows: &Value) -> Vec<&str> {
    let pairs = rows[0][COLUMN][1].as_array().into_iter().flatten();
    let keys = pairs.filter_map(|pair| pair[0].as_str()?.strip_prefix(KEY_PREFIX));
    keys.collect()
}

/// Returns the operations of a change. The first one fails if the rows are not the selected ones any more.
fn operations(rows: &Value, (key, value): &Change) -> Vec<Value> {
    let key = format!("{KEY_PREFIX}{key}");
    let mut operations = vec![json!({
        "op": "wait", "timeout": 0, "table": TABLE, "where": [], "columns": [COLUMN], "until": "==", "rows": rows
    })];
    // The first `ovn-ic` of OVN 24.03 or later creates the row. Older ones never do.
    if rows[0].is_null() {
        operations.push(json!({"op": "insert", "table": TABLE, "row": {}}));
    }
    let mut mutations = vec![json!([COLUMN, "delete", ["set", [key]]])];
    if let Some(value) = value {
        mutations.push(json!([COLUMN, "insert", ["map", [[key, value]]]]));
    }
    operations.extend([
        json!({"op": "mutate", "table": TABLE, "where": [], "mutations": mutations}),
        json!({"op": "comment", "comment": "ovn-ic-db doctor"}),
        json!({"op": "commit", "durable": true}),
    ]);
    operations
}
