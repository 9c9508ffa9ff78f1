//! Access to a running database over a persistent connection. Waiting for a change therefore starts no processes.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::client::Client;
use crate::cluster::status::announcement;
use crate::wait::wait_for;

/// A database behind a Unix socket, or behind the socket of the leader of several servers. It reconnects when needed.
#[derive(Debug)]
pub struct Database {
    sockets: Vec<PathBuf>,
    name: &'static str,
    client: Option<Client>,
}

/// One row of a `select`: the values by column, in the format of RFC 7047.
pub type Row = serde_json::Map<String, Value>;

impl Database {
    /// Returns the database `name` behind `socket`, without connecting.
    #[must_use]
    pub fn new(socket: PathBuf, name: &'static str) -> Self {
        Self::among(vec![socket], name)
    }

    /// Returns the database `name` of several servers. Requests go to the leader.
    #[must_use]
    pub fn among(sockets: Vec<PathBuf>, name: &'static str) -> Self {
        Self {
            sockets,
            name,
            client: None,
        }
    }

    /// Returns the socket, or the first one of several.
    #[must_use]
    pub fn socket(&self) -> &Path {
        self.sockets.first().map_or(Path::new(""), PathBuf::as_path)
    }

    fn client(&mut self) -> Result<&mut Client> {
        if self.client.is_none() {
            self.client = Some(self.connect()?);
        }
        self.client.as_mut().context("just connected")
    }

    fn connect(&self) -> Result<Client> {
        if let [socket] = self.sockets.as_slice() {
            return Ok(Client::unix(socket)?);
        }
        let leading = |socket: &PathBuf| {
            let mut client = Client::unix(socket).ok()?;
            let told = announcement(&mut client, self.name).ok()?;
            told.leader.then_some(client)
        };
        let leader = self.sockets.iter().find_map(leading);
        leader.with_context(|| format!("no leader of {}", self.name))
    }

    /// Sends a request on the existing connection. If that fails, sends it once more on a new connection, as the server
    /// may have been restarted.
    fn ask<T>(&mut self, question: impl Fn(&mut Client) -> Result<T>) -> Result<T> {
        let kept = self.client.is_some();
        let answer = question(self.client()?);
        if answer.is_ok() {
            return answer;
        }
        self.client = None;
        if kept {
            question(self.client()?)
        } else {
            answer
        }
    }

    /// Returns the rows of `table` that match `conditions`, a `where` of RFC 7047.
    ///
    /// # Errors
    /// If the server does not reply, or rejects the request.
    pub fn select(&mut self, table: &str, conditions: Value) -> Result<Vec<Row>> {
        let name = self.name;
        let operation = json!({"op": "select", "table": table, "where": conditions});
        let results = self.ask(|client| client.transact(name, std::slice::from_ref(&operation)))?;
        let rows = results
            .first()
            .and_then(|result| result.get("rows"))
            .and_then(Value::as_array)
            .with_context(|| format!("select in {table}: {results:?}"))?;
        Ok(rows
            .iter()
            .filter_map(|row| row.as_object().cloned())
            .collect())
    }

    /// Waits until `holds` returns true for the rows of [`Database::select`], and returns them. Errors count as a
    /// failed attempt, as the server may be restarting.
    ///
    /// # Errors
    /// If that does not happen. The error contains the last rows.
    pub fn wait_for(
        &mut self,
        what: &str,
        table: &str,
        conditions: Value,
        holds: impl Fn(&[Row]) -> bool,
    ) -> Result<Vec<Row>> {
        let mut last = String::new();
        wait_for(what, || match self.select(table, conditions.clone()) {
            Ok(rows) if holds(&rows) => Ok(Some(rows)),
            Ok(rows) => {
                last = format!("{rows:?}");
                Ok(None)
            }
            Err(error) => {
                last = format!("{error:#}");
                Ok(None)
            }
        })
        .with_context(|| format!("{}, table {table}, last seen: {last:.2000}", self.name))
    }

    /// Waits until the server replies.
    ///
    /// # Errors
    /// See [`Database::wait_for`].
    pub fn wait_until_served(&mut self, table: &str) -> Result<()> {
        self.client = None;
        self.wait_for("the server's reply", table, json!([]), |_| true)?;
        Ok(())
    }

    /// Returns every row of every table with its UUID. The order does not depend on the server.
    ///
    /// # Errors
    /// If the server does not reply.
    pub fn contents(&mut self) -> Result<Vec<String>> {
        let name = self.name;
        let schema = self.ask(|client| client.call("get_schema", json!([name])))?;
        let tables: Vec<String> = schema
            .get("tables")
            .and_then(Value::as_object)
            .context("a schema without tables")?
            .keys()
            .cloned()
            .collect();
        let mut lines = Vec::new();
        for table in tables {
            for mut row in self.select(&table, json!([]))? {
                // Each server process creates its own `_version`.
                row.remove("_version");
                // A new northbound database removes its mark by itself.
                let ids = row.get_mut("external_ids").and_then(|it| it.get_mut(1));
                if let Some(pairs) = ids.and_then(Value::as_array_mut) {
                    pairs.retain(|pair| {
                        pair[0] != "ovn-ic-db-created-empty" && pair[0] != "ovn-ic-db-restored"
                    });
                }
                lines.push(format!("{table} {}", Value::Object(row)));
            }
        }
        lines.sort();
        Ok(lines)
    }
}

/// Returns a column as a string, or an empty string if it has another type.
#[must_use]
pub fn text<'a>(row: &'a Row, column: &str) -> &'a str {
    row.get(column).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the UUID in a column, or an empty string if there is none. The column must have exactly one UUID.
#[must_use]
pub fn uuid<'a>(row: &'a Row, column: &str) -> &'a str {
    row.get(column)
        .and_then(|value| value.get(1))
        .and_then(Value::as_str)
        .unwrap_or_default()
}

/// Returns the value of `key` in a map column of strings, or `None` if there is none.
#[must_use]
pub fn entry<'a>(row: &'a Row, column: &str, key: &str) -> Option<&'a str> {
    row.get(column)?
        .get(1)?
        .as_array()?
        .iter()
        .find(|pair| pair.get(0).and_then(Value::as_str) == Some(key))?
        .get(1)?
        .as_str()
}
