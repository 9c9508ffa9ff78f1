//! Connections between ovn-ic-db members.

#[path = "wire/support.rs"]
mod support;

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ovsdb_raft::entry::Servers;
use ovsdb_raft::wire::extension::PRE_VOTE;
use ovsdb_raft::wire::message::*;
use ovsdb_raft::wire::transport::{
    CloseReason, ConnectionEvent, ListenAddress, LocalMember, PeerConnections, SendError,
    TransportConfig,
};
use ovsdb_raft::wire::{Announcement, Body};
use support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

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

#[tokio::test]
async fn members_exchange_messages_and_announcements() {
    let addresses = ["127.0.81.1", "127.0.81.2", "127.0.81.3"].map(free);
    let mut nodes = [1, 2, 3].map(|n| Node::member(n, &addresses));
    for node in &mut nodes {
        let server = node.server;
        for other in (1..=3).map(id).filter(|other| *other != server) {
            node.links(other, 2).await;
        }
    }
    for from in 0..3 {
        for to in (0..3).filter(|to| *to != from) {
            let number = (from * 10 + to) as u64;
            nodes[from].send(to as u128 + 1, &term(number));
            let message = nodes[to].term(number).await;
            assert_eq!(message.head.from, nodes[from].server);
            assert_eq!(message.head.to, Some(nodes[to].server));
            assert_eq!(message.head.cluster, Some(cluster()));
        }
    }
    let announcement = nodes[0]
        .peers
        .announcement(id(2))
        .expect("an ovn-ic-db server");
    assert!(announcement.has_feature(PRE_VOTE));
    assert_eq!(nodes[0].peers.announcement(id(9)), None);
    assert_eq!(
        nodes[0].peers.send(id(9), &term(1), None),
        Err(SendError::NotConnected)
    );
    // The last announcement of a disconnected member remains available.
    nodes[1].peers.stop().await;
    while nodes[0].peers.announcement(id(2)).is_some() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let announced = |peers: &PeerConnections| peers.last_announcement(id(2));
    assert_eq!(announced(&nodes[0].peers), Some(announcement));
    let members: Servers = [(id(1), format!("tcp:{}", addresses[0]))].into();
    nodes[0].peers.set_members(&members, &[]);
    assert_eq!(announced(&nodes[0].peers), None, "not a member");
}

#[tokio::test]
async fn extension_messages_over_ipv6() {
    let addresses = ["::1", "::1"].map(free);
    let mut one = Node::member(1, &addresses);
    let mut two = Node::member(2, &addresses);
    one.links(id(2), 2).await;
    two.links(id(1), 2).await;
    let extension = Body::Extension(ExtensionMessage {
        kind: "question".into(),
        data: Bytes::from_static(b"[1,{\"a\": 2}]"),
    });
    one.peers
        .send(id(2), &extension, Some("why"))
        .expect("sent");
    let message = two
        .message("the question", |m| matches!(m.body, Body::Extension(_)))
        .await;
    assert_eq!(message.body, extension);
    assert_eq!(message.head.comment.as_deref(), Some("why"));
}

