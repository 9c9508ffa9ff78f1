//! Monitors of a session.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ovsdb::json::{Json, JsonKind, write};
use ovsdb::jsonrpc::envelope;
use ovsdb::{Error, Schema, Tag, Uuid, atom};
use ovsdb_engine::Monitor;
use ovsdb_engine::monitor::UpdateFormat;
use ovsdb_util::blocking::block_if_many_rows;

use super::events::has_other_schemas;
use super::initial_reply::{InitialReply, initial_reply};
use super::resume::{Resumption, ask_for_confirmation};
use super::{Request, Session};
use crate::database::Committed;
use crate::job::JobKey;
use crate::memory::{Account, Reservation, Share, SharedBuffer, metered};
use crate::monitors::{SharedMonitor, Sight, Subscription, Viewer};
use crate::outbox::Outbox;
use crate::resume_check::SharedResumePoints;
use crate::service::ServedDatabase;

/// Maximum number of monitors per session. Requests for more get an error.
const MAX_MONITORS: usize = 10_000;
/// Memory of a monitor besides its ID, columns and conditions, in bytes.
const MONITOR_SIZE: usize = 1 << 10;

struct SessionMonitor {
    /// Monitor ID that the client chose, as canonical JSON text.
    id: Vec<u8>,
    served: Arc<ServedDatabase>,
    subscription: Subscription,
    /// `None` if nothing can be hidden from the client.
    viewer: Option<Viewer>,
    /// Commit up to which the client has all updates.
    seen: Arc<Committed>,
    /// `None` unless the resume check wants to know them.
    resume_points: Option<SharedResumePoints>,
    /// Memory of the ID and of the parsed request.
    memory: Reservation,
}

fn monitor_size(id: &[u8], monitor: &Monitor) -> usize {
    MONITOR_SIZE + id.len() + monitor.size()
}

/// The monitors of a session, in the order of their requests.
#[derive(Default)]
pub(super) struct Monitors {
    all: Vec<SessionMonitor>,
    next_number: u64,
}

impl Monitors {
    fn position(&self, id: &[u8]) -> Option<usize> {
        self.all.iter().position(|monitor| monitor.id == id)
    }

    /// Charges `account` for the versions that the monitors last saw.
    pub(super) fn share_versions(&self, account: &Arc<Account>) -> Vec<Share> {
        let runs = self.all.chunk_by(|a, b| Arc::ptr_eq(&a.seen, &b.seen));
        let share =
            |it: &SessionMonitor| it.seen.memory(&it.served.monitors.account).share(account);
        runs.flat_map(<[_]>::first).map(share).collect()
    }

    /// Updates the indexes of the monitored databases in `_Server`, if that is monitored too. Returns whether any has one.
    fn refresh_indexes(&self) -> bool {
        let mut has_index = false;
        if self.all.iter().any(|monitor| monitor.served.reserved) {
            for monitor in &self.all {
                has_index |= monitor.served.database.refresh_index();
            }
        }
        has_index
    }

    /// Returns a shared monitor whose updates another task is encoding.
    pub(super) fn being_encoded(&self) -> Option<&Arc<SharedMonitor>> {
        let mut shared = self.all.iter().map(|it| it.subscription.shared());
        shared.find(|shared| shared.is_encoding())
    }

    pub(super) fn resume_points(&self) -> impl Iterator<Item = &SharedResumePoints> {
        self.all.iter().flat_map(|it| &it.resume_points)
    }

    fn take_number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number
    }
}

impl SessionMonitor {
    fn format(&self) -> UpdateFormat {
        self.subscription.shared().monitor().format()
    }

    fn sight(&self) -> Option<&Sight> {
        self.viewer.as_ref().map(Viewer::sight)
    }

    /// Returns the ID of the client's last commit, translated for its sight.
    fn last_id(&self) -> Uuid {
        let id = self.seen.version.id();
        self.sight().map_or(id, |sight| sight.translate(id))
    }

    /// Returns the size of the monitored tables in bytes.
    fn tables_size(&self) -> usize {
        let tables = self.subscription.shared().monitor().tables();
        tables.map(|id| self.seen.version.table(id).size()).sum()
    }

    /// Returns whether the database was converted or removed since the last update.
    fn is_stale(&self, now: &Committed) -> bool {
        self.served.removed.load(Ordering::Acquire)
            || !Arc::ptr_eq(self.seen.version.schema(), now.version.schema())
    }
}

