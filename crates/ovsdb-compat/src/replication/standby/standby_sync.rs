//! The protocol between a backup and the active server, which requests the server ID, the list of databases, the schema
//! and a monitor of all tables.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use ovsdb::json::{Json, write};
use ovsdb::jsonrpc::Message;
use ovsdb::{Error, Schema, Tag, Uuid, atom};
use ovsdb_engine::updates::{self, UpdateEncoding};
use ovsdb_engine::{Changes, Version};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::Phase;
use super::excluded::ExcludedTables;
use super::schema_check::is_compatible;
use crate::replication::upstream::{
    DisconnectAction, Outgoing, Requests, UpstreamProtocol, parse_request_id, string_params,
};
use ovsdb_server::database::Database;

/// Maximum number of updates that are not durable yet. At the limit, reading from the active server pauses.
const MAX_PENDING_WRITES: usize = 64;

/// The reply or update that is expected next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    ServerId,
    Databases,
    Schema,
    InitialData,
    Updates,
}

/// Updates that are being written to the file.
#[derive(Default)]
struct PendingWrites {
    count: AtomicUsize,
    /// The last error that was not handled yet.
    failure: Mutex<Option<Error>>,
}

/// The backup's side of the protocol.
pub(super) struct StandbySync {
    database: Weak<Database>,
    name: String,
    /// This server's ID, which prevents it from replicating itself.
    own_server_id: Uuid,
    excluded: ExcludedTables,
    phase: Arc<Mutex<Phase>>,
    wake: Arc<Notify>,
    requests: Requests,
    state: State,
    /// ID of the request that `state` waits for.
    pending: Option<u64>,
    /// The writes that this connection has caused.
    pending_writes: Arc<PendingWrites>,
    stop: CancellationToken,
}

impl StandbySync {
    pub(super) fn new(
        database: &Arc<Database>,
        own_server_id: Uuid,
        excluded: ExcludedTables,
        phase: Arc<Mutex<Phase>>,
        wake: Arc<Notify>,
        stop: CancellationToken,
    ) -> StandbySync {
        let schema = database.committed().version.schema().clone();
        StandbySync {
            database: Arc::downgrade(database),
            name: schema.name.to_string(),
            own_server_id,
            excluded,
            phase,
            wake,
            requests: Requests::default(),
            state: State::ServerId,
            pending: None,
            pending_writes: Arc::default(),
            stop,
        }
    }

    fn request(&mut self, out: &mut Outgoing, state: State, method: &str, params: &[u8]) {
        self.state = state;
        self.pending = Some(self.requests.send(out, method, params));
    }

    /// Logs why the active server's data cannot be replicated, and ends the replication.
    fn fail(&self, why: &str) -> DisconnectAction {
        tracing::error!(db = &*self.name, "{}: {why}", self.name);
        *self.phase.lock() = Phase::Failed;
        DisconnectAction::GiveUp
    }

    fn handle_reply(
        &mut self,
        result: Json<'_>,
        out: &mut Outgoing,
    ) -> Result<(), DisconnectAction> {
        match self.state {
            State::ServerId => {
                let id = result.string().and_then(|id| atom::parse_uuid(&id));
                match id {
                    None => return Err(self.fail("Server ID is not valid UUID")),
                    Some(id) if id == self.own_server_id => {
                        return Err(self.fail("Self replicating is not allowed"));
                    }
                    Some(_) => self.request(out, State::Databases, "list_dbs", b"[]"),
                }
            }
            State::Databases => {
                let mut names = result.elements();
                if !names.any(|name| name.is_string(&self.name)) {
                    return Err(self.fail("database name is not in the list"));
                }
                let params = string_params(&self.name);
                self.request(out, State::Schema, "get_schema", &params);
            }
            State::Schema => {
                let params = self.monitor_params(result)?;
                self.request(out, State::InitialData, "monitor", &params);
            }
            State::InitialData => {
                tracing::info!(
                    db = &*self.name,
                    "{}: Monitor reply received. Resetting the database.",
                    self.name
                );
                let excluded = self.excluded.clone();
                self.apply(|version| {
                    let excluded = excluded.table_ids(version.schema());
                    updates::replace(version, result, UpdateEncoding::Values, &excluded)
                })?;
                self.state = State::Updates;
                *self.phase.lock() = Phase::Replicating;
            }
            State::Updates => {}
        }
        Ok(())
    }

