//! File compatibility with `ovsdb-server` and `ovsdb-tool`, including the file locks.

use std::path::Path;

use ovsdb::json::Document;
use ovsdb_engine::Version;
use ovsdb_file::{LogError, SyncPolicy};
use ovsdb_fixtures::standalone::{
    POLICIES, SCHEMA, Writer, data_in_file, options, persistent_data, run, schema,
};
use ovsdb_server::standalone::{DatabaseFile, OpenError};
use test_harness::server::Server;

use super::{ovsdb_server, ovsdb_tool};

const SELECTS: [&str; 2] = [
    r#"{"op":"select","table":"t","where":[],"columns":["_uuid","n","set","map","refs"]}"#,
    r#"{"op":"select","table":"u","where":[],"columns":["_uuid","n"]}"#,
];

/// Executes operations that must succeed, and returns the reply.
fn transact(server: &Server, operations: &str) -> String {
    let params = serde_json::from_str(&format!(r#"["d",{operations}]"#)).unwrap();
    let reply = server.client().unwrap().call("transact", params);
    let reply = reply.unwrap().to_string();
    assert!(!reply.contains("\"error\""), "{reply}");
    reply
}

/// Returns the rows that a `select` operation finds, sorted by their text.
fn select(version: &Version, operation: &str) -> Vec<String> {
    sorted_rows(run(version, operation).4.as_bytes())
}

/// Returns the rows in the reply to one `select` operation, sorted by their text.
fn sorted_rows(reply: &[u8]) -> Vec<String> {
    let document = Document::parse(reply).unwrap();
    let rows = document.root().element(0).unwrap().member("rows").unwrap();
    let mut rows: Vec<String> = rows.elements().map(|row| row.canonical()).collect();
    rows.sort();
    rows
}

/// Compares the rows in a file with the replies of `query`, which runs a `select` in an Open vSwitch program.
fn assert_same_rows(path: &Path, query: impl Fn(&str) -> String) {
    let file = DatabaseFile::open(path).unwrap();
    for operation in SELECTS {
        let rows = select(file.version(), operation);
        assert!(!rows.is_empty());
        assert_eq!(rows, sorted_rows(query(operation).as_bytes()));
    }
}

/// Returns a function that queries a copy of the file with `ovsdb-tool`, as the file itself may be locked.
fn query_tool(path: &Path) -> impl Fn(&str) -> String {
    let copy = path.with_extension("copy");
    std::fs::copy(path, &copy).unwrap();
    move |operation| {
        ovsdb_tool(&[
            "query",
            copy.to_str().unwrap(),
            &format!(r#"["d",{operation}]"#),
        ])
    }
}

const CHANGES: [&str; 5] = [
    r#"{"op":"mutate","table":"t","where":[["n","<",4]],
        "mutations":[["set","insert",["set",["x","y"]]],["map","insert",["map",[["new","1"]]]]]}"#,
    r#"{"op":"mutate","table":"t","where":[["n","<",2]],
        "mutations":[["set","delete","s0"],["map","delete",["set",["k"]]]]}"#,
    r#"{"op":"update","table":"t","where":[["n","==",5]],
        "row":{"map":["map",[["k","changed"],["z","z"]]],"set":["set",[]],"n":55}}"#,
    r#"{"op":"delete","table":"t","where":[["n","==",6]]}"#,
    r#"{"op":"update","table":"t","where":[["n","==",7]],"row":{"refs":["set",[]],"seen":3}}"#,
];

fn insert(n: u32) -> String {
    format!(
        r#"{{"op":"insert","table":"u","row":{{"n":{n}}},"uuid-name":"u"}},
           {{"op":"insert","table":"t","row":{{"n":{n},"seen":1,"refs":["named-uuid","u"],
             "set":["set",["s{n}","ü\"\\"]],"map":["map",[["k","{n}"],["l",""]]]}}}}"#
    )
}

#[test]
fn ovsdb_server_and_tool_read_written_file() {
    for policy in POLICIES {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let name = path.to_str().unwrap();
        let file = DatabaseFile::create(&path, schema()).unwrap();
        let mut writer = Writer::start(file, options(policy));
        (0..10).for_each(|n| {
            writer.propose(&insert(n));
        });
        CHANGES.iter().for_each(|change| {
            writer.propose(change);
        });
        writer.propose(&format!(
            r#"{},{{"op":"comment","comment":"the last one"}}"#,
            insert(10)
        ));
        writer.log.close().unwrap();
        let expected = persistent_data(&writer.head);
        drop(writer);
        assert_eq!(ovsdb_tool(&["db-version", name]).trim(), "1.0.0");
        assert_eq!(ovsdb_tool(&["db-name", name]).trim(), "d");
        assert_same_rows(&path, query_tool(&path));
        let log = ovsdb_tool(&["show-log", "-mm", name]);
        assert!(
            log.contains("record 16:") && log.contains("the last one"),
            "{log}"
        );
        assert_eq!(data_in_file(&path), expected);
        let server = ovsdb_server(&path, &[]).unwrap();
        let rows = transact(&server, SELECTS[0]);
        assert_eq!(rows.matches("\"n\":").count(), 10, "{rows}");
    }
}

#[test]
fn files_of_ovsdb_server_are_read_and_extended() {
    for args in [&[][..], &["--disable-file-column-diff"]] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let name = path.to_str().unwrap();
        let schema_file = dir.path().join("schema");
        std::fs::write(&schema_file, SCHEMA).unwrap();
        ovsdb_tool(&["create", name, schema_file.to_str().unwrap()]);
        let new_file = dir.path().join("new.db");
        drop(DatabaseFile::create(&new_file, schema()).unwrap());
        let length = |path: &Path| std::fs::metadata(path).unwrap().len();
        assert_eq!(
            length(&new_file),
            length(&path),
            "only the order of the JSON members differs"
        );

        let server = ovsdb_server(&path, args).unwrap();
        for n in 0..10 {
            transact(&server, &insert(n));
        }
        for change in CHANGES {
            transact(&server, change);
        }
        // The file is locked by ovsdb-server.
        let error = DatabaseFile::open(&path).unwrap_err();
        assert!(
            matches!(error, OpenError::Log(LogError::Locked { .. })),
            "{error}"
        );
        let replies = SELECTS.map(|operation| transact(&server, operation));
        drop(server);
        assert_same_rows(&path, |operation| {
            let i = SELECTS
                .iter()
                .position(|other| *other == operation)
                .unwrap();
            replies[i].clone()
        });

        let mut writer = Writer::start(
            DatabaseFile::open(&path).unwrap(),
            options(SyncPolicy::Always),
        );
        writer.propose(&insert(20));
        writer.propose(&CHANGES[0].replace("<", ">"));
        writer.wait_for(2);
        // ovsdb-server cannot open the file while this process has locked it.
        let refusal = format!("{:#}", ovsdb_server(&path, &[]).unwrap_err());
        assert!(
            refusal.contains("exit status: 1") && refusal.contains("lock"),
            "{refusal}"
        );
        writer.log.close().unwrap();
        drop(writer);
        assert_same_rows(&path, query_tool(&path));
        let server = ovsdb_server(&path, args).unwrap();
        transact(&server, &insert(30));
        drop(server);
        let rows = select(DatabaseFile::open(&path).unwrap().version(), SELECTS[0]);
        assert_eq!(rows.len(), 11);
        ovsdb_tool(&["compact", name]);
        assert_eq!(
            select(DatabaseFile::open(&path).unwrap().version(), SELECTS[0]),
            rows
        );
    }
}
