//! Parses the messages between members of a cluster.

use std::time::Instant;

use bytes::Bytes;
use ovsdb_net::peer::{LOCAL_SOCKET, client_host};
use ovsdb_net::probe::Probe;
use ovsdb_raft::database_snapshot::apply;
use ovsdb_raft::wire::extension::HAND_OVER_FEATURES;
use ovsdb_raft::wire::{Address, Announcement, Body, Message};
use ovsdb_server::hand_over::{Introduction, VouchedClient};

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
        Body::Extension(opening) if HAND_OVER_FEATURES.contains(&&*opening.kind) => {
            if let Ok(introduction) = Introduction::parse(opening) {
                let again = Introduction::parse(&introduction.to_message());
                assert_eq!(again.as_ref(), Ok(&introduction));
                check_client(&introduction.client);
            }
        }
        _ => {}
    }
}

/// Checks that only a client without an address is local.
fn check_client(client: &VouchedClient) {
    assert_eq!(
        client.peer().is_none(),
        client_host(&client.name()) == LOCAL_SOCKET
    );
    let interval = client.options().probe_interval.unwrap_or_default();
    let _ = Probe::new(interval, Instant::now()).next_deadline();
}

fn check_address(text: &str) {
    if let Ok(address) = text.parse::<Address>() {
        assert_eq!(address.to_string().parse(), Ok(address));
    }
}
