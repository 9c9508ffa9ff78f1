//! Applies the source's data to the relay's database, and passes the source's replies to the clients.

use std::sync::{Arc, Weak};

use ovsdb::json::Json;
use ovsdb::{Error, Schema, Tag, Uuid};
use ovsdb_engine::Version;
use ovsdb_engine::updates::{self, UpdateEncoding};
use ovsdb_server::commit_log::CommitCallback;
use ovsdb_server::database::Database;
use ovsdb_server::server_database::{Model, Status};
use ovsdb_server::service::Service;
use tokio::time::Instant;

use super::Relay;
use super::commit_log::ForwardingLog;
use super::server_row::SourceState;
use super::source_requests::SourceRequest;
use crate::replication::upstream::sync_handler::{InitialData, SyncHandler};
use crate::replication::upstream::{Outgoing, Requests};

/// Error for transactions that were in flight when the source was lost. Open vSwitch clients understand this text.
const CANCELED: &[u8] = b"\"canceled\"";

/// The receiver of the source's data.
pub(super) struct RelaySync {
    relay: Weak<Relay>,
    service: Arc<Service>,
    name: String,
    /// Whether the source's schema has changed and the new data has not arrived yet.
    awaits_new_schema: bool,
    /// Callbacks of conversions that the source has finished. They are called when the converted data has arrived.
    converted: Vec<CommitCallback>,
}

impl RelaySync {
    pub(super) fn new(relay: Weak<Relay>, service: &Arc<Service>, name: &str) -> RelaySync {
        RelaySync {
            relay,
            service: service.clone(),
            name: name.to_owned(),
            awaits_new_schema: false,
            converted: Vec::new(),
        }
    }

    fn relay(&self) -> Result<Arc<Relay>, Error> {
        let stopping = || Error::new(Tag::Canceled, "the server is stopping");
        self.relay.upgrade().ok_or_else(stopping)
    }

    /// Adds the database with its first data to the service.
    fn add_database(&self, relay: &Arc<Relay>, version: Version) -> Result<Arc<Database>, Error> {
        let status = Status {
            model: Model::Relay,
            connected: true,
            leader: false,
            schema: Some(version.schema().clone()),
            cluster: None,
            server: None,
            index: None,
        };
        let database = self
            .service
            .add_with(version, Box::new(ForwardingLog(relay.clone())), &status)
            .ok_or_else(|| {
                let details = format!("{}: duplicate database name", self.name);
                Error::new(Tag::NotAllowed, details)
            })?;
        // Cannot fail: the service accepts each name only once.
        let _ = relay.database.set(Arc::downgrade(&database));
        Ok(database)
    }

    fn replace(&self, database: &Database, version: Version) {
        if database.replace_foreign(version) {
            let committed = database.committed();
            self.service
                .schema_changed(committed.version.schema().clone());
        }
    }

    /// Applies an update as the next transaction.
    fn apply_update(
        &self,
        database: &Database,
        updates: Json<'_>,
        encoding: UpdateEncoding,
        transaction_id: Uuid,
    ) -> Result<(), Error> {
        let committed = database.committed();
        let (version, changes) = updates::apply(&committed.version, updates, encoding)?;
        if changes.is_empty() && transaction_id == committed.version.id() {
            return Ok(());
        }
        let version = version.with_id(transaction_id);
        let version = if changes.is_empty() {
            version.with_sequence(committed.version.sequence() + 1)
        } else {
            version
        };
        database.apply_remote(version, changes, None);
        Ok(())
    }
}

