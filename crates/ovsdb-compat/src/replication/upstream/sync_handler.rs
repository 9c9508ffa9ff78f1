//! The trait through which a relay or a standby receives the data from another server.

use std::sync::Arc;

use ovsdb::json::Json;
use ovsdb::{Error, Schema, Uuid};
use ovsdb_engine::updates::UpdateEncoding;

use super::{Outgoing, Requests};

/// The receiver of a replicated database.
pub(crate) trait SyncHandler: Send {
    /// Applies the first reply of the monitor.
    fn on_initial_data(
        &mut self,
        schema: &Arc<Schema>,
        initial: InitialData<'_>,
    ) -> Result<(), Error>;

    /// Applies an update. `transaction_id` is nil if the server does not send IDs.
    fn on_update(
        &mut self,
        updates: Json<'_>,
        encoding: UpdateEncoding,
        transaction_id: Uuid,
    ) -> Result<(), Error>;

    /// Handles the result, or the error, of a request from [`send_requests`](SyncHandler::send_requests).
    fn on_reply(&mut self, request_id: u64, reply: Result<Json<'_>, Json<'_>>);

    /// Sends queued requests. Called only while the database is being replicated.
    fn send_requests(&mut self, requests: &mut Requests, out: &mut Outgoing);

    /// Notes that the schema has changed and that the data is being requested again. Replies to earlier requests still
    /// arrive.
    fn on_schema_change(&mut self);

    /// Handles the loss of the connection. Requests without a reply will not get one.
    fn on_disconnect(&mut self);

    /// Notes that a connection attempt has failed, or that the server is not usable yet.
    fn on_unavailable(&mut self);
}

/// The first reply of a monitor.
pub(crate) struct InitialData<'a> {
    /// All rows, or the changes since the last known transaction.
    pub(crate) updates: Json<'a>,
    pub(crate) encoding: UpdateEncoding,
    /// Whether `updates` has only the changes since the last known transaction.
    pub(crate) is_incremental: bool,
    /// ID of the newest transaction. Nil if the server does not send IDs.
    pub(crate) transaction_id: Uuid,
}
