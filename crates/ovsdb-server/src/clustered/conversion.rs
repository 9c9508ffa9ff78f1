//! Carries out schema conversions in a cluster. `core::conversion` decides each step.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ovsdb::{Error, Schema, Tag, Uuid};
use ovsdb_engine::{Version, convert};
use ovsdb_raft::entry::Index;
use ovsdb_raft::file::create::{without_ephemeral, write_data};
use ovsdb_raft::wire::Body;
use ovsdb_raft::wire::extension::EXTENSION_MESSAGES;
use ovsdb_raft::wire::message::{ExecuteCommandRequest, ExtensionMessage};
use ovsdb_raft::wire::transport::MessageMemory;
use ovsdb_util::blocking::spawn_blocking_work;
use ovsdb_util::date::now;
use tokio::sync::{oneshot, watch};

use super::ClusteredDatabase;
use super::conversion_protocol::{
    CONVERT, CONVERTED, ConversionReply, read_conversion_reply, read_conversion_request,
    write_conversion_reply, write_conversion_request,
};
use super::core::conversion::{Conversion, ConversionEvent, ConversionStep, Converter};
use crate::abandonment::AbandonmentCheck;
use crate::commit_log::CommitCallback;

/// Interval for polling the applied index once a conversion is committed. Not every entry triggers a notification.
const INDEX_INTERVAL: Duration = Duration::from_millis(50);

impl ClusteredDatabase {
    /// Returns whether all other members are ovn-ic-db members that are connected to this server.
    pub fn all_members_have_extensions(&self) -> bool {
        let Some(node) = self.node.get() else {
            return false;
        };
        let mut others = node.members().into_keys().filter(|id| *id != self.server);
        // Only an announcement on an open connection counts, as the member may have returned to `ovsdb-server`.
        others.all(|id| {
            let announcement = node.peers().announcement(id);
            announcement.is_some_and(|it| it.has_feature(EXTENSION_MESSAGES))
        })
    }

    /// Converts the data to another schema as the leader, and returns when the conversion is committed. Fails if the
    /// data does not fit the schema, or if this server is not the leader or loses the leadership.
    pub async fn convert(&self, schema: Arc<Schema>) -> Result<(), Error> {
        self.convert_if(schema, |_| Ok(())).await
    }

    /// Like [`ClusteredDatabase::convert`], but converts only if `check` accepts the current data.
    pub async fn convert_if(
        &self,
        schema: Arc<Schema>,
        check: impl FnOnce(&Version) -> Result<(), Error> + Send + 'static,
    ) -> Result<(), Error> {
        let (Some(database), Some(itself)) = (self.database.get(), self.itself.upgrade()) else {
            return Err(Error::new(Tag::NotAllowed, "the database has no data yet"));
        };
        let (sender, converted) = oneshot::channel();
        let database = Arc::clone(database);
        // The other members receive the schema in this form.
        let schema = Arc::new(without_ephemeral(&schema));
        spawn_blocking_work(move || {
            let new_schema = schema.clone();
            let done = Box::new(move |result: Result<(), Error>| {
                if result.is_ok() {
                    itself.service.schema_changed(new_schema);
                }
                let _ = sender.send(result);
            });
            database.convert_if(schema, check, done);
        });
        converted
            .await
            .unwrap_or_else(|_| Err(Error::new(Tag::IoError, "the server is stopping")))
    }

    /// Starts a conversion for a client. `done` is called when this server has the converted data, or with an error.
    pub(super) fn begin_conversion(
        self: &Arc<Self>,
        schema: Arc<Schema>,
        abandonment: Option<AbandonmentCheck>,
        done: CommitCallback,
    ) {
        if let Some(details) = ephemeral_column_error(&schema) {
            return done(Err(Error::new(Tag::SyntaxError, details)));
        }
        let itself = Arc::clone(self);
        let id = Uuid::new_v4();
        if *self.core().conversions.own.get_or_insert(id) != id {
            let why = "another conversion is in progress";
            return done(Err(Error::new(Tag::ResourcesExhausted, why)));
        }
        tokio::spawn(async move {
            let stop = itself.stop.clone();
            let result = tokio::select! {
                result = run_conversion(&itself, id, schema, abandonment) => result,
                () = stop.cancelled() => {
                    Err(Error::new(Tag::Canceled, "database conversion canceled because the server is stopping"))
                }
            };
            itself.core().conversions.own = None;
            done(result);
        });
    }