/// Appends an update notification to the outbox.
fn notify(
    outbox: &mut Outbox,
    format: UpdateFormat,
    id: &[u8],
    transaction: Uuid,
    updates: &SharedBuffer,
    resume_points: Option<&SharedResumePoints>,
) {
    envelope::notification(outbox, format.method(), |outbox| {
        outbox.copy(id);
        outbox.copy(b",");
        if format == UpdateFormat::Update3 {
            outbox.write(|out| write::uuid(out, &transaction));
            outbox.copy(b",");
        }
        outbox.share_counted(updates);
    });
    if format == UpdateFormat::Update3 && resume_points.is_some_and(|it| it.lock().add(transaction))
    {
        ask_for_confirmation(outbox, transaction);
    }
}

impl Session {
    /// Sends the updates of all commits since the last call.
    pub(super) fn flush_monitors(&mut self) {
        self.mailbox.clear_updates();
        self.release_old_versions();
        if !self.is_sent_to_reconnect && !self.queue_updates() {
            self.after_conversion();
        }
    }

    /// Puts updates into the outbox. Returns false if a monitor is stale, or if the client has to reconnect.
    ///
    /// A client remembers the index in `_Server`, and rejects members with a lower one. That index therefore goes out
    /// in the same write as the data, which costs no system call.
    fn queue_updates(&mut self) -> bool {
        let before = self.outbox.len();
        let is_complete = self.queue_updates_of(|_| true);
        let has_updates = self.outbox.len() > before && !self.is_sent_to_reconnect;
        if is_complete && has_updates && self.monitors.refresh_indexes() {
            return self.queue_updates_of(|served| served.reserved);
        }
        is_complete
    }

    fn queue_updates_of(&mut self, which: fn(&ServedDatabase) -> bool) -> bool {
        let mut is_complete = true;
        let account = &self.mailbox.account;
        for monitor in self.monitors.all.iter_mut().filter(|it| which(&it.served)) {
            if account.eviction().is_some() {
                break;
            }
            let (database, seen) = (&monitor.served.database, &monitor.seen);
            let now = database.committed();
            if now.version.sequence() == seen.version.sequence() {
                continue;
            }
            let (outbox, id, format) = (&mut self.outbox, &monitor.id, monitor.format());
            // A client that is not change-aware learns of other databases by reconnecting, not from `_Server`. The
            // row changes after the database does, but may do so before this session has seen the flag `CONVERSION`.
            let may_show_change = monitor.served.reserved && !self.change_aware;
            let points = monitor.resume_points.as_ref();
            let deliver = |transaction, updates: &SharedBuffer| {
                if may_show_change && has_other_schemas(&self.service, &self.schemas) {
                    is_complete = false;
                } else {
                    notify(outbox, format, id, transaction, updates, points);
                }
            };
            if monitor.is_stale(&now) {
                is_complete = false;
                continue;
            }
            let shared = monitor.subscription.shared();
            let viewer = monitor.viewer.as_mut();
            match shared.catch_up(database, seen, &now, account, viewer, deliver) {
                Ok(commit) => monitor.seen = commit,
                // An update notification cannot carry an error, and the client must not continue without the update.
                Err(error) => {
                    account.evict_for(&error);
                    is_complete = false;
                }
            }
            if monitor.viewer.as_ref().is_some_and(Viewer::is_outdated) {
                (self.is_closing, self.is_sent_to_reconnect) = (true, true);
                break;
            }
        }
        is_complete
    }

