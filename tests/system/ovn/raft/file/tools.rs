//! Compares new files with those of Debian's `ovsdb-tool`, and lets each program read the other's files.

use std::path::Path;
use std::sync::Arc;

use ovsdb::json::Document;
use ovsdb_engine::Version;
use ovsdb_engine::record::{self, Strictness};
use ovsdb_file::{Disk, Lock, Options};
use ovsdb_fixtures::raft::files::{SCHEMA, read_all, replay, schema, uuid};
use ovsdb_fixtures::raft::replay::dump_data;
use ovsdb_fixtures::raft::transport::reserve;
use ovsdb_raft::file::{
    Address, ClusterFile, FileMembership, Header, Identity, LogStart, NewClusterSpec, NewLogFile,
    Position, TermRecord, same_address,
};

use super::ovsdb_tool::{check_cluster_except, dump_standalone, ovsdb_tool, text};
use crate::ovn::raft::ovs_cluster::{LONG_TIMER, exit, insert, raft_address, serve, settle};

const CREATED: &str = "created by a test";

fn version(rows: u32) -> Version {
    let mut version = Version::empty(schema());
    for n in 0..rows {
        let change = format!(
            r#"{{"t":{{"{}":{{"n":{n},"s":"a \"row\""}}}}}}"#,
            uuid(n.into())
        );
        let change = Document::parse(change).unwrap();
        version = record::apply(
            &version,
            change.root(),
            Strictness::Exact,
            &mut uuid::Uuid::new_v4,
        )
        .unwrap()
        .0;
    }
    version
}

fn new_cluster_file(address: &str, timer: Option<u64>, rows: u32) -> NewLogFile {
    let spec = NewClusterSpec {
        start_after: Position::default(),
        server_id: uuid::Uuid::new_v4(),
        cluster_id: uuid::Uuid::new_v4(),
        eid: uuid::Uuid::new_v4(),
        local_address: address.to_owned(),
        election_timer: timer,
        date: 1_700_000_000_000,
        comment: Some(CREATED.to_owned()),
    };
    NewLogFile::new_cluster(spec, &version(rows)).unwrap()
}

fn create_cluster(path: &Path, address: &str, timer: Option<u64>, rows: u32) -> NewLogFile {
    let new_file = new_cluster_file(address, timer, rows);
    let lock = Lock::acquire(path).unwrap();
    let file = ClusterFile::create(Arc::new(Disk), lock, &new_file).unwrap();
    assert_eq!(file.replayed().membership(), FileMembership::Member);
    new_file
}

fn canonical(header: &Header) -> String {
    let mut out = Vec::new();
    header.write(&mut out);
    Document::parse(out).unwrap().root().canonical()
}

fn first_record(path: &Path) -> String {
    let file = std::fs::read_to_string(path).unwrap();
    Document::parse(file.lines().nth(1).unwrap())
        .unwrap()
        .root()
        .canonical()
}

/// Creates a cluster from the same standalone file with both programs.
#[test]
fn new_cluster_file_equals_that_of_ovsdb_tool() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    std::fs::write(at("schema"), SCHEMA).unwrap();
    ovsdb_tool(&["create", text(&at("a.db")), text(&at("schema"))]);
    let insert = r#"["d",{"op":"insert","table":"t","row":{"n":7,"s":"x"}},{"op":"insert","table":"t","row":{}}]"#;
    ovsdb_tool(&["transact", text(&at("a.db")), insert]);
    for timer in [None, Some(5000_u64)] {
        let path = at(&format!("{timer:?}.db"));
        let option = format!("--election-timer={}", timer.unwrap_or(1000));
        let mut args = vec![
            "create-cluster",
            text(&path),
            text(&at("a.db")),
            "tcp:[127.0.0.1]:6647",
        ]
        .into_iter()
        .map(str::to_owned)
        .collect::<Vec<_>>();
        if timer.is_some() {
            args.insert(0, option);
        }
        ovsdb_tool(&args.iter().map(String::as_str).collect::<Vec<_>>());
        let (header, records) = read_all(&path);
        assert_eq!(canonical(&header), first_record(&path));
        let state = replay(&path).unwrap();
        assert_eq!(dump_data(&state), dump_standalone(&at("a.db")));
        assert_eq!(state.membership(), FileMembership::Member);

        // The same data, IDs and date result in an identical file here.
        let LogStart::Snapshot(snapshot) = &header.origin else {
            panic!("{header:?}");
        };
        let data = Document::parse(&snapshot.data).unwrap();
        let change = data.root().element(1).unwrap();
        let version = record::apply(
            &Version::empty(schema()),
            change,
            Strictness::Exact,
            &mut uuid::Uuid::new_v4,
        )
        .unwrap()
        .0;
        let spec = NewClusterSpec {
            start_after: Position::default(),
            server_id: header.identity.server_id,
            cluster_id: header.identity.cluster_id.unwrap(),
            eid: snapshot.meta.eid,
            local_address: header.identity.local_address.clone(),
            election_timer: timer,
            date: change
                .member("_date")
                .unwrap()
                .integer()
                .unwrap()
                .cast_unsigned(),
            comment: change
                .member("_comment")
                .unwrap()
                .string()
                .map(String::from),
        };
        let actual = NewLogFile::new_cluster(spec, &version).unwrap();
        assert_eq!(canonical(&actual.header), first_record(&path));
        assert_eq!(actual.records, records);
    }
}

