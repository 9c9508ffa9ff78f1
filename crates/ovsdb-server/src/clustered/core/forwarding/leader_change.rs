//! What becomes of forwarded transactions whose leader is lost before it has replied.
//!
//! | The applied log shows | Outcome |
//! |---|---|
//! | the transaction's ID | It was committed. The follower computes the results again. |
//! | the ID of a later number | It was executed before that one and changed nothing. Likewise. |
//! | neither, up to the first entry of a later term | It is sent to the next leader, within the limits of [`Attempts`]. |
//! | nothing, as a snapshot has replaced entries | It is unknown, and the client is disconnected. |
//!
//! The second rule keeps a session's order: executed again after the later transaction, it could have an effect.

use std::collections::BTreeSet;

use ovsdb::{Error, Tag, Uuid};
use ovsdb_engine::Version;

use super::{ForwardQueue, ForwardResolution, JobOrder, QueuedForward};
use crate::clustered::protocol::DROPPED_RESULTS;
use crate::job::Job;

/// Maximum number of leaders that receive a transaction. If none has executed it, the client gets an error.
const MAX_LEADERS: u8 = 5;
/// Maximum number of those leaders that may have exited. At the limit, the client gets an error. Any transaction can be
/// in flight when a leader crashes, so a single crash does not show that the transaction caused it.
const MAX_GONE_LEADERS: u8 = 2;
/// Number of scanned rows above which a transaction is expensive, unless the database is large.
const MAX_CHEAP_ROWS: usize = 100_000;
/// Number of scans of the whole database above which a transaction is expensive, unless the database is small.
const MAX_CHEAP_SCANS: usize = 4;

/// What the applied part of the log shows about a sent transaction.
pub(super) enum LogEvidence {
    None,
    /// A snapshot has replaced entries, and the transaction may have been among them.
    Hidden,
    Executed(Box<LoggedExecution>),
}

/// The position in the log at which the leader executed a transaction.
pub struct LoggedExecution {
    pub id: Uuid,
    /// Term in which the transaction was executed.
    pub term: u64,
    /// The version before the transaction's entry or, if it has none, before that of a later transaction.
    pub before: Version,
    /// The version after the transaction's entry. `None` if the transaction has changed nothing.
    pub after: Option<Version>,
}

/// The leaders that have received a transaction and lost their leadership without executing it.
///
/// The transaction may be the cause. Without limits, it could crash or depose one leader after another.
#[derive(Default)]
pub(super) struct Attempts {
    leaders: u8,
    /// Number of those leaders whose connection was lost, as it is when a process exits.
    gone: u8,
}

impl Attempts {
    /// Counts a leader. Returns an error if no further leader may receive the transaction.
    fn count(&mut self, is_gone: bool, job: &Job, version: &Version) -> Result<(), Error> {
        debug_assert!(self.leaders < MAX_LEADERS && self.gone < MAX_GONE_LEADERS);
        self.leaders += 1;
        self.gone += u8::from(is_gone);
        // A cluster of three loses its quorum if a second leader exits.
        let why = if is_gone && is_expensive(job, version) {
            "it scans many rows, and the leader that received it has failed".to_owned()
        } else if self.gone >= MAX_GONE_LEADERS {
            format!("{MAX_GONE_LEADERS} leaders that received it have failed")
        } else if self.leaders >= MAX_LEADERS {
            format!("{MAX_LEADERS} leaders that received it have lost the leadership")
        } else {
            return Ok(());
        };
        let details = format!("transaction not executed: {why}");
        Err(Error::new(Tag::ResourcesExhausted, details))
    }
}

/// Returns whether a transaction scans far more rows than the database has. This is estimated without executing the
/// transaction, which could crash this server too.
fn is_expensive(job: &Job, version: &Version) -> bool {
    let cheap = MAX_CHEAP_ROWS.max(version.row_count().saturating_mul(MAX_CHEAP_SCANS));
    // After a conversion the transaction is canceled anyway.
    std::sync::Arc::ptr_eq(job.transaction.schema(), version.schema())
        && job.transaction.rows_scanned(version) > cheap
}

impl ForwardQueue {
    /// Records that an applied entry has this transaction ID, and has changed the data from `before` to `after`.
    pub fn seen(&mut self, id: Uuid, before: &Version, after: &Version) {
        let entry = self.ids.get(&id).and_then(|order| self.entries.get(order));
        let Some((term, number)) = entry.and_then(|entry| entry.sent) else {
            return;
        };
        let first = self.last_seen.saturating_add(1).min(number);
        self.last_seen = self.last_seen.max(number);
        // The leader executes a follower's transactions in the order of their numbers.
        for (_, order) in self.numbers.range(first..=number) {
            if let Some(entry) = self.entries.get_mut(order)
                && (entry.id == id || matches!(entry.evidence, LogEvidence::None))
            {
                entry.evidence = LogEvidence::Executed(Box::new(LoggedExecution {
                    id: entry.id,
                    term,
                    before: before.clone(),
                    after: (entry.id == id).then(|| after.clone()),
                }));
            }
        }
    }