    /// Returns the parameters of the monitor request. Fails if the active server's schema is not compatible.
    fn monitor_params(&self, schema: Json<'_>) -> Result<Vec<u8>, DisconnectAction> {
        let name = &self.name;
        let active = match Schema::parse(schema) {
            Ok(active) => active,
            Err(error) => return Err(self.fail(&error.to_string())),
        };
        if *active.name != **name {
            return Err(self.fail(&format!("unexpected schema {}.", active.name)));
        }
        let database = self.database()?;
        // A conversion from before the database became a backup decides which schema counts, and would refuse the data.
        if database.is_converting() {
            let why = format!("{name} is being converted to another schema");
            return Err(DisconnectAction::ReconnectLater(why));
        }
        let own = database.committed().version.schema().clone();
        if active != *own {
            tracing::info!(
                db = &**name,
                "{name}: Schema version mismatch, checking if {name} can still be replicated or not."
            );
            if !is_compatible(name, &own, &active) {
                return Err(self.fail(&format!("{name} cannot be replicated.")));
            }
            tracing::info!(db = &**name, "{name} can be replicated.");
        }
        let mut params = vec![b'['];
        write::string(&mut params, name);
        params.push(b',');
        write::string(&mut params, name);
        params.push(b',');
        let tables = active.tables.iter().map(|table| &*table.name);
        let mut requests = write::ObjectWriter::open(&mut params);
        for table in tables.filter(|table| !self.excluded.contains(table)) {
            requests.member(table).extend_from_slice(b"[{}]");
        }
        requests.close();
        params.push(b']');
        Ok(params)
    }

    fn database(&self) -> Result<Arc<Database>, DisconnectAction> {
        self.database.upgrade().ok_or(DisconnectAction::GiveUp)
    }

    /// Changes the database, and starts to write the change to the file.
    fn apply(
        &self,
        change: impl FnOnce(&Version) -> Result<(Version, Changes), Error>,
    ) -> Result<(), DisconnectAction> {
        let database = self.database()?;
        let (pending_writes, wake) = (self.pending_writes.clone(), self.wake.clone());
        pending_writes.count.fetch_add(1, Ordering::AcqRel);
        // Checked while the database's writer is locked. A promotion or the next replication locks it after the
        // cancellation, so nothing is replicated from here once that has begun.
        let change = |version: &Version| {
            if self.stop.is_cancelled() {
                Err(Error::new(Tag::Canceled, "the replication was stopped"))
            } else {
                change(version)
            }
        };
        let result = database.replicate(
            change,
            Box::new(move |result| {
                if let Err(error) = result {
                    *pending_writes.failure.lock() = Some(error);
                }
                pending_writes.count.fetch_sub(1, Ordering::AcqRel);
                wake.notify_one();
            }),
        );
        result.map_err(|error| {
            if self.stop.is_cancelled() {
                DisconnectAction::GiveUp
            } else if let Err(action) = self.check_writes() {
                // The update may build on one that was rolled back.
                action
            } else {
                self.fail(&error.to_string())
            }
        })
    }

    /// Closes the connection if one of its updates could not be written.
    fn check_writes(&self) -> Result<(), DisconnectAction> {
        match self.pending_writes.failure.lock().take() {
            // The next connection requests all data again. Its backoff gives the disk time to recover.
            Some(error) => Err(DisconnectAction::ReconnectLater(format!(
                "cannot write replicated data: {error}"
            ))),
            None => Ok(()),
        }
    }

    fn handle_update(&self, params: Json<'_>) -> Result<(), DisconnectAction> {
        let (2, Some(database), Some(changes)) =
            (params.len(), params.element(0), params.element(1))
        else {
            return Ok(());
        };
        if !database.is_string(&self.name) {
            let other = database.string().unwrap_or_default();
            let why = format!("received update for unexpected database {other}");
            return Err(self.fail(&why));
        }
        self.apply(|version| updates::apply(version, changes, UpdateEncoding::Values))
    }
}

impl UpstreamProtocol for StandbySync {
    fn on_connect(&mut self, out: &mut Outgoing) {
        *self.phase.lock() = Phase::Connecting;
        // Failed writes of an earlier connection do not matter, as all data is requested again.
        self.pending_writes = Arc::default();
        self.request(out, State::ServerId, "get_server_id", b"[]");
    }

    fn on_message(
        &mut self,
        message: &Message<'_>,
        out: &mut Outgoing,
    ) -> Result<(), DisconnectAction> {
        match message {
            Message::Reply { id, result, error } if parse_request_id(*id) == self.pending => {
                self.pending = None;
                match (result, error) {
                    (Some(result), _) => self.handle_reply(*result, out),
                    (None, Some(error)) => {
                        let error = String::from_utf8_lossy(error.source());
                        Err(DisconnectAction::ReconnectLater(format!(
                            "replication request failed: {error}"
                        )))
                    }
                    (None, None) => Ok(()),
                }
            }
            Message::Notification { method, params } if *method == "update" => {
                if self.state == State::Updates {
                    self.handle_update(*params)
                } else {
                    Ok(())
                }
            }
            _ => Ok(()),
        }
    }

    fn process_pending(&mut self, _: &mut Outgoing) -> Result<(), DisconnectAction> {
        self.check_writes()
    }

    fn can_receive(&self) -> bool {
        self.pending_writes.count.load(Ordering::Acquire) < MAX_PENDING_WRITES
    }

    fn on_disconnect(&mut self) {
        self.pending = None;
    }
}
