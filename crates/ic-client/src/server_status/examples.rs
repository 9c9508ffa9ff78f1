//! Example replies for tests.

use std::collections::BTreeMap;

use ovsdb::Uuid;
use ovsdb_raft::status::{LogStatus, MemberState, MemberStatus, Phase, Role, ServerStatus};
use ovsdb_server::report::{ContentsReport, DatabaseStatus, FileReport, ProcessReport};

pub fn id(n: u8) -> Uuid {
    Uuid::from_u128(u128::from(n) << 112)
}

pub fn report(rows: u64) -> DatabaseStatus {
    DatabaseStatus {
        name: "D".to_owned(),
        message_limit: None,
        port_failure: None,
        process: ProcessReport {
            program: "p 1".to_owned(),
            id: 1,
            uptime: 5,
            memory: Some(9),
        },
        contents: Some(ContentsReport {
            schema_version: "1.2.3".to_owned(),
            schema_checksum: String::new(),
            rows: BTreeMap::from([("T".to_owned(), rows)]),
            commits: 4,
        }),
        load: None,
        problem: None,
        file: Some(FileReport {
            path: "/f".to_owned(),
            size: 70,
            compact_size: 60,
            compacted: None,
            failure: None,
            is_only_in_memory: false,
            compaction_failure: None,
        }),
        member: None,
        sessions: Vec::new(),
        sessions_left_out: 2,
    }
}

/// Returns the status of member `n` of a cluster with the members 1 to 3. Member 1 is the leader.
pub fn member(n: u8, applied: u64) -> MemberStatus {
    let server = |n: u8| ServerStatus {
        id: id(n),
        address: format!("tcp:10.0.0.{n}:6647"),
        phase: Phase::Stable,
        vote: None,
        progress: None,
        last_message: (n > 1).then_some(100 * u64::from(n)),
    };
    MemberStatus {
        name: "D".to_owned(),
        cluster_id: Some(id(0xcc)),
        server_id: id(n),
        address: server(n).address,
        state: MemberState::Member,
        remotes: Vec::new(),
        changes: Vec::new(),
        role: if n == 1 { Role::Leader } else { Role::Follower },
        term: 7,
        leader: Some(id(1)),
        vote: None,
        election: None,
        election_timer: 1000,
        next_election_timer: None,
        log: LogStatus {
            first: 2,
            end: applied + 1,
            committed: applied,
            applied,
        },
        connections: Vec::new(),
        disconnections: 0,
        servers: (1..4).map(server).collect(),
        troubles: Vec::new(),
        decision: None,
        damage: None,
        obstacles: Vec::new(),
    }
}
