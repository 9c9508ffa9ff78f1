//! Invalid peers: each is rejected for the right reason, without an effect on other connections.

use std::net::SocketAddr;
use std::time::Duration;

use ovsdb_fixtures::raft::transport::*;
use ovsdb_raft::entry::ServerId;
use ovsdb_raft::wire::message::{AddServerRequest, HelloRequest};
use ovsdb_raft::wire::transport::{ConnectionEvent, PeerRejection, TransportConfig};
use ovsdb_raft::wire::{Body, Head, Message};
use ovsdb_testkit::wait::{DEADLINE, wait_until_async};
use proptest::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// Limit of incoming connections. The other member uses one.
const MAX_ACCEPTED: usize = 8;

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
struct Pair {
    one: Endpoint,
    two: Endpoint,
    addresses: [SocketAddr; 2],
    number: u64,
}

impl Pair {
    async fn start(first_message_timeout: Duration) -> Pair {
        let addresses = ["127.0.0.1"; 2].map(reserve);
        let settings = TransportConfig {
            max_message: 1 << 20,
            first_message_timeout,
            max_accepted: MAX_ACCEPTED,
            ..without_timeouts()
        };
        let mut one = Endpoint::member_with(1, &addresses, settings);
        let mut two = Endpoint::member(2, &addresses);
        one.links(id(2), 2).await;
        two.links(id(1), 2).await;
        Pair {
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
    let end = tokio::time::timeout(DEADLINE, stream.read_to_end(&mut rest)).await;
    // The read may fail, because closing a socket with unread data resets the connection.
    let _ = end.expect("the connection is closed");
}

#[tokio::test]
async fn invalid_message_is_rejected() {
    let mut pair = Pair::start(NEVER).await;
    for garbage in [
        &b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"[..],
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
        b"{\"id\":null,,}",
        b"\xff{\"id\":1}",
    ] {
        let rejection = pair.rejection(garbage).await;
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
        let rejection = pair.rejection(wrong).await;
        assert!(
            matches!(rejection, PeerRejection::InvalidMessage(_)),
            "{rejection}"
        );
    }
    let mut unknown_member = hello(7, "tcp:127.0.0.1:1");
    unknown_member.truncate(unknown_member.len() - 3);
    unknown_member.extend_from_slice(b",\"colour\":\"red\"}]}");
    assert_eq!(
        pair.rejection(&unknown_member).await.to_string(),
        "invalid message: hello_request: member 'colour' is present but not allowed here"
    );
}

#[tokio::test]
async fn too_long_message_is_rejected_before_it_is_complete() {
    let mut pair = Pair::start(NEVER).await;
    let endless = format!("{{\"id\":null,\"method\":\"{}", "x".repeat(70_000));
    let rejection = pair.rejection(endless.as_bytes()).await;
    assert_eq!(rejection, PeerRejection::TooLong(64 << 10));
    // The limit for members is higher.
    let mut known = hello(2, &format!("tcp:{}", pair.addresses[1]));
    known.extend_from_slice(format!("[\"{}", "x".repeat(2 << 20)).as_bytes());
    let rejection = pair.rejection(&known).await;
    assert_eq!(rejection, PeerRejection::TooLong(1 << 20));
}

#[tokio::test]
async fn wrong_sender_or_receiver_is_rejected() {
    let mut pair = Pair::start(NEVER).await;
    let at_two = format!("tcp:{}", pair.addresses[1]);
    let other = encode(Some(id(0xbad)), 7, Some(1), term(1));
    assert!(matches!(
        pair.rejection(&other).await,
        PeerRejection::WrongCluster { theirs, .. } if theirs == id(0xbad)
    ));
    let misrouted = encode(Some(cluster()), 7, Some(5), term(1));
    assert_eq!(
        pair.rejection(&misrouted).await,
        PeerRejection::Misrouted(id(5))
    );
    let own_id = encode(Some(cluster()), 1, Some(1), term(1));
    assert_eq!(
        pair.rejection(&own_id).await,
        PeerRejection::DuplicateServerId(id(1))
    );
    // A hello as server 7, then a message as server 2.
    let mut forged = hello(7, "tcp:127.0.0.1:1");
    forged.extend(encode(Some(cluster()), 2, Some(1), term(1)));
    assert_eq!(
        pair.rejection(&forged).await,
        PeerRejection::UnexpectedServerId {
            actual: id(2),
            expected: id(7)
        }
    );
    // A copy of server 2's file, run at another address.
    assert_eq!(
        pair.rejection(&hello(2, "tcp:127.0.93.9:1")).await,
        PeerRejection::UnexpectedAddress {
            server: id(2),
            expected: at_two,
            actual: "tcp:127.0.93.9:1".into()
        }
    );
}

#[tokio::test]
async fn incomplete_first_message_is_rejected() {
    let mut pair = Pair::start(Duration::from_millis(300)).await;
    assert_eq!(pair.rejection(b"").await, PeerRejection::NoMessage);
    assert_eq!(
        pair.rejection(b"{\"id\":null,").await,
        PeerRejection::NoMessage
    );
    // The peer closes the connection after each possible number of bytes.
    let mut pair = Pair::start(NEVER).await;
    let message = hello(7, "tcp:127.0.0.1:1");
    for at in 0..message.len() {
        let mut stream = TcpStream::connect(pair.addresses[0])
            .await
            .expect("connected");
        stream.write_all(&message[..at]).await.expect("written");
        stream.shutdown().await.expect("shut down");
        wait_for_end(&mut stream).await;
    }
    pair.check_members().await;
}

#[tokio::test]
async fn number_of_incoming_connections_is_limited() {
    let mut pair = Pair::start(NEVER).await;
    let mut open = JoinSet::new();
    for _ in 0..50 {
        let mut peer = TcpStream::connect(pair.addresses[0])
            .await
            .expect("connected");
        open.spawn(async move { wait_for_end(&mut peer).await });
    }
    // Without a timeout for the first message, only the limit closes connections.
    while open.len() >= MAX_ACCEPTED {
        open.join_next().await.expect("a peer").expect("closed");
    }
    open.shutdown().await;
    wait_until_async("only the members' connections", || {
        pair.one.peers.links().len() == 2
    })
    .await;
    pair.check_members().await;
    // New connections are accepted again.
    let mut stream = TcpStream::connect(pair.addresses[0])
        .await
        .expect("connected");
    let request = Body::AddServerRequest(AddServerRequest {
        address: "tcp:127.0.95.3:1".into(),
    });
    stream
        .write_all(&encode(None, 7, None, request))
        .await
        .expect("written");
    let message = pair
        .one
        .message("the request", |m| {
            matches!(m.body, Body::AddServerRequest(_))
        })
        .await;
    assert_eq!(message.head.from, id(7));
}

#[tokio::test]
async fn unexpected_server_at_a_member_address_is_rejected() {
    let addresses = ["127.0.0.1"; 2].map(reserve);
    let impostor = TcpListener::bind(addresses[1]).await.expect("bind");
    let mut one = Endpoint::member(1, &addresses);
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
    let pair = runtime.block_on(Pair::start(NEVER));
    let pair = std::cell::RefCell::new(pair);
    proptest!(ProptestConfig::with_cases(100), |(messages in noise())| {
        let mut pair = pair.borrow_mut();
        runtime.block_on(async {
            let mut stream = TcpStream::connect(pair.addresses[0]).await.expect("connected");
            for message in &messages {
                if stream.write_all(message).await.is_err() {
                    break;
                }
            }
            let _ = stream.shutdown().await;
            wait_for_end(&mut stream).await;
            pair.check_members().await;
        });
    });
}
