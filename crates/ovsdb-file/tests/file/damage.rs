//! Files that are truncated, damaged, or not logs at all.

use std::sync::Arc;

use ovsdb_file::{Appender, Batch, Disk, Lock, Log, LogError, Magic, Options, Reader, SyncPolicy};
use ovsdb_fixtures::record_log::{SCHEMA, create, read, transaction};

#[test]
fn truncation_and_bit_flips_are_detected_at_every_byte() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let mut appender = create(&path);
    let mut offsets = vec![0, appender.len()];
    for n in 0..2 {
        let mut buffer = ovsdb_file::RecordBuffer::new(Magic::Json);
        buffer.record(|text| text.extend_from_slice(transaction(n).as_bytes()));
        appender.append(&buffer).unwrap();
        offsets.push(appender.len());
    }
    appender.sync().unwrap();
    drop(appender);
    let intact = std::fs::read(&path).unwrap();
    for cut in 0..intact.len() {
        std::fs::write(&path, &intact[..cut]).unwrap();
        let end = Reader::open(&Disk, &path, None).and_then(Reader::finish);
        let whole = *offsets.iter().rfind(|&&o| o <= cut as u64).unwrap();
        match end {
            Ok(end) => assert_eq!(
                (end.offset, end.torn.is_some()),
                (whole, whole != cut as u64)
            ),
            Err(_) => assert_eq!(whole, 0, "cut at {cut}"),
        }
        assert_eq!(std::fs::read(&path).unwrap(), &intact[..cut]);
    }
    for at in 0..intact.len() {
        for bit in [0x01, 0x80] {
            let mut bad = intact.clone();
            bad[at] ^= bit;
            std::fs::write(&path, &bad).unwrap();
            let end = Reader::open(&Disk, &path, None).and_then(Reader::finish);
            let record = *offsets.iter().rfind(|&&o| o <= at as u64).unwrap();
            match end {
                // A bit flip in the last record looks like a torn write.
                Ok(end) if end.torn.is_some() => {
                    assert_eq!((end.offset, record), (offsets[2], offsets[2]))
                }
                Ok(_) => panic!("the flip of bit {bit:#x} in byte {at} was not detected"),
                Err(LogError::Damaged { offset, .. }) => {
                    assert!(offset == record && record < offsets[2])
                }
                Err(error) => assert!(record == 0, "{error}"),
            }
            assert_eq!(std::fs::read(&path).unwrap(), bad);
        }
    }
}

#[test]
fn files_that_are_not_logs_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let open = |name: &str| Reader::open(&Disk, &dir.path().join(name), None).unwrap_err();
    std::fs::write(dir.path().join("empty"), "").unwrap();
    std::fs::write(dir.path().join("text"), "hello\n").unwrap();
    assert!(matches!(open("empty"), LogError::Empty { .. }));
    assert!(matches!(open("text"), LogError::NotOvsdb { .. }));
    assert!(matches!(open("none"), LogError::Io { .. }));
    assert!(matches!(open("."), LogError::Io { .. }));
    let error = Appender::create(
        Arc::new(Disk),
        Lock::acquire(&dir.path().join("text")).unwrap(),
        Magic::Json,
        |_| Ok(()),
    );
    assert!(matches!(error, Err(LogError::Exists { .. })));
}

#[test]
fn hole_in_the_last_write_is_dropped_unless_it_was_acknowledged_without_a_sync() {
    for (sync, is_dropped) in [(SyncPolicy::Always, true), (SyncPolicy::OnRequest, false)] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let appender = create(&path);
        let start = usize::try_from(appender.len()).unwrap();
        let log = Log::start(
            appender,
            Options {
                sync,
                ..Options::default()
            },
        )
        .unwrap();
        let write = Batch {
            size_hint: 0,
            encode: Box::new(|buffer| {
                (0..20).for_each(|n| buffer.record(|out| out.extend(transaction(n).bytes())));
            }),
            durable: false,
            done: Box::new(|_| {}),
        };
        log.try_submit(write).unwrap();
        log.close().unwrap();
        let whole = std::fs::read(&path).unwrap();
        for (hole, is_old_sector) in [
            (start..512, true),
            (start..1024, true),
            (start..600, false),
            (512..1024, false),
        ] {
            let mut bytes = whole.clone();
            bytes[hole.clone()].fill(0);
            std::fs::write(&path, bytes).unwrap();
            let expected = (is_dropped && is_old_sector).then(|| vec![SCHEMA.to_owned()]);
            assert_eq!(read(&path).ok(), expected, "{sync:?}, {hole:?}");
        }
    }
}
