//! Parsing of operations. Checks have the same order as in `ovsdb-server`, as the first error is reported.

use ovsdb::error::Tag;
use ovsdb::json::{Json, JsonKind};
use ovsdb::members::{Kinds, Members};
use ovsdb::names::SymbolTable;
use ovsdb::schema::Column;
use ovsdb::{
    ColumnId, Condition, Datum, Error, Mutation, Schema, TableId, TableSchema, Uuid, atom,
};

use super::{Operation, Values};

/// Parses operation `number` of `count`, counted from 1.
pub(crate) fn parse(
    json: Json<'_>,
    number: usize,
    count: usize,
    schema: &Schema,
    names: &mut SymbolTable,
) -> Result<Operation, Error> {
    let what = format_args!("ovsdb operation {number} of {count}");
    let members = Members::new(json, &what);
    let operation = parse_members(&members, schema, names);
    // An error about a missing, invalid or unknown member takes precedence.
    members.finish()?;
    operation
}

fn parse_members(
    members: &Members,
    schema: &Schema,
    names: &mut SymbolTable,
) -> Result<Operation, Error> {
    let op = members.required("op", Kinds::ID).and_then(Json::string);
    members.check()?;
    match op.as_deref().unwrap_or_default() {
        "insert" => parse_insert(members, schema, names),
        "select" => parse_select(members, schema, names),
        "update" => parse_update(members, schema, names),
        "mutate" => parse_mutate(members, schema, names),
        "delete" => parse_delete(members, schema, names),
        "wait" => parse_wait(members, schema, names),
        "commit" => {
            let durable = members.required("durable", Kinds::BOOLEAN);
            Ok(Operation::Commit {
                durable: durable.and_then(Json::boolean).unwrap_or(false),
            })
        }
        "abort" => Ok(Operation::Abort),
        "comment" => {
            let comment = members.required("comment", Kinds::STRING);
            Ok(Operation::Comment(owned(comment)))
        }
        "assert" => {
            let lock = members.required("lock", Kinds::ID);
            Ok(Operation::Assert { lock: owned(lock) })
        }
        unknown => {
            members.fail(format!("No operation \"{unknown}\""));
            Ok(Operation::Abort)
        }
    }
}

fn owned(json: Option<Json<'_>>) -> String {
    json.and_then(Json::string).unwrap_or_default().into_owned()
}

/// Returns a required member. It is present if [`Members::check`] has found no error.
fn present<'a>(members: &Members<'a>, json: Option<Json<'a>>) -> Result<Json<'a>, Error> {
    json.ok_or_else(|| Error::syntax(members.json(), "missing member"))
}

fn parse_table(members: &Members<'_>, schema: &Schema) -> Option<TableId> {
    let name = members.required("table", Kinds::ID)?.string()?;
    let table = schema.find(&name);
    if table.is_none() {
        members.fail(format!("No table named {name}."));
    }
    table
}

/// Returns the table if no error has been recorded.
fn present_table(members: &Members<'_>, table: Option<TableId>) -> Result<TableId, Error> {
    members.check()?;
    table.ok_or_else(|| Error::syntax(members.json(), "missing table"))
}

fn parse_insert(
    members: &Members,
    schema: &Schema,
    names: &mut SymbolTable,
) -> Result<Operation, Error> {
    let table = parse_table(members, schema);
    let uuid_json = members.optional("uuid", Kinds::STRING);
    let name_json = members.optional("uuid-name", Kinds::ID);
    let row = members.required("row", Kinds::OBJECT);
    let table = present_table(members, table)?;
    let row = present(members, row)?;
    let table_schema = schema.table(table);

    let chosen = match uuid_json {
        None => None,
        Some(json) => {
            let uuid = atom::parse_uuid(&json.string().unwrap_or_default())
                .ok_or_else(|| Error::syntax(json, "bad uuid"))?;
            let details = format!(
                "This UUID would duplicate a UUID already present within the \"{}\" table or \
                 deleted from this table within the same transaction.",
                table_schema.name
            );
            let duplicate_error = Error::about(json, Tag::DuplicateUuid, details);
            Some((uuid, Box::new(duplicate_error)))
        }
    };
    let (chosen, duplicate_error) = chosen.unzip();
    let values = (|| {
        let uuid = resolve_row_uuid(name_json, chosen, names)?;
        let values = parse_row(row, table_schema, names)?;
        check_defaults(&values, table_schema)?;
        Ok((uuid, values))
    })();
    let (uuid, values) = match (values, chosen) {
        (Ok((uuid, values)), _) => (uuid, Ok(values)),
        (Err(error), Some(uuid)) => (uuid, Err(Box::new(error))),
        (Err(error), None) => return Err(error),
    };
    Ok(Operation::Insert {
        table,
        uuid,
        duplicate_error,
        values,
    })
}

/// Returns the UUID of a new row: the one that the request specifies, or the one of its `uuid-name`, or a new one.
fn resolve_row_uuid(
    name_json: Option<Json<'_>>,
    chosen: Option<Uuid>,
    names: &mut SymbolTable,
) -> Result<Uuid, Error> {
    let Some(json) = name_json else {
        return Ok(chosen.unwrap_or_else(|| names.new_uuid()));
    };
    let symbol = names.symbol(&json.string().unwrap_or_default());
    if symbol.created {
        return Err(Error::about(
            json,
            Tag::DuplicateUuidName,
            "This \"uuid-name\" appeared on an earlier \"insert\" operation.",
        ));
    }
    symbol.created = true;
    if let Some(uuid) = chosen {
        symbol.uuid = uuid;
    }
    Ok(symbol.uuid)
}

