//! The state of another server's databases, from its database `_Server` (ovsdb-server(5)).

use std::collections::BTreeSet;
use std::sync::Arc;

use ovsdb::json::{Json, write};
use ovsdb::{Datum, Error, Schema, Tag, Uuid};
use ovsdb_engine::updates::{self, UpdateEncoding};
use ovsdb_engine::{Row, Version};

/// Name of the database that contains the rows.
pub(super) const DATABASE: &str = "_Server";
/// Name of the table that contains the rows.
const TABLE: &str = "Database";
/// The monitored columns. Older servers have no `index`.
const COLUMNS: [&str; 7] = [
    "name",
    "model",
    "connected",
    "leader",
    "schema",
    "cid",
    "index",
];

/// A copy of the table's rows.
#[derive(Debug)]
pub(super) struct ServerRows {
    version: Version,
}

/// The row of one database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ServerRow {
    pub(super) model: String,
    pub(super) connected: bool,
    pub(super) has_schema: bool,
    pub(super) index: Option<i64>,
}

impl ServerRows {
    /// Returns an empty copy for this schema of `_Server`.
    pub(super) fn new(schema: Json<'_>) -> Result<ServerRows, Error> {
        let schema = Schema::parse(schema)?;
        if schema.find(TABLE).is_none() {
            let details = format!("{DATABASE} lacks table {TABLE}");
            return Err(Error::new(Tag::UnknownTable, details));
        }
        let version = Version::empty(Arc::new(schema));
        Ok(ServerRows { version })
    }

    /// Writes the `<monitor-requests>` for the rows.
    pub(super) fn write_monitor_requests(&self, out: &mut Vec<u8>) {
        out.push(b'{');
        write::string(out, TABLE);
        out.extend_from_slice(b":[{\"columns\":");
        let table = self.table();
        let known = |name: &&str| table.is_some_and(|table| table.find(name).is_some());
        write::array(out, COLUMNS.into_iter().filter(known), write::string);
        out.extend_from_slice(b"}]}");
    }

    fn table(&self) -> Option<&ovsdb::TableSchema> {
        let schema = self.version.schema();
        schema.find(TABLE).map(|table| schema.table(table))
    }

    /// Replaces all rows by those of a monitor's first reply.
    pub(super) fn set_initial(&mut self, rows: Json<'_>) -> Result<(), Error> {
        let excluded = BTreeSet::new();
        let (version, _) =
            updates::replace(&self.version, rows, UpdateEncoding::Differences, &excluded)?;
        self.version = version;
        Ok(())
    }

    pub(super) fn apply_update(&mut self, update: Json<'_>) -> Result<(), Error> {
        let (version, _) = updates::apply(&self.version, update, UpdateEncoding::Differences)?;
        self.version = version;
        Ok(())
    }

    /// Returns the row of the database with this cluster ID, or with this name if `cluster` is `None`.
    pub(super) fn find(&self, name: &str, cluster: Option<Uuid>) -> Option<ServerRow> {
        let schema = self.version.schema();
        let id = schema.find(TABLE)?;
        let table = schema.table(id);
        let value = |row: &'_ Row, column: &str| -> Datum {
            let column = table.find(column);
            column.map_or_else(Datum::default, |column| row.get(column).clone())
        };
        let text = |datum: &Datum| datum.atoms().first()?.as_str().map(str::to_owned);
        let row = self.version.table(id).rows().find(|row| match cluster {
            Some(cluster) => {
                let cid = value(row, "cid");
                cid.atoms().first().and_then(|atom| atom.as_uuid()) == Some(cluster)
            }
            None => text(&value(row, "name")).as_deref() == Some(name),
        })?;
        Some(ServerRow {
            model: text(&value(row, "model")).unwrap_or_default(),
            connected: matches!(
                value(row, "connected").atoms(),
                [ovsdb::Atom::Boolean(true)]
            ),
            has_schema: !value(row, "schema").is_empty(),
            index: match value(row, "index").atoms() {
                [ovsdb::Atom::Integer(index)] => Some(*index),
                _ => None,
            },
        })
    }
}

impl ServerRow {
    /// Returns why the server cannot be used now, or `None` if it can. `min_index` is the log index that another
    /// member of the cluster had reached.
    pub(super) fn unusable_reason(&self, min_index: i64) -> Option<&'static str> {
        match &*self.model {
            "clustered" if !self.has_schema => {
                Some("clustered database server has not yet joined cluster; trying another server")
            }
            "clustered" if !self.connected => Some(
                "clustered database server is disconnected from cluster; trying another server",
            ),
            "clustered" if self.index.unwrap_or(0) < min_index => {
                Some("clustered database server has stale data; trying another server")
            }
            "relay" if !self.has_schema => Some(
                "relay database server has not yet connected to the relay source; trying another server",
            ),
            "relay" if !self.connected => Some(
                "relay database server is disconnected from the relay source; trying another server",
            ),
            _ if !self.has_schema => Some("missing database schema"),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ovsdb::json::Document;

    const SCHEMA: &str = r#"{"name":"_Server","version":"1.1.0","tables":{"Database":{"columns":{
        "name":{"type":"string"},"model":{"type":"string"},"connected":{"type":"boolean"},
        "leader":{"type":"boolean"},"schema":{"type":{"key":"string","min":0,"max":1}},
        "cid":{"type":{"key":"uuid","min":0,"max":1}}}}}}"#;

    #[test]
    fn usability_follows_updated_rows() {
        let schema = Document::parse(SCHEMA).expect("JSON");
        let mut rows = ServerRows::new(schema.root()).expect("schema");
        let mut requests = Vec::new();
        rows.write_monitor_requests(&mut requests);
        let expected =
            r#"{"Database":[{"columns":["name","model","connected","leader","schema","cid"]}]}"#;
        assert_eq!(String::from_utf8_lossy(&requests), expected);
        let id = "00000000-0000-0000-0000-000000000001";
        let first = format!(
            r#"{{"Database":{{"{id}":{{"initial":{{"name":"D","model":"clustered","cid":["uuid","{id}"]}}}}}}}}"#
        );
        rows.set_initial(Document::parse(first).expect("JSON").root())
            .expect("rows");
        let row = rows.find("D", None).expect("row");
        assert!(
            row.unusable_reason(0)
                .is_some_and(|why| why.contains("not yet joined"))
        );
        let update =
            format!(r#"{{"Database":{{"{id}":{{"modify":{{"schema":"x","connected":true}}}}}}}}"#);
        rows.apply_update(Document::parse(update).expect("JSON").root())
            .expect("rows");
        let row = rows.find("other", Some(Uuid::from_u128(1))).expect("row");
        assert_eq!(row.unusable_reason(0), None);
        assert!(
            row.unusable_reason(1)
                .is_some_and(|why| why.contains("stale"))
        );
        assert_eq!(rows.find("other", None), None);
    }
}
