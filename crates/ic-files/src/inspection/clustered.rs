//! Checks a clustered file: its records by the rules of Raft, and its data by applying the log entries.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use ovsdb::json::Document;
use ovsdb_engine::Version;
use ovsdb_file::Disk;
use ovsdb_raft::database_snapshot::{self, DatabaseSnapshot, apply};
use ovsdb_raft::entry::{Index, Payload};
use ovsdb_raft::file::{ClusterRecord, Header, LogStart, RecordBody, Replay, Replayed};

use super::{Fault, Problem, RecordLocation, Records, file_fault};

/// Replays a file, and applies its snapshot and all entries after it, committed or not.
pub(super) fn read(records: &mut Records<'_>) -> Result<(Option<Version>, Replayed), Problem> {
    let (head, header) = records
        .next()?
        .ok_or_else(|| file_fault("there is no header"))?;
    let mut replay = start_replay(head, header)?;
    // The locations of the log entries. An entry with an existing index replaces that entry and all later ones.
    let mut locations: BTreeMap<Index, RecordLocation> = BTreeMap::new();
    while let Some((location, text)) = records.next()? {
        let document = Document::parse(text).map_err(|error| location.fault(error.to_string()))?;
        let record = ClusterRecord::parse(document.root());
        let record = record.map_err(|error| location.fault(error.summary()))?;
        let entry = match &record.body {
            RecordBody::Entry(entry) => Some(entry.index),
            _ => None,
        };
        replay
            .apply(record)
            .map_err(|reason| location.fault(reason))?;
        if let Some(index) = entry {
            locations.split_off(&index);
            locations.insert(index, location);
        }
    }
    let replayed = replay.finish();
    let applied = apply_all(&replayed).map_err(|reason| head.fault(reason))?;
    if let Some((index, reason)) = applied.failed {
        let location = locations.get(&index).copied().unwrap_or(head);
        return Err(location.fault(reason));
    }
    Ok((applied.version, replayed))
}

/// Parses a file's header, and starts a replay with it.
pub(super) fn start_replay(start: RecordLocation, header: Bytes) -> Result<Replay, Problem> {
    let header = Document::parse(header).map_err(|error| start.fault(error.to_string()))?;
    let header = Header::parse(header.root()).map_err(|error| start.fault(error.summary()))?;
    Ok(Replay::new(header))
}

/// Replays a member's file as its server does at startup, up to the first record that it rejects. Returns the state, and
/// the offset of that record, or `None` if there is none. Blocks.
///
/// # Errors
/// If the first record is not the header of a clustered file, or the file cannot be read.
pub fn readable_log(path: &Path) -> Result<(Replayed, Option<u64>), Problem> {
    let mut records = Records::open(&Disk, path, &|_| {})?;
    let (start, header) = records
        .next()?
        .unwrap_or((RecordLocation::START, Default::default()));
    let mut replay = start_replay(start, header)?;
    let damage = loop {
        let (location, text) = match records.next() {
            Ok(Some(record)) => record,
            Ok(None) => break None,
            Err(Problem::Fault(Fault {
                location: Some(location),
                ..
            })) => break Some(location.offset),
            Err(problem) => return Err(problem),
        };
        let document = Document::parse(text).ok();
        let record = document.and_then(|document| ClusterRecord::parse(document.root()).ok());
        if record.is_none_or(|record| replay.apply(record).is_err()) {
            break Some(location.offset);
        }
    };
    Ok((replay.finish(), damage))
}

/// Returns whether the snapshot or an entry contains a text. That is much faster than parsing them. Blocks.
pub fn mentions(replayed: &Replayed, text: &str) -> bool {
    let has_text = |data: &[u8]| memchr::memmem::find(data, text.as_bytes()).is_some();
    let mut payloads = replayed.entries.iter().map(|entry| &entry.payload);
    matches!(&replayed.header.origin, LogStart::Snapshot(it) if has_text(&it.data))
        || payloads.any(|it| matches!(it, Payload::Data { data, .. } if has_text(data)))
}

/// Returns the data after all entries, committed or not, or `None` if the file has no usable data. Blocks.
pub fn latest_version(replayed: &Replayed) -> Option<Version> {
    apply_all(replayed).ok()?.version
}

/// The data after applying the log entries.
pub(super) struct Applied {
    /// The schema and the rows. `None` for a server that has not joined a cluster yet.
    pub(super) version: Option<Version>,
    /// The first entry that cannot be applied, with the error message. It and all later entries are missing in
    /// `version`. `None` if all entries were applied.
    pub(super) failed: Option<(Index, String)>,
}

/// Applies the snapshot and the entries after it.
///
/// # Errors
/// If the snapshot cannot be used.
pub(super) fn apply_all(replayed: &Replayed) -> Result<Applied, String> {
    let mut applied = Applied {
        version: None,
        failed: None,
    };
    let LogStart::Snapshot(snapshot) = &replayed.header.origin else {
        return Ok(applied);
    };
    let start = DatabaseSnapshot::read(snapshot.meta.clone(), snapshot.data.clone());
    let mut version = start.map_err(|error| error.summary())?.version;
    let name = &replayed.header.identity.name;
    if *version.schema().name != **name {
        let other = &version.schema().name;
        return Err(format!(
            "the header names database {name}, but the schema is that of {other}"
        ));
    }
    for entry in replayed.entries.iter() {
        let Payload::Data { eid, data } = &entry.payload else {
            continue;
        };
        version = match apply(Some(&version), data, *eid) {
            Ok(database_snapshot::ApplyOutcome::Changed(version, _)) => version,
            Ok(database_snapshot::ApplyOutcome::Replaced(version)) => version,
            Err(error) => {
                let error = error.summary();
                let reason = format!("the transaction of index {} fails: {error}", entry.index);
                applied.failed = Some((entry.index, reason));
                break;
            }
        };
    }
    applied.version = Some(version);
    Ok(applied)
}
