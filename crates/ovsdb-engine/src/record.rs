//! Log records: a transaction's changes as JSON, in the format of OVSDB's files (ovsdb(5), "Transaction Record"; `data`
//! of an entry in a clustered log).
//!
//! A record is an object with a member for each changed table. That member is an object with a member for each changed
//! row:
//!
//! - `null` for a deleted row,
//! - the columns without their default value for an inserted row,
//! - the changed columns for a modified row: as differences if the record contains `"_is_diff": true` (since Open
//!   vSwitch 2.15), otherwise as new values.
//!
//! Ephemeral columns are omitted, unless the writer asks for [`Columns::All`]. Readers accept them.

use std::sync::Arc;

use ovsdb::datum_print::RealFormat;
use ovsdb::json::write::{self, ObjectWriter};
use ovsdb::json::{Json, JsonKind};
use ovsdb::{Atom, Column, ColumnId, Datum, Error, NoNames, TableId, TableSchema, Tag, Uuid, atom};

use crate::changes::{Changes, RowChange};
use crate::commit::commit;
use crate::draft::Draft;
use crate::row::Row;
use crate::version::Version;

const IS_DIFF: &[u8] = b",\"_is_diff\":true";

/// The treatment of tables and columns that the schema does not contain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Strictness {
    /// They are errors.
    Exact,
    /// They are skipped, as the record can be from another version of the schema.
    Converting,
}

/// The columns that a record contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Columns {
    Persistent,
    /// Also the ephemeral columns and `_version`, so that the record restores all that a client can see.
    All,
}

impl Columns {
    fn of(self, table: &TableSchema) -> impl Iterator<Item = (ColumnId, &Column)> {
        table.all_columns().filter(move |(id, column)| match self {
            Columns::Persistent => id.index() >= ColumnId::STANDARD_COUNT && column.persistent,
            Columns::All => *id != ColumnId::UUID,
        })
    }
}

/// Appends the record of a transaction. `date` is in milliseconds since the epoch.
///
/// Returns false and appends nothing if only ephemeral columns have changed, as the transaction needs no record then.
pub fn write_changes(
    out: &mut Vec<u8>,
    changes: &Changes,
    date: u64,
    comment: Option<&str>,
) -> bool {
    write_changes_as(out, changes, date, comment, true)
}

/// Like [`write_changes`]. Without `differences`, modified columns are written as new values, for `ovsdb-server`
/// before 2.15.
pub fn write_changes_as(
    out: &mut Vec<u8>,
    changes: &Changes,
    date: u64,
    comment: Option<&str>,
    differences: bool,
) -> bool {
    let start = out.len();
    write_header(out, date, comment);
    let has_rows = write_change_members(out, changes, Columns::Persistent, differences);
    out.push(b'}');
    if !has_rows {
        out.truncate(start);
    }
    has_rows
}

/// Appends what follows [`write_header`] in the record of a transaction, without the closing brace. Returns whether
/// there are any rows.
pub fn write_change_members(
    out: &mut Vec<u8>,
    changes: &Changes,
    columns: Columns,
    differences: bool,
) -> bool {
    let encoding = if differences && is_readable_as_difference(changes, columns) {
        out.extend_from_slice(IS_DIFF);
        ColumnEncoding::Differences
    } else {
        ColumnEncoding::Values
    };
    let mut has_rows = false;
    for table in &changes.tables {
        let schema = changes.schema.table(table.table);
        let mut rows = TableWriter::new(out, &schema.name, encoding, columns);
        for row in &table.rows {
            rows.change(row, schema);
        }
        has_rows |= rows.close();
    }
    has_rows
}

/// Returns the approximate length of a changed row in a record, in bytes.
pub(crate) fn change_size(change: &RowChange, schema: &TableSchema) -> usize {
    /// The row's UUID and punctuation.
    const ROW: usize = 44;
    let Some(new) = &change.new else {
        return ROW;
    };
    let mut size = ROW;
    for (id, column) in schema.own_columns() {
        let new = new.get(id);
        let old = change.old.as_ref().map_or(&Datum::Empty, |old| old.get(id));
        if old == new {
            continue;
        }
        size += column.name.len();
        if old.is_empty() || !column.column_type.is_composite() {
            size += new.text_size();
            continue;
        }
        let text =
            |key: &Atom, value: Option<&Atom>| key.text_size() + value.map_or(0, Atom::text_size);
        let mut removed = 0;
        Datum::compare(
            old,
            new,
            |k, v| removed += text(k, v),
            |k, v| size += text(k, v),
        );
        size += removed;
    }
    size
}

/// The format of modified columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ColumnEncoding {
    Differences,
    Values,
}

