//! The index of all zones' routes in one version.
//!
//! The index is updated from the difference between two versions of the tables, at a cost proportional to the rows that
//! differ. It therefore need not know which transactions were committed, rolled back, or executed by another server.

use std::collections::HashMap;
use std::sync::Arc;

use ovsdb::{Schema, Uuid};
use ovsdb_engine::{Row, RowChange, Table, Version};

use super::cells::Cells;
use super::marks::RouteTables;
use super::ports::{self, WithheldHops};
use super::quota::ZoneRoutes;
use crate::rules::Rules;

#[derive(Debug)]
pub(super) struct Ledger {
    schema: Arc<Schema>,
    rules: Arc<Rules>,
    /// The versions of the tables that the index reflects.
    zone_rows: Table,
    route_rows: Table,
    port_rows: Table,
    pub(super) hops: WithheldHops,
    /// The routes by their row of `Availability_Zone`. Zones without routes are left out.
    zones: HashMap<Uuid, ZoneRoutes>,
}

impl Ledger {
    /// Updates the cached ledger to `version`, whose rules are `rules`, and returns it.
    pub(super) fn at<'a>(
        kept: &'a mut Option<Ledger>,
        version: &Version,
        tables: RouteTables,
        rules: &Arc<Rules>,
    ) -> &'a Ledger {
        let (zone_rows, route_rows) = (version.table(tables.zones), version.table(tables.routes));
        let port_rows = version.table(tables.ports);
        let is_marked = |row: &Row| ports::is_marked(Cells::new(version, tables.ports, row));
        let has_mark = |it: &RowChange| it.old.iter().chain(&it.new).any(|row| is_marked(row));
        // Rebuild if the rules, a zone's name or a withheld port has changed: all of them affect which routes are
        // waiting.
        kept.take_if(|ledger| {
            !ledger.fits(version.schema(), rules)
                || ledger.port_rows.changes_to(port_rows).iter().any(has_mark)
                || ledger
                    .zone_rows
                    .changes_to(zone_rows)
                    .iter()
                    .any(|it| tables.is_rename(it))
        });
        let ledger = kept.get_or_insert_with(|| Ledger {
            schema: Arc::clone(version.schema()),
            rules: Arc::clone(rules),
            zone_rows: Table::default(),
            route_rows: Table::default(),
            port_rows: Table::default(),
            hops: tables.withheld_hops(version, port_rows.rows()),
            zones: HashMap::new(),
        });
        for change in ledger.route_rows.changes_to(route_rows) {
            if let Some((zone, route)) = change
                .old
                .map(|old| tables.read(version, &ledger.hops, &old))
                && let Some(routes) = ledger.zones.get_mut(&zone)
            {
                routes.remove(route);
                if routes.stored() == 0 {
                    ledger.zones.remove(&zone);
                }
            }
            if let Some((zone, route)) = change
                .new
                .map(|new| tables.read(version, &ledger.hops, &new))
            {
                let routes = ledger.zones.entry(zone).or_default();
                routes.add(rules, tables.zone_name(version, zone), route);
            }
        }
        (ledger.zone_rows, ledger.route_rows) = (zone_rows.clone(), route_rows.clone());
        (ledger.port_rows, ledger.rules) = (port_rows.clone(), Arc::clone(rules));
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
