//! A client session: requests, replies and monitors.

mod access;
mod behavior;
mod blocked;
mod connection_log;
mod deadlines;
mod delayed_input;
mod events;
mod exit;
mod handed_over;
mod initial_reply;
mod locks;
mod memory;
mod methods;
mod monitors;
mod moving;
mod pending;
mod program_call;
mod reading;
mod report;
mod resume;
mod role_check;
mod single_query;
mod task;
#[cfg(test)]
mod tests;
mod transactions;

use std::sync::Arc;
use std::time::Instant;

use ovsdb::Schema;
use ovsdb::json::Json;
use ovsdb::jsonrpc::Framer;
use ovsdb_engine::RbacRole;
use ovsdb_net::probe::Probe;
use ovsdb_net::stream::{Connection, Stream};
use ovsdb_util::blocking::TimeSlice;
use tokio::io::Interest;

use crate::counters::{ErrorKind, SessionEnd};
use crate::hand_over::FollowerLink;
use crate::hand_over::opening::{Library, Opening};
use crate::hand_over::role_check::RoleCheck;
use crate::host_check::{self, HostCheck};
use crate::locks::SessionId;
use crate::mailbox::{Mailbox, SessionEvent};
use crate::message_log;
use crate::outbox::Outbox;
use crate::policy::Peer;
use crate::remote_context::RemoteContext;
use crate::report::{CertificateReport, SessionRegistration};
use crate::service::Service;
use access::Supervised;
use exit::SessionExit;
use memory::SessionMemory;
use monitors::Monitors;
use moving::MoveState;
use pending::PendingTransactions;
use single_query::SingleQuery;
use transactions::Submission;

/// High-water mark of the outbox, in bytes. Above it, no more input is read.
const HIGH_WATER: usize = 256 << 10;

/// Whether a request was handled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Handled {
    /// The reply was sent, or will follow.
    Yes,
    /// The request must be handled again after the preceding transactions have their replies.
    Later,
}

/// A request. `length` is the size of its text in bytes.
#[derive(Clone, Copy)]
struct Request<'a> {
    method: &'a str,
    params: Json<'a>,
    id: Json<'a>,
    length: usize,
    /// Whether no further input has been read after this request.
    last: bool,
}

/// A client's identity, taken from its connection or from the member that handed it over.
pub(crate) struct ClientIdentity {
    /// `None` for a local client.
    pub(crate) peer: Option<Peer>,
    /// See [`Behavior::server_address`](crate::report::behavior::Behavior::server_address).
    pub(crate) server_address: Option<std::net::SocketAddr>,
    /// The user ID of a client on a Unix socket. `None` for other clients, and if it is unknown.
    pub(crate) uid: Option<u32>,
    /// The common name of its certificate.
    pub(crate) certificate: Option<String>,
    pub(crate) certificate_report: Option<CertificateReport>,
    /// The host of that member, or `None` if the client has connected to this server.
    pub(crate) via: Option<String>,
    /// The link with that member.
    pub(crate) link: Option<FollowerLink>,
}

impl ClientIdentity {
    pub(crate) fn of(connection: &Connection) -> ClientIdentity {
        ClientIdentity {
            peer: Peer::of(connection),
            server_address: crate::rejected_clients::server_address(connection),
            uid: connection.stream.peer_uid(),
            certificate: connection.stream.peer_name(),
            certificate_report: CertificateReport::of(&connection.stream),
            via: None,
            link: None,
        }
    }
}

