//! Transactions of a session. Replies are sent in the order of the requests, except for blocked transactions.

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use ovsdb::json::Json;
use ovsdb::jsonrpc::envelope;
use ovsdb::{Error, Schema, Tag, Uuid};
use ovsdb_engine::{ExecutionContext, Meter, Outcome, Supervision, Transaction, Version, convert};
use ovsdb_util::blocking::{are_many_rows, block_if_large, block_if_many_rows, run_blocking};
use ovsdb_util::panics::PanicScope;
use tokio::sync::OwnedSemaphorePermit;

use super::memory::LARGE_MESSAGE;
use super::pending::{Counted, MAX_BLOCKED, ReplyBody, count};
use super::{HIGH_WATER, Handled, Request, Session};
use crate::abandonment::AbandonmentCheck;
use crate::counters::{ErrorKind, Executed, TransactionEnd, error_of};
use crate::job::{Job, JobKey};
use crate::mailbox::MailboxCallbacks;
use crate::memory::{ExecutedFor, JobMemory};
use crate::policy::{Oversight, Privilege, filter_for};
use crate::service::ServedDatabase;

/// A client's transaction before its execution.
struct ParsedTransaction {
    transaction: Transaction,
    memory: JobMemory,
    /// Time when the request arrived.
    arrived: Instant,
}

/// A job for a database.
pub(super) struct Submission {
    served: Arc<ServedDatabase>,
    job: Box<Job>,
    commits_inline: bool,
}

impl Submission {
    pub(super) fn submit(self) {
        submit(&self.served, *self.job, self.commits_inline);
    }
}

/// Submits a job. `commits_inline` is whether this thread writes it to the log, too.
fn submit(served: &ServedDatabase, job: Job, commits_inline: bool) {
    if !commits_inline {
        served.database.submit(job);
    } else if let Some(deferred_io) = served.database.submit_inline(job) {
        // All later commits wait for this one.
        let _fatal = PanicScope::fatal();
        run_blocking(deferred_io);
    }
}

impl Session {
    pub(super) async fn transact(&mut self, request: Request<'_>) -> Handled {
        let arrived = Instant::now();
        let mut turn = None;
        loop {
            if let Some(handled) = self.try_transact(&request, arrived, turn) {
                return handled;
            }
            // The request is parsed again afterwards, so that a session that waits holds no version of the database.
            turn = tokio::select! {
                biased;
                turn = self.service.long_reads.clone().acquire_owned() => turn.ok(),
                () = self.mailbox.evicted() => return Handled::Yes,
            };
        }
    }

    /// Handles a transaction. Returns `None` if it is a long read that needs a `turn`, and none is free.
    fn try_transact(
        &mut self,
        request: &Request<'_>,
        arrived: Instant,
        turn: Option<OwnedSemaphorePermit>,
    ) -> Option<Handled> {
        let served = match self.find_database(request) {
            Ok(_) if self.transactions.find_blocked(request.id).is_some() => {
                Err(self.syntax_error_of(request, "duplicate request ID"))
            }
            // If the earlier transaction blocks, the ID is a duplicate.
            Ok(_) if self.transactions.is_pending(request.id) => return Some(Handled::Later),
            found => found,
        };
        let served = match served {
            Ok(served) => served,
            Err(_) if self.transactions.is_blocking_requests() => return Some(Handled::Later),
            Err(error) => {
                self.error(request.id.source(), &error);
                return Some(Handled::Yes);
            }
        };
        block_if_large(request.length, || {
            self.transact_in(request, served, arrived, turn)
        })
    }

    fn transact_in(
        &mut self,
        request: &Request<'_>,
        served: Arc<ServedDatabase>,
        arrived: Instant,
        mut turn: Option<OwnedSemaphorePermit>,
    ) -> Option<Handled> {
        let commit = served.database.committed();
        let schema = commit.version.schema();
        let site = if served.database.is_replicated() {
            ExecutedFor::Member
        } else {
            ExecutedFor::Standalone
        };
        let (transaction, memory) =
            JobMemory::parse(request.params, schema, Uuid::new_v4, self.account(), site);
        let parsed = ParsedTransaction {
            transaction,
            memory,
            arrived,
        };
        if !parsed.transaction.is_read_only() {
            self.submit_write(request, served, &commit.version, parsed);
            return Some(Handled::Yes);
        }
        // A read must see the changes of earlier transactions.
        if self.transactions.is_blocking_reads_of(&served) {
            return Some(Handled::Later);
        }
        if turn.is_none() && are_many_rows(parsed.transaction.rows_scanned(&commit.version)) {
            turn = Some(self.service.long_reads.clone().try_acquire_owned().ok()?);
        }
        self.answer_read(request, &served, &commit.version, parsed);
        drop(turn);
        Some(Handled::Yes)
    }

