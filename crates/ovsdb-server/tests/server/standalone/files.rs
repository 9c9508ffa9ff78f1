//! Creating, opening and rewriting database files.

use std::path::Path;
use std::sync::Arc;

use ovsdb::Schema;
use ovsdb_engine::convert::convert;
use ovsdb_file::testing::{FailingDisk, Switches};
use ovsdb_file::{Disk, LogError, Magic, RecordBuffer};
use ovsdb_fixtures::standalone::{
    POLICIES, SCHEMA, Writer, data_in_file, options, persistent_data, schema,
};
use ovsdb_server::standalone::{BadRecordPolicy, DatabaseFile, OpenError, TransactionIds};

#[test]
fn reopened_file_has_all_transactions() {
    for policy in POLICIES {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let mut writer = Writer::create(&FailingDisk::default(), &path, options(policy));
        for n in 0..50 {
            writer.propose(&format!(
                r#"{{"op":"insert","table":"u","row":{{"n":{n}}},"uuid-name":"u"}},
                   {{"op":"insert","table":"t","row":{{"n":{n},"seen":7,
                     "set":["set",["a","b{n}"]],"map":["map",[["k","{n}"],["l","x"]]],
                     "refs":["named-uuid","u"]}}}},{{"op":"comment","comment":"number {n}"}}"#
            ));
        }
        writer.propose(
            r#"{"op":"mutate","table":"t","where":[["n","<",20]],
                "mutations":[["set","insert","c"],["map","delete",["set",["k"]]]]},
               {"op":"update","table":"t","where":[["n",">",40]],"row":{"n":99}}"#,
        );
        writer.propose(r#"{"op":"delete","table":"t","where":[["n","==",3]]}"#);
        let before = writer.wait_for(52).len();
        // Changes of ephemeral columns are not written.
        writer.propose(r#"{"op":"update","table":"t","where":[],"row":{"seen":8}}"#);
        writer.wait_for(before + 1);
        let expected = persistent_data(&writer.head);
        writer.log.close().unwrap();
        assert_eq!(writer.log.status().records, 53);
        drop(writer);
        let file = DatabaseFile::open(&path).unwrap();
        assert_eq!(persistent_data(file.version()), expected);
        assert_eq!(
            file.version().row_count(),
            98,
            "49 rows and the rows they refer to"
        );
        assert_eq!(file.path(), std::fs::canonicalize(&path).unwrap());
    }
}

#[test]
fn existing_file_is_locked_and_not_overwritten() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let file = DatabaseFile::create(&path, schema()).unwrap();
    for result in [
        DatabaseFile::open(&path),
        DatabaseFile::create(&path, schema()),
    ] {
        assert!(
            matches!(result, Err(OpenError::Log(LogError::Locked { .. }))),
            "{result:?}"
        );
    }
    drop(file);
    let before = std::fs::read(&path).unwrap();
    let result = DatabaseFile::create(&path, schema());
    assert!(
        matches!(result, Err(OpenError::Log(LogError::Exists { .. }))),
        "{result:?}"
    );
    assert_eq!(std::fs::read(&path).unwrap(), before);
    assert_eq!(DatabaseFile::open(&path).unwrap().version().row_count(), 0);
}

/// Returns the records with these JSON texts, as they are in a file.
fn records(texts: &[&str]) -> Vec<u8> {
    let mut buffer = RecordBuffer::new(Magic::Json);
    for text in texts {
        buffer.record(|out| out.extend_from_slice(text.as_bytes()));
    }
    buffer.as_bytes().to_vec()
}

/// Writes a file that cannot be opened, and returns the error.
fn open_error(path: &Path, bytes: &[u8]) -> OpenError {
    std::fs::write(path, bytes).unwrap();
    let error = DatabaseFile::open(path).unwrap_err();
    assert_eq!(std::fs::read(path).unwrap(), bytes, "unchanged");
    error
}

#[test]
fn invalid_record_is_reported_with_its_offset() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let good = r#"{"t":{"00000000-0000-4000-8000-000000000001":{"n":1}}}"#;
    let bad_offset = records(&[SCHEMA, good]).len() as u64;
    for bad in [
        "{",
        "[1]",
        r#"{"nowhere":{}}"#,
        r#"{"t":{"00000000-0000-4000-8000-000000000001":{"nothing":1}}}"#,
        r#"{"t":{"00000000-0000-4000-8000-000000000002":null}}"#,
        r#"{"t":{"00000000-0000-4000-8000-000000000001":{"n":"x"}}}"#,
        r#"{"t":{"00000000-0000-4000-8000-000000000003":{"refs":["uuid","00000000-0000-4000-8000-000000000009"]}}}"#,
    ] {
        match open_error(&path, &records(&[SCHEMA, good, bad, good])) {
            OpenError::Record { offset, .. } => assert_eq!(offset, bad_offset, "{bad}"),
            error => panic!("{bad}: {error}"),
        }
    }
    let error = open_error(&path, &records(&["{}", good]));
    assert!(
        matches!(error, OpenError::Record { offset: 0, .. }),
        "{error}"
    );
    assert!(
        error.to_string().contains("a.db: record at offset 0: "),
        "{error}"
    );
    let error = open_error(&path, b"");
    assert!(
        matches!(error, OpenError::Log(LogError::Empty { .. })),
        "{error}"
    );
    let cluster = String::from_utf8(records(&["{}"]))
        .unwrap()
        .replace("JSON", "CLUSTER");
    let error = open_error(&path, cluster.as_bytes());
    assert!(
        matches!(error, OpenError::Log(LogError::OtherKind { .. })),
        "{error}"
    );
}

