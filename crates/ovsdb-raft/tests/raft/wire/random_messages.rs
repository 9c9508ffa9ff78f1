//! Random messages read back as written, and damaged ones cause no panic.

use bytes::Bytes;
use ovsdb::Uuid;
use ovsdb_raft::entry::{Entry, Payload, Servers};
use ovsdb_raft::wire::message::*;
use ovsdb_raft::wire::{Body, Head, Message};
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;

fn uuid() -> impl Strategy<Value = Uuid> {
    any::<u128>().prop_map(Uuid::from_u128)
}

fn address() -> impl Strategy<Value = String> {
    prop_oneof![
        any::<std::net::SocketAddr>()
            .prop_filter("scope", |a| !a.to_string().contains('%'))
            .prop_map(|a| format!("tcp:{a}")),
        "ssl:\\[10\\.0\\.0\\.[1-9]\\]:6647",
    ]
}

fn servers() -> impl Strategy<Value = Servers> {
    btree_map(uuid(), address(), 1..4)
}

fn data() -> impl Strategy<Value = Bytes> {
    prop_oneof![
        Just("[null,{}]".to_owned()),
        "[a-z \u{e9}\u{1f600}]{0,8}"
            .prop_map(|t| format!("[ null, {{\"T\" : [\"{t}\\u0001\",1e3]}}]")),
        (0..9000usize).prop_map(|n| format!("[null,{{\"x\":\"{}\"}}]", "y".repeat(n))),
    ]
    .prop_map(Bytes::from)
}

fn payload() -> impl Strategy<Value = Payload> {
    prop_oneof![
        Just(Payload::Empty),
        (uuid(), data()).prop_map(|(eid, data)| Payload::Data { eid, data }),
        servers().prop_map(Payload::Servers),
        (1..u64::MAX).prop_map(Payload::ElectionTimer),
    ]
}

fn append_request() -> impl Strategy<Value = Body> {
    let numbers = (any::<u64>(), 0..1u64 << 63, any::<u64>(), any::<u64>());
    (numbers, vec((any::<u64>(), payload()), 0..6)).prop_map(|(numbers, payloads)| {
        let (term, prev_log_index, prev_log_term, leader_commit) = numbers;
        let entries = (prev_log_index + 1..).zip(payloads);
        let entries = entries.map(|(index, (term, payload))| Entry {
            term,
            index,
            payload,
        });
        Body::AppendRequest(AppendRequest {
            term,
            prev_log_index,
            prev_log_term,
            leader_commit,
            log: EntryBatch::new(entries.collect()),
        })
    })
}

fn append_reply() -> impl Strategy<Value = Body> {
    let result = prop_oneof![
        Just(AppendResult::Ok),
        Just(AppendResult::Inconsistency),
        Just(AppendResult::IoError),
    ];
    (any::<[u64; 5]>(), result).prop_map(
        |([term, log_end, prev_log_index, prev_log_term, n_entries], result)| {
            Body::AppendReply(AppendReply {
                term,
                log_end,
                prev_log_index,
                prev_log_term,
                n_entries,
                result,
            })
        },
    )
}

fn vote() -> impl Strategy<Value = Body> {
    let request = (any::<[u64; 3]>(), any::<[bool; 2]>()).prop_map(
        |([term, last_log_index, last_log_term], [leadership_transfer, is_prevote])| {
            Body::VoteRequest(VoteRequest {
                term,
                last_log_index,
                last_log_term,
                leadership_transfer,
                is_prevote,
            })
        },
    );
    let reply = (any::<u64>(), uuid(), any::<bool>()).prop_map(|(term, vote, is_prevote)| {
        Body::VoteReply(VoteReply {
            term,
            vote,
            is_prevote,
        })
    });
    let become_leader = any::<u64>().prop_map(|term| Body::BecomeLeader(BecomeLeader { term }));
    prop_oneof![request, reply, become_leader]
}

