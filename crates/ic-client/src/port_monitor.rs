//! Follows the zones, gateways and ports of the southbound database. It never downloads a route.

use std::sync::Arc;

use anyhow::Context;
use ic_rows::reader::RowReader;
use ic_rows::row::{Row, RowId};
use ic_schemas::IcDatabase;
use ovsdb::json::{Document, Json, write};
use ovsdb::{Schema, Uuid};
use ovsdb_engine::Version;
use ovsdb_engine::record::{self, Strictness};
use ovsdb_net::client::Client;
use serde_json::json;

/// Maximum length of the rows, and of their changes between two calls, in bytes. A zone has about 2 kB.
const MAX_ROWS: usize = 64 << 20;

/// A copy of those rows.
#[derive(Debug)]
pub struct PortMonitor(Version);

impl PortMonitor {
    /// Starts the monitor on a connection.
    ///
    /// # Errors
    /// If the server does not reply, or has no data.
    pub async fn start(client: &mut Client) -> anyhow::Result<PortMonitor> {
        let database = IcDatabase::Southbound.database();
        client.set_max_message(MAX_ROWS);
        client.take_notifications();
        let schema = Schema::from_text(
            &client
                .call("get_schema", &json!([database]).to_string())
                .await?,
        )?;
        // A zone's other column is a counter, which all zones increment at once.
        let tables = json!({
            "Availability_Zone": {"columns": ["name"]},
            "Datapath_Binding": {},
            "Encap": {},
            "Gateway": {},
            "Port_Binding": {},
        });
        let rows = client
            .call("monitor", &json!([database, "ports", tables]).to_string())
            .await?;
        let mut monitor = PortMonitor(Version::empty(Arc::new(schema)));
        monitor.apply(Document::parse(rows)?.root())?;
        Ok(monitor)
    }

    /// Applies the changes that have preceded the connection's last reply. Returns whether there were any.
    ///
    /// # Errors
    /// If they do not fit the rows.
    pub fn update(&mut self, client: &mut Client) -> anyhow::Result<bool> {
        let notifications = client.take_notifications();
        for notification in &notifications {
            let changes = notification
                .root()
                .member("params")
                .and_then(|it| it.element(1));
            self.apply(changes.context("the server has ended the monitor")?)?;
        }
        Ok(!notifications.is_empty())
    }

    /// Replays the changes as a record of a database file, so that they are checked like one.
    fn apply(&mut self, changes: Json<'_>) -> anyhow::Result<()> {
        let mut record = Vec::new();
        let mut tables = write::ObjectWriter::open(&mut record);
        for (table, rows) in changes.members() {
            let mut object =
                write::ObjectWriter::open(tables.member(&table.string().unwrap_or_default()));
            for (id, change) in rows.members() {
                let row = change.member("new").map_or(&b"null"[..], Json::source);
                object
                    .member(&id.string().unwrap_or_default())
                    .extend_from_slice(row);
            }
            object.close();
        }
        tables.close();
        let record = Document::parse(record)?;
        self.0 = record::apply(&self.0, record.root(), Strictness::Exact, &mut Uuid::new_v4)?.0;
        Ok(())
    }

    /// Returns the rows, sorted by UUID.
    pub fn rows(&self) -> Vec<(RowId, Row)> {
        let mut rows = rows_of(&self.0);
        rows.sort_by_key(|it| it.0);
        rows
    }
}

/// Returns the rows of a version that matter for diagnostics.
pub(crate) fn rows_of(version: &Version) -> Vec<(RowId, Row)> {
    let reader = RowReader::new(version.schema());
    let mut rows = Vec::new();
    for (table, data) in version.tables() {
        rows.extend(
            data.rows()
                .filter_map(|row| Some((row.uuid().as_u128(), reader.read(table, row)?))),
        );
    }
    rows
}
