//! Two correct clients that detect errors of a server while other clients misbehave. One client writes, and the other
//! one monitors its rows.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::client::{Client, Received};
use crate::differential::symbols::Symbols;
use crate::server::Server;

/// The schema of the database. Other clients may use the table `t` too, but no negative numbers.
pub const SCHEMA: &str = r#"{"name":"d","version":"1.0.0","tables":{"t":{"isRoot":true,
 "columns":{"i":{"type":"integer"},"s":{"type":"string"}}}}}"#;

/// The two clients, and the numbers that they have written.
#[derive(Debug)]
pub struct Witness {
    writer: Client,
    watcher: Client,
    written: BTreeSet<i64>,
    last: i64,
}

impl Witness {
    /// Connects to a server whose database has [`SCHEMA`].
    ///
    /// # Errors
    /// If the server does not reply.
    pub fn start(server: &Server) -> Result<Self> {
        let mut watcher = server.client()?;
        let request = json!(["d", "w", {"t": [{"columns": ["i"], "where": [["i", "<", 0]]}]}]);
        watcher.call("monitor_cond", request)?;
        Ok(Self {
            writer: server.client()?,
            watcher,
            written: BTreeSet::new(),
            last: 0,
        })
    }

    /// Writes a row, waits for its notification, and checks that all earlier rows still exist. Returns the time from
    /// the write to the notification.
    ///
    /// # Errors
    /// If one of these steps fails.
    pub fn check(&mut self) -> Result<Duration> {
        let start = Instant::now();
        self.last -= 1;
        let row = json!({"i": self.last, "s": "witness"});
        let insert = json!({"op": "insert", "table": "t", "row": row});
        let results = self.writer.transact("d", &[insert]);
        let results = results.context("the witness' insert")?;
        ensure!(
            results[0]["uuid"].is_array(),
            "the witness' insert: {results:?}"
        );
        self.written.insert(self.last);
        let notice = self
            .watcher
            .receive()
            .context("the witness' notification")?;
        ensure!(
            notice["method"] == "update2"
                && notice.to_string().contains(&format!("\"i\":{}", self.last)),
            "unexpected notification of the witness: {notice}"
        );
        let took = start.elapsed();
        let select =
            json!({"op": "select", "table": "t", "where": [["i", "<", 0]], "columns": ["i"]});
        let results = self.writer.transact("d", &[select])?;
        let rows = results[0]["rows"].as_array().context("rows")?;
        let found: BTreeSet<i64> = rows.iter().filter_map(|row| row["i"].as_i64()).collect();
        ensure!(
            found == self.written,
            "rows {found:?}, expected {:?}",
            self.written
        );
        Ok(took)
    }

    /// Returns the number of rows that other clients have written.
    ///
    /// # Errors
    /// If the server does not reply.
    pub fn others(&mut self) -> Result<usize> {
        let select =
            json!({"op": "select", "table": "t", "where": [["i", ">=", 0]], "columns": ["i"]});
        let results = self.writer.transact("d", &[select])?;
        Ok(results[0]["rows"].as_array().context("rows")?.len())
    }
}

/// Sends bytes on a new connection, then an `echo`. Returns all messages of the server until the reply to the `echo` or
/// the end of the connection. UUIDs are replaced, and lists without a defined order are sorted.
///
/// # Errors
/// If the server does not reply in time.
pub fn said_to(server: &Server, bytes: &[u8]) -> Result<Vec<Value>> {
    let mut client = server.client()?;
    // If the server has already closed the connection, the next read reports it.
    let _ = client.send_bytes(bytes);
    let _ = client.send(&json!({"method": "echo", "params": [], "id": "the end"}));
    let mut said = Vec::new();
    loop {
        match client.receive_within(client.deadline)? {
            Received::Message(message) if message["id"] == "the end" => return Ok(said),
            Received::Message(mut message) => {
                if message.get("method").is_none()
                    && let Some(members) = message.as_object_mut()
                {
                    // In version 3.1 an error reply has no member `result`.
                    members.entry("result").or_insert(Value::Null);
                }
                if let Some(list) = message["result"].as_array_mut()
                    && list.iter().all(Value::is_string)
                {
                    list.sort_by_key(Value::to_string);
                }
                said.push(Symbols::default().canonical(&message));
            }
            Received::Closed => {
                said.push(json!("closed"));
                return Ok(said);
            }
            Received::Nothing => anyhow::bail!("no reply to {}", String::from_utf8_lossy(bytes)),
        }
    }
}
