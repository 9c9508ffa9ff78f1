//! Builds the transaction that changes `external_ids` of a database's global row.
//!
//! The guard's rules, accepted findings and added nodes share this column.

use std::collections::BTreeMap;

use serde_json::{Value, json};

pub const COLUMN: &str = "external_ids";

pub type ExternalIds = BTreeMap<String, String>;

/// The new value of each changed key. `None` removes the key.
pub type IdChanges = BTreeMap<String, Option<String>>;

/// Returns the operations that apply `changes`. The first one is a `wait`, which fails unless the column still equals `seen`.
///
/// `seen` is `None` if the row does not exist, because `ovn-ic` creates it only since OVN 24.03.
pub fn write_operations(
    table: &str,
    seen: Option<&ExternalIds>,
    changes: &IdChanges,
    comment: &str,
) -> Vec<Value> {
    let row = seen.map(|ids| json!({COLUMN: ["map", Vec::from_iter(ids)]}));
    let write = match seen {
        None => json!({"op": "insert", "table": table, "row": {COLUMN: new_pairs(changes)}}),
        Some(_) => mutation(table, changes),
    };
    let wait = json!({"op": "wait", "table": table, "where": [], "columns": [COLUMN], "until": "==",
        "rows": row.as_slice(), "timeout": 0});
    vec![wait, write, json!({"op": "comment", "comment": comment})]
}

/// Returns the operation that applies `changes` to an existing row, for a write that does not depend on the other keys.
pub fn mutation(table: &str, changes: &IdChanges) -> Value {
    json!({"op": "mutate", "table": table, "where": [], "mutations": [
        [COLUMN, "delete", ["set", Vec::from_iter(changes.keys())]], [COLUMN, "insert", new_pairs(changes)]]})
}

fn new_pairs(changes: &IdChanges) -> Value {
    let pairs = changes.iter().filter(|(_, value)| value.is_some());
    json!(["map", Vec::from_iter(pairs)])
}

/// The key in `external_ids` of `IC_NB_Global` with the counter that the last roll call has asked for.
pub const ROLL_CALL_KEY: &str = "ovn-ic-db-roll-call";
