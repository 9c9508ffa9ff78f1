//! Headers and records read back as written.

use bytes::Bytes;
use ovsdb_fixtures::raft::files::{parse_header, parse_record};
use ovsdb_raft::entry::{Entry, Payload, Servers};
use ovsdb_raft::file::{
    ClusterRecord, Header, Identity, LogStart, RecordBody, Snapshot, SnapshotMeta,
    header::write_snapshot,
};
use proptest::prelude::*;
use uuid::Uuid;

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
        let record = ClusterRecord { body, comment };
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

#[test]
fn numbers_from_2_to_the_63rd_are_written_as_negative() {
    let record = parse_record(r#"{"term":-1}"#).unwrap();
    assert_eq!(record.body, RecordBody::Term(u64::MAX));
    let mut out = Vec::new();
    ClusterRecord::from(RecordBody::CommitIndex(1 << 63)).write(&mut out);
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
