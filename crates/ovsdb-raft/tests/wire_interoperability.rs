//! Interoperability with clusters of `ovsdb-server` as packaged by Debian.

#[path = "wire/ovs_cluster.rs"]
mod ovs_cluster;
#[path = "wire/support.rs"]
mod support;

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use ovs_cluster::{OvsCluster, wait_for};
use ovsdb::Uuid;
use ovsdb::json::Document;
use ovsdb_raft::entry::{Index, Servers};
use ovsdb_raft::wire::message::*;
use ovsdb_raft::wire::transport::{ConnectionEvent, ConnectionId, TransportConfig};
use ovsdb_raft::wire::{Body, Message};
use support::*;

/// Joining server that behaves like `ovsdb-server`, but only stores the end of its log.
struct Joiner {
    node: Node,
    log_end: Index,
    snapshots: usize,
    members: Servers,
    /// Servers that sent a hello_request.
    greeted_by: BTreeSet<Uuid>,
}

impl Joiner {
    async fn answer(&mut self, message: Message) {
        let from = message.head.from;
        let send = |body: Body, comment| {
            let sent = self.node.peers.send(from, &body, Some(comment));
            sent.expect("sent");
        };
        match message.body {
            Body::AppendRequest(request) => {
                let fits = request.prev_log_index < self.log_end;
                if fits {
                    self.log_end = request.prev_log_index + 1 + request.log.len() as u64;
                    for entry in request.log.iter() {
                        if let ovsdb_raft::entry::Payload::Servers(servers) = &entry.payload {
                            self.members.clone_from(servers);
                        }
                    }
                }
                let reply = AppendReply {
                    term: request.term,
                    log_end: self.log_end,
                    prev_log_index: request.prev_log_index,
                    prev_log_term: request.prev_log_term,
                    n_entries: request.log.len() as u64,
                    result: match fits {
                        true => AppendResult::Ok,
                        false => AppendResult::Inconsistency,
                    },
                };
                send(Body::AppendReply(reply), "test");
            }
            Body::InstallSnapshotRequest(request) => {
                self.log_end = request.last_index + 1;
                self.snapshots += 1;
                assert!(request.data.starts_with(b"[{"));
                let reply = InstallSnapshotReply {
                    term: request.term,
                    last_index: request.last_index,
                    last_term: request.last_term,
                };
                send(Body::InstallSnapshotReply(reply), "test");
            }
            Body::HelloRequest(_) => {
                assert!(self.node.peers.announcement(from).is_none());
                self.greeted_by.insert(from);
            }
            _ => {}
        }
    }

    /// Replies to messages until `pick` accepts one, and returns it.
    async fn until(&mut self, what: &str, mut pick: impl FnMut(&Message) -> bool) -> Message {
        loop {
            let message = self.node.message(what, |_| true).await;
            if pick(&message) {
                return message;
            }
            self.answer(message).await;
        }
    }