    /// Tells only this client that the server is not the leader. Returns false if the client does not monitor `_Server`
    /// as the C library does.
    pub(super) fn deny_leadership(&mut self) -> bool {
        let mut monitors = self.monitors.all.iter();
        let monitor =
            monitors.find(|it| it.served.reserved && it.format() == UpdateFormat::Update2);
        let (Some(monitor), Some(row)) = (monitor, self.service.clustered_row()) else {
            return false;
        };
        let updates = format!(r#",{{"Database":{{"{row}":{{"modify":{{"leader":false}}}}}}}}"#);
        envelope::notification(&mut self.outbox, monitor.format().method(), |outbox| {
            outbox.copy(&monitor.id);
            outbox.copy(updates.as_bytes());
        });
        true
    }

    /// Handles databases that were added, removed or converted. A change-aware client loses its monitors and
    /// blocked transactions of removed or converted databases. Any other client is disconnected so that it
    /// reconnects.
    pub(super) fn after_conversion(&mut self) {
        if !self.change_aware {
            self.is_closing = true;
            self.is_sent_to_reconnect = true;
            return;
        }
        let outbox = &mut self.outbox;
        self.monitors.all.retain(|monitor| {
            let stale = monitor.is_stale(&monitor.served.database.committed());
            if stale {
                envelope::notification(outbox, "monitor_canceled", |out| out.copy(&monitor.id));
            }
            !stale
        });
        for (served, number) in self.transactions.blocked_in_removed() {
            let session = self.id;
            let key = JobKey { session, number };
            // If the transaction has just ended, it gets its normal reply.
            if served.database.forget(|other| other == key) {
                self.transaction_canceled(number);
            }
        }
    }

    pub(super) async fn monitor(&mut self, request: Request<'_>, format: UpdateFormat) {
        let Some(served) = self.lookup(&request) else {
            return;
        };
        loop {
            let schema = served.database.committed().version.schema().clone();
            let parsed = self.parse_monitor(&schema, request.params, format);
            let (id, monitor, since) = match parsed {
                Ok(parsed) => parsed,
                Err(error) => return self.error(request.id.source(), &error),
            };
            let resume_points =
                match self.check_resumption(&served.database, request, format, since) {
                    Resumption::Answered(points) => points,
                    Resumption::Waiting => return,
                    Resumption::Deferred(error) => return self.error(request.id.source(), &error),
                    Resumption::Refused => {
                        self.is_closing = true;
                        // Record the monitor anyway, or the client would appear to have rejected this server.
                        return self.record_monitor(request.params);
                    }
                };
            let mut memory = self.account().reservation();
            if let Err(error) = memory.try_resize(monitor_size(&id, &monitor)) {
                return self.error(request.id.source(), &error);
            }
            let number = self.monitors.take_number();
            let (database, mailbox) = (&served.database, &self.mailbox);
            let client = self.supervised.as_ref();
            let mut viewer =
                client.and_then(|it| Viewer::new(database, &schema, &monitor, &it.peer));
            let monitor = monitor.with_filter(viewer.as_ref().map(|it| it.public().clone()));
            let subscription = served
                .monitors
                .subscribe(monitor, &schema, database, self.id, number, mailbox);
            let first = tokio::select! {
                biased;
                first = initial_reply(&served, subscription.shared(), viewer.as_mut(), since, &mailbox.account) => first,
                () = mailbox.evicted() => return,
            };
            match first {
                Ok(Some(InitialReply {
                    seen,
                    found,
                    updates,
                })) => {
                    let monitor = SessionMonitor {
                        id,
                        served,
                        subscription,
                        viewer,
                        seen,
                        resume_points,
                        memory,
                    };
                    self.record_monitor(request.params);
                    return self.begin_monitor(request.id.source(), monitor, found, &updates);
                }
                // The schema has just changed, so the request is parsed again with the new one.
                Ok(None) => {}
                Err(error) => return self.error(request.id.source(), &error),
            }
        }
    }

    /// Replies to a monitor request. `found` and `updates` are as in [`InitialReply`].
    fn begin_monitor(
        &mut self,
        request_id: &[u8],
        monitor: SessionMonitor,
        found: bool,
        updates: &SharedBuffer,
    ) {
        self.flush_monitors();
        envelope::reply(&mut self.outbox, request_id, |outbox| {
            if monitor.format() != UpdateFormat::Update3 {
                return outbox.share_counted(updates);
            }
            outbox.copy(if found { b"[true," } else { b"[false," });
            outbox.write(|out| write::uuid(out, &monitor.last_id()));
            outbox.copy(b",");
            outbox.share_counted(updates);
            outbox.copy(b"]");
        });
        if let Some(points) = &monitor.resume_points
            && monitor.format() == UpdateFormat::Update3
        {
            points.lock().add(monitor.last_id());
        }
        self.monitors.all.push(monitor);
        // Other sessions may have committed since `seen`.
        self.mailbox.notify_updates();
    }

    fn parse_monitor(
        &self,
        schema: &Schema,
        params: Json<'_>,
        format: UpdateFormat,
    ) -> Result<(Vec<u8>, Monitor, Option<Uuid>), Error> {
        let invalid = || Error::syntax(params, "invalid parameters");
        let (Some(id), Some(requests)) = (params.element(1), params.element(2)) else {
            return Err(invalid());
        };
        let wanted = match format {
            UpdateFormat::Update => params.len(),
            UpdateFormat::Update2 => 3,
            UpdateFormat::Update3 => 4,
        };
        if params.len() != wanted {
            return Err(invalid());
        }
        if requests.kind() != JsonKind::Object {
            return Err(Error::syntax(requests, "monitor-requests must be object"));
        }
        let canonical = id.canonical_bytes();
        if self.monitors.position(&canonical).is_some() {
            return Err(Error::syntax(id, "duplicate monitor ID"));
        }
        let monitor = Monitor::parse(requests, format, schema)?;
        let since = match params.element(3) {
            Some(since) if format == UpdateFormat::Update3 => Some(parse_transaction_id(since)?),
            _ => None,
        };
        if self.monitors.all.len() >= MAX_MONITORS {
            let details = format!("a session may have at most {MAX_MONITORS} monitors");
            return Err(Error::new(Tag::ResourcesExhausted, details));
        }
        Ok((canonical, monitor, since))
    }

    pub(super) async fn monitor_cond_change(&mut self, request: Request<'_>) {
        let id = request.params.element(0).map(Json::canonical_bytes);
        let position = id.and_then(|id| self.monitors.position(&id));
        let size = position.map_or(0, |position| self.monitors.all[position].tables_size());
        let memory = self.service.memory.clone();
        let _turn = tokio::select! {
            biased;
            turn = memory.wait_for_turn(size) => turn,
            () = self.mailbox.evicted() => return,
        };
        self.flush_monitors();
        match self.change_conditions(request.params) {
            Ok(()) => self.result(request.id.source(), b"{}"),
            Err(error) => self.error(request.id.source(), &error),
        }
    }

    fn change_conditions(&mut self, params: Json<'_>) -> Result<(), Error> {
        let (3, Some(old_id), Some(new_id), Some(requests)) = (
            params.len(),
            params.element(0),
            params.element(1),
            params.element(2),
        ) else {
            return Err(Error::syntax(params, "invalid parameters"));
        };
        let position = self
            .monitors
            .position(&old_id.canonical_bytes())
            .ok_or_else(|| Error::syntax(old_id, "unknown monitor session"))?;
        let canonical = new_id.canonical_bytes();
        if self
            .monitors
            .position(&canonical)
            .is_some_and(|p| p != position)
        {
            return Err(Error::syntax(new_id, "duplicate monitor ID"));
        }
        let number = self.monitors.take_number();
        let monitor = &mut self.monitors.all[position];
        let version = &monitor.seen.version;
        let old = monitor.subscription.shared().monitor().clone();
        let new = old.with_conditions(requests, version.schema())?;
        let account = &self.mailbox.account;
        let mut memory = account.reservation();
        memory.try_resize(monitor_size(&canonical, &new))?;
        let rows = old.tables().map(|table| version.table(table).len()).sum();
        let old = match monitor.sight() {
            Some(sight) => Arc::new(sight.applied_to(&old)),
            None => old,
        };
        let encode = || {
            metered(account, |meter| {
                old.condition_change_within(&new, version, meter)
            })
        };
        let change = block_if_many_rows(rows, encode)?;
        (monitor.id, monitor.memory) = (canonical, memory);
        if let Some(updates) = change {
            let (format, id) = (monitor.format(), monitor.last_id());
            let updates = SharedBuffer::new(updates, &monitor.served.monitors.account);
            let points = monitor.resume_points.as_ref();
            notify(&mut self.outbox, format, &monitor.id, id, &updates, points);
        }
        let (served, mailbox) = (&monitor.served, &self.mailbox);
        let (schema, database) = (version.schema(), &served.database);
        monitor.subscription = served
            .monitors
            .subscribe(new, schema, database, self.id, number, mailbox);
        // The new conditions apply to commits after `seen` as well.
        self.mailbox.notify_updates();
        Ok(())
    }

    pub(super) fn monitor_cancel(&mut self, request: Request<'_>) {
        let id = request.id.source();
        self.flush_monitors();
        let (1, Some(monitor)) = (request.params.len(), request.params.element(0)) else {
            return self.error_text(id, "invalid parameters");
        };
        match self.monitors.position(&monitor.canonical_bytes()) {
            Some(position) => {
                self.monitors.all.remove(position);
                self.result(id, b"{}")
            }
            None => self.error_text(id, "unknown monitor"),
        }
    }
}

fn parse_transaction_id(json: Json<'_>) -> Result<Uuid, Error> {
    let text = json
        .string()
        .ok_or_else(|| Error::syntax(json, "last-txn-id must be string"))?;
    atom::parse_uuid(&text).ok_or_else(|| Error::syntax(json, "last-txn-id must be UUID format."))
}
