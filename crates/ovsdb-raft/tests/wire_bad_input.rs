//! Invalid peers: each is rejected for the right reason, without an effect on other connections.

#[path = "wire/support.rs"]
mod support;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use ovsdb_raft::entry::ServerId;
use ovsdb_raft::wire::message::{AddServerRequest, HelloRequest};
use ovsdb_raft::wire::transport::{ConnectionEvent, PeerRejection, TransportConfig};
use ovsdb_raft::wire::{Body, Head, Message};
use proptest::prelude::*;
use support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// Encodes a message with any head.
fn encode(cluster: Option<ServerId>, from: u128, to: Option<u128>, body: Body) -> Vec<u8> {
    let head = Head {
        cluster,
        from: id(from),
        to: to.map(id),
        comment: None,
    };
    Message { head, body }.frame().to_vec()
}

fn hello(from: u128, address: &str) -> Vec<u8> {
    let address = address.to_owned();
    let body = Body::HelloRequest(HelloRequest { address });
    encode(Some(cluster()), from, Some(1), body)
}

/// Two connected members. Invalid peers connect to the first one.
struct World {
    one: Node,
    two: Node,
    addresses: [SocketAddr; 2],
    number: u64,
}

impl World {
    async fn start(ips: [&str; 2]) -> World {
        let addresses = ips.map(free);
        let settings = TransportConfig {
            max_message: 1 << 20,
            first_message_timeout: Duration::from_millis(300),
            max_accepted: 8,
            ..TransportConfig::default()
        };
        let members = servers(&addresses);
        let start = |n: u128| {
            let address = addresses[n as usize - 1];
            Node::start(local(n, address), address, &members, settings.clone())
        };
        let mut one = start(1);
        let mut two = start(2);
        one.links(id(2), 2).await;
        two.links(id(1), 2).await;
        World {
            one,
            two,
            addresses,
            number: 0,
        }
    }

    /// Sends bytes to the first member. Returns the reason for which it rejects them.
    async fn rejection(&mut self, bytes: &[u8]) -> PeerRejection {
        let mut stream = TcpStream::connect(self.addresses[0])
            .await
            .expect("connected");
        // The member may close the connection before it has received everything.
        let _ = stream.write_all(bytes).await;
        let rejection = self
            .one
            .wait("a rejection", |event| match event {
                ConnectionEvent::Refused { refusal, .. } => Some(refusal),
                _ => None,
            })
            .await;
        wait_for_end(&mut stream).await;
        self.check_members().await;
        rejection
    }

    /// Checks that the members can still exchange messages on the same connections.
    async fn check_members(&mut self) {
        self.number += 1;
        self.one.send(2, &term(self.number));
        self.two.term(self.number).await;
        self.two.send(1, &term(self.number));
        self.one.term(self.number).await;
        self.one.links(id(2), 2).await;
    }
}

/// Reads until the peer closes the connection.
async fn wait_for_end(stream: &mut TcpStream) {
    let mut rest = Vec::new();
    let end = tokio::time::timeout(WAIT_TIMEOUT, stream.read_to_end(&mut rest)).await;
    // Unread data turns the end into a connection reset.
    let _ = end.expect("the connection is closed");
}

#[tokio::test]
async fn invalid_message_is_rejected() {
    let mut world = World::start(["127.0.91.1", "127.0.91.2"]).await;
    for garbage in [
        &b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"[..],
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
        b"{\"id\":null,,}",
        b"\xff{\"id\":1}",
    ] {
        let rejection = world.rejection(garbage).await;
        assert!(
            matches!(rejection, PeerRejection::InvalidJson(_)),
            "{rejection}"
        );
    }
    for wrong in [
        &b"[1,2,3]"[..],
        b"{\"\xff\":1}",
        b"{\"id\":1,\"method\":\"transact\",\"params\":[]}",
        b"{\"id\":null,\"method\":\"become_leader\",\"params\":[{}]}",
        b"{\"id\":null,\"method\":\"steal_leader\",\"params\":[{}]}",
        b"{\"id\":null,\"method\":\"hello_request\",\"params\":[{},{}]}",
    ] {
        let rejection = world.rejection(wrong).await;
        assert!(
            matches!(rejection, PeerRejection::InvalidMessage(_)),
            "{rejection}"
        );
    }
    let mut unknown_member = hello(7, "tcp:127.0.0.1:1");
    unknown_member.truncate(unknown_member.len() - 3);
    unknown_member.extend_from_slice(b",\"colour\":\"red\"}]}");
    assert_eq!(
        world.rejection(&unknown_member).await.to_string(),
        "invalid message: hello_request: member 'colour' is present but not allowed here"
    );
}

#[tokio::test]
async fn too_long_message_is_rejected_before_it_is_complete() {
    let mut world = World::start(["127.0.92.1", "127.0.92.2"]).await;
    let endless = format!("{{\"id\":null,\"method\":\"{}", "x".repeat(70_000));
    let rejection = world.rejection(endless.as_bytes()).await;
    assert_eq!(rejection, PeerRejection::TooLong(64 << 10));
    // The limit for members is higher.
    let mut known = hello(2, &format!("tcp:{}", world.addresses[1]));
    known.extend_from_slice(format!("[\"{}", "x".repeat(2 << 20)).as_bytes());
    let rejection = world.rejection(&known).await;
    assert_eq!(rejection, PeerRejection::TooLong(1 << 20));
}

