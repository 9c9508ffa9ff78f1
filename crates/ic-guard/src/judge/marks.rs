//! Sets and removes the marks of routes and ports. Whatever a client has written under the mark's key is replaced.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use ic_addresses::route_prefix;
use ovsdb::{ColumnId, Schema, TableId, Uuid};
use ovsdb_engine::{Amendments, Proposed, Row, RowChange, RowFilter, Version};

use super::cells::{Cells, zone_name};
use super::ledger::Ledger;
use super::ports::{self, WithheldHops};
use super::quota::{Route, ZoneRoutes};
use crate::mark::MARK_KEY;
use crate::rules::{Mode, Rules};

/// Returns the filter that hides all withheld rows, or `None` if the schema has no routes.
pub fn withheld_filter(schema: &Schema) -> Option<RowFilter> {
    RouteTables::of(schema).map(|tables| RowFilter {
        columns: vec![
            (tables.routes, tables.keys),
            (tables.ports, tables.port_keys),
        ],
        key: MARK_KEY,
        owners: BTreeSet::new(),
    })
}

/// Returns the rows of `after` whose marks a server with these rules would change, if `after` replaced `before`.
pub fn all_marks(before: &Version, after: &Version, rules: &Rules) -> Amendments {
    let Some(tables) = RouteTables::of(after.schema()) else {
        return Amendments::new();
    };
    if rules.mode() != Mode::Enforce {
        let unmark = |table| {
            after
                .table(table)
                .rows()
                .filter_map(move |row| marked(after, table, row, None))
        };
        return unmark(tables.routes).chain(unmark(tables.ports)).collect();
    }
    let (mut marks, hops) = tables.mark_ports(before, after, after.table(tables.ports).rows());
    let mut zones: BTreeMap<Uuid, Replaced> = BTreeMap::new();
    for row in after.table(tables.routes).rows() {
        let (zone, route) = tables.read_proposed(before, &hops, row);
        zones.entry(zone).or_default().added.push(route);
    }
    marks.extend(tables.mark(after, rules, zones, None));
    marks
}

/// Returns a copy of the row with its mark set or removed, or `None` if that would change nothing.
fn marked(
    version: &Version,
    table: TableId,
    row: &Row,
    mark: Option<&str>,
) -> Option<(TableId, Row)> {
    Some((
        table,
        Cells::new(version, table, row).with_key(MARK_KEY, mark)?,
    ))
}

/// The IDs of the zone, port and route tables in a schema.
#[derive(Debug, Clone, Copy)]
pub(super) struct RouteTables {
    pub(super) zones: TableId,
    pub(super) routes: TableId,
    pub(super) ports: TableId,
    /// The zones' `name` column.
    name: ColumnId,
    /// The routes' `external_ids` column.
    keys: ColumnId,
    /// The ports' `external_ids` column.
    port_keys: ColumnId,
}

/// The routes of one zone that a transaction removes, and those that it adds. A modified route is in both.
#[derive(Default)]
struct Replaced {
    removed: Vec<Route>,
    added: Vec<Route>,
}

impl RouteTables {
    pub(super) fn of(schema: &Schema) -> Option<RouteTables> {
        let (routes, zones) = (schema.find("Route")?, schema.find("Availability_Zone")?);
        let keys = schema.table(routes).find("external_ids")?;
        schema
            .table(routes)
            .column(keys)
            .column_type
            .value
            .as_ref()?;
        let name = schema.table(zones).find("name")?;
        let ports = schema.find("Port_Binding")?;
        Some(RouteTables {
            ports,
            port_keys: schema.table(ports).find("external_ids")?,
            zones,
            routes,
            name,
            keys,
        })
    }

    /// Returns the name of a zone, which is empty if it has no row.
    pub(super) fn zone_name(self, version: &Version, zone: Uuid) -> &str {
        zone_name(version, zone).unwrap_or_default()
    }

    /// Returns a stored route and its zone. `version` is used only for its schema.
    pub(super) fn read(self, version: &Version, hops: &WithheldHops, row: &Row) -> (Uuid, Route) {
        let cells = Cells::new(version, self.routes, row);
        let route = Route {
            id: row.uuid(),
            prefix: route_prefix(cells.text("ip_prefix")).filter(|_| !hops.has(cells)),
            scope: BuildHasherDefault::<DefaultHasher>::new()
                .hash_one(["transit_switch", "route_table"].map(|it| cells.text(it))),
            is_connected: cells.text("origin") == "connected",
            is_published: row.get(self.keys).map_value(MARK_KEY).is_none(),
        };
        (cells.zone(), route)
    }

