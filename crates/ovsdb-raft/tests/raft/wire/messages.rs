//! Parsing and encoding of messages, compared with messages of `ovsdb-server`.

use bytes::Bytes;
use ovsdb::Uuid;
use ovsdb::json::Document;
use ovsdb_raft::entry::{Entry, Payload};
use ovsdb_raft::wire::message::*;
use ovsdb_raft::wire::{Body, Head, Message};

fn canonical(text: &[u8]) -> String {
    let document = Document::parse(text).expect("JSON");
    document.root().canonical()
}

fn parse(text: &str) -> Result<Message, String> {
    Message::parse(&Bytes::from(text.to_owned())).map_err(|error| error.to_string())
}

/// One message of each method, captured between members of an Open vSwitch 3.1 cluster.
const CAPTURED: &str = include_str!("captured.jsonl");

#[test]
fn captured_messages_round_trip() {
    let mut methods = std::collections::BTreeSet::new();
    for line in CAPTURED.lines() {
        let message = parse(line).unwrap_or_else(|error| panic!("{error}: {line}"));
        let encoded = message.frame().to_vec();
        assert_eq!(canonical(&encoded), canonical(line.as_bytes()));
        methods.insert(message.body.method());
    }
    assert_eq!(methods.len(), 14, "{methods:?}");
}

const FROM: &str = "\"from\":\"00000000-0000-4000-8000-000000000001\"";
const CLUSTER: &str = "\"cluster\":\"00000000-0000-4000-8000-00000000000c\"";
const TO: &str = "\"to\":\"00000000-0000-4000-8000-000000000002\"";

fn text(method: &str, members: &str) -> String {
    format!("{{\"id\":null,\"method\":\"{method}\",\"params\":[{{{members}}}]}}")
}

#[test]
fn missing_unknown_or_invalid_members_are_rejected() {
    let all = format!("{FROM},{CLUSTER},{TO}");
    let entry = |entry: &str| {
        let members = "\"term\":1,\"prev_log_index\":1,\"prev_log_term\":1,\"leader_commit\":1";
        text(
            "append_request",
            &format!("{all},{members},\"log\":[{entry}]"),
        )
    };
    for (text, error) in [
        (text("fly", &all), "unknown method"),
        (
            text("become_leader", &all),
            "required 'term' member is missing",
        ),
        (
            text("become_leader", &format!("{all},\"term\":1,\"x\":1")),
            "member 'x' is present but not allowed here",
        ),
        (
            text("become_leader", &format!("{all},\"term\":\"1\"")),
            "type mismatch for member 'term'",
        ),
        (
            text("become_leader", &format!("{all},\"term\":1.5")),
            "type mismatch for member 'term'",
        ),
        (
            text("become_leader", &format!("{FROM},{TO},\"term\":1")),
            "required 'cluster' member is missing",
        ),
        (
            text("become_leader", &format!("{FROM},{CLUSTER},\"term\":1")),
            "required 'to' member is missing",
        ),
        (
            text("become_leader", &format!("{CLUSTER},{TO},\"term\":1")),
            "required 'from' member is missing",
        ),
        (
            text(
                "hello_request",
                &format!("{FROM},\"address\":\"tcp:1.2.3.4:5\""),
            ),
            "required 'cluster' member is missing",
        ),
        (
            text(
                "add_server_request",
                "\"from\":\"x\",\"address\":\"tcp:1.2.3.4:5\"",
            ),
            "'from' is not a UUID",
        ),
        (
            text(
                "add_server_reply",
                &format!("{all},\"success\":true,\"remote_addresses\":[]"),
            ),
            "at least one remote address is required",
        ),
        (
            text(
                "execute_command_reply",
                &format!(
                    "{all},\"result\":\"00000000-0000-4000-8000-000000000002\",\"status\":\"fine\""
                ),
            ),
            "unknown 'status'",
        ),
        (entry("1"), "object expected"),
        (
            entry("{\"term\":1,\"data\":[]}"),
            "required 'eid' member is missing",
        ),
        (
            entry("{\"term\":1,\"eid\":\"00000000-0000-4000-8000-000000000002\"}"),
            "member 'eid' is present but not allowed here",
        ),
        (
            entry("{\"term\":1,\"servers\":{}}"),
            "must have at least one server",
        ),
        (
            entry("{\"term\":1,\"servers\":{\"x\":\"tcp:1.2.3.4:5\"}}"),
            "a server's id is not a UUID",
        ),
        (
            entry(
                "{\"term\":1,\"servers\":{\"00000000-0000-4000-8000-000000000002\":\"1.2.3.4\"}}",
            ),
            "1.2.3.4: expected \"tcp\" or \"ssl\" address",
        ),
        (
            "{\"id\":null,\"method\":\"become_leader\",\"params\":[]}".to_owned(),
            "one parameter expected",
        ),
        (
            "{\"id\":1,\"method\":\"become_leader\",\"params\":[{}]}".to_owned(),
            "expecting notification",
        ),
    ] {
        assert_eq!(parse(&text).map(|_| ()), Err(error.to_owned()), "{text}");
    }
}

#[test]
fn batch_is_encoded_once_for_all_peers() {
    let data = Bytes::from(format!("[null,{{\"x\":\"{}\"}}]", "y".repeat(100)));
    let entries = (1..=100).map(|index| Entry {
        term: 1,
        index,
        payload: Payload::Data {
            eid: Uuid::from_u128(index.into()),
            data: data.clone(),
        },
    });
    let log = EntryBatch::new(entries.collect());
    let frames = [2, 3].map(|to| {
        Message {
            head: Head {
                cluster: Some(Uuid::from_u128(9)),
                from: Uuid::from_u128(1),
                to: Some(Uuid::from_u128(to)),
                comment: None,
            },
            body: Body::AppendRequest(AppendRequest {
                term: 1,
                prev_log_index: 0,
                prev_log_term: 0,
                leader_commit: 0,
                log: log.clone(),
            }),
        }
        .frame()
    });
    assert_ne!(frames[0].chunks()[0], frames[1].chunks()[0]);
    assert_eq!(frames[0].chunks()[1].len(), log.text_len());
    assert_eq!(
        frames[0].chunks()[1].as_ptr(),
        frames[1].chunks()[1].as_ptr()
    );
}

#[test]
fn parsed_data_shares_memory_with_the_text() {
    let line = CAPTURED
        .lines()
        .find(|line| line.contains("install_snapshot_request"))
        .expect("a snapshot");
    let text = Bytes::from(line.to_owned());
    let Ok(Message {
        body: Body::InstallSnapshotRequest(request),
        ..
    }) = Message::parse(&text)
    else {
        panic!("invalid message");
    };
    let range = text.as_ptr_range();
    assert!(range.contains(&request.data.as_ptr()));
    assert!(request.data.starts_with(b"[{"));
}
