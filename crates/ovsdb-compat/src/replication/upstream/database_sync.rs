//! Replication of one database from another server (ovsdb-server(7); RFC 7047 section 4).
//!
//! 1. A monitor of `_Server` shows whether the server is usable. A cluster member without a quorum is not, nor is a
//!    relay without its source. If the server becomes unusable later, it is replaced by another remote.
//! 2. `get_schema` returns the schema. The copy in `_Server` is not used: `ovsdb-server` leaves the old schema there
//!    when a standalone database is converted.
//! 3. A monitor sends all rows, then every change. It uses the newest method that the server supports.
//!    `monitor_cond_since` sends only the changes since the last known transaction, if the server still has them.

use std::sync::Arc;

use ovsdb::json::{Json, write};
use ovsdb::jsonrpc::Message;
use ovsdb::{Error, Schema, Uuid};

use super::monitor_messages::{
    MonitorMethod, is_monitor, monitor_params, parse_since_reply, parse_transaction_id,
    write_monitor_id,
};
use super::requests::{parse_request_id, string_params};
use super::server_rows::{self, ServerRows};
use super::sync_handler::{InitialData, SyncHandler};
use super::{DisconnectAction, Outgoing, Requests, SourceRemotes, UpstreamProtocol};

/// The reply or update that is expected next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    ServerSchema,
    ServerRows,
    /// An update of `_Server` that makes the server usable.
    Usable,
    /// The schema. The data will be requested by this method.
    Schema(MonitorMethod),
    InitialData(MonitorMethod),
    Updates(MonitorMethod),
}

/// The protocol that replicates a database.
pub(crate) struct DatabaseSync<S> {
    database: String,
    /// The ID of the expected cluster. `None` accepts any.
    cluster: Option<Uuid>,
    /// Whether there is no other remote to try instead.
    has_single_remote: bool,
    handler: S,
    requests: Requests,
    state: State,
    /// ID of the request that `state` waits for.
    pending: Option<u64>,
    /// A copy of the server's `_Server`. `None` if the server has no such database.
    server_rows: Option<ServerRows>,
    /// The schema with which the data was requested.
    schema: Option<Arc<Schema>>,
    /// ID of the last applied transaction, and the schema at that time. `None` makes the next connection request all
    /// rows.
    last_applied: Option<(Arc<Schema>, Uuid)>,
    /// Log index that the last used cluster member had reached. Members with a lower index are not used.
    min_index: i64,
    /// Whether the handler got data over this connection.
    has_synced: bool,
}

impl<S: SyncHandler> DatabaseSync<S> {
    /// Creates the protocol for a database.
    pub(crate) fn new(database: &str, remotes: &SourceRemotes, handler: S) -> DatabaseSync<S> {
        DatabaseSync {
            database: database.to_owned(),
            cluster: remotes.cluster(),
            has_single_remote: remotes.all().len() == 1,
            handler,
            requests: Requests::default(),
            state: State::ServerSchema,
            pending: None,
            server_rows: None,
            schema: None,
            last_applied: None,
            min_index: 0,
            has_synced: false,
        }
    }

    fn request(&mut self, out: &mut Outgoing, state: State, method: &str, params: &[u8]) {
        self.state = state;
        self.pending = Some(self.requests.send(out, method, params));
    }

    fn start(&mut self, out: &mut Outgoing) {
        self.server_rows = None;
        let params = string_params(server_rows::DATABASE);
        self.request(out, State::ServerSchema, "get_schema", &params);
    }

    fn request_schema(&mut self, out: &mut Outgoing, method: MonitorMethod) {
        let params = string_params(&self.database);
        self.request(out, State::Schema(method), "get_schema", &params);
    }

    fn request_server_rows(&mut self, out: &mut Outgoing, rows: ServerRows) {
        let mut params = monitor_params(server_rows::DATABASE);
        rows.write_monitor_requests(&mut params);
        params.push(b']');
        self.server_rows = Some(rows);
        self.request(out, State::ServerRows, "monitor_cond", &params);
    }