#[tokio::test]
async fn restarted_peer_is_reconnected_at_once() {
    let addresses = ["127.0.82.1", "127.0.82.2"].map(free);
    let mut one = Node::member(1, &addresses);
    let mut two = Node::member(2, &addresses);
    one.links(id(2), 2).await;
    two.links(id(1), 2).await;
    for round in 0..3 {
        let stopped = Instant::now();
        // This closes all connections, as the end of the process would.
        two.peers.stop().await;
        one.wait("the disconnection", |event| match event {
            ConnectionEvent::Disconnected {
                server,
                remaining: 0,
                ..
            } => {
                assert_eq!(server, Some(id(2)));
                Some(())
            }
            _ => None,
        })
        .await;
        assert!(stopped.elapsed() < Duration::from_millis(500));
        assert!(!one.peers.is_connected(id(2)));
        // By then the retry delay has reached its maximum.
        for _ in 0..8 {
            one.wait("a failed connection attempt", |event| match event {
                ConnectionEvent::Unreachable { refused: true, .. } => Some(()),
                _ => None,
            })
            .await;
        }
        let restarted = Instant::now();
        two = Node::member(2, &addresses);
        while one.peers.send(id(2), &term(round), None).is_err() {
            tokio::time::sleep(Duration::from_millis(1)).await;
            while one.events.try_recv().is_ok() {}
        }
        two.term(round).await;
        let took = restarted.elapsed();
        println!("reconnected after {took:?}");
        assert!(took < Duration::from_millis(500), "{took:?}");
        one.links(id(2), 2).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn heartbeats_overtake_a_snapshot() {
    let addresses = ["127.0.83.1", "127.0.83.2"].map(free);
    let mut one = Node::member(1, &addresses);
    let mut two = Node::member(2, &addresses);
    one.links(id(2), 2).await;
    two.links(id(1), 2).await;
    let data = Bytes::from(format!("[{{}},{{\"x\":\"{}\"}}]", "y".repeat(100 << 20)));
    let start = Instant::now();
    one.send(2, &snapshot(1_000_000, data.clone()));
    println!("sending took {:?}", start.elapsed());
    let mut number = 0;
    let mut slowest = Duration::ZERO;
    let received = loop {
        number += 1;
        let sent = Instant::now();
        one.send(2, &heartbeat(number));
        let mut large = None;
        loop {
            let message = two.message("anything", |m| m.body.term().is_some()).await;
            match message.body {
                Body::InstallSnapshotRequest(request) => large = Some(request),
                body if body.term() == Some(number) => break,
                _ => {}
            }
        }
        slowest = slowest.max(sent.elapsed());
        while one.events.try_recv().is_ok() {}
        if let Some(large) = large {
            break large;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    };
    println!(
        "snapshot took {:?}, {number} heartbeats, the slowest {slowest:?}",
        start.elapsed()
    );
    assert_eq!(received.data, data);
    assert!(slowest < Duration::from_millis(500), "{slowest:?}");
}

#[tokio::test]
async fn sending_fails_at_once_if_the_peer_does_not_read() {
    let addresses = ["127.0.84.1", "127.0.84.2"].map(free);
    let listener = TcpListener::bind(addresses[1]).await.expect("bind");
    let settings = TransportConfig {
        max_queued_bytes: 1 << 20,
        probe_interval: Duration::from_secs(60),
        ..TransportConfig::default()
    };
    let members = servers(&addresses);
    let mut one = Node::start(local(1, addresses[0]), addresses[0], &members, settings);
    let (_stream, _) = listener.accept().await.expect("a connection");
    one.links(id(2), 1).await;
    let data = Bytes::from(format!("[null,{{\"x\":\"{}\"}}]", "y".repeat(100_000)));
    let command = Body::ExecuteCommandRequest(ExecuteCommandRequest {
        data,
        prereq: id(5),
        result: id(6),
    });
    let mut rejected = 0;
    let start = Instant::now();
    for _ in 0..500 {
        if one.peers.send(id(2), &command, None) == Err(SendError::QueueFull) {
            rejected += 1;
        }
        tokio::task::yield_now().await;
    }
    assert!(rejected > 300, "{rejected}");
    assert!(start.elapsed() < Duration::from_secs(2));
    let link = &one.peers.links()[0];
    assert!(link.waiting_bytes <= 1 << 20, "{link:?}");
    one.check_alive();
}

#[tokio::test]
async fn joining_server_keeps_its_connection() {
    let addresses = ["127.0.85.1", "127.0.85.2"].map(free);
    let mut leader = Node::member(1, &addresses[..1]);
    let mut joiner = local(2, addresses[1]);
    joiner.cluster = None;
    joiner.announcement = Announcement::new([PRE_VOTE]).with_fact("data", "none");
    let none = Servers::new();
    let mut joiner = Node::start(joiner, addresses[1], &none, TransportConfig::default());
    let target = format!("tcp:{}", addresses[0]);
    joiner
        .peers
        .set_members(&none, std::slice::from_ref(&target));
    let link = joiner
        .wait("the connection", |event| match event {
            ConnectionEvent::Connected {
                link,
                server: None,
                dialled: true,
                ..
            } => Some(link),
            _ => None,
        })
        .await;
    assert_eq!(
        joiner.peers.send_on(link, &term(1), None),
        Err(SendError::NoCluster)
    );
    let request = Body::AddServerRequest(AddServerRequest {
        address: format!("tcp:{}", addresses[1]),
    });
    joiner.peers.send_on(link, &request, None).expect("sent");
    let received = leader
        .message("the request", |m| {
            matches!(m.body, Body::AddServerRequest(_))
        })
        .await;
    assert_eq!(received.head.cluster, None);
    let announcement = leader
        .peers
        .announcement(id(2))
        .expect("an ovn-ic-db server");
    assert_eq!(announcement.fact("data"), Some("none"));
    let reply = Body::AddServerReply(AddServerReply {
        success: false,
        remote_addresses: vec![target],
    });
    leader
        .peers
        .send(id(2), &reply, Some("wait"))
        .expect("sent");
    let received = joiner
        .message("the reply", |m| matches!(m.body, Body::AddServerReply(_)))
        .await;
    assert_eq!(received.head.comment.as_deref(), Some("wait"));
    joiner.peers.set_cluster(cluster());
    let members = servers(&addresses);
    joiner.peers.set_members(&members, &[]);
    leader.peers.set_members(&members, &[]);
    leader.links(id(2), 2).await;
    joiner.links(id(1), 2).await;
    assert!(
        joiner
            .peers
            .links()
            .iter()
            .any(|status| status.link == link)
    );
    joiner.send(1, &term(5));
    leader.term(5).await;
    // After the removal, both sides close the connections that they opened.
    leader.peers.set_members(&servers(&addresses[..1]), &[]);
    joiner.peers.set_members(&none, &[]);
    leader.links(id(2), 0).await;
    joiner.links(id(1), 0).await;
}

#[tokio::test]
async fn unanswered_probe_closes_the_connection() {
    let addresses = ["127.0.86.1", "127.0.86.2"].map(free);
    let listener = TcpListener::bind(addresses[1]).await.expect("bind");
    let settings = TransportConfig {
        probe_interval: Duration::from_millis(200),
        ..TransportConfig::default()
    };
    let members = servers(&addresses);
    let mut one = Node::start(local(1, addresses[0]), addresses[0], &members, settings);
    let (mut stream, _) = listener.accept().await.expect("a connection");
    let start = Instant::now();
    // Three probes are answered, but not the fourth.
    let mut text = String::new();
    let mut answered = 0;
    let why = loop {
        let mut bytes = [0; 4096];
        tokio::select! {
            count = stream.read(&mut bytes) => {
                let count = count.expect("read");
                text.push_str(&String::from_utf8_lossy(&bytes[..count]));
                if text.ends_with("\"method\":\"echo\",\"params\":[]}") && answered < 3 {
                    answered += 1;
                    text.clear();
                    let reply = b"{\"id\":\"echo\",\"result\":[],\"error\":null}";
                    stream.write_all(reply).await.expect("written");
                }
            }
            event = one.events.recv() => {
                if let Some(ConnectionEvent::Disconnected { why, remaining, .. }) = event {
                    assert_eq!(remaining, 0);
                    break why;
                }
            }
        }
    };
    assert_eq!(why, CloseReason::ProbeTimeout);
    assert_eq!(answered, 3);
    let took = start.elapsed();
    assert!(took > Duration::from_millis(800), "{took:?}");
    assert!(took < Duration::from_millis(2500), "{took:?}");
}

#[tokio::test]
async fn stop_sends_queued_messages_first() {
    let addresses = ["127.0.87.1", "127.0.87.2"].map(free);
    let mut one = Node::member(1, &addresses);
    let mut two = Node::member(2, &addresses);
    one.links(id(2), 2).await;
    two.links(id(1), 2).await;
    let data = Bytes::from(format!("[null,{{\"x\":\"{}\"}}]", "y".repeat(1 << 20)));
    let command = Body::ExecuteCommandRequest(ExecuteCommandRequest {
        data,
        prereq: id(5),
        result: id(6),
    });
    for _ in 0..10 {
        one.send(2, &command);
    }
    // Unread data at the stopping member must not reset the connection.
    for number in 0..2000 {
        two.send(1, &heartbeat(number));
    }
    tokio::time::sleep(Duration::from_millis(20)).await;
    one.send(2, &term(99));
    let peers = one.peers;
    let stopping = tokio::spawn(async move { peers.stop().await });
    two.term(99).await;
    stopping.await.expect("stopped");
}

#[tokio::test]
async fn start_fails_if_the_address_is_in_use() {
    let address = free("127.0.88.1");
    let _taken = TcpListener::bind(address).await.expect("bind");
    let (sender, _events) = tokio::sync::mpsc::channel(1);
    let error = PeerConnections::start(
        local(1, address),
        &[address.into()],
        &Servers::new(),
        sender,
        TransportConfig::default(),
    )
    .expect_err("the address is taken");
    assert_eq!(error.kind(), std::io::ErrorKind::AddrInUse);
    assert!(error.to_string().contains(&address.to_string()), "{error}");
}

impl Node {
    /// Checks that the connections have not stopped.
    fn check_alive(&mut self) {
        while self.events.try_recv().is_ok() {}
        assert!(!self.events.is_closed());
    }
}

/// Starts member `n`, which listens on a Unix socket.
fn unix_member(n: u128, dir: &std::path::Path, members: &Servers) -> Node {
    let (sender, events) = tokio::sync::mpsc::channel(64);
    let address = format!("unix:{n}.raft");
    let local = LocalMember {
        address,
        ..local(n, free("127.0.0.1"))
    };
    let listen = [ListenAddress::Unix(dir.join(format!("{n}.raft")))];
    let settings = TransportConfig {
        base_dir: dir.to_owned(),
        ..TransportConfig::default()
    };
    let server = local.server;
    let peers = PeerConnections::start(local, &listen, members, sender, settings).expect("start");
    Node {
        peers,
        events,
        server,
    }
}

#[tokio::test]
async fn members_connect_by_unix_sockets() {
    let dir = tempfile::tempdir().expect("a directory");
    let members: Servers = (1..=2).map(|n| (id(n), format!("unix:{n}.raft"))).collect();
    // A socket left behind by a killed process is replaced.
    drop(std::os::unix::net::UnixListener::bind(dir.path().join("2.raft")).expect("bind"));
    let mut one = unix_member(1, dir.path(), &members);
    let mut two = unix_member(2, dir.path(), &members);
    one.links(id(2), 2).await;
    two.links(id(1), 2).await;
    one.send(2, &term(7));
    assert_eq!(two.term(7).await.head.from, one.server);
    let addresses: Vec<_> = one
        .peers
        .links()
        .into_iter()
        .map(|link| link.address)
        .collect();
    assert!(
        addresses.contains(&"unix:2.raft".to_owned()),
        "{addresses:?}"
    );
    // A socket that is in use is not replaced.
    let (sender, _events) = tokio::sync::mpsc::channel(1);
    let local = local(3, free("127.0.0.1"));
    let listen = [ListenAddress::Unix(dir.path().join("1.raft"))];
    let started =
        PeerConnections::start(local, &listen, &members, sender, TransportConfig::default());
    let error = started.expect_err("in use");
    assert_eq!(error.kind(), std::io::ErrorKind::AddrInUse, "{error}");
    two.peers.stop().await;
    assert!(!dir.path().join("2.raft").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn concurrent_senders_preserve_their_order() {
    const SENDERS: usize = 4;
    const MESSAGES_PER_SENDER: usize = 3000;
    let addresses = ["127.0.110.1", "127.0.110.2"].map(free);
    let mut one = Node::member(1, &addresses);
    let mut two = Node::member(2, &addresses);
    one.links(id(2), 2).await;
    two.links(id(1), 2).await;
    let peers = Arc::new(one.peers);
    for sender in 0..SENDERS {
        let peers = peers.clone();
        tokio::spawn(async move {
            for number in 0..MESSAGES_PER_SENDER {
                // Most messages are written directly. Some long ones are queued and fill the socket.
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
