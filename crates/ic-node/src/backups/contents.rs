//! Tells whether the data differs from that of a backup, and whether it is worth one.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use ic_files::hold_mark;
use ic_guard::mark::EMPTIED_KEY;
use ic_protocol::external_ids::{COLUMN as EXTERNAL_IDS, ROLL_CALL_KEY};
use ic_rows::switches::generated_uuid;
use ic_view::acceptance;
use ovsdb::{Datum, TableSchema, Uuid};
use ovsdb_engine::{Row, Version};

use super::schedule::Scope;
use crate::hold::switch_names;

const GLOBAL_TABLES: [&str; 2] = ["IC_NB_Global", "IC_SB_Global"];
/// The tables of transit switches, routers and ports.
const IMPORTANT_TABLES: [&str; 6] = [
    "Transit_Switch",
    "Transit_Router",
    "Transit_Switch_Port",
    "Transit_Router_Port",
    "Datapath_Binding",
    "Port_Binding",
];
const COUNTERS: [&str; 2] = ["nb_ic_cfg", "sb_ic_cfg"];

/// Sums of hashes of the data, without counters, acceptances and the hold's mark. They are never stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Digest {
    important: u64,
    rest: u64,
}

impl Digest {
    /// Reads all rows of both databases.
    pub fn of(versions: &[Version]) -> Digest {
        let mut digest = Digest::default();
        for version in versions {
            for (id, table) in version.tables() {
                for row in table.rows() {
                    digest.add_row(version.schema().table(id), row);
                }
            }
        }
        digest
    }

    pub fn differs_from(self, other: Digest, scope: Scope) -> bool {
        match scope {
            Scope::Important => self.important != other.important,
            Scope::Anything => self != other,
        }
    }

    fn add(&mut self, is_important: bool, value: impl Hash) {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        let sum = if is_important {
            &mut self.important
        } else {
            &mut self.rest
        };
        *sum = sum.wrapping_add(hasher.finish());
    }

    fn add_row(&mut self, table: &TableSchema, row: &Row) {
        let values = table.own_columns().filter_map(|(id, column)| {
            let counts = column.persistent && !COUNTERS.contains(&&*column.name);
            counts.then(|| (&*column.name, row.get(id)))
        });
        if !GLOBAL_TABLES.contains(&&*table.name) {
            let values = Vec::from_iter(values.map(|(_, value)| value));
            self.add(
                IMPORTANT_TABLES.contains(&&*table.name),
                (row.uuid(), values),
            );
            return;
        }
        // A global row counts only by its values, as an acceptance or the mark may have created it.
        for (column, value) in values {
            if column == EXTERNAL_IDS {
                for (key, value) in settings(value) {
                    let is_rule =
                        key.starts_with(ic_guard::rules::KEY_PREFIX) || key == EMPTIED_KEY;
                    if !key.starts_with(acceptance::KEY_PREFIX) {
                        self.add(is_rule, (&table.name, key, value));
                    }
                }
            } else if !value.is_empty() {
                self.add(false, (&table.name, column, value));
            }
        }
    }
}

/// Returns the pairs in `external_ids` of a global row, without those that the server writes for its own work.
fn settings(external_ids: &Datum) -> impl Iterator<Item = (&str, &str)> {
    let pairs = external_ids.pairs().iter();
    let pairs = pairs.filter_map(|(key, value)| key.as_str().zip(value.as_str()));
    pairs.filter(|(key, _)| !hold_mark::KEYS.contains(key) && *key != ROLL_CALL_KEY)
}

/// Returns whether a transit switch, router, port or guard rule may differ between two versions of a database. It reads
/// only the rows of those tables that have changed.
pub fn has_important_change(old: &Version, new: &Version) -> bool {
    let schema = new.schema();
    if !Arc::ptr_eq(old.schema(), schema) {
        return true;
    }
    let names = IMPORTANT_TABLES.into_iter().chain(GLOBAL_TABLES);
    let changes = old.changes_in(names.filter_map(|name| schema.find(name)), new);
    let (mut before, mut after) = (Digest::default(), Digest::default());
    for changed in &changes.tables {
        let table = schema.table(changed.table);
        for change in &changed.rows {
            for (digest, row) in [(&mut before, &change.old), (&mut after, &change.new)] {
                if let Some(row) = row {
                    digest.add_row(table, row);
                }
            }
        }
    }
    before.differs_from(after, Scope::Important)
}

