//! Database file of member 1 of three. Its log begins with entry 7 of term 4.

use std::net::SocketAddr;

use ovsdb::Uuid;
use ovsdb_raft::file::{Header, Identity, LogStart, NewLogFile, Snapshot, SnapshotMeta};

pub const CLUSTER: Uuid = Uuid::from_u128(0x4000_8000_0000_0000_00c1);
pub const DATA: &str =
    r#"[{"name":"d","tables":{"t":{"columns":{"n":{"type":"integer"}}}},"version":"1.0.0"},{}]"#;
/// Election timer in milliseconds, long enough that it never expires during a test.
pub const ELECTION_TIMER: u64 = 600_000;

pub fn id(n: u128) -> Uuid {
    Uuid::from_u128(0x4000_8000_0000_0000_0000 + n)
}

/// Returns the metadata of the first log entry, with members at these addresses.
pub fn first_entry(addresses: &[SocketAddr]) -> SnapshotMeta {
    let servers = (1..).map(id).zip(addresses);
    SnapshotMeta {
        index: 7,
        term: 4,
        eid: id(0x700),
        servers: servers
            .map(|(id, address)| (id, format!("tcp:{address}")))
            .collect(),
        election_timer: Some(ELECTION_TIMER),
    }
}

/// Returns the content of the file, with members at these addresses.
pub fn new_log_file(addresses: &[SocketAddr]) -> NewLogFile {
    let identity = Identity {
        server_id: id(1),
        cluster_id: Some(CLUSTER),
        name: "d".to_owned(),
        local_address: format!("tcp:{}", addresses[0]),
    };
    let snapshot = Snapshot {
        meta: first_entry(addresses),
        data: DATA.into(),
    };
    NewLogFile {
        header: Header {
            identity,
            origin: LogStart::Snapshot(snapshot),
        },
        records: Vec::new(),
    }
}
