//! This server's identity, and the checks on a message's sender and receiver.

use crate::entry::{ServerId, Servers};
use crate::wire::{Announcement, Body, ClusterId, Message};
use ovsdb_net::address::same_address;

/// Identity of this server.
#[derive(Debug, Clone)]
pub struct LocalMember {
    /// Name of the database in log lines (their field `db`).
    pub db: String,
    pub server: ServerId,
    /// ID of the cluster, or `None` if it is unknown. Until then no hello_request is sent, and any cluster is accepted.
    pub cluster: Option<ClusterId>,
    /// Address of this server in the list of members.
    pub address: String,
    /// Announcement to other ovn-ic-db members.
    pub announcement: Announcement,
}

/// Reason why a peer is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PeerRejection {
    #[error("invalid JSON: {0}")]
    InvalidJson(String),
    /// The peer sent JSON that is not a valid message.
    #[error("invalid message: {0}")]
    InvalidMessage(String),
    /// The message exceeds the maximum length in bytes.
    #[error("message exceeds the limit of {0} bytes")]
    TooLong(usize),
    /// The unhandled messages of all members, or of all non-members, exceed their memory limit in bytes.
    #[error("memory limit of {0} bytes for received messages reached")]
    MemoryLimit(usize),
    /// The peer rejected the certificate of this server.
    #[error("{0}")]
    Tls(String),
    /// The peer connected, but sent no message in time.
    #[error("no message received")]
    NoMessage,
    /// The peer belongs to another cluster.
    #[error("wrong cluster {theirs} (expected {ours})")]
    WrongCluster {
        /// ID of the peer.
        from: ServerId,
        /// Address of the peer, or `None` if the message does not contain it.
        address: Option<String>,
        /// ID of the peer's cluster.
        theirs: ClusterId,
        /// ID of this server's cluster.
        ours: ClusterId,
        /// Announcement of the peer, or `None` if it is an `ovsdb-server`.
        announcement: Option<Announcement>,
    },
    /// A hand-over request was rejected for this reason.
    #[error("hand-over rejected: {0}")]
    HandOver(&'static str),
    /// The message is for the server with this ID.
    #[error("message is for server {0}")]
    Misrouted(ServerId),
    /// The peer has the same server ID as this server.
    #[error("duplicate server ID {0}: the database file was copied")]
    DuplicateServerId(ServerId),
    /// The sender is not the server that uses this address or connection.
    #[error("unexpected server ID {actual} (expected {expected})")]
    UnexpectedServerId {
        /// ID in the message.
        actual: ServerId,
        /// ID of the expected server.
        expected: ServerId,
    },
    /// The peer has the server ID of a member with another address.
    #[error(
        "server ID {server} belongs to the member at {expected}, not to {actual}: the database file was copied"
    )]
    UnexpectedAddress {
        /// ID of the peer and of the member.
        server: ServerId,
        /// Address of the member.
        expected: String,
        /// Address of the peer.
        actual: String,
    },
}

/// Checks the head of a message. `expected` is the ID of the peer, or `None` if it is unknown.
pub(super) fn check_sender(
    local: &LocalMember,
    members: &Servers,
    expected: Option<ServerId>,
    message: &Message,
) -> Result<(), Box<PeerRejection>> {
    let head = &message.head;
    if head.from == local.server {
        return Err(PeerRejection::DuplicateServerId(head.from).into());
    }
    let address = own_address(&message.body);
    if let (Some(theirs), Some(ours)) = (head.cluster, local.cluster)
        && theirs != ours
    {
        return Err(Box::new(PeerRejection::WrongCluster {
            from: head.from,
            address: address.cloned(),
            theirs,
            ours,
            announcement: head.comment.as_deref().and_then(Announcement::parse),
        }));
    }
    if let Some(expected) = expected.filter(|expected| *expected != head.from) {
        let actual = head.from;
        return Err(PeerRejection::UnexpectedServerId { actual, expected }.into());
    }
    if let Some(to) = head.to.filter(|to| *to != local.server) {
        return Err(PeerRejection::Misrouted(to).into());
    }
    if let (Some(address), Some(known)) = (address, members.get(&head.from))
        && !same_address(address, known)
    {
        return Err(Box::new(PeerRejection::UnexpectedAddress {
            server: head.from,
            expected: known.clone(),
            actual: address.clone(),
        }));
    }
    Ok(())
}

/// Returns the address that a message names as its sender's.
pub(super) fn own_address(body: &Body) -> Option<&String> {
    match body {
        Body::HelloRequest(hello) => Some(&hello.address),
        Body::AddServerRequest(request) => Some(&request.address),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Head;
    use crate::wire::message::{BecomeLeader, HelloRequest};
    use uuid::Uuid;

    fn id(n: u128) -> Uuid {
        Uuid::from_u128(n)
    }

    fn check(from: u128, to: Option<u128>, cluster: u128, body: Body) -> Result<(), String> {
        let local = LocalMember {
            db: "test".into(),
            server: id(1),
            cluster: Some(id(9)),
            address: "tcp:10.0.0.1:6647".into(),
            announcement: Announcement::new([]),
        };
        let members = Servers::from([(id(2), "tcp:10.0.0.2:6647".to_owned())]);
        let head = Head {
            cluster: Some(id(cluster)),
            from: id(from),
            to: to.map(id),
            comment: None,
        };
        let expected = (from > 100).then_some(id(2));
        check_sender(&local, &members, expected, &Message { head, body }).map_err(|r| r.to_string())
    }

    #[test]
    fn wrong_sender_or_receiver_is_rejected() {
        let term = || Body::BecomeLeader(BecomeLeader { term: 1 });
        let hello = |address: &str| {
            Body::HelloRequest(HelloRequest {
                address: address.into(),
            })
        };
        assert_eq!(check(2, Some(1), 9, term()), Ok(()));
        assert_eq!(check(2, None, 9, hello("tcp:[10.0.0.2]:6647")), Ok(()));
        assert_eq!(check(7, None, 9, hello("tcp:10.0.0.7:6647")), Ok(()));
        for (result, reason) in [
            (check(1, Some(1), 9, term()), "duplicate server ID"),
            (check(2, Some(1), 8, term()), "wrong cluster"),
            (check(2, Some(3), 9, term()), "message is for server"),
            (check(102, Some(1), 9, term()), "unexpected server ID"),
            (
                check(2, None, 9, hello("tcp:10.0.0.3:6647")),
                "belongs to the member at",
            ),
        ] {
            let text = result.expect_err(reason);
            assert!(text.contains(reason), "{text}");
        }
    }
}
