//! Keeps the protection of a running database's transit switches and routers, which may be newer than the backup.

use std::collections::HashMap;

use anyhow::ensure;
use ic_guard::judge::protection::{self, KEY, TABLES};
use ic_protocol::external_ids::COLUMN;
use ovsdb_engine::Version;
use ovsdb_net::address::Address;
use serde_json::json;

use super::edits::Edits;
use crate::commands::named_rows::rows;
use crate::commands::preview::listed;

/// Returns `wanted` with the value of the key that each row of the same name has in `live`, the data of `server`.
///
/// # Errors
/// If `wanted` lacks a protected row. The server's own refusal would come too late for `--dry-run` and for
/// `cluster keep-this`, and an older server does not refuse at all.
pub fn keep(live: &Version, wanted: Version, server: &Address) -> anyhow::Result<Version> {
    let removed = protection::removed_between(live, &wanted);
    let mut reasons: Vec<String> = removed.iter().map(ToString::to_string).collect();
    reasons.sort();
    ensure!(
        reasons.is_empty(),
        "its data would delete protected rows at {server}: {}",
        listed(&reasons).join("; ")
    );
    let mut edits = Edits::default();
    for (table, _) in TABLES {
        let mut values: HashMap<String, String> = rows(live, table)
            .filter_map(|row| Some((row.text("name"), row.pairs(COLUMN).remove(KEY)?)))
            .collect();
        for row in rows(&wanted, table) {
            if let Some(value) = values.remove(&row.text("name")) {
                let mut ids = row.pairs(COLUMN);
                ids.insert(KEY.to_owned(), value);
                edits.set(
                    table,
                    row.uuid(),
                    COLUMN,
                    json!(["map", Vec::from_iter(ids)]),
                );
            }
        }
    }
    edits.apply(wanted)
}