fn parse_row(
    json: Json<'_>,
    table: &TableSchema,
    names: &mut SymbolTable,
) -> Result<Values, Error> {
    if json.kind() != JsonKind::Object {
        return Err(Error::syntax(json, "row must be JSON object"));
    }
    let mut values = Values::with_capacity(json.len());
    for (name, value) in json.members() {
        let unknown = || table.unknown_column(json, name);
        let id = table.find_json(name).ok_or_else(unknown)?;
        let column_type = &table.column(id).column_type;
        values.push((id, Datum::parse(value, column_type, names)?));
    }
    Ok(values)
}

/// Checks the default values of columns that an insert omits against the constraints.
fn check_defaults(values: &Values, table: &TableSchema) -> Result<(), Error> {
    for (id, column) in table.own_columns() {
        if has_plain_default(column) || values.iter().any(|(given, _)| *given == id) {
            continue;
        }
        // The default has one element.
        for base in column.column_type.bases() {
            base.check(&base.atomic.default_atom())?;
        }
    }
    Ok(())
}

/// Returns whether the default value cannot violate a constraint.
fn has_plain_default(column: &Column) -> bool {
    column.column_type.min == 0 || column.column_type.bases().all(|base| base.is_plain())
}

/// Parses an optional list of columns. Without a list, all columns are returned.
fn parse_columns(json: Option<Json<'_>>, table: &TableSchema) -> Result<Vec<ColumnId>, Error> {
    match json {
        Some(json) => ovsdb::parse_column_names(json, table),
        None => Ok(table.all_columns().map(|(id, _)| id).collect()),
    }
}

fn parse_select(
    members: &Members,
    schema: &Schema,
    names: &mut SymbolTable,
) -> Result<Operation, Error> {
    let table = parse_table(members, schema);
    let condition = members.required("where", Kinds::ARRAY);
    let columns = members.optional("columns", Kinds::ARRAY);
    let sort = members.optional("sort", Kinds::ARRAY);
    let table = present_table(members, table)?;
    let table_schema = schema.table(table);
    Ok(Operation::Select {
        table,
        condition: Condition::parse(present(members, condition)?, table_schema, names)?,
        columns: parse_columns(columns, table_schema)?,
        sort: match sort {
            Some(sort) => parse_columns(Some(sort), table_schema)?,
            None => Vec::new(),
        },
    })
}

fn parse_update(
    members: &Members,
    schema: &Schema,
    names: &mut SymbolTable,
) -> Result<Operation, Error> {
    let table = parse_table(members, schema);
    let condition = members.required("where", Kinds::ARRAY);
    let row = members.required("row", Kinds::OBJECT);
    let table = present_table(members, table)?;
    let table_schema = schema.table(table);
    let values = parse_row(present(members, row)?, table_schema, names)?;
    for (id, _) in &values {
        let column = table_schema.column(*id);
        if !column.mutable {
            let details = format!(
                "Cannot update immutable column {} in table {}.",
                column.name, table_schema.name
            );
            return Err(Error::about(
                members.json(),
                Tag::ConstraintViolation,
                details,
            ));
        }
    }
    Ok(Operation::Update {
        table,
        condition: Condition::parse(present(members, condition)?, table_schema, names)?,
        values,
    })
}

fn parse_mutate(
    members: &Members,
    schema: &Schema,
    names: &mut SymbolTable,
) -> Result<Operation, Error> {
    let table = parse_table(members, schema);
    let condition = members.required("where", Kinds::ARRAY);
    let mutations = members.required("mutations", Kinds::ARRAY);
    let table = present_table(members, table)?;
    let table_schema = schema.table(table);
    let mutations = present(members, mutations)?
        .elements()
        .map(|mutation| Mutation::parse(mutation, table_schema, names))
        .collect::<Result<_, _>>()?;
    Ok(Operation::Mutate {
        table,
        mutations,
        condition: Condition::parse(present(members, condition)?, table_schema, names)?,
    })
}

fn parse_delete(
    members: &Members,
    schema: &Schema,
    names: &mut SymbolTable,
) -> Result<Operation, Error> {
    let condition = members.required("where", Kinds::ARRAY);
    let table = present_table(members, parse_table(members, schema))?;
    let condition = present(members, condition)?;
    Ok(Operation::Delete {
        table,
        condition: Condition::parse(condition, schema.table(table), names)?,
    })
}

fn parse_wait(
    members: &Members,
    schema: &Schema,
    names: &mut SymbolTable,
) -> Result<Operation, Error> {
    let timeout = members.optional("timeout", Kinds::INTEGER);
    let condition = members.required("where", Kinds::ARRAY);
    let columns = members.optional("columns", Kinds::ARRAY);
    let until = members.required("until", Kinds::STRING);
    let rows = members.required("rows", Kinds::ARRAY);
    let table = present_table(members, parse_table(members, schema))?;
    let table_schema = schema.table(table);
    let condition = Condition::parse(present(members, condition)?, table_schema, names)?;
    let columns = parse_columns(columns, table_schema)?;
    let timeout = match timeout {
        None => None,
        Some(json) => {
            let milliseconds = json.integer().and_then(|ms| u64::try_from(ms).ok());
            let negative = || Error::syntax(json, "timeout must be nonnegative");
            Some(milliseconds.ok_or_else(negative)?)
        }
    };
    let until = present(members, until)?;
    let until_equal = until.is_string("==");
    if !until_equal && !until.is_string("!=") {
        return Err(Error::syntax(until, "\"until\" must be \"==\" or \"!=\""));
    }
    let rows = present(members, rows)?
        .elements()
        .map(|row| parse_row(row, table_schema, names))
        .collect::<Result<_, _>>()?;
    Ok(Operation::Wait {
        table,
        condition,
        columns,
        until_equal,
        rows,
        timeout,
    })
}
