//! Applies the service's [resume check](crate::resume_check) to a monitor request.
//!
//! A daemon and a command send the same `monitor_cond_since`, and only the daemon then sends `set_db_change_aware`. So
//! a request that the check refuses first gets an error. The library repeats it as `monitor_cond`, and by then the two
//! differ.
//!
//! A request that only has to wait gets no error at first, because the updates of `monitor_cond` have no transaction
//! IDs. The client gets an `echo` instead, and has shown what it is when it replies.
//!
//! A client of libovsdb gets neither. It keeps its cached rows for as long as a new monitor is unanswered.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ovsdb::json::{Document, Json};
use ovsdb::jsonrpc::envelope;
use ovsdb::{Error, Tag, Uuid, atom};
use ovsdb_engine::monitor::UpdateFormat;
use ovsdb_net::peer::client_host;

use super::{Request, Session};
use crate::database::Database;
use crate::memory::Reservation;
use crate::outbox::Outbox;
use crate::report::behavior::LibraryMonitor;
use crate::resume_check::{Admission, Library, ResumeRequest, SharedResumePoints};

/// Time between two checks of a waiting request.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum length of a waiting request, in bytes. That of `ovn-ic` has about 1,000. A longer one is refused.
const MAX_WAITING_REQUEST: usize = 64 << 10;

/// What becomes of a monitor request.
pub(super) enum Resumption {
    Answered(Option<SharedResumePoints>),
    /// The session has stored it, and checks it again.
    Waiting,
    /// The client gets this error, and asks again.
    Deferred(Error),
    /// The session is closed.
    Refused,
}

/// A monitor request without a reply.
pub(super) struct WaitingMonitor {
    /// An array of its ID and its parameters.
    request: Document<Vec<u8>>,
    format: UpdateFormat,
    /// When it is checked again.
    pub(super) due: Instant,
    _memory: Reservation,
}

