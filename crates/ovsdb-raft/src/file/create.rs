//! Creates whole files: for the first member of a new cluster, for a joining server, and for a compacted log.

use std::sync::Arc;

use ovsdb::{Schema, Uuid};
use ovsdb_engine::Version;
use ovsdb_engine::record::write_contents;
use ovsdb_file::{LogError, RecordWriter};

use super::entries::Position;
use super::header::{Header, Identity, LogStart, Snapshot, SnapshotMeta, write_snapshot};
use super::record::{ClusterRecord, RecordBody, write_entry};
use crate::entry::{Entry, Index, Payload, ServerId, Servers, Term};
use ovsdb_net::address::{Address, AddressError, same_address};

/// Valid election timers, in milliseconds.
pub const ELECTION_TIMER_RANGE: std::ops::RangeInclusive<u64> = 100..=600_000;

/// Reason why a file cannot be created.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CreateError {
    #[error(transparent)]
    Address(#[from] AddressError),
    /// There is no remote address besides the server's own.
    #[error("at least one remote address (other than the local address) is required")]
    NoRemote,
    /// The election timer is outside [`ELECTION_TIMER_RANGE`].
    #[error("election timer must be between 100 and 600000 ms, not {0}")]
    ElectionTimer(u64),
    /// The cluster ID is the nil UUID.
    #[error("all-zero UUID is not valid cluster ID")]
    ClusterId,
}

/// All records of a new file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewLogFile {
    pub header: Header,
    pub records: Vec<ClusterRecord>,
}

/// Parameters of a new cluster. The caller generates the IDs randomly.
#[derive(Debug, Clone)]
pub struct NewClusterSpec {
    /// ID of the first member.
    pub server_id: ServerId,
    pub cluster_id: Uuid,
    /// The entry ID of the initial data. It serves the same purpose as a transaction's ID.
    pub eid: Uuid,
    /// Address at which the first member accepts connections from other members.
    pub local_address: String,
    /// Election timer in milliseconds, or `None` for the default.
    pub election_timer: Option<u64>,
    /// Creation time in milliseconds since the epoch.
    pub date: u64,
    /// Comment for people who read the file.
    pub comment: Option<String>,
    /// Position after which the log starts. If the cluster replaces an earlier one, this is the end of the earlier log,
    /// because clients remember the indexes that they have seen. By default, the log starts at index 1.
    pub start_after: Position,
}

impl Position {
    /// The position of the initial snapshot of a cluster that replaces no other.
    pub const FIRST: Position = Position { term: 1, index: 1 };

    /// Returns a position past the log of any cluster that ended before `date`, in milliseconds since the epoch. A
    /// cluster that is restored from a backup needs this, because the last index that clients saw is unknown.
    ///
    /// The index is the time in microseconds. A recovery skips a million indexes, so the clock catches up with it
    /// within a second.
    pub fn by_clock(date: u64) -> Position {
        Position {
            term: 0,
            index: date.saturating_mul(1000),
        }
    }
}

impl NewLogFile {
    /// Creates the file of a new cluster with one member and the data of `version`.
    pub fn new_cluster(spec: NewClusterSpec, version: &Version) -> Result<NewLogFile, CreateError> {
        spec.local_address.parse::<Address>()?;
        if spec.cluster_id.is_nil() {
            return Err(CreateError::ClusterId);
        }
        let meta = SnapshotMeta {
            index: spec.start_after.index.saturating_add(1),
            term: spec.start_after.term.saturating_add(1),
            eid: spec.eid,
            servers: Servers::from([(spec.server_id, spec.local_address.clone())]),
            election_timer: None,
        };
        let records = match spec.election_timer {
            None => Vec::new(),
            Some(timer) if !ELECTION_TIMER_RANGE.contains(&timer) => {
                return Err(CreateError::ElectionTimer(timer));
            }
            Some(timer) => vec![ClusterRecord::from(RecordBody::Entry(Entry {
                term: meta.term,
                index: meta.index + 1,
                payload: Payload::ElectionTimer(timer),
            }))],
        };
        let mut data = Vec::new();
        write_data(&mut data, version, spec.date, spec.comment.as_deref());
        Ok(NewLogFile {
            header: Header {
                identity: Identity {
                    server_id: spec.server_id,
                    cluster_id: Some(spec.cluster_id),
                    name: version.schema().name.to_string(),
                    local_address: spec.local_address,
                },
                origin: LogStart::Snapshot(Snapshot {
                    meta,
                    data: data.into(),
                }),
            },
            records,
        })
    }

