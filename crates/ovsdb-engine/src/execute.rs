//! Execution of a transaction on a version.

use std::collections::HashSet;
use std::sync::Arc;

use ovsdb::datum_print::RealFormat;
use ovsdb::json::write::{self, ObjectWriter};
use ovsdb::{ColumnId, Condition, Datum, Error, Mutation, TableId, Tag, Uuid};

use crate::changes::Changes;
use crate::commit::commit_reviewed;
use crate::draft::Draft;
use crate::meter::{Demand, Meter, large_text_size};
use crate::operation::{Operation, Values};
use crate::query;
use crate::record;
use crate::reply::Reply;
use crate::roles::RowAction;
use crate::row::Row;
use crate::supervision::{RowFilter, Supervision, review_draft};
use crate::transaction::{ExecutionContext, Outcome, Transaction};
use crate::version::Version;

/// The reason why an operation ends a transaction.
enum AbortReason {
    Failed(Error),
    /// A `wait` with this timeout blocks.
    Blocked(Option<u64>),
}

impl From<Error> for AbortReason {
    fn from(error: Error) -> Self {
        AbortReason::Failed(error)
    }
}

/// The state of a transaction during its execution.
struct Execution<'a, 'b, 'c> {
    draft: Draft,
    context: &'a mut ExecutionContext<'b>,
    meter: &'a mut Meter<'c>,
    filter: Option<&'a RowFilter>,
    /// Size of the parsed transaction in bytes.
    request_size: usize,
    reply: Reply,
    durable: bool,
}

impl Transaction {
    /// Executes the transaction on a version, which must have the schema that was used for parsing.
    pub fn execute(&self, version: &Version, context: &mut ExecutionContext<'_>) -> Outcome {
        self.execute_within(version, context, &mut Meter::unlimited())
    }

    /// Like [`Transaction::execute`]. If the meter refuses the memory, the transaction fails at its first operation:
    /// the results of the operations before the refusal are what has taken the memory.
    pub fn execute_within(
        &self,
        version: &Version,
        context: &mut ExecutionContext<'_>,
        meter: &mut Meter<'_>,
    ) -> Outcome {
        self.execute_supervised(version, context, meter, Supervision::default())
    }

    /// Like [`Transaction::execute_within`]. The error of a review is reported as that of the commit.
    pub fn execute_supervised(
        &self,
        version: &Version,
        context: &mut ExecutionContext<'_>,
        meter: &mut Meter<'_>,
        supervision: Supervision<'_>,
    ) -> Outcome {
        debug_assert!(Arc::ptr_eq(version.schema(), &self.schema));
        let mut execution = Execution {
            draft: Draft::new(version.clone()),
            context,
            meter,
            filter: supervision.filter,
            request_size: self.size(),
            reply: Reply::new(),
            durable: false,
        };
        let mut failed = None;
        for operation in &self.operations {
            let mark = execution.reply.mark();
            match execution.operation(operation) {
                Ok(()) => {}
                Err(AbortReason::Blocked(timeout)) => return Outcome::Blocked { timeout },
                Err(AbortReason::Failed(error)) => {
                    execution.reply.truncate(mark);
                    failed = Some(error);
                    break;
                }
            }
        }
        if failed.is_none() && self.error.is_none() {
            failed = execution.require_record(self.comments()).err();
        }
        let Execution {
            draft,
            context,
            mut reply,
            durable,
            ..
        } = execution;
        let unchanged = |reply: Reply, error: &Error| Outcome::Done {
            version: version.clone(),
            changes: Changes::none(self.schema.clone()),
            reply,
            failure: Some(error.tag),
            durable: false,
            comment: None,
        };
        if let Some(error) = failed.as_ref().or(self.error.as_ref()) {
            if error.tag == Tag::ResourcesExhausted {
                reply = Reply::new();
            }
            reply.error(error);
            reply.fill(self.count);
            return unchanged(reply, error);
        }
        let review = |draft: &mut Draft| match supervision.review {
            Some(review) => review_draft(review, self, version, draft),
            None => Ok(()),
        };
        match commit_reviewed(draft, context.new_uuid, &review) {
            Ok((version, changes)) => Outcome::Done {
                comment: (!changes.is_empty()).then(|| self.comment()).flatten(),
                version,
                changes,
                reply,
                failure: None,
                durable,
            },
            Err(error) => {
                reply.error(&error);
                unchanged(reply, &error)
            }
        }
    }

    /// Returns the texts of the `comment` operations.
    pub fn comments(&self) -> impl Iterator<Item = &str> {
        self.operations
            .iter()
            .filter_map(|operation| match operation {
                Operation::Comment(text) => Some(&**text),
                _ => None,
            })
    }

    /// Returns all comments as lines of one text, or `None` if there are none.
    fn comment(&self) -> Option<String> {
        let mut all: Option<String> = None;
        for text in self.comments() {
            let all = all.get_or_insert_default();
            if !all.is_empty() {
                all.push('\n');
            }
            all.push_str(text);
        }
        all
    }
}