    /// Runs a conversion that another member has forwarded, and replies to that member.
    pub(super) fn receive_conversion_request(
        &self,
        from: Uuid,
        data: Bytes,
        reservation: MessageMemory,
    ) {
        let (Some(itself), Some(node)) = (self.itself.upgrade(), self.node.get()) else {
            return;
        };
        if !node.is_member(from) {
            return;
        }
        spawn_blocking_work(move || {
            let Some((id, schema)) = read_conversion_request(&data) else {
                return itself.warn_limited(|| {
                    format!("ignoring malformed request forwarded by server {from}")
                });
            };
            drop((data, reservation));
            let mut core = itself.core();
            match core.conversions.for_member {
                // A repeated request: the reply follows when the conversion ends.
                Some(current) if current == (from, id) => return,
                Some(_) => {
                    drop(core);
                    return itself.reply_to_conversion_request(from, id, false);
                }
                None => core.conversions.for_member = Some((from, id)),
            }
            drop(core);
            tokio::spawn(async move {
                let converted = itself.convert(Arc::new(schema)).await;
                if let Err(error) = &converted {
                    tracing::info!(
                        "{}: conversion requested by server {from} failed: {error}",
                        itself.name
                    );
                }
                itself.core().conversions.for_member = None;
                itself.reply_to_conversion_request(from, id, converted.is_ok());
            });
        });
    }

    fn reply_to_conversion_request(&self, to: Uuid, id: Uuid, converted: bool) {
        let index = self.applied.load(Ordering::Acquire);
        // If the reply is lost, the follower repeats its request.
        let _ = self.send_extension(to, CONVERTED, write_conversion_reply(id, converted, index));
    }

    /// Handles the leader's reply to a conversion request.
    pub(super) fn receive_converted(&self, data: &Bytes) {
        if let Some((id, reply)) = read_conversion_reply(data)
            && self.core().conversions.own == Some(id)
        {
            self.conversion_reply.send_replace(reply);
        }
    }

    /// Sends an extension message. Returns false if that fails.
    fn send_extension(&self, to: Uuid, kind: &str, data: Bytes) -> bool {
        let message = Body::Extension(ExtensionMessage {
            kind: kind.to_owned(),
            data,
        });
        let sent = self.node.get().map(|node| node.send(to, &message));
        sent.is_some_and(|sent| sent.is_ok())
    }

    fn version(&self) -> Option<Version> {
        let database = self.database.get()?;
        Some(database.committed().version.clone())
    }

    /// Returns whether the committed data of this server has this schema.
    fn has_schema(&self, schema: &Schema) -> bool {
        self.version()
            .is_some_and(|version| is_converted(&version, schema))
    }

    /// Waits until the committed data meets a condition, or until nothing has made progress for `timeout`.
    async fn wait_for_data(&self, timeout: Duration, mut condition: impl FnMut(&Version) -> bool) {
        let wait = async {
            loop {
                let changed = self.service.database_changes().notified();
                tokio::pin!(changed);
                // Register for notifications before the check, so that no later change is missed.
                changed.as_mut().enable();
                if self.version().is_some_and(|version| condition(&version)) {
                    return;
                }
                changed.await;
            }
        };
        self.unless_stalled(timeout, wait).await;
    }

    /// Waits until this server has applied an entry. Never returns for `None`.
    async fn wait_for_index(&self, index: Option<Index>) {
        while index.is_none_or(|it| self.applied.load(Ordering::Acquire) < it) {
            tokio::time::sleep(INDEX_INTERVAL).await;
        }
    }