/// Returns whether a database has more than a new server and its first clients create by themselves.
pub fn has_data(version: &Version) -> bool {
    version.tables().any(|(id, rows)| {
        let table = version.schema().table(id);
        rows.rows().any(|row| is_data(table, row))
    })
}

fn is_data(table: &TableSchema, row: &Row) -> bool {
    let value = |column| table.find(column).map(|id| row.get(id));
    if &*table.name == "Transit_Switch" {
        let name = value("name").and_then(|name| name.atoms().first()?.as_str());
        row.uuid() != generated_uuid(name.unwrap_or_default())
    } else if GLOBAL_TABLES.contains(&&*table.name) {
        value(EXTERNAL_IDS).is_some_and(|ids| settings(ids).next().is_some())
            || value("options").is_some_and(|options| !options.is_empty())
    } else {
        true
    }
}

/// What shows whether one northbound database can stand in for another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outline {
    /// The UUID of the global row, which a database keeps for life. `None` if it has no such row.
    origin: Option<Uuid>,
    /// The names of the transit switches and routers.
    pub switches: BTreeSet<String>,
}

impl Outline {
    pub fn of(northbound: &Version) -> Outline {
        let table = northbound.schema().find(hold_mark::TABLE);
        let global = table.and_then(|id| northbound.table(id).rows().next());
        Outline {
            origin: global.map(|row| row.uuid()),
            switches: switch_names(northbound),
        }
    }

    pub fn lacks_switch_of(&self, earlier: &Outline) -> bool {
        !earlier.switches.is_subset(&self.switches)
    }

    /// Returns whether this is another database than the earlier one. Equal switches prove nothing, as a new server
    /// generates them again, but not the guard's rules.
    pub fn has_replaced(&self, earlier: &Outline) -> bool {
        self.origin != earlier.origin
    }
}

#[cfg(test)]
mod tests {
    use ic_files::json_record;
    use ic_rows::testing::databases::version;
    use ic_schemas::IcDatabase::{self, Northbound, Southbound};
    use ic_schemas::SchemaPolicy;
    use serde_json::{Value, json};

    use super::*;

    fn with_row(database: IcDatabase, table: &str, row: &Value) -> [Version; 2] {
        let empty = version(database, SchemaPolicy::Newest);
        let record = json!({table: {Uuid::from_u128(1).to_string(): row}});
        let changed = json_record::apply(empty.clone(), &record).expect("a valid row");
        [empty, changed]
    }

    #[test]
    fn changes_are_important_minor_or_none() {
        let key = |key: &str| json!({"external_ids": ["map", [[key, "1"]]]});
        let named = json!({"name": "a"});
        let (important, minor, none) = ([true, true], [false, true], [false, false]);
        for (database, table, row, expected) in [
            (Northbound, "Transit_Switch", named.clone(), important),
            (Northbound, "Transit_Router", named.clone(), important),
            (Northbound, "IC_NB_Global", key("guard.mode"), important),
            (Southbound, "IC_SB_Global", key("guard.zone.a"), important),
            (Southbound, "Availability_Zone", named, minor),
            (Northbound, "IC_NB_Global", key("owner"), minor),
            (Northbound, "IC_NB_Global", json!({"nb_ic_cfg": 7}), none),
            (Northbound, "IC_NB_Global", key(hold_mark::KEY), none),
            (Northbound, "IC_NB_Global", key(ROLL_CALL_KEY), none),
            (
                Southbound,
                "IC_SB_Global",
                key("ovn-ic-db-accepted.a"),
                none,
            ),
        ] {
            let versions = with_row(database, table, &row);
            let [old, new] = [&versions[..1], &versions[1..]].map(Digest::of);
            let found =
                [Scope::Important, Scope::Anything].map(|scope| old.differs_from(new, scope));
            assert_eq!(found, expected, "{table} {row}");
            assert_eq!(
                has_important_change(&versions[0], &versions[1]),
                expected[0]
            );
        }
    }

    #[test]
    fn counter_of_a_zone_is_no_change() {
        let [one, other] = [1, 2].map(|counter| {
            let zone = json!({"name": "a", "nb_ic_cfg": counter});
            Digest::of(&with_row(Southbound, "Availability_Zone", &zone))
        });
        assert_eq!(one, other);
    }
}
