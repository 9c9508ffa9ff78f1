//! One of the two servers, with its clients.

use std::collections::HashMap;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::requests::{Action, CLIENTS};
use super::symbols::Symbols;
use crate::client::{Client, Received};
use crate::programs::{Program, tool};
use crate::server::{Options, Server, Source};
use crate::wait::{DEADLINE, wait_for};

/// Returns the value that represents the end of a connection among a client's messages.
#[must_use]
pub fn closed() -> Value {
    json!("the server closed the connection")
}

/// A server, its clients, and the messages that they have received in this step.
#[derive(Debug)]
pub struct Side {
    /// Names for the server's UUIDs.
    pub symbols: Symbols,
    /// The messages of each client, in order.
    pub received: [Vec<Value>; CLIENTS],
    /// The requests by number.
    requests: HashMap<usize, Value>,
    /// Whether a conversion has succeeded.
    pub converted: bool,
    clients: [Option<Client>; CLIENTS],
    barriers: u64,
    server: Server,
    _dir: TempDir,
}

impl Side {
    /// Starts a server with an empty database.
    ///
    /// # Errors
    /// If the server does not start.
    pub fn start(program: Program, schema: &Value) -> Result<Self> {
        // Both servers must read the schema in the form that `ovsdb-tool` writes.
        let dir = tempfile::tempdir()?;
        let [file, schema_file] = ["db", "schema"].map(|name| dir.path().join(name));
        fs::write(&schema_file, schema.to_string())?;
        tool("ovsdb-tool", [Path::new("create"), &file, &schema_file])?;
        let source = Source::File(file);
        let server = Server::start(program, &source, &Options::default())?;
        let mut side = Self {
            symbols: Symbols::default(),
            received: Default::default(),
            requests: HashMap::new(),
            converted: false,
            clients: Default::default(),
            barriers: 0,
            server,
            _dir: dir,
        };
        let select =
            json!({"op": "select", "table": "Database", "where": [], "columns": ["_uuid", "name"]});
        let results = side.server.client()?.transact("_Server", &[select])?;
        for row in results[0]["rows"].as_array().into_iter().flatten() {
            if let (Some(uuid), Some(name)) = (row["_uuid"][1].as_str(), row["name"].as_str()) {
                side.symbols.name(uuid, format!("<database {name}>"));
            }
        }
        Ok(side)
    }

    /// Performs an action, without waiting for messages.
    ///
    /// # Errors
    /// If a client cannot connect.
    pub fn act(&mut self, action: &Action) -> Result<()> {
        match action {
            Action::Leave { client } => self.clients[*client] = None,
            Action::Send { client, messages } => {
                let mut text = String::new();
                for message in messages {
                    let resolved = self.symbols.resolve(&message.text);
                    if let Ok(request) = serde_json::from_str(&resolved) {
                        self.requests.insert(message.number, request);
                    }
                    text.push_str(&resolved);
                }
                if self.clients[*client].is_none() {
                    let opened = self.server.client();
                    let opened = opened.with_context(|| self.said())?;
                    self.clients[*client] = Some(opened);
                }
                if let Some(client) = &mut self.clients[*client] {
                    // If the connection is closed, the next read reports it.
                    let _ = client.send_bytes(text.as_bytes());
                }
            }
        }
        Ok(())
    }

    /// Receives the messages of all clients until no more arrive. Each client sends an `echo`, whose reply follows all
    /// messages that the server sent before it.
    ///
    /// # Errors
    /// If the server does not reply. The error contains the end of its log.
    pub fn collect(&mut self) -> Result<()> {
        let mut quiet = 0;
        // The reply to a blocked `wait` may arrive one round after the change that ended it.
        while quiet < 2 {
            let mut anything = false;
            for client in 0..CLIENTS {
                anything |= self.receive(client)?;
            }
            quiet = if anything { 0 } else { quiet + 1 };
        }
        Ok(())
    }

    fn receive(&mut self, index: usize) -> Result<bool> {
        let Some(client) = &mut self.clients[index] else {
            return Ok(false);
        };
        self.barriers += 1;
        let barrier = json!(format!("barrier {}", self.barriers));
        let request = json!({"method": "echo", "params": [], "id": barrier});
        // If the connection is closed, the next read reports it.
        let _ = client.send(&request);
        let before = self.received[index].len();
        loop {
            match client.receive_within(DEADLINE)? {
                Received::Message(message) if message["id"] == barrier => break,
                Received::Message(message) => {
                    if message.get("method").is_none()
                        && let Some(number) = message["id"].as_u64()
                    {
                        self.symbols.learn(number as usize, &message);
                        let request = self.requests.get(&(number as usize));
                        self.converted |= request.is_some_and(|it| it["method"] == "convert")
                            && !message["result"].is_null();
                    }
                    self.received[index].push(message);
                }
                Received::Closed => {
                    self.received[index].push(closed());
                    self.clients[index] = None;
                    break;
                }
                Received::Nothing => bail!("no reply to an echo: {}", self.said()),
            }
        }
        Ok(self.received[index].len() > before)
    }

    /// Returns the rows of all tables, with names for UUIDs.
    ///
    /// # Errors
    /// If the server does not reply.
    pub fn contents(&self, tables: &[&str]) -> Result<Value> {
        let selects: Vec<Value> = tables
            .iter()
            .map(|table| json!({"op": "select", "table": table, "where": []}))
            .collect();
        let results = self.server.client()?.transact("d", &selects)?;
        Ok(self.symbols.canonical(&json!(results)))
    }

    /// Restarts the server with its file. All clients are disconnected.
    ///
    /// # Errors
    /// If the server does not stop or start.
    pub fn restart(&mut self) -> Result<()> {
        self.clients = Default::default();
        self.server.restart()
    }

    /// Returns the request that belongs to a reply.
    #[must_use]
    pub fn request(&self, reply: &Value) -> Option<&Value> {
        let number = reply["id"].as_u64()? as usize;
        self.requests.get(&number)
    }

    /// Returns whether the process has ended by itself.
    ///
    /// # Errors
    /// If it hangs.
    pub fn has_ended(&mut self) -> Result<bool> {
        // The connections of an ending process can close before the process ends.
        wait_for("the server's exit or reply", || {
            if self.server.ended()?.is_some() {
                return Ok(Some(true));
            }
            let was_stopped = self.server.pid().is_none();
            Ok((was_stopped || self.server.control("version", &[]).is_ok()).then_some(false))
        })
    }

    /// Returns whether the server is `ovsdb-server`.
    #[must_use]
    pub fn is_reference(&self) -> bool {
        self.server.program() == Program::OvsdbServer
    }

    /// Returns the exit status, if the server has ended, and the end of its log.
    pub fn said(&mut self) -> String {
        let ended = self.server.ended();
        format!("ended: {ended:?}\n{}", self.server.said())
    }
}
