//! Computes the results of a forwarded transaction again, after they were lost with the leader.
//!
//! The log has only a transaction's changes. But results depend on nothing except the text, the data and the UUIDs of new
//! rows. So the follower executes the transaction on its version before the entry, with the leader's UUIDs, and drops
//! the new version. It uses the results only if that execution makes exactly the changes of the entry.
//!
//! Disconnecting the client instead would not do: Open vSwitch's client library sends the transaction again.

use std::sync::Arc;

use ovsdb::json::Document;
use ovsdb::{Error, Tag};
use ovsdb_engine::{Outcome, RowChange, Transaction, Version};
use ovsdb_util::blocking::block_if_large;

use super::core::forwarding::{ForwardResolution, LoggedExecution};
use super::row_uuids;
use crate::job::Job;

/// Replaces [`ForwardResolution::ResultsLost`] by the transaction's outcome, if that can be computed. Returns any other
/// resolution unchanged.
pub(super) fn recover(resolution: ForwardResolution) -> ForwardResolution {
    let ForwardResolution::ResultsLost(mut job, execution) = resolution else {
        return resolution;
    };
    // What matters to the leader is that the session held its locks when the transaction was sent.
    let owns_lock = std::mem::replace(&mut job.owns_lock, Arc::new(|_| true));
    let outcome = block_if_large(job.text.len(), || match &execution.after {
        Some(after) => execute_as_logged(&job, &execution, after),
        None => execute(&job, &execution),
    });
    job.owns_lock = owns_lock;
    match (outcome, execution.after.is_some()) {
        (Some(Outcome::Done { reply, .. }), true) => ForwardResolution::Done(job, reply.finish()),
        (_, true) => ForwardResolution::ResultsLost(job, execution),
        // The leader may have executed it on an older version. But this version also precedes all later transactions of
        // the session, so the client cannot tell the difference.
        (Some(Outcome::Done { reply, changes, .. }), false) if changes.is_empty() => {
            ForwardResolution::Done(job, reply.finish())
        }
        (Some(Outcome::Blocked { .. }), false) => ForwardResolution::Again(job),
        // Another transaction has changed the data in between. This one must not take effect now, because later
        // transactions of its session have already been executed.
        (_, false) => {
            let details = "transaction changed nothing, and its results were lost with the leader";
            ForwardResolution::Refused(job, Error::new(Tag::IoError, details))
        }
    }
}

/// Returns the execution if it leads to the data of `after`, or else `None`.
fn execute_as_logged(job: &Job, execution: &LoggedExecution, after: &Version) -> Option<Outcome> {
    execute(job, execution).filter(|outcome| match outcome {
        Outcome::Done {
            version, failure, ..
        } => failure.is_none() && has_same_rows(version, after),
        Outcome::Blocked { .. } => false,
    })
}

/// Executes a transaction as its leader did.
fn execute(job: &Job, execution: &LoggedExecution) -> Option<Outcome> {
    let document = Document::parse(job.text.clone()).ok()?;
    let new_uuid = row_uuids::derived(execution.id, execution.term);
    let transaction = Transaction::parse(document.root(), execution.before.schema(), new_uuid);
    Some(job.execute_as(&transaction, &execution.before, false))
}

/// Returns whether two versions have the same rows, apart from `_version`, which each member generates itself.
fn has_same_rows(one: &Version, other: &Version) -> bool {
    let differences = one.changes_to(other);
    differences.tables.iter().all(|table| {
        let schema = differences.schema.table(table.table);
        table.rows.iter().all(|RowChange { old, new, .. }| {
            let rows = old.as_ref().zip(new.as_ref());
            let mut columns = schema.own_columns();
            rows.is_some_and(|(old, new)| columns.all(|(id, _)| old.get(id) == new.get(id)))
        })
    })
}

#[cfg(test)]
mod tests;
