//! Parses the messages between members of a cluster.

use std::time::Instant;

use bytes::Bytes;
use ovsdb_net::peer::{LOCAL_SOCKET, client_host};
use ovsdb_net::probe::Probe;
use ovsdb_raft::database_snapshot::apply;
use ovsdb_raft::wire::extension::HAND_OVER;
use ovsdb_raft::wire::{Address, Announcement, Body, Message};
use ovsdb_server::hand_over::VouchedClient;

use crate::sample_database::version;

/// Checks that a message that is written parses as the same, with the addresses and announcements in it. Applies its
/// data.
pub fn run(data: &[u8]) {
    let text = Bytes::copy_from_slice(data);
    let Ok(message) = Message::parse(&text) else {
        return;
    };
    let again = Bytes::from(message.frame().to_vec());
    assert_eq!(Message::parse(&again).as_ref(), Ok(&message));
    let _ = (message.body.term(), message.body.is_heartbeat());
    let comment = message.head.comment.as_deref().unwrap_or_default();
    if let Some(announcement) = Announcement::parse(comment) {
        let printed = announcement.to_string();
        assert_eq!(Announcement::parse(&printed), Some(announcement));
    }
    match &message.body {
        Body::HelloRequest(hello) => check_address(&hello.address),
        Body::AddServerRequest(request) => check_address(&request.address),
        Body::InstallSnapshotRequest(snapshot) => {
            let _ = apply(None, &snapshot.data, snapshot.last_eid);
        }
        Body::ExecuteCommandRequest(request) => {
            let _ = apply(Some(&version()), &request.data, request.result);
        }
        Body::Extension(extension) if extension.kind == HAND_OVER => check_client(&extension.data),
        _ => {}
    }
}

/// Checks that the leader gets the client that a follower describes, and that only one without an address is local.
fn check_client(json: &[u8]) {
    if let Ok(client) = VouchedClient::parse(json) {
        assert_eq!(
            VouchedClient::parse(&client.to_json()).ok().as_ref(),
            Some(&client)
        );
        assert_eq!(
            client.peer().is_none(),
            client_host(&client.name()) == LOCAL_SOCKET
        );
        let _ = Probe::new(
            client.options().probe_interval.unwrap_or_default(),
            Instant::now(),
        )
        .next_deadline();
    }
}

fn check_address(text: &str) {
    if let Ok(address) = text.parse::<Address>() {
        assert_eq!(address.to_string().parse(), Ok(address));
    }
}