    /// Executes a read-only transaction on `version`, and replies.
    fn answer_read(
        &mut self,
        request: &Request<'_>,
        served: &ServedDatabase,
        version: &Version,
        parsed: ParsedTransaction,
    ) {
        served.transactions.count();
        let rows = parsed.transaction.rows_scanned(version);
        let read = || self.read_only(parsed.transaction, parsed.memory, served, version);
        let (results, failure) = block_if_many_rows(rows, read);
        // A write ends up here if its first operation does not parse, as with a column of a newer schema.
        if failure.is_some() && self.change_aware {
            self.record_comment(request.params);
            self.record_results(&results, true);
        }
        self.flush_monitors();
        envelope::reply(&mut self.outbox, request.id.source(), |out| {
            out.give(results)
        });
        let end = match failure.map(ErrorKind::Ovsdb) {
            None => TransactionEnd::Read,
            error => self.end_of(error),
        };
        count(served, Some((end, Executed::Here)));
        let counters = served.database.counters();
        counters.latency.observe(parsed.arrived.elapsed());
    }

    /// Passes a transaction to the database's writer. Its result arrives in the mailbox.
    fn submit_write(
        &mut self,
        request: &Request<'_>,
        served: Arc<ServedDatabase>,
        version: &Version,
        parsed: ParsedTransaction,
    ) {
        let ParsedTransaction {
            transaction,
            memory,
            arrived,
        } = parsed;
        served.transactions.count();
        self.record_comment(request.params);
        self.record_commit_comment(&transaction, version.sequence());
        let number = self.transactions.begin(request, &served, arrived, true);
        if self.transactions.has_max_blocked() {
            let details = format!("a session may have at most {MAX_BLOCKED} waiting transactions");
            let error = Error::new(Tag::ResourcesExhausted, details);
            return self.finish_with_error(number, error, true);
        }
        let text = if served.database.is_replicated() {
            text_to_forward(request.params.source(), &transaction)
        } else {
            Bytes::new()
        };
        let mailbox = self.mailbox.clone();
        let job = Job {
            key: JobKey {
                session: self.id,
                number,
            },
            transaction,
            // Reserved databases are not marked here: writes to them are rejected by database name.
            read_only: self.is_read_only(),
            role: self.role.clone(),
            oversight: Oversight::of(self.sender()),
            arrived,
            owns_lock: self.owns_lock.clone(),
            answer: Arc::new(MailboxCallbacks {
                mailbox,
                number,
                memory,
                abandonment: self.abandonment_check(&served),
            }),
            text,
            id: None,
            order: 0,
            forwarded_in_term: None,
        };
        // If more requests are in flight, let the log's thread commit them as a group.
        let commits_inline = request.last && self.transactions.is_single();
        if request.length < LARGE_MESSAGE {
            submit(&served, job, commits_inline);
        } else {
            let job = Box::new(job);
            self.deferred_job = Some(Submission {
                served,
                job,
                commits_inline,
            });
        }
    }

    fn abandonment_check(&self, served: &ServedDatabase) -> Option<AbandonmentCheck> {
        Some(AbandonmentCheck {
            interruptions: served.database.interruptions()?,
            mailbox: self.mailbox.clone(),
            sent_after: self.sent_after,
        })
    }

