//! Connections between ovn-ic-db members.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ovsdb_fixtures::raft::transport::*;
use ovsdb_raft::entry::Servers;
use ovsdb_raft::wire::extension::PRE_VOTE;
use ovsdb_raft::wire::message::*;
use ovsdb_raft::wire::transport::{
    CloseReason, ConnectionEvent, ListenAddress, LocalMember, Network, PeerConnections, SendError,
    TransportConfig,
};
use ovsdb_raft::wire::{Announcement, Body};
use ovsdb_testkit::environment::{must_skip_ipv6, short_temp_dir};
use ovsdb_testkit::wait::{DEADLINE, wait_until_async};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::memory_network::MemoryNetwork;

#[tokio::test]
async fn members_exchange_messages_and_announcements() {
    let addresses = ["127.0.0.1"; 3].map(reserve);
    let mut nodes = [1, 2, 3].map(|n| Endpoint::member(n, &addresses));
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
    wait_until_async("the disconnection", || {
        nodes[0].peers.announcement(id(2)).is_none()
    })
    .await;
    let announced = |peers: &PeerConnections| peers.last_announcement(id(2));
    assert_eq!(announced(&nodes[0].peers), Some(announcement));
    let members: Servers = [(id(1), format!("tcp:{}", addresses[0]))].into();
    nodes[0].peers.set_members(&members, &[]);
    assert_eq!(announced(&nodes[0].peers), None, "not a member");
}

#[tokio::test]
async fn extension_messages_over_ipv6() {
    if must_skip_ipv6() {
        return;
    }
    let addresses = ["::1", "::1"].map(reserve);
    let mut one = Endpoint::member(1, &addresses);
    let mut two = Endpoint::member(2, &addresses);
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

/// Neither a probe nor a retry is ever due, so the member must react to its peer's connections alone.
#[tokio::test]
async fn restarted_peer_is_reconnected_at_once() {
    let addresses = ["127.0.0.1"; 2].map(reserve);
    let settings = TransportConfig {
        initial_retry_delay: NEVER,
        max_retry_delay: NEVER,
        max_retry_delay_rejected: NEVER,
        ..without_timeouts()
    };
    let mut one = Endpoint::member_with(1, &addresses, settings);
    one.refused_attempt().await;
    for round in 0..4 {
        let mut two = Endpoint::member(2, &addresses);
        one.links(id(2), 2).await;
        one.send(2, &term(round));
        two.term(round).await;
        // This closes all connections, as the end of the process would.
        two.peers.stop().await;
        let server = one
            .wait("the disconnection", |event| match event {
                ConnectionEvent::Disconnected {
                    server,
                    remaining: 0,
                    ..
                } => Some(server),
                _ => None,
            })
            .await;
        assert_eq!(server, Some(id(2)));
        assert!(!one.peers.is_connected(id(2)));
    }
}

#[tokio::test]
async fn joining_server_keeps_its_connection() {
    let addresses = ["127.0.0.1"; 2].map(reserve);
    let mut leader = Endpoint::member(1, &addresses[..1]);
    let mut joiner = local(2, addresses[1]);
    joiner.cluster = None;
    joiner.announcement = Announcement::new([PRE_VOTE]).with_fact("data", "none");
    let none = Servers::new();
    let mut joiner = Endpoint::start(joiner, addresses[1], &none, without_timeouts());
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

#[test]
fn unanswered_probe_closes_the_connection() {
    // This runtime checks its timers only when no task can run. So a task's reply always precedes the probe's timeout.
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder
        .enable_all()
        .event_interval(u32::MAX)
        .build()
        .expect("a runtime");
    let test = runtime.spawn(async { tokio::time::timeout(DEADLINE, answer_three_probes()).await });
    runtime
        .block_on(test)
        .expect("no panic")
        .expect("a closed connection");
}

async fn answer_three_probes() {
    let addresses = ["127.0.0.1"; 2].map(reserve);
    let network = Arc::new(MemoryNetwork::default());
    let mut incoming = network.listen(&addresses[1].into()).expect("a listener");
    let probe_interval = Duration::from_millis(200);
    let settings = TransportConfig {
        probe_interval,
        network: Some(network),
        ..without_timeouts()
    };
    let start = Instant::now();
    let mut one = Endpoint::member_with(1, &addresses, settings);
    let (mut stream, _) = incoming.recv().await.expect("a connection");
    let (mut received, mut probes) = (Vec::new(), 0);
    while stream.read_buf(&mut received).await.expect("read") > 0 {
        if received.ends_with(br#""method":"echo","params":[]}"#) {
            probes += 1;
            if probes <= 3 {
                let reply = br#"{"id":"echo","result":[],"error":null}"#;
                stream.write_all(reply).await.expect("written");
            }
        }
    }
    assert_eq!(probes, 4, "the first unanswered probe is the last");
    assert!(start.elapsed() > 4 * probe_interval);
    let end = one
        .wait("the disconnection", |event| match event {
            ConnectionEvent::Disconnected { why, remaining, .. } => Some((why, remaining)),
            _ => None,
        })
        .await;
    assert_eq!(end, (CloseReason::ProbeTimeout, 0));
}

#[tokio::test]
async fn start_fails_if_the_address_is_in_use() {
    let address = reserve("127.0.0.1");
    let _taken = TcpListener::bind(address).await.expect("bind");
    let (sender, _events) = tokio::sync::mpsc::channel(1);
    let error = PeerConnections::start(
        local(1, address),
        &[address.into()],
        &Servers::new(),
        sender,
        without_timeouts(),
    )
    .expect_err("the address is taken");
    assert_eq!(error.kind(), std::io::ErrorKind::AddrInUse);
    assert!(error.to_string().contains(&address.to_string()), "{error}");
}

/// Starts member `n`, which listens on a Unix socket.
fn unix_member(n: u128, dir: &std::path::Path, members: &Servers) -> Endpoint {
    let (sender, events) = tokio::sync::mpsc::channel(64);
    let address = format!("unix:{n}.raft");
    let local = LocalMember {
        address,
        ..local(n, reserve("127.0.0.1"))
    };
    let listen = [ListenAddress::Unix(dir.join(format!("{n}.raft")))];
    let settings = TransportConfig {
        base_dir: dir.to_owned(),
        ..without_timeouts()
    };
    let server = local.server;
    let peers = PeerConnections::start(local, &listen, members, sender, settings).expect("start");
    Endpoint {
        peers,
        events,
        server,
    }
}

#[tokio::test]
async fn members_connect_by_unix_sockets() {
    let dir = tempfile::tempdir_in(short_temp_dir()).expect("a directory");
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
    let local = local(3, reserve("127.0.0.1"));
    let listen = [ListenAddress::Unix(dir.path().join("1.raft"))];
    let started = PeerConnections::start(local, &listen, &members, sender, without_timeouts());
    let error = started.expect_err("in use");
    assert_eq!(error.kind(), std::io::ErrorKind::AddrInUse, "{error}");
    two.peers.stop().await;
    assert!(!dir.path().join("2.raft").exists());
}
