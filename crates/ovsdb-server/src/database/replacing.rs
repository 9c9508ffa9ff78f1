//! Replacing all data of a database: compaction and schema conversion.

use std::sync::Arc;

use ovsdb::{Error, Schema, Tag, Uuid};
use ovsdb_engine::{History, Version, convert};

use super::execution::WriterGuard;
use super::{Database, ExecutionSite};
use crate::abandonment::AbandonmentCheck;
use crate::commit_log::CommitCallback;
use crate::standalone::transaction_id::has_ids;

/// Maximum number of compactions that wait for one conversion. Further ones fail.
const MAX_WAITING_COMPACTIONS: usize = 64;

impl Database {
    /// Compacts the log, and calls `done` with the result. During a conversion that is the conversion's result: it
    /// rewrites the log anyway, and the head has the old schema until it ends.
    pub fn compact(&self, done: CommitCallback) {
        let mut writer = self.writer();
        if !writer.converting {
            self.commit_log.compact(writer.head.clone(), done);
        } else if writer.compactions.len() < MAX_WAITING_COMPACTIONS {
            writer.compactions.push(done);
        } else {
            drop(writer);
            let details = format!("{MAX_WAITING_COMPACTIONS} compactions wait for a conversion");
            done(Err(Error::new(Tag::ResourcesExhausted, details)));
        }
    }

    /// Converts the data to another schema. `done` is called when the conversion is durable or has failed. Jobs
    /// wait until then. A successful conversion cancels the jobs for the old schema, blocked ones included. A
    /// replicated database that has the schema already stays unchanged: a member may repeat its request, and
    /// other members would not cancel any jobs.
    pub fn convert(&self, schema: Arc<Schema>, done: CommitCallback) {
        self.convert_if(schema, |_| Ok(()), done);
    }

    /// Like [`Database::convert`], but converts only if `check` accepts the data. No transaction can run between the
    /// check and the conversion.
    pub fn convert_if(
        &self,
        schema: Arc<Schema>,
        check: impl FnOnce(&Version) -> Result<(), Error>,
        done: CommitCallback,
    ) {
        let writer = self.writer();
        let is_done = writer.site == ExecutionSite::Local && **writer.head.schema() == *schema;
        if is_done && !writer.converting && self.commit_log.is_replicated() {
            drop(writer);
            return done(Ok(()));
        }
        let converted = if writer.converting {
            let details = "another conversion is in progress";
            Err(Error::new(Tag::ResourcesExhausted, details))
        } else if writer.site != ExecutionSite::Local {
            let details = "only the leader can convert the database";
            Err(Error::new(Tag::NotAllowed, details))
        } else if writer.read_only {
            let name = &schema.name;
            let details = format!("conversion is not allowed for read-only database {name}");
            Err(Error::new(Tag::NotAllowed, details))
        } else {
            check(&writer.head)
                .and_then(|()| convert::convert(&writer.head, schema, &mut Uuid::new_v4))
        };
        match converted {
            Ok(version) => {
                let version = version.with_sequence(writer.head.sequence() + 1);
                let version = if self.is_replicated() || has_ids(&writer.head) {
                    version.with_id(Uuid::new_v4())
                } else {
                    version
                };
                self.replace(writer, version, done);
            }
            Err(error) => {
                drop(writer);
                done(Err(error));
            }
        }
    }

    /// Converts the data like [`Database::convert`], on the leader if the database is replicated.
    pub fn have_converted(
        &self,
        schema: Arc<Schema>,
        abandonment: Option<AbandonmentCheck>,
        done: CommitCallback,
    ) {
        if self.commit_log.is_replicated() {
            self.commit_log.have_converted(schema, abandonment, done)
        } else {
            self.convert(schema, done)
        }
    }

    /// Replaces the data by a version with another schema as soon as that is durable.
    pub(super) fn replace(
        &self,
        mut writer: WriterGuard<'_>,
        version: Version,
        done: CommitCallback,
    ) {
        debug_assert!(!writer.converting, "one conversion at a time");
        writer.converting = true;
        let term = writer.term;
        // The log may call back at once, and the callback needs the lock.
        drop(writer);
        let database = self.weak_self.clone();
        let converted = version.clone();
        let finish = Box::new(move |result: Result<(), Error>| match database.upgrade() {
            Some(database) => database.finish_conversion(converted, result, done),
            None => done(result),
        });
        self.commit_log.convert(term, version, finish);
    }

    fn finish_conversion(&self, version: Version, result: Result<(), Error>, done: CommitCallback) {
        let mut writer = self.writer();
        debug_assert!(writer.converting);
        writer.converting = false;
        self.roll_back_if_failed(&mut writer);
        for compacted in std::mem::take(&mut writer.compactions) {
            compacted(result.clone());
        }
        if result.is_ok() {
            writer.head = version.clone();
            *self.history.lock() = History::beginning_after(version.id());
            self.set_committed(version, None);
            (self.watcher)();
            // Follow `ovsdb-server`'s order: cancel monitors, reply to the conversion, then cancel blocked jobs.
            done(Ok(()));
            for job in writer.blocked.take() {
                job.answer.canceled();
            }
        } else {
            done(result);
            writer.blocked.release_all();
            self.execute_released(&mut writer);
        }
    }
}