    /// Returns a route as a transaction leaves it. Ignores the row's own mark, because the client may have written it.
    fn read_proposed(self, before: &Version, hops: &WithheldHops, row: &Row) -> (Uuid, Route) {
        let (zone, mut route) = self.read(before, hops, row);
        let old = before.row(self.routes, &route.id);
        if old.is_some_and(|old| std::ptr::eq(&**old, row)) {
            return (zone, route);
        }
        route.is_published =
            old.map(|old| self.read(before, hops, old))
                .is_some_and(|(old_zone, old)| {
                    old.is_published && old_zone == zone && old.prefix == route.prefix
                });
        (zone, route)
    }

    pub(super) fn is_rename(self, zone: &RowChange) -> bool {
        let rows = zone.old.as_ref().zip(zone.new.as_ref());
        rows.is_some_and(|(old, new)| old.get(self.name) != new.get(self.name))
    }

    pub(super) fn renames_zone(self, proposed: Proposed<'_>) -> bool {
        proposed.changes_in(self.zones).any(|it| self.is_rename(it))
    }

    /// Returns the zones that have more routes after a transaction, each with the number of additional ones.
    pub(super) fn growth(self, proposed: Proposed<'_>) -> Vec<(Uuid, usize)> {
        let mut growth: BTreeMap<Uuid, isize> = BTreeMap::new();
        for change in proposed.changes_in(self.routes) {
            for (row, step) in [(&change.old, -1), (&change.new, 1)] {
                if let Some(row) = row {
                    let zone = Cells::new(proposed.before, self.routes, row).zone();
                    *growth.entry(zone).or_default() += step;
                }
            }
        }
        let grown = growth.into_iter().filter(|(_, added)| *added > 0);
        grown
            .map(|(zone, added)| (zone, added.unsigned_abs()))
            .collect()
    }

    /// Removes the marks of the changed rows.
    pub(super) fn unmark(self, proposed: Proposed<'_>) -> Amendments {
        let unmark = |table| {
            let rows = proposed.changes_in(table);
            rows.filter_map(move |it| marked(proposed.after, table, it.new.as_ref()?, None))
        };
        unmark(self.routes).chain(unmark(self.ports)).collect()
    }

    pub(super) fn changes_ports(self, proposed: Proposed<'_>) -> bool {
        proposed
            .changes_in(self.ports)
            .any(|it| ports::is_relevant(proposed.before, self.ports, it))
    }

    /// Returns the next hops of those of some ports that are marked.
    pub(super) fn withheld_hops<'a>(
        self,
        version: &'a Version,
        rows: impl Iterator<Item = &'a Arc<Row>>,
    ) -> WithheldHops {
        let ports = rows.map(|row| Cells::new(version, self.ports, row));
        WithheldHops::of(ports.filter(|it| ports::is_marked(*it)))
    }

    /// Re-evaluates some ports and their rivals. Returns the changed marks, and the next hops of the withheld ports.
    pub(super) fn mark_ports<'a>(
        self,
        before: &'a Version,
        after: &'a Version,
        rows: impl Iterator<Item = &'a Arc<Row>>,
    ) -> (Amendments, WithheldHops) {
        let ports = ports::decide(before, after, self.ports, rows);
        let marks = ports.iter().filter_map(|(port, is_withheld)| {
            let mark = is_withheld.then(|| self.zone_name(after, port.zone()));
            marked(after, self.ports, port.row, mark)
        });
        let withheld = ports.iter().filter(|it| it.1).map(|it| it.0);
        (marks.collect(), WithheldHops::of(withheld))
    }

    /// Returns the marks for the changed routes, and for waiting routes that now fit the quota. `ledger` reflects the
    /// old version.
    pub(super) fn mark_changed(
        self,
        proposed: Proposed<'_>,
        rules: &Rules,
        ledger: &Ledger,
    ) -> Amendments {
        let mut zones: BTreeMap<Uuid, Replaced> = BTreeMap::new();
        for change in proposed.changes_in(self.routes) {
            if let Some(old) = &change.old {
                let (zone, route) = self.read(proposed.before, &ledger.hops, old);
                zones.entry(zone).or_default().removed.push(route);
            }
            if let Some(new) = &change.new {
                let (zone, route) = self.read_proposed(proposed.before, &ledger.hops, new);
                zones.entry(zone).or_default().added.push(route);
            }
        }
        self.mark(proposed.after, rules, zones, Some(ledger))
    }

    fn mark(
        self,
        after: &Version,
        rules: &Rules,
        zones: BTreeMap<Uuid, Replaced>,
        ledger: Option<&Ledger>,
    ) -> Amendments {
        let (mut marks, none) = (Amendments::new(), ZoneRoutes::default());
        for (zone, Replaced { removed, added }) in zones {
            let name = self.zone_name(after, zone);
            let stored = ledger.and_then(|it| it.zone(zone)).unwrap_or(&none);
            let decisions = stored
                .apply_quota(rules, name, &removed, &added)
                .into_iter();
            marks.extend(decisions.filter_map(|(id, is_published)| {
                marked(
                    after,
                    self.routes,
                    after.row(self.routes, &id)?,
                    (!is_published).then_some(name),
                )
            }));
        }
        marks
    }
}
