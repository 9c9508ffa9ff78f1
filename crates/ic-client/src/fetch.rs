//! Fetches all rows of a database in one transaction.

use std::sync::Arc;

use anyhow::{Context, bail};
use ovsdb::json::{Document, Json, write};
use ovsdb::{Schema, TableSchema, Uuid, atom};
use ovsdb_engine::Version;
use ovsdb_engine::record::{self, Strictness};
use ovsdb_net::client::{CallError, CallResult, quoted};
use serde_json::json;

use crate::leader::{ServerConnection, forwarding_operation, leads, row_in, row_params, schema_of};

/// Maximum length of the reply with all rows, in bytes.
const MAX_REPLY: usize = 1 << 30;
/// Maximum number of attempts. An attempt fails if the schema is converted in the meantime.
const MAX_ATTEMPTS: usize = 3;
/// Maximum number of rows that are converted at a time, where the schema allows it. Their text and its index take
/// several times the memory of the rows.
const MAX_RECORD_ROWS: usize = 2048;

/// The data of a database, with the versions of its rows.
#[derive(Debug)]
pub struct Fetched {
    /// The schema and the rows.
    pub version: Version,
    /// The UUID and the `_version` of each row, by table in the order of the schema. A `_version` is only valid on the
    /// server that the row was fetched from.
    pub row_versions: Vec<Vec<(Uuid, Uuid)>>,
}

/// The rows, and the replies to the requests that were sent along with that for them.
pub(super) struct Replies {
    pub(super) before: Vec<CallResult>,
    pub(super) fetched: Fetched,
    /// Whether the server was the leader, or standalone, after it had read the rows.
    pub(super) leads: bool,
    pub(super) after: Vec<CallResult>,
}

/// Fetches all rows in one transaction. Calls `on_progress` with the number of bytes received so far.
///
/// # Errors
/// If the server does not reply, if the schema changes repeatedly, or if the rows do not fit it.
pub async fn fetch(
    leader: &mut ServerConnection,
    on_progress: impl Fn(usize) + Send + 'static,
) -> anyhow::Result<Fetched> {
    Ok(fetch_between(leader, &[], &[], on_progress).await?.fetched)
}

/// Fetches all rows like [`fetch`], in one round trip with other methods and their parameters. The server handles them
/// in this order.
pub(super) async fn fetch_between(
    server: &mut ServerConnection,
    before: &[(&str, String)],
    after: &[(&str, String)],
    on_progress: impl Fn(usize) + Send + 'static,
) -> anyhow::Result<Replies> {
    server.client.set_max_message(MAX_REPLY);
    server.client.on_progress(on_progress);
    let remote = || server.remote.to_string();
    for _ in 0..MAX_ATTEMPTS {
        let schema = Arc::clone(&server.schema);
        let own =
            [rows_params(&schema), row_params(&schema.name)].map(|params| ("transact", params));
        let calls = before.iter().chain(&own).chain(after);
        let calls = Vec::from_iter(calls.map(|(method, params)| (*method, params.as_str())));
        let results = server.client.call_together(&calls).await;
        let mut results = results.with_context(remote)?.into_iter();
        let before = results.by_ref().take(before.len()).collect();
        let [text, row] = [(); 2].map(|()| results.next().unwrap_or(Err(CallError::Closed)));
        // The rows have this schema only if it is the same before and after the transaction.
        let row = row_in(&row?, &schema.name)?;
        let now = schema_of(&row)?;
        if now != *schema {
            server.schema = Arc::new(now);
            continue;
        }
        let fetched = read(text?, &schema);
        return Ok(Replies {
            before,
            fetched: fetched.with_context(|| format!("{}: the rows cannot be read", remote()))?,
            leads: leads(&row),
            after: results.collect(),
        });
    }
    bail!(
        "{}: the schema changed during each of {MAX_ATTEMPTS} attempts",
        remote()
    )
}

/// Returns the parameters of a transaction that a follower forwards, and that selects the versions of all rows.
pub(super) fn versions_params(schema: &Schema) -> String {
    let mut params = vec![json!(&*schema.name)];
    params.extend(schema.tables.iter().map(|table| {
        json!({"op": "select", "table": &*table.name, "where": [], "columns": ["_uuid", "_version"]})
    }));
    params.push(forwarding_operation(schema));
    json!(params).to_string()
}