fn membership() -> impl Strategy<Value = Body> {
    prop_oneof![
        address().prop_map(|address| Body::HelloRequest(HelloRequest { address })),
        address().prop_map(|address| Body::AddServerRequest(AddServerRequest { address })),
        (any::<bool>(), vec(address(), 0..4)).prop_map(|(success, remote_addresses)| {
            Body::AddServerReply(AddServerReply {
                success,
                remote_addresses,
            })
        }),
        uuid().prop_map(|server_id| Body::RemoveServerRequest(RemoveServerRequest { server_id })),
        (any::<bool>(), option::of(uuid())).prop_map(|(success, target_server)| {
            Body::RemoveServerReply(RemoveServerReply {
                success,
                target_server,
            })
        }),
    ]
}

fn snapshot() -> impl Strategy<Value = Body> {
    let request = (any::<[u64; 4]>(), servers(), uuid(), data()).prop_map(
        |([term, last_index, last_term, election_timer], last_servers, last_eid, data)| {
            Body::InstallSnapshotRequest(InstallSnapshotRequest {
                term,
                last_index,
                last_term,
                last_servers,
                last_eid,
                election_timer,
                data,
            })
        },
    );
    let reply = any::<[u64; 3]>().prop_map(|[term, last_index, last_term]| {
        Body::InstallSnapshotReply(InstallSnapshotReply {
            term,
            last_index,
            last_term,
        })
    });
    prop_oneof![request, reply]
}

fn command() -> impl Strategy<Value = Body> {
    use CommandStatus::*;
    let status = proptest::sample::select(vec![
        Incomplete,
        Success,
        NotLeader,
        BadPrerequisite,
        LostLeadership,
        Shutdown,
        IoError,
        Timeout,
    ]);
    prop_oneof![
        (data(), uuid(), uuid()).prop_map(|(data, prereq, result)| {
            Body::ExecuteCommandRequest(ExecuteCommandRequest {
                data,
                prereq,
                result,
            })
        }),
        (uuid(), status, any::<u64>()).prop_map(|(result, status, commit_index)| {
            Body::ExecuteCommandReply(ExecuteCommandReply {
                result,
                status,
                commit_index,
            })
        }),
        ("\\PC{0,12}", data())
            .prop_map(|(kind, data)| Body::Extension(ExtensionMessage { kind, data })),
    ]
}

fn message() -> impl Strategy<Value = Message> {
    let body = prop_oneof![
        append_request(),
        append_reply(),
        vote(),
        membership(),
        snapshot(),
        command(),
    ];
    let head = (uuid(), uuid(), uuid(), option::of("[^\u{0}]{0,20}"));
    (head, any::<[bool; 2]>(), body).prop_map(|((cluster, from, to, comment), has_ids, body)| {
        let ids_optional = matches!(body, Body::AddServerRequest(_) | Body::Extension(_));
        let is_hello = matches!(body, Body::HelloRequest(_));
        Message {
            head: Head {
                cluster: (has_ids[0] || !ids_optional).then_some(cluster),
                from,
                to: (has_ids[1] || !(ids_optional || is_hello)).then_some(to),
                comment,
            },
            body,
        }
    })
}

proptest! {
    #[test]
    fn message_round_trip(message in message()) {
        let text = Bytes::from(message.frame().to_vec());
        let parsed = Message::parse(&text).map_err(|e| TestCaseError::fail(e.to_string()))?;
        prop_assert_eq!(&parsed, &message);
        prop_assert_eq!(parsed.frame().to_vec(), text);
    }

    #[test]
    fn truncated_message_is_rejected(
        message in message(),
        at in any::<proptest::sample::Index>(),
        byte in any::<u8>(),
    ) {
        let mut text = message.frame().to_vec();
        let at = at.index(text.len());
        prop_assert!(Message::parse(&Bytes::copy_from_slice(&text[..at])).is_err());
        text[at] = byte;
        // The changed message may be valid or not, but parsing it must not panic.
        let _ = Message::parse(&Bytes::from(text));
    }
}