    fn request_data(&mut self, out: &mut Outgoing, schema: Arc<Schema>, method: MonitorMethod) {
        let mut params = monitor_params(&self.database);
        let mut requests = write::ObjectWriter::open(&mut params);
        for table in &schema.tables {
            requests.member(&table.name).extend_from_slice(b"[{}]");
        }
        requests.close();
        if method == MonitorMethod::MonitorCondSince {
            params.push(b',');
            let last_applied = self
                .last_applied
                .as_ref()
                .filter(|(old, _)| **old == *schema);
            write::uuid(
                &mut params,
                &last_applied.map_or(Uuid::nil(), |(_, id)| *id),
            );
        }
        params.push(b']');
        self.schema = Some(schema);
        self.request(out, State::InitialData(method), method.name(), &params);
    }

    /// Handles the reply to the pending request.
    fn handle_reply(
        &mut self,
        reply: Result<Json<'_>, Json<'_>>,
        out: &mut Outgoing,
    ) -> Result<(), DisconnectAction> {
        match (self.state, reply) {
            (State::ServerSchema, Ok(schema)) => {
                let rows = ServerRows::new(schema).map_err(reconnect_later)?;
                // Sent first, as the server disconnects other clients when a database is added.
                self.requests.send(out, "set_db_change_aware", b"[true]");
                self.request_server_rows(out, rows);
            }
            (State::ServerRows, Ok(initial)) => {
                if let Some(rows) = &mut self.server_rows {
                    rows.set_initial(initial).map_err(reconnect_later)?;
                }
                match self.check_server() {
                    Ok(()) => self.request_schema(out, MonitorMethod::MonitorCondSince),
                    Err(_) if self.has_single_remote => {
                        self.state = State::Usable;
                        self.handler.on_unavailable();
                    }
                    Err(action) => return Err(action),
                }
            }
            (State::ServerSchema | State::ServerRows, Err(_)) => {
                self.server_rows = None;
                self.request_schema(out, MonitorMethod::MonitorCond);
            }
            (State::Schema(method), Ok(schema)) => {
                let schema = Schema::parse(schema).map_err(reconnect_later)?;
                self.request_data(out, Arc::new(schema), method);
            }
            (State::InitialData(method), Ok(reply)) => self.handle_initial_data(method, reply)?,
            (State::InitialData(method), Err(error)) => match (method.older(), self.schema.clone())
            {
                (Some(older), Some(schema)) => self.request_data(out, schema, older),
                _ => return Err(request_failed("monitor", error)),
            },
            (State::Schema(_), Err(error)) => return Err(request_failed("get_schema", error)),
            (State::Usable | State::Updates(_), _) => {}
        }
        Ok(())
    }

    /// Returns an error if the server is not usable according to `_Server`.
    fn check_server(&mut self) -> Result<(), DisconnectAction> {
        let action = match self.state {
            State::Updates(_) => DisconnectAction::ReconnectNow,
            _ => DisconnectAction::ReconnectLater,
        };
        let rows = self.server_rows.as_ref();
        let Some(row) = rows.and_then(|rows| rows.find(&self.database, self.cluster)) else {
            let why = format!("server does not have {} database", self.database);
            return Err(action(why));
        };
        if let Some(why) = row.unusable_reason(self.min_index) {
            return Err(action(why.to_owned()));
        }
        if row.model == "clustered" {
            self.min_index = row.index.unwrap_or(0);
        }
        Ok(())
    }

    fn handle_initial_data(
        &mut self,
        method: MonitorMethod,
        reply: Json<'_>,
    ) -> Result<(), DisconnectAction> {
        let Some(schema) = self.schema.clone() else {
            return Ok(());
        };
        let initial = match method {
            MonitorMethod::MonitorCondSince => parse_since_reply(reply).ok_or_else(|| {
                DisconnectAction::ReconnectLater("bad monitor_cond_since reply format".to_owned())
            })?,
            _ => InitialData {
                updates: reply,
                encoding: method.encoding(),
                is_incremental: false,
                transaction_id: Uuid::nil(),
            },
        };
        let id = initial.transaction_id;
        self.last_applied = None;
        self.handler
            .on_initial_data(&schema, initial)
            .map_err(reconnect_later)?;
        self.last_applied = Some((schema, id));
        self.state = State::Updates(method);
        self.has_synced = true;
        Ok(())
    }