struct Session {
    service: Arc<Service>,
    remote: Arc<RemoteContext>,
    id: SessionId,
    mailbox: Arc<Mailbox>,
    stream: Arc<Stream>,
    peer: String,
    /// Whether the client is on a Unix socket, of this server or of the member that has handed it over.
    is_local: bool,
    opening: Opening,
    /// The library that the first requests suggest, if any.
    library: Option<Library>,
    role_check: RoleCheck,
    /// `None` unless a follower has handed the session over to this server.
    link: Option<FollowerLink>,
    move_state: MoveState,
    input: Framer,
    /// Last time at which the connection had nothing to read.
    drained_at: Instant,
    /// Last such time before the unhandled requests were read.
    sent_after: Instant,
    memory: SessionMemory,
    /// A job that is submitted as soon as its large message has been freed.
    deferred_job: Option<Submission>,
    /// Whether the next request waits for the replies to preceding transactions.
    stalled: bool,
    /// Whether the next request waits for the end of the remote's pause.
    awaits_release: bool,
    outbox: Outbox,
    /// Whether the last turn to send has left bytes in the outbox.
    backlog: bool,
    /// Part of the outbox that is included in the service's backlog, in bytes.
    counted_backlog: u64,
    /// Total length of the program's answers that are counted as unread, in bytes.
    unread_answers: usize,
    /// Entry in the service's session registry.
    registration: SessionRegistration,
    behavior: behavior::BehaviorFlags,
    probe: Probe,
    /// Last time at which the socket accepted bytes.
    written_at: Instant,
    /// Check of the client's host. `None` if only inactivity probes detect its failure.
    host: Option<HostCheck>,
    transactions: PendingTransactions,
    monitors: Monitors,
    /// Schemas of the databases when the client connected.
    schemas: Vec<Arc<Schema>>,
    /// Whether the client connected while a member was starting, and has learned nothing about its database yet.
    is_early: bool,
    /// Whether the client has enabled `set_db_change_aware`.
    change_aware: bool,
    /// The transaction ID of the last monitor request, if the [resume check](resume) has deferred it.
    deferred_since: Option<ovsdb::Uuid>,
    /// The monitor request that the resume check lets wait, and whether any has had to.
    waiting_monitor: Option<Box<resume::WaitingMonitor>>,
    has_waited: bool,
    /// Whether the client has accessed `_Server` before.
    has_read_server: bool,
    /// Whether the session ends as soon as the outbox is empty. No more input is read.
    is_closing: bool,
    /// Whether the session ends so that the client reconnects after a schema change. No more monitor updates
    /// are sent.
    is_sent_to_reconnect: bool,
    /// Whether the client has closed its side of the connection. Earlier requests still get their replies.
    end_of_input: bool,
    /// Protocol error in the client's last message, if any. Earlier requests still get their replies.
    failure: Option<String>,
    /// Whether a message was received.
    has_received: bool,
    /// Whether the log contains a line about this connection.
    is_connect_logged: bool,
    owns_lock: Arc<dyn Fn(&str) -> bool + Send + Sync>,
    /// RBAC role, which limits what the client may write. `None` means no limit.
    role: Option<Arc<RbacRole>>,
    /// `None` if no policy applies to the client.
    supervised: Option<Supervised>,
}

