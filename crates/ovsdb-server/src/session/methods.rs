//! Methods of the protocol (RFC 7047 section 4.1; ovsdb-server(7)).

use std::sync::Arc;

use ovsdb::json::{Json, write};
use ovsdb::jsonrpc::envelope;
use ovsdb::{Error, Tag};
use ovsdb_engine::monitor::UpdateFormat;

use super::{Handled, Request, Session};
use crate::counters::ErrorKind;
use crate::report;
use crate::server_database;
use crate::service::ServedDatabase;

/// Returns whether a request reads `_Server`, which shows the leader of each database.
fn reads_server_database(request: &Request<'_>) -> bool {
    let reads = request.method == "transact" || request.method.starts_with("monitor");
    let name = || request.params.element(0).and_then(Json::string);
    reads && name().is_some_and(|name| name == server_database::NAME)
}

impl Session {
    pub(super) async fn request(&mut self, request: Request<'_>) -> Handled {
        if self.is_early && !(self.service.is_starting() && self.is_about_server(&request)) {
            self.service.started().await;
            (self.is_early, self.schemas) = (false, self.service.schemas());
        }
        let is_paused = self.is_paused();
        self.awaits_release = is_paused && !self.is_answered_while_paused(request.method);
        if self.awaits_release {
            return Handled::Later;
        }
        if !self.has_read_server && reads_server_database(&request) {
            self.has_read_server = true;
            self.service.prepare_server().await;
        }
        if !is_paused && !self.confirm_admission() {
            return Handled::Later;
        }
        let id = request.id.source();
        match request.method {
            "transact" => return self.transact(request).await,
            // Earlier transactions may still depend on the lock or the schema.
            "unlock" | "convert" if !self.transactions.all_answered() => {
                return Handled::Later;
            }
            _ if self.transactions.is_blocking_requests() => return Handled::Later,
            // `result` first sends the updates of all earlier commits.
            "echo" => self.result(id, request.params.source()),
            "convert" => self.convert(request),
            method if let Some(handler) = self.service.program_methods.handler(method) => {
                self.call_program(&request, handler, is_paused)
            }
            "monitor" => self.monitor(request, UpdateFormat::Update).await,
            // After `ovsdb-server/disable-monitor-cond` these methods are unknown, as in versions without
            // conditional monitoring.
            "monitor_cond" | "monitor_cond_since" if !self.service.has_conditions() => {
                self.unknown_method(id);
            }
            "monitor_cond" => self.monitor(request, UpdateFormat::Update2).await,
            "monitor_cond_since" => self.monitor(request, UpdateFormat::Update3).await,
            "monitor_cond_change" => self.monitor_cond_change(request).await,
            "monitor_cancel" => self.monitor_cancel(request),
            "get_schema" => {
                if let Some(served) = self.lookup(&request) {
                    let schema = served.database.committed().version.schema().to_json();
                    self.result(id, schema.as_bytes());
                }
            }
            "list_dbs" => {
                let (mut names, known) = (Vec::new(), self.service.known_names());
                write::array(&mut names, known, |out, name| write::string(out, &name));
                self.result(id, &names);
            }
            "get_server_id" => {
                self.service.record_replica(&self.peer);
                let mut text = Vec::new();
                write::uuid(&mut text, &self.service.id);
                self.result(id, &text);
            }
            "lock" | "steal" | "unlock" => self.lock_request(&request),
            "set_db_change_aware" => {
                let aware = request.params.element(0).and_then(Json::boolean);
                match (request.params.len(), aware) {
                    (1, Some(aware)) => {
                        self.change_aware = aware;
                        for points in self.monitors.resume_points() {
                            points.lock().is_daemon = aware;
                        }
                        self.registration.record(|it| it.is_change_aware = aware);
                        self.schedule_move();
                        self.result(id, b"{}");
                    }
                    _ => self.syntax_error(&request, "true or false parameter expected"),
                }
            }
            report::METHOD => self.report(&request),
            _ => self.unknown_method(id),
        }
        Handled::Yes
    }

    /// Returns whether a request is a one-off query about this server's status. Such a request does not wait for a
    /// starting member: members that start together query each other this way, and operators want to see what a member
    /// is waiting for.
    fn is_about_server(&self, request: &Request<'_>) -> bool {
        match request.method {
            "transact" => reads_server_database(request),
            "echo" | report::METHOD => true,
            method => self.service.program_methods.handler(method).is_some(),
        }
    }

    pub(super) fn unknown_method(&mut self, id: &[u8]) {
        self.error_text(id, "unknown method")
    }

    /// Returns the database that the first parameter of a request names.
    pub(super) fn find_database(
        &self,
        request: &Request<'_>,
    ) -> Result<Arc<ServedDatabase>, Error> {
        let (method, params) = (request.method, request.params);
        let Some(name) = params.element(0).and_then(Json::string) else {
            let details = format!("{method} request params must begin with <db-name>");
            return Err(Error::syntax(params, details));
        };
        // Check admission again: another thread may have added the database since the request passed the `is_paused`
        // check.
        let served = self.service.served(&name).filter(|it| it.is_offered());
        let is_admitted = !self.remote.is_paused() && !self.is_provisional();
        let served = served.filter(|served| served.reserved || is_admitted);
        served.ok_or_else(|| {
            if self.service.is_announced(&name) || self.service.is_awaited(&name) {
                let details = format!(
                    "{method} request specifies database {name} which is not yet available \
                     because it has not completed joining its cluster"
                );
                return Error::new(Tag::DatabaseNotAvailable, details);
            }
            let details = format!("{method} request specifies unknown database {name}");
            Error::about(params, Tag::UnknownDatabase, details)
        })
    }

    /// Like `find_database`, but on failure sends the error and returns `None`.
    pub(super) fn lookup(&mut self, request: &Request<'_>) -> Option<Arc<ServedDatabase>> {
        let found = self.find_database(request);
        found
            .map_err(|error| self.error(request.id.source(), &error))
            .ok()
    }

    pub(super) fn syntax_error_of(&self, request: &Request<'_>, details: &str) -> Error {
        Error::syntax(request.params, format!("{}: {details}", request.method))
    }

    pub(super) fn syntax_error(&mut self, request: &Request<'_>, details: &str) {
        let error = self.syntax_error_of(request, details);
        self.error(request.id.source(), &error)
    }

    pub(super) fn error(&mut self, id: &[u8], error: &Error) {
        self.flush_monitors();
        self.count_error(ErrorKind::Ovsdb(error.tag));
        envelope::error_reply(&mut self.outbox, id, |out| {
            out.write(|out| error.write_json(out));
        });
    }

    pub(super) fn error_text(&mut self, id: &[u8], text: &str) {
        self.flush_monitors();
        self.count_error(ErrorKind::Other);
        envelope::error_reply(&mut self.outbox, id, |out| {
            out.write(|out| write::string(out, text));
        });
    }

    pub(super) fn result(&mut self, id: &[u8], json: &[u8]) {
        self.flush_monitors();
        envelope::reply(&mut self.outbox, id, |out| out.copy(json));
    }
}
