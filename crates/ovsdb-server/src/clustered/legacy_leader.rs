//! Executes a follower's transactions for a leader that is an `ovsdb-server`. [`core::legacy`] has the rules.
//!
//! [`core::legacy`]: super::core::legacy

use std::sync::Arc;

use ovsdb::Uuid;
use ovsdb_engine::Outcome;
use ovsdb_util::blocking::block_if_many_rows;

use super::core::legacy::ExecutedForLeader;
use super::log_data::log_data;
use crate::database::{Database, ExecutedTransaction};
use crate::job::Job;

/// Executes a transaction on the committed version. Returns it if it has changes. Otherwise its session has the results,
/// or the database keeps the job.
pub(super) fn execute(database: &Database, job: Job) -> Option<ExecutedForLeader> {
    let version = database.committed().version.clone();
    if !Arc::ptr_eq(job.transaction.schema(), version.schema()) {
        job.answer.canceled();
        return None;
    }
    match job.execute(&version) {
        // The database executes it again after a change.
        Outcome::Blocked { .. } => {
            database.requeue(job);
            database.run_queue();
            None
        }
        Outcome::Done { changes, reply, .. } if changes.is_empty() => {
            job.answer.done(reply.finish());
            None
        }
        Outcome::Done {
            changes,
            reply,
            comment,
            ..
        } => {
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