/// Serves a client until the connection ends.
pub(crate) async fn run(
    service: Arc<Service>,
    connection: Connection,
    mut identity: ClientIdentity,
    id: SessionId,
    mailbox: Arc<Mailbox>,
    remote: Arc<RemoteContext>,
) {
    let mut input = Framer::default();
    if let Some(link) = &mut identity.link {
        input.push(&std::mem::take(&mut link.first_input));
    }
    if let Some(query) = SingleQuery::of(&service, id).filter(|_| !remote.is_paused()) {
        Box::pin(query.serve(&service, &connection.stream, input)).await;
        service.counters.session_ends.count(SessionEnd::Server);
        return service.leave(id);
    }
    let supervised = Supervised::admit(&service, id, remote.is_paused());
    if supervised.as_ref().is_some_and(Supervised::is_denied) {
        service.counters.session_ends.count(SessionEnd::Server);
        return service.leave(id);
    }
    let Connection { stream, peer } = connection;
    let stream = Arc::new(stream);
    mailbox.set_open_stream(Arc::downgrade(&stream));
    let interval = remote.options().probe_interval.unwrap_or_default();
    let watched = stream.tcp().filter(|_| remote.options().watch_hosts);
    let host = watched.map(|stream| {
        host_check::watch(stream);
        HostCheck::new(Instant::now())
    });
    let role = remote
        .options()
        .role
        .as_deref()
        .and_then(|role| RbacRole::new(role, identity.certificate.as_deref()).map(Arc::new));
    let owner = service.clone();
    let mut session = Session {
        id,
        remote,
        mailbox: mailbox.clone(),
        registration: service.session_registry.enter(id, &peer),
        is_local: stream.is_unix() || identity.via.is_some() && identity.peer.is_none(),
        // A session is handed over once at most.
        opening: match identity.via {
            Some(_) => Opening::Over,
            None => Opening::Start,
        },
        library: None,
        role_check: RoleCheck::Start,
        link: identity.link,
        move_state: MoveState::Unrecognized,
        stream,
        peer,
        input,
        drained_at: Instant::now(),
        sent_after: Instant::now(),
        memory: SessionMemory::new(&mailbox.account),
        deferred_job: None,
        stalled: false,
        awaits_release: false,
        outbox: Outbox::of_session(&mailbox.account),
        backlog: false,
        counted_backlog: 0,
        unread_answers: 0,
        behavior: behavior::BehaviorFlags::default(),
        probe: Probe::new(interval, Instant::now()),
        written_at: Instant::now(),
        host,
        transactions: PendingTransactions::default(),
        monitors: Monitors::default(),
        is_early: service.is_starting(),
        schemas: service.schemas(),
        change_aware: false,
        deferred_since: None,
        waiting_monitor: None,
        has_waited: false,
        has_read_server: false,
        is_closing: false,
        is_sent_to_reconnect: false,
        end_of_input: false,
        failure: None,
        has_received: false,
        is_connect_logged: false,
        owns_lock: Arc::new(move |name| owner.locks.lock().owns(id, name)),
        role,
        supervised,
        service: service.clone(),
    };
    session.registration.record(|it| {
        it.uid = identity.uid;
        it.server_address = identity.server_address;
        (it.via, it.certificate) = (identity.via, identity.certificate);
        it.certificate_report = identity.certificate_report.map(Box::new);
    });
    // Dropped before the connection is closed, so that a client that sees it closed finds the locks free.
    let _guard = SessionGuard { service, id };
    let Err(exit) = task::serve(&mut session).await;
    session.service.counters.session_ends.count(exit.kind());
    session.record_waiting_monitor();
    session.record_role_check(exit.kind());
    match exit {
        SessionExit::Because(end, why) => {
            session.record_failure(end, &why);
            session.log_dropped(&why);
        }
        SessionExit::Closed(_) => session.log_disconnected(),
    }
    session.free_memory();
    session.count_backlog(0);
    session.answers_read();
    session.transactions.forget(&session.service, session.id);
}

/// Removes the session from its service when dropped.
struct SessionGuard {
    service: Arc<Service>,
    id: SessionId,
}

impl Drop for SessionGuard {
    fn drop(&mut self) {
        self.service.leave(self.id);
    }
}