#[test]
fn clusters_have_no_ephemeral_columns() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    let ephemeral = SCHEMA.replace(
        r#""s":{"type":"string"}"#,
        r#""s":{"type":"string","ephemeral":true}"#,
    );
    assert_ne!(ephemeral, SCHEMA);
    std::fs::write(at("schema"), &ephemeral).unwrap();
    ovsdb_tool(&["create", text(&at("a.db")), text(&at("schema"))]);
    ovsdb_tool(&[
        "create-cluster",
        text(&at("b.db")),
        text(&at("a.db")),
        "tcp:127.0.0.1:1",
    ]);
    let (from_tool, _) = read_all(&at("b.db"));
    let LogStart::Snapshot(from_tool) = from_tool.origin else {
        panic!("{from_tool:?}");
    };
    let mut actual = Vec::new();
    let schema = ovsdb::Schema::from_text(ephemeral.as_bytes()).unwrap();
    ovsdb_raft::file::create::write_data(&mut actual, &Version::empty(Arc::new(schema)), 0, None);
    let schema = |data: &[u8]| {
        let data = Document::parse(data).unwrap();
        data.root().element(0).unwrap().canonical()
    };
    assert_eq!(schema(&actual), schema(&from_tool.data));
}

#[test]
fn ovsdb_tool_reads_new_cluster_file() {
    let dir = tempfile::tempdir().unwrap();
    for (n, (address, timer)) in [
        ("tcp:127.0.0.1:6647", None),
        ("ssl:[fe80::1]:6648", Some(20_000)),
    ]
    .into_iter()
    .enumerate()
    {
        let path = dir.path().join(format!("{n}.db"));
        let created = create_cluster(&path, address, timer, 3);
        let tool = |command: &str| ovsdb_tool(&[command, text(&path)]);
        let identity = &created.header.identity;
        assert_eq!(tool("db-sid"), identity.server_id.to_string());
        assert_eq!(tool("db-cid"), identity.cluster_id.unwrap().to_string());
        assert_eq!(tool("db-local-address"), address);
        assert_eq!(tool("db-name"), "d");
        let log = ovsdb_tool(&["-m", "show-log", text(&path)]);
        assert!(log.contains(CREATED), "{log}");
        let standalone = dir.path().join(format!("{n}.standalone"));
        ovsdb_tool(&["cluster-to-standalone", text(&standalone), text(&path)]);
        assert_eq!(
            dump_standalone(&standalone),
            dump_data(&replay(&path).unwrap())
        );
        // Of a file without a term, the tool reports that there is nothing to check.
        check_cluster_except(&path, &["all logs are empty"]);
    }
}

