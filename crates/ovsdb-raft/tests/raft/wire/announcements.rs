//! Each connection gets each change of the announcement once.

use ovsdb_fixtures::raft::transport::*;
use ovsdb_raft::entry::Servers;
use ovsdb_raft::wire::{Announcement, Body};

fn announce(member: &Endpoint, state: &str) {
    let announcement = Announcement::new([]).with_fact("state", state);
    member.peers.set_announcement(announcement);
}

/// Returns the states that member 2 has received since the last call.
async fn received_states(one: &Endpoint, two: &mut Endpoint) -> Vec<String> {
    one.send(2, &term(1));
    let mut states = Vec::new();
    loop {
        let message = two.message("a message", |_| true).await;
        if !matches!(message.body, Body::HelloRequest(_)) {
            return states;
        }
        let comment = message.head.comment.expect("a comment");
        let announcement = Announcement::parse(&comment).expect("an announcement");
        states.push(announcement.fact("state").unwrap_or("initial").to_owned());
    }
}

#[tokio::test]
async fn announcement_reaches_a_member_before_and_after_its_answer() {
    let addresses = ["127.0.0.1"; 2].map(reserve);
    // Member 2 opens no connection, and does not answer before it knows its cluster.
    let mut late = local(2, addresses[1]);
    late.cluster = None;
    let mut two = Endpoint::start(late, addresses[1], &Servers::new(), without_timeouts());
    let mut one = Endpoint::member(1, &addresses);
    one.links(id(2), 1).await;
    announce(&one, "marked");
    assert_eq!(received_states(&one, &mut two).await, ["initial", "marked"]);
    assert!(one.peers.is_connected(id(2)) && !one.peers.is_confirmed(id(2)));

    two.peers.set_cluster(cluster());
    one.message("the answer", |_| true).await;
    assert!(one.peers.is_confirmed(id(2)));
    for state in ["marked", "serving", "serving"] {
        announce(&one, state);
    }
    assert_eq!(received_states(&one, &mut two).await, ["serving"]);

    one.peers.set_backlog(0, 0);
    announce(&one, "behind-a-full-queue");
    one.peers.set_backlog(100, 1 << 20);
    announce(&one, "behind-a-full-queue");
    assert_eq!(
        received_states(&one, &mut two).await,
        ["behind-a-full-queue"]
    );
}