impl Session {
    /// Does all the work that is possible without waiting. Returns true if work may remain, because the time slice
    /// ended or the outbox was full.
    async fn step(
        &mut self,
        readable: bool,
        events: &mut Vec<SessionEvent>,
    ) -> Result<bool, SessionExit> {
        let time_slice = TimeSlice::begin();
        if readable && self.wants_input() && !self.end_of_input {
            self.read()?;
        }
        if self.may_input_be_delayed() {
            Box::pin(self.wait_for_follower(events)).await?;
        }
        let more = loop {
            self.handle_mailbox(events)?;
            let was_paused = !self.can_handle_request();
            if let Some(library) = self.opening.library()
                && !was_paused
                && !self.is_paused()
            {
                Box::pin(self.hand_over_if_due(library)).await?;
            }
            let handled = self.handle_input(time_slice).await;
            self.handle_mailbox(events)?;
            self.send()?;
            self.send_answers();
            // A request that had to wait, before or during this turn, may be able to continue now. Nothing else would
            // wake the session for it: its bytes are already read, and the events that it waited for are already
            // handled.
            let is_incomplete = handled == 0 && !was_paused && !self.stalled;
            let is_exhausted = self.input.unhandled() == 0 || is_incomplete;
            if is_exhausted || !self.can_handle_request() {
                break false;
            }
            if time_slice.is_over() {
                break true;
            }
        };
        if self.waiting_monitor.is_some() {
            Box::pin(self.retry_waiting_monitor()).await;
        }
        // While the client is behind, its updates wait in the shared cache instead of in a copy of its own.
        let are_updates_delayed = self.backlog && self.mailbox.has_updates();
        if !self.backlog && self.mailbox.has_updates() {
            self.flush_monitors();
        }
        self.move_if_due();
        let was_full = self.outbox.len() >= HIGH_WATER;
        self.send()?;
        self.input.tidy();
        self.count_old_versions();
        let has_room_again = was_full && self.outbox.len() < HIGH_WATER;
        Ok(more || has_room_again || are_updates_delayed && !self.backlog)
    }

    fn send(&mut self) -> Result<(), SessionExit> {
        message_log::sent(&self.service.span, &self.peer, &mut self.outbox);
        self.count_pending();
        let before = self.outbox.len();
        let progress = self.outbox.send(&self.stream)?;
        if progress {
            self.written_at = Instant::now();
        }
        // Data that the socket accepts immediately does not prove that the client is reading. Progress on a backlog
        // does, because the socket's buffer would otherwise soon be full.
        if progress && self.backlog {
            self.probe.drained(self.written_at);
            self.service.memory.backlog_read(before - self.outbox.len());
        }
        if std::mem::replace(&mut self.backlog, !self.outbox.is_empty()) != self.backlog {
            self.count_pending();
        }
        self.registration.set_backlog(self.outbox.len());
        self.registration
            .set_transactions(self.transactions.count());
        self.count_backlog(self.outbox.len());
        if self.unread_answers > 0 && !self.backlog && self.transactions.all_answered() {
            self.answers_read();
        }
        Ok(())
    }

    fn count_backlog(&mut self, bytes: usize) {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        let before = std::mem::replace(&mut self.counted_backlog, bytes);
        self.service.counters.backlog.change(before, bytes);
    }

    fn wants_input(&self) -> bool {
        let is_ending = self.is_closing || self.account().eviction().is_some();
        !is_ending && self.outbox.len() < HIGH_WATER && self.transactions.has_capacity()
    }

    /// Returns whether the next request can be handled.
    fn can_handle_request(&self) -> bool {
        self.wants_input()
            && (!self.stalled || self.transactions.all_answered())
            && !(self.awaits_release && self.is_paused())
    }

    /// Returns whether requests wait until the client is known to be admitted. A server without data still answers, so
    /// that other nodes learn what it waits for.
    fn is_paused(&self) -> bool {
        self.remote.is_paused() && self.service.has_databases()
    }

    fn interest(&self) -> Option<Interest> {
        let read = self.can_handle_request() && !self.end_of_input;
        let write = !self.outbox.is_empty();
        match (read, write) {
            (true, true) => Some(Interest::READABLE | Interest::WRITABLE),
            (true, false) => Some(Interest::READABLE),
            (false, true) => Some(Interest::WRITABLE),
            (false, false) => None,
        }
    }

    fn is_read_only(&self) -> bool {
        self.remote.options().read_only
    }

    fn count_error(&self, kind: ErrorKind) {
        self.service.counters.errors.count(kind);
    }
}
