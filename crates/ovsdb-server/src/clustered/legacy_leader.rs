//! Executes a follower's transactions for a leader that gets only their changes. [`core::legacy`] has the rules.
//!
//! [`core::legacy`]: super::core::legacy

use std::sync::Arc;
use std::time::Instant;

use ovsdb::Uuid;
use ovsdb_engine::Outcome;
use ovsdb_util::blocking::block_if_many_rows;

use super::core::legacy::ExecutedForLeader;
use super::forwarded_sessions::ForwardedSessions;
use super::log_data::log_data;
use crate::database::{Database, ExecutedTransaction};
use crate::job::Job;

/// Executes a transaction on the committed version, and returns it if it has changes. Otherwise the results go to its
/// session, or the job goes back to the database.
pub(super) fn execute(
    database: &Database,
    forwarded: &ForwardedSessions,
    job: Job,
) -> Option<ExecutedForLeader> {
    let version = database.committed().version.clone();
    let is_executable = !job.is_abandoned(Instant::now())
        && Arc::ptr_eq(job.transaction.schema(), version.schema());
    match is_executable.then(|| job.execute(&version)) {
        // The database drops or cancels it, or executes it again after a change.
        None | Some(Outcome::Blocked { .. }) => {
            forwarded.remove(&job);
            database.requeue(job);
            database.run_queue();
            None
        }
        Some(Outcome::Done { changes, reply, .. }) if changes.is_empty() => {
            forwarded.remove(&job);
            job.answer.done(reply.finish());
            None
        }
        Some(Outcome::Done {
            changes,
            reply,
            comment,
            ..
        }) => {
            let data = block_if_many_rows(changes.row_count(), || {
                log_data(&changes, comment.as_deref())
            });
            let executed = ExecutedTransaction {
                prerequisite: version.id(),
                id: Uuid::new_v4(),
                data,
            };
            Some(ExecutedForLeader {
                job,
                executed,
                results: reply.finish(),
            })
        }
    }
}
