//! The rules in a version of a database.

use std::sync::Arc;

use ovsdb::{Atom, Datum, Schema, TableId};
use ovsdb_engine::Version;

use super::cells::Cells;
use crate::rules::Rules;

/// Number of values whose rules are kept. The writer's version and the readers' can differ. The oldest is dropped.
const MAX_CACHED: usize = 3;

/// The pairs of a map, which versions share as long as it is unchanged.
type Pairs = Arc<[(Atom, Atom)]>;

/// Returns the table whose row has the rules.
pub fn global_table(schema: &Schema) -> Option<TableId> {
    (schema.find("IC_SB_Global")).or_else(|| schema.find("IC_NB_Global"))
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
        let keys = global_table(version.schema()).and_then(|table| {
            let row = version.table(table).rows().next()?;
            Some(Cells::new(version, table, row).value("external_ids"))
        });
        let Some(Datum::Map(pairs)) = keys else {
            return Arc::clone(&self.none);
        };
        if let Some((_, rules)) = self.recent.iter().find(|it| Arc::ptr_eq(&it.0, pairs)) {
            return Arc::clone(rules);
        }
        let texts = pairs.iter().filter_map(|(k, v)| k.as_str().zip(v.as_str()));
        let parsed = Rules::parse(texts);
        // Other keys of the map change too. Equal rules are one object, which compares at once.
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