/// Returns the versions in the reply to [`versions_params`], in the form of [`Fetched::row_versions`].
pub(super) fn versions_in(
    reply: CallResult,
    schema: &Schema,
) -> anyhow::Result<Vec<Vec<(Uuid, Uuid)>>> {
    let reply = Document::parse(reply?)?;
    let of_table = |(position, table): (usize, &TableSchema)| {
        let rows = rows_of(reply.root(), position, table)?.elements();
        rows.map(|row| Ok((id(row, "_uuid")?, id(row, "_version")?)))
            .collect()
    };
    schema.tables.iter().enumerate().map(of_table).collect()
}

/// Returns the rows in the result of the `select` operation at a position.
fn rows_of<'a>(
    results: Json<'a>,
    position: usize,
    table: &TableSchema,
) -> anyhow::Result<Json<'a>> {
    let result = results.element(position);
    result
        .and_then(|result| result.member("rows"))
        .with_context(|| {
            let error = result.map_or("no result".into(), |r| String::from_utf8_lossy(r.source()));
            format!("{}: {error}", table.name)
        })
}

/// Returns the parameters of the transaction that selects all rows.
fn rows_params(schema: &Schema) -> String {
    let mut params = format!("[{}", quoted(&schema.name));
    for table in &schema.tables {
        let name = quoted(&table.name);
        params.push_str(&format!(r#",{{"op":"select","table":{name},"where":[]}}"#));
    }
    params.push(']');
    params
}

/// Converts the results of the `select` operations to records of a database file and replays them. So the rows are
/// checked like those of a file.
fn read(text: Vec<u8>, schema: &Arc<Schema>) -> anyhow::Result<Fetched> {
    let reply = Document::parse(text)?;
    let mut row_versions = Vec::with_capacity(schema.tables.len());
    let (mut linked, mut independent) = (Vec::new(), Vec::new());
    for (position, table) in schema.tables.iter().enumerate() {
        let rows = Vec::from_iter(rows_of(reply.root(), position, table)?.elements());
        let versions = rows
            .iter()
            .map(|row| Ok((id(*row, "_uuid")?, id(*row, "_version")?)));
        row_versions.push(versions.collect::<anyhow::Result<_>>()?);
        if can_follow_later(schema, table) {
            independent.push((table, rows));
        } else {
            linked.push((table, rows));
        }
    }
    let first = linked.iter().map(|(table, rows)| (*table, &rows[..]));
    let mut version = insert(Version::empty(Arc::clone(schema)), first)?;
    for (table, rows) in &independent {
        for part in rows.chunks(MAX_RECORD_ROWS) {
            version = insert(version, [(*table, part)])?;
        }
    }
    Ok(Fetched {
        version,
        row_versions,
    })
}

/// Returns whether the rows of a table, such as the routes, can be inserted in any order after all others: no row
/// refers to them, and none depends on their references to exist.
fn can_follow_later(schema: &Schema, table: &TableSchema) -> bool {
    let mut all = schema
        .tables
        .iter()
        .flat_map(|it| referenced_tables(schema, it));
    table.is_root
        && all.all(|it| it.name != table.name)
        && referenced_tables(schema, table).all(|it| it.is_root)
}

fn referenced_tables<'a>(
    schema: &'a Schema,
    table: &'a TableSchema,
) -> impl Iterator<Item = &'a TableSchema> {
    let types = table.columns.iter().map(|it| &it.column_type);
    let bases = types.flat_map(|it| [&it.key].into_iter().chain(&it.value));
    bases.filter_map(|it| Some(schema.table(it.reference()?.0)))
}

/// Replays one record with selected rows.
fn insert<'a>(
    version: Version,
    tables: impl IntoIterator<Item = (&'a TableSchema, &'a [Json<'a>])>,
) -> anyhow::Result<Version> {
    let mut record = Vec::new();
    let mut members = write::ObjectWriter::open(&mut record);
    for (table, rows) in tables {
        let mut object = write::ObjectWriter::open(members.member(&table.name));
        for row in rows {
            write_row(object.member(&id(*row, "_uuid")?.to_string()), *row);
        }
        object.close();
    }
    members.close();
    let record = Document::parse(record)?;
    Ok(record::replay(version, record.root(), Strictness::Exact, &mut Uuid::new_v4)?.0)
}

fn write_row(out: &mut Vec<u8>, row: Json<'_>) {
    let mut object = write::ObjectWriter::open(out);
    for (name, value) in row.members() {
        let name = name.string().unwrap_or_default();
        if name != "_uuid" && name != "_version" {
            object.member(&name).extend_from_slice(value.source());
        }
    }
    object.close();
}

fn id(row: Json<'_>, column: &str) -> anyhow::Result<Uuid> {
    let id = row.member(column).and_then(|value| value.element(1));
    let id = id
        .and_then(Json::string)
        .and_then(|text| atom::parse_uuid(&text));
    id.with_context(|| format!("a row without a {column}"))
}
