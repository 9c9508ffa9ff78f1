//! The operations that read and write rows.

use std::collections::HashSet;
use std::sync::Arc;

use ovsdb::datum_print::RealFormat;
use ovsdb::json::write::{self, ObjectWriter};
use ovsdb::{ColumnId, Condition, Datum, Error, Mutation, TableId, Uuid};

use super::Execution;
use crate::meter::large_text_size;
use crate::operation::Values;
use crate::query;
use crate::roles::RowAction;
use crate::row::Row;

impl Execution<'_, '_, '_> {
    /// Returns the rows that satisfy a condition and that the client may see.
    fn find_rows(&self, table: TableId, condition: &Condition) -> Vec<Arc<Row>> {
        let mut rows = query::find_rows(&self.draft, table, condition);
        if let Some(filter) = self.filter {
            rows.retain(|row| filter.shows(table, row));
        }
        rows
    }

    fn count_result(&mut self, count: usize) {
        let out = self.reply.begin_result();
        out.extend_from_slice(b"{\"count\":");
        write::integer(out, count as i64);
        out.push(b'}');
    }

    pub(super) fn insert(
        &mut self,
        table: TableId,
        uuid: Uuid,
        duplicate_error: Option<&Error>,
        values: &Result<Values, Box<Error>>,
    ) -> Result<(), Error> {
        if let Some(error) = duplicate_error
            && (self.draft.row(table, &uuid).is_some() || self.draft.old(table, &uuid).is_some())
        {
            return Err(error.clone());
        }
        let values = values.as_ref().map_err(|error| (**error).clone())?;
        let table_schema = self.draft.version.schema().table(table);
        let mut row = Row::with_defaults(table_schema, uuid).with_values(values);
        if let Some(role) = self.context.role {
            role.check_insert(&self.draft, table, &row)?;
        }
        // Values that the request specifies for these columns have no effect.
        row.set_uuid(uuid);
        row.set_version((self.context.new_uuid)());
        self.draft.put(table, Arc::new(row));
        let out = self.reply.begin_result();
        out.extend_from_slice(b"{\"uuid\":[\"uuid\",");
        write::uuid(out, &uuid);
        out.extend_from_slice(b"]}");
        Ok(())
    }

    pub(super) fn select(
        &mut self,
        table: TableId,
        condition: &Condition,
        columns: &[ColumnId],
        sort: &[ColumnId],
    ) -> Result<(), Error> {
        let schema = self.draft.version.schema().clone();
        let table_schema = schema.table(table);
        let mut rows = self.find_rows(table, condition);
        if !columns.contains(&ColumnId::UUID) {
            self.require(projections_size(rows.len(), columns))?;
            let mut seen = HashSet::new();
            rows.retain(|row| seen.insert(project(row, columns)));
        }
        if !sort.is_empty() {
            rows.sort_by(|a, b| {
                sort.iter()
                    .map(|column| a.get(*column).compare_order(b.get(*column)))
                    .find(|order| order.is_ne())
                    .unwrap_or(std::cmp::Ordering::Equal)
            });
        }
        let mut demand = self.demand();
        demand.data += size_of_val(&rows[..]);
        let out = self.reply.begin_result();
        out.extend_from_slice(b"{\"rows\":[");
        for (position, row) in rows.iter().enumerate() {
            demand.results = out.len() + row.values(columns).map(large_text_size).sum::<usize>();
            self.meter.require_row(demand, out)?;
            if position > 0 {
                out.push(b',');
            }
            let mut object = ObjectWriter::open(out);
            for id in columns {
                let column = table_schema.column(*id);
                let out = object.member(&column.name);
                row.get(*id)
                    .write_json(out, &column.column_type, RealFormat::Rounded);
            }
            object.close();
        }
        out.extend_from_slice(b"]}");
        Ok(())
    }

    pub(super) fn update(
        &mut self,
        table: TableId,
        condition: &Condition,
        values: &Values,
    ) -> Result<(), Error> {
        let rows = self.find_rows(table, condition);
        let columns = values.iter().map(|(column, _)| *column);
        self.check_role(RowAction::Update, table, &rows, columns)?;
        for row in &rows {
            if values.iter().any(|(id, value)| row.get(*id) != value) {
                let new = Row::clone(row).with_values(values);
                self.draft.put(table, Arc::new(new));
                self.require(0)?;
            }
        }
        self.count_result(rows.len());
        Ok(())
    }

    pub(super) fn mutate(
        &mut self,
        table: TableId,
        condition: &Condition,
        mutations: &[Mutation],
    ) -> Result<(), Error> {
        let schema = self.draft.version.schema().clone();
        let table_schema = schema.table(table);
        let rows = self.find_rows(table, condition);
        if !mutations.is_empty() {
            let columns = mutations.iter().map(|mutation| mutation.column);
            self.check_role(RowAction::Mutate, table, &rows, columns)?;
            for row in &rows {
                let mut new = (**row).clone();
                for mutation in mutations {
                    let column = mutation.column;
                    let column_type = &table_schema.column(column).column_type;
                    let value = mutation.apply(new.get(column), column_type)?;
                    new.set(column, value);
                }
                self.draft.put(table, Arc::new(new));
                self.require(0)?;
            }
        }
        self.count_result(rows.len());
        Ok(())
    }

    pub(super) fn delete(&mut self, table: TableId, condition: &Condition) -> Result<(), Error> {
        let rows = self.find_rows(table, condition);
        self.check_role(RowAction::Delete, table, &rows, std::iter::empty())?;
        for row in &rows {
            self.draft.delete(table, &row.uuid());
        }
        self.count_result(rows.len());
        Ok(())
    }

    fn check_role(
        &self,
        action: RowAction,
        table: TableId,
        rows: &[Arc<Row>],
        columns: impl Iterator<Item = ColumnId>,
    ) -> Result<(), Error> {
        let Some(role) = self.context.role else {
            return Ok(());
        };
        let rows = rows.iter().map(|row| &**row);
        role.check_rows(&self.draft, action, table, rows, columns)
    }

    /// Returns whether the rows that satisfy the condition are equal to the rows of a `wait`. Only the given columns
    /// are compared. Both sides are sets, so duplicate rows do not matter.
    pub(super) fn rows_equal(
        &mut self,
        table: TableId,
        condition: &Condition,
        columns: &[ColumnId],
        rows: &[Values],
    ) -> Result<bool, Error> {
        let actual = self.find_rows(table, condition);
        self.require(projections_size(actual.len() + rows.len(), columns))?;
        let table_schema = self.draft.version.schema().table(table);
        let row = |values| Row::with_defaults(table_schema, Uuid::nil()).with_values(values);
        let expected: HashSet<_> = rows.iter().map(|it| project(&row(it), columns)).collect();
        Ok(expected == actual.iter().map(|row| project(row, columns)).collect())
    }
}

/// Returns the memory for a set of rows from [`project`] in bytes, with the spare capacity of a hash table.
fn projections_size(rows: usize, columns: &[ColumnId]) -> usize {
    rows * (3 * size_of::<Vec<Datum>>() + columns.len() * size_of::<Datum>())
}

/// Returns the values of some columns of a row.
fn project(row: &Row, columns: &[ColumnId]) -> Vec<Datum> {
    row.values(columns).cloned().collect()
}