#[tokio::test]
async fn wrong_sender_or_receiver_is_rejected() {
    let mut world = World::start(["127.0.93.1", "127.0.93.2"]).await;
    let at_two = format!("tcp:{}", world.addresses[1]);
    let other = encode(Some(id(0xbad)), 7, Some(1), term(1));
    assert!(matches!(
        world.rejection(&other).await,
        PeerRejection::WrongCluster { theirs, .. } if theirs == id(0xbad)
    ));
    let misrouted = encode(Some(cluster()), 7, Some(5), term(1));
    assert_eq!(
        world.rejection(&misrouted).await,
        PeerRejection::Misrouted(id(5))
    );
    let own_id = encode(Some(cluster()), 1, Some(1), term(1));
    assert_eq!(
        world.rejection(&own_id).await,
        PeerRejection::DuplicateServerId(id(1))
    );
    // A hello as server 7, then a message as server 2.
    let mut forged = hello(7, "tcp:127.0.0.1:1");
    forged.extend(encode(Some(cluster()), 2, Some(1), term(1)));
    assert_eq!(
        world.rejection(&forged).await,
        PeerRejection::UnexpectedServerId {
            actual: id(2),
            expected: id(7)
        }
    );
    // A copy of server 2's file, run at another address.
    assert_eq!(
        world.rejection(&hello(2, "tcp:127.0.93.9:1")).await,
        PeerRejection::UnexpectedAddress {
            server: id(2),
            expected: at_two,
            actual: "tcp:127.0.93.9:1".into()
        }
    );
}

#[tokio::test]
async fn incomplete_first_message_is_rejected() {
    let mut world = World::start(["127.0.94.1", "127.0.94.2"]).await;
    assert_eq!(world.rejection(b"").await, PeerRejection::NoMessage);
    assert_eq!(
        world.rejection(b"{\"id\":null,").await,
        PeerRejection::NoMessage
    );
    // The peer closes the connection after each possible number of bytes.
    let message = hello(7, "tcp:127.0.0.1:1");
    for at in 0..message.len() {
        let mut stream = TcpStream::connect(world.addresses[0])
            .await
            .expect("connected");
        stream.write_all(&message[..at]).await.expect("written");
        stream.shutdown().await.expect("shut down");
        wait_for_end(&mut stream).await;
    }
    world.check_members().await;
}

#[tokio::test]
async fn number_of_incoming_connections_is_limited() {
    let mut world = World::start(["127.0.95.1", "127.0.95.2"]).await;
    let start = Instant::now();
    let mut peers = Vec::new();
    for _ in 0..50 {
        peers.push(
            TcpStream::connect(world.addresses[0])
                .await
                .expect("connected"),
        );
    }
    for peer in &mut peers {
        wait_for_end(peer).await;
    }
    assert!(start.elapsed() < Duration::from_secs(5));
    world.check_members().await;
    // New connections are accepted again.
    let mut stream = TcpStream::connect(world.addresses[0])
        .await
        .expect("connected");
    let request = Body::AddServerRequest(AddServerRequest {
        address: "tcp:127.0.95.3:1".into(),
    });
    stream
        .write_all(&encode(None, 7, None, request))
        .await
        .expect("written");
    let message = world
        .one
        .message("the request", |m| {
            matches!(m.body, Body::AddServerRequest(_))
        })
        .await;
    assert_eq!(message.head.from, id(7));
}

#[tokio::test]
async fn unexpected_server_at_a_member_address_is_rejected() {
    let addresses = ["127.0.96.1", "127.0.96.2"].map(free);
    let impostor = TcpListener::bind(addresses[1]).await.expect("bind");
    let mut one = Node::member(1, &addresses);
    for attempt in 0..3 {
        let (mut stream, _) = impostor.accept().await.expect("a connection");
        let (bytes, reason) = match attempt {
            0 => (hello(7, "tcp:127.0.96.2:1"), "server ID"),
            1 => (encode(Some(id(0xbad)), 2, Some(1), term(1)), "cluster"),
            _ => (b"hello".to_vec(), "JSON"),
        };
        stream.write_all(&bytes).await.expect("written");
        let rejection = one
            .wait("a rejection", |event| match event {
                ConnectionEvent::Refused { refusal, .. } => Some(refusal.to_string()),
                _ => None,
            })
            .await;
        assert!(rejection.contains(reason), "{rejection}");
        wait_for_end(&mut stream).await;
    }
}

/// Generates sequences of valid, changed and truncated messages.
fn noise() -> impl Strategy<Value = Vec<Vec<u8>>> {
    let valid = prop_oneof![
        Just(hello(7, "tcp:127.0.0.1:1")),
        any::<u64>().prop_map(|n| encode(Some(cluster()), 7, Some(1), heartbeat(n))),
        Just(b"{\"id\":\"echo\",\"method\":\"echo\",\"params\":[]}".to_vec()),
        Just(b"{\"id\":\"echo\",\"result\":[],\"error\":null}".to_vec()),
    ];
    let message = (valid, any::<prop::sample::Index>(), any::<u8>(), 0..3u8).prop_map(
        |(mut bytes, at, byte, change)| {
            let at = at.index(bytes.len());
            match change {
                0 => bytes.truncate(at),
                1 => bytes[at] = byte,
                _ => {}
            }
            bytes
        },
    );
    prop::collection::vec(message, 1..6)
}

#[test]
fn random_input_does_not_affect_other_connections() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("runtime");
    let world = runtime.block_on(World::start(["127.0.98.1", "127.0.98.2"]));
    let world = std::cell::RefCell::new(world);
    proptest!(ProptestConfig::with_cases(100), |(messages in noise())| {
        let mut world = world.borrow_mut();
        runtime.block_on(async {
            let mut stream = TcpStream::connect(world.addresses[0]).await.expect("connected");
            for message in &messages {
                if stream.write_all(message).await.is_err() {
                    break;
                }
            }
            let _ = stream.shutdown().await;
            wait_for_end(&mut stream).await;
            world.check_members().await;
        });
    });
}