impl SyncHandler for RelaySync {
    fn on_initial_data(
        &mut self,
        schema: &Arc<Schema>,
        initial: InitialData<'_>,
    ) -> Result<(), Error> {
        if schema.name.as_ref() as &str != self.name {
            let details = format!("{}: unexpected schema {}", self.name, schema.name);
            return Err(Error::new(Tag::InvalidParameters, details));
        }
        let relay = self.relay()?;
        match relay.database() {
            Some(database) if initial.is_incremental => {
                self.apply_update(
                    &database,
                    initial.updates,
                    initial.encoding,
                    initial.transaction_id,
                )?;
            }
            Some(database) => {
                let version = updates::contents(schema.clone(), initial.updates, initial.encoding)?;
                self.replace(&database, version.with_id(initial.transaction_id));
            }
            None if initial.is_incremental => {
                let why = "received changes before the initial data";
                return Err(Error::new(Tag::OvsdbError, why));
            }
            None => {
                let version = updates::contents(schema.clone(), initial.updates, initial.encoding)?;
                self.add_database(&relay, version.with_id(initial.transaction_id))?;
            }
        }
        relay.source_state.send_replace(SourceState::Connected);
        relay.startup_done.send_replace(true);
        if let Some(database) = relay.database() {
            // Forwards the transactions that have waited for the source.
            database.become_follower();
        }
        self.awaits_new_schema = false;
        self.converted.drain(..).for_each(|done| done(Ok(())));
        Ok(())
    }

    fn on_update(
        &mut self,
        updates: Json<'_>,
        encoding: UpdateEncoding,
        transaction_id: Uuid,
    ) -> Result<(), Error> {
        let relay = self.relay()?;
        match relay.database() {
            Some(database) => self.apply_update(&database, updates, encoding, transaction_id),
            None => Ok(()),
        }
    }

    fn on_reply(&mut self, request_id: u64, reply: Result<Json<'_>, Json<'_>>) {
        let Some(relay) = self.relay.upgrade() else {
            return;
        };
        let request = relay.requests.lock().take_sent(request_id);
        match (request, reply) {
            (None, _) => {}
            (Some(SourceRequest::Transaction(job)), Ok(results)) => {
                job.answer.done_by_leader(results.source().to_vec());
            }
            (Some(SourceRequest::Transaction(job)), Err(error)) => {
                job.answer.refused(error.source().to_vec());
            }
            (Some(SourceRequest::Conversion(_, done)), Ok(_)) if self.awaits_new_schema => {
                self.converted.push(done)
            }
            (Some(SourceRequest::Conversion(_, done)), Ok(_)) => done(Ok(())),
            (Some(SourceRequest::Conversion(_, done)), Err(error)) => done(Err(parse_error(error))),
        }
    }

    fn send_requests(&mut self, requests: &mut Requests, out: &mut Outgoing) {
        if let Some(relay) = self.relay.upgrade() {
            relay.requests.lock().send(&self.name, requests, out);
        }
    }

    fn on_schema_change(&mut self) {
        self.awaits_new_schema = true;
    }

    fn on_unavailable(&mut self) {
        if let Some(relay) = self.relay.upgrade() {
            relay.startup_done.send_replace(true);
        }
    }

    fn on_disconnect(&mut self) {
        let Some(relay) = self.relay.upgrade() else {
            return;
        };
        relay
            .source_state
            .send_replace(SourceState::Lost(Instant::now()));
        let sent = {
            let mut requests = relay.requests.lock();
            requests.block_unsent();
            requests.take_all_sent()
        };
        for request in sent {
            match request {
                SourceRequest::Transaction(job) => job.answer.refused(CANCELED.to_vec()),
                SourceRequest::Conversion(_, done) => {
                    let why = "the relay source was lost; whether the database is converted shows its schema";
                    done(Err(Error::new(Tag::IoError, why)));
                }
            }
        }
    }
}

/// Parses an `<error>` of the source.
fn parse_error(json: Json<'_>) -> Error {
    let text = |name| json.member(name).and_then(Json::string).map(String::from);
    let name = text("error").unwrap_or_default();
    Error {
        tag: Tag::from_name(&name).unwrap_or(Tag::OvsdbError),
        details: text("details").or_else(|| json.string().map(String::from)),
        syntax: text("syntax"),
        io_error: text("io-error"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ovsdb::json::Document;

    #[test]
    fn errors_of_source_are_parsed_without_loss() {
        let read = |text: &str| {
            let document = Document::parse(format!("[{text}]")).expect("JSON");
            document.root().element(0).map(parse_error)
        };
        let error = Error::constraint("no");
        assert_eq!(read(&error.to_json()), Some(error));
        let other = Error::new(Tag::OvsdbError, "unknown method");
        assert_eq!(read("\"unknown method\""), Some(other));
    }
}