    /// Waits for a future. Returns false if no long message from or to the leader has made progress for `timeout`. The
    /// converted data is a single message, which can take arbitrarily long on a slow link.
    async fn unless_stalled(&self, timeout: Duration, wait: impl Future) -> bool {
        tokio::pin!(wait);
        while tokio::time::timeout(timeout, &mut wait).await.is_err() {
            let leader = self.leadership.borrow().leader;
            let progress = leader.and_then(|leader| self.node.get()?.progress(leader).latest());
            if progress.is_none_or(|at| at.elapsed() >= timeout) {
                return false;
            }
        }
        true
    }
}

/// Returns whether the schemas are equal once `ephemeral` is ignored.
fn is_converted(version: &Version, schema: &Schema) -> bool {
    without_ephemeral(version.schema()) == *schema
}

/// Repeats the conversion until this server has the converted data, or until the data cannot be converted.
async fn run_conversion(
    clustered: &Arc<ClusteredDatabase>,
    id: Uuid,
    schema: Arc<Schema>,
    abandonment: Option<AbandonmentCheck>,
) -> Result<(), Error> {
    // All members have the schema in this form.
    let schema = Arc::new(without_ephemeral(&schema));
    let mut changes = clustered.leadership.subscribe();
    let mut replies = clustered.conversion_reply.subscribe();
    let mut conversion = Conversion::new(Instant::now());
    let mut event = ConversionEvent::Ready;
    loop {
        let leadership = changes.borrow().clone();
        let converter = match leadership.leader {
            _ if leadership.leading.is_some() => Some(Converter::ThisServer),
            Some(leader) if clustered.has_extensions(leader) => Some(Converter::Leader(leader)),
            leader => leader.map(Converter::LegacyLeader),
        };
        let step = conversion.step(
            event,
            converter,
            clustered.has_schema(&schema),
            Instant::now(),
        );
        if let ConversionStep::Finish(result) = step {
            return result;
        }
        let is_abandoned = |check: &AbandonmentCheck| check.is_abandoned(Instant::now());
        if matches!(step, ConversionStep::Attempt(_))
            && abandonment.as_ref().is_some_and(is_abandoned)
        {
            let why = "database conversion canceled because the client has closed its connection";
            return Err(Error::new(Tag::Canceled, why));
        }
        event = tokio::select! {
            biased;
            event = run_step(clustered, step, id, &schema, &mut replies) => event,
            _ = changes.changed() => ConversionEvent::Ready,
        };
    }
}

async fn run_step(
    clustered: &ClusteredDatabase,
    step: ConversionStep,
    id: Uuid,
    schema: &Arc<Schema>,
    replies: &mut watch::Receiver<ConversionReply>,
) -> ConversionEvent {
    match step {
        ConversionStep::Attempt(Converter::ThisServer) => {
            return convert_as_leader(clustered, schema).await;
        }
        ConversionStep::Attempt(Converter::LegacyLeader(leader)) => {
            return convert_at_legacy_leader(clustered, leader, schema).await;
        }
        ConversionStep::Attempt(Converter::Leader(leader)) => {
            if let Err(event) = try_conversion(clustered, schema).await {
                return event;
            }
            replies.mark_unchanged();
            if clustered.send_extension(leader, CONVERT, write_conversion_request(id, schema)) {
                return ConversionEvent::RequestSent;
            }
        }
        ConversionStep::AwaitReply(timeout) => {
            if clustered.unless_stalled(timeout, replies.changed()).await
                && replies.borrow().is_converted
            {
                return ConversionEvent::Committed;
            }
        }
        ConversionStep::AwaitSchema(timeout) => {
            let mut checked: Option<Arc<Schema>> = None;
            let has_arrived = |version: &Version| {
                // This runs after every commit, so compare the schema only if it has changed.
                let previous = checked.replace(version.schema().clone());
                previous.is_none_or(|it| !Arc::ptr_eq(&it, version.schema()))
                    && is_converted(version, schema)
            };
            // Also wait for the index: the schema never becomes visible if the next conversion is applied in the same
            // batch, or if a snapshot replaces both.
            let index = replies.borrow().index;
            tokio::select! {
                biased;
                () = clustered.wait_for_data(timeout, has_arrived) => {}
                () = clustered.wait_for_index(index) => return ConversionEvent::Applied,
            }
        }
        ConversionStep::AwaitCommit(after, timeout) => {
            clustered
                .wait_for_data(timeout, |version| version.id() != after)
                .await;
        }
        ConversionStep::AwaitLeader(timeout) => {
            // A leadership change cancels any step, including this sleep.
            tokio::time::sleep(timeout).await;
            return ConversionEvent::Ready;
        }
        ConversionStep::Finish(_) => {}
    }
    ConversionEvent::Inconclusive
}

