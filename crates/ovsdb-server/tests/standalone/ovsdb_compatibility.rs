//! File compatibility with `ovsdb-server` and `ovsdb-tool`, including the file locks.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use ovsdb_file::{LogError, SyncPolicy};
use ovsdb_server::standalone::{DatabaseFile, OpenError};

use crate::failing_disk::FailingDisk;
use crate::writer::{
    SCHEMA, Writer, data_in_file, options, persistent_data, select, sorted_rows, wait_until,
};

const SELECTS: [&str; 2] = [
    r#"{"op":"select","table":"t","where":[],"columns":["_uuid","n","set","map","refs"]}"#,
    r#"{"op":"select","table":"u","where":[],"columns":["_uuid","n"]}"#,
];

/// Runs a program. Returns whether it succeeded, and its standard output or standard error.
fn run(program: &str, args: &[&str]) -> (bool, String) {
    let output = Command::new(program)
        .args(args)
        .output()
        .unwrap_or_else(|error| panic!("{program}: {error}"));
    let text = if output.status.success() {
        output.stdout
    } else {
        output.stderr
    };
    (
        output.status.success(),
        String::from_utf8_lossy(&text).into_owned(),
    )
}

/// Runs a program that must succeed, and returns its output.
fn run_ok(program: &str, args: &[&str]) -> String {
    let (success, text) = run(program, args);
    assert!(success, "{program} {args:?}: {text}");
    text
}

/// An `ovsdb-server` that has opened a file. Dropping it kills the process.
pub struct Server {
    child: Child,
    socket: PathBuf,
}

impl Server {
    fn command(path: &Path, args: &[&str]) -> (Command, PathBuf) {
        let dir = path.parent().unwrap();
        let socket = dir.join("socket");
        let mut command = Command::new("ovsdb-server");
        command
            .args(args)
            .arg(format!("--remote=punix:{}", socket.display()))
            .arg(format!("--unixctl={}", dir.join("ctl").display()))
            .arg(path)
            .env("OVS_RUNDIR", dir)
            .stderr(Stdio::piped());
        (command, socket)
    }

    pub fn start(path: &Path, args: &[&str]) -> Server {
        let (mut command, socket) = Server::command(path, args);
        let child = command.stderr(Stdio::null()).spawn().unwrap();
        let server = Server { child, socket };
        wait_until("the server accepts connections", || {
            std::os::unix::net::UnixStream::connect(&server.socket).is_ok()
        });
        server
    }

    fn transact(&self, operations: &str) -> String {
        let remote = format!("unix:{}", self.socket.display());
        let reply = run_ok(
            "ovsdb-client",
            &["transact", &remote, &format!(r#"["d",{operations}]"#)],
        );
        assert!(!reply.contains("\"error\""), "{reply}");
        reply
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = std::fs::remove_file(&self.socket);
    }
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
        run_ok(
            "ovsdb-tool",
            &[
                "query",
                copy.to_str().unwrap(),
                &format!(r#"["d",{operation}]"#),
            ],
        )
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
    for policy in crate::writer::POLICIES {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let name = path.to_str().unwrap();
        let mut writer = Writer::create(&FailingDisk::default(), &path, options(policy));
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
        assert_eq!(run_ok("ovsdb-tool", &["db-version", name]).trim(), "1.0.0");
        assert_eq!(run_ok("ovsdb-tool", &["db-name", name]).trim(), "d");
        assert_same_rows(&path, query_tool(&path));
        let log = run_ok("ovsdb-tool", &["show-log", "-mm", name]);
        assert!(
            log.contains("record 16:") && log.contains("the last one"),
            "{log}"
        );
        assert_eq!(data_in_file(&path), expected);
        let server = Server::start(&path, &[]);
        let rows = server.transact(SELECTS[0]);
        assert_eq!(rows.matches("\"n\":").count(), 10, "{rows}");
    }
}

#[test]
fn files_of_ovsdb_server_are_read_and_extended() {
    for args in [&[][..], &["--disable-file-column-diff"]] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let name = path.to_str().unwrap();
        let schema = dir.path().join("schema");
        std::fs::write(&schema, SCHEMA).unwrap();
        run_ok("ovsdb-tool", &["create", name, schema.to_str().unwrap()]);
        let new_file = dir.path().join("new.db");
        drop(DatabaseFile::create(&new_file, crate::writer::schema()).unwrap());
        let length = |path: &Path| std::fs::metadata(path).unwrap().len();
        assert_eq!(
            length(&new_file),
            length(&path),
            "only the order of the JSON members differs"
        );

        let server = Server::start(&path, args);
        for n in 0..10 {
            server.transact(&insert(n));
        }
        for change in CHANGES {
            server.transact(change);
        }
        // The file is locked by ovsdb-server.
        let error = DatabaseFile::open(&path).unwrap_err();
        assert!(
            matches!(error, OpenError::Log(LogError::Locked { .. })),
            "{error}"
        );
        let replies = SELECTS.map(|operation| server.transact(operation));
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
        let (mut command, _) = Server::command(&path, &[]);
        let output = command.output().unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && text.contains("lock"), "{text}");
        writer.log.close().unwrap();
        drop(writer);
        assert_same_rows(&path, query_tool(&path));
        let server = Server::start(&path, args);
        server.transact(&insert(30));
        drop(server);
        let rows = select(DatabaseFile::open(&path).unwrap().version(), SELECTS[0]);
        assert_eq!(rows.len(), 11);
        run_ok("ovsdb-tool", &["compact", name]);
        assert_eq!(
            select(DatabaseFile::open(&path).unwrap().version(), SELECTS[0]),
            rows
        );
    }
}
