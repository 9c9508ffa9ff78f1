//! New files, and the validation of their parameters.

use ovsdb_engine::Version;
use ovsdb_fixtures::raft::files::{header, schema, uuid};
use ovsdb_fixtures::raft::replay::{dump, dump_data, version_of};
use ovsdb_raft::file::{Identity, LogStart, NewClusterSpec, NewLogFile, Position, Replay};

use super::in_use::rows;

fn spec() -> NewClusterSpec {
    NewClusterSpec {
        start_after: Position::default(),
        server_id: uuid(1),
        cluster_id: uuid(2),
        eid: uuid(3),
        local_address: "tcp:127.0.0.1:1".to_owned(),
        election_timer: None,
        date: 0,
        comment: None,
    }
}

#[test]
fn restored_cluster_starts_with_its_data_and_timer_after_earlier_clusters() {
    let LogStart::Snapshot(empty) = header(7, &[1]).origin else {
        unreachable!();
    };
    let version = version_of(&empty, &rows(2, 8..=9));
    let [earlier, later] = [1000, 1001].map(|date| {
        let spec = NewClusterSpec {
            start_after: Position::by_clock(date),
            election_timer: Some(2000),
            ..spec()
        };
        let file = NewLogFile::new_cluster(spec, &version).unwrap();
        let mut replay = Replay::new(file.header);
        for record in file.records {
            replay.apply(record).unwrap();
        }
        replay.finish()
    });
    assert_eq!(dump_data(&later), dump(&version));
    assert_eq!(later.entries.election_timer_at(u64::MAX), Some(2000));
    assert!(later.entries.preceding().index > earlier.entries.last().index);
}

#[test]
fn invalid_parameters_are_rejected() {
    let spec = spec();
    let error = |spec| {
        NewLogFile::new_cluster(spec, &Version::empty(schema()))
            .unwrap_err()
            .to_string()
    };
    let other = NewClusterSpec {
        local_address: "127.0.0.1".to_owned(),
        ..spec.clone()
    };
    assert_eq!(
        error(other),
        "127.0.0.1: expected \"tcp\" or \"ssl\" address"
    );
    let other = NewClusterSpec {
        election_timer: Some(99),
        ..spec.clone()
    };
    assert_eq!(
        error(other),
        "election timer must be between 100 and 600000 ms, not 99"
    );
    let other = NewClusterSpec {
        cluster_id: uuid::Uuid::nil(),
        ..spec
    };
    assert_eq!(error(other), "all-zero UUID is not valid cluster ID");
    let identity = Identity {
        server_id: uuid(1),
        cluster_id: None,
        name: "d".to_owned(),
        local_address: "tcp:127.0.0.1:1".to_owned(),
    };
    let only_itself = vec!["tcp:[127.0.0.1]:1".to_owned()];
    let error = NewLogFile::joining(identity, only_itself)
        .unwrap_err()
        .to_string();
    assert_eq!(
        error,
        "at least one remote address (other than the local address) is required"
    );
}
