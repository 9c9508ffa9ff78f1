//! Sets and removes the marks of routes. Whatever a client has written under the mark's key is replaced.

use std::collections::{BTreeMap, BTreeSet};

use ovsdb::{Atom, ColumnId, Datum, Schema, TableId, Uuid};
use ovsdb_engine::{Amendments, Proposed, Row, RowChange, RowFilter, Version};

use super::cells::{Cells, zone_name};
use super::ledger::Ledger;
use super::places::{Route, ZoneRoutes};
use crate::mark::MARK_KEY;
use crate::rules::{Rules, route_prefix};

/// Returns the filter that hides all withheld routes, or `None` if the schema has no routes.
pub fn withheld_filter(schema: &Schema) -> Option<RowFilter> {
    RouteTables::of(schema).map(|tables| RowFilter {
        table: tables.routes,
        column: tables.keys,
        key: MARK_KEY,
        owners: BTreeSet::new(),
    })
}

/// Where a schema has zones and routes.
#[derive(Debug, Clone, Copy)]
pub(super) struct RouteTables {
    pub(super) zones: TableId,
    pub(super) routes: TableId,
    /// The column `name` of zones.
    name: ColumnId,
    /// The column `external_ids` of routes.
    keys: ColumnId,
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
        Some(RouteTables {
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

    /// Returns a stored route and its zone. `version` only has to have the schema.
    pub(super) fn read(self, version: &Version, row: &Row) -> (Uuid, Route) {
        let cells = Cells::new(version, self.routes, row);
        let route = Route {
            id: row.uuid(),
            prefix: route_prefix(cells.text("ip_prefix")),
            is_connected: cells.text("origin") == "connected",
            is_published: row.get(self.keys).map_value(MARK_KEY).is_none(),
        };
        (cells.zone(), route)
    }

    /// Returns a route as a transaction leaves it. Its own mark says nothing, as the client may have written it.
    fn read_proposed(self, before: &Version, row: &Row) -> (Uuid, Route) {
        let (zone, mut route) = self.read(before, row);
        let old = before.row(self.routes, &route.id);
        route.is_published =
            old.map(|old| self.read(before, old))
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

    /// Removes the marks of the changed routes, or of all.
    pub(super) fn unmark(self, proposed: Proposed<'_>, all: bool) -> Amendments {
        let unmark = |row: &Row| self.marked(row, None);
        if all {
            let rows = proposed.after.table(self.routes).rows();
            return rows.filter_map(|row| unmark(row)).collect();
        }
        let rows = proposed.changes_in(self.routes);
        rows.filter_map(|change| unmark(change.new.as_ref()?))
            .collect()
    }

    /// Decides anew about all routes.
    pub(super) fn mark_all(self, proposed: Proposed<'_>, rules: &Rules) -> Amendments {
        let mut zones: BTreeMap<Uuid, Replaced> = BTreeMap::new();
        for row in proposed.after.table(self.routes).rows() {
            let (zone, route) = self.read_proposed(proposed.before, row);
            zones.entry(zone).or_default().added.push(route);
        }
        self.mark(proposed.after, rules, zones, None)
    }

    /// Decides about the changed routes, and about those that get their places. `ledger` is of the old version.
    pub(super) fn mark_changed(
        self,
        proposed: Proposed<'_>,
        rules: &Rules,
        ledger: &Ledger,
    ) -> Amendments {
        let mut zones: BTreeMap<Uuid, Replaced> = BTreeMap::new();
        for change in proposed.changes_in(self.routes) {
            if let Some(old) = &change.old {
                let (zone, route) = self.read(proposed.before, old);
                zones.entry(zone).or_default().removed.push(route);
            }
            if let Some(new) = &change.new {
                let (zone, route) = self.read_proposed(proposed.before, new);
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
            let places = stored.place(rules, name, &removed, &added).into_iter();
            marks.extend(places.filter_map(|(id, is_published)| {
                self.marked(
                    after.row(self.routes, &id)?,
                    (!is_published).then_some(name),
                )
            }));
        }
        marks
    }

    /// Returns a route with another mark, or `None` if it has that mark already.
    fn marked(self, row: &Row, mark: Option<&str>) -> Option<(TableId, Row)> {
        let keys = row.get(self.keys);
        if keys.map_value(MARK_KEY) == mark {
            return None;
        }
        let others = keys
            .pairs()
            .iter()
            .filter(|(key, _)| key.as_str() != Some(MARK_KEY));
        let mark = mark.map(|zone| (Atom::String(MARK_KEY.into()), Atom::String(zone.into())));
        let mut row = row.clone();
        row.set(self.keys, Datum::map(others.cloned().chain(mark)));
        Some((self.routes, row))
    }
}