    /// Waits for the connection to an address.
    async fn connected(&mut self, to: &str) -> ConnectionId {
        self.node
            .wait("the connection", |event| match event {
                ConnectionEvent::Connected {
                    link,
                    address,
                    dialled: true,
                    ..
                } if address == to => Some(link),
                _ => None,
            })
            .await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ovsdb_server_cluster_adds_and_removes_member() {
    let servers = OvsCluster::start(&["127.0.101.1", "127.0.101.2", "127.0.101.3"]);
    for member in 0..3 {
        servers.insert(member, &format!("part {member}"));
    }
    let leader = servers.leader();
    let follower = (0..3).find(|member| *member != leader).expect("a follower");
    let address = free("127.0.101.9");
    let mut identity = local(9, address);
    identity.cluster = Some(servers.id(leader, "cluster/cid"));
    let no_members = Servers::new();
    let mut joiner = Joiner {
        node: Node::start(identity, address, &no_members, TransportConfig::default()),
        log_end: 1,
        snapshots: 0,
        members: Servers::new(),
        greeted_by: BTreeSet::new(),
    };
    let request = Body::AddServerRequest(AddServerRequest {
        address: format!("tcp:{address}"),
    });

    // A follower replies with the address of the leader.
    let at_follower = format!("tcp:{}", servers.addresses[follower]);
    let at_leader = format!("tcp:{}", servers.addresses[leader]);
    joiner
        .node
        .peers
        .set_members(&no_members, std::slice::from_ref(&at_follower));
    let link = joiner.connected(&at_follower).await;
    joiner
        .node
        .peers
        .send_on(link, &request, None)
        .expect("sent");
    let reply = joiner
        .until("a reply", |m| matches!(m.body, Body::AddServerReply(_)))
        .await;
    assert_eq!(reply.head.comment.as_deref(), Some("not leader"));
    let Body::AddServerReply(reply_body) = &reply.body else {
        panic!("{reply:?}");
    };
    assert!(!reply_body.success && reply_body.remote_addresses.contains(&at_leader));
    assert_eq!(reply.head.from, servers.id(follower, "cluster/sid"));

    // The leader sends a snapshot and the log, and then confirms the membership.
    joiner
        .node
        .peers
        .set_members(&no_members, std::slice::from_ref(&at_leader));
    let link = joiner.connected(&at_leader).await;
    joiner
        .node
        .peers
        .send_on(link, &request, None)
        .expect("sent");
    let reply = joiner
        .until("a reply", |m| matches!(m.body, Body::AddServerReply(_)))
        .await;
    assert_eq!(reply.head.comment.as_deref(), Some("completed"));
    assert!(matches!(&reply.body, Body::AddServerReply(r) if r.success));
    assert_eq!(joiner.snapshots, 1);
    assert_eq!(joiner.members.len(), 4);
    let members = joiner.members.clone();
    joiner.node.peers.set_members(&members, &[]);
    assert!(
        joiner
            .node
            .peers
            .links()
            .iter()
            .any(|status| status.link == link),
        "the connection remains open"
    );

    // All three connect to the new member, and accept its hello_requests with announcements.
    let ids: Vec<Uuid> = (0..3).map(|m| servers.id(m, "cluster/sid")).collect();
    let all_members = ids.iter().copied().collect();
    while joiner.greeted_by != all_members {
        let message = joiner.node.message("hellos", |_| true).await;
        joiner.answer(message).await;
    }
    servers.insert(follower, "four members");
    joiner
        .until(
            "an entry",
            |m| matches!(&m.body, Body::AppendRequest(r) if !r.log.is_empty()),
        )
        .await;

    // Extension messages are not sent to an `ovsdb-server`.
    let extension = Body::Extension(ExtensionMessage {
        kind: "question".into(),
        data: Bytes::from_static(b"[]"),
    });
    assert!(
        joiner
            .node
            .peers
            .send(ids[leader], &extension, None)
            .is_err()
    );

    // The leader removes the member on request.
    let remove = Body::RemoveServerRequest(RemoveServerRequest { server_id: id(9) });
    joiner
        .node
        .peers
        .send(ids[leader], &remove, None)
        .expect("sent");
    let reply = joiner
        .until("a reply", |m| matches!(m.body, Body::RemoveServerReply(_)))
        .await;
    assert!(matches!(&reply.body, Body::RemoveServerReply(r) if r.success));
    for member in 0..3 {
        let log = servers.log(member);
        for error in [
            "not allowed here",
            "unknown method",
            "ovsdb error",
            "syntax error",
        ] {
            assert!(!log.contains(error), "{member}: {error}");
        }
    }
    assert!(
        servers
            .log(leader)
            .contains("ovn-ic-db/1 own-messages pre-vote")
    );

    // All messages that the members logged can be parsed, and are encoded in the same way.
    let mut methods = BTreeSet::new();
    let messages = servers.messages();
    for text in &messages {
        let bytes = Bytes::from(text.clone());
        let message = Message::parse(&bytes).unwrap_or_else(|error| panic!("{error}: {text}"));
        let canonical = |text: &[u8]| Document::parse(text).expect("JSON").root().canonical();
        assert_eq!(
            canonical(&message.frame().to_vec()),
            canonical(text.as_bytes())
        );
        methods.insert(message.body.method());
    }
    println!("{} messages, {methods:?}", messages.len());
    assert!(methods.len() >= 10, "{methods:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_ovsdb_server_is_reconnected_at_once() {
    let mut servers = OvsCluster::start(&["127.0.102.1"]);
    let server = servers.id(0, "cluster/sid");
    let address = free("127.0.102.9");
    let mut identity = local(9, address);
    identity.cluster = Some(servers.id(0, "cluster/cid"));
    let members = Servers::from([(server, format!("tcp:{}", servers.addresses[0]))]);
    let mut node = Node::start(identity, address, &members, TransportConfig::default());
    for round in 0..3 {
        while !node.peers.is_connected(server) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        servers.kill(0);
        let killed = std::time::Instant::now();
        node.wait("the disconnection", |event| match event {
            ConnectionEvent::Disconnected { remaining: 0, .. } => Some(()),
            _ => None,
        })
        .await;
        let took = killed.elapsed();
        println!("{round}: disconnected after {took:?}");
        assert!(took < Duration::from_millis(200), "{took:?}");
        // By then the retry delay has reached its maximum.
        for _ in 0..8 {
            node.wait("a failed connection attempt", |event| match event {
                ConnectionEvent::Unreachable { .. } => Some(()),
                _ => None,
            })
            .await;
        }
        servers.start_member(0);
        let start = std::time::Instant::now();
        node.wait("the connection", |event| match event {
            ConnectionEvent::Connected { .. } => Some(()),
            _ => None,
        })
        .await;
        println!(
            "{round}: reconnected {:?} after the restart",
            start.elapsed()
        );
        assert!(start.elapsed() < Duration::from_millis(500));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ovsdb_server_ignores_messages_of_other_clusters() {
    let servers = OvsCluster::start(&["127.0.103.1"]);
    let server = servers.id(0, "cluster/sid");
    let address = free("127.0.103.9");
    let members = Servers::from([(server, format!("tcp:{}", servers.addresses[0]))]);
    let mut node = Node::start(
        local(9, address),
        address,
        &members,
        TransportConfig::default(),
    );
    node.links(server, 1).await;
    let request = Body::AddServerRequest(AddServerRequest {
        address: format!("tcp:{address}"),
    });
    node.peers.send(server, &request, None).expect("sent");
    // It logs and drops the messages, but does not close the connection.
    wait_for("the log lines", || {
        let log = servers.log(0);
        (log.matches("wrong cluster").count() == 2).then_some(())
    });
    node.links(server, 1).await;
    assert!(!servers.log(0).contains("add_server_reply"));
}
