//! The records and the lock of a file, in both directions.

use std::sync::{Arc, mpsc};

use ovsdb_file::{
    Appender, Batch, Disk, Holder, Lock, Log, LogError, Magic, Options, Reader, SyncPolicy,
};
use ovsdb_fixtures::record_log::{SCHEMA, create, read, transaction};
use test_harness::programs::tool;
use test_harness::wait::DEADLINE;

use super::{ovsdb_server, ovsdb_tool};

fn batch(n: u32, durable: bool, done: mpsc::Sender<(u32, bool)>) -> Batch {
    let text = transaction(n);
    Batch {
        size_hint: text.len(),
        encode: Box::new(move |buffer| buffer.record(|out| out.extend_from_slice(text.as_bytes()))),
        durable,
        done: Box::new(move |result| done.send((n, result.is_ok())).unwrap()),
    }
}

fn run(policy: SyncPolicy) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let log = Arc::new(
        Log::start(
            create(&path),
            Options {
                sync: policy,
                ..Options::default()
            },
        )
        .unwrap(),
    );
    let (sender, receiver) = mpsc::channel();
    for n in 0..200 {
        log.try_submit(batch(n, n % 7 == 0, sender.clone()))
            .unwrap();
    }
    // The snapshot replaces the first 200 batches.
    let (compacted, compaction) = mpsc::channel();
    log.begin_compaction(
        |writer| {
            writer.record(|text| text.extend_from_slice(SCHEMA.as_bytes()))?;
            (0..200).try_for_each(|n| {
                writer.record(|text| text.extend_from_slice(transaction(n).as_bytes()))
            })
        },
        move |result| compacted.send(result).unwrap(),
    )
    .unwrap();
    for n in 200..400 {
        log.try_submit(batch(n, n % 7 == 0, sender.clone()))
            .unwrap();
    }
    for n in 0..400 {
        assert_eq!(
            receiver.recv_timeout(DEADLINE).unwrap(),
            (n, true),
            "in order"
        );
    }
    let report = compaction.recv_timeout(DEADLINE).unwrap().unwrap();
    // Some of the old records end with a space.
    assert!((1..=200).contains(&(report.old_size - report.new_size)));
    let name = path.to_str().unwrap();
    tool("ovsdb-tool", ["compact", name]).expect_err("locked");
    log.close().unwrap();
    drop(log);
    let all = read(&path).unwrap();
    assert_eq!(all.len(), 401);
    assert!((0..400).all(|n| all[n as usize + 1] == transaction(n)));
    assert!(!dir.path().join("a.db.tmp").exists());
    let text = ovsdb_tool(&[
        "query",
        name,
        r#"["d",{"op":"select","table":"t","where":[],"columns":["n"]}]"#,
    ]);
    assert!(text.matches("{\"n\":").count() == 400, "{text}");
    let text = ovsdb_tool(&["show-log", name]);
    assert!(text.contains("record 400"), "{text}");
}

#[test]
fn ovsdb_tool_reads_log_with_sync_always() {
    run(SyncPolicy::Always);
}

#[test]
fn ovsdb_tool_reads_log_with_sync_on_request() {
    run(SyncPolicy::OnRequest);
}

#[test]
fn file_of_ovsdb_tool_is_read_and_continued() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let schema = dir.path().join("schema");
    std::fs::write(&schema, SCHEMA).unwrap();
    let name = path.to_str().unwrap();
    ovsdb_tool(&["create", name, schema.to_str().unwrap()]);
    let insert = r#"["d",{"op":"insert","table":"t","row":{"n":5}}]"#;
    ovsdb_tool(&["transact", name, insert]);
    let end = Reader::open(&Disk, &path, Some(Magic::Json))
        .unwrap()
        .finish()
        .unwrap();
    assert_eq!((end.records, end.torn), (2, None));
    let wrong = Reader::open(&Disk, &path, Some(Magic::Cluster)).unwrap_err();
    assert!(matches!(wrong, LogError::OtherKind { .. }), "{wrong}");
    // An incomplete last record is removed, and the next record replaces it.
    let intact = std::fs::read(&path).unwrap();
    std::fs::write(&path, [&intact[..], b"OVSDB JSON 50 12\0\0\0\0"].concat()).unwrap();
    let end = Reader::open(&Disk, &path, None).unwrap().finish().unwrap();
    assert_eq!(
        end.torn.as_ref().map(|torn| (torn.offset, torn.length)),
        Some((intact.len() as u64, 20))
    );
    let appender = Appender::open(Arc::new(Disk), Lock::acquire(&path).unwrap(), &end).unwrap();
    assert_eq!(std::fs::read(&path).unwrap(), intact);
    let log = Log::start(appender, Options::default()).unwrap();
    let (sender, receiver) = mpsc::channel();
    log.try_submit(batch(7, true, sender)).unwrap();
    assert_eq!(receiver.recv_timeout(DEADLINE).unwrap(), (7, true));
    drop(log);
    let text = ovsdb_tool(&[
        "query",
        name,
        r#"["d",{"op":"select","table":"t","where":[]}]"#,
    ]);
    assert_eq!(text.matches("\"n\":").count(), 2, "{text}");
}

#[test]
fn file_locked_by_ovsdb_server_is_rejected_with_its_pid() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    drop(create(&path));
    let server = ovsdb_server(&path, &[]).unwrap();
    match Lock::acquire(&path) {
        Err(LogError::Locked { holder, .. }) => {
            assert_eq!(holder, Holder::Process(server.pid().unwrap()))
        }
        other => panic!("{other:?}"),
    }
}
