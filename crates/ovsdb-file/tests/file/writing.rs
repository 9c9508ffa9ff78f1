//! Whole files: created, replaced, and opened again.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use ovsdb_file::testing::{SimulatedDisk, Writeback};
use ovsdb_file::{Appender, Disk, FileSystem, Magic, RecordBuffer, replace};
use ovsdb_fixtures::record_log::{create, read};

/// Otherwise a snapshot would be in memory twice, and its only sync would look like a stall.
#[test]
fn large_file_is_written_and_synced_while_its_records_arrive() {
    const RECORD: usize = 1_100_000;
    let disk = SimulatedDisk::new(1, Writeback::InOrder);
    let (fs, temporary) = (disk.mount(), Path::new("/a.db.tmp"));
    let lock = fs.lock(Path::new("/a.db")).unwrap();
    let text = vec![b'x'; RECORD];
    let appender = Appender::create(fs.clone(), lock, Magic::Json, |writer| {
        fs.sync_dir(Path::new("/")).unwrap();
        for count in 1..=12 {
            writer.record(|out| out.extend_from_slice(&text))?;
            let synced = disk.read_synced(temporary, |_, it| it.len()).unwrap();
            assert!(synced > 0 && count * RECORD < synced + (8 << 20), "{count}");
        }
        Ok(())
    });
    assert_eq!(appender.unwrap().records(), 12);
}

#[test]
fn replaced_file_keeps_its_mode_and_can_be_continued() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let (lock, _) = create(&path).into_parts();
    // No umask gives a new file this mode.
    fs::set_permissions(&path, fs::Permissions::from_mode(0o700)).unwrap();
    let replaced = replace(&Disk, &lock, Magic::Json, |writer| {
        writer.record(|text| text.extend_from_slice(b"[1]"))
    });
    let mode = fs::metadata(&path).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
    let mut appender = Appender::open(Arc::new(Disk), lock, &replaced.unwrap()).unwrap();
    let mut buffer = RecordBuffer::new(Magic::Json);
    for (text, is_added) in [(b"[2]", false), (b"[3]", true)] {
        buffer.record_if(|out| {
            out.extend_from_slice(text);
            is_added
        });
    }
    appender.append(&buffer).unwrap();
    assert_eq!(read(&path).unwrap(), ["[1]", "[3]"]);
}