impl Execution<'_, '_, '_> {
    fn operation(&mut self, operation: &Operation) -> Result<(), AbortReason> {
        match operation {
            Operation::Insert {
                table,
                uuid,
                duplicate_error,
                values,
            } => self.insert(*table, *uuid, duplicate_error.as_deref(), values)?,
            Operation::Select {
                table,
                condition,
                columns,
                sort,
            } => self.select(*table, condition, columns, sort)?,
            Operation::Update {
                table,
                condition,
                values,
            } => self.update(*table, condition, values)?,
            Operation::Mutate {
                table,
                condition,
                mutations,
            } => self.mutate(*table, condition, mutations)?,
            Operation::Delete { table, condition } => self.delete(*table, condition)?,
            Operation::Wait {
                table,
                condition,
                columns,
                until_equal,
                rows,
                timeout,
            } => {
                let equal = self.rows_equal(*table, condition, columns, rows)?;
                if equal != *until_equal {
                    return Err(self.wait_failed(*timeout));
                }
                self.empty_result();
            }
            Operation::Commit { durable } => {
                self.durable |= durable;
                self.empty_result();
            }
            Operation::Abort => {
                return Err(Error::new(Tag::Aborted, "aborted by request").into());
            }
            Operation::Comment(_) => self.empty_result(),
            Operation::Assert { lock } => {
                if !(self.context.owns_lock)(lock) {
                    let details = format!("Asserted lock {lock} not held.");
                    return Err(Error::new(Tag::NotOwner, details).into());
                }
                self.empty_result();
            }
        }
        self.check_writable(operation)?;
        Ok(self.require(0)?)
    }

    /// Returns the rows that satisfy a condition and that the client may see.
    fn find_rows(&self, table: TableId, condition: &Condition) -> Vec<Arc<Row>> {
        let mut rows = query::find_rows(&self.draft, table, condition);
        if let Some(filter) = self.filter {
            rows.retain(|row| filter.shows(table, row));
        }
        rows
    }

    /// Returns the memory of the changes and results so far.
    fn demand(&self) -> Demand {
        Demand {
            data: self.draft.memory(self.request_size),
            results: self.reply.length(),
            record: 0,
        }
    }

    /// Requires the memory used so far, and `temporary` bytes more.
    fn require(&mut self, temporary: usize) -> Result<(), Error> {
        let mut demand = self.demand();
        demand.data += temporary;
        self.meter.require(demand)
    }

    /// Requires the memory for the record. It can be far larger than the changes, whose rows share their values.
    fn require_record<'a>(&mut self, comments: impl Iterator<Item = &'a str>) -> Result<(), Error> {
        if self.draft.touched.is_empty() || !self.meter.is_limited() {
            return Ok(());
        }
        let mut demand = self.demand();
        demand.record = comments.map(write::string_length).sum();
        for ((table, _), change) in &self.draft.touched {
            let schema = self.draft.version.schema().table(*table);
            demand.record += record::change_size(change, schema);
            self.meter.require(demand)?;
        }
        Ok(())
    }

    /// Returns an error if the operation writes to a read-only or reserved database.
    fn check_writable(&self, operation: &Operation) -> Result<(), Error> {
        let Some(name) = operation.write_name() else {
            return Ok(());
        };
        if self.context.read_only {
            return Err(Error::new(
                Tag::NotAllowed,
                format!("{name} operation not allowed when database server is in read only mode"),
            ));
        }
        let database = &self.draft.version.schema().name;
        if database.starts_with('_') {
            return Err(Error::new(
                Tag::NotAllowed,
                format!("{name} operation not allowed on table in reserved database {database}"),
            ));
        }
        Ok(())
    }

    fn empty_result(&mut self) {
        self.reply.begin_result().extend_from_slice(b"{}");
    }

    fn count_result(&mut self, count: usize) {
        let out = self.reply.begin_result();
        out.extend_from_slice(b"{\"count\":");
        write::integer(out, count as i64);
        out.push(b'}');
    }

    fn insert(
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

    fn select(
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
            self.meter.require(demand)?;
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

    fn update(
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

    fn mutate(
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

    fn delete(&mut self, table: TableId, condition: &Condition) -> Result<(), Error> {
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
    fn rows_equal(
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

    /// Returns the consequence of a `wait` whose condition is not true.
    fn wait_failed(&self, timeout: Option<u64>) -> AbortReason {
        let elapsed = self.context.elapsed;
        match timeout {
            Some(timeout) if elapsed >= timeout => {
                let details = if elapsed > 0 {
                    format!("\"wait\" timed out after {elapsed} ms")
                } else {
                    "\"where\" clause test failed".to_owned()
                };
                AbortReason::Failed(Error::new(Tag::TimedOut, details))
            }
            _ => AbortReason::Blocked(timeout),
        }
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
