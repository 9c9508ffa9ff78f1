//! The order of messages, and the limits of the send queues.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ovsdb_fixtures::raft::transport::*;
use ovsdb_raft::entry::Servers;
use ovsdb_raft::wire::Body;
use ovsdb_raft::wire::message::*;
use ovsdb_raft::wire::transport::{ConnectionEvent, SendError, TransportConfig};
use tokio::net::TcpListener;

use super::memory_network::MemoryNetwork;

fn snapshot(term: u64, data: Bytes) -> Body {
    Body::InstallSnapshotRequest(InstallSnapshotRequest {
        term,
        last_index: 1,
        last_term: 1,
        last_servers: Servers::from([(id(1), "tcp:127.0.0.1:1".to_owned())]),
        last_eid: id(7),
        election_timer: 1000,
        data,
    })
}

fn command(length: usize) -> Body {
    Body::ExecuteCommandRequest(ExecuteCommandRequest {
        data: format!("[null,{{\"x\":\"{}\"}}]", "y".repeat(length)).into(),
        prereq: id(5),
        result: id(6),
    })
}

async fn connected_pair(settings: TransportConfig) -> (Endpoint, Endpoint) {
    let addresses = ["127.0.0.1"; 2].map(reserve);
    let mut one = Endpoint::member_with(1, &addresses, settings.clone());
    let mut two = Endpoint::member_with(2, &addresses, settings);
    one.links(id(2), 2).await;
    two.links(id(1), 2).await;
    (one, two)
}

#[tokio::test]
async fn heartbeats_overtake_a_snapshot() {
    let settings = TransportConfig {
        network: Some(Arc::new(MemoryNetwork::default())),
        ..without_timeouts()
    };
    let (one, mut two) = connected_pair(settings).await;
    let data = Bytes::from(format!("[{{}},{{\"x\":\"{}\"}}]", "y".repeat(100 << 20)));
    one.send(2, &snapshot(1_000_000, data.clone()));
    // Each heartbeat is sent after the previous one has arrived.
    let mut heartbeats = 0;
    let received = loop {
        one.send(2, &heartbeat(heartbeats));
        let message = two.message("anything", |m| m.body.term().is_some()).await;
        match message.body {
            Body::InstallSnapshotRequest(request) => break request,
            body => assert_eq!(body.term(), Some(heartbeats)),
        }
        heartbeats += 1;
    };
    assert!(received.data == data);
    assert!(heartbeats >= 100, "{heartbeats} heartbeats during 100 MiB");
}

/// The peer never reads and is never probed, so a sender that waited for it would hang.
#[tokio::test]
async fn sending_fails_at_once_if_the_peer_does_not_read() {
    let addresses = ["127.0.0.1"; 2].map(reserve);
    let listener = TcpListener::bind(addresses[1]).await.expect("bind");
    let settings = TransportConfig {
        max_queued_bytes: 1 << 20,
        ..without_timeouts()
    };
    let mut one = Endpoint::member_with(1, &addresses, settings);
    let (_stream, _) = listener.accept().await.expect("a connection");
    one.links(id(2), 1).await;
    let command = command(100_000);
    let mut rejected = 0;
    for _ in 0..500 {
        if one.peers.send(id(2), &command, None) == Err(SendError::QueueFull) {
            rejected += 1;
        }
        tokio::task::yield_now().await;
    }
    assert!(rejected > 300, "{rejected}");
    let link = &one.peers.links()[0];
    assert!(link.waiting_bytes <= 1 << 20, "{link:?}");
    assert!(!one.events.is_closed());
}

/// Stops a member that has queued ten commands of this length and a last message. Returns whether that message arrived,
/// and how long the stop took.
async fn stop_with_queued_commands(length: usize) -> (bool, Duration) {
    let (mut one, mut two) = connected_pair(without_timeouts()).await;
    // After this message, no hello_request is left on the connection that the commands take.
    let link = two.peers.spare_link_to(id(1)).expect("a connection");
    two.peers.send_on(link, &term(1), None).expect("sent");
    one.term(1).await;
    // Unread data at the stopping member must not reset the connection.
    for number in 2..2000 {
        two.send(1, &heartbeat(number));
    }
    one.term(2).await;
    let command = command(length);
    for _ in 0..10 {
        one.send(2, &command);
    }
    one.send(2, &term(99));
    let arrival = two.wait("the last message", |event| match event {
        ConnectionEvent::Received { message, .. } if message.body == term(99) => Some(true),
        ConnectionEvent::Disconnected { remaining: 0, .. } => Some(false),
        _ => None,
    });
    let stop = async {
        let start = Instant::now();
        one.peers.stop().await;
        start.elapsed()
    };
    tokio::join!(arrival, stop)
}

#[tokio::test]
async fn stop_sends_queued_messages_first() {
    // The socket takes these in one write.
    let (has_arrived, _) = stop_with_queued_commands(100).await;
    assert!(has_arrived);
    // These need many writes. The member may give up on them, but only after its flush timeout.
    let (has_arrived, took) = stop_with_queued_commands(1 << 20).await;
    assert!(
        has_arrived || took >= Duration::from_millis(300),
        "{took:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn concurrent_senders_preserve_their_order() {
    const SENDERS: usize = 4;
    const MESSAGES_PER_SENDER: usize = 3000;
    let (one, mut two) = connected_pair(without_timeouts()).await;
    let peers = Arc::new(one.peers);
    for sender in 0..SENDERS {
        let peers = peers.clone();
        tokio::spawn(async move {
            for number in 0..MESSAGES_PER_SENDER {
                // Most messages are short. A few long ones fill the socket buffer, so that the send queue backs up.
                let length = match (number + sender) % 97 {
                    0 => 200_000,
                    rest => rest * 7,
                };
                let text = format!("[{number},\"{}\"]", "x".repeat(length));
                let body = Body::Extension(ExtensionMessage {
                    kind: sender.to_string(),
                    data: text.into(),
                });
                while peers.send(id(2), &body, None) == Err(SendError::QueueFull) {
                    tokio::task::yield_now().await;
                }
            }
        });
    }
    let mut next = [0; SENDERS];
    while next != [MESSAGES_PER_SENDER; SENDERS] {
        let message = two
            .message("an extension message", |m| {
                matches!(m.body, Body::Extension(_))
            })
            .await;
        let Body::Extension(extension) = message.body else {
            unreachable!("an extension message was selected");
        };
        let sender: usize = extension.kind.parse().expect("a number");
        let start = format!("[{},", next[sender]);
        assert!(
            extension.data.starts_with(start.as_bytes()),
            "{start} of {sender}"
        );
        next[sender] += 1;
    }
}
