//! Interoperability with clusters of `ovsdb-server` as packaged by Debian.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use ovsdb::Uuid;
use ovsdb::json::Document;
use ovsdb_fixtures::raft::transport::*;
use ovsdb_raft::entry::{Index, Servers};
use ovsdb_raft::wire::message::*;
use ovsdb_raft::wire::transport::{ConnectionEvent, ConnectionId, TransportConfig};
use ovsdb_raft::wire::{Body, Message};
use test_harness::server::Server;
use test_harness::wait::wait_until_async;

use super::ovs_cluster::{self, id_of, insert};

fn log_of(server: &Server) -> String {
    std::fs::read_to_string(server.log()).expect("a log")
}

/// Returns all Raft messages in the complete lines of a server's log.
fn logged_messages(server: &Server) -> Vec<String> {
    let message = |line: &str| {
        let (_, rest) = line.strip_suffix('\n')?.split_once("|jsonrpc|DBG|tcp:")?;
        let (_, rest) = rest.split_once(" notification, method=")?;
        let (method, params) = rest.split_once(", params=")?;
        Some(format!(
            r#"{{"id":null,"method":{method},"params":{params}}}"#
        ))
    };
    log_of(server)
        .split_inclusive('\n')
        .filter_map(message)
        .collect()
}

/// Joining server that behaves like `ovsdb-server`, but only stores the end of its log.
struct Joiner {
    node: Endpoint,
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
                    result: if fits {
                        AppendResult::Ok
                    } else {
                        AppendResult::Inconsistency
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
    let servers = ovs_cluster::start(&["127.0.0.1"; 3]);
    for (n, server) in (0..).zip(servers.iter()) {
        insert(server, n..n + 1);
    }
    let leader = servers.leader().unwrap();
    let follower = (0..3).find(|member| *member != leader).expect("a follower");
    let address = reserve("127.0.0.1");
    let mut identity = local(9, address);
    identity.cluster = Some(id_of(&servers[leader], "cluster/cid"));
    let no_members = Servers::new();
    let mut joiner = Joiner {
        node: Endpoint::start(identity, address, &no_members, without_timeouts()),
        log_end: 1,
        snapshots: 0,
        members: Servers::new(),
        greeted_by: BTreeSet::new(),
    };
    let request = Body::AddServerRequest(AddServerRequest {
        address: format!("tcp:{address}"),
    });

    // A follower replies with the address of the leader.
    let at_follower = servers.address(follower).to_owned();
    let at_leader = servers.address(leader).to_owned();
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
    assert_eq!(reply.head.from, id_of(&servers[follower], "cluster/sid"));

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
    let ids: Vec<Uuid> = (0..3).map(|m| id_of(&servers[m], "cluster/sid")).collect();
    let all_members = ids.iter().copied().collect();
    while joiner.greeted_by != all_members {
        let message = joiner.node.message("hellos", |_| true).await;
        joiner.answer(message).await;
    }
    insert(&servers[follower], 3..4);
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
    for (member, server) in servers.iter().enumerate() {
        let log = log_of(server);
        for error in [
            "not allowed here",
            "unknown method",
            "ovsdb error",
            "syntax error",
        ] {
            assert!(!log.contains(error), "{member}: {error}");
        }
    }
    assert!(log_of(&servers[leader]).contains("ovn-ic-db/1 own-messages pre-vote"));

    // All messages that the members logged can be parsed, and are encoded in the same way.
    let mut methods = BTreeSet::new();
    let messages: Vec<_> = servers.iter().flat_map(logged_messages).collect();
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
    let mut servers = ovs_cluster::start(&["127.0.0.1"]);
    let server = id_of(&servers[0], "cluster/sid");
    let address = reserve("127.0.0.1");
    let mut identity = local(9, address);
    identity.cluster = Some(id_of(&servers[0], "cluster/cid"));
    let members = Servers::from([(server, servers.address(0).to_owned())]);
    // The server does not connect to a non-member, so only the limit of the retry delay makes the reconnection fast.
    assert!(TransportConfig::default().max_retry_delay <= Duration::from_millis(250));
    let settings = TransportConfig {
        max_retry_delay: Duration::from_millis(10),
        max_retry_delay_rejected: NEVER,
        ..without_timeouts()
    };
    let mut node = Endpoint::start(identity, address, &members, settings);
    node.links(server, 1).await;
    for _ in 0..3 {
        servers[0].kill9();
        // There are no probes, so only the closed socket can cause this event.
        node.wait("the disconnection", |event| match event {
            ConnectionEvent::Disconnected { remaining: 0, .. } => Some(()),
            _ => None,
        })
        .await;
        // A delay that kept doubling would take hours for these attempts.
        for _ in 0..20 {
            node.refused_attempt().await;
        }
        servers[0].start_again().unwrap();
        node.wait("the connection", |event| match event {
            ConnectionEvent::Connected { .. } => Some(()),
            _ => None,
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ovsdb_server_ignores_messages_of_other_clusters() {
    let servers = ovs_cluster::start(&["127.0.0.1"]);
    let server = id_of(&servers[0], "cluster/sid");
    let address = reserve("127.0.0.1");
    let members = Servers::from([(server, servers.address(0).to_owned())]);
    let mut node = Endpoint::start(local(9, address), address, &members, without_timeouts());
    node.links(server, 1).await;
    let request = Body::AddServerRequest(AddServerRequest {
        address: format!("tcp:{address}"),
    });
    node.peers.send(server, &request, None).expect("sent");
    // It logs and drops the messages, but does not close the connection.
    wait_until_async("the log lines", || {
        log_of(&servers[0]).matches("wrong cluster").count() == 2
    })
    .await;
    node.links(server, 1).await;
    assert!(!log_of(&servers[0]).contains("add_server_reply"));
}
