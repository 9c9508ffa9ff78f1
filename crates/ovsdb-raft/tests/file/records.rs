//! Headers and records read back as written, and invalid ones get the errors of `ovsdb-tool`.

use bytes::Bytes;
use ovsdb_raft::entry::{Entry, Payload, Servers};
use ovsdb_raft::file::{
    Header, Identity, LogStart, Record, RecordBody, Snapshot, SnapshotMeta, header::write_snapshot,
};
use proptest::prelude::*;
use uuid::Uuid;

use super::support::{parse_header, parse_record, run, text, write_texts};

const ID: &str = "0a0b0c0d-0000-4000-8000-000000000001";
const ID2: &str = "0a0b0c0d-0000-4000-8000-000000000002";
const NIL: &str = "00000000-0000-0000-0000-000000000000";

fn id() -> impl Strategy<Value = Uuid> {
    any::<u128>()
        .prop_filter("nil", |n| *n != 0)
        .prop_map(Uuid::from_u128)
}

fn address() -> impl Strategy<Value = String> {
    (any::<std::net::SocketAddr>(), any::<bool>())
        .prop_map(|(address, ssl)| format!("{}:{address}", if ssl { "ssl" } else { "tcp" }))
}

fn servers() -> impl Strategy<Value = Servers> {
    proptest::collection::btree_map(id(), address(), 1..4)
}