    fn handle_update(
        &mut self,
        method: &str,
        params: Json<'_>,
        out: &mut Outgoing,
    ) -> Result<(), DisconnectAction> {
        let (updates, id) = match method {
            "update3" => (
                params.element(2),
                params.element(1).and_then(parse_transaction_id),
            ),
            _ => (params.element(1), Some(Uuid::nil())),
        };
        let (Some(monitor), Some(updates), Some(id)) = (params.element(0), updates, id) else {
            return Err(DisconnectAction::ReconnectLater(format!(
                "bad {method} notification format"
            )));
        };
        if is_monitor(monitor, &self.database) {
            let (State::Updates(requested), Some(schema)) = (self.state, &self.schema) else {
                return Ok(());
            };
            let schema = schema.clone();
            self.last_applied = None;
            self.handler
                .on_update(updates, requested.encoding(), id)
                .map_err(reconnect_later)?;
            self.last_applied = Some((schema, id));
        } else if is_monitor(monitor, server_rows::DATABASE)
            && self.state != State::ServerRows
            && let Some(rows) = &mut self.server_rows
        {
            rows.apply_update(updates).map_err(reconnect_later)?;
            match (self.state, self.check_server()) {
                (State::Usable, Ok(())) => {
                    self.request_schema(out, MonitorMethod::MonitorCondSince)
                }
                (State::Usable, Err(_)) => {}
                (_, result) => result?,
            }
        }
        Ok(())
    }

    /// Handles a monitor that the server has canceled, as the database has a new schema. Cancels the other monitor and
    /// starts again.
    fn handle_monitor_canceled(&mut self, monitor: Json<'_>, out: &mut Outgoing) {
        let is_data_monitor = is_monitor(monitor, &self.database);
        if !is_data_monitor && !is_monitor(monitor, server_rows::DATABASE) {
            return;
        }
        let other = if is_data_monitor {
            server_rows::DATABASE.to_owned()
        } else {
            self.database.clone()
        };
        let mut params = vec![b'['];
        write_monitor_id(&mut params, &other);
        params.push(b']');
        self.requests.send(out, "monitor_cancel", &params);
        self.handler.on_schema_change();
        self.start(out);
    }
}

impl<S: SyncHandler> UpstreamProtocol for DatabaseSync<S> {
    fn on_connect(&mut self, out: &mut Outgoing) {
        self.start(out);
    }

    fn on_message(
        &mut self,
        message: &Message<'_>,
        out: &mut Outgoing,
    ) -> Result<(), DisconnectAction> {
        match message {
            Message::Reply { id, result, error } => {
                let reply = match (result, error) {
                    (Some(result), _) => Ok(*result),
                    (None, Some(error)) => Err(*error),
                    (None, None) => return Ok(()),
                };
                match parse_request_id(*id) {
                    Some(id) if self.pending == Some(id) => {
                        self.pending = None;
                        self.handle_reply(reply, out)
                    }
                    Some(id) => {
                        self.handler.on_reply(id, reply);
                        Ok(())
                    }
                    None => Ok(()),
                }
            }
            Message::Notification { method, params } => match &**method {
                "update" | "update2" | "update3" => self.handle_update(method, *params, out),
                "monitor_canceled" => {
                    if let Some(monitor) = params.element(0) {
                        self.handle_monitor_canceled(monitor, out);
                    }
                    Ok(())
                }
                _ => Ok(()),
            },
            Message::Request { .. } => Ok(()),
        }
    }

    fn process_pending(&mut self, out: &mut Outgoing) -> Result<(), DisconnectAction> {
        if matches!(self.state, State::Updates(_)) {
            self.handler.send_requests(&mut self.requests, out);
        }
        Ok(())
    }

    fn on_disconnect(&mut self) {
        if std::mem::take(&mut self.has_synced) {
            self.handler.on_disconnect();
        }
        self.handler.on_unavailable();
        self.state = State::ServerSchema;
        self.pending = None;
    }

    fn on_connect_failed(&mut self) {
        self.handler.on_unavailable();
    }
}

fn reconnect_later(error: Error) -> DisconnectAction {
    DisconnectAction::ReconnectLater(error.to_string())
}

fn request_failed(method: &str, error: Json<'_>) -> DisconnectAction {
    let error = String::from_utf8_lossy(error.source()).into_owned();
    DisconnectAction::ReconnectLater(format!("{method} request failed: {error}"))
}

#[cfg(test)]
mod tests;