    fn read_only(
        &self,
        transaction: Transaction,
        memory: JobMemory,
        served: &ServedDatabase,
        version: &Version,
    ) -> (Vec<u8>, Option<Tag>) {
        let mut context = ExecutionContext {
            read_only: true,
            role: self.role.as_deref(),
            elapsed: 0,
            owns_lock: &*self.owns_lock,
            new_uuid: &mut Uuid::new_v4,
        };
        let supervised = served.database.policy().zip(self.supervised.as_ref());
        let filter = supervised.and_then(|(policy, it)| filter_for(&**policy, version, &it.peer));
        let supervision = Supervision {
            filter: filter.as_ref(),
            ..Supervision::default()
        };
        let execute = |meter: &mut Meter<'_>| {
            transaction.execute_supervised(version, &mut context, meter, supervision)
        };
        match memory.execute(execute) {
            Outcome::Done { reply, failure, .. } => (reply.finish(), failure),
            // Only a `wait` blocks, and a read-only transaction has none.
            Outcome::Blocked { .. } => (b"[]".to_vec(), None),
        }
    }

    /// Converts a database (ovsdb-server(7), "Database Schema Conversion").
    pub(super) fn convert(&mut self, request: Request<'_>) {
        let Some(served) = self.lookup(&request) else {
            return;
        };
        let schema = self.schema_to_convert_to(&request, &served);
        let mut memory = self.account().reservation();
        let schema = schema.and_then(|schema| {
            let rows = convert::converted_size(&served.database.committed().version, &schema);
            // The rows are also in a list of changes, and in the text for the log.
            memory.try_resize(rows.saturating_mul(2)).map(|()| schema)
        });
        match schema {
            Ok(schema) => {
                let now = Instant::now();
                let number = self.transactions.begin(&request, &served, now, false);
                let (service, mailbox) = (self.service.clone(), self.mailbox.clone());
                let (schema, abandonment) = (Arc::new(schema), self.abandonment_check(&served));
                run_blocking(|| {
                    service.convert(&served, schema, mailbox, number, memory, abandonment);
                });
            }
            Err(error) => self.error(request.id.source(), &error),
        }
    }

    /// Returns the schema that a `convert` request contains, if the client is allowed to convert the database.
    fn schema_to_convert_to(
        &self,
        request: &Request<'_>,
        served: &ServedDatabase,
    ) -> Result<Schema, Error> {
        if self.transactions.find_blocked(request.id).is_some() {
            return Err(self.syntax_error_of(request, "duplicate request ID"));
        }
        let name = served.database.committed().version.schema().name.clone();
        if let Some(role) = &self.role {
            return Err(role.conversion_error(&name));
        }
        self.check_privilege(Privilege::Convert)?;
        let read_only = || {
            let details = format!("conversion is not allowed for read-only database {name}");
            Error::new(Tag::NotAllowed, details)
        };
        if self.is_read_only() {
            return Err(read_only());
        }
        let (2, Some(schema)) = (request.params.len(), request.params.element(1)) else {
            return Err(Error::syntax(request.params, "array expected"));
        };
        let schema = Schema::parse(schema)?;
        if schema.name == name {
            return if served.reserved {
                Err(read_only())
            } else {
                Ok(schema)
            };
        }
        let details = format!(
            "new schema name ({}) does not match database name ({name})",
            schema.name
        );
        Err(Error::new(Tag::InvalidParameters, details))
    }

    /// Cancels a blocked transaction (RFC 7047 section 4.1.4).
    pub(super) fn cancel(&mut self, params: Json<'_>) -> Handled {
        // A preceding transaction may still turn out to block.
        if !self.transactions.all_answered() {
            return Handled::Later;
        }
        let (1, Some(id)) = (params.len(), params.element(0)) else {
            return Handled::Yes;
        };
        let Some((served, number)) = self.transactions.find_blocked(id) else {
            return Handled::Yes;
        };
        let session = self.id;
        let key = JobKey { session, number };
        // If the transaction has just ended, it gets its normal reply.
        if served.database.forget(|other| other == key) {
            self.transaction_canceled(number);
        }
        Handled::Yes
    }

    pub(super) fn transaction_blocked(&mut self, number: u64, timeout: Option<u64>) {
        self.transactions.block(number, timeout);
        self.send_answers()
    }

    pub(super) fn transaction_done(&mut self, number: u64, results: Vec<u8>, executed: Executed) {
        let error = error_of(&results);
        self.record_results(&results, error.is_some());
        let end = self.end_of(error);
        if let Some(client) = &self.supervised
            && error == Some(ErrorKind::Ovsdb(Tag::PermissionError))
        {
            self.service.pass_lock_on(&client.peer);
            self.transactions.delay(number, results, (end, executed));
            return self.send_answers();
        }
        self.finish(number, ReplyBody::Results(results), Some((end, executed)))
    }

    /// Handles a transaction that another server has rejected.
    pub(super) fn transaction_refused(&mut self, number: u64, error: Vec<u8>) {
        self.count_error(ErrorKind::Other);
        let end = match &*error {
            b"\"canceled\"" => TransactionEnd::Canceled,
            _ => TransactionEnd::Failed,
        };
        let counted = Some((end, Executed::ByLeader));
        self.finish(number, ReplyBody::RawError(error), counted)
    }

    /// Counts the error among a transaction's results, if any, and returns how the transaction ended.
    fn end_of(&self, error: Option<ErrorKind>) -> TransactionEnd {
        if let Some(error) = error {
            self.count_error(error);
        }
        TransactionEnd::of(error)
    }

    /// Handles a canceled transaction. As in `ovsdb-server`, only change-aware clients get a reply.
    pub(super) fn transaction_canceled(&mut self, number: u64) {
        let answer = if self.change_aware {
            ReplyBody::Canceled
        } else {
            ReplyBody::None
        };
        let end = TransactionEnd::Canceled;
        self.finish(number, answer, Some((end, Executed::Here)))
    }

    pub(super) fn conversion_done(&mut self, number: u64, result: Result<(), Error>) {
        match result {
            Ok(()) => self.finish(number, ReplyBody::Results(b"{}".to_vec()), None),
            Err(error) => self.finish_with_error(number, error, false),
        }
    }

    fn finish_with_error(&mut self, number: u64, error: Error, is_transaction: bool) {
        let end = self.end_of(Some(ErrorKind::Ovsdb(error.tag)));
        let counted = is_transaction.then_some((end, Executed::Here));
        self.finish(number, ReplyBody::Error(error), counted)
    }

    pub(super) fn finish(&mut self, number: u64, answer: ReplyBody, counted: Option<Counted>) {
        self.transactions.finish(number, answer, counted);
        self.send_answers()
    }

    /// Sends the replies that are due until the outbox reaches `HIGH_WATER`. Each reply is preceded by pending
    /// monitor updates, which can be large.
    pub(super) fn send_answers(&mut self) {
        let is_ending = self.is_closing || self.end_of_input;
        self.transactions.release_delayed(is_ending);
        let mut now = None;
        while self.outbox.len() < HIGH_WATER
            && let Some((id, answer)) = self.transactions.next_answer(&mut now)
        {
            // The reply counts in the outbox from now on.
            self.count_pending();
            self.send_answer(&id, answer);
        }
    }

    fn send_answer(&mut self, id: &[u8], answer: ReplyBody) {
        // A client must see the updates that its transaction caused before the reply.
        self.flush_monitors();
        let outbox = &mut self.outbox;
        match answer {
            ReplyBody::Results(results) => envelope::reply(outbox, id, |out| out.give(results)),
            ReplyBody::SharedResult(json) => {
                envelope::reply(outbox, id, |out| out.share(&json));
            }
            ReplyBody::Error(error) => {
                envelope::error_reply(outbox, id, |out| out.write(|out| error.write_json(out)))
            }
            ReplyBody::RawError(error) => envelope::error_reply(outbox, id, |out| out.give(error)),
            ReplyBody::Canceled => {
                envelope::error_reply(outbox, id, |out| out.copy(b"\"canceled\""))
            }
            ReplyBody::None => {}
        }
    }
}

/// Returns the text of a transaction for forwarding. The other server may reject the whole text if it is not valid
/// UTF-8, so invalid bytes in a comment are replaced, which is harmless. Invalid bytes in a value make the transaction
/// fail on any server, so the result is then empty and the transaction is not forwarded.
fn text_to_forward(params: &[u8], transaction: &Transaction) -> Bytes {
    match std::str::from_utf8(params) {
        Ok(_) => Bytes::copy_from_slice(params),
        Err(_) if transaction.has_invalid_operation() => Bytes::new(),
        Err(_) => String::from_utf8_lossy(params).into_owned().into(),
    }
}