    /// Creates the file for a server that will join an existing cluster through `remote_addresses`. The server's own
    /// address is removed from that list.
    pub fn joining(
        identity: Identity,
        remote_addresses: Vec<String>,
    ) -> Result<NewLogFile, CreateError> {
        identity.local_address.parse::<Address>()?;
        if identity.cluster_id.is_some_and(|id| id.is_nil()) {
            return Err(CreateError::ClusterId);
        }
        let mut remotes: Vec<String> = Vec::with_capacity(remote_addresses.len());
        for address in remote_addresses {
            address.parse::<Address>()?;
            let known = remotes.iter().chain([&identity.local_address]);
            if !known.into_iter().any(|known| same_address(known, &address)) {
                remotes.push(address);
            }
        }
        if remotes.is_empty() {
            return Err(CreateError::NoRemote);
        }
        Ok(NewLogFile {
            header: Header {
                identity,
                origin: LogStart::Joining {
                    remote_addresses: remotes,
                },
            },
            records: Vec::new(),
        })
    }

    /// Writes all records, for [`Appender::create`](ovsdb_file::Appender::create) and [`replace`](ovsdb_file::replace()).
    pub fn write(&self, writer: &mut RecordWriter) -> Result<(), LogError> {
        writer.record(|out| self.header.write(out))?;
        for record in &self.records {
            writer.record(|out| record.write(out))?;
        }
        Ok(())
    }
}

/// Appends the whole database in the format of snapshots and entries: a JSON array of the schema and a record of all
/// rows. Clusters have no ephemeral columns (ovsdb(7)), so the schema is written without them.
pub fn write_data(out: &mut Vec<u8>, version: &Version, date: u64, comment: Option<&str>) {
    out.push(b'[');
    without_ephemeral(version.schema()).write_json(out);
    out.push(b',');
    write_contents(out, version, date, comment);
    out.push(b']');
}

/// Returns the schema with every column persistent, as clusters require.
pub fn without_ephemeral(schema: &Schema) -> Schema {
    let mut schema = schema.clone();
    for column in schema.tables.iter_mut().flat_map(|t| &mut t.columns) {
        column.persistent = true;
    }
    schema
}

/// Everything that a file contains after its snapshot.
#[derive(Debug, Clone)]
pub struct LogTail {
    /// Entries after the snapshot, committed or not.
    pub entries: Vec<Arc<Entry>>,
    pub term: Term,
    /// Server that received this server's vote in the current term, if any.
    pub vote: Option<ServerId>,
    /// Leader of the current term, if known.
    pub leader: Option<ServerId>,
    /// Index up to which entries are committed; at least the snapshot's index.
    pub commit_index: Index,
}

impl LogTail {
    /// Writes a whole file that starts from the snapshot `meta`. `data` appends the snapshot's data.
    pub fn write_with_snapshot(
        &self,
        writer: &mut RecordWriter,
        identity: &Identity,
        meta: &SnapshotMeta,
        data: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(), LogError> {
        writer.record(|out| write_snapshot(out, identity, meta, data))?;
        for entry in &self.entries {
            writer.record(|out| write_entry(out, entry))?;
        }
        let term = self.term;
        let term_record = match self.vote {
            Some(server) => RecordBody::Vote { term, server },
            None => RecordBody::Term(term),
        };
        let leader = self
            .leader
            .map(|server| RecordBody::Leader { term, server });
        let committed = self.commit_index > meta.index;
        let committed = committed.then_some(RecordBody::CommitIndex(self.commit_index));
        for body in [Some(term_record), leader, committed].into_iter().flatten() {
            writer.record(|out| ClusterRecord::from(body).write(out))?;
        }
        Ok(())
    }
}
