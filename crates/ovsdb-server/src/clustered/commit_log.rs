//! The cluster as the database's [`CommitLog`]: each call becomes an event for the driver.

use std::sync::{Arc, Weak};

use ovsdb::{Error, Schema, Tag};
use ovsdb_engine::Version;
use parking_lot::Mutex;

use super::ClusteredDatabase;
use super::core::proposals::InFlightProposal;
use super::event::Event;
use super::log_data::ProposalContent;
use crate::abandonment::{AbandonmentCheck, SharedInterruptions};
use crate::commit_log::{CommitCallback, CommitLog, Proposal};
use crate::job::Job;

/// The database's reference to the member that owns it. It is weak, so that a member that was replaced is dropped with
/// its data. A session can still have the database then, but that has stopped executing transactions.
pub(super) struct ClusterLog(pub(super) Weak<ClusteredDatabase>);

impl ClusterLog {
    fn post(&self, event: Event) {
        if let Some(clustered) = self.0.upgrade() {
            clustered.post(event);
        }
    }
}

impl CommitLog for ClusterLog {
    fn propose(&self, proposal: Proposal) {
        let Proposal {
            term,
            commit,
            comment,
            done,
            lost,
            ..
        } = proposal;
        let proposal = InFlightProposal {
            term,
            id: commit.as_ref().map(|commit| commit.version.id()),
            done,
            lost,
        };
        let content = commit.map(|commit| ProposalContent::Changes(commit, comment));
        self.post(Event::Executed(proposal, content));
    }

    fn resume(&self) {}

    fn convert(&self, term: u64, version: Version, done: CommitCallback) {
        let done = Arc::new(Mutex::new(Some(done)));
        let lost = done.clone();
        let proposal = InFlightProposal {
            term,
            id: Some(version.id()),
            done: Box::new(move |result| {
                if let Some(done) = done.lock().take() {
                    done(result);
                }
            }),
            lost: Some(Box::new(move |_| {
                if let Some(done) = lost.lock().take() {
                    let why = "leadership lost during the conversion: check the database's schema version";
                    done(Err(Error::new(Tag::IoError, why)));
                }
                None
            })),
        };
        let content = ProposalContent::Conversion(version);
        self.post(Event::Executed(proposal, Some(content)));
    }

    fn is_replicated(&self) -> bool {
        true
    }

    fn interruptions(&self) -> Option<SharedInterruptions> {
        Some(self.0.upgrade()?.interruptions.clone())
    }

    fn refresh_index(&self) -> bool {
        if let Some(clustered) = self.0.upgrade() {
            clustered.update_index();
        }
        true
    }

    fn has_forwarded_before(&self, job: &Job) -> bool {
        self.0
            .upgrade()
            .is_some_and(|it| it.forwarded.has_before(job))
    }

    fn forward(&self, job: Job) {
        let Some(clustered) = self.0.upgrade() else {
            return job.answer.unknown();
        };
        clustered.forwarded.add(&job);
        clustered.post(Event::Forward(job));
    }

    fn have_converted(
        &self,
        schema: Arc<Schema>,
        abandonment: Option<AbandonmentCheck>,
        done: CommitCallback,
    ) {
        match self.0.upgrade() {
            Some(clustered) => clustered.begin_conversion(schema, abandonment, done),
            None => done(Err(Error::new(Tag::IoError, "the server is stopping"))),
        }
    }
}
