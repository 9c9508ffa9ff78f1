//! Updates for monitors: `<table-updates>` objects.

use ovsdb::datum_print::RealFormat;
use ovsdb::json::write::{self, ObjectWriter};
use ovsdb::{Column, Condition, Datum, Error, Schema, TableId, TableSchema, Uuid};

use super::{Monitor, MonitoredColumn, Select, TableMonitor, UpdateFormat};
use crate::changes::Changes;
use crate::meter::{Demand, Meter, large_text_size};
use crate::row::Row;
use crate::version::Version;

impl Monitor {
    /// Returns the initial rows, or `{}` if there are none.
    pub fn initial(&self, version: &Version) -> Vec<u8> {
        let initial = self.initial_within(version, &mut Meter::unlimited());
        initial.unwrap_or_default()
    }

    /// Like [`Monitor::initial`]. Fails if the meter refuses the memory.
    pub fn initial_within(
        &self,
        version: &Version,
        meter: &mut Meter<'_>,
    ) -> Result<Vec<u8>, Error> {
        let schema = version.schema();
        let mut updates = TableUpdates::new(meter);
        for (id, monitor) in &self.tables {
            if !monitor.select.has(Select::INITIAL) {
                continue;
            }
            let composer = self.composer(*id, monitor, schema);
            for row in version.table(*id).rows() {
                if monitor.matches(row, composer.schema) && self.shows(*id, row) {
                    composer.row(&mut updates, row.uuid(), Select::INITIAL, None, Some(row))?;
                }
            }
        }
        Ok(updates.finish().unwrap_or_else(|| b"{}".to_vec()))
    }

    /// Returns the update for changes, or `None` if they do not concern the monitor.
    pub fn update(&self, changes: &Changes) -> Option<Vec<u8>> {
        let update = self.update_within(changes, &mut Meter::unlimited());
        update.unwrap_or_default()
    }

    /// Like [`Monitor::update`]. Fails if the meter refuses the memory.
    pub fn update_within(
        &self,
        changes: &Changes,
        meter: &mut Meter<'_>,
    ) -> Result<Option<Vec<u8>>, Error> {
        let mut updates = TableUpdates::new(meter);
        for table in &changes.tables {
            let Some(monitor) = self.tables.get(&table.table) else {
                continue;
            };
            let composer = self.composer(table.table, monitor, &changes.schema);
            for change in &table.rows {
                let matches = |row: &&Row| {
                    monitor.matches(row, composer.schema) && self.shows(table.table, row)
                };
                let old = change.old.as_deref().filter(matches);
                let new = change.new.as_deref().filter(matches);
                composer.change(&mut updates, change.uuid, old, new)?;
            }
        }
        Ok(updates.finish())
    }

    /// Returns the update for a change of the conditions from those of `self` to those of `new`, or `None` if it has
    /// no effect. Rows that satisfy only the new condition are reported as inserted, those that satisfy only the old
    /// one as deleted.
    pub fn condition_change(&self, new: &Monitor, version: &Version) -> Option<Vec<u8>> {
        let update = self.condition_change_within(new, version, &mut Meter::unlimited());
        update.unwrap_or_default()
    }

    /// Like [`Monitor::condition_change`]. Fails if the meter refuses the memory.
    pub fn condition_change_within(
        &self,
        new: &Monitor,
        version: &Version,
        meter: &mut Meter<'_>,
    ) -> Result<Option<Vec<u8>>, Error> {
        let mut updates = TableUpdates::new(meter);
        for (id, monitor) in &new.tables {
            let before = self.tables.get(id).map(|monitor| &monitor.condition);
            if before.is_none_or(|before| *before == monitor.condition) {
                continue;
            }
            let composer = self.composer(*id, monitor, version.schema());
            let matches = |condition: Option<&Condition>, row: &Row| {
                condition.is_some_and(|c| c.matches_any(row.columns(), composer.schema))
            };
            for row in version.table(*id).rows() {
                let matched = matches(before, row);
                let matches_now = matches(Some(&monitor.condition), row);
                let (old, new) = (matched.then_some(&**row), matches_now.then_some(&**row));
                if matched != matches_now && self.shows(*id, row) {
                    composer.change(&mut updates, row.uuid(), old, new)?;
                }
            }
        }
        Ok(updates.finish())
    }

    fn shows(&self, table: TableId, row: &Row) -> bool {
        self.filter().is_none_or(|filter| filter.shows(table, row))
    }

    fn composer<'a>(
        &self,
        id: TableId,
        monitor: &'a TableMonitor,
        schema: &'a Schema,
    ) -> Composer<'a> {
        Composer {
            format: self.format,
            monitor,
            schema: schema.table(id),
        }
    }
}

impl TableMonitor {
    fn matches(&self, row: &Row, schema: &TableSchema) -> bool {
        self.condition.matches_any(row.columns(), schema)
    }

    /// Returns whether a row has changed in a monitored column or in a column of the condition.
    fn differs(&self, old: &Row, new: &Row) -> bool {
        let reported = self.columns.iter().map(|column| column.column);
        let watched = self.condition_columns.iter().copied();
        reported
            .chain(watched)
            .any(|column| old.get(column) != new.get(column))
    }
}

/// A writer for a `<table-updates>` object.
struct TableUpdates<'a, 'b> {
    meter: &'a mut Meter<'b>,
    out: Vec<u8>,
    /// The table whose member is open; `None` before the first row.
    table: Option<Box<str>>,
}

impl<'a, 'b> TableUpdates<'a, 'b> {
    fn new(meter: &'a mut Meter<'b>) -> Self {
        TableUpdates {
            meter,
            out: b"{".to_vec(),
            table: None,
        }
    }