/// Returns whether `ovsdb-server` 3.1 would read all differences correctly. It writes two kinds that it cannot read:
/// it rejects a difference with more elements than its column allows, and it takes the difference from a default value
/// for the new value, even if that default is not empty.
fn is_readable_as_difference(changes: &Changes, columns: Columns) -> bool {
    changes.tables.iter().all(|table| {
        let schema = changes.schema.table(table.table);
        let bounded = columns.of(schema).filter(|(_, column)| {
            let (min, max) = (column.column_type.min, column.column_type.max);
            (min > 0 || max != u32::MAX) && (max > 1 || column.column_type.is_map())
        });
        let bounded: Vec<_> = bounded.collect();
        bounded.is_empty()
            || table.rows.iter().all(|row| match (&row.old, &row.new) {
                (Some(old), Some(new)) => bounded.iter().all(|(id, column)| {
                    let (old, new) = (old.get(*id), new.get(*id));
                    let column_type = &column.column_type;
                    old == new
                        || (old.is_empty() || *old != column_type.default_datum())
                            && Datum::diff(old, new, column_type).len() <= column_type.max as usize
                }),
                _ => true,
            })
    })
}

/// Appends a record that contains all rows. Applied to an empty database, it restores the version.
pub fn write_contents(out: &mut Vec<u8>, version: &Version, date: u64, comment: Option<&str>) {
    write_header(out, date, comment);
    write_content_members(out, version, Columns::Persistent);
    out.push(b'}');
}

/// Appends what follows [`write_header`] in a record of all rows, without the closing brace.
pub fn write_content_members(out: &mut Vec<u8>, version: &Version, columns: Columns) {
    out.extend_from_slice(IS_DIFF);
    for (id, table) in version.tables() {
        let schema = version.schema().table(id);
        let mut rows = TableWriter::new(out, &schema.name, ColumnEncoding::Differences, columns);
        for row in table.rows() {
            rows.insert(row, schema);
        }
        rows.close();
    }
}

/// Appends the beginning of a record: the opening brace, the comment and the date.
pub fn write_header(out: &mut Vec<u8>, date: u64, comment: Option<&str>) {
    out.push(b'{');
    if let Some(comment) = comment {
        out.extend_from_slice(b"\"_comment\":");
        write::string(out, comment);
        out.push(b',');
    }
    out.extend_from_slice(b"\"_date\":");
    write::integer(out, i64::try_from(date).unwrap_or(i64::MAX));
}

/// A writer for the rows of one table. The table's member begins with the first row.
struct TableWriter<'a> {
    out: &'a mut Vec<u8>,
    table: &'a str,
    rows: usize,
    encoding: ColumnEncoding,
    columns: Columns,
}

impl<'a> TableWriter<'a> {
    fn new(
        out: &'a mut Vec<u8>,
        table: &'a str,
        encoding: ColumnEncoding,
        columns: Columns,
    ) -> Self {
        TableWriter {
            out,
            table,
            rows: 0,
            encoding,
            columns,
        }
    }

    fn begin_row(&mut self, uuid: &Uuid) {
        if self.rows == 0 {
            self.out.push(b',');
            write::string(self.out, self.table);
            self.out.extend_from_slice(b":{");
        } else {
            self.out.push(b',');
        }
        self.rows += 1;
        write::uuid(self.out, uuid);
        self.out.push(b':');
    }

    fn insert(&mut self, row: &Row, schema: &TableSchema) {
        self.begin_row(&row.uuid());
        let mut object = ObjectWriter::open(self.out);
        for (id, column) in self.columns.of(schema) {
            let value = row.get(id);
            if *value != column.column_type.default_datum() {
                let out = object.member(&column.name);
                value.write_json(out, &column.column_type, RealFormat::Exact);
            }
        }
        object.close();
    }

    fn change(&mut self, change: &RowChange, schema: &TableSchema) {
        match (&change.old, &change.new) {
            (None, Some(new)) => self.insert(new, schema),
            (Some(old), Some(new)) => self.modify(old, new, schema),
            (_, None) => {
                self.begin_row(&change.uuid);
                self.out.extend_from_slice(b"null");
            }
        }
    }

    fn modify(&mut self, old: &Row, new: &Row, schema: &TableSchema) {
        let is_changed = |(id, _): &(_, &Column)| old.get(*id) != new.get(*id);
        let mut changed = self.columns.of(schema).filter(is_changed).peekable();
        if changed.peek().is_none() {
            return;
        }
        self.begin_row(&new.uuid());
        let mut object = ObjectWriter::open(self.out);
        for (id, column) in changed {
            let (column_type, new) = (&column.column_type, new.get(id));
            let value = match self.encoding {
                ColumnEncoding::Differences => &Datum::diff(old.get(id), new, column_type),
                ColumnEncoding::Values => new,
            };
            value.write_json(object.member(&column.name), column_type, RealFormat::Exact);
        }
        object.close();
    }