fn json() -> impl Strategy<Value = Bytes> {
    prop_oneof![
        Just(r#"[null,{"t":{}}]"#),
        Just(r#"[{"name":"d"},null]"#),
        Just(r#"{"not":"an array"}"#),
        Just(r#"[ "\u00e9\n", 1e3 , [] ]"#),
    ]
    .prop_map(Bytes::from)
}

fn payload() -> impl Strategy<Value = Payload> {
    prop_oneof![
        Just(Payload::Empty),
        (id(), json()).prop_map(|(eid, data)| Payload::Data { eid, data }),
        servers().prop_map(Payload::Servers),
        (1..=u64::MAX).prop_map(Payload::ElectionTimer),
    ]
}

fn body() -> impl Strategy<Value = RecordBody> {
    prop_oneof![
        (any::<u64>(), 1..=u64::MAX, payload()).prop_map(|(term, index, payload)| {
            RecordBody::Entry(Entry {
                term,
                index,
                payload,
            })
        }),
        any::<u64>().prop_map(RecordBody::Term),
        (any::<u64>(), id()).prop_map(|(term, server)| RecordBody::Vote { term, server }),
        (any::<u64>(), id()).prop_map(|(term, server)| RecordBody::Leader { term, server }),
        (1..=u64::MAX).prop_map(RecordBody::CommitIndex),
        "\\PC{0,20}".prop_map(RecordBody::Note),
    ]
}

fn header() -> impl Strategy<Value = Header> {
    let identity = (id(), id(), "\\PC{1,10}", address(), any::<bool>());
    let meta = (
        1..=u64::MAX,
        any::<u64>(),
        id(),
        servers(),
        proptest::option::of(1..=u64::MAX),
    );
    let remotes = proptest::collection::btree_set(address(), 1..4);
    (identity, meta, json(), remotes, any::<bool>()).prop_map(
        |((server_id, cluster_id, name, local_address, known), meta, data, remotes, joining)| {
            let (index, term, eid, servers, election_timer) = meta;
            let mut remote_addresses: Vec<String> = remotes.into_iter().collect();
            remote_addresses.retain(|address| *address != local_address);
            let joining = joining && !remote_addresses.is_empty();
            let identity = Identity {
                server_id,
                cluster_id: (known || !joining).then_some(cluster_id),
                name,
                local_address,
            };
            let meta = SnapshotMeta {
                index,
                term,
                eid,
                servers,
                election_timer,
            };
            let origin = if joining {
                LogStart::Joining { remote_addresses }
            } else {
                LogStart::Snapshot(Snapshot { meta, data })
            };
            Header { identity, origin }
        },
    )
}

proptest! {
    #[test]
    fn written_record_reads_back(body in body(), comment in proptest::option::of("\\PC{1,10}")) {
        let record = Record { body, comment };
        let mut out = Vec::new();
        record.write(&mut out);
        prop_assert!(!out.contains(&b'\n'));
        prop_assert_eq!(parse_record(&out), Ok(record));
    }

    #[test]
    fn written_header_reads_back(header in header()) {
        let mut out = Vec::new();
        header.write(&mut out);
        prop_assert_eq!(parse_header(&out), Ok(header.clone()));
        if let LogStart::Snapshot(Snapshot { meta, data }) = &header.origin {
            let mut again = Vec::new();
            write_snapshot(&mut again, &header.identity, meta, |out| out.extend_from_slice(data));
            prop_assert_eq!(again, out);
        }
    }
}

/// Returns objects with the names of real members and all sorts of values.
fn anything() -> impl Strategy<Value = String> {
    let name = prop_oneof![
        Just("comment"),
        Just("term"),
        Just("index"),
        Just("servers"),
        Just("election_timer"),
        Just("data"),
        Just("eid"),
        Just("vote"),
        Just("leader"),
        Just("commit_index"),
        Just("note"),
        Just("other"),
    ];
    let value = prop_oneof![
        3 => Just("3".to_owned()),
        3 => Just(format!("\"{ID}\"")),
        2 => Just(format!(r#"{{"{ID}":"tcp:1.2.3.4:5"}}"#)),
        2 => Just("[null,null]".to_owned()),
        1 => prop_oneof![
            Just("0"), Just("-1"), Just("1.0"), Just("1.5"), Just("1e300"), Just("null"), Just("true"), Just("{}"),
            Just("[]"), Just("\"\""), Just("\"left\""), Just("\"\\u0041\""), Just("\"00000000-0000-0000-0000-000000000000\""),
            Just("\"0A0B0C0D-0000-4000-8000-000000000001\""), Just("\"0a0b0c0d000040008000000000000001\""),
            Just(r#"{"x":1}"#), Just("18446744073709551615"),
        ].prop_map(str::to_owned),
    ];
    proptest::collection::btree_map(name, value, 0..5).prop_map(|members| {
        let members: Vec<String> = members
            .into_iter()
            .map(|(name, value)| format!("\"{name}\":{value}"))
            .collect();
        format!("{{{}}}", members.join(","))
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]
    #[test]
    fn record_syntax_matches_check_cluster(text in anything()) {
        let mut first = Vec::new();
        super::support::header(7, &[1]).write(&mut first);
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        write_texts(&path, &[std::str::from_utf8(&first).unwrap(), &text]);
        let (_, words) = run("ovsdb-tool", &["check-cluster", path.to_str().unwrap()]);
        let parsed = words.contains("Parsing raft log record failed")
            || words.contains("server address") || words.contains("at least one server") || words.contains("not a UUID");
        match parse_record(&text) {
            Ok(record) => {
                prop_assert!(!parsed, "{}", words);
                let mut out = Vec::new();
                record.write(&mut out);
                prop_assert_eq!(parse_record(&out), Ok(record));
            }
            Err(error) => {
                let ours_alone = error.contains("An entry can carry only one");
                // If there are several unknown members, either program may report another one.
                let unknown = "present but not allowed here.";
                let both = |what: &str| error.contains(what) && words.contains(what);
                prop_assert!(
                    words.ends_with(&error) || both(unknown) || (ours_alone && !parsed),
                    "{} {}",
                    error,
                    words
                );
            }
        }
    }
}

#[test]
fn numbers_from_2_to_the_63rd_are_written_as_negative() {
    let record = parse_record(r#"{"term":-1}"#).unwrap();
    assert_eq!(record.body, RecordBody::Term(u64::MAX));
    let mut out = Vec::new();
    Record::from(RecordBody::CommitIndex(1 << 63)).write(&mut out);
    assert_eq!(out, br#"{"commit_index":-9223372036854775808}"#);
}

#[test]
fn zero_counts_as_missing() {
    assert_eq!(
        parse_record(r#"{"term":3,"index":0,"commit_index":0}"#)
            .unwrap()
            .body,
        RecordBody::Term(3)
    );
    let entry = parse_record(r#"{"term":3,"index":7,"election_timer":0}"#).unwrap();
    assert!(matches!(
        entry.body,
        RecordBody::Entry(Entry {
            payload: Payload::Empty,
            ..
        })
    ));
    assert_eq!(
        parse_record(r#"{"term":3,"comment":""}"#).unwrap().comment,
        None
    );
}

/// Checks that `ovsdb-tool` rejects such a file with the same error.
fn same_words(texts: &[&str], error: &str) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    write_texts(&path, texts);
    let (accepted, words) = run("ovsdb-tool", &["check-cluster", text(&path)]);
    assert!(
        !accepted && words.ends_with(error),
        "{texts:?}: {error}\n{words}"
    );
}

#[test]
fn invalid_record_gets_error_of_ovsdb_tool() {
    let servers = format!(r#"{{"{ID}":"tcp:1.2.3.4:5"}}"#);
    for (text, why) in [
        (r#"[]"#.to_owned(), "Object expected."),
        (r#"{}"#.to_owned(), "Required 'term' member is missing."),
        (
            r#"{"term":"1"}"#.to_owned(),
            "Type mismatch for member 'term'.",
        ),
        (
            r#"{"term":1.5}"#.to_owned(),
            "Type mismatch for member 'term'.",
        ),
        (
            r#"{"term":1,"what":2}"#.to_owned(),
            "Member 'what' is present but not allowed here.",
        ),
        (
            r#"{"note":"left","term":1}"#.to_owned(),
            "Member 'term' is present but not allowed here.",
        ),
        (
            r#"{"commit_index":4,"term":1}"#.to_owned(),
            "Member 'term' is present but not allowed here.",
        ),
        (
            format!(r#"{{"term":1,"vote":"{NIL}"}}"#),
            "record votes for all-zeros SID",
        ),
        (
            format!(r#"{{"term":1,"leader":"{NIL}"}}"#),
            "record says leader is all-zeros SID",
        ),
        (
            r#"{"term":1,"vote":"x"}"#.to_owned(),
            "vote is not a valid UUID",
        ),
        (
            format!(r#"{{"term":1,"vote":"{ID}","leader":"{ID}"}}"#),
            "Member 'vote' is present but not allowed here.",
        ),
        (
            format!(r#"{{"term":1,"vote":"{ID}","index":3}}"#),
            "Member 'index' is present but not allowed here.",
        ),
        (
            r#"{"term":1,"index":3,"data":[]}"#.to_owned(),
            "Required 'eid' member is missing.",
        ),
        (
            r#"{"term":1,"index":3,"data":null}"#.to_owned(),
            "Type mismatch for member 'data'.",
        ),
        (
            format!(r#"{{"term":1,"index":3,"eid":"{ID}"}}"#),
            "Member 'eid' is present but not allowed here.",
        ),
        (
            format!(r#"{{"term":1,"servers":{servers}}}"#),
            "Member 'servers' is present but not allowed here.",
        ),
        (
            r#"{"term":1,"index":3,"servers":{}}"#.to_owned(),
            "must have at least one server",
        ),
        (
            r#"{"term":1,"index":3,"servers":{"x":"tcp:1.2.3.4:5"}}"#.to_owned(),
            "x is not a UUID",
        ),
        (
            format!(r#"{{"term":1,"index":3,"servers":{{"{ID}":7}}}}"#),
            "server address is not string",
        ),
        (
            format!(r#"{{"term":1,"index":3,"servers":{{"{ID}":"udp:x"}}}}"#),
            "udp:x: expected \"tcp\" or \"ssl\" address",
        ),
        (
            format!(r#"{{"term":1,"index":3,"servers":{{"{ID}":"tcp:1.2.3.4"}}}}"#),
            "tcp:1.2.3.4: syntax error in address",
        ),
        (
            format!(r#"{{"term":1,"index":3,"servers":{servers},"election_timer":5}}"#),
            "An entry can carry only one of data, servers and election_timer.",
        ),
        (
            format!(r#"{{"term":1,"index":3,"servers":{servers},"data":[],"eid":"{ID}"}}"#),
            "An entry can carry only one of data, servers and election_timer.",
        ),
        (
            r#"{"term":1,"comment":1}"#.to_owned(),
            "Type mismatch for member 'comment'.",
        ),
    ] {
        let error = parse_record(&text).unwrap_err();
        assert!(error.ends_with(why), "{text}: {error}");
        // `ovsdb-tool` accepts an entry with several payloads, though `ovsdb-server` never writes one. It reports a
        // record that is no object as an error of the file.
        if !why.starts_with("An entry can carry only one") && text != "[]" {
            let mut first = Vec::new();
            super::support::header(7, &[1]).write(&mut first);
            same_words(&[std::str::from_utf8(&first).unwrap(), &text], &error);
        }
    }
}

#[test]
fn invalid_header_gets_error_of_ovsdb_tool() {
    let base = format!(
        r#""server_id":"{ID}","name":"d","local_address":"tcp:1.2.3.4:5","cluster_id":"{ID2}""#
    );
    let snapshot = format!(
        r#""prev_servers":{{"{ID}":"tcp:1.2.3.4:5"}},"prev_index":1,"prev_term":1,"prev_eid":"{ID}","prev_data":[]"#
    );
    assert!(parse_header(format!("{{{base},{snapshot}}}")).is_ok());
    let joining = format!(
        r#"{{{base},"remote_addresses":["tcp:1.2.3.4:6","tcp:1.2.3.4:5","tcp:1.2.3.4:6"]}}"#
    );
    assert_eq!(
        parse_header(joining).unwrap().origin,
        LogStart::Joining {
            remote_addresses: vec!["tcp:1.2.3.4:6".to_owned()]
        }
    );
    let without = |name: &str| {
        let all = format!("{base},{snapshot}");
        let at = all.find(&format!("\"{name}\"")).unwrap();
        let (left, right) = all.split_at(at);
        format!("{{{left}\"not_{name}\"{}}}", &right[name.len() + 2..])
    };
    for name in [
        "server_id",
        "name",
        "local_address",
        "cluster_id",
        "prev_servers",
        "prev_index",
        "prev_term",
        "prev_eid",
        "prev_data",
    ] {
        let error = parse_header(without(name)).unwrap_err();
        assert!(
            error.ends_with(&format!("Required '{name}' member is missing.")),
            "{name}: {error}"
        );
        if name != "prev_index" {
            same_words(&[&without(name)], &error);
        }
    }
    for (text, why) in [
        (
            format!(r#"{{{base},"remote_addresses":[]}}"#),
            "at least one remote address is required",
        ),
        (
            format!(r#"{{{base},"remote_addresses":["tcp:1.2.3.4:5"]}}"#),
            "at least one remote address (other than the local address) is required",
        ),
        (
            format!(r#"{{{base},"remote_addresses":[7]}}"#),
            "server address is not string",
        ),
        (
            format!(r#"{{{base},"remote_addresses":["tcp:1.2.3.4:6"],"prev_index":1}}"#),
            "Member 'prev_index' is present but not allowed here.",
        ),
        (
            format!("{{{}}}", format!("{base},{snapshot}").replace(ID2, NIL)),
            "all-zero UUID is not valid cluster ID",
        ),
        (
            format!(
                "{{{}}}",
                format!("{base},{snapshot}").replace("\"prev_index\":1", "\"prev_index\":0")
            ),
            "prev_index must not be 0.",
        ),
    ] {
        let error = parse_header(&text).unwrap_err();
        assert!(error.ends_with(why), "{text}: {error}");
        // `ovsdb-tool` accepts a nil cluster ID and an index of 0, though it never writes them.
        if !why.starts_with("all-zero") && !why.starts_with("prev_index") {
            same_words(&[&text], &error);
        }
    }
}
