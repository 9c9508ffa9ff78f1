//! Validation of the parameters for new files.

use ovsdb_engine::Version;
use ovsdb_fixtures::raft::files::{schema, uuid};
use ovsdb_raft::file::{Identity, NewClusterSpec, NewLogFile, Position};

#[test]
fn invalid_parameters_are_rejected() {
    let spec = NewClusterSpec {
        start_after: Position::default(),
        server_id: uuid(1),
        cluster_id: uuid(2),
        eid: uuid(3),
        local_address: "tcp:127.0.0.1:1".to_owned(),
        election_timer: None,
        date: 0,
        comment: None,
    };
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
