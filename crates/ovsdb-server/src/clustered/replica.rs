//! Applies the member's committed entries to the database.

use std::sync::atomic::Ordering;
use std::time::Instant;

use ovsdb::{Error, Uuid};
use ovsdb_engine::Version;
use ovsdb_raft::database_snapshot::{self, ApplyOutcome, DatabaseSnapshot};
use ovsdb_raft::entry::{Entry, Index, Payload, ServerId};
use ovsdb_raft::replica::{Leadership, Replica};
use ovsdb_raft::wire::message::{ExecuteCommandReply, ExecuteCommandRequest, ExtensionMessage};
use ovsdb_raft::wire::transport::MessageMemory;
use ovsdb_util::blocking::block_if_large;

use super::ClusteredDatabase;
use super::commit_log::ClusterLog;
use super::conversion_protocol::{CONVERT, CONVERTED};
use super::core::Core;
use super::core::forwarding::ForwardResolution;
use super::event::Event;
use super::protocol::{ANSWERS, TRANSACTIONS};
use crate::commit_log::LossKind;
use crate::server_database::{Model, Status};

impl Replica for ClusteredDatabase {
    fn apply(&self, entries: &[Entry]) -> Result<(), Error> {
        let mut core = self.core();
        for entry in entries {
            if entry.index > self.applied.load(Ordering::Acquire) {
                self.apply_entry(&mut core, entry)?;
            }
        }
        let applied = self.applied.load(Ordering::Acquire);
        self.resolve_all(core.forwarding.take_resolved(applied));
        self.resolve_all(core.take_orphaned());
        self.continue_work(&core);
        Ok(())
    }

    fn install(&self, snapshot: &DatabaseSnapshot) {
        let index = snapshot.meta.index;
        if index <= self.applied.load(Ordering::Acquire) {
            return;
        }
        let version = snapshot.version.clone();
        let mut core = self.core();
        match self.database.get() {
            None => self.serve(version),
            Some(database) => {
                let proposals = core.proposals.take_all();
                self.report_losses(&mut core, proposals, LossKind::Unknown);
                if database.replace_foreign(version) {
                    let version = &database.committed().version;
                    self.service.schema_changed(version.schema().clone());
                }
                core.forwarding.data_replaced();
                // A snapshot does not show whether the transaction in flight is in the log.
                let unknown = core.legacy.take_in_flight().map(ForwardResolution::Unknown);
                self.resolve_all(unknown.into_iter().collect());
            }
        }
        self.applied.fetch_max(index, Ordering::AcqRel);
        self.resolve_all(core.forwarding.take_resolved(index));
        self.term_applied(&mut core, snapshot.meta.term);
        self.continue_work(&core);
    }

    fn version(&self) -> Option<(Index, Version)> {
        let database = self.database.get()?;
        // Hold the core's lock, because the index and the version disagree while an entry is being applied.
        let _core = self.core();
        let applied = self.applied.load(Ordering::Acquire);
        Some((applied, database.committed().version.clone()))
    }

    fn leadership_changed(&self, leadership: &Leadership) {
        self.interruptions
            .lock()
            .set_leadership(leadership, Instant::now());
        self.leadership.send_replace(leadership.clone());
        // The first report arrives after the file's committed entries have been applied.
        if self.database.get().is_some() {
            self.service.set_starting(false);
        }
        self.post(Event::LeadershipChanged);
    }

    fn received(&self, from: ServerId, message: ExtensionMessage, reservation: MessageMemory) {
        match &*message.kind {
            TRANSACTIONS => self.receive_transactions(from, message.data, reservation),
            ANSWERS => block_if_large(message.data.len(), || {
                self.receive_answers(from, &message.data)
            }),
            CONVERT => self.receive_conversion_request(from, message.data, reservation),
            CONVERTED => self.receive_converted(&message.data),
            other => tracing::debug!(
                db = &*self.name,
                "{}: ignoring unknown message {other} from {from}",
                self.name
            ),
        }
    }

