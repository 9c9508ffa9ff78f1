//! Invalid headers and records get the errors of `ovsdb-tool`.

use ovsdb_fixtures::raft::files::{header, parse_header, parse_record, write_texts};
use ovsdb_raft::file::LogStart;
use proptest::prelude::*;
use proptest::test_runner::FileFailurePersistence;

use super::ovsdb_tool::rejection;

const ID: &str = "0a0b0c0d-0000-4000-8000-000000000001";
const ID2: &str = "0a0b0c0d-0000-4000-8000-000000000002";
const NIL: &str = "00000000-0000-0000-0000-000000000000";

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
    #![proptest_config(ProptestConfig {
        cases: 300,
        failure_persistence: Some(Box::new(FileFailurePersistence::WithSource("regressions"))),
        ..ProptestConfig::default()
    })]
    #[test]
    fn record_syntax_matches_check_cluster(text in anything()) {
        let mut first = Vec::new();
        header(7, &[1]).write(&mut first);
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        write_texts(&path, &[std::str::from_utf8(&first).unwrap(), &text]);
        let words = rejection(&path).unwrap_or_default();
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

/// Checks that `ovsdb-tool` rejects such a file with the same error.
fn same_words(texts: &[&str], error: &str) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    write_texts(&path, texts);
    let words = rejection(&path).expect(error);
    assert!(words.ends_with(error), "{texts:?}: {error}\n{words}");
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
            header(7, &[1]).write(&mut first);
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
