//! Access to a row's values by column name, because the columns differ between OVN releases.

use ovsdb::{Atom, Datum, TableId, TableSchema, Uuid};
use ovsdb_engine::{Row, Version};

/// A row with its table's schema. A column that the schema lacks is empty.
#[derive(Clone, Copy)]
pub(super) struct Cells<'a> {
    schema: &'a TableSchema,
    pub(super) row: &'a Row,
}

impl<'a> Cells<'a> {
    pub(super) fn new(version: &'a Version, table: TableId, row: &'a Row) -> Cells<'a> {
        let schema = version.schema().table(table);
        Cells { schema, row }
    }

    /// Returns all rows of a table, or none if the schema lacks the table.
    pub(super) fn all(version: &'a Version, table: &'a str) -> impl Iterator<Item = Cells<'a>> {
        version
            .schema()
            .find(table)
            .into_iter()
            .flat_map(move |id| {
                let rows = version.table(id).rows();
                rows.map(move |row| Cells::new(version, id, row))
            })
    }

    pub(super) fn value(self, column: &str) -> &'a Datum {
        self.schema
            .find(column)
            .map_or(&Datum::Empty, |column| self.row.get(column))
    }

    /// Returns the first string in a column, or an empty one.
    pub(super) fn text(self, column: &str) -> &'a str {
        let first = self.value(column).atoms().first();
        first.and_then(Atom::as_str).unwrap_or_default()
    }

    /// Returns the first integer in a column, or 0.
    pub(super) fn integer(self, column: &str) -> i64 {
        match self.value(column).atoms().first() {
            Some(Atom::Integer(number)) => *number,
            _ => 0,
        }
    }

    /// Returns a copy of the row with an `external_ids` key set or removed, or `None` if that would change nothing.
    pub(super) fn with_key(self, key: &str, value: Option<&str>) -> Option<Row> {
        let column = self.schema.find("external_ids")?;
        let keys = self.row.get(column);
        if keys.map_value(key) == value {
            return None;
        }
        let others = keys
            .pairs()
            .iter()
            .filter(|(other, _)| other.as_str() != Some(key));
        let pair = value.map(|it| (Atom::String(key.into()), Atom::String(it.into())));
        let mut row = self.row.clone();
        row.set(column, Datum::map(others.cloned().chain(pair)));
        Some(row)
    }

    pub(super) fn references(self, column: &str) -> impl Iterator<Item = Uuid> + use<'a> {
        self.value(column).keys().filter_map(Atom::as_uuid)
    }

    /// Returns the row in `availability_zone`, or the nil UUID.
    pub(super) fn zone(self) -> Uuid {
        self.references("availability_zone")
            .next()
            .unwrap_or_default()
    }

    /// Returns whether another version of the row differs only in these columns.
    pub(super) fn differs_only_in(self, other: Cells<'_>, columns: &[&str]) -> bool {
        let mut own = self.schema.own_columns();
        own.all(|(id, column)| {
            columns.contains(&&*column.name) || self.row.get(id) == other.row.get(id)
        })
    }
}

/// Returns the name in a row of `Availability_Zone`, or `None` if there is no such row.
pub(super) fn zone_name(version: &Version, zone: Uuid) -> Option<&str> {
    let table = version.schema().find("Availability_Zone")?;
    Some(Cells::new(version, table, version.row(table, &zone)?).text("name"))
}