#[test]
fn ovsdb_server_runs_on_new_and_joining_files() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    let (first, second) = (raft_address("127.0.0.1"), raft_address("127.0.0.1"));
    let created = create_cluster(&at("a.db"), &first, Some(LONG_TIMER), 5);
    let mut a = serve(&at("a.db"));
    insert(&a, 100..103);

    let identity = Identity {
        server_id: uuid::Uuid::new_v4(),
        cluster_id: None,
        name: "d".to_owned(),
        local_address: second.clone(),
    };
    let joining = NewLogFile::joining(identity.clone(), vec![second.clone(), first]).unwrap();
    let lock = Lock::acquire(&at("b.db")).unwrap();
    let file = ClusterFile::create(Arc::new(Disk), lock, &joining).unwrap();
    assert_eq!(file.replayed().membership(), FileMembership::Joining);
    // Terms that the server saved while ovn-ic-db used the file do not disturb `ovsdb-server`.
    let (store, _) = file.start(Options::default()).unwrap();
    store.save(TermRecord::Term(1), Box::new(|_| {})).unwrap();
    store.close().unwrap();
    assert_eq!(replay(&at("b.db")).unwrap().term, 1);
    drop(store);
    assert_eq!(
        ovsdb_tool(&["db-sid", text(&at("b.db"))]),
        identity.server_id.to_string()
    );
    assert_eq!(ovsdb_tool(&["db-local-address", text(&at("b.db"))]), second);
    let mut b = serve(&at("b.db"));
    settle([&a, &b]);
    insert(&b, 103..105);
    settle([&a, &b]);
    exit(&mut a);
    exit(&mut b);

    let (a, b) = (replay(&at("a.db")).unwrap(), replay(&at("b.db")).unwrap());
    assert_eq!(
        b.header.identity.cluster_id,
        created.header.identity.cluster_id
    );
    assert_eq!(
        (a.membership(), b.membership()),
        (FileMembership::Member, FileMembership::Member)
    );
    assert_eq!(
        (a.election_timer(), b.election_timer()),
        (LONG_TIMER, LONG_TIMER)
    );
    assert_eq!(dump_data(&a), dump_data(&b));
    assert_eq!(dump_data(&a).matches("\"s\":").count(), 10 + 1);
}

#[test]
fn ovsdb_server_accepts_all_address_formats() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = ["127.0.0.13", "[127.0.0.13]", "[::1]"];
    for (n, host) in hosts.into_iter().enumerate() {
        let ip = host.trim_matches(['[', ']']);
        // Not every machine has IPv6.
        if std::net::TcpListener::bind((ip, 0)).is_err() {
            continue;
        }
        let address = format!("tcp:{host}:{}", reserve(ip).port());
        let path = dir.path().join(format!("{n}.db"));
        create_cluster(&path, &address, None, 1);
        let mut server = serve(&path);
        insert(&server, 1..3);
        exit(&mut server);
        let state = replay(&path).unwrap();
        assert_eq!(state.header.identity.local_address, address);
        let parsed: Address = address.parse().unwrap();
        assert!(same_address(&parsed.to_string(), &address));
        assert_eq!(dump_data(&state).matches("\"s\":\"").count(), 3);
    }
}

#[test]
fn cluster_file_replaces_standalone_file() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    std::fs::write(at("schema"), SCHEMA).unwrap();
    ovsdb_tool(&["create", text(&at("a.db")), text(&at("schema"))]);
    let lock = Lock::acquire(&at("a.db")).unwrap();
    let created = new_cluster_file("tcp:127.0.0.1:6647", None, 4);
    let file = ClusterFile::replace(Arc::new(Disk), lock, &created).unwrap();
    assert_eq!(file.replayed().header, created.header);
    let (store, snapshot) = file.start(Options::default()).unwrap();
    assert_eq!(snapshot.unwrap().meta.index, 1);
    drop(store);
    let sid = ovsdb_tool(&["db-sid", text(&at("a.db"))]);
    assert_eq!(sid, created.header.identity.server_id.to_string());
}

#[test]
fn joining_file_equals_that_of_ovsdb_tool() {
    let dir = tempfile::tempdir().unwrap();
    for (n, cid) in [None, Some(uuid(5).to_string())].into_iter().enumerate() {
        let path = dir.path().join(format!("{n}.db"));
        let option = cid.as_ref().map(|cid| format!("--cid={cid}"));
        let rest = [
            "join-cluster",
            text(&path),
            "d",
            "tcp:127.0.0.2:6647",
            "tcp:127.0.0.1:6647",
            "tcp:[::1]:6647",
        ];
        let args: Vec<&str> = option.as_deref().into_iter().chain(rest).collect();
        ovsdb_tool(&args);
        let state = replay(&path).unwrap();
        assert_eq!(state.membership(), FileMembership::Joining);
        assert_eq!(
            state.header.identity.cluster_id.map(|id| id.to_string()),
            cid
        );
        assert_eq!(
            ovsdb_tool(&["db-sid", text(&path)]),
            state.header.identity.server_id.to_string()
        );
        assert_eq!(canonical(&state.header), first_record(&path));
        let LogStart::Joining { remote_addresses } = state.header.origin.clone() else {
            panic!("{state:?}");
        };
        let actual = NewLogFile::joining(state.header.identity.clone(), remote_addresses).unwrap();
        assert_eq!(actual.header, state.header);
    }
}
