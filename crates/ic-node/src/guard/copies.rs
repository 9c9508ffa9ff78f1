//! Updates that involve both databases: restores a recreated database's rules from the other database, and removes a
//! renamed zone's former name from its rule.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ic_guard::judge::{global_table, has_never_had_rules, registered_zones};
use ic_guard::rules::{Rules, zone_key};
use ic_protocol::external_ids::write_operations;
use ovsdb_engine::Version;
use ovsdb_server::own_transaction;
use serde_json::json;

use super::Guard;

/// Timeout for a write. Without a quorum the write never completes, and is retried.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);

impl Guard {
    /// Links the guards of a node's two databases.
    pub(crate) fn pair(one: &Arc<Guard>, other: &Arc<Guard>) {
        let _ = one.sibling.set(Arc::downgrade(other));
        let _ = other.sibling.set(Arc::downgrade(one));
    }

    fn version(&self) -> Option<Version> {
        let database = self.service.upgrade()?.database(self.database)?;
        Some(database.committed().version.clone())
    }

    /// Returns the rules of the other database if this one has never had any. `None` otherwise.
    fn missing_rules(&self, version: &Version) -> Option<Arc<Rules>> {
        let sibling = self.sibling.get()?.upgrade();
        // A starting member first sees the older rules from its snapshot.
        let rules = sibling.filter(|it| it.loading_rules().is_none())?.rules();
        (!rules.stored().is_empty() && has_never_had_rules(version)).then_some(rules)
    }

    /// Returns the updated rules of renamed zones that are registered under the new name and no longer under the old.
    fn finished_renames(&self, version: &Version) -> Option<BTreeMap<String, String>> {
        let rules = self.rules_of(version);
        let mut renamed = rules
            .zones()
            .iter()
            .filter(|(_, it)| !it.former_names.is_empty())
            .peekable();
        renamed.peek()?;
        let other = self.sibling.get()?.upgrade()?.version()?;
        let mut registered = registered_zones(version);
        registered.extend(registered_zones(&other));
        let finished = renamed.filter_map(|(zone, old)| {
            let mut rule = old.clone();
            rule.former_names
                .retain(|it| registered.contains(it.as_str()));
            (registered.contains(zone.as_str()) && rule != *old)
                .then(|| (zone_key(zone), rule.to_value()))
        });
        Some(finished.collect())
    }

    /// Copies missing rules or finishes renames, if this server is the leader. Returns `None` if nothing was written.
    pub(super) async fn follow_sibling(&self) -> Option<()> {
        self.handle().filter(|database| database.leads())?;
        let version = self.version()?;
        let (pairs, why) = match self.missing_rules(&version) {
            Some(rules) => (
                rules.stored().clone(),
                "guard: copied the rules of the other database",
            ),
            None => (
                self.finished_renames(&version)?,
                "guard: a renamed zone no longer needs its former name",
            ),
        };
        if pairs.is_empty() {
            return None;
        }
        let id = global_table(version.schema())?;
        let table = &*version.schema().table(id).name;
        let column = version.schema().table(id).find("external_ids")?;
        let seen = version.table(id).rows().next().map(|row| {
            let ids = row.get(column).pairs().iter();
            ids.filter_map(|(k, v)| Some((k.as_str()?.into(), v.as_str()?.into())))
                .collect()
        });
        let changes = pairs.into_iter().map(|(k, v)| (k, Some(v))).collect();
        let mut params = write_operations(table, seen.as_ref(), &changes, why);
        params.insert(0, json!(self.database));
        let database = self.service.upgrade()?.database(self.database)?;
        let execute = own_transaction::execute(&database, &version, json!(params).to_string());
        let results = tokio::time::timeout(WRITE_TIMEOUT, execute)
            .await
            .ok()?
            .ok()?;
        (own_transaction::first_error(&results) == Ok(None))
            .then(|| tracing::info!(db = self.database, "{why}"))
    }
}
