//! Forwards the transactions of a relay's clients to the source.

use std::sync::Arc;

use ovsdb::{Error, Schema, Tag};
use ovsdb_engine::Version;

use ovsdb_server::abandonment::AbandonmentCheck;
use ovsdb_server::commit_log::{CommitCallback, CommitLog, ForwardTarget, Proposal};
use ovsdb_server::job::{Job, JobKey};
use ovsdb_server::locks::SessionId;

use super::Relay;

/// The commit log of a relay's database, which forwards all transactions to the source.
pub(super) struct ForwardingLog(pub(super) Arc<Relay>);

impl CommitLog for ForwardingLog {
    /// Fails, as a relay executes no transactions itself.
    fn propose(&self, proposal: Proposal) {
        let why = "a relay executes nothing itself";
        (proposal.done)(Err(Error::new(Tag::NotAllowed, why)));
    }

    fn resume(&self) {}

    /// Fails, as only the source converts.
    fn convert(&self, _: u64, _: Version, done: CommitCallback) {
        let why = "a relay converts nothing itself";
        done(Err(Error::new(Tag::NotAllowed, why)));
    }

    fn is_replicated(&self) -> bool {
        true
    }

    fn forward_target(&self) -> ForwardTarget {
        ForwardTarget::Source {
            reached: self.0.is_syncing(),
        }
    }

    fn has_forwarded_before(&self, job: &Job) -> bool {
        self.0.requests.lock().has_session(job.key.session)
    }

    fn forward(&self, job: Job) {
        // The state is read under the lock. A disconnection updates it first and then locks the queue, so no
        // transaction is missed.
        let rejected = self.0.requests.lock().push(job, || self.0.is_syncing());
        match rejected {
            Some(job) => job.answer.unknown(),
            None => self.0.wake.notify_one(),
        }
    }

    fn forget(&self, which: &mut dyn FnMut(JobKey) -> bool) -> bool {
        self.0.requests.lock().remove_unsent(which)
    }

    fn leave(&self, session: SessionId) {
        self.0.requests.lock().remove_session(session);
    }

    fn have_converted(
        &self,
        schema: Arc<Schema>,
        _: Option<AbandonmentCheck>,
        done: CommitCallback,
    ) {
        let mut text = Vec::new();
        schema.write_json(&mut text);
        let rejected = self.0.requests.lock().push_conversion(text, done);
        match rejected {
            Some(done) => {
                let why = "database conversion canceled because the server is stopping";
                done(Err(Error::new(Tag::Canceled, why)));
            }
            None => self.0.wake.notify_one(),
        }
    }
}