async fn convert_as_leader(clustered: &ClusteredDatabase, schema: &Arc<Schema>) -> ConversionEvent {
    let term = clustered.leadership.borrow().leading;
    match clustered.convert(Arc::clone(schema)).await {
        Ok(()) => ConversionEvent::Applied,
        Err(error)
            if clustered.leadership.borrow().leading == term
                && !matches!(error.tag, Tag::NotAllowed | Tag::ResourcesExhausted) =>
        {
            ConversionEvent::Failed(error)
        }
        Err(_) => ConversionEvent::Inconclusive,
    }
}

/// Converts the data of this server without committing it. Returns the ID of the version that was converted, and the
/// result. If this fails, the leader need not be asked.
async fn try_conversion(
    clustered: &ClusteredDatabase,
    schema: &Arc<Schema>,
) -> Result<(Uuid, Version), ConversionEvent> {
    let Some(version) = clustered.version() else {
        return Err(ConversionEvent::Inconclusive);
    };
    let schema = Arc::clone(schema);
    let converting = spawn_blocking_work(move || {
        let converted = convert::convert(&version, schema, &mut Uuid::new_v4)?;
        Ok((version.id(), converted))
    });
    match converting.await {
        Ok(Ok(converted)) => Ok(converted),
        Ok(Err(error)) => Err(ConversionEvent::Failed(error)),
        Err(error) => {
            let error = Error::new(Tag::IoError, error.to_string());
            Err(ConversionEvent::Failed(error))
        }
    }
}

/// Sends the converted data to a leader that is an `ovsdb-server`. The leader accepts it only if no transaction was
/// committed since the version that was converted.
async fn convert_at_legacy_leader(
    clustered: &ClusteredDatabase,
    leader: Uuid,
    schema: &Arc<Schema>,
) -> ConversionEvent {
    let (prereq, converted) = match try_conversion(clustered, schema).await {
        Ok(converted) => converted,
        Err(event) => return event,
    };
    let writing = spawn_blocking_work(move || {
        let mut data = Vec::new();
        write_data(&mut data, &converted, now(), None);
        data
    });
    let Ok(data) = writing.await else {
        return ConversionEvent::Inconclusive;
    };
    let request = Body::ExecuteCommandRequest(ExecuteCommandRequest {
        data: data.into(),
        prereq,
        result: Uuid::new_v4(),
    });
    let sent = clustered.node.get().map(|node| node.send(leader, &request));
    if sent.is_none_or(|sent| sent.is_err()) {
        return ConversionEvent::Inconclusive;
    }
    ConversionEvent::DataSent(prereq)
}

/// Returns `ovsdb-server`'s error message for a schema with an ephemeral column, or `None` if there is no such column.
fn ephemeral_column_error(schema: &Schema) -> Option<String> {
    schema.tables.iter().find_map(|table| {
        let mut columns = table.columns.iter();
        let is_internal = |name: &str| name.starts_with('_');
        let column = columns.find(|column| !column.persistent && !is_internal(&column.name))?;
        Some(format!(
            "Table {} column {} is ephemeral but clustered databases do not support ephemeral columns.",
            table.name, column.name
        ))
    })
}