    /// Records that a snapshot has replaced the data. That decides nothing yet: the leader may still send the results.
    pub fn data_replaced(&mut self) {
        for entry in self.entries.values_mut() {
            if entry.sent.is_some() && matches!(entry.evidence, LogEvidence::None) {
                entry.evidence = LogEvidence::Hidden;
            }
        }
    }

    /// Records that the connection to the leader that has the sent transactions was lost.
    pub fn leader_disconnected(&mut self) {
        self.is_leader_gone = true;
    }

    /// Returns the transactions that the log shows as executed, unless their leader still leads and will send their
    /// results. `leader_term` is the term of the leader, or `None` if no other server leads.
    ///
    /// This does not wait for the next leader. There may be none for a long time, and a client that gives up and
    /// connects to another server sends its transaction again.
    pub fn take_orphaned(&mut self, leader_term: Option<u64>) -> Vec<ForwardResolution> {
        if leader_term == Some(self.sent_term) {
            Vec::new()
        } else {
            self.take_executed()
        }
    }

    /// Removes and returns the transactions that the log shows as executed, in the order of their execution.
    pub(super) fn take_executed(&mut self) -> Vec<ForwardResolution> {
        let passed = self.numbers.range(..=self.last_seen);
        let passed: Vec<JobOrder> = passed.map(|(_, order)| *order).collect();
        let mut resolutions = Vec::new();
        for order in passed {
            let is_executed = |it: &QueuedForward| matches!(it.evidence, LogEvidence::Executed(_));
            if self.entries.get(&order).is_some_and(is_executed)
                && let Some(entry) = self.remove(order)
                && let LogEvidence::Executed(execution) = entry.evidence
            {
                resolutions.push(match entry.answer {
                    Some((_, Some(results))) if results != DROPPED_RESULTS => {
                        ForwardResolution::Done(entry.job, results)
                    }
                    Some((_, None)) if execution.after.is_none() => {
                        ForwardResolution::Again(entry.job)
                    }
                    _ => ForwardResolution::ResultsLost(entry.job, execution),
                });
            }
        }
        resolutions
    }

    /// Resolves the transactions that were sent before `term`. Called after applying the entry at `index`, which
    /// belongs to `term` and produced `version`. No entry of an earlier term can follow it in the log.
    pub fn term_ended(
        &mut self,
        term: u64,
        index: u64,
        version: &Version,
    ) -> Vec<ForwardResolution> {
        self.applied_term = self.applied_term.max(term);
        if !self.has_sent() || self.sent_term >= term {
            return Vec::new();
        }
        let mut resolutions = self.take_resolved(index);
        resolutions.extend(self.take_executed());
        // Also give up the session's later transactions: executing them after one with an unknown outcome could break
        // their order.
        let entries = self.entries.values();
        let hidden = entries.filter(|entry| matches!(entry.evidence, LogEvidence::Hidden));
        let sessions: BTreeSet<_> = hidden.map(|entry| entry.job.key.session).collect();
        resolutions.extend(self.take_as_unknown(|job| sessions.contains(&job.key.session)));
        let unexecuted: Vec<JobOrder> = self.numbers.values().copied().collect();
        for order in unexecuted {
            // A result of the earlier leader, if any, is based on entries that were not committed.
            self.clear_sent(order);
            let Some(entry) = self.entries.get_mut(&order) else {
                continue;
            };
            let counted = entry
                .attempts
                .count(self.is_leader_gone, &entry.job, version);
            if let Err(error) = counted {
                let entry = self.remove(order);
                resolutions.extend(entry.map(|it| ForwardResolution::Refused(it.job, error)));
            } else {
                self.unsent.insert(order);
            }
        }
        debug_assert!(!self.has_sent(), "nothing of an ended term stays open");
        resolutions
    }

    /// Removes the transactions that `which` selects, with an unknown outcome.
    pub(super) fn take_as_unknown(
        &mut self,
        which: impl Fn(&Job) -> bool,
    ) -> Vec<ForwardResolution> {
        let unknown = self.entries.iter().filter(|(_, entry)| which(&entry.job));
        let unknown: Vec<JobOrder> = unknown.map(|(order, _)| *order).collect();
        let removed = unknown.into_iter().filter_map(|order| self.remove(order));
        removed
            .map(|entry| ForwardResolution::Unknown(entry.job))
            .collect()
    }
}