    fn disconnected(&self, from: ServerId) {
        let mut core = self.core();
        core.disconnected(from);
        self.post(Event::Continue);
    }

    fn command(&self, from: ServerId, request: ExecuteCommandRequest) {
        self.execute_command(from, request);
    }

    fn command_reply(&self, _: ServerId, reply: ExecuteCommandReply) {
        let mut core = self.core();
        core.legacy.reply(&reply);
        self.continue_work(&core);
    }
}

impl ClusteredDatabase {
    fn apply_entry(&self, core: &mut Core, entry: &Entry) -> Result<(), Error> {
        debug_assert_eq!(
            entry.index - 1,
            self.applied.load(Ordering::Acquire),
            "entries are applied once and without gaps"
        );
        if let Payload::Data { eid, data } = &entry.payload {
            let own = core.proposals.commit(*eid);
            match own.first().map(|proposal| proposal.term) {
                Some(term) => {
                    // Update the index first, because the callbacks put it into the results for followers.
                    self.applied.fetch_max(entry.index, Ordering::AcqRel);
                    own.into_iter().for_each(|proposal| (proposal.done)(Ok(())));
                    if !core.role.is_leader_in(term)
                        && let Some(database) = self.database.get()
                    {
                        database.catch_up();
                    }
                }
                None => self.apply_foreign(core, entry.index, *eid, data)?,
            }
            if let Some((job, results)) = core.legacy.applied(*eid) {
                self.forwarded.remove(&job);
                job.answer.done(results);
            }
        }
        self.applied.fetch_max(entry.index, Ordering::AcqRel);
        self.term_applied(core, entry.term);
        Ok(())
    }

    /// Applies a transaction of another server.
    fn apply_foreign(
        &self,
        core: &mut Core,
        index: u64,
        id: Uuid,
        data: &bytes::Bytes,
    ) -> Result<(), Error> {
        let Some(database) = self.database.get() else {
            return Ok(());
        };
        let committed = database.committed();
        match database_snapshot::apply(Some(&committed.version), data, id)? {
            ApplyOutcome::Changed(version, changes) => {
                let version = if changes.is_empty() {
                    version.with_sequence(committed.version.sequence() + 1)
                } else {
                    version
                };
                let session = core.forwarding.session_of(id);
                let session = session.or_else(|| core.legacy.session_of(id));
                core.forwarding.seen(id, &committed.version, &version);
                // The sessions that this wakes send the index along with the data.
                self.applied.fetch_max(index, Ordering::AcqRel);
                database.apply_remote(version, changes, session);
            }
            ApplyOutcome::Replaced(version) => {
                let schema = version.schema().clone();
                if database.replace_foreign(version) {
                    self.service.schema_changed(schema);
                }
            }
        }
        Ok(())
    }

    /// Resolves the transactions left over from earlier terms. Once an entry of a later term is applied, it is known
    /// which of them were committed.
    fn term_applied(&self, core: &mut Core, term: u64) {
        if core.role.entry_applied(term) {
            let proposals = core.proposals.term_ended(term);
            self.report_losses(core, proposals, LossKind::NotKept);
            if let Some(database) = self.database.get() {
                let (index, now) = (self.applied.load(Ordering::Acquire), database.committed());
                self.resolve_all(core.forwarding.term_ended(term, index, &now.version));
            }
        }
    }

    /// Starts serving the database, now that it has its first data.
    fn serve(&self, version: Version) {
        let log = ClusterLog(self.itself.clone());
        let status = Status {
            model: Model::Clustered,
            connected: false,
            leader: false,
            schema: Some(version.schema().clone()),
            cluster: self.cluster(),
            server: Some(self.server),
            index: None,
        };
        match self.service.add_with(version, Box::new(log), &status) {
            Some(database) => {
                // This cannot fail: the database is set only here, and only once.
                let _ = self.database.set(database);
                self.post(Event::LeadershipChanged);
            }
            None => tracing::error!(
                db = &*self.name,
                "{}: already served from another file",
                self.name
            ),
        }
    }
}
