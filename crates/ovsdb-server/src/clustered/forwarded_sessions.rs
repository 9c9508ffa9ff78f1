//! Tracks the forwarded transactions of each session.
//!
//! The database queries them while it holds its writer lock, so they have a separate lock.

use std::collections::BTreeSet;

use parking_lot::Mutex;

use crate::job::Job;
use crate::locks::SessionId;

/// Session and order of each forwarded transaction without an outcome.
#[derive(Debug, Default)]
pub(super) struct ForwardedSessions(Mutex<BTreeSet<(SessionId, u64)>>);

impl ForwardedSessions {
    pub(super) fn add(&self, job: &Job) {
        self.0.lock().insert((job.key.session, job.order));
    }

    pub(super) fn remove(&self, job: &Job) {
        self.0.lock().remove(&(job.key.session, job.order));
    }

    /// Returns whether an earlier transaction of the job's session has been forwarded and is unresolved. Later ones
    /// must not count, or two blocked transactions would cause each other to be forwarded forever.
    pub(super) fn has_before(&self, job: &Job) -> bool {
        let earlier = (job.key.session, 0)..(job.key.session, job.order);
        self.0.lock().range(earlier).next().is_some()
    }
}