    /// Begins a row's member. The caller appends its value to the returned buffer.
    fn row(&mut self, table: &str, uuid: &Uuid) -> &mut Vec<u8> {
        match &self.table {
            Some(open) if **open == *table => self.out.push(b','),
            open => {
                if open.is_some() {
                    self.out.extend_from_slice(b"},");
                }
                write::string(&mut self.out, table);
                self.out.extend_from_slice(b":{");
                self.table = Some(table.into());
            }
        }
        write::uuid(&mut self.out, uuid);
        self.out.push(b':');
        &mut self.out
    }

    /// Returns the object, or `None` if it is empty.
    fn finish(mut self) -> Option<Vec<u8>> {
        self.table?;
        self.out.extend_from_slice(b"}}");
        Some(self.out)
    }
}

/// A writer for the row updates of one table.
struct Composer<'a> {
    format: UpdateFormat,
    monitor: &'a TableMonitor,
    schema: &'a TableSchema,
}

impl Composer<'_> {
    /// Appends the update for a changed row. `old` and `new` are `None` if the row does not exist or does not satisfy
    /// the condition.
    fn change(
        &self,
        updates: &mut TableUpdates<'_, '_>,
        uuid: Uuid,
        old: Option<&Row>,
        new: Option<&Row>,
    ) -> Result<(), Error> {
        let kind = match (old, new) {
            (None, None) => return Ok(()),
            (None, Some(_)) => Select::INSERT,
            (Some(_), None) => Select::DELETE,
            (Some(old), Some(new)) if !self.monitor.differs(old, new) => return Ok(()),
            (Some(_), Some(_)) => Select::MODIFY,
        };
        if self.monitor.select.has(kind) {
            self.row(updates, uuid, kind, old, new)?;
        }
        Ok(())
    }

    fn row(
        &self,
        updates: &mut TableUpdates<'_, '_>,
        uuid: Uuid,
        kind: Select,
        old: Option<&Row>,
        new: Option<&Row>,
    ) -> Result<(), Error> {
        let demand = Demand {
            results: updates.out.len() + self.large_values_size(old, new),
            ..Demand::default()
        };
        match kind {
            // A server encodes few initial replies at a time, when there is room. Their copies must not displace the
            // replies that other clients are reading.
            Select::INITIAL => updates.meter.require(demand)?,
            _ => updates.meter.require_row(demand, &mut updates.out)?,
        }
        let out = updates.row(&self.schema.name, &uuid);
        match self.format {
            UpdateFormat::Update => self.row_update(out, kind, old, new),
            UpdateFormat::Update2 | UpdateFormat::Update3 => self.row_update2(out, kind, old, new),
        }
        Ok(())
    }

    /// Returns an upper bound of the length of the large values in a row's update, in bytes.
    fn large_values_size(&self, old: Option<&Row>, new: Option<&Row>) -> usize {
        let has_differences = self.format != UpdateFormat::Update;
        let mut size = 0;
        for &MonitoredColumn { column, .. } in &self.monitor.columns {
            size += match (
                old.map(|row| row.get(column)),
                new.map(|row| row.get(column)),
            ) {
                (Some(_), None) if has_differences => 0,
                (Some(old), Some(new)) if has_differences && old == new => 0,
                (old, new) => old.map_or(0, large_text_size) + new.map_or(0, large_text_size),
            };
        }
        size
    }

    /// Appends a `<row-update>`, which contains old and new values.
    fn row_update(&self, out: &mut Vec<u8>, kind: Select, old: Option<&Row>, new: Option<&Row>) {
        let mut object = ObjectWriter::open(out);
        if let Some(new) = new {
            self.columns(object.member("new"), kind, |_, id| {
                Some(new.get(id).clone())
            });
        }
        if let Some(old) = old {
            self.columns(object.member("old"), kind, |_, id| {
                let unchanged = new.is_some_and(|new| new.get(id) == old.get(id));
                (!unchanged).then(|| old.get(id).clone())
            });
        }
        object.close();
    }

    /// Appends a `<row-update2>`, which contains differences and omits columns with their default value.
    fn row_update2(&self, out: &mut Vec<u8>, kind: Select, old: Option<&Row>, new: Option<&Row>) {
        let (name, new) = match (kind, new) {
            (Select::INITIAL, Some(new)) => ("initial", new),
            (_, Some(new)) if old.is_some() => ("modify", new),
            (_, Some(new)) => ("insert", new),
            (_, None) => return out.extend_from_slice(b"{\"delete\":null}"),
        };
        let mut object = ObjectWriter::open(out);
        self.columns(object.member(name), kind, |column, id| match old {
            Some(old) if old.get(id) == new.get(id) => None,
            Some(old) => Some(Datum::diff(old.get(id), new.get(id), &column.column_type)),
            None => {
                let value = new.get(id);
                (*value != column.column_type.default_datum()).then(|| value.clone())
            }
        });
        object.close();
    }

    /// Appends an object with the columns that are reported for a kind of change. Columns for which `value` returns
    /// `None` are omitted.
    fn columns(
        &self,
        out: &mut Vec<u8>,
        kind: Select,
        value: impl Fn(&Column, ovsdb::ColumnId) -> Option<Datum>,
    ) {
        let mut object = ObjectWriter::open(out);
        for monitored in self.monitor.columns.iter().filter(|it| it.select.has(kind)) {
            let column = self.schema.column(monitored.column);
            if let Some(value) = value(column, monitored.column) {
                let out = object.member(&column.name);
                value.write_json(out, &column.column_type, RealFormat::Rounded);
            }
        }
        object.close();
    }
}
