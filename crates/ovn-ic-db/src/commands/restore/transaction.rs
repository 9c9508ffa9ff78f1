//! The transaction that restores a backup.

use ic_client::Fetched;
use ovsdb::datum_print::RealFormat;
use ovsdb::json::write;
use ovsdb::{ColumnId, TableSchema, Uuid};
use ovsdb_engine::Row;

use super::difference::{Change, Difference};

/// Returns the parameters of `transact`, and the number of `wait` operations at their beginning. There is one for each
/// table: the transaction fails if another client has changed a row since the data was fetched. A `commit` operation
/// makes the transaction durable before the server replies.
pub fn params(fetched: &Fetched, difference: &Difference) -> (String, usize) {
    let schema = fetched.version.schema();
    let mut out = b"[".to_vec();
    write::string(&mut out, &schema.name);
    for (table, row_versions) in schema.tables.iter().zip(&fetched.row_versions) {
        write_wait(&mut out, table, row_versions);
    }
    for (table, uuid, change) in &difference.changes {
        write_change(&mut out, schema.table(*table), uuid, change);
    }
    out.extend_from_slice(br#",{"op":"comment","comment":"ovn-ic-db restore"}"#);
    out.extend_from_slice(br#",{"op":"commit","durable":true}]"#);
    let text = String::from_utf8_lossy(&out).into_owned();
    (text, schema.tables.len())
}

/// Appends a `wait` operation that fails if a row was changed, inserted or deleted. A server gives a row a new
/// `_version` whenever the row changes.
fn write_wait(out: &mut Vec<u8>, table: &TableSchema, row_versions: &[(Uuid, Uuid)]) {
    out.extend_from_slice(br#",{"op":"wait","timeout":0,"until":"==","where":[],"table":"#);
    write::string(out, &table.name);
    out.extend_from_slice(br#","columns":["_uuid","_version"],"rows":"#);
    write::array(out, row_versions, |out, (uuid, version)| {
        out.extend_from_slice(br#"{"_uuid":["uuid","#);
        write::uuid(out, uuid);
        out.extend_from_slice(br#"],"_version":["uuid","#);
        write::uuid(out, version);
        out.extend_from_slice(b"]}");
    });
    out.push(b'}');
}

fn write_change(out: &mut Vec<u8>, table: &TableSchema, uuid: &Uuid, change: &Change) {
    let name = match change {
        Change::Insert(_) => "insert",
        Change::Delete(_) => "delete",
        Change::Update { .. } => "update",
    };
    out.extend_from_slice(b",{\"op\":");
    write::string(out, name);
    out.extend_from_slice(b",\"table\":");
    write::string(out, &table.name);
    match change {
        Change::Insert(row) => {
            out.extend_from_slice(b",\"uuid\":");
            write::uuid(out, uuid);
            let default = |id: ColumnId| table.column(id).column_type.default_datum();
            let columns = table.own_columns().filter(|(_, column)| column.persistent);
            let set = columns.map(|(id, _)| id);
            let set = set.filter(|id| *row.get(*id) != default(*id));
            write_row(out, table, row, set);
        }
        Change::Delete(_) => write_where(out, uuid),
        Change::Update { new, columns, .. } => {
            write_where(out, uuid);
            write_row(out, table, new, columns.iter().copied());
        }
    }
    out.push(b'}');
}

fn write_where(out: &mut Vec<u8>, uuid: &Uuid) {
    out.extend_from_slice(br#","where":[["_uuid","==",["uuid","#);
    write::uuid(out, uuid);
    out.extend_from_slice(b"]]]");
}

fn write_row(
    out: &mut Vec<u8>,
    table: &TableSchema,
    row: &Row,
    columns: impl Iterator<Item = ColumnId>,
) {
    out.extend_from_slice(b",\"row\":");
    let mut object = write::ObjectWriter::open(out);
    for id in columns {
        let (column, value) = (table.column(id), row.get(id));
        let out = object.member(&column.name);
        value.write_json(out, &column.column_type, RealFormat::Exact);
    }
    object.close();
}