/// Asks the client to confirm that it has read the updates up to `transaction`. The reply repeats the parameters.
pub(super) fn ask_for_confirmation(outbox: &mut Outbox, transaction: Uuid) {
    let params = format!(r#"["{transaction}"]"#);
    envelope::request(outbox, envelope::PROBE_ID, "echo", params.as_bytes());
}

/// Returns the tables of a valid request whose monitor has an ID in libovsdb's form, or `None` for any other.
fn tables_of_libovsdb(params: Json<'_>) -> Option<Vec<String>> {
    let id = params.element(1)?;
    id.member("databaseName").and(id.member("id"))?;
    let names = params.element(2)?.members().map(|(name, _)| name);
    let names = names.filter_map(|name| Some(name.string()?.into_owned()));
    Some(Vec::from_iter(BTreeSet::from_iter(names)))
}

impl Session {
    /// Checks a valid monitor request. `since` is `None` for the methods without a transaction ID.
    pub(super) fn check_resumption(
        &mut self,
        database: &Arc<Database>,
        request: Request<'_>,
        format: UpdateFormat,
        since: Option<Uuid>,
    ) -> Resumption {
        if format == UpdateFormat::Update2
            && let Some(tables) = tables_of_libovsdb(request.params)
        {
            return self.check_libovsdb(database, request, tables);
        }
        let deferred = self.deferred_since.take().filter(|_| since.is_none());
        let is_daemon = self.change_aware;
        let check = self.service.resume_check.get();
        let check = check.filter(|_| is_daemon || since.is_some());
        let Some((check, monitor)) =
            check.and_then(|it| Some((it, LibraryMonitor::parse(request.params)?)))
        else {
            return Resumption::Answered(None);
        };
        let admission = check(ResumeRequest {
            database,
            host: client_host(&self.peer),
            library: Library::OpenVswitch,
            tables: monitor.tables,
            since: since.or(deferred).filter(|it| !it.is_nil()),
            is_daemon,
        });
        // A daemon that has been admitted since the error must reconnect, or its updates would have no transaction IDs.
        if deferred.is_none() {
            match admission {
                Admission::Served(points) => return Resumption::Answered(points),
                Admission::Waiting if self.keep_waiting(request, format) => {
                    return Resumption::Waiting;
                }
                Admission::Waiting | Admission::Refused => {}
            }
        }
        if is_daemon {
            return Resumption::Refused;
        }
        self.deferred_since = since;
        let details = "cannot resume at present; use monitor_cond";
        Resumption::Deferred(Error::new(Tag::NotAllowed, details))
    }

    fn check_libovsdb(
        &mut self,
        database: &Arc<Database>,
        request: Request<'_>,
        tables: Vec<String>,
    ) -> Resumption {
        let Some(check) = self.service.resume_check.get() else {
            return Resumption::Answered(None);
        };
        let admission = check(ResumeRequest {
            database,
            host: client_host(&self.peer),
            library: Library::Libovsdb,
            tables,
            since: None,
            is_daemon: false,
        });
        match admission {
            Admission::Served(_) => Resumption::Answered(None),
            Admission::Waiting if self.store_request(request, UpdateFormat::Update2) => {
                Resumption::Waiting
            }
            Admission::Waiting | Admission::Refused => Resumption::Refused,
        }
    }

    /// Lets a request of the C library wait. Returns false if it cannot, or if the client is a command.
    fn keep_waiting(&mut self, request: Request<'_>, format: UpdateFormat) -> bool {
        let is_command = self.has_waited && !self.change_aware;
        if is_command || !self.store_request(request, format) {
            return false;
        }
        self.has_waited = true;
        if !self.change_aware {
            envelope::probe(&mut self.outbox);
        }
        true
    }

    /// Stores a request for its next check. Returns false if it cannot wait.
    fn store_request(&mut self, request: Request<'_>, format: UpdateFormat) -> bool {
        if self.waiting_monitor.is_some() || request.length > MAX_WAITING_REQUEST {
            return false;
        }
        let text = [
            b"[",
            request.id.source(),
            b",",
            request.params.source(),
            b"]",
        ]
        .concat();
        let mut memory = self.account().reservation();
        let (Ok(()), Ok(request)) = (memory.try_resize(text.len()), Document::parse(text)) else {
            return false;
        };
        self.waiting_monitor = Some(Box::new(WaitingMonitor {
            request,
            format,
            due: Instant::now() + RETRY_INTERVAL,
            _memory: memory,
        }));
        true
    }

    /// Handles the waiting request again if that is due.
    pub(super) async fn retry_waiting_monitor(&mut self) {
        let Some(waiting) = self.waiting_monitor.take_if(|it| it.due <= Instant::now()) else {
            return;
        };
        let stored = waiting.request.root();
        let (Some(id), Some(params)) = (stored.element(0), stored.element(1)) else {
            return;
        };
        if self.is_closing {
            return self.record_monitor(params);
        }
        let request = Request {
            method: "monitor_cond_since",
            params,
            id,
            length: params.source().len(),
            last: true,
        };
        self.monitor(request, waiting.format).await;
    }

    /// Records a request that still waits when the session ends. Otherwise the client would appear to have missed a reply.
    pub(super) fn record_waiting_monitor(&mut self) {
        if let Some(waiting) = self.waiting_monitor.take()
            && let Some(params) = waiting.request.root().element(1)
        {
            self.record_monitor(params);
        }
    }

    /// Handles the reply to an `echo` of this server.
    pub(super) fn follow_echo_reply(&mut self, result: Option<Json<'_>>) {
        if let Some(waiting) = self.waiting_monitor.as_mut().filter(|_| !self.change_aware) {
            waiting.due = Instant::now();
        }
        let confirmed = result.and_then(|it| atom::parse_uuid(&it.element(0)?.string()?));
        if let Some(transaction) = confirmed {
            for points in self.monitors.resume_points() {
                points.lock().confirm(transaction);
            }
        }
    }
}
