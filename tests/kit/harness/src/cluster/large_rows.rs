//! Southbound rows for large snapshots and large transactions.

use std::ops::Range;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::status::error_in;
use crate::client::Client;
use crate::world::interconnect::Side;

/// Size of a row in bytes.
pub const ROW: usize = 4 << 10;
/// Number of rows that one transaction of [`fill`] inserts.
const ROWS: usize = 250;

/// Returns inserts of rows with many values, as real rows have.
#[must_use]
pub fn inserts(numbers: Range<usize>) -> Vec<Value> {
    let value = "0123456789abcdef".repeat(8);
    let values = (0..ROW / (value.len() + 16)).map(|n| json!([format!("key-{n:04}"), value]));
    let values = json!(["map", values.collect::<Vec<_>>()]);
    let insert = |number: usize| {
        json!({"op": "insert", "table": "Datapath_Binding", "row": {
            "transit_switch": format!("large-{number}"), "tunnel_key": number + 1,
            "external_ids": values}})
    };
    numbers.map(insert).collect()
}

/// Inserts rows of this total size, numbered from 0. Returns their number.
///
/// # Errors
/// If a transaction fails.
pub fn fill(client: &mut Client, megabytes: usize) -> Result<usize> {
    let count = (megabytes << 20) / ROW;
    for first in (0..count).step_by(ROWS) {
        let rows = inserts(first..count.min(first + ROWS));
        let results = client.transact(Side::Southbound.database(), &rows)?;
        ensure!(error_in(&results).is_none(), "{:?}", results.last());
    }
    Ok(count)
}