#[test]
fn first_fault_of_long_file_decides() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let insert = |n| format!(r#"{{"t":{{"00000000-0000-4000-8000-{n:012}":{{"n":{n}}}}}}}"#);
    let inserts: Vec<String> = (0..6000).map(insert).collect();
    let inserts: Vec<&str> = inserts.iter().map(String::as_str).collect();
    let damage = b"not a record\n".to_vec();
    for count in [0, 1, 3000, 5999] {
        let (before, after) = inserts.split_at(count);
        let valid = [records(&[SCHEMA]), records(before)].concat();
        let (invalid, rest) = (records(&["[1]"]), records(after));
        let file = |faults: [&[u8]; 2]| [&valid, faults[0], faults[1], &rest].concat();

        let error = open_error(&path, &file([&damage, &invalid]));
        assert!(matches!(error, OpenError::Log(_)), "{error}");
        for next in [&damage[..], b""] {
            match open_error(&path, &file([&invalid, next])) {
                OpenError::Record { offset, .. } => assert_eq!(offset, valid.len() as u64),
                error => panic!("{count}: {error}"),
            }
            let opened = DatabaseFile::open_with(
                Arc::new(Disk),
                &path,
                BadRecordPolicy::DropLast,
                TransactionIds::Zero,
            );
            let is_refused = matches!(opened, Err(OpenError::Record { .. }));
            assert!(is_refused, "{count}: intact records follow");

            std::fs::write(&path, [&valid, &invalid, next].concat()).unwrap();
            let (policy, ids) = (BadRecordPolicy::DropLast, TransactionIds::Zero);
            let opened = DatabaseFile::open_with(Arc::new(Disk), &path, policy, ids).unwrap();
            assert_eq!(opened.version().row_count(), count);
            assert_eq!(opened.torn().unwrap().offset, valid.len() as u64);
        }
    }
}

#[test]
fn damaged_snapshot_is_never_dropped() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let snapshot =
        r#"{"_comment":"compacted","t":{"00000000-0000-4000-8000-000000000001":{"n":1}}}"#;
    let text = String::from_utf8(records(&[SCHEMA, snapshot])).unwrap();
    let error = open_error(&path, text.replace(r#""n":1"#, r#""n":2"#).as_bytes());
    assert!(
        matches!(error, OpenError::Log(LogError::Damaged { .. })),
        "{error}"
    );
    let (policy, ids) = (BadRecordPolicy::DropLast, TransactionIds::Zero);
    assert!(DatabaseFile::open_with(Arc::new(Disk), &path, policy, ids).is_err());
}

#[test]
fn incomplete_last_record_is_saved_and_removed_at_start() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let good = records(&[
        SCHEMA,
        r#"{"t":{"00000000-0000-4000-8000-000000000001":{"n":1}}}"#,
    ]);
    std::fs::write(&path, [&good[..], b"OVSDB JSON 7 00"].concat()).unwrap();
    let file = DatabaseFile::open(&path).unwrap();
    let torn = file.torn().unwrap();
    assert_eq!((torn.offset, torn.length), (good.len() as u64, 15));
    assert_eq!(
        std::fs::metadata(&path).unwrap().len(),
        good.len() as u64 + 15
    );
    let message = file.save_torn().unwrap();
    let copy = format!("{}.torn-{}", path.display(), good.len());
    assert!(
        message.contains("the last 15 bytes") && message.contains(&copy),
        "{message}"
    );
    assert_eq!(std::fs::read(copy).unwrap(), b"OVSDB JSON 7 00");
    let mut writer = Writer::start(file, options(POLICIES[0]));
    writer.insert(2);
    writer.wait_for(1);
    assert_eq!(writer.head.row_count(), 2);
    let expected = persistent_data(&writer.head);
    writer.log.close().unwrap();
    drop(writer);
    assert_eq!(data_in_file(&path), expected);
}

#[test]
fn failed_rewrite_leaves_file_unchanged_and_next_one_succeeds() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let disk = FailingDisk::default();
    let mut writer = Writer::create(&disk, &path, options(POLICIES[0]));
    for n in 0..100 {
        writer.insert(n);
    }
    writer.wait_for(100);
    writer.log.close().unwrap();
    drop(writer);
    let newer = SCHEMA
        .replace("1.0.0", "2.0.0")
        .replace("\"seen\"", "\"looked\"");
    let newer = Arc::new(Schema::from_text(newer.as_bytes()).unwrap());
    let mut file = DatabaseFile::open_on(Arc::new(disk.clone()), &path).unwrap();
    let converted = convert(file.version(), newer, &mut ovsdb::Uuid::new_v4).unwrap();
    let before = (
        std::fs::read(&path).unwrap(),
        persistent_data(file.version()),
    );
    for switch in [&disk.0.full, &disk.0.sync_fails, &disk.0.rename_fails] {
        Switches::set(switch, true);
        let error = file.rewrite(converted.clone()).unwrap_err();
        assert!(
            matches!(error, OpenError::Log(LogError::Io { .. })),
            "{error}"
        );
        Switches::set(switch, false);
        assert_eq!(std::fs::read(&path).unwrap(), before.0);
        assert_eq!(persistent_data(file.version()), before.1);
        assert!(!dir.path().join("a.db.tmp").exists());
    }
    file.rewrite(converted.clone()).unwrap();
    assert_eq!(persistent_data(file.version()), persistent_data(&converted));
    let mut writer = Writer::start(file, options(POLICIES[0]));
    writer.insert(100);
    writer.wait_for(1);
    let expected = persistent_data(&writer.head);
    writer.log.close().unwrap();
    drop(writer);
    assert_eq!(data_in_file(&path), expected);
    assert!(expected.contains("2.0.0"));
    assert!(std::fs::metadata(&path).unwrap().len() < before.0.len() as u64);
    drop(DatabaseFile::open_on(Arc::new(Disk), &path).unwrap());
}
