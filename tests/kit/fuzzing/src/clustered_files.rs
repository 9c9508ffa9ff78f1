//! Reads the files of clustered databases, and applies their entries.

use bytes::Bytes;
use ovsdb::json::Document;
use ovsdb_engine::Version;
use ovsdb_file::{Lock, Magic, Reader};
use ovsdb_raft::database_snapshot::{ApplyOutcome, DatabaseSnapshot, apply};
use ovsdb_raft::entry::Payload;
use ovsdb_raft::file::{ClusterFile, ClusterRecord, Header, LogStart};

use crate::files::{FileOnDisk, bytes};
use crate::sample_database::text;

/// Replays a file and applies its log. Checks that each record that is written parses as the same.
pub fn run(data: &[u8]) {
    let Some(bytes) = bytes(data, Magic::Cluster) else {
        return;
    };
    let file_on_disk = FileOnDisk::new(&bytes);
    check_records(&file_on_disk);
    let lock = Lock::acquire(&file_on_disk.path).expect("the lock");
    let Ok(file) = ClusterFile::open(file_on_disk.disk.mount(), lock) else {
        return;
    };
    let replayed = file.replayed();
    let _ = (replayed.membership(), replayed.servers());
    let LogStart::Snapshot(snapshot) = &replayed.header.origin else {
        return;
    };
    let Ok(database) = DatabaseSnapshot::read(snapshot.meta.clone(), snapshot.data.clone()) else {
        return;
    };
    let again =
        DatabaseSnapshot::read(snapshot.meta.clone(), write(&database)).expect("a valid snapshot");
    assert_eq!(text(&again.version), text(&database.version));
    let mut now = database.version;
    for entry in replayed.entries.iter() {
        if let Payload::Data { eid, data } = &entry.payload
            && let Some(next) = apply_entry(&now, data, *eid)
        {
            now = next;
        }
    }
    text(&now);
}

fn write(snapshot: &DatabaseSnapshot) -> Bytes {
    DatabaseSnapshot::new(snapshot.meta.clone(), snapshot.version.clone()).text()
}

fn apply_entry(version: &Version, data: &Bytes, eid: ovsdb::Uuid) -> Option<Version> {
    match apply(Some(version), data, eid).ok()? {
        ApplyOutcome::Changed(next, _) | ApplyOutcome::Replaced(next) => Some(next),
    }
}

fn check_records(file_on_disk: &FileOnDisk) {
    let fs = file_on_disk.disk.mount();
    let Ok(mut reader) = Reader::open(&*fs, &file_on_disk.path, Some(Magic::Cluster)) else {
        return;
    };
    while let Ok(Some(record)) = reader.next_record() {
        let Ok(document) = Document::parse(record.json) else {
            continue;
        };
        let mut out = Vec::new();
        if let Ok(header) = Header::parse(document.root()) {
            header.write(&mut out);
            let again = Document::parse(&out[..]).expect("a header is JSON");
            assert_eq!(Header::parse(again.root()), Ok(header));
        }
        out.clear();
        if let Ok(record) = ClusterRecord::parse(document.root()) {
            record.write(&mut out);
            let again = Document::parse(&out[..]).expect("a record is JSON");
            assert_eq!(ClusterRecord::parse(again.root()), Ok(record));
        }
    }
}