    /// Ends the table's member. Returns whether there are any rows.
    fn close(self) -> bool {
        if self.rows > 0 {
            self.out.push(b'}');
        }
        self.rows > 0
    }
}

/// Applies a record to a version, with the same checks as for a transaction.
pub fn apply(
    version: &Version,
    record: Json<'_>,
    strictness: Strictness,
    new_uuid: &mut dyn FnMut() -> Uuid,
) -> Result<(Version, Changes), Error> {
    replay(version.clone(), record, strictness, new_uuid)
}

/// Like [`apply`], but takes the version by value and modifies it in place, which saves copies of tree nodes. Used to
/// read a file.
pub fn replay(
    version: Version,
    record: Json<'_>,
    strictness: Strictness,
    new_uuid: &mut dyn FnMut() -> Uuid,
) -> Result<(Version, Changes), Error> {
    if record.kind() != JsonKind::Object {
        return Err(Error::syntax(record, "object expected"));
    }
    let schema = version.schema().clone();
    let is_diff = record.member("_is_diff").and_then(Json::boolean) == Some(true);
    let mut draft = Draft::new(version);
    for (name, rows) in record.members() {
        let name = name.string().unwrap_or_default();
        let Some(table) = schema.find(&name) else {
            let known = match &*name {
                "_date" => rows.kind() == JsonKind::Integer,
                "_is_diff" => rows.boolean().is_some(),
                "_comment" => true,
                _ => strictness == Strictness::Converting,
            };
            if known {
                continue;
            }
            let details = format!("No table named {name}.");
            return Err(Error::about(record, Tag::UnknownTable, details));
        };
        if rows.kind() != JsonKind::Object {
            return Err(Error::syntax(rows, "object expected"));
        }
        for (uuid, row) in rows.members() {
            let uuid = uuid.string().unwrap_or_default();
            let uuid = atom::parse_uuid(&uuid)
                .ok_or_else(|| Error::syntax(rows, format!("\"{uuid}\" is not a valid UUID")))?;
            apply_row(&mut draft, table, uuid, row, is_diff, strictness, new_uuid)?;
        }
    }
    commit(draft, new_uuid)
}

fn apply_row(
    draft: &mut Draft,
    table: TableId,
    uuid: Uuid,
    json: Json<'_>,
    is_diff: bool,
    strictness: Strictness,
    new_uuid: &mut dyn FnMut() -> Uuid,
) -> Result<(), Error> {
    let old = draft.row(table, &uuid).cloned();
    if json.kind() == JsonKind::Null {
        if old.is_none() {
            let details = format!("transaction deletes row {uuid} that does not exist");
            return Err(Error::new(Tag::SyntaxError, details));
        }
        draft.delete(table, &uuid);
        return Ok(());
    }
    if json.kind() != JsonKind::Object {
        return Err(Error::syntax(json, "row must be JSON object"));
    }
    let table_schema = draft.version.schema().table(table);
    let is_diff = is_diff && old.is_some();
    let mut row = match &old {
        Some(old) => (**old).clone(),
        None => {
            let mut row = Row::with_defaults(table_schema, uuid);
            row.set_version(new_uuid());
            row
        }
    };
    for (name, value) in json.members() {
        let id = match table_schema.find_json(name) {
            Some(id) => id,
            None if strictness == Strictness::Converting => continue,
            None => return Err(table_schema.unknown_column(json, name)),
        };
        let value = parse_column(row.get(id), value, table_schema, id, is_diff)?;
        row.set(id, value);
    }
    row.set_uuid(uuid);
    draft.put(table, Arc::new(row));
    Ok(())
}

/// Returns the new value of a column, which `json` contains as a value or as a difference from `old`.
pub(crate) fn parse_column(
    old: &Datum,
    json: Json<'_>,
    table: &TableSchema,
    id: ColumnId,
    is_diff: bool,
) -> Result<Datum, Error> {
    let column_type = &table.column(id).column_type;
    if !is_diff {
        return Datum::parse(json, column_type, &mut NoNames);
    }
    let new = old.apply_diff(&Datum::parse_diff(json, column_type)?, column_type);
    if new.len() < column_type.min as usize || new.len() > column_type.max as usize {
        let details = format!(
            "difference leaves {} elements in column {}",
            new.len(),
            table.column(id).name
        );
        return Err(Error::new(Tag::OvsdbError, details));
    }
    Ok(new)
}
