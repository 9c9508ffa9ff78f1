//! Files that are truncated, damaged, or not logs at all.

use std::sync::{Arc, mpsc};

use ovsdb_file::{Appender, Batch, Disk, Lock, Log, LogError, Magic, Options, Reader, SyncPolicy};
use ovsdb_fixtures::record_log::{SCHEMA, create, read, transaction};
use ovsdb_testkit::wait::DEADLINE;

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
    // Nobody writes to it, so a plain `open` would never return.
    rustix::fs::mkfifoat(rustix::fs::CWD, dir.path().join("fifo"), 0o600.into()).unwrap();
    assert!(matches!(open("fifo"), LogError::Io { .. }));
    let standalone = dir.path().join("standalone");
    create(&standalone);
    let error = Reader::open(&Disk, &standalone, Some(Magic::Cluster));
    assert!(matches!(error, Err(LogError::OtherKind { .. })));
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

#[test]
fn hole_before_a_later_synced_write_is_damage() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let appender = create(&path);
    let start = usize::try_from(appender.len()).unwrap();
    let log = Log::start(appender, Options::default()).unwrap();
    for _ in 0..2 {
        let (sender, synced) = mpsc::channel();
        let write = Batch {
            size_hint: 0,
            encode: Box::new(|buffer| {
                (0..20).for_each(|n| buffer.record(|out| out.extend(transaction(n).bytes())));
            }),
            durable: true,
            done: Box::new(move |result| sender.send(result).unwrap()),
        };
        log.try_submit(write).unwrap();
        synced.recv_timeout(DEADLINE).unwrap().unwrap();
    }
    log.close().unwrap();
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[start..512].fill(0);
    std::fs::write(&path, bytes).unwrap();
    assert!(matches!(read(&path), Err(LogError::Damaged { .. })));
}

/// Returns whether a file with a schema and these records is damaged, after `change` has been applied to its bytes.
/// Otherwise its last record must count as incomplete.
fn is_damaged_after(texts: &[&str], change: fn(&mut Vec<u8>)) -> bool {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let mut buffer = ovsdb_file::RecordBuffer::new(ovsdb_file::Magic::Json);
    for text in ["{}"].iter().chain(texts) {
        buffer.record(|out| out.extend_from_slice(text.as_bytes()));
    }
    let mut bytes = buffer.as_bytes().to_vec();
    change(&mut bytes);
    std::fs::write(&path, bytes).unwrap();
    match Reader::open(&Disk, &path, None).and_then(Reader::finish) {
        Ok(end) if end.torn.is_some() => false,
        Err(LogError::Damaged { .. }) => true,
        other => panic!("{other:?}"),
    }
}

#[test]
fn wrong_hash_is_damage_only_in_a_complete_snapshot() {
    fn set_byte(bytes: &mut [u8], value: u8) {
        bytes[bytes.len() - 3] = value;
    }
    let flip: fn(&mut Vec<u8>) = |bytes| set_byte(bytes, b'8');
    for (comment, is_snapshot) in [
        (r#"{"reason":"compacted","history":{}}"#, true),
        (r#"{"reason":"converted to another schema"}"#, true),
        (r#""compacted""#, true),
        (r#""ovn-ic-db backup of unix:a (not served yet)""#, true),
        (r#""compacting database online""#, true),
        (r#""converted by ovsdb-tool 3.1.0""#, true),
        (r#""produced by \"ovsdb-client backup\"""#, true),
        (r#"{"reason":"new database"}"#, false),
        (r#""ovn-ic-db restore""#, false),
        (r#""ovn-ic-nbctl: ts-add compacted""#, false),
        (r#""compacted by hand""#, false),
        (r#""\"_comment\":\"compacted\"""#, false),
    ] {
        let text = &*format!(r#"{{"t":{{}},"_comment":{comment},"_date":7}}"#);
        assert_eq!(is_damaged_after(&[text], flip), is_snapshot, "{comment}");
        assert!(!is_damaged_after(&["{}", text], flip), "{comment}");
        assert!(!is_damaged_after(&[text], |bytes| set_byte(bytes, 0)));
        assert!(!is_damaged_after(&[text], |bytes| bytes.truncate(bytes.len() - 1)));
        let before_torn_write = is_damaged_after(&[text], |bytes| {
            set_byte(bytes, b'8');
            bytes.extend([0; 100]);
        });
        assert_eq!(before_torn_write, is_snapshot, "{comment}");
    }
    let rows = "x".repeat(600_000);
    let large = format!(r#"{{"t":"{rows}","_comment":"compacted","_date":7}}"#);
    assert!(is_damaged_after(&[&large], flip));
}
