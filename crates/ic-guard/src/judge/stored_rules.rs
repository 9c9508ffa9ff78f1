//! Reads the rules from a database version.

use std::collections::BTreeSet;
use std::sync::Arc;

use ovsdb::{Atom, Datum, Schema, TableId};
use ovsdb_engine::{Row, Version};

use super::cells::Cells;
use crate::mark::EMPTIED_KEY;
use crate::rules::{KEY_PREFIX, Rules};

/// Number of `external_ids` values whose parsed rules are cached, because the writer and the readers can be at
/// different versions. The oldest is dropped.
const MAX_CACHED: usize = 3;

/// The pairs of a map, which versions share as long as it is unchanged.
type Pairs = Arc<[(Atom, Atom)]>;

/// Returns the table whose row has the rules.
pub fn global_table(schema: &Schema) -> Option<TableId> {
    schema
        .find("IC_SB_Global")
        .or_else(|| schema.find("IC_NB_Global"))
}

fn global_row(version: &Version) -> Option<(TableId, Cells<'_>)> {
    let table = global_table(version.schema())?;
    let row = version.table(table).rows().next()?;
    Some((table, Cells::new(version, table, row)))
}

/// Returns whether a database has no rules, and none were removed from it.
pub fn has_never_had_rules(version: &Version) -> bool {
    global_row(version).is_none_or(|(_, row)| {
        let mut keys = row.value("external_ids").keys().filter_map(Atom::as_str);
        !keys.any(|key| key.starts_with(KEY_PREFIX) || key == EMPTIED_KEY)
    })
}

/// Returns the global row with [`EMPTIED_KEY`] set or removed to match changed rules, or `None` if it already matches.
pub(super) fn mark_if_emptied(version: &Version, rules: &Rules) -> Option<(TableId, Row)> {
    let (table, row) = global_row(version)?;
    let value = rules.stored().is_empty().then_some("true");
    Some((table, row.with_key(EMPTIED_KEY, value)?))
}

/// Returns the names of the zones in a southbound database.
pub fn registered_zones(version: &Version) -> BTreeSet<&str> {
    let zones = Cells::all(version, "Availability_Zone");
    zones.map(|zone| zone.text("name")).collect()
}

/// Parses the rules once for each value of `external_ids`.
#[derive(Debug, Default)]
pub struct RulesCache {
    none: Arc<Rules>,
    /// The newest first.
    recent: Vec<(Pairs, Arc<Rules>)>,
}

impl RulesCache {
    /// Returns the rules in a version.
    pub fn rules_of(&mut self, version: &Version) -> Arc<Rules> {
        let keys = global_row(version).map(|(_, row)| row.value("external_ids"));
        let Some(Datum::Map(pairs)) = keys else {
            return Arc::clone(&self.none);
        };
        if let Some((_, rules)) = self.recent.iter().find(|it| Arc::ptr_eq(&it.0, pairs)) {
            return Arc::clone(rules);
        }
        let texts = pairs.iter().filter_map(|(k, v)| k.as_str().zip(v.as_str()));
        let latest = self.recent.first().map_or(&self.none, |it| &it.1);
        let parsed = latest.reparse(texts);
        // The map also changes for other keys. Reuse the `Arc` of equal rules, so that they compare by pointer.
        let known = self
            .recent
            .iter()
            .map(|it| &it.1)
            .chain([&self.none])
            .find(|known| ***known == parsed)
            .cloned();
        let rules = known.unwrap_or_else(|| Arc::new(parsed));
        self.recent.truncate(MAX_CACHED - 1);
        self.recent
            .insert(0, (Arc::clone(pairs), Arc::clone(&rules)));
        rules
    }
}
