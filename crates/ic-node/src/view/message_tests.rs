//! Gives the real messages to the observer, which chooses its advice by their words.

use ic_bootstrap::WaitReason;
use ic_bootstrap::conflict::{ClusterConflict, ConflictAction};
use ic_observer::messages;
use ovsdb_file::LogError;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_net::tls::{CertificateRejection, HandshakeError};
use ovsdb_raft::wire::ClusterId;
use ovsdb_raft::wire::transport::CLIENT_AT_RAFT_PORT;

const OTHER: ClusterId = ClusterId::from_u128(2);

fn host() -> Host {
    Host::parse("db2.example").expect("a name")
}

#[test]
fn each_conflict_is_recognized() {
    let actions = [
        ConflictAction::AskAdministrator(OTHER),
        ConflictAction::NoMajority(OTHER),
        ConflictAction::Replaced(Some(OTHER)),
        ConflictAction::Replaced(None),
    ];
    for action in actions {
        let lacks_majority = matches!(action, ConflictAction::NoMajority(_));
        let is_replaced = matches!(action, ConflictAction::Replaced(_));
        for can_join in [false, true] {
            let conflict = ClusterConflict {
                action,
                own: ClusterId::from_u128(1),
                nodes: [host()].into(),
                contents: "2 zones".to_owned(),
                commands: ["keep", "join"].map(str::to_owned),
                can_join,
            };
            let text = conflict.to_string();
            assert!(!messages::asks_for_leader_ip(&text), "{text}");
            assert_eq!(messages::lacks_cluster_settings(&text), !can_join, "{text}");
            assert_eq!(
                messages::lacks_any_majority(&text),
                lacks_majority,
                "{text}"
            );
            assert_eq!(
                messages::is_about_replaced_cluster(&text),
                is_replaced,
                "{text}"
            );
        }
    }
    let several = WaitReason::Several(vec![(OTHER, vec![host()])]).to_string();
    assert!(messages::asks_for_leader_ip(&several), "{several}");
}

#[test]
fn connection_failures_are_recognized() {
    let unresolved = names::unresolved(&host()).to_string();
    assert!(messages::is_unresolved_name(&unresolved), "{unresolved}");
    assert!(messages::is_client_at_raft_port(CLIENT_AT_RAFT_PORT));

    let closed = HandshakeError::Closed.to_string();
    assert!(messages::is_closed_handshake(&closed), "{closed}");
    assert!(!messages::is_about_certificate(&closed), "{closed}");

    let word = || "x".to_owned();
    let rejections = [
        CertificateRejection::Unreadable(word()),
        CertificateRejection::Expired {
            subject: word(),
            end: word(),
        },
        CertificateRejection::NotYetValid {
            subject: word(),
            begin: word(),
        },
        CertificateRejection::UntrustedAuthority {
            subject: word(),
            issuer: word(),
        },
    ];
    let rejected = rejections.into_iter().map(HandshakeError::Rejected);
    for error in rejected.chain([HandshakeError::Alert(word())]) {
        let text = error.to_string();
        assert!(messages::is_about_certificate(&text), "{text}");
        assert!(!messages::is_closed_handshake(&text), "{text}");
    }
}

#[test]
fn overwritten_file_is_recognized() {
    let text = LogError::Overwritten {
        file: "nb.db".into(),
    }
    .to_string();
    assert!(messages::is_overwritten_file(&text), "{text}");
}

#[test]
fn data_without_a_file_is_recognized() {
    let file = || "nb.db".into();
    let missing = LogError::Missing {
        file: file(),
        cause: "No space left on device".to_owned(),
    };
    let displaced = LogError::Displaced {
        file: file(),
        kept: file(),
    };
    assert!(messages::is_only_in_memory(&missing.to_string()));
    assert!(messages::is_only_in_memory(
        &LogError::Overwritten { file: file() }.to_string()
    ));
    assert!(!messages::is_only_in_memory(&displaced.to_string()));
}
