//! The index of all zones' routes in one version.
//!
//! It is brought to a version by the difference of the tables, which costs as much as the rows that differ. So it need
//! not know which transactions were committed, rolled back, or executed by another server.

use std::collections::HashMap;
use std::sync::Arc;

use ovsdb::{Schema, Uuid};
use ovsdb_engine::{Table, Version};

use super::marks::RouteTables;
use super::places::ZoneRoutes;
use crate::rules::Rules;

#[derive(Debug)]
pub(super) struct Ledger {
    schema: Arc<Schema>,
    rules: Arc<Rules>,
    /// The tables that the index is of.
    zone_rows: Table,
    route_rows: Table,
    /// The routes by their row of `Availability_Zone`. Zones without routes are left out.
    zones: HashMap<Uuid, ZoneRoutes>,
}

impl Ledger {
    /// Brings a ledger to a version that has these rules, and returns it.
    pub(super) fn at<'a>(
        kept: &'a mut Option<Ledger>,
        version: &Version,
        tables: RouteTables,
        rules: &Arc<Rules>,
    ) -> &'a Ledger {
        let (zone_rows, route_rows) = (version.table(tables.zones), version.table(tables.routes));
        // Which routes wait depends on the rules, and on the name by which a zone has its rule.
        kept.take_if(|ledger| {
            !ledger.fits(version.schema(), rules)
                || (ledger.zone_rows.changes_to(zone_rows).iter()).any(|it| tables.is_rename(it))
        });
        let ledger = kept.get_or_insert_with(|| Ledger {
            schema: Arc::clone(version.schema()),
            rules: Arc::clone(rules),
            zone_rows: Table::default(),
            route_rows: Table::default(),
            zones: HashMap::new(),
        });
        for change in ledger.route_rows.changes_to(route_rows) {
            if let Some((zone, route)) = change.old.map(|old| tables.read(version, &old))
                && let Some(routes) = ledger.zones.get_mut(&zone)
            {
                routes.remove(route);
                if routes.stored() == 0 {
                    ledger.zones.remove(&zone);
                }
            }
            if let Some((zone, route)) = change.new.map(|new| tables.read(version, &new)) {
                let routes = ledger.zones.entry(zone).or_default();
                routes.add(rules, tables.zone_name(version, zone), route);
            }
        }
        (ledger.zone_rows, ledger.route_rows) = (zone_rows.clone(), route_rows.clone());
        ledger.rules = Arc::clone(rules);
        ledger
    }

    pub(super) fn fits(&self, schema: &Arc<Schema>, rules: &Rules) -> bool {
        Arc::ptr_eq(&self.schema, schema)
            && (std::ptr::eq(&*self.rules, rules) || *self.rules == *rules)
    }

    /// Returns the routes of a zone, or `None` if it has none.
    pub(super) fn zone(&self, zone: Uuid) -> Option<&ZoneRoutes> {
        self.zones.get(&zone)
    }
}
